//! Sends a request to the agent on this host, waits for the answer, and prints it.

use core::fmt;
use std::os::fd::BorrowedFd;

use midge::Duration;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::isatty;

use super::call::{Broken, Call};
use super::connection::{TIMEOUT, connect, find_agent};
use super::options::Options;
use super::{Failure, write};
use crate::sys::os;
use crate::sys::socket::SocketPath;

const WATCH_INTERVAL: Duration = Duration::from_secs(1);

const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

/// Takes a part of the output.
pub(super) type Sink<'a> = dyn FnMut(&[u8]) -> Result<(), Failure> + 'a;

/// The methods take the method and the target of a request as `start`, such as `GET /v1/stats`.
pub(super) struct Client<'a> {
    options: &'a Options,
    pub(super) wants_json: bool,
    pub(super) body: &'a [u8],
    /// The longest wait for the next bytes of the answer.
    pub(super) timeout: Duration,
    pub(super) call: Call,
}

impl<'a> Client<'a> {
    pub(super) fn new(options: &'a Options) -> Self {
        Self {
            options,
            wants_json: options.has("json"),
            body: &[],
            timeout: TIMEOUT,
            call: Call::default(),
        }
    }

    /// Returns the body of the answer.
    pub(super) fn ask(&mut self, start: fmt::Arguments<'_>) -> Result<&[u8], Failure> {
        self.begin(start)?;
        self.rest()
    }

    /// Returns the status of the answer, which is in `call`. Prints no error.
    pub(super) fn ask_quietly(
        &mut self,
        path: &SocketPath,
        start: fmt::Arguments<'_>,
    ) -> Result<u16, Broken> {
        self.call.send(
            connect(path).map_err(Broken::System)?,
            start,
            self.wants_json,
            self.body,
        )?;
        while !self.receive()? {}
        Ok(self.call.status)
    }

    /// After [`begin`](Self::begin), returns the body of the answer.
    pub(super) fn rest(&mut self) -> Result<&[u8], Failure> {
        while !self.receive().map_err(explain)? {}
        Ok(self.call.body())
    }

    /// Prints the answer; with `--watch`, again and again. The whole answer is read first: a person who reads in a
    /// pager is slow, and the agent ends the connection of a slow reader.
    pub(super) fn show(&mut self, start: fmt::Arguments<'_>) -> Result<(), Failure> {
        repeat(self.options, &mut |sink| sink(self.ask(start)?))
    }

    /// Sends the request, and waits for the head of the answer. If the answer is an error, prints it.
    pub(super) fn begin(&mut self, start: fmt::Arguments<'_>) -> Result<(), Failure> {
        let (socket, _) = find_agent(self.options)?;
        self.call.send(socket, start, self.wants_json, self.body).map_err(explain)?;
        while !matches!(self.call.status, 200..300) {
            if self.receive().map_err(explain)? && !matches!(self.call.status, 200..300) {
                return Err(refusal(&self.call));
            }
        }
        Ok(())
    }

    /// After [`begin`](Self::begin), hands each line of the answer to `sink` as soon as it has come.
    pub(super) fn lines(&mut self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let mut is_complete = false;
        loop {
            while let Some(end) = self.call.body().iter().position(|byte| *byte == b'\n') {
                sink(&self.call.body()[..=end])?;
                self.call.consume(end + 1);
            }
            if is_complete {
                return Ok(());
            }
            is_complete = self.receive().map_err(explain)?;
        }
    }

    /// After the answer, waits until the agent closes the connection.
    pub(super) fn wait_for_end(&mut self) -> Result<(), Failure> {
        loop {
            self.wait().map_err(explain)?;
            if self.call.receive().is_err() {
                return Ok(());
            }
        }
    }

    /// Waits for more of the answer, unless it is complete. Returns whether it is.
    fn receive(&mut self) -> Result<bool, Broken> {
        if self.call.is_complete() {
            return Ok(true);
        }
        self.wait()?;
        self.call.receive()
    }

    fn wait(&self) -> Result<(), Broken> {
        let source = self.call.source().ok_or(Broken::Ended)?;
        if wait_for(source, PollFlags::POLLIN, self.timeout) { Ok(()) } else { Err(Broken::Silent) }
    }
}

/// Returns `false` if the time is over, and nothing has happened.
pub(super) fn wait_for(source: BorrowedFd<'_>, events: PollFlags, time: Duration) -> bool {
    let timeout = PollTimeout::try_from(time.as_millis()).unwrap_or(PollTimeout::MAX);
    poll(&mut [PollFd::new(source, events)], timeout) != Ok(0)
}

/// Prints why there is no answer.
pub(super) fn explain(broken: Broken) -> Failure {
    let failure = match broken {
        Broken::TooLong => Failure::Usage,
        Broken::Nonsense => Failure::Failed,
        Broken::Silent | Broken::Ended | Broken::System(_) => Failure::Unreachable,
    };
    failure.because(format_args!("{broken}"))
}

/// Prints the error with which the agent has answered.
pub(super) fn refusal(call: &Call) -> Failure {
    let failure = if call.status == 400 { Failure::Usage } else { Failure::Failed };
    let verb = if call.status < 500 { "refuses" } else { "says" };
    failure.because(format_args!("the agent {verb}: {}", call.error()))
}

/// Prints what a command has changed. The command goes on even if nobody reads the output.
pub(super) fn report(bytes: &[u8]) -> Result<(), Failure> {
    match write(bytes) {
        Err(Failure::OutputClosed) => Ok(()),
        result => result,
    }
}

/// Prints what `get` hands to its sink; with `--watch`, again and again.
pub(super) fn repeat(
    options: &Options,
    get: &mut dyn FnMut(&mut Sink<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !options.has("watch") {
        return get(&mut write);
    }
    // A terminal is cleared before each answer. Files, pipes and dumb terminals get an empty line between the answers.
    let clears =
        options.environment.variable("TERM") != Some("dumb") && isatty(os::stdout()) == Ok(true);
    let mut before = if clears { CLEAR_SCREEN } else { b"" };
    loop {
        let mut written = Ok(());
        let result = get(&mut |answer| {
            written = write(before).and_then(|()| write(answer));
            written
        });
        written?;
        // After an error of the agent, the next request may succeed.
        if result != Err(Failure::Failed) {
            result?;
        }
        check_reader(WATCH_INTERVAL)?;
        before = if clears { CLEAR_SCREEN } else { b"\n" };
    }
}

/// Waits for this time. Returns an error as soon as the program that reads the output has gone.
pub(super) fn check_reader(time: Duration) -> Result<(), Failure> {
    if wait_for(os::stdout(), PollFlags::empty(), time) {
        Err(Failure::OutputClosed)
    } else {
        Ok(())
    }
}
