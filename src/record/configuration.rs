//! The configuration: the set of voters. While the voters change, there are two sets, the old and the new one (section
//! 4.3 of the Raft dissertation).

use heapless::Vec;
use serde::{Deserialize, Serialize};

use super::term::NOBODY;
use crate::address::Address;
use crate::limits::VOTERS;

/// One voter. Votes count by id; the address only says where the voter was last seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Voter {
    /// Its node id.
    #[serde(with = "crate::wire::fixed")]
    pub id: u64,
    /// Its address.
    pub address: Address,
}

impl Voter {
    /// Stands for no node.
    pub(crate) const NONE: Self = Self { id: NOBODY, address: Address::NONE };
}

/// A set of voters, at most 7.
pub type Voters = Vec<Voter, VOTERS>;

/// The voters. While they change, a decision needs a majority of the old voters and a majority of the new ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Configuration {
    /// The voters; while they change, the old ones.
    pub old: Voters,
    /// The new voters; empty unless the voters are changing.
    pub new: Voters,
}

impl Configuration {
    /// No voters: the configuration of a node that belongs to no council.
    pub const EMPTY: Self = Self::of(Vec::new());

    /// The configuration with one set of voters.
    #[must_use]
    pub const fn of(voters: Voters) -> Self {
        Self { old: voters, new: Vec::new() }
    }

    /// Whether there are no voters.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.old.is_empty() && self.new.is_empty()
    }

    /// Whether the voters are changing.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.new.is_empty()
    }

    /// The old and the new voters. A voter that is in both sets occurs once.
    pub fn voters(&self) -> impl Iterator<Item = &Voter> {
        self.old.iter().chain(self.new.iter().filter(|new| !contains(&self.old, new.id)))
    }

    /// Whether the node with this id is a voter, old or new.
    #[must_use]
    pub fn contains(&self, id: u64) -> bool {
        contains(&self.old, id) || contains(&self.new, id)
    }

    /// Whether the voters that agree are a majority of each set.
    #[must_use]
    pub fn has_quorum(&self, agrees: &dyn Fn(&Voter) -> bool) -> bool {
        is_majority(&self.old, agrees) && (!self.is_joint() || is_majority(&self.new, agrees))
    }

    /// Whether each voter has an id and an address, and occurs once in its set.
    pub(crate) fn is_valid(&self) -> bool {
        let is_valid = |set: &Voters| {
            set.iter().enumerate().all(|(at, it)| {
                it.id != NOBODY && it.address.is_usable() && !contains(&set[..at], it.id)
            })
        };
        is_valid(&self.old) && is_valid(&self.new) && (!self.old.is_empty() || self.new.is_empty())
    }
}

pub(crate) fn contains(set: &[Voter], id: u64) -> bool {
    set.iter().any(|voter| voter.id == id)
}

pub(crate) fn is_majority(set: &[Voter], agrees: &dyn Fn(&Voter) -> bool) -> bool {
    2 * set.iter().filter(|voter| agrees(voter)).count() > set.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(old: &[u64], new: &[u64]) -> Configuration {
        let voter = |id: &u64| Voter { id: *id, address: Address::v4([10, 0, 0, *id as u8], 1) };
        Configuration { old: old.iter().map(voter).collect(), new: new.iter().map(voter).collect() }
    }

    #[test]
    fn quorums_of_consecutive_configurations_share_a_voter() {
        let [old, joint, new] =
            [of(&[1, 2, 3], &[]), of(&[1, 2, 3], &[3, 4, 5]), of(&[3, 4, 5], &[])];
        for (a, b) in [(&old, &old), (&old, &joint), (&joint, &joint), (&joint, &new)] {
            for ours in 0..1u32 << 6 {
                let both = a.has_quorum(&|it| ours & 1 << it.id != 0)
                    && b.has_quorum(&|it| ours & 1 << it.id == 0);
                assert!(!both);
            }
        }
        assert!(joint.has_quorum(&|it| matches!(it.id, 2..=4)));
        assert!(!Configuration::EMPTY.has_quorum(&|_| true));
    }

    #[test]
    fn repeated_or_nameless_voters_are_invalid() {
        assert!(of(&[1, 2, 3], &[3]).is_valid());
        for invalid in [of(&[1, 1], &[]), of(&[1], &[2, 2]), of(&[0], &[]), of(&[], &[1])] {
            assert!(!invalid.is_valid());
        }
    }

    #[test]
    fn each_voter_is_listed_once() {
        assert!(of(&[1, 2, 3], &[2, 3, 4]).voters().map(|it| it.id).eq(1..=4));
    }
}
