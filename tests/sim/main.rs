//! The deterministic simulator and its scenarios. The simulator runs whole nodes in virtual time. Datagrams get lost,
//! and nodes crash, pause, leave and come back. After each step, the simulator checks the invariants.
//!
//! `cargo test --profile sim --test sim -- --nocapture` runs all scenarios and prints the measured values.

#[allow(dead_code, reason = "the example `fleet` uses other parts of the harness")]
mod harness;
mod runner;
mod scenarios;

use runner::{Params, Scenario, check, print_number, replay, run_one};
use scenarios::{
    churn, council, faulty, hostile, messages, network, numbers, sealing, tables, upgrade,
};

/// Scenarios with tests of their own, which check more than [`check`] does. They are listed here so that [`replay`]
/// finds them.
const OTHERS: &[Scenario] = &[
    network::SLOW_AT_100,
    network::SLOW_WITHOUT_LIFEGUARD,
    numbers::IDLE,
    numbers::BURST,
    numbers::CRASH,
    numbers::PARTITION,
    numbers::SURVIVORS,
    messages::LONG,
    messages::BROADCAST,
    sealing::ATTACK,
    sealing::MOVE_TO_SEALING,
];

/// The same seed gives the same trace, byte for byte. `SIM_SCENARIO` and `SIM_SEED` let this test replay a failed run.
#[test]
fn replay_gives_the_same_trace() {
    replay(&[CHECKED, OTHERS, &council::ALL.concat()].concat());
}

/// Checks that the hash of a trace depends on the seed. Otherwise, equal hashes in [`replay`] would prove nothing.
#[test]
fn another_seed_gives_another_trace() {
    let run = |seed| {
        let params = Params::new(seed, 5);
        run_one(&churn::JOIN, params).map_or_else(|v| panic!("{v}"), |report| report.hash)
    };
    assert_ne!(run(1), run(2));
}

/// The simulator finds nodes that break the rules of the membership protocol.
#[test]
fn faulty_nodes_are_found() {
    faulty::harness_finds_each_fault();
}

/// The simulator finds a node that uses a later protocol version before all other nodes understand it. This later
/// version exists only in the simulator, which converts datagrams to it and back. The test first checks this
/// conversion.
#[test]
fn node_that_uses_a_protocol_too_early_is_found() {
    upgrade::conversion_to_the_later_protocol_is_undone();
    upgrade::full_datagrams_have_no_later_parts();
    upgrade::early_use_of_a_protocol_is_found();
}

#[test]
fn default_run_has_300_seeds_with_50_nodes() {
    let sum: u64 = CHECKED.iter().filter(|it| it.nodes == 50).map(|it| it.seeds).sum();
    assert!(sum >= 300, "{sum}");
}

macro_rules! scenario_tests {
    ($($test:ident: $scenario:expr;)*) => {
        /// Scenarios that only need [`check`]. Each of them has a test, which runs all its seeds.
        const CHECKED: &[Scenario] = &[$($scenario),*];

        $(
            #[test]
            fn $test() {
                run_scenario(stringify!($test), &$scenario);
            }
        )*
    };
}

/// Runs all seeds of a scenario, and prints the durations that the scenario measures.
fn run_scenario(test: &str, scenario: &Scenario) {
    print_number(&format!("run_scenario/{test}"), &check(scenario).times());
}

scenario_tests! {
    join: churn::JOIN;
    crash: churn::CRASH;
    restart: churn::RESTART;
    clock_backwards: churn::CLOCK_BACKWARDS;
    epoch_zero: churn::EPOCH_ZERO;
    clock_drift: churn::CLOCK_DRIFT;
    leave: churn::LEAVE;
    pause: churn::PAUSE;
    sawtooth: churn::SAWTOOTH;
    address_reuse: churn::ADDRESS_REUSE;
    tags: churn::TAGS;
    lossy_5: network::LOSSY_5;
    lossy_20: network::LOSSY_20;
    damaged: network::DAMAGED;
    partition: network::PARTITION;
    partition_tenth: network::PARTITION_TENTH;
    partition_thirds: network::PARTITION_THIRDS;
    one_way: network::ONE_WAY;
    bridge: network::BRIDGE;
    flapping: network::FLAPPING;
    half_connected: network::HALF_CONNECTED;
    slow: network::SLOW;
    full_table: tables::FULL;
    small_table_churn: tables::CHURN;
    mixed_tables: tables::MIXED;
    foreign_cluster: hostile::FOREIGN;
    two_at_one_address: hostile::TWO_AT_ONE;
    recorded_datagrams: hostile::REPLAY;
    forged_introductions: hostile::FORGED;
    upgrade_node_by_node: upgrade::NODE_BY_NODE;
    long_details: upgrade::LONG_DETAILS;
}

#[test]
fn slow_node_causes_false_failures_without_lifeguard() {
    network::without_lifeguard();
}

#[test]
fn sealed_attack() {
    sealing::check_attack();
}

#[test]
fn sealing_moves() {
    sealing::move_to_sealing();
}

#[test]
fn numbers_idle() {
    numbers::idle();
}

#[test]
fn numbers_long_message() {
    messages::long_message();
}

#[test]
fn numbers_broadcast() {
    messages::broadcast();
}

#[test]
fn numbers_burst() {
    numbers::burst();
}

#[test]
fn numbers_partition_at_100() {
    numbers::partition_at_100();
}

#[test]
fn numbers_survivors() {
    numbers::survivors();
}

#[test]
fn numbers_slow_at_100() {
    numbers::slow_at_100();
}

#[test]
fn numbers_crash_at_100() {
    numbers::crash_at_100();
}
