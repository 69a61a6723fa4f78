//! Reports the status of the agent to the service manager, such as systemd (see sd_notify(3)). If the service has a
//! watchdog, each message also tells it that the event loop still runs.

use log::Level;
use midge::{Duration, Instant, Node};
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, MsgFlags, SockType, UnixAddr, sendto};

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

/// The service manager that started the agent, if one did.
#[derive(Debug)]
pub(crate) struct Manager {
    /// Its socket: a path, or an abstract name that begins with `@`.
    address: Option<&'static str>,
    /// The pause between two messages: half of the watchdog's time limit, if there is a watchdog.
    pause: Duration,
    /// The last message.
    last: &'static str,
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
        Self { address, pause, last: "", failed: false, next_send: Instant::ZERO }
    }

    pub(crate) fn poll_timeout(&self) -> Instant {
        self.address.map_or(Instant::FAR_FUTURE, |_| self.next_send)
    }

    /// Call this only when the API works, because the first message says that the agent is ready.
    #[inline(never)]
    pub(crate) fn handle_timeout<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let Some(address) = self.address else { return };
        let status = node.status();
        // The manager ignores a repeated READY, and WATCHDOG if the service has no watchdog.
        let message = match (status.leaving, status.isolated, status.joined) {
            (true, ..) => "STOPPING=1\nWATCHDOG=1\nSTATUS=leaving",
            _ if node.is_shutting_down() => "STOPPING=1\nWATCHDOG=1\nSTATUS=stopping",
            (_, true, _) => "READY=1\nWATCHDOG=1\nSTATUS=isolated",
            (.., true) => "READY=1\nWATCHDOG=1\nSTATUS=joined",
            _ => "READY=1\nWATCHDOG=1\nSTATUS=joining",
        };
        if self.next_send > now && self.last == message {
            return;
        }
        let sent = send(address, message.as_bytes());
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
    let address = match address.strip_prefix('@') {
        Some(name) => UnixAddr::new_abstract(name.as_bytes()),
        None => UnixAddr::new(address),
    };
    sendto(socket.raw(), bytes, &address?, MsgFlags::MSG_NOSIGNAL).map(drop)
}
