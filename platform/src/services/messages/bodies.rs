//! A fixed number of places for the bodies of messages.

use midge::limits::MESSAGE_BYTES;

/// `N` places, each for one body. The system provides the memory of a place only when a body is first written there.
#[derive(Debug)]
pub(super) struct Bodies<const N: usize>([Place; N]);

#[derive(Debug)]
#[repr(C)]
struct Place {
    /// The length of the body, plus one; 0 = the place is free.
    length: u16,
    bytes: [u8; MESSAGE_BYTES],
}

impl<const N: usize> Bodies<N> {
    pub(super) const EMPTY: Self = Self([const { Place { length: 0, bytes: [0; _] } }; N]);

    /// Stores a body in a free place, and returns the number of that place. Only the places from number `first` on are
    /// used; `None` = these are all taken.
    pub(super) fn store(&mut self, first: usize, body: &[u8]) -> Option<u8> {
        let at = self.free_place(first)?;
        self.0[at].bytes[..body.len()].copy_from_slice(body);
        self.0[at].length = body.len() as u16 + 1;
        Some(at as u8)
    }

    /// Whether one of the places from number `first` on is free.
    pub(super) fn has_room(&self, first: usize) -> bool {
        self.free_place(first).is_some()
    }

    fn free_place(&self, first: usize) -> Option<usize> {
        (first..N).find(|at| self.0[*at].length == 0)
    }

    pub(super) fn get(&self, place: u8) -> &[u8] {
        let Place { length, bytes } = &self.0[usize::from(place)];
        &bytes[..usize::from(*length).saturating_sub(1)]
    }

    pub(super) fn free(&mut self, place: u8) {
        self.0[usize::from(place)].length = 0;
    }
}
