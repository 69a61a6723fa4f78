//! The process: its arguments, descriptors, limits, signals, memory and children.

use core::fmt;
use core::mem::MaybeUninit;
use core::num::NonZero;
use std::cell::UnsafeCell;
use std::ffi::{CStr, c_char};
use std::os::fd::{AsRawFd, BorrowedFd, IntoRawFd, RawFd};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::{thread, time};

use midge::Duration;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap_anonymous};
use nix::sys::prctl::{set_dumpable, set_pdeathsig};
use nix::sys::resource::Resource::RLIMIT_NOFILE;
use nix::sys::resource::{Resource, getrlimit};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::Mode;
use nix::time::ClockId;
use nix::unistd::{self, ForkResult, Pid, getpid, getppid, write};

use super::monotonic::clock_ns;
pub(crate) use super::monotonic::now;

/// Unix time in milliseconds; 0 if the system cannot tell it.
pub(crate) fn unix_ms() -> u64 {
    clock_ns(ClockId::CLOCK_REALTIME) as u64 / 1_000_000
}

/// Returns a random number, or the monotonic time if the system gives no random bytes. Machines that were restored from
/// the same snapshot have the same memory. This number makes them differ.
pub(crate) fn random_or_time() -> u64 {
    let mut random = [0; 8];
    if fill_random(&mut random).is_err() {
        return now().as_micros();
    }
    u64::from_le_bytes(random)
}

/// How much of the stack [`release_stack`] gives back.
const RELEASED_BYTES: usize = 64 * 1024;

/// [`release_stack`] keeps at least this much below its own frame, for the system call.
const KEPT_BYTES: usize = 4 * 1024;

/// Gives unused pages of the stack back to the system. The start of the program has used more of the stack than the
/// main loop needs.
///
/// # Safety
/// The caller runs in the main thread. The stack of another thread may be so small that this function would erase the
/// memory below it.
#[inline(never)]
pub(crate) unsafe fn release_stack() {
    let here = 0_u8;
    let end = ((&raw const here).addr() / KEPT_BYTES - 1) * KEPT_BYTES;
    let start = core::ptr::without_provenance_mut(end - RELEASED_BYTES);
    // If pages are larger than `KEPT_BYTES`, this call may fail, which does no harm.
    // SAFETY: the stack grows down, so this range has no values. The caller promises that the range is in the stack.
    unsafe { libc::madvise(start, RELEASED_BYTES, libc::MADV_DONTNEED) };
}

/// Fills a buffer of at most 256 bytes with random bytes. Early in the boot, this call waits for entropy.
pub(crate) fn fill_random(buffer: &mut [u8]) -> Result<(), Errno> {
    loop {
        // SAFETY: the pointer and the length are those of one writable slice.
        let n = unsafe { libc::getrandom(buffer.as_mut_ptr().cast(), buffer.len(), 0) };
        match Errno::result(n) {
            // Up to 256 bytes always come at once (getrandom(2)).
            Ok(n) if n as usize == buffer.len() => return Ok(()),
            Ok(_) => return Err(Errno::EIO),
            Err(Errno::EINTR) => {}
            Err(error) => return Err(error),
        }
    }
}

/// Hides the memory of this process from core dumps, and from other processes of the same user, until execve(2).
pub(crate) fn hide_memory() {
    // This fails only for wrong arguments.
    let _ = set_dumpable(false);
}

/// How long a starting agent waits for a port, a socket or a lock that another process has.
const PATIENCE: Duration = Duration::from_millis(500);

/// Repeats `take` for up to `PATIENCE` while it fails with the error `taken`. For example, an agent was killed and
/// starts again, but its old helper process still has the port for a moment.
pub(crate) fn retry_while_taken(
    taken: Errno,
    take: &mut dyn FnMut() -> Result<(), Errno>,
) -> Result<(), Errno> {
    let until = now() + PATIENCE;
    loop {
        match take() {
            Err(error) if error == taken && now() < until => {
                thread::sleep(time::Duration::from_millis(10));
            }
            result => return result,
        }
    }
}

