//! Computes a window of true time from a [`Segment`] and a reading of the clocks. All rounding makes the window larger.

use core::fmt;

use super::{ClockStatus, Layout, Segment};
use crate::time::TimeWindow;
use crate::words::line;

/// If a segment is older than this, its clock counts as free-running, even if the segment says that it is synchronised.
pub(crate) const FREE_RUNNING_GRACE_NS: i64 = 60_000_000_000;

/// If a reading is earlier than the segment by this time or more, the clock was reset, or the segment is from another
/// boot or machine. A shorter time is normal, because clocks are coarse, and the counters of two processors differ.
const CAUSALITY_LIMIT_NS: i64 = 1_000;

const NS_PER_S: u32 = 1_000_000_000;

/// A reading of the clocks that a layout needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reading {
    /// For the layouts [`V1`](Layout::V1) and [`V2`](Layout::V2).
    Clocks {
        /// `CLOCK_REALTIME` in Unix nanoseconds.
        realtime_ns: i64,
        /// `CLOCK_MONOTONIC_COARSE` in nanoseconds. Read it after `CLOCK_REALTIME`: a pause between the two then makes
        /// the window larger, not wrong.
        monotonic_coarse_ns: i64,
    },
    /// For the layout [`V3`](Layout::V3): the counter of the processor.
    Counter(u64),
}

/// The true time at a reading, with its error bound.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounded {
    /// The window that contains the true time of the reading, if `status` is usable for leases.
    pub window: TimeWindow,
    /// The largest possible error of the clock at the reading, in nanoseconds.
    pub bound_ns: i64,
    /// The age of the segment in nanoseconds; not negative.
    pub age_ns: i64,
    /// The status of the clock at the reading.
    pub status: ClockStatus,
    /// Whether the reading is later than [`Segment::void_after_ns`], so that the segment is too old to use. Before that
    /// time, a copy of the segment is usable even if its file is gone.
    pub is_void: bool,
}

/// The reason why there is no window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockError {
    /// The reading is at least a microsecond earlier than the segment.
    Causality,
    /// A time in nanoseconds does not fit an `i64`.
    Range,
    /// The segment needs the disruption marker of the `VMClock`, and the caller has given none.
    MarkerNeeded,
    /// The reading comes from another clock than the segment's layout needs.
    WrongClock,
}

/// One text a line, in the order of the variants of [`ClockError`]. In each text, "it" is the segment.
const CLOCK_ERRORS: &str = "\
it was written later than now
its times are too large
it needs a VMClock
it needs a reading of another clock
";

impl ClockError {
    /// The text of [`Display`](fmt::Display).
    pub fn words(self) -> &'static str {
        line(CLOCK_ERRORS, self as usize)
    }
}

impl fmt::Display for ClockError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

impl core::error::Error for ClockError {}

/// The time that the clock shows at the reading, without the error bound, in nanoseconds.
struct Shown {
    /// The time of the reading on the clock that `as_of_ns` and `void_after_ns` use.
    now: i64,
    /// The time since `as_of_ns`: whole nanoseconds, and the fraction in units of 2^-32.
    age: (i64, u32),
    /// The UTC time that the clock shows, in whole nanoseconds, rounded down.
    utc: i64,
    /// 1 if `utc` and `age` may have lost a fraction by rounding, 0 if they are exact.
    rounded: i64,
}

