//! The member table.
//!
//! The first row is the node itself. The table also has the counts, digests and lists that depend on the rows. So only
//! this file has to keep them consistent.

mod heap;
mod list;
mod news;
mod order;
mod row;
mod texts;

use heapless::Deque;

use crate::address::Address;
use crate::incarnation::{Incarnation, State};
use crate::limits::{BUCKETS, FORGOTTEN_EVENTS, PROTOCOLS};
use crate::names::len_of_parts;
use crate::rng::{Rng, mix};
use crate::seal::Session;
use crate::siphash::{last_word, siphash_1_3};
use crate::time::Instant;
use crate::wire::Mood;
use heap::Heap;
use list::List;
use news::News;
use order::Order;
use row::Kind;
pub(crate) use row::{ACCUSERS, Arrival, Flags, Row, Slot};
use texts::Texts;

/// The small fields are at the start, because shorter instructions can reach them there.
#[derive(Debug)]
#[repr(C)]
pub(crate) struct Table<const N: usize> {
    key: (u64, u64),
    /// The number of rows in each [`State`].
    counts: [u32; 4],
    /// For each protocol, the number of live members that understand it, but no higher one. The first number is that of
    /// protocol 1, and the last one includes all higher protocols.
    protocol_counts: [u16; PROTOCOLS],
    /// The number of removed members whose last event was lost, because `forgotten` was full.
    pub(crate) events_lost: u32,
    /// How often a row was removed.
    pub(crate) removal_count: u32,
    /// The sum of `digests`.
    digest: u32,
    /// Members to which this node has to send a datagram.
    queued: List,
    /// Rows that may have an event for the application.
    events: List,
    /// The failed members, in the order in which they failed.
    failed: List,
    /// The members that left, in the order in which they left.
    left: List,
    /// The first of the removed rows, which can be used again. Its `chained` leads to the next one.
    free: Option<Slot>,
    /// The rows from this index on were never used.
    used: u16,
    /// A row that must not be evicted: see [`pin`](Self::pin).
    pinned: Option<Slot>,
    pub(crate) news: News,
    digests: [u32; BUCKETS],
    /// Removed members about which the application gets a last event.
    forgotten: Deque<Forgotten, FORGOTTEN_EVENTS>,
    pub(crate) order: Order,
    deadlines: Heap,
    rows: [Row; N],
    texts: Texts<N>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Forgotten {
    pub(crate) address: Address,
    pub(crate) state: State,
    pub(crate) incarnation: Incarnation,
}

/// A hash that is the same on all nodes. Each of its bits depends on each bit of the address.
#[inline]
fn address_hash(address: &Address) -> u64 {
    let mut hash = 0x6D69_6467_6500_0001;
    for half in address.words() {
        hash = mix(hash ^ half);
    }
    mix(hash ^ u64::from(address.port()))
}

/// The number that a live row adds to the digest of its bucket.
fn digest_of(address_hash: u64, incarnation: Incarnation) -> u32 {
    mix(mix(address_hash ^ incarnation.epoch) ^ u64::from(incarnation.refutation)) as u32
}

/// The bucket of an address. Two nodes compare the digests of their buckets to find out where their tables differ.
const fn bucket_of(address_hash: u64) -> u8 {
    (address_hash >> 58) as u8
}

/// The index in `protocol_counts` of a row with this highest protocol.
fn protocol_index(protocol_high: u8) -> usize {
    usize::from(protocol_high).clamp(1, PROTOCOLS) - 1
}

impl<const N: usize> Table<N> {
    pub(crate) const EMPTY: Self = Self {
        rows: [const { Row::EMPTY }; N],
        texts: Texts::EMPTY,
        free: None,
        used: 0,
        key: (0, 0),
        counts: [0; 4],
        digests: [0; BUCKETS],
        protocol_counts: [0; PROTOCOLS],
        order: Order::EMPTY,
        deadlines: Heap::EMPTY,
        news: News::EMPTY,
        queued: List::EMPTY,
        events: List::EMPTY,
        failed: List::EMPTY,
        left: List::EMPTY,
        pinned: None,
        forgotten: Deque::new(),
        events_lost: 0,
        removal_count: 0,
        digest: 0,
    };

