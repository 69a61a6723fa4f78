//! Sends and receives [key notices](crate::wire::key_notice), so that a node with a wrong key can say why nobody answers.

use super::Node;
use crate::address::Address;
use crate::reject::Reject;
use crate::time::{Duration, Instant};
use crate::wire::{Form, Outgoing, key_notice};

/// A member gets no notice for so long after a datagram that this node has accepted: it may try several keys.
const TIME_WITHOUT_NOTICE: Duration = Duration::from_secs(1);
/// For so long, a node remembers that a key keeps it apart from another one.
const MEMORY: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct KeyNotices {
    /// The node that gets the next notice; `NONE` = none. It asks again if another one takes its place.
    owed: Address,
    /// The last node that has refused this one, and until when that counts.
    refusing: (Address, Instant),
}

impl KeyNotices {
    pub(super) const NONE: Self =
        Self { owed: Address::NONE, refusing: (Address::NONE, Instant::ZERO) };
}

impl<const N: usize> Node<N> {
    /// A node of this cluster that has lately said that it does not accept this node's datagrams: only one of the two
    /// has a key, or they have none in common. Anybody can forge that.
    #[must_use]
    pub fn refused_for_key(&self, now: Instant) -> Option<Address> {
        let (address, until) = self.key_notices.refusing;
        (now < until && !self.is_heard(address, until - MEMORY)).then_some(address)
    }

    /// Returns whether the datagram is a notice of this cluster.
    pub(super) fn receive_key_notice(&mut self, now: Instant, from: Address, bytes: &[u8]) -> bool {
        let is_notice =
            key_notice::is_notice(bytes) && self.swim.accept_key_notice(now, from, bytes);
        if is_notice {
            self.key_notices.refusing = (from, now + MEMORY);
        }
        is_notice
    }

    /// Answers a datagram that membership has rejected, if a key is the reason.
    pub(super) fn answer_rejected(
        &mut self,
        now: Instant,
        from: Address,
        bytes: &[u8],
        why: Reject,
    ) {
        let is_sealed = crate::seal::is_sealed(bytes);
        let is_about_key = match why {
            Reject::Checksum => is_sealed,
            Reject::Version => is_sealed || bytes.first() == Some(&crate::wire::VERSION),
            _ => false,
        };
        if is_about_key && !self.is_heard(from, now - TIME_WITHOUT_NOTICE) {
            self.key_notices.owed = from;
        }
    }

    /// Encodes the next notice; `false` if there is none.
    pub(super) fn encode_key_notice(&mut self, out: &mut Outgoing<'_>) -> bool {
        let to = core::mem::take(&mut self.key_notices.owed);
        if to != Address::NONE {
            out.builder.clear();
            key_notice::encode(&mut out.builder);
            (out.to, out.form) = (to, Some(Form::NeverSealed));
        }
        to != Address::NONE
    }

    fn is_heard(&self, member: Address, since: Instant) -> bool {
        self.swim.last_received(member).is_some_and(|at| at >= since)
    }
}
