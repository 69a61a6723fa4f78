//! Locks that clients take through the APIs of real agents.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::electing::{Council, LONG_LEASE};
use crate::harness::{Agent, DEADLINE, eventually, request};

/// How long the lease of a lock lasts.
const LEASE: Duration = Duration::from_secs(5);

/// Sends a request about locks, and returns the status and the JSON of the answer.
fn ask(agent: &Agent, method: &str, path: &str) -> (u16, Value) {
    let (status, body) = request(agent.api(), method, &format!("/v1/locks/{path}")).unwrap();
    (status, serde_json::from_str(&body).unwrap_or_else(|error| panic!("{error}: {body}")))
}

/// Takes a lock, and returns its token. The agent holds the lock for an hour, even if the client never renews it. If
/// another client holds the lock, the request waits up to 50 s for a release, or for the end of a dead agent's lease.
fn take(agent: &Agent, name: &str) -> u64 {
    let separator = if name.contains('?') { '&' } else { '?' };
    let (status, answer) = ask(agent, "PUT", &format!("{name}{separator}ttl=3600&wait=50"));
    assert_eq!(status, 200, "{answer}\n{}", agent.log());
    answer["token"].as_u64().expect("a token")
}

/// Waits for a leader that grants locks, and then tries once to take a lock.
fn try_take(agent: &Agent, name: &str) -> (u16, Value) {
    eventually("a leader grants locks", || match ask(agent, "PUT", name) {
        (503, answer) if answer["code"] == "no_leader" => Err(answer.to_string()),
        answer => Ok(answer),
    })
}

/// Whether the agent still holds the lock.
fn holds(agent: &Agent, name: &str, token: u64) -> bool {
    ask(agent, "GET", &format!("{name}?token={token}")).0 == 200
}

/// Starts three voters, and waits until their leader grants locks.
fn cluster() -> Council {
    cluster_with(LONG_LEASE)
}

fn cluster_with(options: &[&str]) -> Council {
    let council = Council::found(3, options);
    try_take(&council.agents[1], "first?ttl=0.1");
    council
}

#[test]
fn one_client_at_a_time_holds_a_lock() {
    let council = cluster();
    let mut last = 0;
    thread::scope(|scope| {
        let clients = council.agents.iter().cycle().take(9).map(|agent| {
            scope.spawn(|| {
                let mut turns = Vec::new();
                for _ in 0..20 {
                    let token = take(agent, "a");
                    let from = Instant::now();
                    thread::sleep(Duration::from_millis(1));
                    assert!(holds(agent, "a", token));
                    turns.push((token, from, Instant::now()));
                    let (status, answer) = ask(agent, "DELETE", &format!("a?token={token}"));
                    assert_eq!((status, &answer["released"]), (200, &true.into()));
                }
                turns
            })
        });
        let clients: Vec<_> = clients.collect();
        let turns = clients.into_iter().flat_map(|client| client.join().unwrap());
        let mut turns: Vec<_> = turns.collect();
        turns.sort_unstable();
        assert_eq!(turns.len(), 180);
        for pair in turns.windows(2) {
            assert!(pair[0].0 < pair[1].0 && pair[0].2 <= pair[1].1, "{pair:?}");
        }
        last = turns[179].0;
    });
    assert!(take(&council.agents[0], "b") > last, "the token of b is greater than those of a");
}

