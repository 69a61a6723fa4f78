//! The clients in `examples/clients`, with real and mock agents. All clients have the same commands.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;

use crate::claims::{Claim, conflict};
use crate::electing::{Council, LONG_LEASE, now_us, voter};
use crate::harness::{
    Agent, Directory, Options, Running, command, eventually, reset_signals, skip, stderr, stdout,
    without_variables,
};
use crate::held_tags::wait_for_tag;
use crate::lead_jobs::{NEVER_VOTERS, follower};
use crate::mock_agent::{MockAgent, answer};
use crate::runs::{log_runs, runs};

const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/clients");

/// The environment variable with the path of the file that [`command_of_clients`] writes to.
const LOG: &str = "CLIENT_LOG";
/// The environment variable that says for how many milliseconds [`command_of_clients`] writes.
const LENGTH: &str = "CLIENT_LENGTH";

/// A shell command that fails without the Node.js that `midge.mjs` needs.
const HAS_NODE_26: &str =
    "node --eval 'process.exitCode = +(parseInt(process.versions.node) < 26)'";

/// The command that the clients run while they hold a lock or lead. They start this test program, with the name of this
/// function as the test to run.
#[test]
#[ignore = "a command that other tests start"]
fn command_of_clients() {
    let Some(log) = std::env::var_os(LOG) else { return };
    let length = std::env::var(LENGTH).unwrap().parse().expect("a number");
    log_runs(Path::new(&log), now_us, Duration::from_millis(length));
}

/// A client that runs in the background. Dropping the job kills the client's process group.
struct Job(Running);

impl Drop for Job {
    fn drop(&mut self) {
        // The client has a process group of its own, which may have ended.
        let _ = killpg(Pid::from_raw(self.0.id() as i32), Signal::SIGKILL);
    }
}

/// A file in `examples/clients`, and how to run it.
struct Client {
    /// How its command line begins, such as `python3 midge.py`.
    words: Vec<String>,
    /// For logs, and for the compiled client in Go.
    directory: Directory,
}

impl Client {
    /// `None` if this machine lacks one of these programs.
    fn new(programs: &[&str], words: &[&str]) -> Option<Self> {
        let missing = programs.iter().find(|program| {
            let check = if **program == "node" { HAS_NODE_26 } else { "command -v \"$0\"" };
            let found = Command::new("sh").args(["-c", check, program]).output();
            !found.is_ok_and(|found| found.status.success())
        });
        if let Some(missing) = missing {
            // Writes to stderr directly, because the test harness hides what a test prints.
            let _ = writeln!(io::stderr(), "skipped a client: this machine has no {missing}");
            skip(missing);
            return None;
        }
        let words = words.iter().map(|word| (*word).to_string()).collect();
        Some(Self { words, directory: Directory::new() })
    }

    /// The clients for which this machine has the programs.
    fn all() -> Vec<Self> {
        let clients = [
            Self::new(&["python3"], &["python3", "midge.py"]),
            Self::in_shell(),
            Self::new(&["node"], &["node", "midge.mjs"]),
            Self::in_go(),
        ];
        clients.into_iter().flatten().collect()
    }

    fn in_shell() -> Option<Self> {
        Self::new(&["curl", "jq"], &["sh", "midge.sh"])
    }

    /// Compiles the client in Go.
    fn in_go() -> Option<Self> {
        let mut client = Self::new(&["go"], &[])?;
        let program = client.directory.path("client").to_str().expect("UTF-8").to_string();
        let mut build = Command::new("go");
        build.args(["build", "-o", &program, "midge.go"]).current_dir(CLIENTS);
        assert!(build.status().unwrap().success(), "it compiles");
        client.words.push(program);
        Some(client)
    }

    /// Prepares a run of the client with these arguments. `api` is the socket of the agent that the client asks.
    fn command(&self, api: impl AsRef<OsStr>, arguments: &[&str]) -> Command {
        let mut command = without_variables(&self.words[0]);
        command.args(&self.words[1..]).args(arguments).env("MIDGE_API", api);
        command.current_dir(CLIENTS).stdin(Stdio::null()).process_group(0);
        // A shell cannot trap signals that were ignored when it started.
        // SAFETY: between fork and exec, `reset_signals` only makes system calls, and installs no handler.
        unsafe { command.pre_exec(reset_signals) };
        command
    }

    /// Runs the client to its end, and returns what it has printed.
    fn run(&self, agent: &Agent, arguments: &[&str]) -> Result<String, String> {
        let output = self.command(agent.api(), arguments).output().expect("the client starts");
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    }

