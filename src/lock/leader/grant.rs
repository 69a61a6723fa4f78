//! Rules 3 to 6 of `docs/locks.md`: grants, renewals, releases, and the queue.

use super::row::{Row, RowId};
use super::since::Since;
use super::{Leader, Reply};
use crate::address::Address;
use crate::council::Now;
use crate::limits::LOCK_QUEUE;
use crate::lock::codec::{Answer, Grant, Item, Items, Lease, Operation};
use crate::lock::lease::{Stamp, lease_end_for_leader};
use crate::lock::{LEASE, Rule};
use crate::time::Duration;
use crate::wire::Builder;

/// A lease counts from the node's last request. The leader grants a lock only if more than this remains of the lease.
/// A waiting node repeats its request every third of a lease. So if less remains, at least one request is missing, and
/// the node may be dead.
const MIN_REMAINING: Duration = LEASE.scale(1, 3);

/// The holders of a lock, and the requests that wait for it.
#[derive(Clone, Copy, Debug)]
struct Users {
    /// The number of holders.
    held: usize,
    /// The number of waiting requests.
    waiting: usize,
    /// Whether a holder's request had another number of slots than the request that the leader is handling.
    has_other_slots: bool,
    /// The node that has held the lock for longest, and since when.
    oldest: Option<(Since, Address)>,
}

impl Users {
    const NONE: Self = Self { held: 0, waiting: 0, has_other_slots: false, oldest: None };
}

impl<const N: usize> Leader<N> {
    pub(super) fn handle_request(
        &mut self,
        now: &Now,
        from: Address,
        stamp: &Stamp,
        items: Items<'_, Item<'_>>,
    ) {
        let mut reply = Reply { to: from, stamp: *stamp, items: heapless::Vec::new() };
        for item in items {
            let Item { number, name, operation: wish } = item;
            let answer = match wish {
                Operation::Acquire { slots, waited_ms } => {
                    self.acquire(now, from, stamp, &item, slots, Some(waited_ms))
                }
                Operation::Try { slots } => self.acquire(now, from, stamp, &item, slots, None),
                Operation::Renew { slots, token, held_ms } => {
                    let (address, life) = (from, stamp.life);
                    let lease = Lease { address, life, number, slots, token, held_ms, name };
                    self.renew(now, &lease)
                }
                Operation::Release { token } => self.release(now, from, stamp.life, &item, token),
            };
            // `items` has room for the answers to all requests of a section.
            let _ = answer.map(|answer| reply.items.push((number, answer)));
        }
        if !reply.items.is_empty() {
            // If `replies` is full, the node gets no answer, and repeats its requests.
            let _ = self.replies.push(reply);
        }
    }

    /// Finds the row of a request. `life` is a random number, and two nodes may have the same one. So the address has
    /// to match, too.
    fn find(&self, name: &str, from: Address, life: u32, number: u32) -> Option<RowId> {
        let is_it =
            |row: &Row| row.number == number && row.stamp.life == life && row.address == from;
        self.table.rows_of(name).find(|(_, row)| is_it(row)).map(|(id, _)| id)
    }

    /// Grants a lock, or lets the node wait. `waited_ms` is how long the node has waited; `None` = the node does not
    /// want to wait. Returns `None` after a grant, because [`write_grant`](Self::write_grant) writes the answer.
    fn acquire(
        &mut self,
        now: &Now,
        from: Address,
        stamp: &Stamp,
        item: &Item<'_>,
        slots: u16,
        waited_ms: Option<u64>,
    ) -> Option<Answer> {
        let Item { number, name, .. } = *item;
        let known = self.find(name, from, stamp.life, number);
        if known.is_none() {
            self.forget_other_lives(name, from, stamp.life);
        }
        let is_held = known.is_some_and(|id| self.table.row(id).is_held());
        let end = lease_end_for_leader(now, self.rules);
        let mut users = if is_held { Users::NONE } else { self.users(name, slots) };
        if users.has_other_slots {
            known.into_iter().for_each(|id| self.table.remove(id));
            return Some(Answer::OtherSlots);
        }
        let id = match known {
            Some(id) => id,
            None => {
                let has_room = users.waiting < LOCK_QUEUE || waited_ms.is_none();
                let since = Since::ago(now.mono, waited_ms.unwrap_or_default());
                let (since, is_newer) = self.place_in_order(name, from, number, since);
                let id = has_room
                    .then(|| self.table.insert(name, slots, since, is_newer, end))
                    .flatten();
                let Some(id) = id else { return Some(Answer::Full) };
                let row = self.table.row_mut(id);
                (row.address, row.number) = (from, number);
                id
            }
        };
        self.table.row_mut(id).stamp = *stamp;
        self.table.extend(id, end);
        if is_held {
            // The node has repeated its request, so the grant may be lost. The leader sends it again.
            self.table.queue_grant(id);
            return None;
        }
        if users.held < slots.into() {
            self.grant_next(now, name);
            if self.table.row(id).is_held() {
                return None;
            }
            users = self.users(name, slots);
        }
        if waited_ms.is_none() {
            self.table.remove(id);
        }
        if users.held < slots.into() {
            return Some(Answer::Delayed);
        }
        Some(Answer::Queued(users.oldest.map_or(Address::NONE, |(_, address)| address)))
    }

