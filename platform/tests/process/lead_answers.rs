//! `midge lead` with a mock agent, whose answers say that the node loses the leadership, or come late.

use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::harness::{
    Directory, Running, command, eventually, midge, stderr, stdout, takes_less_than,
};
use crate::mock_agent::{MockAgent, NO_ANSWER, answer};

/// `midge lead` asks for the length of a lease again after this many certificates.
const CERTIFICATES_PER_CONFIG: u32 = 16;

/// What `midge lead -- sh` says after a disruption.
pub(crate) const PAUSED: &str =
    "midge: this node no longer leads, because its machine was paused: ended `sh`\n";

/// A mock agent whose node leads with a lease of 40 s, until the first request for a certificate after the file
/// `started` exists. Then another node leads. With `returns`, this node leads again after that request.
fn losing_agent(started: PathBuf, returns: bool) -> MockAgent {
    let mut has_lost = false;
    MockAgent::start(move |request| {
        let loses = request.start.contains("for=") && started.exists();
        let is_own = if has_lost { returns } else { !loses };
        has_lost |= !is_own;
        let is_certain = is_own || request.start.contains("confirm=1");
        answer(200, &leader(40_000, is_certain, is_own))
    })
}

/// An answer that serves for `GET /v1/leader` and for `GET /v1/config`.
fn leader(lease_ms: u32, is_certain: bool, is_own: bool) -> String {
    let valid = if is_certain { "yes" } else { "unknown" };
    format!(
        "{{\"lease_ms\":{lease_ms},\"token\":7,\"valid\":\"{valid}\",\"self\":{is_own},\"trouble\":null}}\n"
    )
}

/// While the whole machine is paused, its clocks may stand still. Then the last answer of the agent seems to be valid
/// for a long time, although another node already leads.
#[test]
fn command_is_killed_at_once_when_another_node_certainly_leads() {
    takes_less_than(Duration::from_secs(15), "the command is killed", || {
        let directory = Directory::new();
        let started = directory.path("started");
        let job = &format!("trap '' TERM; >{}; while :; do sleep 0.1; done", started.display());
        let agent = losing_agent(started, false);
        let start = Instant::now();
        let output =
            midge(&["lead", "--api", &agent.api(), "--wait", "200ms", "--", "sh", "-c", job]);
        // The command has run, so the status is not 124.
        assert_eq!(output.status.code(), Some(125));
        assert_eq!(stderr(&output), "midge: this node no longer leads: ended `sh`\n");
        start.elapsed()
    });
}

/// The node is cut off, so it leaves all requests unanswered that need another node. The pause is before SIGTERM or
/// after it.
#[test]
fn command_is_killed_at_once_when_the_agent_has_noticed_a_pause() {
    for answers_before_pause in [0, 3] {
        takes_less_than(Duration::from_secs(15), "the command is killed", || {
            let (mut certificates, mut refusals) = (0, 0);
            let agent = MockAgent::start(move |request| {
                certificates += u32::from(request.start.contains("for="));
                let leads = certificates <= CERTIFICATES_PER_CONFIG;
                if certificates >= CERTIFICATES_PER_CONFIG && request.start.contains("confirm") {
                    return NO_ANSWER;
                }
                refusals += u32::from(!leads);
                let disruptions = 5 + u32::from(refusals > answers_before_pause);
                let rest = &leader(40_000, leads, leads)[1..];
                answer(200, &format!("{{\"disruptions\":{disruptions},{rest}"))
            });
            // With many processes, a handler would have time to run between SIGTERM and SIGKILL.
            let job = "trap '' TERM; for _ in $(seq 100); do sleep 100 & done; trap 'echo ending' TERM; \
                       while :; do wait; done";
            let start = Instant::now();
            let output =
                midge(&["lead", "--api", &agent.api(), "--wait", "0", "--", "sh", "-c", job]);
            assert_eq!((output.status.code(), stderr(&output).as_str()), (Some(125), PAUSED));
            assert!(answers_before_pause > 0 || output.stdout.is_empty(), "{output:?}");
            start.elapsed()
        });
    }
}

/// An operator has raised the lease from 8 s to 16 s.
#[test]
fn length_of_the_lease_is_read_again_while_the_command_runs() {
    let mut lease_ms = 8_000;
    let agent = MockAgent::start(move |request| {
        if request.start.contains("for=") {
            lease_ms = 16_000;
        }
        answer(200, &leader(lease_ms, true, true))
    });
    let _lead =
        Running::start(&mut command(&["lead", "--api", &agent.api(), "--", "sleep", "100"]));
    for _ in 0..CERTIFICATES_PER_CONFIG {
        assert_eq!(agent.next("GET /v1/leader?for=").start, "GET /v1/leader?for=5000");
    }
    agent.next("GET /v1/leader?for=10000");
}

