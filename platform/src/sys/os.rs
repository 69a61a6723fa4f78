//! What the operating system provides, such as clocks and signals; and static memory that is handed out once.

use core::fmt;
use std::cell::UnsafeCell;
use std::ffi::{CStr, c_char};
use std::os::fd::{AsRawFd, BorrowedFd, IntoRawFd, RawFd};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{thread, time};

use midge::Duration;
use midge::words::line;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::resource::Resource::RLIMIT_NOFILE;
use nix::sys::resource::{getrlimit, setrlimit};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::stat::Mode;
use nix::unistd::write;

use crate::clock::monotonic::clock_ns;
pub(crate) use crate::clock::monotonic::now;
use crate::sys::text::cut;

/// Unix time in milliseconds; 0 if the system cannot tell it.
pub(crate) fn unix_ms() -> u64 {
    clock_ns(libc::CLOCK_REALTIME) as u64 / 1_000_000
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
    // SAFETY: all arguments of this system call are numbers. It fails only for wrong ones.
    unsafe { libc::prctl(libc::PR_SET_DUMPABLE, 0, 0, 0, 0) };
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
    let mut signals = SigSet::empty();
    signals.add(Signal::SIGPIPE);
    signals.add(Signal::SIGXFSZ);
    // This fails only for wrong arguments.
    let _ = signals.thread_block();
}

/// Restores the default action of a signal. Without this call, a process ignores the signals that its parent ignored.
pub(crate) fn reset_signal(signal: i32) {
    // SAFETY: the default action has no handler.
    unsafe { set_signal(signal, [0; _]) };
}

/// A signal handler with the arguments for `SA_SIGINFO`: see sigaction(2).
pub(crate) type Handler = extern "C" fn(i32, *mut libc::siginfo_t, *mut libc::c_void);

/// The `struct sigaction` of the kernel: handler, flags, the function that the handler returns to, and a mask of 8
/// bytes. On 32-bit processors, the mask takes two numbers.
pub(crate) type Action = [usize; 5];

/// With `SA_ONSTACK`, a handler runs on the alternate stack if there is one. In a program that uses this crate as a
/// library, the normal stack of a thread may be too small for a handler.
const HANDLER_FLAGS: usize = (libc::SA_SIGINFO | libc::SA_ONSTACK) as usize;

/// Installs a handler for a signal.
///
/// # Safety
/// The handler must be safe to call between any two instructions of the process.
pub(crate) unsafe fn handle_signal(signal: i32, handler: Handler) {
    // SAFETY: the caller promises it.
    unsafe { set_signal(signal, action(handler as usize)) };
}

/// On x86-64, the process has to supply the function that a handler returns to.
#[cfg(target_arch = "x86_64")]
fn action(handler: usize) -> Action {
    const SA_RESTORER: usize = 0x0400_0000;
    [handler, HANDLER_FLAGS | SA_RESTORER, resume as *const () as usize, 0, 0]
}

/// Continues where the signal interrupted the thread: rt_sigreturn(2).
#[cfg(target_arch = "x86_64")]
#[unsafe(naked)]
extern "C" fn resume() {
    core::arch::naked_asm!("mov eax, 15", "syscall");
}

#[cfg(not(target_arch = "x86_64"))]
fn action(handler: usize) -> Action {
    [handler, HANDLER_FLAGS, 0, 0, 0]
}

/// # Safety
/// As for `handle_signal`, if `action` has a handler.
unsafe fn set_signal(signal: i32, action: Action) {
    // SAFETY: the pointer is to an action; the caller promises the rest.
    unsafe { sigaction(signal, action.as_ptr(), core::ptr::null_mut()) };
}

pub(crate) fn signal_action(signal: i32) -> Action {
    let mut action: Action = [0; _];
    // SAFETY: nothing is changed, and there is as much space as the kernel writes.
    unsafe { sigaction(signal, core::ptr::null(), action.as_mut_ptr()) };
    action
}

