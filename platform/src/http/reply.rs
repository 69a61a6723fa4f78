//! The answer to a request: its head, its body, and their framing.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::app::{Basis, Cursor, Topic};
use super::slots::Slot;
use super::{BODY_BYTES, PAGE_BYTES};
use crate::sys::buffer::TextBuffer;
use crate::sys::json::Text;

/// The status of an answer: its number and its [code](Self::code).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StatusCode {
    /// 200
    Ok,
    /// 202
    Accepted,
    /// 204
    NoContent,
    /// 400
    BadRequest,
    /// 403
    Forbidden,
    /// 404
    NotFound,
    /// 405
    Method,
    /// 408
    Timeout,
    /// 409
    Conflict,
    /// 409: the request needs a leader, and there is none.
    NoLeader,
    /// 409: others hold the lock.
    Held,
    /// 409: the client does not hold the lock.
    Lost,
    /// 413
    BodyTooLarge,
    /// 417
    Expectation,
    /// 431
    HeadTooLarge,
    /// 501
    NotImplemented,
    /// 502: the program that got the message has failed.
    ProgramFailed,
    /// 503: no program on the receiving node takes messages.
    NoProgram,
    /// 503: the receiver's agent does not support messages.
    TooOld,
    /// 504: the receiver could not be reached.
    Unreachable,
    /// 504: no answer has come, but the message may have been handled.
    NoAnswer,
    /// 503: this agent has no room for the request.
    Busy,
    /// 503: another node has no room for the request.
    ReceiverBusy,
    /// 503: the node has not joined, is leaving, or does not meet a condition of the request.
    NotReady,
    /// 503: this node does not know the true time.
    NoClock,
    /// 503: there is no room for another lock.
    Full,
    /// 503: no leader has served the request in time, or a new leader grants no locks yet.
    Leaderless,
    /// 503: the leader's agent does not support locks and messages.
    OldLeader,
    /// 505
    Version,
}

impl StatusCode {
    /// The number and the reason phrase.
    const fn line(self) -> &'static str {
        match self {
            Self::Ok => "200 OK",
            Self::Accepted => "202 Accepted",
            Self::NoContent => "204 No Content",
            Self::BadRequest => "400 Bad Request",
            Self::Forbidden => "403 Forbidden",
            Self::NotFound => "404 Not Found",
            Self::Method => "405 Method Not Allowed",
            Self::Timeout => "408 Request Timeout",
            Self::Conflict | Self::NoLeader | Self::Held | Self::Lost => "409 Conflict",
            Self::BodyTooLarge => "413 Content Too Large",
            Self::Expectation => "417 Expectation Failed",
            Self::HeadTooLarge => "431 Request Header Fields Too Large",
            Self::NotImplemented => "501 Not Implemented",
            Self::ProgramFailed => "502 Bad Gateway",
            Self::Unreachable | Self::NoAnswer => "504 Gateway Timeout",
            Self::NoProgram
            | Self::TooOld
            | Self::Busy
            | Self::ReceiverBusy
            | Self::NotReady
            | Self::NoClock
            | Self::Full
            | Self::Leaderless
            | Self::OldLeader => "503 Service Unavailable",
            Self::Version => "505 HTTP Version Not Supported",
        }
    }

    /// The value of the field `code` in an error.
    pub(crate) const fn code(self) -> &'static str {
        match self {
            Self::Ok | Self::Accepted | Self::NoContent => "ok",
            Self::Forbidden => "forbidden",
            Self::NotFound => "not_found",
            Self::Method => "method",
            Self::Conflict => "conflict",
            Self::NoLeader | Self::Leaderless => "no_leader",
            Self::Held => "held",
            Self::Lost => "lost",
            Self::Full => "full",
            Self::OldLeader => "old_leader",
            Self::ProgramFailed => "program_failed",
            Self::NoProgram => "no_handler",
            Self::TooOld => "too_old",
            Self::Unreachable => "unreachable",
            Self::NoAnswer => "no_answer",
            Self::BodyTooLarge | Self::HeadTooLarge => "too_large",
            Self::Busy | Self::ReceiverBusy => "busy",
            Self::NotReady => "not_ready",
            Self::NoClock => "no_clock",
            Self::BadRequest
            | Self::Timeout
            | Self::Expectation
            | Self::NotImplemented
            | Self::Version => "bad_request",
        }
    }
}

