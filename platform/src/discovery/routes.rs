//! What the system knows of the machine's addresses and routes. No function here sends a datagram.

use core::mem;
use core::net::SocketAddr;
use std::ffi::c_int;

use midge::Address;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    AddressFamily, SockType, SockaddrStorage, getsockname, setsockopt, sockopt,
};

use super::address::is_loopback;
use crate::sys::socket::Socket;

/// A socket for the IP version of this address.
pub(super) fn socket_for(is_v4: bool, kind: SockType) -> Result<Socket, Errno> {
    Socket::new(if is_v4 { AddressFamily::Inet } else { AddressFamily::Inet6 }, kind)
}

fn to_system(address: Address) -> SockaddrStorage {
    SocketAddr::from(address).into()
}

fn source_of(socket: &Socket, target: Address) -> Result<Address, Errno> {
    socket.connect(&to_system(target))?;
    let own = getsockname::<SockaddrStorage>(socket.raw())?;
    let v4 = own.as_sockaddr_in().map(|own| Address::v4(own.ip().octets(), 0));
    v4.or(own.as_sockaddr_in6().map(|own| Address::v6(own.ip().octets(), 0))).ok_or(Errno::EINVAL)
}

/// The address from which the machine sends to `target`, with port 0.
pub(super) fn source_for(target: Address) -> Result<Address, Errno> {
    let socket = socket_for(target.is_v4(), SockType::Datagram)?;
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
            (socket_for(true, SockType::Datagram).ok()?, Address::v4([a, b, c, d ^ bits], 0));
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
    let source = socket_for(host.is_v4(), SockType::Datagram).and_then(|socket| {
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
    let socket = socket_for(true, SockType::Datagram).ok()?;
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
