//! The clocks of a node: true time, and a rough Unix time.

use super::Now;
use crate::limits::EPOCH_OF_A_CLOCK;
use crate::time::{Duration, Instant, TimeWindow};

/// A reading of true time is used for at most this long. To get the present time, the node adds the time that has
/// passed on the monotonic clock since the reading. If that clock is wrong, the error grows until the next reading.
const READING_LIFETIME: Duration = Duration::from_secs(10);

/// The difference of two readings of the monotonic clock may be wrong by this many microseconds.
const ROUNDING_US: u64 = 1;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    pub(crate) reading: Reading,
    /// Unix time in milliseconds at `unix_at`. Until the driver passes a Unix time, this is the epoch of this node.
    unix_ms: u64,
    unix_at: Instant,
}

impl Clock {
    pub(crate) const EMPTY: Self = Self::new(Instant::ZERO, 0);

    pub(crate) const fn new(now: Instant, epoch_ms: u64) -> Self {
        Self { reading: Reading::NONE, unix_ms: epoch_ms, unix_at: now }
    }

    pub(crate) const fn set_unix_ms(&mut self, now: Instant, unix_ms: u64) {
        (self.unix_ms, self.unix_at) = (unix_ms, now);
    }

    /// Unix time in seconds; 0 without a clock. A window of true time only corrects the wall clock, because it may be
    /// minutes wide.
    pub(crate) fn unix_secs(&self, now: &Now) -> u64 {
        let passed = now.mono.since(self.unix_at).as_millis();
        // A lower value is no time, but may count the node's starts.
        let has_clock = self.unix_ms >= EPOCH_OF_A_CLOCK;
        let rough = if has_clock { self.unix_ms.saturating_add(passed) / 1_000 } else { 0 };
        let secs = |ns: i64| ns.max(0) as u64 / 1_000_000_000;
        now.window.map_or(rough, |it| rough.clamp(secs(it.earliest_ns()), secs(it.latest_ns())))
    }
}

/// The last reading of true time, and when it was made.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) at: Instant,
    pub(crate) window: Option<TimeWindow>,
}

impl Reading {
    pub(crate) const NONE: Self = Self { at: Instant::ZERO, window: None };

    /// Monotonic time and the window of true time at `now`. This window is wider than that of the reading, because the
    /// monotonic clock drifts by up to `drift_ppm`.
    pub(crate) fn project_to(&self, now: Instant, drift_ppm: u32) -> Now {
        let passed = now.since(self.at);
        let window = self.window.filter(|_| passed <= READING_LIFETIME).and_then(|window| {
            let (least, most) =
                (passed.as_micros().saturating_sub(ROUNDING_US), passed.as_micros() + ROUNDING_US);
            let drift = u64::from(drift_ppm);
            // In one second, the monotonic clock advances by `1_000_000 - drift` to `1_000_000 + drift` microseconds.
            // `shortest` is rounded down and `longest` up, so that the window contains true time.
            let shortest = (least * 1_000_000_000 / (1_000_000 + drift)) as i64;
            let longest = (most * 1_000_000_000).div_ceil(1_000_000 - drift) as i64;
            let earliest = window.earliest_ns().saturating_add(shortest);
            TimeWindow::new(earliest, window.latest_ns().saturating_add(longest))
        });
        Now { mono: now, window }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn window(earliest_ns: i64, latest_ns: i64) -> Option<TimeWindow> {
        TimeWindow::new(earliest_ns, latest_ns)
    }

    fn at(micros: u64) -> Instant {
        Instant::from_micros(micros)
    }

    #[test]
    fn window_grows_by_the_drift_of_the_clock() {
        let reading = Reading { at: at(1_000), window: window(5_000, 6_000) };
        // The clock still shows the microsecond of the reading, but nearly 1 us may have passed. So the window ends
        // about 1 us later.
        assert_eq!(reading.project_to(at(1_000), 500).window, window(5_000, 7_001));
        let second = reading.project_to(at(1_001_000), 500).window;
        let (shortest, longest) = (999_499_250, 1_000_501_251);
        assert_eq!(second, window(5_000 + shortest, 6_000 + longest));
    }

    #[test]
    fn projected_window_contains_true_time() {
        let reading = Reading { at: at(7), window: window(0, 0) };
        for true_us in [0_u64, 1, 2, 999, 1_000, 123_456, 9_000_000] {
            for ppm in [-100_000_i64, -500, 0, 500, 100_000] {
                // True time was read this many nanoseconds after the monotonic clock had changed to 7 us.
                for from_ns in [0, 999] {
                    let true_ns = true_us as i64 * 1_000;
                    let local_ns = true_ns * (1_000_000 + ppm) / 1_000_000 + from_ns;
                    let now = at(7 + local_ns as u64 / 1_000);
                    let projected =
                        reading.project_to(now, ppm.unsigned_abs() as u32).window.unwrap();
                    assert!(projected.earliest_ns() <= true_ns && true_ns <= projected.latest_ns());
                }
            }
        }
    }

    #[test]
    fn old_reading_gives_no_window() {
        let reading = Reading { at: at(0), window: window(0, 1) };
        assert!(reading.project_to(at(10_000_000), 500).window.is_some());
        assert!(reading.project_to(at(10_000_001), 500).window.is_none());
        assert_eq!(reading.project_to(at(10_000_001), 500).mono, at(10_000_001));
        assert!(Reading::NONE.project_to(at(1), 500).window.is_none());
    }
}