    /// Starts the client once for each agent. The first argument is the client's subcommand, `lock` or `lead`. Each
    /// client runs [`command_of_clients`] for `length_ms`.
    fn start_jobs(&self, council: &Council, arguments: &[&str], length_ms: u32) -> Vec<Job> {
        let program = std::env::current_exe().unwrap();
        let program = program.to_str().expect("UTF-8");
        let run = [program, "--exact", "clients::command_of_clients", "--ignored", "--nocapture"];
        let start = |(number, agent): (usize, &Agent)| {
            let mut command = self.command(agent.api(), &[arguments, &run].concat());
            command.env(LOG, self.log(arguments[0], number)).env(LENGTH, length_ms.to_string());
            Job(Running::start(command.stdout(Stdio::null())))
        };
        council.agents.iter().enumerate().map(start).collect()
    }

    fn log(&self, subcommand: &str, number: usize) -> PathBuf {
        self.directory.path(&format!("{subcommand}{number}"))
    }

    /// All runs of [`command_of_clients`] that the client has started with this subcommand on the three nodes. Panics
    /// if two nodes ran the command at the same time.
    fn runs(&self, subcommand: &str) -> Vec<Claim> {
        let logs = (0..3).map(|node| fs::read_to_string(self.log(subcommand, node)));
        let runs = runs(&logs.map(Result::unwrap_or_default).collect::<Vec<_>>());
        if let Some(conflict) = conflict(&runs) {
            panic!("{:?}: two nodes ran the command: {conflict}\n{runs:#?}", self.words);
        }
        runs
    }

    fn lists_members_and_the_leader(&self, council: &Council) {
        let leader = council.leader_after(0).agent;
        for agent in &council.agents {
            eventually("the client knows the members and the leader", || {
                let (members, name) =
                    (self.run(agent, &["members"])?, self.run(agent, &["leader"])?);
                let row =
                    |number: usize| format!("n{number} {} alive\n", council.agents[number].addr());
                let all = (0..3).all(|number| members.contains(&row(number)));
                // An empty line ends the list of the three members.
                let is_right =
                    all && members.lines().count() == 4 && name == format!("n{leader}\n");
                if is_right { Ok(()) } else { Err(members + &name) }
            });
        }
    }

    /// On the leader, `tr` answers in capital letters, and turns `~` into the byte 255. So the answer is not UTF-8.
    fn gets_an_answer_from_the_leader(&self, council: &Council) {
        for agent in &council.agents {
            eventually("the leader answers", || {
                let sent = self.command(agent.api(), &["send", "a b&c~"]).output();
                let output = sent.expect("the client starts");
                let is_right = output.stdout.trim_ascii_end() == b"A B&C\xff";
                if is_right { Ok(()) } else { Err(format!("{output:?}")) }
            });
        }
    }

    /// No program answers messages on the leader yet.
    fn says_why_there_is_no_answer(&self, council: &Council) {
        let output = self.command(council.agents[0].api(), &["send", "hi"]).output();
        let output = output.expect("the client starts");
        assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
        assert!(stderr(&output).contains("no program there"), "{output:?}");
    }

    fn runs_a_command_with_a_lock(&self, council: &Council) {
        // The clients have to escape this name in a URL. They get the lock one after the other.
        let name = format!("{} 1/2", self.words[0]);
        for mut job in self.start_jobs(council, &["lock", &name], 200) {
            eventually("the client ends", || match job.0.try_wait() {
                Ok(Some(status)) if status.success() => Ok(()),
                other => Err(format!("{other:?}")),
            });
        }
        assert_eq!(self.runs("lock").len(), 3);
        let input = self.directory.path("input");
        fs::write(&input, "for the command").unwrap();
        let arguments = ["lock", &name, "sh", "-c", "cat; exit 7"];
        let mut client = self.command(council.agents[0].api(), &arguments);
        let output = client.stdin(File::open(input).unwrap()).output().unwrap();
        let result = (output.status.code(), stdout(&output));
        assert_eq!(result, (Some(7), "for the command".into()), "{:?}", self.words);
    }

    /// The command ignores SIGINT and SIGTERM, so a client that gets one of them has to kill the command. Only then may
    /// the next client get the lock.
    fn kills_its_command_before_it_releases_the_lock(&self, council: &Council) {
        let name = format!("{}-signal", self.words[0]);
        let ignores = "trap '' INT TERM; exec \"$0\" \"$@\"";
        // The logs still have the runs of `runs_a_command_with_a_lock`.
        let mut last = self.run_after("lock", 0).token;
        let jobs = self.start_jobs(council, &["lock", &name, "sh", "-c", ignores], 60_000);
        for signal in [Signal::SIGINT, Signal::SIGTERM] {
            let run = self.run_after("lock", last);
            kill(Pid::from_raw(jobs[run.agent].0.id() as i32), signal).expect("it runs");
            last = run.token;
        }
        self.run_after("lock", last);
    }

