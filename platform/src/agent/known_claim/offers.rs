//! A node *offers* its id for the claim. It may then join another founder's council, while the entry still names it.

use midge::council::{Council, Version};
use midge::{Instant, Node};

use super::{KnownClaim, Standing};
use crate::council_file::Offer;

impl KnownClaim {
    /// The program begins to write this id of this node.
    pub(in crate::agent) const fn note_offer(&mut self, id: u64) {
        if id != self.offered_id && !self.only_gives {
            self.former_offered_id = self.offered_id;
        }
        (self.offered_id, self.only_gives) = (id, false);
    }

    pub(in crate::agent) const fn restore_offer(&mut self, offer: Offer) {
        (self.offered_id, self.only_gives) = (offer.id, offer.only_gives);
    }

    /// Call this in each round of the loop. An id that has founded a council is no unused offer, whatever happens
    /// later.
    pub(in crate::agent) fn note_council(&mut self, council: &Council) {
        // Until its first commit, a founder may give its council up.
        if council.has_claimant(self.offered_id) && council.committed() != Version::ZERO {
            self.offered_id = 0;
        }
    }

    /// Whether the entry names this node, which has joined `council` instead of founding one. If the program has not
    /// answered since the offer, the entry may do so.
    pub(in crate::agent) fn may_be_unused(&self, council: &Council, has_answered: bool) -> bool {
        let founder = if has_answered { self.entry.founder } else { self.offered_id };
        council.claimant().is_some()
            && self.is_unused_offer(founder, council)
            && self.standing != Standing::Unrepaired
    }

    /// What this node has offered before it joined its council. The node stores it, because the entry may name it.
    pub(in crate::agent) fn offer_to_store<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
    ) -> Offer {
        let council = node.council();
        if council.claimant().is_none() || !self.is_unused_offer(self.offered_id, council) {
            return Offer::NONE;
        }
        let only_gives = self.only_gives || node.has_first_release_voter(now);
        Offer { id: self.offered_id, only_gives }
    }

    /// Whether this node may give up a council without a leader, and found the next one: the entry names this node.
    pub(super) fn may_found_instead(&self, council: &Council) -> bool {
        council.claimant().is_some()
            && self.is_unused_offer(self.entry.founder, council)
            && !self.only_gives
    }

    /// Whether `founder` is the id that this node has offered, and `council` has another founder.
    pub(super) fn is_unused_offer(&self, founder: u64, council: &Council) -> bool {
        founder != 0 && founder == self.offered_id && !council.has_claimant(founder)
    }
}
