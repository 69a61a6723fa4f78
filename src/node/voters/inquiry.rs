//! During its inquiry, an elected node does not hand over to nodes that would lead without one, but voters that leave
//! may be unable to wait. The section "The inquiry" of `docs/council.md` has the rules.

use super::{Review, Step};
use crate::council::{PossibleVoter, Voter, Voters, are_most};

impl<const N: usize> Review<'_, N> {
    /// The [next step](Self::next_step) if an open inquiry allows it. Otherwise [fewer voters](Self::fewer_voters), if
    /// that is urgent: a voter of the first release leaves, or the quorum needs voters that leave.
    pub(super) fn next_allowed_step(&self) -> Option<Step> {
        let (council, now) = (&self.protocols.council, self.now);
        let step = self.next_step()?;
        let is_allowed = match &step {
            Step::Change(voters) | Step::Try(voters) => self.allows(voters),
            Step::PassOn => {
                !council.delays_old_successor(now)
                    || council.can_transfer(&self.protocols.clocks(now))
            }
            _ => true,
        };
        if is_allowed {
            return Some(step);
        }
        let is_urgent = self.is_old_voter_leaving()
            || self.is_urgent && self.are_too_few_staying(&|it| !self.has_just_answered(it));
        if !is_urgent {
            return None;
        }
        let voters = self.fewer_voters(!self.is_leaving).or_else(|| self.later_successor());
        voters.or_else(|| self.fewer_voters(true)).map(Step::Change)
    }

    /// A member of a later release as the only voter, if that is allowed.
    fn later_successor(&self) -> Option<Voters> {
        let members = |see: &mut dyn FnMut(&PossibleVoter)| self.members().for_each(|it| see(&it));
        self.successors_among(1, &members, &|it| !self.is_old(it)).filter(|it| self.allows(it))
    }

    /// The largest allowed set of the present voters in which those that stay are a majority. It contains this node,
    /// and may contain voters of later releases that leave, because these wait for the next change.
    fn fewer_voters(&self, counts_me: bool) -> Option<Voters> {
        let stays = |it: &Voter| if it.id == self.me() { counts_me } else { self.is_well(it) };
        let is_useful = |it: &&Voter| self.has_just_answered(it) && (stays(it) || !self.is_old(it));
        let useful: Voters = self.voters().iter().filter(is_useful).copied().collect();
        let subset = |bits: u32| -> Voters {
            let chosen = useful.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
            chosen.map(|(_, voter)| *voter).collect()
        };
        let count_staying = |set: &Voters| set.iter().filter(|it| stays(it)).count();
        let fits = |set: &Voters| {
            !set.len().is_multiple_of(2)
                && set.iter().any(|it| it.id == self.me())
                && are_most(count_staying(set), set)
                && self.allows(set)
        };
        let sets = (0..1 << useful.len()).map(subset).filter(fits);
        sets.max_by_key(|set| (set.len(), count_staying(set)))
    }

    fn allows(&self, voters: &Voters) -> bool {
        let council = &self.protocols.council;
        !council.delays_voters(self.now, voters, &|it| self.is_old(it))
            && !council.awaits_claim_for(self.now, voters)
    }

    pub(super) fn has_just_answered(&self, voter: &Voter) -> bool {
        let council = &self.protocols.council;
        let lease = council.record().state.constants.lease();
        voter.id == self.me() || council.has_answered(self.now, voter.id, lease)
    }
}
