//! The election timeout of a node of the first release runs while its disk writes. So a leader measures the writes of
//! such nodes before the council depends on them. The section "Leaving" of `docs/council.md` has the rules.

use super::local::SlowMembers;
use super::{Constants, Council, Role, Rule, Version, Voter, Voters};
use crate::time::Instant;

/// How long a write of a node of the first release takes, in whole eighths of a lease. Its election timeout is between
/// half a lease and a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Pace(u8);

impl Pace {
    /// Up to this pace, the node can take part in any election.
    pub(crate) const QUICK: Self = Self(1);
    /// The rank of an untried member behind all nodes that can elect themselves. No write has this pace.
    pub(crate) const UNTRIED: Self = Self(8);
    /// It gives each election up before it has stored its own vote. Or the time is not known.
    pub(crate) const TOO_SLOW: Self = Self(9);

    /// Up to this pace, the node elects itself as the only voter within 30 s and two leases, in 99 of 100 cases. An
    /// attempt takes up to a lease. Below half a lease, it never fails. Each further eighth adds a quarter to its risk.
    pub(crate) const fn enough(constants: &Constants) -> Self {
        match constants.lease_ms {
            ..=2_000 => Self(6),
            2_001..=6_000 => Self(5),
            6_001..=15_000 => Self(4),
            _ => Self(3),
        }
    }

    /// This pace and all slower ones at which a node may elect itself.
    pub(crate) fn and_slower(self) -> impl Iterator<Item = Self> {
        (self.0..Self::TOO_SLOW.0).map(Self)
    }
}

impl Council {
    /// See [`Pace::enough`].
    pub(crate) const fn enough_pace(&self) -> Pace {
        Pace::enough(&self.record.get().state.constants)
    }

    /// The pace of a write of the newest version that ends now. A learner's write has begun when it was chosen.
    fn pace_until(&self, now: Instant, id: u64) -> Pace {
        let is_learner = self.learners().any(|it| it.id == id);
        let chosen_at = if is_learner { self.change.chosen_at() } else { Instant::ZERO };
        let time = now.since(self.leadership.proposed_at.max(chosen_at));
        let eighths =
            time.as_micros() / self.record.state.constants.lease().scale(1, 8).as_micros().max(1);
        if eighths < 8 { Pace(eighths as u8) } else { Pace::TOO_SLOW }
    }

    /// Call this before an acknowledgement of the version `stored` counts.
    pub(super) fn measure_write(&mut self, now: Instant, id: u64, stored: Version) {
        let Some(peer) = self.peers.get(id).filter(|peer| stored > peer.accepted) else { return };
        let state = &self.record.state;
        let pace = if stored == state.id { self.pace_until(now, id) } else { Pace::TOO_SLOW };
        if peer.runs_first_release && stored == state.id && !state.configuration.contains(id) {
            self.slow_members.note(id, pace, Pace::enough(&state.constants));
        }
        self.peers.note_pace(id, pace);
    }

    /// Notes the old learners whose write is too slow already. They do not tell of a failed disk.
    pub(crate) fn measure_learners(&mut self, now: Instant) {
        let is_late = |it: &&Voter| {
            self.is_old_candidate(it.id)
                && !self.has_newest(it.id)
                && self.pace_until(now, it.id) == Pace::TOO_SLOW
        };
        let late: Voters = self.learners().filter(is_late).copied().collect();
        let enough = self.enough_pace();
        late.iter().for_each(|it| self.slow_members.note(it.id, Pace::TOO_SLOW, enough));
    }

    /// Call this for each new version. Each member has to write that one, so it can be measured again. A leader that
    /// leaves or stops has no time for that.
    pub(super) fn forget_slow_members(&mut self) {
        if !self.participation.is_leaving && !self.participation.is_stopping {
            self.slow_members = SlowMembers::NONE;
        }
    }

    /// The pace of a node of the first release. `None` = it has no vote, and has not been slower than [`Pace::enough`].
    pub(crate) fn pace(&self, id: u64) -> Option<Pace> {
        match self.peers.get(id).filter(|_| self.record.state.configuration.contains(id)) {
            Some(peer) if self.has_newest(id) || peer.pace <= Pace::QUICK => Some(peer.pace),
            Some(_) => Some(Pace::TOO_SLOW),
            None => self.slow_members.pace(id),
        }
    }

