//! Voters of the first release that are a quorum give each other pre-votes, so no other voter can
//! [hold](super::first_release) a term. With slow disks, they *race*: they begin term after term, sooner than a vote is
//! on disk. A voter of a later release ends the race. The section "Slow disks" of `docs/council.md` has the rules.

use super::first_release::HOLD;
use super::local::Answer;
use super::{Body, Council, Message, Now, Rule, Term, Version};
use crate::time::Instant;

/// This node steps in when the old voters have asked for this many terms without a leader.
const TERMS_OF_A_RACE: u8 = 3;

/// After each attempt, it leaves them twice as many terms, but it doubles the number this many times at most.
const DOUBLINGS: u8 = 4;

/// The old voters begin fewer terms than this while a disk stores one vote.
const TERMS_AHEAD: u64 = 32;

/// What this node has seen of the old voters' elections since it last knew of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OldRace {
    /// The highest term for which an old voter has asked.
    highest: Term,
    /// The term that this node has entered in its last attempt.
    own_term: Term,
    /// How often `highest` has risen since that attempt.
    terms: u8,
    attempts: u8,
    /// The last request for a vote came from a candidate that this node [needs](Council::needs_old_candidate).
    needs_candidate: bool,
}

impl OldRace {
    pub(super) const NONE: Self = Self {
        highest: Term::ZERO,
        own_term: Term::ZERO,
        terms: 0,
        attempts: 0,
        needs_candidate: false,
    };

    fn note_request(&mut self, term: Term) {
        if term > self.highest {
            (self.highest, self.terms) = (term, self.terms.saturating_add(1));
        }
    }

    const fn is_attempt_due(&self) -> bool {
        self.terms >= TERMS_OF_A_RACE << self.attempts
    }

    fn note_attempt(&mut self, term: Term) {
        (self.own_term, self.terms) = (term, 0);
        self.attempts = (self.attempts + 1).min(DOUBLINGS);
    }
}

impl Council {
    /// Call this with each request for a pre-vote or a vote. Returns whether it has handled the request.
    pub(super) fn ends_old_race(&mut self, now: &Now, message: &Message, version: Version) -> bool {
        let candidate = message.from.id;
        if self.has_voted_ahead(now.mono) && self.guards_vote_ahead(message) {
            return true;
        }
        let is_old = |id| self.is_old_candidate(id);
        if !is_old(candidate) || !self.has_quorum(&is_old) || self.is_founding() {
            return false;
        }
        let is_needed = self.needs_old_candidate(candidate, version);
        let asks_for_vote = matches!(message.body, Body::Vote { .. });
        self.old_race.note_request(message.term);
        if asks_for_vote {
            self.old_race.needs_candidate = is_needed;
        }
        if !self.old_race.is_attempt_due() || message.term <= self.record.term {
            return false;
        }
        if !self.is_durable() {
            // Each further term would keep the disk busy.
            return true;
        }
        // Only a candidate with a fast disk gets as far as to ask for votes.
        if is_needed && asks_for_vote {
            return self.votes_ahead(now, message, version);
        }
        !is_needed && !self.old_race.needs_candidate && self.takes_over(now, message.from.id)
    }

    /// Becomes a candidate in a term that no old voter has reached, so each of them has a vote left. It needs no
    /// pre-votes: the race shows that a quorum hears no leader. Returns `false` if this node may not do so.
    fn takes_over(&mut self, now: &Now, candidate: u64) -> bool {
        let may_ask = self.may_become_candidate()
            && self.may_vote(now)
            && !self.hears_another_leader(now, candidate)
            && self.follows(Rule::TakeOverOldRace);
        if may_ask {
            // Other voters may take over at the same time. Each chooses another term, and the highest one wins.
            let me = self.settings.me.id;
            let lesser = self.peers.iter().filter(|it| !it.runs_first_release && it.voter.id < me);
            let before = self.old_race.highest.max(self.next_term());
            self.enter_term(now, before.raised_by(lesser.count() as u64));
            self.start_election(now);
            self.old_race.note_attempt(self.record.term);
        }
        may_ask
    }

    /// Whether this node is a candidate that has taken over. It repeats its request even to old voters that have
    /// agreed, and while its own disk writes, because each request restarts their election timeouts. It ignores their
    /// refusals, because an old voter with a newer version goes on racing.
    pub(super) fn is_taking_over(&self, now: Instant) -> bool {
        self.record.term == self.old_race.own_term
            && self.election.candidate_since().is_some_and(|since| now.since(since) < HOLD)
            && !self.acts_as_absent()
    }

    /// Stores a vote for the candidate in a term that the race will not reach during the write. Returns `false` if this
    /// node would not vote for it, or can vote in time.
    fn votes_ahead(&mut self, now: &Now, message: &Message, version: Version) -> bool {
        let votes = self.has_slow_disk()
            && self.would_vote(now, message, version, false)
            && self.follows(Rule::VoteAheadOfOldRace);
        if votes {
            self.enter_term(now, self.old_race.highest.raised_by(TERMS_AHEAD));
            self.vote_for(now, message.from.id, message.cluster);
            self.election.note_vote(now.mono);
            self.old_race.note_attempt(self.record.term);
        }
        votes
    }

    fn has_voted_ahead(&self, now: Instant) -> bool {
        self.record.term == self.old_race.own_term
            && self.is_old_candidate(self.record.voted_for)
            && now < self.leaderless_terms.last_at() + HOLD
    }

    /// Keeps the term of a vote ahead from all nodes until the vote is on disk. Then it tells the chosen candidate of
    /// the term before, so that this candidate begins the right one. Returns whether it has handled the request.
    fn guards_vote_ahead(&mut self, message: &Message) -> bool {
        let term = self.record.term;
        if message.from.id != self.record.voted_for {
            return message.term <= term;
        }
        if message.term < term && self.is_durable() {
            let asks_for_vote = matches!(message.body, Body::Vote { .. });
            let refusal = if asks_for_vote { Answer::Vote(false) } else { Answer::PreVote(false) };
            self.reply(message, term.previous(), refusal);
        }
        message.term < term
    }
}
