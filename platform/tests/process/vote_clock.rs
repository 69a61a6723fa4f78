//! What a leader or a founder does when its bounded clock fails.

use std::path::PathBuf;

use midge::clockbound::{ClockStatus, Layout, Segment};

use crate::claim_store::Store;
use crate::electing::{Council, voter};
use crate::harness::{Agent, Directory, Options, eventually, run};
use crate::writer::{Now, Writer, fresh};

const HOUR_NS: i64 = 3_600_000_000_000;

/// A ClockBound segment for each of three agents. The test writes them in place of the daemon.
struct Clocks {
    directory: Directory,
    writers: Vec<Writer>,
}

impl Clocks {
    fn start() -> Self {
        let mut clocks = Self { directory: Directory::new(), writers: Vec::new() };
        for agent in 0..3 {
            clocks.writers.push(Writer::start(&clocks.path(agent), Layout::V2));
            clocks.set(agent, ClockStatus::Synchronized);
        }
        clocks
    }

    fn path(&self, agent: usize) -> PathBuf {
        self.directory.path(&format!("shm{agent}"))
    }

    /// The option that makes each agent read its own segment. `Council` replaces `#` with the number of the agent.
    fn option(&self) -> String {
        format!("--clockbound={}", self.directory.path("shm#").display())
    }

    fn set(&self, agent: usize, status: ClockStatus) {
        let mut segment = fresh(Layout::V2, Now::read(), HOUR_NS);
        segment.status = status;
        self.writers[agent].update(&segment);
    }
}

/// Waits until the last clock event of an agent has this status.
fn wait_for_clock(agent: &Agent, status: &str) {
    eventually("the clock's last event", || {
        let log = agent.log();
        let last = log.lines().rfind(|line| line.contains("event=clock "));
        let has_status = last.is_some_and(|line| line.contains(&format!("status={status}")));
        if has_status { Ok(()) } else { Err(log) }
    });
}

#[test]
fn leader_steps_down_without_the_required_clock() {
    let clocks = Clocks::start();
    let more = ["--state-dir=STATE", "--require-clockbound", &clocks.option()];
    let council = Council::found(3, &more);
    let mut leader = council.leader_after(0);
    for status in [ClockStatus::Unknown, ClockStatus::Disrupted] {
        clocks.set(leader.agent, status);
        let next = council.leader_after(leader.token);
        assert_ne!(leader.agent, next.agent, "{status:?}");
        clocks.set(leader.agent, ClockStatus::Synchronized);
        wait_for_clock(&council.agents[leader.agent], "synchronized");
        leader = next;
    }
    council.check_claims();
}

/// An operator who restarts one voter after the other must not go on while this one cannot vote.
#[test]
fn restarted_voter_is_not_ready_without_the_required_clock() {
    let clocks = Clocks::start();
    let more = ["--state-dir=STATE", "--require-clockbound", &clocks.option()];
    let mut council = Council::found(3, &more);
    let follower = (council.leader_after(0).agent + 1) % 3;
    clocks.set(follower, ClockStatus::Unknown);
    council.restart(&[follower]);
    let agent = &council.agents[follower];
    eventually("the voter only lacks its clock", || {
        let status = agent.get("/v1/status")?["council"].clone();
        let is_led = status["valid"] == "unknown" && status["awaits_disk"] == false;
        if is_led { Ok(()) } else { Err(status.to_string()) }
    });
    agent.wait_until_unready("needs a clock with a bound");
    clocks.set(follower, ClockStatus::Synchronized);
    agent.wait_until_ready();
}

/// A bound of 600 ms is small enough for one of the leases.
#[test]
fn new_node_is_ready_only_if_its_bound_is_small_enough_for_the_lease() {
    let clocks = Clocks::start();
    let segment = fresh(Layout::V2, Now::read(), HOUR_NS);
    clocks.writers[1].update(&Segment { bound_ns: 600_000_000, ..segment });
    for (lease, awaits_clock) in [("--lease=4000", false), ("--lease=2000", true)] {
        let founder = voter(&["--state-dir=STATE", "--bootstrap", lease]);
        let new = voter(&["--state-dir=STATE", "--require-clockbound", &clocks.option()]);
        let council = Council::found_by(founder, [new]);
        council.wait_for_one_leader();
        let agent = &council.agents[1];
        let (status, text) = (agent.get("/v1/status").unwrap(), run(agent, &["status"]));
        assert_eq!(status["council"]["awaits_clock"], awaits_clock, "{text}");
    }
}

/// Without `--require-clockbound`, leases fall back to monotonic clocks. The leader steps down only after a
/// disruption.
#[test]
fn node_leads_without_a_bounded_clock_if_none_is_required() {
    let clocks = Clocks::start();
    let council = Council::found(3, &["--state-dir=STATE", &clocks.option()]);
    for status in [ClockStatus::Unknown, ClockStatus::Synchronized] {
        for (at, agent) in council.agents.iter().enumerate() {
            clocks.set(at, status);
            wait_for_clock(agent, status.name());
        }
        council.leader_after(0);
    }
    let first = council.leader_after(0);
    clocks.set(first.agent, ClockStatus::Disrupted);
    council.leader_after(first.token);
    council.check_claims();
}

/// If a node that cannot lead took the claim, all other nodes would wait for it.
#[test]
fn node_without_the_required_clock_makes_no_founding_claim() {
    let clocks = Clocks::start();
    clocks.set(0, ClockStatus::Unknown);
    let store = Store::new();
    let more = ["--state-dir=STATE", "--require-clockbound", &store.option(), &clocks.option()];
    let mut council = Council::start(vec![voter(&more)]);
    let seed = council.agents[0].addr().to_string();
    eventually("the agent reports the missing clock", || {
        let trouble = council.agents[0].get("/v1/leader")?["trouble"].to_string();
        let names_clock = trouble.contains("needs a clock with a bound; see: midge clock");
        if names_clock { Ok(()) } else { Err(trouble) }
    });
    store.wait_for_calls(1);
    council.agents[0].wait_for_uptime(3_000);
    assert_eq!(store.claim(), "");
    council.join(vec![Options { join: vec![seed], ..voter(&more) }]);
    assert_eq!(council.leader_after(0).agent, 1);
}
