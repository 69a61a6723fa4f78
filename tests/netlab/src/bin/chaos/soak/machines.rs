//! A cluster of machines. This module causes faults, waits until the cluster has recovered, and looks for violations in
//! the logs and in the answers that clients got.

use std::collections::BTreeSet;
use std::fmt::{self, Write as _};
use std::fs;
use std::io;
use std::path::Path;
use std::thread;
use std::time::Duration;

use netlab::Network;
use netlab::claims::{conflict_of_holders, leaderships};
use nix::sys::signal::Signal;

use super::clients::{Clients, Voters};
use super::clock::now_us;
use super::judge::{Change, Kind, Violation, longest_time_without_leader, violation};
use super::machine::{Equipment, JOBS, Machine, claims, runs};
use super::random::Random;
use crate::claim_store::{ClaimStore, Health};
use crate::cluster::Outcome;

/// The number of machines. Three of them vote.
pub(super) const MACHINES: usize = 5;
/// Without a claim, the agent of this machine always starts with `--bootstrap`.
pub(super) const FOUNDER: usize = 0;

/// When a machine learns of the council, it writes the council to its disk within this time. If the power of all
/// machines fails earlier, the first ones that return may found a second council.
const SETTLED: Duration = Duration::from_secs(1);

/// A fault that lasts for a while.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    Paused,
    NoAgent,
    NoPower,
    LinksCut(Vec<(usize, usize)>),
    DiskStalls,
    /// Each write takes long, on all machines.
    SlowDisks,
    /// Some of the packets between all machines are lost.
    PacketLoss,
    /// The claim store is slow or down.
    Store,
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused => f.write_str("its agent is paused"),
            Self::NoAgent => f.write_str("its agent is killed"),
            Self::NoPower => f.write_str("without power"),
            Self::LinksCut(links) => write!(f, "the links {links:?} are cut"),
            Self::DiskStalls => f.write_str("its disk stalls"),
            Self::SlowDisks => f.write_str("slow disks"),
            Self::PacketLoss => f.write_str("packets are lost"),
            Self::Store => f.write_str("the claim store is slow or down"),
        }
    }
}

pub(super) struct Machines<'a> {
    network: &'a Network,
    machines: Vec<Machine<'a>>,
    store: Option<ClaimStore>,
    clients: Clients,
    start_us: u64,
    /// The faults that have not ended. Each has the time of its end in microseconds, and its machine; [`MACHINES`]
    /// stands for all machines.
    lasting: Vec<(u64, usize, Fault)>,
    /// Machines that work and reach the others.
    serving: BTreeSet<usize>,
    /// The events that decide whether a leader can be elected, each with its time in microseconds.
    changes: Vec<(u64, Change)>,
    /// The faults and other events, each with its time since the start.
    story: Vec<(Duration, String)>,
}

/// What [`Machines::judge`] has measured, if it has found no violation.
#[derive(Clone, Copy, Default)]
pub(super) struct Verdict {
    /// The number of leaderships. A machine may have had several.
    pub(super) leaders: usize,
    /// The number of runs of all jobs that need a lock.
    pub(super) runs: usize,
    /// The longest time without a leader while a majority of the voters served: its start and its end.
    pub(super) longest_leaderless: (Duration, Duration),
}

impl<'a> Machines<'a> {
    /// Starts all machines at once. In the first `seconds`, their clocks may run too fast or too slow.
    pub(super) fn start(
        network: &'a Network,
        directory: &Path,
        equipment: &Equipment,
        random: &mut Random,
        seconds: u64,
    ) -> Outcome<Self> {
        fs::create_dir(directory)?;
        let nodes = &network.hosts()[..MACHINES];
        let seeds: Vec<_> = nodes.iter().map(netlab::Host::address).collect();
        let machine = |(at, node)| {
            let directory = directory.join(format!("machine{at}"));
            Machine::new(node, directory, equipment, &seeds, random, seconds)
        };
        let mut machines: Vec<_> =
            nodes.iter().enumerate().map(machine).collect::<io::Result<_>>()?;
        let store = equipment.has_claim.then(|| ClaimStore::start(directory.join("store")));
        let store = store.transpose()?;
        if let Some(store) = &store {
            machines.iter_mut().try_for_each(|machine| machine.use_store(store))?;
        }
        let clients = Clients::start(machines.iter().map(Machine::socket).collect());
        let mut all = Self {
            network,
            machines,
            store,
            clients,
            start_us: now_us(),
            lasting: Vec::new(),
            serving: BTreeSet::new(),
            changes: Vec::new(),
            story: Vec::new(),
        };
        for machine in 0..MACHINES {
            all.power_on(machine)?;
        }
        Ok(all)
    }

