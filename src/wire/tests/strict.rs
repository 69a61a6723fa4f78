//! Tests of the decoder: each valid value has exactly one encoding, and the decoder refuses all others.

use std::format;
use std::string::String;
use std::vec::Vec;

use super::{
    CLUSTER, HEADER, HEADER_BYTES, join, unassigned, with_checksum, with_length, with_section,
};
use crate::config::short_name;
use crate::limits::MTU_BYTES;
use crate::reject::Reject;
use crate::wire::{Flaw, LongDetails, Malformed, Section, kind, open, read};

/// Encoded addresses with the port 6434.
const V4: [u8; 6] = [10, 0, 0, 1, 0x22, 0x19];
const V6: [u8; 18] = [0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0x22, 0x19];
/// The epoch 1,700,000,000,000 and the refutation 5.
const INCARNATION: [u8; 7] = [0x00, 0x68, 0xe5, 0xcf, 0x8b, 0x01, 5];

fn verdict(datagram: &[u8]) -> Result<(), Reject> {
    open(CLUSTER, datagram).map(|_| ())
}

#[track_caller]
fn accepted(kind: u8, body: &[u8]) {
    assert_eq!(verdict(&with_section(kind, body)), Ok(()), "section {kind}: {body:02x?}");
}

#[track_caller]
fn malformed(kind: u8, body: &[u8]) {
    let datagram = with_section(kind, body);
    assert_eq!(verdict(&datagram), Err(Reject::Malformed), "section {kind}: {body:02x?}");
}

/// IP addresses that a datagram must not contain.
const NO_HOST_V4: [[u8; 4]; 4] =
    [[0, 0, 0, 0], [224, 0, 0, 1], [239, 255, 255, 255], [255, 255, 255, 255]];
