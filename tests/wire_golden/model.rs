//! Decoded datagrams that own their data. This file also computes checksums and finds the sections of a datagram
//! without the code of midge, so that the tests notice mistakes in that code.

use midge::limits::{BUCKETS, MTU_BYTES};
use midge::wire::{
    Buckets, Builder, Challenge, Datagram, Details, Header, Hello, Page, PageRequest, PartSection,
    PingReq, Refused, Rumour, Section, Token, header, kind,
};
use midge::{council, message};

/// Details that own their strings.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct OwnedDetails {
    pub life: [u8; 4],
    pub id: u64,
    /// The lowest and the highest protocol that the node understands.
    pub protocol: (u8, u8),
    pub period_ms: u32,
    pub name: String,
    pub tags: String,
    /// The fields that follow the tags, encoded.
    pub later: Vec<u8>,
}

impl OwnedDetails {
    fn of(details: Details<'_>) -> Self {
        let Details { life: Token(life), id, protocol_low, protocol_high, period_ms, .. } = details;
        let mut buffer = [0; MTU_BYTES];
        let mut later = Builder::new(&mut buffer);
        assert!(
            details.long.is_none_or(|long| later.push(&long)) && later.put_bytes(details.later)
        );
        let protocol = (protocol_low, protocol_high);
        let (name, tags, later) = (details.name.into(), details.tags.into(), later.bytes().into());
        Self { life, id, protocol, period_ms, name, tags, later }
    }

    fn borrow(&self) -> Details<'_> {
        let &Self { life, id, protocol: (protocol_low, protocol_high), period_ms, .. } = self;
        let (name, tags, later) = (&self.name, &self.tags, &self.later);
        let (life, long) = (Token(life), None);
        Details { life, id, protocol_low, protocol_high, period_ms, name, tags, long, later }
    }
}

/// A section that owns its data.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum OwnedSection {
    Ping([u8; 4]),
    Ack([u8; 4]),
    PingReq(PingReq),
    Nack([u8; 4]),
    Rumours(Vec<Rumour>),
    Details(OwnedDetails),
    Hello { token: [u8; 4], echo: Option<[u8; 4]>, uptime_s: u32, details: OwnedDetails },
    Challenge(Challenge),
    PageRequest(PageRequest),
    Page { buckets: u64, first: u16, next: u16, rows: Vec<Rumour> },
    Buckets(Vec<u32>),
    Refused(Refused),
    Council(Box<council::Section>),
    Unknown(u8, Vec<u8>),
}

impl OwnedSection {
    /// The type of the section.
    pub(crate) fn kind(&self) -> u8 {
        match self {
            Self::Ping(_) => kind::PING,
            Self::Ack(_) => kind::ACK,
            Self::PingReq(_) => kind::PING_REQ,
            Self::Nack(_) => kind::NACK,
            Self::Rumours(_) => kind::RUMOURS,
            Self::Details(_) => kind::DETAILS,
            Self::Hello { .. } => kind::HELLO,
            Self::Challenge(_) => kind::CHALLENGE,
            Self::PageRequest(_) => kind::PAGE_REQUEST,
            Self::Page { .. } => kind::PAGE,
            Self::Buckets(_) => kind::BUCKETS,
            Self::Refused(_) => kind::REFUSED,
            Self::Council(section) => section.kind(),
            Self::Unknown(kind, _) => *kind,
        }
    }

    /// Copies a decoded section. `body` is its encoded body, which only unknown sections keep.
    fn of(section: Section<'_>, body: &[u8]) -> Self {
        match section {
            Section::Ping(Token(number)) => Self::Ping(number),
            Section::Ack(Token(number)) => Self::Ack(number),
            Section::PingReq(request) => Self::PingReq(request),
            Section::Nack(Token(number)) => Self::Nack(number),
            Section::Rumours(rumours) => Self::Rumours(rumours.collect()),
            Section::Details(details) => Self::Details(OwnedDetails::of(details)),
            Section::Hello(Hello { token: Token(token), echo, uptime_s, details }) => {
                let echo = echo.map(|Token(echo)| echo);
                Self::Hello { token, echo, uptime_s, details: OwnedDetails::of(details) }
            }
            Section::Challenge(challenge) => Self::Challenge(challenge),
            Section::PageRequest(request) => Self::PageRequest(request),
            Section::Page(Page { buckets, first, next, rows }) => {
                Self::Page { buckets, first, next, rows: rows.collect() }
            }
            Section::Buckets(buckets) => Self::Buckets(buckets.digests().collect()),
            Section::Refused(refused) => Self::Refused(refused),
            Section::Unknown(kind) => Self::of_council(&PartSection::new(kind, body))
                .unwrap_or_else(|| Self::Unknown(kind, body.to_vec())),
        }
    }

    /// `None` unless a node would write exactly these bytes. The council's decoder also takes others, such as those with
    /// the fields of a later protocol.
    fn of_council(section: &PartSection<'_>) -> Option<Self> {
        let decoded = council::Section::decode(section)?;
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        assert!(decoded.encode(&mut builder), "{decoded:?}");
        let again = PartSection::new(section.kind(), bodies(builder.bytes())[0]);
        assert_eq!(council::Section::decode(&again).as_ref(), Some(&decoded));
        (again.body() == section.body()).then(|| Self::Council(Box::new(decoded)))
    }

