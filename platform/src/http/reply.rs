//! The answer to a request: its head, its body, and their framing.

use core::fmt;

use super::PAGE_BYTES;
use super::next::{Basis, Cursor, Topic};
use super::slots::Slot;
use super::template::{Values, fill_form, show};
use super::text_buffer::TextBuffer;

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
    pub const fn line(self) -> &'static str {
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
    pub const fn code(self) -> &'static str {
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
        }
    }
}

/// The application's part of the head of an answer.
#[derive(Clone, Copy, Debug)]
struct Start {
    status: StatusCode,
    /// `None` if the application has written the header `Content-Type` itself.
    content: Option<ContentType>,
    /// The value of the header `Allow`.
    allow: Option<&'static str>,
    /// The length of the headers that the application has written into the page; 0 = none.
    head_bytes: usize,
}

/// One page of an answer.
#[derive(Debug)]
pub struct Reply<'a> {
    page: TextBuffer<'a>,
    start: Option<Start>,
    basis: Option<Basis>,
    /// If this is the last page, and the client does not get it, [`App::abandon`](super::App::abandon) gets this
    /// cursor.
    if_unsent: Option<Cursor>,
    may_wait: bool,
    slot: Slot,
    topic: Topic,
}

impl<'a> Reply<'a> {
    #[inline(never)]
    fn new(output: &'a mut [u8; PAGE_BYTES], may_wait: bool, slot: Slot) -> Self {
        let page = TextBuffer::new(&mut output[BEFORE..PAGE_BYTES - BEHIND]);
        Self {
            page,
            start: None,
            basis: None,
            if_unsent: None,
            may_wait,
            slot,
            topic: Topic::Changes,
        }
    }

    #[inline(never)]
    fn written(&self) -> Written {
        Written {
            topic: self.topic,
            start: self.start,
            basis: self.basis,
            if_unsent: self.if_unsent,
            len: self.page.len(),
            overfull: self.page.is_overfull(),
        }
    }

    /// Begins an answer, and returns its first page. For later pages, call [`page`](Self::page).
    #[inline(never)]
    pub fn begin(&mut self, status: StatusCode, content: ContentType) -> &mut TextBuffer<'a> {
        self.start = Some(Start { status, content: Some(content), allow: None, head_bytes: 0 });
        &mut self.page
    }

    /// Begins an answer with headers that the application writes itself. `lines` has to contain `Content-Type`, and
    /// each line ends with CR LF. If the body does not fit into the rest of this page, it has to begin on the next one.
    pub(crate) fn begin_with_head(
        &mut self,
        status: StatusCode,
        lines: fmt::Arguments<'_>,
    ) -> &mut TextBuffer<'a> {
        self.page.display(&lines);
        self.page.push(b"\r\n");
        let head_bytes = self.page.len();
        self.start = Some(Start { status, content: None, allow: None, head_bytes });
        &mut self.page
    }

    /// The page to write. It has room for [`BODY_ROOM`] bytes.
    pub fn page(&mut self) -> &mut TextBuffer<'a> {
        &mut self.page
    }

    /// Answers with an error: a line of text, or `{"error": ..., "code": ...}`.
    pub fn error(&mut self, status: StatusCode, content: ContentType, what: &dyn fmt::Display) {
        let write = |page: &mut TextBuffer<'_>, _, in_json| show(page, in_json, what);
        let values = Values { texts: &[status.code()], write: &write, ..Values::NONE };
        let content = if content == ContentType::Text { content } else { ContentType::Json };
        self.answer(status, content, "!a\n|{\"error\":!a,\"code\":$a}\n", &values);
        self.page.hide_keys();
    }

    /// Fills in a template, and answers with the result. `templates` contains one template for text and one for JSON:
    /// see [`fill_form`].
    #[inline(never)]
    pub fn answer(
        &mut self,
        status: StatusCode,
        content: ContentType,
        templates: &str,
        values: &Values<'_>,
    ) {
        let in_json = content != ContentType::Text;
        fill_form(self.begin(status, content), in_json, templates, values);
    }

    /// Answers 405, with the methods that the path has.
    pub fn wrong_method(&mut self, content: ContentType, allow: &'static str) {
        self.error(StatusCode::Method, content, &format_args!("use {allow} here"));
        if let Some(start) = &mut self.start {
            start.allow = Some(allow);
        }
    }

    /// Sets the fact that this page relies on, for example that this node leads. Only the first call for a page counts.
    pub fn set_basis(&mut self, basis: Basis) {
        self.basis.get_or_insert(basis);
    }

    /// If this is the last page, and the client goes away before it has the whole page,
    /// [`App::abandon`](super::App::abandon) gets this cursor.
    pub fn set_cursor_if_unsent(&mut self, cursor: Cursor) {
        self.if_unsent = Some(cursor);
    }

    /// Says what the answer waits for after this page.
    pub fn wait_for(&mut self, topic: Topic) {
        self.topic = topic;
    }

    /// The slot of the client's connection.
    pub fn slot(&self) -> Slot {
        self.slot
    }

    /// Whether the answer may wait for long, because one of the [`WAITING`](super::WAITING) places is free for it.
    /// Check this before you start an action whose result may take long.
    pub fn may_wait(&self) -> bool {
        self.may_wait
    }
}

