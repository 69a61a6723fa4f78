//! Tests of the wire format. Most use golden vectors: datagrams whose bytes and decoded values are known. Others use
//! datagrams that are cut off, changed or random.

#[path = "wire_golden/council.rs"]
mod council;
#[path = "wire_golden/model.rs"]
mod model;
#[path = "wire_golden/vectors.rs"]
mod vectors;

use std::io::Write;

use midge::Reject;
use midge::council::Constants;
use midge::limits::MTU_BYTES;
use midge::wire::{kind, open};
use model::{OwnedSection, Packet, set_checksum};
use proptest::prelude::*;
use vectors::{malformed, vector, vectors};

/// The bits of the header's flags that have a meaning. The decoder ignores the others.
const KNOWN_FLAGS: u8 = 0b1_1111;

/// Decodes a datagram from the middle of a larger buffer. The decoder must not read the bytes around the datagram.
fn read(cluster: &str, bytes: &[u8]) -> Result<Packet, Reject> {
    let mut buffer = vec![0xa5; 64 + bytes.len() + 64];
    buffer[64..64 + bytes.len()].copy_from_slice(bytes);
    let bytes = &buffer[64..64 + bytes.len()];
    let datagram = open(cluster, bytes)?;
    Ok(Packet::of(&datagram, bytes))
}

/// Decodes a datagram with the right checksum. Returns `false` if it is malformed.
///
/// Otherwise, the datagram must be canonical: the encoder makes the same bytes from the decoded value. Only flags that
/// the decoder ignores may differ.
#[track_caller]
fn read_with_checksum(cluster: &str, bytes: &[u8]) -> bool {
    match read(cluster, bytes) {
        Ok(packet) => {
            let mut canonical = bytes.to_vec();
            canonical[5] &= KNOWN_FLAGS;
            set_checksum(cluster, &mut canonical);
            assert_eq!(packet.encode(cluster), Some(canonical), "{bytes:02x?}");
            true
        }
        Err(Reject::Malformed) => false,
        Err(reject) => panic!("{reject} of {bytes:02x?}"),
    }
}

#[test]
fn values_encode_to_the_golden_bytes() {
    for vector in vectors() {
        let bytes = vector.packet.encode(vector.cluster).expect(vector.name);
        assert_eq!(bytes, vector.bytes, "{}: {bytes:02x?}", vector.name);
    }
}

#[test]
fn golden_bytes_decode_to_the_values() {
    for vector in vectors() {
        assert_eq!(read(vector.cluster, &vector.bytes), Ok(vector.packet), "{}", vector.name);
    }
}

#[test]
fn golden_sections_of_messages_are_well_formed() {
    let is_message = |vector: &vectors::Vector| vector.name.starts_with("message_");
    for vector in vectors().into_iter().filter(is_message) {
        let datagram = open(vector.cluster, &vector.bytes).expect(vector.name);
        assert_eq!(model::check_messages(&datagram), 1, "{}", vector.name);
    }
}

#[test]
fn malformed_vectors_are_rejected() {
    for vector in malformed() {
        let verdict = read(vector.cluster, &vector.bytes);
        assert_eq!(verdict, Err(Reject::Malformed), "{}", vector.name);
    }
}

/// A datagram is malformed if a section of a type below 64 occurs twice in it, even with the same content.
#[test]
fn datagrams_with_two_sections_of_a_type_are_malformed() {
    // `hello_long` has the longest hello, and a datagram has no room for two of these.
    for vector in vectors().into_iter().filter(|vector| vector.name != "hello_long") {
        for section in vector.packet.sections.iter().filter(|section| section.kind() < 64) {
            for at in 0..=vector.packet.sections.len() {
                let mut packet =
                    Packet { sections: vector.packet.sections.clone(), ..vector.packet };
                packet.sections.insert(at, section.clone());
                let bytes = packet.encode(vector.cluster).expect("room for another");
                let verdict = read(vector.cluster, &bytes);
                assert_eq!(verdict, Err(Reject::Malformed), "{} {at}", vector.name);
            }
        }
    }
}

