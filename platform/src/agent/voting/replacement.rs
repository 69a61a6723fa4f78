//! A voter that restarts at another address or with an empty disk is a new node. The voter that it was stays lost until
//! the leader has replaced it. A rolling restart has to wait for that, because voters of the first release do not.

use midge::council::NOBODY;
use midge::node::VoterStatus;
use midge::{Duration, Instant, Node};

use crate::council_file::VotingAddresses;

/// The wait has to end, because there may be no member that can take the vote.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// A leader of the first release needs 30 s, and longer if datagrams are lost.
const LONGEST_WAIT_BESIDE_OLD_VOTER: Duration = Duration::from_secs(180);

/// The lost voter may have led, and an election takes up to two leases. The next leader may need almost another one to
/// give that voter up, and five for a member that fails to take the vote.
fn longest_wait(lease: Duration) -> Duration {
    LONGEST_WAIT.max(lease.times(10))
}

#[derive(Debug)]
pub(super) struct Replacement {
    /// When the agent has started, or this node has last had a fault.
    waits_since: Instant,
    /// Where the voter in the state directory had its vote, if this node has not kept that vote.
    pub(super) former_addresses: VotingAddresses,
}

impl Replacement {
    pub(super) fn new(started_at: Instant) -> Self {
        Self { waits_since: started_at, former_addresses: VotingAddresses::new() }
    }

    /// The disk or the clock of this node keeps it from voting. The wait then begins anew, because a rolling restart
    /// could bring that fault to the next voter.
    pub(super) const fn note_fault(&mut self, now: Instant) {
        self.waits_since = now;
    }

    /// Whether the council still counts the voter that this node was, and may have the quorum to replace it.
    pub(super) fn is_awaited<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let waited = now.since(self.waits_since);
        let has_time = waited < longest_wait(node.known_lease())
            || waited < LONGEST_WAIT_BESIDE_OLD_VOTER && node.has_first_release_voter(now);
        if !has_time {
            return false;
        }
        let was_this_node = |it: &VoterStatus| {
            let was_here = it.address == node.council().me().address
                || self.former_addresses.contains(&it.address);
            // A voter that has just stopped seems alive, but does not tell its id.
            was_here && (it.id == NOBODY || !it.is_live)
        };
        // A voter that this node has not met yet is not lost.
        let is_lost = |it: &&VoterStatus| {
            was_this_node(it) || it.state.is_some_and(|it| !it.is_live()) || node.has_lost_vote(it)
        };
        let voters = node.voters(now);
        // Beside a leader, the voters only seem lost: a filter may keep this node from them.
        let may_have_quorum = voters.iter().filter(is_lost).count() * 2 < voters.len()
            || node.leader(now, None).leader.is_some();
        voters.iter().any(was_this_node) && may_have_quorum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn check_waits_for_a_minute_or_ten_leases() {
        for (lease_s, wait_s) in [(0, 60), (1, 60), (6, 60), (20, 200), (600, 6_000)] {
            assert_eq!(longest_wait(Duration::from_secs(lease_s)), Duration::from_secs(wait_s));
        }
    }
}
