//! Measures how long midge and the official ClockBound clients take to read a segment that has not changed since the
//! previous reading. The 2.x client reads segments of the second layout, which the 3.x client refuses. The 3.x client
//! reads segments of the third layout.
//!
//! Also measures one reading of the agent's monotonic clock.
//!
//! ```text
//! cargo bench --manifest-path tests/official_clock/Cargo.toml --features midge-agent
//! ```
//!
//! The benchmark fails if midge takes more than 80% of the official client's time to read a segment, or if one
//! reading of the monotonic clock takes more than 100 ns.

use std::ffi::CString;
use std::hint::black_box;
use std::path::Path;
use std::process::ExitCode;
use std::time::Instant;

use clock_bound::Client;
use clock_bound_shm::ShmReader;
use midge::clockbound::{ClockStatus, Layout};
use midge_agent::clock::Clock;
use midge_agent::clock::monotonic;

#[allow(dead_code, unreachable_pub, reason = "other tests use other parts of this file")]
#[path = "../../../platform/tests/clockbound/writer.rs"]
mod writer;

use writer::{Folder, Now, Writer, fresh};

/// The most that midge may take to read a segment, as a share of the official client's time.
const SEGMENT_LIMIT: f64 = 0.8;

/// The most that one reading of the agent's monotonic clock may take. The agent reads this clock several times in each
/// round of its loop.
const MONOTONIC_LIMIT_NS: f64 = 100.0;

/// midge and the official client take turns, so that other load affects both. The result is the median of all rounds.
const ROUNDS: usize = 101;
const READINGS: u32 = 20_000;

const HOUR_NS: i64 = 3_600_000_000_000;

fn main() -> ExitCode {
    // `cargo test --all-targets` only checks that this program starts.
    if !std::env::args().any(|argument| argument == "--bench") {
        return ExitCode::SUCCESS;
    }
    let folder = Folder::new("reading");
    println!("{:<8} {:>10} {:>10} {:>7}", "layout", "midge ns", "client ns", "ratio");
    let is_quick = [second(&folder), third(&folder), now()];
    if is_quick == [true; 3] { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Writes a segment that is valid for an hour.
fn write(path: &Path, layout: Layout) -> Writer {
    let writer = Writer::start(path, layout);
    writer.update(&fresh(layout, Now::read(), HOUR_NS));
    writer
}

fn second(folder: &Folder) -> bool {
    let path = folder.path("shm0");
    let writer = write(&path, Layout::V2);
    let c_path = CString::new(path.to_str().expect("UTF-8")).expect("no null");
    let mut official = ShmReader::new(&c_path).expect("it is a segment");
    compare("second", &path, &writer, &mut || {
        let read = official.snapshot().expect("it is written").now();
        black_box(read.expect("it is fine"));
    })
}

fn third(folder: &Folder) -> bool {
    let path = folder.path("shm1");
    let writer = write(&path, Layout::V3);
    // The empty path is that of the VM clock, which this measurement does not need.
    let mut official =
        Client::new_with_paths(path.to_str().expect("UTF-8"), "").expect("a segment");
    compare("third", &path, &writer, &mut || {
        black_box(official.now().expect("it is fine"));
    })
}

/// Prints the times of midge and of the official client. Returns whether midge is within the limit.
fn compare(name: &str, path: &Path, writer: &Writer, official: &mut dyn FnMut()) -> bool {
    let paths = [path.to_str().expect("UTF-8")];
    let mut clock = Clock::new(&paths, "");
    let bounded = clock.read().expect("it is fine");
    assert_eq!(bounded.status, ClockStatus::Synchronized);
    let layout = clock.segment().expect("it was read").layout;
    let mut ours = Vec::new();
    let mut theirs = Vec::new();
    for _ in 0..ROUNDS {
        // Updates the segment like a daemon. A minute without an update would change the status of the clock.
        writer.update(&fresh(layout, Now::read(), HOUR_NS));
        ours.push(time(&mut || {
            black_box(clock.read().expect("it is fine"));
        }));
        theirs.push(time(official));
    }
    let (ours, theirs) = (median(ours), median(theirs));
    let ratio = ours / theirs;
    println!("{name:<8} {ours:>10.1} {theirs:>10.1} {ratio:>7.2}");
    let check = format!("tests/official_clock/benches/reading.rs::{name}");
    println!("numbers: {check} {ratio:.2}: {ours:.1} ns, {theirs:.1} ns");
    ratio <= SEGMENT_LIMIT
}

/// Measures one reading of the agent's monotonic clock. Returns whether it is within the limit.
fn now() -> bool {
    let read = || {
        time(&mut || {
            black_box(monotonic::now());
        })
    };
    let taken = median((0..ROUNDS).map(|_| read()).collect());
    println!("numbers: tests/official_clock/benches/reading.rs::now {taken:.1} ns");
    taken <= MONOTONIC_LIMIT_NS
}

/// The average time of one reading in nanoseconds. midge and the official client are both called through `dyn`, which
/// costs them the same.
fn time(read: &mut dyn FnMut()) -> f64 {
    let start = Instant::now();
    for _ in 0..READINGS {
        read();
    }
    start.elapsed().as_nanos() as f64 / f64::from(READINGS)
}

fn median(mut times: Vec<f64>) -> f64 {
    times.sort_by(f64::total_cmp);
    times[times.len() / 2]
}
