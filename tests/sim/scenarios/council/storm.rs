//! All that may happen, in any mix, within the assumptions. Programs use client leases, locks and messages meanwhile.
//! Afterwards, the council has to become complete. Half of the runs have a claim.

use midge::council::{JOB_TAG, LeaderRequest, NOBODY, Record};

use super::requests::change;
use super::*;
use crate::harness::locking::LOCKS;
use crate::harness::store::Store;
use crate::harness::truth::Disk;
use crate::harness::{Net, ProcessId};
use crate::scenarios::ms;

scenarios! {
    storm: 400 of 5;
    storm_with_messages: 20 of 5;
}

/// The number of faults in a run.
const FAULTS: usize = 30;

/// After the faults, the council is complete within this time. That covers two takeovers of the claim: a write of a
/// dead node may win the first one.
const CALM_WITHIN: Micros = 180 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    Kill,
    /// All nodes are killed.
    Blackout,
    /// SIGTERM for one node, and for each with a chance of one half.
    Terminate,
    TerminateMany,
    Pause,
    /// The machine is paused with its clocks, and the node is told so.
    Freeze,
    /// Walls between groups of hosts change or go.
    Walls,
    /// The network loses, repeats and delays more datagrams than before, or fewer.
    Weather,
    /// A bounded clock has no reading for a while.
    Clock,
    SlowDisk,
    StalledDisk,
    FullDisk,
    LostDisk,
    /// Two machines start at each other's address.
    Move,
    /// The claim store is down, slow, fails, or works.
    Store,
    Transfer,
    Change,
    Job,
    /// An operator forgets a member that has failed.
    Forget,
}

const KINDS: [Fault; 19] = {
    use Fault::*;
    [
        Kill,
        Blackout,
        Terminate,
        TerminateMany,
        Pause,
        Freeze,
        Walls,
        Weather,
        Clock,
        SlowDisk,
        StalledDisk,
        FullDisk,
        LostDisk,
        Move,
        Store,
        Transfer,
        Change,
        Job,
        Forget,
    ]
};

/// The end of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    /// A node starts on this host, as soon as the last one has exited.
    Start(HostId),
    /// The process runs again. Its clocks have stood still since this instant, if there is one.
    Resume(ProcessId, Option<Micros>),
    Clock(ProcessId, Option<Micros>),
}

struct Storm {
    world: World,
    has_claim: bool,
    /// Sorted by time, the latest first.
    ends: Vec<(Micros, End)>,
    messages: Option<messages::Programs>,
}

fn storm(params: Params) -> Outcome {
    Storm::new(params, Capacity::Locking)?.run()
}

fn storm_with_messages(params: Params) -> Outcome {
    Storm::new(params, Capacity::Messaging)?.run()
}

impl Storm {
    fn new(params: Params, capacity: Capacity) -> Result<Self, Violation> {
        let mut world = World::new(params.seed, Rules { capacity, ..council_rules(params) });
        let (has_claim, keeps_vote) = (params.seed % 4 < 2, world.rng.below(2) == 0);
        let nodes = world.between(2, params.nodes as u64 + 1) as usize;
        let window_us = pick(&mut world, &[0, 0, 2 * MS, 200 * MS]);
        let drift_ppm = pick(&mut world, &[500, 500, 50_000]);
        let claim_lease_ms = pick(&mut world, &[0, 3_000, 3_000, 6_000, 15_000, 60_000]);
        let constants = Constants {
            drift_ppm,
            voters: pick(&mut world, &[0, 0, 0, 1, 5]),
            claim_lease_ms: has_claim.then_some(claim_lease_ms),
            ..Constants::DEFAULT
        };
        world.rules.council = Some(Equipment { window_us, ..Equipment::default() });
        (world.rules.drift_ppm, world.rules.eligible_after_ms) = (drift_ppm, 3_000);
        world.add_hosts(nodes);
        let seeds: Vec<HostId> = (0..nodes).collect();
        let founds = if has_claim { Founds::ByClaim } else { Founds::Alone };
        let start = Start { founds, constants, keeps_vote, ..Start::with_seeds(&seeds) };
        start_each(&mut world, |_| start.clone())?;
        // Without a claim, the faults could cut a founder off (assumption A4). So the founding comes first, and no
        // node founds later.
        if !has_claim || world.rng.below(4) > 0 {
            world.await_voters("founding", VOTERS_WITHIN)?;
        }
        if !has_claim {
            world.hosts.iter_mut().for_each(|it| it.start.founds = Founds::Never);
        }
        let messages = (capacity == Capacity::Messaging).then(Default::default);
        Ok(Self { world, has_claim, ends: Vec::new(), messages })
    }

