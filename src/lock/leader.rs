//! The leader's side of the locks: grants, renewals and the queue (rules 1 to 6), the table that it inherits (7),
//! and the questions of watchers (11, 12).

use heapless::Vec;

use super::lease::{LEASE, Stamp, leader_waits_until, lease_end_for_leader, lease_time_for_holder};
use super::section::{
    self, Answer, Item, Lease, LockHolder, LockOverview, LockUser, Operation, OverviewRequest,
    PageRequest, Reply, Section,
};
use super::table::{Row, RowId, Since, Table, watchers_of};
use super::tokens::Tokens;
use super::{FIRST_RETRY, RETRY, Rule, Rules};
use crate::address::Address;
use crate::council::{Constants, Now, Promise, Term, Version};
use crate::limits::{
    LOCK_HOLDERS_BYTES, LOCK_ITEMS, LOCK_QUEUE, LOCK_REPLIES, LOCK_SHOWN, MTU_BYTES,
};
use crate::rng::mix;
use crate::time::{Duration, Instant};
use crate::wire::{Builder, Items};

/// One page of the overview covers at most this many rows of the table. More would delay other work.
const ROWS: u16 = 256;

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

/// This node's claim to lead. For each datagram, read the clocks after it has arrived, and make a new claim (rule 1).
#[derive(Clone, Copy, Debug)]
pub struct Claim {
    /// The committed version of the replicated state, proposed in the present term.
    pub version: Version,
    /// The constants of the council.
    pub constants: Constants,
    /// The node that led before, if this node knows it; else [`Address::NONE`].
    pub previous_leader: Address,
}

/// Answers to one datagram.
#[derive(Debug)]
struct Replies {
    to: Address,
    stamp: Stamp,
    items: Vec<Reply<'static>, LOCK_ITEMS>,
}

/// The leader's table of all locks. A former leader keeps its table, because the next leader may ask for it.
///
/// `N` is the greatest number of leases, waiting requests and watchers, at most 65,534, and `K` that of different notes.
/// All bytes of [`EMPTY`](Self::EMPTY) are zero, so a static uses no memory until the first lock.
#[derive(Debug)]
#[repr(C)]
pub struct Leader<const N: usize, const K: usize = N> {
    rules: Rules,
    leadership: Leadership,
    tokens: Tokens,
    inheritance: Inheritance,
    /// The overview of the locks that this node still has to send: the request for it, and the receiver.
    overview_owed: Option<(OverviewRequest, Address)>,
    /// Before this instant, the leader need not look for rows that have ended.
    next_end: Instant,
    table: Table<N, K>,
    replies: Vec<Replies, LOCK_REPLIES>,
}

impl<const N: usize, const K: usize> Leader<N, K> {
    /// A leader without a table.
    pub const EMPTY: Self = Self {
        rules: Rules::ALL,
        leadership: Leadership::NONE,
        tokens: Tokens::NONE,
        inheritance: Inheritance::NONE,
        replies: Vec::new(),
        overview_owed: None,
        next_end: Instant::ZERO,
        table: Table::EMPTY,
    };

    /// Starts with an empty table. The key of its hash has to be random, so that no program can choose names that slow
    /// the table down.
    pub fn init(&mut self, key: (u64, u64), rules: Rules) {
        self.forget();
        // `*self = Self::EMPTY` would write to all the memory of the table, even if there are no locks.
        (self.rules, self.tokens) = (rules, Tokens::NONE);
        (self.overview_owed, self.next_end) = (None, Instant::ZERO);
        // Even the write of a zero makes a page resident.
        if !self.replies.is_empty() {
            self.replies.clear();
        }
        self.table.set_key(key);
    }

