//! An agent of the first release counts promises on a clock that a time service may slew by 10% either way. So the
//! other nodes add margins while a voter may run that release. The section "Voters with slewed clocks" of
//! `docs/council.md` has the rules.

use super::{Council, LeaseEnd, RemainingPromise, Report, Rule, Voter};
use crate::time::{Duration, Instant};

/// A span of 1 on a fast clock lasts at least 10/11, and on a slow one at most 10/9. This margin covers both errors.
fn margin(span: Duration) -> Duration {
    span.scale(1, 4)
}

impl Council {
    /// Notes which of the other voters are not known to run a later release than the first.
    pub(crate) fn note_slewed_clocks(&mut self, may_be_slewed: impl Fn(&Voter) -> bool) {
        let follows = self.follows(Rule::AllowForSlewing);
        self.peers.note_slewed_clocks(|voter| follows && may_be_slewed(voter));
    }

    fn may_be_slewed(&self, id: u64) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.may_be_slewed)
    }

    fn has_slewed_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.may_be_slewed)
    }

    /// The `promise` as this leader sends it to the node `to`. A voter refuses more than the longest promise.
    pub(super) fn promise_for(&self, to: u64, promise: RemainingPromise) -> RemainingPromise {
        if !self.may_be_slewed(to) {
            return promise;
        }
        let longest = self.record.state.constants.promise().max(promise.hold);
        RemainingPromise { hold: promise.hold.scale(10, 9).min(longest), ..promise }
    }

    /// Until when this leader relies on the node `id`, which has acknowledged the heartbeat `number`. That is less than
    /// a lease if the longest promise leaves no room for the margin.
    pub(super) fn lease_end_from(&self, id: u64, number: u64) -> Option<LeaseEnd> {
        let (lease, constants) = (&self.leadership.lease, &self.record.state.constants);
        let mut end = lease.extends_to(number)?;
        if self.may_be_slewed(id) {
            let longest = constants.shortened(constants.promise().scale(9, 10));
            end.mono = end.mono.min(lease.sent_at(number)? + longest);
        }
        Some(end)
    }

    /// The rest of this leader's client leases, as its release states it.
    pub(super) fn with_margin_for_successor(&self, rest: RemainingPromise) -> RemainingPromise {
        let hold = if self.has_slewed_peer() { rest.hold + margin(rest.hold) } else { rest.hold };
        RemainingPromise { hold, ..rest }
    }

    /// The report of this voter to the `candidate`. One of the first release adds no margin by itself.
    pub(super) fn report_for(&self, now: Instant, candidate: u64) -> Report {
        let is_slewed =
            self.peers.get(candidate).map_or(self.has_slewed_peer(), |it| it.may_be_slewed);
        let lease = if is_slewed { self.record.state.constants.lease() } else { Duration::ZERO };
        self.promises.report(now - margin(lease))
    }

    /// Makes this elected node wait longer than the reports say. After a release, only client leases are left.
    pub(super) fn wait_for_slewed_clocks(&mut self, now: Instant) {
        if !self.has_slewed_peer() || self.is_founding() {
            return;
        }
        let mut earlier = self.election.earlier_leases();
        let rest = earlier.until.since(now);
        let span = if self.predecessor_has_released() {
            rest
        } else {
            self.record.state.constants.lease()
        };
        if span > Duration::ZERO {
            earlier.until = now + rest + margin(span);
            self.election.add_earlier_leases(earlier);
        }
    }
}
