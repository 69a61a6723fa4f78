//! The messages of this agent's clients. The core (the crate `midge`) exchanges them with other nodes, and this module
//! keeps them until a client has read them.
//!
//! - [`calls`]: the requests that clients send, and the answers to them
//! - [`inbox`]: the requests that programs of this node answer
//! - [`bodies`]: the memory for both

mod bodies;
mod calls;
mod inbox;

use midge::council::Now;
use midge::limits::TRANSFERS;
use midge::message::{self, CallError, Kind};
use midge::{Address, Duration, Instant, Member, Node};

use calls::Calls;
pub(crate) use calls::{Outcome, Progress};
use inbox::Inbox;
pub(crate) use inbox::{AnswerError, LATE_ANSWER, Reaction, Received};

use super::members::{self, NONE_WITH_TAGS, TagFilter};
use super::refusal::{Cause, Refusal, check_running};
use crate::sys::os;

/// How many requests clients can have open. This limit and the next ones are smaller in tests, which have many nodes in
/// one process.
pub(crate) const CALLS: usize = if cfg!(test) { 4 } else { 32 };

/// How many receivers all open requests can have together. One broadcast to all members fits.
const RECEIVERS: usize = if cfg!(test) { 64 } else { 8_192 + CALLS };

/// How many senders of requests this node remembers.
const SENDERS: usize = if cfg!(test) { 8 } else { 8_192 };

/// How many unanswered requests this node keeps for its programs: this many to the leader, and this many broadcasts.
/// The senders of further requests get the answer `busy`.
pub(crate) const ROOM: usize = if cfg!(test) { 3 } else { 8 };

/// How many requests to programs this node can store, both kinds together. When a kind has [`ROOM`] requests, up to
/// [`TRANSFERS`] more can still arrive, because this node has already received a part of them.
const RECEIVED: usize = 2 * (ROOM + TRANSFERS);

/// A node learns within this time after its start whether other nodes have a council.
const TIME_TO_LEARN: Duration = Duration::from_secs(10);

pub(crate) const TOO_MANY_CALLS: Refusal = Refusal::new(
    Cause::Busy,
    "this agent is at its limit of 32 messages that wait for answers, or of 8224 receivers of them; try again",
);

pub(crate) const ANSWER_LOST: Refusal = Refusal::new(
    Cause::NoAnswer,
    "this agent has ended, or has dropped the answer; the receiver may have handled the message or not",
);

pub(crate) type Core = message::Messages<SENDERS, RECEIVERS, CALLS>;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stats {
    /// Answers to requests of clients.
    pub(crate) answers: u64,
    /// Requests of clients that got no answer. A broadcast counts once for each node that has not answered.
    pub(crate) failures: u64,
    /// Requests that programs of this node got.
    pub(crate) received: u64,
    /// Requests that a program of this node could not answer, or not in time.
    pub(crate) program_failures: u64,
}

/// The members that a message is for.
#[derive(Debug, Default)]
pub(crate) struct Receivers<'a> {
    tags: TagFilter<'a>,
    skips_self: bool,
    /// Empty: all live members.
    named: heapless::Vec<Address, 32>,
}

impl<'a> Receivers<'a> {
    pub(crate) fn new(tags: TagFilter<'a>, skips_self: bool) -> Self {
        Self { tags, skips_self, ..Self::default() }
    }

    /// Adds the member with this name, address or id to those that the message is limited to.
    pub(crate) fn name<const N: usize>(
        &mut self,
        node: &Node<N>,
        text: &str,
    ) -> Result<(), Refusal> {
        let address = members::find(node, text, &|member| member.is_live())?;
        node.member(address).ok_or(members::UNKNOWN)?;
        self.named
            .push(address)
            .map_err(|_| Refusal::new(Cause::Invalid, "name 32 members at most"))
    }

