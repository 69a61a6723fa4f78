//! The `midge` program. To stay small, it starts without the runtime of Rust's standard library: see
//! `docs/architecture.md`.
#![no_main]

use std::ffi::{c_char, c_int};

use midge_agent::sys::arena::Arena;

// SAFETY: the program starts no thread.
#[global_allocator]
static HEAP: Arena = unsafe { Arena::new() };

#[unsafe(no_mangle)]
extern "C" fn main(
    _count: c_int,
    arguments: *const *const c_char,
    environment: *const *const c_char,
) -> c_int {
    // SAFETY: the C library passes its own arrays. They end with a null pointer, and nothing here changes them.
    unsafe { midge_agent::run(arguments, environment) }
}
