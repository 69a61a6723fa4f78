//! `midge inbox`: runs a program for each message, one after the other. The output of the program is the answer.

use std::os::fd::AsFd;

use midge::Duration;
use midge::limits::MESSAGE_BYTES;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::Failure;
use super::client::{self, REQUEST_BYTES, start_request};
use super::connection::{self, TIMEOUT_SECS, send_all};
use super::leased_command::die_of_signal;
use super::options::Options;
use super::response::{BUFFER_BYTES, Broken, Response, error_text};
use crate::http::{PAGE_BYTES, TextBuffer};
use crate::programs::child::{
    CommandLine, Limits, Program, Task, check_command, next_ended, reap, reap_inherited,
};
use crate::programs::job::Signals;
use crate::services::messages::ANSWER_TIMEOUT;
use crate::sys::logger::complain;
use crate::sys::os::{self, Reason, Strings};
use crate::sys::poll::{Events, Interest, Poll, Token};
use crate::sys::socket::{Socket, SocketPath};
use crate::sys::text::{parse_number, same_word};

/// How long the program may run for one message.
const TIME_LIMIT: Duration = Duration::from_secs(30);

/// The pause before the next request if the agent does not run or is busy.
const RETRY_MS: u16 = 1_000;

const VARIABLES_BYTES: usize = 512;

/// Headers that describe a message. The program gets the value of each header in the environment variable next to it.
const VARIABLES: [(&[u8], &str); 3] = [
    (b"midge-kind", "MIDGE_MESSAGE_KIND"),
    (b"midge-from", "MIDGE_MESSAGE_FROM"),
    (b"midge-token", "MIDGE_TOKEN"),
];

const SIGNALS: Token = Token(0);
const OUTPUT: Token = Token(1);

type Text = [u8; MESSAGE_BYTES];

struct Inbox {
    path: SocketPath,
    kind: &'static str,
    command: CommandLine,
    environment: Strings,
    signals: Signals,
    poll: Poll,
}

pub(super) fn inbox(options: &Options) -> Result<(), Failure> {
    let Some(exec) = options.last("exec") else {
        return Err(Failure::usage(format_args!(
            "--exec CMD is missing: the program that answers"
        )));
    };
    let kinds = [("send", "?kind=send"), ("broadcast", "?kind=broadcast")];
    let kind = match options.last("kind") {
        None => "",
        Some(value) => value
            .choose(&kinds)
            .ok_or_else(|| Failure::usage(format_args!("{value} is neither send nor broadcast")))?,
    };
    let command = CommandLine::parse(exec.text)
        .map_err(|error| Failure::usage(format_args!("{exec} {error}")))?;
    if let Some(why) = check_command(command, options.environment) {
        return Err(Failure::failed(format_args!("{exec}: {why}")));
    }
    let (_, path) = connection::connect_to_agent(options)?;
    let cannot =
        |error| Failure::failed(format_args!("cannot wait for signals: {}", Reason(error)));
    let (signals, poll) = (Signals::new().map_err(cannot)?, Poll::new().map_err(cannot)?);
    poll.add(&signals, SIGNALS, Interest::Read).map_err(cannot)?;
    let environment = options.environment;
    Inbox { path, kind, command, environment, signals, poll }.run()
}

/// Prints why no messages come. Prints nothing if the agent does not run or is busy, because the next request may
/// succeed.
fn report(error: Broken) {
    let is_away = matches!(
        error,
        Broken::Ended
            | Broken::Silent(_)
            | Broken::System(
                Errno::ENOENT | Errno::ECONNREFUSED | Errno::ECONNRESET | Errno::EPIPE
            )
    );
    if !is_away {
        let _ = connection::explain(error);
    }
}

impl Inbox {
    fn run(&mut self) -> Result<(), Failure> {
        let (mut message, mut answer) = ([0; _], [0; _]);
        let mut reported = None;
        loop {
            let mut variables = [0; VARIABLES_BYTES];
            let mut variables = TextBuffer::new(&mut variables);
            match self.next_message(&mut message, &mut variables) {
                Ok((0, _)) => reported = None,
                Ok((id, len)) => {
                    reported = None;
                    let written = self.execute(&message[..len], variables.written(), &mut answer);
                    self.answer(id, written.map(|len| &answer[..len]));
                }
                Err(Broken::Reported(failure)) => return Err(failure),
                Err(error) => {
                    if reported != Some(error) {
                        report(error);
                        reported = Some(error);
                    }
                    self.wait(None, RETRY_MS);
                }
            }
        }
    }

    /// Returns the id and the length of the next message. The id is 0 if no message has come.
    fn next_message(
        &self,
        message: &mut Text,
        variables: &mut TextBuffer<'_>,
    ) -> Result<(u64, usize), Broken> {
        let mut space = [0; REQUEST_BYTES];
        variables.display(&format_args!("MIDGE_API={}\0", self.path));
        let mut request = start_request(&mut space, "GET /v1/inbox");
        request.push(self.kind.as_bytes());
        let stream = self.send(request, &[])?;
        let mut source = |space: &mut [u8]| self.receive(&stream, space);
        let (mut buffer, mut id) = ([0; BUFFER_BYTES], 0);
        let response = Response::read_head(&mut source, &mut buffer, &mut |name, value| {
            let is = |other: &[u8]| same_word(name.as_bytes(), other);
            if is(b"midge-id") {
                id = parse_number(value.as_bytes()).unwrap_or(0);
            }
            for (_, variable) in VARIABLES.iter().filter(|(header, _)| is(header)) {
                variables.display(&format_args!("{variable}={value}\0"));
            }
        })?;
        let status = response.status;
        if status >= 300 {
            let mut space = [0; PAGE_BYTES];
            let text = error_text(response.beginning(&mut space)?).unwrap_or_default();
            // The agent may be busy or leaving. After `Ended`, the caller tries again.
            if status >= 500 {
                return Err(Broken::Ended);
            }
            client::print_error("refuses", text);
            return Err(Broken::Reported(Failure::Failed));
        }
        Ok((id, response.beginning(message)?.len()))
    }

