//! Elections, and how all members know the leader.

use super::*;
use crate::harness::Keys;
use crate::scenarios::ms;

scenarios! {
    killed_leader_is_followed: 10 of 3;
    killed_leader_is_followed_with_2_s_a_write: 10 of 3;
    leader_that_is_cut_off_is_followed: 6 of 5;
    leader_stays_with_one_bad_link: 4 of 3;
    members_know_and_lose_the_leader: 3 of 30;
    members_with_small_tables_know_the_leader: 4 of 10;
    nodes_without_their_required_clock_do_not_vote: 4 of 5;
    idle_voters_send_little: 2 of 3;
    idle_members_get_no_heartbeats: 2 of 10;
}

fn kill_leaders(params: Params, write_us: Option<(Micros, Micros)>, within: Micros) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    set_disks(&mut world, write_us);
    for _ in 0..10 {
        let pause = world.between(3 * SECOND, 4 * SECOND);
        world.run_for(pause)?;
        let leader = world.the_leader()?;
        world.kill(leader);
        report.figure("next_leader_ms", ms(world.await_leader("after the kill", within)?));
        world.restart(leader);
        world.await_voters("after the restart", VOTERS_WITHIN)?;
    }
    settle(world, report)
}

fn killed_leader_is_followed(params: Params) -> Outcome {
    kill_leaders(params, None, 1_400 * MS)
}

fn killed_leader_is_followed_with_2_s_a_write(params: Params) -> Outcome {
    kill_leaders(params, Some((2 * SECOND, 2 * SECOND)), 7 * SECOND)
}

/// In every other run, the leader still sends, but hears nothing.
fn leader_that_is_cut_off_is_followed(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let leader = world.the_leader()?;
    world.cut_off(&[leader]);
    if params.seed % 4 < 2 {
        world.net.heal();
        world.net.block(0, 1);
    }
    world.until("another leader", 4 * SECOND, |it| it.leader().is_some_and(|it| it != leader))?;
    world.take_longest_gap();
    world.run_for(90 * SECOND)?;
    world.ensure(!world.voters().contains(&leader), "the former leader is replaced")?;
    world.heal();
    world.await_voters("healed", VOTERS_WITHIN)?;
    expect_gap(&mut world, 0)?;
    end(world)
}

fn leader_stays_with_one_bad_link(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let (leader, far) = (world.the_leader()?, follower(&mut world)?);
    world.net.set_group(leader, 1);
    world.net.set_group(far, 2);
    world.net.split(1, 2);
    world.throughout("the leader stays", 120 * SECOND, |it| it.leader() == Some(leader))?;
    world.heal();
    end(world)
}

fn members_know_and_lose_the_leader(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    let all_know = |world: &World, leader| {
        world.healthy_hosts().iter().all(|it| world.leader_of(*it) == leader)
    };
    let leader = world.the_leader()?;
    world.kill(leader);
    world.await_leader("after the kill", LEADER_WITHIN)?;
    let known = world.until("all know", 3 * SECOND, |it| all_know(it, it.leader()))?;
    report.figure("known_ms", ms(known));
    // The leader runs on, without a quorum.
    let last = follower_beside(&world, leader);
    world.kill(last);
    report
        .figure("lost_ms", ms(world.until("all know none", 5 * SECOND, |it| all_know(it, None))?));
    world.restart(last);
    world.await_voters("after the restart", VOTERS_WITHIN)?;
    world.voters().into_iter().for_each(|it| world.kill(it));
    world.until("all know none", 20 * SECOND, |it| all_know(it, None))?;
    for host in 0..params.nodes {
        if !world.runs(host) {
            world.restart(host);
        }
    }
    settle(world, report)
}

fn members_with_small_tables_know_the_leader(params: Params) -> Outcome {
    let start = |host| {
        let small =
            Start { capacity: Some(Capacity::Three), tags: "voter=never", ..plain(3, host) };
        if host + 2 < params.nodes { plain(3, host) } else { small }
    };
    let mut world = cluster_of(params, council_rules(params), start)?;
    for _ in 0..3 {
        let leader = world.the_leader()?;
        world.kill(leader);
        world.await_voters("after the kill", VOTERS_WITHIN)?;
    }
    end(world)
}

fn nodes_without_their_required_clock_do_not_vote(params: Params) -> Outcome {
    let rules = Rules { council: Some(Equipment::default()), ..council_rules(params) };
    let start = |host| Start { requires_clock: true, ..plain(params.nodes, host) };
    let mut world = cluster_of(params, rules, start)?;
    let set_clock = |world: &mut World, host, width_us| {
        let process = world.on(host);
        world.processes[process].bounded_clock.width_us = width_us;
    };
    let (leader, other) = (world.the_leader()?, world.non_voters()[0]);
    set_clock(&mut world, leader, None);
    set_clock(&mut world, other, Some(SECOND));
    world.await_leader("another leader", 3 * SECOND)?;
    world.until("a replacement", VOTERS_WITHIN, |it| it.non_voters().contains(&leader))?;
    world.await_voters("a replacement", VOTERS_WITHIN)?;
    world.ensure(!world.voters().contains(&other), "no vote with a wide window")?;
    (0..params.nodes).for_each(|host| set_clock(&mut world, host, None));
    world.throughout("no leader", 30 * SECOND, |it| it.leader().is_none())?;
    (0..params.nodes).for_each(|host| set_clock(&mut world, host, Some(MS)));
    world.await_leader("with clocks", LEADER_WITHIN)?;
    end(world)
}

/// All that three voters send, with IPv4 and UDP headers.
fn idle_voters_send_little(params: Params) -> Outcome {
    let rules = Rules { keys: Keys::Never, ..council_rules(params) };
    let (mut world, mut report) = (cluster_with_council(params, rules)?, Report::default());
    world.run_for(60 * SECOND)?;
    let sent = world.measure_traffic(120 * SECOND)?.mean_bytes_per_s * params.nodes as u64;
    report.figure("bytes_per_s", sent);
    world.ensure(sent <= 1_900, &format!("at most 1,900 B/s, not {sent}"))?;
    settle(world, report)
}

fn idle_members_get_no_heartbeats(params: Params) -> Outcome {
    let rules = Rules { keys: Keys::Never, ..council_rules(params) };
    let (mut world, mut report) = (cluster_with_council(params, rules)?, Report::default());
    world.run_for(60 * SECOND)?;
    world.measure_traffic(120 * SECOND)?;
    for host in world.non_voters() {
        let sent = world.processes[world.on(host)].meter.bytes / 120;
        report.figure("bytes_per_s", sent);
        world.ensure(sent <= 118, &format!("at most 118 B/s, as without a council, not {sent}"))?;
    }
    settle(world, report)
}
