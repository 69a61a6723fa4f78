//! Imitates the `ClockBound` daemons of the hosts. Each daemon writes the time into a file, its segment. The clocks of
//! the hosts have different errors. All errors are within the bound that the segments state.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use midge::clockbound::{Fraction, Layout};
use midge_agent::clock::monotonic;
use nix::time::{ClockId, clock_gettime};

use crate::writer::{Now, Writer, fresh};

/// The error bound that all segments state.
const BOUND_NS: i64 = 25_000_000;

/// The largest real error of a clock.
const LARGEST_ERROR_NS: i64 = 24_000_000;

/// The interval between two writes of a daemon.
const PERIOD: Duration = Duration::from_millis(250);

const MINUTE_NS: i64 = 60_000_000_000;

/// The imitated daemons of all hosts. They stop when this value is dropped.
pub struct Clocks {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Clocks {
    /// Starts a daemon for each of these segments. The errors of the clocks are spread evenly, from the largest
    /// negative to the largest positive one.
    pub fn start(paths: &[PathBuf]) -> Self {
        let period = measure_counter_period();
        let writers: Vec<Writer> =
            paths.iter().map(|path| Writer::start(path, Layout::V3)).collect();
        let last = writers.len().max(2) as i64 - 1;
        let write = move || {
            for (at, writer) in writers.iter().enumerate() {
                let mut segment = fresh(Layout::V3, reading().0, MINUTE_NS);
                segment.as_of_ns += LARGEST_ERROR_NS * (2 * at as i64 - last) / last;
                segment.bound_ns = BOUND_NS;
                segment.period = period;
                writer.update(&segment);
            }
        };
        write();
        let stop = Arc::new(AtomicBool::new(false));
        let should_stop = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            while !should_stop.load(Ordering::Relaxed) {
                thread::sleep(PERIOD);
                write();
            }
        });
        Self { stop, thread: Some(thread) }
    }
}

impl Drop for Clocks {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The microseconds since the machine started, on the clock that agents use in their logs.
pub fn boot_us() -> u64 {
    monotonic::uptime_us(monotonic::now())
}

/// Reads the clocks that a segment needs, and `CLOCK_MONOTONIC` in nanoseconds. All readings are within 20 µs.
fn reading() -> (Now, i64) {
    let monotonic_ns = || {
        let now = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("every Linux has it");
        now.tv_sec() * 1_000_000_000 + now.tv_nsec()
    };
    loop {
        let before = monotonic_ns();
        let now = Now::read();
        // Readings that took longer are repeated: another process has run in between.
        if monotonic_ns() - before < 20_000 {
            return (now, before);
        }
    }
}

/// Measures the period of the processor's counter, in seconds. This takes a second.
fn measure_counter_period() -> Fraction {
    let (first, first_ns) = reading();
    thread::sleep(Duration::from_secs(1));
    let (second, second_ns) = reading();
    let mut period =
        (second_ns - first_ns) as f64 / 1e9 / (second.counter - first.counter).max(1) as f64;
    // A `Fraction` is `numerator / 2^(64 + shift)`. The largest possible numerator is the most exact.
    let mut shift = 0;
    while period < 0.5 && shift < 63 {
        period *= 2.0;
        shift += 1;
    }
    Fraction { numerator: (period * 2f64.powi(64)) as u64, shift }
}
