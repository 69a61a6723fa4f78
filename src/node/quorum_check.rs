//! A voter that stops finds out whether the other voters are a quorum without it. It may never return: an operator may
//! be replacing one machine after the other. If the quorum needs it, it stays while the leader can change that.
//!
//! Gossip takes seconds to show that a member has stopped. So the voter asks the members for their details.

use heapless::Vec;

use super::protocols::{Protocols, is_live};
use super::voters::{must_not_vote, target};
use crate::address::Address;
use crate::council::Rule;
use crate::limits::{COUNCIL_PEERS, VOTERS};
use crate::member::Member;
use crate::time::{Duration, Instant};

/// A member that does not answer for this long counts as missing.
const ROUND: Duration = Duration::from_secs(1);

/// The voter repeats an unanswered request this often.
const REQUEST_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct QuorumCheck {
    /// Zero = the first round has not begun.
    round_ends_at: Instant,
    request_at: Instant,
}

impl QuorumCheck {
    pub(super) const NONE: Self = Self { round_ends_at: Instant::ZERO, request_at: Instant::ZERO };

    /// Asks the members if that is due. Returns whether this node has to stay.
    pub(super) fn run<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
    ) -> bool {
        let may_stay =
            protocols.council.has_vote() && protocols.council.follows(Rule::StayForQuorum);
        if !may_stay || !can_do_without_me(protocols, &|_| true) {
            return false;
        }
        if self.round_ends_at != Instant::ZERO {
            let has_answered = |address| protocols.swim.has_answered(address);
            if is_quorum(protocols, &has_answered, false) {
                return false;
            }
            if now < self.round_ends_at {
                self.request(protocols, now);
                return true;
            }
            if !can_do_without_me(protocols, &has_answered) {
                return false;
            }
        }
        protocols.swim.forget_answers();
        *self = Self { round_ends_at: now + ROUND, request_at: now };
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

/// Whether the live voters that `answer` are a quorum, with or without this node.
fn is_quorum<const N: usize>(
    protocols: &Protocols<N>,
    answers: &dyn Fn(Address) -> bool,
    counts_me: bool,
) -> bool {
    let configuration = &protocols.council.record().state.configuration;
    configuration.has_quorum(&|id| {
        if id == protocols.council.me().id {
            return counts_me;
        }
        let mut voters = configuration.voters();
        voters.any(|it| it.id == id && answers(it.address) && is_live(&protocols.swim, it))
    })
}

/// Whether a leader can choose voters that are a quorum without this node, from the members that `answer`.
fn can_do_without_me<const N: usize>(
    protocols: &Protocols<N>,
    answers: &dyn Fn(Address) -> bool,
) -> bool {
    let others = possible_voters(protocols).filter(|member| answers(member.address)).count();
    let voters = target(protocols);
    voters > 1 && others > voters / 2 && is_quorum(protocols, answers, true)
}

/// The other live members that may vote.
fn possible_voters<const N: usize>(protocols: &Protocols<N>) -> impl Iterator<Item = Member<'_>> {
    let members = protocols.swim.members_with_last_change().map(|(member, _)| member);
    members.filter(|member| !member.own && member.is_live() && !must_not_vote(member))
}