    fn log(&mut self, what: String) {
        self.story.push((Duration::from_micros(now_us() - self.start_us), what));
    }

    pub(super) fn has_claim(&self) -> bool {
        self.store.is_some()
    }

    pub(super) fn has_fault(&self, machine: usize) -> bool {
        !self.machines[machine].is_on() || self.lasting.iter().any(|(_, of, _)| *of == machine)
    }

    /// The machine of the last known leader.
    pub(super) fn leader(&self) -> Option<usize> {
        self.clients.heard(|heard| heard.yes.last().map(|yes| yes.machine))
    }

    /// The machines that vote, according to the last answer of a leader.
    pub(super) fn voters(&self) -> Vec<usize> {
        self.clients.heard(|heard| {
            let voters = heard.voters.last().map(|(_, voters)| voters.all.iter());
            voters.into_iter().flatten().map(|(machine, _)| *machine).collect()
        })
    }

    /// Records whether a machine works and reaches the others.
    fn update_serving(&mut self, machine: usize) {
        let serves = !self.has_fault(machine);
        let has_changed = match serves {
            true => self.serving.insert(machine),
            false => self.serving.remove(&machine),
        };
        if has_changed {
            self.changes.push((now_us(), Change::Serves(machine, serves)));
        }
    }

    fn begin_fault(&mut self, machine: usize, length: Duration, fault: Fault) {
        self.log(format!("machine {machine} for {length:.3?}: {fault}"));
        self.lasting.push((now_us() + length.as_micros() as u64, machine, fault));
        self.update_serving(machine);
    }

    fn power_on(&mut self, machine: usize) -> Outcome<()> {
        self.machines[machine].start()?;
        self.update_serving(machine);
        Ok(())
    }

    pub(super) fn pause(&mut self, machine: usize, length: Duration) {
        self.machines[machine].signal(Signal::SIGSTOP);
        self.begin_fault(machine, length, Fault::Paused);
    }

    /// Kills only the agent, and restarts it after this time.
    pub(super) fn crash(&mut self, machine: usize, length: Duration) {
        self.machines[machine].crash();
        self.begin_fault(machine, length, Fault::NoAgent);
    }

    /// Cuts the power of a machine for this time.
    pub(super) fn cut_power(&mut self, machine: usize, length: Duration) -> Outcome<()> {
        // The power cut ends all other faults of this machine, except for cut links.
        self.lasting.retain(|(_, of, fault)| *of != machine || matches!(fault, Fault::LinksCut(_)));
        self.machines[machine].stall_disk_until(0);
        self.machines[machine].cut_power()?;
        self.begin_fault(machine, length, Fault::NoPower);
        Ok(())
    }

    /// Replaces a machine with another one that has an empty disk. The old machine must be without power.
    pub(super) fn replace(&mut self, machine: usize) -> Outcome<()> {
        self.machines[machine].empty_disk()?;
        self.changes.push((now_us(), Change::Forgets(machine)));
        self.log(format!("machine {machine} has an empty disk"));
        Ok(())
    }

    pub(super) fn stall_disk(&mut self, machine: usize, length: Duration) {
        self.machines[machine].stall_disk_until(now_us() + length.as_micros() as u64);
        self.begin_fault(machine, length, Fault::DiskStalls);
    }

    /// Cuts these links, which all begin or end at this machine. A link `(from, to)` has only this one direction.
    pub(super) fn cut_links(
        &mut self,
        machine: usize,
        links: Vec<(usize, usize)>,
        length: Duration,
    ) -> Outcome<()> {
        for (from, to) in &links {
            self.network.cut(self.machines[*from].address(), self.machines[*to].address())?;
        }
        self.begin_fault(machine, length, Fault::LinksCut(links));
        Ok(())
    }

    pub(super) fn has_cut_links(&self) -> bool {
        self.lasting.iter().any(|(_, _, fault)| matches!(fault, Fault::LinksCut(_)))
    }

