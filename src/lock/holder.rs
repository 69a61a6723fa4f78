//! The locks that this node holds or waits for: rules 2, 4, 5, 8 and 10.

use heapless::Vec;

use super::lease::{LEASE, Stamp, is_held, remaining_time};
use super::section::{self, Answer, Item, Operation, Reply, Section};
use super::tokens::TOKEN_END;
use super::{FIRST_RETRY, Name, Note, RETRY, Rule, Rules, name_of};
use crate::address::Address;
use crate::council::{LeaseEnd, Now};
use crate::limits::{LOCK_ITEMS, LOCK_SLOTS, MTU_BYTES};
use crate::names::{is_lock, is_note};
use crate::rng::mix;
use crate::time::{Duration, Instant};
use crate::wire::{Builder, Items};

/// The id of a request for a lock. No two open requests of a node have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockId(pub(super) u64);

/// A request for a lock, with all that it can say.
#[derive(Clone, Copy, Debug)]
pub struct Ask<'a> {
    /// The name of the lock.
    pub name: &'a str,
    /// How many requests may hold the lock at the same time.
    pub slots: u16,
    /// What every node can read while the request holds the lock, such as the address of a service. May be empty.
    pub note: &'a str,
    /// How the request gets the lock.
    pub mode: Mode,
}

/// How a request gets its lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It waits until the lock is free.
    Wait,
    /// The leader grants or refuses it at once (rule 3).
    Try,
    /// It goes on with a lease that this node had before a restart, and that was not released (rule 10).
    Resume {
        /// The token of that lease.
        token: u64,
        /// Its end, on a monotonic clock that has gone on during the restart.
        until: Instant,
    },
}

/// Why this node does not accept a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireError {
    /// The name is empty, has more than 64 bytes, or has control characters.
    Name,
    /// The number of slots is 0 or more than [`LOCK_SLOTS`].
    Slots,
    /// The note has more than 128 bytes, or control characters.
    Note,
    /// This node has too many requests already.
    Full,
    /// The lease that the request resumes is over, or is none.
    Ended,
    /// Another request of this node has the lease that this one resumes.
    InUse,
}

/// Why the leader refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The leader has no room for another request.
    Full,
    /// The lock is held, and its holders asked for a different number of slots.
    OtherSlots,
    /// The lock is not free, and [`Holder::try_acquire`] does not wait. The address is that of one holder.
    Held(Address),
    /// A new leader grants no locks until all earlier leases are over, and [`Holder::try_acquire`] does not wait.
    Delayed,
}

/// What has become of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockEvent {
    /// The request waits, because the lock is not free. The address is that of one holder, as in [`Refusal::Held`].
    Queued(Address),
    /// The request waits at a new leader, which grants no locks until all earlier leases are over.
    Delayed,
    /// This node holds the lock, with this fencing token.
    Granted(u64),
    /// The lease is not renewed any more. The program should end its work, and release the lock.
    Revoked,
    /// The [`Watch`](super::Watch) with this id has news, and this version.
    Answered(u64),
    /// This node has lost the lock. The request is over.
    Lost,
    /// The leader refuses the request, which is over.
    Refused(Refusal),
}

/// A lock that this node holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Held {
    /// The fencing token. It is greater than the tokens of all earlier grants.
    pub token: u64,
    /// When the lease ends unless it is renewed.
    pub end: LeaseEnd,
    /// See [`LockEvent::Revoked`].
    pub is_revoked: bool,
}

impl Held {
    /// How much time certainly remains until the lease ends. `now` has to be a fresh reading of the clocks.
    #[must_use]
    pub fn left(&self, now: &Now) -> Duration {
        remaining_time(&self.end, now)
    }
}

/// All locks that a node holds or waits for. There is room for `M` requests.
#[derive(Debug)]
#[repr(C)]
pub struct Holder<const M: usize> {
    rules: Rules,
    /// A random number that changes when the node starts, and after a disruption (rule 8). An answer from a leader
    /// counts only if it contains this number.
    life: u32,
    last_number: u64,
    /// The greatest number of a removed request that has lost its lock.
    last_lost: u64,
    /// The last leader that this node knew.
    leader: Address,
    /// When this node learned of that leader.
    leader_since: Instant,
    /// Whether this node knows a leader at present.
    has_leader: bool,
    requests: Requests<M>,
}

