//! What agents ask each other about keys, and what they answer.

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, Sealing};
use midge::wire::{decode, take};
use serde::{Deserialize, Serialize};

use super::choice::{Bytes, Choice, Version, encode};

/// The version of the format. It is the first byte of each question and answer.
const FORMAT: &[u8] = &[2];

/// What an agent asks another one. The answer is always a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Question {
    /// Which keys do you have?
    Report,
    /// Which keys do you have? And for a while, accept no [`Choice`] with an earlier version than this one.
    Reserve(Version),
    /// If this choice is newer than yours, store it, and obey it.
    Adopt(Choice),
}

impl Question {
    /// The bytes of the question.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(FORMAT, self)
    }

    /// Reads a question; `None` if this release does not understand all of it.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes.strip_prefix(FORMAT)?)
    }
}

/// What an agent says about its keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    pub(crate) sealing: Sealing,
    /// The keys that the agent accepts. The first one seals its datagrams.
    pub(crate) keys: Vec<Fingerprint, KEYS>,
    /// The agent accepts no choice with an earlier version than this one.
    pub(super) reserved: Version,
    /// The choice that the agent obeys.
    pub(crate) choice: Choice,
}

impl Report {
    /// The bytes of the answer.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        encode(FORMAT, self)
    }

    /// Reads a report, and ignores fields that a later release has added at the end.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        take(&mut bytes.strip_prefix(FORMAT)?).filter(|report: &Self| !report.keys.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice() -> Choice {
        let removed = (0..16).map(Fingerprint).collect();
        Choice { version: Version(5), in_use: Fingerprint(6), removed }
    }

    #[test]
    fn questions_and_reports_decode_to_what_was_encoded() {
        for question in [Question::Report, Question::Reserve(Version(3)), Question::Adopt(choice())]
        {
            let bytes = question.encode();
            assert_eq!(Question::decode(&bytes), Some(question));
            for end in 0..bytes.len() {
                assert_eq!(Question::decode(&bytes[..end]), None);
            }
        }
        let report = Report {
            sealing: Sealing::Require,
            keys: (1..5).map(Fingerprint).collect(),
            reserved: Version(9),
            choice: choice(),
        };
        let mut bytes = report.encode();
        for end in 0..bytes.len() {
            assert_eq!(Report::decode(&bytes[..end]), None);
        }
        bytes.push(1).expect("room for later fields");
        assert_eq!(Report::decode(&bytes), Some(report));
    }

    #[test]
    fn invalid_bytes_decode_to_none() {
        for bytes in [&b""[..], &[1, 0], &[2, 3], &[2, 0, 0], &[0xFF; 256], b"hello"] {
            assert_eq!((Question::decode(bytes), Report::decode(bytes)), (None, None));
        }
    }
}
