//! Runs scenarios with many seeds on all cores, shows the progress, and prints how to replay a
//! failure.
//!
//! Environment variables:
//! - `SIM_SEEDS`: the number of seeds for each scenario. The default is [`Scenario::seeds`].
//! - `SIM_FIRST_SEED`: the first seed (default 1)
//! - `SIM_NODES`: the number of nodes in each run
//! - `SIM_SCENARIO`, `SIM_SEED`: the run that [`replay`] repeats
//! - `SIM_TRACE`: what a run prints after a violation: with `1` the end of its trace, with `all` the whole trace, and
//!   with `story` only the faults and the changes of the council

use std::collections::BTreeMap;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use midge::council::Rule;

use crate::harness::view::Totals;
use crate::harness::{Violation, World};

/// A scenario ends after so many failed runs.
const FAILURES: usize = 20;

/// The parameters of a run. They determine everything that happens in it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Params {
    pub(crate) seed: u64,
    pub(crate) nodes: usize,
    /// The rule of the council that all nodes break.
    pub(crate) mutant: Option<Rule>,
}

impl Params {
    pub(crate) const fn new(seed: u64, nodes: usize) -> Self {
        Self { seed, nodes, mutant: None }
    }
}

/// The results of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// Each figure has a name and a value. The name includes the unit if there is one, as in `leader_ms`.
    pub(crate) figures: Vec<(&'static str, u64)>,
    pub(crate) totals: Totals,
    /// The hash of the trace: two runs with equal hashes were the same.
    pub(crate) hash: u64,
}

impl Report {
    /// Adds a figure.
    pub(crate) fn figure(&mut self, name: &'static str, value: u64) {
        self.figures.push((name, value));
    }

    /// Ends the simulation, and adds its [`Totals`] and the hash of its trace.
    pub(crate) fn close(mut self, mut world: World) -> Outcome {
        self.totals = world.finish()?;
        self.hash = world.trace.hash();
        Ok(self)
    }
}

/// The report of a run, or the rule that it broke.
pub(crate) type Outcome = Result<Report, Violation>;

/// A scenario: what happens to a cluster of some size.
#[derive(Clone, Copy)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    /// The number of seeds if `SIM_SEEDS` is not set.
    pub(crate) seeds: u64,
    pub(crate) nodes: usize,
    pub(crate) run: fn(Params) -> Outcome,
}

/// The reports of all runs of a scenario, and the sorted values of each figure.
pub(crate) struct Results {
    pub(crate) figures: BTreeMap<&'static str, Vec<u64>>,
    pub(crate) reports: Vec<Report>,
}

impl Results {
    /// A value from the sorted values of a figure: a `share` of 0.5 gives the median, and 1.0 the greatest value.
    pub(crate) fn quantile(&self, name: &str, share: f64) -> u64 {
        let values = &self.figures[name];
        let at = (values.len() as f64 * share).ceil() as usize;
        values[at.clamp(1, values.len()) - 1]
    }

    /// The median and the worst value of each duration, as text. For example, the figure `burst_one_view_ms` becomes
    /// `burst 1.2 s, worst 3.4 s`.
    pub(crate) fn times(&self) -> String {
        let mut out = String::new();
        for name in self.figures.keys() {
            let Some(what) = name.strip_suffix("_ms") else { continue };
            let what = what.strip_suffix("_one_view").unwrap_or(what).replace('_', " ");
            let seconds = |share| self.quantile(name, share) as f64 / 1e3;
            let comma = if out.is_empty() { "" } else { "; " };
            let (median, worst) = (seconds(0.5), seconds(1.0));
            out += &format!("{comma}{what} {median:.1} s, worst {worst:.1} s");
        }
        let runs = self.reports.len();
        if out.is_empty() { format!("{runs} runs") } else { format!("{out}; {runs} runs") }
    }

    /// Adds up a counter over all runs. `of` chooses the counter.
    pub(crate) fn sum(&self, of: impl Fn(&Totals) -> u64) -> u64 {
        self.reports.iter().map(|report| of(&report.totals)).sum()
    }
}

fn env_number(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is not a number: {text}")))
}

/// Runs one seed. A panic counts as a violation.
pub(crate) fn run_one(scenario: &Scenario, params: Params) -> Outcome {
    let run = AssertUnwindSafe(|| (scenario.run)(params));
    catch_unwind(run).unwrap_or_else(|panic| {
        let text = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("(no message)");
        Err(Violation(format!("a panic: {text}")))
    })
}

/// Runs all seeds of a scenario and prints its figures. At a violation, panics with the command
/// that replays it.
pub(crate) fn check(scenario: &Scenario) -> Results {
    let started = Instant::now();
    let first = env_number("SIM_FIRST_SEED").unwrap_or(1);
    let seeds = env_number("SIM_SEEDS").unwrap_or(scenario.seeds);
    let nodes = env_number("SIM_NODES").map_or(scenario.nodes, |nodes| nodes as usize);
    let next = AtomicU64::new(first);
    let reports = Mutex::new(BTreeMap::new());
    let failures = Mutex::new(BTreeMap::new());
    let progress = Mutex::new(Instant::now());
    let worker = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + seeds || failures.lock().expect("no worker panics").len() >= FAILURES
            {
                break;
            }
            match run_one(scenario, Params::new(seed, nodes)) {
                Ok(report) => {
                    let mut reports = reports.lock().expect("no worker panics");
                    reports.insert(seed, report);
                    RUNS.fetch_add(1, Ordering::Relaxed);
                    show(scenario, reports.len(), seeds, &progress);
                }
                Err(violation) => {
                    failures.lock().expect("no worker panics").insert(seed, violation);
                }
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, usize::from).min(seeds as usize);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(worker);
        }
    });
    let mut failures = failures.into_inner().expect("no worker panics");
    if let Some((seed, violation)) = failures.pop_first() {
        let mut text = explain(scenario, Params::new(seed, nodes), &violation);
        for (seed, violation) in failures {
            text +=
                &format!("\nalso seed {seed}: {}", violation.0.lines().next().unwrap_or_default());
        }
        panic!("{text}");
    }
    let reports: Vec<Report> =
        reports.into_inner().expect("no worker panics").into_values().collect();
    let results = gather(reports);
    print_results(scenario.name, nodes, &results, started.elapsed().as_secs_f64());
    results
}