    /// Datagrams take different times, so waiting times alone could swap two requests of one node. This moves `since`
    /// between those of the node's older and newer requests. Also returns the test for a newer one.
    fn place_in_order(
        &self,
        name: &str,
        from: Address,
        number: u32,
        since: Since,
    ) -> (Since, impl Fn(&Row) -> bool + use<N>) {
        let is_newer = move |row: &Row| {
            row.address == from && row.number.wrapping_sub(number).cast_signed() > 0
        };
        let own = self.table.rows_of(name).filter(|(_, row)| !row.is_held() && row.address == from);
        let since = own.fold(since, |since, (_, row)| {
            if is_newer(row) { since.min(row.since) } else { since.max(row.since) }
        });
        (since, is_newer)
    }

    /// Rule 5: removes the waiting requests from other lives of this node, because it would let their grants expire.
    fn forget_other_lives(&mut self, name: &str, from: Address, life: u32) {
        let mut next = self.table.first_of(name);
        while let Some(id) = next {
            next = self.table.next_of(id);
            let row = self.table.row(id);
            if !row.is_held() && row.address == from && row.stamp.life != life {
                self.table.remove(id);
            }
        }
    }

    /// Looks up who holds a lock or waits for it. `slots` is the number of slots in the request that the leader is
    /// handling.
    fn users(&self, name: &str, slots: u16) -> Users {
        let mut users = Users::NONE;
        for (_, row) in self.table.rows_of(name) {
            if row.is_held() {
                users.held += 1;
                users.has_other_slots |= !self.may_share(row.slots, slots);
                if users.oldest.is_none_or(|(since, _)| row.since < since) {
                    users.oldest = Some((row.since, row.address));
                }
            } else {
                users.waiting += 1;
            }
        }
        users
    }

    /// Extends a lease. While a new leader may not grant locks yet (rule 6), it also accepts leases that it does not
    /// know.
    fn renew(&mut self, now: &Now, lease: &Lease<'_>) -> Option<Answer> {
        let known = self.find(lease.name, lease.address, lease.life, lease.number);
        match known.filter(|id| self.table.row(*id).token == lease.token) {
            // The row stays until it expires, because a client may still rely on the last renewal.
            Some(id) if self.is_surplus(id) => Some(Answer::Gone),
            Some(id) => {
                let end = lease_end_for_leader(now, self.rules);
                self.table.extend(id, end);
                Some(Answer::Renewed)
            }
            // If the table is full, the leader does not answer. This is safe, because the lease of the node ends before
            // this leader grants any lock.
            None if self.leadership.is_waiting() => {
                let id = self.adopt_lease(now, lease)?;
                Some(if self.is_surplus(id) { Answer::Gone } else { Answer::Renewed })
            }
            None => Some(Answer::Gone),
        }
    }

    /// Rule 6: whether leases with greater tokens leave no room for this one. This leader may have accepted the lease
    /// of a paused machine after its end.
    fn is_surplus(&self, id: RowId) -> bool {
        if !self.rules.contains(Rule::RefuseSurplus) {
            return false;
        }
        let own = self.table.row(id);
        let mut renewed = 0;
        for (_, later) in self.table.rows_of(&own.name).filter(|(_, row)| row.token > own.token) {
            if own.slots == 1 || !self.may_share(later.slots, own.slots) {
                // That grant has needed a free lock.
                return true;
            }
            // The later lease may be the one that is over. It counts only if its holder still renews it.
            renewed += u16::from(later.end.until >= own.end.until);
        }
        !self.leadership.is_waiting() && renewed >= own.slots
    }

    /// Stores a lease that an earlier leader has granted. Returns `None` if the table has no room.
    pub(super) fn adopt_lease(&mut self, now: &Now, lease: &Lease<'_>) -> Option<RowId> {
        if !self.rules.contains(Rule::EvictNobody) {
            self.evict_oldest(lease);
        }
        let end = lease_end_for_leader(now, self.rules);
        let known = self.find(lease.name, lease.address, lease.life, lease.number);
        let since = Since::ago(now.mono, 0);
        let mut id =
            known.or_else(|| self.table.insert(lease.name, lease.slots, since, |_| false, end));
        if id.is_none() {
            self.evict_waiting();
            id = self.table.insert(lease.name, lease.slots, since, |_| false, end);
        }
        let id = id?;
        let row = self.table.row_mut(id);
        (row.address, row.number, row.slots) = (lease.address, lease.number, lease.slots);
        row.stamp.life = lease.life;
        row.since = Since::ago(now.mono, lease.held_ms);
        self.table.grant(id, lease.token);
        self.table.extend(id, end);
        Some(id)
    }

