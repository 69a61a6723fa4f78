//! A forced recovery may mark the founding claim only after the lost voters have returned, and have read it: the store
//! may have failed for both councils. So the leader of voters that have returned goes on *watching* the claim for a
//! while. The section "The inquiry" of `docs/council.md` has the rules.

use super::local::Participation;
use super::{ClaimCheck, ClaimStep, Council, Role, Rule};
use crate::time::{Duration, Instant};

/// For how long readings have to name the council. A recovered council repeats a failed write meanwhile.
const WATCH_TIME: Duration = Duration::from_secs(120);

/// The time between two readings of the leader counts up to this limit. The store may have failed in a longer gap.
const LONGEST_GAP: Duration = Duration::from_secs(15);

impl Council {
    /// The voters have returned, and no reading has named their council since.
    pub(super) fn note_unchecked(&mut self, now: Instant) {
        self.inquiry.note_unchecked(now);
        if self.follows(Rule::AwaitLateMark) {
            self.participation.watches_until = Instant::FAR_FUTURE;
        }
    }

    /// A reading that began at `read_at` has named this council. The one before it began at `former_at`.
    pub(super) fn advance_watch(&mut self, former_at: Instant, read_at: Instant) {
        let until = self.participation.watches_until;
        self.participation.watches_until = if self.inquiry.unchecked_since().is_some() {
            until
        } else if until == Instant::FAR_FUTURE {
            read_at + WATCH_TIME
        } else if self.awaits_late_mark() {
            let after_gap = read_at + until.since(former_at).min(WATCH_TIME) - LONGEST_GAP;
            let until = until.max(after_gap);
            if read_at < until { until } else { Instant::ZERO }
        } else {
            until
        };
    }

    /// Another node leads. If it still watched the claim, its heartbeats would have prolonged the watch of this node.
    pub(super) fn drop_finished_watch(&mut self, now: Instant) {
        if self.participation.watches_until <= now {
            self.participation.watches_until = Instant::ZERO;
        }
    }

    /// The rest of the watch, which this leader adds to each heartbeat. So the next leader knows it, even if that node
    /// has just restarted, or the store has failed for long.
    pub(super) fn watch_news(&self, now: Instant) -> Option<ClaimCheck> {
        let Participation { watches_until, held_at, checks_end, .. } = self.participation;
        // A claim of the first release may never name the council.
        let is_open = watches_until != Instant::FAR_FUTURE || self.end_check_since().is_some();
        let end = watches_until.min(held_at + WATCH_TIME);
        let age_ms = end.millis_since(now.min(held_at + LONGEST_GAP));
        let news = ClaimCheck { cluster: self.record.cluster, age_ms, step: ClaimStep::Watch };
        (checks_end && is_open && age_ms > 0 && self.follows(Rule::TellOfWatch)).then_some(news)
    }

    /// Handles [`ClaimStep::Watch`], which has this `rest`.
    pub(crate) fn handle_watch(&mut self, now: Instant, rest: Duration) {
        if self.role != Role::Leader {
            let until = now + rest.min(WATCH_TIME);
            self.participation.watches_until = self.participation.watches_until.max(until);
        }
    }

    /// Whether this elected node gives way to the mark of another recovery, although it has seen the claim without that
    /// mark. Its driver then has to read the claim at least every 15 s. This lasts for two minutes in which the store
    /// answers.
    #[must_use]
    pub fn awaits_late_mark(&self) -> bool {
        self.role == Role::Leader && self.participation.watches_until != Instant::ZERO
    }
}
