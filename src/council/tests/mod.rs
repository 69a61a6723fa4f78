//! Tests of the council in small clusters, which [`Cluster`] simulates.

mod beginnings;
mod clocks;
mod copies;
mod disks;
mod distances;
mod elections;
mod leases;
mod messages;
mod old_races;
mod slewed_clocks;
mod transfers;
mod voters;

use std::vec::Vec as List;

use super::*;
use crate::address::Address;
use crate::rules::mutation;
use crate::time::{Duration, TimeWindow};

const MS: u64 = 1_000;

fn voter(id: u64) -> Voter {
    Voter { id, address: Address::v4([10, 0, 0, id as u8], 6434) }
}

fn voters(ids: &[u64]) -> Voters {
    ids.iter().map(|id| voter(*id)).collect()
}

fn settings(id: u64) -> Settings {
    Settings { me: voter(id), require_clock: false, rules: mutation::rules() }
}

struct Cluster {
    /// The monotonic time of all nodes, in microseconds.
    us: u64,
    /// The width of the window of true time that each bounded clock gives; `None` if no node has a bounded clock.
    clock_window_ns: Option<i64>,
    nodes: List<Council>,
    /// Nodes from and to which all messages are lost.
    cut: List<u64>,
    /// Nodes that no heartbeat reaches.
    deaf: List<u64>,
    /// Whether a message is lost, even if `cut` and `deaf` let it through.
    lost: fn(&Message) -> bool,
    /// While a node is in this list, its disk writes nothing.
    slow_disks: List<u64>,
    /// All messages that have arrived or were lost.
    sent: List<Message>,
    /// How long each message travels, in microseconds.
    travel_us: u64,
    /// Nodes between which a message takes no time.
    near: List<u64>,
    /// Messages, each with its time of arrival.
    under_way: List<(u64, Message)>,
}

impl Cluster {
    /// Nodes 1 to `count`, which belong to no council.
    fn of(count: u64) -> Self {
        let mut cluster = Self {
            us: 1_000 * MS,
            clock_window_ns: None,
            nodes: List::new(),
            cut: List::new(),
            deaf: List::new(),
            lost: |_| false,
            slow_disks: List::new(),
            sent: List::new(),
            travel_us: 0,
            near: List::new(),
            under_way: List::new(),
        };
        let now = cluster.now();
        cluster.nodes = (1..=count).map(|id| Council::new(settings(id), id, &now)).collect();
        cluster
    }

    /// Nodes 1 to `count`. Node 1 has founded a council.
    fn founded(count: u64) -> Self {
        let mut cluster = Self::of(count);
        let now = cluster.now();
        // The lower half of a cluster id is 0 until a forced recovery.
        assert!(cluster.node(1).found(&now, 77 << 32, Constants::DEFAULT));
        cluster.run(10);
        cluster
    }

    /// Nodes 1 to `count`. The first three are the voters, and node 1 leads.
    fn with_three_voters(count: u64) -> Self {
        let mut cluster = Self::founded(count);
        let now = cluster.now();
        cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
        cluster.run(1_000);
        assert_eq!(
            cluster.node(1).record().state.configuration,
            Configuration::of(voters(&[1, 2, 3]))
        );
        assert_eq!(cluster.leaders(), [1]);
        cluster
    }

    fn now(&self) -> Now {
        let true_ns = 1_000_000_000_000 + self.us as i64 * 1_000;
        let window =
            self.clock_window_ns.and_then(|w| TimeWindow::new(true_ns - w / 2, true_ns + w / 2));
        Now { mono: Instant::from_micros(self.us), window }
    }

    fn node(&mut self, id: u64) -> &mut Council {
        self.nodes.iter_mut().find(|n| n.settings.me.id == id).unwrap()
    }

