//! The requests that other nodes send to this one, and the answers of its programs.

use heapless::Vec;

use super::section::{Accept, Chunk, Connect, ConnectionId, Content, Id, NO_ROOM, Section, Status};
use super::sender::WINDOW;
use super::transfer::{Arrival, Transmission};
use super::{Kind, Rule, Rules};
use crate::address::Address;
use crate::limits::{MESSAGE_BYTES, TRANSFERS};
use crate::time::{Duration, Instant};
use crate::wire::Builder;

/// An incomplete request is dropped when no chunk of it has arrived for this long.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(3);

/// If this node has no room for another connection, it replaces one that was idle for this long. This time must be
/// longer than `FRESH` in `sender.rs`, for which a sender assumes that a confirmed connection still exists.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Tells the sender that this node needs no more chunks of the request.
const NO_MORE_CHUNKS: Status = Status::Request(u16::MAX);

/// This node gives up an answer when more than this many tries in a row have failed.
pub(super) const TRIES_MAX: u8 = 10;

/// Names a request that a program has to answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestId {
    from: Address,
    id: Id,
    pub(super) token: u64,
}

/// A request that this node has taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Received<'a> {
    /// The id for [`Messages::answer`](super::Messages::answer).
    pub id: RequestId,
    /// The node that sent the request.
    pub from: Address,
    /// The fencing token with which this node led when it took the request; 0 if the request is not for the leader.
    pub token: u64,
    /// When the sender stops waiting for the answer. This is an estimate. It may be up to 1 ms too early. If the
    /// request took 50 ms to arrive, the estimate may be 50 ms too late.
    pub deadline: Instant,
    /// The bytes of the request.
    pub body: &'a [u8],
}

/// Why an answer is not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AnswerError {
    /// The answer has more than [`MESSAGE_BYTES`].
    TooLong,
    /// This node is sending too many other answers. Try again later.
    Busy,
}

/// What became of the request with a given number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Past {
    /// The request was neither taken nor refused.
    New,
    /// The request was taken, or the number is too low to be remembered.
    Over,
    Refused,
}

/// A connection from another node: see rule 1.
#[derive(Clone, Copy, Debug)]
struct Connection {
    from: Address,
    id: ConnectionId,
    used_at: Instant,
    /// The highest number of a request that was taken or refused.
    highest: u32,
    /// Bit `n` of `taken` and of `refused` stands for the request with the number `highest - n`.
    taken: u32,
    refused: u32,
}

impl Connection {
    const fn new(from: Address, id: ConnectionId, now: Instant) -> Self {
        Self { from, id, used_at: now, highest: 0, taken: 0, refused: 0 }
    }

    fn past(&self, number: u32, rules: Rules) -> Past {
        if number > self.highest {
            return Past::New;
        }
        let below = self.highest - number;
        if below >= WINDOW {
            return if rules.contains(Rule::EndBelowWindow) { Past::Over } else { Past::New };
        }
        if self.refused >> below & 1 == 1 {
            Past::Refused
        } else if self.taken >> below & 1 == 1 && rules.contains(Rule::TakeOnce) {
            Past::Over
        } else {
            Past::New
        }
    }

    /// Remembers that a request is taken or refused.
    fn end(&mut self, number: u32, is_refused: bool) {
        if number > self.highest {
            let step = number - self.highest;
            self.taken = self.taken.checked_shl(step).unwrap_or(0);
            self.refused = self.refused.checked_shl(step).unwrap_or(0);
            self.highest = number;
        }
        let bit = 1_u32.checked_shl(self.highest - number).unwrap_or(0);
        let bits = if is_refused { &mut self.refused } else { &mut self.taken };
        *bits |= bit;
    }
}

/// An answer on its way.
#[derive(Debug)]
#[repr(C)]
struct Departure {
    request: RequestId,
    content: Content,
    transmission: Transmission,
    len: usize,
    bytes: [u8; MESSAGE_BYTES],
}

impl Departure {
    const FREE: Self = Self {
        request: RequestId { from: Address::NONE, id: Id::NONE, token: 0 },
        content: Content::Send { waits_ms: 0 },
        transmission: Transmission::NONE,
        len: 0,
        bytes: [0; MESSAGE_BYTES],
    };

    fn is_free(&self) -> bool {
        self.request.id == Id::NONE
    }

    const fn free(&mut self) {
        self.request.id = Id::NONE;
    }

    fn has_section(&self) -> bool {
        !self.is_free() && self.transmission.next_chunk().is_some()
    }
}

/// What this node knows of a request besides its bytes. [`Received`] explains `token` and `deadline`.
#[derive(Clone, Copy, Debug)]
struct About {
    token: u64,
    deadline: Instant,
    is_for_driver: bool,
}

impl About {
    const NOTHING: Self = Self { token: 0, deadline: Instant::ZERO, is_for_driver: false };
}

