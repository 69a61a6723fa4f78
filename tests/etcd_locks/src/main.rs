//! Compares the locks of midge with those of etcd: three nodes each, in one run.
//!
//! ```text
//! make bench-locks            everything, under 3 minutes; writes docs/numbers.md
//! make bench-locks QUICK=1    a smoke test of about a minute; writes nothing
//! ```

mod client;
#[path = "../../../platform/benches/doors/connection.rs"]
mod connection;

use std::env;
use std::error::Error;
use std::fmt::Write as _;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use netlab::document::{self, median, program};
use netlab::voters::{NODES, Voters};
use netlab::{Agent, Kind, Network, RunDirectory};

use crate::client::{LockClient, TIMEOUT, lock_command};
use crate::connection::Connection;

type Outcome<T> = Result<T, Box<dyn Error>>;

/// Clients that take locks at the same time.
const CLIENTS: usize = 32;

/// How long etcd keeps the locks of a client that has died. `etcdctl lock` uses the same time. midge keeps the locks of
/// a dead node for 5 s.
const TTL: Duration = Duration::from_secs(10);

/// The pause after each fault. After its start, a voter of midge helps no election for 1.5 s.
const PAUSE: Duration = Duration::from_secs(5);

struct Plan {
    /// How often one client takes and releases a free lock, on each node.
    pairs: usize,
    /// How often a command runs with a lock, on each node.
    commands: usize,
    /// For how long the clients take locks at the same time.
    length: Duration,
    /// How often each fault happens.
    faults: u32,
}

const FULL: Plan = Plan { pairs: 500, commands: 30, length: Duration::from_secs(3), faults: 5 };
const QUICK: Plan = Plan { pairs: 50, commands: 3, length: Duration::from_secs(1), faults: 1 };

/// The figures of one program.
#[derive(Default)]
struct Figures {
    /// How long it takes one client to take and release a free lock.
    pairs: Vec<Duration>,
    /// How long the command takes that runs `true` with a free lock.
    commands: Vec<Duration>,
    /// How many locks 32 clients together take in a second, if each client takes a lock of its own.
    own_locks: f64,
    /// How often one lock is taken in a second, if 32 clients want it.
    one_lock: f64,
    /// If 32 clients want one lock: how often the luckiest one got it, divided by how often the unluckiest one did.
    unfair: f64,
    /// The time from the death of the leader until a client gets a free lock.
    leader_killed: Vec<Duration>,
    /// A node is killed while its client holds a lock: the time until a client of another node gets this lock.
    holder_killed: Vec<Duration>,
    /// The longest time to take and release a free lock while the leadership is transferred; midge only.
    transferred: Vec<Duration>,
}

fn main() -> Outcome<()> {
    let quick = env::args().any(|argument| argument == "--quick");
    let plan = if quick { QUICK } else { FULL };
    let kinds = ["MIDGE_BIN", "ETCD_BIN"].map(|name| program(name, "make bench-locks"));
    let [midge, etcd] = kinds;
    let kinds = [Kind::Midge(midge?), Kind::Etcd(etcd?)];
    let work = RunDirectory::enter("locks")?;
    let network = Network::new(2 * NODES as u8).inspect_err(|_| work.remove())?;
    let start = |(kind, hosts)| Voters::start(kind, hosts, &work);
    let both = kinds.iter().zip(network.hosts().chunks(NODES)).map(start);
    let mut both: Vec<Voters<'_>> = both.collect::<Outcome<_>>()?;
    let mut figures = [Figures::default(), Figures::default()];
    for (voters, figures) in both.iter().zip(&mut figures) {
        figures.measure_rates(voters, &plan)?;
    }
    // After a fault, the nodes only wait for timers. So both programs can have their faults at the same time.
    thread::scope(|scope| {
        let threads = both.iter_mut().zip(&mut figures).map(|(voters, figures)| {
            scope.spawn(|| figures.measure_faults(voters, &plan).map_err(|error| error.to_string()))
        });
        let threads: Vec<_> = threads.collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("no client panics"))
    })?;
    for _ in 0..plan.faults {
        figures[0].transferred.push(transfer(&both[0])?);
        thread::sleep(Duration::from_secs(1));
    }
    figures.iter_mut().for_each(Figures::sort);
    let [midge, etcd] = &figures;
    let table = table(midge, etcd);
    println!("{table}");
    if !quick {
        let text = format!("{}\n{table}", document::describe_setup(&kinds)?);
        document::replace("docs/numbers.md", "make bench-locks", &text)?;
    }
    drop(both);
    work.remove();
    Ok(())
}

