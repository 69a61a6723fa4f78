//! A voter of the first release opens no [inquiry](super::inquiry), and leads as soon as it is elected. If its version
//! is newer, no other voter may be able to win instead. So a voter that would need an inquiry holds it for that
//! candidate, and votes only afterwards. The section "The inquiry" of `docs/council.md` has the rules.

use super::local::{LONGEST_WAIT, NEWS_TIME};
use super::{Body, Council, Message, Now};
use crate::time::{Duration, Instant};

/// After the longest inquiry, the candidate has this time and two leases to win. A later election needs another one.
const TIME_TO_WIN: Duration = Duration::from_secs(5);

impl Council {
    /// Call this before this node handles a `message` from a node of the first release.
    pub(crate) fn inquire_for_old_candidate(&mut self, now: &Now, message: &Message) {
        let is_vote = matches!(message.body, Body::Vote { transfer: false, .. });
        self.update_inquiry(now);
        if !self.is_from_newer_candidate(message) || !self.has_returned(now.mono) {
            return;
        }
        // This node cannot count the voters of that version. Only a request for its vote shows that a majority is live.
        if is_vote && self.old_election_since(now.mono).is_none() {
            self.attendance.note_old_election(now.mono);
            self.attendance.await_news(now.mono + NEWS_TIME);
        }
        let Some(since) = self.old_election_since(now.mono) else { return };
        self.attendance.note_newer_candidate(message.from.id);
        if now.mono < since + LONGEST_WAIT {
            self.join_inquiry(now.mono);
            self.inquiry.note_touch(now.mono, &self.record.state.constants);
        }
        if !self.delays_old_candidate(now.mono, message.from.id)
            && let Some(first) = self.take_term_after_removal(now)
        {
            // The candidate learns of this term when this node refuses its request.
            self.enter_term(now, first);
            self.removal.risen_in = first;
        }
    }

    /// Whether this is a request to this voter for a pre-vote or a vote, and the sender has a newer version.
    pub(crate) fn is_from_newer_candidate(&self, message: &Message) -> bool {
        let (Body::PreVote { id } | Body::Vote { id, .. }) = message.body else { return false };
        message.cluster == self.record.cluster && id > self.record.state.id && self.has_vote()
    }

    /// Since when this node holds an inquiry for such a candidate, or waits for its election after that.
    pub(super) fn old_election_since(&self, now: Instant) -> Option<Instant> {
        let time = LONGEST_WAIT + TIME_TO_WIN + self.record.state.constants.lease().times(2);
        self.attendance.old_election_at().filter(|at| now < *at + time)
    }

    /// Whether this node gives the `candidate` neither its pre-vote nor its vote yet.
    pub(super) fn delays_old_candidate(&self, now: Instant, candidate: u64) -> bool {
        let is_inquiring =
            self.awaits_claim(now) || self.awaits_news(now) || now < self.awaits_clocks_until();
        candidate == self.attendance.newer_candidate()
            && self.old_election_since(now).is_some_and(|since| now < since + LONGEST_WAIT)
            && is_inquiring
    }
}
