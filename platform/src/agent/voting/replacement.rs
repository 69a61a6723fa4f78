//! A voter that restarts at another address or with an empty disk is a new node. The voter that it was stays lost until
//! the leader has replaced it. A rolling restart has to wait for that, because voters of the first release do not.

use midge::council::NOBODY;
use midge::{Address, Duration, Instant, Node};

use crate::council_file::VotingAddresses;

/// A leader of the first release needs about half of this time. No member may be able to take the vote, so the wait has
/// to end.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(super) struct Replacement {
    until: Instant,
    /// Where the voter in the state directory had its vote, if this node has not kept that vote.
    pub(super) former_addresses: VotingAddresses,
}

impl Replacement {
    pub(super) fn new(started_at: Instant) -> Self {
        Self { until: started_at + LONGEST_WAIT, former_addresses: VotingAddresses::new() }
    }

    /// Whether the council still counts the voter that this node was, and has the quorum to replace it.
    pub(super) fn is_awaited<const N: usize>(&self, now: Instant, node: &Node<N>) -> bool {
        let was_here =
            |at: Address| at == node.council().me().address || self.former_addresses.contains(&at);
        // A voter that has just stopped seems alive, but does not tell its id.
        now < self.until
            && node
                .voters(now)
                .iter()
                .any(|it| was_here(it.address) && (it.id == NOBODY || !it.is_live))
            && node.voter_counts(now).iter().all(|it| it.live >= it.majority())
    }
}
