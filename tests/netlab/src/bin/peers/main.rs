//! Compares midge with serf and foca's example agent, on the same network and in clusters of the same sizes.
//!
//! ```text
//! make bench-peers                everything, about 8 minutes; writes docs/numbers.md and README.md
//! make bench-peers QUICK=1        a smoke test of two minutes; writes nothing
//! ```
//!
//! The agents of a cluster *agree* when each agent lists exactly the running agents as live members. While their
//! traffic and processor time are measured, the agents get no requests.

mod report;

use std::env;
use std::error::Error;
use std::fs;
use std::thread;
use std::time::Duration;

use netlab::document::program;
use netlab::{Agent, Host, Kind, Network, RunDirectory, Usage, View, until};
use nix::sys::signal::Signal;

/// The longest time that a step may take, for example until all agents agree.
const DEADLINE: Duration = Duration::from_secs(60);

/// How large the measured clusters are, and for how long they are measured.
struct Plan {
    sizes: &'static [usize],
    /// How many times each cluster is started.
    rounds: usize,
    /// The pause before traffic and processor time are measured. Gossip still spreads the news of the start during this
    /// time.
    settle: Duration,
    /// For how long traffic and processor time are measured.
    idle: Duration,
    /// The pause between the start of the clusters and the first crash. The first round has no such pause, because it
    /// measures the traffic in between.
    pause: Duration,
}

/// serf exchanges its whole table every 30 s, so `idle` is a multiple of that.
const FULL: Plan = Plan {
    sizes: &[3, 30],
    rounds: 3,
    settle: Duration::from_secs(20),
    idle: Duration::from_secs(60),
    pause: Duration::from_secs(5),
};

const QUICK: Plan = Plan {
    sizes: &[3, 5],
    rounds: 1,
    settle: Duration::from_secs(2),
    idle: Duration::from_secs(5),
    pause: Duration::from_secs(2),
};

/// A program to measure, with its options.
struct Contender<'a> {
    name: &'static str,
    kind: &'a Kind,
    /// Whether the nodes elect a leader. If so, the first node founds a council, and each node has a state directory.
    leader: bool,
}

/// The number of voters in a cluster with a leader, whatever the size of the cluster.
const VOTERS: usize = 3;

/// The figures of one contender in clusters of one size. A time above [`DEADLINE`] is stored as [`DEADLINE`].
struct Figures {
    contender: &'static str,
    nodes: usize,
    /// For each start of the cluster, the time until all agents agreed; sorted.
    agree: Vec<Duration>,
    /// For each crash, the time until all other agents knew of it; sorted.
    crash: Vec<Duration>,
    idle: Idle,
}

/// The usage of idle agents.
#[derive(Default)]
struct Idle {
    /// Bytes sent per second, the mean of all nodes.
    bytes: f64,
    /// Bytes sent per second by each node, the largest number first.
    bytes_each: Vec<f64>,
    /// Packets sent per second, the mean of all nodes.
    packets: f64,
    /// Processor time in milliseconds per minute, the mean of all nodes.
    cpu_ms: f64,
    /// Memory in KiB, the median of all nodes. [`netlab::Memory`] explains this field and the next two.
    resident: u64,
    proportional: u64,
    anonymous: u64,
}

impl Idle {
    /// The traffic of the node that sends most.
    fn bytes_worst(&self) -> f64 {
        self.bytes_each[0]
    }
}

struct Cluster {
    agents: Vec<Agent>,
}

fn main() -> Result<(), Box<dyn Error>> {
    let quick = env::args().any(|argument| argument == "--quick");
    let plan = if quick { QUICK } else { FULL };
    let kinds = [
        Kind::Midge(program("MIDGE_BIN", "make bench-peers")?),
        Kind::Foca(program("FOCA_BIN", "make bench-peers")?),
        Kind::Serf(program("SERF_BIN", "make bench-peers")?),
    ];
    let work = RunDirectory::enter("peers")?;
    let hosts = plan.sizes.iter().sum::<usize>() as u8;
    let network = Network::new(hosts).inspect_err(|_| work.remove())?;
    let mut all = Vec::new();
    let [midge, foca, serf] = &kinds;
    let plain = |kind| Contender { name: Kind::name(kind), kind, leader: false };
    let with_leader = Contender { name: "midge with a leader", leader: true, ..plain(midge) };
    let contenders = [plain(midge), with_leader, plain(foca), plain(serf)];
    for contender in contenders {
        all.extend(measure(&contender, &network, &plan, &work)?);
    }
    all.sort_by_key(|figures| figures.nodes);
    work.remove();
    println!("{}", report::table(&all));
    if !quick {
        report::write(&all, &kinds)?;
    }
    Ok(())
}

/// Measures one contender. Its clusters of all sizes run at the same time, on different hosts. Starts and crashes are
/// timed in one cluster after the other.
fn measure(
    contender: &Contender<'_>,
    network: &Network,
    plan: &Plan,
    work: &RunDirectory,
) -> Result<Vec<Figures>, Box<dyn Error>> {
    let mut all: Vec<(Figures, &[Host])> = Vec::new();
    let mut hosts = network.hosts();
    for size in plan.sizes {
        let (own, rest) = hosts.split_at(*size);
        hosts = rest;
        let idle = Idle::default();
        let (kind, agree, crash) = (contender.name, Vec::new(), Vec::new());
        let figures = Figures { contender: kind, nodes: *size, agree, crash, idle };
        all.push((figures, own));
    }
    for round in 0..plan.rounds {
        let mut clusters = Vec::new();
        for (figures, hosts) in &mut all {
            let (cluster, taken) = started_at_once(contender, hosts, work)?;
            figures.agree.push(taken);
            note(figures, "agree", taken);
            clusters.push(cluster);
        }
        if round == 0 {
            if contender.leader {
                wait_for_voters(&clusters)?;
            }
            idle(&mut clusters, &mut all, plan)?;
        } else {
            thread::sleep(plan.pause);
        }
        for (cluster, (figures, _)) in clusters.iter_mut().zip(&mut all) {
            // One agent in ten crashes, and at least one.
            for _ in 0..cluster.agents.len().div_ceil(10) {
                let taken = crash_known_to_all(cluster);
                figures.crash.push(taken);
                note(figures, "know of a crash", taken);
            }
        }
    }
    let mut all: Vec<Figures> = all.into_iter().map(|(figures, _)| figures).collect();
    for figures in &mut all {
        figures.agree.sort_unstable();
        figures.crash.sort_unstable();
    }
    Ok(all)
}