/// How the client finds the end of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Framing {
    /// By `Content-Length`: the body fits into one page.
    Sized,
    /// By the last chunk (RFC 9112 section 7.1).
    Chunked,
    /// By the end of the connection, for HTTP/1.0.
    UntilClose,
}

/// What the request says about the form of its answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Client {
    /// The client speaks HTTP/1.0.
    pub(super) speaks_http_1_0: bool,
    pub(super) head_only: bool,
    /// The connection ends after this answer.
    pub(super) close: bool,
}

/// The space before the body, for the head of an answer and the first line of a chunk.
const BEFORE: usize = 256;
/// The space after the body, for the end of a chunk and the last chunk.
const BEHIND: usize = 7;
/// The space for the body in one page, bytes.
pub const BODY_ROOM: usize = PAGE_BYTES - BEFORE - BEHIND;

/// A page that the application has written. Its text is in the output buffer.
#[derive(Debug)]
pub(super) struct Written {
    start: Option<Start>,
    pub(super) basis: Option<Basis>,
    pub(super) if_unsent: Option<Cursor>,
    pub(super) topic: Topic,
    len: usize,
    overfull: bool,
}

impl Written {
    /// Whether this is the first page of an answer.
    pub(super) fn begins(&self) -> bool {
        self.start.is_some()
    }

    pub(super) fn is_busy(&self) -> bool {
        self.start.as_ref().is_some_and(|start| start.status == StatusCode::Busy)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(super) fn is_overfull(&self) -> bool {
        self.overfull
    }
}

pub(super) fn compose<T>(
    output: &mut [u8; PAGE_BYTES],
    may_wait: bool,
    slot: Slot,
    write: impl FnOnce(&mut Reply<'_>) -> T,
) -> (Written, T) {
    let mut reply = Reply::new(output, may_wait, slot);
    let result = write(&mut reply);
    (reply.written(), result)
}

/// Puts the head and the framing around a page. Returns the start and the end of the bytes to send.
pub(super) fn frame(
    output: &mut [u8; PAGE_BYTES],
    written: &Written,
    framing: Framing,
    client: Client,
    last: bool,
) -> (usize, usize) {
    let mut space = [0; BEFORE];
    let mut before = TextBuffer::new(&mut space);
    let head_bytes = written.start.as_ref().map_or(0, |start| start.head_bytes);
    let body_bytes = written.len - head_bytes;
    if let Some(start) = &written.start {
        head(&mut before, start, framing, client, body_bytes);
        // If the application has written headers into the page, the empty line follows them there.
        before.push(if head_bytes > 0 { b"" } else { b"\r\n" });
    }
    let mut end = BEFORE + head_bytes;
    if !client.head_only {
        end += body_bytes;
        // If the application has written headers into this page, the chunks begin on the next page.
        if framing == Framing::Chunked && head_bytes == 0 {
            if body_bytes > 0 {
                before.hex(body_bytes as u64, 3);
                before.push(b"\r\n");
            }
            let behind: &[u8] = match (body_bytes > 0, last) {
                (true, true) => b"\r\n0\r\n\r\n",
                (true, false) => b"\r\n",
                (false, true) => b"0\r\n\r\n",
                (false, false) => b"",
            };
            output[end..end + behind.len()].copy_from_slice(behind);
            end += behind.len();
        }
    }
    assert!(!before.is_overfull(), "the longest head fits");
    let begin = BEFORE - before.len();
    output[begin..BEFORE].copy_from_slice(before.written());
    (begin, end)
}

fn head(page: &mut TextBuffer<'_>, start: &Start, framing: Framing, client: Client, len: usize) {
    page.push(b"HTTP/1.1 ");
    page.push(start.status.line().as_bytes());
    if let Some(content) = start.content {
        page.push(b"\r\nContent-Type: ");
        page.push(content.name().as_bytes());
    }
    match framing {
        // An answer 204 must not have `Content-Length` (RFC 9110 section 8.6).
        _ if start.status == StatusCode::NoContent => {}
        Framing::Sized => {
            page.push(b"\r\nContent-Length: ");
            page.number(len as u64);
        }
        Framing::Chunked => page.push(b"\r\nTransfer-Encoding: chunked"),
        Framing::UntilClose => {}
    }
    if let Some(allow) = start.allow {
        page.push(b"\r\nAllow: ");
        page.push(allow.as_bytes());
    }
    if matches!(start.status, StatusCode::Busy | StatusCode::ReceiverBusy) {
        page.push(b"\r\nRetry-After: 1");
    }
    if client.close {
        page.push(b"\r\nConnection: close");
    } else if client.speaks_http_1_0 {
        page.push(b"\r\nConnection: keep-alive");
    }
    // The answer may contain texts of other hosts. A browser must not take them for a web page or a script.
    page.push(b"\r\nCache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n");
}
