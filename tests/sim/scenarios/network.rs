//! Faults of the network, and slow nodes.

use super::{
    CRASH_WITHIN, HEAL_WITHIN, JOIN_WITHIN, cluster_size, ms, pick_hosts, process_on,
    settled_cluster,
};
use crate::harness::{MS, Micros, Net, Rules, SECOND, Scope, Start, World};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};

/// One datagram in twenty is lost, and a node crashes.
pub(crate) const LOSSY_5: Scenario =
    Scenario { name: "lossy_5", seeds: 12, nodes: 50, run: lossy_5 };

fn lossy_5(params: Params) -> Outcome {
    lossy(params, 50_000, 2 * JOIN_WITHIN)
}

/// One datagram in five is lost, and a node crashes.
///
/// The nodes get 12 s more to join than without loss. A joining node repeats its hello until it gets a challenge. More
/// than a third of the hellos fail, because the hello or the challenge is lost. Within 12 s, all 49 joining nodes get a
/// challenge, except in one run of a million.
pub(crate) const LOSSY_20: Scenario =
    Scenario { name: "lossy_20", seeds: 12, nodes: 50, run: lossy_20 };

fn lossy_20(params: Params) -> Outcome {
    lossy(params, 200_000, 12 * SECOND + JOIN_WITHIN)
}

fn lossy(params: Params, loss_ppm: u32, join_within: Micros) -> Outcome {
    let mut world = super::empty_cluster(params, Rules::default());
    let mut report = Report::default();
    world.net.loss_ppm = loss_ppm;
    let count = cluster_size(params);
    super::start_all(&mut world, 0..count, &[0], 100 * MS)?;
    let burst = world.await_one_view("burst", Scope::Cluster, join_within)?;
    report.figure("burst_one_view_ms", ms(burst));
    world.run_for(60 * SECOND)?;
    let victim = pick_hosts(&mut world, count, 1)[0];
    let process = process_on(&world, victim);
    world.stop(process);
    report.figure(
        "known_to_all_ms",
        ms(world.await_one_view("crash", Scope::Cluster, CRASH_WITHIN * 3 / 2)?),
    );
    world.start(victim, &Start::with_seeds(&[0]));
    report
        .figure("back_one_view_ms", ms(world.await_one_view("back", Scope::Cluster, join_within)?));
    world.run_for(60 * SECOND)?;
    world.net = Net::default();
    world.await_quiet_view("loss is over", Scope::Cluster, CRASH_WITHIN)?;
    report.close(world)
}

/// Some datagrams are damaged, some are duplicated, and some arrive up to two minutes late.
pub(crate) const DAMAGED: Scenario =
    Scenario { name: "damaged", seeds: 12, nodes: 50, run: damaged };

fn damaged(params: Params) -> Outcome {
    let mut world = super::empty_cluster(params, Rules::default());
    let mut report = Report::default();
    world.net.corrupt_ppm = 50_000;
    world.net.duplicate_ppm = 50_000;
    world.net.late_ppm = 50_000;
    let count = cluster_size(params);
    super::start_all(&mut world, 0..count, &[0], 100 * MS)?;
    let burst = world.await_one_view("burst", Scope::Cluster, 2 * JOIN_WITHIN)?;
    report.figure("burst_one_view_ms", ms(burst));
    for host in pick_hosts(&mut world, count, 3) {
        world.run_for(20 * SECOND)?;
        let process = process_on(&world, host);
        world.stop(process);
        let away = world.between(100 * MS, 30 * SECOND);
        world.run_for(away)?;
        world.start(host, &Start::with_seeds(&[0]));
        let back = world.await_one_view("back", Scope::Cluster, HEAL_WITHIN)?;
        report.figure("back_one_view_ms", ms(back));
    }
    let leaver = pick_hosts(&mut world, count, 1)[0];
    let process = process_on(&world, leaver);
    world.leave(process);
    report.figure(
        "left_one_view_ms",
        ms(world.await_one_view("leave", Scope::Cluster, HEAL_WITHIN)?),
    );
    world.net = Net::default();
    // For two minutes, old datagrams can still arrive. They must change nothing.
    world.expect_stable_view("old datagrams arrive", Scope::Cluster, 150 * SECOND)?;
    report.close(world)
}

