//! Client commands with running agents: their output, effect and exit status.

use std::io::{BufRead, BufReader, Read};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;

use serde_json::Value;

use crate::harness::{
    Agent, DEADLINE, Options, Running, cluster, cluster_with, command, eventually, run, stderr,
    wait_for_names,
};

/// Runs a command that has to fail with `status`, and with a message that contains `part`.
fn refused(agent: &Agent, arguments: &[&str], status: i32, part: &str) {
    let output = agent.client(arguments);
    assert_eq!(output.status.code(), Some(status), "{arguments:?}: {}", stderr(&output));
    assert!(stderr(&output).contains(part), "{arguments:?}: {}", stderr(&output));
}

#[test]
fn forgotten_member_is_marked_as_left() {
    let mut agents =
        cluster_with(3, |at| Options { more: vec![format!("--name=n{at}")], ..Options::default() });
    wait_for_names(&agents);
    refused(&agents[0], &["forget", "n1"], 1, "it is alive or suspect");
    refused(&agents[0], &["forget", "nobody"], 1, "no such member");
    let gone = agents.pop().map(|mut agent| {
        agent.crash();
        agent.addr().to_string()
    });
    let gone = gone.unwrap();
    agents[0].wait_for_state(&gone, "failed");
    agents[1].wait_for_state(&gone, "failed");
    // The command removes blanks around a name.
    assert_eq!(run(&agents[0], &["forget", "n2 "]), format!("forgotten: {gone}\n"));
    for agent in &agents {
        agent.wait_for_state(&gone, "left");
    }
}

#[test]
fn members_are_found_by_changed_tags() {
    let agents = cluster_with(2, |at| Options {
        more: vec![format!("--name=n{at}"), "--tag=zone=a".into()],
        ..Options::default()
    });
    wait_for_names(&agents);
    // The command sets one tag after the other, and prints all tags after each.
    assert_eq!(
        run(&agents[0], &["tag", "set", "role=a&b c%", " zone=b\r"]),
        "tags: voter=never,zone=a,role=a&b c%\ntags: voter=never,role=a&b c%,zone=b\n"
    );
    let found = |arguments: &[&str]| run(&agents[1], arguments).lines().count();
    eventually("the new tag spreads", || match found(&["members", "-q", "--tag", "zone=b"]) {
        1 => Ok(()),
        count => Err(format!("{count} members")),
    });
    assert_eq!(found(&["members", "-q", "--tag", "role=a&b c%"]), 1);
    assert_eq!(found(&["members", "-q", "--tag", "role=a&b c%", "--tag=zone=a"]), 0);
    assert_eq!(found(&["members", "-q", "--state", "alive,suspect"]), 2);
    assert_eq!(found(&["members", "-q", "--state", "alive", "--state=suspect"]), 2);
    assert_eq!(found(&["members"]), 3, "a heading and two rows");
    let json: Value = serde_json::from_str(&run(&agents[1], &["members", "--json"])).unwrap();
    assert_eq!(json["members"].as_array().map(Vec::len), Some(2));
    assert_eq!(run(&agents[0], &["tag", "rm", "role"]), "tags: voter=never,zone=b\n");
    assert_eq!(run(&agents[0], &["tag"]), "tags: voter=never,zone=b\n");
}

#[test]
fn log_level_can_be_changed() {
    let agent = Agent::start(&Options { more: vec!["--log=error".into()], ..Options::default() });
    assert_eq!(agent.log(), "", "no errors");
    assert_eq!(run(&agent, &["log", "info"]), "level: info\n");
    agent.client(&["leave"]);
    agent.wait_for_log(&["info event=left"]);
}

#[test]
fn stats_are_printed_as_text_or_json() {
    let agents = cluster(2);
    let text = run(&agents[0], &["stats"]);
    let value = |name: &str| {
        let line = text.lines().find(|line| line.split_ascii_whitespace().next() == Some(name));
        line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok())
    };
    assert!(value("datagrams_in") > Some(0) && value("api_requests") > Some(0), "{text}");
    assert_eq!((value("allocations"), value("log_dropped")), (Some(0), Some(0)), "{text}");
    assert!(value("loop_rounds") > Some(0) && value("loop_longest_us") > Some(0), "{text}");
    let json: Value = serde_json::from_str(&run(&agents[0], &["stats", "--json"])).unwrap();
    assert_eq!(json["rejects"]["bad_tag"], 0);
    assert!(json["datagrams_out"].as_u64() > Some(0), "{json}");
}