    /// Loses packets between all machines at random.
    pub(super) fn lose_packets(&mut self, percent: u8, length: Duration) -> Outcome<()> {
        self.network.lose(percent)?;
        self.log(format!("{percent}% of all packets are lost for {length:.3?}"));
        self.begin_fault_everywhere(length, Fault::PacketLoss);
        Ok(())
    }

    /// Makes each write to a disk take at least the time `sync`, on all machines. The machines still count as serving,
    /// although they vote late.
    pub(super) fn slow_disks(&mut self, sync: Duration, length: Duration) {
        self.machines.iter().for_each(|machine| machine.slow_disk(sync));
        self.log(format!("all disks take {sync:.3?} to sync for {length:.3?}"));
        self.begin_fault_everywhere(length, Fault::SlowDisks);
    }

    pub(super) fn impair_store(&mut self, health: Health, length: Duration) {
        self.set_store_health(health);
        self.log(format!("the claim store is {health:.3?} for {length:.3?}"));
        self.begin_fault_everywhere(length, Fault::Store);
    }

    fn set_store_health(&mut self, health: Health) {
        self.store.iter().for_each(|store| store.set_health(health));
        self.changes.push((now_us(), Change::StoreWorks(health == Health::Well)));
    }

    /// From its next start on, a machine uses another claim store than the cluster.
    pub(super) fn misdirect(&mut self, machine: usize, store: &ClaimStore) -> io::Result<()> {
        self.machines[machine].use_store(store)
    }

    fn begin_fault_everywhere(&mut self, length: Duration, fault: Fault) {
        self.lasting.retain(|(_, _, other)| *other != fault);
        self.lasting.push((now_us() + length.as_micros() as u64, MACHINES, fault));
    }

    fn end_fault(&mut self, machine: usize, fault: Fault) -> Outcome<()> {
        match fault {
            Fault::Paused => self.machines[machine].signal(Signal::SIGCONT),
            Fault::NoAgent | Fault::NoPower => self.machines[machine].start()?,
            Fault::LinksCut(links) => {
                for (from, to) in links {
                    let address = |at: usize| self.machines[at].address();
                    self.network.mend(address(from), address(to))?;
                }
            }
            Fault::DiskStalls => self.machines[machine].stall_disk_until(0),
            Fault::SlowDisks => {
                self.machines.iter().for_each(|machine| machine.slow_disk(Duration::ZERO));
                return Ok(());
            }
            Fault::PacketLoss => return Ok(self.network.lose(0)?),
            Fault::Store => {
                self.set_store_health(Health::Well);
                return Ok(());
            }
        }
        self.log(format!("machine {machine}: a fault has ended"));
        self.update_serving(machine);
        Ok(())
    }

    /// Lets time pass, and ends each fault when its time is over.
    pub(super) fn run_for(&mut self, length: Duration) -> Outcome<()> {
        let until_us = now_us() + length.as_micros() as u64;
        loop {
            let now = now_us();
            while let Some(due) = self.lasting.iter().position(|(at_us, ..)| *at_us <= now) {
                let (_, machine, fault) = self.lasting.swap_remove(due);
                self.end_fault(machine, fault)?;
            }
            for (at, machine) in self.machines.iter_mut().enumerate() {
                if let Some(status) = machine.ended()? {
                    return Err(format!("the agent of machine {at} has ended: {status}").into());
                }
                if machine.is_on() {
                    machine.start_jobs()?;
                }
            }
            if now >= until_us {
                return Ok(());
            }
            thread::sleep(Duration::from_millis(5));
        }
    }

