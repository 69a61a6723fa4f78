//! Starts real agents on loopback, each with a directory of its own. Dropping an [`Agent`] kills its process.

pub(crate) mod crowd;
mod files;
mod processes;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

pub(crate) use self::files::*;
pub(crate) use self::processes::*;

/// A short protocol period in ms, so that agents notice failures quickly.
pub(crate) const PERIOD_MS: u32 = 200;

/// The time limit for everything that normally takes a few seconds at most. It can be long, because
/// only a failing test reaches it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// Runs a client command that has to succeed, and returns what it prints.
pub(crate) fn run(agent: &Agent, arguments: &[&str]) -> String {
    let output = agent.client(arguments);
    assert!(output.status.success(), "{arguments:?}: {}\n{}", stderr(&output), agent.log());
    stdout(&output)
}

/// Repeats `ask` until it succeeds. Panics with its last error after [`DEADLINE`]. The pauses grow with the time that has
/// passed, so that many waiting tests leave the processors to their agents.
pub(crate) fn eventually<T>(what: &str, mut ask: impl FnMut() -> Result<T, String>) -> T {
    let (shortest, longest) = (Duration::from_millis(10), Duration::from_millis(80));
    let start = Instant::now();
    loop {
        match ask() {
            Ok(answer) => return answer,
            Err(error) if start.elapsed() > DEADLINE => panic!("{what}: {error}"),
            Err(_) => thread::sleep((start.elapsed() / 4).clamp(shortest, longest)),
        }
    }
}

/// How to start an agent.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) program: PathBuf,
    pub(crate) bind: String,
    pub(crate) cluster: String,
    pub(crate) join: Vec<String>,
    pub(crate) period_ms: u32,
    /// The path of the API socket; `None` = in the agent's own directory.
    pub(crate) api: Option<PathBuf>,
    /// More arguments of the command line.
    pub(crate) more: Vec<String>,
    pub(crate) environment: Vec<(&'static str, String)>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            program: binary(),
            bind: "127.0.0.1:0".into(),
            cluster: "test".into(),
            join: Vec::new(),
            period_ms: PERIOD_MS,
            api: None,
            more: Vec::new(),
            environment: Vec::new(),
        }
    }
}

/// A member as an agent reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Row {
    pub(crate) addr: String,
    pub(crate) name: String,
    pub(crate) state: String,
    pub(crate) epoch: u64,
    pub(crate) refutation: u64,
}

/// A running agent.
pub(crate) struct Agent {
    program: PathBuf,
    child: Running,
    directory: Directory,
    api: PathBuf,
    addr: String,
}

impl Agent {
    /// Starts an agent without waiting for its API.
    fn spawn(options: &Options) -> Self {
        let directory = Directory::new();
        let api = options.api.clone().unwrap_or_else(|| directory.path("api"));
        let log = File::create(directory.path("log")).expect("a log file");
        let period = options.period_ms.to_string();
        let arguments = ["agent", "--bind", &options.bind, "--period", &period];
        let mut command = command_of(&options.program, &arguments);
        command.arg("--cluster").arg(&options.cluster);
        command.arg("--api").arg(&api);
        if !options.join.is_empty() {
            command.arg("--join").arg(options.join.join(","));
        }
        command.envs(options.environment.iter().map(|(name, value)| (name, value)));
        command.args(&options.more).stdout(Stdio::null()).stderr(log);
        let child = Running::start(&mut command);
        Self { program: options.program.clone(), child, directory, api, addr: String::new() }
    }

    /// Waits until the agent answers requests to its API.
    fn wait_for_api(mut self) -> Self {
        let status = eventually("the agent starts", || {
            if let Ok(Some(status)) = self.child.try_wait() {
                panic!("the agent ended with {status}: {}", self.log());
            }
            self.get("/v1/status")
        });
        self.addr = status["addr"].as_str().expect("an address").into();
        self
    }

    pub(crate) fn start(options: &Options) -> Self {
        Self::spawn(options).wait_for_api()
    }

    /// Starts several agents at the same time.
    pub(crate) fn start_all(options: &[Options]) -> Vec<Self> {
        let spawned: Vec<_> = options.iter().map(Self::spawn).collect();
        spawned.into_iter().map(Self::wait_for_api).collect()
    }

    /// The advertised address.
    pub(crate) fn addr(&self) -> &str {
        &self.addr
    }

    pub(crate) fn port(&self) -> u16 {
        self.addr.rsplit(':').next().and_then(|p| p.parse().ok()).expect("a port")
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn api(&self) -> &Path {
        &self.api
    }

    /// Runs a client command against this agent, with the agent's binary.
    pub(crate) fn client(&self, arguments: &[&str]) -> Output {
        let mut all = arguments.to_vec();
        all.extend(["--api", self.api.to_str().expect("UTF-8")]);
        short_command_of(&self.program, &all).output().expect("the binary runs")
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.directory.path("log")).unwrap_or_default()
    }

