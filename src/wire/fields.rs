//! Fields that several sections of membership have. Flags in front of an address say which family it has, so these
//! types say themselves in which order postcard gets their values.

use core::fmt;
use core::marker::PhantomData;

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::address::Address;
use crate::bytes::Bytes;
use crate::incarnation::Incarnation;

/// Four bytes that nobody can guess, such as the number of a probe. A peer that sends them back proves that it has
/// received them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Token(pub [u8; 4]);

impl<'de> Deserialize<'de> for Token {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Bytes::deserialize(deserializer).map(|Bytes(bytes)| Self(bytes))
    }
}

impl Serialize for Token {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return super::fixed::serialize(&u32::from_be_bytes(self.0), serializer);
        }
        Bytes(self.0).serialize(serializer)
    }
}

/// An address without its family: 4 or 16 bytes, and the port. No address has no bytes.
pub(super) struct Bare<'a>(pub(super) Option<&'a Address>);

impl Serialize for Bare<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Some(address) = self.0 else { return serializer.serialize_unit() };
        if serializer.is_human_readable() {
            return address.serialize(serializer);
        }
        let port = Bytes(address.port().to_le_bytes());
        match address.octets_v4() {
            Some(octets) => (Bytes(octets), port).serialize(serializer),
            None => (Bytes(*address.octets()), port).serialize(serializer),
        }
    }
}

/// An incarnation in a datagram: 6 bytes for the epoch, and a varint.
#[derive(Serialize, Deserialize)]
pub(super) struct Packed(Bytes<6>, u32);

impl From<Incarnation> for Packed {
    fn from(Incarnation { epoch, refutation }: Incarnation) -> Self {
        let [low @ .., _, _] = epoch.to_le_bytes();
        Self(Bytes(low), refutation)
    }
}

impl From<Packed> for Incarnation {
    fn from(Packed(Bytes([a, b, c, d, e, f]), refutation): Packed) -> Self {
        Self { epoch: u64::from_le_bytes([a, b, c, d, e, f, 0, 0]), refutation }
    }
}

/// A type whose first field says which fields follow.
pub(super) trait Flagged: Sized {
    fn read<'de, A: SeqAccess<'de>>(fields: &mut A) -> Result<Self, A::Error>;
}

pub(super) fn deserialize_flagged<'de, T: Flagged, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    struct Reader<T>(PhantomData<T>);

    impl<'de, T: Flagged> Visitor<'de> for Reader<T> {
        type Value = T;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("flags, and the fields that they name")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<T, A::Error> {
            T::read(&mut fields)
        }
    }

    deserializer.deserialize_tuple(usize::MAX, Reader(PhantomData))
}

pub(super) fn next<'de, T: Deserialize<'de>, A: SeqAccess<'de>>(
    fields: &mut A,
) -> Result<T, A::Error> {
    fields.next_element()?.ok_or_else(|| Error::custom("a field is missing"))
}

pub(super) fn next_bytes<'de, A: SeqAccess<'de>, const N: usize>(
    fields: &mut A,
) -> Result<[u8; N], A::Error> {
    next(fields).map(|Bytes(bytes)| bytes)
}

/// The next field, which is a [`Bare`] address.
pub(super) fn next_address<'de, A: SeqAccess<'de>>(
    fields: &mut A,
    is_v6: bool,
) -> Result<Address, A::Error> {
    let host = if is_v6 {
        Address::v6(next_bytes(fields)?, 0)
    } else {
        Address::v4(next_bytes(fields)?, 0)
    };
    Ok(host.with_port(u16::from_le_bytes(next_bytes(fields)?)))
}

/// `flag` if `is_set`, and otherwise 0.
pub(super) const fn flag_if(is_set: bool, flag: u8) -> u8 {
    if is_set { flag } else { 0 }
}

/// For `#[serde(serialize_with = …)]`: a field that is known to be there by the length of the body.
pub(super) fn if_present<T: Serialize, S: Serializer>(
    field: &Option<T>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    match field {
        Some(value) => value.serialize(serializer),
        None => serializer.serialize_unit(),
    }
}
