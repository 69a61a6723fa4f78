//! Parses numbers, and makes text printable.

use core::fmt::{self, Write as _};

use midge::Duration;

/// Parses a text of decimal digits only. A number that is too large becomes `u64::MAX`.
pub(crate) fn parse_number(text: &[u8]) -> Option<u64> {
    if text.is_empty() {
        return None;
    }
    text.iter().try_fold(0_u64, |sum, byte| {
        let digit = byte.is_ascii_digit().then(|| u64::from(byte - b'0'))?;
        Some(sum.saturating_mul(10).saturating_add(digit))
    })
}

/// Parses a time such as `2.5` or `.5`. Its unit is `unit_us` microseconds long: 1,000,000 for seconds. Returns `None`
/// if the time is longer than 366 days.
pub(crate) fn parse_decimal(text: &str, unit_us: u64) -> Option<Duration> {
    const YEAR_US: u64 = 366 * 86_400 * 1_000_000;
    let (whole, fraction) = text.split_once('.').unwrap_or((text, "0"));
    let whole = if text.starts_with('.') { 0 } else { parse_number(whole.as_bytes())? };
    let mut us = whole.saturating_mul(unit_us);
    let mut place_us = unit_us;
    // Returns `None` unless the fraction consists of digits. The parsed number is not needed.
    parse_number(fraction.as_bytes())?;
    for digit in fraction.bytes() {
        place_us /= 10;
        us = us.saturating_add(u64::from(digit - b'0') * place_us);
    }
    (us <= YEAR_US).then_some(Duration::from_micros(us))
}

/// Parses digits of this radix, without a sign.
pub(crate) fn parse_digits(text: &str, radix: u32) -> Option<u64> {
    u64::from_str_radix(text, radix).ok().filter(|_| !text.starts_with('+'))
}

/// Parses decimal digits into a narrower number.
pub(crate) fn parse_as<T: TryFrom<u64>>(text: &str) -> Option<T> {
    parse_number(text.as_bytes())?.try_into().ok()
}

/// Parses an id: sixteen hexadecimal digits.
pub(crate) fn parse_id(text: &str) -> Option<u64> {
    parse_digits(text, 16).filter(|_| text.len() == 16)
}

/// Calls `take` with each character of the text, or with `?` if the character could control a terminal.
pub(crate) fn printable(text: &str, take: &mut dyn FnMut(&str)) {
    for (at, c) in text.char_indices() {
        take(if is_printable(c) { &text[at..at + c.len_utf8()] } else { "?" });
    }
}

/// Returns `false` for control characters, for line and paragraph separators, and for marks that change the direction
/// of the text (UAX 9 section 2).
fn is_printable(c: char) -> bool {
    let marks =
        matches!(c, '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    !marks && c != '\u{61c}' && !c.is_control()
}

/// Writes a text from outside the program as a value in a log line. Unless the text is a plain word, it gets quotes.
/// Without them, the text `a state=failed` would look like the value `a` and another key.
#[derive(Debug)]
pub(crate) struct Quoted<'a>(pub(crate) &'a str);

impl fmt::Display for Quoted<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        if self.0.bytes().all(is_plain) {
            return f.write_str(self.0);
        }
        f.write_char('"')?;
        for c in self.0.chars() {
            if matches!(c, '"' | '\\') {
                f.write_char('\\')?;
            }
            f.write_char(if is_printable(c) { c } else { '?' })?;
        }
        f.write_char('"')
    }
}

/// Writes at most the first 200 bytes of a text into an error message. A line on stderr has at most 1,024 bytes, and
/// must have room for the reason of the error, which comes after the text.
#[derive(Debug)]
pub(crate) struct Excerpt<'a>(pub(crate) &'a str);

impl fmt::Display for Excerpt<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const BYTES: usize = 200;
        if self.0.len() <= BYTES {
            return f.write_str(self.0);
        }
        write!(f, "{}...", &self.0[..self.0.floor_char_boundary(BYTES)])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_is_the_beginning_of_a_long_text() {
        assert_eq!(Excerpt(&"x".repeat(200)).to_string(), "x".repeat(200));
        assert_eq!(Excerpt(&"x".repeat(201)).to_string(), "x".repeat(200) + "...");
        assert_eq!(Excerpt(&("x".to_owned() + &"ü".repeat(100))).to_string().len(), 199 + 3);
    }

    #[test]
    fn characters_that_control_a_terminal_are_replaced() {
        let text = "a\u{1b}b\u{85}c\u{2028}d\u{202e}e\u{2066}f\u{200f}g\u{61c}\u{fc}\u{200d}";
        let mut printed = String::new();
        printable(text, &mut |piece| printed.push_str(piece));
        assert_eq!(printed, "a?b?c?d?e?f?g?\u{fc}\u{200d}");
        assert_eq!(Quoted(text).to_string(), format!("\"{printed}\""));
    }

    #[test]
    fn only_digits_of_the_radix_are_parsed() {
        for (text, radix, number) in [
            ("0", 8, Some(0)),
            ("0660", 8, Some(0o660)),
            ("668", 8, None),
            ("Ff", 16, Some(255)),
            ("ffffffff", 16, Some(0xFFFF_FFFF)),
            ("", 8, None),
            ("+66", 8, None),
        ] {
            assert_eq!(parse_digits(text, radix), number, "{text}");
        }
    }

    #[test]
    fn numbers_have_only_digits_and_stop_at_the_largest_u64() {
        let largest = u64::MAX.to_string();
        for (text, number) in [
            ("0", Some(0)),
            ("007", Some(7)),
            (&largest, Some(u64::MAX)),
            ("", None),
            ("+1", None),
            ("-1", None),
            (" 1", None),
            ("1x", None),
            ("18446744073709551616", Some(u64::MAX)),
        ] {
            assert_eq!(parse_number(text.as_bytes()), number, "{text}");
        }
    }

    #[test]
    fn decimal_numbers_are_read_to_the_microsecond() {
        for (text, unit_us, us) in [
            ("0", 1_000_000, Some(0)),
            ("30", 1_000_000, Some(30_000_000)),
            ("2.5", 1_000_000, Some(2_500_000)),
            ("0.0000019", 1_000_000, Some(1)),
            ("500", 1_000, Some(500_000)),
            ("31622400", 1_000_000, Some(31_622_400_000_000)),
            ("31622401", 1_000_000, None),
            ("99999999999999999999", 1_000_000, None),
            ("", 1_000_000, None),
            (".5", 1_000_000, Some(500_000)),
            ("1.5", 60_000_000, Some(90_000_000)),
            (".", 1_000_000, None),
            ("5.", 1_000_000, None),
            ("1.x", 1_000_000, None),
            ("-1", 1_000_000, None),
            ("1e3", 1_000_000, None),
        ] {
            assert_eq!(parse_decimal(text, unit_us).map(|time| time.as_micros()), us, "{text}");
        }
    }
}
