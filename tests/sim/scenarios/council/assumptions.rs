//! Rule 10: each assumption is broken in turn. That may cost a promise, but on a healthy network there is soon one
//! council with a leader again.

use midge::council::CLAIM_LEASE_MS;

use super::founding::expect_recovery;
use super::*;
use crate::harness::Epoch;
use crate::harness::store::Hindrance;
use crate::harness::truth::Disk;
use crate::scenarios::ms;

scenarios! {
    a1_records_are_rolled_back: 12 of 6;
    a1_voters_are_copied: 12 of 5;
    a2_clocks_stand_still_or_race: 12 of 5;
    a3_both_sides_of_a_partition_are_recovered: 12 of 7;
    a4_founders_are_cut_off: 12 of 6;
    a5_store_is_split_or_rolled_back: 12 of 6;
    a6_founder_has_a_clock_in_the_past: 6 of 6;
}

const HEALED_WITHIN: Micros = 180 * SECOND;

/// Heals the network. From the time when the council is complete, all promises hold again. With `is_broken`, the judge
/// must have seen a broken promise before: otherwise, the scenario shows nothing.
fn heal(mut world: World, is_broken: bool) -> Outcome {
    let mut report = Report::default();
    world.heal();
    report.figure("healed_ms", ms(world.await_voters("healed", HEALED_WITHIN)?));
    world.run_for(15 * SECOND)?;
    let broken = world.judge.tolerated.take();
    world.ensure(!is_broken || broken > Some(0), "the judge sees a broken promise")?;
    world.run_for(90 * SECOND)?;
    settle(world, report)
}

/// A cluster whose judge only counts broken promises. In every other pair of runs, `may_claim` gives it a claim.
fn tolerant_cluster(params: Params, may_claim: bool) -> Result<World, Violation> {
    let has_claim = may_claim && params.seed % 4 < 2;
    let mut world =
        if has_claim { cluster_with_claim(params, CLAIM_LEASE_MS)? } else { cluster(params)? };
    world.judge.tolerated = Some(0);
    Ok(world)
}

fn pause(world: &mut World, longest: Micros) -> Result<(), Violation> {
    let span = world.between(0, longest);
    world.run_for(span)
}

/// The first voters hand over to others. Then they are restored from snapshots, and elect a leader among themselves.
fn a1_records_are_rolled_back(params: Params) -> Outcome {
    let mut world = tolerant_cluster(params, true)?;
    let voters = world.voters();
    let snapshots: Vec<_> = voters.iter().map(|it| world.hosts[*it].disk.kept.clone()).collect();
    voters.iter().for_each(|it| world.terminate(*it, false));
    world.await_exit(&voters, VOTERS_WITHIN)?;
    world.cut_off(&voters);
    for (host, snapshot) in voters.into_iter().zip(snapshots) {
        world.hosts[host].disk.kept = snapshot;
        world.restart(host);
    }
    world.run_for(10 * SECOND)?;
    pause(&mut world, 60 * SECOND)?;
    heal(world, true)
}

/// Copies of all voters run with their votes at other addresses.
fn a1_voters_are_copied(params: Params) -> Outcome {
    let mut world = tolerant_cluster(params, true)?;
    let (voters, first) = (world.voters(), world.add_hosts(3));
    let copies = [first, first + 1, first + 2];
    world.cut_off(&copies);
    for (original, copy) in voters.into_iter().zip(copies) {
        world.hosts[copy].disk.kept = world.hosts[original].disk.kept.clone();
        let seeds = vec![0, first];
        let start = Start { keeps_vote: true, seeds, ..world.hosts[original].start.clone() };
        world.start(copy, &start);
    }
    world.run_for(10 * SECOND)?;
    pause(&mut world, 60 * SECOND)?;
    heal(world, true)
}

