//! Writes the fields of a datagram. Most have the same names in `docs/wire.md`.

use midge::limits::MTU_BYTES;
use midge::seal::VERSION_SEALED;
use midge::wire::key_notice::is_notice;
use midge::wire::kind::{COUNCIL_REQUEST, LOCK_REQUEST, MESSAGE_CONNECT};
use midge::wire::{
    self, Details, Flaw, Header, LongDetails, Malformed, Rumours, Section, Token, VERSION,
};
use midge::{Address, Incarnation};

use super::council;
use super::output::Output;
use crate::sys::text::parts;

/// The names of the sections of membership, in the order of their types. The first type is 1.
const SECTIONS: &str = "ping ack ping-req nack rumours details hello challenge page-request \
                        page buckets refused";

/// The names of the sections of the council. The first type is [`COUNCIL_REQUEST`].
const COUNCIL: &str = "council-request council-note";

/// The names of the sections of locks. The first type is [`LOCK_REQUEST`].
const LOCKS: &str = "lock-request lock-note";

/// The names of the sections of messages. The first type is [`MESSAGE_CONNECT`].
const MESSAGES: &str = "message-connect message-accept message-chunk message-ack";

const OF_OTHER_CLUSTER: &str = "the checksum is not that of the cluster";

/// The flags of the header that are reserved for later protocols.
const RESERVED_FLAGS: u8 = 0xe0;

/// Writes the error of a datagram if it has one, and its fields if they can be decoded. `error` is what the caller has
/// found wrong, or empty. Returns the error, or an empty text.
pub(super) fn datagram(
    output: &mut Output<'_>,
    cluster: Option<&str>,
    bytes: &[u8],
    mut error: &'static str,
) -> &'static str {
    if !error.is_empty() {
        // The caller has found an error already. Any other error would only follow from that one.
    } else if bytes.len() > MTU_BYTES {
        error = "longer than 1200 bytes";
    } else if is_notice(bytes) {
        output.flag("key_notice", true);
        if cluster.is_none_or(|name| wire::header::is_of(name, bytes)) {
            return "";
        }
        error = OF_OTHER_CLUSTER;
    } else if bytes.first() == Some(&VERSION_SEALED) {
        error = "sealed; --key-file PATH opens it";
    } else if bytes.first().is_some_and(|version| *version != VERSION) {
        error = "not version 1, so not of midge";
    }
    if !error.is_empty() {
        output.text("error", error);
        return error;
    }
    match wire::read(bytes) {
        Ok(datagram) => {
            if cluster.is_some_and(|name| !wire::header::is_of(name, bytes)) {
                error = OF_OTHER_CLUSTER;
                output.text("error", error);
            }
            header(output, &datagram.header, bytes, cluster.is_none());
            for it in datagram.sections() {
                section(output, &it);
                // For a section of another part than membership, `section` writes only the name and the length.
                if let Some(of_part) = datagram.part_section(it.kind()) {
                    council::section(output, &of_part);
                }
            }
        }
        Err(Malformed { offset, section, flaw }) => {
            error = match flaw {
                Flaw::Cut => "it ends too early",
                Flaw::Value => "a value that is not allowed there",
                Flaw::Surplus => "bytes behind the last field",
                Flaw::Twice => "a second section of its type",
            };
            output.text("error", error);
            output.number("offset", offset as u64);
            match section {
                None => output.text("section", "header"),
                Some(section) => kind(output, section),
            }
        }
    }
    error
}

/// Writes the name of a section.
fn kind(output: &mut Output<'_>, kind: u8) {
    let (names, first) = match kind {
        ..LOCK_REQUEST => (SECTIONS, 1),
        LOCK_REQUEST..MESSAGE_CONNECT => (LOCKS, LOCK_REQUEST),
        MESSAGE_CONNECT..COUNCIL_REQUEST => (MESSAGES, MESSAGE_CONNECT),
        COUNCIL_REQUEST.. => (COUNCIL, COUNCIL_REQUEST),
    };
    match parts(names, b' ').nth(usize::from(kind).wrapping_sub(usize::from(first))) {
        Some(name) => output.text("section", name),
        None => output.number("section", u64::from(kind)),
    }
}

