//! Keeps the file descriptors of a test from the child processes of other tests.
//!
//! All tests run in one process. If one of them forks, the child has copies of all descriptors for a moment. A socket or
//! a file lock that another test closes meanwhile stays open until the child has closed its copy.

use std::cell::Cell;

use nix::libc;

/// Gives this thread a table of descriptors of its own, with the standard streams only. Call this before the test opens
/// anything. Further calls have no effect, nor has any call before Linux 5.9.
pub(crate) fn use_own_descriptors() {
    thread_local!(static IS_DONE: Cell<bool> = const { Cell::new(false) });
    if !IS_DONE.replace(true) {
        // SAFETY: other threads keep their descriptors, and this thread has none in use yet.
        unsafe { libc::syscall(libc::SYS_close_range, 3, u32::MAX, libc::CLOSE_RANGE_UNSHARE) };
    }
}
