//! The leaders of the random walks. These walks test the locks without a council, so this module chooses each leader at
//! random. It keeps what a council guarantees: two nodes never lead at the same time, and terms and versions rise.

use midge::Address;
use midge::council::{Constants, Term, Version};
use midge::lock::Claim;
use midge::rng::Rng;

use crate::node::address;
use crate::walks::{MILLI, pick};

/// The time for which one node leads.
pub(crate) struct Leadership {
    pub(crate) node: usize,
    term: Term,
    seq: u64,
    starts_ns: i64,
    pub(crate) ends_ns: i64,
    previous_leader: Address,
}

impl Leadership {
    pub(crate) fn first(now_ns: i64) -> Self {
        Self {
            node: 0,
            term: Term::ZERO.next(),
            seq: 1,
            starts_ns: now_ns,
            ends_ns: now_ns + 10_000 * MILLI,
            previous_leader: Address::NONE,
        }
    }

    /// Elects the next leader, which may be the same node again.
    pub(crate) fn next(&self, now_ns: i64, nodes: usize, rng: &mut Rng) -> Self {
        // A term without a leader, as after an election that nobody has won.
        let skips_term = rng.below(4) == 0;
        let term = if skips_term { self.term.next().next() } else { self.term.next() };
        let any = rng.below(nodes as u32) as usize;
        let node = if rng.below(4) == 0 { self.node } else { any };
        let starts_ns = now_ns + *pick(rng, &[0, 0, 10, 300, 2_000]) * MILLI;
        // The new leader may not know who led before, or may be wrong about it.
        let previous = *pick(rng, &[self.node, self.node, self.node, any]);
        let previous_leader = if previous == node { Address::NONE } else { address(previous) };
        let lasts = *pick(rng, &[200, 2_000, 6_000, 12_000, 30_000]) * MILLI;
        let seq = self.seq + 1 + u64::from(rng.below(2));
        Self { node, term, seq, starts_ns, ends_ns: starts_ns + lasts, previous_leader }
    }

    /// The leader commits another version in its term.
    pub(crate) fn commit_version(&mut self) {
        self.seq += 1;
    }

    pub(crate) fn claim(&self, node: usize, now_ns: i64, drift_ppm: u32) -> Option<Claim> {
        let leads = self.node == node && (self.starts_ns..self.ends_ns).contains(&now_ns);
        leads.then_some(Claim {
            version: Version { term: self.term, seq: self.seq },
            constants: Constants { drift_ppm, ..Constants::DEFAULT },
            previous_leader: self.previous_leader,
        })
    }
}
