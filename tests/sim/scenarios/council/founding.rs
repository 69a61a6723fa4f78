//! Founding a council, and forced recoveries.

use midge::council::Constants;
use midge::node::RecoverError;

use super::{allow_more_councils, cluster_with_council, council_rules};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{Equipment, HostId, MS, Rules, SECOND, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};
use crate::scenarios::{cluster_size, ms, process_on, start_all};

/// Three nodes found a council together: each has a list with the addresses of all three. One datagram in five is lost.
/// The second founder restarts with an empty disk before the third one starts.
pub(crate) const FOUNDERS: Scenario =
    Scenario { name: "council_founders", seeds: 16, nodes: 6, run: founders };

fn founders(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    world.net.loss_ppm = 200_000;
    let list = [0, 1, 2];
    for host in [0, 1, 1, 2] {
        if let Some(&process) = world.hosts[host].running.first() {
            world.stop(process);
            world.replace_disk(host);
        }
        let process = world.start(host, &Start::with_seeds(&[0, 1]));
        world.found_with(process, &list);
        let pause = world.between(MS, 4 * SECOND);
        world.run_for(pause)?;
    }
    start_all(&mut world, 3..count, &[0, 1, 2], SECOND)?;
    report.figure("founded_ms", ms(world.await_leader("founded", 30 * SECOND)?));
    world.net.loss_ppm = 0;
    report.figure("known_ms", ms(world.await_voters("founded", VOTERS_WITHIN)?));
    report.close(world)
}

/// All nodes start at once with the same seeds, and one of them founds a council. There must be a leader within 3 s: a
/// founder waits for other founders, but not for nodes that only join.
pub(crate) const AMONG_MANY: Scenario =
    Scenario { name: "council_among_many", seeds: 12, nodes: 50, run: among_many };

fn among_many(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    start_all(&mut world, 1..count, &[0, 1], 50 * MS)?;
    let founder = world.start(0, &Start { seeds: vec![0, 1], ..Start::founder() });
    world.found(founder, Constants::DEFAULT);
    report.figure("founded_ms", ms(world.await_leader("founded", 3 * SECOND)?));
    report.figure("known_ms", ms(world.await_voters("founded", VOTERS_WITHIN)?));
    report.close(world)
}

/// All nodes start within 2 s, and all are told to found a council. In every other run, a fifth of
/// all datagrams is lost. There must be one council.
pub(crate) const ALL_TOLD: Scenario =
    Scenario { name: "council_all_told", seeds: 60, nodes: 20, run: all_told };

