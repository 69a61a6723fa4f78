//! Clusters with a key. Only nodes with the key take part, and no
//! output contains the key.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;

use nix::sys::signal::Signal;

use crate::electing::{Council, hosts, voter, voters_at};
use crate::harness::{
    Agent, Directory, Options, binary, command_with_default_signals, eventually, midge, request,
    run, skip, stdout, wait_for_one_view, write_program,
};

/// Writes a file that only its owner can read.
pub(crate) fn write_secret(path: &Path, text: &str) {
    fs::write(path, text).expect("a new file");
    fs::set_permissions(path, Permissions::from_mode(0o600)).expect("its own file");
}

/// Writes a new key, and returns the option that names the file.
pub(crate) fn key_file(directory: &Directory, name: &str) -> String {
    let path = directory.path(name);
    write_secret(&path, &stdout(&midge(&["keygen"])));
    format!("--key-file={}", path.display())
}

#[test]
fn only_nodes_with_the_key_take_part() {
    let directory = Directory::new();
    let key = key_file(&directory, "key");
    let council = Council::found(3, &["--state-dir=STATE", &key, "--seal=require"]);
    let members = &council.agents;
    let api = members[1].api().to_str().expect("UTF-8");
    let lock = ["lock", "x", "--wait=30", "--api", api, "--", "true"];
    assert!(command_with_default_signals(&lock).status().expect("it runs").success());

    let wrong_key = key_file(&directory, "wrong");
    for (options, event) in [
        (vec![], "event=not_sealed"),
        (vec![wrong_key, "--seal=require".into()], "event=foreign_cluster"),
    ] {
        let join = vec![members[0].addr().to_string()];
        let stranger = Agent::start(&Options { join, more: options, ..Options::default() });
        let warning = members[0].wait_for_log(&[event, &format!("from={} ", stranger.addr())]);
        assert!(warning.contains(" warn ") && warning.contains("--key-file"), "{warning}");
        stranger.wait_for_log(&["warn event=no_answer", "cluster name or key"]);
        assert_eq!(stranger.members().expect("an answer").len(), 1);
        let reports = members[0].log().lines().filter(|line| line.contains(event)).count();
        assert_eq!(reports, 1, "one report a minute: {}", members[0].log());
    }
    assert!(members[0].rejected("bad_tag") > 0);
    wait_for_one_view(&members.iter().collect::<Vec<_>>());
    council.check_claims();
}

/// The seed has never heard of the founder's address.
#[test]
fn founder_without_the_key_says_why_it_waits() {
    let directory = Directory::new();
    let founder = voter(&["--state-dir=STATE", "--bootstrap"]);
    let key = key_file(&directory, "key");
    let cluster = Council::found(1, &["--state-dir=STATE", &key, "--seal=require"]);
    let sealed = &cluster.agents[0];
    let council = Council::start(vec![Options { join: vec![sealed.addr().into()], ..founder }]);
    let why = format!("{} has no key in common", sealed.addr());
    eventually("the founder names the sealed node", || {
        let status = stdout(&council.agents[0].client(&["status"]));
        let words: Vec<_> = status.split_whitespace().collect();
        if words.join(" ").contains(&why) { Ok(()) } else { Err(status) }
    });
}

/// Otherwise a rolling update would replace all voters by nodes that they cannot reach.
#[test]
fn new_node_with_a_wrong_key_is_not_ready_beside_another_one() {
    let directory = Directory::new();
    let (key, wrong_key) = (key_file(&directory, "key"), key_file(&directory, "wrong"));
    let council = Council::found(1, &["--state-dir=STATE", &key, "--seal=require"]);
    council.leader_after(0);
    let start = |join, name| {
        let state = format!("--state-dir={}", directory.path(name).display());
        let more = vec![wrong_key.clone(), "--seal=require".into(), state];
        Agent::start(&Options { join, more, ..Options::default() })
    };
    let first = start(vec![], "first");
    let second = start(vec![council.agents[0].addr().into(), first.addr().into()], "second");
    second.wait_until_unready("has not found the council");
    // The other cluster is no seed of this node, which may need no council.
    assert_eq!(request(first.api(), "GET", "/readyz").unwrap().0, 200);
}

/// These nodes know the council from their disks, and find each other.
#[test]
fn members_that_restart_with_a_wrong_key_are_not_ready() {
    let directory = Directory::new();
    let key = key_file(&directory, "key");
    let mut council = Council::found(1, &["--state-dir=STATE", &key, "--seal=require"]);
    council.leader_after(0);
    run(&council.agents[0], &["config", "set", "voters=1"]);
    let (hosts, seed) = (hosts(2), council.agents[0].addr().to_string());
    let join = format!("--join={seed},{}", hosts.join(","));
    council.join(voters_at(&hosts, &["--state-dir=STATE", &key, "--seal=require", &join]));
    for agent in &council.agents[1..] {
        eventually("the member has stored the council", || {
            let (code, why) = request(agent.api(), "GET", "/readyz?leader=1")?;
            if code == 200 { Ok(()) } else { Err(why) }
        });
    }
    key_file(&directory, "key");
    council.restart(&[1, 2]);
    council.agents[1].wait_until_unready("has not found the council");
}

#[test]
fn agent_keeps_its_keys_when_its_key_file_becomes_faulty() {
    let directory = Directory::new();
    let key = key_file(&directory, "key");
    let path = directory.path("key");
    let options = Options { more: vec![key, "--seal=require".into()], ..Options::default() };
    let agent = Agent::start(&options);
    let first = agent.wait_for_log(&["seal=require keys=1 seals_with="]);
    let fingerprint = first.rsplit('=').next().expect("a fingerprint");
    let text = fs::read_to_string(&path).expect("the file");
    write_secret(&path, &format!("{text}nonsense\n"));
    agent.signal(Signal::SIGHUP);
    agent.wait_for_log(&["error key_file=", "keeps its earlier keys: line 2 is no key"]);
    let next = stdout(&midge(&["keygen"]));
    write_secret(&path, &format!("{text}{next}"));
    agent.signal(Signal::SIGHUP);
    agent.wait_for_log(&[&format!("seal=require keys=2 seals_with={fingerprint}")]);
}

