//! Sends messages of 100 bytes to the leader, over loopback. Measures how long an answer takes, and compares this time
//! with a bare round trip over UDP.
//!
//! ```text
//! cargo bench --package midge-agent --bench messages
//! ```
//!
//! The messages go between:
//!
//! - `nodes`: two nodes, each in a thread with a blocking socket, as in a program that embeds the core
//! - `clients`: two clients, each connected to its own agent. The client of the leader answers
//!
//! `MIDGE_BIN` names the binary of midge, as for the process tests.

#[allow(dead_code, reason = "the process tests use other parts of it")]
#[path = "../tests/process/harness/mod.rs"]
mod harness;

use std::io::{Read, Write};
use std::net::UdpSocket;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use harness::{Agent, Directory, Options, eventually};
use midge::council::Constants;
use midge::limits::MTU_BYTES;
use midge::message::{Kind, Messages};
use midge::{Address, Config, Node};
use midge_agent::clock::monotonic::now;

/// The number of measurements for each of `bare`, `nodes` and `clients`. Only the shortest time counts, because other
/// programs on the machine can slow a measurement down.
const TURNS: usize = 20;
/// How long one measurement takes.
const TURN: Duration = Duration::from_millis(200);

/// A node waits for a datagram for this long. Then it handles its timeouts.
const TICK: Duration = Duration::from_millis(5);

const MESSAGE: [u8; 100] = [b'x'; 100];

/// A message and its answer may take as long as this many bare round trips. Between clients, the limit is higher: the
/// agents pass on the message and the answer, which makes six hops instead of two.
const MOST_BETWEEN_NODES: f64 = 3.0;
const MOST_BETWEEN_CLIENTS: f64 = 30.0;

fn main() {
    // `cargo test --all-targets` only checks that the benchmark builds and starts.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    messages_beside_udp();
}

fn messages_beside_udp() {
    let (mut bare, mut nodes, mut clients) = (Bare::start(), Member::pair(), Clients::start());
    let mut times = [const { Vec::new() }; 3];
    for _ in 0..TURNS {
        times[0].push(mean_us(|| bare.exchange()));
        times[1].push(mean_us(|| nodes.exchange()));
        times[2].push(mean_us(|| clients.exchange()));
    }
    let [bare, nodes, clients] = times.map(|times| times.into_iter().fold(f64::MAX, f64::min));
    println!("messages: bare {bare:.1} us, nodes {nodes:.1} us, clients {clients:.1} us");
    let limits = [("nodes", nodes, MOST_BETWEEN_NODES), ("clients", clients, MOST_BETWEEN_CLIENTS)];
    for (name, time, most) in limits {
        let ratio = time / bare;
        println!("numbers: {}::messages_beside_udp/{name} {ratio:.1}x ({time:.0} us)", file!());
        assert!(ratio <= most, "more than {most} bare round trips between {name}");
    }
}

/// The mean time of an exchange in one measurement.
fn mean_us(mut exchange: impl FnMut()) -> f64 {
    let (start, mut count) = (Instant::now(), 0);
    while start.elapsed() < TURN {
        exchange();
        count += 1;
    }
    start.elapsed().as_secs_f64() * 1e6 / f64::from(count)
}

/// A socket, and a thread that sends back what it gets.
struct Bare(UdpSocket);

impl Bare {
    fn start() -> Self {
        let sockets = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a socket"));
        let [one, other] = sockets;
        one.connect(other.local_addr().expect("an address")).expect("loopback");
        thread::spawn(move || {
            let mut space = [0; MTU_BYTES];
            while let Ok((len, from)) = other.recv_from(&mut space) {
                other.send_to(&space[..len], from).expect("loopback");
            }
        });
        Self(one)
    }

    fn exchange(&mut self) {
        self.0.send(&MESSAGE).expect("loopback");
        self.0.recv(&mut [0; MTU_BYTES]).expect("loopback");
    }
}

/// A node that exchanges messages through a blocking socket.
struct Member {
    node: Box<Node<8>>,
    messages: Box<Messages<8, 8, 1>>,
    socket: UdpSocket,
}

impl Member {
    /// Starts a leader in another thread, and returns a member that knows this leader.
    fn pair() -> Self {
        let (mut leader, mut member) = (Self::start(1), Self::start(2));
        leader.node.found(now(), Constants::DEFAULT).expect("there is no council");
        leader.messages.accept(Kind::Send, true);
        member.node.join(now(), leader.address()).expect("a usable address");
        thread::spawn(move || {
            loop {
                leader.step();
                if let Some(request) = leader.messages.poll_request() {
                    let id = request.id;
                    leader.messages.answer(now(), &id, &MESSAGE).expect("there is room");
                    leader.send();
                }
            }
        });
        eventually("the member knows the leader", || {
            member.step();
            member.node.leader(now(), None).leader.map(drop).ok_or_else(String::new)
        });
        member
    }

