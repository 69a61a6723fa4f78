//! The sections of membership. `docs/wire.md` has their bytes and their rules.
//!
//! A field that is skipped in deserializing fills the rest of the body: [`Section::decode`] adds it.

use core::fmt;

use serde::de::{Error, SeqAccess};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::body::{Items, decode, take};
use super::details::{Details, Hello};
use super::fields::{
    Bare, Flagged, Packed, Token, deserialize_flagged, flag_if, if_present, next, next_address,
};
use super::{Builder, fixed, kind};
use crate::address::Address;
use crate::incarnation::{Incarnation, State};
use crate::limits::BUCKETS;

/// A decoded section.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Section<'a> {
    /// [`kind::PING`], with its number.
    Ping(Token),
    /// [`kind::ACK`], with the number of the ping.
    Ack(Token),
    /// [`kind::PING_REQ`].
    PingReq(PingReq),
    /// [`kind::NACK`], with the number of the request.
    Nack(Token),
    /// [`kind::RUMOURS`].
    Rumours(Rumours<'a>),
    /// [`kind::DETAILS`].
    Details(Details<'a>),
    /// [`kind::HELLO`].
    Hello(Hello<'a>),
    /// [`kind::CHALLENGE`].
    Challenge(Challenge),
    /// [`kind::PAGE_REQUEST`].
    PageRequest(PageRequest),
    /// [`kind::PAGE`].
    Page(Page<'a>),
    /// [`kind::BUCKETS`].
    Buckets(Buckets<'a>),
    /// [`kind::REFUSED`].
    Refused(Refused),
    /// A section of this type. It belongs to another part of the node, or to a later protocol.
    #[serde(skip)]
    Unknown(u8),
}

impl<'a> Section<'a> {
    /// Decodes a body, but does not [check](Self::is_valid) it.
    #[must_use]
    pub fn decode(kind: u8, mut body: &'a [u8]) -> Option<Self> {
        Some(match kind {
            kind::PING => Self::Ping(decode(body)?),
            kind::ACK => Self::Ack(decode(body)?),
            kind::PING_REQ => Self::PingReq(decode(body)?),
            kind::NACK => Self::Nack(decode(body)?),
            kind::RUMOURS => Self::Rumours(Items::new(body)),
            kind::DETAILS => Self::Details(Details::decode(body)?),
            kind::HELLO => Self::Hello(Hello::decode(body)?),
            kind::CHALLENGE => Self::Challenge(Challenge::decode(body)?),
            kind::PAGE_REQUEST => Self::PageRequest(decode(body)?),
            kind::PAGE => {
                let page = take(&mut body)?;
                Self::Page(Page { rows: Items::new(body), ..page })
            }
            kind::BUCKETS if body.len() != 4 * BUCKETS => return None,
            kind::BUCKETS => Self::Buckets(Buckets(Items::new(body))),
            kind::REFUSED => Self::Refused(decode(body)?),
            _ => Self::Unknown(kind),
        })
    }

    /// Whether a node can have sent this section.
    pub(super) fn is_valid(&self) -> bool {
        match self {
            Self::PingReq(request) => request.target.is_usable(),
            Self::Rumours(rumours) => rumours.are_all(Rumour::is_valid),
            Self::Details(details) | Self::Hello(Hello { details, .. }) => details.is_valid(),
            Self::Challenge(challenge) => {
                challenge.observed.as_ref().is_none_or(Address::is_usable)
            }
            Self::Page(Page { first, next, rows, .. }) => {
                (*next == 0 || next > first)
                    && rows.are_all(|row| row.is_valid() && row.accuser.is_none())
            }
            _ => true,
        }
    }
}

/// Asks a helper to ping a member (SWIM section 3.1).
// The derived form is the one that people see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(remote = "Self")]
pub struct PingReq {
    /// The number that the helper's ack or nack returns.
    pub number: Token,
    /// The member to ping.
    pub target: Address,
}

impl PingReq {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::PING_REQ, self)
    }
}

impl Serialize for PingReq {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Self::serialize(self, serializer);
        }
        let family: u8 = if self.target.is_v4() { 4 } else { 6 };
        (self.number, family, Bare(Some(&self.target))).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PingReq {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserialize_flagged(deserializer)
    }
}

impl Flagged for PingReq {
    fn read<'de, A: SeqAccess<'de>>(fields: &mut A) -> Result<Self, A::Error> {
        let number = next(fields)?;
        let family @ (4_u8 | 6) = next(fields)? else {
            return Err(Error::custom("no family of addresses"));
        };
        Ok(Self { number, target: next_address(fields, family == 6)? })
    }
}

/// A series of rumours.
pub type Rumours<'a> = Items<'a, Rumour>;

/// A statement about a member.
// The derived form is the one that people see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(remote = "Self")]
pub struct Rumour {
    /// The address of the member.
    #[serde(rename = "addr")]
    pub address: Address,
    /// The state of the member.
    pub state: State,
    /// The incarnation of the member.
    #[serde(rename = "")]
    pub incarnation: Incarnation,
    /// Another member, which suspects this one. Only a rumour with the state `suspect` or `failed` can have one.
    pub accuser: Option<Address>,
}

/// The flags of a rumour. Its lowest two bits are the state.
const V6: u8 = 4;
const ACCUSER: u8 = 8;
const ACCUSER_V6: u8 = 16;

impl Rumour {
    /// Appends the rumour to an open section. Returns `false`, and appends nothing, if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push(self)
    }

    fn is_valid(&self) -> bool {
        let accuses = matches!(self.state, State::Suspect | State::Failed);
        self.address.is_usable()
            && self.incarnation.is_valid()
            && self.accuser.as_ref().is_none_or(|accuser| accuses && accuser.is_usable())
    }
}

