//! Tests of the encoders and decoders. `tests/wire_golden.rs` compares whole datagrams with stored bytes.

mod builder;
mod strict;

use std::vec::Vec;

use super::{Header, Mood, crc_32c, kind};
use crate::member::Incarnation;

const CLUSTER: &str = "default";

const HEADER: Header = Header {
    advertised: None,
    partial: false,
    wants_details: false,
    leaving: false,
    incarnation: Incarnation { epoch: 1_700_000_000_000, refutation: 5 },
    digest: 0x0403_0201,
    mood: Mood::Stays,
};

/// The bytes of [`HEADER`] after the checksum: flags, epoch, refutation and digest.
const HEADER_BYTES: [u8; 12] = [0, 0x00, 0x68, 0xe5, 0xcf, 0x8b, 0x01, 5, 1, 2, 3, 4];

/// The unassigned section types.
pub(crate) fn unassigned() -> impl DoubleEndedIterator<Item = u8> {
    (0..=255).filter(|kind| !kind::is_assigned(*kind))
}

/// Flips one bit of an encoded value at a time. The decoder must refuse the changed bytes, or return another value
/// whose encoding is exactly the changed bytes. Returns how often each of the two happened.
pub(crate) fn flip_each_bit<T: PartialEq + core::fmt::Debug>(
    value: &T,
    encode: impl Fn(&T) -> Vec<u8>,
    decode: impl Fn(&[u8]) -> Option<T>,
) -> (u32, u32) {
    let (mut malformed, mut accepted) = (0, 0);
    let bytes = encode(value);
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        match decode(&flipped) {
            None => malformed += 1,
            Some(other) => {
                accepted += 1;
                assert_ne!(other, *value);
                assert_eq!(encode(&other), flipped);
            }
        }
    }
    (malformed, accepted)
}

/// A datagram of version 1: the right checksum, and then the given bytes.
fn with_checksum(after_checksum: &[u8]) -> Vec<u8> {
    // The checksum also covers the name of the cluster, a zero byte and the version.
    let mut covered = Vec::from(CLUSTER);
    covered.extend_from_slice(&[0, 1]);
    covered.extend_from_slice(after_checksum);
    let mut datagram = Vec::from([1]);
    datagram.extend_from_slice(&crc_32c(&covered).to_le_bytes());
    datagram.extend_from_slice(after_checksum);
    datagram
}

fn with_section(kind: u8, body: &[u8]) -> Vec<u8> {
    with_checksum(&join(&[&HEADER_BYTES, &[kind], &with_length(body)]))
}

/// Puts the length before the bytes, as in a section or a string.
fn with_length(bytes: &[u8]) -> Vec<u8> {
    let (low, high) = ((bytes.len() & 0x7f) as u8, (bytes.len() >> 7) as u8);
    if high == 0 { join(&[&[low], bytes]) } else { join(&[&[low | 0x80, high], bytes]) }
}

/// Like `concat`, for arrays of different lengths.
fn join(parts: &[&[u8]]) -> Vec<u8> {
    parts.concat()
}
