//! Agents that leave or stop.

use std::any::Any;
use std::io::{self, BufRead, BufReader};
use std::net::UdpSocket;
use std::os::unix::net::UnixListener;
use std::process::Stdio;
use std::time::Duration;
use std::{fs, thread};

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::Signal;

use crate::electing::{Council, hosts, voter};
use crate::harness::{
    Agent, Directory, Options, Running, cluster, command, command_with_default_signals, eventually,
    request, wait_for_one_view,
};
use crate::hooks::{leading_with, wait_for_lines};

/// The last agent is alone, so it ends at once, and still has to answer its client.
#[test]
fn agent_leaves_on_sigterm_sigint_and_request() {
    let ways: [fn(&Agent); 4] = [
        |agent| agent.signal(Signal::SIGTERM),
        |agent| agent.signal(Signal::SIGINT),
        |agent| (0..2).for_each(|_| assert_eq!(agent.post("/v1/leave").unwrap().0, 202)),
        |agent| assert!(agent.client(&["leave"]).status.success()),
    ];
    let mut agents = cluster(ways.len());
    for leave in ways {
        let mut leaver = agents.pop().expect("an agent for each way");
        leave(&leaver);
        assert_eq!(leaver.wait_for_end().code(), Some(0), "{}", leaver.log());
        assert!(!leaver.api().exists(), "the socket is removed");
        leaver.wait_for_log(&["event=left"]);
        agents.iter().for_each(|agent| drop(agent.wait_for_state(leaver.addr(), "left")));
    }
}

#[test]
fn sigint_stops_a_leaving_agent_at_once_and_sigterm_does_not() {
    // With a period of a minute, the agent needs three seconds to leave.
    let slow = || Options { period_ms: 60_000, ..Options::default() };
    let seed = Agent::start(&slow());
    let mut agent = Agent::start(&Options { join: vec![seed.addr().into()], ..slow() });
    wait_for_one_view(&[&seed, &agent]);
    for _ in 0..2 {
        agent.signal(Signal::SIGTERM);
        eventually("the agent is leaving", || match agent.get("/v1/status")? {
            status if status["leaving"] == true => Ok(()),
            status => Err(status.to_string()),
        });
    }
    agent.signal(Signal::SIGINT);
    assert_eq!(agent.wait_for_end().code(), Some(1), "{}", agent.log());
    assert!(!agent.log().contains("event=left") && !agent.api().exists(), "{}", agent.log());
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
    for _ in 0..2 {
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

/// An agent that has left waits for its last hook. Meanwhile, its timers for locks and messages may be overdue. They
/// must not keep its loop busy.
#[test]
fn agent_that_has_left_does_not_spin_while_its_hook_runs() {
    let directory = Directory::new();
    let hook = "[ $MIDGE_EVENT_KIND = leader ] || sleep 2; echo $MIDGE_EVENT_KIND >> \"$1\"";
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
