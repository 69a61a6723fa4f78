//! Introductions: hello, challenge, details, refusal. `docs/wire.md` has their bytes (1.6) and their order (2.4).
//!
//! A challenge has a token, which the new node must send back. This proves that the node receives datagrams at its
//! address. A challenge or a refusal is never longer than the datagram that it answers, so nobody can amplify traffic
//! with a forged address.

use heapless::String;

use super::codec::{Builder, Reader, Token};
use super::{crc_32c, kind};
use crate::address::Address;
use crate::limits::{PROTOCOLS, SHORT_NAME_BYTES, SHORT_TAGS_BYTES};
use crate::names::{are_tags_in_parts, first_tags, is_name};
use crate::words::line;

/// The newest protocol that this library understands. Each protocol adds sections or fields to the previous one.
pub const PROTOCOL: u8 = 4;

/// The first protocol with [`LongDetails`].
pub const LONG_DETAILS_PROTOCOL: u8 = 3;

const _: () =
    assert!(PROTOCOL as usize <= PROTOCOLS, "the member table has a counter for each protocol");

/// What a node says about itself. The details belong to the incarnation in the header of the same datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Details<'a> {
    /// A random number that the node draws at each start. Another node at the same address has another number.
    pub life: [u8; 4],
    /// The node id; 0 = none.
    pub id: u64,
    /// The lowest protocol that the node understands.
    pub protocol_low: u8,
    /// The highest protocol that the node understands.
    pub protocol_high: u8,
    /// The protocol period in milliseconds.
    pub period_ms: u32,
    /// The name of the node, or its [short form](short_name) if it has more than 32 bytes.
    pub name: &'a str,
    /// Tags as `key=value`, separated by commas. Those that have no room in 128 bytes are in [`LongDetails::tags`].
    pub tags: &'a str,
    /// The fields that protocols after 1 have added, still encoded: see [`long`](Self::long).
    pub later: &'a [u8],
}

impl<'a> Details<'a> {
    /// Reads the details. If the datagram was `checked` before, the name and the tags are not checked again.
    pub(super) fn read(reader: &mut Reader<'a>, checked: bool) -> Self {
        let Token(life) = reader.token();
        let id = reader.u64();
        let protocol_low = reader.byte();
        let protocol_high = reader.byte();
        let period_ms = reader.varint();
        let name = reader.text();
        let tags = reader.text();
        let later = if protocol_high > 1 { reader.take_all() } else { &[] };
        reader.check((1..=protocol_high).contains(&protocol_low));
        let details = Self { life, id, protocol_low, protocol_high, period_ms, name, tags, later };
        reader.check(checked || details.read_long().is_some_and(|long| details.fits(&long)));
        details
    }

