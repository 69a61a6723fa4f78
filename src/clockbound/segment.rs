//! Decodes the segment, the shared memory of the ClockBound daemon. `docs/clockbound.md` has the layouts.

use super::bytes::field;
use super::{ClockStatus, Fraction, SegmentError};

/// The size of the header, which is the same in all layouts.
pub const HEADER_BYTES: usize = 16;

/// The size of the longest layout.
pub const SEGMENT_BYTES_MAX: usize = 104;

/// The offset of the version, a `u16`. The version is 0 while the daemon creates the segment.
pub const VERSION_OFFSET: usize = 12;

/// The offset of the generation, a `u16`. The generation is odd while the daemon writes the segment.
pub const GENERATION_OFFSET: usize = 14;

/// The first two `u32` of each segment, in the byte order of the machine.
const MAGIC: [u32; 2] = [0x414D_5A4E, 0x4342_0200];

const NS_PER_S: i64 = 1_000_000_000;

/// Each valid drift is below this. At this drift, a slow clock would stand still.
const DRIFT_PPB_END: u32 = 1_000_000_000;

/// The layouts of segments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// `/var/run/clockbound/shm`: the error bound of the system clock, without a disruption marker.
    V1,
    /// `/var/run/clockbound/shm0`: the error bound of the system clock, with a disruption marker.
    V2,
    /// `/var/run/clockbound/shm1`: how to compute the true time, with an error bound, from the processor's counter.
    V3,
}

/// A range of bytes that [`convert_to_v3`] copies: its offset in the segment, its offset in [`Layout::V3`], and its
/// length.
type Move = (u8, u8, u8);

const NO_MOVE: Move = (0, 0, 0);

/// How to recognise a layout, and how to convert it to [`Layout::V3`].
struct Shape {
    layout: Layout,
    version: u16,
    bytes: u8,
    moves: [Move; 4],
}

/// Versions from this one to `VERSION_3_LAST` are read as [`Layout::V3`]. `docs/clockbound.md` says why.
const VERSION_3: u16 = 0x0303;

const VERSION_3_LAST: u16 = 0x03ff;

/// The entries are in the order of [`Layout`], because [`Layout::shape`] uses the layout as the index.
const SHAPES: [Shape; 3] = [
    Shape {
        layout: Layout::V1,
        version: 1,
        bytes: 72,
        moves: [(16, 24, 32), (48, 72, 8), (56, 88, 4), (64, 92, 4)],
    },
    Shape {
        layout: Layout::V2,
        version: 2,
        bytes: 80,
        moves: [(16, 24, 32), (48, 72, 25), NO_MOVE, NO_MOVE],
    },
    Shape {
        layout: Layout::V3,
        version: VERSION_3,
        bytes: SEGMENT_BYTES_MAX as u8,
        moves: [(16, 16, 83), NO_MOVE, NO_MOVE, NO_MOVE],
    },
];

impl Layout {
    const fn shape(self) -> &'static Shape {
        &SHAPES[self as usize]
    }

    /// The size of this layout, including the header.
    pub const fn bytes(self) -> usize {
        self.shape().bytes as usize
    }

    /// The number of the layout: 1, 2 or 3.
    pub const fn number(self) -> u8 {
        self as u8 + 1
    }
}

/// The header of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The size that the segment declares.
    pub segment_bytes: u32,
    /// The layout.
    pub layout: Layout,
    /// Changes with each write: 0 if the segment was never written, odd while the daemon writes it.
    pub generation: u16,
}

impl Header {
    /// Decodes a header in the byte order of the machine. Does not check the generation.
    ///
    /// # Errors
    ///
    /// [`SegmentError`]: `Magic`, `Version`, `NeverWritten` or `Size`.
    pub fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<Self, SegmentError> {
        let &Shape { layout, .. } = shape(bytes)?;
        let segment_bytes = u32::from_ne_bytes(field(bytes, 8));
        let generation = u16::from_ne_bytes(field(bytes, GENERATION_OFFSET));
        Ok(Self { segment_bytes, layout, generation })
    }

    /// Checks that the file has at least the declared size.
    ///
    /// # Errors
    ///
    /// [`SegmentError::Size`] if the file is shorter. Do not read a mapped segment beyond the end of its file: this can
    /// cause SIGBUS.
    pub const fn check_file(&self, file_bytes: u64) -> Result<(), SegmentError> {
        if file_bytes < self.segment_bytes as u64 {
            return Err(SegmentError::Size);
        }
        Ok(())
    }
}

#[inline]
fn shape(header: &[u8; HEADER_BYTES]) -> Result<&'static Shape, SegmentError> {
    let word = |at| u32::from_ne_bytes(field(header, at));
    if [word(0), word(4)] != MAGIC {
        return Err(SegmentError::Magic);
    }
    let version = u16::from_ne_bytes(field(header, VERSION_OFFSET));
    if version == 0 {
        return Err(SegmentError::NeverWritten);
    }
    let is_third = (VERSION_3..=VERSION_3_LAST).contains(&version);
    let version = if is_third { VERSION_3 } else { version };
    let shape = SHAPES.iter().find(|shape| shape.version == version);
    let shape = shape.ok_or(SegmentError::Version)?;
    if word(8) < shape.bytes.into() {
        return Err(SegmentError::Size);
    }
    Ok(shape)
}

