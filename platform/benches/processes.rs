//! Starts five real agents on loopback, and measures two times:
//!
//! - from the first start until all agents list the same members;
//! - from the crash of one agent until all others know of it.
//!
//! ```text
//! cargo bench --package midge-agent --bench processes
//! ```
//!
//! To measure another build of `midge`, set `MIDGE_BIN` to its path.

#[allow(dead_code, reason = "this benchmark uses only a part of the harness")]
#[path = "../tests/process/harness/mod.rs"]
mod harness;

use std::thread;
use std::time::{Duration, Instant};

use harness::{Options, cluster_with};

const NODES: usize = 5;
const RUNS: u32 = 10;
/// The default protocol period.
const PERIOD: Duration = Duration::from_secs(1);

fn options() -> Options {
    Options { period_ms: PERIOD.as_millis() as u32, ..Options::default() }
}

fn main() {
    // `cargo test --all-targets` only checks that the benchmark builds and starts.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    report("five_agree", "from the first start until all list the same members", five_agree);
    report(
        "crash_known_to_all",
        "from the crash until all others list the agent as `failed`",
        crash_known_to_all,
    );
}

fn report(name: &str, what: &str, measure: fn(u32) -> Duration) {
    println!("{name}: {what}, N = {NODES}, {RUNS} runs, ms");
    let mut all: Vec<u128> = (0..RUNS).map(|run| measure(run).as_millis()).collect();
    all.sort_unstable();
    let median = (all[all.len() / 2] + all[(all.len() - 1) / 2]) / 2;
    let most = all[all.len() - 1];
    println!("{name}: min {} median {median} max {most}\n", all[0]);
    let seconds = |ms: u128| ms as f64 / 1_000.0;
    println!(
        "numbers: {}::{name} {:.2} s, at most {:.2} s, of {RUNS}",
        file!(),
        seconds(median),
        seconds(most)
    );
}

/// Starts the seed first, and then the other agents together. These join through the port of the seed, which the kernel
/// chooses when the seed starts.
fn five_agree(_run: u32) -> Duration {
    let start = Instant::now();
    let agents = cluster_with(NODES, |_| options());
    let taken = start.elapsed();
    drop(agents);
    taken
}

/// In each run, the crash comes a tenth of a period later than in the run before. So the runs cover a whole period.
fn crash_known_to_all(run: u32) -> Duration {
    let mut agents = cluster_with(NODES, |_| options());
    let mut victim = agents.pop().expect("there are five");
    thread::sleep(PERIOD / RUNS * run);
    let start = Instant::now();
    victim.crash();
    for agent in &agents {
        agent.wait_for_state(victim.addr(), "failed");
    }
    start.elapsed()
}
