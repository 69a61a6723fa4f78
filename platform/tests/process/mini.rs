//! `midge-mini` in a cluster of agents: it votes, leads, and keeps its vote.

mod networks;

use std::fs::{self, File};
use std::io::{self, Read};
use std::net::UdpSocket;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Output, Stdio};
use std::thread;
use std::time::Duration;

use midge::limits::MTU_BYTES;
use midge::wire::{Builder, Header, Rumour, header, kind};
use midge::{Address, Config, Incarnation, Node, State};
use midge_agent::clock::monotonic;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::claims::{claims, conflict};
use crate::electing::{Council, hosts, voter};
use crate::harness::{
    Agent, Directory, Options, PERIOD_MS, Running, command_of, eventually, midge, stderr, stdout,
};
use crate::late_network::in_network;
use crate::sealing::key_file;

pub(crate) fn program() -> &'static Path {
    static GIVEN: std::sync::LazyLock<Option<std::ffi::OsString>> =
        std::sync::LazyLock::new(|| std::env::var_os("MIDGE_MINI_BIN"));
    GIVEN.as_ref().map_or(Path::new(env!("CARGO_BIN_EXE_midge-mini")), Path::new)
}

/// Runs `midge-mini` to its end.
fn run(arguments: &[&str]) -> Output {
    command_of(program(), arguments).output().expect("the binary runs")
}

/// A `midge-mini` with a directory of its own. It uses the same directory when it starts again.
pub(crate) struct Mini {
    directory: Directory,
    options: Vec<String>,
    process: Option<Running>,
}

impl Mini {
    /// Starts a `midge-mini` that joins this council, with `more` options.
    pub(crate) fn start(council: &Council, more: &[&str]) -> Self {
        let join = council.agents.iter().map(|agent| agent.addr()).collect::<Vec<_>>().join(",");
        let addr = hosts(1).remove(0);
        let options = [&format!("--join={join}"), &format!("--bind={addr}"), "--name=mini"];
        Self::alone(&[&options, more].concat())
    }

    /// Starts a `midge-mini` with `more` options. It joins a cluster only if `--join` is among them. In the options,
    /// DIR stands for the directory of the `midge-mini`.
    fn alone(more: &[&str]) -> Self {
        let directory = Directory::new();
        let own = directory.path("").display().to_string();
        let period = format!("--period={PERIOD_MS}");
        let common = [
            &period,
            "--cluster=test",
            "--log=debug",
            "--state-dir=DIR/state",
            "--api=DIR/api",
            "--on-leader=sh -c 'echo $MIDGE_EVENT_KIND $(cat) >>DIR/told'",
        ];
        let has_key = more.iter().any(|option| option.starts_with("--key-file"));
        let seal = if has_key { &[][..] } else { &["--seal=off"] };
        let options = common
            .iter()
            .chain(seal)
            .chain(more)
            .map(|option| option.replace("DIR/", &own))
            .collect();
        let mut mini = Self { directory, options, process: None };
        mini.start_again();
        mini
    }

    /// Kills the process if there is one, and starts another one.
    fn start_again(&mut self) {
        self.process = None;
        let log = File::options().create(true).append(true).open(self.path("log")).expect("a log");
        let options: Vec<_> = self.options.iter().map(String::as_str).collect();
        let mut command = command_of(program(), &options);
        self.process = Some(Running::start(command.stdout(Stdio::null()).stderr(log)));
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    /// The arguments of the command that prints the status of this `midge-mini`.
    fn status_arguments(&self) -> [String; 2] {
        ["status".to_string(), format!("--api={}", self.path("api").display())]
    }

    /// Waits until `midge-mini status` prints all of these lines, and returns the whole text. `valid` is `yes` if the
    /// mini leads, and `unknown` if another node does.
    fn wait_for(&self, lines: &[&str]) -> String {
        eventually(&format!("the mini says {lines:?}"), || {
            let output = run(&self.status_arguments().each_ref().map(String::as_str));
            let text = stdout(&output);
            let has = |line: &&str| text.lines().any(|other| other == *line);
            if lines.iter().all(has) {
                return Ok(text);
            }
            Err(format!("{text}{}\n{}", stderr(&output), self.read("log")))
        })
    }

    pub(crate) fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().expect("it runs");
        kill(Pid::from_raw(process.id() as i32), signal).expect("it runs");
    }