    fn run(mut self) -> Outcome {
        // A run with few kinds of faults gets further with them than one with all.
        let share = self.world.between(2, 6) as u32;
        let mut kinds: Vec<Fault> =
            KINDS.into_iter().filter(|_| self.world.rng.below(6) < share).collect();
        kinds.push(pick(
            &mut self.world,
            &[Fault::Transfer, Fault::Terminate, Fault::Kill, Fault::Walls],
        ));
        // In half of the runs, faults often strike in the middle of an election or a change.
        let is_aimed = self.world.rng.below(2) == 0;
        for _ in 0..FAULTS {
            self.use_cluster()?;
            let fault = pick(&mut self.world, &kinds);
            self.strike(fault);
            let longest = pick(&mut self.world, &[20 * MS, 500 * MS, 3 * SECOND, 6 * SECOND]);
            let span = self.world.between(0, longest);
            self.run_for(span)?;
            if is_aimed && self.world.rng.below(2) == 0 {
                self.run_to_write()?;
            }
        }
        self.calm()
    }

    /// Runs until a node has to write its record, or for a second.
    fn run_to_write(&mut self) -> Result<(), Violation> {
        for _ in 0..300 {
            let world = &self.world;
            let writes = |it| world.runs(it) && world.node(it).poll_persist().is_some();
            if (0..world.hosts.len()).any(writes) {
                break;
            }
            self.run_for(3 * MS)?;
        }
        Ok(())
    }

    /// Runs for this time, and ends the faults whose time has come.
    fn run_for(&mut self, span: Micros) -> Result<(), Violation> {
        let until = self.world.now + span;
        while let Some((at, end)) = self.ends.pop_if(|(at, _)| *at <= until) {
            self.world.run_until(at, |_| false)?;
            let world = &mut self.world;
            match end {
                End::Start(host) if !world.runs(host) => world.restart(host),
                End::Start(host) if world.healthy_hosts().contains(&host) => {}
                End::Start(_) => self.end_within(SECOND, end),
                End::Resume(process, _) if world.processes[process].node.is_none() => {}
                End::Resume(process, since) => {
                    if let Some(since) = since {
                        world.rewind(process, world.now - since, true);
                    }
                    world.resume(process);
                }
                End::Clock(process, width) => {
                    world.processes[process].bounded_clock.width_us = width
                }
            }
        }
        self.world.run_until(until, |_| false).map(drop)
    }

    fn end_within(&mut self, longest: Micros, end: End) {
        let at = self.world.now + self.world.between(MS, longest);
        self.ends.insert(self.ends.partition_point(|it| it.0 > at), (at, end));
    }

    /// A node that runs and is not paused: the leader in a third of the cases.
    fn victim(&mut self) -> Option<HostId> {
        let world = &mut self.world;
        let is_awake = |it: &HostId| world.runs(*it) && !world.processes[world.on(*it)].paused;
        let awake: Vec<HostId> = (0..world.hosts.len()).filter(is_awake).collect();
        let leader = awake.iter().copied().find(|it| world.leads(*it));
        let leader = leader.filter(|_| world.rng.below(3) == 0);
        leader.or_else(|| (!awake.is_empty()).then(|| any(world, &awake)))
    }

