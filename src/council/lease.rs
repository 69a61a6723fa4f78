//! Clock readings, and the lease of a leader. Rules have the same numbers as in `docs/council.md`.

use super::promise::{NO_TRUE_TIME, Promise, ROUNDING};
use super::replicated::Constants;
use super::rules::{Rule, Rules};
use super::term::Term;
use crate::limits::HEARTBEATS;
use crate::time::{Duration, Instant, TimeWindow};

/// The time on both clocks. Read them after a message has arrived, not before. Otherwise the promises in the message
/// would end too early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock, which goes on while the machine sleeps.
    pub mono: Instant,
    /// True time; `None` without a usable bounded clock.
    pub window: Option<TimeWindow>,
}

impl Now {
    /// By how much a lease is shorter in true time, because nobody knows the time exactly.
    pub(super) fn window_width(&self) -> Duration {
        Duration::from_micros(self.window.map_or(0, |window| window.width_ns()).div_ceil(1_000))
    }

    /// What the clocks show at the end of a client lease that begins now and lasts `ms` milliseconds. The client counts
    /// this time on the monotonic clock of this machine. That clock may be slow, so more true time may pass.
    pub(super) fn after_client_lease(&self, ms: u32, constants: &Constants) -> Self {
        let span = Duration::from_millis(u64::from(ms));
        let true_ns = constants.stretched(span).as_micros().saturating_mul(1_000) as i64;
        let at_end = |window: TimeWindow| {
            let earliest_ns = window.earliest_ns().saturating_add(true_ns);
            TimeWindow::new(earliest_ns, window.latest_ns().saturating_add(true_ns))
        };
        Self { mono: self.mono + span, window: self.window.and_then(at_end) }
    }

    /// Rule 9: the longest promise that a voter can have made by now. Without a window, the promise has no limit in
    /// true time.
    pub(super) fn longest_promise(&self, constants: &Constants) -> Promise {
        let end = |window: TimeWindow| later(window.latest_ns(), constants.promise_ms);
        Promise {
            true_ns: self.window.map_or(i64::MAX, end),
            until: self.mono + constants.promise() + ROUNDING,
        }
    }
}

/// The end of a lease, on the leader's own clocks. The node leads only while both instants are still ahead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseEnd {
    /// Unix nanoseconds; [`NO_TRUE_TIME`] = the lease ends by the monotonic clock alone.
    pub true_ns: i64,
    /// On the monotonic clock.
    pub mono: Instant,
}

impl LeaseEnd {
    /// No lease. This end is always in the past.
    pub const NONE: Self = Self { true_ns: NO_TRUE_TIME, mono: Instant::ZERO };

    /// Whether the lease certainly still lasts on each usable clock.
    #[must_use]
    pub fn is_ahead(&self, now: &Now) -> bool {
        let is_ahead_in_true_time = match now.window {
            Some(window) if self.true_ns != NO_TRUE_TIME => window.latest_ns() < self.true_ns,
            _ => true,
        };
        is_ahead_in_true_time && now.mono < self.mono
    }

    /// Whether the lease has an end in true time, and that has certainly passed.
    pub(super) fn has_passed_in_true_time(&self, now: &Now) -> bool {
        self.true_ns != NO_TRUE_TIME
            && now.window.is_some_and(|window| window.earliest_ns() >= self.true_ns)
    }
}

/// A heartbeat of a leader, with its acknowledgements. The round is complete when a quorum has acknowledged this
/// heartbeat, or a later one of the same term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Round {
    /// The term.
    pub term: Term,
    /// The number of the heartbeat.
    pub number: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Sent {
    number: u64,
    at: Instant,
    until: LeaseEnd,
    window_width: Duration,
}

/// The lease of a leader in its term.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Lease {
    /// The number of the last heartbeat; the first is 1.
    number: u64,
    /// The last heartbeats, each at the place `number % HEARTBEATS`.
    sent: [Sent; HEARTBEATS],
    /// The number of the last heartbeat whose lease is known to have passed in true time; 0 = there is none.
    expired: u64,
    /// Rule 8 (a): the greatest promise to this leader, acknowledged or not. It may be from an earlier term. In
    /// monotonic time, it ends later than the leases in `sent`: voters count the full lease, and the leader counts a
    /// shorter one.
    greatest: Promise,
    /// Rule 8 (b): the earlier leases, which have to be over before this leader claims to lead.
    earlier: Promise,
    /// The leader has seen the earlier leases end, and no longer waits for them.
    has_waited: bool,
}

impl Lease {
    const UNSENT: Sent =
        Sent { number: 0, at: Instant::ZERO, until: LeaseEnd::NONE, window_width: Duration::ZERO };

    /// The lease of a new leader, which has not sent a heartbeat yet. `greatest` is the greatest promise that it got in
    /// earlier terms, and `earlier` has those to other leaders.
    pub(super) const fn after(greatest: Promise, earlier: Promise) -> Self {
        let sent = [Self::UNSENT; HEARTBEATS];
        Self { number: 0, sent, expired: 0, greatest, earlier, has_waited: false }
    }

