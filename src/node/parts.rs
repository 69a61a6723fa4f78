//! A node with further parts, such as locks and messages. Only a driver that uses these parts needs memory for them.
//!
//! To add a part, implement [`Part`], and give [`Node`] and [`WithParts`] a method like `with_messages`.

use super::{Node, Transmit};
use crate::address::Address;
use crate::limits::MTU_BYTES;
use crate::member::{FromMember, Receiver, Swim, receive};
use crate::reject::Reject;
use crate::seal::Received;
use crate::time::Instant;
use crate::wire::Outgoing;

/// A node and its further parts. A driver with parts calls these methods instead of the methods of [`Node`] with the
/// same names.
#[derive(Debug)]
pub struct WithParts<'a, const N: usize, P> {
    pub(super) node: &'a mut Node<N>,
    pub(super) parts: P,
}

/// A part that a driver can add to its node. A pair of parts is a part, too.
pub trait Part<const N: usize> {
    /// Handles the sections for this part in a member's datagram.
    fn handle_sections(&mut self, node: &mut Node<N>, now: Instant, received: &FromMember<'_>);

    /// Does what is due.
    fn handle_timeout(&mut self, node: &mut Node<N>, now: Instant);

    /// Encodes the next datagram; `false` if there is none.
    fn encode_next(&mut self, node: &mut Node<N>, now: Instant, out: &mut Outgoing<'_>) -> bool;

    /// When this part next has something to do.
    fn poll_timeout(&self) -> Instant;

    /// Whether a node that stops has to wait, because other nodes still need this part.
    fn is_needed(&self, _now: Instant) -> bool {
        false
    }

    /// Handles a disruption, such as a pause of the machine. The node has already handled it. `entropy` is random.
    fn handle_disruption(&mut self, now: Instant, entropy: u64);
}

impl<const N: usize, A: Part<N>, B: Part<N>> Part<N> for (A, B) {
    fn handle_sections(&mut self, node: &mut Node<N>, now: Instant, received: &FromMember<'_>) {
        self.0.handle_sections(node, now, received);
        self.1.handle_sections(node, now, received);
    }

    fn handle_timeout(&mut self, node: &mut Node<N>, now: Instant) {
        self.0.handle_timeout(node, now);
        self.1.handle_timeout(node, now);
    }

    fn encode_next(&mut self, node: &mut Node<N>, now: Instant, out: &mut Outgoing<'_>) -> bool {
        self.0.encode_next(node, now, out) || self.1.encode_next(node, now, out)
    }

    fn poll_timeout(&self) -> Instant {
        self.0.poll_timeout().min(self.1.poll_timeout())
    }

    fn is_needed(&self, now: Instant) -> bool {
        self.0.is_needed(now) || self.1.is_needed(now)
    }

    fn handle_disruption(&mut self, now: Instant, entropy: u64) {
        self.0.handle_disruption(now, entropy);
        self.1.handle_disruption(now, entropy);
    }
}

impl<const N: usize, P: Part<N>> Receiver<N> for WithParts<'_, N, P> {
    fn swim(&mut self) -> &mut Swim<N> {
        &mut self.node.swim
    }

    fn handle_received(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'_>,
    ) -> Result<(), Reject> {
        if let Some(received) = self.node.receive_datagram(now, from, received)? {
            self.parts.handle_sections(self.node, now, &received);
        }
        Ok(())
    }

    fn handle_unreadable(&mut self, now: Instant, from: Address, bytes: &[u8]) {
        self.node.handle_unreadable(now, from, bytes);
    }
}

impl<const N: usize, P: Part<N>> WithParts<'_, N, P> {
    /// See [`Node::handle_datagram`].
    ///
    /// # Errors
    /// A [`Reject`], which the statistics count. No row of the member table has changed.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: Address,
        bytes: &[u8],
    ) -> Result<(), Reject> {
        receive(self, now, from, bytes)
    }

    /// See [`Node::handle_timeout`].
    pub fn handle_timeout(&mut self, now: Instant) {
        self.node.handle_timeout(now);
        self.parts.handle_timeout(self.node, now);
    }

    /// See [`Node::poll_transmit`].
    #[must_use]
    pub fn poll_transmit(
        &mut self,
        now: Instant,
        buffer: &mut [u8; MTU_BYTES],
    ) -> Option<Transmit> {
        if let Some(transmit) = self.node.poll_transmit(now, buffer) {
            return Some(transmit);
        }
        let mut out = self.node.swim.start_transmit(buffer);
        let has_next = self.parts.encode_next(self.node, now, &mut out);
        has_next.then(|| self.node.swim.close(out))
    }

    /// See [`Node::poll_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let node = self.node.poll_timeout()?;
        Some(node.min(self.parts.poll_timeout()))
    }

    /// See [`Node::may_stop`]. With locks, a former leader also waits until the next leader has got the table of locks.
    /// If the next leader does not ask for the table, this wait ends after half a second.
    #[must_use]
    pub fn may_stop(&self, now: Instant) -> bool {
        self.node.may_stop() && !self.parts.is_needed(now)
    }

    /// See [`Node::handle_disruption`]. This node loses its locks, and forgets the messages that it has received.
    /// `entropy` has to be random. Otherwise, other nodes could not tell two copies of the same machine apart.
    pub fn handle_disruption(&mut self, now: Instant, entropy: u64) {
        self.node.handle_disruption(now);
        self.parts.handle_disruption(now, entropy);
    }
}
