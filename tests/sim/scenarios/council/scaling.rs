//! Nodes leave at the worst moments: right after restarts or crashes, several at once, and while voters change.

use midge::council::Constants;

use super::council_rules;
use crate::harness::council::VOTERS_WITHIN;
use crate::harness::{Equipment, HostId, MS, Micros, SECOND, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};
use crate::scenarios::{ms, process_on};

/// A cluster grows and shrinks several times. At most a minority of the voters is lost without leaving, and at least
/// one node stays. So each time, one of the nodes that stay has to lead.
pub(crate) const SCALING: Scenario =
    Scenario { name: "council_scaling", seeds: 300, nodes: 7, run: scale };

const ROUNDS: usize = 4;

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
        let mut steps = vec![Step::Restart; restarts as usize];
        steps.extend((faulty.is_empty() && world.rng.below(2) == 0).then_some(Step::Stall));
        shrink(&mut world, &mut hosts, steps)?;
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

/// Some nodes leave, in random order with the other `steps`. Returns when these nodes have left.
fn shrink(
    world: &mut World,
    hosts: &mut Vec<HostId>,
    mut steps: Vec<Step>,
) -> Result<(), Violation> {
    let longest_pause = pick(world, &[0, 2 * MS, 100 * MS, 2 * SECOND]);
    steps.extend((0..world.between(1, hosts.len() as u64 - 1)).map(|_| Step::Leave));
    let mut leaving = Vec::new();
    while !steps.is_empty() {
        let step = steps.swap_remove(world.rng.below(steps.len() as u32) as usize);
        let all: Vec<HostId> = hosts.iter().chain(&leaving).copied().collect();
        match step {
            Step::Restart => {
                let host = pick(world, &all);
                let Some(&process) = world.hosts[host].running.first() else { continue };
                world.stop(process);
                let process = world.start(host, &Start::with_seeds(&all));
                if leaving.contains(&host) {
                    world.leave(process);
                }
            }
            Step::Stall => {
                let host = pick(world, &all);
                world.hosts[host].disk.stalled_until =
                    world.now + world.between(SECOND, 8 * SECOND);
            }
            Step::Leave => {
                let host = hosts.swap_remove(world.rng.below(hosts.len() as u32) as usize);
                world.leave(process_on(world, host));
                leaving.push(host);
            }
        }
        let pause = world.between(0, longest_pause);
        world.run_for(pause)?;
    }
    while leaving.iter().any(|host| !world.hosts[*host].running.is_empty()) {
        world.run_for(100 * MS)?;
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum Step {
    /// A node crashes and restarts. If it was leaving, it is told to leave again.
    Restart,
    /// A disk stalls for some seconds.
    Stall,
    Leave,
}

fn pick<T: Copy>(world: &mut World, values: &[T]) -> T {
    values[world.rng.below(values.len() as u32) as usize]
}
