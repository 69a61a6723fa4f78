//! Functions with which a scenario controls a council, and waits until it has a leader or all its voters.

use std::fmt::Write;

use midge::council::{Constants, NOBODY, Voter, Voters};
use midge::node::Validity;
use midge::node::requests::Reply;
use midge::node::requests::{LeaderRequest, Outcome};
use midge::{Address, Instant};

use super::process::{HostId, Process, ProcessId};
use super::seat::CouncilNode;
use super::world::{Violation, World};
use super::{MS, Micros, SECOND};

/// How long it may take until there is a leader after all faults have ended: two election timeouts of 2 s, and 3 s
/// until the promises of the voters to the former leader are over.
pub(crate) const LEADER_WITHIN: Micros = (2 * 2 + 3) * SECOND;

/// How long it may take until failed voters are replaced. Their failure must be noticed, and the
/// new voters must have been members for 30 s.
pub(crate) const VOTERS_WITHIN: Micros = 60 * SECOND;

impl World {
    /// Calls a function with the [`CouncilNode`] of a node, which gives access to the node's council. Returns `None` if
    /// the node does not run.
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

    /// Lets a node found a council.
    pub(crate) fn found(&mut self, process: ProcessId, constants: Constants) {
        let founded = self.call(process, |node, now| node.found(now, constants));
        assert_eq!(founded, Some(Ok(())), "the node must run and know no council");
    }

    /// Lets a node found a council together with the nodes on `hosts`. The node ignores this if it already knows a
    /// council.
    pub(crate) fn found_with(&mut self, process: ProcessId, hosts: &[HostId]) {
        let list: Vec<Address> = hosts.iter().map(|&host| self.address(host)).collect();
        self.call(process, |node, now| node.found_with(now, &list, Constants::DEFAULT));
    }

    /// Stops a node before a restart. If the node leads, it first transfers its leadership. It stays a voter. The
    /// scenario has to start the node again.
    pub(crate) fn stop_and_return(&mut self, process: ProcessId) {
        self.processes[process].stopping = true;
        self.call(process, |node, now| node.stop(now));
    }

    /// Tells a node that its machine was paused, cloned or restored. A node without a disk gets a
    /// new id.
    pub(crate) fn disrupt(&mut self, process: ProcessId) {
        self.judge.coverage.disruptions += 1;
        let host = self.processes[process].host;
        let fresh_id = self.hosts[host].disk.kept.is_none().then(|| self.rng.next() | 1);
        let now = self.read_clocks(process);
        if let Some(node) = &mut self.processes[process].node {
            node.handle_disruption(now, fresh_id);
        }
        self.run_driver(process, None);
    }

    /// Asks a leader to transfer its leadership to any successor. If the leader agrees, it first checks the disks.
    pub(crate) fn transfer(&mut self, process: ProcessId) {
        let answer = self.call(process, |node, now| {
            let token = node.ask(now, LeaderRequest::Transfer { to: NOBODY })?;
            Some(node.reply(now, token))
        });
        let agrees = answer.flatten().is_some_and(|reply| match reply {
            Reply::Answered(answer, _) => answer.outcome == Outcome::Done,
            reply => reply != Reply::Unanswered,
        });
        self.judge.coverage.transfers += u64::from(agrees);
    }

    /// Like [`transfer`](Self::transfer), and runs until that node has stopped leading.
    pub(crate) fn await_transfer(&mut self, process: ProcessId) -> Result<(), Violation> {
        self.transfer(process);
        let deadline = self.now + SECOND;
        while self.leader() == Some(process) {
            if self.now > deadline {
                return Err(self.council_violation("the leader does not transfer its leadership"));
            }
            self.run_for(MS / 10)?;
        }
        Ok(())
    }

    /// Starts a forced recovery on this node. Returns whether the node accepts it.
    pub(crate) fn recover(&mut self, process: ProcessId) -> bool {
        // The judge checks the number of councils during the call. So the new council must be allowed before the call.
        self.judge.coverage.allowed_councils += 1;
        let recovered = self.call(process, |node, now| node.recover(now)) == Some(Ok(()));
        self.judge.coverage.allowed_councils -= u64::from(!recovered);
        recovered
    }

    /// Replaces the disk of a host with an empty one.
    pub(crate) fn replace_disk(&mut self, host: HostId) {
        if let Some(equipment) = self.rules.council {
            self.hosts[host].disk = equipment.disk(host);
        }
    }

    /// Takes the right to vote from a stopped node, as if the node came back at a new address. The record on
    /// its disk gets a new node id. A node without a disk has no record, so it loses this right whenever it stops.
    pub(crate) fn lose_right_to_vote(&mut self, host: HostId) {
        let id = self.rng.next() | 1;
        if let Some(kept) = &mut self.hosts[host].disk.kept {
            *kept = kept.take().and_then(|record| record.without_vote(id));
        }
    }

    /// The healthy node that has a valid lease by its own clocks.
    pub(crate) fn leader(&mut self) -> Option<ProcessId> {
        self.leader_even_if_leaving().filter(|process| self.processes[*process].is_healthy())
    }

    /// The node that has a valid lease and is not paused, even if it is leaving.
    pub(crate) fn leader_even_if_leaving(&mut self) -> Option<ProcessId> {
        let elected = self.judge.elected().to_vec();
        elected.into_iter().find(|&process| {
            let (now, window) = (self.clock(process), self.window(process));
            let entry = &self.processes[process];
            let leadership = entry.node.as_ref().map(|node| node.seat().leader(now, window));
            let leads = leadership.is_some_and(|it| matches!(it.valid, Validity::Yes(_)));
            leads && !entry.paused
        })
    }

