//! Nodes that have taken over the addresses of voters.
//!
//! An announcement has the addresses of all voters, but only the leader's node id. So other members may mistake a new
//! node at a voter's address for that voter, and refuse a forced recovery, because enough voters seem to be live. To
//! prevent this, the new node tells them that it is not the voter: see "Forced recovery" in `docs/council.md`.

use super::Announcements;
use super::voter_ids::VoterId;
use crate::address::Address;
use crate::council::{Announcement, NOBODY, Version};
use crate::node::protocols::Protocols;
use crate::time::Instant;

impl Announcements {
    /// Whether this node has taken over the address of an announced voter.
    pub(in crate::node) fn has_taken_over_address<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> bool {
        self.latest.addresses.contains(&protocols.own_address()) && !protocols.council.has_vote()
    }

    /// Begins to tell the members at the other announced addresses that this node has replaced the voter at its
    /// address.
    pub(in crate::node) fn start_telling_voters<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        // If there is a leader, no forced recovery is needed: the leader makes another member a voter.
        if self.known_leader(protocols, now).is_none() {
            self.voters_to_tell = self.latest.addresses.len() as u8;
        }
    }

    /// Returns the next member to tell, and the announcement for it. The `seq` 0 in the announcement says that this
    /// node has replaced the voter at its address.
    pub(super) fn poll_voter_to_tell<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
    ) -> Option<(Address, Announcement)> {
        while self.voters_to_tell > 0 {
            self.voters_to_tell -= 1;
            let address = self.latest.addresses.get(usize::from(self.voters_to_tell));
            let member = address.and_then(|address| protocols.swim.member(*address));
            if let Some(member) = member.filter(|member| member.is_live() && !member.own)
                && self.has_taken_over_address(protocols)
            {
                let mut announcement = protocols.council.memory(protocols.own_address());
                // The term in the record may show that the announced leadership is over.
                let (told, own) = (announcement.id.term, protocols.council.record().term);
                let term = if own.generation() == told.generation() { own } else { told };
                announcement.id = Version { term, seq: 0 };
                return announcement.is_some().then_some((member.address, announcement));
            }
        }
        None
    }

    /// Handles an announcement of the member at `from`. An announcement with `seq` 0 says that this member has replaced
    /// the voter at its address.
    ///
    /// While several nodes are founding a council, a voter without replicated state also announces `seq` 0. So `seq` 0
    /// counts only after the voters have had time to elect a leader.
    pub(super) fn note_replaced_voter<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
    ) {
        let is_of_council = announcement.cluster == self.latest.cluster;
        if !is_of_council || announcement.id.seq != 0 || !self.has_had_time_for_election(now) {
            return;
        }
        let id = protocols.swim.member(from).map(|member| member.id);
        let at = self.latest.addresses.iter().position(|address| *address == from);
        // This node may have mistaken the sender's id for that of the voter.
        if let Some(VoterId { id: voter_id, .. }) = at.and_then(|at| self.ids.get_mut(at))
            && (voter_id.is_none() || *voter_id == id)
        {
            *voter_id = Some(NOBODY);
        }
    }
}