    /// Handles a section from a member. Ignores those for holders.
    pub fn handle_section(
        &mut self,
        now: &Now,
        claim: Option<&Claim>,
        from: Address,
        section: &Section<'_>,
    ) {
        self.advance(now, claim);
        let is_leading = self.leadership.is_leading;
        match *section {
            Section::Requests { stamp, items }
                if is_leading || !self.rules.contains(Rule::ClaimFirst) =>
            {
                self.handle_requests(now, from, &stamp, items);
            }
            // The sender repeats a request that is dropped.
            Section::OverviewRequest(request) if is_leading => {
                self.overview_owed.get_or_insert((request, from));
            }
            // Once the leader of the next term is elected, this node cannot lead in its old term again. So its table
            // does not change between two pages, except that leases end.
            Section::PageRequest(request)
                if self.may_hand_on()
                    && self.leadership.is_followed_by(request.term, self.rules) =>
            {
                self.inheritance.owed = Some((request, from));
            }
            Section::Page { request, next, leases }
                if self
                    .inheritance
                    .wanted
                    .is_some_and(|it| it.request == request && it.from == from) =>
            {
                self.handle_page(now, from, PageRequest { first: next, ..request }, leases);
            }
            _ => {}
        }
    }

    /// Removes leases and requests whose time is over, and grants locks that have become free. Call this also when this
    /// node begins to lead.
    pub fn handle_timeout(&mut self, now: &Now, claim: Option<&Claim>) {
        self.advance(now, claim);
    }

