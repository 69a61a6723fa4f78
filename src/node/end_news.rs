//! A node that has read in the founding claim that its council has ended tells the voters of that council. They may be
//! unable to read the claim. Section 2.16 of `docs/wire.md` has the rules.

use heapless::Vec;

use super::protocols::Protocols;
use crate::address::Address;
use crate::council::EndedCouncil;
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// After this time, an operator may have changed the claim.
const TELLING_TIME: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct EndNews {
    /// The former cluster id of this node, and the term that the claim has.
    ended: EndedCouncil,
    until: Instant,
    /// The nodes that still have to be told.
    to: Vec<Address, COUNCIL_PEERS>,
}

impl EndNews {
    pub(super) const NONE: Self =
        Self { ended: EndedCouncil::NONE, until: Instant::ZERO, to: Vec::new() };

    /// This node forgets that council, and tells these voters at once.
    pub(super) fn new(
        now: Instant,
        ended: EndedCouncil,
        voters: impl Iterator<Item = Address>,
    ) -> Self {
        let mut news = Self { ended, until: now + TELLING_TIME, ..Self::NONE };
        voters.for_each(|voter| news.note_voter(now, voter, ended.cluster));
        news
    }

    /// Notes that a node has spoken for the council with this cluster id.
    pub(super) fn note_voter(&mut self, now: Instant, voter: Address, cluster: u64) {
        if cluster == self.ended.cluster && now < self.until && !self.to.contains(&voter) {
            // If there is no room, that node is told when it speaks again.
            let _ = self.to.push(voter);
        }
    }

    /// Encodes the news; returns `false` if nobody has to be told.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let own = protocols.own_address();
        self.to.retain(|to| *to != own);
        self.to.pop().is_some_and(|to| {
            protocols.swim.start_datagram(&to, out)
                && leader::encode_ended(&self.ended, &mut out.builder)
        })
    }
}
