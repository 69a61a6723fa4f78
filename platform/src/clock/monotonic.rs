//! The clock by which the agent counts time, and an alarm for work that must not be late. The clock shows this sum:
//!
//! ```text
//! CLOCK_MONOTONIC_RAW + (CLOCK_BOOTTIME - CLOCK_MONOTONIC)
//! ```
//!
//! - `CLOCK_MONOTONIC_RAW` is the time for which the machine has been awake. Time services never change this clock.
//! - `CLOCK_BOOTTIME - CLOCK_MONOTONIC` is the time for which the machine has slept. Time services slew these two
//!   clocks by up to 10% (adjtimex(2)), but both alike, so the difference stays the same. Linux changes the difference
//!   only when the machine resumes (`__timekeeping_inject_sleeptime` in `kernel/time/timekeeping.c`).
//!
//! The same function adds the sleep to `CLOCK_REALTIME_COARSE`, which is much cheaper to read. So the reader measures
//! the sleep only if that clock has changed, which it also does at each tick of the kernel.
//!
//! If a process is restored from a checkpoint, `CLOCK_MONOTONIC_RAW` may step. Such a step counts as a sleep, and the
//! time does not go back.
//!
//! All these clocks are in the vDSO (`lib/vdso/gettimeofday.c`), so a reading normally makes no system call.
//! `docs/council.md` says more, under "The clock of the agent".

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicI64, Ordering};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigEvent, SigevNotify, Signal};
use nix::sys::time::{TimeSpec, TimeValLike};
use nix::sys::timer::Timer;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};

use crate::clock::steps::Steps;

/// If reading the clocks takes longer than this, something has interrupted the reader. Then it reads them again.
const APART_NS: i64 = 10_000;

/// If the measured sleep grows by more than this, the machine has slept. Reading errors are normally smaller, and no
/// machine sleeps for so short a time.
const ERROR_NS: i64 = 32_000;

/// After this many readings, the reader uses the best one: the one that shows the longest sleep. In an emulator, every
/// reading may take longer than [`APART_NS`].
const READINGS: u32 = 8;

/// The value of the fields of [`Sleep`] before the first reading.
const UNKNOWN: i64 = i64::MIN;

/// All threads use this measurement.
static SLEEP: Sleep = Sleep::new();

/// The value of [`now`] when the machine started, in microseconds: about 36 years. In a container, the sum of the
/// clocks may be negative, if the uptime of the container began at 0 (time_namespaces(7)) and a time service has slewed
/// the clocks of the machine. The time has to pass in such a container, too.
const START_US: i64 = 1 << 50;

/// The time on this clock, sleep included. Only the difference between two times has a meaning.
#[must_use]
pub fn now() -> Instant {
    now_and_slept().0
}

/// The time of [`now`], and for how long the machine has slept, in nanoseconds. If the second number has grown since an
/// earlier call, the machine has slept in between, or the clock has stepped. The number alone means nothing, because a
/// time namespace can shift it.
///
/// Linux may measure a sleep with an error of about a second. So no lease may depend on a span that contains a sleep.
#[must_use]
pub fn now_and_slept() -> (Instant, i64) {
    let (slept, raw) = SLEEP.read(clock_ns);
    (instant(raw + slept), slept)
}

fn instant(uptime_ns: i64) -> Instant {
    Instant::from_micros(u64::try_from(START_US + uptime_ns / 1_000).unwrap_or(0))
}

/// How many microseconds after the start of the machine this time is. 0 if it is earlier.
#[must_use]
pub const fn uptime_us(at: Instant) -> u64 {
    at.as_micros().saturating_sub(START_US as u64)
}

/// The last measurement of how long the machine has slept.
#[derive(Debug)]
struct Sleep {
    slept_ns: AtomicI64,
    /// `CLOCK_REALTIME_COARSE` before that measurement.
    tick_ns: AtomicI64,
    steps: Steps,
}

impl Sleep {
    const fn new() -> Self {
        Self {
            slept_ns: AtomicI64::new(UNKNOWN),
            tick_ns: AtomicI64::new(UNKNOWN),
            steps: Steps::new(),
        }
    }

