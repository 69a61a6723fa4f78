//! The locks of this agent's clients. The core (the crate `midge`) gets and renews them. This module knows which client
//! has which lock, and gives back the locks of clients that are gone.

use core::mem;

use heapless::{Deque, String, Vec};
use midge::council::Now;
use midge::limits::LOCK_NAME_BYTES;
use midge::lock::{self, AcquireError, LockEvent, LockId, Refusal};
use midge::{Address, Duration, Instant};

use crate::http::{Slot, Slots};
use crate::sys::os;

/// While this node leads, it has room for this many leases and waiting requests of the whole cluster. Tests have less
/// room, because they have many nodes in one process.
pub(crate) const TABLE: usize = if cfg!(test) { 200 } else { 10_000 };

/// The most locks that the clients of one agent can hold or wait for at the same time.
pub const OWN: usize = if cfg!(test) { 100 } else { 1_024 };

/// The core also has requests that no client has any more, until the leader has confirmed their release.
pub(crate) type Core = lock::Locks<TABLE, { OWN + OWN / 16 }>;

/// The longest value of the argument `request`, in bytes. By this text, the agent recognises a repeated request.
pub const REQUEST_BYTES: usize = 64;

/// How long a request with `wait=0` waits for the leader's answer. Such a request does not wait for the lock itself.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(3);

/// The arguments of a request for a lock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted<'a> {
    pub(crate) name: &'a str,
    pub(crate) slots: u16,
    /// A text by which the agent recognises a repeated request; empty if there is none.
    pub(crate) request: &'a str,
    /// How long the request may wait for the lock. With zero, the leader grants or refuses the lock at once.
    pub(crate) wait: Duration,
    /// The client loses the lock if it does not renew the lock for this long. `None` = the client holds the lock as
    /// long as its connection is open.
    pub(crate) ttl: Option<Duration>,
}

impl Wanted<'_> {
    /// Whether the request needs its connection only until the leader has answered.
    pub(crate) fn is_short(&self) -> bool {
        self.wait == Duration::ZERO && self.ttl.is_some()
    }
}

/// Identifies a connection that waits for a lock or holds one, and the request that it has sent. Example: if connection
/// 7 repeats the request of connection 5, then `request` is 5 and `number` is 7.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionId {
    /// The number of the first connection that sent the request.
    request: u32,
    /// The number of this connection.
    number: u32,
}

impl ConnectionId {
    pub(crate) const fn to_number(self) -> u64 {
        (self.request as u64) << 32 | self.number as u64
    }

    pub(crate) const fn from_number(number: u64) -> Self {
        Self { request: (number >> 32) as u32, number: number as u32 }
    }
}

/// What has become of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The leader has not answered yet.
    Asking,
    /// The request waits at the leader, because the node at this address holds the lock. [`Address::NONE`] = the leader
    /// did not say which node.
    Queued(Address),
    /// The request waits, because the leader is new and does not grant locks yet.
    Delayed,
    Refused(Refusal),
    Held,
}

/// A client's request for a lock. It exists as long as the client waits for the lock or holds it.
#[derive(Debug)]
pub(crate) struct ClientRequest {
    id: LockId,
    /// The last connection that sent the request.
    connection: ConnectionId,
    /// Where the server has this connection; `None` for the program that embeds the agent.
    slot: Option<Slot>,
    pub(crate) name: String<LOCK_NAME_BYTES>,
    pub(crate) slots: u16,
    request: String<REQUEST_BYTES>,
    pub(crate) state: State,
    /// 0 until the lock is held.
    pub(crate) token: u64,
    pub(crate) ttl: Option<Duration>,
    /// The request has `wait=0`, so the leader grants or refuses the lock at once.
    pub(crate) tries_once: bool,
    /// When the client stops waiting for the lock, or for an answer of the leader.
    pub(crate) until: Instant,
    /// When the client began to wait.
    since: Instant,
    /// When the agent gives the lock back, unless the client renews it.
    expires: Instant,
}

impl ClientRequest {
    fn begin_to_hold(&mut self, now: Instant) {
        self.expires = self.ttl.map_or(Instant::FAR_FUTURE, |ttl| now + ttl);
    }

