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
use model::{OwnedSection, Packet, known_flags, set_checksum};
use proptest::prelude::*;
use vectors::{malformed, vector, vectors};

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
            canonical[5] = known_flags(bytes[5]);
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
            let ignored = bit / 8 == 5 && known_flags(flipped[5]) == vector.bytes[5];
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

proptest! {
    /// Valid datagrams with a few changed bytes reach more code of the decoder than random bytes.
    #[test]
    fn damaged_datagrams_with_the_right_checksum_are_malformed_or_canonical(
        mut bytes in prop::sample::select(vectors().into_iter().map(|it| it.bytes).collect::<Vec<_>>()),
        damage in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        for (at, byte) in damage {
            let at = 5 + at.index(bytes.len() - 5);
            bytes[at] = byte;
        }
        set_checksum("default", &mut bytes);
        read_with_checksum("default", &bytes);
    }
}
