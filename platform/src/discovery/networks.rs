//! IP networks, such as those of `--allow-cidr`, from which alone the agent accepts datagrams.

use heapless::Vec;
use midge::Address;

use crate::discovery::address::parse_ip;
use crate::sys::text::parse_number;

/// The greatest number of networks in the list.
const NETWORKS: usize = 16;

/// All addresses of one IP version that begin with the same bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Network {
    /// One address of the network, no matter which. An IPv4 address is mapped to IPv6 (`::ffff:10.0.0.0`).
    ip: u128,
    /// How many leading bits of `ip` all addresses of the network share. For IPv4, this is the length of the prefix
    /// plus 96, because `ip` is mapped to IPv6.
    bits: u32,
    is_v4: bool,
}

impl Network {
    /// The network of `address` with a prefix of this length, which is at most 32 for IPv4, and 128 for IPv6.
    pub(crate) fn new(address: Address, prefix: u32) -> Self {
        let is_v4 = address.is_v4();
        let bits = if is_v4 { prefix + 96 } else { prefix };
        Self { ip: u128::from_be_bytes(*address.octets()), bits, is_v4 }
    }

    /// Reads `10.0.0.0/8` or `fd00::/8`. An address without a prefix length is a network of one host.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let (host, bits) =
            text.split_once('/').map_or((text, None), |(host, bits)| (host, Some(bits)));
        let address = parse_ip(host)?;
        let longest = if address.is_v4() { 32 } else { 128 };
        let bits = match bits {
            Some(digits) => match parse_number(digits.as_bytes())? {
                bits if bits <= longest => bits,
                // `::ffff:10.0.0.0/104` is another way to write 10.0.0.0/8.
                bits @ 96..=128 if host.contains(':') => bits - 96,
                _ => return None,
            },
            None => longest,
        };
        Some(Self::new(address, bits as u32))
    }

    pub(crate) fn has(&self, address: Address) -> bool {
        let differing = u128::from_be_bytes(*address.octets()) ^ self.ip;
        address.is_v4() == self.is_v4 && differing.leading_zeros() >= self.bits
    }
}

/// The allowed networks. If the list is empty, all addresses are allowed.
pub(crate) type Networks = Vec<Network, NETWORKS>;

pub(crate) fn allows(networks: &Networks, address: Address) -> bool {
    networks.is_empty() || networks.iter().any(|network| network.has(address))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> Address {
        text.parse::<std::net::SocketAddr>().unwrap().into()
    }

    #[test]
    fn address_is_allowed_if_its_ip_version_and_prefix_match() {
        for (network, inside, outside) in [
            ("10.0.0.0/8", "10.255.0.1:1", "11.0.0.1:1"),
            // The bits after the prefix do not matter.
            ("10.1.2.3/8", "10.255.0.1:1", "11.0.0.1:1"),
            ("10.0.0.1", "10.0.0.1:1", "10.0.0.2:1"),
            ("10.0.0.0/31", "10.0.0.1:1", "10.0.0.2:1"),
            ("0.0.0.0/0", "255.1.2.3:1", "[::1]:1"),
            ("::/0", "[::1]:1", "10.0.0.1:1"),
            ("fd00::/8", "[fdff::1]:1", "[fe00::1]:1"),
            ("2001:db8::/33", "[2001:db8:7fff::1]:1", "[2001:db8:8000::1]:1"),
            ("::1/128", "[::1]:1", "[::2]:1"),
            // IPv4 networks in the notation of IPv6. Here, `/104` and `/8` mean the same.
            ("::ffff:10.0.0.0/104", "10.0.0.1:1", "11.0.0.1:1"),
            ("::ffff:10.0.0.0/8", "10.0.0.1:1", "11.0.0.1:1"),
        ] {
            let networks: Networks = Network::parse(network).into_iter().collect();
            assert_eq!(networks.len(), 1, "{network}");
            assert!(allows(&networks, address(inside)), "{network} {inside}");
            assert!(!allows(&networks, address(outside)), "{network} {outside}");
        }
        assert!(allows(&Networks::new(), address("10.0.0.1:1")), "no list, no limit");
    }

    #[test]
    fn malformed_networks_are_refused() {
        for text in [
            "",
            "/8",
            "10.0.0.0/",
            "10.0.0.0/33",
            "fd00::/129",
            "10/8",
            "a.example",
            "10.0.0.1:80/8",
            "10.0.0.1:1/8",
            "10.0.0.1:0/8",
            "[fd00::1]:1/8",
            "10.0.0.1:1",
            "10.0.0.0/8/8",
        ] {
            assert_eq!(Network::parse(text), None, "{text}");
        }
    }
}
