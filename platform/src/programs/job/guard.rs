//! The guard renews the lease, runs the command, and ends the command before the lease ends. The parent of the guard is
//! the wrapper, which the user has started.

use std::ffi::c_char;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::atomic::Ordering;

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::libc;
use nix::sys::prctl::{set_child_subreaper, set_name, set_pdeathsig};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::{Pid, getppid, getsid, pipe2, read, setsid, write};

use super::priority::Priority;
use super::shared::Shared;
use super::signals::{ENDING_SIGNALS, FOR_GROUP, SICK};
use super::tree::{self, Children};
use super::{ALARM_MARGIN, Answer, Certificate, Command, Lease, Loss, Outcome, wait};
use crate::programs::child::{has_no_children, next_ended, reap};
use crate::programs::lifeline::Lifeline;
use crate::sys::logger::complain;
use crate::sys::monotonic::{Alarm, Waker};
use crate::sys::os::{self, Reason};

/// After the command has ended, the processes that it has left behind have this long for their last output. Then they
/// get SIGTERM.
const LEFTOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// The exit status when midge itself has failed, as with timeout(1).
const FAILED: u8 = 125;

struct Guard<'a> {
    lease: &'a mut dyn Lease,
    shared: &'a Shared,
    /// The fencing token that the command has.
    token: u64,
    certificate: Certificate,
    command: Pid,
    /// The command, and the processes that it has left behind.
    children: Children,
    /// The wrapper writes signals for the command here.
    signal_pipe: Option<OwnedFd>,
    /// When all processes of the command get SIGTERM, even if the lease is still valid: for example,
    /// [`LEFTOVER_TIMEOUT`] after the command itself has ended.
    end_at: Instant,
    /// The user has sent SIGTERM to the command.
    has_got_sigterm: bool,
    /// The reason that the wrapper reports if the guard has to end the command.
    loss: Loss,
}

