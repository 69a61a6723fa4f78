//! Starts and stops nodes, and tells them to join, to leave, or to change their tags.

use std::collections::VecDeque;
use std::rc::Rc;

use midge::council::Constants;
use midge::seal::SESSION_BYTES;
use midge::wire::PROTOCOL;
use midge::{Config, Incarnation, Instant, NodeId};

use super::Micros;
use super::faulty::{Fault, Faulty};
use super::later::{Build, Later};
use super::machine::{self, Capacity};
use super::process::{HostId, Meter, Process, ProcessId, Slow};
use super::sealing::{KEY, keyring_of};
use super::truth::BoundedClock;
use super::world::{CLUSTERS, World};

/// The Unix time when virtual time is 0, in milliseconds.
pub(crate) const UNIX_START_MS: u64 = 1_750_000_000_000;

/// The source of a node's epoch.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Epoch {
    /// The wall clock.
    Clock,
    /// A wall clock that is behind by this many milliseconds.
    Behind(u64),
    /// The node has no clock.
    Zero,
}

/// How a node founds a council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Founds {
    Never,
    /// `--bootstrap`.
    Alone,
    /// `--bootstrap-members` with these hosts.
    With(&'static [HostId]),
    /// `--bootstrap-cmd`.
    ByClaim,
}

/// How a node is started.
#[derive(Clone, Debug)]
pub(crate) struct Start {
    /// The index of the cluster's name in `CLUSTERS`.
    pub(crate) cluster: u8,
    pub(crate) seeds: Vec<HostId>,
    pub(crate) founds: Founds,
    /// Those of a council that the node founds.
    pub(crate) constants: Constants,
    /// `--keep-vote`: a record from another address keeps its id.
    pub(crate) keeps_vote: bool,
    pub(crate) requires_clock: bool,
    /// Each byte of the node's key, if the cluster is sealed; `None` = it has no key.
    pub(crate) key: Option<u8>,
    /// The highest protocol that the node says it speaks.
    pub(crate) protocol: u8,
    pub(crate) epoch: Epoch,
    /// The start of the node's name. With `web-`, the node on host 3 has the name `web-n3`.
    pub(crate) name_prefix: &'static str,
    pub(crate) tags: &'static str,
    /// The size of the member table; `None` = the `capacity` in the `Rules` of the scenario.
    pub(crate) capacity: Option<Capacity>,
    /// The rule that the node breaks on purpose.
    pub(crate) fault: Option<Fault>,
    /// The version of the program.
    pub(crate) build: Build,
}

impl Default for Start {
    fn default() -> Self {
        Self::with_seeds(&[])
    }
}

impl Start {
    /// A node with these seeds, in the first of the `CLUSTERS`.
    pub(crate) fn with_seeds(seeds: &[HostId]) -> Self {
        Self {
            cluster: 0,
            seeds: seeds.to_vec(),
            founds: Founds::Never,
            constants: Constants::DEFAULT,
            keeps_vote: false,
            requires_clock: false,
            key: Some(KEY),
            protocol: PROTOCOL,
            epoch: Epoch::Clock,
            name_prefix: "",
            tags: "",
            capacity: None,
            fault: None,
            build: Build::This,
        }
    }
}

