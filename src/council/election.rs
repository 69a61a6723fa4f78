//! How a leader is elected: rules 1, 2, 4 and 11 of `docs/council.md`. `voting.rs` has the answers of a voter.
//!
//! A node that hears no leader first asks for pre-votes, with `start_pre_vote`. These nodes need no pre-votes, and call
//! `start_election` at once:
//!
//! - a node that founds a council alone, or recovers one;
//! - the successor to which a leader transfers its leadership;
//! - a leader that needs a higher term.

use super::local::LastLeader;
use super::old_race::OldRace;
use super::promise::Promise;
use super::{
    Append, Constants, Council, Message, Now, Report, Role, Rule, Term, Version, VoterChange,
};
use crate::time::{Duration, Instant};

/// The shortest election timeout after [`Council::hurry_election`], however long the lease is.
const HURRIED_TIMEOUT: Duration = Duration::from_millis(500);

/// A candidate needs this long at most to collect its votes, even if disks are slow.
pub(super) const CANDIDATE_TIME: Duration = Duration::from_secs(5);

/// For this many leases, a node repeats its requests for pre-votes quickly.
const LEASES_AT_FULL_PACE: u32 = 3;

/// The turn of a listed founder to become the candidate, in multiples of the time for a step.
const STEPS_A_TURN: u32 = 3;

impl Council {
    /// Handles a voter's answer to a request for a pre-vote. If the voter refuses, the message contains the voter's own
    /// term. `accepted` is the version that the voter has stored.
    pub(super) fn receive_pre_vote(
        &mut self,
        now: &Now,
        message: &Message,
        granted: bool,
        accepted: Version,
    ) {
        let voter = message.from.id;
        if self.probes_reach() {
            self.peers.receive_pre_vote(now.mono, voter, accepted);
            return self.update_reach(now.mono, voter);
        }
        // Rule 11: a late answer of a removed voter must not raise the term.
        if self.role != Role::PreCandidate || self.peers.get(voter).is_none() {
            return;
        }
        self.peers.receive_pre_vote(now.mono, voter, accepted);
        self.update_reach(now.mono, voter);
        if granted && message.term == self.record.term.next() {
            self.election.add_pre_vote(voter);
            self.count_votes(now);
        } else if !granted && message.term > self.record.term {
            self.enter_term(now, message.term);
        } else if !granted && self.has_heard_no_leader_for_a_lease(now) {
            self.election.note_refusal(now.mono);
        }
    }

    /// Whether this node has heard no leader for a whole lease. If so, a voter that refuses this node a pre-vote seems
    /// to hear a leader that this node cannot hear.
    fn has_heard_no_leader_for_a_lease(&self, now: &Now) -> bool {
        let lease = self.record.state.constants.lease();
        let leader = self.election.last_leader();
        leader.is_none_or(|leader| now.mono.since(leader.heard_at) >= lease)
    }

    /// A voter has not voted for this candidate. So it no longer waits for a voter of the first release.
    pub(super) fn end_hold(&mut self, now: &Now) {
        if now.mono < self.awaits_first_release_until() {
            self.leaderless_terms.note_contest();
            self.restart_election_timeout(now);
        }
    }

    /// Handles a voter's answer to a request for a vote. `report` has the voter's promises to other leaders; `None` =
    /// the voter refuses.
    ///
    /// A vote may arrive when this node already asks for pre-votes again. It still counts, because the term is the
    /// same.
    pub(super) fn receive_vote(&mut self, now: &Now, message: &Message, report: Option<&Report>) {
        if report.is_none() && self.ignores_refusal(now.mono, message.from.id) {
            return;
        }
        if message.term > self.record.term {
            self.receive_higher_term(now, message);
        } else if let Some(report) = report
            && message.term == self.record.term
            && self.election.candidate_since().is_some()
            && self.peers.receive_vote(message.from.id)
        {
            self.wait_for_promises(now, report);
            self.count_votes(now);
        } else if report.is_none()
            && self.role == Role::Candidate
            && message.term == self.record.term
            && !self.can_win_without(message.from.id)
        {
            self.end_hold(now);
            self.end_futile_wait(now, message.from.id);
        }
    }

    /// Whether the `voter` refuses because its version is newer, and the voters without such a version are a quorum.
    /// Then its refusal shows no split vote.
    fn can_win_without(&self, voter: u64) -> bool {
        let is_newer = |id| self.peers.get(id).is_some_and(|it| it.accepted > self.record.state.id);
        is_newer(voter)
            && self.is_elected_by(&|id| !is_newer(id))
            && self.follows(Rule::HoldDespiteNewerVoter)
    }

