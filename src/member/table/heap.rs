//! A binary heap of the rows that have a deadline. The row with the earliest deadline is at the top.
//!
//! The heap has no array of its own: row `i` stores entry `i`, in [`places.heap`](super::row::Places::heap). For
//! example, if row 5 has the earliest deadline, row 0 stores the [`Slot`] of row 5. Then `heap_at` of row 5 is 1: the
//! number of its entry, plus 1. For a row without a deadline, `heap_at` is 0.

use super::row::{Row, Slot};
use crate::time::Instant;

/// A row has at most one deadline, and room for one entry of the heap. So all entries always fit.
#[derive(Debug)]
pub(crate) struct Heap {
    len: usize,
}

impl Heap {
    pub(crate) const EMPTY: Self = Self { len: 0 };

    pub(crate) fn set(&mut self, rows: &mut [Row], slot: Slot, deadline: Instant) {
        let row = &mut rows[slot.index()];
        row.deadline = deadline;
        if row.heap_at == 0 {
            self.len += 1;
            self.place(rows, self.len - 1, slot);
        }
        let at = usize::from(rows[slot.index()].heap_at) - 1;
        self.sift(rows, at);
    }

    /// Removes the deadline of a row, if it has one.
    pub(crate) fn clear(&mut self, rows: &mut [Row], slot: Slot) {
        let Some(at) = usize::from(rows[slot.index()].heap_at).checked_sub(1) else { return };
        rows[slot.index()].heap_at = 0;
        self.len -= 1;
        let last = rows[self.len].places.heap.take();
        if at == self.len {
            return;
        }
        if let Some(last) = last {
            self.place(rows, at, last);
            self.sift(rows, at);
        }
    }

    /// Makes the row `slot` the entry `at` of the heap.
    fn place(&mut self, rows: &mut [Row], at: usize, slot: Slot) {
        rows[at].places.heap = Some(slot);
        rows[slot.index()].heap_at = at as u16 + 1;
    }

    /// The deadline of entry `at`. Beyond the end of the heap, it is [`Instant::FAR_FUTURE`].
    fn due(rows: &[Row], at: usize) -> Instant {
        let slot = rows.get(at).and_then(|row| row.places.heap);
        slot.map_or(Instant::FAR_FUTURE, |slot| rows[slot.index()].deadline)
    }

    fn swap(&mut self, rows: &mut [Row], a: usize, b: usize) {
        if let (Some(slot_a), Some(slot_b)) = (rows[a].places.heap, rows[b].places.heap) {
            self.place(rows, a, slot_b);
            self.place(rows, b, slot_a);
        }
    }

    /// Moves entry `at` up or down until the heap is in order again.
    #[inline(never)]
    fn sift(&mut self, rows: &mut [Row], mut at: usize) {
        loop {
            let due = Self::due(rows, at);
            let parent = at.saturating_sub(1) / 2;
            let (left, right) = (2 * at + 1, 2 * at + 2);
            let child = if Self::due(rows, right) < Self::due(rows, left) { right } else { left };
            let next = if due < Self::due(rows, parent) {
                parent
            } else if Self::due(rows, child) < due {
                child
            } else {
                return;
            };
            self.swap(rows, at, next);
            at = next;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use std::vec::Vec;

    #[test]
    fn earliest_deadline_is_at_the_top() {
        const N: usize = 20;
        let mut rows: Vec<Row> = (0..N).map(|_| Row::EMPTY).collect();
        let mut heap = Heap::EMPTY;
        let mut model: Vec<Option<Instant>> = std::vec![None; N];
        let mut rng = Rng::new(7);
        for _ in 0..100_000 / crate::MIRI_DIVISOR {
            let index = rng.below(N as u32) as usize;
            let slot = Slot::new(index).unwrap();
            if rng.below(3) == 0 {
                heap.clear(&mut rows, slot);
                model[index] = None;
            } else {
                let deadline = Instant::from_micros(u64::from(rng.below(50)));
                heap.set(&mut rows, slot, deadline);
                model[index] = Some(deadline);
            }
            let first = rows[0].places.heap.map(|slot| rows[slot.index()].deadline);
            assert_eq!(first, model.iter().flatten().min().copied());
            assert_eq!(heap.len, model.iter().flatten().count());
        }
    }
}
