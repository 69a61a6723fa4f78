//! One connection: receives a request, sends its answer, then receives the next request.
//!
//! While a connection sends an answer, it reads no input. A client that does not read its answers delays only its own
//! requests.

use core::fmt;

use midge::Instant;
use nix::errno::Errno;

use super::app::{App, Cursor, Next, Topic};
use super::buffers::{Blocks, Buffer, Chain};
use super::incoming::{Incoming, Received};
use super::outgoing::Outgoing;
use super::reply::{Client, Output, Reply, StatusCode};
use super::request::{Head, NO_HEADERS, Request};
use super::slots::Slot;
use super::transport::{Step, Transport};
use super::{CLOSING_TIME, FIRST_BYTE_TIME, NO_PLACE, REQUEST_TIME};
use crate::sys::poll::{Event, Poll, Token};
use crate::sys::socket::Socket;

/// Counters since the start of the server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Accepted connections.
    pub connections: u64,
    /// Requests that reached the application.
    pub requests: u64,
    /// Requests that were malformed, too large or not supported.
    pub refused: u64,
    /// Connections that the server closed because the client took too long to send a request or to read an answer.
    pub timeouts: u64,
    /// Connections and requests that got the error `busy`: the server or the application could not take one more.
    pub busy: u64,
    /// Connections that were closed to make room for others.
    pub evicted: u64,
    /// Connections that could not be accepted.
    pub accept_errors: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Receive,
    /// Sends `100 Continue`.
    SendContinue,
    /// Sends a page: a part of an answer, or all of it.
    SendPage,
    /// Waits until the application can continue the answer from this cursor.
    Wait(Cursor),
    /// Reads further input, and drops it. If the server closed the socket at once, the last answer could be lost before
    /// the client reads it (RFC 9112 section 9.6).
    Drain,
}

/// The most steps that a connection takes in one turn. They are enough for about four requests, or for six pages of one
/// answer.
const STEPS: usize = 12;

#[derive(Debug)]
pub(super) struct Connection {
    transport: Transport,
    incoming: Incoming,
    outgoing: Outgoing,
    /// The unanswered input and the unsent output, between two turns.
    kept: [Chain; 2],
    /// The number of the listener that accepted this connection.
    listener: usize,
    phase: Phase,
    /// When [`expire`](Self::expire) is due.
    deadline: Instant,
    /// When the connection became idle, or when the present request began to arrive.
    since: Instant,
    /// What the present answer waits for, or has waited for last.
    topic: Option<Topic>,
    /// The present answer has one of the [`WAITING`](super::WAITING) places, until it is complete.
    has_place: bool,
    /// The application may be able to continue the answer that waits.
    is_woken: bool,
    /// The client has had an answer on this connection.
    has_answered: bool,
    /// The server is about to close this connection.
    is_closing: bool,
}

/// What the server lends a connection for one turn.
pub(super) struct Turn<'t, A> {
    pub(super) app: &'t mut A,
    pub(super) now: Instant,
    pub(super) slot: Slot,
    /// The connection has one of the [`WAITING`](super::WAITING) places, or one is free for it.
    pub(super) may_wait: bool,
    pub(super) stats: &'t mut Stats,
}

/// To make room, the server closes a connection of the first of these kinds that it has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    Draining,
    Idle,
    /// A request arrives, or is being answered.
    Active,
}

impl Connection {
    pub(super) fn new(socket: Socket, listener: usize, now: Instant) -> Self {
        Self {
            transport: Transport::new(socket),
            incoming: Incoming::EMPTY,
            outgoing: Outgoing::NONE,
            kept: [Chain::EMPTY; 2],
            listener,
            phase: Phase::Receive,
            deadline: now + REQUEST_TIME,
            since: now,
            topic: None,
            has_place: false,
            is_woken: false,
            has_answered: false,
            is_closing: false,
        }
    }

    pub(super) fn watch(&self, poll: &Poll, token: Token) -> Result<(), Errno> {
        self.transport.watch(poll, token)
    }

    pub(super) fn unwatch(&self, poll: &Poll) {
        self.transport.unwatch(poll);
    }

    pub(super) fn watch_output(&mut self, poll: &Poll, token: Token) {
        self.transport.watch_output(poll, token);
    }

    pub(super) fn handle_event(&mut self, event: &Event) {
        self.transport.handle_event(event);
    }