impl<const M: usize> Holder<M> {
    /// A holder without locks.
    pub const EMPTY: Self = Self {
        rules: Rules::ALL,
        life: 0,
        last_number: 0,
        last_lost: 0,
        leader: Address::NONE,
        leader_since: Instant::ZERO,
        has_leader: false,
        requests: Requests::EMPTY,
    };

    /// Starts anew, without locks. `life` has to be random.
    pub fn init(&mut self, life: u32, rules: Rules) {
        // `*self = Self::EMPTY` would write to the memory of all `M` requests, even if the node never uses a lock.
        (self.rules, self.life, self.last_number, self.last_lost) = (rules, life, 0, 0);
        (self.leader, self.has_leader) = (Address::NONE, false);
        self.requests.clear();
    }

    /// Asks for a lock that up to `slots` requests may hold at the same time. [`poll_event`](Self::poll_event) tells
    /// what becomes of the request.
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn acquire(
        &mut self,
        now: Instant,
        name: &str,
        slots: u16,
    ) -> Result<LockId, AcquireError> {
        self.ask(now, &Ask { name, slots, note: "", mode: Mode::Wait })
    }

    /// Like [`acquire`](Self::acquire), but the leader grants or refuses the request at once (rule 3).
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn try_acquire(
        &mut self,
        now: Instant,
        name: &str,
        slots: u16,
    ) -> Result<LockId, AcquireError> {
        self.ask(now, &Ask { name, slots, note: "", mode: Mode::Try })
    }

    /// Like [`acquire`](Self::acquire), for any request.
    ///
    /// # Errors
    /// An [`AcquireError`]; nothing has changed.
    pub fn ask(&mut self, now: Instant, ask: &Ask<'_>) -> Result<LockId, AcquireError> {
        let Ask { name, slots, note, mode } = *ask;
        if !is_note(note) {
            return Err(AcquireError::Note);
        }
        if !(1..=LOCK_SLOTS).contains(&slots) {
            return Err(AcquireError::Slots);
        }
        let state = match mode {
            Mode::Wait | Mode::Try => State::Waiting,
            Mode::Resume { token, until } => State::Held(self.resumed(now, token, until)?),
        };
        let request = self.add(now, name, state)?;
        (request.slots, request.note) = (slots, Note::try_from(note).unwrap_or_default());
        (request.only_tries, request.is_resuming) = (mode == Mode::Try, state != State::Waiting);
        Ok(LockId(request.number))
    }

    /// Rule 10: the lease goes on as if this node had had it all the time.
    fn resumed(&self, now: Instant, token: u64, until: Instant) -> Result<Held, AcquireError> {
        let mono = if self.rules.contains(Rule::ResumeInTime) { until } else { now + LEASE };
        if mono <= now || mono > now + LEASE || !(1..TOKEN_END).contains(&token) {
            return Err(AcquireError::Ended);
        }
        if self.requests.position_of_token(token).is_some() && self.rules.contains(Rule::ResumeOnce)
        {
            return Err(AcquireError::InUse);
        }
        Ok(Held { token, end: LeaseEnd { true_ns: 0, mono }, is_revoked: false })
    }

    fn add(
        &mut self,
        now: Instant,
        name: &str,
        state: State,
    ) -> Result<&mut Request, AcquireError> {
        if !is_lock(name) {
            return Err(AcquireError::Name);
        }
        self.last_number += 1;
        if !self.requests.push(Request::new(self.last_number, name_of(name), 1, state, now)) {
            return Err(AcquireError::Full);
        }
        Ok(self.requests.get_mut(self.requests.all().len() - 1))
    }

    pub(super) fn add_question(
        &mut self,
        now: Instant,
        name: &str,
        question: Question,
    ) -> Result<LockId, AcquireError> {
        self.add(now, name, State::Watching(question)).map(|request| LockId(request.number))
    }

