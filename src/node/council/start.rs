//! Methods of `Node` for drivers: how a council is founded, or recovered by force.

use crate::address::Address;
use crate::council::{Constants, Rule};
use crate::node::founding::{self, Founders};
use crate::node::outsiders::NAMED_OUTSIDERS;
use crate::node::recovery;
use crate::node::voters::must_not_vote;
use crate::node::{FoundError, Node, RecoverError, RecoveryRefusal};
use crate::time::Instant;
use crate::wire::key_notice::Standing;

/// Founding and forced recovery of a council.
impl<const N: usize> Node<N> {
    /// Founds a council of this node alone, unless other members soon tell it of an existing one. A restarted node has
    /// forgotten this call, so a driver repeats it at each start. If a council exists by then, the result is
    /// [`FoundError::Known`].
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.check_founding(&constants)?;
        self.start_founding(now, Founders::Alone(constants), constants);
        Ok(())
    }

    /// Whether this node is ready to found a council with these constants. It is not ready while its disk still has to
    /// store a record, or while it lacks a bounded clock that it needs (`Config::require_clock`). A node that is not
    /// ready should not write the [founding claim](Self::found_by_claim), because the other nodes would wait for it.
    #[must_use]
    pub fn is_fit_to_found(&self, now: Instant, constants: &Constants) -> bool {
        founding::is_fit(&self.protocols, now, constants)
    }

    /// Whether this node or a live member that stays may have a vote: it lacks the tag `voter=never`. If not, the node
    /// should not take the [founding claim](Self::found_by_claim) of an ended council. It would be the only voter.
    #[must_use]
    pub fn knows_possible_voter(&self) -> bool {
        let swim = &self.protocols.swim;
        swim.members(0).any(|(_, it)| {
            let condition = swim.condition(it.address);
            let stays = it.own || !condition.is_leaving() && !condition.is_stopping();
            // Until this node has the details of a member, it does not know the tags.
            it.is_live() && stays && swim.present_id(it.address).is_some() && !must_not_vote(&it)
        })
    }

    /// Founds a council of this node alone. Call this only if the founding claim names this node. The claim is an entry
    /// in a store that all nodes share.
    ///
    /// This happens at once, unless the node hears of another council or founder. It does not wait for a council
    /// without a leader that was founded with an earlier claim: that council has ended, or somebody has removed its
    /// claim.
    ///
    /// If the driver [can read the claim](Self::set_checks_end), and the node has not begun after 5 s, it is no longer
    /// [founding](Self::is_founding). Then the driver reads the claim again, because somebody may have removed it. The
    /// same holds after a [disruption](Self::handle_disruption) since the driver [began](Self::note_claim_read_at) to
    /// read the claim.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_by_claim(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.check_founding(&constants)?;
        let reads_claim = self.protocols.council.checks_end();
        let until = if reads_claim { now + founding::CLAIM_VALIDITY } else { Instant::FAR_FUTURE };
        self.start_founding(now, Founders::Claimant(constants, until), constants);
        if self.is_reading_aged(now) {
            self.tasks.founders.outdate_claim();
        }
        Ok(())
    }

    /// Founds a council together with the other nodes on `list`, as soon as all of them are live. Each of these nodes
    /// needs this call, with the same addresses in any order.
    ///
    /// Each driver has to store the record of its node ([`poll_persist`](Self::poll_persist)), and to pass it to the
    /// node after a restart (`Config::record`). If a majority of the founders restarted without their records, they
    /// could found a second council, which would ignore the leases of the first one.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_with(
        &mut self,
        now: Instant,
        list: &[Address],
        constants: Constants,
    ) -> Result<(), FoundError> {
        self.check_founding(&constants)?;
        let founders = Founders::listed(list, self.protocols.own_address(), constants)?;
        self.start_founding(now, founders, constants);
        Ok(())
    }

    fn check_founding(&self, constants: &Constants) -> Result<(), FoundError> {
        if !self.is_started() {
            return Err(FoundError::NotListed);
        }
        founding::check(&self.protocols, &self.announcements, constants)
    }

    fn start_founding(&mut self, now: Instant, founders: Founders, constants: Constants) {
        // With these constants, the node knows whether its bounded clock is good enough to vote.
        self.protocols.council.set_unknown_constants(constants);
        self.tasks.founders = founders;
        self.tasks.schedule(now);
    }

    /// Whether this node belongs to a council, or knows the leader of one.
    #[must_use]
    pub fn knows_council(&self) -> bool {
        founding::knows_council(&self.protocols, &self.announcements)
    }

    /// Whether this node [knows a council](Self::knows_council), or a member that [remembers](Self::remembering_member)
    /// one.
    #[must_use]
    pub fn has_heard_of_council(&self) -> bool {
        self.knows_council() || self.remembering_member().is_some()
    }

    /// Whether this node still has to found a council.
    #[must_use]
    pub const fn is_founding(&self) -> bool {
        !matches!(self.tasks.founders, Founders::None)
    }

    /// The founders on the list of [`found_with`](Self::found_with); empty if there is no list.
    #[must_use]
    pub fn founders(&self) -> &[Address] {
        if let Founders::Listed(list, _) = &self.tasks.founders { list } else { &[] }
    }

    /// Whether [`recover`](Self::recover) would succeed now.
    ///
    /// # Errors
    /// A [`RecoverError`].
    pub fn check_recovery(&self, now: Instant) -> Result<(), RecoverError> {
        self.check_recovery_without(now, &[]).map_err(RecoverError::from)
    }

    /// Whether [`recover_without`](Self::recover_without) would succeed now.
    ///
    /// # Errors
    /// A [`RecoveryRefusal`].
    pub fn check_recovery_without(
        &self,
        now: Instant,
        unrelated: &[Address],
    ) -> Result<(), RecoveryRefusal> {
        let Self { protocols, announcements, outsiders, .. } = self;
        if !self.is_started() {
            return Err(RecoveryRefusal::Council(RecoverError::Unknown));
        }
        // This refusal says more than an outsider does, which may itself be the node with the wrong key.
        recovery::check(protocols, announcements, now).map_err(RecoveryRefusal::Council)?;
        let mut signs = outsiders
            .with_standing(&protocols.swim, now, Standing::Council)
            .filter(|_| protocols.council.follows(Rule::RecoveryAwaitsOutsider));
        let voters = self.voters(now);
        if let Some(sign) = signs.clone().find(|it| voters.iter().any(|voter| it.has_id(voter.id)))
        {
            return Err(RecoveryRefusal::Voter(sign.outsider()));
        }
        let unknown =
            signs.find(|it| !unrelated.iter().take(NAMED_OUTSIDERS).any(|at| *at == it.source));
        unknown.map_or(Ok(()), |sign| Err(RecoveryRefusal::Outsider(sign.outsider())))
    }

    /// The constants that [`recover_with`](Self::recover_with) would take for these `given` ones. The recovery
    /// adds 500 ms to the longest promise, and waits that long.
    #[must_use]
    pub fn constants_for_recovery(&self, given: Constants) -> Constants {
        recovery::planned_constants(&self.protocols, &self.announcements, given)
    }

    /// Calls [`recover_with`](Self::recover_with) with the default constants.
    ///
    /// # Errors
    /// A [`RecoverError`]; nothing has changed.
    pub fn recover(&mut self, now: Instant) -> Result<(), RecoverError> {
        self.recover_with(now, Constants::DEFAULT)
    }

    /// Starts the council over with this node as the only voter, after a majority of the voters was lost for good. Only
    /// an operator can know that: see `docs/operations.md`. This node leads once all earlier leases have ended.
    /// The council keeps the constants that this node has heard of last. These may be outdated, so the node takes the
    /// lease and the drift limit from `constants`, each if it is greater than the stored one and the default.
    ///
    /// # Errors
    /// A [`RecoverError`]; nothing has changed.
    pub fn recover_with(&mut self, now: Instant, constants: Constants) -> Result<(), RecoverError> {
        self.recover_without(now, constants, &[]).map_err(RecoverError::from)
    }

    /// Like [`recover_with`](Self::recover_with), but ignores the [outsiders](crate::node::Outsider) with these source
    /// addresses.
    /// Only an operator can know that they are `unrelated`: they belong to another cluster with the same name. An
    /// outsider that has shown the node id of a voter still counts, and so do those after the first
    /// [`NAMED_OUTSIDERS`] addresses.
    ///
    /// # Errors
    /// A [`RecoveryRefusal`]; nothing has changed.
    pub fn recover_without(
        &mut self,
        now: Instant,
        constants: Constants,
        unrelated: &[Address],
    ) -> Result<(), RecoveryRefusal> {
        self.check_recovery_without(now, unrelated)?;
        let has_begun = recovery::recover(&mut self.protocols, &self.announcements, now, constants);
        self.follow_council(now);
        has_begun.ok_or(RecoveryRefusal::Council(RecoverError::Unknown))
    }
}
