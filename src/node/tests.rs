//! Tests of several nodes that exchange datagrams in memory, in virtual time.

use std::boxed::Box;
use std::vec::Vec as List;

use super::requests::Reply;
use super::*;
use crate::council::{
    Answered, Configuration, Constants, Record, Role, Rule, State, Term, Version, Voter,
};
use crate::member::ForgetError;
use crate::node::Announcement;
use crate::node::requests::{LeaderRequest, Outcome};
use crate::rules::mutation::{self, assert_needed};
use crate::wire::{self, Token, kind};

mod address_families;
mod aged_readings;
mod basics;
mod broken_links;
mod busy_leaders;
mod claim_checks;
mod claim_marks;
mod confirmations;
mod disrupted_founders;
mod distant_voters;
mod ended_councils;
mod failed_disks;
mod filters;
mod floating_seeds;
mod founders;
mod hidden_memories;
mod inferred_ends;
mod inquiries;
mod inquiry_handovers;
mod key_notices;
mod killed_leavers;
mod known_leader;
mod last_node;
mod last_voter;
mod lasting_doubts;
mod late_marks;
mod late_readings;
mod leases_elsewhere;
mod lockless_leaders;
mod long_leases;
mod lost_recoveries;
mod lost_voters;
mod lost_votes;
mod member_keys;
mod merged_drift;
mod merges;
mod messages;
mod moved_voters;
mod new_part;
mod node_ids;
mod old_elections;
mod old_voters;
mod own_elections;
mod placement;
mod predecessor_news;
mod reached_generations;
mod recovered_constants;
mod recovered_councils;
mod recovery;
mod recovery_advice;
mod recovery_news;
mod recovery_obstacles;
mod remembered_councils;
mod replaced_founders;
mod replacements;
mod requests;
mod restarts;
mod restored_disks;
mod restored_tokens;
mod returning_councils;
mod returning_leavers;
mod returning_voters;
mod returns_after_end;
mod scale_in;
mod sealed;
mod shutdown;
mod shutdown_faults;
mod slow_disks;
mod slow_elections;
mod split_followers;
mod stops_together;
mod tokens;
mod told_claims;
mod traces;
mod transfers;
mod unrelated_councils;
mod waiting_leaders;
mod wrong_windows;

const START: Instant = Instant::from_micros(1_000_000_000);

/// After this time, voters believe an inferred end if no member can read the founding claim.
const DOUBT_MS: u64 = 1_600;

/// A start with a real date, because founders and restarted voters take their terms from the clock.
const IN_2027: Instant = Instant::from_micros(1_800_000_000_000_000);

fn address(host: u8) -> Address {
    Address::v4([10, 0, 0, host], 6434)
}

struct Host {
    node: Box<Node<16>>,
    address: Address,
    disk: Option<Record>,
    disk_hangs: bool,
    /// How long the disk takes for each write.
    write_time: Duration,
    /// The write in progress: its end, the number of the change, and the record.
    write: Option<(Instant, u64, Record)>,
    /// The host neither sends nor receives.
    cut: bool,
    events: List<Event>,
}

impl Host {
    /// The last byte of its address, by which the tests name a host.
    fn number(&self) -> u8 {
        self.address.octets()[15]
    }

    fn is_elected(&self) -> bool {
        self.node.council().role() == Role::Leader
    }

    /// Completes the writes that are due, and begins the next one.
    fn run_disk(&mut self, now: Instant) {
        while !self.disk_hangs
            && let Some((change, record)) = self.node.poll_persist()
        {
            self.write.get_or_insert_with(|| (now + self.write_time, change, record.clone()));
            let Some((_, change, record)) = self.write.take_if(|(end, ..)| *end <= now) else {
                return;
            };
            self.disk = Some(record);
            self.node.handle_persisted(now, change);
        }
    }
}