    /// Empties the table. Does not write to rows that were never used, so that these take no memory.
    pub(crate) fn reset(&mut self, key: (u64, u64)) {
        for row in self.rows.iter_mut().take(usize::from(self.used)) {
            *row = Row::EMPTY;
        }
        self.texts.clear();
        self.free = None;
        self.used = 0;
        self.key = key;
        self.counts = [0; 4];
        self.digests = [0; BUCKETS];
        self.protocol_counts = [0; PROTOCOLS];
        self.order = Order::EMPTY;
        self.deadlines = Heap::EMPTY;
        self.news = News::EMPTY;
        self.queued = List::EMPTY;
        self.events = List::EMPTY;
        self.failed = List::EMPTY;
        self.left = List::EMPTY;
        self.pinned = None;
        self.forgotten.clear();
        self.events_lost = 0;
        self.removal_count = 0;
        self.digest = 0;
    }

    #[inline]
    pub(crate) fn row(&self, slot: Slot) -> &Row {
        &self.rows[slot.index()]
    }

    #[inline]
    pub(crate) fn row_mut(&mut self, slot: Slot) -> &mut Row {
        &mut self.rows[slot.index()]
    }

    /// All rows in use, from this index on.
    pub(crate) fn rows_from(&self, first: usize) -> impl Iterator<Item = (Slot, &Row)> + Clone {
        (first..usize::from(self.used)).filter_map(|at| {
            let slot = Slot::new(at)?;
            let row = self.row(slot);
            row.is_used().then_some((slot, row))
        })
    }

    pub(crate) fn rows_mut(&mut self) -> impl Iterator<Item = &mut Row> {
        self.rows.iter_mut().take(usize::from(self.used))
    }

    /// The name and the tags of a member, in UTF-8; empty until they are known.
    pub(crate) fn texts(&self, slot: Slot) -> (&[u8], &[u8]) {
        self.texts.get(self.row(slot))
    }

    /// Whether the member has this name and these tags. The tags are in two parts, as in a datagram.
    pub(crate) fn has_texts(&self, slot: Slot, name: &str, [first, rest]: [&str; 2]) -> bool {
        let (held_name, held_tags) = self.texts(slot);
        let held_rest = held_tags.strip_prefix(first.as_bytes());
        let held_rest = held_rest.map(|held| held.trim_prefix(b","));
        held_name == name.as_bytes()
            && held_tags.len() == len_of_parts([first, rest])
            && held_rest == Some(rest.as_bytes())
    }

    /// Stores the name and the tags of a member. If there is no room, some members keep only their first tags. Returns
    /// one of these members.
    pub(crate) fn set_texts(&mut self, slot: Slot, name: &str, tags: [&str; 2]) -> Option<Slot> {
        self.texts.set(&mut self.rows, slot, name, tags)
    }

    pub(crate) fn count(&self, state: State) -> u32 {
        self.counts[state as usize]
    }

    /// The number of live rows, including this node.
    pub(crate) fn live_count(&self) -> u32 {
        self.count(State::Alive) + self.count(State::Suspect)
    }

    pub(crate) fn digest(&self) -> u32 {
        self.digest
    }

    pub(crate) fn digests(&self) -> &[u32; BUCKETS] {
        &self.digests
    }

    /// The highest protocol that this node and all live members understand.
    pub(crate) fn protocol(&self) -> u8 {
        self.protocol_counts.iter().position(|rows| *rows > 0).unwrap_or(0) as u8 + 1
    }

