//! What agents ask each other about keys, and what they answer.

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, Sealing};

use super::choice::{Bytes, Choice, Version, put, take, take_byte};

/// The version of the format. It is the first byte of each question and answer.
const FORMAT: u8 = 1;

/// What an agent asks another one. The answer is always a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Question {
    /// Which keys do you have?
    Report,
    /// Which keys do you have? And for a while, accept no [`Choice`] with an earlier version than this one.
    Reserve(Version),
    /// Store this choice of keys, and obey it.
    Adopt(Choice),
}

impl Question {
    /// The bytes of the question.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Bytes::new();
        let what = match self {
            Self::Report => 0,
            Self::Reserve(_) => 1,
            Self::Adopt(_) => 2,
        };
        // This cannot fail: there is room for the longest question.
        let _ = out.extend_from_slice(&[FORMAT, what]);
        match self {
            Self::Report => {}
            Self::Reserve(version) => put(&mut out, version.0),
            Self::Adopt(choice) => choice.encode(&mut out),
        }
        out
    }

    /// Reads a question; `None` if this release does not understand all of it.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let rest = &mut bytes;
        let question = match (take_byte(rest)?, take_byte(rest)?) {
            (FORMAT, 0) => Self::Report,
            (FORMAT, 1) => Self::Reserve(Version(take(rest)?)),
            (FORMAT, 2) => Self::Adopt(Choice::decode(rest)?),
            _ => return None,
        };
        rest.is_empty().then_some(question)
    }
}

/// What an agent says about its keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    pub(crate) sealing: Sealing,
    /// The agent has failed to store the newest choice that it got.
    pub(super) has_failed: bool,
    /// The keys that the agent accepts. The first one seals its datagrams. But while the agent tries another key for a
    /// few seconds, the first one is the key that it will use after the trial.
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
        let mut out = Bytes::new();
        let flags = u8::from(self.sealing == Sealing::Require) | u8::from(self.has_failed) << 1;
        // This cannot fail: there is room for the longest report.
        let _ = out.extend_from_slice(&[FORMAT, flags, self.keys.len() as u8]);
        self.keys.iter().for_each(|key| put(&mut out, key.0));
        put(&mut out, self.reserved.0);
        self.choice.encode(&mut out);
        out
    }

    /// Reads a report, and ignores fields that a later release has added at the end.
    #[must_use]
    pub fn decode(mut bytes: &[u8]) -> Option<Self> {
        let rest = &mut bytes;
        let (format, flags, count) = (take_byte(rest)?, take_byte(rest)?, take_byte(rest)?);
        let mut keys = Vec::new();
        for _ in 0..count {
            keys.push(Fingerprint(take(rest)?)).ok()?;
        }
        let reserved = Version(take(rest)?);
        let choice = Choice::decode(rest)?;
        let sealing = if flags & 1 == 1 { Sealing::Require } else { Sealing::Accept };
        let report = Self { sealing, has_failed: flags & 2 == 2, keys, reserved, choice };
        (format == FORMAT && count > 0).then_some(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn choice() -> Choice {
        let removed = (0..16).map(Fingerprint).collect();
        Choice { version: Version(5), in_use: Some(Fingerprint(6)), removed }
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
            has_failed: true,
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
        for bytes in [&b""[..], &[2, 0], &[1, 3], &[1, 0, 0], &[0xFF; 256], b"hello"] {
            assert_eq!((Question::decode(bytes), Report::decode(bytes)), (None, None));
        }
    }
}