    fn wait_for_end(&mut self) -> ExitStatus {
        let process = self.process.as_mut().expect("it runs");
        eventually("the mini ends", || match process.try_wait() {
            Ok(Some(status)) => Ok(status),
            other => Err(format!("{other:?}")),
        })
    }

    /// Ends the process with SIGTERM.
    fn stop(&mut self) {
        self.signal(Signal::SIGTERM);
        let status = self.wait_for_end();
        assert!(status.success(), "{status}: {}", self.read("log"));
    }
}

/// Starts two agents. The number of voters is always odd, so only the first agent votes until a third member can vote.
fn two_agents(more: &[&str]) -> Council {
    let options = [&["--state-dir=STATE"], more].concat();
    let mut council = Council::start(vec![voter(&[&options[..], &["--bootstrap"]].concat())]);
    let join = vec![council.agents[0].addr().to_string()];
    council.join(vec![Options { join, ..voter(&options) }]);
    council
}

/// The ids of the voters, if all three are live.
fn voters(council: &Council) -> Result<Vec<String>, String> {
    let answer = council.agents[0].get("/v1/voters")?;
    let voters = answer["voters"].as_array().ok_or("no voters")?;
    let live = voters.iter().filter(|voter| voter["there"] == true);
    let mut ids: Vec<_> = live.map(|voter| voter["id"].to_string()).collect();
    ids.sort();
    if ids.len() == 3 { Ok(ids) } else { Err(answer.to_string()) }
}

#[test]
fn mini_keeps_its_vote_after_a_restart_and_leads_when_the_agents_have_left() {
    let mut council = two_agents(&[]);
    let mut mini = Mini::start(&council, &[]);
    council.wait_for_voters(3);
    let leader = council.agents[council.leader_after(0).agent].addr().to_string();
    let rows = council.agents.iter().map(|agent| format!("member       {} alive", agent.addr()));
    let rows: Vec<_> = rows.collect();
    let text = mini.wait_for(&[&format!("leader       {leader}"), "valid        unknown"]);
    assert!(rows.iter().all(|row| text.contains(row)), "{text}");

    let before = eventually("three vote", || voters(&council));
    mini.start_again();
    mini.wait_for(&["valid        unknown"]);
    assert_eq!(eventually("three vote again", || voters(&council)), before);

    for agent in &mut council.agents {
        agent.signal(Signal::SIGINT);
        agent.wait_for_end();
    }
    mini.wait_for(&["name         mini", "valid        yes"]);
    mini.start_again();
    mini.wait_for(&["name         mini", "valid        yes"]);
    mini.stop();
    let told = mini.read("told");
    let last: Vec<_> = told.lines().rev().take(2).collect();
    assert!(last[0].starts_with("lost_leader leader - name - valid no token "), "{told}");
    assert!(last[1].starts_with("leader leader 127."), "{told}");
    assert!(last[1].contains(" name mini valid yes token "), "{told}");
    let logs = [council.agents[0].log(), council.agents[1].log(), mini.read("log")];
    let claims = claims(&logs);
    // Agent 2 is the mini: its log is at index 2.
    assert!(claims.iter().any(|claim| claim.agent == 2), "{claims:?}");
    assert_eq!(conflict(&claims), None, "{claims:#?}");
}

/// A founder waits for most of the seeds that the operator has listed, or of the remembered members if there are none.
#[test]
fn founding_mini_tells_remembered_members_from_listed_seeds() {
    let other = Agent::start(&voter(&[]));
    let start = |remembered: &[String], more: &[&str]| {
        let directory = Directory::new();
        let peers = format!("cluster test\n{}\n", remembered.join("\n"));
        fs::write(directory.path("peers"), peers).expect("a disk with room");
        let state = format!("--state-dir={}", directory.path("").display());
        let bind = format!("--bind={}", hosts(1)[0]);
        (Mini::alone(&[&["--bootstrap", &state, &bind], more].concat()), directory)
    };
    let (waiting, _directory) = start(&[vec![other.addr().into()], hosts(2)].concat(), &[]);
    other.wait_for_uptime(3_000);
    waiting.wait_for(&["valid        no"]);

    let other = Agent::start(&voter(&[]));
    let (founder, _directory) = start(&hosts(3), &[&format!("--join={}", other.addr())]);
    founder.wait_for(&["valid        yes"]);
}

