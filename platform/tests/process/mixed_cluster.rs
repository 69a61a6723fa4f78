//! Clusters that are upgraded node by node, with agents of the last release and of this build.
//!
//! Agents of both builds lead, vote and serve requests. Clients check that two agents never lead at the same time: they
//! ask each agent again and again whether it leads. Other tests compare the times in the agents' logs. This is not
//! possible here, because the two builds may log with different clocks.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::claims::{Claim, conflict};
use crate::electing::{hosts, voter};
use crate::harness::{
    Agent, Directory, Options, binary, eventually, released, request, stderr, stdout,
};

/// The number of agents. Three of them vote.
const HOSTS: usize = 4;

/// The length of the client leases. It is longer than the time between two requests to an agent. So if two agents led
/// at the same time, they would grant client leases that overlap. It is shorter than any lease of a leader, because a
/// leader grants no client lease that is longer than its own lease.
const CLIENT_LEASE: Duration = Duration::from_millis(300);

/// Clients that continuously ask each agent whether it leads.
pub(crate) struct Clients {
    is_over: Arc<AtomicBool>,
    claims: Arc<Mutex<Vec<Claim>>>,
    threads: Vec<JoinHandle<()>>,
}

impl Clients {
    pub(crate) fn start(sockets: &[PathBuf]) -> Self {
        let (is_over, claims) =
            (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
        let start = Instant::now();
        let start_client = |(agent, socket): (usize, &PathBuf)| {
            let (is_over, claims) = (Arc::clone(&is_over), Arc::clone(&claims));
            let socket = socket.clone();
            thread::spawn(move || {
                while !is_over.load(Ordering::Relaxed) {
                    claims.lock().expect("no client panics").extend(ask(agent, &socket, start));
                    thread::sleep(Duration::from_millis(10));
                }
            })
        };
        let threads = sockets.iter().enumerate().map(start_client).collect();
        Self { is_over, claims, threads }
    }

    /// Stops the clients. Returns the client leases that they got, sorted by their start.
    pub(crate) fn end(&mut self) -> Vec<Claim> {
        self.is_over.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().expect("no client panics");
        }
        let mut claims = core::mem::take(&mut *self.claims.lock().expect("no client panics"));
        claims.sort_by_key(|claim| claim.from_us);
        claims
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Asks an agent for a client lease. `None` if the agent does not lead, does not run, or answers too late.
fn ask(agent: usize, socket: &Path, start: Instant) -> Option<Claim> {
    let elapsed_us = || start.elapsed().as_micros() as u64;
    let asked_us = elapsed_us();
    let path = format!("/v1/leader?for={}", CLIENT_LEASE.as_millis());
    let (_, answer) = request(socket, "GET", &path).ok()?;
    let answered_us = elapsed_us();
    let answer: Value = serde_json::from_str(&answer).ok()?;
    let token = answer["token"].as_u64().filter(|_| answer["valid"] == "yes")?;
    Claim::from_answer(agent, token, (asked_us, answered_us), CLIENT_LEASE.as_micros() as u64)
}

/// A value in the output of `midge leader`.
fn field<'a>(text: &'a str, name: &str) -> Result<&'a str, String> {
    let mut lines = text.lines().filter_map(|line| line.split_once(' '));
    let found = lines.find(|(key, _)| *key == name);
    found.map(|(_, value)| value.trim()).ok_or_else(|| format!("no {name}: {text}"))
}

struct Cluster {
    agents: Vec<Agent>,
    options: Vec<Options>,
    clients: Clients,
    _directory: Directory,
}

impl Cluster {
    /// Starts a cluster in which all agents run `program`.
    fn found(program: &Path) -> Self {
        Self::found_with(program, &[])
    }

