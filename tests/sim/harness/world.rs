//! Virtual time, and the drivers of the nodes.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

use midge::council::Rule;
use midge::limits::MTU_BYTES;
use midge::rng::Rng;
use midge::seal::Sealing;
use midge::wire::{self, kind};
use midge::{Address, Event, Instant, Reject};

use super::dialect::Received;
use super::digests::Digests;
use super::hostile::Recording;
use super::judge::Judge;
use super::locking::Requests;
use super::machine::Capacity;
use super::net::{Net, between};
use super::process::{Host, HostId, Process, ProcessId, SOCKET_DATAGRAMS};
use super::queue::{Action, Queue};
use super::sealing::{Keys, decrypt};
use super::store::Store;
use super::trace::{Detail, Trace, describe_datagram};
use super::truth::Equipment;
use super::view::Totals;
use super::{Micros, SECOND};

/// The port of every node.
pub(crate) const PORT: u16 = 6434;

/// The names of the clusters on the network.
pub(crate) const CLUSTERS: [&str; 2] = ["fleet", "other"];

/// The most datagrams that a node may send during one call of [`World::run_driver`].
const DATAGRAMS_PER_STEP: u32 = 256;

/// How late a process can wake up, in microseconds. On a real machine, the kernel rounds timers up, and may run other
/// processes first.
const LATE_US: u32 = 2_000;

/// The description of a broken rule.
#[derive(Clone, Debug)]
pub(crate) struct Violation(pub(crate) String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The rules of a scenario, and the configuration of its nodes.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    pub(crate) capacity: Capacity,
    pub(crate) ipv6: bool,
    pub(crate) lifeguard: bool,
    pub(crate) period_ms: u32,
    /// How long a node must have been a member before a healthy voter gives way to it.
    pub(crate) eligible_after_ms: u32,
    /// If `true`, no node may declare a healthy, reachable node failed. If `false`, the simulator only counts these
    /// cases.
    pub(crate) no_false_failures: bool,
    /// Whether there is an attacker. If there is none, nodes must not send datagrams to addresses that no host has.
    pub(crate) hostile: bool,
    /// How often the simulator compares the whole member table of a node with the events of that node.
    pub(crate) scan_every: Micros,
    /// Whether the simulator also compares the table with the events after each step that has changed the table.
    pub(crate) scan_changes: bool,
    /// How much faster or slower than true time a monotonic clock can run, in millionths.
    pub(crate) drift_ppm: u32,
    pub(crate) keys: Keys,
    /// The bounded clocks and the disks; `None`: the scenario has no council.
    pub(crate) council: Option<Equipment>,
    /// The rule of the council that all nodes break. This needs the feature `mutants`.
    pub(crate) mutant: Option<Rule>,
}

impl Default for Rules {
    fn default() -> Self {
        Self {
            capacity: Capacity::Shipped,
            ipv6: false,
            lifeguard: true,
            period_ms: 1_000,
            eligible_after_ms: 30_000,
            no_false_failures: true,
            hostile: false,
            scan_every: SECOND,
            scan_changes: true,
            drift_ppm: 0,
            keys: Keys::BySeed,
            council: None,
            mutant: None,
        }
    }
}

/// Shows the progress of a run.
pub(crate) type Watcher = Box<dyn FnMut(&World)>;

