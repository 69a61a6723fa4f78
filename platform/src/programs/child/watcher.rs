//! The watcher of a program: a process that kills the program's process group if the agent dies.
//!
//! Without a watcher, the kernel would kill only the program itself (`PR_SET_PDEATHSIG`), and not the processes that
//! the program has started. So the program begins only when its watcher is ready.

use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::SigSet;
use nix::unistd::{Pid, setpgid, write};

use crate::sys::os;

/// The kernel sends this signal to the watcher when the agent dies. Nothing else uses the last real-time signal.
const AGENT_DIED: i32 = super::LAST_SIGNAL;

#[derive(Debug)]
pub(super) struct Watcher(Pid);

impl Watcher {
    /// Starts the watcher of this process group. When the watcher is ready, it writes a byte to `start_pipe`. This byte
    /// makes the program begin.
    ///
    /// # Errors
    /// The system has no memory left, or allows no more processes. The program does not begin.
    pub(super) fn start(group: Pid, start_pipe: OwnedFd) -> Result<Self, Errno> {
        // SAFETY: the agent has one thread, and the child process never returns from `watch`.
        match unsafe { os::fork_silently()? } {
            0 => watch(group, &start_pipe),
            pid => Ok(Self(Pid::from_raw(pid))),
        }
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        // Only this function reaps the watcher. So no other process can have the watcher's process id yet.
        // SAFETY: the null pointer tells the kernel to write no status. All other arguments are numbers.
        unsafe {
            libc::syscall(libc::SYS_kill, self.0.as_raw(), libc::SIGKILL);
            libc::waitpid(self.0.as_raw(), core::ptr::null_mut(), libc::__WALL);
        }
    }
}

/// When the agent dies, kills the process group, including this process.
fn watch(group: Pid, start_pipe: &OwnedFd) -> ! {
    // Signals to the group, such as SIGTERM from the agent, must not end this process.
    let _ = SigSet::all().thread_block();
    // SAFETY: all arguments of this system call are numbers.
    unsafe { libc::syscall(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, AGENT_DIED, 0, 0, 0) };
    // This process may outlive the agent. With open copies of the agent's descriptors, it would keep the port and the
    // locked files, which the next agent needs.
    // SAFETY: from here on, this process uses no descriptor except `start_pipe`, and drops no owner of another one.
    unsafe { os::close_files(0, &[start_pipe.as_raw_fd()]) };
    // While this process is in the group, no other group can get the same number. `setpgid` fails if the group is gone.
    if setpgid(Pid::from_raw(0), group).is_err() {
        os::exit(0);
    }
    let _ = write(start_pipe, &[1]);
    let (signals, none) = (1_u64 << (AGENT_DIED - 1), core::ptr::null::<u8>());
    let mut signal = 0;
    while signal != libc::c_long::from(AGENT_DIED) {
        // SAFETY: the kernel reads a set of 8 bytes. The null pointers mean that it writes nothing, and waits for ever.
        signal = unsafe {
            libc::syscall(libc::SYS_rt_sigtimedwait, &raw const signals, none, none, 8_usize)
        };
    }
    // SAFETY: all arguments of this system call are numbers. The group includes this process.
    unsafe { libc::syscall(libc::SYS_kill, 0, libc::SIGKILL) };
    os::exit(0)
}