    /// The same with `more` options.
    fn found_with(program: &Path, more: &[&str]) -> Self {
        let directory = Directory::new();
        let hosts = hosts(HOSTS as u32);
        let options: Vec<_> = (0..HOSTS)
            .map(|at| {
                let state = directory.path(&format!("state{at}"));
                let mut options =
                    voter(&[&format!("--state-dir={}", state.display()), &format!("--name=n{at}")]);
                options.more.extend(more.iter().map(ToString::to_string));
                options.program = program.into();
                options.bind.clone_from(&hosts[at]);
                options.api = Some(directory.path(&format!("api{at}")));
                options.join = hosts.iter().filter(|host| **host != hosts[at]).cloned().collect();
                options
            })
            .collect();
        let mut founder = options[0].clone();
        founder.more.push("--bootstrap".into());
        let mut agents = vec![Agent::start(&founder)];
        agents.extend(Agent::start_all(&options[1..]));
        let sockets: Vec<_> = agents.iter().map(|agent| agent.api().to_owned()).collect();
        let clients = Clients::start(&sockets);
        let cluster = Self { agents, options, clients, _directory: directory };
        cluster.agree();
        cluster
    }

    /// Runs a client command against an agent, with the agent's own build. Returns the output.
    fn run(&self, agent: usize, arguments: &[&str]) -> Result<String, String> {
        let output = self.agents[agent].client(arguments);
        if output.status.success() { Ok(stdout(&output)) } else { Err(stderr(&output)) }
    }

    /// Waits until all agents list the same members and the same leader, the leader has a valid lease, and there are
    /// three live voters. Returns the leader and its fencing token.
    fn agree(&self) -> (usize, u64) {
        let mut all: Vec<_> = self.agents.iter().map(Agent::addr).collect();
        all.sort_unstable();
        eventually("all agree on the members and the leader", || {
            let first = self.run(0, &["leader"])?;
            let (leader, token) = (field(&first, "leader")?, field(&first, "token")?);
            for (at, agent) in self.agents.iter().enumerate() {
                let members = self.run(at, &["members", "--quiet"])?;
                let mut listed: Vec<_> = members.lines().collect();
                listed.sort_unstable();
                let named = self.run(at, &["leader"])?;
                let valid = if agent.addr() == leader { "yes" } else { "unknown" };
                let expected = [leader, valid, token];
                let values =
                    ["leader", "valid", "token"].map(|name| field(&named, name).unwrap_or("-"));
                let answer = agent.get("/v1/voters")?;
                let voters = answer["voters"].as_array().ok_or("no voters")?;
                let there = voters.iter().filter(|voter| voter["there"] == true).count();
                if listed != all || values != expected || (voters.len(), there) != (3, 3) {
                    return Err(format!("{first}but {}:\n{members}{named}{answer}", agent.addr()));
                }
            }
            let at = self.agents.iter().position(|agent| agent.addr() == leader);
            let token = token.parse().map_err(|_| format!("no token: {first}"))?;
            Ok((at.ok_or_else(|| format!("no agent of this cluster: {first}"))?, token))
        })
    }

    /// Stops an agent, and starts `program` in its place. The new agent has the same state directory, so it is the same
    /// node.
    fn replace(&mut self, agent: usize, program: &Path) {
        let id = |agent: &Agent| agent.get("/v1/status").expect("the agent answers")["id"].clone();
        let before = id(&self.agents[agent]);
        self.agents[agent].signal(Signal::SIGTERM);
        assert!(self.agents[agent].wait_for_end().success(), "{}", self.agents[agent].log());
        self.options[agent].program = program.into();
        self.start(agent);
        assert_eq!(id(&self.agents[agent]), before, "{}", self.agents[agent].log());
    }

    fn start(&mut self, agent: usize) {
        self.agents[agent] = Agent::start(&self.options[agent]);
    }

    /// Kills the leader, waits until the other agents have elected another one, and starts the killed agent again.
    fn elect(&mut self) {
        let (leader, token) = self.agree();
        self.agents[leader].crash();
        let others: Vec<_> = (0..HOSTS).filter(|at| *at != leader).collect();
        eventually("another one leads", || {
            let leads = |at: &usize| {
                let answer = self.agents[*at].get("/v1/leader").unwrap_or_default();
                answer["valid"] == "yes" && answer["token"].as_u64() > Some(token)
            };
            if others.iter().any(leads) { Ok(()) } else { Err("nobody else leads".into()) }
        });
        self.start(leader);
        self.agree();
    }

    /// The agents that vote, and the others.
    fn voters_and_others(&self) -> [Vec<usize>; 2] {
        let answer = self.agents[0].get("/v1/voters").expect("the agent answers");
        let voters = answer["voters"].as_array().expect("voters");
        let votes = |at: &usize| voters.iter().any(|it| it["addr"] == self.agents[*at].addr());
        (0..HOSTS).partition(votes).into()
    }

