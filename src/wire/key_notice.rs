//! The key notice: a datagram that needs no key. It tells the sender of another one that a key keeps the two apart.
//! Anybody who knows the name of the cluster can forge it, so it only serves to explain a silence.

use super::Builder;
use super::header::{BYTES_MIN, FRONT_BYTES};

/// The first byte of a key notice. Other datagrams have their version there.
const FIRST_BYTE: u8 = 0x7f;

/// The byte after the checksum.
const FLAGS: u8 = 4;

/// Whether this is a notice of any cluster.
#[must_use]
pub fn is_notice(bytes: &[u8]) -> bool {
    bytes.len() == BYTES_MIN && bytes[0] == FIRST_BYTE
}

/// Writes a notice into an empty builder, with zeros in place of the checksum. No datagram that gets one is shorter, so
/// nobody can amplify traffic.
pub(crate) fn encode(builder: &mut Builder<'_>) {
    let mut notice = [0; BYTES_MIN];
    (notice[0], notice[FRONT_BYTES]) = (FIRST_BYTE, FLAGS);
    builder.put_bytes(&notice);
}
