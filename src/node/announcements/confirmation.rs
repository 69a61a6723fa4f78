//! A node that gets no heartbeats knows the leader only from an announcement, and may miss the next one. So it asks for
//! a *confirmation* when it has a reason for doubt. It stops naming the leader if it gets none.

use super::{Announcements, own_memory};
use crate::address::Address;
use crate::council::{Announcement, Answered, Council, LeaderRequest, Outcome, Rule, Version};
use crate::member::Member;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, Token, leader};

/// After a confirmation, a node waits this long before it asks again.
const INTERVAL: Duration = Duration::from_secs(10);

/// A node that names no leader asks this often, because the leader may have got another lease.
const OVER_INTERVAL: Duration = Duration::from_secs(2);

/// Both intervals are at least this long for each live member, so that the leader gets few questions.
const INTERVAL_PER_MEMBER: Duration = Duration::from_millis(20);

/// Without an answer, a node asks the next voter after this time. That is just less than the default protocol period,
/// after which the node has a timeout.
const RETRY_INTERVAL: Duration = Duration::from_millis(900);

/// A node stops naming the leader after this many questions without a confirmation.
const ATTEMPTS: u8 = 10;

/// A voter asks at most this many witnesses at once. The other members are many, so each of them asks fewer.
const WITNESSES_OF_VOTER: u8 = 64;
const WITNESSES: u8 = 4;

#[derive(Debug)]
pub(super) struct Confirmation {
    token: Token,
    asked_at: Instant,
    is_due: bool,
    /// How many questions this node has sent since the last confirmation, or the last answer of the leader.
    unanswered: u8,
    /// The same since a voter of the first release has last shown that it hears the leader.
    unrefused: u8,
    /// The position of the voter that gets the next question. The leader has position 0, and the *witnesses* come last:
    /// members without a vote, which may have asked the leader itself.
    next_voter: u8,
    /// The slot in the member table where the search for the next witness begins.
    next_witness: u16,
    /// How many more witnesses get the present question.
    witnesses_left: u8,
    /// Until when this node is a witness: the leader has confirmed itself to it.
    witnesses_until: Instant,
    /// Until when this node names no leader, because the elected node doubts an end.
    in_doubt_until: Instant,
    /// The leader has answered "not me", or a member has said that its leadership is over.
    is_denied: bool,
    /// A member has answered that the leadership is over, so such a voter shows nothing.
    is_refuted: bool,
}

impl Confirmation {
    pub(super) const NONE: Self = Self {
        token: Token([0; 4]),
        asked_at: Instant::ZERO,
        is_due: false,
        unanswered: 0,
        unrefused: 0,
        next_voter: 0,
        next_witness: 0,
        witnesses_left: 0,
        witnesses_until: Instant::ZERO,
        in_doubt_until: Instant::ZERO,
        is_denied: false,
        is_refuted: false,
    };

    pub(super) const fn has_expired(&self) -> bool {
        self.unanswered > ATTEMPTS && (self.is_refuted || self.unrefused > ATTEMPTS)
    }

    pub(super) const fn is_unanswered(&self) -> bool {
        self.unanswered > 0
    }

    /// A [voter of the first release](super::old_voters) has refused a pre-vote because it hears the leader.
    pub(super) const fn note_refusal(&mut self) {
        self.unrefused = 0;
    }

    pub(super) const fn note_denial(&mut self) {
        self.is_denied = true;
    }

    /// The leader has shown that it leads, or another one was announced.
    pub(super) const fn reset(&mut self) {
        (self.unanswered, self.next_voter, self.is_denied) = (0, 0, false);
        (self.unrefused, self.is_refuted) = (0, false);
    }

    /// The next live member that is none of these `voters`, and does not run the first release. Returns `None`
    /// when enough of them have the present question, or at the end of the member table.
    fn poll_witness<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        voters: &[Address],
    ) -> Option<Address> {
        let swim = &protocols.swim;
        let is_witness = |(_, it): &(usize, Member<'_>)| {
            !it.own
                && it.is_live()
                && !voters.contains(&it.address)
                && !swim.runs_first_release(it.address)
        };
        self.witnesses_left = self.witnesses_left.checked_sub(1)?;
        let mut witnesses = swim.members(self.next_witness.into()).filter(is_witness);
        let next = witnesses.next();
        self.next_witness = witnesses.next().map_or(0, |(slot, _)| slot as u16);
        if self.next_witness == 0 {
            self.witnesses_left = 0;
        }
        next.map(|(_, member)| member.address)
    }

    /// Another member has announced a new leader. If the last one was in doubt, this node asks the new one, too.
    pub(super) fn start_again(&mut self) {
        (self.unanswered, self.next_voter) = (self.unanswered.min(1), 0);
        (self.unrefused, self.is_refuted, self.witnesses_until) = (0, false, Instant::ZERO);
    }
}