    /// A client that waits for a lock gets SIGTERM, and has to end its request. The signal does not reach the processes
    /// that the client has started, such as curl.
    fn gives_up_its_place_in_the_queue(&self, council: &Council) {
        let name = format!("{}-queue", self.words[0]);
        let agent = &council.agents[0];
        let queued = |count: u64| {
            eventually(&format!("{count} requests of {:?} wait", self.words), || {
                let answer = agent.get("/v1/locks")?;
                let locks = answer["locks"].as_array().ok_or("no locks")?;
                let lock = locks.iter().find(|lock| lock["name"] == *name).ok_or("no such lock")?;
                if lock["queued"] == count { Ok(()) } else { Err(lock.to_string()) }
            });
        };
        let start = || {
            let mut command = self.command(agent.api(), &["lock", &name, "sleep", "60"]);
            Job(Running::start(&mut command))
        };
        let _holder = start();
        queued(0);
        let waiting = start();
        queued(1);
        kill(Pid::from_raw(waiting.0.id() as i32), Signal::SIGTERM).expect("it runs");
        queued(0);
    }

    /// Starts the client's command `watch`, and waits until it has printed the row of the first agent.
    fn watch(&self, council: &Council) -> Job {
        let output = File::create(self.directory.path("watch")).unwrap();
        let mut watch = self.command(council.agents[1].api(), &["watch"]);
        let watch = Job(Running::start(watch.stdout(output)));
        self.wait_for_row(&format!("n0 {} alive\n", council.agents[0].addr()));
        watch
    }

    fn wait_for_row(&self, row: &str) {
        eventually(&format!("{:?} shows {row}", self.words), || {
            let output = fs::read_to_string(self.directory.path("watch")).unwrap();
            if output.contains(row) { Ok(()) } else { Err(output) }
        });
    }

    /// Waits until a client has ended, and checks that its status is an error.
    fn assert_fails(&self, job: &mut Job) {
        let status = eventually(&format!("{:?} ends", self.words), || match job.0.try_wait() {
            Ok(Some(status)) => Ok(status),
            other => Err(format!("{other:?}")),
        });
        assert!(!status.success(), "{:?} ended without an error", self.words);
    }

    /// Waits until a node runs [`command_of_clients`] with a fencing token greater than `token`.
    fn run_after(&self, subcommand: &str, token: u64) -> Claim {
        eventually(&format!("{:?} runs the command", self.words), || {
            let runs = self.runs(subcommand);
            let last = runs.last().filter(|run| run.token > token).copied();
            last.ok_or_else(|| format!("{runs:?}"))
        })
    }
}

#[test]
fn each_command_of_the_clients_works_with_real_agents() {
    let clients = Client::all();
    // With a long lease, the clients have enough time to end their commands, also on a busy machine.
    let council = Council::found(3, &["--state-dir=STATE", "--name=n#", "--lease=3000"]);
    clients.iter().for_each(|client| client.says_why_there_is_no_answer(&council));
    let answers = |agent: &Agent| {
        let api = agent.api().to_str().expect("UTF-8");
        Running::start(&mut command(&["inbox", "--api", api, "--exec", r"tr a-z~ A-Z\377"]))
    };
    let _inboxes: Vec<_> = council.agents.iter().map(answers).collect();
    thread::scope(|scope| {
        for client in &clients {
            scope.spawn(|| {
                client.lists_members_and_the_leader(&council);
                client.gets_an_answer_from_the_leader(&council);
                client.runs_a_command_with_a_lock(&council);
                client.kills_its_command_before_it_releases_the_lock(&council);
                client.gives_up_its_place_in_the_queue(&council);
            });
        }
    });

    let _watches: Vec<_> = clients.iter().map(|client| client.watch(&council)).collect();
    let join = vec![council.agents[0].addr().to_string()];
    let new = Agent::start(&Options { join, ..voter(&["--name=new", "--voter=never"]) });
    clients.iter().for_each(|client| client.wait_for_row(&format!("new {} alive\n", new.addr())));

    let mut jobs: Vec<_> =
        clients.iter().map(|client| client.start_jobs(&council, &["lead"], 60_000)).collect();
    let first: Vec<_> = clients.iter().map(|client| client.run_after("lead", 0)).collect();
    let Some(leader) = first.first().map(|run| run.agent) else { return };
    // SIGSTOP halts the agent, so it cannot tell its clients that another node leads.
    council.agents[leader].signal(Signal::SIGSTOP);
    for ((client, first), jobs) in clients.iter().zip(first).zip(&mut jobs) {
        let second = client.run_after("lead", first.token);
        assert_ne!(first.agent, second.agent);
        client.assert_fails(&mut jobs[leader]);
    }
    // Two agents are left. Each client has two jobs there: one runs the command, and the other waits until its node
    // leads. Both jobs have to fail when the agents are killed.
    let others = (0..3).filter(|agent| *agent != leader);
    others.clone().for_each(|agent| council.agents[agent].signal(Signal::SIGKILL));
    for (client, jobs) in clients.iter().zip(&mut jobs) {
        others.clone().for_each(|agent| client.assert_fails(&mut jobs[agent]));
        // This panics if two nodes ran the command at the same time.
        client.runs("lead");
    }
}

