//! One agent with thousands of clients.

use std::fs;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::process::Output;

use midge_agent::http::{SERVED, WAITING};
use nix::sys::signal::Signal;

use crate::electing::{Council, LONG_LEASE};
use crate::harness::crowd::{crowd, head, next_page, token_in};
use crate::harness::{
    Agent, Directory, Options, binary, eventually, midge, request, stderr, write_program,
};

const LOCKS: usize = 1_024;

/// Waits for a leader that grants locks, and takes this one for an hour.
fn take(agent: &Agent, name: &str) -> u64 {
    let path = format!("/v1/locks/{name}?ttl=3600&wait=50");
    token_in(&request(agent.api(), "PUT", &path).unwrap().1)
}

fn job(agent: &Agent, arguments: &[&str]) -> Output {
    midge(&[arguments, &["--api", agent.api().to_str().unwrap(), "--", "true"]].concat())
}

#[test]
fn waiters_get_a_lock_in_order_and_one_too_many_learns_the_limit() {
    let council = Council::found(3, LONG_LEASE);
    let leader = council.leader_after(0).agent;
    let [agent, other] = [1, 2].map(|step| &council.agents[(leader + step) % 3]);
    // An unoptimised leader is too slow for one queue of this length on a busy machine.
    let queues = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|name| {
        let (token, wait) = (take(other, name), format!("PUT /v1/locks/{name}?wait=3600&hold=1"));
        (name, token, crowd(agent, LOCKS / 8, &head(&wait)))
    });
    let refused = job(agent, &["lock", "free", "--wait=0"]);
    assert!(stderr(&refused).contains("limit of 1024 locks"), "{}", stderr(&refused));
    for (name, mut last, waiters) in queues {
        request(other.api(), "DELETE", &format!("/v1/locks/{name}?token={last}")).unwrap();
        for waiter in waiters {
            let token = token_in(&next_page(&waiter));
            assert!(token > last);
            last = token;
            // Unlike `drop`, this also ends the copies that processes of other tests have for a moment.
            waiter.shutdown(Shutdown::Both).unwrap();
        }
    }
}

#[test]
fn no_kind_of_client_crowds_out_a_renewal() {
    let council = Council::found(1, LONG_LEASE);
    let agent = &council.agents[0];
    let renew = format!("/v1/locks/job/renew?token={}", take(agent, "job"));
    let mut waiting = crowd(agent, WAITING - 1_000, &head("GET /v1/events"));
    waiting.extend(crowd(agent, 500, &head("POST /v1/tags?set=role=web&hold=1")));
    for stream in &waiting {
        assert!(next_page(stream).starts_with("HTTP/1.1 200 "));
    }
    waiting.extend(crowd(agent, 500, &head("GET /v1/inbox")));
    assert!(stderr(&agent.client(&["events"])).contains("the limit is 2000"));
    let stalled_body = "POST /v1/send HTTP/1.1\r\nHost: x\r\nContent-Length: 16384\r\n\r\n";
    for bytes in [
        String::new(),
        head("GET /healthz"),
        "GET /hea".into(),
        stalled_body.to_owned() + &"x".repeat(16_000),
        head("GET /metrics").repeat(100),
    ] {
        let _crowd = crowd(agent, 3 * (SERVED - WAITING), &bytes);
        assert_eq!(agent.post(&renew).unwrap().0, 200, "{bytes:.40}");
        assert_eq!(agent.get("/v1/leader?confirm=1").unwrap()["valid"], "yes", "{bytes:.40}");
    }
    for arguments in [&["lead", "--wait=60"][..], &["lock", "free", "--wait=60"]] {
        let output = job(agent, arguments);
        assert!(output.status.success(), "{}", stderr(&output));
    }
    assert_eq!(request(agent.api(), "GET", "/v1/events").unwrap().0, 503, "all still wait");
}

#[test]
fn agent_raises_its_limit_of_open_files_but_not_that_of_its_programs() {
    let directory = Directory::new();
    let (program, hook, seen) =
        (directory.path("limited"), directory.path("hook"), directory.path("seen"));
    write_program(&program, format!("#!/bin/sh\nulimit -S -n 100; exec {:?} \"$@\"\n", binary()));
    write_program(&hook, format!("#!/bin/sh\nulimit -S -n > {seen:?}\n"));
    let more = vec![format!("--join-cmd={}", hook.display())];
    let agent = Agent::start(&Options { program, more, ..Options::default() });
    for stream in &crowd(&agent, WAITING, &head("GET /v1/events")) {
        assert!(next_page(stream).starts_with("HTTP/1.1 200 "));
    }
    eventually("the program has the former limit", || match fs::read_to_string(&seen) {
        Ok(limit) if limit == "100\n" => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

#[test]
fn hook_that_runs_keeps_no_connection_open() {
    let directory = Directory::new();
    let (hook, started) = (directory.path("hook"), directory.path("started"));
    let script = format!(
        "#!/bin/sh\n[ $MIDGE_EVENT_KIND != member_joined ] || {{ : >{started:?}; exec sleep 600; }}\n"
    );
    write_program(&hook, &script);
    let more = vec![format!("--on-event={}", hook.display())];
    let agent = Agent::start(&Options { more, ..Options::default() });
    agent.wait_until_ready();
    let mut clients = crowd(&agent, 1_100, &head("GET /healthz"));
    clients.iter().for_each(|it| assert!(next_page(it).starts_with("HTTP/1.1 200 ")));
    let _other = Agent::start(&Options { join: vec![agent.addr().into()], ..Options::default() });
    eventually("the hook runs", || fs::metadata(&started).map_err(|why| why.to_string()));

    let mut last = clients.pop().unwrap();
    last.write_all(b"GET /healthz HTTP/1.0\r\n\r\n").unwrap();
    last.read_to_end(&mut Vec::new()).unwrap();
    // The agent has closed its side, and no other process has it.
    eventually("the connection is closed", || last.write_all(b"x").err().ok_or_else(String::new));
}

#[test]
fn client_that_asks_and_goes_at_once_leaves_no_waiter() {
    let council = Council::found(1, LONG_LEASE);
    let agent = &council.agents[0];
    let mut client = crowd(agent, 1, &head("GET /healthz")).remove(0);
    next_page(&client);
    agent.signal(Signal::SIGSTOP);
    client.write_all(head("GET /v1/inbox").as_bytes()).unwrap();
    client.shutdown(Shutdown::Both).unwrap();
    agent.signal(Signal::SIGCONT);
    let (_, answer) = request(agent.api(), "POST", "/v1/send?timeout=5").unwrap();
    assert!(answer.contains("no_handler"), "{answer}");
}
