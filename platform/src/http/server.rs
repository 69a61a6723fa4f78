//! Accepts connections, gives them turns, and closes them if they take too long.

use midge::{Duration, Instant};
use nix::errno::Errno;

use super::app::App;
use super::buffers::Buffers;
use super::connection::{Connection, Turn};
use super::listener::Listener;
use super::stats::Stats;
use super::transport::Step;
use super::{GUESTS, GUESTS_WAITING, LISTENERS, SERVED, SLOTS, URGENT, WAITING};
use crate::poll::{Event, Interest, Poll, Token};
use crate::socket::Socket;

/// A server for one or more listeners. Connections to the first listener are local, and all others are
/// [guests](GUESTS).
///
/// After each poll, pass the events to [`handle_event`](Self::handle_event), and call [`run`](Self::run) once. If `run`
/// returns `true`, the next poll must not wait. Otherwise, it may wait until [`poll_timeout`](Self::poll_timeout).
#[derive(Debug)]
pub struct Server<'b, L: Listener> {
    listeners: [Option<L>; LISTENERS],
    /// The token of the first listener. The tokens of the other listeners follow, then those of the slots.
    first_token: usize,
    pub(super) memory: &'b mut Buffers,
    /// One bit for each slot. It is 1 if the connection may have something to do.
    ready: u64,
    /// The slot that has the first turn in the next run.
    first_slot: usize,
    /// One bit for each listener. It is 1 if the listener may have a connection to accept.
    accepting: u8,
    /// When to accept again after a failure.
    retry_at: Option<Instant>,
    stats: Stats,
}

/// The most connections that one run accepts from each listener.
const ACCEPTS: usize = 8;

const ALL_LISTENERS: u8 = (1 << LISTENERS) - 1;

/// After a connection could not be accepted, the server waits this long before it tries again. The usual reason for the
/// failure is that no file descriptor is left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

impl<L: Listener> Drop for Server<'_, L> {
    fn drop(&mut self) {
        self.memory.connections.clear();
    }
}

impl<'b, L: Listener> Server<'b, L> {
    /// The number of tokens that a server uses.
    pub const TOKENS: usize = LISTENERS + SLOTS;

    /// Makes a server that uses [`TOKENS`](Self::TOKENS) tokens in `poll`, from `first` on.
    ///
    /// # Errors
    /// The system cannot watch a listener.
    pub fn new(
        listeners: [Option<L>; LISTENERS],
        memory: &'b mut Buffers,
        poll: &Poll,
        first: Token,
    ) -> Result<Self, Errno> {
        for (at, listener) in listeners.iter().enumerate() {
            if let Some(listener) = listener {
                poll.add(listener, Token(first.0 + at), Interest::Read)?;
            }
        }
        Ok(Self {
            listeners,
            first_token: first.0,
            memory,
            ready: 0,
            first_slot: 0,
            accepting: ALL_LISTENERS,
            retry_at: None,
            stats: Stats::default(),
        })
    }

    /// The listener for local connections.
    pub(crate) const fn local_listener(&self) -> Option<&L> {
        self.listeners[0].as_ref()
    }

    /// Replaces the listener for local connections. Accepted connections go on.
    pub(crate) fn set_local_listener(&mut self, listener: L, poll: &Poll) -> Result<(), Errno> {
        poll.add(&listener, Token(self.first_token), Interest::Read)?;
        self.listeners[0] = Some(listener);
        Ok(())
    }

    /// Whether a token belongs to this server.
    pub fn owns(&self, token: Token) -> bool {
        (self.first_token..self.first_token + Self::TOKENS).contains(&token.0)
    }

    /// Stores what an event reports, for the next call of [`run`](Self::run). Ignores events that the server does not
    /// [own](Self::owns).
    pub fn handle_event(&mut self, event: &Event) {
        let Some(offset) = event.token().0.checked_sub(self.first_token) else { return };
        let Some(slot) = offset.checked_sub(LISTENERS) else {
            self.accepting |= 1 << offset;
            return;
        };
        if let Some(Some(connection)) = self.memory.connections.get_mut(slot) {
            connection.handle_event(event);
            self.ready |= 1 << slot;
        }
    }

