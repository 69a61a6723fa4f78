//! Reads the addresses of the network interfaces. The agent needs them if no route shows which address to advertise.

use core::mem;
use std::ffi::c_int;

use midge::Address;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, SockType};

use crate::discovery::networks::Network;
use crate::sys::files::read_in_pieces;
use crate::sys::lines::{each_line, next_word};
use crate::sys::socket::Socket;
use crate::sys::text::{parse_hex, parse_id};

/// The agent looks at this many IPv4 addresses at most.
const ADDRESSES: usize = 32;

/// The space for a piece of the list of IPv6 addresses, in bytes. Each address has a line of about 54 bytes.
const PIECE_BYTES: usize = 4_096;

/// An address of this machine.
#[derive(Clone, Copy, Debug)]
struct Entry {
    address: Address,
    /// The length of the prefix of its network, in bits.
    prefix: u32,
    /// An older interface has a lower number.
    interface: u64,
    /// Whether the agent could advertise the address.
    is_usable: bool,
}

/// A function that shows entries to its argument.
type Entries<'a> = &'a dyn Fn(&mut dyn FnMut(Entry));

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OwnAddress {
    pub(crate) address: Address,
    /// Whether the machine has no other address of this IP version that the agent could advertise.
    pub(crate) is_only: bool,
}

/// The address of the oldest interface that is connected to a network. Newer interfaces often belong to containers or
/// tunnels. An IPv6 address is chosen only if there is no IPv4 address.
#[inline(never)]
pub(crate) fn first_address(allows_v6: bool) -> Option<OwnAddress> {
    first_of(&each_v4).or_else(|| if allows_v6 { first_of(&each_v6) } else { None })
}

fn first_of(entries: Entries<'_>) -> Option<OwnAddress> {
    let (mut first, mut count) = (None::<Entry>, 0);
    entries(&mut |entry| {
        if entry.is_usable {
            count += 1;
            first = first.filter(|first| first.interface <= entry.interface).or(Some(entry));
        }
    });
    first.map(|Entry { address, .. }| OwnAddress { address, is_only: count == 1 })
}

/// Whether one interface has both addresses, and `second` has the form of a floating address in the network of `main`:
/// a single IPv4 address (`/32`), or a deprecated IPv6 address. Of two equal addresses, either may be the floating one.
pub(crate) fn is_second_address(second: Address, main: Address) -> bool {
    is_second_of(second, main, if main.is_v4() { &each_v4 } else { &each_v6 })
}

fn is_second_of(second: Address, main: Address, entries: Entries<'_>) -> bool {
    let mut found = [None; 2];
    entries(&mut |entry| {
        if let Some(at) = [second, main].iter().position(|it| it.ip() == entry.address.ip()) {
            found[at] = Some(entry);
        }
    });
    let [Some(second), Some(main)] = found else { return false };
    let may_float = if second.address.is_v4() {
        second.prefix == u32::BITS
    } else {
        main.is_usable && !second.is_usable
    };
    may_float
        && second.interface == main.interface
        && Network::new(main.address, main.prefix).has(second.address)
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
    let (mut last_index, mut number) = (0, 0);
    for interface in interfaces.iter().take(count) {
        let index = index(&socket, *interface);
        number += u64::from(mem::replace(&mut last_index, index) != index);
        see(Entry {
            address: Address::v4(octets(interface), 0),
            prefix: prefix(&socket, *interface),
            interface: number,
            is_usable: is_running(&socket, *interface),
        });
    }
}

/// The IPv4 address or mask in an answer of the system.
const fn octets(answer: &libc::ifreq) -> [u8; 4] {
    // SAFETY: all bytes are valid as the address of a socket. For IPv4, two bytes with the port precede the octets.
    let [_, _, a, b, c, d, ..] = unsafe { answer.ifr_ifru.ifru_addr.sa_data };
    [a as u8, b as u8, c as u8, d as u8]
}

