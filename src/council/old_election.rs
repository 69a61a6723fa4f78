//! A voter of the first release opens no [inquiry](super::inquiry), and leads as soon as it is elected. So a node that
//! would need an inquiry holds it for such a candidate, and votes only afterwards. With a slow disk, it stores its
//! vote in advance. A founder raises the term of such a candidate. The sections "The inquiry", "Slow disks" and "With a
//! list" of `docs/council.md` have the rules.

use super::change_timeouts::LONG_DISK_STALL;
use super::configuration::are_most;
use super::local::{Answer, NEWS_TIME, OwnVote, Peer};
use super::{Body, Council, Message, Now, Record, Role, Rule, Term, Version, Voter, Voters};
use crate::time::{Duration, Instant};

/// While the candidate asks, this node reads the founding claim this often.
const READING_INTERVAL: Duration = Duration::from_secs(3);

/// After a slow vote, this node may refuse pre-votes for this long, so that other voters get their turn.
const TIME_AFTER_SLOW_VOTE: Duration = Duration::from_secs(15);

/// A node finds that it reaches too few voters when they have not answered for two leases, and for this time.
const SHORTEST_ASKING_TIME: Duration = Duration::from_secs(2);

impl Council {
    /// Call this before this node handles a `message` from a node of the first release.
    pub(crate) fn inquire_for_old_candidate(&mut self, now: &Now, message: &Message) {
        self.update_inquiry(now);
        // This node need not know of its own vote: it may have missed the version in which it has got that.
        // A founding, whose version has the term 0, needs no inquiry.
        let could_win = self
            .version_of_candidate(message)
            .is_some_and(|it| it >= self.record.state.id && it.term != Term::ZERO);
        let needs_inquiry =
            self.has_returned(now.mono) && self.follows(Rule::InquireForOldCandidate);
        if !could_win || self.role == Role::Leader || !needs_inquiry {
            return;
        }
        // Only a request for a vote shows that a majority is live.
        let shows_majority = matches!(message.body, Body::Vote { transfer: false, .. });
        if !self.inquires_for_old_candidate() {
            if !shows_majority {
                return;
            }
            self.join_inquiry(now.mono);
            self.attendance.await_news(now.mono + NEWS_TIME);
            if self.participation.checks_end {
                self.inquiry.ask_once_for_claim(now.mono);
            }
            // The disks may be from a backup, and the candidate takes no term of the present time.
            let least = self.next_term(now);
            if least > self.record.term.max(message.term).next() {
                self.enter_term(now, least);
                // This write already shows whether the disk is too slow for the candidate.
                self.election.own_vote = OwnVote::cast(now.mono);
            }
        }
        // The election may take long, and the candidate will not read the claim after it.
        self.inquiry.renew_claim(now.mono, READING_INTERVAL);
        self.inquiry.note_old_candidate(message.from.id);
        let is_delayed = self.delays_old_candidate(now.mono, message.from.id);
        // The candidate may have to wait for the inquiry of another voter, too.
        self.inquiry.note_advance(now.mono);
        self.note_touch(now.mono, message.from.id);
        // A candidate that gets no pre-vote cannot show its majority again.
        if shows_majority || is_delayed || self.is_slow_to_elect(now.mono) {
            self.inquiry.note_touch(now.mono, &self.record.state.constants);
        }
        if !is_delayed && let Some(first) = self.take_term_after_removal(now) {
            // The candidate learns of this term when this node refuses its request.
            self.enter_term(now, first);
            self.removal.risen_in = first;
        }
    }

    /// Whether this elected node keeps the leadership from nodes of the first release, which would lead without an
    /// inquiry.
    pub(crate) fn delays_old_successor(&self, now: Instant) -> bool {
        (self.may_be_replaced(now) || self.is_behind_successor())
            && self.follows(Rule::InquireBeforeHandover)
    }

    /// Whether it does not change to these `voters` meanwhile, because the old ones among them could elect a leader
    /// alone. If they already can, the change goes on, provided that this node stays a voter. It also
    /// stays one until it has [risen](Self::rises_before_handover).
    pub(crate) fn delays_voters(
        &self,
        now: Instant,
        voters: &Voters,
        is_old: &dyn Fn(&Voter) -> bool,
    ) -> bool {
        let are_most_old = |set: &Voters| are_most(set.iter().filter(|it| is_old(it)).count(), set);
        let is_no_worse = voters.contains(&self.settings.me)
            && are_most_old(self.record.state.configuration.old_set());
        self.delays_old_successor(now) && are_most_old(voters) && !is_no_worse
            || self.rises_before_handover() && !voters.contains(&self.settings.me)
    }

