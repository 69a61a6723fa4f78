//! The election timeout of a voter of the first release runs while its disk writes. With a slow disk, that voter begins
//! term after term, and never has a vote on disk in time. So after a few terms without a leader, a voter of a later
//! release *holds* the term. The section "Slow disks" of `docs/council.md` has the rule.

use super::local::Peer;
use super::{Constants, Council, LONGEST_WRITE, NOBODY, Role, Rule, Term, Version, Voter};
use crate::time::{Duration, Instant};

/// After this many terms without a leader, this node assumes that a voter of the first release has a slow disk.
const TERMS_IN_VAIN: u8 = 2;

/// That voter may have to finish a write before it stores its vote, and each write may take 10 s.
pub(super) const HOLD: Duration = Duration::from_secs(21);

/// A leader waits this long for a write of 10 s.
const TIME_FOR_WRITE: Duration = Duration::from_secs(11);

/// An elected node keeps other voters from electing another one for this long at most.
const LONGEST_BLOCK: Duration = Duration::from_secs(27);

/// The old voter gets no pre-vote for this much longer than this node waits for votes. So this node asks first.
const HEAD_START: Duration = Duration::from_millis(1_500);

/// After an absence, the old voter gets no pre-vote for this time, and for a lease more unless its version is
/// newer. By then, each other voter has asked for votes.
const TIME_FOR_OTHERS: Duration = Duration::from_secs(3);

/// The terms that this node has entered beside a voter of the first release, since the last commit that it knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderlessTerms {
    /// The term of that commit.
    since: Term,
    count: u8,
    /// When this node has entered the last one.
    last_at: Instant,
    /// The votes of that term may be split, so there is no reason to wait for them.
    is_contested: bool,
    /// In one of these terms, this node has stepped down because it [may block](Council::may_block_first_release).
    has_given_way: bool,
}

impl LeaderlessTerms {
    pub(super) const NONE: Self = Self {
        since: Term::ZERO,
        count: 0,
        last_at: Instant::ZERO,
        is_contested: false,
        has_given_way: false,
    };

    pub(super) const fn last_at(&self) -> Instant {
        self.last_at
    }

    pub(super) const fn note_contest(&mut self) {
        self.is_contested = true;
    }

    pub(super) const fn note_given_way(&mut self) {
        self.has_given_way = true;
    }
}

impl Council {
    /// Notes which of the other voters run the first release.
    pub(crate) fn note_first_release(&mut self, runs_it: impl Fn(&Voter) -> bool) {
        self.peers.note_first_release(runs_it);
    }

    /// Tells a node that does not lead which of the other voters gossip does not show as alive.
    pub(crate) fn note_dead_voters(&mut self, seems_dead: impl Fn(&Voter) -> bool) {
        if self.role != Role::Leader {
            self.peers.note_dead(seems_dead);
        }
    }

    /// Whether this node knows that a peer runs the first release.
    pub(super) fn has_old_peer(&self) -> bool {
        self.peers.iter().any(|peer| peer.runs_first_release)
    }

    /// A voter of the first release says only in an acknowledgement that it leaves, and exits within 5 s. So it needs
    /// frequent heartbeats, however long the lease is.
    pub(super) fn pause_between_heartbeats(&self) -> Duration {
        let pause = self.record.state.constants.heartbeat();
        let may_be_old = self.peers.iter().any(|peer| peer.may_be_slewed);
        if may_be_old { pause.min(Constants::LONGEST_RESEND_INTERVAL) } else { pause }
    }

    /// Call this when the term of this node has risen.
    pub(super) fn count_leaderless_term(&mut self, now: Instant) {
        let count = if self.has_old_peer() { self.terms_in_vain().saturating_add(1) } else { 0 };
        let has_given_way = count > 1 && self.leaderless_terms.has_given_way;
        let since = self.committed.term;
        self.leaderless_terms =
            LeaderlessTerms { since, count, last_at: now, is_contested: false, has_given_way };
    }

    pub(super) fn terms_in_vain(&self) -> u8 {
        let LeaderlessTerms { since, count, .. } = self.leaderless_terms;
        if since == self.committed.term { count } else { 0 }
    }