/// Asks the system about an entry of its list. The request is one of those that read: `SIOCGIF...`.
fn ask(socket: &Socket, request: libc::c_ulong, mut entry: libc::ifreq) -> Option<libc::ifreq> {
    // SAFETY: the system reads the name and the address in `entry`, and writes its answer there.
    let result = unsafe { libc::ioctl(socket.raw(), request as _, &raw mut entry) };
    (result == 0).then_some(entry)
}

/// Whether the interface is connected to a network. The loopback interface is not.
fn is_running(socket: &Socket, entry: libc::ifreq) -> bool {
    // SAFETY: every number is valid as flags.
    let flags = ask(socket, libc::SIOCGIFFLAGS, entry).map(|it| unsafe { it.ifr_ifru.ifru_flags });
    let wanted = libc::IFF_UP | libc::IFF_RUNNING;
    c_int::from(flags.unwrap_or(0)) & (wanted | libc::IFF_LOOPBACK) == wanted
}

/// The index of the interface, whatever label the address has; 0 if the interface is gone.
fn index(socket: &Socket, entry: libc::ifreq) -> c_int {
    // SAFETY: every number is valid as an index.
    ask(socket, libc::SIOCGIFINDEX, entry).map_or(0, |it| unsafe { it.ifr_ifru.ifru_ifindex })
}

/// The length of the prefix of the address; 32 if the address is gone.
fn prefix(socket: &Socket, entry: libc::ifreq) -> u32 {
    let mask = ask(socket, libc::SIOCGIFNETMASK, entry).map_or([u8::MAX; 4], |it| octets(&it));
    u32::from_be_bytes(mask).leading_ones()
}

/// Shows the IPv6 entries.
fn each_v6(see: &mut dyn FnMut(Entry)) {
    let mut space = [0; PIECE_BYTES];
    // A system without IPv6 has no such file.
    let _ = read_in_pieces("/proc/self/net/if_inet6", &mut space, &mut |it| each_v6_of(it, see));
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
        if let (Some(high), Some(low), Some(interface), Some(prefix @ ..=128)) =
            (high, low, index, prefix)
        {
            let address = Address::v6((u128::from(high) << 64 | u128::from(low)).to_be_bytes(), 0);
            see(Entry { address, prefix: prefix as u32, interface, is_usable });
        }
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::discovery::address::parse_ip;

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
    fn second_address_is_on_the_interface_and_in_the_network_of_the_main_one() {
        let entry = |ip, prefix, interface| Entry {
            address: parse_ip(ip).unwrap(),
            prefix,
            interface,
            is_usable: true,
        };
        let deprecated = |entry| Entry { is_usable: false, ..entry };
        for (main, second, expected) in [
            (entry("10.0.0.1", 24, 1), entry("10.0.0.9", 32, 1), true),
            (entry("fd00::1", 64, 1), deprecated(entry("fd00::9", 64, 1)), true),
            (entry("fd00::1", 64, 1), entry("fd00::9", 64, 1), false),
            (entry("10.0.1.1", 24, 1), entry("10.0.0.9", 32, 1), false),
            (entry("fd01::1", 64, 1), deprecated(entry("fd00::9", 128, 1)), false),
            (entry("10.0.0.1", 24, 1), entry("10.0.0.9", 24, 1), false),
            // The address of a tunnel may be in the range of the local network.
            (entry("10.0.1.1", 16, 1), entry("10.0.0.9", 32, 2), false),
        ] {
            let entries = |see: &mut dyn FnMut(Entry)| [second, main].into_iter().for_each(see);
            assert_eq!(is_second_of(second.address, main.address, &entries), expected, "{main:?}");
        }
    }

    #[test]
    fn loopback_address_is_never_chosen() {
        let found = first_address(true);
        let is_loopback = |own: OwnAddress| matches!(own.address.octets_v4(), Some([127, ..]));
        assert!(!found.is_some_and(is_loopback), "{found:?}");
    }
}
