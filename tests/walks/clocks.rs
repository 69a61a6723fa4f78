//! The clocks of one simulated machine.

use midge::council::Now;
use midge::rng::Rng;
use midge::{Instant, TimeWindow};

use super::pick;

/// A microsecond in nanoseconds.
pub(crate) const MICRO: i64 = 1_000;
/// A millisecond in nanoseconds.
pub(crate) const MILLI: i64 = 1_000 * MICRO;
/// The true time at which a walk begins.
pub(crate) const START_NS: i64 = 1_700_000_000_000_000_000;

#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Clocks {
    /// The drift of the monotonic clock in millionths; positive = fast.
    pub(crate) drift_ppm: i64,
    /// The width of the window that the bounded clock shows, in nanoseconds; `None` = there is no bounded clock.
    pub(crate) width_ns: Option<i64>,
    /// How far the windows are shifted from true time, in nanoseconds; 0 unless a test wants wrong windows.
    pub(crate) error_ns: i64,
    /// The instant from which the drift counts: the true time in nanoseconds, and what the monotonic clock shows then,
    /// in microseconds.
    pub(crate) base: (i64, u64),
}

impl Clocks {
    /// Clocks without errors, and with windows of this width.
    pub(crate) const fn exact(width_ns: Option<i64>) -> Self {
        Self { drift_ppm: 0, width_ns, error_ns: 0, base: (START_NS, 1_000_000) }
    }

    /// Random clocks. `drift_ppm` is the greatest drift that the council allows for. `case` says what may be wrong:
    ///
    /// - 0 to 2: nothing. In case 0, there is no bounded clock.
    /// - 3: the bounded clock. `any_error` returns its error in nanoseconds.
    /// - 4: the monotonic clock. It may drift by 40%, far more than `drift_ppm`.
    pub(crate) fn random(
        rng: &mut Rng,
        case: u32,
        drift_ppm: u32,
        any_error: impl FnOnce(&mut Rng) -> i64,
    ) -> Self {
        let sign = if rng.below(2) == 0 { -1 } else { 1 };
        let drift_ppm = if case == 4 { 400_000 } else { i64::from(drift_ppm) };
        let drift_ppm = drift_ppm * sign * i64::from(rng.below(3).min(1));
        let width = *pick(rng, &[0, 1, 40, 200]) * MILLI;
        let error_ns = if case == 3 { any_error(rng) } else { 0 };
        Self { drift_ppm, error_ns, ..Self::exact((case != 0).then_some(width)) }
    }

    /// What the monotonic clock shows at the true time `now_ns`.
    pub(crate) fn mono(&self, now_ns: i64) -> Instant {
        let true_us = i128::from((now_ns - self.base.0) / MICRO);
        let local = true_us * i128::from(1_000_000 + self.drift_ppm) / 1_000_000;
        Instant::from_micros(self.base.1 + local as u64)
    }

    /// Ends a pause of the machine that began at `since_ns`. The monotonic clock stood still during the pause.
    pub(crate) fn resume(&mut self, since_ns: i64, now_ns: i64) {
        self.base = (now_ns, self.mono(since_ns).as_micros());
    }

    /// Reads both clocks. True time is at a random place in the window, unless `error_ns` shifts the window.
    pub(crate) fn read(&self, now_ns: i64, rng: &mut Rng) -> Now {
        let window = self.width_ns.and_then(|width| {
            let before = i64::from(rng.below((width / MICRO) as u32 + 1)) * MICRO;
            let shown = now_ns + self.error_ns;
            TimeWindow::new(shown - before, shown - before + width)
        });
        Now { mono: self.mono(now_ns), window }
    }

    /// Reads both clocks in the way that makes a lease last the longest: the window is a single instant. With a wider
    /// window, a node would consider its lease to be over sooner.
    pub(crate) fn most_permissive(&self, now_ns: i64) -> Now {
        let shown = now_ns + self.error_ns;
        let window = self.width_ns.and_then(|_| TimeWindow::new(shown, shown));
        Now { mono: self.mono(now_ns), window }
    }
}
