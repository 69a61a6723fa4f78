//! Failures move the votes to whichever members are there at the time. Afterwards, the leader moves them to members
//! that reach each other and have disks, and spreads them over the zones. One voter should have locks. "Placement"
//! and "Links" in rule 7 of `docs/council.md` have the rules.

use heapless::Vec;

use super::{Review, Step};
use crate::council::{PossibleVoter, Rule, Voter, Voters, majority_of};
use crate::limits::VOTERS;
use crate::node::links::are_followers_split;
use crate::node::protocols::Protocols;

impl<const N: usize> Review<'_, N> {
    /// The next step towards voters that would survive more than the present ones. Call this if the leader has nothing
    /// else to change.
    pub(super) fn improve_placement(&self) -> Option<Step> {
        let Protocols { council, links, .. } = self.protocols;
        if are_followers_split(council, &|it| self.stays(it), &|a, b| links.is_broken(a, b)) {
            return self.mend_split();
        }
        let lacks_disk = |it| self.describe_voter(it).is_some_and(|it| !it.has_disk);
        let is_urgent = matches!(&self.voters()[..], [only] if lacks_disk(only));
        let is_due = self.watch.trials.is_due(self.now, is_urgent);
        if !is_due && links.spare(self.now).is_none()
            || self.protocols.is_any_voter_going()
            || !council.follows(Rule::ImprovePlacement)
        {
            return None;
        }
        let voters = self.staying_voters();
        if voters.len() < self.voters().len() {
            return None;
        }
        if let Some(spare) = self.checked_spare() {
            let is_cut =
                |it| !links.works(spare.voter.id, it) && council.follows(Rule::TestOptionalLearner);
            let worse = self.worse_voter(&voters, &spare, &is_cut)?;
            return Some(Step::Try(self.replace(worse, &spare)));
        }
        let are_alike = voters.iter().all(|it| it.has_disk && it.zone == 0);
        if are_alike && have_locks(&voters) && !links.has_broken() {
            // No member can be better, so the leader need not read their tags.
            return Some(Step::CheckSpare(None));
        }
        // A member of the first release does not say whether it has a disk.
        let spares =
            self.spares().filter(|it| it.stable >= self.eligible.after && !self.is_old(&it.voter));
        let ranked = spares.filter_map(|spare| {
            let worse = self.worse_voter(&voters, &spare, &|_| false)?;
            Some((!worse.has_disk, spare.place_among(&voters, worse.voter.id), spare))
        });
        let best = ranked.max_by_key(|(gains_disk, place, it)| {
            (self.watch.trials.turn(it.voter.id), *gains_disk, *place, it.has_locks, it.stable)
        });
        Some(Step::CheckSpare(best.map(|(.., it)| it.voter)))
    }

    /// The followers could elect nobody without this leader. So it looks for members that reach more of them.
    fn mend_split(&self) -> Option<Step> {
        let Protocols { council, swim, .. } = self.protocols;
        let is_ready = |it: &Voter| !swim.condition(it.address).is_unready();
        if self.is_urgent || council.learners().any(is_ready) {
            return None;
        }
        // The disk of the learner may have failed. At a stop, all nodes may be about to restart.
        let fits = |it: &PossibleVoter| {
            (!council.awaits_learners() || is_ready(&it.voter))
                && (!council.is_stopping() || self.is_durable_spare(it))
        };
        if let Some(voters) =
            self.checked_spare().filter(fits).and_then(|it| self.with_more_links(&it))
        {
            return Some(Step::Change(voters));
        }
        let trials = &self.watch.trials;
        if !trials.is_search_due(self.now, council.is_stopping()) {
            return None;
        }
        let best = self.spares().filter(fits).max_by_key(|it| {
            (trials.search_turn(self.now, it.voter.id), it.has_disk, it.has_locks, it.stable)
        });
        best.map(|it| Step::SearchSpare(it.voter))
    }

    /// The voters with this member in the place of a split follower, if that helps.
    fn with_more_links(&self, spare: &PossibleVoter) -> Option<Voters> {
        let (links, staying) = (&self.protocols.links, self.staying_voters());
        let gain = |it: &PossibleVoter| {
            self.gained_links(&staying, it, &|id| !links.works(spare.voter.id, id))
        };
        // If no member reaches a follower, it takes two that reach each other. The first change gains nothing.
        let has_partner = self.watch.trials.may_take_pair()
            && links.partner_of_spare().is_some_and(|it| !self.voters().contains(&it));
        // A split may end by itself, but votes that a power cut takes are lost for good.
        let disks =
            self.voters().iter().filter_map(|it| self.describe_voter(it)).filter(|it| it.has_disk);
        let may_lose_disk = disks.count() != majority_of(self.voters().len());
        let replaceable = self.followers(&staying).filter(|it| {
            (gain(it) > 0 || gain(it) == 0 && has_partner)
                && (may_lose_disk || spare.has_disk >= it.has_disk)
        });
        let worst = replaceable
            .max_by_key(|it| (gain(it), !it.has_disk, spare.place_among(&staying, it.voter.id)))?;
        Some(self.replace(worst, spare))
    }

    /// The voter that should give its vote to this member, which does not reach the followers whose ids are `is_cut`.
    /// Each such change brings more links, or as many and a better place, or the first voter with locks at no cost. So
    /// the changes come to an end.
    fn worse_voter<'v>(
        &self,
        voters: &'v [PossibleVoter],
        spare: &PossibleVoter,
        is_cut: &dyn Fn(u64) -> bool,
    ) -> Option<&'v PossibleVoter> {
        if let [only] = voters {
            // A crash of an only voter without a disk ends the council. Locks are no reason to move that vote: the
            // member may not be meant to stay, and the council would be lost with it.
            return (spare.has_disk && !only.has_disk && self.is_no_worse(spare, only))
                .then_some(only);
        }
        let brings_locks = spare.has_locks && !have_locks(voters);
        let ranked = self.followers(voters).filter_map(|it| {
            let gain = self.gained_links(voters, it, is_cut);
            let place = spare.place_among(voters, it.voter.id);
            let has_gain = gain > 0 || gain == 0 && brings_locks;
            let is_better = has_gain && place >= it.place_among(voters, it.voter.id)
                || gain == 0 && has_better_place(voters, spare, it);
            (is_better && self.is_no_worse(spare, it)).then_some(((gain, !it.has_disk, place), it))
        });
        ranked.max_by_key(|(rank, _)| *rank).map(|(_, it)| it)
    }

    /// How many more links the followers would have if such a member replaced this one.
    fn gained_links(
        &self,
        voters: &[PossibleVoter],
        follower: &PossibleVoter,
        is_cut: &dyn Fn(u64) -> bool,
    ) -> i8 {
        let id = follower.voter.id;
        let others = self.followers(voters).map(|it| it.voter.id).filter(|it| *it != id);
        others
            .map(|it| i8::from(self.protocols.links.is_broken(id, it)) - i8::from(is_cut(it)))
            .sum()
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

    /// The member whose links the leader is checking, if it could still get a vote.
    fn checked_spare(&self) -> Option<PossibleVoter> {
        let spare = self.describe_voter(&self.protocols.links.spare(self.now)?)?;
        self.is_spare(&spare).then_some(spare)
    }

    fn staying_voters(&self) -> Vec<PossibleVoter, VOTERS> {
        self.voters()
            .iter()
            .filter(|it| self.stays(it))
            .filter_map(|it| self.describe_voter(it))
            .collect()
    }

    fn followers<'v>(
        &self,
        voters: &'v [PossibleVoter],
    ) -> impl Iterator<Item = &'v PossibleVoter> {
        voters.iter().filter(|it| it.voter.id != self.me())
    }

    fn replace(&self, old: &PossibleVoter, new: &PossibleVoter) -> Voters {
        self.voters().iter().map(|it| if *it == old.voter { new.voter } else { *it }).collect()
    }
}

/// Whether one of these voters could grant locks as the leader.
fn have_locks(voters: &[PossibleVoter]) -> bool {
    voters.iter().any(|it| it.has_locks)
}

/// Whether this member would bring more disks, more known zones, or fewer pairs in one zone than the follower.
fn has_better_place(
    voters: &[PossibleVoter],
    spare: &PossibleVoter,
    follower: &PossibleVoter,
) -> bool {
    // A voter that stays may be in the zone of the spare member, although it lacks the tag.
    let are_zones_known = voters.iter().all(|it| it == follower || it.zone != 0);
    let is_crowded =
        follower.zone != 0 && voters.iter().any(|it| it != follower && it.zone == follower.zone);
    (are_zones_known || is_crowded || spare.has_disk && !follower.has_disk)
        && spare.place_among(voters, follower.voter.id)
            > follower.place_among(voters, follower.voter.id)
}
