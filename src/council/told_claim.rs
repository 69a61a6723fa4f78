//! A member may have read in the founding claim that its council was replaced, while the voters cannot read the claim.
//! So it tells them. The section "The inquiry" of `docs/council.md` has the rules.

use super::{
    ClaimCheck, ClaimMark, ClaimStep, Council, Inquiry, NOBODY, Now, Record, Role, Rule, Term,
    suggests_claim,
};
use crate::time::{Duration, Instant};

/// A reading from this long before an inquiry counts as one of it. The reader may be gone before it can read again.
const RECENT_READING: Duration = Duration::from_secs(3);

/// A claim that another member has read, and that may end this node's council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ToldClaim {
    pub(crate) founder: u64,
    /// When that reading has ended.
    pub(crate) read_at: Instant,
    /// How long it has taken, pauses of the reader included.
    pub(crate) span_ms: u32,
}

impl ToldClaim {
    pub(crate) const NONE: Self = Self { founder: NOBODY, read_at: Instant::ZERO, span_ms: 0 };

    /// A reading that has ended at `read_at` or earlier, and may have begun at any time.
    pub(crate) const fn inherited(founder: u64, read_at: Instant) -> Self {
        Self { founder, read_at, span_ms: u32::MAX }
    }

    /// The reading of which an `inquiry` tells that arrives now, and may have waited in the socket since `paused_at`.
    /// Only a reading from after the start of that pause can outdate it, and it counts as begun as early as possible.
    pub(crate) fn of(now: Instant, paused_at: Instant, inquiry: &Inquiry) -> Self {
        let age = Duration::from_millis(inquiry.founder_age_ms.into());
        let read_at = (now - age).min(paused_at);
        let span_ms = inquiry.founder_span_ms.saturating_add(read_at.millis_since(paused_at - age));
        Self { founder: inquiry.founder, read_at, span_ms }
    }

    /// The `inquiry` with this reading.
    pub(crate) fn told_in(self, now: Instant, inquiry: Inquiry) -> Inquiry {
        let founder = self.founder;
        let founder_age_ms = if founder == NOBODY { 0 } else { now.millis_since(self.read_at) };
        Inquiry { founder, founder_age_ms, founder_span_ms: self.span_ms, ..inquiry }
    }

    pub(crate) fn began_at(self) -> Instant {
        self.read_at - Duration::from_millis(self.span_ms.into())
    }
}

impl Council {
    /// Whether the `founder` in a founding claim has the mark of a council with another origin, which may be alive.
    pub(crate) fn is_of_other_council(&self, founder: u64) -> bool {
        founder != NOBODY
            && !self.has_claimant(founder)
            && !self.is_of_predecessor(founder)
            && self.is_marked(founder)
    }

    /// Whether this member warns the leader of this `term` that it has read this `founder` in the founding claim. The
    /// record of a member without a vote may have an earlier generation than that term.
    pub(crate) fn warns_leader_of(&self, founder: u64, term: Term) -> bool {
        let own = ClaimMark::of(self.record.cluster, term);
        let replaces = ClaimMark::in_claim(founder).is_some_and(|mark| mark.replaces(own));
        (replaces && self.has_claimant(founder) || self.is_of_other_council(founder))
            && self.follows(Rule::WarnLeader)
    }

    /// Whether the `founder` in a founding claim has a mark that may end this council.
    pub(crate) fn may_be_ended_by(&self, founder: u64) -> bool {
        self.is_of_other_council(founder) || self.is_replaced_in(founder)
    }

    /// A reading that began at this instant has named this council, with a mark of this `generation`.
    pub(crate) fn note_held_claim(&mut self, read_at: Instant, generation: u16) {
        let former_at = self.participation.held_at;
        if read_at >= former_at {
            (self.participation.held_at, self.participation.held_generation) =
                (read_at, generation);
        }
        // The voters of a checked council would ignore the warning of that mark.
        if !self.has_vote() || !self.is_behind_generation(generation) {
            self.inquiry.note_check(read_at);
        }
        self.advance_watch(former_at, self.participation.held_at);
        self.refute_doubt_from_before(read_at);
    }

    fn is_behind_generation(&self, marked: u16) -> bool {
        marked > self.mark().generation() && self.follows(Rule::CompareHeldGeneration)
    }

    /// Whether a later reading has refuted the `told` one. A reading also names this council if the mark only has a
    /// later generation, so it refutes that mark only by another generation.
    fn is_refuted(&self, told: ToldClaim) -> bool {
        let is_mark_gone = told.read_at < self.participation.held_at
            && !self.is_behind_generation(self.participation.held_generation);
        self.is_confirmed_since(told.read_at) && (is_mark_gone || !self.holds_claim(told.founder))
    }

    /// Whether a later reading has named this council. Only ages say so: Unix times from a wrong clock would let a
    /// replaced council lead. A later generation of this very council never becomes outdated.
    pub(crate) fn is_outdated(&self, claim: ToldClaim) -> bool {
        claim.read_at < self.participation.held_at && !self.holds_claim(claim.founder)
    }

    /// The news of the last reading that has named this council, if that has begun after `since`.
    pub(crate) fn held_since(&self, now: Instant, since: Instant) -> Option<ClaimCheck> {
        let held_at = self.participation.held_at;
        self.held_claim(now.millis_since(held_at)).filter(|_| held_at > since)
    }

