//! Splits the texts of files and options into lines, words and items. The same encodings, line ends and blanks are
//! valid in all files.

use zeroize::Zeroize;

/// The longest text that midge reads has 64 KiB. Two bytes of UTF-16 become three at most in UTF-8.
const DECODED_BYTES: usize = 96 * 1_024;

/// Removes the comment (`#`) of each line, and the blanks around the rest. If any text is left, calls `take` with the
/// number of the line, from 1 on, and this text. A line ends with LF, CR or CR LF.
///
/// The text is UTF-8, unless it begins with a byte order mark of UTF-16. A line of invalid UTF-8 becomes `?`.
pub(crate) fn each_line(text: &[u8], take: &mut dyn FnMut(u32, &str)) {
    match text {
        [0xFF, 0xFE, ..] => each_line_of_utf_16(text, u16::from_le_bytes, take),
        [0xFE, 0xFF, ..] => each_line_of_utf_16(text, u16::from_be_bytes, take),
        _ => each_line_of_utf_8(text, take),
    }
}

/// This function is not inlined, so that only such texts need its stack.
#[inline(never)]
fn each_line_of_utf_16(text: &[u8], order: fn([u8; 2]) -> u16, take: &mut dyn FnMut(u32, &str)) {
    let mut decoded = heapless::Vec::<u8, DECODED_BYTES>::new();
    for character in char::decode_utf16(text.as_chunks().0.iter().copied().map(order)) {
        let _ =
            decoded.extend_from_slice(character.unwrap_or('?').encode_utf8(&mut [0; 4]).as_bytes());
    }
    each_line_of_utf_8(&decoded, take);
    // The text may contain keys.
    decoded.as_mut_slice().zeroize();
}

fn each_line_of_utf_8(mut text: &[u8], take: &mut dyn FnMut(u32, &str)) {
    let mut number = 0;
    while !text.is_empty() {
        let end = text.iter().position(|byte| matches!(byte, b'\n' | b'\r'));
        let (line, rest) = text.split_at(end.unwrap_or(text.len()));
        let line = line.split(|byte| *byte == b'#').next().unwrap_or_default();
        // A byte order mark counts as a blank.
        let line = trim(str::from_utf8(line).unwrap_or("?"));
        number += 1;
        if !line.is_empty() {
            take(number, line);
        }
        text = rest.strip_prefix(b"\r\n").or(rest.get(1..)).unwrap_or_default();
    }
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
    list.trim_suffix(',').split(',').map(trim)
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
            }
        }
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
