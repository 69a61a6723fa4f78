//! Agents that leave or stop.

use std::any::Any;
use std::io::{self, BufRead, BufReader};
use std::net::UdpSocket;
use std::os::unix::net::UnixListener;
use std::process::Stdio;
use std::time::{Duration, Instant};
use std::{fs, thread};

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::Signal;

use crate::electing::{Council, hosts, voter};
use crate::harness::{
    Agent, DEADLINE, Directory, Options, Running, cluster, command, command_with_default_signals,
    eventually, request, takes_less_than, wait_for_one_view,
};
use crate::hooks::{leading_with, wait_for_lines};

/// Checks that an agent leaves its cluster after `leave`, and that its log then contains `logged`.
fn leaves(leave: impl FnOnce(&Agent), logged: &str) {
    let mut agents = cluster(3);
    let mut leaver = agents.remove(1);
    leave(&leaver);
    let status = leaver.wait_for_end();
    assert_eq!(status.code(), Some(0), "{}", leaver.log());
    assert!(!leaver.api().exists(), "the socket is removed");
    for agent in &agents {
        agent.wait_for_state(leaver.addr(), "left");
        agent.wait_for_log(&["event=member_left", leaver.addr()]);
        // The log must not say that the leaver has failed. On a busy machine, it may say this of other members.
        let failed = |line: &str| line.contains("member_failed") && line.contains(leaver.addr());
        assert!(!agent.log().lines().any(failed), "{}", agent.log());
    }
    leaver.wait_for_log(&["event=left"]);
    leaver.wait_for_log(&[logged]);
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}

#[test]
fn agent_leaves_on_sigterm() {
    leaves(|agent| agent.signal(Signal::SIGTERM), "signal=SIGTERM note=leaving");
}

#[test]
fn agent_leaves_on_sigint() {
    leaves(|agent| agent.signal(Signal::SIGINT), "signal=SIGINT note=leaving");
}

#[test]
fn agent_leaves_on_midge_leave() {
    let leave = |agent: &Agent| {
        let output = agent.client(&["leave"]);
        assert!(output.status.success(), "{output:?}");
        assert!(!output.stdout.is_empty());
    };
    leaves(leave, "event=left");
}

/// `midge leave && midge agent`, with the same port and directory.
#[test]
fn next_agent_can_start_right_after_midge_leave() {
    let seed = Agent::start(&Options::default());
    let directory = Directory::new();
    let state = directory.path("state");
    let options = |bind: &str| Options {
        bind: bind.into(),
        join: vec![seed.addr().into()],
        more: vec![format!("--state-dir={}", state.display())],
        ..Options::default()
    };
    let mut agent = Agent::start(&options("127.0.0.1:0"));
    for _ in 0..3 {
        wait_for_one_view(&[&seed, &agent]);
        let output = agent.client(&["leave"]);
        assert!(output.status.success(), "{output:?}");
        agent = Agent::start(&options(agent.addr()));
    }
}

/// When an agent starts a helper process, this process has the agent's port, directory and socket open for a moment. If
/// the agent is killed at this moment, the next agent has to wait until the helper process has closed them.
#[test]
fn next_agent_waits_until_port_directory_and_socket_are_free() {
    let directory = Directory::new();
    let (state, api) = (directory.path("state"), directory.path("api"));
    let host = hosts(1).remove(0);
    fs::create_dir(&state).unwrap();
    let take_port = || Ok(Box::new(UdpSocket::bind(&host)?) as Box<dyn Any>);
    let take_state = || {
        let locked = Flock::lock(fs::File::open(&state)?, FlockArg::LockExclusiveNonblock);
        Ok(Box::new(locked.map_err(|(_, error)| error)?) as Box<dyn Any>)
    };
    let take_api = || {
        let _ = fs::remove_file(&api);
        Ok(Box::new(UnixListener::bind(&api)?) as Box<dyn Any>)
    };
    let cases: [&dyn Fn() -> io::Result<Box<dyn Any>>; 3] = [&take_port, &take_state, &take_api];
    for take in cases {
        // On a busy machine, the agent may give up before `taken` is dropped. Then the test tries again.
        eventually("the agent starts", || {
            let taken = take().map_err(|error| error.to_string())?;
            let mut agent = command(&["agent", "--bind", &host, "--api", api.to_str().unwrap()]);
            agent.arg("--state-dir").arg(&state).stderr(Stdio::piped());
            let mut agent = Running::start(&mut agent);
            thread::sleep(Duration::from_millis(100));
            drop(taken);
            let mut lines = BufReader::new(agent.stderr.take().unwrap()).lines();
            let line = lines.next().transpose().unwrap().unwrap_or_default();
            if line.contains("info midge=") { Ok(()) } else { Err(line) }
        });
    }
}

