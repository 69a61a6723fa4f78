//! Logs the failures of a program. If the same failure occurs several times in a row, it is logged once a minute at
//! most.

use core::fmt::{self, Write as _};

use heapless::String;
use log::Level;
use midge::{Duration, Instant};

use super::child::{COMMAND_BYTES, CommandLine};
use crate::sys::files::checksum;
use crate::sys::logger::say;
use crate::sys::text::Quoted;

const INTERVAL: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct CommandLog {
    /// A checksum of the last logged note, and when the log may repeat it.
    last: Option<(u64, Instant)>,
    /// How many failures were left out since then.
    suppressed: u64,
}

impl CommandLog {
    /// `option` names the program, such as `on-event`. `kind` says why it ran, and `why` describes the failure.
    pub(super) fn add(
        &mut self,
        now: Instant,
        (option, command, kind): (&str, Option<CommandLine>, &str),
        why: &dyn fmt::Display,
    ) {
        let mut note = String::<512>::new();
        let _ = write!(note, "{why}");
        let sum = checksum(note.as_bytes());
        if self.last.is_some_and(|(last, repeat_at)| last == sum && now < repeat_at) {
            self.suppressed += 1;
            return;
        }
        self.last = Some((sum, now + INTERVAL));
        let mut space = [0; COMMAND_BYTES];
        // The arguments of the program may contain secrets.
        let command = command.map(|command| command.program(&mut space));
        let command = Quoted(command.and_then(|at| at.to_str().ok()).unwrap_or_default());
        let suppressed = core::mem::take(&mut self.suppressed);
        say(
            Level::Warn,
            format_args!(
                "event=command_failed option={option} command={command} for={kind} \
                 suppressed={suppressed} note=\"{why}\""
            ),
        );
    }
}
