//! The election timeout of a voter of the first release runs while its disk writes. With a slow disk, that voter begins
//! term after term, and never has a vote on disk in time. So after a few terms without a leader, a voter of a later
//! release keeps the term from rising. The section "Slow disks" of `docs/council.md` has the rule.

use super::election::CANDIDATE_TIME;
use super::{Council, NOBODY, Version, Voter};
use crate::time::{Duration, Instant};

/// After this many terms without a leader, this node assumes that a voter of the first release has a slow disk.
const TERMS_IN_VAIN: u8 = 2;

/// With each further term, this node waits twice as long for the vote of that voter, but only this many times.
const DOUBLINGS: u8 = 2;

/// That voter gets no pre-vote for this much longer than this node waits for votes. So this node asks first.
const HEAD_START: Duration = Duration::from_millis(1_500);

/// The terms that this node has entered beside a voter of the first release, since it last knew an elected node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct LeaderlessTerms {
    count: u8,
    last_at: Instant,
}

impl LeaderlessTerms {
    pub(super) const NONE: Self = Self { count: 0, last_at: Instant::ZERO };

    /// Until when the term must not rise; `None` if it may.
    fn held_until(self) -> Option<Instant> {
        let doublings = self.count.checked_sub(TERMS_IN_VAIN)?.min(DOUBLINGS);
        Some(self.last_at + CANDIDATE_TIME.times(1 << doublings))
    }
}

impl Council {
    /// Notes which of the other voters run the first release.
    pub(crate) fn note_first_release(&mut self, runs_it: impl Fn(&Voter) -> bool) {
        self.peers.note_first_release(runs_it);
    }

    /// Call this when the term of this node has risen.
    pub(super) fn count_leaderless_term(&mut self, now: Instant) {
        if self.peers.iter().any(|peer| peer.runs_first_release) {
            let count = self.leaderless_terms.count.saturating_add(1);
            self.leaderless_terms = LeaderlessTerms { count, last_at: now };
        }
    }

    /// Until when this node waits for a voter of the first release to vote in the present term. It waits only if it
    /// has voted itself.
    pub(super) fn awaits_first_release_until(&self) -> Option<Instant> {
        self.leaderless_terms.held_until().filter(|_| self.record.voted_for != NOBODY)
    }

    /// Whether this node refuses a pre-vote because the `candidate` runs the first release. If that has a newer
    /// `version`, no other node may be able to win.
    pub(super) fn holds_back(&self, now: Instant, candidate: u64, version: Version) -> bool {
        self.leaderless_terms.held_until().is_some_and(|until| now < until + HEAD_START)
            && self.peers.get(candidate).is_some_and(|peer| peer.runs_first_release)
            && version <= self.record.state.id
    }
}
