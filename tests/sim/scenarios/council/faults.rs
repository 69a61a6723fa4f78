//! Random faults in random order. After their end, the council must work again.

use super::{cluster_with_council, council_rules, locks, messages};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{
    Capacity, Equipment, HostId, MS, Micros, Rules, SECOND, Start, Violation, World,
};
use crate::runner::{Outcome, Params, Report, Scenario};
use crate::scenarios::{cluster_size, ms};

/// Only the faults: no program uses locks or messages.
pub(crate) const FAULTS: Scenario = Scenario {
    name: "council_faults",
    seeds: 300,
    nodes: 7,
    run: |params| faults(params, Capacity::Shipped, None),
};

/// Programs use locks during the faults.
pub(crate) const LOCKS: Scenario = Scenario {
    name: "council_locks",
    seeds: 100,
    run: |params| faults(params, Capacity::Locking, Some(Box::new(locks::Programs::default()))),
    ..FAULTS
};

/// Programs send requests to the leader during the faults.
pub(crate) const MESSAGES: Scenario = Scenario {
    name: "council_messages",
    seeds: 100,
    run: |params| {
        faults(params, Capacity::Messaging, Some(Box::new(messages::Programs::default())))
    },
    ..FAULTS
};

/// What programs do during the faults.
pub(crate) trait Programs {
    /// Runs the cluster until this time.
    fn run_until(&mut self, world: &mut World, until: Micros) -> Result<(), Violation>;

    /// After the faults, waits until all requests of the programs have ended.
    fn finish(&mut self, world: &mut World) -> Result<(), Violation>;

    /// The number of locks or answers that the programs got, with the name of the figure.
    fn figure(&self) -> (&'static str, u64);
}

/// The number of faults in a run.
const FAULTS_PER_RUN: u32 = 60;

/// The kinds of faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// A node crashes and restarts later.
    Crash,
    /// The leader crashes and restarts later.
    CrashLeader,
    /// All nodes crash and restart.
    Blackout,
    /// A process is paused for a while, right after a client asked it for a lease.
    Pause,
    /// Walls, which drop all datagrams between groups of hosts, change or disappear.
    Walls,
    /// The network loses, duplicates and delays more datagrams than before, or fewer.
    Weather,
    /// A bounded clock has no reading for a while.
    Clock,
    /// A node learns that its machine was paused, cloned or restored.
    Disrupt,
    /// A disk stalls for a while.
    Stall,
    /// The leader transfers its leadership.
    Transfer,
    /// A node leaves, and comes back later.
    Leave,
    /// A node stops and comes back later, with its vote. A node without a disk leaves instead.
    PlannedStop,
    /// A client asks the leader for a lease.
    Ask,
}

/// How often each fault happens, as a weight for each of three kinds of runs. Three kinds find more violations than
/// one.
const WEIGHTS: [(Fault, [u32; 3]); 13] = [
    (Fault::Crash, [2, 8, 0]),
    (Fault::CrashLeader, [2, 6, 0]),
    (Fault::Blackout, [0, 1, 1]),
    (Fault::Pause, [2, 8, 4]),
    (Fault::Walls, [4, 0, 10]),
    (Fault::Weather, [2, 0, 6]),
    (Fault::Clock, [2, 1, 0]),
    (Fault::Disrupt, [1, 1, 0]),
    (Fault::Stall, [1, 2, 0]),
    (Fault::Transfer, [2, 4, 8]),
    (Fault::Leave, [1, 2, 2]),
    (Fault::PlannedStop, [1, 2, 1]),
    (Fault::Ask, [4, 8, 8]),
];

