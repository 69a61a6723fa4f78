//! Starts and queries the agents that the benchmarks compare: midge, foca, serf and etcd.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::claims::claims;
use crate::clocks::boot_us;
use crate::network::Host;
use crate::usage::{self, Memory, Usage};
use crate::{etcd, last_lines, serf};

/// The key of midge and serf. Their network exists only for one run.
const KEY: &str = "AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";

/// The live members that an agent knows, including itself: their addresses, sorted.
pub type View = Vec<Ipv4Addr>;

/// The kinds of agents, with the paths of their programs.
#[derive(Clone)]
pub enum Kind {
    /// `midge agent`.
    Midge(PathBuf),
    /// foca's example, `foca_insecure_udp_agent`.
    Foca(PathBuf),
    /// `serf agent`.
    Serf(PathBuf),
    /// `etcd`. Each member needs the argument `--initial-cluster`, which lists all members.
    Etcd(PathBuf),
}

impl Kind {
    /// The name of the program.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Midge(_) => "midge",
            Self::Foca(_) => "foca",
            Self::Serf(_) => "serf",
            Self::Etcd(_) => "etcd",
        }
    }

    /// The path of the program.
    pub fn program(&self) -> &Path {
        let (Self::Midge(program)
        | Self::Foca(program)
        | Self::Serf(program)
        | Self::Etcd(program)) = self;
        program
    }

    /// Returns the command that starts an agent. Its settings are the program's defaults, except that foca, serf and
    /// etcd log only warnings or errors, and that midge and serf encrypt. The field [`Agent::base`] explains `base`.
    fn command(&self, own: Ipv4Addr, seed: Option<Ipv4Addr>, base: &Path) -> Command {
        let mut command = Command::new(self.program());
        command.env_clear();
        match self {
            Self::Midge(_) => {
                command.env("MIDGE_KEY", KEY);
                command.arg("agent").args(["--name", &format!("node{}", own.octets()[3])]);
                command.args(["--bind", &own.to_string()]).arg("--api").arg(base);
                command.args(seed.iter().flat_map(|seed| ["--join".into(), seed.to_string()]));
            }
            Self::Foca(_) => {
                command.env("RUST_LOG", "warn").arg(format!("{own}:7000"));
                command.arg("--filename").arg(base);
                command.args(
                    seed.iter().flat_map(|seed| ["--announce".into(), format!("{seed}:7000")]),
                );
            }
            Self::Serf(_) => {
                command.args(["agent", "-log-level=warn", &format!("-node={own}")]);
                command.arg(format!("-encrypt={KEY}"));
                command.arg(format!("-bind={own}")).arg(format!("-rpc-addr={own}:{}", serf::PORT));
                command.args(seed.iter().map(|seed| format!("-retry-join={seed}")));
            }
            Self::Etcd(_) => {
                command.args(etcd::arguments(own)).arg("--data-dir").arg(base);
            }
        }
        command
    }
}

/// An agent on a host. It is killed when dropped.
pub struct Agent {
    kind: Kind,
    address: Ipv4Addr,
    /// The path of midge's socket, of the file in which foca lists the members, or of etcd's data directory. serf does
    /// not use it.
    base: PathBuf,
    serf: Option<serf::Client>,
    log: PathBuf,
    child: Child,
}

impl Agent {
    /// Starts an agent on the host `node`. `more` are further arguments for the program. The agent joins through
    /// `seed`, unless that is its own address. Its log is appended to the file `ADDRESS.log` in `directory`.
    pub fn start(
        kind: &Kind,
        node: &Host,
        seed: Ipv4Addr,
        directory: &Path,
        more: &[String],
    ) -> io::Result<Self> {
        let address = node.address();
        let base = directory.join(address.to_string());
        // An earlier agent of foca may have left its list of members here.
        let _ = fs::remove_file(&base);
        let path = directory.join(format!("{address}.log"));
        let log = File::options().create(true).append(true).open(&path)?;
        let mut command = kind.command(address, (seed != address).then_some(seed), &base);
        if more.iter().any(|argument| argument == "--seal=off") {
            command.env_remove("MIDGE_KEY");
        }
        command.args(more).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = node.spawn(&mut command).map_err(|error| {
            io::Error::other(format!("{}: {error}", command.get_program().display()))
        })?;
        Ok(Self { kind: kind.clone(), address, base, serf: None, log: path, child })
    }