    /// Waits for a line in the log that contains all of these pieces.
    pub(crate) fn wait_for_log(&self, pieces: &[&str]) -> String {
        eventually(&format!("{} logs {pieces:?}", self.addr), || {
            let log = self.log();
            let mut lines = log.lines();
            let found = lines.find(|line| pieces.iter().all(|piece| line.contains(piece)));
            found.map(String::from).ok_or(log)
        })
    }

    /// Waits until a rolling restart may go on.
    pub(crate) fn wait_until_ready(&self) {
        eventually("the agent is ready", || match request(&self.api, "GET", "/readyz")? {
            (200, _) => Ok(()),
            (_, why) => Err(why),
        });
    }

    /// Waits until the agent is not ready, and names this cause.
    pub(crate) fn wait_until_unready(&self, cause: &str) {
        eventually("the agent says why it is not ready", || {
            let (code, why) = request(&self.api, "GET", "/readyz")?;
            if code == 503 && why.contains(cause) { Ok(()) } else { Err(why) }
        });
        assert_eq!(self.client(&["status", "--check"]).status.code(), Some(3));
    }

    /// Sends a GET request, and returns the JSON of the answer.
    pub(crate) fn get(&self, path: &str) -> Result<Value, String> {
        let (status, body) = request(&self.api, "GET", path)?;
        if status != 200 {
            return Err(format!("{status}: {body}"));
        }
        serde_json::from_str(&body).map_err(|error| format!("{error}: {body}"))
    }

    /// Sends a POST request, and returns the status and the body.
    pub(crate) fn post(&self, path: &str) -> Result<(u16, String), String> {
        request(&self.api, "POST", path)
    }

    /// The agent's member table, sorted by address.
    pub(crate) fn members(&self) -> Result<Vec<Row>, String> {
        let answer = self.get("/v1/members")?;
        let members = answer["members"].as_array().ok_or("no members in the answer")?;
        let text = |value: &Value| value.as_str().unwrap_or("?").to_string();
        let mut rows: Vec<Row> = members
            .iter()
            .map(|m| Row {
                addr: text(&m["addr"]),
                name: text(&m["name"]),
                state: text(&m["state"]),
                epoch: m["epoch"].as_u64().unwrap_or(u64::MAX),
                refutation: m["refutation"].as_u64().unwrap_or(u64::MAX),
            })
            .collect();
        rows.sort_by(|a, b| a.addr.cmp(&b.addr));
        Ok(rows)
    }

    /// The agent's row of one member.
    pub(crate) fn member(&self, addr: &str) -> Result<Row, String> {
        let row = self.members()?.into_iter().find(|row| row.addr == addr);
        row.ok_or_else(|| format!("{} has no row {addr}", self.addr))
    }

    /// Waits until the agent lists this member in this state.
    pub(crate) fn wait_for_state(&self, addr: &str, state: &str) -> Row {
        eventually(&format!("{} sees {addr} as {state}", self.addr), || {
            let row = self.member(addr)?;
            if row.state == state { Ok(row) } else { Err(format!("{row:?}\n{}", self.log())) }
        })
    }

    /// Waits until the agent's own clock shows this uptime. Tests use this to show that something does not happen.
    pub(crate) fn wait_for_uptime(&self, ms: u64) {
        eventually(&format!("{} has run for {ms} ms", self.addr), || {
            let uptime_ms = self.uptime_ms()?;
            if uptime_ms > ms { Ok(()) } else { Err(format!("{uptime_ms} ms")) }
        });
    }

    pub(crate) fn uptime_ms(&self) -> Result<u64, String> {
        Ok(self.get("/v1/status")?["uptime_ms"].as_u64().expect("a number"))
    }

    /// Asks for a dump of the state, and returns it from the log.
    pub(crate) fn dump(&self) -> String {
        const FIRST: &str = "dump addr=";
        const LAST: &str = "dump end";
        let count = |log: &str| log.lines().filter(|line| line.contains(LAST)).count();
        let before = count(&self.log());
        self.signal(Signal::SIGUSR1);
        eventually("the dump is written", || {
            let log = self.log();
            if count(&log) == before {
                return Err(log);
            }
            Ok(log[log.rfind(FIRST).ok_or("no dump")?..].to_string())
        })
    }

    /// The number of datagrams that the agent has rejected for this reason.
    pub(crate) fn rejected(&self, reason: &str) -> u64 {
        let line = format!("dump reject={reason} count=");
        let dump = self.dump();
        let count = dump.lines().find_map(|l| l.split_once(&line)?.1.parse().ok());
        count.unwrap_or(0)
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let pid = Pid::from_raw(i32::try_from(self.child.id()).expect("a process id"));
        kill(pid, signal).expect("the agent's process exists");
    }

