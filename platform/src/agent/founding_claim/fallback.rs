//! A store may refuse all writes, and still answer reads. So if the program has failed to restore the claim, or to show
//! that it can replace it, a *fallback* may follow: a run that only reads the claim. It runs beside the next attempts,
//! so it takes no time from them.

use midge::council::ClaimMark;
use midge::{Instant, Node};

use super::run::{CHECK, READ, RESTORE};
use super::{FoundingClaim, Run, RunResult, Step};
use crate::agent::claim_entry::{Answer, Entry, NO_ENTRY};

/// The kind in the result of a fallback of the last node. The program sees [`CHECK`].
pub(super) const FALLBACK: &str = "fallback";

#[derive(Debug)]
pub(super) struct Fallbacks {
    /// How many runs have failed in a row, perhaps only because they had to write.
    failures: u32,
    /// No fallback has been considered since the last one of these.
    may_follow: bool,
    /// When the last fallback has started.
    started_at: Option<Instant>,
    /// Its result, until the node has judged it.
    result: Option<RunResult>,
    /// When a fallback has last started that has found an entry that needs a write.
    needed_write_at: Option<Instant>,
}

impl Fallbacks {
    pub(super) const NONE: Self = Self {
        failures: 0,
        may_follow: false,
        started_at: None,
        result: None,
        needed_write_at: None,
    };

    /// Notes the `result` of a run that is no fallback.
    pub(super) fn note_result(&mut self, result: &RunResult) {
        self.may_follow = result.answer.is_err() && matches!(result.kind, RESTORE | READ);
        self.failures = if self.may_follow { self.failures.wrapping_add(1) } else { 0 };
    }

    /// Returns whether a fallback starts `now`. An open inquiry has begun at `inquiry_at`.
    fn start(&mut self, now: Instant, inquiry_at: Option<Instant>) -> bool {
        // Two and three attempts lie between the fallbacks in turn. With a fixed rhythm, the fallbacks could get all
        // connections that work, for example behind a load balancer with one failed server.
        let is_its_turn = matches!(self.failures % 5, 1 | 3) || inquiry_at > self.started_at;
        let starts = core::mem::take(&mut self.may_follow) && is_its_turn;
        if starts {
            self.started_at = Some(now);
        }
        starts
    }
}

impl FoundingClaim {
    /// Whether [`start_fallback`](Self::start_fallback) may return a run.
    pub(in crate::agent) const fn may_need_fallback(&self) -> bool {
        self.fallbacks.may_follow
    }

    /// Returns the fallback that has to start `now`, if one is due.
    pub(in crate::agent) fn start_fallback<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
    ) -> Option<Run> {
        // A node that gives its unused claim away has to write in any case.
        let starts = self.fallbacks.start(now, node.inquires_since()) && !self.is_giving;
        (starts && self.can_use_earlier_run(now)).then_some(Run::CHECK)
    }

    /// Keeps the `result` of a run that has gone on beside a later one, if it is of use.
    pub(in crate::agent) fn set_earlier_result(&mut self, result: RunResult) {
        // Only the later run shows whether the store fails now.
        if result.answer.is_err() || !self.can_use_earlier_run(result.started_at) {
            return;
        }
        if result.kind == CHECK && self.is_fallback(result.started_at) {
            self.fallbacks.result = Some(result);
        } else {
            self.set_result(result);
        }
    }

    /// Whether the last fallback has `started_at` this instant.
    pub(in crate::agent) fn is_fallback(&self, started_at: Instant) -> bool {
        self.fallbacks.started_at == Some(started_at)
    }

    /// If the last fallback has found news, makes it the result of the last run.
    pub(super) fn judge_fallback<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let Some(result) = self.fallbacks.result.take() else { return };
        let Ok(Answer { entry, .. }) = result.answer else { return };
        if entry == NO_ENTRY || entry == self.known.entry && self.known.is_outdated() {
            self.fallbacks.needed_write_at = Some(result.started_at);
        } else if is_news(now, node, entry) && self.can_use_earlier_run(result.started_at) {
            let kind = if self.step == Step::Read { FALLBACK } else { RESTORE };
            self.set_result(RunResult { kind, ..result });
        }
    }

    /// If a fallback in the present inquiry has shown that the store answers and needs a write, the inquiry lasts as
    /// long as it can. Without that write, the tokens of the next leader may be too low.
    pub(super) fn await_write<const N: usize>(&self, now: Instant, node: &mut Node<N>) {
        let is_needed = |since| self.fallbacks.needed_write_at >= Some(self.read_at.max(since));
        if self.is_awaited && node.inquires_since().is_some_and(is_needed) {
            let _ = node.prolong_end_check(now);
        }
    }
}

/// An `entry` that confirms the council is no news, unless that is in doubt: the store may have refused the mark of a
/// recovered council, too.
fn is_news<const N: usize>(now: Instant, node: &Node<N>, entry: Entry) -> bool {
    let council = node.council();
    let is_replaced = council.has_vote() && entry.replaces(council.mark());
    let is_own = council.holds_claim(entry.founder) && !is_replaced;
    !is_own || ClaimMark::shows_removal(entry.founder) || node.doubts_end(now)
}

#[cfg(test)]
mod tests {
    use midge::Duration;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// One attempt fails each second. Returns the seconds in which a fallback starts.
    fn starts(inquiry_at: Option<Instant>) -> Vec<u64> {
        let mut fallbacks = Fallbacks::NONE;
        let starts = |second: &u64| {
            let now = at(*second);
            fallbacks.note_result(&RunResult { kind: RESTORE, started_at: now, answer: Err(()) });
            fallbacks.start(now, inquiry_at.filter(|it| *it <= now))
        };
        (1..=12).filter(starts).collect()
    }

    #[test]
    fn fallback_follows_the_first_failure_and_then_has_no_fixed_rhythm() {
        assert_eq!(starts(None), [1, 3, 6, 8, 11]);
    }

    #[test]
    fn fallback_follows_the_first_failure_in_an_inquiry() {
        assert_eq!(starts(Some(at(4))), [1, 3, 4, 6, 8, 11]);
    }
}
