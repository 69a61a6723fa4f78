//! An announcement has the addresses of all voters, but only the leader's node id. A node takes the other ids from its
//! member table, so that it can tell the voters from later nodes at their addresses.

use super::Announcements;
use crate::address::Address;
use crate::council::NOBODY;
use crate::node::protocols::Protocols;

/// What a node knows of an announced voter.
#[derive(Clone, Copy, Debug)]
pub(super) struct VoterId {
    /// `None` = not known yet; [`NOBODY`] = another node has taken over the address.
    pub(super) id: Option<u64>,
    /// The [epoch](crate::Incarnation::epoch) of the member that had this id.
    epoch: u64,
}

impl VoterId {
    pub(super) const UNKNOWN: Self = Self { id: None, epoch: 0 };
}

impl Announcements {
    /// The announced voters with their ids, the leader first.
    pub(in crate::node) fn voters(&self) -> impl Iterator<Item = (Address, Option<u64>)> {
        self.latest.addresses.iter().copied().zip(self.ids.iter().map(|it| it.id))
    }

    /// Adds missing ids from the member table. The id at this node's own address stays unknown, because the voter may
    /// be an earlier node at this address.
    pub(super) fn learn_ids<const N: usize>(&mut self, protocols: &Protocols<N>) {
        for (address, known) in self.latest.addresses.iter().zip(&mut self.ids) {
            if known.id.is_none() {
                *known = present_id(protocols, *address);
            }
        }
    }

    /// The member table may have been out of date when the announcement arrived. If this `member` had started by then,
    /// it takes the place of an earlier node at its address.
    pub(super) fn correct_id<const N: usize>(&mut self, protocols: &Protocols<N>, member: Address) {
        for (address, known) in self.latest.addresses.iter().zip(&mut self.ids) {
            // The leader's id is from the announcement, so it has no epoch.
            if *address == member && known.epoch != 0 && known.id.is_some_and(|id| id != NOBODY) {
                let present = present_id(protocols, member);
                if known.epoch < present.epoch && present.epoch <= self.received_unix_ms {
                    *known = present;
                }
            }
        }
    }
}

#[inline(never)]
fn present_id<const N: usize>(protocols: &Protocols<N>, address: Address) -> VoterId {
    let Some(member) = protocols.swim.member(address).filter(|it| !it.own) else {
        return VoterId::UNKNOWN;
    };
    let id = protocols.swim.present_id(address).filter(|id| *id != NOBODY);
    VoterId { id, epoch: member.incarnation.epoch }
}
