//! Requests of any member to the leader.

use midge::council::{Answered, ChangeError, Changes, LeaderRequest, NOBODY, Reply};

use super::*;
use crate::scenarios::ms;

scenarios! {
    leader_confirms_only_what_its_lease_covers: 4 of 4;
    transfer_happens_once_and_goes_to_the_named_voter: 8 of 4;
    concurrent_changes_all_take_effect: 12 of 5;
    opposite_changes_are_all_answered: 6 of 4;
    repeated_change_undoes_no_later_one: 6 of 4;
    lease_and_promise_change_in_steps: 4 of 4;
}

pub(super) fn change(set: impl FnOnce(&mut Changes)) -> LeaderRequest {
    let mut changes = Changes::default();
    set(&mut changes);
    LeaderRequest::Change(changes)
}

fn expect(
    world: &mut World,
    host: HostId,
    request: LeaderRequest,
    expected: Option<Result<(), ChangeError>>,
) -> Result<(), Violation> {
    let outcome = world.request(host, request)?.map(|it| it.outcome);
    world.ensure(outcome == expected, &format!("{expected:?} for {request:?}, not {outcome:?}"))
}

fn leader_confirms_only_what_its_lease_covers(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let confirm = |for_ms| LeaderRequest::Confirm { for_ms };
    for host in 0..params.nodes {
        expect(&mut world, host, confirm(900), Some(Ok(())))?;
        expect(&mut world, host, confirm(1_100), Some(Err(ChangeError::NotLeader)))?;
    }
    // Its own clocks say that the leader leads, but no quorum does.
    let leader = world.the_leader()?;
    world.cut_off(&[leader]);
    expect(&mut world, leader, confirm(0), None)?;
    world.heal();
    end(world)
}

/// In half of the runs, datagrams are lost and repeated.
fn transfer_happens_once_and_goes_to_the_named_voter(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    let is_lossy = params.seed % 4 < 2;
    let other = world.non_voters()[0];
    let to = world.node(other).record().node;
    expect(&mut world, other, LeaderRequest::Transfer { to }, Some(Err(ChangeError::NoVoter)))?;
    if is_lossy {
        (world.net.loss_ppm, world.net.duplicate_ppm) = (30_000, 300_000);
    }
    for round in 0..10 {
        let (before, wanted) = (world.judge.leaderships, follower(&mut world)?);
        let to = if round % 2 == 0 { world.node(wanted).record().node } else { NOBODY };
        expect(&mut world, round % params.nodes, LeaderRequest::Transfer { to }, Some(Ok(())))?;
        world.run_for(4 * SECOND)?;
        world.ensure(world.judge.leaderships == before + 1, "one new leadership")?;
        world.ensure(to == NOBODY || world.leads(wanted), "the named voter leads")?;
        if !is_lossy {
            report.figure("no_leader_ms", ms(expect_gap(&mut world, 50 * MS)?));
        }
    }
    world.net.loss_ppm = 0;
    settle(world, report)
}

fn concurrent_changes_all_take_effect(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    set_disks(&mut world, (params.seed % 4 < 2).then_some((100 * MS, 500 * MS)));
    let changes = [
        change(|it| it.heartbeat_ms = Some(100)),
        change(|it| it.promise_ms = Some(4_000)),
        change(|it| it.voters = Some(5)),
        change(|it| it.drift_ppm = Some(1_000)),
    ];
    let tokens: Vec<_> = (0..4).map(|host| world.ask(host, changes[host])).collect();
    for (host, token) in tokens.into_iter().enumerate() {
        let answer = world.await_reply(host, token)?;
        world.ensure(matches!(answer, Some(Answered { outcome: Ok(()), .. })), "a change")?;
    }
    world.await_voters("five voters", VOTERS_WITHIN)?;
    let (heartbeat_ms, promise_ms, voters, drift_ppm) = (100, 4_000, 5, 1_000);
    let wanted = Constants { heartbeat_ms, promise_ms, voters, drift_ppm, ..Constants::DEFAULT };
    world.ensure(world.node(0).record().state.constants == wanted, "all changes")?;
    expect_gap(&mut world, 0)?;
    end(world)
}

fn opposite_changes_are_all_answered(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let request = |host| change(|it| it.heartbeat_ms = Some(100 + host as u32));
    let tokens: Vec<_> = (0..params.nodes).map(|host| world.ask(host, request(host))).collect();
    world.run_for(SECOND)?;
    for (host, token) in tokens.into_iter().enumerate() {
        let reply = world.call(world.on(host), |node, now| Some(node.reply(now, token?))).flatten();
        let is_done = matches!(reply, Some(Reply::Answered(Answered { outcome: Ok(()), .. }, _)));
        world.ensure(is_done, "an answer within a second")?;
    }
    end(world)
}

fn repeated_change_undoes_no_later_one(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    (world.net.duplicate_ppm, world.net.late_ppm) = (1_000_000, 200_000);
    world.net.late_us = 10 * SECOND;
    for heartbeat_ms in 100..110 {
        let request = change(|it| it.heartbeat_ms = Some(heartbeat_ms));
        expect(&mut world, heartbeat_ms as usize % params.nodes, request, Some(Ok(())))?;
    }
    world.net.late_ppm = 0;
    world.run_for(15 * SECOND)?;
    world.ensure(world.node(0).record().state.constants.heartbeat_ms == 109, "the last change")?;
    end(world)
}

fn lease_and_promise_change_in_steps(params: Params) -> Outcome {
    let mut world = cluster(params)?;
    let host = world.non_voters()[0];
    let both =
        |lease, promise| change(|it| (it.lease_ms, it.promise_ms) = (Some(lease), Some(promise)));
    expect(&mut world, host, both(100, 1_500), Some(Err(ChangeError::Invalid)))?;
    expect(&mut world, host, both(8_000, 9_000), Some(Err(ChangeError::TooSoon)))?;
    expect(&mut world, host, both(1_000, 9_000), Some(Ok(())))?;
    expect(&mut world, host, both(8_000, 9_000), Some(Ok(())))?;
    expect(&mut world, host, both(1_000, 1_500), Some(Err(ChangeError::TooSoon)))?;
    expect(&mut world, host, both(1_000, 9_000), Some(Ok(())))?;
    world.run_for(8 * SECOND)?;
    expect(&mut world, host, both(1_000, 1_500), Some(Ok(())))?;
    expect_gap(&mut world, 0)?;
    end(world)
}
