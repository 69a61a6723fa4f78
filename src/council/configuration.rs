//! The configuration: the set of voters. While the voters change, there are two sets: the old and the new voters. See
//! section 4.3 of the Raft dissertation.

use heapless::Vec;

use super::term::NOBODY;
use crate::address::Address;
use crate::limits::{COUNCIL_PEERS, VOTERS};

/// One voter: the node with this id at this address. A voter can [move](super::Council::move_voter) to another address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Voter {
    /// Its node id.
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
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Configuration {
    old: Voters,
    new: Voters,
}

impl Configuration {
    /// No voters: the configuration of a node that belongs to no council.
    pub const EMPTY: Self = Self { old: Vec::new(), new: Vec::new() };

    /// The configuration with one set of voters.
    pub const fn of(voters: Voters) -> Self {
        Self { old: voters, new: Vec::new() }
    }

    /// The joint configuration for the change from these voters to the voters `new`. `None` if the voters are already
    /// changing, or if one of the sets is empty.
    #[must_use]
    pub fn joint(&self, new: &Voters) -> Option<Self> {
        if self.is_joint() || new.is_empty() || self.old.is_empty() {
            return None;
        }
        Some(Self { old: self.old.clone(), new: new.clone() })
    }

    /// The configuration with only the old voters.
    #[must_use]
    pub fn only_old(&self) -> Self {
        Self::of(self.old.clone())
    }

    /// The configuration with these sets. `new` is empty unless the voters are changing. Returns `None` in these cases:
    ///
    /// - `new` has voters, but `old` has none.
    /// - A voter has no id (0), or occurs twice in one set.
    /// - A voter has different addresses in the two sets.
    pub fn from_parts(old: Voters, new: Voters) -> Option<Self> {
        let configuration = Self { old, new };
        configuration.is_sound().then_some(configuration)
    }

    /// Both sets, for a decoder that fills them in. After that, the decoder has to check [`is_sound`](Self::is_sound).
    pub(crate) const fn sets_mut(&mut self) -> [&mut Voters; 2] {
        [&mut self.old, &mut self.new]
    }

    /// Whether [`from_parts`](Self::from_parts) accepts these sets.
    pub(crate) fn is_sound(&self) -> bool {
        let sound = |set: &Voters, other: &Voters| {
            set.iter().enumerate().all(|(at, voter)| {
                let same = |v: &&Voter| v.id == voter.id;
                set.iter().take(at).find(same).is_none()
                    && other.iter().find(same).is_none_or(|v| v == voter)
                    && voter.id != NOBODY
            })
        };
        sound(&self.old, &self.new)
            && sound(&self.new, &self.old)
            && (!self.old.is_empty() || self.new.is_empty())
    }

    /// Stores the address of a voter in each set that contains the voter.
    pub(super) fn relocate(&mut self, voter: &Voter) {
        let known = self.old.iter_mut().chain(&mut self.new).filter(|known| known.id == voter.id);
        known.for_each(|known| known.address = voter.address);
    }

    /// The voters; while they change, the old ones.
    pub const fn old_set(&self) -> &Voters {
        &self.old
    }

    /// The new voters; empty unless the voters are changing.
    pub const fn new_set(&self) -> &Voters {
        &self.new
    }

    /// Whether the voters are changing.
    pub fn is_joint(&self) -> bool {
        !self.new.is_empty()
    }

    /// Whether there are no voters.
    pub fn is_empty(&self) -> bool {
        self.old.is_empty()
    }

    /// The old and the new voters. A voter that is in both sets occurs once.
    pub fn voters(&self) -> impl Iterator<Item = &Voter> {
        (0..self.old.len() + self.new.len()).filter_map(|at| self.voter(at))
    }

    /// The voter with the index `at`: the old voters come first, then the new ones. `None` for a new voter that is also
    /// an old one, so that [`voters`](Self::voters) returns this voter only once.
    #[inline(never)]
    fn voter(&self, at: usize) -> Option<&Voter> {
        let Some(at) = at.checked_sub(self.old.len()) else { return self.old.get(at) };
        self.new.get(at).filter(|new| self.old.iter().all(|old| old.id != new.id))
    }

    /// Whether the node with this id is a voter, old or new.
    pub fn contains(&self, id: u64) -> bool {
        self.voters().any(|v| v.id == id)
    }

    /// Whether a quorum agrees (rule 3 of `docs/council.md`). A quorum is a majority of the voters. While the voters
    /// change, it is a majority of the old voters and a majority of the new ones.
    #[must_use]
    pub fn has_quorum(&self, agrees: &dyn Fn(u64) -> bool) -> bool {
        is_majority(&self.old, agrees) && (!self.is_joint() || is_majority(&self.new, agrees))
    }

    /// Whether the voters that `count` are a quorum.
    pub(crate) fn has_quorum_of(&self, counts: &dyn Fn(&Voter) -> bool) -> bool {
        self.has_quorum(&|id| self.voters().any(|it| it.id == id && counts(it)))
    }

    /// Whether a majority of the old voters agrees, or a majority of the new ones. In a joint configuration, this is
    /// less than a quorum.
    pub(crate) fn has_majority_of_one_set(&self, agrees: &dyn Fn(u64) -> bool) -> bool {
        is_majority(&self.old, agrees) || is_majority(&self.new, agrees)
    }

