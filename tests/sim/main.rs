//! The deterministic simulator and its scenarios. The simulator runs whole nodes in virtual time. Datagrams get lost,
//! and nodes crash, pause, leave and come back. After each step, the simulator checks the invariants.
//!
//! `cargo test --profile sim --test sim -- --nocapture` runs all scenarios and prints the measured values.

#[allow(dead_code, reason = "the example `fleet` uses other parts of the harness")]
mod harness;
mod runner;
mod scenarios;

use std::io::Write;

use harness::judge::Coverage;
use runner::{Params, Results, Scenario, check, print_number, replay, run_one};
use scenarios::{
    churn, council, faulty, hostile, messages, network, numbers, sealing, tables, upgrade,
};

/// CI has to run at least this many seeds of scenarios with 50 nodes.
const SEEDS_AT_50: u64 = 300;
/// CI has to run at least this many seeds of scenarios with a council.
const SEEDS_OF_COUNCILS: u64 = 300;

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
    council::numbers::FAILOVER,
    council::numbers::FAILOVER_1000,
    council::numbers::TRANSFER,
    council::numbers::IDLE,
    council::disks::SLOW,
    council::locks::NEXT,
    sealing::ATTACK,
    sealing::MOVE_TO_SEALING,
];

/// The same seed gives the same trace, byte for byte. `SIM_SCENARIO` and `SIM_SEED` let this test replay a failed run.
#[test]
fn replay_gives_the_same_trace() {
    replay(&[CHECKED, OTHERS, &PROVOKING].concat());
}