    pub(crate) fn set_protocols(&mut self, slot: Slot, low: u8, high: u8) {
        let row = &mut self.rows[slot.index()];
        if row.state.is_live() {
            self.protocol_counts[protocol_index(row.protocol_high)] -= 1;
            self.protocol_counts[protocol_index(high)] += 1;
        }
        row.protocol_low = low;
        row.protocol_high = high;
    }

    /// A keyed hash of an address, so that no attacker can choose addresses that collide.
    #[inline]
    pub(crate) fn keyed_hash(&self, address: &Address) -> u64 {
        let port = u64::from(address.port());
        match address.octets_v4() {
            Some(octets) => {
                let end = u64::from(u32::from_le_bytes(octets)) | port << 32;
                siphash_1_3(self.key, &[], last_word(6, end))
            }
            None => siphash_1_3(self.key, &address.words(), last_word(18, port)),
        }
    }

    /// The number of the hash chain of an address (Litwin, "Linear hashing", VLDB 1980). There are as many chains as
    /// rows that were ever used. Each of these rows stores the start of one chain, so the other rows take no memory.
    ///
    /// Example with 5 chains: the lowest 3 bits of the hash are a number from 0 to 7. Chains 5 to 7 do not exist yet,
    /// so their addresses are in chains 1 to 3.
    fn chain(&self, address: &Address) -> usize {
        let chains = usize::from(self.used);
        let all = chains.next_power_of_two();
        let chain = self.keyed_hash(address) as usize & (all - 1);
        if chain < chains { chain } else { chain - all / 2 }
    }

    fn add_to_chain(&mut self, slot: Slot) {
        let chain = self.chain(&self.row(slot).address);
        let next = self.rows[chain].places.chain.replace(slot);
        self.row_mut(slot).chained = next;
    }

    #[inline]
    pub(crate) fn find(&self, address: &Address) -> Option<Slot> {
        let mut next = self.rows[self.chain(address)].places.chain;
        while let Some(slot) = next {
            let row = self.row(slot);
            if row.address == *address {
                return Some(slot);
            }
            next = row.chained;
        }
        None
    }

    /// Adds a row for an address that has none. If the table is full, this removes the member that left longest ago. If
    /// none has left, it removes the one that failed longest ago. Returns `None` if it can remove neither.
    pub(crate) fn insert(
        &mut self,
        address: &Address,
        incarnation: Incarnation,
        state: State,
        now: Instant,
    ) -> Option<Slot> {
        let slot = self.free_slot()?;
        let hash = address_hash(address);
        // The other fields of a free row are empty.
        let row = self.row_mut(slot);
        row.address = *address;
        row.state = state;
        row.incarnation = incarnation;
        row.since = now;
        row.bucket = bucket_of(hash);
        self.add_to_chain(slot);
        self.count_row(slot, hash, true);
        Some(slot)
    }

    fn free_slot(&mut self) -> Option<Slot> {
        if self.free.is_none() && usize::from(self.used) < N {
            return self.use_row();
        }
        if self.free.is_none() {
            let oldest = self.oldest(self.left).or_else(|| self.oldest(self.failed))?;
            self.remove(oldest);
        }
        let slot = self.free?;
        self.free = self.row(slot).chained;
        Some(slot)
    }

    /// Takes a row that was never used. This adds a hash chain, and moves some rows of an earlier chain to the new one.
    fn use_row(&mut self) -> Option<Slot> {
        let new = usize::from(self.used);
        self.used += 1;
        let earlier = new - (new + 1).next_power_of_two() / 2;
        let mut next = self.rows[earlier].places.chain.take();
        while let Some(slot) = next {
            next = self.row(slot).chained;
            self.add_to_chain(slot);
        }
        Slot::new(new)
    }

    /// The row in this list that has been dead longest, except the pinned one.
    fn oldest(&self, list: List) -> Option<Slot> {
        let first = list.first()?;
        if self.pinned != Some(first) {
            return Some(first);
        }
        self.row(first).links[Kind::Gone as usize].next
    }