#[test]
fn leadership_moves_to_the_only_node_with_a_job_of_a_client() {
    let try_client = |client: Client| {
        let council = Council::found(3, LONG_LEASE);
        let agent = &council.agents[follower(&council)];
        let ran = client.directory.path("ran");
        let script = format!(">{}; exec sleep 600", ran.display());
        let job =
            Job(Running::start(&mut client.command(agent.api(), &["lead", "sh", "-c", &script])));
        eventually(&format!("{:?} runs the job", client.words), || {
            if ran.exists() { Ok(()) } else { Err(agent.log()) }
        });
        wait_for_tag(agent, agent, "leader-job", Some("yes"));
        // The signal reaches only the client, and not the processes that it has started.
        kill(Pid::from_raw(job.0.id() as i32), Signal::SIGTERM).expect("it runs");
        for observer in &council.agents {
            wait_for_tag(observer, agent, "leader-job", None);
        }
    };
    thread::scope(|scope| {
        for client in Client::all() {
            scope.spawn(move || try_client(client));
        }
    });
}

#[test]
fn job_of_a_client_fails_on_a_node_that_can_never_vote() {
    let clients = Client::all();
    for (options, cause) in NEVER_VOTERS {
        let council = Council::start(vec![voter(options)]);
        for client in &clients {
            let error = client.run(&council.agents[0], &["lead", "true"]).expect_err("it fails");
            assert!(error.contains(cause), "{:?}: {error}", client.words);
        }
    }
}

/// A client asks whether its node will lead for a certain time. The answer is `no` if this time is longer than a lease.
/// So the client has to ask for less time after `midge config set` has shortened the lease.
#[test]
fn clients_ask_for_less_time_after_the_lease_was_shortened() {
    for client in Client::all() {
        let mut lease_ms = 8_000;
        let agent = MockAgent::start(move |request| {
            if request.start.contains("for=") {
                lease_ms = 4_000;
            }
            answer(200, &format!("{{\"valid\":\"yes\",\"token\":7,\"lease_ms\":{lease_ms}}}\n"))
        });
        let mut lead = client.command(agent.api(), &["lead", "sleep", "60"]);
        let _job = Job(Running::start(&mut lead));
        // The clients ask for 5/8 of the lease.
        agent.next("GET /v1/leader?for=5000");
        agent.next("GET /v1/leader?for=2500");
    }
}

#[test]
fn shell_client_does_not_take_the_tags_of_the_leader_for_a_promise() {
    let Some(client) = Client::in_shell() else { return };
    let mut promises = 0;
    let agent = MockAgent::start(move |request| {
        promises += u32::from(request.start.contains("for="));
        let valid = if promises > 1 { "no" } else { "yes" };
        let tags = r#""tags":{"token":"8","valid":"yes"}"#;
        answer(200, &format!("{{{tags},\"token\":7,\"valid\":\"{valid}\",\"lease_ms\":12000}}\n"))
    });
    let mut lead = client.command(agent.api(), &["lead", "sleep", "600"]);
    let mut job = Job(Running::start(&mut lead));
    client.assert_fails(&mut job);
    assert_eq!(job.0.wait().unwrap().code(), Some(137), "it has killed its command");
}

/// A promise for no time would end the command.
#[test]
fn shell_client_asks_for_no_promise_without_the_length_of_the_lease() {
    let Some(client) = Client::in_shell() else { return };
    let mut has_refused = false;
    let agent = MockAgent::start(move |request| {
        if request.start.contains("/v1/config") && !has_refused {
            has_refused = true;
            return answer(503, "{\"code\":\"busy\"}\n");
        }
        answer(200, "{\"valid\":\"yes\",\"token\":7,\"lease_ms\":8000}\n")
    });
    let _job = Job(Running::start(&mut client.command(agent.api(), &["lead", "sleep", "60"])));
    assert_eq!(agent.next("GET /v1/leader?for=").start, "GET /v1/leader?for=5000");
}

