//! A model checker for rules 1 to 6 of `docs/council.md`: `make model`.
//!
//! Three voters run the real kernel, on the machines and before the judge of `tests/council`. For a short time, the
//! checker tries a few incidents at every point, in all combinations. Where that is feasible, it also tries every order
//! of messages and writes. Then each outcome runs on for two leases.
//!
//! `MODEL_INCIDENTS` is the number of incidents of any kind (default 3).

#[path = "../council/cluster.rs"]
#[allow(dead_code)]
mod cluster;
#[path = "../council/judge.rs"]
#[allow(dead_code)]
mod judge;
#[path = "../walks/mod.rs"]
#[allow(dead_code)]
mod walks;

use std::collections::HashSet;
use std::hash::{Hash, Hasher};

use midge::council::{Constants, Role, Rule, Rules};
use midge::rng::mix;

use Incident::*;
use cluster::{Cluster, Sent};
use walks::{Clocks, MILLI, Violation, number_from_environment};

const CONSTANTS: Constants = Constants { promise_ms: 1_000, ..Constants::DEFAULT };
const RUN_ON_MS: i64 = 2_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Incident {
    /// One message does not arrive.
    Lose,
    /// A message that has not arrived does so after all.
    Late,
    /// A machine is cut off, or connected again.
    Cut,
    /// A disk stops, or goes on.
    Stall,
    Restart,
    /// Three voters become one, or one becomes three or another one.
    Voters,
    Transfer,
    /// A client lease.
    Grant,
}

const ANY: &[Incident] = &[Lose, Late, Cut, Stall, Restart, Voters, Transfer, Grant];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// Writes come first, and messages arrive as they were sent.
    One,
    /// Any write may come next, or the oldest message of any link.
    Every,
}

/// A name; for how many milliseconds all is tried; the orders; incidents that may each happen once; and rules without
/// which the checker finds a violation.
type Scenario = (&'static str, i64, Order, &'static [Incident], &'static [Rule]);

const SCENARIOS: [Scenario; 6] = [
    ("election", 1_100, Order::Every, &[Cut, Restart], &[Rule::AssumePromise, Rule::CommitFirst]),
    ("transfer", 0, Order::Every, &[Grant, Transfer], &[Rule::StopAtTransfer, Rule::AwaitTold]),
    ("change", 0, Order::Every, &[Voters], &[]),
    (
        "cuts",
        0,
        Order::One,
        &[Voters, Cut, Cut],
        &[Rule::Joint, Rule::BothMajorities, Rule::CompareVersions],
    ),
    ("disk", 0, Order::One, &[Voters, Stall, Restart, Cut], &[]),
    ("all", 0, Order::One, &[Grant, Voters, Restart, Transfer, Cut], &[]),
];

#[derive(Clone)]
struct World {
    cluster: Cluster,
    /// The incidents that may still happen: one from each set.
    left: Vec<&'static [Incident]>,
}

/// Several times as fast as the standard hasher on many small fields.
struct Fingerprint(u64);

impl Hasher for Fingerprint {
    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            let word = chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte));
            self.0 = mix(self.0.wrapping_add(1) ^ word);
        }
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

const fn link(sent: &Sent) -> (usize, usize) {
    (sent.from, sent.to)
}

impl World {
    fn fingerprint(&self) -> u64 {
        let mut hasher = Fingerprint(0);
        (&self.cluster, &self.left).hash(&mut hasher);
        hasher.finish()
    }

    fn successors(&self, end_ns: i64, order: Order) -> Vec<Self> {
        let mut next = Vec::new();
        for (at, incidents) in self.left.iter().enumerate() {
            if !self.left[..at].contains(incidents) {
                let mut left = self.left.clone();
                left.remove(at);
                let outcomes = incidents.iter().flat_map(|it| outcomes(&self.cluster, *it));
                next.extend(outcomes.map(|cluster| Self { cluster, left: left.clone() }));
            }
        }
        let writes = self.cluster.machines.iter().filter(|it| it.can_write()).count();
        let sent = &self.cluster.sent;
        let is_first =
            |at: &usize| *at <= writes || link(&sent[at - writes - 1]) != link(&sent[at - writes]);
        let choices = if order == Order::Every { writes + sent.len() } else { 1 };
        for choice in (0..choices.max(1)).filter(is_first) {
            let mut world = self.clone();
            if world.cluster.progress(end_ns, |_| choice) {
                next.push(world);
            }
        }
        for Self { cluster, left } in &mut next {
            if order == Order::Every {
                cluster.sent.sort_by_key(link);
            }
            cluster.late.retain(|_| left.iter().any(|it| it.contains(&Late)));
        }
        next
    }
}

