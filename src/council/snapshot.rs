//! A node that is restored from a snapshot of its memory lacks the terms since then. Their numbers are below the Unix
//! time of the restore, so the node leads only with a greater one. See "State" in `docs/council.md`.

use super::{Council, Message, Now, Rule, Term, Version};
use crate::time::{Duration, Instant};

/// The clock of a restored machine shows the time of the snapshot. A time service has this long to correct it.
const CORRECTION_TIME: Duration = Duration::from_secs(3_600);

/// The Unix time and the time since the restore are whole seconds, so their difference varies by up to this much.
const ROUNDING_SECS: u64 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Restore {
    /// When [`CORRECTION_TIME`] ends.
    until: Instant,
    /// The Unix time of the restore in seconds, by the present clock, or by that at `until`.
    unix_secs: u64,
    /// The hypervisor has reported a restore. Otherwise the machine has more likely slept, or was migrated.
    is_certain: bool,
}

impl Restore {
    pub(super) const NONE: Self = Self { until: Instant::ZERO, unix_secs: 0, is_certain: false };

    fn at(self) -> Instant {
        self.until - CORRECTION_TIME
    }

    /// Whether a term that this node has forgotten may be above this one.
    pub(super) const fn may_exceed(self, term: Term) -> bool {
        term.number() + ROUNDING_SECS < self.unix_secs
    }
}

impl Council {
    /// This node may have been restored from a snapshot.
    pub(crate) fn note_restore(&mut self, now: Instant, is_certain: bool) {
        if self.follows(Rule::RiseAfterRestore) {
            self.restore.is_certain =
                is_certain || self.restore.is_certain && now < self.restore.until;
            self.restore.until = now + CORRECTION_TIME;
        }
    }

    /// Call this after [`set_least_term`](Self::set_least_term). A leader that was elected by the clock of the snapshot
    /// takes a greater term, but only after a certain restore: the step of the clock may be an error.
    pub(crate) fn update_restore(&mut self, now: Instant) {
        let awaits_correction = self.restore.is_certain && now < self.restore.until;
        if !awaits_correction && self.has_heard_leader_since_restore() {
            self.restore = Restore::NONE;
        }
        if now >= self.restore.until {
            return;
        }
        let age_secs = now.since(self.restore.at()).as_millis() / 1_000;
        self.restore.unix_secs = self.least_term.number().saturating_sub(age_secs);
        if awaits_correction && self.restore.may_exceed(self.record.term) {
            let term = self.record.term.with_number_at_least(self.least_term);
            self.rise_above(Version { term, seq: 0 });
        }
    }

    /// Call this before the answer to a vote request. A candidate that was cut off may lack the same terms as the
    /// snapshot. So this voter enters a greater term, and its refusal tells the candidate of it. That costs another
    /// election, so a mere pause is not enough.
    pub(super) fn raise_candidate_after_restore(
        &mut self,
        now: &Now,
        request: &Message,
        version: Version,
    ) {
        if self.restore.is_certain
            && self.restore.may_exceed(request.term)
            && !self.has_heard_leader_since_restore()
            && self.would_vote(now, request, version, false)
        {
            self.enter_term(now, request.term.with_number_at_least(self.least_term));
            // This saves each disk a write.
            if version == self.record.state.id && self.may_become_candidate() {
                self.start_election(now);
            }
        }
    }

    /// Heartbeats from before the snapshot may arrive right after the restore, so these do not count.
    fn has_heard_leader_since_restore(&self) -> bool {
        let promise = self.record.state.constants.promise();
        self.last_leader().is_some_and(|(.., at)| at.since(self.restore.at()) >= promise)
    }
}
