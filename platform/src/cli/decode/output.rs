//! Writes decoded datagrams as text or as JSON. The text has one line for each datagram, section and row. The JSON has
//! one line for each datagram.

use core::fmt::{Display, Write};

use midge::wire::Token;

use crate::cli::Failure;
use crate::http::{TextBuffer, json};
use crate::sys::text::Quoted;

/// The size of the output buffer, in bytes. Any section or row fits into half of the buffer.
pub(super) const BYTES: usize = 4096;

pub(super) type Sink<'a> = dyn FnMut(&[u8]) -> Result<(), Failure> + 'a;

/// The JSON before the first object of each level: datagrams (level 0), sections (1) and rows (2).
const LISTS: [&[u8]; 3] = [b"", b",\"sections\":[", b",\"rows\":["];

pub(super) struct Output<'a> {
    text: TextBuffer<'a>,
    sink: &'a mut Sink<'a>,
    json: bool,
    /// How many levels are open: 1 in a datagram, 2 in one of its sections, 3 in a row.
    open_levels: usize,
    /// Whether the JSON list of each level has begun.
    listed: [bool; 3],
    /// Whether the next field is the first one of its line or object.
    first: bool,
    outcome: Result<(), Failure>,
}

impl<'a> Output<'a> {
    pub(super) fn new(space: &'a mut [u8; BYTES], json: bool, sink: &'a mut Sink<'a>) -> Self {
        Self {
            text: TextBuffer::new(space),
            sink,
            json,
            open_levels: 0,
            listed: [false; 3],
            first: true,
            outcome: Ok(()),
        }
    }

    /// Writes the buffer to the sink. After an error, writes nothing more, and returns the same error again.
    #[inline(never)]
    fn flush(&mut self) -> Result<(), Failure> {
        if self.outcome.is_ok() {
            self.outcome = (self.sink)(self.text.written());
        }
        self.text.clear();
        self.outcome
    }

    /// Begins a datagram (level 0), a section (1) or a row (2): a new line of text, or a JSON object.
    #[inline(never)]
    pub(super) fn begin(&mut self, level: usize) {
        self.end(level);
        if self.text.len() > BYTES / 2 {
            // If this fails, `finish` returns the error.
            let _ = self.flush();
        }
        if self.json {
            let list_has_begun = core::mem::replace(&mut self.listed[level], level > 0);
            self.text.push(if list_has_begun { b"," } else { LISTS[level] });
            self.text.push(b"{");
        } else {
            // If the line of the outer level is still open, it ends here.
            self.text.push(if self.open_levels > 0 { b"\n" } else { b"" });
            self.text.spaces(2 * level);
        }
        self.open_levels = level + 1;
        self.first = true;
    }

    /// Ends the datagram, and writes it at once. In a live capture, the next datagram may come much later.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
        self.end(0);
        self.flush()
    }

    /// Ends this level and all levels inside.
    #[inline(never)]
    fn end(&mut self, level: usize) {
        while self.open_levels > level {
            self.open_levels -= 1;
            if !self.json {
                // In text, one line break ends all levels.
                self.open_levels = 0;
            } else {
                if self.listed.get_mut(self.open_levels + 1).is_some_and(core::mem::take) {
                    self.text.push(b"]");
                }
                self.text.push(b"}");
            }
            if self.open_levels == 0 {
                self.text.push(b"\n");
            }
        }
    }

    #[inline(never)]
    fn key(&mut self, key: &str) -> &mut TextBuffer<'a> {
        let before: &[u8] = match (self.first, self.json) {
            (true, _) => b"",
            (false, true) => b",",
            (false, false) => b", ",
        };
        self.first = false;
        self.text.push(before);
        if self.json {
            json::string(&mut self.text, key);
            self.text.push(b":");
        } else {
            self.text.push(key.as_bytes());
            self.text.push(b" ");
        }
        &mut self.text
    }

    pub(super) fn number(&mut self, key: &str, value: u64) {
        self.key(key).number(value);
    }

    /// Writes a text that midge itself has chosen. The text output shows it without quotes.
    pub(super) fn text(&mut self, key: &str, value: &str) {
        self.display(key, &value);
    }

    /// Writes a text that another node has chosen, such as its name. In the text output, quotes show where it ends.
    pub(super) fn quoted(&mut self, key: &str, value: &str) {
        if self.json {
            self.text(key, value);
        } else {
            self.display(key, &Quoted(value));
        }
    }

    pub(super) fn hex(&mut self, key: &str, value: u64, digits: u32) {
        let quote: &[u8] = if self.json { b"\"" } else { b"" };
        let text = self.key(key);
        text.push(quote);
        text.hex(value, digits);
        text.push(quote);
    }

    pub(super) fn token(&mut self, key: &str, Token(token): Token) {
        self.hex(key, u64::from(u32::from_be_bytes(token)), 8);
    }

    #[inline(never)]
    pub(super) fn display(&mut self, key: &str, value: &dyn Display) {
        let json = self.json;
        let text = self.key(key);
        if json {
            json::display(text, value);
        } else {
            // This cannot fail: the buffer returns no errors, and neither do the values.
            let _ = write!(text, "{value}");
        }
    }

    /// Writes nothing if the flag is not set.
    pub(super) fn flag(&mut self, key: &str, is_set: bool) {
        if is_set {
            let yes: &[u8] = if self.json { b"true" } else { b"yes" };
            self.key(key).push(yes);
        }
    }
}
