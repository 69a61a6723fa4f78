//! Sealed clusters: an attacker without the key, and a running cluster that begins to seal.

use std::collections::BTreeMap;

use midge::seal::Sealing;

use super::council::{cluster_with_council, council_rules};
use super::{JOIN_WITHIN, cluster_size, ms, pick_hosts, process_on, start_all};
use crate::harness::council::{EXIT_WITHIN, LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::hostile::Recording;
use crate::harness::{
    Founds, HostId, Keys, MS, Process, ProcessId, Rules, SECOND, Scope, Start, Violation, World,
};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};

/// An attacker without the key records all datagrams, and sends them again: in any order, to any node, from any
/// address. Some copies arrive before the original.
///
/// Meanwhile, nodes crash, restart and leave, and the attacker blocks all datagrams between some hosts. In the last
/// minute, the attacker only repeats and delays datagrams. During this minute, members, leader and council must stay
/// the same, and nodes may report nothing but datagrams of a foreign cluster. During the whole run,
/// [`World::judge_seal`] checks which sealed datagrams the nodes accept.
pub(crate) const ATTACK: Scenario =
    Scenario { name: "sealed_attack", seeds: 10, nodes: 12, run: attack };

/// Prints how much the attacker makes the nodes send.
pub(crate) fn check_attack() {
    let results = check(&ATTACK);
    let worst = |name| results.quantile(name, 1.0);
    let (datagrams, bytes) = (worst("datagrams_caused_percent"), worst("bytes_caused_percent"));
    let runs = results.reports.len();
    let text =
        format!("0 changes, {datagrams}% of its datagrams, {bytes}% of its bytes, {runs} runs");
    print_number("sealed_attack", &text);
}

fn attack(params: Params) -> Outcome {
    let rules = council_rules(params);
    let mut world = World::new(
        params.seed,
        Rules { keys: Keys::Always(Sealing::Require), hostile: true, ..rules },
    );
    let count = cluster_size(params);
    world.add_hosts(count);
    let strangers = world.add_strangers(5);
    world.recording = Some(Recording::default());
    world.start(0, &Start { founds: Founds::Alone, ..Start::default() });
    start_all(&mut world, 1..count, &[0], 50 * MS)?;
    world.await_leader("founding", LEADER_WITHIN)?;
    world.await_voters("the first voters", VOTERS_WITHIN)?;

    world.intercept(100_000, strangers);
    world.net.loss_ppm = 20_000;
    let hosts = pick_hosts(&mut world, count, 4);
    // The attacker also blocks all datagrams between two groups of hosts, so these probe each other through helpers.
    for (at, host) in (0..count).filter(|host| !hosts.contains(host)).take(4).enumerate() {
        world.net.set_group(host, 1 + at as u8 % 2);
    }
    world.net.split(1, 2);
    for &host in &hosts[1..] {
        let process = process_on(&world, host);
        world.stop(process);
        attack_for(&mut world, strangers, 20)?;
        world.start(host, &Start::with_seeds(&[0]));
        attack_for(&mut world, strangers, 300)?;
    }
    let leaver = process_on(&world, hosts[0]);
    world.leave(leaver);
    attack_for(&mut world, strangers, 1_000)?;
    world.net.loss_ppm = 0;
    world.heal();
    world.await_quiet_view("nodes have started anew", Scope::Cluster, JOIN_WITHIN)?;
    world.await_voters("nodes have started anew", VOTERS_WITHIN)?;

    let mut report = Report::default();
    world.intercept(0, strangers);
    let idle = sent_in_a_minute(&mut world, |world| world.run_for(60 * SECOND))?;
    let (before, events) = (world.describe_nodes(), events(&world));
    world.intercept(100_000, strangers);
    world.net.late_ppm = 10_000;
    world.net.late_us = 10 * SECOND;
    let injected = world.injected;
    let busy = sent_in_a_minute(&mut world, |world| attack_for(world, strangers, 6_000))?;
    let injected = (world.injected.0 - injected.0, world.injected.1 - injected.1);
    let after = world.describe_nodes();
    if let Some((was, is)) = before.iter().zip(&after).find(|(was, is)| was != is) {
        return Err(Violation(format!("the attacker has changed\n{was}\nto\n{is}")));
    }
    let later = self::events(&world);
    if events != later {
        let text = format!("the attacker causes events: {events:?} before, {later:?} after");
        return Err(Violation(text));
    }
    let caused = (busy.0.saturating_sub(idle.0), busy.1.saturating_sub(idle.1));
    report.figure("datagrams_caused_percent", caused.0 * 100 / injected.0);
    report.figure("bytes_caused_percent", caused.1 * 100 / injected.1);
    if caused.0 > injected.0 || caused.1 > injected.1 {
        let text = format!("{injected:?} datagrams and bytes of the attacker cause {caused:?}");
        return Err(Violation(text));
    }
    report.close(world)
}

/// The number of events of each kind, without `foreign_cluster`, which an attacker can cause.
fn events(world: &World) -> BTreeMap<&'static str, u64> {
    let mut events = world.events.clone();
    events.remove("foreign_cluster");
    events
}

