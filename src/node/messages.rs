//! Connects [`Messages`] to a node.

use super::Node;
use super::parts::{Part, WithParts};
use crate::address::Address;
use crate::member::FromMember;
use crate::message::Messages;
use crate::time::Instant;
use crate::wire::Outgoing;
use crate::wire::kind;

/// A node and its messages.
pub type WithMessages<'a, const N: usize, const P: usize, const M: usize, const C: usize> =
    WithParts<'a, N, &'a mut Messages<P, M, C>>;

impl<const N: usize> Node<N> {
    /// Combines this node with its messages: see [`WithParts`].
    pub const fn with_messages<'a, const P: usize, const M: usize, const C: usize>(
        &'a mut self,
        messages: &'a mut Messages<P, M, C>,
    ) -> WithMessages<'a, N, P, M, C> {
        WithParts { node: self, parts: messages }
    }

    /// Tells `messages` the address of this node. A driver calls this before it sends or accepts requests. If the node
    /// gets a new address, the next call also drops all requests. Otherwise, further calls change nothing.
    pub fn start_messages<const P: usize, const M: usize, const C: usize>(
        &mut self,
        messages: &mut Messages<P, M, C>,
    ) {
        let own = self.kernel().me().address;
        if messages.own() != own {
            messages.init(own, self.swim.draw_id());
        }
    }

    /// The fencing token of this node, if it has a valid claim to lead.
    fn leadership(&self, now: Instant) -> Option<u64> {
        self.kernel().lease(&self.clocks(now)).ok().map(|_| self.record().term.token())
    }

    fn leader_address(&self, now: Instant) -> Option<Address> {
        self.known_leader(now).map(|it| it.address)
    }

    fn is_absent(&self, address: Address) -> bool {
        !self.swim.member(address).is_some_and(|member| member.is_live())
    }
}

impl<'a, const N: usize, O> WithParts<'a, N, O> {
    /// Adds messages to a node that already has other parts, such as locks.
    pub fn with_messages<const P: usize, const M: usize, const C: usize>(
        self,
        messages: &'a mut Messages<P, M, C>,
    ) -> WithParts<'a, N, (O, &'a mut Messages<P, M, C>)> {
        WithParts { node: self.node, parts: (self.parts, messages) }
    }
}

impl<const N: usize, const P: usize, const M: usize, const C: usize> Part<N>
    for &mut Messages<P, M, C>
{
    fn handle_sections(&mut self, node: &mut Node<N>, now: Instant, received: &FromMember<'_>) {
        // If this node has keys, requests and answers for its driver must come in sealed datagrams. Anybody can send
        // plain ones.
        let is_trusted = received.is_sealed || node.keyring().is_none();
        for section in received.sections.of_part(kind::MESSAGES) {
            node.start_messages(self);
            if !is_trusted && self.is_for_driver(&section) {
                // The sender gets no acknowledgement, so it repeats the section. Once it knows that this node has the
                // key, too, it seals its datagrams.
                continue;
            }
            if received.is_of_earlier_run && section.kind() == kind::MESSAGE_CONNECT {
                // It would replace the connection of the present run, whose next request would be lost.
                continue;
            }
            self.handle_section(now, node.leadership(now), received.sender, &section);
        }
    }

    fn handle_timeout(&mut self, node: &mut Node<N>, now: Instant) {
        if self.is_started() {
            // If the node has started anew at another address, its messages have to start anew, too.
            node.start_messages(self);
            Messages::handle_timeout(self, now, node.leader_address(now));
        }
    }

    fn encode_next(&mut self, node: &mut Node<N>, now: Instant, out: &mut Outgoing<'_>) -> bool {
        if !self.is_started() {
            return false;
        }
        self.handle_leader(now, node.leader_address(now));
        while let Some(to) = self.destination(now, node.leadership(now)) {
            // A node that lacks locks also lacks messages: protocol 2 added both, and the tag `locks=no` turns both
            // off.
            let lacks_messages = node.lacks_locks(to);
            if lacks_messages || node.is_absent(to) {
                self.handle_absence(now, to, lacks_messages);
                continue;
            }
            if !node.swim.start_datagram(&to, out) {
                return false;
            }
            self.write_section(now, &mut out.builder);
            return true;
        }
        false
    }

    fn poll_timeout(&self) -> Instant {
        Messages::poll_timeout(self)
    }

    fn handle_disruption(&mut self, now: Instant, entropy: u64) {
        Messages::handle_disruption(self, now, entropy);
    }
}
