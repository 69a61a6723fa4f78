//! Rules 7 and 11: who votes, and who leads.

use midge::council::JOB_TAG;

use super::*;
use crate::scenarios::ms;

scenarios! {
    two_nodes_have_one_voter: 6 of 2;
    failed_voter_is_replaced: 9 of 5;
    leader_with_a_failed_disk_is_replaced: 4 of 5;
    unreachable_members_do_not_keep_others_from_voting: 2 of 40;
    forgotten_voter_loses_its_seat: 4 of 3;
    votes_spread_over_zones: 4 of 9;
    leadership_goes_to_a_job: 8 of 5;
    minis_give_way: 4 of 5;
    nodes_that_never_vote_get_no_vote: 2 of 5;
    moved_voters_keep_their_votes_only_with_keep_vote: 8 of 3;
}

fn two_nodes_have_one_voter(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    for round in 0..4 {
        let (voter, other) = (world.the_leader()?, world.non_voters()[0]);
        world.kill(other);
        world.throughout("the voter leads", 15 * SECOND, |it| it.leader() == Some(voter))?;
        world.restart(other);
        world.await_voters("both run", 3 * SECOND)?;
        world.terminate(voter, round % 2 == 1);
        world.await_exit(&[voter], 3 * SECOND)?;
        world.ensure(world.voters() == [other], "the other node has the vote")?;
        world.restart(voter);
        world.await_voters("both run", 3 * SECOND)?;
    }
    expect_gap(&mut world, 100 * MS)?;
    end(world)
}

/// The voter is killed, is paused, or has a disk that stalls when it has to write.
fn failed_voter_is_replaced(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    let failed = follower(&mut world)?;
    match params.seed / 3 % 3 {
        0 => world.kill(failed),
        1 => world.pause(world.on(failed)),
        _ => {
            world.hosts[failed].disk.stalled_until = 1_000 * SECOND;
            let (leader, other) = (world.the_leader()?, world.non_voters()[0]);
            world.request(other, requests::change(|it| it.heartbeat_ms = Some(200)))?;
            world.ensure(world.leads(leader), "the same leader")?;
        }
    }
    world.throughout("it keeps its seat", 9 * SECOND, |it| it.voters().contains(&failed))?;
    let rest = world.until("a replacement", 4 * SECOND, |it| !it.voters().contains(&failed))?;
    report.figure("replaced_ms", 9_000 + ms(rest));
    world.kill(failed);
    expect_gap(&mut world, 0)?;
    settle(world, report)
}

fn leader_with_a_failed_disk_is_replaced(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let (leader, follower) = (world.the_leader()?, follower(&mut world)?);
    world.hosts[leader].disk.full_until = 1_000 * SECOND;
    world.request(follower, requests::change(|it| it.heartbeat_ms = Some(200)))?;
    world.until("a replacement", VOTERS_WITHIN, |it| {
        it.leader().is_some() && !it.voters().contains(&leader)
    })?;
    expect_gap(&mut world, 100 * MS)?;
    world.kill(leader);
    end(world)
}

/// The leader reaches one member only, and the others look better.
fn unreachable_members_do_not_keep_others_from_voting(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let (leader, failed, others) = (world.the_leader()?, follower(&mut world)?, world.non_voters());
    let reachable = any(&mut world, &others);
    world.set_tags(world.on(reachable), "locks=no");
    others.iter().filter(|it| **it != reachable).for_each(|it| world.net.set_group(*it, 2));
    world.net.set_group(leader, 1);
    world.net.split(1, 2);
    world.kill(failed);
    world.until("a replacement", VOTERS_WITHIN, |it| it.voters().contains(&reachable))?;
    world.heal();
    end(world)
}

fn forgotten_voter_loses_its_seat(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let lost = follower(&mut world)?;
    world.kill(lost);
    world.throughout("it keeps its seat", 60 * SECOND, |it| it.voters().contains(&lost))?;
    let (asked, address) = (follower_beside(&world, lost), world.address(lost));
    let forgotten = world.call(world.on(asked), |node, now| node.forget(now, address));
    world.ensure(forgotten == Some(Ok(())), "it can be forgotten")?;
    world.await_voters("one voter", 4 * SECOND)?;
    expect_gap(&mut world, 0)?;
    end(world)
}

