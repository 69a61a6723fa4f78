//! When the program of `--bootstrap-cmd` runs. `founding_claim` says what a run has to do.
//!
//! The program runs about once a minute while there is no leader, and more often at first. It also runs once when this
//! node has learned of a council with a leader, and when `founding_claim` needs the claim for another reason, such as
//! before this node leads or leaves.

use midge::{Duration, Instant, Node};

use super::founding_claim::{Due, FoundingClaim, Run, RunResult};
use super::pauses::{ASK_PAUSE, JitterBits, doubling_pause, with_jitter};
use super::voting::Voting;

/// The pause if the program has to run soon, or if this node is leaving or waits for the program before it leads.
const SHORT_PAUSE: (Duration, JitterBits) = (Duration::from_secs(1), 0);

/// The pause while this node or another one waits for a reading of the claim, but not urgently.
const UNREAD_CLAIM_PAUSE: (Duration, JitterBits) = (Duration::from_secs(5), 20);

/// The shortest [`leaderless_pause`], and its jitter of up to 4.2 s.
const FIRST_LEADERLESS_PAUSE: (Duration, JitterBits) = (Duration::from_secs(10), 22);

#[derive(Debug)]
pub(super) struct ClaimCommand {
    /// How often the program has run since this node last knew a council.
    runs_without_council: u32,
    /// How often it has failed in a row when it had to name a founder.
    founding_failures: u32,
    /// When a run has last failed, or could not start.
    failed_at: Instant,
}

impl ClaimCommand {
    pub(super) const NEW: Self =
        Self { runs_without_council: 0, founding_failures: 0, failed_at: Instant::ZERO };

    /// Notes that this node knows a council.
    pub(super) const fn note_council(&mut self) {
        self.runs_without_council = 0;
    }

    /// Notes that a run has failed, or could not start.
    pub(super) const fn note_failure(&mut self, now: Instant) {
        self.failed_at = now;
    }

    /// Whether a run has failed after this instant, or could not start.
    pub(super) fn has_failed_after(&self, at: Instant) -> bool {
        self.failed_at > at
    }

    /// Returns the run that has to start now, if any, and the pause until the next call.
    pub(super) fn plan<const N: usize>(
        &mut self,
        now: Instant,
        node: &Node<N>,
        voting: &Voting,
    ) -> (Option<Run>, (Duration, JitterBits)) {
        let run = match voting.claim_due(now, node) {
            Due::No => return (None, ASK_PAUSE),
            Due::Soon => return (None, SHORT_PAUSE),
            Due::Now(run) => run,
        };
        let claim = &voting.claim;
        let pause = if claim.is_urgent() || node.is_shutting_down() && !claim.waits_as_voter(node) {
            SHORT_PAUSE
        } else if claim.is_outstanding()
            || claim.may_delay_founder(node)
            || node.hears_former_council(now)
            || node.is_asked_for_claim(now)
        {
            UNREAD_CLAIM_PAUSE
        } else if node.knows_council() {
            ASK_PAUSE
        } else {
            doubling_pause(self.runs_without_council)
        };
        self.runs_without_council = self.runs_without_council.saturating_add(1);
        (Some(run), pause)
    }

    /// Passes the result of a run on to the `claim`. After a failure, or without a leader, it also changes the time of
    /// the `next_run`.
    pub(super) fn finish_run(
        &mut self,
        now: Instant,
        result: RunResult,
        claim: &mut FoundingClaim,
        next_run: &mut Instant,
    ) {
        let (has_failed, founds) = (result.answer.is_err(), Run::founds(result.kind));
        claim.set_result(result);
        if has_failed {
            self.note_failure(now);
        }
        let after = |(pause, jitter)| with_jitter(now + pause, jitter);
        if !has_failed {
            self.founding_failures = 0;
        } else if claim.is_outstanding() {
            // The run may have hung for longer than its pause.
            *next_run = after(UNREAD_CLAIM_PAUSE);
        } else if founds {
            // The run may have written the claim. All nodes then wait for this one, so it soon asks again, however long
            // it has waited for another founder before.
            *next_run = after(doubling_pause(self.founding_failures)).min(*next_run);
            self.founding_failures = self.founding_failures.saturating_add(1);
        }
        if let Some(time) = claim.time_without_leader(now).filter(|_| !founds) {
            *next_run = after(leaderless_pause(time)).min(*next_run);
        }
    }
}

/// The pause after a run when the council has had no leader for this `time`. The council may end meanwhile, or the run
/// may have failed. All members read the claim then, so the pause grows.
fn leaderless_pause(time: Duration) -> (Duration, JitterBits) {
    let (least, jitter) = FIRST_LEADERLESS_PAUSE;
    (time.scale(1, 2).max(least), jitter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_without_a_leader_grows() {
        for row in [[12, 10], [50, 25], [200, 100]] {
            let [time, pause] = row.map(Duration::from_secs);
            assert_eq!(leaderless_pause(time).0, pause, "{row:?}");
        }
    }
}
