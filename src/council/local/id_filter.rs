//! A set of node ids that has a fixed size, however many ids it holds.

use crate::rng::mix;

/// A hash of each id chooses two of `64 * WORDS` bits. So the set also contains each other id whose bits are both set.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct IdFilter<const WORDS: usize>([u64; WORDS]);

impl<const WORDS: usize> IdFilter<WORDS> {
    pub(super) const EMPTY: Self = Self([0; _]);

    pub(super) fn insert(&mut self, id: u64) {
        for (at, bit) in Self::places(id) {
            self.0[at] |= bit;
        }
    }

    pub(super) fn contains(&self, id: u64) -> bool {
        Self::places(id).into_iter().all(|(at, bit)| self.0[at] & bit != 0)
    }

    /// How many ids were inserted. The result is too low if they share bits.
    pub(super) fn count(&self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum::<u32>().div_ceil(2)
    }

    /// For each bit of this id: the index of its word, and a mask.
    fn places(id: u64) -> [(usize, u64); 2] {
        let hash = mix(id);
        [hash as u32, (hash >> 32) as u32].map(|half| (half as usize % WORDS, 1 << (half >> 26)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_ids_hardly_hide_others() {
        let mut filter = IdFilter::<8>::EMPTY;
        (1..=3).for_each(|id| filter.insert(id));
        assert!((1..=3).all(|id| filter.contains(id)));
        assert_eq!(filter.count(), 3);
        // The chance is (6 / 512)^2 for each, so about 14 are expected.
        assert!((4..100_004).filter(|id| filter.contains(*id)).count() < 30);
    }
}