/// The first zone starts alone. In the end, the loss of any zone leaves a leader.
fn votes_spread_over_zones(params: Params) -> Outcome {
    let zone = |host: HostId| host / 3 % 3;
    let start = |host| Start {
        tags: ["zone=a", "zone=b", "zone=c"][zone(host)],
        ..plain(params.nodes, host)
    };
    let mut world = cluster_of(Params { nodes: 3, ..params }, council_rules(params), start)?;
    world.add_hosts(params.nodes - 3);
    (3..params.nodes).for_each(|host| _ = world.start(host, &start(host)));
    world.throughout("young members wait", 29 * SECOND, |it| it.voters() == [0, 1, 2])?;
    world.until("a vote in each zone", 10 * SECOND, |it| {
        it.voters().into_iter().map(zone).eq(0..3) && it.is_council_complete()
    })?;
    let voters = world.voters();
    world.throughout("the voters stay", 60 * SECOND, |it| it.voters() == voters)?;
    let lost = zone(world.the_leader()?);
    (0..params.nodes).filter(|it| zone(*it) == lost).for_each(|it| world.kill(it));
    world.await_leader("without a zone", 2 * SECOND)?;
    end(world)
}

fn leadership_goes_to_a_job(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    world.run_for(30 * SECOND)?;
    for is_voter in [true, false, false, true] {
        let host = if is_voter { follower(&mut world)? } else { world.non_voters()[0] };
        world.set_tags(world.on(host), JOB_TAG);
        let waited = world.until("the job runs", 5 * SECOND, |it| it.leader() == Some(host))?;
        report.figure(if is_voter { "on_a_voter_ms" } else { "on_a_member_ms" }, ms(waited));
        // A second job takes nothing away, and the end of a job moves nothing.
        let second = follower(&mut world)?;
        world.set_tags(world.on(second), JOB_TAG);
        world.throughout("the job goes on", 15 * SECOND, |it| it.leader() == Some(host))?;
        world.set_tags(world.on(second), "");
        world.run_for(SECOND)?;
        world.set_tags(world.on(host), "");
        world.throughout("the leader stays", 15 * SECOND, |it| it.leader() == Some(host))?;
    }
    expect_gap(&mut world, 100 * MS)?;
    settle(world, report)
}

fn minis_give_way(params: Params) -> Outcome {
    let start = |host| Start { tags: "locks=no", ..plain(params.nodes, host) };
    let mut world = cluster_of(params, council_rules(params), start)?;
    let full = world.add_hosts(1);
    world.start(full, &member(params.nodes, Founds::Never));
    world.until("the node with locks leads", 35 * SECOND, |it| it.leader() == Some(full))?;
    end(world)
}

fn nodes_that_never_vote_get_no_vote(params: Params) -> Outcome {
    let tags = |host| if host < 3 { "" } else { "voter=never" };
    let start = |host| Start { tags: tags(host), ..plain(params.nodes, host) };
    let mut world = cluster_of(params, council_rules(params), start)?;
    let lost = follower(&mut world)?;
    world.kill(lost);
    world.throughout("the same voters", 30 * SECOND, |it| it.voters() == [0, 1, 2])?;
    world.restart(lost);
    // A leader that gets the tag gives up its leadership and its vote.
    let leader = world.the_leader()?;
    world.set_tags(world.on(leader), "voter=never");
    world.until("one other voter", 5 * SECOND, |it| it.voters().len() == 1 && !it.leads(leader))?;
    end(world)
}

/// All machines start with their disks at new addresses. Without their votes, they can still move back.
fn moved_voters_keep_their_votes_only_with_keep_vote(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let keeps_vote = params.seed % 4 < 2;
    world.add_hosts(3);
    let shift = |world: &mut World, from: HostId, to: HostId| {
        (from..from + 3).for_each(|it| world.kill(it));
        for at in 0..3 {
            world.hosts[to + at].disk = std::mem::take(&mut world.hosts[from + at].disk);
            world.start(to + at, &Start { keeps_vote, ..Start::with_seeds(&[to, to + 1]) });
        }
    };
    shift(&mut world, 0, 3);
    if !keeps_vote {
        world.throughout("no leader", 120 * SECOND, |it| it.leader().is_none())?;
        shift(&mut world, 3, 0);
    }
    world.await_leader("with their votes", LEADER_WITHIN)?;
    end(world)
}
