//! Rule 9: founding without a claim, and forced recovery.

use midge::council::{Obstacle, RecoverError};
use midge::seal::Sealing;

use super::*;
use crate::harness::Keys;
use crate::harness::truth::Disk;
use crate::scenarios::ms;

scenarios! {
    founder_without_seeds_leads_and_adds_voters: 6 of 4;
    listed_founders_wait_for_each_other: 6 of 4;
    founder_waits_for_most_of_its_seeds: 4 of 3;
    simultaneous_founders_make_one_council: 30 of 7;
    two_founders_among_many_make_one_council: 2 of 70;
    founders_that_crash_and_stall_make_one_council: 60 of 5;
    founder_with_a_lost_disk_joins_or_waits: 6 of 3;
    nobody_founds_beside_a_voter_of_protocol_3: 4 of 3;
    forced_recovery_is_refused_until_most_voters_are_lost: 6 of 5;
    forced_recovery_waits_for_the_lease_of_a_lost_leader: 6 of 3;
    wrong_key_is_named: 2 of 4;
}

fn has_no_council(world: &World) -> bool {
    world.healthy_hosts().iter().all(|it| !world.node(*it).record().council.is_some())
}

fn expect_obstacle(world: &mut World, host: HostId, expected: Obstacle) -> Result<(), Violation> {
    let obstacle = world.node(host).obstacle(world.clock_on(host));
    world.ensure(obstacle == Some(expected), &format!("{expected:?}, not {obstacle:?}"))
}

fn founder_without_seeds_leads_and_adds_voters(params: Params) -> Outcome {
    let (mut world, mut report) = (hosts(params, council_rules(params)), Report::default());
    world.start(0, &Start { founds: Founds::Alone, ..Start::default() });
    world.throughout("it waits to be found", 4_900 * MS, has_no_council)?;
    world.await_leader("founding", SECOND)?;
    world.take_longest_gap();
    for host in 1..params.nodes {
        world.start(host, &Start::with_seeds(&[0]));
        report.figure("complete_ms", ms(world.await_voters("growth", 3 * SECOND)?));
        world.run_for(3 * SECOND)?;
    }
    expect_gap(&mut world, 0)?;
    settle(world, report)
}

fn listed_founders_wait_for_each_other(params: Params) -> Outcome {
    let (mut world, mut report) = (hosts(params, council_rules(params)), Report::default());
    let listed = member(params.nodes, Founds::With(FIRST_THREE));
    world.start(0, &listed);
    world.start(1, &listed);
    world.start(3, &member(params.nodes, Founds::Never));
    world.throughout("no founding without n2", 20 * SECOND, has_no_council)?;
    let missing = world.address(2);
    expect_obstacle(&mut world, 0, Obstacle::Founder(missing))?;
    world.start(2, &member(params.nodes, Founds::With(&[0, 2])));
    world.throughout("no founding with another list", 20 * SECOND, has_no_council)?;
    world.ensure(world.events.contains_key("other_founders"), "a report of the other list")?;
    world.kill(2);
    world.start(2, &listed);
    report.figure("leader_ms", ms(world.await_leader("all are there", LEADER_WITHIN)?));
    settle(world, report)
}

fn founder_waits_for_most_of_its_seeds(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    world.start(0, &plain(params.nodes, 0));
    world.throughout("silence is no consent", 60 * SECOND, has_no_council)?;
    expect_obstacle(&mut world, 0, Obstacle::Seeds)?;
    world.start(1, &plain(params.nodes, 1));
    world.await_leader("two of three", LEADER_WITHIN)?;
    end(world)
}

/// The judge would find a second council by its leader.
fn simultaneous_founders_make_one_council(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    world.net.loss_ppm = [0, 100_000][(params.seed / 2 % 2) as usize];
    let all: Vec<HostId> = (0..params.nodes).collect();
    let within = world.between(0, 4 * SECOND);
    spread(&mut world, &all, within, |world, host| {
        let is_listed = host < 3 && params.seed.is_multiple_of(5);
        let founds = if is_listed { Founds::With(FIRST_THREE) } else { Founds::Alone };
        world.start(host, &member(params.nodes, founds));
    })?;
    world.await_leader("founding", 2 * LEADER_WITHIN)?;
    world.run_for(10 * SECOND)?;
    world.net.loss_ppm = 0;
    end(world)
}

fn two_founders_among_many_make_one_council(params: Params) -> Outcome {
    let founds = |host| if host + 2 < params.nodes { Founds::Never } else { Founds::Alone };
    end(cluster_of(params, council_rules(params), |host| member(params.nodes, founds(host)))?)
}

/// One node at a time is down or paused, and not for long: otherwise, it would be cut off (assumption A4).
fn founders_that_crash_and_stall_make_one_council(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    for host in 0..params.nodes {
        let write = [1, 50, 300, 1_000, 3_000][world.rng.below(5) as usize] * MS;
        world.hosts[host].disk.write_us = Some((write, write * 6 / 5));
    }
    start_each(&mut world, |_| member(params.nodes, Founds::Alone))?;
    for _ in 0..20 {
        let host = world.rng.below(params.nodes as u32) as HostId;
        let (process, span) = (world.on(host), world.between(MS, SECOND));
        match world.rng.below(4) {
            0 => world.kill(host),
            1 => world.pause(process),
            2 => world.hosts[host].disk.stalled_until = world.now + 8 * span,
            _ => {}
        }
        world.run_for(span)?;
        if !world.runs(host) {
            world.restart(host);
        } else if world.processes[process].paused {
            world.resume(process);
        }
        world.run_for(span)?;
    }
    set_disks(&mut world, None);
    end(world)
}

