//! Source probes: how a node learns from which address a seed sends, even if a key or a filter keeps the two apart.
//! Section 1.13 of `docs/wire.md` has the format.

use super::codec::{Builder, Token};
use super::header::{BYTES_MIN, FRONT_BYTES};

/// The first byte of a source probe. Other datagrams have their version there.
pub const FIRST_BYTE: u8 = 0x7e;

/// The bit of the flags byte that marks an answer.
const ANSWER: u8 = 1;

/// A source probe, or the answer to one. Both have 17 bytes, and need no key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceProbe {
    /// Whether this datagram answers a probe. Then it gets no answer.
    pub is_answer: bool,
    /// The sender of the probe chooses the token, and the answer repeats it.
    pub token: Token,
}

impl SourceProbe {
    /// Decodes a probe of any cluster; `None` if the datagram is no probe. [`is_of`](super::key_notice::is_of) checks
    /// the checksum.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Self> {
        if bytes.first() != Some(&FIRST_BYTE) || bytes.len() < BYTES_MIN {
            return None;
        }
        let [flags, token @ ..]: [u8; 5] = *bytes.get(FRONT_BYTES..)?.first_chunk()?;
        Some(Self { is_answer: flags & ANSWER != 0, token: Token(token) })
    }

    /// Writes the probe into an empty builder, with zeros in place of the checksum.
    pub(crate) fn encode(self, builder: &mut Builder<'_>) {
        builder.put_array([FIRST_BYTE, 0, 0, 0, 0, if self.is_answer { ANSWER } else { 0 }]);
        builder.put_array(self.token.0);
        builder.put_array([0; BYTES_MIN - FRONT_BYTES - 5]);
    }
}
