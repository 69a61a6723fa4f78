//! Stores the operators' [`Choice`] in the state directory: which key seals, and which keys are removed. A [helper]
//! writes the file, so the agent's event loop never waits for the disk.

use std::ffi::CStr;
use std::os::fd::BorrowedFd;

use nix::errno::Errno;
use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;

use super::choice::{Choice, FILE_BYTES};
use crate::sys::files::{read_bytes, replace};
use crate::sys::helper::{self, Helper, Work, error_byte};
use crate::sys::poll::{Poll, Token};
use crate::sys::socket::Socket;

const NAME: &CStr = c"keys";
const NEW_NAME: &CStr = c"keys.new";

/// Reads the stored choice; `None` if there is none.
///
/// # Errors
/// The system refuses to read the file, or the file is damaged (`EBADMSG`).
pub(super) fn read(directory: BorrowedFd<'_>) -> Result<Option<Choice>, Errno> {
    let flags = OFlag::O_RDONLY | OFlag::O_CLOEXEC | OFlag::O_NONBLOCK | OFlag::O_NOFOLLOW;
    let file = match openat(directory, NAME, flags, Mode::empty()) {
        Err(Errno::ENOENT) => return Ok(None),
        file => file?,
    };
    let mut space = [0; FILE_BYTES + 1];
    let len = read_bytes(&file, &mut space)?;
    Choice::from_file(&space[..len]).map(Some).ok_or(Errno::EBADMSG)
}

/// Writes one choice at a time.
#[derive(Debug, Default)]
pub(super) struct Store {
    helper: Option<Helper>,
    /// What the helper has answered.
    result: Option<Result<(), Errno>>,
}

impl Store {
    pub(super) const fn is_busy(&self) -> bool {
        self.helper.is_some()
    }

    /// Starts to write a choice. [`poll`](Self::poll) returns the result.
    ///
    /// # Errors
    /// No helper can be started.
    pub(super) fn start(
        &mut self,
        start_helper: helper::Start,
        poll: &Poll,
        token: Token,
        directory: BorrowedFd<'_>,
        choice: &Choice,
    ) -> Result<(), Errno> {
        let (directory, file) = (Some(directory), choice.to_file());
        let work = Work { run: write, kind: 0, directory, input: &file };
        self.helper = Some(Helper::start(start_helper, poll, token, &work)?);
        Ok(())
    }

    /// Returns the result once, after the helper has ended.
    pub(super) fn poll(&mut self) -> Option<Result<(), Errno>> {
        while let Some(helper) = &self.helper {
            let mut answer = [0];
            match helper.read(&mut answer) {
                Ok(0) => {
                    self.helper = None;
                    // A helper that was killed has answered nothing.
                    return Some(self.result.take().unwrap_or(Err(Errno::EIO)));
                }
                Ok(_) if answer[0] == 0 => self.result = Some(Ok(())),
                Ok(_) => self.result = Some(Err(Errno::from_raw(answer[0].into()))),
                Err(_) => break,
            }
        }
        None
    }
}

/// Runs in the helper: writes the file, and sends the number of the error, or 0.
fn write(socket: &Socket, work: &Work<'_>) {
    let Some(directory) = work.directory else { return };
    let written = replace(directory, [NEW_NAME, NAME], work.input);
    let _ = socket.send(&[written.err().map_or(0, error_byte)]);
}
