//! A change of voters that a leader makes, and the members that lately failed to become voters.

use super::id_filter::IdFilter;
use crate::council::configuration::{Voter, Voters};
use crate::council::term::Version;
use crate::rng::mix;
use crate::time::Instant;

/// A change of voters, or none.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct VoterChange {
    target: Voters,
    /// The old voters that are not in `target`. Empty before [`Stage::Final`].
    departing: Voters,
    stage: Stage,
    /// The deadline of the stage.
    until: Instant,
    /// When the leader has chosen `target`. Zero in [`Stage::Final`].
    chosen_at: Instant,
    /// The leader has chosen `target` although it knew that a learner is slow.
    takes_slow: bool,
    /// The council can do without this change.
    is_optional: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Stage {
    None,
    /// The learners receive the replicated state. Nothing is proposed yet.
    Learning,
    /// This leader has proposed the joint configuration.
    Joint {
        /// The version of the replicated state that has it.
        version: Version,
        /// The deadline is not extended beyond this instant.
        latest: Instant,
        is_extended: bool,
    },
    /// The new configuration is proposed. The departing voters receive it when it is committed.
    Final,
}

impl VoterChange {
    pub(crate) const NONE: Self = Self {
        target: Voters::new(),
        departing: Voters::new(),
        stage: Stage::None,
        until: Instant::ZERO,
        chosen_at: Instant::ZERO,
        takes_slow: false,
        is_optional: false,
    };

    pub(crate) const fn learning(target: Voters, chosen_at: Instant, until: Instant) -> Self {
        Self {
            target,
            departing: Voters::new(),
            stage: Stage::Learning,
            until,
            chosen_at,
            takes_slow: false,
            is_optional: false,
        }
    }

    /// The change in [`Stage::Final`]. The leader cannot abandon it any more, so there is no deadline before the
    /// commit.
    pub(crate) const fn last_step(target: Voters, departing: Voters) -> Self {
        Self {
            target,
            departing,
            stage: Stage::Final,
            until: Instant::FAR_FUTURE,
            chosen_at: Instant::ZERO,
            takes_slow: false,
            is_optional: false,
        }
    }

    /// Call this when a version is committed. If it has the new configuration, the leader sends it to the departing
    /// voters. At `until`, the leader stops sending, even if some of them have not acknowledged it.
    pub(crate) fn note_commit(&mut self, until: Instant) {
        if self.stage == Stage::Final {
            self.until = self.until.min(until);
        }
    }

    /// Brings the deadline of the first or second step forward to `until`.
    pub(crate) fn limit_step(&mut self, until: Instant) {
        if matches!(self.stage, Stage::Learning | Stage::Joint { .. }) {
            self.until = self.until.min(until);
        }
    }

    pub(crate) const fn propose_joint(
        &mut self,
        version: Version,
        until: Instant,
        latest: Instant,
    ) {
        self.stage = Stage::Joint { version, latest, is_extended: false };
        self.until = until;
    }

    /// Moves the deadline to `until`, or as near to it as allowed.
    pub(crate) fn extend_step(&mut self, until: Instant) {
        if let Stage::Joint { latest, is_extended, .. } = &mut self.stage {
            (self.until, *is_extended) = (until.min(*latest), true);
        }
    }

    /// The learner has `until` this instant.
    pub(crate) const fn make_optional(&mut self, until: Instant) {
        (self.is_optional, self.until) = (true, until);
    }

    pub(crate) const fn is_optional(&self) -> bool {
        self.is_optional
    }

    pub(crate) const fn take_slow(&mut self) {
        self.takes_slow = true;
    }

    pub(crate) const fn takes_slow(&self) -> bool {
        self.takes_slow
    }

    pub(crate) const fn is_extended(&self) -> bool {
        matches!(self.stage, Stage::Joint { is_extended: true, .. })
    }

    pub(crate) const fn stage(&self) -> Stage {
        self.stage
    }

    pub(crate) const fn target(&self) -> &Voters {
        &self.target
    }

    pub(crate) const fn chosen_at(&self) -> Instant {
        self.chosen_at
    }

    pub(crate) const fn departing(&self) -> &Voters {
        &self.departing
    }

    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        now >= self.until
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.stage == Stage::None { Instant::FAR_FUTURE } else { self.until }
    }

    /// The new voters and the departing ones. The leader sends messages to all of them, even to those without a vote.
    pub(crate) fn concerned(&self) -> impl Iterator<Item = &Voter> + Clone {
        self.target.iter().chain(&self.departing)
    }
}

/// When this many learners have failed, the leader tries the other members in random order. In a fixed order, a member
/// that can become a voter might wait behind thousands that cannot.
const FAILURES_BEFORE_RANDOM: u32 = 16;

