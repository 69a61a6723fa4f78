//! A running program. If it exceeds its limit of time or output, its whole process group gets SIGTERM, and a
//! second later SIGKILL.

use core::fmt;
use std::os::fd::OwnedFd;

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, read};

use super::watcher::Watcher;
use super::{Ended, NOT_EXECUTABLE, NOT_FOUND, Prepared, Program, prepare};
use crate::sys::poll::{Interest, Poll, Token};

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) time: Duration,
    pub(crate) output_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The error; empty if the program succeeded.
    pub(crate) what: &'static str,
    /// The exit status or signal, which is shown after `what`. Less than 0 if there is none.
    pub(crate) number: i32,
    /// The length of the output in bytes.
    pub(crate) written: usize,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.what)?;
        if self.number < 0 { Ok(()) } else { write!(f, " {}", self.number) }
    }
}

#[derive(Debug)]
struct Running {
    pid: Pid,
    output: OwnedFd,
    limits: Limits,
    watcher: Watcher,
    written: usize,
    /// Why the program got SIGTERM; `None` if it did not.
    cause: Option<&'static str>,
    /// When the program gets the next signal.
    due: Instant,
}

/// At most one running program.
#[derive(Debug, Default)]
pub(crate) struct Task(Option<Running>);

impl Task {
    pub(crate) fn is_busy(&self) -> bool {
        self.0.is_some()
    }

    /// Starts a program. Call this only if none is running. `poll` reports output of the program with this `token`.
    ///
    /// # Errors
    /// The system has no memory, process or descriptor for it.
    pub(crate) fn start(
        &mut self,
        program: &Program<'_>,
        limits: Limits,
        now: Instant,
        poll: &Poll,
        token: Token,
    ) -> Result<(), Errno> {
        let Prepared { pid, output, start } = prepare(program)?;
        let watcher = Watcher::start(pid, start)?;
        // If this fails, the output is read when the program ends.
        let _ = poll.add(&output, token, Interest::Read);
        let due = now + limits.time;
        self.0 = Some(Running { pid, output, limits, watcher, written: 0, cause: None, due });
        Ok(())
    }

    /// Reads the output into `space`. When `space` is full, the next bytes overwrite it from its beginning.
    pub(crate) fn handle_output(&mut self, now: Instant, space: &mut [u8]) {
        let Some(running) = &mut self.0 else { return };
        loop {
            let left = running.limits.output_bytes - running.written;
            let start = running.written % space.len();
            let end = space.len().min(start + left);
            // The first byte beyond the limit must not overwrite the output.
            let (mut beyond, is_at_limit) = ([0], left == 0);
            let place = if is_at_limit { &mut beyond } else { &mut space[start..end] };
            match read(&running.output, place) {
                Ok(0) | Err(_) => return,
                Ok(_) if is_at_limit => break,
                Ok(n) => running.written += n,
            }
        }
        self.end(now, "it wrote too much");
    }

    /// When [`handle_timeout`](Self::handle_timeout) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        self.0.as_ref().map_or(Instant::FAR_FUTURE, |running| running.due)
    }

    /// Sends the signal that is due, if any.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        let Some(running) = &mut self.0 else { return };
        if running.due > now {
            return;
        }
        if running.cause.is_some() {
            running.due = Instant::FAR_FUTURE;
            signal(running.pid, Signal::SIGKILL);
        } else {
            self.end(now, "it took too long");
        }
    }

    /// Lets the program run until this instant at most. Then it gets SIGTERM.
    pub(crate) fn limit(&mut self, until: Instant) {
        if let Some(running) = &mut self.0
            && running.cause.is_none()
            && until < running.due
        {
            running.due = until;
        }
    }

    /// Whether a program is running and has not got SIGKILL.
    pub(crate) fn may_still_run(&self) -> bool {
        self.poll_timeout() != Instant::FAR_FUTURE
    }

    /// Sends SIGTERM to the program. `cause` becomes the error in its [`Outcome`]; if it is empty, the program counts
    /// as successful.
    pub(crate) fn end(&mut self, now: Instant, cause: &'static str) {
        if let Some(running) = &mut self.0
            && running.cause.is_none()
        {
            running.cause = Some(cause);
            running.due = now + GRACE;
            signal(running.pid, Signal::SIGTERM);
        }
    }

    /// Handles the end of the child process `pid`, which is not reaped yet. Returns `None` if `pid` is not the program
    /// of this task. `space` gets the rest of the output. If the agent has sent SIGTERM to the program, the rest of its
    /// process group gets SIGKILL.
    pub(crate) fn handle_end(
        &mut self,
        now: Instant,
        pid: Pid,
        ended: Ended,
        space: &mut [u8],
    ) -> Option<Outcome> {
        self.0.as_ref().filter(|running| running.pid == pid)?;
        self.handle_output(now, space);
        let Running { cause, written, watcher, .. } = self.0.take()?;
        drop(watcher);
        let (what, number) = match (cause, ended.by_signal, ended.number) {
            (Some(what), ..) => {
                signal(pid, Signal::SIGKILL);
                (what, -1)
            }
            (_, true, number) => ("killed by signal", number),
            (_, _, 0) => ("", -1),
            (_, _, number) => {
                explain_exit(number).map_or(("exit status", number), |what| (what, -1))
            }
        };
        Some(Outcome { what, number, written })
    }
}

/// Why a program could not be executed, by its exit status.
pub(crate) fn explain_exit(status: i32) -> Option<&'static str> {
    match status {
        NOT_FOUND => Some("there is no such program; check its path"),
        NOT_EXECUTABLE => Some("it cannot be executed; check its mode and its architecture"),
        _ => None,
    }
}

/// Kills the program if it still runs when the agent ends.
impl Drop for Task {
    fn drop(&mut self) {
        if let Some(running) = &self.0 {
            signal(running.pid, Signal::SIGKILL);
        }
    }
}

/// Sends a signal to the process group of a program. The program is not reaped yet, so no other group has its number.
fn signal(group: Pid, signal: Signal) {
    let _ = kill(Pid::from_raw(-group.as_raw()), signal);
}
