//! Rule 9 of `docs/council.md`: how constants change.

use super::{ChangeError, Constants, Council, Now, Role, Rule, Version, Voter};
use crate::time::Duration;

/// Rule 9: the shortest lease is this many round trips to the farthest voter. With a shorter lease, a voter might start
/// another election before the present one has ended.
pub(super) const ROUND_TRIPS_A_LEASE: u32 = 4;

/// Up to this drift limit, the leader loses at most 2% of a lease, so any voters can have it.
const SMALL_DRIFT_PPM: u32 = 10_000;

impl Council {
    /// Rule 9: proposes other constants. Some changes take several steps, each with a call of its own: see
    /// [`ChangeError::TooSoon`].
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn change_constants(&mut self, now: &Now, to: Constants) -> Result<(), ChangeError> {
        self.check_may_propose(now)?;
        if !to.are_valid() {
            return Err(ChangeError::Constants);
        }
        let from = self.record.state.constants;
        let lowers_promise = to.promise_ms < from.promise_ms;
        // `promise_ms` must not fall while a voter may be bound by a promise that is longer than the new value. So the
        // old `promise_ms` must have passed since this leader was elected, and since it last committed a shorter lease.
        // Promises to earlier leaders must be over on each clock that this leader has.
        let may_lower_promise = now.mono.since(self.leadership.lease_lowered_at())
            >= from.promise()
            && self.leadership.lease.are_earlier_over(&self.usable(now));
        let is_step = to.lease_ms <= from.promise_ms
            && (!lowers_promise || may_lower_promise && to.lease_ms == from.lease_ms);
        if !is_step && self.follows(Rule::ConstantsInSteps) {
            return Err(ChangeError::TooSoon);
        }
        // A greater drift limit shortens the lease that the leader counts, but no election timeout.
        let (lowers_lease, counted) = (to.lease_ms < from.lease_ms, to.shortened(to.lease()));
        let raises_drift = to.drift_ppm > from.drift_ppm.max(SMALL_DRIFT_PPM)
            && counted < from.shortened(from.lease());
        if lowers_lease || raises_drift {
            let shortest = self.shortest_lease(now).ok_or(ChangeError::Busy)?;
            if lowers_lease && to.lease() < shortest || counted < shortest.scale(4, 5) {
                return Err(ChangeError::Constants);
            }
        }
        // This leader's own disk must have the `promise_ms` that allows the longer lease. Otherwise, this node could
        // restart with the old `promise_ms`, and help another node to lead before the longer lease is over.
        if to.lease_ms > from.lease_ms && !self.is_durable() {
            return Err(ChangeError::Busy);
        }
        if lowers_lease {
            self.leadership.note_lower_lease_proposal();
        }
        if from != to {
            self.propose(now, &|state| state.constants = to);
        }
        Ok(())
    }

    /// Whether the constants have not changed since this version. A leader knows that only of versions of its own term.
    pub(super) fn has_constants_of(&self, version: Version) -> bool {
        let (since, newest) = (self.leadership.constants_since, self.record.state.id);
        version == newest || since.term == newest.term && (since..newest).contains(&version)
    }

    /// Rule 9: the shortest lease that this leader accepts. Returns `None` if this node does not lead, if no quorum has
    /// answered lately, or if this node requires a bounded clock and has none.
    #[must_use]
    pub fn shortest_lease(&self, now: &Now) -> Option<Duration> {
        let is_answering = |id| self.is_answering(now.mono, id);
        if self.role != Role::Leader || !self.has_quorum(&is_answering) {
            return None;
        }
        let mut voters = self.record.state.configuration.voters().filter(|v| is_answering(v.id));
        let longest = voters.try_fold(Duration::ZERO, |longest, voter| {
            self.round_trip(voter.id).map(|round_trip| longest.max(round_trip))
        });
        let for_network = longest?.times(ROUND_TRIPS_A_LEASE);
        let for_peers = self.peers.iter().map(|peer| peer.shortest_lease_ms).max().unwrap_or(0);
        let for_peers = Duration::from_millis(for_peers.into());
        let for_clocks = for_peers.max(self.shortest_lease_for_clock(now)?);
        // If some voter needs a bounded clock, one that has not answered yet may have a wider window.
        let state = &self.record.state;
        let is_unheard = |it: &Voter| self.peers.get(it.id).is_some_and(|peer| peer.number == 0);
        let is_unknown =
            for_clocks > Duration::ZERO && state.configuration.voters().any(is_unheard);
        Some(for_network.max(if is_unknown { state.constants.lease() } else { for_clocks }))
    }
}
