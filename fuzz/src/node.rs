//! Fuzzes a node with its locks and messages. The node exchanges datagrams with a peer that follows the protocol.
//!
//! The input is a program. Each step does one of these things:
//!
//! - delivers an invented datagram to the node, or a datagram of the peer with changed bytes. The source address may be
//!   wrong;
//! - delivers an invented section of the council, changes the entry in the claim store, or restarts the node with an
//!   invented record;
//! - lets time pass, or stalls the node's disk;
//! - calls a method of the node or of its peer, such as `join` or `leave`;
//! - restarts the peer with another protocol version;
//! - restarts both nodes as voters of a council. Its third voter never runs. The two may need bounded clocks.
//!
//! After each step, the harness checks the node:
//!
//! - Its datagrams are well-formed. Without new input, it stops sending.
//! - After time has passed, its next deadline is in the future.
//! - The counts in its status agree with its member table.
//! - A rejected datagram has changed no row of this table.
//! - The kernel keeps its invariants.
//! - The node is alive in its own table until it leaves.
//!
//! [`run_sealed`] gives both nodes a key. Then the harness seals most datagrams, because the node would reject plain
//! ones. It delivers the others as an attacker without the key could send them: plain, recorded earlier, or changed
//! after they were sealed. None of these may change a row, even if the node does not reject it.

use midge::council::{
    Changes, ClaimCall, Configuration, Constants, CouncilId, LeaderRequest, NOBODY, Record,
    State as ReplicatedState, Term, Version, Voter,
};
use midge::limits::{LOCK_ITEMS, MTU_BYTES};
use midge::lock::{LockId, Locks, Overview};
use midge::message::{Kind, Messages};
use midge::node::WithParts;
use midge::seal::{SESSION_BYTES, Sealing};
use midge::wire::key_notice::is_notice;
use midge::wire::{Builder, Header, PROTOCOL, Token, kind, open};
use midge::{Address, Config, Duration, Event, Incarnation, Instant, Node, State, TimeWindow};

use crate::council::Inventor;
use crate::sealed::{keyring, seal, unseal};
use crate::tally::Tally;
use crate::{CLUSTER, Input, repair};

/// Few rows, so that the member table is often full.
const ROWS: usize = 6;

/// The longest program, in steps. The rest of the input is ignored.
const STEPS_MAX: usize = 64;

/// How many datagrams the node may send before time passes. If it sends more, it will probably never stop.
const SENT_MAX: usize = 2_000;

const OWN: Address = Address::v4([10, 0, 0, 1], 6434);
const PEER: Address = Address::v4([10, 0, 0, 2], 6434);
const ABSENT: Address = Address::v4([10, 0, 0, 3], 6434);

/// These types have room for only a few locks and messages, so they are often full.
type FewLocks = Locks<6, 4>;
type FewMessages = Messages<2, 4, 2>;

/// A node with all its parts.
struct Whole {
    node: Box<Node<ROWS>>,
    locks: Box<FewLocks>,
    messages: Box<FewMessages>,
    /// Identifies the page of the lock overview that the node requested last.
    overview: Option<Token>,
}

impl Whole {
    fn new(own: Address, node: Box<Node<ROWS>>) -> Self {
        let (mut locks, mut messages) = (Box::new(Locks::EMPTY), Box::new(Messages::EMPTY));
        let host = u64::from(own.octets()[15]);
        locks.init(own, [host, 2, 3]);
        messages.init(own, host << 32 | host);
        messages.accept(Kind::Send, true);
        messages.accept(Kind::Broadcast, true);
        Self { node, locks, messages, overview: None }
    }

    fn parts(&mut self) -> WithParts<'_, ROWS, (&mut FewLocks, &mut FewMessages)> {
        self.node.with_locks(&mut self.locks).with_messages(&mut self.messages)
    }

    /// Answers all requests that have arrived. Returns whether it has answered any.
    fn answer(&mut self, now: Instant) -> bool {
        let mut has_answered = false;
        while let Some(request) = self.messages.poll_request() {
            let (id, body) = (request.id, request.body.to_vec());
            has_answered |= self.messages.answer(now, &id, &body).is_ok();
        }
        while self.messages.poll_outcome().is_some() {}
        while self.locks.poll_event().is_some() {}
        has_answered
    }
}