/// The clocks and disks of a cluster, which depend on the seed. In every third run, half of the hosts have no disk.
fn equipment(seed: u64) -> Equipment {
    let diskless = if seed.is_multiple_of(3) { 2 } else { 0 };
    let plain = Equipment { diskless, ..Equipment::default() };
    match seed % 4 {
        // There are no bounded clocks.
        0 => Equipment { window_us: 0, ..plain },
        // The bounded clocks have wide windows.
        1 => Equipment { window_us: 200 * MS, ..plain },
        // The bounded clocks are wrong by up to 3 s. So only the monotonic clocks can prevent two leaders.
        2 => Equipment { error_us: 3 * SECOND, ..plain },
        _ => plain,
    }
}

fn faults(params: Params, capacity: Capacity, programs: Option<Box<dyn Programs>>) -> Outcome {
    let equipment = equipment(params.seed);
    // The bounded clocks of the first nodes are right. Those of nodes that start later may be wrong.
    let rules = council_rules(Equipment { error_us: 0, ..equipment });
    let mut world = cluster_with_council(params, Rules { capacity, ..rules })?;
    world.rules.council = Some(equipment);
    let mut run = Run { world, count: cluster_size(params), ends: Vec::new(), programs };
    let kind = run.world.rng.below(3) as usize;
    for _ in 0..FAULTS_PER_RUN {
        let fault = run.choose_fault(kind);
        run.start_fault(fault)?;
        let longest = if run.world.rng.below(2) == 0 { 500 * MS } else { 6 * SECOND };
        let pause = run.world.between(MS, longest);
        run.run_for(pause)?;
    }
    run.end()
}

/// The end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// A node starts on this host.
    Start(HostId),
    /// This paused process runs again.
    Resume(usize),
    /// The bounded clock of this process has readings again.
    RestoreClock(usize),
}

struct Run {
    world: World,
    count: usize,
    ends: Vec<(Micros, End)>,
    programs: Option<Box<dyn Programs>>,
}

impl Run {
    fn choose_fault(&mut self, kind: usize) -> Fault {
        let all = WEIGHTS.iter().map(|(_, weights)| weights[kind]).sum();
        let mut at = self.world.rng.below(all);
        for (fault, weights) in WEIGHTS {
            if at < weights[kind] {
                return fault;
            }
            at -= weights[kind];
        }
        Fault::Ask
    }

    /// Runs the cluster for this time. Ends each fault at the time that is set for its end.
    fn run_for(&mut self, span: Micros) -> Result<(), Violation> {
        let until = self.world.now + span;
        self.ends.sort_unstable();
        while let Some(&(at, end)) = self.ends.first().filter(|(at, _)| *at <= until) {
            self.ends.remove(0);
            self.run_until(at)?;
            self.end_fault(end);
        }
        self.run_until(until)
    }

    fn run_until(&mut self, until: Micros) -> Result<(), Violation> {
        match &mut self.programs {
            Some(programs) => programs.run_until(&mut self.world, until),
            None => self.world.run_until(until, |_| false).map(|_| ()),
        }
    }

    fn end_fault(&mut self, end: End) {
        match end {
            End::Start(host) => self.start(host),
            End::Resume(process) if self.world.processes[process].paused => {
                self.world.resume(process);
            }
            End::RestoreClock(process) => {
                let width = self.world.rules.council.map_or(0, |equipment| equipment.window_us);
                self.world.processes[process].bounded_clock.width_us = (width > 0).then_some(width);
            }
            End::Resume(_) => {}
        }
    }

    /// Starts a node on a host, if none runs there. Two other hosts are its seeds.
    fn start(&mut self, host: HostId) {
        if self.world.hosts[host].running.is_empty() {
            self.swap_disk(host);
            let seeds = [(host + 1) % self.count, (host + 2) % self.count];
            let start = Start { tags: "voter=keep", ..Start::with_seeds(&seeds) };
            self.world.start(host, &start);
        }
    }

