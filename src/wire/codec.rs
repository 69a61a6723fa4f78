//! Encodes and decodes fields in the format of [postcard](https://postcard.rs/wire/1.1/). The decoder is
//! strict: it accepts only bytes that this code would write.
//!
//! The crate `postcard` is used only for varints. The code that it derives for whole structures is not strict, and
//! would add 4 kB to the binary.

use postcard::{DecodeError, DeserializerError, UnexpectedEnd};

pub use super::Builder;
use crate::address::{Address, is_host_v4};
use crate::limits::{EPOCH_END, REFUTATION_END};
use crate::member::Incarnation;

/// Four bytes that nobody can guess, such as the number of a probe. A peer that sends them back proves that it has
/// received them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Token(pub [u8; 4]);

/// Decodes fields from the front of some bytes.
///
/// If a field is missing or invalid, the reader fails, and the values of this field and of all later ones mean nothing.
/// The caller decodes all fields first, and then checks once whether the reader has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    /// 0 = no failure. Otherwise, the number of unread bytes times [`FLAWS`], plus the [`Flaw`].
    failed: u32,
}

/// Why bytes do not decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Flaw {
    /// The bytes end too early.
    Cut = 1,
    /// A value is out of range, or not in its only valid encoding.
    Value = 2,
    /// There are bytes behind the last field.
    Surplus = 3,
    /// The datagram has a second section of the same type.
    Twice = 4,
}

/// Greater than each [`Flaw`] as a number.
const FLAWS: u32 = 8;

impl<'a> Reader<'a> {
    pub(crate) const fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, failed: 0 }
    }

    /// Whether all bytes are read, or the reader has failed.
    pub(crate) const fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    pub(crate) fn peek(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    pub(crate) const fn len(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn check(&mut self, holds: bool) {
        if !holds {
            self.fail(Flaw::Value);
        }
    }

    #[cold]
    #[inline(never)]
    pub(crate) fn fail(&mut self, flaw: Flaw) {
        // Only the first failure counts.
        if self.failed == 0 {
            self.failed = self.rest.len() as u32 * FLAWS + flaw as u32;
            self.rest = &[];
        }
    }

    /// Fails if `part` has failed or has unread bytes. `part` must be a reader of the bytes that `self` took last.
    /// Otherwise, [`failure`](Self::failure) returns a wrong position.
    pub(crate) fn expect_whole(&mut self, mut part: Self) {
        if !part.is_empty() {
            part.fail(Flaw::Surplus);
        }
        if part.failed != 0 && self.failed == 0 {
            self.failed = self.rest.len() as u32 * FLAWS + part.failed;
            self.rest = &[];
        }
    }

    pub(crate) const fn is_whole(&self) -> bool {
        self.rest.is_empty() && self.failed == 0
    }

    /// The number of unread bytes at the failure, and its reason.
    pub(crate) const fn failure(&self) -> Option<(usize, Flaw)> {
        let flaw = match self.failed % FLAWS {
            0 => return None,
            1 => Flaw::Cut,
            2 => Flaw::Value,
            3 => Flaw::Surplus,
            _ => Flaw::Twice,
        };
        Some(((self.failed / FLAWS) as usize, flaw))
    }

    fn array<const BYTES: usize>(&mut self) -> [u8; BYTES] {
        match self.rest.split_first_chunk() {
            Some((taken, rest)) => {
                self.rest = rest;
                *taken
            }
            None => {
                self.fail(Flaw::Cut);
                [0; BYTES]
            }
        }
    }

    /// Takes the next bytes if `read` accepts them. Otherwise, takes nothing, and does not fail.
    #[inline]
    pub(crate) fn take_if<const BYTES: usize, T>(
        &mut self,
        read: impl FnOnce(&[u8; BYTES]) -> Option<T>,
    ) -> Option<T> {
        let (taken, rest) = self.rest.split_first_chunk()?;
        let value = read(taken)?;
        self.rest = rest;
        Some(value)
    }

    pub(crate) fn take(&mut self, count: usize) -> &'a [u8] {
        match self.rest.split_at_checked(count) {
            Some((taken, rest)) => {
                self.rest = rest;
                taken
            }
            None => {
                self.fail(Flaw::Cut);
                &[]
            }
        }
    }

    pub(crate) fn take_all(&mut self) -> &'a [u8] {
        core::mem::take(&mut self.rest)
    }

    pub(crate) fn byte(&mut self) -> u8 {
        let [byte] = self.array();
        byte
    }

    pub(crate) fn u16(&mut self) -> u16 {
        u16::from_le_bytes(self.array())
    }

    pub(crate) fn u32(&mut self) -> u32 {
        u32::from_le_bytes(self.array())
    }

    pub(crate) fn u64(&mut self) -> u64 {
        u64::from(self.u32()) | u64::from(self.u32()) << 32
    }

    pub(crate) fn token(&mut self) -> Token {
        Token(self.u32().to_le_bytes())
    }

    pub(crate) fn varint(&mut self) -> u32 {
        match *self.rest {
            // Most numbers have one byte.
            [byte @ 0..0x80, ref rest @ ..] => {
                self.rest = rest;
                u32::from(byte)
            }
            _ => self.long_varint(u32::MAX.into()) as u32,
        }
    }

    /// Takes a varint with a value up to `max`. Fails if the varint has more bytes than necessary, although postcard
    /// accepts it.
    #[cold]
    #[inline(never)]
    fn long_varint(&mut self, max: u64) -> u64 {
        let (value, rest) = match postcard::take_from_bytes::<u64>(self.rest) {
            Ok((value, rest)) if value <= max => (value, rest),
            Err(DeserializerError::Decode(DecodeError::Pop(UnexpectedEnd))) => {
                self.fail(Flaw::Cut);
                return 0;
            }
            _ => {
                self.fail(Flaw::Value);
                return 0;
            }
        };
        let length = self.rest.len() - rest.len();
        let varint = self.take(length);
        self.check(length == 1 || !varint.ends_with(&[0]));
        value
    }

    /// Takes a length, and then this many bytes.
    pub(crate) fn bytes_with_length(&mut self) -> &'a [u8] {
        let count = self.varint();
        self.take(count as usize)
    }

    pub(crate) fn text(&mut self) -> &'a str {
        let text = core::str::from_utf8(self.bytes_with_length());
        self.check(text.is_ok());
        text.unwrap_or_default()
    }

    #[inline]
    pub(crate) fn incarnation(&mut self) -> Incarnation {
        let epoch = u64::from(self.u32()) | u64::from(self.u16()) << 32;
        let refutation = self.varint();
        self.check(epoch < EPOCH_END && refutation < REFUTATION_END);
        Incarnation { epoch, refutation }
    }

    /// Takes an IPv6 address if `v6` is set, otherwise an IPv4 address. Fails if an IPv4 address has the form of IPv6,
    /// as in `::ffff:10.0.0.1`.
    #[inline]
    pub(crate) fn address(&mut self, v6: bool) -> Address {
        if v6 {
            let address = Address::v6(self.array(), self.u16());
            self.check(address.is_usable() && is_v6(&address));
            address
        } else {
            let (octets, port) = (self.array(), self.u16());
            self.check(is_host_v4(octets) && port != 0);
            Address::v4(octets, port)
        }
    }

    /// Takes a byte with the address family, and then the address.
    pub(crate) fn address_with_family(&mut self) -> Address {
        let family = self.byte();
        self.check(family == FAMILY_V4 || family == FAMILY_V6);
        self.address(family == FAMILY_V6)
    }
}

