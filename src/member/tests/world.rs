//! A simulated cluster, in which each datagram takes 1 ms.

use std::boxed::Box;
use std::collections::{BTreeSet, VecDeque};
use std::vec::Vec;

use super::lone::{craft, rumours};
use crate::limits::MTU_BYTES;
use crate::member::{Incarnation, State};
use crate::rng::Rng;
use crate::wire::{Header, Rumour};
use crate::{Address, Change, Config, Duration, Event, Instant, Node, Reject};

/// The capacity of each member table.
pub(super) const N: usize = 16;

/// A node handles each timer with a random delay of up to this length. A real kernel may also wake an agent late.
const LATE_US: u32 = 2_000;

pub(super) fn address(host: u8) -> Address {
    Address::v4([10, 0, 0, host], 6434)
}

pub(super) struct Peer {
    pub(super) node: Box<Node<N>>,
    pub(super) address: Address,
    /// The source address of its datagrams, if that is another one.
    pub(super) source: Option<Address>,
    pub(super) up: bool,
    pub(super) events: Vec<Event>,
    /// How late the node handles its next timer.
    late: Duration,
}

impl Peer {
    fn wakes_at(&self) -> Option<Instant> {
        self.node.poll_timeout().map(|due| due + self.late)
    }
}

pub(super) struct World {
    pub(super) now: Instant,
    pub(super) peers: Vec<Peer>,
    /// The datagrams on their way: the time of arrival, the source, the destination and the bytes.
    wire: VecDeque<(Instant, Address, Address, Vec<u8>)>,
    /// All datagrams that were sent, with their source and destination. `None` = they are not recorded.
    pub(super) recorded: Option<Vec<(Address, Address, Vec<u8>)>>,
    /// Datagrams to this node are lost.
    pub(super) cut_off: Option<Address>,
    /// Nodes receive nothing at their other [source addresses](Peer::source).
    pub(super) has_firewall: bool,
    rng: Rng,
}

impl World {
    pub(super) fn new() -> Self {
        let now = Instant::from_micros(5_000_000);
        let (peers, wire) = (Vec::new(), VecDeque::new());
        Self {
            now,
            peers,
            wire,
            recorded: None,
            cut_off: None,
            has_firewall: false,
            rng: Rng::new(1),
        }
    }

    pub(super) fn start(&mut self, host: u8, epoch: u64) -> usize {
        self.start_with(host, epoch, |_| {})
    }