/// A partition separates two halves for a minute.
pub(crate) const PARTITION: Scenario =
    Scenario { name: "partition", seeds: 14, nodes: 50, run: partition };

fn partition(params: Params) -> Outcome {
    partitioned(params, &[5], 60 * SECOND)
}

/// A partition separates a tenth of the nodes from the rest.
pub(crate) const PARTITION_TENTH: Scenario =
    Scenario { name: "partition_tenth", seeds: 12, nodes: 50, run: partition_tenth };

fn partition_tenth(params: Params) -> Outcome {
    partitioned(params, &[1], 60 * SECOND)
}

/// A partition separates three parts from each other.
pub(crate) const PARTITION_THIRDS: Scenario =
    Scenario { name: "partition_thirds", seeds: 12, nodes: 50, run: partition_thirds };

fn partition_thirds(params: Params) -> Outcome {
    partitioned(params, &[3, 3], 60 * SECOND)
}

/// Separates parts of the cluster from the rest and from each other, for the time `span`. `tenths` has the size of each
/// part, in tenths of the cluster. Records whether each part has one view at the end of this time.
pub(crate) fn partitioned(params: Params, tenths: &[usize], span: Micros) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let mut hosts = pick_hosts(&mut world, count, count);
    for (part, tenths) in (1..).zip(tenths) {
        for host in hosts.drain(..(count * tenths / 10).max(1)) {
            world.net.set_group(host, part);
        }
        (0..part).for_each(|other| world.net.split(other, part));
    }
    world.run_for(span)?;
    if world.agreed(Scope::Group) {
        report.figure("sides_agreed", 1);
    }
    world.heal();
    report.figure(
        "healed_one_view_ms",
        ms(world.await_one_view("healed", Scope::Cluster, HEAL_WITHIN)?),
    );
    let quiet = world.await_quiet_view("calm again", Scope::Cluster, HEAL_WITHIN)?;
    report.figure("then_quiet_ms", ms(quiet));
    world.expect_stable_view("after the partition", Scope::Cluster, 30 * SECOND)?;
    report.close(world)
}

/// Datagrams only pass in one direction between two groups.
pub(crate) const ONE_WAY: Scenario =
    Scenario { name: "one_way", seeds: 10, nodes: 50, run: one_way };

fn one_way(params: Params) -> Outcome {
    walled(params, |world, count| {
        let share = if params.seed.is_multiple_of(2) { 2 } else { 10 };
        for host in pick_hosts(world, count, (count / share).max(1)) {
            world.net.set_group(host, 1);
        }
        world.net.block(0, 1);
    })
}

/// A partition separates two parts. Only two nodes can reach both parts.
pub(crate) const BRIDGE: Scenario = Scenario { name: "bridge", seeds: 10, nodes: 50, run: bridge };

fn bridge(params: Params) -> Outcome {
    walled(params, |world, count| {
        let hosts = pick_hosts(world, count, count / 2 + 2);
        for (k, &host) in hosts.iter().enumerate() {
            world.net.set_group(host, if k < 2 { 2 } else { 1 });
        }
        world.net.split(0, 1);
    })
}

/// Lets `build` put walls between groups of hosts, and removes the walls after 90 s.
fn walled(params: Params, build: impl Fn(&mut World, usize)) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    build(&mut world, cluster_size(params));
    world.run_for(90 * SECOND)?;
    report.figure("failed_across_the_wall", world.totals.failed_across);
    world.heal();
    close_in_agreement(world, report)
}

/// Ends a scenario after its network works again. The nodes must come to agree on the members, and must still agree
/// after 30 s more.
fn close_in_agreement(mut world: World, mut report: Report) -> Outcome {
    report.figure(
        "healed_one_view_ms",
        ms(world.await_one_view("healed", Scope::Cluster, HEAL_WITHIN)?),
    );
    world.await_quiet_view("calm again", Scope::Cluster, HEAL_WITHIN)?;
    world.expect_stable_view("after the walls", Scope::Cluster, 30 * SECOND)?;
    report.close(world)
}

