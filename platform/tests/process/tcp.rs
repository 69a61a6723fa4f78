//! The API over TCP.

use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{SocketAddrV4, TcpListener, TcpStream};
use std::os::fd::AsRawFd;

use midge_agent::http::{GUESTS, GUESTS_WAITING};
use nix::sys::socket::{
    AddressFamily, SockFlag, SockType, SockaddrIn, connect as connect_to, setsockopt, socket,
    sockopt,
};
use serde_json::Value;

use crate::electing::Council;
use crate::harness::{Agent, DEADLINE, Options, cluster_with, command, eventually, midge, stderr};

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

/// TCP clients can occupy only a few of the agent's connections. The others are kept for clients of the Unix socket.
#[test]
fn silent_tcp_clients_do_not_block_the_unix_socket() {
    let agent = start_agent_with_tcp();
    let http = listen_address(&agent, "http");
    let crowd: Vec<TcpStream> = (0..GUESTS + 34).map(|_| connect(&http)).collect();
    eventually("34 TCP clients are closed", || {
        let stats = agent.get("/v1/stats")?;
        if stats["api_evicted"].as_u64() >= Some(34) { Ok(()) } else { Err(stats.to_string()) }
    });
    for _ in 0..50 {
        agent.get("/v1/status").expect("an answer");
    }
    drop(crowd);
    eventually("a new client is served", || {
        let answer = ask(&http, "GET /healthz HTTP/1.1\r\nHost: localhost");
        if answer.starts_with("HTTP/1.1 200 ") { Ok(()) } else { Err(answer) }
    });
}

/// Connects with a small receive buffer. If the client does not read, the agent soon cannot send any more.
fn connect_with_small_buffer(addr: &str) -> TcpStream {
    let socket = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None);
    let socket = socket.expect("a socket");
    setsockopt(&socket, sockopt::RcvBuf, &2_048).expect("the option can be set");
    setsockopt(&socket, sockopt::TcpMaxSeg, &536).expect("the option can be set");
    let address: SocketAddrV4 = addr.parse().expect("an address");
    connect_to(socket.as_raw_fd(), &SockaddrIn::from(address)).expect("the agent listens");
    let stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(DEADLINE)).expect("a time-out");
    stream
}

/// Requests the events after this id over TCP, and returns the first one.
fn event_after(http: &str, id: &str) -> Value {
    let mut stream = connect(http);
    let head = format!("Host: {http}\r\nLast-Event-ID: {id}");
    write!(stream, "GET /v1/events HTTP/1.1\r\n{head}\r\n\r\n").expect("the request is sent");
    let mut lines = BufReader::new(stream).lines().map(|line| line.expect("more of the answer"));
    let event = lines.find_map(|line| line.strip_prefix("data: ").map(String::from));
    serde_json::from_str(&event.expect("an event")).expect("JSON")
}

/// The number of an event, from its id.
fn number(id: &str) -> u64 {
    id.split_once('-').and_then(|(_, number)| number.parse().ok()).expect("a number")
}

/// The agent disconnects a client that does not read for ten seconds. If the client connects again later, the agent
/// tells it how many events it has missed.
#[test]
fn stalled_event_readers_are_disconnected() {
    let agents = cluster_with(2, |at| {
        let mut more = vec!["--period=50".to_string()];
        more.push(if at == 0 { "--http=127.0.0.1:0".into() } else { long_tag() });
        Options { more, ..Options::default() }
    });
    let http = listen_address(&agents[0], "http");
    let change_tag = |at: u32| {
        let (status, _) = agents[1].post(&format!("/v1/tags?set=turn={at}")).expect("an answer");
        assert_eq!(status, 200);
        eventually("the change is known", || {
            let listing = agents[0].get(&format!("/v1/members?tag=turn={at}"))?;
            let found = listing["members"].as_array().is_some_and(|rows| rows.len() == 1);
            if found { Ok(()) } else { Err(listing.to_string()) }
        });
    };
    // Each change is an event. The clients below request these events, but do not read them. So the buffers of
    // their connections become full.
    (0..130).for_each(change_tag);
    let mut stalled: Vec<TcpStream> =
        (0..GUESTS_WAITING).map(|_| connect_with_small_buffer(&http)).collect();
    for stream in &mut stalled {
        let request = format!("GET /v1/events?since=0 HTTP/1.1\r\nHost: {http}\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("the request is sent");
        stream.read_exact(&mut [0; 1]).expect("an answer");
    }
    // No more TCP clients can follow the events at the same time.
    let refused = ask(&http, &format!("GET /v1/events HTTP/1.1\r\nHost: {http}"));
    assert!(refused.starts_with("HTTP/1.1 503 "), "{refused}");
    // The agent keeps only the last 256 events, so these changes push out the first ones.
    (130..280).for_each(change_tag);
    eventually("the stalled clients are disconnected", || {
        let stats = agents[0].get("/v1/stats")?;
        if stats["api_timeouts"] == GUESTS_WAITING { Ok(()) } else { Err(stats.to_string()) }
    });
    let mut received = Vec::new();
    let ended = stalled[0].read_to_end(&mut received);
    assert!(ended.is_ok() || ended.is_err_and(is_reset));
    let received = String::from_utf8_lossy(&received);
    assert!(!received.ends_with("\r\n0\r\n\r\n"), "the agent cuts the answer off");
    let id = received.lines().find_map(|line| line.strip_prefix("id: ")).expect("the first event");
    let lost = event_after(&http, id);
    assert_eq!(lost["event"], "lost", "{lost}");
    let missed = number(lost["id"].as_str().expect("an id")) - number(id);
    assert_eq!(lost["detail"]["count"], missed, "{lost}");
}

/// Whether the connection was reset. This can happen if the agent closes the connection before the client has
/// acknowledged all data.
fn is_reset(error: std::io::Error) -> bool {
    error.kind() == ErrorKind::ConnectionReset
}

/// A tag that makes events long: JSON escapes each byte of its value.
fn long_tag() -> String {
    format!("--tag=pad={}", "\"".repeat(100))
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
