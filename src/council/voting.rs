//! How a voter answers a request for a pre-vote or a vote: rules 1 and 2 of `docs/council.md`.

use super::constant_changes::ROUND_TRIPS_A_LEASE;
use super::election::CANDIDATE_TIME;
use super::local::{Answer, LastLeader, OwnVote};
use super::{Council, Message, NOBODY, Now, Role, Rule, Version};

/// After a split vote, the candidate with the lesser id starts no election for this many leases, but for
/// [`CANDIDATE_TIME`] at most.
const LEASES_AFTER_SPLIT_VOTE: u32 = 2;

impl Council {
    /// Rules 1 and 2: whether this node would vote for a candidate with this version. There is no check that the
    /// candidate is a voter, because this node may not know new voters yet.
    pub(super) fn would_vote(
        &self,
        now: &Now,
        message: &Message,
        version: Version,
        is_transfer: bool,
    ) -> bool {
        self.may_store_vote(now, message, version, is_transfer)
            && !self.delays_old_candidate(now.mono, message.from.id)
    }

    /// Like [`would_vote`](Self::would_vote), but an inquiry may still keep this node from sending the vote.
    pub(super) fn may_store_vote(
        &self,
        now: &Now,
        message: &Message,
        version: Version,
        is_transfer: bool,
    ) -> bool {
        let (candidate, term) = (message.from.id, message.term);
        let own = &self.record;
        let has_vote_left =
            own.voted_for == NOBODY || own.voted_for == candidate || !self.follows(Rule::VoteOnce);
        (term > own.term || term == own.term && has_vote_left)
            && (version >= own.state.id || !self.follows(Rule::VoteForCurrent))
            && !self.has_other_founders(version)
            && (is_transfer || !self.hears_another_leader(now, candidate))
            && self.may_vote(now)
    }

    /// Rule 1: whether this node leads, or has heard a leader other than the candidate within the shortest election
    /// timeout.
    pub(super) fn hears_another_leader(&self, now: &Now, candidate: u64) -> bool {
        let shortest = self.record.state.constants.election_timeout();
        let is_another = |leader: LastLeader| {
            leader.voter.id != candidate
                && !self.election.doubts_leader()
                && now.mono.since(leader.heard_at) < shortest
        };
        self.role == Role::Leader || self.election.last_leader().is_some_and(is_another)
    }

    /// Rule 2: answers a pre-vote request, and stores nothing. While this node writes its record, it usually
    /// refuses, because its vote would have to wait for the disk.
    pub(super) fn receive_pre_vote_request(
        &mut self,
        now: &Now,
        message: &Message,
        version: Version,
    ) {
        if version < self.record.state.id {
            self.stop_giving_way(now);
        }
        if self.role == Role::PreCandidate {
            self.update_reach(now.mono, message.from.id);
        }
        self.end_futile_wait(now, NOBODY);
        self.raise_old_founder(now, message, version);
        let can_store_vote = self.is_durable() || self.has_lost_leader_of_term(now);
        let would_vote = self.would_vote(now, message, version, false) && can_store_vote;
        let granted = would_vote
            && !self.defers(now, message.from.id, version)
            && !self.holds_back(now.mono, message.from.id, version);
        if self.votes_in_advance(now, message, version, granted)
            || self.hides_term(now.mono, message, version)
            || !granted && self.acts_as_absent()
        {
            return;
        }
        if granted {
            self.avoid_split_vote(now, message.from.id);
        }
        let own_term = self.record.term;
        let may_have_missed_vote = self.record.voted_for == message.from.id
            && message.term == own_term.next()
            && !self.has_heard_leader_of_term()
            && !self.may_have_restored_vote();
        if would_vote && may_have_missed_vote {
            // If this vote elects the candidate, no disk has to store another term.
            let answer = if granted { Answer::VoteAndPreVote } else { Answer::Vote(true) };
            return self.reply(message, own_term, answer);
        }
        let term = if granted { message.term } else { own_term };
        self.reply(message, term, Answer::PreVote(granted));
    }

    pub(super) fn has_heard_leader_of_term(&self) -> bool {
        self.election.last_leader().is_some_and(|leader| leader.term >= self.record.term)
    }

    /// If two nodes begin to ask for pre-votes at the same time, both would become candidates, and each disk would have
    /// to store another term. So the one with the lesser id leaves the other one a round trip. It does so only at
    /// first, because the `other` node may be unable to win.
    fn avoid_split_vote(&mut self, now: &Now, other: u64) {
        let round_trip = self.record.state.constants.lease().scale(1, ROUND_TRIPS_A_LEASE);
        let has_just_begun = self.role == Role::PreCandidate
            && now.mono.since(self.election.asking_since()) < round_trip;
        if has_just_begun && self.settings.me.id < other && !self.is_founding() {
            self.election.delay_until(now.mono + round_trip);
        }
    }

    /// Rule 1: a candidate asks for this node's vote.
    pub(super) fn receive_vote_request(
        &mut self,
        now: &Now,
        message: &Message,
        version: Version,
        is_transfer: bool,
    ) {
        let candidate = message.from.id;
        self.raise_candidate_after_restore(now, message, version);
        let granted = self.would_vote(now, message, version, is_transfer);
        if granted {
            self.note_candidate(now.mono, candidate, version);
        }
        let disturbs_leader = !is_transfer && self.hears_another_leader(now, candidate);
        // The disk need not store a term in which this node has refused for its inquiry.
        let ignores_term = disturbs_leader || self.delays_old_candidate(now.mono, candidate);
        if message.term > self.record.term && (granted || !ignores_term) {
            self.enter_term(now, message.term);
        }
        if granted {
            // If this node is asking for pre-votes itself, it stops, because two candidates could split the votes.
            self.step_down(now);
            self.vote_for(now, candidate, message.cluster);
            self.election.note_vote(now.mono);
            self.restart_election_timeout(now);
        }
        if self.election.candidate_since().is_some() && message.term == self.record.term {
            self.end_hold(now);
            self.resolve_split_vote(now, candidate, version);
        }
        if !(granted && self.withholds_vote(now.mono, candidate)) {
            self.reply(message, self.record.term, Answer::Vote(granted));
        }
    }

    /// Another `candidate` is in the same term as this one, so maybe neither is elected. The one with the greater id
    /// soon starts another election. The other one leaves it time for that, because a round trip between them may take
    /// longer than an election timeout.
    fn resolve_split_vote(&mut self, now: &Now, candidate: u64, version: Version) {
        let state = &self.record.state;
        if self.settings.me.id < candidate && version >= state.id {
            let pause = state.constants.lease().times(LEASES_AFTER_SPLIT_VOTE);
            self.election.delay_until(now.mono + pause.min(CANDIDATE_TIME));
        } else if self.settings.me.id > candidate
            && self.role == Role::Candidate
            && self.is_durable()
        {
            let soon = now.mono.max(self.awaits_votes_until()) + state.constants.resend_interval();
            self.election.set_timeout(self.election.timeout_at().min(soon));
        }
    }

    /// Stores the vote. A node without a council also stores the candidate's cluster id.
    pub(super) fn vote_for(&mut self, now: &Now, candidate: u64, cluster: u64) {
        let cluster = if self.has_council() { self.record.cluster } else { cluster };
        if (self.record.voted_for, self.record.cluster) != (candidate, cluster) {
            self.record.change(|record| {
                record.voted_for = candidate;
                record.cluster = cluster;
            });
            self.election.own_vote = OwnVote::cast(now.mono);
        }
    }
}
