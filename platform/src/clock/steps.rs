//! Notices steps of `CLOCK_MONOTONIC_RAW`. That clock can step if a process is restored from a checkpoint.
//!
//! CRIU restores a process into a time namespace in which `CLOCK_MONOTONIC` goes on from its value at the checkpoint.
//! Linux adds the same offset to `CLOCK_MONOTONIC_RAW` (time_namespaces(7)). But the difference between the two clocks
//! depends on the machine and on its uptime. So the raw clock may step by minutes, back or forward.

use std::sync::atomic::{AtomicI64, Ordering};

/// A smaller change is no step. This is also the longest tick of the kernel, so the program has read no time that is
/// more than this after the last [check](Steps::check).
const LEAST_STEP_NS: i64 = 10_000_000;

/// The steps that this process has noticed. All threads use the same one.
#[derive(Debug)]
pub(crate) struct Steps {
    /// `CLOCK_MONOTONIC_RAW` at the last check.
    raw_ns: AtomicI64,
    /// The [`lead`] at the last check.
    lead_ns: AtomicI64,
    added_ns: AtomicI64,
}

/// What [`Steps`] knew before the caller read the clocks.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastCheck {
    raw_ns: i64,
    lead_ns: i64,
    added_ns: i64,
}

impl Steps {
    pub(crate) const fn new() -> Self {
        Self {
            raw_ns: AtomicI64::new(i64::MIN),
            lead_ns: AtomicI64::new(i64::MAX),
            added_ns: AtomicI64::new(0),
        }
    }

    /// The caller adds this to the raw clock, so that its time goes on after a step back. It grows at each step.
    pub(crate) fn added_ns(&self) -> i64 {
        self.added_ns.load(Ordering::Relaxed)
    }

    /// Call this before reading the clocks. Otherwise a later reading of another thread would look like a step.
    pub(crate) fn last_check(&self) -> LastCheck {
        let [raw_ns, lead_ns] = [&self.raw_ns, &self.lead_ns].map(|it| it.load(Ordering::Acquire));
        LastCheck { raw_ns, lead_ns, added_ns: self.added_ns() }
    }

    /// Checks a reading of `CLOCK_MONOTONIC`, and a later one of `CLOCK_MONOTONIC_RAW`. An interruption between the two
    /// looks like a step forward. So in that case, the function reads the first clock again with `read_monotonic`.
    ///
    /// Returns what the caller adds to this reading. Two threads may both count the same step. That does no harm.
    pub(crate) fn check(
        &self,
        last: LastCheck,
        (monotonic_ns, raw_ns): (i64, i64),
        read_monotonic: impl FnOnce() -> i64,
    ) -> i64 {
        let back_ns = last.raw_ns.saturating_sub(raw_ns).max(0);
        let is_ahead = |of| lead(of, raw_ns).saturating_sub(last.lead_ns) > LEAST_STEP_NS;
        let mut added_ns = last.added_ns;
        if back_ns > LEAST_STEP_NS || is_ahead(monotonic_ns) && is_ahead(read_monotonic()) {
            let step_ns = back_ns + LEAST_STEP_NS;
            added_ns = self.added_ns.fetch_add(step_ns, Ordering::Relaxed) + step_ns;
        }
        self.raw_ns.store(raw_ns, Ordering::Release);
        self.lead_ns.store(lead(monotonic_ns, raw_ns), Ordering::Release);
        added_ns
    }
}

/// How far the raw clock is ahead of 3/2 of `CLOCK_MONOTONIC`. Only a step makes this number grow, because no time
/// service slows the latter by a third.
const fn lead(monotonic_ns: i64, raw_ns: i64) -> i64 {
    raw_ns - monotonic_ns - monotonic_ns / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS_NS: i64 = 1_000_000;

    /// Checks these readings of both clocks, in milliseconds. Returns how many milliseconds are added in the end.
    fn added_ms(readings: impl IntoIterator<Item = (i64, i64)>) -> i64 {
        let steps = Steps::new();
        for (monotonic, raw) in readings {
            steps.check(steps.last_check(), (monotonic * MS_NS, raw * MS_NS), || monotonic * MS_NS);
        }
        steps.added_ns() / MS_NS
    }

    /// The ticks and the phase-locked loop of adjtimex(2) together can change the rate by 23%.
    #[test]
    fn slewing_is_no_step() {
        for (percent, first_raw) in [(77, 0), (100, -60_000), (123, 60_000)] {
            for interval in [1, 100, 86_400_000] {
                let reading = |n: i64| (n * interval * percent / 100, first_raw + n * interval);
                assert_eq!(added_ms((0..100).map(reading)), 0, "{percent}%, {interval} ms");
            }
        }
    }

    #[test]
    fn step_back_is_made_up_for_once() {
        let readings = [(90_000, 80_000), (90_100, 20_000), (90_200, 20_100)];
        assert_eq!(added_ms(readings), 60_010);
    }

    #[test]
    fn step_forward_is_counted_once() {
        assert_eq!(added_ms([(90_000, 80_000), (90_100, 80_200), (90_200, 80_300)]), 10);
    }

    #[test]
    fn interruption_between_the_two_clocks_is_no_step() {
        let steps = Steps::new();
        steps.check(steps.last_check(), (0, 0), || 0);
        steps.check(steps.last_check(), (0, 900 * MS_NS), || 900 * MS_NS);
        steps.check(steps.last_check(), (900 * MS_NS, 900 * MS_NS), || 900 * MS_NS);
        assert_eq!(steps.added_ns(), 0);
    }

    #[test]
    fn thread_that_checks_an_old_reading_causes_no_step() {
        let (steps, later) = (Steps::new(), 900 * MS_NS);
        steps.check(steps.last_check(), (0, 0), || 0);
        let of_slow_thread = steps.last_check();
        steps.check(steps.last_check(), (later, later), || later);
        steps.check(of_slow_thread, (0, 0), || later);
        steps.check(steps.last_check(), (later, later), || later);
        assert_eq!(steps.added_ns(), 0);
    }
}
