//! Rule 7 of `docs/council.md`: how voters change.

use super::change_timeouts::DISTANT_LEARNER_TIMEOUT;
use super::configuration::{are_most, is_majority};
use super::leader::LONGEST_WRITE;
use super::local::{FailedLearners, Stage};
use super::{
    ChangeError, Configuration, Constants, Council, Now, Role, Rule, Voter, VoterChange, Voters,
};
use crate::time::{Duration, Instant};

/// How long the leader passes over a learner that has failed to become a voter, in multiples of a step's timeout.
const FAILED_LEARNER_TIMEOUTS: u32 = 6;

/// A learner is slow if its first write takes this long.
const SLOW_LEARNING: Duration = Duration::from_secs(7);

/// An answer counts for this long even if gossip says otherwise, because gossip may be wrong about a distant voter.
const FRESH_ANSWER: Duration = Duration::from_secs(3);

impl Council {
    /// Rule 7: begins to replace the voters by `target`. If these are the voters already, nothing changes.
    ///
    /// Each of the first two steps of rule 7 may take 5 leases, or 10 s if that is longer. While a voter leaves or the
    /// leader stops, the longer lease does not count. While a voter stops, the first step has at least 15 s. If a step
    /// takes more time, the leader gives the change up. But if the disks of the old voters are that slow, the second
    /// step may take 2 minutes.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub fn change_voters(&mut self, now: &Now, target: &Voters) -> Result<(), ChangeError> {
        self.check_may_change(now)?;
        let configuration = &self.record.state.configuration;
        // While the configuration is joint, no other change can begin. A change that still waits for its learners is
        // replaced by the new change.
        if configuration.is_joint()
            || self.awaits_claim_for(now.mono, target)
            || !self.may_send_to_learners()
        {
            return Err(ChangeError::Busy);
        }
        let is_under_way = self.awaits_learners() && !self.change.is_optional();
        if is_under_way && are_same_voters(self.change.target(), target) {
            if self.awaits_second_choice() {
                self.change.take_slow();
                self.advance_change(now);
            }
            return Ok(());
        }
        if !self.can_become_voters(target) {
            return Err(ChangeError::Voters);
        }
        if are_same_voters(configuration.old_set(), target) {
            return Ok(());
        }
        // Gossip may change the target again and again. A learner that stays in it must still time out.
        let keeps_learner = is_under_way && self.learners().any(|it| target.contains(it));
        let until = if keeps_learner && self.is_learning_urgent(now) {
            self.change.poll_timeout()
        } else {
            now.mono + self.record.state.constants.change_timeout().max(self.least_learning_time())
        };
        if self.participation.is_leaving {
            self.participation.handover_since.get_or_insert(now.mono);
        }
        self.change = VoterChange::learning(target.clone(), now.mono, until);
        self.update_peers();
        self.repeat_heartbeat(now);
        self.advance_change(now);
        Ok(())
    }

    /// Whether nodes without a vote may have the newest version. If it removes voters, they get it only after the
    /// commit: a candidate without this version may need their votes, and they would refuse that candidate. A mere
    /// check of the disks removes none, and neither a leader that leaves nor a trial has time to wait for it.
    pub(super) fn may_send_to_learners(&self) -> bool {
        self.has_committed_all()
            || (self.participation.is_leaving || self.change.is_optional())
                && self.leadership.renewal == self.record.state.id
                && self.follows(Rule::LearnBeforeCommit)
    }

    /// Whether a learner has turned out to be [slow](Self::are_slow_successors). The change goes on only if the same
    /// voters are chosen again.
    fn awaits_second_choice(&self) -> bool {
        !self.change.takes_slow() && self.are_slow_successors(self.change.target())
    }

    /// Whether these nodes can replace the voters: see [`ChangeError::Voters`].
    fn can_become_voters(&self, target: &Voters) -> bool {
        let old = self.record.state.configuration.old_set();
        let has_moved = |old: &Voter| target.iter().any(|new| (old.id == new.id) != (old == new));
        Configuration::from_parts(target.clone(), Voters::new())
            .is_some_and(|c| c.contains(self.settings.me.id) || has_single_voter(old, target))
            && !old.iter().any(has_moved)
            && !target.len().is_multiple_of(2)
    }

    /// How long the node `id` took to answer the newest heartbeat that it has acknowledged. `None` if there is no
    /// such heartbeat, or if this leader had already forgotten it.
    pub(crate) fn round_trip(&self, id: u64) -> Option<Duration> {
        if id == self.settings.me.id {
            return Some(Duration::ZERO);
        }
        self.peers.get(id)?.round_trip
    }

    /// Rule 7: whether a learner is near enough to become a voter. A node that becomes the only voter may be anywhere.
    fn is_near(&self, now: &Now, id: u64) -> bool {
        // When this leader is gone, the others have to elect one of them. They may be twice as far from each other as
        // from this leader, and can still renew a lease then.
        let constants = &self.record.state.constants;
        let (lease, reserve) = (constants.lease(), constants.lease().scale(1, 4));
        let fits = |round_trip: Duration| {
            let needed = round_trip.times(2) + self.unavoidable_width(now) + reserve;
            needed <= constants.shortened(lease)
        };
        self.change.target().len() == 1 || self.round_trip(id).is_some_and(fits)
    }

    /// Returns whether the replicated state has an old address of a voter that has moved. If so, proposes a version
    /// with the present address, unless an earlier version is not committed yet. So call this until it returns `false`.
    pub(crate) fn update_addresses(&mut self, now: &Now) -> bool {
        let has_moved = |voter: &Voter| self.is_voter_elsewhere(voter);
        let is_outdated = self.record.state.configuration.voters().any(has_moved);
        if is_outdated {
            let _ = self.renew_version(now);
        }
        is_outdated
    }

    /// Proposes the same state again, with the present addresses of the voters. The new version gives locks more
    /// fencing tokens, and shows whether the disks of the voters still work.
    ///
    /// # Errors
    /// A [`ChangeError`]; nothing has changed.
    pub(crate) fn renew_version(&mut self, now: &Now) -> Result<(), ChangeError> {
        self.check_may_propose(now)?;
        self.leadership.renewal = self.next_version();
        self.propose(now, &|_| {});
        Ok(())
    }

    /// Sets whether more than one member could take the vote of this only voter.
    pub(crate) const fn set_has_other_successor(&mut self, has_other: bool) {
        self.has_other_successor = has_other;
    }

    /// Lets this leader choose failed learners again.
    pub(crate) fn forget_failed_learners(&mut self) {
        self.failed_learners = FailedLearners::NONE;
    }

    /// Stores the record again, which shows whether the disk of this node still works.
    pub(crate) fn store_again(&mut self) {
        self.record.change(|_| {});
    }

    pub(super) fn check_may_propose(&self, now: &Now) -> Result<(), ChangeError> {
        self.check_may_change(now)?;
        self.has_committed_all().ok_or(ChangeError::Busy)
    }

    /// Like [`check_may_propose`](Self::check_may_propose), but the newest version need not be committed yet.
    fn check_may_change(&self, now: &Now) -> Result<(), ChangeError> {
        // After a pause, a request may come before the timer that makes this leader step down.
        if self.role != Role::Leader
            || self.leadership.transfer().is_some()
            || self.is_lease_lost(now)
        {
            return Err(ChangeError::NotLeader);
        }
        // A voter that goes may be killed before a late claim arrives. `awaits_claim_for` limits the change.
        let cannot_wait = (self.is_any_voter_leaving() || self.is_any_voter_stopping())
            && (self.is_claim_late(now.mono) || self.has_reading())
            && self.follows(Rule::ChangeBeforeLateClaim);
        if !self.is_checking_end() || cannot_wait { Ok(()) } else { Err(ChangeError::Busy) }
    }

    /// Takes the next step of a change of voters, or gives it up.
    pub(super) fn advance_change(&mut self, now: &Now) {
        if self.awaits_learners() && now.mono.since(self.change.chosen_at()) >= SLOW_LEARNING {
            self.expects_slow_learners_until = now.mono + LONGEST_WRITE;
        }
        if self.is_change_urgent() || self.is_learning_urgent(now) {
            // A node that leaves or stops gives up after a while, however long the lease is.
            let limit = if self.awaits_learners() {
                self.least_learning_time()
            } else {
                self.least_joint_time(now)
            };
            self.change.limit_step(now.mono + limit);
            let is_distant = |it: &Voter| self.has_newest(it.id) && !self.is_near(now, it.id);
            if self.awaits_learners() && self.learners().any(is_distant) {
                self.change.limit_step(now.mono + DISTANT_LEARNER_TIMEOUT);
            }
        }
        let is_overdue = self.change.is_overdue(now.mono);
        let is_joint = self.record.state.configuration.is_joint();
        match self.change.stage() {
            // The rule `AbandonOwn` makes a leader complete the change of an earlier leader instead of abandoning it.
            // Only tests switch this rule off.
            Stage::None if is_joint && !self.follows(Rule::AbandonOwn) => self.abandon_change(now),
            // A learner that wants to leave waits until the leader gives up the change. So the leader does this at
            // once.
            Stage::Learning if self.has_leaving_learner() => {
                // The learner is soon gone, however long the lease is. A member with the same hash may be needed then.
                let until = now.mono + Constants::SHORTEST_CHANGE_TIMEOUT;
                self.end_learning(now, until, &|council, id| council.is_leaving(id));
            }
            // This learner may still be good enough when a voter has to be replaced.
            Stage::Learning if is_overdue && self.change.is_optional() => self.end_change(),
            Stage::Learning if is_overdue => {
                let until = passed_over_until(now, self.record.state.constants.change_timeout());
                // A learner that has declined is among the failed ones already.
                let is_silent = |learner: &Voter| {
                    !self.is_answering(now.mono, learner.id)
                        && !self.has_failed_to_join(now.mono, learner.id)
                };
                let has_silent = self.learners().any(is_silent);
                self.end_learning(now, until, &|council, id| !council.can_join(now, id));
                self.failed_learners.note_timeout(now.mono);
                if has_silent {
                    self.failed_learners.note_silent();
                }
            }
            Stage::Learning if self.has_committed_all() && self.can_learners_join(now) => {
                self.propose_joint_configuration(now);
            }
            Stage::Joint { .. } if is_overdue && self.may_abandon_change() => {
                if self.has_slow_old_voters() && self.is_acknowledged_in_time(now) {
                    self.change.extend_step(now.mono + Constants::LONGEST_RESEND_INTERVAL);
                }
                if self.change.is_overdue(now.mono) {
                    // The next successor may be just as slow.
                    self.expects_slow_learners_until = now.mono + LONGEST_WRITE;
                    self.abandon_change(now);
                }
            }
            Stage::Final if is_overdue || self.are_departing_told() => self.end_change(),
            _ => {}
        }
    }

    /// Whether a voter is about to leave, or this leader to stop.
    pub(super) fn is_change_urgent(&self) -> bool {
        self.is_any_voter_leaving() || self.is_stopping()
    }

    /// Whether this leader waits for learners, and a voter that leaves or stops waits for that change.
    fn is_learning_urgent(&self, now: &Now) -> bool {
        self.awaits_learners() && self.has_waiting_voter(now.mono)
    }

    /// Whether a voter leaves, or stops and has not exited yet.
    pub(crate) fn has_waiting_voter(&self, now: Instant) -> bool {
        let waits = |it: &Voter| {
            self.peers.get(it.id).is_some_and(|peer| peer.gossip.is_stopping)
                && self.is_answering(now, it.id)
        };
        self.is_change_urgent() || self.record.state.configuration.voters().any(waits)
    }

    /// The learners that have not answered in time, while a voter waits for the change.
    pub(crate) fn silent_learners(&self, now: &Now) -> impl Iterator<Item = &Voter> {
        let is_due = self.is_learning_urgent(now)
            && now.mono.since(self.change.chosen_at()) >= DISTANT_LEARNER_TIMEOUT;
        let is_silent = |id| self.peers.get(id).is_some_and(|it| it.heard_at == Instant::ZERO);
        self.learners().filter(move |it| is_due && is_silent(it.id))
    }

    /// Gives up a change that is not proposed yet, because this learner may be cut off from the leader.
    pub(crate) fn pass_over(&mut self, now: &Now, learner: u64) {
        let until = passed_over_until(now, Constants::SHORTEST_CHANGE_TIMEOUT);
        self.end_learning(now, until, &|_, id| id == learner);
        self.failed_learners.note_silent();
    }

    pub(crate) const fn is_stopping(&self) -> bool {
        self.participation.is_stopping
    }

    /// This node is about to stop. A change of voters has to end before that.
    pub(crate) fn note_stop(&mut self) {
        self.participation.version_at_stop = self.record.state.id;
        self.participation.is_stopping = true;
        if self.leaves_election_to_old_voters() {
            self.store_again();
        }
    }

    /// Whether a majority of the old voters has not stored the joint configuration in time. As long as they lack it,
    /// they could not store the way back either. Afterwards, the new voters may be just as slow, and the next attempt
    /// would fail like this one. So the leader goes on waiting, unless the change is urgent.
    fn has_slow_old_voters(&self) -> bool {
        let old = self.record.state.configuration.old_set();
        !is_majority(old, &|id| self.has_newest(id))
            || self.change.is_extended() && !self.is_change_urgent()
    }

    /// Abandons a proposed change of voters at once if one of the learners is gone, or most of the new voters are.
    pub fn abandon_change_if(&mut self, now: &Now, is_gone: &dyn Fn(&Voter) -> bool) {
        let old = self.record.state.configuration.old_set();
        let target = self.change.target();
        let mut learners = target.iter().filter(|voter| !old.contains(voter));
        let is_there = |id| target.iter().any(|voter| voter.id == id && !is_gone(voter));
        if self.may_abandon_change() && (learners.any(is_gone) || !is_majority(target, &is_there)) {
            self.abandon_change(now);
        }
    }

    /// Rule 7: steps down. The only old voter first abandons its change, which no later leader could do. Otherwise it
    /// would depend on new voters that may be lost.
    pub(super) fn abandon_and_step_down(&mut self, now: &Now) {
        let is_alone = self.record.state.configuration.old_set().len() == 1;
        if is_alone && self.may_abandon_change() && self.follows(Rule::AbandonBeforeStepDown) {
            self.abandon_change(now);
        }
        self.step_down(now);
    }

    /// Whether this leader can still abandon a change of voters: it has proposed the joint configuration itself, in
    /// this term, and the joint configuration is not committed.
    pub(crate) fn may_abandon_change(&self) -> bool {
        matches!(self.change.stage(), Stage::Joint { version, .. } if self.committed < version)
    }

    /// Whether this node leads, and has proposed a version after its first one that is not committed yet.
    pub(crate) fn has_uncommitted_change(&self) -> bool {
        self.role == Role::Leader
            && self.has_committed_in_term()
            && self.committed != self.record.state.id
    }

    /// The nodes that are about to become voters.
    pub(crate) fn learners(&self) -> impl Iterator<Item = &Voter> {
        let configuration = &self.record.state.configuration;
        self.change.target().iter().filter(|voter| !configuration.contains(voter.id))
    }

    fn has_leaving_learner(&self) -> bool {
        self.learners().any(|learner| self.is_leaving(learner.id))
    }

    fn is_leaving(&self, id: u64) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.is_leaving)
    }

    /// Gives up a change that is not proposed yet, and remembers the learners for which `has_failed` holds. The
    /// leader passes them over `until` this instant.
    fn end_learning(&mut self, now: &Now, until: Instant, has_failed: &dyn Fn(&Self, u64) -> bool) {
        let ids = self.learners().map(|learner| learner.id).filter(|id| has_failed(self, *id));
        let mut failed = self.failed_learners.clone();
        failed.add(now.mono, ids, until);
        self.failed_learners = failed;
        self.end_change();
    }

    /// A learner says that it could not vote now. If a voter is about to leave, there is no time to wait, so other
    /// members should be tried first. The change goes on until the leader chooses others.
    ///
    /// A voter says so only if it leaves, and cannot store the term for an acknowledgement.
    pub(super) fn receive_decline(&mut self, now: &Now, id: u64) {
        if self.record.state.configuration.old_set().iter().any(|voter| voter.id == id) {
            self.peers.note_leaving(id);
        }
        if self.is_any_voter_leaving() && self.learners().any(|learner| learner.id == id) {
            let until = passed_over_until(now, Constants::SHORTEST_CHANGE_TIMEOUT);
            self.failed_learners.add(now.mono, core::iter::once(id), until);
            self.failed_learners.note_decline(now.mono);
        }
    }

    /// Whether this leader waits for learners, and has not proposed its change of voters yet.
    pub(crate) fn awaits_learners(&self) -> bool {
        self.change.stage() == Stage::Learning
    }

    /// Whether this leader waits for learners that will replace it, too.
    pub(crate) fn awaits_own_replacement(&self) -> bool {
        self.awaits_learners() && !self.change.target().contains(&self.settings.me)
    }

    /// Tells this node for how long its disk has stored nothing, although a record is waiting. After a
    /// [stall](super::DISK_STALL), it asks leaders not to make it a voter.
    pub(crate) const fn set_unsaved_for(&mut self, time: Duration) {
        self.participation.unsaved_for = time;
    }

    /// Rule 7: whether this leader has lately failed to make that node a voter. Other members should be tried first.
    /// The leader stores only a hash of each id, so the answer may also be `true` for a node that it has not tried.
    #[must_use]
    pub fn has_failed_to_join(&self, now: Instant, id: u64) -> bool {
        self.failed_learners.contain(now, id)
    }

    /// When this leader last failed to make a node a voter.
    pub(crate) const fn last_failed_learner_at(&self) -> Instant {
        self.failed_learners.last_at()
    }

    /// Whether this leader has lately failed to make any node a voter.
    pub(crate) fn has_failed_learners(&self, now: Instant) -> bool {
        !self.failed_learners.is_empty(now)
    }

    /// Whether a node has taken too long to become a voter, after `since`.
    pub(crate) fn has_slow_learners(&self, now: Instant, since: Instant) -> bool {
        self.failed_learners.have_timed_out(now, since)
    }

    /// Whether learners have lately failed, although all of them have answered. For example, they are too distant, or
    /// their disks are slow. Another leader would do no better.
    pub(crate) fn have_failed_learners_answered(&self, now: Instant) -> bool {
        self.failed_learners.have_all_answered(now)
    }

    /// Whether no learner has lately failed for another reason than that it was leaving.
    pub(crate) fn have_all_failed_learners_left(&self) -> bool {
        self.failed_learners.have_all_left()
    }

    /// Whether a node has failed to become a voter from `since` on, but may succeed later.
    pub(crate) fn may_learners_recover(&self, now: Instant, since: Instant) -> bool {
        self.failed_learners.may_recover(now, since)
    }

    /// Returns a number for a member. The leader tries members with greater numbers first. All numbers are 0 unless
    /// many learners have failed lately.
    pub(crate) fn learner_turn(&self, now: Instant, id: u64) -> u64 {
        self.failed_learners.turn(now, id)
    }

    pub(super) fn end_change(&mut self) {
        self.change = VoterChange::NONE;
        self.update_peers();
    }

    /// Whether this leader has removed voters that do not know that yet.
    pub(crate) fn tells_removed_voters(&self, is_there: &dyn Fn(&Voter) -> bool) -> bool {
        let waits = |it: &Voter| is_there(it) && !self.has_newest(it.id);
        self.role == Role::Leader && self.change.departing().iter().any(waits)
    }

    fn are_departing_told(&self) -> bool {
        self.change.departing().iter().all(|v| self.has_newest(v.id))
    }

    fn can_join(&self, now: &Now, id: u64) -> bool {
        self.has_newest(id) && self.is_answering(now.mono, id) && self.is_near(now, id)
    }

    /// With a long lease, a voter counts as answering long after it has failed. Gossip shows that sooner.
    fn has_probably_failed(&self, now: Instant, id: u64) -> bool {
        let peer = self.peers.get(id);
        peer.is_some_and(|it| it.gossip.seems_dead && now.since(it.heard_at) >= FRESH_ANSWER)
    }

    /// Rule 7, step 2: whether the leader can propose the joint configuration. All learners have to be ready. A
    /// majority of the old voters and a majority of the new ones have to answer, and to have the newest version.
    fn can_learners_join(&self, now: &Now) -> bool {
        let (old, target) = (self.record.state.configuration.old_set(), self.change.target());
        // A voter whose disk has stalled still answers, but could not store the joint configuration.
        let is_answering = |voter: &&Voter| {
            self.is_answering(now.mono, voter.id)
                && !self.has_probably_failed(now.mono, voter.id)
                && self.has_newest(voter.id)
        };
        let is_old = |voter: &&Voter| old.contains(voter);
        let learners = || target.iter().filter(|v| !old.contains(v));
        let is_ready = |v: &Voter| self.can_join(now, v.id) && !self.is_leaving(v.id);
        let staying = target.iter().filter(is_old).filter(is_answering).count();
        let answering = old.iter().filter(is_answering).count();
        // Old voters that are not in `target` count in the majority of the old voters only in two cases: if no voter
        // joins, or if one of the two sets has a single voter.
        let has_single = has_single_voter(old, target);
        let count_all = learners().next().is_none() || has_single;
        let old_agree = are_most(if count_all { answering } else { staying }, old);
        // Learners count in the majority of `target` only in the second case.
        let joining = if has_single { learners().count() } else { 0 };
        let new_agree = are_most(staying + joining, target);
        learners().all(is_ready) && old_agree && new_agree && !self.awaits_second_choice()
    }

    /// Rule 7, step 2.
    fn propose_joint_configuration(&mut self, now: &Now) {
        self.joint_since = now.mono;
        let target = self.change.target().clone();
        let version = self.next_version();
        let until =
            now.mono + self.record.state.constants.change_timeout().max(self.least_joint_time(now));
        self.change.propose_joint(version, until, now.mono + LONGEST_WRITE);
        if !self.follows(Rule::JointFirst) {
            return self.propose_new_configuration(now, target);
        }
        self.propose(now, &|state| {
            if let Some(joint) = state.configuration.joint(&target) {
                state.configuration = joint;
            }
        });
    }

    /// Rule 7, step 3: proposes the new voters alone, after the joint configuration is committed. An earlier leader may
    /// have begun the change.
    pub(super) fn advance_joint_configuration(&mut self, now: &Now) {
        let configuration = &self.record.state.configuration;
        let is_old = |it: &Voter| self.is_old_candidate(it.id);
        if configuration.is_joint()
            && self.has_committed_all()
            && !self.delays_voters(now.mono, configuration.new_set(), &is_old)
            && !self.loses_readers(now.mono, configuration.new_set())
        {
            let target = configuration.new_set().clone();
            self.propose_new_configuration(now, target);
        }
    }

    fn propose_new_configuration(&mut self, now: &Now, target: Voters) {
        let old = self.record.state.configuration.old_set();
        let departing = old.iter().filter(|v| !target.contains(v)).copied().collect();
        self.change = VoterChange::last_step(target.clone(), departing);
        self.participation.has_removed_itself = !target.contains(&self.settings.me);
        self.propose(now, &|state| state.configuration = Configuration::of(target.clone()));
    }

    /// Rule 7: replaces the joint configuration by the old voters. Only the leader that proposed the joint
    /// configuration may do this, in the same term and before the commit.
    fn abandon_change(&mut self, now: &Now) {
        self.change = VoterChange::NONE;
        self.propose(now, &|state| state.configuration = state.configuration.only_old());
    }
}

/// Until when the leader passes over a learner that has just failed in a step with this timeout.
fn passed_over_until(now: &Now, timeout: Duration) -> Instant {
    now.mono + timeout.times(FAILED_LEARNER_TIMEOUTS)
}

/// Whether one of the two sets has a single voter. Then the voters that stay cannot be a majority of both.
fn has_single_voter(old: &Voters, target: &Voters) -> bool {
    old.len() == 1 || target.len() == 1
}

fn are_same_voters(a: &Voters, b: &Voters) -> bool {
    a.len() == b.len() && a.iter().all(|voter| b.contains(voter))
}
