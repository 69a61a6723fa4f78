//! A leader names the predecessor with each version. But it may know none: it runs the first release, or has got its
//! vote from a node that does. So each member that knows the predecessor also tells the voters. Section 1.9 of
//! `docs/wire.md` has the rules.

use super::protocols::Protocols;
use crate::council::{Announcement, Version};
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// A member waits at least this long, so that a voter that has just started accepts its datagram.
const DELAY: Duration = Duration::from_secs(1);

/// It adds up to this many milliseconds, depending on its id, so that the members send no burst.
const JITTER_MS: u64 = 2_000;

#[derive(Debug)]
pub(super) struct PredecessorNews {
    /// The version in the last announcement that this node has seen.
    version: Version,
    /// When the voters have to be told; [`Instant::ZERO`] = they have been.
    due_at: Instant,
    /// How many of them have been told since then.
    sent: u8,
}

impl PredecessorNews {
    pub(super) const NONE: Self = Self { version: Version::ZERO, due_at: Instant::ZERO, sent: 0 };

    /// The voters may have changed, or one has restarted.
    pub(super) fn begin<const N: usize>(&mut self, protocols: &Protocols<N>, now: Instant) {
        let council = &protocols.council;
        if council.predecessor_to_tell().is_some() {
            self.due_at = now + DELAY + Duration::from_millis(council.me().id % JITTER_MS);
            self.sent = 0;
        }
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
            self.version = announcement.id;
            self.begin(protocols, now);
        }
        if now < self.poll_timeout() {
            return false;
        }
        let own = protocols.own_address();
        let to = announcement.addresses.iter().filter(|it| **it != own).nth(self.sent.into());
        let Some((to, predecessor)) = to.zip(predecessor) else {
            self.due_at = Instant::ZERO;
            return false;
        };
        self.sent += 1;
        protocols.swim.start_datagram(to, out)
            && leader::encode_predecessor(&predecessor, &mut out.builder)
    }
}
