//! `midge inbox`: runs a program for each message, one after the other. The output of the program is the answer.

use core::{fmt, iter};
use std::os::fd::AsFd;

use midge::Duration;
use midge::limits::MESSAGE_BYTES;
use midge::message::Fault;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::Failure;
use super::call::{Broken, Call};
use super::client::{explain, refusal, wait_for};
use super::connection::{connect, find_agent};
use super::job::die_of_signal;
use super::options::{Options, among};
use crate::programs::child::{
    CommandLine, Limits, Program, Task, check_command, next_ended, reap, reap_inherited,
};
use crate::programs::job::Signals;
use crate::services::messages::LATE_ANSWER;
use crate::sys::logger::complain;
use crate::sys::os::{self, Reason, Strings};
use crate::sys::poll::{Events, Interest, Poll, Token};
use crate::sys::socket::SocketPath;
use crate::sys::text::parse_number;

/// The program runs this much longer than its sender waits, because the agent knows that time only roughly.
const SPARE_TIME: Duration = Duration::from_millis(100);

/// The pause before the next request if the agent does not run or is busy.
const RETRY_MS: u16 = 1_000;

/// How long an agent that hangs delays the end of this process.
const LAST_WORD_TIMEOUT: Duration = Duration::from_secs(2);

const VARIABLES_BYTES: usize = 512;

const SIGNALS: Token = Token(0);
const OUTPUT: Token = Token(1);

struct Inbox {
    path: SocketPath,
    command: CommandLine,
    environment: Strings,
    signals: Signals,
    poll: Poll,
    call: Call,
}

pub(super) fn inbox(options: &Options) -> Result<(), Failure> {
    let Some(exec) = options.last("exec") else {
        return Err(Failure::usage(format_args!(
            "--exec CMD is missing: the program that answers"
        )));
    };
    let query = match options.last("kind").map(|value| (value, among(value.text, "send broadcast")))
    {
        None => "",
        Some((_, Some(0))) => "?kind=send",
        Some((_, Some(_))) => "?kind=broadcast",
        Some((value, None)) => {
            return Err(Failure::usage(format_args!("{value} is neither send nor broadcast")));
        }
    };
    let command = CommandLine::parse(exec.text)
        .map_err(|error| Failure::usage(format_args!("{exec} {error}")))?;
    let environment = options.environment;
    if let Some(why) = check_command(command, environment) {
        return Err(Failure::failed(format_args!("{exec}: {why}")));
    }
    let (_, path) = find_agent(options)?;
    let cannot =
        |error| Failure::failed(format_args!("cannot wait for signals: {}", Reason(error)));
    let (signals, poll) = (Signals::new().map_err(cannot)?, Poll::new().map_err(cannot)?);
    poll.add(&signals, SIGNALS, Interest::Read).map_err(cannot)?;
    Inbox { path, command, environment, signals, poll, call: Call::default() }.run(query)
}

impl Inbox {
    fn run(&mut self, query: &str) -> Result<(), Failure> {
        let mut reported = None;
        loop {
            let result = self.ask(format_args!("GET /v1/inbox{query}"), &[]);
            match result {
                Ok(..300) => self.handle_message(),
                Ok(300..500) => return Err(refusal(&self.call)),
                // The agent is busy, leaving or away. It may come back.
                _ => {
                    if let Err(error @ (Broken::Nonsense | Broken::System(Errno::EACCES))) = result
                        && reported != Some(error)
                    {
                        explain(error);
                    }
                    self.wait(RETRY_MS.into());
                }
            }
            reported = result.err();
        }
    }

    fn handle_message(&mut self) {
        let number = |name| parse_number(self.call.header(name)?.as_bytes());
        let (Some(id), Some(left_ms)) = (number("midge-id"), number("midge-left-ms")) else {
            return;
        };
        let until = os::now() + Duration::from_millis(left_ms) + LATE_ANSWER;
        // If this process is killed, the agent learns of it at once.
        let _hold = self.tell(format_args!("POST /v1/inbox/{id}?hold=1"));
        let mut space = [0; MESSAGE_BYTES];
        let answer = self.execute(id, left_ms, &mut space).map(|len| &space[..len]);
        let start = answering(id, answer.err());
        loop {
            match self.ask(format_args!("{start}"), answer.unwrap_or_default()) {
                Ok(..300) => return,
                // The agent has ended, and has forgotten the message.
                Err(error) if error.is_no_agent() => return,
                Ok(500..) | Err(_) if os::now() < until => self.wait(RETRY_MS.into()),
                Ok(_) => {
                    return complain(format_args!(
                        "the agent refuses the answer: {}",
                        self.call.error()
                    ));
                }
                Err(error) => return complain(format_args!("{error}")),
            }
        }
    }