    /// A named member counts even if it is not live, so that the sender hears about it.
    fn contains(&self, member: &Member<'_>) -> bool {
        (self.named.is_empty() && member.is_live() || self.named.contains(&member.address))
            && !(self.skips_self && member.own)
            && self.tags.passes(member.tags)
    }
}

/// All messages of this agent's clients.
#[derive(Debug)]
#[repr(C, align(4096))]
pub(crate) struct Messages {
    /// The number of disruptions at the last call of [`follow_disruptions`](Self::follow_disruptions).
    disruptions: u32,
    pub(crate) stats: Stats,
    calls: Calls,
    inbox: Inbox,
    pub(crate) core: Core,
}

impl Messages {
    /// All bytes are zero, so a static uses no memory until the first message.
    pub(crate) const EMPTY: Self = Self {
        core: Core::EMPTY,
        calls: Calls::EMPTY,
        inbox: Inbox::EMPTY,
        disruptions: 0,
        stats: Stats { answers: 0, failures: 0, received: 0, program_failures: 0 },
    };

    /// Tells the core if there was a disruption since the last call: the machine slept, was paused, or was restored
    /// from a snapshot. `count` is the number of disruptions so far. Call this after each reading of the clocks, before
    /// any other method.
    pub(crate) fn follow_disruptions(&mut self, count: u32) {
        if self.disruptions != count {
            self.disruptions = count;
            self.core.handle_disruption(os::now(), os::random_or_time());
        }
    }

