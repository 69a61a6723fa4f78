//! Voters forget their council if the founding claim names another founder. But that founder may be giving its claim to
//! the council just then. The claim then names a council that can never elect a leader, and all nodes would wait for
//! it. So a node finds out whether most voters have forgotten the council, too. If they have not, it asks the voters
//! that it has known for their leader. The section "Ending" of `docs/council.md` has the rules.

use midge::council::Council;
use midge::{Address, Instant, Node};

use crate::council_file::StoredVoters;

pub(super) struct FormerVoters {
    /// The voters of the last council in which this node has had a vote.
    voters: StoredVoters,
    /// Since when most of them are known to have forgotten that council.
    lost_since: Option<Instant>,
    is_lost: bool,
}

impl FormerVoters {
    pub(super) const NONE: Self = Self::restored(StoredVoters::NONE);

    pub(super) const fn restored(voters: StoredVoters) -> Self {
        Self { voters, lost_since: None, is_lost: false }
    }

    /// Call this in each round of the loop.
    pub(super) fn update<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let council = node.council();
        let state = &council.record().state;
        if council.has_vote() {
            self.voters = StoredVoters::of(state.configuration.old_set());
        } else if !has_inferred_end(council) {
            self.voters = StoredVoters::NONE;
        }
        let lease = node.last_lease_of_forgotten_council();
        self.lost_since = lease.map(|_| self.lost_since.unwrap_or(now));
        self.is_lost = self.lost_since.zip(lease).is_some_and(|(at, lease)| now.since(at) >= lease);
    }

    /// Whether the council that this node has forgotten can have no leader any more, and its last lease is over.
    pub(super) const fn is_council_lost(&self) -> bool {
        self.is_lost
    }

    pub(super) fn addresses(&self) -> impl Iterator<Item = Address> {
        self.voters.as_slice().iter().map(|voter| voter.address)
    }

    /// The voters that this node needs after a restart.
    pub(super) fn to_store(&self, council: &Council) -> StoredVoters {
        if has_inferred_end(council) { self.voters } else { StoredVoters::NONE }
    }
}

fn has_inferred_end(council: &Council) -> bool {
    council.ended().is_some_and(|ended| ended.is_inferred())
}