    /// Until when this node starts no election, so that a voter of the first release can vote in the present term. It
    /// waits only if it has voted itself, and not for such a voter, which soon gives its election up.
    pub(super) fn awaits_first_release_until(&self) -> Instant {
        let candidate = self.record.voted_for;
        let waits = candidate != NOBODY
            && !self.is_old_candidate(candidate)
            && !self.leaderless_terms.is_contested;
        if waits && self.terms_in_vain() >= TERMS_IN_VAIN {
            self.leaderless_terms.last_at + HOLD
        } else {
            Instant::ZERO
        }
    }

    /// Whether this node knows that the `candidate` runs the first release.
    pub(super) fn is_old_candidate(&self, candidate: u64) -> bool {
        self.peers.get(candidate).is_some_and(|peer| peer.runs_first_release)
            || self.inquiry.old_candidate() == Some(candidate)
    }

    /// Whether this node refuses a pre-vote because the `candidate` runs the first release.
    pub(super) fn holds_back(&mut self, now: Instant, candidate: u64, version: Version) -> bool {
        if !self.is_old_candidate(candidate) {
            return false;
        }
        // The candidate would take no late vote of this node.
        let is_slow = self.has_slow_disk();
        let holds_term = self.terms_in_vain() >= if is_slow { 1 } else { TERMS_IN_VAIN }
            && now < self.leaderless_terms.last_at + HOLD + HEAD_START;
        // A founder of the first release would begin its tokens at 1.
        let prefers_others = holds_term || self.is_founding();
        let is_needed =
            self.needs_old_candidate(candidate, version) && !self.has_better_candidate(now);
        prefers_others && !is_needed || self.prefers_inquiry(now, version > self.record.state.id)
    }

    /// Whether the council may have ended or been replaced. A voter of the first release would lead without an
    /// [inquiry](super::inquiry), so the other voters get the first chance.
    fn prefers_inquiry(&mut self, now: Instant, is_newer: bool) -> bool {
        let timeout = if is_newer { Duration::ZERO } else { self.record.state.constants.lease() };
        let time = timeout + TIME_FOR_OTHERS;
        self.doubts_until().is_some()
            || self.has_returned(now) && now < self.attendance.note_old_candidate(now) + time
    }

    /// Whether this elected node may keep the other voters from electing another one. It commits nothing, but a voter
    /// of the first release follows it all the same. The voters that have stored its version are a quorum with those
    /// that only this node does not reach. If they have had their turn in vain, they seem unable to elect anybody.
    pub(super) fn may_block_first_release(&self) -> bool {
        let could_elect = |id| {
            let is_cut_off = |peer: &Peer| peer.is_silent && !peer.gossip.seems_dead;
            self.peers.get(id).is_some_and(|peer| self.has_newest(id) || is_cut_off(peer))
        };
        !self.has_committed_in_term()
            && !self.leaderless_terms.has_given_way
            && self.peers.iter().any(|it| it.runs_first_release && self.has_newest(it.voter.id))
            && self.has_quorum(&could_elect)
    }

    /// How long this elected node waits for its first commit, while a quorum answers.
    pub(super) fn time_for_first_commit(&self) -> Duration {
        if !self.may_block_first_release() {
            return LONGEST_WRITE;
        }
        // The votes suggest how long a write takes.
        let election = self.leadership.elected_at().since(self.leaderless_terms.last_at);
        election.scale(3, 2).clamp(HOLD, LONGEST_BLOCK)
    }

    /// Until when this leader stays in its term even without a lease. A voter of the first release acknowledges nothing
    /// while it writes. If the disk of the leader has failed, it could not be elected again, and nor could that voter.
    /// An urgent change leaves no time for an election after each version.
    pub(super) fn outlasts_old_writes_until(&self) -> Instant {
        let must_stay = !self.is_durable() || self.is_change_urgent();
        let stays = must_stay && self.has_committed_in_term() && self.has_old_peer();
        if stays && self.follows(Rule::OutlastOldWrites) {
            self.leadership.proposed_at + TIME_FOR_WRITE
        } else {
            Instant::ZERO
        }
    }
}
