//! The socket of a connection, and its state.

use nix::errno::Errno;

use crate::sys::poll::{Event, Interest, Poll, Token};
use crate::sys::socket::Socket;

/// What a connection does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    /// The connection goes on at once, because there may be more to do.
    Continue,
    /// The connection waits for the next event or deadline.
    Block,
    Close,
}

/// A socket that does not block. It remembers whether the next read and the next write can succeed.
#[derive(Debug)]
pub(super) struct Transport {
    socket: Socket,
    can_read: bool,
    can_write: bool,
    /// Whether epoll reports when the socket can be written.
    watches_output: bool,
    /// Whether epoll has reported that the client sends nothing more. The socket may still have unread input.
    end_is_reported: bool,
    has_ended: bool,
    is_closed: bool,
}

impl Transport {
    pub(super) fn new(socket: Socket) -> Self {
        Self {
            socket,
            can_read: true,
            can_write: true,
            watches_output: false,
            end_is_reported: false,
            has_ended: false,
            is_closed: false,
        }
    }

    pub(super) fn watch(&self, poll: &Poll, token: Token) -> Result<(), Errno> {
        poll.add(&self.socket, token, Interest::Read)
    }

    pub(super) fn unwatch(&self, poll: &Poll) {
        poll.remove(&self.socket);
    }

    /// If the socket is full, makes epoll report when it can be written again. A socket that is never full needs no
    /// such reports, which would only wake the loop.
    pub(super) fn watch_output(&mut self, poll: &Poll, token: Token) {
        if !self.can_write && !self.watches_output {
            // This fails only for a descriptor that is not registered.
            self.watches_output = poll.modify(&self.socket, token, Interest::ReadWrite).is_ok();
        }
    }

    pub(super) fn handle_event(&mut self, event: &Event) {
        self.end_is_reported |= event.is_read_closed();
        self.is_closed |= event.is_read_closed() && event.is_write_closed() || event.is_error();
        self.can_read |= event.is_readable() || self.end_is_reported || self.is_closed;
        self.can_write |= event.is_writable() || self.is_closed;
    }

    pub(super) fn can_read(&self) -> bool {
        self.can_read
    }

    pub(super) fn can_write(&self) -> bool {
        self.can_write
    }

    /// Whether the client has closed its side, and all its input has been read.
    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Whether both sides are closed, or the socket has an error.
    pub(super) fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// Reads once. Returns 0 at the end of the input.
    pub(super) fn read(&mut self, space: &mut [u8]) -> Result<usize, Step> {
        if !self.can_read {
            return Err(Step::Block);
        }
        debug_assert!(!space.is_empty(), "there is no space to read into");
        let bytes = self.socket.receive(space).map_err(|error| {
            let step = step_after(error);
            self.can_read = step != Step::Block;
            step
        })?;
        self.has_ended = bytes == 0;
        // After a short read, the socket is empty, and epoll reports when more input comes (epoll(7), question 9). But
        // epoll reports the end of the input only once. After this report, the connection has to read until it gets 0
        // bytes.
        self.can_read = bytes == space.len() || self.end_is_reported;
        Ok(bytes)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<usize, Step> {
        if !self.can_write {
            return Err(Step::Block);
        }
        match self.socket.send(bytes) {
            Ok(0) => Err(Step::Close),
            Ok(sent) => Ok(sent),
            Err(error) => {
                let step = step_after(error);
                self.can_write = step != Step::Block;
                Err(step)
            }
        }
    }

    pub(super) fn end_output(&self) -> Result<(), Errno> {
        self.socket.shutdown_write()
    }
}

fn step_after(error: Errno) -> Step {
    match error {
        Errno::EAGAIN => Step::Block,
        Errno::EINTR => Step::Continue,
        _ => Step::Close,
    }
}