    /// Rules 8 and 12: this node may not lead until the voter's promises to other leaders end.
    fn wait_for_promises(&mut self, now: &Now, report: &Report) {
        let release = self.record.state.release.as_ref();
        let earlier = report.earlier_leases(self.settings.me.id, release, now.mono);
        self.election.add_earlier_leases(earlier);
    }

    /// Starts an election if a quorum has granted the pre-vote, and becomes the leader if a quorum has granted the
    /// vote. Does neither before the record is durable, because this node's own vote is in the record.
    pub(super) fn count_votes(&mut self, now: &Now) {
        if self.role == Role::Follower || self.role == Role::Leader || !self.is_durable() {
            return;
        }
        let has_voted = |id| self.peers.get(id).is_some_and(|peer| peer.has_voted);
        let has_pre_voted = |id| self.election.has_pre_vote(id);
        if self.election.candidate_since().is_some()
            && self.is_elected_by(&has_voted)
            && !self.is_left_behind(now.mono)
        {
            self.become_leader(now);
        } else if self.role == Role::PreCandidate
            && self.is_elected_by(&has_pre_voted)
            && now.mono >= self.election.earliest_at()
            && !self.awaits_lesser_founder(now)
        {
            self.start_election(now);
        }
    }

    /// Whether this node leaves the election to a founder with a lesser id. A founding needs all votes, so a second
    /// candidate would spoil it. But the lesser founder may not reach all others, so each has one turn only. A founder
    /// of the first release has none.
    fn awaits_lesser_founder(&self, now: &Now) -> bool {
        let state = &self.record.state;
        let goes_first = |id| id < self.settings.me.id && !self.is_old_candidate(id);
        let lesser = state.configuration.voters().filter(|it| goes_first(it.id)).count();
        let turns = state.constants.change_timeout().times(STEPS_A_TURN * lesser as u32);
        self.is_founding() && now.mono.since(self.election.asking_since()) < turns
    }

    /// Whether this node and the voters that agree are a quorum. During the founding of a council, all founders have to
    /// agree.
    pub(super) fn is_elected_by(&self, agrees: &dyn Fn(u64) -> bool) -> bool {
        let agrees = |id| id == self.settings.me.id || agrees(id);
        if self.is_founding() {
            return self.record.state.configuration.voters().all(|voter| agrees(voter.id));
        }
        self.has_quorum(&agrees)
    }

    /// Asks the voters whether they would elect this node.
    pub(super) fn start_pre_vote(&mut self, now: &Now) {
        if !self.is_durable() && self.follows(Rule::TimeoutFromDurable) {
            return self.restart_election_timeout(now);
        }
        if !self.may_vote(now) {
            self.role = Role::Follower;
            return self.restart_election_timeout(now);
        }
        if self.role != Role::PreCandidate {
            self.election.begin_asking(now.mono);
        }
        self.role = Role::PreCandidate;
        self.request_votes(now);
        self.count_votes(now);
    }

    /// Becomes a candidate in the next term, and votes for itself. A node that may not vote or lead becomes a follower
    /// instead.
    pub(crate) fn start_election(&mut self, now: &Now) {
        if !self.may_vote(now) || self.participation.has_stopped_leading {
            self.role = Role::Follower;
            return self.restart_election_timeout(now);
        }
        let term = self.next_term(now);
        let me = self.settings.me.id;
        self.record.change(|record| (record.term, record.voted_for) = (term, me));
        self.role = Role::Candidate;
        self.election.start(now.mono);
        self.count_leaderless_term(now.mono);
        self.change = VoterChange::NONE;
        self.peers.clear_votes();
        self.request_votes(now);
        self.count_votes(now);
    }

    /// Asks all voters for votes or pre-votes. `next_request` in `replication.rs` writes the messages.
    fn request_votes(&mut self, now: &Now) {
        self.election.clear_pre_votes();
        self.leadership.end_transfer();
        self.update_peers();
        self.peers.send_to_all();
        self.restart_election_timeout(now);
        self.schedule_resend(now);
    }

    /// Whether this candidate may ask for votes. It does so while its disk still stores its own vote: otherwise, other
    /// voters would become candidates in that time. But the version in the request has to be on the disk, because the
    /// votes also count if this node restarts and becomes a candidate in the same term again.
    ///
    /// The disk may hang, and each request restarts the election timeout of a voter. So early requests soon stop.
    pub(super) fn may_request_votes(&self, now: &Now) -> bool {
        let is_new = |since| now.mono.since(since) < self.record.state.constants.election_timeout();
        self.is_durable()
            || self.record.has_durable_version()
                && (self.election.candidate_since().is_some_and(is_new)
                    || self.is_taking_over(now.mono))
    }

