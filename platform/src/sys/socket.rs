//! Non-blocking sockets, and the paths of the API socket.

use core::fmt;
use std::ffi::{CStr, c_int};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd, RawFd};

use midge::Address;
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{
    self, AddressFamily, MsgFlags, Shutdown, SockFlag, SockType, SockaddrLike, SockaddrStorage,
    UnixAddr,
};
use nix::sys::stat::stat;

/// Converts the address of an IP socket.
#[inline(never)]
pub(crate) fn from_system(address: &SockaddrStorage) -> Address {
    if let Some(v6) = address.as_sockaddr_in6() {
        Address::v6(v6.ip().octets(), v6.port())
    } else {
        address
            .as_sockaddr_in()
            .map_or(Address::NONE, |v4| Address::v4(v4.ip().octets(), v4.port()))
    }
}

/// Converts an address for a system call. Linux takes IPv4 addresses for an IPv6 datagram socket, too.
#[inline(never)]
pub(crate) fn to_system(address: Address) -> SockaddrStorage {
    core::net::SocketAddr::from(address).into()
}

/// A non-blocking socket. Only a helper process or helper thread makes its socket blocking.
#[derive(Debug)]
pub struct Socket(OwnedFd);

impl Socket {
    /// Opens a socket.
    ///
    /// # Errors
    /// The system has no such sockets, or no file descriptor is left.
    pub fn new(family: AddressFamily, kind: SockType) -> Result<Self, Errno> {
        socket::socket(family, kind, SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK, None)
            .map(Self)
    }

    /// Connects to the Unix socket at a path.
    ///
    /// # Errors
    /// No process listens there, this user has no access (`EACCES`), the queue of the listener is full (`EAGAIN`), or
    /// the path is too long.
    pub fn connect_unix(path: &CStr) -> Result<Self, Errno> {
        let address = UnixAddr::new(path)?;
        let socket = Self::new(AddressFamily::Unix, SockType::Stream)?;
        socket.connect(&address)?;
        Ok(socket)
    }

    /// Binds the socket to an address.
    ///
    /// # Errors
    /// Those of bind(2).
    pub fn bind(&self, address: &dyn SockaddrLike) -> Result<(), Errno> {
        socket::bind(self.raw(), address)
    }

    /// Connects the socket to an address.
    ///
    /// # Errors
    /// Those of connect(2).
    pub fn connect(&self, address: &dyn SockaddrLike) -> Result<(), Errno> {
        socket::connect(self.raw(), address)
    }

    /// Opens a socket for one IP version.
    pub(crate) fn new_ip(is_v4: bool, kind: SockType) -> Result<Self, Errno> {
        Self::new(if is_v4 { AddressFamily::Inet } else { AddressFamily::Inet6 }, kind)
    }

    /// The address of an IP socket.
    pub(crate) fn local_address(&self) -> Result<Address, Errno> {
        socket::getsockname(self.raw()).map(|address| from_system(&address))
    }

    /// Makes an IPv6 socket send from a permanent address of this machine, if there is one. Without this option, the
    /// system may choose a temporary address, which it replaces after a day (RFC 8981).
    ///
    /// # Errors
    /// Those of setsockopt(2).
    pub fn prefer_lasting_source(&self) -> Result<(), Errno> {
        let preference = libc::IPV6_PREFER_SRC_PUBLIC;
        let (value, len) = ((&raw const preference).cast(), size_of_val(&preference) as u32);
        let (level, option) = (libc::IPPROTO_IPV6, libc::IPV6_ADDR_PREFERENCES);
        // SAFETY: `value` points to `preference`, and the system reads only the `len` bytes of that number.
        Errno::result(unsafe { libc::setsockopt(self.raw(), level, option, value, len) }).map(drop)
    }

    /// Accepts the next connection. Fails with `EAGAIN` if no connection waits.
    ///
    /// # Errors
    /// Those of accept(2).
    pub fn accept(&self) -> Result<Self, Errno> {
        socket::accept4(self, SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK).map(Self)
    }

    /// Reads the bytes that have arrived, and returns their number; 0 = the stream has ended. Fails with `EAGAIN` if no
    /// byte has arrived yet.
    ///
    /// # Errors
    /// Those of recv(2).
    pub fn receive(&self, space: &mut [u8]) -> Result<usize, Errno> {
        socket::recv(self.raw(), space, MsgFlags::empty())
    }

    /// Whether the other end is closed and no byte is left to read. This check never waits, even on a blocking socket.
    pub(crate) fn is_closed(&self) -> bool {
        let flags = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
        socket::recv(self.raw(), &mut [0], flags) == Ok(0)
    }

    /// Writes as many bytes as the buffer of the socket has room for, and returns their number. Fails with `EAGAIN` if
    /// there is no room.
    ///
    /// # Errors
    /// Those of send(2).
    pub fn send(&self, bytes: &[u8]) -> Result<usize, Errno> {
        socket::send(self.raw(), bytes, MsgFlags::MSG_NOSIGNAL)
    }

    /// Ends the sending side. Reading still works.
    ///
    /// # Errors
    /// Those of shutdown(2).
    pub fn shutdown_write(&self) -> Result<(), Errno> {
        socket::shutdown(self.raw(), Shutdown::Write)
    }

    /// The number of datagrams that the system dropped because the receive buffer of the socket was full.
    pub(crate) fn dropped(&self) -> u32 {
        self.memory_counts()[libc::SK_MEMINFO_DROPS as usize]
    }

