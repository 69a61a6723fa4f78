//! The two places of `--bootstrap-cmd`. The second one has a run that goes on beside later ones: one from before an
//! inquiry, or a fallback after a failed write.

use midge::{Duration, Instant, Node};

use super::{CLAIM, Children, EARLIER_CLAIM, Job, OUTDATED, Place};
use crate::agent::claim_entry::Answer;
use crate::agent::founding_claim::{FoundingClaim, Run, RunResult};
use crate::agent::variables::write_for_command;
use crate::agent::voting::Voting;
use crate::http::TextBuffer;
use crate::lines::each_line;

/// How long a needless run of `--bootstrap-cmd` may delay the last node of a cluster. That node needs two runs to give
/// the founding claim back, and a cloud may kill it after 30 s.
const DELAY_LIMIT: Duration = Duration::from_secs(5);

impl<'m> Children<'m> {
    /// Handles the output of `--bootstrap-cmd`. If the program only had to read the claim, empty output means that
    /// there is none. If it had to write the claim, empty output is a failure.
    pub(super) fn read_founding_claim(
        &mut self,
        at: usize,
        now: Instant,
        written: usize,
        voting: &mut Voting,
    ) {
        let mut first = None;
        each_line(&self.outputs.of(at)[..written], &mut |_, line| {
            first.get_or_insert_with(|| Answer::read(line));
        });
        let answer = first.unwrap_or_default();
        let kind = self.places[at].kind;
        let is_failure = answer == Answer::default() && !(first.is_none() && Run::only_reads(kind));
        let answer = if is_failure { Err(()) } else { Ok(answer) };
        self.finish_claim_run(at, now, answer, voting);
        if is_failure {
            let what = "it printed no node id of 16 hexadecimal digits";
            self.log_failure(now, (Job::FoundingClaim, kind), (what, -1), &what);
        }
    }

    /// Passes the answer of `--bootstrap-cmd` on.
    pub(super) fn finish_claim_run(
        &mut self,
        at: usize,
        now: Instant,
        answer: Result<Answer, ()>,
        voting: &mut Voting,
    ) {
        let Place { kind, started_at, .. } = self.places[at];
        let result = RunResult { kind, started_at, answer };
        if at == CLAIM {
            let next_run = &mut self.not_before[Job::FoundingClaim as usize];
            self.claim_command.finish_run(now, result, &mut voting.claim, next_run);
        } else {
            voting.claim.set_earlier_result(result);
        }
    }

    /// Lets `--bootstrap-cmd` run as soon as its place is free. A run that the `claim` no longer needs has to end within
    /// [`DELAY_LIMIT`].
    pub(in crate::agent) fn run_claim_soon<const N: usize>(
        &mut self,
        now: Instant,
        claim: &FoundingClaim,
        node: &Node<N>,
    ) {
        self.not_before[Job::FoundingClaim as usize] = Instant::ZERO;
        let place = &mut self.places[CLAIM];
        if claim.is_delayed_by(place.kind, node) {
            place.task.end_at(now + DELAY_LIMIT, OUTDATED);
        }
    }

    /// Lets `--bootstrap-cmd` start beside a run that has begun too early. That run may hang, because it began while
    /// the network was away. But a slow store may also answer it first, so it goes on for as long as it is of use.
    pub(super) fn make_room_for_claim<const N: usize>(
        &mut self,
        now: Instant,
        claim: &FoundingClaim,
        node: &Node<N>,
    ) {
        let Place { ref task, kind, started_at, .. } = self.places[CLAIM];
        let needs_room = task.is_busy() && claim.needs_later_run(kind, started_at, node);
        let earlier_at = self.places[EARLIER_CLAIM].started_at;
        // A fallback from before the inquiry may hang, too.
        let is_in_the_way = claim.is_fallback(earlier_at)
            && node.inquires_since() > Some(earlier_at)
            && self.due_fallback(now, claim, node).is_some();
        if needs_room && !self.places[EARLIER_CLAIM].task.is_busy() {
            self.places.swap(CLAIM, EARLIER_CLAIM);
            self.outputs.earlier_claim = self.outputs.claim;
            self.not_before[Job::FoundingClaim as usize] = now;
        } else if needs_room || is_in_the_way || !claim.can_use_earlier_run(earlier_at) {
            self.places[EARLIER_CLAIM].task.end(now, OUTDATED);
        }
    }

    /// Gives the inquiry more time after a failed run of `--bootstrap-cmd`, while another one goes on. If that is an
    /// earlier one, it may hang, and have the last free process or connection. It ends as late as the inquiry allows.
    pub(in crate::agent) fn unblock_claim<const N: usize>(
        &mut self,
        now: Instant,
        claim: &FoundingClaim,
        node: &mut Node<N>,
    ) {
        let Place { ref task, kind, started_at, .. } = self.places[CLAIM];
        if task.is_busy() && claim.is_slow_repetition(now, kind, started_at) {
            // A failed run has taken a part of the inquiry's time, and this one may still succeed.
            let _ = node.prolong_end_check(now);
        }
        let Place { task, started_at, .. } = &mut self.places[EARLIER_CLAIM];
        let may_block = task.is_busy() && self.claim_command.has_failed_after(*started_at);
        // A slow fallback may be the only run that the store answers.
        if may_block && !node.prolong_end_check(now) && !claim.is_fallback(*started_at) {
            task.end(now, OUTDATED);
        }
    }

    /// The number of the attempt that needs a fallback, if one does.
    pub(super) fn due_fallback<const N: usize>(
        &self,
        now: Instant,
        claim: &FoundingClaim,
        node: &Node<N>,
    ) -> Option<u32> {
        let Place { ref task, kind, started_at, .. } = self.places[CLAIM];
        claim.due_fallback(now, task.is_busy().then_some((kind, started_at)), node)
    }

    /// Writes the variables for the fallback of this `attempt`, and returns its kind.
    pub(super) fn prepare_fallback<const N: usize>(
        &self,
        now: Instant,
        attempt: u32,
        node: &Node<N>,
        claim: &mut FoundingClaim,
        variables: &mut TextBuffer<'_>,
    ) -> &'static str {
        let run = claim.start_fallback(now, attempt);
        write_for_command(node, (run.kind, Some(run)), self.api, variables);
        run.kind
    }
}
