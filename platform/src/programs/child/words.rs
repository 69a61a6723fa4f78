//! Splits a command line into words, without a shell.
//!
//! Whitespace separates words, except in quotes: `'...'` or `"..."`. Other characters are literal, even `\` and `$`.

use core::fmt;
use std::ffi::CStr;

/// The longest command line in bytes, with its null byte.
pub(crate) const COMMAND_BYTES: usize = 1_024;

/// The greatest number of words in a command line.
const WORDS: usize = 32;

/// A valid command line.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommandLine(&'static str);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandError {
    Empty,
    Quote,
    Long,
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Empty => "is no program; give the path or name of a program, then its arguments",
            Self::Quote => "has a quote that is not closed",
            Self::Long => "is longer than 1023 bytes or 32 words; put it into a script",
        })
    }
}

impl CommandLine {
    /// # Errors
    /// A [`CommandError`].
    pub(crate) fn parse(text: &'static str) -> Result<Self, CommandError> {
        match split(text, &mut [0; COMMAND_BYTES])? {
            [] => Err(CommandError::Empty),
            _ => Ok(Self(text)),
        }
    }

    /// Returns the first word. It is stored in `space`.
    pub(crate) fn program(self, space: &mut [u8; COMMAND_BYTES]) -> &CStr {
        CStr::from_bytes_until_nul(self.words(space)).unwrap_or_default()
    }

    /// Writes the words into `space`, each with a null byte at its end.
    pub(super) fn words(self, space: &mut [u8; COMMAND_BYTES]) -> &[u8] {
        // This cannot fail: `parse` has already split the same text.
        split(self.0, space).unwrap_or_default()
    }
}

fn split<'s>(text: &str, space: &'s mut [u8; COMMAND_BYTES]) -> Result<&'s [u8], CommandError> {
    if text.len() >= COMMAND_BYTES {
        return Err(CommandError::Long);
    }
    let (mut len, mut count, mut open_quote, mut in_word) = (0, 0, None, false);
    for byte in text.bytes().chain(*b" ") {
        let is_blank = open_quote.is_none() && byte.is_ascii_whitespace();
        match open_quote {
            None if is_blank && !in_word => {}
            None if matches!(byte, b'"' | b'\'') => open_quote = Some(byte),
            Some(quote) if quote == byte => open_quote = None,
            _ => {
                // A null byte replaces the blank after each word, so all words fit into `space`.
                space[len] = if is_blank { 0 } else { byte };
                len += 1;
                count += usize::from(is_blank);
            }
        }
        in_word = !is_blank;
    }
    match open_quote {
        Some(_) => Err(CommandError::Quote),
        None if count > WORDS => Err(CommandError::Long),
        None => Ok(&space[..len]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Result<Vec<String>, CommandError> {
        let mut space = [b'x'; COMMAND_BYTES];
        let words = str::from_utf8(split(text, &mut space)?).unwrap();
        Ok(words.split_terminator('\0').map(String::from).collect())
    }

    #[test]
    fn words_are_separated_by_whitespace() {
        assert_eq!(words("a").unwrap(), ["a"]);
        assert_eq!(words("  /bin/a  -b   c ").unwrap(), ["/bin/a", "-b", "c"]);
        assert_eq!(
            words("a $b \\ c|d * ~ é\tf\r\n").unwrap(),
            ["a", "$b", "\\", "c|d", "*", "~", "é", "f"]
        );
        assert_eq!(words("").unwrap(), [""; 0]);
        assert_eq!(words("   ").unwrap(), [""; 0]);
    }

    #[test]
    fn text_in_quotes_is_literal_and_open_quotes_are_refused() {
        assert_eq!(words("a 'b c' \"d 'e'\"").unwrap(), ["a", "b c", "d 'e'"]);
        assert_eq!(words("a'b c'd\"\" e").unwrap(), ["ab cd", "e"]);
        assert_eq!(words("a '' b").unwrap(), ["a", "", "b"]);
        for open in ["'", "a 'b", "a \"b'", "a 'b' '"] {
            assert_eq!(words(open), Err(CommandError::Quote), "{open}");
        }
    }

    #[test]
    fn empty_or_too_long_command_is_refused() {
        let parse = |text: String| CommandLine::parse(text.leak()).err();
        assert_eq!(parse("x".repeat(COMMAND_BYTES - 1)), None);
        assert_eq!(parse("x".repeat(COMMAND_BYTES)), Some(CommandError::Long));
        assert_eq!(parse("x ".repeat(WORDS)), None);
        assert_eq!(parse("x ".repeat(WORDS + 1)), Some(CommandError::Long));
        assert_eq!(parse("  ".into()), Some(CommandError::Empty));
        assert_eq!(parse("'".into()), Some(CommandError::Quote));
    }
}
