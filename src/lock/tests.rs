//! Tests of locks with one leader at a time and a few holders. For tests with random events, see `tests/lock`.

use std::boxed::Box;
use std::collections::VecDeque;
use std::vec::Vec;

use super::*;
use crate::address::Address;
use crate::council::{Constants, Now, Term, Version};
use crate::limits::MTU_BYTES;
use crate::rng::Rng;
use crate::rules::mutation::{assert_needed, rules};
use crate::time::Instant;
use crate::wire::{Builder, Items, PartSection, take};

mod holders;
mod leaders;
mod requests;
mod sections;

const LEASE_MS: u64 = LEASE.as_millis();

fn address(at: usize) -> Address {
    Address::v4([10, 0, 0, at as u8 + 1], 6434)
}

fn try_decode(bytes: &[u8]) -> Option<Section<'_>> {
    let mut body = bytes;
    let (kind, _length): (u8, u16) = take(&mut body)?;
    Section::decode(&PartSection::new(kind, body))
}

fn decode(bytes: &[u8]) -> Section<'_> {
    try_decode(bytes).expect("a valid section")
}

struct Cluster {
    now: Instant,
    nodes: Vec<(Box<Leader<16>>, Holder<8>)>,
    /// The index of the leader in `nodes`, its term, and the address of the previous leader.
    leadership: Option<(usize, u64, Address)>,
    /// Until this instant, the leader is elected, but has no claim yet.
    claim_start: Instant,
    /// Nodes that can neither send nor receive.
    disconnected: Vec<usize>,
    events: Vec<(usize, LockId, LockEvent)>,
    /// The last 64 sections that the nodes have sent, the newest first.
    sent: VecDeque<Vec<u8>>,
}

impl Cluster {
    /// Makes a cluster in which the first node leads. This node can grant locks: its wait for earlier leases is over.
    fn led(count: usize) -> Self {
        let node = |at| {
            let mut node = (Box::new(Leader::EMPTY), Holder::EMPTY);
            node.0.init((1, 2), rules());
            node.1.init(at as u32 + 1, rules());
            node
        };
        let nodes = (0..count).map(node).collect();
        let now = Instant::from_micros(1_000_000);
        let mut cluster = Self {
            now,
            nodes,
            leadership: None,
            claim_start: Instant::ZERO,
            disconnected: Vec::new(),
            events: Vec::new(),
            sent: VecDeque::new(),
        };
        cluster.elect(0, 7, Address::NONE);
        cluster.run(LEASE_MS + 10);
        cluster
    }

    fn elect(&mut self, node: usize, term: u64, previous: Address) {
        self.leadership = Some((node, term, previous));
    }

    fn now(&self) -> Now {
        Now { mono: self.now, window: None }
    }

    fn claim(&self, node: usize) -> Option<Claim> {
        let (_, term, previous_leader) = self.leadership.filter(|(leader, ..)| *leader == node)?;
        let version = Version { term: Term::from_token(term)?, seq: term };
        let claim = Claim { version, constants: Constants::DEFAULT, previous_leader };
        (self.claim_start <= self.now).then_some(claim)
    }

    fn run(&mut self, ms: u64) {
        let end = self.now + Duration::from_millis(ms);
        self.step();
        while self.now < end {
            let due = |(leader, holder): &(Box<Leader<16>>, Holder<8>)| {
                leader.poll_timeout().min(holder.poll_timeout())
            };
            let next = self.nodes.iter().map(due).min().expect("there are nodes");
            self.now = next.clamp(self.now + Duration::from_micros(1), end);
            self.step();
        }
    }

    fn step(&mut self) {
        let now = self.now();
        for at in 0..self.nodes.len() {
            let claim = self.claim(at);
            let known = self.leadership.map(|(leader, ..)| address(leader));
            let (leader, holder) = &mut self.nodes[at];
            leader.handle_timeout(&now, claim.as_ref());
            holder.handle_leader(now.mono, known);
            holder.handle_timeout(&now);
        }
        while self.exchange(&now) {}
        for (at, (_, holder)) in self.nodes.iter_mut().enumerate() {
            while let Some((id, event)) = holder.poll_event() {
                self.events.push((at, id, event));
            }
        }
    }

    /// Delivers the next section of each node. Returns `false` if no node had a section to send.
    fn exchange(&mut self, now: &Now) -> bool {
        let mut has_sent = false;
        for from in 0..self.nodes.len() {
            let mut buffer = [0; MTU_BYTES];
            let mut builder = Builder::new(&mut buffer);
            let (leader, holder) = &mut self.nodes[from];
            let to = if let Some(to) = leader.destination(now.mono) {
                leader.write_section(now.mono, &mut builder);
                to
            } else if let Some(to) = holder.destination(now.mono) {
                holder.write_section(now, &mut builder);
                to
            } else {
                continue;
            };
            has_sent = true;
            self.sent.push_front(builder.bytes().to_vec());
            self.sent.truncate(64);
            let to = (0..self.nodes.len()).find(|at| address(*at) == to).expect("a node");
            if self.disconnected.contains(&to) || self.disconnected.contains(&from) {
                continue;
            }
            let section = decode(builder.bytes());
            let claim = self.claim(to);
            let (leader, holder) = &mut self.nodes[to];
            leader.handle_section(now, claim.as_ref(), address(from), &section);
            holder.handle_section(now, &section);
        }
        has_sent
    }

    fn acquire(&mut self, node: usize, name: &str, slots: u16) -> LockId {
        let now = self.now().mono;
        self.nodes[node].1.acquire(now, name, slots).expect("a valid request")
    }

    fn try_acquire(&mut self, node: usize, name: &str) -> LockId {
        let now = self.now().mono;
        self.nodes[node].1.try_acquire(now, name, 1).expect("a valid request")
    }

    fn acquire_if_room(&mut self, node: usize, name: &str) {
        let _ = self.nodes[node].1.acquire(self.now, name, 1);
    }

    fn release(&mut self, node: usize, id: LockId) {
        let now = self.now().mono;
        assert!(self.nodes[node].1.release(now, id));
    }

    fn token(&mut self, node: usize, id: LockId) -> Option<u64> {
        let now = self.now();
        self.nodes[node].1.held(&now, id).map(|held| held.token)
    }
}

#[test]
fn table_for_ten_thousand_locks_without_notes_is_below_two_megabytes() {
    let bytes = size_of::<Leader<10_000, 0>>();
    assert!(bytes < 2_000_000, "{bytes}");
}
