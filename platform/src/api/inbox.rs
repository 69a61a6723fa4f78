//! `/v1/inbox`: programs of this node wait for messages, and answer them.

use midge::Instant;
use midge::message::Kind;

use super::Api;
use super::answers::MessageWriter;
use super::arguments::{content_type, read_seconds, read_switch, refuse_with};
use super::messages::TOO_MANY;
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, Values};
use crate::services::messages::{ANSWER_TIMEOUT, AnswerError, Kinds, Reaction, Received};
use crate::services::refusal::Refusal;
use crate::sys::text::{parse_number, parts};

pub(super) const INBOX: &str = "/v1/inbox";

/// In [`Cursor::kind`]: the program waits for a message, at most until the instant `at` (in microseconds).
const WAITS: u8 = 0;
/// In [`Cursor::kind`]: the program is getting a message. The upper 48 bits of `at` are the number of the message. The
/// lower 16 bits are the position in its body.
const GETS: u8 = 1;

/// The reply to a program that has answered a message, as text and as JSON. [`Values`] explains the placeholders.
const ANSWERED: &str = "$a\n|{\"id\":#a,\"result\":$a}\n";

const UNKNOWN: &str =
    "no such message waits for an answer: it was answered, or the 40 s for an answer are over";
const _: () = assert!(ANSWER_TIMEOUT.as_millis() == 40_000, "`UNKNOWN` says 40 s");

