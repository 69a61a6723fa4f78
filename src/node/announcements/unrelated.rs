//! Councils that were founded separately from this node's own. Two such councils do not become one, so this node
//! reports the other one, and refuses a forced recovery that would give both a leader.

use heapless::Vec;

use super::Announcements;
use super::memory::ELECTION_TIME;
use crate::address::Address;
use crate::council::{Announcement, NOBODY, Relation, Term, Voter};
use crate::limits::BEACON_ADDRESSES;
use crate::node::protocols::{Protocols, is_live};
use crate::time::{Duration, Instant};

/// If a member does not repeat its announcement of an unrelated council within this time, it may have left that
/// council.
const UNRELATED_TIMEOUT: Duration = Duration::from_secs(60);

/// The member that last announced an unrelated council with a leader.
#[derive(Debug)]
pub(super) struct UnrelatedCouncil {
    cluster: u64,
    term: Term,
    member: Address,
    /// The node id that the member had then.
    id: u64,
    told_at: Instant,
    /// The leader that the member has announced.
    leader: Voter,
    /// The announced voters. An id is [`NOBODY`] if this node did not know it then.
    voters: Vec<Voter, BEACON_ADDRESSES>,
    /// The longest promise there.
    promise_ms: u32,
    /// When that leader said that it leads no more; `None` = it has not.
    retracted_at: Option<Instant>,
}

impl UnrelatedCouncil {
    pub(super) const NONE: Self = Self {
        cluster: 0,
        term: Term::ZERO,
        member: Address::NONE,
        id: NOBODY,
        told_at: Instant::ZERO,
        leader: Voter { id: NOBODY, address: Address::NONE },
        voters: Vec::new(),
        promise_ms: 0,
        retracted_at: None,
    };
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
    pub(super) const NONE: Self = Self {
        cluster: 0,
        term: Term::ZERO,
        member: Voter { id: NOBODY, address: Address::NONE },
        elected_by: Instant::ZERO,
    };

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
        if relation == Relation::Unrelated {
            let id_at = |address| protocols.swim.member(address).map_or(NOBODY, |row| row.id);
            let voter_at = |address: &Address| Voter { id: id_at(*address), address: *address };
            let id = id_at(member);
            let address = announcement.leader().unwrap_or(Address::NONE);
            let leader = Voter { id: announcement.leader_id, address };
            let (cluster, term) = (announcement.cluster, announcement.id.term);
            let known = &self.unrelated;
            // Other members may repeat an old announcement.
            let is_old = known.cluster == cluster && term <= known.term && member != address;
            self.unrelated = if is_old {
                UnrelatedCouncil {
                    member,
                    id,
                    told_at: now,
                    voters: known.voters.clone(),
                    ..*known
                }
            } else {
                UnrelatedCouncil {
                    cluster,
                    term,
                    member,
                    id,
                    told_at: now,
                    leader,
                    voters: announcement.addresses.iter().map(voter_at).collect(),
                    promise_ms: announcement.promise_ms,
                    retracted_at: None,
                }
            };
        } else if member == self.unrelated.member {
            self.unrelated.member = Address::NONE;
        }
    }

    /// The live member that has announced an unrelated council within the last minute.
    pub(in crate::node) fn unrelated_council<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> Option<Address> {
        let UnrelatedCouncil { member, id, told_at, .. } = self.unrelated;
        let row = protocols.swim.member(member)?;
        let is_recent = now.since(told_at) < UNRELATED_TIMEOUT;
        (is_recent && row.is_live() && row.id == id).then_some(member)
    }

    /// The last announced leader of an unrelated council, if it is a live member, and has not said that it leads no
    /// more. In a large cluster, minutes may pass between two announcements, so this does not expire.
    pub(in crate::node) fn unrelated_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> Option<Address> {
        let UnrelatedCouncil { cluster, term, leader, retracted_at, .. } = self.unrelated;
        let is_unrelated = protocols.council.relation_to(cluster, term) == Relation::Unrelated;
        let leads = retracted_at.is_none() && is_live(&protocols.swim, &leader);
        (is_unrelated && leads).then_some(leader.address)
    }

    /// Whether an unrelated council has been without a leader so briefly that its voters may still elect one.
    pub(in crate::node) fn may_unrelated_council_elect<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        let UnrelatedCouncil { cluster, term, leader, promise_ms, retracted_at, .. } =
            self.unrelated;
        let changed_at = protocols.swim.member_with_last_change(leader.address).map(|(_, at)| at);
        let span = Duration::from_millis(promise_ms.into()) + ELECTION_TIME;
        let has_lost_leader = protocols.council.relation_to(cluster, term) == Relation::Unrelated
            && retracted_at.or(changed_at).is_some_and(|lost_at| now.since(lost_at) < span);
        has_lost_leader || now < self.leaderless.elected_by && self.leaderless.is_there(protocols)
    }

    /// Whether a member has announced an unrelated council since this node started.
    pub(in crate::node) fn has_heard_of_unrelated_council(&self) -> bool {
        self.other_told_at != Instant::ZERO
    }

    /// The cluster id and the term of the unrelated council that was announced last.
    pub(in crate::node) const fn unrelated_term(&self) -> (u64, Term) {
        (self.unrelated.cluster, self.unrelated.term)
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
        if address == Some(other.leader.address)
            && cluster == other.cluster
            && id.term >= other.term
        {
            other.retracted_at.get_or_insert(now);
        }
        let known = &self.leaderless;
        // A node that is about to found a council announces a longest promise of 0.
        if promise_ms != 0
            && address == Some(from)
            && protocols.council.relation_to(cluster, id.term) == Relation::Unrelated
            && (id.term > known.term || !known.is_there(protocols))
            && let Some(member) = protocols.swim.member(from)
        {
            let member = Voter { id: member.id, address: from };
            let elected_by = now + Duration::from_millis(promise_ms.into()) + ELECTION_TIME;
            self.leaderless = LeaderlessCouncil { cluster, term: id.term, member, elected_by };
        }
    }

    /// A live member that remembers an unrelated council with a greater term than that of this node. If one of the two
    /// councils is recovered, it has to be that one: its voters may return, and its fencing tokens are greater.
    pub(in crate::node) fn member_of_later_council<const N: usize>(
        &self,
        protocols: &Protocols<N>,
    ) -> Option<Address> {
        let Protocols { council, swim, .. } = protocols;
        let own_term = council.record().term;
        if self.leaderless.term > own_term && self.leaderless.is_there(protocols) {
            return Some(self.leaderless.member.address);
        }
        // A voter whose leader has failed announces nothing new.
        let UnrelatedCouncil { cluster, term, ref voters, .. } = self.unrelated;
        let is_later = term > own_term && council.relation_to(cluster, term) == Relation::Unrelated;
        let runs = |voter: &&Voter| {
            let member = swim.member(voter.address).filter(|it| it.is_live() && !it.own);
            member.is_some_and(|it| it.id == voter.id || voter.id == NOBODY)
        };
        voters.iter().find(runs).filter(|_| is_later).map(|voter| voter.address)
    }

    /// The greatest term of an unrelated council of which this node knows.
    pub(in crate::node) fn greatest_unrelated_term(&self) -> Term {
        self.unrelated.term.max(self.leaderless.term)
    }
}
