//! The probe order: all live members except this node, shuffled for each round (SWIM section 4.3).

use super::row::{Row, Slot};
use crate::rng::Rng;

/// An array of slots (indices of rows), in the order of the probes. The members before `cursor` have been probed in
/// this round.
///
/// The entries are stored in the member table: entry `i` is the field [`Places::order`](super::row::Places::order) of
/// row `i`. For example, if the member in row 5 is the first to be probed, row 0 stores the slot of row 5.
#[derive(Debug)]
pub(crate) struct Order {
    len: usize,
    cursor: usize,
}

impl Order {
    pub(crate) const EMPTY: Self = Self { len: 0, cursor: 0 };

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn at(&self, rows: &[Row], place: usize) -> Option<Slot> {
        if place < self.len { rows[place].places.order } else { None }
    }

    /// Adds a row to the order, at a random place.
    pub(crate) fn insert(&mut self, rows: &mut [Row], slot: Slot, random: u32) {
        let end = self.len;
        self.len += 1;
        self.place(rows, end, slot);
        let at = ((u64::from(random) * self.len as u64) >> 32) as usize;
        if at < self.cursor {
            // The new row takes the place of a row that has been probed in this round. That row moves to the end of the
            // probed part, so that it is not probed again. The new row gets its first turn in the next round.
            self.swap(rows, self.cursor, end);
            self.swap(rows, at, self.cursor);
            self.cursor += 1;
        } else {
            self.swap(rows, at, end);
        }
    }

    /// Removes a row. In this round, none of the other rows is left out or probed twice.
    pub(crate) fn remove(&mut self, rows: &mut [Row], slot: Slot) {
        // 0 = the row is not in the order.
        let Some(mut at) = usize::from(rows[slot.index()].order_at).checked_sub(1) else { return };
        if at < self.cursor {
            self.cursor -= 1;
            self.swap(rows, at, self.cursor);
            at = self.cursor;
        }
        self.len -= 1;
        self.swap(rows, at, self.len);
        rows[slot.index()].order_at = 0;
    }

    /// Returns the next row to probe. Each call does one step of a shuffle (Fisher and Yates), so that no call takes
    /// long.
    pub(crate) fn next(&mut self, rows: &mut [Row], rng: &mut Rng) -> Option<Slot> {
        if self.len == 0 {
            return None;
        }
        if self.cursor >= self.len {
            self.cursor = 0;
        }
        let chosen = self.cursor + rng.below((self.len - self.cursor) as u32) as usize;
        self.swap(rows, self.cursor, chosen);
        self.cursor += 1;
        self.at(rows, self.cursor - 1)
    }

    fn place(&mut self, rows: &mut [Row], at: usize, slot: Slot) {
        rows[at].places.order = Some(slot);
        rows[slot.index()].order_at = at as u16 + 1;
    }

    fn swap(&mut self, rows: &mut [Row], a: usize, b: usize) {
        if let (Some(slot_a), Some(slot_b)) = (rows[a].places.order, rows[b].places.order) {
            self.place(rows, a, slot_b);
            self.place(rows, b, slot_a);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec::Vec;

    const N: usize = 16;

    fn rows() -> Vec<Row> {
        (0..N).map(|_| Row::EMPTY).collect()
    }

    fn slot(index: usize) -> Slot {
        Slot::new(index).unwrap()
    }

    #[test]
    fn each_round_probes_every_row_once() {
        let (mut rows, mut order, mut rng) = (rows(), Order::EMPTY, Rng::new(1));
        for index in 0..N {
            order.insert(&mut rows, slot(index), rng.next() as u32);
        }
        let mut last = Vec::new();
        for _ in 0..10 {
            let mut round: Vec<Slot> =
                (0..N).filter_map(|_| order.next(&mut rows, &mut rng)).collect();
            assert_ne!(round, last, "the order changes");
            last.clone_from(&round);
            round.sort();
            assert_eq!(round, (0..N).map(slot).collect::<Vec<_>>());
        }
    }

    #[test]
    fn rows_keep_their_turns_while_others_come_and_go() {
        let (mut rows, mut order, mut rng) = (rows(), Order::EMPTY, Rng::new(2));
        let mut present = [false; N];
        let mut since_turn = [0; N];
        // Rows 0 to 3 stay in the order. The others come and go.
        for (index, here) in present.iter_mut().enumerate().take(4) {
            *here = true;
            order.insert(&mut rows, slot(index), rng.next() as u32);
        }
        for _ in 0..20_000 / crate::MIRI_DIVISOR {
            let index = 4 + rng.below(N as u32 - 4) as usize;
            if present[index] {
                order.remove(&mut rows, slot(index));
            } else {
                order.insert(&mut rows, slot(index), rng.next() as u32);
            }
            present[index] = !present[index];
            let probed = order.next(&mut rows, &mut rng).unwrap();
            assert!(present[probed.index()]);
            for (index, probes) in since_turn.iter_mut().enumerate().take(4) {
                *probes = if probed == slot(index) { 0 } else { *probes + 1 };
                assert!(*probes <= 4 * N, "starved");
            }
            let count = present.iter().filter(|p| **p).count();
            assert_eq!(order.len(), count);
            for at in 0..order.len() {
                assert_eq!(
                    usize::from(rows[order.at(&rows, at).unwrap().index()].order_at),
                    at + 1
                );
            }
        }
    }
}
