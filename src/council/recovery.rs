//! Forced recovery: an operator makes one node the only voter, because most voters are lost for good.

use super::local::{
    FAILURE_TIME, NEWS_MS, NEWS_TIME, OwnVote, Removal, shortest_recovery, time_for_old_voters,
    usual_promise,
};
use super::promise::NO_TRUE_TIME;
use super::relation::{is_recovered, origin};
use super::{
    Configuration, Constants, Council, LostCouncil, NOBODY, NoClaim, Now, PROMISE_MS_MAX, Record,
    Role, Rule, Term, Version,
};
use crate::time::{Duration, Instant};

/// After a recovery, the longest [promise](super::promise) of the council is at least this many milliseconds. The new
/// leader waits for that time before it leads. So old voters that come back have time to learn of the recovery.
const PROMISE_MS_MIN: u32 = NEWS_TIME.as_millis() as u32;

/// For the longest promise and this time after its election, a node waits for predecessors that it hears of.
const PREDECESSOR_TIME: Duration = Duration::from_secs(15);

/// If a new leader still lacks a quorum this long after its own write, it may have been cut off meanwhile.
const PROMPT_COMMIT: Duration = Duration::from_millis(500);

/// How long a leader waits for another council whose longest promise is `promise_ms`, in milliseconds.
fn wait_ms(promise_ms: u32) -> u32 {
    promise_ms.saturating_add(NEWS_MS).min(PROMISE_MS_MAX)
}

/// How long a leader of this council waits for other councils with the same [`origin`], as far as this node knows them.
/// After a forced recovery, the old council may still have a leader: see [`wait_ms`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OtherPromise {
    /// In milliseconds; 0 if the longest promise of this node's council is as long.
    pub(super) ms: u32,
    /// The latest generation of the other councils.
    generation: u16,
}

impl OtherPromise {
    pub(super) const NONE: Self = Self { ms: 0, generation: 0 };
}

impl Council {
    /// Call this before a founding. If this node has no replicated state, it takes these constants,
    /// unless they are invalid. If it already knows a greater `promise_ms`, it keeps that value.
    pub(crate) fn set_unknown_constants(&mut self, constants: Constants) {
        let known = self.record.state.constants;
        let promise_ms = constants.promise_ms.max(known.promise_ms);
        let constants = Constants { promise_ms, ..constants };
        if !self.has_council() && constants.are_valid() && constants != known {
            self.record.change(|record| record.state.constants = constants);
        }
    }

    /// Call this right before a recovery, with [its constants](Self::constants_for_recovery).
    pub(crate) fn take_constants(&mut self, constants: Constants) {
        self.record.change(|record| record.state.constants = constants);
    }

    /// Makes this node the only voter of the council. It leads when all promises of the old voters are over.
    ///
    /// Call this only if too few of the old voters are left for a quorum. A quorum could elect another leader.
    ///
    /// `random` becomes the lower half of the cluster id, and must not be 0. Returns `false`, and changes nothing, if
    /// the council has reached the last generation.
    pub fn recover(&mut self, now: &Now, lost: &LostCouncil, random: u32) -> bool {
        self.count_marks_as_announced();
        self.note_announced_version(self.known_constants().id);
        let last_term = lost.id.term.max(self.record.term).max(self.reached_term());
        let mut last = self.record.state.id.max(lost.id);
        if last.term == Term::ZERO {
            // A node whose version has term 0 counts as still founding its council. When it restarts, it forgets such a
            // council. So the recovered version gets a later term. The old `seq` is not used, because it may be a hash
            // of a list of founders.
            last = Version { term: last_term.max(Term::ZERO.next()), seq: 0 };
        }
        // The fencing tokens of locks must rise. Their upper part is the sum of the term's number and `seq`. The next
        // `seq` is 1, so the sum rises if the number of the new term is at least the last sum.
        let last_sum = last.term.raised_by(last.seq);
        let greatest =
            last_term.with_number_at_least(last_sum).greatest_parts(self.greatest_announced);
        let Some(term) = greatest.recovered(self.least_term) else { return false };
        let me = self.settings.me;
        self.record.change(|record| {
            let state = &mut record.state;
            if !state.constants.are_valid() {
                state.constants = Constants::DEFAULT;
            }
            let promise_ms = state.constants.promise_ms.max(lost.promise_ms);
            state.constants.promise_ms = wait_ms(promise_ms).max(PROMISE_MS_MIN);
            state.configuration = Configuration::of([me].into_iter().collect());
            state.release = None;
            state.id = Version { seq: 0, ..last };
            record.cluster = origin(lost.cluster) << 32 | u64::from(random);
            record.term = term;
            record.voted_for = NOBODY;
        });
        self.founds_alone = false;
        self.recovers_from = Some(last.term);
        self.take_doubted_end();
        self.participation.is_replaced = false;
        self.participation.has_new_recovery = true;
        self.attendance.note_recovery();
        self.election.set_earliest(Instant::ZERO);
        self.step_down(now);
        self.assume_longest_promise(now);
        self.start_election(now);
        true
    }