    /// Sends a request to the leader, and returns its number. Soon after the agent has `started`, the node may not know
    /// the council yet, so the request waits for one.
    pub(crate) fn send<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        started: Instant,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        let status = node.status();
        let is_alone = status.joined && status.alive + status.suspect == 1;
        if !node.knows_council() && (is_alone || now.since(started) > TIME_TO_LEARN) {
            return Err(Refusal::NO_COUNCIL);
        }
        self.call(node, now, Kind::Send, &|_| true, body, timeout)
    }

    /// Sends a request to members, and returns its number.
    pub(crate) fn broadcast<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        receivers: &Receivers<'_>,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        match self.call(node, now, Kind::Broadcast, &|it| receivers.contains(it), body, timeout) {
            Err(NONE_WITH_TAGS) if receivers.skips_self || !receivers.named.is_empty() => {
                Err(Refusal::new(Cause::NotFound, "no member is left that could get the message"))
            }
            result => result,
        }
    }

    /// A request that is not for the leader goes to each member that `is_meant`.
    pub(super) fn call<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: Instant,
        kind: Kind,
        is_meant: &dyn Fn(&Member<'_>) -> bool,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        check_running(node)?;
        node.start_messages(&mut self.core);
        let members = node.members(0).filter(|(_, member)| is_meant(member));
        self.call_each(now, kind, &mut members.map(|(_, member)| member.address), body, timeout)
    }

    pub(crate) fn call_each(
        &mut self,
        now: Instant,
        kind: Kind,
        members: &mut dyn Iterator<Item = Address>,
        body: &[u8],
        timeout: Duration,
    ) -> Result<u32, Refusal> {
        if self.calls.is_full() {
            return Err(TOO_MANY_CALLS);
        }
        match self.core.call(now, kind, members, body, timeout) {
            Ok(id) => Ok(self.calls.add(id, kind, now + timeout)),
            Err(CallError::Busy) => Err(TOO_MANY_CALLS),
            Err(CallError::TooLong) => {
                Err(Refusal::new(Cause::TooLong, "a message has at most 16384 bytes"))
            }
            Err(CallError::NoReceiver) => Err(NONE_WITH_TAGS),
        }
    }

    pub(crate) fn progress(&self, number: u32) -> Progress<'_> {
        self.calls.progress(number)
    }

    /// Removes the outcome that [`progress`](Self::progress) returns, because the client has received it.
    pub(crate) fn finish_outcome(&mut self, number: u32) {
        self.calls.finish_outcome(number);
    }

    /// Forgets a request, because the client has all answers or has gone.
    pub(crate) fn end_call(&mut self, now: Instant, number: u32) {
        self.calls.remove(now, &mut self.core, number);
    }

    /// Tells clients that their open requests are lost. Call this before the agent ends or its node gets another
    /// address.
    pub(crate) fn lose_calls(&mut self, now: Instant) {
        self.calls.lose(now, &mut self.core);
    }

    /// Call this when a program begins to wait for requests of these kinds.
    pub(crate) fn start_waiting<const N: usize>(
        &mut self,
        node: &mut Node<N>,
        now: &Now,
        kinds: Kinds,
    ) {
        node.start_messages(&mut self.core);
        self.inbox.start_waiting(kinds);
        self.inbox.run(now.mono, leadership(node, now), &mut self.core, &mut self.stats);
    }

    /// Call this when a program stops waiting. If `comes_back` is true, the program will soon wait again, so it still
    /// counts as present for a short time.
    pub(crate) fn stop_waiting(&mut self, now: Instant, kinds: Kinds, comes_back: bool) {
        self.inbox.stop_waiting(now, kinds, comes_back);
    }

    /// Gives a program its next request of these kinds, and returns the number of the request. `comes_back` is true if
    /// the program first answers this request, and then waits for the next one.
    pub(crate) fn next_request<const N: usize>(
        &mut self,
        node: &Node<N>,
        now: &Now,
        kinds: Kinds,
        comes_back: bool,
    ) -> Option<u64> {
        self.inbox.next(now.mono, kinds, leadership(node, now), comes_back, &mut self.stats)
    }

    /// The request with this number, which a program has got. `None` if it is already answered, or the time for an
    /// answer is over.
    pub(crate) fn received(&self, number: u64) -> Option<Received<'_>> {
        self.inbox.received(number)
    }

    /// Takes a request back from a program that has not received all of it. Then another program can get the request.
    pub(crate) fn put_back(&mut self, number: u64) {
        self.inbox.put_back(number);
    }

    /// The program that has got this request is gone. Unless it has answered, the sender hears that it has failed.
    pub(crate) fn give_up(&mut self, now: Instant, number: u64) {
        self.inbox.give_up(now, number, &mut self.stats);
    }

    pub(crate) fn answer(
        &mut self,
        now: Instant,
        number: u64,
        reaction: Reaction,
        body: &[u8],
    ) -> Result<(), AnswerError> {
        let result = self.inbox.answer(now, &mut self.core, number, reaction, body);
        self.stats.program_failures +=
            u64::from(result.is_ok() && matches!(reaction, Reaction::Failed(_)));
        result
    }

    /// When [`run`](Self::run) is due, or the core has something to do.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.core.poll_timeout().min(self.calls.poll_timeout()).min(self.inbox.poll_timeout())
    }

    /// Takes answers and requests from the core. Returns whether anything has changed for a client.
    pub(crate) fn run<const N: usize>(&mut self, node: &Node<N>, now: &Now) -> bool {
        let Self { core, calls, inbox, stats, .. } = self;
        calls.run(now.mono, core, stats)
            | (inbox.is_used && inbox.run(now.mono, leadership(node, now), core, stats))
    }
}

/// The fencing token of this node, if it leads.
fn leadership<const N: usize>(node: &Node<N>, now: &Now) -> Option<u64> {
    node.leader(now.mono, now.window).own_token()
}

/// Kinds of requests, one bit each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Kinds(pub(crate) u8);

impl Kinds {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const SEND: Self = Self(1);
    pub(crate) const BROADCAST: Self = Self(2);
    pub(crate) const ALL: Self = Self(3);

    const fn of(kind: Kind) -> Self {
        match kind {
            Kind::Send => Self::SEND,
            Kind::Broadcast => Self::BROADCAST,
            // The agent itself answers these requests.
            Kind::Driver => Self::NONE,
        }
    }

    const fn contains(self, kind: Kind) -> bool {
        self.0 & Self::of(kind).0 != 0
    }
}