    /// Starts the client's `ttl` again. If the `ttl` was longer before, an earlier answer may have promised the client
    /// more time. Then the agent keeps this promise, which is never longer than [`lock::LEASE`].
    fn renew(&mut self, now: Instant) {
        let promised = self.expires.min(now + lock::LEASE);
        self.begin_to_hold(now);
        self.expires = self.expires.max(promised);
    }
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

/// The most grants and releases that are reported in a second. More could replace all other events, and fill the log.
const REPORTS_A_SECOND: u32 = 20;

/// How many changes can wait to be reported. There is room for the reports of two seconds, because a round of the
/// agent's loop may begin in one second and end in the next.
const REPORTS: usize = 2 * REPORTS_A_SECOND as usize;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stats {
    pub(crate) grants: u64,
    /// Locks that clients lost, or did not renew in time.
    pub(crate) losses: u64,
    /// How long clients waited for the locks that they got.
    pub(crate) wait_us: u64,
}

/// All locks of this agent's clients. While its node leads, also the table of all locks of the cluster.
#[derive(Debug)]
pub struct Locks {
    pub(crate) core: Core,
    /// Searches begin at the end, where the new requests are. So requests that wait do not slow down a short one.
    clients: Vec<ClientRequest, OWN>,
    last_number: u32,
    /// No request has a greater number.
    greatest_number: u32,
    /// No lock expires before this instant.
    next_expiry: Instant,
    /// The connections whose requests have changed.
    changed: Slots,
    /// The number of disruptions at the last call of [`follow_disruptions`](Self::follow_disruptions).
    disruptions: u32,
    /// A request has changed since the last [`run`](Self::run).
    has_changed: bool,
    pub(crate) stats: Stats,
    reports: Deque<LockReport, REPORTS>,
    /// The second of the last grant or release, and how many there were in that second.
    reported_in: (u64, u32),
}

impl Locks {
    /// No locks. All bytes are zero, so a static uses no memory until the first lock.
    pub const EMPTY: Self = Self {
        core: lock::Locks::EMPTY,
        clients: Vec::new(),
        last_number: 0,
        greatest_number: 0,
        next_expiry: Instant::ZERO,
        changed: Slots::NONE,
        disruptions: 0,
        has_changed: false,
        stats: Stats { grants: 0, losses: 0, wait_us: 0 },
        reports: Deque::new(),
        reported_in: (0, 0),
    };

    /// Forgets all locks, because the node starts at the address `own`. `entropy` has to be random.
    pub fn init(&mut self, own: Address, entropy: [u64; 3]) {
        self.core.init(own, entropy);
        self.clients.clear();
    }

    /// Gives up all locks if there was a disruption since the last call, such as a pause of the machine. `count` is the
    /// number of disruptions so far. Call this after each reading of the clocks, before any other method.
    pub(crate) fn follow_disruptions(&mut self, count: u32) {
        if mem::replace(&mut self.disruptions, count) != count {
            self.lose_leases();
        }
    }

    /// Gives up all locks that clients hold. The next [`run`](Self::run) tells the clients that the locks are lost.
    pub(crate) fn lose_leases(&mut self) {
        self.core.handle_disruption(os::random_or_time());
    }

    /// Asks for a lock, or goes on with a request that the client repeats.
    pub(crate) fn take(
        &mut self,
        now: Instant,
        wanted: &Wanted<'_>,
    ) -> Result<ConnectionId, AcquireError> {
        let Wanted { name, slots, request, wait, ttl } = *wanted;
        let tries_once = wait == Duration::ZERO;
        let until = now + if tries_once { LEADER_TIMEOUT } else { wait };
        let is_same = |client: &ClientRequest| {
            client.request == request && client.name == name && client.slots == slots
        };
        let number = self.next_number();
        if !request.is_empty()
            && let Some(at) = self.clients.iter().rposition(is_same)
        {
            self.note_change(at);
            let client = &mut self.clients[at];
            if client.tries_once && !tries_once && client.state != State::Held {
                // The earlier request had `wait=0`, so the leader does not queue it. To wait for the lock, the agent
                // has to send the leader a new request.
                let id = self.core.acquire(now, name, slots)?;
                self.core.release(now, client.id);
                (client.id, client.state) = (id, State::Asking);
            }
            client.connection.number = number;
            (client.ttl, client.tries_once, client.until) = (ttl, tries_once, until);
            if client.state == State::Held {
                client.renew(now);
                self.next_expiry = self.next_expiry.min(client.expires);
            }
            return Ok(client.connection);
        }
        if self.clients.is_full() {
            return Err(AcquireError::Full);
        }
        let id = if tries_once {
            self.core.try_acquire(now, name, slots)?
        } else {
            self.core.acquire(now, name, slots)?
        };
        let connection = ConnectionId { request: number, number };
        let client = ClientRequest {
            id,
            connection,
            slot: None,
            name: String::try_from(name).map_err(|_| AcquireError::Name)?,
            slots,
            request: String::try_from(request).unwrap_or_default(),
            state: State::Asking,
            token: 0,
            ttl,
            tries_once,
            until,
            since: now,
            expires: Instant::FAR_FUTURE,
        };
        // There is room, as `is_full` has shown.
        let _ = self.clients.push(client);
        Ok(connection)
    }