    /// Whether this node has recovered its council, and can still give up the recovery. It can until it commits a
    /// version: before that, no other node takes it for a successor.
    pub(super) const fn can_give_up_recovery(&self) -> bool {
        self.recovers_from.is_some()
    }

    /// Call this after a restart. The node does not know what it has committed, so it can give up a recovery only if its
    /// disk has no version from after that.
    pub(super) fn restore_recovery(&mut self) {
        let Record { cluster, state, .. } = self.record();
        let is_alone = state.configuration.voters().map(|it| it.id).eq([self.settings.me.id]);
        // The lower half of the cluster id is 0 until a recovery. `recover` sets `seq` to 0. The first version after
        // the recovery has `seq` 1.
        let has_no_version = is_recovered(*cluster) && state.id.seq == 0 && is_alone;
        self.recovers_from = has_no_version.then_some(state.id.term);
    }

    /// Whether this node can give up its recovery, because other nodes have elected a leader in the term `elected`.
    /// That term has to be later than the term of the last version before the recovery.
    pub(crate) fn can_join_elected_leader(&self, elected: Term) -> bool {
        self.recovers_from.is_some_and(|last| elected > last)
    }

    /// Another council of the same origin has reached the term `other`. If this node leads, it starts an election in a
    /// later generation than those of both councils. So its council becomes the successor of the other one. A candidate
    /// of the first release learns that generation from a refusal.
    pub(crate) fn overtake(&mut self, now: &Now, other: Term) {
        let greatest = self.record.term.max(other).greatest_parts(self.greatest_announced);
        let Some(later) = greatest.recovered(self.least_term) else { return };
        if self.check_may_propose(now).is_ok() {
            self.enter_term(now, later);
            self.start_election(now);
        } else if self.is_about_to_lead(now) {
            // Until this node can start that election, its token is lower than those of the other council.
            self.wait_for_longest_promise(now);
        } else if self.inquires_for_old_candidate() && self.is_behind_successor() {
            self.enter_term(now, later);
        }
    }

    /// Sets the term of a successor of this council that members have told of; `None` = this node knows of none.
    pub(crate) fn set_successor(&mut self, term: Option<Term>) {
        self.participation.successor_term = term.unwrap_or(Term::ZERO);
    }

    /// Whether a leader of the present term would have lower fencing tokens than that successor has had.
    pub(super) fn is_behind_successor(&self) -> bool {
        let successor = self.participation.successor_term;
        successor != Term::ZERO
            && self.record.term.generation() <= successor.generation()
            && self.follows(Rule::OvertakeBeforeOldLeader)
    }

