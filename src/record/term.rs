//! Each council has a [`CouncilId`], each leadership a [`Term`], and each replicated state a [`Version`].

use core::cmp::Reverse;

use serde::{Deserialize, Serialize};

/// Stands for "no node" in place of a node id. No node has this id.
pub const NOBODY: u64 = 0;

/// The name of a council. A founding, a forced recovery and a takeover of the claim each make a new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct CouncilId {
    /// One more than that of the council which this one has replaced.
    pub recoveries: u32,
    /// The Unix time of the founding in seconds, and then 32 random bits; 0 = no council.
    #[serde(with = "crate::wire::fixed")]
    pub id: u64,
}

impl CouncilId {
    /// No council.
    pub const NONE: Self = Self { recoveries: 0, id: 0 };

    /// Whether this names a council.
    #[must_use]
    pub const fn is_some(self) -> bool {
        self.id != 0
    }

    /// Rule 10: whether this council comes first.
    #[must_use]
    pub(crate) fn precedes(self, other: Self) -> bool {
        (self.recoveries, Reverse(self.id)) > (other.recoveries, Reverse(other.id))
    }

    /// The recoveries of a council that replaces this one.
    pub(crate) const fn next_recoveries(self) -> u32 {
        self.recoveries.saturating_add(self.is_some() as u32)
    }
}

/// A term is `upper * 2^40 + number`.
const NUMBER_BITS: u32 = 40;
/// A node refuses a term with this number or a greater one. No council holds so many elections.
const NUMBER_END: u64 = 1 << (NUMBER_BITS - 1);
/// All terms are lower, so that JSON can carry them.
const TERM_END: u64 = 1 << 53;
/// The upper part of the term of a clock is the Unix time in seconds, shifted right by this many bits.
const UPPER_SECS_BITS: u32 = 19;
/// February 2089. A clock that shows a later time counts as none, so that it cannot use up the terms.
const SECS_END: u64 = 7 << 29;

/// The term of a leadership, which is also its fencing token: a number below 2^53 that rises with each leadership.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Term(u64);

impl Term {
    /// The term before all leaderships.
    pub const ZERO: Self = Self(0);

    /// The term with this fencing token; `None` if no council can reach that term.
    #[must_use]
    pub const fn from_token(token: u64) -> Option<Self> {
        if Self(token).is_valid() { Some(Self(token)) } else { None }
    }

    /// The term that a wall clock gives at this Unix time. It rises with the time, so a later council has greater
    /// tokens, even if no node remembers the earlier one.
    #[must_use]
    pub const fn at_unix_secs(secs: u64) -> Self {
        if secs < SECS_END {
            Self(secs >> UPPER_SECS_BITS << NUMBER_BITS | secs)
        } else {
            Self::ZERO
        }
    }

    /// The fencing token.
    #[must_use]
    pub const fn token(self) -> u64 {
        self.0
    }

    /// The lower part of the token, from which the tokens of locks count.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0 & ((1 << NUMBER_BITS) - 1)
    }

    /// The next term.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// The least term whose token and whose number are at least those of both terms.
    #[must_use]
    pub fn at_least(self, other: Self) -> Self {
        let greater = self.max(other);
        Self(greater.0 - greater.number() + self.number().max(other.number()))
    }

    pub(crate) const fn is_valid(self) -> bool {
        self.0 < TERM_END && self.number() < NUMBER_END
    }
}

/// The version of a replicated state. One leader makes all versions of a term, so no two states have the same one.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Version {
    /// The term of the leader that proposed the state.
    pub term: Term,
    /// Rises with each version of a term.
    pub seq: u64,
}

impl Version {
    /// The version of a node that has no replicated state.
    pub const ZERO: Self = Self { term: Term::ZERO, seq: 0 };

    /// The upper part of the fencing tokens that locks get while this is the newest version.
    pub(crate) const fn lock_block(self) -> u64 {
        self.term.number() + self.seq
    }

    /// The version that the leader of `term` proposes after this one. Its block of tokens is greater, but no greater
    /// than it has to be: blocks must not run ahead of the wall clock, from which a later council counts.
    pub(crate) const fn next_in(self, term: Term) -> Self {
        Self { term, seq: (self.lock_block() + 1).saturating_sub(term.number()) }
    }

    /// A term whose leader and locks have greater tokens than those of this version.
    #[must_use]
    pub const fn term_above(self) -> Term {
        Term(self.term.0 + self.seq + 1)
    }

    pub(crate) const fn is_valid(self) -> bool {
        self.term.is_valid() && self.seq < NUMBER_END && self.term_above().is_valid()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clock_gives_rising_terms_below_2_to_the_53() {
        assert_eq!(Term::at_unix_secs(1_700_000_000).token(), 3_564_618_397_249_792);
        assert!(Term::at_unix_secs(SECS_END - 1).is_valid());
        assert_eq!(Term::at_unix_secs(SECS_END), Term::ZERO);
        for secs in [1, (1 << 19) - 1, 1_700_000_000] {
            assert!(Term::at_unix_secs(secs) < Term::at_unix_secs(secs + 1));
        }
    }

    #[test]
    fn term_at_least_another_keeps_the_greater_of_each_part() {
        let (high, long) = (Term(2 << 40 | 5), Term(1 << 40 | 9));
        assert_eq!(high.at_least(long), Term(2 << 40 | 9));
        assert_eq!(long.at_least(high), Term(2 << 40 | 9));
    }

    #[test]
    fn each_version_has_a_greater_block_even_if_the_number_of_the_term_falls() {
        let last = Version { term: Term(1 << 40 | 100), seq: 7 };
        for term in [last.term, last.term.next(), Term(1 << 40 | 500), Term(2 << 40 | 3)] {
            let next = last.next_in(term);
            assert!(next > last);
            assert_eq!(next.lock_block(), term.number().max(108));
        }
    }

    #[test]
    fn more_recoveries_come_first_and_then_the_lower_id() {
        let council = |recoveries, id| CouncilId { recoveries, id };
        assert!(council(1, 9).precedes(council(0, 2)));
        assert!(council(1, 2).precedes(council(1, 9)));
        assert!(!council(1, 2).precedes(council(1, 2)));
    }
}
