//! Rules 1 and 6 of `docs/locks.md`: whether the node leads, and whether it still has to wait until the leases of
//! earlier leaders are over.

use super::Claim;
use crate::council::{Now, Promise, Term};
use crate::lock::lease::{leader_waits_until, lease_end_for_leader, lease_time_for_holder};
use crate::lock::{Rule, Rules};
use crate::time::{Duration, Instant};

/// What happens to the node's table of locks when the node gets a claim to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Start {
    /// The table stays, because no other node can have led since this node's last [`Claim`].
    Resumed,
    /// The table is emptied, because another node may have led.
    Anew,
}

#[derive(Debug)]
pub(super) struct Leadership {
    /// The term of this node's last [`Claim`]. `None` = it has had none since its start, or since a disruption.
    pub(super) term: Option<Term>,
    /// Whether the node had a claim at the last call of `update`.
    pub(super) is_leading: bool,
    /// When all leases that earlier leaders granted are over.
    wait_end: Promise,
    is_waiting: bool,
    /// When the node next checks whether the wait is over.
    next_check: Instant,
    /// How long a lease lasts for its holder.
    pub(super) lease_length: Duration,
}

impl Leadership {
    pub(super) const NONE: Self = Self {
        term: None,
        is_leading: false,
        wait_end: Promise::NONE,
        is_waiting: false,
        next_check: Instant::ZERO,
        lease_length: Duration::ZERO,
    };

    /// Stores whether this node has a claim to lead. Returns `Anew` if the caller has to empty the table of locks.
    /// Returns `Resumed` when a claim begins and the table stays.
    pub(super) fn update(
        &mut self,
        now: &Now,
        claim: Option<&Claim>,
        rules: Rules,
    ) -> Option<Start> {
        let was_leading = core::mem::replace(&mut self.is_leading, claim.is_some());
        let claim = claim?;
        self.lease_length = lease_time_for_holder(&claim.constants, rules);
        let term = claim.version.term;
        let is_known = self.term == Some(term) || self.is_followed_by(term, rules);
        self.term = Some(term);
        if is_known {
            return (!was_leading).then_some(Start::Resumed);
        }
        self.is_waiting = rules.contains(Rule::WaitForLeases);
        self.wait_end = lease_end_for_leader(now, Rules::ALL);
        Some(Start::Anew)
    }

    /// Whether `term` comes right after the term of this node's last claim. If so, no other node can have led in
    /// between.
    pub(super) fn is_followed_by(&self, term: Term, rules: Rules) -> bool {
        let is_next = |last: Term| last.next() == term || !rules.contains(Rule::InheritNextTerm);
        self.term.is_some_and(is_next)
    }

    /// Ends the wait if the leases of earlier leaders are over. Returns whether this call has ended it.
    pub(super) fn end_wait(&mut self, now: &Now, rules: Rules) -> bool {
        if !self.is_waiting {
            return false;
        }
        match leader_waits_until(&self.wait_end, now, rules) {
            Some(next_check) => self.next_check = next_check,
            None => self.is_waiting = false,
        }
        !self.is_waiting
    }

    /// Ends the wait, because the node has inherited the table of the previous leader.
    pub(super) const fn skip_wait(&mut self) {
        self.is_waiting = false;
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub(super) const fn may_grant(&self) -> bool {
        self.is_leading && !self.is_waiting
    }

    /// When the wait may be over.
    pub(super) const fn poll_timeout(&self) -> Instant {
        if self.is_waiting { self.next_check } else { Instant::FAR_FUTURE }
    }
}