    /// Makes the next [`run`](Self::run) call the application for every answer that [waits](super::Next::Wait).
    pub fn wake(&mut self) {
        for (slot, connection) in self.memory.connections.iter_mut().enumerate() {
            if connection.as_mut().is_some_and(Connection::wake) {
                self.ready |= 1 << slot;
            }
        }
    }

    /// Accepts connections, and gives a short turn to each connection that is ready. Returns `true` if there is still
    /// something to do.
    #[must_use]
    pub fn run<A: App>(&mut self, now: Instant, poll: &Poll, app: &mut A) -> bool {
        self.expire(now, app);
        self.close_abandoned(app);
        self.serve_draining(now, poll, app);
        self.accept_all(now, poll);
        let first = self.first_slot;
        self.first_slot = (first + 1) % SLOTS;
        for slot in (first..SLOTS).chain(0..first) {
            if self.ready & 1 << slot != 0 {
                self.serve(slot, now, poll, app);
            }
        }
        self.ready != 0 || self.accepting != 0
    }

    /// When [`run`](Self::run) is due even if no event comes.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let mut first = self.retry_at.unwrap_or(Instant::FAR_FUTURE);
        for connection in self.memory.connections.iter().flatten() {
            first = first.min(connection.deadline());
        }
        (first < Instant::FAR_FUTURE).then_some(first)
    }

    /// The counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    fn serve<A: App>(&mut self, slot: usize, now: Instant, poll: &Poll, app: &mut A) {
        let token = self.token(slot);
        let (waiting, guests) = self.count(Connection::has_waited);
        let Some(Some(connection)) = self.memory.connections.get_mut(slot) else {
            self.ready &= !(1 << slot);
            return;
        };
        let has_place = waiting < WAITING && (!connection.is_guest() || guests < GUESTS_WAITING);
        let mut turn = Turn {
            app,
            now,
            has_place: has_place || connection.has_waited(),
            has_urgent_place: waiting < WAITING + URGENT && !connection.is_guest(),
            stats: &mut self.stats,
        };
        match connection.take_turn(&mut self.memory.buffers[slot], &mut turn) {
            Step::Continue => {}
            Step::Block => {
                connection.watch_output(poll, token);
                self.ready &= !(1 << slot);
            }
            Step::Close => self.close(slot, app),
        }
    }

    fn token(&self, slot: usize) -> Token {
        Token(self.first_token + LISTENERS + slot)
    }

    /// Closes a connection. Calls [`App::abandon`] if the client does not get the rest of an answer.
    fn close(&mut self, slot: usize, app: &mut impl App) {
        if let Some(connection) = &self.memory.connections[slot] {
            connection.abandon(&self.memory.buffers[slot], app);
        }
        self.remove(slot);
    }

    /// Counts the connections for which `is_counted` holds, and the guests among them.
    fn count(&self, is_counted: fn(&Connection) -> bool) -> (usize, usize) {
        let (mut all, mut guests) = (0, 0);
        for connection in self.memory.connections.iter().flatten() {
            if is_counted(connection) {
                all += 1;
                guests += usize::from(connection.is_guest());
            }
        }
        (all, guests)
    }

    fn remove(&mut self, slot: usize) {
        self.memory.connections[slot] = None;
        self.ready &= !(1 << slot);
    }

    fn expire(&mut self, now: Instant, app: &mut impl App) {
        for slot in 0..self.memory.connections.len() {
            let Some(connection) = &mut self.memory.connections[slot] else { continue };
            if connection.deadline() > now {
                continue;
            }
            if !connection.is_waiting() && !connection.is_closing() {
                self.stats.timeouts += 1;
            }
            match connection.expire(&mut self.memory.buffers[slot], now) {
                Step::Close => self.close(slot, app),
                Step::Continue | Step::Block => self.ready |= 1 << slot,
            }
        }
    }

    /// Closes connections whose clients have gone while an answer waited. This frees their [`WAITING`] places and their
    /// locks for new requests, which the server handles later in the same run.
    fn close_abandoned(&mut self, app: &mut impl App) {
        for slot in 0..self.memory.connections.len() {
            if self.memory.connections[slot].as_ref().is_some_and(Connection::is_abandoned) {
                self.close(slot, app);
            }
        }
    }

    /// Gives a turn to connections that only wait for their clients to close them. So a client that connects again at
    /// once gets the same buffers, and the agent needs no further memory.
    fn serve_draining<A: App>(&mut self, now: Instant, poll: &Poll, app: &mut A) {
        for slot in 0..self.memory.connections.len() {
            let connection = self.memory.connections[slot].as_ref();
            if self.ready & 1 << slot != 0 && connection.is_some_and(Connection::is_draining) {
                self.serve(slot, now, poll, app);
            }
        }
    }

    fn accept_all(&mut self, now: Instant, poll: &Poll) {
        if self.retry_at.is_some_and(|retry_at| retry_at <= now) {
            self.retry_at = None;
            self.accepting = ALL_LISTENERS;
        }
        for listener in 0..LISTENERS {
            for _ in 0..ACCEPTS {
                if self.accepting & 1 << listener != 0 {
                    self.accept(listener, now, poll);
                }
            }
        }
    }

    fn accept(&mut self, listener: usize, now: Instant, poll: &Poll) {
        let accepted =
            self.listeners[listener].as_ref().map_or(Err(Errno::EAGAIN), Listener::accept);
        match accepted {
            Ok(socket) => self.admit(socket, listener, now, poll),
            Err(Errno::EAGAIN) => self.accepting &= !(1 << listener),
            Err(Errno::EINTR | Errno::ECONNABORTED) => {}
            Err(_) => {
                self.stats.accept_errors += 1;
                self.accepting &= !(1 << listener);
                self.retry_at = Some(now + ACCEPT_PAUSE);
            }
        }
    }

    /// Gives a new connection a slot. If the server cannot serve one more connection, the client only gets the error
    /// `busy`.
    fn admit(&mut self, socket: Socket, listener: usize, now: Instant, poll: &Poll) {
        self.stats.connections += 1;
        let mut connection = Connection::new(socket, listener, now);
        let is_refused = !self.make_place(connection.is_guest(), now);
        let Some(slot) = self.free_slot() else { return };
        if is_refused {
            self.stats.busy += 1;
            connection.refuse(&mut self.memory.buffers[slot], now);
        }
        if connection.watch(poll, self.token(slot)).is_err() {
            self.stats.accept_errors += 1;
            return;
        }
        self.memory.connections[slot] = Some(connection);
        self.ready |= 1 << slot;
    }

    /// Makes sure that one more connection can be served, if necessary by evicting another one. Returns `false` if the
    /// new connection cannot be served.
    fn make_place(&mut self, is_guest: bool, now: Instant) -> bool {
        let (served, guests) = self.count(|connection| !connection.is_closing());
        if is_guest && guests >= GUESTS {
            return self.evict(true, now);
        }
        served < SERVED || self.evict(false, now)
    }

    /// Closes the connection with the lowest [rank](Connection::eviction_rank). Returns `false` if none may be closed.
    fn evict(&mut self, only_guests: bool, now: Instant) -> bool {
        let mut lowest = None;
        for (slot, connection) in self.memory.connections.iter().enumerate() {
            let Some(connection) = connection else { continue };
            let Some(rank) = connection.eviction_rank(now) else { continue };
            let is_candidate = connection.is_guest() || !only_guests;
            if is_candidate && lowest.is_none_or(|(least, _)| rank < least) {
                lowest = Some((rank, slot));
            }
        }
        let Some((_, slot)) = lowest else { return false };
        self.remove(slot);
        self.stats.evicted += 1;
        true
    }

    /// Returns the lowest free slot. If no slot is free, removes the closing connection with the least time left, and
    /// returns its slot. There is such a connection, because the server serves only [`SERVED`] connections and has more
    /// slots.
    fn free_slot(&mut self) -> Option<usize> {
        let (mut oldest, mut first) = (None, Instant::FAR_FUTURE);
        for (slot, connection) in self.memory.connections.iter().enumerate() {
            let Some(connection) = connection else { return Some(slot) };
            if connection.is_closing() && connection.deadline() < first {
                (oldest, first) = (Some(slot), connection.deadline());
            }
        }
        if self.memory.connections.push(None).is_ok() {
            return Some(self.memory.connections.len() - 1);
        }
        self.remove(oldest?);
        oldest
    }
}
