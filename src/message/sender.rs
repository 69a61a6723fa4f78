//! The requests of this node, and the answers to them.

use heapless::Vec;

use super::call::{Answer, CallError, CallId, Failure, Fault, Outcome};
use super::receiver::TRIES_MAX;
use super::request::{PAUSE, READY, Request, State};
use super::section::{
    Accept, Ack, CHUNK_BYTES, Chunk, Connect, ConnectionId, Content, Id, NO_ROOM, Section, Status,
};
use super::transfer::{Arrival, RETRY_MAX, Transmission};
use super::{Kind, Rule, Rules};
use crate::address::Address;
use crate::limits::{CHUNKS_UNDER_WAY, MESSAGE_BYTES, TRANSFERS};
use crate::time::{Duration, Instant};
use crate::wire::Builder;
use crate::wire::take;

#[cfg(test)]
mod tests;

/// If the receiver has not confirmed a connection for this long, this node asks for a connection before it sends the
/// next request. Without this question, the request could end as [`Failure::Lost`] if the receiver has restarted.
const FRESH: Duration = Duration::from_secs(1);

/// How often this node checks whether the receiver of a delivered request has restarted.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// If a part of an answer has arrived, but no further chunk for this long, the answering node has given up.
const GIVEN_UP: Duration = RETRY_MAX.times(TRIES_MAX as u32 + 1);

/// A receiver remembers this many request numbers of a connection, from the highest one down.
pub(super) const WINDOW: u32 = 32;

/// After this request number, the sender asks for new connections, because the numbers of a connection must not
/// overflow.
const LAST_NUMBER: u32 = u32::MAX / 2;

const GREATEST_LOAD: usize = CHUNKS_UNDER_WAY as usize * CHUNK_BYTES;

/// This node starts another request only while the requests that it is sending have less [load](Body::load) than this.
/// So it sends [`TRANSFERS`] of the longest requests at a time, or many short ones, such as those of a broadcast.
const LOAD_AT_A_TIME: usize = TRANSFERS * GREATEST_LOAD;

#[derive(Debug)]
#[repr(C)]
struct Body {
    len: usize,
    bytes: [u8; MESSAGE_BYTES],
}

impl Body {
    const EMPTY: Self = Self { len: 0, bytes: [0; MESSAGE_BYTES] };

    fn bytes(&self) -> &[u8] {
        self.bytes.get(..self.len).unwrap_or_default()
    }

    /// How many bytes of the message may be under way at a time. A short one counts as a quarter of a chunk.
    fn load(&self) -> usize {
        self.len.clamp(CHUNK_BYTES / 4, GREATEST_LOAD)
    }
}

/// A connection that its receiver has confirmed.
#[derive(Clone, Copy, Debug)]
struct Contact {
    receiver: Address,
    /// The receiver's part of the connection id.
    connection_part: u32,
    /// When this node sent the [`Connect`], or began to send the request, that the receiver has answered. The time of
    /// the answer does not count, because the answer may be late.
    since: Instant,
}

impl Contact {
    const NONE: Self = Self { receiver: Address::NONE, connection_part: 0, since: Instant::ZERO };
}

/// Sends the requests of this node, and receives the answers. A *call* sends one message to one or more receivers, with
/// a [`Request`] for each of them. There is room for `C` calls, and for `M` requests in all.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Sender<const M: usize, const C: usize> {
    pub(super) rules: Rules,
    /// [`ConnectionId::sender`] of all connections through which this node sends.
    part: u32,
    last_number: u32,
    last_call: u32,
    last_contact: Contact,
    leader: Address,
    requests: Vec<Request, M>,
    bodies: [Body; C],
    answers: [Arrival; TRANSFERS],
}

impl<const M: usize, const C: usize> Sender<M, C> {
    pub(super) const EMPTY: Self = Self {
        rules: Rules::ALL,
        part: 0,
        last_number: 0,
        last_call: 0,
        last_contact: Contact::NONE,
        leader: Address::NONE,
        requests: Vec::new(),
        bodies: [const { Body::EMPTY }; C],
        answers: [const { Arrival::FREE }; TRANSFERS],
    };

    /// Starts anew, without requests. `part` has to be random.
    pub(super) fn init(&mut self, part: u32) {
        (self.part, self.last_number) = (part, 0);
        (self.last_contact, self.leader) = (Contact::NONE, Address::NONE);
        self.requests.clear();
        // Free places are skipped, because a write would make their memory resident.
        self.answers.iter_mut().filter(|it| !it.is_free()).for_each(Arrival::free);
    }

    pub(super) fn part(&self) -> u64 {
        self.part.into()
    }