    /// Repeats the request to the voters that have not agreed.
    pub(super) fn repeat_vote_requests(&mut self, now: &Now) {
        let (election, is_taking_over) = (&self.election, self.is_taking_over(now.mono));
        if self.role == Role::Candidate {
            self.peers.send_only_to(|it| !it.has_voted || is_taking_over && it.runs_first_release);
        } else {
            self.peers.send_only_to(|peer| !election.has_pre_vote(peer.voter.id));
        }
        self.schedule_resend(now);
    }

    /// A node that has asked for pre-votes in vain for [`LEASES_AT_FULL_PACE`] repeats its requests only as often as a
    /// leader sends heartbeats. It may be cut off, or lack a quorum, for days.
    fn schedule_resend(&mut self, now: &Now) {
        let constants = &self.record.state.constants;
        let asked_for = now.mono.since(self.election.asking_since());
        let is_in_vain = self.role == Role::PreCandidate
            && asked_for >= constants.lease().times(LEASES_AT_FULL_PACE);
        let interval = if is_in_vain {
            constants.heartbeat().min(Constants::LONGEST_RESEND_INTERVAL)
        } else {
            constants.resend_interval()
        };
        self.election.set_resend(now.mono + interval);
    }

    /// Rule 4: this node is elected, and proposes its replicated state again, as a version of the new term. The node
    /// claims to lead only when this version is committed.
    fn become_leader(&mut self, now: &Now) {
        let has_returned = self.has_returned(now.mono);
        if has_returned {
            self.wait_for_news(now);
        }
        self.role = Role::Leader;
        self.participation.has_given_way = false;
        self.old_race = OldRace::NONE;
        // This node is one of the voters that have elected it. So it also waits for the end of the promises that it has
        // itself made to other leaders.
        let own = self.promises.report(now.mono);
        self.wait_for_promises(now, &own);
        self.wait_for_slewed_clocks(now.mono);
        self.election.win();
        // If this node led before, a client may still rely on it. Its new voters may not know the promises from then.
        let is_to_me = own.holder == self.settings.me.id;
        let own = if is_to_me { own.value.counted_from(now.mono) } else { Promise::NONE };
        self.leadership.start(now.mono, own, self.election.earlier_leases());
        if has_returned {
            self.inquire(now.mono);
        }
        self.peers.start_term();
        let keeps_joint = self.follows(Rule::InheritJoint);
        self.propose(now, &|state| {
            if !keeps_joint && state.configuration.is_joint() {
                state.configuration = state.configuration.only_old();
            }
        });
    }

    /// Becomes a follower, and enters the term if it is higher than the present one. Entering the present term again
    /// would erase the vote.
    pub(super) fn enter_term(&mut self, now: &Now, term: Term) {
        self.step_down(now);
        if term > self.record.term {
            self.record.enter_term(term);
            self.count_leaderless_term(now.mono);
        }
    }

    /// Becomes a follower, and can no longer be elected in this term.
    pub(crate) fn step_down(&mut self, now: &Now) {
        self.election.give_up();
        if self.role != Role::Follower {
            self.role = Role::Follower;
            self.change = VoterChange::NONE;
            self.leadership.end_transfer();
            self.restart_election_timeout(now);
        }
    }

    /// Rule 11: another node has answered with a higher term than that of this node. This node enters that term. If
    /// this node was the leader, and the other node is no voter (for example, a learner), this node starts an election
    /// at once, to lead again in a still higher term.
    ///
    /// Two kinds of answers are ignored:
    ///
    /// - answers of nodes that this node does not contact, such as late answers of removed voters;
    /// - answers of new voters, while this node is the leader and can still abandon the change of voters. If it stepped
    ///   down, no other node could abandon the change.
    pub(super) fn receive_higher_term(&mut self, now: &Now, message: &Message) {
        let (from, is_leader) = (message.from.id, self.role == Role::Leader);
        let configuration = &self.record.state.configuration;
        let is_voter = configuration.contains(from);
        let is_new = configuration.old_set().iter().all(|voter| voter.id != from);
        let is_peer = self.peers.get(from).is_some();
        if !is_peer || is_new && is_leader && self.may_abandon_change() {
            return;
        }
        self.enter_term(now, message.term);
        if is_leader && !is_voter {
            self.start_election(now);
        }
    }

