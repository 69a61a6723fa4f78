//! Maps a page of shared memory, and copies it atomically. The page is a segment, which the ClockBound daemon writes,
//! or the `VMClock`, which the hypervisor writes.

use core::hint::spin_loop;
use core::num::NonZero;
use core::ptr::NonNull;
use std::ffi::c_void;
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicU32, Ordering, fence};

use midge::clockbound::{
    GENERATION_OFFSET, SEGMENT_BYTES_MAX, VERSION_OFFSET, VM_CLOCK_SEQUENCE_OFFSET,
};
use nix::errno::Errno;
use nix::libc::{S_IFCHR, S_IFMT, S_IFREG};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::stat::fstat;

use super::Cause;
use super::guard::{GUARDED_BYTES, Guard};
use crate::sys::files::open_file;

/// How many times the reader tries to copy a page before it yields the processor. This is usually enough, because a
/// write takes less than a microsecond.
const SPINS: u32 = 100;
/// The number of attempts after the first [`SPINS`]. After each of them, the reader yields the processor, which the
/// writer may need.
const YIELDS: u32 = 20;

const WORDS: usize = GUARDED_BYTES / 4;
const _: () = assert!(SEGMENT_BYTES_MAX <= GUARDED_BYTES && GUARDED_BYTES == 4 * WORDS);

/// The index of the state word, in which the writer counts its writes. In a segment, this word has the version and the
/// generation; in a `VMClock`, the sequence.
const STATE: usize = VERSION_OFFSET / 4;
const _: () = assert!(GENERATION_OFFSET / 4 == STATE && VM_CLOCK_SEQUENCE_OFFSET / 4 == STATE);

/// The kind of page. Each value is the bit of the state word that is set during a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Kind {
    Segment = if cfg!(target_endian = "little") { 1 << 16 } else { 1 },
    VmClock = 1_u32.to_le(),
}

/// A page of shared memory. It is mapped while its file is open.
#[derive(Debug)]
pub(super) struct Page {
    kind: Kind,
    mapped: Option<Mapped>,
    /// The state word at which [`copy`](Self::copy) last gave up, or 0. If the next call finds an unfinished write with
    /// the same word, it gives up at once, because the writer seems to be dead.
    stuck: u32,
}

#[derive(Debug)]
struct Mapped {
    // This field comes first, because the guard has to be dropped before the mapping.
    _guard: Guard,
    map: Mapping,
    file: OwnedFd,
    copy: [u8; GUARDED_BYTES],
}

/// The first [`GUARDED_BYTES`] of a file, for reading.
#[derive(Debug)]
struct Mapping(NonNull<c_void>);

// SAFETY: the mapping is only read, with atomic loads, and any thread may remove it.
unsafe impl Send for Mapping {}
// SAFETY: likewise.
unsafe impl Sync for Mapping {}

impl Mapping {
    fn new(file: &OwnedFd) -> Result<Self, Errno> {
        let bytes = const { NonZero::new(GUARDED_BYTES).unwrap() };
        // SAFETY: the kernel chooses an unused address.
        unsafe { mmap(None, bytes, ProtFlags::PROT_READ, MapFlags::MAP_SHARED, file, 0) }.map(Self)
    }
}

impl Drop for Mapping {
    fn drop(&mut self) {
        // SAFETY: references into the mapping borrow from its owner, so none is left.
        let _ = unsafe { munmap(self.0, GUARDED_BYTES) };
    }
}

impl Page {
    pub(super) const fn new(kind: Kind) -> Self {
        Self { kind, mapped: None, stuck: 0 }
    }

    /// Maps a file instead of the present one. If that fails, no file is open.
    #[inline(never)]
    pub(super) fn open(&mut self, path: &str) -> Result<(), Cause> {
        self.close();
        let file = open_file(path)?;
        match fstat(&file)?.st_mode & S_IFMT {
            S_IFREG => {}
            S_IFCHR if self.kind == Kind::VmClock => {}
            _ => return Err(Cause::NotAFile),
        }
        let map = Mapping::new(&file)?;
        let guard = Guard::new(map.0.as_ptr().cast()).ok_or(Errno::ENOMEM)?;
        self.mapped = Some(Mapped { _guard: guard, map, file, copy: [0; _] });
        Ok(())
    }