    /// What programs do between two faults.
    fn use_cluster(&mut self) -> Result<(), Violation> {
        let Some(host) = self.victim() else { return Ok(()) };
        let world = &mut self.world;
        if let Some(leader) = world.leader() {
            let lease_ms = world.node(leader).record().state.constants.lease_ms;
            let for_ms = world.rng.below(lease_ms);
            world.grant_client_lease(world.on(leader), for_ms);
        }
        if world.rng.below(2) == 0 {
            world.release_locks();
        }
        if world.runs(host) && world.locks.open.len() < 6 {
            let lock = world.rng.below(LOCKS.len() as u32) as usize;
            world.acquire(world.on(host), lock);
        }
        let Some(messages) = &mut self.messages else { return Ok(()) };
        if world.runs(host) {
            messages.send(world, world.on(host));
        }
        messages.check(world)
    }

    fn strike(&mut self, fault: Fault) {
        let Some(host) = self.victim() else { return };
        let world = &mut self.world;
        let (process, all) = (world.on(host), 0..world.hosts.len());
        let longest = pick(world, &[200 * MS, 2 * SECOND, 8 * SECOND, 25 * SECOND]);
        let (span, is_heads) = (world.between(0, longest), world.rng.below(2) == 0);
        let other = world.rng.below(all.end as u32) as HostId;
        world.note(host, format_args!("gets {fault:?}, {} ms", span / MS));
        match fault {
            Fault::Kill => self.kill(host, longest),
            Fault::Blackout => all.for_each(|it| self.kill(it, longest)),
            Fault::Terminate | Fault::TerminateMany => {
                for it in world.healthy_hosts() {
                    if it == host || fault == Fault::TerminateMany && self.world.rng.below(3) > 0 {
                        self.world.terminate(it, is_heads);
                        self.end_within(longest, End::Start(it));
                    }
                }
            }
            Fault::Pause | Fault::Freeze => {
                world.pause(process);
                let since = (fault == Fault::Freeze).then_some(world.now);
                self.end_within(longest, End::Resume(process, since));
            }
            Fault::Walls => {
                world.heal();
                all.for_each(|it| world.net.set_group(it, world.rng.below(3) as u8));
                for _ in 0..world.rng.below(3) * 3 {
                    let from = world.rng.below(3) as u8;
                    world.net.block(from, (from + 1 + world.rng.below(2) as u8) % 3);
                }
            }
            Fault::Weather => {
                world.net.loss_ppm = pick(world, &[0, 0, 50_000, 300_000]);
                world.net.duplicate_ppm = pick(world, &[0, 100_000]);
                (world.net.late_ppm, world.net.late_us) =
                    (pick(world, &[0, 20_000, 200_000]), span);
                world.net.latency_us = (100, pick(world, &[MS, MS, 30 * MS, 200 * MS]));
            }
            Fault::Clock => {
                if let Some(width) = world.processes[process].bounded_clock.width_us.take() {
                    self.end_within(longest, End::Clock(process, Some(width)));
                }
            }
            Fault::SlowDisk => world.hosts[host].disk.write_us = Some((0, span / 8)),
            Fault::StalledDisk => world.hosts[host].disk.stalled_until = world.now + span,
            Fault::FullDisk => world.hosts[host].disk.full_until = world.now + span,
            Fault::LostDisk => {
                self.kill(host, longest);
                // Without a claim, a forced recovery needs a node that remembers the council.
                let remembers = |it: HostId| {
                    let kept = self.world.hosts[it].disk.kept.as_ref();
                    it != host && kept.is_some_and(|(record, _)| record.council.is_some())
                };
                if self.has_claim || all.into_iter().any(remembers) {
                    self.world.hosts[host].disk = Disk::default();
                }
            }
            Fault::Move => {
                self.kill(host, longest);
                self.kill(other, longest);
                if let Ok([one, other]) = self.world.hosts.get_disjoint_mut([host, other]) {
                    std::mem::swap(&mut one.disk, &mut other.disk);
                }
            }
            Fault::Store => {
                world.store.down_until = if is_heads { world.now + span } else { 0 };
                world.store.delay_us = (MS, pick(world, &[10 * MS, 100 * MS, SECOND, 4 * SECOND]));
                (world.store.failure_ppm, world.store.late_us) =
                    (pick(world, &[0, 400_000]), longest);
            }
            Fault::Transfer => drop(world.ask(host, LeaderRequest::Transfer { to: NOBODY })),
            Fault::Change => {
                let request = change(|it| match world.rng.below(3) {
                    0 => it.lease_ms = Some(pick(world, &[1_000, 1_500, 4_000])),
                    1 => it.promise_ms = Some(pick(world, &[1_500, 4_000])),
                    _ => it.voters = Some(pick(world, &[0, 1, 5])),
                });
                world.ask(host, request);
            }
            Fault::Job if !world.processes[process].is_healthy() => {}
            Fault::Job => world.set_tags(process, if is_heads { JOB_TAG } else { "" }),
            Fault::Forget => {
                let address = world.address(other);
                world.call(process, |node, now| node.forget(now, address));
            }
        }
    }

