//! Runs a command only while this node holds a [`Lease`], for example while it leads. Three processes take part:
//!
//! ```text
//! wrapper                 the process that the user has started; forwards signals
//!  └─ guard               renews the lease, starts the command, ends it before the lease ends
//!      └─ the command     with all processes that it starts
//! ```
//!
//! Guard and wrapper watch each other, so that the command ends in time even if one of them is stopped or killed:
//!
//! - If the wrapper is killed, the kernel closes the pipe between the two. The guard notices this, and ends the
//!   command.
//! - Whenever the guard renews the lease, it stores a later deadline in shared memory. If the deadline passes, the
//!   wrapper kills the guard and all processes of the command.
//! - If the command starts a daemon, the daemon becomes a child of the guard or the wrapper, because both are
//!   subreapers (prctl(2)). So they can end the daemon, too.
//! - If both are stopped, a timer lets the guard continue before a signal is due. If the guard is killed, the
//!   [`Lifeline`] lets a stopped wrapper continue.
//! - If both are killed, the [`Lifeline`] kills the command, and the process groups that the wrapper and the command
//!   lead.
//! - Both keep their memory in RAM. So they can end the command even if the disk with the midge program does not
//!   answer.
//! - Both raise their priority if they are allowed to. So a busy command does not keep them from the processor.

mod command;
mod guard;
mod lifeline;
mod priority;
mod silence;
mod throttling;
mod tree;

use std::fmt;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, AtomicU64, Ordering};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::{Pid, getpgid, write};

use crate::child::{Ended, next_ended, pipe};
use crate::logger::complain;
use crate::monotonic::{Alarm, now_and_slept};
use crate::os;

pub(crate) use command::Command;
use lifeline::Lifeline;
use priority::Priority;
pub(crate) use silence::Silence;
pub(crate) use throttling::{default_start_delay, throttled_periods};
use tree::Children;

/// An instant, and for how many nanoseconds the machine had slept by then. [`now_and_slept`] returns both.
pub(crate) type Moment = (Instant, i64);

/// A span of time in which the lease is certainly held.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Certificate {
    until: Instant,
    /// How long before `until` the command gets SIGTERM.
    grace: Duration,
    /// How long the machine had slept before the agent was asked. A later sleep voids the certificate, because clocks
    /// measure sleep inexactly.
    slept_ns: i64,
}

impl Certificate {
    /// The agent has answered that the lease lasts for `span`. This time counts from `asked_at`, when the request was
    /// sent, because the answer may be almost as old as the request.
    pub(crate) fn new((asked_at, slept_ns): Moment, span: Duration, grace: Duration) -> Self {
        Self { until: asked_at + span, grace, slept_ns }
    }

    /// Returns the instant at which this many eighths of the grace are left. If the machine has slept since the
    /// request, the instant is in the past, so the caller acts at once.
    fn instant_with_grace_left(&self, eighths: u32) -> Instant {
        if now_and_slept().1 > self.slept_ns {
            return Instant::ZERO;
        }
        self.until - self.grace.scale(eighths, 8)
    }

    /// If more than the grace is left at `now`, shortens the certificate to the grace. So SIGTERM is due at once.
    fn shorten(&mut self, now: Instant) {
        self.until = self.until.min(now + self.grace);
    }

    /// Ends the certificate, because it was wrong. So SIGKILL is due at once.
    fn end(&mut self, now: Instant) {
        self.until = self.until.min(now);
    }

    /// Whether a command has to get SIGTERM by `now`.
    pub(crate) fn is_ending(&self, now: Instant) -> bool {
        self.sigterm_at() <= now + ALARM_MARGIN
    }

    /// When the command gets SIGTERM if the lease is not renewed.
    fn sigterm_at(&self) -> Instant {
        self.instant_with_grace_left(8)
    }

    /// When the command gets SIGKILL. The last quarter of the grace is a reserve: the guard may be late, and the kernel
    /// needs time to end processes.
    fn sigkill_at(&self) -> Instant {
        self.instant_with_grace_left(2)
    }

    /// When the wrapper kills the guard and all processes of the command.
    fn takeover_at(&self) -> Instant {
        self.instant_with_grace_left(1)
    }
}

/// The answer of the agent about a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Answer {
    /// This node holds the lease, with this fencing token.
    Held(u64, Certificate),
    /// This node does not hold the lease. If it held the lease before, no other node gets the lease until the last
    /// [`Certificate`] ends.
    NotHeld,
    /// This node has lost the lease, and another holder may have it already.
    Lost,
    /// The agent will never grant the lease.
    Refused,
    /// No agent listens at the socket.
    NoAgent,
}

