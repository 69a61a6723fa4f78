//! A leader of the first release does not tell the members when it has lost its quorum. So they ask it from time to
//! time. If it does not answer, they go by what gossip shows of its voters.

use super::Announcements;
use crate::address::Address;
use crate::council::{LeaderRequest, Outcome};
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, Token, leader};

/// A member without a vote asks such a leader this often.
const INTERVAL: Duration = Duration::from_secs(10);

/// A node that has heard "not me" asks again after this time, because the leader may have got another lease.
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// This long after its first announcement, a node has read the member table of another one.
const TABLE_TIME: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct Question {
    token: Token,
    asked_at: Instant,
    /// The leader has answered this question with "not me".
    is_denied: bool,
}

impl Question {
    pub(super) const NONE: Self =
        Self { token: Token([0; 4]), asked_at: Instant::ZERO, is_denied: false };
}

impl Announcements {
    /// Encodes the question whether the announced leader still leads; returns `false` if none is due.
    pub(in crate::node) fn encode_question<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let is_in_doubt = self.is_leadership_over || self.question.is_denied;
        let interval = if is_in_doubt { RETRY_INTERVAL } else { INTERVAL };
        // A voter notices the end of the heartbeats.
        if now < self.question.asked_at + interval || protocols.council.has_vote() && !is_in_doubt {
            return false;
        }
        let Some(to) = self.old_leader(protocols) else { return false };
        let token = protocols.swim.draw_token();
        self.question = Question { token, asked_at: now, is_denied: false };
        protocols.swim.start_datagram(&to, out)
            && leader::encode_ask(token, &LeaderRequest::Confirm { for_ms: 0 }, &mut out.builder)
    }

    /// Handles an answer if it belongs to that question.
    pub(in crate::node) fn handle_answer(
        &mut self,
        now: Instant,
        from: Address,
        token: Token,
        outcome: Outcome,
    ) {
        if token != self.question.token || self.latest.leader() != Some(from) {
            return;
        }
        self.question.is_denied = outcome == Outcome::NotLeader;
        match outcome {
            Outcome::NotLeader => self.note_not_leading(now, from),
            Outcome::Done => self.is_leadership_over = false,
            _ => {}
        }
    }

    /// The announced leader, if it is a live member, and runs the first release.
    pub(super) fn old_leader<const N: usize>(&self, protocols: &Protocols<N>) -> Option<Address> {
        let is_old = |leader: &Address| protocols.swim.runs_first_release(*leader);
        self.latest
            .leader()
            .filter(|it| is_old(it) && super::has_live_leader(protocols, &self.latest))
    }

    /// Whether most of the announced voters have failed or left. A node does not learn of members that have failed
    /// before it joined.
    pub(super) fn are_most_voters_gone<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        let (swim, voters) = (&protocols.swim, &self.latest.addresses);
        let knows_all = now.since(self.term_known_at) >= TABLE_TIME && !swim.is_partial();
        let is_gone = |at: &&Address| swim.member(**at).map_or(knows_all, |it| !it.is_live());
        voters.iter().filter(is_gone).count() > voters.len() / 2
    }
}
