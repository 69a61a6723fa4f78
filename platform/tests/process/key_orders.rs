//! `midge key` changes the key of the whole cluster, even under load and while members are away.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::claims::conflict;
use crate::electing::{Council, hosts, voters_at};
use crate::harness::{
    Agent, Directory, Options, Running, add_key, cluster_with, command_with_default_signals,
    eventually, new_key, new_key_file, request, run, stderr, stdout, wait_for_one_view,
};

/// Agents that require sealing, each with a key file of its own.
struct Cluster {
    council: Council,
    directory: Directory,
}

impl Cluster {
    /// Starts agents that all have the same key. `more` are further options.
    fn start(count: usize, more: &[&str]) -> Self {
        let directory = Directory::new();
        let key = new_key();
        (0..count).for_each(|agent| add_key(&directory.path(&format!("keys{agent}")), &key));
        // `Council` replaces # by the number of the agent, and STATE by its state directory.
        let file = format!("--key-file={}#", directory.path("keys").to_str().expect("UTF-8"));
        let options = ["--state-dir=STATE", "--name=n#", &file, "--seal=require"];
        let council = Council::found(count, &[&options, more].concat());
        let cluster = Self { council, directory };
        cluster.wait_for_all(count, |_| true);
        cluster
    }

    fn file(&self, agent: usize) -> PathBuf {
        self.directory.path(&format!("keys{agent}"))
    }

    fn agents(&self) -> &[Agent] {
        &self.council.agents
    }

    /// Adds a new key to the key files of these agents, and waits until the agents have read it. Returns the
    /// fingerprint of the key.
    fn add_key(&self, agents: &[usize]) -> String {
        let key = new_key();
        let known = keys(&self.row(agents[0], agents[0]).expect("an answer"));
        for agent in agents {
            add_key(&self.file(*agent), &key);
            self.agents()[*agent].signal(Signal::SIGHUP);
        }
        let mut added = String::new();
        for agent in agents {
            added = eventually("the agent has the new key", || {
                let row = self.row(*agent, *agent)?;
                let new = keys(&row).into_iter().find(|key| !known.contains(key));
                new.ok_or_else(|| row.to_string())
            });
        }
        added
    }

    fn key_in_use(&self) -> String {
        keys(&self.row(0, 0).expect("an answer")).remove(0)
    }

    /// What the agent `by` lists about the agent `about`.
    fn row(&self, by: usize, about: usize) -> Result<Value, String> {
        let rows = list(&self.agents()[by])?;
        rows.get(&format!("n{about}")).cloned().ok_or_else(|| format!("{rows:?}"))
    }

    /// Waits until each agent lists `count` members that require sealing and for which `is_right` holds.
    fn wait_for_all(&self, count: usize, is_right: impl Fn(&Value) -> bool) {
        eventually("all members have the right keys", || {
            self.agents().iter().try_for_each(|agent| {
                let rows = list(agent)?;
                let has_keys = |row: &Value| row["sealing"] == "require" && is_right(row);
                let right = rows.values().filter(|row| has_keys(row)).count();
                if right == count { Ok(()) } else { Err(format!("{rows:?}\n{}", agent.log())) }
            })
        });
    }
}

/// What `midge key list` prints about each member, by the member's name.
fn list(agent: &Agent) -> Result<BTreeMap<String, Value>, String> {
    let output = agent.client(&["key", "list", "--json"]);
    if !output.status.success() {
        return Err(stderr(&output));
    }
    let rows = stdout(&output);
    let rows = rows.lines().map(|line| {
        let row: Value = serde_json::from_str(line).expect("JSON");
        (row["name"].as_str().expect("a name").into(), row)
    });
    Ok(rows.collect())
}

fn keys(row: &Value) -> Vec<String> {
    let keys = row["keys"].as_array().expect("keys");
    keys.iter().map(|key| key.as_str().expect("a fingerprint").into()).collect()
}

/// Returns a condition for a member's row: the member seals with `key`. The first key in a row is the one that the
/// member seals with.
fn seals_with(key: &str) -> impl Fn(&Value) -> bool {
    move |row| row["keys"][0] == key
}

