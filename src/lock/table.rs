//! The leader's table of locks. Each row is a lease, or a request that waits for a lock, or the
//! question of a watcher.
//!
//! A row never moves to another index. So the next leader misses no row when it gets the table page by page.
//!
//! The rows of one lock are neighbours in a hash chain. Among the requests that wait for the lock, the newest comes
//! first.

use core::num::NonZeroU16;

use heapless::Vec;

use super::lease::Stamp;
use super::notes::{NoteId, Notes};
use super::{Name, name_of};
use crate::address::Address;
use crate::council::Promise;
use crate::limits::LOCK_NAME_BYTES;
use crate::siphash::{last_word, siphash_1_3};
use crate::time::{Duration, Instant};

/// No name of a lock has this character.
const WATCHERS: char = '\0';

/// The name under which the table has the watchers of a lock. So they are not among the rows that a grant looks at.
pub(super) fn watchers_of(lock: &str) -> Name {
    let mut name = name_of(lock);
    let _ = name.push(WATCHERS);
    name
}

/// There is room for `N` rows, with `K` different notes.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Table<const N: usize, const K: usize> {
    /// The key of the hash. It is random, so that no program can choose names that collide.
    key: (u64, u64),
    /// The rows from this index on are free.
    used: u16,
    /// The first free row below `used`. Its `next` leads to the others.
    free: Option<RowId>,
    /// All rows in use, ordered by their `end`. The earliest comes first.
    ends: List,
    /// The rows whose nodes still have to be told of a grant, a revocation, or other holders.
    news: List,
    /// The watchers, the oldest first.
    watchers: List,
    notes: Notes<K>,
    /// The first row of each hash chain.
    heads: [Option<RowId>; N],
    rows: [Row; N],
}

impl<const N: usize, const K: usize> Table<N, K> {
    pub(super) const EMPTY: Self = {
        assert!(N < u16::MAX as usize, "a `RowId` has no room for so many rows");
        Self {
            key: (0, 0),
            used: 0,
            free: None,
            ends: List::EMPTY,
            news: List::EMPTY,
            watchers: List::EMPTY,
            notes: Notes::EMPTY,
            heads: [None; N],
            rows: [const { Row::EMPTY }; N],
        }
    };

    pub(super) fn set_key(&mut self, key: (u64, u64)) {
        self.clear();
        self.key = key;
    }

    /// Removes all rows. Does not write to rows that were never used, so that these take up no memory.
    pub(super) fn clear(&mut self) {
        if self.used == 0 {
            return;
        }
        self.rows.iter_mut().take(self.used.into()).for_each(|row| *row = Row::EMPTY);
        self.heads.fill(None);
        (self.used, self.free) = (0, None);
        (self.ends, self.news, self.watchers) = (List::EMPTY, List::EMPTY, List::EMPTY);
        self.notes.clear();
    }

    pub(super) fn row(&self, id: RowId) -> &Row {
        &self.rows[id.index()]
    }

    /// The caller must not change the name or the end: the chains and the lists depend on them.
    pub(super) fn row_mut(&mut self, id: RowId) -> &mut Row {
        &mut self.rows[id.index()]
    }

    /// The leases and the requests, from this place on.
    pub(super) fn rows_from(&self, place: u16) -> impl Iterator<Item = (RowId, &Row)> {
        (place.saturating_sub(1)..self.used)
            .map(|index| (RowId::new(index.into()), &self.rows[usize::from(index)]))
            .filter(|(_, row)| row.is_used() && row.watched().is_none())
    }

    /// The rows of this lock. Of the rows that wait, the last one has waited longest.
    pub(super) fn rows_of(&self, name: &str) -> impl Iterator<Item = (RowId, &Row)> + Clone {
        let ids = core::iter::successors(self.first_of(name), |id| self.next_of(*id));
        ids.map(|id| (id, self.row(id)))
    }

    pub(super) fn first_of(&self, name: &str) -> Option<RowId> {
        let first = self.heads.get(self.head_of(name)).copied().flatten();
        core::iter::successors(first, |id| self.row(*id).next).find(|id| self.row(*id).name == name)
    }

    /// The next row of the same lock.
    pub(super) fn next_of(&self, id: RowId) -> Option<RowId> {
        let row = self.row(id);
        row.next.filter(|next| self.row(*next).name == row.name)
    }

