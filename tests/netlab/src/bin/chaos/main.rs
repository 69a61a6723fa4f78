//! Runs real agents on a network that loses packets, is cut in two, and loses hosts.
//!
//! ```text
//! make chaos                everything, more than an hour
//! make chaos QUICK=1        a short form, a minute
//! make chaos ONLY=pause     one scenario
//! ```
//!
//! Many scenarios wait until all agents have *one view*: each agent lists exactly the running agents as live members.
//! The logs of the agents show which members they have declared failed.

mod claim_store;
mod cluster;
mod fleet;
mod flood;
mod hostile;
mod late;
mod leader;
mod nightly;
mod scenarios;
mod soak;
mod system_calls;

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::thread;
use std::time::Instant;

use netlab::{Kind, Network, RunDirectory};

use cluster::{Cluster, Outcome};
use late::{Late, Witness};
use scenarios::{Entry, NOT_IN_SHORT, SCENARIOS};

/// If this program itself wakes up this many milliseconds late, the machine is too busy to judge the speed of agents.
const BUSY_MS: u64 = 100;

/// The short form mostly waits, so it runs scenarios on this many networks at once.
const NETWORKS: usize = 4;

fn main() -> ExitCode {
    // `midge lead` and `midge lock` start this program as their job.
    if let Some(log) = argument("--job") {
        let length_ms = argument("--ms").and_then(|ms| ms.parse().ok());
        soak::job(log.as_ref(), length_ms.unwrap_or(u64::MAX));
        return ExitCode::SUCCESS;
    }
    // Agents start it as their claim command.
    let outcome = match argument("--claim") {
        Some(socket) => claim_store::command(socket.as_ref()).map(|()| true).map_err(Into::into),
        None => run(),
    };
    match outcome {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("chaos: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Returns the value of an option.
fn argument(name: &str) -> Option<String> {
    env::args().skip_while(|argument| argument != name).nth(1)
}

/// Reads a number from an environment variable; `None` if the variable is not set.
fn read_number(variable: &str) -> Outcome<Option<u64>> {
    let Some(text) = env::var_os(variable) else { return Ok(None) };
    let number = text.to_str().and_then(|text| text.parse().ok());
    Ok(Some(number.ok_or_else(|| format!("{variable}: {} is no number", text.display()))?))
}

/// Reads from `CHAOS_RUNS` how often a scenario repeats its measurement.
fn read_runs(default: u64) -> Outcome<u64> {
    match read_number("CHAOS_RUNS")? {
        Some(0) => Err("CHAOS_RUNS: a measurement needs at least 1 run".into()),
        runs => Ok(runs.unwrap_or(default)),
    }
}

/// Runs the scenarios. Returns `false` if one of them failed.
fn run() -> Result<bool, Box<dyn Error>> {
    let quick = env::args().any(|argument| argument == "--quick");
    let only = argument("--only");
    let midge = env::var_os("MIDGE_BIN").ok_or("MIDGE_BIN is not set: use make chaos")?;
    let midge =
        PathBuf::from(midge).canonicalize().map_err(|error| format!("MIDGE_BIN: {error}"))?;
    let is_chosen = |name| match &only {
        Some(only) => name == only,
        None => !(quick && NOT_IN_SHORT.contains(&name)),
    };
    let chosen = || SCENARIOS.iter().filter(|(name, ..)| is_chosen(name));
    if chosen().next().is_none() {
        let names: Vec<&str> = SCENARIOS.iter().map(|(name, ..)| *name).collect();
        return Err(format!("no such scenario; there are {}", names.join(", ")).into());
    }

    let work = RunDirectory::enter("chaos")?;
    let mut chosen: Vec<_> = chosen().collect();
    // `next` takes scenarios from the end of the list. The last ones take longest, and the short form begins with them.
    // The long form keeps the order of `SCENARIOS`, so its list is reversed.
    let networks = if quick { NETWORKS.min(chosen.len()) } else { 1 };
    if !quick {
        chosen.reverse();
    }
    let chosen = Mutex::new(chosen);
    let next = || chosen.lock().expect("no thread panics while it holds the list").pop();
    // An error on one network counts as a failed scenario: the other networks go on, and all logs stay.
    let run_all = || {
        run_on_own_network(&work, &midge, quick, next).unwrap_or_else(|error| {
            eprintln!("chaos: {error}");
            false
        })
    };
    let passed = thread::scope(|scope| {
        let threads: Vec<_> = (0..networks).map(|_| scope.spawn(run_all)).collect();
        let passed = threads.into_iter().map(|thread| thread.join().expect("no scenario panics"));
        passed.collect::<Vec<_>>().into_iter().all(|passed| passed)
    });
    if passed {
        work.remove();
    }
    Ok(passed)
}

/// Creates a network, and runs scenarios there until `next` returns none. Returns `false` if one of them failed.
fn run_on_own_network(
    work: &RunDirectory,
    midge: &Path,
    quick: bool,
    next: impl Fn() -> Option<&'static Entry>,
) -> Result<bool, Box<dyn Error>> {
    let mut last_network: Option<Network> = None;
    let witness = Witness::start();
    let mut passed = true;
    while let Some((name, file, scenario)) = next() {
        let hosts = match *name {
            "shrink" => fleet::LARGE,
            _ if quick => 20,
            _ => 60,
        };
        let network = match last_network.take().filter(|it| it.hosts().len() == hosts) {
            Some(network) => network,
            None => work.separate_thread().and_then(|()| Network::new(hosts as u8))?,
        };
        let network = &*last_network.insert(network);
        let start = Instant::now();
        let directory = work.path().join(name);
        std::fs::create_dir(&directory)?;
        let mut cluster = Cluster::new(Kind::Midge(midge.into()), network, directory);
        // This call resets the measurement, so that the next call returns the longest delay during the scenario.
        witness.take_longest_ms();
        let result = scenario(&mut cluster, quick);
        let seconds = start.elapsed().as_secs();
        let machine_ms = witness.take_longest_ms();
        match result {
            Err(error) if error.is::<Late>() && machine_ms >= BUSY_MS => {
                println!(
                    "chaos: {name}: not judged, because the machine was too busy ({machine_ms} ms late): {error}"
                );
            }
            Ok(summary) => {
                println!("chaos: {name}: {summary} ({seconds} s)");
                // The text before the colon is not part of the figures.
                if let Some((_, figures)) = summary.split_once(": ").filter(|_| !quick) {
                    println!("numbers: {file}::{name} {figures}");
                }
            }
            Err(error) => {
                passed = false;
                println!("chaos: {name}: FAILED after {seconds} s: {error}");
                println!("chaos: {name}: views: {}", cluster.describe_wrong_views());
                println!("chaos: {name}: to read the logs: less {}*.log", cluster.path(""));
                println!(
                    "chaos: {name}: to repeat the scenario: make chaos ONLY={name}{}",
                    if quick { " QUICK=1" } else { "" }
                );
            }
        }
        network.heal()?;
    }
    Ok(passed)
}
