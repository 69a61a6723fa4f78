//! Runs a command while this node holds a lease, for `midge lead` and `midge lock`.

use core::fmt::{self, Write as _};
use std::ffi::CStr;
use std::os::fd::AsFd;

use midge::lock::LEASE;
use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::SigSet;

use super::options::{Options, Value};
use super::response::Broken;
use super::{Failure, client, connection};
use crate::programs::child::reap_inherited;
use crate::programs::job::{
    Answer, Certificate, Command, InputPosition, Lease, Loss, Outcome, Silence, Wish, Wrapper,
    default_start_delay, wait,
};
use crate::sys::logger::{self, complain};
use crate::sys::os::{self, Reason};
use crate::sys::socket::{PATH_BYTES, SocketPath};
use crate::sys::text::parse_decimal;

/// The exit status when the time of `--wait` is over, as with timeout(1).
const WAIT_TIMED_OUT: i32 = 124;

/// midge fails if the first answer of the agent takes longer than this.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// Voters usually elect a new leader within this time.
const ELECTION_TIME: Duration = Duration::from_secs(5);

/// The lease that the command needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    /// The leadership of this node. The command runs whenever the node leads.
    Lead,
    /// The lock of this name. The command runs once.
    Lock(&'static str),
}

impl Purpose {
    /// After the leader has failed, it usually takes at most this long until a node gets the lease. For a lock, this
    /// includes `LEASE`, because a new leader may wait for that time before it grants locks.
    fn takeover_time(self) -> Duration {
        match self {
            Self::Lead => ELECTION_TIME,
            Self::Lock(_) => ELECTION_TIME + LEASE,
        }
    }
}

/// Completes the message "this node does not ...".
impl fmt::Display for Purpose {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lead => f.write_str("lead"),
            Self::Lock(name) => write!(f, "hold the lock `{name}`"),
        }
    }
}

/// A command that may run only while this node holds a lease.
pub(super) struct LeasedCommand {
    command: Command<'static>,
    wrapper: Wrapper,
    /// The socket of the agent.
    pub(super) path: SocketPath,
    /// The value of `--wait`.
    pub(super) timeout: Option<Duration>,
    /// The value of `--start-delay`.
    delay: Option<Duration>,
    /// midge prints nothing if it gives up because another node holds the lease.
    pub(super) is_quiet: bool,
}

impl LeasedCommand {
    /// Checks the options and the command, and that there is an agent.
    pub(super) fn new(options: &Options) -> Result<Self, Failure> {
        let duration = |name| options.last(name).map(|value| parse_duration(&value)).transpose();
        let (timeout, delay) = (duration("wait")?, duration("start-delay")?);
        let words = options.program().filter(|words| words.pointers().len() > 1);
        let Some(words) = words else {
            return Err(Failure::usage(format_args!("no command given; put it after --")));
        };
        let command = Command { words, environment: options.environment, variables: &[] };
        // Report a missing command now: this node may get the lease much later.
        command.exit_if_unusable();
        // While this socket is open, the wrapper starts only if it leaves a descriptor for later requests.
        let (_socket, path) = connection::connect_to_agent(options)?;
        // A reader of stderr that stalls must not keep midge from starting the command, or from handling signals.
        logger::never_wait();
        let wrapper = Wrapper::new().map_err(|error| cannot_run(&command, error))?;
        Ok(Self { command, wrapper, path, timeout, delay, is_quiet: true })
    }