struct Cluster {
    /// In the functions below, `at` is an index in this list, and `host` is the last byte of an address. In most tests,
    /// host 1 has the index 0.
    hosts: List<Host>,
    now: Instant,
    /// How many nodes have been started. Node ids are made from this number. If a test lets nodes of two clusters meet,
    /// one of these clusters begins with another number, such as 50, so that no two nodes have the same id.
    nodes_started: u64,
    /// The hosts whose nodes need a bounded clock to vote. A node has no such clock until a test calls `handle_clock`.
    need_clocks: List<u8>,
    /// The hosts whose clocks are a minute behind when their nodes start.
    clocks_behind: List<u8>,
    /// Pairs of hosts that cannot reach each other.
    walls: List<[u8; 2]>,
    /// Pairs of hosts of which the first one's datagrams do not reach the second one.
    broken_ways: List<[u8; 2]>,
    /// Hosts that receive datagrams, but whose own datagrams are lost.
    mute: List<u8>,
    /// Hosts that send datagrams, but receive none.
    deaf: List<u8>,
    /// The distant hosts, and how long datagrams from and to each of them travel. Between two of them, the times add
    /// up.
    distant: List<(u8, Duration)>,
    /// Pairs of distant hosts that are close to each other.
    near: List<[u8; 2]>,
    /// The hosts whose datagrams come from another address: that of the host plus this number. Nobody receives there.
    other_sources: List<(u8, u8)>,
    /// Pairs of a host, and a host whose datagrams the driver of the first one drops.
    filters: List<[u8; 2]>,
    /// Hosts that also receive at the address of the host plus this number, and use it for other such addresses.
    second_addresses: List<(u8, u8)>,
    /// Pairs of a floating address and the host that has it. The host receives there, but sends from its own address.
    floating: List<(u8, u8)>,
    /// Datagrams that have not arrived yet: time of arrival, sender, receiver, bytes.
    travelling: List<(Instant, Address, Address, List<u8>)>,
    /// The hosts whose nodes speak only the protocol of the first release.
    first_release: List<u8>,
    /// The hosts whose nodes say that they store nothing.
    diskless: List<u8>,
    /// The id of each node that starts without a record. With `Some(0)`, each node draws a random id. With `None`, its
    /// id is made from `nodes_started`.
    id: Option<u64>,
    period_ms: u32,
}

impl Cluster {
    fn new() -> Self {
        Self {
            hosts: List::new(),
            now: START,
            nodes_started: 0,
            need_clocks: List::new(),
            clocks_behind: List::new(),
            walls: List::new(),
            broken_ways: List::new(),
            mute: List::new(),
            deaf: List::new(),
            distant: List::new(),
            near: List::new(),
            other_sources: List::new(),
            filters: List::new(),
            second_addresses: List::new(),
            floating: List::new(),
            travelling: List::new(),
            first_release: List::new(),
            diskless: List::new(),
            id: None,
            period_ms: 1_000,
        }
    }

    /// Starts a node with this record on its disk. The node joins the cluster through the first node in `hosts`.
    /// Returns the index of the new node.
    fn start(&mut self, host: u8, record: Option<&Record>) -> usize {
        self.nodes_started += 1;
        let mut node = Box::new(Node::EMPTY);
        let name = std::format!("n{host}");
        let mut config = Config::new(&name, address(host));
        let own = 1_000 * self.nodes_started + u64::from(host);
        config.id = record.map_or(self.id.unwrap_or(own), |record| record.node);
        let behind_ms = if self.clocks_behind.contains(&host) { 60_000 } else { 0 };
        config.epoch = self.now.as_micros() / 1_000 - behind_ms;
        config.record = record;
        config.period_ms = self.period_ms;
        config.require_clock = self.need_clocks.contains(&host);
        let mut rules = mutation::rules();
        if self.first_release.contains(&host) {
            config.protocol_high = 1;
            rules = rules
                .and_without(Rule::VoterAtItsAddress)
                .and_without(Rule::TellOfMajority)
                .and_without(Rule::TimeOfMostFounders);
        }
        node.init(&config, [self.nodes_started as u8; 32], self.nodes_started, self.now).unwrap();
        node.protocols.council.set_rules(rules);
        node.protocols.swim.rules = mutation::rules();
        node.set_keeps_record(!self.diskless.contains(&host));
        if self.diskless.contains(&host) {
            node.set_diskless();
        }
        if let Some(first) = self.hosts.first() {
            node.join(self.now, first.address).unwrap();
        }
        let (address, disk) = (address(host), record.cloned());
        self.hosts.push(Host {
            node,
            address,
            disk,
            disk_hangs: false,
            write_time: Duration::ZERO,
            write: None,
            cut: false,
            events: List::new(),
        });
        self.hosts.len() - 1
    }

    fn position(&self, host: u8) -> usize {
        self.hosts.iter().position(|other| other.address == address(host)).unwrap()
    }

    /// Starts a new node whose driver reads the founding claim. It stores no council that a member only remembers.
    fn start_with_claim(&mut self, host: u8) -> usize {
        let at = self.start(host, None);
        self.hosts[at].node.set_checks_end(true);
        at
    }

