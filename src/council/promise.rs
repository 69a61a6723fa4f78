//! Promises: a voter promises a leader that it will help no other node to lead before a certain instant.
//!
//! A promise has two parts: an instant of true time, and a *hold*, which is a span of monotonic time. Each node counts
//! the hold on its own clock, from when it receives the promise. `docs/council-safety.md` says why this is safe.

use super::term::{NOBODY, Term};
use crate::time::{Duration, Instant};

/// Stands for "no instant of true time". As an instant, this is the start of 1970, which no usable clock shows.
pub const NO_TRUE_TIME: i64 = 0;

/// How much a hold may grow in all while nodes pass it on. Each of them rounds it up, by at most a microsecond.
pub(super) const ROUNDING: Duration = Duration::from_micros(100);

/// The longest hold. It is several times the longest promise that the constants of a council allow.
pub(super) const HOLD_MAX: Duration = Duration::from_secs(3_600);

/// A promise, on the clocks of the node that keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Promise {
    /// Unix nanoseconds; [`NO_TRUE_TIME`] = no promise in true time.
    pub true_ns: i64,
    /// When the hold ends.
    pub until: Instant,
}

impl Promise {
    /// No promise.
    pub const NONE: Self = Self { true_ns: NO_TRUE_TIME, until: Instant::ZERO };

    /// The later end of two promises. True time and monotonic time are compared separately.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { true_ns: self.true_ns.max(other.true_ns), until: self.until.max(other.until) }
    }

    /// The earlier end of two promises. True time and monotonic time are compared separately.
    #[must_use]
    pub fn min(self, other: Self) -> Self {
        Self { true_ns: self.true_ns.min(other.true_ns), until: self.until.min(other.until) }
    }

    /// The rest of the promise, with a hold of an hour at most. Clock readings are rounded down, so their difference
    /// may be a microsecond too short. A hold that is not over gets this microsecond back.
    #[must_use]
    pub fn remaining(self, now: Instant) -> RemainingPromise {
        let rest = self.until.since(now);
        let rounded = Duration::from_micros(u64::from(rest > Duration::ZERO));
        RemainingPromise { true_ns: self.true_ns, hold: (rest + rounded).min(HOLD_MAX) }
    }
}

/// The rest of a promise, as messages and disks carry it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RemainingPromise {
    /// Unix nanoseconds; [`NO_TRUE_TIME`] = no promise in true time.
    pub true_ns: i64,
    /// The rest of the hold, counted from when a node receives the message or reads the disk.
    pub hold: Duration,
}

impl RemainingPromise {
    /// No promise.
    pub const NONE: Self = Self { true_ns: NO_TRUE_TIME, hold: Duration::ZERO };

    /// The promise on the clocks of a node that receives it now, with a hold of an hour at most.
    #[must_use]
    pub fn counted_from(self, now: Instant) -> Promise {
        Promise { true_ns: self.true_ns, until: now + self.hold.min(HOLD_MAX) }
    }
}

/// The promises that a voter reports to a candidate. A [`Release`] by the leader `holder` cancels only `value`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Report {
    /// The node id of the leader that the voter heard last.
    pub holder: u64,
    /// The highest term in which the voter heard that leader.
    pub term: Term,
    /// The promise to that leader.
    pub value: RemainingPromise,
    /// The earlier leases: the promises to all other leaders.
    pub floor: RemainingPromise,
}

/// The promises of one voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Promises {
    /// The node id of the leader that the voter heard last.
    leader: u64,
    /// The highest term in which the voter heard that leader.
    term: Term,
    /// The promise to that leader.
    value: Promise,
    /// The earlier leases: the promises to all other leaders.
    earlier: Promise,
}

impl Promises {
    /// No promises.
    pub const NONE: Self =
        Self { leader: NOBODY, term: Term::ZERO, value: Promise::NONE, earlier: Promise::NONE };

    /// Rule 8 of `docs/council.md`: stores the promise to a leader, and the earlier leases that this leader reported.
    ///
    /// When the leader changes, the promise to the previous leader joins the earlier leases. If that leader has
    /// released its leadership, `released` returns the promise that joins them instead.
    pub fn record(
        &mut self,
        (leader, term): (u64, Term),
        value: Promise,
        earlier: Promise,
        released: impl FnOnce(u64, Term) -> Option<Promise>,
    ) {
        if self.leader == leader {
            self.term = self.term.max(term);
            self.value = self.value.max(value);
        } else {
            let previous = released(self.leader, self.term).unwrap_or(self.value);
            self.earlier = self.earlier.max(previous);
            (self.leader, self.term, self.value) = (leader, term, value);
        }
        self.earlier = self.earlier.max(earlier);
    }

    /// Rule 9: shortens promises that end after `most`, which is the longest promise that the voter can have made by
    /// now.
    pub fn clamp(&mut self, most: Promise) {
        self.value = self.value.min(most);
        self.earlier = self.earlier.min(most);
    }

    /// Adds a promise to the earlier leases.
    pub fn add_earlier(&mut self, promise: Promise) {
        self.earlier = self.earlier.max(promise);
    }

