//! Texts for people, packed to half their length at compile time: each frequent fragment becomes one byte.

use core::slice;

use midge::words::line;

use crate::http::TextBuffer;

/// Frequent fragments of the help. The longer ones come first, because [`pack_next`] takes the first one that matches.
#[rustfmt::skip]
const FRAGMENTS: [&str; 128] = [
    "example: midge ", "; defaul", "is node ", "addres", "agent ", "member", "midge ", "print ",
    " the ", ", or ", "10.0.", "defau", "only ", "statu", "that ", "voter", "CMD ", "and ", "fail",
    "how ", "its ", "join", "lead", "not ", "one ", "ound", "out ", "se_m", "the ", "with", " --",
    " th", "SIG", "TER", "aga", "an ", "as ", "at ", "ce ", "ch ", "com", "en ", "ent", "er ",
    "es ", "for", "idg", "in ", "is ", "it ", "lea", "man", "nam", "nod", "ock", "of ", "one",
    "or ", "oth", "run", "s, ", "se ", "st ", "to ", "ts ", "vot", "  ", ", ", "--", ". ", "0 ",
    "0.", "00", ": ", "; ", "Th", "a ", "ag", "al", "am", "an", "ar", "as", "at", "be", "ce", "ch",
    "cl", "d ", "e ", "ec", "ed", "el", "em", "er", "et", "ev", "ex", "ft", "g ", "il", "in", "ir",
    "l ", "le", "li", "ma", "mo", "ne", "o ", "om", "on", "oo", "op", "or", "ou", "ow", "p ", "pr",
    "ra", "re", "s ", "se", "st", "t ", "th", "wh", "y ",
];

/// The fragments as the program stores them: one on each line. A table of strings would take more space.
const LINES: &str = {
    const BYTES: usize = joined::<0>().1;
    match str::from_utf8(&joined::<BYTES>().0) {
        Ok(lines) => lines,
        Err(_) => panic!("the fragments are not UTF-8"),
    }
};

/// Returns the bytes of [`LINES`], and how many there are. `N` must be this count. To get it, call `joined::<0>()`,
/// which only counts.
const fn joined<const N: usize>() -> ([u8; N], usize) {
    let (mut lines, mut len, mut number) = ([0; N], 0, 0);
    while number < FRAGMENTS.len() {
        let fragment = FRAGMENTS[number].as_bytes();
        let mut at = 0;
        while at <= fragment.len() {
            if len < N {
                lines[len] = if at < fragment.len() { fragment[at] } else { b'\n' };
            }
            (at, len) = (at + 1, len + 1);
        }
        number += 1;
    }
    (lines, len)
}

/// A packed text. A byte below 128 is an ASCII character. Any other byte is 128 plus the index of a fragment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packed(pub(super) &'static [u8]);

/// The greatest length of a text before it is packed.
pub(super) const TEXT_BYTES: usize = 1_024;

impl Packed {
    pub(super) fn unpack(self, space: &mut [u8; TEXT_BYTES]) -> &str {
        let mut text = TextBuffer::new(space);
        for byte in self.0 {
            text.push(match byte.checked_sub(128) {
                Some(number) => line(LINES, number.into()).as_bytes(),
                None => slice::from_ref(byte),
            });
        }
        let len = text.len();
        str::from_utf8(&space[..len]).unwrap_or_default()
    }
}

/// Packs a text at compile time. This is a macro, because a function cannot return an array whose length depends on the
/// text.
macro_rules! text {
    ($text:expr $(,)?) => {{
        const PACKED: ([u8; $crate::cli::packed::TEXT_BYTES], usize) =
            $crate::cli::packed::pack($text);
        // Only this copy becomes a part of the program.
        const BYTES: [u8; PACKED.1] = *PACKED.0.first_chunk().unwrap();
        $crate::cli::packed::Packed(&BYTES)
    }};
}
pub(super) use text;

/// Returns a buffer that begins with the packed text, and the length of that text.
pub(super) const fn pack(text: &str) -> ([u8; TEXT_BYTES], usize) {
    assert!(text.len() <= TEXT_BYTES, "the text is too long to be unpacked");
    let text = text.as_bytes();
    let (mut packed, mut len, mut at) = ([0; TEXT_BYTES], 0, 0);
    while at < text.len() {
        let (byte, taken) = pack_next(text, at);
        packed[len] = byte;
        (at, len) = (at + taken, len + 1);
    }
    (packed, len)
}

/// Marks the end of a chain in [`CHAINS`].
const NONE: u8 = u8::MAX;

/// Each chain links the fragments that begin with the same character. For each character, the first array has the first
/// fragment of the chain. For each fragment, the second array has the next one in the chain. Without the chains,
/// [`pack_next`] would try all fragments, and slow the compiler down.
const CHAINS: ([u8; 128], [u8; FRAGMENTS.len()]) = {
    let (mut first, mut next) = ([NONE; 128], [NONE; FRAGMENTS.len()]);
    let mut number = FRAGMENTS.len();
    while number > 0 {
        number -= 1;
        let begins = FRAGMENTS[number].as_bytes()[0] as usize;
        next[number] = first[begins];
        first[begins] = number as u8;
    }
    (first, next)
};

/// The byte that replaces the text at `at`, and how many bytes of the text it replaces.
const fn pack_next(text: &[u8], at: usize) -> (u8, usize) {
    assert!(text[at].is_ascii(), "only ASCII characters can be packed");
    let mut number = CHAINS.0[text[at] as usize];
    while number != NONE {
        let fragment = FRAGMENTS[number as usize].as_bytes();
        let mut same = 0;
        while same < fragment.len() && at + same < text.len() && text[at + same] == fragment[same] {
            same += 1;
        }
        if same == fragment.len() {
            return (128 + number, same);
        }
        number = CHAINS.1[number as usize];
    }
    (text[at], 1)
}

#[cfg(test)]
mod tests {
    use super::TEXT_BYTES;

    #[test]
    fn unpacked_text_is_the_original() {
        let packed = text!("example: midge agent\n  --json   as JSON ~\n");
        let text = packed.unpack(&mut [0; TEXT_BYTES]).to_string();
        assert_eq!(text, "example: midge agent\n  --json   as JSON ~\n");
        assert!(packed.0.len() < 25, "{packed:?}");
    }
}