    /// Runs the command while this node holds the lease. If the command ends by itself, this process ends with the same
    /// status. If the lease is lost, `midge lead` waits for it again, and `midge lock` fails.
    pub(super) fn run(&self, lease: &mut dyn Lease, purpose: Purpose) -> Result<(), Failure> {
        let api = Variable::<{ PATH_BYTES + 16 }>::new(format_args!("MIDGE_API={}", self.path));
        let (mut has_run, mut has_been_late) = (false, false);
        let mut first_position = None;
        // Since when the command has not run.
        let mut start = os::now();
        // The newest fencing token, and when the command may start with it.
        let (mut delayed_token, mut start_at) = (None, Instant::ZERO);
        loop {
            let has_held = delayed_token.is_some();
            let held = self.wait_for_lease(lease, purpose, start, has_held, has_run)?;
            if delayed_token.replace(held.0) != Some(held.0) {
                start_at = self.earliest_start(lease) + self.start_delay();
            }
            let is_delayed = os::now() < start_at;
            let Some(held) = self.renew_until(start_at, lease, held) else {
                if !core::mem::replace(&mut has_been_late, true) {
                    complain(format_args!(
                        "{} has not started yet: the lease was lost or not renewed during the start delay",
                        self.command
                    ));
                }
                continue;
            };
            if is_delayed && lease.confirm_again() {
                continue;
            }
            let token = Variable::<32>::new(format_args!("MIDGE_TOKEN={}", held.0));
            let command =
                Command { variables: &[token.as_c_str(), api.as_c_str()], ..self.command };
            first_position.get_or_insert_with(InputPosition::now).restore();
            let ended = self.wrapper.run(&command, lease, held).map_err(|error| {
                lease.release();
                cannot_run(&command, error)
            });
            self.report_delays();
            match ended? {
                (Outcome::Exited(status), _) => os::exit(status.into()),
                (Outcome::Killed(signal), _) => die_of_signal(signal),
                // Too little was left of the lease when the command was about to start: midge or the agent was slow.
                (Outcome::Lost(_), wish) if !self.wrapper.has_started() => {
                    match wish {
                        Wish::None => {}
                        Wish::NoRestart => die_of_signal(libc::SIGINT),
                        Wish::End(signal) => die_of_signal(signal),
                    }
                    if !has_been_late {
                        complain(format_args!(
                            "too little time was left to start {command}: midge or its agent gets too little \
                             processor time, or no renewal has come"
                        ));
                    }
                    has_been_late = true;
                    let limit = |timeout: Duration| start + timeout.max(FIRST_ANSWER_TIMEOUT);
                    let is_over = self.timeout.is_some_and(|timeout| os::now() >= limit(timeout));
                    if is_over && (has_run || !matches!(purpose, Purpose::Lead)) {
                        return Err(Failure::Failed);
                    }
                    if is_over {
                        os::exit(WAIT_TIMED_OUT);
                    }
                }
                (Outcome::Lost(loss), wish) => {
                    self.report_loss(purpose, loss);
                    let runs_again =
                        matches!(purpose, Purpose::Lead) && self.timeout != Some(Duration::ZERO);
                    match wish {
                        Wish::None if runs_again => {}
                        Wish::None | Wish::NoRestart => return Err(Failure::Failed),
                        Wish::End(signal) => die_of_signal(signal),
                    }
                    (has_run, has_been_late, start) = (true, false, os::now());
                }
            }
        }
    }

    fn report_loss(&self, purpose: Purpose, loss: Loss) {
        let command = &self.command;
        match purpose {
            Purpose::Lead => {
                let certainly = if loss == Loss::NotRenewed { " for certain" } else { "" };
                complain(format_args!(
                    "this node no longer leads{certainly}{loss}: ended {command}"
                ));
            }
            Purpose::Lock(name) => {
                complain(format_args!(
                    "this node has lost the lock `{name}`{loss}: ended {command}"
                ));
            }
        }
    }

