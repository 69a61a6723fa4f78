//! A model checker for rules 1 to 6 of `docs/council.md`: `make model`.
//!
//! Three voters run the real kernel, on the machines and before the judge of `tests/council`. The checker explores
//! every order of messages and writes, with a few incidents at every point of one and a half leases, and all that
//! follows from them. `MODEL_INCIDENTS` is the number of incidents of any kind (default 2).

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
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};

use midge::council::{Constants, Role, Rule, Rules};

use Incident::*;
use cluster::Cluster;
use walks::{Clocks, MILLI, Violation, number_from_environment};

const CONSTANTS: Constants = Constants { promise_ms: 1_000, ..Constants::DEFAULT };
/// For how long incidents may happen, and for how long the cluster runs.
const INCIDENTS_NS: i64 = 1_500 * MILLI;
const RUN_NS: i64 = 2_900 * MILLI;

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

/// Each of these incidents may happen once, in any order. Without one of the rules, the checker finds a violation.
const SCENARIOS: [(&str, &[Incident], &[Rule]); 5] = [
    ("client", &[Grant, Cut, Restart], &[Rule::AssumePromise]),
    ("transfer", &[Grant, Transfer, Restart], &[Rule::StopAtTransfer, Rule::AwaitTold]),
    ("voters", &[Voters, Cut, Cut], &[Rule::Joint, Rule::BothMajorities, Rule::CompareVersions]),
    ("disk", &[Voters, Stall, Restart], &[]),
    ("all", &[Voters, Restart, Transfer, Cut], &[Rule::CommitFirst]),
];

#[derive(Clone)]
struct World {
    cluster: Cluster,
    /// The incidents that may still happen: one from each set.
    left: Vec<&'static [Incident]>,
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

impl World {
    /// Worlds that differ only in the order of their messages have the same future.
    fn fingerprint(&self) -> u64 {
        let Cluster { now_ns, machines, sent, late, judge } = &self.cluster;
        let messages = [sent, late].map(|it| it.iter().map(hash).fold(0, u64::wrapping_add));
        hash((now_ns, machines, judge, messages, &self.left))
    }

    fn successors(mut self, start_ns: i64) -> Vec<Self> {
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
        for choice in 1..writes + self.cluster.sent.len() {
            let world = next.push_mut(self.clone());
            world.cluster.progress(start_ns + RUN_NS, |_| choice);
        }
        if self.cluster.progress(start_ns + RUN_NS, |_| 0) {
            next.push(self);
        }
        for Self { cluster, left } in &mut next {
            left.retain(|_| cluster.now_ns <= start_ns + INCIDENTS_NS);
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
fn explore(left: Vec<&'static [Incident]>, rules: Rules) -> Result<usize, Violation> {
    let cluster = Cluster::led(&[Clocks::exact(None); 3], 3, CONSTANTS, false, rules);
    let start_ns = cluster.now_ns;
    let (mut open, mut seen) = (vec![World { cluster, left }], HashSet::new());
    while let Some(world) = open.pop() {
        world.cluster.judge.verdict()?;
        let next = world.successors(start_ns);
        open.extend(next.into_iter().filter(|it| seen.insert(it.fingerprint())));
    }
    Ok(seen.len())
}

#[test]
fn explored_states_are_safe() {
    let count = number_from_environment("MODEL_INCIDENTS", 2);
    let scenarios = SCENARIOS.map(|(name, it, _)| (name.to_owned(), it.chunks(1).collect()));
    let any = (format!("any_{count}"), vec![ANY; count as usize]);
    for (name, left) in [any].into_iter().chain(scenarios) {
        let states = explore(left, Rules::ALL).unwrap_or_else(|it| panic!("{name}: {}", it.0));
        println!("numbers: {}::explored_states_are_safe/{name} {states} states", file!());
    }
}

#[test]
fn exploration_without_a_rule_finds_a_violation() {
    let mut missed = Vec::new();
    for (_, incidents, rules) in SCENARIOS {
        for rule in rules {
            match explore(incidents.chunks(1).collect(), Rules::without(*rule)) {
                Err(Violation(what)) => println!("{rule:?}: {what}"),
                Ok(_) => missed.push(rule),
            }
        }
    }
    assert!(missed.is_empty(), "broken without a violation: {missed:?}");
}
