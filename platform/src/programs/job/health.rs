//! The health check of a job. Each check runs below a short-lived copy of the wrapper, the *checker*, which reports
//! through a pipe. So no check can delay the wrapper or the guard, and its processes are never taken for the job's.

use core::fmt::{self, Write as _};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sys::prctl::{set_child_subreaper, set_pdeathsig};
use nix::sys::signal::Signal;
use nix::sys::stat::Mode;
use nix::unistd::{dup2_stderr, pipe2, read, write};

use super::Signals;
use super::priority::Priority;
use super::tree::Children;
use crate::programs::child::{Limits, Program, Task, next_ended, reap};
use crate::sys::logger::complain;
use crate::sys::monotonic::Alarm;
use crate::sys::os::{self, Reason};
use crate::sys::poll::{Events, Interest, Poll, Token};

/// A check that prints more has failed.
const OUTPUT_BYTES: usize = 64 * 1024;

/// After a failed check of the job itself, the job does not start for this long, so that another node can take over. The
/// leadership moves at most once in this time.
const REST: Duration = Duration::from_secs(10);

/// The checker writes this, or why the check has failed.
const PASSED: &str = "\n";

const VERDICT_BYTES: usize = 96;

/// The options `--health-...`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Check {
    pub(crate) program: Program<'static>,
    /// From the start of one check to that of the next.
    pub(crate) interval: Duration,
    pub(crate) timeout: Duration,
    /// The check tests the job itself, so it runs only beside the job. It may fail this long until it first passes.
    pub(crate) start_period: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// The first check has not ended.
    Unknown,
    Healthy,
    Sick,
}

#[derive(Debug)]
pub(crate) struct Health {
    check: Option<Check>,
    /// The priority for the check; `None` = that of this process.
    priority: Option<Priority>,
    state: State,
    /// The pipe from the checker. It ends when all processes of the check have ended, so checks cannot pile up.
    checker: Option<OwnedFd>,
    next: Instant,
    /// A failure does not count before this instant.
    starting_until: Instant,
    /// The job must not start, although no check runs, until this instant.
    resting_until: Instant,
}

impl Health {
    /// Without a check, the job is always healthy.
    pub(super) fn new(check: Option<Check>, priority: Option<Priority>) -> Self {
        let is_due = check.is_some_and(|check| check.start_period.is_none());
        Self {
            check,
            priority,
            state: if is_due { State::Unknown } else { State::Healthy },
            checker: None,
            next: if is_due { Instant::ZERO } else { Instant::FAR_FUTURE },
            starting_until: Instant::ZERO,
            resting_until: Instant::FAR_FUTURE,
        }
    }

    pub(super) fn handle_job_start(&mut self, now: Instant) {
        if let Some(Check { start_period: Some(period), interval, .. }) = self.check {
            (self.next, self.starting_until) = (now + interval, now + period);
        }
    }

    pub(super) fn handle_job_end(&mut self, now: Instant) {
        if let Some(Check { start_period: Some(_), .. }) = self.check {
            (self.checker, self.next) = (None, Instant::FAR_FUTURE);
            if self.state == State::Sick {
                self.resting_until = now + REST;
            }
        }
    }

    /// Reads the result of a check, and starts the next one when it is due. Never blocks.
    pub(crate) fn poll(&mut self, now: Instant) -> State {
        let mut space = [0; VERDICT_BYTES];
        // A checker that a signal has ended has written nothing. That changes nothing.
        match self.checker.as_ref().map(|checker| read(checker, &mut space)) {
            Some(Ok(0)) => self.checker = None,
            Some(Ok(len)) => match str::from_utf8(&space[..len]).unwrap_or_default() {
                PASSED => self.pass(),
                why => self.fail(now, &why),
            },
            _ => {}
        }
        if now >= self.resting_until {
            (self.state, self.resting_until) = (State::Healthy, Instant::FAR_FUTURE);
        }
        if let Some(check) = self.check
            && self.checker.is_none()
            && now >= self.next
        {
            self.next = now + check.interval;
            match check.start(self.priority) {
                Ok(checker) => self.checker = Some(checker),
                Err(error) => self.fail(now, &cannot_start(error)),
            }
        }
        self.state
    }