    /// Returns the length of the program's answer, or `None` if the program has failed.
    fn execute(&mut self, message: &[u8], variables: &[u8], answer: &mut Text) -> Option<usize> {
        let Self { command, environment, .. } = *self;
        let program = Program { command, input: message, variables, environment };
        let limits = Limits { time: TIME_LIMIT, output_bytes: answer.len() };
        let mut task = Task::default();
        if let Err(error) = task.start(&program, limits, os::now(), &self.poll, OUTPUT) {
            complain(format_args!("cannot start the program: {}", Reason(error)));
            return None;
        }
        let mut events = Events::new();
        loop {
            let timeout = task.poll_timeout().since(os::now());
            // An error does not matter: everything is checked after each wait.
            let _ = self.poll.wait(&mut events, Some(timeout));
            task.handle_output(os::now(), answer);
            task.handle_timeout(os::now());
            self.end_on_signal();
            while let Some((pid, ended)) = next_ended() {
                let outcome = task.handle_end(os::now(), pid, ended, answer);
                reap(pid);
                match outcome {
                    None => {}
                    Some(outcome) if outcome.what.is_empty() => return Some(outcome.written),
                    Some(outcome) => {
                        complain(format_args!("the program has failed: {outcome}"));
                        return None;
                    }
                }
            }
        }
    }

    /// Sends the program's answer to a message. `answer` is `None` if the program has failed. While the agent is busy,
    /// this function tries again, for at most [`ANSWER_TIMEOUT`].
    fn answer(&self, id: u64, mut answer: Option<&[u8]>) {
        let until = os::now() + ANSWER_TIMEOUT;
        loop {
            let mut space = [0; PAGE_BYTES];
            match self.try_answer(id, answer, &mut space) {
                Ok((..300, _)) => return,
                Ok((status @ ..500, text)) => {
                    client::print_error("refuses the answer", text);
                    // Status 404: the agent does not wait for this answer any more. If the agent refuses the answer for
                    // another reason, this function tells it once that the program has failed.
                    if status == 404 || answer.take().is_none() {
                        return;
                    }
                }
                // The agent has ended, and has forgotten the message.
                Err(Broken::System(Errno::ENOENT | Errno::ECONNREFUSED)) => return,
                _ if os::now() >= until => {
                    return complain(format_args!("the agent was too busy to take the answer"));
                }
                _ => self.wait(None, RETRY_MS),
            }
        }
    }

    /// Returns the HTTP status, and the text of an error.
    fn try_answer<'s>(
        &self,
        id: u64,
        answer: Option<&[u8]>,
        space: &'s mut [u8; PAGE_BYTES],
    ) -> Result<(u64, &'s str), Broken> {
        let mut start = [0; REQUEST_BYTES];
        let mut request = start_request(&mut start, "POST /v1/inbox/");
        request.number(id);
        request.push(if answer.is_some() { b"" } else { b"?failed=1" });
        let stream = self.send(request, answer.unwrap_or_default())?;
        let mut source = |space: &mut [u8]| self.receive(&stream, space);
        let mut buffer = [0; BUFFER_BYTES];
        let response = Response::read(&mut source, &mut buffer)?;
        let status = response.status;
        Ok((status, error_text(response.beginning(space)?).unwrap_or_default()))
    }

    fn send(&self, mut request: TextBuffer<'_>, body: &[u8]) -> Result<Socket, Broken> {
        let stream = connection::connect(&self.path).map_err(Broken::System)?;
        request.push(b" HTTP/1.1\r\nHost: midge\r\nConnection: close\r\nContent-Length: ");
        request.number(body.len() as u64);
        request.push(b"\r\n\r\n");
        for part in [request.written(), body] {
            send_all(&stream, part, TIMEOUT_SECS)?;
        }
        Ok(stream)
    }

    /// Reads from the agent. Waits without a time limit until there is something to read.
    fn receive(&self, stream: &Socket, space: &mut [u8]) -> Result<usize, Broken> {
        loop {
            match stream.receive(space) {
                Err(Errno::EAGAIN) => self.wait(Some(stream), u16::MAX),
                Err(Errno::EINTR) => {}
                result => return result.map_err(Broken::System),
            }
        }
    }

    fn wait(&self, stream: Option<&Socket>, ms: u16) {
        let signals = PollFd::new(self.signals.as_fd(), PollFlags::POLLIN);
        let stream = stream.map(|stream| PollFd::new(stream.as_fd(), PollFlags::POLLIN));
        let mut fds = [Some(signals), stream].into_iter().flatten().collect::<Vec<_>>();
        // An error does not matter: the caller tries again.
        let _ = poll(&mut fds, PollTimeout::from(ms));
        self.end_on_signal();
        // `reap_inherited` would also reap a program that `execute` has started, but none runs during `wait`.
        reap_inherited();
    }

    /// Ends this process if it has received a signal such as SIGTERM. A running program ends, too: see
    /// [`crate::programs::child`].
    fn end_on_signal(&self) {
        while let Some(received) = self.signals.next() {
            if received.ends_programs() {
                die_of_signal(received.signal);
            }
        }
    }
}