    /// Notes a heartbeat of the leader of this term, and restarts the election timeout.
    ///
    /// Rule 1: a leader that takes too long to commit its first version may wait for its own disk, although other
    /// voters could lead without it. Then the election timeout goes on.
    pub(super) fn follow(&mut self, now: &Now, leader: super::Voter, append: &Append) {
        let term = self.record.term;
        let known = self.election.last_leader().filter(|last| last.term == term);
        let since = known.map_or(now.mono, |last| last.since);
        let is_in_doubt = append.committed.term != term
            && self.is_durable()
            && now.mono.since(since) >= self.record.state.constants.change_timeout()
            && self.follows(Rule::DoubtLeader);
        if known.is_none() {
            self.inquiry.note_advance(now.mono);
        }
        let heard_at = now.mono;
        self.election.follow(LastLeader { voter: leader, term, heard_at, since }, is_in_doubt);
        self.election.is_leader_waiting =
            append.committed.term != term || append.floor.hold > Duration::ZERO;
        self.election.give_up();
        let goes_on = is_in_doubt
            && self.role != Role::Candidate
            && self.may_become_candidate()
            && self.election.timeout_at() != Instant::FAR_FUTURE;
        if !goes_on {
            self.postpone_election(now);
        }
    }

    /// Becomes a follower, and restarts the election timeout. So this node starts no election before that timeout ends.
    pub(crate) fn postpone_election(&mut self, now: &Now) {
        self.step_down(now);
        self.restart_election_timeout(now);
    }

    /// Ends the election timeout of a follower within a second, if it has heard no leader since it started or was a
    /// candidate. A candidate for which it has just voted first gets [`CANDIDATE_TIME`].
    pub(crate) fn hurry_election(&mut self, now: Instant) {
        let timeout_at = self.election.timeout_at();
        let is_waiting = self.role == Role::Follower && timeout_at != Instant::FAR_FUTURE;
        let is_far = timeout_at.since(now) > HURRIED_TIMEOUT.times(2);
        let has_voted = self.election.voted_at().is_some_and(|at| now.since(at) < CANDIDATE_TIME);
        if is_waiting && is_far && !has_voted && self.election.last_leader().is_none() {
            let soon = now + self.election.random_timeout(HURRIED_TIMEOUT);
            self.election.set_timeout(soon.max(self.election.earliest_at()));
        }
    }

    /// Restarts the election timeout, which is between half a lease and a whole one. The timeout begins when the record
    /// is on the disk: see `resume_election_timeout`. If it ran during the write, this node could start an election
    /// before the candidate for which it has just voted gets the vote.
    pub(super) fn restart_election_timeout(&mut self, now: &Now) {
        let mut timeout_at = Instant::FAR_FUTURE;
        if self.is_durable() || !self.follows(Rule::TimeoutFromDurable) {
            let shortest = self.record.state.constants.election_timeout();
            let is_random = self.follows(Rule::WaitByChance);
            let timeout = if is_random { self.election.random_timeout(shortest) } else { shortest };
            if self.may_become_candidate() {
                let mut start = now.mono.max(self.awaits_votes_until());
                if !self.has_heard_leader_of_term() {
                    start = start.max(self.awaits_first_release_until());
                }
                timeout_at = (start + timeout).max(self.election.earliest_at());
            }
        }
        self.election.set_timeout(timeout_at);
    }

    /// Starts the election timeout after the disk has written the record.
    pub(super) fn resume_election_timeout(&mut self, now: &Now) {
        if self.role != Role::Leader && self.election.timeout_at() == Instant::FAR_FUTURE {
            self.restart_election_timeout(now);
        }
    }

    /// Rule 1: whether this node may become a candidate. If its newest version removes it from the voters, it may still
    /// become a candidate until it knows that this version is committed. Maybe no other node has a version that is new
    /// enough to win.
    pub(super) fn may_become_candidate(&self) -> bool {
        let state = &self.record.state;
        let is_voter = state.configuration.contains(self.settings.me.id);
        let may_lead = !self.participation.is_replaced && !self.participation.has_stopped_leading;
        may_lead && (is_voter || self.committed < state.id)
    }

    /// The last leader that this node heard, its term, and when this node last heard it. `None` if this node has heard
    /// no leader since it started or became a candidate.
    #[must_use]
    pub fn last_leader(&self) -> Option<(super::Voter, Term, Instant)> {
        self.election.last_leader().map(|leader| (leader.voter, leader.term, leader.heard_at))
    }

    /// When this node was elected; `None` if it is not the leader.
    pub(crate) fn elected_at(&self) -> Option<Instant> {
        (self.role == Role::Leader).then(|| self.leadership.elected_at())
    }

    /// Whether other voters seem to hear a leader that this node cannot hear.
    #[must_use]
    pub fn is_cut_off_from_leader(&self, now: Instant) -> bool {
        let refused_at = self.election.refused_at();
        let recent = self.record.state.constants.lease().times(2);
        refused_at > Instant::ZERO && now.since(refused_at) < recent
    }
}
