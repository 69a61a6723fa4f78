//! Whole plain datagrams: those that a node has received, and those that it is about to send.

use core::ops::RangeInclusive;

use super::header::{BYTES_MIN, FRONT_BYTES, Header, VERSION, has_checksum};
use super::kind::{self, bit_of};
use super::{Builder, Hello, Items, Section, Token, take};
use crate::address::Address;
use crate::limits::MTU_BYTES;
use crate::reject::Reject;

/// Checks and decodes a plain datagram of the cluster with this name.
///
/// # Errors
/// [`Reject::Short`], [`Reject::Long`], [`Reject::Version`], [`Reject::Checksum`] or [`Reject::Malformed`].
pub fn open<'a>(cluster: &str, bytes: &'a [u8]) -> Result<Datagram<'a>, Reject> {
    check(cluster, bytes)?;
    read(bytes).map_err(|_| Reject::Malformed)
}

/// Checks the length, the version and the checksum of a plain datagram.
pub(crate) fn check(cluster: &str, bytes: &[u8]) -> Result<(), Reject> {
    check_length(bytes)?;
    (bytes.first() == Some(&VERSION)).ok_or(Reject::Version)?;
    has_checksum(cluster, bytes).ok_or(Reject::Checksum)
}

pub(crate) fn check_length(bytes: &[u8]) -> Result<(), Reject> {
    (bytes.len() >= BYTES_MIN).ok_or(Reject::Short)?;
    (bytes.len() <= MTU_BYTES).ok_or(Reject::Long)
}

/// Checks and decodes the header and the sections of membership. Ignores the version and the checksum.
///
/// # Errors
/// [`Malformed`], with the position and the reason.
#[inline(never)] // Its stack is free again when the node acts on the sections.
pub fn read(bytes: &[u8]) -> Result<Datagram<'_>, Malformed> {
    let mut rest = bytes.get(FRONT_BYTES..).unwrap_or_default();
    let Some(header) = take(&mut rest).filter(Header::is_valid) else {
        return Err(Malformed { offset: FRONT_BYTES, section: None, flaw: Flaw::Value });
    };
    let (sections, mut kinds) = (Sections(Items::new(rest)), 0);
    while let Some(&kind) = rest.first() {
        let offset = bytes.len() - rest.len();
        let malformed = |flaw| Malformed { offset, section: Some(kind), flaw };
        let PartSection { body, .. } = take(&mut rest).ok_or(malformed(Flaw::Cut))?;
        // This limits the work that a datagram can cause.
        (kinds & bit_of(kind) == 0).ok_or(malformed(Flaw::Twice))?;
        kinds |= bit_of(kind);
        let section = Section::decode(kind, body);
        section.as_ref().is_some_and(Section::is_valid).ok_or(malformed(Flaw::Value))?;
    }
    Ok(Datagram { header, sections, kinds })
}

/// Where and why a datagram does not decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The number of bytes before the header or the section.
    pub offset: usize,
    /// The type of the section; `None` for the header.
    pub section: Option<u8>,
    /// The reason.
    pub flaw: Flaw,
}

/// Why a datagram does not decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// The length of a section is wrong.
    Cut,
    /// A field is missing, is one too many, or has a value that is not allowed.
    Value,
    /// The datagram has a second section of the same type, below 64.
    Twice,
}

/// A datagram whose header and sections of membership are checked.
#[derive(Clone, Copy, Debug)]
pub struct Datagram<'a> {
    /// The description of the sender.
    pub header: Header,
    sections: Sections<'a>,
    /// The types of its sections, as bits.
    kinds: u64,
}

impl<'a> Datagram<'a> {
    /// `kind` must be below 64.
    pub(crate) const fn has(&self, kind: u8) -> bool {
        self.kinds & bit_of(kind) != 0
    }

    /// Whether the sender asks for an answer. Such a datagram does not show that the sender hears this node.
    pub(crate) const fn is_request(&self) -> bool {
        self.kinds & kind::REQUESTS != 0
    }

    /// Whether the datagram has sections of the council, and no others.
    pub(crate) const fn is_for_council(&self) -> bool {
        self.kinds != 0
            && self.kinds & !(bit_of(kind::COUNCIL_REQUEST) | bit_of(kind::COUNCIL_NOTE)) == 0
    }