pub(crate) trait Lease {
    /// Sends a request when one is due, and returns the answer if it has come. Never blocks.
    fn poll(&mut self, now: Instant) -> Option<Answer>;

    /// When to call `poll` again, unless `source` is readable earlier.
    fn poll_timeout(&self) -> Instant;

    /// Becomes readable when an answer comes.
    fn source(&self) -> Option<BorrowedFd<'_>>;

    /// The problem that keeps this node from getting the lease, according to the last answer. Empty if another node
    /// holds the lease, because that is no problem.
    fn trouble(&self) -> &str;

    /// Why the last request has no answer; `None` if it has one.
    fn silence(&self) -> Option<Silence>;

    /// The command must not start before this instant, even if this node holds the lease. Call this after
    /// [`Answer::Held`].
    fn earliest_start(&self) -> Instant {
        Instant::ZERO
    }

    /// Checks whether another node certainly holds the lease, while the command ends. Then the last [`Certificate`] was
    /// wrong: for example, the whole machine was paused, and its clocks stood still. Returns the answer, and when to
    /// call this again, unless `source` is readable earlier.
    fn find_successor(&mut self, _: Instant) -> (bool, Instant) {
        (false, Instant::FAR_FUTURE)
    }

    /// The command has waited for its start, and the machine may have been paused meanwhile. Returns `true` if the
    /// command needs another [`Answer::Held`].
    fn confirm_again(&mut self) -> bool {
        false
    }

    /// Gives the lease back. All processes of the command must have ended.
    fn release(&mut self);

    /// A copy of this process has used the lease, and has given it back. Answers to earlier requests no longer count.
    fn forget(&mut self) {}
}

/// How a run of the command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Exited(u8),
    /// A signal killed the command, but not because of the lease.
    Killed(i32),
    Lost(Loss),
}

/// What the signals during a run of the command ask for, if the lease is lost in that run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wish {
    /// No signal has asked for the end. SIGHUP may only reload a configuration, for example.
    None,
    /// The command has got SIGINT. It may have been cleaning up since then, or have cancelled only a part of its work.
    NoRestart,
    /// The wrapper has to end by this signal. It is SIGTERM, or has come while the command was being ended.
    End(i32),
}

/// Why a lease was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Loss {
    NotRenewed,
    AgentEnded,
    /// The agent says that this node no longer holds the lease.
    NotHeld,
}

impl Loss {
    /// All variants, each at the index `loss as usize`.
    const ALL: [Self; 3] = [Self::NotRenewed, Self::AgentEnded, Self::NotHeld];
}

/// What a message adds to "this node no longer leads" or "this node has lost the lock".
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotRenewed => ", because no renewal came in time",
            Self::AgentEnded => ", because its agent has ended",
            Self::NotHeld => "",
        })
    }
}

