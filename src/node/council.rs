//! Methods of `Node` for drivers: the council, and the shutdown of a node.

use heapless::Vec;

use super::founding::{self, Founders};
use super::leadership::{find_leader, find_voters};
use super::links::are_followers_split;
use super::outsiders::{NAMED_OUTSIDERS, Sign};
use super::protocols::{Protocols, may_be_live};
use super::recovery;
use super::requests::{Changes, LeaderRequest, Reply, Request};
use super::shutdown::Shutdown;
use super::voters::must_not_vote;
use super::{
    FoundError, Leadership, Node, Outsider, RecoverError, RecoveryObstacle, RecoveryRefusal,
    VoterCounts, VoterStatus,
};
use crate::address::Address;
use crate::council::{
    Announcement, Constants, Council, LONG_DISK_STALL, LeaseEnd, Now, Role, Round, Rule, Voter,
};
use crate::limits::BEACON_ADDRESSES;
use crate::member::State;
use crate::time::{Instant, TimeWindow};
use crate::wire::Token;
use crate::wire::key_notice::Standing;

/// What this node knows about the leader and the council.
impl<const N: usize> Node<N> {
    /// The leader, as far as this node knows. `now` and `window` have to be fresh readings: with old ones, a lease that
    /// is over could seem valid.
    #[must_use]
    pub fn leader(&self, now: Instant, window: Option<TimeWindow>) -> Leadership {
        find_leader(&self.protocols, &self.announcements, &Now { mono: now, window })
    }

    /// Whether this node is elected, or knows a [`leader`](Self::leader), or only lacks a confirmation of that leader
    /// because it reaches no voter.
    #[must_use]
    pub fn may_have_leader(&self, now: Instant) -> bool {
        self.protocols.council.role() == Role::Leader
            || self.announcements.known_leader(&self.protocols, now).is_some()
    }

    /// The leader before the last [`Event::Leader`](crate::Event::Leader); `None` if there was none.
    #[must_use]
    pub const fn former_leader(&self) -> Option<Address> {
        self.reports.former_leader()
    }

    /// The voters in the newest replicated state or, if this node lacks that state, those that a leader announced.
    #[must_use]
    pub fn voters(&self, now: Instant) -> Vec<VoterStatus, BEACON_ADDRESSES> {
        find_voters(&self.protocols, &self.announcements, now)
    }

    /// Whether a live member with another node id has the address of this voter. The id of a member stays unknown while
    /// this node reaches it only through others, and then the result is `false`.
    #[must_use]
    pub fn has_lost_vote(&self, voter: &VoterStatus) -> bool {
        let VoterStatus { id, address, state, is_live, .. } = *voter;
        state.is_some_and(State::is_live)
            && !is_live
            && !may_be_live(&self.protocols.swim, &Voter { id, address })
    }

    /// How many voters there are, how many of them are live, and how many answer. While the voters change, the old set
    /// and the new set are counted separately. A node that lacks the newest configuration cannot tell these sets apart,
    /// and counts all voters together.
    #[must_use]
    pub fn voter_counts(&self, now: Instant) -> Vec<VoterCounts, 2> {
        recovery::count_voters(&self.protocols, &self.announcements, &self.voters(now))
    }

    /// Whether this node knows that a voter would be of no use in an election, because its disk has failed or it is too
    /// distant. The leader knows this of all voters after 30 s, and other nodes know only their own disks. A disk shows
    /// its failure only in a write, which may be 10 minutes away.
    #[must_use]
    pub fn is_voter_useless(&self, now: Instant, id: u64) -> bool {
        let council = &self.protocols.council;
        id == council.me().id && self.reports.unsaved_for(now) >= LONG_DISK_STALL
            || council.role() == Role::Leader && self.tasks.watch.is_useless(now, id)
    }

    /// Whether the live voters that are not [useless](Self::is_voter_useless) can elect a leader after the loss of any
    /// one of them. The leader also considers [broken links](Self::is_link_broken).
    #[must_use]
    pub fn is_fault_tolerant(&self, now: Instant) -> bool {
        let mut voters = self.voters(now);
        voters.iter_mut().for_each(|it| it.is_live &= !self.is_voter_useless(now, it.id));
        let counts = recovery::count_voters(&self.protocols, &self.announcements, &voters);
        let Protocols { council, links, .. } = &self.protocols;
        let is_useful = |voter: &Voter| voters.iter().any(|it| it.id == voter.id && it.is_live);
        counts.iter().all(|set| set.live > set.majority())
            && !are_followers_split(council, &is_useful, &|a, b| links.is_broken(a, b))
    }

