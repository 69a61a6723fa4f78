//! What the system knows of the machine's addresses and routes. No function here sends a datagram.

use core::mem;
use std::ffi::c_int;

use midge::Address;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{SockType, setsockopt, sockopt};

use super::address::is_loopback;
use crate::sys::socket::{Socket, to_system};

fn source_of(socket: &Socket, target: Address) -> Result<Address, Errno> {
    socket.connect(&to_system(target))?;
    socket.local_address().map(|own| own.with_port(0))
}

/// The address from which the machine sends to `target`, with port 0.
pub(super) fn source_for(target: Address) -> Result<Address, Errno> {
    let socket = Socket::new_ip(target.is_v4(), SockType::Datagram)?;
    // This fails for IPv4, which has no temporary addresses.
    let _ = socket.prefer_lasting_source();
    source_of(&socket, target)
}

/// The address from which the machine sends to its neighbours in the IPv4 network of `own`. That is another one if
/// `own` is a second address, such as a floating one.
pub(super) fn main_address(own: Address) -> Option<Address> {
    let [a, b, c, d] = own.octets_v4()?;
    // The nearest addresses may be this machine's, too, or the broadcast address.
    (1..8).find_map(|bits| {
        let (socket, neighbour) =
            (Socket::new_ip(true, SockType::Datagram).ok()?, Address::v4([a, b, c, d ^ bits], 0));
        setsockopt(&socket, sockopt::DontRoute, &true).ok()?;
        source_of(&socket, neighbour).ok().filter(|source| *source != neighbour)
    })
}

/// Whether the machine has this address; `None` if descriptors, ports or memory are used up.
pub(super) fn has_address(address: Address) -> Option<bool> {
    if is_loopback(address) {
        return Some(true);
    }
    let host = address.with_port(0);
    let source = Socket::new_ip(host.is_v4(), SockType::Datagram).and_then(|socket| {
        // Without `bind`, the source would be the first IPv4 address of the network. `bind` alone proves nothing: with
        // `ip_nonlocal_bind`, it accepts every address.
        if host.is_v4() {
            socket.bind(&to_system(host))?;
        }
        source_of(&socket, address)
    });
    match source {
        Err(
            Errno::EMFILE
            | Errno::ENFILE
            | Errno::EADDRINUSE
            | Errno::EAGAIN
            | Errno::ENOBUFS
            | Errno::ENOMEM,
        ) => None,
        source => Some(source == Ok(host)),
    }
}

/// The IPv4 address of the oldest interface that is connected to a network, and whether there are others. Newer
/// interfaces often belong to containers or tunnels. getifaddrs(3) would need a heap, so this follows netdevice(7).
pub(super) fn first_interface() -> Option<(Address, bool)> {
    let socket = Socket::new_ip(true, SockType::Datagram).ok()?;
    // SAFETY: these structures have only numbers, and pointers that may be null.
    let mut interfaces: [libc::ifreq; 32] = unsafe { mem::zeroed() };
    let mut list = libc::ifconf {
        ifc_len: size_of_val(&interfaces) as c_int,
        ifc_ifcu: libc::__c_anonymous_ifc_ifcu { ifcu_req: interfaces.as_mut_ptr() },
    };
    // SAFETY: the system writes at most `ifc_len` bytes, the size of `interfaces`.
    Errno::result(unsafe { libc::ioctl(socket.raw(), libc::SIOCGIFCONF as _, &raw mut list) })
        .ok()?;
    let count = list.ifc_len as usize / size_of::<libc::ifreq>();
    let mut connected = interfaces.iter_mut().take(count).filter_map(|interface| {
        // SAFETY: all bytes are valid as an address and as flags. The call writes only to `interface`.
        let ([_, _, a, b, c, d, ..], flags) = unsafe {
            let address = interface.ifr_ifru.ifru_addr.sa_data;
            Errno::result(libc::ioctl(socket.raw(), libc::SIOCGIFFLAGS as _, &raw mut *interface))
                .ok()?;
            (address, c_int::from(interface.ifr_ifru.ifru_flags))
        };
        let is_connected = flags & (libc::IFF_RUNNING | libc::IFF_LOOPBACK) == libc::IFF_RUNNING;
        is_connected.then_some(Address::v4([a, b, c, d].map(|octet| octet as u8), 0))
    });
    Some((connected.next()?, connected.next().is_some()))
}
