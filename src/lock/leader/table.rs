//! The leader's table of locks. Each row is a lease, or a request that waits for a lock.
//!
//! A row never moves to another index. So the next leader misses no row when it gets the table page by page.
//!
//! The rows of one lock are neighbours in a hash chain. Among the requests that wait for the lock, the newest comes
//! first.

use heapless::Vec;

use super::list::List;
use super::row::{ListKind, Row, RowId};
use super::since::Since;
use crate::council::Promise;
use crate::limits::LOCK_NAME_BYTES;
use crate::lock::name_of;
use crate::siphash::{last_word, siphash_1_3};

#[derive(Debug)]
pub(super) struct Table<const N: usize> {
    /// The key of the hash. It is random, so that no program can choose names that collide.
    key: (u64, u64),
    /// The rows from this index on are free.
    used: u16,
    /// The first free row below `used`. Its `next` leads to the others.
    free: Option<RowId>,
    /// The number of requests that wait for a lock.
    waiting: u16,
    /// The index of the row that `next_waiting` found last.
    last_waiting: u16,
    /// All rows in use, ordered by their `end`. The earliest comes first.
    ends: List,
    /// The leases whose grants still have to be sent.
    grants: List,
    /// The first row of each hash chain.
    heads: [Option<RowId>; N],
    rows: [Row; N],
}

impl<const N: usize> Table<N> {
    pub(super) const EMPTY: Self = {
        assert!(N < u16::MAX as usize, "a `RowId` has no room for so many rows");
        Self {
            key: (0, 0),
            used: 0,
            free: None,
            waiting: 0,
            last_waiting: 0,
            ends: List::EMPTY,
            grants: List::EMPTY,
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
        (self.used, self.free, self.waiting) = (0, None, 0);
        (self.ends, self.grants) = (List::EMPTY, List::EMPTY);
    }

    pub(super) fn row(&self, id: RowId) -> &Row {
        &self.rows[id.index()]
    }

    /// The caller must not change the name, the end or the token: the chains, the lists and `waiting` depend on them.
    pub(super) fn row_mut(&mut self, id: RowId) -> &mut Row {
        &mut self.rows[id.index()]
    }

    /// The rows in use, from this index on.
    pub(super) fn rows_from(&self, first: usize) -> impl Iterator<Item = (RowId, &Row)> {
        (first..self.used.into())
            .filter_map(|index| RowId::new(index).map(|id| (id, self.row(id))))
            .filter(|(_, row)| row.is_used())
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
    /// `None` if there is no room.
    pub(super) fn insert(
        &mut self,
        name: &str,
        slots: u16,
        since: Since,
        is_newer: impl Fn(&Row) -> bool,
        end: Promise,
    ) -> Option<RowId> {
        let id = match self.free {
            Some(id) => {
                self.free = self.row(id).next;
                id
            }
            None if usize::from(self.used) < N => {
                self.used += 1;
                RowId::new(usize::from(self.used) - 1)?
            }
            None => return None,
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
        self.waiting += 1;
        self.extend(id, end);
        Some(id)
    }

    /// Puts the row `next` after the row `previous`. If there is no `previous`, puts it at the start of the chain.
    fn chain(&mut self, head: usize, previous: Option<RowId>, next: Option<RowId>) {
        match previous {
            Some(previous) => self.rows[previous.index()].next = next,
            None => self.heads[head] = next,
        }
    }

    /// Turns a row into a lease with this token.
    pub(super) fn grant(&mut self, id: RowId, token: u64) {
        let row = &mut self.rows[id.index()];
        self.waiting -= u16::from(!row.is_held());
        row.token = token;
    }

    /// Finds any request that waits for a lock. To save time, the search begins at the row that the last call found.
    pub(super) fn next_waiting(&mut self) -> Option<RowId> {
        if self.waiting == 0 {
            return None;
        }
        let waiting = |first: u16| self.rows_from(first.into()).find(|(_, row)| !row.is_held());
        let (id, _) = waiting(self.last_waiting).or_else(|| waiting(0))?;
        self.last_waiting = id.index() as u16;
        Some(id)
    }

    /// Sets the end of a row, and makes it the last row in `ends`. So `end` must not be earlier than the end of any
    /// other row.
    pub(super) fn extend(&mut self, id: RowId, end: Promise) {
        self.rows[id.index()].end = end;
        self.ends.push(&mut self.rows, id, ListKind::Ends);
    }

    pub(super) fn remove(&mut self, id: RowId) {
        self.ends.remove(&mut self.rows, id, ListKind::Ends);
        self.grants.remove(&mut self.rows, id, ListKind::Grants);
        let Row { ref name, previous, next, .. } = self.rows[id.index()];
        self.chain(self.head_of(name), previous, next);
        if let Some(next) = next {
            self.rows[next.index()].previous = previous;
        }
        self.waiting -= u16::from(!self.row(id).is_held());
        self.rows[id.index()] = Row { next: self.free.replace(id), ..Row::EMPTY };
    }

    pub(super) const fn first_to_end(&self) -> Option<RowId> {
        self.ends.first()
    }

    /// Notes that the grant of this lease has to be sent to the holder.
    pub(super) fn queue_grant(&mut self, id: RowId) {
        self.grants.push(&mut self.rows, id, ListKind::Grants);
    }

    pub(super) const fn first_queued_grant(&self) -> Option<RowId> {
        self.grants.first()
    }

    pub(super) fn note_grant_sent(&mut self, id: RowId) {
        self.grants.remove(&mut self.rows, id, ListKind::Grants);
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