/// Waits until a source is readable, `next` has come, or the [`Alarm`] rings. The wait may end a little after `next`,
/// but the alarm rings before `deadline`.
///
/// The alarm may ring long before `deadline`. So the caller reads the clock, and waits again if more than
/// [`ALARM_MARGIN`] is left.
pub(crate) fn wait(
    alarm: &Alarm,
    deadline: Instant,
    next: Instant,
    sources: [Option<BorrowedFd<'_>>; 3],
) {
    let now = os::now();
    // This cannot fail: timerfd_settime(2) only refuses an instant that is too far away.
    let _ = alarm.set(deadline.min(now + HOUR));
    let watched = sources.map(|source| source.unwrap_or_else(|| alarm.as_fd()));
    let [first, second, third] = watched.map(|fd| PollFd::new(fd, PollFlags::POLLIN));
    let mut fds = [first, second, third, PollFd::new(alarm.as_fd(), PollFlags::POLLIN)];
    let left_ms = next.since(now).as_millis() + 1;
    // An error does not matter, because the caller checks everything after each wait.
    let _ = poll(&mut fds, PollTimeout::from(u16::try_from(left_ms).unwrap_or(u16::MAX)));
}

/// The longest time for which [`wait`] sets the alarm; callers then wait again.
const HOUR: Duration = Duration::from_secs(3_600);

/// If work is due within this time, callers begin it at once, and do not set the alarm again.
pub(crate) const ALARM_MARGIN: Duration = Duration::from_millis(1);

#[derive(Debug)]
pub(crate) struct Signals(SignalFd);

impl Signals {
    /// Blocks all signals, so that [`next`](Self::next) can read them. Only the signals of a shell's job control, such
    /// as SIGTSTP, stay unblocked: they stop and continue this process together with the command.
    ///
    /// # Errors
    /// No file descriptor or memory is left.
    pub(crate) fn new() -> Result<Self, Errno> {
        let mut signals = SigSet::all();
        for signal in [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU, Signal::SIGCONT] {
            signals.remove(signal);
        }
        signals.thread_block()?;
        // A process inherits ignored signals. If it ignored SIGCHLD, the kernel would drop the exit status of its
        // children.
        os::reset_signal(libc::SIGCHLD);
        SignalFd::with_flags(&signals, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC).map(Self)
    }

    pub(crate) fn next(&self) -> Option<Received> {
        let info = self.0.read_signal().ok()??;
        let signal = info.ssi_signo as i32;
        // A terminal sends these signals to the whole process group. Other signals of the kernel, such as SIGHUP, may
        // reach only this process.
        let is_of_terminal = [libc::SIGINT, libc::SIGQUIT, libc::SIGWINCH].contains(&signal);
        let is_for_group = info.ssi_code == libc::SI_KERNEL && is_of_terminal;
        Some(Received { signal, sender: Pid::from_raw(info.ssi_pid as i32), is_for_group })
    }
}

/// The signals that ask a program to end.
const ENDING_SIGNALS: [i32; 5] =
    [libc::SIGHUP, libc::SIGINT, libc::SIGQUIT, libc::SIGALRM, libc::SIGTERM];

#[derive(Clone, Copy, Debug)]
pub(crate) struct Received {
    pub(crate) signal: i32,
    /// The process that has sent the signal; 0 for the kernel, and for a process outside this PID namespace.
    sender: Pid,
    /// The terminal has sent the signal to the whole process group.
    is_for_group: bool,
}

impl Received {
    /// Whether this signal tells this process to end. The answer is no if the process ignores the signal, for example
    /// SIGHUP under nohup(1).
    pub(crate) fn ends_programs(self) -> bool {
        ENDING_SIGNALS.contains(&self.signal) && os::signal_action(self.signal)[0] != libc::SIG_IGN
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Shared memory in which the guard reports to the wrapper. A pipe could fill up while the wrapper is stopped.
#[derive(Debug, Default)]
struct Shared {
    /// [`Certificate::takeover_at`], in microseconds.
    takeover_at: AtomicU64,
    /// When the certificate ends, in microseconds.
    until: AtomicU64,
    /// When the processes of the command had ended, or first got SIGKILL, in microseconds; `u64::MAX` until then.
    ended_at: AtomicU64,
    /// The process id of the command; -1 until the guard has started it.
    command: AtomicI32,
    /// The command has started. It does not start if too little of the lease is left by then.
    has_started: AtomicBool,
    /// The guard has begun to end the command and its processes.
    is_ending: AtomicBool,
    /// The command exited by itself, and left processes that the guard had to end.
    has_leftovers: AtomicBool,
    /// How the command itself ended; 0 until then.
    outcome: AtomicU32,
}

impl Shared {
    /// `outcome` is one of these three numbers plus a byte: the exit status, the signal, or the index of the [`Loss`].
    const EXITED: u32 = 1 << 8;
    const KILLED: u32 = 2 << 8;
    const LOST: u32 = 3 << 8;

    /// Allocates shared memory, which is never freed.
    fn new() -> Result<&'static Self, Errno> {
        let protection = libc::PROT_READ | libc::PROT_WRITE;
        let flags = libc::MAP_SHARED | libc::MAP_ANONYMOUS;
        let bytes = size_of::<Self>();
        // SAFETY: the kernel chooses the address of the new mapping, so no memory in use is touched. The mapping is
        // aligned to a page and stays until the process ends. It is all zero, which is a valid `Shared`.
        unsafe {
            let place = libc::mmap(core::ptr::null_mut(), bytes, protection, flags, -1, 0);
            if place == libc::MAP_FAILED { Err(Errno::last()) } else { Ok(&*place.cast()) }
        }
    }

    fn clear(&self) {
        self.ended_at.store(u64::MAX, Ordering::Relaxed);
        self.command.store(-1, Ordering::Relaxed);
        self.has_started.store(false, Ordering::Relaxed);
        self.is_ending.store(false, Ordering::Relaxed);
        self.has_leftovers.store(false, Ordering::Relaxed);
        self.outcome.store(0, Ordering::Relaxed);
    }

    fn set_certificate(&self, certificate: &Certificate) {
        self.takeover_at.store(certificate.takeover_at().as_micros(), Ordering::Relaxed);
        self.until.store(certificate.until.as_micros(), Ordering::Relaxed);
    }

    /// All processes of the command have ended, or have got SIGKILL.
    fn note_end(&self) {
        self.ended_at.fetch_min(os::now().as_micros(), Ordering::Relaxed);
    }

    fn set_outcome(&self, outcome: Outcome) {
        let number = match outcome {
            Outcome::Exited(status) => Self::EXITED | u32::from(status),
            Outcome::Killed(signal) => Self::KILLED | signal as u32,
            Outcome::Lost(loss) => Self::LOST | loss as u32,
        };
        self.outcome.store(number, Ordering::Release);
    }

    fn outcome(&self) -> Option<Outcome> {
        let number = self.outcome.load(Ordering::Acquire);
        match number & !0xff {
            Self::EXITED => Some(Outcome::Exited(number as u8)),
            Self::KILLED => Some(Outcome::Killed((number & 0xff) as i32)),
            Self::LOST => Loss::ALL.get((number & 0xff) as usize).map(|loss| Outcome::Lost(*loss)),
            _ => None,
        }
    }
}

/// The process that the user has started. It can run a command several times.
#[derive(Debug)]
pub(crate) struct Wrapper {
    pub(crate) signals: Signals,
    pub(crate) alarm: Alarm,
    shared: &'static Shared,
    /// The priority for the command; `None` = that of this process.
    priority: Option<Priority>,
}

impl Wrapper {
    /// Prepares this process, which must have only one thread.
    ///
    /// # Errors
    /// No memory or descriptor is left, or `/proc` does not list the children of this process.
    pub(crate) fn new() -> Result<Self, Errno> {
        // If this fails, the user learns of it at once, and not only when this node gets the lease.
        Children::open()?;
        tree::become_subreaper();
        let (signals, alarm, shared) = (Signals::new()?, Alarm::new()?, Shared::new()?);
        os::lock_memory();
        Ok(Self { signals, alarm, shared, priority: Priority::raise() })
    }

    /// Whether the last [`run`](Self::run) has started its command.
    pub(crate) fn has_started(&self) -> bool {
        self.shared.has_started.load(Ordering::Relaxed)
    }

    /// For how long the command of the last [`run`](Self::run) may have gone on after its last certificate.
    pub(crate) fn overrun(&self) -> Duration {
        let read = |at: &AtomicU64| Instant::from_micros(at.load(Ordering::Relaxed));
        if self.has_started() {
            read(&self.shared.ended_at).since(read(&self.shared.until))
        } else {
            Duration::ZERO
        }
    }

    /// Runs the command while the lease is held, and returns when all processes of the command have ended.
    ///
    /// # Errors
    /// No memory, process or descriptor is left, or the command would be in another PID namespace than this process.
    pub(crate) fn run(
        &self,
        command: &Command<'_>,
        lease: &mut dyn Lease,
        held: (u64, Certificate),
    ) -> Result<(Outcome, Wish), Errno> {
        self.shared.clear();
        // This process may already have children, and must not kill them. A shell may have started them before it
        // executed midge. Or midge is the first process of a container, which gets all orphans.
        let children = Children::open()?;
        self.shared.set_certificate(&held.1);
        let (signal_pipe, to_guard) = pipe()?;
        // An empty pipe must not block the guard, and a full one must not block the wrapper.
        for end in [&signal_pipe, &to_guard] {
            // SAFETY: all arguments of this system call are numbers.
            unsafe {
                libc::syscall(libc::SYS_fcntl, end.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK)
            };
        }
        let (lifeline, of_guard) = Lifeline::new()?;
        // SAFETY: this process has one thread, and the copy exits in `guard::run`.
        let guard = Pid::from_raw(unsafe { os::fork(libc::SIGCHLD)? });
        if guard.as_raw() == 0 {
            drop(to_guard);
            guard::run((command, self.priority), lease, held, signal_pipe, &lifeline, self.shared);
        }
        drop((signal_pipe, of_guard));
        let ended = self.supervise(guard, &to_guard, lease, children)?;
        lease.forget();
        if self.shared.has_leftovers.load(Ordering::Relaxed) {
            complain(format_args!(
                "{command}: ended, but processes that it started still ran, and were ended, too. The command has to \
                 stay in the foreground"
            ));
        }
        Ok(ended)
    }

    /// Forwards signals until the guard has ended. If the guard is late or has failed, kills it and all processes of
    /// the command.
    fn supervise(
        &self,
        guard: Pid,
        to_guard: &OwnedFd,
        lease: &mut dyn Lease,
        mut children: Children,
    ) -> Result<(Outcome, Wish), Errno> {
        let (mut wish, mut guard_reads) = (Wish::None, true);
        loop {
            while let Some(received) = self.signals.next() {
                let Received { signal, sender, is_for_group } = received;
                let command = Pid::from_raw(self.shared.command.load(Ordering::Relaxed));
                // If the command is a script that calls `kill 0`, the signal reaches the whole process group. It is not
                // meant for the wrapper.
                if sender == command {
                    continue;
                }
                if received.ends_programs() {
                    if signal == libc::SIGTERM || self.shared.is_ending.load(Ordering::Relaxed) {
                        wish = Wish::End(signal);
                    } else if signal == libc::SIGINT && wish == Wish::None {
                        wish = Wish::NoRestart;
                    }
                }
                // A signal of the terminal has also reached the command, unless the command has left the process group,
                // as timeout(1) does.
                let has_command_got_it = is_for_group && getpgid(Some(command)) == getpgid(None);
                if guard_reads && signal != libc::SIGCHLD && !has_command_got_it {
                    // If the pipe is full, the guard is late and will be killed. If the guard has ended, the write
                    // causes a SIGPIPE in this process. To forward that signal would only cause another SIGPIPE.
                    guard_reads = write(to_guard, &[signal as u8]) != Err(Errno::EPIPE);
                }
            }
            let mut guard_ended = None;
            while let Some((pid, ended)) = next_ended() {
                children.reap(pid);
                if pid == guard {
                    guard_ended = Some(ended);
                }
            }
            let takeover_at = self.shared.takeover_at.load(Ordering::Relaxed);
            let takeover_at = Instant::from_micros(takeover_at);
            let is_late = takeover_at <= os::now() + ALARM_MARGIN;
            if let Some(Ended { by_signal: false, number: 0 }) = guard_ended {
                // The guard has ended all processes of the command. There is no outcome after `unshare --pid` without
                // `--fork`: the guard is then in another PID namespace, cannot see its parent, and exits at once.
                let outcome = self.shared.outcome().ok_or(Errno::ENOENT)?;
                return Ok((outcome, wish));
            }
            if guard_ended.is_some() || is_late {
                children.kill();
                self.shared.note_end();
                children.kill_and_wait(&self.alarm);
                lease.release();
                if let Some(Ended { by_signal: true, number }) = guard_ended {
                    complain(format_args!(
                        "signal {number} has killed the process lease-guard: ended all processes of the command"
                    ));
                }
                let of_guard = guard_ended.map_or(Outcome::Lost(Loss::NotRenewed), Outcome::from);
                return Ok((self.shared.outcome().unwrap_or(of_guard), wish));
            }
            wait(
                &self.alarm,
                takeover_at,
                Instant::FAR_FUTURE,
                [Some(self.signals.as_fd()), None, None],
            );
        }
    }
}

impl From<Ended> for Outcome {
    fn from(ended: Ended) -> Self {
        if ended.by_signal { Self::Killed(ended.number) } else { Self::Exited(ended.number as u8) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The clock may have missed a part of the sleep. So the lease may be over, although the clock says that an hour is
    /// left.
    #[test]
    fn command_has_to_end_at_once_if_the_machine_has_slept_since_the_request() {
        let (asked_at, slept_ns) = now_and_slept();
        let deadlines = |slept_ns| {
            let (span, grace) = (HOUR, HOUR.scale(1, 2));
            let certificate = Certificate::new((asked_at, slept_ns), span, grace);
            [certificate.sigterm_at(), certificate.sigkill_at(), certificate.takeover_at()]
        };
        let awake = deadlines(slept_ns);
        assert!(awake.iter().all(|at| *at > asked_at), "{awake:?} after {asked_at:?}");
        // At this request, the machine had slept for a second less than now.
        assert_eq!(deadlines(slept_ns - 1_000_000_000), [Instant::ZERO; 3]);
    }
}
