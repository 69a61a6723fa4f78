//! How long the steps of a change of voters may take while a voter leaves or stops (rule 7 of `docs/council.md`).

use super::{Constants, Council, Now, Rule, Voter};
use crate::time::{Duration, Instant};

/// While a voter leaves or stops, a learner has this long for a sign of life, and one that has the state but seems too
/// distant has this long for a faster answer.
pub(super) const DISTANT_LEARNER_TIMEOUT: Duration = Duration::from_secs(3);

/// While a voter stops, and none leaves, a learner has this long. Its disk may stall for 10 s, and the voter does not
/// stay until the leader tries that learner again. The successor of an only voter has as long for the next step.
const LEARNER_TIMEOUT_AT_STOP: Duration = Duration::from_secs(15);

/// The successor of an only voter that leaves has at most this long for the joint configuration. The leader stays for 3
/// minutes, and the successor needs three writes.
const LONGEST_JOINT_AT_LEAVE: Duration = Duration::from_secs(60);

/// That leader tries another member if the successor has not answered for this long.
const SUCCESSOR_SILENCE: Duration = Duration::from_secs(5);

/// After this much of its handover, that leader no longer waits for a slow successor. It must not exit while the
/// configuration is joint.
const LAST_ABANDONMENT: Duration = Duration::from_secs(165);

/// A disk that stores nothing for this long has stalled. While a voter leaves, the leader does not wait for it.
pub(crate) const DISK_STALL: Duration = Duration::from_secs(5);

/// A slow disk stalls for up to 10 s. One that stalls for this long may have failed.
pub(crate) const LONG_DISK_STALL: Duration = Duration::from_millis(10_300);

impl Council {
    /// Learners have this long if the change is urgent, and no less otherwise.
    pub(super) fn least_learning_time(&self) -> Duration {
        if self.is_any_voter_stopping() && !self.is_any_voter_leaving() {
            LEARNER_TIMEOUT_AT_STOP
        } else {
            Constants::SHORTEST_CHANGE_TIMEOUT
        }
    }

    pub(super) fn is_any_voter_stopping(&self) -> bool {
        let stops = |it: &Voter| self.peers.get(it.id).is_some_and(|peer| peer.gossip.is_stopping);
        self.is_stopping() || self.record.state.configuration.voters().any(stops)
    }

    /// How long the joint configuration may take while a node that leaves or stops waits for it.
    pub(super) fn least_joint_time(&self, now: &Now) -> Duration {
        let target = self.change.target();
        let is_passed_on = self.record.state.configuration.old_set().len() == 1
            && self.is_change_urgent()
            || self.participation.is_leaving
                && target.len() == 1
                && !target.contains(&self.settings.me);
        let may_be_faster =
            self.has_other_successor && now.mono >= self.expects_slow_learners_until;
        if !is_passed_on {
            Constants::SHORTEST_CHANGE_TIMEOUT
        } else if may_be_faster
            && (self.has_stalled_successor() || self.has_silent_successor(now.mono))
        {
            Duration::ZERO
        } else if let Some(since) = self.participation.handover_since {
            self.joint_time_at_leave(now.mono, since)
        } else {
            LEARNER_TIMEOUT_AT_STOP
        }
    }

    /// The same for the successor of an only voter that has been handing over `since` this instant. It gets more time
    /// than at a stop, while it may be writing.
    fn joint_time_at_leave(&self, now: Instant, since: Instant) -> Duration {
        let waited = now.since(self.joint_since);
        // An old node acknowledges nothing meanwhile, but could not lead with longer writes.
        let may_be_writing = |it: &Voter| {
            if self.is_old_candidate(it.id) {
                waited < self.record.state.constants.lease()
            } else {
                self.has_answered(now, it.id, DISTANT_LEARNER_TIMEOUT)
            }
        };
        let is_hopeful =
            now.since(since) < LAST_ABANDONMENT && self.change.target().iter().any(may_be_writing);
        if waited >= LEARNER_TIMEOUT_AT_STOP && !is_hopeful {
            return Duration::ZERO;
        }
        // The write of the learner has taken no longer than the whole handover so far.
        self.joint_since
            .since(since)
            .scale(3, 2)
            .clamp(LEARNER_TIMEOUT_AT_STOP, LONGEST_JOINT_AT_LEAVE)
    }

    /// Whether a new voter has answered a late heartbeat, and still lacks the joint configuration.
    fn has_stalled_successor(&self) -> bool {
        let is_stalled = |voter: &Voter| {
            let peer = self.peers.get(voter.id);
            let sent_at = peer.and_then(|it| self.leadership.lease.sent_at(it.number));
            !self.has_newest(voter.id)
                && sent_at.is_some_and(|at| at >= self.joint_since + LONG_DISK_STALL)
        };
        self.record.state.configuration.new_set().iter().any(is_stalled)
    }

    /// Whether this leader leaves, and a new voter has stopped answering. Gossip does not show a link that is broken
    /// only between the two. A node of the first release is also silent while it writes.
    fn has_silent_successor(&self, now: Instant) -> bool {
        let is_silent = |it: &Voter| {
            !self.is_old_candidate(it.id) && !self.has_answered(now, it.id, SUCCESSOR_SILENCE)
        };
        self.participation.is_leaving
            && self.record.state.configuration.new_set().iter().any(is_silent)
            && self.follows(Rule::GiveUpSilentSuccessor)
    }
}
