//! Messages between agents, with programs that answer them.

use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::process::{Output, Stdio};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::electing::{Council, LONG_LEASE, wait_for_probes};
use crate::harness::{
    Agent, Directory, Running, command_with_default_signals, eventually, request, stderr, stdout,
    write_program,
};
use crate::hooks::{pids, runs};

/// The longest message.
const MESSAGE_BYTES: usize = 16_384;

/// The program that answers messages. A message such as `hang` makes it misbehave.
const PROGRAM: &str = "#!/bin/sh
read -r word
case $word in
hang) sleep 60 & echo $! > \"$0.pid\"; wait ;;
fail) exit 3 ;;
die) kill -9 $$ ;;
time) echo $MIDGE_MESSAGE_LEFT_MS ;;
flood) exec cat /dev/zero ;;
who) echo \"$MIDGE_MESSAGE_KIND from $MIDGE_MESSAGE_FROM $MIDGE_TOKEN\" ;;
*) echo \"got $word\" ;;
esac
";

/// Agents that vote, and the `midge inbox` processes that answer the messages to these agents.
struct Cluster {
    council: Council,
    inboxes: Vec<Running>,
    directory: Directory,
}

impl Cluster {
    fn start(count: usize) -> Self {
        Self::start_with(LONG_LEASE, count)
    }

    fn start_with(options: &[&str], count: usize) -> Self {
        let council = Council::found(count, &[options, &["--name=n#"]].concat());
        let directory = Directory::new();
        let path = directory.path("answer");
        write_program(&path, PROGRAM);
        eventually("all know the leader", || {
            council.agents.iter().try_for_each(|agent| {
                let leader = agent.get("/v1/leader")?;
                if leader["valid"] == "no" { Err(leader.to_string()) } else { Ok(()) }
            })
        });
        Self { council, inboxes: Vec::new(), directory }
    }

    /// Starts `midge inbox` for an agent. This command runs the program `exec` for each message, and answers with the
    /// program's output. `more` are further options. If there are none, this function waits until the program answers a
    /// broadcast.
    fn start_inbox(&mut self, agent: usize, exec: &str, more: &[&str]) {
        let api = self.council.agents[agent].api().to_str().expect("UTF-8");
        let mut arguments = vec!["inbox", "--exec", exec, "--api", api];
        arguments.extend(more);
        self.inboxes.push(Running::start(&mut command_with_default_signals(&arguments)));
        if !more.is_empty() {
            return;
        }
        eventually("the program answers a broadcast", || {
            let output = run(&self.council.agents[agent], &["broadcast", "ready?", "--json"], b"");
            let name = format!("\"name\":\"n{agent}\",\"answer\"");
            if stdout(&output).contains(&name) { Ok(()) } else { Err(stdout(&output)) }
        });
    }

    /// Makes the script answer the messages to all agents.
    fn start_inboxes(&mut self) {
        let script = self.script();
        (0..self.council.agents.len()).for_each(|agent| self.start_inbox(agent, &script, &[]));
    }

    /// Sends a message to an agent, and returns the sender when the script hangs there.
    fn hang(&self, agent: usize) -> thread::JoinHandle<String> {
        let api = self.council.agents[agent].api().to_path_buf();
        let node = format!("n{agent}");
        let sender = thread::spawn(move || {
            let api = api.to_str().expect("UTF-8");
            let arguments = ["send", "hang", "--to", &node, "--timeout", "1m", "--api", api];
            stderr(&command_with_default_signals(&arguments).output().expect("it runs"))
        });
        pids(&self.directory.path("answer.pid"), 1);
        sender
    }

    fn script(&self) -> String {
        self.directory.path("answer").to_str().expect("UTF-8").into()
    }
}

/// Runs a `midge` command that talks to this agent, with `input` on its standard input.
fn run(agent: &Agent, arguments: &[&str], input: &[u8]) -> Output {
    let mut all = arguments.to_vec();
    all.extend(["--api", agent.api().to_str().expect("UTF-8")]);
    let mut command = command_with_default_signals(&all);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the binary runs");
    let _ = child.stdin.take().expect("a pipe").write_all(input);
    child.wait_with_output().expect("it ends")
}

/// Runs a command that has to succeed, and returns what it prints.
fn output_of(agent: &Agent, arguments: &[&str]) -> String {
    let output = run(agent, arguments, b"");
    assert!(output.status.success(), "{arguments:?}: {}\n{}", stderr(&output), agent.log());
    stdout(&output)
}

/// Runs a command that has to fail, with `part` in its error message.
fn fails(agent: &Agent, arguments: &[&str], part: &str) {
    let output = run(agent, arguments, b"");
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}", stdout(&output));
    assert!(stderr(&output).contains(part), "{arguments:?}: {}", stderr(&output));
}