    /// Notes that a heartbeat is sent now. Returns its number, and the end of the lease if a quorum acknowledges it.
    ///
    /// In monotonic time, the leader counts a shorter lease than the voters. So the lease ends for the leader first,
    /// even if the clocks drift: see "Leases" in `docs/council.md`.
    pub(super) fn number_heartbeat(
        &mut self,
        now: &Now,
        constants: &Constants,
        rules: Rules,
    ) -> (u64, LeaseEnd) {
        let lease = constants.lease();
        let own =
            if rules.contains(Rule::AllowForDrift) { constants.shortened(lease) } else { lease };
        let true_ns = now
            .window
            .map_or(NO_TRUE_TIME, |window| later(window.earliest_ns(), constants.lease_ms));
        let until = LeaseEnd { true_ns, mono: now.mono + own };
        self.number += 1;
        self.greatest = self.greatest.max(Promise { true_ns, until: now.mono + lease });
        if let Some(place) = self.sent.get_mut(self.number as usize % HEARTBEATS) {
            *place =
                Sent { number: self.number, at: now.mono, until, window_width: now.window_width() };
        }
        (self.number, until)
    }

    pub(super) const fn last_heartbeat(&self) -> u64 {
        self.number
    }

    pub(super) const fn greatest(&self) -> Promise {
        self.greatest
    }

    pub(super) const fn earlier(&self) -> Promise {
        self.earlier
    }

    /// The end of the lease if a quorum acknowledges this heartbeat; `None` if it was never sent, or too long ago.
    pub(super) fn extends_to(&self, number: u64) -> Option<LeaseEnd> {
        self.sent(number).map(|sent| sent.until)
    }

    /// When a heartbeat of this term was sent; `None` if it never was, or too long ago.
    pub(super) fn sent_at(&self, number: u64) -> Option<Instant> {
        self.sent(number).map(|sent| sent.at)
    }

    /// The width of the leader's window when it sent that heartbeat.
    pub(super) fn window_width_at(&self, number: u64) -> Option<Duration> {
        self.sent(number).map(|sent| sent.window_width)
    }

    /// Notes the heartbeats whose leases have certainly passed in true time.
    pub(super) fn expire_heartbeats(&mut self, now: &Now) {
        for sent in self.sent.iter().filter(|it| it.until.has_passed_in_true_time(now)) {
            self.expired = self.expired.max(sent.number);
        }
    }

    /// Does the same for a heartbeat that was sent too long ago. Only the peer that has acknowledged it still has the
    /// `end` of its lease.
    pub(super) fn expire_if_forgotten(&mut self, now: &Now, number: u64, end: LeaseEnd) {
        if self.sent(number).is_none() && end.has_passed_in_true_time(now) {
            self.expired = self.expired.max(number);
        }
    }

    pub(super) const fn last_expired_heartbeat(&self) -> u64 {
        self.expired
    }

    fn sent(&self, number: u64) -> Option<&Sent> {
        let sent = self.sent.get(number as usize % HEARTBEATS)?;
        (number != 0 && sent.number == number).then_some(sent)
    }

    /// Remembers for each clock whether the earlier leases are over. Otherwise, the leader would wait for them again
    /// when its bounded clock becomes usable, or less exact.
    pub(super) fn drop_expired(&mut self, now: &Now) {
        self.has_waited |= self.are_earlier_over(now);
        if now.window.is_some_and(|window| window.earliest_ns() > self.earlier.true_ns) {
            self.earlier.true_ns = NO_TRUE_TIME;
        }
        if now.mono >= self.earlier.until {
            self.earlier.until = Instant::ZERO;
        }
    }

    /// Makes the leader wait until this promise is over, too.
    pub(super) fn wait_for(&mut self, promise: Promise) {
        self.earlier = self.earlier.max(promise);
        self.has_waited = false;
    }

    /// Rule 9: shortens the earlier leases to `longest`, because no promise can last longer. The promise to this leader
    /// can be longer only in true time, after its clock was ahead.
    pub(super) fn limit(&mut self, longest: Promise) {
        self.earlier = self.earlier.min(longest);
        self.greatest.true_ns = self.greatest.true_ns.min(longest.true_ns);
    }

    /// When the earlier leases will be over, as far as the clocks can tell now.
    pub(super) fn earlier_end_at(&self, now: &Now) -> Instant {
        let rest = |window: TimeWindow| self.earlier.true_ns.saturating_sub(window.earliest_ns());
        let rest_us = u64::try_from(now.window.map_or(0, rest) / 1_000).unwrap_or(0);
        self.earlier.until.max(now.mono + Duration::from_micros(rest_us + 1))
    }

    /// Whether the leader still has to wait for the earlier leases.
    pub(super) fn is_waiting(&self, now: &Now) -> bool {
        !self.has_waited && !self.are_earlier_over(now)
    }

    /// Whether the earlier leases are over on every usable clock.
    pub(super) fn are_earlier_over(&self, now: &Now) -> bool {
        let is_over = now.window.is_none_or(|window| window.earliest_ns() > self.earlier.true_ns);
        is_over && now.mono >= self.earlier.until
    }
}

