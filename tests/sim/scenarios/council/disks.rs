//! Scenarios with slow disks. A voter has to wait for its disk before it sends a vote or acknowledges a version. But
//! the cluster must not stay without a leader because of a slow disk.

use midge::council::Constants;

use super::clusters::longest_time_without_leader;
use super::numbers::three_voters;
use super::walls::leader_and_voters;
use super::{allow_more_councils, cluster_with_council, council_rules};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{Epoch, Equipment, HostId, MS, Micros, SECOND, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};
use crate::scenarios::{cluster_size, ms, process_on};

/// The speeds of disks. Each row has the shortest duration of a write, and the name of the figure for the time until
/// there is a new leader.
const WRITES: [(Micros, &str); 6] = [
    (8 * MS, "8_ms_a_write_ms"),
    (200 * MS, "200_ms_a_write_ms"),
    (500 * MS, "500_ms_a_write_ms"),
    (900 * MS, "900_ms_a_write_ms"),
    (2_000 * MS, "2000_ms_a_write_ms"),
    (3_000 * MS, "3000_ms_a_write_ms"),
];

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// The longest duration of a write: a fifth more than the shortest.
const fn longest(write: Micros) -> Micros {
    write * 6 / 5
}

/// Each write of the first `count` hosts takes between `write` and its [`longest`] time.
fn slow_down(world: &mut World, count: usize, write: Micros) {
    for host in &mut world.hosts[..count] {
        host.disk.write_us = Some((write, longest(write)));
    }
}

/// After a crash of the leader, there must be a new one within this time. `write` is the shortest duration of a write.
///
/// The voters notice the crash within a lease. An election then takes two writes, one after another: the votes, and the
/// first version of the new leader. If there are two candidates at once, each votes for itself. Then both wait for the
/// time of a write, and vote again. So the limit has room for four writes.
const fn led_within(write: Micros) -> Micros {
    3 * SECOND + 4 * longest(write)
}

/// With writes of 2 s, there must be a new leader within this time after 99 of 100 crashes. [`led_within`] allows more
/// time, because it is the limit for every crash, even if there are two candidates.
const LED_AT_2000_WITHIN_MS: u64 = 10_000;

/// All disks are slow, and the leader crashes again and again.
pub(crate) const SLOW: Scenario =
    Scenario { name: "council_slow_disks", seeds: 40, nodes: 5, run: slow };

fn slow(params: Params) -> Outcome {
    let (write, figure) = WRITES[params.seed as usize % WRITES.len()];
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    slow_down(&mut world, cluster_size(params), write);
    for _ in 0..3 {
        let host = crash_leader(&mut world)?;
        report.figure(figure, ms(world.await_leader("slow disks", led_within(write))?));
        restart_host(&mut world, host)?;
    }
    report.close(world)
}

/// Measures the time from a crash of the leader to the next valid lease, for each speed in [`WRITES`]. Checks the time
/// for writes of 2 s.
pub(crate) fn slow_disks() {
    let results = check(&SLOW);
    print_number("council_slow_disks", &results.times());
    let (_, figure) = WRITES[4];
    // With fewer seeds than usual, there may be no run with writes of 2 s.
    if results.figures.contains_key(figure) {
        // With fewer than 100 crashes, as in CI, this quantile is the longest time.
        let at_2000 = results.quantile(figure, 0.99);
        assert!(at_2000 <= LED_AT_2000_WITHIN_MS, "there was no leader for {at_2000} ms");
    }
}

/// Crashes the leader. Returns its host.
fn crash_leader(world: &mut World) -> Result<HostId, Violation> {
    let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
    let host = world.processes[leader].host;
    world.stop(leader);
    Ok(host)
}

/// Restarts the host of the crashed leader. The new leader must go on leading.
fn restart_host(world: &mut World, host: HostId) -> Result<(), Violation> {
    // During this pause, the new leader notes that the earlier leases are over. Until then, the leader would wait for
    // them again if its bounded clock became less exact, and `world.leader()` would return `None`.
    world.run_for(SECOND / 10)?;
    let leader = world.leader();
    let seeds = [(host + 1) % world.hosts.len(), (host + 2) % world.hosts.len()];
    world.start(host, &Start::with_seeds(&seeds));
    world.run_for(30 * SECOND)?;
    if world.leader() != leader {
        return Err(world.council_violation("the leader changed though only a voter came back"));
    }
    Ok(())
}

/// The leader crashes again and again. On all disks, a write takes at least three times as long as a lease.
pub(crate) const SHORT_LEASE: Scenario =
    Scenario { name: "council_short_lease_on_slow_disks", seeds: 24, nodes: 3, run: short_lease };

