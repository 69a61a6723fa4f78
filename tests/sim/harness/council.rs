//! What an operator does with a council and sees of it. Most functions name a node by its host.

use std::fmt::Write;

use midge::council::{Answered, LeaderRequest, Record, Reply, Voter, Voters};
use midge::wire::Token;
use midge::{Instant, Leadership};

use super::process::{HostId, Process, ProcessId};
use super::seat::CouncilNode;
use super::world::{Violation, World};
use super::{MS, Micros, SECOND};

/// Within this time, a founder leads, or the voters elect a leader.
pub(crate) const LEADER_WITHIN: Micros = 7 * SECOND;

/// Within this time, failed voters are replaced.
pub(crate) const VOTERS_WITHIN: Micros = 30 * SECOND;

/// Within this time, a node that stops or leaves has exited, whatever happens.
pub(crate) const EXIT_WITHIN: Micros = 31 * SECOND;

/// What an operator does.
impl World {
    /// The process on a host.
    pub(crate) fn on(&self, host: HostId) -> ProcessId {
        self.hosts[host].running[0]
    }

    pub(crate) fn runs(&self, host: HostId) -> bool {
        !self.hosts[host].running.is_empty()
    }

    /// Calls a function of a node, and then does the work of its driver. Returns `None` if the node does not run.
    pub(crate) fn call<T>(
        &mut self,
        process: ProcessId,
        function: impl FnOnce(&mut dyn CouncilNode, Instant) -> T,
    ) -> Option<T> {
        let now = self.read_clocks(process);
        let node = self.processes[process].node.as_mut()?;
        let result = function(node.seat_mut(), now);
        self.run_driver(process, None);
        Some(result)
    }

    /// SIGKILL, if a node runs on the host.
    pub(crate) fn kill(&mut self, host: HostId) {
        if self.runs(host) {
            self.stop(self.on(host));
        }
    }

    /// SIGTERM. With `leaves`, the node has `--on-term leave`.
    pub(crate) fn terminate(&mut self, host: HostId, leaves: bool) {
        let process = self.on(host);
        if leaves {
            return self.leave(process);
        }
        self.note(host, format_args!("is told to stop"));
        self.processes[process].stopping = true;
        self.call(process, |node, now| node.stop(now));
    }

    /// Kills the node on a host if there is one, and starts it as it was started last.
    pub(crate) fn restart(&mut self, host: HostId) {
        self.kill(host);
        let start = self.hosts[host].start.clone();
        self.start(host, &start);
    }

    /// Sends a request to the leader from a host.
    pub(crate) fn ask(&mut self, host: HostId, request: LeaderRequest) -> Option<Token> {
        self.note(host, format_args!("asks for {request:?}"));
        self.call(self.on(host), |node, now| node.ask(now, request)).flatten()
    }

    /// Runs until a request has ended; `None` = it has no answer.
    pub(crate) fn await_reply(
        &mut self,
        host: HostId,
        token: Option<Token>,
    ) -> Result<Option<Answered>, Violation> {
        let token = token.ok_or_else(|| self.council_violation("no room for a request"))?;
        loop {
            match self.call(self.on(host), |node, now| node.reply(now, token)) {
                Some(Reply::Pending(_)) => self.run_for(MS)?,
                Some(Reply::Answered(answer, _)) => return Ok(Some(answer)),
                Some(Reply::Unanswered) | None => return Ok(None),
            }
        }
    }

    /// Sends a request, and runs until it has ended.
    pub(crate) fn request(
        &mut self,
        host: HostId,
        request: LeaderRequest,
    ) -> Result<Option<Answered>, Violation> {
        let token = self.ask(host, request);
        self.await_reply(host, token)
    }

    /// Lets no datagram pass between these hosts and the others, until [`heal`](Self::heal).
    pub(crate) fn cut_off(&mut self, hosts: &[HostId]) {
        (0..self.hosts.len()).for_each(|it| self.net.set_group(it, hosts.contains(&it).into()));
        self.net.split(0, 1);
    }
}