#[test]
fn longest_messages_pass_unchanged_both_ways() {
    let mut cluster = Cluster::start(3);
    fails(&cluster.council.agents[1], &["send", "hi"], "no program there takes messages");
    (0..3).for_each(|agent| cluster.start_inbox(agent, "cat", &[]));
    let bytes: Vec<u8> = (0..MESSAGE_BYTES).map(|at| ((at * 37 / 256) ^ at) as u8).collect();
    for agent in &cluster.council.agents {
        for message in [&bytes[..], &bytes[..1], &bytes[..5_000], b""] {
            let output = run(agent, &["send", "-"], message);
            assert!(output.status.success(), "{}", stderr(&output));
            assert_eq!(output.stdout, message);
        }
    }
    let output = run(&cluster.council.agents[0], &["send", "-"], &[&bytes[..], b"x"].concat());
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("at most 16384 bytes"), "{}", stderr(&output));
    let text = "ü".repeat(MESSAGE_BYTES / 2);
    let answers = run(&cluster.council.agents[1], &["broadcast", "-", "--json"], text.as_bytes());
    let lines = stdout(&answers);
    assert_eq!(lines.lines().count(), 3);
    for line in lines.lines() {
        let line: Value = serde_json::from_str(line).expect("JSON");
        assert_eq!(line["answer"], *text);
    }
}

#[test]
fn programs_that_hang_flood_or_fail_disturb_nobody() {
    let mut cluster = Cluster::start(3);
    cluster.start_inboxes();
    let leader = cluster.council.leader_after(0).agent;
    let agents = &cluster.council.agents;
    let sender = &agents[(leader + 1) % 3];
    assert_eq!(output_of(sender, &["send", "hi"]), "got hi\n");
    fails(sender, &["send", "fail"], "its program has failed: exit status 3");
    fails(sender, &["send", "die"], "its program has failed: killed by signal 9");
    fails(sender, &["send", "flood"], "its program has failed: too much output");
    let from = format!("send from {} ", sender.addr());
    assert!(output_of(sender, &["send", "who"]).starts_with(&from));
    fails(sender, &["send", "hang", "--timeout", "2"], "time limit is over");
    // The inbox takes the next message only when it has ended the program that hangs.
    for _ in 0..20 {
        assert_eq!(output_of(sender, &["send", "hi"]), "got hi\n");
    }
    for agent in agents {
        // The agent probes the others. A member that a program disturbs would not answer, and would become suspect.
        wait_for_probes(agent, 5);
        let members = agent.members().expect("the agent answers");
        assert!(members.iter().all(|member| member.state == "alive"), "{members:?}");
        assert!(!agent.log().contains("event=member_failed"), "{}", agent.log());
    }
}

#[test]
fn command_has_the_time_that_its_sender_allows() {
    let mut cluster = Cluster::start(1);
    cluster.start_inboxes();
    let left = output_of(&cluster.council.agents[0], &["send", "time", "--timeout", "1h"]);
    let left_ms: u64 = left.trim().parse().expect("a number");
    assert!((3_500_000..=3_600_000).contains(&left_ms), "{left_ms}");
}

#[test]
fn options_choose_receivers_and_all_nodes_name_the_same_owners() {
    let mut cluster = Cluster::start(3);
    cluster.start_inboxes();
    let agents = &cluster.council.agents;
    for (at, agent) in agents.iter().enumerate() {
        output_of(agent, &["tag", "set", &format!("zone={at}")]);
    }
    for agent in agents {
        eventually("the tags are known", || {
            let found =
                output_of(agent, &["members", "-q", "--tag", "zone=0,zone=1", "--tag", "zone=2"]);
            if found.lines().count() == 3 { Ok(()) } else { Err(found) }
        });
    }
    let answer = output_of(&agents[0], &["send", "who", "--to", "n2"]);
    assert_eq!(answer, format!("broadcast from {} \n", agents[0].addr()));
    fails(&agents[0], &["send", "hi", "--to", "n9"], "'n9': there is no such member");
    let answer =
        output_of(&agents[0], &["broadcast", "hi", "--to", "n0", "--to", "n1", "--skip-self"]);
    assert_eq!(answer, format!("{} n1: got hi\n", agents[1].addr()));
    for empty in [["send", "--to", ""], ["broadcast", "--to", ""], ["owner", "--", ""]] {
        let api = agents[0].api().to_str().expect("UTF-8");
        let arguments = [empty[0], "--api", api, empty[1], empty[2]];
        let output = command_with_default_signals(&arguments).output().expect("it runs");
        assert_eq!(output.status.code(), Some(2), "{empty:?}: {}", stderr(&output));
    }

    let keys: Vec<_> = (0..640).map(|at| format!("ü & {at}")).collect();
    let mut arguments = vec!["owner", "--tag", "zone=1,zone=2"];
    arguments.extend(keys.iter().map(String::as_str));
    let owners = output_of(&agents[0], &arguments);
    let count = |name| owners.lines().filter(|it| *it == name).count();
    assert!(count("n1") > 250 && count("n2") > 250 && count("n1") + count("n2") == 640);
    assert!(agents[1..].iter().all(|agent| output_of(agent, &arguments) == owners));
    fails(&agents[0], &["owner", "a", "--tag", "zone=3"], "no live member has these tags");
}

