//! A fixed number of places for the bodies of messages.

use midge::limits::MESSAGE_BYTES;

/// `N` places, each for one body. The system provides the memory of a place only when a body is first written there.
#[derive(Debug)]
pub(super) struct Bodies<const N: usize> {
    /// The length of the body in each place, plus one; 0 = the place is free.
    lengths: [u16; N],
    bytes: [[u8; MESSAGE_BYTES]; N],
}

impl<const N: usize> Bodies<N> {
    pub(super) const EMPTY: Self = Self { lengths: [0; N], bytes: [[0; MESSAGE_BYTES]; N] };

    /// Stores a body in a free place, and returns the number of that place. Only the places from number `first` on are
    /// used; `None` = these are all taken.
    pub(super) fn store(&mut self, first: usize, body: &[u8]) -> Option<u8> {
        let place = first + self.lengths[first..].iter().position(|length| *length == 0)?;
        self.bytes[place][..body.len()].copy_from_slice(body);
        self.lengths[place] = body.len() as u16 + 1;
        Some(place as u8)
    }

    /// Whether one of the places from number `first` on is free.
    pub(super) fn has_room(&self, first: usize) -> bool {
        self.lengths[first..].contains(&0)
    }

    pub(super) fn get(&self, place: u8) -> &[u8] {
        let place = usize::from(place);
        &self.bytes[place][..usize::from(self.lengths[place]).saturating_sub(1)]
    }

    pub(super) fn free(&mut self, place: u8) {
        self.lengths[usize::from(place)] = 0;
    }
}
