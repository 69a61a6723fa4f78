//! The hooks are the programs of `--on-event` and `--on-leader`. Each gets its events one at a time, in order.

use core::fmt;

use log::Level;
use midge::{Duration, Instant};

use crate::sys::logger::say;

/// The log reports lost events at most this often.
const LOST_INTERVAL: Duration = Duration::from_secs(60);

/// The events of the agent, as hooks see them.
pub(crate) trait Feed {
    /// Moves the hook past the events that it skips, and counts them. Returns the kind of the event at which it stands
    /// then, if that has happened.
    fn next(&self, hook: &mut Hook) -> Option<&'static str>;

    /// Writes the variables about the event at which the hook stands, each with a null byte at its end, and the event as
    /// a line of JSON. Returns the length of that line.
    fn describe(&self, hook: &Hook, variables: &mut dyn fmt::Write, input: &mut [u8]) -> usize;
}

/// What has become of the events for a hook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HookStats {
    /// Programs that were started.
    pub(crate) runs: u64,
    /// Programs that have failed.
    pub(crate) failed: u64,
    /// Events that a later one has replaced.
    pub(crate) merged: u64,
    /// Events that were overwritten before their turn.
    pub(crate) lost: u64,
}

/// The position of one hook in the events.
#[derive(Debug)]
pub(crate) struct Hook {
    /// Whether this is the hook of `--on-leader`.
    pub(crate) of_leader: bool,
    /// The sequence number of the next event.
    pub(crate) next: u64,
    pub(crate) stats: HookStats,
    /// How many of the lost events the log has reported.
    lost_logged: u64,
    next_log: Instant,
}

impl Hook {
    pub(crate) fn new(of_leader: bool) -> Self {
        let stats = HookStats::default();
        Self { of_leader, next: 1, stats, lost_logged: 0, next_log: Instant::ZERO }
    }

    pub(crate) fn mark_started(&mut self) {
        self.next += 1;
        self.stats.runs += 1;
    }

    pub(super) fn log_lost(&mut self, now: Instant) {
        let lost = self.stats.lost - self.lost_logged;
        if lost > 0 && now >= self.next_log {
            (self.lost_logged, self.next_log) = (self.stats.lost, now + LOST_INTERVAL);
            let note = "events come faster than hooks run; midge members shows the present state";
            say(Level::Warn, format_args!("event=hooks_late lost={lost} note=\"{note}\""));
        }
    }
}
