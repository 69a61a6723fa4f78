//! Starts real agents on loopback, each with a directory of its own. Dropping an [`Agent`] kills its process.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::ops::{Deref, DerefMut};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{SigHandler, Signal, kill, signal};
use nix::unistd::Pid;
use serde_json::Value;

/// A short protocol period in ms, so that agents notice failures quickly.
pub(crate) const PERIOD_MS: u32 = 200;

/// The time limit for everything that normally takes a few seconds at most. It can be long, because
/// only a failing test reaches it.
pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// The binary under test.
pub(crate) fn binary() -> PathBuf {
    let given = std::env::var_os("MIDGE_BIN").map(PathBuf::from);
    given.unwrap_or_else(|| env!("CARGO_BIN_EXE_midge").into())
}

/// The agent of the last release. The first call builds it.
pub(crate) fn released() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(|| {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let target = Path::new(env!("CARGO_BIN_EXE_midge")).ancestors().nth(2);
        let mut build = Command::new(root.join(".ci/released"));
        build.env("CARGO_TARGET_DIR", target.expect("a target directory"));
        let output = build.output().expect("the script runs");
        assert!(output.status.success(), "{}", stderr(&output));
        stdout(&output).trim().into()
    })
}

/// Runs a command of `midge` to its end, without the `MIDGE_` variables of this process.
pub(crate) fn midge(arguments: &[&str]) -> Output {
    command(arguments).output().expect("the binary runs")
}

/// Prepares a command of `midge`.
pub(crate) fn command(arguments: &[&str]) -> Command {
    command_of(&binary(), arguments)
}

/// Prepares `midge lead` or `midge lock` so that signals end it. A process inherits ignored signals, and the test
/// program may ignore some, for example under nohup(1).
pub(crate) fn command_with_default_signals(arguments: &[&str]) -> Command {
    let mut command = command(arguments);
    // SAFETY: between fork and exec this only makes system calls, and installs no handler.
    unsafe { command.pre_exec(reset_signals) };
    command
}

/// Prepares a command of `midge` for another user, which needs root. That user may not reach the build directory, so it
/// runs a copy in `directory`.
pub(crate) fn command_of_other_user(directory: &Directory, arguments: &[&str]) -> Command {
    let copy = directory.path("midge");
    // If this process wrote the copy, the child of another test could inherit it open. Then it could not be executed.
    assert!(Command::new("install").arg(binary()).arg(&copy).status().unwrap().success());
    let mut command = command_of(&copy, arguments);
    command.uid(54_321).gid(54_321);
    command
}

/// Gives the signals that tests send their default effect.
pub(crate) fn reset_signals() -> io::Result<()> {
    use Signal::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
    for name in [SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH] {
        // SAFETY: no handler is installed.
        unsafe { signal(name, SigHandler::SigDfl) }?;
    }
    Ok(())
}

/// Prepares a command without the `MIDGE_` variables of this process, from which midge would take options. `program` is
/// midge, or a program that may start midge.
pub(crate) fn without_variables(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("MIDGE_") {
            command.env_remove(name);
        }
    }
    command
}

/// Prepares a command of `program`, a build of midge. Unless the test gives other options, an agent listens on loopback
/// and asks a nameserver that does not exist. So it reaches no other machine, even if it accepts an option that it
/// should refuse.
pub(crate) fn command_of(program: &Path, arguments: &[&str]) -> Command {
    let mut command = short_command_of(program, arguments);
    // The kernel kills the process when the thread that started it ends. So no process stays behind if the test program
    // is killed.
    // SAFETY: between fork and exec this makes one system call, and neither allocates nor locks.
    unsafe { command.pre_exec(|| Ok(set_pdeathsig(Signal::SIGKILL)?)) };
    command
}

/// Like [`command_of`], for a command that ends by itself. It starts much faster, because the kernel need not copy the
/// memory of the test program.
fn short_command_of(program: &Path, arguments: &[&str]) -> Command {
    let mut command = without_variables(program);
    command.args(arguments).stdin(Stdio::null());
    command.env("MIDGE_BIND", "127.0.0.1:0").env("MIDGE_DNS", "127.0.0.1:9");
    // If this variable says that stderr is the journal of systemd, an agent writes its lines in another form.
    command.env_remove("JOURNAL_STREAM");
    // Each process has its own process group. A shared group can become orphaned when one of its processes ends. The
    // kernel would then continue those that a test has paused.
    command.process_group(0);
    command
}

