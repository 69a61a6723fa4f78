//! Finds the next request in the input of a connection.

use super::BODY_BYTES;
use super::app::App;
use super::buffers::{INPUT_BYTES, USUAL_INPUT_BYTES};
use super::chunks::{BadBody, Chunks};
use super::reply::StatusCode;
use super::request::{self, Found, Head, Headers, Request, Scan};

/// The unanswered input of a connection. The bytes themselves are in the buffer.
#[derive(Debug)]
pub(super) struct Incoming {
    /// The unanswered input is `buffer[start..end]`. The current request is at its beginning.
    start: usize,
    end: usize,
    /// The request cannot be complete before the input has this many bytes.
    needed: usize,
    scan: Scan,
    /// The length of the request's head; 0 until its end is found.
    head_bytes: usize,
    /// The length of the head, plus that of the body if the server reads the body.
    request_bytes: usize,
    /// `None` unless the server reads a chunked body.
    chunks: Option<Chunks>,
    /// `100 Continue` has been sent for this request.
    has_continued: bool,
    /// The method is `HEAD`, so the answer has no body. This is set before the request is parsed, because the answer to
    /// a malformed `HEAD` request has no body, either.
    head_only: bool,
}

/// What the input begins with.
pub(super) enum Received<'i> {
    /// A request that can be answered.
    Request(Head<'i>),
    /// Part of a request, or nothing.
    Incomplete,
    /// Only the head of a request. The client waits for `100 Continue` before it sends the body.
    AwaitsContinue,
    /// A request that is malformed, too large or not supported.
    Refused(StatusCode, &'static str),
    /// A request whose body is longer than this limit.
    BodyTooLarge(usize),
}

impl Incoming {
    pub(super) const EMPTY: Self = Self {
        start: 0,
        end: 0,
        needed: 1,
        scan: Scan::START,
        head_bytes: 0,
        request_bytes: 0,
        chunks: None,
        has_continued: false,
        head_only: false,
    };

    fn len(&self) -> usize {
        self.end - self.start
    }

    /// The unanswered input, at the end of a turn.
    pub(super) fn bytes<'i>(&self, buffer: &'i [u8; INPUT_BYTES]) -> &'i [u8] {
        &buffer[self.start..self.end]
    }

    /// Where the unanswered input belongs at the beginning of a turn.
    pub(super) fn place<'i>(&mut self, buffer: &'i mut [u8; INPUT_BYTES]) -> &'i mut [u8] {
        (self.start, self.end) = (0, self.len());
        &mut buffer[..self.end]
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the input may have a complete request. If so, call [`find_request`](Self::find_request).
    pub(super) fn may_be_complete(&self) -> bool {
        self.len() >= self.needed
    }

    pub(super) fn is_head_only(&self) -> bool {
        self.head_only
    }

    /// Returns the space for more input. To save memory, only a request with a long body uses more than the first
    /// [`USUAL_INPUT_BYTES`] of the buffer.
    pub(super) fn free_space<'i>(&mut self, buffer: &'i mut [u8; INPUT_BYTES]) -> &'i mut [u8] {
        let end =
            if self.chunks.is_some() { INPUT_BYTES } else { self.needed.max(USUAL_INPUT_BYTES) };
        if self.start > 0 && self.end >= end {
            buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.len());
        }
        &mut buffer[self.end..end]
    }

    /// Adds bytes that were read into the [free space](Self::free_space).
    pub(super) fn add(&mut self, bytes: usize) {
        self.end += bytes;
    }

    pub(super) fn find_request<'i, 'h>(
        &mut self,
        buffer: &'i mut [u8; INPUT_BYTES],
        headers: &'h mut Headers<'i>,
        listener: usize,
        app: &impl App,
    ) -> Received<'h> {
        let input = &mut buffer[self.start..self.end];
        if self.head_bytes == 0 {
            self.head_only = input.trim_ascii_start().starts_with(b"HEAD ");
            match self.scan.find_end(input) {
                Found::Nothing => {
                    self.needed = input.len() + 1;
                    return Received::Incomplete;
                }
                Found::End(end) => self.head_bytes = end,
                Found::Wrong((status, why)) => return Received::Refused(status, why),
            }
        }
        let (head, received) = input.split_at_mut(self.head_bytes);
        let mut head = match request::parse(head, headers) {
            Ok(head) => head,
            Err((status, why)) => return Received::Refused(status, why),
        };
        head.request.listener = listener;
        self.request_bytes = self.head_bytes;
        if head.body_bytes == 0 && !head.is_chunked {
            return Received::Request(head);
        }
        let Some(limit) = app.body_limit(&head.request) else {
            // The server does not read this body, so it cannot find the next request behind it.
            head.close = true;
            return Received::Request(head);
        };
        let limit = limit.min(BODY_BYTES);
        if head.body_bytes > limit {
            return Received::BodyTooLarge(limit);
        }
        let has_begun = !received.is_empty();
        let body_bytes = if head.is_chunked {
            let chunks = self.chunks.get_or_insert(Chunks::START);
            match chunks.decode(received, limit) {
                Ok(len) => self.end = self.start + self.head_bytes + len,
                Err(BadBody::TooLarge) => return Received::BodyTooLarge(limit),
                Err(BadBody::Malformed) => {
                    let why = "a chunk is malformed, or has extensions or trailers";
                    return Received::Refused(StatusCode::BadRequest, why);
                }
            }
            self.needed = self.end - self.start + 1;
            chunks.is_complete().then_some(chunks.len)
        } else {
            self.needed = self.head_bytes + head.body_bytes;
            (received.len() >= head.body_bytes).then_some(head.body_bytes)
        };
        if let Some(body_bytes) = body_bytes {
            self.request_bytes += body_bytes;
            head.request.body = &received[..body_bytes];
            return Received::Request(head);
        }
        if !head.expects_continue || self.has_continued || has_begun {
            return Received::Incomplete;
        }
        self.has_continued = true;
        Received::AwaitsContinue
    }

    /// Returns the request that is being answered. To save memory, the connection does not store the parsed request,
    /// but parses it again for each [page](super::PAGE_BYTES) of the answer.
    pub(super) fn current_request<'i, 'h>(
        &self,
        buffer: &'i [u8; INPUT_BYTES],
        headers: &'h mut Headers<'i>,
        listener: usize,
    ) -> Option<Request<'h>> {
        let (head, body) = buffer[self.start..][..self.request_bytes].split_at(self.head_bytes);
        let mut request = request::parse(head, headers).ok()?.request;
        request.listener = listener;
        request.body = body;
        Some(request)
    }

    /// Drops the request that has been answered.
    pub(super) fn finish_request(&mut self) {
        let start = self.start + self.request_bytes;
        let (start, end) = if start == self.end { (0, 0) } else { (start, self.end) };
        *self = Self { start, end, ..Self::EMPTY };
    }
}