    /// Replaces a voter that does not lead by one of the last release, and returns it.
    fn downgrade_follower(&mut self) -> usize {
        let (leader, _) = self.agree();
        let [voters, _] = self.voters_and_others();
        let voter = voters.into_iter().find(|at| *at != leader).expect("another voter");
        self.replace(voter, released());
        self.agree();
        voter
    }

    /// Makes a voter leave, so that the fourth member takes its place. Then starts the agent again.
    fn change_voters(&mut self) {
        let leaver = self.voters_and_others()[0][0];
        self.run(leaver, &["leave"]).expect("the command succeeds");
        assert!(self.agents[leaver].wait_for_end().success(), "{}", self.agents[leaver].log());
        self.start(leaver);
        self.agree();
    }

    /// Changes constants through one agent, and waits until all agents use them.
    fn configure(&self, agent: usize, lease_ms: u32) {
        let lease = format!("lease_ms={lease_ms}");
        // The command fails while no node leads.
        eventually("the leader accepts the constants", || {
            self.run(agent, &["config", "set", &lease, "heartbeat_ms=100"])
        });
        self.wait_for_lease(lease_ms);
    }

    fn wait_for_lease(&self, lease_ms: u32) {
        eventually("all agents use the constants", || {
            for agent in &self.agents {
                let config = agent.get("/v1/config")?;
                if config["lease_ms"] != lease_ms {
                    return Err(format!("{}: {config}", agent.addr()));
                }
            }
            Ok(())
        });
    }

    /// Replaces all agents one by one, so that they run `program`. When half of them do, the cluster also has to elect
    /// a leader, change its voters and change its constants.
    fn replace_all(&mut self, program: &Path) {
        for agent in 0..HOSTS {
            self.replace(agent, program);
            self.agree();
            if agent == HOSTS / 2 - 1 {
                self.elect();
                self.change_voters();
                self.configure(0, 1_500);
                self.configure(HOSTS - 1, 1_000);
            }
        }
    }
}

/// Starts a cluster with the first program, changes all agents to the second one, and changes them back.
fn there_and_back(first: &Path, second: &Path) {
    let mut cluster = Cluster::found(first);
    cluster.replace_all(second);
    cluster.replace_all(first);
    let claims = cluster.clients.end();
    let tokens = claims.chunk_by(|a, b| a.token == b.token).count();
    assert!(tokens > 2, "clients heard of {tokens} leaderships");
    if let Some(conflict) = conflict(&claims) {
        panic!("two leaders: {conflict}");
    }
}

#[test]
fn cluster_of_the_last_release_is_upgraded_and_downgraded() {
    there_and_back(released(), &binary());
}

#[test]
fn cluster_of_this_build_is_downgraded_and_upgraded() {
    there_and_back(&binary(), released());
}

/// A voter that restarts announces its own address, and that it knows no leader. If this voter was the leader, the
/// other members conclude that its leadership is over. But a voter of the last release announces the address of the
/// first voter in the configuration instead of its own. In this test, the first voter is the leader, and does
/// not restart. So the members must not conclude that its leadership is over.
#[test]
fn restart_of_a_voter_of_the_last_release_does_not_end_the_leadership() {
    let mut cluster = Cluster::found(&binary());
    let [_, others] = cluster.voters_and_others();
    let voter = cluster.downgrade_follower();
    for _ in 0..3 {
        cluster.agents[voter].crash();
        cluster.start(voter);
        cluster.agree();
    }
    let log = cluster.agents[others[0]].log();
    assert!(!log.contains("event=lost_leader"), "{log}");
}

#[test]
fn leader_raises_the_default_lease_beside_an_old_voter() {
    let mut cluster = Cluster::found(&binary());
    cluster.wait_for_lease(1_001);
    cluster.downgrade_follower();
    cluster.wait_for_lease(2_000);
    cluster.agents[cluster.agree().0].wait_for_log(&["lease_ms=2000"]);
}

#[test]
fn leader_keeps_a_chosen_lease_beside_an_old_voter() {
    let mut cluster = Cluster::found_with(&binary(), &["--lease=1000"]);
    cluster.downgrade_follower();
    cluster.elect();
    cluster.wait_for_lease(1_000);
}
