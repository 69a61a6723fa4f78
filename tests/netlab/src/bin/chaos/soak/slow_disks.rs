//! Measures how long an election takes if each write to a disk takes seconds, as it may on a network disk.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::machine::Equipment;
use super::machines::Machines;
use super::random::Random;
use super::{PATIENCE, equip, ms, s};
use crate::cluster::{Cluster, Outcome};
use crate::late::Late;
use crate::read_runs;
use crate::scenarios::seconds;

pub(crate) const FILE: &str = file!();

/// How long each write to a disk takes.
const SYNC: Duration = s(2);

/// Another node must lead within this time after the leader was killed.
const TARGET: Duration = s(7);

pub(crate) fn slow_disks(cluster: &mut Cluster, quick: bool) -> Outcome {
    let equipment = equip(cluster)?;
    let runs = read_runs(if quick { 1 } else { 12 })?;
    let times = (1..=runs).map(|seed| kill_leader(cluster, &equipment, seed));
    let mut times = times.collect::<Outcome<Vec<_>>>()?;
    times.sort();
    let (median, longest) = (times[times.len() / 2], times[times.len() - 1]);
    let summary = format!(
        "the next leader on slow disks: {}, at most {} of {runs}",
        seconds(median),
        seconds(longest)
    );
    if longest > TARGET { Err(Late(summary).into()) } else { Ok(summary) }
}

/// Starts a cluster, slows its disks, and kills its leader. Returns how long it takes until another node tells a client
/// that it leads.
fn kill_leader(cluster: &Cluster, equipment: &Equipment, seed: u64) -> Outcome<Duration> {
    let directory = PathBuf::from(cluster.path(&format!("seed{seed}")));
    let slewed_s = (2 * PATIENCE).as_secs();
    let mut machines =
        Machines::start(cluster.network, &directory, equipment, &mut Random(seed), slewed_s)?;
    machines.recover(PATIENCE)?;
    let leader = machines.leader().ok_or("the cluster has no leader")?;
    machines.slow_disks(SYNC, PATIENCE);
    let killed_at = Instant::now();
    machines.crash(leader, PATIENCE);
    while machines.leader() == Some(leader) {
        if killed_at.elapsed() > PATIENCE / 2 {
            return Err(format!("seed {seed}: nobody leads after {}", seconds(PATIENCE / 2)).into());
        }
        machines.run_for(ms(10))?;
    }
    let taken = killed_at.elapsed();
    machines.judge()?;
    Ok(taken)
}
