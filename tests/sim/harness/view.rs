//! Checks whether the nodes agree on the members, measures their traffic, and returns the totals of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use midge::Stats;

use super::observe::host_hash;
use super::process::{HostId, ProcessId};
use super::world::{Violation, World};
use super::{MS, Micros, SECOND};

/// The nodes that must agree with each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All nodes of a cluster.
    Cluster,
    /// All nodes of a cluster that are in the same group of hosts. Walls in the network can separate such groups.
    Group,
}

/// Sums over all nodes of a run.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    /// The running times of all nodes together, in microseconds of virtual time.
    pub(crate) node_us: u64,
    pub(crate) datagrams: u64,
    pub(crate) bytes: u64,
    /// The length of the longest datagram.
    pub(crate) longest: u64,
    pub(crate) rejected: u64,
    /// Datagrams to an address without a host. Only an attacker can cause them.
    pub(crate) strays: u64,
    pub(crate) wakes: u64,
    /// The most wake-ups of one node in a second.
    pub(crate) wakes_in_second: u64,
    /// The most datagrams of one node in `WINDOW_PERIODS` protocol periods.
    pub(crate) datagrams_in_window: u64,
    pub(crate) suspicions: u64,
    /// How often a node reported that a suspect member is alive again.
    pub(crate) recoveries: u64,
    /// Cases in which a node declared a healthy one failed without a reason. The next four fields count the cases with
    /// a reason.
    pub(crate) false_failures: u64,
    /// Cases in which a node was declared failed because walls separated it from others, or had done so shortly before.
    pub(crate) failed_across: u64,
    /// Cases in which a disturbed node declared another one failed. `Process::disturbed` says what disturbs a node.
    pub(crate) failed_by_disturbed: u64,
    /// Cases in which a disturbed node was declared failed, though it was running.
    pub(crate) failed_disturbed: u64,
    /// Cases in which a leaving node was declared failed.
    pub(crate) failed_leavers: u64,
    /// From here to `events_lost`: the sums of the counters with the same names in [`Stats`].
    pub(crate) probes: u64,
    pub(crate) probes_failed: u64,
    pub(crate) refutations: u64,
    pub(crate) reconciliations: u64,
    pub(crate) overflows: u64,
    pub(crate) events_lost: u64,
}

impl Totals {
    /// Adds the counters of a node.
    pub(crate) fn add(&mut self, stats: &Stats) {
        self.probes += u64::from(stats.probes);
        self.probes_failed += u64::from(stats.probes_failed);
        self.refutations += u64::from(stats.refutations);
        self.reconciliations += u64::from(stats.reconciliations);
        self.overflows += u64::from(stats.overflows);
        self.events_lost += u64::from(stats.events_lost);
    }
}

/// How much the healthy nodes send, and how often they wake up. The bytes include IP and UDP headers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Traffic {
    /// The rate of the node that sends the most.
    pub(crate) worst_bytes_per_s: u64,
    pub(crate) mean_bytes_per_s: u64,
    /// The mean, like `mean_bytes_per_s`.
    pub(crate) wakes_per_s: u64,
}

impl World {
    /// Whether the nodes agree on the members: the live members of each healthy node must be exactly the healthy nodes
    /// of its cluster. With `Scope::Group`, they must be exactly the healthy nodes of its cluster that are also in its
    /// group of hosts. Nodes that are `partial` are not checked.
    pub(crate) fn agreed(&self, scope: Scope) -> bool {
        let key = |p: ProcessId| {
            let process = &self.processes[p];
            let group = if scope == Scope::Group { self.net.group(process.host) } else { 0 };
            (process.cluster, group)
        };
        let mut expected: BTreeMap<(u8, u8), u64> = BTreeMap::new();
        for host in 0..self.hosts.len() {
            let is_healthy = |p: &ProcessId| self.processes[*p].is_healthy();
            if let Some(&p) = self.hosts[host].running.iter().find(|&p| is_healthy(p)) {
                let sum = expected.entry(key(p)).or_default();
                *sum = sum.wrapping_add(host_hash(host));
            }
        }
        let mut observers = self.healthy().filter(|&p| !self.processes[p].partial);
        observers.all(|p| expected.get(&key(p)) == Some(&self.processes[p].live_sum))
    }

    /// The healthy processes.
    pub(crate) fn healthy(&self) -> impl Iterator<Item = ProcessId> {
        let healthy = self.processes.iter().enumerate().filter(|(_, process)| process.is_healthy());
        healthy.map(|(p, _)| p)
    }

    /// The running processes, including those that are paused, leaving or stopping.
    pub(crate) fn processes_that_run(&self) -> Vec<ProcessId> {
        let running = |process: &ProcessId| self.processes[*process].node.is_some();
        (0..self.processes.len()).filter(running).collect()
    }

    /// Whether no healthy node suspects a member.
    pub(crate) fn has_no_suspects(&self) -> bool {
        self.healthy().all(|p| self.processes[p].suspects == 0)
    }

