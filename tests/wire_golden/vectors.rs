//! The golden vectors. `vectors.txt` has the bytes of datagrams, and this file has the value to which each one decodes.
//! `malformed.txt` has datagrams that a decoder must refuse. Comments in both text files explain the bytes.

use midge::wire::{
    Challenge, Header, Mood, PageRequest, PingReq, Refusal, Refused, Rumour, Token, kind,
};
use midge::{Address, Incarnation, State};

use crate::council;
use crate::model::{OwnedDetails, OwnedSection, Packet};

/// A datagram, and the value to which it decodes.
pub(crate) struct Vector {
    pub name: &'static str,
    pub cluster: &'static str,
    pub bytes: Vec<u8>,
    pub packet: Packet,
}

/// A datagram in a file.
pub(crate) struct Block {
    pub name: &'static str,
    pub cluster: &'static str,
    pub bytes: Vec<u8>,
}

/// Reads the datagrams in a file: their names, clusters and bytes.
fn blocks(text: &'static str) -> impl Iterator<Item = Block> {
    let text = text.split_once('[').expect("there are vectors").1;
    text.split("\n[").map(|block| {
        let (name, rest) = block.split_once("]\n").expect("a name in brackets");
        let mut lines = rest.lines().map(|line| line.split('#').next().unwrap().trim());
        let cluster = lines.find_map(|line| line.strip_prefix("cluster ")).expect("a cluster");
        let digits: String = lines.collect::<Vec<_>>().join(" ");
        let bytes = digits.split_whitespace().map(|b| u8::from_str_radix(b, 16).expect(name));
        Block { name, cluster, bytes: bytes.collect() }
    })
}

/// All malformed vectors.
pub(crate) fn malformed() -> Vec<Block> {
    blocks(include_str!("malformed.txt")).collect()
}

/// All valid vectors.
pub(crate) fn vectors() -> Vec<Vector> {
    let mut named = values();
    let vectors = blocks(include_str!("vectors.txt")).map(|Block { name, cluster, bytes }| {
        let at = named.iter().position(|(known, _)| *known == name);
        let packet = named.remove(at.unwrap_or_else(|| panic!("no value for {name}"))).1;
        Vector { name, cluster, bytes, packet }
    });
    let vectors = vectors.collect();
    assert!(named.is_empty(), "no bytes for {:?}", named[0].0);
    vectors
}

/// Returns the vector with this name.
pub(crate) fn vector(name: &str) -> Vector {
    vectors().into_iter().find(|vector| vector.name == name).expect(name)
}

const EPOCH: u64 = 1_700_000_000_000;
const HEADER: Header = Header {
    advertised: None,
    partial: false,
    wants_details: false,
    leaving: false,
    incarnation: Incarnation { epoch: EPOCH, refutation: 5 },
    digest: 0x0403_0201,
    mood: Mood::Stays,
};

const A: Address = Address::v4([10, 0, 0, 1], 6434);
const B: Address = Address::v4([10, 0, 0, 2], 6434);
const C: Address = Address::v4([192, 168, 255, 254], 65_535);
const A6: Address = Address::v6([0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1], 6434);
const B6: Address =
    Address::v6([0xfe, 0x80, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0x12, 0x34], 1);

const TOKEN: [u8; 4] = [0x11, 0x12, 0x13, 0x14];
const OTHER: [u8; 4] = [0x21, 0x22, 0x23, 0x24];

fn rumour(state: State, address: Address, epoch: u64, refutation: u32) -> Rumour {
    Rumour { address, incarnation: Incarnation { epoch, refutation }, state, accuser: None }
}

fn accused(by: Address, rumour: Rumour) -> Rumour {
    Rumour { accuser: Some(by), ..rumour }
}

fn small() -> OwnedDetails {
    let (name, tags) = ("a".to_owned(), String::new());
    let later = Vec::new();
    OwnedDetails {
        life: [1, 2, 3, 4],
        id: 0,
        protocol: (1, 1),
        period_ms: 1_000,
        name,
        tags,
        later,
    }
}

