//! `midge lead` and `midge lock`: run a command while this node holds a lease.
//!
//! This file waits for the lease, and decides what follows a run of the command. [`lease`] gets the lease from the
//! agent, with the questions of [`leadership`] or of [`lock`]. [`crate::programs::job`] ends the command in time.

mod asker;
mod health;
mod leadership;
mod lease;
mod lock;
mod nesting;

use core::{fmt, mem};
use std::ffi::CStr;
use std::os::fd::AsFd;

use midge::lock::LEASE;
use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::sys::signal::SigSet;
use nix::unistd::getpid;

use super::Failure;
use super::connection::{TIMEOUT, find_agent};
use super::options::Options;
use crate::programs::child::reap_inherited;
use crate::programs::job::{
    Answer, Certificate, Command, InputPosition, Lease, Loss, Outcome, State, Wish, Wrapper,
    default_start_delay, wait,
};
use crate::sys::logger::{self, complain};
use crate::sys::os::{self, Reason};
use crate::sys::text::Excerpt;
use leadership::Leadership;
use lease::{AgentLease, Source};
use lock::{Lock, Terms};

/// The exit status when the time of `--wait` is over, as with timeout(1).
const WAIT_TIMED_OUT: i32 = 124;

/// Voters usually elect a new leader within this time.
const ELECTION_TIME: Duration = Duration::from_secs(5);

/// The wait without `--wait`.
const CENTURY: Duration = Duration::from_secs(100 * 365 * 86_400);

/// The longest path fits, and the tokens of 60 nested locks.
const VARIABLE_BYTES: usize = 1_024;

struct Job {
    command: Command<'static>,
    wrapper: Wrapper,
    lease: AgentLease,
    /// The name of the lock; `None` for `midge lead`.
    lock: Option<&'static str>,
    /// The fencing tokens of the locks that enclosing jobs hold.
    enclosing_tokens: &'static str,
    /// The values of `--wait`, `--start-delay` and `--quiet`.
    timeout: Option<Duration>,
    delay: Option<Duration>,
    is_quiet: bool,
    /// After midge has ended the command, it waits for the lease again.
    runs_again: bool,
    /// When the time of `--wait` is over.
    deadline: Instant,
    /// The newest fencing token, and when the command may start with it.
    token: Option<u64>,
    start_at: Instant,
    /// The command has run, and midge has ended it.
    has_run: bool,
}

/// If the command ends by itself, this process ends with the same status. If the lease is lost, `midge lead` waits for
/// it again, and `midge lock` does so only with `--again`.
pub(super) fn run(options: &Options) -> Result<(), Failure> {
    let (timeout, delay) = (options.time("wait")?, options.time("start-delay")?);
    if { options.program }.next().is_none() {
        return Err(Failure::usage(format_args!("no command given; put it after --")));
    }
    let command =
        Command { words: options.program, environment: options.environment, variables: &[] };
    // Report a missing command now: this node may get the lease much later.
    command.exit_if_unusable();
    let mut check = health::read_options(options)?;
    let (_, path) = find_agent(options)?;
    if let Some(check) = &mut check {
        check.program.variables =
            variable(format_args!("MIDGE_API={path}\0")).as_bytes().to_vec().leak();
    }
    let lock = options.operands.first().copied();
    if let Some(name) = lock {
        nesting::check(options, &path, name)?;
    }
    // A reader of stderr that stalls must not keep midge from starting the command, or from handling signals.
    logger::never_wait();
    let wrapper = Wrapper::new(check).map_err(|error| cannot_run(&command, error))?;
    let deadline = deadline_after(timeout);
    let source = match lock {
        Some(name) => {
            let text = |name| options.last(name).map(|value| value.text);
            let (slots, at_least) = (text("slots").unwrap_or("1"), options.time("at-least")?);
            Source::Lock(Lock::new(Terms { name, slots, note: text("note"), at_least }, deadline))
        }
        None => Source::Leadership(Leadership::new()),
    };
    let mut job = Job {
        command,
        wrapper,
        lease: AgentLease::new(path, source),
        lock,
        enclosing_tokens: nesting::enclosing_tokens(options),
        timeout,
        delay,
        is_quiet: lock.is_some() || options.has("quiet"),
        runs_again: options.has("again") || (lock.is_none() && timeout != Some(Duration::ZERO)),
        deadline,
        token: None,
        start_at: Instant::ZERO,
        has_run: false,
    };
    job.run()
}

fn deadline_after(timeout: Option<Duration>) -> Instant {
    os::now() + timeout.unwrap_or(CENTURY)
}

