//! The successor of this node's council: the council that has replaced it. For example, an operator has made a forced
//! recovery while this node was away. `docs/council.md` has the rules ("Relations between councils").

use super::Announcements;
use super::memory::{ELECTION_TIME, Told, time_to_elect};
use crate::address::Address;
use crate::council::{
    Announcement, Constants, Council, NOBODY, Relation, Role, Rule, Term, Version, Voter,
};
use crate::member::State;
use crate::node::protocols::{INTRODUCTION_TIME, Protocols, may_be_live};
use crate::time::{Duration, Instant};

/// What this node knows about the successor.
#[derive(Debug)]
pub(super) struct Successor {
    told: Told,
    /// When this node first heard of a successor. `told` may describe a later successor.
    told_at: Instant,
    /// The announced leader of the successor; [`Address::NONE`] = no leader was announced, or the announced one leads
    /// no more.
    leader: Address,
    leader_id: u64,
    /// The own council has gone on leading since `told_at`. So its voters are not the lost ones, and must not give it
    /// up after a power cut.
    is_outlived: bool,
    /// The member of its own council that this node still has to tell of the successor.
    pub(super) member_to_tell: Option<Address>,
}

impl Successor {
    pub(super) const NONE: Self = Self {
        told: Told::NONE,
        told_at: Instant::ZERO,
        leader: Address::NONE,
        leader_id: NOBODY,
        is_outlived: false,
        member_to_tell: None,
    };

    /// What members have told of the successor of `council`. The answer is `None` again when this node has switched to
    /// the successor, or has overtaken it.
    fn told_of(&self, council: &Council) -> Option<Told> {
        let Told { cluster, term, .. } = self.told;
        let is_successor =
            cluster != 0 && council.relation_to(cluster, term) == Relation::Successor;
        is_successor.then_some(self.told)
    }
}

impl Announcements {
    /// Whether this node believes that the announced leader leads. That leader has to be a live member, because members
    /// may repeat old announcements.
    ///
    /// If a voter switches to a successor, it forgets its replicated state. So a voter believes the announcement of a
    /// successor only if the leader of the successor has sent it.
    pub(super) fn believes<const N: usize>(
        protocols: &Protocols<N>,
        from: Address,
        announcement: &Announcement,
    ) -> bool {
        let Announcement { cluster, id, .. } = *announcement;
        let council = &protocols.council;
        let is_successor = council.relation_to(cluster, id.term) == Relation::Successor;
        let is_told_by_leader = announcement.leader() == Some(from);
        super::has_live_leader(protocols, announcement)
            && (is_told_by_leader || !is_successor || !council.has_vote())
    }