/// The whole simulated world.
pub(crate) struct World {
    pub(crate) now: Micros,
    pub(crate) rng: Rng,
    pub(crate) net: Net,
    /// A copy of `net` from before each removal of its [walls](Net::block), with the time of the removal. A node may
    /// declare another one failed because of a wall that was removed a short time ago.
    pub(crate) past_nets: Vec<(Micros, Net)>,
    pub(crate) rules: Rules,
    /// Whether new nodes accept only sealed datagrams, or also plain ones; `None`: new nodes have no key.
    pub(crate) sealing: Option<Sealing>,
    pub(crate) hosts: Vec<Host>,
    pub(crate) processes: Vec<Process>,
    pub(crate) trace: Trace,
    pub(crate) totals: Totals,
    /// The datagrams that an attacker has recorded, if there is one.
    pub(crate) recording: Option<Recording>,
    /// How many datagrams and bytes an attacker has sent.
    pub(crate) injected: (u64, u64),
    pub(crate) judge: Judge,
    pub(crate) store: Store,
    pub(crate) locks: Requests,
    /// How many sections and fields of a future protocol version the nodes have received in total. `dialect.rs` invents
    /// this version for tests.
    pub(crate) received_later: Rc<Cell<Received>>,
    /// How many events of each kind the nodes have reported in total.
    pub(crate) events: BTreeMap<&'static str, u64>,
    /// Whether a node has changed since the simulator last checked that the nodes agree on the members.
    pub(crate) changed: bool,
    pub(crate) violation: Option<Violation>,
    /// Shows the progress of the run from time to time, if a person watches it.
    pub(crate) watcher: Option<Watcher>,
    next_watch: Micros,
    /// The digest of each running node, and the simulator's own hash of the live members that the node knows.
    pub(crate) digests: Digests,
    /// The number of running processes.
    pub(crate) running: u64,
    pub(crate) queue: Queue,
    /// The buffers of datagrams that were handled. New datagrams use them again.
    pub(crate) spare: Vec<Vec<u8>>,
    buffer: Box<[u8; MTU_BYTES]>,
}

impl World {
    /// An empty world.
    pub(crate) fn new(seed: u64, rules: Rules) -> Self {
        Self {
            now: SECOND,
            rng: Rng::new(seed),
            net: Net::default(),
            past_nets: Vec::new(),
            sealing: rules.keys.of(seed),
            rules,
            hosts: Vec::new(),
            processes: Vec::new(),
            trace: Trace::new(Detail::from_environment()),
            totals: Totals::default(),
            recording: None,
            injected: (0, 0),
            judge: Judge::default(),
            store: Store::default(),
            locks: Requests::default(),
            received_later: Rc::default(),
            events: BTreeMap::new(),
            changed: true,
            violation: None,
            watcher: None,
            next_watch: 0,
            digests: Digests::default(),
            running: 0,
            queue: Queue::default(),
            spare: Vec::new(),
            buffer: Box::new([0; MTU_BYTES]),
        }
    }

    /// Adds hosts without nodes. Returns the first one.
    pub(crate) fn add_hosts(&mut self, count: usize) -> HostId {
        let first = self.hosts.len();
        self.hosts.resize_with(first + count, Host::default);
        first
    }

    /// The address of a host.
    pub(crate) fn address(&self, host: HostId) -> Address {
        let [_, a, b, c] = (host as u32 + 1).to_be_bytes();
        if self.rules.ipv6 {
            Address::v6([0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, a, b, c], PORT)
        } else {
            Address::v4([10, a, b, c], PORT)
        }
    }

    /// The host with this address; `None` if no host has it.
    pub(crate) fn host_of(&self, address: Address) -> Option<HostId> {
        let [.., a, b, c] = *address.octets();
        let host = (u32::from_be_bytes([0, a, b, c]) as usize).checked_sub(1)?;
        (host < self.hosts.len() && self.address(host) == address).then_some(host)
    }

