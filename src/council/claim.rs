//! Rule 12: one entry in an outside store names the council that may lead. This file decides what to read and write;
//! the driver only makes the calls.

use super::SILENCE;
use super::entry::{Entry, EntryError, EntryState, EntryText};
use super::founding::unfitness;
use super::kernel::Kernel;
use super::lease::Now;
use super::members::may_vote;
use super::rules::Rule;
use crate::member::Swim;
use crate::record::constants::{CLAIM_LEASE_MS, Constants};
use crate::record::term::{CouncilId, Term};
use crate::time::{Duration, Instant};

/// The time that news of a leader needs to arrive: after this node has started, or after a takeover.
const NEWS_TIME: Duration = Duration::from_secs(2);

/// One call of the claim store. Its answer is the entry that the store has afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant, reason = "the core has no heap, and calls are rare")]
pub enum ClaimCall {
    /// Read the newest entry.
    Read,
    /// Write `new` if the entry is exactly `old`, or if there is none. This has to be atomic.
    Swap {
        /// The entry to replace; empty = there is none.
        old: EntryText,
        /// The new entry.
        new: EntryText,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    Read,
    /// Remove a challenge, or write a missing entry again.
    Defend,
    Challenge,
    Take,
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    None,
    Running,
    /// It has begun before a disruption, so its answer may be of any age.
    Void,
}

#[derive(Debug)]
pub(super) struct Claim {
    /// Those of a council that this node founds, unless it remembers others. `NONE` = this node has no store.
    constants: Constants,
    /// The last reading, if `has_read`, and when an answer has first shown it.
    text: EntryText,
    entry: Entry,
    has_read: bool,
    seen_at: Instant,
    call: Call,
    /// When the last call has begun, and the last one that has not failed.
    called_at: Instant,
    read_at: Instant,
    /// After a call that has failed or shown nothing new, no other begins before this instant.
    paused_until: Instant,
    /// The council that the last reading without a challenge has named, and until when it may lead.
    right: (CouncilId, Instant),
    /// The entry with which this node takes over. A write that has failed may still take effect.
    taking: EntryText,
    /// An operator has forced a recovery.
    is_forced: bool,
    /// The council that this node has forgotten, in order to end it.
    ending: CouncilId,
    /// Spreads the calls of many nodes: up to [`NEWS_TIME`].
    jitter: Duration,
    /// The next call, and when it is due.
    next: (Instant, Step),
}

impl Claim {
    pub(super) const NONE: Self = Self {
        constants: Constants::NONE,
        text: EntryText::new(),
        entry: Entry::MISSING,
        has_read: false,
        seen_at: Instant::ZERO,
        call: Call::None,
        called_at: Instant::ZERO,
        read_at: Instant::ZERO,
        paused_until: Instant::ZERO,
        right: (CouncilId::NONE, Instant::ZERO),
        taking: EntryText::new(),
        is_forced: false,
        ending: CouncilId::NONE,
        jitter: Duration::ZERO,
        next: (Instant::ZERO, Step::Read),
    };

    pub(super) fn begin<const N: usize>(&mut self, swim: &mut Swim<N>, constants: Constants) {
        self.constants = constants;
        self.draw_jitter(swim);
    }

    pub(super) const fn is_used(&self) -> bool {
        self.constants.claim_lease_ms.is_some()
    }

    /// The last entry that this node has read.
    pub(super) fn entry(&self) -> Option<&Entry> {
        self.has_read.then_some(&self.entry)
    }

    /// Until when the claim lets this node lead.
    pub(super) fn right(&self, kernel: &Kernel) -> Instant {
        if !self.is_used() && kernel.constants().claim_lease_ms.is_none() {
            Instant::FAR_FUTURE
        } else if self.right.0 == kernel.record().council {
            self.right.1
        } else {
            Instant::ZERO
        }
    }

    /// Whether this node could lead if it were elected: it has the right, or a recent reading shows an entry that it
    /// would then defend.
    pub(super) fn lets_lead(&self, kernel: &Kernel, now: Instant) -> bool {
        let is_recent = self.has_read && now < self.read_at + self.period(kernel).times(3);
        now < self.right(kernel) || is_recent && self.needs_defence(kernel)
    }

    /// Whether the entry is missing, or challenges the council of this node.
    fn needs_defence(&self, kernel: &Kernel) -> bool {
        let Entry { state, council, .. } = self.entry;
        state == EntryState::Missing
            || state == EntryState::Challenged && council == kernel.record().council
    }

    /// `D` in milliseconds, as the entry or the council says; 0 = for ever.
    pub(super) fn lease_ms(&self, kernel: &Kernel) -> u32 {
        let known = self.entry.lease_ms.or(kernel.constants().claim_lease_ms);
        known.or(self.constants.claim_lease_ms).unwrap_or(0)
    }

