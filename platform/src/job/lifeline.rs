//! The wrapper may be stopped when the guard is killed. The kernel then has to wake it, so that it ends the command.

use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::unistd::getpid;

use crate::child::pipe;

/// The command of fcntl(2) that chooses the signal for `O_ASYNC`. It has this number on all processors that Rust
/// supports, but the crate libc does not always define it.
const F_SETSIG: libc::c_int = 10;

/// The reading end of a pipe. Its creator gets SIGCONT when the last writing end is closed.
#[derive(Debug)]
pub(super) struct Lifeline(OwnedFd);

impl Lifeline {
    /// Also returns the writing end, which only the guard may keep.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub(super) fn new() -> Result<(Self, OwnedFd), Errno> {
        let (reading, writing) = pipe()?;
        let lifeline = Self(reading);
        lifeline.control(libc::F_SETOWN, getpid().as_raw())?;
        lifeline.control(F_SETSIG, libc::SIGCONT)?;
        lifeline.control(libc::F_SETFL, libc::O_ASYNC)?;
        Ok((lifeline, writing))
    }

    /// The guard has ended all processes of the command. So a wrapper that the user has stopped may stay so.
    pub(super) fn release(&self) {
        // After an error, the wrapper would only continue.
        let _ = self.control(libc::F_SETFL, 0);
    }

    fn control(&self, command: libc::c_int, value: libc::c_int) -> Result<(), Errno> {
        // SAFETY: all arguments of this call are numbers.
        Errno::result(unsafe { libc::fcntl(self.0.as_raw_fd(), command, value) }).map(drop)
    }
}
