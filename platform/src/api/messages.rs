//! `POST /v1/send` and `POST /v1/broadcast`: clients send messages to the leader, or to many members.

use midge::limits::TAGS_BYTES;
use midge::message::Failure;
use midge::{Duration, Instant};

use super::Api;
use super::answers::{MessageWriter, write_error};
use super::arguments::{self, content_type, read_seconds};
use crate::http::{ContentType, Cursor, NO_PLACE, Next, Reply, Request, StatusCode, TextBuffer};
use crate::services::messages::{Outcome, Progress, WRONG_TAGS};
use crate::services::refusal::{Cause, Refusal};

/// How long a client waits for answers if it gives no timeout.
const TIMEOUT: Duration = Duration::from_secs(10);
const LONGEST_TIMEOUT: Duration = Duration::from_secs(3_600);

pub(super) const TOO_MANY: arguments::Refusal = (StatusCode::Busy, NO_PLACE);

/// Makes a cursor from the number of the request and from the position of `writer` in the message that it writes.
fn cursor(number: u32, writer: &MessageWriter) -> Cursor {
    let at = u64::from(number) << 32 | writer.position as u64;
    Cursor { kind: 0, mask: writer.is_begun.into(), at }
}

fn read_cursor(cursor: Cursor) -> (u32, MessageWriter) {
    let position = cursor.at as u32 as usize;
    (number_in(cursor), MessageWriter { position, is_begun: cursor.mask != 0 })
}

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
        let called = read_timeout(request, reply).and_then(|timeout| {
            self.messages.send(self.node, self.now, self.about.started, request.body, timeout)
        });
        match called {
            Ok(number) => Next::Wait(cursor(number, &MessageWriter::START), Instant::FAR_FUTURE),
            Err(why) => self.refuse(reply, content, &why),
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
            Progress::Over | Progress::Cut(_) => (midge::Address::NONE, Err(Failure::Lost)),
        };
        match result {
            Ok((body, token)) => {
                let lines = format_args!("Midge-From: {leader}\r\nMidge-Token: {token}\r\n");
                if !writer.write_message(reply, lines, body) {
                    return Next::More(cursor(number, &writer));
                }
            }
            Err(failure) => {
                let why = Refusal::of_leader(self.node, &self.clocks(), failure);
                self.refuse(reply, content_type(request), &why);
            }
        }
        self.messages.end_call(self.now, number);
        Next::Done
    }

    /// Sends a message to the live members that have all tags in the argument `tag`.
    pub(super) fn broadcast(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = [0; TAGS_BYTES];
        let called = read_timeout(request, reply).and_then(|timeout| {
            let tags = request.argument("tag", &mut space);
            let tags =
                tags.map_err(|_| Refusal::new(Cause::Invalid, WRONG_TAGS))?.unwrap_or_default();
            self.messages.broadcast(self.node, self.now, tags, request.body, timeout)
        });
        match called {
            Ok(number) => {
                let is_text = content == ContentType::Text;
                reply.begin(StatusCode::Ok, if is_text { content } else { ContentType::JsonLines });
                Next::Wait(cursor(number, &MessageWriter::START), Instant::FAR_FUTURE)
            }
            Err(why) => self.refuse(reply, content, &why),
        }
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
                    write_error(page, in_json, Some((member, name)), Refusal::from(failure).into())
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
}

/// The timeout of a request, if the server has a place for it to wait.
fn read_timeout(request: &Request<'_>, reply: &Reply<'_>) -> Result<Duration, Refusal> {
    if !reply.may_wait() {
        return Err(Refusal::new(Cause::Busy, NO_PLACE));
    }
    let timeout = read_seconds(request, "timeout", TIMEOUT);
    let timeout =
        timeout.filter(|time| (Duration::from_millis(1)..=LONGEST_TIMEOUT).contains(time));
    let why = "timeout is a number of seconds, such as 30 or 0.5, and at most 3600";
    timeout.ok_or(Refusal::new(Cause::Invalid, why))
}

/// Writes why no more answers follow, unless all have arrived. Returns `false` if the page has no room for this.
pub(super) fn write_end(page: &mut TextBuffer<'_>, in_json: bool, end: Progress<'_>) -> bool {
    let Progress::Cut(why) = end else { return true };
    write_error(page, in_json, None, (*why).into())
}
