//! Hands the answers of the claim store to the node, and logs what they mean.

use core::fmt;

use heapless::String;
use log::Level;
use midge::council::{CLAIM_LEASE_MS, EntryState};
use midge::{Duration, Instant, Node};

use super::TIME_LIMIT;
use super::child::CommandLine;
use super::command_log::CommandLog;
use crate::sys::logger::say;

/// The values of `MIDGE_EVENT_KIND`.
pub(super) const READ: &str = "bootstrap_check";
pub(super) const SWAP: &str = "bootstrap";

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
    pub(crate) fn new(command: Option<CommandLine>) -> Self {
        Self { command, kind: SWAP, fails: false, log: CommandLog::default() }
    }

    /// How long a call may take. With calls of more than half the claim lease, a leader could not keep its right anyway.
    pub(crate) fn time_limit<const N: usize>(node: &Node<N>) -> Duration {
        let lease_ms = node.kernel().constants().claim_lease_ms.filter(|it| *it != 0);
        let lease = Duration::from_millis(lease_ms.unwrap_or(CLAIM_LEASE_MS).into());
        lease.scale(1, 2).min(TIME_LIMIT)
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
        let program = ("bootstrap-cmd", self.command, self.kind);
        match (answer, handled) {
            (Err(why), _) => self.log.add(now, program, why),
            (Ok(text), Err(why)) => {
                let shown = |it| if matches!(it, ' '..='~' if it != '"') { it } else { '?' };
                let text: String<SHOWN> = text.chars().take(SHOWN).map(shown).collect();
                self.log.add(now, program, &format_args!("the store has `{text}`: {why}"));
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
}

/// Call this when the node has left.
pub(crate) fn log_kept_claim<const N: usize>(node: &Node<N>) {
    if node.has_kept_claim() {
        let note =
            "cannot write that the cluster has ended, so the next one has to take the claim over";
        say(Level::Warn, format_args!("claim_store=kept note=\"{note}\""));
    }
}