fn short_lease(params: Params) -> Outcome {
    const WRITE: Micros = 3 * SECOND;
    let lease_ms = [400, 500, 1_000][params.seed as usize % 3];
    let mut world = three_voters(params, Constants::of_lease(lease_ms))?;
    let mut report = Report::default();
    slow_down(&mut world, params.nodes, WRITE);
    for _ in 0..3 {
        let host = crash_leader(&mut world)?;
        report.figure("leader_ms", ms(world.await_leader("slow disks", 2 * led_within(WRITE))?));
        restart_host(&mut world, host)?;
    }
    report.close(world)
}

/// Each host has a disk of random speed. So a candidate with a fast disk may need the vote of a voter with a slow one,
/// or a slow candidate the vote of a fast voter.
pub(crate) const UNLIKE: Scenario =
    Scenario { name: "council_unlike_disks", seeds: 40, nodes: 5, run: unlike };

fn unlike(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    for _ in 0..3 {
        let mut slowest = 0;
        for host in 0..cluster_size(params) {
            let (write, _) = WRITES[world.rng.below(WRITES.len() as u32) as usize];
            world.hosts[host].disk.write_us = Some((write, longest(write)));
            slowest = slowest.max(write);
        }
        let host = crash_leader(&mut world)?;
        report.figure("leader_ms", ms(world.await_leader("unlike disks", led_within(slowest))?));
        restart_host(&mut world, host)?;
    }
    report.close(world)
}

/// Fast disks stall for 0.1 to 10 s from time to time, some of them while the leader crashes.
pub(crate) const STALLING: Scenario =
    Scenario { name: "council_stalling_disks", seeds: 40, nodes: 5, run: stalling };

fn stalling(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    for _ in 0..6 {
        let mut last = world.now;
        for host in 0..cluster_size(params) {
            if world.rng.below(2) == 0 {
                let until = world.now + world.between(SECOND / 10, 10 * SECOND);
                world.hosts[host].disk.stalled_until = until;
                last = last.max(until);
            }
        }
        let before_crash = world.between(0, 2 * SECOND);
        world.run_for(before_crash)?;
        let host = crash_leader(&mut world)?;
        let stalled = last.saturating_sub(world.now);
        report.figure("leader_ms", ms(world.await_leader("stalls", stalled + LEADER_WITHIN)?));
        restart_host(&mut world, host)?;
    }
    report.close(world)
}

/// A voter is lost for good, and a write takes 2 s on all disks. To replace the lost voter, the other voters have to
/// write several versions, one after another. The leader must keep its lease during this time.
pub(crate) const REPLACED: Scenario =
    Scenario { name: "council_replaced_on_slow_disks", seeds: 12, nodes: 6, run: replaced };

fn replaced(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    slow_down(&mut world, cluster_size(params), 2 * SECOND);
    let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
    let own = world.processes[leader].host;
    let other = world.voters(leader).into_iter().find(|host| *host != own);
    let gone = other.ok_or_else(|| world.council_violation("there is only one voter"))?;
    let process = process_on(&world, gone);
    world.stop(process);
    let silence = longest_time_without_leader(&mut world, VOTERS_WITHIN)?;
    report.figure("nobody_leads_ms", ms(silence));
    if silence > 0 || !world.is_council_complete() {
        return Err(world.council_violation(&format!(
            "no leader for {} ms, or the council is not complete",
            ms(silence)
        )));
    }
    report.close(world)
}

/// Within this time, the leader has to notice that the disk of a voter has failed, and replace that voter. The leader
/// tests the disks when the newest version is 10 minutes old.
const FAILED_WITHIN: Micros = 12 * 60 * SECOND;

/// The disk of a voter fails for good; in half of the runs, this voter leads. The council does not change, so no voter
/// has to write anything. The leader must notice the failure nevertheless. Then another voter is lost. There must be a
/// leader again, and three voters.
pub(crate) const FAILED: Scenario =
    Scenario { name: "council_failed_disk", seeds: 12, nodes: 5, run: failed };

