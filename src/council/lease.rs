//! Spans of time that count on two clocks: the monotonic one, and true time where a bounded clock gives it.
//!
//! A lease ends as soon as it has ended on one clock, and a promise when it has ended on both. So a lease is over
//! before the promises that it rests on, even if one of the clocks is wrong.

use crate::time::{Duration, Instant, TimeWindow};

/// Stands for "no instant of true time". As an instant, this is the start of 1970, which no usable clock shows.
pub const NO_TRUE_TIME: i64 = 0;

/// The time on both clocks. Read them after a message has arrived: a promise counts from then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// The monotonic clock, which goes on while the machine sleeps.
    pub mono: Instant,
    /// True time; `None` without a bounded clock.
    pub window: Option<TimeWindow>,
}

/// The end of a lease, on the clocks of its holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct LeaseEnd {
    /// Unix nanoseconds; [`NO_TRUE_TIME`] = the lease ends by the monotonic clock alone.
    pub true_ns: i64,
    /// On the monotonic clock.
    pub mono: Instant,
}

impl LeaseEnd {
    /// No lease. This end is always in the past.
    pub const NONE: Self = Self { true_ns: NO_TRUE_TIME, mono: Instant::ZERO };

    /// Whether the lease certainly still lasts on each clock.
    #[must_use]
    pub(crate) fn is_ahead(&self, now: &Now) -> bool {
        let is_ahead =
            |it: TimeWindow| self.true_ns == NO_TRUE_TIME || it.latest_ns() < self.true_ns;
        now.mono < self.mono && now.window.is_none_or(is_ahead)
    }
}

/// The end of a promise, on the clocks of the node that keeps it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Promise {
    /// Unix nanoseconds; [`NO_TRUE_TIME`] = no promise in true time.
    pub true_ns: i64,
    /// On the monotonic clock.
    pub until: Instant,
}

impl Promise {
    /// No promise.
    pub const NONE: Self = Self { true_ns: NO_TRUE_TIME, until: Instant::ZERO };

    /// The later end of two promises, on each clock.
    #[must_use]
    pub fn max(self, other: Self) -> Self {
        Self { true_ns: self.true_ns.max(other.true_ns), until: self.until.max(other.until) }
    }

    /// Whether the promise may still last on one of the clocks.
    #[must_use]
    pub fn lasts(&self, now: &Now) -> bool {
        now.mono < self.until || now.window.is_some_and(|it| it.earliest_ns() <= self.true_ns)
    }

    /// When the promise will be over, as far as the clocks can tell now.
    pub(super) fn end(&self, now: &Now) -> Instant {
        let rest_ns = now.window.map_or(-1, |it| self.true_ns.saturating_sub(it.earliest_ns()));
        match u64::try_from(rest_ns) {
            Ok(ns) => self.until.max(now.mono + Duration::from_micros(ns / 1_000 + 1)),
            Err(_) => self.until,
        }
    }
}

/// The true time `span` after `ns`.
pub(super) const fn later(ns: i64, span: Duration) -> i64 {
    ns.saturating_add_unsigned(span.as_micros().saturating_mul(1_000))
}
