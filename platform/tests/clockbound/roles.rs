//! The tests start this program again as separate processes. Each of these processes plays one of the roles below.

use std::fmt;
use std::fs::{self, File, OpenOptions};
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use memmap2::{MmapOptions, MmapRaw};
use midge::clockbound::{GENERATION_OFFSET, Segment, SegmentError};
use midge_agent::clock::{Cause, Clock};
use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::getpid;

use super::ordering;
use super::payload::is_whole;
use super::real;
use super::writer::resize;

/// After this many readings of the same state, the test takes a new clock reader. There may be a new file, which the
/// old reader would notice only after 5 s.
const STALE_READINGS: u32 = 10_000;

/// Readers end when the file `stop` exists. They look for it after this many readings.
const READINGS_AT_ONCE: u32 = 1_000;

/// Shared memory in which readers report to the writer.
#[derive(Debug)]
pub(crate) struct Seen(MmapRaw);

impl Seen {
    /// Maps the file `seen` beside the segment.
    pub(crate) fn new(path: &Path) -> Self {
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(false);
        let file = options.open(path.with_file_name("seen")).expect("the file can be written");
        file.set_len(24).expect("the file can be written");
        Self(MmapOptions::new().len(24).map_raw(&file).expect("a file can be mapped"))
    }

    fn numbers(&self) -> &[AtomicU64; 3] {
        // SAFETY: the file has 24 bytes, the mapping is aligned to a page, and all processes use it as atomics.
        unsafe { &*self.0.as_ptr().cast() }
    }

    /// The disruption marker of the last state that a reader under test has read.
    pub(crate) fn marker(&self) -> &AtomicU64 {
        &self.numbers()[0]
    }

    /// The number of new states that the readers under test have read.
    pub(crate) fn states(&self) -> &AtomicU64 {
        &self.numbers()[2]
    }

    /// How often the reader [`careless`] has read a torn state, which is a mixture of several writes.
    pub(crate) fn torn(&self) -> &AtomicU64 {
        &self.numbers()[1]
    }
}

/// The counts of a reader.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counts {
    /// Readings that succeeded.
    pub(crate) good: u64,
    /// Good readings whose state differed from that of the reading before.
    pub(crate) states: u64,
    /// Good readings from an older copy, because the file could not be read.
    pub(crate) from_copy: u64,
    /// Readings that gave an error.
    pub(crate) errors: u64,
    /// Readings of a torn state, which is a mixture of several writes.
    pub(crate) torn: u64,
}

impl Counts {
    /// The counts that a reader has printed.
    pub(crate) fn of(printed: &[u64]) -> Self {
        let &[good, states, from_copy, errors, torn] = printed else {
            panic!("a reader printed {printed:?}")
        };
        Self { good, states, from_copy, errors, torn }
    }

    fn print(&self) {
        let Self { good, states, from_copy, errors, torn } = self;
        println!("{good} {states} {from_copy} {errors} {torn}");
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { good, states, from_copy, errors, torn } = self;
        write!(
            f,
            "{good} readings, {from_copy} of them from an older copy, and {torn} of them torn; \
             {states} states; {errors} errors"
        )
    }
}

/// Plays `role`. Returns `false` if there is no role with this name.
///
/// For most roles, `name` is the path of the segment. For `--stamp`, it is the name of the process, and for `real`, the
/// folder of the test.
pub(crate) fn play(role: &str, name: &str, more: &[String]) -> bool {
    let path = Path::new(name);
    match role {
        "order" => ordering::order(&[name.to_owned()]).expect("the segment is fine"),
        // The role `order` starts two processes with this role.
        "--stamp" => ordering::stamp(name, more).expect("the segment is fine"),
        "reader" => read_until_stop(path, &mut careful(path)),
        "careless" => read_until_stop(path, &mut careless(path)),
        "strict" => strict(path),
        "fault" => fault(path),
        "signal" => {
            install_handler(libc::SIG_DFL, 0);
            signal(path);
        }
        "handler-before-fault" => {
            install_handler(info_handler as *const () as usize, libc::SA_SIGINFO);
            survive_cut(path);
            fault(path);
        }
        "handler-before-signal" => {
            install_handler(info_handler as *const () as usize, libc::SA_SIGINFO);
            signal(path);
        }
        "number-before-fault" => {
            install_handler(number_handler as *const () as usize, 0);
            fault(path);
        }
        "ignored-signal" => {
            install_handler(libc::SIG_IGN, 0);
            signal(path);
            survive_cut(path);
            std::process::exit(NOT_HANDLED);
        }
        "handler-after" => {
            survive_cut(path);
            install_handler(info_handler as *const () as usize, libc::SA_SIGINFO);
            signal(path);
        }
        "real" => real::survive_restarts(path),
        _ => return false,
    }
    true
}