/// Opens the descriptors 0 to 2 if they are closed, so that no socket gets the number of stderr.
pub(crate) fn open_standard_files() {
    while let Ok(file) = open(c"/dev/null", OFlag::O_RDWR, Mode::empty()) {
        if file.as_raw_fd() > libc::STDERR_FILENO {
            return;
        }
        // The descriptor stays open.
        let _ = file.into_raw_fd();
    }
}

/// After this call, a write to a pipe without a reader, or beyond the limit for the size of files (`ulimit -f`), fails
/// instead of killing the process.
pub(crate) fn survive_failed_writes() {
    // This fails only for wrong arguments.
    let _ = (Signal::SIGPIPE | Signal::SIGXFSZ).thread_block();
}

/// Restores the default action of a signal. Without this call, a process ignores the signals that its parent ignored.
/// The signal is a number, because `nix` knows no real-time signals.
pub(crate) fn reset_signal(signal: i32) {
    // SAFETY: the default action has no handler.
    unsafe { libc::signal(signal, libc::SIG_DFL) };
}

/// Sends a signal to a process, or to a process group if the number is negative.
pub(crate) fn send_signal(receiver: Pid, signal: i32) {
    // SAFETY: all arguments are numbers.
    unsafe { libc::kill(receiver.as_raw(), signal) };
}

/// The argument of kill(2) for the process group that this process leads.
pub(crate) const fn group_of(leader: Pid) -> Pid {
    Pid::from_raw(-leader.as_raw())
}

/// Forks this process. Returns the id of the child, and `None` in the child. The child has no blocked signals, and the
/// kernel kills it when the parent ends.
///
/// # Safety
/// The process has one thread. The child ends with [`exit`] or `execve`, and drops nothing that it has inherited.
pub(crate) unsafe fn fork() -> Result<Option<Pid>, Errno> {
    let parent = getpid();
    // SAFETY: the caller promises it.
    if let ForkResult::Parent { child } = unsafe { unistd::fork() }? {
        return Ok(Some(child));
    }
    // These calls fail only for wrong arguments.
    let _ = (SigSet::empty().thread_set_mask(), set_pdeathsig(Signal::SIGKILL));
    // The parent may have ended before that.
    if getppid() != parent {
        exit(0);
    }
    Ok(None)
}

/// Maps zeroed memory for one value, which is never freed. Pages take no RAM before their first use. `sharing` is
/// `MAP_PRIVATE`, or `MAP_SHARED` if forked children have to see changes.
pub(crate) fn map_zeroed<T>(sharing: MapFlags) -> Result<&'static mut MaybeUninit<T>, Errno> {
    let bytes = NonZero::new(size_of::<T>()).ok_or(Errno::EINVAL)?;
    let protection = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
    // SAFETY: the kernel chooses an unused address at the start of a page, and nothing else refers to the mapping.
    unsafe { Ok(mmap_anonymous(None, bytes, protection, sharing)?.cast().as_mut()) }
}

/// The last descriptor that `close_files` closes before Linux 5.9. A new descriptor gets the lowest free number, and an
/// agent opens fewer files.
const LAST_DESCRIPTOR: RawFd = 4_095;

/// Closes all descriptors from `first` on, except those in `kept`. A forked copy of the agent calls this. Otherwise, a
/// copy that hangs on a disk would keep the connections of clients open, and the agent's port and lock after its end.
///
/// # Safety
/// Nothing in this process uses these descriptors any more, nor drops their owners.
pub(crate) unsafe fn close_files(first: RawFd, kept: &[RawFd]) {
    let mut from = first;
    loop {
        let next_kept = kept.iter().copied().filter(|fd| *fd >= from).min();
        let last = next_kept.map_or(RawFd::MAX, |fd| fd - 1);
        // Neither `nix` nor musl has this call.
        // SAFETY: the caller promises it, and all arguments are numbers.
        if from <= last && unsafe { libc::syscall(libc::SYS_close_range, from, last, 0) } != 0 {
            for fd in from..=last.min(LAST_DESCRIPTOR) {
                // SAFETY: the caller promises it.
                unsafe { libc::close(fd) };
            }
        }
        let Some(fd) = next_kept else { return };
        from = fd + 1;
    }
}

