//! A node that is restored from a snapshot of its memory lacks the terms since then. Their numbers are below the Unix
//! time of the restore, so the node leads only with a greater one. See "State" in `docs/council.md`.

use super::{Council, Message, Now, Rule, Term, Version};
use crate::time::{Duration, Instant};

/// The clock of a restored machine shows the time of the snapshot. A time service has this long to correct it.
const CORRECTION_TIME: Duration = Duration::from_secs(3_600);

/// The Unix time and the time since the restore are whole seconds, so their difference varies by up to this much.
const ROUNDING_SECS: u64 = 2;

/// If a node has known no leader for the longest promise and this time, the other voters may have elected one, and may
/// have been restored since. An ordinary election begins sooner.
const TIME_FOR_RESTORE: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Restore {
    /// When [`CORRECTION_TIME`] ends.
    until: Instant,
    /// The Unix time of the restore in seconds, by the present clock, or by that at `until`.
    unix_secs: u64,
    /// `unix_secs` when this node followed a leader after an uncertain restore; 0 = it has not. That leader lacks no
    /// term, unless the clocks still showed the time of a snapshot.
    followed_secs: u64,
    /// The hypervisor has reported a restore. Otherwise the machine has more likely slept, or was migrated.
    is_certain: bool,
}

impl Restore {
    pub(super) const NONE: Self =
        Self { until: Instant::ZERO, unix_secs: 0, followed_secs: 0, is_certain: false };

    fn at(self) -> Instant {
        self.until - CORRECTION_TIME
    }

    /// Whether a term that this node has forgotten may be above this one.
    pub(super) fn may_exceed(self, term: Term) -> bool {
        term.number().max(self.followed_secs) + ROUNDING_SECS < self.unix_secs
    }
}

impl Council {
    /// This node may have been restored from a snapshot.
    pub(crate) fn note_restore(&mut self, now: Instant, is_certain: bool) {
        if self.follows(Rule::RiseAfterRestore) {
            let is_certain = is_certain || self.restore.is_certain && now < self.restore.until;
            self.restore = Restore { until: now + CORRECTION_TIME, is_certain, ..Restore::NONE };
        }
    }

    /// Call this after [`set_least_term`](Self::set_least_term). A leader that was elected by the clock of the snapshot
    /// takes a greater term, but only after a certain restore: the step of the clock may be an error.
    pub(crate) fn update_restore(&mut self, now: Instant) {
        if now >= self.restore.until {
            if self.has_heard_leader_since_restore() {
                self.restore = Restore::NONE;
            }
            return;
        }
        let Restore { unix_secs, followed_secs, is_certain, .. } = self.restore;
        if !is_certain && followed_secs == 0 && self.has_heard_leader_since_restore() {
            self.restore.followed_secs = unix_secs;
        }
        let age_secs = now.since(self.restore.at()).as_millis() / 1_000;
        self.restore.unix_secs = self.least_term.number().saturating_sub(age_secs);
        if is_certain && self.restore.may_exceed(self.record.term) {
            let term = self.record.term.with_number_at_least(self.least_term);
            self.rise_above(Version { term, seq: 0 });
        }
    }

    /// The least term of an election after a long time without a leader; otherwise `ZERO`. The other voters may have
    /// gone on, and then lost their terms by a restore. So this node allows for one election or change a second. It
    /// does not simply take the Unix time, because its clock may be ahead.
    pub(super) fn term_after_absence(&self, now: Instant) -> Term {
        let (state, absence) = (&self.record.state, self.attendance.time_without_leader(now));
        if absence < state.constants.promise() + TIME_FOR_RESTORE
            || !self.follows(Rule::RiseAfterRestore)
        {
            return Term::ZERO;
        }
        let number = state.id.lock_block().saturating_add(absence.as_millis() / 1_000);
        Term::at_unix_secs(number.min(self.least_term.number()))
    }

    /// Call this before the answer to a vote request. The candidate may lack the same terms as the snapshot without
    /// knowing it. So this voter enters a greater term, and its refusal tells the candidate of it. That costs another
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
        }
    }

    /// Heartbeats from before the snapshot may arrive right after the restore, so these do not count.
    fn has_heard_leader_since_restore(&self) -> bool {
        let promise = self.record.state.constants.promise();
        self.last_leader().is_some_and(|(.., at)| at.since(self.restore.at()) >= promise)
    }
}
