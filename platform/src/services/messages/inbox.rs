//! The requests that programs of this node answer.
//!
//! A program waits for a request, answers it, and waits again. Between its answer and its next wait, it still counts as
//! present, for up to [`RETURN_TIMEOUT`]. When no program is present, requests that wait for one go back to their
//! senders.
//!
//! The section "Limits" of `docs/messages.md` says which request a program gets first.

use heapless::Vec;
use midge::message::{AnswerError as CoreError, Fault, Kind, RequestId};
use midge::{Address, Duration, Instant};

use super::bodies::Bodies;
use super::{Core, Kinds, RECEIVED, ROOM, Stats};
use crate::sys::os;

/// For how long a program still counts as present after it has answered or stopped waiting.
const RETURN_TIMEOUT: Duration = Duration::from_secs(2);

/// For how long after the sender has given up a program still counts as working on the request. It is probably slow,
/// not gone, so other requests wait for it.
pub(crate) const LATE_ANSWER: Duration = Duration::from_secs(30);

/// The pause before the next attempt to send a [`Reaction`], if the core is busy with other answers.
const RETRY: Duration = Duration::from_millis(10);

/// Request numbers have 48 bits, so that they are exact in JSON.
const NUMBER_MASK: u64 = (1 << 48) - 1;

/// What a program does with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reaction {
    Answered,
    /// The program has done nothing, so another node may get the request.
    Declined,
    Failed(Fault),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AnswerError {
    /// No request with this number waits for an answer.
    Unknown,
    TooLong,
    /// This node is sending too many other answers. Try again after this time.
    Busy(Duration),
}

/// A request as a program gets it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received<'a> {
    pub(crate) kind: Kind,
    pub(crate) from: Address,
    /// The fencing token with which this node led when it took the request; 0 for a broadcast.
    pub(crate) token: u64,
    /// When the sender stops waiting.
    pub(crate) deadline: Instant,
    pub(crate) body: &'a [u8],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// The request waits for a program.
    Waiting,
    /// A program has the request, or is getting it.
    Given,
    /// This node sends the reaction as soon as the core has room for it.
    Ending(Reaction),
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    number: u64,
    id: RequestId,
    from: Address,
    token: u64,
    /// The index of the request's body in `Inbox::bodies`.
    body: u8,
    /// Halfway between the arrival of the request and `deadline`. From then on, programs get newer requests first.
    late_at: Instant,
    /// When the sender stops waiting.
    deadline: Instant,
    state: State,
    /// A program got the request, or a part of it.
    was_given: bool,
    /// The kinds of requests for which the program waits again after its answer. [`Kinds::NONE`] if the program goes on
    /// waiting while it answers.
    next_kinds: Kinds,
    /// When this node has to look at the entry again.
    until: Instant,
}

impl Entry {
    const fn kind(&self) -> Kind {
        if self.token > 0 { Kind::Send } else { Kind::Broadcast }
    }

    /// Whether the request was for an earlier leadership of this node.
    fn is_outdated(&self, leadership: Option<u64>) -> bool {
        self.token > 0 && leadership != Some(self.token)
    }
}

#[derive(Debug)]
pub(super) struct Inbox {
    /// The number of the newest request. The first number is random. So if a program answers a request from before a
    /// restart of the agent, the answer matches no new request.
    last_number: u64,
    /// How many programs wait for requests of each kind.
    waiting: [u16; 2],
    /// For each kind of request: until when a program that has stopped waiting still counts as present.
    present_until: [Instant; 2],
    /// Whether a program has ever waited for requests.
    pub(super) is_used: bool,
    /// Since the last [`run`](Self::run), a program got only a part of a request, so the request waits again.
    has_returned: bool,
    entries: Vec<Entry, RECEIVED>,
    bodies: Bodies<RECEIVED>,
}

const KINDS: [Kind; 2] = [Kind::Send, Kind::Broadcast];

impl Inbox {
    pub(super) const EMPTY: Self = Self {
        last_number: 0,
        waiting: [0; 2],
        present_until: [Instant::ZERO; 2],
        is_used: false,
        has_returned: false,
        entries: Vec::new(),
        bodies: Bodies::EMPTY,
    };