/// What an operator sees.
impl World {
    /// The node on a host.
    pub(crate) fn node(&self, host: HostId) -> &dyn CouncilNode {
        self.processes[self.on(host)].node.as_ref().expect("the process runs").seat()
    }

    /// The monotonic clock of the node on a host.
    pub(crate) fn clock_on(&self, host: HostId) -> Instant {
        self.clock(self.on(host))
    }

    /// The hosts of the healthy nodes.
    pub(crate) fn healthy_hosts(&self) -> Vec<HostId> {
        let is_healthy = |it: &ProcessId| self.processes[*it].is_healthy();
        (0..self.hosts.len()).filter(|it| self.hosts[*it].running.iter().any(is_healthy)).collect()
    }

    fn leadership(&self, process: ProcessId) -> Option<Leadership> {
        let now = self.most_permissive(process);
        Some(self.processes[process].node.as_ref()?.seat().leader(now.mono, now.window))
    }

    /// Whether the node on a host has a valid lease.
    pub(crate) fn leads(&self, host: HostId) -> bool {
        self.runs(host) && self.leadership(self.on(host)).is_some_and(|it| it.own_token().is_some())
    }

    /// The healthy node that leads.
    pub(crate) fn leader(&self) -> Option<HostId> {
        let elected = self.judge.elected().iter().map(|it| &self.processes[*it]);
        elected.filter(|it| it.is_healthy()).map(|it| it.host).find(|it| self.leads(*it))
    }

    /// Like [`leader`](Self::leader), when there has to be one.
    pub(crate) fn the_leader(&mut self) -> Result<HostId, Violation> {
        self.leader().ok_or_else(|| self.council_violation("there is no leader"))
    }

    /// The leader, as the node on a host knows it.
    pub(crate) fn leader_of(&self, host: HostId) -> Option<HostId> {
        self.host_of(self.leadership(self.on(host))?.leader?)
    }

    /// The sorted hosts of the leader's voters; none without a leader.
    pub(crate) fn voters(&self) -> Vec<HostId> {
        let Some(leader) = self.leader() else { return Vec::new() };
        let voters = self.node(leader).record().state.configuration.voters();
        let mut hosts: Vec<_> = voters.filter_map(|it| self.host_of(it.address)).collect();
        hosts.sort_unstable();
        hosts
    }

    /// The healthy nodes that have no vote.
    pub(crate) fn non_voters(&self) -> Vec<HostId> {
        let voters = self.voters();
        self.healthy_hosts().into_iter().filter(|it| !voters.contains(it)).collect()
    }

    /// Whether the council is complete: all healthy nodes know its leader and have stored its newest state, all voters
    /// are healthy, and they are as many as rule 7 asks for.
    pub(crate) fn is_council_complete(&self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let (healthy, Record { council, state, .. }) =
            (self.healthy_hosts(), self.node(leader).record());
        let follows = |host: &HostId| {
            let node = self.node(*host);
            (node.record().council, &node.record().state) == (*council, state)
                && node.poll_persist().is_none()
                && self.leader_of(*host) == Some(leader)
        };
        // Another node may have taken the address of a voter.
        let is_healthy =
            |voter: &Voter| healthy.iter().any(|it| self.node(*it).kernel().me() == *voter);
        let wanted = match state.constants.voters {
            0 if healthy.len() > 60 => 5,
            0 => 3,
            agreed => agreed.into(),
        };
        let possible = healthy.iter().filter(|it| self.node(**it).may_vote()).count();
        healthy.iter().all(follows)
            && !state.configuration.is_joint()
            && state.configuration.old.len() == wanted.min(possible.saturating_sub(1) | 1)
            && state.configuration.old.iter().all(is_healthy)
    }
}