    /// Changes a question, and maybe when it is `due`.
    pub(super) fn set_question(
        &mut self,
        id: LockId,
        question: Question,
        due: Option<Instant>,
        has_news: bool,
    ) {
        let Some(at) = self.requests.position(id.0) else { return };
        let request = self.requests.get_mut(at);
        (request.state, request.due) = (State::Watching(question), due.unwrap_or(request.due));
        request.event = has_news.then_some(LockEvent::Answered(question.version)).or(request.event);
    }

    /// Whether the stamp is from this life of the node.
    pub(super) fn has_sent(&self, now: Instant, stamp: &Stamp) -> bool {
        stamp.life == self.life && stamp.sent <= now
    }

    /// Gives a lock back, or stops waiting for it. Returns `false` if the request is over already.
    pub fn release(&mut self, now: Instant, id: LockId) -> bool {
        let Some(at) = self.requests.position(id.0) else {
            return false;
        };
        let request = self.requests.get_mut(at);
        let is_open = matches!(request.state, State::Waiting | State::Held(_));
        if matches!(
            (request.state, request.is_sent),
            (State::Waiting, false) | (State::Watching(_), _)
        ) {
            // No leader can grant a lock for this request, so none has to confirm the release.
            self.requests.remove(at);
        } else {
            request.release(now);
        }
        is_open
    }

    /// The lease that this node holds for the request; `None` if there is none, or if it may have ended. `now` has to
    /// be a fresh reading of the clocks, because the process may have been paused since an earlier one.
    #[must_use]
    pub fn held(&mut self, now: &Now, id: LockId) -> Option<Held> {
        let at = self.requests.position(id.0)?;
        let State::Held(held) = self.requests.all()[at].state else { return None };
        if is_held(&held.end, now, self.rules) {
            return Some(held);
        }
        self.requests.get_mut(at).check_lease(now, self.rules);
        None
    }

    /// Stores the address of the leader; `None` if this node knows none. The node sends all its requests to a new
    /// leader without delay.
    pub fn handle_leader(&mut self, now: Instant, leader: Option<Address>) {
        self.has_leader = leader.is_some();
        if let Some(leader) = leader
            && core::mem::replace(&mut self.leader, leader) != leader
        {
            self.leader_since = now;
            self.requests.all_mut().iter_mut().for_each(|request| request.due = now);
        }
    }

    pub(super) fn leader(&self) -> Option<Address> {
        self.has_leader.then_some(self.leader)
    }

    /// [`Address::NONE`] if this node has known no leader yet.
    pub(super) const fn last_leader(&self) -> Address {
        self.leader
    }

    /// Handles the answers of a leader. Ignores other sections.
    pub fn handle_section(&mut self, now: &Now, section: &Section<'_>) {
        let Section::Answers { stamp, lasts, replies } = *section else { return };
        let is_own = self.has_sent(now.mono, &stamp);
        let counts_from_sending = is_own && self.rules.contains(Rule::CountFromSending);
        let sent = if counts_from_sending { stamp.sent } else { now.mono };
        let end = Stamp { sent, ..stamp }.lease_end(lasts);
        for Reply { number, answer } in replies {
            let mut at = self.requests.position(number).filter(|_| is_own);
            if let Answer::Revoked { token } = answer {
                // The leader may know a resumed lease by its former number.
                at = self.requests.position_of_token(token);
            }
            if let Answer::Granted { name, token } = answer {
                if !self.rules.contains(Rule::MatchRequest) {
                    let waits = |it: &Request| it.name == name && it.state == State::Waiting;
                    at = self.requests.all().iter().position(waits);
                }
                // An earlier life or a lost request may have got the same grant, and a client may still rely on it.
                let is_unused = is_own && number > self.last_lost;
                if at.is_none() && (is_unused || !self.rules.contains(Rule::LetGrantExpire)) {
                    self.give_back(now.mono, name, token);
                }
            }
            if let Some(at) = at {
                self.handle_answer(now, at, answer, end, stamp.sent);
            }
        }
    }

