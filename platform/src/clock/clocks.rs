//! Reads the clocks that midge needs to compute true time from a segment of ClockBound.

use midge::clockbound::{Layout, Reading};
use nix::time::ClockId;

use crate::sys::monotonic::clock_ns;

/// Reads the clocks that this layout needs. `None` if the layout needs a counter that the processor lacks.
#[inline]
pub(super) fn reading(layout: Layout) -> Option<Reading> {
    match layout {
        // `CLOCK_REALTIME` has to be read first. Then a delay between the two readings only makes the window of true
        // time wider.
        Layout::V1 | Layout::V2 => Some(Reading::Clocks {
            realtime_ns: clock_ns(ClockId::CLOCK_REALTIME),
            monotonic_coarse_ns: monotonic_coarse_ns(),
        }),
        Layout::V3 => counter().map(Reading::Counter),
    }
}

/// The times in segments of the layouts `V1` and `V2` are readings of this clock.
#[inline]
pub(super) fn monotonic_coarse_ns() -> i64 {
    clock_ns(ClockId::CLOCK_MONOTONIC_COARSE)
}

/// Reads the counter of the processor. The barriers (`lfence`) keep the processor from reading it earlier or later than
/// the code says.
#[cfg(target_arch = "x86_64")]
#[inline]
fn counter() -> Option<u64> {
    use core::arch::x86_64::{_mm_lfence, _rdtsc};
    // SAFETY: every x86-64 processor has these instructions, and they access no memory.
    Some(unsafe {
        _mm_lfence();
        let counter = _rdtsc();
        _mm_lfence();
        counter
    })
}

/// Reads the counter of the processor. The barriers (`isb`) keep the processor from reading it earlier or later than
/// the code says.
#[cfg(target_arch = "aarch64")]
#[inline]
fn counter() -> Option<u64> {
    let counter: u64;
    // SAFETY: the code reads a register that Linux lets programs read. Do not add `nomem`: the compiler must not move
    // memory accesses across this code.
    unsafe {
        core::arch::asm!("isb", "mrs {}, cntvct_el0", "isb", out(reg) counter,
            options(nostack, preserves_flags));
    }
    Some(counter)
}

/// On other processors, the ClockBound daemon writes no segment that needs a counter.
#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn counter() -> Option<u64> {
    None
}