/// The connection between two halves of the cluster fails for 0.2 to 15 s, then works for 0.2 to 15 s, and so on.
pub(crate) const FLAPPING: Scenario =
    Scenario { name: "flapping", seeds: 12, nodes: 50, run: flapping };

fn flapping(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let report = Report::default();
    let count = cluster_size(params);
    for host in pick_hosts(&mut world, count, count / 2) {
        world.net.set_group(host, 1);
    }
    let end = world.now + 120 * SECOND;
    while world.now < end {
        world.net.split(0, 1);
        let cut = world.between(200 * MS, 15 * SECOND);
        world.run_for(cut)?;
        world.heal();
        let whole = world.between(200 * MS, 15 * SECOND);
        world.run_for(whole)?;
    }
    close_in_agreement(world, report)
}

/// One node can exchange datagrams with only half of the others. Nodes that can reach each other
/// must not declare each other failed.
pub(crate) const HALF_CONNECTED: Scenario =
    Scenario { name: "half_connected", seeds: 12, nodes: 50, run: half_connected };

fn half_connected(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let hosts = pick_hosts(&mut world, count, count / 2);
    for (k, &host) in hosts.iter().enumerate() {
        world.net.set_group(host, if k == 0 { 1 } else { 2 });
    }
    // In every third run, the node can still send to group 2, but receives nothing from there.
    if params.seed.is_multiple_of(3) {
        world.net.block(2, 1);
    } else {
        world.net.split(1, 2);
    }
    world.run_for(120 * SECOND)?;
    report.figure("failed_across_the_wall", world.totals.failed_across);
    world.heal();
    close_in_agreement(world, report)
}

/// For half of the time, one node reads its datagrams 5 to 20 s late. The other nodes must not declare each other
/// failed.
pub(crate) const SLOW: Scenario = Scenario { name: "slow", seeds: 14, nodes: 50, run: slow };

fn slow(params: Params) -> Outcome {
    slowed(params, Rules::default())
}

fn slowed(params: Params, rules: Rules) -> Outcome {
    let mut world = settled_cluster(params, rules)?;
    let mut report = Report::default();
    let count = cluster_size(params);
    let host = pick_hosts(&mut world, count, 1)[0];
    let process = process_on(&world, host);
    world.slow_down(process);
    world.run_for(300 * SECOND)?;
    report.figure("false_failures", world.totals.false_failures);
    report.figure("declared_failed", world.totals.failed_disturbed);
    report.figure("declared_others_failed", world.totals.failed_by_disturbed);
    world.processes[process].slow = None;
    if world.rules.lifeguard {
        // The node still has to read datagrams that are up to 20 s old.
        let well = world.await_quiet_view("well again", Scope::Cluster, 45 * SECOND)?;
        report.figure("well_one_view_ms", ms(well));
    }
    report.close(world)
}

/// The same as [`SLOW_AT_100`] without Lifeguard.
pub(crate) const SLOW_WITHOUT_LIFEGUARD: Scenario = Scenario {
    name: "slow_without_lifeguard",
    seeds: 6,
    nodes: 100,
    run: |params| {
        let rules = Rules { lifeguard: false, no_false_failures: false, ..Rules::default() };
        slowed(params, rules)
    },
};

/// Checks that without Lifeguard, healthy nodes are declared failed. Otherwise, [`SLOW_AT_100`] would not show that
/// Lifeguard prevents this.
pub(crate) fn without_lifeguard() {
    let results = check(&SLOW_WITHOUT_LIFEGUARD);
    let failures = results.sum(|totals| totals.false_failures);
    assert!(failures > 0, "the scenario proves nothing: no false failures");
    let runs = results.reports.len();
    print_number(
        "slow_node_causes_false_failures_without_lifeguard",
        &format!("{failures} in {runs} runs"),
    );
}

/// The same as [`SLOW`] with 100 nodes.
pub(crate) const SLOW_AT_100: Scenario =
    Scenario { name: "slow_at_100", seeds: 8, nodes: 100, run: slow };