const fn check_generation(generation: u16) -> Result<(), SegmentError> {
    if generation == 0 {
        return Err(SegmentError::NeverWritten);
    }
    if generation % 2 == 1 {
        return Err(SegmentError::Busy);
    }
    Ok(())
}

/// A decoded and checked segment.
///
/// Times are in nanoseconds. In `V1` and `V2`, they are readings of `CLOCK_MONOTONIC_COARSE`. In `V3`, they are UTC
/// since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The layout.
    pub layout: Layout,
    /// The generation of this copy: even, and not 0.
    pub generation: u16,
    /// The time at which the error was at most `bound_ns`. After that, the bound grows.
    pub as_of_ns: i64,
    /// After this time, the segment is too old to use.
    pub void_after_ns: i64,
    /// The largest error of the clock at `as_of_ns`, in nanoseconds; not negative.
    pub bound_ns: i64,
    /// The largest drift of the clock, in parts per 10^9; below 10^9.
    pub max_drift_ppb: u32,
    /// The status of the clock when the daemon wrote the segment.
    pub status: ClockStatus,
    /// Whether a reader must compare `disruption_marker` with the marker of the machine's [`VmClock`](super::VmClock).
    pub disruption_support: bool,
    /// The last marker of the `VmClock` that the daemon has handled. If the `VmClock` has another marker, the machine
    /// was moved or restored after that.
    pub disruption_marker: u64,
    /// `V3`: the value of the processor's counter at `as_of_ns`.
    pub as_of_counter: u64,
    /// `V3`: the period of the counter, in seconds.
    pub period: Fraction,
    /// `V3`: the largest relative error of the period.
    pub period_error: Fraction,
}

impl Segment {
    /// Decodes a copy of a segment. The daemon must not have written to the segment while it was copied. The first
    /// [`SEGMENT_BYTES_MAX`] bytes of a segment are always enough.
    ///
    /// # Errors
    ///
    /// The [`SegmentError`] of the first check that fails.
    pub fn decode(bytes: &[u8]) -> Result<Self, SegmentError> {
        Self::decode_of_file(bytes, u64::MAX)
    }

    /// Like [`decode`](Self::decode), but also checks the size of the file.
    ///
    /// # Errors
    ///
    /// Those of `decode`, and [`SegmentError::Size`] if the file is smaller than the segment declares.
    #[inline(never)]
    pub fn decode_of_file(bytes: &[u8], file_bytes: u64) -> Result<Self, SegmentError> {
        let header = bytes.first_chunk().ok_or(SegmentError::Short)?;
        let shape = shape(header)?;
        let generation = u16::from_ne_bytes(field(header, GENERATION_OFFSET));
        check_generation(generation)?;
        let copy = bytes.get(..shape.bytes.into()).ok_or(SegmentError::Short)?;
        let image = convert_to_v3(shape, copy);
        let long = |at| u64::from_ne_bytes(field(&image, at));
        let word = |at| u32::from_ne_bytes(field(&image, at));
        let as_of_ns = nanoseconds(long(24), long(32), SegmentError::AsOf)?;
        let void_after_ns = nanoseconds(long(40), long(48), SegmentError::VoidAfter)?;
        let status = ClockStatus::from_number(word(92)).ok_or(SegmentError::Status)?;
        if image[96] > 1 {
            return Err(SegmentError::DisruptionSupport);
        }
        if (long(72) as i64) < 0 {
            return Err(SegmentError::Bound);
        }
        if word(88) >= DRIFT_PPB_END {
            return Err(SegmentError::Drift);
        }
        let period = Fraction { numerator: long(56), shift: image[97] };
        // While the daemon does not know the period, it writes 0. The status is then `Unknown` or `Disrupted`.
        let needs_period = shape.layout == Layout::V3 && status.is_usable_for_leases();
        if needs_period && period.rounded_down() == 0 {
            return Err(SegmentError::Period);
        }
        if file_bytes < u32::from_ne_bytes(field(header, 8)).into() {
            return Err(SegmentError::Size);
        }
        Ok(Self {
            layout: shape.layout,
            generation,
            as_of_ns,
            void_after_ns,
            bound_ns: long(72) as i64,
            max_drift_ppb: word(88),
            status,
            disruption_support: image[96] == 1,
            disruption_marker: long(80),
            as_of_counter: long(16),
            period,
            period_error: Fraction { numerator: long(64), shift: image[98] },
        })
    }
}

/// Copies the fields of a segment to their offsets in [`Layout::V3`]. All other bytes of the result are 0: the header,
/// and the fields that the segment does not have.
fn convert_to_v3(shape: &Shape, copy: &[u8]) -> [u8; SEGMENT_BYTES_MAX] {
    let mut image = [0; SEGMENT_BYTES_MAX];
    for (from, to, len) in shape.moves {
        for at in 0..len {
            image[usize::from(to + at)] = copy[usize::from(from + at)];
        }
    }
    image
}

fn nanoseconds(s: u64, ns: u64, error: SegmentError) -> Result<i64, SegmentError> {
    (ns < NS_PER_S as u64)
        .then_some(s as i64)
        .and_then(|s| s.checked_mul(NS_PER_S)?.checked_add(ns as i64))
        .ok_or(error)
}