    /// The earlier leases count as part of the promise to the present leader, and `earlier` replaces them.
    pub(super) fn assign_to_leader(&mut self, earlier: Promise) {
        self.value = self.value.max(core::mem::replace(&mut self.earlier, earlier));
    }

    /// The report to a candidate.
    #[must_use]
    pub fn report(&self, now: Instant) -> Report {
        Report {
            holder: self.leader,
            term: self.term,
            value: self.value.remaining(now),
            floor: self.earlier.remaining(now),
        }
    }
}

impl Report {
    /// Rule 12: the earlier leases that the candidate has to wait for because of this report. `release` comes from the
    /// candidate's replicated state.
    #[must_use]
    pub fn earlier_leases(
        &self,
        candidate: u64,
        release: Option<&Release>,
        now: Instant,
    ) -> Promise {
        let value = match release {
            _ if self.holder == candidate => RemainingPromise::NONE,
            Some(release) if release.cancels(self.holder, self.term) => release.told,
            _ => self.value,
        };
        value.counted_from(now).max(self.floor.counted_from(now))
    }
}

/// Rule 12: a leader has given up its leadership. This cancels the promises that it got in `term` or an earlier term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Release {
    /// The term of the leadership.
    pub term: Term,
    /// The leader's node id.
    pub holder: u64,
    /// The end of the leader's client leases, which a new leader still waits for. `docs/council.md` calls it `R`.
    pub told: RemainingPromise,
}

impl Release {
    /// Whether this release cancels the promise to the leader `holder` in `term`.
    #[must_use]
    pub fn cancels(&self, holder: u64, term: Term) -> bool {
        self.holder == holder && term <= self.term
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn term(number: u64) -> Term {
        Term::from_token(number).unwrap()
    }

    fn until(true_ns: i64, micros: u64) -> Promise {
        Promise { true_ns, until: Instant::from_micros(micros) }
    }

    /// The tests report promises and receive reports at this instant. A report adds a microsecond to each hold.
    const NOW: Instant = Instant::from_micros(1_000);

    fn not_released(_: u64, _: Term) -> Option<Promise> {
        None
    }

    #[test]
    fn promises_to_one_leader_keep_the_latest_end_and_the_highest_term() {
        let mut promises = Promises::NONE;
        promises.record((1, term(5)), until(50, 5_000), Promise::NONE, not_released);
        promises.record((1, term(7)), until(40, 6_000), Promise::NONE, not_released);
        promises.record((1, term(6)), until(45, 4_000), Promise::NONE, not_released);
        let report = promises.report(NOW);
        assert_eq!((report.holder, report.term), (1, term(7)));
        assert_eq!(report.value.counted_from(NOW), until(50, 6_001));
    }

    #[test]
    fn promise_to_the_previous_leader_joins_the_earlier_leases() {
        let mut promises = Promises::NONE;
        promises.record((1, term(5)), until(50, 5_000), until(10, 9_000), not_released);
        promises.record((2, term(6)), until(60, 6_000), Promise::NONE, not_released);
        let report = promises.report(NOW);
        assert_eq!(report.holder, 2);
        assert_eq!(report.value.counted_from(NOW), until(60, 6_001));
        assert_eq!(report.floor.counted_from(NOW), until(50, 9_001));
    }

    #[test]
    fn release_shortens_the_promise_that_joins_the_earlier_leases() {
        let mut promises = Promises::NONE;
        promises.record((1, term(5)), until(50, 5_000), Promise::NONE, not_released);
        let released = |holder, of| (holder == 1 && of == term(5)).then_some(until(20, 2_000));
        promises.record((2, term(6)), until(60, 6_000), Promise::NONE, released);
        assert_eq!(promises.report(NOW).floor.counted_from(NOW), until(20, 2_001));
    }

    #[test]
    fn release_cancels_no_promise_to_another_leader_or_in_a_later_term() {
        let mut promises = Promises::NONE;
        promises.record((1, term(5)), until(50, 5_000), until(30, 3_000), not_released);
        let report = promises.report(NOW);
        let told = until(20, 4_000).remaining(NOW);
        let release = |term, holder| Release { term, holder, told };
        let earlier = |release: &Release| report.earlier_leases(9, Some(release), NOW);
        assert_eq!(earlier(&release(term(5), 1)), until(30, 4_001));
        assert_eq!(earlier(&release(term(4), 1)), until(50, 5_001));
        assert_eq!(earlier(&release(term(5), 2)), until(50, 5_001));
        // A candidate does not wait for the promise to itself.
        assert_eq!(report.earlier_leases(1, None, NOW), until(30, 3_001));
        assert_eq!(report.earlier_leases(9, None, NOW), until(50, 5_001));
    }

    #[test]
    fn nothing_remains_of_a_hold_that_is_over() {
        assert_eq!(until(1, 500).remaining(NOW).hold, Duration::ZERO);
        assert_eq!(until(1, 1_500).remaining(NOW).hold, Duration::from_micros(501));
    }
}
