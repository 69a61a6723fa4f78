//! Logs the failures of the programs that the agent runs. If the same failure occurs several times in a row, it is
//! logged once a minute at most.

use core::fmt;

use log::Level;
use midge::{Duration, Instant};

use crate::programs::child::{COMMAND_BYTES, CommandLine};
use crate::sys::logger::say;
use crate::sys::text::Quoted;

/// For this long, the log leaves out repetitions of the last failure.
const INTERVAL: Duration = Duration::from_secs(60);

/// Identifies a failure, so that a repetition is recognised: a text, and a number such as an exit status (-1 = none).
pub(crate) type Failure = (&'static str, i32);

#[derive(Debug)]
pub(crate) struct CommandLog {
    /// The last logged failure, with the option that names the program, such as `on-event`.
    last: (&'static str, Failure),
    /// When the log may repeat the last failure.
    repeat_at: Instant,
    /// How many failures were left out since the last logged one.
    suppressed: u64,
}

impl CommandLog {
    pub(crate) const fn new() -> Self {
        Self { last: ("", ("", 0)), repeat_at: Instant::ZERO, suppressed: 0 }
    }

    /// Logs a failure, unless it repeats the last one too soon. `kind` says why the program ran: for example, the kind
    /// of the event. `note` describes the failure.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        (option, command, kind): (&'static str, Option<CommandLine>, &str),
        failure: Failure,
        note: &dyn fmt::Display,
    ) {
        if self.last == (option, failure) && now < self.repeat_at {
            self.suppressed += 1;
            return;
        }
        (self.last, self.repeat_at) = ((option, failure), now + INTERVAL);
        let mut space = [0; COMMAND_BYTES];
        // Log the program without its arguments, which may contain secrets.
        let command = command.map(|command| command.program(&mut space));
        let command = Quoted(command.and_then(|at| at.to_str().ok()).unwrap_or_default());
        let suppressed = core::mem::take(&mut self.suppressed);
        say(
            Level::Warn,
            format_args!(
                "event=command_failed option={option} command={command} for={kind} \
                 suppressed={suppressed} note=\"{note}\""
            ),
        );
    }
}
