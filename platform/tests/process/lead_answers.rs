//! `midge lead` and `midge lock` with a mock agent, whose answers deny the lease, or come late.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::thread::{scope, sleep};
use std::time::Duration;

use crate::harness::{Directory, Running, command, midge, stderr, stdout};
use crate::mock_agent::{BUSY, MockAgent, NO_ANSWER, answer};

/// What `midge lead -- sh` says after a disruption.
pub(crate) const PAUSED: &str =
    "midge: this node no longer leads, because its machine was paused: ended `sh`\n";

const HELD: &str = r#"{"error":"not free","code":"held"}"#;

/// An answer that serves for `GET /v1/leader`, `GET /v1/status` and `GET /v1/config`.
pub(crate) fn leader(lease_ms: u32, is_certain: bool, is_own: bool) -> String {
    let valid = if is_certain { "yes" } else { "unknown" };
    format!(
        r#"{{"trouble":null,"self":{is_own},"valid":"{valid}","token":7,"disruptions":0,"lease_ms":{lease_ms},
        "joined":true,"council":{{"valid":"yes","known_ms":1000000,"awaits_disk":false,"awaits_clock":false,
        "awaits_replacement":false}}}}"#
    )
}

/// While the whole machine is paused, its clocks may stand still. Then the last answer of the agent seems to be valid
/// for long, although another node already leads. The command would end by itself, and say so, before that time is over.
#[test]
fn command_is_killed_at_once_when_its_lease_turns_out_to_be_over() {
    for (is_noticed, error) in
        [(false, "midge: this node no longer leads: ended `sh`\n"), (true, PAUSED)]
    {
        let directory = Directory::new();
        let started = directory.path("started");
        let job = &format!("trap '' TERM; >{}; sleep 15; echo survived", started.display());
        let agent = MockAgent::start(move |request| {
            match (started.exists(), request.start.contains("confirm")) {
                (false, _) => answer(200, &leader(400_000, true, true)),
                // The node is cut off.
                (true, true) if is_noticed => NO_ANSWER,
                (true, is_confirmed) => {
                    let disruptions = format!("\"disruptions\":{}", u8::from(is_noticed));
                    answer(
                        200,
                        &leader(400_000, is_confirmed, false)
                            .replace("\"disruptions\":0", &disruptions),
                    )
                }
            }
        });
        let output = midge(&["lead", "--api", &agent.api(), "--wait=0", "--", "sh", "-c", job]);
        // The command has run, so the status is not 124.
        assert_eq!(
            (output.status.code(), &*stdout(&output), &*stderr(&output)),
            (Some(125), "", error)
        );
    }
}

#[test]
fn changed_length_of_the_lease_is_read_while_the_command_runs() {
    for new_ms in [80_000, 4_800] {
        let mut lease_ms = 40_000;
        let agent = MockAgent::start(move |request| {
            let asked = request.start.split_once("for=").and_then(|(_, ms)| ms.parse().ok());
            let body = leader(lease_ms, asked.is_none_or(|ms: u32| ms <= lease_ms), true);
            lease_ms = asked.map_or(lease_ms, |_| new_ms);
            answer(200, &body)
        });
        let _lead =
            Running::start(&mut command(&["lead", "--api", &agent.api(), "--", "sleep", "100"]));
        agent.next("GET /v1/leader?for=25000");
        agent.next(&format!("GET /v1/leader?for={}", new_ms * 5 / 8));
    }
}

