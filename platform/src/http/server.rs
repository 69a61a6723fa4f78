//! Accepts connections, gives them turns, and closes them if they take too long.

use core::fmt;
use std::os::fd::AsFd;

use midge::{Duration, Instant};
use nix::errno::Errno;

use super::app::{App, Topic};
use super::buffers::{Buffers, SHARE};
use super::connection::{Connection, Rank, Stats, Turn};
use super::slots::Slot;
use super::transport::Step;
use super::{GUESTS, GUESTS_WAITING, LISTENERS, SERVED, SLOTS, WAITING};
use crate::sys::poll::{Event, Interest, Poll, Token};
use crate::sys::socket::Socket;

/// A listener whose [`accept`](Self::accept) never blocks. Its descriptor is readable while a connection waits.
pub trait Listener: AsFd {
    /// Accepts the next connection.
    ///
    /// # Errors
    /// `EAGAIN` when no connection waits, or another error of accept(2).
    fn accept(&self) -> Result<Socket, Errno>;
}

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
    /// Of local clients, and of guests.
    rooms: [Room; 2],
    /// The slots at which the turns of [`Buffers::ready`] and of [`Buffers::crowd`] go on.
    next_turns: [usize; 2],
    /// One bit for each listener. It is 1 if the listener may have a connection to accept.
    accepting: u8,
    /// When to accept again after a failure.
    retry_at: Option<Instant>,
    stats: Stats,
}

/// The connections of one kind of clients, and their limits.
#[derive(Debug)]
struct Room {
    served: usize,
    most_served: usize,
    waiting: usize,
    most_waiting: usize,
}

impl Room {
    /// With fewer `descriptors` than [`SLOTS`], all limits shrink alike.
    fn new(served: usize, waiting: usize, descriptors: usize) -> Self {
        let shrink = |limit| limit * descriptors.min(SLOTS) / SLOTS;
        let most_served = shrink(served).max(4);
        let most_waiting = shrink(waiting).clamp(2, most_served - 2);
        Self { served: 0, most_served, waiting: 0, most_waiting }
    }
}

