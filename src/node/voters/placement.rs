//! Failures move the votes to whichever members are there at the time. Afterwards, the leader moves them back to
//! members with disks, and spreads them over the zones. "Placement" in rule 7 of `docs/council.md` has the rules.

use heapless::Vec;

use super::Review;
use crate::council::{PossibleVoter, Rule, Voter, Voters};
use crate::limits::VOTERS;

impl<const N: usize> Review<'_, N> {
    /// Voters that would survive more than the present ones. Call this if the leader has nothing else to change.
    pub(super) fn better_placement(&self) -> Option<Voters> {
        let Self { protocols, .. } = self;
        if !protocols.council.follows(Rule::ImprovePlacement) {
            None
        } else if self.is_only_voter() {
            self.successor_with_disk()
        } else if self.is_placement_due && !protocols.is_any_voter_going() {
            self.with_better_follower()
        } else {
            None
        }
    }

    /// A crash of an only voter without a disk ends the council, so that voter waits for no member to become stable.
    fn successor_with_disk(&self) -> Option<Voters> {
        if !self.protocols.swim.is_diskless(self.protocols.own_address()) {
            return None;
        }
        let spares = self.spares().filter(|it| it.has_disk && !self.is_old(&it.voter));
        let best = spares.max_by_key(|it| (it.turn, it.has_locks, it.stable))?;
        Some([best.voter].into_iter().collect())
    }

    /// Replaces one follower by a member with a [better place](PossibleVoter::place_beside). Each such change brings
    /// more disks, or as many disks and fewer pairs of voters in one zone. So the changes come to an end.
    fn with_better_follower(&self) -> Option<Voters> {
        let swim = &self.protocols.swim;
        let rows = self.voters().iter().filter_map(|it| swim.member_with_last_change(it.address));
        let voters: Vec<PossibleVoter, VOTERS> = rows.map(|row| self.describe(row)).collect();
        if !self.voters().iter().all(|it| self.is_well(it))
            || voters.iter().all(|it| it.has_disk && it.zone == 0)
        {
            return None;
        }
        // A member of the first release does not say whether it has a disk.
        let is_eligible =
            |it: &PossibleVoter| it.stable >= self.eligible.after && !self.is_old(&it.voter);
        let mut best: Option<(_, Voter, Voter)> = None;
        for spare in self.spares().filter(is_eligible) {
            for follower in voters.iter().filter(|it| it.voter.id != self.me()) {
                let others = || voters.iter().filter(|it| it.voter != follower.voter);
                let place = spare.place_beside(others());
                let rank = (spare.turn, !follower.has_disk, place, spare.stable);
                if place > follower.place_beside(others())
                    && spare.has_locks >= follower.has_locks
                    && best.is_none_or(|(best, ..)| rank > best)
                {
                    best = Some((rank, follower.voter, spare.voter));
                }
            }
        }
        let (_, follower, spare) = best?;
        Some(self.voters().iter().map(|it| if *it == follower { spare } else { *it }).collect())
    }
}
