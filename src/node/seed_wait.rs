//! A founder waits for its seeds, even if it has met other members. These may be as new as the founder, while the seeds
//! have a council, and still boot or are cut off.

use super::protocols::Protocols;
use crate::council::Rule;
use crate::time::{Duration, Instant};

/// The wait has an end, because the addresses of the seeds may be out of date.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// For how long a founder has waited. Only time counts in which it was awake and knew a live member.
#[derive(Debug)]
pub(super) struct SeedWait {
    waited: Duration,
    counted_until: Instant,
    /// The driver has dropped a seed for which the founder waited. That does not end the wait: the source of the seeds
    /// may have failed, or new members may have taken the seed's place.
    pub(super) has_lost_seed: bool,
}

impl SeedWait {
    pub(super) const NONE: Self =
        Self { waited: Duration::ZERO, counted_until: Instant::ZERO, has_lost_seed: false };
}

impl<const N: usize> Protocols<N> {
    /// A founder calls this at short intervals.
    pub(super) fn count_seed_wait(&mut self, now: Instant) {
        let wait = &mut self.seed_wait;
        let last = core::mem::replace(&mut wait.counted_until, now);
        if last != Instant::ZERO && self.swim.has_live_peers() {
            wait.waited = wait.waited + now.since(last.max(self.clock.awake_since));
        }
    }

    /// Whether this founder knows other members, but still waits for seeds.
    pub(super) fn awaits_seeds(&self) -> bool {
        self.swim.has_live_peers()
            && self.seed_wait.waited < LONGEST_WAIT
            && (self.seed_wait.has_lost_seed || !self.swim.knows_enough_seeds())
            && self.council.follows(Rule::AwaitSeeds)
    }
}
