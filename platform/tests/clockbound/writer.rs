//! Writes segments for tests. A segment is the file in shared memory through which the ClockBound daemon tells other
//! programs how exact the clock is.

use std::fs::{self, File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::ptr::write_volatile;
use std::sync::atomic::{AtomicU16, AtomicU32, Ordering, fence};

use memmap2::{MmapOptions, MmapRaw};
use midge::clockbound::{
    ClockStatus, Fraction, GENERATION_OFFSET, HEADER_BYTES, Layout, Segment, VERSION_OFFSET,
};

const NS_PER_S: i64 = 1_000_000_000;

/// A segment that describes a synchronised clock. The error of the clock is at most 1 ms at the time `now`. The segment
/// is valid for `lasts_ns`, and has no disruption marker.
pub fn fresh(layout: Layout, now: Now, lasts_ns: i64) -> Segment {
    let as_of_ns = if layout == Layout::V3 { now.realtime_ns } else { now.monotonic_coarse_ns };
    Segment {
        layout,
        generation: 2,
        as_of_ns,
        void_after_ns: as_of_ns + lasts_ns,
        bound_ns: 1_000_000,
        max_drift_ppb: 15_000,
        status: ClockStatus::Synchronized,
        disruption_support: false,
        disruption_marker: 0,
        as_of_counter: now.counter,
        // A third of a nanosecond: the period of a counter at 3 GHz.
        period: Fraction { numerator: 0xb780_0000_0000_0000, shift: 31 },
        // The period may be wrong by 2 ppm.
        period_error: match layout {
            Layout::V3 => Fraction { numerator: 0x8000_0000_0000_0000, shift: 18 },
            Layout::V1 | Layout::V2 => Fraction::default(),
        },
    }
}

/// A reading of the system's clocks and of the processor's counter.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    pub realtime_ns: i64,
    pub monotonic_coarse_ns: i64,
    pub counter: u64,
}

impl Now {
    pub fn read() -> Self {
        use nix::sys::time::TimeValLike;
        use nix::time::ClockId;
        let ns = |clock: ClockId| clock.now().expect("every Linux has it").num_nanoseconds();
        Self {
            realtime_ns: ns(ClockId::CLOCK_REALTIME),
            monotonic_coarse_ns: ns(ClockId::CLOCK_MONOTONIC_COARSE),
            counter: counter(),
        }
    }
}

#[cfg(target_arch = "x86_64")]
fn counter() -> u64 {
    // SAFETY: every x86-64 processor has this instruction.
    unsafe { core::arch::x86_64::_rdtsc() }
}