    pub(super) fn start_waiting(&mut self, kinds: Kinds) {
        for kind in KINDS {
            self.waiting[kind as usize] += u16::from(kinds.contains(kind));
        }
        if !self.is_used {
            let mut number = [0; 8];
            if os::fill_random(&mut number).is_err() {
                number = os::now().as_micros().to_le_bytes();
            }
            self.last_number = u64::from_le_bytes(number) & NUMBER_MASK;
            self.is_used = true;
        }
    }

    pub(super) fn stop_waiting(&mut self, now: Instant, kinds: Kinds, comes_back: bool) {
        for kind in KINDS.into_iter().filter(|kind| kinds.contains(*kind)) {
            let waiting = &mut self.waiting[kind as usize];
            *waiting = waiting.saturating_sub(1);
            if comes_back {
                self.present_until[kind as usize] = now + RETURN_TIMEOUT;
            }
        }
    }

    /// Gives a program its next request, and returns the number of the request.
    pub(super) fn next(
        &mut self,
        now: Instant,
        kinds: Kinds,
        leadership: Option<u64>,
        comes_back: bool,
        stats: &mut Stats,
    ) -> Option<u64> {
        self.end_outdated(now, leadership);
        let fits = |entry: &Entry| entry.state == State::Waiting && kinds.contains(entry.kind());
        let is_in_time = |entry: &Entry| fits(entry) && now < entry.late_at;
        let in_time = self.entries.iter().position(is_in_time);
        let next = in_time.or_else(|| self.entries.iter().rposition(fits))?;
        let entry = &mut self.entries[next];
        (entry.state, entry.until) = (State::Given, entry.deadline + LATE_ANSWER);
        stats.received += u64::from(!entry.was_given);
        entry.was_given = true;
        entry.next_kinds = if comes_back { kinds } else { Kinds::NONE };
        Some(entry.number)
    }

    /// Looks at the requests that wait for a program: removes those whose deadline is over, and declines those for an
    /// earlier leadership of this node.
    fn end_outdated(&mut self, now: Instant, leadership: Option<u64>) {
        let mut at = 0;
        while let Some(entry) = self.entries.get_mut(at) {
            let is_waiting = entry.state == State::Waiting;
            if is_waiting && entry.deadline <= now {
                // Do not decline the request: the sender gives it up by itself. `deadline` may be up to 1 ms early, so
                // the sender may still be waiting. If this node declined the request, the sender would wrongly report
                // that there is no program or no leader.
                self.remove(at);
                continue;
            }
            if is_waiting && entry.is_outdated(leadership) {
                entry.state = State::Ending(Reaction::Declined);
            }
            at += 1;
        }
    }

    fn given(&self, number: u64) -> Option<usize> {
        let is_it = |entry: &Entry| entry.number == number && entry.state == State::Given;
        self.entries.iter().position(is_it)
    }