/// What a scenario expects.
impl World {
    /// Runs until a healthy node leads. Returns how long that took.
    pub(crate) fn await_leader(&mut self, what: &str, within: Micros) -> Result<Micros, Violation> {
        let from = self.now;
        let leads = self.run_until(from + within, |world| world.leader().is_some())?;
        self.ensure(leads, &format!("{what}: no leader within {} ms", within / MS))?;
        Ok(self.now - from)
    }

    /// Runs until the council [is complete](Self::is_council_complete).
    pub(crate) fn await_voters(&mut self, what: &str, within: Micros) -> Result<Micros, Violation> {
        self.until(&format!("{what}: a complete council"), within, Self::is_council_complete)
    }

    /// Runs until no node runs on these hosts.
    pub(crate) fn await_exit(
        &mut self,
        hosts: &[HostId],
        within: Micros,
    ) -> Result<Micros, Violation> {
        self.until("the exit", within, |world| hosts.iter().all(|it| !world.runs(*it)))
    }

    /// Runs until the condition holds. Returns how long that took.
    pub(crate) fn until(
        &mut self,
        what: &str,
        within: Micros,
        holds: impl Fn(&Self) -> bool,
    ) -> Result<Micros, Violation> {
        let from = self.now;
        while !holds(self) {
            if self.now >= from + within {
                return Err(self.council_violation(&format!("{what}: not in {} ms", within / MS)));
            }
            self.run_for(((self.now - from) / 20).clamp(MS, 200 * MS))?;
        }
        Ok(self.now - from)
    }

    /// Runs for this time. The condition has to hold after each step.
    pub(crate) fn throughout(
        &mut self,
        what: &str,
        span: Micros,
        holds: impl Fn(&Self) -> bool,
    ) -> Result<(), Violation> {
        let is_broken = self.run_until(self.now + span, |world| !holds(world))?;
        self.ensure(!is_broken, what)
    }

    pub(crate) fn ensure(&mut self, holds: bool, what: &str) -> Result<(), Violation> {
        if holds { Ok(()) } else { Err(self.council_violation(&format!("expected: {what}"))) }
    }

    /// Creates a violation with a description of the council. If a node has just broken a rule, returns that violation
    /// instead, because it is the cause.
    pub(crate) fn council_violation(&mut self, what: &str) -> Violation {
        if let Some(cause) = self.violation.take() {
            return cause;
        }
        let mut out = format!("at {:.6} s, {what}\n", self.now as f64 / 1e6);
        for process in self.processes_that_run().into_iter().take(16) {
            let _ =
                writeln!(out, "n{} {}", self.processes[process].host, self.describe_node(process));
        }
        Violation(out + &self.trace.excerpt(&[]))
    }

    /// What a node knows of its council.
    pub(crate) fn describe_node(&self, process: ProcessId) -> String {
        let Process { node: Some(node), paused, .. } = &self.processes[process] else {
            return String::new();
        };
        let kernel = node.seat().kernel();
        let Record { council, node: id, term, state, .. } = kernel.record();
        let name = |it: &Voter| {
            format!("n{}:{:02x}", self.host_of(it.address).unwrap_or(usize::MAX), it.id as u8)
        };
        let names = |voters: &Voters| voters.iter().map(name).collect::<Vec<_>>().join(" ");
        let leader = self.leadership(process).and_then(|it| self.host_of(it.leader?));
        format!(
            "id {:02x} in {}/{:04x}, term {:x}, {:?} {:?}, leader {leader:?}, version {:x}.{} [{}] [{}]{}{}",
            *id as u8,
            council.recoveries,
            council.id as u16,
            term.token() as u16,
            kernel.role(),
            kernel.lease(&self.most_permissive(process)).map(drop),
            state.version.term.token() as u16,
            state.version.seq,
            names(&state.configuration.old),
            names(&state.configuration.new),
            if kernel.poll_persist().is_some() { ", writes" } else { "" },
            if *paused { ", is paused" } else { "" },
        )
    }
}
