//! The messages of the program that embeds the agent. The agent's loop sends them, and gives received messages to the
//! handlers of the program.

use std::time;

use midge::message::Kind;
use midge::{Duration, Instant};

use super::error::MessageError;
use super::handler::{Message, Reacted};
use super::request::{Call, MemberAnswer, Stage, Wanted};
use super::shared::State;
use crate::api::Api;
use crate::runtime::CAPACITY;
use crate::services::members::TagFilter;
use crate::services::messages::{AnswerError, Kinds, Outcome, Progress, Received, Receivers};
use crate::services::refusal::{Cause, Refusal};
use crate::sys::os;
use crate::sys::text::Excerpt;

const KINDS: [(Kind, Kinds); 2] = [(Kind::Send, Kinds::SEND), (Kind::Broadcast, Kinds::BROADCAST)];

/// The argument `comes_back` for the functions of `api.messages`. It is `true` for clients of the HTTP API, which stop
/// waiting while they handle a message, and then wait again. A handler counts as waiting even while it handles a
/// message.
const COMES_BACK: bool = false;

#[derive(Debug, Default)]
pub(super) struct Listening {
    /// For each kind of message, whether a handler counts as waiting for it.
    kinds: [bool; 2],
    /// The messages that handlers work on, with their deadlines. At these, async handlers have to drop their calls.
    given: Vec<(u64, Instant)>,
}

impl Listening {
    pub(super) fn poll_timeout(&self) -> Instant {
        self.given.iter().map(|(_, deadline)| *deadline).min().unwrap_or(Instant::FAR_FUTURE)
    }

    /// Gives messages to the handlers of the program. Returns whether the handlers have something to do.
    pub(super) fn give_messages(&mut self, api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
        let now = api.clocks();
        self.given.retain(|(number, _)| api.messages.received(*number).is_some());
        let mut has_changed = self.poll_timeout() <= api.now;
        self.given.retain(|(_, deadline)| *deadline > api.now);
        for (kind, kinds) in KINDS {
            let handler = &mut state.handlers[kind as usize];
            has_changed |= handler.note_known();
            let listens = handler.is_set() && !api.node.is_shutting_down();
            let before = std::mem::replace(&mut self.kinds[kind as usize], listens);
            if !listens {
                if before {
                    api.messages.stop_waiting(api.now, kinds, COMES_BACK);
                }
                continue;
            }
            if !before {
                api.messages.start_waiting(api.node, &now, kinds);
            }
            while handler.has_room()
                && let Some(number) = api.messages.next_request(api.node, &now, kinds, COMES_BACK)
            {
                let Some(Received { from, token, deadline, body, .. }) =
                    api.messages.received(number)
                else {
                    continue;
                };
                let name = api.node.member(from).map_or("", |member| member.name);
                let token = (token > 0).then_some(token);
                let left = deadline.since(api.now);
                let deadline = time::Instant::now() + time::Duration::from_micros(left.as_micros());
                // This is after `deadline`, although the loop's clock has no nanoseconds.
                self.given.push((number, os::now() + left + Duration::from_millis(1)));
                let message = Message {
                    from: from.into(),
                    name: name.into(),
                    token,
                    deadline,
                    body: body.to_vec(),
                };
                handler.give(number, message);
                has_changed = true;
            }
        }
        has_changed
    }
}

/// Sends the results of the handlers. While the node is sending too many other answers, a result stays in `state`.
/// Returns when to try again.
pub(super) fn send_reactions(api: &mut Api<'_, CAPACITY>, state: &mut State) -> Instant {
    let mut due = Instant::FAR_FUTURE;
    state.reactions.retain(|Reacted { number, reaction, body }| {
        match api.messages.answer(api.now, *number, *reaction, body) {
            Err(AnswerError::Busy(pause)) => {
                due = due.min(api.now + pause);
                true
            }
            // `Unknown`: the handler was too slow. `TooLong` does not occur, because the handler's thread has checked
            // the length.
            Ok(()) | Err(AnswerError::Unknown | AnswerError::TooLong) => false,
        }
    });
    due
}

