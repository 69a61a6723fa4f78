//! Measures the figures about the council in `docs/numbers.md`.

use midge::council::Constants;

use super::{cluster_with_council, council_rules};
use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{Equipment, MS, Micros, SECOND, Start};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};
use crate::scenarios::{ms, start_all};

/// The limit for the bytes per second that three idle voters together send for the council, including IPv4 and UDP
/// headers.
const IDLE_BYTES_PER_S: u64 = 850;

/// The limit for the time without a leader during a transfer.
const TRANSFER_WITHIN_MS: u64 = 50;

/// The number of crashes or transfers in a run.
const ROUNDS: usize = 10;

/// Three nodes in a network without faults. The leader crashes [`ROUNDS`] times.
pub(crate) const FAILOVER: Scenario = Scenario {
    name: "council_failover",
    seeds: 10,
    nodes: 3,
    run: |params| failover(params, Constants::DEFAULT),
};

/// [`FAILOVER`] with a lease of half the length.
pub(crate) const FAILOVER_1000: Scenario = Scenario {
    name: "council_failover_1000",
    run: |params| {
        let constants = Constants { lease_ms: 1_000, heartbeat_ms: 250, ..Constants::DEFAULT };
        failover(params, constants)
    },
    ..FAILOVER
};

/// Measures the time from a crash of the leader until the next leader has a valid lease.
pub(crate) fn failovers() {
    let seconds = |ms: u64| ms as f64 / 1e3;
    for (scenario, check_name, median_ms, worst_ms) in [
        (FAILOVER, "numbers_failover", 2_000, 2_600),
        (FAILOVER_1000, "numbers_failover/1000", 1_200, 2_600),
    ] {
        let results = check(&scenario);
        let at = |share| results.quantile("next_leader_ms", share);
        let (median, worst) = (at(0.5), at(1.0));
        let crashes = results.figures["next_leader_ms"].len();
        let (m, w) = (seconds(median), seconds(worst));
        print_number(check_name, &format!("{m:.2} s, worst {w:.2} s of {crashes}"));
        assert!(median <= median_ms && worst <= worst_ms, "median {median}, worst {worst} ms");
    }
}

fn failover(params: Params, constants: Constants) -> Outcome {
    let mut world = three_voters(params, constants)?;
    let mut report = Report::default();
    for _ in 0..ROUNDS {
        let pause = world.between(8 * SECOND, 10 * SECOND);
        world.run_for(pause)?;
        let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
        let host = world.processes[leader].host;
        world.stop(leader);
        report.figure("next_leader_ms", ms(world.await_leader("the next leader", LEADER_WITHIN)?));
        world.start(host, &Start::with_seeds(&[(host + 1) % 3]));
    }
    report.close(world)
}

/// Creates a cluster of three voters.
pub(super) fn three_voters(
    params: Params,
    constants: Constants,
) -> Result<crate::harness::World, crate::harness::Violation> {
    let mut world = crate::harness::World::new(params.seed, council_rules(Equipment::default()));
    world.add_hosts(params.nodes);
    let founder = world.start(0, &Start::founder());
    world.found(founder, constants);
    start_all(&mut world, 1..params.nodes, &[0], 50 * MS)?;
    world.await_voters("the first voters", VOTERS_WITHIN)?;
    Ok(world)
}

/// Three nodes in a network without faults. The leader transfers its leadership [`ROUNDS`] times.
pub(crate) const TRANSFER: Scenario =
    Scenario { name: "council_transfer", seeds: 10, nodes: 3, run: transfer };

/// Measures the time without a leader during transfers.
pub(crate) fn transfers() {
    let results = check(&TRANSFER);
    let (median, worst) =
        (results.quantile("nobody_leads_ms", 0.5), results.quantile("nobody_leads_ms", 1.0));
    let transfers = results.figures["nobody_leads_ms"].len();
    print_number("numbers_transfer", &format!("{median} ms, worst {worst} ms of {transfers}"));
    assert!(worst <= TRANSFER_WITHIN_MS, "there was no leader for {worst} ms");
}

fn transfer(params: Params) -> Outcome {
    let mut world = three_voters(params, Constants::DEFAULT)?;
    let mut report = Report::default();
    for _ in 0..ROUNDS {
        let pause = world.between(4 * SECOND, 6 * SECOND);
        world.run_for(pause)?;
        let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
        world.await_transfer(leader)?;
        let host = world.processes[leader].host;
        report.figure("nobody_leads_ms", ms(world.await_other_leader(host, LEADER_WITHIN)?));
    }
    report.close(world)
}

/// A cluster in which nothing happens, to measure the traffic of its council.
pub(crate) const IDLE: Scenario =
    Scenario { name: "council_idle", seeds: 2, nodes: 3, run: idle_run };

/// Checks how much three idle voters send for the council, and that nodes without a vote send nothing for it.
pub(crate) fn idle() {
    let results = check(&IDLE);
    let council = results.quantile("council_bytes_per_s", 1.0);
    print_number(
        "numbers_council_idle",
        &format!("{council} B/s, worst of {}", results.reports.len()),
    );
    assert!(council <= IDLE_BYTES_PER_S, "three voters send {council} B/s for the council");
    let results = check(&Scenario { nodes: 10, ..IDLE });
    let others = results.quantile("others_bytes_per_s", 1.0);
    let text = format!("{others} B/s, worst of {}", results.reports.len());
    print_number("numbers_council_idle/others", &text);
    assert!(others == 0, "a node that does not vote sends {others} B/s for the council");
}

fn idle_run(params: Params) -> Outcome {
    const SPAN: Micros = 120 * SECOND;
    let mut world = cluster_with_council(params, council_rules(Equipment::default()))?;
    let mut report = Report::default();
    world.run_for(60 * SECOND)?;
    let leader = world.leader().ok_or_else(|| world.council_violation("there is no leader"))?;
    let voters = world.voters(leader);
    let before = world.council_bytes(|_| true);
    let before_others = world.council_bytes(|host| !voters.contains(&host));
    world.run_for(SPAN)?;
    let sent = world.council_bytes(|_| true) - before;
    let others = world.council_bytes(|host| !voters.contains(&host)) - before_others;
    report.figure("council_bytes_per_s", sent / (SPAN / SECOND));
    report.figure("others_bytes_per_s", others / (SPAN / SECOND));
    report.close(world)
}