/// The leader's machine is paused without a report, and some monotonic clocks are far too fast or slow.
fn a2_clocks_stand_still_or_race(params: Params) -> Outcome {
    let rules = Rules {
        council: Some(Equipment { window_us: 0, ..Equipment::default() }),
        ..council_rules(params)
    };
    let mut world = cluster_with_council(params, rules)?;
    world.judge.tolerated = Some(0);
    for _ in 0..4 {
        world.await_leader("between the pauses", VOTERS_WITHIN)?;
        let (leader, span) = (world.the_leader()?, world.between(5 * SECOND, 30 * SECOND));
        let process = world.on(leader);
        world.pause(process);
        world.run_for(span)?;
        world.processes[process].inbox.clear();
        world.rewind(process, span, false);
        world.resume(process);
        pause(&mut world, 5 * SECOND)?;
        world.rules.drift_ppm = 300_000;
        world.restart(leader);
    }
    heal(world, true)
}

fn a3_both_sides_of_a_partition_are_recovered(params: Params) -> Outcome {
    let mut world = tolerant_cluster(params, false)?;
    let others = world.non_voters();
    // One part keeps all voters in half of the runs.
    let mut recovered = vec![others[0], others[2]];
    for (at, host) in others.into_iter().enumerate() {
        world.net.set_group(host, 1 + at as u8 / 2 % 2);
    }
    if params.seed % 4 < 2 {
        world.voters().into_iter().skip(1).for_each(|it| world.net.set_group(it, 3));
    }
    (0..4).for_each(|one| (0..one).for_each(|other| world.net.split(one, other)));
    world.run_for(40 * SECOND)?;
    while let Some(host) = recovered.pop() {
        expect_recovery(&mut world, host, Ok(()))?;
        pause(&mut world, 30 * SECOND)?;
    }
    world.run_for(5 * SECOND)?;
    heal(world, true)
}

/// Two halves found a council each. In some runs, the one that comes first loses its voters for good.
fn a4_founders_are_cut_off(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    world.judge.tolerated = Some(0);
    world.cut_off(&[3, 4, 5]);
    for first in [0, 3] {
        let seeds = [first, first + 1, first + 2, 3 - first];
        let start = Start { founds: Founds::Alone, ..Start::with_seeds(&seeds) };
        (first..first + 3).for_each(|host| _ = world.start(host, &start));
        pause(&mut world, 10 * SECOND)?;
    }
    world.run_for(20 * SECOND)?;
    if params.seed % 4 < 2 {
        world.kill(1);
        world.kill(2);
        world.run_for(3 * SECOND)?;
    }
    heal(world, true)
}

/// A part of the fleet has a store of its own, and founds there. Afterwards, all use one of the two entries.
fn a5_store_is_split_or_rolled_back(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, CLAIM_LEASE_MS)?;
    world.judge.tolerated = Some(0);
    world.cut_off(&world.non_voters());
    let entry = if params.seed % 4 < 2 { String::new() } else { world.store.entry.clone() };
    world.store.hindrance = Some((1, Hindrance::Replica(entry)));
    world.run_for(100 * SECOND)?;
    if let Some((_, Hindrance::Replica(entry))) = world.store.hindrance.take()
        && world.rng.below(2) == 0
    {
        world.store.entry = entry;
    }
    heal(world, true)
}

/// All machines are replaced by ones whose clocks are a year behind. Then some former ones return.
fn a6_founder_has_a_clock_in_the_past(params: Params) -> Outcome {
    let rules = Rules {
        council: Some(Equipment { window_us: 0, ..Equipment::default() }),
        ..council_rules(params)
    };
    let mut world = cluster_with_council(params, rules)?;
    world.judge.tolerated = Some(0);
    let token = world.judge.token();
    (0..params.nodes).for_each(|host| world.kill(host));
    for host in 0..3 {
        world.hosts[host].disk = Disk::default();
        let epoch = Epoch::Behind(365 * 24 * 3_600 * 1_000);
        world.start(host, &Start { epoch, ..plain(params.nodes, host) });
    }
    world.await_voters("the founding", VOTERS_WITHIN)?;
    (3..params.nodes).for_each(|host| world.restart(host));
    world.until("tokens above the former ones", HEALED_WITHIN, |it| it.judge.token() > token)?;
    heal(world, true)
}
