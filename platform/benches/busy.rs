//! Measures what 2,000 connections cost an agent: resident memory, and the time to take and release a lock.
//!
//! ```text
//! cargo bench --package midge-agent --bench busy
//! ```
//!
//! `MIDGE_BIN` names the binary of midge, as for the process tests.

#[allow(dead_code, reason = "the process tests use more of the harness")]
#[path = "../tests/process/harness/mod.rs"]
mod harness;

use std::fs;
use std::io::Write;
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

use harness::crowd::{crowd, head, next_page, token_in};
use harness::{Agent, Directory, Options, eventually, request};

const CONNECTIONS: usize = 2_000;
const MOST_BYTES: usize = 2_048;
const MOST_RATIO: f64 = 1.5;

/// The number of times that a lock is taken and released. The result is the median.
const CYCLES: usize = 5_000;

fn main() {
    // `cargo bench` adds `--bench`, and `cargo test --all-targets` does not.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    let kinds: [(&str, &[(usize, &str)]); 4] = [
        ("idle", &[(CONNECTIONS, "GET /v1/leader")]),
        ("subscribers", &[(CONNECTIONS, "GET /v1/events")]),
        ("inbox", &[(CONNECTIONS, "GET /v1/inbox")]),
        ("lock_waiters", &[(1_000, "PUT /v1/locks/held?wait=3600"), (1_000, "GET /v1/inbox")]),
    ];
    let results = kinds.map(|(kind, requests)| measure(kind, requests));
    let row = |show: fn(&(usize, f64)) -> String| results.each_ref().map(show).join(" / ");
    println!("numbers: {}::measure/bytes {} B", file!(), row(|it| it.0.to_string()));
    println!("numbers: {}::measure/locks {}", file!(), row(|it| format!("{:.2}x", it.1)));
    assert!(results.iter().all(|(bytes, _)| *bytes <= MOST_BYTES), "a connection costs too much");
    assert!(results.iter().all(|(_, ratio)| *ratio <= MOST_RATIO), "connections slow locks down");
}

/// Returns the bytes for each connection, and how many times as long a lock takes beside them.
fn measure(kind: &str, requests: &[(usize, &str)]) -> (usize, f64) {
    let state = Directory::new();
    let more = vec!["--bootstrap".into(), format!("--state-dir={}", state.path("state").display())];
    let agent = Agent::start(&Options { more, ..Options::default() });
    agent.wait_until_ready();
    let (resident, anonymous) = (bytes(&agent, "Rss:"), bytes(&agent, "Anonymous:"));
    println!(
        "busy: idle agent: {} KiB resident, {} KiB anonymous",
        resident / 1_024,
        anonymous / 1_024
    );
    eventually("the agent grants locks", || {
        match request(agent.api(), "PUT", "/v1/locks/held?ttl=3600")? {
            (200, _) => Ok(()),
            (_, body) => Err(body),
        }
    });
    let client = crowd(&agent, 1, "").remove(0);
    let (alone, before) = (cycle_time(&client), bytes(&agent, "Anonymous:"));
    let crowds = requests.iter().map(|(count, start)| crowd(&agent, *count, &head(start)));
    let _crowds: Vec<_> = crowds.collect();
    // The agent accepts connections in order, so it has all others when it answers this one.
    agent.get("/v1/leader").expect("an answer");
    let each = (bytes(&agent, "Anonymous:") - before) / CONNECTIONS;
    let beside = cycle_time(&client);
    let ratio = beside.div_duration_f64(alone);
    println!(
        "busy: {kind}: {each} B each; a lock {alone:.0?} alone, {beside:.0?} beside them: {ratio:.2}x"
    );
    (each, ratio)
}

fn cycle_time(mut client: &UnixStream) -> Duration {
    let mut ask = |start: &str| {
        client.write_all(head(start).as_bytes()).expect("the agent reads");
        token_in(&next_page(client))
    };
    let cycle = |_| {
        let start = Instant::now();
        let token = ask("PUT /v1/locks/free");
        ask(&format!("DELETE /v1/locks/free?token={token}"));
        start.elapsed()
    };
    let mut times: Vec<_> = (0..CYCLES).map(cycle).collect();
    times.sort();
    times[CYCLES / 2]
}

fn bytes(agent: &Agent, field: &str) -> usize {
    let text = fs::read_to_string(format!("/proc/{}/smaps_rollup", agent.pid())).expect("Linux");
    let line = text.lines().find_map(|line| line.strip_prefix(field)).expect(field);
    1_024 * line.trim_end_matches("kB").trim().parse::<usize>().expect("a number")
}
