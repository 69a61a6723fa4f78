//! `POST /v1/send` and `POST /v1/broadcast`: clients send messages to the leader, or to many members.

use core::iter::Empty;

use midge::message::{CallError, Failure};
use midge::{Duration, Instant};

use super::Api;
use super::answers::{MessageWriter, write_error};
use super::arguments::{Refusal, content_type, read_seconds, refuse_with};
use super::locks::{LEAVING, ReportReason};
use super::members::{Filter, SPACE};
use crate::http::{ContentType, Cursor, NO_PLACE, Next, Reply, Request, StatusCode, TextBuffer};
use crate::services::messages::{Outcome, Progress};

/// How long a client waits for answers if it gives no timeout.
const TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST_TIMEOUT: Duration = Duration::from_secs(3_600);

pub(super) const TOO_MANY: Refusal = (StatusCode::Busy, NO_PLACE);

pub(super) const TOO_MANY_CALLS: Refusal = (
    StatusCode::Busy,
    "this agent is at its limit of 32 messages that wait for answers, or of 8224 receivers of them; try again",
);

const TOO_SLOW: Refusal =
    (StatusCode::NoAnswer, "this client reads too slowly; the other answers are lost");

const LOST: Refusal = (
    StatusCode::NoAnswer,
    "this agent is ending, or has got another address; the other answers are lost",
);

/// Makes a cursor from the number of the request and from the position of `writer` in the message that it writes.
fn cursor(number: u32, writer: &MessageWriter) -> Cursor {
    let at = u64::from(number) << 32 | writer.position as u64;
    Cursor { kind: 0, mask: writer.is_begun.into(), at }
}

fn read_cursor(cursor: Cursor) -> (u32, MessageWriter) {
    let position = cursor.at as u32 as usize;
    (number_in(cursor), MessageWriter { position, is_begun: cursor.mask != 0 })
}

/// A node learns within this time after its start whether other nodes have a council.
const TIME_TO_LEARN: Duration = Duration::from_secs(10);

pub(super) const fn number_in(cursor: Cursor) -> u32 {
    (cursor.at >> 32) as u32
}

