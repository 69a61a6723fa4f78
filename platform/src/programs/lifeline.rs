//! A process that is killed can tell nobody. But the kernel closes its pipes, and sends a signal to the owner of the
//! other end (`O_ASYNC` in fcntl(2)).

use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::signal::Signal;
use nix::unistd::{Pid, pipe2};

/// The command of fcntl(2) that chooses the signal for `O_ASYNC`. The crate libc does not always define it.
const F_SETSIG: libc::c_int = 10;

/// Both ends of a pipe. If all processes that have a copy die, a signal is sent. A drop prevents this, for all copies.
#[derive(Debug)]
pub(super) struct Lifeline([OwnedFd; 2]);

impl Lifeline {
    pub(super) fn new() -> Result<Self, Errno> {
        pipe2(OFlag::O_CLOEXEC).map(|ends| Self(ends.into()))
    }

    /// Chooses the signal and its receiver, which is a process group if it is negative. A later process with the same
    /// number never gets the signal.
    pub(super) fn attach(&self, receiver: Pid, signal: Signal) {
        self.control(libc::F_SETOWN, receiver.as_raw());
        self.control(F_SETSIG, signal as libc::c_int);
        self.control(libc::F_SETFL, libc::O_ASYNC);
    }

    pub(super) fn release(&self) {
        self.control(libc::F_SETFL, 0);
    }

    /// The kernel may close either end first, so both get the same settings.
    fn control(&self, command: libc::c_int, value: libc::c_int) {
        for end in &self.0 {
            // SAFETY: all arguments are numbers. The call fails only if the receiver is gone, or memory is.
            unsafe { libc::fcntl(end.as_raw_fd(), command, value) };
        }
    }
}

impl Drop for Lifeline {
    fn drop(&mut self) {
        self.release();
    }
}
