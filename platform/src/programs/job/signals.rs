//! Reads the signals that the wrapper gets.

use core::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::Pid;

use crate::sys::os;

#[derive(Debug)]
pub(crate) struct Signals(SignalFd);

impl Signals {
    /// Blocks all signals, so that [`next`](Self::next) can read them. Only the signals of a shell's job control, such
    /// as SIGTSTP, stay unblocked: they stop and continue this process together with the command.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub(crate) fn new() -> Result<Self, Errno> {
        let mut signals = SigSet::all();
        for signal in [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU, Signal::SIGCONT] {
            signals.remove(signal);
        }
        signals.thread_block()?;
        // A process inherits ignored signals. If it ignored SIGCHLD, the kernel would drop the exit status of its
        // children.
        os::reset_signal(libc::SIGCHLD);
        SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC).map(Self)
    }

    pub(crate) fn next(&self) -> Option<Received> {
        let info = self.0.read_signal().ok()??;
        let signal = info.ssi_signo as i32;
        // A terminal sends these signals to the whole process group. Other signals of the kernel, such as SIGHUP, may
        // reach only this process.
        let is_of_terminal = [libc::SIGINT, libc::SIGQUIT, libc::SIGWINCH].contains(&signal);
        let is_for_group = info.ssi_code == libc::SI_KERNEL && is_of_terminal;
        Some(Received { signal, sender: Pid::from_raw(info.ssi_pid as i32), is_for_group })
    }
}

/// The signals that ask a program to end.
pub(super) const ENDING_SIGNALS: [i32; 5] =
    [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGALRM, libc::SIGTERM];

/// The wrapper sends each signal to the guard as one byte. This bit marks a signal of the terminal.
pub(super) const FOR_GROUP: u8 = 0x80;

/// No signal has this byte. It tells the guard to end the command, because the health check fails.
pub(super) const SICK: u8 = 0;

#[derive(Clone, Copy, Debug)]
pub(crate) struct Received {
    pub(crate) signal: i32,
    /// The process that has sent the signal; 0 for the kernel, and for a process outside this PID namespace.
    pub(super) sender: Pid,
    /// The terminal has sent the signal to the whole process group.
    pub(super) is_for_group: bool,
}

impl Received {
    /// Whether this signal tells this process to end. The answer is no if the process ignores the signal, for example
    /// SIGHUP under nohup(1).
    pub(crate) fn ends_programs(self) -> bool {
        let mut action = MaybeUninit::<libc::sigaction>::zeroed();
        // SAFETY: the call changes nothing, and writes one action. An action of zeros is valid, too.
        let action = unsafe {
            libc::sigaction(self.signal, core::ptr::null(), action.as_mut_ptr());
            action.assume_init()
        };
        ENDING_SIGNALS.contains(&self.signal) && action.sa_sigaction != libc::SIG_IGN
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
