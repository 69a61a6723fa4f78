//! Linked lists of rows of the member table. The links are in the rows, so a list needs no memory of its own.

use super::row::{Kind, Link, Row, Slot};

/// A list of rows. Each call names the [`Kind`] of the list, because a row has separate links for each kind.
#[derive(Clone, Copy, Debug)]
pub(crate) struct List {
    first: Option<Slot>,
    last: Option<Slot>,
}

impl List {
    pub(crate) const EMPTY: Self = Self { first: None, last: None };

    pub(crate) const fn first(&self) -> Option<Slot> {
        self.first
    }

    pub(crate) const fn last(&self) -> Option<Slot> {
        self.last
    }

    /// Whether the row is in this list. If the row is in another list of the same kind, this may wrongly return `true`.
    pub(crate) fn holds(&self, rows: &[Row], slot: Slot, kind: Kind) -> bool {
        self.first == Some(slot) || rows[slot.index()].links[kind as usize].previous.is_some()
    }

    pub(crate) fn push(&mut self, rows: &mut [Row], slot: Slot, kind: Kind) {
        if !self.holds(rows, slot, kind) {
            self.push_new(rows, slot, kind);
        }
    }

    pub(crate) fn push_new(&mut self, rows: &mut [Row], slot: Slot, kind: Kind) {
        debug_assert!(!self.holds(rows, slot, kind));
        let last = self.last.replace(slot);
        match last {
            Some(last) => rows[last.index()].links[kind as usize].next = Some(slot),
            None => self.first = Some(slot),
        }
        rows[slot.index()].links[kind as usize] = Link { previous: last, next: None };
    }

    /// Adds a row at the start of the list.
    pub(crate) fn push_front(&mut self, rows: &mut [Row], slot: Slot, kind: Kind) {
        debug_assert!(!self.holds(rows, slot, kind));
        self.link(rows, kind, Some(slot), self.first);
        self.link(rows, kind, None, Some(slot));
    }

    /// Returns whether the row was in the list.
    pub(crate) fn remove(&mut self, rows: &mut [Row], slot: Slot, kind: Kind) -> bool {
        let held = self.holds(rows, slot, kind);
        if held {
            let link = &mut rows[slot.index()].links[kind as usize];
            let Link { previous, next } = core::mem::replace(link, Link::NONE);
            self.link(rows, kind, previous, next);
        }
        held
    }

    pub(crate) fn pop(&mut self, rows: &mut [Row], kind: Kind) -> Option<Slot> {
        let first = self.first?;
        self.remove(rows, first, kind);
        Some(first)
    }

    /// Links two neighbours. `None` stands for the start or the end of the list.
    fn link(&mut self, rows: &mut [Row], kind: Kind, previous: Option<Slot>, next: Option<Slot>) {
        match previous {
            Some(slot) => rows[slot.index()].links[kind as usize].next = next,
            None => self.first = next,
        }
        match next {
            Some(slot) => rows[slot.index()].links[kind as usize].previous = previous,
            None => self.last = previous,
        }
    }
}
