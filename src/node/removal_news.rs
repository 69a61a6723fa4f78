//! A node that leads takes part in no inquiry. So a member tells it directly that the founding claim was removed. The
//! leader then tells the voters, which answer with their clocks. Section 2.16 of `docs/wire.md` has the rules.

use super::announcements::Announcements;
use super::claim_checks::ClaimChecks;
use super::protocols::Protocols;
use crate::council::Role;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// The news goes out this many times, because datagrams may be lost.
const ROUNDS: u8 = 4;
const INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct RemovalNews {
    rounds_left: u8,
    next_at: Instant,
    /// How many receivers the present round has had.
    sent: usize,
}

impl RemovalNews {
    pub(super) const NONE: Self = Self { rounds_left: 0, next_at: Instant::ZERO, sent: 0 };

    pub(super) const fn begin(&mut self, now: Instant) {
        *self = Self { rounds_left: ROUNDS, next_at: now, sent: 0 };
    }

    pub(super) const fn poll_timeout(&self) -> Instant {
        if self.rounds_left > 0 { self.next_at } else { Instant::FAR_FUTURE }
    }

    /// Encodes the next datagram; returns `false` if none is due.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcements: &Announcements,
        now: Instant,
        claim_checks: &ClaimChecks,
        out: &mut Outgoing<'_>,
    ) -> bool {
        if now < self.poll_timeout() {
            return false;
        }
        let council = &protocols.council;
        let to = if council.inquires_since().is_some() && !council.only_answers() {
            // The rounds of the inquiry carry the news.
            None
        } else if council.role() == Role::Leader {
            council.peers().nth(self.sent).map(|peer| peer.voter.address)
        } else {
            let known = announcements.known_leader(protocols, now);
            known.map(|(leader, _)| leader).filter(|_| self.sent == 0)
        };
        let Some(to) = to else {
            *self = Self { rounds_left: self.rounds_left - 1, next_at: now + INTERVAL, sent: 0 };
            return false;
        };
        self.sent += 1;
        // The mark may replace the council of the receiver, which then must not rise.
        let news =
            claim_checks.readings.of_removal(council).told_in(now, council.removal_news(now));
        protocols.swim.start_datagram(&to, out) && leader::encode_inquiry(&news, &mut out.builder)
    }
}
