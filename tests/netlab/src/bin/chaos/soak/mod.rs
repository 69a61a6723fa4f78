//! Runs clusters with many faults at the same time, and looks for violations, such as two leaders. The faults:
//!
//! - clocks that run too fast or too slow, as if a time service slewed them
//! - slow and stalled disks, lost packets and cut links
//! - agents that are paused or killed
//! - a founder that is replaced by a new machine
//! - a power cut of all machines, which then return in any order
//!
//! A cluster with an odd seed has a claim. Its store is at times slow or down, and any of its machines may lose their
//! disks, also all at once.
//!
//! ```text
//! make chaos ONLY=soak SOAK_SECONDS=3600    for an hour instead of 10 minutes
//! make chaos ONLY=soak SOAK_SEED=7          begins with the cluster of this seed
//! make chaos ONLY=soak SOAK_PPM=0           with clocks that are not slewed, to see whether a failure remains
//! ```
//!
//! A seed determines the clocks and the faults, but not when the real machine runs each process. So a seed that failed
//! may have to run a few times until it fails again.

mod clients;
mod clock;
mod judge;
pub(crate) mod lease;
mod machine;
mod machines;
mod random;
pub(crate) mod slow_disks;
pub(crate) mod two_stores;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use judge::Violation;
use machine::Equipment;
use machines::{FOUNDER, MACHINES, Machines, Verdict};
use random::Random;

use crate::claim_store::Health;
use crate::cluster::{Cluster, Outcome};
use crate::read_number;

pub(crate) const FILE: &str = file!();

/// After the last fault, all machines must know a leader with three live voters within this time.
const PATIENCE: Duration = Duration::from_secs(60);

/// While a majority of the voters works and is connected, and the claim store works, it may be without a leader for
/// at most this long.
const LEADERLESS_MAX: Duration = Duration::from_secs(30);

/// If a cluster is without a leader for longer than this, the output lists the faults of that time.
const LEADERLESS_NOTABLE: Duration = s(5);
/// The list of faults begins this long before the time without a leader.
const LISTED_BEFORE: Duration = s(15);

/// How long a cluster lives, and which faults it has. Again and again, the cluster goes through a storm of faults, a
/// replacement of its founder, and a power cut of all machines.
#[derive(Clone, Copy)]
struct Plan {
    /// The cluster lives for at least this time. Then a new cluster starts.
    life: Duration,
    /// New faults begin during this time. Then all of them end, and the cluster recovers.
    storm: Duration,
    /// The longest duration of a single fault.
    fault: Duration,
    /// Another machine replaces the founder within this time.
    replaced: Duration,
    /// All machines are back within this time after a power cut.
    back: Duration,
}

const FULL: Plan = Plan { life: s(300), storm: s(40), fault: s(12), replaced: s(15), back: s(15) };
const QUICK: Plan = Plan { life: s(1), storm: s(8), fault: s(4), replaced: s(1), back: s(6) };