/// Runs a command that has to fail with these parts in its message.
fn refused(agent: &Agent, arguments: &[&str], parts: &[&str]) {
    let output = agent.client(arguments);
    let text = stderr(&output);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}: {}{text}", stdout(&output));
    assert!(parts.iter().all(|part| text.contains(part)), "{arguments:?}: {text}");
}

#[test]
fn cluster_under_load_changes_its_key_without_a_suspicion_or_a_lost_message() {
    let cluster = Cluster::start(4, &["--period=1000", "--lease=8000"]);
    let agents = cluster.agents();
    let first = cluster.key_in_use();
    let leader = cluster.council.leader_after(0);
    let start = |agent: &Agent, arguments: &[&str]| {
        let api = ["--api", agent.api().to_str().expect("UTF-8")];
        Running::start(&mut command_with_default_signals(&[arguments, &api].concat()))
    };
    let start_with_program = |agent: &Agent, arguments: &[&str], program: &[&str]| {
        let api = ["--api", agent.api().to_str().expect("UTF-8"), "--"];
        Running::start(&mut command_with_default_signals(&[arguments, &api, program].concat()))
    };
    let _programs: Vec<_> =
        agents.iter().map(|agent| start(agent, &["inbox", "--exec", "cat"])).collect();
    let mut lock = start_with_program(&agents[2], &["lock", "work"], &["sleep", "1000"]);
    eventually("the lock is held", || {
        let locks = agents[2].get("/v1/locks")?;
        if locks.to_string().contains("work") { Ok(()) } else { Err(locks.to_string()) }
    });
    eventually("the programs answer", || {
        let output = agents[1].client(&["broadcast", "ready?", "--json"]);
        if output.status.success() { Ok(()) } else { Err(stdout(&output)) }
    });
    let (is_over, sent) = (AtomicBool::new(false), [(); 2].map(|()| AtomicU32::new(0)));
    thread::scope(|scope| {
        let senders = [(1, &sent[0]), (3, &sent[1])].map(|(at, sent)| {
            let (is_over, api) = (&is_over, agents[at].api());
            scope.spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    let answer = request(api, "POST", "/v1/send").expect("an answer");
                    assert_eq!(answer.0, 200, "after {sent:?} messages: {}", answer.1);
                    sent.fetch_add(1, Ordering::Relaxed);
                }
            })
        });
        let second = cluster.add_key(&[0, 1, 2, 3]);
        let printed = run(&agents[1], &["key", "use", &second]);
        assert_eq!(printed, format!("{second} seals on 4 members\n"));
        cluster.wait_for_all(4, seals_with(&second));
        let printed = run(&agents[3], &["key", "remove", &first]);
        assert_eq!(printed, format!("{first} is removed on 4 members\n"));
        cluster.wait_for_all(4, |row| keys(row) == [second.clone()]);
        eventually("both senders have sent some messages", || {
            let has_sent = |sent: &AtomicU32| sent.load(Ordering::Relaxed) > 10;
            if sent.iter().all(has_sent) { Ok(()) } else { Err(format!("{sent:?}")) }
        });
        is_over.store(true, Ordering::Relaxed);
        for sender in senders {
            sender.join().expect("no message is lost");
        }
    });
    assert!(lock.try_wait().expect("a process").is_none(), "the lock is still held");
    let claims = cluster.council.claims();
    assert!(claims.iter().all(|claim| claim.token == leader.token), "{claims:?}");
    assert!(conflict(&claims).is_none());
    for agent in agents {
        assert!(!agent.log().contains("event=member_suspected"), "{}", agent.log());
    }
}