    /// Waits until this node holds the lease. Returns the fencing token, and for how long the lease is certainly held.
    ///
    /// Until the agent has answered, the time limit is `FIRST_ANSWER_TIMEOUT`. After that, it is `--wait`, counted from
    /// `idle_since`. `has_held` = this node has held the lease before. `has_run` = the command has already run, and was
    /// ended.
    fn wait_for_lease(
        &self,
        lease: &mut dyn Lease,
        purpose: Purpose,
        idle_since: Instant,
        has_held: bool,
        has_run: bool,
    ) -> Result<(u64, Certificate), Failure> {
        let Self { wrapper, timeout, .. } = self;
        let start = os::now();
        let end = timeout.map(|timeout| start.max(idle_since + timeout));
        // After a lost lease, the agent may need more time to answer than is left of `--wait`. Then it gets as much
        // time as for its first answer.
        let answer_by = start + FIRST_ANSWER_TIMEOUT;
        let mut answered = has_held && end.is_none_or(|end| end >= answer_by);
        let mut reported = false;
        let mut trouble_since = None;
        loop {
            self.handle_signals(lease);
            let now = os::now();
            match lease.poll(now) {
                Some(Answer::Held(token, certificate)) => {
                    return Ok((token, certificate));
                }
                Some(Answer::Refused) => {
                    client::print_error("refuses", lease.trouble());
                    return Err(Failure::Failed);
                }
                Some(Answer::NoAgent) if self.path.is_stale_mount() => {
                    return Err(Failure::failed(format_args!(
                        "{} is in a place that has been removed, so no agent can return there. If it is mounted into \
                         a container, start the container again",
                        self.path
                    )));
                }
                Some(_) => answered = true,
                None => {}
            }
            // Why no node is known to hold the lease; empty while another node holds it.
            let trouble = lease.silence().map_or(lease.trouble(), |it| it.text());
            // While no node is known to hold the lock, for example after the leader has failed, midge waits longer than
            // `--wait` says. Otherwise all nodes could give up, and none would run the command.
            let has_no_known_holder = matches!(purpose, Purpose::Lock(_)) && !trouble.is_empty();
            let extra = if has_no_known_holder { purpose.takeover_time() } else { Duration::ZERO };
            let until = match end {
                _ if !answered => answer_by,
                Some(end) => end + extra,
                None => Instant::FAR_FUTURE,
            };
            if !answered && lease.silence() == Some(Silence::OtherProgram) {
                return Err(connection::explain(Broken::Nonsense));
            }
            let timed_out = now >= until;
            if timed_out && !answered && !lease.trouble().is_empty() {
                client::print_error("says", lease.trouble());
                return Err(Failure::Failed);
            }
            if timed_out && !answered {
                let secs = FIRST_ANSWER_TIMEOUT.as_millis() / 1_000;
                return Err(Failure::unreachable(format_args!(
                    "the agent has not answered for {secs} s"
                )));
            }
            if trouble.is_empty() {
                (trouble_since, reported) = (None, false);
            }
            let since = *trouble_since.get_or_insert(now);
            // Short trouble, such as during an election, is not reported.
            let is_lasting = timed_out || now >= since + purpose.takeover_time();
            if answered && !reported && !trouble.is_empty() && is_lasting {
                complain(format_args!("this node does not {purpose}: {trouble}"));
                reported = true;
            }
            if timed_out && trouble.is_empty() && !has_held && !self.is_quiet {
                complain(format_args!("this node does not {purpose}: another node does"));
            }
            if timed_out {
                lease.release();
                if has_no_known_holder || has_run {
                    return Err(Failure::Failed);
                }
                os::exit(WAIT_TIMED_OUT);
            }
            let next = lease.show_job(now).min(lease.poll_timeout());
            let sources = [Some(wrapper.signals.as_fd()), lease.source(), None];
            wait(&wrapper.alarm, until, next, sources);
        }
    }

    /// When the command may start, apart from the start delay. Reports a long wait.
    fn earliest_start(&self, lease: &dyn Lease) -> Instant {
        let now = os::now();
        let wait = lease.earliest_start().since(now);
        if wait > ELECTION_TIME {
            complain(format_args!(
                "{} starts in {} s: this cluster may be new, and a node of an earlier one may need this long \
                 to end it",
                self.command,
                wait.as_millis() / 1_000
            ));
        }
        now + wait
    }

    /// How long the command waits for the previous holder of the lease to end its own.
    fn start_delay(&self) -> Duration {
        let delay = self.delay.unwrap_or_else(default_start_delay);
        if self.delay.is_none() && delay > ELECTION_TIME {
            complain(format_args!(
                "{} starts in {} s: with such a low CPU limit, another node may need this long to end it",
                self.command,
                delay.as_millis() / 1_000
            ));
        }
        delay
    }

