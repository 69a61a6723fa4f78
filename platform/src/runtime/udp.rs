//! The UDP socket of the node, and functions for other IP sockets of the agent.

use core::fmt;
use core::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};

use midge::limits::MTU_BYTES;
use midge::{Address, Instant, Node, Transmit};
use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, Backlog, GetSockOpt, MsgFlags, SetSockOpt, SockType, SockaddrStorage,
    getsockname, listen, recvfrom, sendto, setsockopt, sockopt,
};

use crate::discovery::address::DEFAULT_PORT;
use crate::runtime::send_limit::{Receiver, SendLimit};
use crate::runtime::{Settings, UDP};
use crate::sys::os::{Reason, retry_while_taken};
use crate::sys::poll::{Event, Interest, Poll};
use crate::sys::socket::Socket;

/// Space for a received datagram. It is one byte longer than the longest valid datagram, so that the node recognises
/// longer ones.
pub(crate) type Buffer = [u8; MTU_BYTES + 1];

/// The least size of each buffer, bytes. Linux allows no more with its traditional `wmem_max` and `rmem_max`.
const BUFFER_BYTES: usize = 416 * 1024;

pub(crate) struct Udp {
    socket: Socket,
    /// The address of the socket, whose port the system may have chosen.
    pub(crate) bound: Address,
    /// Datagrams may be waiting in the socket.
    pub(crate) is_readable: bool,
    /// Whether the socket is IPv6.
    v6: bool,
    /// Set while the datagram in `outgoing` waits, because the buffer of the socket is full.
    held: Option<Transmit>,
    limit: SendLimit,
    pub(crate) outgoing: [u8; MTU_BYTES],
    /// How many datagrams could not be sent. Possible reasons are a missing route, a firewall, a lack of memory, a
    /// receiver with another IP version, and the [`SendLimit`].
    pub(crate) send_dropped: u64,
}

impl Udp {
    /// Binds the socket, by default to all addresses.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub(crate) fn bind(settings: &Settings, poll: &Poll) -> Result<Self, BindError> {
        let address = settings.network.bind;
        let wanted = address.unwrap_or(Address::v6([0; 16], DEFAULT_PORT));
        let kind = SockType::Datagram;
        let result =
            if address.is_none() { open_any(DEFAULT_PORT, kind) } else { open(wanted, kind) };
        let bound = result.and_then(|(socket, v6)| {
            poll.add(&socket, UDP, Interest::Read)?;
            let bound = local_address(&socket)?;
            Ok((socket, v6, bound))
        });
        let (socket, v6, bound) = bound.map_err(|error| {
            let may_lose_vote = settings.state_dir.is_some() && !settings.council.keeps_vote;
            BindError { option: "bind", address: wanted, error, may_lose_vote }
        })?;
        enlarge_buffer(&socket, sockopt::SndBuf);
        enlarge_buffer(&socket, sockopt::RcvBuf);
        Ok(Self {
            socket,
            is_readable: true,
            bound,
            v6,
            held: None,
            limit: SendLimit::NEW,
            outgoing: [0; MTU_BYTES],
            send_dropped: 0,
        })
    }

    /// How many received datagrams the system has dropped because the buffer of the socket was full.
    pub(crate) fn receive_dropped(&self) -> u64 {
        self.socket.dropped().into()
    }

    /// Reads one datagram, if one may be waiting. After an error, only the next event makes this read again: the error
    /// may persist, and would keep the agent busy. The node notices it anyway, because its probes fail.
    pub(crate) fn receive<'b>(&mut self, buffer: &'b mut Buffer) -> Option<(Address, &'b [u8])> {
        let received = self.is_readable.then(|| receive_from(&self.socket, buffer).ok()).flatten();
        self.is_readable = received.is_some();
        let (from, len) = received?;
        self.limit.note_received(from);
        Some((from, &buffer[..len]))
    }

    /// Whether a datagram waits because the buffer of the socket is full. Until that datagram is sent, the loop
    /// asks the node for no other one. So the next datagram has the newest rumours.
    pub(crate) fn is_full(&self) -> bool {
        self.held.is_some()
    }

    /// Whether the socket can take datagrams to seeds, so that the [`SendLimit`] drops none of them. They must not
    /// crowd the buffer either.
    pub(crate) fn has_room_to_spare(&self) -> bool {
        let (used, size) = self.socket.send_buffer();
        !self.is_full() && used <= size / 3
    }

    /// Sends the datagram that `node` has written to `outgoing`.
    pub(crate) fn send<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        transmit: Transmit,
        poll: &Poll,
    ) {
        let receiver = Receiver::at(transmit.to, node, now);
        if !self.limit.allows(now, transmit.to, receiver, || self.socket.send_buffer()) {
            self.send_dropped += 1;
        } else if !self.try_send(transmit) {
            self.held = Some(transmit);
            self.watch(poll, Interest::ReadWrite);
        }
    }

    /// Notes that datagrams may have come, and sends the waiting one if the socket has room again.
    pub(crate) fn handle_event(&mut self, event: &Event, poll: &Poll) {
        self.is_readable |= event.is_readable() || event.is_error();
        if self.held.is_some_and(|transmit| self.try_send(transmit)) {
            self.held = None;
            // With `ReadWrite`, the kernel would wake the loop after each datagram that it has sent.
            self.watch(poll, Interest::Read);
        }
    }

    /// Returns `false` if the datagram has to wait. After any other error, it is dropped.
    fn try_send(&mut self, transmit: Transmit) -> bool {
        let sent = send_to(&self.socket, &self.outgoing[..transmit.len], transmit.to, self.v6);
        let waits = sent == Err(Errno::EAGAIN);
        self.send_dropped += u64::from(sent.is_err() && !waits);
        !waits
    }

    fn watch(&self, poll: &Poll, interest: Interest) {
        // This fails only for a descriptor that is not registered.
        let _ = poll.modify(&self.socket, UDP, interest);
    }
}

