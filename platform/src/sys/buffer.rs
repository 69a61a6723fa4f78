//! Text in a buffer of fixed size.

use core::fmt;

use serde::Serialize;

/// A text that is being written. When a part does not fit, the buffer drops that part and all later ones, until
/// `keep` is called.
#[derive(Debug)]
pub struct TextBuffer<'a> {
    bytes: &'a mut [u8],
    len: usize,
    overfull: bool,
}

impl<'a> TextBuffer<'a> {
    /// Makes an empty text in these bytes.
    pub fn new(bytes: &'a mut [u8]) -> Self {
        Self { bytes, len: 0, overfull: false }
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

    /// If some text did not fit, cuts the text back to `len`. Returns whether all text fitted.
    pub(crate) fn keep(&mut self, len: usize) -> bool {
        if self.overfull {
            self.len = len;
        }
        !core::mem::take(&mut self.overfull)
    }

    /// Removes the last bytes.
    pub(crate) fn take_back(&mut self, count: usize) {
        self.len = self.len.saturating_sub(count);
    }

    /// Appends a value as JSON.
    pub(crate) fn json(&mut self, value: &impl Serialize) {
        let written = serde_json_core::to_slice(value, self.free_space());
        self.advance(written.ok());
    }

    /// Appends the fields and the closing brace of a struct to an object that is still open.
    pub(crate) fn json_fields(&mut self, fields: &impl Serialize) {
        let start = self.len;
        self.json(fields);
        if let Some(brace) = self.bytes.get_mut(start) {
            *brace = b',';
        }
    }

    #[inline(never)]
    fn free_space(&mut self) -> &mut [u8] {
        if self.overfull { &mut [] } else { &mut self.bytes[self.len..] }
    }

    #[inline(never)]
    fn advance(&mut self, count: Option<usize>) {
        self.len += count.unwrap_or(0);
        self.overfull |= count.is_none();
    }

    /// Appends a formatted value.
    pub fn display(&mut self, value: &dyn fmt::Display) {
        // Neither the buffer nor any `Display` of midge returns an error.
        let _ = fmt::write(self, format_args!("{value}"));
    }
}

impl fmt::Write for TextBuffer<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.push(text.as_bytes());
        Ok(())
    }
}
