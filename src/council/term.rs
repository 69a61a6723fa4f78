//! Each leadership has a [`Term`], and each replicated state a [`Version`]. Later ones are greater.

/// Stands for "no node" in place of a node id. No node has this id.
pub const NOBODY: u64 = 0;

/// A term is `generation * 2^40 + number`.
const NUMBER_BITS: u32 = 40;
/// A node refuses a term with this number or a greater one. No council holds so many elections.
const NUMBER_END: u64 = 1 << (NUMBER_BITS - 1);
/// All generations are lower than this, so that a term is below 2^53.
const GENERATION_END: u64 = 1 << 13;
/// A generation that comes from a clock is lower than this. Even if the clock is decades ahead, 1,024 generations
/// remain for forced recoveries. A correct clock reaches this limit in 2089.
const GENERATION_BY_CLOCK_END: u64 = GENERATION_END - 1_024;
/// A new council takes its generation from the clock: the Unix time in seconds, shifted right by this many bits. So the
/// generation of new councils rises by 1 every 6 days.
const GENERATION_SECS_BITS: u32 = 19;

/// No council is older than this, in seconds: 34 years.
const COUNCIL_AGE_END: u64 = 1 << 30;

/// The term of a leadership, which is also its fencing token: a number below 2^53 that rises with each leadership.
///
/// The lower 40 bits are the term as in Raft. The upper bits are the generation, which rises with each forced recovery.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term(u64);

impl Term {
    /// The term before all leaderships.
    pub const ZERO: Self = Self(0);

    /// The term with this fencing token; `None` if no council can reach that term.
    pub const fn from_token(token: u64) -> Option<Self> {
        let term = Self(token);
        if term.number() < NUMBER_END && (token >> NUMBER_BITS) < GENERATION_END {
            Some(term)
        } else {
            None
        }
    }

    /// The least term of a council that is founded or recovered at this Unix time, in seconds. This term rises with the
    /// time. So a later council has greater tokens, even if no node remembers the earlier one.
    ///
    /// Returns `ZERO` without a clock (`secs` is 0), and from February 2089 on.
    pub const fn at_unix_secs(secs: u64) -> Self {
        let generation = secs >> GENERATION_SECS_BITS;
        if generation < GENERATION_BY_CLOCK_END {
            Self(generation << NUMBER_BITS | secs)
        } else {
            Self::ZERO
        }
    }

    /// The fencing token.
    pub const fn token(self) -> u64 {
        self.0
    }

    /// The generation.
    pub const fn generation(self) -> u16 {
        (self.0 >> NUMBER_BITS) as u16
    }

    /// Raft's term within the generation.
    pub const fn number(self) -> u64 {
        self.0 & ((1 << NUMBER_BITS) - 1)
    }

    /// The term before all terms of the next generation; `None` after the last generation.
    pub const fn next_generation(self) -> Option<Self> {
        Self::of_generation(self.generation() + 1)
    }

    /// The term before all terms of this generation; `None` after the last generation.
    pub(super) const fn of_generation(generation: u16) -> Option<Self> {
        Self::from_token((generation as u64) << NUMBER_BITS)
    }

    /// The term that a council enters at a forced recovery; `None` after the last generation. `self` is the last known
    /// term before the recovery. `least` is the term of the present time, from [`at_unix_secs`](Self::at_unix_secs).
    ///
    /// The new number is at least that of `least`, so that recoveries at different times have different terms. It is
    /// also at least the old number, because the [tokens of locks](Version::lock_block) depend on it and must not fall.
    pub(super) fn recovered(self, least: Self) -> Option<Self> {
        let generation = self.next_generation()?.generation().max(least.generation());
        Some(Self(u64::from(generation) << NUMBER_BITS | self.number()).with_number_at_least(least))
    }

    /// This term, but with the number of `least` if that is greater.
    #[inline(never)]
    pub(super) fn with_number_at_least(self, least: Self) -> Self {
        Self(u64::from(self.generation()) << NUMBER_BITS | self.number().max(least.number()))
    }

    /// The term before this one in its generation. A term with the number 0 stays as it is.
    pub(crate) const fn previous(self) -> Self {
        if self.number() == 0 { self } else { Self(self.0 - 1) }
    }

    /// The term before all other terms of this generation.
    pub(super) const fn without_number(self) -> Self {
        Self(self.0 - self.number())
    }

    /// The greater generation of the two terms, with the greater number of the two.
    #[inline(never)]
    pub(super) fn greatest_parts(self, other: Self) -> Self {
        self.max(other).with_number_at_least(self.min(other))
    }

    /// Whether this term belongs to a council that counts its terms from 1, as in the first release. Other councils
    /// count from the Unix time of their founding, which is at most [`COUNCIL_AGE_END`] seconds ago. `least` is the
    /// term of the present time.
    pub(crate) const fn is_counted_from_1(self, least: Self) -> bool {
        least.number().saturating_sub(self.number()) > COUNCIL_AGE_END
    }