fn enlarge_buffer(socket: &Socket, option: impl GetSockOpt<Val = usize> + SetSockOpt<Val = usize>) {
    if option.get(socket).is_ok_and(|size| size < BUFFER_BYTES) {
        // Linux doubles the value. The agent also works with a smaller buffer.
        let _ = option.set(socket, &(BUFFER_BYTES / 2));
    }
}

/// Binds a socket to `[::]`, where it receives IPv6 and IPv4. If IPv6 is missing or switched off, binds it to `0.0.0.0`
/// instead. Also returns whether the socket is IPv6.
fn open_any(port: u16, kind: SockType) -> Result<(Socket, bool), Errno> {
    match open(Address::v6([0; 16], port), kind) {
        Err(Errno::EADDRNOTAVAIL | Errno::EAFNOSUPPORT) => open(Address::v4([0; 4], port), kind),
        result => result,
    }
}

/// Reads one datagram. Returns the sender and the length.
fn receive_from(socket: &Socket, space: &mut [u8]) -> Result<(Address, usize), Errno> {
    let (len, from) = recvfrom::<SockaddrStorage>(socket.raw(), space)?;
    let Some(from) = from else { return Ok((Address::NONE, len)) };
    Ok((from_system(&from), len))
}

/// Sends one datagram. `v6`: whether the socket is IPv6.
fn send_to(socket: &Socket, datagram: &[u8], to: Address, v6: bool) -> Result<(), Errno> {
    let to = to_system(to, v6);
    sendto(socket.raw(), datagram, &to, MsgFlags::empty()).map(|_| ())
}

/// Binds a socket. Also returns whether it is IPv6. A socket at `[::]` accepts IPv4, too.
fn open(address: Address, kind: SockType) -> Result<(Socket, bool), Errno> {
    let v6 = address.octets_v4().is_none();
    let socket = socket(v6, kind)?;
    if v6 {
        setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
    }
    if kind == SockType::Stream {
        // Without this option, a restarted agent could not listen until its old connections have timed out.
        setsockopt(&socket, sockopt::ReuseAddr, &true)?;
        // With this option, the system sends each part of an HTTP answer without delay. Accepted connections inherit
        // this option and `TcpUserTimeout`.
        setsockopt(&socket, sockopt::TcpNoDelay, &true)?;
        // With this option, the system closes the connection of a client whose host has failed.
        setsockopt(&socket, sockopt::TcpUserTimeout, &UNACKNOWLEDGED_MS)?;
    }
    let system = to_system(address, v6);
    if address.port() == 0 {
        socket.bind(&system)?;
    } else {
        retry_while_taken(Errno::EADDRINUSE, &mut || socket.bind(&system))?;
    }
    Ok((socket, v6))
}

