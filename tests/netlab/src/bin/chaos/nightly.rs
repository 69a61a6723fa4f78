//! Starts `midge lock` with the job `examples/nightly.py` on four hosts, once for each night. The host that gets the
//! lock runs the job, until the test kills this host, pauses it or cuts it off.
//!
//! The job writes the sales of each night to a database, the store. The store has to count them exactly once. It also
//! has to refuse the writes of a host that lost the lock while it was paused.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::Duration;

use netlab::until;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::cluster::{Cluster, Outcome};

pub(crate) const FILE: &str = file!();

const HOSTS: usize = 4;

/// The sales of all shops in one night.
const SALES: u64 = 2_190;

/// The time-out for each step. Some steps wait for the lock of a lost host, which another host gets after 5 s.
const PATIENCE: Duration = Duration::from_secs(60);

/// How long a host is cut off. This is longer than the 5 s after which another host gets the lock.
const CUT_OFF_TIME: Duration = Duration::from_secs(7);

pub(crate) fn nightly(cluster: &mut Cluster, quick: bool) -> Outcome {
    let (min_nights, max_nights) = if quick { (3, 12) } else { (30, 60) };
    cluster.extra_arguments = vec![format!("--state-dir={}", cluster.path("state#"))];
    // Only the first host founds the council.
    cluster.extra_arguments.push("--bootstrap".into());
    cluster.start([0])?;
    cluster.extra_arguments.pop();
    cluster.start(1..HOSTS)?;
    cluster.await_one_view(PATIENCE)?;
    let (mut refused, mut night) = (0, 0);
    // The test goes on until the store has refused a write of a paused job. This may take more nights on a busy
    // machine, where a job may end before it is paused.
    while night < min_nights || refused == 0 {
        if night == max_nights {
            return Err("the store has refused no job".into());
        }
        night += 1;
        let mut jobs = Vec::new();
        for host in 0..HOSTS {
            jobs.push(start_job(cluster, host, night)?);
        }
        // `midge lock` starts child processes only after it has got the lock.
        let mut holder = None;
        until(PATIENCE, || {
            holder = jobs.iter().position(|job| !children(job.id()).is_empty());
            holder.is_some()
        });
        let holder = holder.ok_or_else(|| format!("night {night}: no host runs the job"))?;
        // After 1 s, the job has written something, but has not finished.
        thread::sleep(Duration::from_millis(1_000));
        disturb(cluster, holder, &jobs, night % 3)?;
        let ended =
            until(PATIENCE, || jobs.iter_mut().all(|job| !matches!(job.try_wait(), Ok(None))));
        ended.ok_or_else(|| format!("night {night}: the job has not ended"))?;
        refused += check(cluster, night)?;
    }
    Ok(format!(
        "{night} nights, in each of which the host with the lock was killed, paused or cut off; \
         writes lost or done twice: 0; {refused} writes with old tokens refused"
    ))
}

/// Starts `midge lock` with the job on a host, as cron would do.
fn start_job(cluster: &Cluster, host: usize, night: u64) -> Outcome<Child> {
    let log = File::create(cluster.path(&format!("night{night}.{host}")))?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../examples/nightly.py");
    let mut job = Command::new(cluster.program());
    job.args(["lock", "nightly", "--api", &cluster.path(&cluster.address(host).to_string()), "--"]);
    job.arg(script).arg(cluster.path("report.db")).arg(format!("{night:04}"));
    job.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    Ok(cluster.network.hosts()[host].spawn(&mut job)?)
}

/// Makes a request of ptrace(2) for these processes, children first. It fails for a process that has ended.
fn trace(pids: &[u32], request: i64) {
    for pid in pids.iter().rev() {
        // SAFETY: all arguments of this system call are numbers.
        unsafe { libc::syscall(libc::SYS_ptrace, request as libc::c_long, *pid, 0, 0) };
    }
}

/// Kills (`kind` 0), pauses (1) or cuts off (2) the host that holds the lock.
fn disturb(cluster: &mut Cluster, host: usize, jobs: &[Child], kind: u64) -> Outcome<()> {
    let processes = descendants(jobs[host].id());
    let signal = |pids: &[u32], signal| {
        for pid in pids {
            // A process that has ended needs no signal.
            let _ = kill(Pid::from_raw(*pid as i32), signal);
        }
    };
    match kind {
        0 => {
            signal(&processes, Signal::SIGKILL);
            cluster.crash(host);
            cluster.start([host])?;
        }
        1 => {
            cluster.signal(host, Signal::SIGSTOP);
            let (of_midge, job) = processes.split_at(processes.len() - 1);
            // After SIGSTOP, midge would wake itself. That cannot happen while its host is paused.
            trace(of_midge, libc::PTRACE_SEIZE.into());
            trace(of_midge, libc::PTRACE_INTERRUPT.into());
            signal(job, Signal::SIGSTOP);
            let others = || jobs.iter().enumerate().filter(|(other, _)| *other != host);
            let runs = || others().any(|(_, job)| !children(job.id()).is_empty());
            until(PATIENCE, runs).ok_or("no other host has got the lock")?;
            // Only the job continues: the agent and `midge lock` are still paused, so nothing stops the job before
            // the store refuses its next write.
            signal(job, Signal::SIGCONT);
            until(PATIENCE, || job.iter().all(|pid| has_ended(*pid)))
                .ok_or("the paused job has not ended")?;
            trace(of_midge, libc::PTRACE_DETACH.into());
            cluster.signal(host, Signal::SIGCONT);
        }
        _ => {
            let (own, all) = (cluster.address(host), cluster.addresses());
            for other in all.into_iter().filter(|other| *other != own) {
                cluster.network.cut(own, other)?;
                cluster.network.cut(other, own)?;
            }
            thread::sleep(CUT_OFF_TIME);
            cluster.network.heal()?;
        }
    }
    Ok(())
}

/// Checks the output of the jobs. A job that completes a night prints the total sales of all nights so far. Returns how
/// many jobs the store has refused.
fn check(cluster: &Cluster, night: u64) -> Outcome<u64> {
    let expected = format!("night {night:04}: 20 shops, total {}\n", night * SALES);
    let (mut refused, mut completed) = (0, 0);
    for host in 0..HOSTS {
        let log = fs::read_to_string(cluster.path(&format!("night{night}.{host}")))?;
        refused += u64::from(log.contains("the store refuses token"));
        completed += u64::from(log.contains(&expected));
        if log.contains("night ") && !log.contains(&expected) {
            return Err(format!("host {host}: expected {expected:?}, got {log:?}").into());
        }
    }
    if completed == 0 {
        Err(format!("night {night}: no host has completed the job").into())
    } else {
        Ok(refused)
    }
}

/// A process, then its children, then their children, and so on.
fn descendants(pid: u32) -> Vec<u32> {
    let mut all = vec![pid];
    let mut at = 0;
    while let Some(pid) = all.get(at) {
        all.extend(children(*pid));
        at += 1;
    }
    all
}

/// Whether a process has ended. It stays as a zombie (`Z`) until its parent has read its exit status.
fn has_ended(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.is_empty() || stat.contains(") Z ")
}

fn children(pid: u32) -> Vec<u32> {
    let list = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    list.split_whitespace().filter_map(|pid| pid.parse().ok()).collect()
}