impl Serialize for Rumour {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Self::serialize(self, serializer);
        }
        let accuser = self.accuser.as_ref();
        let flags = self.state as u8
            | flag_if(!self.address.is_v4(), V6)
            | accuser.map_or(0, |it| ACCUSER | flag_if(!it.is_v4(), ACCUSER_V6));
        (flags, Bare(Some(&self.address)), Packed::from(self.incarnation), Bare(accuser))
            .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Rumour {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserialize_flagged(deserializer)
    }
}

impl Flagged for Rumour {
    fn read<'de, A: SeqAccess<'de>>(fields: &mut A) -> Result<Self, A::Error> {
        let flags: u8 = next(fields)?;
        Ok(Self {
            state: State::from_bits(flags),
            address: next_address(fields, flags & V6 != 0)?,
            incarnation: next::<Packed, _>(fields)?.into(),
            accuser: match flags & !(3 | V6) {
                0 => None,
                rest if rest & !ACCUSER_V6 == ACCUSER => {
                    Some(next_address(fields, rest != ACCUSER)?)
                }
                _ => return Err(Error::custom("flags without a meaning")),
            },
        })
    }
}

/// The answer to a sender that has not proved yet that it receives datagrams at its address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Challenge {
    /// The hello that answers this challenge must echo this token.
    pub token: Token,
    /// The token of the hello that this challenge answers; `None` if it answers a datagram without a hello.
    #[serde(serialize_with = "if_present")]
    pub echo: Option<Token>,
    /// The source address of the hello, if it differs from the advertised one. Only a challenge with an echo has it.
    #[serde(serialize_with = "bare")]
    pub observed: Option<Address>,
}

fn bare<S: Serializer>(address: &Option<Address>, serializer: S) -> Result<S::Ok, S::Error> {
    Bare(address.as_ref()).serialize(serializer)
}

