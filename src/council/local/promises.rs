//! A voter promises a leader that it will help no other node to lead before a certain instant. This module stores these
//! promises, and the end of the client leases that the node granted as a leader.

use crate::council::lease::Now;
use crate::council::promise::{NO_TRUE_TIME, Promise, Promises, Report};
use crate::council::replicated::Constants;
use crate::council::term::Term;
use crate::time::{Instant, TimeWindow};

/// The promises of this node, kept in memory only. A node that restarts has forgotten them, so it assumes that it made
/// the longest possible promise (rule 9 of `docs/council.md`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct KeptPromises {
    promises: Promises,
    /// `R` of rule 12: the latest end of all client leases that this node granted, in any term.
    client_lease: Promise,
    /// The node has forgotten its promises, and has had no bounded clock since then. So it cannot tell when they end in
    /// true time.
    lacks_bound: bool,
    /// The forgotten promises end in true time at this instant or earlier. [`NO_TRUE_TIME`] = no promise was forgotten.
    /// Ignored while `lacks_bound` is true.
    forgotten_until_ns: i64,
    /// A restart alone has made the node forget its promises.
    is_from_restart: bool,
    /// When the last assumed promise ends.
    assumed_until: Instant,
}

impl KeptPromises {
    pub(crate) const NONE: Self = Self {
        promises: Promises::NONE,
        client_lease: Promise::NONE,
        lacks_bound: false,
        forgotten_until_ns: NO_TRUE_TIME,
        is_from_restart: false,
        assumed_until: Instant::ZERO,
    };

    /// Rule 8: stores a promise to a leader. [`Promises::record`] explains the parameters.
    pub(crate) fn record(
        &mut self,
        leader: (u64, Term),
        value: Promise,
        earlier: Promise,
        released: impl FnOnce(u64, Term) -> Option<Promise>,
    ) {
        self.promises.record(leader, value, earlier, released);
    }

    /// Forgets all promises. This is only for tests that break rule 8 on purpose.
    pub(crate) const fn drop_promises(&mut self) {
        self.promises = Promises::NONE;
    }

    /// The report about this voter's promises, for a candidate.
    pub(crate) fn report(&self, now: Instant) -> Report {
        self.promises.report(now)
    }

    pub(crate) const fn client_lease(&self) -> Promise {
        self.client_lease
    }

    /// Records a client lease that ends at `until`.
    pub(crate) fn extend_client_lease(&mut self, until: Promise) {
        self.client_lease = self.client_lease.max(until);
    }

    /// Rule 9: call this when the node has forgotten its promises. The node then assumes that it made the longest
    /// possible promise, but only in monotonic time. [`assume_in_true_time`](Self::assume_in_true_time) does the same
    /// in true time.
    pub(crate) fn forget(&mut self, now: &Now, constants: &Constants) {
        let longest = now.longest_promise(constants);
        self.assumed_until = longest.until;
        self.assume(Promise { true_ns: NO_TRUE_TIME, ..longest });
        (self.lacks_bound, self.is_from_restart) = (true, false);
    }

    /// Call this after [`forget`](Self::forget) if the node has restarted. So it has made no promise in a later term
    /// than the one on its disk. After a disruption, it may have.
    pub(crate) const fn note_restart(&mut self) {
        self.is_from_restart = true;
    }

    /// Rule 9: call this after [`record`](Self::record) if that leader no longer waits. Only that leader can still rely
    /// on a promise from before the restart, so its release cancels the assumed one. `earlier` is from its heartbeat.
    pub(crate) fn note_holder(&mut self, now: Instant, earlier: Promise) {
        if self.is_from_restart && now < self.assumed_until {
            self.promises.assign_to_leader(earlier);
            // That leader has waited for the clients of this node, too.
            self.client_lease = self.client_lease.min(earlier);
        }
    }

    /// Rule 9: after [`forget`](Self::forget), assumes the longest possible promise in true time, too, as soon as there
    /// is a bounded clock.
    pub(crate) fn assume_in_true_time(&mut self, now: &Now, constants: &Constants) {
        if self.lacks_bound && now.window.is_some() {
            let longest = now.longest_promise(constants);
            self.lacks_bound = false;
            (self.forgotten_until_ns, self.assumed_until) = (longest.true_ns, longest.until);
            self.assume(Promise { until: Instant::ZERO, ..longest });
        }
    }

    fn assume(&mut self, promise: Promise) {
        self.promises.add_earlier(promise);
        self.client_lease = self.client_lease.max(promise);
    }

    /// Rule 9: shortens promises that end after `longest`, which is the longest promise that the node could make now.
    /// Such promises were stored when the bounded clock had a wider window.
    pub(crate) fn limit(&mut self, longest: Promise) {
        self.forgotten_until_ns = self.forgotten_until_ns.min(longest.true_ns);
        self.promises.clamp(longest);
        self.client_lease = self.client_lease.min(longest);
    }

    /// Whether all forgotten promises are certainly over in true time. Then the node knows each promise that still
    /// lasts.
    pub(crate) fn are_known(&self, window: TimeWindow) -> bool {
        !self.lacks_bound && window.earliest_ns() > self.forgotten_until_ns
    }
}
