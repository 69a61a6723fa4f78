//! Lets a process read mapped pages whose file may be truncated.
//!
//! The ClockBound daemon truncates its file when it starts. Then a mapped page may lie behind the end of the file. A
//! process that reads such a page gets the signal SIGBUS, which kills it by default. The handler in this module
//! replaces the page with zeroes instead. `docs/decisions/reading-shared-memory.md` has the details and the
//! alternatives.

use core::hint::spin_loop;
use core::{mem, ptr};
use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::getpid;

use crate::sys::os::{Handler, handle_signal, reset_signal, signal_action};

/// How many bytes of each page are read. mmap(2) rounds this length up to a whole page.
pub(super) const GUARDED_BYTES: usize = midge::clockbound::VM_CLOCK_BYTES_MAX;

/// The greatest number of guarded pages. Each clock needs two: one for the segment, and one for the `VMClock`.
const PLACES: usize = 64;

/// The addresses of the guarded pages; 0 is a free place.
static PAGES: [AtomicUsize; PLACES] = [const { AtomicUsize::new(0) }; PLACES];

/// Whether a thread has begun to install the handler, and whether the handler is installed. `Once` would add 240 bytes
/// to the program.
static INSTALLED: [AtomicBool; 2] = [const { AtomicBool::new(false) }; 2];

/// The handler that SIGBUS had before this one, and the flags of that handler.
static PRIOR: AtomicUsize = AtomicUsize::new(0);
static PRIOR_FLAGS: AtomicUsize = AtomicUsize::new(0);

/// While a guard exists, its page reads as zeroes if the file ends before that page.
#[derive(Debug)]
pub(super) struct Guard(&'static AtomicUsize);

impl Guard {
    /// Guards the page that begins at this address; `None` if all places are taken.
    pub(super) fn new(page: *mut u8) -> Option<Self> {
        let guard = Self::take(&PAGES, page)?;
        install();
        Some(guard)
    }

    fn take(places: &'static [AtomicUsize], page: *mut u8) -> Option<Self> {
        let page = page.expose_provenance();
        let try_take = |place: &&AtomicUsize| {
            place.compare_exchange(0, page, Ordering::Relaxed, Ordering::Relaxed).is_ok()
        };
        places.iter().find(try_take).map(Self)
    }
}

/// Installs the handler, but only once. Another library may install its own handler later, which then calls this one.
/// If this handler were installed again after that, the two would call each other for ever.
fn install() {
    let [begun, done] = &INSTALLED;
    if !begun.swap(true, Ordering::Relaxed) {
        let [handler, flags, ..] = signal_action(libc::SIGBUS);
        PRIOR.store(handler, Ordering::Relaxed);
        PRIOR_FLAGS.store(flags, Ordering::Relaxed);
        // SAFETY: a signal handler may make system calls and read atomic numbers. `handle` also calls the earlier
        // handler of this signal, which the system would otherwise call itself.
        unsafe { handle_signal(libc::SIGBUS, handle) };
        done.store(true, Ordering::Release);
    }
    while !done.load(Ordering::Acquire) {
        spin_loop();
    }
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
    let handler = PRIOR.load(Ordering::Relaxed);
    let function = ptr::with_exposed_provenance::<c_void>(handler);
    match handler {
        // A signal that a process has sent can be ignored. A fault cannot.
        libc::SIG_IGN if code <= 0 => return,
        libc::SIG_DFL | libc::SIG_IGN => reset_signal(signal),
        _ if PRIOR_FLAGS.load(Ordering::Relaxed) & libc::SA_SIGINFO as usize != 0 => {
            // SAFETY: `function` was installed as a handler with these arguments.
            unsafe { mem::transmute::<*const c_void, Handler>(function)(signal, info, context) };
        }
        _ => {
            // SAFETY: `function` was installed as a handler that takes only the number of the signal.
            unsafe { mem::transmute::<*const c_void, extern "C" fn(c_int)>(function)(signal) };
        }
    }
    // `reset_signal` and some earlier handlers restore the default action, which ends the process at the next SIGBUS.
    // After a fault, the next one comes at once, because the same instruction runs again. A signal that a process has
    // sent does not come again by itself, so this handler sends it once more.
    if code != libc::BUS_ADRERR && signal_action(signal)[0] == libc::SIG_DFL {
        let _ = kill(getpid(), Signal::SIGBUS);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_is_refused_while_all_places_are_taken() {
        static TWO: [AtomicUsize; 2] = [const { AtomicUsize::new(0) }; 2];
        let page = ptr::without_provenance_mut(1);
        let first = Guard::take(&TWO, page).expect("it is free");
        let second = Guard::take(&TWO, page).expect("it is free");
        assert!(Guard::take(&TWO, page).is_none());
        drop(first);
        let third = Guard::take(&TWO, page).expect("it was returned");
        drop((second, third));
        assert!(TWO.iter().all(|place| place.load(Ordering::Relaxed) == 0));
    }
}
