//! Measures the memory of a running agent and of a running `midge-mini`, on the loopback interface.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::{Result, stack};

/// The time limit for each step. A step takes this long only if something is broken.
const DEADLINE: Duration = Duration::from_secs(60);

/// Within this time, a node does each of its periodic tasks at least once.
const PERIODIC_WORK: Duration = Duration::from_secs(5);

/// A variable of the environment, with its value.
type Variable = (&'static str, &'static str);
const SEALED: Variable = ("MIDGE_KEY", "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=");
const UNSEALED: Variable = ("MIDGE_SEAL", "off");

/// The resident memory of an idle one of three sealed voters, the part of it that comes from no file, and all
/// that it has mapped for variables, in bytes.
pub(crate) fn memory_of_voter(program: &str) -> Result<[u64; 3]> {
    let folder = Folder::new()?;
    // No other run has these addresses.
    let [_, _, high, low] = std::process::id().to_be_bytes();
    let addresses = [1, 2, 3].map(|node| format!("127.{high}.{low}.{node}:16434"));
    let start = |address: &String| {
        let mut command = Command::new(program);
        command.args(["agent", "--name", address.trim_end_matches(":16434"), "--bind", address]);
        command.args(["--bootstrap-members", &addresses.join(","), "--state-dir"]);
        command.arg(folder.0.join(format!("{address}.state")));
        Agent::run(command, &folder, address, SEALED)
    };
    let voters = addresses.iter().map(start).collect::<Result<Vec<_>>>()?;
    until("three voters are ready", || voters.iter().all(|voter| voter.get("/readyz").is_ok()))?;
    thread::sleep(PERIODIC_WORK);
    Ok([voters[0].memory("VmRSS:")?, voters[0].memory("RssAnon:")?, voters[0].memory("VmData:")?])
}

/// The most stack that an agent has used after many kinds of requests, a crash of another agent, and the leave of a
/// third one. With a key, only root could read its stack in `/proc`.
pub(crate) fn stack(program: &str) -> Result<u64> {
    let folder = Folder::new()?;
    let mut agents = vec![Agent::start(program, &folder, "a", None, UNSEALED)?];
    until("the first agent answers", || agents[0].live() == 1)?;
    let seed = agents[0].get("/v1/members?quiet=1")?.trim().to_string();
    for name in ["b", "c"] {
        agents.push(Agent::start(program, &folder, name, Some(&seed), UNSEALED)?);
    }
    until("three agents agree", || agents.iter().all(|agent| agent.live() == 3))?;
    agents[0].use_common_features()?;
    // Dropping an agent kills it, which is a crash for the others.
    agents.pop();
    agents[1].ask("POST", "/v1/leave")?;
    let first = &agents[0];
    let counts = |state: &str| first.listed(&format!("quiet=1&state={state}"));
    until("a crash and a leave are known", || counts("failed") == 1 && counts("left") == 1)?;
    first.use_common_features()?;
    stack::of_process(first.process.id())
}

/// The resident memory of a `midge-mini` that has joined an agent, in bytes.
pub(crate) fn resident_of_mini(program: &str, mini: &str) -> Result<u64> {
    let folder = Folder::new()?;
    let agent = Agent::start(program, &folder, "a", None, SEALED)?;
    until("the agent answers", || agent.live() == 1)?;
    let seed = agent.get("/v1/members?quiet=1")?.trim().to_string();
    let mut command = Command::new(mini);
    command.args(["--bind", "127.0.0.1:0", "--cluster", "size-report", "--period", "200"]);
    command.args(["--name", "mini", "--join", &seed]);
    let mini = Agent::run(command, &folder, "mini", SEALED)?;
    until("the mini joins", || agent.live() == 2)?;
    let listed = || {
        let mut text = String::new();
        let read = UnixStream::connect(&mini.api).and_then(|mut it| it.read_to_string(&mut text));
        read.map_or(0, |_| text.matches(" alive ").count())
    };
    until("the mini lists both nodes", || listed() == 2)?;
    thread::sleep(PERIODIC_WORK);
    mini.memory("VmRSS:")
}

/// Returns the size in the line `name` of `/proc/PID/status`, in bytes.
fn field(memory: &str, name: &str) -> Result<u64> {
    let line = memory.lines().find_map(|line| line.strip_prefix(name));
    let size = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse::<u64>().ok());
    size.map(|kib| kib * 1024).ok_or(format!("status without {name}"))
}

