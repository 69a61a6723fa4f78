//! Agents that elect a leader. Their logs show whether two of them claimed to lead at the same time.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use midge_agent::clock::monotonic;
use nix::sys::signal::Signal;

use crate::claims::{Claim, claims, conflict};
use crate::harness::{
    Agent, Directory, Options, command_with_default_signals, eventually, stdout, wait_for_one_view,
};

/// Options of an agent that may vote at once and logs its claims. No other process uses the agent's address, so the
/// agent can use it again after a restart.
pub(crate) fn voter(more: &[&str]) -> Options {
    let mut options = vec!["--log=debug".into(), "--eligible-after=0".into()];
    options.extend(more.iter().map(|option| (*option).to_string()));
    Options { bind: hosts(1).remove(0), more: options, ..Options::default() }
}

/// The options of [`voter`] for several agents, one at each of these addresses.
pub(crate) fn voters_at(hosts: &[String], more: &[&str]) -> Vec<Options> {
    hosts.iter().map(|host| Options { bind: host.clone(), ..voter(more) }).collect()
}

/// Addresses that no other test uses.
pub(crate) fn hosts(count: u32) -> Vec<String> {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let number = std::process::id().wrapping_mul(256) + NEXT.fetch_add(count, Ordering::Relaxed);
    // 127.0.0.1 is left out: other programs use it.
    let host = |n| Ipv4Addr::from(0x7f00_0100 + number.wrapping_add(n) % 0x00ff_fe00);
    (0..count).map(|n| format!("{}:6434", host(n))).collect()
}

/// Waits until an agent has sent this many more probes. Tests do this before they check that something has not
/// happened.
pub(crate) fn wait_for_probes(agent: &Agent, times: u64) {
    let stats = agent.get("/v1/stats").expect("the agent answers");
    let before = stats["probes"].as_u64().expect("a number");
    let mut sent = before;
    while sent < before + times {
        // On a busy machine, probes come late. So each one has a time limit of its own.
        sent = eventually("the agent sends another probe", || {
            let stats = agent.get("/v1/stats")?;
            stats["probes"].as_u64().filter(|now| *now > sent).ok_or_else(|| stats.to_string())
        });
    }
}

/// The present time on the clock of the logged claims, in microseconds.
pub(crate) fn now_us() -> u64 {
    monotonic::uptime_us(monotonic::now())
}

/// Options for tests in which the leader should stay the same. On a busy machine, a lease of the default length could
/// end. [`Council`] replaces STATE by a path.
pub(crate) const LONG_LEASE: &[&str] = &["--state-dir=STATE", "--lease=8000"];

/// Converts a time of the API, in Unix milliseconds, to the clock of the logged claims.
fn to_claims_us(unix_ms: u64) -> u64 {
    // The clock of the claims is read first. If the process is interrupted between the two readings, the result is too
    // early, never too late.
    let now_us = now_us();
    let unix = SystemTime::now().duration_since(UNIX_EPOCH).expect("the clock is later than 1970");
    (now_us + unix_ms * 1_000).saturating_sub(unix.as_micros() as u64)
}

/// The agents of one council. In the options of an agent, STATE stands for its state directory, and # for its number.
pub(crate) struct Council {
    directory: Directory,
    pub(crate) agents: Vec<Agent>,
    options: Vec<Options>,
    /// For each agent, the logs from before its last restart.
    before: Vec<String>,
}

impl Council {
    /// Starts `count` agents with the options `more`. The first one founds a council, and the others join it. Then
    /// waits until three agents vote, or until the only agent does. `count` must not be 2: only one of two agents
    /// votes, but this function would wait for both.
    pub(crate) fn found(count: usize, more: &[&str]) -> Self {
        let council = Self::found_by(
            voter(&[more, &["--bootstrap"]].concat()),
            (1..count).map(|_| voter(more)),
        );
        council.wait_until_settled(count.min(3));
        council
    }

    /// An agent with the tag `locks=no` founds a council. Its lease is long, so that it goes on leading. The other
    /// agents join with the options `more`, and never vote, so that it has no successor.
    pub(crate) fn led_without_locks(count: usize, more: &[&str]) -> Self {
        let founder = voter(&[LONG_LEASE, &["--bootstrap", "--tag=locks=no"]].concat());
        Self::found_by(founder, (1..count).map(|_| voter(&[more, &["--voter=never"]].concat())))
    }

    /// Starts the founder, and lets the others join it.
    pub(crate) fn found_by(founder: Options, others: impl IntoIterator<Item = Options>) -> Self {
        let mut council = Self::start(vec![founder]);
        let seed = council.agents[0].addr().to_string();
        let join = |options| Options { join: vec![seed.clone()], ..options };
        council.join(others.into_iter().map(join).collect());
        wait_for_one_view(&council.agents.iter().collect::<Vec<_>>());
        council
    }

