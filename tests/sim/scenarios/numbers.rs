//! Figures for docs/numbers.md, and their limits. This command prints them:
//! `cargo test --profile sim --test sim numbers -- --nocapture`

use super::{
    HEAL_WITHIN, JOIN_WITHIN, cluster_size, empty_cluster, ms, network, pick_hosts, process_on,
    settled_cluster, start_all,
};
use crate::harness::{Keys, MS, Micros, Rules, SECOND, Scope};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};

/// The most bytes a second that a node of an idle cluster may send, including IP and UDP headers.
const IDLE_BYTES_PER_S: u64 = 118;

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1_000.0
}

/// The idle traffic of clusters of 3, 30, 50 and 100 nodes, measured for 120 s.
pub(crate) const IDLE: Scenario =
    Scenario { name: "numbers_idle", seeds: 2, nodes: 30, run: idle_run };

/// See [`IDLE`].
pub(crate) fn idle() {
    let worst = [3, 30, 50, 100].map(|nodes| {
        let results = check(&Scenario { nodes, ..IDLE });
        let worst = results.quantile("worst_bytes_per_s", 1.0);
        assert!(worst <= IDLE_BYTES_PER_S, "one of {nodes} idle nodes sends {worst} B/s");
        worst.to_string()
    });
    print_number("numbers_idle", &format!("{} B/s, worst of {}", worst.join(" / "), IDLE.seeds));
}

fn idle_run(params: Params) -> Outcome {
    let rules = Rules { keys: Keys::Never, ..Rules::default() };
    let mut world = crate::harness::World::new(params.seed, rules);
    let mut report = Report::default();
    world.add_hosts(params.nodes);
    start_all(&mut world, 0..params.nodes, &[0], 100 * MS)?;
    world.await_one_view("forming", Scope::Cluster, JOIN_WITHIN)?;
    world.run_for(30 * SECOND)?;
    let traffic = world.measure_traffic((120 * SECOND).max(params.nodes as u64 * SECOND))?;
    report.figure("worst_bytes_per_s", traffic.worst_bytes_per_s);
    report.figure("mean_bytes_per_s", traffic.mean_bytes_per_s);
    report.figure("wakes_per_s", traffic.wakes_per_s);
    report.close(world)
}

/// All nodes of a cluster start at once, and join through the same node. Within 3 s, all of them must know the same
/// live members. This is measured with 30 and with 60 nodes.
pub(crate) const BURST: Scenario =
    Scenario { name: "numbers_burst", seeds: 10, nodes: 30, run: burst_run };

/// See [`BURST`].
pub(crate) fn burst() {
    let medians = [30, 60].map(|nodes| {
        let results = check(&Scenario { nodes, ..BURST });
        format!("{:.2} s", seconds(results.quantile("one_view_ms", 0.5)))
    });
    print_number("numbers_burst", &format!("{}, median of {}", medians.join(" / "), BURST.seeds));
}

fn burst_run(params: Params) -> Outcome {
    let mut world = empty_cluster(params, Rules::default());
    let mut report = Report::default();
    let first = world.now;
    start_all(&mut world, 0..cluster_size(params), &[0], 10 * MS)?;
    world.await_one_view("burst", Scope::Cluster, JOIN_WITHIN)?;
    report.figure("one_view_ms", ms(world.now - first));
    report.close(world)
}

/// One of 100 nodes crashes. The time until all others know this must be at most 6 s in the median, and 9 s at the 95th
/// percentile.
pub(crate) const CRASH: Scenario =
    Scenario { name: "numbers_crash", seeds: 10, nodes: 100, run: crash_run };

/// See [`CRASH`].
pub(crate) fn crash_at_100() {
    let results = check(&CRASH);
    let (median, p95) =
        (results.quantile("known_to_all_ms", 0.5), results.quantile("known_to_all_ms", 0.95));
    assert!(median <= 6_000 && p95 <= 9_000, "median {median} ms, p95 {p95} ms");
    let (median, p95) = (seconds(median), seconds(p95));
    let crashes = results.figures["known_to_all_ms"].len();
    print_number("numbers_crash_at_100", &format!("{median:.1} s, p95 {p95:.1} s, of {crashes}"));
}