#[test]
fn leading_mini_that_gets_sigterm_reports_lost_leader_to_its_program() {
    let bind = format!("--bind={}", hosts(1)[0]);
    // When the mini begins to lead, it runs this program, which then sleeps. So the program still runs when the mini
    // stops.
    let program = "--on-leader=sh -c 'echo $MIDGE_EVENT_KIND >>DIR/told; \
                   [ $MIDGE_EVENT_KIND = lost_leader ] || exec sleep 20'";
    let mut mini = Mini::alone(&[&bind, "--bootstrap", program]);
    eventually("the mini leads", || match mini.read("told") {
        told if told.lines().last() == Some("leader") => Ok(()),
        told => Err(told),
    });
    mini.stop();
    assert!(mini.read("told").ends_with("lost_leader\n"), "{}", mini.read("told"));
}

#[test]
fn mini_succeeds_although_the_reader_of_its_output_has_closed_the_pipe() {
    let mini = Mini::alone(&[&format!("--bind={}", hosts(1)[0])]);
    mini.wait_for(&["leader       -", "name         -", "token        -", "end"]);
    let status = mini.status_arguments();
    for arguments in [&status.each_ref().map(String::as_str)[..], &["--help"]] {
        let (reader, writer) = io::pipe().expect("a pipe");
        drop(reader);
        let output = command_of(program(), arguments).stdout(writer).output().expect("it runs");
        assert_eq!(output.status.code(), Some(0), "{arguments:?}: {}", stderr(&output));
    }
}

#[test]
fn lead_and_lock_say_that_a_mini_is_no_agent() {
    let mini = Mini::alone(&[&format!("--bind={}", hosts(1)[0])]);
    mini.wait_for(&["end"]);
    let [_, api] = mini.status_arguments();
    for command in [&["lead"][..], &["lock", "job"]] {
        let output = midge(&[command, &[&api, "--", "true"]].concat());
        assert_eq!(output.status.code(), Some(125), "{}", stderr(&output));
        assert!(stderr(&output).contains("no answer of a midge agent"), "{}", stderr(&output));
    }
}

/// The number of members that [`introduce_crowd`] invents. The cluster also has two real members: the mini, and the
/// node that announces the invented ones.
const CROWD: usize = 8_000;

/// Runs a node that joins the mini at the address `to`. The node sends rumours about invented members to the mini until
/// `is_done` returns `true`.
fn introduce_crowd(to: &str, is_done: impl Fn() -> bool) {
    let socket = UdpSocket::bind("127.0.0.2:6434").expect("a free port");
    socket.set_read_timeout(Some(Duration::from_millis(10))).expect("a socket");
    let own = Address::from(socket.local_addr().expect("it is bound"));
    let mut node = Box::new(Node::<2>::EMPTY);
    let config = Config { cluster: "test", epoch: 1_700_000_000_000, ..Config::new("b", own) };
    node.init(&config, [7; 32], 7, monotonic::now()).expect("a valid configuration");
    let to = to.parse::<std::net::SocketAddr>().expect("an address");
    node.join(monotonic::now(), to.into()).expect("a usable address");
    let mut buffer = [0; MTU_BYTES];
    let mut crowd = (0..CROWD).cycle();
    while !is_done() {
        node.handle_timeout(monotonic::now());
        while let Some(sent) = node.poll_transmit(monotonic::now(), &mut buffer) {
            // Datagrams to invented members are dropped.
            if sent.to == to.into() {
                socket.send_to(&buffer[..sent.len], to).expect("it is sent");
            }
        }
        if let Ok((len, from)) = socket.recv_from(&mut buffer) {
            let _ = node.handle_datagram(monotonic::now(), from.into(), &buffer[..len]);
        }
        if node.status().alive > 1 {
            let incarnation = node.status().own.incarnation;
            let mut builder = Builder::new(&mut buffer);
            assert!(Header { incarnation, ..Header::default() }.encode(&mut builder));
            assert!(builder.section(kind::RUMOURS, |builder| {
                crowd.by_ref().take(80).all(|at| {
                    let address = Address::v4([127, 8, (at >> 8) as u8, at as u8], 6434);
                    let incarnation = Incarnation { epoch: 1_700_000_000_000, refutation: 0 };
                    let (state, accuser) = (State::Alive, None);
                    Rumour { address, incarnation, state, accuser }.encode(builder)
                })
            }));
            header::write_checksum("test", &mut builder);
            socket.send_to(builder.bytes(), to).expect("it is sent");
        }
    }
}

