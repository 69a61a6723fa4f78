//! Figures: sizes and budgets by name. Reads them from files, and formats them.

use std::collections::BTreeMap;

use crate::Result;

/// Values by name. Each value is a number of bytes, or a count.
pub(crate) type Figures = BTreeMap<String, u64>;

pub(crate) fn read(path: &str) -> Result<Figures> {
    let text = std::fs::read_to_string(path).map_err(|e| format!("{path}: {e}"))?;
    parse(&text).map_err(|e| format!("{path}: {e}"))
}

/// Reads lines of `key = number`. A number may have `_` between its digits, and `#` starts a
/// comment.
pub(crate) fn parse(text: &str) -> Result<Figures> {
    let mut figures = Figures::new();
    for (at, line) in text.lines().enumerate() {
        let line = line.split('#').next().unwrap_or_default().trim();
        if line.is_empty() {
            continue;
        }
        let (key, value) =
            line.split_once('=').ok_or(format!("line {}: not `key = bytes`", at + 1))?;
        let (key, value) = (key.trim(), value.trim().replace('_', ""));
        let value = value.parse().map_err(|_| format!("line {}: not a number", at + 1))?;
        if figures.insert(key.to_string(), value).is_some() {
            return Err(format!("line {}: {key} is there twice", at + 1));
        }
    }
    Ok(figures)
}

/// Formats a number with groups of three digits: 98,304.
pub(crate) fn grouped(value: u64) -> String {
    let digits = value.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_names_the_number_of_the_invalid_line() {
        assert_eq!(parse("a = 1\nb"), Err("line 2: not `key = bytes`".into()));
        assert_eq!(parse("a = many"), Err("line 1: not a number".into()));
        assert_eq!(parse("a = 1\na = 2"), Err("line 2: a is there twice".into()));
    }

    #[test]
    fn digits_are_in_groups_of_three() {
        let texts = [0, 999, 1_000, 98_304, 1_234_567].map(grouped);
        assert_eq!(texts, ["0", "999", "1,000", "98,304", "1,234,567"]);
    }
}