/// Reads until the file `stop` exists, and then prints the counts.
fn read_until_stop(path: &Path, read: &mut dyn FnMut(&mut Counts)) {
    let stop = path.with_file_name("stop");
    let mut counts = Counts::default();
    while !stop.exists() {
        for _ in 0..READINGS_AT_ONCE {
            read(&mut counts);
        }
    }
    counts.print();
}

/// The reader under test. Each call of the returned function reads the clock once, and counts the result.
fn careful(path: &Path) -> impl FnMut(&mut Counts) {
    // The clock reader borrows its paths for as long as the process lives.
    let path: &'static str = path.to_str().expect("paths of tests are UTF-8").to_owned().leak();
    let paths: &'static [&str] = vec![path].leak();
    let mut clock = Clock::new(paths, "");
    let seen = Seen::new(Path::new(path));
    let mut last = None;
    let mut stale = 0;
    move |counts| match clock.read() {
        Ok(bounded) => {
            let segment = *clock.segment().expect("a reading is of a segment");
            counts.good += 1;
            counts.from_copy += u64::from(clock.trouble().is_some());
            // The error bound starts at the value in the segment, and grows until the next write. So a reading with a
            // smaller bound mixes two writes.
            counts.torn += u64::from(!is_whole(&segment) || bounded.bound_ns < segment.bound_ns);
            stale += 1;
            if last.replace(segment) != Some(segment) {
                seen.marker().store(segment.disruption_marker, Ordering::Relaxed);
                seen.states().fetch_add(1, Ordering::Relaxed);
                counts.states += 1;
                stale = 0;
            }
            if stale == STALE_READINGS {
                clock = Clock::new(paths, "");
                stale = 0;
            }
        }
        Err(trouble) => {
            assert!(is_expected(trouble.cause), "{trouble}");
            counts.errors += 1;
        }
    }
}

/// Whether a correct reader may return this error while the hostile writer of the tests damages the file.
fn is_expected(cause: Cause) -> bool {
    use SegmentError::{Busy, Magic, NeverWritten, Short, Size};
    match cause {
        Cause::System(error) => error == Errno::ENOENT,
        // A file that was cut and extended again contains zeros, which have no magic number.
        Cause::Segment(error) => [Short, Magic, Size, NeverWritten, Busy].contains(&error),
        _ => false,
    }
}

/// A wrong reader for comparison: it reads the segment even during an update. Its torn readings prove that the tests
/// produce the states that the reader under test has to avoid.
fn careless(path: &Path) -> impl FnMut(&mut Counts) {
    let seen = Seen::new(path);
    move |counts| {
        let Ok(mut bytes) = fs::read(path) else { return };
        let Some(generation) = bytes.get_mut(GENERATION_OFFSET..GENERATION_OFFSET + 2) else {
            return;
        };
        // The generation is odd during an update, and `decode` would refuse it. So the copy gets an even one.
        generation.copy_from_slice(&2_u16.to_ne_bytes());
        let Ok(segment) = Segment::decode(&bytes) else { return };
        counts.good += 1;
        // Before the first update, the segment contains zeros.
        let is_written = segment.as_of_ns != 0 && segment.void_after_ns != 0;
        counts.torn += u64::from(is_written && !is_whole(&segment));
        seen.torn().store(counts.torn, Ordering::Relaxed);
    }
}

/// Forbids all system calls except exit(2), and then reads the clock.
fn strict(path: &Path) {
    let paths = [path.to_str().expect("paths of tests are UTF-8")];
    let mut clock = Clock::new(&paths, "");
    clock.read().expect("the segment is good");
    forbid_system_calls();
    let failed = (0..100_000).filter(|_| clock.read().is_err()).count();
    // SAFETY: this ends the only thread of the process.
    unsafe { libc::syscall(libc::SYS_exit, libc::c_int::from(failed > 0)) };
}

