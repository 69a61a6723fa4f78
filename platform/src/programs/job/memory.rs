//! Keeps the memory of the wrapper and the guard in RAM, so that they go on even if no disk answers. See mlock(2).
//!
//! Without `CAP_IPC_LOCK`, a process may lock 8 MiB by default. That rules out `mlockall`, for which the static memory
//! of the agent would count in full, although these processes never use it.

use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;
use nix::libc;

use crate::sys::files::{open_file, read_all};
use crate::sys::logger::complain;

/// The guard inherits this, and so does not repeat the warning of the wrapper.
static HAS_WARNED: AtomicBool = AtomicBool::new(false);

/// Locks all memory of this process except `unused`, or warns. A child does not inherit the locks.
pub(super) fn lock(unused: &Range<usize>) {
    if lock_mappings(unused).is_err() && !HAS_WARNED.load(Ordering::Relaxed) {
        HAS_WARNED.store(true, Ordering::Relaxed);
        complain(format_args!(
            "cannot lock its own memory, so it may end the command late if a disk hangs. Allow 8 MiB: ulimit -l 8192, \
             or LimitMEMLOCK=8M"
        ));
    }
}

fn lock_mappings(unused: &Range<usize>) -> Result<(), Errno> {
    // Locks split the mappings, so the whole list is read first.
    let mut space = [0; 16 * 1024];
    let maps = read_all(open_file("/proc/self/maps")?, &mut space)?;
    for (range, is_file) in maps.split(|byte| *byte == b'\n').filter_map(readable_mapping) {
        // With `ONFAULT`, pages that are never used stay out of RAM. Those of a file have to be read now.
        let flags = if is_file { 0 } else { libc::MLOCK_ONFAULT };
        let (before, after) =
            (range.start..range.end.min(unused.start), range.start.max(unused.end)..range.end);
        for part in [before, after].iter().filter(|part| !part.is_empty()) {
            // SAFETY: all arguments of this system call are numbers.
            Errno::result(unsafe {
                libc::syscall(libc::SYS_mlock2, part.start, part.len(), flags)
            })?;
        }
    }
    // The heap may grow later.
    // SAFETY: the argument of this system call is a number.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_mlockall, libc::MCL_FUTURE | libc::MCL_ONFAULT)
    })
    .map(drop)
}

/// The addresses in a line of proc_pid_maps(5), and whether a file is behind them.
fn readable_mapping(line: &[u8]) -> Option<(Range<usize>, bool)> {
    let mut words = line.split(|byte| b" -".contains(byte));
    let mut address = || usize::from_str_radix(str::from_utf8(words.next()?).ok()?, 16).ok();
    let range = address()?..address()?;
    words.next()?.starts_with(b"r").then(|| (range, line.contains(&b'/')))
}