    /// Whether this node leads, and knows that the followers with these node ids do not reach each other. With the
    /// default period and short round trips, it notices that within 25 s.
    #[must_use]
    pub fn is_link_broken(&self, a: u64, b: u64) -> bool {
        self.protocols.council.role() == Role::Leader && self.protocols.links.is_broken(a, b)
    }

    /// Whether this node needs a bounded clock to vote, and has none that it can use.
    #[must_use]
    pub fn lacks_clock(&self, now: Instant) -> bool {
        self.protocols.council.lacks_clock(&self.protocols.clocks(now))
    }

    /// Whether this node has no vote, but a leader may give it one: it knows a council, and lacks the tag
    /// `voter=never`.
    #[must_use]
    pub fn is_spare(&self) -> bool {
        !self.protocols.council.has_vote() && self.knows_council() && !self.declines_vote()
    }

    /// Whether this node has the tag `voter=never`.
    #[must_use]
    pub fn declines_vote(&self) -> bool {
        let Protocols { council, swim, .. } = &self.protocols;
        swim.member(council.me().address).is_some_and(|it| must_not_vote(&it))
    }

    /// The council as this node knows it.
    #[must_use]
    pub const fn council(&self) -> &Council {
        &self.protocols.council
    }

    /// The newest announcement that a leader has made. Its `cluster` is 0 if this node knows no announcement.
    #[must_use]
    pub const fn announcement(&self) -> &Announcement {
        self.announcements.latest()
    }

    /// A live member that belongs to another council, which was founded separately. If the two councils do not merge,
    /// an operator has to end one: see `docs/operations.md`.
    #[must_use]
    pub fn other_council(&self) -> Option<Address> {
        self.announcements.unrelated_council(&self.protocols, self.now)
    }

    /// The leader of such a council, if this node is elected and waits for that one, or for the end of its leases.
    #[must_use]
    pub fn awaited_leader(&self, now: Instant) -> Option<Address> {
        self.announcements.yielding.awaited_leader(&self.protocols.council, now)
    }

    /// Says why a separately founded council prevents a forced recovery on this node, if one does.
    #[must_use]
    pub fn recovery_obstacle(&self, now: Instant) -> Option<RecoveryObstacle> {
        self.announcements.recovery_obstacle(&self.protocols, now)
    }

    /// An outsider that knows a council or may found one. While there is a result, this node founds no council. For the
    /// holder of [the founding claim](Self::found_by_claim), only an outsider that knows a leader counts.
    ///
    /// The news of an outsider expires after a minute, or five periods if that is longer. Section 2.14 of
    /// `docs/wire.md` says when it stays valid for longer, and when a datagram counts without a notice.
    #[must_use]
    pub fn awaited_outsider(&self) -> Option<Outsider> {
        self.outsiders.awaited(&self.protocols.swim, self.now, &self.tasks.founders)
    }

    /// An outsider that has lately said that it knows a leader. That may be another leader than the one of this node.
    #[must_use]
    pub fn outsider_with_leader(&self) -> Option<Outsider> {
        let mut signs =
            self.outsiders.with_standing(&self.protocols.swim, self.now, Standing::Leader);
        signs.next().map(Sign::outsider)
    }

    /// Whether a key or a filter keeps this node apart from a seed that may know a council. A seed of the first release
    /// does not say whether it knows one, so it counts in any case. A [remembered](Self::describe_seeds) seed counts
    /// only if this node knows of a council, because another cluster may have got its address.
    #[must_use]
    pub fn is_kept_from_seed(&self) -> bool {
        let swim = &self.protocols.swim;
        let has_council = self.has_heard_of_council();
        let counts =
            |it: &Address| swim.is_listed_seed(it) || has_council && swim.seeds().contains(it);
        self.outsiders.has_seed_with_council(swim, self.now, counts)
            || self.plain_council_source().is_some_and(|it| counts(&it))
    }

    /// A live member, perhaps this node, that remembers a council without a known leader. While that member is live, no
    /// other council is founded, except [by a new founding claim](Self::found_by_claim). If several members remember
    /// the council, this method prefers one on which an operator can recover the council.
    #[must_use]
    pub fn remembering_member(&self) -> Option<Address> {
        let holder = self.announcements.state_holder(&self.protocols);
        holder.or_else(|| self.announcements.remembering_member(&self.protocols))
    }

    /// A failed founder that keeps this node from founding a council [alone](Self::found). That founder may only be cut
    /// off, and have a council. If it is gone for good, [`forget`](Self::forget) it on a node that knows it.
    #[must_use]
    pub fn awaited_founder(&self, now: Instant) -> Option<Address> {
        let founds_alone = matches!(self.tasks.founders, Founders::Alone(_));
        self.announcements.awaited_founder(&self.protocols, now).filter(|_| founds_alone)
    }