    /// Call this right before a commit. If this leader knows of no earlier commit in its generation, or of none since a
    /// disruption or a long absence, another council of the same origin may still have a leader: see "Forced recovery"
    /// in `docs/council.md`. So this leader waits for the longest promise. The first version of a founded council needs
    /// no wait.
    pub(super) fn wait_for_leases_of_other_councils(&mut self, now: &Now) {
        let was_disrupted = self.attendance.end_disruption();
        let is_first_commit = !self.has_committed_in_term();
        if (self.is_in_new_generation() || was_disrupted) && !self.is_at_first_version() {
            self.wait_for_longest_promise(now);
        }
        // If an earlier elected node has begun this wait, the votes have passed on the rest of it.
        if is_first_commit && !self.inquiry.has_waiting_node() {
            self.wait_for_clients_of_old_voters(now);
        }
        if is_first_commit && self.may_have_missed_news(now.mono) {
            self.inquire(now.mono);
            self.wait_for_news(now);
        }
    }

    /// Whether a forced recovery has made this council.
    fn is_recovered(&self) -> bool {
        is_recovered(self.record.cluster)
    }

    /// A council that has overtaken another one keeps its id, but has raised its longest promise.
    fn may_have_overtaken(&self) -> bool {
        let constants = &self.record.state.constants;
        constants.promise() > usual_promise(constants)
    }

    /// This council may have replaced another one, whose voters may have had time to lead again.
    fn wait_for_clients_of_old_voters(&mut self, now: &Now) {
        let (constants, attendance) = (self.record.state.constants, &self.attendance);
        let may_have_overtaken = self.may_have_overtaken();
        let is_long = attendance.has_been_absent_long(now.mono, &constants);
        if !is_long && !attendance.is_absent_for(now.mono, time_for_old_voters(&constants)) {
            return;
        }
        if self.is_recovered() || may_have_overtaken && is_long {
            self.wait_for_longest_promise(now);
        } else if may_have_overtaken {
            // More likely, an operator has raised the promise. A short outage must not cost all of it.
            self.attendance.await_news(now.mono + usual_promise(&constants));
        }
    }

    /// Whether this node knows of no commit in the generation of its term.
    pub(super) fn is_in_new_generation(&self) -> bool {
        self.committed.term.generation() < self.record.term.generation()
    }

    /// Whether this leader may have been cut off or suspended between its election and its first commit, and so has to
    /// wait for news again.
    fn may_have_missed_news(&self, now: Instant) -> bool {
        let elected_at = self.leadership.elected_at();
        let constants = &self.record.state.constants;
        let is_prompt = now.since(elected_at.max(self.attendance.written_at())) < PROMPT_COMMIT;
        now.since(elected_at) >= FAILURE_TIME + shortest_recovery(constants)
            || !is_prompt && self.attendance.has_been_away(now, constants)
    }

    /// Call this before a heartbeat. A leader that waits for disks does not step down when its lease ends. So it may
    /// get a lease again after it was cut off or suspended for long enough for a recovery, or for old voters to lead.
    pub(super) fn wait_for_news_if_out_of_touch(&mut self, now: &Now) {
        let may_have_old_voters = self.is_recovered() || self.may_have_overtaken();
        if may_have_old_voters && self.is_stalled(now.mono) && self.awaits_first_writes() {
            self.wait_for_longest_promise(now);
        }
        let constants = &self.record.state.constants;
        let lease_end =
            || self.lease_end().mono.max(self.leadership.elected_at() + constants.lease());
        if self.has_committed_in_term()
            && self.awaits_first_writes()
            && now.mono + constants.lease() >= lease_end() + shortest_recovery(constants)
        {
            self.attendance.await_news(now.mono + NEWS_TIME);
            self.inquire(now.mono);
        }
    }

    /// Call this for a heartbeat of a leader that no longer waits. If this node has been away, it may have been paused,
    /// and the heartbeat may have waited for it all the time. So only a heartbeat after the wait for news counts.
    pub(super) fn note_leading(&mut self, now: &Now) {
        self.participation.has_seen_lease = true;
        self.inquiry.close();
        self.inquiry.note_leading(now.mono);
        self.drop_finished_watch(now.mono);
        // The claim goes on showing a removal until a leader has risen.
        self.removal = Removal::NONE;
        self.election.own_vote = OwnVote::NONE;
        self.peers.clear_turns();
        let constants = self.record.state.constants;
        if self.attendance.has_just_returned(now.mono, &constants) {
            self.wait_for_news(now);
        }
        if !self.awaits_news(now.mono) {
            self.attendance.note_leader(now.mono, &constants);
        }
    }

