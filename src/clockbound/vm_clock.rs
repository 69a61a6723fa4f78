//! Reads the disruption marker of the `VMClock`, a page that the hypervisor writes. The marker changes when the virtual
//! machine is moved to another host or restored from a snapshot. After that, the clocks of the machine may be wrong.

use super::SegmentError;
use super::bytes::field;

/// The size of the structure at the start of the page.
pub const VM_CLOCK_BYTES: usize = 104;

/// The size of that structure with the [generation](VmClock::generation), which newer hypervisors add to its end.
pub const VM_CLOCK_BYTES_MAX: usize = VM_CLOCK_BYTES + 8;

/// The offset of the sequence, a little-endian `u32`. The sequence is odd while the hypervisor
/// writes the page.
pub const VM_CLOCK_SEQUENCE_OFFSET: usize = 12;

/// "VCLK" in little endian.
const MAGIC: u32 = 0x4B4C_4356;

/// The only version so far.
const VERSION: u16 = 1;

/// The flag that says that the page has a generation (`VMCLOCK_FLAG_VM_GEN_COUNTER_PRESENT` in Linux).
const HAS_GENERATION: u64 = 1 << 8;

/// The content of the `VMClock`, decoded and checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VmClock {
    /// The sequence of this copy. It is even, and may be 0.
    pub sequence: u32,
    /// A number that changes with each disruption.
    pub disruption_marker: u64,
}

impl VmClock {
    /// Decodes a copy of the page. The hypervisor must not have written to the page while it was copied. The first
    /// [`VM_CLOCK_BYTES`] bytes are enough.
    ///
    /// # Errors
    ///
    /// [`SegmentError`], with the first check that fails.
    #[inline(never)]
    pub fn decode(bytes: &[u8]) -> Result<Self, SegmentError> {
        let copy = bytes.first_chunk::<VM_CLOCK_BYTES>().ok_or(SegmentError::Short)?;
        if u32::from_le_bytes(field(copy, 0)) != MAGIC {
            return Err(SegmentError::Magic);
        }
        let version = u16::from_le_bytes(field(copy, 8));
        if version != VERSION {
            return Err(SegmentError::Version);
        }
        let size = u32::from_le_bytes(field(copy, 4));
        if (size as usize) < VM_CLOCK_BYTES {
            return Err(SegmentError::Size);
        }
        let sequence = u32::from_le_bytes(field(copy, VM_CLOCK_SEQUENCE_OFFSET));
        if sequence % 2 == 1 {
            return Err(SegmentError::Busy);
        }
        Ok(Self { sequence, disruption_marker: u64::from_le_bytes(field(copy, 16)) })
    }

    /// Returns a number that changes when the machine is restored from a snapshot, but not at a live migration. `bytes`
    /// is a copy that [`decode`](Self::decode) accepts. `None` if the hypervisor writes no such number, or the copy has
    /// less than [`VM_CLOCK_BYTES_MAX`] bytes.
    #[must_use]
    pub fn generation(bytes: &[u8]) -> Option<u64> {
        let copy = bytes.first_chunk::<VM_CLOCK_BYTES_MAX>()?;
        let size = u32::from_le_bytes(field(copy, 4));
        let flags = u64::from_le_bytes(field(copy, 24));
        (size as usize >= VM_CLOCK_BYTES_MAX && flags & HAS_GENERATION != 0)
            .then(|| u64::from_le_bytes(field(copy, VM_CLOCK_BYTES)))
    }
}
