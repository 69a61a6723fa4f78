//! Puts a datagram together.

use core::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::Serialize;

use super::kind::bit_of;
use crate::limits::MTU_BYTES;

/// The longest body whose length has one byte.
const SHORT_BODY_BYTES: usize = 127;

const _: () = assert!(MTU_BYTES < 1 << 14, "the length of a section has at most two bytes");

/// Encodes values into a buffer. A value that does not fit leaves nothing behind.
#[derive(Debug)]
pub struct Builder<'a> {
    buffer: &'a mut [u8],
    /// While a value is written, this goes on counting beyond the end of the buffer.
    used: usize,
    /// The bytes from here on stay free for the seal, and for the second byte of a section's length.
    end: usize,
    /// The types of the written sections, as bits.
    kinds: u64,
}

impl<'a> Builder<'a> {
    /// Creates a builder that uses at most [`MTU_BYTES`] of the buffer.
    pub fn new(buffer: &'a mut [u8]) -> Self {
        Self::with_reserve(buffer, 0)
    }

    /// Like [`new`](Self::new), but the last `reserved` bytes stay free.
    pub(crate) fn with_reserve(buffer: &'a mut [u8], reserved: usize) -> Self {
        let end = buffer.len().min(MTU_BYTES).saturating_sub(reserved);
        Self { buffer, used: 0, end, kinds: 0 }
    }

    /// The length of a value's encoding.
    pub(super) fn measure(value: &impl Serialize) -> usize {
        let mut builder = Builder::new(&mut []);
        builder.write(value);
        builder.used
    }

    /// The whole buffer, and the number of written bytes.
    pub(crate) fn buffer_and_len(&mut self) -> (&mut [u8], usize) {
        (self.buffer, self.used)
    }

    /// Removes all written bytes.
    pub fn clear(&mut self) {
        (self.used, self.kinds) = (0, 0);
    }

    /// Whether the datagram has a section of this type. The type must be below 64.
    pub(crate) const fn has(&self, kind: u8) -> bool {
        self.has_any(bit_of(kind))
    }

    /// Whether the datagram has a section of one of these types. Each type has its [bit](bit_of).
    pub(super) const fn has_any(&self, kinds: u64) -> bool {
        self.kinds & kinds != 0
    }

    /// The number of written bytes.
    pub fn len(&self) -> usize {
        self.used
    }

    /// Whether nothing is written.
    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// The number of bytes that still fit into the datagram, or into the open section.
    pub fn room(&self) -> usize {
        self.end.saturating_sub(self.used)
    }

    /// The written bytes.
    pub fn bytes(&self) -> &[u8] {
        self.buffer.get(..self.used).unwrap_or_default()
    }

    /// Replaces written bytes from the position `at` on.
    pub(crate) fn patch(&mut self, at: usize, bytes: &[u8]) {
        if let Some(place) = self.buffer.get_mut(at..at + bytes.len()) {
            place.copy_from_slice(bytes);
        }
    }

    /// Appends a value. Returns `false` and appends nothing if there is no room.
    pub fn push(&mut self, value: &(impl Serialize + ?Sized)) -> bool {
        let start = self.used;
        self.write(value);
        self.keep_if_it_fits(start)
    }

    /// Appends bytes without their length. Returns `false` and appends nothing if there is no room.
    pub fn put_bytes(&mut self, bytes: &[u8]) -> bool {
        let start = self.used;
        let Ok(()) = self.try_extend(bytes);
        self.keep_if_it_fits(start)
    }

    /// Appends a section with this body. Returns `false` and appends nothing if there is no room.
    pub fn push_section(&mut self, kind: u8, body: &(impl Serialize + ?Sized)) -> bool {
        self.section(kind, |builder| builder.push(body))
    }

    /// Appends a section with what `body` appends. Returns `false` and appends nothing if `body` returns `false`, or if
    /// there is no room.
    pub fn section(&mut self, kind: u8, body: impl FnOnce(&mut Self) -> bool) -> bool {
        let (start, end) = (self.used, self.end);
        self.open_section(kind);
        let is_wanted = body(self);
        self.close_section(start, end, is_wanted)
    }

    fn open_section(&mut self, kind: u8) {
        let Ok(()) = self.try_extend(&[kind, 0]);
        self.end -= usize::from(self.room() > SHORT_BODY_BYTES);
    }

    /// Writes the length of the section that begins at `start`. If that needs two bytes, the body moves by one.
    fn close_section(&mut self, start: usize, end: usize, is_wanted: bool) -> bool {
        let is_kept = is_wanted && self.used <= self.end;
        self.end = end;
        if !is_kept {
            self.used = start;
            return false;
        }
        let length = self.used - start - 2;
        self.kinds |= bit_of(self.buffer[start]);
        if length > SHORT_BODY_BYTES {
            // `copy_within` would add 1.5 kB to firmware.
            for at in (start + 2..self.used).rev() {
                self.buffer[at + 1] = self.buffer[at];
            }
        }
        self.used = start + 1;
        self.write(&(length as u32));
        self.used += length;
        true
    }

    fn write(&mut self, value: &(impl Serialize + ?Sized)) {
        // Writing a byte never fails, and no type of the core has errors of its own.
        let _ = postcard::serialize_with_flavor(value, self);
    }

    fn keep_if_it_fits(&mut self, start: usize) -> bool {
        let fits = self.used <= self.end;
        if !fits {
            self.used = start;
        }
        fits
    }
}

/// The only output of postcard in the core. It drops what does not fit, so a value needs one check, not one per field.
impl Flavor for Builder<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        if let Some(place) = self.buffer.get_mut(self.used) {
            *place = byte;
        }
        self.used += 1;
        Ok(())
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.patch(self.used, bytes);
        self.used += bytes.len();
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}
