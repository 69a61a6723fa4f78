//! IP addresses with a UDP port.

use core::fmt;
use core::hash::{Hash, Hasher};
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::bytes::Bytes;

/// An IPv4 or IPv6 address with a port, which identifies a member.
///
/// An IPv4 address is stored as an IPv4-mapped IPv6 address (RFC 4291 section 2.5.5.2), as dual-stack sockets report
/// it. If all bytes are zero, the value is [`NONE`](Self::NONE).
#[derive(Clone, Copy, Default, Eq, PartialOrd, Ord)]
pub struct Address {
    ip: [u8; 16],
    port: u16,
}

const MAPPED: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

impl Address {
    /// No address.
    pub const NONE: Self = Self { ip: [0; 16], port: 0 };

    /// An IPv4 address and port.
    pub const fn v4(octets: [u8; 4], port: u16) -> Self {
        let [a, b, c, d] = octets;
        Self { ip: [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, a, b, c, d], port }
    }

    /// An IPv6 address and port. An IPv4-mapped address equals the IPv4 address.
    pub const fn v6(octets: [u8; 16], port: u16) -> Self {
        Self { ip: octets, port }
    }

    /// The port.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The same host at another port.
    pub const fn with_port(self, port: u16) -> Self {
        Self { ip: self.ip, port }
    }

    /// The four octets of an IPv4 address.
    #[inline]
    pub fn octets_v4(&self) -> Option<[u8; 4]> {
        match self.ip {
            [prefix @ .., a, b, c, d] if prefix == MAPPED => Some([a, b, c, d]),
            _ => None,
        }
    }

    /// Whether this is an IPv4 address.
    #[inline(never)]
    pub fn is_v4(&self) -> bool {
        self.octets_v4().is_some()
    }

    /// The sixteen octets of the IPv6 (or IPv4-mapped) form.
    pub const fn octets(&self) -> &[u8; 16] {
        &self.ip
    }

    pub(crate) const fn words(&self) -> [u64; 2] {
        let ip = u128::from_le_bytes(self.ip);
        [ip as u64, (ip >> 64) as u64]
    }

    /// The IP address.
    pub fn ip(&self) -> IpAddr {
        Ipv6Addr::from(self.ip).to_canonical()
    }

    /// Whether a node can have this address. `0.0.0.0`, `::`, multicast addresses, the IPv4 broadcast address and port
    /// 0 are not usable. The node does not send to them, and ignores datagrams from them.
    pub fn is_usable(&self) -> bool {
        let (v4, v6) = (self.octets_v4().map(Ipv4Addr::from), Ipv6Addr::from(self.ip));
        let is_no_host = match v4 {
            Some(v4) => v4.is_unspecified() || v4.is_multicast() || v4.is_broadcast(),
            None => v6.to_bits() == 0 || v6.is_multicast(),
        };
        !is_no_host && self.port != 0
    }
}

impl PartialEq for Address {
    /// Compares the octets as one number: less code than for single bytes, and faster than `memcmp`.
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.port == other.port && u128::from_ne_bytes(self.ip) == u128::from_ne_bytes(other.ip)
    }
}

impl Hash for Address {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write(&self.ip);
        state.write_u16(self.port);
    }
}

impl From<SocketAddr> for Address {
    /// Drops the scope of a link-local IPv6 address, because a scope means nothing on another host.
    fn from(socket: SocketAddr) -> Self {
        match socket {
            SocketAddr::V4(v4) => Self::v4(v4.ip().octets(), v4.port()),
            SocketAddr::V6(v6) => Self::v6(v6.ip().octets(), v6.port()),
        }
    }
}

impl From<Address> for SocketAddr {
    fn from(address: Address) -> Self {
        Self::new(address.ip(), address.port)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.ip() {
            IpAddr::V4(ip) => write!(f, "{ip}:{}", self.port),
            IpAddr::V6(ip) => write!(f, "[{ip}]:{}", self.port),
        }
    }
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// An address in a datagram or on disk. It has the same bytes as a [`SocketAddr`].
#[derive(Serialize, Deserialize)]
enum Encoded {
    V4(Bytes<4>, u16),
    V6(Bytes<16>, u16),
}

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.collect_str(self);
        }
        match self.octets_v4() {
            Some(octets) => Encoded::V4(Bytes(octets), self.port),
            None => Encoded::V6(Bytes(self.ip), self.port),
        }
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return SocketAddr::deserialize(deserializer).map(Self::from);
        }
        Ok(match Encoded::deserialize(deserializer)? {
            Encoded::V4(Bytes(octets), port) => Self::v4(octets, port),
            Encoded::V6(Bytes(octets), port) => Self::v6(octets, port),
        })
    }
}