    pub(super) fn received(&self, number: u64) -> Option<Received<'_>> {
        let entry = &self.entries[self.given(number)?];
        let Entry { from, token, deadline, body, .. } = *entry;
        Some(Received { kind: entry.kind(), from, token, deadline, body: self.bodies.get(body) })
    }

    pub(super) fn put_back(&mut self, number: u64) {
        if let Some(at) = self.given(number) {
            let entry = &mut self.entries[at];
            (entry.state, entry.until) = (State::Waiting, entry.deadline);
            self.has_returned = true;
        }
    }

    pub(super) fn give_up(&mut self, now: Instant, number: u64, stats: &mut Stats) {
        if let Some(at) = self.given(number) {
            let entry = &mut self.entries[at];
            (entry.state, entry.until) = (State::Ending(Reaction::Failed(Fault::Unknown)), now);
            stats.program_failures += 1;
        }
    }

    pub(super) fn answer(
        &mut self,
        now: Instant,
        core: &mut Core,
        number: u64,
        reaction: Reaction,
        body: &[u8],
    ) -> Result<(), AnswerError> {
        let at = self.given(number).ok_or(AnswerError::Unknown)?;
        send(now, core, &self.entries[at].id, reaction, body)?;
        let next_kinds = self.entries[at].next_kinds;
        for kind in KINDS.into_iter().filter(|kind| next_kinds.contains(*kind)) {
            self.present_until[kind as usize] = now + RETURN_TIMEOUT;
        }
        self.remove(at);
        Ok(())
    }

    fn remove(&mut self, at: usize) {
        // `swap_remove` would change the order of the requests.
        self.bodies.free(self.entries.remove(at).body);
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if !self.is_used {
            return Instant::FAR_FUTURE;
        }
        let due = self.entries.iter().map(|entry| entry.until);
        let presence = self.present_until.into_iter().filter(|until| *until > Instant::ZERO);
        due.chain(presence).min().unwrap_or(Instant::FAR_FUTURE)
    }

    /// Takes requests from the core, and ends those that no program answers. Returns whether any request is new, or
    /// waits again. `leadership` is the fencing token of this node, if it leads.
    pub(super) fn run(
        &mut self,
        now: Instant,
        leadership: Option<u64>,
        core: &mut Core,
        stats: &mut Stats,
    ) -> bool {
        let mut has_new = core::mem::take(&mut self.has_returned);
        while !self.entries.is_full()
            && let Some(request) = core.poll_request()
        {
            let Some(body) = self.bodies.store(0, request.body) else { break };
            self.last_number = (self.last_number + 1) & NUMBER_MASK;
            let entry = Entry {
                number: self.last_number,
                id: request.id,
                from: request.from,
                token: request.token,
                body,
                late_at: now + request.deadline.since(now).scale(1, 2),
                deadline: request.deadline,
                state: State::Waiting,
                was_given: false,
                next_kinds: Kinds::NONE,
                until: request.deadline,
            };
            // There is room.
            let _ = self.entries.push(entry);
            has_new = true;
        }
        for entry in &mut self.entries {
            if entry.state == State::Given && entry.until <= now {
                entry.state = State::Ending(Reaction::Failed(Fault::Time));
                stats.program_failures += 1;
            }
        }
        // Requests for an earlier leadership go back to their senders at once, because the next leader can answer them.
        self.end_outdated(now, leadership);
        for kind in KINDS {
            self.follow_programs(now, core, kind);
        }
        let mut at = 0;
        while at < self.entries.len() {
            let Entry { state, id, .. } = self.entries[at];
            if let State::Ending(reaction) = state {
                if send(now, core, &id, reaction, &[]).is_ok() {
                    self.remove(at);
                    continue;
                }
                self.entries[at].until = now + RETRY;
            }
            at += 1;
        }
        has_new
    }

    /// Tells the core whether programs take requests of this kind, and whether there is room for more. If no program is
    /// present, declines the requests that wait.
    fn follow_programs(&mut self, now: Instant, core: &mut Core, kind: Kind) {
        let present_until = &mut self.present_until[kind as usize];
        if *present_until <= now {
            *present_until = Instant::ZERO;
        }
        let comes_back = |it: &Entry| it.state == State::Given && it.next_kinds.contains(kind);
        let is_present = self.waiting[kind as usize] > 0
            || *present_until > Instant::ZERO
            || self.entries.iter().any(comes_back);
        let mut count = 0;
        for entry in self.entries.iter_mut().filter(|entry| entry.kind() == kind) {
            count += 1;
            if entry.state == State::Waiting && !is_present {
                entry.state = State::Ending(Reaction::Declined);
            }
        }
        core.accept(kind, is_present);
        core.set_busy(kind, count >= ROOM);
    }
}

fn send(
    now: Instant,
    core: &mut Core,
    id: &RequestId,
    reaction: Reaction,
    body: &[u8],
) -> Result<(), AnswerError> {
    let sent = match reaction {
        Reaction::Answered => core.answer(now, id, body),
        Reaction::Declined => core.decline(now, id),
        Reaction::Failed(fault) => core.fail(now, id, fault),
    };
    sent.map_err(|error| match error {
        CoreError::TooLong => AnswerError::TooLong,
        CoreError::Busy => AnswerError::Busy(RETRY),
    })
}
