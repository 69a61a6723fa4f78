//! Splits the texts of files and options into lines, words and items. The same encodings, line ends and blanks are
//! valid in all files.

use crate::sys::text::parts;

/// Turns two bytes of UTF-16 into a number.
type ByteOrder = fn([u8; 2]) -> u16;

/// The longest line of a UTF-16 text, in bytes after the conversion to UTF-8. The comment does not count.
const UTF_16_LINE_BYTES: usize = 1_024;

/// Removes the comment (`#`) of each line, and the blanks around the rest. If any text is left, calls `take` with the
/// number of the line and this text. The first line has the number 1. A line of invalid UTF-8 becomes `?`, and so does
/// a UTF-16 line that is too long.
#[inline(never)]
pub(crate) fn each_line(text: &[u8], take: &mut dyn FnMut(u32, &str)) {
    let (mut rest, utf_16) = without_mark(text);
    let mut space = [0; UTF_16_LINE_BYTES];
    let mut number = 0;
    while !rest.is_empty() {
        let (line, next) = split_line(rest, utf_16);
        let line = match utf_16 {
            Some(order) => to_utf8(line, order, &mut space),
            None => {
                let end = line.iter().position(|byte| *byte == b'#').unwrap_or(line.len());
                str::from_utf8(&line[..end]).unwrap_or("?")
            }
        };
        let line = trim(line);
        number += 1;
        if !line.is_empty() {
            take(number, line);
        }
        rest = next;
    }
    // The text may contain keys.
    wipe(&mut space);
}

/// Returns the text without its byte order mark, and the byte order if the text is UTF-16. A text without a mark counts
/// as UTF-16 if exactly one of its first two bytes is 0, because an ASCII character in UTF-16 has one byte that is 0.
fn without_mark(text: &[u8]) -> (&[u8], Option<ByteOrder>) {
    match text {
        [0xEF, 0xBB, 0xBF, rest @ ..] => (rest, None),
        [0xFF, 0xFE, rest @ ..] => (rest, Some(u16::from_le_bytes)),
        [0xFE, 0xFF, rest @ ..] => (rest, Some(u16::from_be_bytes)),
        [1..=255, 0, ..] => (text, Some(u16::from_le_bytes)),
        [0, 1..=255, ..] => (text, Some(u16::from_be_bytes)),
        _ => (text, None),
    }
}

/// Returns the first line without its end, and the rest. A line ends with LF, CR or CR LF.
fn split_line(text: &[u8], utf_16: Option<ByteOrder>) -> (&[u8], &[u8]) {
    let width = if utf_16.is_some() { 2 } else { 1 };
    let character = |at: usize| match (utf_16, text.get(at..at + width)) {
        (Some(order), Some(&[one, two])) => order([one, two]),
        (None, Some(&[byte])) => byte.into(),
        _ => 0,
    };
    let is_end = |at: &usize| matches!(character(*at), 0xA | 0xD);
    let end = (0..text.len()).step_by(width).find(is_end).unwrap_or(text.len());
    let has_both = character(end) == 0xD && character(end + width) == 0xA;
    let next = end + if has_both { 2 * width } else { width };
    (&text[..end], text.get(next..).unwrap_or_default())
}

/// Writes a UTF-16 line into `space` as UTF-8, without its comment.
fn to_utf8<'s>(line: &[u8], order: ByteOrder, space: &'s mut [u8; UTF_16_LINE_BYTES]) -> &'s str {
    let mut len = 0;
    for character in char::decode_utf16(line.as_chunks().0.iter().copied().map(order)) {
        let character = character.unwrap_or('?');
        if character == '#' {
            break;
        }
        let Some(place) = space.get_mut(len..len + character.len_utf8()) else { return "?" };
        len += character.encode_utf8(place).len();
    }
    str::from_utf8(&space[..len]).unwrap_or("?")
}

/// Overwrites secret bytes.
pub(crate) fn wipe(bytes: &mut [u8]) {
    bytes.fill(0);
    // Nothing reads the zeros. Without this line, the compiler may remove `fill`.
    core::hint::black_box(bytes);
}

/// Whether a character separates words. Invisible characters do, too, because texts copied from web pages have them.
fn is_blank(character: char) -> bool {
    character.is_whitespace() || matches!(character, '\u{200b}' | '\u{feff}')
}

#[inline(never)]
pub(crate) fn trim(text: &str) -> &str {
    text.trim_matches(is_blank)
}