    /// A number that no open request uses. After 2^32 connections, the numbers begin again.
    fn next_number(&mut self) -> u32 {
        loop {
            self.last_number = self.last_number.wrapping_add(1);
            let number = self.last_number;
            let mut ids = self.clients.iter().map(|client| client.connection);
            if number > self.greatest_number
                || ids.all(|id| id.request != number && id.number != number)
            {
                self.greatest_number = self.greatest_number.max(number);
                return number;
            }
        }
    }

    /// The request of a connection; `None` if the request has ended.
    pub(crate) fn client(&self, connection: ConnectionId) -> Option<&ClientRequest> {
        self.clients.iter().rfind(|client| client.connection.request == connection.request)
    }

    /// Says which slot of the server to wake when the request of this connection changes.
    pub(crate) fn set_slot(&mut self, connection: ConnectionId, slot: Slot) {
        if let Some(client) = self.clients.iter_mut().rfind(|it| it.connection == connection) {
            client.slot = Some(slot);
        }
    }

    fn note_change(&mut self, at: usize) {
        self.has_changed = true;
        if let Some(slot) = self.clients[at].slot {
            self.changed.add(slot);
        }
    }

    /// The slots of the connections whose requests have changed since the last call.
    pub(crate) fn take_changed(&mut self) -> Slots {
        mem::replace(&mut self.changed, Slots::NONE)
    }

    /// Whether a later connection has repeated the request of this connection.
    pub(crate) fn is_repeated(&self, connection: ConnectionId) -> bool {
        self.client(connection).is_some_and(|client| client.connection != connection)
    }

    /// Ends the request of a connection and gives the lock back, unless a later connection has repeated the request.
    pub(crate) fn abandon(&mut self, now: Instant, connection: ConnectionId) {
        if let Some(at) = self.clients.iter().rposition(|client| client.connection == connection) {
            self.end(now, at, LockChange::Released);
        }
    }

    /// Gives back the lock with this token. Returns whether a client of this agent held it.
    pub(crate) fn release(&mut self, now: Instant, name: &str, token: u64) -> bool {
        self.find(name, token).is_some_and(|at| self.end(now, at, LockChange::Released))
    }

    /// Gives up all requests that wait, because the agent is about to end. Clients keep the locks that they hold,
    /// because they may still be working.
    pub(crate) fn stop_waiting(&mut self, now: Instant) {
        while let Some(at) = self.clients.iter().rposition(|client| client.state != State::Held) {
            self.end(now, at, LockChange::Released);
        }
    }

    /// Ends a request, and gives the lock back. If a client releases a lock that is already lost, returns `false`
    /// instead, and keeps the request until [`run`](Self::run) reports the loss.
    fn end(&mut self, now: Instant, at: usize, change: LockChange) -> bool {
        let client = &self.clients[at];
        let was_open = self.core.release(now, client.id);
        if client.state == State::Held && change == LockChange::Released && !was_open {
            return false;
        }
        self.note_change(at);
        let client = self.clients.swap_remove(at);
        self.report(now, client.name, client.token, change);
        true
    }

    fn report(
        &mut self,
        now: Instant,
        name: String<LOCK_NAME_BYTES>,
        token: u64,
        change: LockChange,
    ) {
        // A request that never got the lock has no token.
        if token == 0 {
            return;
        }
        if matches!(change, LockChange::Acquired | LockChange::Released) {
            let second = now.as_micros() / 1_000_000;
            let (last, count) = self.reported_in;
            let count = if last == second { count + 1 } else { 1 };
            self.reported_in = (second, count);
            if count > REPORTS_A_SECOND {
                return;
            }
        }
        // There is room: `run` checks this first. All other callers report releases, which are limited above.
        let _ = self.reports.push_back(LockReport { change, name, token });
    }

    pub(crate) fn poll_report(&mut self) -> Option<LockReport> {
        self.reports.pop_front()
    }

    /// How many locks the clients hold, and how many they wait for.
    pub(crate) fn counts(&self) -> (u32, u32) {
        let held = self.clients.iter().filter(|client| client.state == State::Held).count() as u32;
        (held, self.clients.len() as u32 - held)
    }

    fn find(&self, name: &str, token: u64) -> Option<usize> {
        let is_it = |client: &ClientRequest| client.token == token && client.name == name;
        self.clients.iter().rposition(is_it).filter(|_| token != 0)
    }

