//! The judge knows true time. It checks what the council promises: never two leaders, and tokens never fall.

use std::collections::BTreeMap;

use midge::council::{Kernel, Role, Round, State, Term, Version};

use crate::cluster::Machine;
use crate::walks::{MICRO, Verdict, Violation};

#[derive(Clone, Default, Hash)]
pub(crate) struct Judge {
    /// A clock has stood still, and its node was not told. Leases mean nothing then; confirmations still do.
    pub(crate) ignores_leases: bool,
    violation: Option<String>,
    /// The id of the node that was elected in each term.
    elected: BTreeMap<Term, u64>,
    /// The greatest term in which a node has led, and the greatest block of lock tokens that a leader has had.
    led: Term,
    block: u64,
    /// Until which true time clients rely on the leader of which term.
    told: (i64, Term),
    /// Open rounds of confirmation that began after a later leader had led.
    outdated: Vec<(Term, u64)>,
    /// For each version, the one that its proposer had before.
    parents: BTreeMap<Version, Version>,
    committed: Vec<State>,
}

/// The upper part of the tokens that locks get under this version.
const fn lock_block(version: Version) -> u64 {
    version.term.number() + version.seq
}

impl Judge {
    /// The first violation.
    pub(crate) fn verdict(&self) -> Verdict {
        self.violation.clone().map_or(Ok(()), |what| Err(Violation(what)))
    }

    /// The committed states, the oldest first.
    pub(crate) fn committed(&self) -> &[State] {
        &self.committed
    }

    /// Notes the election, proposals and commit of one call of a kernel, which had the version `before`.
    pub(crate) fn follow(&mut self, mut before: Version, kernel: &Kernel) {
        if kernel.role() != Role::Leader {
            return;
        }
        let (record, committed) = (kernel.record(), kernel.committed());
        if *self.elected.entry(record.term).or_insert(record.node) != record.node {
            self.fail(format!("two nodes are elected in {:?}", record.term));
        }
        for version in [committed, record.state.version] {
            if version > before {
                self.parents.insert(version, before);
                before = version;
            }
        }
        // The commit of a joint configuration is followed at once by the next proposal, and is never announced.
        if committed == record.state.version
            && let Err(at) = self.committed.binary_search_by_key(&committed, |it| it.version)
        {
            self.committed.insert(at, record.state.clone());
            let versions: Vec<_> = self.committed.iter().map(|it| it.version).collect();
            for &[earlier, later] in versions[at.saturating_sub(1)..].array_windows() {
                if !self.descends(later, earlier) || lock_block(later) <= lock_block(earlier) {
                    self.fail(format!("{later:?} is committed, but does not follow {earlier:?}"));
                }
            }
        }
    }

    /// Asks all machines whether they lead. Between two calls of a kernel, leases only end.
    pub(crate) fn look(&mut self, now_ns: i64, machines: &[Machine]) {
        let mut leader = None;
        for machine in machines.iter().filter(|it| it.kernel.role() == Role::Leader) {
            let (kernel, term) = (&machine.kernel, machine.kernel.record().term);
            if self
                .outdated
                .iter()
                .any(|&(term, number)| kernel.is_confirmed(Round { term, number }))
            {
                self.fail(format!("{term:?} is confirmed after a later leader has led"));
            }
            if !machine.leads(now_ns) {
                continue;
            }
            let block = lock_block(kernel.committed());
            if self.ignores_leases {
            } else if let Some(other) = leader.replace(term) {
                self.fail(format!("two leaders, in {other:?} and {term:?}"));
            } else if now_ns < self.told.0 && term != self.told.1 {
                self.fail(format!("{term:?} leads while a client relies on {:?}", self.told.1));
            } else if term < self.led || block < self.block {
                self.fail(format!("tokens fall: {term:?} leads with the block {block}"));
            }
            (self.led, self.block) = (self.led.max(term), self.block.max(block));
        }
    }

    /// The client counts on the monotonic clock of the leader's machine. If that clock is slower than the council allows
    /// for, only true time is promised.
    pub(crate) fn note_client_lease(&mut self, now_ns: i64, leader: &Machine, for_ms: u32) {
        let slowest = -i64::from(leader.kernel.constants().drift_ppm);
        let rate = 1_000_000 + leader.clocks.drift_ppm.max(slowest);
        let end_ns = now_ns + i64::from(for_ms) * 1_000_000_000 / rate * MICRO;
        self.told = self.told.max((end_ns, leader.kernel.record().term));
    }

    pub(crate) fn note_round(&mut self, round: Round) {
        if round.term < self.led {
            self.outdated.push((round.term, round.number));
        }
    }

    fn descends(&self, later: Version, earlier: Version) -> bool {
        std::iter::successors(Some(later), |it| self.parents.get(it).copied())
            .any(|it| it == earlier)
    }

    fn fail(&mut self, what: String) {
        self.violation.get_or_insert(what);
    }
}