/// An operator has shortened the lease from 40 s to 4 s, so the agent refuses each request for a quarter of the old one.
#[test]
fn shorter_lease_is_read_when_the_agent_refuses_the_old_one() {
    let mut lease_ms = 40_000;
    let agent = MockAgent::start(move |request| {
        let asked = request.start.split_once("for=").and_then(|(_, ms)| ms.parse::<u32>().ok());
        let body = match asked {
            Some(ms) if ms > lease_ms => {
                r#"{"valid":"no","self":true,"trouble":"not so long"}"#.into()
            }
            _ => leader(lease_ms, true, true),
        };
        if asked.is_some() {
            lease_ms = 4_000;
        }
        answer(200, &body)
    });
    let _lead =
        Running::start(&mut command(&["lead", "--api", &agent.api(), "--", "sleep", "100"]));
    agent.next("GET /v1/leader?for=25000");
    eventually("midge asks for a part of the new lease", || {
        let start = agent.next("GET /v1/leader?for=").start;
        if start.ends_with("for=2500") { Ok(()) } else { Err(start) }
    });
}

/// After a pause that it has not noticed, the agent takes its lease for valid, but no quorum confirms that.
#[test]
fn command_does_not_start_on_a_leader_without_a_quorum() {
    // In the second case, the pause is in the start delay.
    for (mut confirmations, delay) in [(0, "--start-delay=0"), (1, "--start-delay=1")] {
        let agent = MockAgent::start(move |request| {
            let asks_quorum = request.start.contains("confirm=1");
            confirmations -= i32::from(asks_quorum);
            answer(200, &leader(10_000, !asks_quorum || confirmations >= 0, true))
        });
        let output =
            midge(&["lead", "--api", &agent.api(), "--wait=0", delay, "--", "echo", "run"]);
        assert_eq!((output.status.code(), stdout(&output).as_str()), (Some(124), ""), "{delay}");
    }
}

/// A confirmation takes a round trip between the voters.
#[test]
fn command_starts_although_the_voters_are_far_apart() {
    let agent = MockAgent::start(|request| {
        if request.start.contains("confirm=1") {
            sleep(Duration::from_millis(1_500));
        }
        answer(200, &leader(8_000, true, true))
    });
    let output = midge(&["lead", "--api", &agent.api(), "--wait=0", "--", "echo", "run"]);
    assert_eq!((output.status.code(), stdout(&output).as_str()), (Some(0), "run\n"));
}

#[test]
fn command_runs_only_once_if_it_may_not_wait() {
    let directory = Directory::new();
    let started = directory.path("started");
    let job = &format!("echo run; >{}; exec sleep 60", started.display());
    let agent = losing_agent(started, true);
    let output = midge(&["lead", "--api", &agent.api(), "--wait", "0", "--", "sh", "-c", job]);
    assert_eq!((output.status.code(), stdout(&output).as_str()), (Some(125), "run\n"));
}

/// The agent needs 0.4 s for its answers, so too little is left of the lease of 1 s. This node `leads` without end, or
/// another one does after the first certificate.
#[test]
fn command_that_could_not_start_in_time_has_not_run() {
    for leads in [false, true] {
        let mut certificates = 0;
        let agent = MockAgent::start(move |request| {
            if request.start.contains("for=") {
                certificates += 1;
                sleep(Duration::from_millis(400));
            }
            let is_own = leads || certificates < 2;
            answer(200, &leader(1_000, is_own, is_own))
        });
        let output = midge(&["lead", "--api", &agent.api(), "--wait", "0", "--", "echo", "run"]);
        assert_eq!((output.status.code(), stdout(&output).as_str()), (Some(124), ""), "{leads}");
        assert_eq!(
            stderr(&output),
            "midge: too little time was left to start `echo`: midge or its agent gets too little processor time, or \
             no renewal has come\n"
        );
    }
}

/// The first certificate leaves no time to start the command, so midge releases the lock. The mock would still renew
/// it.
#[test]
fn lock_that_midge_has_released_is_not_used_again() {
    let mut grants = 0;
    let mut has_renewed = false;
    let agent = MockAgent::start(move |request| {
        grants += u32::from(request.start.starts_with("PUT"));
        let left_ms = if has_renewed { 5_000 } else { 400 };
        has_renewed |= request.start.contains("/renew");
        answer(200, &format!("{{\"token\":{grants},\"left_ms\":{left_ms}}}\n"))
    });
    let job = "echo $MIDGE_TOKEN";
    let output =
        midge(&["lock", "a", "--api", &agent.api(), "--start-delay", "0", "--", "sh", "-c", job]);
    assert_eq!(stdout(&output), "2\n", "{output:?}");
}
