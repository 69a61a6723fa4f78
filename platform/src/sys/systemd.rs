//! Reports the status of the agent to the service manager, such as systemd (see sd_notify(3)). If the service has a
//! watchdog, each message also tells it that the event loop still runs.

use log::Level;
use midge::{Duration, Instant, Node};
use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{AddressFamily, SockType};

use crate::sys::logger::say;
use crate::sys::os::{Reason, Strings};
use crate::sys::socket::Socket;
use crate::sys::text::parse_number;

/// The longest pause between two messages.
const PAUSE: Duration = Duration::from_secs(60);

/// The shortest pause while the status stays the same.
const LEAST_PAUSE: Duration = Duration::from_millis(100);

/// The pause after a message that the manager did not get.
const RETRY: Duration = Duration::from_secs(1);

/// The message for each status. The manager ignores a repeated READY. It also ignores WATCHDOG if the service has no
/// watchdog.
const MESSAGES: [&str; 5] = [
    "READY=1\nWATCHDOG=1\nSTATUS=joining",
    "READY=1\nWATCHDOG=1\nSTATUS=joined",
    "READY=1\nWATCHDOG=1\nSTATUS=isolated",
    "STOPPING=1\nWATCHDOG=1\nSTATUS=leaving",
    "STOPPING=1\nWATCHDOG=1\nSTATUS=stopping",
];
const JOINING: usize = 0;
const JOINED: usize = 1;
const ISOLATED: usize = 2;
const LEAVING: usize = 3;
/// The node is still transferring its leadership or its vote. After that, it leaves or stops.
const STOPPING: usize = 4;

/// The service manager that started the agent, if one did.
#[derive(Debug)]
pub(crate) struct Manager {
    /// Its socket: a path, or an abstract name that begins with `@`.
    address: Option<&'static str>,
    /// The pause between two messages: half of the watchdog's time limit, if there is a watchdog.
    pause: Duration,
    /// The last message, as an index of [`MESSAGES`].
    last: usize,
    /// The log has a warning about a failed message, and no message has succeeded since.
    failed: bool,
    next_send: Instant,
}

impl Manager {
    pub(crate) fn new(environment: Strings) -> Self {
        let watchdog = environment.variable("WATCHDOG_USEC");
        let pause = match watchdog.and_then(|us| parse_number(us.as_bytes())) {
            None | Some(0) => PAUSE,
            Some(us) => Duration::from_micros(us / 2).clamp(LEAST_PAUSE, PAUSE),
        };
        let address = environment.variable("NOTIFY_SOCKET").filter(|address| !address.is_empty());
        Self { address, pause, last: JOINING, failed: false, next_send: Instant::ZERO }
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        self.address.map_or(Instant::FAR_FUTURE, |_| self.next_send)
    }

    /// Call this only when the API works, because the first message says that the agent is ready.
    #[inline(never)]
    pub(crate) fn handle_timeout<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let Some(address) = self.address else { return };
        let status = node.status();
        let message = match (status.leaving, status.isolated, status.joined) {
            (true, ..) => LEAVING,
            _ if node.is_shutting_down() => STOPPING,
            (_, true, _) => ISOLATED,
            (.., true) => JOINED,
            _ => JOINING,
        };
        if self.next_send > now && self.last == message {
            return;
        }
        let sent = send(address, MESSAGES[message].as_bytes());
        // `EAGAIN` needs no warning: the manager only has to read earlier messages first.
        if let Err(error) = sent
            && error != Errno::EAGAIN
            && !self.failed
        {
            let error = Reason(error);
            say(
                Level::Warn,
                format_args!("event=notify_failed note=\"NOTIFY_SOCKET={address}: {error}\""),
            );
            self.failed = true;
        }
        // `last` changes even if the message failed. Otherwise, each round of the event loop would send the message
        // again.
        self.last = message;
        if sent.is_ok() {
            self.failed = false;
            self.next_send = now + self.pause;
        } else {
            self.next_send = now + RETRY.min(self.pause);
        }
    }
}

fn send(address: &str, bytes: &[u8]) -> Result<(), Errno> {
    let socket = Socket::new(AddressFamily::Unix, SockType::Datagram)?;
    let family = libc::AF_UNIX as libc::sa_family_t;
    let mut unix = libc::sockaddr_un { sun_family: family, sun_path: [0; _] };
    if address.len() > unix.sun_path.len() {
        return Err(Errno::ENAMETOOLONG);
    }
    for (place, byte) in unix.sun_path.iter_mut().zip(address.bytes()) {
        *place = byte as libc::c_char;
    }
    if address.starts_with('@') {
        unix.sun_path[0] = 0;
    }
    let len = size_of_val(&unix.sun_family) + address.len();
    // The code above replaces functions of `nix`, which would add 300 bytes to the program.
    // SAFETY: the pointers are to `bytes`, and to an address of which the first `len` bytes are set.
    let sent = unsafe {
        let (bytes, count, unix) = (bytes.as_ptr().cast(), bytes.len(), (&raw const unix).cast());
        libc::sendto(socket.raw(), bytes, count, libc::MSG_NOSIGNAL, unix, len as libc::socklen_t)
    };
    Errno::result(sent).map(drop)
}
