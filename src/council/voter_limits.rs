//! What a voter needs of a leader. The messages of the first release have no room for it, so it travels beside them.

use super::{Append, Body, Council, Message, Now, Role, Rule, Term};
use crate::time::Duration;

/// The limits that a voter adds to a pre-vote, to the acknowledgement of a heartbeat, or to a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterLimits {
    /// The shortest lease that the voter's bounded clock allows, in milliseconds; 0 = it needs no such clock.
    pub shortest_lease_ms: u32,
    /// The voter may have forgotten terms whose numbers are below this Unix time, in seconds; 0 = it has not.
    pub least_term_secs: u32,
}

impl VoterLimits {
    /// The limits of a voter that sends none.
    pub const NONE: Self = Self { shortest_lease_ms: 0, least_term_secs: 0 };

    fn least_term(self) -> Term {
        Term::at_unix_secs(self.least_term_secs.into())
    }
}

impl Council {
    /// The limits that this node adds to its `message`.
    pub(crate) fn limits_for(&self, now: &Now, message: &Message) -> VoterLimits {
        let present_if = |is_low: bool| is_low.then_some(self.least_term);
        let (lease, least_term) = match message.body {
            Body::PreVoted { granted: true, .. } => {
                (None, present_if(self.may_lack_terms_above(message.term)))
            }
            Body::Ack(_) => (
                self.shortest_lease_for_clock(now),
                present_if(self.restore.needs_rise_above(message.term)),
            ),
            Body::Append(Append { stand: true, .. }) => (None, self.least_term_of_successor()),
            _ => (None, None),
        };
        let lease_ms = lease.unwrap_or(Duration::ZERO).as_micros().div_ceil(1_000);
        let secs = least_term.map_or(0, Term::number);
        VoterLimits {
            shortest_lease_ms: u32::try_from(lease_ms).unwrap_or(u32::MAX),
            least_term_secs: u32::try_from(secs).unwrap_or(0),
        }
    }

    /// Notes the `limits` in the datagram of a `message`, before that message has any other effect.
    pub(super) fn receive_limits(&mut self, now: &Now, message: &Message, limits: VoterLimits) {
        let voter = message.from.id;
        let is_newest = match &message.body {
            Body::PreVoted { granted: true, .. } => self.role == Role::PreCandidate,
            Body::Ack(ack) => {
                message.term == self.record.term
                    && self.peers.get(voter).is_some_and(|it| ack.number >= it.number)
            }
            Body::Append(_) => message.term >= self.record.term,
            _ => false,
        };
        if is_newest && self.follows(Rule::LeaseFitsAllClocks) {
            self.peers.note_shortest_lease(voter, limits.shortest_lease_ms);
        }
        if is_newest && self.follows(Rule::RiseAfterRestore) {
            let step = self.record.state.constants.lease() + Duration::from_secs(1);
            self.peers.note_least_term(now.mono, voter, limits.least_term(), step);
            self.rise_for_restored_voter(now.mono, voter);
        }
    }
}
