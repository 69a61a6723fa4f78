//! True time with an error bound. The ClockBound daemon provides it in segments, which are files in shared memory.
//!
//! This module copies a segment and reads the clocks. From both, [`midge::clockbound`] computes the time. The daemon
//! may truncate or replace its file at any time: see `docs/clockbound.md`.

mod clocks;
pub(crate) mod disruptions;
mod guard;
mod marker;
mod page;
#[cfg(test)]
pub(crate) mod tests;
pub(crate) mod true_time;

use core::fmt;

use midge::clockbound::{Bounded, ClockError, Segment, SegmentError};
use nix::errno::Errno;

pub use crate::sys::monotonic;
use crate::sys::os::Reason;
use disruptions::Markers;
use marker::Marker;
use page::{Kind, Page};
pub use true_time::TrueTime;

/// The segments of the daemon, the most precise first.
pub const SEGMENT_PATHS: &[&str] =
    &["/var/run/clockbound/shm1", "/var/run/clockbound/shm0", "/var/run/clockbound/shm"];

/// The device of the `VMClock`, which the hypervisor provides. It contains a number, the marker. The marker changes
/// when the virtual machine is moved, paused or restored.
pub const VM_CLOCK_PATH: &str = "/dev/vmclock0";

/// A segment that is older than this is not fresh. Unless the reader has a fresh and usable segment from the first
/// path, it looks for a better one at this interval. An old segment is no error: some daemons write only every 16 s.
const LOOK_AGAIN_NS: i64 = 5_000_000_000;

/// After the time has stepped back, readings fail for at most this long.
const STEP_NS: i64 = 5_000_000_000;

/// Why a file gives no time now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The file cannot be opened or mapped.
    System(Errno),
    /// The path leads to a directory, a pipe or the like.
    NotAFile,
    /// The segment is not valid.
    Segment(SegmentError),
    /// The segment is valid, but gives no time window now.
    Clock(ClockError),
    /// The segment needs a counter that this processor does not have.
    NoCounter,
    /// The time has stepped back: the window ends before an earlier window began. Readings fail for at most 5 s.
    SteppedBack,
}

/// There is no file at the path. If another path has another problem, the reader reports that problem, because it says
/// more.
const MISSING: Cause = Cause::System(Errno::ENOENT);

impl From<Errno> for Cause {
    fn from(error: Errno) -> Self {
        Self::System(error)
    }
}

impl From<SegmentError> for Cause {
    fn from(error: SegmentError) -> Self {
        Self::Segment(error)
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::System(error) => return Reason(*error).fmt(f),
            Self::NotAFile => "it is not a regular file",
            Self::Segment(error) => error.words(),
            Self::Clock(error) => error.words(),
            Self::NoCounter => "this processor does not have the counter that the segment needs",
            Self::SteppedBack => "the time has stepped back",
        })
    }
}

/// Why there is no time window.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trouble<'p> {
    /// The path of the segment or of the `VMClock`.
    pub path: &'p str,
    /// Whether `path` is that of the `VMClock`.
    pub is_vm_clock: bool,
    /// What is wrong with the file.
    pub cause: Cause,
}

impl<'p> Trouble<'p> {
    const fn of_segment(path: &'p str, cause: Cause) -> Self {
        Self { path, is_vm_clock: false, cause }
    }
}

impl fmt::Display for Trouble<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path, self.cause)
    }
}

/// A reader of true time.
#[derive(Debug)]
pub struct Clock<'p> {
    paths: &'p [&'p str],
    /// The last valid copy of a segment. It gives the time until it expires, even without the file.
    segment: Option<Segment>,
    /// The index of the segment's path in `paths`.
    at: usize,
    /// The segment's file, if it is open.
    page: Page,
    /// The last error: the index of the path in `paths`, and the cause.
    trouble: (usize, Cause),
    vm_clock: Marker<'p>,
    /// When the files were last opened, on the coarse monotonic clock.
    opened_ns: i64,
    /// True time cannot be earlier than this (Unix nanoseconds). It is the latest start of all usable windows so far.
    /// If a window ends before this time, the time has stepped back. After a step of more than 5 s, this value is
    /// lowered, so that readings fail for at most 5 s.
    earliest_ns: i64,
}