/// Details with two bytes at the end that belong to no field of protocol 2. Nodes skip such bytes.
fn later() -> OwnedDetails {
    OwnedDetails { protocol: (1, 2), later: vec![0x2a, 0x07], ..small() }
}

/// The bytes of the two fields that protocol 3 adds to the details. `name` is the whole name if it is long, and
/// otherwise empty. `more_tags` are the tags that have no room in the field `tags`.
pub(crate) fn long_fields(name: &str, more_tags: &str) -> Vec<u8> {
    let text = |text: &str| {
        let (low, high) = ((text.len() & 0x7f) as u8, (text.len() >> 7) as u8);
        let length = if high == 0 { vec![low] } else { vec![low | 0x80, high] };
        [&length, text.as_bytes()].concat()
    };
    [text(name), text(more_tags)].concat()
}

/// Details with a long name. The field `name` has the short form, which ends with a checksum of the whole name.
fn long_name() -> OwnedDetails {
    OwnedDetails {
        protocol: (1, 3),
        name: "prometheus-alertmanager~2b8fb0ec".to_owned(),
        tags: "zone=eu-1,rack=17".to_owned(),
        later: long_fields("prometheus-alertmanager-59b955578d-9sgmv", ""),
        ..small()
    }
}

fn long() -> OwnedDetails {
    let image = "registry.example/payments/api@sha256:\
                 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
    OwnedDetails {
        tags: format!("zone=eu-1,image={image}"),
        later: long_fields(
            "prometheus-alertmanager-59b955578d-9sgmv",
            "commit=0a1b2c3d4e5f,role=web",
        ),
        ..long_name()
    }
}

fn full() -> OwnedDetails {
    OwnedDetails {
        life: [1, 2, 3, 4],
        id: 0x1122_3344_5566_7788,
        protocol: (1, 3),
        period_ms: 60_000,
        name: "node-ä-7".to_owned(),
        tags: "zone=eu-1,rack=17".to_owned(),
        later: Vec::new(),
    }
}

fn longest() -> OwnedDetails {
    OwnedDetails {
        life: [0xff; 4],
        id: u64::MAX,
        protocol: (255, 255),
        period_ms: u32::MAX,
        name: "n".repeat(32),
        tags: format!("k={}", "v".repeat(126)),
        later: Vec::new(),
    }
}

fn longest_with_later_fields() -> OwnedDetails {
    OwnedDetails {
        name: format!("{}~7cef18c1", "n".repeat(23)),
        later: long_fields(&"n".repeat(63), &format!("l={}", "w".repeat(381))),
        ..longest()
    }
}

fn challenge(echo: Option<[u8; 4]>, observed: Option<Address>) -> OwnedSection {
    OwnedSection::Challenge(Challenge { token: Token(OTHER), echo: echo.map(Token), observed })
}

/// The value of each vector.
fn values() -> Vec<(&'static str, Packet)> {
    let mut all = Vec::new();
    for (name, header) in headers() {
        all.push((name, Packet { header, sections: vec![OwnedSection::Ping(TOKEN)] }));
    }
    for (name, header, number) in extreme_headers() {
        all.push((name, Packet { header, sections: vec![OwnedSection::Ping(number)] }));
    }
    let header = Header { advertised: Some(A6), ..HEADER };
    for (name, details) in
        [("hello_longest", longest()), ("hello_long", longest_with_later_fields())]
    {
        let (token, echo, uptime_s) = (TOKEN, Some(OTHER), u32::MAX);
        let hello = OwnedSection::Hello { token, echo, uptime_s, details };
        all.push((name, Packet { header, sections: vec![hello] }));
    }
    all.push(("empty", Packet { header: HEADER, sections: vec![] }));
    all.push(("several", several()));
    let sections = [0xaa, 0xbb].map(|byte| OwnedSection::Unknown(64, vec![byte])).into();
    all.push(("unknown_twice", Packet { header: HEADER, sections }));
    let plain = probes().into_iter().chain(rumours()).chain(introductions()).chain(tables());
    let council = council::vectors().into_iter();
    let council = council.map(|(name, section)| (name, OwnedSection::Council(Box::new(section))));
    for (name, section) in plain.chain(council).chain(message_sections()) {
        all.push((name, Packet { header: HEADER, sections: vec![section] }));
    }
    all
}