const fn s(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// Reads the path of the agent from `SOAK_BIN`. Compiles `machine.c`, which slews the clocks of processes and stalls
/// their disks.
fn equip(cluster: &Cluster) -> Outcome<Equipment> {
    let program = env::var_os("SOAK_BIN").filter(|program| !program.is_empty());
    let program = program.ok_or("SOAK_BIN is not set: use make chaos")?;
    let program =
        Path::new(&program).canonicalize().map_err(|error| format!("SOAK_BIN: {error}"))?;
    let library = machine::compile(cluster.path("").as_ref())?;
    let ppm = read_number("SOAK_PPM")?.unwrap_or(clock::PPM_MAX);
    Ok(Equipment {
        program,
        has_jobs: false,
        has_claim: false,
        library,
        ppm,
        lease_ms: None,
        scenario: String::new(),
    })
}

/// Runs clusters of agents under all faults.
pub(crate) fn soak(cluster: &mut Cluster, quick: bool) -> Outcome {
    let mut equipment = equip(cluster)?;
    equipment.has_jobs = true;
    equipment.scenario = with_quick_option("soak", quick);
    run_clusters(cluster, &equipment, if quick { QUICK } else { FULL })
}

/// What to write after `make chaos ONLY=` to run this scenario again, in its short form if `quick` is true.
fn with_quick_option(name: &str, quick: bool) -> String {
    format!("{name}{}", if quick { " QUICK=1" } else { "" })
}

/// The command that `midge lead` and `midge lock` run on the machines. It logs when it runs, and ends after
/// `length_ms`.
pub(crate) fn job(log: &Path, length_ms: u64) {
    netlab::runs::log_runs(log, clock::now_us, ms(length_ms));
}

/// Runs one cluster after the other until the time is over.
fn run_clusters(cluster: &Cluster, equipment: &Equipment, plan: Plan) -> Outcome {
    let length = read_number("SOAK_SECONDS")?.map_or(2 * plan.life, Duration::from_secs);
    let first = read_number("SOAK_SEED")?.unwrap_or_else(|| clock::now_us() | 1);
    let start = Instant::now();
    let (mut leaders, mut runs, mut longest) = (0, 0, Duration::ZERO);
    for seed in first.. {
        let equipment = Equipment { has_claim: seed % 2 == 1, ..equipment.clone() };
        let verdict = run_cluster(cluster, &equipment, seed, plan)?;
        let (from, until) = verdict.longest_leaderless;
        leaders += verdict.leaders;
        runs += verdict.runs;
        longest = longest.max(until - from);
        if start.elapsed() >= length {
            break;
        }
    }
    // A cluster with a short life may never grant a lock.
    if runs == 0 && plan.life >= FULL.life {
        return Err("no machine ever got a lock: jobs.log of each machine says why".into());
    }
    Ok(format!(
        "clusters under faults, two leaders at once: 0; tokens that fell: 0; {leaders} leaders in {} s; \
         longest time without a leader while most voters worked: {:.1} s; {runs} runs with a lock or semaphore, \
         too many at once: 0",
        start.elapsed().as_secs(),
        longest.as_secs_f64()
    ))
}

/// Runs one cluster from its start to its end.
fn run_cluster(
    cluster: &Cluster,
    equipment: &Equipment,
    seed: u64,
    plan: Plan,
) -> Outcome<Verdict> {
    let directory = PathBuf::from(cluster.path(&format!("seed{seed}")));
    let mut random = Random(seed);
    let start = Instant::now();
    // The clocks are slewed for this long. The last faults and recoveries may end some minutes after `plan.life`.
    let seconds = (plan.life + 10 * PATIENCE).as_secs();
    let mut machines =
        Machines::start(cluster.network, &directory, equipment, &mut random, seconds)?;
    let mut run = || {
        machines.recover(PATIENCE)?;
        loop {
            storm(&mut machines, &mut random, &plan)?;
            machines.recover(PATIENCE)?;

            replace_founder(&mut machines, &mut random, plan.replaced)?;
            black_out(&mut machines, &mut random, plan.back)?;
            machines.recover(PATIENCE)?;
            let verdict = machines.judge()?;
            let (from, until) = verdict.longest_leaderless;
            if until - from > LEADERLESS_MAX {
                let from_until = format!("from {from:.3?} until {until:.3?}");
                return Err(format!("nobody led {from_until}, though most voters worked").into());
            }
            if start.elapsed() >= plan.life {
                return Ok(verdict);
            }
        }
    };
    match run() {
        Ok(verdict) => {
            let (from, until) = verdict.longest_leaderless;
            println!(
                "chaos: soak: seed {seed}: {} leaders, {} runs with a lock in {} s; \
                 nobody led from {from:.1?} until {until:.1?}",
                verdict.leaders,
                verdict.runs,
                start.elapsed().as_secs()
            );
            if until - from > LEADERLESS_NOTABLE {
                println!(
                    "chaos: soak: events before and during this time:{}",
                    machines.story(from.saturating_sub(LISTED_BEFORE), until)
                );
            }
            drop(machines);
            fs::remove_dir_all(directory)?;
            Ok(verdict)
        }
        Err(error) => {
            // If the logs show a violation, it may be the cause of this error, so it is reported instead.
            let error = machines.judge().err().unwrap_or(error);
            let report = format!(
                "\nfaults:{}\nlogs: {}/machine*/log\nagain: make chaos ONLY={} SOAK_SEED={seed}",
                machines.story(Duration::ZERO, Duration::MAX),
                directory.display(),
                equipment.scenario
            );
            Err(match error.downcast::<Violation>() {
                Ok(it) => Violation { text: it.text + &report, ..*it }.into(),
                Err(error) => format!("{error}{report}").into(),
            })
        }
    }
}

/// Begins a new fault about every second, while earlier ones still last. Half of the faults are meant for the leader,
/// the others for a random machine.
fn storm(machines: &mut Machines, random: &mut Random, plan: &Plan) -> Outcome<()> {
    let start = Instant::now();
    while start.elapsed() < plan.storm {
        machines.run_for(random.between(ms(0), ms(1_500)))?;
        // Each round draws all numbers, even those that it does not use. So the numbers of later rounds do not depend
        // on what the agents do.
        let (any, hits_leader) = (random.below(MACHINES), random.one_in(2));
        let (kind, direction) =
            (random.below(if machines.has_claim() { 16 } else { 13 }), random.below(3));
        let restarts_at_once = random.one_in(2);
        let short = random.between(ms(50), ms(1_500));
        let long = random.between(ms(1_500), plan.fault / 2);
        let stall = random.between(ms(100), plan.fault);
        let sync = random.between(ms(500), ms(2_000));
        let machine = machines.leader().filter(|_| hits_leader).unwrap_or(any);
        if machines.has_fault(machine) {
            continue;
        }
        match kind {
            0..2 => machines.pause(machine, short),
            2..4 => machines.pause(machine, long),
            4 => machines.crash(machine, if restarts_at_once { ms(0) } else { long }),
            5 => machines.cut_power(machine, if restarts_at_once { ms(0) } else { long })?,
            6..8 => machines.stall_disk(machine, stall),
            8 => machines.slow_disks(sync, 2 * long),
            9..12 if !machines.has_cut_links() => {
                machines.cut_links(machine, links_of(machine, direction), long)?;
            }
            9..13 => machines.lose_packets(5, long)?,
            13 => {
                machines.cut_power(machine, long)?;
                machines.replace(machine)?;
            }
            _ => {
                let health = [Health::Down, Health::Slow(sync), Health::Late(long)][direction];
                machines.impair_store(health, stall);
            }
        }
    }
    Ok(())
}

/// Returns all links of a machine if `direction` is 0, those to it if it is 1, and those from it if it is 2.
fn links_of(machine: usize, direction: usize) -> Vec<(usize, usize)> {
    let mut links = Vec::new();
    for other in (0..MACHINES).filter(|other| *other != machine) {
        links.extend((direction != 1).then_some((machine, other)));
        links.extend((direction != 2).then_some((other, machine)));
    }
    links
}

/// Replaces the machine that may found a council with one that has an empty disk. The new machine has the same
/// options, but must not found a second council. It starts within the time `back`.
fn replace_founder(machines: &mut Machines, random: &mut Random, back: Duration) -> Outcome<()> {
    machines.cut_power(FOUNDER, random.between(ms(0), back))?;
    machines.replace(FOUNDER)?;
    machines.recover(PATIENCE)?;
    Ok(())
}

/// Cuts the power of all machines, which return within the time `back`. In half of the cases, the voters return last;
/// otherwise, the order is random. Whatever the order, one machine returns with an empty disk in half of the cases. With
/// a claim, any number of them does.
fn black_out(machines: &mut Machines, random: &mut Random, back: Duration) -> Outcome<()> {
    let (voters, voters_last) = (machines.voters(), random.one_in(2));
    let first_lost = random.below(MACHINES);
    let lost_disks = random.below(if machines.has_claim() { MACHINES + 1 } else { 2 });
    for machine in 0..MACHINES {
        let (soon, late) = (random.between(ms(0), back / 3), random.between(back / 3, back));
        let is_late = random.one_in(3);
        let is_late = if voters_last { voters.contains(&machine) } else { is_late };
        machines.cut_power(machine, if is_late { late } else { soon })?;
    }
    for turn in 0..lost_disks {
        machines.replace((first_lost + turn) % MACHINES)?;
    }
    Ok(())
}
