//! The front of a datagram: the version, the checksum and the [`Header`]. Together they have 17 to 39 bytes.

use serde::de::{Error, SeqAccess};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Builder;
use super::crc_32c::crc_32c_of_parts;
use super::fields::{
    Bare, Flagged, Packed, deserialize_flagged, flag_if, next, next_address, next_bytes,
};
use crate::address::Address;
use crate::bytes::Bytes;
use crate::incarnation::Incarnation;

/// The version of the datagram format. Raise it if older nodes would misread or reject the new datagrams.
pub const VERSION: u8 = 1;

/// The shortest datagram, in bytes.
pub const BYTES_MIN: usize = 17;

/// The length of the version and the checksum.
pub(crate) const FRONT_BYTES: usize = 5;

const ADVERTISED_V4: u8 = 1;
const ADVERTISED_V6: u8 = 2;
const PARTIAL: u8 = 4;
const WANTS_DETAILS: u8 = 8;
const LEAVING: u8 = 16;
const SHUTTING_DOWN: u8 = 32;
const KEEPS_RECORD: u8 = 128;

/// Whether a node is about to exit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mood {
    /// It is not.
    #[default]
    Stays,
    /// It is expected to return with its record.
    Stops,
    /// It goes for good.
    Leaves,
}

impl Mood {
    pub(crate) const fn stays(&self) -> bool {
        matches!(self, Self::Stays)
    }
}

/// The part of each datagram that describes its sender.
// The derived form is the one that people see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(remote = "Self")]
pub struct Header {
    /// The address where the sender receives datagrams; `None` = the source address.
    pub advertised: Option<Address>,
    /// The sender's incarnation.
    #[serde(rename = "")]
    pub incarnation: Incarnation,
    /// The digest of the live members in the sender's member table. Nodes with equal digests know the same live
    /// members.
    #[serde(with = "super::fixed")]
    pub digest: u32,
    /// Whether the sender's member table is too small for the cluster. If so, the digest means nothing.
    pub partial: bool,
    /// Whether the sender asks for the receiver's details, such as its id, name and tags.
    pub wants_details: bool,
    /// Whether the sender is leaving. If so, the receiver stores it as `left`, not as `alive`.
    pub leaving: bool,
    /// Whether the sender is about to exit.
    #[serde(skip_serializing_if = "Mood::stays")]
    pub mood: Mood,
}

impl Header {
    /// Begins a datagram, with zeros in place of the checksum. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.put_bytes(&[VERSION, 0, 0, 0, 0]) && builder.push(self)
    }

    pub(super) fn is_valid(&self) -> bool {
        self.incarnation.is_valid() && self.advertised.as_ref().is_none_or(Address::is_usable)
    }
}

impl Serialize for Header {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Self::serialize(self, serializer);
        }
        let advertised = self.advertised.as_ref();
        let flags = advertised
            .map_or(0, |it| if it.is_v4() { ADVERTISED_V4 } else { ADVERTISED_V6 })
            | flag_if(self.partial, PARTIAL)
            | flag_if(self.wants_details, WANTS_DETAILS)
            | flag_if(self.leaving, LEAVING)
            | flag_if(!self.mood.stays(), SHUTTING_DOWN)
            | flag_if(self.mood == Mood::Stops, KEEPS_RECORD);
        (flags, Bare(advertised), Packed::from(self.incarnation), Bytes(self.digest.to_le_bytes()))
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Header {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserialize_flagged(deserializer)
    }
}

impl Flagged for Header {
    fn read<'de, A: SeqAccess<'de>>(fields: &mut A) -> Result<Self, A::Error> {
        let flags: u8 = next(fields)?;
        let has = |flag| flags & flag != 0;
        Ok(Self {
            advertised: match (has(ADVERTISED_V4), has(ADVERTISED_V6)) {
                (false, false) => None,
                (true, true) => return Err(Error::custom("an address has one family")),
                (_, is_v6) => Some(next_address(fields, is_v6)?),
            },
            incarnation: next::<Packed, _>(fields)?.into(),
            digest: u32::from_le_bytes(next_bytes(fields)?),
            partial: has(PARTIAL),
            wants_details: has(WANTS_DETAILS),
            leaving: has(LEAVING),
            mood: match (has(SHUTTING_DOWN), has(KEEPS_RECORD)) {
                (false, _) => Mood::Stays,
                (true, true) => Mood::Stops,
                (true, false) => Mood::Leaves,
            },
        })
    }
}

/// Whether a datagram has the right checksum for this cluster, whatever its first byte is.
pub fn has_checksum(cluster: &str, bytes: &[u8]) -> bool {
    let [_, c0, c1, c2, c3, rest @ ..] = bytes else { return false };
    [*c0, *c1, *c2, *c3] == checksum(cluster, rest)
}

/// Writes the checksum into a whole datagram.
pub fn set_checksum(cluster: &str, bytes: &mut [u8]) {
    if let [_, c0, c1, c2, c3, rest @ ..] = bytes {
        [*c0, *c1, *c2, *c3] = checksum(cluster, rest);
    }
}

/// Finishes a datagram: writes its checksum.
pub fn write_checksum(cluster: &str, builder: &mut Builder<'_>) {
    let (buffer, len) = builder.buffer_and_len();
    set_checksum(cluster, &mut buffer[..len]);
}

fn checksum(cluster: &str, rest: &[u8]) -> [u8; 4] {
    crc_32c_of_parts(&[cluster.as_bytes(), &[0, VERSION], rest]).to_le_bytes()
}
