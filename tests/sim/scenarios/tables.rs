//! Clusters whose nodes have small member tables.

use super::{HEAL_WITHIN, JOIN_WITHIN, cluster_size, ms, process_on, start_all};
use crate::harness::{Capacity, MS, Rules, SECOND, Scope, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};

/// Seven nodes have member tables with three rows. The first three nodes form a cluster, which refuses the other four.
/// When one of the three has gone, a new node can join.
pub(crate) const FULL: Scenario = Scenario { name: "full_table", seeds: 16, nodes: 7, run: full };

fn full(params: Params) -> Outcome {
    let mut world =
        World::new(params.seed, Rules { capacity: Capacity::Three, ..Rules::default() });
    let mut report = Report::default();
    let count = params.nodes.max(5);
    world.add_hosts(count);
    start_all(&mut world, 0..3, &[0], 10 * MS)?;
    world.await_one_view("three", Scope::Cluster, JOIN_WITHIN)?;
    start_all(&mut world, 3..count, &[0, 1, 2], SECOND)?;
    world.run_for(30 * SECOND)?;
    for event in ["refused", "table_full"] {
        if world.events.get(event).copied().unwrap_or(0) == 0 {
            return Err(Violation(format!("no node has the event {event}")));
        }
    }
    // The refused nodes leave or crash one by one. Then node 1 does the same, and its row becomes free for a new node.
    for host in (3..count).rev().chain([1]) {
        let process = process_on(&world, host);
        if world.rng.below(2) == 0 {
            world.leave(process);
        } else {
            world.stop(process);
        }
        world.run_for(20 * SECOND)?;
    }
    world.start(3, &Start::with_seeds(&[0, 2]));
    let within = 30 * SECOND;
    report.figure(
        "room_one_view_ms",
        ms(world.await_one_view("a new node in a free row", Scope::Cluster, within)?),
    );
    world.expect_stable_view("three again", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// 16 nodes fill the 16 rows of each member table. Some of them leave or crash, and as many new nodes start on other
/// hosts. A new node can join only if its row replaces that of a dead member.
pub(crate) const CHURN: Scenario =
    Scenario { name: "small_table_churn", seeds: 16, nodes: 16, run: churn };

fn churn(params: Params) -> Outcome {
    let rules = Rules { capacity: Capacity::Sixteen, ..Rules::default() };
    let mut world = World::new(params.seed, rules);
    let mut report = Report::default();
    let count = params.nodes.clamp(5, 16);
    world.add_hosts(count);
    start_all(&mut world, 0..count, &[0], 50 * MS)?;
    world.await_one_view("forming", Scope::Cluster, JOIN_WITHIN)?;
    for _ in 0..12 {
        let running: Vec<_> = world.healthy().filter(|&p| world.processes[p].host != 0).collect();
        let gone = world.between(1, running.len() as u64 / 2) as usize;
        for &process in &running[..gone] {
            if world.rng.below(2) == 0 {
                world.leave(process);
            } else {
                world.stop(process);
            }
        }
        let span = world.between(SECOND, 20 * SECOND);
        world.run_for(span)?;
        world.await_one_view("without the lost nodes", Scope::Cluster, 60 * SECOND)?;
        let first = world.add_hosts(gone);
        start_all(&mut world, first..first + gone, &[0], SECOND)?;
        let within = HEAL_WITHIN;
        report.figure(
            "new_one_view_ms",
            ms(world.await_one_view("with the new nodes", Scope::Cluster, within)?),
        );
    }
    world.await_quiet_view("in the end", Scope::Cluster, HEAL_WITHIN)?;
    report.close(world)
}

/// Three of 50 nodes have member tables with only 16 rows, which is too few for the cluster. These three nodes must not
/// disturb the others.
pub(crate) const MIXED: Scenario =
    Scenario { name: "mixed_tables", seeds: 10, nodes: 50, run: mixed };

fn mixed(params: Params) -> Outcome {
    let mut world = World::new(params.seed, Rules::default());
    let mut report = Report::default();
    let count = cluster_size(params).max(20);
    world.add_hosts(count);
    let first_small = count - 3;
    start_all(&mut world, 0..first_small, &[0], 50 * MS)?;
    let start = Start { capacity: Some(Capacity::Sixteen), ..Start::with_seeds(&[0, 1]) };
    for host in first_small..count {
        let process = world.start(host, &start);
        // The table of this node has no room for all members, so the node need not know all of them.
        world.processes[process].partial = true;
    }
    let took = world.await_one_view("nodes with large tables", Scope::Cluster, 2 * JOIN_WITHIN)?;
    report.figure("large_one_view_ms", ms(took));
    if world.events.get("partial").copied().unwrap_or(0) == 0 {
        return Err(Violation("no node with a small table has the event partial".into()));
    }
    world.expect_stable_view("with partial tables", Scope::Cluster, 30 * SECOND)?;
    let reconciled = world.reconciliations();
    world.expect_stable_view("a minute later", Scope::Cluster, 60 * SECOND)?;
    report.figure("reconciled_per_minute", world.reconciliations() - reconciled);
    report.close(world)
}