/// rt_sigaction(2).
///
/// # Safety
/// As for `handle_signal`, if there is a handler in `new`; each pointer is null, or to an `Action`.
#[inline(never)]
unsafe fn sigaction(signal: i32, new: *const usize, old: *mut usize) {
    // `sigaction` of the C library would add 1,000 bytes to the program.
    // SAFETY: the caller promises it. The system call fails only for wrong arguments.
    unsafe { libc::syscall(libc::SYS_rt_sigaction, signal, new, old, 8_usize) };
}

/// Forks this process, and returns what fork(2) returns. The child has no blocked signals, and the kernel kills it when
/// the parent ends. The parent gets `end_signal` when the child ends, or no signal if this is 0.
///
/// # Errors
/// The system has no memory left, or allows no more processes.
///
/// # Safety
/// The process has one thread. The child ends with `_exit` or `execve`, and until then drops nothing that it
/// has inherited.
#[inline(never)]
pub(crate) unsafe fn fork(end_signal: i32) -> Result<libc::pid_t, Errno> {
    // `fork` of the C library also handles threads, which would add 2 KB to the program.
    // SAFETY: the caller promises what is needed; all arguments of the system calls are numbers.
    unsafe {
        let own = libc::getpid();
        let pid = Errno::result(libc::syscall(libc::SYS_clone, end_signal, 0, 0, 0, 0))?;
        if pid == 0 {
            let _ = SigSet::empty().thread_set_mask();
            libc::syscall(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, libc::SIGKILL, 0, 0, 0);
            // The parent may have ended before prctl(2).
            if libc::getppid() != own {
                exit(0);
            }
        }
        Ok(pid as libc::pid_t)
    }
}

/// Like [`fork`], but the parent gets no signal when the child ends. For the agent, SIGCHLD means that one of its
/// programs has ended, and this child is none of them.
///
/// QEMU can only start children that end with SIGCHLD. Under QEMU, the parent therefore gets this signal.
///
/// # Errors
/// Those of [`fork`].
///
/// # Safety
/// That of [`fork`].
pub(crate) unsafe fn fork_silently() -> Result<libc::pid_t, Errno> {
    // SAFETY: the caller promises what is needed.
    unsafe { fork(0).or_else(|_| fork(libc::SIGCHLD)) }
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

    /// The pointers to all strings, and the null pointer after the last one.
    pub(crate) fn pointers(self) -> &'static [*const c_char] {
        // SAFETY: the caller of `new` has promised that these pointers stay for the rest of the process.
        unsafe { core::slice::from_raw_parts(self.0, self.count() + 1) }
    }

    /// The value of an environment variable, if it is UTF-8.
    #[inline(never)]
    pub(crate) fn variable(self, name: &str) -> Option<&'static str> {
        self.filter_map(|entry| entry.to_str().ok()).find_map(|entry| {
            let (key, value) = cut(entry, b'=')?;
            (key == name).then_some(value)
        })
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
/// errors would take 2 KB.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reason(pub(crate) Errno);

/// The errors that have a text.
const REASONS: [Errno; 26] = [
    Errno::EPERM,
    Errno::ENOENT,
    Errno::EIO,
    Errno::EAGAIN,
    Errno::ENOMEM,
    Errno::EACCES,
    Errno::EEXIST,
    Errno::ENOTDIR,
    Errno::EISDIR,
    Errno::EINVAL,
    Errno::ENFILE,
    Errno::EMFILE,
    Errno::EFBIG,
    Errno::ENOSPC,
    Errno::ESPIPE,
    Errno::EROFS,
    Errno::EPIPE,
    Errno::ENAMETOOLONG,
    Errno::ELOOP,
    Errno::EPROTOTYPE,
    Errno::EAFNOSUPPORT,
    Errno::EADDRINUSE,
    Errno::ENETUNREACH,
    Errno::ECONNRESET,
    Errno::ECONNREFUSED,
    Errno::EHOSTUNREACH,
];

