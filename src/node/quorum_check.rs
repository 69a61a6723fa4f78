//! A voter that stops finds out whether the other voters are a quorum without it. It may never return: an operator may
//! be replacing one machine after the other. If the quorum needs it, it stays while the leader can change that.
//!
//! Gossip takes seconds to show that a member has stopped. So the voter asks the members for their details. The answers
//! also show who is stopping, and whose disk is still writing.

use heapless::Vec;

use super::id_conflicts::IdConflicts;
use super::protocols::{Protocols, may_be_live};
use super::voter_watch::VoterWatch;
use super::voters::{possible_voter_at_stop, target};
use crate::address::Address;
use crate::council::{NOBODY, Role, Rule, Voter};
use crate::limits::{COUNCIL_PEERS, VOTERS};
use crate::time::{Duration, Instant};

/// A member that does not answer for this long counts as missing.
const ROUND: Duration = Duration::from_secs(2);

/// The voter repeats an unanswered request this often.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

/// Members that were killed seem alive for seconds. So with each request, the voter asks this many further members,
/// until enough of them have answered. In one round, it can ask 640.
const SPARES_A_REQUEST: usize = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuorumCheck {
    /// Zero = the first round has not begun.
    round_ends_at: Instant,
    request_at: Instant,
    /// The answers of the present round show that the leader can do without this node. So another round may follow.
    has_hope: bool,
    /// How many spare members come before the one that the next request begins with.
    next_spare: usize,
    wishes_to_lead: bool,
}

impl QuorumCheck {
    pub(super) const NEW: Self = Self {
        round_ends_at: Instant::ZERO,
        request_at: Instant::ZERO,
        has_hope: false,
        next_spare: 0,
        wishes_to_lead: false,
    };

    /// Asks the members if that is due. Returns whether this node has to stay.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        id_conflicts: &IdConflicts,
        now: Instant,
    ) -> bool {
        let others = Others { protocols, id_conflicts, now };
        if !others.may_need_me() {
            return false;
        }
        if self.round_ends_at != Instant::ZERO {
            if others.are_quorum(&|voter| others.can_vote(voter), false) {
                return false;
            }
            // A new leader forgets the answers, too. So they count as soon as they arrive.
            self.has_hope |= others.can_do_without_me(&|at| protocols.swim.has_answered(at));
            if now >= self.round_ends_at && !self.has_hope {
                return false;
            }
        }
        if now >= self.round_ends_at {
            self.wishes_to_lead = self.has_hope && others.need_other_leader();
            protocols.swim.forget_answers();
            (self.round_ends_at, self.request_at, self.has_hope) = (now + ROUND, now, false);
        }
        if now >= self.request_at {
            self.request_at = now + REQUEST_INTERVAL;
            let asked = Others { protocols, id_conflicts, now }.to_ask(&mut self.next_spare);
            asked.iter().for_each(|address| protocols.swim.request_details(*address));
        }
        true
    }

    /// Whether this node has to ask for the leadership now, because the leader would not replace the voters that stop.
    pub(super) const fn take_wish_to_lead(&mut self) -> bool {
        core::mem::replace(&mut self.wishes_to_lead, false)
    }
}

/// What a voter that stops knows of the other members.
struct Others<'a, const N: usize> {
    protocols: &'a Protocols<N>,
    id_conflicts: &'a IdConflicts,
    now: Instant,
}

