//! Starts an agent inside this program, and measures the time until the agent's first event.
//!
//! ```text
//! cargo bench --package midge-agent --bench embedded
//! ```

use std::time::Instant;

use midge_agent::Agent;

const TURNS: usize = 20;

fn main() {
    // Only `cargo bench` passes `--bench`. `cargo test --all-targets` just checks that the benchmark builds and starts.
    if std::env::args().any(|argument| argument == "--bench") {
        first_event();
    }
}

fn first_event() {
    let mut times = Vec::new();
    for _ in 0..TURNS {
        let start = Instant::now();
        let builder = Agent::builder("first").cluster("bench").key([7; 32]).bind("127.0.0.1:0");
        let agent = builder.start().expect("the agent starts");
        agent.events().next().expect("the agent runs");
        times.push(start.elapsed().as_secs_f64() * 1_000.0);
        agent.leave().wait().expect("the agent leaves");
    }
    times.sort_by(f64::total_cmp);
    let (median, most) = (times[TURNS / 2], times[TURNS - 1]);
    println!("numbers: {}::first_event {median:.1} ms, at most {most:.1} ms", file!());
}
