//! A node that has read in the founding claim that its council has ended tells the voters of that council. They may be
//! unable to read the claim. Section 2.16 of `docs/wire.md` has the rules.

use super::protocols::Protocols;
use crate::address::Address;
use crate::council::EndedCouncil;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// After this time, an operator may have changed the claim.
const TELLING_TIME: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct EndNews {
    /// The former cluster id of this node, and the term that the claim has.
    ended: EndedCouncil,
    until: Instant,
    /// The node that still has to be told; [`Address::NONE`] = there is none.
    to: Address,
}

impl EndNews {
    pub(super) const NONE: Self =
        Self { ended: EndedCouncil::NONE, until: Instant::ZERO, to: Address::NONE };

    /// This node has just forgotten that council, whose leader it tells first.
    pub(super) fn new(now: Instant, ended: EndedCouncil, leader: Option<Address>) -> Self {
        Self { ended, until: now + TELLING_TIME, to: leader.unwrap_or(Address::NONE) }
    }

    /// Notes that a node has spoken for the council with this cluster id.
    pub(super) fn note_voter(&mut self, now: Instant, voter: Address, cluster: u64) {
        if cluster == self.ended.cluster && now < self.until {
            self.to = voter;
        }
    }

    /// Encodes the news; returns `false` if nobody has to be told.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let to = core::mem::replace(&mut self.to, Address::NONE);
        to != Address::NONE
            && to != protocols.own_address()
            && protocols.swim.start_datagram(&to, out)
            && leader::encode_ended(&self.ended, &mut out.builder)
    }
}
