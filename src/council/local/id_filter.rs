//! A set of node ids that has a fixed size, however many ids it holds.

use crate::rng::mix;

/// A hash of each id chooses one of `64 * WORDS` bits. So the set also contains each other id with the same bit.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IdFilter<const WORDS: usize>([u64; WORDS]);

impl<const WORDS: usize> IdFilter<WORDS> {
    pub(super) const EMPTY: Self = Self([0; _]);

    pub(super) fn insert(&mut self, id: u64) {
        let (at, bit) = Self::place(id);
        self.0[at] |= bit;
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        let (at, bit) = Self::place(id);
        self.0[at] & bit != 0
    }

    /// How many ids were inserted. Those with the same bit count once.
    pub(super) fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// The index of the word that has the bit of this id, and a mask.
    fn place(id: u64) -> (usize, u64) {
        let hash = mix(id);
        (hash as usize % WORDS, 1 << (hash >> 58))
    }
}
