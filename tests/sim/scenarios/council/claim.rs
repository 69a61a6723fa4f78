//! Rule 12: a fleet with a claim heals itself.

use midge::council::{CLAIM_LEASE_MS, JOB_TAG, RecoverError, Term};

use super::founding::expect_recovery;
use super::*;
use crate::harness::council::EXIT_WITHIN;
use crate::harness::store::Hindrance;
use crate::harness::truth::Disk;
use crate::scenarios::ms;

scenarios! {
    claimers_that_do_not_meet_make_one_leader: 12 of 5;
    most_voters_are_killed: 12 of 6;
    all_but_a_few_members_are_killed: 4 of 60;
    all_machines_are_replaced: 12 of 5;
    voters_that_are_cut_off_keep_the_claim: 6 of 5;
    challenges_of_many_members_make_no_voter_unready: 4 of 13;
    node_that_loses_the_store_keeps_no_leadership: 8 of 3;
    leader_that_loses_the_store_and_the_fleet_is_replaced: 12 of 5;
    leader_whose_writes_fail_is_replaced: 12 of 5;
    leader_outlasts_a_store_that_is_down_for_30_s: 6 of 4;
    missing_entry_is_written_again: 2 of 3;
    fleet_leaves_to_zero_and_returns: 24 of 4;
    last_leader_waits_for_its_clients: 4 of 1;
    claim_lease_0_needs_a_forced_recovery: 6 of 4;
    council_gets_a_claim_later: 6 of 4;
    entries_of_version_0_1_are_taken_over: 6 of 3;
    nonsense_in_the_store_is_left_alone: 2 of 3;
}

/// Within this time, a fleet with the default claim lease has a leader again.
const HEALED_WITHIN: Micros = 90 * SECOND;

/// Starts new machines with empty disks at these addresses.
fn replace(world: &mut World, hosts: &[HostId]) -> Result<(), Violation> {
    hosts.iter().for_each(|it| world.kill(*it));
    hosts.iter().for_each(|it| world.hosts[*it].disk = Disk::default());
    spread(world, hosts, SECOND, World::restart)
}

fn claimers_that_do_not_meet_make_one_leader(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    (world.store.delay_us, world.store.failure_ppm) = ((MS, SECOND), 200_000);
    world.store.late_us = 3 * SECOND;
    world.net.loss_ppm = 1_000_000;
    start_each(&mut world, |_| claimer(params.nodes, CLAIM_LEASE_MS))?;
    world.await_leader("founding", 30 * SECOND)?;
    world.run_for(100 * SECOND)?;
    (world.net.loss_ppm, world.store.failure_ppm) = (0, 0);
    world.run_for(30 * SECOND)?;
    end(world)
}

fn most_voters_are_killed(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster_with_claim(params, CLAIM_LEASE_MS)?, Report::default());
    let pause = world.between(0, 20 * SECOND);
    world.run_for(pause)?;
    let mut lost = world.voters();
    if params.seed % 4 < 2 {
        lost.swap_remove(world.rng.below(3) as usize);
    }
    lost.iter().for_each(|it| world.kill(*it));
    world.run_for(30 * SECOND)?;
    let survivor = world.healthy_hosts()[0];
    let refusal = world.call(world.on(survivor), |node, now| node.recover(now));
    world.ensure(matches!(refusal, Some(Err(RecoverError::Claim(_)))), "a refused recovery")?;
    world.await_leader("the takeover", HEALED_WITHIN - 30 * SECOND)?;
    report.figure("no_leader_ms", ms(world.take_longest_gap()));
    // The lost voters cannot lead beside the new council, even if they reach only each other and the store.
    world.cut_off(&lost);
    lost.iter().for_each(|it| world.restart(*it));
    world.run_for(100 * SECOND)?;
    world.heal();
    world.run_for(10 * SECOND)?;
    settle(world, report)
}

/// The survivors have no vote, and membership needs long to find so many failures.
fn all_but_a_few_members_are_killed(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster_with_claim(params, CLAIM_LEASE_MS)?, Report::default());
    let mut survivors = world.non_voters();
    survivors.truncate([1, 2, 5, 15][params.seed as usize % 4]);
    (0..params.nodes).filter(|it| !survivors.contains(it)).for_each(|it| world.kill(it));
    world.await_leader("the takeover", HEALED_WITHIN)?;
    report.figure("no_leader_ms", ms(world.take_longest_gap()));
    settle(world, report)
}

fn all_machines_are_replaced(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster_with_claim(params, CLAIM_LEASE_MS)?, Report::default());
    let (all, token) = (world.healthy_hosts(), world.judge.token());
    replace(&mut world, &all)?;
    world.await_leader("the takeover", HEALED_WITHIN - SECOND)?;
    report.figure("no_leader_ms", ms(world.take_longest_gap()));
    world.ensure(world.judge.token() > token, "a greater token")?;
    settle(world, report)
}