    fn kill(&mut self, host: HostId, longest: Micros) {
        self.world.kill(host);
        self.end_within(longest, End::Start(host));
    }

    fn calm(mut self) -> Outcome {
        let (world, mut report) = (&mut self.world, Report::default());
        world.note(0, format_args!("and all others have no more faults"));
        world.heal();
        world.net = Net::default();
        world.store = Store { entry: std::mem::take(&mut world.store.entry), ..Store::default() };
        set_disks(world, None);
        while !self.ends.is_empty() {
            self.run_for(SECOND)?;
        }
        let world = &mut self.world;
        let from = world.now;
        while !world.is_council_complete() {
            world.ensure(world.now < from + CALM_WITHIN, "a complete council after the storm")?;
            world.run_for(500 * MS)?;
            // The operator lets what is under way come to its end.
            if let Some(host) = needs_operator(world).filter(|_| world.now > from + 30 * SECOND) {
                world.note(host, format_args!("is told to recover"));
                let recovered = world.call(world.on(host), |node, now| node.recover(now));
                world.run_for(if recovered == Some(Ok(())) { 10 * SECOND } else { 0 })?;
            }
        }
        report.figure("complete_ms", ms(world.now - from));
        if let Some(messages) = &mut self.messages {
            messages.finish(world)?;
        }
        for _ in 0..300 {
            world.release_locks();
            if world.locks.open.is_empty() {
                report.figure("leaderships", world.judge.leaderships);
                report.figure("locks", world.locks.granted);
                return report.close(self.world);
            }
            world.run_for(200 * MS)?;
        }
        Err(world.council_violation("a request for a lock never ends"))
    }
}

/// The node for a forced recovery, if most voters are lost for good and no claim lease helps.
fn needs_operator(world: &World) -> Option<HostId> {
    let hosts = world.healthy_hosts();
    let record = |host: &HostId| world.node(*host).record();
    let newest =
        *hosts.iter().max_by_key(|it| (record(it).council.recoveries, record(it).state.version))?;
    let Record { council, state, .. } = record(&newest);
    let runs = |id| hosts.iter().any(|it| (record(it).council, record(it).node) == (*council, id));
    let is_named = world.store.entry.starts_with(&format!("{:016x}", council.id));
    let is_lost = !state.configuration.has_quorum(&|it| runs(it.id));
    match world.hosts[newest].start.constants.claim_lease_ms {
        None => is_lost.then_some(newest),
        Some(0) => (is_lost || !is_named).then_some(newest),
        Some(_) => None,
    }
}

fn pick<T: Copy>(world: &mut World, choices: &[T]) -> T {
    choices[world.rng.below(choices.len() as u32) as usize]
}