/// The status is 124 only if the agent has said that the lease is not to be had. Most cases take 10 s.
#[test]
fn job_that_cannot_start_says_why() {
    type Respond = fn(usize, &str) -> crate::mock_agent::Answer;
    let other: Respond = |_, _| answer(200, &leader(1_000, false, false));
    let slow: Respond = |_, request| {
        sleep(Duration::from_millis(if request.contains("for=") { 400 } else { 0 }));
        answer(200, &leader(1_000, true, true))
    };
    let cases: [(&str, Respond, _, _); _] = [
        ("lead --wait=0.2", other, 124, "midge: this node does not lead: another node does\n"),
        ("lead --wait=0 --quiet", other, 124, ""),
        ("lead --wait=0", slow, 124, "too little of the lease is left"),
        ("lead --wait=0", |_, _| answer(503, BUSY), 125, "all connections are in use"),
        ("lead", |_, _| NO_ANSWER, 125, "the agent does not answer"),
        (
            "lock a --wait=4",
            |at, _| if at == 0 { answer(409, HELD) } else { NO_ANSWER },
            125,
            "does not answer",
        ),
    ];
    scope(|scope| {
        for (words, respond, status, why) in cases {
            scope.spawn(move || {
                let mut counts = 0..;
                let agent = MockAgent::start(move |request| {
                    respond(counts.next().unwrap(), &request.start)
                });
                let (api, words) = (agent.api(), words.split(' ').collect::<Vec<_>>());
                let output = midge(&[&words[..], &["--api", &api, "--", "echo", "run"]].concat());
                let error = stderr(&output);
                assert_eq!(
                    (output.status.code(), &*stdout(&output)),
                    (Some(status), ""),
                    "{words:?}: {error}"
                );
                assert!(
                    error.contains(why) && error.lines().count() == why.lines().count(),
                    "{words:?}: {error}"
                );
            });
        }
    });
}

/// The agent hangs for longer than the lease and `--wait` while the command runs.
#[test]
fn command_runs_again_if_the_agent_answers_within_10_s_after_a_lost_lease() {
    let directory = Directory::new();
    let started = directory.path("started");
    let job = format!("[ -e {0} ] && exit 7; >{0}; exec sleep 1000", started.display());
    let mut has_hung = false;
    let agent = MockAgent::start(move |_| {
        if started.exists() && !std::mem::replace(&mut has_hung, true) {
            sleep(Duration::from_secs(3));
        }
        answer(200, &leader(2_000, true, true))
    });
    let output = midge(&["lead", "--api", &agent.api(), "--wait=1", "--", "sh", "-c", &job]);
    assert_eq!(output.status.code(), Some(7), "{output:?}");
}

/// `--wait 0` limits only the wait for another holder. If the leader has just failed when crontabs start a job, one node
/// still has to run it.
#[test]
fn lock_is_asked_for_and_released_again_while_the_agent_cannot_do_it() {
    let granted = || answer(200, r#"{"token":7,"left_ms":5000,"until":1,"revoked":false}"#);
    let no_leader = || answer(503, r#"{"error":"no leader","code":"no_leader"}"#);
    let (mut takes, mut releases) = (vec![no_leader(); 5], vec![answer(503, BUSY)]);
    let agent = MockAgent::start(move |request| match request.start.split(' ').next() {
        Some("PUT") => takes.pop().unwrap_or_else(granted),
        Some("DELETE") => releases.pop().unwrap_or_else(granted),
        _ => granted(),
    });
    let output = midge(&[
        "lock",
        "a",
        "--api",
        &agent.api(),
        "--wait=0",
        "--",
        "sh",
        "-c",
        "echo $MIDGE_TOKEN",
    ]);
    assert_eq!((&*stdout(&output), &*stderr(&output)), ("7\n", ""));
    for _ in 0..2 {
        agent.next("DELETE /v1/locks/a?token=7");
    }
}

/// One request keeps its place in the queue for the whole wait. It gets no answer when the leader fails.
#[test]
fn waiting_lock_says_why_no_node_can_get_it() {
    let mut takes = vec![answer(409, HELD)];
    let agent = MockAgent::start(move |request| match &*request.start {
        "GET /v1/leader" => {
            answer(200, &leader(1_000, false, false).replace("null", "\"no leader\""))
        }
        start if start.contains("&wait=7200&") => NO_ANSWER,
        _ => takes.pop().expect("only the first request does not wait"),
    });
    let mut lock = command(&["lock", "a", "--api", &agent.api(), "--wait=2h", "--", "true"]);
    let mut lock = Running::start(lock.stderr(Stdio::piped()));
    let line = BufReader::new(lock.stderr.take().unwrap()).lines().next().expect("a line").unwrap();
    assert_eq!(line, "midge: this node does not hold the lock `a`: no leader");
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
