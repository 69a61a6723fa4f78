//! Runs of the program that overlap, or take long.

use midge::{Duration, Instant};

use super::run::{RESTORE, RunResult};
use super::{FoundingClaim, Occasion, Standing, Step};
use crate::agent::claim_entry::{Answer, Entry};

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
    let founding = FoundingClaim { has_begun: true, begun_at: at(2), ..FoundingClaim::new(true) };
    let giving_back = FoundingClaim { step: Step::Replace, ..FoundingClaim::new(true) };
    assert!(!founding.can_use_earlier_run(at(1)));
    assert!(!giving_back.can_use_earlier_run(at(1)));
}

/// After a restart, the entry may name the node until a run has answered.
#[test]
fn earlier_run_counts_after_a_restart() {
    let restarted = FoundingClaim { has_begun: true, ..FoundingClaim::new(true) };
    assert!(restarted.can_use_earlier_run(at(1)));
}

/// The marks of a council, and of its recovery.
const LOST: u64 = 0x1234_5678_ff00_0d67;
const RECOVERED: u64 = 0x1234_5678_ff00_2d68;

fn reading(started_at: u64, founder: u64) -> RunResult {
    let answer = Answer { entry: Entry { founder, ended: None }, ..Answer::default() };
    RunResult { kind: RESTORE, started_at: at(started_at), answer: Ok(answer) }
}

/// An earlier mark would look as if an operator had removed the later one.
#[test]
fn answer_beside_news_counts_only_if_it_agrees_or_shows_a_later_generation() {
    for (first, second, counts) in [
        (LOST, LOST, true),
        (LOST, RECOVERED, true),
        (RECOVERED, LOST, false),
        (RECOVERED, 0x1234_5678_ff00_4d68, false),
        (LOST, 0x8765_4321_ff00_2d68, false),
        (RECOVERED, 0, false),
        (0, LOST, false),
    ] {
        let mut handled = FoundingClaim::new(true);
        handled.note_run(at(10), at(1));
        (handled.known.entry.founder, handled.has_changed) = (first, true);
        handled.set_result(reading(9, second));
        assert_eq!(handled.result.take().is_some(), counts, "{first:x} {second:x}");
        handled.set_result(reading(10, second));
        assert!(handled.result.is_some(), "a run that begins afterwards always counts");

        let mut waiting = FoundingClaim::new(true);
        waiting.known.entry.founder = 1;
        waiting.set_result(reading(1, first));
        waiting.set_result(reading(9, second));
        let kept = if counts { reading(9, second) } else { reading(1, first) };
        assert_eq!(waiting.result, Some(kept));
    }
}

#[test]
fn failure_does_not_replace_an_answer_of_the_same_round() {
    let mut claim = FoundingClaim::new(true);
    claim.set_result(reading(1, RECOVERED));
    claim.set_result(RunResult { kind: RESTORE, started_at: at(9), answer: Err(()) });
    assert_eq!(claim.result, Some(reading(1, RECOVERED)));
}

/// The agent was paused during the runs, so it has not ended them at their time limit.
#[test]
fn long_run_lets_no_node_found_even_after_a_longer_one() {
    let mut claim = FoundingClaim::new(true);
    claim.known.entry.founder = 1;
    for (started_at, ended_at, lets_found) in [(0, 100, false), (100, 140, false), (140, 170, true)]
    {
        claim.note_run(at(ended_at), at(started_at));
        assert_eq!(claim.lets_found(at(ended_at), 1), lets_found, "{started_at}");
    }
}