    /// When to call [`poll`](Self::poll) again, unless [`source`](Self::source) is readable earlier.
    pub(crate) fn poll_timeout(&self) -> Instant {
        if self.checker.is_some() { Instant::FAR_FUTURE } else { self.next.min(self.resting_until) }
    }

    pub(crate) fn source(&self) -> Option<BorrowedFd<'_>> {
        self.checker.as_ref().map(AsFd::as_fd)
    }

    fn pass(&mut self) {
        if self.state == State::Sick {
            complain(format_args!("the health check passes again"));
        }
        (self.state, self.starting_until) = (State::Healthy, Instant::ZERO);
    }

    fn fail(&mut self, now: Instant, why: &dyn fmt::Display) {
        let advice = match self.state {
            State::Sick => return,
            _ if now < self.starting_until => return,
            State::Healthy => "",
            State::Unknown => {
                ". The command starts only when it passes; if it checks the command itself, add --health-start-period"
            }
        };
        self.state = State::Sick;
        complain(format_args!("the health check fails: {why}{advice}"));
    }
}

fn cannot_start(error: Errno) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "it cannot start: {}", Reason(error)))
}

impl Check {
    /// Starts a checker, and returns the pipe from it.
    fn start(&self, priority: Option<Priority>) -> Result<OwnedFd, Errno> {
        let (from_checker, to_wrapper) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
        // SAFETY: this process has one thread, and the copy exits below.
        if unsafe { os::fork() }?.is_some() {
            return Ok(from_checker);
        }
        // The agent has to notice when the wrapper closes a connection.
        // SAFETY: this process uses none of these descriptors again, and never returns to their owners.
        unsafe { os::close_files(3, &[to_wrapper.as_raw_fd()]) };
        if let Some(priority) = priority {
            priority.set();
        }
        let report = |verdict: &dyn fmt::Display| {
            let mut text = heapless::String::<VERDICT_BYTES>::new();
            // Each verdict fits. The wrapper may no longer want it.
            let _ = write!(text, "{verdict}");
            let _ = write(&to_wrapper, text.as_bytes());
        };
        if let Err(error) = self.run(&report) {
            report(&cannot_start(error));
        }
        os::exit(0)
    }

    /// Runs in the checker. Returns when all processes of the check have ended.
    fn run(&self, report: &dyn Fn(&dyn fmt::Display)) -> Result<(), Errno> {
        let (signals, mut poll, alarm) = (Signals::new()?, Poll::new()?, Alarm::new()?);
        poll.add(&signals, Token(0), Interest::Read)?;
        set_child_subreaper(true)?;
        // If the wrapper ends, the checker still has to end the processes of the check.
        set_pdeathsig(Signal::SIGUSR1)?;
        let mut children = Children::open()?;
        // A failing check would write the same line again and again.
        dup2_stderr(open(c"/dev/null", OFlag::O_WRONLY | OFlag::O_CLOEXEC, Mode::empty())?)?;
        let (mut task, mut events, mut space) = (Task::default(), Events::new(), [0; 4_096]);
        let limits = Limits { time: self.timeout, output_bytes: OUTPUT_BYTES };
        task.start(&self.program, limits, os::now(), &poll, Token(1))?;
        'check: loop {
            // An error does not matter: everything is checked after each wait.
            let _ = poll.wait(&mut events, Some(task.poll_timeout().since(os::now())));
            while let Some(received) = signals.next() {
                if received.signal == Signal::SIGUSR1 as i32 {
                    break 'check;
                }
            }
            let now = os::now();
            task.handle_output(now, &mut space);
            while let Some((pid, ended)) = next_ended() {
                let outcome = task.handle_end(now, pid, ended, &mut space);
                reap(pid);
                if let Some(outcome) = outcome {
                    report(if outcome.what.is_empty() { &PASSED } else { &outcome });
                    break 'check;
                }
            }
            if now >= task.poll_timeout() {
                report(&"it took too long; see --health-timeout");
                break;
            }
        }
        drop(task);
        children.kill_and_wait(&alarm);
        Ok(())
    }
}