    /// The seeds for which this founder waits; `None` if it does not wait, or is alone and has to wait for an answer in
    /// any case. It waits until half of the seeds have answered, but for a minute at most. There may be no addresses
    /// while the driver still [looks for them](Self::set_seeking), or after it has dropped them.
    pub fn awaited_seeds(&self) -> Option<impl Iterator<Item = Address>> {
        let may_wait = matches!(self.tasks.founders, Founders::Alone(_) | Founders::Listed(..));
        let waits = may_wait && self.protocols.awaits_seeds();
        waits.then(|| self.protocols.swim.silent_seeds())
    }

    /// The unknown node for which this founder waits, for 30 s at most. That node has sent a datagram, and may belong
    /// to a council.
    #[must_use]
    pub fn awaited_introduction(&self, now: Instant) -> Option<Address> {
        let may_wait = matches!(self.tasks.founders, Founders::Alone(_) | Founders::Listed(..));
        self.protocols.awaited_introduction(now).filter(|_| may_wait)
    }

    /// Two live members with the same id, this node first if it is one of them. Neither votes while they share the id.
    #[must_use]
    pub fn id_conflict(&self) -> Option<[Address; 2]> {
        self.id_conflicts.conflicting_members(self.protocols.own_address())
    }
}

/// Client leases, and confirmations that this node leads.
impl<const N: usize> Node<N> {
    /// Lets a client rely on this node as the leader for `for_ms` milliseconds. The next leader waits until this time
    /// is over. Returns the end of this node's own lease. `None` if that lease may end sooner than the client's, or if
    /// this node does not lead.
    #[must_use]
    pub fn grant_client_lease(
        &mut self,
        now: Instant,
        window: Option<TimeWindow>,
        for_ms: u32,
    ) -> Option<LeaseEnd> {
        self.protocols.council.grant_client_lease(&Now { mono: now, window }, for_ms)
    }

    /// Asks the voters whether this node still leads. Its own clocks cannot tell for certain: they may have missed a
    /// pause of the machine. Later, [`is_confirmed`](Self::is_confirmed) tells whether this node still led when
    /// `confirm` was called. A client that has to rely on this node for longer needs a lease from
    /// [`grant_client_lease`](Self::grant_client_lease).
    ///
    /// Returns `None`, and asks nobody, if this node does not lead by its own clocks.
    #[must_use]
    pub fn confirm(&mut self, now: Instant, window: Option<TimeWindow>) -> Option<Round> {
        let round = self.protocols.council.start_round(&Now { mono: now, window });
        self.follow_council(now);
        round.ok()
    }

    /// Whether a quorum has acknowledged this `round` of [`confirm`](Self::confirm).
    #[must_use]
    pub fn is_confirmed(&self, round: Round) -> bool {
        self.protocols.council.is_acknowledged(round)
    }
}

/// Requests to the leader.
impl<const N: usize> Node<N> {
    /// Sends a request to the leader, which may be this node. Pass the returned token to [`reply`](Self::reply) to get
    /// the answer. Returns `None` while [`OWN_REQUESTS`](crate::limits::OWN_REQUESTS) requests are open, and before
    /// [`init`](Self::init).
    #[must_use]
    pub fn ask(&mut self, now: Instant, request: LeaderRequest) -> Option<Token> {
        self.start_request(now, Request::Once(request))
    }

    /// Changes some of the council's constants. If two nodes change different constants at the same time, both changes
    /// take effect. [`reply`](Self::reply) returns the constants after the change. `None` as for [`ask`](Self::ask).
    #[must_use]
    pub fn change(&mut self, now: Instant, changes: Changes) -> Option<Token> {
        self.start_request(now, Request::Change { changes, from: None })
    }

    fn start_request(&mut self, now: Instant, request: Request) -> Option<Token> {
        self.id()?;
        let token = self.protocols.swim.draw_token();
        let is_started = self.requests.start(now, token, request);
        if is_started {
            self.run_own_requests(now);
        }
        is_started.then_some(token)
    }

    /// What has become of a request. An answer is returned only once.
    #[must_use]
    pub fn reply(&mut self, now: Instant, token: Token) -> Reply {
        self.run_own_requests(now);
        self.requests.reply(now, token)
    }

