//! Nodes join, leave, crash and come back.

use super::{
    CRASH_WITHIN, JOIN_WITHIN, cluster_size, empty_cluster, ms, pick_hosts, process_on,
    settled_cluster, start_all,
};
use crate::harness::{Epoch, MS, Rules, SECOND, Scope, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};

/// All nodes but one join at once through one seed. The last node joins later.
pub(crate) const JOIN: Scenario = Scenario { name: "join", seeds: 16, nodes: 50, run: join };

fn join(params: Params) -> Outcome {
    let ipv6 = params.seed.is_multiple_of(4);
    let mut world = empty_cluster(params, Rules { ipv6, ..Rules::default() });
    let mut report = Report::default();
    let count = cluster_size(params);
    start_all(&mut world, 0..count - 1, &[0], 100 * MS)?;
    let burst = world.await_one_view("burst", Scope::Cluster, JOIN_WITHIN)?;
    report.figure("burst_one_view_ms", ms(burst));
    world.expect_stable_view("after the burst", Scope::Cluster, 10 * SECOND)?;
    world.start(count - 1, &Start::with_seeds(&[0, 1, 2]));
    let late = world.await_one_view("a late one", Scope::Cluster, 2 * SECOND)?;
    report.figure("late_one_view_ms", ms(late));
    world.expect_stable_view("after the late one", Scope::Cluster, 10 * SECOND)?;
    report.close(world)
}

/// One node crashes. Later, a tenth of the nodes crash at the same time.
pub(crate) const CRASH: Scenario = Scenario { name: "crash", seeds: 16, nodes: 50, run: crash };

fn crash(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let mut victims = pick_hosts(&mut world, count, 1 + count / 10);
    let one = victims.pop().unwrap_or(1);
    world.run_for(SECOND)?;
    crash_node(&mut world, one);
    report.figure(
        "known_to_all_ms",
        ms(world.await_one_view("one crash", Scope::Cluster, CRASH_WITHIN)?),
    );
    world.run_for(10 * SECOND)?;
    for host in victims {
        crash_node(&mut world, host);
    }
    let tenth = world.await_one_view("a tenth crashes", Scope::Cluster, CRASH_WITHIN * 3 / 2)?;
    report.figure("tenth_known_to_all_ms", ms(tenth));
    world.await_quiet_view("after crashes", Scope::Cluster, 10 * SECOND)?;
    report.close(world)
}

/// Crashes the node on this host.
fn crash_node(world: &mut World, host: usize) {
    let process = process_on(world, host);
    world.stop(process);
}

/// Nodes crash and come back after 0.1 to 60 s. They join through host 0 and one other host.
pub(crate) const RESTART: Scenario =
    Scenario { name: "restart", seeds: 16, nodes: 50, run: restart };

fn restart(params: Params) -> Outcome {
    restarts(params, Epoch::Clock)
}

/// Like [`RESTART`], but each node comes back with a wall clock that is an hour behind. The epoch of a node is the time
/// of its start on this clock, so the new epoch is lower than the old one.
pub(crate) const CLOCK_BACKWARDS: Scenario =
    Scenario { name: "clock_backwards", seeds: 12, nodes: 50, run: clock_backwards };

fn clock_backwards(params: Params) -> Outcome {
    restarts(params, Epoch::Behind(3_600_000))
}

/// Like [`RESTART`], but each node comes back without a wall clock, and uses the epoch 0.
pub(crate) const EPOCH_ZERO: Scenario =
    Scenario { name: "epoch_zero", seeds: 14, nodes: 50, run: epoch_zero };

fn epoch_zero(params: Params) -> Outcome {
    restarts(params, Epoch::Zero)
}