impl<const N: usize> Others<'_, N> {
    /// The voters that have not answered, and the next spare members. Advances `next_spare`.
    fn to_ask(&self, next_spare: &mut usize) -> Vec<Address, { COUNCIL_PEERS + SPARES_A_REQUEST }> {
        let Protocols { council, swim, .. } = self.protocols;
        let spares = || self.staying().filter(|it| !self.votes(it)).map(|it| it.address);
        let is_useful = |at: &Address| swim.has_answered(*at) && swim.condition(*at).keeps_record();
        let wanted = if spares().filter(is_useful).count() < VOTERS { SPARES_A_REQUEST } else { 0 };
        let first = *next_spare;
        *next_spare = if first + wanted < spares().count() { first + wanted } else { 0 };
        let voters = council.record().state.configuration.voters().map(|voter| voter.address);
        let asked = voters.take(COUNCIL_PEERS).chain(spares().skip(first).take(wanted));
        asked.filter(|at| !swim.has_answered(*at)).collect()
    }

    /// Whether another voter stops, too, and the leader runs the first release, which does not notice that.
    fn need_other_leader(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        council.role() == Role::Follower
            && self.is_other_voter_stopping()
            && council
                .last_leader()
                .is_some_and(|(leader, ..)| swim.runs_first_release(leader.address))
    }

    fn is_other_voter_stopping(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let mut voters = council.record().state.configuration.voters();
        voters.any(|it| *it != council.me() && self.stops(it) && swim.has_answered(it.address))
    }

    /// Whether it is worth asking, as far as gossip shows. A follower asks even without a spare member: the leader may
    /// know one that has just joined.
    fn may_need_me(&self) -> bool {
        let council = &self.protocols.council;
        let is_follower = council.role() != Role::Leader && !council.is_only_voter();
        council.has_vote()
            && council.follows(Rule::StayForQuorum)
            && self.are_quorum(&|_| true, true)
            && (is_follower || self.can_do_without_me(&|_| true))
    }

    /// Whether this voter has answered, stays, and has stored its record. A voter of the first release does not tell of
    /// its disk, but its leader sees which version it has stored.
    fn can_vote(&self, voter: &Voter) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        swim.has_answered(voter.address)
            && !self.stops(voter)
            && !swim.condition(voter.address).is_leaving()
            && !swim.condition(voter.address).is_writing()
            && (council.role() != Role::Leader || council.has_newest(voter.id))
    }

    /// Whether the live voters that `count` are a quorum, with or without this node.
    fn are_quorum(&self, counts: &dyn Fn(&Voter) -> bool, counts_me: bool) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let configuration = &council.record().state.configuration;
        configuration.has_quorum(&|id| {
            if id == council.me().id {
                return counts_me;
            }
            configuration.voters().any(|it| it.id == id && counts(it) && may_be_live(swim, it))
        })
    }

    /// Whether a leader can choose voters that are a quorum without those that stop, from the members that `answer`. It
    /// also counts if the leader can remove the voters that leave.
    fn can_do_without_me(&self, answers: &dyn Fn(Address) -> bool) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let configuration = &council.record().state.configuration;
        if self.may_become_only_voter() {
            return self.are_quorum(&|it| answers(it.address), true);
        }
        let answering = || self.staying().filter(|member| answers(member.address));
        let is_durable = |member: &Voter| swim.condition(member.address).keeps_record();
        if council.is_only_voter() && answering().any(|member| is_durable(&member)) {
            return council.follows(Rule::ReplaceStoppingVoters);
        }
        // Any member may replace a silent voter, but not one that stops and still answers.
        let needs_durable = self.is_other_voter_stopping();
        let is_spare = |it: &Voter| !self.votes(it) && (is_durable(it) || !needs_durable);
        let spares = answering().filter(is_spare).count();
        // A disk that is still writing may have failed. It is worth waiting for only if the voters can change.
        let may_change = spares > 0 || configuration.is_joint();
        let counts = |it: &Voter| may_change || !swim.condition(it.address).is_writing();
        let others = spares + answering().filter(|it| self.votes(it) && counts(it)).count();
        // The leader chooses an odd number of voters, and keeps a silent one that it cannot replace.
        let present = configuration.old_set().len();
        let voters = target(self.protocols).min(present.max(others / 2 * 2 + 1));
        voters > 1 && others > voters / 2 && self.are_quorum(&|it| answers(it.address), true)
    }

    /// Whether a change is under way that may leave the council on this node's disk alone. Then the node stays until
    /// its disk has the result.
    fn may_become_only_voter(&self) -> bool {
        let Protocols { council, swim, .. } = self.protocols;
        let configuration = &council.record().state.configuration;
        let has_single_voter =
            configuration.old_set().len() == 1 || configuration.new_set().len() == 1;
        let is_storing = council.last_leader().is_some() && council.poll_persist().is_some();
        let leaves = |it: &Voter| swim.condition(it.address).is_leaving() && may_be_live(swim, it);
        has_single_voter && (configuration.is_joint() || is_storing)
            || swim.own_condition().keeps_record() && configuration.voters().any(leaves)
    }

    /// The other live members that may vote, and neither stop nor leave.
    fn staying(&self) -> impl Iterator<Item = Voter> {
        let Self { protocols, id_conflicts, now } = *self;
        let rows = protocols.swim.members_with_last_change();
        rows.filter(|(member, _)| !member.own && member.is_live())
            .map(move |row| {
                possible_voter_at_stop(protocols, id_conflicts, &VoterWatch::NONE, now, row)
            })
            .filter(|member| member.is_suitable && !self.stops(&member.voter))
            .filter(|member| !protocols.swim.condition(member.voter.address).is_leaving())
            .map(|member| member.voter)
    }

    fn votes(&self, member: &Voter) -> bool {
        let mut voters = self.protocols.council.record().state.configuration.voters();
        // This node may not know the id of a voter yet.
        voters.any(|it| it.address == member.address && [it.id, NOBODY].contains(&member.id))
    }

    fn stops(&self, member: &Voter) -> bool {
        self.protocols.swim.condition(member.address).is_stopping()
            && self.protocols.council.follows(Rule::ReplaceStoppingVoters)
    }
}