/// Takes requests, and sends their answers. `P` is the greatest number of connections.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Receiver<const P: usize> {
    pub(super) rules: Rules,
    /// For each kind of request, whether this node accepts it.
    accepted: [bool; 3],
    /// For each kind of request, whether this node refuses new ones for lack of room.
    busy: [bool; 3],
    /// [`ConnectionId::receiver`] of the newest connection.
    last_part: u32,
    about: [About; TRANSFERS],
    connections: Vec<Connection, P>,
    requests: [Arrival; TRANSFERS],
    answers: [Departure; TRANSFERS],
}

impl<const P: usize> Receiver<P> {
    pub(super) const EMPTY: Self = Self {
        rules: Rules::ALL,
        accepted: [false; 3],
        busy: [false; 3],
        last_part: 0,
        connections: Vec::new(),
        requests: [const { Arrival::FREE }; TRANSFERS],
        about: [About::NOTHING; TRANSFERS],
        answers: [const { Departure::FREE }; TRANSFERS],
    };

    /// Forgets all connections, requests and answers. `part` is the start value for [`ConnectionId::receiver`]. It must
    /// be random, so that no connection id occurs twice.
    pub(super) fn init(&mut self, part: u32) {
        self.last_part = part;
        self.connections.clear();
        // Unused places are skipped, because a write would make their memory resident.
        self.requests.iter_mut().filter(|it| !it.is_free()).for_each(Arrival::free);
        self.answers.iter_mut().filter(|it| !it.is_free()).for_each(Departure::free);
    }

    pub(super) const fn accept(&mut self, kind: Kind, is_accepted: bool) {
        self.accepted[kind as usize] = is_accepted;
    }

    pub(super) const fn set_busy(&mut self, kind: Kind, is_busy: bool) {
        self.busy[kind as usize] = is_busy;
    }

    /// Answers a node that asks for a connection. A node that already has a connection gets the id of this connection
    /// again, unless the node has restarted.
    pub(super) fn handle_connect(
        &mut self,
        now: Instant,
        from: Address,
        connect: Connect,
    ) -> Accept {
        let known = self.connections.iter_mut().find(|it| it.from == from);
        if let Some(connection) = known.filter(|it| it.id.sender == connect.sender) {
            connection.used_at = now;
            return Accept { connect, receiver: connection.id.receiver };
        }
        let all = &mut self.connections;
        let mut replaced = all.iter().position(|it| it.from == from);
        if replaced.is_none() && all.is_full() {
            replaced = all.iter().position(|it| now.since(it.used_at) >= IDLE_TIME);
        }
        if let Some(at) = replaced {
            all.swap_remove(at);
        }
        if self.rules.contains(Rule::NewConnection) {
            self.last_part = self.last_part.wrapping_add(1).max(1);
        }
        let id = ConnectionId { sender: connect.sender, receiver: self.last_part };
        let has_room = all.push(Connection::new(from, id, now)).is_ok();
        Accept { connect, receiver: if has_room { id.receiver } else { NO_ROOM } }
    }

    /// Handles a chunk of a request. `request` is the kind and the deadline of this request. `leadership` is this
    /// node's fencing token; `None` if this node has no valid claim to lead.
    pub(super) fn handle_request(
        &mut self,
        now: Instant,
        leadership: Option<u64>,
        from: Address,
        (kind, deadline): (Kind, Instant),
        chunk: &Chunk<'_>,
    ) -> Status {
        let (rules, number) = (self.rules, chunk.id.number);
        let is_accepted = self.accepted[kind as usize];
        let is_busy = self.busy[kind as usize];
        // Rule 1: a request must name a connection that this node has.
        let is_meant = |it: &&mut Connection| {
            it.from == from
                && (it.id == chunk.id.connection || !rules.contains(Rule::MatchConnection))
        };
        let Some(connection) = self.connections.iter_mut().find(is_meant) else {
            return Status::NotConnected;
        };
        connection.used_at = now;
        let is_arriving = |it: &Arrival| it.id == chunk.id && it.from == from && !it.is_whole();
        let known = self.requests.iter().position(is_arriving);
        // Rule 2: this node takes no request twice.
        match if known.is_some() { Past::New } else { connection.past(number, rules) } {
            Past::New => {}
            Past::Over => return NO_MORE_CHUNKS,
            Past::Refused => return Status::Busy,
        }
        let token = match kind {
            Kind::Send if rules.contains(Rule::ClaimFirst) => leadership,
            Kind::Send => Some(leadership.unwrap_or(0)),
            Kind::Broadcast | Kind::Driver => Some(0),
        };
        let place = known.or_else(|| self.requests.iter().position(Arrival::is_free));
        let place = place.and_then(|at| self.requests.iter_mut().zip(&mut self.about).nth(at));
        let refusal = match (token, place) {
            // `NotLeading` has priority over `NoHandler`: after `NotLeading`, the sender asks the next leader. After
            // `NoHandler`, it would give up.
            (None, _) => Status::NotLeading,
            _ if !is_accepted => Status::NoHandler,
            (_, None) => Status::Busy,
            _ if is_busy && known.is_none() => Status::Busy,
            (Some(token), Some((arrival, about))) => {
                if known.is_none() {
                    arrival.start(from, chunk);
                    about.deadline = deadline;
                }
                // Each chunk gives an estimate of the deadline. If a chunk took 50 ms to arrive, its estimate is 50 ms
                // too late. So the earliest estimate is the best one.
                about.deadline = deadline.min(about.deadline);
                let received = arrival.add(now, chunk);
                if !arrival.is_whole() {
                    return Status::Request(received);
                }
                (about.token, about.is_for_driver) = (token, kind == Kind::Driver);
                connection.end(number, false);
                return NO_MORE_CHUNKS;
            }
        };
        // Rule 3: this node never takes a request that it has refused.
        if rules.contains(Rule::RefuseForGood) {
            connection.end(number, true);
        }
        if let Some(arrival) = known.and_then(|at| self.requests.get_mut(at)) {
            arrival.free();
        }
        refusal
    }

