//! The agents of a scenario, and their logs.

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write as _;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use netlab::{Agent, Host, Kind, Network, View, last_lines, until};
use nix::sys::signal::Signal;

use crate::late::Late;

/// The result of a scenario: a sentence with figures, or an error.
pub(crate) type Outcome<T = String> = Result<T, Box<dyn Error>>;

/// An agent ends within this time after SIGTERM: 25 s and the longest promise for its vote, and 3 s to tell the members.
const DEPARTURE: Duration = Duration::from_secs(31);

/// Agents on the hosts of a network. All of them join through the agent on host 0.
pub(crate) struct Cluster<'a> {
    pub(crate) network: &'a Network,
    kind: Kind,
    /// More arguments for new agents. `#` stands for the number of the host.
    pub(crate) extra_arguments: Vec<String>,
    /// The directory of the scenario, and that of the present agents.
    root: PathBuf,
    directory: PathBuf,
    agents: BTreeMap<Ipv4Addr, Agent>,
    /// For each host whose log `logged` reads: where reading begins, in bytes from the start of the log.
    checked_from: BTreeMap<Ipv4Addr, usize>,
}

impl<'a> Cluster<'a> {
    pub(crate) fn new(kind: Kind, network: &'a Network, directory: PathBuf) -> Self {
        Self {
            network,
            kind,
            extra_arguments: Vec::new(),
            root: directory.clone(),
            directory,
            agents: BTreeMap::new(),
            checked_from: BTreeMap::new(),
        }
    }

    /// Kills all agents. The next ones get a directory of this name for their files.
    pub(crate) fn start_over(&mut self, name: &str) -> Outcome<()> {
        self.agents.clear();
        self.directory = self.root.join(name);
        Ok(fs::create_dir(&self.directory)?)
    }

    /// The program of the agents.
    pub(crate) fn program(&self) -> &Path {
        self.kind.program()
    }

    /// The address of a host.
    pub(crate) fn address(&self, host: usize) -> Ipv4Addr {
        self.network.hosts()[host].address()
    }

    /// Starts an agent on each of these hosts, and does not wait until the agents have joined.
    pub(crate) fn start(&mut self, hosts: impl IntoIterator<Item = usize>) -> Outcome<()> {
        for number in hosts {
            let host = &self.network.hosts()[number];
            let with_number = |argument: &String| argument.replace('#', &number.to_string());
            let more: Vec<String> = self.extra_arguments.iter().map(with_number).collect();
            let agent = Agent::start(&self.kind, host, self.address(0), &self.directory, &more)?;
            self.agents.insert(host.address(), agent);
        }
        Ok(())
    }

    /// Starts agents on the first `size` hosts, and waits until each agent lists all agents. Returns how long it took.
    pub(crate) fn form(&mut self, size: usize) -> Outcome<Duration> {
        let start = Instant::now();
        self.start(0..size)?;
        self.await_one_view(Duration::from_secs(30))?;
        Ok(start.elapsed())
    }

    /// Kills the agent of a host, by dropping it.
    pub(crate) fn crash(&mut self, host: usize) {
        let address = self.address(host);
        self.agents.remove(&address);
    }

    /// Sends SIGTERM to agents, and waits until each has ended with status 0.
    pub(crate) fn leave(&mut self, hosts: impl IntoIterator<Item = usize>) -> Outcome<()> {
        let runs = |host: &usize| self.agents.contains_key(&self.address(*host));
        let hosts: Vec<usize> = hosts.into_iter().filter(runs).collect();
        hosts.iter().for_each(|host| self.signal(*host, Signal::SIGTERM));
        self.await_exit(hosts)
    }

    /// Waits until these agents, which have got SIGTERM, have ended with status 0.
    pub(crate) fn await_exit(&mut self, hosts: Vec<usize>) -> Outcome<()> {
        let addresses: Vec<Ipv4Addr> = hosts.into_iter().map(|host| self.address(host)).collect();
        let mut leaving: Vec<Agent> =
            addresses.iter().filter_map(|address| self.agents.remove(address)).collect();
        let mut failed = None;
        until(DEPARTURE, || {
            leaving.retain_mut(|agent| match agent.ended() {
                None => true,
                Some(0) => false,
                Some(status) => {
                    failed = Some(format!("{} left with status {status}", agent.address()));
                    false
                }
            });
            leaving.is_empty()
        })
        .ok_or_else(|| format!("{} agents still run {DEPARTURE:?} after SIGTERM", leaving.len()))?;
        failed.map_or(Ok(()), |failed| Err(failed.into()))
    }

