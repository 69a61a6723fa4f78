//! Checks after each step that a council keeps its rules. For example, only one node may have a valid lease at a time.
//! The judge knows true time and the whole history. A leader finds out from its own clocks whether its lease has ended,
//! and its bounded clock can give several readings at the same instant. The judge uses the reading with which the lease
//! lasts the longest.

use std::collections::BTreeMap;
use std::fmt::Write;

use midge::council::{NoClaim, Role, State, Term, Version};
use midge::node::Validity;
use midge::wire::{self, Section};
use midge::{Address, Duration};

use super::chronicle::{Chronicle, Counts, may_send};
use super::dialect::bodies;
use super::process::{HostId, ProcessId};
use super::world::World;
use super::{MS, Micros};

/// How often each kind of event happened in the councils of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Coverage {
    pub(crate) changes: Counts,
    /// Leaderships in which the leader got a valid lease.
    pub(crate) claims: u64,
    /// Leaderships in which the node still considered itself the leader after its lease had run out. `Council::claim`
    /// then returned an error.
    pub(crate) refused_claims: u64,
    /// Voters that restarted with their disks.
    pub(crate) restarts: u64,
    /// Voters that restarted within the time of the longest promise, so that an earlier promise could still bind them.
    pub(crate) restarts_within_promise: u64,
    /// Leaderships that were transferred on request.
    pub(crate) transfers: u64,
    /// How often a node was told that its machine had been paused, cloned or restored.
    pub(crate) disruptions: u64,
    pub(crate) client_leases: u64,
    /// The number of councils that may exist besides the first one. Each forced recovery adds one, and a scenario may
    /// allow more.
    pub(crate) allowed_councils: u64,
}

impl Coverage {
    /// Adds other counts.
    pub(crate) fn add(&mut self, other: &Self) {
        self.changes.add(&other.changes);
        self.claims += other.claims;
        self.refused_claims += other.refused_claims;
        self.restarts += other.restarts;
        self.restarts_within_promise += other.restarts_within_promise;
        self.transfers += other.transfers;
        self.disruptions += other.disruptions;
        self.client_leases += other.client_leases;
        self.allowed_councils += other.allowed_councils;
    }

    /// The counts that a run prints, with their names.
    pub(crate) fn named(&self) -> [(&'static str, u64); 13] {
        [
            ("elections", self.changes.elections),
            ("claims", self.claims),
            ("refused stale claims", self.refused_claims),
            ("joint changes begun", self.changes.joint_begun),
            ("committed", self.changes.joint_committed),
            ("abandoned", self.changes.joint_abandoned),
            ("releases", self.changes.releases),
            ("transfers", self.transfers),
            ("restarts", self.restarts),
            ("restarts inside a promise", self.restarts_within_promise),
            ("disruptions", self.disruptions),
            ("client leases", self.client_leases),
            ("further councils", self.allowed_councils),
        ]
    }
}

/// A leader has told a client that it will lead until `until`. Before that, no other node may lead.
#[derive(Clone, Copy, Debug)]
struct ClientLease {
    /// The node id of the leader.
    leader: u64,
    until: Micros,
}

/// The history that the judge needs.
#[derive(Debug, Default)]
pub(crate) struct Judge {
    /// The councils, by cluster id.
    chronicles: BTreeMap<u64, Chronicle>,
    /// The last known replicated state of each process.
    states: BTreeMap<ProcessId, State>,
    /// The processes that consider themselves elected.
    elected: Vec<ProcessId>,
    client_leases: Vec<ClientLease>,
    /// The term and the node id of the last leader with a valid lease. If several councils may have a leader at the
    /// same time (see `rivals`), each council has its own entry, and the key is its cluster id. Otherwise, there is one
    /// entry for all councils, with the key 0.
    last_claims: BTreeMap<u64, (Term, u64)>,
    /// The last leadership that `refused_claims` has counted. No leadership is counted twice.
    last_refused: Option<(Term, u64)>,
    /// Whether several councils may have a leader at the same time, as rival councils do until their nodes meet.
    pub(crate) rivals: bool,
    pub(crate) coverage: Coverage,
}

impl Judge {
    /// All counts, including the changes of each council.
    pub(crate) fn coverage(&self) -> Coverage {
        let mut coverage = self.coverage;
        self.chronicles.values().for_each(|chronicle| coverage.changes.add(&chronicle.counts));
        coverage
    }

    /// Allows the next leader to have a lower term than the last leader. A forced recovery raises the term. If only
    /// voters that missed the recovery start again, their leader has a lower term.
    pub(crate) fn allow_lower_term(&mut self) {
        self.last_claims.clear();
    }