    /// Adds a request that waits. Of the rows with the same `since`, it comes ahead of those that are newer. Returns
    /// `None` if there is no room. A watcher makes room, because it only learns later of a change.
    pub(super) fn insert(
        &mut self,
        name: &str,
        slots: u16,
        since: Since,
        is_newer: &dyn Fn(&Row) -> bool,
        end: Promise,
    ) -> Option<RowId> {
        if self.free.is_none() && usize::from(self.used) == N {
            self.remove(self.watchers.first()?);
        }
        let id = match self.free {
            Some(id) => {
                self.free = self.row(id).next;
                id
            }
            None => {
                self.used += 1;
                RowId::new(usize::from(self.used) - 1)
            }
        };
        let head = self.head_of(name);
        let first = self.first_of(name).or(self.heads[head]);
        // The new row goes before the first request that has waited at least as long. If there is none, it goes after
        // all rows of the lock.
        let is_before = |row: &Row| {
            row.name == name
                && (row.is_held() || row.since > since || row.since == since && is_newer(row))
        };
        let mut next = first;
        let mut previous = first.and_then(|first| self.row(first).previous);
        while let Some(at) = next.filter(|at| is_before(self.row(*at))) {
            (previous, next) = (next, self.row(at).next);
        }
        self.rows[id.index()] =
            Row { name: name_of(name), slots, since, previous, next, ..Row::EMPTY };
        self.chain(head, previous, Some(id));
        if let Some(next) = next {
            self.rows[next.index()].previous = Some(id);
        }
        if self.row(id).watched().is_some() {
            self.watchers.push(&mut self.rows, id, ListKind::Watchers);
        }
        self.extend(id, end);
        Some(id)
    }

    pub(super) fn note(&self, row: &Row) -> &str {
        self.notes.get(row.note)
    }

    /// Returns `false` if there is no room. The row then has no note.
    pub(super) fn set_note(&mut self, id: RowId, text: &str) -> bool {
        let row = &mut self.rows[id.index()];
        self.notes.remove(row.note);
        let note = self.notes.add(text);
        row.note = note.flatten();
        note.is_some()
    }

    /// Puts the row `next` after the row `previous`. If there is no `previous`, puts it at the start of the chain.
    fn chain(&mut self, head: usize, previous: Option<RowId>, next: Option<RowId>) {
        match previous {
            Some(previous) => self.rows[previous.index()].next = next,
            None => self.heads[head] = next,
        }
    }

    /// Sets the end of a row, and makes it the last row in `ends`. So `end` must not be earlier than the end of any
    /// other row.
    pub(super) fn extend(&mut self, id: RowId, end: Promise) {
        self.rows[id.index()].end = end;
        self.ends.push(&mut self.rows, id, ListKind::Ends);
    }

    pub(super) fn remove(&mut self, id: RowId) {
        self.ends.remove(&mut self.rows, id, ListKind::Ends);
        self.news.remove(&mut self.rows, id, ListKind::News);
        self.watchers.remove(&mut self.rows, id, ListKind::Watchers);
        self.notes.remove(self.row(id).note);
        let Row { ref name, previous, next, .. } = self.rows[id.index()];
        self.chain(self.head_of(name), previous, next);
        if let Some(next) = next {
            self.rows[next.index()].previous = previous;
        }
        self.rows[id.index()] = Row { next: self.free.replace(id), ..Row::EMPTY };
    }

    pub(super) const fn first_to_end(&self) -> Option<RowId> {
        self.ends.first()
    }

    /// Notes that the node of this row has to be told of its state.
    pub(super) fn queue_news(&mut self, id: RowId) {
        self.news.push(&mut self.rows, id, ListKind::News);
    }

    /// Call this when the holders of a lock have changed.
    pub(super) fn tell_watchers(&mut self, lock: &str) {
        let mut next = self.watchers.first().and_then(|_| self.first_of(&watchers_of(lock)));
        while let Some(id) = next {
            next = self.next_of(id);
            self.queue_news(id);
        }
    }

    pub(super) const fn first_news(&self) -> Option<RowId> {
        self.news.first()
    }

    pub(super) fn note_news_sent(&mut self, id: RowId) {
        self.news.remove(&mut self.rows, id, ListKind::News);
    }

    /// The index in `heads` of the hash chain for this name.
    fn head_of(&self, name: &str) -> usize {
        let (words, rest) = name.as_bytes().as_chunks::<8>();
        let words: Vec<u64, { LOCK_NAME_BYTES / 8 }> =
            words.iter().map(|word| u64::from_le_bytes(*word)).collect();
        let end = rest.iter().rev().fold(0, |end, byte| end << 8 | u64::from(*byte));
        let hash = siphash_1_3(self.key, &words, last_word(name.len() as u64, end)) >> 32;
        ((hash * N as u64) >> 32) as usize
    }
}

/// The index of a row in the table. The stored number is the index plus 1, because 0 stands for `None` in an
/// `Option<RowId>`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct RowId(NonZeroU16);

impl RowId {
    const fn new(index: usize) -> Self {
        Self(NonZeroU16::MIN.saturating_add(index as u16))
    }

    /// The place of the row, as pages name it. 0 is no row.
    pub(super) const fn place(self) -> u16 {
        self.0.get()
    }

    const fn index(self) -> usize {
        self.0.get() as usize - 1
    }
}