/// The true time `ms` milliseconds after `ns`.
pub(super) const fn later(ns: i64, ms: u32) -> i64 {
    ns.saturating_add(ms as i64 * 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: u64, window: Option<(i64, i64)>) -> Now {
        let window = window.and_then(|(earliest, latest)| TimeWindow::new(earliest, latest));
        Now { mono: Instant::from_micros(micros), window }
    }

    const CONSTANTS: Constants = Constants::DEFAULT;

    #[test]
    fn heartbeat_promises_a_lease_from_the_earliest_instant_of_the_window() {
        let mut lease = Lease::after(Promise::NONE, Promise::NONE);
        let (number, until) =
            lease.number_heartbeat(&at(1_000, Some((50, 90))), &CONSTANTS, Rules::ALL);
        assert_eq!((number, until.true_ns), (1, 2_000_000_050));
        // The leader counts less than 2 s: two clocks may each drift by 500 ppm, and readings are rounded.
        assert_eq!(until.mono.as_micros(), 1_000 + 1_997_998);
        assert_eq!(lease.greatest.until.as_micros(), 1_000 + 2_000_000);
        assert_eq!(lease.extends_to(1), Some(until));
    }

    #[test]
    fn only_heartbeats_that_are_remembered_extend_the_lease() {
        let mut lease = Lease::after(Promise::NONE, Promise::NONE);
        assert_eq!(lease.extends_to(0), None);
        for _ in 0..=HEARTBEATS {
            lease.number_heartbeat(&at(0, None), &CONSTANTS, Rules::ALL);
        }
        assert_eq!(lease.extends_to(0), None);
        assert_eq!(lease.extends_to(1), None);
        assert!(lease.extends_to(2).is_some());
        assert_eq!(lease.extends_to(lease.last_heartbeat() + 1), None);
    }

    #[test]
    fn greatest_promise_stays_after_a_heartbeat_with_a_shorter_lease_and_no_true_time() {
        let mut lease = Lease::after(Promise::NONE, Promise::NONE);
        lease.number_heartbeat(&at(1_000, Some((50, 90))), &CONSTANTS, Rules::ALL);
        let before = lease.greatest;
        let shorter = Constants { lease_ms: 1_000, ..CONSTANTS };
        lease.number_heartbeat(&at(2_000, None), &shorter, Rules::ALL);
        assert_eq!(lease.greatest, before);
    }

    #[test]
    fn a_lease_is_over_when_it_has_ended_on_either_clock() {
        let until = LeaseEnd { true_ns: 100, mono: Instant::from_micros(100) };
        assert!(until.is_ahead(&at(99, Some((0, 99)))));
        assert!(!until.is_ahead(&at(100, Some((0, 99)))));
        assert!(!until.is_ahead(&at(99, Some((0, 100)))));
        assert!(until.is_ahead(&at(99, None)));
        let without_true_time = LeaseEnd { true_ns: NO_TRUE_TIME, ..until };
        assert!(without_true_time.is_ahead(&at(99, Some((0, 1_000)))));
    }

    #[test]
    fn earlier_leases_have_to_end_on_every_clock() {
        let earlier = Promise { true_ns: 100, until: Instant::from_micros(100) };
        let lease = Lease::after(Promise::NONE, earlier);
        assert!(lease.are_earlier_over(&at(100, Some((101, 200)))));
        assert!(!lease.are_earlier_over(&at(100, Some((100, 200)))));
        assert!(!lease.are_earlier_over(&at(99, Some((101, 200)))));
        assert!(lease.are_earlier_over(&at(100, None)));
    }

    #[test]
    fn wait_ends_when_earlier_leases_have_ended_on_both_clocks() {
        let earlier = Promise { true_ns: 9_000, until: Instant::from_micros(105) };
        let lease = Lease::after(Promise::NONE, earlier);
        assert_eq!(lease.earlier_end_at(&at(100, None)).as_micros(), 105);
        assert_eq!(lease.earlier_end_at(&at(100, Some((1_000, 9_000)))).as_micros(), 109);
        assert!(lease.are_earlier_over(&at(109, Some((10_000, 18_000)))));
        assert_eq!(lease.earlier_end_at(&at(200, Some((9_500, 9_900)))).as_micros(), 201);
    }

    #[test]
    fn leader_does_not_wait_twice_for_earlier_leases() {
        let earlier = Promise { true_ns: 100, until: Instant::from_micros(100) };
        let mut lease = Lease::after(Promise::NONE, earlier);
        lease.drop_expired(&at(99, Some((101, 200))));
        assert!(!lease.are_earlier_over(&at(99, Some((50, 300)))));
        lease.drop_expired(&at(100, None));
        assert!(lease.are_earlier_over(&at(100, Some((50, 300)))));
        let mut without_window = Lease::after(Promise::NONE, earlier);
        without_window.drop_expired(&at(100, None));
        let now = at(100, Some((50, 300)));
        assert!(!without_window.is_waiting(&now) && !without_window.are_earlier_over(&now));
    }

    #[test]
    fn true_time_does_not_overflow() {
        assert_eq!(later(i64::MAX - 1, 1), i64::MAX);
    }
}