const FAMILY_V4: u8 = 4;
const FAMILY_V6: u8 = 6;

/// Whether this address is encoded as IPv6: in 18 bytes, with the port.
pub(crate) fn is_v6(address: &Address) -> bool {
    address.octets_v4().is_none()
}

impl Builder<'_> {
    pub(crate) fn put(&mut self, bytes: &[u8]) {
        let Ok(()) = postcard::ser_flavors::Flavor::try_extend(self, bytes);
    }

    pub(crate) fn put_array<const BYTES: usize>(&mut self, bytes: [u8; BYTES]) {
        self.put(&bytes);
    }

    pub(crate) fn put_number(&mut self, number: u64, bytes: usize) {
        self.put(number.to_le_bytes().get(..bytes).unwrap_or_default());
    }

    pub(crate) fn put_varint(&mut self, value: impl Into<u64>) {
        self.write(&value.into());
    }

    pub(crate) fn put_text(&mut self, text: &str) {
        self.put_varint(text.len() as u32);
        self.put(text.as_bytes());
    }

    #[inline]
    pub(crate) fn put_incarnation(&mut self, incarnation: Incarnation) {
        debug_assert!(incarnation.epoch < EPOCH_END, "decoders refuse this epoch");
        debug_assert!(incarnation.refutation < REFUTATION_END, "decoders refuse this refutation");
        let [e0, e1, e2, e3, e4, e5, ..] = incarnation.epoch.to_le_bytes();
        self.put_array([e0, e1, e2, e3, e4, e5]);
        match incarnation.refutation {
            // Most refutations have one byte.
            refutation @ 0..0x80 => self.put_array([refutation as u8]),
            refutation => self.put_varint(refutation),
        }
    }

    pub(crate) fn put_address(&mut self, address: &Address) {
        debug_assert!(address.is_usable(), "decoders refuse this address");
        match address.octets_v4() {
            Some(octets) => self.put_array(octets),
            None => self.put_array(*address.octets()),
        }
        self.put_array(address.port().to_le_bytes());
    }

    pub(crate) fn put_address_with_family(&mut self, address: &Address) {
        self.put(&[if is_v6(address) { FAMILY_V6 } else { FAMILY_V4 }]);
        self.put_address(address);
    }

    pub(crate) fn put_all(&mut self, parts: impl FnOnce(&mut Self)) -> bool {
        let start = self.len();
        parts(self);
        self.keep_if_it_fits(start)
    }
}
