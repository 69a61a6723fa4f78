//! The UDP socket of the node, and functions for other IP sockets of the agent.

use core::fmt;

use midge::limits::MTU_BYTES;
use midge::{Address, Instant, Node, Transmit};
use nix::errno::Errno;
use nix::sys::socket::{
    Backlog, GetSockOpt, MsgFlags, SetSockOpt, SockType, listen, recvfrom, sendto, setsockopt,
    sockopt,
};

use crate::discovery::address::DEFAULT_PORT;
use crate::runtime::send_limit::{Receiver, SendLimit};
use crate::runtime::{Settings, UDP};
use crate::sys::os::{Reason, retry_while_taken};
use crate::sys::poll::{Event, Interest, Poll};
use crate::sys::socket::{Socket, from_system, to_system};

/// Space for a received datagram. It is one byte longer than the longest valid datagram, so that the node recognises
/// longer ones.
pub(crate) type Buffer = [u8; MTU_BYTES + 1];

/// The least size of each buffer, bytes. Linux allows no more with its traditional `wmem_max` and `rmem_max`.
const BUFFER_BYTES: usize = 416 * 1024;

const ANY: Address = Address::v6([0; 16], 0);

pub(crate) struct Udp {
    socket: Socket,
    /// The address of the socket, whose port the system may have chosen.
    pub(crate) bound: Address,
    /// Datagrams may be waiting in the socket.
    pub(crate) is_readable: bool,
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
        let address = settings.network.bind.unwrap_or(ANY.with_port(DEFAULT_PORT));
        let opened = open(address, SockType::Datagram).and_then(|(socket, bound)| {
            poll.add(&socket, UDP, Interest::Read)?;
            Ok((socket, bound))
        });
        let (socket, bound) =
            opened.map_err(|error| BindError { option: "bind", address, error })?;
        enlarge_buffer(&socket, sockopt::SndBuf);
        enlarge_buffer(&socket, sockopt::RcvBuf);
        Ok(Self {
            socket,
            is_readable: true,
            bound,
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
        let received = self.is_readable.then(|| recvfrom(self.socket.raw(), buffer).ok()).flatten();
        self.is_readable = received.is_some();
        let (len, from) = received?;
        let from = from_system(&from?);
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
        let (datagram, to) = (&self.outgoing[..transmit.len], to_system(transmit.to));
        let sent = sendto(self.socket.raw(), datagram, &to, MsgFlags::empty());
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

/// Binds a socket, and returns it with its address. At `[::]`, it accepts IPv4, too, or only that if the machine has no
/// IPv6.
fn open(address: Address, kind: SockType) -> Result<(Socket, Address), Errno> {
    let socket = match bind(address, kind) {
        Err(Errno::EADDRNOTAVAIL | Errno::EAFNOSUPPORT) if address.with_port(0) == ANY => {
            bind(Address::v4([0; 4], address.port()), kind)
        }
        result => result,
    }?;
    let bound = socket.local_address()?;
    Ok((socket, bound))
}

fn bind(address: Address, kind: SockType) -> Result<Socket, Errno> {
    let socket = Socket::new_ip(address.is_v4(), kind)?;
    if !address.is_v4() {
        // A system without this option has no temporary addresses.
        let _ = socket.prefer_lasting_source();
        setsockopt(&socket, sockopt::Ipv6V6Only, &false)?;
    }
    if kind == SockType::Stream {
        // Without this option, a restarted agent could not listen until its old connections have timed out.
        setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    }
    retry_while_taken(Errno::EADDRINUSE, &mut || socket.bind(&to_system(address)))?;
    Ok(socket)
}

/// How long a TCP client may take to acknowledge data, ms.
const UNACKNOWLEDGED_MS: u32 = 10_000;

/// Listens for TCP connections. Also returns the bound address. `option` is the command-line option that sets
/// `address`, for the error message.
pub(crate) fn listen_tcp(
    address: Address,
    option: &'static str,
) -> Result<(Socket, Address), BindError> {
    let listening = open(address, SockType::Stream).and_then(|(socket, bound)| {
        // Accepted connections inherit these options. Each part of an answer leaves without delay, and the connection
        // of a client whose host has failed is closed.
        setsockopt(&socket, sockopt::TcpNoDelay, &true)?;
        setsockopt(&socket, sockopt::TcpUserTimeout, &UNACKNOWLEDGED_MS)?;
        listen(&socket, Backlog::MAXCONN)?;
        Ok((socket, bound))
    });
    listening.map_err(|error| BindError { option, address, error })
}

#[derive(Debug)]
pub(crate) struct BindError {
    /// The name of the command-line option that sets the address, without `--`.
    option: &'static str,
    address: Address,
    error: Errno,
}

impl BindError {
    /// Whether another program has the port.
    pub(crate) fn is_in_use(&self) -> bool {
        self.error == Errno::EADDRINUSE
    }
}

impl fmt::Display for BindError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { option, address, error } = self;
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
        write!(f, "{why} with --{option} ADDR:PORT")
    }
}