impl World {
    /// Starts a node on a host, and lets it join through its seeds.
    pub(crate) fn start(&mut self, host: HostId, start: &Start) -> ProcessId {
        let process = self.processes.len();
        let unix_ms = UNIX_START_MS + self.now / 1_000;
        let epoch = match start.epoch {
            Epoch::Clock => unix_ms,
            Epoch::Behind(ms) => unix_ms.saturating_sub(ms),
            Epoch::Zero => 0,
        };
        let name = format!("{}n{host}", start.name_prefix);
        let mut config = Config::new(&name, self.address(host));
        config.cluster = CLUSTERS[usize::from(start.cluster)];
        config.id = NodeId::from_random(self.rng.next()).get();
        config.require_clock = start.requires_clock;
        config.protocol_high = start.protocol;
        config.epoch = epoch;
        config.tags = start.tags;
        config.lifeguard = self.rules.lifeguard;
        config.period_ms = self.rules.period_ms;
        config.eligible_after_ms = self.rules.eligible_after_ms;
        let kept = self.hosts[host].disk.kept.clone();
        if let Some((record, written_on)) = &kept {
            config.record = Some(record);
            if *written_on == host || start.keeps_vote {
                config.id = record.node;
            }
        }
        let mut entropy = [0; 32];
        for chunk in entropy.as_chunks_mut().0 {
            *chunk = self.rng.next().to_le_bytes();
        }
        let node_seed = self.rng.next();
        // A monotonic clock starts at any value, and often at 0.
        let clock_start = if self.rng.below(2) == 0 { 0 } else { self.between(0, 1 << 50) };
        let drift = u64::from(self.rules.drift_ppm);
        let drift_ppm =
            if drift == 0 { 0 } else { self.between(0, 2 * drift) as i64 - drift as i64 };
        let bounded_clock = match &self.rules.council {
            Some(equipment) => BoundedClock::random(&mut self.rng, equipment),
            None => BoundedClock::default(),
        };
        let capacity = start.capacity.unwrap_or(self.rules.capacity);
        let mut node = machine::reuse_or_create(capacity);
        if let Some(fault) = start.fault {
            node = Box::new(Faulty::new(node, fault));
        }
        node = match start.build {
            Build::This => node,
            later => Box::new(Later::new(node, later, Rc::clone(&self.received_later))),
        };
        if let Some((sealing, key)) = self.sealing.zip(start.key) {
            let mut session = [0; SESSION_BYTES];
            session[..8].copy_from_slice(&self.rng.next().to_le_bytes());
            node.set_keys(keyring_of(key), sealing, session);
        }
        node.init(&config, entropy, node_seed, Instant::from_micros(clock_start))
            .expect("the simulator's configuration is valid");
        #[cfg(feature = "mutants")]
        if let Some(rule) = self.rules.mutant {
            node.seat_mut().set_rules(midge::council::Rules::without(rule));
        }
        self.processes.push(Process {
            host,
            address: config.advertise,
            cluster: start.cluster,
            capacity,
            node: Some(node),
            leaving: false,
            stopping: false,
            paused: false,
            disturbed: false,
            partial: false,
            faulty: start.fault.is_some(),
            build: start.build,
            slow: None,
            inbox: VecDeque::new(),
            started: self.now,
            clock_start,
            drift_ppm,
            bounded_clock,
            was_due_again: false,
            wake_at: None,
            wake_token: 0,
            incarnations: Vec::new(),
            seen: Vec::new(),
            live_sum: 0,
            suspects: 0,
            next_scan: 0,
            digest: 0,
            view: 0,
            meter: Meter::default(),
            portrait: String::new(),
        });
        self.running += 1;
        self.hosts[host].running.push(process);
        self.hosts[host].clusters |= 1 << start.cluster;
        self.note_start(process, epoch);
        self.hosts[host].start = start.clone();
        for &seed in &start.seeds {
            self.join(process, seed);
        }
        let list = if let Founds::With(hosts) = start.founds { hosts } else { &[] };
        let list: Vec<_> = list.iter().map(|it| self.address(*it)).collect();
        let begun = self.call(process, |node, now| match start.founds {
            Founds::Never => Ok(()),
            Founds::Alone => node.found(now, start.constants),
            Founds::With(_) => node.found_with(now, &list, start.constants),
            Founds::ByClaim => node.found_by_claim(now, start.constants),
        });
        assert_eq!(begun, Some(Ok(())), "the simulator's configuration is valid");
        process
    }

    fn note_start(&mut self, process: ProcessId, epoch: u64) {
        let host = self.processes[process].host;
        self.trace.number(self.now);
        self.trace.number(host as u64);
        self.note(host, format_args!("starts (p{process}, epoch {epoch})"));
        let own = Incarnation { epoch, refutation: 0 };
        self.processes[process].incarnations.push(own);
        self.hosts[host].incarnation = self.hosts[host].incarnation.max(own);
        self.start_live_sum(process);
        self.changed = true;
    }