    /// Returns `false` if the datagram has no room for the section.
    fn encode(&self, builder: &mut Builder<'_>) -> bool {
        match self {
            Self::Ping(number) => builder.push_section(kind::PING, &Token(*number)),
            Self::Ack(number) => builder.push_section(kind::ACK, &Token(*number)),
            Self::PingReq(request) => request.encode(builder),
            Self::Nack(number) => builder.push_section(kind::NACK, &Token(*number)),
            Self::Rumours(rumours) => {
                builder.section(kind::RUMOURS, |b| rumours.iter().all(|r| r.encode(b)))
            }
            Self::Details(details) => details.borrow().encode(builder),
            Self::Hello { token, echo, uptime_s, details } => {
                let details = details.borrow();
                let (token, echo) = (Token(*token), echo.map(Token));
                Hello { token, echo, uptime_s: *uptime_s, details }.encode(builder)
            }
            Self::Challenge(challenge) => challenge.encode(builder),
            Self::PageRequest(request) => request.encode(builder),
            Self::Page { buckets, first, next, rows } => {
                let mut complete = true;
                let page = Page::encode(builder, *buckets, *first, |b| {
                    complete = rows.iter().all(|row| row.encode(b));
                    *next
                });
                page && complete
            }
            Self::Buckets(digests) => {
                let digests: [u32; BUCKETS] = digests.as_slice().try_into().unwrap();
                Buckets::encode(builder, &digests)
            }
            Self::Refused(refused) => refused.encode(builder),
            Self::Council(section) => section.encode(builder),
            Self::Unknown(kind, body) => builder.section(*kind, |b| b.put_bytes(body)),
        }
    }
}

/// A decoded datagram.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Packet {
    pub header: Header,
    pub sections: Vec<OwnedSection>,
}

impl Packet {
    pub(crate) fn of(datagram: &Datagram<'_>, bytes: &[u8]) -> Self {
        let header = datagram.header;
        let sections: Vec<_> = datagram.sections().collect();
        let bodies = bodies(&bytes[sections_start(&header)..]);
        assert_eq!(sections.len(), bodies.len(), "no section is lost");
        let owned = sections.into_iter().zip(bodies).map(|(it, body)| OwnedSection::of(it, body));
        Self { header, sections: owned.collect() }
    }

    /// Encodes the datagram. Returns `None` if it is too long. Also checks that the encoder writes nothing behind the
    /// end of the datagram.
    pub(crate) fn encode(&self, cluster: &str) -> Option<Vec<u8>> {
        let mut buffer = [0xa5; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        let fits = self.header.encode(&mut builder)
            && self.sections.iter().all(|section| section.encode(&mut builder));
        if !fits {
            return None;
        }
        header::write_checksum(cluster, &mut builder);
        let len = builder.len();
        assert!(buffer[len..].iter().all(|byte| *byte == 0xa5), "written beyond the end");
        Some(buffer[..len].to_vec())
    }
}

/// Where the sections begin: behind the version, the checksum and the header. The sizes are those in `docs/wire.md`.
fn sections_start(header: &Header) -> usize {
    let advertised = header.advertised.map_or(0, |a| if a.ip().is_ipv4() { 6 } else { 18 });
    let significant_bits = 32 - header.incarnation.refutation.leading_zeros() as usize;
    1 + 4 + 1 + advertised + 6 + significant_bits.div_ceil(7).max(1) + 4
}

/// Returns the encoded body of each section. `sections` are the bytes of a valid datagram after its header.
pub(crate) fn bodies(mut sections: &[u8]) -> Vec<&[u8]> {
    let mut bodies = Vec::new();
    while let [_, length, rest @ ..] = sections {
        let (length, rest) = match (length, rest) {
            (0..=127, rest) => (usize::from(*length), rest),
            (low, [high @ 0..=127, rest @ ..]) => {
                (usize::from(low & 127) | usize::from(*high) << 7, rest)
            }
            _ => panic!("no datagram has a section of 16,384 bytes"),
        };
        let (body, rest) = rest.split_at(length);
        bodies.push(body);
        sections = rest;
    }
    assert!(sections.is_empty());
    bodies
}

/// CRC-32C bit by bit, from RFC 3720 section 12.1.
fn crc_32c(bytes: impl IntoIterator<Item = u8>) -> u32 {
    !bytes.into_iter().fold(u32::MAX, |crc, byte| {
        (0..8).fold(crc ^ u32::from(byte), |crc, _| {
            if crc & 1 == 1 { (crc >> 1) ^ 0x82f6_3b78 } else { crc >> 1 }
        })
    })
}

/// The flags of a header without those that the decoder ignores: 64, and 128 without 32.
pub(crate) const fn known_flags(flags: u8) -> u8 {
    flags & if flags & 32 == 0 { 31 } else { !64 }
}

/// Writes the right checksum into a datagram.
pub(crate) fn set_checksum(cluster: &str, datagram: &mut [u8]) {
    let [version, _, _, _, _, rest @ ..] = &*datagram else { panic!("no room for a checksum") };
    let covered = cluster.bytes().chain([0, *version]).chain(rest.iter().copied());
    let checksum = crc_32c(covered).to_le_bytes();
    datagram[1..5].copy_from_slice(&checksum);
}

/// Decodes each message section, and encodes it again. Checks that this gives the same bytes. Returns the number of
/// well-formed sections.
pub(crate) fn check_messages(datagram: &Datagram<'_>) -> usize {
    let sections = datagram.sections().of_part(kind::MESSAGES);
    let is_accepted = |section: &PartSection<'_>| {
        let (mut again, mut given) = ([0; MTU_BYTES], [0; MTU_BYTES]);
        let mut again = Builder::new(&mut again);
        let is_accepted = message::Section::decode(section).is_some_and(|it| it.encode(&mut again));
        let mut given = Builder::new(&mut given);
        given.section(section.kind(), |b| b.put_bytes(section.body()));
        assert!(!is_accepted || again.bytes() == given.bytes(), "{section:02x?}");
        is_accepted
    };
    sections.filter(is_accepted).count()
}