/// Parts of a key. No output may contain any of them. An agent could write them as bytes, as decimal or hexadecimal
/// numbers, or in base64, so the list has all these forms.
struct Secret {
    parts: Vec<Vec<u8>>,
}

impl Secret {
    /// A key with known bytes, and its line in a key file.
    fn new() -> (Self, String) {
        let hex = "5e1f90c7a2b34d688f07e6d1c4b95a3312fedc0b77a9864835e2d1900fac6b7d";
        let base64 = "Xh+Qx6KzTWiPB+bRxLlaMxL+3At3qYZINeLRkA+sa30=";
        let raw: Vec<u8> =
            (0..32).map(|at| u8::from_str_radix(&hex[2 * at..][..2], 16).unwrap()).collect();
        let upper = hex.to_uppercase();
        let mut parts: Vec<Vec<u8>> = raw.windows(8).map(Vec::from).collect();
        // Rust prints bytes as decimal numbers.
        parts.extend(
            raw.windows(4).map(|part| format!("{part:?}")[1..].trim_end_matches(']').into()),
        );
        for text in [hex, &upper, base64] {
            parts.extend(text.as_bytes().windows(12).map(Vec::from));
        }
        (Self { parts }, format!("{base64}\n"))
    }

    fn is_in(&self, bytes: &[u8]) -> bool {
        let is_there = |part: &Vec<u8>| bytes.windows(part.len()).any(|window| window == part);
        self.parts.iter().any(is_there)
    }

    fn assert_absent(&self, place: &str, bytes: &[u8]) {
        assert!(!self.is_in(bytes), "{place} contains a part of the key");
    }
}

/// The bytes of all files in a directory.
fn contents(directory: &Path) -> Vec<u8> {
    let entries = fs::read_dir(directory).expect("a directory").flatten();
    entries.filter_map(|entry| fs::read(entry.path()).ok()).flatten().collect()
}

#[test]
fn key_appears_nowhere() {
    let directory = Directory::new();
    let (secret, line) = Secret::new();
    let path = directory.path("key");
    write_secret(&path, &line);
    assert!(secret.is_in(line.as_bytes()), "the search works");
    let seen = directory.path("seen");
    let hook = directory.path("hook");
    write_program(&hook, format!("#!/bin/sh\n{{ env; cat; }} >>{}\n", seen.display()));
    let (key, hook) =
        (format!("--key-file={}", path.display()), format!("--on-event={}", hook.display()));
    let council =
        Council::found(3, &["--state-dir=STATE", "--log=trace", &key, "--seal=require", &hook]);
    let agent = &council.agents[0];
    agent.client(&["tag", "set", "a=b"]);
    agent.client(&["send", "--timeout=1", "text"]);
    // The warning about a faulty line must not repeat the line.
    write_secret(&path, &format!("{line}x{line}"));
    agent.signal(Signal::SIGHUP);
    agent.wait_for_log(&["line 2 is no key"]);
    for path in [
        "/v1/members",
        "/v1/status",
        "/v1/leader",
        "/v1/voters",
        "/v1/config",
        "/v1/recover",
        "/v1/locks",
        "/v1/clock",
        "/v1/stats",
        "/metrics",
        "/v1/nothing",
    ] {
        let (_, answer) = request(agent.api(), "GET", path).expect("an answer");
        secret.assert_absent(path, answer.as_bytes());
    }
    secret.assert_absent("the dump", agent.dump().as_bytes());
    let api = agent.api().to_str().expect("UTF-8");
    let events = ["events", "--json", "--since=0", "--api", api];
    let events = crate::harness::command(&events).stdout(std::process::Stdio::piped()).spawn();
    let events = events.expect("it starts");
    assert!(agent.client(&["leave"]).status.success());
    let events = events.wait_with_output().expect("it ends with the agent").stdout;
    assert!(!events.is_empty());
    secret.assert_absent("the events", &events);
    for (at, agent) in council.agents.iter().enumerate() {
        assert!(agent.log().contains("seal=require"));
        secret.assert_absent("the log", agent.log().as_bytes());
        secret.assert_absent("the state directory", &contents(&council.state(at)));
    }
    secret.assert_absent("what hooks get", &fs::read(seen).expect("a hook has run"));
}

/// Kills an agent by SIGABRT, and returns whether the system has written its memory to a file.
fn leaves_core(directory: &Directory, more: &[&str]) -> bool {
    let program = directory.path("agent");
    let script = format!(
        "#!/bin/sh\nulimit -c unlimited\ncd {} && exec {} \"$@\"\n",
        directory.path("").display(),
        binary().display()
    );
    write_program(&program, script);
    let more = more.iter().map(|option| (*option).to_string()).collect();
    let mut agent = Agent::start(&Options { program, more, ..Options::default() });
    agent.signal(Signal::SIGABRT);
    let status = agent.wait_for_end();
    assert_eq!(status.signal(), Some(Signal::SIGABRT as i32));
    status.core_dumped()
}

#[test]
fn agent_with_a_key_writes_no_core_dump() {
    let directory = Directory::new();
    if !leaves_core(&directory, &[]) {
        return skip("core-dumps");
    }
    let key = key_file(&directory, "key");
    assert!(!leaves_core(&directory, &[&key, "--seal=require"]));
}
