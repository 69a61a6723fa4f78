//! Scenarios with a council. They are the tests of rules 7 to 12 of `docs/council.md`, and judge what a user sees.
//! `harness/judge.rs` checks after each step that there are never two leaders, and that no token falls.

/// Makes each function a scenario with a test. `name: SEEDS of NODES` says how it runs by default.
macro_rules! scenarios {
    ($($run:ident: $seeds:literal of $nodes:literal;)*) => {
        pub(super) const ALL: &[crate::runner::Scenario] = &[$(crate::runner::Scenario {
            name: stringify!($run),
            seeds: $seeds,
            nodes: $nodes,
            run: $run,
        }),*];

        mod tests {
            $(
                #[test]
                fn $run() {
                    let scenario = super::ALL.iter().find(|it| it.name == stringify!($run));
                    super::super::check_and_print(scenario.expect("it is listed"));
                }
            )*
        }
    };
}

mod assumptions;
mod claim;
mod departure;
mod founding;
mod leaders;
mod locks;
mod messages;
#[cfg(feature = "mutants")]
mod mutants;
mod requests;
mod storm;
mod voters;

use midge::council::Constants;

use crate::harness::council::{LEADER_WITHIN, VOTERS_WITHIN};
use crate::harness::{
    Capacity, Equipment, Founds, HostId, MS, Micros, Rules, SECOND, Start, Violation, World,
};
use crate::runner::{Outcome, Params, Report, Scenario, check, print_number};

/// All scenarios.
pub(crate) const ALL: [&[Scenario]; 9] = [
    assumptions::ALL,
    claim::ALL,
    departure::ALL,
    founding::ALL,
    leaders::ALL,
    locks::ALL,
    requests::ALL,
    storm::ALL,
    voters::ALL,
];

/// The seeds of most nodes.
const FIRST_THREE: &[HostId] = &[0, 1, 2];

/// Runs all seeds of a scenario, and prints its figures.
fn check_and_print(scenario: &Scenario) {
    let results = check(scenario);
    for (figure, values) in &results.figures {
        let (median, worst) = (results.quantile(figure, 0.5), results.quantile(figure, 1.0));
        let text = format!("{median}, worst {worst} of {}", values.len());
        print_number(&format!("{}/{figure}", scenario.name), &text);
    }
}

/// The rules of a scenario with a council. The clocks drift as much as the council allows, and every other run has
/// bounded clocks.
pub(crate) fn council_rules(params: Params) -> Rules {
    let window_us = if params.seed.is_multiple_of(2) { 2 * MS } else { 0 };
    Rules {
        council: Some(Equipment { window_us, ..Equipment::default() }),
        drift_ppm: Constants::DEFAULT.drift_ppm,
        capacity: if params.nodes <= 10 { Capacity::Locking } else { Capacity::Shipped },
        mutant: params.mutant,
        // The scenarios of membership check these.
        no_false_failures: false,
        scan_changes: false,
        scan_every: 60 * SECOND,
        ..Rules::default()
    }
}

/// A world with hosts, but without nodes.
fn hosts(params: Params, rules: Rules) -> World {
    let mut world = World::new(params.seed, rules);
    world.add_hosts(params.nodes);
    world
}

/// Starts a node on each host within 100 ms.
fn start_each(world: &mut World, start: impl Fn(HostId) -> Start) -> Result<(), Violation> {
    let all: Vec<HostId> = (0..world.hosts.len()).collect();
    spread(world, &all, 100 * MS, |world, host| _ = world.start(host, &start(host)))
}

/// Does something to each of these hosts, at random instants within this time.
fn spread(
    world: &mut World,
    hosts: &[HostId],
    within: Micros,
    mut act: impl FnMut(&mut World, HostId),
) -> Result<(), Violation> {
    let mut times: Vec<_> =
        hosts.iter().map(|host| (world.now + world.between(0, within), *host)).collect();
    times.sort_unstable();
    for (at, host) in times {
        world.run_until(at, |_| false)?;
        act(world, host);
    }
    Ok(())
}