    /// This node may be about to hear that its council was recovered by force while it was away. So it does not begin
    /// to lead within [`NEWS_TIME`]. A node that already leads goes on.
    pub(crate) fn wait_for_news(&mut self, now: &Now) {
        let has_begun = self.role == Role::Leader && !self.is_about_to_lead(now);
        if self.has_council() && !has_begun && self.follows(Rule::AwaitNews) {
            self.attendance.await_news(now.mono + NEWS_TIME);
        }
    }

    pub(crate) fn awaits_news(&self, now: Instant) -> bool {
        now < self.attendance.news_until()
    }

    fn is_about_to_lead(&self, now: &Now) -> bool {
        matches!(self.claim(now), Err(NoClaim::NotCommitted | NoClaim::Waiting))
    }

    /// A node that a predecessor's announcement names has sent it to this node. A client may still rely on the leader
    /// there, so an elected node that does not lead yet begins its wait for the longest promise again. It does so for a
    /// limited time, because the voter may be unable to hear of this council.
    pub(crate) fn wait_for_predecessor(&mut self, now: &Now) {
        let limit = self.record.state.constants.promise() + PREDECESSOR_TIME;
        if self.elected_at().is_some_and(|at| now.mono.since(at) < limit)
            && self.is_about_to_lead(now)
            && self.follows(Rule::AwaitPredecessor)
        {
            self.wait_for_longest_promise(now);
        }
    }

    /// This leader does not claim to lead before the longest promise from now has ended.
    pub(crate) fn wait_for_longest_promise(&mut self, now: &Now) {
        let now = self.usable(now);
        let mut longest = now.longest_promise(&self.limits());
        if now.window.is_none() {
            // Without a window of true time, the leader waits in monotonic time alone.
            longest.true_ns = NO_TRUE_TIME;
        }
        self.leadership.lease.wait_for(longest);
        // This node also stores the wait with its own promises. If it loses its leadership before the next heartbeat
        // and is elected again, it still has to wait.
        self.record_own_promise(&now);
    }

    /// Another council of the same origin has, or had, a leader in `term`, and the longest promise there is
    /// `promise_ms`. If a leader of this council has to wait longer for it than this node knew, a leader that still
    /// waits for earlier leases begins its wait again.
    pub(crate) fn note_other_promise(&mut self, now: &Now, term: Term, promise_ms: u32) {
        let known_ms = self.limits().promise_ms;
        let wait_ms = wait_ms(promise_ms);
        if wait_ms > self.record.state.constants.promise_ms {
            let OtherPromise { ms, generation } = self.other_promise;
            self.other_promise =
                OtherPromise { ms: ms.max(wait_ms), generation: generation.max(term.generation()) };
        }
        if wait_ms > known_ms && self.claim(now) == Err(NoClaim::Waiting) {
            self.wait_for_longest_promise(now);
            self.raise_promise(now);
        }
    }

    /// Call this when the leader of this council no longer waits for earlier leases. If this council is the successor
    /// of the other councils with the same origin, the leases there are over, too. So this node forgets the longest
    /// promise there.
    pub(super) fn forget_other_promise(&mut self) {
        if self.committed.term.generation() > self.other_promise.generation {
            self.other_promise = OtherPromise::NONE;
        }
    }

    /// While this leader waits for leases in another council, it proposes the longest promise there as that of its own
    /// council. If another node becomes the leader during the wait, that node knows how long to wait.
    pub(super) fn raise_promise(&mut self, now: &Now) {
        let promise_ms = self.limits().promise_ms;
        let claim = self.claim(now);
        if claim.is_ok() {
            self.forget_other_promise();
        } else if promise_ms == self.record.state.constants.promise_ms {
            // The replicated state has a promise of this length already, so the next leader waits long enough.
            self.other_promise = OtherPromise::NONE;
        } else if claim == Err(NoClaim::Waiting) && self.check_may_propose(now).is_ok() {
            self.propose(now, &|state| state.constants.promise_ms = promise_ms);
        }
    }
}