/// Removes the next word from `line` and returns it. Returns an empty word if none is left.
#[inline(never)]
pub(crate) fn next_word<'a>(line: &mut &'a str) -> &'a str {
    let rest = line.trim_start_matches(is_blank);
    let (word, rest) = rest.split_at(rest.find(is_blank).unwrap_or(rest.len()));
    *line = rest;
    word
}

/// The items of a list with commas between them. One more comma may follow the last item.
pub(crate) fn items(list: &str) -> impl Iterator<Item = &str> {
    let list = trim(list);
    parts(list.trim_suffix(','), b',').map(trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(text: &[u8]) -> Vec<(u32, String)> {
        let mut lines = Vec::new();
        each_line(text, &mut |number, line| lines.push((number, line.to_string())));
        lines
    }

    #[test]
    fn lines_have_numbers_and_no_comments() {
        let expected = [(1, "a"), (4, "b"), (5, "?"), (7, "last")];
        let expected = expected.map(|(number, line)| (number, line.to_string()));
        assert_eq!(lines(b"a\n\n# x\n b # c\r\n\xff\n \t\r\nlast # \xff"), expected);
        for empty in [&b""[..], b"\n", b"\xef\xbb\xbf", b"\xff\xfe", b"\xff\xfe\n"] {
            assert_eq!(lines(empty), [], "{empty:?}");
        }
    }

    /// The text has the characters U+010A and U+0A0D. Their UTF-16 bytes include those of LF and CR, but end no line.
    #[test]
    fn utf_8_and_utf_16_are_read_with_every_line_end() {
        let text = "# Schl\u{fc}ssel \u{10a}\n\n  a b\t \n\u{a0}c\u{a0d}d  # x\n\u{1f980}";
        let expected = [(3, "a b"), (4, "c\u{a0d}d"), (5, "\u{1f980}")];
        let expected = expected.map(|(number, line)| (number, line.to_string()));
        let utf_16 = |mark: &[u8], bytes: fn(u16) -> [u8; 2], text: &str| {
            [mark, &text.encode_utf16().flat_map(bytes).collect::<Vec<_>>()].concat()
        };
        for ends in ["\n", "\r\n", "\r"] {
            let text = text.replace('\n', ends);
            for text in [&text, &format!("{text}{ends}"), &format!("{text} {ends}{ends} ")] {
                assert_eq!(lines(text.as_bytes()), expected);
                assert_eq!(lines(format!("\u{feff}{text}").as_bytes()), expected);
                assert_eq!(lines(&utf_16(b"\xff\xfe", u16::to_le_bytes, text)), expected);
                assert_eq!(lines(&utf_16(b"\xfe\xff", u16::to_be_bytes, text)), expected);
                assert_eq!(lines(&utf_16(b"", u16::to_le_bytes, text)), expected);
                assert_eq!(lines(&utf_16(b"", u16::to_be_bytes, text)), expected);
            }
        }
    }

    #[test]
    fn line_in_utf_16_becomes_a_question_mark_if_it_is_too_long() {
        let read = |line: &str| {
            let text: Vec<_> = line.encode_utf16().flat_map(u16::to_le_bytes).collect();
            lines(&text).remove(0).1
        };
        let longest = "x".repeat(UTF_16_LINE_BYTES);
        assert_eq!(read(&longest), longest);
        assert_eq!(read(&format!("{longest}x")), "?");
        assert_eq!(read(&format!("x#{longest}")), "x");
    }

    #[test]
    fn words_stand_between_blanks_of_every_kind() {
        let mut line = "  a\tb\u{fc}\u{a0}c\u{3000}\u{200b}d e\r";
        let words = [(); 7].map(|()| next_word(&mut line));
        assert_eq!(words, ["a", "b\u{fc}", "c", "d", "e", "", ""]);
        assert_eq!(trim("\u{feff}\u{a0} a b\r\n"), "a b");
        assert_eq!(trim("\t"), "");
    }

    #[test]
    fn lists_may_have_blanks_and_a_comma_at_the_end() {
        for (list, expected) in [
            ("a", &["a"][..]),
            (" a , b c\t,d,\r\n", &["a", "b c", "d"]),
            // An empty item stays in the list, so that callers can refuse it. It may come from an unset variable.
            ("a,,b", &["a", "", "b"]),
            (",a", &["", "a"]),
            (",", &[""]),
            ("", &[""]),
        ] {
            assert!(items(list).eq(expected.iter().copied()), "{list:?}");
        }
    }
}
