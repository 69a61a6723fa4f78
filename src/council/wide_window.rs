//! The width of the time window and the round trip to the voters both shorten what is left of a lease. If too little is
//! left, the leader does without true time. See "In true time" in `docs/council.md`.

use super::promise::NO_TRUE_TIME;
use super::{Council, LeaseEnd, Now, Role, Rule};
use crate::time::Duration;

impl Council {
    /// Whether a lease would be clearly longer without a window of this width, and each peer could do without true time
    /// as a leader, too.
    fn may_ignore_window(&self, width: Duration) -> bool {
        width > self.record.state.constants.lease().scale(1, 16)
            && !self.settings.require_clock
            && self.peers.iter().all(|it| it.shortest_lease_ms == 0 && !it.runs_first_release)
            && self.follows(Rule::IgnoreCostlyWindow)
    }

    /// The width of the window, or zero if this leader would ignore it for the sake of a distant voter.
    pub(super) fn unavoidable_width(&self, now: &Now) -> Duration {
        let width = self.usable(now).window_width();
        if self.may_ignore_window(width) { Duration::ZERO } else { width }
    }

    /// Whether the window has left too little of the last lease that this voter has acknowledged. The present width
    /// does not count, because it may have grown during a pause of the machine.
    fn is_window_costly_for(&self, id: u64) -> bool {
        let width =
            self.peers.get(id).and_then(|it| self.leadership.lease.window_width_at(it.number));
        width.zip(self.round_trip(id)).is_some_and(|(width, round_trip)| {
            self.may_ignore_window(width)
                && round_trip + width > self.record.state.constants.lease().scale(1, 2)
        })
    }

    /// Whether this node leads, and does without true time because that would leave too little of its lease.
    #[must_use]
    pub fn ignores_window(&self) -> bool {
        self.role == Role::Leader && self.has_costly_window(self.lease_end())
    }

    /// Whether this leader ignores its window, because this `end` of its lease depends on such a voter.
    fn has_costly_window(&self, end: LeaseEnd) -> bool {
        let is_enough =
            |id| !self.is_window_costly_for(id) && self.acknowledged_by(id).mono >= end.mono;
        self.peers.iter().any(|it| self.is_window_costly_for(it.voter.id))
            && !self.has_quorum(&is_enough)
    }

    /// The [end of the lease](Self::lease_end), on the clocks that count. `None` if it has certainly passed in true
    /// time, as after a pause of the machine. A window of any width can show that.
    pub(super) fn effective_lease_end(&self, now: &Now) -> Option<LeaseEnd> {
        let end = self.lease_end();
        if end.has_passed_in_true_time(now) || self.rests_on_expired_heartbeat() {
            return None;
        }
        let ignores_window = end.true_ns != NO_TRUE_TIME && self.has_costly_window(end);
        Some(if ignores_window { LeaseEnd { true_ns: NO_TRUE_TIME, ..end } } else { end })
    }

    /// Whether no quorum has acknowledged a heartbeat after the last [expired](Self::expire_heartbeats) one.
    fn rests_on_expired_heartbeat(&self) -> bool {
        let expired = self.leadership.lease.last_expired_heartbeat();
        expired != 0
            && !self.is_heartbeat_acknowledged(expired + 1)
            && self.follows(Rule::ExpireHeartbeats)
    }

    /// Call this at each reading of true time. The next reading may no longer show that the lease has passed.
    pub(crate) fn note_window(&mut self, now: &Now) {
        if self.role == Role::Leader && now.window.is_some() {
            self.expire_heartbeats(now);
        }
    }

    /// Remembers which leases have certainly passed in true time. Otherwise they would count again when this leader
    /// does without true time. Call this before each heartbeat.
    pub(super) fn expire_heartbeats(&mut self, now: &Now) {
        if self.usable(now).window.is_none() || self.lease_end().has_passed_in_true_time(now) {
            self.leadership.lease.expire_heartbeats(now);
            for peer in self.peers.iter() {
                self.leadership.lease.expire_if_forgotten(now, peer.number, peer.lease_end);
            }
        }
    }
}
