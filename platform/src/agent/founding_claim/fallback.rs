//! A store may refuse all writes, and still answer reads. An *attempt* is a run of the program that has to restore the
//! claim, or to show that it can replace it. While attempts fail, a *fallback* runs beside them, which only reads.

use midge::council::ClaimMark;
use midge::{Duration, Instant, Node};

use super::run::{CHECK, READ, RESTORE};
use super::{FoundingClaim, Run, RunResult, Step};
use crate::agent::claim_entry::{Answer, Entry, NO_ENTRY};

/// The kind in the result of a fallback of the last node. The program sees [`CHECK`].
pub(super) const FALLBACK: &str = "fallback";

/// A fallback starts when an attempt has failed, or has run for this long. So the attempt connects to the store first.
const HEAD_START: Duration = Duration::from_secs(1);

fn is_attempt(kind: &str) -> bool {
    matches!(kind, RESTORE | READ)
}

/// Whether the run of this `kind` that has `started_at` this instant is an attempt, and has had its head start.
fn is_slow_attempt(now: Instant, kind: &str, started_at: Instant) -> bool {
    is_attempt(kind) && now.since(started_at) >= HEAD_START
}

#[derive(Debug)]
pub(super) struct Fallbacks {
    /// How many attempts have failed in a row.
    failures: u32,
    /// The number of the last attempt in that row that has had a fallback; 0 = none.
    accompanied: u32,
    /// When the last fallback has started.
    started_at: Option<Instant>,
    /// Its result, until the node has judged it.
    result: Option<RunResult>,
    /// When a fallback has last started that has found an entry that needs a write.
    needed_write_at: Option<Instant>,
}

impl Fallbacks {
    pub(super) const NONE: Self =
        Self { failures: 0, accompanied: 0, started_at: None, result: None, needed_write_at: None };

    /// Notes the `result` of a run that is no fallback.
    pub(super) fn note_result(&mut self, result: &RunResult) {
        if result.answer.is_err() && is_attempt(result.kind) {
            self.failures = self.failures.saturating_add(1);
        } else {
            (self.failures, self.accompanied) = (0, 0);
        }
    }

    /// The number of the attempt that needs a fallback `now`, if one does. `running` has the kind and the start of the
    /// present run. An open inquiry has begun at `inquiry_at`.
    fn due(
        &self,
        now: Instant,
        running: Option<(&str, Instant)>,
        inquiry_at: Option<Instant>,
    ) -> Option<u32> {
        let attempt = match running {
            None => self.failures,
            Some((kind, at)) if is_slow_attempt(now, kind, at) => self.failures.saturating_add(1),
            Some(_) => return None,
        };
        // Behind a load balancer with a failed server, a fallback may get the connection that works. So the first
        // attempt has none, and the others have no fixed rhythm.
        let is_its_turn = matches!(attempt % 5, 2 | 4) || inquiry_at > self.started_at;
        (is_its_turn && attempt > self.accompanied.max(1)).then_some(attempt)
    }

    const fn note_start(&mut self, now: Instant, attempt: u32) {
        (self.started_at, self.accompanied) = (Some(now), attempt);
    }
}

impl FoundingClaim {
    /// The number of the attempt that needs a fallback `now`, if one does. `running` has the kind and the start of the
    /// present run.
    pub(in crate::agent) fn due_fallback<const N: usize>(
        &self,
        now: Instant,
        running: Option<(&str, Instant)>,
        node: &Node<N>,
    ) -> Option<u32> {
        // A node that gives its unused claim away has to write in any case.
        let is_of_use = !self.is_giving && matches!(self.step, Step::None | Step::Read);
        self.fallbacks.due(now, running, node.inquires_since()).filter(|_| is_of_use)
    }

    /// Whether the run of this `kind` that has `started_at` this instant repeats a failed attempt, and is slow.
    pub(in crate::agent) fn is_slow_repetition(
        &self,
        now: Instant,
        kind: &str,
        started_at: Instant,
    ) -> bool {
        self.fallbacks.failures > 0 && is_slow_attempt(now, kind, started_at)
    }

    /// Returns the fallback for this `attempt`, which starts `now`.
    pub(in crate::agent) const fn start_fallback(&mut self, now: Instant, attempt: u32) -> Run {
        self.fallbacks.note_start(now, attempt);
        Run::CHECK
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
    let is_doubted = node.doubts_end(now) || node.is_asked_by_restarted_voter(now);
    !is_own || is_doubted || ClaimMark::shows_removal(entry.founder)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// An attempt starts every 10 s, and fails after `run_secs`. Returns the seconds in which a fallback starts.
    fn starts(run_secs: u64, inquiry_at: Option<Instant>) -> Vec<u64> {
        let mut fallbacks = Fallbacks::NONE;
        let starts = |second: &u64| {
            let (now, age) = (at(*second), second % 10);
            let started_at = at(second - age);
            if age == run_secs {
                fallbacks.note_result(&RunResult { kind: RESTORE, started_at, answer: Err(()) });
            }
            let running = (age < run_secs).then_some((RESTORE, started_at));
            let due = fallbacks.due(now, running, inquiry_at.filter(|it| *it <= now));
            due.map(|attempt| fallbacks.note_start(now, attempt)).is_some()
        };
        (10..100).filter(starts).collect()
    }

    #[test]
    fn fallbacks_begin_with_the_second_attempt_and_have_no_fixed_rhythm() {
        assert_eq!(starts(0, None), [20, 40, 70, 90]);
    }

    #[test]
    fn attempt_that_hangs_has_a_head_start() {
        assert_eq!(starts(5, None), [21, 41, 71, 91]);
    }

    #[test]
    fn inquiry_gets_a_fallback_out_of_turn() {
        assert_eq!(starts(0, Some(at(50))), [20, 40, 50, 70, 90]);
    }
}