/// The output of a running `midge events`.
struct Lines(Receiver<String>);

impl Iterator for Lines {
    type Item = String;

    /// `None` at the end of the output.
    fn next(&mut self) -> Option<String> {
        match self.0.recv_timeout(DEADLINE) {
            Ok(line) => Some(line),
            Err(RecvTimeoutError::Disconnected) => None,
            Err(RecvTimeoutError::Timeout) => panic!("no line for {DEADLINE:?}"),
        }
    }
}

/// Starts `midge events`. With `--since 0`, the output begins with the events that the agent has kept.
fn follow(agent: &Agent, arguments: &[&str]) -> (Running, Lines) {
    let mut all = vec!["events", "--api", agent.api().to_str().expect("UTF-8")];
    all.extend(arguments);
    let mut child = Running::start(command(&all).stdout(Stdio::piped()).stderr(Stdio::piped()));
    let output = BufReader::new(child.stdout.take().expect("a pipe"));
    let (sender, receiver) = channel();
    // The thread ends when the output ends.
    thread::spawn(move || {
        for line in output.lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    });
    (child, Lines(receiver))
}

#[test]
fn events_are_printed_until_the_agent_has_left() {
    let named = |name: &str| vec![format!("--name={name}")];
    let first = Agent::start(&Options { more: named("first"), ..Options::default() });
    let (mut text_command, mut lines) = follow(&first, &["--since", "0"]);
    let line = lines.next().expect("a line");
    assert!(line.contains("Z event=joined members=1 ") && line.contains(" id="), "{line}");
    let (mut json_command, mut objects) = follow(&first, &["--json", "--since=0"]);
    let object: Value = serde_json::from_str(&objects.next().expect("a line")).unwrap();
    assert_eq!((&object["event"], &object["detail"]["members"]), (&"joined".into(), &1.into()));

    let join = vec![first.addr().into()];
    let second = Agent::start(&Options { join, more: named("second"), ..Options::default() });
    let line = lines.next().expect("a line");
    assert!(line.contains("event=member_joined") && line.contains(second.addr()), "{line}");
    let object: Value = serde_json::from_str(&objects.next().expect("a line")).unwrap();
    assert_eq!(object["member"]["addr"], second.addr());
    assert_eq!(line.rsplit_once("id=").unwrap().1, object["id"].as_str().unwrap());

    run(&first, &["leave"]);
    let rest: Vec<String> = lines.collect();
    assert!(rest.last().expect("a line").contains("event=left"), "{rest:?}");
    assert!(objects.last().expect("a line").contains("\"event\":\"left\""));
    assert_eq!(text_command.wait().expect("the process ends").code(), Some(0));
    assert_eq!(json_command.wait().expect("the process ends").code(), Some(0));
}

#[test]
fn events_command_fails_after_a_crash_and_reports_lost_events_after_a_restart() {
    let mut agent = Agent::start(&Options::default());
    let (mut child, mut lines) = follow(&agent, &["--since", "0"]);
    let first = lines.next().expect("a line");
    let id = first.rsplit_once("id=").unwrap().1.to_string();
    agent.crash();
    assert_eq!(lines.next(), None);
    assert_eq!(child.wait().expect("the process ends").code(), Some(4));
    let mut words = String::new();
    child.stderr.take().expect("a pipe").read_to_string(&mut words).expect("UTF-8");
    assert!(words.contains("the connection to the agent broke"), "{words}");
    refused(&agent, &["events"], 4, "no agent");

    let again = Agent::start(&Options { api: Some(agent.api().into()), ..Options::default() });
    let (_child, mut lines) = follow(&again, &["--since", &id]);
    assert!(lines.next().expect("a line").contains("event=lost count=unknown"));
    assert!(lines.next().expect("a line").contains("event=joined"));
}
