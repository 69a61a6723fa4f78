//! Each safety rule of the policy is needed: without it, a scenario fails. The walks do the same for the kernel.

use midge::council::Rule;

use super::{claim, departure, founding};
use crate::runner::{Outcome, Params};

/// Panics unless one of the first seeds fails without the rule, and for this reason.
fn expect_found(rule: Rule, run: fn(Params) -> Outcome, nodes: usize, reason: &str) {
    let mut runs = (1..=12).map(|seed| run(Params { seed, nodes, mutant: Some(rule) }));
    let violation = runs.find_map(Result::err).expect("a run fails");
    assert!(violation.0.lines().next().is_some_and(|it| it.contains(reason)), "{violation}");
}

const TWO_LEADERS: &str = "it leads while";
const DURING_CLIENT_LEASE: &str = "before a client lease ends";

#[test]
fn voters_that_exit_at_once_leave_no_leader() {
    expect_found(Rule::AwaitDismissal, departure::all_voters_go_at_once, 6, "a complete council");
}

#[test]
fn recovery_that_does_not_wait_breaks_a_client_lease() {
    let run = founding::forced_recovery_waits_for_the_lease_of_a_lost_leader;
    expect_found(Rule::WaitAfterRecovery, run, 3, DURING_CLIENT_LEASE);
}

#[test]
fn leader_that_ignores_a_challenge_leads_beside_the_next() {
    expect_found(Rule::HeedChallenge, claim::leader_whose_writes_fail_is_replaced, 5, TWO_LEADERS);
}

#[test]
fn takeover_that_does_not_wait_makes_two_leaders() {
    expect_found(
        Rule::AwaitClaimLease,
        claim::leader_whose_writes_fail_is_replaced,
        5,
        TWO_LEADERS,
    );
}

#[test]
fn right_that_counts_from_the_answer_makes_two_leaders() {
    let run = claim::leader_that_loses_the_store_and_the_fleet_is_replaced;
    expect_found(Rule::CountFromStart, run, 5, TWO_LEADERS);
}

#[test]
fn end_that_does_not_wait_breaks_a_client_lease() {
    let run = claim::last_leader_waits_for_its_clients;
    expect_found(Rule::AwaitToldAtEnd, run, 1, DURING_CLIENT_LEASE);
}
