//! An operator changes, replaces and loses nodes at random, and sometimes forces a recovery. In the end, the council
//! has to work again, if necessary after one more forced recovery.

use std::cell::Cell;

use midge::council::{Constants, NOBODY};
use midge::node::RecoverError;
use midge::node::requests::LeaderRequest;

use super::{allow_more_councils, cluster_with_council, council_rules};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{Equipment, HostId, MS, Micros, ProcessId, SECOND, Start, Violation, World};
use crate::runner::{Outcome, Params, Report, Scenario};
use crate::scenarios::ms;

/// The operator may lose most voters for good. When all nodes run and reach each other again, there has to be a leader,
/// or a node that accepts a forced recovery. If no node knows of a council any more, the operator founds another one.
pub(crate) const OPERATOR: Scenario =
    Scenario { name: "council_operator", seeds: 60, nodes: 5, run: operator };

/// Like [`OPERATOR`], but the operator also forces recoveries in parts of a divided network, and restarts voters that a
/// recovery has removed, even if they do not reach the recovered council. So several councils may have a leader. When
/// all nodes reach each other again, a single council has to remain. It needs a leader, or a node that accepts a forced
/// recovery.
pub(crate) const CARELESS_OPERATOR: Scenario =
    Scenario { name: "council_careless_operator", seeds: 60, nodes: 7, run: careless_operator };

/// The number of actions in a run.
const ACTIONS: usize = 40;

/// After a forced recovery, all nodes know of it within this time. A careful operator does not divide the network
/// before that. Otherwise, each part might have a leader.
const KNOWN_WITHIN: Micros = 20 * SECOND;

/// A node needs at most this long to leave, unless it waits for voters that are off.
const LEFT_WITHIN: Micros = 45 * SECOND;

/// It waits at most this long for those.
const LONGEST_LEAVE: Micros = 180 * SECOND;

/// Within this time, nodes notice that voters have failed or were replaced.
const NOTICED_WITHIN: Micros = 60 * SECOND;

/// What the operator knows and does. The seed decides the tags, and whether disks get lost.
struct Operator {
    /// `false` while the network is divided.
    is_whole: Cell<bool>,
    /// When the last forced recovery began.
    recovered_at: Cell<Micros>,
    /// The tags with which nodes start: `voter=keep`, or none.
    tags: &'static str,
    loses_disks: bool,
    /// Whether the operator follows the advice about forced recoveries in `docs/operations.md`.
    is_careful: bool,
}

/// The highest generation that a host knows, from its disk or from its running node. Each forced recovery begins a
/// higher one.
fn generation(world: &World, host: HostId) -> u16 {
    let on_disk = world.hosts[host].disk.kept.as_ref().and_then(Option::as_ref);
    let running = world.hosts[host].running.first();
    let node = running.and_then(|process| world.processes[*process].node.as_ref());
    let known = node.map(|node| node.seat().council().record());
    on_disk.into_iter().chain(known).map(|record| record.term.generation()).max().unwrap_or(0)
}

/// Whether one of the hosts for which `counts` is true knows of the last forced recovery.
fn is_recovery_known(world: &World, counts: &dyn Fn(HostId) -> bool) -> bool {
    let hosts = 0..world.hosts.len();
    let latest = hosts.clone().map(|host| generation(world, host)).max();
    hosts.filter(|&host| counts(host)).map(|host| generation(world, host)).max() == latest
}

impl Operator {
    /// Starts a node. A careful operator does so only if the node can learn of the last forced recovery: from its own
    /// disk, or from a running node that it reaches. Otherwise, voters from before the recovery might elect a leader of
    /// their own.
    fn start_with_care(&self, world: &mut World, host: HostId) {
        let is_other_running =
            |other: HostId| other != host && !world.hosts[other].running.is_empty();
        let knows = is_recovery_known(world, &|other| other == host);
        let can_learn = self.is_whole.get() && is_recovery_known(world, &is_other_running);
        if !self.is_careful || knows || can_learn {
            self.start(world, host);
        }
    }

    fn start(&self, world: &mut World, host: HostId) {
        if world.hosts[host].running.is_empty() {
            let seeds: Vec<HostId> =
                (0..world.hosts.len()).filter(|other| *other != host).collect();
            world.start(host, &Start { tags: self.tags, ..Start::with_seeds(&seeds) });
        }
    }

