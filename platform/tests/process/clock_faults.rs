//! Clock faults: the clocks run too fast or too slow, the machine has slept, or the agent is paused right after it has
//! read the clock.
//!
//! `clocks.c` causes these faults. The tests preload it into each agent with `LD_PRELOAD`. `MIDGE_BIN` may name a
//! static binary, which ignores `LD_PRELOAD`. So these tests always run the binary that cargo has built.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{SystemTime, UNIX_EPOCH};

use nix::libc;
use nix::sys::signal::Signal;

use crate::electing::{Council, LONG_LEASE, now_us, voter};
use crate::harness::{Directory, Options, eventually, midge, request, stderr};
use crate::lead_answers::PAUSED;

/// Compiles `clocks.c` into this directory. Returns the environment variable that preloads the library, and its value.
pub(crate) fn preload_clocks(directory: &Directory) -> (&'static str, String) {
    let library = directory.path("clocks.so");
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/process/clocks.c");
    let mut compiler = Command::new("cc");
    compiler.args(["-Wall", "-Wextra", "-Werror", "-shared", "-fPIC", "-o"]);
    let output = compiler.arg(&library).arg(source).output().expect("there is a C compiler");
    assert!(output.status.success(), "{}", stderr(&output));
    ("LD_PRELOAD", library.to_str().expect("UTF-8").into())
}

