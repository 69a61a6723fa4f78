//! True time with an error bound, from the ClockBound daemon. `docs/clockbound.md` is the specification.
//!
//! The shared memory of the daemon is called the segment. The driver copies the segment and reads the clocks. From this
//! copy and this reading, the module computes a window: the earliest and the latest possible true time.

mod bytes;
mod fraction;
mod projection;
mod segment;
#[cfg(test)]
mod tests;
mod vm_clock;

use core::fmt;

use crate::words::line;

pub use fraction::Fraction;
pub use projection::{Bounded, ClockError, Reading};
pub use segment::{
    GENERATION_OFFSET, HEADER_BYTES, Header, Layout, SEGMENT_BYTES_MAX, Segment, VERSION_OFFSET,
};
pub use vm_clock::{VM_CLOCK_BYTES, VM_CLOCK_BYTES_MAX, VM_CLOCK_SEQUENCE_OFFSET, VmClock};

/// The status of the clock that a segment describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClockStatus {
    /// The error of the clock is unknown: the daemon has not synchronised the clock yet, or the time
    /// [`Segment::void_after_ns`] has passed.
    Unknown,
    /// The clock follows its sources.
    Synchronized,
    /// The clock has no source at present, or the segment is more than a minute old. The bound still holds.
    FreeRunning,
    /// The virtual machine was moved to another host or restored from a snapshot, and the daemon has not corrected the
    /// clock yet. The bound may be wrong.
    Disrupted,
}

impl ClockStatus {
    /// Returns the status for the number in a segment.
    const fn from_number(number: u32) -> Option<Self> {
        match number {
            0 => Some(Self::Unknown),
            1 => Some(Self::Synchronized),
            2 => Some(Self::FreeRunning),
            3 => Some(Self::Disrupted),
            _ => None,
        }
    }

    /// Whether a window with this status certainly contains the true time, as leases require.
    pub const fn is_usable_for_leases(self) -> bool {
        matches!(self, Self::Synchronized | Self::FreeRunning)
    }

    /// The name in the API.
    pub fn name(self) -> &'static str {
        line("unknown\nsynchronized\nfree_running\ndisrupted\n", self as usize)
    }
}

impl fmt::Display for ClockStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Why a segment, or the page of a [`VmClock`], is not usable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SegmentError {
    /// There are fewer bytes than the header or the layout needs.
    Short,
    /// The bytes do not start with the magic number of a segment.
    Magic,
    /// midge does not know the version of the segment.
    Version,
    /// The declared size is smaller than the layout, or larger than the file.
    Size,
    /// The daemon has created the segment, but has not written it yet.
    NeverWritten,
    /// The daemon is writing the segment, or has stopped while it was writing.
    Busy,
    /// The nanosecond field of `as_of` is 10^9 or more, or the whole time in nanoseconds does not fit an `i64`.
    AsOf,
    /// The nanosecond field of `void_after` is 10^9 or more, or the whole time in nanoseconds does not fit an `i64`.
    VoidAfter,
    /// `bound_nsec` is negative.
    Bound,
    /// `max_drift_ppb` is 10^9 or more: a clock with this drift could stand still or go backwards.
    Drift,
    /// The status is usable for leases, but the period of the processor's counter is below 2^-64 s. Time would stand
    /// still.
    Period,
    /// `clock_status` is not 0, 1, 2 or 3.
    Status,
    /// The field for [`Segment::disruption_support`] is neither 0 nor 1.
    DisruptionSupport,
}

/// One text a line, in the order of the variants of [`SegmentError`]. In each text, "it" is the segment or the page of
/// the `VMClock`.
const SEGMENT_ERRORS: &str = "\
it is too short
it is something else
its version is unknown
its size is wrong
it was never written
it is being written
its as_of is wrong
its void_after is wrong
its bound is wrong
its drift is wrong
its period is wrong
its status is wrong
its disruption support is wrong
";

impl SegmentError {
    /// The text of [`Display`](fmt::Display).
    pub fn words(self) -> &'static str {
        line(SEGMENT_ERRORS, self as usize)
    }
}

impl fmt::Display for SegmentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words())
    }
}

impl core::error::Error for SegmentError {}