/// Forbids all system calls except exit(2). This needs a filter: `SECCOMP_MODE_STRICT` would also forbid reading the
/// processor's time-stamp counter, which clock readings use.
fn forbid_system_calls() {
    const LOAD: u32 = libc::BPF_LD | libc::BPF_W | libc::BPF_ABS;
    const COMPARE: u32 = libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K;
    const ANSWER: u32 = libc::BPF_RET | libc::BPF_K;
    let step = |code: u32, k: u32, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        // The number of the system call is at offset 0.
        step(LOAD, 0, 0),
        step(COMPARE, libc::SYS_exit as u32, 1),
        step(ANSWER, libc::SECCOMP_RET_ALLOW, 0),
        step(ANSWER, libc::SECCOMP_RET_KILL_PROCESS, 0),
    ];
    let filter = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    // SAFETY: the filter and its steps live until the calls return; the rest are numbers.
    unsafe {
        assert_eq!(libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
        assert_eq!(
            libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const filter),
            0
        );
    }
}

/// Causes a SIGBUS that does not come from the clock reader: maps the file a second time, cuts it, and reads beyond its
/// end. The signal must have the same effect as without the reader's handler.
fn fault(path: &Path) {
    let paths = [path.to_str().expect("paths of tests are UTF-8")];
    Clock::new(&paths, "").read().expect("the segment is good");
    let file = File::open(path).expect("the file exists");
    // SAFETY: the value of the bytes does not matter.
    let map = unsafe { MmapOptions::new().len(64).map(&file).expect("a file can be mapped") };
    resize(path, 0);
    println!("{}", map[0]);
}

/// The exit status of a process whose own handler for SIGBUS has run.
pub(crate) const HANDLED: i32 = 42;

/// The exit status of a process whose own handler has not run, or has got wrong arguments.
pub(crate) const NOT_HANDLED: i32 = 43;

/// A handler with `SA_SIGINFO`, which also gets a description of the signal.
extern "C" fn info_handler(signal: i32, info: *mut libc::siginfo_t, context: *mut libc::c_void) {
    // SAFETY: the caller passes a description of the signal.
    let is_right = unsafe { (*info).si_signo } == libc::SIGBUS && !context.is_null();
    // SAFETY: this call only ends the process.
    unsafe { libc::_exit(if is_right && signal == libc::SIGBUS { HANDLED } else { NOT_HANDLED }) };
}

/// A handler without `SA_SIGINFO`, which gets only the number of the signal.
extern "C" fn number_handler(signal: i32) {
    // SAFETY: this call only ends the process.
    unsafe { libc::_exit(if signal == libc::SIGBUS { HANDLED } else { NOT_HANDLED }) };
}

/// Installs a handler for SIGBUS, as a program that embeds the clock reader may do.
fn install_handler(handler: usize, flags: i32) {
    // SAFETY: zeros are a valid `sigaction`, and the handlers only end the process.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        action.sa_sigaction = handler;
        action.sa_flags = flags;
        assert_eq!(libc::sigaction(libc::SIGBUS, &raw const action, std::ptr::null_mut()), 0);
    }
}

/// Cuts the segment to 0 bytes while a reader uses it, and restores it. The reader must not fail.
fn survive_cut(path: &Path) {
    let bytes = fs::read(path).expect("the file exists");
    let paths = [path.to_str().expect("paths of tests are UTF-8")];
    let mut clock = Clock::new(&paths, "");
    clock.read().expect("the segment is good");
    resize(path, 0);
    clock.read().expect("the copy is usable");
    fs::write(path, bytes).expect("the file can be written");
    clock.read().expect("the segment is good again");
}

/// Reads the clock, which installs the reader's handler for SIGBUS. Then sends SIGBUS to this process, as any process
/// could. The signal must have the same effect as without the reader's handler.
fn signal(path: &Path) {
    let paths = [path.to_str().expect("paths of tests are UTF-8")];
    Clock::new(&paths, "").read().expect("the segment is good");
    kill(getpid(), Signal::SIGBUS).expect("one can send signals to oneself");
}
