//! The council announcement: the summary of a council that gossip carries to all members.

use heapless::Vec;

use super::record::Record;
use super::relation::LostCouncil;
use super::replicated::State;
use super::term::{NOBODY, Term, Version};
use crate::address::Address;
use crate::limits::BEACON_ADDRESSES;

/// A leader announces each version of the replicated state that it has committed. Members keep the announcement with
/// the greatest version.
///
/// A member that knows no leader announces the council that it remembers, so that no node founds a second council.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Announcement {
    /// The council's cluster id; 0 = no council is known.
    pub cluster: u64,
    /// The leader's node id; [`NOBODY`] = the announcement names no leader. The id shows whether another node has taken
    /// over the leader's address.
    pub leader_id: u64,
    /// The version of the replicated state. If the announcement names a leader, this version is of the leader's term.
    pub id: Version,
    /// The longest [promise](super::promise) that a voter makes to a leader, in milliseconds; 0 = a node is about to
    /// found the council.
    pub promise_ms: u32,
    /// The leader's address, then those of the other voters. While voters change, the list has both the old and the new
    /// voters. If the announcement names no leader, the only address is that of the member that made it.
    pub addresses: Vec<Address, BEACON_ADDRESSES>,
}

impl Announcement {
    /// No council is known.
    pub const NONE: Self = Self {
        cluster: 0,
        leader_id: NOBODY,
        id: Version::ZERO,
        promise_ms: 0,
        addresses: Vec::new(),
    };

    /// The `seq` of a final intention, and that of its withdrawal. Other intentions have 0.
    pub(crate) const FINAL_INTENTION: u64 = 1;
    pub(crate) const WITHDRAWAL: u64 = 2;

    /// Whether this announces a council, or the intention to found one.
    #[must_use]
    pub const fn is_some(&self) -> bool {
        self.cluster != 0
    }

    /// Whether a node announces only that it is about to found the council.
    pub(crate) const fn is_intention(&self) -> bool {
        self.promise_ms == 0
    }

    /// Whether a node may found the council without another message to the receiver of this announcement.
    pub(crate) const fn is_final_intention(&self) -> bool {
        self.is_intention() && self.id.seq == Self::FINAL_INTENTION
    }

    /// Whether a node has given up its final intention, and has founded nothing.
    pub(crate) const fn is_withdrawal(&self) -> bool {
        self.is_intention() && self.id.seq == Self::WITHDRAWAL
    }

    /// The leader's address.
    #[must_use]
    #[inline(never)]
    pub fn leader(&self) -> Option<Address> {
        self.addresses.first().copied().filter(|_| self.leader_id != NOBODY)
    }

    /// The announcement of a node that knows no leader. It is made from the node's record and its address `own`.
    /// Returns [`NONE`](Self::NONE) if the node is in no council.
    pub(crate) fn of_record(record: &Record, own: Address) -> Self {
        let State { id, configuration, constants, .. } = &record.state;
        // A founder is in no council until the council has its first version.
        let is_founding = id.term == Term::ZERO && !configuration.is_empty();
        if record.cluster == 0 || record.term == Term::ZERO || is_founding {
            return Self::NONE;
        }
        Self {
            cluster: record.cluster,
            leader_id: NOBODY,
            // A node without replicated state knows no version of the council, only a term.
            id: if id.term == Term::ZERO { Version { term: record.term, seq: 0 } } else { *id },
            promise_ms: constants.promise_ms,
            addresses: core::iter::once(own).collect(),
        }
    }

    /// What a node has to know to recover this council when its voters are lost.
    #[must_use]
    pub const fn lost_council(&self) -> LostCouncil {
        LostCouncil { cluster: self.cluster, id: self.id, promise_ms: self.promise_ms }
    }
}
