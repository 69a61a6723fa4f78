//! Random choices, and tokens that no other node can guess.

use crate::address::Address;
use crate::rng::{Rng, mix};
use crate::siphash::{last_word, siphash_1_3};
use crate::time::{Duration, Instant};
use crate::wire::Token;

/// Time is divided into spans of this length. The token of an address is valid in the span in which it was made, and in
/// the next one.
const TOKEN_SPAN: Duration = Duration::from_secs(8);

/// The longest time for which the token of an address is valid.
pub(crate) const TOKEN_TIME: Duration = Duration::from_secs(16);

/// Random choices come from a seeded generator. Tokens are computed with a secret from the driver's entropy.
#[derive(Debug)]
pub(crate) struct Random {
    pub(crate) rng: Rng,
    secret: (u64, u64),
    tokens_drawn: u64,
}

impl Random {
    pub(crate) const NONE: Self = Self::new(0, (0, 0));

    pub(crate) const fn new(seed: u64, secret: (u64, u64)) -> Self {
        Self { rng: Rng::new(seed), secret, tokens_drawn: 0 }
    }

    /// Returns a random duration below `span`.
    pub(crate) fn jitter(&mut self, span: Duration) -> Duration {
        span.scale(self.rng.below(1 << 16), 1 << 16)
    }

    /// Draws a new token that no other node can guess.
    pub(crate) fn draw_token(&mut self) -> Token {
        self.tokens_drawn = self.tokens_drawn.wrapping_add(1);
        self.compute_token(&[self.tokens_drawn], last_word(8, 0))
    }

    /// Goes on with other tokens than those that would come next.
    pub(crate) fn skip_tokens(&mut self, now: Instant) {
        self.tokens_drawn = self.tokens_drawn.wrapping_add(mix(now.as_micros()));
    }

    /// Computes a token: a hash with the secret. Drawn tokens and tokens of addresses are hashes of inputs of different
    /// lengths. So a drawn token is not valid as the token of an address.
    #[inline(never)]
    fn compute_token(&self, words: &[u64], last: u64) -> Token {
        Token((siphash_1_3(self.secret, words, last) as u32).to_le_bytes())
    }

    /// Returns the token for this address. A node that sends the token back proves that it receives datagrams there.
    /// The token becomes invalid when `contact_number` changes: see the method of this name in `sealing.rs`.
    pub(crate) fn token_for(&self, now: Instant, address: &Address, contact_number: u64) -> Token {
        self.token_of_span(address, contact_number, now.as_micros() / TOKEN_SPAN.as_micros())
    }

    pub(crate) fn is_token_of(
        &self,
        now: Instant,
        token: Option<Token>,
        address: &Address,
        contact_number: u64,
    ) -> bool {
        let span = now.as_micros() / TOKEN_SPAN.as_micros();
        token == Some(self.token_of_span(address, contact_number, span))
            || token == Some(self.token_of_span(address, contact_number, span.saturating_sub(1)))
    }

    fn token_of_span(&self, address: &Address, contact_number: u64, span: u64) -> Token {
        let [low, high] = address.words();
        self.compute_token(
            &[low, high ^ contact_number, span],
            last_word(26, u64::from(address.port())),
        )
    }
}