    pub(crate) fn has_room(&self) -> bool {
        let taken = usize::from(self.used) == N && self.free.is_none();
        !taken || self.oldest(self.left).is_some() || self.oldest(self.failed).is_some()
    }

    /// Returns the row that failed just before `last`. If there is no such row, returns the newest failed row.
    pub(crate) fn next_failed(&self, last: Option<Slot>) -> Option<Slot> {
        // The row of `last` may have been removed since. A free row is not in the state `Failed`.
        let held = last.filter(|slot| self.row(*slot).state == State::Failed);
        let older = held.and_then(|slot| self.row(slot).links[Kind::Gone as usize].previous);
        older.or(self.failed.last())
    }

    /// Protects this row from eviction until `pin` is called again. Live rows are never evicted.
    pub(crate) fn pin(&mut self, slot: Option<Slot>) {
        self.pinned = slot;
    }

    pub(crate) fn remove(&mut self, slot: Slot) {
        debug_assert!(!self.row(slot).is_live() && slot != Slot::OWN);
        // A dead row is in no digest, so its hash does not matter.
        self.count_row(slot, 0, false);
        self.deadlines.clear(&mut self.rows, slot);
        self.news.remove(&mut self.rows, slot);
        self.queued.remove(&mut self.rows, slot, Kind::Queued);
        self.events.remove(&mut self.rows, slot, Kind::Events);
        self.unchain(slot);
        let &Row { address, state, incarnation, reported, .. } = self.row(slot);
        let gone = Forgotten { address, state, incarnation };
        if reported != 0 && self.forgotten.push_back(gone).is_err() {
            self.events_lost = self.events_lost.wrapping_add(1);
        }
        self.removal_count = self.removal_count.wrapping_add(1);
        let next = self.free.replace(slot);
        let row = self.row_mut(slot);
        row.clear();
        row.chained = next;
    }

    fn unchain(&mut self, slot: Slot) {
        let (address, after) = (self.row(slot).address, self.row(slot).chained);
        let chain = self.chain(&address);
        let mut next = self.rows[chain].places.chain;
        if next == Some(slot) {
            self.rows[chain].places.chain = after;
            return;
        }
        while let Some(at) = next {
            next = self.row(at).chained;
            if next == Some(slot) {
                self.row_mut(at).chained = after;
                return;
            }
        }
    }

    /// Sets the incarnation and the state of a row, and updates the counts, the digests and the lists of dead members.
    /// The caller updates the row's deadline, news, events and place in the probe order.
    pub(crate) fn change(
        &mut self,
        slot: Slot,
        incarnation: Incarnation,
        state: State,
        now: Instant,
    ) {
        let hash = address_hash(&self.row(slot).address);
        self.count_row(slot, hash, false);
        let row = self.row_mut(slot);
        if row.state != state {
            row.since = now;
        }
        if row.incarnation != incarnation {
            row.flags.clear(Flags::DETAILS_KNOWN);
        }
        row.session.may_be_over |= (row.incarnation, row.state) != (incarnation, state);
        if row.incarnation.epoch != incarnation.epoch {
            // A new epoch means a new life of the member. These fields describe the earlier one.
            row.life = None;
            row.source_hash = 0;
            row.session = Session::NONE;
            if slot != Slot::OWN {
                row.mood = Mood::Stays;
                (row.protocol_low, row.protocol_high) = (0, 0);
            }
        }
        row.incarnation = incarnation;
        row.state = state;
        self.count_row(slot, hash, true);
    }

