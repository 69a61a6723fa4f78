//! A stored monotonic time means something only on the clock that it is from. This module recognizes that clock.

use midge::council::{NOBODY, Past};
use midge::wire::crc_32c;

use crate::files::read_file;
use crate::os;

/// Two origins of one clock differ by up to this much, because they are rounded.
const ORIGIN_ERROR_SECS: u32 = 2;

/// Identifies a monotonic clock in two ways. A sandbox may hide the boot, and a time service moves the origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ClockId {
    /// A checksum of the kernel's boot id and of the offsets of the time namespace; 0 if the boot id is hidden.
    pub(super) boot: u32,
    /// The Unix time minus the time of the clock, in seconds modulo 2^32.
    pub(super) origin: u32,
}

impl ClockId {
    pub(super) const NONE: Self = Self { boot: 0, origin: 0 };

    /// The id of the clock of [`os::now`], if this `past` has a time. The files that this reads are on no disk.
    pub(super) fn of(past: &Past) -> Self {
        if past.other_founder == NOBODY {
            return Self::NONE;
        }
        let checksum = |path| read_file(path, &mut [0; 128]).map(crc_32c);
        // A kernel without time namespaces lacks this file.
        let offsets = checksum("/proc/self/timens_offsets").unwrap_or(0);
        Self {
            boot: checksum("/proc/sys/kernel/random/boot_id").map_or(0, |id| id ^ offsets),
            origin: (os::unix_ms() / 1_000).wrapping_sub(os::now().as_micros() / 1_000_000) as u32,
        }
    }

    pub(super) const fn is_same(self, other: Self) -> bool {
        let distance = self.origin.wrapping_sub(other.origin).cast_signed().unsigned_abs();
        self.boot != 0 && self.boot == other.boot || distance <= ORIGIN_ERROR_SECS
    }
}
