//! The locks that this node holds or waits for. The rules are in `docs/locks.md`.

mod answers;
mod request;
mod requests;

use super::codec::{self, Answer, Grant};
use super::lease::{Stamp, is_held, remaining_time};
use super::{FIRST_RETRY, RETRY, Rule, Rules, name_of};
use crate::address::Address;
use crate::council::{LeaseEnd, Now};
use crate::limits::{LOCK_ITEMS, LOCK_SLOTS};
use crate::names::is_lock;
use crate::rng::mix;
use crate::time::{Duration, Instant};
use crate::wire::{Builder, PartSection};
use request::{Request, State};
use requests::Requests;

/// The id of a request for a lock. No two open requests of a node have the same id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LockId(u32);

/// Why this node does not accept a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcquireError {
    /// The name is empty, has more than 64 bytes, or has control characters.
    Name,
    /// The number of slots is 0 or more than [`LOCK_SLOTS`].
    Slots,
    /// This node has too many requests already.
    Full,
}

/// Why the leader refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The leader has no room for another request.
    Full,
    /// The lock is held, and its holders asked for a different number of slots.
    OtherSlots,
    /// The lock is not free, and [`Holder::try_acquire`] does not wait. The address is that of one holder;
    /// [`Address::NONE`] = unknown.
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
pub struct Holder<const M: usize> {
    rules: Rules,
    /// A random number that changes when the node starts, and after a disruption (rule 8). An answer from a leader
    /// counts only if it contains this number.
    life: u32,
    last_number: u32,
    /// No request has a greater number.
    greatest_number: u32,
    /// The greatest number of a removed request that has lost its lock.
    last_lost: u32,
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
        greatest_number: 0,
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
        self.request(now, name, slots, false)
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
        self.request(now, name, slots, true)
    }

    fn request(
        &mut self,
        now: Instant,
        name: &str,
        slots: u16,
        only_tries: bool,
    ) -> Result<LockId, AcquireError> {
        if !is_lock(name) {
            return Err(AcquireError::Name);
        }
        if !(1..=LOCK_SLOTS).contains(&slots) {
            return Err(AcquireError::Slots);
        }
        let number = self.next_number();
        let mut request = Request::new(number, name_of(name), slots, State::Waiting, now);
        request.only_tries = only_tries;
        self.requests.push(request).then_some(LockId(number)).ok_or(AcquireError::Full)
    }

    /// Gives a lock back, or stops waiting for it. Returns `false` if the request is over already.
    pub fn release(&mut self, now: Instant, id: LockId) -> bool {
        let Some(at) = self.requests.position(id.0) else {
            return false;
        };
        let request = self.requests.get_mut(at);
        let is_open = matches!(request.state, State::Waiting | State::Held(_));
        if request.state == State::Waiting && !request.is_sent {
            // The node has not sent this request, so no leader has to confirm the release.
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

    /// Handles an answer from a leader. Returns `false` if the section is malformed or of another kind.
    pub fn handle_section(&mut self, now: &Now, section: &PartSection<'_>) -> bool {
        if let Some(answers) = codec::read_answers(section) {
            self.handle_answers(now, &answers);
        } else if let Some(grant) = Grant::read(section) {
            self.handle_grant(now, &grant);
        } else {
            return false;
        }
        true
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
        codec::encode_request(&stamp, builder, |b| {
            let written =
                due.take(LOCK_ITEMS).take_while(|request| request.item(now.mono).encode(b));
            written.for_each(|request| (request.due, request.is_sent) = (now.mono + retry, true));
            true
        });
    }

    /// A number that no open request has. After 2^32 requests, the numbers begin again.
    fn next_number(&mut self) -> u32 {
        loop {
            self.last_number = self.last_number.wrapping_add(1);
            let number = self.last_number;
            if number > self.greatest_number || self.requests.position(number).is_none() {
                self.greatest_number = self.greatest_number.max(number);
                return number;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_after_all_numbers_were_used_has_an_id_of_its_own() {
        let mut holder = Holder::<4>::EMPTY;
        let mut acquire = |last_number| {
            holder.last_number = last_number;
            holder.acquire(Instant::ZERO, "a", 1).unwrap()
        };
        let ids = [0, 1, u32::MAX, 0].map(&mut acquire);
        assert_eq!(ids, [1, 2, 0, 3].map(LockId));
    }
}