/// The others challenge the claim again and again.
fn voters_that_are_cut_off_keep_the_claim(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, CLAIM_LEASE_MS)?;
    let leader = world.the_leader()?;
    world.cut_off(&world.voters());
    world.throughout("the leader stays", 300 * SECOND, |it| it.leader() == Some(leader))?;
    world.heal();
    end(world)
}

fn challenges_of_many_members_make_no_voter_unready(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, CLAIM_LEASE_MS)?;
    let leader = world.the_leader()?;
    world.cut_off(&world.voters());
    for _ in 0..300 {
        world.run_for(SECOND)?;
        let is_tolerant = world.call(world.on(leader), |node, now| node.is_fault_tolerant(now));
        world.ensure(is_tolerant == Some(true), "three ready voters")?;
    }
    world.heal();
    end(world)
}

/// A node with a job has only read that there is no entry yet.
fn node_that_loses_the_store_keeps_no_leadership(params: Params) -> Outcome {
    let lease_ms = [0, 9_000][params.seed as usize % 2];
    let mut world = hosts(params, council_rules(params));
    world.net.set_group(0, 1);
    world.store.hindrance = Some((1, Hindrance::LostWrites));
    world.start(0, &claimer(params.nodes, lease_ms));
    world.set_tags(world.on(0), JOB_TAG);
    world.run_for(5 * SECOND)?;
    world.store.hindrance = Some((1, Hindrance::Down));
    (1..params.nodes).for_each(|host| _ = world.start(host, &claimer(params.nodes, lease_ms)));
    world.run_for(HEALED_WITHIN)?;
    world.throughout("a leader", 120 * SECOND, |it| it.leader().is_some())?;
    world.store.hindrance = None;
    world.run_for(30 * SECOND)?;
    end(world)
}

/// The voters are cut off from the others. The store's answers to them take nearly a claim lease, so they are out of date.
pub(super) fn leader_that_loses_the_store_and_the_fleet_is_replaced(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, 9_000)?;
    world.cut_off(&world.voters());
    let pause = world.between(10 * SECOND, 20 * SECOND);
    world.run_for(pause)?;
    world.store.hindrance = Some((1, Hindrance::LateAnswers(8 * SECOND)));
    await_takeover(world)
}

/// The voters are cut off from the others, and may only read the store.
pub(super) fn leader_whose_writes_fail_is_replaced(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, 30_000)?;
    world.cut_off(&world.voters());
    world.store.hindrance = Some((1, Hindrance::LostWrites));
    await_takeover(world)
}

fn await_takeover(mut world: World) -> Outcome {
    let has_other_leader = |it: &World| it.leader().is_some_and(|host| it.net.group(host) == 0);
    world.until("the takeover", HEALED_WITHIN, has_other_leader)?;
    world.run_for(30 * SECOND)?;
    world.store.hindrance = None;
    world.heal();
    world.run_for(10 * SECOND)?;
    end(world)
}

fn leader_outlasts_a_store_that_is_down_for_30_s(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster_with_claim(params, CLAIM_LEASE_MS)?, Report::default());
    let (leader, council) = (world.leader(), world.node(0).record().council);
    for _ in 0..5 {
        world.store.down_until = world.now + 30 * SECOND;
        let span = world.between(60 * SECOND, 80 * SECOND);
        world.throughout("the leader stays", span, |it| it.leader() == leader)?;
    }
    world.store.down_until = world.now + 200 * SECOND;
    world.run_for(60 * SECOND)?;
    world.throughout("no leader", 140 * SECOND, |it| it.leader().is_none())?;
    report.figure("leads_again_ms", ms(world.await_leader("the store is back", 15 * SECOND)?));
    world.run_for(100 * SECOND)?;
    world.ensure(world.node(0).record().council == council, "the same council")?;
    settle(world, report)
}

fn missing_entry_is_written_again(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, CLAIM_LEASE_MS)?;
    let leader = world.leader();
    world.store.entry.clear();
    world.throughout("the leader stays", 120 * SECOND, |it| it.leader() == leader)?;
    world.ensure(!world.store.entry.is_empty(), "an entry")?;
    end(world)
}

