//! The pauses between two runs of a program that the agent asks for something.

use midge::{Duration, Instant};

use crate::os;

/// A random delay of `n` bits is below 2^n microseconds.
pub(super) type JitterBits = u32;

/// The usual pause between two runs of `--join-cmd` or `--bootstrap-cmd`, and its jitter of up to 16.8 s.
pub(super) const ASK_PAUSE: (Duration, JitterBits) = (Duration::from_secs(60), 24);

/// The pause on a voter during an inquiry, while an elected node waits for its list of seeds.
pub(super) const SHORTEST_PAUSE: (Duration, JitterBits) = (Duration::from_millis(500), 0);

/// The same on other members. There may be many, and their source may limit its rate.
pub(super) const MEMBER_PAUSE: (Duration, JitterBits) = (Duration::from_secs(1), 20);

/// A node without a leader asks again sooner: the program may have failed once, its source may be out of date, or the
/// last node of a cluster may be about to give the founding claim back. The first pause is about 2 s, and doubles until
/// it would exceed [`ASK_PAUSE`].
pub(super) const fn doubling_pause(earlier_runs: u32) -> (Duration, JitterBits) {
    match earlier_runs {
        0..5 => (Duration::from_secs(2 << earlier_runs), 19 + earlier_runs),
        _ => ASK_PAUSE,
    }
}

pub(super) fn with_jitter(time: Instant, bits: JitterBits) -> Instant {
    let mut random = [0; 4];
    // Without random bytes there is no delay.
    let _ = os::fill_random(&mut random);
    time + Duration::from_micros(u64::from(u32::from_ne_bytes(random)) & ((1 << bits) - 1))
}