/// Ends the process at once, without dropping anything.
pub(crate) fn exit(status: i32) -> ! {
    // SAFETY: the argument of this system call is a number; nothing is run in the process after it.
    unsafe { libc::_exit(status) }
}

/// stdout without the buffer and the lock of the standard library, which are large.
pub(crate) fn stdout() -> BorrowedFd<'static> {
    // SAFETY: `open_standard_files` has opened the descriptors 0 to 2 if necessary, and nothing closes them.
    unsafe { BorrowedFd::borrow_raw(libc::STDOUT_FILENO) }
}

pub(crate) fn stdin() -> BorrowedFd<'static> {
    // SAFETY: as for stdout.
    unsafe { BorrowedFd::borrow_raw(libc::STDIN_FILENO) }
}

pub(crate) fn stderr() -> BorrowedFd<'static> {
    // SAFETY: as for stdout.
    unsafe { BorrowedFd::borrow_raw(libc::STDERR_FILENO) }
}

pub(crate) fn write_all(fd: BorrowedFd<'_>, mut bytes: &[u8]) -> Result<(), Errno> {
    while !bytes.is_empty() {
        match write(fd, bytes) {
            Ok(n) => bytes = &bytes[n..],
            Err(Errno::EINTR) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The arguments or the environment of the process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Strings(*const *const c_char);

impl Strings {
    pub(crate) const NONE: Self = Self(const { &core::ptr::null() });

    /// # Safety
    /// `first` points to an array like `argv`: pointers to C strings, then a null pointer. All of it stays as it is for
    /// the rest of the process.
    pub(crate) const unsafe fn new(first: *const *const c_char) -> Self {
        Self(first)
    }

    /// The value of an environment variable, if it is UTF-8.
    #[inline(never)]
    pub(crate) fn variable(self, name: &str) -> Option<&'static str> {
        self.filter_map(|entry| entry.to_str().ok()?.strip_prefix(name)?.strip_prefix('=')).next()
    }

    #[cfg(test)]
    pub(crate) fn leak(strings: &[&str]) -> Self {
        let owned =
            strings.iter().map(|s| std::ffi::CString::new(*s).unwrap().into_raw().cast_const());
        let pointers: Vec<_> = owned.chain([core::ptr::null()]).collect();
        // SAFETY: they end with a null pointer, and are never freed.
        unsafe { Self::new(pointers.leak().as_ptr()) }
    }
}

impl Iterator for Strings {
    type Item = &'static CStr;

    fn next(&mut self) -> Option<&'static CStr> {
        // SAFETY: the caller of `new` has promised valid pointers up to a null pointer, and `self.0` stops there.
        unsafe {
            let string = *self.0;
            if string.is_null() {
                return None;
            }
            self.0 = self.0.add(1);
            Some(CStr::from_ptr(string))
        }
    }
}

/// A system error, shown as text. Errors that an operator is unlikely to see are shown as numbers: the texts of all
/// errors would take 5 kB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reason(pub(crate) Errno);

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.0 {
            Errno::EPERM => "Operation not permitted",
            Errno::ENOENT => "No such file or directory",
            Errno::EIO => "Input/output error",
            Errno::EAGAIN => "Resource temporarily unavailable",
            Errno::ENOMEM => "Out of memory",
            Errno::EACCES => "Permission denied",
            Errno::EEXIST => "File exists",
            Errno::ENOTDIR => "Not a directory",
            Errno::EISDIR => "Is a directory",
            Errno::EINVAL => "Invalid argument",
            Errno::ENFILE => "Too many open files in system",
            Errno::EMFILE => "Too many open files",
            Errno::EFBIG => "File too large",
            Errno::ENOSPC => "No space left on device",
            Errno::ESPIPE => "Is a pipe",
            Errno::EROFS => "Read-only file system",
            Errno::EPIPE => "Broken pipe",
            Errno::ENAMETOOLONG => "File name too long",
            Errno::ELOOP => "Too many levels of symbolic links",
            Errno::EPROTOTYPE => "Protocol wrong type for socket",
            Errno::EAFNOSUPPORT => "Address family not supported",
            Errno::EADDRINUSE => "Address already in use",
            Errno::ENETUNREACH => "Network is unreachable",
            Errno::ECONNRESET => "Connection reset by peer",
            Errno::ECONNREFUSED => "Connection refused",
            Errno::EHOSTUNREACH => "No route to host",
            other => return write!(f, "error {}", other as i32),
        })
    }
}