    /// Lets a node found a council at once. It need not wait for other founders, because it has the founding claim.
    fn found_at_once(&mut self, at: usize) {
        let now = self.now;
        self.hosts[at].node.found_by_claim(now, Constants::DEFAULT).unwrap();
    }

    /// Host 1 founds a council. Then `others` more hosts start.
    fn founded(others: u8) -> Self {
        Self::founded_with(Constants::DEFAULT, others)
    }

    /// Like [`founded`](Self::founded), with these constants.
    fn founded_with(constants: Constants, others: u8) -> Self {
        Self::founded_after(0, constants, others)
    }

    /// Like [`founded_with`](Self::founded_with). Each value of `nodes_started` gives other ids and random numbers.
    fn founded_after(nodes_started: u64, constants: Constants, others: u8) -> Self {
        let mut cluster = Self { nodes_started, ..Self::new() };
        cluster.start(1, None);
        cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
        for host in 2..2 + others {
            cluster.start(host, None);
        }
        cluster
    }

    /// Stores records and delivers datagrams until nothing is left to deliver at the present time.
    fn deliver_datagrams(&mut self) {
        let now = self.now;
        for round in 0.. {
            assert!(round < 1_000, "the nodes never stop sending");
            let mut under_way = List::new();
            let mut buffer = [0; MTU_BYTES];
            for host in &mut self.hosts {
                host.run_disk(now);
                while let Some(Transmit { to, len }) = host.node.poll_transmit(now, &mut buffer) {
                    if !host.cut {
                        under_way.push((host.address, to, buffer[..len].to_vec()));
                    }
                }
                while let Some(event) = host.node.poll_event() {
                    host.events.push(event);
                }
            }
            let travel = |from: Address, to: Address| {
                let ends = [from, to].map(|address| address.octets()[15]);
                let is_near =
                    self.near.iter().any(|pair| ends.iter().all(|end| pair.contains(end)));
                let distant =
                    self.distant.iter().filter(|(host, _)| ends.contains(host) && !is_near);
                distant.fold(Duration::ZERO, |sum, (_, time)| sum + *time)
            };
            let far = under_way.extract_if(.., |(from, to, _)| travel(*from, *to) > Duration::ZERO);
            let far = far.map(|(from, to, bytes)| (now + travel(from, to), from, to, bytes));
            self.travelling.extend(far);
            let arrived = self.travelling.extract_if(.., |(at, ..)| *at <= now);
            under_way.extend(arrived.map(|(_, from, to, bytes)| (from, to, bytes)));
            if under_way.is_empty() {
                return;
            }
            for (from, to, bytes) in under_way {
                let ends = [from, to].map(|address: Address| address.octets()[15]);
                let is_between = |wall: &[u8; 2]| ends.iter().all(|end| wall.contains(end));
                let is_lost = self.mute.contains(&ends[0]) || self.deaf.contains(&ends[1]);
                if is_lost || self.broken_ways.contains(&ends) || self.walls.iter().any(is_between)
                {
                    continue;
                }
                let other = self.other_sources.iter().find(|(host, _)| *host == ends[0]);
                let from = other.map_or(from, |(host, distance)| address(host + distance));
                let second = self.second_addresses.iter().find(|it| it.0 + it.1 == ends[1]);
                let (from, to) = second.map_or((from, to), |(host, distance)| {
                    (address(ends[0] + distance), address(*host))
                });
                let holder = self.floating.iter().find(|(floating, _)| *floating == ends[1]);
                let to = holder.map_or(to, |(_, host)| address(*host));
                let is_receiver = |host: &&mut Host| host.address == to && !host.cut;
                let Some(host) = self.hosts.iter_mut().find(is_receiver) else { continue };
                // The first release knows neither key notices nor source probes.
                if self.first_release.contains(&host.number()) && bytes[0] != wire::VERSION {
                    continue;
                }
                if self.filters.contains(&[to, from].map(|address| address.octets()[15])) {
                    host.node.handle_not_allowed(now, from, &bytes);
                } else {
                    let _ = host.node.handle_datagram(now, from, &bytes);
                }
            }
        }
    }

