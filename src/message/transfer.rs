//! What the sending side and the receiving side remember of a message that is sent in chunks.

use super::section::{CHUNK_BYTES, Chunk, Id};
use crate::address::Address;
use crate::limits::{CHUNKS_UNDER_WAY, MESSAGE_BYTES};
use crate::time::{Duration, Instant};

/// Chunks without an acknowledgement are sent again after this time at the earliest.
const RETRY: Duration = Duration::from_millis(50);
/// Chunks without an acknowledgement are sent again after this time at the latest.
pub(super) const RETRY_MAX: Duration = Duration::from_millis(800);

/// The time until chunks are sent again doubles after every second try, up to this many times: 50, 50, 100, 100, 200
/// ms, and so on. If it doubled after each try, a few losses would cost seconds.
const DOUBLED_MAX: u8 = 4;

/// If the receiver has no room, the next attempt waits for at least this many round trips. Many senders that try again
/// and again fill the queue of a slow link, and so slow each other down.
const ROUND_TRIPS_A_PAUSE: u32 = 8;

/// All chunks of a message of this length, as bits. An empty message has one chunk.
const fn all_chunks(len: usize) -> u16 {
    let count = len.div_ceil(CHUNK_BYTES);
    match count {
        0 | 1 => 1,
        2..16 => (1 << count) - 1,
        _ => u16::MAX,
    }
}

/// What the sender of a message remembers. To avoid bursts, only a few chunks are under way at a time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transmission {
    pub(super) started: Instant,
    /// When the chunks that are under way count as lost.
    due: Instant,
    /// The last round trip that was measured. If the first chunk cannot measure it, this is half the time from
    /// `started` to its acknowledgement; 0 = unknown.
    pub(super) round_trip: Duration,
    /// The chunk that measures the round trip, as a bit; 0 = none. A chunk that was sent twice cannot measure it: the
    /// acknowledgement may be for either copy.
    timed: u16,
    /// When that chunk was sent.
    timed_at: Instant,
    /// All chunks of the message, as bits. The next three fields are bits, too.
    all: u16,
    acknowledged: u16,
    under_way: u16,
    sent: u16,
    /// How often the chunks were lost since the last acknowledgement.
    pub(super) tries: u8,
}

impl Transmission {
    pub(super) const NONE: Self = Self {
        started: Instant::ZERO,
        due: Instant::ZERO,
        round_trip: Duration::ZERO,
        timed: 0,
        timed_at: Instant::ZERO,
        all: 0,
        acknowledged: 0,
        under_way: 0,
        sent: 0,
        tries: 0,
    };

    pub(super) const fn new(now: Instant, len: usize) -> Self {
        Self { started: now, due: Instant::FAR_FUTURE, all: all_chunks(len), ..Self::NONE }
    }

    /// The same, if an earlier exchange has measured the round trip.
    pub(super) const fn with_round_trip(self, round_trip: Duration) -> Self {
        Self { round_trip, ..self }
    }

    pub(super) const fn next_chunk(&self) -> Option<u8> {
        let left = self.all & !self.acknowledged & !self.under_way;
        // The receiver may have no room, or the link may be congested.
        let limit = if self.acknowledged == 0 || self.tries > 0 { 1 } else { CHUNKS_UNDER_WAY };
        if left == 0 || self.under_way.count_ones() >= limit {
            return None;
        }
        Some(left.trailing_zeros() as u8)
    }

    pub(super) fn note_sent(&mut self, now: Instant, chunk: u8) {
        if self.under_way == 0 {
            self.schedule(now);
        }
        let bit = 1 << chunk;
        if self.sent & bit != 0 {
            self.timed &= !bit;
        } else if self.timed == 0 {
            (self.timed, self.timed_at) = (bit, now);
        }
        self.under_way |= bit;
        self.sent |= bit;
    }

    fn schedule(&mut self, now: Instant) {
        let retry =
            self.round_trip.times(2).max(RETRY).times(1 << (self.tries / 2).min(DOUBLED_MAX));
        self.due = now + retry.min(RETRY_MAX);
    }

