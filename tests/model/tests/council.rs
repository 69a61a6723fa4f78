//! These tests explore everything that can happen to three voters within small bounds. While the council follows all
//! its rules, it has to be safe. If a test breaks one rule, the exploration has to find a violation. This shows that
//! the rule is needed.
//!
//! `MODEL_INCIDENTS` (default: 1) and `MODEL_STEPS` (default: 3) set how many incidents and steps of time
//! `explored_states_are_safe` explores. Incidents are, for example, a restart, a disk that stops writing, or a change
//! of the voters. [`Budget`] lists all kinds.

use std::time::Instant;

use midge::council::{Constants, Rule, Rules};
use midge_model::{Bounds, Budget, CONSTANTS, Clocks, Explored, SAFE, Setting, Start};
use stateright::{Checker, HasDiscoveries, Model};

/// Three voters with a leader, without any incident.
const QUIET: Bounds = Bounds {
    setting: Setting {
        rules: Rules::ALL,
        clocks: Clocks::Monotonic,
        constants: CONSTANTS,
        other_constants: &[],
    },
    start: Start::Three,
    terms: 3,
    messages_per_link: 1,
    delay: 0,
    budget: Budget { steps: 2, wakes: 1, ..Budget::NONE },
    voters: &[&[0]],
};

const QUIET_BUDGET: Budget = QUIET.budget;

const fn with_clocks(clocks: Clocks, bounds: Bounds) -> Bounds {
    Bounds { setting: Setting { clocks, ..bounds.setting }, ..bounds }
}

/// [`QUIET`] with this budget. All incidents of the budget may happen in one history.
const fn with_budget(budget: Budget) -> Bounds {
    let incidents = budget.restarts
        + budget.replacements
        + budget.stuck
        + budget.voters
        + budget.constants
        + budget.transfers
        + budget.client_leases;
    Bounds { budget: Budget { incidents, ..budget }, ..QUIET }
}

/// An exploration that finds no violation while the council follows all its rules.
struct Scenario {
    name: &'static str,
    bounds: Bounds,
    /// If the council breaks one of these rules, the exploration finds a violation.
    needs: &'static [Rule],
}

/// Eight safety rules are missing here, and `tests/council` covers them. To find a violation when the council breaks
/// one of these rules, a scenario would need:
///
/// - `InheritJoint` and `AbandonOwn`: a fourth machine that becomes a voter, and two leaders after that
/// - `CarryFloor` and `KeepFloor`: five machines
/// - `AckOfTerm`: one leader in two terms, with several heartbeats in each term
/// - `DurableBound`: a disk that stops writing while the constants change
/// - `AllowForDrift`: clocks that drift, and an election that takes less time than they differ
/// - `ConfirmAfterRequest`: clients that ask the leader to confirm that it still leads
const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "elections",
        bounds: with_budget(Budget { wakes: 2, ..QUIET_BUDGET }),
        needs: &[Rule::VoteOnce, Rule::CarryPromise, Rule::WaitForPromises],
    },
    Scenario {
        name: "messages that arrive one step of time late",
        bounds: Bounds { delay: 1, ..with_budget(Budget { steps: 3, ..QUIET_BUDGET }) },
        needs: &[Rule::AckOfNumber],
    },
    Scenario {
        name: "restarts",
        bounds: with_budget(Budget { restarts: 2, ..QUIET_BUDGET }),
        needs: &[Rule::RestartAtMost],
    },
    Scenario {
        name: "a slow disk and a restart",
        bounds: with_budget(Budget { stuck: 1, restarts: 1, ..QUIET_BUDGET }),
        needs: &[Rule::DurableFirst],
    },
    Scenario {
        name: "three voters become one",
        bounds: with_budget(Budget { voters: 1, ..QUIET_BUDGET }),
        needs: &[Rule::VoteForCurrent, Rule::BothMajorities, Rule::JointFirst],
    },
    Scenario {
        name: "a transfer by a leader that has granted a client lease",
        bounds: Bounds {
            terms: 2,
            ..with_budget(Budget { transfers: 1, client_leases: 1, ..QUIET_BUDGET })
        },
        needs: &[Rule::ReleaseEnds, Rule::WaitForClientLeases],
    },
    Scenario {
        name: "a transfer and a restart",
        bounds: Bounds {
            terms: 2,
            ..with_budget(Budget { transfers: 1, client_leases: 1, restarts: 1, ..QUIET_BUDGET })
        },
        needs: &[],
    },
    Scenario {
        name: "an old version of the replicated state arrives again after a newer one",
        bounds: Bounds {
            setting: Setting {
                other_constants: &[Constants { voters: 1, ..CONSTANTS }, CONSTANTS],
                ..QUIET.setting
            },
            messages_per_link: 2,
            terms: 2,
            ..with_budget(Budget { steps: 1, constants: 2, ..QUIET_BUDGET })
        },
        needs: &[Rule::AcceptNewer],
    },
    Scenario {
        name: "a shorter lease and a restart",
        bounds: Bounds {
            setting: Setting {
                constants: Constants { lease_ms: 2_000, promise_ms: 2_000, ..CONSTANTS },
                other_constants: &[CONSTANTS],
                ..QUIET.setting
            },
            ..with_budget(Budget { steps: 3, constants: 1, restarts: 1, ..QUIET_BUDGET })
        },
        needs: &[Rule::ConstantsInSteps],
    },
    Scenario {
        name: "one voter becomes three, and a restart",
        bounds: Bounds {
            start: Start::One,
            voters: &[&[0, 1, 2]],
            ..with_budget(Budget { voters: 1, restarts: 1, ..QUIET_BUDGET })
        },
        needs: &[],
    },
    Scenario {
        name: "three founders of a council, and a restart",
        bounds: Bounds {
            start: Start::Founders,
            ..with_budget(Budget { wakes: 2, restarts: 1, ..QUIET_BUDGET })
        },
        needs: &[],
    },
    Scenario {
        name: "exact bounded clocks, but wrong monotonic clocks",
        bounds: with_clocks(
            Clocks::WrongMonotonic,
            with_budget(Budget { restarts: 1, ..QUIET_BUDGET }),
        ),
        needs: &[Rule::WaitForPromises],
    },
];