    /// Gives up all connections. A request that a receiver may have taken fails with [`Failure::Lost`].
    pub(super) fn reconnect(&mut self, part: u32) {
        let rules = self.rules;
        (self.part, self.last_number) = (part, 0);
        self.last_contact = Contact::NONE;
        let open = self.requests.iter_mut().filter(|request| !request.is_over());
        open.for_each(|request| request.repeat(READY, rules));
    }

    pub(super) fn call(
        &mut self,
        now: Instant,
        kind: Kind,
        receivers: &mut dyn Iterator<Item = Address>,
        message: &[u8],
        timeout: Duration,
    ) -> Result<CallId, CallError> {
        let is_free = |place: &usize| self.requests.iter().all(|it| usize::from(it.body) != *place);
        let free = (0..C.min(256)).find(is_free).ok_or(CallError::Busy)?;
        let body = self.bodies.get_mut(free).ok_or(CallError::Busy)?;
        let space = body.bytes.get_mut(..message.len()).ok_or(CallError::TooLong)?;
        space.copy_from_slice(message);
        body.len = message.len();
        let call = CallId(self.last_call.wrapping_add(1));
        let failure = match kind {
            Kind::Send => Failure::NoLeader,
            Kind::Broadcast | Kind::Driver => Failure::Unreachable,
        };
        let before = self.requests.len();
        for to in receivers {
            let request = Request {
                call,
                kind,
                body: free as u8,
                state: State::Waiting,
                to,
                id: Id::NONE,
                transmission: Transmission::NONE,
                due: READY,
                deadline: now + timeout,
                refusals: 0,
                failure,
            };
            if self.requests.push(request).is_err() {
                self.requests.truncate(before);
                return Err(CallError::Busy);
            }
        }
        if self.requests.len() == before {
            return Err(CallError::NoReceiver);
        }
        self.last_call = call.0;
        self.update(now);
        Ok(call)
    }

    pub(super) fn has_outcome(&self) -> bool {
        self.requests.iter().any(Request::is_over)
    }

