//! What a node knows of the present inquiry. `council/inquiry.rs` has the rules.

use super::attendance::{FAILURE_TIME, shortest_recovery, time_for_old_voters};
use crate::council::replicated::Constants;
use crate::council::{NOBODY, Reading, ToldClaim};
use crate::time::{Duration, Instant};

/// Elected nodes wait for the founding claim and for seeds only in this time after the start of an inquiry.
const LONGEST_WAIT: Duration = Duration::from_secs(15);

/// An elected node waits at most this long for one reading of the founding claim. The store may hang.
pub(crate) const CLAIM_TIME: Duration = Duration::from_secs(10);

/// If a request from before the inquiry may have blocked a reading, the next attempt has this long.
const UNBLOCKED_CLAIM_TIME: Duration = Duration::from_secs(3);

/// If a node has not read the founding claim in this time, it asks the other members to read it, too.
const PROMPT_CLAIM: Duration = Duration::from_secs(3);

/// An inquiry lapses if it has not advanced for this long. The voters may be cut off together, with stalled disks. A
/// slow disk advances it with each write.
const LONGEST_STALL: Duration = Duration::from_secs(15);

/// A member can [resume](OpenInquiry::resume) an inquiry for this long before and after its end. Earlier, the former
/// voters stay long enough to tell it the age.
const TIME_TO_RESUME: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct OpenInquiry {
    /// An `Option` would have a byte that is not zero in `Node::EMPTY`.
    is_open: bool,
    /// When this node began to take part.
    joined_at: Instant,
    /// Until when elected nodes wait for the founding claim and for seeds.
    deadline: Instant,
    /// When this voter last heard from a quorum.
    in_touch_at: Instant,
    /// When an election or a write last made progress, or this node last waited for something else than a disk.
    advanced_at: Instant,
    /// The last heartbeat of an elected node that had committed a version, and still waited. Zero = there was none.
    waited_at: Instant,
    /// The driver has to read the founding claim, in a run that begins at `claim_since` or later. This outlasts the
    /// inquiry.
    needs_claim: bool,
    claim_since: Instant,
    /// A run has failed since then.
    has_failed: bool,
    /// When a request from before the inquiry may last have blocked the reading.
    blocked_at: Instant,
    /// This node has read the claim while it knew no council.
    is_uncompared: bool,
    /// This node or another member has read that the council has not ended.
    has_reading: bool,
    /// When this node has learned that the voters have returned; zero = a reading has named the council since. This
    /// outlasts the inquiry.
    unchecked_since: Instant,
    /// When the reading began that has last ended this state.
    checked_at: Instant,
    /// When this node first saw its council lead after the inquiry, or after its start; zero = it has not yet.
    led_since: Instant,
    pub(crate) told_claim: ToldClaim,
    /// The last candidate of the first release for which this node holds the inquiry; [`NOBODY`] = none.
    old_candidate: u64,
}

impl OpenInquiry {
    pub(crate) const NONE: Self = Self {
        is_open: false,
        joined_at: Instant::ZERO,
        deadline: Instant::ZERO,
        in_touch_at: Instant::ZERO,
        advanced_at: Instant::ZERO,
        waited_at: Instant::ZERO,
        needs_claim: false,
        claim_since: Instant::ZERO,
        has_failed: false,
        blocked_at: Instant::ZERO,
        is_uncompared: false,
        has_reading: false,
        unchecked_since: Instant::ZERO,
        checked_at: Instant::ZERO,
        led_since: Instant::ZERO,
        told_claim: ToldClaim::NONE,
        old_candidate: NOBODY,
    };

    pub(crate) fn new(now: Instant) -> Self {
        Self {
            is_open: true,
            joined_at: now,
            deadline: now + LONGEST_WAIT,
            in_touch_at: now,
            advanced_at: now,
            ..Self::NONE
        }
    }

    pub(crate) const fn close(&mut self) {
        self.is_open = false;
    }

    pub(crate) fn has_seen_leading(&self) -> bool {
        self.led_since != Instant::ZERO
    }

    /// The council leads now.
    pub(crate) fn note_leading(&mut self, now: Instant) {
        if !self.has_seen_leading() {
            self.led_since = now;
        }
    }

    /// Whether the council may have begun to lead without knowing what the claim has shown at this instant.
    pub(crate) fn may_have_missed(&self, at: Instant) -> bool {
        self.unchecked_since().is_some()
            || !self.has_reading && (!self.has_seen_leading() || at < self.led_since)
    }

