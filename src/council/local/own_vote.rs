//! How long the disk took for the last vote of this node. That is its estimate of how long other voters need.

use crate::time::{Duration, Instant};

/// A node waits at most this long for the disks of other voters, even if its own write took longer.
const LONGEST_PATIENCE: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OwnVote {
    /// When the present write began, if the vote is not on the disk yet; otherwise [`Instant::ZERO`].
    writes_since: Instant,
    /// Until when this node leaves other voters time for their writes; [`Instant::ZERO`] = its own write was fast.
    patient_until: Instant,
}

impl OwnVote {
    pub(crate) const NONE: Self =
        Self { writes_since: Instant::ZERO, patient_until: Instant::ZERO };

    pub(crate) const fn cast(now: Instant) -> Self {
        Self { writes_since: now, ..Self::NONE }
    }

    /// This node has stood still until `now`. That time says nothing about its disk.
    pub(crate) fn note_pause(&mut self, now: Instant) {
        if self.writes_since != Instant::ZERO {
            self.writes_since = now;
        }
    }

    /// A write has ended. `is_durable` = it was the last one. Returns `true` if it has stored the vote, and took `slow`
    /// or longer.
    pub(crate) fn note_write(&mut self, now: Instant, is_durable: bool, slow: Duration) -> bool {
        if self.writes_since == Instant::ZERO {
            return false;
        }
        let write_time = now.since(self.writes_since);
        *self = if is_durable { Self::NONE } else { Self::cast(now) };
        let was_slow = is_durable && write_time >= slow;
        if was_slow {
            self.patient_until = now + write_time.min(LONGEST_PATIENCE);
        }
        was_slow
    }

    pub(crate) fn end_patience(&mut self, now: Instant) {
        self.patient_until = self.patient_until.min(now);
    }

    /// Until when this node leaves other voters time for their writes; `None` if its own write was fast.
    pub(crate) fn patient_until(&self) -> Option<Instant> {
        (self.patient_until != Instant::ZERO).then_some(self.patient_until)
    }
}
