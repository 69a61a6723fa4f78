//! Connects [`Locks`] to a node.

use super::Node;
use super::parts::{Part, WithParts};
use crate::council::{NoClaim, Now, Rule};
use crate::lock::{Claim, Locks, SECTION_TYPES};
use crate::member::FromMember;
use crate::time::Instant;
use crate::wire::Outgoing;

/// A node and its locks.
pub type WithLocks<'a, const N: usize, const L: usize, const M: usize> =
    WithParts<'a, N, &'a mut Locks<L, M>>;

impl<const N: usize> Node<N> {
    /// This node with locks.
    pub const fn with_locks<'a, const L: usize, const M: usize>(
        &'a mut self,
        locks: &'a mut Locks<L, M>,
    ) -> WithLocks<'a, N, L, M> {
        WithParts { node: self, parts: locks }
    }

    /// Whether this node sends no requests about locks, because it has just joined an unrelated council. Members of its
    /// former council may still hold locks, for 5 s and the longest promise there.
    #[must_use]
    pub fn awaits_former_locks(&self, now: Instant) -> bool {
        self.announcements.may_former_locks_last(now)
            && self.protocols.council.follows(Rule::AwaitFormerLocks)
    }

    /// Returns this node's claim to lead, or `None` if it has none.
    ///
    /// The previous leader may have told clients for how long it will lead. After a transfer, the new leader waits
    /// until this time is over. During this wait, `has_begun` is `false`: the new leader grants no locks, but already
    /// asks the previous leader for the table of locks (rule 7 of `docs/locks.md`).
    fn claim<const L: usize, const M: usize>(
        &self,
        now: &Now,
        locks: &Locks<L, M>,
    ) -> Option<Claim> {
        let council = &self.protocols.council;
        let has_begun = match council.claim(now) {
            Ok(_) => true,
            Err(NoClaim::Waiting) if council.predecessor_has_released() => false,
            Err(_) => return None,
        };
        let (version, constants) = (council.committed(), council.record().state.constants);
        Some(Claim { has_begun, version, constants, previous_leader: locks.previous_leader() })
    }

    /// Tells the locks which node leads, and handles their expired timers.
    fn update_locks<const L: usize, const M: usize>(&self, now: Instant, locks: &mut Locks<L, M>) {
        if self.protocols.council.follows(Rule::LoseLocksOfFormerCouncil) {
            locks.follow_council(self.protocols.council.record().cluster);
        }
        let clocks = self.protocols.clocks(now);
        let claim = self.claim(&clocks, locks);
        let leader = self
            .announcements
            .known_leader(&self.protocols, now)
            .filter(|_| !self.awaits_former_locks(now));
        locks.handle_timeout(&clocks, claim.as_ref(), leader.map(|(address, _)| address));
    }
}

impl<const N: usize, const L: usize, const M: usize> Part<N> for &mut Locks<L, M> {
    fn handle_sections(&mut self, node: &mut Node<N>, now: Instant, received: &FromMember<'_>) {
        let mut sections = received.sections.of_part(SECTION_TYPES).peekable();
        if sections.peek().is_none() {
            return;
        }
        let clocks = node.protocols.clocks(now);
        let claim = node.claim(&clocks, self);
        for section in sections {
            self.handle_section(&clocks, claim.as_ref(), received.sender, &section);
        }
    }

    fn handle_timeout(&mut self, node: &mut Node<N>, now: Instant) {
        node.update_locks(now, self);
        if self.needs_version() {
            let clocks = node.protocols.clocks(now);
            // The fencing tokens of the locks are running out. A new version of the replicated state brings new ones
            // (rule 9 of `docs/locks.md`). If another change is under way, this call fails, and the next timeout tries
            // again.
            let _ = node.protocols.council.renew_version(&clocks);
            node.follow_council(now);
        }
    }

    fn encode_next(&mut self, node: &mut Node<N>, now: Instant, out: &mut Outgoing<'_>) -> bool {
        node.update_locks(now, self);
        let clocks = node.protocols.clocks(now);
        let claim = node.claim(&clocks, self);
        let Some(to) = self.destination(&clocks, claim.as_ref()) else { return false };
        if !node.protocols.swim.start_datagram(&to, out) {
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