    /// Waits until the agent has ended by itself.
    pub(crate) fn wait_for_end(&mut self) -> ExitStatus {
        let child = &mut self.child;
        eventually("the agent ends", || match child.try_wait() {
            Ok(Some(status)) => Ok(status),
            other => Err(format!("{other:?}")),
        })
    }

    /// `kill -9`.
    pub(crate) fn crash(&mut self) {
        self.child.kill().expect("the process runs");
        self.child.wait().expect("it has ended");
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("log of {}:\n{}", self.addr, self.log());
        }
    }
}

/// Tells CI that the test `what` was skipped, because this machine cannot run it. CI fails if `.ci/skips`, the list of
/// tests that may be skipped, does not contain `what`.
pub(crate) fn skip(what: &str) {
    if let Some(list) = std::env::var_os("CI_SKIPPED") {
        let mut list = OpenOptions::new().append(true).open(list).expect("the list");
        writeln!(list, "{what}").expect("the list can be written");
    }
}

/// Starts a cluster. The first agent is the seed of the others.
pub(crate) fn cluster(nodes: usize) -> Vec<Agent> {
    cluster_with(nodes, |_| Options::default())
}

/// Starts a cluster with these options. The first agent is the seed of the others.
pub(crate) fn cluster_with(nodes: usize, options: impl Fn(usize) -> Options) -> Vec<Agent> {
    let mut agents = vec![Agent::start(&options(0))];
    let seed = agents[0].addr().to_string();
    let others: Vec<_> =
        (1..nodes).map(|i| Options { join: vec![seed.clone()], ..options(i) }).collect();
    agents.extend(Agent::start_all(&others));
    wait_for_one_view(&agents.iter().collect::<Vec<_>>());
    agents
}

/// Waits until every agent lists exactly these agents as live members.
pub(crate) fn wait_for_one_view(agents: &[&Agent]) {
    let mut expected: Vec<_> = agents.iter().map(|a| a.addr().to_string()).collect();
    expected.sort();
    eventually("all agents list the same members", || {
        agents.iter().try_for_each(|agent| check_members(agent, &expected))
    });
}

/// Checks that an agent's list of live members has these addresses, in this order.
pub(crate) fn check_members(agent: &Agent, expected: &[String]) -> Result<(), String> {
    let rows = agent.members()?;
    let live = rows.iter().filter(|row| row.state == "alive" || row.state == "suspect");
    let live: Vec<_> = live.map(|row| row.addr.clone()).collect();
    if live != expected {
        return Err(format!("{} sees {live:?}, not {expected:?}", agent.addr()));
    }
    Ok(())
}

/// Waits until an agent has exactly these seeds.
pub(crate) fn wait_for_seeds(agent: &Agent, seeds: &[&Agent]) {
    let mut expected: Vec<_> = seeds.iter().map(|seed| seed.addr().to_string()).collect();
    expected.sort();
    eventually("the agent has the expected seeds", || {
        let status = agent.get("/v1/status")?;
        let seeds = status["seeds"].as_array().ok_or("no seeds")?;
        let mut seeds: Vec<_> = seeds.iter().map(|s| s.as_str().unwrap().to_string()).collect();
        seeds.sort();
        if seeds == expected { Ok(()) } else { Err(format!("{seeds:?}\n{}", agent.log())) }
    });
}

/// Waits until every agent knows the name of every other one. An agent can list a member before the name
/// of that member arrives.
pub(crate) fn wait_for_names(agents: &[Agent]) {
    eventually("all agents know all names", || {
        for agent in agents {
            if let Some(row) = agent.members()?.iter().find(|row| row.name.is_empty()) {
                return Err(format!("{} does not know the name of {row:?}", agent.addr()));
            }
        }
        Ok(())
    });
}

/// Sends one request over a Unix socket. Returns the status and the body.
pub(crate) fn request(api: &Path, method: &str, path: &str) -> Result<(u16, String), String> {
    let exchange = || {
        let mut stream = UnixStream::connect(api)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        // An HTTP/1.0 answer has no chunks, so all text after its head is the body.
        // A word after `#` in `path` is sent as a header, and makes the agent's clock jump ahead (see `clocks.c`). The
        // request is sent in one piece: if the rest arrived after the jump, it would seem to have taken too long.
        let (path, word) = path.split_at(path.find('#').unwrap_or(path.len()));
        let headers = format!("Accept: application/json\r\nClocks: {word}\r\n");
        let request = format!("{method} {path} HTTP/1.0\r\n{headers}\r\n");
        stream.write_all(request.as_bytes())?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(answer)
    };
    let answer = exchange().map_err(|error: io::Error| error.to_string())?;
    let (head, body) = answer.split_once("\r\n\r\n").ok_or("no head in the answer")?;
    let status = head.split(' ').nth(1).and_then(|s| s.parse().ok()).ok_or("no status")?;
    Ok((status, body.into()))
}
