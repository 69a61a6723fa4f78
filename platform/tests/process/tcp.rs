//! The API over TCP.

use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};

use crate::electing::Council;
use crate::harness::{Agent, DEADLINE, Options, command, midge, stderr};

/// Reads the agent's log, and returns the address at which the agent listens. `option` is `http` or `metrics`.
pub(crate) fn listen_address(agent: &Agent, option: &str) -> String {
    let line = agent.wait_for_log(&[&format!(" {option}=127.0.0.1:")]);
    let start =
        line.find(&format!(" {option}=")).expect("the log has the address") + option.len() + 2;
    line[start..].split(' ').next().expect("an address").into()
}

fn connect(addr: &str) -> TcpStream {
    let stream = TcpStream::connect(addr).expect("the agent listens");
    stream.set_read_timeout(Some(DEADLINE)).expect("a time-out");
    stream
}

/// Sends one request, and returns the whole answer.
fn ask(addr: &str, request: &str) -> String {
    let mut stream = connect(addr);
    write!(stream, "{request}\r\nConnection: close\r\n\r\n").expect("the request is sent");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    answer
}

pub(crate) fn start_agent_with_tcp() -> Agent {
    let more = ["--http=127.0.0.1:0", "--metrics=127.0.0.1:0"].map(String::from).to_vec();
    Agent::start(&Options { more, ..Options::default() })
}

#[test]
fn tcp_clients_can_only_read() {
    let agent = start_agent_with_tcp();
    let (http, metrics) = (listen_address(&agent, "http"), listen_address(&agent, "metrics"));
    let get = |addr: &str, path: &str, host: &str| {
        ask(addr, &format!("GET {path} HTTP/1.1\r\nHost: {host}"))
    };
    assert!(get(&http, "/v1/members", &http).contains(agent.addr()));
    assert!(get(&http, "/metrics", "localhost").contains("\nmidge_members{state=\"alive\"} 1\n"));
    assert!(get(&http, "/readyz", "localhost").starts_with("HTTP/1.1 200 "));
    assert!(get(&http, "/v1/status", "evil.example").starts_with("HTTP/1.1 403 "));
    assert!(get(&metrics, "/metrics", "any.name").contains("\nmidge_ready 1\n"));
    assert!(get(&metrics, "/healthz", "any.name").ends_with("\r\n\r\nok\n"));
    assert!(get(&metrics, "/v1/status", &metrics).starts_with("HTTP/1.1 404 "));
    for addr in [&http, &metrics] {
        let answer = ask(addr, &format!("POST /v1/leave HTTP/1.1\r\nHost: {addr}"));
        assert!(answer.starts_with("HTTP/1.1 403 "), "{answer}");
        assert!(answer.contains("\"code\":\"forbidden\""), "{answer}");
    }
    assert_eq!(agent.get("/v1/status").unwrap()["leaving"], false);
}

/// The agent's loop has to wake up for the deadline.
#[test]
fn slow_request_gets_a_timeout() {
    let agent = start_agent_with_tcp();
    let mut slow = connect(&listen_address(&agent, "http"));
    slow.write_all(b"GET /v1/status HTTP/1.1\r\nHo").unwrap();
    agent.get("/v1/status").expect("others get answers meanwhile");
    let mut answer = String::new();
    slow.read_to_string(&mut answer).expect("an answer");
    assert!(answer.starts_with("HTTP/1.1 408 "), "{answer}");
}

/// Whether the connection was reset. This can happen if the agent closes the connection before the client has
/// acknowledged all data.
fn is_reset(error: std::io::Error) -> bool {
    error.kind() == ErrorKind::ConnectionReset
}

#[test]
fn unusable_listen_addresses_are_refused() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let addr = taken.local_addr().expect("an address").to_string();
    let start = |option: &str| {
        let api = std::env::temp_dir().join(format!("midge-tcp-{}", std::process::id()));
        let api = format!("--api={}", api.display());
        midge(&["agent", "--bind=127.0.0.1:0", &api, option])
    };
    for option in ["http", "metrics"] {
        let output = start(&format!("--{option}={addr}"));
        assert_eq!(output.status.code(), Some(1));
        let words = stderr(&output);
        assert!(words.contains(&format!("cannot listen on {addr}: another program")), "{words}");
        assert!(
            words.contains(&format!("choose another port with --{option} ADDR:PORT")),
            "{words}"
        );
        let output = start(&format!("--{option}=localhost"));
        assert_eq!(output.status.code(), Some(2));
        let words = stderr(&output);
        assert!(words.contains(&format!("--{option}: `localhost`: ")), "{words}");
        let variable = format!("MIDGE_{}", option.to_uppercase());
        let output =
            command(&["agent"]).env(&variable, "127.0.0.1:x").output().expect("the process runs");
        assert_eq!(output.status.code(), Some(2));
        let words = stderr(&output);
        assert!(words.contains(&format!("{variable}: `127.0.0.1:x`: ")), "{words}");
    }
}

/// Connections that a killed agent leaves behind must not keep its port occupied.
#[test]
fn restarted_agent_gets_the_same_port() {
    let first = start_agent_with_tcp();
    let http = listen_address(&first, "http");
    let mut kept = connect(&http);
    kept.write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .expect("the request is sent");
    kept.read_exact(&mut [0; 9]).expect("an answer");
    drop(first);
    let second =
        Agent::start(&Options { more: vec![format!("--http={http}")], ..Options::default() });
    assert!(second.log().contains(&format!(" http={http} ")), "{}", second.log());
    let ended = kept.read_to_end(&mut Vec::new());
    assert!(ended.is_ok() || ended.is_err_and(is_reset));
}

/// Only the leader knows all locks. The other agents would have to ask the leader, and they do so only for clients of
/// the Unix socket.
#[test]
fn only_the_leader_lists_locks_over_tcp() {
    let council = Council::found(3, &["--state-dir=STATE", "--http=127.0.0.1:0"]);
    let leader = council.leader_after(0).agent;
    for (number, agent) in council.agents.iter().enumerate() {
        let http = listen_address(agent, "http");
        let answer = ask(&http, &format!("GET /v1/locks HTTP/1.1\r\nHost: {http}"));
        let expected = if number == leader { "HTTP/1.1 200 " } else { "HTTP/1.1 403 " };
        assert!(answer.starts_with(expected), "{answer}");
    }
}