    /// The greatest value that a quorum has reached; `None` without voters. `of` returns the value of a voter. For
    /// example, if three voters have the values 10, 20 and 30, the result is 20.
    #[must_use]
    pub fn quorum_value<T: Ord + Copy>(&self, of: impl Fn(u64) -> T) -> Option<T> {
        let old = majority_value(&self.old, &of);
        if self.is_joint() { old.min(majority_value(&self.new, &of)) } else { old }
    }
}

/// The greatest value that a majority of this set has reached; `None` if the set is empty.
pub(super) fn majority_value<T: Ord + Copy>(set: &Voters, of: &impl Fn(u64) -> T) -> Option<T> {
    let values: Vec<T, VOTERS> = set.iter().map(|voter| of(voter.id)).collect();
    let is_reached = |value: &T| are_most(values.iter().filter(|it| *it >= value).count(), set);
    values.iter().copied().filter(is_reached).max()
}

pub(super) fn is_majority(set: &Voters, agrees: &dyn Fn(u64) -> bool) -> bool {
    are_most(set.iter().filter(|voter| agrees(voter.id)).count(), set)
}

/// Whether so many voters are a majority of the `set`.
pub(crate) const fn are_most<T>(count: usize, set: &[T]) -> bool {
    count >= majority_of(set.len())
}

/// The smallest majority of so many voters.
pub(crate) const fn majority_of(voters: usize) -> usize {
    voters / 2 + 1
}

// The list of peers has room for all voters of a joint configuration.
const _: () = assert!(2 * VOTERS <= COUNCIL_PEERS);

#[cfg(test)]
mod tests {
    use super::*;

    fn set(ids: &[u64]) -> Voters {
        ids.iter()
            .map(|id| Voter { id: *id, address: Address::v4([10, 0, 0, *id as u8], 1) })
            .collect()
    }

    fn has_quorum(configuration: &Configuration, agrees: impl Fn(u64) -> bool) -> bool {
        configuration.has_quorum(&agrees)
    }

    /// Whether a majority of these voters agrees. Bit `n` of `yes` is set if the voter with the id `n` agrees.
    fn is_majority(ids: &[u64], yes: u32) -> bool {
        let agree = ids.iter().filter(|id| yes & 1 << **id != 0).count();
        agree > ids.len() - agree
    }

    #[test]
    fn quorums_are_majorities_of_both_sets() {
        let sets: [&[u64]; 6] =
            [&[1], &[1, 2, 3], &[3, 4, 5], &[4, 5, 6], &[1, 2, 3, 4, 5], &[2, 4]];
        for old in sets {
            for new in sets.into_iter().chain([&[][..]]) {
                let configuration = Configuration::from_parts(set(old), set(new)).unwrap();
                for yes in 0..1u32 << 7 {
                    let expected =
                        is_majority(old, yes) && (new.is_empty() || is_majority(new, yes));
                    let agrees = |id: u64| yes & 1 << id != 0;
                    assert_eq!(has_quorum(&configuration, agrees), expected);
                    assert_eq!(configuration.quorum_value(agrees), Some(expected));
                }
            }
        }
    }

    #[test]
    fn quorums_of_consecutive_configurations_share_a_voter() {
        let old = Configuration::of(set(&[1, 2, 3]));
        let joint = old.joint(&set(&[3, 4, 5])).unwrap();
        let new = Configuration::of(set(&[3, 4, 5]));
        for (a, b) in [(&old, &joint), (&joint, &joint), (&joint, &new)] {
            for ours in 0..1u32 << 6 {
                for theirs in 0..1u32 << 6 {
                    let both = has_quorum(a, |id| ours & 1 << id != 0)
                        && has_quorum(b, |id| theirs & 1 << id != 0);
                    assert!(!both || ours & theirs != 0);
                }
            }
        }
    }

    #[test]
    fn quorum_value_is_the_greatest_that_a_majority_of_each_set_has_reached() {
        let configuration = Configuration::of(set(&[1, 2, 3]));
        assert_eq!(configuration.quorum_value(|id| id * 10), Some(20));
        let joint = configuration.joint(&set(&[1])).unwrap();
        assert_eq!(joint.quorum_value(|id| id * 10), Some(10));
        assert_eq!(Configuration::EMPTY.quorum_value(|id| id), None);
        assert!(!has_quorum(&Configuration::EMPTY, |_| true));
    }

    #[test]
    fn unsound_sets_of_voters_make_no_configuration() {
        assert!(Configuration::from_parts(set(&[1, 1]), Voters::new()).is_none());
        assert!(Configuration::from_parts(set(&[0]), Voters::new()).is_none());
        assert!(Configuration::from_parts(Voters::new(), set(&[1])).is_none());
        let mut moved = set(&[1]);
        moved[0].address = Address::v4([10, 0, 0, 9], 1);
        assert!(Configuration::from_parts(set(&[1]), moved).is_none());
        assert!(Configuration::of(set(&[1])).joint(&Voters::new()).is_none());
    }

    #[test]
    fn each_voter_is_listed_once() {
        let joint = Configuration::of(set(&[1, 2, 3])).joint(&set(&[2, 3, 4])).unwrap();
        let ids: std::vec::Vec<u64> = joint.voters().map(|v| v.id).collect();
        assert_eq!(ids, [1, 2, 3, 4]);
        assert!(joint.contains(4) && !joint.contains(5));
    }
}
