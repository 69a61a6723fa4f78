//! Reads the addresses of the network interfaces. The agent needs them if no route shows which address to advertise.

use core::mem;
use std::ffi::c_int;

use midge::Address;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, SockType};

use super::networks::Network;
use crate::files::read_file;
use crate::lines::{each_line, next_word};
use crate::socket::Socket;
use crate::text::{parse_hex, parse_id};

/// The agent looks at this many IPv4 addresses at most.
const ADDRESSES: usize = 32;

/// The space for the list of IPv6 addresses, in bytes. Each address has a line of about 54 bytes.
const LIST_BYTES: usize = 4_096;

/// A usable address of an interface that is connected to a network.
#[derive(Clone, Copy, Debug)]
struct Entry {
    address: Address,
    /// The length of the prefix of its network, in bits.
    prefix: u32,
    /// The address on an older interface has a lower rank.
    rank: u64,
}

/// A function that shows entries to its argument.
type Entries<'a> = &'a dyn Fn(&mut dyn FnMut(Entry));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OwnAddress {
    pub(super) address: Address,
    /// Whether the machine has no other address of this IP version that the agent could advertise.
    pub(super) is_only: bool,
}

/// The address of the oldest interface that is connected to a network. Newer interfaces often belong to containers or
/// tunnels. An IPv6 address is chosen only if there is no IPv4 address.
#[inline(never)]
pub(super) fn first_address(allows_v6: bool) -> Option<OwnAddress> {
    first_of(&each_v4).or_else(|| if allows_v6 { first_of(&each_v6) } else { None })
}

fn first_of(entries: Entries<'_>) -> Option<OwnAddress> {
    let (mut first, mut count) = (None::<Entry>, 0);
    entries(&mut |entry| {
        count += 1;
        first = first.filter(|first| first.rank <= entry.rank).or(Some(entry));
    });
    first.map(|Entry { address, .. }| OwnAddress { address, is_only: count == 1 })
}

/// The address that this machine has in the network of `own`, which is one of its addresses. That is `own` itself,
/// unless `own` was added as a single address (`/32` or `/128`) beside another one, as floating addresses usually are.
pub(super) fn main_address(own: Address) -> Address {
    main_of(own, if own.is_v4() { &each_v4 } else { &each_v6 })
}

fn main_of(own: Address, entries: Entries<'_>) -> Address {
    let order = |entry: Entry| (entry.prefix, entry.address.ip() == own.ip());
    let mut best = None::<Entry>;
    entries(&mut |entry| {
        let network = Network::new(entry.address, entry.prefix);
        if network.has(own) && !network.is_one_host() {
            best = best.filter(|best| order(*best) >= order(entry)).or(Some(entry));
        }
    });
    best.map_or(own, |best| best.address)
}

/// Shows the IPv4 entries (netdevice(7)). The system lists the oldest interface first.
fn each_v4(see: &mut dyn FnMut(Entry)) {
    let Ok(socket) = Socket::new(AddressFamily::Inet, SockType::Datagram) else { return };
    // SAFETY: these structures have only numbers, and pointers that may be null.
    let mut interfaces: [libc::ifreq; ADDRESSES] = unsafe { mem::zeroed() };
    let mut list = libc::ifconf {
        ifc_len: size_of_val(&interfaces) as c_int,
        ifc_ifcu: libc::__c_anonymous_ifc_ifcu { ifcu_req: interfaces.as_mut_ptr() },
    };
    // SAFETY: the system writes at most `ifc_len` bytes, the size of `interfaces`.
    let result = unsafe { libc::ioctl(socket.raw(), libc::SIOCGIFCONF as _, &raw mut list) };
    let count =
        Errno::result(result).map_or(0, |_| list.ifc_len as usize / size_of::<libc::ifreq>());
    for interface in interfaces.iter().take(count).filter(|one| is_running(&socket, **one)) {
        let address = Address::v4(octets(interface), 0);
        see(Entry { address, prefix: prefix(&socket, *interface), rank: 0 });
    }
}

/// The IPv4 address or mask in an answer of the system.
const fn octets(answer: &libc::ifreq) -> [u8; 4] {
    // SAFETY: all bytes are valid as the address of a socket. For IPv4, two bytes with the port precede the octets.
    let [_, _, a, b, c, d, ..] = unsafe { answer.ifr_ifru.ifru_addr.sa_data };
    [a as u8, b as u8, c as u8, d as u8]
}

/// Whether the interface is connected to a network. The loopback interface is not.
fn is_running(socket: &Socket, mut interface: libc::ifreq) -> bool {
    // SAFETY: the system reads the name of the interface, and writes its flags.
    let result = unsafe { libc::ioctl(socket.raw(), libc::SIOCGIFFLAGS as _, &raw mut interface) };
    // SAFETY: every number is valid as flags.
    let flags = c_int::from(unsafe { interface.ifr_ifru.ifru_flags });
    let wanted = libc::IFF_UP | libc::IFF_RUNNING;
    result == 0 && flags & (wanted | libc::IFF_LOOPBACK) == wanted
}

