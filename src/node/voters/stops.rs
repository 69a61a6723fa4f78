//! How the leader replaces voters that stop. The section "Stopping" of `docs/council.md` has the rules.

use super::{Review, target};
use crate::council::{Eligible, PossibleVoter, Rule, Voter, majority_of};
use crate::node::protocols::Protocols;

impl<const N: usize> Review<'_, N> {
    /// Voters that stop may never return. If the others are no majority, the leader replaces them one by one, but only
    /// by members that keep their records: these may be the next to stop. The number of voters stays the same.
    pub(super) fn plan_for_stops(&mut self) {
        let Protocols { council, swim, .. } = self.protocols;
        let stops = |voter: &&Voter| swim.condition(voter.address).is_stopping();
        let majority = majority_of(self.voters().len());
        let staying = self.voters().iter().filter(|it| self.stays(it)).count();
        if staying >= majority
            || !self.voters().iter().any(|it| stops(&it))
            || !council.follows(Rule::ReplaceStoppingVoters)
        {
            return;
        }
        // While a voter leaves, the leader has its own ways with failed learners.
        (self.eligible, self.is_at_stop) = (&Eligible::AT_ONCE, !self.is_urgent);
        if self.should_add_voters() {
            (self.has_enough_ready, self.adds_old_voters) = (true, true);
            return;
        }
        let (mut all, mut ready) = (0, 0);
        for spare in self.spares().filter(|c| self.is_durable_spare(c)) {
            all += 1;
            ready += usize::from(self.is_ready(&spare));
        }
        self.has_enough_ready = self.is_at_stop && staying + ready >= majority;
        // Silent voters, and those that leave, are replaced first.
        if staying + all >= majority && self.are_all_well() {
            // A voter that has already stopped goes first, because the others have to store the change.
            let timeout = council.record().state.constants.election_timeout();
            let rank =
                |it: &&Voter| (it.id == self.me(), council.has_answered(self.now, it.id, timeout));
            self.stopping_voter =
                self.voters().iter().filter(stops).min_by_key(rank).map(|it| it.id);
        }
    }

    /// Whether the only voter adds voters, as it would without its stop, instead of passing its vote on. That is its
    /// [last resort](crate::node::last_resort).
    fn should_add_voters(&self) -> bool {
        let swim = &self.protocols.swim;
        let may_keep_record =
            |it: &PossibleVoter| self.is_ready(it) && swim.runs_first_release(it.voter.address);
        self.takes_last_resort
            && self.is_only_voter()
            && target(self.protocols) > 1
            && self.spares().filter(may_keep_record).count() > 1
    }

    /// Whether this voter is well, and does not stop.
    pub(super) fn stays(&self, voter: &Voter) -> bool {
        !self.protocols.swim.condition(voter.address).is_stopping() && self.is_well(voter)
    }

    /// The members that could get a vote.
    pub(super) fn spares(&self) -> impl Iterator<Item = PossibleVoter> {
        self.members().filter(|c| self.is_spare(c))
    }

    pub(super) fn is_spare(&self, member: &PossibleVoter) -> bool {
        member.is_suitable && member.answers && !self.voters().contains(&member.voter)
    }

    /// Whether nothing suggests that this member would fail as a learner.
    #[inline(never)]
    pub(super) fn is_ready(&self, member: &PossibleVoter) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        !swim.condition(member.voter.address).is_unready()
            && !council.has_failed_to_join(self.now, member.voter.id)
    }

    pub(super) fn is_durable_spare(&self, member: &PossibleVoter) -> bool {
        !self.voters().contains(&member.voter)
            && self.protocols.swim.condition(member.voter.address).keeps_record()
    }
}