impl Figures {
    fn measure_rates(&mut self, voters: &Voters<'_>, plan: &Plan) -> Outcome<()> {
        // The first leader of a council grants no lock for 5 s. This call waits until that time is over.
        one_client(&voters.agents[0], 1)?;
        for agent in &voters.agents {
            self.pairs.extend(one_client(agent, plan.pairs)?);
            for number in 0..plan.commands {
                self.commands.push(run_command(agent, &format!("job-{number}"))?);
            }
        }
        let names: Vec<String> = (0..CLIENTS).map(|number| format!("name{number:04}")).collect();
        self.own_locks = rate(&at_once(voters, &names, plan.length)?, plan.length);
        let counts = at_once(voters, &vec!["samename".into(); CLIENTS], plan.length)?;
        self.one_lock = rate(&counts, plan.length);
        let (least, most) = (counts.iter().min().unwrap_or(&0), counts.iter().max().unwrap_or(&0));
        self.unfair = *most as f64 / (*least).max(1) as f64;
        Ok(())
    }

    fn measure_faults(&mut self, voters: &mut Voters<'_>, plan: &Plan) -> Outcome<()> {
        for round in 0..plan.faults {
            self.leader_killed.push(kill_leader(voters)?);
            thread::sleep(PAUSE);
            // A usual client of etcd renews its lease when a third of `TTL` has passed. So when the client dies, its
            // last renewal was up to a third of `TTL` ago. Each round tests a different time in this range.
            self.holder_killed.push(kill_holder(voters, TTL / 3 * round / plan.faults)?);
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn sort(&mut self) {
        let Self { pairs, commands, leader_killed, holder_killed, transferred, .. } = self;
        for times in [pairs, commands, leader_killed, holder_killed, transferred] {
            times.sort_unstable();
        }
    }
}

fn rate(counts: &[u32], length: Duration) -> f64 {
    f64::from(counts.iter().sum::<u32>()) / length.as_secs_f64()
}

/// Takes and releases a free lock again and again. Returns how long each time took.
fn one_client(agent: &Agent, times: usize) -> io::Result<Vec<Duration>> {
    let mut client = LockClient::connect(agent, TTL)?;
    let mut taken = Vec::new();
    for _ in 0..times {
        let start = Instant::now();
        let held = client.lock("lonename")?;
        client.unlock("lonename", &held)?;
        taken.push(start.elapsed());
    }
    Ok(taken)
}

/// Runs `true` with a lock. Returns the time from the start of the command to its end.
fn run_command(agent: &Agent, name: &str) -> Outcome<Duration> {
    let mut command = lock_command(agent, name);
    let start = Instant::now();
    let status = command.status().map_err(|error| format!("{command:?}: {error}"))?;
    if status.success() {
        Ok(start.elapsed())
    } else {
        Err(format!("{command:?}: {status}").into())
    }
}

/// For each name, one client takes and releases the lock again and again, until `length` is over. The clients are
/// spread over the nodes. Returns how often each got its lock.
fn at_once(voters: &Voters<'_>, names: &[String], length: Duration) -> io::Result<Vec<u32>> {
    let agents = voters.agents.iter().cycle();
    let clients = agents.zip(names).map(|(agent, name)| {
        // This client does not renew its lease in etcd, so the lease must last for the whole measurement.
        Ok((LockClient::connect(agent, 6 * TTL)?, name))
    });
    let clients: Vec<_> = clients.collect::<io::Result<_>>()?;
    let start = Instant::now();
    thread::scope(|scope| {
        let threads: Vec<_> = clients
            .into_iter()
            .map(|(mut client, name)| {
                scope.spawn(move || {
                    let mut count = 0;
                    while start.elapsed() < length {
                        let held = client.lock(name)?;
                        client.unlock(name, &held)?;
                        count += 1;
                    }
                    Ok(count)
                })
            })
            .collect();
        threads.into_iter().map(|thread| thread.join().expect("no client panics")).collect()
    })
}

/// Kills the leader. Returns how long it takes until a client gets a free lock. Meanwhile, another client holds a lock.
/// It is an error if that client loses its lock.
fn kill_leader(voters: &mut Voters<'_>) -> Outcome<Duration> {
    let leader = voters.leader()?;
    let holder = &voters.agents[(leader + 1) % NODES];
    let mut holder = LockClient::connect(holder, 6 * TTL)?;
    let held = holder.lock("heldname")?;
    let mut other = LockClient::connect(&voters.agents[(leader + 2) % NODES], 6 * TTL)?;
    drop(voters.agents.remove(leader));
    let start = Instant::now();
    let free = other.lock_with_retries("freename")?;
    let taken = start.elapsed();
    other.unlock("freename", &free)?;
    if !holder.holds("heldname", &held) {
        return Err("a client lost its lock because the leader was killed".into());
    }
    holder.unlock("heldname", &held)?;
    voters.start_node(leader)?;
    eprintln!("{}: the leader was killed, a new lock took {taken:.3?}", voters.kind.name());
    Ok(taken)
}

/// Lets a client take a lock, and kills the client and its node when the time `after` has passed. Returns how long it
/// takes until a client of another node gets the lock.
fn kill_holder(voters: &mut Voters<'_>, after: Duration) -> Outcome<Duration> {
    let leader = voters.leader()?;
    let (killed, other) = ((leader + 1) % NODES, (leader + 2) % NODES);
    let mut next = LockClient::connect(&voters.agents[other], 6 * TTL)?;
    let mut holder = LockClient::connect(&voters.agents[killed], TTL)?;
    holder.lock("deadname")?;
    thread::sleep(after);
    drop((voters.agents.remove(killed), holder));
    let start = Instant::now();
    let held = next.lock("deadname")?;
    let taken = start.elapsed();
    next.unlock("deadname", &held)?;
    voters.start_node(killed)?;
    eprintln!("{}: the holder was killed, its lock passed on in {taken:.3?}", voters.kind.name());
    Ok(taken)
}

/// Transfers the leadership of midge while a client takes and releases a lock again and again. Returns the longest time
/// that the client needed for one lock.
fn transfer(voters: &Voters<'_>) -> Outcome<Duration> {
    let leader = voters.leader()?;
    let mut operator = Connection::open(voters.agents[leader].socket(), Some(TIMEOUT))?;
    thread::scope(|scope| {
        let client = scope.spawn(|| one_client(&voters.agents[(leader + 1) % NODES], 2_000));
        thread::sleep(Duration::from_millis(20));
        operator.ask("POST /v1/transfer", "")?;
        let taken = client.join().expect("no client panics")?;
        Ok(taken.into_iter().max().unwrap_or_default())
    })
}

fn milliseconds(time: Duration) -> String {
    format!("{:.2} ms", time.as_secs_f64() * 1e3)
}

/// The median and the longest of sorted times.
fn seconds(times: &[Duration]) -> String {
    let longest = times.last().copied().unwrap_or_default();
    format!("{:.2} s, at most {:.2} s", median(times).as_secs_f64(), longest.as_secs_f64())
}

/// The first number divided by the second one.
fn ratio(one: f64, other: f64) -> String {
    let ratio = one / other;
    if ratio < 10.0 { format!("{ratio:.1}") } else { format!("{ratio:.0}") }
}

fn table(midge: &Figures, etcd: &Figures) -> String {
    let mut text = String::from(
        "| three nodes | midge | etcd | factor in favour of midge |\n|---|--:|--:|--:|\n",
    );
    let mut row = |what: &str, midge: &str, etcd: &str, factor: String| {
        let _ = writeln!(text, "| {what} | {midge} | {etcd} | {factor} |");
    };
    for (what, one, other) in [
        ("one client takes and releases a free lock", &midge.pairs, &etcd.pairs),
        ("`midge lock NAME -- true`, `etcdctl lock NAME true`", &midge.commands, &etcd.commands),
    ] {
        let (one, other) = (median(one), median(other));
        let factor = ratio(other.as_secs_f64(), one.as_secs_f64());
        row(what, &milliseconds(one), &milliseconds(other), factor);
    }
    let rate = |rate: f64| format!("{rate:.0}/s");
    let factor = ratio(midge.own_locks, etcd.own_locks);
    row(
        "32 clients, each with a lock of its own",
        &rate(midge.own_locks),
        &rate(etcd.own_locks),
        factor,
    );
    let factor = ratio(midge.one_lock, etcd.one_lock);
    row("32 clients, one lock", &rate(midge.one_lock), &rate(etcd.one_lock), factor);
    let [one, other] = [midge, etcd].map(|of| format!("{:.2}", of.unfair));
    row("the luckiest of these clients, compared with the unluckiest", &one, &other, "-".into());
    let speedup = |one: &[Duration], other: &[Duration]| {
        ratio(median(other).as_secs_f64(), median(one).as_secs_f64())
    };
    let factor = speedup(&midge.leader_killed, &etcd.leader_killed);
    row(
        "the leader is killed: the next free lock",
        &seconds(&midge.leader_killed),
        &seconds(&etcd.leader_killed),
        factor,
    );
    let factor = speedup(&midge.holder_killed, &etcd.holder_killed);
    row(
        "a node is killed: its lock passes on",
        &seconds(&midge.holder_killed),
        &seconds(&etcd.holder_killed),
        factor,
    );
    let longest = milliseconds(midge.transferred.last().copied().unwrap_or_default());
    row("the slowest lock during a transfer of the leadership", &longest, "-", "-".into());
    text
}
