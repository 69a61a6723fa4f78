//! Nodes leave at the worst moments: beside restarts, crashes and network outages, several at once, and while voters
//! change.

use midge::council::{Constants, Term, Version};

use super::council_rules;
use crate::harness::council::VOTERS_WITHIN;
use crate::harness::{Equipment, HostId, MS, Micros, ProcessId, SECOND, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};
use crate::scenarios::{ms, process_on};

/// A cluster grows and shrinks several times. At most a minority of the voters is lost without leaving, and at least
/// one node stays. So each time, one of the nodes that stay has to lead.
pub(crate) const SCALING: Scenario =
    Scenario { name: "council_scaling", seeds: 300, nodes: 7, run: scale };

const ROUNDS: usize = 4;

/// Nodes that leave wait for 30 s. That is enough for two outages of this length, one after the other.
const LONGEST_OUTAGE: Micros = 12 * SECOND;

fn scale(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    world.rules.no_false_failures = false;
    let lease_ms = pick(&mut world, &[1_000, 1_000, 2_000, 10_000, 60_000]);
    let write = pick(&mut world, &[1, 8, 8, 100, 500]) * MS;
    world.net.loss_ppm = pick(&mut world, &[0, 0, 50_000]);
    let voters = pick(&mut world, &[0, 0, 5, 7]);
    let constants = Constants { voters, ..Constants::of_lease(lease_ms) };
    // After a restart of all voters, an election takes up to a lease, and the leader waits for the longest promise.
    let leader_within = 4 * Micros::from(lease_ms) * MS + 20 * SECOND;
    let mut report = Report::default();
    let mut hosts: Vec<HostId> = Vec::new();
    let mut least_size = 2;
    for _ in 0..ROUNDS {
        let size = world.between(least_size, params.nodes as u64) as usize;
        while hosts.len() < size {
            let host = world.add_hosts(1);
            world.hosts[host].disk.write_us = Some((write, write * 6 / 5));
            let process = world.start(host, &Start::with_seeds(&hosts));
            if hosts.is_empty() {
                world.found(process, constants);
            }
            hosts.push(host);
        }
        world.await_voters("after the growth", leader_within + VOTERS_WITHIN)?;
        let faulty = fail_voters(&mut world, &mut hosts)?;
        // A lost voter stays a voter until there is a node that can replace it.
        least_size = if faulty.is_empty() { 2 } else { params.nodes as u64 };
        // If a leader restarts while it makes a lost node a voter, only a forced recovery helps. So there are no
        // restarts after a loss.
        let restarts = if faulty.is_empty() { world.between(0, 2 * hosts.len() as u64) } else { 0 };
        let mut faults = vec![Fault::Restart; restarts as usize];
        faults.extend((faulty.is_empty() && world.rng.below(2) == 0).then_some(Fault::Stall));
        if faulty.is_empty() {
            for _ in 0..world.between(0, 2) {
                faults.push(pick(&mut world, &[Fault::Crash, Fault::Stop, Fault::Cut]));
            }
        }
        shrink(&mut world, &mut hosts, faults)?;
        for host in faulty {
            world.hosts[host].running.clone().into_iter().for_each(|process| world.stop(process));
        }
        let waited = world.await_leader("after nodes have left", leader_within)?;
        if lease_ms <= 2_000 {
            report.figure("leader_ms", ms(waited));
        }
    }
    report.close(world)
}

/// In some runs, a minority of the voters crashes for good, or the disk of one voter stalls for good. Returns the hosts
/// of these voters, and removes them from `hosts`.
///
/// Nothing fails if there is only one voter, or if a voter does not know yet that it is one: it would leave at once, as
/// if it were lost, too.
fn fail_voters(world: &mut World, hosts: &mut Vec<HostId>) -> Result<Vec<HostId>, Violation> {
    let mut voters = world.voters(world.judge.elected()[0]);
    let knows_vote = |host: &HostId| world.voters(process_on(world, *host)).contains(host);
    if voters.len() == 1 || !voters.iter().all(knows_vote) || world.rng.below(3) == 0 {
        return Ok(Vec::new());
    }
    let stalls = world.rng.below(2) == 0;
    let count = if stalls { 1 } else { world.between(1, voters.len() as u64 / 2) };
    let mut faulty = Vec::new();
    for _ in 0..count {
        let host = voters.swap_remove(world.rng.below(voters.len() as u32) as usize);
        if stalls {
            world.hosts[host].disk.stalled_until = world.now + 3_600 * SECOND;
        } else {
            world.stop(process_on(world, host));
        }
        faulty.push(host);
    }
    hosts.retain(|host| !faulty.contains(host));
    let pause = pick(world, &[0, 100 * MS, 3 * SECOND, 60 * SECOND]);
    world.run_for(pause)?;
    Ok(faulty)
}