    /// The address of the host.
    pub fn address(&self) -> Ipv4Addr {
        self.address
    }

    /// The kind of the agent.
    pub fn kind(&self) -> &Kind {
        &self.kind
    }

    /// The path of midge's socket.
    pub fn socket(&self) -> &Path {
        &self.base
    }

    /// The process id.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns the live members that the agent knows. The list is empty if the agent does not answer, and always for
    /// etcd.
    pub fn view(&mut self) -> View {
        let mut view = match self.kind {
            Kind::Midge(_) => self.get("/v1/members?quiet=1").map(|text| addresses(&text)),
            Kind::Foca(_) => self.read_foca(),
            Kind::Serf(_) => self.ask_serf(),
            Kind::Etcd(_) => Err(io::Error::other("etcd has no such list")),
        }
        .unwrap_or_default();
        view.sort_unstable();
        view
    }

    /// Whether the agent considers itself the leader. For midge, this is read from the log, so the agent must run with
    /// `--log=debug`.
    pub fn leads(&self) -> bool {
        match self.kind {
            Kind::Midge(_) => {
                let claims = claims(&[last_lines(&self.log)]);
                claims.last().is_some_and(|claim| claim.until_us > boot_us())
            }
            Kind::Etcd(_) => etcd::leads(self.address).unwrap_or(false),
            Kind::Foca(_) | Kind::Serf(_) => false,
        }
    }

    /// Sends a request to the socket of midge. Returns the body of the answer.
    pub fn get(&self, path: &str) -> io::Result<String> {
        get(&self.base, path)
    }

    /// Reads the members from foca's file, which exists as soon as foca has met another member. The file does not list
    /// the agent itself, so this function adds the agent's address. The result is empty until foca has opened its UDP
    /// socket, because foca cannot receive datagrams before that.
    fn read_foca(&self) -> io::Result<View> {
        let sockets = fs::read_to_string(format!("/proc/{}/net/udp", self.child.id()))?;
        if sockets.lines().nth(1).is_none() {
            return Ok(View::new());
        }
        let others = fs::read_to_string(&self.base).unwrap_or_default();
        Ok(addresses(&others).into_iter().chain([self.address]).collect())
    }

    fn ask_serf(&mut self) -> io::Result<View> {
        if self.serf.is_none() {
            self.serf = Some(serf::Client::connect(self.address)?);
        }
        let answer = self.serf.as_mut().expect("it was just set").live_members();
        if answer.is_err() {
            self.serf = None;
        }
        answer
    }

    /// Closes the connection to serf, if there is one. The packets of an open connection would count as traffic of the
    /// agent.
    pub fn close_connections(&mut self) {
        self.serf = None;
    }

    /// The traffic and processor time so far.
    pub fn usage(&self) -> io::Result<Usage> {
        Usage::of(self.child.id())
    }

    /// The memory of the process.
    pub fn memory(&self) -> io::Result<Memory> {
        Memory::of(self.child.id())
    }

    /// The number of datagrams that the host has dropped because the socket of the agent was full.
    pub fn dropped_datagrams(&self) -> io::Result<u64> {
        usage::dropped_datagrams(self.child.id())
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        let _ = kill(Pid::from_raw(self.child.id() as i32), signal);
    }

    /// The exit status, if the process has ended; -1 if a signal has ended it.
    pub fn ended(&mut self) -> Option<i32> {
        let status = self.child.try_wait().ok()??;
        Some(status.code().unwrap_or(-1))
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Sends a request to the agent with this socket. Returns the body of the answer.
pub fn get(socket: &Path, path: &str) -> io::Result<String> {
    let mut stream = UnixStream::connect(socket)?;
    // Only a paused agent needs longer.
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n")?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    match answer.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
        _ => Err(io::Error::other(format!("{path}: {}", answer.lines().next().unwrap_or("")))),
    }
}

/// Returns the IPv4 addresses in a text. Each line of the text is an address with its port.
fn addresses(text: &str) -> View {
    let addresses = text.lines().filter_map(|line| line.parse().ok());
    let ipv4 = |address| match address {
        SocketAddr::V4(address) => Some(*address.ip()),
        SocketAddr::V6(_) => None,
    };
    addresses.filter_map(ipv4).collect()
}
