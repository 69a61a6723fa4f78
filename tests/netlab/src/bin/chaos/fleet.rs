//! Fleets with default settings that lose most of their machines. `CHAOS_RUNS` says how often each case runs.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use netlab::claims::longest_gap;
use netlab::clocks::boot_us;
use netlab::until;
use nix::sys::signal::Signal;

use crate::claim_store::ClaimStore;
use crate::cluster::{Cluster, Outcome};
use crate::late::{Late, during};
use crate::leader::{checked_leases, leader_within};
use crate::read_runs;
use crate::scenarios::{PATIENCE, seconds};

pub(crate) const FILE: &str = file!();

/// The size to which the fleet of [`shrink`] grows.
pub(crate) const LARGE: usize = 150;

/// The limit for the time without a leader in [`shrink`].
const LEADERLESS_MAX: Duration = Duration::from_secs(3);

/// For how long the last two nodes are watched. The leader replaces a voter that has been silent for 10 s.
const WATCHED: Duration = Duration::from_secs(15);

/// The size of the fleet of [`takeover`].
const SMALL: usize = 8;

/// The limit for the time without a leader in [`takeover`].
const TAKEOVER_MAX: Duration = Duration::from_secs(90);

/// A fleet grows from 2 to 150 nodes. Then all get SIGTERM, the oldest first, but for two nodes without a vote.
pub(crate) fn shrink(cluster: &mut Cluster, _quick: bool) -> Outcome {
    let runs = read_runs(5)?;
    let (mut figures, mut longest) = (Vec::new(), Duration::ZERO);
    for (mode, option) in [("defaults", None), ("leave", Some("--on-term=leave"))] {
        for (pace, spread) in [("at once", Duration::ZERO), ("in 20 s", Duration::from_secs(20))] {
            let mut longest_here = Duration::ZERO;
            for run in 1..=runs {
                let name = format!("{mode}-{}-{run}", spread.as_secs());
                start_over(cluster, &name, ["--bootstrap"].into_iter().chain(option))?;
                let gap = shrink_once(cluster, spread).map_err(|error| during(&name, error))?;
                println!("chaos: shrink: {mode}, {pace}: nobody led for {} ms", gap.as_millis());
                longest_here = longest_here.max(gap);
            }
            figures.push(format!("{mode}, {pace} {:.2} s", longest_here.as_secs_f64()));
            longest = longest.max(longest_here);
        }
    }
    let summary = format!(
        "2 -> {LARGE} -> 2 by SIGTERM, the longest time without a leader: {}; of {runs} each",
        figures.join("; ")
    );
    if longest > LEADERLESS_MAX { Err(Late(summary).into()) } else { Ok(summary) }
}

/// Returns the longest time without a leader after the first one.
fn shrink_once(cluster: &mut Cluster, spread: Duration) -> Outcome<Duration> {
    cluster.form(2)?;
    leader_within(cluster, 0, PATIENCE)?;
    cluster.start(2..LARGE)?;
    cluster.await_one_view(PATIENCE)?;
    let voters = await_voters(cluster, 5)?;
    let stay: Vec<_> = (0..LARGE).rev().filter(|host| !voters.contains(host)).take(2).collect();
    let go: Vec<_> = (0..LARGE).filter(|host| !stay.contains(host)).collect();
    let start = Instant::now();
    for (turn, host) in (0..).zip(&go) {
        thread::sleep((spread * turn / go.len() as u32).saturating_sub(start.elapsed()));
        cluster.signal(*host, Signal::SIGTERM);
    }
    cluster.await_exit(go)?;
    thread::sleep(WATCHED);
    let end_us = boot_us();
    leader_within(cluster, 0, PATIENCE)?;
    Ok(longest_gap(&checked_leases(cluster)?, end_us))
}

/// In a fleet with a claim, the leader and another one of three voters are killed. In another fleet, all machines are
/// killed, and new ones start with empty disks.
pub(crate) fn takeover(cluster: &mut Cluster, _quick: bool) -> Outcome {
    let runs = read_runs(3)?;
    let (mut figures, mut longest) = (Vec::new(), Duration::ZERO);
    for (lost, loses_all) in [("most voters", false), ("all machines", true)] {
        let mut longest_here = Duration::ZERO;
        for run in 1..=runs {
            let name = format!("{}-{run}", lost.replace(' ', "-"));
            let taken = take_over_once(cluster, &name, loses_all);
            let taken = taken.map_err(|error| during(&name, error))?;
            println!("chaos: takeover: {lost}: a leader after {}", seconds(taken));
            longest_here = longest_here.max(taken);
        }
        figures.push(format!("{lost} {}", seconds(longest_here)));
        longest = longest.max(longest_here);
    }
    let summary = format!(
        "a fleet with a claim has a leader with a greater token again: {}; the slowest of {runs} each",
        figures.join(", ")
    );
    if longest > TAKEOVER_MAX { Err(Late(summary).into()) } else { Ok(summary) }
}

/// Returns the time from the loss to the next leader.
fn take_over_once(cluster: &mut Cluster, name: &str, loses_all: bool) -> Outcome<Duration> {
    start_over(cluster, name, ["--on-term=leave"])?;
    let store = ClaimStore::start(cluster.path("store").into())?;
    cluster.extra_arguments.push(store.option()?);
    cluster.form(SMALL)?;
    let mut voters = await_voters(cluster, 3)?;
    let leader = leader_within(cluster, 0, PATIENCE)?;
    let lost_us = boot_us();
    if loses_all {
        for host in 0..SMALL {
            cluster.crash(host);
        }
        for host in 0..SMALL {
            fs::remove_dir_all(cluster.path(&format!("state{host}")))?;
        }
        cluster.start(0..SMALL)?;
    } else {
        voters.retain(|host| *host != leader.agent);
        cluster.crash(leader.agent);
        cluster.crash(voters[0]);
    }
    leader_within(cluster, leader.token, 2 * TAKEOVER_MAX)?;
    let leases = checked_leases(cluster)?;
    let next = leases.iter().find(|it| it.token > leader.token).ok_or("no log has the leader")?;
    Ok(Duration::from_micros(next.from_us.saturating_sub(lost_us)))
}

/// Prepares a new fleet, whose agents have a state directory and these options.
fn start_over<'a>(
    cluster: &mut Cluster,
    name: &str,
    options: impl IntoIterator<Item = &'a str>,
) -> Outcome<()> {
    cluster.start_over(name)?;
    let state = format!("--state-dir={}", cluster.path("state#"));
    cluster.extra_arguments = vec![state, "--log=debug".into()];
    cluster.extra_arguments.extend(options.into_iter().map(String::from));
    Ok(())
}

/// Waits until the first and the last agent list the same `count` voters. Returns their hosts.
fn await_voters(cluster: &Cluster, count: usize) -> Outcome<Vec<usize>> {
    let listed_by = |agent: Option<&netlab::Agent>| -> Vec<usize> {
        let list = agent.and_then(|it| it.get("/v1/voters").ok()).unwrap_or_default();
        let is_listed =
            |host: &usize| list.contains(&format!("\"addr\":\"{}:", cluster.address(*host)));
        (0..cluster.network.hosts().len()).filter(is_listed).collect()
    };
    let mut voters = Vec::new();
    until(PATIENCE, || {
        voters = listed_by(cluster.agents().next());
        voters.len() == count && voters == listed_by(cluster.agents().last())
    })
    .ok_or_else(|| format!("there are no {count} voters, but those on the hosts {voters:?}"))?;
    Ok(voters)
}