    /// Forgets the table. After a disruption, such as a sleep of the machine, the clocks may have missed the end of
    /// leases (rule 8).
    pub fn handle_disruption(&mut self) {
        if self.rules.contains(Rule::ForgetAfterDisruption) {
            self.forget();
        }
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn poll_timeout(&self) -> Instant {
        let first = self.table.first_to_end().map(|id| self.table.row(id).end.until);
        // Without rows there is nothing to end and nothing to grant.
        let rows = first.map_or(Instant::FAR_FUTURE, |end| {
            end.max(self.next_end).min(self.leadership.poll_timeout())
        });
        rows.min(self.inheritance.poll_timeout())
    }

    /// The receiver of the next section; `None` if there is no section to send.
    #[must_use]
    pub fn destination(&self, now: Instant) -> Option<Address> {
        let reply = self.replies.first().map(|reply| reply.to);
        let news = || self.table.first_news().map(|id| self.table.row(id).address);
        let overview = || self.overview_owed.map(|(_, to)| to);
        reply.or_else(news).or_else(overview).or_else(|| self.inheritance.destination(now))
    }

    /// Writes the section for [`destination`](Self::destination) into an empty datagram.
    pub fn write_section(&mut self, now: Instant, builder: &mut Builder<'_>) {
        let mut buffer = [0; MTU_BYTES];
        let mut items = section::room_for_items(&mut buffer, builder);
        let lasts = self.leadership.lease_length;
        let section = if let Some(&Replies { stamp, items: ref replies, .. }) = self.replies.first()
        {
            // If an answer does not fit, the node repeats its request.
            replies.iter().for_each(|reply| _ = items.push(reply));
            self.replies.remove(0);
            Section::Answers { stamp, lasts, replies: Items::new(items.bytes()) }
        } else if let Some(id) = self.table.first_news() {
            let stamp = self.table.row(id).stamp;
            self.write_news(id, &mut items);
            Section::Answers { stamp, lasts, replies: Items::new(items.bytes()) }
        } else if let Some((request, _)) = self.overview_owed.take() {
            let next = self.write_overview(now, request.first, &mut items);
            Section::Overview { request, next, locks: Items::new(items.bytes()) }
        } else if let Some((request, _)) = self.inheritance.owed.take() {
            let next = self.write_leases(now, request.first, &mut items);
            let timeout = if next == 0 { LAST_PAGE_TIMEOUT } else { SUCCESSOR_TIMEOUT };
            self.inheritance.successor_until = Some(now + timeout);
            Section::Page { request, next, leases: Items::new(items.bytes()) }
        } else if let Some(wanted) = &mut self.inheritance.wanted {
            // The previous leader may be shutting down, so the first requests follow each other quickly.
            wanted.due = now + now.since(wanted.since).clamp(FIRST_RETRY, RETRY);
            Section::PageRequest(wanted.request)
        } else {
            return;
        };
        section.encode(builder);
    }

    fn write_news(&mut self, id: RowId, items: &mut Builder<'_>) {
        self.table.note_news_sent(id);
        let row = self.table.row(id);
        let Row { number, token, ref name, .. } = *row;
        let mut buffer = [0; LOCK_HOLDERS_BYTES];
        let mut list = Builder::new(&mut buffer);
        let answer = match row.watched() {
            Some(lock) => self.list_holders(lock, &mut list),
            None if row.is_revoked => Answer::Revoked { token },
            None => Answer::Granted { name, token },
        };
        items.push(&Reply { number, answer });
        if row.watched().is_some() {
            self.table.remove(id);
        }
    }

    /// Whether the fencing tokens are running out. If so, the leader has to commit another version of the replicated
    /// state, which brings new tokens (rule 9).
    #[must_use]
    pub const fn needs_version(&self) -> bool {
        self.leadership.is_leading && self.tokens.are_low()
    }

    /// The node and the token of each lease and request; 0 = the request waits.
    #[doc(hidden)]
    pub fn entries(&self) -> impl Iterator<Item = (Address, u64)> {
        self.table.rows_from(0).map(|(_, row)| (row.address, row.token))
    }

    fn forget(&mut self) {
        self.leadership = Leadership::NONE;
        self.inheritance = Inheritance::NONE;
        self.table.clear();
    }

    /// Whether the next leader may still ask for this node's table (rule 7). A process that stops
    /// should first wait until this is `false`. If the next leader does not ask, the wait takes half a second at most.
    #[must_use]
    pub fn is_needed(&self, now: Instant) -> bool {
        self.may_hand_on() && self.inheritance.may_be_asked(now)
    }

    fn advance(&mut self, now: &Now, claim: Option<&Claim>) {
        let was_leading = self.leadership.is_leading;
        let start = self.leadership.update(now, claim, self.rules);
        self.inheritance.update(now.mono, was_leading && !self.leadership.is_leading);
        if let Some(claim) = claim {
            self.tokens.update(claim.version, self.rules);
            if start == Some(Start::Anew) {
                self.table.clear();
                self.inheritance = Inheritance::request_table(claim, now.mono);
            }
        }
        self.remove_ended_rows(now);
        let is_over = self.leadership.end_wait(now, self.rules);
        if is_over {
            self.inheritance = Inheritance::NONE;
        }
        if is_over || start.is_some() {
            self.grant_free_locks(now);
        }
    }

    fn remove_ended_rows(&mut self, now: &Now) {
        while let Some(id) = self.table.first_to_end() {
            let row = self.table.row(id);
            if let Some(end) = leader_waits_until(&row.end, now, self.rules) {
                self.next_end = end;
                return;
            }
            let freed = row.is_held().then(|| row.name.clone());
            self.table.remove(id);
            if let Some(name) = freed {
                self.table.tell_watchers(&name);
                self.grant_next(now, &name);
            }
        }
    }

    fn handle_requests(
        &mut self,
        now: &Now,
        from: Address,
        stamp: &Stamp,
        items: Items<'_, Item<'_>>,
    ) {
        let mut replies = Replies { to: from, stamp: *stamp, items: Vec::new() };
        for item in items {
            let lease = Lease { holder: from, life: stamp.life, item };
            let answer = match item.operation {
                Operation::Acquire | Operation::Try => self.acquire(now, stamp, &lease),
                Operation::Renew => self.renew(now, &lease),
                Operation::Release => self.release(now, &lease),
                Operation::Watch { version } => self.watch(now, stamp, &lease, version),
            };
            // Without room for its answer, the node repeats a request.
            let _ = answer.map(|answer| replies.items.push(Reply { number: item.number, answer }));
        }
        if !replies.items.is_empty() {
            let _ = self.replies.push(replies);
        }
    }

    /// Finds the row of a request. `life` is a random number, and two nodes may have the same one. So the address has
    /// to match, too.
    fn find(&self, lease: &Lease<'_>) -> Option<RowId> {
        let Lease { holder, life, item: Item { name, number, .. } } = *lease;
        let is_it =
            |row: &Row| row.number == number && row.stamp.life == life && row.address == holder;
        self.table.rows_of(name).find(|(_, row)| is_it(row)).map(|(id, _)| id)
    }

    /// Finds a lease by its token. Its node may be in another life by now (rule 10).
    fn find_token(&self, item: &Item<'_>) -> Option<RowId> {
        let has_token = |row: &Row| row.is_held() && row.token == item.token;
        self.table.rows_of(item.name).find(|(_, row)| has_token(row)).map(|(id, _)| id)
    }

    /// Grants a lock, or lets the node wait. Returns `None` after a grant, which the table queues.
    fn acquire(&mut self, now: &Now, stamp: &Stamp, lease: &Lease<'_>) -> Option<Answer<'static>> {
        let Lease {
            holder: from, item: Item { operation, number, name, slots, ms, note, .. }, ..
        } = *lease;
        let only_tries = operation == Operation::Try;
        let known = self.find(lease);
        if known.is_none() {
            self.forget_other_lives(name, from, stamp.life);
        }
        let is_held = known.is_some_and(|id| self.table.row(id).is_held());
        if known.is_some_and(|id| self.table.row(id).is_revoked) {
            // The grant was lost. When the lease has ended, the request counts as a new one.
            return Some(Answer::Queued { holder: from });
        }
        let end = lease_end_for_leader(now, self.rules);
        let mut users = if is_held { Users::NONE } else { self.users(name, slots) };
        if users.has_other_slots {
            known.into_iter().for_each(|id| self.table.remove(id));
            return Some(Answer::OtherSlots);
        }
        let id = match known {
            Some(id) => id,
            None => {
                let has_room = users.waiting < LOCK_QUEUE || only_tries;
                // Datagrams take different times, so waiting times alone could swap two requests of one node. So `since`
                // moves between those of the node's older and newer requests.
                let is_newer = |row: &Row| row.address == from && row.number > number;
                let mut since = Since::ago(now.mono, ms);
                for (_, row) in self.table.rows_of(name) {
                    if !row.is_held() && row.address == from {
                        since =
                            if is_newer(row) { since.min(row.since) } else { since.max(row.since) };
                    }
                }
                let id = has_room
                    .then(|| self.table.insert(name, slots, since, &is_newer, end))
                    .flatten();
                let Some(id) = id else { return Some(Answer::Full) };
                if !self.table.set_note(id, note) {
                    self.table.remove(id);
                    return Some(Answer::Full);
                }
                let row = self.table.row_mut(id);
                (row.address, row.number) = (from, number);
                id
            }
        };
        self.table.row_mut(id).stamp = *stamp;
        self.table.extend(id, end);
        if is_held {
            // The node has repeated its request, so the grant may be lost. The leader sends it again.
            self.table.queue_news(id);
            return None;
        }
        if users.held < slots.into() {
            self.grant_next(now, name);
            if self.table.row(id).is_held() {
                return None;
            }
            users = self.users(name, slots);
        }
        if only_tries {
            self.table.remove(id);
        }
        let oldest = users.oldest.filter(|_| users.held >= slots.into());
        Some(oldest.map_or(Answer::Delayed, |(_, holder)| Answer::Queued { holder }))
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
    fn renew(&mut self, now: &Now, lease: &Lease<'_>) -> Option<Answer<'static>> {
        match self.find_token(&lease.item) {
            Some(id) if self.table.row(id).address != lease.holder => Some(Answer::Gone),
            Some(id) if self.table.row(id).is_revoked => {
                Some(Answer::Revoked { token: lease.item.token })
            }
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
    fn adopt_lease(&mut self, now: &Now, lease: &Lease<'_>) -> Option<RowId> {
        if !self.rules.contains(Rule::EvictNobody) {
            self.evict_oldest(lease);
        }
        let end = lease_end_for_leader(now, self.rules);
        let Item { number, name, slots, token, ms, note, .. } = lease.item;
        let since = Since::ago(now.mono, ms);
        let id = loop {
            match self.find_token(&lease.item).or_else(|| self.find(lease)).or_else(|| {
                self.table.insert(name, slots, Since::ago(now.mono, 0), &|_| false, end)
            }) {
                Some(id) => break id,
                // A waiting request makes room. Its node repeats it later.
                None => {
                    let (waiting, _) = self.table.rows_from(0).find(|(_, row)| !row.is_held())?;
                    self.table.remove(waiting);
                }
            }
        };
        let row = self.table.row_mut(id);
        (row.address, row.stamp.life, row.number) = (lease.holder, lease.life, number);
        (row.slots, row.token, row.since) = (slots, token, since);
        // Without room for its note, the lease still has to be kept.
        self.table.set_note(id, note);
        self.table.tell_watchers(name);
        self.table.extend(id, end);
        Some(id)
    }

    /// Removes the oldest lease of a lock if all slots are taken. Runs only in tests that break rule 6 on purpose.
    fn evict_oldest(&mut self, lease: &Lease<'_>) {
        let held = self.table.rows_of(lease.item.name).filter(|(_, row)| row.is_held());
        let oldest = held.clone().min_by_key(|(_, row)| row.token).map(|(id, _)| id);
        if held.count() >= lease.item.slots.into() {
            oldest.into_iter().for_each(|id| self.table.remove(id));
        }
    }

    fn release(&mut self, now: &Now, lease: &Lease<'_>) -> Option<Answer<'static>> {
        if self.inheritance.waits_for_page() {
            // This leader cannot remove the lease yet: the lease may be in the table of the previous leader, which has
            // not arrived. The leader gives no answer, so the node repeats the release.
            return None;
        }
        let by_token = self.find_token(&lease.item);
        let by_token = by_token.filter(|id| self.table.row(*id).address == lease.holder);
        if let Some(id) = self.find(lease).or(by_token) {
            if self.table.row(id).is_held() {
                self.table.tell_watchers(lease.item.name);
            }
            self.table.remove(id);
            self.grant_next(now, lease.item.name);
        }
        Some(Answer::Released)
    }

    /// Rules 11 and 12: keeps the question of a watcher. Returns `None` if the table has queued the answer.
    fn watch(
        &mut self,
        now: &Now,
        stamp: &Stamp,
        lease: &Lease<'_>,
        version: u64,
    ) -> Option<Answer<'static>> {
        let Item { name, number, token, .. } = lease.item;
        self.revoke(name, token);
        let Some(present) = self.version(name) else { return Some(Answer::Delayed) };
        let (name, end) = (&watchers_of(name), lease_end_for_leader(now, self.rules));
        let known = self.find(&Lease { item: Item { name, ..lease.item }, ..*lease });
        let since = Since::ago(now.mono, 0);
        let id = known.or_else(|| self.table.insert(name, 1, since, &|_| false, end));
        let Some(id) = id else { return Some(Answer::Full) };
        let row = self.table.row_mut(id);
        (row.address, row.number, row.stamp) = (lease.holder, number, *stamp);
        self.table.extend(id, end);
        if present == version {
            return Some(Answer::Unchanged { version });
        }
        self.table.queue_news(id);
        None
    }

    /// Rule 12: marks the leases with tokens up to `newest`, and tells their holders.
    fn revoke(&mut self, name: &str, newest: u64) {
        let mut next = self.table.first_of(name).filter(|_| newest != 0);
        while let Some(id) = next {
            next = self.table.next_of(id);
            let row = self.table.row_mut(id);
            if row.is_held() && row.token <= newest && !row.is_revoked {
                row.is_revoked = true;
                self.table.queue_news(id);
                if !self.rules.contains(Rule::KeepRevoked) {
                    self.table.remove(id);
                }
            }
        }
    }

    /// The version of a lock's holders. `None` while this node may not know them all: it is a new leader, or a former
    /// one, whose leases end although their holders renew them elsewhere.
    fn version(&self, name: &str) -> Option<u64> {
        let (mut version, mut held, mut slots) = (0, 0, 1);
        for (_, row) in self.table.rows_of(name).filter(|(_, row)| row.is_held()) {
            (version, held, slots) = (version ^ mix(row.token), held + 1, row.slots.max(slots));
        }
        let may_lack = self.leadership.is_waiting() && self.rules.contains(Rule::ReportAfterWait);
        (self.leadership.is_leading && (!may_lack || held >= slots)).then_some(version)
    }

    fn list_holders<'a>(&self, name: &str, list: &'a mut Builder<'_>) -> Answer<'a> {
        let Some(version) = self.version(name) else { return Answer::Delayed };
        let rows = self.table.rows_of(name).map(|(_, row)| row);
        let mut last = 0;
        while let Some(row) = rows.clone().filter(|it| it.token > last).min_by_key(|it| it.token)
            && list.push(&LockHolder {
                address: row.address,
                token: row.token,
                note: self.table.note(row),
            })
        {
            last = row.token;
        }
        let (held, newest) = rows.fold((0, 0), |(held, newest), row| {
            (held + u16::from(row.is_held()), row.token.max(newest))
        });
        Answer::Holders { version, held, newest, holders: Items::new(list.bytes()) }
    }

    /// Rule 3: grants the free slots of a lock to the requests that have waited longest.
    fn grant_next(&mut self, now: &Now, name: &str) {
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
            let row = self.table.row_mut(id);
            (row.token, row.since) = (token, Since::ago(now.mono, 0));
            self.table.extend(id, lease_end_for_leader(now, self.rules));
            self.table.queue_news(id);
            self.table.tell_watchers(name);
        }
    }

    /// Rule 3: whether two holders with these numbers of slots may share a lock.
    fn may_share(&self, slots: u16, other_slots: u16) -> bool {
        slots == other_slots || !self.rules.contains(Rule::SameSlots)
    }

    fn grant_free_locks(&mut self, now: &Now) {
        let mut place = 0;
        while self.leadership.may_grant() {
            // Each lock has one last row, so the loop visits each lock once.
            let is_last = |id: &RowId| self.table.next_of(*id).is_none();
            let last = self.table.rows_from(place).find(|(id, _)| is_last(id));
            let Some((id, name)) = last.map(|(id, row)| (id, row.name.clone())) else { return };
            self.grant_next(now, &name);
            place = id.place() + 1;
        }
    }

    /// Whether this node may give its table to the next leader. It must have stopped leading, and its table must be
    /// complete. While a leader waits for leases of earlier leaders to end, its table may lack some of them.
    fn may_hand_on(&self) -> bool {
        let is_whole =
            !self.leadership.is_waiting() || !self.rules.contains(Rule::InheritAfterWait);
        !self.leadership.is_leading && is_whole
    }

    fn handle_page(
        &mut self,
        now: &Now,
        from: Address,
        next: PageRequest,
        leases: Items<'_, Lease<'_>>,
    ) {
        for lease in leases {
            if self.adopt_lease(now, &lease).is_none() {
                self.inheritance = Inheritance::NONE;
                return;
            }
        }
        if next.first == 0 || !self.rules.contains(Rule::InheritWhole) {
            self.inheritance = Inheritance::NONE;
            self.leadership.skip_wait();
            self.grant_free_locks(now);
        } else {
            self.inheritance.wanted = Some(Wanted::new(next, from, now.mono));
        }
    }

    /// Writes the leases from the place `first` on. Returns where the next page begins; 0 = there is none.
    fn write_leases(&self, now: Instant, first: u16, items: &mut Builder<'_>) -> u16 {
        for (id, row) in self.table.rows_from(first).filter(|(_, row)| row.is_held()) {
            let Row { number, ref name, slots, token, .. } = *row;
            let item = Item {
                operation: Operation::Renew,
                number,
                name,
                slots,
                token,
                ms: row.since.ms(now),
                note: self.table.note(row),
            };
            if !items.push(&Lease { holder: row.address, life: row.stamp.life, item }) {
                return id.place();
            }
        }
        0
    }

    /// Like [`write_leases`](Self::write_leases), for the overview.
    fn write_overview(&self, now: Instant, first: u16, items: &mut Builder<'_>) -> u16 {
        for (id, row) in self.table.rows_from(first) {
            // The last row of a lock stands for it, so that it is listed once.
            let is_last = self.table.next_of(id).is_none();
            if id.place() - first > ROWS || is_last && !items.push(&self.overview(now, id, row)) {
                return id.place();
            }
        }
        0
    }

    fn overview<'a>(&'a self, now: Instant, id: RowId, row: &'a Row) -> LockOverview<'a> {
        let (place, name, slots) = (id.place(), &row.name, row.slots);
        let mut lock =
            LockOverview { place, name, slots, held: 0, queued: 0, note: "", users: Vec::new() };
        for (_, row) in self.table.rows_of(name) {
            let holders = usize::from(lock.held).min(LOCK_SHOWN);
            let group = if row.is_held() {
                (lock.slots, lock.held) = (row.slots, lock.held + 1);
                0..holders
            } else {
                lock.queued += 1;
                holders..lock.users.len()
            };
            let user = LockUser { address: row.address, token: row.token, ms: row.since.ms(now) };
            let ahead = lock.users[group.clone()].iter().filter(|it| it.ms > user.ms).count();
            if ahead == 0 && row.is_held() {
                lock.note = self.table.note(row);
            }
            if ahead < LOCK_SHOWN {
                if group.len() == LOCK_SHOWN {
                    lock.users.remove(group.end - 1);
                }
                let _ = lock.users.insert(group.start + ahead, user);
            }
        }
        lock
    }
}

/// What happens to the node's table of locks when the node gets a claim to lead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Start {
    /// The table stays, because no other node can have led since this node's last [`Claim`].
    Resumed,
    /// The table is emptied, because another node may have led.
    Anew,
}

/// Whether the node leads (rule 1), and whether it still waits until the leases of earlier leaders are over (6).
#[derive(Debug)]
struct Leadership {
    /// The term of this node's last [`Claim`]. `None` = it has had none since its start, or since a disruption.
    term: Option<Term>,
    /// Whether the node had a claim at the last call of `update`.
    is_leading: bool,
    /// When all leases that earlier leaders granted are over.
    wait_end: Promise,
    is_waiting: bool,
    /// When the node next checks whether the wait is over.
    next_check: Instant,
    /// How long a lease lasts for its holder.
    lease_length: Duration,
}

impl Leadership {
    const NONE: Self = Self {
        term: None,
        is_leading: false,
        wait_end: Promise::NONE,
        is_waiting: false,
        next_check: Instant::ZERO,
        lease_length: Duration::ZERO,
    };

    /// Stores whether this node has a claim to lead. Returns `Anew` if the caller has to empty the table of locks.
    /// Returns `Resumed` when a claim begins and the table stays.
    fn update(&mut self, now: &Now, claim: Option<&Claim>, rules: Rules) -> Option<Start> {
        let was_leading = core::mem::replace(&mut self.is_leading, claim.is_some());
        let claim = claim?;
        self.lease_length = lease_time_for_holder(&claim.constants, rules);
        let term = claim.version.term;
        let is_known = self.term == Some(term) || self.is_followed_by(term, rules);
        self.term = Some(term);
        if is_known {
            return (!was_leading).then_some(Start::Resumed);
        }
        self.is_waiting = rules.contains(Rule::WaitForLeases);
        self.wait_end = lease_end_for_leader(now, Rules::ALL);
        Some(Start::Anew)
    }

    /// Whether `term` comes right after the term of this node's last claim. If so, no other node can have led in
    /// between.
    fn is_followed_by(&self, term: Term, rules: Rules) -> bool {
        let is_next = |last: Term| last.next() == term || !rules.contains(Rule::InheritNextTerm);
        self.term.is_some_and(is_next)
    }

    /// Ends the wait if the leases of earlier leaders are over. Returns whether this call has ended it.
    fn end_wait(&mut self, now: &Now, rules: Rules) -> bool {
        if !self.is_waiting {
            return false;
        }
        match leader_waits_until(&self.wait_end, now, rules) {
            Some(next_check) => self.next_check = next_check,
            None => self.is_waiting = false,
        }
        !self.is_waiting
    }

    /// Ends the wait, because the node has inherited the table of the previous leader.
    const fn skip_wait(&mut self) {
        self.is_waiting = false;
    }

    const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    const fn may_grant(&self) -> bool {
        self.is_leading && !self.is_waiting
    }

    /// When the wait may be over.
    const fn poll_timeout(&self) -> Instant {
        if self.is_waiting { self.next_check } else { Instant::FAR_FUTURE }
    }
}

/// When a former leader shuts down, it waits at most this long for the next leader to ask for a page.
const SUCCESSOR_TIMEOUT: Duration = Duration::from_millis(500);

/// After the last page, a former leader that shuts down waits only this long. If that page is lost, the next leader
/// asks for it again.
const LAST_PAGE_TIMEOUT: Duration = Duration::from_millis(50);

/// A page that this node wants as the new leader.
#[derive(Clone, Copy, Debug)]
struct Wanted {
    request: PageRequest,
    from: Address,
    since: Instant,
    /// When this node next asks for the page.
    due: Instant,
}

impl Wanted {
    const fn new(request: PageRequest, from: Address, now: Instant) -> Self {
        Self { request, from, since: now, due: now }
    }
}

/// Rule 7: a new leader gets the table from the one before it, page by page.
#[derive(Debug)]
struct Inheritance {
    wanted: Option<Wanted>,
    /// The page that this node owes to the next leader.
    owed: Option<(PageRequest, Address)>,
    /// If this node shuts down, it waits until this instant, because the next leader may still ask for a page.
    successor_until: Option<Instant>,
}

impl Inheritance {
    const NONE: Self = Self { wanted: None, owed: None, successor_until: None };

    fn request_table(claim: &Claim, now: Instant) -> Self {
        let request = PageRequest { term: claim.version.term, first: 0 };
        let from = claim.previous_leader;
        let wanted = (from != Address::NONE).then_some(Wanted::new(request, from, now));
        Self { wanted, ..Self::NONE }
    }

    /// `has_ended` = this node's claim to lead has just ended, so the next leader may ask for a page from now on.
    fn update(&mut self, now: Instant, has_ended: bool) {
        if has_ended {
            self.successor_until = Some(now + SUCCESSOR_TIMEOUT);
        } else if !self.may_be_asked(now) {
            self.successor_until = None;
        }
    }

    /// Whether the next leader may still ask for a page.
    fn may_be_asked(&self, now: Instant) -> bool {
        self.successor_until.is_some_and(|until| now < until)
    }

    const fn waits_for_page(&self) -> bool {
        self.wanted.is_some()
    }

    fn poll_timeout(&self) -> Instant {
        let due = self.wanted.map_or(Instant::FAR_FUTURE, |wanted| wanted.due);
        self.successor_until.map_or(due, |until| due.min(until))
    }

    fn destination(&self, now: Instant) -> Option<Address> {
        let wanted = self.wanted.filter(|wanted| wanted.due <= now);
        self.owed.map(|(_, to)| to).or(wanted.map(|wanted| wanted.from))
    }
}