    pub(super) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Fills the buffer with what the connection has kept.
    pub(super) fn load(&mut self, buffer: &mut Buffer, blocks: &mut Blocks) {
        blocks.take(&mut self.kept[0], self.incoming.place(&mut buffer.input));
        blocks.take(&mut self.kept[1], &mut buffer.output[self.outgoing.unsent()]);
    }

    /// Keeps what the next turn needs of the buffer.
    pub(super) fn store(&mut self, buffer: &Buffer, blocks: &mut Blocks) {
        let unsent = &buffer.output[self.outgoing.unsent()];
        self.kept = [blocks.keep(self.incoming.bytes(&buffer.input)), blocks.keep(unsent)];
    }

    pub(super) fn kept_blocks(&self) -> usize {
        self.kept[0].len() + self.kept[1].len()
    }

    /// Whether the client is a [guest](super::GUESTS): it has connected to a listener other than the first.
    pub(super) fn is_guest(&self) -> bool {
        self.listener > 0
    }

    pub(super) fn has_place(&self) -> bool {
        self.has_place
    }

    pub(super) fn topic(&self) -> Option<Topic> {
        self.topic
    }

    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Wait(_))
    }

    /// Whether the client has closed the connection while its answer waits, or after the last answer. Over TCP, the
    /// server may learn this only after it has sent something.
    pub(super) fn is_abandoned(&self) -> bool {
        (self.is_waiting() || self.phase == Phase::Drain) && self.transport.is_closed()
    }

    /// Tells the connection that the application may be able to continue its answer.
    pub(super) fn wake(&mut self) {
        self.is_woken = true;
    }

    /// The rank of the connection, and since when it has this rank.
    pub(super) fn rank(&self, now: Instant) -> (Rank, Instant) {
        let is_silent = self.phase == Phase::Receive && self.incoming.is_empty();
        if self.phase == Phase::Drain {
            (Rank::Draining, self.since)
        } else if is_silent && self.transport.can_read() {
            (Rank::Active, now)
        } else if is_silent && (self.has_answered || now.since(self.since) >= FIRST_BYTE_TIME) {
            (Rank::Idle, self.since)
        } else {
            (Rank::Active, self.since)
        }
    }

    /// Sends the error `busy` right before the server closes the connection, unless another answer has begun. Returns
    /// whether it has done so.
    pub(super) fn send_busy(&mut self, buffer: &mut Buffer, why: &dyn fmt::Display) -> bool {
        let can_answer =
            self.phase == Phase::Receive || self.is_waiting() && !self.outgoing.has_head();
        if can_answer {
            self.fail(&mut buffer.output, StatusCode::Busy, why);
            let _ = self.outgoing.send(&buffer.output, &mut self.transport);
        }
        can_answer
    }

    /// Handles a deadline that has passed. If an answer waits, the application continues it. Otherwise, the client has
    /// taken too long.
    fn expire(&mut self, buffer: &mut Buffer, now: Instant, stats: &mut Stats) -> Step {
        stats.timeouts += u64::from(!self.is_waiting() && !self.is_closing);
        match self.phase {
            Phase::Wait(_) => Step::Continue,
            Phase::Receive if !self.incoming.is_empty() => {
                let why = "the request took longer than 10 s";
                self.fail(&mut buffer.output, StatusCode::Timeout, &why);
                self.begin_closing(now);
                Step::Continue
            }
            Phase::Receive | Phase::SendContinue | Phase::SendPage | Phase::Drain => Step::Close,
        }
    }

    /// Tells the application if the client does not get the whole answer.
    pub(super) fn abandon(&self, buffer: &Buffer, app: &mut impl App) {
        let cursor = match self.phase {
            Phase::Wait(cursor) => Some(cursor),
            Phase::SendPage => self.outgoing.cursor_for_abandon(),
            Phase::Receive | Phase::SendContinue | Phase::Drain => None,
        };
        let mut headers = NO_HEADERS;
        if let Some(cursor) = cursor
            && let Some(request) =
                self.incoming.current_request(&buffer.input, &mut headers, self.listener)
        {
            app.abandon(&request, cursor);
        }
    }

    pub(super) fn take_turn<A: App>(
        &mut self,
        buffer: &mut Buffer,
        turn: &mut Turn<'_, A>,
    ) -> Step {
        if self.deadline <= turn.now && self.expire(buffer, turn.now, turn.stats) == Step::Close {
            return Step::Close;
        }
        for count in 1..=STEPS + 1 {
            // A further step sends a page that is written, so that the connection need not keep it.
            if count > STEPS && self.outgoing.is_sent() {
                break;
            }
            let step = match self.phase {
                Phase::Receive => self.receive(buffer, turn),
                Phase::SendPage if !self.page_holds(turn.app) => self.rewrite_page(buffer, turn),
                Phase::SendContinue | Phase::SendPage if !self.outgoing.is_sent() => {
                    self.outgoing.send(&buffer.output, &mut self.transport)
                }
                Phase::SendContinue => {
                    self.phase = Phase::Receive;
                    Step::Continue
                }
                Phase::SendPage => self.continue_after_page(buffer, turn),
                Phase::Wait(_) if !self.is_woken && turn.now < self.deadline => Step::Block,
                Phase::Wait(cursor) => self.write_page(Some(cursor), buffer, turn),
                Phase::Drain => self.drain(buffer),
            };
            if step != Step::Continue {
                return step;
            }
        }
        Step::Continue
    }

    /// Answers a request that is complete, or reads more of it.
    fn receive<A: App>(&mut self, buffer: &mut Buffer, turn: &mut Turn<'_, A>) -> Step {
        let Buffer { input, output } = buffer;
        if self.incoming.may_be_complete() {
            let mut headers = NO_HEADERS;
            match self.incoming.find_request(input, &mut headers, self.listener, turn.app) {
                Received::Request(head) => return self.respond(&head, output, turn),
                Received::Incomplete => {}
                Received::AwaitsContinue => {
                    self.outgoing.set_continue(output);
                    self.phase = Phase::SendContinue;
                    return Step::Continue;
                }
                Received::Refused(status, why) => {
                    return self.refuse_request(output, status, &why, turn.stats);
                }
                Received::BodyTooLarge(limit) => {
                    let why: &dyn fmt::Display = match limit {
                        0 => &"this request must have no body: arguments go in the query",
                        _ => &format_args!("the body exceeds {limit} bytes"),
                    };
                    let status = StatusCode::BodyTooLarge;
                    return self.refuse_request(output, status, why, turn.stats);
                }
            }
        }
        if self.transport.has_ended() {
            if self.incoming.is_empty() {
                return Step::Close;
            }
            let why = "the request ended before it was complete";
            return self.refuse_request(output, StatusCode::BadRequest, &why, turn.stats);
        }
        let was_idle = self.incoming.is_empty() && self.has_answered;
        match self.transport.read(self.incoming.free_space(input)) {
            Ok(bytes) => {
                self.incoming.add(bytes);
                if was_idle {
                    self.since = turn.now;
                    self.deadline = turn.now + REQUEST_TIME;
                }
                Step::Continue
            }
            Err(step) => step,
        }
    }

    fn refuse_request(
        &mut self,
        output: &mut Output,
        status: StatusCode,
        why: &dyn fmt::Display,
        stats: &mut Stats,
    ) -> Step {
        stats.refused += 1;
        self.fail(output, status, why)
    }

    fn respond<A: App>(
        &mut self,
        head: &Head<'_>,
        output: &mut Output,
        turn: &mut Turn<'_, A>,
    ) -> Step {
        let head_only = head.request.head_only;
        let client = Client { speaks_http_1_0: head.speaks_http_1_0, head_only, close: head.close };
        self.outgoing.begin_answer(client);
        turn.stats.requests += 1;
        self.answer(output, &head.request, None, turn)
    }

    /// Lets the application write a page, from this cursor or from the beginning of the answer.
    fn write_page<A: App>(
        &mut self,
        from: Option<Cursor>,
        buffer: &mut Buffer,
        turn: &mut Turn<'_, A>,
    ) -> Step {
        self.is_woken = false;
        let Buffer { input, output } = buffer;
        let mut headers = NO_HEADERS;
        let Some(request) = self.incoming.current_request(input, &mut headers, self.listener)
        else {
            return Step::Close;
        };
        self.answer(output, &request, from, turn)
    }

    /// Lets the application write a page, and begins to send it. Waits if the application has written nothing.
    fn answer<A: App>(
        &mut self,
        output: &mut Output,
        request: &Request<'_>,
        from: Option<Cursor>,
        turn: &mut Turn<'_, A>,
    ) -> Step {
        let mut reply = Reply::new(output, turn.may_wait, turn.slot);
        let next = turn.app.respond(request, from, &mut reply);
        let written = reply.finish();
        turn.stats.busy += u64::from(written.status == Some(StatusCode::Busy));
        // The answer to a `HEAD` request has only one page.
        let is_last = self.incoming.is_head_only() && written.status.is_some();
        if let Next::Wait(cursor, until) = next
            && !is_last
        {
            if !turn.may_wait && until >= self.since + REQUEST_TIME {
                turn.stats.busy += 1;
                turn.app.abandon(request, cursor);
                // The application knows already, so closing the connection must not tell it again.
                self.phase = Phase::Drain;
                if self.outgoing.has_head() {
                    return Step::Close;
                }
                self.begin_closing(turn.now);
                return self.fail(output, StatusCode::Busy, &NO_PLACE);
            }
            (self.topic, self.has_place) = (Some(written.topic), turn.may_wait);
            if written.status.is_none() && written.len == 0 {
                self.phase = Phase::Wait(cursor);
                self.deadline = until;
                return Step::Block;
            }
        }
        if !self.outgoing.set_page(output, &written, from, next) {
            debug_assert!(false, "the application breaks the contract of Next");
            return Step::Close;
        }
        self.deadline = if self.has_place { turn.now } else { self.since } + REQUEST_TIME;
        self.phase = Phase::SendPage;
        Step::Continue
    }

    /// Returns `false` if the page relies on a [fact](super::Basis) that is not true any more. While the socket is
    /// full, returns `true` without asking the application: the fact may still change before the page can be sent.
    fn page_holds(&self, app: &mut impl App) -> bool {
        let can_send = self.transport.can_write() && !self.outgoing.is_sent();
        !can_send || self.outgoing.holds(app)
    }

    /// Lets the application write the page again, because the fact that it relies on is not true any more. If a part
    /// of the page has been sent, the connection ends instead.
    fn rewrite_page<A: App>(&mut self, buffer: &mut Buffer, turn: &mut Turn<'_, A>) -> Step {
        match self.outgoing.rewrite_from() {
            Ok(from) => self.write_page(from, buffer, turn),
            Err(()) => Step::Close,
        }
    }

    /// Sends an error, after which the connection ends.
    fn fail(&mut self, output: &mut Output, status: StatusCode, why: &dyn fmt::Display) -> Step {
        self.outgoing.set_error(output, self.incoming.is_head_only(), status, why);
        self.phase = Phase::SendPage;
        Step::Continue
    }

    /// Continues after a page has been sent: with the next page, or with the next request.
    fn continue_after_page<A: App>(&mut self, buffer: &mut Buffer, turn: &mut Turn<'_, A>) -> Step {
        match self.outgoing.next() {
            Next::More(cursor) => self.write_page(Some(cursor), buffer, turn),
            Next::Wait(cursor, until) => {
                self.phase = Phase::Wait(cursor);
                self.deadline = until;
                Step::Continue
            }
            Next::Done if self.outgoing.closes() => self.begin_drain(turn.now),
            Next::Done => {
                self.finish_request(turn.now);
                Step::Continue
            }
        }
    }

    fn finish_request(&mut self, now: Instant) {
        self.incoming.finish_request();
        self.phase = Phase::Receive;
        self.since = now;
        let is_idle = self.incoming.is_empty();
        self.deadline = if is_idle { Instant::FAR_FUTURE } else { now + REQUEST_TIME };
        (self.topic, self.has_place) = (None, false);
        self.is_woken = false;
        self.has_answered = true;
    }

    fn begin_drain(&mut self, now: Instant) -> Step {
        if self.transport.has_ended() || self.transport.end_output().is_err() {
            return Step::Close;
        }
        (self.phase, self.incoming) = (Phase::Drain, Incoming::EMPTY);
        self.begin_closing(now);
        Step::Continue
    }

    fn begin_closing(&mut self, now: Instant) {
        self.is_closing = true;
        (self.topic, self.has_place) = (None, false);
        self.deadline = now + CLOSING_TIME;
    }

    fn drain(&mut self, buffer: &mut Buffer) -> Step {
        match self.transport.read(&mut buffer.input) {
            Ok(0) => Step::Close,
            Ok(_) => Step::Continue,
            Err(step) => step,
        }
    }
}