    /// The processes that consider themselves elected.
    pub(crate) fn elected(&self) -> &[ProcessId] {
        &self.elected
    }

    /// Removes a process that has stopped.
    pub(crate) fn forget(&mut self, process: ProcessId) {
        self.states.remove(&process);
        self.elected.retain(|p| *p != process);
    }
}

impl World {
    /// Checks the council state of a node after each of its steps.
    pub(crate) fn judge_council(&mut self, process: ProcessId) {
        let Some(node) = &self.processes[process].node else { return };
        let council = node.seat().council();
        let record = council.record();
        let judge = &mut self.judge;
        let leads = council.role() == Role::Leader;
        let has_led = judge.elected.contains(&process);
        if leads != has_led {
            judge.elected.retain(|p| *p != process);
            judge.elected.extend(leads.then_some(process));
        }
        if !council.has_council() {
            judge.states.remove(&process);
            return;
        }
        let allowed = 1 + judge.coverage.allowed_councils as usize;
        let chronicle = judge.chronicles.entry(record.cluster).or_default();
        let before = judge.states.get(&process);
        if before.is_none_or(|before| before.id != record.state.id) {
            // After a pause, a leader may abandon a change of voters and step down in one step.
            if leads || has_led && before.is_some_and(|it| it.id.term == record.state.id.term) {
                chronicle.note_proposal(before.unwrap_or(&State::EMPTY), &record.state);
            }
            judge.states.insert(process, record.state.clone());
        }
        let verdict = chronicle.check_node(council);
        let councils = judge.chronicles.len();
        if let Err(text) = verdict {
            self.fail(process, text);
        } else if councils > allowed {
            self.fail(process, "it belongs to a new council, which this scenario does not allow");
        }
    }

    /// Checks the leaders before time advances to `at`: at the present time, and at the last instant of each lease that
    /// ends before `at`. Other instants need no check, because two leases that overlap do so until one of them ends.
    pub(crate) fn judge_claims(&mut self, at: Micros) {
        if self.judge.elected.is_empty() {
            return;
        }
        self.judge_claims_at(self.now);
        if self.judge.elected.len() > 1 {
            for process in self.judge.elected.clone() {
                if let Some(end) = self.claim_end(process).filter(|end| *end < at) {
                    self.judge_claims_at(end);
                }
            }
        }
        self.judge.client_leases.retain(|lease| lease.until > at);
    }

    /// The last instant of a node's lease if nothing extends it; `None` if the lease is not valid.
    fn claim_end(&self, process: ProcessId) -> Option<Micros> {
        let entry = &self.processes[process];
        let council = entry.node.as_ref()?.seat().council();
        let until = council.claim(&self.most_permissive(process, self.now)).ok()?;
        let monotonic_end = entry.when(until.mono.as_micros());
        let bounded_end = if entry.bounded_clock.width_us.is_some() && until.true_ns > 0 {
            entry.bounded_clock.when(until.true_ns)
        } else {
            Micros::MAX
        };
        Some(monotonic_end.min(bounded_end).saturating_sub(1).max(self.now))
    }

    /// Checks three rules at one instant: only one node has a valid lease, no node leads before the client leases of
    /// earlier leaders have ended, and terms never fall.
    fn judge_claims_at(&mut self, now: Micros) {
        let mut claimants: Vec<(u64, ProcessId)> = Vec::new();
        for index in 0..self.judge.elected.len() {
            let process = self.judge.elected[index];
            let clocks = self.most_permissive(process, now);
            let Some(node) = &self.processes[process].node else { continue };
            let leadership = node.seat().leader(clocks.mono, clocks.window);
            let council = node.seat().council();
            let record = council.record();
            let key = if self.judge.rivals { record.cluster } else { 0 };
            let (term, id) = (record.term, record.node);
            let last = self.judge.last_claims.get(&key).copied();
            if !matches!(leadership.valid, Validity::Yes(_)) {
                let has_run_out = council.claim(&clocks) == Err(NoClaim::NotAcknowledged);
                if has_run_out && last == Some((term, id)) && self.judge.last_refused != last {
                    self.judge.last_refused = last;
                    self.judge.coverage.refused_claims += 1;
                }
                continue;
            }
            let other = claimants.iter().find(|(of, _)| *of == key).map(|(_, other)| *other);
            claimants.push((key, process));
            let is_of_other = |lease: &&ClientLease| lease.leader != id && lease.until > now;
            let lease = self.judge.client_leases.iter().find(is_of_other);
            let text = if let Some(other) = other {
                format!("it claims to lead while p{other} does")
            } else if let Some(lease) = lease.filter(|_| !self.judge.rivals) {
                let (early, leader) = (lease.until - now, lease.leader);
                format!("it claims to lead {early} us before a client lease of {leader:x} ends")
            } else if last.is_some_and(|(old, leader)| term < old || term == old && id != leader) {
                format!("it claims to lead in {term:?} after {last:?}")
            } else {
                self.judge.coverage.claims += u64::from(last != Some((term, id)));
                self.judge.last_claims.insert(key, (term, id));
                continue;
            };
            self.fail(process, text);
        }
    }

