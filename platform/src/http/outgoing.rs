//! The output of a connection. An answer consists of pages, and the server sends one page at a time.

use core::fmt;
use core::ops::Range;

use super::app::{App, Basis, Cursor, Next};
use super::reply::{self, Client, ContentType, Framing, Output, Reply, StatusCode, Written};
use super::slots::Slot;
use super::transport::{Step, Transport};

/// The state of the page that is being sent. Its text is in the buffer.
#[derive(Debug)]
pub(super) struct Outgoing {
    client: Client,
    framing: Framing,
    /// The unsent part of the page is `buffer[start..end]`.
    start: usize,
    end: usize,
    is_partly_sent: bool,
    /// The cursor from which the application wrote this page; `None` for the first one.
    written_from: Option<Cursor>,
    /// The fact that this page relies on, for example that this node leads.
    basis: Option<Basis>,
    /// If this is the last page, and the client does not get it, [`App::abandon`] gets this cursor.
    if_unsent: Option<Cursor>,
    next: Next,
    /// The answer has a head, in this page or an earlier one.
    has_head: bool,
}

impl Outgoing {
    pub(super) const NONE: Self = Self {
        client: Client { speaks_http_1_0: false, head_only: false, close: false },
        framing: Framing::Sized,
        start: 0,
        end: 0,
        is_partly_sent: false,
        written_from: None,
        basis: None,
        if_unsent: None,
        next: Next::Done,
        has_head: false,
    };

    pub(super) fn begin_answer(&mut self, client: Client) {
        self.client = client;
        self.has_head = false;
    }

    /// Frames a page of the application. Returns `false` if the application has made a mistake: the answer has no head,
    /// the page is too long, or a page after the first one is empty although more follow.
    pub(super) fn set_page(
        &mut self,
        buffer: &mut Output,
        written: &Written,
        written_from: Option<Cursor>,
        next: Next,
    ) -> bool {
        let begins = written.status.is_some();
        let is_stuck = written.len == 0 && !begins && next != Next::Done;
        let lacks_head = !self.has_head && !begins;
        if is_stuck || lacks_head || written.is_overfull {
            return false;
        }
        if begins {
            self.framing = match next {
                Next::Done => Framing::Sized,
                _ if self.client.speaks_http_1_0 => Framing::UntilClose,
                _ => Framing::Chunked,
            };
            self.client.close |= self.framing == Framing::UntilClose;
            self.has_head = true;
        }
        self.next = if self.client.head_only { Next::Done } else { next };
        let is_last = self.next == Next::Done;
        (self.start, self.end) = reply::frame(buffer, written, self.framing, self.client, is_last);
        self.is_partly_sent = false;
        self.written_from = written_from;
        (self.basis, self.if_unsent) = (written.basis, written.if_unsent);
        true
    }

    /// Writes an error that comes from the server, not from the application. The connection ends after the error,
    /// because the server may not know where the next request begins.
    pub(super) fn set_error(
        &mut self,
        buffer: &mut Output,
        head_only: bool,
        status: StatusCode,
        why: &dyn fmt::Display,
    ) {
        self.client = Client { speaks_http_1_0: false, head_only, close: true };
        let mut reply = Reply::new(buffer, false, Slot(0));
        reply.error(status, ContentType::Json, why);
        let written = reply.finish();
        (self.start, self.end) = reply::frame(buffer, &written, Framing::Sized, self.client, true);
        self.next = Next::Done;
        (self.basis, self.if_unsent) = (None, None);
    }

    /// Invites the client to send the body of its request.
    pub(super) fn set_continue(&mut self, buffer: &mut Output) {
        let text = b"HTTP/1.1 100 Continue\r\n\r\n";
        buffer[..text.len()].copy_from_slice(text);
        (self.start, self.end) = (0, text.len());
    }

    /// Where the unsent part of the page is in the buffer.
    pub(super) fn unsent(&self) -> Range<usize> {
        self.start..self.end
    }

    pub(super) fn has_head(&self) -> bool {
        self.has_head
    }

    pub(super) fn is_sent(&self) -> bool {
        self.start == self.end
    }

    /// Sends as much of the page as the socket takes.
    pub(super) fn send(&mut self, buffer: &Output, transport: &mut Transport) -> Step {
        match transport.write(&buffer[self.start..self.end]) {
            Ok(bytes) => {
                self.start += bytes;
                self.is_partly_sent = true;
                Step::Continue
            }
            Err(step) => step,
        }
    }

    /// Whether the fact that the page relies on is still true.
    pub(super) fn holds(&self, app: &mut impl App) -> bool {
        self.basis.is_none_or(|basis| app.holds(basis))
    }

    /// The cursor from which the application can write this page again; `None` for the first page. `Err` if a part of
    /// the page has been sent, because the page can then no longer be replaced.
    pub(super) fn rewrite_from(&self) -> Result<Option<Cursor>, ()> {
        if self.is_partly_sent { Err(()) } else { Ok(self.written_from) }
    }

    pub(super) fn next(&self) -> Next {
        self.next
    }

    /// The cursor for [`App::abandon`] if the connection ends now. `None` if the client has the whole answer, or if the
    /// application need not know.
    pub(super) fn cursor_for_abandon(&self) -> Option<Cursor> {
        match self.next {
            Next::More(cursor) | Next::Wait(cursor, _) => Some(cursor),
            Next::Done if self.is_sent() => None,
            Next::Done => self.if_unsent,
        }
    }

    /// Whether the connection ends after this answer.
    pub(super) fn closes(&self) -> bool {
        self.client.close
    }
}