/// Sends the messages of the program, and takes the answers. Returns whether anything has changed for the program.
pub(super) fn follow_calls(api: &mut Api<'_, CAPACITY>, state: &mut State) -> bool {
    let mut has_changed = false;
    state.calls.retain(|call| {
        has_changed |= follow_call(api, call);
        !matches!(call.stage, Stage::Dropped(_))
    });
    has_changed
}

fn follow_call(api: &mut Api<'_, CAPACITY>, call: &mut Call) -> bool {
    match &call.stage {
        Stage::Wanted(wanted) => {
            call.stage = start(api, wanted).map_or_else(Stage::Refused, Stage::Open);
            true
        }
        Stage::Open(number) => {
            let number = *number;
            let mut has_changed = false;
            loop {
                let is_complete = match api.messages.progress(number) {
                    Progress::Waits => return has_changed,
                    Progress::Next(outcome) => {
                        let answer = read(api, outcome);
                        call.answers.push_back(answer);
                        api.messages.finish_outcome(number);
                        has_changed = true;
                        continue;
                    }
                    Progress::Over => true,
                    Progress::Cut(_) => false,
                };
                api.messages.end_call(api.now, number);
                call.stage = if is_complete { Stage::Complete } else { Stage::Incomplete };
                return true;
            }
        }
        Stage::Dropped(number) => {
            api.messages.end_call(api.now, *number);
            false
        }
        Stage::Complete | Stage::Incomplete | Stage::Refused(_) => false,
    }
}

fn start(api: &mut Api<'_, CAPACITY>, wanted: &Wanted) -> Result<u32, MessageError> {
    let (body, timeout, tags) = (&wanted.body, wanted.timeout(), wanted.tags.join(","));
    let wrong = |what: &str, text: &str, why: Refusal| {
        error(why.cause, format!("{what} '{}': {}", Excerpt(text), why.text()))
    };
    let called = if wanted.is_to_leader {
        api.messages.send(api.node, api.now, api.about.started, body, timeout)
    } else {
        let filter = TagFilter::new(&tags).map_err(|why| wrong("tag", &tags, why))?;
        let mut receivers = Receivers::new(filter, wanted.skips_self);
        for node in &wanted.to {
            receivers.name(api.node, node).map_err(|why| wrong("to", node, why))?;
        }
        api.messages.broadcast(api.node, api.now, &receivers, body, timeout)
    };
    called.map_err(|why| refusal(api, &why))
}

fn read(api: &Api<'_, CAPACITY>, outcome: Outcome<'_>) -> MemberAnswer {
    let name = api.node.member(outcome.from).map_or("", |member| member.name);
    let (result, token) = match outcome.explained(api.node, &api.clocks()) {
        Ok((body, token)) => (Ok(body.to_vec()), token),
        Err(why) => (Err(refusal(api, &why)), 0),
    };
    MemberAnswer { from: outcome.from.into(), name: name.into(), result, token }
}

fn refusal(api: &Api<'_, CAPACITY>, why: &Refusal) -> MessageError {
    error(why.cause, api.explain(why))
}

fn error(cause: Cause, text: String) -> MessageError {
    match cause {
        Cause::Leaving => MessageError::Ended,
        Cause::NoAnswer => MessageError::Lost(text),
        Cause::Unreachable => MessageError::Unreachable(text),
        Cause::Busy | Cause::ReceiverBusy => MessageError::Busy(text),
        Cause::NoProgram => MessageError::NoHandler(text),
        Cause::TooOld | Cause::OldLeader => MessageError::TooOld(text),
        Cause::ProgramFailed => MessageError::HandlerFailed(text),
        Cause::Invalid | Cause::TooLong | Cause::Conflict => MessageError::Invalid(text),
        Cause::NotFound => MessageError::NoMember(text),
        _ => MessageError::NoLeader(text),
    }
}