    /// `end` is that of a lease which the answer grants or renews. `sent` is when this node sent the request.
    fn handle_answer(
        &mut self,
        now: &Now,
        at: usize,
        answer: Answer<'_>,
        end: LeaseEnd,
        sent: Instant,
    ) {
        let request = self.requests.get_mut(at);
        request.check_lease(now, self.rules);
        match (request.state, answer) {
            (State::Waiting, Answer::Granted { token, .. }) if is_held(&end, now, self.rules) => {
                request.hold(now.mono, Held { token, end, is_revoked: false });
                request.note_answer(sent);
            }
            (State::Held(held), Answer::Revoked { .. }) => request.revoke(now.mono, held),
            (State::Watching(_), _) => {}
            // The lease has ended, or the program has released the lock. So the node asks or releases again at once.
            (State::Waiting | State::Releasing { .. }, Answer::Granted { .. }) => {
                request.due = now.mono
            }
            (State::Held(held), Answer::Granted { token, .. }) if held.token == token => {
                request.extend(held, end, sent);
            }
            (_, Answer::Granted { name, token }) if request.event != Some(LockEvent::Lost) => {
                self.give_back(now.mono, name, token);
            }
            (State::Waiting, Answer::Queued { holder }) => {
                request.wait(sent, LockEvent::Queued(holder), Refusal::Held(holder));
            }
            (State::Waiting, Answer::Delayed) => {
                request.wait(sent, LockEvent::Delayed, Refusal::Delayed)
            }
            // A request that was in a queue before goes on waiting.
            (State::Waiting, Answer::Full) if request.reason.is_some() => request.note_answer(sent),
            (State::Waiting, Answer::Full) => request.finish(LockEvent::Refused(Refusal::Full)),
            (State::Waiting, Answer::OtherSlots) => {
                request.finish(LockEvent::Refused(Refusal::OtherSlots))
            }
            (State::Held(held), Answer::Renewed) => request.extend(held, end, sent),
            (State::Held(_), Answer::Gone) => request.finish(LockEvent::Lost),
            (State::Releasing { .. }, Answer::Released) => self.requests.remove(at),
            // The request has changed before the answer arrived.
            _ => {}
        }
    }

    /// Ends the requests whose leases are over.
    pub fn handle_timeout(&mut self, now: &Now) {
        let rules = self.rules;
        self.requests.active_mut(now.mono).iter_mut().for_each(|it| it.check_lease(now, rules));
        self.requests.settle(now.mono);
    }