fn note(figures: &Figures, what: &str, taken: Duration) {
    eprintln!(
        "{} N={}: all {what} after {} ms",
        figures.contender,
        figures.nodes,
        taken.as_millis()
    );
}

/// Starts one agent, and then all others at once. These join through the first agent. Returns the cluster, and the time
/// from the start of the others until all agents agree.
fn started_at_once(
    contender: &Contender<'_>,
    hosts: &[Host],
    work: &RunDirectory,
) -> Result<(Cluster, Duration), Box<dyn Error>> {
    let seed = hosts[0].address();
    let start = |host: &Host| {
        let mut more = Vec::new();
        if contender.leader {
            let state = work.path().join(format!("{}.state", host.address()));
            // An earlier cluster may have left its votes here.
            let _ = fs::remove_dir_all(&state);
            more.push(format!("--state-dir={}", state.display()));
            more.extend((host.address() == seed).then(|| "--bootstrap".into()));
        }
        Agent::start(contender.kind, host, seed, work.path(), &more)
    };
    let mut agents = vec![start(&hosts[0])?];
    until(DEADLINE, || agents[0].view() == [hosts[0].address()])
        .ok_or("the first agent does not answer")?;
    let begun = std::time::Instant::now();
    for host in &hosts[1..] {
        agents.push(start(host)?);
    }
    let all: View = hosts.iter().map(Host::address).collect();
    let mut cluster = Cluster { agents };
    cluster.agree(&all);
    Ok((cluster, begun.elapsed().min(DEADLINE)))
}

/// Waits until each cluster has [`VOTERS`] voters.
fn wait_for_voters(clusters: &[Cluster]) -> Result<(), Box<dyn Error>> {
    let voters = |cluster: &Cluster| {
        let voters = cluster.agents[0].get("/v1/voters").unwrap_or_default();
        voters.matches("\"there\":true").count()
    };
    until(DEADLINE, || clusters.iter().all(|cluster| voters(cluster) == VOTERS))
        .map(drop)
        .ok_or_else(|| format!("a cluster does not have {VOTERS} voters").into())
}

/// Kills the last agent. Returns how long it takes until all others have removed it from their lists.
fn crash_known_to_all(cluster: &mut Cluster) -> Duration {
    let crashed = cluster.agents.pop().expect("a cluster has more agents than crashes");
    crashed.signal(Signal::SIGKILL);
    let rest: View = cluster.agents.iter().map(Agent::address).collect();
    let taken = cluster.agree(&rest);
    drop(crashed);
    taken
}

impl Cluster {
    /// Waits until each agent's own list is the expected one. Returns how long it took, or [`DEADLINE`] if it took
    /// longer.
    fn agree(&mut self, expected: &View) -> Duration {
        let agreed = || self.agents.iter_mut().all(|agent| agent.view() == *expected);
        until(DEADLINE, agreed).unwrap_or(DEADLINE)
    }

    fn usage(&self) -> std::io::Result<Vec<Usage>> {
        self.agents.iter().map(Agent::usage).collect()
    }
}

/// Measures the traffic, processor time and memory of the agents while they are idle.
fn idle(
    clusters: &mut [Cluster],
    all: &mut [(Figures, &[Host])],
    plan: &Plan,
) -> std::io::Result<()> {
    clusters.iter_mut().flat_map(|cluster| &mut cluster.agents).for_each(Agent::close_connections);
    thread::sleep(plan.settle);
    let before: Vec<_> = clusters.iter().map(Cluster::usage).collect::<Result<_, _>>()?;
    thread::sleep(plan.idle);
    for ((cluster, before), (figures, _)) in clusters.iter().zip(before).zip(all) {
        figures.idle = used(cluster, &before, plan.idle)?;
    }
    Ok(())
}

fn used(cluster: &Cluster, before: &[Usage], time: Duration) -> std::io::Result<Idle> {
    let (count, seconds) = (cluster.agents.len() as f64, time.as_secs_f64());
    let mut idle = Idle::default();
    let mut memory = Vec::new();
    for ((agent, before), after) in cluster.agents.iter().zip(before).zip(cluster.usage()?) {
        let bytes = (after.bytes - before.bytes) as f64 / seconds;
        idle.bytes += bytes / count;
        idle.bytes_each.push(bytes);
        idle.packets += (after.packets - before.packets) as f64 / seconds / count;
        idle.cpu_ms += (after.cpu_ns - before.cpu_ns) as f64 / 1e6 / seconds * 60.0 / count;
        memory.push(agent.memory()?);
    }
    idle.bytes_each.sort_unstable_by(|a, b| b.total_cmp(a));
    let median = |field: fn(&netlab::Memory) -> u64| {
        let mut values: Vec<u64> = memory.iter().map(field).collect();
        values.sort_unstable();
        values[values.len() / 2]
    };
    idle.resident = median(|memory| memory.resident);
    idle.proportional = median(|memory| memory.proportional);
    idle.anonymous = median(|memory| memory.anonymous);
    Ok(idle)
}