/// The voters of the council, by id and address. No node runs at [`ABSENT`].
const VOTERS: [(u64, Address); 3] = [(4, OWN), (5, PEER), (6, ABSENT)];

/// A step that needs an address takes one of these, for example as the source of a datagram. [`PEER`] is here twice, to
/// be chosen more often.
const ADDRESSES: [Address; 12] = [
    PEER,
    PEER,
    OWN,
    Address::v4([10, 0, 0, 3], 6434),
    Address::v4([10, 0, 0, 4], 6434),
    Address::v4([10, 0, 0, 5], 1),
    Address::v6([0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 6], 6434),
    Address::v4([10, 0, 0, 7], 0),
    Address::v4([255, 255, 255, 255], 6434),
    Address::v4([224, 0, 0, 1], 6434),
    Address::v4([0, 0, 0, 0], 6434),
    Address::NONE,
];

/// How many sections of each type the node has received and sent.
#[derive(Clone, Copy, Debug, Default)]
pub struct Traffic {
    /// Sections of accepted datagrams.
    pub received: Tally,
    /// Sections of sent datagrams.
    pub sent: Tally,
}

/// The address, the state and the incarnation of each row.
#[derive(PartialEq, Debug)]
struct Rows {
    rows: [(Address, State, Incarnation); ROWS],
    len: usize,
}

impl Rows {
    fn of(node: &Node<ROWS>) -> Self {
        let none = (Address::NONE, State::Alive, Incarnation::default());
        let mut rows = Self { rows: [none; ROWS], len: 0 };
        for (_, member) in node.members(0) {
            assert!(rows.len < ROWS, "more rows than there is room for");
            rows.rows[rows.len] = (member.address, member.state, member.incarnation);
            rows.len += 1;
        }
        rows
    }

    fn iter(&self) -> impl Iterator<Item = &(Address, State, Incarnation)> {
        self.rows[..self.len].iter()
    }
}

struct World<'p> {
    own: Whole,
    peer: Whole,
    last_lock: Option<LockId>,
    now: Instant,
    /// The last datagram from the peer to the node, in plain form. Its length is `heard_len`.
    heard: [u8; MTU_BYTES],
    heard_len: usize,
    /// The same datagram in sealed form; empty if the nodes have no key.
    heard_sealed: Vec<u8>,
    has_key: bool,
    /// Rises with each start of a node that has the key, so that each start gets a new session.
    lives: u8,
    leaving: bool,
    /// The node's disk completes no write.
    is_stalled: bool,
    /// The entry in the claim store; `None` = the store is down.
    entry: Option<String>,
    traffic: Option<&'p mut Traffic>,
}

fn start(address: Address, name: &str, seed: u64, now: Instant) -> Box<Node<ROWS>> {
    start_with((1, PROTOCOL), None, false, address, name, seed, now)
}

/// Starts a node. `protocols` are the lowest and the highest protocol version that it supports. With a `record`, it
/// starts as a voter.
fn start_with(
    protocols: (u8, u8),
    record: Option<&Record>,
    needs_clock: bool,
    address: Address,
    name: &str,
    seed: u64,
    now: Instant,
) -> Box<Node<ROWS>> {
    let mut config = Config::new(name, address);
    (config.protocol_low, config.protocol_high) = protocols;
    config.cluster = CLUSTER;
    config.id = seed;
    config.record = record;
    config.require_clock = needs_clock;
    config.epoch = 1_000_000 + now.since(Instant::ZERO).as_millis() + seed;
    let mut node = Box::new(Node::EMPTY);
    // Two lives never have the same entropy.
    let mut entropy = [address.octets()[15]; 32];
    entropy[..8].copy_from_slice(&config.epoch.to_le_bytes());
    node.init(&config, entropy, seed, now).expect("the configuration is valid");
    node
}

/// The record of one of the voters.
fn record(node: u64) -> Record {
    let term = Term::ZERO.next();
    let voters = VOTERS.iter().map(|&(id, address)| Voter { id, address }).collect();
    let state = ReplicatedState {
        version: Version { term, seq: 1 },
        configuration: Configuration::of(voters),
        constants: Constants::DEFAULT,
    };
    Record {
        council: CouncilId { recoveries: 0, id: 7 << 32 },
        node,
        term,
        voted_for: NOBODY,
        state,
    }
}