    /// All agents found a council together. Each one has the addresses of all in `--bootstrap-members`.
    pub(crate) fn listed(count: u32, more: &[&str]) -> Self {
        let hosts = hosts(count);
        let list = format!("--bootstrap-members={}", hosts.join(","));
        let options = voters_at(&hosts, &[&[list.as_str()], more].concat());
        let council = Self::start(options);
        council.wait_until_settled(count as usize);
        council
    }

    /// Starts the first agents, all at once.
    pub(crate) fn start(options: Vec<Options>) -> Self {
        let directory = Directory::new();
        let mut council =
            Self { directory, agents: Vec::new(), options: Vec::new(), before: Vec::new() };
        council.join(options);
        council
    }

    /// Starts further agents, all at once.
    pub(crate) fn join(&mut self, mut options: Vec<Options>) {
        let known = self.agents.len();
        for (at, options) in options.iter_mut().enumerate() {
            let (state, number) = (self.state(known + at), (known + at).to_string());
            let state = state.to_str().expect("UTF-8");
            for more in &mut options.more {
                *more = more.replace("STATE", state).replace('#', &number);
            }
        }
        self.agents.extend(Agent::start_all(&options));
        self.options.extend(options);
        self.before.resize(self.agents.len(), String::new());
    }

    /// The state directory of an agent.
    pub(crate) fn state(&self, agent: usize) -> PathBuf {
        self.directory.path(&format!("state{agent}"))
    }

    /// Changes both slots in the file `council` of an agent that does not run, and corrects their checksums.
    pub(crate) fn edit_slots(&self, agent: usize, edit: impl Fn(&mut [u8])) {
        edit_slots(&self.state(agent), edit);
    }

    /// Waits until every agent has logged this number of voters.
    pub(crate) fn wait_for_voters(&self, count: usize) {
        for agent in &self.agents {
            agent.wait_for_log(&["event=voters", &format!(" voters={count} ")]);
        }
    }

    /// Waits until a new council has this number of voters, and no longer depends on its founder.
    pub(crate) fn wait_until_settled(&self, count: usize) {
        self.wait_for_voters(count);
        for agent in self.agents.iter().filter(|_| count > 1) {
            eventually("the change of voters is over", || {
                let answer = agent.get("/v1/voters")?;
                if answer["fault_tolerant"] == true { Ok(()) } else { Err(answer.to_string()) }
            });
        }
    }

    /// Waits until every agent lists three live voters. A voter that has restarted with another node id does not count.
    pub(crate) fn wait_for_three_live_voters(&self) {
        eventually("every agent lists three live voters", || {
            for agent in &self.agents {
                let answer = agent.get("/v1/voters")?;
                let voters = answer["voters"].as_array().ok_or("no voters")?;
                if voters.iter().filter(|voter| voter["there"] == true).count() != 3 {
                    return Err(format!("{}: {answer}", agent.addr()));
                }
            }
            Ok(())
        });
    }

    /// Waits until an operator can recover the council by force on this agent.
    pub(crate) fn wait_for_possible_recovery(&self, agent: usize) {
        eventually("a forced recovery is possible", || {
            let plan = self.agents[agent].get("/v1/recover")?;
            if plan["possible"] == true { Ok(()) } else { Err(plan.to_string()) }
        });
    }

    /// From its next start on, the agent runs without the founding options.
    pub(crate) fn remove_founding_options(&mut self, agent: usize) {
        self.options[agent].more.retain(|option| !option.starts_with("--bootstrap"));
    }

    /// Sends SIGTERM to these agents at once, and waits until they have ended.
    pub(crate) fn terminate(&mut self, agents: &[usize]) {
        agents.iter().for_each(|at| self.agents[*at].signal(Signal::SIGTERM));
        for &at in agents {
            assert_eq!(self.agents[at].wait_for_end().code(), Some(0));
        }
    }

    /// Kills these agents if they still run, and starts them again at their old addresses.
    pub(crate) fn restart(&mut self, agents: &[usize]) {
        let hosts: Vec<_> = self.agents.iter().map(|agent| agent.addr().to_string()).collect();
        self.restart_at(agents, &hosts);
    }

    /// Like [`restart`](Self::restart) for the first `count` agents, but they get only each other as seeds.
    pub(crate) fn restart_apart(&mut self, count: usize) {
        let hosts: Vec<_> = self.agents[..count].iter().map(|it| it.addr().to_string()).collect();
        self.restart_at(&Vec::from_iter(0..count), &hosts);
    }

    /// Kills all agents, and starts them again at new addresses.
    pub(crate) fn move_all(&mut self) {
        let all: Vec<_> = (0..self.agents.len()).collect();
        self.restart_at(&all, &hosts(all.len() as u32));
    }

    /// Kills all agents, and starts each again at the former address of another one.
    pub(crate) fn swap_addresses(&mut self) {
        let all: Vec<_> = (0..self.agents.len()).collect();
        let mut hosts: Vec<_> = self.agents.iter().map(|agent| agent.addr().to_string()).collect();
        hosts.rotate_left(1);
        self.restart_at(&all, &hosts);
    }