impl Job {
    fn run(&mut self) -> Result<(), Failure> {
        let mut first_position = None;
        loop {
            self.wait_for_health()?;
            let Some(held) = self.wait_for_start()? else { continue };
            first_position.get_or_insert_with(InputPosition::now).restore();
            let (outcome, wish) = self.run_once(held)?;
            let loss = match outcome {
                Outcome::Exited(status) => os::exit(status.into()),
                Outcome::Killed(signal) => die_of_signal(signal),
                Outcome::Lost(loss) => loss,
            };
            // The command does not start if midge was so slow that too little of the lease was left.
            let has_started = self.wrapper.has_started();
            if has_started {
                self.report_loss(loss);
                (self.has_run, self.deadline) = (true, deadline_after(self.timeout));
                self.lease.set_deadline(self.deadline);
            }
            match wish {
                Wish::None if self.runs_again || !has_started => {}
                Wish::None | Wish::NoRestart => return Err(Failure::Failed),
                Wish::End(signal) => die_of_signal(signal),
            }
        }
    }

    fn run_once(&mut self, held: (u64, Certificate)) -> Result<(Outcome, Wish), Failure> {
        let token = variable(format_args!("MIDGE_TOKEN={}\0", held.0));
        let api = variable(format_args!("MIDGE_API={}\0", self.lease.path()));
        let own: &dyn fmt::Display = if self.lock.is_some() { &held.0 } else { &"" };
        let outer = self.enclosing_tokens;
        let comma = if self.lock.is_some() && !outer.is_empty() { "," } else { "" };
        let locks = variable(format_args!("MIDGE_LOCK_TOKENS={own}{comma}{outer}\0"));
        let variables =
            [&token, &api, &locks].map(|text| CStr::from_bytes_until_nul(text.as_bytes()));
        let variables: heapless::Vec<_, 3> = variables.into_iter().flatten().collect();
        let command = Command { variables: &variables, ..self.command };
        let ended = self.wrapper.run(&command, &mut self.lease, held).map_err(|error| {
            self.lease.release(self.wrapper.has_started());
            cannot_run(&command, error)
        })?;
        let overrun_ms = self.wrapper.overrun().as_micros().div_ceil(1_000);
        if overrun_ms > 0 {
            complain(format_args!(
                "{command} may have run for {overrun_ms} ms after the lease, because midge was paused or got no \
                 processor time; see --start-delay"
            ));
        }
        Ok(ended)
    }

    /// While the check fails, this node does not ask for the lease, so that a healthy one gets it.
    fn wait_for_health(&mut self) -> Result<(), Failure> {
        loop {
            self.handle_signals();
            let (now, health) = (os::now(), &mut self.wrapper.health);
            let until = match health.poll(now) {
                State::Healthy => return Ok(()),
                State::Unknown => now + CENTURY,
                State::Sick if now >= self.deadline => return Err(Failure::Failed),
                State::Sick => self.deadline,
            };
            let sources = [Some(self.wrapper.signals.as_fd()), health.source(), None];
            wait(&self.wrapper.alarm, until, health.poll_timeout(), sources);
        }
    }

    /// Waits until this node holds the lease, and the start delay is over. Returns the fencing token, and for how long
    /// the lease is certainly held; `None` if the health check fails first.
    fn wait_for_start(&mut self) -> Result<Option<(u64, Certificate)>, Failure> {
        let first_answer_by = os::now() + TIMEOUT;
        // A new leader waits for a lease before it grants locks.
        let usual_trouble = if self.lock.is_some() { ELECTION_TIME + LEASE } else { ELECTION_TIME };
        let (mut report_at, mut is_reported) = (os::now() + usual_trouble, false);
        // `has_verdict`: the agent has granted or denied the lease. `is_denied`: its last answer has denied it.
        let (mut has_waited, mut is_denied, mut has_verdict) = (false, false, false);
        loop {
            self.handle_signals();
            let now = os::now();
            if self.wrapper.health.poll(now) != State::Healthy {
                self.lease.withdraw();
                return Ok(None);
            }
            let answer = self.lease.poll(now);
            match answer {
                Some(Answer::Held(token, certificate)) => {
                    if !self.may_start(token, &certificate, now) {
                        has_waited = true;
                    } else if !(mem::take(&mut has_waited) && self.lease.confirm_again()) {
                        return Ok(Some((token, certificate)));
                    }
                }
                Some(Answer::Revoked) => self.lease.withdraw(),
                Some(Answer::Refused) => return Err(self.report_trouble()),
                Some(Answer::NoAgent) if self.lease.path().is_stale_mount() => {
                    return Err(Failure::failed(format_args!(
                        "{} is in a mount that no agent can return to; start the container again",
                        self.lease.path()
                    )));
                }
                _ => {}
            }
            if let Some(answer) = answer {
                (is_denied, has_verdict) = (!matches!(answer, Answer::Held(..)), true);
            }
            let has_trouble = !self.lease.trouble().is_empty();
            // While nobody is known to hold a lock, all nodes could give up, and none would run the command.
            let is_unclear = self.lock.is_some() && has_trouble;
            if self.lock.is_some() {
                is_denied = self.lease.waits_for_lock() && !is_unclear;
            }
            let until = match self.deadline {
                _ if !self.lease.has_answered() => first_answer_by,
                deadline if is_denied => deadline,
                deadline => deadline.max(self.start_at) + TIMEOUT,
            };
            let is_over = now >= until;
            // Trouble is reported once, if it lasts longer than a change of the leader.
            if !has_trouble {
                (report_at, is_reported) = (now + usual_trouble, false);
            } else if (is_over || now >= report_at) && !mem::replace(&mut is_reported, true) {
                self.report_trouble();
            }
            if is_over {
                self.lease.release(false);
                if self.has_run || is_unclear || !has_verdict {
                    return Err(Failure::Failed);
                }
                if !has_trouble && !self.is_quiet {
                    self.report_trouble();
                }
                os::exit(WAIT_TIMED_OUT);
            }
            let Wrapper { signals, alarm, health, .. } = &self.wrapper;
            let next = self.lease.show_job(now).min(self.lease.poll_timeout());
            let sources = [Some(signals.as_fd()), self.lease.source(), health.source()];
            wait(alarm, until, next.min(health.poll_timeout()), sources);
        }
    }

