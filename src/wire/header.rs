//! The header of a datagram: 17 to 39 bytes.
//!
//! | offset | size | what |
//! |---|---|---|
//! | 0 | 1 | version: 1; bit 7 marks a sealed datagram, which has another layout |
//! | 1 | 4 | checksum: CRC-32C over the cluster name, a zero byte, the version byte, and bytes 5 to the end |
//! | 5 | 1 | flags |
//! | 6 | 0, 6 or 18 | the address where the sender receives datagrams; if it is missing, the source address counts |
//! | | 6 | incarnation: epoch |
//! | | 1 to 5 | incarnation: refutation, varint |
//! | | 4 | digest |

use super::codec::{Builder, Reader, is_v6};
use super::crc_32c::Crc32c;
use crate::address::Address;
use crate::member::Incarnation;
use crate::reject::Reject;

/// The version of the datagram format. Raise it if older nodes would misread or reject the new datagrams.
pub const VERSION: u8 = 1;

/// The smallest header, in bytes.
pub const BYTES_MIN: usize = 17;

/// The largest header, in bytes: with an IPv6 address (18 bytes), and with the longest refutation (4 bytes more).
pub const BYTES_MAX: usize = BYTES_MIN + 18 + 4;

const VERSION_BYTES: usize = 1;
const CHECKSUM_BYTES: usize = 4;

pub(super) const FRONT_BYTES: usize = VERSION_BYTES + CHECKSUM_BYTES;

/// The bits of the flags byte: see [`Header`] and [`Condition`].
mod flag {
    pub(super) const ADVERTISED_V4: u8 = 1;
    pub(super) const ADVERTISED_V6: u8 = 2;
    pub(super) const PARTIAL: u8 = 4;
    pub(super) const WANTS_DETAILS: u8 = 8;
    pub(super) const LEAVING: u8 = 16;
    pub(super) const SHUTTING_DOWN: u8 = 32;
    pub(super) const KEEPS_RECORD: u8 = 128;
}

/// The flags of a header that say whether the sender is about to exit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Condition(u8);

impl Condition {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const STOPS: Self = Self(flag::SHUTTING_DOWN | flag::KEEPS_RECORD);
    pub(crate) const LEAVES: Self = Self(flag::SHUTTING_DOWN);

    /// Whether the sender stops or leaves.
    pub(crate) const fn is_going(self) -> bool {
        self.0 & flag::SHUTTING_DOWN != 0
    }

    /// The condition in the flags byte of a header.
    pub(crate) const fn in_flags(flags: u8) -> Self {
        Self(flags & (flag::SHUTTING_DOWN | flag::KEEPS_RECORD))
    }
}

/// The part of each datagram that describes its sender.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The address where the sender receives datagrams; `None` = the source address.
    pub advertised: Option<Address>,
    /// Whether the sender's member table is too small for the cluster. If so, the digest means nothing.
    pub partial: bool,
    /// Whether the sender asks for the receiver's details, such as its id, name and tags.
    pub wants_details: bool,
    /// Whether the sender is leaving. If so, the receiver stores it as `left`, not as `alive`.
    pub leaving: bool,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The digest of the live members in the sender's member table. Nodes with equal digests know the same live
    /// members.
    pub digest: u32,
}

impl Header {
    /// Decodes the header from the bytes after the checksum.
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let flags = reader.byte();
        let has = |flag| flags & flag != 0;
        let v6 = has(flag::ADVERTISED_V6);
        reader.check(!v6 || !has(flag::ADVERTISED_V4));
        Self {
            advertised: (v6 || has(flag::ADVERTISED_V4)).then(|| reader.address(v6)),
            partial: has(flag::PARTIAL),
            wants_details: has(flag::WANTS_DETAILS),
            leaving: has(flag::LEAVING),
            incarnation: reader.incarnation(),
            digest: reader.u32(),
        }
    }

    /// Appends the header, with zeros in place of the checksum. Returns `false` and appends nothing if there is no
    /// room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        self.encode_with(Condition::NONE, builder)
    }

    pub(super) fn encode_with(&self, condition: Condition, builder: &mut Builder<'_>) -> bool {
        let mut flags = condition.0;
        flags |= match &self.advertised {
            None => 0,
            Some(address) if is_v6(address) => flag::ADVERTISED_V6,
            Some(_) => flag::ADVERTISED_V4,
        };
        flags |= if self.partial { flag::PARTIAL } else { 0 };
        flags |= if self.wants_details { flag::WANTS_DETAILS } else { 0 };
        flags |= if self.leaving { flag::LEAVING } else { 0 };
        builder.put_all(|b| {
            b.put_array([VERSION, 0, 0, 0, 0, flags]);
            if let Some(address) = &self.advertised {
                b.put_address(address);
            }
            b.put_incarnation(self.incarnation);
            b.put_array(self.digest.to_le_bytes());
        })
    }
}

/// The CRC of the cluster name, a zero byte and the version. The checksum of each datagram covers these bytes first, so
/// a node computes this CRC only once.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClusterCrc(Crc32c);

impl ClusterCrc {
    pub(crate) const NONE: Self = Self(Crc32c::ZERO);

    pub(crate) fn of(name: &str) -> Self {
        let mut crc = Crc32c::NEW;
        crc.update(name.as_bytes());
        crc.update(&[0, VERSION]);
        Self(crc)
    }
}

pub(super) fn check(cluster: ClusterCrc, bytes: &[u8]) -> Result<(), Reject> {
    let [version, _, _, _, _, ..] = bytes else { return Err(Reject::Short) };
    if *version != VERSION {
        return Err(Reject::Version);
    }
    has_checksum(cluster, bytes).ok_or(Reject::Checksum)
}

/// Whether a datagram has the right checksum for this cluster, whatever its first byte is.
pub(super) fn has_checksum(cluster: ClusterCrc, bytes: &[u8]) -> bool {
    let [_, c0, c1, c2, c3, rest @ ..] = bytes else { return false };
    u32::from_le_bytes([*c0, *c1, *c2, *c3]) == checksum(cluster, rest)
}

/// Whether a datagram has the version [`VERSION`], and the right checksum for this cluster.
pub fn is_of(cluster: &str, bytes: &[u8]) -> bool {
    check(ClusterCrc::of(cluster), bytes).is_ok()
}

/// Finishes a datagram: writes its checksum.
pub fn write_checksum(cluster: &str, builder: &mut Builder<'_>) {
    write_checksum_in(ClusterCrc::of(cluster), builder);
}

/// Writes the checksum into a whole datagram.
pub fn set_checksum(cluster: &str, bytes: &mut [u8]) {
    if let [_, c0, c1, c2, c3, rest @ ..] = bytes {
        [*c0, *c1, *c2, *c3] = checksum(ClusterCrc::of(cluster), rest).to_le_bytes();
    }
}

pub(crate) fn write_checksum_in(cluster: ClusterCrc, builder: &mut Builder<'_>) {
    let checksum = checksum(cluster, builder.bytes().get(FRONT_BYTES..).unwrap_or_default());
    builder.patch(VERSION_BYTES, &checksum.to_le_bytes());
}

fn checksum(ClusterCrc(mut crc): ClusterCrc, rest: &[u8]) -> u32 {
    crc.update(rest);
    crc.value()
}