    /// Runs the program for the message in `call`. Returns the length of its answer.
    fn execute(&mut self, id: u64, left_ms: u64, answer: &mut [u8]) -> Result<usize, Fault> {
        let Self { path, command, environment, call, .. } = &*self;
        let header = |name| call.header(name).unwrap_or_default();
        let (kind, from, token) =
            (header("midge-kind"), header("midge-from"), header("midge-token"));
        let (token_name, end) = if token.is_empty() { ("", "") } else { ("MIDGE_TOKEN=", "\0") };
        let mut variables = heapless::String::<VARIABLES_BYTES>::new();
        // The longest path and address fit.
        let _ = fmt::write(
            &mut variables,
            format_args!(
                "MIDGE_API={path}\0MIDGE_MESSAGE_KIND={kind}\0MIDGE_MESSAGE_FROM={from}\0\
                 MIDGE_MESSAGE_LEFT_MS={left_ms}\0{token_name}{token}{end}"
            ),
        );
        let (command, environment, variables) = (*command, *environment, variables.as_bytes());
        let program = Program { command, input: call.body(), variables, environment };
        let limits = Limits {
            time: Duration::from_millis(left_ms) + SPARE_TIME,
            output_bytes: answer.len(),
        };
        let mut task = Task::default();
        if let Err(error) = task.start(&program, limits, os::now(), &self.poll, OUTPUT) {
            complain(format_args!("cannot start the program: {}", Reason(error)));
            return Err(Fault::Unknown);
        }
        let mut events = Events::new();
        loop {
            let timeout = task.poll_timeout().since(os::now());
            // An error does not matter: everything is checked after each wait.
            let _ = self.poll.wait(&mut events, Some(timeout));
            task.handle_output(os::now(), answer);
            task.handle_timeout(os::now());
            if let Some(signal) = self.ending_signal() {
                drop(task);
                let start = answering(id, Some(Fault::Signal(signal as u8)));
                // The agent has to read this before the end of the hold, which names no cause.
                if let Some(source) = self.tell(format_args!("{start}")).source() {
                    wait_for(source, PollFlags::POLLIN, LAST_WORD_TIMEOUT);
                }
                die_of_signal(signal);
            }
            while let Some((pid, ended)) = next_ended() {
                let outcome = task.handle_end(os::now(), pid, ended, answer);
                reap(pid);
                let Some(outcome) = outcome else { continue };
                let Some(fault) = outcome.fault(ended) else { return Ok(outcome.written) };
                complain(format_args!("the program has failed: {outcome}"));
                return Err(fault);
            }
        }
    }

    /// Sends a request whose answer does not matter. The connection is open until the result is dropped.
    fn tell(&self, start: fmt::Arguments<'_>) -> Call {
        let mut call = Call::default();
        if let Ok(socket) = connect(&self.path) {
            let _ = call.send(socket, start, false, &[]);
        }
        call
    }

    /// Sends a request, and waits without a time limit for the answer. Returns its status.
    fn ask(&mut self, start: fmt::Arguments<'_>, body: &[u8]) -> Result<u16, Broken> {
        self.call.send(connect(&self.path).map_err(Broken::System)?, start, false, body)?;
        let mut result = Ok(false);
        while result == Ok(false) {
            self.wait(PollTimeout::NONE);
            result = self.call.receive();
        }
        self.call.close();
        result.map(|_| self.call.status)
    }

    /// Waits for a signal, or for more of an answer.
    fn wait(&self, timeout: PollTimeout) {
        let sources = [self.signals.as_fd(), self.call.source().unwrap_or(self.signals.as_fd())];
        // An error does not matter: the caller tries again.
        let _ = poll(&mut sources.map(|source| PollFd::new(source, PollFlags::POLLIN)), timeout);
        if let Some(signal) = self.ending_signal() {
            die_of_signal(signal);
        }
        // This would also reap a program that `execute` has started, but none runs now.
        reap_inherited();
    }

    /// A signal such as SIGTERM that this process has received.
    fn ending_signal(&self) -> Option<i32> {
        iter::from_fn(|| self.signals.next()).find(|it| it.ends_programs()).map(|it| it.signal)
    }
}

/// The method and the target of the request that answers a message.
fn answering(id: u64, fault: Option<Fault>) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        write!(f, "POST /v1/inbox/{id}?failed={}", u64::from(fault.is_some()))?;
        match fault {
            None | Some(Fault::Unknown) => Ok(()),
            Some(Fault::Status(status)) => write!(f, "&status={}", u64::from(status)),
            Some(Fault::Signal(signal)) => write!(f, "&signal={}", u64::from(signal)),
            Some(Fault::Time) => f.write_str("&exceeded=time"),
            Some(Fault::Output) => f.write_str("&exceeded=output"),
        }
    })
}