    /// Returns for how long the machine has slept, steps included, and `CLOCK_MONOTONIC_RAW`.
    fn read(&self, clock_ns: impl Fn(libc::clockid_t) -> i64) -> (i64, i64) {
        let tick = clock_ns(libc::CLOCK_REALTIME_COARSE);
        // The tick is 0 if the system cannot tell the time.
        if tick != 0 && tick == self.tick_ns.load(Ordering::Acquire) {
            let slept = self.slept_ns.load(Ordering::Relaxed) + self.steps.added_ns();
            let raw = clock_ns(libc::CLOCK_MONOTONIC_RAW);
            // The raw clock may have stepped right after the first look at the tick.
            if tick == clock_ns(libc::CLOCK_REALTIME_COARSE) {
                return (slept, raw);
            }
        }
        let last = self.steps.last_check();
        let (slept, Reading { monotonic, raw, .. }) =
            self.measure(&mut || Reading::take(&clock_ns));
        let added = self.steps.check(last, (monotonic, raw), || clock_ns(libc::CLOCK_MONOTONIC));
        self.tick_ns.store(tick, Ordering::Release);
        (slept + added, raw)
    }

    /// Two threads may measure the same sleep a little differently. So both use the value that was stored first.
    fn measure(&self, take: &mut impl FnMut() -> Reading) -> (i64, Reading) {
        let mut noted = self.slept_ns.load(Ordering::Relaxed);
        loop {
            let (slept, reading) = read(noted, take);
            if slept == noted {
                return (slept, reading);
            }
            match self.slept_ns.compare_exchange(noted, slept, Ordering::Relaxed, Ordering::Relaxed)
            {
                Ok(_) => return (slept, reading),
                Err(other) => noted = other,
            }
        }
    }
}

/// The clocks in nanoseconds, in the order in which they are read. `boot` comes before `monotonic`, so an interruption
/// between them can make their difference too small, but never too great.
#[derive(Clone, Copy, Debug)]
struct Reading {
    boot: i64,
    monotonic: i64,
    raw: i64,
}

impl Reading {
    #[inline]
    fn take(clock_ns: impl Fn(libc::clockid_t) -> i64) -> Self {
        let boot = clock_ns(libc::CLOCK_BOOTTIME);
        let monotonic = clock_ns(libc::CLOCK_MONOTONIC);
        Self { boot, monotonic, raw: clock_ns(libc::CLOCK_MONOTONIC_RAW) }
    }

    /// For how long the machine has slept.
    const fn slept(&self) -> i64 {
        self.boot - self.monotonic
    }
}

/// Reads a clock of the system, in nanoseconds. All clocks that the agent reads exist in Linux 2.6.39 and later.
#[inline]
pub(crate) fn clock_ns(clock: libc::clockid_t) -> i64 {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the system writes one `timespec`.
    let result = unsafe { libc::clock_gettime(clock, &raw mut time) };
    if size_of_val(&time.tv_sec) == 4 && (result != 0 || time.tv_sec < 0) {
        // From 2038-01-19 on, the seconds do not fit into 32 bits.
        return long_clock_ns(clock);
    }
    nanoseconds(time.tv_sec, time.tv_nsec)
}

/// The types of the fields of a `timespec` depend on the processor.
fn nanoseconds(seconds: impl Into<i64>, rest_ns: impl Into<i64>) -> i64 {
    seconds.into() * 1_000_000_000 + rest_ns.into()
}

/// Like [`clock_ns`], but with 64-bit seconds on all processors. On a 32-bit processor with Linux before 5.1, it
/// returns 0.
#[cold]
fn long_clock_ns(clock: libc::clockid_t) -> i64 {
    // The crate `libc` has no name for `clock_gettime64`. On all 32-bit processors, its number is 21 less than that of
    // `pidfd_send_signal`.
    let clock_gettime64 = libc::SYS_pidfd_send_signal - 21;
    let is_long = size_of::<libc::c_long>() == 8;
    let call = if is_long { libc::SYS_clock_gettime } else { clock_gettime64 };
    let mut time = [0_i64; 2];
    // SAFETY: the system writes the seconds and the nanoseconds, with 64 bits each.
    unsafe { libc::syscall(call, clock, time.as_mut_ptr()) };
    nanoseconds(time[0], time[1])
}

/// Returns for how long the machine has slept, and the last reading. `noted` is the sleep that was measured before. The
/// function returns `noted` again, unless the clocks show clearly more sleep. So reading errors do not change the time.
#[inline]
fn read(noted: i64, take: &mut impl FnMut() -> Reading) -> (i64, Reading) {
    let reading = take();
    let more = reading.slept().saturating_sub(noted);
    if (-APART_NS..=ERROR_NS).contains(&more) {
        return (noted, reading);
    }
    read_again(noted, reading, take)
}