/// The texts of `REASONS`, in the same order.
const WORDS: &str = "\
Operation not permitted
No such file or directory
Input/output error
Resource temporarily unavailable
Out of memory
Permission denied
File exists
Not a directory
Is a directory
Invalid argument
Too many open files in system
Too many open files
File too large
No space left on device
Is a pipe
Read-only file system
Broken pipe
File name too long
Too many levels of symbolic links
Protocol wrong type for socket
Address family not supported
Address already in use
Network is unreachable
Connection reset by peer
Connection refused
No route to host
";

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match REASONS.iter().position(|error| *error == self.0) {
            Some(at) => f.write_str(line(WORDS, at)),
            None => write!(f, "error {}", self.0 as i32),
        }
    }
}

/// A static value that is handed out once. A value of zeroes takes no memory before the first write.
pub(crate) struct Slot<T>(UnsafeCell<T>);

/// The addresses of the slots that were handed out. A flag in the slot itself would be written at once. Then the system
/// would need a page of memory for the slot even before the value is written.
static TAKEN: [AtomicUsize; 16] = [const { AtomicUsize::new(0) }; 16];

/// Marks the slot at this address as handed out. Returns `true` only the first time. Two threads cannot both get
/// `true`: both search [`TAKEN`] from the start, and no entry is ever removed.
fn is_first(slot: usize) -> bool {
    for place in &TAKEN {
        match place.compare_exchange(0, slot, Ordering::AcqRel, Ordering::Acquire) {
            Ok(_) => return true,
            Err(taken) if taken == slot => return false,
            Err(_) => {}
        }
    }
    false
}

// SAFETY: only `take` hands out the value, and only once. `Send` allows moving it to the thread that gets it.
unsafe impl<T: Send> Sync for Slot<T> {}

impl<T> Slot<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(UnsafeCell::new(value))
    }

    /// Returns the value at the first call, and `None` after that.
    #[expect(clippy::mut_from_ref, reason = "it is handed out once")]
    pub(crate) fn take(&'static self) -> Option<&'static mut T> {
        let value = self.0.get();
        // SAFETY: a static slot keeps its address, and `is_first` is true only once for an address.
        is_first(value.addr()).then(|| unsafe { &mut *value })
    }
}

/// A resource that `ulimit` limits.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Resource {
    /// The number of open descriptors.
    Descriptors,
    /// The real-time priority that a process may take.
    RealTimePriority,
}

/// The soft limit of this process.
pub(crate) fn limit(resource: Resource) -> usize {
    let resource = match resource {
        Resource::Descriptors => libc::RLIMIT_NOFILE,
        Resource::RealTimePriority => libc::RLIMIT_RTPRIO,
    };
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the kernel writes one `rlimit`.
    unsafe { libc::getrlimit(resource, &raw mut limit) };
    usize::try_from(limit.rlim_cur).unwrap_or(usize::MAX)
}

/// The soft limit of open files before it was raised; 0 = it was not raised.
static FORMER_DESCRIPTORS: AtomicUsize = AtomicUsize::new(0);

/// Raises the soft limit of open files to `needed`, or as far as the hard limit allows.
pub(crate) fn raise_descriptor_limit(needed: usize) {
    let former = limit(Resource::Descriptors);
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

fn set_descriptor_limit(soft: usize) {
    if let Ok((_, hard)) = getrlimit(RLIMIT_NOFILE) {
        // After a failure, the limit is as before, and the agent adapts to it.
        let _ = setrlimit(RLIMIT_NOFILE, hard.min(soft as _), hard);
    }
}

#[cfg(test)]
mod tests {
    use nix::errno::Errno;

    use super::{PATIENCE, Slot, fill_random, now, retry_while_taken, unix_ms};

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

    #[test]
    fn slot_returns_its_value_once() {
        static SLOT: Slot<u32> = Slot::new(7);
        let value = SLOT.take().expect("nobody took it before");
        *value += 1;
        assert_eq!(*value, 8);
        assert!(SLOT.take().is_none());
    }

    #[test]
    fn random_bytes_differ_and_clocks_run() {
        let (mut a, mut b) = ([0; 32], [0; 32]);
        fill_random(&mut a).unwrap();
        fill_random(&mut b).unwrap();
        assert_ne!(a, b);
        assert!(now() > midge::Instant::ZERO);
        assert!(unix_ms() > 1_700_000_000_000);
    }
}
