//! The features of midge, as a user calls them through the command line, over HTTP, and in Rust.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::thread;

use serde_json::Value;

use crate::connection::Connection;
use crate::harness::{self, DEADLINE, Running};

/// One way to use a node. Each call returns when its work is done, and panics if it fails.
pub(crate) trait Door {
    /// The number of members.
    fn members(&mut self) -> usize;
    /// The name of the leader.
    fn leader(&mut self) -> String;
    /// Takes a lock, and releases it.
    fn lock(&mut self, name: &str);
    /// Whether a holder of the lock has this note.
    fn has_note(&mut self, name: &str, note: &str) -> bool;
    /// Watches a lock until a holder has this note.
    fn watch(&mut self, name: &str, note: &str);
    /// Takes a lock from its holder.
    fn unlock(&mut self, name: &str);
    /// Asks which member with the tag `role=worker` owns a key.
    fn owner(&mut self, key: &str);
    /// The answer of the leader.
    fn send(&mut self, message: &str) -> String;
    /// The number of members with the tag `role=worker` that have answered.
    fn broadcast(&mut self, message: &str) -> usize;
    fn set_tag(&mut self, key: &str, value: &str);
    /// From now on, answers each broadcast with its own text.
    fn echo(&mut self);
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn count(list: &Value) -> usize {
    list.as_array().expect("a list").len()
}

fn count_answers(lines: &str) -> usize {
    lines.lines().filter(|line| json(line)["answer"].is_string()).count()
}

pub(crate) struct CommandLine<'a> {
    agent: &'a harness::Agent,
    running: Vec<Running>,
}

impl<'a> CommandLine<'a> {
    pub(crate) fn new(agent: &'a harness::Agent) -> Self {
        Self { agent, running: Vec::new() }
    }

    fn run(&self, arguments: &[&str]) -> String {
        let mut command = harness::without_variables(harness::binary());
        let output = command.args(arguments).env("MIDGE_API", self.agent.api()).output();
        let output = output.expect("the binary runs");
        assert!(output.status.success(), "{arguments:?}: {}", harness::stderr(&output));
        harness::stdout(&output)
    }
}

impl Door for CommandLine<'_> {
    fn members(&mut self) -> usize {
        // The first line is the head of the table.
        self.run(&["members"]).lines().count() - 1
    }

    fn leader(&mut self) -> String {
        json(&self.run(&["leader", "--json"]))["name"].as_str().expect("a leader").into()
    }

    fn lock(&mut self, name: &str) {
        self.run(&["lock", name, "--", "true"]);
    }

    fn has_note(&mut self, name: &str, note: &str) -> bool {
        self.run(&["holder", name]).contains(note)
    }

    fn watch(&mut self, name: &str, note: &str) {
        let mut command = harness::command(&["holder", name, "--watch"]);
        let mut watcher =
            Running::start(command.env("MIDGE_API", self.agent.api()).stdout(Stdio::piped()));
        let mut lines = BufReader::new(watcher.stdout.take().expect("a pipe")).lines();
        assert!(lines.any(|line| line.expect("text").contains(note)), "the watcher has ended");
        self.running.push(watcher);
    }

    fn unlock(&mut self, name: &str) {
        self.run(&["unlock", name]);
    }

    fn owner(&mut self, key: &str) {
        self.run(&["owner", key, "--tag", "role=worker"]);
    }

    fn send(&mut self, message: &str) -> String {
        self.run(&["send", message])
    }

    fn broadcast(&mut self, message: &str) -> usize {
        self.run(&["broadcast", "--tag", "role=worker", message]).lines().count()
    }

    fn set_tag(&mut self, key: &str, value: &str) {
        self.run(&["tag", "set", &format!("{key}={value}")]);
    }

    fn echo(&mut self) {
        let mut inbox = harness::command(&["inbox", "--exec", "cat"]);
        self.running.push(Running::start(inbox.env("MIDGE_API", self.agent.api())));
    }
}

/// A client with an open connection.
pub(crate) struct Http<'a> {
    socket: &'a Path,
    connection: Connection,
}

impl<'a> Http<'a> {
    pub(crate) fn new(agent: &'a harness::Agent) -> Self {
        let connection = Connection::open(agent.api(), Some(DEADLINE)).expect("the agent listens");
        Self { socket: agent.api(), connection }
    }

    pub(crate) fn ask(&mut self, start: &str, body: &str) -> String {
        self.connection.ask(start, body).expect("an answer").body
    }

    /// Takes a lock for an hour, and returns its token.
    pub(crate) fn hold(&mut self, name: &str) -> u64 {
        self.hold_with_note(name, "held")
    }