    pub(super) fn poll_outcome(&mut self) -> Option<Outcome<'_>> {
        let at = self.requests.iter().position(Request::is_over)?;
        let Request { call, to: from, state, .. } = self.requests.swap_remove(at);
        let is_last = self.requests.iter().all(|request| request.call != call);
        let result = match state {
            State::Answered(place, token) => {
                let arrival = self.answers.get_mut(usize::from(place))?;
                // The place keeps the bytes of the answer until another answer needs the place.
                arrival.free();
                Ok(Answer { token, body: arrival.message() })
            }
            State::Failed(failure) => Err(failure),
            _ => return None,
        };
        Some(Outcome { call, from, result, is_last })
    }

    pub(super) fn cancel(&mut self, now: Instant, call: CallId) {
        self.requests.retain(|request| request.call != call);
        self.update(now);
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        let rules = self.rules;
        for request in self.requests.iter_mut().filter(|request| !request.is_over()) {
            if request.deadline <= now {
                request.fail(request.failure, rules);
                continue;
            }
            match request.state {
                State::Connecting | State::Sending => request.transmission.handle_timeout(now),
                _ if request.due <= now => request.due = READY,
                _ => {}
            }
        }
        self.update(now);
    }

    /// [`Address::NONE`] means that this node knows no leader.
    pub(super) fn handle_leader(&mut self, now: Instant, leader: Address) {
        if core::mem::replace(&mut self.leader, leader) != leader {
            self.update(now);
        }
    }

    /// If the leader has changed, directs the requests for the leader to the new one. A request that the former leader
    /// may have taken stays with that node. Also starts the requests that are waiting.
    ///
    /// Call this after each change of the requests. Otherwise, they wait until the next timeout.
    pub(super) fn update(&mut self, now: Instant) {
        if self.last_number >= LAST_NUMBER {
            self.reconnect(self.part.wrapping_add(1));
        }
        let (rules, leader) = (self.rules, self.leader);
        let open = self.requests.iter_mut().filter(|request| !request.is_over());
        for request in open.filter(|it| it.kind == Kind::Send && it.to != leader) {
            if !request.may_have_been_taken(rules) {
                (request.to, request.refusals) = (leader, 0);
                request.repeat(READY, rules);
            }
        }
        self.free_answers(now);
        let active = self.requests.iter().filter(|request| request.is_active());
        let mut load: usize = active.map(|request| self.load(request)).sum();
        for at in 0..self.requests.len() {
            if load >= LOAD_AT_A_TIME {
                break;
            }
            if self.start(now, at) {
                load += self.requests.get(at).map_or(0, |request| self.load(request));
            }
        }
    }

    fn load(&self, request: &Request) -> usize {
        self.bodies.get(usize::from(request.body)).map_or(0, Body::load)
    }

    /// Frees the place of an answer if no request needs the answer. Also frees it if the answering node has given up
    /// before the whole answer has arrived. In this second case, the request fails with [`Failure::Lost`].
    fn free_answers(&mut self, now: Instant) {
        for arrival in self.answers.iter_mut().filter(|arrival| !arrival.is_free()) {
            let is_wanted =
                |it: &&mut Request| it.id == arrival.id && !matches!(it.state, State::Failed(_));
            let request = self.requests.iter_mut().find(is_wanted);
            let is_given_up = !arrival.is_whole() && now.since(arrival.last_at) > GIVEN_UP;
            if request.is_none() || is_given_up {
                arrival.free();
            }
            if let Some(request) = request.filter(|_| is_given_up) {
                request.state = State::Failed(Failure::Lost);
            }
        }
    }

    /// Starts the request at the index `at`, if it is waiting and is due. Returns whether the request has started.
    fn start(&mut self, now: Instant, at: usize) -> bool {
        let contact = self.last_contact;
        let Some(request) = self.requests.get_mut(at) else { return false };
        if request.state != State::Waiting || request.due != READY || request.to == Address::NONE {
            return false;
        }
        request.state = State::Connecting;
        let round_trip = request.transmission.round_trip;
        // The `Connect`, which asks for a connection, is repeated like a message of one chunk.
        request.transmission = Transmission::new(now, 0).with_round_trip(round_trip);
        if contact.receiver == request.to && now.since(contact.since) < FRESH {
            self.start_chunks(now, at, contact.connection_part, round_trip);
        }
        true
    }

    /// Begins to send the chunks of a request through a connection. `receiver` is the receiver's part of the connection
    /// id. `round_trip` is 0 if it is unknown.
    fn start_chunks(&mut self, now: Instant, at: usize, receiver: u32, round_trip: Duration) {
        let number = self.last_number + 1;
        let Some(Request { to, body, .. }) = self.requests.get(at).copied() else { return };
        // The receiver takes no request whose number is lower than the highest one by `WINDOW` or more (rule 2 of
        // `docs/messages.md`). So request 33, for example, waits while request 1 is still being sent.
        let is_overtaken = |other: &Request| {
            other.to == to
                && other.state == State::Sending
                && number.wrapping_sub(other.id.number) >= WINDOW
        };
        if self.requests.iter().any(is_overtaken) {
            return;
        }
        let len = self.bodies.get(usize::from(body)).map_or(0, |body| body.len);
        if let Some(request) = self.requests.get_mut(at) {
            self.last_number = number;
            request.id = Id { connection: ConnectionId { sender: self.part, receiver }, number };
            request.state = State::Sending;
            request.transmission = Transmission::new(now, len).with_round_trip(round_trip);
        }
    }

    pub(super) fn handle_ack(&mut self, now: Instant, from: Address, Ack { id, status }: Ack) {
        let is_meant =
            |it: &&mut Request| it.id == id && it.to == from && it.state == State::Sending;
        let Some(request) = self.requests.iter_mut().find(is_meant) else { return };
        let part = id.connection.receiver;
        match status {
            Status::Request(chunks) => {
                if request.transmission.handle_ack(now, chunks) {
                    (request.state, request.due) = (State::Delivered, now + CHECK_INTERVAL);
                }
                let since = request.transmission.started;
                self.note_contact(from, part, since);
            }
            Status::Answer(_) => {}
            // The receiver has restarted, or has given up the connection.
            Status::NotConnected => {
                request.repeat(READY, self.rules);
                if (self.last_contact.receiver, self.last_contact.connection_part) == (from, part) {
                    self.last_contact = Contact::NONE;
                }
            }
            Status::NoHandler => request.state = State::Failed(Failure::NoHandler),
            // The receiver never takes a request that it has refused (rule 3), so it may come again with a new number.
            Status::Busy => request.pause(now, Failure::Busy),
            Status::NotLeading => request.pause(now, Failure::NoLeader),
        }
    }

    fn note_contact(&mut self, receiver: Address, part: u32, since: Instant) {
        if self.last_contact.since <= since {
            self.last_contact = Contact { receiver, connection_part: part, since };
        }
    }

    /// The answer does not count for requests that began after the question: the receiver may have restarted in between,
    /// and have lost the connection.
    pub(super) fn handle_accept(&mut self, now: Instant, from: Address, accept: Accept) {
        let Accept { connect, receiver } = accept;
        if connect.sender != self.part || connect.sent_us > now.as_micros() {
            // A late question for an earlier connection has replaced the present one.
            if self.last_contact.receiver == from {
                self.last_contact = Contact::NONE;
            }
            return;
        }
        let asked = Instant::from_micros(connect.sent_us);
        if receiver == NO_ROOM {
            let asking = self
                .requests
                .iter_mut()
                .filter(|it| it.to == from && it.state == State::Connecting);
            asking.for_each(|request| request.pause(now, Failure::Busy));
            return;
        }
        self.note_contact(from, receiver, asked);
        for at in 0..self.requests.len() {
            let is_meant = |it: &&mut Request| it.to == from && it.transmission.started <= asked;
            let Some(request) = self.requests.get_mut(at).filter(is_meant) else { continue };
            match request.state {
                State::Connecting => self.start_chunks(now, at, receiver, now.since(asked)),
                // The receiver has restarted since it took the request.
                State::Delivered if request.id.connection.receiver != receiver => {
                    request.repeat(READY, self.rules);
                }
                _ => {}
            }
        }
    }

    pub(super) fn is_from_driver(&self, id: Id) -> bool {
        self.requests.iter().any(|request| request.id == id && request.kind == Kind::Driver)
    }

    /// Handles a chunk of an answer. Returns the chunks to acknowledge: none if there is no room yet.
    pub(super) fn handle_answer(&mut self, now: Instant, from: Address, chunk: &Chunk<'_>) -> u16 {
        let checks_connection = self.rules.contains(Rule::MatchRequest);
        let is_meant = |it: &&mut Request| {
            matches!(it.state, State::Sending | State::Delivered)
                && it.to == from
                && (it.id == chunk.id || !checks_connection && it.id.number == chunk.id.number)
        };
        // This acknowledges all chunks, so the answering node stops sending them.
        let over = u16::MAX;
        let Some(request) = self.requests.iter_mut().find(is_meant) else { return over };
        let token = match chunk.content {
            Content::Answer { token } => token,
            Content::Failed => {
                let fault = take(&mut { chunk.bytes }).unwrap_or(Fault::Unknown);
                request.state = State::Failed(Failure::ProgramFailed(fault));
                return over;
            }
            // The receiver has declined the request: no program there has acted on it.
            _ => {
                let failure = match request.kind {
                    Kind::Send => Failure::NoLeader,
                    Kind::Broadcast | Kind::Driver => Failure::NoHandler,
                };
                request.pause(now, failure);
                return over;
            }
        };
        let known = self.answers.iter().position(|arrival| arrival.id == chunk.id);
        let place = known.or_else(|| self.answers.iter().position(Arrival::is_free));
        let Some((place, arrival)) = place.and_then(|at| Some((at, self.answers.get_mut(at)?)))
        else {
            return 0;
        };
        if known.is_none() {
            arrival.start(from, chunk);
        }
        let received = arrival.add(now, chunk);
        if arrival.is_whole() {
            request.state = State::Answered(place as u8, token);
            return over;
        }
        received
    }

    /// The member `to` has left or failed, or does not support messages. In the last case, `lacks_messages` is `true`.
    pub(super) fn handle_absence(&mut self, now: Instant, to: Address, lacks_messages: bool) {
        let rules = self.rules;
        for request in self.requests.iter_mut().filter(|it| it.to == to && !it.is_over()) {
            match request.kind {
                _ if lacks_messages => request.fail(Failure::TooOld, rules),
                Kind::Send => request.repeat(now + PAUSE, rules),
                Kind::Broadcast | Kind::Driver => request.fail(Failure::Unreachable, rules),
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let due = self.requests.iter().map(Request::poll_timeout);
        due.min().unwrap_or(Instant::FAR_FUTURE)
    }

    pub(super) fn destination(&self) -> Option<Address> {
        self.requests.iter().find(|request| request.has_section()).map(|request| request.to)
    }

    pub(super) fn write_section(&mut self, now: Instant, b: &mut Builder<'_>) {
        let next = self.requests.iter_mut().find(|request| request.has_section());
        let Some(request) = next else { return };
        let connect = Section::Connect(Connect { sender: self.part, sent_us: now.as_micros() });
        if request.state == State::Delivered {
            request.due = now + CHECK_INTERVAL;
            connect.encode(b);
            return;
        }
        let Some(index) = request.transmission.next_chunk() else { return };
        request.transmission.note_sent(now, index);
        if request.state == State::Connecting {
            connect.encode(b);
            return;
        }
        let body = self.bodies.get(usize::from(request.body)).map_or(&[][..], Body::bytes);
        let left_ms = request.deadline.millis_since(now);
        Section::Chunk(Chunk::of(request.id, Content::request(request.kind, left_ms), body, index))
            .encode(b);
    }
}