    pub(super) fn poll_request(&mut self, for_driver: bool) -> Option<Received<'_>> {
        let is_next = |at: &usize| {
            self.requests.get(*at).is_some_and(Arrival::is_whole)
                && self.about.get(*at).is_some_and(|about| about.is_for_driver == for_driver)
        };
        let whole = (0..TRANSFERS).filter(is_next);
        let at = whole.min_by_key(|at| self.requests.get(*at).map(|arrival| arrival.last_at))?;
        let (arrival, about) = (self.requests.get_mut(at)?, self.about.get(at)?);
        let About { token, deadline, .. } = *about;
        let (from, id) = (arrival.from, RequestId { from: arrival.from, id: arrival.id, token });
        // `free` does not erase the message, which the caller reads next.
        arrival.free();
        Some(Received { id, from, token, deadline, body: arrival.message() })
    }

    /// Sends the reaction of a program. Only [`Content::Answer`] has a message.
    pub(super) fn answer(
        &mut self,
        now: Instant,
        request: &RequestId,
        content: Content,
        message: &[u8],
    ) -> Result<(), AnswerError> {
        let free = self.answers.iter_mut().find(|place| place.is_free());
        let place = free.ok_or(AnswerError::Busy)?;
        let space = place.bytes.get_mut(..message.len()).ok_or(AnswerError::TooLong)?;
        space.copy_from_slice(message);
        place.len = message.len();
        place.content = content;
        place.transmission = Transmission::new(now, message.len());
        place.request = *request;
        Ok(())
    }

    pub(super) fn handle_ack(&mut self, now: Instant, from: Address, id: Id, chunks: u16) {
        let is_meant = |it: &&mut Departure| it.request.id == id && it.request.from == from;
        let Some(answer) = self.answers.iter_mut().find(is_meant) else { return };
        if chunks == 0 {
            answer.transmission.postpone(now);
        } else if answer.transmission.handle_ack(now, chunks) {
            answer.free();
        }
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        let Self { rules, connections, requests, answers, .. } = self;
        for arrival in requests.iter_mut().filter(|it| !it.is_free() && !it.is_whole()) {
            if now.since(arrival.last_at) >= ARRIVAL_TIMEOUT {
                // The chunks that have arrived are dropped here. This node has acknowledged them, so the sender would
                // not repeat them. If this node refuses the request, the sender sends all chunks again, under another
                // number.
                let connection = connections.iter_mut().find(|it| it.id == arrival.id.connection);
                if let Some(it) = connection.filter(|_| rules.contains(Rule::RefuseForGood)) {
                    it.end(arrival.id.number, true);
                }
                arrival.free();
            }
        }
        for answer in answers.iter_mut().filter(|answer| !answer.is_free()) {
            answer.transmission.handle_timeout(now);
            if answer.transmission.tries > TRIES_MAX {
                answer.free();
            }
        }
    }

    /// Drops the answers to a member that has left or failed, or that does not support messages.
    pub(super) fn handle_absence(&mut self, member: Address) {
        let answers = self.answers.iter_mut().filter(|answer| answer.request.from == member);
        answers.for_each(Departure::free);
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        let is_partial = |it: &&Arrival| !it.is_free() && !it.is_whole();
        let requests = self.requests.iter().filter(is_partial);
        let requests = requests.map(|arrival| arrival.last_at + ARRIVAL_TIMEOUT);
        let answers = self.answers.iter().filter(|answer| !answer.is_free());
        let answers = answers.map(|answer| answer.transmission.poll_timeout());
        requests.chain(answers).min().unwrap_or(Instant::FAR_FUTURE)
    }

    pub(super) fn destination(&self) -> Option<Address> {
        self.answers.iter().find(|answer| answer.has_section()).map(|answer| answer.request.from)
    }

    pub(super) fn write_section(&mut self, now: Instant, b: &mut Builder<'_>) {
        let next = self.answers.iter_mut().find(|answer| answer.has_section());
        let Some(answer) = next else { return };
        let Some(index) = answer.transmission.next_chunk() else { return };
        answer.transmission.note_sent(now, index);
        let message = answer.bytes.get(..answer.len).unwrap_or_default();
        Section::Chunk(Chunk::of(answer.request.id, answer.content, message, index)).encode(b);
    }
}