/// Prints a number for docs/numbers.md. Writes to stderr directly, because the test harness hides
/// the output of a test that passes.
pub(crate) fn print_number(test: &str, value: &str) {
    let line = format!("numbers: tests/sim/main.rs::{test} {value}\n");
    std::io::stderr().write_all(line.as_bytes()).expect("stderr");
}

fn gather(reports: Vec<Report>) -> Results {
    let mut figures: BTreeMap<_, Vec<u64>> = BTreeMap::new();
    for &(name, value) in reports.iter().flat_map(|report| &report.figures) {
        figures.entry(name).or_default().push(value);
    }
    figures.values_mut().for_each(|values| values.sort_unstable());
    Results { figures, reports }
}

/// The number of runs without a violation, in all scenarios together.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// Prints the progress from time to time, directly to stderr.
fn show(scenario: &Scenario, done: usize, seeds: u64, last: &Mutex<Instant>) {
    const PAUSE: Duration = Duration::from_secs(10);
    let mut last = last.lock().expect("no worker panics");
    if last.elapsed() < PAUSE {
        return;
    }
    *last = Instant::now();
    let (name, runs) = (scenario.name, RUNS.load(Ordering::Relaxed));
    // The run goes on if this line cannot be written.
    let _ = writeln!(std::io::stderr(), "{name}: {done} of {seeds} seeds; {runs} runs in all");
}

/// Describes a violation, and how to replay it. If a large cluster also fails with fewer nodes, the text says so.
fn explain(scenario: &Scenario, params: Params, violation: &Violation) -> String {
    let Params { seed, nodes, .. } = params;
    let name = scenario.name;
    let mut text = format!(
        "{name}, seed {seed}: {violation}\nreplay: SIM_SCENARIO={name} SIM_SEED={seed} \
         SIM_NODES={nodes} SIM_TRACE=1 cargo test --profile sim --features mutants --test sim replay_gives -- --nocapture"
    );
    let smaller = [5, 8, 13, 20, 30].into_iter().filter(|&fewer| fewer < nodes && nodes >= 20);
    for fewer in smaller {
        if let Err(small) = run_one(scenario, Params::new(seed, fewer)) {
            let small = small.0.lines().next().unwrap_or_default();
            text += &format!("\nwith SIM_NODES={fewer} instead: {small}");
            break;
        }
    }
    text
}

fn print_results(name: &str, nodes: usize, results: &Results, real_s: f64) {
    let seeds = results.reports.len();
    let runs = RUNS.load(Ordering::Relaxed);
    println!("{name}: N = {nodes}, {seeds} seeds, no violation, {real_s:.1} s; {runs} runs in all");
    for (figure, values) in &results.figures {
        let (median, p95) = (results.quantile(figure, 0.5), results.quantile(figure, 0.95));
        let worst = values.last().copied().unwrap_or(0);
        println!("  {figure:<28} median {median:>8}  p95 {p95:>8}  worst {worst:>8}");
    }
    let sum = |of: fn(&Totals) -> u64| results.sum(of);
    println!(
        "  suspicions {}, refutations {}, false failures {}; other failures of running nodes: {} \
         declared by disturbed nodes, {} of disturbed nodes, {} of leaving nodes; datagrams {}, \
         rejected {}, longest {} B, at most {} from one node in 10 periods",
        sum(|t| t.suspicions),
        sum(|t| t.refutations),
        sum(|t| t.false_failures),
        sum(|t| t.failed_by_disturbed),
        sum(|t| t.failed_disturbed),
        sum(|t| t.failed_leavers),
        sum(|t| t.datagrams),
        sum(|t| t.rejected),
        results.reports.iter().map(|r| r.totals.longest).max().unwrap_or(0),
        results.reports.iter().map(|r| r.totals.datagrams_in_window).max().unwrap_or(0),
    );
}

/// Runs one seed twice, and checks that both traces are equal. `SIM_SCENARIO` (default `storm`) and `SIM_SEED`
/// (default 1) choose the run.
pub(crate) fn replay(scenarios: &[Scenario]) {
    let name = std::env::var("SIM_SCENARIO").unwrap_or_else(|_| "storm".into());
    let scenario = scenarios
        .iter()
        .find(|scenario| scenario.name == name)
        .unwrap_or_else(|| panic!("SIM_SCENARIO={name} is none of {}", names(scenarios)));
    let seed = env_number("SIM_SEED").unwrap_or(1);
    let nodes = env_number("SIM_NODES").map_or(scenario.nodes, |nodes| nodes as usize);
    let params = Params::new(seed, nodes);
    let run = || match run_one(scenario, params) {
        Ok(report) => report,
        Err(violation) => panic!("{name}, seed {seed}: {violation}"),
    };
    let (first, second) = (run(), run());
    assert_eq!(first.hash, second.hash, "{name}, seed {seed}: two runs differ");
    println!("{name}, seed {seed}: trace {:016x}, twice; {:?}", first.hash, first.figures);
}

fn names(scenarios: &[Scenario]) -> String {
    scenarios.iter().map(|scenario| scenario.name).collect::<Vec<_>>().join(", ")
}