    /// Since when the council is *unchecked*: the voters have returned, and no reading is known to have named it.
    pub(crate) fn unchecked_since(&self) -> Option<Instant> {
        (self.unchecked_since != Instant::ZERO).then_some(self.unchecked_since)
    }

    /// Whether the council is unchecked, or was so until a reading that began after this instant.
    pub(crate) fn was_unchecked_after(&self, at: Instant) -> bool {
        self.unchecked_since().is_some() || self.checked_at > at
    }

    pub(crate) fn note_unchecked(&mut self, now: Instant) {
        self.unchecked_since = self.unchecked_since().unwrap_or(now);
    }

    /// A reading that began at this instant has named the council.
    pub(crate) fn note_check(&mut self, at: Instant) {
        if at >= self.joined_at && self.unchecked_since().is_some() {
            (self.unchecked_since, self.checked_at) = (Instant::ZERO, at);
        }
    }

    /// A member has got a vote from an elected node that still waits. If its own part is about to end or has just
    /// ended, it goes on with that inquiry. Otherwise it would open another one as the next elected node, and wait for
    /// as long again.
    pub(crate) fn resume(&mut self, now: Instant) {
        let end = self.deadline;
        if self.joined_at != Instant::ZERO && now.since(end).max(end.since(now)) < TIME_TO_RESUME {
            (self.is_open, self.in_touch_at) = (true, now);
        }
    }

    pub(crate) const fn is_open(&self) -> bool {
        self.is_open
    }

    pub(crate) fn joined_at(&self) -> Option<Instant> {
        self.is_open.then_some(self.joined_at)
    }

    /// Whether a candidate may open an inquiry for the election that it began at this instant. It does so once.
    pub(crate) fn is_new_for(&self, now: Instant, candidate_since: Instant) -> bool {
        self.joined_at < candidate_since && now.since(candidate_since) < LONGEST_STALL
    }

    /// Whether an inquiry of this age has begun clearly after the present one.
    pub(crate) fn is_before(&self, now: Instant, age: Duration) -> bool {
        self.deadline + age + FAILURE_TIME < now + LONGEST_WAIT
    }

    /// A member that is still asking its seeds goes on with that in the next inquiry, which has this age. Its reading
    /// of the claim does not count there.
    pub(crate) fn continue_in_next(&mut self, now: Instant, age: Duration) {
        let was_reading = self.needs_claim;
        let deadline = deadline_at_age(now, age);
        *self = Self { joined_at: self.joined_at, deadline, ..Self::new(now) };
        if was_reading {
            self.ask_anew_for_claim(now);
        }
    }

    /// Whether the inquiry of a voter has to begin anew: this node has been out of touch for long enough for a forced
    /// recovery, or the elections do not advance.
    pub(crate) fn has_lapsed(&self, now: Instant, constants: &Constants) -> bool {
        let longest_break = FAILURE_TIME + shortest_recovery(constants);
        now.since(self.in_touch_at) >= longest_break
            || now.since(self.advanced_at) >= LONGEST_STALL.max(longest_break)
    }

    /// Notes that this voter has heard from a quorum.
    pub(crate) fn note_touch(&mut self, now: Instant, constants: &Constants) {
        if now.since(self.in_touch_at) >= time_for_old_voters(constants) {
            // The wait for the clients of old voters has to begin again.
            self.waited_at = Instant::ZERO;
        }
        self.in_touch_at = now;
    }

    pub(crate) const fn note_old_candidate(&mut self, id: u64) {
        self.old_candidate = id;
    }

    pub(crate) fn old_candidate(&self) -> Option<u64> {
        (self.is_open && self.old_candidate != NOBODY).then_some(self.old_candidate)
    }

    pub(crate) const fn note_advance(&mut self, now: Instant) {
        self.advanced_at = now;
    }

    /// Notes a heartbeat of an elected node that has committed a version, but still waits.
    pub(crate) fn note_waiting(&mut self, now: Instant) {
        self.advanced_at = now;
        if self.is_news(now) {
            self.waited_at = now;
        }
    }

    /// Notes for how long another voter has known the inquiry.
    pub(crate) fn note_age(&mut self, now: Instant, age: Duration) {
        if self.is_news(now) {
            self.deadline = self.deadline.min(deadline_at_age(now, age));
        }
    }

    /// Whether a datagram that arrives now is of this inquiry. After a pause, old ones arrive at once from the socket.
    pub(crate) fn is_news(&self, now: Instant) -> bool {
        self.is_open && now.since(self.joined_at) >= FAILURE_TIME
    }

