//! A node that cannot read the founding claim asks the other members of its council whether the claim names that
//! council. It does so before it believes that the council has ended, or tells others that theirs has. Section 2.16 of
//! `docs/wire.md` has the rules.

use heapless::Vec;

use super::Node;
use super::protocols::Protocols;
use crate::address::Address;
use crate::council::{ClaimCheck, ClaimStep};
use crate::limits::COUNCIL_PEERS;
use crate::member::Member;
use crate::time::{Duration, Instant};
use crate::wire::{Outgoing, leader};

/// The questions go out in batches, to the live members in turn.
const INTERVAL: Duration = Duration::from_millis(250);

/// A voter that doubts an end asks at least this many members in a batch, and all of them in this many batches.
const SMALLEST_BATCH: u32 = 32;
const MOST_BATCHES: u32 = 4;

/// Any other node asks this many. All members may do so at once, and for long.
const SLOW_BATCH: u32 = 2;

/// A member stays asked for this long after a question.
const QUESTION_TIME: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct ClaimChecks {
    /// When the last reading of the claim by this node began.
    read_at: Instant,
    /// The same for the last one that has named the council `confirmed`.
    confirmed_at: Instant,
    confirmed: u64,
    /// The slots of the members that need an answer, and whether this node ends their doubts without a reading.
    askers: Vec<(u16, bool), COUNCIL_PEERS>,
    /// Until when another member needs a new reading.
    asked_until: Instant,
    is_asking: bool,
    /// When the next batch is due.
    next_at: Instant,
    /// The slot in the member table where the search for the next receiver begins.
    next_slot: usize,
    /// How many questions the present batch may still have.
    left: u32,
}

impl ClaimChecks {
    pub(super) const NONE: Self = Self {
        read_at: Instant::ZERO,
        confirmed_at: Instant::ZERO,
        confirmed: 0,
        askers: Vec::new(),
        asked_until: Instant::ZERO,
        is_asking: false,
        next_at: Instant::ZERO,
        next_slot: 0,
        left: 0,
    };

    pub(super) const fn poll_timeout(&self) -> Instant {
        if self.is_asking { self.next_at } else { Instant::FAR_FUTURE }
    }

    pub(super) const fn note_reading(&mut self, at: Instant) {
        self.read_at = at;
    }

    /// When the last reading began; `now` if the driver has not said so.
    pub(super) fn read_at(&self, now: Instant) -> Instant {
        if self.read_at == Instant::ZERO { now } else { self.read_at }
    }

    /// The last reading has named this council.
    pub(super) fn note_confirmed(&mut self, now: Instant, cluster: u64) {
        (self.confirmed, self.confirmed_at) = (cluster, self.read_at(now));
        self.asked_until = Instant::ZERO;
    }

    /// Encodes the next answer or question; returns `false` if none is due. With `needs_sign_since`, this node needs a
    /// reading that begins after that instant, even if it doubts no end.
    pub(super) fn encode_next<const N: usize>(
        &mut self,
        protocols: &mut Protocols<N>,
        now: Instant,
        needs_sign_since: Option<Instant>,
        out: &mut Outgoing<'_>,
    ) -> bool {
        let cluster = protocols.council.record().cluster;
        let answer = self.askers.pop().and_then(|(slot, refutes)| {
            let (_, asker) = protocols.swim.members(slot.into()).next()?;
            let has_read = self.confirmed == cluster;
            let age_ms = if has_read { age_ms(now, self.confirmed_at) } else { u32::MAX };
            Some((asker.address, if refutes { 0 } else { age_ms }))
        });
        let step = match answer {
            Some(_) => ClaimStep::Answer,
            None if protocols.council.has_resumed_doubt() => ClaimStep::QuestionAfterRestart,
            None => ClaimStep::Question,
        };
        let next = answer.or_else(|| self.poll_question(protocols, now, needs_sign_since));
        next.is_some_and(|(to, age_ms)| {
            let check = ClaimCheck { cluster, age_ms, step };
            protocols.swim.start_datagram(&to, out)
                && leader::encode_claim_check(&check, &mut out.builder)
        })
    }

    /// The receiver and the age of the next question.
    fn poll_question<const N: usize>(
        &mut self,
        protocols: &Protocols<N>,
        now: Instant,
        needs_sign_since: Option<Instant>,
    ) -> Option<(Address, u32)> {
        let Protocols { council, swim, .. } = protocols;
        let doubts_since = council.needs_reader_since(now);
        let since = doubts_since.or(needs_sign_since);
        self.is_asking = since.is_some();
        let since = since?;
        if now >= self.next_at {
            let fast = SMALLEST_BATCH.max(swim.live_count().div_ceil(MOST_BATCHES));
            self.left = if doubts_since.is_some() { fast } else { SLOW_BATCH };
            self.left = self.left.min(swim.live_count().saturating_sub(1));
            self.next_at = now + INTERVAL;
        }
        self.left = self.left.checked_sub(1)?;
        let is_receiver = |(_, member): &(usize, Member<'_>)| !member.own && member.is_live();
        let next_from = |slot| swim.members(slot).find(is_receiver);
        let (slot, member) = next_from(self.next_slot).or_else(|| next_from(0))?;
        self.next_slot = slot + 1;
        Some((member.address, age_ms(now, since)))
    }
}

/// For how many milliseconds `at` has passed, as a datagram says it.
pub(super) fn age_ms(now: Instant, at: Instant) -> u32 {
    u32::try_from(now.since(at).as_millis()).unwrap_or(u32::MAX)
}

impl<const N: usize> Node<N> {
    /// Whether a node waits until the driver has read the founding claim: this one, which doubts an end, or a member
    /// that cannot read the claim. It waits for up to 10 s. The driver calls
    /// [`dismiss_told_end`](Self::dismiss_told_end) if the claim names this council.
    #[must_use]
    pub fn is_asked_for_claim(&self, now: Instant) -> bool {
        now < self.claim_checks.asked_until || self.protocols.council.doubts_until().is_some()
    }

    pub(super) fn handle_claim_check(&mut self, now: Instant, from: Address, check: ClaimCheck) {
        let clocks = self.protocols.clocks(now);
        let council = &mut self.protocols.council;
        if check.cluster != council.record().cluster {
            return;
        }
        let at = now - Duration::from_millis(check.age_ms.into());
        let refutes = check.step == ClaimStep::QuestionAfterRestart
            && council.can_refute_resumed_doubt(&clocks);
        if check.step == ClaimStep::Answer {
            council.wait_for_reader(now);
            if check.age_ms != u32::MAX {
                council.note_confirmed_claim(at);
            }
            if self.needs_sign_since(now).is_some_and(|since| since <= at) {
                self.take_reading_as_sign(now, at);
            }
        } else if refutes || council.checks_end() {
            let checks = &mut self.claim_checks;
            if !refutes && (checks.confirmed != check.cluster || checks.confirmed_at <= at) {
                checks.asked_until = now + QUESTION_TIME;
            }
            if let Some(slot) = self.protocols.swim.slot_of(from) {
                // If the list is full, the member asks again.
                let _ = checks.askers.push((slot as u16, refutes));
            }
        }
    }
}