    /// The options of the next start of this agent.
    pub(crate) fn options_of(&mut self, agent: usize) -> &mut Options {
        &mut self.options[agent]
    }

    /// Kills this agent, and starts it again at another address.
    pub(crate) fn move_to(&mut self, agent: usize, host: &str) {
        let mut hosts: Vec<_> = self.agents.iter().map(|it| it.addr().to_string()).collect();
        hosts[agent] = host.to_string();
        self.restart_at(&[agent], &hosts);
    }

    fn restart_at(&mut self, agents: &[usize], hosts: &[String]) {
        for &at in agents {
            self.agents[at].crash();
            self.before[at] += &self.agents[at].log();
            self.options[at].join =
                hosts.iter().filter(|host| **host != hosts[at]).cloned().collect();
            self.options[at].bind.clone_from(&hosts[at]);
        }
        // `Agent::start` does not wait for the other agents, so the agents can start one after another.
        for &at in agents {
            self.agents[at] = Agent::start(&self.options[at]);
        }
    }

    /// All claims that the agents have logged so far.
    pub(crate) fn claims(&self) -> Vec<Claim> {
        let log = |(agent, before): (&Agent, &String)| before.clone() + &agent.log();
        claims(&self.agents.iter().zip(&self.before).map(log).collect::<Vec<_>>())
    }

    /// Waits until an agent leads with a fencing token that is greater than `token`.
    pub(crate) fn leader_after(&self, token: u64) -> Claim {
        eventually("a node leads", || {
            let claims = self.claims();
            let last = claims.last().filter(|c| c.token > token && c.until_us > now_us());
            last.copied().ok_or_else(|| format!("{claims:?}"))
        })
    }

    /// Waits until all agents name the same leader. Returns its fencing token.
    pub(crate) fn wait_for_one_leader(&self) -> u64 {
        eventually("all agents name one leader", || {
            let token = self.leader_after(0).token;
            for agent in &self.agents {
                let answer = agent.get("/v1/leader")?;
                if answer["valid"] == "no" || answer["token"] != token {
                    return Err(format!("{}: {answer}", agent.addr()));
                }
            }
            Ok(token)
        })
    }

    /// Takes a lock through this agent, and gives it back. Returns its fencing token.
    pub(crate) fn lock_token(&self, agent: usize) -> u64 {
        let api = self.agents[agent].api().to_str().expect("UTF-8");
        let lock = ["lock", "probe", "--wait=60", "--api", api, "--", "printenv", "MIDGE_TOKEN"];
        let output = command_with_default_signals(&lock).output().expect("the binary runs");
        stdout(&output).trim().parse().unwrap_or_else(|_| panic!("{output:?}"))
    }

    /// Waits until an agent other than `agent` leads. While `agent` leads, this function tells it to transfer its
    /// leadership.
    pub(crate) fn leader_other_than(&self, agent: usize) -> Claim {
        eventually("another agent leads", || {
            let leader = self.leader_after(0);
            if leader.agent != agent {
                return Ok(leader);
            }
            let answer = self.agents[agent].post("/v1/transfer")?;
            Err(format!("{leader}: {answer:?}"))
        })
    }

    /// Asks the leader for a client lease of this length. Returns the leader, and the lease end on the clock of the
    /// logged claims.
    pub(crate) fn client_lease(&self, ms: u32) -> (Claim, u64) {
        eventually("the leader grants a client lease", || {
            let leader = self.leader_after(0);
            let told = self.agents[leader.agent].get(&format!("/v1/leader?for={ms}"))?;
            let is_granted = told["valid"] == "yes" && told["token"] == leader.token;
            let until = told["valid_until"].as_u64().filter(|_| is_granted);
            until.map(|until| (leader, to_claims_us(until))).ok_or_else(|| told.to_string())
        })
    }

    /// Checks that there was never more than one leader at a time, and that fencing tokens rose.
    pub(crate) fn check_claims(&self) {
        let claims = self.claims();
        assert!(!claims.is_empty(), "no node has led");
        if let Some(conflict) = conflict(&claims) {
            panic!("two leaders, or a token that did not rise: {conflict}\n{claims:#?}");
        }
    }
}

/// Changes both slots of the file `council` in a state directory, and mends their checksums.
pub(crate) fn edit_slots(state: &Path, edit: impl Fn(&mut [u8])) {
    let file = state.join("council");
    let mut bytes = std::fs::read(&file).unwrap();
    for start in [0, 4_096] {
        let (content, sum) = bytes[start..start + 1_024].split_at_mut(1_020);
        edit(content);
        sum.copy_from_slice(&midge::wire::crc_32c(content).to_le_bytes());
    }
    std::fs::write(&file, bytes).unwrap();
}
