//! What a node tells its application about the council.

use super::{LeaseEnd, Term, Version};
use crate::address::Address;
use crate::incarnation::State;
use crate::time::Instant;

/// Who leads, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The address of the elected node; `None` if this node knows of none.
    pub leader: Option<Address>,
    /// Its term, or else the greatest known one. [`Term::token`] returns the fencing token.
    pub term: Term,
    /// Whether the leader has a valid lease.
    pub valid: Validity,
}

impl Leadership {
    /// The fencing token of this node, if it leads and has a valid lease.
    #[must_use]
    pub const fn own_token(&self) -> Option<u64> {
        match self.valid {
            Validity::Yes(_) => Some(self.term.token()),
            Validity::No | Validity::Unknown => None,
        }
    }
}

/// Whether the leader has a valid lease, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// This node leads, and its lease is valid until the given end.
    Yes(LeaseEnd),
    /// This node knows no leader with a valid lease. It may know an elected node that waits for one.
    No,
    /// Another node seems to lead. Only that node itself can tell for certain.
    Unknown,
}

/// A voter, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterStatus {
    /// Its address.
    pub address: Address,
    /// Its node id.
    pub id: u64,
    /// The state of the member at that address, and since when it has it; `None` if there is none.
    pub state: Option<(State, Instant)>,
    /// Whether it is a live member. A member with another id at its address does not count.
    pub is_live: bool,
    /// Whether an election can count on it. The leader knows whether it is ready; other nodes, whether it is live.
    pub is_useful: bool,
    /// When it has last answered this node, and the version on its disk then. The leader asks all the time, and other
    /// voters while they have no leader.
    pub answered: Option<(Instant, Version)>,
}