    /// Renews the lease until `start_at`. Returns the newest certificate, or `None` if this node has lost the lease
    /// meanwhile, or has not been able to renew it.
    fn renew_until(
        &self,
        start_at: Instant,
        lease: &mut dyn Lease,
        (token, mut certificate): (u64, Certificate),
    ) -> Option<(u64, Certificate)> {
        while os::now() < start_at {
            let next = lease.show_job(os::now()).min(lease.poll_timeout());
            let sources = [Some(self.wrapper.signals.as_fd()), lease.source(), None];
            wait(&self.wrapper.alarm, start_at, next, sources);
            self.handle_signals(lease);
            let now = os::now();
            match lease.poll(now) {
                Some(Answer::Held(of, renewed)) if of == token => certificate = renewed,
                Some(_) => return None,
                None => {}
            }
            if certificate.is_ending(now) {
                return None;
            }
        }
        Some((token, certificate))
    }

    /// Warns if midge has been late.
    fn report_delays(&self) {
        let Self { command, wrapper, .. } = self;
        if wrapper.overrun() > Duration::ZERO {
            complain(format_args!(
                "{command} may have run for {} ms after the lease, because the machine has slept, or midge was \
                 paused or got no processor time. To allow for short delays, give all nodes a longer --start-delay",
                wrapper.overrun().as_micros().div_ceil(1_000)
            ));
        }
    }

    /// Handles signals while the command does not run.
    fn handle_signals(&self, lease: &mut dyn Lease) {
        while let Some(received) = self.wrapper.signals.next() {
            if received.ends_programs() {
                lease.release();
                die_of_signal(received.signal);
            }
        }
        reap_inherited();
    }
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
    os::send_signal(nix::unistd::getpid(), signal);
    // The signal was blocked until now, and takes effect here.
    let _ = SigSet::empty().thread_set_mask();
    // Only the first process of a container gets here, because it cannot kill itself by a signal.
    os::exit(128 + signal)
}

/// An environment variable, `NAME=VALUE`, with its null byte.
struct Variable<const N: usize>(heapless::String<N>);

impl<const N: usize> Variable<N> {
    fn new(text: fmt::Arguments<'_>) -> Self {
        let mut entry = heapless::String::new();
        // The callers choose `N` so that every value fits.
        let _ = write!(entry, "{text}\0");
        Self(entry)
    }

    fn as_c_str(&self) -> &CStr {
        CStr::from_bytes_until_nul(self.0.as_bytes()).unwrap_or_default()
    }
}

/// The units of timeout(1), and milliseconds. Each has its length in microseconds. `ms` has to come before `s`.
const UNITS: [(&str, u64); 5] = [
    ("ms", 1_000),
    ("s", 1_000_000),
    ("m", 60_000_000),
    ("h", 3_600_000_000),
    ("d", 86_400_000_000),
];

/// Parses a time such as `2.5s` or `500ms`. A number without a unit is in seconds.
pub(super) fn parse_duration(value: &Value) -> Result<Duration, Failure> {
    let text = value.text;
    let with_unit = UNITS.iter().find_map(|(unit, us)| Some((text.strip_suffix(unit)?, *us)));
    let (number, unit_us) = with_unit.unwrap_or((text, 1_000_000));
    parse_decimal(number, unit_us).ok_or_else(|| {
        Failure::usage(format_args!(
            "{value} is no time such as 30, 2.5s, 500ms, 10m, 2h or 1d (a year at most)"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_the_units_of_timeout() {
        for (text, ms) in [
            ("30", 30_000),
            (".5", 500),
            ("500ms", 500),
            ("2.5s", 2_500),
            ("1.5m", 90_000),
            ("2h", 7_200_000),
            ("1d", 86_400_000),
        ] {
            let time = parse_duration(&Value::new("wait", text, false)).ok();
            assert_eq!(time, Some(Duration::from_millis(ms)), "{text}");
        }
    }
}