/// Reads the clocks again, because the first reading clearly differs from `noted`. Either the machine has slept, or
/// something has interrupted the reader.
///
/// If the machine sleeps between the readings of `boot` and `monotonic`, the first reading looks like an interrupted
/// one, because Linux freezes the programs more than [`APART_NS`] before it stops the clocks. The second reading shows
/// the sleep.
#[cold]
fn read_again(
    noted: i64,
    mut reading: Reading,
    take: &mut impl FnMut() -> Reading,
) -> (i64, Reading) {
    let mut slept = reading.slept();
    for _ in 1..READINGS {
        let before = reading.raw;
        reading = take();
        slept = slept.max(reading.slept());
        if reading.raw - before <= APART_NS {
            break;
        }
    }
    let slept = if slept.saturating_sub(noted) > ERROR_NS { slept } else { noted };
    (slept, reading)
}

/// Rings before a deadline on the clock of [`now`]. A timeout of epoll(7) or poll(2) may come too late, because its
/// clock may be 10% slow, and stops while the machine sleeps.
///
/// The alarm rings when 4/5 of the time until the deadline are over. The caller then reads [`now`]. If much time is
/// left, the caller sets the alarm again.
#[derive(Debug)]
pub struct Alarm(TimerFd);

impl Alarm {
    /// An alarm that is not set. It becomes readable when it rings, and stays so until it is set again.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub fn new() -> Result<Self, Errno> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        TimerFd::new(ClockId::CLOCK_BOOTTIME, flags).map(Self)
    }

    /// Sets the alarm for this deadline. If the deadline has passed, the alarm rings at once.
    ///
    /// # Errors
    /// None of the errors in timerfd_settime(2) can occur here.
    pub fn set(&self, deadline: Instant) -> Result<(), Errno> {
        self.0.set(Expiration::OneShot(wait_for(deadline)), TimerSetTimeFlags::empty())
    }
}

impl AsFd for Alarm {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Lets this process continue before a deadline on the clock of [`now`], if SIGSTOP has stopped it. It does so once
/// for each [`set`](Self::set). An interval would not help: Linux repeats a timer only after its signal was delivered.
#[derive(Debug)]
pub(crate) struct Waker(Timer);

impl Waker {
    /// # Errors
    /// No memory is left, or the user has too many pending signals (`ulimit -i`).
    pub(crate) fn new() -> Result<Self, Errno> {
        let notify = SigevNotify::SigevSignal { signal: Signal::SIGCONT, si_value: 0 };
        Timer::new(nix::time::ClockId::CLOCK_BOOTTIME, SigEvent::new(notify)).map(Self)
    }

