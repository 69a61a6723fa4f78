//! The clocks of a machine. They run too fast or too slow, as if a time service slewed them. This module chooses their
//! rates at random, and writes them to a file for `machine.c`, which replaces the clocks of the machine's processes.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use memmap2::MmapMut;
use nix::time::{ClockId, clock_gettime};

use super::random::Random;

const SECOND_NS: i64 = 1_000_000_000;

/// The greatest rate at which a time service slews a clock, parts per million. `adjtimex` changes the length of a tick
/// by 10% at most.
pub(super) const PPM_MAX: u64 = 100_000;

/// `machine.c` adds this time, more than a year, to the slewed monotonic clocks. A log can also contain times of
/// `CLOCK_MONOTONIC_RAW`. Those are smaller, because the computer has not been up for that long.
const UPTIME_NS: i64 = 50_000_000 * SECOND_NS;

/// A clock that is wrong by more than this is slewed towards the true time. So two clocks differ by less than the time
/// between the loss of a council and the next founding, as the council assumes.
const OFFSET_MAX_NS: i64 = 3 * SECOND_NS;

/// The true time: `CLOCK_MONOTONIC_RAW`, which no time service slews.
pub(super) fn now_us() -> u64 {
    nanoseconds(ClockId::CLOCK_MONOTONIC_RAW) as u64 / 1_000
}

fn nanoseconds(clock: ClockId) -> i64 {
    let now = clock_gettime(clock).expect("every Linux has this clock");
    now.tv_sec() * SECOND_NS + now.tv_nsec()
}

/// A span of time in which the clocks keep one rate.
#[derive(Clone, Copy, Debug)]
struct Piece {
    /// When the span begins, in true time.
    from_ns: i64,
    /// How far the clocks are ahead of the true time when the span begins, without `UPTIME_NS`. Negative = behind.
    ahead_ns: i64,
    /// How much too fast the clocks run, parts per million. Negative = too slow.
    ppm: i64,
}

pub(super) struct Clock {
    pieces: Vec<Piece>,
    /// The file that `machine.c` reads. The first word is the time when a stall of the disk ends. The second word is
    /// the least duration of a write.
    file: MmapMut,
}

impl Clock {
    /// Chooses random rates from `-ppm` to `ppm` for the next `seconds`, and writes them to the file at `path`.
    pub(super) fn new(
        path: &Path,
        random: &mut Random,
        seconds: u64,
        ppm: u64,
    ) -> io::Result<Self> {
        let now_ns = nanoseconds(ClockId::CLOCK_MONOTONIC_RAW);
        let pieces = draw(random, now_ns, seconds as i64, ppm as i64);
        let unix_ns = nanoseconds(ClockId::CLOCK_REALTIME) - now_ns;
        let mut words = vec![0, 0, UPTIME_NS, unix_ns, pieces.len() as i64];
        words.extend(pieces.iter().flat_map(|piece| [piece.from_ns, piece.ahead_ns, piece.ppm]));
        let bytes: Vec<u8> = words.into_iter().flat_map(i64::to_ne_bytes).collect();
        fs::write(path, bytes)?;
        let file = File::options().read(true).write(true).open(path)?;
        // SAFETY: no other process writes to the file or truncates it.
        let file = unsafe { MmapMut::map_mut(&file)? };
        Ok(Self { pieces, file })
    }

    /// No write reaches the disk before this instant.
    pub(super) fn stall_disk_until(&self, until_us: u64) {
        self.set(0, until_us);
    }

    /// Sets the least duration of a write.
    pub(super) fn slow_disk(&self, length: Duration) {
        self.set(1, length.as_micros() as u64);
    }

    fn set(&self, word: usize, us: u64) {
        let words = self.file.as_ptr().cast::<AtomicI64>();
        // SAFETY: a mapping begins at a page, so its words are aligned. The file is longer than two words. `machine.c`
        // reads each word as a whole.
        unsafe { &*words.add(word) }.store(us as i64 * 1_000, Ordering::Relaxed);
    }

    /// Translates a time in a log of the machine to true time.
    pub(super) fn true_us(&self, written_us: u64) -> u64 {
        let slewed_ns = written_us as i64 * 1_000 - UPTIME_NS;
        if slewed_ns < 0 {
            // The time comes from `CLOCK_MONOTONIC_RAW`, which is the true time.
            return written_us;
        }
        let begun =
            self.pieces.partition_point(|piece| piece.from_ns + piece.ahead_ns <= slewed_ns);
        let Piece { from_ns, ahead_ns, ppm } = self.pieces[begun.max(1) - 1];
        let since_ns = i128::from(slewed_ns - from_ns - ahead_ns);
        (from_ns + (since_ns * 1_000_000 / i128::from(1_000_000 + ppm)) as i64) as u64 / 1_000
    }
}

/// Chooses a new random rate for every few seconds. On average, one rate in six is 0.
fn draw(random: &mut Random, from_ns: i64, seconds: i64, ppm_max: i64) -> Vec<Piece> {
    let mut pieces = vec![Piece { from_ns, ahead_ns: 0, ppm: 0 }];
    while let Some(&Piece { from_ns: began, ahead_ns, ppm }) = pieces.last()
        && began < from_ns + seconds * SECOND_NS
    {
        let length = SECOND_NS / 2 + (random.next() % (20 * SECOND_NS as u64)) as i64;
        let ppm_next = match random.below(6) {
            0 => 0,
            1 | 2 => ppm_max,
            3 | 4 => -ppm_max,
            _ => (random.next() % (2 * ppm_max as u64 + 1)) as i64 - ppm_max,
        };
        let gained = (i128::from(length) * i128::from(ppm) / 1_000_000) as i64;
        let ahead_ns = ahead_ns + gained;
        let is_far_off = ahead_ns.abs() > OFFSET_MAX_NS;
        let ppm = if is_far_off { -ahead_ns.signum() * ppm_next.abs() } else { ppm_next };
        pieces.push(Piece { from_ns: began + length, ahead_ns, ppm });
    }
    pieces
}
