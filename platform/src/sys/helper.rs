//! Does work that may block, such as reading a file, outside the agent's event loop.
//!
//! A helper does the work, sends the result over a socket, and ends. The event loop polls this socket, and does not
//! wait for the helper.
//!
//! The helper of `midge agent` is a copy of its process (fork(2)). An agent that is embedded in another program must
//! not fork, so its helper is a thread. The loop reaps a helper process at SIGCHLD, like any other child.

use std::os::fd::{AsRawFd, BorrowedFd};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};

use crate::sys::os;
use crate::sys::poll::{Interest, Poll, Token};
use crate::sys::socket::Socket;

/// What a helper does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Work<'a> {
    /// Does the work, and sends the result over the socket.
    pub(crate) run: fn(&Socket, &Work<'_>),
    /// Only `run` knows what this number means.
    pub(crate) kind: u8,
    pub(crate) directory: Option<BorrowedFd<'a>>,
    pub(crate) input: &'a [u8],
}

impl Work<'_> {
    /// Makes the socket blocking, and does the work. Without blocking, a result that does not fit into the socket's
    /// buffer would be cut off.
    pub(crate) fn run(&self, socket: &Socket) {
        let _ = fcntl(socket, FcntlArg::F_SETFL(OFlag::empty()));
        (self.run)(socket, self);
    }
}

/// The byte in which a helper sends an error number to the agent. It is never 0, because 0 means success.
///
/// The numbers that `nix` knows are below 134. Drivers and network file systems may return others, for example 512 or
/// 526. `nix` makes 0 of these, and this function makes [`EIO`](Errno::EIO) of that.
pub(crate) fn error_byte(error: Errno) -> u8 {
    let known = u8::try_from(error as i32).ok().filter(|number| *number != 0);
    known.unwrap_or(Errno::EIO as u8)
}

/// Starts a helper, which closes the socket when it ends.
pub(crate) type Start = fn(&Work<'_>, Socket) -> Result<(), Errno>;

/// Starts a copy of this process as a helper. The copy closes all descriptors that it does not need. Otherwise, a copy
/// that hangs would keep the port and the locked files of the agent after the agent has ended.
///
/// # Errors
/// No memory is left, or the system allows no further process.
pub(crate) fn fork(work: &Work<'_>, socket: Socket) -> Result<(), Errno> {
    // SAFETY: the agent has one thread, and the copy ends below.
    if unsafe { os::fork() }?.is_some() {
        return Ok(());
    }
    let kept = [socket.raw(), work.directory.map_or(-1, |fd| fd.as_raw_fd())];
    // SAFETY: nothing in this copy uses the closed descriptors, or drops the values that own them.
    unsafe { os::close_files(libc::STDERR_FILENO + 1, &kept) };
    os::survive_failed_writes();
    work.run(&socket);
    os::exit(0)
}

/// Does the work in the calling thread, which waits for it. The result has to fit into the buffer of the socket.
pub(crate) const IN_PLACE: Start = |work, socket| {
    work.run(&socket);
    Ok(())
};

/// A helper whose result has not been read completely.
#[derive(Debug)]
pub(crate) struct Helper {
    socket: Socket,
}

impl Helper {
    /// Starts a helper with `start`. When a part of the result has arrived, `poll` reports `token`.
    ///
    /// # Errors
    /// No memory or descriptor is left, or the system allows no further process or thread.
    pub(crate) fn start(
        start: Start,
        poll: &Poll,
        token: Token,
        work: &Work<'_>,
    ) -> Result<Self, Errno> {
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let (near, far) = socketpair(AddressFamily::Unix, SockType::Stream, None, flags)?;
        let socket = Socket::from(near);
        poll.add(&socket, token, Interest::Read)?;
        start(work, far.into())?;
        Ok(Self { socket })
    }

    /// Reads the next part of the result into `space`. Returns its length, which is 0 after the last part.
    ///
    /// # Errors
    /// Those of recv(2). `EAGAIN` = the next part has not arrived yet.
    pub(crate) fn read(&self, space: &mut [u8]) -> Result<usize, Errno> {
        self.socket.receive(space)
    }
}

#[cfg(test)]
mod tests {
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll as wait};
    use std::os::fd::AsFd;

    use super::*;

    #[test]
    fn no_error_is_sent_as_success() {
        for number in 1..=4_095 {
            let error = Errno::from_raw(number);
            let expected = if error == Errno::UnknownErrno { Errno::EIO } else { error };
            assert_eq!(Errno::from_raw(error_byte(error).into()), expected, "{number}");
        }
    }

    /// The length of a result that does not fit into the buffer of a socket.
    const LONG: usize = 1 << 20;

    #[test]
    fn helper_sends_a_long_result_completely() {
        let poll = Poll::new().unwrap();
        let work = Work {
            run: |socket, _| {
                let _ = socket.send(&[b'x'; LONG]);
            },
            kind: 0,
            directory: None,
            input: &[],
        };
        let helper = Helper::start(fork, &poll, Token(0), &work).unwrap();
        let (mut result, mut space) = (Vec::<u8>::new(), [0; 16]);
        loop {
            let mut fds = [PollFd::new(helper.socket.as_fd(), PollFlags::POLLIN)];
            wait(&mut fds, PollTimeout::from(60_000_u16)).unwrap();
            match helper.read(&mut space) {
                Ok(0) => break,
                Ok(n) => result.extend(&space[..n]),
                Err(error) => assert_eq!(error, Errno::EAGAIN),
            }
        }
        assert!(result.len() == LONG && result.iter().all(|byte| *byte == b'x'), "complete");
    }
}
