//! Tests of the endpoints. A [`Cluster`] has real nodes in simulated time. The tests send HTTP requests to the API of
//! its first node, through the server and real sockets.

use midge::config::Config;
use midge::council::ClaimCall;
use midge::limits::MTU_BYTES;
use midge::node::WithParts;
use midge::{Duration, Incarnation, State, Validity};
use serde_json::Value;

use super::stats::{LoopStats, SyncStats};
use super::*;
use crate::discovery::seeds::Source;
use crate::http::tests::harness::{Answer, Timed, World, get};
use crate::http::{App, Cursor, Next, Request};
use crate::programs::hooks::HookStats;
use crate::services::keys::orders::KeyOrders;
use crate::services::locks::{Locks, OWN};
use crate::services::messages::{self, Messages};
use crate::sys::helper;
use crate::sys::poll::Token;

mod changes;
mod clock;
mod cluster;
mod council;
mod disruptions;
mod events;
mod figures;
mod founding;
mod guests;
mod holders;
mod join;
mod keys;
mod leader;
mod locks;
mod members;
mod message;
mod page;
mod pages;
mod pauses;
mod requests;
mod status;
mod voters;

/// The start of the simulated time, at 71 years. The API uses the simulated or the real monotonic time, whichever is
/// later. The real time begins at 36 years, so this is always the simulated time.
const START: Instant = Instant::from_micros(1 << 51);

const ABOUT: About = About { version: "1.2.3", started: START, bound: Address::v6([0; 16], 6434) };

type Parts<'a> = (&'a mut crate::services::locks::Core, &'a mut messages::Core);

/// Real nodes in simulated time. The API is that of the first node.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Box<Node<64>>>,
    seeds: Box<Seeds>,
    locks: Vec<Box<Locks>>,
    messages: Vec<Box<Messages>>,
    holds: Holds,
    keys: KeyOrders,
    events: Box<Events>,
    time: TrueTime<'static>,
    counters: Counters,
    voting: VotingStatus,
    ready: bool,
    pub(crate) now: Instant,
    /// A simulated pause right before the next answer is sent.
    pause: Duration,
    /// The positions of the nodes whose disks store nothing.
    hanging_disks: Vec<usize>,
    /// The entry in the claim store.
    claim: String,
}

impl App for Cluster {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        // `self.api()` needs `&mut self`. The limit is the same on every node, so this asks the API of a new node
        // instead.
        Self::of(vec![Box::new(Node::EMPTY)]).api().body_limit(request)
    }

    fn respond(
        &mut self,
        request: &Request<'_>,
        cursor: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.api().respond(request, cursor, reply)
    }

    fn abandon(&mut self, request: &Request<'_>, cursor: Cursor) {
        self.api().abandon(request, cursor);
    }

    fn holds(&mut self, basis: Basis) -> bool {
        self.now += core::mem::take(&mut self.pause);
        self.api().holds(basis)
    }
}

impl Timed for Cluster {
    fn set_now(&mut self, now: Instant) {
        self.now = self.now.max(now);
    }
}

fn address(at: usize) -> Address {
    Address::v4([10, 0, 0, at as u8 + 1], 6434)
}

