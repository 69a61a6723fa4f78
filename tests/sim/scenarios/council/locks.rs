//! Locks across changes of the leader.

use midge::council::{LeaderRequest, NOBODY};

use super::*;
use crate::harness::ProcessId;
use crate::scenarios::ms;

scenarios! {
    next_leader_keeps_old_locks_and_grants_new_ones: 6 of 5;
}

/// How the leadership ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    Crash,
    Transfer,
    /// The leader transfers its leadership, and then stops. Later, it starts again.
    Stop,
    /// The leader leaves. Later, a node starts at its address.
    Leave,
    /// The leader stops right after it has granted a client lease, and all disks are slow.
    SlowStop,
}

/// How the leaderships of a run end, each with its figure, and the time within which a new lock has to be granted.
const ENDS: [(End, &str, Micros); 5] = [
    (End::Crash, "after_crash_ms", 7_600 * MS),
    (End::Transfer, "after_transfer_ms", 50 * MS),
    (End::Stop, "after_stop_ms", 50 * MS),
    (End::Leave, "after_leave_ms", 50 * MS),
    (End::SlowStop, "after_slow_stop_ms", 1_000 * MS),
];

/// The length of the client lease in [`End::SlowStop`].
const CLIENT_LEASE_MS: u32 = 500;

/// Each time, one node keeps a lock that it holds, and another node asks for a new one.
fn next_leader_keeps_old_locks_and_grants_new_ones(params: Params) -> Outcome {
    let (mut world, mut report) = (cluster(params)?, Report::default());
    let acquire = |world: &mut World, process: ProcessId, name: &str| {
        let id = world.use_locks(process, |locks, now| locks.acquire(now.mono, name, 1).ok());
        id.flatten().ok_or_else(|| world.council_violation("a node has no room for a lock"))
    };
    let holds = |world: &mut World, process, id| {
        world.use_locks(process, |locks, now| locks.held(now, id).is_some()) == Some(true)
    };
    for (end, figure, within) in [ENDS; 3].concat() {
        // After a crash, the new leader grants no lock for 5 s. The next one would have to wait, too.
        let pause = world.between(10 * SECOND, 12 * SECOND);
        world.run_for(pause)?;
        let leader = world.the_leader()?;
        let [keeper, taker] = [1, 2].map(|step| world.on((leader + step) % params.nodes));
        let kept = acquire(&mut world, keeper, "kept")?;
        world.run_for(SECOND)?;
        match end {
            End::Crash => world.kill(leader),
            End::Transfer => drop(world.ask(leader, LeaderRequest::Transfer { to: NOBODY })),
            End::Stop | End::Leave => world.terminate(leader, end == End::Leave),
            End::SlowStop => {
                world.grant_client_lease(world.on(leader), CLIENT_LEASE_MS);
                set_disks(&mut world, Some((30 * MS, 60 * MS)));
                world.terminate(leader, false);
            }
        }
        world.until("the end of the leadership", SECOND, |it| !it.leads(leader))?;
        let (from, new) = (world.now, acquire(&mut world, taker, "new")?);
        while !holds(&mut world, taker, new) {
            world.run_for(MS)?;
            let is_kept = holds(&mut world, keeper, kept);
            world.ensure(is_kept, "no lock is lost")?;
            world.ensure(world.now <= from + within, figure)?;
        }
        report.figure(figure, ms(world.now - from));
        set_disks(&mut world, None);
        for (process, id) in [(keeper, kept), (taker, new)] {
            world.use_locks(process, |locks, now| locks.release(now.mono, id));
        }
        if end != End::Transfer {
            world.await_exit(&[leader], 5 * SECOND)?;
            world.restart(leader);
        }
    }
    let mut nodes = world.processes.iter().filter_map(|process| process.node.as_ref());
    let are_known = nodes.all(|node| node.stats().unknown_sections == 0);
    world.ensure(are_known, "no section counts as unknown")?;
    settle(world, report)
}