#[cfg(target_arch = "aarch64")]
fn counter() -> u64 {
    let counter: u64;
    // SAFETY: Linux lets programs read this register.
    unsafe { core::arch::asm!("mrs {}, cntvct_el0", out(reg) counter) };
    counter
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
fn counter() -> u64 {
    0
}

/// The bytes of a segment, header included.
pub fn encode(segment: &Segment) -> Vec<u8> {
    let mut bytes = vec![0; segment.layout.bytes()];
    let mut put = |at: usize, field: &[u8]| bytes[at..at + field.len()].copy_from_slice(field);
    // The two magic numbers of the format.
    put(0, &0x414D_5A4E_u32.to_ne_bytes());
    put(4, &0x4342_0200_u32.to_ne_bytes());
    put(8, &(segment.layout.bytes() as u32).to_ne_bytes());
    put(VERSION_OFFSET, &version(segment.layout).to_ne_bytes());
    put(GENERATION_OFFSET, &segment.generation.to_ne_bytes());
    let long = |number: i64| number.to_ne_bytes();
    let times = if segment.layout == Layout::V3 { 24 } else { 16 };
    for (at, ns) in [(times, segment.as_of_ns), (times + 16, segment.void_after_ns)] {
        put(at, &long(ns.div_euclid(NS_PER_S)));
        put(at + 8, &long(ns.rem_euclid(NS_PER_S)));
    }
    let (bound, marker, drift, status, support) = match segment.layout {
        Layout::V1 => (48, None, 56, 64, None),
        Layout::V2 => (48, Some(56), 64, 68, Some(72)),
        Layout::V3 => (72, Some(80), 88, 92, Some(96)),
    };
    put(bound, &long(segment.bound_ns));
    put(drift, &segment.max_drift_ppb.to_ne_bytes());
    put(status, &(segment.status as u32).to_ne_bytes());
    if let (Some(marker), Some(support)) = (marker, support) {
        put(marker, &segment.disruption_marker.to_ne_bytes());
        put(support, &[segment.disruption_support.into()]);
    }
    if segment.layout == Layout::V3 {
        put(16, &segment.as_of_counter.to_ne_bytes());
        put(56, &segment.period.numerator.to_ne_bytes());
        put(64, &segment.period_error.numerator.to_ne_bytes());
        put(97, &[segment.period.shift, segment.period_error.shift]);
    }
    bytes
}

const fn version(layout: Layout) -> u16 {
    match layout {
        Layout::V1 => 1,
        Layout::V2 => 2,
        Layout::V3 => 0x0303,
    }
}

/// The first bytes of a `VMClock` with this disruption marker. A hypervisor reports disruptions through this device.
pub fn vm_clock(marker: u64) -> Vec<u8> {
    let mut bytes = vec![0; 104];
    bytes[..4].copy_from_slice(b"VCLK");
    bytes[4..8].copy_from_slice(&104_u32.to_le_bytes());
    bytes[8] = 1;
    bytes[16..24].copy_from_slice(&marker.to_le_bytes());
    bytes
}

/// Like [`vm_clock`], of a hypervisor that counts how often it has restored the machine.
pub fn vm_clock_with_generation(marker: u64, generation: u64) -> Vec<u8> {
    let mut bytes = vm_clock(marker);
    bytes[4..8].copy_from_slice(&112_u32.to_le_bytes());
    bytes[24..32].copy_from_slice(&0x100_u64.to_le_bytes());
    bytes.extend(generation.to_le_bytes());
    bytes
}

/// Writes a segment file in the same order of steps as the ClockBound daemon.
#[derive(Debug)]
pub struct Writer {
    map: MmapRaw,
    layout: Layout,
}

impl Writer {
    /// Creates or truncates the file, and writes a segment without content. The version is 0 until the file has its
    /// full length. The generation is 0 until the first [`update`](Self::update). This 0 tells readers that the segment
    /// has no content yet.
    pub fn start(path: &Path, layout: Layout) -> Self {
        let mut file = File::create(path).expect("the folder can be written to");
        let empty = Segment { generation: 0, ..fresh(layout, Now::read(), 0) };
        let bytes = encode(&empty);
        for piece in [0..4, 4..8, 8..VERSION_OFFSET] {
            file.write_all(&bytes[piece]).expect("the file can be written");
        }
        file.write_all(&[0; HEADER_BYTES - VERSION_OFFSET]).expect("the file can be written");
        file.write_all(&vec![0; bytes.len() - HEADER_BYTES]).expect("the file can be written");
        let writer = Self { map: map(path, bytes.len()), layout };
        writer.word(VERSION_OFFSET).store(version(layout), Ordering::Release);
        writer
    }

    /// Writes `segment` to the file, except for `segment.generation`. The file has its own generation, which rises with
    /// each update.
    pub fn update(&self, segment: &Segment) {
        assert_eq!(segment.layout, self.layout);
        let bytes = encode(segment);
        let odd = self.begin();
        for (at, word) in bytes.as_chunks().0.iter().enumerate().skip(HEADER_BYTES / 8) {
            // SAFETY: the mapping is as long as the segment, whose words are aligned in it.
            unsafe {
                write_volatile(
                    self.map.as_mut_ptr().cast::<u64>().add(at),
                    u64::from_ne_bytes(*word),
                )
            };
        }
        // After 65535 comes 2. The generation 0 would mean that the segment was never written.
        self.word(GENERATION_OFFSET).store(odd.wrapping_add(1).max(2) & !1, Ordering::Release);
    }

    /// Begins an update: makes the generation odd, so that readers wait. Returns the odd generation.
    pub fn begin(&self) -> u16 {
        let generation = self.word(GENERATION_OFFSET);
        let odd = generation.load(Ordering::Relaxed) | 1;
        generation.store(odd, Ordering::Relaxed);
        fence(Ordering::Release);
        odd
    }

    fn word(&self, at: usize) -> &AtomicU16 {
        // SAFETY: the word is within the header of the mapping, and aligned.
        unsafe { &*self.map.as_mut_ptr().add(at).cast() }
    }
}

fn map(path: &Path, bytes: usize) -> MmapRaw {
    let file = OpenOptions::new().read(true).write(true).open(path).expect("the file exists");
    MmapOptions::new().len(bytes).map_raw(&file).expect("a file can be mapped")
}

/// A folder for the files of one test, removed when dropped.
#[derive(Debug)]
pub struct Folder(PathBuf);

impl Folder {
    /// Creates an empty folder. If possible, it is in memory, like the folder of the real segments.
    pub fn new(name: &str) -> Self {
        let memory = Path::new("/dev/shm");
        let parent = if memory.is_dir() { memory.to_owned() } else { std::env::temp_dir() };
        Self::in_folder(&parent, name)
    }

    /// Creates an empty folder in `parent`. Tests run at the same time, so two folders with the same `name` get
    /// different paths.
    pub fn in_folder(parent: &Path, name: &str) -> Self {
        static FOLDERS: AtomicU32 = AtomicU32::new(0);
        let (process, number) = (std::process::id(), FOLDERS.fetch_add(1, Ordering::Relaxed));
        let folder = parent.join(format!("midge-{name}-{process}-{number}"));
        fs::create_dir_all(&folder).expect("a folder for the test");
        Self(folder)
    }

    /// The path of a file in this folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Overwrites a part of a file.
pub fn patch(path: &Path, at: usize, bytes: &[u8]) {
    let file = OpenOptions::new().write(true).open(path).expect("the file is there");
    file.write_all_at(bytes, at as u64).expect("the file can be written");
}

/// Sets the length of a file.
pub fn resize(path: &Path, bytes: u64) {
    let file = OpenOptions::new().write(true).open(path).expect("the file is there");
    file.set_len(bytes).expect("the file can be written");
}
