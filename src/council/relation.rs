//! How two councils are related.
//!
//! The upper 32 bits of a council's cluster id are its origin. A forced recovery keeps the origin, replaces the lower
//! 32 bits by random ones, and raises the generation. `docs/council.md` says what nodes do in each relation.

use core::cmp::Ordering;

use super::term::{Term, Version};

/// How another council is related to a node's own council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// Both are the same council. [`Council::relation_to`](super::Council::relation_to) also returns this if the node
    /// has no council yet.
    Same,
    /// The other council has replaced the node's council, for example by a forced recovery.
    Successor,
    /// The node's council has replaced the other council.
    Predecessor,
    /// Both councils were recovered from the same one. If both have a leader, the council with the greater cluster id
    /// replaces the other one.
    Rival,
    /// The two councils were founded separately.
    Unrelated,
}

/// What is known of a council whose voters are lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostCouncil {
    /// Its cluster id.
    pub cluster: u64,
    /// The last known version of its replicated state.
    pub id: Version,
    /// The longest [promise](super::promise) that its voters could make, in milliseconds.
    pub promise_ms: u32,
}

pub(super) const fn origin(cluster: u64) -> u64 {
    cluster >> 32
}

/// Whether the council with this cluster id comes from a forced recovery. The lower half of the id is 0 until then.
#[must_use]
pub const fn is_recovered(cluster: u64) -> bool {
    cluster as u32 != 0
}

/// How the council `other` is related to the council `own`. Each argument has the cluster id and the term of a council.
/// Of the term, only the generation counts.
#[must_use]
pub fn relation(own: (u64, Term), other: (u64, Term)) -> Relation {
    if own.0 == other.0 {
        return Relation::Same;
    }
    if origin(own.0) != origin(other.0) {
        return Relation::Unrelated;
    }
    match other.1.generation().cmp(&own.1.generation()) {
        Ordering::Greater => Relation::Successor,
        Ordering::Less => Relation::Predecessor,
        Ordering::Equal => Relation::Rival,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origin_and_generation_decide_the_relation() {
        let term = |generation: u64| Term::from_token(generation << 40 | 7).unwrap();
        let own = (5 << 32 | 6, term(2));
        for (cluster, generation, expected) in [
            (5 << 32 | 6, 2, Relation::Same),
            (5 << 32 | 7, 3, Relation::Successor),
            (5 << 32, 0, Relation::Predecessor),
            (5 << 32 | 7, 2, Relation::Rival),
            (6 << 32 | 6, 3, Relation::Unrelated),
        ] {
            assert_eq!(relation(own, (cluster, term(generation))), expected);
        }
    }
}