#[test]
fn refusal_names_the_member_that_a_change_of_keys_would_cut_off() {
    let cluster = Cluster::start(3, &[]);
    let agents = cluster.agents();
    let first = cluster.key_in_use();
    refused(&agents[0], &["key", "use", "0123456789abcdef"], &["no member has this key"]);
    refused(&agents[0], &["key", "remove", "0123456789abcdef"], &["no member has this key"]);
    let second = cluster.add_key(&[0, 1]);
    let parts = ["Add the key to each key file that lacks it", "n2 ", " lacks the key"];
    refused(&agents[0], &["key", "use", &second], &parts);
    let parts = ["n0 ", "n1 ", "n2 ", "seals with this key"];
    refused(&agents[1], &["key", "remove", &first], &parts);
    cluster.wait_for_all(3, seals_with(&first));
    // `key remove` does not change the key files, so the file of the first agent still has the second key. When the
    // agent reads the file again, it must not accept this key.
    run(&agents[2], &["key", "remove", &second]);
    cluster.wait_for_all(3, |row| keys(row) == [first.clone()]);
    agents[0].signal(Signal::SIGHUP);
    agents[0].wait_for_log(&["signal=SIGHUP"]);
    refused(&agents[0], &["key", "use", &second], &["this key was removed"]);
    // The third agent stands for a stranger that has joined with a leaked key.
    let (third, without) = (cluster.add_key(&[0, 1]), format!("--without={}", agents[2].addr()));
    refused(&agents[0], &["key", "use", &third], &["--without ADDR", "n2 "]);
    assert!(run(&agents[0], &["key", "use", &third, &without]).contains("seals on 2 members"));
    assert!(run(&agents[1], &["key", "remove", &first, &without]).contains("removed on 2 members"));
    agents[0].wait_for_state(agents[2].addr(), "failed");
    // The command takes the fingerprint of a key, not the key itself.
    let usage = agents[0].client(&["key", "use", new_key().trim()]);
    assert_eq!(usage.status.code(), Some(2), "{}", stderr(&usage));
}

#[test]
fn member_that_was_away_adopts_the_newest_choice_of_keys() {
    let mut cluster = Cluster::start(4, &[]);
    let first = cluster.key_in_use();
    let second = cluster.add_key(&[0, 1, 2, 3]);
    cluster.council.agents[3].crash();
    let away = cluster.agents()[3].addr().to_string();
    cluster.agents()[0].wait_for_state(&away, "failed");
    let printed = run(&cluster.agents()[0], &["key", "use", &second]);
    assert!(printed.contains("seals on 3 members"), "{printed}");
    assert!(printed.contains(&format!("away: n3 {away}")), "{printed}");
    run(&cluster.agents()[0], &["key", "remove", &first]);
    let row = cluster.row(0, 3).expect("an answer");
    assert_eq!(row["sealing"], "away");
    // After its restart, the member still seals with the first key. The other members have removed this key.
    cluster.council.restart(&[3]);
    cluster.wait_for_all(4, |row| keys(row) == [second.clone()]);
}

/// The founders know each other, and seal with a key that the cluster refuses.
#[test]
fn founders_join_a_cluster_that_has_removed_their_first_key() {
    let mut cluster = Cluster::start(3, &[]);
    let (first, second) = (cluster.key_in_use(), cluster.add_key(&[0, 1, 2]));
    run(&cluster.agents()[0], &["key", "use", &second]);
    run(&cluster.agents()[0], &["key", "remove", &first]);
    let file = format!("--key-file={}", cluster.file(0).display());
    let more = ["--state-dir=STATE", "--name=n#", "--bootstrap", &file, "--seal=require"];
    let hosts = hosts(3);
    let join = [&hosts[..], &[cluster.agents()[0].addr().to_string()]].concat();
    let founders = voters_at(&hosts, &more).into_iter();
    cluster.council.join(founders.map(|it| Options { join: join.clone(), ..it }).collect());
    wait_for_one_view(&cluster.agents().iter().collect::<Vec<_>>());
    cluster.wait_for_all(6, |row| keys(row) == [second.clone()]);
    cluster.council.check_claims();
}

