//! Broadcasts of council announcements. A new leader announces itself to each member once, and again while it
//! [waits](super::waiting), and when the voters change. A founder repeatedly announces its intention to found a
//! council.

use super::Announcements;
use crate::council::Role;
use crate::member::Member;
use crate::node::last_voter::hides_council_from;
use crate::node::protocols::Protocols;
use crate::time::{Duration, Instant};
use crate::wire::Outgoing;

/// A new leader announces itself to this many members at a time, so that it sends no burst in a large cluster.
const BATCH: u16 = 4;
/// The time between two batches.
pub(super) const BATCH_PAUSE: Duration = Duration::from_millis(20);
/// The time between two broadcasts of the same announcement.
const REPEAT_PAUSE: Duration = Duration::from_secs(1);

/// In a large cluster, a founder announces its intention to all members in about this many batches, which take 2 s.
/// A founder that gives way to another one founds no council for 3 s. The next announcement has to reach it within this
/// time.
const FOUNDING_BATCHES: u32 = 100;

/// A broadcast to this many members takes about half a second.
const MANY_MEMBERS: u16 = 100;

#[derive(Clone, Copy, Debug)]
pub(super) struct Broadcast {
    pub(super) is_running: bool,
    /// See [`Self::prolong`].
    pub(super) is_prolonged: bool,
    /// The slot in the member table where the search for the next member begins.
    next_slot: u16,
    /// How many members still get an announcement in this batch.
    left: u16,
    next_at: Instant,
}

impl Broadcast {
    pub(super) const NONE: Self = Self {
        is_running: false,
        is_prolonged: false,
        next_slot: 0,
        left: 0,
        next_at: Instant::ZERO,
    };

    pub(super) const fn start(now: Instant) -> Self {
        Self { is_running: true, left: BATCH, next_at: now, ..Self::NONE }
    }

    /// About how long the broadcast of a leader to this many members takes.
    pub(super) fn duration(members: u32) -> Duration {
        BATCH_PAUSE.times(members / u32::from(BATCH))
    }

    /// Starts another broadcast after [`REPEAT_PAUSE`], unless one is under way.
    pub(super) fn repeat(&mut self, now: Instant) {
        if !self.is_running {
            *self = Self::start(now + REPEAT_PAUSE);
        }
    }

    /// Delays the end of a long broadcast once, so that its last receivers can answer. Returns whether it has done so.
    pub(super) const fn prolong(&mut self, until: Instant) -> bool {
        let prolongs = !self.is_prolonged && self.next_slot >= MANY_MEMBERS;
        if prolongs {
            (self.is_prolonged, self.next_at) = (true, until);
        }
        prolongs
    }

    pub(super) fn stop(&mut self) {
        self.is_running = false;
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.is_running { self.next_at } else { Instant::FAR_FUTURE }
    }

    fn advance(&mut self, now: Instant, slot: usize, batch: u16) {
        self.next_slot = slot as u16 + 1;
        self.left -= 1;
        if self.left == 0 {
            (self.left, self.next_at) = (batch, now + BATCH_PAUSE);
        }
    }
}

impl Announcements {
    /// Encodes a datagram that is sent only for an announcement. Announcements to single members have priority over the
    /// broadcast. Returns `false` if no announcement is due.
    pub(in crate::node) fn encode_announcement<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let mut direct = self.poll_answer(protocols).or_else(|| self.poll_voter_to_tell(protocols));
        if direct.is_none() && self.successor.member_to_tell.is_some() {
            direct = self.poll_successor_news(protocols);
        }
        if let Some((member, announcement)) = direct.or_else(|| self.passed_on.take()) {
            return protocols.swim.start_datagram(&member, out)
                && self.encode_with_constants(protocols, now, &announcement, out);
        }
        if now < self.broadcast.poll_timeout() {
            return false;
        }
        let founding = self.founding_announcement(protocols);
        // Nothing is left to announce if the founder has given up, or the leader has stepped down.
        let is_needed = founding.is_some() || protocols.council.role() == Role::Leader;
        let is_receiver = |(_, it): &(usize, Member<'_>)| {
            is_needed && !it.own && it.is_live() && !hides_council_from(protocols, it.address)
        };
        let first = usize::from(self.broadcast.next_slot);
        let next = protocols.swim.members(first).find(is_receiver);
        let Some((slot, member)) = next else {
            self.end_broadcast(protocols, now);
            return false;
        };
        let to = member.address;
        if founding.is_some() && self.needs_answer(protocols, now, &member) {
            protocols.swim.request_details(to);
        }
        let batch =
            if founding.is_some() { protocols.swim.live_count() / FOUNDING_BATCHES } else { 0 };
        self.broadcast.advance(now, slot, BATCH.max(batch as u16));
        let announcement = founding.as_ref().unwrap_or(&self.latest);
        protocols.swim.start_datagram(&to, out)
            && self.encode_with_constants(protocols, now, announcement, out)
    }
}