impl Challenge {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::CHALLENGE, self)
    }

    /// The length of the body says which fields it has.
    fn decode(mut body: &[u8]) -> Option<Self> {
        let (token, echo) = (take(&mut body)?, take(&mut body));
        let observed = match *body {
            [] => None,
            [a, b, c, d, low, high] => {
                Some(Address::v4([a, b, c, d], u16::from_le_bytes([low, high])))
            }
            [ref ip @ .., low, high] => {
                let address = Address::v6(*ip.as_array()?, u16::from_le_bytes([low, high]));
                Some((!address.is_v4()).then_some(address)?)
            }
            [_] => return None,
        };
        Some(Self { token, echo, observed })
    }
}

/// The refusal of an introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The token of the hello that is refused.
    pub echo: Token,
    /// The reason.
    pub reason: Refusal,
}

impl Refused {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::REFUSED, self)
    }
}

/// The reason why a node refused an introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "u8")]
pub enum Refusal {
    /// Live members take up all rows of the member table.
    Full = 1,
    /// The two nodes have no protocol in common.
    Protocol = 2,
    /// Another live node uses the address.
    Conflict = 3,
}

impl TryFrom<u8> for Refusal {
    type Error = u8;

    fn try_from(number: u8) -> Result<Self, u8> {
        match number {
            1 => Ok(Self::Full),
            2 => Ok(Self::Protocol),
            3 => Ok(Self::Conflict),
            _ => Err(number),
        }
    }
}

impl Serialize for Refusal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.collect_str(self);
        }
        serializer.serialize_u8(*self as u8)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Full => "its member table is full",
            Self::Protocol => "no protocol version in common",
            Self::Conflict => "another live node uses this address",
        })
    }
}

/// A request for a page of rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageRequest {
    /// The requested buckets: bit b stands for bucket b.
    #[serde(with = "fixed")]
    pub buckets: u64,
    /// Where the page starts in the receiver's member table: 0, or `next` of the previous page.
    #[serde(with = "fixed")]
    pub first: u16,
}

impl PageRequest {
    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(&self, builder: &mut Builder<'_>) -> bool {
        builder.push_section(kind::PAGE_REQUEST, self)
    }
}

/// The answer to a [`PageRequest`] or to [`Buckets`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page<'a> {
    /// The requested buckets, or those whose digests differ.
    #[serde(with = "fixed")]
    pub buckets: u64,
    /// Where this page starts in the sender's member table.
    #[serde(with = "fixed")]
    pub first: u16,
    /// Where the next page starts; 0 = this page is the last one.
    #[serde(with = "fixed")]
    pub next: u16,
    /// The rows of live and dead members, as rumours without an accuser.
    #[serde(skip_deserializing)]
    pub rows: Rumours<'a>,
}

impl Page<'_> {
    /// Appends the section. `rows` appends the rows, and returns the value for [`next`](Self::next).
    pub fn encode(
        builder: &mut Builder<'_>,
        buckets: u64,
        first: u16,
        rows: impl FnOnce(&mut Builder<'_>) -> u16,
    ) -> bool {
        builder.section(kind::PAGE, |builder| {
            let fits = builder.push(&Page { buckets, first, next: 0, rows: Items::default() });
            let at = builder.len() - size_of::<u16>();
            let next = rows(builder);
            builder.patch(at, &next.to_le_bytes());
            fits
        })
    }
}

/// The digests of all buckets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Buckets<'a>(Items<'a, Bucket>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Bucket {
    #[serde(with = "fixed")]
    digest: u32,
}

impl Buckets<'_> {
    /// The digests, from bucket 0 on.
    pub fn digests(self) -> impl Iterator<Item = u32> {
        self.0.map(|bucket| bucket.digest)
    }

    /// Appends the section. Returns `false` if there is no room.
    pub fn encode(builder: &mut Builder<'_>, digests: &[u32; BUCKETS]) -> bool {
        builder.section(kind::BUCKETS, |builder| {
            digests.iter().all(|&digest| builder.push(&Bucket { digest }))
        })
    }
}