    fn act(&self, world: &mut World) {
        let host = world.rng.below(world.hosts.len() as u32) as usize;
        let leader = world.leader();
        let Some(&process) = world.hosts[host].running.first() else {
            return self.start_with_care(world, host);
        };
        match world.rng.below(16) {
            0..=2 => world.stop(process),
            // A careful operator keeps a disk if no other host knows of the last forced recovery.
            3 if self.loses_disks
                && (!self.is_careful || is_recovery_known(world, &|other| other != host)) =>
            {
                world.stop(process);
                world.replace_disk(host);
            }
            4 if self.tags.is_empty() => {
                world.stop(process);
                world.lose_right_to_vote(host);
            }
            5 => world.processes_that_run().into_iter().for_each(|process| world.stop(process)),
            6 if !self.is_careful || world.now > self.recovered_at.get() + KNOWN_WITHIN => {
                for host in 0..world.hosts.len() {
                    let group = world.rng.below(2) as u8;
                    world.net.set_group(host, group);
                }
                world.net.split(0, 1);
                self.is_whole.set(false);
            }
            7 => {
                world.heal();
                self.is_whole.set(true);
            }
            8 => {
                let lease_ms = [400, 1_000, 2_000, 4_000][world.rng.below(4) as usize];
                let voters = [0, 3, 5][world.rng.below(3) as usize];
                let constants = Constants { voters, ..Constants::of_lease(lease_ms) };
                ask(world, leader, LeaderRequest::Change(constants));
            }
            9 => ask(world, leader, LeaderRequest::Transfer { to: NOBODY }),
            10 if !world.processes[process].leaving => {
                let tags = if world.rng.below(2) == 0 { "voter=never" } else { self.tags };
                world.set_tags(process, tags);
            }
            11 => world.leave(process),
            12 => world.disrupt(process),
            // The operator believes that most voters are lost, rightly or not.
            13 | 14 if !self.is_careful || self.is_whole.get() => {
                if world.recover(process) {
                    self.recovered_at.set(world.now);
                }
            }
            _ => {
                world.hosts[host].disk.stalled_until =
                    world.now + world.between(SECOND, 90 * SECOND)
            }
        }
    }

    /// Ends all faults, and starts all nodes, so that they can vote again.
    fn calm(&self, world: &mut World) -> Result<(), Violation> {
        world.net.loss_ppm = 0;
        world.heal();
        // A voter that leaves waits for stalled disks, and a write that has begun ends only after the stall.
        let stalls =
            world.hosts.iter().map(|host| host.disk.stalled_until.saturating_sub(world.now));
        world.run_for(stalls.max().unwrap_or(0) + LEFT_WITHIN)?;
        world.await_council("the end of all leaves", LONGEST_LEAVE, SECOND, |world| {
            world.processes_that_run().into_iter().all(|it| !world.processes[it].leaving)
        })?;
        for host in 0..world.hosts.len() {
            self.start(world, host);
            if let Some(&process) = world.hosts[host].running.first() {
                world.set_tags(process, self.tags);
            }
        }
        Ok(())
    }
}

/// Asks the leader, if there is one.
fn ask(world: &mut World, leader: Option<ProcessId>, request: LeaderRequest) {
    if let Some(leader) = leader {
        world.call(leader, |node, now| node.ask(now, request));
    }
}

/// Forces a recovery. If a node refuses because another one may know more of the council, tries that one next. Returns
/// `false` if there is no council to recover.
fn recover(world: &mut World) -> Result<bool, Violation> {
    let mut process = world.healthy().next().unwrap_or(0);
    let mut answers = Vec::new();
    for _ in 0..world.hosts.len() {
        let answer = world.call(process, |node, now| node.check_recovery(now));
        answers.push((world.processes[process].host, answer));
        match answer {
            Some(Ok(())) => return Ok(world.recover(process)),
            Some(Err(RecoverError::Unknown)) => return Ok(false),
            Some(Err(RecoverError::Newer(address))) => {
                let host = world.host_of(address).unwrap_or(0);
                process = world.hosts[host].running.first().copied().unwrap_or(process);
            }
            _ => break,
        }
    }
    Err(world.council_violation(&format!("no node accepts a forced recovery: {answers:?}")))
}

fn operator(params: Params) -> Outcome {
    operate(params, true)
}

fn careless_operator(params: Params) -> Outcome {
    operate(params, false)
}

fn operate(params: Params, is_careful: bool) -> Outcome {
    let seed = params.seed;
    let has_bounded_clocks = !(seed / 6).is_multiple_of(3);
    let window_us = if has_bounded_clocks { Equipment::default().window_us } else { 0 };
    let write_ms = [(0, 8), (30, 60), (500, 2_000)][(seed / 18 % 3) as usize];
    let write_us = (write_ms.0 * MS + 100, write_ms.1 * MS);
    let equipment = Equipment { window_us, write_us, ..Equipment::default() };
    let mut world = cluster_with_council(params, council_rules(equipment))?;
    let mut report = Report::default();
    world.rules.no_false_failures = false;
    world.judge.rivals = !is_careful;
    world.net.loss_ppm = [0, 0, 100_000][(seed / 54 % 3) as usize];
    let operator = Operator {
        is_whole: Cell::new(true),
        recovered_at: Cell::new(0),
        tags: if params.seed.is_multiple_of(2) { "voter=keep" } else { "" },
        loses_disks: !params.seed.is_multiple_of(3),
        is_careful,
    };
    for _ in 0..ACTIONS {
        operator.act(&mut world);
        let longest = if world.rng.below(2) == 0 { 300 * MS } else { 10 * SECOND };
        let pause = world.between(MS, longest);
        world.run_for(pause)?;
    }
    operator.calm(&mut world)?;
    let limit = world.now + NOTICED_WITHIN;
    let is_led = world.run_until(limit, |world| world.leader().is_some())?;
    if !is_led && !recover(&mut world)? {
        allow_more_councils(&mut world, 1);
        let process = world.healthy().next().unwrap_or(0);
        world.found(process, Constants::DEFAULT);
    }
    report.figure("leader_ms", ms(world.await_leader("a leader at the end", 2 * LEADER_WITHIN)?));
    report.figure("voters_ms", ms(world.await_voters("all voters at the end", 2 * VOTERS_WITHIN)?));
    report.close(world)
}
