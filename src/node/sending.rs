//! Encodes the datagrams of the council, in the order of their urgency.

use super::Node;
use crate::council::{Append, Body, DueAnswer, Outcome, VoterLimits};
use crate::time::Instant;
use crate::wire::{Outgoing, council as codec, leader};

impl<const N: usize> Node<N> {
    /// Encodes the next datagram for the council; returns `false` if there is none.
    pub(super) fn encode_for_council(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        let has_message = self.protocols.council.has_message();
        if has_message && self.encode_message(now, out) || self.encode_answer(now, out) {
            return true;
        }
        let has_run = self.run_own_requests(now);
        self.end_news.check_pause(&self.protocols, now);
        self.share_held_claim(now);
        self.ask_for_held_claim(now);
        let needs_sign = self.needs_lease_as_sign(now);
        if needs_sign && self.protocols.council.claim(&self.protocols.clocks(now)).is_ok() {
            self.end_news.renew(&self.protocols, now, now);
        }
        let since = self.needs_sign_since(now);
        let question = self.claim_question(now);
        let council = &self.protocols.council;
        let needs_lease = needs_sign
            || council.has_passive_doubt()
            || !council.has_vote() && council.awaits_lease(now);
        let Self { protocols, announcements, requests, .. } = self;
        requests.encode_next(protocols, announcements, now, out)
            // The requests that have just run may have caused a message.
            || has_run && self.encode_message(now, out)
            || self.announcements.encode_question(&mut self.protocols, now, needs_lease, out)
            || self.announcements.encode_pre_vote_for_leader(&mut self.protocols, out)
            || self.announcements.encode_announcement(&mut self.protocols, now, out)
            || self.announcements.yielding.encode_news(&mut self.protocols, now, out)
            || self.end_news.encode_next(&mut self.protocols, now, out)
            || self.claim_checks.encode_next(&mut self.protocols, now, since, question, out)
            || self.inquiry_rounds.encode_next(&mut self.protocols, now, &self.claim_checks, out)
            || self.claim_checks.encode_warning(&mut self.protocols, &self.announcements, now, out)
            || self.encode_kept_reading(now, out)
            || self.removal_news.encode_next(&mut self.protocols, &self.announcements, now, &self.claim_checks, out)
            || self.predecessor_news.encode_next(&mut self.protocols, self.announcements.latest(), now, out)
            || self.protocols.links.encode_next(&self.protocols.council, &mut self.protocols.swim, now, out)
    }

    fn encode_message(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        let clocks = self.protocols.clocks(now);
        self.protocols.note_first_release_voters();
        let council = &mut self.protocols.council;
        // A voter at this node's own address is an earlier node, which has stopped. Messages to it are dropped.
        let own = council.me().address;
        let mut messages = core::iter::from_fn(|| council.poll_message(&clocks));
        let Some(message) = messages.find(|message| message.to.address != own) else {
            return false;
        };
        let limits = council.limits_for(&clocks, &message);
        let has_state = matches!(message.body, Body::Append(Append { state: Some(_), .. }));
        let doubt = council.doubt_to_hand_on();
        let check = match &message.body {
            Body::Append(append) => council.check_beside_append(now, message.to.id, append),
            _ => None,
        };
        let predecessor = council.predecessor_to_tell().filter(|_| has_state);
        if has_state {
            self.hand_on_refuting_news(now, message.to.address);
        }
        self.protocols.swim.start_datagram(&message.to.address, out)
            && codec::encode(&message, &mut out.builder)
            && (limits == VoterLimits::NONE
                || leader::encode_voter_limits(limits, &mut out.builder))
            && predecessor.is_none_or(|it| leader::encode_predecessor(&it, &mut out.builder))
            && check.is_none_or(|it| leader::encode_claim_check(&it, &mut out.builder))
            && doubt.is_none_or(|it| leader::encode_ended(&it.told(now, 0), &mut out.builder))
    }

    fn encode_answer(&mut self, now: Instant, out: &mut Outgoing<'_>) -> bool {
        if self.answers.is_empty() {
            return false;
        }
        let clocks = self.protocols.clocks(now);
        let next = self.answers.poll_answer(&mut self.protocols.council, &clocks);
        let Some(DueAnswer { to, token, answer, version }) = next else { return false };
        // With the answer "done", the announcement says that this leader has not read the founding claim yet.
        let adds = answer.outcome == Outcome::NotLeader || self.end_check_since().is_some();
        let added =
            if adds { self.announcements.prepare_answer(&self.protocols, now, to) } else { None };
        self.protocols.swim.start_datagram(&to, out)
            && added.is_none_or(|it| leader::encode_beacon(&it, &mut out.builder))
            && leader::encode_answer(token, &answer, &mut out.builder)
            && version.is_none_or(|it| leader::encode_change_from(it, &mut out.builder))
    }
}
