//! Voters that have moved to other addresses with their records.
//!
//! The other nodes find such a voter by its id, if it has the tag `voter=keep`. This tag says that no other node uses a
//! copy of the voter's record. A leader needs no tag, because a quorum has elected it at its new address. The rules are
//! in `docs/council.md`, under "Voters that move".

use heapless::Vec;

use super::protocols::{Protocols, is_live};
use crate::address::Address;
use crate::config::has_keep_tag;
use crate::council::{Body, Message, Rule, Voter};
use crate::limits::COUNCIL_PEERS;
use crate::time::Instant;

impl<const N: usize> Protocols<N> {
    /// Tells the council which of its voters have moved. Marks failed members at the former addresses as left, because
    /// the voters are elsewhere. `leader` is the address at which the sender of a heartbeat was elected.
    pub(super) fn follow_moved_voters(&mut self, now: Instant, leader: Option<Address>) {
        let moved = self.council.peers().filter_map(|peer| {
            self.find_moved(&peer.voter, leader).map(|voter| (peer.voter.address, voter))
        });
        let moved: Vec<(Address, Voter), COUNCIL_PEERS> = moved.collect();
        for (former, voter) in &moved {
            self.council.move_voter(voter);
            // A live member at the former address is another node, and must not be marked as left. `forget` marks even
            // a live member if it has the other address family (IPv4 or IPv6) and this node has never heard from it.
            if self.swim.member(*former).is_some_and(|member| !member.is_live()) {
                let _ = self.swim.forget(now, *former);
            }
        }
    }

    /// Tells the council if the sender of a message is a voter that has moved.
    pub(super) fn follow_sender(&mut self, now: Instant, message: &Message) {
        let sender = &message.from;
        if !self.council.is_voter_elsewhere(sender) {
            return;
        }
        if self.swim.member(sender.address).is_some_and(|member| member.id != sender.id) {
            // The member table still has the id of an earlier node at this address. So this node requests the new id.
            // When the voter's next message comes, this node can find the voter.
            self.swim.request_details(sender.address);
        }
        // The machine of a running leader may have another address for a moment. A node that followed it there could
        // commit that address, at which the voter never was. Its state shows where the leader was elected.
        let was_elected_there = match &message.body {
            Body::Append(append) if self.council.follows(Rule::LeaderAtItsAddress) => append
                .state
                .as_ref()
                .is_some_and(|it| it.configuration.voters().any(|it| it == sender)),
            body => matches!(body, Body::Append(_)),
        };
        self.follow_moved_voters(now, was_elected_there.then_some(sender.address));
    }

    /// Finds a voter that has moved, and returns it with its new address. Exactly one live member must have its id.
    /// This member must have [the tag that keeps a vote](has_keep_tag), or be the leader.
    ///
    /// Only a [present id](crate::member::Swim::present_id) counts. If this node reaches a member only through others,
    /// the member table keeps the id and the tags of an earlier node at that address.
    pub(super) fn find_moved(&self, voter: &Voter, leader: Option<Address>) -> Option<Voter> {
        let swim = &self.swim;
        let counts = |address| {
            swim.present_id(address).is_some() || !self.council.follows(Rule::MoveByPresentId)
        };
        if is_live(swim, voter) && counts(voter.address) {
            return None;
        }
        let mut same_id = swim.live_members_with_id(voter.id).filter(|it| counts(it.address));
        let moved = same_id
            .next()
            .filter(|member| has_keep_tag(member.tags) || leader == Some(member.address))?;
        same_id.next().is_none().then_some(Voter { id: voter.id, address: moved.address })
    }
}