    /// When this node may take the entry over if it has no leader since `leaderless_since`, and no leader removes the
    /// challenge. Before it has read a challenge, this is an estimate.
    pub(super) fn takeover_at(
        &self,
        kernel: &Kernel,
        now: Instant,
        leaderless_since: Instant,
    ) -> Instant {
        let lease = Duration::from_millis(self.lease_ms(kernel).into());
        let lease = self.constants_for(kernel).stretched(lease);
        let earliest = leaderless_since + SILENCE;
        match self.entry.state {
            EntryState::Challenged if !kernel.follows(Rule::AwaitClaimLease) => earliest,
            EntryState::Challenged => earliest.max(self.seen_at + lease),
            EntryState::Missing | EntryState::Ended if self.has_read => earliest,
            _ => earliest.max(now) + lease,
        }
    }

    /// Whether this node knows of no entry that keeps this council from leading.
    pub(super) fn allows(&self, council: CouncilId) -> bool {
        self.entry().is_none_or(|it| it.council == council)
    }

    pub(super) const fn force(&mut self) {
        self.is_forced = true;
    }

    /// The constants of a council that this node founds: those that it remembers, with its own claim lease.
    pub(super) fn constants_for(&self, kernel: &Kernel) -> Constants {
        let known = Some(*kernel.constants()).filter(Constants::are_valid);
        Constants {
            claim_lease_ms: self.constants.claim_lease_ms,
            ..known.unwrap_or(self.constants)
        }
    }

    /// Takes the next step to the end of the council that this retired node has led. Returns whether all is done.
    pub(super) fn end_council<const N: usize>(
        &mut self,
        kernel: &mut Kernel,
        swim: &mut Swim<N>,
        now: &Now,
    ) -> bool {
        if kernel.record().council.is_some() {
            if kernel.told().lasts(now) && kernel.follows(Rule::AwaitToldAtEnd) {
                return false;
            }
            (self.ending, self.paused_until) = (kernel.record().council, Instant::ZERO);
            super::forget(kernel, swim, now);
        }
        !self.is_kept()
    }

    /// Whether the entry may still name the council that this node has begun to end.
    pub(super) fn is_kept(&self) -> bool {
        let is_named = self.entry.council == self.ending && self.entry.state != EntryState::Ended;
        self.ending.is_some() && (is_named || !self.has_read)
    }

    pub(super) fn handle_disruption(&mut self, now: Instant) {
        if self.call == Call::Running {
            self.call = Call::Void;
        }
        (self.right.1, self.seen_at, self.paused_until) = (Instant::ZERO, now, Instant::ZERO);
        self.taking.clear();
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.is_used() && self.call == Call::None { self.next.0 } else { Instant::FAR_FUTURE }
    }

    /// Plans the next call. `leaderless_since` = since when this node has known no leader of any council.
    pub(super) fn plan<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
        leaderless_since: Option<Instant>,
    ) {
        if !self.is_used() {
            return;
        }
        self.is_forced &= leaderless_since.is_some();
        let leaderless_since = leaderless_since.filter(|_| may_vote(&swim.own_member()));
        let reading = self.reading_due(kernel, now.mono, leaderless_since);
        let write = self.write_due(kernel, swim, now, leaderless_since).filter(|_| self.has_read);
        let (due, step) =
            write.filter(|(due, _)| *due <= reading.max(now.mono)).unwrap_or((reading, Step::Read));
        self.next = (due.max(self.paused_until), step);
    }

    fn reading_due(
        &self,
        kernel: &Kernel,
        now: Instant,
        leaderless_since: Option<Instant>,
    ) -> Instant {
        let is_voter = kernel.record().has_vote() || kernel.is_asked(now);
        let period = self.period(kernel);
        if is_voter && now < self.right(kernel) {
            self.read_at + period
        } else if is_voter || self.is_kept() {
            Instant::ZERO
        } else if let Some(since) = leaderless_since {
            let next = if self.has_read { self.read_at + period.scale(1, 2) } else { since };
            next.max(since + patience(kernel)) + self.jitter.scale(1, 2)
        } else {
            Instant::FAR_FUTURE
        }
    }

    /// The write that the last reading calls for. If the entry has changed since, the write only reads it.
    fn write_due<const N: usize>(
        &self,
        kernel: &Kernel,
        swim: &Swim<N>,
        now: &Now,
        leaderless_since: Option<Instant>,
    ) -> Option<(Instant, Step)> {
        if self.ending.is_some() {
            let may_write = self.is_kept() && kernel.poll_persist().is_none();
            return may_write.then_some((Instant::ZERO, Step::End));
        }
        if kernel.has_promises(now) && self.needs_defence(kernel) {
            return Some((Instant::ZERO, Step::Defend));
        }
        let since = leaderless_since?;
        if unfitness(kernel, swim, now, &self.constants_for(kernel)).is_some() {
            return None;
        }
        match self.entry.state {
            _ if self.is_forced && self.lease_ms(kernel) == 0 => Some((Instant::ZERO, Step::Take)),
            EntryState::Missing | EntryState::Ended => Some((since + patience(kernel), Step::Take)),
            _ if self.lease_ms(kernel) == 0 => None,
            EntryState::Held => Some((
                (since + SILENCE).max(self.seen_at + NEWS_TIME) + self.jitter,
                Step::Challenge,
            )),
            EntryState::Challenged => Some((self.takeover_at(kernel, now.mono, since), Step::Take)),
        }
    }