    /// Removes a waiting request, to make room for a lease. The node repeats its request later.
    fn evict_waiting(&mut self) {
        if let Some(id) = self.table.next_waiting() {
            self.table.remove(id);
        }
    }

    /// Removes the oldest lease of a lock if all slots are taken. Runs only in tests that break rule 6 on purpose.
    fn evict_oldest(&mut self, lease: &Lease<'_>) {
        let held = self.table.rows_of(lease.name).filter(|(_, row)| row.is_held());
        let oldest = held.clone().min_by_key(|(_, row)| row.token).map(|(id, _)| id);
        if held.count() >= lease.slots.into() {
            oldest.into_iter().for_each(|id| self.table.remove(id));
        }
    }

    fn release(
        &mut self,
        now: &Now,
        from: Address,
        life: u32,
        item: &Item<'_>,
        token: u64,
    ) -> Option<Answer> {
        if self.inheritance.waits_for_page() {
            // This leader cannot remove the lease yet: the lease may be in the table of the previous leader, which has
            // not arrived. The leader gives no answer, so the node repeats the release.
            return None;
        }
        let has_token = |row: &Row| row.is_held() && row.token == token;
        let by_token = || self.table.rows_of(item.name).find(|(_, row)| has_token(row));
        let id = self.find(item.name, from, life, item.number);
        let id = id.or_else(|| by_token().map(|(id, _)| id));
        if let Some(id) = id {
            self.table.remove(id);
            self.grant_next(now, item.name);
        }
        Some(Answer::Released)
    }

    /// Rule 3: grants the free slots of a lock to the requests that have waited longest.
    pub(super) fn grant_next(&mut self, now: &Now, name: &str) {
        if !self.leadership.may_grant() {
            return;
        }
        let held = self.table.rows_of(name).filter(|(_, row)| row.is_held());
        let waits = |row: &Row| !row.is_held() && row.end.until > now.mono + MIN_REMAINING;
        let holder = held.clone().next();
        let oldest_request = || self.table.rows_of(name).filter(|(_, row)| waits(row)).last();
        let Some((_, &Row { slots, .. })) = holder.or_else(oldest_request) else { return };
        // All valid leases of a lock have the same number of slots. If leases from earlier leaders have different
        // numbers, some of these leases are over, but this leader cannot know which. So it grants nothing yet.
        let have_same_slots = held.clone().all(|(_, row)| self.may_share(row.slots, slots));
        let free = usize::from(slots).saturating_sub(held.count());
        if free == 0 || !have_same_slots {
            return;
        }
        let may_hold = |row: &Row| waits(row) && self.may_share(row.slots, slots);
        let count = self.table.rows_of(name).filter(|(_, row)| may_hold(row)).count();
        // The oldest requests get the slots. The loop begins with the newest one, so it first skips those that get
        // none.
        let mut to_skip = count.saturating_sub(free);
        let mut next = self.table.first_of(name);
        while let Some(id) = next {
            next = self.table.next_of(id);
            let row = self.table.row(id);
            if !waits(row) || !self.may_share(row.slots, slots) {
                continue;
            }
            if to_skip > 0 {
                to_skip -= 1;
                continue;
            }
            let Some(token) = self.tokens.next() else { return };
            self.table.grant(id, token);
            self.table.row_mut(id).since = Since::ago(now.mono, 0);
            self.table.extend(id, lease_end_for_leader(now, self.rules));
            self.table.queue_grant(id);
        }
    }

    /// Rule 3: whether two holders with these numbers of slots may share a lock.
    fn may_share(&self, slots: u16, other_slots: u16) -> bool {
        slots == other_slots || !self.rules.contains(Rule::SameSlots)
    }

    pub(super) fn grant_free_locks(&mut self, now: &Now) {
        let mut index = 0;
        while self.leadership.may_grant() {
            // Each lock has one last row, so the loop visits each lock once.
            let is_last = |id: &RowId| self.table.next_of(*id).is_none();
            let last = self.table.rows_from(index).find(|(id, _)| is_last(id));
            let Some((id, name)) = last.map(|(id, row)| (id, row.name.clone())) else { return };
            self.grant_next(now, &name);
            index = id.index() + 1;
        }
    }

    pub(super) fn write_grant(&mut self, id: RowId, builder: &mut Builder<'_>) {
        let row = self.table.row(id);
        let Row { stamp, number, token, name, .. } = row;
        let length = self.leadership.lease_length;
        Grant { stamp: *stamp, length, number: *number, token: *token, name }.encode(builder);
        self.table.note_grant_sent(id);
    }
}
