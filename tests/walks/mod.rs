//! Code that the tests `council`, `lock` and `message` share. Each of them takes random walks: simulated nodes run the
//! real code through random steps, and the test looks for a [`Violation`].

use std::fmt::Debug;

use midge::rng::Rng;

pub(crate) mod clocks;

pub(crate) use clocks::*;

/// What went wrong in a walk: for example, two nodes held the same lock, or a node waited for ever.
#[derive(Debug)]
pub(crate) struct Violation(pub(crate) String);

pub(crate) type Verdict = Result<(), Violation>;

pub(crate) fn number_from_environment(name: &str, otherwise: u64) -> u64 {
    let Ok(text) = std::env::var(name) else { return otherwise };
    text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}"))
}

/// Takes one walk for each seed, and returns the number of walks. The test fails at the first violation.
///
/// `test` is the name of the test program. For `lock`, the environment variable `LOCK_FIRST_SEED` sets the first seed,
/// and `LOCK_SEEDS` the number of seeds. By default, the seeds are 1 to 2,000.
pub(crate) fn expect_no_violation(test: &str, mut walk: impl FnMut(u64) -> Verdict) -> u64 {
    let prefix = test.to_uppercase();
    let first = number_from_environment(&format!("{prefix}_FIRST_SEED"), 1);
    let seeds = number_from_environment(&format!("{prefix}_SEEDS"), 2_000);
    for seed in first..first + seeds {
        if let Err(Violation(what)) = walk(seed) {
            panic!(
                "{what}\nreplay: {prefix}_FIRST_SEED={seed} {prefix}_SEEDS=1 cargo test --profile sim \
                 --features mutants --test {test} random_walks_find_no_violation"
            );
        }
    }
    seeds
}

/// Shows that the nodes need each of these `rules`, such as "a new leader waits for earlier leases". For each rule,
/// takes walks in which the nodes break this rule, up to the first violation. The test fails if a rule can be broken
/// without any violation.
pub(crate) fn expect_violations<R: Copy + Debug>(
    test: &str,
    rules: &[R],
    walk_without: impl Fn(R, u64) -> Verdict,
) {
    let limit = number_from_environment(&format!("{}_MUTANT_SEEDS", test.to_uppercase()), 3_000);
    let mut missed = Vec::new();
    for rule in rules {
        match (1..=limit).find_map(|seed| walk_without(*rule, seed).err().map(|v| (seed, v))) {
            Some((seed, Violation(what))) => println!("{rule:?}: {what} (seed {seed})"),
            None => missed.push(rule),
        }
    }
    assert!(missed.is_empty(), "broken without a violation in {limit} walks: {missed:?}");
}

pub(crate) fn pick<'a, T>(rng: &mut Rng, choices: &'a [T]) -> &'a T {
    &choices[rng.below(choices.len() as u32) as usize]
}

/// Picks a random index. For example, an index with weight 2 is picked twice as often as one with weight 1.
pub(crate) fn pick_weighted(rng: &mut Rng, weights: &[u32]) -> usize {
    let mut at = rng.below(weights.iter().sum());
    let is_picked = |weight: &u32| {
        let is_picked = at < *weight;
        at = at.saturating_sub(*weight);
        is_picked
    };
    weights.iter().position(is_picked).expect("some weight is above 0")
}