/// Tells the node that its records are on disk.
fn confirm_writes(node: &mut Node<ROWS>, now: Instant) {
    while let Some((change, _)) = node.poll_persist() {
        node.handle_persisted(now, change);
    }
}

/// Makes the node's call of the claim store, if one is due. Returns whether there was one.
fn call_store(node: &mut Node<ROWS>, now: Instant, entry: &mut Option<String>) -> bool {
    let Some(call) = node.poll_claim(now) else { return false };
    if let (ClaimCall::Swap { old, new }, Some(entry)) = (call, entry.as_mut())
        && (entry.is_empty() || *entry == *old)
    {
        *entry = new.to_string();
    }
    let _ = node.handle_claim(now, entry.as_deref());
    true
}

impl<'p> World<'p> {
    fn new(traffic: Option<&'p mut Traffic>, has_key: bool) -> Self {
        let now = Instant::ZERO + Duration::from_secs(1);
        let own = Whole::new(OWN, start(OWN, "own", 1, now));
        let peer = Whole::new(PEER, start(PEER, "peer", 2, now));
        let heard = [0; MTU_BYTES];
        let mut world = Self {
            own,
            peer,
            last_lock: None,
            now,
            heard,
            heard_len: 0,
            heard_sealed: Vec::new(),
            has_key,
            lives: 0,
            leaving: false,
            is_stalled: false,
            entry: Some(String::new()),
            traffic,
        };
        world.hand_out_keys(true);
        world
    }

    /// Gives the key to the peer, which has just started. With `both`, the node has just started, too, and also gets
    /// the key.
    fn hand_out_keys(&mut self, both: bool) {
        if !self.has_key {
            return;
        }
        self.lives += 2;
        self.peer.node.set_keys(keyring(), Sealing::Require, [self.lives; SESSION_BYTES]);
        if both {
            self.own.node.set_keys(keyring(), Sealing::Require, [self.lives + 1; SESSION_BYTES]);
        }
    }

    /// Delivers a datagram as an attacker without the key could send it, and checks that it changes no row.
    fn deliver_foreign(&mut self, from: Address, bytes: &[u8]) {
        let before = Rows::of(&self.own.node);
        let _ = self.own.parts().handle_datagram(self.now, from, bytes);
        assert_eq!(Rows::of(&self.own.node), before, "a datagram of an attacker changed a row");
        self.exchange();
    }

    /// Delivers a datagram, sealed if the nodes have a key. Checks that it changes no row if the node rejects it.
    fn deliver(&mut self, from: Address, bytes: &[u8]) {
        let sealed = self.has_key.then(|| seal(OWN, bytes, &self.heard_sealed));
        let bytes = sealed.as_deref().unwrap_or(bytes);
        let before = Rows::of(&self.own.node);
        match self.own.parts().handle_datagram(self.now, from, bytes) {
            Ok(()) => self.count_received(bytes),
            Err(_) => {
                assert_eq!(Rows::of(&self.own.node), before, "a rejected datagram changed a row");
            }
        }
        self.exchange();
    }

    fn count_received(&mut self, bytes: &[u8]) {
        if let Some(traffic) = &mut self.traffic
            && let Ok(datagram) = open(CLUSTER, bytes)
        {
            traffic.received.add(&datagram);
        }
    }

