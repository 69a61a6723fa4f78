//! A command that starts again begins its work anew, so it needs the same input as before.

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl, open};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{Whence, dup2_stdin, lseek};

use crate::sys::logger::complain;
use crate::sys::os::{Reason, stdin};

/// A position in the standard input. `None` = the input has no positions, as with a pipe or a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InputPosition(Option<libc::off_t>);

impl InputPosition {
    pub(crate) fn now() -> Self {
        Self(lseek(stdin(), 0, Whence::SeekCur).ok())
    }

    /// Returns to this position. The parent of this process shares the present one, and may still read from there. So
    /// this process opens the file anew, if it may.
    pub(crate) fn restore(self) {
        let Some(position) = self.0.filter(|_| self != Self::now()) else { return };
        if let Err(error) = reopen() {
            complain(format_args!(
                "cannot open stdin again ({}), so midge rewinds it, also for other processes that read it",
                Reason(error)
            ));
        }
        // This cannot fail, because the same file has had this position.
        let _ = lseek(stdin(), position, Whence::SeekSet);
    }
}

fn reopen() -> Result<(), Errno> {
    let flags = OFlag::from_bits_truncate(fcntl(stdin(), FcntlArg::F_GETFL)?);
    let kept = flags & (OFlag::O_ACCMODE | OFlag::O_APPEND);
    dup2_stdin(open(c"/proc/self/fd/0", kept | OFlag::O_CLOEXEC, Mode::empty())?)
}
