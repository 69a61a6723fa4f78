//! Rules 1 to 6 of `docs/council.md`. The real kernel runs on simulated machines, in random walks and in short stories.
//! After each step, a judge checks that no two nodes lead, and that no token falls.
//!
//! Each part of a rule is shown to be needed: when the nodes ignore it, a walk or a story has to end in a violation.
//!
//! Environment variables:
//! - `COUNCIL_SEEDS`: the number of walks with all rules (default 2,000)
//! - `COUNCIL_FIRST_SEED`: the seed of the first one (default 1)
//! - `COUNCIL_MUTANT_SEEDS`: the most walks for each ignored rule (default 3,000)

mod cluster;
mod judge;
mod stories;
mod walk;
#[path = "../walks/mod.rs"]
mod walks;

use midge::council::{Rule, Rules};

use walk::Walk;
use walks::{Verdict, expect_no_violation, expect_violations};

fn run(seed: u64, rules: Rules) -> Verdict {
    let mut walk = Walk::new(seed, rules);
    walk.walk()?;
    // Only one of the rules is there for the sake of having a leader at all.
    let heals = [Rules::ALL, Rules::without(Rule::CommittedForGuests)].contains(&rules);
    if heals { walk.heal() } else { Ok(()) }
}

#[test]
fn random_walks_find_no_violation() {
    expect_no_violation("council", |seed| run(seed, Rules::ALL));
}

/// The other rules need rarer coincidences, which `stories.rs` tells.
#[test]
fn walks_without_a_rule_find_a_violation() {
    use Rule::*;
    let rules = [
        VoteOnce,
        CompareVersions,
        KeepPromise,
        CommitFirst,
        StoreVersion,
        RefuseOldTerm,
        OwnPromise,
        AssumePromise,
        StepDownAtDisruption,
        Joint,
        BothMajorities,
        CommittedForGuests,
        StopAtTransfer,
        AwaitTold,
    ];
    expect_violations("council", &rules, |rule, seed| run(seed, Rules::without(rule)));
}
