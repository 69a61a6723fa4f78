//! What the policy reads from membership.

use super::message::Standing;
use crate::address::Address;
use crate::member::{Member, State, Swim};
use crate::names::tag;
use crate::record::configuration::Voter;
use crate::time::Duration;
use crate::wire::crc_32c;

/// The tag that shows that a job for the leader waits or runs on a node: see [`Standing::Job`].
pub const JOB_TAG: &str = "leader-job=yes";

/// A job sets [`JOB_TAG`] once it has waited or run for this long. So a job that ends or crashes at once does not move
/// the leadership.
pub const JOB_TAG_DELAY: Duration = Duration::from_secs(2);

/// The protocol that has brought this version of the council.
const COUNCIL_PROTOCOL: u8 = 4;

/// Whether the member lacks the tag `voter=never`.
#[must_use]
pub fn may_vote(member: &Member<'_>) -> bool {
    tag(member.tags, "voter") != Some("never")
}

pub(super) fn standing(member: &Member<'_>) -> Standing {
    if member.tags.split(',').any(|it| it == JOB_TAG) {
        Standing::Job
    } else if member.refuses_locks() {
        Standing::Plain
    } else {
        Standing::Locks
    }
}

/// A number for the tag `zone`. All members without the tag are in one zone.
pub(super) fn zone(member: &Member<'_>) -> u32 {
    crc_32c(tag(member.tags, "zone").unwrap_or_default().as_bytes())
}

/// What the policy asks membership.
impl<const N: usize> Swim<N> {
    /// The member that is this voter, or may be: the id of a member is unknown until it has sent its details. Rule 11:
    /// if no member is alive with that id at the voter's address, a live one elsewhere counts.
    pub(crate) fn member_of(&self, voter: &Voter) -> Option<Member<'_>> {
        let has_id = self.present_id(voter.address).is_none_or(|id| id == voter.id);
        let there = self.member(voter.address).filter(|_| has_id);
        if there.is_some_and(|it| it.state == State::Alive) {
            return there;
        }
        self.live_members_with_id(voter.id).max_by_key(|it| it.state == State::Alive).or(there)
    }

    /// Whether this voter is a live member.
    pub(crate) fn is_voter_live(&self, voter: &Voter) -> bool {
        self.member_of(voter).is_some_and(|it| it.is_live())
    }

    /// The other live members that may vote in this version of the council.
    pub(super) fn possible_voters(&self) -> impl Iterator<Item = Member<'_>> {
        self.live_peers().filter(|it| may_vote(it) && !self.lacks(it.address, COUNCIL_PROTOCOL))
    }

    /// Those of them that have not said that they stop or leave.
    pub(super) fn staying_voters(&self) -> impl Iterator<Item = Member<'_>> {
        self.possible_voters().filter(|it| !self.is_going(it.address))
    }

    /// A live member that may vote, and speaks another version of the council. It may have a leader that this node
    /// cannot hear of.
    pub(super) fn foreign_voter(&self) -> Option<Address> {
        let mut foreign = self.live_peers().filter(|it| self.lacks(it.address, COUNCIL_PROTOCOL));
        foreign.find(may_vote).map(|it| it.address)
    }

    /// Draws 64 bits that no other node can guess, and that are not 0.
    pub(crate) fn draw_id(&mut self) -> u64 {
        let [high, low] = [(); 2].map(|()| u64::from(u32::from_le_bytes(self.draw_token().0)));
        (high << 32 | low).max(1)
    }
}