    /// Writes all records and delivers all messages that are due, without advancing the clock.
    fn deliver_all(&mut self) {
        loop {
            let now = self.now();
            for node in &mut self.nodes {
                let id = node.settings.me.id;
                while !self.slow_disks.contains(&id)
                    && let Some((change, _)) = node.poll_persist()
                {
                    node.handle_persisted(&now, change);
                }
                while let Some(message) = node.poll_message(&now) {
                    let is_near = self.near.contains(&id) && self.near.contains(&message.to.id);
                    let travel_us = if is_near { 0 } else { self.travel_us };
                    self.under_way.push((self.us + travel_us, message));
                }
            }
            let us = self.us;
            let arrived: List<_> = self.under_way.extract_if(.., |(at, _)| *at <= us).collect();
            if arrived.is_empty() {
                return;
            }
            for (_, message) in arrived {
                self.sent.push(message.clone());
                let is_cut = |id| self.cut.contains(&id);
                let is_heard =
                    !matches!(message.body, Body::Append(_)) || !self.deaf.contains(&message.to.id);
                let is_cut_off = is_cut(message.from.id) || is_cut(message.to.id);
                if !is_cut_off && is_heard && !(self.lost)(&message) {
                    let _ = self.node(message.to.id).handle_message(&now, &message);
                }
            }
        }
    }

    /// Lets this many milliseconds pass.
    fn run(&mut self, ms: u64) {
        let end = self.us + ms * MS;
        loop {
            self.deliver_all();
            let timeouts = self.nodes.iter().filter_map(Council::poll_timeout);
            let arrivals = self.under_way.iter().map(|(at, _)| *at);
            let next = timeouts.map(|at| at.as_micros()).chain(arrivals).min();
            let next = next.map_or(end, |at| at.max(self.us + 1));
            if next >= end {
                self.us = end;
                return;
            }
            self.us = next;
            let now = self.now();
            for node in &mut self.nodes {
                if node.poll_timeout().is_some_and(|at| at <= now.mono) {
                    node.handle_timeout(&now);
                }
            }
        }
    }

    /// The nodes that claim to lead.
    fn leaders(&self) -> List<u64> {
        let now = self.now();
        let claims = self.nodes.iter().filter(|n| n.claim(&now).is_ok());
        claims.map(|n| n.settings.me.id).collect()
    }

    /// Runs until one of these nodes leads, and returns the milliseconds that have passed.
    fn run_until_led_by(&mut self, ids: &[u64]) -> u64 {
        for passed in 0..20_000 {
            if self.leaders().iter().any(|id| ids.contains(id)) {
                return passed;
            }
            self.run(1);
        }
        panic!("none of {ids:?} leads");
    }

    /// Delivers one message, and returns the answers.
    fn deliver(&mut self, to: u64, message: &Message) -> Result<List<Message>, Refused> {
        let now = self.now();
        let node = self.node(to);
        node.handle_message(&now, message)?;
        while let Some((change, _)) = node.poll_persist() {
            node.handle_persisted(&now, change);
        }
        let mut sent = List::new();
        while let Some(message) = node.poll_message(&now) {
            sent.push(message);
        }
        Ok(sent)
    }

    /// A message whose term is `later` terms above that of its receiver.
    fn message(&mut self, from: u64, to: u64, later: u64, body: Body) -> Message {
        let mut term = self.node(to).record().term;
        for _ in 0..later {
            term = term.next();
        }
        Message { cluster: 77 << 32, from: voter(from), to: voter(to), term, body }
    }

    fn version_of(&mut self, id: u64) -> Version {
        self.node(id).record().state.id
    }
}

/// Returns for each answer to a vote or pre-vote request whether it grants the vote.
fn votes(sent: &[Message]) -> List<bool> {
    let vote = |m: &Message| match &m.body {
        Body::Voted { report } => Some(report.is_some()),
        Body::PreVoted { granted, .. } => Some(*granted),
        _ => None,
    };
    sent.iter().filter_map(vote).collect()
}
