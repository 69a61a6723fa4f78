//! Reads the bounded clock regularly, so that the agent can report changes of the clock's state. Code that needs the
//! present time reads the clock itself.

use core::mem;

use log::Level;
use midge::{Duration, Instant, Node};

use crate::clock::TrueTime;
use crate::clock::VM_CLOCK_PATH;
use crate::clock::disruptions::Disruption;
use crate::clock::true_time::ClockState;
use crate::runtime::driver::with_slack;
use crate::runtime::settings::ClockSettings;
use crate::sys::logger::say;

/// How often the clock is read.
const INTERVAL: Duration = Duration::from_secs(1);

/// How often the agent looks for a segment of ClockBound while there is none.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct ClockWatch {
    pub(crate) time: TrueTime<'static>,
    next_read: Instant,
    /// The state that the last event has reported.
    reported: ClockState<'static>,
}

impl ClockWatch {
    /// The agent reports a segment that is missing at the start only if `--clockbound` names it. Otherwise, the machine
    /// may simply have no ClockBound.
    pub(crate) fn new(settings: &ClockSettings) -> Self {
        let paths = settings.segments;
        let mut time = TrueTime::new(paths, VM_CLOCK_PATH, settings.max_drift_ppm);
        time.is_required = settings.required;
        // There is a single path only if `--clockbound` names it. In this case, `reported` begins with an empty status,
        // which no clock has. So the first reading counts as a change, and the agent reports it.
        let reported = if paths.len() == 1 { ("", None, false) } else { time.state() };
        let next_read = if time.is_off() { Instant::FAR_FUTURE } else { Instant::ZERO };
        Self { time, next_read, reported }
    }

    /// When [`run`](Self::run) is due.
    pub(crate) fn poll_timeout(&self) -> Instant {
        with_slack(self.next_read)
    }

    /// Passes a reading of the clock to the node, and logs a disruption. Call this before the node handles input.
    pub(crate) fn run<const N: usize>(&mut self, now: Instant, node: &mut Node<N>) {
        self.time.refresh(node);
        if now >= self.next_read {
            self.time.update_node(node);
            let is_there = self.time.source().is_some();
            self.next_read = now + if is_there { INTERVAL } else { SEARCH_INTERVAL };
        }
        let Some(disruption) = self.time.take_disruption() else { return };
        let (word, ms) = match disruption {
            Disruption::Migrated => ("migrated", 0),
            Disruption::Paused => ("paused", 0),
            Disruption::Restored => ("restored", 0),
            Disruption::Suspected => ("suspected", 0),
            Disruption::Slept(time) => ("slept", time.as_millis()),
        };
        let note = if disruption == Disruption::Restored && node.record().has_vote() {
            "this voter is from a snapshot. If it has also run since that was taken, its old vote can make two leaders"
        } else {
            "this node cannot lead until all earlier leases are over"
        };
        say(Level::Warn, format_args!("disruption={word} slept_ms={ms} note=\"{note}\""));
    }

    /// Whether the state of the clock has changed since the last call.
    pub(crate) fn has_changed(&mut self) -> bool {
        let state = self.time.state();
        state != mem::replace(&mut self.reported, state)
    }
}