/// The reader may be a pager such as `less`, which reads on only when its user scrolls.
#[test]
fn status_of_the_mini_is_complete_although_its_reader_pauses() {
    // The test has a network of its own. Otherwise, nodes of other tests could be at the addresses of invented members.
    in_network("", || {
        let mini = Mini::alone(&["--bind=127.0.0.1", "--period=1000", "--log=error"]);
        let members = |text: &str| text.matches("\nmember ").count();
        let status = mini.status_arguments();
        let status = status.each_ref().map(String::as_str);
        introduce_crowd("127.0.0.1:6434", || members(&stdout(&run(&status))) == CROWD + 2);
        let (mut reader, writer) = io::pipe().expect("a pipe");
        let mut asking = Running::start(command_of(program(), &status).stdout(writer));
        thread::sleep(Duration::from_secs(2));
        let mut text = String::new();
        reader.read_to_string(&mut text).expect("UTF-8");
        assert_eq!(members(&text), CROWD + 2);
        assert!(text.ends_with(" -\nend\n"), "the last member has no name");
        assert!(asking.wait().expect("a child").success());
    });
}

/// The agents cannot ask a mini for its keys. Every mini has the tag `locks=no`.
#[test]
fn sealed_mini_votes_and_a_key_change_has_to_exclude_it() {
    let directory = Directory::new();
    let key = key_file(&directory, "key");
    let council = two_agents(&[&key, "--seal=require"]);
    let _mini = Mini::start(&council, &[&key, "--tag=, zone=a,,"]);
    council.wait_for_voters(3);
    let agent = &council.agents[0];
    assert_eq!(agent.get("/v1/members?tag=zone=a").unwrap()["members"][0]["name"], "mini");
    let list = stdout(&agent.client(&["key", "list", "--json"]));
    let row = list.lines().find(|row| row.contains("\"require\"")).expect(&list);
    let row: serde_json::Value = serde_json::from_str(row).expect("JSON");
    let change = ["key", "use", row["keys"][0].as_str().expect("a key")];
    let refused = agent.client(&change);
    assert_eq!(refused.status.code(), Some(1), "{}", stdout(&refused));
    assert!(stderr(&refused).contains("--without locks=no"), "{}", stderr(&refused));
    let changed = agent.client(&[&change[..], &["--without=locks=no"]].concat());
    assert!(stdout(&changed).contains(" seals on 2 members\n"), "{}", stderr(&changed));
}

#[test]
fn mini_explains_each_error_and_prints_its_version_and_a_short_help() {
    let directory = Directory::new();
    let missing = directory.path("api").display().to_string();
    for (arguments, status, why) in [
        (&["--join=web-1"][..], 2, "--join: `web-1` is no IP address"),
        (&["--join"], 2, "--join: `` is no value"),
        (&["--join=10.0.0.1", "--tag"], 2, "--tag: `` is no value"),
        (&["--name="], 2, "--name: `` is no value"),
        (&["--http=1"], 2, "--http: midge-mini has no such option"),
        (&["--verbose"], 2, "--verbose: midge-mini has no such option"),
        (&["members"], 2, "members: midge-mini has no such option"),
        (&["--cluster=a b"], 2, "--cluster: `a b` is no name of a cluster"),
        (&["--bootstrap"], 2, "--bootstrap, --keep-vote: add --state-dir DIR"),
        (&["--keep-vote"], 2, "--keep-vote: add --state-dir DIR"),
        (&["--bootstrap=no"], 2, "--bootstrap: `no` is a value, but this option takes none"),
        (&["--state-dir", "--bootstrap"], 2, "--state-dir: `--bootstrap` is another option"),
        (&["--seal=accept"], 2, "no key"),
        (&["--bind=127.0.0.1:0", "--seal=off", "--name=a\nb"], 1, "name"),
        (&["status", "--api", &missing], 4, "no midge-mini answers at"),
    ] {
        let output = run(arguments);
        assert_eq!(output.status.code(), Some(status), "{arguments:?}: {}", stderr(&output));
        assert!(stderr(&output).contains(why), "{arguments:?}: {}", stderr(&output));
    }
    assert_eq!(
        stdout(&run(&["--version"])),
        concat!("midge-mini ", env!("CARGO_PKG_VERSION"), "\n")
    );
    // The help fits a terminal.
    let help = stdout(&run(&["--help"]));
    assert!(help.lines().count() <= 24 && help.lines().all(|line| line.len() <= 80), "{help}");
}