fn failed(params: Params) -> Outcome {
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    world.run_for(40 * SECOND)?;
    let is_disk_of_leader = params.seed.is_multiple_of(2);
    let (leader, others) = leader_and_voters(&mut world)?;
    let other = others.first().copied().unwrap_or(leader);
    let failed = if is_disk_of_leader { leader } else { other };
    world.hosts[failed].disk.stalled_until = Micros::MAX / 2;
    world.run_for(FAILED_WITHIN)?;
    let (leader, others) = leader_and_voters(&mut world)?;
    let lost = [&[leader], &others[..]].concat().into_iter().find(|host| *host != failed);
    let process = process_on(&world, lost.unwrap_or(leader));
    world.stop(process);
    report.figure("leader_ms", ms(world.await_leader("a voter is lost", LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("a voter is lost", VOTERS_WITHIN)?));
    report.close(world)
}

/// The only voter leaves while disks are slow.
pub(crate) const LEAVES: Scenario =
    Scenario { name: "council_leaves_on_slow_disks", seeds: 40, nodes: 5, run: leaves };

fn leaves(params: Params) -> Outcome {
    let (write, _) = WRITES[params.seed as usize % WRITES.len()];
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    world.add_hosts(5);
    let first = world.start(0, &Start::founder());
    world.found(first, Constants { voters: 1, ..Constants::DEFAULT });
    world.await_leader("founding", 10 * LEADER_WITHIN)?;
    for host in 1..5 {
        world.start(host, &Start::with_seeds(&[0]));
    }
    world.run_for(60 * SECOND)?;
    slow_down(&mut world, 5, write);
    world.leave(first);
    let silence = longest_time_without_leader(&mut world, 60 * SECOND)?;
    if silence > led_within(write) || world.leader().is_none() {
        return Err(world.council_violation(&format!("there was no leader for {} ms", ms(silence))));
    }
    let mut report = Report::default();
    report.figure("nobody_leads_ms", ms(silence));
    report.close(world)
}

/// All nodes are told to found a council, and each host has a disk of random speed. Several nodes may begin to found a
/// council. As soon as one of them has founded it, the others must give up.
pub(crate) const FOUNDED: Scenario =
    Scenario { name: "council_founded_on_slow_disks", seeds: 60, nodes: 5, run: founded };

fn founded(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    allow_more_councils(&mut world, count);
    for host in 0..count {
        let (write, _) = WRITES[world.rng.below(WRITES.len() as u32) as usize];
        world.hosts[host].disk.write_us = Some((write, longest(write)));
        let seeds: Vec<HostId> = (0..count).filter(|other| *other != host).collect();
        let process =
            world.start(host, &Start { has_founder_id: true, ..Start::with_seeds(&seeds) });
        world.found(process, Constants::DEFAULT);
    }
    report.figure("founded_ms", ms(world.await_leader("founding", 10 * LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("the first voters", VOTERS_WITHIN)?));
    world.run_for(30 * SECOND)?;
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// All nodes are told to found a council. The disk of the first node finishes no write, or takes 12 s or more for each.
/// The other nodes wait for the first node for about 20 s at most. Then they must found one council without that node.
pub(crate) const FOUNDER_STALLS: Scenario =
    Scenario { name: "council_founder_stalls", seeds: 60, nodes: 3, run: founder_stalls };

fn founder_stalls(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    allow_more_councils(&mut world, count);
    let disk = &mut world.hosts[0].disk;
    match params.seed % 3 {
        0 => disk.stalled_until = Micros::MAX / 2,
        _ => disk.write_us = Some((12 * SECOND, 20 * SECOND)),
    }
    for host in 0..count {
        let seeds = if host == 0 { &[][..] } else { &[0] };
        let process =
            world.start(host, &Start { has_founder_id: true, ..Start::with_seeds(seeds) });
        world.call(process, |node, now| node.found(now, Constants::DEFAULT));
        // In half of the runs, the first node is alone for a while.
        let is_alone = host == 0 && params.seed.is_multiple_of(2);
        let longest_pause = if is_alone { 60 * SECOND } else { SECOND };
        let pause = world.between(0, longest_pause);
        world.run_for(pause)?;
    }
    report.figure("founded_ms", ms(world.await_leader("founding", 40 * SECOND)?));
    world.run_for(60 * SECOND)?;
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// Three nodes are told to found a council. Within 2 s, the disks of two of them fail, or become so slow that a write
/// takes 12 s or more. While one of these two nodes tries to found the council, the other nodes wait for it. There must
/// be a council in the end, because the third node gets its turn.
pub(crate) const FOUNDERS_STALL: Scenario =
    Scenario { name: "council_founders_stall", seeds: 60, nodes: 3, run: founders_stall };

fn founders_stall(params: Params) -> Outcome {
    let mut world = World::new(params.seed, council_rules(Equipment::default()));
    let mut report = Report::default();
    world.add_hosts(3);
    allow_more_councils(&mut world, 3);
    for host in 0..3 {
        let process =
            world.start(host, &Start { has_founder_id: true, ..Start::with_seeds(&[0, 1, 2]) });
        world.call(process, |node, now| node.found(now, Constants::DEFAULT));
    }
    let pause = world.between(0, 2 * SECOND);
    world.run_for(pause)?;
    for disk in world.hosts[..2].iter_mut().map(|host| &mut host.disk) {
        match params.seed % 3 {
            0 => disk.stalled_until = Micros::MAX / 2,
            _ => disk.write_us = Some((12 * SECOND, 20 * SECOND)),
        }
    }
    report.figure("founded_ms", ms(world.await_leader("founding", 60 * SECOND)?));
    world.run_for(60 * SECOND)?;
    if world.events.contains_key("other_council") {
        return Err(world.council_violation("there are two councils"));
    }
    report.close(world)
}

/// All nodes are told to found a council. The first founder takes 60 s to write its first version, so another node
/// founds the council. Then the first founder restarts, and may find its own version on its disk. Nevertheless, all
/// nodes must end up in one council.
pub(crate) const FOUNDER_RESTARTS: Scenario =
    Scenario { name: "council_founder_restarts", seeds: 40, nodes: 3, run: founder_restarts };

fn founder_restarts(params: Params) -> Outcome {
    restart_founder(params, false)
}

/// Like [`FOUNDER_RESTARTS`], but all nodes restart together. So the council has no leader when the first founder
/// returns.
pub(crate) const FOUNDERS_RESTART: Scenario =
    Scenario { name: "council_founders_restart", seeds: 60, nodes: 3, run: founders_restart };

fn founders_restart(params: Params) -> Outcome {
    restart_founder(params, true)
}

fn restart_founder(params: Params, restarts_all: bool) -> Outcome {
    // In every other run, the Unix clocks differ by days, and no host has a bounded clock. A founder computes the first
    // term from its Unix clock, so the council that is founded later can have the lower term.
    let clocks_differ = params.seed.is_multiple_of(2);
    let window_us = if clocks_differ { 0 } else { Equipment::default().window_us };
    let rules = council_rules(Equipment { window_us, ..Equipment::default() });
    let mut world = World::new(params.seed, rules);
    let mut report = Report::default();
    let count = cluster_size(params);
    world.add_hosts(count);
    allow_more_councils(&mut world, count);
    let behind_ms: Vec<u64> =
        (0..count).map(|_| if clocks_differ { world.between(0, 10 * DAY_MS) } else { 0 }).collect();
    let start = |world: &mut World, host: HostId| {
        let seeds: Vec<HostId> = (0..world.hosts.len()).filter(|other| *other != host).collect();
        let epoch = Epoch::Behind(behind_ms[host]);
        let start = Start { has_founder_id: true, epoch, ..Start::with_seeds(&seeds) };
        let process = world.start(host, &start);
        world.call(process, |node, now| node.found(now, Constants::DEFAULT));
    };
    for host in 0..count {
        world.hosts[host].disk.write_us = Some((50 * MS, 50 * MS));
        start(&mut world, host);
    }
    let founder = |world: &World| {
        let is_founder = |host: &HostId| {
            let node = world.processes[process_on(world, *host)].node.as_ref();
            node.is_some_and(|node| node.seat().council().is_founding())
        };
        (0..count).find(is_founder)
    };
    let deadline = world.now + 10 * LEADER_WITHIN;
    world.run_until(deadline, |world| founder(world).is_some())?;
    let first = founder(&world).ok_or_else(|| world.council_violation("there is no founder"))?;
    world.hosts[first].disk.write_us = Some((60 * SECOND, 60 * SECOND));
    report.figure("founded_ms", ms(world.await_other_leader(first, 40 * SECOND)?));
    let process = process_on(&world, first);
    world.stop(process);
    world.hosts[first].disk.write_us = None;
    let pause = world.between(0, 20 * SECOND);
    world.run_for(pause)?;
    let others: Vec<HostId> = (0..count).filter(|host| restarts_all && *host != first).collect();
    for &host in &others {
        let process = process_on(&world, host);
        world.stop(process);
    }
    start(&mut world, first);
    others.into_iter().for_each(|host| start(&mut world, host));
    world.run_for(60 * SECOND)?;
    // Here, the event `other_council` is no violation: before the first founder joins the council of the others, it may
    // report that council as another one.
    if !world.is_council_complete() {
        return Err(world.council_violation("the council is not complete"));
    }
    report.close(world)
}
