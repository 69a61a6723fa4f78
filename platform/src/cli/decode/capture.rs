//! Finds the UDP datagrams in a capture in the format of libpcap (draft-ietf-opsawg-pcap). Skips fragments, and IPv6
//! packets with extension headers, because nodes send neither.

use midge::Address;

use super::Decoder;
use super::input::{BUFFER_BYTES, Input};
use super::report::Report;
use crate::cli::Failure;

/// The first four bytes of a file show its format: pcap with times in microseconds, pcap with times in nanoseconds, or
/// pcapng. The headers of a pcap file may be big-endian or little-endian.
const MICROS: u32 = 0xa1b2_c3d4;
const NANOS: u32 = 0xa1b2_3c4d;
const PCAPNG: u32 = 0x0a0d_0d0a;

const FILE_HEADER_BYTES: usize = 24;
const PACKET_HEADER_BYTES: usize = 16;

/// A link type (LINKTYPE_*), the length of its header, and the offset of the EtherType in this header.
struct Link(u16, u8, u8);

/// The offset in a [`Link`] whose header has no EtherType.
const NOWHERE: u8 = u8::MAX;

const LINKS: [Link; 10] = [
    Link(0, 4, NOWHERE),   // NULL: loopback of BSD
    Link(1, 14, 12),       // ETHERNET
    Link(12, 0, NOWHERE),  // RAW, as some systems number it
    Link(14, 0, NOWHERE),  // RAW, likewise
    Link(101, 0, NOWHERE), // RAW
    Link(108, 4, NOWHERE), // LOOP: loopback of OpenBSD
    Link(113, 16, 14),     // LINUX_SLL
    Link(228, 0, NOWHERE), // IPV4
    Link(229, 0, NOWHERE), // IPV6
    Link(276, 20, 0),      // LINUX_SLL2
];

/// Up to two VLAN tags may stand before the EtherType of the packet (IEEE 802.1ad). A tag begins with one of these
/// numbers.
const ETHERTYPES_VLAN: [u32; 2] = [0x8100, 0x88a8];
const VLAN_TAGS: usize = 2;
const VLAN_BYTES: usize = 4;
const ETHERTYPES_IP: [u32; 2] = [0x0800, 0x86dd];

/// The longest packet that tcpdump writes (MAXIMUM_SNAPLEN).
const PACKET_BYTES_MAX: usize = 262_144;

const UDP: u32 = 17;
const UDP_HEADER_BYTES: usize = 8;

/// The header of the file.
pub(super) struct Capture {
    little_endian: bool,
    /// How many time units of the file make a millisecond.
    per_ms: u32,
    link: &'static Link,
}

impl Capture {
    /// Reads the header, if the file is a capture.
    pub(super) fn of(input: &mut Input<'_>) -> Result<Option<Self>, Failure> {
        let head = input.peek(FILE_HEADER_BYTES);
        let magic = number(head, 0, 4);
        let little_endian = [MICROS, NANOS].contains(&magic.swap_bytes());
        let ordered = |number: u32| if little_endian { number.swap_bytes() } else { number };
        let per_ms = match ordered(magic) {
            MICROS => 1_000,
            NANOS => 1_000_000,
            PCAPNG => return Err(broken("this is pcapng; convert it: editcap -F pcap IN OUT")),
            _ => return Ok(None),
        };
        // Only the lower 16 bits are the link type. The upper ones may contain the length of a checksum that follows
        // each packet.
        let kind = ordered(number(head, 20, 4)) as u16;
        let Some(link) = LINKS.iter().find(|link| link.0 == kind) else {
            return Err(broken(
                "midge cannot read this type of link; use: tcpdump -i any -w FILE udp",
            ));
        };
        input.skip(FILE_HEADER_BYTES);
        Ok(Some(Self { little_endian, per_ms, link }))
    }

