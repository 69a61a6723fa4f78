//! Times each feature through the command line, over HTTP and in Rust, at a usual size and at ten times that.
//!
//! ```text
//! make bench-doors
//! ```
//!
//! Real agents run on loopback, with a key and their defaults. Each door has a node of its own, which does not lead.
//! The other nodes are workers, which answer messages over HTTP; the first one leads. Names and messages are random,
//! and differ in each run. `MIDGE_BIN` names the binary of midge, as for the process tests.

mod connection;
mod door;
#[allow(dead_code, reason = "the process tests use more of the harness")]
#[path = "../../tests/process/harness/mod.rs"]
mod harness;

use std::hash::{BuildHasher, RandomState};
use std::thread;
use std::time::{Duration, Instant};

use door::{CommandLine, Door, Http, Rust};
use harness::{Agent, DEADLINE, Directory, Options, eventually};

/// The names of the doors, which are also the tag `door` of their nodes.
const DOORS: [&str; 3] = ["command", "HTTP", "Rust"];

/// The usual size.
const MEMBERS: usize = 6;
/// Locks that the node of each door holds all the time.
const LOCKS: usize = 30;
const WATCHERS: usize = 10;
const SHARDS: usize = 64;
const MESSAGE_BYTES: usize = 1_000;

/// A feature is repeated for this long, but within these counts. The result is the median.
const TURN: Duration = Duration::from_millis(500);
const FEWEST: usize = 7;
const MOST: usize = 1_000;

/// Uses a feature once. Returns the time of that alone, without what prepares it.
type Feature = fn(&mut dyn Door, &mut Scene<'_>) -> Duration;

const FEATURES: &[(&str, Feature)] = &[
    ("list the members", members),
    ("name the leader", leader),
    ("take and release a lock", lock),
    ("read the holder of a lock", holder),
    ("a lock moves, until all watchers know", watch),
    ("take a lock from its holder", unlock),
    ("name the owners of all shards", owners),
    ("send to the leader", send),
    ("broadcast to all workers", broadcast),
    ("answer a message", answer),
    ("set a tag, until another node lists it", tag_arrives),
    // This is last, because its many changes keep the gossip busy.
    ("set a tag", set_tag),
];

/// What a feature needs beside its door.
struct Scene<'a> {
    /// 1 for the usual size, or 10.
    scale: usize,
    door: &'static str,
    leader: &'a str,
    /// Opens the door with this name once more.
    open: &'a (dyn Fn(&str) -> Box<dyn Door + 'a> + Sync),
    /// A client of a worker that does not lead.
    worker: Http<'a>,
}

fn members(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    time(|| assert_eq!(door.members(), MEMBERS * scene.scale))
}

fn leader(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    time(|| assert_eq!(door.leader(), scene.leader))
}

fn lock(door: &mut dyn Door, _: &mut Scene<'_>) -> Duration {
    let name = name();
    time(|| door.lock(&name))
}

fn holder(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let (name, note) = (name(), name());
    let token = scene.worker.hold_with_note(&name, &note);
    let taken = time(|| assert!(door.has_note(&name, &note)));
    scene.worker.release(&name, token);
    taken
}

fn watch(_: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let Scene { scale, door, open, worker, .. } = scene;
    let (name, note, watchers) = (name(), name(), WATCHERS * *scale);
    let first = worker.hold(&name);
    let watch = || {
        let mut door = open(door);
        door.watch(&name, &note);
        Instant::now()
    };
    thread::scope(|scope| {
        let threads: Vec<_> = (0..watchers).map(|_| scope.spawn(watch)).collect();
        // Time for all to begin. The random part lets the move fall anywhere between the timers of the agents.
        thread::sleep(Duration::from_millis((100 + 5 * watchers + random(500)) as u64));
        let start = Instant::now();
        worker.release(&name, first);
        let second = worker.hold_with_note(&name, &note);
        let last =
            threads.into_iter().map(|thread| thread.join().expect("it has seen the note")).max();
        worker.release(&name, second);
        last.expect("there are watchers") - start
    })
}

fn unlock(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let name = name();
    scene.worker.hold(&name);
    time(|| door.unlock(&name))
}

fn owners(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let shards: Vec<_> = (0..SHARDS * scene.scale).map(|_| name()).collect();
    time(|| shards.iter().for_each(|shard| door.owner(shard)))
}

fn send(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let message = text(MESSAGE_BYTES * scene.scale);
    time(|| assert_eq!(door.send(&message).trim_end(), message))
}

fn broadcast(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let message = text(MESSAGE_BYTES * scene.scale);
    time(|| assert_eq!(door.broadcast(&message), MEMBERS * scene.scale - DOORS.len()))
}

fn answer(_: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let (tag, message) = (format!("door={}", scene.door), text(MESSAGE_BYTES * scene.scale));
    time(|| assert_eq!(scene.worker.broadcast_to(&tag, &message), 1))
}

fn tag_arrives(door: &mut dyn Door, scene: &mut Scene<'_>) -> Duration {
    let (value, start) = (name(), Instant::now());
    door.set_tag("build", &value);
    while scene.worker.ask(&format!("GET /v1/members?quiet=1&tag=build={value}"), "").is_empty() {
        assert!(start.elapsed() < DEADLINE, "the tag does not arrive");
        thread::sleep(Duration::from_millis(1));
    }
    start.elapsed()
}

fn set_tag(door: &mut dyn Door, _: &mut Scene<'_>) -> Duration {
    let value = name();
    time(|| door.set_tag("build", &value))
}

