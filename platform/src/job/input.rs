//! A command that starts again begins its work anew, so it needs the same input as before.

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::Mode;
use nix::unistd::{Whence, dup2_stdin, lseek};

use crate::os::stdin;

/// A position in the standard input. `None` = the input has no positions, as with a pipe or a terminal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct InputPosition(Option<libc::off_t>);

impl InputPosition {
    pub(crate) fn now() -> Self {
        Self(lseek(stdin(), 0, Whence::SeekCur).ok())
    }

    /// Returns to this position. This process opens the file anew for that, because its parent shares the present
    /// position, and may still read from there.
    ///
    /// # Errors
    /// This process may not open the file, or no descriptor is left.
    pub(crate) fn restore(self) -> Result<(), Errno> {
        let Some(position) = self.0.filter(|_| self != Self::now()) else { return Ok(()) };
        let file = open(c"/proc/self/fd/0", OFlag::O_RDONLY | OFlag::O_CLOEXEC, Mode::empty())?;
        lseek(&file, position, Whence::SeekSet)?;
        dup2_stdin(&file)
    }
}