fn header(output: &mut Output<'_>, header: &Header, bytes: &[u8], unchecked: bool) {
    let (checksum, flags) = match *bytes {
        [_version, a, b, c, d, flags, ..] => (u32::from_le_bytes([a, b, c, d]), flags),
        // `wire::read` accepts no datagram without these bytes.
        _ => (0, 0),
    };
    output.hex("tag", u64::from(checksum), 8);
    output.flag("tag_unchecked", unchecked);
    address(output, "advertised", header.advertised.as_ref());
    incarnation(output, header.incarnation);
    output.hex("digest", u64::from(header.digest), 8);
    output.flag("partial", header.partial);
    output.flag("wants_details", header.wants_details);
    output.flag("leaving", header.leaving);
    if flags & RESERVED_FLAGS > 0 {
        output.hex("later_flags", u64::from(flags & RESERVED_FLAGS), 2);
    }
}

fn incarnation(output: &mut Output<'_>, incarnation: Incarnation) {
    output.number("epoch", incarnation.epoch);
    output.number("refutation", u64::from(incarnation.refutation));
}

fn section(output: &mut Output<'_>, section: &Section<'_>) {
    output.begin(1);
    kind(output, section.kind());
    match section {
        Section::Ping(number) | Section::Ack(number) | Section::Nack(number) => {
            output.token("number", *number);
        }
        Section::PingReq(request) => {
            output.token("number", request.number);
            output.display("target", &request.target);
        }
        Section::Rumours(rumours) => rows(output, *rumours),
        Section::Details(it) => details(output, it),
        Section::Hello(hello) => {
            output.token("token", hello.token);
            echo(output, hello.echo);
            output.number("uptime_s", u64::from(hello.uptime_s));
            details(output, &hello.details);
        }
        Section::Challenge(challenge) => {
            output.token("token", challenge.token);
            echo(output, challenge.echo);
            address(output, "observed", challenge.observed.as_ref());
        }
        Section::PageRequest(request) => {
            output.hex("buckets", request.buckets, 16);
            output.number("first", u64::from(request.first));
        }
        Section::Page(page) => {
            output.hex("buckets", page.buckets, 16);
            output.number("first", u64::from(page.first));
            output.number("next", u64::from(page.next));
            rows(output, page.rows);
        }
        Section::Buckets(buckets) => {
            for (bucket, digest) in buckets.digests().enumerate() {
                output.begin(2);
                output.number("bucket", bucket as u64);
                output.hex("digest", u64::from(digest), 8);
            }
        }
        Section::Refused(refused) => {
            output.token("echo", refused.echo);
            output.display("reason", &refused.reason);
        }
        Section::Unknown(_, bytes) => output.number("bytes", *bytes as u64),
    }
}

fn echo(output: &mut Output<'_>, token: Option<Token>) {
    if let Some(token) = token {
        output.token("echo", token);
    }
}

fn address(output: &mut Output<'_>, key: &str, address: Option<&Address>) {
    if let Some(address) = address {
        output.display(key, address);
    }
}

fn rows(output: &mut Output<'_>, rumours: Rumours<'_>) {
    for rumour in rumours {
        output.begin(2);
        output.display("addr", &rumour.address);
        output.text("state", rumour.state.name());
        incarnation(output, rumour.incarnation);
        address(output, "accuser", rumour.accuser.as_ref());
    }
}

fn details(output: &mut Output<'_>, details: &Details<'_>) {
    output.token("life", Token(details.life));
    output.hex("id", details.id, 16);
    output.number("protocol_low", u64::from(details.protocol_low));
    output.number("protocol_high", u64::from(details.protocol_high));
    output.number("period_ms", u64::from(details.period_ms));
    output.quoted("name", details.name);
    output.quoted("tags", details.tags);
    let LongDetails { name, tags, is_diskless } = details.long();
    if !name.is_empty() {
        output.quoted("long_name", name);
    }
    if !tags.is_empty() {
        output.quoted("more_tags", tags);
    }
    if is_diskless {
        output.number("diskless", 1);
    }
    if !details.later.is_empty() {
        output.number("later_bytes", details.later.len() as u64);
    }
}