fn all_told(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    allow_more_councils(&mut world, count);
    world.net.loss_ppm = if params.seed.is_multiple_of(2) { 200_000 } else { 0 };
    for host in 0..count {
        let seeds: Vec<HostId> = (0..count).filter(|other| *other != host).take(20).collect();
        let process =
            world.start(host, &Start { has_founder_id: true, ..Start::with_seeds(&seeds) });
        world.call(process, |node, now| node.found(now, Constants::DEFAULT));
        let pause = world.between(0, 2 * SECOND / count as u64);
        world.run_for(pause)?;
    }
    report.figure("founded_ms", ms(world.await_leader("founding", 10 * LEADER_WITHIN)?));
    world.net.loss_ppm = 0;
    report.figure("known_ms", ms(world.await_voters("founded", VOTERS_WITHIN)?));
    world.run_for(10 * SECOND)?;
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// Two nodes of a large cluster are told at the same time to found a council. A founder needs some time to tell
/// all members of its intention. Only one of the two may found a council.
pub(crate) const TWO_AMONG_MANY: Scenario =
    Scenario { name: "council_two_among_many", seeds: 4, nodes: 300, run: two_among_many };

fn two_among_many(params: Params) -> Outcome {
    let rules = Rules { scan_changes: false, ..council_rules(Equipment::default()) };
    let mut world = World::new(params.seed, rules);
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    allow_more_councils(&mut world, 1);
    start_all(&mut world, 2..count, &[2, 3], SECOND)?;
    let start = Start { has_founder_id: true, ..Start::with_seeds(&[2, 3]) };
    let founders = [0, 1].map(|host| world.start(host, &start));
    // After 30 s, all members know the ids of all others.
    world.run_for(30 * SECOND)?;
    for founder in founders {
        world.found(founder, Constants::DEFAULT);
    }
    report.figure("founded_ms", ms(world.await_leader("founding", LEADER_WITHIN)?));
    world.run_for(20 * SECOND)?;
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// Three nodes are told to found a council together, and a fourth node is told to found one alone. The three nodes have
/// slow disks, so the leader that they elect takes a while to commit the first replicated state. There must be one
/// council.
pub(crate) const LIST_AND_LONE: Scenario =
    Scenario { name: "council_list_and_lone", seeds: 100, nodes: 5, run: list_and_lone };

fn list_and_lone(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    world.add_hosts(4);
    allow_more_councils(&mut world, 4);
    let listed = [0, 1, 2];
    for host in listed {
        world.hosts[host].disk.write_us = Some((2 * SECOND, 4 * SECOND));
        let process = world.start(host, &Start::with_seeds(&listed));
        world.found_with(process, &listed);
    }
    let pause = world.between(0, 20 * SECOND);
    world.run_for(pause)?;
    let lone = world.start(3, &Start { has_founder_id: true, ..Start::with_seeds(&listed) });
    world.call(lone, |node, now| node.found(now, Constants::DEFAULT));
    report.figure("founded_ms", ms(world.await_leader("founding", 60 * SECOND)?));
    world.run_for(60 * SECOND)?;
    if world.events.contains_key("other_council") || !world.is_council_complete() {
        return Err(world.council_violation("there are two councils, or an incomplete one"));
    }
    report.close(world)
}

/// Three nodes are told to found a council. Two of them wait for the node with the smallest id, which goes first. But
/// this node is paused for a while, in most runs while it announces that it is about to found a council. All datagrams
/// that it would receive during the pause are lost. There must be one council.
pub(crate) const FOUNDER_PAUSED: Scenario =
    Scenario { name: "council_founder_paused", seeds: 60, nodes: 3, run: founder_paused };

fn founder_paused(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    world.add_hosts(3);
    allow_more_councils(&mut world, 3);
    let founders = [0, 1, 2].map(|host| {
        let start = Start { has_founder_id: true, ..Start::with_seeds(&[0, 1, 2]) };
        let process = world.start(host, &start);
        world.found(process, Constants::DEFAULT);
        process
    });
    let before = world.between(SECOND, 5 * SECOND / 2);
    world.run_for(before)?;
    let id = |process: &usize| {
        world.processes[*process].node.as_ref().map(|node| node.seat().council().me().id)
    };
    let [first, ..] = founders;
    let paused = founders.into_iter().min_by_key(id).unwrap_or(first);
    world.pause(paused);
    let pause = world.between(SECOND, 12 * SECOND);
    world.run_for(pause)?;
    world.processes[paused].inbox.clear();
    world.resume(paused);
    report.figure("founded_ms", ms(world.await_leader("founding", LEADER_WITHIN)?));
    world.run_for(60 * SECOND)?;
    if world.events.contains_key("other_council") || !world.is_council_complete() {
        return Err(world.council_violation("there are two councils, or an incomplete one"));
    }
    report.close(world)
}

/// All nodes restart at once. One of them has lost its disk, and is told to found a council again.
/// It must learn from the others that there is a council, although none of them leads yet.
pub(crate) const FORGETFUL: Scenario =
    Scenario { name: "council_forgetful", seeds: 24, nodes: 3, run: forgetful };

fn forgetful(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    let count = cluster_size(params);
    for host in 0..count {
        let process = process_on(&world, host);
        world.stop(process);
    }
    world.replace_disk(0);
    start_all(&mut world, 1..count, &[1, 2], 50 * MS)?;
    let process = world.start(0, &Start { seeds: vec![1, 2], ..Start::founder() });
    world.call(process, |node, now| node.found(now, Constants::DEFAULT));
    report.figure("leader_ms", ms(world.await_leader("started again", 3 * LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("started again", VOTERS_WITHIN)?));
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// All voters but one are lost for good. There must be no leader until an operator starts a forced recovery.
pub(crate) const RECOVERED: Scenario =
    Scenario { name: "council_recovered", seeds: 12, nodes: 7, run: recovered };

fn recovered(params: Params) -> Outcome {
    let mut world = cluster_with_one_voter_left(params)?;
    let mut report = Report::default();
    let healthy: Vec<usize> = world.healthy().collect();
    if !healthy.into_iter().any(|process| world.recover(process)) {
        return Err(world.council_violation("no node accepts a forced recovery"));
    }
    report.figure("leader_ms", ms(world.await_leader("recovered", LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("recovered", VOTERS_WITHIN)?));
    report.close(world)
}

/// A large cluster loses all voters except for one. An operator starts a forced recovery on this voter, and other nodes
/// replace the lost voters. Then the power fails everywhere. The lost voters start first, and elect a leader of the old
/// council. All other nodes start within the next 2 s. The old leader must step down before the recovered council has a
/// leader. It checks the announcement of another leader by that leader's node id, but does not know most ids yet.
pub(crate) const LOST_VOTERS_FIRST: Scenario =
    Scenario { name: "council_lost_voters_first", seeds: 4, nodes: 200, run: lost_voters_first };

fn lost_voters_first(params: Params) -> Outcome {
    lost_voters_return(params, false)
}

/// Like [`LOST_VOTERS_FIRST`], in a small cluster. In addition, the lost voters cannot reach one voter of the recovered
/// council. If this voter becomes the leader there, the lost voters learn of it only from other members, and never
/// learn its node id.
pub(crate) const LOST_VOTERS_CUT_OFF: Scenario =
    Scenario { name: "council_lost_voters_cut_off", seeds: 40, nodes: 6, run: lost_voters_cut_off };

fn lost_voters_cut_off(params: Params) -> Outcome {
    lost_voters_return(params, true)
}

fn lost_voters_return(params: Params, are_cut_off: bool) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    let Some(leader) = world.leader() else {
        return Err(world.council_violation("there is no leader"));
    };
    let mut lost = world.voters(leader);
    let remaining = lost.pop().map(|host| process_on(&world, host));
    for &host in &lost {
        let process = process_on(&world, host);
        world.stop(process);
    }
    world.run_for(40 * SECOND)?;
    if !remaining.is_some_and(|process| world.recover(process)) {
        return Err(world.council_violation("the last voter accepts no forced recovery"));
    }
    world.await_leader("recovered", LEADER_WITHIN)?;
    world.await_voters("recovered", VOTERS_WITHIN)?;
    world.run_for(20 * SECOND)?;
    if are_cut_off {
        let voters = world.leader().map_or(Vec::new(), |leader| world.voters(leader));
        voters.last().into_iter().for_each(|&host| world.net.set_group(host, 1));
        lost.iter().for_each(|&host| world.net.set_group(host, 2));
        world.net.split(1, 2);
    }
    let running: Vec<usize> = world.healthy().collect();
    running.into_iter().for_each(|process| world.stop(process));
    world.run_for(10 * SECOND)?;
    let count = cluster_size(params);
    let others: Vec<HostId> = (0..count).filter(|host| !lost.contains(host)).collect();
    let seeds = &others[others.len() - 3..];
    world.judge.allow_lower_term();
    start_all(&mut world, lost, seeds, 100 * MS)?;
    world.await_leader("the lost voters are back", LEADER_WITHIN)?;
    start_all(&mut world, others.iter().copied(), seeds, 2 * SECOND)?;
    world.run_for(30 * SECOND)?;
    report.figure("leader_ms", ms(world.await_leader("all are back", 0)?));
    world.net.heal();
    report.figure("voters_ms", ms(world.await_voters("all are back", VOTERS_WITHIN)?));
    report.close(world)
}

/// A council has one voter, and is about to get two more. The first voter crashes when both new voters have stored the
/// joint configuration. Without the first voter, they have no quorum, so an operator starts a forced recovery on one of
/// them. Then the first voter returns with its disk, or returns with an empty disk, or does not return.
pub(crate) const FIRST_LOST: Scenario =
    Scenario { name: "council_first_lost", seeds: 24, nodes: 5, run: first_lost };

fn first_lost(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    world.add_hosts(5);
    let founder = world.start(0, &Start::founder());
    world.found(founder, Constants::DEFAULT);
    world.await_leader("founding", 2 * LEADER_WITHIN)?;
    let others = [1, 2].map(|host| world.start(host, &Start::with_seeds(&[0])));
    let is_joint = |world: &World, process: usize| {
        let kept = world.hosts[world.processes[process].host].disk.kept.clone().flatten();
        kept.is_some_and(|record| record.state.configuration.is_joint())
    };
    let limit = world.now + 30 * SECOND;
    while !others.iter().all(|&process| is_joint(&world, process)) {
        if world.now > limit {
            // The change was complete before both new voters had stored the joint configuration. So this run has
            // nothing to test.
            return Report::default().close(world);
        }
        world.run_for(50)?;
    }
    world.stop(founder);
    world.run_for(60 * SECOND)?;
    if world.leader().is_some() {
        // One of the new voters already had the new configuration. In this configuration, the two are a quorum, so they
        // need no recovery.
        return Report::default().close(world);
    }
    if !world.recover(others[params.seed as usize % 2]) {
        return Err(world.council_violation("the node does not accept a forced recovery"));
    }
    let mut report = Report::default();
    report.figure("leader_ms", ms(world.await_leader("recovered", LEADER_WITHIN)?));
    if params.seed.is_multiple_of(3) {
        world.replace_disk(0);
    }
    if params.seed % 3 < 2 {
        world.start(0, &Start::with_seeds(&[1, 2]));
    }
    for host in [3, 4] {
        world.start(host, &Start::with_seeds(&[1, 2]));
    }
    report.figure("voters_ms", ms(world.await_voters("recovered", VOTERS_WITHIN)?));
    world.run_for(30 * SECOND)?;
    world.await_voters("the council stays complete", 0)?;
    report.close(world)
}

/// All voters but one are lost. Then a partition separates the remaining nodes. On each side, an operator starts a
/// forced recovery, even on the side without a voter. When the partition ends, the two councils must become one.
pub(crate) const RIVALS: Scenario =
    Scenario { name: "council_rivals", seeds: 12, nodes: 9, run: rivals };

fn rivals(params: Params) -> Outcome {
    let mut world = cluster_with_one_voter_left(params)?;
    let mut report = Report::default();
    world.judge.rivals = true;
    let healthy: Vec<usize> = world.healthy().collect();
    for (k, &process) in healthy.iter().enumerate() {
        let host = world.processes[process].host;
        world.net.set_group(host, (k % 2) as u8);
    }
    world.net.split(0, 1);
    world.run_for(30 * SECOND)?;
    for side in 0..2 {
        let of_side = healthy.iter().copied().skip(side).step_by(2);
        let recovered = of_side.into_iter().any(|process| world.recover(process));
        if !recovered {
            return Err(world
                .council_violation(&format!("no node on side {side} accepts a forced recovery")));
        }
    }
    world.run_for(20 * SECOND)?;
    world.heal();
    let voters_ms = ms(world.await_voters("the partition has ended", VOTERS_WITHIN)?);
    report.figure("voters_ms", voters_ms);
    if !world.events.contains_key("other_council") {
        return Err(world.council_violation("no node reports the other council"));
    }
    world.run_for(30 * SECOND)?;
    world.await_voters("the council stays complete", 0)?;
    report.close(world)
}

/// Creates a cluster with a council in which all voters but one are lost for good.
fn cluster_with_one_voter_left(params: Params) -> Result<World, Violation> {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let Some(leader) = world.leader() else {
        return Err(world.council_violation("there is no leader"));
    };
    for host in world.voters(leader).into_iter().skip(1) {
        let process = process_on(&world, host);
        world.stop(process);
        world.replace_disk(host);
    }
    world.run_for(40 * SECOND)?;
    if world.leader().is_some() {
        return Err(world.council_violation("there is a leader without a majority"));
    }
    Ok(world)
}

/// All nodes restart at once. They have their disks, but no votes: this happens to nodes that restart at a new address
/// without the tag `voter=keep`. There must be no leader until an operator starts a forced recovery on a former voter.
/// The new leader must not lead before the client lease that the former leader granted is over.
pub(crate) const MOVED: Scenario =
    Scenario { name: "council_moved", seeds: 12, nodes: 5, run: moved };

fn moved(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    let Some(leader) = world.leader() else {
        return Err(world.council_violation("there is no leader"));
    };
    world.grant_client_lease(leader, 1_500);
    let (count, voters) = (cluster_size(params), world.voters(leader));
    for host in 0..count {
        let process = process_on(&world, host);
        world.stop(process);
        world.lose_right_to_vote(host);
    }
    start_all(&mut world, 0..count, &[0], MS)?;
    let chosen = world.between(0, voters.len() as u64 - 1) as usize;
    let process = process_on(&world, voters[chosen]);
    let founded = world.call(process, |node, now| node.found(now, Constants::DEFAULT));
    if founded == Some(Ok(())) {
        return Err(world.council_violation("a former voter agrees to found another council"));
    }
    // The operator acts soon in some runs, and after a long time without a leader in others.
    let pause = world.between(0, 20 * SECOND);
    world.run_for(pause)?;
    // For 5 s after its start, a node tells the operator to wait if it has not found all voters.
    let check = world.call(process, |node, now| node.check_recovery(now));
    if check == Some(Err(RecoverError::Suspected)) {
        world.run_for((5 * SECOND).saturating_sub(pause))?;
    }
    if world.leader().is_some() {
        return Err(world.council_violation("there is a leader, though no node has a vote"));
    }
    if !world.recover(process) {
        return Err(world.council_violation("a former voter does not accept a forced recovery"));
    }
    report.figure("leader_ms", ms(world.await_leader("recovered", LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("recovered", VOTERS_WITHIN)?));
    report.close(world)
}

/// A council grows from one voter to three. During this change, a partition separates the first voter from all other
/// nodes. The first voter must undo the change and lead alone. When the partition ends, it must repeat the change.
pub(crate) const TAKEN_BACK: Scenario =
    Scenario { name: "council_taken_back", seeds: 8, nodes: 5, run: taken_back };

fn taken_back(params: Params) -> Outcome {
    let slow = Equipment { write_us: (20 * MS, 60 * MS), ..Equipment::default() };
    let mut world = World::new(params.seed, council_rules(slow));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    let founder = world.start(0, &Start::founder());
    world.found(founder, Constants::DEFAULT);
    start_all(&mut world, 1..count, &[0], 50 * MS)?;
    let deadline = world.now + 10 * SECOND;
    let is_joint = world.run_until(deadline, |world| world.voters(founder).len() > 1)?;
    if !is_joint {
        return Err(world.council_violation("no other node becomes a voter"));
    }
    world.net.set_group(0, 1);
    world.net.split(0, 1);
    // The first voter has a lease of 2 s, which only acknowledgements of the new voters can extend. So this lease is
    // over after 3 s. The first voter undoes the change after 10 s.
    world.run_for(3 * SECOND)?;
    if world.leader().is_some() {
        return Err(world.council_violation("the first voter leads without the new ones"));
    }
    let again = world.await_leader("the change is undone", 9 * SECOND)?;
    report.figure("leads_again_ms", 3_000 + ms(again));
    world.heal();
    report.figure("voters_ms", ms(world.await_voters("all are there", VOTERS_WITHIN)?));
    report.close(world)
}