#[test]
fn sizes_are_within_their_targets() {
    let len = |name: &str| vector(name).bytes.len();
    assert_eq!(len("ping"), 23, "the target is at most 26");
    assert_eq!(len("ack"), 23);
    assert_eq!(len("challenge"), 23, "not longer than a ping");
    assert!(
        len("refused_full") + 6 <= len("hello"),
        "a refusal with an ack is not longer than a hello"
    );
    assert_eq!(len("rumour_alive_v4") - len("rumours_none"), 14, "at most 14");
    assert_eq!(len("rumour_suspect_accuser_v4") - len("rumours_none"), 20, "at most 20");
    // A challenge with an echo is not longer than the shortest hello, even if it contains an observed IPv4 address.
    assert!(len("challenge_echo") <= len("hello"));
    assert!(len("challenge_observed_v4") <= len("hello"));
    // Beside the longest hello, there is room for the longest announcement, a ping (6 bytes), and what sealing adds (28).
    assert!(len("hello_long") + len("announcement_largest") - len("empty") + 6 + 28 <= MTU_BYTES);
    let of_rumour = |name: &str| len(name) - len("rumours_none");
    // The leader of three voters sends heartbeats to the other two, and each is acknowledged. The headers of IPv4 and
    // UDP add 28 bytes to each datagram.
    let per_second = 1_000 / Constants::DEFAULT.heartbeat_ms as usize;
    let bytes_per_second = 2 * per_second * (len("append") + 28 + len("append_ack") + 28);
    assert!(bytes_per_second <= 1_600, "at most 1,600: {bytes_per_second}");
    let measured = [
        ("ping", len("ping"), "B"),
        ("rumour", of_rumour("rumour_alive_v4"), "B"),
        ("suspicion", of_rumour("rumour_suspect_accuser_v4"), "B"),
        ("council", bytes_per_second, "B/s"),
    ];
    for (row, bytes, unit) in measured {
        let test = concat!(file!(), "::sizes_are_within_their_targets");
        let line = format!("numbers: {test}/{row} {bytes} {unit}\n");
        // Writes to stderr directly, because the test harness hides what a successful test prints.
        std::io::stderr().write_all(line.as_bytes()).expect("stderr");
    }
}

#[test]
fn example_in_the_specification_is_a_golden_vector() {
    let specification = include_str!("../docs/wire.md");
    let bytes = vector("ping").bytes;
    let hex: Vec<_> = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    assert!(specification.contains(&format!("sent     {}\n", hex.join(" "))));
    let checksum = u32::from_le_bytes([bytes[1], bytes[2], bytes[3], bytes[4]]);
    assert!(specification.contains(&format!("CRC-32C  {checksum:#010x}\n")));
}

#[test]
fn datagram_of_another_cluster_has_a_wrong_checksum() {
    for vector in vectors() {
        for other in ["", "defaul", "default2", "Default", "prod-7", "another"] {
            assert_eq!(read(other, &vector.bytes), Err(Reject::Checksum), "{}", vector.name);
        }
    }
}

#[test]
fn cut_off_or_lengthened_datagrams_with_the_old_checksum_are_rejected() {
    for vector in vectors() {
        for length in 0..vector.bytes.len() {
            // The shortest header has 17 bytes.
            let expected = if length < 17 { Reject::Short } else { Reject::Checksum };
            let cut = &vector.bytes[..length];
            assert_eq!(read(vector.cluster, cut), Err(expected), "{} {length}", vector.name);
        }
        for byte in [0, 1, 0xff] {
            let longer = [&vector.bytes[..], &[byte]].concat();
            assert_eq!(read(vector.cluster, &longer), Err(Reject::Checksum), "{}", vector.name);
        }
    }
}

#[test]
fn datagrams_cut_off_with_the_right_checksum_are_malformed_or_canonical() {
    let mut accepted = 0;
    for vector in vectors() {
        for length in 17..vector.bytes.len() {
            let mut cut = vector.bytes[..length].to_vec();
            set_checksum(vector.cluster, &mut cut);
            accepted += u32::from(read_with_checksum(vector.cluster, &cut));
        }
    }
    assert!(accepted > 0, "a datagram cut off between two sections is accepted");
}

fn flip(bytes: &[u8], bit: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    bytes[bit / 8] ^= 1 << (bit % 8);
    bytes
}

