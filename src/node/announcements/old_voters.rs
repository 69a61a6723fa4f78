//! A voter of the first release confirms no leader, but refuses pre-votes while it hears one. It also refuses them for
//! other reasons, such as a missing clock. It would grant one to the leader that it hears, and stores nothing
//! for a pre-vote. So a voter that was refused asks again in the name of the announced leader, to tell these cases
//! apart.

use super::Announcements;
use crate::council::{Body, Message, Voter};
use crate::node::protocols::Protocols;
use crate::wire::{Outgoing, council as codec};

impl Announcements {
    /// Notes an answer to a pre-vote. Returns `true` if that was for the announced leader, and not for this node.
    pub(in crate::node) fn note_pre_voted<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        message: &Message,
    ) -> bool {
        let Body::PreVoted { granted, .. } = message.body else { return false };
        let Protocols { council, swim, .. } = protocols;
        if message.cluster != self.latest.cluster || !swim.runs_first_release(message.from.address)
        {
            return false;
        }
        if message.to.id == council.me().id {
            if !granted && self.confirmation.is_unanswered() {
                self.refuser = message.from;
            }
            return false;
        }
        let is_for_leader = message.to.id == self.latest.leader_id;
        if is_for_leader && granted {
            self.confirmation.note_refusal();
        }
        is_for_leader
    }

    /// Encodes the pre-vote in the name of the leader; returns `false` if none is due.
    pub(in crate::node) fn encode_pre_vote_for_leader<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let to = core::mem::replace(&mut self.refuser, Voter::NONE);
        if to == Voter::NONE || self.live_leader(protocols).is_none_or(|it| it == to.address) {
            return false;
        }
        let record = protocols.council.record();
        let message = Message {
            cluster: record.cluster,
            from: Voter { id: self.latest.leader_id, address: protocols.own_address() },
            to,
            term: record.term.next(),
            body: Body::PreVote { id: record.state.id },
        };
        protocols.swim.start_datagram(&to.address, out) && codec::encode(&message, &mut out.builder)
    }
}
