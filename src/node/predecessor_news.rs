//! A leader names the predecessor with each version. But it may know none: it runs the first release, or has got its
//! vote from a node that does. So each member that knows the predecessor also tells the voters, and new members,
//! which may get a vote later. Section 1.9 of `docs/wire.md` has the rules.

use heapless::Vec;

use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{Announcement, Council, Version};
use crate::limits::COUNCIL_PEERS;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// A member waits at least this long, so that a node that has just started accepts its datagram.
const DELAY: Duration = Duration::from_secs(1);

/// It adds up to this many milliseconds, depending on its id, so that the members send no burst.
const JITTER_MS: u64 = 2_000;

#[derive(Debug)]
pub(super) struct PredecessorNews {
    /// The version in the last announcement that this node has seen.
    version: Version,
    /// When the next nodes have to be told; [`Instant::ZERO`] = all have been.
    due_at: Instant,
    /// How many voters have been told since they have last changed.
    sent: u8,
    /// The members without a vote that have to be told.
    newcomers: Vec<Address, COUNCIL_PEERS>,
}

impl PredecessorNews {
    pub(super) const NONE: Self =
        Self { version: Version::ZERO, due_at: Instant::ZERO, sent: 0, newcomers: Vec::new() };

    /// This `member` has sent new details, so it may have started just now. `announcement` names the voters.
    pub(super) fn note_member(
        &mut self,
        council: &Council,
        announcement: &Announcement,
        now: Instant,
        member: Address,
    ) {
        if council.predecessor_to_tell().is_none() {
            return;
        }
        if announcement.addresses.contains(&member) {
            self.sent = 0;
        } else if self.newcomers.push(member).is_err() {
            // The new member sends its details to other members, too.
            return;
        }
        self.schedule(council, now);
    }

    fn schedule(&mut self, council: &Council, now: Instant) {
        self.due_at = now + DELAY + Duration::from_millis(council.me().id % JITTER_MS);
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.due_at == Instant::ZERO { Instant::FAR_FUTURE } else { self.due_at }
    }

    /// Encodes the next datagram; returns `false` if none is due. `announcement` names the voters.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcement: &Announcement,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let predecessor = protocols.council.predecessor_to_tell();
        if predecessor.is_some() && self.version != announcement.id {
            (self.version, self.sent) = (announcement.id, 0);
            self.schedule(&protocols.council, now);
        }
        if now < self.poll_timeout() {
            return false;
        }
        let own = protocols.own_address();
        let voter = announcement.addresses.iter().filter(|it| **it != own).nth(self.sent.into());
        let to = voter.copied().or_else(|| self.newcomers.pop());
        let Some((to, predecessor)) = to.zip(predecessor) else {
            self.due_at = Instant::ZERO;
            return false;
        };
        self.sent += u8::from(voter.is_some());
        protocols.swim.start_datagram(&to, out)
            && leader::encode_predecessor(&predecessor, &mut out.builder)
    }
}