    /// Notes that the receiver has these `chunks`. Returns whether it has all chunks.
    pub(super) fn handle_ack(&mut self, now: Instant, chunks: u16) -> bool {
        if chunks & self.all & !self.acknowledged != 0 {
            if chunks & self.timed != 0 {
                (self.round_trip, self.timed) = (now.since(self.timed_at), 0);
            } else if self.acknowledged == 0 {
                self.round_trip = now.since(self.started).scale(1, 2).max(self.round_trip);
            }
            self.acknowledged |= chunks & self.all;
            self.under_way &= !chunks;
            self.tries = 0;
            self.schedule(now);
        }
        self.acknowledged == self.all
    }

    /// The receiver has refused this attempt. Returns how long the next one has to wait.
    pub(super) fn handle_refusal(&mut self, now: Instant) -> Duration {
        if self.acknowledged == 0 {
            self.round_trip = now.since(self.started);
        }
        self.round_trip.times(ROUND_TRIPS_A_PAUSE).clamp(RETRY, RETRY_MAX)
    }

    /// The receiver has no room yet, so the transmission begins anew after a pause.
    pub(super) fn postpone(&mut self, now: Instant) {
        if self.acknowledged == 0 && now >= self.started {
            let at = now + self.handle_refusal(now);
            // The first chunk counts as under way until then.
            (self.started, self.due, self.under_way, self.tries) = (at, at, 1, 0);
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        if self.due <= now {
            self.under_way = 0;
            self.tries = self.tries.saturating_add(1);
            self.due = Instant::FAR_FUTURE;
        }
    }

    pub(super) const fn poll_timeout(&self) -> Instant {
        self.due
    }

    /// Whether each chunk was sent at least once. If so, the receiver may have the whole message.
    pub(super) const fn is_all_sent(&self) -> bool {
        self.sent == self.all
    }
}

/// A place in which the receiver collects the chunks of one message.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Arrival {
    pub(super) from: Address,
    /// The id of a request. The arriving message is this request or its answer. [`Id::NONE`] = the place is free.
    pub(super) id: Id,
    /// When a chunk last arrived.
    pub(super) last_at: Instant,
    len: u16,
    received: u16,
    bytes: [u8; MESSAGE_BYTES],
}

impl Arrival {
    pub(super) const FREE: Self = Self {
        from: Address::NONE,
        id: Id::NONE,
        last_at: Instant::ZERO,
        len: 0,
        received: 0,
        bytes: [0; MESSAGE_BYTES],
    };

    pub(super) fn is_free(&self) -> bool {
        self.id == Id::NONE
    }

    pub(super) const fn free(&mut self) {
        self.id = Id::NONE;
    }

    /// Begins to collect the message that `chunk` belongs to.
    pub(super) const fn start(&mut self, from: Address, chunk: &Chunk<'_>) {
        (self.from, self.id, self.len, self.received) = (from, chunk.id, chunk.len, 0);
    }

    /// Adds a chunk. Returns all chunks that have arrived, as bits.
    pub(super) fn add(&mut self, now: Instant, chunk: &Chunk<'_>) -> u16 {
        let begin = usize::from(chunk.index) * CHUNK_BYTES;
        let is_wanted = chunk.len == self.len && !self.is_whole();
        let place = self.bytes.get_mut(begin..).and_then(|it| it.get_mut(..chunk.bytes.len()));
        if let Some(place) = place.filter(|_| is_wanted) {
            place.copy_from_slice(chunk.bytes);
            self.received |= 1 << chunk.index;
            self.last_at = now;
        }
        self.received
    }

    pub(super) fn is_whole(&self) -> bool {
        !self.is_free() && self.received == all_chunks(self.len.into())
    }

    pub(super) fn message(&self) -> &[u8] {
        self.bytes.get(..self.len.into()).unwrap_or_default()
    }
}