impl Segment {
    /// Returns the true time at `reading`. `marker` is the [`disruption_marker`](super::VmClock::disruption_marker) of
    /// the `VMClock` at the time of the reading. Only a segment with `disruption_support` needs it.
    ///
    /// # Errors
    ///
    /// [`ClockError`]. A later reading may succeed.
    #[inline]
    pub fn at(&self, reading: Reading, marker: Option<u64>) -> Result<Bounded, ClockError> {
        let is_disrupted = match marker {
            _ if !self.disruption_support => false,
            Some(marker) => marker != self.disruption_marker,
            None => return Err(ClockError::MarkerNeeded),
        };
        let shown = self.clock_at(reading)?;
        let (window, bound_ns) = self.window(&shown).ok_or(ClockError::Range)?;
        let is_void = shown.now > self.void_after_ns;
        let status = match self.status {
            _ if is_disrupted => ClockStatus::Disrupted,
            status if !status.is_usable_for_leases() => status,
            _ if is_void => ClockStatus::Unknown,
            _ if shown.age.0 > FREE_RUNNING_GRACE_NS => ClockStatus::FreeRunning,
            status => status,
        };
        Ok(Bounded {
            window,
            bound_ns,
            age_ns: shown.age.0.saturating_add(shown.rounded),
            status,
            is_void,
        })
    }

    #[inline]
    fn clock_at(&self, reading: Reading) -> Result<Shown, ClockError> {
        match (self.layout, reading) {
            (Layout::V1 | Layout::V2, Reading::Clocks { realtime_ns, monotonic_coarse_ns }) => {
                let age = monotonic_coarse_ns.checked_sub(self.as_of_ns);
                let age = age.ok_or(ClockError::Range)?;
                if age <= -CAUSALITY_LIMIT_NS {
                    return Err(ClockError::Causality);
                }
                let age = (age.max(0), 0);
                Ok(Shown { now: monotonic_coarse_ns, age, utc: realtime_ns, rounded: 0 })
            }
            (Layout::V3, Reading::Counter(counter)) => {
                let between = self.period.times(counter.abs_diff(self.as_of_counter), NS_PER_S);
                let mut age = between.ok_or(ClockError::Range)?;
                if counter < self.as_of_counter {
                    if age.0 >= CAUSALITY_LIMIT_NS {
                        return Err(ClockError::Causality);
                    }
                    age = (0, 0);
                }
                let now = self.as_of_ns.checked_add(age.0).ok_or(ClockError::Range)?;
                let rounded = i64::from(counter > self.as_of_counter);
                Ok(Shown { now, age, utc: now, rounded })
            }
            _ => Err(ClockError::WrongClock),
        }
    }

    #[inline]
    fn window(&self, shown: &Shown) -> Option<(TimeWindow, i64)> {
        let bound_ns = self.bound_ns.checked_add(self.bound_growth(shown)?)?;
        let earliest_ns = shown.utc.checked_sub(bound_ns)?;
        let latest_ns = shown.utc.checked_add(shown.rounded)?.checked_add(bound_ns)?;
        Some((TimeWindow::new(earliest_ns, latest_ns)?, bound_ns))
    }

    /// Returns by how many nanoseconds the error bound has grown since `as_of_ns`, rounded up. The bound grows because
    /// the clock drifts, and because the period of the counter is not exact.
    #[inline]
    fn bound_growth(&self, shown: &Shown) -> Option<i64> {
        let (drift, billion) = (u64::from(self.max_drift_ppb), u64::from(NS_PER_S));
        let (whole, part) = (shown.age.0 as u64, u64::from(shown.age.1));
        let error = self.period_error.rounded_down().saturating_add(shown.rounded as u64);
        let error = u128::from(error);
        let period_growth = u128::from(whole) * error + ((u128::from(part) * error) >> 32);
        // `fraction` is in billionths of a nanosecond, until `div_ceil` rounds it up to whole nanoseconds. If the age
        // is exact, `fraction` is exact, too. Otherwise, rounding makes it too small by less than four billionths, so
        // four are added.
        let fraction = ((u128::from(period_growth as u64) * u128::from(billion)) >> 64) as u64;
        let fraction = fraction + ((part * drift) >> 32) + 4 * shown.rounded as u64;
        let fraction = (whole % billion * drift + fraction).div_ceil(billion);
        let grown = (whole / billion).checked_mul(drift)?;
        let grown = grown.checked_add((period_growth >> 64) as u64)?.checked_add(fraction)?;
        i64::try_from(grown).ok()
    }
}