/// Calls `run`, which lasts a minute. Returns how many datagrams and bytes all nodes send in this time.
fn sent_in_a_minute(
    world: &mut World,
    run: impl FnOnce(&mut World) -> Result<(), Violation>,
) -> Result<(u64, u64), Violation> {
    let before = (world.totals.datagrams, world.totals.bytes);
    run(world)?;
    Ok((world.totals.datagrams - before.0, world.totals.bytes - before.1))
}

/// Sends this many recorded datagrams, one every 10 ms. One in a hundred is sent 50 times.
fn attack_for(world: &mut World, strangers: HostId, recordings: usize) -> Result<(), Violation> {
    for _ in 0..recordings {
        world.run_for(10 * MS)?;
        let Some(packet) = world.any_recorded() else { continue };
        let copies = if world.rng.below(100) == 0 { 50 } else { 1 };
        for _ in 0..copies {
            world.send_again(&packet, strangers);
        }
    }
    Ok(())
}

/// A running cluster begins to seal, while 5% of the datagrams are lost. It must keep its leader. Some nodes get the
/// key last, and only when they restart. They stand for nodes of an older version, which cannot seal.
pub(crate) const MOVE_TO_SEALING: Scenario =
    Scenario { name: "sealing_moves", seeds: 10, nodes: 20, run: moves };

/// Checks that the change to sealed datagrams causes no wrong suspicions: during the change, nodes refute about as many
/// suspicions as in the two minutes before.
pub(crate) fn move_to_sealing() {
    let results = check(&MOVE_TO_SEALING);
    let sum = |name| results.figures[name].iter().sum::<u64>();
    let (before, meanwhile) = (sum("refuted_before"), sum("refuted_meanwhile"));
    print_number(
        "sealing_moves",
        &format!("{meanwhile}, before {before}, in {} runs", results.reports.len()),
    );
    let by_chance = 3 + before.isqrt() * 3;
    assert!(meanwhile <= before + by_chance, "{meanwhile} suspicions, and {before} before");
}

fn moves(params: Params) -> Outcome {
    let rules = Rules { keys: Keys::Never, ..council_rules(params) };
    let mut world = cluster_with_council(Params { nodes: cluster_size(params), ..params }, rules)?;
    let count = cluster_size(params);
    let mut report = Report::default();
    world.net.loss_ppm = 50_000;
    let leader = world.leader();
    let check_leader = |world: &mut World, when: &str| {
        let keeps_leader = leader.is_some() && world.leader() == leader;
        keeps_leader
            .then_some(())
            .ok_or_else(|| world.council_violation(&format!("{when}: another leader")))
    };
    let leader_host = world.the_leader()?;
    let mut older = pick_hosts(&mut world, count, count / 3);
    older.retain(|host| *host != leader_host);

    let refuted = refutations(&world);
    world.run_for(120 * SECOND)?;
    report.figure("refuted_before", refutations(&world) - refuted);
    let (from, refuted) = (world.now, refutations(&world));
    world.sealing = Some(Sealing::Accept);
    let newer = (0..count).filter(|host| !older.contains(host));
    set_keys(&mut world, newer.collect(), Sealing::Accept)?;
    world.run_for(20 * SECOND)?;
    check_leader(&mut world, "some accept sealed datagrams")?;
    for host in older {
        world.terminate(host, false);
        world.await_exit(&[host], EXIT_WITHIN)?;
        world.start(host, &Start::with_seeds(&[leader_host]));
        world.run_for(SECOND)?;
    }
    let all_accept_at = world.now;
    while !all_have_sealed(&world) {
        if world.now > all_accept_at + 60 * SECOND {
            return Err(Violation("some members still send plain datagrams".into()));
        }
        world.run_for(SECOND)?;
    }
    report.figure("all_seal_ms", ms(world.now - all_accept_at));
    check_leader(&mut world, "all accept sealed datagrams")?;
    world.sealing = Some(Sealing::Require);
    set_keys(&mut world, (0..count).collect(), Sealing::Require)?;
    world.run_for((from + 120 * SECOND).saturating_sub(world.now))?;
    check_leader(&mut world, "all require sealed datagrams")?;
    report.figure("refuted_meanwhile", refutations(&world) - refuted);
    world.expect_stable_view("all require sealed datagrams", Scope::Cluster, 20 * SECOND)?;
    report.close(world)
}

/// The number of suspicions that nodes have refuted.
fn refutations(world: &World) -> u64 {
    let last = |process: &Process| process.incarnations.last().map_or(0, |own| own.refutation);
    world.processes.iter().map(|process| u64::from(last(process))).sum()
}

/// Gives the key to these nodes one after another, and sets which datagrams they accept.
fn set_keys(world: &mut World, hosts: Vec<HostId>, sealing: Sealing) -> Result<(), Violation> {
    for host in hosts {
        let process = process_on(world, host);
        world.set_keys(process, sealing);
        let pause = world.between(0, SECOND);
        world.run_for(pause)?;
    }
    Ok(())
}

/// Whether each node has received a sealed datagram from each other node.
fn all_have_sealed(world: &World) -> bool {
    let running: Vec<ProcessId> = world.healthy().collect();
    running.iter().all(|&process| {
        let others = running.iter().filter(|other| **other != process);
        let node = world.processes[process].node.as_ref();
        let has_sealed = |other: &ProcessId| {
            node.is_some_and(|node| node.has_sealed(world.processes[*other].address))
        };
        others.into_iter().all(has_sealed)
    })
}
