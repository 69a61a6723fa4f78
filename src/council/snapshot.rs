//! A node that is restored from a snapshot of its memory or a backup of its disk lacks the terms since then. Their
//! numbers are below the Unix time of the restore, so a leader that relies on this node needs a greater one. See
//! "State" in `docs/council.md`.

use super::local::Peer;
use super::{Council, Message, Now, Role, Rule, Term, Version};
use crate::time::{Duration, Instant};

/// The clock of a restored machine shows the time of the snapshot. A time service has this long to correct it.
const CORRECTION_TIME: Duration = Duration::from_secs(3_600);

/// The Unix time and the time since the restore are whole seconds, so their difference varies by up to this much.
const ROUNDING_SECS: u64 = 2;

/// The clock of a machine that has not restarted or paused is hardly behind by more than this. That of a machine that
/// has just booted may show anything.
const MOST_LAG_SECS: u64 = 3_600;

/// A leader needs this many leases to decide whether it rises for a restored voter.
const LEASES_TO_DECIDE: u32 = 2;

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

    /// Whether that is likely enough to justify another election. After a mere pause, it is not.
    pub(super) fn needs_rise_above(self, term: Term) -> bool {
        self.is_certain && self.may_exceed(term)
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
        if self.restore.needs_rise_above(self.record.term) {
            self.rise_to_number_of(self.least_term);
        }
    }

    fn rise_to_number_of(&mut self, least: Term) {
        self.rise_above(Version { term: self.record.term.with_number_at_least(least), seq: 0 });
        self.leadership.has_low_token = true;
    }

    /// Whether this node may have forgotten a term above this one. After each restart, its disk may be from a backup.
    pub(super) fn may_lack_terms_above(&self, term: Term) -> bool {
        self.committed == Version::ZERO || self.restore.may_exceed(term)
    }

    /// The least term of the successor of this leader, if this node or a follower was restored. It might otherwise have
    /// to start another election at once. Any of these clocks may still show the time of the snapshot.
    pub(super) fn least_term_of_successor(&self) -> Option<Term> {
        let told =
            self.peers.iter().filter(|it| self.is_restored(it)).map(|it| it.least_term).max();
        let is_needed = told.is_some() || self.restore.may_exceed(self.record.term);
        told.max(is_needed.then_some(self.least_term))
    }

    fn is_restored(&self, follower: &Peer) -> bool {
        follower.least_term.number() > self.record.term.number()
    }

    /// Whether the stored vote may be from a backup or a snapshot. It must not elect a candidate that has missed it,
    /// because later terms may have had leaders.
    pub(super) fn may_have_restored_vote(&self) -> bool {
        self.may_lack_terms_above(self.record.term)
            && self.election.voted_at().is_none_or(|at| at < self.restore.at())
            && self.record.term.number() < self.least_term.number()
    }

    /// The least term that other voters need for this node's next election; `ZERO` = none. A quorum has stored each
    /// term that had a leader, so each quorum of pre-votes has a voter that either knows that term, or has lost it. In
    /// a transfer, the leader speaks instead.
    pub(super) fn least_term_of_voters(&self, now: Instant) -> Term {
        let supports = |it: &&Peer| match self.role {
            Role::PreCandidate => self.election.has_pre_vote(it.voter.id),
            Role::Follower => self.last_leader().is_some_and(|(leader, ..)| leader == it.voter),
            Role::Candidate | Role::Leader => false,
        };
        let supporters = self.peers.iter().filter(supports);
        supporters.map(|it| self.least_term_of(now, it)).max().unwrap_or(Term::ZERO)
    }

    /// This node takes its own time if that of the `voter` seems wrong. A voter of the first release tells none, so it
    /// counts as restored after a long time without a leader.
    fn least_term_of(&self, now: Instant, voter: &Peer) -> Term {
        let (own, term) = (self.least_term, self.record.term);
        let trusts_own = !self.may_lack_terms_above(term) && own.number() >= term.number();
        let seems_wrong = trusts_own && voter.least_term.number() > own.number() + MOST_LAG_SECS;
        let is_unknown = voter.runs_first_release
            && self.role == Role::PreCandidate
            && self.attendance.has_been_absent_long(now, &self.record.state.constants);
        if seems_wrong || is_unknown { own } else { voter.least_term }
    }

    /// If the `voter` was restored, this leader may have been restored with it, without knowing. So it takes a greater
    /// term, unless voters that were not restored are a quorum. They have [`LEASES_TO_DECIDE`] to answer. The
    /// first lease does not count, because answers from before the snapshot may arrive in it.
    pub(super) fn rise_for_restored_voter(&mut self, now: Instant, voter: u64) {
        let Some(restored) = self.peers.get(voter).filter(|it| self.is_restored(it)) else {
            return;
        };
        let (since, lease) = (restored.least_term_since, self.record.state.constants.lease());
        let time_to_decide = lease.times(LEASES_TO_DECIDE);
        let may_answer = |it: &Peer| it.heard_at > since + lease || now < since + time_to_decide;
        let confirms = |it: &Peer| !self.is_restored(it) && may_answer(it);
        if !self.is_elected_by(&|id| self.peers.get(id).is_some_and(confirms)) {
            self.rise_to_number_of(restored.least_term);
        }
    }

    /// Call this before the answer to a vote request. The candidate may not know the least term of this voter: it runs
    /// the first release, or has got no pre-vote since the restore. So this voter enters a greater term, and its
    /// refusal tells the candidate of it.
    pub(super) fn raise_candidate_after_restore(
        &mut self,
        now: &Now,
        request: &Message,
        version: Version,
    ) {
        if self.restore.needs_rise_above(request.term)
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