const NO_HOST_V6: [[u8; 16]; 3] = [
    [0; 16],
    [0xff, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
    // An IPv4-mapped address.
    [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 10, 0, 0, 1],
];

/// Encoded addresses that are invalid, because of their IP address or their port; `true` = IPv6.
fn bad_addresses() -> impl Iterator<Item = (bool, Vec<u8>)> {
    let v4 = NO_HOST_V4.iter().map(|ip| (false, join(&[ip, &[0x22, 0x19]])));
    let v6 = NO_HOST_V6.iter().map(|ip| (true, join(&[ip, &[0x22, 0x19]])));
    let port_0 = [(false, join(&[&V4[..4], &[0, 0]])), (true, join(&[&V6[..16], &[0, 0]]))];
    v4.chain(v6).chain(port_0)
}

#[test]
fn smallest_datagram_is_a_header() {
    assert_eq!(verdict(&with_checksum(&HEADER_BYTES)), Ok(()));
    assert_eq!(open(CLUSTER, &with_checksum(&HEADER_BYTES)).unwrap().header, HEADER);
    assert_eq!(verdict(&with_checksum(&HEADER_BYTES[..11])), Err(Reject::Short));
    assert_eq!(verdict(&[]), Err(Reject::Short));
}

#[test]
fn datagram_longer_than_the_limit_is_rejected() {
    // The header has 17 bytes, the section's type has 1, and its length has 2. The type 99 is unknown.
    for (length, expected) in [(MTU_BYTES, Ok(())), (MTU_BYTES + 1, Err(Reject::Long))] {
        let body = length - 20;
        let prefix = [99, (body & 0x7f) as u8 | 0x80, (body >> 7) as u8];
        let datagram = with_checksum(&join(&[&HEADER_BYTES, &prefix, &std::vec![0; body]]));
        assert_eq!(datagram.len(), length);
        assert_eq!(verdict(&datagram), expected);
    }
}

#[test]
fn header_flags_without_a_meaning_are_ignored() {
    // The flag 1 announces an IPv4 address, and 2 an IPv6 address. A header with both flags is malformed.
    for flags in 0..=255_u8 {
        let advertised: &[u8] = match flags & 3 {
            1 => &V4,
            2 => &V6,
            _ => &[],
        };
        let datagram = with_checksum(&join(&[&[flags], advertised, &HEADER_BYTES[1..]]));
        if flags & 3 == 3 {
            assert_eq!(verdict(&datagram), Err(Reject::Malformed));
            continue;
        }
        let header = open(CLUSTER, &datagram).unwrap().header;
        assert_eq!(header.partial, flags & 4 != 0);
        assert_eq!(header.wants_details, flags & 8 != 0);
        assert_eq!(header.leaving, flags & 16 != 0);
        assert_eq!(header.advertised.is_some(), flags & 3 != 0);
        assert_eq!(header.incarnation, HEADER.incarnation);
    }
}

#[test]
fn header_fields_out_of_range_are_malformed() {
    // After the checksum, a header has flags (1 byte), epoch (6 bytes), refutation (1 to 5 bytes) and digest (4 bytes).
    let bad_epoch = [0, 0, 0, 0, 0, 0, 4, 5, 1, 2, 3, 4];
    assert_eq!(verdict(&with_checksum(&bad_epoch)), Err(Reject::Malformed), "2^42");
    let last_epoch = [0, 0xff, 0xff, 0xff, 0xff, 0xff, 3, 5, 1, 2, 3, 4];
    assert_eq!(verdict(&with_checksum(&last_epoch)), Ok(()), "2^42 - 1");
    let last_refutation = [0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x07, 1, 2, 3, 4];
    assert_eq!(verdict(&with_checksum(&last_refutation)), Ok(()), "2^31 - 1");
    let bad_refutation = [0, 0, 0, 0, 0, 0, 0, 0x80, 0x80, 0x80, 0x80, 0x08, 1, 2, 3, 4];
    assert_eq!(verdict(&with_checksum(&bad_refutation)), Err(Reject::Malformed), "2^31");
    // The varint `0x85, 0` is longer than it has to be.
    let long_refutation = [0, 0x00, 0x68, 0xe5, 0xcf, 0x8b, 0x01, 0x85, 0, 1, 2, 3, 4];
    assert_eq!(verdict(&with_checksum(&long_refutation)), Err(Reject::Malformed));
    for (v6, address) in bad_addresses() {
        let datagram = with_checksum(&join(&[&[1 + u8::from(v6)], &address, &HEADER_BYTES[1..]]));
        assert_eq!(verdict(&datagram), Err(Reject::Malformed), "{address:02x?}");
    }
}

#[test]
fn section_that_is_cut_off_is_malformed() {
    // A ping has the type 1. The type 99 is unknown.
    for tail in [&[1][..], &[1, 4, 0, 0, 0], &[99, 0x80], &[99, 0x80, 0x00], &[99, 1]] {
        let datagram = with_checksum(&join(&[&HEADER_BYTES, tail]));
        assert_eq!(verdict(&datagram), Err(Reject::Malformed), "{tail:02x?}");
    }
    // A malformed refusal follows a valid ping.
    let datagram = with_checksum(&join(&[&HEADER_BYTES, &[1, 4, 0, 0, 0, 0], &[12, 1, 9]]));
    assert_eq!(verdict(&datagram), Err(Reject::Malformed));
}

/// If sections could repeat, one datagram could cause much work. Types from 64 on are not assigned. Their sections may
/// repeat, because the decoder only skips them.
#[test]
fn repeated_section_of_a_type_below_64_is_malformed() {
    let unknown = unassigned().next_back().unwrap();
    for kind in 0..=255 {
        // A body that `open` accepts. In sections of the council, of locks and of messages, `open` accepts any body.
        let body: &[u8] = match kind {
            kind::PING | kind::ACK | kind::NACK | kind::CHALLENGE => &[1; 4],
            kind::PING_REQ => &[1, 2, 3, 4, 4, 10, 0, 0, 1, 0x22, 0x19],
            kind::DETAILS => &[0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 1, b'a', 0],
            kind::HELLO => {
                &[1, 1, 1, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 1, b'a', 0]
            }
            kind::PAGE_REQUEST => &[0; 10],
            kind::PAGE => &[0; 12],
            kind::BUCKETS => continue, // its length has two bytes; see below
            kind::REFUSED => &[1; 5],
            _ => &[],
        };
        accepted(kind, body);
        let section = join(&[&[kind, body.len() as u8], body]);
        let expected = if kind < 64 { Err(Reject::Malformed) } else { Ok(()) };
        for between in [&[][..], &[unknown, 0]] {
            let datagram = with_checksum(&join(&[&HEADER_BYTES, &section, between, &section]));
            assert_eq!(verdict(&datagram), expected, "{kind}");
        }
    }
    let buckets = join(&[&[kind::BUCKETS, 0x80, 2], &[0; 256]]);
    assert_eq!(verdict(&with_checksum(&join(&[&HEADER_BYTES, &buckets]))), Ok(()));
    let twice = with_checksum(&join(&[&HEADER_BYTES, &buckets, &buckets]));
    assert_eq!(verdict(&twice), Err(Reject::Malformed));
}

#[test]
fn section_with_a_wrong_length_or_refusal_reason_is_malformed() {
    for length in 0..100 {
        let body = std::vec![1; length];
        for (kind, right) in [(kind::PING, 4), (kind::ACK, 4), (kind::NACK, 4)] {
            if length == right { accepted(kind, &body) } else { malformed(kind, &body) }
        }
        if length == 10 {
            accepted(kind::PAGE_REQUEST, &body);
        } else {
            malformed(kind::PAGE_REQUEST, &body);
        }
        // A token has 4 bytes. An echo of 4 bytes may follow, and then an address of 6 or 18 bytes.
        if [4, 8, 14, 26].contains(&length) {
            accepted(kind::CHALLENGE, &body);
        } else {
            malformed(kind::CHALLENGE, &body);
        }
        malformed(kind::BUCKETS, &body);
    }
    for length in [255, 256, 257] {
        let prefix = [kind::BUCKETS, (length & 0x7f) as u8 | 0x80, (length >> 7) as u8];
        let datagram = with_checksum(&join(&[&HEADER_BYTES, &prefix, &std::vec![0; length]]));
        assert_eq!(verdict(&datagram).is_ok(), length == 256);
    }
    for reason in 0..=255 {
        if (1..=3).contains(&reason) {
            accepted(kind::REFUSED, &[9, 9, 9, 9, reason]);
        } else {
            malformed(kind::REFUSED, &[9, 9, 9, 9, reason]);
        }
    }
    malformed(kind::REFUSED, &[]);
    malformed(kind::REFUSED, &[9, 9, 9, 9]);
    malformed(kind::REFUSED, &[9, 9, 9, 9, 1, 1]);
}

#[test]
fn ping_request_needs_a_usable_address_of_the_stated_family() {
    let number = [1, 2, 3, 4];
    accepted(kind::PING_REQ, &join(&[&number, &[4], &V4]));
    accepted(kind::PING_REQ, &join(&[&number, &[6], &V6]));
    malformed(kind::PING_REQ, &join(&[&number, &[6], &V4]));
    malformed(kind::PING_REQ, &join(&[&number, &[4], &V6]));
    malformed(kind::PING_REQ, &join(&[&number, &[4], &V4, &[0]]));
    for family in [0, 1, 2, 3, 5, 7, 0x84, 255] {
        malformed(kind::PING_REQ, &join(&[&number, &[family], &V4]));
    }
    for (v6, address) in bad_addresses() {
        malformed(kind::PING_REQ, &join(&[&number, &[if v6 { 6 } else { 4 }], &address]));
    }
}

#[test]
fn challenge_with_an_unusable_address_is_malformed() {
    for (_, address) in bad_addresses() {
        malformed(kind::CHALLENGE, &join(&[&[1; 8], &address]));
    }
}

/// `docs/wire.md` lists the flags. Only the states suspect (1) and failed (2) can have an accuser.
#[test]
fn rumour_with_invalid_flags_is_malformed() {
    for flags in 0..=255_u8 {
        let address: &[u8] = if flags & 4 != 0 { &V6 } else { &V4 };
        let accuser: &[u8] = match flags & 24 {
            8 => &V4,
            24 => &V6,
            _ => &[],
        };
        let body = join(&[&[flags], address, &INCARNATION, accuser]);
        let may_have_accuser = matches!(flags & 3, 1 | 2);
        let valid = flags < 32 && flags & 24 != 16 && (flags & 8 == 0 || may_have_accuser);
        if valid { accepted(kind::RUMOURS, &body) } else { malformed(kind::RUMOURS, &body) }
    }
}

#[test]
fn rumour_with_an_unusable_address_or_incarnation_is_malformed() {
    for (v6, address) in bad_addresses() {
        let flags = if v6 { 4 } else { 0 };
        malformed(kind::RUMOURS, &join(&[&[flags], &address, &INCARNATION]));
        let flags = if v6 { 8 + 16 + 1 } else { 8 + 1 };
        malformed(kind::RUMOURS, &join(&[&[flags], &V4, &INCARNATION, &address]));
    }
    // The epoch 2^42 and the refutation 2^31 are too large, and the varint `0x80, 0` is too long.
    malformed(kind::RUMOURS, &join(&[&[0], &V4, &[0, 0, 0, 0, 0, 4, 0]]));
    accepted(kind::RUMOURS, &join(&[&[0], &V4, &[0xff, 0xff, 0xff, 0xff, 0xff, 3, 0]]));
    malformed(kind::RUMOURS, &join(&[&[0], &V4, &[0, 0, 0, 0, 0, 0, 0x80, 0]]));
    accepted(kind::RUMOURS, &join(&[&[0], &V4, &[0; 6], &[0xff, 0xff, 0xff, 0xff, 0x07]]));
    malformed(kind::RUMOURS, &join(&[&[0], &V4, &[0; 6], &[0x80, 0x80, 0x80, 0x80, 0x08]]));
    malformed(kind::RUMOURS, &join(&[&[0], &V4, &[0; 6], &[0xff, 0xff, 0xff, 0xff, 0x0f]]));
}

#[test]
fn rumour_that_is_cut_off_is_malformed() {
    let rumour = join(&[&[0], &V4, &INCARNATION]);
    assert_eq!(rumour.len(), 14);
    accepted(kind::RUMOURS, &[]);
    accepted(kind::RUMOURS, &join(&[&rumour, &rumour, &rumour]));
    for cut in 1..14 {
        malformed(kind::RUMOURS, &join(&[&rumour, &rumour[..cut]]));
    }
}

#[test]
fn page_that_does_not_advance_or_has_an_accuser_is_malformed() {
    let page =
        |first: u16, next: u16| join(&[&[0xff; 8], &first.to_le_bytes(), &next.to_le_bytes()]);
    // In the last page, `next` is 0. In all other pages, `next` has to be greater than `first`.
    for (first, next) in [(0, 0), (0, 1), (5, 0), (5, 6), (65_534, 65_535), (65_535, 0)] {
        accepted(kind::PAGE, &page(first, next));
    }
    for (first, next) in [(1, 1), (5, 5), (5, 4), (65_535, 1), (65_535, 65_535)] {
        malformed(kind::PAGE, &page(first, next));
    }
    malformed(kind::PAGE, &page(0, 0)[..11]);
    let row = join(&[&[1], &V4, &INCARNATION]);
    accepted(kind::PAGE, &join(&[&page(0, 0), &row, &row]));
    malformed(kind::PAGE, &join(&[&page(0, 0), &row, &row[..13]]));
    let with_accuser = join(&[&[8 + 1], &V4, &INCARNATION, &V4]);
    accepted(kind::RUMOURS, &with_accuser);
    malformed(kind::PAGE, &join(&[&page(0, 0), &row, &with_accuser]));
}

/// Encodes details. `low` and `high` are the lowest and the highest protocol that the sender supports.
fn details(low: u8, high: u8, period: &[u8], name: &[u8], tags: &[u8]) -> Vec<u8> {
    join(&[&[7; 4], &[8; 8], &[low, high], period, &with_length(name), &with_length(tags)])
}

/// 1,000 ms as a varint.
const PERIOD: &[u8] = &[0xe8, 7];

#[test]
fn details_with_valid_fields_are_accepted() {
    accepted(kind::DETAILS, &details(1, 1, PERIOD, b"a", b""));
    accepted(kind::DETAILS, &details(1, 255, &[0], &[b'n'; 32], b"k=v,l="));
    accepted(kind::DETAILS, &details(255, 255, PERIOD, "ä\u{2603}".as_bytes(), b"a.b-c_D9=="));
}

#[test]
fn details_with_an_invalid_field_are_malformed() {
    for (low, high) in [(0, 0), (0, 1), (2, 1), (255, 254)] {
        malformed(kind::DETAILS, &details(low, high, PERIOD, b"a", b""));
    }
    for period in [&[0x80, 0][..], &[0xe8, 0x87, 0], &[0xff, 0xff, 0xff, 0xff, 0x10]] {
        malformed(kind::DETAILS, &details(1, 1, period, b"a", b""));
    }
    for name in [&b""[..], &[b'n'; 33], b"a\nb", b"\x7f", "\u{85}".as_bytes(), b"\xff", b"\0"] {
        malformed(kind::DETAILS, &details(1, 1, PERIOD, name, b""));
    }
    for tags in [
        &b"k"[..],
        b"=v",
        b"k=v,",
        b"k=v,k=w",
        b"k k=v",
        b",",
        b"k=\n",
        b"k=\xc3",
        "ä=v".as_bytes(),
    ] {
        malformed(kind::DETAILS, &details(1, 1, PERIOD, b"a", tags));
    }
}

#[test]
fn details_of_later_protocols_may_have_more_fields() {
    // From protocol 3 on, two more texts follow the tags. They are empty here (`0, 0`). Unknown fields come last: after
    // the tags in protocol 2, and after the two texts in protocols above 3.
    for (high, long) in [(2, &[][..]), (4, &[0, 0]), (255, &[0, 0])] {
        for later in [&[0][..], &[0xff; 40]] {
            let body = join(&[&details(1, high, PERIOD, b"a", b"k=v"), long, later]);
            accepted(kind::DETAILS, &body);
            // In a hello, the details follow a token, the byte 0 (no echo), and the uptime: 9 s.
            accepted(kind::HELLO, &join(&[&[1; 4], &[0, 9], &body]));
            let datagram = with_section(kind::DETAILS, &body);
            let Some(Section::Details(read)) = open(CLUSTER, &datagram).unwrap().sections().next()
            else {
                panic!("the section has details");
            };
            assert_eq!((read.tags, read.later), ("k=v", later));
        }
    }
}

/// The header has 17 bytes. The type and the length of a section have one byte each.
#[test]
fn malformed_datagram_is_reported_with_position_and_reason() {
    let flaw = |body: &[u8]| {
        let datagram = with_checksum(&join(&[&HEADER_BYTES, body]));
        let Malformed { offset, section, flaw } = read(&datagram).unwrap_err();
        (offset, section, flaw)
    };
    let ping: &[u8] = &[kind::PING, 4, 1, 2, 3, 4];
    let rumour = join(&[&[0], &V4, &INCARNATION]);
    let rumours = |tail: &[u8]| join(&[&[kind::RUMOURS, 14 + tail.len() as u8], &rumour, tail]);
    for (body, expected) in [
        (&[9][..], (17, Some(9), Flaw::Cut)),
        (&[kind::PING, 4, 1, 2, 3], (17, Some(kind::PING), Flaw::Cut)),
        (&[kind::PING, 3, 1, 2, 3], (17, Some(kind::PING), Flaw::Value)),
        (&join(&[ping, ping]), (23, Some(kind::PING), Flaw::Twice)),
        (&join(&[ping, &[99, 2, 0]]), (23, Some(99), Flaw::Cut)),
        (&join(&[ping, &rumours(&[0x40])]), (23, Some(kind::RUMOURS), Flaw::Value)),
    ] {
        assert_eq!(flaw(body), expected, "{body:02x?}");
    }
    assert_eq!(read(&[1, 0, 0, 0, 0, 3]).unwrap_err().section, None);
}

/// Tools ignore the checksum, because it depends on the name of the cluster, which they may not know.
#[test]
fn datagram_with_a_wrong_checksum_can_be_read_by_tools() {
    let mut datagram = with_section(kind::PING, &[1, 2, 3, 4]);
    datagram[1] ^= 1;
    assert_eq!(verdict(&datagram), Err(Reject::Checksum));
    assert_eq!(read(&datagram).unwrap().header, HEADER);
}

#[test]
fn tags_of_more_than_128_bytes_need_the_fields_of_protocol_3() {
    let tags = |length: usize| join(&[b"k=", &std::vec![b'v'; length - 2]]);
    for high in [1, 2, 3, 4] {
        accepted(kind::DETAILS, &details(1, high, PERIOD, b"a", &tags(128)));
        malformed(kind::DETAILS, &details(1, high, PERIOD, b"a", &tags(129)));
    }
}

/// Encodes details with the two texts that protocol 3 adds: the long name and the further tags. `texts` contains the
/// name, the tags, the long name and the further tags.
fn long_details(high: u8, texts: [&str; 4], later: &[u8]) -> Vec<u8> {
    let [name, tags, long_name, more_tags] = texts.map(str::as_bytes);
    let old = details(1, high, PERIOD, name, tags);
    join(&[&old, &with_length(long_name), &with_length(more_tags), later])
}

#[test]
fn long_details_have_only_one_encoding() {
    let name = "prometheus-alertmanager-59b955578d-9sgmv";
    let short = &*short_name(name);
    let (tag_126, tag_129) = (format!("k={}", "v".repeat(124)), format!("k={}", "v".repeat(127)));
    let tag_385 = format!("l={}", "v".repeat(383));
    // The further tags begin with the first tag that does not fit into the 128 bytes of the tags.
    for texts in [
        [short, "", name, ""],
        [short, "a=1", name, ""],
        ["a", &tag_126, "", "b="],
        ["a", "a=1", "", &tag_129],
        ["a", "", "", &tag_129],
        ["a", &tag_126, "", &tag_385],
        [short, &tag_126, name, "b=,c=3"],
        [&short_name(&"n".repeat(63)), "", &"n".repeat(63), ""],
    ] {
        accepted(kind::DETAILS, &long_details(3, texts, &[]));
        accepted(kind::DETAILS, &long_details(4, texts, &[7]));
        accepted(kind::HELLO, &join(&[&[1; 4], &[0, 9], &long_details(3, texts, &[])]));
    }
    // In some of these cases, the name or the long name is wrong. In the others, the further tags are invalid, repeated
    // or too long, or there is still room for them in the 128 bytes of the tags.
    for texts in [
        [&short[1..], "", name, ""],
        [name, "", name, ""],
        ["a", "", "a", ""],
        [short, "", "", "b=2"],
        ["a", "a=1", "", "b=2"],
        ["a", &tag_126, "", "b"],
        ["a", &tag_126, "", "k=2"],
        ["a", &tag_126, "", &format!("{tag_385}v")],
        [&short_name(&"n".repeat(64)), "", &"n".repeat(64), ""],
        [&short_name(&format!("{name}\n")), "", &format!("{name}\n"), ""],
    ] {
        malformed(kind::DETAILS, &long_details(3, texts, &[]));
        malformed(kind::DETAILS, &long_details(4, texts, &[7]));
    }
    accepted(kind::DETAILS, &long_details(4, ["a", "", "", ""], &[7]));
}

#[test]
fn long_details_are_split_and_joined_again() {
    for length in [0, 1, 32, 33, 63] {
        for tags in ["", "a=1", &long_tags(127), &long_tags(128), &long_tags(129), &long_tags(512)]
        {
            let name = "n".repeat(length);
            let (first, long) = LongDetails::split(&name, tags);
            assert_eq!(long.name, if length > 32 { &*name } else { "" });
            let comma = if first.is_empty() || long.tags.is_empty() { "" } else { "," };
            assert_eq!(format!("{first}{comma}{}", long.tags), tags);
            assert_eq!(long.tags.is_empty(), tags.len() <= 128);
        }
    }
}

fn long_tags(length: usize) -> String {
    let tags = (0..length / 8).map(|at| format!("k{at:03}=v")).collect::<Vec<_>>().join(",");
    let rest = length - tags.len();
    tags + &"v".repeat(rest)
}

/// The echo byte of a hello is 1 if an echoed token follows, else 0 (`docs/wire.md`).
#[test]
fn hello_with_a_wrong_echo_byte_uptime_or_length_is_malformed() {
    let details = details(1, 1, PERIOD, b"a", b"");
    accepted(kind::HELLO, &join(&[&[1; 4], &[0, 9], &details]));
    accepted(kind::HELLO, &join(&[&[1; 4], &[1], &[2; 4], &[9], &details]));
    malformed(kind::HELLO, &join(&[&[1; 4], &[2], &[2; 4], &[9], &details]));
    malformed(kind::HELLO, &join(&[&[1; 4], &[0, 0x89, 0], &details]));
    for cut in 0..6 + details.len() {
        malformed(kind::HELLO, &join(&[&[1; 4], &[0, 9], &details])[..cut]);
    }
}
