//! Voters of the first release give each other pre-votes, so other voters cannot always [hold](super::first_release) a
//! term. With slow disks, the old voters then *race*: they begin term after term, sooner than the votes are on disk. A
//! voter of a later release ends the race. The section "Slow disks" of `docs/council.md` has the rules.

use super::first_release::HOLD;
use super::local::Answer;
use super::{Body, Council, LONG_DISK_STALL, Message, NOBODY, Now, Role, Rule, Term, Version};
use crate::time::Instant;

/// This node steps in when the old voters have asked for this many terms without a leader.
const TERMS_OF_A_RACE: u8 = 3;

/// After each attempt, it leaves them twice as many terms, but it doubles the number this many times at most.
const DOUBLINGS: u8 = 4;

/// A voter that has seen a newer version than its own waits as if it had made this many attempts more.
const ATTEMPTS_OF_OTHERS: u8 = 2;

/// The old voters begin fewer terms than this while a disk stores one vote.
const TERMS_AHEAD: u64 = 32;

/// What this node has seen of the old voters' elections since it last knew of a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct OldRace {
    /// The last term that counts as one of the race.
    highest: Term,
    /// The term that this node has entered in its last attempt.
    own_term: Term,
    /// How often `highest` has risen since that attempt.
    terms: u8,
    attempts: u8,
    /// The last candidate that this node [needs](Council::needs_old_candidate), and that has asked for a vote. Only a
    /// candidate with a fast disk gets that far.
    favourite: u64,
    /// That candidate may be gone by this time, unless it asks again.
    favourite_until: Instant,
    /// When an old candidate has last asked for a vote; [`Instant::ZERO`] = none has.
    asked_at: Instant,
    /// The newest version that a candidate has shown.
    newest: Version,
    /// The last candidate of a later release that has shown this version; [`NOBODY`] = none has.
    later_candidate: u64,
    /// A write of this node has taken a lease or longer.
    has_stalled: bool,
}

impl OldRace {
    pub(super) const NONE: Self = Self {
        highest: Term::ZERO,
        own_term: Term::ZERO,
        terms: 0,
        attempts: 0,
        favourite: NOBODY,
        favourite_until: Instant::ZERO,
        asked_at: Instant::ZERO,
        newest: Version::ZERO,
        later_candidate: NOBODY,
        has_stalled: false,
    };

    fn count(&mut self, term: Term) {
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
        self.observe_candidate(now.mono, message, version);
        if self.has_voted_ahead(now.mono) && self.guards_vote_ahead(now.mono, message) {
            return true;
        }
        if !self.is_old_candidate(candidate) || self.is_founding() {
            return false;
        }
        let are_quorum = self.has_quorum(&|id| self.is_old_candidate(id));
        if are_quorum && !self.needs_more_votes(candidate) {
            // The race keeps this node from asking, so it would not notice that a partition has ended.
            self.election.lacks_quorum = false;
        }
        let is_needed = self.needs_old_candidate(candidate, version);
        if is_needed && !are_quorum && !self.needs_more_votes(candidate) {
            // A vote in advance is enough.
            return false;
        }
        // This node may have reached no quorum before the race, and cannot ask again during it.
        let may_win = !is_needed || are_quorum && version <= self.record.state.id;
        let race = &mut self.old_race;
        if is_needed && matches!(message.body, Body::Vote { .. }) {
            (race.favourite, race.favourite_until) = (candidate, now.mono + HOLD);
        }
        let has_favourite = now.mono < race.favourite_until;
        if may_win || has_favourite {
            race.count(message.term);
        }
        if are_quorum && !is_needed && self.has_slow_start() {
            return self.takes_over(now, candidate);
        }
        let is_due =
            self.old_race.is_attempt_due() || is_needed && self.cannot_wait(now.mono, candidate);
        if !is_due || message.term <= self.record.term {
            return false;
        }
        // Each further term would keep the disk busy, or undo a vote that may yet elect another candidate.
        if !self.is_durable() || self.has_fresh_vote_for_other(now.mono, candidate) {
            true
        } else if !has_favourite {
            may_win && self.takes_over(now, candidate)
        } else if candidate == self.old_race.favourite {
            if is_needed {
                self.votes_ahead(now, message, version)
            } else {
                self.takes_over(now, candidate)
            }
        } else {
            self.has_slow_disk()
        }
    }

    /// Notes what a request shows of the race.
    fn observe_candidate(&mut self, now: Instant, message: &Message, version: Version) {
        let is_old = self.is_old_candidate(message.from.id);
        let (race, state) = (&mut self.old_race, &self.record.state);
        if version > race.newest {
            (race.newest, race.later_candidate) = (version, NOBODY);
        }
        race.has_stalled |= self.participation.unsaved_for >= state.constants.lease();
        if !is_old && version == race.newest {
            race.later_candidate = message.from.id;
        } else if is_old && matches!(message.body, Body::Vote { .. }) {
            race.asked_at = now;
        }
        if is_old && version <= state.id && self.probes_reach() {
            self.peers.send_to_all();
        }
    }

    /// Whether this node asks for pre-votes only to find out whether it reaches a quorum again. The race restarts its
    /// election timeout.
    pub(super) fn probes_reach(&self) -> bool {
        self.role == Role::Follower && self.election.lacks_quorum && self.follows(Rule::ProbeReach)
    }