    /// The hosts of the voters, according to the replicated state of this node.
    pub(crate) fn voters(&self, process: ProcessId) -> Vec<HostId> {
        let Some(node) = &self.processes[process].node else { return Vec::new() };
        let configuration = &node.seat().council().record().state.configuration;
        configuration.voters().filter_map(|voter| self.host_of(voter.address)).collect()
    }

    /// Whether the council is complete: all healthy nodes know its leader, all voters are healthy, and there are
    /// enough voters for a cluster of this size.
    pub(crate) fn is_council_complete(&mut self) -> bool {
        let Some(leader) = self.leader() else { return false };
        let address = self.processes[leader].address;
        let knows = |&process: &ProcessId| {
            let now = self.clock(process);
            let node = self.processes[process].node.as_ref();
            node.is_some_and(|node| node.seat().leader(now, None).leader == Some(address))
        };
        let healthy: Vec<ProcessId> = self.healthy().collect();
        if !healthy.iter().filter(|&&p| p != leader).all(knows) {
            return false;
        }
        let council_of =
            |p: ProcessId| self.processes[p].node.as_ref().map(|node| node.seat().council());
        let Some(council) = council_of(leader) else { return false };
        let configuration = &council.record().state.configuration;
        // This also compares the ids, because another node may have taken the address of the voter.
        let is_healthy =
            |voter: &Voter| healthy.iter().any(|&p| council_of(p).map(|c| c.me()) == Some(*voter));
        // 0 = the number of voters depends on the size of the cluster.
        let wanted = match council.record().state.constants.voters {
            0 if healthy.len() > 60 => 5,
            0 => 3,
            agreed => agreed.into(),
        };
        // The number of voters is odd. There cannot be more voters than healthy nodes.
        let enough = wanted.min((healthy.len() - 1) | 1);
        // A change of voters is over when the new configuration is committed. Until then, the next leader may also need
        // the votes of a quorum of the old configuration.
        let is_committed = council.committed() == council.record().state.id;
        is_committed
            && !configuration.is_joint()
            && configuration.old_set().len() >= enough
            && configuration.old_set().iter().all(is_healthy)
    }

    /// Runs until a healthy node has a valid lease. Returns how long that took, or a violation if it takes longer than
    /// `within`.
    pub(crate) fn await_leader(&mut self, what: &str, within: Micros) -> Result<Micros, Violation> {
        self.await_council(what, within, MS, |world| world.leader().is_some())
    }

    /// Like `await_leader`, but until a node on another host than `former` leads.
    pub(crate) fn await_other_leader(
        &mut self,
        former: HostId,
        within: Micros,
    ) -> Result<Micros, Violation> {
        self.await_council("another leader", within, MS, |world| {
            world.leader().is_some_and(|leader| world.processes[leader].host != former)
        })
    }

    /// Like `await_leader`, but until the council is complete.
    pub(crate) fn await_voters(&mut self, what: &str, within: Micros) -> Result<Micros, Violation> {
        self.await_council(what, within, 50 * MS, Self::is_council_complete)
    }

    pub(crate) fn await_council(
        &mut self,
        what: &str,
        within: Micros,
        pause: Micros,
        mut holds: impl FnMut(&mut Self) -> bool,
    ) -> Result<Micros, Violation> {
        let from = self.now;
        while !holds(self) {
            if self.now >= from + within {
                let seconds = within as f64 / SECOND as f64;
                return Err(self.council_violation(&format!("{what}: not within {seconds} s")));
            }
            self.run_for(pause)?;
        }
        Ok(self.now - from)
    }

    /// Creates a violation with a description of the council. If a node has just broken a rule, returns that violation
    /// instead, because it is the cause.
    pub(crate) fn council_violation(&mut self, what: &str) -> Violation {
        if let Some(cause) = self.violation.take() {
            return cause;
        }
        let (council, excerpt) = (self.describe_council(), self.trace.excerpt(&[]));
        Violation(format!("at {:.6} s, {what}\n{council}{excerpt}", self.now as f64 / 1e6))
    }

    /// Describes the council in the views of up to 16 running nodes.
    fn describe_council(&mut self) -> String {
        let mut out = String::new();
        let running = |p: &ProcessId| self.processes[*p].node.is_some();
        let all: Vec<ProcessId> = (0..self.processes.len()).filter(running).collect();
        for process in all.into_iter().take(16) {
            let (now, window) = (self.clock(process), self.window(process));
            let Process { host, leaving, paused, .. } = self.processes[process];
            let Some(node) = &self.processes[process].node else { continue };
            let seat = node.seat();
            let (council, leadership) = (seat.council(), seat.leader(now, window));
            let record = council.record();
            let hosts_of = |voters: &Voters| -> Vec<_> {
                voters.iter().filter_map(|voter| self.host_of(voter.address)).collect()
            };
            let configuration = &record.state.configuration;
            let (old, new) = (hosts_of(configuration.old_set()), hosts_of(configuration.new_set()));
            let leader = leadership.leader.and_then(|address| self.host_of(address));
            let _ = writeln!(
                out,
                "n{host} {:x} {:?}, leader {leader:?} {:?}, claim {:?}, term {:x}, id {:x}.{}, \
                 committed {:x}.{}, voters {old:?} {new:?}{}{}",
                record.node,
                council.role(),
                leadership.valid,
                council.claim(&midge::council::Now { mono: now, window }).err(),
                record.term.token(),
                record.state.id.term.token(),
                record.state.id.seq,
                council.committed().term.token(),
                council.committed().seq,
                if leaving { ", leaves" } else { "" },
                if paused { ", is paused" } else { "" },
            );
        }
        out
    }
}
