//! Checks that two agents never lead at the same time, whatever fails. Each agent logs its leases. At the end of a
//! scenario, the leases in all logs are compared.

use std::fmt;
use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use midge::council::Constants;
use netlab::claims::{Claim, claims, conflict, leaderships, longest_gap};
use netlab::clocks::{Clocks, boot_us};
use netlab::document::median;
use netlab::until;
use nix::sys::signal::Signal;

use crate::cluster::{Cluster, Outcome};
use crate::late::Late;
use crate::scenarios::PATIENCE;

pub(crate) const FILE: &str = file!();

/// The number of agents in each scenario of this file except [`jump`]. Three of them are voters.
const HOSTS: usize = 5;

/// The pause after each restart in [`failover`]. After its start, a voter helps no election for this time.
const PROMISE: Duration = Duration::from_millis(Constants::DEFAULT.promise_ms as u64);

/// The limits for the time from the crash of a leader to the next leader: first for the median, then for the longest
/// time. In this time, the lease of the killed leader ends, and another node is elected.
const SUCCESSION: (Duration, Duration) = (Duration::from_secs(2), Duration::from_millis(2_600));

/// The limit for the time without a leader in [`jump`]. It is short, because a leader transfers its leadership before
/// it leaves.
const TRANSFER: Duration = Duration::from_millis(500);

/// The leader is killed without any other fault, and restarts.
pub(crate) fn failover(cluster: &mut Cluster, quick: bool) -> Outcome {
    let times = if quick { 2 } else { 100 };
    let _clocks = start_council(cluster, HOSTS)?;
    let killed = kill_leaders(cluster, times, PROMISE)?;
    let next = next_after(cluster, &killed)?;
    if next.median > SUCCESSION.0 || next.longest > SUCCESSION.1 {
        return Err(Late(format!("{times} leaders killed: {next}")).into());
    }
    Ok(format!("{times} leaders killed, two leaders at once: 0; {next}"))
}

/// Packets are lost, and the leader is killed again and again. No pause follows a restart, so the restarted
/// voter can delay the next leader (see [`PROMISE`]).
pub(crate) fn leader(cluster: &mut Cluster, quick: bool) -> Outcome {
    let times = if quick { 3 } else { 200 };
    let _clocks = start_council(cluster, HOSTS)?;
    cluster.network.lose(10)?;
    let killed = kill_leaders(cluster, times, Duration::ZERO)?;
    if cluster.network.dropped()? == 0 {
        return Err("no packet was lost".into());
    }
    Ok(format!(
        "{times} leaders killed with 10% loss, two leaders at once: 0; {}",
        next_after(cluster, &killed)?
    ))
}

/// The leader is cut off: completely, or only in one direction. It must know by itself when its
/// lease ends.
pub(crate) fn cut_off(cluster: &mut Cluster, quick: bool) -> Outcome {
    let times = if quick { 3 } else { 60 };
    let _clocks = start_council(cluster, HOSTS)?;
    let mut cut = Vec::new();
    for round in 0..times {
        let leader = leader_after(cluster, 0)?;
        let (own, all) = (cluster.address(leader.agent), cluster.addresses());
        for other in all.into_iter().filter(|other| *other != own) {
            if round % 3 != 1 {
                cluster.network.cut(own, other)?;
            }
            if round % 3 != 2 {
                cluster.network.cut(other, own)?;
            }
        }
        cut.push((leader, boot_us()));
        leader_after(cluster, leader.token)?;
        cluster.network.heal()?;
        cluster.await_one_view(PATIENCE)?;
    }
    Ok(format!("{times} leaders cut off, two leaders at once: 0; {}", next_after(cluster, &cut)?))
}