#[test]
fn each_flipped_bit_is_detected() {
    for vector in vectors() {
        for bit in 0..vector.bytes.len() * 8 {
            let expected = if bit < 8 { Reject::Version } else { Reject::Checksum };
            let flipped = flip(&vector.bytes, bit);
            assert_eq!(read(vector.cluster, &flipped), Err(expected), "{} {bit}", vector.name);
        }
    }
}

#[test]
fn flipped_bits_with_the_right_checksum_are_malformed_or_change_the_value() {
    let (mut accepted, mut malformed) = (0, 0);
    for vector in vectors() {
        let original = read(vector.cluster, &vector.bytes).expect(vector.name);
        // The version and the checksum are the first 40 bits.
        for bit in 40..vector.bytes.len() * 8 {
            let mut flipped = flip(&vector.bytes, bit);
            set_checksum(vector.cluster, &mut flipped);
            if !read_with_checksum(vector.cluster, &flipped) {
                malformed += 1;
                continue;
            }
            accepted += 1;
            let ignored = bit / 8 == 5 && 1 << (bit % 8) & KNOWN_FLAGS == 0;
            let same = read(vector.cluster, &flipped).as_ref() == Ok(&original);
            assert_eq!(same, ignored, "{} {bit}: two encodings of one value", vector.name);
        }
    }
    assert!(accepted > 0 && malformed > 0, "both happen: {accepted}, {malformed}");
}

#[test]
fn other_versions_are_rejected_even_with_the_right_checksum() {
    for vector in vectors() {
        for version in (0..=255).filter(|version| *version != 1) {
            let mut other = vector.bytes.clone();
            other[0] = version;
            set_checksum(vector.cluster, &mut other);
            assert_eq!(read(vector.cluster, &other), Err(Reject::Version), "{}", vector.name);
        }
    }
}

#[test]
fn unknown_sections_are_skipped() {
    let sections = vector("several").packet.sections;
    let is_absent = |kind: &u8| sections.iter().all(|section| section.kind() != *kind);
    let unknown = (0..=255).filter(|kind| !kind::is_assigned(*kind)).filter(is_absent);
    for at in 0..=sections.len() {
        for kind in unknown.clone() {
            let mut packet = vector("several").packet;
            packet.sections.insert(at, OwnedSection::Unknown(kind, vec![0xa5; 130]));
            let bytes = packet.encode("default").unwrap();
            assert_eq!(read("default", &bytes), Ok(packet));
        }
    }
}

mod arbitrary {
    //! Random values of all kinds.

    use super::model::{OwnedDetails, OwnedSection, Packet};
    use super::vectors::long_fields;
    use midge::config::short_name;
    use midge::wire::{
        Challenge, Header, PageRequest, PingReq, Refusal, Refused, Rumour, Token, kind,
    };
    use midge::{Address, Incarnation, State};
    use proptest::prelude::*;

    fn address() -> impl Strategy<Value = Address> {
        let v4 = (any::<[u8; 4]>(), any::<u16>()).prop_map(|(ip, port)| Address::v4(ip, port));
        let v6 = (any::<[u8; 16]>(), any::<u16>()).prop_map(|(ip, port)| Address::v6(ip, port));
        prop_oneof![2 => v4, 1 => v6].prop_filter("usable", Address::is_usable)
    }

    /// Small and large numbers, so that their encodings have all lengths.
    fn number() -> impl Strategy<Value = u32> {
        (any::<u32>(), 0_u32..32).prop_map(|(value, shift)| value >> shift)
    }

    fn incarnation() -> impl Strategy<Value = Incarnation> {
        (0_u64..1 << 42, number()).prop_map(|(epoch, number)| {
            let refutation = number & ((1 << 31) - 1);
            Incarnation { epoch, refutation }
        })
    }

    fn rumour(accusers: bool) -> impl Strategy<Value = Rumour> {
        let accuser = prop::option::of(address());
        (address(), incarnation(), 0_u8..4, accuser).prop_map(
            move |(address, incarnation, state, accuser)| {
                let state = State::from_bits(state);
                let can_have_accuser = accusers && matches!(state, State::Suspect | State::Failed);
                Rumour {
                    address,
                    incarnation,
                    state,
                    accuser: accuser.filter(|_| can_have_accuser),
                }
            },
        )
    }

