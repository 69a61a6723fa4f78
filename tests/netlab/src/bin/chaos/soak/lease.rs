//! Counts how often the leader changes without need. Nothing fails, but all processors are busy, all disks are slow,
//! and a twentieth of all packets is lost. With a short lease, the leader then loses its lease now and then.
//!
//! Rare changes need a long run. With `SOAK_LEASE`, the test tries only that lease, in ms. `SOAK_BUSY` is the number of
//! busy sessions for each processor. So ten runs with `SOAK_BUSY=2`, each in its own session, share the busy
//! sessions. Their own work makes that load heavier than the usual one.

use std::path::PathBuf;
use std::process::{Child, Command};
use std::thread;
use std::time::Duration;

use super::machine::Equipment;
use super::machines::Machines;
use super::random::Random;
use super::{PATIENCE, equip, ms, s};
use crate::cluster::{Cluster, Outcome};
use crate::read_number;

pub(crate) const FILE: &str = file!();

/// The leases to compare, in ms; `None` = the default one. No lease may be shorter than the first. The clusters run one
/// after the other, because all processes of a test share the processor time of one session.
const LEASES_MS: [Option<u32>; 4] = [Some(200), Some(400), Some(700), None];

/// How long each write to a disk takes.
const SYNC: Duration = ms(500);

const LOSS_PERCENT: u8 = 5;

/// The number of busy sessions for each processor.
const BUSY_SESSIONS: u64 = 20;

pub(crate) fn lease(cluster: &mut Cluster, quick: bool) -> Outcome {
    let length = s(read_number("SOAK_SECONDS")?.unwrap_or(if quick { 10 } else { 420 }));
    let mut equipment = equip(cluster)?;
    equipment.ppm = 0;
    let mut counts = Vec::new();
    let chosen = read_number("SOAK_LEASE")?.map(u32::try_from).transpose()?;
    for lease_ms in chosen.map_or(LEASES_MS.to_vec(), |ms| vec![Some(ms)]) {
        equipment.lease_ms = lease_ms;
        let changes = count_changes(cluster, &equipment, length)?;
        let lease = lease_ms.map_or("the default".into(), |ms| format!("{ms} ms"));
        counts.push(format!("{changes} at {lease}"));
        if changes > 0 && lease_ms.is_none() {
            return Err(format!("needless changes of leader: {}", counts.join(", ")).into());
        }
    }
    let seconds = length.as_secs();
    Ok(format!("needless changes of leader in {seconds} s of each lease: {}", counts.join(", ")))
}

/// Starts a cluster, and returns how often its leader changes within this time.
fn count_changes(cluster: &Cluster, equipment: &Equipment, length: Duration) -> Outcome<usize> {
    let name = format!("lease{}", equipment.lease_ms.unwrap_or_default());
    let directory = PathBuf::from(cluster.path(&name));
    let seconds = (length + 2 * PATIENCE).as_secs();
    let mut machines =
        Machines::start(cluster.network, &directory, equipment, &mut Random(1), seconds)?;
    machines.recover(PATIENCE)?;
    let before = machines.judge()?.leaders;
    machines.slow_disks(SYNC, length);
    machines.lose_packets(LOSS_PERCENT, length)?;
    let busy = Busy::start()?;
    machines.run_for(length)?;
    drop(busy);
    Ok(machines.judge()?.leaders - before)
}

/// Processes that keep all processors busy. Each has a session of its own, because Linux divides processor time among
/// sessions first.
struct Busy(Vec<Child>);

impl Busy {
    fn start() -> Outcome<Self> {
        let mut busy = Self(Vec::new());
        let sessions = read_number("SOAK_BUSY")?.unwrap_or(BUSY_SESSIONS);
        for _ in 0..sessions * thread::available_parallelism()?.get() as u64 {
            busy.0.push(Command::new("setsid").args(["sh", "-c", "while :; do :; done"]).spawn()?);
        }
        Ok(busy)
    }
}

impl Drop for Busy {
    fn drop(&mut self) {
        for process in &mut self.0 {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
