//! Fencing tokens: rule 9 of `docs/locks.md`.

use super::{Rule, Rules};
use crate::council::Version;

/// Fencing tokens are lower than this. Many programs read a number in JSON as an `f64`, which is exact only up to 2^53.
pub(super) const TOKEN_END: u64 = 1 << 53;

/// Each version of the replicated state has a block of this many numbers. All numbers of a block except the first are
/// tokens.
const BLOCK: u64 = 1 << 21;

/// The tokens of one version: `block * 2^21 + count`. Every grant takes the next one.
#[derive(Debug)]
pub(super) struct Tokens {
    block: u64,
    count: u64,
}

impl Tokens {
    pub(super) const NONE: Self = Self { block: 0, count: 0 };

    /// Begins a new block if the version has changed. Rule 9 says why a later version has a greater block.
    pub(super) fn update(&mut self, version: Version, rules: Rules) {
        let block = if rules.contains(Rule::CountInBlock) { version.lock_block() } else { 1 };
        if block != self.block {
            *self = Self { block, count: 0 };
        }
    }

    /// The next token; `None` if the block is used up.
    pub(super) fn next(&mut self) -> Option<u64> {
        let token = self.block.checked_mul(BLOCK)?.checked_add(self.count + 1)?;
        let is_free = self.count + 1 < BLOCK && token < TOKEN_END;
        is_free.then(|| {
            self.count += 1;
            token
        })
    }

    /// Whether more than half of the block is used. The leader then commits another version, which begins a new block.
    pub(super) const fn are_low(&self) -> bool {
        self.count > BLOCK / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::council::Term;

    fn version(seq: u64) -> Version {
        Version { term: Term::ZERO, seq }
    }

    #[test]
    fn used_up_block_grants_nothing_until_there_is_another_version() {
        let mut tokens = Tokens::NONE;
        tokens.update(version(7), Rules::ALL);
        assert_eq!(tokens.next(), Some(7 * BLOCK + 1));
        assert!(!tokens.are_low());
        tokens.count = BLOCK - 2;
        assert!(tokens.are_low());
        assert_eq!(tokens.next(), Some(8 * BLOCK - 1));
        assert_eq!(tokens.next(), None);
        tokens.update(version(8), Rules::ALL);
        assert_eq!(tokens.next(), Some(8 * BLOCK + 1));
    }

    /// From 2^53 on, many programs read numbers in JSON inexactly. Block 2^32 would begin with 2^53.
    #[test]
    fn tokens_are_exact_numbers_in_json() {
        let mut tokens = Tokens::NONE;
        tokens.update(version((1 << 32) - 1), Rules::ALL);
        assert!(tokens.next().is_some());
        tokens.update(version(1 << 32), Rules::ALL);
        assert_eq!(tokens.next(), None);
        tokens.update(version(u64::MAX), Rules::ALL);
        assert_eq!(tokens.next(), None);
    }
}
