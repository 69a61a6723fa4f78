//! Connects [`Locks`] to a node.

use super::Node;
use super::parts::{Part, WithParts};
use crate::council::Now;
use crate::lock::{Claim, Locks};
use crate::member::FromMember;
use crate::time::Instant;
use crate::wire::Outgoing;

/// A node and its locks.
pub type WithLocks<
    'a,
    const N: usize,
    const L: usize,
    const M: usize,
    const K: usize = L,
    const W: usize = 0,
> = WithParts<'a, N, &'a mut Locks<L, M, K, W>>;

impl<const N: usize> Node<N> {
    /// This node with locks.
    pub const fn with_locks<'a, const L: usize, const M: usize, const K: usize, const W: usize>(
        &'a mut self,
        locks: &'a mut Locks<L, M, K, W>,
    ) -> WithLocks<'a, N, L, M, K, W> {
        WithParts { node: self, parts: locks }
    }

    /// This node's claim to lead, if it has one.
    fn claim<const L: usize, const M: usize, const K: usize, const W: usize>(
        &self,
        now: &Now,
        locks: &Locks<L, M, K, W>,
    ) -> Option<Claim> {
        let kernel = self.kernel();
        kernel.lease(now).ok()?;
        let (version, constants) = (kernel.committed(), *kernel.constants());
        Some(Claim { version, constants, previous_leader: locks.previous_leader() })
    }

    /// Tells the locks which node leads, and handles their expired timers.
    fn update_locks<const L: usize, const M: usize, const K: usize, const W: usize>(
        &self,
        now: Instant,
        locks: &mut Locks<L, M, K, W>,
    ) {
        locks.follow_council(self.record().council.id);
        let clocks = self.clocks(now);
        let claim = self.claim(&clocks, locks);
        locks.handle_timeout(&clocks, claim.as_ref(), self.known_leader(now).map(|it| it.address));
    }
}

impl<const N: usize, const L: usize, const M: usize, const K: usize, const W: usize> Part<N>
    for &mut Locks<L, M, K, W>
{
    fn handle_sections(&mut self, node: &mut Node<N>, now: Instant, received: &FromMember<'_>) {
        let mut sections = received.sections.of_part(crate::wire::kind::LOCKS).peekable();
        if sections.peek().is_none() {
            return;
        }
        let clocks = node.clocks(now);
        let claim = node.claim(&clocks, self);
        for section in sections {
            self.handle_section(&clocks, claim.as_ref(), received.sender, &section);
        }
    }

    fn handle_timeout(&mut self, node: &mut Node<N>, now: Instant) {
        node.update_locks(now, self);
        if self.needs_version() {
            // The fencing tokens of the locks are running out. A new version of the replicated state brings new ones
            // (rule 9 of `docs/locks.md`). If another change is under way, this call fails, and the next timeout tries
            // again.
            let constants = *node.kernel().constants();
            let _ = node.with_council(now, |it, _, now| it.kernel.change_constants(now, constants));
        }
    }

    fn encode_next(&mut self, node: &mut Node<N>, now: Instant, out: &mut Outgoing<'_>) -> bool {
        node.update_locks(now, self);
        let clocks = node.clocks(now);
        let claim = node.claim(&clocks, self);
        let Some(to) = self.destination(&clocks, claim.as_ref()) else { return false };
        if !node.swim.start_datagram(&to, out) {
            return false;
        }
        self.write_section(&clocks, &mut out.builder);
        true
    }

    fn poll_timeout(&self) -> Instant {
        Locks::poll_timeout(self)
    }

    fn is_needed(&self, now: Instant) -> bool {
        Locks::is_needed(self, now)
    }

    fn handle_disruption(&mut self, _now: Instant, entropy: u64) {
        Locks::handle_disruption(self, entropy);
    }
}