    /// Call this after a disruption, such as a pause of the machine. The node loses all its locks, because its clocks
    /// may have missed the end of a lease (rule 8). Its waiting requests go on waiting.
    ///
    /// `entropy` has to be random: if two machines are restored from one snapshot, other nodes must not take them for
    /// one node.
    pub fn handle_disruption(&mut self, entropy: u64) {
        if self.rules.contains(Rule::ForgetAfterDisruption) {
            self.life = mix(u64::from(self.life) ^ entropy) as u32;
            let held =
                self.requests.all_mut().iter_mut().filter(|r| matches!(r.state, State::Held(_)));
            held.for_each(|request| request.finish(LockEvent::Lost));
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due, or the next section has to be sent.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        self.requests.poll_timeout(self.has_leader)
    }

    /// The next change of a request.
    pub fn poll_event(&mut self) -> Option<(LockId, LockEvent)> {
        let index = self.requests.first_with_event()?;
        let request = self.requests.get_mut(index);
        let event = request.event.take()?;
        let id = LockId(request.number);
        if event == LockEvent::Lost {
            self.last_lost = self.last_lost.max(id.0);
        }
        if request.state == State::Over {
            self.requests.remove(index);
        }
        Some((id, event))
    }

    /// The receiver of the next section; `None` if there is none to send.
    #[must_use]
    pub fn destination(&self, now: Instant) -> Option<Address> {
        let is_due = self.requests.active(now).iter().any(|request| request.is_due(now));
        (self.has_leader && is_due).then_some(self.leader)
    }

    /// Writes the section for [`destination`](Self::destination) into an empty datagram. The holder counts the
    /// requested leases from `now`, so the datagram must not leave before `now`.
    pub fn write_section(&mut self, now: &Now, builder: &mut Builder<'_>) {
        let stamp = Stamp::new(self.life, now);
        // A new leader may be ready to answer after some milliseconds. So the pauses between retries are short at the
        // beginning, and grow up to `RETRY`.
        let retry = now.mono.since(self.leader_since).clamp(FIRST_RETRY, RETRY);
        let due = self
            .requests
            .active_mut(now.mono)
            .iter_mut()
            .filter(|request| request.is_due(now.mono));
        let mut buffer = [0; MTU_BYTES];
        let mut items = section::room_for_items(&mut buffer, builder);
        for request in due.take(LOCK_ITEMS) {
            if !items.push(&request.item(now.mono)) {
                break;
            }
            (request.due, request.is_sent) = (now.mono + retry, true);
        }
        Section::Requests { stamp, items: Items::new(items.bytes()) }.encode(builder);
    }

    /// Gives back a lease that no request of this node waits for. If this node has no room for another request, it
    /// sends nothing, and the lease ends by itself.
    fn give_back(&mut self, now: Instant, name: &str, token: u64) {
        let is_given_back =
            |r: &Request| matches!(r.state, State::Releasing { token: t, .. } if t == token);
        if !self.requests.all().iter().any(is_given_back) {
            let _ = self.add(now, name, State::Releasing { token, since: now });
        }
    }
}

/// The interval at which a node renews its leases. What remains has to be enough for a restart of the node (rule 10).
const RENEWAL: Duration = LEASE.scale(1, 5);

/// The interval at which a node repeats its requests that wait, and its questions.
pub(super) const REPETITION: Duration = LEASE.scale(1, 3);

/// What a node asks the leader for a [`Watch`](super::Watch).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Question {
    /// The version that the node knows.
    pub(super) version: u64,
    /// See [`Interest::revoke`](super::Interest::revoke).
    pub(super) revoke: u64,
    /// When the node stops asking.
    pub(super) until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Waiting,
    Held(Held),
    Watching(Question),
    /// The node repeats the release until the leader confirms it, or until the lease has ended.
    Releasing {
        /// 0 = no grant has arrived. The node sends the release even then, because the leader may have granted a lease.
        token: u64,
        since: Instant,
    },
    /// The request is over, but the program has not been told yet.
    Over,
}

#[derive(Debug)]
struct Request {
    number: u64,
    name: Name,
    slots: u16,
    /// If the lock is not free, the request fails at once and does not wait.
    only_tries: bool,
    /// No leader has confirmed the resumed lease yet.
    is_resuming: bool,
    note: Note,
    state: State,
    /// When the request began to wait, or got its lease.
    since: Instant,
    /// When the node next sends this request to the leader.
    due: Instant,
    /// The node has sent the request at least once, so a leader may know it.
    is_sent: bool,
    /// Why the request waits, as a leader last said: [`LockEvent::Queued`] or [`LockEvent::Delayed`].
    reason: Option<LockEvent>,
    /// What the program has to be told.
    event: Option<LockEvent>,
}

impl Request {
    fn new(number: u64, name: Name, slots: u16, state: State, now: Instant) -> Self {
        let (since, due) = (now, now);
        Self {
            number,
            name,
            slots,
            only_tries: false,
            is_resuming: false,
            note: Note::new(),
            state,
            since,
            due,
            is_sent: false,
            reason: None,
            event: None,
        }
    }

    fn hold(&mut self, now: Instant, held: Held) {
        (self.state, self.since) = (State::Held(held), now);
        self.event = Some(LockEvent::Granted(held.token));
    }

    fn revoke(&mut self, now: Instant, held: Held) {
        self.state = State::Held(Held { is_revoked: true, ..held });
        self.event = self.event.or((!held.is_revoked).then_some(LockEvent::Revoked));
        self.note_answer(now);
    }

    fn release(&mut self, now: Instant) {
        let token = match self.state {
            State::Waiting => 0,
            State::Held(held) => held.token,
            State::Watching(_) | State::Releasing { .. } | State::Over => return,
        };
        self.state = State::Releasing { token, since: now };
        (self.due, self.event) = (now, None);
    }

    fn finish(&mut self, event: LockEvent) {
        (self.state, self.event) = (State::Over, Some(event));
    }

