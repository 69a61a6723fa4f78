//! Sections: the pieces of a datagram. Each has a type, a length and a body in postcard format.

use core::ops::RangeInclusive;

use super::codec::{Reader, Token};
use super::introduction::{Challenge, Details, Hello, Refused};
use super::kind;
use super::probe::PingReq;
use super::reconcile::{Buckets, Page, PageRequest};
use super::rumour::Rumours;

/// A decoded section.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// A section of any other type: the type, and the length of the body in bytes. The section belongs to another part
    /// of the node, or this version of midge does not know its type.
    Unknown(u8, usize),
}

impl Section<'_> {
    /// The type of the section. It may be one that [`kind`] does not list.
    pub const fn kind(&self) -> u8 {
        match self {
            Self::Ping(_) => kind::PING,
            Self::Ack(_) => kind::ACK,
            Self::PingReq(_) => kind::PING_REQ,
            Self::Nack(_) => kind::NACK,
            Self::Rumours(_) => kind::RUMOURS,
            Self::Details(_) => kind::DETAILS,
            Self::Hello(_) => kind::HELLO,
            Self::Challenge(_) => kind::CHALLENGE,
            Self::PageRequest(_) => kind::PAGE_REQUEST,
            Self::Page(_) => kind::PAGE,
            Self::Buckets(_) => kind::BUCKETS,
            Self::Refused(_) => kind::REFUSED,
            Self::Unknown(kind, _) => *kind,
        }
    }
}

impl<'a> Section<'a> {
    /// Reads the next section. `checked` says whether this section was read before without an error. If so, the slow
    /// checks of rumours, names and tags are not repeated.
    pub(crate) fn read(reader: &mut Reader<'a>, checked: bool) -> Self {
        let kind = reader.byte();
        let mut body = Reader::new(reader.bytes_with_length());
        let b = &mut body;
        let section = match kind {
            kind::PING => Self::Ping(b.token()),
            kind::ACK => Self::Ack(b.token()),
            kind::PING_REQ => Self::PingReq(PingReq::read(b)),
            kind::NACK => Self::Nack(b.token()),
            kind::RUMOURS => Self::Rumours(Rumours::read(b, false, checked)),
            kind::DETAILS => Self::Details(Details::read(b, checked)),
            kind::HELLO => Self::Hello(Hello::read(b, checked)),
            kind::CHALLENGE => Self::Challenge(Challenge::read(b)),
            kind::PAGE_REQUEST => Self::PageRequest(PageRequest::read(b)),
            kind::PAGE => Self::Page(Page::read(b, checked)),
            kind::BUCKETS => Self::Buckets(Buckets::read(b)),
            kind::REFUSED => Self::Refused(Refused::read(b)),
            unknown => Self::Unknown(unknown, b.take_all().len()),
        };
        // Bytes that are left in the body are an error. Later protocols can add fields to the details, but
        // `Details::read` has already taken the bytes of these fields.
        reader.expect_whole(body);
        section
    }
}

/// The sections of a datagram, in order.
#[derive(Clone, Copy, Debug)]
pub struct Sections<'a>(Reader<'a>);

impl<'a> Sections<'a> {
    pub(super) const fn new(reader: Reader<'a>) -> Self {
        Self(reader)
    }

    /// The sections of one part of the node, such as the council. `kinds` are the section types of this part.
    pub fn of_part(self, kinds: RangeInclusive<u8>) -> impl Iterator<Item = PartSection<'a>> {
        let mut reader = self.0;
        let next = move || {
            let has_next = !reader.is_empty();
            has_next.then(|| PartSection { kind: reader.byte(), body: reader.bytes_with_length() })
        };
        core::iter::from_fn(next).filter(move |section| kinds.contains(&section.kind))
    }
}

impl<'a> Iterator for Sections<'a> {
    type Item = Section<'a>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.0.is_empty() { None } else { Some(Section::read(&mut self.0, true)) }
    }
}

/// A section that belongs to one part of the node: the council, the locks or the messages. The body is still encoded:
/// that part checks and decodes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartSection<'a> {
    kind: u8,
    body: &'a [u8],
}

impl<'a> PartSection<'a> {
    /// A section of this type with this body.
    #[must_use]
    pub const fn new(kind: u8, body: &'a [u8]) -> Self {
        Self { kind, body }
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

    /// The sections that a node has written for itself.
    pub(crate) fn all_in(bytes: &'a [u8]) -> impl Iterator<Item = Self> {
        Sections(Reader::new(bytes)).of_part(0..=u8::MAX)
    }
}
