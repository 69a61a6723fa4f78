//! Rule 8: nodes that stop or leave.

use midge::council::CLAIM_LEASE_MS;

use super::*;
use crate::harness::council::EXIT_WITHIN;
use crate::scenarios::ms;

scenarios! {
    rolling_restart_keeps_a_leader: 12 of 3;
    rolling_restart_with_spare_nodes_keeps_a_leader: 6 of 5;
    all_stop_and_start_again: 24 of 5;
    all_voters_go_at_once: 24 of 6;
    few_nodes_shrink_to_any_survivors: 120 of 7;
    few_nodes_shrink_with_loss_and_slow_disks: 60 of 7;
    voter_that_cannot_hand_over_says_so: 4 of 5;
    fleet_stops_at_once: 1 of 150;
    fleet_stops_within_20_s: 1 of 150;
    fleet_leaves_at_once: 1 of 150;
    fleet_leaves_within_20_s: 1 of 150;
}

fn rolling_restart_keeps_a_leader(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    for host in (0..params.nodes).cycle().take(2 * params.nodes) {
        world.terminate(host, params.seed % 4 < 2);
        report.figure("exit_ms", ms(world.await_exit(&[host], 3 * SECOND)?));
        world.ensure(!world.hosts[host].has_kept.0, "it keeps no vote that is needed")?;
        let away = world.between(0, 15 * SECOND);
        world.run_for(away)?;
        world.restart(host);
        // This is what `/readyz` waits for.
        world.run_for(1_600 * MS)?;
        world.await_voters("after the restart", 3 * SECOND)?;
    }
    report.figure("no_leader_ms", ms(expect_gap(&mut world, 100 * MS)?));
    settle(world, report)
}

fn rolling_restart_with_spare_nodes_keeps_a_leader(params: Params) -> Outcome {
    rolling_restart_keeps_a_leader(params)
}

fn all_stop_and_start_again(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    let (all, council) = (world.healthy_hosts(), world.node(0).record().council);
    for within in [0, 20 * MS, SECOND, 10 * SECOND] {
        spread(&mut world, &all, within, |world, host| world.terminate(host, params.seed % 4 < 2))?;
        report.figure("exit_ms", ms(world.await_exit(&all, 10 * SECOND)?));
        world.run_for(5 * SECOND)?;
        spread(&mut world, &all, within, World::restart)?;
        world.await_voters("after the start", LEADER_WITHIN)?;
        world.ensure(world.node(0).record().council == council, "the same council")?;
    }
    settle(world, report)
}

/// In half of the runs, disks are slow.
pub(super) fn all_voters_go_at_once(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let is_slow = params.seed % 8 < 4;
    set_disks(&mut world, is_slow.then_some((500 * MS, 2 * SECOND)));
    let voters = world.voters();
    voters.iter().for_each(|it| world.terminate(*it, params.seed % 4 < 2));
    world.await_exit(&voters, if is_slow { EXIT_WITHIN } else { 3 * SECOND })?;
    end(world)
}

/// Signals all but `survivors` random nodes, at random instants within this time.
fn shrink(
    mut world: World,
    survivors: usize,
    within: Micros,
    leaves: bool,
    longest_gap: Micros,
) -> Outcome {
    let mut report = Report::default();
    let mut doomed = world.healthy_hosts();
    for _ in 0..survivors {
        doomed.swap_remove(world.rng.below(doomed.len() as u32) as usize);
    }
    spread(&mut world, &doomed, within, |world, host| world.terminate(host, leaves))?;
    report.figure("exit_ms", ms(world.await_exit(&doomed, EXIT_WITHIN)?));
    world.net.loss_ppm = 0;
    world.run_for(15 * SECOND)?;
    report.figure("no_leader_ms", ms(expect_gap(&mut world, longest_gap)?));
    let leader = world.the_leader()?;
    let knows = world.healthy_hosts().iter().all(|it| world.leader_of(*it) == Some(leader));
    world.ensure(knows, "the survivors know the leader")?;
    report.close(world)
}

/// The longest time without a leader, on fast disks without loss.
const GAP: Micros = 3 * SECOND;

/// The nodes of a fleet that scales. Every fourth fleet has a claim.
fn scaling(params: Params, nodes: usize, host: HostId) -> Start {
    if params.seed % 4 == 3 { claimer(nodes, CLAIM_LEASE_MS) } else { plain(nodes, host) }
}

fn few_nodes_shrink_to_any_survivors(params: Params) -> Outcome {
    let start = |host| scaling(params, params.nodes, host);
    shrink_few(cluster_of(params, council_rules(params), start)?, GAP)
}

fn few_nodes_shrink_with_loss_and_slow_disks(params: Params) -> Outcome {
    let start = |host| scaling(params, params.nodes, host);
    let mut world = cluster_of(params, council_rules(params), start)?;
    world.net.loss_ppm = 50_000;
    set_disks(&mut world, Some((MS, 500 * MS)));
    shrink_few(world, 10 * SECOND)
}

/// One survivor can take over only from nodes that leave: those that stop keep three seats.
fn shrink_few(mut world: World, longest_gap: Micros) -> Outcome {
    let leaves = world.rng.below(2) == 0;
    let survivors = world.between(if leaves { 1 } else { 2 }, 3) as usize;
    let within = [0, 10 * MS, 100 * MS, SECOND, 10 * SECOND][world.rng.below(5) as usize];
    shrink(world, survivors, within, leaves, longest_gap)
}

fn voter_that_cannot_hand_over_says_so(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let voters = world.voters();
    voters[1..].iter().for_each(|it| world.kill(*it));
    world.terminate(voters[0], params.seed % 4 < 2);
    world.await_exit(&voters, EXIT_WITHIN)?;
    world.ensure(world.hosts[voters[0]].has_kept.0, "it says that it keeps its vote")?;
    voters[..2].iter().for_each(|it| world.restart(*it));
    end(world)
}

/// Two nodes grow to a fleet, which shrinks to any two of its nodes.
fn grow_and_shrink(params: Params, within: Micros, leaves: bool) -> Outcome {
    let two = Params { nodes: 2, ..params };
    let mut world = cluster_of(two, council_rules(params), |host| scaling(params, 2, host))?;
    world.add_hosts(params.nodes - 2);
    let new: Vec<HostId> = (2..params.nodes).collect();
    spread(&mut world, &new, 2 * SECOND, |world, host| {
        _ = world.start(host, &scaling(params, 2, host))
    })?;
    world.await_voters("growth", VOTERS_WITHIN)?;
    let pause = world.between(0, 15 * SECOND);
    world.run_for(pause)?;
    shrink(world, 2, within, leaves, GAP)
}

fn fleet_stops_at_once(params: Params) -> Outcome {
    grow_and_shrink(params, 10 * MS, false)
}

fn fleet_stops_within_20_s(params: Params) -> Outcome {
    grow_and_shrink(params, 20 * SECOND, false)
}

fn fleet_leaves_at_once(params: Params) -> Outcome {
    grow_and_shrink(params, 10 * MS, true)
}

fn fleet_leaves_within_20_s(params: Params) -> Outcome {
    grow_and_shrink(params, 20 * SECOND, true)
}
