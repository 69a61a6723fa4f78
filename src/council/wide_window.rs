//! The width of the time window and the round trip to the voters both shorten what is left of a lease. If too little is
//! left, the leader does without true time. See "In true time" in `docs/council.md`.

use super::promise::NO_TRUE_TIME;
use super::{Council, LeaseEnd, Now, Rule};
use crate::time::Duration;

impl Council {
    /// By how much a lease is shorter in true time, because nobody knows the time exactly.
    fn window_width(&self, now: &Now) -> Duration {
        let width_ns = self.usable(now).window.map_or(0, |window| window.width_ns());
        Duration::from_micros(width_ns.div_ceil(1_000))
    }

    /// Whether a lease would be clearly longer without true time, and each peer could do without it as a leader, too.
    fn may_ignore_window(&self, now: &Now) -> bool {
        self.window_width(now) > self.record.state.constants.lease().scale(1, 16)
            && !self.settings.require_clock
            && self.peers.iter().all(|it| it.shortest_lease_ms == 0 && !it.runs_first_release)
            && self.follows(Rule::IgnoreCostlyWindow)
    }

    /// The width of the window, or zero if this leader would ignore it for the sake of a distant voter.
    pub(super) fn unavoidable_width(&self, now: &Now) -> Duration {
        if self.may_ignore_window(now) { Duration::ZERO } else { self.window_width(now) }
    }

    /// Whether this leader ignores its window, because its lease depends on a distant voter.
    pub(super) fn has_costly_window(&self, now: &Now) -> bool {
        if !self.may_ignore_window(now) {
            return false;
        }
        let (width, end) = (self.window_width(now), self.lease_end());
        let fits =
            |round_trip| round_trip + width <= self.record.state.constants.lease().scale(1, 2);
        !self.has_quorum(&|id| {
            self.acknowledged_by(id).mono >= end.mono && self.round_trip(id).is_none_or(fits)
        })
    }

    /// The [end of the lease](Self::lease_end), on the clocks that count at the moment. Even a costly window shows
    /// when the lease has certainly ended, as after a pause of the machine.
    pub(super) fn effective_lease_end(&self, now: &Now) -> LeaseEnd {
        let end = self.lease_end();
        let may_last = now.window.is_some_and(|window| window.earliest_ns() < end.true_ns);
        if may_last && self.has_costly_window(now) {
            LeaseEnd { true_ns: NO_TRUE_TIME, ..end }
        } else {
            end
        }
    }
}
