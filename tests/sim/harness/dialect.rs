//! A later protocol, invented for tests. [`to_later`] converts a datagram of this version to the later protocol, and
//! [`from_later`] converts it back.
//!
//! The protocol adds only what `docs/wire.md` allows:
//!
//! - a section [`EXTRA`] in each datagram that has room for it, and a field at the end of the [`Details`]. All nodes
//!   can ignore both, so they are sent to all nodes. [`from_later`] removes the section, but leaves the field in the
//!   details, to test that the code of this version skips it;
//! - a ping and an ack of other types, [`PING_2`] and [`ACK_2`]. A node that does not know them
//!   does not answer, so nodes send them only if all live members understand the later protocol.

use midge::limits::MTU_BYTES;
use midge::wire::{self, Builder, Datagram, Details, Hello, PROTOCOL, Section, header, kind};

/// The number of the later protocol.
pub(crate) const LATER: u8 = PROTOCOL + 1;

/// Ping and ack of the later protocol.
pub(crate) const PING_2: u8 = unassigned_after(kind::PING);
pub(crate) const ACK_2: u8 = unassigned_after(PING_2);
/// The section that each datagram has if there is room for it, except for challenges and refusals.
pub(crate) const EXTRA: u8 = unassigned_after(ACK_2);

const EXTRA_BODY: &[u8] = b"of a later protocol";
/// The field at the end of the details: any two bytes.
const FIELD: &[u8] = &[0x2a, 0x07];
/// The two fields that protocol 3 added to the details, both empty. This version leaves them out if both are empty. The
/// later protocol has to send them, because its own field comes after them.
const EMPTY_FIELDS: &[u8] = &[0, 0];

/// The next type that has no meaning in this version.
const fn unassigned_after(kind: u8) -> u8 {
    if kind::is_assigned(kind + 1) { unassigned_after(kind + 1) } else { kind + 1 }
}

/// How many parts of the later protocol have been received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Received {
    pub(crate) extras: u64,
    pub(crate) fields: u64,
    pub(crate) pings: u64,
    pub(crate) acks: u64,
}

/// Converts a datagram to the later protocol. `in_use` is the protocol that the sender uses. If this is lower than
/// [`LATER`], pings and acks keep their types.
pub(crate) fn to_later(cluster: &str, bytes: &[u8], in_use: u8) -> Vec<u8> {
    let datagram = wire::open(cluster, bytes).expect("a node sends what can be read");
    let uses_later = in_use >= LATER;
    let mut buffer = [0; MTU_BYTES];
    let mut builder = begin(&mut buffer, &datagram);
    let mut must_not_grow = false;
    let sections: Vec<_> = datagram.sections().zip(bodies(&datagram)).collect();
    // A challenge or a refusal must not be longer than the datagram that it answers, so it goes without `EXTRA`.
    for (section, _) in &sections {
        must_not_grow |= matches!(section, Section::Challenge(_) | Section::Refused(_));
    }
    for (section, (kind, body)) in sections {
        let fits = match section {
            Section::Ping(_) if uses_later => put(&mut builder, PING_2, body),
            Section::Ack(_) if uses_later => put(&mut builder, ACK_2, body),
            Section::Details(it) => with_field(it).encode(&mut builder),
            Section::Hello(it) => {
                Hello { details: with_field(it.details), ..it }.encode(&mut builder)
            }
            _ => put(&mut builder, kind, body),
        };
        if !fits {
            // With the added field, the datagram would be too long. So it is sent without any later parts.
            return bytes.to_vec();
        }
    }
    // If there is no room for `EXTRA`, the datagram goes without it.
    let _ = !must_not_grow && put(&mut builder, EXTRA, EXTRA_BODY);
    end(cluster, builder)
}

/// Converts a datagram to this version, and counts the parts of the later protocol in `received`. A datagram that
/// cannot be decoded stays as it is.
pub(crate) fn from_later(cluster: &str, bytes: &[u8], received: &mut Received) -> Vec<u8> {
    let Ok(datagram) = wire::open(cluster, bytes) else { return bytes.to_vec() };
    // If the added fields have no room, `to_later` leaves them out. They need up to four bytes. One more byte may be
    // needed to encode the length of their section.
    let is_full = bytes.len() + EMPTY_FIELDS.len() + FIELD.len() + 1 > MTU_BYTES;
    let mut buffer = [0; MTU_BYTES];
    let mut builder = begin(&mut buffer, &datagram);
    for (section, (kind, body)) in datagram.sections().zip(bodies(&datagram)) {
        let kind = match (section, kind) {
            (_, EXTRA) => {
                assert_eq!(body, EXTRA_BODY);
                received.extras += 1;
                continue;
            }
            (_, PING_2) => {
                received.pings += 1;
                kind::PING
            }
            (_, ACK_2) => {
                received.acks += 1;
                kind::ACK
            }
            (Section::Details(details) | Section::Hello(Hello { details, .. }), _) => {
                // These are the details of the sender, because a node sends no others. The field is missing only if the
                // sender does not know the later protocol, or if the datagram had no room.
                let has_no_room = is_full && !details.later.ends_with(FIELD);
                let has_field = details.protocol_high >= LATER && !has_no_room;
                assert_eq!(details.later.ends_with(FIELD), has_field);
                received.fields += u64::from(has_field);
                kind
            }
            _ => kind,
        };
        assert!(put(&mut builder, kind, body), "no section has grown");
    }
    end(cluster, builder)
}

fn with_field(details: Details<'_>) -> Details<'_> {
    Details { long: Some(details.long.unwrap_or_default()), later: FIELD, ..details }
}

fn begin<'a>(buffer: &'a mut [u8; MTU_BYTES], datagram: &Datagram<'_>) -> Builder<'a> {
    let mut builder = Builder::new(buffer);
    assert!(datagram.header.encode(&mut builder), "the header was in a datagram");
    builder
}

fn put(builder: &mut Builder<'_>, kind: u8, body: &[u8]) -> bool {
    builder.section(kind, |b| b.put_bytes(body))
}

fn end(cluster: &str, mut builder: Builder<'_>) -> Vec<u8> {
    header::write_checksum(cluster, &mut builder);
    builder.bytes().to_vec()
}

/// The type and body of each section of a valid datagram.
pub(crate) fn bodies<'a>(datagram: &Datagram<'a>) -> Vec<(u8, &'a [u8])> {
    datagram.sections().of_part(0..=u8::MAX).map(|it| (it.kind(), it.body())).collect()
}