impl<const N: usize> Api<'_, N> {
    /// Sends a message to the leader.
    pub(super) fn send(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        if self.explain_no_council(&mut |status, why| reply.error(status, content, why)) {
            return Next::Done;
        }
        let timeout = self.check_call(request, reply);
        let called = timeout.and_then(|timeout| self.send_message(request.body, timeout));
        match called {
            Ok(number) => Next::Wait(cursor(number, &MessageWriter::START), Instant::FAR_FUTURE),
            Err(refusal) => refuse_with(reply, content, refusal),
        }
    }

    /// Writes the answer of the leader, when it has arrived, as the body of the HTTP answer.
    pub(super) fn resume_send(
        &mut self,
        request: &Request<'_>,
        from: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let (number, mut writer) = read_cursor(from);
        let (leader, result) = match self.messages.progress(number) {
            Progress::Waits => return Next::Wait(from, Instant::FAR_FUTURE),
            Progress::Next(Outcome { from, result }) => (from, result),
            Progress::Over | Progress::TooSlow | Progress::Lost => {
                (midge::Address::NONE, Err(Failure::Lost))
            }
        };
        match result {
            Ok((body, token)) => {
                let lines = format_args!("Midge-From: {leader}\r\nMidge-Token: {token}\r\n");
                if !writer.write_message(reply, lines, body) {
                    return Next::More(cursor(number, &writer));
                }
            }
            Err(failure) => self.explain_silent_leader(failure, &mut |status, why| {
                reply.error(status, content_type(request), why);
            }),
        }
        self.messages.end_call(self.now, number);
        Next::Done
    }

    /// If there is no council, passes the reason to `report` and returns `true`. If this node has just started,
    /// and may not know the council yet, returns `false`, and messages wait for a leader.
    pub(crate) fn explain_no_council(&self, report: &mut ReportReason<'_>) -> bool {
        let status = self.node.status();
        let is_alone = status.joined && status.alive + status.suspect == 1;
        let is_certain = is_alone || self.now.since(self.about.started) > TIME_TO_LEARN;
        let is_missing = is_certain && !self.node.knows_council();
        if is_missing {
            report(StatusCode::NoLeader, &self.summary());
        }
        is_missing
    }

    /// Sends a message to the leader. Returns the number of the request.
    pub(crate) fn send_message(&mut self, body: &[u8], timeout: Duration) -> Result<u32, Refusal> {
        self.node.start_messages(&mut self.messages.core);
        let called = self.messages.call(self.now, None::<Empty<_>>, body, timeout);
        called.map_err(explain_refusal)
    }

    pub(crate) fn explain_silent_leader(&self, failure: Failure, report: &mut ReportReason<'_>) {
        let is_missing_or_old = matches!(failure, Failure::NoLeader | Failure::TooOld);
        if !is_missing_or_old || !self.explain_no_leader("messages", report) {
            let (status, why) = explain_failure(failure);
            report(status, &format_args!("the leader has not answered: {why}"));
        }
    }

    /// Sends a message to the live members that have all tags in the argument `tag`.
    pub(super) fn broadcast(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = SPACE;
        let called = self.check_call(request, reply).and_then(|timeout| {
            let filter = Filter::of_live(request, &mut space);
            self.send_to_members(filter, request.body, timeout)
        });
        match called {
            Ok(number) => {
                let is_text = content == ContentType::Text;
                reply.begin(StatusCode::Ok, if is_text { content } else { ContentType::JsonLines });
                Next::Wait(cursor(number, &MessageWriter::START), Instant::FAR_FUTURE)
            }
            Err(refusal) => refuse_with(reply, content, refusal),
        }
    }

    /// Sends a message to the live members with these tags. Returns the number of the request.
    pub(crate) fn broadcast_message(
        &mut self,
        tags: &str,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        self.send_to_members(Filter::with_tags(tags), body, timeout)
    }

    fn send_to_members(
        &mut self,
        filter: Result<Filter<'_>, &'static str>,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        let filter = filter.map_err(|why| (StatusCode::BadRequest, why))?;
        self.node.start_messages(&mut self.messages.core);
        let members = self.node.members(0).filter(|(_, member)| filter.accepts(member));
        let members = members.map(|(_, member)| member.address);
        let called = self.messages.call(self.now, Some(members), body, timeout);
        called.map_err(explain_refusal)
    }

    /// Writes answers and errors until the page is full.
    pub(super) fn resume_broadcast(
        &mut self,
        request: &Request<'_>,
        from: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let in_json = content_type(request) != ContentType::Text;
        let ((number, mut writer), page) = (read_cursor(from), reply.page());
        loop {
            let (member, result) = match self.messages.progress(number) {
                Progress::Next(Outcome { from, result }) => (from, result),
                Progress::Waits => return Next::Wait(cursor(number, &writer), Instant::FAR_FUTURE),
                end => {
                    if !write_end(page, in_json, end) {
                        return Next::More(cursor(number, &writer));
                    }
                    break;
                }
            };
            let name = self.node.member(member).map_or("", |member| member.name);
            let is_whole = match result {
                Ok((body, _)) if in_json => writer.write_json(page, (member, name), body),
                Ok((body, _)) => writer.write_text(page, (member, name), body),
                Err(failure) => {
                    write_error(page, in_json, Some((member, name)), explain_failure(failure))
                }
            };
            if !is_whole {
                return Next::More(cursor(number, &writer));
            }
            writer = MessageWriter::START;
            self.messages.finish_outcome(number);
        }
        self.messages.end_call(self.now, number);
        Next::Done
    }

    /// Checks whether this agent can send a message for the client. Returns the timeout of the request.
    fn check_call(&self, request: &Request<'_>, reply: &Reply<'_>) -> Result<Duration, Refusal> {
        if self.node.is_shutting_down() {
            return Err(LEAVING);
        }
        if !reply.may_wait() {
            return Err(TOO_MANY);
        }
        let timeout = read_seconds(request, "timeout", TIMEOUT);
        let timeout =
            timeout.filter(|time| (Duration::from_millis(1)..=LONGEST_TIMEOUT).contains(time));
        let why = "timeout is a number of seconds, such as 30 or 0.5, and at most 3600";
        timeout.ok_or((StatusCode::BadRequest, why))
    }
}

fn explain_refusal(error: CallError) -> Refusal {
    match error {
        CallError::Busy => TOO_MANY_CALLS,
        CallError::TooLong => (StatusCode::BodyTooLarge, "a message has at most 16384 bytes"),
        CallError::NoReceiver => (StatusCode::NotFound, "no live member has these tags"),
    }
}

/// Writes why no more answers follow, unless all have arrived. Returns `false` if the page has no room for this.
pub(super) fn write_end(page: &mut TextBuffer<'_>, in_json: bool, end: Progress<'_>) -> bool {
    let why = match end {
        Progress::TooSlow => TOO_SLOW,
        Progress::Lost => LOST,
        _ => return true,
    };
    write_error(page, in_json, None, why)
}

/// The status and the text for a failure. In the text, "it" is the receiver of the message.
pub(crate) fn explain_failure(failure: Failure) -> Refusal {
    match failure {
        Failure::Lost => (
            StatusCode::NoAnswer,
            "it took too long, or it has restarted; it may have handled the message or not",
        ),
        Failure::NoLeader => (StatusCode::Leaderless, "no leader took the message in time"),
        Failure::Unreachable => (StatusCode::Unreachable, "it could not be reached"),
        Failure::Busy => (StatusCode::ReceiverBusy, "its programs had no room for the message"),
        Failure::NoHandler => {
            (StatusCode::NoProgram, "no program there takes messages; start one with midge inbox")
        }
        Failure::TooOld => (
            StatusCode::TooOld,
            "it does not support messages: upgrade it, unless it is a midge-mini",
        ),
        Failure::ProgramFailed => (StatusCode::ProgramFailed, "its program has failed"),
    }
}