    pub(super) fn read(
        &self,
        input: &mut Input<'_>,
        decoder: &mut Decoder<'_>,
    ) -> Result<(), Failure> {
        loop {
            let head = input.peek(PACKET_HEADER_BYTES);
            if head.is_empty() {
                return Ok(());
            }
            if head.len() < PACKET_HEADER_BYTES {
                return Err(broken(CUT));
            }
            let [secs, fraction, len] = [0, 4, 8].map(|at| {
                let number = number(head, at, 4);
                if self.little_endian { number.swap_bytes() } else { number }
            });
            input.skip(PACKET_HEADER_BYTES);
            let len = len as usize;
            if len > PACKET_BYTES_MAX {
                return Err(broken("the capture is damaged: a packet of more than 262144 bytes"));
            }
            let packet = input.peek(len.min(BUFFER_BYTES));
            if packet.len() < len.min(BUFFER_BYTES) {
                return Err(broken(CUT));
            }
            if let Some(([from, to], bytes, error)) = self.udp(packet) {
                let time_ms = u64::from(secs) * 1_000 + u64::from(fraction / self.per_ms);
                let (time_ms, from, to) = (Some(time_ms), Some(from), Some(to));
                decoder.explain(Report { time_ms, from, to, error, ..Report::default() }, bytes)?;
            }
            if !input.skip(len) {
                return Err(broken(CUT));
            }
        }
    }

    /// The datagram in a packet: its sender and receiver, its bytes, and what is wrong with it.
    fn udp<'p>(&self, packet: &'p [u8]) -> Option<([Address; 2], &'p [u8], Option<&'static str>)> {
        let Link(_, ip_at, type_at) = *self.link;
        let (mut ip_at, mut at) = (usize::from(ip_at), usize::from(type_at));
        if type_at != NOWHERE {
            for _ in 0..VLAN_TAGS {
                // `at` is 0 only with LINUX_SLL2, where packets never have VLAN tags.
                if at > 0 && ETHERTYPES_VLAN.contains(&number(packet, at, 2)) {
                    at += VLAN_BYTES;
                    ip_at += VLAN_BYTES;
                }
            }
            if !ETHERTYPES_IP.contains(&number(packet, at, 2)) {
                return None;
            }
        }
        let ip = packet.get(ip_at..)?;
        let first = number(ip, 0, 1);
        // An IPv4 packet is a fragment if any of the lower 14 bits of its field at offset 6 is set.
        let (protocol_at, from_at, udp_at, address_bytes) = match first >> 4 {
            4 if number(ip, 6, 2) & 0x3fff == 0 => (9, 12, (first & 15) as usize * 4, 4),
            6 => (6, 8, 40, 16),
            _ => return None,
        };
        let udp = ip.get(udp_at..)?;
        if number(ip, protocol_at, 1) != UDP || udp.len() < UDP_HEADER_BYTES {
            return None;
        }
        let from = address(ip, from_at, address_bytes, number(udp, 0, 2))?;
        let to = address(ip, from_at + address_bytes, address_bytes, number(udp, 2, 2))?;
        let whole = udp.get(UDP_HEADER_BYTES..number(udp, 4, 2) as usize);
        let error = whole.is_none().then_some("the capture does not contain all of it");
        Some(([from, to], whole.unwrap_or(&udp[UDP_HEADER_BYTES..]), error))
    }
}

/// Reads an address of 4 or 16 bytes.
fn address(ip: &[u8], at: usize, bytes: usize, port: u32) -> Option<Address> {
    // An IPv4 address fills only the last 4 bytes. With the bytes before them, it is an IPv4-mapped IPv6 address, which
    // equals the IPv4 address.
    let mut octets = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0, 0, 0, 0];
    octets[16 - bytes..].copy_from_slice(ip.get(at..)?.get(..bytes)?);
    Some(Address::v6(octets, port as u16))
}

const CUT: &str = "the capture ends within a packet";

fn broken(what: &'static str) -> Failure {
    Failure::failed(format_args!("{what}"))
}

/// Reads a big-endian number of at most 4 bytes. Returns 0 if `bytes` is too short.
fn number(bytes: &[u8], at: usize, count: usize) -> u32 {
    let bytes = bytes.get(at..).and_then(|rest| rest.get(..count)).unwrap_or_default();
    bytes.iter().fold(0, |number, byte| number << 8 | u32::from(*byte))
}