/// Runs the guard in this process, which is a copy of the wrapper. Both have the `lifelines`.
pub(super) fn run(
    command: (&Command<'_>, Option<Priority>),
    lease: &mut dyn Lease,
    held: (u64, Certificate),
    signal_pipe: OwnedFd,
    lifelines: &[Lifeline; 3],
    shared: &Shared,
) -> ! {
    let status = match start_and_guard(command, lease, held, signal_pipe, lifelines, shared) {
        Ok(()) => {
            lifelines.iter().for_each(Lifeline::release);
            0
        }
        Err(error) => {
            complain(format_args!("cannot run {}: {}", command.0, Reason(error)));
            FAILED
        }
    };
    lease.release(shared.has_started.load(Ordering::Relaxed));
    os::exit(status.into())
}

fn start_and_guard(
    (command, priority): (&Command<'_>, Option<Priority>),
    lease: &mut dyn Lease,
    held: (u64, Certificate),
    signal_pipe: OwnedFd,
    lifelines: &[Lifeline; 3],
    shared: &Shared,
) -> Result<(), Errno> {
    // Neither signals nor the end of the wrapper must end the guard while it has children. Until then, the parent is
    // certainly the wrapper.
    let wrapper = getppid();
    SigSet::all().thread_block()?;
    set_pdeathsig(None)?;
    set_child_subreaper(true)?;
    take_own_name();
    let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
    let sigchld = SignalFd::with_flags(&Signal::SIGCHLD.into(), flags)?;
    let (alarm, children) = (Alarm::new()?, Children::open()?);
    // If the guard is killed, the wrapper has to end the command, even if it is stopped.
    let to_wrapper = Lifeline::new()?;
    to_wrapper.attach(wrapper, Signal::SIGCONT);
    // If both are stopped, the guard has to go on.
    let waker = Waker::new()?;
    // The command stays in the wrapper's process group, because only this group gets the input and the signals of the
    // terminal. The guard moves to a session and a group of its own, for two reasons:
    // - A SIGSTOP to the wrapper's group must not stop the guard, too.
    // - If the guard stayed in the wrapper's session, the kernel could send SIGHUP to the wrapper's group when the
    //   command ends: see "orphaned process group" in setpgid(2).
    let (wait_to_go, go) = pipe2(OFlag::O_CLOEXEC)?;
    let pid = command.start(&wait_to_go, priority)?;
    shared.command.store(pid.as_raw(), Ordering::Relaxed);
    setsid()?;
    // Any other group may contain the script that has started midge. `PR_SET_PDEATHSIG` is not enough for the command:
    // Linux clears it when a process changes its user or group.
    for (lifeline, receiver) in
        lifelines.iter().zip([os::group_of(wrapper), os::group_of(pid), pid])
    {
        lifeline.attach(receiver, Signal::SIGKILL);
    }
    let (token, certificate) = held;
    waker.set(certificate.takeover_at());
    // The child waits for the byte that `write` sends below, and then executes the command. If this process was paused
    // after the agent's answer, the lease may be over. Then the child must not get the byte.
    if certificate.is_ending(os::now()) {
        shared.set_outcome(Outcome::Lost(Loss::NotRenewed));
        return Ok(());
    }
    shared.has_started.store(true, Ordering::Relaxed);
    write(&go, &[0])?;
    // This leaves descriptors for the requests to the agent, however low the limit is.
    drop((wait_to_go, go));
    let mut guard = Guard {
        lease,
        shared,
        token,
        certificate,
        command: pid,
        children,
        signal_pipe: Some(signal_pipe),
        end_at: Instant::FAR_FUTURE,
        has_got_sigterm: false,
        loss: Loss::NotRenewed,
    };
    guard.run(&sigchld, &alarm, &waker);
    shared.note_end();
    Ok(())
}

/// `pkill -KILL midge` and `kill -KILL $(pidof midge)` must not end the guard together with the wrapper. Nobody would
/// end the command's daemons. Such tools look at the name of a process, and at its first argument.
fn take_own_name() {
    unsafe extern "C" {
        /// The first argument of this process: see program_invocation_name(3).
        static program_invocation_name: *mut c_char;
    }
    let _ = set_name(c"lease-guard");
    // SAFETY: the first argument is a writable C string, and midge keeps no reference to it. strncpy(3) fills exactly
    // its length, so the null byte behind it stays.
    unsafe {
        let first = program_invocation_name;
        libc::strncpy(first, c"guard".as_ptr(), libc::strlen(first));
    }
}

impl Guard<'_> {
    /// Returns when all processes of the command have ended.
    fn run(&mut self, sigchld: &SignalFd, alarm: &Alarm, waker: &Waker) {
        let (mut is_ending, mut round, mut next_check) = (false, 0, Instant::ZERO);
        let mut time_to_kill = Duration::ZERO;
        loop {
            while let Ok(Some(_)) = sigchld.read_signal() {}
            let now = os::now();
            self.reap(now, is_ending);
            if has_no_children() {
                return;
            }
            self.forward_signals(now);
            if is_ending {
                let has_successor;
                (has_successor, next_check) = self.lease.find_successor(now);
                if has_successor {
                    self.certificate.end(now);
                }
            } else {
                self.renew(now);
            }
            if self.lease.is_disrupted() {
                self.certificate.end(now);
                self.loss = Loss::Disrupted;
            }
            let end_at = self.end_at.min(self.certificate.sigterm_at());
            if !is_ending && end_at <= now + ALARM_MARGIN {
                is_ending = true;
                self.shared.is_ending.store(true, Ordering::Relaxed);
                // If the command has exited and left processes behind, the wrapper reports them. The guard does not,
                // because a write to stderr could block it. There is no report after a SIGTERM, or if a signal has
                // killed the command: then the command may have had no chance to end its processes.
                let has_exited = matches!(self.shared.outcome(), Some(Outcome::Exited(_)));
                let has_leftovers = has_exited && !self.has_got_sigterm;
                self.shared.has_leftovers.store(has_leftovers, Ordering::Relaxed);
                // A handler of SIGTERM may write something, so it must not run when its time is over.
                if self.certificate.sigkill_at() > now {
                    time_to_kill = self.children.terminate();
                }
            }
            let sigkill_at = self.certificate.sigkill_at() - time_to_kill;
            let (deadline, next) = match is_ending {
                false => (end_at, self.lease.poll_timeout()),
                true if sigkill_at > now + ALARM_MARGIN => (sigkill_at, next_check),
                true => {
                    self.children.kill();
                    self.shared.note_end();
                    let next = now + tree::kill_interval(round);
                    round += 1;
                    (next, next)
                }
            };
            let signal_pipe = self.signal_pipe.as_ref().map(AsFd::as_fd);
            // While the command ends, only `find_successor` reads the answers of the agent.
            let is_read = !is_ending || next_check != Instant::FAR_FUTURE;
            let source = if is_read { self.lease.source() } else { None };
            waker.set(self.certificate.takeover_at());
            wait(alarm, deadline, next, [Some(sigchld.as_fd()), signal_pipe, source]);
        }
    }

    fn renew(&mut self, now: Instant) {
        match self.lease.poll(now) {
            None => {}
            Some(Answer::Held(token, certificate)) if token == self.token => {
                self.extend(certificate);
                if self.loss == Loss::AgentEnded {
                    self.loss = Loss::NotRenewed;
                }
            }
            Some(Answer::AgentAway) => {
                if self.loss == Loss::NotRenewed {
                    self.loss = Loss::AgentEnded;
                }
            }
            // The command has to end, even if this node holds a new lease: the command only has the fencing token of
            // the old lease.
            Some(answer) => {
                self.end_at = now;
                if matches!(answer, Answer::Lost) {
                    // Another node may hold the lease already, so the command has only the grace period left. The
                    // wrapper's deadline `shared.takeover_at` stays as it is, because it matters only if the guard
                    // hangs.
                    self.certificate.shorten(now);
                }
                self.loss = match answer {
                    Answer::NoAgent => Loss::AgentEnded,
                    Answer::Revoked => Loss::Revoked,
                    _ => Loss::NotHeld,
                };
            }
        }
    }

    fn extend(&mut self, certificate: Certificate) {
        // If the new certificate ends earlier than the current one, the guard keeps the current one: both are valid.
        if certificate.sigterm_at() > self.certificate.sigterm_at() {
            self.certificate = certificate;
            self.shared.set_certificate(&certificate);
        }
    }

    /// Reaps ended children, and tells the wrapper how the command ended.
    fn reap(&mut self, now: Instant, is_ending: bool) {
        while let Some((pid, ended)) = next_ended() {
            if pid == self.command {
                let outcome = if is_ending { Outcome::Lost(self.loss) } else { ended.into() };
                self.shared.set_outcome(outcome);
                let timeout = if self.has_got_sigterm { Duration::ZERO } else { LEFTOVER_TIMEOUT };
                self.end_at = self.end_at.min(now + timeout);
            }
            reap(pid);
        }
    }

    fn forward_signals(&mut self, now: Instant) {
        let mut signals = [0; 64];
        let Some(signal_pipe) = &self.signal_pipe else { return };
        match read(signal_pipe, &mut signals) {
            // The wrapper was killed.
            Ok(0) => {
                self.signal_pipe = None;
                self.end_at = now;
            }
            Ok(len) => {
                for byte in &signals[..len] {
                    if *byte == SICK {
                        (self.end_at, self.loss) = (now, Loss::Sick);
                        continue;
                    }
                    let signal = i32::from(byte & !FOR_GROUP);
                    self.has_got_sigterm |= signal == libc::SIGTERM;
                    // While there is no outcome, the command is not reaped, so no other process can have its PID.
                    if self.shared.outcome().is_none() {
                        let receiver = self.receiver(byte & FOR_GROUP != 0);
                        os::send_signal(receiver, signal);
                        // A stopped command reacts only after SIGCONT. It must not wake up when its time is over.
                        if ENDING_SIGNALS.contains(&signal) && now < self.certificate.sigterm_at() {
                            os::send_signal(receiver, libc::SIGCONT);
                        }
                    }
                }
            }
            Err(_) => {}
        }
    }

    /// The argument of kill(2) for a forwarded signal. A terminal signals a whole process group: a shell would not
    /// react to Ctrl-C until its present command has ended. So does the guard after setsid(1). A command that only makes
    /// a group of its own, as timeout(1) does, passes signals on by itself.
    fn receiver(&self, is_for_group: bool) -> Pid {
        let reaches_group = is_for_group && getsid(Some(self.command)) == Ok(self.command);
        if reaches_group { os::group_of(self.command) } else { self.command }
    }
}

#[cfg(test)]
mod tests {
    use std::os::fd::BorrowedFd;

    use super::*;
    use crate::sys::monotonic::now_and_slept;

    struct Fixed(Answer);

    impl Lease for Fixed {
        fn poll(&mut self, _now: Instant) -> Option<Answer> {
            Some(self.0)
        }

        fn poll_timeout(&self) -> Instant {
            Instant::FAR_FUTURE
        }

        fn source(&self) -> Option<BorrowedFd<'_>> {
            None
        }

        fn release(&mut self, _has_started: bool) {}
    }

    /// After `Answer::Lost`, another node may hold the lease already. After the other answers, no node gets the lease
    /// before the certificate ends.
    #[test]
    fn command_has_only_the_grace_period_if_another_holder_may_have_the_lease() {
        let (span, grace) = (Duration::from_secs(5), Duration::from_millis(500));
        let asked = now_and_slept();
        let now = asked.0;
        for (answer, left) in [
            (Answer::Lost, grace),
            (Answer::NotHeld, span),
            (Answer::NoAgent, span),
            (Answer::Revoked, span),
        ] {
            let mut guard = Guard {
                lease: &mut Fixed(answer),
                shared: &Shared::default(),
                token: 7,
                certificate: Certificate::new(asked, span, grace),
                command: Pid::this(),
                children: Children::open().unwrap(),
                signal_pipe: None,
                end_at: Instant::FAR_FUTURE,
                has_got_sigterm: false,
                loss: Loss::NotRenewed,
            };
            guard.renew(now);
            assert_eq!((guard.end_at, guard.certificate.until), (now, now + left), "{answer:?}");
        }
    }
}