fn fleet_leaves_to_zero_and_returns(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster_with_claim(params, CLAIM_LEASE_MS)?, Report::default());
    let all = world.healthy_hosts();
    for within in [0, 20 * MS, SECOND, 10 * SECOND] {
        spread(&mut world, &all, within, |world, host| world.terminate(host, true))?;
        report.figure("exit_ms", ms(world.await_exit(&all, EXIT_WITHIN)?));
        world.ensure(world.store.entry.starts_with("ended-"), "an entry that has ended")?;
        if params.seed % 4 < 2 {
            replace(&mut world, &all)?;
        } else {
            spread(&mut world, &all, SECOND, World::restart)?;
        }
        report.figure("leader_ms", ms(world.await_leader("the return", 15 * SECOND)?));
        world.await_voters("the return", VOTERS_WITHIN)?;
    }
    settle(world, report)
}

pub(super) fn last_leader_waits_for_its_clients(params: Params) -> Outcome {
    let constants =
        Constants { claim_lease_ms: Some(CLAIM_LEASE_MS), ..Constants::of_lease(20_000) };
    let start = |_| Start { constants, founds: Founds::ByClaim, ..Start::default() };
    let mut world = cluster_of(params, council_rules(params), start)?;
    let is_granted = world.grant_client_lease(world.on(0), 15_000);
    world.ensure(is_granted, "a client lease")?;
    world.terminate(0, true);
    world.await_exit(&[0], EXIT_WITHIN)?;
    replace(&mut world, &[0])?;
    world.await_leader("the next founding", LEADER_WITHIN)?;
    end(world)
}

fn claim_lease_0_needs_a_forced_recovery(params: Params) -> Outcome {
    let mut world = cluster_with_claim(params, 0)?;
    let (leader, voters, calls) = (world.leader(), world.voters(), world.store.calls);
    world.store.down_until = world.now + 200 * SECOND;
    world.throughout("the leader stays", 200 * SECOND, |it| it.leader() == leader)?;
    world.ensure(world.store.calls > calls, "voters that go on reading")?;
    let entry = world.store.entry.clone();
    voters[1..].iter().for_each(|it| world.kill(*it));
    world.run_for(2 * SECOND)?;
    world.throughout("no takeover", 200 * SECOND, |it| it.store.entry == entry)?;
    let survivors = world.healthy_hosts();
    let survivor = any(&mut world, &survivors);
    expect_recovery(&mut world, survivor, Ok(()))?;
    world.await_voters("the recovery", LEADER_WITHIN)?;
    // The entry keeps the lost voters from leading.
    world.cut_off(&voters[1..]);
    voters[1..].iter().for_each(|it| world.restart(*it));
    world.run_for(30 * SECOND)?;
    world.heal();
    end(world)
}

fn council_gets_a_claim_later(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let council = world.node(0).record().council;
    for host in 0..params.nodes {
        world.terminate(host, false);
        world.await_exit(&[host], EXIT_WITHIN)?;
        world.start(host, &claimer(params.nodes, CLAIM_LEASE_MS));
        world.run_for(3 * SECOND)?;
        world.await_leader("during the restarts", LEADER_WITHIN)?;
    }
    world.await_voters("after the restarts", VOTERS_WITHIN)?;
    let record = world.node(0).record();
    let has_claim = record.council == council && record.state.constants.claim_lease_ms.is_some();
    world.ensure(has_claim, "the same council, with a claim")?;
    expect_gap(&mut world, 5 * SECOND)?;
    world.voters().into_iter().for_each(|it| world.kill(it));
    world.await_leader("the takeover", HEALED_WITHIN)?;
    end(world)
}

fn entries_of_version_0_1_are_taken_over(params: Params) -> Outcome {
    // This term is far ahead of the clock.
    let term = Term::at_unix_secs(2_000_000_000).token();
    let ended = format!("ended-0000000000000002-{term:016x}");
    let (entry, least, waits) = match params.seed % 3 {
        0 => ("8000000000000001".to_owned(), 0, true),
        1 => (format!("8000000000000001 {ended}"), term, true),
        _ => (ended, term, false),
    };
    let mut world = hosts(params, council_rules(params));
    world.store.entry = entry;
    start_each(&mut world, |_| claimer(params.nodes, CLAIM_LEASE_MS))?;
    let waited =
        world.await_leader("founding", if waits { HEALED_WITHIN } else { LEADER_WITHIN })?;
    world.take_longest_gap();
    world.ensure(waits == (waited > 60 * SECOND), "a challenge unless it has ended")?;
    world.ensure(world.judge.token() > least, "a greater token")?;
    end(world)
}

fn nonsense_in_the_store_is_left_alone(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    "None".clone_into(&mut world.store.entry);
    start_each(&mut world, |_| claimer(params.nodes, CLAIM_LEASE_MS))?;
    let is_untouched = |it: &World| it.leader().is_none() && it.store.entry == "None";
    world.throughout("no founding", 200 * SECOND, is_untouched)?;
    world.store.entry.clear();
    end(world)
}