    /// Whether this term belongs to a council that counts its generations from 0, as in the first release. Other
    /// councils take their first generation from a clock, which shows a later year than 2004.
    pub(super) const fn has_generation_from_0(self) -> bool {
        self.generation() < Self::at_unix_secs(COUNCIL_AGE_END).generation()
    }

    /// This term with `seq` added to its number. The sum stops at the greatest valid number.
    pub(super) fn raised_by(self, seq: u64) -> Self {
        Self(self.0 + seq.min((NUMBER_END - 1).saturating_sub(self.number())))
    }

    /// The next term. With one election a second, the numbers of a generation last for 17,000 years.
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

/// The version of a replicated state. Versions are ordered by term, and within a term by `seq`. One leader makes all
/// versions of a term, so no two states have the same version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Version {
    /// The term of the leader that proposed the state.
    pub term: Term,
    /// Rises with each version of a term. In a new term, `seq` may be lower than before. Only the sum of `seq` and the
    /// term's number has to rise, because the fencing tokens of locks begin with this sum.
    pub seq: u64,
}

impl Version {
    /// The version of a node that has no replicated state.
    pub const ZERO: Self = Self { term: Term::ZERO, seq: 0 };

    /// The upper part of the fencing tokens that locks get while this is the newest version.
    pub(crate) const fn lock_block(self) -> u64 {
        self.term.number().saturating_add(self.seq)
    }

    /// Whether this version has greater fencing tokens than `other`, both for its leader and for locks.
    pub(crate) fn is_above(self, other: Self) -> bool {
        self.term > other.term && self.lock_block() > other.lock_block()
    }

    /// Whether `seq` is possible. No council makes 2^62 changes.
    #[must_use]
    pub const fn is_reachable(self) -> bool {
        self.seq < 1 << 62
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_leadership_has_a_greater_token() {
        let first = Term::ZERO.next();
        let recovered = Term::from_token(1 << NUMBER_BITS).unwrap();
        assert!(first.next().token() > first.token());
        assert!(recovered > first.next());
        assert_eq!((recovered.generation(), recovered.number()), (1, 0));
        assert_eq!((first.generation(), first.number()), (0, 1));
    }

    #[test]
    fn term_that_no_council_can_reach_is_refused() {
        for token in [NUMBER_END, u64::MAX, GENERATION_END << NUMBER_BITS] {
            assert_eq!(Term::from_token(token), None);
        }
        let last = Term::from_token(NUMBER_END - 1).unwrap();
        assert_eq!(last.next().generation(), 0);
        let greatest = (GENERATION_END - 1) << NUMBER_BITS | (NUMBER_END - 1);
        assert!(Term::from_token(greatest).unwrap().token() < 1 << 53);
    }

    #[test]
    fn council_that_begins_later_has_a_greater_token() {
        const WEEK: u64 = 7 * 24 * 3_600;
        let now = 1_797_000_000;
        let founded = Term::at_unix_secs(now);
        assert_eq!((founded.generation(), founded.number()), ((now >> 19) as u16, now));
        assert!(Term::at_unix_secs(now + 1) > founded);
        // Another council is founded between two recoveries of the first one.
        let recovered = founded.next_generation().unwrap();
        let other_council = Term::at_unix_secs(now + WEEK);
        let recovered_again = recovered.next_generation().unwrap();
        assert!(founded < recovered && recovered < other_council);
        assert!(other_council < recovered_again.max(Term::at_unix_secs(now + 2 * WEEK)));
    }

    #[test]
    fn a_later_recovery_of_the_same_council_has_a_greater_token() {
        let now = 1_797_000_000;
        let lost = Term::at_unix_secs(now).next();
        let at = |secs| lost.recovered(Term::at_unix_secs(secs)).unwrap();
        let [first, second, late] = [60, 61, 30 * 24 * 3_600].map(|after| at(now + after));
        assert!(lost < first && first < second && second < late);
        assert_eq!(first.generation(), lost.generation() + 1);
        assert_eq!(Term::from_token(first.token()), Some(first));
        for least in [Term::ZERO, Term::at_unix_secs(now - 365 * 24 * 3_600)] {
            let recovered = lost.recovered(least).unwrap();
            assert!(recovered > lost && recovered.number() >= lost.number(), "the clock is behind");
        }
    }

    #[test]
    fn clock_that_is_decades_ahead_leaves_generations_for_recoveries() {
        let last = (GENERATION_BY_CLOCK_END << GENERATION_SECS_BITS) - 1;
        assert!(Term::at_unix_secs(last).next_generation().is_some());
        assert_eq!(
            Term::from_token(Term::at_unix_secs(last).token()),
            Some(Term::at_unix_secs(last))
        );
        for secs in [0, last + 1, u64::MAX] {
            assert_eq!(Term::at_unix_secs(secs), Term::ZERO);
        }
    }

    #[test]
    fn versions_are_ordered_by_term_and_within_a_term_by_seq() {
        let version = |token, seq| Version { term: Term::from_token(token).unwrap(), seq };
        assert!(version(2, 1) > version(1, 9));
        assert!(version(2, 2) > version(2, 1));
    }
}
