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
    /// When the voters have to be told; [`Instant::ZERO`] = they have been.
    due_at: Instant,
    /// How many of them have been told since then.
    sent: u8,
    /// The members without a vote that have to be told, and when. The earliest one is first.
    newcomers: Vec<(Instant, Address), COUNCIL_PEERS>,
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
            (self.due_at, self.sent) = (after_delay(council, now), 0);
        } else {
            // If the list is full, this node leaves the new member to others, which get its details, too.
            let _ = self.newcomers.push((after_delay(council, now), member));
        }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let voters = if self.due_at == Instant::ZERO { Instant::FAR_FUTURE } else { self.due_at };
        self.newcomers.first().map_or(voters, |(due_at, _)| voters.min(*due_at))
    }

    /// The next node that has to be told by this `time`.
    fn next_receiver(
        &mut self,
        voters: &[Address],
        own: Address,
        time: Instant,
    ) -> Option<Address> {
        if self.due_at != Instant::ZERO && self.due_at <= time {
            if let Some(voter) = voters.iter().filter(|it| **it != own).nth(self.sent.into()) {
                self.sent += 1;
                return Some(*voter);
            }
            self.due_at = Instant::ZERO;
        }
        let is_due = self.newcomers.first().is_some_and(|(due_at, _)| *due_at <= time);
        is_due.then(|| self.newcomers.remove(0).1)
    }

    /// Encodes the next datagram; returns `false` if none is due. `announcement` names the voters.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        announcement: &Announcement,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let council = &protocols.council;
        let Some(predecessor) = council.predecessor_to_tell() else { return false };
        if self.version != announcement.id {
            (self.version, self.due_at, self.sent) =
                (announcement.id, after_delay(council, now), 0);
        }
        // A node that leaves may be the last one that knows the predecessor.
        let time = if protocols.swim.is_leaving() { Instant::FAR_FUTURE } else { now };
        self.next_receiver(&announcement.addresses, protocols.own_address(), time).is_some_and(
            |to| {
                protocols.swim.start_datagram(&to, out)
                    && leader::encode_predecessor(&predecessor, &mut out.builder)
            },
        )
    }
}

fn after_delay(council: &Council, now: Instant) -> Instant {
    now + DELAY + Duration::from_millis(council.me().id % JITTER_MS)
}
