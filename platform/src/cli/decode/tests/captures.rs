//! Tests of `midge decode` with captures of packets, as tcpdump writes them.

use super::*;

fn udp(payload: &[u8]) -> Vec<u8> {
    let len = (8 + payload.len()) as u16;
    [&[0x19, 0x22, 0x19, 0x23][..], &len.to_be_bytes(), &[0, 0], payload].concat()
}

/// Makes an IPv4 packet. `options` is the length of its options in bytes. `fragment` is the field with the flags and
/// the fragment offset.
fn ipv4(options: usize, fragment: u16, protocol: u8, payload: &[u8]) -> Vec<u8> {
    let mut ip = vec![0x45 + (options / 4) as u8, 0, 0, 0, 0, 0];
    ip.extend_from_slice(&fragment.to_be_bytes());
    ip.extend_from_slice(&[64, protocol, 0, 0, 10, 0, 0, 1, 10, 0, 0, 2]);
    ip.extend(vec![1; options]);
    ip.extend_from_slice(payload);
    ip
}

fn ipv6(payload: &[u8]) -> Vec<u8> {
    let address = |last| [0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, last];
    [&[0x60, 0, 0, 0, 0, 0, 17, 64][..], &address(1), &address(2), payload].concat()
}

fn pcap(magic: u32, link: u32, packets: &[Vec<u8>], little_endian: bool) -> Vec<u8> {
    let number = |n: u32| if little_endian { n.to_le_bytes() } else { n.to_be_bytes() };
    let mut file = [number(magic), [2, 0, 4, 0], [0; 4], [0; 4], [0; 4], number(link)].concat();
    for packet in packets {
        let len = packet.len() as u32;
        let fraction = if magic == NANOS { 250_000_000 } else { 250_000 };
        for field in [1_700_000_000, fraction, len, len] {
            file.extend_from_slice(&number(field));
        }
        file.extend_from_slice(packet);
    }
    file
}

/// The first field of a capture says whether its times are in microseconds or in nanoseconds.
const MICROS: u32 = 0xa1b2_c3d4;
const NANOS: u32 = 0xa1b2_3c4d;

/// The output for a [`ping`] in a packet of [`ipv4`] begins with this.
const FROM_V4: &str =
    "datagram 1, time_ms 1700000000250, from 10.0.0.1:6434, to 10.0.0.2:6435, bytes 23, tag";

/// Decodes a capture that contains one ping. Checks that the output has two lines, and returns the first one.
fn first_line(file: &[u8]) -> String {
    let (outcome, out) = run(file, None, false);
    assert_eq!(outcome, Ok(()), "{out}");
    assert_eq!(out.lines().count(), 2, "{out}");
    out.lines().next().unwrap().to_string()
}

#[test]
fn captures_with_every_supported_link_type_are_read() {
    let packet = ipv4(0, 0x4000, 17, &udp(&ping()));
    let with = |header: &[u8]| [header, &packet].concat();
    let ethernet = [&[0; 12][..], &[0x08, 0]].concat();
    let tagged = [&[0; 12][..], &[0x88, 0xa8, 0, 1, 0x81, 0, 0, 2, 0x08, 0]].concat();
    let cooked = [&[0; 14][..], &[0x08, 0]].concat();
    let cooked_2 = [&[0x08, 0][..], &[0; 18]].concat();
    // `LINKS` in `capture.rs` names these link types.
    for (link, header) in [
        (1, &ethernet[..]),
        (1, &tagged),
        // The upper 16 bits do not belong to the link type. They describe a checksum after each packet.
        (0x0400_0001, &ethernet),
        (113, &cooked),
        (276, &cooked_2),
        (0, &[2, 0, 0, 0]),
        (108, &[0, 0, 0, 2]),
        (12, &[]),
        (14, &[]),
        (101, &[]),
        (228, &[]),
    ] {
        for magic in [MICROS, NANOS] {
            for little_endian in [true, false] {
                let file = pcap(magic, link, &[with(header)], little_endian);
                assert!(first_line(&file).starts_with(FROM_V4), "{link} {magic:x}");
            }
        }
    }
    let file = pcap(MICROS, 229, &[ipv6(&udp(&ping()))], true);
    assert!(first_line(&file).contains("from [fd00::1]:6434, to [fd00::2]:6435, bytes 23"));
    let file = pcap(MICROS, 101, &[ipv4(12, 0, 17, &udp(&ping()))], true);
    assert!(first_line(&file).starts_with(FROM_V4), "options of IPv4 are skipped");
}

/// IEEE 802.1ad allows at most two tags.
#[test]
fn packet_with_more_than_two_vlan_tags_is_skipped() {
    let ip = ipv4(0, 0, 17, &udp(&ping()));
    for (link, before_tags) in [(1, 12), (113, 14)] {
        for tags in 0..5 {
            let tags_bytes = [0x81, 0, 0, 1].repeat(tags);
            let packet = [&vec![0; before_tags], &tags_bytes, &[8, 0][..], &ip].concat();
            let (outcome, _) = run(&pcap(MICROS, link, &[packet], true), None, false);
            assert_eq!(outcome.is_ok(), tags <= 2, "link type {link}, {tags} tags");
        }
    }
}

#[test]
fn packets_without_a_datagram_are_skipped() {
    let good = ipv4(0, 0, 17, &udp(&ping()));
    let ethernet = |kind: [u8; 2], rest: &[u8]| [&[0; 12][..], &kind, rest].concat();
    // ARP, TCP, a first fragment, a later fragment, three packets that are too short, and one of no known type.
    let mut packets = vec![
        ethernet([8, 6], &good),
        ethernet([8, 0], &ipv4(0, 0, 6, &udp(&ping()))),
        ethernet([8, 0], &ipv4(0, 0x2000, 17, &udp(&ping()))),
        ethernet([8, 0], &ipv4(0, 1, 17, &udp(&ping()))),
        ethernet([8, 0], &[0x45; 12]),
        ethernet([8, 0], &[]),
        vec![],
        vec![0; 9_000],
    ];
    packets.push(ethernet([8, 0], &good));
    assert!(first_line(&pcap(MICROS, 1, &packets, true)).starts_with(FROM_V4));
}

