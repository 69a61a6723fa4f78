//! What a member tells the voters of its last reading of the founding claim. They may be unable to read it.

use super::ClaimChecks;
use crate::address::Address;
use crate::council::{ClaimCheck, Council, Inquiry, Role, ToldClaim};
use crate::node::Node;
use crate::node::announcements::Announcements;
use crate::node::inquiry::encode_inquiry;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::Outgoing;

/// A member tells voters of its last reading at most this often.
pub(super) const NEWS_INTERVAL: Duration = Duration::from_secs(1);

/// After its start, a node asks the voters for this long for a reading that has named the council.
const ASKING_TIME: Duration = Duration::from_secs(30);

/// After that time, it asks this often while it lacks the first founder.
const LATE_ASKING_INTERVAL: Duration = Duration::from_secs(5);

impl ClaimChecks {
    /// Whether this member still has to tell of a founder without a mark that does not fit the cluster id. The first
    /// release may have made that claim for this council. Voters that have read another one know better.
    fn has_unknown_founder(&self, council: &Council) -> bool {
        self.warnings_left > 0
            && !council.is_marked(self.readings.founder)
            && council.council_of_other_founder(self.readings.founder, true).is_some()
    }

    /// Warns the voters in turn if the last reading has shown another council, or passes such a warning on. The leader
    /// may have begun to lead without a reading, and the store may have failed since. Returns `false` if none is due.
    pub(in crate::node) fn encode_warning<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let is_leader = protocols.council.role() == Role::Leader;
        let Some((leader, term)) =
            announcements.known_leader(protocols, now).filter(|_| !is_leader)
        else {
            return false;
        };
        let council = &mut protocols.council;
        let (to, told) = if let Some(told) = council.take_told_claim() {
            (leader, told)
        } else if now >= self.tells_at
            && (council.warns_leader_of(self.readings.founder, term)
                || self.has_unknown_founder(council))
            && let Some(told) = self.readings.last(council)
        {
            // The leader is the first of these voters. A voter warns only the leader.
            let voters = &announcements.latest().addresses;
            let next = voters.get(usize::from(self.warned)).filter(|_| !council.has_vote());
            self.warned =
                if usize::from(self.warned) + 1 < voters.len() { self.warned + 1 } else { 0 };
            self.tells_at = now + NEWS_INTERVAL;
            self.warnings_left = self.warnings_left.saturating_sub(1);
            (*next.unwrap_or(&leader), told)
        } else {
            return false;
        };
        encode_reading(protocols, now, to, told, out)
    }
}

/// Encodes a datagram that only tells of this reading.
pub(super) fn encode_reading<const N: usize>(
    protocols: &mut Protocols<N>,
    now: Instant,
    to: Address,
    reading: ToldClaim,
    out: &mut Outgoing<'_>,
) -> bool {
    let own = Inquiry::without_news(protocols.council.record().cluster, protocols.council.me().id);
    encode_inquiry(protocols, to, &reading.told_in(now, own), out)
}

impl<const N: usize> Node<N> {
    /// Handles the reading of which a member has `told`. If it is outdated, the member learns that now: this node
    /// forgets the later reading when it restarts.
    pub(in crate::node) fn handle_told_claim(
        &mut self,
        now: Instant,
        from: Address,
        told: &Inquiry,
    ) {
        // If the date is too early, the member corrects it with its next datagram.
        let waited_since = self.protocols.may_have_waited_since(now);
        let claim = ToldClaim::of(now, waited_since.unwrap_or(now), told);
        let claim = ToldClaim { founder: self.with_mark(claim.founder), ..claim };
        if !self.is_without_leader_and_inquiry(now) {
            self.protocols.council.note_told_claim(now, claim);
        } else if self.protocols.council.may_be_ended_by(claim.founder) {
            // The clocks may have stood still while the datagram has waited.
            let aged = waited_since.map(|_| ToldClaim::inherited(claim.founder, claim.read_at));
            self.claim_checks.readings.inherit(&self.protocols.council, aged.unwrap_or(claim));
        }
        let Protocols { council, swim, .. } = &self.protocols;
        if council.may_be_ended_by(claim.founder)
            && let Some(held) = council.held_since(now, claim.read_at)
            && let Some(slot) = swim.slot_of(from)
        {
            // If the list is full, the member warns again.
            let _ = self.claim_checks.answers.push((slot as u16, held));
        }
    }

    /// Whether the mark in the last reading of the founding claim replaces the council of the known leader. Then the
    /// driver should go on reading the claim: if that mark is gone, the leader has to take greater fencing tokens.
    #[must_use]
    pub fn has_read_of_replaced_leader(&self, now: Instant) -> bool {
        let known = self.announcements.known_leader(&self.protocols, now);
        known.is_some_and(|(_, term)| {
            let (council, founder) = (&self.protocols.council, self.claim_checks.readings.founder);
            council.has_claimant(founder) && council.warns_leader_of(founder, term)
        })
    }

    /// Tells the voters of a reading that has named the council, if that is due.
    pub(in crate::node) fn share_held_claim(&mut self, now: Instant) {
        let checks = &mut self.claim_checks;
        if checks.shares_left == 0 || now < checks.tells_at {
            return;
        }
        (checks.shares_left, checks.tells_at) = (checks.shares_left - 1, now + NEWS_INTERVAL);
        if let Some(check) = self.protocols.council.held_since(now, Instant::ZERO) {
            self.send_to_voters(check);
        }
    }

    /// Asks the next member or voter for such a reading, if this node lacks one, and that is due.
    pub(in crate::node) fn ask_for_held_claim(&mut self, now: Instant) {
        if now < self.claim_checks.asks_at {
            return;
        }
        let first_founder_question = self.first_founder_question();
        let (Protocols { council, swim, clock, .. }, checks) =
            (&self.protocols, &mut self.claim_checks);
        if let Some(question) = council.held_question(now)
            && let Some((slot, _)) = checks.next_member(swim)
        {
            checks.asks_at = now + NEWS_INTERVAL;
            // If the list is full, this member is asked in the next round.
            let _ = checks.answers.push((slot as u16, question));
        } else if now.since(clock.awake_since) < ASKING_TIME
            && let Some(question) = council.first_held_question().or(first_founder_question)
        {
            checks.asks_at = now + NEWS_INTERVAL;
            self.send_to_voters(question);
        } else if let Some(question) = first_founder_question {
            checks.asks_at = now + LATE_ASKING_INTERVAL;
            self.send_to_voters(question);
        }
    }

    /// This leader sends a version to the node at the address `to`, which may be a new voter.
    pub(in crate::node) fn hand_on_refuting_news(&mut self, now: Instant, to: Address) {
        let Protocols { council, swim, .. } = &self.protocols;
        let Some(slot) = swim.slot_of(to) else { return };
        for check in council.refuting_news(now).chain(self.first_founder_news()) {
            // If the list is full, the next version brings the news.
            let _ = self.claim_checks.answers.push((slot as u16, check));
        }
    }

    fn send_to_voters(&mut self, check: ClaimCheck) {
        let Protocols { council, swim, .. } = &self.protocols;
        let others =
            self.announcements.latest().addresses.iter().filter(|it| **it != council.me().address);
        for slot in others.filter_map(|it| swim.slot_of(*it)) {
            // If the list is full, the next round has room.
            let _ = self.claim_checks.answers.push((slot as u16, check));
        }
    }
}