/// The learners that lately failed to become voters. The leader tries none of them again before [`until`](Self::until).
///
/// There may be thousands of them, so the leader keeps them in an [`IdFilter`]. It also passes over other members
/// that the filter contains. They have their turn later: when the filter is cleared, the hash changes. See rule 7 of
/// `docs/council.md` (slow learners).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct FailedLearners {
    keys: IdFilter<8>,
    /// When the first of these learners failed. The hash of an id depends on this time.
    since: Instant,
    /// When the last of them failed.
    last_at: Instant,
    /// When the leader forgets all of them.
    until: Instant,
    /// When the leader last gave one up because it took too long. Zero if all of them left, or if there are none.
    timed_out_at: Instant,
    /// When one of them last said that it could not vote now. Zero if none did.
    declined_at: Instant,
    /// One of them has not answered at all, so it may be cut off from this leader.
    has_silent: bool,
}

impl FailedLearners {
    pub(crate) const NONE: Self = Self {
        keys: IdFilter::EMPTY,
        since: Instant::ZERO,
        last_at: Instant::ZERO,
        until: Instant::ZERO,
        timed_out_at: Instant::ZERO,
        declined_at: Instant::ZERO,
        has_silent: false,
    };

    /// Adds learners that have failed. They and all earlier ones are remembered until `until` at least.
    pub(crate) fn add(&mut self, now: Instant, ids: impl Iterator<Item = u64>, until: Instant) {
        if self.is_empty(now) {
            *self = Self { since: now, ..Self::NONE };
        }
        for id in ids {
            self.keys.insert(self.key(id));
        }
        (self.last_at, self.until) = (now, self.until.max(until));
    }

    pub(crate) const fn last_at(&self) -> Instant {
        self.last_at
    }

    pub(crate) fn is_empty(&self, now: Instant) -> bool {
        now >= self.until
    }

    pub(crate) fn contain(&self, now: Instant, id: u64) -> bool {
        !self.is_empty(now) && self.keys.contains(self.key(id))
    }

    /// Notes that learners have failed because they took too long. Call this after [`add`](Self::add).
    pub(crate) const fn note_timeout(&mut self, now: Instant) {
        self.timed_out_at = now;
    }

    /// Whether any of them took too long, after `since`.
    pub(crate) fn have_timed_out(&self, now: Instant, since: Instant) -> bool {
        !self.is_empty(now) && self.timed_out_at > since
    }

    /// Notes that a learner has failed without any answer. Call this after [`add`](Self::add).
    pub(crate) const fn note_silent(&mut self) {
        self.has_silent = true;
    }

    /// Whether there are failed learners, and none of them was silent.
    pub(crate) fn have_all_answered(&self, now: Instant) -> bool {
        !self.is_empty(now) && !self.has_silent
    }

    /// Whether none of them has failed for another reason than that it was leaving.
    pub(crate) fn have_all_left(&self) -> bool {
        !self.has_silent && self.timed_out_at.max(self.declined_at) == Instant::ZERO
    }

    /// Notes that a learner has failed because it could not vote now. Call this after [`add`](Self::add).
    pub(crate) const fn note_decline(&mut self, now: Instant) {
        self.declined_at = now;
    }

    /// Whether any of them has failed from `since` on, for a reason that may pass: it took too long, or could not vote.
    pub(crate) fn may_recover(&self, now: Instant, since: Instant) -> bool {
        !self.is_empty(now) && self.timed_out_at.max(self.declined_at) >= since
    }

    /// Returns a number for a member. The leader tries members with greater numbers first. If many learners have
    /// failed, the numbers are random. Otherwise, all are 0, and other criteria decide.
    pub(crate) fn turn(&self, now: Instant, id: u64) -> u64 {
        let is_random = !self.is_empty(now) && self.keys.count() >= FAILURES_BEFORE_RANDOM;
        if is_random { mix(!id ^ self.since.as_micros()) } else { 0 }
    }

    const fn key(&self, id: u64) -> u64 {
        id ^ self.since.as_micros()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::time::Duration;

    /// Only the member with the greatest id can become a voter. While all members have the same `turn`, the leader
    /// tries this member last.
    #[test]
    fn member_that_can_become_a_voter_has_its_turn_however_many_others_fail() {
        const STEP: Duration = Duration::from_secs(10);
        for others in [1, 7, 8, 100, 1_000, 5_000] {
            let (mut failed, mut now) = (FailedLearners::NONE, Instant::from_micros(1));
            for step in 0.. {
                assert!(step < 20_000, "the member has no turn among {others} others");
                let candidates = (0..=others).rev().filter(|id| !failed.contain(now, *id));
                match candidates.max_by_key(|id| failed.turn(now, *id)) {
                    Some(id) if id == others => break,
                    Some(id) => failed.add(now, [id].into_iter(), now + STEP.times(6)),
                    None => {}
                }
                now += STEP;
            }
        }
    }
}
