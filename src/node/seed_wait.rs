//! A founder waits for its seeds, even if it has met other members. These may be as new as the founder, while the seeds
//! have a council, and still boot or are cut off.

use super::protocols::Protocols;
use crate::council::Rule;
use crate::time::{Duration, Instant};

/// The wait has an end, because the addresses of the seeds may be out of date.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// For how long a founder has waited. Only time counts in which it was awake, and did not
/// [wait without end](Protocols::needs_an_answer).
#[derive(Debug)]
pub(super) struct SeedWait {
    waited: Duration,
    counted_until: Instant,
    /// The driver has dropped a seed for which the founder waited. That does not end the wait: the source of the seeds
    /// may have failed, or new members may have taken the seed's place.
    has_lost_seed: bool,
}

impl SeedWait {
    pub(super) const NONE: Self =
        Self { waited: Duration::ZERO, counted_until: Instant::ZERO, has_lost_seed: false };

    pub(super) const fn waited(&self) -> Duration {
        self.waited
    }
}

impl<const N: usize> Protocols<N> {
    /// A founder calls this at short intervals. Returns how much of the time since the last call counts.
    pub(super) fn count_seed_wait(&mut self, now: Instant) -> Duration {
        let counts = !self.needs_an_answer();
        let wait = &mut self.seed_wait;
        let last = core::mem::replace(&mut wait.counted_until, now);
        if last == Instant::ZERO || !counts {
            return Duration::ZERO;
        }
        let counted = now.since(last.max(self.clock.awake_since));
        wait.waited = wait.waited + counted;
        counted
    }

    /// Whether this node is alone, and has seeds or looks for some. It founds nothing until one of them answers.
    pub(super) fn needs_an_answer(&self) -> bool {
        !self.swim.has_joined() && !self.swim.have_seeds_left()
    }

    /// Notes that the driver has given up a seed that has never answered.
    pub(super) fn note_lost_seed(&mut self) {
        self.seed_wait.has_lost_seed |= !self.swim.knows_enough_seeds();
    }

    /// Whether this founder could go on, but still leaves its seeds time.
    pub(super) fn awaits_seeds(&self) -> bool {
        !self.needs_an_answer()
            && self.seed_wait.waited < LONGEST_WAIT
            && (self.seed_wait.has_lost_seed || !self.swim.knows_enough_seeds())
            && self.council.follows(Rule::AwaitSeeds)
    }
}
