//! Tables for people. Each row is written before the later ones are known, so the columns begin at fixed places.

use crate::http::TextBuffer;
use crate::sys::text;

#[derive(Debug)]
pub(super) struct Row<'p, 'a> {
    out: &'p mut TextBuffer<'a>,
    start: usize,
    /// All columns but the first begin this many characters further to the right.
    shift: usize,
}

impl<'p, 'a> Row<'p, 'a> {
    pub(super) fn begin(out: &'p mut TextBuffer<'a>) -> Self {
        Self::shifted(out, 0)
    }

    /// Begins a row whose first column is wider by `shift` characters.
    pub(super) fn shifted(out: &'p mut TextBuffer<'a>, shift: usize) -> Self {
        let start = out.len();
        Self { out, start, shift }
    }

    /// Adds spaces up to the column that begins after `column` characters, and returns the buffer for its value.
    /// Between two values, there is at least one space.
    pub(super) fn at(&mut self, column: usize) -> &mut TextBuffer<'a> {
        // The width is in characters. In UTF-8, a byte that begins with the bits `10` does not begin a character.
        let row = &self.out.written()[self.start..];
        let width = row.iter().filter(|&&byte| byte & 0xc0 != 0x80).count();
        let least = usize::from(width > 0);
        let column = if column > 0 { column + self.shift } else { 0 };
        self.out.spaces(column.saturating_sub(width).max(least));
        self.out
    }

    pub(super) fn end(self) {
        self.out.push(b"\n");
    }
}

pub(super) fn write_titles(mut row: Row<'_, '_>, titles: &[(usize, &str)]) {
    for (column, title) in titles {
        row.at(*column).push(title.as_bytes());
    }
    row.end();
}

/// Writes a text that another node may have chosen, such as its name. Each character that could control a terminal
/// becomes `?`.
pub(super) fn printable(out: &mut TextBuffer<'_>, text: &str) {
    text::printable(text, &mut |piece| out.push(piece.as_bytes()));
}