    pub(crate) fn hold_with_note(&mut self, name: &str, note: &str) -> u64 {
        let answer = self.ask(&format!("PUT /v1/locks/{name}?wait=30&ttl=3600&note={note}"), "");
        json(&answer)["token"].as_u64().expect("a token")
    }

    pub(crate) fn release(&mut self, name: &str, token: u64) {
        self.ask(&format!("DELETE /v1/locks/{name}?token={token}"), "");
    }

    /// The number of members with this tag that have answered.
    pub(crate) fn broadcast_to(&mut self, tag: &str, message: &str) -> usize {
        count_answers(&self.ask(&format!("POST /v1/broadcast?tag={tag}"), message))
    }
}

impl Door for Http<'_> {
    fn members(&mut self) -> usize {
        count(&json(&self.ask("GET /v1/members", ""))["members"])
    }

    fn leader(&mut self) -> String {
        json(&self.ask("GET /v1/leader", ""))["name"].as_str().expect("a leader").into()
    }

    fn lock(&mut self, name: &str) {
        let token = self.hold(name);
        self.release(name, token);
    }

    fn has_note(&mut self, name: &str, note: &str) -> bool {
        self.ask(&format!("GET /v1/locks/{name}/holders"), "").contains(note)
    }

    fn watch(&mut self, name: &str, note: &str) {
        let start = format!("GET /v1/locks/{name}/holders");
        let mut answer = self.ask(&start, "");
        while !answer.contains(note) {
            let version = json(&answer)["version"].as_str().expect("a version").to_owned();
            answer = self.ask(&format!("{start}?after={version}&wait=30"), "");
        }
    }

    fn unlock(&mut self, name: &str) {
        self.ask(&format!("DELETE /v1/locks/{name}/holders"), "");
    }

    fn owner(&mut self, key: &str) {
        self.ask(&format!("GET /v1/owner?key={key}&tag=role=worker"), "");
    }

    fn send(&mut self, message: &str) -> String {
        self.ask("POST /v1/send", message)
    }

    fn broadcast(&mut self, message: &str) -> usize {
        self.broadcast_to("role=worker", message)
    }

    fn set_tag(&mut self, key: &str, value: &str) {
        self.ask(&format!("POST /v1/tags?set={key}={value}"), "");
    }

    fn echo(&mut self) {
        let mut connection = Connection::open(self.socket, None).expect("the agent listens");
        // The thread ends with its agent.
        thread::spawn(move || {
            while let Ok(message) = connection.ask("GET /v1/inbox", "") {
                if let Some(id) = message.header("Midge-Id") {
                    let _ = connection.ask(&format!("POST /v1/inbox/{id}"), &message.body);
                }
            }
        });
    }
}

pub(crate) struct Rust<'a>(pub(crate) &'a midge_agent::Agent);

impl Door for Rust<'_> {
    fn members(&mut self) -> usize {
        self.0.members().len()
    }

    fn leader(&mut self) -> String {
        self.0.leader().expect("a leader").name
    }

    fn lock(&mut self, name: &str) {
        drop(self.0.lock(name).wait(DEADLINE).expect("the lock is free"));
    }

    fn has_note(&mut self, name: &str, note: &str) -> bool {
        self.0.holders(name).wait().expect("an answer").holders.iter().any(|it| it.note == note)
    }

    fn watch(&mut self, name: &str, note: &str) {
        let mut answer = self.0.holders(name).wait().expect("an answer");
        while !answer.holders.iter().any(|holder| holder.note == note) {
            answer = self
                .0
                .holders(name)
                .after(answer.version, std::time::Duration::from_secs(30))
                .wait()
                .expect("an answer");
        }
    }

    fn unlock(&mut self, name: &str) {
        self.0.unlock(name).wait().expect("the holder gives way");
    }

    fn owner(&mut self, key: &str) {
        self.0.owner(key, &[("role", "worker")]).expect("there are workers");
    }

    fn send(&mut self, message: &str) -> String {
        String::from_utf8(self.0.send(message).wait().expect("an answer").body).expect("text")
    }

    fn broadcast(&mut self, message: &str) -> usize {
        let answers = self.0.broadcast(message).tag("role", "worker").wait().expect("it is sent");
        answers.filter(|answer| answer.result.is_ok()).count()
    }

    fn set_tag(&mut self, key: &str, value: &str) {
        self.0.set_tag(key, value).expect("a valid tag");
    }

    fn echo(&mut self) {
        self.0.on_broadcast(|message| Ok(message.body.clone()));
    }
}