/// A node whose seeds are the first three of the `nodes` hosts.
fn member(nodes: usize, founds: Founds) -> Start {
    Start { founds, ..Start::with_seeds(&FIRST_THREE[..nodes.min(3)]) }
}

/// A node of a cluster that host 0 founds.
fn plain(nodes: usize, host: HostId) -> Start {
    member(nodes, if host == 0 { Founds::Alone } else { Founds::Never })
}

/// A node with a claim store, and this claim lease.
fn claimer(nodes: usize, lease_ms: u32) -> Start {
    let constants = Constants { claim_lease_ms: Some(lease_ms), ..Constants::DEFAULT };
    Start { constants, ..member(nodes, Founds::ByClaim) }
}

/// Starts these nodes, and runs until their council is complete.
fn cluster_of(
    params: Params,
    rules: Rules,
    start: impl Fn(HostId) -> Start,
) -> Result<World, Violation> {
    let mut world = hosts(params, rules);
    start_each(&mut world, start)?;
    world.await_leader("founding", LEADER_WITHIN)?;
    world.await_voters("founding", VOTERS_WITHIN)?;
    world.run_for(2 * SECOND)?;
    world.take_longest_gap();
    Ok(world)
}

/// A cluster that host 0 has founded, with a complete council.
pub(crate) fn cluster_with_council(params: Params, rules: Rules) -> Result<World, Violation> {
    cluster_of(params, rules, |host| plain(params.nodes, host))
}

/// Like [`cluster_with_council`], with the usual rules.
fn cluster(params: Params) -> Result<World, Violation> {
    cluster_with_council(params, council_rules(params))
}

/// Like [`cluster`], but all nodes have a claim store.
fn cluster_with_claim(params: Params, lease_ms: u32) -> Result<World, Violation> {
    cluster_of(params, council_rules(params), |_| claimer(params.nodes, lease_ms))
}

/// A voter that does not lead.
fn follower(world: &mut World) -> Result<HostId, Violation> {
    let leader = world.the_leader()?;
    let follower = world.voters().into_iter().find(|it| *it != leader);
    follower.ok_or_else(|| world.council_violation("the leader is the only voter"))
}

/// A voter that neither leads nor is the `lost` one.
fn follower_beside(world: &World, lost: HostId) -> HostId {
    let follower = world.voters().into_iter().find(|it| *it != lost && !world.leads(*it));
    follower.expect("there are three voters")
}

/// One of these hosts.
fn any(world: &mut World, hosts: &[HostId]) -> HostId {
    hosts[world.rng.below(hosts.len() as u32) as usize]
}

/// Sets how long each write takes.
fn set_disks(world: &mut World, write_us: Option<(Micros, Micros)>) {
    world.hosts.iter_mut().for_each(|host| host.disk.write_us = write_us);
}

/// Fails if there has been no leader for longer than this, since the last call. Returns the longest time.
fn expect_gap(world: &mut World, longest: Micros) -> Result<Micros, Violation> {
    let gap = world.take_longest_gap();
    let what = format!("at most {} ms without a leader, not {}", longest / MS, gap / MS);
    world.ensure(gap <= longest, &what).map(|()| gap)
}

/// The end of most scenarios: the council becomes complete, and keeps its leader.
fn settle(mut world: World, report: Report) -> Outcome {
    world.await_voters("at the end", VOTERS_WITHIN)?;
    world.run_for(SECOND)?;
    world.await_voters("at the end", VOTERS_WITHIN)?;
    let leader = world.leader();
    world.throughout("the leader stays", 5 * SECOND, |world| world.leader() == leader)?;
    report.close(world)
}

/// [`settle`] for a scenario without figures.
fn end(world: World) -> Outcome {
    settle(world, Report::default())
}