    /// In half of the cases, swaps the disk of this host with the disk of another host on which no node runs. So a node
    /// restarts at the address of another one.
    fn swap_disk(&mut self, host: HostId) {
        let hosts = &mut self.world.hosts;
        let has_disk = |host: &HostId| hosts[*host].disk.kept.is_some();
        let is_free = |other: &HostId| hosts[*other].running.is_empty() && has_disk(other);
        let other = (0..self.count).find(|other| *other != host && is_free(other));
        if let Some(other) = other.filter(|_| has_disk(&host))
            && self.world.rng.below(2) == 0
        {
            let disk = std::mem::take(&mut hosts[host].disk);
            hosts[host].disk = std::mem::replace(&mut hosts[other].disk, disk);
        }
    }

    /// Lets a fault end after a random time between `shortest` and `longest`.
    fn end_later(&mut self, shortest: Micros, longest: Micros, end: End) {
        let at = self.world.now + self.world.between(shortest, longest);
        self.ends.push((at, end));
    }

    /// Returns a random healthy process.
    fn choose_process(&mut self) -> Option<usize> {
        let healthy: Vec<usize> = self.world.healthy().collect();
        let last = healthy.len().checked_sub(1)?;
        Some(healthy[self.world.between(0, last as u64) as usize])
    }

    /// Whether the host of a process has a disk, which keeps the record of the node.
    fn has_disk(&self, process: usize) -> bool {
        self.world.hosts[self.world.processes[process].host].disk.kept.is_some()
    }

    fn can_lose_vote(&mut self, process: usize) -> bool {
        let host = self.world.processes[process].host;
        self.world.voters(process) != [host] && self.world.is_council_complete()
    }

    /// Crashes a process. Its node restarts later.
    ///
    /// While the council is complete and has other voters, it can do without the vote of this node. Then a node without
    /// a disk loses its vote, and a node with a disk loses its vote in a quarter of the cases. At other times, a lost
    /// vote could leave the council without a quorum. So a node with a disk keeps its vote, and a node without a disk
    /// does not crash.
    fn crash(&mut self, process: usize) {
        let host = self.world.processes[process].host;
        let loses_vote = !self.has_disk(process) || self.world.rng.below(4) == 0;
        let loses_vote = loses_vote && self.can_lose_vote(process);
        if !self.has_disk(process) && !loses_vote {
            return;
        }
        self.world.stop(process);
        if loses_vote {
            self.world.lose_right_to_vote(host);
        }
        self.end_later(10 * MS, 12 * SECOND, End::Start(host));
    }

    /// Whether a process can leave without harm to the council. In a complete council, another node soon takes over its
    /// vote.
    ///
    /// But the only voter must not leave if it has no disk. A wall may keep it from finding a successor. Then it would
    /// come back without its vote, and nobody could be elected.
    fn can_leave(&mut self, process: usize) -> bool {
        let host = self.world.processes[process].host;
        self.world.is_council_complete()
            && (self.has_disk(process) || self.world.voters(process) != [host])
    }

