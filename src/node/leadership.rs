//! The leader and the voters, as this node sees them.

use heapless::Vec;

use super::announcements::Announcements;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{LeaseEnd, NOBODY, Now, Role, Term, Version, Voter};
use crate::limits::BEACON_ADDRESSES;
use crate::member::{Member, State};
use crate::time::Instant;

/// Who leads, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Leadership {
    /// The address of the leader; `None` if this node knows of none.
    pub leader: Option<Address>,
    /// The term of the leader. If no leader is known, the highest known term. [`Term::token`] returns the fencing
    /// token.
    pub term: Term,
    /// Whether the leader has a valid lease.
    pub valid: Validity,
}

impl Leadership {
    /// The fencing token of this node, if it leads and has a valid lease.
    #[must_use]
    pub const fn own_token(&self) -> Option<u64> {
        match self.valid {
            Validity::Yes(_) => Some(self.term.token()),
            Validity::No | Validity::Unknown => None,
        }
    }
}

/// Whether the leader has a valid lease, as far as this node can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Validity {
    /// This node leads, and its lease is valid until the given end.
    Yes(LeaseEnd),
    /// This node knows no leader with a valid lease. It may know an elected node that still waits for one.
    No,
    /// Another node seems to lead. Only that node itself can tell for certain.
    Unknown,
}

/// A voter, as this node sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterStatus {
    /// Its address.
    pub address: Address,
    /// Its node id; [`NOBODY`] = not known.
    pub id: u64,
    /// Whether it leads, as far as this node knows.
    pub leads: bool,
    /// Its state as a member; `None` if no member has its address.
    pub state: Option<State>,
    /// When it entered this state; zero if `state` is `None`.
    pub since: Instant,
    /// Whether it is a live member: alive or suspect. A member with another id at its address does not count.
    pub is_live: bool,
    /// Whether an election can count on this voter, because it has answered this node lately. If this node had no
    /// reason to contact the voter, the voter only has to be alive.
    pub answers: bool,
    /// When it last answered this node as a voter; `None` if it never did.
    pub answered: Option<Instant>,
    /// The version of its replicated state when it last answered; `ZERO` = not known.
    pub accepted: Version,
}

pub(super) fn find_leader<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    clocks: &Now,
) -> Leadership {
    let council = &protocols.council;
    let term = council.record().term;
    if council.role() == Role::Leader {
        let valid = council.claim(clocks).map_or(Validity::No, Validity::Yes);
        return Leadership { leader: Some(protocols.own_address()), term, valid };
    }
    match announcements.named_leader(protocols, clocks.mono) {
        Some((leader, term)) => {
            let waits = announcements.is_leader_waiting(protocols, clocks.mono, term);
            let valid = if waits { Validity::No } else { Validity::Unknown };
            Leadership { leader: Some(leader), term, valid }
        }
        None => {
            let term = term.max(announcements.latest().id.term);
            Leadership { leader: None, term, valid: Validity::No }
        }
    }
}

/// Returns the voters of the newest configuration. If this node does not have it, returns the voters in the latest
/// council announcement.
pub(super) fn find_voters<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    now: Instant,
) -> Vec<VoterStatus, BEACON_ADDRESSES> {
    let leader = announcements.named_leader(protocols, now).map(|(address, _)| address);
    let status = |(address, id)| voter_status(protocols, now, leader, address, id);
    listed_voters(protocols, announcements).into_iter().map(status).collect()
}

/// Whether a voter is listed at this address, and has not moved. This reads the member table only for such a voter.
pub(super) fn is_voter_at<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
    address: Address,
) -> bool {
    let has_moved = |id| protocols.find_moved(&Voter { id, address }, None).is_some();
    let mut voters = listed_voters(protocols, announcements).into_iter();
    voters.any(|(at, id)| at == address && !id.is_some_and(has_moved))
}

/// The addresses and the known ids of the voters in the newest configuration, or else in the announcement.
fn listed_voters<const N: usize>(
    protocols: &Protocols<N>,
    announcements: &Announcements,
) -> Vec<(Address, Option<u64>), BEACON_ADDRESSES> {
    if announcements.is_configuration_known(protocols) {
        let voters = protocols.council.record().state.configuration.voters();
        voters.take(BEACON_ADDRESSES).map(|voter| (voter.address, Some(voter.id))).collect()
    } else {
        announcements.voters().collect()
    }
}

fn voter_status<const N: usize>(
    protocols: &Protocols<N>,
    now: Instant,
    leader: Option<Address>,
    address: Address,
    id: Option<u64>,
) -> VoterStatus {
    let council = &protocols.council;
    // A voter may have moved since this node received the address.
    let moved = id.and_then(|id| protocols.find_moved(&Voter { id, address }, None));
    let address = moved.map_or(address, |voter| voter.address);
    let (member, since) = protocols.swim.member_with_last_change(address).unzip();
    // If the voter's id is unknown, the member at the voter's address counts as the voter. But if that member is this
    // node, and this node has no vote, the voter was an earlier node at the same address.
    let voter = member.filter(|member| !member.own || council.has_vote());
    let id = id.or(voter.map(|member| member.id)).unwrap_or(NOBODY);
    let peer = council.peers().find(|peer| peer.voter.id == id);
    let is_live = member.is_some_and(|m| m.is_live() && m.id == id);
    let since = since.unwrap_or(Instant::ZERO);
    let answered = peer.map_or(Instant::ZERO, |peer| peer.heard_at);
    // A suspect voter counts as answering for one lease after its last answer. An alive voter gets more time, because a
    // follower sends nothing to the other voters while it hears a leader. It starts an election at most one lease after
    // the leader's last heartbeat, and the voters have one heartbeat interval to answer. This node sends requests only
    // to its peers, and only if it has a vote. Otherwise a voter only has to be alive.
    let heard_at = council.last_leader().map_or(Instant::ZERO, |(.., at)| at);
    let constants = &council.record().state.constants;
    let lease = constants.lease();
    let (answers_from, answers_for) = match member {
        Some(Member { state: State::Alive, .. }) if peer.is_none() || !council.has_vote() => {
            (now, lease)
        }
        Some(Member { state: State::Alive, .. }) => {
            (answered.max(since).max(heard_at), lease + constants.heartbeat())
        }
        _ => (answered, lease),
    };
    VoterStatus {
        address,
        id,
        leads: leader == Some(address),
        state: member.map(|member| member.state),
        since,
        is_live,
        answers: is_live && now.since(answers_from) < answers_for,
        answered: Some(answered).filter(|at| *at > Instant::ZERO),
        accepted: peer.map_or(Version::ZERO, |peer| peer.accepted),
    }
}