    pub(super) fn close(&mut self) {
        self.mapped = None;
    }

    pub(super) const fn is_open(&self) -> bool {
        self.mapped.is_some()
    }

    /// Whether the page has not changed since the copy.
    #[inline]
    pub(super) fn is_current(&self) -> bool {
        let Some(mapped) = &self.mapped else { return false };
        let words = mapped.words();
        let is_same = |at: usize| words[at].load(Ordering::Relaxed) == mapped.word(at);
        // The state word may stay the same although the page has changed: some hypervisors do not count their writes,
        // and a restarted daemon may reach the same generation again. So this function also compares the two words
        // after the state word: the disruption marker of a `VMClock`, or the time of a segment. If the file is
        // truncated to 0 bytes, all words become 0. The word before the state word shows this even if the other three
        // words were 0 already.
        (STATE - 1..STATE + 3).all(is_same) && mapped.word(STATE) & self.kind as u32 == 0
    }

    /// Copies the page. Returns the copy, which ends where the file ends, and the length of the file. If the page keeps
    /// changing, or a write does not end, the copy has the mark of an unfinished write, so it is not valid.
    ///
    /// A copy is valid after three equal reads in a row. `docs/clockbound.md` says why.
    #[inline(never)]
    pub(super) fn copy(&mut self) -> (&[u8], u64) {
        let Some(mapped) = &mut self.mapped else { return (&[], 0) };
        let mut file_bytes = None;
        for attempt in 0..SPINS + YIELDS {
            let is_same = mapped.load();
            let state = mapped.word(STATE);
            if state & self.kind as u32 != 0 {
                if state == self.stuck {
                    break;
                }
            } else if is_same {
                if let Some(bytes) = file_bytes {
                    self.stuck = 0;
                    let len = GUARDED_BYTES.min(bytes as usize);
                    return (&mapped.copy[..len], bytes);
                }
                file_bytes = mapped.bytes().ok();
                continue;
            }
            file_bytes = None;
            if attempt < SPINS {
                spin_loop();
            } else {
                std::thread::yield_now();
            }
        }
        self.stuck = mapped.word(STATE);
        mapped.distrust(self.kind);
        (&mapped.copy, u64::MAX)
    }

    /// Gives the copy the mark of an unfinished write, so that [`is_current`](Self::is_current) returns `false`.
    pub(super) fn distrust(&mut self) {
        if let Some(mapped) = &mut self.mapped {
            mapped.distrust(self.kind);
        }
    }
}

impl Mapped {
    fn words(&self) -> &[AtomicU32; WORDS] {
        // SAFETY: the mapping begins at a page boundary and is as long as the array, and the guard keeps it readable.
        // All reads are relaxed loads of 4 bytes, which Rust allows on read-only memory. Other processes change the
        // mapping, so no reference to plain bytes is made.
        unsafe { self.map.0.cast().as_ref() }
    }

    /// A word of the copy.
    fn word(&self, at: usize) -> u32 {
        u32::from_ne_bytes(self.copy.as_chunks().0[at])
    }

    fn distrust(&mut self, kind: Kind) {
        let state = self.word(STATE) | kind as u32;
        self.copy.as_chunks_mut().0[STATE] = state.to_ne_bytes();
    }

    /// Copies the page. Returns whether the new copy equals the last one.
    fn load(&mut self) -> bool {
        let mut is_same = true;
        for at in 0..WORDS {
            let word = self.words()[at].load(Ordering::Relaxed);
            fence(Ordering::Acquire);
            is_same &= word == self.word(at);
            self.copy.as_chunks_mut().0[at] = word.to_ne_bytes();
        }
        is_same
    }

    /// The length of the file; `u64::MAX` for a device, which has no end.
    fn bytes(&self) -> Result<u64, Errno> {
        let file = fstat(&self.file)?;
        Ok(if file.st_mode & S_IFMT == S_IFREG { file.st_size as u64 } else { u64::MAX })
    }
}