    /// For how long the inquiry has lasted, but no more than [`LONGEST_WAIT`].
    pub(crate) fn age(&self, now: Instant) -> Duration {
        (now + LONGEST_WAIT).since(self.deadline).min(LONGEST_WAIT)
    }

    pub(crate) fn has_time(&self, now: Instant) -> bool {
        self.is_open && now < self.deadline
    }

    /// Whether an elected node has begun its waits in this inquiry, so that the votes pass on the rest of them.
    pub(crate) fn has_waiting_node(&self) -> bool {
        self.is_open && self.waited_at != Instant::ZERO
    }

    /// Like [`has_waiting_node`](Self::has_waiting_node), but that node has also had all the time for the claim.
    pub(crate) fn is_settled(&self) -> bool {
        self.has_waiting_node() && self.waited_at >= self.deadline
    }

    /// Asks the driver for the founding claim. A reading that is under way still counts.
    pub(crate) const fn ask_for_claim(&mut self, now: Instant) {
        if !self.needs_claim {
            self.ask_anew_for_claim(now);
        }
    }

    /// Like [`ask_for_claim`](Self::ask_for_claim), but a reading that is under way does not count.
    pub(crate) const fn ask_anew_for_claim(&mut self, now: Instant) {
        (self.needs_claim, self.claim_since, self.has_failed) = (true, now, false);
    }

    /// Asks the driver for a reading that begins at the instant `since` or later. One that is under way may count.
    pub(crate) fn ask_for_claim_since(&mut self, now: Instant, since: Instant) {
        self.ask_for_claim(now);
        self.claim_since = self.claim_since.max(since);
    }

    /// Like [`ask_for_claim`](Self::ask_for_claim), but only in an open inquiry, and only once.
    pub(crate) fn ask_once_for_claim(&mut self, now: Instant) {
        if self.is_open && self.claim_since == Instant::ZERO {
            self.ask_for_claim(now);
        }
    }

    /// Asks for the claim again if the driver has read it, and this node has asked for that `interval` ago or earlier.
    pub(crate) fn renew_claim(&mut self, now: Instant, interval: Duration) {
        if self.claim_since != Instant::ZERO && now.since(self.claim_since) >= interval {
            self.ask_for_claim(now);
        }
    }

    /// Whether the driver should have read the founding claim by now. Its program may fail on this machine only.
    pub(crate) fn is_claim_late(&self, now: Instant) -> bool {
        self.needs_claim && now.since(self.claim_since) >= PROMPT_CLAIM
    }

    pub(crate) const fn note_claim(&mut self, knows_council: bool) {
        self.has_reading |= self.needs_claim && knows_council;
        (self.needs_claim, self.is_uncompared) = (false, !knows_council);
    }

    /// This node knows a council. A reading from before says nothing about it.
    pub(crate) const fn note_council(&mut self, now: Instant) {
        if core::mem::replace(&mut self.is_uncompared, false) && self.is_open {
            self.ask_anew_for_claim(now);
        }
    }

    pub(crate) const fn note_failure(&mut self) {
        self.has_failed = true;
    }

    /// Notes that an earlier request may block the reading. Returns whether the inquiry has more time left than the
    /// next attempt needs.
    pub(crate) fn note_blocked(&mut self, now: Instant) -> bool {
        self.blocked_at = now;
        self.has_time(now + UNBLOCKED_CLAIM_TIME)
    }

    pub(crate) fn reading(&self, now: Instant) -> Reading {
        if !self.needs_claim {
            if self.claim_since == Instant::ZERO { Reading::None } else { Reading::Done }
        } else if now >= self.claim_deadline() {
            Reading::None
        } else if self.has_failed {
            Reading::Failing
        } else {
            Reading::UnderWay
        }
    }

    pub(crate) const fn note_reading(&mut self) {
        (self.has_reading, self.unchecked_since) = (true, Instant::ZERO);
    }

    pub(crate) const fn has_reading(&self) -> bool {
        self.is_open && self.has_reading
    }

    /// Since when the driver has to read the founding claim.
    pub(crate) fn claim_since(&self) -> Option<Instant> {
        self.needs_claim.then_some(self.claim_since)
    }

    /// Until when an elected node waits for the founding claim.
    pub(crate) fn claim_deadline(&self) -> Instant {
        let end = (self.claim_since + CLAIM_TIME).max(self.blocked_at + UNBLOCKED_CLAIM_TIME);
        self.deadline.min(end)
    }
}

/// The deadline of an inquiry that has this `age` now.
fn deadline_at_age(now: Instant, age: Duration) -> Instant {
    now + LONGEST_WAIT - age.min(LONGEST_WAIT)
}