/// Makes an executable file with this content. Linux executes no file that a process has open for writing. If this
/// process wrote the file, a child that another test starts could inherit the open file. So a shell writes it.
pub(crate) fn write_program(path: &Path, content: impl AsRef<[u8]>) {
    let mut command = Command::new("sh");
    command.args(["-c", "cat >\"$0\" && chmod 755 \"$0\""]).arg(path).stdin(Stdio::piped());
    let mut writer = command.spawn().expect("a shell");
    let mut input = writer.stdin.take().expect("its input");
    input.write_all(content.as_ref()).expect("the shell reads");
    drop(input);
    assert!(writer.wait().is_ok_and(|status| status.success()), "{}", path.display());
}

/// A process that is killed when dropped, if it has not ended by then.
pub(crate) struct Running(Child);

impl Running {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().expect("the binary starts"))
    }
}

impl Deref for Running {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Running {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // SIGKILL also ends a process that SIGSTOP has paused.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Lets a process open only file descriptors below `count`. Those that are open already stay open.
pub(crate) fn limit_descriptors(pid: Pid, count: u64) {
    let limit = libc::rlimit { rlim_cur: count, rlim_max: 1_024 };
    // SAFETY: the system reads `limit`. The null pointer means that it does not write the old limit.
    let set =
        unsafe { libc::prlimit(pid.as_raw(), libc::RLIMIT_NOFILE, &limit, std::ptr::null_mut()) };
    assert_eq!(set, 0, "{}", io::Error::last_os_error());
}

/// What `midge` wrote to stderr.
pub(crate) fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).expect("UTF-8")
}

/// What `midge` wrote to stdout.
pub(crate) fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).expect("UTF-8")
}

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

/// Repeats `attempt` until it takes less than `limit`. If midge has the fault that the test looks for, every attempt
/// takes longer. A slow machine only needs more attempts.
pub(crate) fn takes_less_than(limit: Duration, what: &str, mut attempt: impl FnMut() -> Duration) {
    eventually(what, || {
        let taken = attempt();
        if taken < limit { Ok(()) } else { Err(format!("it took {taken:?}")) }
    });
}

/// The process ids of the children of a process.
pub(crate) fn children(pid: impl std::fmt::Display) -> Vec<String> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"));
    text.expect("the process is there").split_whitespace().map(String::from).collect()
}

/// A new key, as a line of a key file.
pub(crate) fn new_key() -> String {
    let output = midge(&["keygen"]);
    assert!(output.status.success(), "{}", stderr(&output));
    stdout(&output)
}

/// Makes a key file that nobody else can read.
pub(crate) fn new_key_file(path: &Path) {
    add_key(path, &new_key());
}

/// Adds a line to a key file.
pub(crate) fn add_key(path: &Path, key: &str) {
    let mut options = OpenOptions::new();
    let mut file = options.create(true).append(true).mode(0o600).open(path).expect("a file");
    file.write_all(key.as_bytes()).expect("a disk with room");
}

/// Writes a file that a running agent or its command may read at any moment. `fs::write` first empties the file, and an
/// empty file can have a meaning of its own, such as a missing claim.
pub(crate) fn replace_file(path: impl AsRef<Path>, content: impl AsRef<[u8]>) {
    let draft = path.as_ref().with_extension("draft");
    fs::write(&draft, content).expect("a disk with room");
    fs::rename(draft, path).expect("the draft exists");
}

/// A directory that is removed when dropped.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Self {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let path = std::env::temp_dir().join(format!("midge-{}-{number}", std::process::id()));
        // A test run that was killed may have left a directory with this name.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir(&path).expect("a new directory");
        Self(path)
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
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
        // The request is sent in one piece. In some tests, a word in `path` makes the agent's clock jump ahead (see
        // `clocks.c`). If the rest of the request arrived after the jump, the agent would close the connection, because
        // the request would seem to have taken too long.
        let request = format!("{method} {path} HTTP/1.0\r\nAccept: application/json\r\n\r\n");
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
