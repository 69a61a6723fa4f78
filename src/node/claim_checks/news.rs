//! What a member tells the voters of its last reading of the founding claim. They may be unable to read it.

use super::ClaimChecks;
use crate::council::{ClaimCheck, Council, Inquiry, NOBODY, Role, ToldClaim};
use crate::node::Node;
use crate::node::announcements::Announcements;
use crate::node::clock::Clock;
use crate::node::inquiry::encode_inquiry;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::Outgoing;

/// A member tells voters of its last reading at most this often.
const NEWS_INTERVAL: Duration = Duration::from_secs(1);

impl ClaimChecks {
    fn last_reading(&self, now: Instant, clock: &Clock) -> ToldClaim {
        let unix_secs = clock.unix_secs_at(now, self.founder_at);
        ToldClaim { founder: self.founder, read_at: self.founder_at, unix_secs }
    }

    /// The last reading. One from well before the inquiry counts only if this node knows no council that fits it: the
    /// store may have failed since.
    pub(in crate::node) fn reading_to_tell(
        &self,
        now: Instant,
        council: &Council,
        clock: &Clock,
    ) -> ToldClaim {
        let counts = council.is_recent_reading(self.read_at(now))
            || council.claimant().is_none()
            || council.is_replaced_in(self.founder)
            || council.is_of_other_council(self.founder);
        if counts && self.founder != NOBODY {
            self.last_reading(now, clock)
        } else {
            ToldClaim::NONE
        }
    }

    /// The news of the last reading that has named the council, if that has begun after `since`.
    pub(super) fn held_since(
        &self,
        now: Instant,
        since: Instant,
        council: &Council,
    ) -> Option<ClaimCheck> {
        let check = council.held_claim(now.millis_since(self.confirmed_at))?;
        self.has_confirmed(check.cluster, since).then_some(check)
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
        } else if now >= self.tells_at && council.warns_leader_of(self.founder, term) {
            // The leader is the first of these voters. A voter warns only the leader.
            let voters = &announcements.latest().addresses;
            let next = voters.get(usize::from(self.warned)).filter(|_| !council.has_vote());
            self.warned =
                if usize::from(self.warned) + 1 < voters.len() { self.warned + 1 } else { 0 };
            self.tells_at = now + NEWS_INTERVAL;
            (*next.unwrap_or(&leader), self.last_reading(now, &protocols.clock))
        } else {
            return false;
        };
        let own = Inquiry::without_news(council.record().cluster, council.me().id);
        encode_inquiry(protocols, to, &told.told_in(now, own), out)
    }
}

impl<const N: usize> Node<N> {
    /// Tells the voters of a reading that has named the council, if that is due.
    pub(in crate::node) fn share_held_claim(&mut self, now: Instant) {
        let (Protocols { council, swim, .. }, checks) = (&self.protocols, &mut self.claim_checks);
        if checks.shares_left == 0 || now < checks.tells_at {
            return;
        }
        (checks.shares_left, checks.tells_at) = (checks.shares_left - 1, now + NEWS_INTERVAL);
        let Some(check) = checks.held_since(now, Instant::ZERO, council) else { return };
        let others =
            self.announcements.latest().addresses.iter().filter(|it| **it != council.me().address);
        for slot in others.filter_map(|it| swim.slot_of(*it)) {
            // If the list is full, the next round has room.
            let _ = checks.answers.push((slot as u16, check));
        }
    }

    /// Asks the next member for such a reading, if this voter lacks one, and that is due.
    pub(in crate::node) fn ask_for_held_claim(&mut self, now: Instant) {
        let (Protocols { council, swim, .. }, checks) = (&self.protocols, &mut self.claim_checks);
        if now >= checks.asks_at
            && let Some(question) = council.held_question(now)
            && let Some((slot, _)) = checks.next_member(swim)
        {
            checks.asks_at = now + NEWS_INTERVAL;
            // If the list is full, this member is asked in the next round.
            let _ = checks.answers.push((slot as u16, question));
        }
    }
}
