//! Tests of the HTTP server with real sockets. The clock is simulated, so that no test waits.

mod answers;
mod chunks;
mod guests;
pub(crate) mod harness;
mod hostile;
mod limits;
mod mutated;
mod pauses;
mod sockets;

use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;

use midge::{Duration, Instant};
use nix::errno::Errno;

use harness::{Client, Timed, get};

use super::*;
use crate::sys::buffer::TextBuffer;
use crate::sys::poll::{Events, Poll, Token};

/// The number of rows of `/list`: as many as the member table of an agent has.
const ROWS: u64 = 8192;

/// The application of the tests.
#[derive(Default)]
struct Fake {
    now: Instant,
    /// Once this is set, `/wait` answers and `/feed` ends.
    open: bool,
    /// The paths of all requests.
    seen: Vec<String>,
    /// The pages of `/terms` and `/long-term` contain this number. It is also their [`Basis`]: a page with an earlier
    /// number must not be sent.
    term: u64,
    abandoned: Vec<Cursor>,
    /// Each attempt to send a page removes the last entry. If the entry is `true`, the process is paused right before
    /// this attempt, and the term ends.
    pauses: Vec<bool>,
}

// In `Cursor::kind`: which path is being answered.
const LIST: u8 = 1;
const WAIT: u8 = 2;
const FEED: u8 = 3;
const TERMS: u8 = 4;

/// The number of pages of `/terms`.
const PAGES: u64 = 3;

impl App for Fake {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        match request.path {
            "/echo" => Some(usize::MAX),
            "/small" => Some(10),
            "/hello" => Some(0),
            _ => None,
        }
    }

    fn respond(
        &mut self,
        request: &Request<'_>,
        cursor: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next {
        match cursor {
            None => self.begin(request, reply),
            Some(cursor) => self.resume(request, cursor, reply),
        }
    }

    fn abandon(&mut self, _request: &Request<'_>, cursor: Cursor) {
        self.abandoned.push(cursor);
    }

    fn holds(&mut self, basis: Basis) -> bool {
        if self.pauses.pop() == Some(true) {
            self.term += 1;
        }
        self.basis() == basis
    }
}

fn cursor(kind: u8, at: u64) -> Cursor {
    Cursor { kind, at, ..Cursor::default() }
}

/// The longest time that `/wait` waits.
const TIMEOUT: Duration = Duration::from_secs(30);

impl Fake {
    fn begin(&mut self, request: &Request<'_>, reply: &mut Reply<'_>) -> Next {
        self.seen.push(request.path.into());
        match (request.path, request.verb) {
            ("/hello", Verb::Get) => {
                reply.begin(StatusCode::Ok, ContentType::Text).push(b"hello\n");
            }
            ("/full", Verb::Get) => {
                let page = reply.begin(StatusCode::Ok, ContentType::Text);
                page.push(&[b'x'; reply::BODY_ROOM]);
            }
            ("/echo" | "/small", Verb::Post) => {
                let page = reply.begin(StatusCode::Ok, ContentType::Json);
                page.display(&request.body.len());
                page.push(b" ");
                page.push(&request.body[..request.body.len().min(100)]);
            }
            ("/list", Verb::Get) => {
                let page = reply.begin(StatusCode::Ok, ContentType::Text);
                return Self::list(0, page);
            }
            ("/wait", Verb::Get) => return self.wait(reply),
            ("/long-term", Verb::Get) => {
                reply.set_basis(self.basis());
                let text = format!("term {}{}the end\n", self.term, " ".repeat(PAGE_BYTES - 300));
                reply.begin(StatusCode::Ok, ContentType::Text).push(text.as_bytes());
            }
            ("/terms", Verb::Get) => {
                reply.begin(StatusCode::Ok, ContentType::Text);
                return self.terms(0, reply);
            }
            ("/busy", Verb::Get) => {
                reply.error(StatusCode::Busy, ContentType::Text, &"no room");
            }
            ("/feed", Verb::Get) => {
                reply.begin(StatusCode::Ok, ContentType::Text).push(b"begin\n");
                return Next::Wait(cursor(FEED, 0), Instant::FAR_FUTURE);
            }
            ("/escape", Verb::Get) => {
                let what = "no `\u{1b}[2J\r\nü\u{85}`";
                reply.error(StatusCode::BadRequest, ContentType::Text, &what);
            }
            _ => reply.error(StatusCode::NotFound, ContentType::Json, &"no such path"),
        }
        Next::Done
    }

    fn resume(&mut self, request: &Request<'_>, cursor: Cursor, reply: &mut Reply<'_>) -> Next {
        assert!(self.seen.iter().any(|path| path == request.path), "the request is known");
        match cursor.kind {
            LIST => Self::list(cursor.at, reply.page()),
            WAIT => {
                reply.set_cursor_if_unsent(cursor);
                self.wait(reply)
            }
            TERMS => self.terms(cursor.at, reply),
            FEED => {
                reply.page().push(b"more\n");
                if self.open { Next::Done } else { Next::Wait(cursor, Instant::FAR_FUTURE) }
            }
            _ => unreachable!("the application never returned this cursor"),
        }
    }

    fn list(mut at: u64, page: &mut TextBuffer<'_>) -> Next {
        while at < ROWS {
            if page.len() >= PAGE_BYTES {
                return Next::More(cursor(LIST, at));
            }
            page.display(&at);
            page.push(b" is a row about as long as a row in a list of members\n");
            at += 1;
        }
        Next::Done
    }

    fn basis(&self) -> Basis {
        Basis { kind: self.term, until: Instant::FAR_FUTURE }
    }

    fn terms(&self, at: u64, reply: &mut Reply<'_>) -> Next {
        reply.set_basis(self.basis());
        let text = format!("page {at} in term {}\n", self.term);
        reply.page().push(text.as_bytes());
        if at + 1 < PAGES { Next::More(cursor(TERMS, at + 1)) } else { Next::Done }
    }

    fn wait(&mut self, reply: &mut Reply<'_>) -> Next {
        if self.open {
            reply.begin(StatusCode::Ok, ContentType::Text).push(b"opened\n");
            return Next::Done;
        }
        if self.now >= Instant::ZERO + TIMEOUT {
            reply.begin(StatusCode::Ok, ContentType::Text).push(b"still shut\n");
            return Next::Done;
        }
        Next::Wait(cursor(WAIT, 0), Instant::ZERO + TIMEOUT)
    }
}

impl Timed for Fake {
    fn set_now(&mut self, now: Instant) {
        self.now = now;
    }
}

type World = harness::World<Fake>;

impl World {
    fn new() -> Self {
        crate::sys::own_descriptors::use_own_descriptors();
        Self::with(Fake::default())
    }
}
