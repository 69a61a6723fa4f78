//! A leader changes its voters, or transfers its leadership, only while all versions are committed. A loop of requests
//! for other constants or for a transfer would keep it from that, so such work comes first (rule 9 of
//! `docs/council.md`).

use super::leader::LONGEST_WRITE;
use super::{Council, Rule};
use crate::time::Instant;

/// Beside its own work, a leader takes this many changes. An operator may need two to help it with a longer lease.
const CHANGES_BESIDE_WORK: u8 = 2;

/// Then it takes none for this many timeouts of a step. In this time, a learner either joins or is passed over.
const QUIET_TIMEOUTS: u32 = 2;

impl Council {
    /// Sets whether this leader is about to take a step for which all versions have to be committed.
    pub(crate) const fn set_wants_step(&mut self, wants_step: bool) {
        self.leadership.wants_step = wants_step;
    }

    /// Whether a client has to wait with a change of the constants.
    pub(super) fn delays_client_change(&self, now: Instant) -> bool {
        self.changes_beside_work(now) >= CHANGES_BESIDE_WORK && self.follows(Rule::OwnWorkFirst)
    }

    /// Whether a client has to wait with a transfer. In a loop of transfers, each leader is new. A leader that has had
    /// enough time for its work does not delay an operator.
    pub(super) fn delays_client_transfer(&self, now: Instant) -> bool {
        self.elected_at().is_some_and(|at| now.since(at) < LONGEST_WRITE)
            && self.has_own_work(now)
            && self.follows(Rule::OwnWorkFirst)
    }

    /// Counts a change that this leader has just proposed for a client.
    pub(super) fn note_client_change(&mut self, now: Instant) {
        let has_work = self.has_own_work(now);
        self.leadership.client_changes =
            self.changes_beside_work(now).saturating_add(has_work.into());
        self.leadership.client_commit_at =
            if self.has_committed_all() { now } else { Instant::FAR_FUTURE };
        // The learners have to store another version now, and must not time out for that. The leader chooses them again.
        if self.awaits_learners() && self.follows(Rule::OwnWorkFirst) {
            self.end_change();
        }
    }

    /// How many changes count against [`CHANGES_BESIDE_WORK`].
    fn changes_beside_work(&self, now: Instant) -> u8 {
        let quiet_time = self.record.state.constants.change_timeout().times(QUIET_TIMEOUTS);
        let is_recent = now.since(self.leadership.client_commit_at) < quiet_time;
        if self.has_own_work(now) && is_recent { self.leadership.client_changes } else { 0 }
    }

    fn has_own_work(&self, now: Instant) -> bool {
        self.leadership.wants_step || self.awaits_learners() || self.has_waiting_voter(now)
    }
}