fn founder_with_a_lost_disk_joins_or_waits(params: Params) -> Outcome {
    let mut world = cluster_of(params, council_rules(params), |_| member(3, Founds::Alone))?;
    let council = world.node(0).record().council;
    let replace = |world: &mut World, host: HostId| {
        world.kill(host);
        world.hosts[host].disk = Disk::default();
        world.restart(host);
    };
    replace(&mut world, 0);
    world.await_voters("it joins", VOTERS_WITHIN)?;
    world.ensure(world.node(0).record().council == council, "the same council")?;

    world.kill(2);
    replace(&mut world, 0);
    replace(&mut world, 1);
    world.restart(2);
    world.throughout("no founding", 90 * SECOND, |world| world.leader().is_none())?;
    let remembering = world.address(2);
    expect_obstacle(&mut world, 0, Obstacle::Remembered(remembering))?;
    expect_recovery(&mut world, 0, Err(RecoverError::Unknown))?;
    expect_recovery(&mut world, 2, Ok(()))?;
    end(world)
}

fn nobody_founds_beside_a_voter_of_protocol_3(params: Params) -> Outcome {
    let mut world = hosts(params, council_rules(params));
    let new = if params.seed % 4 < 2 { member(3, Founds::Alone) } else { claimer(3, 60_000) };
    let old = Start { protocol: 3, ..member(3, Founds::Never) };
    start_each(&mut world, |host| if host == 0 { old.clone() } else { new.clone() })?;
    world.throughout("no founding", 90 * SECOND, has_no_council)?;
    let address = world.address(0);
    expect_obstacle(&mut world, 1, Obstacle::OtherVersion(address))?;
    world.kill(0);
    world.start(0, &Start { tags: "voter=never", ..old });
    world.await_leader("it may not vote", LEADER_WITHIN)?;
    world.kill(0);
    world.start(0, &new);
    end(world)
}

pub(super) fn expect_recovery(
    world: &mut World,
    host: HostId,
    expected: Result<(), RecoverError>,
) -> Result<(), Violation> {
    world.note(host, format_args!("is told to recover"));
    let result = world.call(world.on(host), |node, now| node.recover(now));
    world.ensure(result == Some(expected), &format!("{expected:?}, not {result:?}"))
}

fn forced_recovery_is_refused_until_most_voters_are_lost(params: Params) -> Outcome {
    let constants = Constants::of_lease(800);
    let start = |host| Start { constants, ..plain(params.nodes, host) };
    let mut world = cluster_of(params, council_rules(params), start)?;
    let (voters, others) = (world.voters(), world.non_voters());
    let survivor = if params.seed % 4 < 2 { voters[0] } else { others[0] };
    expect_recovery(&mut world, survivor, Err(RecoverError::Leader))?;
    // The voters are alive, but cannot elect.
    voters.iter().for_each(|it| world.hosts[*it].disk.stalled_until = world.now + 20 * SECOND);
    voters.iter().for_each(|it| world.restart(*it));
    world.run_for(15 * SECOND)?;
    expect_recovery(&mut world, survivor, Err(RecoverError::VotersAlive))?;
    world.await_voters("the disks work", VOTERS_WITHIN)?;

    voters[1..].iter().for_each(|it| world.kill(*it));
    world.run_for(30 * SECOND)?;
    expect_recovery(&mut world, survivor, Ok(()))?;
    world.await_voters("after the recovery", LEADER_WITHIN)?;
    let record = world.node(others[1]).record();
    let is_kept = record.council.recoveries == 1 && record.state.constants == constants;
    world.ensure(is_kept, "one recovery, and the same constants")?;
    // A single lost voter does no harm.
    world.restart(voters[1]);
    end(world)
}

/// Membership can find a failure long before a lease ends.
pub(super) fn forced_recovery_waits_for_the_lease_of_a_lost_leader(params: Params) -> Outcome {
    let start = |host| Start { constants: Constants::of_lease(60_000), ..plain(3, host) };
    let mut world = cluster_of(params, council_rules(params), start)?;
    world.terminate(0, true);
    world.await_exit(&[0], 3 * SECOND)?;
    world.await_voters("one voter", VOTERS_WITHIN)?;
    // The survivor has been a voter. Its promise ends meanwhile.
    world.run_for(70 * SECOND)?;
    let (leader, survivor) = (world.the_leader()?, world.non_voters()[0]);
    let is_granted = world.grant_client_lease(world.on(leader), 55_000);
    world.ensure(is_granted, "a client lease")?;
    world.kill(leader);
    world.run_for(20 * SECOND)?;
    expect_recovery(&mut world, survivor, Ok(()))?;
    world.await_leader("after P", 92 * SECOND)?;
    end(world)
}

fn wrong_key_is_named(params: Params) -> Outcome {
    let rules = Rules { keys: Keys::Always(Sealing::Require), ..council_rules(params) };
    let mut world = cluster_with_council(params, rules)?;
    let right = world.hosts[3].start.clone();
    for key in [Some(1), None, right.key] {
        world.kill(3);
        world.run_for(2 * SECOND)?;
        world.start(3, &Start { key, ..right.clone() });
        world.run_for(5 * SECOND)?;
        let refusing = world.node(3).refused_for_key(world.clock_on(3));
        world.ensure(refusing.is_some() == (key != right.key), &format!("a notice for {key:?}"))?;
    }
    end(world)
}
