//! A leader names the predecessor with each version. But it may know none: it runs the first release, or has got its
//! vote from a node that does. So each member that knows the predecessor also tells the voters, and new members,
//! which may get a vote later. Section 1.9 of `docs/wire.md` has the rules.

use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{Announcement, Version};
use crate::member::Member;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// Each receiver is told in this many rounds. One that has just started may not accept the first datagram.
const ROUNDS: u8 = 2;

/// A member waits at least this long before a round.
const DELAY: Duration = Duration::from_secs(1);

/// It adds up to this many milliseconds, depending on its id, so that a receiver gets no burst.
const JITTER_MS: u64 = 2_000;

/// The time between two datagrams of a round.
const PAUSE: Duration = Duration::from_millis(5);

#[derive(Debug)]
pub(super) struct PredecessorNews<const N: usize> {
    /// The version in the last announcement that this node has seen.
    version: Version,
    /// When the next datagram is due; [`Instant::ZERO`] = all receivers have been told.
    due_at: Instant,
    /// The slot in the member table where the search for the next receiver begins.
    next_slot: usize,
    /// For each slot, in how many more rounds its member is told.
    rounds_left: [u8; N],
}

impl<const N: usize> PredecessorNews<N> {
    pub(super) const NONE: Self =
        Self { version: Version::ZERO, due_at: Instant::ZERO, next_slot: 0, rounds_left: [0; N] };

    /// Leaves `rounds_left` alone, so that it needs no memory before its first use. A needless datagram is harmless.
    pub(super) const fn init(&mut self) {
        (self.version, self.due_at, self.next_slot) = (Version::ZERO, Instant::ZERO, 0);
    }

    /// This `member` may not know the predecessor: it may have started just now, or have got a vote.
    pub(super) fn note_member(&mut self, protocols: &Protocols<N>, now: Instant, member: Address) {
        if protocols.council.predecessor_to_tell().is_some()
            && member != protocols.own_address()
            && let Some(slot) = protocols.swim.slot_of(member)
            && let Some(rounds_left) = self.rounds_left.get_mut(slot)
        {
            *rounds_left = ROUNDS;
            if self.due_at == Instant::ZERO {
                self.due_at = after_delay(protocols, now);
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.due_at == Instant::ZERO { Instant::FAR_FUTURE } else { self.due_at }
    }

    /// The next receiver of the present round. If there is none, the round ends.
    fn next_receiver(&mut self, protocols: &Protocols<N>, now: Instant) -> Option<Address> {
        let waits = |(slot, _): &(usize, Member<'_>)| self.rounds_left.get(*slot) > Some(&0);
        let Some((slot, member)) = protocols.swim.members(self.next_slot).find(waits) else {
            let has_more = protocols.swim.members(0).any(|it| waits(&it));
            self.due_at = if has_more { after_delay(protocols, now) } else { Instant::ZERO };
            self.next_slot = 0;
            return None;
        };
        *self.rounds_left.get_mut(slot)? -= 1;
        (self.next_slot, self.due_at) = (slot + 1, now + PAUSE);
        Some(member.address)
    }

    /// Encodes the next datagram; returns `false` if none is due. `announcement` names the voters.
    pub(super) fn encode_next(
        &mut self,
        protocols: &mut Protocols<N>,
        announcement: &Announcement,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let Some(predecessor) = protocols.council.predecessor_to_tell() else { return false };
        if core::mem::replace(&mut self.version, announcement.id) != announcement.id {
            announcement.addresses.iter().for_each(|it| self.note_member(protocols, now, *it));
        }
        // A node that leaves may be the last one that knows the predecessor.
        let is_due =
            self.due_at != Instant::ZERO && (self.due_at <= now || protocols.swim.is_leaving());
        is_due
            && self.next_receiver(protocols, now).is_some_and(|to| {
                protocols.swim.start_datagram(&to, out)
                    && leader::encode_predecessor(&predecessor, &mut out.builder)
            })
    }
}

fn after_delay<const N: usize>(protocols: &Protocols<N>, now: Instant) -> Instant {
    now + DELAY + Duration::from_millis(protocols.council.me().id % JITTER_MS)
}
