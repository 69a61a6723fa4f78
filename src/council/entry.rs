//! The entry in the claim store, as text: one line of `[0-9a-z -]`.
//!
//! | entry | meaning |
//! |---|---|
//! | `ID v2-RECOVERIES-TERM-D-NONCE` | names the council with this id |
//! | `ID v2-RECOVERIES-TERM-D-NONCE challenged` | the same, with a challenge |
//! | `ended-ID v2-RECOVERIES-TERM-D-NONCE` | that council has ended |
//! | `FOUNDER`, `FOUNDER ended-ID-TERM` | from version 0.1; names no council |
//! | `ended-ID-TERM` | from version 0.1; has ended |
//!
//! All numbers are hexadecimal. `D` is the claim lease in milliseconds. `NONCE` is random, so that each write makes an
//! entry that has never been there.

use core::fmt::{self, Write};

use heapless::String;

use crate::record::constants::Constants;
use crate::record::term::{CouncilId, Term};

/// The longest entry, in bytes.
pub const ENTRY_BYTES: usize = 96;

/// An entry as the store has it; empty = there is none.
pub type EntryText = String<ENTRY_BYTES>;

/// What an entry says of its council.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// The store has no entry.
    Missing,
    /// The council may lead.
    Held,
    /// A node without a leader is about to take the entry over.
    Challenged,
    /// The last voter has left.
    Ended,
}

/// Why the answer of a claim store is no entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryError {
    /// It is not what midge writes.
    Malformed,
    /// A later version of midge has written it.
    LaterFormat,
}

impl fmt::Display for EntryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Malformed => "this is no entry that midge has written",
            Self::LaterFormat => "a later version of midge has written this entry",
        })
    }
}

impl core::error::Error for EntryError {}

/// The meaning of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// What it says of its council.
    pub state: EntryState,
    /// The council that it names, if any.
    pub council: CouncilId,
    /// The next council has greater tokens than this.
    pub term: Term,
    /// `D`, if it says so.
    pub lease_ms: Option<u32>,
}

impl Entry {
    pub(super) const MISSING: Self = Self {
        state: EntryState::Missing,
        council: CouncilId::NONE,
        term: Term::ZERO,
        lease_ms: None,
    };

    /// Reads the text of an entry.
    ///
    /// # Errors
    /// An [`EntryError`].
    pub fn parse(text: &str) -> Result<Self, EntryError> {
        let format = text.split(' ').nth(1).and_then(|it| it.strip_prefix('v')?.split_once('-'));
        if format.is_some_and(|(number, _)| hex(number).is_some_and(|it| it > 2)) {
            return Err(EntryError::LaterFormat);
        }
        Self::parse_known(text).filter(|_| text.len() <= ENTRY_BYTES).ok_or(EntryError::Malformed)
    }

    fn parse_known(text: &str) -> Option<Self> {
        if text.is_empty() {
            return Some(Self::MISSING);
        }
        let mut words = text.split(' ');
        let words = [(); 4].map(|()| words.next());
        let (first, mut state) = match words[0]?.strip_prefix("ended-") {
            Some(rest) => (rest, EntryState::Ended),
            None => (words[0]?, EntryState::Held),
        };
        let old = |term| Some(Self { state, term, ..Self::MISSING });
        let fields = match words {
            [_, None, ..] if state == EntryState::Ended => return old(old_end(first)?),
            [_, None, ..] => return id(first).and(old(Term::ZERO)),
            [_, Some(end), None, _] if end.starts_with("ended-") && state == EntryState::Held => {
                return id(first).and(old(old_end(end.strip_prefix("ended-")?)?));
            }
            [_, Some(fields), None, _] => fields,
            [_, Some(fields), Some("challenged"), None] if state == EntryState::Held => {
                state = EntryState::Challenged;
                fields
            }
            _ => return None,
        };
        let mut numbers = fields.strip_prefix("v2-")?.split('-').map(hex);
        let [Some(recoveries), Some(term), Some(lease_ms), Some(_), None] =
            [(); 5].map(|()| numbers.next())
        else {
            return None;
        };
        let council = CouncilId { recoveries: recoveries?.try_into().ok()?, id: id(first)? };
        let lease_ms = Some(lease_ms?.try_into().ok()?);
        let is_valid = Constants { claim_lease_ms: lease_ms, ..Constants::DEFAULT }.are_valid();
        is_valid.then_some(Self { state, council, term: Term::from_token(term?)?, lease_ms })
    }

    pub(super) fn text(&self, nonce: u64) -> EntryText {
        let (CouncilId { recoveries, id }, term) = (self.council, self.term.token());
        let (before, after) = match self.state {
            EntryState::Ended => ("ended-", ""),
            EntryState::Challenged => ("", " challenged"),
            EntryState::Held | EntryState::Missing => ("", ""),
        };
        let lease_ms = self.lease_ms.unwrap_or(0);
        let mut text = EntryText::new();
        let written = write!(
            text,
            "{before}{id:016x} v2-{recoveries:x}-{term:x}-{lease_ms:x}-{nonce:x}{after}"
        );
        debug_assert!(written.is_ok());
        text
    }
}

fn hex(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok().filter(|_| !text.starts_with('+'))
}

fn id(text: &str) -> Option<u64> {
    hex(text).filter(|_| text.len() == 16)
}

/// The term in `ID-TERM`.
fn old_end(text: &str) -> Option<Term> {
    let (council, term) = text.split_once('-')?;
    id(council).and(Term::from_token(id(term)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_entries_are_read_again_and_have_the_form_that_claim_commands_expect() {
        let council = CouncilId { recoveries: !0, id: 0xab };
        let term = Term::at_unix_secs(3_000_000_000);
        for state in [EntryState::Held, EntryState::Challenged, EntryState::Ended] {
            let entry = Entry { state, council, term, lease_ms: Some(3_600_000) };
            let text = entry.text(!0);
            assert_eq!(Entry::parse(&text), Ok(entry));
            assert!(text.trim_start_matches("ended-").starts_with("00000000000000ab "));
            assert!(text.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'z' | b' ' | b'-')));
        }
    }

    #[test]
    fn entries_of_version_0_1_name_no_council_and_keep_their_term() {
        let read = |text| Entry::parse(text).map(|it| (it.state, it.council, it.term.token()));
        let none = CouncilId::NONE;
        assert_eq!(read("8000000000000001"), Ok((EntryState::Held, none, 0)));
        let ended = "ended-0000000000000002-00000000000000ff";
        assert_eq!(read(ended), Ok((EntryState::Ended, none, 255)));
        let refounded = std::format!("8000000000000001 {ended}");
        assert_eq!(read(&refounded), Ok((EntryState::Held, none, 255)));
    }

    #[test]
    fn nonsense_and_later_formats_are_told_apart() {
        assert_eq!(Entry::parse("00000000000000ab v3-what-ever"), Err(EntryError::LaterFormat));
        for nonsense in [
            "None",
            "ab",
            "ended-",
            "00000000000000ab v2-0-1-ea60",
            "00000000000000ab v2-0-1-ea60-1-2",
            "00000000000000ab v2-0-1-1-1",
            "00000000000000ab v2-0-ffffffffffffffff-ea60-1",
            "00000000000000ab v2-0-1-ea60-1 maybe",
            "ended-00000000000000ab v2-0-1-ea60-1 challenged",
        ] {
            assert_eq!(Entry::parse(nonsense), Err(EntryError::Malformed), "{nonsense}");
        }
    }
}