/// The most turns that one run gives to [`Buffers::ready`], and to [`Buffers::crowd`].
const TURNS: [usize; 2] = [64, 8];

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
            rooms: Self::rooms(SLOTS),
            next_turns: [0; 2],
            accepting: ALL_LISTENERS,
            retry_at: None,
            stats: Stats::default(),
        })
    }

    fn rooms(descriptors: usize) -> [Room; 2] {
        [Room::new(SERVED, WAITING, descriptors), Room::new(GUESTS, GUESTS_WAITING, descriptors)]
    }

    /// Lets clients use only about this many descriptors. Call this before the first run.
    pub fn limit_descriptors(&mut self, descriptors: usize) {
        self.rooms = Self::rooms(descriptors);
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
            self.memory.ready.set(slot, true);
        }
    }

    /// Makes the next runs call the application for every answer that [waits](super::Next::Wait).
    pub fn wake(&mut self) {
        [Topic::Changes, Topic::Feed, Topic::Own].into_iter().for_each(|it| self.wake_topic(it));
    }

    /// Like [`wake`](Self::wake), for the answers that wait for this topic.
    pub fn wake_topic(&mut self, topic: Topic) {
        let Buffers { crowd, woken, topics, .. } = &mut *self.memory;
        crowd.add_all(&topics[topic as usize]);
        woken.add_all(&topics[topic as usize]);
    }

    /// Like [`wake`](Self::wake), for the answer in this slot.
    pub fn wake_slot(&mut self, slot: u16) {
        self.memory.ready.set(slot.into(), true);
        self.memory.woken.set(slot.into(), true);
    }

    /// Gives a short turn to some of the connections that are ready, and accepts connections. Returns `true` if there
    /// is still something to do.
    #[must_use]
    pub fn run<A: App>(&mut self, now: Instant, poll: &Poll, app: &mut A) -> bool {
        self.close_abandoned(poll, app);
        while let Some((deadline, slot)) = self.memory.deadlines.first()
            && deadline <= now
        {
            self.memory.deadlines.set(slot, Instant::FAR_FUTURE);
            self.memory.ready.set(slot, true);
        }
        // The crowd comes first, so that a connection which joins it in this run has no second turn.
        self.serve_queue(true, now, poll, app);
        self.serve_queue(false, now, poll, app);
        self.accept_all(now, poll, app);
        !self.memory.ready.is_empty() || !self.memory.crowd.is_empty() || self.accepting != 0
    }

    /// When [`run`](Self::run) is due even if no event comes.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Instant> {
        let first = self.memory.deadlines.first().map(|(deadline, _)| deadline);
        first.into_iter().chain(self.retry_at).min()
    }

    /// The counters.
    pub fn stats(&self) -> Stats {
        self.stats
    }

    /// Gives turns in the order of the slots, and goes on where the last run has stopped.
    fn serve_queue<A: App>(&mut self, is_crowd: bool, now: Instant, poll: &Poll, app: &mut A) {
        let queue = usize::from(is_crowd);
        let mut from = core::mem::take(&mut self.next_turns[queue]);
        for _ in 0..TURNS[queue] {
            let slots = if is_crowd { &self.memory.crowd } else { &self.memory.ready };
            let Some(slot) = slots.next(from) else { return };
            self.serve(slot, now, poll, app);
            from = slot + 1;
        }
        self.next_turns[queue] = from;
    }

    fn serve<A: App>(&mut self, slot: usize, now: Instant, poll: &Poll, app: &mut A) {
        let token = self.token(slot);
        let Buffers { buffer, blocks, connections, ready, crowd, woken, .. } = &mut *self.memory;
        ready.set(slot, false);
        crowd.set(slot, false);
        let is_woken = woken.set(slot, false);
        let Some(Some(connection)) = connections.get_mut(slot) else { return };
        if is_woken {
            connection.wake();
        }
        let room = &mut self.rooms[usize::from(connection.is_guest())];
        room.waiting -= usize::from(connection.has_place());
        let may_wait = room.waiting < room.most_waiting;
        let mut turn = Turn { app, now, slot: Slot(slot as u16), may_wait, stats: &mut self.stats };
        connection.load(buffer, blocks);
        let step = connection.take_turn(buffer, &mut turn);
        room.waiting += usize::from(connection.has_place());
        if step == Step::Close || connection.is_abandoned() {
            connection.abandon(buffer, app);
            return self.remove(slot, poll);
        }
        connection.store(buffer, blocks);
        connection.watch_output(poll, token);
        crowd.set(slot, step == Step::Continue);
        let (deadline, topic) = (connection.deadline(), connection.topic());
        self.schedule(slot, deadline, topic);
        self.free_blocks(poll, app);
    }

    /// Notes when a slot needs its next turn, and what wakes it earlier.
    fn schedule(&mut self, slot: usize, deadline: Instant, topic: Option<Topic>) {
        self.memory.deadlines.set(slot, deadline);
        for (at, slots) in self.memory.topics.iter_mut().enumerate() {
            slots.set(slot, topic.is_some_and(|topic| topic as usize == at));
        }
    }

    fn token(&self, slot: usize) -> Token {
        Token(self.first_token + LISTENERS + slot)
    }

    /// Closes a connection between its turns. Calls [`App::abandon`] if the client does not get the rest of an answer.
    /// With a `limit`, the client gets the error `busy` if that is possible.
    fn close(
        &mut self,
        slot: usize,
        limit: Option<&dyn fmt::Display>,
        poll: &Poll,
        app: &mut impl App,
    ) {
        let Buffers { buffer, blocks, connections, .. } = &mut *self.memory;
        let Some(connection) = &mut connections[slot] else { return };
        connection.load(buffer, blocks);
        connection.abandon(buffer, app);
        self.stats.busy += u64::from(limit.is_some_and(|why| connection.send_busy(buffer, why)));
        self.remove(slot, poll);
    }

    /// Frees the slot of a connection that keeps no blocks.
    fn remove(&mut self, slot: usize, poll: &Poll) {
        if let Some(connection) = self.memory.connections[slot].take() {
            connection.unwatch(poll);
            let room = &mut self.rooms[usize::from(connection.is_guest())];
            room.served -= 1;
            room.waiting -= usize::from(connection.has_place());
        }
        self.memory.free.set(slot, true);
        self.schedule(slot, Instant::FAR_FUTURE, None);
    }

    /// Closes connections whose clients have gone. This frees their places and their locks for new requests, which the
    /// server handles later in the same run.
    fn close_abandoned(&mut self, poll: &Poll, app: &mut impl App) {
        let mut from = 0;
        while let Some(slot) = self.memory.ready.next(from) {
            if matches!(self.memory.connections.get(slot), Some(Some(it)) if it.is_abandoned()) {
                self.close(slot, None, poll, app);
            }
            from = slot + 1;
        }
    }

    /// The slot of the connection with the lowest rank, of those that have one.
    fn lowest<R: Ord + Copy>(&self, rank: impl Fn(&Connection) -> Option<R>) -> Option<(R, usize)> {
        let slots = self.memory.connections.iter().enumerate();
        slots.filter_map(|(slot, connection)| Some((rank(connection.as_ref()?)?, slot))).min()
    }

    /// Makes sure that the next connection can keep its bytes. Closes connections that have more than their share:
    /// first those that the server waits for, and of those the largest.
    fn free_blocks(&mut self, poll: &Poll, app: &mut impl App) {
        while self.memory.blocks.are_short()
            && let Some((_, slot)) = self.lowest(|it| {
                (it.kept_blocks() > SHARE).then(|| (it.is_waiting(), usize::MAX - it.kept_blocks()))
            })
        {
            self.stats.evicted += 1;
            let why = "unfinished requests fill the limit of 1 MiB at this agent; try again";
            self.close(slot, Some(&why), poll, app);
        }
    }

    fn accept_all<A: App>(&mut self, now: Instant, poll: &Poll, app: &mut A) {
        if self.retry_at.is_some_and(|retry_at| retry_at <= now) {
            self.retry_at = None;
            self.accepting = ALL_LISTENERS;
        }
        for listener in 0..LISTENERS {
            for _ in 0..ACCEPTS {
                if self.accepting & 1 << listener != 0 {
                    self.accept(listener, now, poll, app);
                }
            }
        }
    }

    fn accept<A: App>(&mut self, listener: usize, now: Instant, poll: &Poll, app: &mut A) {
        let accepted =
            self.listeners[listener].as_ref().map_or(Err(Errno::EAGAIN), Listener::accept);
        match accepted {
            Ok(socket) => self.admit(Connection::new(socket, listener, now), now, poll, app),
            Err(Errno::EAGAIN) => self.accepting &= !(1 << listener),
            Err(Errno::EINTR | Errno::ECONNABORTED) => {}
            Err(_) => {
                self.stats.accept_errors += 1;
                self.accepting &= !(1 << listener);
                self.retry_at = Some(now + ACCEPT_PAUSE);
            }
        }
    }

    /// Gives a new connection a slot, and its first turn.
    fn admit<A: App>(&mut self, connection: Connection, now: Instant, poll: &Poll, app: &mut A) {
        self.stats.connections += 1;
        let is_guest = connection.is_guest();
        self.make_room(is_guest, now, poll, app);
        let Buffers { connections, free, .. } = &*self.memory;
        let slot = free.next(0).unwrap_or(connections.len());
        if connection.watch(poll, self.token(slot)).is_err() {
            self.stats.accept_errors += 1;
            return;
        }
        if !self.memory.free.set(slot, false) {
            // There are as many slots as the rooms have together.
            let _ = self.memory.connections.push(None);
        }
        self.memory.connections[slot] = Some(connection);
        self.rooms[usize::from(is_guest)].served += 1;
        self.serve(slot, now, poll, app);
    }

    /// If the room is full, closes the oldest connection of the lowest [`Rank`] that has no place to wait. There is
    /// one, because a room has fewer places than connections. So no client can keep a new one out.
    fn make_room(&mut self, is_guest: bool, now: Instant, poll: &Poll, app: &mut impl App) {
        let Room { served, most_served, .. } = self.rooms[usize::from(is_guest)];
        if served == most_served
            && let Some(((rank, _), slot)) = self
                .lowest(|it| (it.is_guest() == is_guest && !it.has_place()).then(|| it.rank(now)))
        {
            self.stats.evicted += u64::from(rank != Rank::Draining);
            let why = format_args!("this agent is at its limit of {served} connections; try again");
            self.close(slot, (rank == Rank::Active).then_some(&why), poll, app);
        }
    }
}
