//! Councils that were founded separately from this node's own. Until two such councils have merged, this node
//! reports the other one, and refuses a forced recovery that would give both a leader.

use heapless::Vec;

use super::memory::time_to_elect;
use super::{Announcements, may_be_other};
use crate::address::Address;
use crate::council::{
    Announcement, Council, NOBODY, PROMISE_MS_MAX, Relation, Rule, Term, Version, Voter,
};
use crate::limits::BEACON_ADDRESSES;
use crate::member::State;
use crate::node::RecoveryObstacle;
use crate::node::protocols::{Protocols, is_live};
use crate::time::{Duration, Instant};

/// If a member does not repeat its announcement of an unrelated council within this time, it may have left that
/// council.
const UNRELATED_TIMEOUT: Duration = Duration::from_secs(60);

/// If two elected nodes wait, the one with the lower token gives the other one at least this much more time to get a
/// lease.
const HEAD_START: Duration = Duration::from_secs(60);

/// What this node has heard of an unrelated council while its own one had a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Overlap {
    /// It has heard nothing then, or the other council has got a leader since its own one has had none.
    None,
    /// The elected node there has waited. It goes on waiting through an ordinary election here.
    WithWait,
    /// The two councils have led side by side.
    WithLeader,
}

/// The member that last announced an unrelated council with a leader.
#[derive(Debug)]
pub(super) struct UnrelatedCouncil {
    cluster: u64,
    version: Version,
    /// The member, with the node id that it had then.
    member: Voter,
    told_at: Instant,
    /// The announced leader, and then the announced voters that may have been live beside that leader, or that have
    /// announced the council themselves. An id is [`NOBODY`] until this node knows it.
    voters: Vec<Voter, BEACON_ADDRESSES>,
    /// The longest promise there.
    promise_ms: u32,
    /// When that leader said that it leads no more, or another node took its address; `None` = neither has happened.
    retracted_at: Option<Instant>,
    /// That leader has said that it has no lease before this instant.
    waits_until: Instant,
    /// Since when all elected nodes of unrelated councils have said that they wait; `None` = the last one has not. They
    /// may replace each other here, or restart again and again.
    waits_since: Option<Instant>,
    overlap: Overlap,
    /// This node would rather belong to that council than to its own.
    pub(super) is_preferred: bool,
    /// A founding claim keeps this node from merging into that council.
    pub(super) is_refused: bool,
}

impl UnrelatedCouncil {
    pub(super) const NONE: Self = Self {
        cluster: 0,
        version: Version::ZERO,
        member: Voter::NONE,
        told_at: Instant::ZERO,
        voters: Vec::new(),
        promise_ms: 0,
        retracted_at: None,
        waits_until: Instant::ZERO,
        waits_since: None,
        overlap: Overlap::None,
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
        announcement: &Announcement,
    ) -> bool {
        let is_later = announcement.id.term > self.version.term;
        if announcement.leader() == Some(member) || !self.is_unrelated(protocols) {
            return true;
        }
        if announcement.cluster == self.cluster {
            return is_later;
        }
        let names_live_leader = announcement.leader().is_some_and(|address| {
            may_be_other(protocols, &Voter { id: announcement.leader_id, address })
        });
        if names_live_leader {
            return self.live_leader(protocols).is_none();
        }
        let may_lead = self.live_leader(protocols).is_some() || self.may_elect(protocols, now);
        !may_lead && (is_later || self.live_voter(protocols).is_none())
    }

