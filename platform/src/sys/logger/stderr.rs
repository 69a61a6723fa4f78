//! Writes to stderr without waiting for its reader.
//!
//! What the agent does depends on the file behind stderr:
//!
//! - The agent opens a pipe or a terminal again, with `O_NONBLOCK`. It does not set this flag on stderr itself, because
//!   other processes may share stderr, and their writes could then fail. `poll(2)` alone does not prevent waiting:
//!   after it has reported room, another process may use this room first.
//! - A socket cannot be opened again, but `MSG_DONTWAIT` keeps send(2) from waiting.
//! - A regular file has no reader to wait for, so the agent writes directly to stderr. If it opened the file again, it
//!   would write at a position of its own, over the lines of other processes. The agent sets `O_APPEND` on stderr:
//!   after logrotate(8) with `copytruncate` has emptied the file, the next line stands at its start, and not behind a
//!   gap.

use std::os::fd::{AsRawFd, BorrowedFd, IntoRawFd};
use std::sync::atomic::{AtomicI32, AtomicUsize, Ordering};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl, open};
use nix::libc::{S_IFIFO, S_IFSOCK};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{MsgFlags, send};
use nix::sys::stat::Mode;
use nix::unistd;

use crate::sys::os;

/// When `poll(2)` reports room in a terminal, at least this many bytes of text fit. Linux counts the room in units of
/// 256 bytes, and a line feed takes two bytes (CR LF).
const TERMINAL_BYTES: usize = 128;

/// Writes go to stderr, and may block. The agent uses this mode for a regular file. Commands that guard no lease always
/// use it, because their user waits for the text.
const WAIT: usize = 0;
/// Writes go to `OWN`, which does not block.
const OPENED: usize = 1;
/// stderr is a socket.
const SEND: usize = 2;
/// `WAIT`, `OPENED` or `SEND`. Any greater number means that the agent could not open the file behind stderr again. The
/// agent then writes only when `poll(2)` reports room, and at most this number of bytes at a time.
static HOW: AtomicUsize = AtomicUsize::new(WAIT);

/// The descriptor that the agent has opened for the file behind stderr.
static OWN: AtomicI32 = AtomicI32::new(-1);

/// From now on, each write goes to the end of the regular file behind stderr.
pub(super) fn append() {
    if let Ok(flags) = fcntl(os::stderr(), FcntlArg::F_GETFL) {
        let flags = OFlag::from_bits_retain(flags) | OFlag::O_APPEND;
        let _ = fcntl(os::stderr(), FcntlArg::F_SETFL(flags));
    }
}

/// From now on, `write` waits for no reader. `kind` is the type of the file behind stderr, which is no regular file.
pub(super) fn never_wait(kind: u32) {
    let how = match kind {
        S_IFSOCK => SEND,
        kind => {
            let flags = OFlag::O_WRONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
            match open(c"/proc/self/fd/2", flags, Mode::empty()) {
                Ok(file) => {
                    OWN.store(file.into_raw_fd(), Ordering::Relaxed);
                    OPENED
                }
                // The file belongs to another user, or there is no `/proc`. When `poll(2)` reports room in a pipe, a
                // whole page is free, so the longest write fits.
                Err(_) if kind == S_IFIFO => super::WRITE_BYTES,
                Err(_) => TERMINAL_BYTES,
            }
        }
    };
    HOW.store(how, Ordering::Relaxed);
}

/// Writes in one piece if possible, so that lines of several processes do not mix. Returns the number of written bytes.
pub(super) fn write(bytes: &[u8]) -> usize {
    let mut done = 0;
    while done < bytes.len() {
        match write_some(&bytes[done..]) {
            Ok(0) => break,
            Ok(n) => done += n,
            Err(Errno::EINTR) => {}
            Err(_) => break,
        }
    }
    done
}

fn write_some(bytes: &[u8]) -> Result<usize, Errno> {
    let stderr = os::stderr();
    match HOW.load(Ordering::Relaxed) {
        WAIT => unistd::write(stderr, bytes),
        OPENED => {
            // SAFETY: `never_wait` stores an open descriptor in `OWN` before it sets `OPENED`. Nothing closes this
            // descriptor.
            let own = unsafe { BorrowedFd::borrow_raw(OWN.load(Ordering::Relaxed)) };
            unistd::write(own, bytes)
        }
        SEND => send(stderr.as_raw_fd(), bytes, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL),
        most => {
            let mut fds = [PollFd::new(stderr, PollFlags::POLLOUT)];
            // `poll(2)` also reports an error or a hang-up. The write then fails at once.
            if poll(&mut fds, PollTimeout::ZERO)? == 0 {
                return Err(Errno::EAGAIN);
            }
            unistd::write(stderr, &bytes[..bytes.len().min(most)])
        }
    }
}
