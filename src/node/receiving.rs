//! Passes each section of a received datagram to the part of the node that handles it.

use super::announcements::{SentRemarks, is_dismissal};
use super::voters::note_if_unchosen;
use super::{Node, founding};
use crate::address::Address;
use crate::council::{
    Announcement, Append, Body, Exit, FormerCouncil, Inquiry, KnownConstants, Refused, Role,
    SentRequest, VersionedAnswer, VoterLimits,
};
use crate::event::Event;
use crate::member::{FromMember, Receiver, Swim};
use crate::reject::Reject;
use crate::time::Instant;
use crate::wire::{PartSection, Received, Token, council as codec, kind};

impl<const N: usize> Receiver<N> for Node<N> {
    fn swim(&mut self) -> &mut Swim<N> {
        &mut self.protocols.swim
    }

    fn handle_received(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'_>,
    ) -> Result<(), Reject> {
        self.receive_datagram(now, from, received).map(drop)
    }

    fn handle_unreadable(&mut self, now: Instant, from: Address, bytes: &[u8]) {
        self.answer_rejected(now, from, bytes, Reject::Checksum);
    }
}

impl<const N: usize> Node<N> {
    /// Handles one datagram. Returns the datagram if it comes from a member, and has sections for other parts than
    /// membership.
    pub(super) fn receive_datagram<'a>(
        &mut self,
        now: Instant,
        from: Address,
        received: Received<'a>,
    ) -> Result<Option<FromMember<'a>>, Reject> {
        self.now = now;
        self.receive_key_notice(now, from, &received)?;
        let bytes = received.bytes;
        let received = self.protocols.swim.receive_datagram(now, from, received);
        // The sender of a rejected datagram may get a challenge, too.
        self.protocols.note_unverified(now);
        let received = received.inspect_err(|why| self.answer_rejected(now, from, bytes, *why))?;
        self.handle_introduction(now);
        self.handle_stop(now);
        self.handle_leaving_voters(now);
        self.protocols.links.handle_answers(
            &mut self.protocols.council,
            &mut self.protocols.swim,
            now,
        );
        let Some(received) = received else { return Ok(None) };
        for section in received.sections.of_part(codec::SECTION_TYPES) {
            if !self.handle_section(now, &received, &section) {
                self.refused_sections = self.refused_sections.wrapping_add(1);
            }
        }
        self.follow_council(now);
        Ok(Some(received))
    }

    /// Returns `false` if the section is malformed or refused.
    fn handle_section(
        &mut self,
        now: Instant,
        received: &FromMember<'_>,
        section: &PartSection<'_>,
    ) -> bool {
        let from = received.sender;
        let beside = |kind| received.sections.of_part(kind..=kind).next();
        // `Some(None)` = the version is malformed, and so is the request or the answer beside it.
        let version = || beside(kind::CHANGE_FROM).map(|section| section.change_from());
        match section.kind() {
            kind::ASK | kind::ANSWER if version() == Some(None) => false,
            kind::BEACON => {
                let Some(announcement) = section.beacon() else { return false };
                let (council, cluster) = (&self.protocols.council, announcement.cluster);
                let check = beside(kind::CLAIM_CHECK).and_then(|it| it.claim_check());
                let sent = SentRemarks::of(cluster, check);
                if sent.remarks.is_bound {
                    self.announcements.note_bound(council, cluster);
                }
                let has_old_origin = sent.remarks.has_old_origin;
                self.end_news.note_announcement(council, now, from, &announcement, has_old_origin);
                let added = beside(kind::CONSTANTS).and_then(|it| it.known_constants());
                self.handle_announcement(now, from, announcement.clone(), added);
                self.announcements.handle_remarks(&self.protocols, now, from, &announcement, sent);
                true
            }
            // The code for `BEACON` uses this section.
            kind::CONSTANTS => section.known_constants().is_some(),
            kind::ASK => {
                let Some((token, kind)) = section.ask() else { return false };
                let request = SentRequest { kind, read: version().flatten() };
                let clocks = self.protocols.clocks(now);
                self.answers.handle_request(
                    &mut self.protocols.council,
                    &clocks,
                    from,
                    token,
                    request,
                );
                true
            }
            // The code for `ASK` and `ANSWER` uses this section.
            kind::CHANGE_FROM => section.change_from().is_some(),
            kind::ANSWER => {
                let Some((token, answer)) = section.answer() else { return false };
                // The announcement comes first, so this node has handled it already.
                let added = beside(kind::BEACON).and_then(|section| section.beacon());
                let is_confirmed = added.is_some_and(|it| self.announcements.handle_added(&it));
                // A leader of the first release tells no version.
                let version = version().flatten().unwrap_or_default();
                self.handle_answer(
                    now,
                    (from, token),
                    VersionedAnswer { answer, version },
                    is_confirmed,
                );
                true
            }
            kind::INQUIRY => {
                section.inquiry().is_some_and(|told| self.handle_inquiry(now, from, &told))
            }
            kind::ENDED => section.ended().map(|told| self.handle_ended(now, told)).is_some(),
            kind::CLAIM_CHECK => {
                section.claim_check().map(|it| self.handle_claim_check(now, from, it)).is_some()
            }
            // The code for messages uses this section.
            kind::VOTER_LIMITS => section.voter_limits().is_some(),
            kind::PREDECESSOR => {
                section.predecessor().map(|it| self.note_predecessor(it)).is_some()
            }
            _ => {
                // Malformed limits make the message malformed.
                beside(kind::VOTER_LIMITS)
                    .map_or(Some(VoterLimits::NONE), |it| it.voter_limits())
                    .is_some_and(|limits| self.handle_message(now, from, section, limits))
            }
        }
    }

    /// Returns `false` if the section is refused.
    fn handle_inquiry(&mut self, now: Instant, from: Address, told: &Inquiry) -> bool {
        self.end_news.note_voter(&self.protocols.council, now, from, told.cluster);
        let is_accepted = self.inquiry_rounds.handle_inquiry(&mut self.protocols, now, from, told);
        if is_accepted {
            self.protocols.update_least_term(now);
            if self.protocols.council.handle_removal(now, told) {
                self.removal_news.begin(now);
            }
            self.handle_told_claim(now, from, told);
        }
        is_accepted
    }

    /// `added` = the constants in the same datagram.
    pub(super) fn handle_announcement(
        &mut self,
        now: Instant,
        from: Address,
        announcement: Announcement,
        added: Option<KnownConstants>,
    ) {
        let cluster = announcement.cluster;
        let Self { protocols, announcements, reports, .. } = self;
        if is_dismissal(&announcement) {
            // The sender can change over now.
            return announcements.send_announcement_to(from);
        }
        announcements.dismiss_if_ended(protocols, now, from, cluster);
        let (before, had_vote) =
            (protocols.council.as_inferred_end(), protocols.council.has_vote());
        announcements.handle_announcement(protocols, reports, now, from, announcement, added);
        let council = &mut protocols.council;
        // After a merge, a voter must not tell the other ones of an end. They follow when they reach this council.
        let has_merged = had_vote && announcements.may_former_locks_last(now);
        if before.cluster != 0
            && !has_merged
            && !council.has_claimant(before.cluster)
            && council.former_council(before.cluster).is_none()
        {
            council.note_former(FormerCouncil { ended: before, exit: Exit::ChangedOver }, false);
        }
        // A founder does this in its tasks. With a claim, the store decides whether a remembered council is lost.
        let is_bystander = matches!(self.tasks.founders, founding::Founders::None)
            && protocols.council.record().cluster == 0;
        if is_bystander
            && !protocols.council.checks_end()
            && !announcements.leaves_memory_to_claim(&protocols.council)
        {
            announcements.adopt_memory(protocols, now);
        }
        if let Some(told) = added {
            announcements.handle_constants(protocols, now, (from, cluster), told);
        }
    }

    /// `is_confirmed` = the announcement of the known leader has come with the answer.
    pub(super) fn handle_answer(
        &mut self,
        now: Instant,
        (from, token): (Address, Token),
        versioned: VersionedAnswer,
        is_confirmed: bool,
    ) {
        let answer = versioned.answer;
        let Self { protocols, announcements, .. } = self;
        let leads =
            announcements.handle_answer(protocols, now, (from, token), &answer, is_confirmed);
        let council = &mut protocols.council;
        let latest = announcements.latest();
        let is_own_leader = (latest.cluster, latest.id.term)
            == (council.record().cluster, answer.term)
            && latest.leader() == Some(from);
        if leads && is_own_leader {
            council.note_confirmed_lease(announcements.asked_at());
            announcements.handle_answered_constants(protocols, now, from, answer.constants);
        }
        // A leader that still needs the founding claim adds its announcement.
        if leads && !is_confirmed && self.needs_lease_as_sign(now) {
            self.end_news.renew(&self.protocols, now, self.announcements.asked_at());
        }
        let next_token = self.protocols.swim.draw_token();
        if self.requests.handle_answer(now, from, token, versioned, next_token) && !is_confirmed {
            self.announcements.note_not_leading(now, from);
        }
    }

    /// Returns `false` if the message is malformed or refused.
    fn handle_message(
        &mut self,
        now: Instant,
        from: Address,
        section: &PartSection<'_>,
        limits: VoterLimits,
    ) -> bool {
        let own = self.protocols.own_address();
        let Some(message) = section.decode(from, own) else { return false };
        if self.announcements.note_pre_voted(&self.protocols, &message) {
            return true;
        }
        self.announcements.dismiss_if_ended(&self.protocols, now, from, message.cluster);
        self.protocols.follow_sender(now, &message);
        let clocks = self.protocols.clocks(now);
        let council = &self.protocols.council;
        let is_heartbeat =
            matches!(message.body, Body::Append(_)) && message.to.id == council.me().id;
        let is_exiting = || self.may_stop() || self.protocols.swim.status().leaving;
        if is_heartbeat && !council.has_vote() && is_exiting() {
            // The process is about to exit, and waits for no successor any more. So it must not get a vote now.
            return true;
        }
        let has_forgotten = council.checks_end()
            && council.ended().is_some()
            && self.announcements.is_ended_by_claim(message.cluster, message.term);
        if is_heartbeat
            && (has_forgotten || council.doubts_until().is_some())
            && self.protocols.swim.runs_first_release(from)
        {
            // A leader of the first release knows of no end. It would go on leading, or give this node its vote back.
            return true;
        }
        if is_heartbeat
            && council.has_council()
            && council.is_replaced_by(message.cluster, message.term)
        {
            // This node gets a new id, and the message is for the old one. The leader sends another message when it
            // has learned the new id.
            self.protocols.switch_council(&clocks, message.cluster, message.term);
            return true;
        }
        self.protocols.council.set_unsaved_for(self.reports.unsaved_for(now));
        self.protocols.note_first_release_voters();
        self.protocols.note_dead_voters();
        self.protocols.council.note_announced_promise(now, self.announcements.latest());
        if self.protocols.swim.runs_first_release(from) {
            self.protocols.council.inquire_for_old_candidate(&clocks, &message);
            if self.protocols.council.inquires_for_old_candidate() {
                self.announcements.follow_successor(&mut self.protocols, now);
            }
            self.claim_checks.note_old_sender(&self.protocols.council, &message);
        }
        let handled = self.protocols.council.handle_message_with(&clocks, &message, limits);
        if matches!(message.body, Body::Append(Append { state: Some(_), .. })) {
            // The version may have new voters, whose releases are stored with it.
            self.protocols.note_first_release_voters();
        }
        match handled {
            Err(Refused::OtherFounders) => {
                self.reports.report(now, Event::OtherFounders { from });
            }
            // The candidate may have missed the gossip about this node's council. So this node sends the candidate an
            // announcement.
            Err(Refused::OtherCluster) if matches!(message.body, Body::PreVote { .. }) => {
                self.announcements.send_announcement_to(from);
            }
            _ => {}
        }

        if self.protocols.council.role() == Role::Candidate {
            // A leader that stops may be back before this election ends.
            note_if_unchosen(&self.protocols, &mut self.tasks.watch.transfers);
        }
        if handled.is_ok() && self.protocols.council.is_other_voter_leaving() {
            self.tasks.schedule_soon(now);
        }
        handled.is_ok()
    }

    /// Handles the details that a member has just sent, if there are any.
    pub(super) fn handle_introduction(&mut self, now: Instant) {
        let introduced = self.protocols.swim.take_introduced();
        if let Some(member) = introduced {
            self.announcements.handle_introduction(&self.protocols, now, member);
            self.end_news.note_member(now, member);
            let council = &mut self.protocols.council;
            if council.record().state.configuration.voters().any(|it| it.address == member) {
                council.hasten_heartbeat(now);
            }
            self.predecessor_news.note_member(&self.protocols, now, member);
        }
        let is_shared = self.id_conflicts.check(&mut self.protocols, now, introduced);
        if is_shared == Some(true) {
            // The other member may be this node itself, at a former address that its machine still has. From now on,
            // the node recognises its own datagrams, so the former address stops answering.
            self.protocols.swim.advertise_always();
        }
        if let Some(is_shared) = is_shared {
            self.protocols.council.set_id_shared(&self.protocols.clocks(now), is_shared);
            self.follow_council(now);
        }
    }
}
