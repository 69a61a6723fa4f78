//! A process that is killed can tell nobody. But the kernel closes its pipes, and sends a signal to the owner of the
//! other end (`O_ASYNC` in fcntl(2)).

use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::unistd::{Pid, getpid};

use crate::programs::child::pipe;

/// The command of fcntl(2) that chooses the signal for `O_ASYNC`. It has this number on all processors that Rust
/// supports, but the crate libc does not always define it.
const F_SETSIG: libc::c_int = 10;

/// Pipes that end the processes of the command if the guard cannot. The wrapper and the guard each keep a copy.
#[derive(Debug)]
pub(super) struct Lifeline {
    /// The wrapper gets SIGCONT when the guard's end of this pipe is closed: it may be stopped, and has to end the
    /// command.
    of_guard: OwnedFd,
    /// Both ends of three pipes, which the kernel closes when the wrapper and the guard are gone. Whichever end it
    /// closes first, the other one sends SIGKILL to a process or a process group.
    of_both: [[OwnedFd; 2]; 3],
    wrapper: Pid,
}

impl Lifeline {
    /// The wrapper calls this. It also gets the end of a pipe that only the guard may keep.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub(super) fn new() -> Result<(Self, OwnedFd), Errno> {
        let (of_guard, writing) = pipe()?;
        let of_both = [pipe()?.into(), pipe()?.into(), pipe()?.into()];
        let wrapper = getpid();
        signal_at_close(&of_guard, wrapper.as_raw(), libc::SIGCONT)?;
        Ok((Self { of_guard, of_both, wrapper }, writing))
    }

    /// If the wrapper and the guard are killed from now on, so are the `command`, and the process groups that the
    /// wrapper and the command lead by then. Any other group may contain the script that has started midge.
    /// `PR_SET_PDEATHSIG` is not enough for the command: Linux clears it when a process changes its user or group.
    ///
    /// # Errors
    /// No memory is left.
    pub(super) fn attach(&self, command: Pid) -> Result<(), Errno> {
        let owners = [-self.wrapper.as_raw(), -command.as_raw(), command.as_raw()];
        for (ends, owner) in self.of_both.iter().zip(owners) {
            for end in ends {
                match signal_at_close(end, owner, libc::SIGKILL) {
                    // The wrapper is gone already, and leads no group.
                    Ok(()) | Err(Errno::ESRCH) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(())
    }

    /// All processes of the command have ended, so nobody needs a signal. A wrapper that the user has stopped stays so.
    pub(super) fn release(&self) {
        for end in self.of_both.as_flattened().iter().chain([&self.of_guard]) {
            // This cannot fail, because it needs no memory.
            let _ = control(end, libc::F_SETFL, 0);
        }
    }
}

impl Drop for Lifeline {
    fn drop(&mut self) {
        self.release();
    }
}

/// `owner` gets the signal when the other end of the pipe is closed. A negative number is a process group.
fn signal_at_close(end: &OwnedFd, owner: libc::pid_t, signal: libc::c_int) -> Result<(), Errno> {
    control(end, libc::F_SETOWN, owner)?;
    control(end, F_SETSIG, signal)?;
    control(end, libc::F_SETFL, libc::O_ASYNC)
}

fn control(end: &OwnedFd, command: libc::c_int, value: libc::c_int) -> Result<(), Errno> {
    // SAFETY: all arguments of this call are numbers.
    Errno::result(unsafe { libc::fcntl(end.as_raw_fd(), command, value) }).map(drop)
}