    fn run(&mut self, ms: u64) {
        let end = self.now + Duration::from_millis(ms);
        loop {
            self.deliver_datagrams();
            let due = self.hosts.iter().filter_map(|host| host.node.poll_timeout());
            let working = self.hosts.iter().filter(|host| !host.disk_hangs);
            let writes = working.filter_map(|host| Some(host.write.as_ref()?.0));
            let next = due.chain(writes).chain(self.travelling.iter().map(|(at, ..)| *at)).min();
            let next = next.map_or(end, |at| at.max(self.now + Duration::from_micros(1)));
            if next >= end {
                self.now = end;
                return;
            }
            self.now = next;
            for host in &mut self.hosts {
                if host.node.poll_timeout().is_some_and(|due| due <= next) {
                    host.node.handle_timeout(next);
                }
            }
        }
    }

    /// Runs for this many milliseconds, and checks every 50 ms that no host leads.
    #[track_caller]
    fn run_without_leader(&mut self, ms: u64) {
        for _ in 0..ms / 50 {
            self.run(50);
            assert_eq!(self.leader(), None);
        }
    }

    /// Runs the cluster until the condition holds, and returns how many milliseconds this took.
    fn run_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) -> u64 {
        self.run_until_dyn(what, &holds)
    }

    /// The loop of [`run_until`](Self::run_until). It is not generic, so the compiler does not copy it for each call.
    fn run_until_dyn(&mut self, what: &str, holds: &dyn Fn(&Self) -> bool) -> u64 {
        for ms in 0..60_000 {
            if holds(self) {
                return ms;
            }
            self.run(1);
        }
        panic!("never: {what}");
    }

    /// The node that has a valid lease and is not cut off. Panics if there are two.
    fn leader(&self) -> Option<usize> {
        let leads = |host: &Host| {
            matches!(host.node.leader(self.now, None).valid, Validity::Yes(_)) && !host.cut
        };
        let mut leaders = (0..self.hosts.len()).filter(|at| leads(&self.hosts[*at]));
        let leader = leaders.next();
        assert_eq!(leaders.next(), None, "one leader at most");
        leader
    }

    fn voters(&self, at: usize) -> List<u8> {
        Self::numbers_of(self.hosts[at].node.voters(self.now).iter().map(|it| it.address))
    }

    /// The numbers of the hosts with these addresses, in ascending order.
    fn numbers_of(addresses: impl Iterator<Item = Address>) -> List<u8> {
        let mut hosts: List<u8> = addresses.map(|it| it.octets()[15]).collect();
        hosts.sort_unstable();
        hosts
    }

    /// Cuts off all voters, and waits until the other nodes have noticed.
    fn lose_voters(&mut self) {
        let voters = self.voters(0);
        for host in &mut self.hosts {
            host.cut = voters.contains(&host.number());
        }
        self.run(20_000);
    }

    fn remove(&mut self, at: usize) -> Host {
        self.hosts.remove(at)
    }

    fn has_event(&self, is_wanted: fn(&Event) -> bool) -> bool {
        self.hosts.iter().any(|host| host.events.iter().any(is_wanted))
    }

    fn next_ping_has_announcement(&mut self, at: usize) -> bool {
        let node = &mut self.hosts[at].node;
        let mut buffer = [0; MTU_BYTES];
        loop {
            self.now = self.now.max(node.poll_timeout().unwrap());
            node.handle_timeout(self.now);
            while let Some(Transmit { len, .. }) = node.poll_transmit(self.now, &mut buffer) {
                let datagram = wire::read(&buffer[..len]).unwrap();
                let has = |kind| datagram.has(kind);
                // Only a ping without a hello counts, because each hello comes with an announcement.
                if has(kind::PING) && !has(kind::HELLO) {
                    return has(kind::BEACON);
                }
            }
        }
    }

    /// The first node asks for a transfer of the leadership to the node `at`. No time passes.
    fn transfer_to(&mut self, at: usize) {
        let to = self.hosts[at].node.council().me().id;
        self.hosts[0].node.ask(self.now, LeaderRequest::Transfer { to }).unwrap();
    }

    /// The first node leads, and transfers its leadership to the node `to` without a check of the disks.
    fn transfer_at_once(&mut self, to: u64) {
        let node = &mut self.hosts[0].node;
        let clocks = node.protocols.clocks(self.now);
        node.protocols.council.transfer(&clocks, to).unwrap();
    }

    fn ask(&mut self, at: usize, request: LeaderRequest) -> Reply {
        let token = self.hosts[at].node.ask(self.now, request).unwrap();
        self.await_reply(at, token)
    }

    fn await_reply(&mut self, at: usize, token: Token) -> Reply {
        loop {
            let reply = self.hosts[at].node.reply(self.now, token);
            if !matches!(reply, Reply::Pending(_)) {
                return reply;
            }
            self.run(10);
        }
    }
}
