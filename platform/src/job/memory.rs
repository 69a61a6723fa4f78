//! Keeps the memory of the wrapper and the guard in RAM, so that they go on even if no disk answers. See mlock(2).
//!
//! Without `CAP_IPC_LOCK`, a process may lock 8 MiB by default. That rules out `mlockall`, for which the static memory
//! of the agent would count in full, although these processes use only a few pages of it.

use std::ops::Range;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::errno::Errno;
use nix::libc;

use crate::files::{open_file, read_all};
use crate::logger::complain;

/// The guard inherits this, and so does not repeat the warning of the wrapper.
static HAS_WARNED: AtomicBool = AtomicBool::new(false);

/// Locks the memory of this process, or warns. A child does not inherit the locks.
pub(super) fn lock() {
    if lock_mappings().is_err() && !HAS_WARNED.load(Ordering::Relaxed) {
        HAS_WARNED.store(true, Ordering::Relaxed);
        complain(format_args!(
            "cannot lock its own memory, so it may end the command late if a disk hangs. Allow 8 MiB: ulimit -l 8192, \
             or LimitMEMLOCK=8M"
        ));
    }
}

fn lock_mappings() -> Result<(), Errno> {
    // Locks split the mappings, so the whole list is read first.
    let mut space = [0; 16 * 1024];
    let maps = read_all(open_file("/proc/self/maps")?, &mut space)?;
    for (range, is_file) in maps.split(|byte| *byte == b'\n').filter_map(readable_mapping) {
        if is_file {
            lock_range(&range, 0)?;
        } else {
            lock_range(&range, libc::MLOCK_ONFAULT).or_else(|_| lock_used_pages(range))?;
        }
    }
    Ok(())
}

/// The addresses in a line of proc_pid_maps(5), and whether a file is behind them.
fn readable_mapping(line: &[u8]) -> Option<(Range<usize>, bool)> {
    let mut words = line.split(|byte| b" -".contains(byte));
    let mut address = || usize::from_str_radix(str::from_utf8(words.next()?).ok()?, 16).ok();
    let range = address()?..address()?;
    words.next()?.starts_with(b"r").then(|| (range, line.contains(&b'/')))
}

/// Locks the pages that are in RAM or in swap. mincore(2) would tell the former, but the usual filter for system calls,
/// `@system-service` of systemd, forbids it.
fn lock_used_pages(range: Range<usize>) -> Result<(), Errno> {
    /// These bits of an entry in proc_pid_pagemap(5) mean "present" and "swapped".
    const USED: u64 = 0b11 << 62;
    let pagemap = open_file("/proc/self/pagemap")?;
    // SAFETY: the argument is a number.
    let page = unsafe { libc::sysconf(libc::_SC_PAGESIZE) } as usize;
    let mut entries = [0_u64; 512];
    for start in range.clone().step_by(entries.len() * page) {
        let (place, bytes) = (entries.as_mut_ptr().cast(), size_of_val(&entries));
        let offset = (start / page * size_of::<u64>()) as libc::off_t;
        // SAFETY: the pointer and the length are those of one writable array.
        Errno::result(unsafe { libc::pread(pagemap.as_raw_fd(), place, bytes, offset) })?;
        for (at, entry) in (start..range.end).step_by(page).zip(&entries) {
            if entry & USED != 0 {
                lock_range(&(at..at + page), 0)?;
            }
        }
    }
    Ok(())
}

fn lock_range(range: &Range<usize>, flags: libc::c_uint) -> Result<(), Errno> {
    // SAFETY: all arguments of this system call are numbers.
    Errno::result(unsafe { libc::syscall(libc::SYS_mlock2, range.start, range.len(), flags) })
        .map(drop)
}
