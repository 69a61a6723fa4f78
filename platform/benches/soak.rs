//! Sends requests to most API endpoints of 30 agents for ten minutes. Checks that the agents allocate no heap memory,
//! and that their resident memory hardly grows.
//!
//! ```text
//! SOAK_SECONDS=600 cargo bench --package midge-agent --bench soak
//! ```
//!
//! `MIDGE_BIN` names the binary of the agents, as for the process tests.

#[allow(dead_code, reason = "the process tests use the other parts")]
#[path = "../tests/process/harness/mod.rs"]
mod harness;
#[allow(dead_code, reason = "the process tests run the test in this module")]
#[path = "../tests/process/steady.rs"]
mod steady;
#[allow(dead_code, unreachable_pub, reason = "other tests use the other parts")]
#[path = "../tests/clockbound/writer.rs"]
mod writer;

use std::time::Duration;

use harness::Directory;

const NODES: usize = 30;
const DEFAULT_SECS: u64 = 600;

/// How much the resident memory of an agent may grow after the first round of requests, KiB. It can grow without an
/// allocation: a page of the agent's fixed memory counts only after its first use.
const GROWTH_KIB: u64 = 256;

fn main() {
    // `cargo test --all-targets` only checks that the benchmark builds and starts.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    let given = std::env::var("SOAK_SECONDS").ok();
    let secs = given.map_or(DEFAULT_SECS, |secs| secs.parse().expect("a number of seconds"));
    println!("soak: N = {NODES}, {secs} s");
    allocations_of_thirty(Duration::from_secs(secs));
}

fn allocations_of_thirty(time: Duration) {
    let directory = Directory::new();
    // 1,000 ms is the default protocol period.
    let agents = steady::led_cluster(NODES, 1_000, &directory);
    let report = steady::poll_everything(&agents, time);
    println!(
        "soak: {} requests, {} streams, {} events, {} allocations, grown by at most {} KiB, \
         longest round {} us",
        report.requests,
        report.streams,
        report.events,
        report.allocations,
        report.grown_kib,
        report.longest_us,
    );
    println!(
        "numbers: {}::allocations_of_thirty {}, {} KiB",
        file!(),
        report.allocations,
        report.grown_kib,
    );
    assert_eq!(report.allocations, 0, "the agents have allocated heap memory");
    assert!(report.grown_kib <= GROWTH_KIB, "an agent has grown by more than {GROWTH_KIB} KiB");
}
