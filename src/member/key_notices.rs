//! Sends and receives [key notices](crate::wire::key_notice), so that a node with a wrong key can say why nobody answers.

use super::Swim;
use crate::address::Address;
use crate::reject::Reject;
use crate::time::{Duration, Instant};
use crate::wire::{Form, Outgoing, key_notice};

/// A member gets no notice for so long after a datagram that this node has accepted: it may try several keys.
const TIME_WITHOUT_NOTICE: Duration = Duration::from_secs(1);
/// For so long, a node remembers that a key keeps it apart from another one.
const MEMORY: Duration = Duration::from_secs(60);

/// They are no part of [`Swim`], so firmware without a council goes without them.
#[derive(Debug)]
pub(crate) struct KeyNotices {
    /// The node that gets the next notice; `NONE` = none. It asks again if another one takes its place.
    owed: Address,
    /// The last node that has refused this one, and until when that counts.
    refusing: (Address, Instant),
}

impl KeyNotices {
    pub(crate) const NONE: Self =
        Self { owed: Address::NONE, refusing: (Address::NONE, Instant::ZERO) };

    /// See [`Node::refused_for_key`](crate::Node::refused_for_key).
    pub(crate) fn refusing<const N: usize>(&self, swim: &Swim<N>, now: Instant) -> Option<Address> {
        let (address, until) = self.refusing;
        (now < until && !is_heard(swim, address, until - MEMORY)).then_some(address)
    }

    /// Returns whether the datagram is a notice of this cluster.
    pub(crate) fn receive<const N: usize>(
        &mut self,
        swim: &mut Swim<N>,
        now: Instant,
        from: Address,
        bytes: &[u8],
    ) -> bool {
        let is_notice = key_notice::is_notice(bytes) && swim.accept_key_notice(now, from, bytes);
        if is_notice {
            self.refusing = (from, now + MEMORY);
        }
        is_notice
    }

    /// Answers a datagram that membership has rejected, if a key is the reason.
    pub(crate) fn answer_rejected<const N: usize>(
        &mut self,
        swim: &Swim<N>,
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
        if is_about_key && !is_heard(swim, from, now - TIME_WITHOUT_NOTICE) {
            self.owed = from;
        }
    }

    /// Encodes the next notice; `false` if there is none.
    pub(crate) fn encode_next(&mut self, out: &mut Outgoing<'_>) -> bool {
        let to = core::mem::take(&mut self.owed);
        if to != Address::NONE {
            out.builder.clear();
            key_notice::encode(&mut out.builder);
            (out.to, out.form) = (to, Some(Form::NeverSealed));
        }
        to != Address::NONE
    }
}

fn is_heard<const N: usize>(swim: &Swim<N>, member: Address, since: Instant) -> bool {
    swim.last_received(member).is_some_and(|at| at >= since)
}