#[test]
fn broadcast_reports_the_member_that_is_silent() {
    let mut cluster = Cluster::start(3);
    cluster.start_inboxes();
    let agents = &cluster.council.agents;
    // No member has this tag.
    let path = "broadcast?timeout=0.5&tag=none=x";
    assert_eq!(request(agents[0].api(), "POST", &format!("/v1/{path}")).unwrap().0, 404);
    // The inbox of `n2` works on another message, so only `n0` and `n1` answer.
    let _busy = cluster.hang(2);
    let output = run(&agents[0], &["broadcast", "hi", "--timeout", "2"], b"");
    let mut lines: Vec<_> = stdout(&output).lines().map(String::from).collect();
    lines.sort_by_key(|line| line.split(' ').nth(1).map(String::from));
    let expected = [0, 1].map(|at| format!("{} n{at}: got hi", agents[at].addr()));
    assert_eq!(lines, expected);
    let error = format!("{} n2: it took too long", agents[2].addr());
    assert!(stderr(&output).starts_with(&error), "{}", stderr(&output));
    assert_eq!(output.status.code(), Some(1));
}

/// The leader is paused before it gets the message, and another one is elected.
#[test]
fn message_goes_to_the_next_leader_if_the_first_one_is_paused() {
    let mut cluster = Cluster::start_with(&["--state-dir=STATE"], 3);
    cluster.start_inboxes();
    let first = cluster.council.leader_after(0);
    // If the leader has not answered a node for 1 s, the node asks for a connection before it sends the next message.
    // The paused leader does not answer this question. So the node keeps the message, and sends it to the next leader.
    thread::sleep(Duration::from_millis(1_500));
    let agents = &cluster.council.agents;
    agents[first.agent].signal(Signal::SIGSTOP);
    let answer = output_of(&agents[(first.agent + 1) % 3], &["send", "who", "--timeout", "30"]);
    agents[first.agent].signal(Signal::SIGCONT);
    let token: u64 = answer.trim().rsplit(' ').next().unwrap().parse().expect("a token");
    assert!(token > first.token, "{answer}");
}

#[test]
fn agents_without_messages_are_reported() {
    let council = Council::led_without_locks(3, &["--state-dir=STATE", "--name=n#"]);
    let mut cluster = Cluster { council, inboxes: Vec::new(), directory: Directory::new() };
    (1..3).for_each(|agent| cluster.start_inbox(agent, "cat", &[]));
    let agents = &cluster.council.agents;
    let output = run(&agents[1], &["broadcast", "hi"], b"");
    assert_eq!(stdout(&output).lines().count(), 2, "{}", stdout(&output));
    let error = format!("{} ", agents[0].addr());
    assert!(stderr(&output).starts_with(&error), "{}", stderr(&output));
    assert!(stderr(&output).contains("it does not support messages"), "{}", stderr(&output));
    eventually("the leader is known to have no messages", || {
        let output = run(&agents[1], &["send", "hi"], b"");
        let text = stderr(&output);
        if text.contains("locks and messages: it is a midge-mini") { Ok(()) } else { Err(text) }
    });
}

#[test]
fn sender_hears_at_once_that_the_inbox_was_killed() {
    let mut cluster = Cluster::start(1);
    let script = cluster.script();
    cluster.start_inbox(0, &script, &[]);
    let sender = cluster.hang(0);
    cluster.inboxes[0].kill().expect("it runs");
    let error = sender.join().expect("no panic");
    assert!(error.contains("has failed"), "{error}");
    let error = stderr(&run(&cluster.council.agents[0], &["send", "hi"], b""));
    assert!(error.contains("no program"), "{error}");
}

#[test]
fn inbox_ends_at_a_signal_even_while_its_program_runs() {
    let mut cluster = Cluster::start(1);
    let script = cluster.script();
    let pid_file = cluster.directory.path("answer.pid");
    cluster.start_inbox(0, &script, &[]);
    for hangs in [false, true] {
        let sender = hangs.then(|| cluster.hang(0));
        let mut inbox = cluster.inboxes.pop().expect("an inbox");
        kill(Pid::from_raw(inbox.id() as i32), Signal::SIGTERM).expect("it runs");
        assert_eq!(inbox.wait().expect("it ends").signal(), Some(Signal::SIGTERM as i32));
        if let Some(sender) = sender {
            let error = sender.join().expect("no panic");
            assert!(error.contains("killed by signal 15"), "{error}");
            let pid = pids(&pid_file, 1)[0];
            eventually("the child of the program has ended", || {
                if runs(pid) { Err("it still runs".into()) } else { Ok(()) }
            });
        }
        // Another inbox can take its place.
        cluster.start_inbox(0, &script, &[]);
    }
}