    /// Notes whether enough voters answer this node's requests for pre-votes. It has just heard the node `heard`.
    pub(super) fn update_reach(&mut self, now: Instant, heard: u64) {
        if !self.has_old_peer() || self.role != Role::PreCandidate && !self.probes_reach() {
            return;
        }
        let time = self.record.state.constants.lease().times(2).max(SHORTEST_ASKING_TIME);
        let has_answered = |it: &Peer| it.heard_at > Instant::ZERO && now.since(it.heard_at) < time;
        if self.is_elected_by(&|id| id == heard || self.peers.get(id).is_some_and(has_answered)) {
            self.election.lacks_quorum = false;
        } else if now.since(self.election.asking_since()) >= time {
            self.election.lacks_quorum = true;
        }
    }

    /// Whether this node leaves a request for a pre-vote unanswered instead of refusing it, because its disk seems to
    /// have failed. So the other voter does not count on this node when it [checks its reach](Self::update_reach).
    pub(super) fn acts_as_absent(&self) -> bool {
        self.has_old_peer()
            && !self.is_durable()
            && self.participation.unsaved_for >= LONG_DISK_STALL
            && self.follows(Rule::AbsentWithoutDisk)
    }

    /// Whether the `candidate` runs the first release, and this node cannot win instead: its own version is older, or
    /// it reaches too few voters.
    pub(crate) fn needs_old_candidate(&self, candidate: u64, version: Version) -> bool {
        self.is_old_candidate(candidate)
            && (version > self.record.state.id
                || self.election.lacks_quorum && self.follows(Rule::HelpOldCandidate))
    }

    /// A founder of the first release would begin its fencing tokens at 1. But it needs the pre-vote of each founder,
    /// and enters the term of a refusal. `message` asks for that pre-vote.
    pub(super) fn raise_old_founder(&mut self, now: &Now, message: &Message, version: Version) {
        if self.is_founding()
            && self.needs_old_candidate(message.from.id, version)
            && message.term.max(self.record.term).is_counted_from_1(self.least_term)
            && self.follows(Rule::RaiseOldFounder)
        {
            self.enter_term(now, self.next_term(now));
            // This write already shows whether the disk is too slow for the candidate.
            self.election.own_vote = OwnVote::cast(now.mono);
        }
    }

    /// Whether a candidate has to wait because of this node's slow disk.
    fn is_slow_to_elect(&self, now: Instant) -> bool {
        let has_just_written =
            self.has_slow_disk() && now.since(self.attendance.written_at()) < TIME_AFTER_SLOW_VOTE;
        !self.is_durable() || has_just_written
    }

    /// The version of the sender, if it belongs to this council, and asks for a pre-vote or a vote.
    pub(crate) fn version_of_candidate(&self, message: &Message) -> Option<Version> {
        let (Body::PreVote { id } | Body::Vote { id, .. }) = message.body else { return None };
        (message.cluster == self.record.cluster && message.to.id == self.settings.me.id)
            .then_some(id)
    }

    /// Whether this node holds its inquiry for a candidate of the first release.
    pub(crate) fn inquires_for_old_candidate(&self) -> bool {
        self.inquiry.old_candidate().is_some()
    }

    /// Whether this node gives the `candidate` neither its pre-vote nor its vote yet.
    pub(super) fn delays_old_candidate(&self, now: Instant, candidate: u64) -> bool {
        self.inquiry.old_candidate() == Some(candidate)
            && (self.awaits_claim(now)
                || self.doubt.is_open()
                || self.awaits_news(now)
                || now < self.awaits_clocks_until()
                || self.is_behind_successor())
    }

    /// A candidate of the first release takes no late vote. So if this node [needs it](Self::needs_old_candidate), and
    /// has a slow disk, it stores its vote before it gives the pre-vote that it has `granted`. Meanwhile it does not
    /// answer, because a refusal would raise the candidate's term. Returns whether it has handled the request.
    pub(super) fn votes_in_advance(
        &mut self,
        now: &Now,
        message: &Message,
        version: Version,
        granted: bool,
    ) -> bool {
        let candidate = message.from.id;
        if !self.needs_old_candidate(candidate, version) || !self.follows(Rule::VoteInAdvance) {
            return false;
        }
        if (self.record.term, self.record.voted_for) == (message.term, candidate) {
            if self.is_durable() && self.would_vote(now, message, version, false) {
                self.reply(message, message.term, Answer::PreVote(true));
            }
            return true;
        }
        let stores_vote = granted && self.has_slow_disk();
        if stores_vote {
            if message.term > self.record.term {
                self.enter_term(now, message.term);
            }
            self.vote_for(now, candidate, message.cluster);
        }
        stores_vote
    }

    /// Whether this node does not answer another voter after a [vote in advance](Self::votes_in_advance). That voter
    /// would enter the term, and pass it on to the candidate. One with a newer version may be needed to win.
    pub(super) fn hides_term(&self, now: Instant, message: &Message, version: Version) -> bool {
        let Record { term, voted_for, ref state, .. } = *self.record.get();
        self.is_old_candidate(voted_for)
            && self.is_slow_to_elect(now)
            && !self.has_heard_leader_of_term()
            && message.from.id != voted_for
            && message.term <= term
            && version <= state.id
            && self.follows(Rule::HideTerm)
    }
}
