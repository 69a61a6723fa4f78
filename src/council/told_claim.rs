//! A member may have read in the founding claim that its council was replaced, while the voters cannot read the claim.
//! So it tells them. The section "The inquiry" of `docs/council.md` has the rules.

use super::{ClaimMark, Council, Inquiry, NOBODY, Role, Rule, Term};
use crate::time::{Duration, Instant};

/// A reading from this long before an inquiry counts as one of it. The reader may be gone before it can read again.
const RECENT_READING: Duration = Duration::from_secs(3);

/// A claim that another member has read, and that may end this node's council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ToldClaim {
    pub(crate) founder: u64,
    /// When that reading has ended.
    pub(crate) read_at: Instant,
}

impl ToldClaim {
    pub(crate) const NONE: Self = Self { founder: NOBODY, read_at: Instant::ZERO };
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

    /// Notes the claim that a member has `told` of, if it may end this council. The elected node may be unable to read
    /// the claim, and that member may be gone by the time of the election. `first_term` is the earliest term of its
    /// council that this node knows.
    pub(crate) fn note_told_claim(&mut self, now: Instant, told: &Inquiry, first_term: Term) {
        let founder = told.founder;
        let read_at = now - Duration::from_millis(told.founder_age_ms.into());
        let is_of_other = self.is_of_other_council(founder);
        // Lost voters may give a vote to a new node, so its first term says nothing about the time of a recovery.
        let first_term = if is_of_other { first_term } else { Term::ZERO };
        if (is_of_other || self.is_replaced_in(founder))
            && !self.only_answers()
            && (self.inquiry.is_open() || self.inquiry.may_have_missed(read_at))
            && (self.is_recent_reading(read_at) || !self.is_outdated(now, read_at, first_term))
            && self.follows(Rule::JudgeToldClaim)
        {
            self.note_mark(founder);
            if read_at >= self.inquiry.told_claim.read_at {
                self.inquiry.told_claim = ToldClaim { founder, read_at };
            }
        }
    }

    /// Whether this instant is in the present inquiry, or just before it.
    pub(crate) fn is_recent_reading(&self, at: Instant) -> bool {
        self.inquires_since().is_some_and(|since| at + RECENT_READING >= since)
    }

    /// Whether this council has held the claim after this reading, by the Unix time. The number of `first_term` is the
    /// time of the founding or later, unless it counts from 1. A clock that has gone back shows nothing.
    fn is_outdated(&self, now: Instant, read_at: Instant, first_term: Term) -> bool {
        let held_at = self.confirmed_unix_secs(now).max(first_term.number());
        // Both times are whole seconds.
        self.unix_secs_at(now, read_at) + 1 < held_at && held_at <= self.least_term.number()
    }

    /// What [`note_told_claim`](Self::note_told_claim) has noted, if this node is elected, or holds its inquiry for an
    /// old candidate. Returns `None` if a later reading has named this council.
    pub(crate) fn told_claim(&self) -> Option<ToldClaim> {
        let told = self.inquiry.told_claim;
        let counts = self.inquiry.is_open() || self.inquiry.may_have_missed(told.read_at);
        let decides = self.role == Role::Leader && counts || self.inquires_for_old_candidate();
        (decides && told.founder != NOBODY && !self.is_confirmed_since(told.read_at))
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