impl<'p> Clock<'p> {
    /// A reader of the first segment in `paths` that is usable for leases, or else of a readable one. `paths`
    /// is [`SEGMENT_PATHS`] or one path, and `vm_clock_path` is [`VM_CLOCK_PATH`].
    ///
    /// [`read`](Self::read) installs a handler for SIGBUS, because the daemon may truncate its file. Threads that call
    /// `read` must not block SIGBUS. Otherwise, a truncated file kills the process. If the program installs another
    /// handler later, that handler has to call this one for each SIGBUS that it cannot handle itself.
    pub fn new(paths: &'p [&'p str], vm_clock_path: &'p str) -> Self {
        Self {
            paths,
            segment: None,
            at: 0,
            page: Page::new(Kind::Segment),
            trouble: (0, MISSING),
            vm_clock: Marker::new(vm_clock_path),
            opened_ns: 0,
            earliest_ns: 0,
        }
    }

    /// Returns a window with a status. If the status is usable for leases, the window contains the true time. If the
    /// hypervisor is writing the `VMClock`, this waits for up to 100 ms.
    ///
    /// # Errors
    /// [`Trouble`]; the next reading tries again.
    #[inline]
    pub fn read(&mut self) -> Result<Bounded, Trouble<'p>> {
        self.read_quickly(true)
    }

    /// Like [`read`](Self::read), but faster, because it opens no segment. Call `read` now and then to find new files.
    ///
    /// # Errors
    /// [`Trouble`]; only `read` tries again to open a missing segment.
    pub fn glance(&mut self) -> Result<Bounded, Trouble<'p>> {
        self.read_quickly(false)
    }

    /// The path of the segment that gave the last reading.
    pub fn path(&self) -> Option<&'p str> {
        self.segment.is_some().then(|| self.path_at(self.at))
    }

    /// The segment that gave the last reading.
    pub fn segment(&self) -> Option<&Segment> {
        self.segment.as_ref()
    }

    /// Reads the marker of the `VMClock`, even if the segment has none. Returns it, and the marker of the segment.
    #[inline(never)]
    pub(crate) fn read_markers(&mut self) -> Markers {
        let segment = self.segment.filter(|segment| segment.disruption_support);
        Markers {
            of_device: self.vm_clock.read().ok(),
            of_segment: segment.map(|segment| segment.disruption_marker),
        }
    }

    /// The generation of the `VMClock` at the last call of [`read_markers`](Self::read_markers).
    pub(crate) const fn vm_generation(&self) -> Option<u64> {
        self.vm_clock.generation()
    }

    /// Whether the hypervisor has not ended a write to the `VMClock` in time.
    pub(crate) const fn is_vm_clock_stuck(&self) -> bool {
        self.vm_clock.is_stuck()
    }

    /// Why the `VMClock` cannot be read, although this machine has one.
    pub(crate) fn vm_clock_trouble(&self) -> Option<Trouble<'p>> {
        let trouble = self.vm_clock.trouble();
        trouble.filter(|it| !matches!(it.cause, Cause::System(Errno::ENOENT | Errno::ENOTDIR)))
    }

    /// Why no segment is open. Readings may still succeed with the last copy.
    pub fn trouble(&self) -> Option<Trouble<'p>> {
        (!self.page.is_open()).then(|| self.last_trouble())
    }

    fn last_trouble(&self) -> Trouble<'p> {
        Trouble::of_segment(self.path_at(self.trouble.0), self.trouble.1)
    }

    #[inline(never)]
    fn path_at(&self, at: usize) -> &'p str {
        self.paths.get(at).copied().unwrap_or_default()
    }

    /// The fast path: as long as the daemon has not changed the file, a fresh and usable copy gives the time. For
    /// speed, this function reads the clocks before it checks the file, and returns `read` without moving it in memory.
    fn read_quickly(&mut self, opens: bool) -> Result<Bounded, Trouble<'p>> {
        let read = self.bounded();
        if let Ok(bounded) = &read {
            let time_goes_on = bounded.window.latest_ns() >= self.earliest_ns;
            if time_goes_on && is_good(bounded) && self.page.is_current() {
                self.earliest_ns = self.earliest_ns.max(bounded.window.earliest_ns());
                return read;
            }
        }
        self.read_slowly(opens)
    }

    /// The slow path: the segment has changed, or something may be wrong.
    fn read_slowly(&mut self, opens: bool) -> Result<Bounded, Trouble<'p>> {
        let is_readable =
            self.page.is_current() || renew(&mut self.page, &mut self.segment).is_ok();
        let mut read = self.bounded();
        if opens && (!is_readable || self.is_due(&read)) {
            self.choose(self.at == 0 || !is_readable);
            read = self.bounded();
        }
        let has_window = read.is_ok_and(|bounded| !bounded.is_void);
        // The reason why no file is open says more than the status of an expired copy.
        if !has_window && !self.page.is_open() {
            self.segment = None;
            return Err(self.last_trouble());
        }
        if let Ok(bounded) = &read
            && bounded.status.is_usable_for_leases()
        {
            let latest_ns = bounded.window.latest_ns();
            if latest_ns < self.earliest_ns {
                self.earliest_ns = self.earliest_ns.min(latest_ns.saturating_add(STEP_NS));
                return Err(Trouble::of_segment(self.path_at(self.at), Cause::SteppedBack));
            }
            self.earliest_ns = self.earliest_ns.max(bounded.window.earliest_ns());
        }
        read
    }

    /// Whether the reader has to open the files again now.
    fn is_due(&self, read: &Result<Bounded, Trouble<'_>>) -> bool {
        match read {
            Ok(bounded) if self.at == 0 && is_good(bounded) => false,
            Ok(_) => clocks::monotonic_coarse_ns() - self.opened_ns >= LOOK_AGAIN_NS,
            Err(_) => true,
        }
    }

    /// The window that the copy gives.
    #[inline]
    fn bounded(&mut self) -> Result<Bounded, Trouble<'p>> {
        match &self.segment {
            Some(segment) => bounded(segment, self.path_at(self.at), &mut self.vm_clock),
            None => Err(self.last_trouble()),
        }
    }

    /// Opens the files again. Chooses the first usable one. A usable copy is never replaced by a file at another path
    /// that is not usable.
    ///
    /// If none is usable, a readable file still has a marker. The best one has not expired, and is at the present path.
    ///
    /// With `keeps_path`, a usable copy is only replaced by a new copy from the same path. A file at another path may
    /// be left over from a daemon that has ended.
    #[inline(never)]
    fn choose(&mut self, keeps_path: bool) {
        self.vm_clock.forget_trouble();
        self.opened_ns = clocks::monotonic_coarse_ns();
        let was_usable = is_usable(self.segment.as_ref(), &mut self.vm_clock);
        self.trouble = (if was_usable && keeps_path { self.at } else { 0 }, MISSING);
        let mut readable: Option<(usize, &str, [bool; 2])> = None;
        for (at, path) in self.paths.iter().enumerate() {
            let readable_is_enough = !was_usable || at == self.at;
            if keeps_path && !readable_is_enough {
                continue;
            }
            let mut segment = None;
            match open(&mut self.page, path, &mut segment) {
                Ok(()) if is_usable(segment.as_ref(), &mut self.vm_clock) => {
                    self.segment = segment;
                    self.at = at;
                    return;
                }
                Ok(()) if readable_is_enough => {
                    let rank = [has_expired(segment.as_ref()), at != self.at];
                    if readable.is_none_or(|(.., best)| rank < best) {
                        readable = Some((at, path, rank));
                    }
                }
                Err(cause) if self.trouble.1 == MISSING && cause != MISSING => {
                    self.trouble = (at, cause);
                }
                _ => {}
            }
        }
        self.page.close();
        if let Some((at, path, _)) = readable {
            match open(&mut self.page, path, &mut self.segment) {
                Ok(()) => self.at = at,
                Err(cause) => self.trouble = (at, cause),
            }
        }
    }
}