    /// What this leader sends with a version, so that new voters can refute what earlier ones could. A reading from
    /// before the last inquiry would let them take an unchecked council for a checked one.
    pub(crate) fn refuting_news(&self, now: Instant) -> impl Iterator<Item = ClaimCheck> {
        let is_checked = self.inquiry.unchecked_since().is_none();
        self.held_since(now, Instant::ZERO)
            .filter(|_| is_checked)
            .into_iter()
            .chain(self.refutation())
    }

    /// The news that this node leads an unchecked council, if it does.
    pub(crate) fn unchecked_news(&self) -> Option<ClaimCheck> {
        self.held_claim(u32::MAX)
            .filter(|it| matches!(it.step, ClaimStep::Held { is_unchecked: true, .. }))
    }

    fn held_claim(&self, age_ms: u32) -> Option<ClaimCheck> {
        let leads = self.role == Role::Leader && !self.inquiry.is_open();
        let is_unchecked = leads && self.inquiry.unchecked_since().is_some();
        let generation = self.participation.held_generation;
        let (cluster, step) = (self.record.cluster, ClaimStep::Held { is_unchecked, generation });
        (cluster != 0 && self.follows(Rule::ShareHeldClaim)).then_some(ClaimCheck {
            cluster,
            age_ms,
            step,
        })
    }

    /// What this voter asks the members while its council is unchecked. It may have missed the news of a reading.
    pub(crate) fn held_question(&self, now: Instant) -> Option<ClaimCheck> {
        let since = self.inquiry.unchecked_since().filter(|_| self.has_vote())?;
        self.ask_for_held_claim(now.millis_since(since))
    }

    /// What this node asks the voters after its start, until it knows of any such reading. Otherwise all nodes would
    /// forget that reading in a rolling restart.
    pub(crate) fn first_held_question(&self) -> Option<ClaimCheck> {
        let knows_nothing =
            self.participation.held_at == Instant::ZERO && self.inquiry.unchecked_since().is_none();
        self.ask_for_held_claim(u32::MAX).filter(|_| knows_nothing)
    }

    fn ask_for_held_claim(&self, age_ms: u32) -> Option<ClaimCheck> {
        let Record { cluster, term, .. } = *self.record;
        (suggests_claim(cluster, term)
            && !self.inquiry.is_open()
            && self.follows(Rule::ShareHeldClaim))
        .then_some(ClaimCheck { cluster, age_ms, step: ClaimStep::HeldQuestion })
    }

    /// Handles [`ClaimStep::Held`], which may have the start of a reading.
    pub(crate) fn handle_held_claim(
        &mut self,
        now: &Now,
        read_at: Option<Instant>,
        generation: u16,
        is_unchecked: bool,
    ) {
        if let Some(at) = read_at {
            self.await_news_of_removal(now);
            self.note_held_claim(at, generation);
        }
        if is_unchecked {
            self.note_unchecked(now.mono);
        }
    }

    /// The reading of another member may end the doubt now. Only the next round of the inquiry tells whether that
    /// reading has shown a removal.
    pub(crate) fn await_news_of_removal(&mut self, now: &Now) {
        if self.doubt.is_open() && self.inquiry.is_open() {
            self.wait_for_news(now);
        }
    }

    /// Notes the claim that a member has told of, if it may end this council. The elected node may be unable to read
    /// the claim, and that member may be gone by the time of the election.
    pub(crate) fn note_told_claim(&mut self, now: Instant, claim: ToldClaim) {
        let read_at = claim.read_at;
        if self.may_be_ended_by(claim.founder)
            && !self.only_answers()
            && self.counts(claim)
            && self.follows(Rule::JudgeToldClaim)
        {
            self.note_mark(claim.founder);
            self.renew_doubt(now, claim);
            if read_at >= self.inquiry.told_claim.read_at {
                self.inquiry.told_claim = claim;
            }
        }
    }

    /// Whether this instant is in the present inquiry, or just before it.
    pub(crate) fn is_recent_reading(&self, at: Instant) -> bool {
        self.inquires_since().is_some_and(|since| at + RECENT_READING >= since)
    }

    /// Whether this council may have missed the `told` claim, and has not held the claim since.
    fn counts(&self, told: ToldClaim) -> bool {
        (self.inquiry.is_open()
            || self.doubt.is_open()
            || self.inquiry.may_have_missed(told.read_at))
            && !self.is_outdated(told)
    }

    /// What [`note_told_claim`](Self::note_told_claim) has noted, if this node is elected, or holds its inquiry for an
    /// old candidate. Returns `None` if a later reading has named this council.
    pub(crate) fn told_claim(&self) -> Option<ToldClaim> {
        let told = self.inquiry.told_claim;
        let decides = self.role == Role::Leader || self.inquires_for_old_candidate();
        (decides && told.founder != NOBODY && !self.is_refuted(told) && self.counts(told))
            .then_some(told)
    }

    /// The same outside an inquiry, once. This voter passes it on to its leader, which the member may not reach.
    pub(crate) fn take_told_claim(&mut self) -> Option<ToldClaim> {
        if self.inquiry.is_open() || self.inquiry.told_claim.founder == NOBODY {
            return None;
        }
        Some(core::mem::replace(&mut self.inquiry.told_claim, ToldClaim::NONE))
    }
}
