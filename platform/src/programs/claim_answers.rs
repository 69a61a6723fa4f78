//! Hands the answers of the claim store to the node, and logs what they mean.

use core::fmt::{self, Write as _};

use heapless::String;
use log::Level;
use midge::council::{CLAIM_LEASE_MS, EntryState};
use midge::{Duration, Instant, Node};

use crate::programs::child::CommandLine;
use crate::programs::command_log::CommandLog;
use crate::runtime::PROGRAM_TIME_LIMIT;
use crate::sys::logger::say;

/// The log shows so many characters of an answer that is no entry.
const SHOWN: usize = 60;

/// What the claim store has answered so far, be it a program or a function.
#[derive(Debug)]
pub(crate) struct ClaimAnswers {
    /// The program of `--bootstrap-cmd`, if that is the store.
    command: Option<CommandLine>,
    /// The `MIDGE_EVENT_KIND` of the last call.
    pub(crate) kind: &'static str,
    /// The last call has failed, or its answer was no entry.
    pub(crate) fails: bool,
    log: CommandLog,
}

impl ClaimAnswers {
    pub(crate) const fn new(command: Option<CommandLine>) -> Self {
        Self { command, kind: "bootstrap", fails: false, log: CommandLog::new() }
    }

    /// How long a call may take. With calls of more than half the claim lease, a leader could not keep its right anyway.
    pub(crate) fn time_limit<const N: usize>(node: &Node<N>) -> Duration {
        let lease_ms = node.kernel().constants().claim_lease_ms.filter(|it| *it != 0);
        let lease = Duration::from_millis(lease_ms.unwrap_or(CLAIM_LEASE_MS).into());
        lease.scale(1, 2).min(PROGRAM_TIME_LIMIT)
    }

    /// Handles the result of a call of [`Node::poll_claim`]: the entry that the store has afterwards, or why the call
    /// has failed.
    pub(crate) fn handle<const N: usize>(
        &mut self,
        now: Instant,
        node: &mut Node<N>,
        answer: Result<&str, &dyn fmt::Display>,
    ) {
        let (before, council) = (node.claim_entry().copied(), node.record().council);
        let handled = node.handle_claim(now, answer.ok());
        self.fails = answer.is_err() || handled.is_err();
        match (answer, handled) {
            (Err(why), _) => self.log_failure(now, why, why),
            (Ok(text), Err(why)) => {
                let shown = |it| if matches!(it, ' '..='~' if it != '"') { it } else { '?' };
                let text: String<SHOWN> = text.chars().take(SHOWN).map(shown).collect();
                self.log_failure(now, &why, &format_args!("the store has `{text}`: {why}"));
            }
            (Ok(_), Ok(())) => {}
        }
        let Some(entry) = node.claim_entry().filter(|it| Some(**it) != before) else { return };
        let (own, id) = (node.record().council, entry.council.id);
        let was_challenged = before.is_some_and(|it| it.state == EntryState::Challenged);
        let (level, word, note) = match entry.state {
            EntryState::Held if entry.council == own && own != council => {
                (Level::Info, "taken", "this node founds a council")
            }
            EntryState::Held if entry.council == own && was_challenged => {
                (Level::Info, "defended", "the leader has removed the challenge")
            }
            EntryState::Challenged => {
                (Level::Warn, "challenged", "unless a leader objects, a new council takes over")
            }
            EntryState::Ended => (Level::Info, "ended", "the last voter has left"),
            EntryState::Held | EntryState::Missing => return,
        };
        say(level, format_args!("claim_store={word} cluster={id:016x} note=\"{note}\""));
    }

    /// A failure with the same `cause` as the last one is logged once a minute at most.
    fn log_failure(&mut self, now: Instant, cause: &dyn fmt::Display, note: &dyn fmt::Display) {
        let mut text = String::<SHOWN>::new();
        // The beginning is enough to tell two causes apart.
        let _ = write!(text, "{cause}");
        let failure = ("", midge::wire::crc_32c(text.as_bytes()).cast_signed());
        self.log.add(now, ("bootstrap-cmd", self.command, self.kind), failure, note);
    }
}

/// Call this when the node has left.
pub(crate) fn log_kept_claim<const N: usize>(node: &Node<N>) {
    if node.has_kept_claim() {
        let note =
            "cannot write that the cluster has ended, so the next one has to take the claim over";
        say(Level::Warn, format_args!("claim_store=kept note=\"{note}\""));
    }
}
