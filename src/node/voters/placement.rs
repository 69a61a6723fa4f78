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
        if !self.is_placement_due
            || protocols.is_any_voter_going()
            || !protocols.council.follows(Rule::ImprovePlacement)
        {
            None
        } else if self.is_only_voter() {
            self.successor_with_disk()
        } else {
            self.with_better_follower()
        }
    }

    /// The members that may get a trial. One of the first release does not say whether it has a disk.
    fn stable_spares(&self) -> impl Iterator<Item = PossibleVoter> {
        self.spares().filter(|it| it.stable >= self.eligible.after && !self.is_old(&it.voter))
    }

    /// Whether a spare member lacks nothing that this voter has. One that leaves at SIGTERM may be on a machine that
    /// comes and goes.
    fn is_no_worse(&self, spare: &PossibleVoter, voter: &PossibleVoter) -> bool {
        let keeps_record =
            |it: &PossibleVoter| self.protocols.swim.condition(it.voter.address).keeps_record();
        spare.has_locks >= voter.has_locks
            && spare.has_disk >= voter.has_disk
            && keeps_record(spare) >= keeps_record(voter)
    }

    /// A crash of an only voter without a disk ends the council.
    fn successor_with_disk(&self) -> Option<Voters> {
        let row = self.protocols.swim.member_with_last_change(self.protocols.own_address())?;
        let own = self.describe(row);
        if own.has_disk {
            return None;
        }
        let spares = self.stable_spares().filter(|it| it.has_disk && self.is_no_worse(it, &own));
        let best = spares
            .max_by_key(|it| (self.watch.trial_turn(it.voter.id), it.has_locks, it.stable))?;
        Some([best.voter].into_iter().collect())
    }

    /// Replaces one follower by a member with a [better place](PossibleVoter::place_among). Each such change brings
    /// more disks, more known zones, or fewer pairs of voters in one zone. So the changes come to an end.
    fn with_better_follower(&self) -> Option<Voters> {
        let swim = &self.protocols.swim;
        let rows = self.voters().iter().filter_map(|it| swim.member_with_last_change(it.address));
        let voters: Vec<PossibleVoter, VOTERS> = rows.map(|row| self.describe(row)).collect();
        if !self.voters().iter().all(|it| self.is_well(it))
            || voters.iter().all(|it| it.has_disk && it.zone == 0)
        {
            return None;
        }
        let mut best: Option<(_, Voter, Voter)> = None;
        for spare in self.stable_spares() {
            for follower in voters.iter().filter(|it| it.voter.id != self.me()) {
                let place = spare.place_among(&voters, follower.voter.id);
                let rank = (
                    self.watch.trial_turn(spare.voter.id),
                    !follower.has_disk,
                    place,
                    spare.stable,
                );
                // A voter that stays may be in the zone of the spare member, although it lacks the tag.
                let are_zones_known = voters.iter().all(|it| it == follower || it.zone != 0);
                let is_crowded = follower.zone != 0
                    && voters.iter().any(|it| it != follower && it.zone == follower.zone);
                if (are_zones_known || is_crowded || spare.has_disk && !follower.has_disk)
                    && place > follower.place_among(&voters, follower.voter.id)
                    && self.is_no_worse(&spare, follower)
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