impl<const N: usize> Api<'_, N> {
    pub(super) fn next_message(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        if request.head_only {
            // `HEAD` would take a message, and throw its body away.
            reply.wrong_method(content, "GET");
            return Next::Done;
        }
        let forever = Instant::FAR_FUTURE.since(self.now);
        let (kinds, wait) = match (read_kinds(request), read_seconds(request, "wait", forever)) {
            _ if self.node.is_shutting_down() => {
                return refuse_with(reply, content, Refusal::LEAVING.into());
            }
            _ if !reply.may_wait() => return refuse_with(reply, content, TOO_MANY),
            (Some(kinds), Some(wait)) => (kinds, wait),
            (None, _) => {
                let why = "kind is send or broadcast";
                return refuse_with(reply, content, (StatusCode::BadRequest, why));
            }
            (_, None) => {
                let why = "wait is a number of seconds such as 30 or 0.5";
                return refuse_with(reply, content, (StatusCode::BadRequest, why));
            }
        };
        let clocks = self.clocks();
        self.messages.start_waiting(self.node, &clocks, kinds);
        let cursor = Cursor { kind: WAITS, mask: kinds.0, at: (self.now + wait).as_micros() };
        self.resume_next_message(request, cursor, reply)
    }

    pub(super) fn resume_next_message(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        if cursor.kind == GETS {
            let writer = MessageWriter { position: cursor.at as u16 as usize, is_begun: true };
            return self.write_received(cursor.at >> 16, writer, reply);
        }
        let (kinds, until) = (Kinds(cursor.mask), Instant::from_micros(cursor.at));
        // The last argument, `comes_back`, is `true`: the program answers the message, and then waits for the next one.
        let next = self.messages.next_request(self.node, &self.clocks(), kinds, true);
        let is_leaving = self.node.is_shutting_down();
        if next.is_none() && self.now < until && !is_leaving {
            return Next::Wait(cursor, until);
        }
        // The program will probably wait again soon. So the node still takes messages for a short time, unless the node
        // is leaving.
        self.messages.stop_waiting(self.now, kinds, !is_leaving);
        match next {
            Some(number) => self.write_received(number, MessageWriter::START, reply),
            None if is_leaving => {
                refuse_with(reply, content_type(request), Refusal::LEAVING.into())
            }
            None => {
                reply.begin(StatusCode::NoContent, ContentType::Text);
                Next::Done
            }
        }
    }

    fn write_received(
        &self,
        number: u64,
        mut writer: MessageWriter,
        reply: &mut Reply<'_>,
    ) -> Next {
        let Some(Received { kind, from, token, body }) = self.messages.received(number) else {
            // The time for an answer was over before the program had the whole message.
            return Next::Lost;
        };
        // If the program goes away before it has this part of the message, `abandon_next_message` gets this cursor.
        reply.set_cursor_if_unsent(getting(number, &writer));
        let is_whole = match kind {
            Kind::Send => {
                let head = format_args!(
                    "Midge-Id: {number}\r\nMidge-Kind: send\r\nMidge-From: {from}\r\nMidge-Token: {token}\r\n"
                );
                writer.write_message(reply, head, body)
            }
            // `Driver` does not occur: the agent itself answers such messages.
            Kind::Broadcast | Kind::Driver => {
                let head = format_args!(
                    "Midge-Id: {number}\r\nMidge-Kind: broadcast\r\nMidge-From: {from}\r\n"
                );
                writer.write_message(reply, head, body)
            }
        };
        if is_whole {
            return Next::Done;
        }
        Next::More(getting(number, &writer))
    }

    /// Handles the end of a program's connection. If the program has not got its whole message, another program may get
    /// that message.
    pub(super) fn abandon_next_message(&mut self, _: &Request<'_>, cursor: Cursor) {
        if cursor.kind == GETS {
            self.messages.put_back(cursor.at >> 16);
        } else {
            self.messages.stop_waiting(self.now, Kinds(cursor.mask), false);
        }
    }

    /// Handles a program's answer to a message.
    pub(super) fn answer_message(
        &mut self,
        request: &Request<'_>,
        _: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.resume_answer_message(request, Cursor::default(), reply)
    }

    pub(super) fn resume_answer_message(
        &mut self,
        request: &Request<'_>,
        _: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let content = content_type(request);
        let number = parts(request.path, b'/').nth(3).unwrap_or_default();
        let Some(number) = parse_number(number.as_bytes()) else {
            return refuse_with(reply, content, (StatusCode::NotFound, UNKNOWN));
        };
        let reaction = match (read_switch(request, "failed"), read_switch(request, "declined")) {
            (Some(false), Some(false)) => Reaction::Answered,
            (Some(true), Some(false)) => Reaction::Failed,
            (Some(false), Some(true)) => Reaction::Declined,
            _ => {
                let why = "failed and declined are 0 or 1, and not both 1";
                return refuse_with(reply, content, (StatusCode::BadRequest, why));
            }
        };
        let result = match self.messages.answer(self.now, number, reaction, request.body) {
            Err(AnswerError::Unknown) => {
                return refuse_with(reply, content, (StatusCode::NotFound, UNKNOWN));
            }
            // This does not occur, because the server refuses a body that is too long for a message.
            Err(AnswerError::TooLong) => return Next::Done,
            Err(AnswerError::Busy(_)) if !reply.may_wait() => {
                return refuse_with(reply, content, TOO_MANY);
            }
            Err(AnswerError::Busy(pause)) => {
                return Next::Wait(Cursor::default(), self.now + pause);
            }
            Ok(()) => match reaction {
                Reaction::Answered => "answered",
                Reaction::Failed => "failed",
                Reaction::Declined => "declined",
            },
        };
        let values = Values { numbers: &[number], texts: &[result], ..Values::NONE };
        reply.answer(StatusCode::Ok, content, ANSWERED, &values);
        Next::Done
    }
}

/// The cursor of a program that is getting the message `number`.
const fn getting(number: u64, writer: &MessageWriter) -> Cursor {
    Cursor { kind: GETS, mask: 0, at: number << 16 | writer.position as u64 }
}

fn read_kinds(request: &Request<'_>) -> Option<Kinds> {
    match request.argument("kind", &mut [0; 16]).ok()? {
        None => Some(Kinds::ALL),
        Some("send") => Some(Kinds::SEND),
        Some("broadcast") => Some(Kinds::BROADCAST),
        Some(_) => None,
    }
}