/// Some nodes leave, in random order with the `faults`. Returns when these nodes have left.
fn shrink(world: &mut World, hosts: &mut Vec<HostId>, faults: Vec<Fault>) -> Result<(), Violation> {
    // Without a longest pause, each step follows right after a change of a term or a version.
    let longest_pause =
        pick(world, &[Some(0), Some(2 * MS), Some(100 * MS), Some(2 * SECOND), None, None]);
    let mut steps: Vec<Step> = faults.into_iter().map(Step::Fault).collect();
    steps.extend((0..world.between(1, hosts.len() as u64 - 1)).map(|_| Step::Leave));
    let mut fleet = Fleet { staying: hosts, leaving: Vec::new(), outages: Vec::new() };
    while !steps.is_empty() {
        let step = steps.swap_remove(world.rng.below(steps.len() as u32) as usize);
        match step {
            Step::Fault(fault) => fleet.disturb(world, fault),
            Step::Leave => fleet.leave(world),
        }
        if let Some(longest) = longest_pause {
            let pause = world.between(0, longest);
            fleet.run_for(world, pause)?;
        } else {
            let before = records(world);
            world.run_until(world.now + SECOND, |world| records(world) != before)?;
            fleet.run_for(world, 0)?;
        }
    }
    while !fleet.outages.is_empty() || fleet.leaving.iter().any(|host| is_running(world, *host)) {
        fleet.run_for(world, 100 * MS)?;
    }
    Ok(())
}

/// The hosts of a cluster that shrinks.
struct Fleet<'a> {
    staying: &'a mut Vec<HostId>,
    /// These hosts have been told to leave. If one of them restarts, it is told to leave again.
    leaving: Vec<HostId>,
    /// The hosts that are off or cut off, and until when.
    outages: Vec<(HostId, Micros)>,
}

impl Fleet<'_> {
    fn leave(&mut self, world: &mut World) {
        let host = self.staying.swap_remove(world.rng.below(self.staying.len() as u32) as usize);
        world.hosts[host].running.clone().into_iter().for_each(|process| world.leave(process));
        self.leaving.push(host);
    }

    fn disturb(&mut self, world: &mut World, fault: Fault) {
        let host = pick(world, &self.hosts());
        let Some(&process) = world.hosts[host].running.first() else { return };
        match fault {
            Fault::Restart => {
                world.stop(process);
                self.start(world, host);
            }
            Fault::Stall => {
                world.hosts[host].disk.stalled_until =
                    world.now + world.between(SECOND, 8 * SECOND);
            }
            Fault::Crash => world.stop(process),
            Fault::Stop => world.stop_and_return(process),
            Fault::Cut => {
                world.net.set_group(host, 1);
                world.net.split(0, 1);
            }
        }
        if let Fault::Crash | Fault::Stop | Fault::Cut = fault {
            let longest = pick(world, &[2 * SECOND, LONGEST_OUTAGE]);
            self.outages.push((host, world.now + world.between(100 * MS, longest)));
        }
    }

    /// Runs the world, and ends the outages that are over.
    fn run_for(&mut self, world: &mut World, span: Micros) -> Result<(), Violation> {
        world.run_for(span)?;
        let is_over = |(host, until): &mut (HostId, Micros)| {
            let is_stopping = |process: &ProcessId| world.processes[*process].stopping;
            world.now >= *until && !world.hosts[*host].running.iter().any(is_stopping)
        };
        for (host, _) in self.outages.extract_if(.., is_over).collect::<Vec<_>>() {
            world.net.set_group(host, 0);
            if !is_running(world, host) {
                self.start(world, host);
            }
        }
        Ok(())
    }

    fn start(&self, world: &mut World, host: HostId) {
        let process = world.start(host, &Start::with_seeds(&self.hosts()));
        if self.leaving.contains(&host) {
            world.leave(process);
        }
    }

    fn hosts(&self) -> Vec<HostId> {
        self.staying.iter().chain(&self.leaving).copied().collect()
    }
}

/// The term and the version of each node that runs.
fn records(world: &World) -> Vec<(Term, Version)> {
    let nodes = world.processes.iter().filter_map(|process| process.node.as_ref());
    nodes.map(|node| node.seat().council().record()).map(|it| (it.term, it.state.id)).collect()
}

fn is_running(world: &World, host: HostId) -> bool {
    !world.hosts[host].running.is_empty()
}

#[derive(Clone, Copy)]
enum Step {
    Fault(Fault),
    Leave,
}

#[derive(Clone, Copy)]
enum Fault {
    /// A node crashes, and restarts at once.
    Restart,
    /// A node crashes, and restarts after an outage.
    Crash,
    /// A node is told to stop, and restarts after an outage.
    Stop,
    /// A node has no network during an outage.
    Cut,
    /// A disk stalls for some seconds.
    Stall,
}

fn pick<T: Copy>(world: &mut World, values: &[T]) -> T {
    values[world.rng.below(values.len() as u32) as usize]
}
