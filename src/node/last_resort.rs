//! An only voter that stops passes its vote to a *successor*: a member that says that it keeps its record. Members of
//! the first release may keep theirs, but do not say so. So the voter adds two of them only as its *last resort*. The
//! section "Stopping" of `docs/council.md` has the rules.

use super::protocols::Protocols;
use crate::member::Member;
use crate::time::{Duration, Instant};

/// The last resort begins when no successor has answered for this long. A cloud may stop the machine after 30 s.
const LONGEST_SILENCE: Duration = Duration::from_secs(20);

/// A successor that has not answered for this long was away. The voter asks it every 2 s.
const ABSENCE: Duration = Duration::from_secs(5);

/// A successor that has returned has this time to take the vote.
const SUCCESSOR_TIME: Duration = Duration::from_secs(10);

/// After all other waits, the voter has this time for its last resort.
const EXTRA_TIME: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LastResort {
    /// When a successor has last answered, or the stop has begun.
    answered_at: Instant,
    /// Until when a successor that was away may try to take the vote.
    successor_until: Instant,
    is_taken: bool,
}

impl LastResort {
    pub(super) const fn new(now: Instant) -> Self {
        Self { answered_at: now, successor_until: Instant::ZERO, is_taken: false }
    }

    pub(super) const fn is_taken(&self) -> bool {
        self.is_taken
    }

    /// A successor has answered. Returns whether it was away.
    pub(super) fn note_answer(&mut self, now: Instant) -> bool {
        let was_away = now.since(core::mem::replace(&mut self.answered_at, now)) >= ABSENCE;
        if was_away {
            self.successor_until = now + SUCCESSOR_TIME;
        }
        was_away
    }

    /// Begins or ends the last resort. Returns whether the voter still has time for it. Its usual wait is over at
    /// `waits_until`, and the stop has to go on at `deadline`.
    pub(super) fn update<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        waits_until: Instant,
        deadline: Instant,
    ) -> bool {
        let Protocols { council, swim, .. } = protocols;
        let is_old =
            |(_, it): &(usize, Member<'_>)| it.is_live() && swim.runs_first_release(it.address);
        let is_possible = council.is_only_voter() && swim.members(0).filter(is_old).count() > 1;
        let begins_at = waits_until.max(self.successor_until).min(deadline - EXTRA_TIME);
        self.is_taken = is_possible && now >= begins_at.min(self.answered_at + LONGEST_SILENCE);
        is_possible && now < begins_at + EXTRA_TIME
    }
}