/// Starts three agents that form a council. `clocks` has an environment variable for each agent, with its value.
/// `clocks.c` says what these variables do.
fn start_council(clocks: [(&'static str, i64); 3]) -> Council {
    let directory = Directory::new();
    let preload = preload_clocks(&directory);
    let options = |(name, value): (&'static str, i64), more: &[&str]| Options {
        program: env!("CARGO_BIN_EXE_midge").into(),
        environment: vec![preload.clone(), (name, value.to_string())],
        ..voter(&[&["--state-dir=STATE"], more].concat())
    };
    let mut council = Council::start(vec![options(clocks[0], &["--bootstrap"])]);
    let join = vec![council.agents[0].addr().to_string()];
    let others =
        clocks[1..].iter().map(|clock| Options { join: join.clone(), ..options(*clock, &[]) });
    council.join(others.collect());
    council.wait_for_voters(3);
    council
}

/// The leader's clocks run 8% too slow, and those of the other voters 10% too fast, as if a time service slewed them.
/// The successor still waits long enough: agents measure leases by `CLOCK_MONOTONIC_RAW`, which no time service
/// changes.
#[test]
fn successor_waits_for_a_client_lease_on_slewed_clocks() {
    const CLIENT_LEASE_MS: u64 = 950;
    let mut council =
        start_council([("SLEW_PPM", -80_000), ("SLEW_PPM", 100_000), ("SLEW_PPM", 100_000)]);
    // A client lease ends no later than the leader's own lease, which ends 1 s after the last heartbeat. So the leader
    // can grant a client lease of this length only right after a heartbeat.
    let path = format!("/v1/leader?for={CLIENT_LEASE_MS}");
    let asked_us = eventually("the first agent leads for long enough", || {
        let asked_us = now_us();
        let answer = council.agents[0].get(&path)?;
        if answer["valid"] == "yes" {
            return Ok(asked_us);
        }
        // On a busy machine, another agent may lead.
        if answer["leader"] != council.agents[0].addr() {
            let _ =
                council.agents[0].post(&format!("/v1/transfer?to={}", council.agents[0].addr()));
        }
        Err(answer.to_string())
    });
    council.agents[0].crash();
    let next_us = eventually("another agent leads", || {
        let answers = [council.agents[1].get("/v1/leader")?, council.agents[2].get("/v1/leader")?];
        let leads = answers.iter().any(|answer| answer["valid"] == "yes");
        if leads { Ok(now_us()) } else { Err(format!("{answers:?}")) }
    });
    let since_ms = (next_us - asked_us) / 1_000;
    assert!(
        since_ms >= CLIENT_LEASE_MS,
        "another agent led after {since_ms} ms, during a client lease of {CLIENT_LEASE_MS} ms"
    );
    council.check_claims();
}

/// When a request contains `pause`, `clocks.c` pauses the leader as soon as the leader has read the clock for its
/// answer. The test resumes the paused agent only when another agent leads.
#[test]
fn leader_paused_during_a_request_does_not_claim_to_lead() {
    let clock = libc::CLOCK_MONOTONIC_RAW.into();
    let council = start_council([("PAUSE_AFTER", clock); 3]);
    for path in ["/v1/leader#pause", "/v1/status#pause", "/readyz?leader=1#pause"] {
        let leader = council.leader_after(0);
        let agent = &council.agents[leader.agent];
        let api = agent.api().to_owned();
        let client = thread::spawn(move || request(&api, "GET", path));
        let next = council.leader_after(leader.token);
        assert_ne!(next.agent, leader.agent, "{path}");
        agent.signal(Signal::SIGCONT);
        let (status, answer) =
            client.join().expect("the client does not panic").expect("an answer");
        assert!(!answer.contains("\"valid\":\"yes\""), "{path}: {status} {answer}");
        if answer == "ok\n" {
            // `/readyz?leader=1` answers `ok` if the agent knows a leader. Here, this must be the new leader.
            agent.wait_for_log(&["event=leader ", &format!("token={} self=false", next.token)]);
        }
        // The agent logs `claim=0` when it stops claiming to lead.
        agent.wait_for_log(&["claim=0 "]);
    }
    council.check_claims();
}

/// An agent cannot measure exactly how long its machine slept. So even a short sleep ends its lease. `clocks.c` makes
/// the clocks show a sleep when a request contains `sleep`.
#[test]
fn leader_steps_down_after_its_machine_slept() {
    let council = start_council([("SLEW_PPM", 0); 3]);
    let leader = council.leader_after(0);
    let agent = &council.agents[leader.agent];
    let answer = agent.get("/v1/leader#sleep").expect("an answer");
    assert_eq!(answer["valid"], "no", "{answer}");
    agent.wait_for_log(&["warn disruption=slept", "slept_ms="]);
    council.leader_after(leader.token);
    council.check_claims();
}

/// The clocks of `midge lead` show no sleep, as after a pause in which they stood still.
#[test]
fn lead_learns_of_a_disruption_from_the_agent() {
    let directory = Directory::new();
    let council = Council::start(vec![Options {
        program: env!("CARGO_BIN_EXE_midge").into(),
        environment: vec![preload_clocks(&directory)],
        ..voter(&[LONG_LEASE, &["--bootstrap"]].concat())
    }]);
    council.leader_after(0);
    let (agent, started) = (&council.agents[0], directory.path("started"));
    let (api, file) = (agent.api().to_str().expect("UTF-8"), started.to_str().expect("UTF-8"));
    let job = "trap '' TERM; : >$0; while :; do sleep 0.1; done";
    let output = thread::scope(|scope| {
        let lead =
            scope.spawn(|| midge(&["lead", "--api", api, "--wait=0", "--", "sh", "-c", job, file]));
        eventually("the command runs", || fs::metadata(file).map_err(|error| error.to_string()));
        assert_eq!(agent.get("/v1/leader#sleep").expect("an answer")["disruptions"], 1);
        lead.join().expect("midge lead ends")
    });
    assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(125), PAUSED));
}

#[test]
fn founder_warns_of_low_tokens_only_if_its_clock_is_not_set() {
    let directory = Directory::new();
    let preload = preload_clocks(&directory);
    let now_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64;
    // The clocks show the present time, the first minute of 1970, and the year 2096.
    for (shown_s, warnings) in [(now_s, 0), (10, 1), (4_000_000_000, 1)] {
        let council = Council::start(vec![Options {
            program: env!("CARGO_BIN_EXE_midge").into(),
            environment: vec![preload.clone(), ("BEHIND_S", (now_s - shown_s).to_string())],
            ..voter(&["--state-dir=STATE", "--bootstrap"])
        }]);
        council.agents[0].wait_for_log(&["event=leader "]);
        let log = council.agents[0].log();
        assert_eq!(log.matches("warn low_token=").count(), warnings, "{log}");
    }
}
