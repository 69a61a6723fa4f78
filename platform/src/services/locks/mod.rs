//! The locks of this agent's clients. The core gets and renews them. This service knows which client has which lock,
//! and gives back the locks of clients that are gone.
//!
//! A door calls [`Locks::take`], and then [`Locks::follow`] whenever the request has changed or its time is over. It
//! calls [`Locks::abandon`] when its client goes away.

mod holders;

use core::mem;

use heapless::{Deque, String, Vec};
use midge::council::Now;
use midge::limits::LOCK_NAME_BYTES;
use midge::lock::{self, AcquireError, Ask, LockEvent, LockId, Mode};
use midge::{Address, Duration, Instant, Node};

use super::refusal::{Cause, Refusal, check_leader, check_running};
use crate::sys::os;

pub(crate) use holders::{Reading, Step, Unlocking};

/// While this node leads, it has room for this many leases and waiting requests of the whole cluster. Tests have less
/// room, because they have many nodes in one process.
pub(crate) const TABLE: usize = if cfg!(test) { 200 } else { 10_000 };

/// The most locks that the clients of one agent can hold or wait for at the same time.
pub(crate) const OWN: usize = if cfg!(test) { 100 } else { 1_024 };

/// How many different values [`Wanted::waiter`] may have.
pub(crate) const WAITERS: usize = 2_112;

/// How many different notes the table has room for.
const NOTES: usize = if cfg!(test) { 8 } else { 2_048 };

/// The most locks that the clients of one agent can watch at the same time.
pub(crate) const WATCHES: usize = if cfg!(test) { 8 } else { 640 };

/// The core also has requests that no client has any more, until the leader has confirmed their release.
pub(crate) type Core = lock::Locks<TABLE, { OWN + OWN / 16 + WATCHES }, NOTES, WATCHES>;

/// The longest [`Wanted::request`], in bytes.
pub(crate) const REQUEST_BYTES: usize = 64;

/// How long a request that only tries waits for the leader's answer.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// The most grants and releases that are reported in a second. More could replace all other events, and fill the log.
const REPORTS_A_SECOND: u32 = 20;

/// A round of the agent's loop may begin in one second and end in the next.
const REPORTS: usize = 2 * REPORTS_A_SECOND as usize;

pub(crate) const WRONG_NAME: &str =
    "the name of a lock has 1 to 64 bytes, and no control characters";
pub(crate) const WRONG_SLOTS: &str = "slots is a number from 1 to 1024";

const LOST: Refusal = Refusal::new(Cause::Lost, "this node has lost the lock");
pub(crate) const REVOKED: Refusal =
    Refusal::new(Cause::Lost, "the lock was taken away with midge unlock");
const REPEATED: Refusal =
    Refusal::new(Cause::Conflict, "another connection has repeated this request");
const DELAYED: Refusal =
    Refusal::new(Cause::Leaderless, "the leader is new, and grants no locks for up to 5 s");

/// A request for a lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    pub(crate) name: &'a str,
    pub(crate) slots: u16,
    pub(crate) note: &'a str,
    /// The agent keeps the lock for this long from the grant, even without the client.
    pub(crate) at_least: Duration,
    /// The token and the [`Holding::until`] of a lock that the client got before the agent restarted.
    pub(crate) resume: Option<(u64, Instant)>,
    /// A text by which the agent recognises a repeated request; empty if there is none.
    pub(crate) request: &'a str,
    /// With zero, the leader grants or refuses the lock at once.
    pub(crate) wait: Duration,
    /// The client loses the lock if it does not renew it for this long. `None` = it holds the lock until it goes away.
    pub(crate) ttl: Option<Duration>,
    /// [`Locks::poll_waiter`] returns this number when the request has changed.
    pub(crate) waiter: Option<u16>,
}

/// Names a request. The lowest 16 bits count how often a client has repeated it: only the last of these tickets has the
/// lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ticket(pub(crate) u64);

impl Ticket {
    const fn request(self) -> u64 {
        self.0 >> 16
    }