    /// Sends a signal to the agent of a host.
    pub(crate) fn signal(&self, host: usize, signal: Signal) {
        self.agents[&self.address(host)].signal(signal);
    }

    /// Waits until each agent lists all agents, and no others. Returns how long it took.
    pub(crate) fn await_one_view(&mut self, timeout: Duration) -> Outcome<Duration> {
        let all = self.addresses();
        self.await_view(&all, &all, timeout)
    }

    /// Waits until each of these agents lists exactly the members in `view`. Returns how long it took.
    pub(crate) fn await_view(
        &mut self,
        of: &[Ipv4Addr],
        view: &View,
        timeout: Duration,
    ) -> Outcome<Duration> {
        let agents = &mut self.agents;
        let agreed = || {
            let mut asked = agents.iter_mut().filter(|(address, _)| of.contains(address));
            asked.all(|(_, agent)| agent.view() == *view)
        };
        until(timeout, agreed).ok_or_else(|| {
            let (agents, members, time) = (of.len(), view.len(), timeout.as_secs());
            format!("after {time} s, some of {agents} agents do not list exactly the {members} expected members")
                .into()
        })
    }

    /// Describes each agent whose list of members is wrong.
    pub(crate) fn describe_wrong_views(&mut self) -> String {
        let all = self.addresses();
        let mut text = String::new();
        for (address, agent) in &mut self.agents {
            let view = agent.view();
            let extra: Vec<_> = view.iter().filter(|other| !all.contains(other)).collect();
            let missing: Vec<_> = all.iter().filter(|other| !view.contains(other)).collect();
            if view.is_empty() {
                let _ = write!(text, "\n  {address} does not answer");
            } else if view != all {
                let _ = write!(text, "\n  {address} lists {} members; ", view.len());
                let _ = write!(text, "{} too many: {extra:?}; ", extra.len());
                let _ = write!(text, "{} missing: {missing:?}", missing.len());
            }
        }
        if text.is_empty() { "by now, each agent lists all agents".into() } else { text }
    }

    /// Makes `logged` and `expect_no_failure` read only later log lines. If a host has no agent at the time of this
    /// call, they skip its log.
    pub(crate) fn check_from_now(&mut self) {
        self.checked_from = self.agents.keys().map(|host| (*host, self.log(*host).len())).collect();
    }

    /// Returns the log lines that report this event about one of these members. Lines from before the last call of
    /// `check_from_now` do not count.
    pub(crate) fn logged(&self, event: &str, about: &[Ipv4Addr]) -> Vec<String> {
        let mut found = Vec::new();
        for (host, start) in &self.checked_from {
            let log = self.log(*host);
            let lines =
                log[*start..].lines().filter(|line| line.contains(&format!("event={event} ")));
            let about = |line: &&str| {
                about.iter().any(|address| line.contains(&format!("addr={address}:")))
            };
            found.extend(lines.filter(about).map(|line| format!("{host}: {line}")));
        }
        found
    }

    /// Returns an error if an agent has declared one of these healthy members failed. The error is a [`Late`], because
    /// a busy machine can cause this.
    pub(crate) fn expect_no_failure(&self, healthy: &[Ipv4Addr]) -> Outcome<()> {
        let failed = self.logged("member_failed", healthy);
        match failed.first() {
            None => Ok(()),
            Some(first) => {
                let count = failed.len();
                Err(Late(format!("{count} false failures of healthy members; first {first}"))
                    .into())
            }
        }
    }

    /// All agents.
    pub(crate) fn agents(&self) -> impl Iterator<Item = &Agent> {
        self.agents.values()
    }

    /// The addresses of all agents.
    pub(crate) fn addresses(&self) -> View {
        self.agents.keys().copied().collect()
    }

    /// The path of a file in the directory of this scenario, as text.
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    /// The last lines in the log of a host.
    pub(crate) fn last_log_lines(&self, host: Ipv4Addr) -> String {
        last_lines(&self.directory.join(format!("{host}.log")))
    }

    /// The whole log of a host, including the lines of earlier agents on this host.
    pub(crate) fn log(&self, host: Ipv4Addr) -> String {
        fs::read_to_string(self.directory.join(format!("{host}.log"))).unwrap_or_default()
    }
}

/// Addresses of hosts.
pub(crate) fn addresses(hosts: &[Host]) -> View {
    hosts.iter().map(Host::address).collect()
}