    /// Ends the request if its lease has ended. A late answer cannot revive the lease (rule 4).
    fn check_lease(&mut self, now: &Now, rules: Rules) {
        if let State::Held(held) = self.state
            && !is_held(&held.end, now, rules)
            && rules.contains(Rule::LoseForGood)
        {
            self.finish(LockEvent::Lost);
        }
    }

    /// Schedules the next message to the leader. `sent` is when the node sent the message that the leader has answered.
    fn note_answer(&mut self, sent: Instant) {
        self.due = sent + if self.state == State::Waiting { REPETITION } else { RENEWAL };
    }

    /// Goes on waiting for this reason. A request that only tries is refused instead.
    fn wait(&mut self, sent: Instant, reason: LockEvent, refusal: Refusal) {
        if self.only_tries {
            return self.finish(LockEvent::Refused(refusal));
        }
        self.note_answer(sent);
        if self.reason.replace(reason) != Some(reason) {
            self.event = Some(reason);
        }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.due <= now && self.state != State::Over
    }

    /// Whether the node can stop repeating this: the released lease has ended by itself, or nobody watches any more.
    fn is_needless(&self, now: Instant) -> bool {
        match self.state {
            State::Releasing { since, .. } => now.since(since) > LEASE,
            State::Watching(question) => now >= question.until,
            _ => false,
        }
    }

    fn poll_timeout(&self, has_leader: bool) -> Instant {
        let due = if has_leader { self.due } else { Instant::FAR_FUTURE };
        match self.state {
            State::Waiting => due,
            State::Held(held) => due.min(held.end.mono),
            State::Watching(question) => due.min(question.until),
            State::Releasing { since, .. } => due.min(since + LEASE + Duration::from_micros(1)),
            State::Over => Instant::FAR_FUTURE,
        }
    }

    /// What the node sends to the leader for this request.
    fn item(&self, now: Instant) -> Item<'_> {
        let (operation, token) = match self.state {
            State::Held(held) => (Operation::Renew, held.token),
            State::Releasing { token, .. } => (Operation::Release, token),
            State::Watching(Question { version, revoke, .. }) => {
                (Operation::Watch { version }, revoke)
            }
            State::Waiting | State::Over if self.only_tries => (Operation::Try, 0),
            State::Waiting | State::Over => (Operation::Acquire, 0),
        };
        let (number, slots, ms) = (self.number, self.slots, now.since(self.since).as_millis());
        Item { operation, number, name: &self.name, slots, token, ms, note: &self.note }
    }

    /// Extends a lease to `end`, unless it already ends later: the answer to an earlier request may arrive last.
    fn extend(&mut self, held: Held, end: LeaseEnd, sent: Instant) {
        if core::mem::take(&mut self.is_resuming) {
            self.event = Some(LockEvent::Granted(held.token));
        }
        if held.is_revoked {
            // A new leader has not heard of the revocation.
            self.note_answer(sent);
        } else if end.mono > held.end.mono {
            self.state = State::Held(Held { end, ..held });
            self.note_answer(sent);
        }
    }
}

/// This many of the newest requests never count as quiet, because they are likely to change soon.
const NEWEST: usize = 2;

/// The requests of a node, oldest first.
///
/// Most of many requests just wait or hold their locks. The list remembers how many of the oldest are *quiet*, and until
/// when: they have no event, nothing to send, and no lease that ends. So they cost nothing while newer ones come and go.
#[derive(Debug)]
#[repr(C)]
struct Requests<const M: usize> {
    quiet: usize,
    /// The earliest timeout of the quiet requests.
    quiet_until: Instant,
    all: Vec<Request, M>,
}

impl<const M: usize> Requests<M> {
    const EMPTY: Self = Self { quiet: 0, quiet_until: Instant::ZERO, all: Vec::new() };

    fn clear(&mut self) {
        self.quiet = 0;
        self.all.clear();
    }

    /// Returns `false` if there is no room.
    fn push(&mut self, request: Request) -> bool {
        self.all.push(request).is_ok()
    }

    fn remove(&mut self, at: usize) {
        self.get_mut(at);
        self.all.remove(at);
    }