    /// The fields that protocol 3 has added; [`LongDetails::NONE`] if they are missing.
    #[must_use]
    pub fn long(&self) -> LongDetails<'a> {
        self.read_long().unwrap_or(LongDetails::NONE)
    }

    /// Returns `None` if the fields are malformed, and [`LongDetails::NONE`] if they are missing.
    #[inline(never)]
    fn read_long(&self) -> Option<LongDetails<'a>> {
        if self.protocol_high < LONG_DETAILS_PROTOCOL || self.later.is_empty() {
            return Some(LongDetails::NONE);
        }
        let mut reader = Reader::new(self.later);
        let (name, tags, rest) = (reader.text(), reader.text(), reader.take_all());
        let long = LongDetails { name, tags, is_diskless: rest.first() == Some(&DISKLESS) };
        // In protocol 3, these fields are the last ones, and are left out if they say nothing. Later protocols may add
        // fields.
        let is_protocol_3 = self.protocol_high == LONG_DETAILS_PROTOCOL;
        let is_valid = if is_protocol_3 {
            reader.is_whole()
                && rest.len() == usize::from(long.is_diskless)
                && long != LongDetails::NONE
        } else {
            reader.failure().is_none()
        };
        is_valid.then_some(long)
    }

    /// Whether the name and the tags are valid, and divided between `self` and `long` as by [`LongDetails::split`].
    #[inline(never)]
    fn fits(&self, long: &LongDetails<'_>) -> bool {
        let is_short = |name: &str| name.len() <= SHORT_NAME_BYTES;
        let is_named = if long.name.is_empty() {
            is_name(self.name) && is_short(self.name)
        } else {
            is_name(long.name) && !is_short(long.name) && *short_name(long.name) == *self.name
        };
        // The first tag of `long` must have no room in `self.tags`.
        let comma = usize::from(!self.tags.is_empty());
        let room = SHORT_TAGS_BYTES.saturating_sub(self.tags.len() + comma);
        let is_full = first_tags(long.tags.as_bytes(), room).is_empty();
        is_named
            && is_full
            && self.tags.len() <= SHORT_TAGS_BYTES
            && are_tags_in_parts([self.tags, long.tags])
    }

    fn put(&self, b: &mut Builder<'_>, long: &LongDetails<'_>) {
        debug_assert!(
            !self.later.is_empty() || self.fits(long),
            "decoders refuse this name or these tags"
        );
        b.put(&self.life);
        b.put_number(self.id, 8);
        b.put(&[self.protocol_low, self.protocol_high]);
        b.put_varint(self.period_ms);
        b.put_text(self.name);
        b.put_text(self.tags);
        b.put(self.later);
        if *long != LongDetails::NONE {
            b.put_text(long.name);
            b.put_text(long.tags);
        }
        if long.is_diskless {
            b.put(&[DISKLESS]);
        }
    }

    /// Appends the section.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        self.encode_long(&LongDetails::NONE, builder)
    }

    /// Appends the section, with `long` as the fields of protocol 3. Unless it is [`LongDetails::NONE`],
    /// [`later`](Self::later) must be empty, because it would add the same fields again.
    pub(crate) fn encode_long(&self, long: &LongDetails<'_>, builder: &mut Builder<'_>) -> bool {
        builder.section(kind::DETAILS, |b| {
            self.put(b, long);
            true
        })
    }
}

/// This byte stands for [`LongDetails::is_diskless`].
const DISKLESS: u8 = 1;

/// What has no place in the other fields of [`Details`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LongDetails<'a> {
    /// The name if it has more than 32 bytes, else empty.
    pub name: &'a str,
    /// The tags that follow those in [`Details::tags`].
    pub tags: &'a str,
    /// The node stores nothing, so a vote would end with its process.
    pub is_diskless: bool,
}

impl<'a> LongDetails<'a> {
    /// For a name and tags that fit into [`Details`].
    pub const NONE: Self = Self { name: "", tags: "", is_diskless: false };

    /// Returns the tags for [`Details::tags`], and what has no room in [`Details`].
    #[must_use]
    pub fn split(name: &'a str, tags: &'a str) -> (&'a str, Self) {
        let name = if name.len() > SHORT_NAME_BYTES { name } else { "" };
        let (first, rest) = tags
            .split_at_checked(first_tags(tags.as_bytes(), SHORT_TAGS_BYTES).len())
            .unwrap_or_default();
        (first, Self { name, tags: rest.trim_prefix(','), is_diskless: false })
    }
}

/// Shortens a name that has more than `MAX` bytes. The short form ends with `~` and the CRC-32C of the whole name in
/// hexadecimal digits. `MAX` must be 9 or more.
#[must_use]
pub fn shortened<const MAX: usize>(name: &str) -> String<MAX, u8> {
    const CRC_DIGITS: usize = 8;
    let mut short = String::new();
    if short.push_str(name).is_ok() {
        return short;
    }
    let room = MAX.saturating_sub(1 + CRC_DIGITS);
    let _ = short.push_str(name.get(..name.floor_char_boundary(room)).unwrap_or_default());
    let _ = short.push('~');
    let crc = crc_32c(name.as_bytes());
    for digit in (0..CRC_DIGITS).rev() {
        let _ = short.push(char::from_digit(crc >> (4 * digit) & 15, 16).unwrap_or_default());
    }
    short
}

