//! The clock by which the agent counts time, and an alarm for work that must not be late. The clock shows this sum:
//!
//! ```text
//! CLOCK_MONOTONIC_RAW + (CLOCK_BOOTTIME - CLOCK_MONOTONIC)
//! ```
//!
//! - `CLOCK_MONOTONIC_RAW` is the time for which the machine has been awake. Time services never change this clock.
//! - `CLOCK_BOOTTIME - CLOCK_MONOTONIC` is the time for which the machine has slept. Time services slew these two
//!   clocks by up to 10% (adjtimex(2)), but both alike. Linux changes the difference only when the machine resumes
//!   (`__timekeeping_inject_sleeptime` in `kernel/time/timekeeping.c`).
//!
//! The same function adds the sleep to `CLOCK_REALTIME_COARSE`, which is much cheaper to read. So the sleep is measured
//! only if that clock has changed, which it also does at each tick of the kernel.

use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicI64, Ordering};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SigEvent, SigevNotify, Signal};
use nix::sys::time::{TimeSpec, TimeValLike};
use nix::sys::timerfd::{self, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::time::{ClockId, clock_gettime};

/// No machine sleeps for less time than this.
const LEAST_SLEEP_NS: i64 = 1_000_000;

/// The value of [`now`] when the machine started, in microseconds: about 36 years. In a time namespace, the sum of the
/// clocks may be negative (time_namespaces(7)).
const START_US: i64 = 1 << 50;

/// All threads use this measurement.
static SLEEP: Sleep = Sleep::new();

/// The time on this clock, sleep included. Only the difference between two times has a meaning.
#[must_use]
pub fn now() -> Instant {
    now_and_slept().0
}

/// The time of [`now`], and for how long the machine has slept, in nanoseconds. Only the growth of the second number
/// has a meaning.
///
/// Linux may measure a sleep with an error of about a second. So no lease may depend on a span that contains a sleep.
pub(crate) fn now_and_slept() -> (Instant, i64) {
    let awake = clock_ns(ClockId::CLOCK_MONOTONIC_RAW);
    let slept = SLEEP.read(clock_ns);
    (Instant::from_micros((START_US + (awake + slept) / 1_000).cast_unsigned()), slept)
}

/// How many microseconds after the start of the machine this time is. 0 if it is earlier.
#[must_use]
pub const fn uptime_us(at: Instant) -> u64 {
    at.as_micros().saturating_sub(START_US as u64)
}

/// Reads a clock of the system, in nanoseconds; 0 if the system cannot tell the time.
#[inline]
pub(crate) fn clock_ns(clock: ClockId) -> i64 {
    match clock_gettime(clock) {
        Ok(time) if size_of::<libc::c_long>() == 8 || time.tv_sec() >= 0 => time.num_nanoseconds(),
        _ => clock_ns_after_2038(clock),
    }
}

/// From January 2038 on, the seconds of the C library's call do not fit into 32 bits.
fn clock_ns_after_2038(clock: ClockId) -> i64 {
    let mut time = [0_i64; 2];
    if size_of::<libc::c_long>() == 4 {
        // The crate `libc` has no name for this call, but its distance to this one is the same on all processors.
        let clock_gettime64 = libc::SYS_pidfd_send_signal - 21;
        // SAFETY: the system writes the seconds and the nanoseconds, with 64 bits each.
        unsafe { libc::syscall(clock_gettime64, clock.as_raw(), time.as_mut_ptr()) };
    }
    time[0] * 1_000_000_000 + time[1]
}

/// The last measurement of how long the machine has slept.
#[derive(Debug)]
struct Sleep {
    slept_ns: AtomicI64,
    /// `CLOCK_REALTIME_COARSE` before that measurement.
    tick_ns: AtomicI64,
}

impl Sleep {
    const fn new() -> Self {
        Self { slept_ns: AtomicI64::new(i64::MIN), tick_ns: AtomicI64::new(0) }
    }

    /// Time passes between the readings of two clocks, so their order decides whether the difference is too small or
    /// too great. The result changes only if the lower bound shows a sleep, and then becomes the upper bound. So a
    /// thread that is interrupted between two readings never sees a sleep that was none.
    fn read(&self, clock_ns: impl Fn(ClockId) -> i64) -> i64 {
        let tick = clock_ns(ClockId::CLOCK_REALTIME_COARSE);
        if tick == 0 || tick != self.tick_ns.load(Ordering::Acquire) {
            let noted = self.slept_ns.load(Ordering::Relaxed);
            let at_least = clock_ns(ClockId::CLOCK_BOOTTIME) - clock_ns(ClockId::CLOCK_MONOTONIC);
            if at_least > noted + LEAST_SLEEP_NS {
                let at_most = || {
                    let awake = clock_ns(ClockId::CLOCK_MONOTONIC);
                    clock_ns(ClockId::CLOCK_BOOTTIME) - awake
                };
                let (slept, order) = (at_most().min(at_most()), Ordering::Relaxed);
                // If another thread has measured the same sleep, its value stays.
                let _ = self.slept_ns.compare_exchange(noted, slept, order, order);
            }
            self.tick_ns.store(tick, Ordering::Release);
        }
        self.slept_ns.load(Ordering::Relaxed)
    }
}

/// Rings before a deadline on the clock of [`now`]. A timeout of poll(2) may come too late, because its clock may be 10%
/// slow, and stops while the machine sleeps.
#[derive(Debug)]
pub(crate) struct Alarm(TimerFd);

impl Alarm {
    /// An alarm that is not set. It becomes readable when it rings, and stays so until it is set again.
    pub(crate) fn new() -> Result<Self, Errno> {
        let flags = TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC;
        TimerFd::new(timerfd::ClockId::CLOCK_BOOTTIME, flags).map(Self)
    }

    /// The alarm rings when 4/5 of the time until the deadline are over, or after an hour. The caller then reads
    /// [`now`], and sets the alarm again if much time is left.
    pub(crate) fn set(&self, deadline: Instant) {
        // This fails only for a time that is out of range.
        let _ = self.0.set(Expiration::OneShot(time_to_ring(deadline)), TimerSetTimeFlags::empty());
    }
}

impl AsFd for Alarm {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Like an [`Alarm`], but lets this process continue if SIGSTOP has stopped it. It lasts as long as the process. The
/// timers of the C library would link its threads.
pub(crate) struct Waker(libc::c_int);

impl Waker {
    pub(crate) fn new() -> Result<Self, Errno> {
        let signal = SigevNotify::SigevSignal { signal: Signal::SIGCONT, si_value: 0 };
        let (mut event, mut id) = (SigEvent::new(signal), 0);
        // SAFETY: the kernel reads the event, and writes the id.
        Errno::result(unsafe {
            libc::syscall(
                libc::SYS_timer_create,
                libc::CLOCK_BOOTTIME,
                event.as_mut_ptr(),
                &raw mut id,
            )
        })?;
        Ok(Self(id))
    }

    pub(crate) fn set(&self, deadline: Instant) {
        let wait = time_to_ring(deadline);
        let once: [libc::c_long; 4] = [0, 0, wait.tv_sec() as _, wait.tv_nsec() as _];
        // SAFETY: the kernel reads an interval and a time, each as seconds and nanoseconds.
        unsafe { libc::syscall(libc::SYS_timer_settime, self.0, 0, &raw const once, 0_usize) };
    }
}

fn time_to_ring(deadline: Instant) -> TimeSpec {
    let wait = deadline.since(now()).min(Duration::from_secs(3_600)).scale(4, 5);
    // Zero would stop the timer.
    TimeSpec::microseconds(wait.as_micros().max(1).cast_signed())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

    use super::*;

    const HOUR_NS: i64 = 3_600_000_000_000;

    /// Something happens once, before the call of this number: the reader is interrupted, or the machine sleeps. Returns
    /// by how much the sleep has grown between a reading before and one after.
    fn growth(call: i64, awake_ns: i64, asleep_ns: i64) -> i64 {
        let (sleep, calls) = (Sleep::new(), Cell::new(0));
        let clocks = |clock| {
            let at = calls.replace(calls.get() + 1);
            let asleep_ns = if clock == ClockId::CLOCK_MONOTONIC { 0 } else { asleep_ns };
            HOUR_NS + 20 * at + if at >= call { awake_ns + asleep_ns } else { 0 }
        };
        let before = sleep.read(clocks);
        (0..20).map(|_| sleep.read(clocks)).last().unwrap() - before
    }

    #[test]
    fn interrupted_reader_sees_no_sleep() {
        for call in 0..20 {
            assert_eq!(growth(call, HOUR_NS, 0), 0, "before call {call}");
        }
    }

    #[test]
    fn sleep_between_any_two_calls_is_measured() {
        // The first reading takes seven calls.
        for call in 7..20 {
            assert_eq!(growth(call, 0, HOUR_NS), HOUR_NS, "before call {call}");
        }
    }

    #[test]
    fn threads_agree_on_the_sleep_and_their_time_never_goes_back() {
        let read = || {
            let readings: Vec<_> = (0..50_000).map(|_| now_and_slept()).collect();
            assert!(readings.is_sorted_by_key(|reading| reading.0));
            [readings[0].1, readings[49_999].1]
        };
        let slept = [(); 4].map(|()| std::thread::spawn(read)).map(|it| it.join().unwrap());
        assert_eq!(slept, [[slept[0][0]; 2]; 4]);
    }

    #[test]
    #[cfg(target_pointer_width = "32")]
    fn call_for_times_after_2038_reads_the_same_clock() {
        let clock = ClockId::CLOCK_MONOTONIC;
        let readings = [clock_ns(clock), clock_ns_after_2038(clock), clock_ns(clock)];
        assert!(readings.is_sorted() && readings[0] > 0, "{readings:?}");
    }

    #[test]
    fn alarm_rings_again_each_time_it_is_set() {
        let alarm = Alarm::new().unwrap();
        let rings = |timeout: PollTimeout| {
            poll(&mut [PollFd::new(alarm.as_fd(), PollFlags::POLLIN)], timeout).unwrap() == 1
        };
        assert!(!rings(PollTimeout::ZERO));
        for left_ms in [0, 20] {
            alarm.set(now() + Duration::from_millis(left_ms));
            assert!(rings(PollTimeout::NONE));
        }
        alarm.set(Instant::FAR_FUTURE);
        assert!(!rings(PollTimeout::ZERO));
    }
}
