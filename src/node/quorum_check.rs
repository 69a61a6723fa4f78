//! A voter that stops finds out whether the other voters are a quorum without it. It may never return: an operator may
//! be replacing one machine after the other. If the quorum needs it, it stays while the leader can change that.
//!
//! Gossip takes seconds to show that a member has stopped. So the voter asks the members for their details.

use heapless::Vec;

use super::protocols::{Protocols, may_be_live};
use super::voters::{must_not_vote, target};
use crate::address::Address;
use crate::council::{Role, Rule, Voter};
use crate::limits::{COUNCIL_PEERS, VOTERS};
use crate::member::Member;
use crate::time::{Duration, Instant};

/// A member that does not answer for this long counts as missing.
const ROUND: Duration = Duration::from_secs(2);

/// The voter repeats an unanswered request this often.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug)]
pub(super) struct QuorumCheck {
    /// Zero = the first round has not begun.
    round_ends_at: Instant,
    request_at: Instant,
    /// The answers of the present round show that the leader can do without this node. So another round may follow.
    has_hope: bool,
}

impl QuorumCheck {
    pub(super) const NONE: Self =
        Self { round_ends_at: Instant::ZERO, request_at: Instant::ZERO, has_hope: false };

    /// Asks the members if that is due. Returns whether this node has to stay.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) -> bool {
        if !may_be_needed(protocols) {
            return false;
        }
        if self.round_ends_at != Instant::ZERO {
            let has_answered = |address| protocols.swim.has_answered(address);
            if is_quorum(protocols, &|voter| can_vote(protocols, voter), false) {
                return false;
            }
            // A new leader forgets the answers, too. So they count as soon as they arrive.
            self.has_hope |= can_do_without_me(protocols, &has_answered);
            if now >= self.round_ends_at && !self.has_hope {
                return false;
            }
        }
        if now >= self.round_ends_at {
            protocols.swim.forget_answers();
            *self = Self { round_ends_at: now + ROUND, request_at: now, has_hope: false };
        }
        self.request(protocols, now);
        true
    }

    /// Asks the voters, and as many other members as could become voters.
    fn request<const N: usize>(&mut self, protocols: &mut Protocols<N>, now: Instant) {
        if now < self.request_at {
            return;
        }
        self.request_at = now + REQUEST_INTERVAL;
        let configuration = &protocols.council.record().state.configuration;
        let spares = possible_voters(protocols).filter(|member| !configuration.contains(member.id));
        let spares = spares.take(VOTERS).map(|member| member.address);
        let mut asked: Vec<Address, { COUNCIL_PEERS + VOTERS }> = Vec::new();
        for address in configuration.voters().map(|voter| voter.address).chain(spares) {
            if !protocols.swim.has_answered(address) {
                // There is room for all voters and spares.
                let _ = asked.push(address);
            }
        }
        asked.iter().for_each(|address| protocols.swim.request_details(*address));
    }
}

/// Whether it is worth asking, as far as gossip shows. A follower asks even without a spare member: the leader may
/// know one that has just joined.
fn may_be_needed<const N: usize>(protocols: &Protocols<N>) -> bool {
    let council = &protocols.council;
    let is_follower = council.role() != Role::Leader && !council.is_only_voter();
    council.has_vote()
        && council.follows(Rule::StayForQuorum)
        && is_quorum(protocols, &|_| true, true)
        && (is_follower || can_do_without_me(protocols, &|_| true))
}

/// Whether this voter has answered, and its disk works. Only the leader knows what the disks have stored.
fn can_vote<const N: usize>(protocols: &Protocols<N>, voter: &Voter) -> bool {
    let Protocols { council, swim, .. } = protocols;
    swim.has_answered(voter.address)
        && (council.role() != Role::Leader || council.has_newest(voter.id))
}

/// Whether the live voters that `count` are a quorum, with or without this node.
fn is_quorum<const N: usize>(
    protocols: &Protocols<N>,
    counts: &dyn Fn(&Voter) -> bool,
    counts_me: bool,
) -> bool {
    let configuration = &protocols.council.record().state.configuration;
    configuration.has_quorum(&|id| {
        if id == protocols.council.me().id {
            return counts_me;
        }
        configuration
            .voters()
            .any(|it| it.id == id && counts(it) && may_be_live(&protocols.swim, it))
    })
}

/// Whether a leader can choose voters that are a quorum without this node, from the members that `answer`.
fn can_do_without_me<const N: usize>(
    protocols: &Protocols<N>,
    answers: &dyn Fn(Address) -> bool,
) -> bool {
    let others = possible_voters(protocols).filter(|member| answers(member.address)).count();
    // The leader chooses an odd number of voters, and keeps a silent one that it cannot replace.
    let present = protocols.council.record().state.configuration.old_set().len();
    let voters = target(protocols).min(present.max(others / 2 * 2 + 1));
    voters > 1 && others > voters / 2 && is_quorum(protocols, &|voter| answers(voter.address), true)
}

/// The other live members that may vote.
fn possible_voters<const N: usize>(protocols: &Protocols<N>) -> impl Iterator<Item = Member<'_>> {
    let members = protocols.swim.members_with_last_change().map(|(member, _)| member);
    members.filter(|member| !member.own && member.is_live() && !must_not_vote(member))
}