/// All ways in which the incident can happen now.
fn outcomes(cluster: &Cluster, incident: Incident) -> Vec<Cluster> {
    const VOTERS: [&[usize]; 3] = [&[0], &[1], &[0, 1, 2]];
    let leaders = (0..3).filter(|at| cluster.machines[*at].kernel.role() == Role::Leader);
    let choices: Vec<_> = match incident {
        Lose => (0..cluster.sent.len()).map(|at| (at, 0)).collect(),
        Late => (0..cluster.late.len()).map(|at| (at, 0)).collect(),
        Cut | Stall | Restart => (0..3).map(|at| (at, 0)).collect(),
        Grant => leaders.map(|at| (at, 0)).collect(),
        Voters | Transfer => leaders.flat_map(|at| (0..3).map(move |to| (at, to))).collect(),
    };
    let outcome = |(at, to): (usize, usize)| {
        let mut it = cluster.clone();
        match incident {
            Lose => it.late.push(it.sent.remove(at)),
            Late => it.deliver(&cluster.late[at]),
            Cut => it.machines[at].side ^= 1,
            Stall => it.machines[at].is_stalled ^= true,
            Restart => it.restart(at),
            Voters => it.change_voters(at, VOTERS[to]).then_some(())?,
            Transfer => it.transfer(at, Some(to)).then_some(())?,
            Grant => it.grant(at, 700).then_some(())?,
        }
        Some(it)
    };
    choices.into_iter().filter_map(outcome).collect()
}

/// Returns the number of states. They are told apart by hashes of 64 bits.
fn explore(
    ms: i64,
    order: Order,
    left: Vec<&'static [Incident]>,
    rules: Rules,
) -> Result<usize, Violation> {
    let cluster = Cluster::led(&[Clocks::exact(None); 3], 3, CONSTANTS, false, rules);
    let end_ns = cluster.now_ns + ms * MILLI;
    let (mut open, mut seen) = (vec![World { cluster, left }], HashSet::new());
    while let Some(mut world) = open.pop() {
        let next = world.successors(end_ns, order);
        open.extend(next.into_iter().filter(|it| seen.insert(it.fingerprint())));
        let Cluster { sent, machines, .. } = &world.cluster;
        if sent.is_empty() && !machines.iter().any(|it| it.can_write()) {
            world.cluster.run(RUN_ON_MS);
        }
        world.cluster.judge.verdict()?;
    }
    Ok(seen.len())
}

#[test]
fn explored_states_are_safe() {
    let count = number_from_environment("MODEL_INCIDENTS", 3);
    let scenarios = SCENARIOS
        .map(|(name, ms, order, it, _)| (name.to_owned(), ms, order, it.chunks(1).collect()));
    let any = (format!("any_{count}"), 1_100, Order::One, vec![ANY; count as usize]);
    for (name, ms, order, left) in scenarios.into_iter().chain([any]) {
        let states =
            explore(ms, order, left, Rules::ALL).unwrap_or_else(|it| panic!("{name}: {}", it.0));
        println!("numbers: {}::explored_states_are_safe/{name} {states} states", file!());
    }
}

#[test]
fn exploration_without_a_rule_finds_a_violation() {
    let mut missed = Vec::new();
    for (_, ms, order, incidents, rules) in SCENARIOS {
        for rule in rules {
            match explore(ms, order, incidents.chunks(1).collect(), Rules::without(*rule)) {
                Err(Violation(what)) => println!("{rule:?}: {what}"),
                Ok(_) => missed.push(rule),
            }
        }
    }
    assert!(missed.is_empty(), "broken without a violation: {missed:?}");
}