    /// Like [`Alarm::set`].
    pub(crate) fn set(&mut self, deadline: Instant) -> Result<(), Errno> {
        self.0.set(Expiration::OneShot(wait_for(deadline)), TimerSetTimeFlags::empty())
    }
}

/// The time for a timer that has to expire before this deadline.
fn wait_for(deadline: Instant) -> TimeSpec {
    let wait = time_to_ring(deadline.since(now()));
    // Zero would stop the timer.
    TimeSpec::microseconds(wait.as_micros().max(1) as i64)
}

/// How long the alarm waits if this much time is left. It rings early, because its clock may be 10% slow.
const fn time_to_ring(left: Duration) -> Duration {
    left.scale(4, 5)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::os::fd::AsFd;
    use std::sync::Barrier;
    use std::thread;

    use midge::Duration;
    use nix::libc;
    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    use super::{
        APART_NS, Alarm, ERROR_NS, READINGS, Reading, Sleep, UNKNOWN, clock_ns, instant,
        long_clock_ns, nanoseconds, now, read, time_to_ring, uptime_us,
    };

    const HOUR_NS: i64 = 3_600_000_000_000;
    const MS_NS: i64 = 1_000_000;

    /// A machine with its clocks. `slewed` is `CLOCK_MONOTONIC`, and runs at `rate` percent of `raw`.
    struct Machine {
        raw: i64,
        slewed: i64,
        slept: i64,
        rate: i64,
        /// For each reading: how long the machine is awake, and then asleep, between reading `boot` and reading
        /// `monotonic`. The next reading uses the last entry.
        between: Vec<(i64, i64)>,
        readings: u32,
    }

    impl Machine {
        fn new(between: &[(i64, i64)]) -> Self {
            let between = between.iter().rev().copied().collect();
            Self { raw: HOUR_NS, slewed: HOUR_NS, slept: 0, rate: 100, between, readings: 0 }
        }

        fn pass(&mut self, ns: i64) {
            self.raw += ns;
            self.slewed += ns * self.rate / 100;
        }

        fn take(&mut self) -> Reading {
            self.readings += 1;
            self.pass(20);
            let boot = self.slewed + self.slept;
            let (awake, asleep) = self.between.pop().unwrap_or((20, 0));
            self.pass(awake);
            self.slept += asleep;
            Reading { boot, monotonic: self.slewed, raw: self.raw }
        }

        fn read(&mut self, noted: i64) -> (i64, i64) {
            let (slept, reading) = read(noted, &mut || self.take());
            (slept, reading.raw)
        }
    }

    #[test]
    fn slewing_does_not_change_the_time() {
        for rate in [90, 100, 110] {
            let mut machine = Machine { rate, ..Machine::new(&[]) };
            let (slept, first) = machine.read(UNKNOWN);
            for _ in 0..1_000 {
                machine.pass(MS_NS);
                assert_eq!(machine.read(slept), (slept, machine.raw), "at {rate}%");
            }
            assert_eq!(machine.readings, 1_002, "the first call reads twice, each later one once");
            assert!(machine.raw - first >= 1_000 * MS_NS);
        }
    }

    #[test]
    fn sleep_of_the_machine_is_measured() {
        let mut machine = Machine::new(&[]);
        let (before, _) = machine.read(UNKNOWN);
        machine.slept += HOUR_NS;
        let (slept, _) = machine.read(before);
        assert!((HOUR_NS - APART_NS..=HOUR_NS).contains(&(slept - before)), "{slept}");
        assert_eq!(machine.read(slept).0, slept);
    }

    /// The kernel does not tick in this test, so only the sleep changes the coarse clock.
    #[test]
    fn sleep_between_any_two_calls_shows_in_the_next_reading() {
        for last_awake in 0..20 {
            let (sleep, calls) = (Sleep::new(), Cell::new(0));
            let clocks = |clock| {
                let has_slept = calls.replace(calls.get() + 1) > last_awake;
                let counts_sleep =
                    matches!(clock, libc::CLOCK_BOOTTIME | libc::CLOCK_REALTIME_COARSE);
                if has_slept && counts_sleep { 1 + HOUR_NS } else { 1 }
            };
            while calls.get() <= last_awake {
                sleep.read(clocks);
            }
            assert_eq!(sleep.read(clocks).0, HOUR_NS, "after call {last_awake}");
            let before = calls.get();
            assert_eq!((sleep.read(clocks).0, calls.get()), (HOUR_NS, before + 3));
        }
    }

    #[test]
    fn step_of_the_raw_clock_counts_as_a_sleep_and_the_time_goes_on() {
        for step in [-HOUR_NS, HOUR_NS] {
            let sleep = Sleep::new();
            let read = |passed, step| {
                sleep.read(|it| passed + if it == libc::CLOCK_MONOTONIC_RAW { step } else { 0 })
            };
            let (before, after) = (read(MS_NS, 0), read(2 * MS_NS, step));
            assert!(after.0 > before.0 && after.0 + after.1 > before.0 + before.1, "{after:?}");
            assert_eq!(read(2 * MS_NS, step), after, "within the same tick");
            assert_eq!(read(3 * MS_NS, step), (after.0, after.1 + MS_NS));
        }
    }

    #[test]
    fn step_back_between_any_two_calls_does_not_turn_the_time_back() {
        for last_before in 0..20 {
            let (sleep, calls) = (Sleep::new(), Cell::new(0));
            sleep.read(|_| 1);
            let clocks = |clock| match (calls.replace(calls.get() + 1) > last_before, clock) {
                (true, libc::CLOCK_MONOTONIC_RAW) => 1 - HOUR_NS,
                (true, libc::CLOCK_REALTIME_COARSE) => 1 + HOUR_NS,
                _ => 1,
            };
            for _ in 0..20 {
                let (slept, raw) = sleep.read(clocks);
                assert!(slept + raw >= 1, "after call {last_before}: {slept}, {raw}");
            }
        }
    }

    #[test]
    fn negative_time_of_a_time_namespace_is_converted() {
        assert_eq!(nanoseconds(-2, 1), -1_999_999_999);
    }

    #[test]
    fn interrupted_reader_reads_again_and_keeps_the_measured_sleep() {
        // Normally, 20 ns pass between reading `boot` and reading `monotonic`. The reader notices an interruption that
        // adds more than `APART_NS`.
        for awake in [APART_NS + 21, MS_NS, HOUR_NS] {
            let mut machine = Machine::new(&[(20, 0), (20, 0), (awake, 0)]);
            let (slept, _) = machine.read(UNKNOWN);
            assert_eq!(machine.read(slept), (slept, machine.raw));
            assert_eq!(machine.readings, 4, "interrupted for {awake} ns");
        }
    }

    #[test]
    fn sleep_during_a_reading_is_measured_by_the_same_call() {
        let mut machine = Machine::new(&[(20, 0), (20, 0), (MS_NS, HOUR_NS)]);
        let (before, _) = machine.read(UNKNOWN);
        let (slept, _) = machine.read(before);
        assert!((HOUR_NS - APART_NS..=HOUR_NS).contains(&(slept - before)), "{slept}");
    }

    #[test]
    fn interrupted_first_reading_is_repeated() {
        let mut machine = Machine::new(&[(5 * MS_NS, 0), (MS_NS, 0), (20, 0)]);
        let (slept, _) = machine.read(UNKNOWN);
        assert!((-APART_NS..=0).contains(&slept), "{slept}");
        assert_eq!(machine.read(slept).0, slept);
    }

    #[test]
    fn best_reading_is_used_if_all_readings_take_long() {
        // The first reading takes 9 times `ERROR_NS`, and the last one 2 times.
        let apart: Vec<_> = (0..READINGS.into()).map(|n| ((9 - n) * ERROR_NS, 0)).collect();
        let mut machine = Machine::new(&apart);
        assert_eq!(machine.read(UNKNOWN).0, -2 * ERROR_NS);
        assert_eq!(machine.readings, READINGS);
    }

    /// The uptime of a container may begin at 0, while the clocks of its machine are slewed by minutes.
    #[test]
    fn time_passes_even_if_the_sum_of_the_clocks_is_negative() {
        for uptime_ns in [-HOUR_NS, -MS_NS, 0, HOUR_NS] {
            let [first, next] = [0, MS_NS].map(|passed| instant(uptime_ns + passed));
            assert_eq!(next.since(first), Duration::from_millis(1), "{uptime_ns}");
        }
        assert_eq!([instant(-MS_NS), instant(MS_NS)].map(uptime_us), [0, 1_000]);
    }

    #[test]
    fn time_never_goes_back_on_this_machine() {
        let mut last = now();
        for _ in 0..100_000 {
            let next = now();
            assert!(next >= last, "{next:?} after {last:?}");
            last = next;
        }
    }

    #[test]
    fn call_for_times_after_2038_reads_the_same_clock() {
        let clock = libc::CLOCK_MONOTONIC;
        let readings = [clock_ns(clock), long_clock_ns(clock), clock_ns(clock)];
        assert!(readings.is_sorted() && readings[0] > 0, "{readings:?}");
    }

    #[test]
    fn alarm_rings_in_time_on_a_clock_that_is_slewed() {
        let left = Duration::from_secs(2);
        for percent in 90..=110 {
            let waited = time_to_ring(left).scale(100, percent);
            assert!(waited < left, "at {percent}%: {waited:?}");
        }
    }

    #[test]
    fn alarm_rings_again_each_time_it_is_set() {
        let alarm = Alarm::new().unwrap();
        let rings = |timeout: PollTimeout| {
            let mut fds = [PollFd::new(alarm.as_fd(), PollFlags::POLLIN)];
            poll(&mut fds, timeout).unwrap() == 1
        };
        assert!(!rings(PollTimeout::ZERO));
        for left_ms in [0, 20] {
            let set = now();
            alarm.set(set + Duration::from_millis(left_ms)).unwrap();
            assert!(rings(PollTimeout::NONE));
            // The clock of the alarm may be 10% fast.
            assert!(now().since(set) >= time_to_ring(Duration::from_millis(left_ms)).scale(9, 10));
        }
        alarm.set(now() + Duration::from_secs(3_600)).unwrap();
        assert!(!rings(PollTimeout::ZERO));
    }

    #[test]
    fn threads_that_read_at_the_same_time_agree_how_long_the_machine_has_slept() {
        for _ in 0..200 {
            let (sleep, start) = (Sleep::new(), Barrier::new(4));
            let read_twice = || {
                start.wait();
                [sleep.read(clock_ns).0, sleep.read(clock_ns).0]
            };
            let readings = thread::scope(|scope| {
                let threads = [(); 4].map(|()| scope.spawn(read_twice));
                threads.map(|thread| thread.join().unwrap())
            });
            assert!(
                readings.iter().flatten().all(|slept| *slept == readings[0][0]),
                "{readings:?}"
            );
        }
    }
}
