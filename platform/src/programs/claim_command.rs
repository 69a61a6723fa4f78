//! Runs the program of `--bootstrap-cmd` for each call of the claim store. No other program delays it.

use core::fmt::{self, Write as _};

use midge::council::ClaimCall;
use midge::{Instant, Node};
use nix::unistd::Pid;

use crate::http::TextBuffer;
use crate::programs::child::{CommandLine, Ended, Limits, Program, Task};
use crate::programs::claim_answers::ClaimAnswers;
use crate::programs::variables::{VARIABLES_BYTES, write_for_command};
use crate::runtime::{Job, PROGRAM, Settings};
use crate::sys::os::{Reason, Strings};
use crate::sys::poll::Poll;
use crate::sys::socket::SocketPath;

/// The values of `MIDGE_EVENT_KIND`.
const READ: &str = "bootstrap_check";
const SWAP: &str = "bootstrap";

/// Room for the output. A program that writes more gets SIGTERM.
pub(crate) type Output = [u8; 4_096];

#[derive(Debug)]
pub(crate) struct ClaimCommand<'m> {
    command: Option<CommandLine>,
    environment: Strings,
    api: SocketPath,
    pub(crate) task: Task,
    output: &'m mut Output,
}

impl<'m> ClaimCommand<'m> {
    pub(crate) fn new(settings: &Settings, api: SocketPath, output: &'m mut Output) -> Self {
        Self {
            command: settings.commands[Job::FoundingClaim as usize],
            environment: settings.environment,
            api,
            task: Task::default(),
            output,
        }
    }

    /// Starts the program if the node has a call.
    pub(crate) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        node: &mut Node<N>,
        answers: &mut ClaimAnswers,
    ) {
        self.task.handle_timeout(now);
        let Some(command) = self.command else { return };
        let Some(call) = node.poll_claim(now) else { return };
        let mut variables = [0; VARIABLES_BYTES];
        let mut variables = TextBuffer::new(&mut variables);
        answers.kind = if call == ClaimCall::Read { READ } else { SWAP };
        write_for_command(node, answers.kind, self.api, &mut variables);
        if let ClaimCall::Swap { old, new } = call {
            // Writing to a text buffer cannot fail.
            let _ = write!(variables, "MIDGE_EVENT_ID={new}\0MIDGE_EVENT_REPLACES={old}\0");
        }
        let (variables, environment) = (variables.written(), self.environment);
        let program = Program { command, input: &[], variables, environment };
        let limits =
            Limits { time: ClaimAnswers::time_limit(node), output_bytes: self.output.len() };
        if let Err(error) = self.task.start(&program, limits, now, poll, PROGRAM) {
            answers.handle(now, node, Err(&format_args!("cannot start it: {}", Reason(error))));
        }
    }

    pub(crate) fn handle_output(&mut self, now: Instant) {
        self.task.handle_output(now, self.output);
    }

    /// Handles the end of a child process, if that is the program.
    pub(crate) fn handle_end<const N: usize>(
        &mut self,
        now: Instant,
        (pid, ended): (Pid, Ended),
        node: &mut Node<N>,
        answers: &mut ClaimAnswers,
    ) {
        let Some(outcome) = self.task.handle_end(now, pid, ended, self.output) else { return };
        let entry = entry_in(&self.output[..outcome.written]);
        let answer: Result<_, &dyn fmt::Display> = if !outcome.what.is_empty() {
            Err(&outcome)
        } else if entry.is_empty() && answers.kind == SWAP {
            Err(&"it printed no entry after a write")
        } else {
            Ok(entry)
        };
        answers.handle(now, node, answer);
    }

    /// Kills the program, because the node has started anew or has ended, and needs no answer.
    pub(crate) fn abandon(&mut self) {
        self.task = Task::default();
    }
}

/// The first line of the output, less a last word `replaces`.
fn entry_in(output: &[u8]) -> &str {
    let line = output.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = str::from_utf8(line.trim_ascii_end()).unwrap_or("?");
    line.strip_suffix(" replaces").unwrap_or(line).trim_ascii_end()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_the_first_line_without_blanks_and_the_word_replaces() {
        for (output, entry) in [
            (&b""[..], ""),
            (b" \n", ""),
            (b"\n ab v2-0 challenged \r\nmore\n\xff", "ab v2-0 challenged"),
            (b"ab  replaces\n", "ab"),
            (b"# no comment\n", "# no comment"),
            (b"ab\xff\n", "?"),
        ] {
            assert_eq!(entry_in(output), entry);
        }
    }
}
