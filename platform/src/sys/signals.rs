//! Receives signals as events of the agent's main loop. The signals are blocked and read from a signalfd, so that no
//! signal handler interrupts a system call.

use core::mem::MaybeUninit;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

use crate::sys::os;
use crate::sys::poll::{Interest, Poll, Token};

/// What a signal asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// SIGTERM: leave the cluster, or stop and stay a member. `--on-term` decides.
    Terminate,
    /// SIGINT: leave the cluster, then end the agent. If the node is already leaving or stopping, end at once.
    Interrupt,
    /// SIGHUP: read the seeds and the keys again.
    Reload,
    /// SIGUSR1: write the state to the log.
    Dump,
    /// SIGCHLD: at least one child process has ended.
    Child,
}

/// Whether an unread SIGTERM or SIGINT is waiting. It stays unread, so [`Signals::next`] still returns it.
pub(crate) fn is_told_to_end() -> bool {
    let mut pending = MaybeUninit::zeroed();
    // SAFETY: `sigpending` writes one set of signals. If it fails, the memory is still zero, which is the empty set.
    let pending = unsafe {
        libc::sigpending(pending.as_mut_ptr());
        SigSet::from_sigset_t_unchecked(pending.assume_init())
    };
    pending.contains(Signal::SIGTERM) || pending.contains(Signal::SIGINT)
}

const REQUESTS: [(Signal, Request); 5] = [
    (Signal::SIGTERM, Request::Terminate),
    (Signal::SIGINT, Request::Interrupt),
    (Signal::SIGHUP, Request::Reload),
    (Signal::SIGUSR1, Request::Dump),
    (Signal::SIGCHLD, Request::Child),
];

pub(crate) struct Signals {
    fd: SignalFd,
}

impl Signals {
    pub(crate) fn new(poll: &Poll, token: Token) -> Result<Self, Errno> {
        let mut mask = SigSet::empty();
        for (signal, _) in REQUESTS {
            mask.add(signal);
        }
        mask.thread_block()?;
        // The parent may have started this process with SIGCHLD ignored. If it stayed ignored, the exit status of each
        // child would be lost.
        os::reset_signal(libc::SIGCHLD);
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        let fd = SignalFd::with_flags(&mask, flags)?;
        poll.add(&fd, token, Interest::Read)?;
        Ok(Self { fd })
    }

    pub(crate) fn next(&self) -> Option<Request> {
        let info = self.fd.read_signal().ok()??;
        let is_received = |(signal, _): &&(Signal, Request)| *signal as u32 == info.ssi_signo;
        REQUESTS.iter().find(is_received).map(|(_, request)| *request)
    }
}