    /// Adds a row to the counts, the digests and the lists of dead members, or removes it from them. `hash` is the
    /// [`address_hash`] of the row.
    fn count_row(&mut self, slot: Slot, hash: u64, is_added: bool) {
        let row = &self.rows[slot.index()];
        let by = if is_added { 1 } else { -1 };
        let count = &mut self.counts[row.state as usize];
        *count = count.wrapping_add_signed(by.into());
        if row.state.is_live() {
            let sum = digest_of(hash, row.incarnation);
            let change = if is_added { sum } else { sum.wrapping_neg() };
            let digest = &mut self.digests[usize::from(bucket_of(hash))];
            *digest = digest.wrapping_add(change);
            self.digest = self.digest.wrapping_add(change);
            let protocol_counts = &mut self.protocol_counts[protocol_index(row.protocol_high)];
            *protocol_counts = protocol_counts.wrapping_add_signed(by);
        }
        // The node's own row is not in `left`, because it is never evicted.
        let gone = match row.state {
            State::Failed => &mut self.failed,
            State::Left if slot != Slot::OWN => &mut self.left,
            State::Alive | State::Suspect | State::Left => return,
        };
        if is_added {
            gone.push(&mut self.rows, slot, Kind::Gone);
        } else {
            gone.remove(&mut self.rows, slot, Kind::Gone);
        }
    }

    /// Adds a live row to the probe order, and removes a dead one. The node never probes itself.
    pub(crate) fn update_order(&mut self, slot: Slot, random: u32) {
        let live = self.row(slot).is_live() && slot != Slot::OWN;
        let ordered = self.row(slot).order_at != 0;
        if live && !ordered {
            self.order.insert(&mut self.rows, slot, random);
        } else if !live && ordered {
            self.order.remove(&mut self.rows, slot);
        }
    }

    #[inline(never)]
    pub(crate) fn set_deadline(&mut self, slot: Slot, deadline: Instant) {
        self.deadlines.set(&mut self.rows, slot, deadline);
    }

    pub(crate) fn clear_deadline(&mut self, slot: Slot) {
        self.deadlines.clear(&mut self.rows, slot);
    }

    pub(crate) fn first_deadline(&self) -> Option<(Instant, Slot)> {
        let first = self.rows.first()?.places.heap?;
        Some((self.row(first).deadline, first))
    }

    /// Marks the row as news that was never sent.
    pub(crate) fn publish(&mut self, slot: Slot) {
        self.news.publish(&mut self.rows, slot);
    }

    /// All rows, also free ones.
    pub(crate) fn rows(&self) -> &[Row] {
        &self.rows
    }

    pub(crate) fn has_news(&self, slot: Slot) -> bool {
        self.news.holds(&self.rows, slot)
    }

    pub(crate) fn remove_news(&mut self, slot: Slot) {
        self.news.remove(&mut self.rows, slot);
    }

    /// The row at this place of the probe order.
    pub(crate) fn row_in_probe_order(&self, place: usize) -> Option<Slot> {
        self.order.at(&self.rows, place)
    }

    pub(crate) fn next_to_probe(&mut self, rng: &mut Rng) -> Option<Slot> {
        self.order.next(&mut self.rows, rng)
    }

    /// See [`News::offer`].
    pub(crate) fn offer_news(&mut self, limit: u8, send: impl FnMut(&[Row], Slot) -> Option<bool>) {
        self.news.offer(&mut self.rows, limit, send);
    }

    pub(crate) fn queue_datagram(&mut self, slot: Slot, reason: Flags) {
        self.rows[slot.index()].flags.set(reason);
        if slot != Slot::OWN {
            self.queued.push(&mut self.rows, slot, Kind::Queued);
        }
    }

    pub(crate) fn next_queued(&mut self) -> Option<Slot> {
        self.queued.pop(&mut self.rows, Kind::Queued)
    }

    pub(crate) fn note_event(&mut self, slot: Slot) {
        if slot != Slot::OWN {
            self.events.push(&mut self.rows, slot, Kind::Events);
        }
    }

    pub(crate) fn next_forgotten(&mut self) -> Option<Forgotten> {
        self.forgotten.pop_front()
    }

    /// Takes the next row that may have an event.
    pub(crate) fn next_event(&mut self) -> Option<Slot> {
        self.events.pop(&mut self.rows, Kind::Events)
    }
}

#[cfg(test)]
mod tests;