    fn details() -> impl Strategy<Value = OwnedDetails> {
        let protocol = (1_u8..=255, 1_u8..=255).prop_map(|(a, b)| (a.min(b), a.max(b)));
        let tag = "[A-Za-z0-9._-]{1,8}=[^\\p{C},]{0,8}";
        let tags = prop::collection::vec(tag, 0..4).prop_map(|tags| {
            let numbered = tags.iter().enumerate().map(|(i, tag)| format!("{i}-{tag}"));
            numbered.collect::<Vec<_>>().join(",")
        });
        let tags = tags.prop_filter("128 bytes", |tags| tags.len() <= 128);
        let later = prop::collection::vec(any::<u8>(), 0..8);
        let long =
            (prop::option::of("[a-zäß]{33,40}"), prop::option::of("more=[^\\p{C},]{125,130}"));
        let long =
            long.prop_map(|(name, tags)| (name.unwrap_or_default(), tags.unwrap_or_default()));
        let name = "[^\\p{C}]{1,8}";
        (any::<[u8; 4]>(), any::<u64>(), protocol, number(), name, tags, (long, later)).prop_map(
            |(
                life,
                id,
                protocol,
                period_ms,
                mut name,
                tags,
                ((long_name, more_tags), mut later),
            )| {
                // The patterns above limit the number of characters. The protocol limits the number of bytes, and some
                // characters have several.
                let is_valid = long_name.len() <= 63 && more_tags.len() < 512 - 128;
                // Protocol 3 leaves out the long name and the additional tags if both are empty.
                let is_needed = protocol.1 > 3 || !long_name.is_empty() || !more_tags.is_empty();
                // `later` has the fields that later protocols have added to those of protocol 1.
                match protocol.1 {
                    1 => later.clear(),
                    // Protocol 2 has added no field, so the decoder skips these random bytes.
                    2 => {}
                    // Protocol 3 has added the long name and more tags. With a higher protocol, random bytes follow,
                    // which the decoder skips.
                    high if is_valid && is_needed => {
                        if !long_name.is_empty() {
                            name = short_name(&long_name).as_str().to_owned();
                        }
                        let fields = long_fields(&long_name, &more_tags);
                        later = [fields, if high > 3 { later } else { Vec::new() }].concat();
                    }
                    _ => later.clear(),
                }
                OwnedDetails { life, id, protocol, period_ms, name, tags, later }
            },
        )
    }

    fn page() -> impl Strategy<Value = OwnedSection> {
        let rows = prop::collection::vec(rumour(false), 0..30);
        (any::<u64>(), any::<u16>(), any::<u16>(), rows).prop_map(|(buckets, a, b, rows)| {
            let (first, next) = (a.min(b), a.max(b));
            let next = if next == first { 0 } else { next };
            OwnedSection::Page { buckets, first, next, rows }
        })
    }

    fn reason() -> impl Strategy<Value = Refusal> {
        prop::sample::select(vec![Refusal::Full, Refusal::Protocol, Refusal::Conflict])
    }

    /// Keeps only the first section of each type below 64, because a datagram may have only one.
    fn once_each(mut sections: Vec<OwnedSection>) -> Vec<OwnedSection> {
        let mut seen = [false; 64];
        sections.retain(|section| match seen.get_mut(usize::from(section.kind())) {
            Some(seen) => !std::mem::replace(seen, true),
            None => true,
        });
        sections
    }

    /// A type whose body the decoder does not read.
    fn unknown() -> impl Strategy<Value = u8> {
        let is_read = |kind| kind::MEMBERSHIP.contains(&kind) || kind::COUNCIL.contains(&kind);
        let unread: Vec<u8> = (0..=255).filter(|kind| !is_read(*kind)).collect();
        prop::sample::select(unread)
    }

