//! A forced recovery may mark the founding claim only after the lost voters have returned, and have read it: the store
//! may have failed for both councils. So the leader of voters that have returned goes on *watching* the claim for a
//! while. The section "The inquiry" of `docs/council.md` has the rules.

use super::{Council, Role, Rule};
use crate::time::{Duration, Instant};

/// For how long readings have to name the council. A recovered council repeats a failed write many times meanwhile.
const WATCH_TIME: Duration = Duration::from_secs(120);

/// The time between two readings counts up to this limit. The store may have failed in a longer gap.
const LONGEST_GAP: Duration = Duration::from_secs(15);

impl Council {
    /// The voters have returned, and no reading has named their council since.
    pub(super) fn note_unchecked(&mut self, now: Instant) {
        self.inquiry.note_unchecked(now);
        if self.follows(Rule::AwaitLateMark) {
            self.participation.watch_time_left = WATCH_TIME;
        }
    }

    /// A reading has named this council, and has begun this long after the last one.
    pub(super) fn count_watched_time(&mut self, gap: Duration) {
        let left = self.participation.watch_time_left.as_micros();
        self.participation.watch_time_left =
            Duration::from_micros(left.saturating_sub(gap.min(LONGEST_GAP).as_micros()));
    }

    /// Whether this elected node gives way to the mark of another recovery, although it has seen the claim without that
    /// mark. Its driver then has to read the claim at least every 15 s. This lasts for about two minutes in which the
    /// store answers.
    #[must_use]
    pub fn awaits_late_mark(&self) -> bool {
        self.role == Role::Leader && self.participation.watch_time_left > Duration::ZERO
    }
}