    /// Asks a node for a client lease, and returns whether the node has granted it. Until this lease ends, no other
    /// node may lead, even if this node stops.
    pub(crate) fn grant_client_lease(&mut self, process: ProcessId, for_ms: u32) -> bool {
        let now = self.read_clocks(process);
        let window = self.window(process);
        let Some(node) = &mut self.processes[process].node else { return false };
        if !node.seat_mut().grant_client_lease(now, window, for_ms) {
            return false;
        }
        let leader = node.seat().council().me().id;
        let entry = &self.processes[process];
        let end = now + Duration::from_millis(for_ms.into());
        // For the client, the lease ends as soon as either the monotonic clock or the bounded clock shows its end.
        let monotonic_end = entry.when(end.as_micros());
        let span = i64::from(for_ms) * 1_000_000;
        let bounded_end =
            window.map_or(monotonic_end, |w| entry.bounded_clock.when(w.latest_ns() + span));
        let until = monotonic_end.min(bounded_end);
        self.judge.client_leases.push(ClientLease { leader, until });
        self.judge.coverage.client_leases += 1;
        true
    }

    /// Checks that a node first stores its record on its disk, and only then sends a vote or an acknowledgement.
    pub(crate) fn judge_durability(
        &mut self,
        process: ProcessId,
        to: Address,
        datagram: &wire::Datagram<'_>,
    ) {
        let sender = &self.processes[process];
        let Some(node) = &sender.node else { return };
        let durable = match &self.hosts[sender.host].disk.kept {
            Some(kept) => kept.as_ref(),
            // On a host without a disk, each record counts as stored at once.
            None => Some(node.seat().council().record()),
        };
        let messages = datagram.sections().filter_map(|section| match section {
            Section::Council(section) => section.decode(sender.address, to),
            _ => None,
        });
        let early = messages.filter(|message| !may_send(durable, message)).last();
        if let Some(message) = early {
            self.fail(process, format!("its disk lacks the record for {message:?}"));
        }
    }

    /// Counts the bytes that a datagram carries for the council. These are its council sections. If it has no other
    /// sections, the headers count, too.
    pub(crate) fn count_council(
        &mut self,
        process: ProcessId,
        datagram: &wire::Datagram<'_>,
        bytes: &[u8],
        headers: u64,
    ) {
        let sender = &mut self.processes[process];
        let is_council = |section: &Section<'_>| matches!(section, Section::Council(_));
        sender.meter.council_bytes += if !datagram.sections().any(|it| is_council(&it)) {
            0
        } else if datagram.sections().all(|it| is_council(&it)) {
            bytes.len() as u64 + headers
        } else {
            let sections = datagram.sections().zip(bodies(datagram, bytes));
            let of_council = sections.filter(|(section, _)| is_council(section));
            of_council.map(|(_, (_, body))| body.len() as u64 + 2).sum()
        };
    }

    /// The bytes that hosts have sent for the council. `is_counted` chooses the hosts.
    pub(crate) fn council_bytes(&self, is_counted: impl Fn(HostId) -> bool) -> u64 {
        let counted = self.processes.iter().filter(|process| is_counted(process.host));
        counted.map(|process| process.meter.council_bytes).sum()
    }

    /// Counts the restart of a voter that still has its record. `stopped` is when a process last stopped on its host.
    pub(crate) fn note_restart(&mut self, process: ProcessId, stopped: Option<Micros>) {
        let Some(node) = &self.processes[process].node else { return };
        let record = node.seat().council().record();
        if record.state.id == Version::ZERO || !record.state.configuration.contains(record.node) {
            return;
        }
        let promise = Micros::from(record.state.constants.promise_ms) * MS;
        let coverage = &mut self.judge.coverage;
        coverage.restarts += 1;
        let within = stopped.is_some_and(|stopped| self.now < stopped + promise);
        coverage.restarts_within_promise += u64::from(within);
    }
}

/// Describes a council section.
pub(crate) fn write_section(out: &mut String, section: &wire::PartSection<'_>) {
    let _ = match section.decode(Address::NONE, Address::NONE) {
        Some(message) => write!(out, " | {:x} {:?}", message.term.token(), message.body),
        None => write!(out, " | council {}", section.kind()),
    };
}
