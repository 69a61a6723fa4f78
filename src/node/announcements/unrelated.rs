//! Councils that were founded separately from this node's own. Until two such councils have merged, this node
//! reports the other one, and refuses a forced recovery that would give both a leader.

use heapless::Vec;

use super::memory::time_to_elect;
use super::other_leader::{OtherLeader, UNRELATED_TIMEOUT};
use super::{Announcements, may_be_other};
use crate::address::Address;
use crate::council::{Announcement, NOBODY, Relation, Term, Voter};
use crate::limits::BEACON_ADDRESSES;
use crate::node::RecoveryObstacle;
use crate::node::protocols::{Protocols, is_live};
use crate::time::Instant;

/// The member that last announced an unrelated council with a leader.
#[derive(Debug)]
pub(super) struct UnrelatedCouncil {
    leader: OtherLeader,
    /// The member, with the node id that it had then.
    member: Voter,
    told_at: Instant,
    /// The other announced voters that may have been live beside that leader, or that have announced the council
    /// themselves. An id is [`NOBODY`] until this node knows it.
    followers: Vec<Voter, BEACON_ADDRESSES>,
    /// This node would rather belong to that council than to its own.
    pub(super) is_preferred: bool,
    /// A founding claim keeps this node from merging into that council.
    pub(super) is_refused: bool,
}

impl UnrelatedCouncil {
    pub(super) const NONE: Self = Self {
        leader: OtherLeader::NONE,
        member: Voter::NONE,
        told_at: Instant::ZERO,
        followers: Vec::new(),
        is_preferred: false,
        is_refused: false,
    };

    /// Whether this node should know the announced council instead. Members may repeat old announcements, so these must
    /// not hide a council that prevents a recovery.
    fn is_replaced_by<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
        announced: &OtherLeader,
    ) -> bool {
        let known = &self.leader;
        let is_later = announced.version.term > known.version.term;
        if announced.node.address == member || !known.is_unrelated(protocols) {
            return true;
        }
        if announced.cluster == known.cluster {
            return is_later;
        }
        if announced.is_live(protocols) {
            return !known.is_live(protocols);
        }
        let may_lead = known.is_live(protocols) || known.may_get_successor(protocols, now);
        !may_lead && (is_later || self.live_voter(protocols).is_none())
    }

    /// Whether that council is still unrelated, and has a [live leader](OtherLeader::is_live).
    pub(super) fn is_led<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.leader.is_unrelated(protocols) && self.leader.is_live(protocols)
    }

    /// Whether that council is still unrelated, and has a [live voter](Self::live_voter).
    pub(super) fn has_live_voter<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.leader.is_unrelated(protocols) && self.live_voter(protocols).is_some()
    }

    fn voters(&self) -> impl Iterator<Item = &Voter> {
        [&self.leader.node].into_iter().chain(&self.followers)
    }

    /// A voter that still runs. If its leader has failed, it announces nothing new.
    fn live_voter<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Address> {
        self.voters().find(|voter| may_be_other(protocols, voter)).map(|voter| voter.address)
    }
}

/// The unrelated council with the greatest term that a member remembers, without knowing a leader.
#[derive(Debug)]
pub(super) struct LeaderlessCouncil {
    cluster: u64,
    term: Term,
    member: Voter,
    /// Its voters have had time to elect a leader at this instant.
    elected_by: Instant,
}

impl LeaderlessCouncil {
    pub(super) const NONE: Self =
        Self { cluster: 0, term: Term::ZERO, member: Voter::NONE, elected_by: Instant::ZERO };

    /// Whether the member is live, and its council is still unrelated to that of this node.
    fn is_there<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        protocols.council.relation_to(self.cluster, self.term) == Relation::Unrelated
            && is_live(&protocols.swim, &self.member)
    }
}