fn restarts(params: Params, epoch: Epoch) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    for host in pick_hosts(&mut world, count, 6) {
        crash_node(&mut world, host);
        // About half of the nodes come back within a second, before a probe can fail.
        let longest = if world.rng.below(2) == 0 { SECOND } else { 60 * SECOND };
        let away = world.between(100 * MS, longest);
        world.run_for(away)?;
        let other = if host == 1 { 2 } else { 1 };
        let start = Start { epoch, ..Start::with_seeds(&[0, other]) };
        world.start(host, &start);
        let back = world.await_quiet_view("back", Scope::Cluster, 5 * SECOND)?;
        report.figure("back_one_view_ms", ms(back));
    }
    world.expect_stable_view("after restarts", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// Monotonic clocks run up to 2% too fast or too slow. No node may be suspected because of this,
/// and crashes are detected as usual.
pub(crate) const CLOCK_DRIFT: Scenario =
    Scenario { name: "clock_drift", seeds: 12, nodes: 50, run: clock_drift };

fn clock_drift(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules { drift_ppm: 20_000, ..Rules::default() })?;
    let mut report = Report::default();
    let count = cluster_size(params);
    world.expect_stable_view("clocks drift", Scope::Cluster, 120 * SECOND)?;
    if world.totals.suspicions > 0 {
        return Err(Violation("a node was suspected because its clock drifts".into()));
    }
    for host in pick_hosts(&mut world, count, 3) {
        crash_node(&mut world, host);
        let known = world.await_one_view("crash", Scope::Cluster, CRASH_WITHIN)?;
        report.figure("known_to_all_ms", ms(known));
        world.start(host, &Start::with_seeds(&[0]));
        report.figure(
            "back_one_view_ms",
            ms(world.await_one_view("back", Scope::Cluster, JOIN_WITHIN)?),
        );
    }
    world.expect_stable_view("after all", Scope::Cluster, 30 * SECOND)?;
    report.close(world)
}

/// Ten of 50 nodes leave at once, and come back later. None of them may be suspected or declared failed.
pub(crate) const LEAVE: Scenario = Scenario { name: "leave", seeds: 14, nodes: 50, run: leave };

fn leave(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let leavers = pick_hosts(&mut world, count, count / 5);
    for &host in &leavers {
        let process = process_on(&world, host);
        world.leave(process);
    }
    report
        .figure("left_one_view_ms", ms(world.await_one_view("leave", Scope::Cluster, 3 * SECOND)?));
    world.expect_stable_view("after leaving", Scope::Cluster, 30 * SECOND)?;
    if world.totals.failed_leavers > 0 || world.totals.suspicions > 0 {
        return Err(Violation("a leaving node was suspected or declared failed".into()));
    }
    if leavers.iter().any(|&host| !world.hosts[host].running.is_empty()) {
        return Err(Violation("a leaving node never stopped".into()));
    }
    start_all(&mut world, leavers, &[0], SECOND)?;
    report
        .figure("back_one_view_ms", ms(world.await_one_view("back", Scope::Cluster, 3 * SECOND)?));
    world.expect_stable_view("all are back", Scope::Cluster, 10 * SECOND)?;
    report.close(world)
}

/// A tenth of the processes is paused for 1 to 90 s, and then reads all waiting datagrams at once.
pub(crate) const PAUSE: Scenario = Scenario { name: "pause", seeds: 12, nodes: 50, run: pause };

