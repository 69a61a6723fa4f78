//! Decodes the bodies of sections, which are serde types in the format of [postcard](https://postcard.rs/wire/1.1/).
//! [`Builder`] encodes them.

use core::convert::Infallible;
use core::marker::PhantomData;

use postcard::Deserializer;
use postcard::de_flavors::Flavor;
use serde::{Deserialize, Serialize, Serializer};

use super::Builder;
use crate::bytes;

/// Takes a value from the front of `bytes`. `None` if they end too early, or are not the shortest encoding of a value.
/// The caller checks whether the value makes sense.
pub fn take<'a, T: Deserialize<'a> + Serialize>(bytes: &mut &'a [u8]) -> Option<T> {
    let mut input = Input { rest: bytes, is_cut: false };
    let value = T::deserialize(&mut Deserializer::from_flavor(&mut input)).ok();
    input.finish(bytes, Builder::measure(value.as_ref()?))?;
    value
}

/// Like [`take`], for a value that has to fill all `bytes`.
pub fn decode<'a, T: Deserialize<'a> + Serialize>(mut bytes: &'a [u8]) -> Option<T> {
    take(&mut bytes).filter(|_| bytes.is_empty())
}

/// The only input of postcard in the core. Beyond its end it reads zeros, so a value needs one check, not one per field.
struct Input<'a> {
    rest: &'a [u8],
    is_cut: bool,
}

impl<'a> Input<'a> {
    /// Removes what was read from `bytes`, if it has this length.
    fn finish(&self, bytes: &mut &'a [u8], len: usize) -> Option<()> {
        (!self.is_cut && len == bytes.len() - self.rest.len()).then(|| *bytes = self.rest)
    }
}

impl<'a> Flavor<'a> for Input<'a> {
    type Remainder = ();
    type PopError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn pop(&mut self) -> Result<u8, Infallible> {
        let byte = self.rest.split_off_first();
        self.is_cut |= byte.is_none();
        Ok(byte.copied().unwrap_or_default())
    }

    fn try_take_n(&mut self, count: usize) -> Result<&'a [u8], Infallible> {
        let bytes = self.rest.split_off(..count);
        self.is_cut |= bytes.is_none();
        Ok(bytes.unwrap_or_default())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// A list without a count, which fills the rest of a body. A sender [pushes](Builder::push) items until there is no
/// room. The iterator decodes them one by one, and ends at a malformed one.
#[derive(Debug, PartialEq, Eq)]
pub struct Items<'a, T>(&'a [u8], PhantomData<T>);

impl<'a, T: Deserialize<'a> + Serialize> Items<'a, T> {
    /// The items in these bytes.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes, PhantomData)
    }

    pub(crate) const fn bytes(&self) -> &'a [u8] {
        self.0
    }

    /// Whether all bytes decode to items that pass this check.
    pub fn are_all(mut self, is_valid: impl Fn(&T) -> bool) -> bool {
        self.all(|item| is_valid(&item)) && self.0.is_empty()
    }
}

impl<T> Clone for Items<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Items<'_, T> {}

impl<T> Default for Items<'_, T> {
    fn default() -> Self {
        Self(&[], PhantomData)
    }
}

impl<'a, T: Deserialize<'a> + Serialize> Iterator for Items<'a, T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        if self.0.is_empty() { None } else { take(&mut self.0) }
    }
}

impl<'a, T: Deserialize<'a> + Serialize> Serialize for Items<'a, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.collect_seq(*self);
        }
        bytes::serialize(self.0, serializer)
    }
}