/// A cluster of three nodes grows to all hosts, and shrinks to the same three nodes, again and again. The last time,
/// three other nodes remain, and the first voters leave.
pub(crate) fn jump(cluster: &mut Cluster, quick: bool) -> Outcome {
    let size = cluster.network.hosts().len();
    let _clocks = start_council(cluster, 3)?;
    let first = leader_after(cluster, 0)?;
    for _ in 0..if quick { 1 } else { 3 } {
        cluster.start(3..size)?;
        cluster.await_one_view(PATIENCE)?;
        cluster.leave(3..size)?;
        cluster.await_one_view(PATIENCE)?;
    }
    cluster.start(3..size)?;
    cluster.await_one_view(PATIENCE)?;
    cluster.leave(0..size - 3)?;
    cluster.await_one_view(PATIENCE)?;
    let end_us = boot_us();
    leader_after(cluster, first.token)?;
    let all = checked_leases(cluster)?;
    let longest = longest_gap(&all, end_us);
    if longest > TRANSFER {
        return Err(Late(format!("nobody led for {} ms", longest.as_millis())).into());
    }
    Ok(format!(
        "3 -> {size} -> 3 by SIGTERM: {} leaders, two at once: 0; nobody led for {} ms at most",
        leaderships(&all),
        longest.as_millis()
    ))
}

/// Random faults overlap: agents are killed, paused or told to leave, and links are cut or lose packets. Sometimes a
/// node loses its disk, but only after all other faults have ended.
pub(crate) fn storm(cluster: &mut Cluster, quick: bool) -> Outcome {
    let steps = if quick { 20 } else { 300 };
    let _clocks = start_council(cluster, HOSTS)?;
    let mut state = boot_us();
    let mut random = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 33) % below
    };
    for _ in 0..steps {
        let host = random(HOSTS as u64) as usize;
        let other = (host + 1 + random(HOSTS as u64 - 1) as usize) % HOSTS;
        match random(16) {
            0..4 => {
                cluster.crash(host);
                cluster.start([host])?;
            }
            4..7 => {
                cluster.signal(host, Signal::SIGSTOP);
                thread::sleep(Duration::from_millis(random(5_000)));
                cluster.signal(host, Signal::SIGCONT);
            }
            7..9 => {
                cluster.leave([host])?;
                cluster.start([host])?;
            }
            9..12 => cluster.network.cut(cluster.address(host), cluster.address(other))?,
            12..14 => cluster.network.lose(random(40) as u8)?,
            14 => cluster.network.heal()?,
            _ => {
                calm(cluster)?;
                cluster.crash(host);
                fs::remove_dir_all(cluster.path(&format!("state{host}")))?;
                cluster.start([host])?;
                calm(cluster)?;
            }
        }
        thread::sleep(Duration::from_millis(random(1_500)));
    }
    calm(cluster)?;
    let leaders = leaderships(&checked_leases(cluster)?);
    Ok(format!("{steps} faults at random: {leaders} leaders, two at once: 0"))
}

/// Ends all faults, and waits until all voters are live members. If a voter has lost its disk, the leader replaces this
/// voter after 10 s without an answer. So the function waits for 15 s.
fn calm(cluster: &mut Cluster) -> Outcome<()> {
    cluster.network.heal()?;
    cluster.await_one_view(PATIENCE)?;
    leader_after(cluster, 0)?;
    thread::sleep(Duration::from_secs(15));
    Ok(())
}

/// Starts `size` agents, each with its own state directory and clock. The first agent founds the council. Waits until
/// three agents are voters.
fn start_council(cluster: &mut Cluster, size: usize) -> Outcome<Clocks> {
    let hosts = cluster.network.hosts().len();
    let segments = (0..hosts).map(|host| PathBuf::from(cluster.path(&format!("shm{host}"))));
    let clocks = Clocks::start(&segments.collect::<Vec<_>>());
    cluster.extra_arguments = ["--log=debug", "--on-term=leave"].map(String::from).into();
    cluster.extra_arguments.push(format!("--clockbound={}", cluster.path("shm#")));
    cluster.extra_arguments.push(format!("--state-dir={}", cluster.path("state#")));
    cluster.extra_arguments.push("--bootstrap".into());
    cluster.start([0])?;
    cluster.extra_arguments.pop();
    cluster.start(1..size)?;
    cluster.await_one_view(PATIENCE)?;
    let first = cluster.address(0);
    let ready = || {
        let log = cluster.log(first);
        log.contains("event=voters voters=3 ") && log.contains("event=clock status=synchronized")
    };
    until(PATIENCE, ready).ok_or("no three voters, or no synchronized clock")?;
    Ok(clocks)
}

