//! While a node with the tag `locks=no` leads, the cluster grants no locks, and passes no messages to the leader. So such
//! a leader gives way to a voter that has locks. Rule 12 of `docs/council.md` has the conditions.

use super::Review;
use crate::council::{PossibleVoter, Rule};

impl<const N: usize> Review<'_, N> {
    /// The voter to which this leader transfers its leadership, because it has no locks itself.
    pub(super) fn successor_with_locks(&self) -> Option<u64> {
        let (protocols, now) = (self.protocols, self.now);
        let council = &protocols.council;
        let own = protocols.swim.member(protocols.own_address())?;
        if !own.refuses_locks()
            || protocols.is_any_voter_going()
            || self.watch.transfers.has_just_given_way(now, false)
            || council.claim(&protocols.clocks(now)).is_err()
            || !council.follows(Rule::PreferLeaderWithLocks)
        {
            return None;
        }
        let elected_at = council.elected_at()?;
        // An operator may have chosen this leader among the members that were there.
        let is_chosen = council.predecessor_has_released()
            && !self.watch.transfers.has_seen_voter_go_since(elected_at);
        let is_better = |it: &PossibleVoter| {
            let was_passed_over = is_chosen && it.stable >= now.since(elected_at);
            it.has_locks
                && it.is_suitable
                && !was_passed_over
                && council.is_answering(now, it.voter.id)
                && council.failed_check_at(now, it.voter.id).is_none()
                && self.may_succeed(&it.voter)
        };
        let voters = self.voters().iter().filter_map(|it| self.describe_voter(it));
        voters.filter(is_better).max_by_key(|it| it.stable).map(|it| it.voter.id)
    }
}
