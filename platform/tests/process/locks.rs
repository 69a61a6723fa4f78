//! Locks that clients take through the APIs of real agents.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::electing::{Council, LONG_LEASE, hosts, voter};
use crate::harness::{Agent, DEADLINE, Options, eventually, request, takes_less_than};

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

#[test]
fn semaphore_has_as_many_holders_as_slots() {
    let council = cluster();
    let [first, second, third] = &council.agents[..] else { unreachable!("there are three") };
    take(first, "a?slots=2");
    let token = take(second, "a?slots=2");
    let (status, answer) = try_take(third, "a?slots=2");
    assert_eq!((status, &answer["code"]), (409, &"held".into()));
    let (status, answer) = try_take(third, "a?slots=3");
    assert_eq!((status, &answer["code"]), (409, &"conflict".into()));
    ask(second, "DELETE", &format!("a?token={token}"));
    take(third, "a?slots=2");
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
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        passes_on_after_the_lease(|agent| {
            agent.signal(signal);
            assert!(agent.wait_for_end().success());
        });
    }
}

/// The leader has granted a client lease, so its successor has to wait before it leads. During this wait, the successor
/// gets the table of locks from the former leader, which still runs.
#[test]
fn leader_that_stops_hands_on_its_table() {
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        // Without the table, the next leader would grant no locks for 5 s.
        takes_less_than(LEASE, "the next leader grants locks", || {
            let mut council = cluster();
            // During its first 5 s, a leader may not know all locks, so it has no complete table to hand on.
            thread::sleep(LEASE);
            let (leader, _) = council.client_lease(500);
            let stopped = Instant::now();
            council.agents[leader.agent].signal(signal);
            assert!(council.agents[leader.agent].wait_for_end().success());
            take(&council.agents[(leader.agent + 1) % 3], "new");
            stopped.elapsed()
        });
    }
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

/// Takes the lock `a` with `hold=1`: the client holds the lock until the returned connection closes.
fn hold_open(agent: &Agent) -> UnixStream {
    let mut stream = UnixStream::connect(agent.api()).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    write!(stream, "PUT /v1/locks/a?hold=1&wait=50 HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
    let mut lines = BufReader::new(&stream).lines();
    assert!(lines.any(|line| line.unwrap().starts_with("{\"name\":\"a\"")), "the lock is held");
    stream
}

#[test]
fn open_connection_holds_a_lock() {
    let council = cluster();
    let stream = hold_open(&council.agents[0]);
    thread::sleep(LEASE + Duration::from_secs(1));
    assert_eq!(try_take(&council.agents[1], "a").0, 409);
    drop(stream);
    take(&council.agents[1], "a");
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

/// A lock that passes on within 3 s was released. Without a release, the next client waits until the lease ends. That
/// takes more than 3 s, because the agent renews its lease of 5 s every 1.7 s.
#[test]
fn released_lock_passes_on_at_once() {
    let council = cluster();
    let [first, second, _] = &council.agents[..] else { unreachable!("there are three") };
    let release =
        |agent, token| assert_eq!(ask(agent, "DELETE", &format!("a?token={token}")).0, 200);
    let by_request: &dyn Fn() -> Instant = &|| {
        let token = take(first, "a");
        let start = Instant::now();
        release(first, token);
        start
    };
    let by_closing: &dyn Fn() -> Instant = &|| {
        let stream = hold_open(first);
        let start = Instant::now();
        drop(stream);
        start
    };
    for take_and_release in [by_request, by_closing] {
        takes_less_than(Duration::from_secs(3), "the lock passes on", || {
            let start = take_and_release();
            let token = take(second, "a");
            let taken = start.elapsed();
            release(second, token);
            taken
        });
    }
}

#[test]
fn any_agent_lists_all_locks() {
    let council = cluster();
    let tokens: Vec<_> = council.agents.iter().map(|agent| take(agent, "a?slots=3")).collect();
    let others = ["b", "c", "d"];
    for (agent, name) in council.agents.iter().zip(others) {
        take(agent, name);
    }
    for agent in &council.agents {
        let answer = agent.get("/v1/locks").unwrap();
        let locks = answer["locks"].as_array().expect("a list");
        let find = |name: &str| locks.iter().find(|lock| lock["name"] == name).expect(name);
        assert!(others.iter().all(|name| find(name)["held"] == 1), "{answer}");
        let lock = find("a");
        let holders = lock["holders"].as_array().expect("a list").iter();
        let listed: Vec<_> = holders.map(|holder| holder["token"].as_u64().unwrap()).collect();
        assert_eq!((listed, &answer["complete"]), (tokens.clone(), &true.into()), "{answer}");
    }
}

#[test]
fn locks_become_events() {
    let council = cluster();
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

/// A client asks the leader to transfer its leadership, and names no successor. The leader prefers a voter that can
/// grant locks. Without this preference, it would choose the first other voter in its list: here an agent with the tag
/// `locks=no`.
#[test]
fn leader_transfers_its_leadership_to_an_agent_that_knows_locks() {
    let mut council = Council::start(vec![voter(&[LONG_LEASE, &["--bootstrap"]].concat())]);
    let seed = council.agents[0].addr().to_string();
    let options = voter(&["--state-dir=STATE", "--on-term=leave"]);
    let join = || Options { join: vec![seed.clone()], bind: hosts(1).remove(0), ..options.clone() };
    let more = [&options.more[..], &["--tag=locks=no".into()]].concat();
    let without_locks = || Options { more: more.clone(), ..join() };
    council.join(vec![without_locks(), without_locks()]);
    council.wait_for_voters(3);
    council.join(vec![join()]);
    // An agent without locks leaves, and the new agent becomes a voter in its place.
    council.agents[1].signal(Signal::SIGTERM);
    assert!(council.agents[1].wait_for_end().success());
    eventually("the new agent and the other one without locks vote, and are up to date", || {
        let answer = council.agents[0].get("/v1/voters")?;
        let voters = answer["voters"].as_array().ok_or("no voters")?;
        let is_ready = |agent: &Agent| {
            let mut voters = voters.iter().filter(|voter| voter["accepted"] == answer["accepted"]);
            voters.any(|voter| voter["addr"] == agent.addr())
        };
        let are_ready = voters.len() == 3 && council.agents[2..].iter().all(is_ready);
        if are_ready { Ok(()) } else { Err(answer.to_string()) }
    });
    let first = council.leader_after(0);
    assert_eq!(first.agent, 0);
    let (status, answer) = request(council.agents[0].api(), "POST", "/v1/transfer").unwrap();
    assert_eq!(status, 202, "{answer}");
    assert_eq!(council.leader_after(first.token).agent, 3);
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