/// Kills the leader, waits until another agent leads, restarts the killed agent, and waits for `pause`. Does this
/// `times` times. Returns a lease of each killed leader, and when that leader was killed.
fn kill_leaders(
    cluster: &mut Cluster,
    times: usize,
    pause: Duration,
) -> Outcome<Vec<(Claim, u64)>> {
    let mut killed = Vec::new();
    for _ in 0..times {
        let leader = leader_after(cluster, 0)?;
        cluster.signal(leader.agent, Signal::SIGKILL);
        killed.push((leader, boot_us()));
        // The signal has killed the agent already. This call removes the agent from `cluster`.
        cluster.crash(leader.agent);
        leader_after(cluster, leader.token)?;
        cluster.start([leader.agent])?;
        cluster.await_one_view(PATIENCE)?;
        thread::sleep(pause);
    }
    Ok(killed)
}

/// Waits until a running agent leads with a greater fencing token than `token`.
fn leader_after(cluster: &Cluster, token: u64) -> Outcome<Claim> {
    leader_within(cluster, token, PATIENCE)
}

/// Like [`leader_after`], with this time-out.
pub(crate) fn leader_within(cluster: &Cluster, token: u64, timeout: Duration) -> Outcome<Claim> {
    let running = cluster.addresses();
    let last_lines = |host| match cluster.address(host) {
        own if running.contains(&own) => cluster.last_log_lines(own),
        _ => String::new(),
    };
    let mut found = None;
    until(timeout, || {
        let logs: Vec<String> = (0..cluster.network.hosts().len()).map(last_lines).collect();
        let now = boot_us();
        let leads = |claim: &Claim| claim.token > token && claim.until_us > now;
        found = claims(&logs).into_iter().filter(leads).max_by_key(|claim| claim.token);
        found.is_some()
    });
    found.ok_or_else(|| format!("nobody leads after token {token}").into())
}

/// Returns all leases, or an error if two agents led at the same time, or if the token did not rise from one leader to
/// the next.
pub(crate) fn checked_leases(cluster: &Cluster) -> Outcome<Vec<Claim>> {
    let hosts = 0..cluster.network.hosts().len();
    let logs: Vec<String> = hosts.map(|host| cluster.log(cluster.address(host))).collect();
    let all = claims(&logs);
    match conflict(&all) {
        None => Ok(all),
        Some(conflict) => Err(format!("two leaders: {conflict}").into()),
    }
}

/// Measures the time from the loss of each leader to the next leader. Returns the median and the longest time. Also
/// prints the deciles, which show whether the times are near one value or near several.
fn next_after(cluster: &Cluster, lost: &[(Claim, u64)]) -> Outcome<Succession> {
    let all = checked_leases(cluster)?;
    let taken = |(leader, at_us): &(Claim, u64)| {
        let next = all.iter().find(|claim| claim.token > leader.token)?;
        Some(Duration::from_micros(next.from_us.saturating_sub(*at_us)))
    };
    let mut taken: Vec<Duration> = lost.iter().filter_map(taken).collect();
    taken.sort_unstable();
    let longest = *taken.last().ok_or("no leader had a successor")?;
    println!("chaos: time until the next leader, in deciles:{} s", deciles(&taken));
    Ok(Succession { median: median(&taken), longest })
}

/// Returns 11 of these sorted times as text, in seconds: the shortest one, the nine deciles, and the longest one.
fn deciles(sorted: &[Duration]) -> String {
    let at = |tenth: usize| sorted[(sorted.len() - 1) * tenth / 10].as_secs_f64();
    (0..=10).map(|tenth| format!(" {:.2}", at(tenth))).collect()
}

/// The times from the loss of a leader to the next one.
struct Succession {
    median: Duration,
    longest: Duration,
}

impl fmt::Display for Succession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (median, longest) = (self.median.as_secs_f64(), self.longest.as_secs_f64());
        write!(f, "the next leader after {median:.2} s (median), {longest:.2} s at most")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deciles_begin_with_the_least_time_and_end_with_the_greatest() {
        let times: Vec<_> = (0..=100).map(|tens| Duration::from_millis(10 * tens)).collect();
        assert_eq!(deciles(&times), " 0.00 0.10 0.20 0.30 0.40 0.50 0.60 0.70 0.80 0.90 1.00");
        assert_eq!(deciles(&times[7..8]), " 0.07".repeat(11));
    }
}