#[test]
fn choice_of_a_key_survives_an_immediate_restart_of_all_nodes() {
    let mut cluster = Cluster::start(3, &[]);
    let second = cluster.add_key(&[0, 1, 2]);
    run(&cluster.agents()[1], &["key", "use", &second]);
    cluster.council.agents.iter_mut().for_each(Agent::crash);
    cluster.council.restart(&[0, 1, 2]);
    for agent in cluster.agents() {
        agent.wait_for_log(&["key_version=1 ", &format!("seals_with={second}")]);
    }
    cluster.wait_for_all(3, seals_with(&second));
    // The file `keys` stores which key was chosen. An agent without this file asks the other members.
    fs::remove_file(cluster.council.state(2).join("keys")).expect("the file is there");
    cluster.council.restart(&[2]);
    cluster.wait_for_all(3, seals_with(&second));
}

#[test]
fn simultaneous_changes_by_two_operators_end_with_one_key() {
    let cluster = Cluster::start(4, &[]);
    let agents = cluster.agents();
    let choices = [cluster.add_key(&[0, 1, 2, 3]), cluster.add_key(&[0, 1, 2, 3])];
    for round in 0..4 {
        let outputs = thread::scope(|scope| {
            let operators = [0, 1].map(|at| {
                let key = &choices[(at + round) % 2];
                scope.spawn(move || agents[at].client(&["key", "use", key]))
            });
            operators.map(|operator| operator.join().expect("it ends"))
        });
        let done = outputs.iter().filter(|output| output.status.success()).count();
        let errors = outputs.each_ref().map(stderr);
        assert!(done > 0, "{errors:?}");
        let is_known = |error: &String| error.is_empty() || error.contains("at the same time");
        assert!(errors.iter().all(is_known), "{errors:?}");
        let newest = cluster.row(0, 0).expect("an answer");
        cluster.wait_for_all(4, |row| {
            row["keys"][0] == newest["keys"][0] && row["version"] == newest["version"]
        });
    }
}

#[test]
fn member_that_cannot_write_its_state_keeps_the_old_key_and_is_reported() {
    let cluster = Cluster::start(3, &[]);
    let agents = cluster.agents();
    let first = cluster.key_in_use();
    let second = cluster.add_key(&[0, 1, 2]);
    // The agent cannot write its file `keys.new`, because a directory has this name.
    let obstacle = cluster.council.state(2).join("keys.new");
    fs::create_dir(&obstacle).expect("a directory");
    let printed = run(&agents[0], &["key", "use", &second]);
    assert!(printed.contains("seals on 2 members\nnot confirmed: n2 "), "{printed}");
    assert!(printed.contains("cannot write to its state directory"), "{printed}");
    assert!(seals_with(&first)(&cluster.row(1, 2).expect("an answer")));
    refused(&agents[0], &["key", "remove", &first], &["n2 ", "seals with this key"]);
    fs::remove_dir(obstacle).expect("the directory is empty");
    run(&agents[1], &["key", "use", &second]);
    cluster.wait_for_all(3, seals_with(&second));
}

#[test]
fn members_without_a_key_are_listed_and_prevent_a_change() {
    let directory = Directory::new();
    let file = directory.path("key");
    new_key_file(&file);
    let file = format!("--key-file={}", file.to_str().expect("UTF-8"));
    let named = |name: &str| format!("--name={name}");
    let with_key = |name| vec![named(name), file.clone(), "--seal=accept".into()];
    let agents = cluster_with(4, |at| match at {
        0 => Options { more: with_key("a"), ..Options::default() },
        1 => Options { more: with_key("b"), ..Options::default() },
        2 => Options { more: vec![named("c")], ..Options::default() },
        _ => Options { more: vec![named("d"), "--tag=locks=no".into()], ..Options::default() },
    });
    let rows = eventually("the list shows which members have a key", || {
        let rows = list(&agents[0])?;
        let sealing = ["a", "b", "c", "d"].map(|name| rows.get(name).map(|row| &row["sealing"]));
        let expected = ["accept", "accept", "plain", "plain"].map(Value::from);
        if sealing == expected.each_ref().map(Some) { Ok(rows) } else { Err(format!("{rows:?}")) }
    });
    let key = keys(&rows["a"]).remove(0);
    let parts = ["nothing has changed", "c ", "has no key", "d ", "cannot be asked"];
    refused(&agents[0], &["key", "use", &key], &parts);
    refused(&agents[2], &["key", "list"], &["this agent has no key"]);
}