/// A static value that is handed out once.
pub(crate) struct Slot<T> {
    value: UnsafeCell<T>,
    is_taken: AtomicBool,
}

// SAFETY: only `take` hands out the value, and only once. `Send` allows moving it to the thread that gets it.
unsafe impl<T: Send> Sync for Slot<T> {}

impl<T> Slot<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self { value: UnsafeCell::new(value), is_taken: AtomicBool::new(false) }
    }

    /// Returns the value at the first call, and `None` after that.
    #[expect(clippy::mut_from_ref, reason = "it is handed out once")]
    pub(crate) fn take(&'static self) -> Option<&'static mut T> {
        // SAFETY: only one call finds the flag unset.
        (!self.is_taken.swap(true, Ordering::Relaxed)).then(|| unsafe { &mut *self.value.get() })
    }
}

pub(crate) fn soft_limit(resource: Resource) -> usize {
    getrlimit(resource).map_or(0, |(soft, _)| usize::try_from(soft).unwrap_or(usize::MAX))
}

/// How many files this process may have open.
pub(crate) fn descriptor_limit() -> usize {
    soft_limit(RLIMIT_NOFILE)
}

/// The soft limit of open files before it was raised; 0 = it was not raised.
static FORMER_DESCRIPTORS: AtomicUsize = AtomicUsize::new(0);

/// Raises the soft limit of open files to `needed`, or as far as the hard limit allows.
pub(crate) fn raise_descriptor_limit(needed: usize) {
    let former = descriptor_limit();
    if former < needed {
        FORMER_DESCRIPTORS.store(former, Ordering::Relaxed);
        set_descriptor_limit(needed);
    }
}

/// Undoes [`raise_descriptor_limit`] for a child: a program that uses select(2) may rely on its limit.
pub(crate) fn restore_descriptor_limit() {
    let former = FORMER_DESCRIPTORS.load(Ordering::Relaxed);
    if former > 0 {
        set_descriptor_limit(former);
    }
}

/// After a failure, the limit is as before, and the agent adapts to it.
fn set_descriptor_limit(soft: usize) {
    let Ok((_, hard)) = getrlimit(RLIMIT_NOFILE) else { return };
    let limit = libc::rlimit { rlim_cur: hard.min(soft as _), rlim_max: hard };
    // `setrlimit` of musl would link its support for threads.
    // SAFETY: the kernel reads one `rlimit`. The null pointer means that it writes none.
    unsafe { libc::prlimit(0, libc::RLIMIT_NOFILE, &raw const limit, core::ptr::null_mut()) };
}

#[cfg(test)]
mod tests {
    use nix::errno::Errno;

    use super::{PATIENCE, now, retry_while_taken};

    #[test]
    fn retry_while_taken_tries_again_only_after_the_given_error_and_for_a_limited_time() {
        let mut tries = 0;
        let taken = retry_while_taken(Errno::EAGAIN, &mut || {
            tries += 1;
            if tries == 2 { Ok(()) } else { Err(Errno::EAGAIN) }
        });
        assert_eq!((taken, tries), (Ok(()), 2));
        let start = now();
        assert_eq!(
            retry_while_taken(Errno::EAGAIN, &mut || Err(Errno::EAGAIN)),
            Err(Errno::EAGAIN)
        );
        assert!(now().since(start) >= PATIENCE);
        let mut tries = 0;
        let failed = retry_while_taken(Errno::EAGAIN, &mut || {
            tries += 1;
            Err(Errno::EACCES)
        });
        assert_eq!((failed, tries), (Err(Errno::EACCES), 1));
    }
}