    /// Returns the connection that holds the lock with this token. If `renews` is `true`, also renews the lock.
    pub(crate) fn holder(
        &mut self,
        now: Instant,
        name: &str,
        token: u64,
        renews: bool,
    ) -> Option<ConnectionId> {
        let at = self.find(name, token)?;
        let client = &mut self.clients[at];
        if renews && now < client.expires {
            client.renew(now);
            self.next_expiry = self.next_expiry.min(client.expires);
        }
        Some(client.connection)
    }

    /// For how long the client certainly still holds its lock, even if nobody renews it; `None` if the lock is lost.
    /// `now` has to be a fresh reading of the clocks.
    pub(crate) fn time_left(&mut self, now: &Now, connection: ConnectionId) -> Option<Duration> {
        let &ClientRequest { id, expires, .. } = self.client(connection)?;
        let left = self.core.held(now, id)?.left(now).min(expires.since(now.mono));
        (left > Duration::ZERO).then_some(left)
    }

    /// When the core or [`run`](Self::run) has something to do.
    pub(crate) fn poll_timeout(&self) -> Instant {
        let expiry = if self.clients.is_empty() { Instant::FAR_FUTURE } else { self.next_expiry };
        expiry.min(self.core.poll_timeout())
    }

    /// Handles the answers of the leader, and gives back the locks that clients have not renewed in time. Returns
    /// `true` if something has changed for a client. Then the caller has to take all reports with
    /// [`poll_report`](Self::poll_report), which makes room for more, and call this method again.
    pub(crate) fn run(&mut self, now: Instant) -> bool {
        while !self.reports.is_full()
            && let Some((id, event)) = self.core.poll_event()
        {
            let Some(at) = self.clients.iter().rposition(|client| client.id == id) else {
                continue;
            };
            self.note_change(at);
            let client = &mut self.clients[at];
            match event {
                LockEvent::Queued(holder) => client.state = State::Queued(holder),
                LockEvent::Delayed => client.state = State::Delayed,
                LockEvent::Refused(why) => client.state = State::Refused(why),
                LockEvent::Granted(token) => {
                    (client.state, client.token) = (State::Held, token);
                    client.begin_to_hold(now);
                    self.next_expiry = self.next_expiry.min(client.expires);
                    self.stats.grants += 1;
                    self.stats.wait_us += now.since(client.since).as_micros();
                    let name = client.name.clone();
                    self.report(now, name, token, LockChange::Acquired);
                }
                LockEvent::Lost => {
                    self.stats.losses += 1;
                    self.end(now, at, LockChange::Lost);
                }
            }
        }
        while !self.reports.is_full() && self.next_expiry <= now {
            let ends = self.clients.iter().enumerate().map(|(at, client)| (client.expires, at));
            let (expires, at) = ends.min().unwrap_or((Instant::FAR_FUTURE, 0));
            self.next_expiry = expires;
            if expires <= now {
                self.stats.losses += 1;
                self.end(now, at, LockChange::Expired);
            }
        }
        mem::take(&mut self.has_changed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn wanted<'a>(name: &'a str, request: &'a str) -> Wanted<'a> {
        Wanted { name, slots: 1, request, wait: Duration::from_secs(60), ttl: None }
    }

    #[test]
    fn new_connection_skips_numbers_that_are_still_in_use() {
        let mut locks = Box::new(Locks::EMPTY);
        let now = Instant::from_micros(5_000_000);
        let a = locks.take(now, &wanted("a", "")).unwrap();
        locks.last_number = locks.last_number.wrapping_sub(1);
        let b = locks.take(now, &wanted("b", "")).unwrap();
        assert_eq!(locks.client(b).unwrap().name, "b");
        locks.abandon(now, b);
        assert_eq!(locks.client(a).unwrap().name, "a");

        locks.take(now, &wanted("c", "job")).unwrap();
        let second = locks.take(now, &wanted("c", "job")).unwrap();
        locks.last_number = locks.last_number.wrapping_sub(1);
        let third = locks.take(now, &wanted("c", "job")).unwrap();
        assert!(locks.is_repeated(second) && !locks.is_repeated(third));
    }

    #[test]
    fn only_grants_and_releases_count_toward_the_limit_of_reports() {
        let mut locks = Box::new(Locks::EMPTY);
        let now = Instant::from_micros(5_000_000);
        let mut report = |token, change| {
            locks.report(now, String::new(), token, change);
            locks.poll_report().is_some()
        };
        for _ in 0..=REPORTS_A_SECOND {
            assert!(!report(0, LockChange::Released));
            assert!(report(1, LockChange::Lost));
        }
        for number in 0..=REPORTS_A_SECOND {
            assert_eq!(report(2, LockChange::Acquired), number < REPORTS_A_SECOND, "{number}");
        }
    }
}