    fn section() -> impl Strategy<Value = OwnedSection> {
        let token = any::<[u8; 4]>;
        prop_oneof![
            token().prop_map(OwnedSection::Ping),
            token().prop_map(OwnedSection::Ack),
            token().prop_map(OwnedSection::Nack),
            (token(), address()).prop_map(|(number, target)| {
                OwnedSection::PingReq(PingReq { number: Token(number), target })
            }),
            prop::collection::vec(rumour(true), 0..20).prop_map(OwnedSection::Rumours),
            details().prop_map(OwnedSection::Details),
            (token(), any::<Option<[u8; 4]>>(), number(), details()).prop_map(
                |(token, echo, uptime_s, details)| OwnedSection::Hello {
                    token,
                    echo,
                    uptime_s,
                    details
                }
            ),
            (token(), prop::option::of((token(), prop::option::of(address())))).prop_map(
                |(token, echo)| OwnedSection::Challenge(Challenge {
                    token: Token(token),
                    echo: echo.map(|(echo, _)| Token(echo)),
                    observed: echo.and_then(|(_, observed)| observed),
                })
            ),
            (any::<u64>(), any::<u16>()).prop_map(|(buckets, first)| {
                OwnedSection::PageRequest(PageRequest { buckets, first })
            }),
            page(),
            prop::collection::vec(any::<u32>(), 64).prop_map(OwnedSection::Buckets),
            (token(), reason()).prop_map(|(echo, reason)| {
                OwnedSection::Refused(Refused { echo: Token(echo), reason })
            }),
            prop::sample::select(super::council::vectors())
                .prop_map(|(_, section)| OwnedSection::Council(Box::new(section))),
            (unknown(), prop::collection::vec(any::<u8>(), 0..200))
                .prop_map(|(kind, body)| OwnedSection::Unknown(kind, body)),
        ]
    }

    /// A datagram. It may be too long to be encoded.
    pub(crate) fn packet() -> impl Strategy<Value = Packet> {
        let flags = any::<[bool; 3]>();
        let header = (prop::option::of(address()), flags, incarnation(), any::<u32>()).prop_map(
            |(advertised, [partial, wants_details, leaving], incarnation, digest)| Header {
                advertised,
                partial,
                wants_details,
                leaving,
                incarnation,
                digest,
            },
        );
        (header, prop::collection::vec(section(), 0..5))
            .prop_map(|(header, sections)| Packet { header, sections: once_each(sections) })
    }
}

proptest! {
    #[test]
    fn encoded_packet_decodes_to_the_same_value(packet in arbitrary::packet()) {
        if let Some(bytes) = packet.encode("default") {
            prop_assert_eq!(read("default", &bytes), Ok(packet));
        }
    }

    #[test]
    fn arbitrary_bytes_with_the_right_checksum_are_malformed_or_canonical(
        after_checksum in prop::collection::vec(any::<u8>(), 12..200),
    ) {
        let mut bytes = [&[1, 0, 0, 0, 0], &after_checksum[..]].concat();
        set_checksum("default", &mut bytes);
        read_with_checksum("default", &bytes);
    }

    /// Most random bytes are rejected because of their header. So here, random sections follow a valid header. Their
    /// types are those of membership (1 to 12) and of the council (60 and 61), and the unassigned types next to these.
    #[test]
    fn arbitrary_sections_are_malformed_or_canonical(
        sections in prop::collection::vec(
            (prop_oneof![0_u8..=13, 60_u8..=62], prop::collection::vec(any::<u8>(), 0..40)), 0..4),
    ) {
        let mut bytes = vector("empty").bytes;
        for (kind, body) in sections {
            bytes.extend_from_slice(&[kind, body.len() as u8]);
            bytes.extend_from_slice(&body);
        }
        set_checksum("default", &mut bytes);
        read_with_checksum("default", &bytes);
    }

    /// Valid datagrams with a few changed bytes reach more code of the decoder than random bytes.
    #[test]
    fn damaged_datagrams_with_the_right_checksum_are_malformed_or_canonical(
        packet in arbitrary::packet(),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        if let Some(mut bytes) = packet.encode("default") {
            for (at, byte) in damage {
                let at = 5 + at.index(bytes.len() - 5);
                bytes[at] = byte;
            }
            set_checksum("default", &mut bytes);
            read_with_checksum("default", &bytes);
        }
    }
}
