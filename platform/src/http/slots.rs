//! Sets and deadlines of the server's slots. Their cost hardly depends on the number of connections.

use midge::Instant;

use super::SLOTS;

const GROUP: usize = u64::BITS as usize;
const GROUPS: usize = SLOTS.div_ceil(GROUP);

/// Names a connection for [`Server::wake_slot`](super::Server::wake_slot). A later connection may get the same slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Slot(pub(crate) u16);

/// A set of slots.
#[derive(Clone, Debug)]
pub(super) struct Slots([u64; GROUPS]);

impl Slots {
    /// No slot.
    pub(super) const NONE: Self = Self([0; _]);

    /// Returns whether the slot was in the set before.
    pub(super) fn set(&mut self, slot: usize, is_in: bool) -> bool {
        let (word, bit) = (&mut self.0[slot / GROUP], 1 << (slot % GROUP));
        let was_in = *word & bit != 0;
        *word = if is_in { *word | bit } else { *word & !bit };
        was_in
    }

    pub(super) fn add_all(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word |= other);
    }

    /// The lowest slot of the set that is not below `from`.
    pub(super) fn next(&self, from: usize) -> Option<usize> {
        let mut mask = u64::MAX << (from % GROUP);
        (from / GROUP..GROUPS).find_map(|group| {
            let word = self.0[group] & core::mem::replace(&mut mask, u64::MAX);
            (word != 0).then(|| group * GROUP + word.trailing_zeros() as usize)
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.next(0).is_none()
    }
}

/// A deadline for each slot, and the earliest one of each group of slots. They are stored as the time from the deadline
/// to [`Instant::FAR_FUTURE`], so that zeroed memory has no deadlines.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Deadlines {
    earliest: [u64; GROUPS],
    each: [[u64; GROUP]; GROUPS],
}

impl Deadlines {
    pub(super) const NONE: Self = Self { earliest: [0; _], each: [[0; _]; _] };

    pub(super) fn set(&mut self, slot: usize, deadline: Instant) {
        let group = &mut self.each[slot / GROUP];
        group[slot % GROUP] = Instant::FAR_FUTURE.since(deadline).as_micros();
        self.earliest[slot / GROUP] = greatest(group).1;
    }

    /// The earliest deadline, and its slot.
    pub(super) fn first(&self) -> Option<(Instant, usize)> {
        let (group, ahead) = greatest(&self.earliest);
        (ahead > 0).then(|| {
            let deadline = Instant::from_micros(Instant::FAR_FUTURE.as_micros() - ahead);
            (deadline, group * GROUP + greatest(&self.each[group]).0)
        })
    }
}

/// The position and the value of the greatest number.
fn greatest(numbers: &[u64]) -> (usize, u64) {
    numbers.iter().copied().enumerate().max_by_key(|(_, number)| *number).unwrap_or_default()
}