fn pause(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    for _ in 0..3 {
        let hosts = pick_hosts(&mut world, count, count / 10);
        let processes: Vec<_> = hosts.iter().map(|&host| process_on(&world, host)).collect();
        let mut ends = Vec::new();
        for &process in &processes {
            world.pause(process);
            ends.push((world.now + world.between(SECOND, 90 * SECOND), process));
        }
        ends.sort_unstable();
        for (end, process) in ends {
            world.run_until(end, |_| false)?;
            world.resume(process);
        }
        let healed = world.await_quiet_view("resumed", Scope::Cluster, 15 * SECOND)?;
        report.figure("resumed_one_view_ms", ms(healed));
    }
    world.expect_stable_view("after pauses", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// Three times, 48 nodes join a cluster of 2 nodes, and then disappear. Each time, they do so in another way: all
/// leave, all crash, or half of them leave and the others crash.
pub(crate) const SAWTOOTH: Scenario =
    Scenario { name: "sawtooth", seeds: 9, nodes: 50, run: sawtooth };

/// How long two nodes may take to notice that 48 others are gone: see
/// [`SURVIVORS_WITHIN`](super::numbers::SURVIVORS_WITHIN).
const ALONE_WITHIN: u64 = super::numbers::SURVIVORS_WITHIN;

fn sawtooth(params: Params) -> Outcome {
    let mut world = empty_cluster(params, Rules::default());
    let mut report = Report::default();
    let count = cluster_size(params);
    start_all(&mut world, 0..2, &[0, 1], 10 * MS)?;
    world.await_one_view("two", Scope::Cluster, JOIN_WITHIN)?;
    for cycle in 0..3 {
        world.run_for(5 * SECOND)?;
        start_all(&mut world, 2..count, &[0, 1], SECOND)?;
        let up = world.await_one_view("up", Scope::Cluster, JOIN_WITHIN)?;
        report.figure("up_one_view_ms", ms(up));
        world.run_for(5 * SECOND)?;
        // 0: all leave. 1: half of them leave, and half crash. 2: all crash.
        let turn = (params.seed + cycle) % 3;
        for host in 2..count {
            let process = process_on(&world, host);
            if turn == 0 || (turn == 1 && host % 2 == 0) {
                world.leave(process);
            } else {
                world.stop(process);
            }
        }
        if turn == 0 {
            report.figure(
                "left_one_view_ms",
                ms(world.await_one_view("down", Scope::Cluster, 5 * SECOND)?),
            );
        } else {
            let down = world.await_one_view("down", Scope::Cluster, ALONE_WITHIN)?;
            report.figure("crashed_one_view_ms", ms(down));
        }
    }
    world.await_quiet_view("after the sawtooth", Scope::Cluster, 15 * SECOND)?;
    report.close(world)
}

/// Half of the nodes crash, and new nodes start at their addresses, sometimes before a probe can fail.
pub(crate) const ADDRESS_REUSE: Scenario =
    Scenario { name: "address_reuse", seeds: 10, nodes: 50, run: address_reuse };

fn address_reuse(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    for _ in 0..2 {
        let hosts = pick_hosts(&mut world, count, count / 2);
        for &host in &hosts {
            crash_node(&mut world, host);
        }
        let gap = world.between(10 * MS, 20 * SECOND);
        world.run_for(gap)?;
        start_all(&mut world, hosts, &[0], SECOND)?;
        let replaced = world.await_quiet_view("replaced", Scope::Cluster, 10 * SECOND)?;
        report.figure("replaced_one_view_ms", ms(replaced));
        world.run_for(10 * SECOND)?;
    }
    world.expect_stable_view("after replacing", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// Eight nodes change their tags, and another node crashes. All nodes that still run must learn the new tags.
pub(crate) const TAGS: Scenario = Scenario { name: "tags", seeds: 12, nodes: 50, run: tags };

fn tags(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let hosts = pick_hosts(&mut world, count, 8.min(count - 2));
    for (k, &host) in hosts.iter().enumerate() {
        let process = process_on(&world, host);
        world.set_tags(process, &format!("zone=z{k},round={}", params.seed));
    }
    let crashed = (1..count).find(|host| !hosts.contains(host));
    if let Some(host) = crashed {
        crash_node(&mut world, host);
    }
    let from = world.now;
    // Whether each healthy node knows the names and tags of all live members.
    let known = |world: &mut World| {
        world.healthy().all(|p| {
            let mut correct = 0;
            if let Some(node) = &world.processes[p].node {
                node.visit_members(&mut |member| {
                    let host = world.host_of(member.address).unwrap_or(usize::MAX);
                    let changed = hosts.iter().position(|&h| h == host);
                    let tags = changed.map(|k| format!("zone=z{k},round={}", params.seed));
                    let named = member.name == format!("n{host}");
                    let tagged = member.tags == tags.unwrap_or_default();
                    correct += usize::from(named && tagged && member.state.is_live());
                });
            }
            correct >= count - usize::from(crashed.is_some())
        })
    };
    let mut next = 0;
    let done = world.run_until(from + CRASH_WITHIN, |world| {
        let due = world.now >= next;
        if due {
            next = world.now + 20 * MS;
        }
        due && known(world)
    })?;
    if !done {
        return Err(Violation(format!(
            "names and tags are not known to all after {CRASH_WITHIN} us"
        )));
    }
    report.figure("tags_known_to_all_ms", ms(world.now - from));
    world.await_quiet_view("after tags", Scope::Cluster, CRASH_WITHIN)?;
    report.close(world)
}