    pub(crate) const fn has_sections_for_other_parts(&self) -> bool {
        self.kinds >> kind::OTHER_PARTS != 0
    }

    /// The hello, and the number of the ping that comes with it.
    #[inline(never)] // Its stack is free again when the node acts on the sections.
    pub(crate) fn greeting(&self) -> (Option<Hello<'a>>, Option<Token>) {
        let mut greeting = (None, None);
        if self.has(kind::HELLO) {
            for section in self.sections {
                match section {
                    Section::Hello(hello) => greeting.0 = Some(hello),
                    Section::Ping(number) => greeting.1 = Some(number),
                    _ => {}
                }
            }
        }
        greeting
    }

    /// The sections, in order.
    pub fn sections(&self) -> Sections<'a> {
        self.sections
    }
}

/// The sections of a datagram, in order.
#[derive(Clone, Copy, Debug)]
pub struct Sections<'a>(Items<'a, PartSection<'a>>);

impl<'a> Sections<'a> {
    /// The sections with these types, still encoded.
    pub fn of_part(self, kinds: RangeInclusive<u8>) -> impl Iterator<Item = PartSection<'a>> {
        self.0.filter(move |it| kinds.contains(&it.kind))
    }
}

impl<'a> Iterator for Sections<'a> {
    type Item = Section<'a>;

    fn next(&mut self) -> Option<Section<'a>> {
        let PartSection { kind, body } = self.0.next()?;
        Section::decode(kind, body)
    }
}

/// A section whose body is still encoded. The part of the node that owns its type decodes and checks it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct PartSection<'a> {
    kind: u8,
    #[serde(serialize_with = "as_bytes")]
    body: &'a [u8],
}

/// serde would otherwise write a slice byte by byte.
fn as_bytes<S: serde::Serializer>(bytes: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl<'a> PartSection<'a> {
    /// A section of this type with this body.
    #[must_use]
    pub const fn new(kind: u8, body: &'a [u8]) -> Self {
        Self { kind, body }
    }

    /// The sections that a node has written for itself.
    pub(crate) fn all_in(bytes: &'a [u8]) -> Items<'a, Self> {
        Items::new(bytes)
    }

    /// The type of the section. [`kind`] lists the types.
    #[must_use]
    pub const fn kind(&self) -> u8 {
        self.kind
    }

    /// The encoded body.
    #[must_use]
    pub const fn body(&self) -> &'a [u8] {
        self.body
    }
}

/// How a datagram is protected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Plain,
    /// Sealed with the key that comes so many keys after the one in use.
    Sealed {
        key_offset: u8,
    },
    /// Plain, even if the node requires sealing. Only key notices have this form.
    NeverSealed,
}

/// An outgoing datagram: a header, and the sections of all parts.
#[derive(Debug)]
pub struct Outgoing<'a> {
    pub(crate) to: Address,
    pub(crate) builder: Builder<'a>,
    /// `None` = the usual form for the receiver. A node ignores a form that it does not accept itself.
    pub(crate) form: Option<Form>,
}

impl Outgoing<'_> {
    /// Whether this datagram is an introduction. The seal of an introduction does not cover the address `to`, because
    /// the receiver may advertise another one.
    pub(crate) fn is_introduction(&self) -> bool {
        self.builder.has_any(bit_of(kind::HELLO) | bit_of(kind::CHALLENGE) | bit_of(kind::REFUSED))
    }

    /// Whether the receiver has to answer.
    pub(crate) fn expects_answer(&self) -> bool {
        self.builder.has_any(kind::REQUESTS)
    }

    /// Starts the datagram anew: removes all content, and writes this header.
    pub(crate) fn start(&mut self, to: &Address, header: &Header) {
        self.to = *to;
        self.builder.clear();
        header.encode(&mut self.builder);
    }
}

/// A datagram to send. It is in the first `len` bytes of the buffer of
/// [`Node::poll_transmit`](crate::Node::poll_transmit).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The receiver.
    pub to: Address,
    /// The length in bytes.
    pub len: usize,
}