/// An interval between questions, made longer in a large cluster.
fn scaled<const N: usize>(interval: Duration, protocols: &Protocols<N>) -> Duration {
    interval.max(INTERVAL_PER_MEMBER.times(protocols.swim.live_count()))
}

impl Announcements {
    /// Encodes the question whether the announced leader still leads; returns `false` if none is due.
    /// `is_needed` = this node needs the answer, even if it has no doubt.
    pub(in crate::node) fn encode_question<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        is_needed: bool,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let voter = self.poll_voter(protocols, now, is_needed);
        let Self { confirmation, latest, .. } = self;
        let request = LeaderRequest::Confirm { for_ms: 0 };
        voter.or_else(|| confirmation.poll_witness(protocols, &latest.addresses)).is_some_and(
            |to| {
                to != protocols.own_address()
                    && protocols.swim.start_datagram(&to, out)
                    && leader::encode_ask(confirmation.token, &request, &mut out.builder)
            },
        )
    }

    /// Begins the next question if it is due. Returns the voter that gets it; `None` if the witnesses do.
    fn poll_voter<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        is_needed: bool,
    ) -> Option<Address> {
        let is_due = (core::mem::take(&mut self.confirmation.is_due) || is_needed)
            && now >= self.confirmation.asked_at + RETRY_INTERVAL
            && self.live_leader(protocols).is_some();
        if !is_due {
            return None;
        }
        let (confirmation, voters) = (&mut self.confirmation, &self.latest.addresses);
        // Voters of the first release confirm no leader.
        let positions = voters.len() + usize::from(protocols.swim.has_first_release_member());
        let at = usize::from(confirmation.next_voter) % positions.max(1);
        // The answer to an earlier question may still come.
        if confirmation.unanswered == 0 {
            confirmation.token = protocols.swim.draw_token();
        }
        confirmation.asked_at = now;
        confirmation.unanswered = confirmation.unanswered.saturating_add(1);
        confirmation.unrefused = confirmation.unrefused.saturating_add(1);
        confirmation.next_voter = at as u8 + 1;
        if at == voters.len() {
            confirmation.witnesses_left =
                if protocols.council.has_vote() { WITNESSES_OF_VOTER } else { WITNESSES };
        }
        voters.get(at).copied()
    }

    /// Checks whether this node has a reason to ask.
    pub(in crate::node) fn handle_timeout<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
    ) {
        let Protocols { council, swim, clock, .. } = protocols;
        let Confirmation { asked_at, unanswered, is_denied, .. } = self.confirmation;
        let has_waited = |interval| now >= asked_at + scaled(interval, protocols);
        // Members of the first release do not pass on that a leadership is over.
        let may_have_missed_news = swim.has_first_release_member()
            || swim.missed_ack_at().max(clock.awake_since) > asked_at.max(self.term_known_at);
        let is_due = if self.is_leadership_over || self.confirmation.has_expired() {
            has_waited(OVER_INTERVAL)
        } else {
            unanswered > 0
                || is_denied && has_waited(OVER_INTERVAL)
                || may_have_missed_news && has_waited(INTERVAL)
        };
        // A voter may have missed that a leader of the first release has got another lease.
        let may_have_missed_lease = self.is_leadership_over && self.has_old_leader(protocols);
        self.confirmation.is_due = is_due
            && (self.relies_on_announcement(council, now) || may_have_missed_lease)
            && (council.follows(Rule::RetractLeadership) || self.has_old_leader(protocols));
    }

    /// This node is about to answer a request. Returns the announcement that it adds: as a confirmation if it hears the
    /// leader or is a witness, and one without a leader if it knows that the leadership is over. Otherwise, a node
    /// without a vote sends its announcement separately, because it may be news for the member.
    pub(in crate::node) fn prepare_answer<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        member: Address,
    ) -> Option<Announcement> {
        let Protocols { council, swim, .. } = protocols;
        let heard = super::heard_leader(protocols, now);
        let is_witness = now < self.confirmation.witnesses_until && self.knows_leader(council);
        if is_witness || heard.is_some_and(|(_, term)| term == self.latest.id.term) {
            return Some(self.latest.clone());
        }
        // Only a voter may rely on refused pre-votes instead.
        let is_voter = self.latest.addresses.contains(&member) && !swim.runs_first_release(member);
        if self.is_leadership_over && heard.is_none() && is_voter && swim.has_first_release_member()
        {
            let mut own = own_memory(protocols);
            if !self.latest.addresses.contains(&protocols.own_address()) {
                // The record of a member without a vote may have an earlier term.
                own.id = Version { term: self.latest.id.term, seq: 0 };
            }
            return Some(own).filter(|it| it.cluster == self.latest.cluster);
        }
        if !council.has_vote() && self.knows_leader(council) {
            self.send_announcement_to(member);
        }
        None
    }

    /// The elected node at the address `from` has said that it doubts an end. That counts `until` this instant, unless
    /// this node knows another leader.
    pub(in crate::node) fn note_doubting_leader(
        &mut self,
        council: &Council,
        from: Address,
        until: Instant,
    ) {
        let heard = council.last_leader().filter(|(_, term, _)| *term > self.latest.id.term);
        if heard.map(|(leader, ..)| leader.address).or(self.latest.leader()) == Some(from) {
            self.confirmation.in_doubt_until = until;
        }
    }

    pub(in crate::node) fn is_leader_in_doubt(&self, now: Instant) -> bool {
        now < self.confirmation.in_doubt_until
    }

    /// When this node has sent its last question.
    pub(in crate::node) const fn asked_at(&self) -> Instant {
        self.confirmation.asked_at
    }

    /// Whether this node knows a leader, and has had a sign of it since its start or last pause.
    pub(in crate::node) fn has_fresh_leader<const N: usize>(
        &self,
        protocols: &Protocols<N>,
        now: Instant,
    ) -> bool {
        let Confirmation { asked_at, unanswered, is_denied, .. } = self.confirmation;
        let confirmed_at = if unanswered == 0 && !is_denied { asked_at } else { Instant::ZERO };
        // Datagrams from before a pause arrive right after it.
        let awake_since = protocols.clock.awake_since;
        let is_awake = now.since(awake_since) >= protocols.council.record().state.constants.lease();
        let is_fresh = confirmed_at.max(self.term_known_at) >= awake_since;
        is_awake
            && (super::heard_leader(protocols, now).is_some()
                || is_fresh && self.named_leader(protocols, now).is_some())
    }

    /// Handles the announcement that has come with an answer. Returns whether it confirms the leader that this node
    /// knows.
    pub(in crate::node) fn handle_added(&mut self, added: &Announcement) -> bool {
        let is_of_term =
            (added.cluster, added.id.term) == (self.latest.cluster, self.latest.id.term);
        self.confirmation.is_refuted |= is_of_term && added.leader().is_none();
        is_of_term && added.leader().is_some()
    }

    /// Handles an answer if it belongs to the last question. `is_confirmed` = [an announcement](Self::handle_added)
    /// has come with it. Returns whether the leader has answered with a valid lease.
    pub(in crate::node) fn handle_answer<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        (from, token): (Address, Token),
        answer: &Answered,
        is_confirmed: bool,
    ) -> bool {
        let leads = answer.outcome == Outcome::Done;
        if token != self.confirmation.token || leads && !self.latest.addresses.contains(&from) {
            return false;
        }
        let is_of_leader = self.latest.leader() == Some(from);
        if leads && !(is_of_leader && answer.term == self.latest.id.term) {
            // This node has missed the announcement of that term. It comes with the details.
            protocols.swim.request_details(from);
        } else if leads || is_confirmed {
            self.confirmation.reset();
            // A voter may have missed the end of the leadership for the length of a lease.
            if is_of_leader {
                self.note_leading();
                // In a cluster with members of the first release, the next question is due by then.
                self.confirmation.witnesses_until =
                    self.confirmation.asked_at + scaled(INTERVAL, protocols) + OVER_INTERVAL;
            }
        } else if is_of_leader {
            self.confirmation.witnesses_until = Instant::ZERO;
            self.confirmation.reset();
            self.confirmation.note_denial();
            self.note_not_leading(now, from);
        }
        leads
    }

    /// The announced leader has shown that it still leads.
    pub(super) const fn note_leading(&mut self) {
        self.was_wrongly_over |= self.is_leadership_over;
        self.is_leadership_over = false;
    }

    /// Whether the announced leader runs the first release. Such a leader also announces itself without a lease.
    pub(in crate::node) fn has_old_leader<const N: usize>(&self, protocols: &Protocols<N>) -> bool {
        self.latest.leader().is_some_and(|it| protocols.swim.runs_first_release(it))
    }
}
