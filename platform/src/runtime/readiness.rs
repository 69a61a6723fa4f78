//! Whether a node that has just started could vote. A rolling restart has to stop at a node that could not, because it
//! would replace all voters by such nodes. A later fault does not count: it must not take a fleet out of service.

use midge::council::{Constants, CouncilId, Now, Voter};
use midge::{Duration, Instant, Node};

use crate::runtime::voting::{Voting, has_leader};

/// A node has heard from its seeds after this time. The wait for a replacement ends then, too, unless the lease is long:
/// there may be no member that can take the vote.
const TRIAL_TIME: Duration = Duration::from_secs(60);

pub(crate) struct Readiness {
    started_at: Instant,
    /// Until when the node assumes a promise from before its start.
    promised_until: Instant,
    /// The node's council, and since when it has it.
    council: (CouncilId, Instant),
    has_known_council: bool,
    has_known_leader: bool,
    /// The node has had the clock that it needs, beside a leader.
    has_had_clock: bool,
    /// No seed has refused the key of this node at the end of the trial.
    has_right_key: bool,
    lacks_clock: bool,
}

impl Readiness {
    /// Call this right after the node's first start.
    pub(crate) fn new<const N: usize>(now: Instant, node: &Node<N>) -> Self {
        let constants = node.kernel().constants();
        Self {
            started_at: now,
            promised_until: now + constants.stretched(constants.promise()),
            council: (node.record().council, now),
            has_known_council: false,
            has_known_leader: false,
            has_had_clock: false,
            has_right_key: false,
            lacks_clock: false,
        }
    }

    /// Call this after each input of the node. `own` are the constants of a council that it would found.
    pub(crate) fn note<const N: usize>(&mut self, now: &Now, node: &Node<N>, own: &Constants) {
        if node.record().council != self.council.0 {
            self.council = (node.record().council, now.mono);
        }
        self.has_known_council |= node.knows_council();
        self.has_known_leader = self.has_known_leader || has_leader(now.mono, node);
        let constants = if node.knows_council() { node.kernel().constants() } else { own };
        self.lacks_clock = !self.has_had_clock && node.kernel().lacks_clock_for(now, constants);
        self.has_had_clock |= self.has_known_leader && !self.lacks_clock;
        self.has_right_key = self.has_right_key
            || self.has_known_leader
            || now.mono >= self.started_at + TRIAL_TIME && !is_refused_by_seed(now.mono, node);
    }

    pub(crate) const fn council_since(&self) -> Instant {
        self.council.1
    }

    pub(crate) fn awaits_disk<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        voting: &Voting,
    ) -> bool {
        node.may_vote() && !voting.has_written() && node.poll_persist().is_some()
            || node.record().has_vote() && now < self.promised_until
            || !self.has_known_leader && node.leader(now, None).leader.is_some()
    }

    pub(crate) fn awaits_clock<const N: usize>(&self, node: &Node<N>) -> bool {
        node.may_vote() && self.lacks_clock
    }

    /// A fleet with a claim store is meant to have a council.
    pub(crate) fn awaits_council<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        has_claim_store: bool,
    ) -> bool {
        let lacks_council = has_claim_store && !self.has_known_council;
        node.may_vote() && (lacks_council || !self.has_right_key && is_refused_by_seed(now, node))
    }

    /// Whether the council still counts the voter that this node was, and may have the quorum to replace it.
    pub(crate) fn awaits_replacement<const N: usize>(
        &self,
        now: Instant,
        node: &Node<N>,
        former_id: u64,
    ) -> bool {
        let (me, state) = (node.kernel().me(), &node.record().state);
        let was_this_node =
            |it: &Voter| it.id != me.id && (it.id == former_id || it.address == me.address);
        // A voter that this node has not met yet is not lost.
        let may_be_there = |it: &Voter| {
            !was_this_node(it) && node.member(it.address).is_none_or(|member| member.is_live())
        };
        now.since(self.started_at) < TRIAL_TIME.max(state.constants.lease().times(10))
            && state.configuration.voters().any(was_this_node)
            && (has_leader(now, node) || state.configuration.has_quorum(&may_be_there))
    }
}

fn is_refused_by_seed<const N: usize>(now: Instant, node: &Node<N>) -> bool {
    node.refused_for_key(now).is_some_and(|it| node.seeds().contains(&it))
}