    fn start_fault(&mut self, fault: Fault) -> Result<(), Violation> {
        let leader = self.world.leader();
        let Some(process) = self.choose_process() else { return Ok(()) };
        let host = self.world.processes[process].host;
        match fault {
            Fault::Crash => self.crash(process),
            Fault::CrashLeader => {
                if let Some(leader) = leader {
                    self.crash(leader);
                }
            }
            Fault::Blackout => {
                let healthy: Vec<usize> = self.world.healthy().collect();
                for process in healthy {
                    self.crash(process);
                }
            }
            Fault::Pause => {
                let process = leader.filter(|_| self.world.rng.below(2) == 0).unwrap_or(process);
                self.world.grant_client_lease(process, 300);
                self.world.pause(process);
                self.end_later(50 * MS, 15 * SECOND, End::Resume(process));
            }
            Fault::Walls => self.build_walls(),
            Fault::Weather => {
                let ppm = self.world.rng.below(4) * 70_000;
                // With walls and a loss of more than 14%, a healthy member may learn too late that it is suspected.
                // Then it cannot refute the suspicion in time, and is declared failed.
                self.world.rules.no_false_failures &= ppm <= 140_000;
                let net = &mut self.world.net;
                (net.loss_ppm, net.duplicate_ppm, net.late_ppm) = (ppm, ppm, ppm / 4);
                net.late_us = 10 * SECOND;
            }
            Fault::Clock => {
                self.world.processes[process].bounded_clock.width_us = None;
                self.end_later(100 * MS, 20 * SECOND, End::RestoreClock(process));
            }
            // A node without a disk gets a new id, and so loses its vote.
            Fault::Disrupt if self.has_disk(process) || self.can_lose_vote(process) => {
                self.world.disrupt(process);
            }
            Fault::Disrupt => {}
            Fault::Stall => {
                let until = self.world.now + self.world.between(MS, 10 * SECOND);
                self.world.hosts[host].disk.stalled_until = until;
            }
            Fault::Transfer => {
                if let Some(leader) = leader {
                    self.world.transfer(leader);
                }
            }
            Fault::PlannedStop if self.has_disk(process) => {
                self.world.stop_and_return(process);
                self.end_later(6 * SECOND, 12 * SECOND, End::Start(host));
            }
            Fault::Leave | Fault::PlannedStop if self.can_leave(process) => {
                self.world.leave(process);
                self.end_later(9 * SECOND, 20 * SECOND, End::Start(host));
            }
            Fault::Leave | Fault::PlannedStop => {}
            Fault::Ask => {
                let for_ms = self.world.rng.below(1_500);
                if let Some(leader) = leader {
                    self.world.grant_client_lease(leader, for_ms);
                }
            }
        }
        Ok(())
    }

    /// Builds random walls between random groups, or none in half of the cases.
    fn build_walls(&mut self) {
        let world = &mut self.world;
        world.heal();
        if world.rng.below(2) == 0 {
            return;
        }
        for host in 0..self.count {
            let group = world.rng.below(3) as u8;
            world.net.set_group(host, group);
        }
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0), (1, 2), (2, 1)] {
            if world.rng.below(2) == 0 {
                world.net.block(from, to);
            }
        }
    }

    /// Ends all faults, and waits until the council works again.
    fn end(mut self) -> Outcome {
        let mut report = Report::default();
        let Rules { council, .. } = self.world.rules;
        self.world.rules.council = council.map(|equipment| Equipment { error_us: 0, ..equipment });
        self.world.heal();
        self.world.net = crate::harness::Net::default();
        for (_, end) in std::mem::take(&mut self.ends) {
            self.end_fault(end);
        }
        for process in 0..self.world.processes.len() {
            self.world.processes[process].bounded_clock.error_us = 0;
            // A process that is still stopping would exit only after the restarts below, and then no node would run on
            // its host. So the scenario stops it at once.
            if self.world.processes[process].stopping {
                self.world.stop(process);
            }
        }
        // Stalled disks first complete their writes. This time does not count towards the limits below.
        let stalled = self.world.hosts.iter().map(|host| host.disk.stalled_until).max();
        self.world.run_until(stalled.unwrap_or(0) + SECOND / 10, |_| false)?;
        for host in 0..self.count {
            self.start(host);
        }
        let leader_us = self.world.await_leader("a leader after the faults", LEADER_WITHIN)?;
        report.figure("leader_ms", ms(leader_us));
        let voters_us = self.world.await_voters("all voters after the faults", VOTERS_WITHIN)?;
        report.figure("voters_ms", ms(voters_us));
        if let Some(programs) = &mut self.programs {
            programs.finish(&mut self.world)?;
            let (name, count) = programs.figure();
            report.figure(name, count);
        }
        // For a short time, earlier faults can still end a leadership. After that, the leader must stay the same.
        self.world.run_for(10 * SECOND)?;
        let leader = self.world.leader();
        self.world.run_for(20 * SECOND)?;
        if self.world.leader() != leader {
            return Err(self.world.council_violation("the leader changed without a fault"));
        }
        report.close(self.world)
    }
}