    /// Exchanges datagrams between the two nodes until both have nothing to send.
    fn exchange(&mut self) {
        let mut buffer = [0; MTU_BYTES];
        let mut sent = 0;
        loop {
            sent += 1;
            assert!(sent < SENT_MAX, "the nodes never come to rest");
            let mut quiet = !call_store(&mut self.own.node, self.now, &mut self.entry)
                & !call_store(&mut self.peer.node, self.now, &mut self.entry);
            if !self.is_stalled {
                confirm_writes(&mut self.own.node, self.now);
            }
            confirm_writes(&mut self.peer.node, self.now);
            while let Some(transmit) = self.own.parts().poll_transmit(self.now, &mut buffer) {
                quiet = false;
                sent += 1;
                assert!(sent < SENT_MAX, "the nodes never stop sending");
                assert!(transmit.to.is_usable() && transmit.to != OWN, "sent to {}", transmit.to);
                let bytes = &buffer[..transmit.len];
                if !is_notice(bytes) {
                    let plain =
                        self.has_key.then(|| unseal(transmit.to, bytes).expect("it is sealed"));
                    let datagram = open(CLUSTER, plain.as_deref().unwrap_or(bytes));
                    let datagram = datagram.expect("what is sent is well-formed");
                    if let Some(traffic) = &mut self.traffic {
                        traffic.sent.add(&datagram);
                    }
                }
                if transmit.to == PEER {
                    let _ = self.peer.parts().handle_datagram(self.now, OWN, bytes);
                }
            }
            while let Some(transmit) = self.peer.parts().poll_transmit(self.now, &mut buffer) {
                if transmit.to != OWN {
                    continue;
                }
                quiet = false;
                let bytes = &buffer[..transmit.len];
                if is_notice(bytes) {
                    let _ = self.own.parts().handle_datagram(self.now, PEER, bytes);
                    continue;
                }
                let plain = self.has_key.then(|| unseal(OWN, bytes).expect("it is sealed"));
                let plain = plain.as_deref().unwrap_or(bytes);
                self.heard[..plain.len()].copy_from_slice(plain);
                self.heard_len = plain.len();
                if self.has_key {
                    self.heard_sealed = bytes.to_vec();
                }
                if self.own.parts().handle_datagram(self.now, PEER, bytes).is_ok() {
                    self.count_received(bytes);
                }
            }
            let has_answered = self.own.answer(self.now) | self.peer.answer(self.now);
            if quiet && !has_answered {
                break;
            }
        }
        while let Some(event) = self.own.node.poll_event() {
            // A `refused` section usually comes from an unverified sender. The node handles the section, but rejects
            // the datagram, so `count_received` does not count the section.
            if let (Event::Refused { .. }, Some(traffic)) = (event, &mut self.traffic) {
                traffic.received.add_one(kind::REFUSED);
            }
        }
        while self.peer.node.poll_event().is_some() {}
        self.check();
    }

    fn advance(&mut self, time: Duration) {
        self.now += time;
        for _ in 0..100 {
            let due = self.own.parts().poll_timeout().is_some_and(|due| due <= self.now);
            let peer_due = self.peer.parts().poll_timeout().is_some_and(|due| due <= self.now);
            if !due && !peer_due {
                return self.check();
            }
            self.own.parts().handle_timeout(self.now);
            self.peer.parts().handle_timeout(self.now);
            self.exchange();
        }
        panic!("a deadline does not move: {:?} at {:?}", self.own.parts().poll_timeout(), self.now);
    }