    pub(super) fn start_with(
        &mut self,
        host: u8,
        epoch: u64,
        adapt: impl FnOnce(&mut Config<'_>),
    ) -> usize {
        let name = std::format!("node-{host}");
        let mut config = Config { epoch, ..Config::new(&name, address(host)) };
        adapt(&mut config);
        let mut node = Box::new(Node::EMPTY);
        // Each node gets its own random bytes, even if an earlier node had the same host and epoch.
        let number = self.peers.len();
        node.init(&config, [number as u8; 32], number as u64, self.now).unwrap();
        let (address, late) = (config.advertise, Duration::ZERO);
        self.peers.push(Peer { node, address, source: None, up: true, events: Vec::new(), late });
        self.peers.len() - 1
    }

    /// Starts the hosts 1 to `size`, and runs them for 5 s. By then, all nodes know each other. Host 1 is `peers[0]`.
    pub(super) fn cluster(size: u8) -> Self {
        Self::cluster_of_epoch(size, 1_000)
    }

    /// Like [`cluster`](Self::cluster), but the test chooses the epochs: host `n` gets `epoch + n`.
    pub(super) fn cluster_of_epoch(size: u8, epoch: u64) -> Self {
        let mut world = Self::new();
        for host in 1..=size {
            let peer = world.start(host, epoch + u64::from(host));
            world.peers[peer].node.join(world.now, address(1)).unwrap();
        }
        world.run_ms(5_000);
        assert!(world.is_one_view(usize::from(size)), "{:?}", world.view(0));
        world
    }

    /// Puts a node's datagrams on the wire, and collects its events.
    fn drain(&mut self, at: usize) {
        let peer = &mut self.peers[at];
        let mut buffer = [0; MTU_BYTES];
        while let Some(transmit) = peer.node.poll_transmit(self.now, &mut buffer) {
            let bytes = buffer[..transmit.len].to_vec();
            if let Some(recorded) = &mut self.recorded {
                recorded.push((peer.address, transmit.to, bytes.clone()));
            }
            let arrives = self.now + Duration::from_millis(1);
            self.wire.push_back((arrives, peer.source.unwrap_or(peer.address), transmit.to, bytes));
        }
        while let Some(event) = peer.node.poll_event() {
            peer.events.push(event);
        }
    }

    pub(super) fn run_ms(&mut self, ms: u64) {
        let end = self.now + Duration::from_millis(ms);
        loop {
            for at in 0..self.peers.len() {
                self.drain(at);
            }
            let up = self.peers.iter().filter(|peer| peer.up);
            let timer = up.filter_map(Peer::wakes_at).min();
            let packet = self.wire.front().map(|(at, ..)| *at);
            let Some(next) = timer.into_iter().chain(packet).min().filter(|at| *at <= end) else {
                break;
            };
            self.now = self.now.max(next);
            self.deliver();
            for peer in self.peers.iter_mut().filter(|peer| peer.up) {
                if peer.wakes_at().is_none_or(|at| at > self.now) {
                    continue;
                }
                peer.node.handle_timeout(self.now);
                let next = peer.node.poll_timeout();
                assert!(next.is_none_or(|at| at > self.now), "a deadline stays in the past");
                peer.late = Duration::from_micros(u64::from(self.rng.below(LATE_US + 1)));
            }
        }
        self.now = end;
    }

    /// Delivers the datagrams that are due. If several running nodes have the same address, all get them.
    fn deliver(&mut self) {
        while self.wire.front().is_some_and(|(at, ..)| *at <= self.now) {
            let (_, from, to, bytes) = self.wire.pop_front().unwrap();
            if self.cut_off == Some(to) {
                continue;
            }
            for at in 0..self.peers.len() {
                let Peer { up, address, source, .. } = self.peers[at];
                if up && (address == to || source == Some(to) && !self.has_firewall) {
                    let _ = self.peers[at].node.handle_datagram(self.now, from, &bytes);
                    self.drain(at);
                }
            }
        }
    }

    /// Runs until `done`. Returns how many milliseconds that took, or `None` after `limit_ms`.
    pub(super) fn run_until(&mut self, limit_ms: u64, done: impl Fn(&Self) -> bool) -> Option<u64> {
        let begin = self.now;
        while !done(self) {
            let spent_ms = self.now.since(begin).as_millis();
            if spent_ms >= limit_ms {
                return None;
            }
            self.run_ms(10);
        }
        Some(self.now.since(begin).as_millis())
    }

    /// The sorted addresses of the live members in a node's table.
    pub(super) fn view(&self, at: usize) -> Vec<Address> {
        let live = self.peers[at].node.members(0).filter(|(_, member)| member.state.is_live());
        let mut view: Vec<Address> = live.map(|(_, member)| member.address).collect();
        view.sort();
        view
    }

    /// Whether all running nodes know the same `size` live members.
    pub(super) fn is_one_view(&self, size: usize) -> bool {
        let up: Vec<usize> = (0..self.peers.len()).filter(|at| self.peers[*at].up).collect();
        let views: Vec<Vec<Address>> = up.iter().map(|at| self.view(*at)).collect();
        let digests = up.iter().map(|at| self.peers[*at].node.status().digest);
        let equal_digests = digests.collect::<BTreeSet<_>>().len() == 1;
        equal_digests && views.iter().all(|view| *view == views[0] && view.len() == size)
    }

    /// The state of `host` in the member table of `peers[at]`.
    pub(super) fn state(&self, at: usize, host: u8) -> Option<State> {
        self.peers[at].node.member(address(host)).map(|member| member.state)
    }

    /// Whether `host` has this state in the member tables of all other running nodes.
    pub(super) fn all_hold(&self, host: u8, state: State) -> bool {
        let others = (0..self.peers.len()).filter(|at| self.peers[*at].address != address(host));
        let mut up = others.filter(|at| self.peers[*at].up);
        up.all(|at| self.state(at, host) == Some(state))
    }

    /// The changes of `host` that `peers[at]` has reported in its events.
    pub(super) fn changes(&self, at: usize, host: u8) -> Vec<Change> {
        let changes = self.peers[at].events.iter().filter_map(|event| match event {
            Event::Member { change, address: about, .. } if *about == address(host) => {
                Some(*change)
            }
            _ => None,
        });
        changes.collect()
    }

    /// The incarnation of `peers[at]`, read from that node itself.
    pub(super) fn own_incarnation(&self, at: usize) -> Incarnation {
        self.peers[at].node.status().own.incarnation
    }

    /// The header that `peers[at]` would write in a datagram.
    pub(super) fn header_of(&self, at: usize) -> Header {
        let digest = self.peers[at].node.status().digest;
        Header { incarnation: self.own_incarnation(at), digest, ..Header::default() }
    }

    /// Delivers a datagram to `peers[to]` at once. The test chooses the source address `from`, which may be forged.
    pub(super) fn inject(&mut self, to: usize, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        let outcome = self.peers[to].node.handle_datagram(self.now, from, bytes);
        self.drain(to);
        outcome
    }

    /// Delivers rumours to `peers[to]`, as if `peers[sender]` had sent them.
    pub(super) fn inject_rumours(&mut self, to: usize, sender: usize, list: &[Rumour]) {
        let bytes = craft(&self.header_of(sender), rumours(list));
        let from = self.peers[sender].address;
        self.inject(to, from, &bytes).unwrap();
    }

    /// How many datagrams all nodes together have sent.
    pub(super) fn datagrams_sent(&self) -> u64 {
        self.peers.iter().map(|peer| peer.node.stats().datagrams_out).sum()
    }

    /// Runs for `seconds`. Returns how many datagrams all nodes together sent in the busiest second.
    pub(super) fn busiest_second(&mut self, seconds: u64) -> u64 {
        let mut busiest = 0;
        for _ in 0..seconds {
            let before = self.datagrams_sent();
            self.run_ms(1_000);
            busiest = busiest.max(self.datagrams_sent() - before);
        }
        busiest
    }
}
