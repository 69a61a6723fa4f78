//! The requests of clients, and the answers that the clients have not read yet. When this agent asks other agents about
//! keys, it is a client, too.

use heapless::Vec;
use midge::council::Now;
use midge::message::{CallId, Failure, Kind};
use midge::{Address, Duration, Instant, Node};

use super::bodies::Bodies;
use super::{CALLS, Core, Stats};
use crate::services::refusal::{Cause, Refusal};

/// Places for unread answers to requests that go to members, not to the leader. There is one more place than there can
/// be requests. So if all places are taken, some request has several answers, and `give_up_slowest` can drop all except
/// the first.
const BROADCAST_ANSWERS: usize = CALLS + 1;

/// How many unread outcomes (answers and failures) [`Calls`] can store. Further ones wait in the core.
const OUTCOMES: usize = 256;

/// How long an outcome may wait in the core for room in [`Calls`]. After that, this agent gives up the request of the
/// slowest client.
const PATIENCE: Duration = Duration::from_secs(2);

const TOO_SLOW: Refusal =
    Refusal::new(Cause::NoAnswer, "this client reads too slowly; the other answers are lost");

const LOST: Refusal = Refusal::new(
    Cause::NoAnswer,
    "this agent is ending, or has got another address; the other answers are lost",
);

/// The answer of one node to a request, or why there is none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Outcome<'a> {
    pub(crate) from: Address,
    /// The answer, and the fencing token of the leadership that took the request; 0 for a request to members.
    pub(crate) result: Result<(&'a [u8], u64), Failure>,
    is_overdue: bool,
    is_from_leader: bool,
}

