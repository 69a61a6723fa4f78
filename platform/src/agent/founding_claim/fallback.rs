//! A store may refuse all writes, and still answer reads. So if the program has failed to restore the claim, or to show
//! that it can replace it, a *fallback* may follow: a run that only reads the claim.

use midge::council::ClaimMark;
use midge::{Instant, Node};

use super::run::{READ, RESTORE};
use super::{FoundingClaim, Run, RunResult, Step};
use crate::agent::claim_entry::{Answer, Entry, NO_ENTRY};

/// The kind in the result of a successful fallback. The program sees that of [`Run::CHECK`].
const FALLBACK: &str = "fallback";

/// Whether a run of this kind may fail only because the store refuses writes, although a reading would be news.
fn has_fallback(kind: &str) -> bool {
    matches!(kind, RESTORE | READ)
}

/// Chooses the runs that are fallbacks.
#[derive(Debug)]
pub(in crate::agent) struct Fallbacks {
    /// How many runs have failed in a row, apart from the fallbacks between them.
    failures: u32,
    /// The last run was one of these.
    may_follow: bool,
    /// When the last fallback has started.
    started_at: Option<Instant>,
}

impl Fallbacks {
    pub(in crate::agent) const NONE: Self =
        Self { failures: 0, may_follow: false, started_at: None };

    /// Returns the run that starts `now`: the `due` one, or a fallback. An open inquiry has begun at `inquiry_at`.
    pub(in crate::agent) fn choose(
        &mut self,
        now: Instant,
        due: Run,
        inquiry_at: Option<Instant>,
    ) -> Run {
        // Two and three runs lie between the fallbacks in turn. With a fixed rhythm, they could get all connections
        // that work, for example behind a load balancer with one failed server.
        let is_its_turn = matches!(self.failures % 5, 1 | 3) || inquiry_at > self.started_at;
        if !(self.may_follow && is_its_turn && has_fallback(due.kind)) {
            return due;
        }
        self.started_at = Some(now);
        Run::CHECK
    }

    /// Notes the `result` of a run, and returns it as [`FoundingClaim::set_result`] needs it.
    pub(in crate::agent) fn note_result(&mut self, result: RunResult) -> RunResult {
        self.may_follow = result.answer.is_err() && has_fallback(result.kind);
        if self.started_at == Some(result.started_at) {
            return RunResult {
                kind: if result.answer.is_ok() { FALLBACK } else { RESTORE },
                ..result
            };
        }
        self.failures = if self.may_follow { self.failures.wrapping_add(1) } else { 0 };
        result
    }
}

impl FoundingClaim {
    /// Whether a fallback may be of use. A node that gives its unused claim away has to write in any case.
    pub(in crate::agent) const fn allows_fallback(&self) -> bool {
        !self.is_giving
    }

    /// Returns the `result` of a fallback as that of the run that has failed; `None` if it cannot replace that run.
    /// Any other result stays as it is.
    pub(super) fn judge_fallback<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        result: RunResult,
    ) -> Option<RunResult> {
        self.awaits_write = false;
        let (FALLBACK, Ok(Answer { entry, .. })) = (result.kind, result.answer) else {
            return Some(result);
        };
        self.awaits_write =
            entry == NO_ENTRY || entry == self.known.entry && self.known.is_outdated();
        let kind = if self.step == Step::Read { READ } else { RESTORE };
        let answer = Ok(Answer { entry, can_replace: false });
        let counts = !self.awaits_write && self.is_news(now, node, entry);
        counts.then_some(RunResult { kind, answer, ..result })
    }

    /// Whether a fallback that has read this `entry` is news. It does not confirm the council, unless that is in doubt:
    /// the store may have refused the mark of a recovered council, too.
    fn is_news<const N: usize>(&self, now: Instant, node: &Node<N>, entry: Entry) -> bool {
        let council = node.council();
        let is_replaced = council.has_vote() && entry.replaces(council.mark());
        let is_own = council.holds_claim(entry.founder) && !is_replaced;
        let is_needed = ClaimMark::shows_removal(entry.founder) || node.doubts_end(now);
        !is_own || is_needed && self.step != Step::Read
    }
}

#[cfg(test)]
mod tests {
    use midge::Duration;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::ZERO + Duration::from_secs(seconds)
    }

    /// The runs of a node whose writes fail, one a second: `w` = the due one, `r` = a fallback.
    fn runs(inquiry_at: Option<Instant>) -> String {
        let mut fallbacks = Fallbacks::NONE;
        let run_at = |started_at: Instant| {
            let run =
                fallbacks.choose(started_at, Run::READ, inquiry_at.filter(|it| *it <= started_at));
            let answer = if run == Run::CHECK { Ok(Answer::default()) } else { Err(()) };
            fallbacks.note_result(RunResult { kind: run.kind, started_at, answer });
            if answer.is_ok() { 'r' } else { 'w' }
        };
        (1..=16).map(at).map(run_at).collect()
    }

    #[test]
    fn fallback_follows_the_first_failure_and_then_has_no_fixed_rhythm() {
        assert_eq!(runs(None), "wrwwrwwwrwwrwwwr");
    }

    #[test]
    fn fallback_follows_the_first_failure_in_an_inquiry() {
        assert_eq!(runs(Some(at(6))), "wrwwrwrwwrwwrwww");
    }
}
