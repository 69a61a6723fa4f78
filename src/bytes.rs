//! Bytes without their length, as serde values. serde's own arrays have the same encoding, but code for each byte.

use core::fmt;

use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeTuple;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// `N` bytes.
pub(crate) struct Bytes<const N: usize>(pub(crate) [u8; N]);

impl<const N: usize> Serialize for Bytes<N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serialize(&self.0, serializer)
    }
}

impl<'de, const N: usize> Deserialize<'de> for Bytes<N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut bytes = [0; N];
        deserializer.deserialize_tuple(N, Fill(&mut bytes))?;
        Ok(Self(bytes))
    }
}

pub(crate) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
    let mut tuple = serializer.serialize_tuple(bytes.len())?;
    bytes.iter().try_for_each(|byte| tuple.serialize_element(byte))?;
    tuple.end()
}

struct Fill<'a>(&'a mut [u8]);

impl<'de> Visitor<'de> for Fill<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("bytes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut bytes: A) -> Result<(), A::Error> {
        for place in self.0 {
            *place = bytes.next_element()?.ok_or_else(|| Error::custom("a byte is missing"))?;
        }
        Ok(())
    }
}

/// For `#[serde(with = …)]`: an unsigned number with all its bytes, in little-endian order. One of more than 16 bits is
/// an id or a hash, which people see in hexadecimal digits.
pub mod fixed {
    use super::{Deserializer, Error, Fill, Serializer};

    /// Writes the number.
    pub fn serialize<T: Copy + Into<u64>, S: Serializer>(
        number: &T,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let number = (*number).into();
        match (serializer.is_human_readable(), size_of::<T>()) {
            (false, len) => super::serialize(&number.to_le_bytes()[..len], serializer),
            (true, ..=2) => serializer.serialize_u64(number),
            (true, len) => serializer.collect_str(&format_args!("{number:00$x}", 2 * len)),
        }
    }

    /// Reads the number.
    pub fn deserialize<'de, T: TryFrom<u64>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        let mut bytes = [0; 8];
        deserializer.deserialize_tuple(size_of::<T>(), Fill(&mut bytes[..size_of::<T>()]))?;
        u64::from_le_bytes(bytes).try_into().map_err(|_| Error::custom("too great a number"))
    }
}