    fn check(&self) {
        let status = self.own.node.status();
        let rows = Rows::of(&self.own.node);
        let count = |state| rows.iter().filter(|row| row.1 == state).count() as u32;
        assert_eq!(status.alive, count(State::Alive));
        assert_eq!(status.suspect, count(State::Suspect));
        assert_eq!(status.failed, count(State::Failed));
        assert_eq!(status.left, count(State::Left));
        assert!(status.health <= 7);
        self.own.node.kernel().check_invariants();
        for (at, row) in rows.iter().enumerate() {
            assert!(row.0.is_usable(), "a row has the unusable address {}", row.0);
            assert!(rows.iter().take(at).all(|other| other.0 != row.0), "two rows of {}", row.0);
        }
        assert!(self.leaving || status.own.state == State::Alive, "{:?}", status.own.state);
        assert_eq!(status.own.address, OWN);
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let kind = input.byte();
        match kind % 10 {
            // An invented datagram. If the highest bit of `kind` is set, the node gets it as it is: without a valid
            // checksum, and not sealed.
            0..=2 => {
                let from = ADDRESSES[usize::from(input.byte()) % ADDRESSES.len()];
                let len = usize::from(input.number()) % (MTU_BYTES + 8);
                let mut bytes = input.bytes(len).to_vec();
                if kind & 0x80 == 0 {
                    repair(&mut bytes);
                } else if self.has_key {
                    return self.deliver_foreign(from, &bytes);
                }
                self.deliver(from, &bytes);
            }
            // A changed datagram of the peer. Unlike an invented one, it may contain a random number that the node has
            // sent to the peer, such as the number of a probe.
            3..=5 => {
                let from = ADDRESSES[usize::from(input.byte()) % ADDRESSES.len()];
                let mut heard = self.heard;
                let is_foreign = self.has_key && kind & 0x80 != 0;
                let mut sealed = self.heard_sealed.clone();
                let mut bytes =
                    if is_foreign { &mut sealed[..] } else { &mut heard[..self.heard_len] };
                for _ in 0..input.byte() % 8 {
                    let at = usize::from(input.number()) % bytes.len().max(1);
                    if let Some(byte) = bytes.get_mut(at) {
                        *byte = input.byte();
                    }
                }
                let cut = usize::from(input.byte());
                if cut < 16 {
                    let len = bytes.len().saturating_sub(cut);
                    bytes = &mut bytes[..len];
                }
                if is_foreign {
                    return self.deliver_foreign(from, bytes);
                }
                repair(bytes);
                self.deliver(from, bytes);
            }
            6 | 7 => {
                let ms = [0, 1, 20, 100, 200, 500, 1_000, 5_000, 30_000, 3_600_000];
                self.advance(Duration::from_millis(ms[usize::from(input.byte()) % ms.len()]));
            }
            8 => {
                let address = ADDRESSES[usize::from(input.byte()) % ADDRESSES.len()];
                match kind / 10 % 4 {
                    0 | 1 => drop(self.own.node.join(self.now, address)),
                    2 => self.own.node.drop_seed(address),
                    _ => drop(self.own.node.forget(self.now, address)),
                }
                self.exchange();
            }
            _ => match input.byte() {
                0xff => {
                    self.leaving = true;
                    self.own.node.leave(self.now);
                    self.exchange();
                }
                0xfe => {
                    self.peer.node.leave(self.now);
                    self.exchange();
                }
                // The peer restarts. With 0xfc, it supports only a protocol version that is too new for the node. With
                // 0xfd, it supports only version 1.
                choice @ 0xfc..=0xfd => {
                    let later = (PROTOCOL + 1, PROTOCOL + 1);
                    let protocols = if choice == 0xfc { later } else { (1, 1) };
                    self.peer.node = start_with(protocols, None, false, PEER, "peer", 3, self.now);
                    self.hand_out_keys(false);
                    let _ = self.peer.node.join(self.now, OWN);
                    self.exchange();
                }
                // Both nodes restart as voters. With 0xf9, they need bounded clocks.
                choice @ (0xf9 | 0xfb) => {
                    let voter = |at: usize, name| {
                        let (id, address) = VOTERS[at];
                        start_with(
                            (1, PROTOCOL),
                            Some(&record(id)),
                            choice == 0xf9,
                            address,
                            name,
                            id,
                            self.now,
                        )
                    };
                    (self.own, self.peer) =
                        (Whole::new(OWN, voter(0, "own")), Whole::new(PEER, voter(1, "peer")));
                    self.hand_out_keys(true);
                    self.leaving = false;
                    self.exchange();
                }
                0xfa => {
                    self.request(input);
                    self.exchange();
                }
                0xf5 => {
                    self.is_stalled ^= true;
                    self.exchange();
                }
                0xf4 => {
                    self.entry =
                        (!input.byte().is_multiple_of(8)).then(|| self.inventor(input).entry());
                }
                0xf3 => {
                    let record = self.inventor(input).record();
                    if let Some(record) = Record::decode(record.encode(&mut [0; _])) {
                        // A later life has a greater epoch.
                        self.now += Duration::from_millis(10);
                        let (protocols, id) = ((1, PROTOCOL), u64::from(input.byte() % 8));
                        let node =
                            start_with(protocols, Some(&record), false, OWN, "own", id, self.now);
                        (self.own, self.leaving) = (Whole::new(OWN, node), false);
                        self.hand_out_keys(true);
                        let _ = self.own.node.join(self.now, PEER);
                        self.exchange();
                    }
                }
                0xc0..=0xf2 => self.deliver_section(input),
                len => {
                    let tags = String::from_utf8_lossy(input.bytes(usize::from(len) % 140));
                    let _ = self.own.node.set_tags(self.now, &tags);
                    self.exchange();
                }
            },
        }
    }
}

