//! What a node says about itself: its [`Details`], alone or in a [`Hello`].

use heapless::String;
use serde::{Deserialize, Serialize, Serializer};

use super::body::take;
use super::fields::{Token, if_present};
use super::{Builder, crc_32c, fixed, kind};
use crate::limits::{PROTOCOLS, SHORT_NAME_BYTES, SHORT_TAGS_BYTES};
use crate::names::{are_tags_in_parts, first_tags, is_name};

/// The newest protocol that this library understands. Each protocol adds sections or fields to the previous one.
pub const PROTOCOL: u8 = 4;

/// The first protocol with [`LongDetails`].
const LONG_DETAILS_PROTOCOL: u8 = 3;

const _: () =
    assert!(PROTOCOL as usize <= PROTOCOLS, "the member table has a counter for each protocol");

/// The details of a node. They belong to the incarnation in the header of the same datagram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details<'a> {
    /// A random number that the node draws at each start. Another node at the same address has another number.
    pub life: Token,
    /// The node id; 0 = none.
    #[serde(with = "fixed")]
    pub id: u64,
    /// The lowest protocol that the node understands.
    pub protocol_low: u8,
    /// The highest protocol that the node understands.
    pub protocol_high: u8,
    /// The protocol period in milliseconds.
    pub period_ms: u32,
    /// The name of the node, or its [short form](short_name) if it has more than 32 bytes.
    pub name: &'a str,
    /// Tags as `key=value`, separated by commas: as many as fit in 128 bytes.
    pub tags: &'a str,
    /// What has no room in `name` and `tags`.
    #[serde(rename = "", serialize_with = "if_present", skip_deserializing)]
    pub long: Option<LongDetails<'a>>,
    /// The fields of later protocols. They follow `long`.
    #[serde(rename = "later_bytes", serialize_with = "later", skip_deserializing)]
    pub later: &'a [u8],
}

/// People see only how many bytes there are.
fn later<S: Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return Some(bytes.len()).filter(|len| *len > 0).serialize(serializer);
    }
    crate::bytes::serialize(bytes, serializer)
}

impl<'a> Details<'a> {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::DETAILS, self)
    }

    pub(super) fn decode(mut body: &'a [u8]) -> Option<Self> {
        let mut decoded: Option<Self> = take(&mut body);
        let details = decoded.as_mut()?;
        if details.protocol_high >= LONG_DETAILS_PROTOCOL && !body.is_empty() {
            details.long = Some(take(&mut body)?);
        }
        details.later = body;
        decoded
    }

    /// The whole name, and the tags in two parts.
    pub(crate) fn texts(&self) -> (&'a str, [&'a str; 2]) {
        let long = self.long.unwrap_or_default();
        (if long.name.is_empty() { self.name } else { long.name }, [self.tags, long.tags])
    }

    /// Whether the name and the tags are valid, and divided as by [`LongDetails::split`].
    pub(super) fn is_valid(&self) -> bool {
        let (name, [tags, more_tags]) = self.texts();
        let has_long_name = self.long.is_some_and(|long| !long.name.is_empty());
        let room = SHORT_TAGS_BYTES.saturating_sub(tags.len() + usize::from(!tags.is_empty()));
        (1..=self.protocol_high).contains(&self.protocol_low)
            && is_name(name)
            && has_long_name == (name.len() > SHORT_NAME_BYTES)
            && *short_name(name) == *self.name
            && tags.len() <= SHORT_TAGS_BYTES
            && first_tags(more_tags.as_bytes(), room).is_empty()
            && are_tags_in_parts([tags, more_tags])
    }
}

/// What has no room in the other fields of [`Details`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LongDetails<'a> {
    /// The name if it has more than 32 bytes, else empty.
    #[serde(rename = "long_name")]
    pub name: &'a str,
    /// The tags that follow those in [`Details::tags`].
    #[serde(rename = "more_tags")]
    pub tags: &'a str,
}

impl<'a> LongDetails<'a> {
    /// Returns the tags for [`Details::tags`], and what has no room in [`Details`].
    #[must_use]
    pub fn split(name: &'a str, tags: &'a str) -> (&'a str, Self) {
        let name = if name.len() > SHORT_NAME_BYTES { name } else { "" };
        let (first, rest) = tags
            .split_at_checked(first_tags(tags.as_bytes(), SHORT_TAGS_BYTES).len())
            .unwrap_or_default();
        (first, Self { name, tags: rest.trim_prefix(',') })
    }

    /// Nodes leave out both fields if both are empty.
    pub(crate) fn if_needed(self) -> Option<Self> {
        (!self.name.is_empty() || !self.tags.is_empty()).then_some(self)
    }
}

/// Shortens a name that has more than `MAX` bytes. The short form ends with `~` and the CRC-32C of the whole name in
/// hexadecimal digits. `MAX` must be 9 or more.
#[must_use]
pub fn shortened<const MAX: usize>(name: &str) -> String<MAX, u8> {
    let mut short = String::new();
    if short.push_str(name).is_err() {
        let front = name.get(..name.floor_char_boundary(MAX - "~01234567".len()));
        let _ = short.push_str(front.unwrap_or_default());
        let _ = short.push('~');
        // `write!` would add 1.4 kB to firmware.
        let crc = crc_32c(name.as_bytes());
        for digit in (0..8).rev() {
            let _ = short.push(char::from_digit(crc >> (4 * digit) & 15, 16).unwrap_or_default());
        }
    }
    short
}

/// The name in at most 32 bytes: see [`shortened`].
#[must_use]
pub fn short_name(name: &str) -> String<SHORT_NAME_BYTES, u8> {
    shortened(name)
}

/// Introduces a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Hello<'a> {
    /// The answer to this hello must echo this token.
    pub token: Token,
    /// The token of the challenge or hello that this hello answers.
    pub echo: Option<Token>,
    /// How long the node has been running, in seconds.
    pub uptime_s: u32,
    /// The details of the node.
    #[serde(rename = "")]
    pub details: Details<'a>,
}

impl<'a> Hello<'a> {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::HELLO, self)
    }

    pub(super) fn decode(mut body: &'a [u8]) -> Option<Self> {
        let (token, echo, uptime_s) = take(&mut body)?;
        Some(Self { token, echo, uptime_s, details: Details::decode(body)? })
    }
}
