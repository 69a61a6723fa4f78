//! Splits a command line into words, without a shell.
//!
//! Whitespace separates words, except in quotes: `'...'` or `"..."`. Other characters are literal, even `\` and `$`.

use core::fmt;
use std::ffi::{CStr, c_char};

/// The longest command line in bytes, with its null byte.
pub(crate) const COMMAND_BYTES: usize = 1_024;

/// The greatest number of words in a command line.
pub(super) const WORDS: usize = 32;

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
        match split(text, &mut [0; COMMAND_BYTES], &mut [0; WORDS])? {
            0 => Err(CommandError::Empty),
            _ => Ok(Self(text)),
        }
    }

    /// Returns the first word. It is stored in `space`.
    pub(crate) fn program(self, space: &mut [u8; COMMAND_BYTES]) -> &CStr {
        // This cannot fail: `parse` has already split the same text.
        let _ = split(self.0, space, &mut [0; WORDS]);
        CStr::from_bytes_until_nul(space).unwrap_or_default()
    }

    /// Writes the words into `space`, each with a null byte at its end. Stores pointers to them in `words`.
    pub(super) fn split(self, space: &mut [u8; COMMAND_BYTES], words: &mut [*const c_char]) {
        let mut starts = [0; WORDS];
        // This cannot fail: `parse` has already split the same text.
        let count = split(self.0, space, &mut starts).unwrap_or(0);
        for (word, start) in words.iter_mut().zip(&starts[..count]) {
            *word = space[*start..].as_ptr().cast();
        }
    }
}

/// Writes the words into `space`, each with a null byte at its end. Stores in `starts` where each word begins, and
/// returns the number of words.
#[inline(never)]
fn split(
    text: &str,
    space: &mut [u8; COMMAND_BYTES],
    starts: &mut [usize; WORDS],
) -> Result<usize, CommandError> {
    let text = text.as_bytes();
    // `quote` is the open quote; 0 = none.
    let (mut len, mut count, mut quote, mut in_word) = (0, 0, 0, false);
    if text.len() >= COMMAND_BYTES {
        return Err(CommandError::Long);
    }
    for at in 0..=text.len() {
        let byte = *text.get(at).unwrap_or(&b' ');
        if quote == 0 && byte.is_ascii_whitespace() && !in_word {
            continue;
        }
        if !in_word {
            *starts.get_mut(count).ok_or(CommandError::Long)? = len;
            count += 1;
            in_word = true;
        }
        if byte == quote {
            quote = 0;
        } else if quote == 0 && (byte == b'"' || byte == b'\'') {
            quote = byte;
        } else {
            in_word = quote != 0 || !byte.is_ascii_whitespace();
            // A null byte replaces the separator after each word, so all words fit into `space`.
            space[len] = if in_word { byte } else { 0 };
            len += 1;
        }
    }
    if quote == 0 { Ok(count) } else { Err(CommandError::Quote) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Result<Vec<String>, CommandError> {
        let (mut space, mut starts) = ([b'x'; COMMAND_BYTES], [0; WORDS]);
        let count = split(text, &mut space, &mut starts)?;
        let word = |start: &usize| {
            let bytes = space[*start..].split(|byte| *byte == 0).next().unwrap();
            String::from_utf8(bytes.into()).unwrap()
        };
        Ok(starts[..count].iter().map(word).collect())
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
