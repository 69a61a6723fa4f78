//! Reports a crash in one line, with the address of the instruction. The binary of `make static` has no panic messages:
//! a panic is an illegal instruction, and the symbol file turns its address into a line of the source.

use std::ffi::{c_int, c_void};
use std::fmt::Write as _;
use std::io::stderr;
use std::os::fd::AsFd;
use std::ptr;

use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::mman::MapFlags;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, raise, sigaction};

use super::{image, os};

/// The handler has a stack of its own, because a crash may be the end of the usual one.
const STACK_BYTES: usize = 32 * 1024;

const SIGNALS: &[(Signal, &str)] = &[
    (Signal::SIGILL, "SIGILL"),
    (Signal::SIGTRAP, "SIGTRAP"),
    (Signal::SIGSEGV, "SIGSEGV"),
    (Signal::SIGBUS, "SIGBUS"),
    (Signal::SIGFPE, "SIGFPE"),
];

/// From now on, a crash of this process is reported on stderr. Only programs call this: a library leaves signals alone.
pub(crate) fn report_crashes() {
    // As a `static`, the stack would spread the other variables over two pages.
    let Ok(stack) = os::map_zeroed::<[u8; STACK_BYTES]>(MapFlags::MAP_PRIVATE) else { return };
    let stack =
        libc::stack_t { ss_sp: stack.as_mut_ptr().cast(), ss_flags: 0, ss_size: STACK_BYTES };
    // SAFETY: nothing else uses this memory.
    unsafe { libc::sigaltstack(&raw const stack, ptr::null_mut()) };
    let action =
        SigAction::new(SigHandler::SigAction(report), SaFlags::SA_ONSTACK, SigSet::empty());
    for (signal, _) in SIGNALS {
        // SAFETY: the handler takes no lock, and allocates nothing.
        let _ = unsafe { sigaction(*signal, &action) };
    }
}

extern "C" fn report(number: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    let Some(&(signal, name)) = SIGNALS.iter().find(|it| it.0 as c_int == number) else { return };
    // SAFETY: the kernel passes both to a handler.
    let address = unsafe { instruction(&*info, context) }.wrapping_sub(image::base());
    let mut line = heapless::String::<160>::new();
    let _ = writeln!(
        line,
        "midge: crashed with {name} at {address:#x}; please report this line, and the version {}",
        env!("CARGO_PKG_VERSION")
    );
    // A log that nobody reads must not keep the process from ending.
    let stderr = stderr();
    if poll(&mut [PollFd::new(stderr.as_fd(), PollFlags::POLLOUT)], PollTimeout::ZERO) == Ok(1) {
        let _ = nix::unistd::write(&stderr, line.as_bytes());
    }
    os::reset_signal(number);
    // The signal arrives when this handler returns.
    let _ = raise(signal);
}

/// The address of the instruction that has failed.
///
/// # Safety
/// `context` is the last argument of a signal handler.
#[allow(unused_variables, reason = "each processor needs one of the arguments")]
unsafe fn instruction(info: &libc::siginfo_t, context: *mut c_void) -> usize {
    #[cfg(any(target_arch = "x86_64", target_arch = "aarch64"))]
    let context = context.cast::<libc::ucontext_t>();
    // SAFETY: as the caller promises. All signals of a crash have an address.
    unsafe {
        cfg_select! {
            target_arch = "x86_64" => (*context).uc_mcontext.gregs[libc::REG_RIP as usize] as usize,
            target_arch = "aarch64" => (*context).uc_mcontext.pc as usize,
            // This is the instruction of a panic, but the data of an invalid access.
            _ => info.si_addr().addr(),
        }
    }
}
