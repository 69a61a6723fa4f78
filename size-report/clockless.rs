//! `make clockless` builds an agent with this file in place of `platform/src/clock/mod.rs`. The usual agent is larger,
//! and the difference is the size of the code that reads ClockBound. Here, `Clock` has the same interface, but never
//! gives a time.

pub(crate) mod disruptions;

use core::fmt;
use core::hint::black_box;

use midge::clockbound::{Bounded, ClockError, Segment, SegmentError};
use nix::errno::Errno;

pub const SEGMENT_PATHS: &[&str] = &[""];
pub const VM_CLOCK_PATH: &str = "";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    System(Errno),
    NotAFile,
    Segment(SegmentError),
    Clock(ClockError),
    NoCounter,
    SteppedBack,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trouble<'p> {
    pub path: &'p str,
    pub is_vm_clock: bool,
    pub cause: Cause,
}

impl fmt::Display for Trouble<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.path)
    }
}

#[derive(Debug)]
pub struct Clock<'p>(Trouble<'p>);

impl<'p> Clock<'p> {
    pub fn new(paths: &'p [&'p str], _: &'p str) -> Self {
        Self(Trouble { path: paths[0], is_vm_clock: false, cause: Cause::NotAFile })
    }

    // Only the code that reads ClockBound is missing here. The code that uses the readings has to stay in this binary.
    // Without `black_box`, the compiler would see that no reading succeeds, and would remove that code, too.

    pub fn read(&mut self) -> Result<Bounded, Trouble<'p>> {
        black_box(Err(self.0))
    }

    pub fn glance(&mut self) -> Result<Bounded, Trouble<'p>> {
        self.read()
    }

    pub fn path(&self) -> Option<&'p str> {
        black_box(None)
    }

    pub fn segment(&self) -> Option<&Segment> {
        black_box(None)
    }

    pub(crate) fn read_markers(&mut self) -> disruptions::Markers {
        black_box(disruptions::Markers { of_device: None, of_segment: None })
    }

    pub(crate) fn vm_generation(&self) -> Option<u64> {
        black_box(None)
    }

    pub(crate) fn is_vm_clock_stuck(&self) -> bool {
        false
    }

    pub(crate) fn vm_clock_trouble(&self) -> Option<Trouble<'p>> {
        None
    }

    pub fn trouble(&self) -> Option<Trouble<'p>> {
        black_box(Some(self.0))
    }
}
