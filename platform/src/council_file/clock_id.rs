//! A stored monotonic time means something only on the clock that it is from. This module recognizes that clock.

use midge::council::{NOBODY, Past};
use midge::wire::crc_32c;
use midge::{Duration, Instant};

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
            origin: present_origin(),
        }
    }

    /// Whether the Unix time has moved against this clock, which is the present one.
    pub(super) fn has_moved(self) -> bool {
        self.shift_secs(present_origin()).is_some()
    }

    /// How much later the origin of this clock is than the `other` one; `None` if rounding explains the difference.
    fn shift_secs(self, other: u32) -> Option<i32> {
        let shift_secs = self.origin.wrapping_sub(other).cast_signed();
        (shift_secs.unsigned_abs() > ORIGIN_ERROR_SECS).then_some(shift_secs)
    }

    /// Converts an instant of this clock to the `present` one; [`Instant::FAR_FUTURE`] if that is another clock.
    ///
    /// Machines that resume from one snapshot share a boot id, and their clocks differ like those before and after a
    /// step of the Unix time. So the result is the later one of the two instants that are possible then.
    pub(super) fn convert(self, at: Instant, present: Self) -> Instant {
        let Some(shift_secs) = self.shift_secs(present.origin) else { return at };
        if self.boot != 0 && self.boot == present.boot {
            at + Duration::from_secs(shift_secs.try_into().unwrap_or(0))
        } else {
            Instant::FAR_FUTURE
        }
    }
}

fn present_origin() -> u32 {
    (os::unix_ms() / 1_000).wrapping_sub(os::now().as_micros() / 1_000_000) as u32
}