#[test]
fn second_request_to_leave_changes_nothing() {
    let leave = |agent: &Agent| {
        for _ in 0..2 {
            let (status, body) = agent.post("/v1/leave").unwrap();
            assert_eq!((status, body.trim()), (202, r#"{"leaving":true}"#));
        }
    };
    leaves(leave, "event=left");
}

#[test]
fn lone_agent_answers_the_client_before_it_ends() {
    let mut agent = Agent::start(&Options::default());
    let output = agent.client(&["leave"]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(agent.wait_for_end().code(), Some(0));
    assert!(!agent.api().exists());
}

/// An agent without a council takes up to three seconds to leave. During this time, SIGINT stops it, and a second
/// SIGTERM has no effect.
#[test]
fn sigint_stops_a_leaving_agent_at_once() {
    for first in [&[Signal::SIGINT][..], &[Signal::SIGTERM, Signal::SIGTERM]] {
        stops_at_once(|agent| first.iter().for_each(|signal| agent.signal(*signal)));
    }
    stops_at_once(|agent| assert_eq!(agent.post("/v1/leave").unwrap().0, 202));
}

/// Checks that SIGINT stops an agent at once while it is leaving. `leave` makes it leave.
fn stops_at_once(leave: impl FnOnce(&Agent)) {
    // With a period of a minute, the agent needs the whole three seconds, so it is still leaving when SIGINT comes.
    let slow = || Options { period_ms: 60_000, ..Options::default() };
    let seed = Agent::start(&slow());
    let mut agent = Agent::start(&Options { join: vec![seed.addr().into()], ..slow() });
    wait_for_one_view(&[&seed, &agent]);
    leave(&agent);
    eventually("the agent is leaving", || match agent.get("/v1/status")? {
        status if status["leaving"] == true => Ok(()),
        status => Err(status.to_string()),
    });
    agent.signal(Signal::SIGINT);
    assert_eq!(agent.wait_for_end().code(), Some(1), "{}", agent.log());
    assert!(!agent.log().contains("event=left"), "{}", agent.log());
    assert!(agent.log().matches("signal=SIGTERM").count() <= 1, "{}", agent.log());
    agent.wait_for_log(&["interrupted"]);
    assert!(!agent.api().exists());
}

#[test]
fn sighup_and_sigusr1_do_not_stop_the_agent() {
    let agents = cluster(2);
    agents[0].signal(Signal::SIGHUP);
    agents[0].wait_for_log(&["signal=SIGHUP"]);
    eventually("both are alive in the dump", || {
        // This sends SIGUSR1.
        let dump = agents[0].dump();
        for agent in &agents {
            assert!(dump.contains(&format!("dump member={}", agent.addr())), "{dump}");
        }
        if dump.contains("alive=2") { Ok(()) } else { Err(dump) }
    });
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
}

/// An agent that has not joined ends at once, because no other node has to learn that it leaves. Its seed is missing,
/// silent, or answers with nonsense.
#[test]
fn joining_agent_ends_at_once_on_sigterm() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let babbling = UdpSocket::bind("127.0.0.1:0").unwrap();
    let (silent_addr, babbling_addr) =
        (silent.local_addr().unwrap().to_string(), babbling.local_addr().unwrap().to_string());
    babbling.set_read_timeout(Some(DEADLINE)).unwrap();
    // No program listens at port 9.
    for seed in ["127.0.0.1:9".to_string(), silent_addr, babbling_addr.clone()] {
        // An agent that waited for members would do so for three seconds.
        takes_less_than(Duration::from_secs(3), "the agent ends at once", || {
            let join = vec![seed.clone()];
            let mut agent =
                Agent::start(&Options { join, period_ms: 60_000, ..Options::default() });
            if seed == babbling_addr {
                let (_, from) = babbling.recv_from(&mut [0; 2_048]).expect("a hello");
                babbling.send_to(b"nonsense", from).unwrap();
            }
            assert_eq!(agent.get("/v1/status").unwrap()["joined"], false);
            let start = Instant::now();
            agent.signal(Signal::SIGTERM);
            assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
            let taken = start.elapsed();
            agent.wait_for_log(&["event=left"]);
            assert!(!agent.api().exists());
            taken
        });
    }
}

/// A leaving agent does not read its join file. So the timer for the next check of the file stays overdue, and must not
/// keep the agent's loop busy.
#[test]
fn leaving_agent_does_not_spin() {
    // With a period of a minute, the agent leaves so slowly that the test can count the rounds of its loop.
    let seed = Agent::start(&Options { period_ms: 60_000, ..Options::default() });
    let directory = Directory::new();
    let file = directory.path("seeds");
    fs::write(&file, seed.addr()).unwrap();
    // The agent checks the file every 10 seconds.
    let more = vec![format!("--join-file={}", file.display())];
    let mut agent = Agent::start(&Options { more, period_ms: 60_000, ..Options::default() });
    wait_for_one_view(&[&seed, &agent]);
    // The next check of the file is near then.
    agent.wait_for_uptime(8_500);
    let before = agent.get("/v1/stats").unwrap()["loop_rounds"].as_u64().expect("a number");
    agent.signal(Signal::SIGTERM);
    let mut rounds = before;
    while let Ok(stats) = agent.get("/v1/stats") {
        rounds = stats["loop_rounds"].as_u64().expect("a number");
        thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
    assert!(rounds - before < 1_000, "{rounds} rounds, {before} of them before SIGTERM");
}

/// An agent that has left waits for its last hook. Meanwhile, its timers for locks and messages may be overdue. They
/// must not keep its loop busy.
#[test]
fn agent_that_has_left_does_not_spin_while_its_hook_runs() {
    let directory = Directory::new();
    let hook = "[ $MIDGE_EVENT_KIND = leader ] || sleep 4; echo $MIDGE_EVENT_KIND >> \"$1\"";
    let (mut agent, out) = leading_with(hook, &directory, &["--on-term=leave"]);
    wait_for_lines(&out, &["leader"]);
    let api = agent.api().to_str().expect("UTF-8").to_owned();
    let start = |arguments: &[&str]| {
        Running::start(
            command_with_default_signals(&[arguments, &["--api", &api]].concat())
                .stdin(Stdio::null()),
        )
    };
    let _program = start(&["inbox", "--exec", "sleep 20"]);
    let send = || start(&["send", "hi", "--timeout", "60"]);
    let mut sender = send();
    let rounds = |agent: &Agent| agent.get("/v1/stats").ok()?["loop_rounds"].as_u64();
    eventually("the program has the message", || {
        if sender.try_wait().expect("a child").is_some() {
            // The message was refused, because the program did not wait for messages yet.
            sender = send();
        }
        match agent.get("/v1/stats")? {
            stats if stats["messages_received"] == 1 => Ok(()),
            stats => Err(stats.to_string()),
        }
    });
    let before = rounds(&agent).expect("a number");
    agent.signal(Signal::SIGTERM);
    let mut last = before;
    while let Some(now) = rounds(&agent) {
        last = now;
        thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
    assert!(last - before < 1_000, "{last} rounds, {before} of them before SIGTERM");
    let ended = sender.wait().expect("a child");
    assert_eq!(ended.code(), Some(1), "the sender hears that no answer comes");
}

#[test]
fn agent_leaves_in_time_if_no_member_answers() {
    takes_less_than(Duration::from_secs(5), "the agent leaves in time", || {
        let mut seed = Agent::start(&Options { period_ms: 60_000, ..Options::default() });
        let join = vec![seed.addr().into()];
        let mut agent = Agent::start(&Options { join, period_ms: 60_000, ..Options::default() });
        wait_for_one_view(&[&seed, &agent]);
        seed.crash();
        let start = Instant::now();
        agent.signal(Signal::SIGTERM);
        assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
        start.elapsed()
    });
}

fn only_voter_beside_a_member_that_never_votes() -> Council {
    let mut council = Council::found(1, &["--state-dir=STATE"]);
    let seed = council.agents[0].addr().to_string();
    council.join(vec![Options { join: vec![seed], ..voter(&[]) }]);
    council.agents[1].wait_for_log(&["event=leader ", "self=false"]);
    council
}

#[test]
fn only_voter_warns_if_it_leaves_without_a_successor() {
    let council = only_voter_beside_a_member_that_never_votes();
    let output = council.agents[0].client(&["leave"]);
    assert!(output.status.success());
    assert!(
        output.stdout.starts_with(b"leaving\nwarning: no other node has taken over the vote"),
        "{output:?}"
    );
    council.agents[0].wait_for_log(&["warn vote=kept", "midge recover --plan"]);
}

/// The other member may only be out of reach.
#[test]
fn only_voter_warns_if_it_leaves_beside_a_failed_member() {
    let mut council = only_voter_beside_a_member_that_never_votes();
    council.agents[1].crash();
    council.agents[0].wait_for_state(council.agents[1].addr(), "failed");
    assert!(council.agents[0].client(&["leave"]).status.success());
    council.agents[0].wait_for_log(&["warn vote=kept"]);
}

/// Members may return, and a restarted voter has forgotten those that it does not reach.
#[test]
fn only_voter_warns_even_if_it_knows_no_other_member() {
    let council = Council::found(1, &["--state-dir=STATE"]);
    council.leader_after(0);
    assert!(council.agents[0].client(&["leave"]).status.success());
    council.agents[0].wait_for_log(&["warn vote=kept"]);
}

#[test]
fn request_that_waits_for_the_leave_learns_whether_the_vote_was_kept() {
    let council = only_voter_beside_a_member_that_never_votes();
    assert_eq!(request(council.agents[0].api(), "POST", "/v1/leave?wait=yes").unwrap().0, 400);
    for (agent, is_kept) in council.agents.iter().zip([true, false]) {
        let answer = request(agent.api(), "POST", "/v1/leave?wait=1").unwrap();
        let body = format!("{{\"leaving\":true,\"kept_vote\":{is_kept},\"kept_claim\":false}}\n");
        assert_eq!(answer, (202, body));
    }
}

#[test]
fn command_fails_if_the_agent_is_killed_before_it_has_left() {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    council.agents[1..].iter_mut().for_each(Agent::crash);
    let api = council.agents[0].api();
    let mut leave = Running::start(
        command(&["leave", "--api"]).arg(api).stdout(Stdio::piped()).stderr(Stdio::null()),
    );
    let mut lines = BufReader::new(leave.stdout.take().unwrap()).lines();
    assert_eq!(lines.next().unwrap().unwrap(), "leaving");
    council.agents[0].crash();
    assert_eq!(leave.wait().unwrap().code(), Some(4));
}

#[test]
fn voter_that_waits_for_its_successor_is_leaving_but_ready() {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    council.agents[0].wait_until_ready();
    council.agents[1..].iter_mut().for_each(Agent::crash);
    let agent = &council.agents[0];
    request(agent.api(), "POST", "/v1/leave").unwrap();
    assert_eq!(agent.get("/v1/status").unwrap()["leaving"], true);
    assert_eq!(request(agent.api(), "GET", "/readyz").unwrap().1, "ok\n");
}