    /// Lets a node join through a host.
    pub(crate) fn join(&mut self, process: ProcessId, seed: HostId) {
        let seed = self.address(seed);
        let now = self.read_clocks(process);
        if let Some(node) = &mut self.processes[process].node {
            node.join(now, seed).expect("a host's address is usable, and the seeds are few");
        }
        self.run_driver(process, None);
    }

    /// Lets a node leave. Its process stops when it has left.
    pub(crate) fn leave(&mut self, process: ProcessId) {
        let now = self.read_clocks(process);
        let host = self.processes[process].host;
        self.processes[process].leaving = true;
        self.changed = true;
        self.note(host, format_args!("is told to leave"));
        if let Some(node) = &mut self.processes[process].node {
            node.leave(now);
        }
        self.run_driver(process, None);
    }

    /// Changes the tags of a node.
    pub(crate) fn set_tags(&mut self, process: ProcessId, tags: &str) {
        let now = self.clock(process);
        if let Some(node) = &mut self.processes[process].node {
            node.set_tags(now, tags).expect("the simulator's tags are valid");
        }
        self.run_driver(process, None);
    }

    /// Stops a process at once, because it crashes, or because its node has left the cluster.
    pub(crate) fn stop(&mut self, process: ProcessId) {
        let Process { host, capacity, faulty, build, .. } = self.processes[process];
        let Some(node) = self.processes[process].node.take() else { return };
        self.running -= 1;
        self.judge.forget(process);
        self.locks.open.retain(|it| it.process != process);
        let epoch = self.processes[process].incarnations.last().map_or(0, |own| own.epoch);
        for (_, at) in self.hosts[host].left.iter_mut().filter(|(life, _)| life.epoch == epoch) {
            *at = self.now.min(*at);
        }
        self.hosts[host].disk.cut_power(&mut self.rng);
        self.forget_view(process);
        self.totals.add(&node.stats());
        // A node that has known a leader would report its loss after the next start.
        if !faulty && build == Build::This && self.rules.council.is_none() {
            machine::keep_for_reuse(capacity, node);
        }
        self.hosts[host].running.retain(|&p| p != process);
        self.processes[process].seen = Vec::new();
        self.processes[process].inbox = VecDeque::new();
        self.changed = true;
        self.trace.number(self.now);
        self.note(host, format_args!("stops (p{process})"));
    }

    /// Pauses a process as SIGSTOP does. Its socket still receives datagrams.
    pub(crate) fn pause(&mut self, process: ProcessId) {
        self.processes[process].paused = true;
        self.processes[process].disturbed = true;
        self.processes[process].wake_token += 1;
        self.processes[process].wake_at = None;
        self.changed = true;
    }

    /// Resumes a paused process. It reads all waiting datagrams at once. At random, it handles its timers before or
    /// after the datagrams.
    pub(crate) fn resume(&mut self, process: ProcessId) {
        self.processes[process].paused = false;
        self.changed = true;
        let wake_first = self.rng.below(2) == 0;
        if wake_first {
            self.wake(process);
        }
        while let Some((from, bytes)) = self.processes[process].inbox.pop_front() {
            self.deliver(process, from, &bytes);
            self.spare.push(bytes);
        }
        if !wake_first {
            self.wake(process);
        }
    }

    /// Lets the clocks of a paused process have stood still for this time, as when its whole machine was paused. With
    /// `is_reported`, the node learns of that before anything else. Call [`resume`](Self::resume) next.
    pub(crate) fn rewind(&mut self, process: ProcessId, span: Micros, is_reported: bool) {
        self.processes[process].started += span;
        let (now, unix_ms) = (self.read_clocks(process), UNIX_START_MS + self.now / 1_000);
        if let Some(node) = self.processes[process].node.as_mut().filter(|_| is_reported) {
            node.seat_mut().handle_unix_time(now, unix_ms);
            node.handle_disruption(now);
        }
    }

    /// Makes a process slow in phases. For 20 to 40 s, it reads its datagrams 5 to 20 s late. For the next 20 to 40 s,
    /// it reads them at once, and so on.
    pub(crate) fn slow_down(&mut self, process: ProcessId) {
        self.processes[process].disturbed = true;
        self.processes[process].slow = Some(Slow { phase_end: self.now, ..Slow::default() });
    }
}