    /// With a new token, the command waits for the previous holder to end its own.
    fn may_start(&mut self, token: u64, certificate: &Certificate, now: Instant) -> bool {
        if self.token.replace(token) != Some(token) {
            let delay = self.delay.unwrap_or_else(default_start_delay);
            self.start_at = self.lease.earliest_start().max(now) + delay;
            if self.start_at > now + ELECTION_TIME + self.delay.unwrap_or(Duration::ZERO) {
                complain(format_args!(
                    "{} starts in {} s: another node may need this long to end it",
                    self.command,
                    self.start_at.since(now).as_millis() / 1_000
                ));
            }
        }
        if now < self.start_at {
            self.lease.ask_by(self.start_at);
        } else if certificate.is_ending(now) {
            self.lease.set_trouble(&"too little of the lease is left when the agent answers");
        } else {
            return true;
        }
        false
    }

    fn report_trouble(&self) -> Failure {
        let why =
            Some(self.lease.trouble()).filter(|why| !why.is_empty()).unwrap_or("another node does");
        match self.lock {
            None => Failure::failed(format_args!("this node does not lead: {why}")),
            Some(name) => {
                let name = Excerpt(name);
                Failure::failed(format_args!("this node does not hold the lock `{name}`: {why}"))
            }
        }
    }

    fn report_loss(&self, loss: Loss) {
        let command = &self.command;
        match self.lock {
            // The node may still lead.
            None if loss == Loss::Sick => complain(format_args!("ended {command}{loss}")),
            None => complain(format_args!("this node no longer leads{loss}: ended {command}")),
            Some(name) => complain(format_args!(
                "this node has lost the lock `{name}`{loss}: ended {command}"
            )),
        }
    }

    /// Handles signals while the command does not run.
    fn handle_signals(&mut self) {
        while let Some(received) = self.wrapper.signals.next() {
            if received.ends_programs() {
                self.lease.release(false);
                die_of_signal(received.signal);
            }
        }
        reap_inherited();
    }
}

fn variable(text: fmt::Arguments<'_>) -> heapless::String<VARIABLE_BYTES> {
    let mut variable = heapless::String::new();
    // A text that does not fit lacks its null byte, and is left out.
    let _ = fmt::write(&mut variable, text);
    variable
}

fn cannot_run(command: &Command<'_>, error: Errno) -> Failure {
    match error {
        Errno::ENOENT => Failure::failed(format_args!(
            "/proc does not list the processes that {command} starts; mount the /proc of this PID namespace, and use a \
             Linux kernel with CONFIG_PROC_CHILDREN"
        )),
        error => Failure::failed(format_args!("cannot run {command}: {}", Reason(error))),
    }
}

/// Ends this process by `signal`, so that its parent learns of the signal from wait(2).
pub(super) fn die_of_signal(signal: i32) -> ! {
    os::reset_signal(signal);
    // A core dump of midge would be useless.
    os::hide_memory();
    os::send_signal(getpid(), signal);
    // The signal was blocked until now, and takes effect here.
    let _ = SigSet::empty().thread_set_mask();
    // Only the first process of a container gets here, because it cannot kill itself by a signal.
    os::exit(128 + signal)
}