    fn all(&self) -> &[Request] {
        &self.all
    }

    fn all_mut(&mut self) -> &mut [Request] {
        self.quiet = 0;
        &mut self.all
    }

    fn position(&self, number: u64) -> Option<usize> {
        self.all.iter().rposition(|request| request.number == number)
    }

    fn position_of_token(&self, token: u64) -> Option<usize> {
        self.all.iter().rposition(|it| matches!(it.state, State::Held(held) if held.token == token))
    }

    fn get_mut(&mut self, at: usize) -> &mut Request {
        if at < self.quiet {
            self.quiet = 0;
        }
        &mut self.all[at]
    }

    /// The requests that may have something to do at `now`.
    fn active(&self, now: Instant) -> &[Request] {
        &self.all[if now < self.quiet_until { self.quiet } else { 0 }..]
    }

    fn active_mut(&mut self, now: Instant) -> &mut [Request] {
        if now >= self.quiet_until {
            self.quiet = 0;
        }
        &mut self.all[self.quiet..]
    }

    /// The position of the oldest request with an event.
    fn first_with_event(&self) -> Option<usize> {
        (self.quiet..self.all.len()).find(|at| self.all[*at].event.is_some())
    }

    fn poll_timeout(&self, has_leader: bool) -> Instant {
        // Without a leader, nothing is sent, so `quiet_until` may be too early.
        let quiet = if has_leader { self.quiet } else { 0 };
        let first = if quiet > 0 { self.quiet_until } else { Instant::FAR_FUTURE };
        self.all[quiet..].iter().map(|it| it.poll_timeout(has_leader)).fold(first, Instant::min)
    }

    /// Removes the needless requests, and counts further requests as quiet.
    fn settle(&mut self, now: Instant) {
        if self.active_mut(now).iter().any(|request| request.is_needless(now)) {
            self.quiet = 0;
            self.all.retain(|request| !request.is_needless(now));
        }
        if self.quiet == 0 {
            self.quiet_until = Instant::FAR_FUTURE;
        }
        while self.quiet + NEWEST < self.all.len() {
            let request = &self.all[self.quiet];
            let timeout = request.poll_timeout(true);
            if timeout <= now || request.event.is_some() {
                return;
            }
            (self.quiet, self.quiet_until) = (self.quiet + 1, self.quiet_until.min(timeout));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::mix;

    #[test]
    fn skipping_quiet_requests_changes_no_result() {
        let (mut requests, mut now, mut skipped) = (Requests::<32>::EMPTY, Instant::ZERO, 0);
        for step in 0..20_000 {
            let random = mix(step);
            let (len, later) = (requests.all.len(), now + Duration::from_millis(random >> 54));
            let at = (random >> 8) as usize % len.max(1);
            match random % 16 {
                0..3 => _ = requests.push(Request::new(0, name_of("a"), 1, State::Waiting, later)),
                3 if len > 0 => requests.remove(at),
                4 if len > 0 => requests.get_mut(at).release(now),
                5 if len > 0 => requests.get_mut(at).event = Some(LockEvent::Delayed),
                6..9 => {
                    if let Some(at) = requests.first_with_event() {
                        requests.get_mut(at).event = None;
                    }
                }
                9 | 10 => {
                    let due = requests.active_mut(now).iter_mut().filter(|it| it.is_due(now));
                    due.for_each(|it| it.due = later);
                }
                11 => now += Duration::from_millis(random >> 58),
                _ => requests.settle(now),
            }
            let all = requests.all();
            let due = |list: &[Request]| list.iter().filter(|it| it.is_due(now)).count();
            assert_eq!(due(requests.active(now)), due(all));
            assert_eq!(requests.first_with_event(), all.iter().position(|it| it.event.is_some()));
            for has_leader in [false, true] {
                let first = all.iter().map(|it| it.poll_timeout(has_leader)).min();
                assert_eq!(requests.poll_timeout(has_leader), first.unwrap_or(Instant::FAR_FUTURE));
            }
            skipped += all.len() - requests.active(now).len();
        }
        assert!(skipped > 0);
    }
}
