//! Combines the `Sender` and the `Receiver` of a node's messages.

use heapless::Vec;

use super::call::{CallError, CallId, Fault, Outcome};
use super::receiver::{AnswerError, Received, Receiver, RequestId};
use super::section::{Ack, Content, Section, Status};
use super::sender::Sender;
use super::{Kind, Rules};
use crate::address::Address;
use crate::limits::{MESSAGE_REPLIES, MTU_BYTES};
use crate::rng::mix;
use crate::time::{Duration, Instant};
use crate::wire::{Builder, PartSection};

/// The requests that a node sends and receives, and their answers.
///
/// - `P`: how many nodes can send requests to this one. Use the number of rows in the member table.
/// - `M`: how many receivers the open requests of this node can have in all. A broadcast to 5 members has 5 receivers.
/// - `C`: how many requests of this node can be open at the same time. A broadcast is one request.
///
/// All bytes of [`EMPTY`](Self::EMPTY) are zero, so a `static` takes up no physical memory before the first message.
#[derive(Debug)]
#[repr(C)]
pub struct Messages<const P: usize, const M: usize, const C: usize> {
    own: Address,
    /// Replies that acknowledge a chunk or accept a connection. The answers to requests are in `receiver`.
    replies: Vec<(Address, Section<'static>), MESSAGE_REPLIES>,
    sender: Sender<M, C>,
    receiver: Receiver<P>,
}

impl<const P: usize, const M: usize, const C: usize> Messages<P, M, C> {
    /// No messages.
    pub const EMPTY: Self = Self {
        own: Address::NONE,
        sender: Sender::EMPTY,
        receiver: Receiver::EMPTY,
        replies: Vec::new(),
    };

    /// Starts anew, without requests. `own` is the address of this node, and `entropy` has to be random.
    pub fn init(&mut self, own: Address, entropy: u64) {
        self.own = own;
        self.sender.init(entropy as u32);
        self.receiver.init((entropy >> 32) as u32);
        self.replies.clear();
    }

    pub(crate) const fn own(&self) -> Address {
        self.own
    }

    /// Whether [`init`](Self::init) has been called. Before that, the node has no messages to handle.
    pub(crate) fn is_started(&self) -> bool {
        self.own != Address::NONE
    }

    /// Sets the safety rules that this node follows. Only tests call this, to turn a rule off.
    #[doc(hidden)]
    pub fn set_rules(&mut self, rules: Rules) {
        (self.sender.rules, self.receiver.rules) = (rules, rules);
    }

    /// Sends a request to the leader. If the leader changes, the new one gets the request, unless an earlier leader may
    /// have taken it. [`poll_outcome`](Self::poll_outcome) returns the answer.
    ///
    /// # Errors
    /// A [`CallError`]; nothing has changed.
    pub fn send(
        &mut self,
        now: Instant,
        message: &[u8],
        timeout: Duration,
    ) -> Result<CallId, CallError> {
        self.call(now, Kind::Send, &mut core::iter::empty(), message, timeout)
    }

    /// Sends a request to each of these members. [`poll_outcome`](Self::poll_outcome) returns the answers.
    ///
    /// # Errors
    /// A [`CallError`]; nothing has changed.
    pub fn broadcast(
        &mut self,
        now: Instant,
        members: impl IntoIterator<Item = Address>,
        message: &[u8],
        timeout: Duration,
    ) -> Result<CallId, CallError> {
        self.call(now, Kind::Broadcast, &mut members.into_iter(), message, timeout)
    }

    /// Sends a request of any kind. One to the leader ignores `members`.
    ///
    /// # Errors
    /// A [`CallError`]; nothing has changed.
    pub fn call(
        &mut self,
        now: Instant,
        kind: Kind,
        members: &mut dyn Iterator<Item = Address>,
        message: &[u8],
        timeout: Duration,
    ) -> Result<CallId, CallError> {
        let leader = &mut core::iter::once(Address::NONE);
        self.sender.call(
            now,
            kind,
            if kind == Kind::Send { leader } else { members },
            message,
            timeout,
        )
    }