#[test]
fn incomplete_packet_is_an_error() {
    let mut short = ipv4(0, 0, 17, &udp(&ping()));
    short.truncate(40);
    let whole = ipv4(0, 0, 17, &udp(&ping()));
    let file = pcap(MICROS, 101, &[short, whole], true);
    let (outcome, out) = run(&file, None, false);
    assert_eq!(outcome, Err(Failure::Failed));
    assert!(out.contains("bytes 12, error \"the capture does not contain all of it"), "{out}");
    assert!(out.contains("section ping"), "{out}");
    // If the file ends within a packet, the packets before it are still shown.
    for cut in [1, 15, 17, 60] {
        let (outcome, out) = run(&file[..file.len() - cut], None, false);
        assert_eq!(outcome, Err(Failure::Failed), "{cut}");
        assert_eq!(out.lines().count(), 1, "{out}");
    }
}

/// tcpdump writes packets of at most 262,144 bytes.
#[test]
fn long_packet_is_an_error_if_it_is_cut_or_too_long() {
    let good = ipv4(0, 0, 17, &udp(&ping()));
    let file = pcap(MICROS, 101, &[good.clone(), vec![0; 100_000]], true);
    assert_eq!(run(&file, None, false).0, Ok(()));
    for cut in [1, 500, 34_000, 35_000, 99_000] {
        let (outcome, out) = run(&file[..file.len() - cut], None, false);
        assert_eq!(outcome, Err(Failure::Failed), "{cut}");
        assert_eq!(out.lines().count(), 2, "{out}");
    }
    for (bytes, expected) in [(262_144, Ok(())), (262_145, Err(Failure::Failed))] {
        let file = pcap(MICROS, 101, &[good.clone(), vec![0; bytes]], true);
        assert_eq!(run(&file, None, false).0, expected, "{bytes}");
    }
}

/// A capture may contain long datagrams of other programs.
#[test]
fn long_udp_datagram_counts_as_too_long_and_not_as_incomplete() {
    let tagged = [&[0; 12][..], &[0x88, 0xa8, 0, 1, 0x81, 0, 0, 2, 0x86, 0xdd]].concat();
    for bytes in [4_061, 5_000, 65_527] {
        let packet = [&tagged[..], &ipv6(&udp(&vec![1; bytes]))].concat();
        let (outcome, out) = run(&pcap(MICROS, 1, &[packet], true), None, false);
        assert_eq!(outcome, Err(Failure::Failed));
        let expected = format!("bytes {bytes}, error \"longer than 1200 bytes");
        assert!(out.contains(&expected), "{out}");
    }
}

#[test]
fn unsupported_captures_are_refused() {
    let pcapng = [&[0x0a, 0x0d, 0x0d, 0x0a][..], &[0; 60]].concat();
    let wireless = pcap(MICROS, 105, &[], true);
    for file in [&pcapng[..], &wireless] {
        assert_eq!(run(file, None, false), (Err(Failure::Failed), String::new()));
    }
}

#[test]
fn damaged_capture_still_gives_valid_json() {
    let mut rng = midge::rng::Rng::new(1);
    let packet = [&[0; 12][..], &[8, 0], &ipv4(0, 0, 17, &udp(&ping()))].concat();
    let file = pcap(MICROS, 1, &vec![packet; 5], true);
    for _ in 0..300 {
        let mut damaged = file.clone();
        for _ in 0..1 + rng.below(6) {
            let at = rng.below(damaged.len() as u32) as usize;
            damaged[at] = rng.next() as u8;
        }
        objects(&run(&damaged, None, true).1);
    }
}

/// The datagram is a hello, which contains the name of the node.
#[test]
fn sealed_datagram_is_explained_with_its_key() {
    use midge::seal::{Key, Sealing, XChaCha20Poly1305};
    use midge::{Address, Config, Instant, Swim};

    let keyring = |key| Keyring::new(&XChaCha20Poly1305, Key::new([key; 32]));
    let address = |host, port| Address::v4([10, 0, 0, host], port);
    let mut node = Box::new(Swim::<4>::EMPTY);
    node.set_keys(keyring(1), Sealing::Require, [7; 11]);
    let now = Instant::from_micros(1_000_000);
    node.init(&Config::new("secret-name", address(1, 6_434)), [1; 32], 1, now).unwrap();
    node.join(now, address(2, 6_435)).unwrap();
    node.handle_timeout(now);
    let mut buffer = [0; midge::limits::MTU_BYTES];
    let sent = node.poll_transmit(now, &mut buffer).expect("a hello to the seed");
    let file = pcap(MICROS, 101, &[ipv4(0, 0, 17, &udp(&buffer[..sent.len]))], true);
    let explain = |key: Option<&Keyring>| run_with_keys(&file, None, key, false);

    let (outcome, out) = explain(Some(&keyring(1)));
    assert_eq!(outcome, Ok(()), "{out}");
    assert!(out.contains("sealed yes") && out.contains("name secret-name"), "{out}");
    let (outcome, out) = explain(Some(&keyring(2)));
    assert_eq!(outcome, Err(Failure::Failed));
    assert!(out.contains("sealed with another key") && !out.contains("secret"), "{out}");
    let (_, out) = explain(None);
    assert!(out.contains("--key-file PATH opens it"), "{out}");
}