/// The name for the field `name` of [`Details`]: see [`shortened`].
#[must_use]
pub fn short_name(name: &str) -> String<SHORT_NAME_BYTES, u8> {
    shortened(name)
}

/// Introduces a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hello<'a> {
    /// The answer to this hello must echo this token.
    pub token: Token,
    /// The token of the challenge or hello that this hello answers.
    pub echo: Option<Token>,
    /// How long the node has been running, in seconds.
    pub uptime_s: u32,
    /// The details of the node.
    pub details: Details<'a>,
}

/// This byte stands in the place of [`Hello::echo`] if the hello has no echo.
const NO_ECHO: u8 = 0;
/// This byte stands in front of [`Hello::echo`].
const ECHO: u8 = 1;

impl<'a> Hello<'a> {
    pub(super) fn read(reader: &mut Reader<'a>, checked: bool) -> Self {
        let token = reader.token();
        let echoes = reader.byte();
        reader.check(echoes == ECHO || echoes == NO_ECHO);
        let echo = (echoes == ECHO).then(|| reader.token());
        let uptime_s = reader.varint();
        Self { token, echo, uptime_s, details: Details::read(reader, checked) }
    }

    /// Appends the section.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        self.encode_long(&LongDetails::NONE, builder)
    }

    /// Appends the section with the fields of protocol 3: see [`Details::encode_long`].
    pub(crate) fn encode_long(&self, long: &LongDetails<'_>, builder: &mut Builder<'_>) -> bool {
        builder.section(kind::HELLO, |b| {
            b.put(&self.token.0);
            match self.echo {
                None => b.put(&[NO_ECHO]),
                Some(Token([w, x, y, z])) => b.put(&[ECHO, w, x, y, z]),
            }
            b.put_varint(self.uptime_s);
            self.details.put(b, long);
            true
        })
    }
}

/// The answer to a sender that has not proved yet that it receives datagrams at its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Challenge {
    /// The hello that answers this challenge must echo this token.
    pub token: Token,
    /// The token of the hello that this challenge answers; `None` if it answers a datagram without a hello.
    pub echo: Option<Token>,
    /// The source address of the hello, if it differs from the advertised one. Only a challenge with an echo has this
    /// field.
    pub observed: Option<Address>,
}

const OBSERVED_V6_BYTES: usize = 18;

impl Challenge {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let token = reader.token();
        let echo = (!reader.is_empty()).then(|| reader.token());
        let v6 = reader.len() == OBSERVED_V6_BYTES;
        let observed = (!reader.is_empty()).then(|| reader.address(v6));
        Self { token, echo, observed }
    }

    /// Appends the section.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.section(kind::CHALLENGE, |b| {
            b.put(&self.token.0);
            if let Some(echo) = &self.echo {
                b.put(&echo.0);
                if let Some(observed) = &self.observed {
                    b.put_address(observed);
                }
            }
            true
        })
    }
}

/// The refusal of an introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Refused {
    /// The token of the hello that is refused.
    pub echo: Token,
    /// The reason.
    pub reason: Refusal,
}

/// The reason why a node refused an introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Refusal {
    /// Live members take up all rows of the member table.
    Full = 1,
    /// The two nodes have no protocol in common.
    Protocol = 2,
    /// Another live node uses the address.
    Conflict = 3,
}

impl Refused {
    pub(super) fn read(reader: &mut Reader<'_>) -> Self {
        let echo = reader.token();
        let reason = match reader.byte() {
            1 => Refusal::Full,
            2 => Refusal::Protocol,
            3 => Refusal::Conflict,
            _ => {
                reader.check(false);
                Refusal::Full
            }
        };
        Self { echo, reason }
    }

    /// Appends the section.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.section(kind::REFUSED, |b| {
            b.put(&self.echo.0);
            b.put(&[self.reason as u8]);
            true
        })
    }
}

/// The text for each [`Refusal`], in the order of the variants.
const REFUSALS: &str = "\
its member table is full
no protocol version in common
another live node uses this address
";

impl core::fmt::Display for Refusal {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str(line(REFUSALS, *self as usize - 1))
    }
}
