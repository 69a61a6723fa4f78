//! `midge lead` shows its job to the cluster, so that the leadership moves to a node with a job.

use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};

use crate::electing::{Council, LONG_LEASE, voter};
use crate::harness::{Agent, Directory, Running, eventually, run, stderr};
use crate::held_tags::wait_for_tag;
use crate::lead_status::{council_of_one, lead, pid_of, running, without_council};

/// The options of agents that can never vote, and what the error of a job names.
pub(crate) const NEVER_VOTERS: [(&[&str], &str); 2] =
    [(&[], "--state-dir"), (&["--state-dir=STATE", "--voter=never"], "--voter never")];

/// The number of an agent that does not lead.
pub(crate) fn follower(council: &Council) -> usize {
    (council.leader_after(0).agent + 1) % council.agents.len()
}

#[test]
fn leadership_moves_to_the_only_node_with_a_job() {
    let council = Council::found(3, LONG_LEASE);
    let agent = &council.agents[follower(&council)];
    let output = lead(agent, &["--wait=60", "--", "true"]).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    wait_for_tag(agent, agent, "leader-job", None);
    council.check_claims();
}

#[test]
fn node_without_a_vote_gets_the_leadership_for_its_job() {
    let council = Council::found(4, LONG_LEASE);
    let agent = eventually("a node has no vote", || {
        let voters = council.agents[council.leader_after(0).agent].get("/v1/voters")?.to_string();
        council.agents.iter().find(|agent| !voters.contains(agent.addr())).ok_or(voters)
    });
    let output = lead(agent, &["--wait=60", "--", "true"]).output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
    council.check_claims();
}

/// As when a crontab starts the job on all nodes. The follower's tag is set first.
#[test]
fn job_on_the_leader_goes_on_although_a_follower_has_started_its_job_a_little_earlier() {
    let council = Council::found(3, LONG_LEASE);
    let (leader, follower) = (council.leader_after(0), &council.agents[follower(&council)]);
    let _waits = Running::start(&mut lead(follower, &["--", "true"]));
    sleep(Duration::from_millis(1_200));
    let mut job = lead(&council.agents[leader.agent], &["--wait=0", "--", "sleep", "6"]);
    let output = job.output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{output:?}");
}

#[test]
fn job_that_runs_holds_the_tag_until_it_is_killed() {
    let council = council_of_one();
    let agent = &council.agents[0];
    let (job, _) = running(agent, "echo ready; exec sleep 600");
    wait_for_tag(agent, agent, "leader-job", Some("yes"));
    kill(pid_of(&job), Signal::SIGKILL).unwrap();
    wait_for_tag(agent, agent, "leader-job", None);
}

#[test]
fn job_sets_the_tag_again_after_a_restart_of_the_agent() {
    let directory = Directory::new();
    let mut agent = Agent::start(&without_council(&directory));
    let _job = Running::start(lead(&agent, &["--", "true"]).stderr(Stdio::null()));
    wait_for_tag(&agent, &agent, "leader-job", Some("yes"));
    agent.crash();
    let agent = Agent::start(&without_council(&directory));
    wait_for_tag(&agent, &agent, "leader-job", Some("yes"));
}

#[test]
fn job_fails_on_a_node_that_can_never_vote() {
    for (options, cause) in NEVER_VOTERS {
        let council = Council::start(vec![voter(options)]);
        let output =
            lead(&council.agents[0], &["--quiet", "--wait=60", "--", "true"]).output().unwrap();
        assert_eq!(output.status.code(), Some(125), "{output:?}");
        assert!(stderr(&output).contains(cause), "{output:?}");
    }
}

#[test]
fn waiting_job_fails_when_its_node_gets_the_tag_voter_never() {
    let directory = Directory::new();
    let agent = Agent::start(&without_council(&directory));
    let mut job = Running::start(lead(&agent, &["--wait=60", "--", "true"]).stderr(Stdio::null()));
    wait_for_tag(&agent, &agent, "leader-job", Some("yes"));
    run(&agent, &["tag", "set", "voter=never"]);
    assert_eq!(job.wait().unwrap().code(), Some(125));
}
