//! Two runs of the program overlap.

use midge::{Duration, Instant};

use super::run::{RESTORE, RunResult};
use super::{FoundingClaim, Occasion, Standing, Step};
use crate::agent::claim_entry::Answer;

fn at(seconds: u64) -> Instant {
    Instant::ZERO + Duration::from_secs(seconds)
}

/// After a repair that has changed nothing, an elected node leads beside the outdated entry.
#[test]
fn run_that_overlaps_the_last_one_is_no_repair() {
    let mut claim = FoundingClaim::new(true);
    claim.note_run(at(10), at(1));
    claim.known.standing = Standing::Outdated;
    assert_ne!(claim.occasion(RESTORE, at(9), at(0)), Occasion::Repair);
    assert_eq!(claim.occasion(RESTORE, at(10), at(0)), Occasion::Repair);
}

#[test]
fn earlier_run_counts_until_a_later_one_has_answered() {
    let mut claim = FoundingClaim::new(true);
    claim.set_result(RunResult { kind: RESTORE, started_at: at(2), answer: Err(()) });
    assert!(claim.can_use_earlier_run(at(1)));
    claim.set_result(RunResult { kind: RESTORE, started_at: at(3), answer: Ok(Answer::default()) });
    assert!(!claim.can_use_earlier_run(at(1)));
    claim.result = None;
    claim.note_run(at(4), at(3));
    assert!(!claim.can_use_earlier_run(at(1)));
}

#[test]
fn earlier_run_does_not_answer_for_a_write() {
    let founding = FoundingClaim { has_begun: true, ..FoundingClaim::new(true) };
    let giving_back = FoundingClaim { step: Step::Replace, ..FoundingClaim::new(true) };
    assert!(!founding.can_use_earlier_run(at(1)));
    assert!(!giving_back.can_use_earlier_run(at(1)));
}