/// How long a TCP client may take to acknowledge data, ms.
const UNACKNOWLEDGED_MS: u32 = 10_000;

/// Listens for TCP connections. Also returns the bound address. `option` is the command-line option that sets
/// `address`, for the error message.
pub(crate) fn listen_tcp(
    address: Address,
    option: &'static str,
) -> Result<(Socket, Address), BindError> {
    let (any, port) = (Address::v6([0; 16], address.port()), address.port());
    let kind = SockType::Stream;
    let opened = if address == any { open_any(port, kind) } else { open(address, kind) };
    let listening = opened.and_then(|(socket, _)| {
        listen(&socket, Backlog::MAXCONN)?;
        let bound = local_address(&socket)?;
        Ok((socket, bound))
    });
    listening.map_err(|error| BindError { option, address, error, may_lose_vote: false })
}

fn socket(v6: bool, kind: SockType) -> Result<Socket, Errno> {
    let family = if v6 { AddressFamily::Inet6 } else { AddressFamily::Inet };
    let socket = Socket::new(family, kind)?;
    if v6 {
        // An error does no harm: a system without this option has no temporary addresses.
        let _ = socket.prefer_lasting_source();
    }
    Ok(socket)
}

fn local_address(socket: &Socket) -> Result<Address, Errno> {
    getsockname::<SockaddrStorage>(socket.raw()).map(|address| from_system(&address))
}

/// Converts an address that a system call has returned. The result is never `NONE`, because all sockets here are IP
/// sockets.
#[inline(never)]
fn from_system(address: &SockaddrStorage) -> Address {
    if let Some(v6) = address.as_sockaddr_in6() {
        Address::v6(v6.ip().octets(), v6.port())
    } else if let Some(v4) = address.as_sockaddr_in() {
        Address::v4(v4.ip().octets(), v4.port())
    } else {
        Address::NONE
    }
}

/// Converts an address for a system call. For an IPv6 socket, an IPv4 address takes the form `::ffff:10.0.0.1`. With an
/// IPv4 socket and an IPv6 address, the system call fails.
fn to_system(address: Address, v6: bool) -> SockaddrStorage {
    match address.octets_v4() {
        Some(octets) if !v6 => SocketAddrV4::new(Ipv4Addr::from(octets), address.port()).into(),
        _ => {
            let ip = Ipv6Addr::from(*address.octets());
            SocketAddrV6::new(ip, address.port(), 0, 0).into()
        }
    }
}

#[derive(Debug)]
pub(crate) struct BindError {
    /// The name of the command-line option that sets the address, without `--`.
    option: &'static str,
    address: Address,
    error: Errno,
    /// The node may have a vote, and would lose it at another address.
    may_lose_vote: bool,
}

impl BindError {
    /// Whether another program has the port.
    pub(crate) fn is_in_use(&self) -> bool {
        self.error == Errno::EADDRINUSE
    }
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { option, address, error, may_lose_vote } = self;
        write!(f, "cannot listen on {address}: ")?;
        let why = match error {
            Errno::EADDRINUSE => {
                "another program or agent has this port; stop it, or choose another port"
            }
            Errno::EADDRNOTAVAIL => {
                "this machine does not have this address; choose one from `ip addr`"
            }
            Errno::EACCES => "only root may use ports below 1024; choose a higher one",
            error => {
                write!(f, "{}; choose another", Reason(*error))?;
                ""
            }
        };
        let vote =
            if *may_lose_vote { ", and add --keep-vote if this is the only voter" } else { "" };
        write!(f, "{why} with --{option} ADDR:PORT{vote}")
    }
}
