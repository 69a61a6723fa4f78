//! How a voter with a slow disk takes part in elections. The section "Slow disks" of `docs/council.md` has the rules.

use super::local::LastLeader;
use super::{Council, NOBODY, Now, Role, Rule, Version};
use crate::time::{Duration, Instant};

/// A voter that is writing gives up a leader that it has not heard for this long. A leader that is away for less time
/// may still need the write.
const LOST_LEADER_TIME: Duration = Duration::from_secs(5);

/// The turn of a voter with a slow disk, in shortest election timeouts. Its own timeout ends within two of them.
const TIMEOUTS_A_TURN: u32 = 3;

/// After the first turn, all timeouts have ended. Each further turn only has to outlast the repetition of a request.
const LONGEST_FURTHER_TURN: Duration = Duration::from_millis(1_500);

impl Council {
    /// Whether the leader of this term seems to have failed. Then a slow disk need not finish its work for that leader:
    /// its next write can store the next vote, too.
    pub(super) fn has_lost_leader_of_term(&self, now: &Now) -> bool {
        let is_silent = |leader: LastLeader| now.mono.since(leader.heard_at) >= LOST_LEADER_TIME;
        self.has_heard_leader_of_term() && self.election.last_leader().is_some_and(is_silent)
    }

    /// Until when this node takes part in no further election. Its disk was slow to store its vote, so other voters may
    /// still be writing the votes that decide the present term.
    pub(super) fn awaits_votes_until(&self) -> Instant {
        let is_open = !self.has_heard_leader_of_term();
        let until = self.election.own_vote.patient_until();
        until.filter(|_| is_open && self.follows(Rule::AwaitVotes)).unwrap_or(Instant::ZERO)
    }

    /// Ends that wait if nobody can win the present term: each quorum of live voters needs this node, and its candidate
    /// seems dead, or needs the voter that has `refused`.
    pub(super) fn end_futile_wait(&mut self, now: &Now, refused: u64) {
        if self.role == Role::Leader || now.mono >= self.awaits_votes_until() {
            return;
        }
        let is_live = |id| self.peers.seems_alive(id);
        let has_candidate_lost = match self.record.voted_for {
            id if id == self.settings.me.id => {
                !self.is_elected_by(&|id| id != refused && is_live(id))
            }
            id => self.peers.get(id).is_some_and(|it| it.gossip.seems_dead),
        };
        if has_candidate_lost && !self.has_quorum(&is_live) && self.follows(Rule::EndFutileWait) {
            self.election.own_vote.end_patience(now.mono);
            self.restart_election_timeout(now);
        }
    }

    /// Whether the disk of this node was slow to store its last vote.
    pub(super) fn has_slow_disk(&self) -> bool {
        self.election.own_vote.patient_until().is_some()
    }

    /// This node was paused until `now`. If it was storing a vote, the pause does not count as a slow write.
    pub(crate) fn note_pause(&mut self, now: Instant) {
        self.election.own_vote.note_pause(now);
        self.doubt_anew(now);
    }

    /// Whether this node refuses a pre-vote because its disk is slow. A node that has had its vote has to wait until
    /// the other voters have had a turn. That node may fail again and again, and yet be the first to ask, because its
    /// disk is fast.
    pub(super) fn defers(&self, now: &Now, candidate: u64, version: Version) -> bool {
        // A candidate of the first release takes no late votes, so nothing is gained by waiting for them.
        let is_term_over = self.needs_old_candidate(candidate, version)
            && [NOBODY, candidate].contains(&self.record.voted_for);
        let mut until = if is_term_over { Instant::ZERO } else { self.awaits_votes_until() };
        let is_slow = self.has_slow_disk();
        let turns = self.peers.get(candidate).map_or(0, |peer| u32::from(peer.turns));
        if is_slow && turns > 0 && self.follows(Rule::TakeTurns) {
            let heard_at = self.election.last_leader().map_or(Instant::ZERO, |it| it.heard_at);
            let turn = self.record.state.constants.election_timeout().times(TIMEOUTS_A_TURN);
            let further_turns = turn.min(LONGEST_FURTHER_TURN).times(turns - 1);
            until = until.max(heard_at).max(self.attendance.written_at()) + turn + further_turns;
        }
        now.mono < until
    }
}