    /// Whether there is such a council, and it is still unrelated to that of this node.
    fn is_unrelated<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.cluster != 0
            && protocols.council.relation_to(self.cluster, self.version.term) == Relation::Unrelated
    }

    /// Whether that council also has a [live leader](Self::live_leader).
    pub(super) fn is_led<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.is_unrelated(protocols) && self.live_leader(protocols).is_some()
    }

    /// Whether that council is still unrelated, and has a [live voter](Self::live_voter).
    pub(super) fn has_live_voter<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.is_unrelated(protocols) && self.live_voter(protocols).is_some()
    }

    /// The leader, if it is a live member, and has not said that it leads no more. In a large cluster, minutes may pass
    /// between two announcements, so this does not expire.
    fn live_leader<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Address> {
        let leader = self.voters.first().filter(|leader| may_be_other(protocols, leader))?;
        self.retracted_at.is_none().then_some(leader.address)
    }

    /// When the council has lost its leader, if it has no [live one](Self::live_leader).
    fn lost_at<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Instant> {
        let row =
            self.voters.first().and_then(|it| protocols.swim.member_with_last_change(it.address));
        self.retracted_at.or(row.map(|(_, changed_at)| changed_at))
    }

    /// Whether the council has lost its leader so lately that its voters may still elect another one.
    fn may_elect<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        self.lost_at(protocols).is_some_and(|at| now.since(at) < time_to_elect(self.promise_ms))
    }

    /// The leader, if it was announced within the last minute, and is live or has failed only lately. It may only be cut
    /// off from this node, or get a successor.
    fn possible_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<Address> {
        let has_failed =
            |at: &Address| protocols.swim.member(*at).is_some_and(|it| it.state == State::Failed);
        let failed = self.voters.first().map(|leader| leader.address).filter(has_failed);
        let may_return = self.retracted_at.is_none() && self.may_elect(protocols, now);
        let leader = self.live_leader(protocols).or(failed.filter(|_| may_return));
        leader.filter(|_| now.since(self.told_at) < UNRELATED_TIMEOUT)
    }

    /// Whether that council has a lower token than the one of this node.
    fn is_below(&self, council: &Council) -> bool {
        let own = council.record();
        (self.version.term, self.cluster) < (own.term, own.cluster)
    }

    /// Whether the elected node there has got no lease: it is gone, or has waited for longer than an election takes,
    /// perhaps for this one. The node with the greater token finds that first, and has begun to lead before the other
    /// one does.
    fn is_stuck<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        let council = &protocols.council;
        let own_promise = council.record().state.constants.promise();
        let head_start = if self.is_below(council) {
            Duration::ZERO
        } else {
            HEAD_START + own_promise + own_promise
        };
        let is_overdue = |since| now.since(since) >= time_to_elect(self.promise_ms) + head_start;
        self.waits_since.is_some_and(|it| is_overdue(it) || self.live_leader(protocols).is_none())
            && council.follows(Rule::BreakTieOfWaits)
    }

    /// A voter that still runs. If its leader has failed, it announces nothing new.
    fn live_voter<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Address> {
        self.voters.iter().find(|voter| may_be_other(protocols, voter)).map(|voter| voter.address)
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
        let Announcement { cluster, id, promise_ms, leader_id, .. } = *announcement;
        if now.since(known.told_at) >= UNRELATED_TIMEOUT {
            known.waits_since = None;
        }
        (known.member, known.told_at) = (member_at(protocols, member), now);
        if known.is_replaced_by(protocols, now, member, announcement) {
            let leader = announcement.leader().map(|address| Voter { id: leader_id, address });
            let others = announcement.addresses.iter().skip(1).map(|at| member_at(protocols, *at));
            // If the leader is gone, the announcement may be old, and other nodes may have the addresses of the voters.
            let is_current = super::has_live_leader(protocols, announcement);
            let is_voter = |it: &Voter| is_current || it.address == member;
            known.voters = leader.into_iter().collect();
            // The leader may be the first member that this node meets.
            let may_run = |it: &Voter| {
                may_be_other(protocols, it) || protocols.swim.member(it.address).is_none()
            };
            for voter in others.filter(|it| is_voter(it) && may_run(it)) {
                // There is room for all addresses of an announcement.
                let _ = known.voters.push(voter);
            }
            if (known.cluster, known.version.term) != (cluster, id.term) {
                if known.cluster != cluster {
                    known.overlap = Overlap::None;
                }
                known.waits_until = Instant::ZERO;
            }
            (known.cluster, known.version) = (cluster, id);
            (known.promise_ms, known.retracted_at) = (promise_ms, None);
        } else if known.cluster == cluster
            && announcement.addresses.contains(&member)
            && known.voters.iter().all(|voter| voter.address != member)
        {
            // If the list is full, it has enough voters that were live.
            let _ = known.voters.push(known.member);
        }
    }

    /// Notes the [wait](super::waiting) that has come with an announcement of any council.
    pub(super) fn note_unrelated_wait(
        &mut self,
        council: &Council,
        now: Instant,
        from: Address,
        announcement: &Announcement,
        wait_ms: u32,
    ) {
        let known = &mut self.unrelated;
        if (known.cluster, known.version.term) == (announcement.cluster, announcement.id.term) {
            let until = now + Duration::from_millis(wait_ms.min(PROMISE_MS_MAX).into());
            // Another member may have missed the news of the wait.
            let is_own_word = announcement.leader() == Some(from);
            known.waits_until = if is_own_word { until } else { until.max(known.waits_until) };
            if announcement.leader().is_none() {
                return;
            }
            let waits = now < known.waits_until;
            known.waits_since = waits.then(|| known.waits_since.unwrap_or(now));
            known.overlap = match (known.overlap, council.has_had_leader_lately(now), waits) {
                (Overlap::WithLeader, ..) | (_, true, false) => Overlap::WithLeader,
                (_, true, true) => Overlap::WithWait,
                (overlap, false, true) => overlap,
                (_, false, false) => Overlap::None,
            };
        }
    }

    /// Whether this node is elected, and has to wait for the leader of the unrelated council and for its clients.
    fn yields<const N: usize>(&self, protocols: &Protocols<N>, now: Instant) -> bool {
        let (Protocols { council, swim, .. }, other) = (protocols, &self.unrelated);
        // The first release does not say that it has lost its lease, so the wait might never end.
        let is_old = || other.voters.first().is_some_and(|it| swim.runs_first_release(it.address));
        // Neither council gives way or rises, so resources would refuse the only leader for good.
        let stays_low =
            other.is_refused && other.cluster == self.bound_cluster && other.is_below(council);
        council.is_before_first_lease()
            && other.overlap == Overlap::None
            && other.is_unrelated(protocols)
            && !other.is_stuck(protocols, now)
            && !((stays_low || is_old()) && council.follows(Rule::LeadBesideLastingLeader))
            && council.follows(Rule::AwaitUnrelatedLeader)
    }

    /// The leader of an unrelated council, if an elected node of this one [has to wait](Self::await_unrelated) for it.
    pub(in crate::node) fn awaited_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<Address> {
        self.unrelated.possible_leader(protocols, now).filter(|_| self.yields(protocols, now))
    }

    /// An unrelated council may have got a leader while this one had none. Then this elected node does not begin to
    /// lead before the leases there are over, and has greater tokens by then. Call this at least once a second.
    pub(in crate::node) fn await_unrelated<const N: usize>(
        &self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        if !self.yields(protocols, now) {
            return;
        }
        let other = &self.unrelated;
        let lost_at = other.lost_at(protocols).filter(|_| other.live_leader(protocols).is_none());
        let led_at = other.possible_leader(protocols, now).map(|_| now).or(lost_at);
        let (Some(led_at), council) = (led_at, &mut protocols.council) else { return };
        council.wait_for_other_leader(led_at, other.promise_ms);
        // An earlier rise could chase the election in which the other council rises above this one.
        if now.since(led_at) >= Duration::from_millis(other.promise_ms.into())
            && !other.is_refused
            && council.follows(Rule::RiseAboveLostLeader)
        {
            council.rise_above(other.version);
        }
    }

    /// Notes node ids that were unknown so far, because other nodes may take over the addresses later. If one has taken
    /// that of the leader, its later failures say nothing about that council.
    pub(super) fn learn_unrelated_ids<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        let Self { unrelated, leaderless, .. } = self;
        if let Some(leader) = unrelated.voters.first().filter(|it| it.id != NOBODY)
            && protocols.swim.present_id(leader.address).is_some_and(|id| id != leader.id)
        {
            unrelated.retracted_at.get_or_insert(now);
        }
        let members =
            unrelated.voters.iter_mut().chain([&mut unrelated.member, &mut leaderless.member]);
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
        let led = Some(&self.unrelated).filter(|it| it.is_unrelated(protocols));
        let leaderless = Some(&self.leaderless).filter(|it| it.is_there(protocols));
        if let Some(leader) = led.and_then(|it| it.live_leader(protocols)) {
            return Some(RecoveryObstacle::Leader(leader));
        }
        if led.is_some_and(|it| it.may_elect(protocols, now))
            || leaderless.is_some_and(|it| now < it.elected_by)
        {
            return Some(RecoveryObstacle::Election);
        }
        // A member without a vote does not store each term.
        let own_term = council.record().term.max(self.told_of(council.record().cluster).0);
        let member = leaderless.filter(|it| it.term > own_term).map(|it| it.member.address);
        let voter = || led.filter(|it| it.version.term > own_term)?.live_voter(protocols);
        member.or_else(voter).map(RecoveryObstacle::GreaterTokens)
    }

    /// Whether a member has announced an unrelated council since this node started.
    pub(in crate::node) fn has_heard_of_unrelated_council(&self) -> bool {
        self.other_told_at != Instant::ZERO
    }

    /// The cluster id and the term of the unrelated council that was announced last.
    pub(in crate::node) const fn unrelated_term(&self) -> (u64, Term) {
        (self.unrelated.cluster, self.unrelated.version.term)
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
        let other = &mut self.unrelated;
        if address == other.voters.first().map(|leader| leader.address)
            && cluster == other.cluster
            // A leader that has restarted with a disk from a backup announces an earlier term.
            && (id.term >= other.version.term || address == Some(from))
        {
            other.retracted_at.get_or_insert(now);
        }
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
