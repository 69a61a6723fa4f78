//! A request to one node, from its start to its answer or failure.

use super::call::{CallId, Failure};
use super::section::Id;
use super::transfer::Transmission;
use super::{Kind, Rule, Rules};
use crate::address::Address;
use crate::time::{Duration, Instant};

/// After the first refusal of a request, this node waits for this long before it sends the request again. The time
/// doubles with each further refusal, at most `DOUBLED_MAX` times.
pub(super) const PAUSE: Duration = Duration::from_millis(50);
const DOUBLED_MAX: u8 = 4;

/// After this many tries without a reply, the chunks of a request do not count towards the limit `LOAD_AT_A_TIME` in
/// `sender.rs`. Otherwise, a receiver that does not answer would delay the requests to other receivers.
const PATIENCE: u8 = 3;

/// A value of [`Request::due`]: the next step of the request can begin at once, so it needs no timer.
pub(super) const READY: Instant = Instant::ZERO;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// This node sends the request when its turn comes, but not before `due`.
    Waiting,
    /// This node asks the receiver for a connection (rule 1 of `docs/messages.md`).
    Connecting,
    Sending,
    /// The receiver has all chunks. At `due` this node checks whether the receiver has restarted.
    Delivered,
    /// The answer: its index in `Sender::answers`, and its fencing token.
    Answered(u8, u64),
    Failed(Failure),
}

/// A call has one request for each of its receivers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) call: CallId,
    pub(super) kind: Kind,
    /// The index of its body in `Sender::bodies`.
    pub(super) body: u8,
    pub(super) state: State,
    pub(super) to: Address,
    pub(super) id: Id,
    pub(super) transmission: Transmission,
    pub(super) due: Instant,
    pub(super) deadline: Instant,
    pub(super) refusals: u8,
    /// The reason that the program gets if the request fails at the deadline. If the receiver may have taken the
    /// request, the program gets [`Failure::Lost`] instead.
    pub(super) failure: Failure,
}

impl Request {
    pub(super) const fn is_over(&self) -> bool {
        matches!(self.state, State::Answered(..) | State::Failed(_))
    }

    /// Whether the chunks of this request count towards the limit `LOAD_AT_A_TIME`.
    pub(super) fn is_active(&self) -> bool {
        matches!(self.state, State::Connecting | State::Sending)
            && self.transmission.tries < PATIENCE
    }

    /// Whether the receiver may have taken the request, because it may have all chunks. If so, this node must not send
    /// the request again under another number (rule 4 of `docs/messages.md`).
    pub(super) fn may_have_been_taken(&self, rules: Rules) -> bool {
        rules.contains(Rule::NeverRepeat)
            && (self.state == State::Delivered
                || self.state == State::Sending && self.transmission.is_all_sent())
    }

    /// Sends the request again at `due`, under another number. But if the receiver may have taken the request, the
    /// request fails with [`Failure::Lost`].
    pub(super) fn repeat(&mut self, due: Instant, rules: Rules) {
        if self.may_have_been_taken(rules) {
            self.state = State::Failed(Failure::Lost);
        } else {
            (self.state, self.due) = (State::Waiting, due);
        }
    }

    /// Sends the request again after a pause, under another number. If the request still waits at its deadline, it
    /// fails with `failure`.
    ///
    /// Call this only if the receiver has refused or declined the request. Otherwise, the request could be taken twice.
    pub(super) fn pause(&mut self, now: Instant, failure: Failure) {
        let pause = PAUSE
            .times(1 << self.refusals.min(DOUBLED_MAX))
            .max(self.transmission.handle_refusal(now));
        (self.state, self.due, self.failure) = (State::Waiting, now + pause, failure);
        self.refusals = self.refusals.saturating_add(1);
    }

    /// Ends the request with this failure, or with [`Failure::Lost`] if the receiver may have taken the request.
    pub(super) fn fail(&mut self, failure: Failure, rules: Rules) {
        let is_lost = self.may_have_been_taken(rules);
        self.state = State::Failed(if is_lost { Failure::Lost } else { failure });
    }

    /// Whether this node has to send a section for the request: a chunk, or a `Connect`, which asks for a connection.
    pub(super) fn has_section(&self) -> bool {
        match self.state {
            State::Connecting | State::Sending => self.transmission.next_chunk().is_some(),
            State::Delivered => self.due == READY,
            _ => false,
        }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let due = match self.state {
            State::Connecting | State::Sending => self.transmission.poll_timeout(),
            State::Waiting | State::Delivered if self.due != READY => self.due,
            State::Waiting | State::Delivered => Instant::FAR_FUTURE,
            State::Answered(..) | State::Failed(_) => return Instant::FAR_FUTURE,
        };
        due.min(self.deadline)
    }
}