    /// How many bytes of the send buffer are in use, and its size. Both count the system's own data for each datagram.
    pub(crate) fn send_buffer(&self) -> (u32, u32) {
        let counts = self.memory_counts();
        (counts[libc::SK_MEMINFO_WMEM_ALLOC as usize], counts[libc::SK_MEMINFO_SNDBUF as usize])
    }

    /// All counts are 0 if the system does not tell them.
    fn memory_counts(&self) -> [u32; libc::SK_MEMINFO_DROPS as usize + 1] {
        // `libc` has no name for this option. The kernel describes its result in include/uapi/linux/sock_diag.h.
        const SO_MEMINFO: c_int = 55;
        let mut counts = [0_u32; _];
        let mut bytes = size_of_val(&counts) as libc::socklen_t;
        // SAFETY: the system writes at most `bytes` bytes, the size of `counts`.
        unsafe {
            let counts = counts.as_mut_ptr().cast();
            libc::getsockopt(self.raw(), libc::SOL_SOCKET, SO_MEMINFO, counts, &raw mut bytes);
        }
        counts
    }

    pub(crate) fn raw(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

impl AsFd for Socket {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The descriptor has to be that of a non-blocking socket.
impl From<OwnedFd> for Socket {
    fn from(fd: OwnedFd) -> Self {
        Self(fd)
    }
}

/// The longest path of a Unix socket, in bytes (unix(7)).
pub(crate) const PATH_BYTES: usize = 107;

/// A path with its null byte.
pub(crate) type CPath = heapless::CString<{ PATH_BYTES + 1 }>;

/// The paths where the API socket can be.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketPaths {
    pub(crate) first: SocketPath,
    pub(crate) second: Option<SocketPath>,
}

impl SocketPaths {
    /// The path of the option `--api PATH`.
    pub(crate) fn given(path: &'static str) -> Self {
        Self { first: SocketPath([path, "", "", ""]), second: None }
    }

    /// The paths if the user does not give `--api`: first `/run/midge/CLUSTER.sock`, then
    /// `$XDG_RUNTIME_DIR/midge-CLUSTER.sock` if that variable is set.
    pub(crate) fn defaults(cluster: &'static str, runtime_directory: Option<&'static str>) -> Self {
        let directory = runtime_directory.filter(|directory| !directory.is_empty());
        Self {
            first: SocketPath([DEFAULT_DIRECTORY, cluster, ".sock", ""]),
            second: directory.map(|path| SocketPath([path, "/midge-", cluster, ".sock"])),
        }
    }
}

/// The directory of the socket if the user gives no `--api`.
const DEFAULT_DIRECTORY: &str = "/run/midge/";

/// A path in up to four parts. Unused parts are empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SocketPath([&'static str; 4]);

impl SocketPath {
    /// Stands for "no API socket", and is displayed as `none`.
    pub(crate) const NONE: Self = Self(["none", "", "", ""]);

    /// The directory that the agent creates if it is missing. `None` with `--api PATH`: there, a missing directory may
    /// be a typing error, so the agent reports it instead.
    pub(crate) fn own_directory(self) -> Option<CPath> {
        // The default path has several parts, and a path from `--api` has only one.
        let [directory, cluster, ..] = self.0;
        let is_default = directory == DEFAULT_DIRECTORY && !cluster.is_empty();
        is_default.then(|| self.c_path()).flatten().map(|path| directory_of(&path))
    }

    /// The joined path, or `None` if it is too long for a socket.
    pub(crate) fn c_path(self) -> Option<CPath> {
        let mut path = CPath::new();
        for part in self.0 {
            path.extend_from_bytes(part.as_bytes()).ok()?;
        }
        Some(path)
    }

    /// Whether this process sees the socket or its directory through a mount, although it has been removed. A new one
    /// at the original path stays out of its sight.
    pub(crate) fn is_stale_mount(self) -> bool {
        let is_removed = |path: &CPath| stat(path.as_c_str()).is_ok_and(|it| it.st_nlink == 0);
        self.c_path().is_some_and(|path| is_removed(&path) || is_removed(&directory_of(&path)))
    }
}

/// The path up to and including its last slash; empty if it has none.
fn directory_of(path: &CPath) -> CPath {
    let bytes = path.as_bytes();
    let len = bytes.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1);
    let mut directory = CPath::new();
    // A part of the path fits, too.
    let _ = directory.extend_from_bytes(&bytes[..len]);
    directory
}

impl fmt::Display for SocketPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|part| f.write_str(part))
    }
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;

    #[test]
    fn dropped_datagrams_are_counted() {
        let receiver = UdpSocket::bind("127.0.0.1:0").unwrap();
        receiver.set_nonblocking(true).unwrap();
        let address = receiver.local_addr().unwrap();
        let socket = Socket::from(OwnedFd::from(receiver));
        socket::setsockopt(&socket, socket::sockopt::RcvBuf, &4_096).unwrap();
        assert_eq!(socket.dropped(), 0);
        let sender = UdpSocket::bind("127.0.0.1:0").unwrap();
        for _ in 0..100 {
            sender.send_to(&[0; 1_000], address).unwrap();
        }
        let read = std::iter::from_fn(|| socket.receive(&mut [0; 1_000]).ok()).count();
        assert_eq!(socket.dropped() as usize, 100 - read);
        assert!(read < 100);
    }
}