    /// The call that has to begin now. `unix_secs` is for the id of a new council.
    pub(super) fn poll_call<const N: usize>(
        &mut self,
        kernel: &Kernel,
        swim: &mut Swim<N>,
        now: Instant,
        unix_secs: u64,
    ) -> Option<ClaimCall> {
        if now < self.poll_timeout() {
            return None;
        }
        (self.call, self.called_at) = (Call::Running, now);
        let record = kernel.record();
        let term = self.entry.term.at_least(record.term_above());
        let known = Entry { term, lease_ms: Some(self.lease_ms(kernel)), ..self.entry };
        let new = match self.next.1 {
            Step::Read => return Some(ClaimCall::Read),
            Step::Defend => Entry { state: EntryState::Held, council: record.council, ..known },
            Step::Challenge => Entry { state: EntryState::Challenged, ..known },
            Step::End => Entry { state: EntryState::Ended, ..known },
            Step::Take => {
                let recoveries =
                    known.council.next_recoveries().max(record.council.next_recoveries());
                Entry {
                    state: EntryState::Held,
                    council: super::draw_council(swim, recoveries, unix_secs),
                    term: term.at_least(Term::at_unix_secs(unix_secs)),
                    lease_ms: self.constants.claim_lease_ms,
                }
            }
        };
        let mut new = new.text(swim.draw_id());
        if self.next.1 == Step::Take {
            if self.taking.is_empty() {
                self.taking.clone_from(&new);
            }
            new.clone_from(&self.taking);
        }
        Some(ClaimCall::Swap { old: self.text.clone(), new })
    }

    /// Handles the answer to the last call; `None` = the call has failed.
    pub(super) fn handle_answer<const N: usize>(
        &mut self,
        kernel: &mut Kernel,
        swim: &mut Swim<N>,
        now: &Now,
        answer: Option<&str>,
    ) -> Result<(), EntryError> {
        if core::mem::replace(&mut self.call, Call::None) != Call::Running {
            return Ok(());
        }
        self.draw_jitter(swim);
        let pause = self.period(kernel).scale(1, 10).min(NEWS_TIME);
        self.paused_until = self.called_at + pause + self.jitter.min(pause);
        let Some(text) = answer else { return Ok(()) };
        let entry = Entry::parse(text)?;
        self.read_at = self.called_at;
        let is_taken = !text.is_empty() && text == self.taking;
        if !self.has_read || text != self.text {
            self.text = text.try_into().map_err(|_| EntryError::Malformed)?;
            (self.entry, self.has_read, self.seen_at) = (entry, true, now.mono);
            self.paused_until = Instant::ZERO;
            self.taking.clear();
        }

        let own = kernel.record().council;
        let has_ended = entry.state == EntryState::Ended && entry.council == own;
        if is_taken || has_ended || entry.council.recoveries > own.recoveries {
            super::forget(kernel, swim, now);
        }
        if is_taken {
            let constants = self.constants_for(kernel);
            kernel.found(
                now,
                entry.council,
                entry.term,
                constants,
                core::mem::take(&mut self.is_forced),
            );
        }
        let is_heeded =
            entry.state == EntryState::Challenged && kernel.follows(Rule::HeedChallenge);
        if entry.council.is_some() && entry.state != EntryState::Ended && !is_heeded {
            let from = if kernel.follows(Rule::CountFromStart) { self.called_at } else { now.mono };
            let lease = Duration::from_millis(self.lease_ms(kernel).into());
            let until = from + self.constants_for(kernel).shortened(lease);
            self.right =
                (entry.council, if lease == Duration::ZERO { Instant::FAR_FUTURE } else { until });
        }
        Ok(())
    }

    /// The time between two readings of a voter.
    fn period(&self, kernel: &Kernel) -> Duration {
        let lease_ms = Some(self.lease_ms(kernel)).filter(|it| *it != 0);
        Duration::from_millis(lease_ms.unwrap_or(CLAIM_LEASE_MS).into()).scale(1, 3)
    }

    fn draw_jitter<const N: usize>(&mut self, swim: &mut Swim<N>) {
        self.jitter = Duration::from_micros(swim.draw_id() % NEWS_TIME.as_micros());
    }
}

/// For how long a node does without a leader before it takes an entry that nobody holds.
const fn patience(kernel: &Kernel) -> Duration {
    if kernel.record().council.is_some() { SILENCE } else { NEWS_TIME }
}
