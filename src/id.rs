//! The id of a node.

use core::fmt;
use core::num::NonZeroU64;

use crate::siphash::{last_word, siphash_1_3};

/// The id of a node. It is random, and never 0, because 0 means no id.
///
/// A node keeps its id in the [record](crate::council::Record) on its disk. Without a record, the node gets a new id at
/// each start. If a disk was copied, two live members can have the same id. Then one of them takes a new id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(NonZeroU64);

impl NodeId {
    /// Returns the id with this number, or `None` for 0.
    #[must_use]
    pub const fn new(id: u64) -> Option<Self> {
        match NonZeroU64::new(id) {
            Some(id) => Some(Self(id)),
            None => None,
        }
    }

    /// Makes a new id from 64 random bits.
    pub const fn from_random(random: u64) -> Self {
        match NonZeroU64::new(random) {
            Some(id) => Self(id),
            None => Self(NonZeroU64::MIN),
        }
    }

    /// Makes a new id from the entropy that a node starts with. The id is a hash, because other nodes see the id but
    /// must not learn the entropy.
    pub(crate) fn from_entropy(entropy: &[u8; 32]) -> Self {
        let (words, _) = entropy.as_chunks::<8>();
        let [a, b, c, d] = [0, 1, 2, 3].map(|at| u64::from_le_bytes(words[at]));
        Self::from_random(siphash_1_3((a, b), &[c, d], last_word(16, 0)))
    }

    /// The id as a number.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0.get()
    }
}

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_of_entropy_changes_the_id() {
        let mut ids = [NodeId::from_entropy(&[0; 32]); 33];
        for (at, id) in ids.iter_mut().skip(1).enumerate() {
            let mut entropy = [0; 32];
            entropy[at] = 1;
            *id = NodeId::from_entropy(&entropy);
        }
        for (at, id) in ids.iter().enumerate() {
            assert!(!ids[..at].contains(id));
        }
    }
}
