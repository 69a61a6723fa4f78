//! The entry in the external store that is the founding claim, and the output of `--bootstrap-cmd`, which reads it.
//!
//! | entry | meaning |
//! |---|---|
//! | `FOUNDER` | the node with this id is the founder of the cluster |
//! | `ended-CLUSTER-TOKEN` | the cluster `CLUSTER` has ended, and the next founder replaces this entry |
//! | `FOUNDER ended-CLUSTER-TOKEN` | the cluster `CLUSTER` has ended, and `FOUNDER` is the founder of the next one |
//!
//! `CLUSTER` and `TOKEN` describe the [`EndedCouncil`]: its cluster id, and its [`term`](EndedCouncil::term) as a
//! fencing token. If somebody has removed `FOUNDER`, a member writes it again, but knows only the upper half of
//! the id. The lower half is then the [`ClaimMark`] of its council, in a form that shows the removal, or zeros if the
//! member knows no mark. A forced recovery sets a mark, too.

use core::fmt;

use midge::council::{ClaimMark, EndedCouncil, Term};

use crate::lines::next_word;
use crate::text::parse_id;

/// The program of `--bootstrap-cmd` prints this word after the entry if it can replace entries.
const REPLACES: &str = "replaces";

pub(super) const NO_ENTRY: Entry = Entry { founder: 0, ended: None };

/// An entry in the store, or [`NO_ENTRY`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Entry {
    /// 0 = none.
    pub(super) founder: u64,
    pub(super) ended: Option<EndedCouncil>,
}

impl Entry {
    /// `None` if the founder has written the entry itself.
    pub(super) const fn mark(&self) -> Option<ClaimMark> {
        ClaimMark::in_claim(self.founder)
    }

    /// Whether both entries have marks of the same origin, and this one has the later generation.
    pub(super) fn follows(&self, other: Self) -> bool {
        let marks = self.mark().zip(other.mark());
        self.founder_id() == other.founder_id()
            && marks.is_some_and(|(own, other)| own.generation() > other.generation())
    }

    /// Whether the entry has a mark that replaces the council with the mark `own`.
    pub(super) fn replaces(&self, own: ClaimMark) -> bool {
        self.mark().is_some_and(|mark| mark.replaces(own))
    }

    /// The founder without the mark.
    pub(super) const fn founder_id(&self) -> u64 {
        if self.mark().is_some() { self.founder >> 32 << 32 } else { self.founder }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { founder, ended } = *self;
        if founder != 0 {
            write!(f, "{founder:016x}")?;
        }
        let Some(EndedCouncil { cluster, term }) = ended else { return Ok(()) };
        let blank = if founder == 0 { "" } else { " " };
        write!(f, "{blank}ended-{cluster:016x}-{:016x}", term.token())
    }
}

/// What the program has printed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Answer {
    pub(super) entry: Entry,
    pub(super) can_replace: bool,
}

impl Answer {
    /// Reads the first line of the output. If the line does not begin with an entry, the answer is empty. Unknown words
    /// after the entry are ignored.
    pub(super) fn read(mut line: &str) -> Self {
        let first = next_word(&mut line);
        let founder = parse_id(first).unwrap_or(0);
        let mut answer =
            Self { entry: Entry { founder, ended: parse_ended(first) }, can_replace: false };
        while answer.entry != Entry::default() {
            match next_word(&mut line) {
                "" => break,
                REPLACES => answer.can_replace = true,
                word => answer.entry.ended = answer.entry.ended.or(parse_ended(word)),
            }
        }
        answer
    }
}

fn parse_ended(word: &str) -> Option<EndedCouncil> {
    let (cluster, term) = word.strip_prefix("ended-")?.split_once('-')?;
    let (cluster, term) = (parse_id(cluster)?, Term::from_token(parse_id(term)?)?);
    (cluster != 0).then_some(EndedCouncil { cluster, term })
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOUNDER: &str = "80000000000000aa";
    const ENDED: &str = "ended-80000000000000bb-000d14006b49d200";

    #[test]
    fn entry_is_read_as_it_was_written() {
        for entry in [FOUNDER.to_string(), ENDED.to_string(), format!("{FOUNDER} {ENDED}")] {
            for (more, can_replace) in [("", false), (" replaces", true), (" other words", false)] {
                let answer = Answer::read(&format!("{entry}{more}"));
                assert_eq!(
                    (answer.entry.to_string(), answer.can_replace),
                    (entry.clone(), can_replace)
                );
            }
        }
    }

    #[test]
    fn answer_is_empty_if_its_first_word_is_no_entry() {
        let long = format!("{ENDED}0");
        for line in ["", "nobody", "replaces", "ended", "ended-1-2", &long, &format!("x {FOUNDER}")]
        {
            assert_eq!(Answer::read(line), Answer::default(), "{line}");
        }
    }
}
