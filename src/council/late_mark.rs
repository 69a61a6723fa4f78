//! A forced recovery may mark the founding claim only after the lost voters have returned, and have read it: the store
//! may have failed for both councils. So the leader of voters that have returned goes on *watching* the claim for a
//! while. The section "The inquiry" of `docs/council.md` has the rules.

use super::local::Participation;
use super::{ClaimCheck, ClaimStep, Council, Role, Rule};
use crate::time::{Duration, Instant};

/// For how long readings have to name the council. A recovered council repeats a failed write meanwhile.
const WATCH_TIME: Duration = Duration::from_secs(120);

/// While a leader [watches the claim](Council::awaits_late_mark), the time between two of its readings counts up to
/// this limit. The store may have failed in a longer gap.
pub const LONGEST_WATCH_GAP: Duration = Duration::from_secs(15);

/// The state of the watch. A greater value lasts longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
// All bytes of `Council::EMPTY` have to be zero.
#[repr(u8)]
pub(crate) enum Watch {
    Off,
    /// The watch ends at this instant if the store goes on answering. It ends only with a reading, or with a heartbeat
    /// of another leader.
    Until(Instant),
    /// No reading has named the council since the voters returned, so the watch has not begun to run out.
    Pending,
}

impl Watch {
    /// How much is left at `now`, if the last reading that has named the council began at `held_at`.
    fn rest(self, held_at: Instant, now: Instant) -> Duration {
        let end = match self {
            Self::Off => Instant::ZERO,
            Self::Until(until) => until.min(held_at + WATCH_TIME),
            Self::Pending => held_at + WATCH_TIME,
        };
        end.since(now.min(held_at + LONGEST_WATCH_GAP))
    }
}

impl Council {
    /// The voters have returned, and no reading has named their council since.
    pub(super) fn note_unchecked(&mut self, now: Instant) {
        self.inquiry.note_unchecked(now);
        if self.follows(Rule::AwaitLateMark) {
            self.participation.watch = Watch::Pending;
        }
    }

    /// A reading that began at `read_at` has named this council. The one before it began at `former_at`.
    pub(super) fn advance_watch(&mut self, former_at: Instant, read_at: Instant) {
        let watch = self.participation.watch;
        self.participation.watch = match watch {
            _ if self.inquiry.unchecked_since().is_some() => watch,
            Watch::Pending => Watch::Until(read_at + WATCH_TIME),
            Watch::Until(_) if self.role == Role::Leader => match watch.rest(former_at, read_at) {
                Duration::ZERO => Watch::Off,
                rest => watch.max(Watch::Until(read_at + rest)),
            },
            Watch::Until(_) | Watch::Off => watch,
        };
    }

    /// Another node leads. If it still watched the claim, its heartbeats would have prolonged the watch of this node.
    pub(super) fn drop_finished_watch(&mut self, now: Instant) {
        if self.participation.watch <= Watch::Until(now) {
            self.participation.watch = Watch::Off;
        }
    }

    /// The rest of the watch, which this leader adds to each heartbeat. So the next leader knows it, even if that node
    /// has just restarted, or the store has failed for long.
    pub(super) fn watch_news(&self, now: Instant) -> Option<ClaimCheck> {
        let Participation { watch, held_at, checks_end, .. } = self.participation;
        // A claim of the first release may never name the council.
        let is_open = watch != Watch::Pending || self.end_check_since().is_some();
        let age_ms = watch.rest(held_at, now).as_millis() as u32;
        let news = ClaimCheck { cluster: self.record.cluster, age_ms, step: ClaimStep::Watch };
        (checks_end && is_open && age_ms > 0 && self.follows(Rule::TellOfWatch)).then_some(news)
    }

    /// Handles [`ClaimStep::Watch`], which has this `rest`.
    pub(crate) fn handle_watch(&mut self, now: Instant, rest: Duration) {
        if self.role != Role::Leader {
            let told = Watch::Until(now + rest.min(WATCH_TIME));
            self.participation.watch = self.participation.watch.max(told);
        }
    }

    /// Whether this elected node gives way to the mark of another recovery, although it has seen the claim without that
    /// mark. Its driver then has to read the claim at least once in [`LONGEST_WATCH_GAP`]. This lasts for two minutes
    /// in which the store answers.
    #[must_use]
    pub fn awaits_late_mark(&self) -> bool {
        self.role == Role::Leader && self.participation.watch != Watch::Off
    }
}