/// The clock of a client may stand still while its machine is paused. By this clock, the client may still have the lock
/// although another client already has it.
#[test]
fn clients_end_their_work_as_soon_as_the_agent_says_that_the_lock_is_lost() {
    for client in Client::all() {
        let mut renewals = 0;
        let agent = MockAgent::start(move |request| {
            renewals += u32::from(request.start.starts_with("POST "));
            if renewals > 1 {
                return answer(409, "{\"error\":\"it was lost\",\"code\":\"lost\"}\n");
            }
            answer(200, "{\"token\":7,\"left_ms\":5000}\n")
        });
        let mut job =
            Job(Running::start(&mut client.command(agent.api(), &["lock", "a", "sleep", "60"])));
        client.assert_fails(&mut job);
        agent.next("PUT ");
        // The agent answers the second renewal with `lost`. A client that took this for a missing answer would send a
        // third renewal.
        let requests = [(); 3].map(|()| agent.next("").start);
        let renew = "POST /v1/locks/a/renew?token=7";
        let expected = [renew, renew, "DELETE /v1/locks/a?token=7"];
        assert_eq!(requests, expected, "{:?}", client.words);
    }
}

/// On a busy machine, jq may take longer to start than the lease of a lock lasts.
#[test]
fn shell_client_runs_its_command_with_a_lock_although_jq_is_slow() {
    let script = r#"jq() { sleep 5; command jq "$@"; }; . ./midge.sh"#;
    let Some(client) = Client::new(&["curl", "jq"], &["sh", "-c", script, "sh"]) else { return };
    let held = r#"{"name":"\"token\":9,\"code\":\"lost\"","token":7,"left_ms":5000}"#;
    let agent = MockAgent::start(move |_| answer(200, held));
    let mut lock = client.command(agent.api(), &["lock", "a", "printenv", "MIDGE_TOKEN"]);
    let output = lock.output().unwrap();
    assert_eq!((output.status.code(), stdout(&output)), (Some(0), "7\n".into()), "{output:?}");
}

/// Under sudo, the command belongs to another user. Then `kill` fails although the command still runs.
#[test]
fn shell_client_renews_the_lock_of_a_command_that_it_cannot_kill() {
    let script = "kill() { return 1; }; . ./midge.sh";
    let Some(client) = Client::new(&["curl", "jq"], &["sh", "-c", script, "sh"]) else { return };
    let agent = MockAgent::start(|_| answer(200, "{\"token\":7,\"left_ms\":5000}\n"));
    let mut lock = client.command(agent.api(), &["lock", "a", "sleep", "60"]);
    let _job = Job(Running::start(&mut lock));
    // The client sends the first of these requests before it starts the command.
    for _ in 0..3 {
        agent.next("POST /v1/locks/a/renew?token=7");
    }
}

/// If the client did not close its subscription to events, the program would never end.
#[test]
fn javascript_program_ends_after_it_has_left_its_loop_over_watch() {
    let script = "import { watch } from './midge.mjs'; for await (const _ of watch()) break";
    let words = ["node", "--input-type=module", "--eval", script];
    let Some(client) = Client::new(&["node"], &words) else { return };
    let agent = Agent::start(&Options::default());
    let mut program = Job(Running::start(&mut client.command(agent.api(), &[])));
    eventually("the program ends", || match program.0.try_wait() {
        Ok(Some(status)) if status.success() => Ok(()),
        other => Err(format!("{other:?}")),
    });
}

/// A node waits for the lock to do the job of August 31. When the node gets the lock, other nodes have already done the
/// jobs of August 31 and September 1. So the node must not add the sales of August 31 again.
#[test]
fn nightly_job_adds_each_night_to_the_total_once() {
    let Some(job) = Client::new(&["python3"], &["python3", "../nightly.py"]) else { return };
    let store = job.directory.path("report.db");
    let run = |arguments: &[&str], token: &str| {
        job.command("", arguments).env("MIDGE_TOKEN", token).output().expect("the job starts")
    };
    let store = store.to_str().expect("UTF-8");
    assert!(!run(&[store], "1").status.success(), "without a date, it does nothing");
    let nights = [("2026-08-31", "2190"), ("2026-09-01", "4380"), ("2026-08-31", "4380")];
    for ((night, total), token) in nights.into_iter().zip(["2", "3", "4"]) {
        let output = run(&[store, night], token);
        let expected = format!("night {night}: 20 shops, total {total}\n");
        assert_eq!(stdout(&output), expected, "{}", stderr(&output));
    }
}