    /// Frees the place of a request whose answer nobody needs. The leader may still carry it out.
    pub fn cancel(&mut self, token: Token) {
        self.requests.cancel(token);
    }
}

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
    /// [founding](Self::is_founding). Then the driver reads the claim again, because somebody may have removed it.
    ///
    /// # Errors
    /// A [`FoundError`]; nothing has changed.
    pub fn found_by_claim(&mut self, now: Instant, constants: Constants) -> Result<(), FoundError> {
        self.check_founding(&constants)?;
        let reads_claim = self.protocols.council.checks_end();
        let until = if reads_claim { now + founding::CLAIM_VALIDITY } else { Instant::FAR_FUTURE };
        self.start_founding(now, Founders::Claimant(constants, until), constants);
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

    /// Like [`recover_with`](Self::recover_with), but ignores the [outsiders](Outsider) with these source addresses.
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

/// The end of this node.
impl<const N: usize> Node<N> {
    /// Leaves the cluster. [`Event::Left`](crate::Event::Left) says when the process may exit.
    ///
    /// A voter first waits until the leader has replaced it: for 3 minutes at most, or a lease and 25 s if that is
    /// longer. If most voters had been gone for 5 minutes by this call, and this node does not lead, the limit is 5 s.
    ///
    /// After [`stop`](Self::stop), a node can still leave until [`may_stop`](Self::may_stop) returns true.
    pub fn leave(&mut self, now: Instant) {
        if matches!(
            self.tasks.shutdown,
            Shutdown::None | Shutdown::Checking(..) | Shutdown::Stopping(_)
        ) {
            self.protocols.council.request_replacement();
            self.start_shutdown(now, Shutdown::leaving(now));
        }
        self.follow_council(now);
    }

    /// Transfers the leadership before a restart. This node stays a member. It also stays a voter, unless the other
    /// voters are no quorum without it, and a member that [keeps its record](Self::set_keeps_record) can take its
    /// place. [`may_stop`](Self::may_stop) says when the process may exit.
    pub fn stop(&mut self, now: Instant) {
        if self.tasks.shutdown == Shutdown::None {
            self.protocols.council.note_stop();
            self.start_shutdown(now, Shutdown::stopping(now));
        }
    }

    fn start_shutdown(&mut self, now: Instant, shutdown: Shutdown) {
        self.tasks.shutdown = shutdown;
        self.claim_checks.tells_many = true;
        self.update_condition();
        if self.protocols.council.has_vote() || !matches!(shutdown, Shutdown::Leaving(_)) {
            self.tell_of_shutdown(now);
        }
        self.run_tasks(now);
    }

    /// Whether the process may exit after [`stop`](Self::stop). It may exit when this node does not lead, when no other
    /// node can take over, or after 5 s. A leader that has not committed its newest replicated state, or can still
    /// transfer its leadership, waits for up to 30 s, or for a lease and 25 s if that is longer.
    ///
    /// Before all that, a voter asks the other voters, for up to 2 s. If those that stay, and have working
    /// disks, are no quorum, and other members can replace enough voters, it waits for that change: as long as a
    /// leader, and up to 150 s while there is progress. Silent members count here until they have been failed for 5
    /// minutes. A member without a vote that has stopped counts for 5 s.
    #[must_use]
    pub fn may_stop(&self) -> bool {
        self.tasks.shutdown == Shutdown::Done
    }

    /// Gives up the leadership for good. The node still votes.
    ///
    /// A driver has to call this if its process does not exit as soon as [`may_stop`](Self::may_stop) or
    /// [`has_left`](Self::has_left) returns true. Without this call, the node goes on leading if no other node can take
    /// over.
    pub fn stop_leading(&mut self, now: Instant) {
        self.protocols.council.stop_leading(&self.protocols.clocks(now));
        self.follow_council(now);
    }

    /// Whether the node has been told to leave. A voter first waits for its successor, and only then does
    /// [`Status::leaving`](crate::Status::leaving) become true.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        matches!(self.tasks.shutdown, Shutdown::Leaving(_)) || self.protocols.swim.is_leaving()
    }

    /// Whether the node has been told to leave or to stop.
    #[must_use]
    pub fn is_shutting_down(&self) -> bool {
        self.tasks.shutdown != Shutdown::None || self.protocols.swim.status().leaving
    }

    /// Whether the node has left the cluster, and the process may exit.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.protocols.swim.has_left()
    }
}

/// Deprecated names of the methods above.
impl<const N: usize> Node<N> {
    /// The former name of [`announcement`](Self::announcement).
    #[deprecated = "use announcement"]
    #[must_use]
    pub const fn beacon(&self) -> &Announcement {
        self.announcement()
    }

    /// The former name of [`grant_client_lease`](Self::grant_client_lease).
    #[deprecated = "use grant_client_lease"]
    #[must_use]
    pub fn certify(
        &mut self,
        now: Instant,
        window: Option<TimeWindow>,
        for_ms: u32,
    ) -> Option<LeaseEnd> {
        self.grant_client_lease(now, window, for_ms)
    }

    /// The former name of [`is_shutting_down`](Self::is_shutting_down).
    #[deprecated = "use is_shutting_down"]
    #[must_use]
    pub fn is_going(&self) -> bool {
        self.is_shutting_down()
    }
}