/// An agent holds a lock, and says for how long the lease of this lock still lasts (`left_ms`). Then `end_agent` ends
/// this agent. Checks that another agent gets the lock, but only after the lease has ended.
fn passes_on_after_the_lease(end_agent: impl FnOnce(&mut Agent)) {
    let mut council = cluster();
    let leader = council.leader_after(0).agent;
    let (holder, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let token = take(&council.agents[holder], "a");
    let asked = Instant::now();
    let (status, answer) = ask(&council.agents[holder], "GET", &format!("a?token={token}"));
    assert_eq!(status, 200, "{answer}");
    let left = Duration::from_millis(answer["left_ms"].as_u64().expect("a number"));
    end_agent(&mut council.agents[holder]);
    take(&council.agents[other], "a");
    assert!(asked.elapsed() > left, "{:?}, {answer}", asked.elapsed());
}

#[test]
fn lock_of_a_dead_agent_passes_on_after_its_lease() {
    passes_on_after_the_lease(Agent::crash);
}

/// A client may rely on its lock until the lease ends, even if its agent has stopped. So no other client may get the
/// lock earlier.
#[test]
fn lock_of_a_stopping_agent_passes_on_after_its_lease() {
    passes_on_after_the_lease(|agent| {
        agent.signal(Signal::SIGINT);
        assert!(agent.wait_for_end().success());
    });
}

/// Holders do not notice that the leader was killed. Its successor grants new locks after 5 s.
#[test]
fn holders_keep_their_locks_when_the_leader_is_killed() {
    // `LONG_LEASE` is left out: with a leader lease of 8 s, the next leader would come too late. The leases of locks
    // end after 5 s.
    let mut council = cluster_with(&["--state-dir=STATE"]);
    let first = council.leader_after(0);
    let (holder, other) = ((first.agent + 1) % 3, (first.agent + 2) % 3);
    let token = take(&council.agents[holder], "a");
    council.agents[first.agent].crash();
    council.leader_after(first.token);
    assert!(take(&council.agents[other], "b") > token);
    let (status, answer) = try_take(&council.agents[other], "a");
    assert_eq!((status, &answer["code"]), (409, &"held".into()));
    assert!(holds(&council.agents[holder], "a", token), "{}", council.agents[holder].log());
    ask(&council.agents[holder], "DELETE", &format!("a?token={token}"));
    take(&council.agents[other], "a");
}

/// The watcher hears nothing of the change of leader. Only the release of the lock ends its wait.
#[test]
fn watcher_and_note_outlast_a_killed_leader() {
    let mut council = cluster_with(&["--state-dir=STATE"]);
    let first = council.leader_after(0);
    let (holder, other) = ((first.agent + 1) % 3, (first.agent + 2) % 3);
    let token = take(&council.agents[holder], "a?note=here");
    let (_, held) = ask(&council.agents[other], "GET", "a/holders");
    assert_eq!(held["holders"][0]["note"], "here");
    let path = format!("/v1/locks/a/holders?wait=50&after={}", held["version"].as_str().unwrap());
    let api = council.agents[other].api().to_path_buf();
    let watcher = thread::spawn(move || request(&api, "GET", &path).unwrap());
    council.agents[first.agent].crash();
    take(&council.agents[other], "b");
    assert_eq!(ask(&council.agents[holder], "GET", "a/holders").1, held);
    assert!(!watcher.is_finished());
    ask(&council.agents[holder], "DELETE", &format!("a?token={token}"));
    assert!(watcher.join().unwrap().1.contains("\"held\":0"));
}

#[test]
fn lock_is_resumed_after_a_restart_of_any_agent() {
    let mut council = cluster_with(&["--state-dir=STATE"]);
    let leader = council.leader_after(0).agent;
    for at in [(leader + 1) % 3, leader] {
        let name = at.to_string();
        let token = take(&council.agents[at], &name);
        let until = &ask(&council.agents[at], "GET", &format!("{name}?token={token}")).1["until"];
        council.agents[at].crash();
        council.restart(&[at]);
        let (status, answer) =
            ask(&council.agents[at], "PUT", &format!("{name}?resume={token}&until={until}"));
        assert_eq!((status, &answer["token"]), (200, &token.into()), "{answer}");
    }
}

#[test]
fn open_connection_hears_that_the_lock_is_revoked() {
    let council = Council::found(1, LONG_LEASE);
    let stream = hold_open(&council.agents[0]);
    assert_eq!(ask(&council.agents[0], "DELETE", "a/holders").1["revoked"], 1);
    let line = BufReader::new(stream).lines().map(Result::unwrap).find(|it| it.contains("lost"));
    assert!(line.is_some_and(|line| line.contains("unlock")));
}

/// Takes the lock `a` with `hold=1`: the client holds the lock until the returned connection closes.
fn hold_open(agent: &Agent) -> UnixStream {
    let mut stream = UnixStream::connect(agent.api()).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    write!(stream, "PUT /v1/locks/a?hold=1&wait=50 HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut lines = BufReader::new(&stream).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("{\"name\":\"a\"")), "the lock is held");
    stream
}

/// An agent that has left cannot renew its locks. But it may still run, with open connections, until its program of
/// `--on-leader` ends. So it tells the client at once that the lock is lost.
#[test]
fn open_connection_hears_that_the_lock_is_lost_when_the_agent_leaves() {
    let council = Council::found(1, LONG_LEASE);
    let mut stream = hold_open(&council.agents[0]);
    // SIGINT makes the agent leave. After SIGTERM, an agent with a state directory would remain a member.
    council.agents[0].signal(Signal::SIGINT);
    let mut rest = String::new();
    stream.read_to_string(&mut rest).unwrap();
    assert!(rest.contains("\"code\":\"lost\""), "{rest:?}");
}

#[test]
fn locks_become_events() {
    let council = Council::found(1, LONG_LEASE);
    take(&council.agents[0], "first");
    let agent = &council.agents[0];
    // The lock is lost after 0.2 s. On a slow machine, the answer comes later, and may be an error. So the test does
    // not check the answer.
    ask(agent, "PUT", "a%20b?ttl=0.2");
    let line = agent.wait_for_log(&["event=lock_acquired name=\"a b\"", " token="]);
    let token = line.split(' ').find(|word| word.starts_with("token=")).expect("a token");
    agent.wait_for_log(&["event=lock_lost name=\"a b\"", token, "did not renew it"]);
    let token = take(agent, "c");
    ask(agent, "DELETE", &format!("c?token={token}"));
    agent.wait_for_log(&["event=lock_released", &format!("token={token}")]);
}

/// An agent that was paused loses all its locks at the same time.
#[test]
fn each_lost_lock_becomes_an_event() {
    let council = cluster();
    let agent = &council.agents[1];
    let tokens: Vec<_> = (0..20).map(|at| take(agent, &at.to_string())).collect();
    agent.signal(Signal::SIGSTOP);
    thread::sleep(LEASE + Duration::from_millis(500));
    agent.signal(Signal::SIGCONT);
    for token in tokens {
        agent.wait_for_log(&["event=lock_lost", &format!("token={token}")]);
    }
}

/// The leader has the tag `locks=no`. A request for a lock fails, and the error says why.
#[test]
fn leader_without_locks_grants_none() {
    let council = Council::led_without_locks(2, &["--state-dir=STATE"]);
    let agent = &council.agents[1];
    eventually("the agent knows that the leader has no locks", || {
        let (status, answer) = ask(agent, "PUT", "a");
        let error = answer["error"].as_str().unwrap_or_default();
        let says_why = error
            .contains("locks and messages: it is a midge-mini, or has the tag locks=no")
            && status == 503;
        if says_why && answer["code"] == "old_leader" { Ok(()) } else { Err(answer.to_string()) }
    });
    assert_eq!(request(agent.api(), "GET", "/v1/locks").unwrap().0, 503);
}