fn main() {
    // `cargo bench` adds `--bench`, and `cargo test --all-targets` does not.
    if !std::env::args().any(|argument| argument == "--bench") {
        return;
    }
    let (usual, tenfold) = (measure(1), measure(10));
    println!(
        "Usual: {MEMBERS} members, {LOCKS} locks held at each door, {WATCHERS} watchers, {SHARDS} shards, \
         messages of {MESSAGE_BYTES} bytes. Medians in ms: usual, tenfold (their ratio).\n"
    );
    println!("| feature | {} |\n|---|--:|--:|--:|", DOORS.join(" | "));
    for (((what, _), usual), tenfold) in FEATURES.iter().zip(usual).zip(tenfold) {
        let cells = usual.iter().zip(tenfold).map(|(usual, tenfold)| {
            let ratio = tenfold.div_duration_f64(*usual);
            format!("{}, {} ({ratio:.1}x)", milliseconds(*usual), milliseconds(tenfold))
        });
        println!("| {what} | {} |", cells.collect::<Vec<_>>().join(" | "));
    }
}

/// Returns the time of each feature through each door.
fn measure(scale: usize) -> Vec<[Duration; 3]> {
    let (directory, leader) = (Directory::new(), name());
    let (agents, embedded) = start(MEMBERS * scale, &leader, &directory);
    let [workers @ .., command, http] = &agents[..] else { unreachable!("there are more agents") };
    // An agent closes a new connection that sends nothing for 10 s, so each turn opens its own.
    let open = |door: &str| -> Box<dyn Door> {
        match door {
            "command" => Box::new(CommandLine::new(command)),
            "HTTP" => Box::new(Http::new(http)),
            _ => Box::new(Rust(&embedded)),
        }
    };
    let mut answering = DOORS.map(open);
    answering.iter_mut().for_each(|door| door.echo());
    workers.iter().for_each(|worker| Http::new(worker).echo());
    // The first lock also waits until the new leader grants any.
    let mut held = Vec::new();
    for _ in 0..LOCKS * scale {
        Http::new(command).hold(&name());
        Http::new(http).hold(&name());
        held.push(embedded.lock(name()).wait(DEADLINE).expect("the lock is free"));
    }
    let mut times = Vec::new();
    for (what, feature) in FEATURES {
        eprintln!("doors: {scale} times the usual size: {what}");
        times.push(DOORS.map(|door| {
            let mut scene =
                Scene { scale, door, leader: &leader, open: &open, worker: Http::new(&workers[1]) };
            let mut door = open(door);
            median(|| feature(door.as_mut(), &mut scene))
        }));
    }
    assert!(held.iter().all(midge_agent::Lock::is_held), "the load has cost a lock");
    times
}

/// Starts the workers, and then the nodes of the doors. Returns when all know each other's tags, and the leader.
fn start(members: usize, leader: &str, directory: &Directory) -> (Vec<Agent>, midge_agent::Agent) {
    let path = |name| directory.path(name).display().to_string();
    harness::new_key_file(&directory.path("key"));
    let options = |number: usize| {
        let mut more = vec!["--seal=require".into(), format!("--key-file={}", path("key"))];
        more.push(match number.checked_sub(members - DOORS.len()) {
            Some(door) => format!("--tag=door={}", DOORS[door]),
            None => "--tag=role=worker".into(),
        });
        more.push(format!("--name={}", if number == 0 { leader.into() } else { name() }));
        if number == 0 {
            more.extend(["--bootstrap".into(), format!("--state-dir={}", path("state"))]);
        }
        Options { more, period_ms: 1_000, ..Options::default() }
    };
    let agents = harness::cluster_with(members - 1, options);
    let builder = midge_agent::Agent::builder(name()).cluster(Options::default().cluster);
    let builder = builder.key_file(path("key")).bind("127.0.0.1:0").join([agents[0].addr()]);
    let embedded = builder.tag("door", DOORS[2]).start().expect("the agent starts");
    for agent in &agents {
        eventually("a node knows all tags, and the leader", || {
            let list = agent.get("/v1/members")?;
            let all = list["members"].as_array().ok_or("no members")?.iter();
            let tagged = all.filter(|it| it["tags"].as_object().is_some_and(|it| !it.is_empty()));
            let knows = tagged.count() == members && agent.get("/v1/leader")?["name"] == leader;
            knows.then_some(()).ok_or_else(|| list.to_string())
        });
    }
    eventually("the embedded node knows all tags, and the leader", || {
        let tagged = embedded.members().iter().filter(|member| !member.tags.is_empty()).count();
        let knows = tagged == members && embedded.leader().is_some();
        knows.then_some(()).ok_or_else(|| format!("{:?}", embedded.members()))
    });
    (agents, embedded)
}

fn time(work: impl FnOnce()) -> Duration {
    let start = Instant::now();
    work();
    start.elapsed()
}

fn median(mut once: impl FnMut() -> Duration) -> Duration {
    let (start, mut times) = (Instant::now(), Vec::new());
    while times.len() < FEWEST || (times.len() < MOST && start.elapsed() < TURN) {
        times.push(once());
    }
    times.sort_unstable();
    times[times.len() / 2]
}

/// With about three digits.
fn milliseconds(time: Duration) -> String {
    let ms = time.as_secs_f64() * 1e3;
    let decimals = (2.0 - ms.log10().floor()).clamp(0.0, 6.0) as usize;
    format!("{ms:.decimals$}")
}

fn random(below: usize) -> usize {
    RandomState::new().hash_one(()) as usize % below
}

fn text(bytes: usize) -> String {
    const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyz0123456789";
    (0..bytes).map(|_| char::from(LETTERS[random(LETTERS.len())])).collect()
}

/// A name that no other has. Many names share their beginning, as real ones do.
fn name() -> String {
    const STEMS: [&str; 5] = ["", "db-", "shard-", "backup-eu-west-1-", "tenant-reports-nightly-"];
    format!("{}{}", STEMS[random(STEMS.len())], text(8 + random(8)))
}
