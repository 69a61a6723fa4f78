//! The leader contacts seed addresses that have moved from its machine to another one.
//!
//! An address of this machine is no seed of the node, but it may be a floating one. A founder that holds its only seed
//! address has no seeds either, and founds a second cluster unless a member contacts it within 5 s.

use midge::council::Role;
use midge::{Address, Duration, Instant, Node};

use crate::discovery::seeds::Seeds;

/// The time between two checks. Each sends at most one hello.
const INTERVAL: Duration = Duration::from_millis(500);

/// A move alone does not make such an address a seed, because it may return: a node that is alone would then wait for
/// an answer of its own.
#[derive(Debug)]
pub(crate) struct MovedSeeds {
    next_check: Instant,
    /// Which of the addresses gets the next hello.
    turn: usize,
}

impl MovedSeeds {
    pub(crate) const NEW: Self = Self { next_check: Instant::ZERO, turn: 0 };

    /// Call this in each round, after [`Seeds::sync`], and with the same `is_own`. A leader has a round more than once
    /// a second.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        seeds: &Seeds,
        is_own: &dyn Fn(Address, bool) -> bool,
    ) {
        if now < self.next_check || node.kernel().role() != Role::Leader {
            return;
        }
        self.next_check = now + INTERVAL;
        let moved = seeds.no_longer_own(node, is_own);
        if let Some(at) = self.turn.checked_rem(moved.len()) {
            node.contact(now, moved[at]);
            self.turn = at + 1;
        }
    }
}
