//! The wrapper starts the guard, forwards signals to it, and ends the command if the guard fails to.

use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::{AtomicU64, Ordering};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::mman::{MlockAllFlags, mlockall};
use nix::sys::prctl::set_child_subreaper;
use nix::unistd::{Pid, getpgid, pipe2, write};

use super::health::{Check, Health, State};
use super::priority::Priority;
use super::shared::Shared;
use super::signals::{FOR_GROUP, Received, SICK, Signals};
use super::tree::Children;
use super::{ALARM_MARGIN, Certificate, Command, Lease, Loss, Outcome, guard, wait};
use crate::programs::child::{Ended, next_ended};
use crate::programs::lifeline::Lifeline;
use crate::sys::logger::complain;
use crate::sys::monotonic::Alarm;
use crate::sys::os;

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

/// The process that the user has started. It can run a command several times.
#[derive(Debug)]
pub(crate) struct Wrapper {
    pub(crate) signals: Signals,
    pub(crate) alarm: Alarm,
    pub(crate) health: Health,
    shared: &'static Shared,
    /// The priority for the command; `None` = that of this process.
    priority: Option<Priority>,
}

impl Wrapper {
    /// Prepares this process, which must have only one thread.
    ///
    /// # Errors
    /// No memory or descriptor is left, or `/proc` does not list the children of this process.
    pub(crate) fn new(check: Option<Check>) -> Result<Self, Errno> {
        // If this fails, the user learns of it at once, and not only when this node gets the lease.
        Children::open()?;
        if lock_memory().is_err() {
            complain(format_args!(
                "cannot lock its own memory, so it may end the command late if a disk hangs. Allow 8 MiB: ulimit -l \
                 8192, or LimitMEMLOCK=8M"
            ));
        }
        set_child_subreaper(true)?;
        let (signals, alarm, shared) = (Signals::new()?, Alarm::new()?, Shared::new()?);
        let priority = Priority::raise();
        Ok(Self { signals, alarm, health: Health::new(check, priority), shared, priority })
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
        &mut self,
        command: &Command<'_>,
        lease: &mut dyn Lease,
        held: (u64, Certificate),
    ) -> Result<(Outcome, Wish), Errno> {
        self.shared.clear();
        // This process may already have children, and must not kill them. A shell may have started them before it
        // executed midge. Or midge is the first process of a container, which gets all orphans.
        let children = Children::open()?;
        self.shared.set_certificate(&held.1);
        // An empty pipe must not block the guard, and a full one must not block the wrapper.
        let (signal_pipe, to_guard) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
        let lifelines = [Lifeline::new()?, Lifeline::new()?, Lifeline::new()?];
        // SAFETY: this process has one thread, and the copy exits in `guard::run`.
        let Some(guard) = (unsafe { os::fork() })? else {
            drop(to_guard);
            lease.hide_job();
            // A child inherits no locks. If this fails, the wrapper has warned.
            let _ = lock_memory();
            guard::run((command, self.priority), lease, held, signal_pipe, &lifelines, self.shared);
        };
        drop(signal_pipe);
        self.health.handle_job_start(os::now());
        let ended = self.supervise(guard, &to_guard, lease, children)?;
        self.health.handle_job_end(os::now());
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
        &mut self,
        guard: Pid,
        to_guard: &OwnedFd,
        lease: &mut dyn Lease,
        mut children: Children,
    ) -> Result<(Outcome, Wish), Errno> {
        let (mut wish, mut guard_reads, mut is_sick) = (Wish::None, true, false);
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
                    let byte = signal as u8 | if is_for_group { FOR_GROUP } else { 0 };
                    // If the pipe is full, the guard is late and will be killed. If the guard has ended, the write
                    // causes a SIGPIPE in this process. To forward that signal would only cause another SIGPIPE.
                    guard_reads = write(to_guard, &[byte]) != Err(Errno::EPIPE);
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
                lease.release(self.has_started());
                if let Some(Ended { by_signal: true, number }) = guard_ended {
                    complain(format_args!(
                        "signal {number} has killed the process lease-guard: ended all processes of the command"
                    ));
                }
                let of_guard = guard_ended.map_or(Outcome::Lost(Loss::NotRenewed), Outcome::from);
                return Ok((self.shared.outcome().unwrap_or(of_guard), wish));
            }
            let now = os::now();
            if !is_sick && self.health.poll(now) == State::Sick {
                is_sick = true;
                lease.hide_job();
                // This fails only if the guard has ended or is late.
                let _ = write(to_guard, &[SICK]);
            }
            let (next, check) = match is_sick {
                true => (Instant::FAR_FUTURE, None),
                false => {
                    (lease.show_job(now).min(self.health.poll_timeout()), self.health.source())
                }
            };
            wait(&self.alarm, takeover_at, next, [Some(self.signals.as_fd()), check, None]);
        }
    }
}

/// Keeps this process in RAM, so that it goes on even if no disk answers.
fn lock_memory() -> Result<(), Errno> {
    mlockall(MlockAllFlags::MCL_CURRENT | MlockAllFlags::MCL_FUTURE)
}