/// Ten nodes crash, one after the other. Each one restarts and joins again before the next one crashes.
fn crash_run(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    for host in pick_hosts(&mut world, params.nodes, 10) {
        let pause = world.between(10 * SECOND, 12 * SECOND);
        world.run_for(pause)?;
        let process = process_on(&world, host);
        world.stop(process);
        let known = world.await_one_view("crash", Scope::Cluster, 30 * SECOND)?;
        report.figure("known_to_all_ms", ms(known));
        world.start(host, &crate::harness::Start::with_seeds(&[0]));
        world.await_one_view("back", Scope::Cluster, HEAL_WITHIN)?;
    }
    report.close(world)
}

/// All but two of 60 nodes crash at once.
pub(crate) const SURVIVORS: Scenario =
    Scenario { name: "numbers_survivors", seeds: 24, nodes: 60, run: survivors_run };

/// How long two nodes may take to notice that the 58 others have crashed. They need many periods, because a node finds
/// only a few silent members in each period. A suspicion lasts up to 11 s, or 6 s if both nodes suspect the member.
/// Probes without an answer worsen the health of the two nodes. This makes their periods and suspicions up to three
/// times as long.
pub(crate) const SURVIVORS_WITHIN: Micros = 90 * SECOND;

/// See [`SURVIVORS`].
pub(crate) fn survivors() {
    let results = check(&SURVIVORS);
    let at = |share| seconds(results.quantile("known_to_both_ms", share));
    let (median, worst) = (at(0.5), at(1.0));
    print_number(
        "numbers_survivors",
        &format!("{median:.0} s, worst {worst:.0} s of {}", SURVIVORS.seeds),
    );
}

fn survivors_run(params: Params) -> Outcome {
    let mut world = settled_cluster(params, Rules::default())?;
    let mut report = Report::default();
    for host in 2..cluster_size(params) {
        let process = process_on(&world, host);
        world.stop(process);
    }
    let known = world.await_one_view("all but two crash", Scope::Cluster, SURVIVORS_WITHIN)?;
    report.figure("known_to_both_ms", ms(known));
    world.expect_stable_view("the two that remain", Scope::Cluster, 30 * SECOND)?;
    report.close(world)
}

/// A partition separates 100 nodes into halves for 10 minutes. Within 10 s after its end, all nodes must know the same
/// live members.
pub(crate) const PARTITION: Scenario = Scenario {
    name: "numbers_partition",
    seeds: 3,
    nodes: 100,
    run: |params| network::partitioned(params, &[5], 600 * SECOND),
};

/// See [`PARTITION`].
pub(crate) fn partition_at_100() {
    let results = check(&PARTITION);
    let at = |share| seconds(results.quantile("healed_one_view_ms", share));
    let (median, worst) = (at(0.5), at(1.0));
    let text = format!("{median:.1} s, worst {worst:.1} s of {}", PARTITION.seeds);
    print_number("numbers_partition_at_100", &text);
}

/// The slow node may declare one healthy member failed per 20 runs. With fewer runs, it must not declare any.
const RUNS_PER_FAILURE_BY_SLOW: u64 = 20;

/// One of 100 nodes reads its datagrams late: see [`network::SLOW_AT_100`]. The other nodes must not declare each
/// other failed. Failures that the slow node declares are counted separately.
pub(crate) fn slow_at_100() {
    let results = check(&network::SLOW_AT_100);
    let failures = results.sum(|totals| totals.false_failures);
    let by_slow = results.sum(|totals| totals.failed_by_disturbed);
    let runs = results.reports.len();
    print_number("numbers_slow_at_100", &format!("{failures} in {runs} runs"));
    print_number("numbers_slow_at_100/by_slow", &format!("{by_slow} in {runs} runs"));
    let most = runs as u64 / RUNS_PER_FAILURE_BY_SLOW;
    assert!(by_slow <= most, "in {runs} runs, the slow node declared {by_slow} nodes failed");
}