fn until(what: &str, mut is_true: impl FnMut() -> bool) -> Result<()> {
    let end = Instant::now() + DEADLINE;
    while !is_true() {
        if Instant::now() > end {
            return Err(format!("{what}: not within {} s", DEADLINE.as_secs()));
        }
        thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// A folder that is removed when dropped.
struct Folder(PathBuf);

impl Folder {
    fn new() -> Result<Self> {
        let path = std::env::temp_dir().join(format!("midge-size-{}", std::process::id()));
        fs::create_dir(&path).map_err(|e| format!("{}: {e}", path.display()))?;
        Ok(Self(path))
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// An agent that is killed when dropped.
struct Agent {
    process: Child,
    api: PathBuf,
    log: PathBuf,
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Agent {
    fn start(
        program: &str,
        folder: &Folder,
        name: &str,
        seed: Option<&str>,
        seal: Variable,
    ) -> Result<Self> {
        let mut command = Command::new(program);
        command.args(["agent", "--bind", "127.0.0.1:0", "--cluster", "size-report"]);
        command.args(["--period", "200", "--name", name]);
        seed.map(|seed| command.args(["--join", seed]));
        Self::run(command, folder, name, seal)
    }

    /// Starts a command. Its API socket is the file `name` in the folder.
    fn run(mut command: Command, folder: &Folder, name: &str, seal: Variable) -> Result<Self> {
        let (api, log) = (folder.0.join(name), folder.0.join(format!("{name}.log")));
        command
            .arg("--api")
            .arg(&api)
            .env_clear()
            .envs([seal])
            .stdin(Stdio::null())
            .stdout(Stdio::null());
        command.stderr(File::create(&log).map_err(|e| e.to_string())?);
        let program = command.get_program().display().to_string();
        let process = command.spawn().map_err(|e| format!("{program}: {e}"))?;
        Ok(Self { process, api, log })
    }

    fn memory(&self, name: &str) -> Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process.id()));
        field(&status.map_err(|e| format!("status: {e}"))?, name)
    }

    /// The number of live members that the agent lists; 0 if the agent does not answer.
    fn live(&self) -> usize {
        self.listed("quiet=1")
    }

    fn listed(&self, query: &str) -> usize {
        self.get(&format!("/v1/members?{query}")).map_or(0, |list| list.lines().count())
    }

    fn get(&self, path: &str) -> Result<String> {
        let answer = self.ask("GET", path)?;
        let body = answer.split_once("\r\n\r\n").map(|(_, body)| body.to_string());
        body.filter(|_| answer.contains(" 200 ")).ok_or(format!("{path}: {answer}"))
    }

    /// Sends one request. Returns the answer with its head.
    fn ask(&self, method: &str, path: &str) -> Result<String> {
        let mut answer = String::new();
        self.connect(method, path)
            .and_then(|mut stream| stream.read_to_string(&mut answer))
            .map_err(|e| format!("{method} {path}: {e}"))?;
        Ok(answer)
    }

    fn connect(&self, method: &str, path: &str) -> std::io::Result<UnixStream> {
        let mut stream = UnixStream::connect(&self.api)?;
        stream.set_read_timeout(Some(DEADLINE))?;
        write!(stream, "{method} {path} HTTP/1.0\r\n\r\n")?;
        Ok(stream)
    }

    /// Uses the most common endpoints and reads events. Then makes the agent reload its settings and dump its state.
    fn use_common_features(&self) -> Result<()> {
        for path in ["/v1/members", "/v1/status", "/v1/stats", "/metrics", "/healthz", "/readyz"] {
            self.get(path)?;
        }
        // On a machine without a bounded clock, the answer is an error.
        self.ask("GET", "/v1/clock")?;
        for path in [
            // Nobody listens at this port.
            "/v1/join?addr=127.0.0.1:1",
            "/v1/forget?node=nobody",
            "/v1/tags?set=turn=1",
            "/v1/tags?remove=turn",
            "/v1/log?level=debug",
            "/nonsense",
        ] {
            self.ask("POST", path)?;
        }
        let mut events = self.connect("GET", "/v1/events?since=0").map_err(|e| e.to_string())?;
        events.read_exact(&mut [0; 64]).map_err(|e| format!("/v1/events: {e}"))?;
        let dumps = || {
            let log = fs::read_to_string(&self.log).unwrap_or_default();
            log.lines().filter(|line| line.contains("dump end")).count()
        };
        let before = dumps();
        self.signal("HUP")?;
        self.signal("USR1")?;
        until("the state is dumped", || dumps() > before)
    }

    /// Uses the shell, because the standard library cannot send signals.
    fn signal(&self, name: &str) -> Result<()> {
        let kill = format!("kill -{name} {}", self.process.id());
        let status = Command::new("sh").args(["-c", &kill]).status();
        status.ok().filter(|status| status.success()).map(drop).ok_or(format!("{kill} failed"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_in_bytes() {
        let memory = "Name:\tmidge\nVmRSS:\t  296 kB\n";
        assert_eq!(field(memory, "VmRSS:"), Ok(296 * 1024));
        assert_eq!(field(memory, "RssAnon:"), Err("status without RssAnon:".into()));
    }

    #[test]
    fn a_program_that_does_not_start_is_an_error() {
        let error = stack("/nonexistent/midge").map(drop).unwrap_err();
        assert!(error.starts_with("/nonexistent/midge: "), "{error}");
    }
}
