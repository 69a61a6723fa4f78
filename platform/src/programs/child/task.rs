//! A running program, in a process group of its own. If it exceeds its limit of time or output, the whole group gets
//! SIGTERM, and a second later SIGKILL. If the process that has started it dies, the group gets SIGKILL at once.

use core::fmt;
use std::ffi::CStr;
use std::os::fd::{AsFd, OwnedFd};

use midge::message::Fault;
use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, Whence, dup2_stdin, dup2_stdout, getpid, lseek, pipe2, read, setpgid};

use super::{COMMAND_BYTES, CommandLine, Ended, execute, exit_status, explain_exit};
use crate::programs::lifeline::Lifeline;
use crate::sys::os::{self, Strings};
use crate::sys::poll::{Interest, Poll, Token};

const LAST_SIGNAL: i32 = 64;

/// The time between SIGTERM and SIGKILL.
const GRACE: Duration = Duration::from_secs(1);

const TOO_SLOW: &str = "it took too long";
const TOO_MUCH: &str = "it wrote too much";

#[derive(Clone, Copy, Debug)]
pub(crate) struct Program<'a> {
    pub(crate) command: CommandLine,
    /// What the program reads from stdin.
    pub(crate) input: &'a [u8],
    /// Variables for this program alone, such as `MIDGE_EVENT_KIND=leader`. Each ends with a null byte.
    pub(crate) variables: &'a [u8],
    /// The environment of this process. The program gets it without the options of midge (`MIDGE_...`).
    pub(crate) environment: Strings,
}

impl Program<'_> {
    /// Runs in the forked child.
    fn execute(&self, stdin: &OwnedFd, stdout: &OwnedFd, lifeline: &Lifeline) -> ! {
        let pid = getpid();
        let _ = setpgid(pid, pid);
        lifeline.attach(os::group_of(pid), Signal::SIGKILL);
        (1..=LAST_SIGNAL).for_each(os::reset_signal);
        let _ = (dup2_stdin(stdin), dup2_stdout(stdout));
        // SAFETY: this process uses none of these descriptors again, and never returns to their owners.
        unsafe { os::close_files(3, &[]) };
        os::restore_descriptor_limit();
        let mut space = [0; COMMAND_BYTES];
        let (words, variables) = (strings(self.command.words(&mut space)), strings(self.variables));
        os::exit(exit_status(execute(&words, &variables, self.environment, &["MIDGE_"])))
    }
}

fn strings(mut bytes: &[u8]) -> Vec<&CStr> {
    let mut strings = Vec::new();
    while let Ok(string) = CStr::from_bytes_until_nul(bytes) {
        strings.push(string);
        bytes = &bytes[string.count_bytes() + 1..];
    }
    strings
}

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

impl Outcome {
    /// How the program has failed. `ended` is what [`Task::handle_end`] has got.
    pub(crate) fn fault(&self, ended: Ended) -> Option<Fault> {
        match self.what {
            "" => None,
            TOO_SLOW => Some(Fault::Time),
            TOO_MUCH => Some(Fault::Output),
            _ if ended.by_signal => Some(Fault::Signal(ended.number as u8)),
            _ => Some(Fault::Status(ended.number as u8)),
        }
    }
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
    _lifeline: Lifeline,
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
        // A pipe might be too small for the input.
        let stdin = memfd_create(c"input", MFdFlags::MFD_CLOEXEC)?;
        os::write_all(stdin.as_fd(), program.input)?;
        lseek(&stdin, 0, Whence::SeekSet)?;
        // Programs expect that a write to stdout blocks.
        let (output, stdout) = pipe2(OFlag::O_CLOEXEC)?;
        fcntl(&output, FcntlArg::F_SETFL(OFlag::O_NONBLOCK))?;
        let _lifeline = Lifeline::new()?;
        // SAFETY: a process that runs programs has one thread, and `execute` does not return.
        let Some(pid) = (unsafe { os::fork() })? else {
            program.execute(&stdin, &stdout, &_lifeline)
        };
        // The child does this, too, because either process may run first.
        let _ = setpgid(pid, pid);
        // If this fails, the output is read when the program ends.
        let _ = poll.add(&output, token, Interest::Read);
        let due = now + limits.time;
        self.0 = Some(Running { pid, output, limits, _lifeline, written: 0, cause: None, due });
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
        self.end(now, TOO_MUCH);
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
            self.end(now, TOO_SLOW);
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
        let Running { cause, written, .. } = self.0.take()?;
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
    let _ = kill(os::group_of(group), signal);
}