    /// A number in `low..=high`.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        between(&mut self.rng, low, high)
    }

    /// The reading of the monotonic clock of a process.
    pub(crate) fn clock(&self, process: ProcessId) -> Instant {
        Instant::from_micros(self.processes[process].clock(self.now))
    }

    /// Schedules the arrival of a datagram.
    pub(crate) fn enqueue(&mut self, at: Micros, host: HostId, from: Address, bytes: &[u8]) {
        let mut copy = self.spare.pop().unwrap_or_default();
        copy.clear();
        copy.extend_from_slice(bytes);
        self.queue.push(at, Action::Arrive { host, from, bytes: copy });
    }

    /// Runs step by step until `done` returns `true`. Returns `false` if `deadline` comes first.
    pub(crate) fn run_until(
        &mut self,
        deadline: Micros,
        mut done: impl FnMut(&mut Self) -> bool,
    ) -> Result<bool, Violation> {
        if done(self) {
            return Ok(true);
        }
        while let Some((at, action)) = self.queue.pop(deadline) {
            self.advance_to(at);
            self.run_action(action);
            self.watch();
            if let Some(violation) = self.violation.take() {
                return Err(violation);
            }
            if done(self) {
                return Ok(true);
            }
        }
        self.advance_to(deadline);
        self.violation.take().map_or(Ok(false), Err)
    }

    /// Checks the leaders, then advances the time to `at`. If `at` is in the past, the time stays as it is.
    fn advance_to(&mut self, at: Micros) {
        let now = self.now.max(at);
        self.judge_leaders(now);
        self.totals.node_us += (now - self.now) * self.running;
        self.now = now;
    }

    /// Runs the simulation for the time `span`.
    pub(crate) fn run_for(&mut self, span: Micros) -> Result<(), Violation> {
        self.run_until(self.now + span, |_| false).map(|_| ())
    }

    fn watch(&mut self) {
        if self.now >= self.next_watch {
            self.next_watch = self.now + SECOND / 10;
            if let Some(mut watcher) = self.watcher.take() {
                watcher(self);
                self.watcher = Some(watcher);
            }
        }
    }

    fn run_action(&mut self, action: Action) {
        match action {
            Action::Arrive { host, from, bytes } => self.arrive(host, from, bytes),
            Action::Read { process, from, bytes } => self.read(process, from, bytes),
            Action::Written { process, change } => self.finish_write(process, change),
            Action::Call { process, call, is_awaited } => {
                self.serve_call(process, &call, is_awaited)
            }
            Action::Answer { process, entry } => self.answer_call(process, entry),
            Action::Wake { process, token } => {
                if self.processes[process].wake_token == token {
                    self.processes[process].wake_at = None;
                    self.wake(process);
                }
            }
        }
    }

    fn arrive(&mut self, host: HostId, from: Address, bytes: Vec<u8>) {
        let readers = self.hosts[host].running.len() as u32;
        if readers == 0 {
            self.spare.push(bytes);
            return;
        }
        // If several nodes have the same address, a random one of them gets the datagram.
        let process = self.hosts[host].running[self.rng.below(readers) as usize];
        let reader = &mut self.processes[process];
        let delay = match &mut reader.slow {
            Some(slow) if !reader.paused => slow.delay_at(self.now, &mut self.rng),
            _ => 0,
        };
        if delay > 0 {
            self.queue.push(self.now + delay, Action::Read { process, from, bytes });
        } else {
            self.read(process, from, bytes);
        }
    }

    /// Lets a process read a datagram. While the process is paused, the datagram waits in its socket.
    fn read(&mut self, process: ProcessId, from: Address, bytes: Vec<u8>) {
        let reader = &mut self.processes[process];
        if !reader.paused {
            self.deliver(process, from, &bytes);
            self.spare.push(bytes);
        } else if reader.inbox.len() < SOCKET_DATAGRAMS {
            reader.inbox.push_back((from, bytes));
        }
    }

    pub(crate) fn deliver(&mut self, process: ProcessId, from: Address, bytes: &[u8]) {
        let now = self.read_clocks(process);
        let Some(node) = &mut self.processes[process].node else { return };
        // A node that has left returns no error, but ignores the datagram. So `judge_seal` does not check the datagram.
        let has_left = node.has_left();
        let outcome = node.handle_datagram(now, from, bytes);
        self.totals.rejected += u64::from(outcome.is_err());
        let Process { host, address: own, .. } = self.processes[process];
        self.trace.number(self.now);
        self.trace.number(host as u64);
        self.trace.bytes(bytes);
        // 99 means that the node has returned no error.
        self.trace.number(outcome.map_or_else(|reject| reject.index() as u64, |()| 99));
        self.trace.line(self.now, [host, self.host_of(from).unwrap_or(host)], |out| {
            use fmt::Write;
            write!(out, "n{host} <- {from} {}", describe_datagram(&decrypt(own, bytes)))?;
            outcome.map_or_else(|reject| write!(out, " {reject}"), |()| Ok(()))
        });
        if outcome.is_ok() && !has_left {
            self.judge_seal(process, from, bytes);
        }
        let unproven = outcome == Err(Reject::Unproven);
        self.run_driver(process, unproven.then_some((from, bytes.len())));
    }

    pub(crate) fn wake(&mut self, process: ProcessId) {
        let now = self.read_clocks(process);
        let Some(node) = &mut self.processes[process].node else { return };
        node.handle_timeout(now);
        self.count_wake(process);
        self.run_driver(process, None);
        let Some(node) = &self.processes[process].node else { return };
        // One part of a node may give work to another one, which has had its turn.
        let is_due = node.poll_timeout().is_some_and(|at| at <= now);
        if std::mem::replace(&mut self.processes[process].was_due_again, is_due) && is_due {
            self.fail(process, "it is due again right after a wake-up");
        }
    }

    /// Does the work of a driver after each call to a node: sends the node's datagrams, reads its events, and schedules
    /// its next wake-up.
    ///
    /// If the node has just received a datagram of an unverified sender, `unproven` has the source address and the
    /// length of this datagram. All answers to this address together must not be longer than the datagram. This is not
    /// checked in a sealed cluster: there, the node may answer with a hello, which may be longer.
    pub(crate) fn run_driver(&mut self, process: ProcessId, unproven: Option<(Address, usize)>) {
        let now = self.read_clocks(process);
        let mut sent = 0;
        let mut answered_bytes = 0;
        while let Some(node) = &mut self.processes[process].node {
            let Some(transmit) = node.poll_transmit(now, &mut self.buffer) else { break };
            sent += 1;
            let is_answer = unproven.is_some_and(|(from, _)| from == transmit.to)
                && self.sealing.is_none()
                && !is_for_another_part(&self.buffer[..transmit.len]);
            if is_answer {
                answered_bytes += transmit.len;
            }
            if sent > DATAGRAMS_PER_STEP || transmit.len > MTU_BYTES || transmit.len == 0 {
                self.fail(process, "it sends too many datagrams, or one of a wrong length");
                return;
            }
            let mut bytes = self.spare.pop().unwrap_or_default();
            bytes.clear();
            bytes.extend_from_slice(&self.buffer[..transmit.len]);
            self.send(process, transmit.to, &bytes);
            self.spare.push(bytes);
        }
        if self.rules.council.is_some() {
            // In `poll_transmit`, a leader also carries out its own requests. They may change its record.
            self.persist(process);
            self.call_store(process);
            self.note_role(process);
            self.judge_locks(process);
        }
        if unproven.is_some_and(|(_, received)| answered_bytes > received) {
            self.fail(process, "it answers an unverified sender with more bytes than it got");
        }
        self.take_events(process);
        self.schedule(process);
    }

    fn take_events(&mut self, process: ProcessId) {
        let mut member_changed = false;
        while let Some(node) = &mut self.processes[process].node {
            let Some(event) = node.poll_event() else { break };
            member_changed |= matches!(event, Event::Member { .. });
            self.take_event(process, event);
        }
        self.inspect(process, member_changed);
        let now = self.clock(process);
        let entry = &mut self.processes[process];
        let is_stopping = entry.stopping;
        let is_done = entry
            .node
            .as_mut()
            .is_some_and(|node| node.has_left() || is_stopping && node.may_stop(now));
        if is_done {
            let seat = entry.node.as_ref().map(|it| it.seat());
            let has_kept = seat.map(|it| (it.has_kept_vote(), it.has_kept_claim()));
            self.hosts[entry.host].has_kept = has_kept.unwrap_or_default();
            self.stop(process);
        }
    }

    /// Schedules the next wake-up of a process, and cancels the one that was scheduled before.
    fn schedule(&mut self, process: ProcessId) {
        let entry = &mut self.processes[process];
        let Some(node) = &entry.node else { return };
        if entry.paused {
            return;
        }
        let at = node.poll_timeout().map(|due| entry.when(due.as_micros()).max(self.now));
        if at == entry.wake_at {
            return;
        }
        entry.wake_at = at;
        entry.wake_token += 1;
        let token = entry.wake_token;
        if let Some(at) = at {
            // A process wakes up late, but never early.
            let late = u64::from(self.rng.below(LATE_US + 1));
            self.queue.push(at + late, Action::Wake { process, token });
        }
    }
}

/// Whether a datagram is for the council, locks or messages. It is then no answer to an unverified sender, because
/// these parts get nothing from such a sender.
fn is_for_another_part(bytes: &[u8]) -> bool {
    let datagram = wire::read(bytes);
    datagram.is_ok_and(|it| it.sections().of_part(kind::LOCK_REQUEST..=u8::MAX).next().is_some())
}
