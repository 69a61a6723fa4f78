//! Sends a million hostile datagrams to agents, or 20,000 in a quick run.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::thread;
use std::time::{Duration, Instant};

use midge::Reject;
use netlab::Agent;

use crate::cluster::{Cluster, Outcome};
use crate::hostile::{PORT, REASONS, Stranger};
use crate::late::Late;

pub(crate) const FILE: &str = file!();

const NODES: usize = 10;
/// The number of datagrams to each node between two pauses.
const BATCH: usize = 50;
/// The number of datagrams to all nodes in a second.
const RATE: usize = 50_000;
/// How much the memory of an agent may grow during the flood. The agent's tables have a fixed size, but each part of a
/// table takes memory only after the agent has written to it.
const MAX_GROWTH_KIB: u64 = 16;

/// A stranger sends hostile datagrams to ten agents. Most of them are random bytes. The others have a valid checksum,
/// which includes the cluster name: the stranger knows this name.
///
/// - No member may be suspected.
/// - The memory of each agent may grow by [`MAX_GROWTH_KIB`] at most.
/// - Each agent must reject all datagrams that it reads, except for valid hellos. It must count each rejected datagram
///   under the right reason.
pub(crate) fn flood(cluster: &mut Cluster, quick: bool) -> Outcome {
    // With a key, agents would reject all of these datagrams for the same reason.
    cluster.extra_arguments.push("--seal=off".into());
    cluster.form(NODES)?;
    let all = cluster.addresses();
    let socket = cluster.network.socket()?;
    let rounds = if quick { 40 } else { 2_000 };
    // During this short flood, the agents write to most parts of their tables. Their memory is measured after it.
    send(&socket, &all, 20, 1)?;
    let before: Vec<Counts> = cluster.agents().map(Counts::of).collect::<Outcome<_>>()?;
    cluster.check_from_now();

    let start = Instant::now();
    let sent = send(&socket, &all, rounds, 2)?;
    let seconds = start.elapsed().as_secs_f64();

    let mut unread = 0;
    for ((agent, before), sent) in cluster.agents().zip(&before).zip(&sent) {
        unread += judge(before, &Counts::of(agent)?, sent)
            .map_err(|wrong| format!("{}: {wrong}", agent.address()))?;
    }
    let suspected = cluster.logged("member_suspected", &all);
    if let Some(first) = suspected.first() {
        // A busy machine can also cause suspicions. So this error is a `Late`: it is ignored if the machine was busy.
        return Err(Late(format!("{} suspicions; first {first}", suspected.len())).into());
    }
    cluster.await_one_view(Duration::ZERO)?;
    let total = rounds * BATCH * NODES;
    Ok(format!(
        "{total} hostile datagrams, {unread} not read, members suspected: 0 in {seconds:.0} s, all counted"
    ))
}

/// Checks the counters and the memory of an agent. Returns the number of datagrams that the agent has not read.
fn judge(before: &Counts, after: &Counts, sent: &Rejects) -> Result<u64, String> {
    let unread = after.unread - before.unread;
    let mut missing = 0;
    for reason in REASONS {
        let at = reason.index();
        let (sent, counted) = (sent[at], after.rejects[at] - before.rejects[at]);
        if counted == 0 || counted > sent {
            return Err(format!("of {sent} {reason}, {counted} were counted"));
        }
        missing += sent - counted;
    }
    if missing > unread {
        return Err(format!("{missing} datagrams were not counted, but only {unread} were unread"));
    }
    if after.own_memory > before.own_memory + MAX_GROWTH_KIB {
        return Err(format!("memory: {} KiB, then {} KiB", before.own_memory, after.own_memory));
    }
    Ok(unread)
}

/// For each reason, the number of datagrams that an agent rejects.
type Rejects = [u64; Reject::COUNT];

/// Sends hostile datagrams to each agent at an even rate, in batches of [`BATCH`]. `seed` determines their contents.
/// Returns how many datagrams each agent must reject.
fn send(socket: &UdpSocket, to: &[Ipv4Addr], batches: usize, seed: u64) -> Outcome<Vec<Rejects>> {
    let own = socket.local_addr()?.into();
    let mut stranger = Stranger { own, cluster: to, random: seed };
    let mut sent = vec![[0; Reject::COUNT]; to.len()];
    let pause = Duration::from_secs_f64((BATCH * to.len()) as f64 / RATE as f64);
    let mut next = Instant::now();
    for _ in 0..batches {
        for _ in 0..BATCH {
            for (address, sent) in to.iter().zip(&mut sent) {
                let (datagram, fate) = stranger.datagram(*address);
                socket.send_to(&datagram, SocketAddr::from((*address, PORT)))?;
                if let Some(reason) = fate {
                    sent[reason.index()] += 1;
                }
            }
        }
        next += pause;
        thread::sleep(next.saturating_duration_since(Instant::now()));
    }
    // The agents need a moment to read the last datagrams.
    thread::sleep(Duration::from_millis(200));
    Ok(sent)
}

struct Counts {
    rejects: Rejects,
    unread: u64,
    /// The memory that the agent has written to, in KiB: heap, stack and static variables.
    own_memory: u64,
}

impl Counts {
    fn of(agent: &Agent) -> Outcome<Self> {
        let metrics = agent.get("/metrics")?;
        let mut rejects = [0; Reject::COUNT];
        for reason in Reject::ALL {
            let name = format!("midge_rejects_total{{reason=\"{reason}\"}} ");
            let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
            rejects[reason.index()] = value.ok_or_else(|| format!("no {name}"))?.parse()?;
        }
        let own_memory = agent.memory()?.anonymous;
        Ok(Self { rejects, unread: agent.dropped_datagrams()?, own_memory })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges an agent to which ten datagrams were sent for each reason. The agent has not read `unread` of all these
    /// datagrams. Its counters show ten rejected datagrams for each reason, unless `change` alters them.
    fn judged(unread: u64, change: impl Fn(&mut Rejects)) -> Result<u64, String> {
        let counts = |rejects, unread| Counts { rejects, unread, own_memory: 0 };
        let before = counts([5; Reject::COUNT], 7);
        let mut after = counts([15; Reject::COUNT], 7 + unread);
        change(&mut after.rejects);
        judge(&before, &after, &[10; Reject::COUNT])
    }

    #[test]
    fn each_datagram_that_was_read_has_to_be_counted_for_its_reason() {
        let [first, second] = [Reject::Short, Reject::Long].map(Reject::index);
        assert_eq!(judged(0, |_| ()), Ok(0));
        assert_eq!(judged(3, |counted| (counted[first], counted[second]) = (14, 13)), Ok(3));
        assert!(judged(2, |counted| (counted[first], counted[second]) = (14, 13)).is_err());
        assert!(judged(1, |counted| (counted[first], counted[second]) = (14, 16)).is_err());
    }
}