    /// Whether an old member has been too slow to take part in an election among several voters.
    pub(crate) const fn has_slow_members(&self) -> bool {
        self.slow_members.has_any()
    }

    /// Whether these voters would replace this leader, and an old learner may keep them from electing another one.
    pub(super) fn are_slow_successors(&self, target: &Voters) -> bool {
        let is_slow = |it: &Voter| {
            self.is_old_candidate(it.id)
                && !self.record.state.configuration.contains(it.id)
                && (self.pace(it.id).is_some() || target.len() > 1 && self.has_slow_members())
        };
        !target.contains(&self.settings.me)
            && target.iter().any(is_slow)
            && self.follows(Rule::MeasureSuccessor)
    }

    /// Whether this leader stops, and an old voter has nothing to write, but its [`Pace`] is from before the stop. Its
    /// disk may have become slow since, or the write may have seemed slow because the voter was away.
    pub(crate) fn has_stale_pace(&self) -> bool {
        let version = self.record.state.id;
        // The first version of a term had to wait for the vote. A voter that leaves keeps the lease up meanwhile.
        let is_first = version.seq == 1 && self.is_other_voter_leaving();
        self.is_stopping()
            && (version == self.participation.version_at_stop || is_first)
            && self.peers.iter().any(|it| it.runs_first_release && self.has_newest(it.voter.id))
    }

    /// Whether this node would be a better only voter than a leader that stops, and may return. `None` = its present
    /// write will show that.
    pub(crate) fn can_lead_alone(&self, now: Instant, id: u64) -> Option<bool> {
        let Some(peer) = self.peers.get(id).filter(|peer| peer.runs_first_release) else {
            return Some(true);
        };
        if self.has_newest(id) {
            return Some(peer.pace <= self.enough_pace());
        }
        (self.pace_until(now, id) > self.enough_pace()).then_some(false)
    }

    /// Whether this node leads, and an election without it needs an old voter.
    pub(super) fn leaves_election_to_old_voters(&self) -> bool {
        let me = self.settings.me.id;
        self.role == Role::Leader
            && self.record.state.configuration.voters().any(|it| self.is_old_candidate(it.id))
            && !self.has_quorum(&|id| id != me && !self.is_old_candidate(id))
    }

    /// Whether such a leader is writing. The old voters may be too slow to elect each other, and its own disk may have
    /// failed. A voter of a later release could be elected instead, if it has stored a version since the stop began.
    pub(crate) fn may_strand_old_voters(&self) -> bool {
        let state = &self.record.state;
        let can_lead = |it: &Voter| {
            it.id != self.settings.me.id && !self.is_old_candidate(it.id) && self.has_newest(it.id)
        };
        let is_checked = state.id != self.participation.version_at_stop && self.has_committed_all();
        self.leaves_election_to_old_voters()
            && !self.is_durable()
            && !(is_checked && state.configuration.voters().any(can_lead))
    }

    /// Whether this voter has stored the newest version, but too slowly to [elect alone](Self::can_elect_alone).
    pub(crate) fn has_slow_write(&self, id: u64) -> bool {
        self.has_newest(id) && !self.can_elect_alone(id)
    }

    /// Whether other voters answer this leader, and each of them has such a [slow write](Self::has_slow_write).
    pub(crate) fn has_only_slow_voters(&self, now: Instant) -> bool {
        let voters = self.record.state.configuration.voters().map(|it| it.id);
        let mut others = voters
            .filter(|id| *id != self.settings.me.id && self.is_answering(now, *id))
            .peekable();
        others.peek().is_some() && others.all(|id| self.has_slow_write(id))
    }

    /// Whether this voter could take part in an election without the leader. One of the first release cannot if its
    /// last write was slow.
    pub(crate) fn can_elect_alone(&self, id: u64) -> bool {
        self.peers.get(id).is_some_and(|peer| !peer.runs_first_release || peer.pace <= Pace::QUICK)
    }
}
