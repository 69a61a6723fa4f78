//! Lets a process read mapped pages whose file may be truncated.
//!
//! The ClockBound daemon truncates its file when it starts. Then a mapped page may lie behind the end of the file. A
//! process that reads such a page gets the signal SIGBUS, which kills it by default. The handler in this module
//! replaces the page with zeroes instead. `docs/clockbound.md` says why.

use core::ptr;
use std::ffi::{c_int, c_void};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, raise, sigaction};

use crate::sys::os::reset_signal;

/// How many bytes of each page are read. mmap(2) rounds this length up to a whole page.
pub(super) const GUARDED_BYTES: usize = midge::clockbound::VM_CLOCK_BYTES_MAX;

/// The greatest number of guarded pages. Each clock needs two: one for the segment, and one for the `VMClock`.
const PLACES: usize = 64;

/// The addresses of the guarded pages; 0 is a free place.
static PAGES: [AtomicUsize; PLACES] = [const { AtomicUsize::new(0) }; PLACES];

/// The handler that SIGBUS had before this one. This one is installed only once: a later handler may call it, and the
/// two must not call each other for ever.
static PRIOR: OnceLock<SigHandler> = OnceLock::new();

/// While a guard exists, its page reads as zeroes if the file ends before that page.
#[derive(Debug)]
pub(super) struct Guard(&'static AtomicUsize);

impl Guard {
    /// Guards the page that begins at this address; `None` if all places are taken.
    pub(super) fn new(page: *mut u8) -> Option<Self> {
        PRIOR.get_or_init(install);
        let page = page.expose_provenance();
        let try_take = |place: &&AtomicUsize| {
            place.compare_exchange(0, page, Ordering::Relaxed, Ordering::Relaxed).is_ok()
        };
        PAGES.iter().find(try_take).map(Self)
    }
}

/// Returns the earlier handler. With `SA_ONSTACK`, that one still runs on the alternate stack if there is one.
fn install() -> SigHandler {
    let action =
        SigAction::new(SigHandler::SigAction(handle), SaFlags::SA_ONSTACK, SigSet::empty());
    // SAFETY: `handle` makes system calls, reads atomic numbers, and calls the earlier handler, which the system would
    // otherwise call itself.
    let prior = unsafe { sigaction(Signal::SIGBUS, &action) };
    prior.map_or(SigHandler::SigDfl, |prior| prior.handler())
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.store(0, Ordering::Relaxed);
    }
}

extern "C" fn handle(signal: c_int, info: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: the system passes a valid description of the signal. The address is used only if the code is
    // `BUS_ADRERR`.
    let (code, address) = unsafe { ((*info).si_code, (*info).si_addr().addr()) };
    if code == libc::BUS_ADRERR && PAGES.iter().any(|place| replace(place, address)) {
        return;
    }
    // No guarded page caused this signal. So it has the effect that it would have without this handler.
    match PRIOR.get() {
        Some(SigHandler::SigAction(prior)) => prior(signal, info, context),
        Some(SigHandler::Handler(prior)) => prior(signal),
        // A signal that a process has sent can be ignored. A fault cannot.
        Some(SigHandler::SigIgn) if code <= 0 => {}
        _ => {
            reset_signal(signal);
            let _ = raise(Signal::SIGBUS);
        }
    }
}

/// If the address lies in the guarded page at this place, replaces the page with zeroes, and returns `true`.
fn replace(place: &AtomicUsize, address: usize) -> bool {
    let page = place.load(Ordering::Relaxed);
    if page == 0 || address.wrapping_sub(page) >= GUARDED_BYTES {
        return false;
    }
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_FIXED;
    let page = ptr::with_exposed_provenance_mut::<c_void>(page);
    // SAFETY: `page.rs` has mapped this page, and unmaps it only after the guard is dropped. Only atomic loads read the
    // page, so it may change at any time.
    let new = unsafe { libc::mmap(page, GUARDED_BYTES, libc::PROT_READ, flags, -1, 0) };
    new == page
}
