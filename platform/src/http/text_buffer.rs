//! Text in a buffer of fixed size.

use core::fmt::{self, NumBuffer};

/// A text that is being written. When a part does not fit, the buffer drops that part and all later ones, until
/// [`keep`](Self::keep) or [`clear`](Self::clear) is called.
#[derive(Debug)]
pub struct TextBuffer<'a> {
    bytes: &'a mut [u8],
    len: usize,
    overfull: bool,
}

/// A length to which [`TextBuffer::keep`] can cut the text.
#[derive(Clone, Copy, Debug)]
pub struct Mark(usize);

impl<'a> TextBuffer<'a> {
    /// Makes an empty text in these bytes.
    pub fn new(bytes: &'a mut [u8]) -> Self {
        Self { bytes, len: 0, overfull: false }
    }

    /// Empties the buffer.
    pub fn clear(&mut self) {
        self.len = 0;
        self.overfull = false;
    }

    /// The length of the text in bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether there is no text.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Whether some text did not fit.
    pub fn is_overfull(&self) -> bool {
        self.overfull
    }

    /// The text.
    #[inline(never)]
    pub fn written(&self) -> &[u8] {
        &self.bytes[..self.len]
    }

    /// Appends all of `bytes`, or nothing.
    #[inline(never)]
    pub fn push(&mut self, bytes: &[u8]) {
        match self.bytes.get_mut(self.len..self.len + bytes.len()) {
            Some(space) if !self.overfull => {
                space.copy_from_slice(bytes);
                self.len += bytes.len();
            }
            _ => self.overfull = true,
        }
    }

    /// Replaces each word that may contain a key.
    pub(super) fn hide_keys(&mut self) {
        self.len = crate::sys::redact::hide_keys(&mut self.bytes[..self.len]);
    }

    /// Appends a number in decimal.
    #[inline(never)]
    pub fn number(&mut self, number: u64) {
        self.push(number.format_into(&mut NumBuffer::new()).as_bytes());
    }

    /// Appends the lowest `digits` hexadecimal digits of a number, in lower case.
    #[inline(never)]
    pub fn hex(&mut self, number: u64, digits: u32) {
        for digit in (0..digits).rev() {
            let nibble = (number >> (4 * digit)) & 15;
            self.push(&[b"0123456789abcdef"[nibble as usize]]);
        }
    }

    /// Appends a formatted value.
    pub fn display(&mut self, value: &dyn fmt::Display) {
        // Neither the buffer nor any `Display` of midge returns an error.
        let _ = fmt::write(self, format_args!("{value}"));
    }

    /// Appends spaces.
    pub fn spaces(&mut self, count: usize) {
        for _ in 0..count {
            self.push(b" ");
        }
    }

    /// The present length.
    pub fn mark(&self) -> Mark {
        Mark(self.len)
    }

    /// If some text did not fit, cuts the text back to `mark`. Returns whether all text fitted.
    pub fn keep(&mut self, mark: Mark) -> bool {
        if self.overfull {
            self.len = mark.0;
            self.overfull = false;
            return false;
        }
        true
    }
}

impl fmt::Write for TextBuffer<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.push(text.as_bytes());
        Ok(())
    }
}
