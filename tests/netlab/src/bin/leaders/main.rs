//! Compares midge with etcd: how long three nodes have no leader after the old one is killed, and how much traffic and
//! memory they need while idle.
//!
//! ```text
//! make bench-etcd            everything, under 3 minutes; writes docs/numbers.md
//! make bench-etcd QUICK=1    a smoke test of about a minute; writes nothing
//! ```

use std::env;
use std::error::Error;
use std::fmt::Write as _;
use std::thread;
use std::time::{Duration, Instant};

use netlab::document::{self, median, program};
use netlab::voters::{NODES, Voters};
use netlab::{Agent, Kind, Network, RunDirectory, Usage};

/// The pause between a restart and the next crash. After its start, a voter of midge helps no election for 1.5 s.
const PAUSE: Duration = Duration::from_secs(5);

struct Plan {
    crashes: usize,
    /// The pause between the start and the first measurement.
    settle: Duration,
    /// For how long the traffic of idle nodes is measured.
    idle: Duration,
}

const FULL: Plan =
    Plan { crashes: 15, settle: Duration::from_secs(15), idle: Duration::from_secs(30) };
const QUICK: Plan =
    Plan { crashes: 2, settle: Duration::from_secs(2), idle: Duration::from_secs(5) };

/// Three nodes of midge or three of etcd, and their measured values.
struct Cluster<'a> {
    voters: Voters<'a>,
    /// For each crash of a leader, the time until another node led.
    leaderless: Vec<Duration>,
    /// The traffic of all nodes together, in bytes a second.
    bytes: f64,
    /// The resident memory in KiB, the median of the nodes.
    resident: u64,
}

fn main() -> Result<(), Box<dyn Error>> {
    let quick = env::args().any(|argument| argument == "--quick");
    let plan = if quick { QUICK } else { FULL };
    let kinds = [
        Kind::Midge(program("MIDGE_BIN", "make bench-etcd")?),
        Kind::Etcd(program("ETCD_BIN", "make bench-etcd")?),
    ];
    let work = RunDirectory::enter("leaders")?;
    let network = Network::new(2 * NODES as u8).inspect_err(|_| work.remove())?;
    let mut clusters = Vec::new();
    for (kind, hosts) in kinds.iter().zip(network.hosts().chunks(NODES)) {
        clusters.push(Cluster::new(Voters::start(kind, hosts, &work)?));
    }
    thread::sleep(plan.settle);
    idle(&mut clusters, plan.idle)?;
    for _ in 0..plan.crashes {
        for cluster in &mut clusters {
            cluster.crash()?;
        }
        thread::sleep(PAUSE);
    }
    clusters.iter_mut().for_each(|cluster| cluster.leaderless.sort_unstable());
    let table = table(&clusters);
    println!("{table}");
    if !quick {
        let text = format!("{}\n{table}", document::describe_setup(&kinds)?);
        document::replace("docs/numbers.md", "make bench-etcd", &text)?;
    }
    drop(clusters);
    work.remove();
    Ok(())
}

/// Measures the traffic and memory of idle clusters.
fn idle(clusters: &mut [Cluster], time: Duration) -> std::io::Result<()> {
    let usage = |cluster: &Cluster| cluster.voters.agents.iter().map(Agent::usage).collect();
    let before: Vec<Vec<Usage>> = clusters.iter().map(usage).collect::<Result<_, _>>()?;
    thread::sleep(time);
    for (cluster, before) in clusters.iter_mut().zip(before) {
        let after: Vec<Usage> = usage(cluster)?;
        let sent: u64 =
            after.iter().zip(before).map(|(after, before)| after.bytes - before.bytes).sum();
        cluster.bytes = sent as f64 / time.as_secs_f64();
        let memory = cluster.voters.agents.iter().map(|agent| Ok(agent.memory()?.resident));
        let mut memory = memory.collect::<std::io::Result<Vec<u64>>>()?;
        memory.sort_unstable();
        cluster.resident = memory[memory.len() / 2];
    }
    Ok(())
}

impl<'a> Cluster<'a> {
    fn new(voters: Voters<'a>) -> Self {
        Self { voters, leaderless: Vec::new(), bytes: 0.0, resident: 0 }
    }

    /// Kills the leader, and restarts its node when another one leads.
    fn crash(&mut self) -> Result<(), Box<dyn Error>> {
        let voters = &mut self.voters;
        let leader = voters.leader()?;
        let start = Instant::now();
        drop(voters.agents.remove(leader));
        voters.leader()?;
        let taken = start.elapsed();
        eprintln!("{}: another node leads after {} ms", voters.kind.name(), taken.as_millis());
        self.leaderless.push(taken);
        voters.start_node(leader)?;
        Ok(())
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.2} s", time.as_secs_f64())
}

fn table(clusters: &[Cluster]) -> String {
    let mut text = String::from(
        "| three nodes | the leader is killed, another leads | fastest, slowest | sent by all, idle | \
         resident memory of each |\n|---|--:|--:|--:|--:|\n",
    );
    for cluster in clusters {
        let Cluster { leaderless, bytes, resident, .. } = cluster;
        let (fastest, slowest) =
            (seconds(leaderless[0]), seconds(leaderless[leaderless.len() - 1]));
        let _ = writeln!(
            text,
            "| {} | {} | {fastest}, {slowest} | {bytes:.0} B/s | {resident} KiB |",
            cluster.voters.kind.name(),
            seconds(median(leaderless)),
        );
    }
    text
}