impl Announcements {
    /// Notes an announcement with a leader, which `member` has sent.
    pub(super) fn note_unrelated<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
        announcement: &Announcement,
        relation: Relation,
    ) {
        let known = &mut self.unrelated;
        if relation != Relation::Unrelated {
            if member == known.member.address {
                known.member = Voter::NONE;
            }
            return;
        }
        let leader = OtherLeader::of(announcement);
        let is_bound = leader.cluster == self.bound_cluster;
        self.yielding.note_leader(protocols, now, member, announcement, is_bound);
        (known.member, known.told_at) = (member_at(protocols, member), now);
        if known.is_replaced_by(protocols, now, member, &leader) {
            let others = announcement.addresses.iter().skip(1).map(|at| member_at(protocols, *at));
            // If the leader is gone, the announcement may be old, and other nodes may have the addresses of the voters.
            let is_current = super::has_live_leader(protocols, announcement);
            let is_voter = |it: &Voter| is_current || it.address == member;
            // The leader may be the first member that this node meets.
            let may_run = |it: &Voter| {
                may_be_other(protocols, it) || protocols.swim.member(it.address).is_none()
            };
            known.leader = leader;
            known.followers.clear();
            for voter in others.filter(|it| is_voter(it) && may_run(it)) {
                // There is room for all addresses of an announcement.
                let _ = known.followers.push(voter);
            }
        } else if known.leader.cluster == leader.cluster
            && announcement.addresses.contains(&member)
            && known.voters().all(|voter| voter.address != member)
        {
            // If the list is full, it has enough voters that were live.
            let _ = known.followers.push(known.member);
        }
    }

    fn other_leaders(&mut self) -> impl Iterator<Item = &mut OtherLeader> {
        self.yielding.leaders_mut().chain([&mut self.unrelated.leader])
    }

    /// The member `from` has said that it is still the elected node of the council `cluster`.
    pub(super) fn note_still_elected(&mut self, from: Address, cluster: u64) {
        let same =
            self.other_leaders().filter(|it| (it.cluster, it.node.address) == (cluster, from));
        same.for_each(|it| it.retracted_at = None);
    }

    /// Notes node ids that were unknown so far, because other nodes may take over the addresses later.
    pub(super) fn learn_unrelated_ids<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        self.other_leaders().for_each(|it| it.check_id(protocols, now));
        let Self { unrelated, leaderless, .. } = self;
        let members =
            unrelated.followers.iter_mut().chain([&mut unrelated.member, &mut leaderless.member]);
        for member in members.filter(|member| member.id == NOBODY) {
            *member = member_at(protocols, member.address);
        }
    }

    /// The live member that has announced an unrelated council within the last minute.
    pub(in crate::node) fn unrelated_council<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<Address> {
        let UnrelatedCouncil { member, told_at, .. } = self.unrelated;
        let is_recent = now.since(told_at) < UNRELATED_TIMEOUT;
        (is_recent && is_live(&protocols.swim, &member)).then_some(member.address)
    }

    /// See [`Node::recovery_obstacle`](crate::Node::recovery_obstacle).
    pub(in crate::node) fn recovery_obstacle<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<RecoveryObstacle> {
        let council = &protocols.council;
        let led = Some(&self.unrelated).filter(|it| it.leader.is_unrelated(protocols));
        let leaderless = Some(&self.leaderless).filter(|it| it.is_there(protocols));
        if self.unrelated.is_led(protocols) {
            return Some(RecoveryObstacle::Leader(self.unrelated.leader.node.address));
        }
        if led.is_some_and(|it| it.leader.may_get_successor(protocols, now))
            || leaderless.is_some_and(|it| now < it.elected_by)
        {
            return Some(RecoveryObstacle::Election);
        }
        // A member without a vote does not store each term.
        let own_term = council.record().term.max(self.told_of(council.record().cluster).0);
        let member = leaderless.filter(|it| it.term > own_term).map(|it| it.member.address);
        let voter = || led.filter(|it| it.leader.version.term > own_term)?.live_voter(protocols);
        member.or_else(voter).map(RecoveryObstacle::GreaterTokens)
    }

    /// Whether a member has announced an unrelated council since this node started.
    pub(in crate::node) fn has_heard_of_unrelated_council(&self) -> bool {
        self.other_told_at != Instant::ZERO
    }

    /// The cluster id and the term of the unrelated council that was announced last.
    pub(in crate::node) const fn unrelated_term(&self) -> (u64, Term) {
        (self.unrelated.leader.cluster, self.unrelated.leader.version.term)
    }

    /// Notes an announcement without a leader, which `from` has sent.
    pub(super) fn note_leaderless_unrelated<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
    ) {
        let Announcement { cluster, id, promise_ms, .. } = *announcement;
        let address = announcement.addresses.first().copied();
        self.other_leaders().for_each(|it| it.note_leaderless(now, from, announcement));
        let is_unrelated = protocols.council.relation_to(cluster, id.term) == Relation::Unrelated;
        let is_of_sender = address == Some(from) && !announcement.is_intention();
        let row =
            protocols.swim.member_with_last_change(from).filter(|_| is_unrelated && is_of_sender);
        let Some((_, alive_since)) = row else { return };
        let known = &mut self.leaderless;
        let is_news = id.term > known.term || !known.is_there(protocols);
        if is_news {
            (known.cluster, known.term, known.member) =
                (cluster, id.term, member_at(protocols, from));
        }
        // Each member that returns may complete a quorum.
        let since = if is_news { now } else { alive_since };
        known.elected_by = known.elected_by.max(since + time_to_elect(promise_ms));
    }
}

/// The member at this address. Its id is [`NOBODY`] if this node does not know it.
fn member_at<const N: usize>(protocols: &Protocols<N>, address: Address) -> Voter {
    Voter { id: protocols.swim.member(address).map_or(NOBODY, |member| member.id), address }
}