    /// Notes the announcement of a successor. The announcement names no leader, or one that this node does not believe
    /// yet.
    pub(super) fn note_successor<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        from: Address,
        announcement: &Announcement,
    ) {
        let Announcement { cluster, id, promise_ms, leader_id, .. } = *announcement;
        let council = &protocols.council;
        let successor = &mut self.successor;
        // If there are several successors, `told` describes the one with the greatest term.
        let known = successor.told_of(council);
        if known.is_none() {
            *successor = Successor { told_at: now, ..Successor::NONE };
        }
        // Announcements may arrive in any order, so the longest promise counts.
        successor.told.promise_ms = successor.told.promise_ms.max(promise_ms);
        if known.is_none_or(|known| id.term >= known.term) {
            successor.is_outlived &= cluster == successor.told.cluster;
            successor.told = Told { cluster, term: id.term, ..successor.told };
            if let Some(leader) = announcement.leader() {
                (successor.leader, successor.leader_id) = (leader, leader_id);
            } else if announcement.addresses.first() == Some(&successor.leader) {
                // An announcement without a leader has the address of the member that made it. Here, that member is the
                // former leader, so it leads no more.
                successor.leader = Address::NONE;
            }
        }
        let last_leader = council.last_leader();
        protocols.council.set_successor(Some(successor.told.term));
        let heard_at = last_leader
            .filter(|_| protocols.council.role() != Role::Leader)
            .map_or(now, |(.., at)| at);
        if let Some((_, term)) = super::heard_leader(protocols, now) {
            self.note_own_leader(protocols, heard_at, term);
        }
        if protocols.council.has_vote() {
            // If the former leader has told this node, the two would answer each other without end.
            if let Some((own_leader, ..)) = last_leader.filter(|it| it.0.address != from) {
                self.successor.member_to_tell = Some(own_leader.address);
            }
            self.ask_successor(protocols);
        } else if known.is_none() {
            self.successor.member_to_tell = self.live_leader(protocols).filter(|it| *it != from);
        }
    }

    /// Call this for a sign from the leader of this `term` itself, because gossip may name one that is lost. A leader
    /// that was new when it heard of the successor overtakes that first, unless it runs the first release.
    pub(super) fn note_own_leader<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        heard_at: Instant,
        term: Term,
    ) {
        if protocols.may_have_waited_since(heard_at).is_some() {
            return;
        }
        let Successor { told, told_at, .. } = self.successor;
        let goes_on = told_at.since(self.term_known_at) >= ELECTION_TIME
            || heard_at.since(told_at.max(self.term_known_at)) >= time_to_elect(told.promise_ms);
        self.successor.is_outlived |= goes_on && term == self.latest.id.term;
    }

    /// The term and the longest promise (ms) of the successor of this council, if one is known.
    pub(in crate::node) fn told_of_successor(&self, council: &Council) -> Option<(Term, u32)> {
        self.successor.told_of(council).map(|told| (told.term, told.promise_ms))
    }

    /// See [`Past::successor`](crate::council::Past::successor). The member that has told of it may be gone after a
    /// power cut.
    pub(in crate::node) fn successor_to_keep(&self, council: &Council) -> Option<(u64, Term)> {
        let told = self
            .successor
            .told_of(council)
            .filter(|_| !self.successor.is_outlived && council.follows(Rule::RememberSuccessor));
        told.map(|told| (told.cluster, told.term))
    }

    /// After a restart, this node goes on as if a member had just told of that successor, without a leader.
    pub(in crate::node) fn restore_successor(
        &mut self,
        council: &mut Council,
        now: Instant,
        (cluster, term): (u64, Term),
    ) {
        if council.relation_to(cluster, term) != Relation::Successor {
            return;
        }
        let promise_ms = council.constants_for_recovery(Constants::NONE).promise_ms;
        self.successor =
            Successor { told: Told { cluster, term, promise_ms }, told_at: now, ..Successor::NONE };
        council.set_successor(Some(term));
    }

    /// Returns an announcement of the successor, and its receiver: the leader of this node's own council, or a member
    /// that knows no leader. They may not reach the members of the successor.
    pub(super) fn poll_successor_news<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
    ) -> Option<(Address, Announcement)> {
        let to =
            self.successor.member_to_tell.take().filter(|to| *to != protocols.own_address())?;
        let Told { cluster, term, promise_ms } = self.successor.told_of(&protocols.council)?;
        let Successor { leader, leader_id, .. } = self.successor;
        // This node knows only the leader of the successor, not the other voters. With the lowest version of the term,
        // this announcement does not replace a complete one.
        // Without a leader, this node announces that it remembers the successor, but lacks its state.
        let (leader_id, seq, address) = if leader == Address::NONE {
            (NOBODY, 0, protocols.own_address())
        } else {
            (leader_id, 1, leader)
        };
        let (id, addresses) = (Version { term, seq }, core::iter::once(address).collect());
        Some((to, Announcement { cluster, leader_id, id, promise_ms, addresses }))
    }

    /// Unites this node's council with its successor. Either this node switches to the successor, or it *overtakes* the
    /// successor: as a leader, it starts an election in a later generation than both councils have.
    pub(in crate::node) fn follow_successor<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) {
        let told = self.successor.told_of(&protocols.council);
        protocols.council.set_successor(told.map(|told| told.term));
        let Some(Told { cluster, term, promise_ms }) = told else { return };
        let council = &protocols.council;
        let is_elected = council.role() == Role::Leader;
        let knows_commit = !is_elected && council.committed() != Version::ZERO;
        let has_leader =
            self.known_leader(protocols, now).is_some() || is_elected && self.has_had_leader(now);
        let waited = now.since(self.successor.told_at);
        let clocks = protocols.clocks(now);
        if has_leader || knows_commit {
            let may_answer = self.ask_successor(protocols);
            let is_cut_off = may_answer && self.is_cut_off_from_successor(protocols);
            // A suspect may be dead, and this node must not forget its state for a council without a leader.
            let leader = protocols.swim.member(self.successor.leader);
            let is_doubtful = is_cut_off && leader.is_some_and(|it| it.state == State::Suspect);
            let council = &mut protocols.council;
            // The successor has this time to elect a leader.
            let mut has_time = waited < time_to_elect(promise_ms);
            if !may_answer && let Some(since) = council.inquires_since() {
                // That council had no leader to be found in this inquiry either, so the two waits overlap.
                let shortest = Duration::from_millis(promise_ms.into()) + INTRODUCTION_TIME;
                has_time &= waited < shortest || now.since(since) < time_to_elect(promise_ms);
            }
            if has_time || is_doubtful {
                // Until the leader of the successor answers, this node neither leads nor starts an election.
                if may_answer {
                    return council.wait_for_successor(&clocks);
                }
                // A new leader does not claim to lead meanwhile: its token is lower than those of the successor.
                // It stays elected, so that restarted voters do not give up their council.
                let is_new = |at| {
                    self.successor.told_at.since(at) < ELECTION_TIME
                        || council.claim(&clocks).is_err()
                };
                if council.elected_at().is_some_and(is_new) {
                    council.wait_for_longest_promise(&clocks);
                } else if is_elected {
                    // Members without a vote get no other sign that this council goes on leading.
                    self.broadcast.repeat(now);
                }
                return;
            }
            // If other members reach the leader of the successor, but this node does not (`is_cut_off`), this node
            // switches to the successor. Otherwise the successor has no leader, so the leader of this node's own
            // council overtakes it.
            if !is_cut_off {
                council.note_other_promise(&clocks, term, promise_ms);
                return council.overtake(&clocks, term);
            }
        } else if !is_elected && waited < council.record().state.constants.lease().times(2) {
            // This node waits up to twice the lease time for a leader of its own council. Meanwhile, it starts no
            // election: if it won, its fencing token could be lower than those of the successor.
            //
            // A node that was just elected does not wait, but switches at once: nobody relies on it before it has a
            // valid lease.
            return protocols.council.postpone_election(&clocks);
        }
        protocols.council.set_successor(None);
        protocols.switch_council(&clocks, cluster, term);
        protocols.council.remember_council(&clocks, cluster, term, promise_ms);
        let leader = self.successor.leader;
        let Self { ended, is_end_claimed, next_founder, .. } = *self;
        // As after a restart, this node tells of the council that it remembers. It may never reach the leader there,
        // and may be the only one from which other voters of the earlier council can hear of it.
        self.init(protocols, now);
        (self.ended, self.is_end_claimed, self.next_founder) =
            (ended, is_end_claimed, next_founder);
        // This node announces itself to the leader of the successor, which answers with its own announcement.
        self.send_announcement_to(leader);
    }

    /// Asks the leader of the successor for its announcement. Returns `false` if that leader is not a live member, or
    /// if another node has its address.
    fn ask_successor<const N: usize>(&mut self, protocols: &mut Protocols<N>) -> bool {
        let Successor { leader, leader_id, .. } = self.successor;
        if !may_be_live(&protocols.swim, &Voter { id: leader_id, address: leader }) {
            return false;
        }
        if protocols.swim.present_id(leader).is_none() {
            // This node believes that the member leads the successor only if it knows the node id of the member. So it
            // asks for the id at once. Without the id, this node would stay in its own council, and after the longest
            // promise, both councils could have a leader.
            protocols.swim.request_details(leader);
        }
        // The leader answers an announcement of this node with its own.
        self.send_announcement_to(leader);
        true
    }

    /// Whether this node has received nothing from the leader of the successor since `told_at`.
    fn is_cut_off_from_successor<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        let Successor { leader, told_at, .. } = self.successor;
        protocols.swim.last_received(leader).is_none_or(|at| at < told_at)
    }

    /// Without the id of the successor's leader, this node does not believe that leader's announcement. So when the id
    /// of this `member` arrives, the node asks for the announcement again.
    pub(super) fn ask_introduced_successor<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        member: Address,
    ) {
        if member == self.successor.leader && self.successor.told_of(&protocols.council).is_some() {
            self.send_announcement_to(member);
        }
    }
}