/// The type of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContentType {
    /// `application/json`
    Json,
    /// `text/plain` in UTF-8
    Text,
    /// `application/x-ndjson`: one JSON object per line
    JsonLines,
    /// `text/event-stream`
    Events,
    /// The text format of Prometheus
    Metrics,
    /// `text/html` in UTF-8, compressed by gzip
    Html,
    /// `application/octet-stream`
    Bytes,
}

impl ContentType {
    const fn name(self) -> &'static str {
        match self {
            Self::Json => "application/json",
            Self::Text => "text/plain; charset=utf-8",
            Self::JsonLines => "application/x-ndjson",
            Self::Events => "text/event-stream",
            Self::Metrics => "text/plain; version=0.0.4; charset=utf-8",
            Self::Html => "text/html; charset=utf-8\r\nContent-Encoding: gzip",
            Self::Bytes => "application/octet-stream",
        }
    }
}

/// Any error. It is also the line of a broadcast for a member that has not answered, and the last line of a held lock.
#[derive(Serialize, Deserialize)]
pub(crate) struct Error<'a> {
    #[serde(borrow)]
    pub(crate) error: Text<'a>,
    /// As [`StatusCode::code`] gives it.
    pub(crate) code: &'a str,
    #[serde(skip_deserializing, skip_serializing_if = "Text::is_null")]
    pub(crate) addr: Text<'a>,
    #[serde(skip_deserializing, skip_serializing_if = "Text::is_null")]
    pub(crate) name: Text<'a>,
}

impl<'a> Error<'a> {
    pub(crate) fn new(status: StatusCode, why: &'a dyn fmt::Display) -> Self {
        Self { error: Text::Of(why), code: status.code(), addr: Text::Null, name: Text::Null }
    }
}

impl fmt::Display for Error<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.error.fmt(f)
    }
}

/// The space before the body, for the head of an answer and the first line of a chunk.
const BEFORE: usize = 512;
/// The space after the body, for the end of a chunk and the last chunk.
const BEHIND: usize = 7;

/// The longest page. It is full at [`PAGE_BYTES`], and then still has room for the longest item: a message in which JSON
/// needs six bytes for each one.
pub(super) const BODY_ROOM: usize = PAGE_BYTES + 6 * BODY_BYTES + 1_024;

/// A page with its head and its framing.
pub(super) type Output = [u8; BEFORE + BODY_ROOM + BEHIND];

/// One page of an answer.
#[derive(Debug)]
pub struct Reply<'a> {
    head: TextBuffer<'a>,
    page: TextBuffer<'a>,
    written: Written,
    may_wait: bool,
    slot: Slot,
}

/// What the application has said about a page. Its text is in the output.
#[derive(Clone, Copy, Debug)]
pub(super) struct Written {
    /// `None` unless this is the first page.
    pub(super) status: Option<StatusCode>,
    pub(super) basis: Option<Basis>,
    pub(super) if_unsent: Option<Cursor>,
    pub(super) topic: Topic,
    head_len: usize,
    pub(super) len: usize,
    pub(super) is_overfull: bool,
}

impl<'a> Reply<'a> {
    #[inline(never)]
    pub(super) fn new(output: &'a mut Output, may_wait: bool, slot: Slot) -> Self {
        let (head, page) = output[..BEFORE + BODY_ROOM].split_at_mut(BEFORE);
        let written = Written {
            status: None,
            basis: None,
            if_unsent: None,
            topic: Topic::Changes,
            head_len: 0,
            len: 0,
            is_overfull: false,
        };
        Self { head: TextBuffer::new(head), page: TextBuffer::new(page), written, may_wait, slot }
    }

    #[inline(never)]
    pub(super) fn finish(&self) -> Written {
        let (head_len, len) = (self.head.len(), self.page.len());
        Written { head_len, len, is_overfull: self.page.is_overfull(), ..self.written }
    }

