//! The `midge-mini` program. `docs/mini.md` says what it does, and why it exists.
#![no_main]

use std::ffi::{c_char, c_int};

use midge_agent::sys::arena::Arena;

// SAFETY: the program starts no thread, so only the main thread uses the arena.
#[global_allocator]
static HEAP: Arena = unsafe { Arena::new() };

/// The C library calls this when the program starts.
#[unsafe(no_mangle)]
extern "C" fn main(
    _count: c_int,
    arguments: *const *const c_char,
    environment: *const *const c_char,
) -> c_int {
    // SAFETY: the C library passes valid arrays, each with a null pointer at its end. This program never changes them.
    unsafe { midge_agent::run_mini(arguments, environment) }
}