/// Opens a file and copies its segment. If that fails, no file is open.
#[inline(never)]
fn open(page: &mut Page, path: &str, to: &mut Option<Segment>) -> Result<(), Cause> {
    page.open(path)?;
    renew(page, to).inspect_err(|_| page.close())
}

/// Copies the segment in the open file.
#[inline(never)]
fn renew(page: &mut Page, to: &mut Option<Segment>) -> Result<(), Cause> {
    let (copy, file_bytes) = page.copy();
    match Segment::decode_of_file(copy, file_bytes) {
        Ok(segment) => {
            *to = Some(segment);
            Ok(())
        }
        Err(error) => {
            page.distrust();
            Err(error.into())
        }
    }
}

/// The window that a segment gives.
#[inline]
fn bounded<'p>(
    segment: &Segment,
    path: &'p str,
    vm_clock: &mut Marker<'p>,
) -> Result<Bounded, Trouble<'p>> {
    let because = |cause| Trouble::of_segment(path, cause);
    let reading = clocks::reading(segment.layout).ok_or(because(Cause::NoCounter))?;
    // The marker is read after the clocks. Otherwise, a disruption between the two readings would be missed.
    let mut marker = None;
    if segment.disruption_support {
        marker = Some(vm_clock.read()?);
    }
    segment.at(reading, marker).map_err(|error| because(Cause::Clock(error)))
}

fn is_usable(segment: Option<&Segment>, vm_clock: &mut Marker<'_>) -> bool {
    segment.is_some_and(|segment| {
        bounded(segment, "", vm_clock).is_ok_and(|bounded| bounded.status.is_usable_for_leases())
    })
}

/// This needs no `VMClock`: without one, the marker of a segment is the only sign of a pause.
fn has_expired(segment: Option<&Segment>) -> bool {
    let read = |it: &Segment| it.at(clocks::reading(it.layout)?, Some(it.disruption_marker)).ok();
    segment.and_then(read).is_none_or(|bounded| bounded.is_void)
}

/// Whether the segment is usable and fresh.
#[inline]
fn is_good(bounded: &Bounded) -> bool {
    bounded.status.is_usable_for_leases() && bounded.age_ns < LOOK_AGAIN_NS
}
