//! A member may have read in the founding claim that its council was replaced, while the voters cannot read the claim.
//! So it tells them. The section "The inquiry" of `docs/council.md` has the rules.

use super::ended::has_origin_of_claim;
use super::{ClaimCheck, ClaimMark, ClaimStep, Council, Inquiry, NOBODY, Record, Role, Rule, Term};
use crate::time::{Duration, Instant};

/// A reading from this long before an inquiry counts as one of it. The reader may be gone before it can read again.
pub(super) const RECENT_READING: Duration = Duration::from_secs(3);

/// Two readings with the same Unix time are at most this far apart.
const SECOND: Duration = Duration::from_secs(1);

/// A claim that another member has read, and that may end this node's council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ToldClaim {
    pub(crate) founder: u64,
    /// When that reading has ended.
    pub(crate) read_at: Instant,
    /// The same as a Unix time in seconds, by the clock of the reader; 0 = it has none.
    pub(crate) unix_secs: u32,
}

impl ToldClaim {
    pub(crate) const NONE: Self = Self { founder: NOBODY, read_at: Instant::ZERO, unix_secs: 0 };

    /// The `inquiry` with this reading.
    pub(crate) fn told_in(self, now: Instant, inquiry: Inquiry) -> Inquiry {
        let (founder, founder_unix_secs) = (self.founder, self.unix_secs);
        let founder_age_ms = if founder == NOBODY { 0 } else { now.millis_since(self.read_at) };
        Inquiry { founder, founder_age_ms, founder_unix_secs, ..inquiry }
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

    /// The Unix time in seconds when the claim last named this council, as far as this node knows; 0 = never. Unlike an
    /// age, it outlasts a restart of all voters.
    pub(crate) const fn held_unix_secs(&self) -> u32 {
        self.participation.held_unix_secs
    }

    /// See [`Node::restore_held_time`](crate::Node::restore_held_time).
    pub(crate) const fn restore_held_time(&mut self, unix_secs: u32) {
        if !self.participation.has_past {
            self.participation.held_unix_secs = unix_secs;
        }
    }

    /// A reading of this node has named this council. It began at `read_at`, which is the time `unix_secs`. That also
    /// replaces a time in the future.
    pub(crate) fn note_held_claim(&mut self, read_at: Instant, unix_secs: u32) {
        self.participation.held_unix_secs = unix_secs;
        self.inquiry.note_check(read_at);
    }

    /// What this node tells of the time; `None` if it has no news. `age_ms` is that of a reading that has just ended.
    pub(crate) fn held_claim(&self, age_ms: u32) -> Option<ClaimCheck> {
        let (cluster, unix_secs) = (self.record.cluster, self.held_unix_secs());
        let leads = self.role == Role::Leader && !self.inquiry.is_open();
        let is_unchecked = leads && self.inquiry.unchecked_since().is_some();
        let step = ClaimStep::Held { unix_secs, is_unchecked };
        let tells =
            cluster != 0 && (unix_secs != 0 || is_unchecked) && self.follows(Rule::ShareHeldClaim);
        tells.then_some(ClaimCheck { cluster, age_ms, step })
    }

    /// What this voter asks the members while its council is unchecked. It may have missed the news of a reading.
    pub(crate) fn held_question(&self, now: Instant) -> Option<ClaimCheck> {
        let Record { cluster, term, .. } = *self.record;
        let age_ms = now.millis_since(self.inquiry.unchecked_since()?);
        let uses_claim = self.held_unix_secs() != 0 || has_origin_of_claim(cluster, term);
        (uses_claim
            && self.has_vote()
            && !self.inquiry.is_open()
            && self.follows(Rule::ShareHeldClaim))
        .then_some(ClaimCheck { cluster, age_ms, step: ClaimStep::HeldQuestion })
    }

    /// Handles the fields of [`ClaimStep::Held`]. `read_at` is the start of the sender's last reading, if it tells of
    /// one.
    pub(crate) fn handle_held_claim(
        &mut self,
        now: Instant,
        unix_secs: u32,
        is_unchecked: bool,
        read_at: Option<Instant>,
    ) {
        // One clock that is ahead must not make all voters ignore the readings of the next years.
        let unix_secs = unix_secs.min(self.least_term.number() as u32);
        self.participation.held_unix_secs = self.held_unix_secs().max(unix_secs);
        if is_unchecked {
            self.inquiry.note_unchecked(now);
        }
        if let Some(at) = read_at {
            self.inquiry.note_check(at);
        }
    }

    /// Notes the claim that a member has `told` of, if it may end this council. The elected node may be unable to read
    /// the claim, and that member may be gone by the time of the election.
    pub(crate) fn note_told_claim(&mut self, now: Instant, told: &Inquiry) {
        let (founder, unix_secs) = (told.founder, told.founder_unix_secs);
        let last = self.participation.last_told_claim;
        // A repetition may have waited in the socket during a pause, and would seem a new reading.
        let is_repeated = unix_secs != 0 && (founder, unix_secs) == (last.founder, last.unix_secs);
        let read_at = now - Duration::from_millis(told.founder_age_ms.into());
        let read_at =
            if is_repeated && read_at > last.read_at + SECOND { last.read_at } else { read_at };
        let claim = ToldClaim { founder, read_at, unix_secs };
        if (self.is_of_other_council(claim.founder) || self.is_replaced_in(claim.founder))
            && !self.only_answers()
            && self.counts(now, claim)
            && self.follows(Rule::JudgeToldClaim)
        {
            self.participation.last_told_claim = claim;
            self.note_mark(claim.founder);
            self.renew_doubt(now, read_at);
            if read_at >= self.inquiry.told_claim.read_at {
                self.inquiry.told_claim = claim;
            }
        }
    }

    /// Whether this instant is in the present inquiry, or just before it.
    pub(crate) fn is_recent_reading(&self, at: Instant) -> bool {
        self.inquires_since().is_some_and(|since| at + RECENT_READING >= since)
    }

    /// Whether this council may have missed the `told` claim, and has not held the claim since, by the Unix time.
    fn counts(&self, now: Instant, told: ToldClaim) -> bool {
        let age_secs = now.millis_since(told.read_at).div_ceil(1_000);
        // Either clock may be wrong, so the later date counts. A stored time in the future is from a wrong clock.
        let read_secs =
            told.unix_secs.max((self.least_term.number() as u32).saturating_sub(age_secs));
        let is_outdated = (1..=age_secs).contains(&self.held_unix_secs().saturating_sub(read_secs));
        (self.inquiry.is_open() || self.inquiry.may_have_missed(told.read_at))
            && (self.is_recent_reading(told.read_at) || !is_outdated)
    }

    /// What [`note_told_claim`](Self::note_told_claim) has noted, if this node is elected, or holds its inquiry for an
    /// old candidate. Returns `None` if a later reading has named this council.
    pub(crate) fn told_claim(&self, now: Instant) -> Option<ToldClaim> {
        let told = self.inquiry.told_claim;
        let decides = self.role == Role::Leader || self.inquires_for_old_candidate();
        let is_refuted = || self.is_confirmed_since(told.read_at) || !self.counts(now, told);
        (decides && told.founder != NOBODY && !is_refuted()).then_some(told)
    }

    /// The same outside an inquiry, once. This voter passes it on to its leader, which the member may not reach.
    pub(crate) fn take_told_claim(&mut self) -> Option<ToldClaim> {
        if self.inquiry.is_open() || self.inquiry.told_claim.founder == NOBODY {
            return None;
        }
        Some(core::mem::replace(&mut self.inquiry.told_claim, ToldClaim::NONE))
    }
}
