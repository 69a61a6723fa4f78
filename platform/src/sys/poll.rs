//! Waits for events, with `mio`.
//!
//! Events are edge-triggered: a source that simply stays readable is not reported again. So the caller has to remember
//! each source from which it has not read everything.

use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::time;

use midge::Duration;
use mio::unix::SourceFd;
use nix::errno::Errno;

pub use mio::Token;
pub use mio::event::Event;

/// The most events that one wait returns. The next wait returns the others.
const EVENTS: usize = 32;

/// Which events of a source are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Interest {
    /// The source is readable.
    Read,
    /// The source is readable or writable.
    ReadWrite,
}

impl From<Interest> for mio::Interest {
    fn from(interest: Interest) -> Self {
        match interest {
            Interest::Read => Self::READABLE,
            Interest::ReadWrite => Self::READABLE.add(Self::WRITABLE),
        }
    }
}

pub(crate) fn errno(error: io::Error) -> Errno {
    Errno::from_raw(error.raw_os_error().unwrap_or_default())
}

/// The registered sources.
#[derive(Debug)]
pub struct Poll(mio::Poll);

impl Poll {
    /// A poll without sources.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub fn new() -> Result<Self, Errno> {
        mio::Poll::new().map(Self).map_err(errno)
    }

    /// Registers a source.
    ///
    /// # Errors
    /// The source is registered already, or no memory is left.
    pub fn add(&self, source: impl AsFd, token: Token, interest: Interest) -> Result<(), Errno> {
        let fd = source.as_fd().as_raw_fd();
        let watched = self.0.registry().register(&mut SourceFd(&fd), token, interest.into());
        watched.map_err(errno)
    }

    /// Changes which events of a source are reported. If the source is ready now, the next wait reports that again.
    ///
    /// # Errors
    /// The source is not registered.
    pub fn modify(&self, source: impl AsFd, token: Token, interest: Interest) -> Result<(), Errno> {
        let fd = source.as_fd().as_raw_fd();
        let watched = self.0.registry().reregister(&mut SourceFd(&fd), token, interest.into());
        watched.map_err(errno)
    }

    /// Removes a source. Closing it is not enough while a forked process has a copy: its events would go on.
    pub fn remove(&self, source: impl AsFd) {
        // This fails only for a source that is not registered.
        let _ = self.0.registry().deregister(&mut SourceFd(&source.as_fd().as_raw_fd()));
    }

    /// Waits for events, but not longer than `timeout`. `None` = no limit.
    ///
    /// # Errors
    /// A signal came (`EINTR`).
    pub fn wait(&mut self, events: &mut Events, timeout: Option<Duration>) -> Result<(), Errno> {
        // mio rounds the timeout up to milliseconds, so the wait does not end too early.
        let timeout = timeout.map(|time| time::Duration::from_micros(time.as_micros()));
        self.0.poll(&mut events.0, timeout).map_err(errno)
    }
}

/// The events of one wait.
#[derive(Debug)]
pub struct Events(mio::Events);

impl Events {
    /// Allocates room for the events.
    pub fn new() -> Self {
        Self(mio::Events::with_capacity(EVENTS))
    }

    /// Whether there are no events.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the events.
    pub fn iter(&self) -> impl Iterator<Item = &Event> {
        self.0.iter()
    }
}

impl Default for Events {
    fn default() -> Self {
        Self::new()
    }
}
