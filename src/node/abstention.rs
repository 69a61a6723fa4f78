//! A voter that has restarted during a doubt abstains, because that doubt may have been refuted meanwhile. But a voter
//! that goes needs an election to hand its vote over. The section "The inquiry" of `docs/council.md` has the rule.

use super::Node;
use super::protocols::{Protocols, is_live};
use crate::address::Address;
use crate::council::{Council, Rule, Voter};
use crate::limits::VOTERS;
use crate::time::{Duration, Instant};

/// Each voter that abstains asks for a reading at least once in a period of this length.
const PERIOD: Duration = Duration::from_secs(2);

/// No election is possible if this many periods in a row have shown so. In the first one, a network may just be
/// healing.
const PERIODS: u8 = 2;

/// Finds out whether the voters that abstain keep the others from electing a leader.
#[derive(Debug)]
pub(super) struct Abstentions {
    /// Which of the voters have abstained in this period, in the order of the configuration.
    voters: [bool; 2 * VOTERS],
    period_ends_at: Instant,
    /// In how many periods in a row no election was possible.
    blocked_periods: u8,
}

impl Abstentions {
    pub(super) const NONE: Self =
        Self { voters: [false; 2 * VOTERS], period_ends_at: Instant::ZERO, blocked_periods: 0 };

    /// The member at this address has said that it abstains.
    pub(super) fn note(&mut self, council: &Council, from: Address) {
        let voters = council.record().state.configuration.voters().zip(&mut self.voters);
        voters.for_each(|(voter, abstains)| *abstains |= voter.address == from);
    }

    /// Whether the live voters are a quorum, but only with this node or others that abstain.
    fn block_election<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        let Protocols { council, swim, .. } = protocols;
        let (configuration, me) = (&council.record().state.configuration, council.me().id);
        let has_quorum = |counts: &dyn Fn(&Voter, bool) -> bool| {
            configuration.has_quorum(&|id| {
                let mut voters = configuration.voters().zip(self.voters);
                voters.any(|(voter, abstains)| voter.id == id && counts(voter, abstains))
            })
        };
        has_quorum(&|voter, _| voter.id == me || is_live(swim, voter))
            && !has_quorum(&|voter, abstains| voter.id != me && is_live(swim, voter) && !abstains)
    }
}

impl<const N: usize> Node<N> {
    /// Lets this voter take part in elections again, if a voter goes that nobody could replace otherwise.
    pub(super) fn review_abstention(&mut self, now: Instant) {
        let council = &self.protocols.council;
        if !council.has_resumed_doubt() || !council.has_vote() {
            self.abstentions = Abstentions::NONE;
            return;
        }
        if now >= self.abstentions.period_ends_at {
            let is_blocked =
                self.abstentions.block_election(&self.protocols) && !self.may_have_leader(now);
            let before = self.abstentions.blocked_periods;
            self.abstentions = Abstentions {
                period_ends_at: now + PERIOD,
                blocked_periods: if is_blocked { before.saturating_add(1) } else { 0 },
                ..Abstentions::NONE
            };
        }
        if self.abstentions.blocked_periods >= PERIODS
            && self.protocols.is_any_voter_going()
            && council.follows(Rule::VoteInDoubt)
        {
            self.protocols.council.stop_abstaining(now);
        }
    }
}