    const fn repeated(self) -> Self {
        Self(self.request() << 16 | (self.0 + 1) & 0xffff)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress {
    /// Ask again at `until`, or after a change. A request that `tries_once` also ends when the node loses its leader.
    Waits {
        until: Instant,
        tries_once: bool,
    },
    Held(Holding),
}

/// A lock that a client holds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Holding {
    pub(crate) slots: u16,
    pub(crate) token: u64,
    /// For how long the client certainly still holds the lock, even if nobody renews it.
    pub(crate) left: Duration,
    /// When `left` is over. The clock goes on while the agent restarts.
    pub(crate) until: Instant,
    /// Nobody renews the lock any more. The client should end its work, and release it.
    pub(crate) is_revoked: bool,
    /// Without a `ttl`, the client holds the lock until it goes away.
    pub(crate) has_ttl: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LockChange {
    Acquired,
    Released,
    /// This node has lost its lease of the lock.
    Lost,
    /// The client did not renew the lock in time.
    Expired,
}

/// A change that becomes an event.
#[derive(Debug)]
pub(crate) struct LockReport {
    pub(crate) change: LockChange,
    pub(crate) name: String<LOCK_NAME_BYTES>,
    pub(crate) token: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stats {
    pub(crate) grants: u64,
    /// Locks that clients lost, or did not renew in time.
    pub(crate) losses: u64,
    /// How long clients waited for the locks that they got.
    pub(crate) wait_us: u64,
}

/// A request, as long as its client waits for the lock or holds it.
#[derive(Debug)]
struct Client {
    id: LockId,
    ticket: Ticket,
    waiter: Option<u16>,
    name: String<LOCK_NAME_BYTES>,
    slots: u16,
    request: String<REQUEST_BYTES>,
    /// What the core has last said.
    news: Option<LockEvent>,
    ttl: Option<Duration>,
    tries_once: bool,
    /// When the client stops waiting.
    until: Instant,
    /// When the client began to wait.
    since: Instant,
    /// When the agent gives the lock back, unless the client renews it.
    expires: Instant,
    at_least: Duration,
    /// When `at_least` is over.
    kept_until: Instant,
    /// The token of the lease that the client resumes, or 0.
    resumes: u64,
    /// The client relies on that lease until this instant, even if it gives up this request.
    promised: Instant,
    /// The client is gone, and the agent keeps the lock until it `expires`.
    is_gone: bool,
}

impl Client {
    const fn token(&self) -> Option<u64> {
        if let Some(LockEvent::Granted(token)) = self.news { Some(token) } else { None }
    }
}

/// All locks of this agent's clients. While its node leads, also the table of all locks of the cluster.
#[derive(Debug)]
#[repr(C, align(4096))]
pub(crate) struct Locks {
    last_request: u64,
    /// No lock expires before this instant.
    next_expiry: Instant,
    /// The leases of the agent before this one end by this instant. No others can be resumed: this agent has lost or
    /// released them.
    former_leases_end: Instant,
    disruptions: u32,
    /// A request has changed since the last [`run`](Self::run).
    has_changed: bool,
    /// Counts what may take a lock from a client before its time. While it stays the same, no holder has to look.
    pub(crate) setbacks: u64,
    pub(crate) stats: Stats,
    /// The second of the last grant or release, and how many there were in that second.
    reported_in: (u64, u32),
    pub(crate) core: Core,
    /// Searches begin at the end, where the new requests are. So requests that wait do not slow down a short one.
    clients: Vec<Client, OWN>,
    reports: Deque<LockReport, REPORTS>,
    /// The waiters whose requests have changed.
    changed: Vec<u16, WAITERS>,
    watchers: Vec<holders::Watcher, WAITERS>,
}

impl Locks {
    /// No locks. All bytes are zero, so a static uses no memory until the first lock.
    pub(crate) const EMPTY: Self = Self {
        core: Core::EMPTY,
        clients: Vec::new(),
        last_request: 0,
        next_expiry: Instant::ZERO,
        former_leases_end: Instant::ZERO,
        disruptions: 0,
        has_changed: false,
        setbacks: 0,
        stats: Stats { grants: 0, losses: 0, wait_us: 0 },
        reports: Deque::new(),
        reported_in: (0, 0),
        changed: Vec::new(),
        watchers: Vec::new(),
    };

    /// Forgets all locks, because the node starts at the address `own`. `entropy` has to be random.
    pub(crate) fn init(&mut self, own: Address, entropy: [u64; 3]) {
        self.core.init(own, entropy);
        // Even the write of a zero makes a page resident.
        if !self.clients.is_empty() {
            self.clients.clear();
            self.setbacks += 1;
        }
    }

    /// Lets clients resume the locks that they got from an agent which has ended before `now`.
    pub(crate) fn succeed(&mut self, now: Instant) {
        self.former_leases_end = now + lock::LEASE;
    }

    /// Gives up all locks if the `count` of disruptions has changed. Call this after each reading of the clocks, before
    /// any other method.
    pub(crate) fn follow_disruptions(&mut self, count: u32) {
        if mem::replace(&mut self.disruptions, count) != count {
            self.lose_leases();
        }
    }

    /// Gives up all locks that clients hold. The next [`run`](Self::run) tells the clients.
    pub(crate) fn lose_leases(&mut self) {
        self.former_leases_end = Instant::ZERO;
        self.setbacks += 1;
        self.core.handle_disruption(os::random_or_time());
    }

    /// Asks for a lock, or goes on with a request that the client repeats.
    pub(crate) fn take<const N: usize>(
        &mut self,
        node: &Node<N>,
        now: Instant,
        wanted: &Wanted<'_>,
    ) -> Result<Ticket, Refusal> {
        check_running(node)?;
        let Wanted { name, slots, note, at_least, resume, request, wait, ttl, waiter } = *wanted;
        if at_least > Duration::ZERO && slots > 1 {
            let why = "a lock with several slots cannot be kept for a least time: others would take the free slots";
            return Err(Refusal::new(Cause::Invalid, why));
        }
        let (mode, wait) = match resume {
            // The request ends with its lease.
            Some((token, until)) => (Mode::Resume { token, until }, lock::LEASE + LEADER_TIMEOUT),
            None if wait == Duration::ZERO => (Mode::Try, LEADER_TIMEOUT),
            None => (Mode::Wait, wait),
        };
        let (ask, tries_once, until) =
            (Ask { name, slots, note, mode }, mode == Mode::Try, now + wait);
        let (resumes, promised) = resume.unwrap_or((0, Instant::ZERO));
        let is_same = |it: &Client| {
            let has_token = resume.is_none() || it.token().unwrap_or(it.resumes) == resumes;
            it.request == request && it.name == name && it.slots == slots && has_token
        };
        if !request.is_empty()
            && let Some(at) = self.clients.iter().rposition(is_same)
        {
            self.note_change(at);
            let client = &mut self.clients[at];
            let is_held = client.token().is_some();
            if client.tries_once && !tries_once && !is_held {
                // The leader has not queued the earlier request.
                let id = self.core.ask(now, &ask)?;
                self.core.release(now, mem::replace(&mut client.id, id));
                client.news = None;
            }
            let ticket = client.ticket.repeated();
            (client.ticket, client.waiter, client.is_gone) = (ticket, waiter, false);
            client.promised = client.promised.max(promised.min(now + lock::LEASE));
            (client.ttl, client.tries_once, client.until) = (ttl, tries_once, until);
            if is_held {
                self.renew(now, at);
            }
            return Ok(ticket);
        }
        if self.clients.is_full() {
            return Err(AcquireError::Full.into());
        }
        if promised > self.former_leases_end {
            return Err(AcquireError::Ended.into());
        }
        let id = self.core.ask(now, &ask)?;
        self.last_request += 1;
        let ticket = Ticket(self.last_request << 16);
        // There is room, and the core has checked the name.
        let _ = self.clients.push(Client {
            id,
            ticket,
            waiter,
            name: String::try_from(name).unwrap_or_default(),
            slots,
            request: String::try_from(request).unwrap_or_default(),
            news: None,
            ttl,
            tries_once,
            until,
            since: now,
            expires: Instant::FAR_FUTURE,
            at_least,
            kept_until: Instant::ZERO,
            resumes,
            promised,
            is_gone: false,
        });
        Ok(ticket)
    }

    /// What has become of a request. After a refusal, the request is over. `now` has to be a fresh reading.
    pub(crate) fn follow<const N: usize>(
        &mut self,
        node: &Node<N>,
        now: &Now,
        ticket: Ticket,
    ) -> Result<Progress, Refusal> {
        let Some(at) = self.position(ticket) else {
            // An agent that shuts down drops the requests that wait.
            return check_running(node).and(Err(LOST));
        };
        let Client { news, tries_once, until, .. } = self.clients[at];
        let is_late = now.mono >= until;
        let refusal = match news {
            _ if self.clients[at].ticket != ticket => REPEATED,
            Some(LockEvent::Granted(_) | LockEvent::Lost) => {
                return self.held(now, ticket).map(Progress::Held);
            }
            Some(LockEvent::Refused(why)) => why.into(),
            Some(LockEvent::Delayed) if tries_once || is_late => DELAYED,
            Some(LockEvent::Queued(holder)) if tries_once || is_late => Refusal::held_by(holder),
            None if (tries_once || is_late)
                && let Err(why) = check_leader(node, now) =>
            {
                why
            }
            None if is_late => Refusal::SILENT_LEADER,
            _ => return Ok(Progress::Waits { until, tries_once }),
        };
        self.abandon(now.mono, ticket);
        Err(refusal)
    }

    /// Like [`follow`](Self::follow), for a request that has got its lock.
    pub(crate) fn held(&mut self, now: &Now, ticket: Ticket) -> Result<Holding, Refusal> {
        let at = self.position(ticket).ok_or(LOST)?;
        match self.holding(now, at) {
            Ok(_) if self.clients[at].ticket != ticket => Err(REPEATED),
            held => held.inspect_err(|_| self.abandon(now.mono, ticket)),
        }
    }

    /// The lock with this token, if a client of this agent holds it. If it `renews`, its `ttl` begins again.
    pub(crate) fn check(
        &mut self,
        now: &Now,
        name: &str,
        token: u64,
        renews: bool,
    ) -> Result<Holding, Refusal> {
        let why = "no client of this agent holds the lock with this token: it was lost or released";
        let at = self.find(name, token).ok_or(Refusal::new(Cause::Lost, why))?;
        if renews && now.mono < self.clients[at].expires {
            self.renew(now.mono, at);
        }
        self.holding(now, at)
    }

    /// Whether a client of this agent holds the lock, and may go on holding it.
    pub(crate) fn is_held(&mut self, now: &Now, name: &str) -> bool {
        (0..self.clients.len()).any(|at| {
            let client = &self.clients[at];
            client.name == name
                && client.token().is_some()
                && self.holding(now, at).is_ok_and(|it| !it.is_revoked)
        })
    }

    /// Ends a request and gives the lock back, unless the client has repeated the request since.
    pub(crate) fn abandon(&mut self, now: Instant, ticket: Ticket) {
        if let Some(at) = self.position(ticket).filter(|at| self.clients[*at].ticket == ticket) {
            self.let_go(now, at, LockChange::Released);
        }
    }

    /// Gives back the lock with this token. Returns whether a client of this agent held it. A lock that was not
    /// `used` is not kept for [`Wanted::at_least`].
    pub(crate) fn release(&mut self, now: Instant, name: &str, token: u64, used: bool) -> bool {
        let Some(at) = self.find(name, token) else { return false };
        self.setbacks += 1;
        if !used {
            self.clients[at].kept_until = Instant::ZERO;
        }
        self.clients[at].promised = Instant::ZERO;
        self.clients[at].request.clear();
        self.let_go(now, at, LockChange::Released)
    }

    /// Gives up all requests that wait, because the agent is about to end. Clients keep the locks that they hold,
    /// because they may still be working.
    pub(crate) fn stop_waiting(&mut self, now: Instant) {
        let waits = |client: &Client| client.token().is_none() && client.resumes == 0;
        while let Some(at) = self.clients.iter().rposition(waits) {
            self.end(now, at, LockChange::Released);
        }
    }

    /// How many locks the clients hold, and how many they wait for.
    pub(crate) fn counts(&self) -> (u32, u32) {
        let held = self.clients.iter().filter(|client| client.token().is_some()).count() as u32;
        (held, self.clients.len() as u32 - held)
    }

    /// The next [`Wanted::waiter`] whose request has changed.
    pub(crate) fn poll_waiter(&mut self) -> Option<u16> {
        self.changed.pop()
    }

    pub(crate) fn poll_report(&mut self) -> Option<LockReport> {
        self.reports.pop_front()
    }

    /// When the core or [`run`](Self::run) has something to do.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let expiry = if self.clients.is_empty() { Instant::FAR_FUTURE } else { self.next_expiry };
        expiry.min(self.core.poll_timeout())
    }

    /// Handles the answers of the leader, and gives back the locks that clients have not renewed in time. Returns
    /// `true` if something has changed for a client. Then take all reports, which makes room for more, and call this
    /// again.
    pub(crate) fn run(&mut self, now: Instant) -> bool {
        while !self.reports.is_full()
            && let Some((id, event)) = self.core.poll_event()
        {
            if let LockEvent::Answered(version) = event {
                self.wake_watchers(id, version);
                continue;
            }
            let Some(at) = self.clients.iter().rposition(|client| client.id == id) else {
                continue;
            };
            self.setbacks += u64::from(matches!(event, LockEvent::Lost | LockEvent::Revoked));
            if event == LockEvent::Lost {
                self.end(now, at, LockChange::Lost);
                continue;
            }
            self.note_change(at);
            let client = &mut self.clients[at];
            if event == LockEvent::Revoked {
                client.kept_until = Instant::ZERO;
                if client.is_gone {
                    self.let_go(now, at, LockChange::Released);
                }
                continue;
            }
            client.news = Some(event);
            if client.token().is_some() {
                self.stats.grants += 1;
                self.stats.wait_us += now.since(client.since).as_micros();
                if !client.is_gone {
                    (client.expires, client.kept_until) = (now, now + client.at_least);
                    self.renew(now, at);
                }
                self.report(now, at, LockChange::Acquired);
            }
        }
        while !self.reports.is_full() && self.next_expiry <= now {
            let ends = self.clients.iter().enumerate().map(|(at, client)| (client.expires, at));
            let (expires, at) = ends.min().unwrap_or((Instant::FAR_FUTURE, 0));
            self.next_expiry = expires;
            if expires <= now {
                let is_gone = self.clients[at].is_gone;
                self.let_go(
                    now,
                    at,
                    if is_gone { LockChange::Released } else { LockChange::Expired },
                );
            }
        }
        mem::take(&mut self.has_changed)
    }

    fn position(&self, ticket: Ticket) -> Option<usize> {
        self.clients.iter().rposition(|client| client.ticket.request() == ticket.request())
    }

    fn find(&self, name: &str, token: u64) -> Option<usize> {
        self.clients
            .iter()
            .rposition(|it| it.token() == Some(token) && it.name == name && !it.is_gone)
    }

    fn holding(&mut self, now: &Now, at: usize) -> Result<Holding, Refusal> {
        let Client { id, slots, ttl, expires, is_gone, .. } = self.clients[at];
        let held = self.core.held(now, id).ok_or(LOST)?;
        let left = held.left(now).min(expires.since(now.mono));
        let lock::Held { token, is_revoked, .. } = held;
        let holding = Holding {
            slots,
            token,
            left,
            until: now.mono + left,
            is_revoked,
            has_ttl: ttl.is_some(),
        };
        if left > Duration::ZERO && !is_gone { Ok(holding) } else { Err(LOST) }
    }

    /// Starts the client's `ttl` again. If the `ttl` was longer before, an earlier answer may have promised the client
    /// more time. The agent keeps this promise, which is never longer than [`lock::LEASE`].
    fn renew(&mut self, now: Instant, at: usize) {
        let client = &mut self.clients[at];
        let promised = client.expires.min(now + lock::LEASE);
        client.expires = client.ttl.map_or(Instant::FAR_FUTURE, |ttl| now + ttl).max(promised);
        self.next_expiry = self.next_expiry.min(client.expires);
    }

    fn note_change(&mut self, at: usize) {
        self.wake(self.clients[at].waiter);
    }

    fn wake(&mut self, waiter: Option<u16>) {
        self.has_changed = true;
        if let Some(waiter) = waiter.filter(|it| !self.changed.contains(it)) {
            // There is room for each waiter.
            let _ = self.changed.push(waiter);
        }
    }

    /// Like [`end`](Self::end), unless the agent has to keep the lock for some more time.
    fn let_go(&mut self, now: Instant, at: usize, change: LockChange) -> bool {
        let client = &mut self.clients[at];
        let until = client.kept_until.max(client.promised);
        if until <= now {
            return self.end(now, at, change);
        }
        (client.is_gone, client.expires) = (true, until);
        self.next_expiry = self.next_expiry.min(until);
        let waiter = client.waiter.take();
        self.wake(waiter);
        true
    }

    /// Ends a request, and gives the lock back. If a client releases a lock that is already lost, returns `false`
    /// instead, and keeps the request until [`run`](Self::run) reports the loss.
    fn end(&mut self, now: Instant, at: usize, change: LockChange) -> bool {
        let client = &self.clients[at];
        let was_open = self.core.release(now, client.id);
        if client.token().is_some() && change == LockChange::Released && !was_open {
            return false;
        }
        self.stats.losses += u64::from(change != LockChange::Released);
        self.note_change(at);
        self.report(now, at, change);
        self.clients.swap_remove(at);
        true
    }

    fn report(&mut self, now: Instant, at: usize, change: LockChange) {
        let client = &self.clients[at];
        let Some(token) = client.token() else { return };
        if matches!(change, LockChange::Acquired | LockChange::Released) {
            let (second, (last, count)) = (now.as_micros() / 1_000_000, self.reported_in);
            self.reported_in = (second, if last == second { count + 1 } else { 1 });
            if self.reported_in.1 > REPORTS_A_SECOND {
                return;
            }
        }
        // There is room: `run` checks this first. All other callers report releases, which are limited above.
        let _ = self.reports.push_back(LockReport { change, name: client.name.clone(), token });
    }
}

impl From<AcquireError> for Refusal {
    fn from(error: AcquireError) -> Self {
        match error {
            AcquireError::Name => Self::new(Cause::Invalid, WRONG_NAME),
            AcquireError::Slots => Self::new(Cause::Invalid, WRONG_SLOTS),
            AcquireError::Note => {
                Self::new(Cause::Invalid, "a note has at most 128 bytes, and no control characters")
            }
            AcquireError::Ended => {
                Self::new(Cause::Lost, "the lease has ended, so it cannot be resumed")
            }
            AcquireError::InUse => Self::new(
                Cause::Conflict,
                "another client of this agent has the lock with this token",
            ),
            AcquireError::Full => Self::new(
                Cause::Full,
                "the clients of this agent are at their limit of 1024 locks and waiters",
            ),
        }
    }
}

impl From<lock::Refusal> for Refusal {
    fn from(refusal: lock::Refusal) -> Self {
        match refusal {
            lock::Refusal::Full => {
                Self::new(Cause::Full, "the leader has no room for another lock, request or note")
            }
            lock::Refusal::OtherSlots => {
                Self::new(Cause::Conflict, "the present holders use another number of slots")
            }
            lock::Refusal::Held(holder) => Self::held_by(holder),
            lock::Refusal::Delayed => DELAYED,
        }
    }
}