/// Checks that the hash of a trace depends on the seed. Otherwise, equal hashes in [`replay`] would prove nothing.
#[test]
fn another_seed_gives_another_trace() {
    let run = |seed| {
        let params = Params { seed, nodes: 5 };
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

/// The simulator notices when two nodes lead at the same time.
#[test]
fn two_leaders_are_found() {
    council::clocks::judge_notices_two_leaders();
}

/// Checks that CI runs enough seeds of scenarios with 50 nodes, and of scenarios with a council. Writes to stderr
/// directly, because the test harness hides the output of a test that passes.
#[test]
fn ci_has_enough_runs_with_50_nodes_and_with_councils() {
    let sum: u64 = CHECKED.iter().filter(|s| s.nodes == 50).map(|s| s.seeds).sum();
    writeln!(std::io::stderr(), "seeds at N = 50: {sum}, at least {SEEDS_AT_50}").expect("stderr");
    assert!(sum >= SEEDS_AT_50, "{sum}");
    let of_councils = CHECKED.iter().chain(&PROVOKING).filter(|s| s.name.starts_with("council_"));
    let sum: u64 = of_councils.map(|s| s.seeds).sum();
    assert!(sum >= SEEDS_OF_COUNCILS, "{sum} runs with a council");
}

macro_rules! scenario_tests {
    ($($test:ident: $scenario:expr;)*) => {
        /// Scenarios that only need [`check`]. Each of them has a test, which runs all its seeds.
        const CHECKED: &[Scenario] = &[$($scenario),*];

        $(
            #[test]
            fn $test() {
                let _ = run_scenario(stringify!($test), &$scenario);
            }
        )*
    };
}

/// Runs all seeds of a scenario, and prints the durations that the scenario measures.
fn run_scenario(test: &str, scenario: &Scenario) -> Results {
    let results = check(scenario);
    print_number(&format!("run_scenario/{test}"), &results.times());
    results
}

/// The usual seeds do not reach these cases.
#[test]
fn rare_cases_of_the_council() {
    for (scenario, seed, case) in [
        (council::walls::PARTED, 100_006, "a check of a link is due at a challenge"),
        (council::faults::FAULTS, 500_431, "a question to a voter is due after a pause"),
        (council::faults::FAULTS, 601_183, "a leader proposes a version as it steps down"),
        (council::faults::FAULTS, 613_035, "a disk stalls during a split vote"),
        (council::faults::FAULTS, 617_230, "a node refutes that it has left, and then leaves"),
        (council::founding::MOVED, 100_018, "the operator acts before the node has joined"),
        (council::founding::TWO_AMONG_MANY, 300_001, "the other founder is in the last batch"),
    ] {
        if let Err(violation) = run_one(&scenario, Params { seed, nodes: scenario.nodes }) {
            panic!("{}, seed {seed}, where {case}: {}", scenario.name, violation.0);
        }
    }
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
    council_parted: council::walls::PARTED;
    council_half_open: council::walls::HALF_OPEN;
    council_flapping: council::walls::FLAPPING;
    council_lossy: council::walls::LOSSY;
    council_jump: council::clusters::JUMP;
    council_scale_in: council::clusters::SCALE_IN;
    council_rolling: council::clusters::ROLLING;
    council_renewed: council::clusters::RENEWED;
    council_blackout: council::clusters::BLACKOUT;
    council_replaced: council::clusters::REPLACED;
    council_unfit: council::clusters::UNFIT;
    council_founders: council::founding::FOUNDERS;
    council_among_many: council::founding::AMONG_MANY;
    council_all_told: council::founding::ALL_TOLD;
    council_two_among_many: council::founding::TWO_AMONG_MANY;
    council_list_and_lone: council::founding::LIST_AND_LONE;
    council_founder_paused: council::founding::FOUNDER_PAUSED;
    council_forgetful: council::founding::FORGETFUL;
    council_moved: council::founding::MOVED;
    council_rivals: council::founding::RIVALS;
    council_first_lost: council::founding::FIRST_LOST;
    council_lost_voters_first: council::founding::LOST_VOTERS_FIRST;
    council_lost_voters_cut_off: council::founding::LOST_VOTERS_CUT_OFF;
    council_power_all_found: council::power::ALL_FOUND;
    council_power_founder_replaced: council::power::FOUNDER_REPLACED;
    council_power_list_replaced: council::power::LIST_REPLACED;
    council_founder_without_seeds: council::power::FOUNDER_WITHOUT_SEEDS;
    council_seeds_replaced: council::power::SEEDS_REPLACED;
    council_all_lost: council::power::ALL_LOST;
    council_all_move: council::moves::ALL_MOVE;
    council_addresses_change_hands: council::moves::ADDRESSES_CHANGE_HANDS;
    council_power_moves: council::moves::POWER_MOVES;
    council_sources: council::clocks::SOURCES;
    council_drift: council::clocks::DRIFT;
    council_locks: council::faults::LOCKS;
    council_messages: council::faults::MESSAGES;
    council_short_lease_on_slow_disks: council::disks::SHORT_LEASE;
    council_unlike_disks: council::disks::UNLIKE;
    council_stalling_disks: council::disks::STALLING;
    council_replaced_on_slow_disks: council::disks::REPLACED;
    council_failed_disk: council::disks::FAILED;
    council_leaves_on_slow_disks: council::disks::LEAVES;
    council_founded_on_slow_disks: council::disks::FOUNDED;
    council_founder_stalls: council::disks::FOUNDER_STALLS;
    council_founders_stall: council::disks::FOUNDERS_STALL;
    council_founder_restarts: council::disks::FOUNDER_RESTARTS;
    council_founders_restart: council::disks::FOUNDERS_RESTART;
    council_storm: council::storm::STORM;
    council_scaling: council::scaling::SCALING;
    council_operator: council::operator::OPERATOR;
    council_careless_operator: council::operator::CARELESS_OPERATOR;
}

/// Scenarios that together must cause each event that [`Coverage`] counts.
const PROVOKING: [Scenario; 3] =
    [council::faults::FAULTS, council::founding::TAKEN_BACK, council::founding::RECOVERED];

#[test]
fn council_provoked() {
    let mut sum = Coverage::default();
    for provoking in &PROVOKING {
        sum.add(&run_scenario(provoking.name, provoking).coverage());
    }
    let counts = sum.named().map(|(name, count)| format!("{name} {count}"));
    print_number("council_provoked", &counts.join(", "));
    let missing: Vec<_> = sum.named().into_iter().filter(|(_, count)| *count == 0).collect();
    assert!(missing.is_empty(), "never provoked: {missing:?}");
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
fn numbers_failover() {
    council::numbers::failovers();
}

#[test]
fn numbers_transfer() {
    council::numbers::transfers();
}

#[test]
fn numbers_next_lock() {
    council::locks::measure_next_lock();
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
fn council_slow_disks() {
    council::disks::slow_disks();
}

#[test]
fn numbers_council_idle() {
    council::numbers::idle();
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