impl World<'_> {
    fn inventor<'i, 'a>(&self, input: &'i mut Input<'a>) -> Inventor<'i, 'a> {
        let [own, peer] = [&self.own, &self.peer].map(|it| it.node.kernel().me());
        let nodes = [own, peer, Voter { id: VOTERS[2].0, address: ABSENT }];
        Inventor { input, own: self.own.node.record().clone(), nodes }
    }

    /// Delivers an invented section of the council, as if the peer had sent it.
    fn deliver_section(&mut self, input: &mut Input<'_>) {
        let header =
            Header { incarnation: self.peer.node.status().own.incarnation, ..Header::default() };
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        assert!(header.encode(&mut builder) && self.inventor(input).section().encode(&mut builder));
        let mut bytes = builder.bytes().to_vec();
        repair(&mut bytes);
        self.deliver(PEER, &bytes);
    }

    /// Calls a method of the node or of its peer, as an application would.
    fn request(&mut self, input: &mut Input<'_>) {
        let (what, now) = (input.byte(), self.now);
        let whole = if what & 0x80 == 0 { &mut self.own } else { &mut self.peer };
        let Whole { node, locks, messages, overview } = whole;
        let change = LeaderRequest::Change;
        // The inputs in `fuzz/corpus/node` use these numbers, so a new request needs a new number.
        match what & 0x7f {
            0 => drop(node.found(now, Constants::DEFAULT)),
            10 => drop(node.found_by_claim(now, Constants::DEFAULT)),
            1 => drop(node.found_with(now, &[OWN, PEER, ABSENT], Constants::DEFAULT)),
            2 => drop(node.recover(now)),
            3 => drop(node.ask(now, LeaderRequest::Confirm { for_ms: u32::from(input.byte()) })),
            4 => drop(node.ask(now, LeaderRequest::Transfer { to: u64::from(input.byte()) })),
            5 => drop(
                node.ask(now, change(Changes { promise_ms: Some(4_000), ..Changes::default() })),
            ),
            11 => drop(node.ask(now, change(Changes { voters: Some(5), ..Changes::default() }))),
            6 | 9 => {
                let mut node = node.with_locks(locks).with_messages(messages);
                node.handle_disruption(now, now.as_micros());
            }
            12 | 13 => {
                self.last_lock = locks.acquire(now, ["a", "b"][usize::from(what % 2)], 1).ok()
            }
            14 => drop(self.last_lock.map(|id| locks.release(now, id))),
            15 | 16 => {
                let body = vec![what; usize::from(input.number())];
                let timeout = Duration::from_millis(100 * u64::from(input.byte()));
                let _ = match what & 0x7f {
                    15 => messages.broadcast(now, [OWN, PEER], &body, timeout),
                    _ => messages.send(now, &body, timeout),
                };
            }
            17 => {
                if let Some(token) = overview.take() {
                    if let Overview::Page(page, _) = locks.overview(now, token) {
                        assert!(page.count() <= LOCK_ITEMS, "a page of too many locks");
                    }
                    locks.finish_overview(token);
                }
                *overview = locks.ask_overview(now, input.number());
            }
            7 => {
                let earliest_ns = i64::from(input.number()) * 1_000_000_000;
                let latest_ns = earliest_ns + i64::from(input.number()) * 100_000;
                node.handle_clock(now, TimeWindow::new(earliest_ns, latest_ns));
            }
            18 => node.handle_unix_time(now, u64::MAX >> (input.byte() % 64)),
            8 => drop(node.grant_client_lease(now, None, u32::from(input.byte()))),
            _ => node.stop(now),
        }
    }
}

/// Runs the input as a program. Counts the received and sent sections in `traffic`, if it is given.
pub fn run(input: &[u8], traffic: Option<&mut Traffic>) {
    run_program(input, World::new(traffic, false));
}

/// Runs the input as a program. Both nodes have a key.
pub fn run_sealed(input: &[u8]) {
    run_program(input, World::new(None, true));
}

fn run_program(input: &[u8], mut world: World<'_>) {
    let _ = world.own.node.join(world.now, PEER);
    world.exchange();
    let mut input = Input(input);
    for _ in 0..STEPS_MAX {
        if input.is_empty() {
            break;
        }
        world.step(&mut input);
    }
}