    /// Begins an answer, and returns its first page. For later pages, call [`page`](Self::page).
    #[inline(never)]
    pub fn begin(&mut self, status: StatusCode, content: ContentType) -> &mut TextBuffer<'a> {
        self.written.status = Some(status);
        let (line, content) = (status.line(), content.name());
        self.add_headers(format_args!("HTTP/1.1 {line}\r\nContent-Type: {content}\r\n"));
        &mut self.page
    }

    /// Adds lines that end with CR LF to the head of an answer that has begun on this page.
    pub(crate) fn add_headers(&mut self, lines: fmt::Arguments<'_>) {
        self.head.display(&lines);
    }

    /// The page to write. Go on with another one when it has [`PAGE_BYTES`].
    pub fn page(&mut self) -> &mut TextBuffer<'a> {
        &mut self.page
    }

    /// Answers with an error: a line of text, or `{"error": ..., "code": ...}`.
    pub fn error(&mut self, status: StatusCode, content: ContentType, why: &dyn fmt::Display) {
        let (page, error) = (self.begin(status, content), Error::new(status, why));
        if content == ContentType::Text {
            page.display(&error)
        } else {
            page.json(&error)
        }
        page.push(b"\n");
    }

    /// Sets the fact that this page relies on, for example that this node leads. Only the first call for a page counts.
    pub fn set_basis(&mut self, basis: Basis) {
        self.written.basis.get_or_insert(basis);
    }

    /// If this is the last page, and the client goes away before it has the whole page,
    /// [`App::abandon`](super::App::abandon) gets this cursor.
    pub(crate) fn set_cursor_if_unsent(&mut self, cursor: Cursor) {
        self.written.if_unsent = Some(cursor);
    }

    /// Says what the answer waits for after this page.
    pub(crate) fn wait_for(&mut self, topic: Topic) {
        self.written.topic = topic;
    }

    /// The slot of the client's connection.
    pub(crate) fn slot(&self) -> Slot {
        self.slot
    }

    /// Whether the answer may wait for long, because one of the [`WAITING`](super::WAITING) places is free for it.
    /// Check this before you start an action whose result may take long.
    pub(crate) fn may_wait(&self) -> bool {
        self.may_wait
    }
}

/// How the client finds the end of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// By `Content-Length`: the body is one page.
    Sized,
    /// By the last chunk (RFC 9112 section 7.1).
    Chunked,
    /// By the end of the connection, for HTTP/1.0.
    UntilClose,
}

/// What the request says about the form of its answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Client {
    pub(super) speaks_http_1_0: bool,
    pub(super) head_only: bool,
    /// The connection ends after this answer.
    pub(super) close: bool,
}

/// Puts the head and the framing around a page. Returns the start and the end of the bytes to send.
pub(super) fn frame(
    output: &mut Output,
    written: &Written,
    framing: Framing,
    client: Client,
    is_last: bool,
) -> (usize, usize) {
    let (before, body) = output.split_at_mut(BEFORE);
    let mut head = TextBuffer::new(&mut before[written.head_len..]);
    if let Some(status) = written.status {
        match framing {
            // RFC 9110 section 8.6.
            _ if status == StatusCode::NoContent => {}
            Framing::Sized => head.display(&format_args!("Content-Length: {}\r\n", written.len)),
            Framing::Chunked => head.push(b"Transfer-Encoding: chunked\r\n"),
            Framing::UntilClose => {}
        }
        if matches!(status, StatusCode::Busy | StatusCode::ReceiverBusy) {
            head.push(b"Retry-After: 1\r\n");
        }
        if client.close {
            head.push(b"Connection: close\r\n");
        } else if client.speaks_http_1_0 {
            head.push(b"Connection: keep-alive\r\n");
        }
        // The answer may contain texts of other hosts. A browser must not take them for a web page or a script.
        head.push(b"Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\r\n");
    }
    let mut len = if client.head_only { 0 } else { written.len };
    if framing == Framing::Chunked && !client.head_only {
        let mut behind = TextBuffer::new(&mut body[len..]);
        if len > 0 {
            head.display(&format_args!("{len:x}\r\n"));
            behind.push(b"\r\n");
        }
        if is_last {
            behind.push(b"0\r\n\r\n");
        }
        len += behind.len();
    }
    debug_assert!(!head.is_overfull(), "the longest head fits");
    let head_len = written.head_len + head.len();
    before.copy_within(..head_len, BEFORE - head_len);
    (BEFORE - head_len, BEFORE + len)
}
