//! Templates for answers, as JSON or as text for people.

use core::fmt::{self, Write as _};

use super::json;
use super::text_buffer::TextBuffer;
use crate::sys::text::{cut, printable};

/// The values for the placeholders in a template. A placeholder is a sign and a letter: `#a` is the first number, `#b`
/// the second one.
#[derive(Clone, Copy)]
pub struct Values<'a> {
    /// `#a` is a number. `~a` is a number too, but shows 0 as `null` in JSON, and as `-` in text. `?a` is `false` for
    /// 0, and `true` for other numbers. Numbers must be below 2^53, because many JSON parsers round greater ones.
    pub numbers: &'a [u64],
    /// `$a` is a string in JSON. In text, a question mark replaces each unprintable character, because the string may
    /// come from another host.
    pub texts: &'a [&'a str],
    /// `!a` is written by this function. Its arguments are the buffer, the letter, and whether to write JSON.
    pub write: &'a dyn Fn(&mut TextBuffer<'_>, u8, bool),
}

impl Values<'_> {
    /// No values.
    pub const NONE: Self = Self { numbers: &[], texts: &[], write: &|_, _, _| {} };
}

/// Appends a template, with values in place of its placeholders. Each `#`, `~`, `?`, `$` and `!` in a template begins a
/// placeholder. So the template must be a constant, and text from elsewhere must be a value.
#[inline(never)]
pub fn fill(out: &mut TextBuffer<'_>, in_json: bool, template: &str, values: &Values<'_>) {
    let mut rest = template.as_bytes();
    while let Some(at) = rest.iter().position(|byte| b"#~?$!".contains(byte)) {
        out.push(&rest[..at]);
        let (kind, letter) = (rest[at], rest[at + 1]);
        let index = usize::from(letter - b'a');
        match kind {
            b'!' => (values.write)(out, letter, in_json),
            b'$' => show(out, in_json, &values.texts[index]),
            _ => match (kind, values.numbers[index]) {
                (b'?', flag) => out.push(if flag != 0 { b"true" } else { b"false" }),
                (b'~', 0) => none(out, in_json),
                (_, number) => out.number(number),
            },
        }
        rest = &rest[at + 2..];
    }
    out.push(rest);
}

/// Like [`fill`], with two templates: the one before the `|` is for text, the one after it for JSON.
#[inline(never)]
pub fn fill_form(out: &mut TextBuffer<'_>, in_json: bool, templates: &str, values: &Values<'_>) {
    let (text, json) = cut(templates, b'|').unwrap_or_default();
    fill(out, in_json, if in_json { json } else { text }, values);
}

/// Appends the sign for a missing value.
pub fn none(out: &mut TextBuffer<'_>, in_json: bool) {
    out.push(if in_json { b"null" } else { b"-" });
}

/// Appends a formatted value: as a JSON string, or as printable characters.
#[inline(never)]
pub fn show(out: &mut TextBuffer<'_>, in_json: bool, value: &dyn fmt::Display) {
    if in_json {
        return json::display(out, value);
    }
    // This never fails: the buffer drops what does not fit.
    let _ = write!(Printable(out), "{value}");
}

/// Writes `?` in place of each character that could control a terminal.
struct Printable<'p, 'a>(&'p mut TextBuffer<'a>);

impl fmt::Write for Printable<'_, '_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        printable(text, &mut |piece| self.0.push(piece.as_bytes()));
        Ok(())
    }
}