fn from_environment(name: &str, default: u8) -> u8 {
    let Ok(text) = std::env::var(name) else { return default };
    text.parse().unwrap_or_else(|_| panic!("{name} is not a number from 0 to 255: {text}"))
}

/// Explores everything within the bounds, and panics if there is a violation. Returns the number of states, and the
/// highest term in which a node claimed to lead.
fn explore(name: &str, bounds: Bounds) -> (usize, u64) {
    let start = Instant::now();
    let all = Explored::new(bounds).checker().threads(2).spawn_dfs().join();
    let (states, (machines, runs)) = (all.unique_state_count(), all.model().runs());
    println!(
        "{name}: {states} states, {} steps deep, {machines} states of a machine, {runs} runs of the \
         code, {:.1} s",
        all.max_depth(),
        start.elapsed().as_secs_f32()
    );
    if all.discovery(SAFE).is_some() {
        panic!("{name}: {}", counterexample(bounds).expect("there is a violation"));
    }
    (states, all.model().claimed())
}

/// The shortest sequence of events that leads to a violation.
fn counterexample(bounds: Bounds) -> Option<String> {
    let first = Explored::new(bounds).checker().finish_when(HasDiscoveries::Any);
    let first = first.spawn_bfs().join();
    let path = first.discovery(SAFE)?;
    let violation = path.last_state().violation?;
    let actions = path.into_actions();
    let story: Vec<String> = actions.iter().map(|a| first.model().describe(*a)).collect();
    Some(format!("{violation:?} after {} steps\n  {}", story.len(), story.join("\n  ")))
}

#[test]
fn explored_states_are_safe() {
    let incidents = from_environment("MODEL_INCIDENTS", 1);
    let steps = from_environment("MODEL_STEPS", 3);
    let budget = Budget {
        steps,
        wakes: 1,
        incidents,
        restarts: 2,
        replacements: 1,
        stuck: 1,
        voters: 1,
        constants: 0,
        transfers: 1,
        client_leases: 1,
    };
    let (states, claimed) =
        explore("all incidents", with_clocks(Clocks::Both, Bounds { budget, ..QUIET }));
    assert!(states >= 100_000, "only {states} states were explored");
    assert!(claimed >= QUIET.terms, "no node claimed to lead in the last term");
    let check = "tests/model/tests/council.rs::explored_states_are_safe";
    println!("numbers: {check}/{incidents}_in_{steps}_steps {states} states");
}

/// Up to three incidents happen in one history. Voters restart and forget their promises, or lose their disks and
/// forget everything. The leader may also change the set of voters once.
#[test]
fn two_restarts_and_a_change_of_voters_are_safe() {
    let restarts = Budget { restarts: 2, replacements: 2, ..Budget::NONE };
    let budget = Budget { steps: 2, wakes: 1, incidents: 3, voters: 1, ..restarts };
    let bounds = Bounds { budget, ..QUIET };
    let (states, claimed) = explore("two restarts and a change of voters", bounds);
    assert!(states >= 1_000_000, "{states} states");
    assert!(claimed >= QUIET.terms, "no node claimed to lead in the last term");
    let check = "tests/model/tests/council.rs::two_restarts_and_a_change_of_voters_are_safe";
    println!("numbers: {check} {states} states");
}

#[test]
fn exploration_without_a_rule_finds_a_violation() {
    let mut missed = Vec::new();
    for Scenario { name, bounds, needs } in SCENARIOS {
        explore(name, *bounds);
        for rule in *needs {
            let setting = Setting { rules: Rules::without(*rule), ..bounds.setting };
            match counterexample(Bounds { setting, ..*bounds }) {
                Some(story) => println!("  {rule:?}: {}", story.lines().next().unwrap_or("")),
                None => missed.push(rule),
            }
        }
    }
    assert!(missed.is_empty(), "no violation without {missed:?}");
}