    /// Gives up a request of this node. Receivers may have taken the request already.
    pub fn cancel(&mut self, now: Instant, call: CallId) {
        self.sender.cancel(now, call);
    }

    /// Whether [`poll_outcome`](Self::poll_outcome) has something to return.
    #[must_use]
    pub fn has_outcome(&self) -> bool {
        self.sender.has_outcome()
    }

    /// The next answer to a request of this node, or the reason why there is none.
    pub fn poll_outcome(&mut self) -> Option<Outcome<'_>> {
        self.sender.poll_outcome()
    }

    /// Sets whether this node accepts requests of this kind. At first, it accepts none.
    pub const fn accept(&mut self, kind: Kind, is_accepted: bool) {
        self.receiver.accept(kind, is_accepted);
    }

    /// Sets whether this node refuses new requests of this kind for lack of room. Their senders try again.
    pub const fn set_busy(&mut self, kind: Kind, is_busy: bool) {
        self.receiver.set_busy(kind, is_busy);
    }

    /// The next request for a program. Until this method has returned a request, the request occupies one of
    /// [`TRANSFERS`](crate::limits::TRANSFERS) places. While all places are occupied, this node refuses new requests.
    pub fn poll_request(&mut self) -> Option<Received<'_>> {
        self.receiver.poll_request(false)
    }

    /// The next request for the driver of this node.
    pub fn poll_driver_request(&mut self) -> Option<Received<'_>> {
        self.receiver.poll_request(true)
    }

    /// Answers a request. Call this only once for each request.
    ///
    /// # Errors
    /// An [`AnswerError`]; nothing has changed.
    pub fn answer(
        &mut self,
        now: Instant,
        request: &RequestId,
        message: &[u8],
    ) -> Result<(), AnswerError> {
        self.receiver.answer(now, request, Content::Answer { token: request.token }, message)
    }

    /// Tells the sender of a request that the program has failed.
    ///
    /// # Errors
    /// An [`AnswerError`]; nothing has changed.
    pub fn fail(
        &mut self,
        now: Instant,
        request: &RequestId,
        fault: Fault,
    ) -> Result<(), AnswerError> {
        let mut space = [0; 2];
        let message = postcard::to_slice(&fault, &mut space).map_err(|_| AnswerError::TooLong)?;
        self.receiver.answer(now, request, Content::Failed, message)
    }

    /// Gives a request back, for example because this node no longer leads. The sender then sends it again. So call
    /// this only if no program has acted on the request.
    ///
    /// # Errors
    /// An [`AnswerError`]; nothing has changed.
    pub fn decline(&mut self, now: Instant, request: &RequestId) -> Result<(), AnswerError> {
        self.receiver.answer(now, request, Content::Declined, &[])
    }

    /// Whether the section is a part of a request to this node's driver, or of an answer to a request of this driver.
    pub(crate) fn is_for_driver(&self, section: &PartSection<'_>) -> bool {
        let Some(Section::Chunk(chunk)) = Section::decode(section) else { return false };
        match chunk.content.as_request() {
            Some((kind, _)) => kind == Kind::Driver,
            None => self.sender.is_from_driver(chunk.id),
        }
    }

    /// Handles a section from a member. `leadership` is the fencing token of this node; `None` unless the node leads
    /// with a valid lease.
    pub fn handle_section(
        &mut self,
        now: Instant,
        leadership: Option<u64>,
        from: Address,
        section: &PartSection<'_>,
    ) {
        let Some(section) = Section::decode(section) else { return };
        // If there is no room for a reply, the other node sends its section again.
        match section {
            Section::Connect(connect) => {
                let accept = self.receiver.handle_connect(now, from, connect);
                let _ = self.replies.push((from, Section::Accept(accept)));
            }
            Section::Chunk(chunk) => {
                let status = match chunk.content.as_request() {
                    Some((kind, waits_ms)) => {
                        let request = (kind, now + Duration::from_millis(waits_ms.into()));
                        self.receiver.handle_request(now, leadership, from, request, &chunk)
                    }
                    None => Status::Answer(self.sender.handle_answer(now, from, &chunk)),
                };
                let _ = self.replies.push((from, Section::Ack(Ack { id: chunk.id, status })));
            }
            Section::Accept(accept) => self.sender.handle_accept(now, from, accept),
            Section::Ack(Ack { id, status: Status::Answer(chunks) }) => {
                self.receiver.handle_ack(now, from, id, chunks);
            }
            Section::Ack(ack) => self.sender.handle_ack(now, from, ack),
        }
        self.sender.update(now);
    }

    /// Does what is due. `leader` is the node that leads, as far as this node knows.
    pub fn handle_timeout(&mut self, now: Instant, leader: Option<Address>) {
        self.handle_leader(now, leader);
        self.receiver.handle_timeout(now);
        self.sender.handle_timeout(now);
    }

    /// Directs the requests of [`send`](Self::send) to this leader; `None` = this node knows no leader.
    pub fn handle_leader(&mut self, now: Instant, leader: Option<Address>) {
        self.sender.handle_leader(now, leader.unwrap_or(Address::NONE));
    }

    /// Stops sending to a member that has left or failed, or that does not support messages. In the last case,
    /// `lacks_messages` is `true`.
    pub fn handle_absence(&mut self, now: Instant, member: Address, lacks_messages: bool) {
        self.replies.retain(|(to, _)| *to != member);
        self.sender.handle_absence(now, member, lacks_messages);
        self.sender.update(now);
        self.receiver.handle_absence(member);
    }

    /// See [`Node::handle_disruption`](crate::Node::handle_disruption). This node forgets the requests that it has
    /// received. Its own requests fail as [`Lost`](super::Failure::Lost) if a receiver may have taken them. `entropy`
    /// has to be random, so that copies of a machine have different connection ids.
    pub fn handle_disruption(&mut self, now: Instant, entropy: u64) {
        if !self.is_started() {
            return;
        }
        let fresh = mix(self.sender.part() ^ entropy);
        self.sender.reconnect(fresh as u32);
        self.sender.update(now);
        self.receiver.init((fresh >> 32) as u32);
        self.replies.clear();
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        if !self.is_started() {
            return Instant::FAR_FUTURE;
        }
        self.sender.poll_timeout().min(self.receiver.poll_timeout())
    }

    /// The node for which [`write_section`](Self::write_section) writes next; `None` if there is nothing to send. If
    /// this node has sections for itself, this method handles them.
    pub fn destination(&mut self, now: Instant, leadership: Option<u64>) -> Option<Address> {
        loop {
            let reply = self.replies.first().map(|(to, _)| *to);
            let to = reply
                .or_else(|| self.receiver.destination())
                .or_else(|| self.sender.destination())?;
            if to != self.own {
                return Some(to);
            }
            let mut buffer = [0; MTU_BYTES];
            let mut builder = Builder::new(&mut buffer);
            self.write_section(now, &mut builder);
            for section in PartSection::all_in(builder.bytes()) {
                self.handle_section(now, leadership, to, &section);
            }
        }
    }

    /// Writes one or two sections for [`destination`](Self::destination) into an empty datagram.
    pub fn write_section(&mut self, now: Instant, builder: &mut Builder<'_>) {
        let mut to = None;
        if !self.replies.is_empty() {
            let (receiver, reply) = self.replies.remove(0);
            reply.encode(builder);
            to = Some(receiver);
        }
        // After a reply, the datagram still has room for a chunk to the same node.
        let answer_to = self.receiver.destination();
        if answer_to.is_some() && (to.is_none() || to == answer_to) {
            self.receiver.write_section(now, builder);
        } else if to.is_none() || to == self.sender.destination() {
            self.sender.write_section(now, builder);
        }
    }
}
