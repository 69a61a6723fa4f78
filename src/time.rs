//! Monotonic time in microseconds, and windows of true time (UTC).
//!
//! The core never reads a clock: the driver (the program around the core) measures the time. An [`Instant`] has no
//! meaning outside its process. Sums do not saturate, because 64 bits of microseconds last for 584,000 years.

use core::ops::{Add, AddAssign, Sub};

use serde::{Deserialize, Serialize};

/// A point in monotonic time: microseconds since a start that the driver has chosen.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Instant(u64);

/// A duration of monotonic time, in microseconds.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Duration(u64);

impl Instant {
    /// The start that the driver has chosen.
    pub const ZERO: Self = Self(0);
    /// An instant that no driver reaches. Do not add a duration to it: the sum would overflow.
    pub const FAR_FUTURE: Self = Self(u64::MAX);

    /// The instant at this number of microseconds after the start.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// Microseconds since the start.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The time since `earlier`; zero if `earlier` is after `self`.
    pub const fn since(self, earlier: Self) -> Duration {
        Duration(self.0.saturating_sub(earlier.0))
    }

    /// Like [`since`](Self::since), as a datagram says it: whole milliseconds, and [`u32::MAX`] at most.
    pub(crate) fn millis_since(self, earlier: Self) -> u32 {
        u32::try_from(self.since(earlier).as_millis()).unwrap_or(u32::MAX)
    }
}

impl Duration {
    /// A duration of zero.
    pub const ZERO: Self = Self(0);

    /// A duration in microseconds.
    pub const fn from_micros(micros: u64) -> Self {
        Self(micros)
    }

    /// A duration in milliseconds.
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1_000))
    }

    /// A duration in seconds.
    pub const fn from_secs(secs: u64) -> Self {
        Self(secs.saturating_mul(1_000_000))
    }

    /// The duration in microseconds.
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The duration in milliseconds, rounded down.
    pub const fn as_millis(self) -> u64 {
        self.0 / 1_000
    }

    /// `self * factor`; saturates.
    #[inline(never)]
    pub const fn times(self, factor: u32) -> Self {
        Self(self.0.saturating_mul(factor as u64))
    }

    /// `self * numerator / denominator`, rounded down. The product saturates. `denominator` must not be 0.
    #[inline(never)]
    pub const fn scale(self, numerator: u32, denominator: u32) -> Self {
        Self(self.times(numerator).0 / denominator as u64)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;
    fn add(self, span: Duration) -> Self {
        Self(self.0 + span.0)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, span: Duration) {
        *self = *self + span;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;
    fn sub(self, span: Duration) -> Self {
        Self(self.0.saturating_sub(span.0))
    }
}

impl Add for Duration {
    type Output = Self;
    fn add(self, other: Self) -> Self {
        Self(self.0 + other.0)
    }
}

/// The earliest and the latest true time (UTC) at which an event can have happened, in Unix nanoseconds. Both ends
/// belong to the window.
///
/// Windows of different nodes can be compared. The order of two events is certain if their windows do not overlap.
///
/// ```
/// use midge::TimeWindow;
///
/// let stored = TimeWindow::new(1_000, 1_400).expect("the ends are in order");
/// let read = TimeWindow::new(1_500, 1_900).expect("the ends are in order");
/// assert!(stored.definitely_before(read));
/// assert_eq!(read.width_ns(), 400);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TimeWindow {
    earliest_ns: i64,
    latest_ns: i64,
}

impl TimeWindow {
    /// A window with these ends; `None` if the earliest is after the latest.
    pub const fn new(earliest_ns: i64, latest_ns: i64) -> Option<Self> {
        if earliest_ns <= latest_ns { Some(Self { earliest_ns, latest_ns }) } else { None }
    }

    /// The earliest possible true time, in Unix nanoseconds.
    pub const fn earliest_ns(self) -> i64 {
        self.earliest_ns
    }

    /// The latest possible true time, in Unix nanoseconds.
    pub const fn latest_ns(self) -> i64 {
        self.latest_ns
    }

    /// The time between the ends.
    pub const fn width_ns(self) -> u64 {
        self.latest_ns.abs_diff(self.earliest_ns)
    }

    /// Whether the whole window is before `other`.
    pub const fn definitely_before(self, other: Self) -> bool {
        self.latest_ns < other.earliest_ns
    }

    /// Whether the whole window is after `other`.
    pub const fn definitely_after(self, other: Self) -> bool {
        other.definitely_before(self)
    }

    /// Whether the windows overlap, so that the order of the two events is unknown.
    pub const fn overlaps(self, other: Self) -> bool {
        !self.definitely_before(other) && !self.definitely_after(other)
    }
}

#[cfg(test)]
mod tests {
    use super::TimeWindow;

    fn window(earliest_ns: i64, latest_ns: i64) -> TimeWindow {
        TimeWindow::new(earliest_ns, latest_ns).expect("the ends are in order")
    }

    #[test]
    fn window_with_swapped_ends_is_refused() {
        assert_eq!(TimeWindow::new(1, 0), None);
        assert_eq!(TimeWindow::new(i64::MAX, i64::MIN), None);
        assert_eq!(window(3, 3).width_ns(), 0);
        assert_eq!(window(i64::MIN, i64::MAX).width_ns(), u64::MAX);
    }

    /// Compares all pairs of windows with ends from -2 to 2, instant by instant.
    #[test]
    fn order_is_certain_only_if_windows_do_not_overlap() {
        let ends = -2..3;
        let all: std::vec::Vec<_> = ends
            .clone()
            .flat_map(|a| ends.clone().filter_map(move |b| TimeWindow::new(a, b)))
            .collect();
        let instants = |w: TimeWindow| w.earliest_ns()..=w.latest_ns();
        for (a, b) in all.iter().flat_map(|&a| all.iter().map(move |&b| (a, b))) {
            let before = instants(a).all(|x| instants(b).all(|y| x < y));
            let after = instants(a).all(|x| instants(b).all(|y| x > y));
            let shared = instants(a).any(|x| instants(b).contains(&x));
            assert_eq!(a.definitely_before(b), before, "{a:?} {b:?}");
            assert_eq!(a.definitely_after(b), after, "{a:?} {b:?}");
            assert_eq!(a.overlaps(b), shared, "{a:?} {b:?}");
        }
    }
}