    /// Runs until the nodes agree on the members. Returns how long this took, or a violation if it takes longer than
    /// `within`.
    pub(crate) fn await_one_view(
        &mut self,
        what: &str,
        scope: Scope,
        within: Micros,
    ) -> Result<Micros, Violation> {
        self.wait_for(what, within, |world| world.agreed(scope))
    }

    /// Like `await_one_view`, but also waits until no node suspects a member.
    pub(crate) fn await_quiet_view(
        &mut self,
        what: &str,
        scope: Scope,
        within: Micros,
    ) -> Result<Micros, Violation> {
        self.wait_for(what, within, |world| world.agreed(scope) && world.has_no_suspects())
    }

    fn wait_for(
        &mut self,
        what: &str,
        within: Micros,
        mut holds: impl FnMut(&Self) -> bool,
    ) -> Result<Micros, Violation> {
        let from = self.now;
        // `holds` is slow, so it does not run after each step.
        let pause = (self.processes.len() as Micros * 20).min(50 * MS);
        let mut next = 0;
        self.changed = true;
        let settled = self.run_until(from + within, |world| {
            if !world.changed || world.now < next {
                return false;
            }
            world.changed = false;
            next = world.now + pause;
            holds(world)
        })?;
        // The last changes may not have been checked yet.
        if settled || holds(self) {
            return Ok(self.now - from);
        }
        let seconds = within as f64 / SECOND as f64;
        let text = format!("{what}: no agreement within {seconds} s\n{}", self.disagreement());
        let excerpt = self.trace.excerpt(&[]);
        Err(Violation(format!("at {:.6} s, {text}{excerpt}", self.now as f64 / 1e6)))
    }

    /// Runs for some time. After that, the nodes must agree on the members, and suspect none.
    pub(crate) fn expect_stable_view(
        &mut self,
        what: &str,
        scope: Scope,
        span: Micros,
    ) -> Result<(), Violation> {
        self.run_for(span)?;
        if self.agreed(scope) && self.has_no_suspects() {
            return Ok(());
        }
        let text = format!("{what}: the nodes no longer agree\n{}", self.disagreement());
        let excerpt = self.trace.excerpt(&[]);
        Err(Violation(format!("at {:.6} s, {text}{excerpt}", self.now as f64 / 1e6)))
    }

    /// Lists the first 12 nodes that suspect a member, lack a healthy node, or count a node as live that is not
    /// healthy. The list ignores walls, clusters and `partial`. So it may also have nodes whose views are right.
    fn disagreement(&self) -> String {
        let healthy: BTreeSet<HostId> = self.healthy().map(|p| self.processes[p].host).collect();
        let mut out = format!("{} nodes are healthy\n", healthy.len());
        let mut listed = 0;
        for p in self.healthy() {
            let process = &self.processes[p];
            let live = |host: HostId| host == process.host || process.seen(host).is_live();
            let lacks: Vec<_> = healthy.iter().filter(|&&host| !live(host)).collect();
            let extra: Vec<_> = (0..self.hosts.len())
                .filter(|host| !healthy.contains(host) && live(*host))
                .collect();
            if lacks.is_empty() && extra.is_empty() && process.suspects == 0 {
                continue;
            }
            listed += 1;
            if listed <= 12 {
                let (host, suspects) = (process.host, process.suspects);
                let _ = writeln!(
                    out,
                    "n{host} lacks {lacks:?}, wrongly has {extra:?}, suspects {suspects} members"
                );
            }
        }
        let _ = writeln!(out, "{listed} nodes differ");
        out
    }

    /// Runs for some time, and measures the traffic of each healthy node.
    pub(crate) fn measure_traffic(&mut self, span: Micros) -> Result<Traffic, Violation> {
        let wakes = self.totals.wakes;
        for process in &mut self.processes {
            process.meter.bytes = 0;
        }
        self.run_for(span)?;
        let seconds = (span / SECOND).max(1);
        let sent: Vec<_> =
            self.healthy().map(|p| self.processes[p].meter.bytes / seconds).collect();
        let count = sent.len().max(1) as u64;
        Ok(Traffic {
            worst_bytes_per_s: sent.iter().copied().max().unwrap_or(0),
            mean_bytes_per_s: sent.iter().sum::<u64>() / count,
            wakes_per_s: (self.totals.wakes - wakes) / seconds / count,
        })
    }

    /// The number of reconciliations that the running nodes have started.
    pub(crate) fn reconciliations(&self) -> u64 {
        let nodes = self.processes.iter().filter_map(|process| process.node.as_ref());
        nodes.map(|node| u64::from(node.stats().reconciliations)).sum()
    }

    /// Stops all nodes and returns the totals.
    pub(crate) fn finish(&mut self) -> Result<Totals, Violation> {
        for process in 0..self.processes.len() {
            self.stop(process);
        }
        if let Some(violation) = self.violation.take() {
            return Err(violation);
        }
        if self.totals.events_lost > 0 {
            return Err(Violation("events were lost though every one was read at once".into()));
        }
        Ok(self.totals)
    }
}