fn headers() -> [(&'static str, Header); 7] {
    [
        ("ping", HEADER),
        ("ping_other_cluster", HEADER),
        ("ping_advertised_v4", Header { advertised: Some(A), ..HEADER }),
        ("ping_advertised_v6", Header { advertised: Some(A6), ..HEADER }),
        ("ping_partial", Header { partial: true, ..HEADER }),
        ("ping_wants_details", Header { wants_details: true, ..HEADER }),
        ("ping_leaving", Header { leaving: true, ..HEADER }),
    ]
}

fn extreme_headers() -> [(&'static str, Header, [u8; 4]); 2] {
    let greatest = Header {
        advertised: Some(A6),
        partial: true,
        wants_details: true,
        leaving: true,
        incarnation: Incarnation { epoch: (1 << 42) - 1, refutation: (1 << 31) - 1 },
        digest: u32::MAX,
        mood: Mood::Stays,
    };
    [("ping_all_flags", greatest, [0xff; 4]), ("ping_zero", Header::default(), [0; 4])]
}

fn probes() -> Vec<(&'static str, OwnedSection)> {
    let request = |target| OwnedSection::PingReq(PingReq { number: Token(TOKEN), target });
    let ids = [council::COUNCIL.id, council::A, council::B].map(u64::to_le_bytes);
    let old_pre_vote = [ids.as_flattened(), &[7, 5, 0xac, 2]].concat();
    vec![
        ("ack", OwnedSection::Ack(TOKEN)),
        ("ping_req_v4", request(B)),
        ("ping_req_v6", request(B6)),
        ("nack", OwnedSection::Nack(TOKEN)),
        ("unknown", OwnedSection::Unknown(200, vec![0, 1, 2, 3, 4])),
        ("unknown_empty", OwnedSection::Unknown(0, vec![])),
        ("unknown_old_council", OwnedSection::Unknown(32, old_pre_vote)),
    ]
}

/// The sections of messages. They are `Unknown` here, because `src/wire` does not decode them: `src/message` does.
fn message_sections() -> Vec<(&'static str, OwnedSection)> {
    let connection = [1, 2, 3, 4, 5, 6, 7, 8];
    // A chunk or an ack begins with the connection and the number of the request, here 300.
    let about = |rest: &[u8]| [&connection[..], &[0xac, 2], rest].concat();
    let connect = [&connection[..4], &123_456_u64.to_le_bytes()].concat();
    let accept = [&connect, &connection[4..]].concat();
    vec![
        ("message_connect", OwnedSection::Unknown(kind::MESSAGE_CONNECT, connect)),
        ("message_accept", OwnedSection::Unknown(kind::MESSAGE_ACCEPT, accept)),
        (
            "message_chunk",
            OwnedSection::Unknown(kind::MESSAGE_CHUNK, about(b"\0\x90\x4e\x02\0\0hi")),
        ),
        (
            "message_chunk_answer",
            OwnedSection::Unknown(kind::MESSAGE_CHUNK, about(b"\x02\x81\x80\x80\x01\x01\x04\x01h")),
        ),
        ("message_ack", OwnedSection::Unknown(kind::MESSAGE_ACK, about(&[0, 5, 0]))),
        ("message_ack_refused", OwnedSection::Unknown(kind::MESSAGE_ACK, about(&[5]))),
    ]
}

fn rumours() -> Vec<(&'static str, OwnedSection)> {
    use State::{Alive, Failed, Left, Suspect};
    let one = |rumour| OwnedSection::Rumours(vec![rumour]);
    vec![
        ("rumours_none", OwnedSection::Rumours(vec![])),
        ("rumour_alive_v4", one(rumour(Alive, B, EPOCH, 0))),
        ("rumour_alive_v6", one(rumour(Alive, B6, EPOCH, 127))),
        ("rumour_alive_long", one(rumour(Alive, C, (1 << 42) - 1, (1 << 31) - 1))),
        ("rumour_suspect", one(rumour(Suspect, B, EPOCH, 128))),
        ("rumour_suspect_accuser_v4", one(accused(A, rumour(Suspect, B, EPOCH, 0)))),
        ("rumour_suspect_accuser_v6", one(accused(A6, rumour(Suspect, B, EPOCH, 0)))),
        ("rumour_suspect_v6_accuser_v4", one(accused(A, rumour(Suspect, B6, EPOCH, 0)))),
        ("rumour_failed", one(rumour(Failed, B, EPOCH, 0))),
        ("rumour_failed_v6_accuser_v6", one(accused(A6, rumour(Failed, B6, 1, 0)))),
        ("rumour_left", one(rumour(Left, B, 0, 0))),
    ]
}

fn introductions() -> Vec<(&'static str, OwnedSection)> {
    let refused = |reason| OwnedSection::Refused(Refused { echo: Token(TOKEN), reason });
    let hello =
        |echo, uptime_s, details| OwnedSection::Hello { token: TOKEN, echo, uptime_s, details };
    vec![
        ("details_small", OwnedSection::Details(small())),
        ("details_full", OwnedSection::Details(full())),
        ("details_longest", OwnedSection::Details(longest())),
        ("details_long_name", OwnedSection::Details(long_name())),
        ("details_long", OwnedSection::Details(long())),
        ("details_later", OwnedSection::Details(later())),
        ("hello", hello(None, 0, small())),
        ("hello_later", hello(None, 0, later())),
        ("hello_echo", hello(Some(OTHER), 300, full())),
        ("challenge", challenge(None, None)),
        ("challenge_echo", challenge(Some(TOKEN), None)),
        ("challenge_observed_v4", challenge(Some(TOKEN), Some(C))),
        ("challenge_observed_v6", challenge(Some(TOKEN), Some(B6))),
        ("refused_full", refused(Refusal::Full)),
        ("refused_protocol", refused(Refusal::Protocol)),
        ("refused_conflict", refused(Refusal::Conflict)),
    ]
}

fn tables() -> Vec<(&'static str, OwnedSection)> {
    use State::{Alive, Failed, Left, Suspect};
    let request = |buckets, first| OwnedSection::PageRequest(PageRequest { buckets, first });
    let page = |buckets, first, next, rows| OwnedSection::Page { buckets, first, next, rows };
    let every_state = vec![
        rumour(Alive, A, EPOCH, 1),
        rumour(Suspect, B, EPOCH, 0),
        rumour(Failed, B6, EPOCH, 0),
        rumour(Left, C, EPOCH, 0),
    ];
    let ten = (1..=10).map(|i| rumour(Alive, Address::v4([10, 0, 1, i], 6434), EPOCH, 0));
    vec![
        ("page_request", request(u64::MAX, 0)),
        ("page_request_on", request(1 << 63 | 2, 1_234)),
        ("page_empty", page(1, 0, 0, vec![])),
        ("page", page(u64::MAX, 0, 700, every_state)),
        ("page_long", page(u64::MAX, 700, 65_535, ten.collect())),
        ("buckets", OwnedSection::Buckets((0..64).map(|i| i * 0x0101_0101 + 0x80).collect())),
    ]
}

fn several() -> Packet {
    let rumours =
        vec![accused(A, rumour(State::Suspect, B, EPOCH, 0)), rumour(State::Alive, C, EPOCH, 0)];
    Packet {
        header: Header { advertised: Some(B), ..HEADER },
        sections: vec![
            OwnedSection::Ack(TOKEN),
            OwnedSection::Rumours(rumours),
            OwnedSection::Unknown(31, vec![0xff]),
            OwnedSection::Details(small()),
        ],
    }
}