    /// Whether all disks seem to be storing the first term of a race: that of this node has stalled, and no old voter
    /// has got as far as asking for a vote. If this node waited for its disk, they would begin another write in vain.
    fn has_slow_start(&self) -> bool {
        let OldRace { terms, attempts, asked_at, has_stalled, .. } = self.old_race;
        // The race does not count a term that this node has begun.
        let is_in_second_term = terms > 1 || self.election.candidate_since().is_some();
        (is_in_second_term && attempts == 0 && asked_at == Instant::ZERO)
            && (has_stalled && !self.is_durable())
            && self.follows(Rule::TakeOverAtOnce)
    }

    /// Whether this node votes ahead at once, because the `candidate` cannot win without its slow disk. A vote in the
    /// present term would come too late.
    fn cannot_wait(&self, now: Instant, candidate: u64) -> bool {
        let race = &self.old_race;
        race.attempts == 0
            && race.has_stalled
            && race.favourite == candidate
            && now < race.favourite_until
            && !self.has_quorum(&|id| self.peers.seems_alive(id))
            && self.follows(Rule::VoteAheadAtOnce)
    }

    /// Whether the old voters seem too slow to ask for votes, while a live candidate of a later release has the newest
    /// version. Then their terms only keep that one from winning.
    pub(super) fn has_better_candidate(&self, now: Instant) -> bool {
        let OldRace { asked_at, later_candidate, .. } = self.old_race;
        self.peers.seems_alive(later_candidate)
            && self.terms_in_vain() >= TERMS_OF_A_RACE
            && (asked_at == Instant::ZERO || now.since(asked_at) >= HOLD)
            && self.follows(Rule::PreferLaterCandidate)
    }

    /// Whether the disk has just stored a vote for an old voter other than the `candidate`.
    fn has_fresh_vote_for_other(&self, now: Instant, candidate: u64) -> bool {
        let voted_for = self.record.voted_for;
        voted_for != candidate
            && self.is_old_candidate(voted_for)
            && now.since(self.attendance.written_at()) < self.record.state.constants.lease()
    }

    /// Whether the race has left the term of this candidate behind while it ignored the old voters. If it became the
    /// leader, it would store a version in vain.
    pub(super) fn is_left_behind(&self, now: Instant) -> bool {
        self.old_race.is_attempt_due()
            && self.old_race.highest > self.record.term.next()
            && !self.is_taking_over(now)
    }

    /// Whether the `candidate` needs more votes than its own one and that of this node.
    fn needs_more_votes(&self, candidate: u64) -> bool {
        !self.is_elected_by(&|id| id == candidate)
    }

    /// Becomes a candidate in a term that no old voter has reached, so each of them has a vote left. It needs no
    /// pre-votes: the race shows that a quorum hears no leader. Returns `false` if this node may not do so.
    fn takes_over(&mut self, now: &Now, candidate: u64) -> bool {
        // This node could displace a voter with the newest version, and may be unable to win.
        let OldRace { newest, terms, attempts, .. } = self.old_race;
        let awaits_others = newest > self.record.state.id
            && terms < TERMS_OF_A_RACE << (attempts + ATTEMPTS_OF_OTHERS)
            && self.follows(Rule::NewestTakesOverFirst);
        let may_ask = self.may_become_candidate()
            && !awaits_others
            && self.may_vote(now)
            && !self.hears_another_leader(now, candidate)
            && self.follows(Rule::TakeOverOldRace);
        if may_ask {
            // Other voters may take over at the same time. Each chooses another term, and the highest one wins.
            let me = self.settings.me.id;
            let lesser = self.peers.iter().filter(|it| !it.runs_first_release && it.voter.id < me);
            let before = self.old_race.highest.max(self.next_term(now));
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

    /// Whether this candidate ignores a refusal of the `voter`. Its higher term would only cost another write.
    pub(super) fn ignores_refusal(&self, now: Instant, voter: u64) -> bool {
        self.is_old_candidate(voter) && (self.is_taking_over(now) || self.is_left_behind(now))
    }

    /// Stores a vote for the candidate in a term that the race will not reach during the write. Returns `false` if this
    /// node would not vote for it, or can vote in time.
    fn votes_ahead(&mut self, now: &Now, message: &Message, version: Version) -> bool {
        let votes = (self.has_slow_disk() || self.old_race.has_stalled)
            && self.may_store_vote(now, message, version, false)
            && self.follows(Rule::VoteAheadOfOldRace);
        if votes {
            // Other voters that vote ahead round to the same term.
            let ahead = 2 * TERMS_AHEAD - message.term.number() % TERMS_AHEAD;
            self.enter_term(now, message.term.raised_by(ahead));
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

    /// Keeps the term of a vote ahead from all nodes until the necessary votes can be on disk. Then it tells the chosen
    /// candidate of the term before, so that this candidate begins the right one. Returns whether it has handled the
    /// request.
    fn guards_vote_ahead(&mut self, now: Instant, message: &Message) -> bool {
        let term = self.record.term;
        if message.from.id != self.record.voted_for {
            return message.term <= term;
        }
        // Voters of the first release do not vote ahead.
        let may_others_write = self.needs_more_votes(message.from.id)
            && self.peers.iter().any(|it| !it.runs_first_release && !it.gossip.seems_dead)
            && now < self.leaderless_terms.last_at() + LONG_DISK_STALL;
        let is_ready = self.is_durable() && !self.delays_old_candidate(now, message.from.id);
        if message.term < term && is_ready && !may_others_write {
            let asks_for_vote = matches!(message.body, Body::Vote { .. });
            let refusal = if asks_for_vote { Answer::Vote(false) } else { Answer::PreVote(false) };
            self.reply(message, term.previous(), refusal);
        }
        message.term < term
    }
}
