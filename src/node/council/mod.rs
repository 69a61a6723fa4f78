//! Methods of `Node` for drivers: the leader, the council, and requests to them.

mod end;
mod start;

use heapless::Vec;

use super::founding::Founders;
use super::leadership::{find_leader, find_voters};
use super::links::are_followers_split;
use super::outsiders::Sign;
use super::protocols::{Protocols, may_be_live};
use super::recovery;
use super::requests::{Changes, LeaderRequest, Reply, Request};
use super::voters::must_not_vote;
use super::{Leadership, Node, Outsider, RecoveryObstacle, VoterCounts, VoterStatus};
use crate::address::Address;
use crate::council::{Announcement, Council, LONG_DISK_STALL, LeaseEnd, Now, Role, Round, Voter};
use crate::limits::BEACON_ADDRESSES;
use crate::member::State;
use crate::time::{Duration, Instant, TimeWindow};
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

    /// The lease of this node's council. A node without a vote has it from the newest constants that it has heard of.
    /// The result means nothing while the node knows no council.
    #[must_use]
    pub fn known_lease(&self) -> Duration {
        self.protocols.council.constants_to_tell().constants.lease()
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
