//! Reads the disruption marker of the `VMClock`, a page of memory that the hypervisor writes. A changed marker means
//! that the machine was moved, paused or restored, so that its clocks may be wrong: see `docs/clockbound.md`.

use std::thread;
use std::time::Duration;

use midge::clockbound::{SegmentError, VmClock};

use super::clocks::monotonic_coarse_ns;
use super::page::{Kind, Page};
use super::{Cause, LOOK_AGAIN_NS, Trouble};

/// The hypervisor is writing the page.
const BUSY: Cause = Cause::Segment(SegmentError::Busy);

/// The reader waits this long for the end of a write, which may bring a new marker. Linux waits as long
/// (`VMCLOCK_MAX_WAIT` in `drivers/ptp/ptp_vmclock.c`).
const LONGEST_WRITE_NS: i64 = 100_000_000;

/// A reader of the marker. The first reading opens the device.
#[derive(Debug)]
pub(super) struct Marker<'p> {
    path: &'p str,
    page: Page,
    /// The marker, or why it could not be read. `Ok(0)` until the next attempt to open the device.
    result: Result<u64, Trouble<'p>>,
    /// When the page was last copied, or could not be opened, on the coarse monotonic clock.
    pub(super) renewed_ns: i64,
    /// A write has not ended in time. Each reading tries again, but does not wait.
    is_stuck: bool,
    /// How long a reading waits for the end of a write.
    pub(super) longest_write_ns: i64,
    generation: Option<u64>,
}

impl<'p> Marker<'p> {
    pub(super) const fn new(path: &'p str) -> Self {
        Self {
            path,
            page: Page::new(Kind::VmClock),
            result: Ok(0),
            renewed_ns: 0,
            is_stuck: false,
            longest_write_ns: LONGEST_WRITE_NS,
            generation: None,
        }
    }

    /// The present marker. After an error, this returns the same error for [`LOOK_AGAIN_NS`], or until
    /// [`forget_trouble`](Self::forget_trouble) is called.
    #[inline]
    pub(super) fn read(&mut self) -> Result<u64, Trouble<'p>> {
        let is_due = match self.result {
            Ok(_) => !self.page.is_current(),
            Err(_) => self.is_stuck || monotonic_coarse_ns() - self.renewed_ns >= LOOK_AGAIN_NS,
        };
        if is_due {
            self.renew();
        }
        self.result
    }

    /// The [generation](VmClock::generation) at the last reading, if that has succeeded.
    pub(super) const fn generation(&self) -> Option<u64> {
        self.generation
    }

    /// Why the device cannot be read, unless the hypervisor is still writing.
    pub(super) fn trouble(&self) -> Option<Trouble<'p>> {
        self.result.err().filter(|_| !self.is_stuck)
    }

    /// Whether the hypervisor has begun a write, and has not ended it in time.
    pub(super) const fn is_stuck(&self) -> bool {
        self.is_stuck
    }

    /// If the device could not be read, the next reading opens it again.
    pub(super) fn forget_trouble(&mut self) {
        if self.trouble().is_some() {
            self.page.close();
            self.result = Ok(0);
        }
    }

    #[inline(never)]
    fn renew(&mut self) {
        self.renewed_ns = monotonic_coarse_ns();
        let until_ns = self.renewed_ns + if self.is_stuck { 0 } else { self.longest_write_ns };
        self.generation = None;
        let mut result = self.decode();
        // A mapping that works stays, because there may be no descriptor or memory for another one.
        if result.is_err_and(|cause| cause != BUSY) {
            result = self.page.open(self.path).and_then(|()| self.decode());
        }
        while result == Err(BUSY) && monotonic_coarse_ns() < until_ns {
            thread::sleep(Duration::from_millis(1));
            result = self.decode();
        }
        self.is_stuck = result == Err(BUSY);
        self.result = result.map_err(|cause| Trouble { path: self.path, is_vm_clock: true, cause });
    }

    fn decode(&mut self) -> Result<u64, Cause> {
        let (copy, _) = self.page.copy();
        let marker = VmClock::decode(copy)?.disruption_marker;
        self.generation = VmClock::generation(copy);
        Ok(marker)
    }
}