impl<'a> Outcome<'a> {
    /// The result, with the failure in words.
    pub(crate) fn explained<const N: usize>(
        &self,
        node: &Node<N>,
        now: &Now,
    ) -> Result<(&'a [u8], u64), Refusal> {
        self.result.map_err(|failure| {
            if self.is_from_leader {
                Refusal::of_leader(node, now, failure, self.is_overdue)
            } else {
                Refusal::of_member(failure, self.is_overdue)
            }
        })
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress<'a> {
    /// There is no unread outcome, but one may still come.
    Waits,
    Next(Outcome<'a>),
    /// There are no more answers.
    Over,
    /// The other answers are lost.
    Cut(&'static Refusal),
}

#[derive(Clone, Copy, Debug)]
struct Call {
    id: CallId,
    /// Identifies the request outside the core.
    number: u32,
    kind: Kind,
    deadline: Instant,
    /// What the client gets after its unread outcomes. While this is [`Progress::Waits`], the core may have more of
    /// them.
    then: Progress<'static>,
}

impl Call {
    const fn is_open(&self) -> bool {
        matches!(self.then, Progress::Waits)
    }
}

#[derive(Clone, Copy, Debug)]
struct Unread {
    /// The number of the request.
    number: u32,
    from: Address,
    /// The place of the answer in [`Calls::answers`], and the fencing token.
    result: Result<(u8, u64), Failure>,
    /// The time of the request was over when the outcome came.
    is_overdue: bool,
    is_from_leader: bool,
}

#[derive(Debug)]
#[repr(C)]
pub(super) struct Calls {
    last_number: u32,
    /// Since when an outcome in the core has waited for room here; zero if none waits.
    full_since: Instant,
    calls: Vec<Call, CALLS>,
    unread: Vec<Unread, OUTCOMES>,
    /// The first [`CALLS`] places are for the answers of the leader, one for each request.
    answers: Bodies<{ CALLS + BROADCAST_ANSWERS }>,
}

impl Calls {
    pub(super) const EMPTY: Self = Self {
        last_number: 0,
        calls: Vec::new(),
        unread: Vec::new(),
        answers: Bodies::EMPTY,
        full_since: Instant::ZERO,
    };

    /// Returns the number of the request.
    pub(super) fn add(&mut self, id: CallId, kind: Kind, deadline: Instant) -> u32 {
        self.last_number = self.last_number.wrapping_add(1);
        let number = self.last_number;
        let call = Call { id, number, kind, deadline, then: Progress::Waits };
        // The caller has checked that there is room.
        let _ = self.calls.push(call);
        number
    }

    pub(super) fn is_full(&self) -> bool {
        self.calls.is_full()
    }

    pub(super) fn progress(&self, number: u32) -> Progress<'_> {
        if let Some(unread) = self.unread.iter().find(|unread| unread.number == number) {
            let result = unread.result.map(|(place, token)| (self.answers.get(place), token));
            let Unread { from, is_overdue, is_from_leader, .. } = *unread;
            return Progress::Next(Outcome { from, result, is_overdue, is_from_leader });
        }
        let call = self.calls.iter().find(|call| call.number == number);
        call.map_or(Progress::Over, |call| call.then)
    }

    pub(super) fn finish_outcome(&mut self, number: u32) {
        if let Some(at) = self.unread.iter().position(|unread| unread.number == number) {
            // `Vec::remove` keeps the order, unlike `swap_remove`. In another order, a client that has received a part
            // of one answer could get the rest of a different one.
            if let Ok((place, _)) = self.unread.remove(at).result {
                self.answers.free(place);
            }
        }
    }

    pub(super) fn lose(&mut self, now: Instant, core: &mut Core) {
        for call in self.calls.iter_mut().filter(|call| call.is_open()) {
            call.then = Progress::Cut(&LOST);
            core.cancel(now, call.id);
        }
    }

    pub(super) fn remove(&mut self, now: Instant, core: &mut Core, number: u32) {
        if let Some(at) = self.calls.iter().position(|call| call.number == number) {
            let call = self.calls.remove(at);
            if call.is_open() {
                core.cancel(now, call.id);
            }
            self.drop_answers(number, 0);
        }
    }

    /// Drops the answers to a request, except for the first `kept`.
    fn drop_answers(&mut self, number: u32, mut kept: usize) {
        let answers = &mut self.answers;
        self.unread.retain(|unread| {
            if unread.number != number || kept > 0 {
                kept -= usize::from(unread.number == number);
                return true;
            }
            if let Ok((place, _)) = unread.result {
                answers.free(place);
            }
            false
        });
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        if self.full_since == Instant::ZERO {
            return Instant::FAR_FUTURE;
        }
        self.full_since + PATIENCE
    }

    /// Takes outcomes from the core. Returns whether anything has changed for a client.
    pub(super) fn run(&mut self, now: Instant, core: &mut Core, stats: &mut Stats) -> bool {
        let mut has_changed = false;
        loop {
            if self.calls.is_empty() || !core.has_outcome() {
                // The system provides memory only when the agent first writes to it. With this check, an agent without
                // messages never writes here.
                if self.full_since > Instant::ZERO {
                    self.full_since = Instant::ZERO;
                }
                return has_changed;
            }
            if self.unread.is_full() || !self.answers.has_room(CALLS) {
                if self.full_since == Instant::ZERO {
                    self.full_since = now;
                }
                if now < self.full_since + PATIENCE {
                    return has_changed;
                }
                self.give_up_slowest(now, core);
                has_changed = true;
            }
            self.full_since = Instant::ZERO;
            let Some(outcome) = core.poll_outcome() else { return has_changed };
            let Some(call) = self.calls.iter_mut().find(|call| call.id == outcome.call) else {
                continue;
            };
            if outcome.is_last {
                call.then = Progress::Over;
            }
            let first_place = if call.kind == Kind::Send { 0 } else { CALLS };
            let result = outcome.result.and_then(|answer| {
                let place = self.answers.store(first_place, answer.body);
                place.map(|place| (place, answer.token)).ok_or(Failure::Lost)
            });
            if call.kind != Kind::Driver {
                *(if result.is_ok() { &mut stats.answers } else { &mut stats.failures }) += 1;
            }
            // There is room: the beginning of the loop has made sure of it.
            let _ = self.unread.push(Unread {
                number: call.number,
                from: outcome.from,
                result,
                is_overdue: call.deadline <= now,
                is_from_leader: call.kind == Kind::Send,
            });
            has_changed = true;
        }
    }

    /// Gives up the request with the most unread outcomes. Its first outcome stays, because the client may have
    /// received a part of it. If all places for answers are taken, failures do not count, because they take no place.
    fn give_up_slowest(&mut self, now: Instant, core: &mut Core) {
        let has_places = self.answers.has_room(CALLS);
        let takes_room = |unread: &&Unread| has_places || unread.result.is_ok();
        let count = |call: &Call| {
            let unread = self.unread.iter().filter(|unread| unread.number == call.number);
            unread.filter(takes_room).count()
        };
        let Some(at) = (0..self.calls.len()).max_by_key(|at| count(&self.calls[*at])) else {
            return;
        };
        let call = &mut self.calls[at];
        call.then = Progress::Cut(&TOO_SLOW);
        core.cancel(now, call.id);
        let number = call.number;
        self.drop_answers(number, 1);
    }
}