    fn start(number: u8) -> Self {
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        socket.set_read_timeout(Some(TICK)).expect("a valid time");
        let address = address_of(&socket);
        let (mut node, mut messages) = (Box::new(Node::EMPTY), Box::new(Messages::EMPTY));
        let config = Config { id: number.into(), ..Config::new("node", address) };
        node.init(&config, [number; 32], number.into(), now()).expect("a valid configuration");
        node.start_messages(&mut messages);
        Self { node, messages, socket }
    }

    fn address(&self) -> Address {
        address_of(&self.socket)
    }

    /// Sends the datagrams that wait. Confirms that records are stored, although there is no disk.
    fn send(&mut self) {
        let mut buffer = [0; MTU_BYTES];
        let mut node = self.node.with_messages(&mut self.messages);
        while let Some(transmit) = node.poll_transmit(now(), &mut buffer) {
            let _ = self.socket.send_to(&buffer[..transmit.len], ("127.0.0.1", transmit.to.port()));
        }
        while let Some((change, _)) = self.node.poll_persist() {
            self.node.handle_persisted(now(), change);
        }
        while self.node.poll_event().is_some() {}
    }

    /// Waits for a datagram or a timeout, and handles it.
    fn step(&mut self) {
        self.send();
        let mut node = self.node.with_messages(&mut self.messages);
        let mut buffer = [0; MTU_BYTES];
        match self.socket.recv_from(&mut buffer) {
            Ok((len, from)) => {
                let from = Address::v4([127, 0, 0, 1], from.port());
                let _ = node.handle_datagram(now(), from, &buffer[..len]);
            }
            Err(_) => node.handle_timeout(now()),
        }
    }

    fn exchange(&mut self) {
        let timeout = midge::Duration::from_secs(5);
        self.messages.send(now(), &MESSAGE, timeout).expect("there is room");
        loop {
            self.step();
            if let Some(outcome) = self.messages.poll_outcome() {
                assert_eq!(outcome.result.expect("an answer").body, MESSAGE);
                return;
            }
        }
    }
}

fn address_of(socket: &UdpSocket) -> Address {
    Address::v4([127, 0, 0, 1], socket.local_addr().expect("an address").port())
}

/// Two clients, each connected to its own agent. The client of the leader answers in a thread.
struct Clients {
    /// The client of the agent that does not lead.
    sender: Connection,
    _agents: [Agent; 2],
    _directory: Directory,
}

impl Clients {
    fn start() -> Self {
        let directory = Directory::new();
        let state = format!("--state-dir={}", directory.path("state").display());
        let more = vec!["--bootstrap".into(), state];
        let leader = Agent::start(&Options { more, ..Options::default() });
        let join = vec![leader.addr().into()];
        let other = Agent::start(&Options { join, ..Options::default() });
        // The agent answers `unknown` if another agent seems to lead: only that agent knows whether its lease is valid.
        eventually("the agents know the leader", || {
            let answer = other.get("/v1/leader")?;
            if answer["valid"] == "unknown" { Ok(()) } else { Err(answer.to_string()) }
        });
        let (mut responder, sender) =
            (Connection::open(leader.api()), Connection::open(other.api()));
        responder.send("GET /v1/inbox", b"");
        thread::spawn(move || {
            while let Some((head, body)) = responder.receive() {
                if let Some(id) = head.lines().find_map(|line| line.strip_prefix("Midge-Id: ")) {
                    responder.send(&format!("POST /v1/inbox/{id}"), &body);
                    responder.send("GET /v1/inbox", b"");
                }
            }
        });
        Self { sender, _agents: [leader, other], _directory: directory }
    }

    fn exchange(&mut self) {
        self.sender.send("POST /v1/send", &MESSAGE);
        let (head, body) = self.sender.receive().expect("an answer");
        assert_eq!(body, MESSAGE, "{head}");
    }
}

/// An open connection to an agent.
struct Connection {
    stream: UnixStream,
    unread: Vec<u8>,
}

impl Connection {
    fn open(api: &Path) -> Self {
        let stream = UnixStream::connect(api).expect("the agent listens");
        Self { stream, unread: Vec::new() }
    }

    fn send(&mut self, request: &str, body: &[u8]) {
        let length = body.len();
        let head = format!("{request} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n");
        self.stream.write_all(&[head.as_bytes(), body].concat()).expect("the agent reads");
    }

    /// The head and the body of the next answer; `None` when the agent has ended.
    fn receive(&mut self) -> Option<(String, Vec<u8>)> {
        loop {
            if let Some(end) = self.unread.windows(4).position(|four| four == b"\r\n\r\n") {
                let head = String::from_utf8(self.unread[..end].to_vec()).expect("ASCII");
                let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
                let length: usize =
                    length.and_then(|digits| digits.parse().ok()).expect("a length");
                let (begin, end) = (end + 4, end + 4 + length);
                if self.unread.len() >= end {
                    let body = self.unread[begin..end].to_vec();
                    self.unread.drain(..end);
                    return Some((head, body));
                }
            }
            let mut space = [0; 4_096];
            let len = self.stream.read(&mut space).ok().filter(|len| *len > 0)?;
            self.unread.extend_from_slice(&space[..len]);
        }
    }
}