/// The length of the prefix of this IPv4 address; 32 if the address is gone.
fn prefix(socket: &Socket, mut interface: libc::ifreq) -> u32 {
    // SAFETY: the system reads the name of the interface and the address, and writes the mask of that address.
    let result =
        unsafe { libc::ioctl(socket.raw(), libc::SIOCGIFNETMASK as _, &raw mut interface) };
    if result == 0 { u32::from_be_bytes(octets(&interface)).leading_ones() } else { u32::BITS }
}

/// Shows the IPv6 entries.
fn each_v6(see: &mut dyn FnMut(Entry)) {
    let mut space = [0; LIST_BYTES];
    // A system without IPv6 has no such file.
    if let Ok(list) = read_file("/proc/self/net/if_inet6", &mut space) {
        each_v6_of(list, see);
    }
}

/// `list` has a line for each address: the address, interface number, prefix length, scope and flags, all hexadecimal,
/// and then the interface name.
fn each_v6_of(list: &[u8], see: &mut dyn FnMut(Entry)) {
    /// Temporary, duplicate, deprecated and tentative addresses (`IFA_F_*` in linux/if_addr.h).
    const UNUSABLE: u64 = 0x01 | 0x08 | 0x20 | 0x40;
    each_line(list, &mut |_, mut line| {
        let halves = next_word(&mut line).split_at_checked(16).unwrap_or_default();
        let [high, low] = [halves.0, halves.1].map(parse_id);
        let [index, prefix, scope, flags] = [(); 4].map(|()| parse_hex(next_word(&mut line)));
        let is_usable = scope == Some(0)
            && flags.is_some_and(|flags| flags & UNUSABLE == 0)
            && next_word(&mut line) != "lo";
        if let (Some(high), Some(low), Some(rank), Some(prefix @ ..=128)) =
            (high, low, index, prefix)
            && is_usable
        {
            let octets = (u128::from(high) << 64 | u128::from(low)).to_be_bytes();
            see(Entry { address: Address::v6(octets, 0), prefix: prefix as u32, rank });
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::parse_ip;

    #[test]
    fn usable_address_on_the_interface_with_the_lowest_number_is_chosen() {
        let lines = [
            "00000000000000000000000000000001 01 80 10 80       lo",
            "fd000000000000000000000000000001 01 80 00 80       lo",
            "fe800000000000000000000000000002 02 40 20 80     eth0",
            "fd000000000000000000000000000005 02 40 00 01     eth0",
            "fd000000000000000000000000000006 02 40 00 40     eth0",
            "fd000000000000000000000000000007 02 40 00 20     eth0",
            "fd000000000000000000000000000009 03 40 00 80     eth1",
            "fd000000000000000000000000000002 02 40 00 00     eth0",
            "",
            "fd00 02 40 00 00 eth0",
        ];
        let first = |lines: &[&str]| {
            let first = first_of(&|see| each_v6_of(lines.join("\n").as_bytes(), see));
            first.map(|own| (own.address.to_string(), own.is_only))
        };
        assert_eq!(first(&lines), Some(("[fd00::2]:0".into(), false)));
        assert_eq!(first(&lines[..7]), Some(("[fd00::9]:0".into(), true)));
        assert_eq!(first(&lines[..6]), None);
    }

    #[test]
    fn single_address_in_the_network_of_another_one_is_not_the_main_address() {
        let entry = |text: &str| {
            let (ip, prefix) = text.split_once('/').unwrap();
            Entry { address: parse_ip(ip).unwrap(), prefix: prefix.parse().unwrap(), rank: 0 }
        };
        for (list, own, main) in [
            ("10.0.0.9/32 10.0.0.8/32 10.0.0.1/24 10.0.0.2/24", "10.0.0.9", "10.0.0.1"),
            ("10.0.1.1/16 10.0.0.1/24 10.0.0.9/32", "10.0.0.9", "10.0.0.1"),
            ("10.0.1.1/16 10.0.0.9/24", "10.0.0.9", "10.0.0.9"),
            // Tunnels and some clouds give a machine a single address as its only one in a network.
            ("192.168.0.1/24 10.0.0.9/32", "10.0.0.9", "10.0.0.9"),
            ("fd00::9/128 fd00::1/64", "fd00::9", "fd00::1"),
            ("fd00::1/64 fd00::9/64 fd00::2/64", "fd00::9", "fd00::9"),
            ("fd01::1/64 fd00::9/128", "fd00::9", "fd00::9"),
        ] {
            let found =
                main_of(parse_ip(own).unwrap(), &|see| list.split(' ').map(entry).for_each(see));
            assert_eq!(found, parse_ip(main).unwrap(), "{list}");
        }
    }

    #[test]
    fn loopback_address_is_never_chosen() {
        let found = first_address(true);
        let is_loopback = |own: OwnAddress| matches!(own.address.octets_v4(), Some([127, ..]));
        assert!(!found.is_some_and(is_loopback), "{found:?}");
    }
}