    /// Waits until all faults have ended, and then until all machines know a leader with three live voters. Returns how
    /// long the second wait took.
    pub(super) fn recover(&mut self, patience: Duration) -> Outcome<Duration> {
        while !self.lasting.is_empty() {
            self.run_for(Duration::from_millis(20))?;
        }
        let from_us = now_us();
        loop {
            self.run_for(Duration::from_millis(20))?;
            let voters = self.clients.heard(|heard| {
                let leads = heard.yes.last().is_some_and(|yes| yes.asked_us > from_us);
                let (at_us, voters) = heard.voters.last()?;
                (leads && *at_us > from_us && voters.live.len() == 3).then(|| voters.clone())
            });
            // After a machine was replaced, the leader may still list the old machine's node id as a voter.
            let is_current =
                |(machine, id): &(usize, String)| self.machines[*machine].has_node_id(id);
            let is_whole = voters.is_some_and(|voters| voters.all.iter().all(is_current))
                && self.machines.iter().all(Machine::knows_leader);
            let taken = Duration::from_micros(now_us() - from_us);
            if is_whole {
                self.log(format!("all machines know the leader after {taken:.3?}"));
                // Some machines may have just learned of the council, and still have to write it to their disks.
                self.run_for(SETTLED)?;
                return Ok(taken);
            }
            if taken > patience {
                let seconds = patience.as_secs();
                return Err(format!(
                    "{seconds} s after the last fault, not all machines know a leader with three live voters"
                )
                .into());
            }
        }
    }

    /// Looks for violations in everything that agents, clients and jobs have recorded so far. All times in the result
    /// count from the start of the cluster, as in [`story`](Self::story).
    pub(super) fn judge(&self) -> Outcome<Verdict> {
        let since_start = |at_us: &mut u64| *at_us = at_us.wrapping_sub(self.start_us);
        let mut claims = claims(&self.machines)?;
        // Read the clock after the logs: agents write new claims while `claims` reads.
        let end_us = now_us() - self.start_us;
        for claim in &mut claims {
            since_start(&mut claim.from_us);
            since_start(&mut claim.until_us);
            if claim.from_us > end_us {
                return Err(format!(
                    "a claim begins before the start or in the future, so a clock seems to be wrong: {claim}"
                )
                .into());
            }
        }
        let (mut answers, voters) =
            self.clients.heard(|heard| (heard.yes.clone(), heard.voters.clone()));
        for yes in &mut answers {
            since_start(&mut yes.asked_us);
            since_start(&mut yes.arrived_us);
        }
        let mut runs = runs(&self.machines)?;
        for run in runs.iter_mut().flatten() {
            since_start(&mut run.from_us);
            since_start(&mut run.until_us);
        }
        let [leader_runs, lock_runs @ ..] = &runs;
        if let Some(violation) = violation(&claims, &answers, leader_runs) {
            return Err(violation.into());
        }
        for (runs, job) in lock_runs.iter().zip(&JOBS[1..]) {
            if let Some(conflict) = conflict_of_holders(runs, job.slots) {
                let text = format!("{:?}: {conflict}", job.arguments);
                return Err(Violation { kind: Kind::TwoHolders, text }.into());
            }
        }
        let mut changes = self.changes.clone();
        changes.extend(voters.into_iter().map(|(at_us, voters)| (at_us, Change::Votes(voters))));
        changes.iter_mut().for_each(|(at_us, _)| since_start(at_us));
        changes.sort_by_key(|(at_us, _)| *at_us);
        let (from_us, until_us) = longest_time_without_leader(&claims, &changes, end_us);
        let leaders = leaderships(&claims);
        let without = (Duration::from_micros(from_us), Duration::from_micros(until_us));
        let runs = lock_runs.iter().map(Vec::len).sum();
        Ok(Verdict { leaders, runs, longest_leaderless: without })
    }

    /// Lists the events from `from` to `until`, one a line. The first line says which machines voted before `from`.
    pub(super) fn story(&self, from: Duration, until: Duration) -> String {
        let voters = self.clients.heard(|heard| {
            let changes = heard.voters.chunk_by(|(_, a), (_, b)| a == b);
            let change = |same: &[(u64, Voters)]| {
                let (at_us, voters) = &same[0];
                let machines: Vec<_> = voters.all.iter().map(|(machine, _)| machine).collect();
                let text = format!("machines {machines:?} vote, {:?} of them live", voters.live);
                (Duration::from_micros(at_us.saturating_sub(self.start_us)), text)
            };
            changes.map(change).collect::<Vec<_>>()
        });
        let known = voters.iter().rfind(|(at, _)| *at < from);
        let is_between = |(at, _): &&(Duration, String)| (from..=until).contains(at);
        let mut lines: Vec<_> = self.story.iter().chain(&voters).filter(is_between).collect();
        lines.extend(known);
        lines.sort();
        let mut text = String::new();
        for (at, what) in lines {
            let _ = write!(text, "\n  {:>8.3} s: {what}", at.as_secs_f64());
        }
        text
    }
}
