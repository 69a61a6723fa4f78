//! Random walks: nodes run the real code of locks, and each step does something random, such as losing a section of a
//! datagram or pausing a machine. A judge, which knows the exact time, checks that no lock has too many holders.
//!
//! In other walks, the nodes break one rule of `docs/locks.md`. The judge has to find a violation, such as a lock with
//! too many holders. This shows that the rule is needed.
//!
//! The environment variable `LOCK_SEEDS` sets the number of walks in which the nodes keep all rules, and
//! `LOCK_FIRST_SEED` the seed of the first one.

mod judge;
mod leadership;
mod node;
mod walk;
#[path = "../walks/mod.rs"]
mod walks;

use midge::lock::{Rule, Rules};

use judge::Coverage;
use walk::Walk;
use walks::{Violation, expect_no_violation, expect_violations};

const STEPS: u32 = 3_000;

fn run(seed: u64, rules: Rules) -> Result<Coverage, Violation> {
    let mut walk = Walk::new(seed, rules);
    walk.walk(STEPS)?;
    if rules == Rules::ALL {
        walk.heal()?;
    }
    Ok(walk.judge.coverage)
}

/// No lock ever has more holders than slots, and tokens rise. After a walk, when all faults have ended, every request
/// is granted or refused.
#[test]
fn random_walks_find_no_violation() {
    let mut sum = Coverage::default();
    let seeds = expect_no_violation("lock", |seed| {
        sum.add(&run(seed, Rules::ALL)?);
        Ok(())
    });
    println!("{seeds} walks: {sum:#?}");
    assert!(sum.is_whole() || seeds < 2_000, "some situation never occurred");
}

/// The other rules concern clients and paused machines, which the walks do not judge. Unit tests break those.
const RULES: [Rule; 19] = [
    Rule::ClaimFirst,
    Rule::KeepWholeLease,
    Rule::CountFromSending,
    Rule::AllowForDrift,
    Rule::UseBothClocks,
    Rule::SameSlots,
    Rule::LoseForGood,
    Rule::MatchRequest,
    Rule::WaitForLeases,
    Rule::EvictNobody,
    Rule::InheritWhole,
    Rule::InheritNextTerm,
    Rule::InheritAfterWait,
    Rule::ForgetAfterDisruption,
    Rule::CountInBlock,
    Rule::ResumeInTime,
    Rule::ResumeOnce,
    Rule::ReportAfterWait,
    Rule::KeepRevoked,
];

#[test]
fn walks_without_a_rule_find_a_violation() {
    expect_violations("lock", &RULES, |rule, seed| run(seed, Rules::without(rule)).map(drop));
}