/// The lists that a row can be in.
#[derive(Clone, Copy, Debug)]
enum ListKind {
    /// All rows in use, ordered by their `end`. The earliest comes first.
    Ends,
    News,
    Watchers,
}

/// The neighbours in a list.
#[derive(Clone, Copy, Debug)]
struct Link {
    previous: Option<RowId>,
    next: Option<RowId>,
}

impl Link {
    const NONE: Self = Self { previous: None, next: None };
}

/// A row with 0 `slots` is free. It has only zero bytes, except for `next`.
#[derive(Debug)]
pub(super) struct Row {
    pub(super) name: Name,
    /// The address of the node that has the lease, or waits for the lock.
    pub(super) address: Address,
    /// The number of the request. It is unique within one life of the node, and `stamp` says which life that is.
    pub(super) number: u64,
    /// The life in which the node sent the request, and when the node last sent it, on its own clocks.
    pub(super) stamp: Stamp,
    /// How many programs may hold the lock at the same time; 0 = the row is free.
    pub(super) slots: u16,
    /// The fencing token of the lease; 0 = the request still waits.
    pub(super) token: u64,
    /// The leader does not renew the lease (rule 12).
    pub(super) is_revoked: bool,
    note: NoteId,
    /// When the lease was granted, or the node began to wait.
    pub(super) since: Since,
    /// When the leader removes the row, unless the node asks again or renews the lease.
    pub(super) end: Promise,
    /// The neighbours in each list. The index is the [`ListKind`] of the list.
    links: [Link; 3],
    /// The neighbours in the hash chain. For a free row, `next` is the next free one.
    previous: Option<RowId>,
    next: Option<RowId>,
}

impl Row {
    pub(super) const EMPTY: Self = Self {
        name: Name::new(),
        address: Address::NONE,
        number: 0,
        stamp: Stamp::NONE,
        slots: 0,
        token: 0,
        is_revoked: false,
        note: None,
        since: Since::NONE,
        end: Promise::NONE,
        links: [Link::NONE; 3],
        previous: None,
        next: None,
    };

    pub(super) fn is_used(&self) -> bool {
        self.slots != 0
    }

    /// For a watcher, the name of its lock.
    pub(super) fn watched(&self) -> Option<&str> {
        self.name.strip_suffix(WATCHERS)
    }

    pub(super) fn is_held(&self) -> bool {
        self.token != 0
    }
}

/// The first and the last row of a list. The table has one list of each [`ListKind`], and a row has separate links for
/// each kind. So `push` and `remove` need the kind of this list.
#[derive(Clone, Copy, Debug)]
struct List {
    first: Option<RowId>,
    last: Option<RowId>,
}

impl List {
    const EMPTY: Self = Self { first: None, last: None };

    const fn first(&self) -> Option<RowId> {
        self.first
    }

    /// Whether the row is in this list. `previous` alone does not tell: it is `None` both for the first row of the list
    /// and for a row that is not in the list.
    fn holds(&self, rows: &[Row], id: RowId, kind: ListKind) -> bool {
        self.first == Some(id) || rows[id.index()].links[kind as usize].previous.is_some()
    }

    /// Appends a row, or moves it to the end if it is in the list already.
    fn push(&mut self, rows: &mut [Row], id: RowId, kind: ListKind) {
        self.remove(rows, id, kind);
        let last = self.last.replace(id);
        match last {
            Some(last) => rows[last.index()].links[kind as usize].next = Some(id),
            None => self.first = Some(id),
        }
        rows[id.index()].links[kind as usize] = Link { previous: last, next: None };
    }

    /// Removes a row if it is in the list.
    fn remove(&mut self, rows: &mut [Row], id: RowId, kind: ListKind) {
        if !self.holds(rows, id, kind) {
            return;
        }
        let link = &mut rows[id.index()].links[kind as usize];
        let Link { previous, next } = core::mem::replace(link, Link::NONE);
        match previous {
            Some(id) => rows[id.index()].links[kind as usize].next = next,
            None => self.first = next,
        }
        match next {
            Some(id) => rows[id.index()].links[kind as usize].previous = previous,
            None => self.last = previous,
        }
    }
}

/// Longer than any node has run: 146,000 years.
const LONGEST: Duration = Duration::from_micros(1 << 62);

/// When a wait or a lease began. A leader whose clock shows 10 s may learn of a lease that is 1 h old. This lease began
/// at a negative time. An [`Instant`] cannot be negative, so the stored one is later by [`LONGEST`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Since(Instant);

impl Since {
    const NONE: Self = Self(Instant::ZERO);

    pub(super) fn ago(now: Instant, ms: u64) -> Self {
        Self(now + LONGEST - Duration::from_millis(ms))
    }

    /// How many milliseconds ago the wait or the lease began.
    pub(super) fn ms(self, now: Instant) -> u64 {
        (now + LONGEST).since(self.0).as_millis()
    }
}
