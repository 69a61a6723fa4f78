//! The trait of listening sockets.

use std::os::fd::AsFd;

use nix::errno::Errno;

use crate::sys::socket::Socket;

/// A listener whose [`accept`](Self::accept) never blocks. Its descriptor is readable while a connection waits.
pub trait Listener: AsFd {
    /// Accepts the next connection.
    ///
    /// # Errors
    /// `EAGAIN` when no connection waits, or another error of accept(2).
    fn accept(&self) -> Result<Socket, Errno>;
}