impl Cluster {
    pub(crate) fn api(&mut self) -> Api<'_, 64> {
        let Self { nodes, seeds, locks, messages, holds, keys, events, time, .. } = self;
        let Self { counters, voting, ready, now, .. } = self;
        let (node, locks, about) = (&mut *nodes[0], &mut *locks[0], &ABOUT);
        let messages = &mut *messages[0];
        let (true_time, ready, now) = (time, *ready, *now);
        Api {
            node,
            seeds,
            locks,
            messages,
            holds,
            keys,
            about,
            events,
            true_time,
            counters,
            voting,
            ready,
            now,
        }
    }

    pub(crate) fn new(count: usize) -> Self {
        let now = START;
        let nodes = (0..count)
            .map(|at| {
                let mut node = Box::new(Node::EMPTY);
                let name = format!("node-{at}");
                let config = Config {
                    tags: "zone=a,note=\"quoted\\\" value",
                    id: (at as u64 + 1) * 0x0123_4567_89ab,
                    epoch: 1_700_000_000_000,
                    ..Config::new(&name, address(at))
                };
                node.init(&config, [at as u8; 32], at as u64, now).unwrap();
                if at > 0 {
                    node.join(now, address(0)).unwrap();
                }
                node
            })
            .collect();
        Self { now, ..Self::of(nodes) }
    }

    fn of(nodes: Vec<Box<Node<64>>>) -> Self {
        let (mut events, counters) = (Box::new(Events::EMPTY), Counters::default());
        events.begin(0x1234_abcd);
        let (seeds, now) = (Box::new(Seeds::EMPTY), START);
        let locks = (0..nodes.len()).map(|at| {
            let mut locks = Box::new(Locks::EMPTY);
            locks.init(address(at), [at as u64 + 1; 3]);
            locks
        });
        let locks = locks.collect();
        let messages = nodes.iter().map(|_| Box::new(Messages::EMPTY)).collect();
        let time = TrueTime::new(&[], "", 500);
        let pause = Duration::ZERO;
        let voting = VotingStatus::default();
        Self {
            hanging_disks: Vec::new(),
            claim: String::new(),
            nodes,
            seeds,
            locks,
            messages,
            holds: Holds::new(true),
            keys: KeyOrders::new(false, helper::fork, Token(0)),
            events,
            time,
            counters,
            voting,
            ready: false,
            now,
            pause,
        }
    }

    fn parts(&mut self, at: usize) -> WithParts<'_, 64, Parts<'_>> {
        let node = self.nodes[at].with_locks(&mut self.locks[at].core);
        node.with_messages(&mut self.messages[at].core)
    }

    pub(crate) fn record_events(&mut self) {
        while let Some(event) = self.nodes[0].poll_event() {
            let time_ms = 1_800_000_000_000 + self.now.since(START).as_millis();
            self.events.add(&*self.nodes[0], &event, time_ms);
        }
    }

    pub(crate) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.now += Duration::from_millis(20);
            let now = self.now;
            for at in 0..self.nodes.len() {
                self.parts(at).handle_timeout(now);
                while let Some((change, _)) = self.nodes[at].poll_persist()
                    && !self.hanging_disks.contains(&at)
                {
                    self.nodes[at].handle_persisted(self.now, change);
                }
                self.run_claim(at);
                let mut buffer = [0; MTU_BYTES];
                while let Some(sent) = self.parts(at).poll_transmit(now, &mut buffer) {
                    let to = (0..self.nodes.len()).find(|&to| address(to) == sent.to);
                    if let Some(to) = to {
                        let bytes = &buffer[..sent.len];
                        let _ = self.parts(to).handle_datagram(now, address(at), bytes);
                        self.run_messages(to);
                    }
                }
                self.run_messages(at);
                while self.locks[at].run(self.now) {
                    while self.locks[at].poll_report().is_some() {}
                }
            }
        }
    }

    fn run_claim(&mut self, at: usize) {
        let Some(call) = self.nodes[at].poll_claim(self.now) else { return };
        if let ClaimCall::Swap { old, new } = call
            && old == self.claim.as_str()
        {
            self.claim = new.as_str().into();
        }
        self.nodes[at].handle_claim(self.now, Some(&self.claim)).unwrap();
    }

    fn run_messages(&mut self, at: usize) {
        self.messages[at].run(&self.nodes[at], &Now { mono: self.now, window: None });
    }

    /// A server with a cluster whose nodes know each other.
    fn world(count: usize) -> World<Self> {
        Self::new(count).formed()
    }

    fn formed(mut self) -> World<Self> {
        self.run(Duration::from_secs(5));
        let now = self.now;
        let mut world = World::with(self);
        world.now = now;
        world
    }
}

impl World<Cluster> {
    fn text(&mut self, path: &str) -> String {
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nAccept: Text/Plain\r\n\r\n");
        let answer = self.ask(request.as_bytes()).take_only_answer();
        assert_eq!(answer.header("Content-Type"), Some("text/plain; charset=utf-8"));
        answer.text().into()
    }

    fn text_with_status(&mut self, path: &str, status: u16) -> String {
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nAccept: text/plain\r\n\r\n");
        let answer = self.ask(request.as_bytes()).take_only_answer();
        assert_eq!(answer.status, status);
        answer.text().into()
    }

    fn post(&mut self, path: &str) -> Answer {
        self.ask(format!("POST {path} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes()).take_only_answer()
    }
}

/// The method, the path, the arguments and the summary of each endpoint in `docs/openapi.json`.
pub(super) fn described_endpoints() -> Vec<[String; 4]> {
    let document: Value = serde_json::from_str(include_str!("../../../docs/openapi.json")).unwrap();
    let mut described = Vec::new();
    for (path, operations) in document["paths"].as_object().expect("paths") {
        for (method, operation) in operations.as_object().expect("operations") {
            let Some(about) = operation["summary"].as_str() else { continue };
            let names: Vec<_> = (operation["parameters"].as_array().into_iter().flatten())
                .map(|it| it["$ref"].as_str().map_or(it, |to| document.pointer(&to[1..]).unwrap()))
                .filter(|parameter| parameter["in"] == "query")
                .map(|parameter| parameter["name"].as_str().expect("a name"))
                .collect();
            described.push([method.to_uppercase(), path.clone(), names.join(" "), about.into()]);
        }
    }
    described
}

fn json(answer: &Answer) -> Value {
    assert_eq!(answer.header("Content-Type"), Some("application/json"));
    assert!(answer.text().ends_with('\n'));
    serde_json::from_str(answer.text()).unwrap()
}
