//! There is one leader, even after agents are killed, paused, restarted or told to leave.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::electing::{Council, LONG_LEASE, voter};
use crate::harness::{Agent, Directory, eventually};

const DURABLE: &[&str] = &["--state-dir=STATE"];

#[test]
fn killed_leader_is_replaced() {
    let mut council = Council::found(3, DURABLE);
    let first = council.leader_after(0);
    council.agents[first.agent].crash();
    let second = council.leader_after(first.token);
    assert_ne!(first.agent, second.agent);
    // The first leader comes back as the same voter, and follows.
    council.restart(&[first.agent]);
    council.agents[first.agent].wait_for_log(&["event=leader ", "self=false"]);
    council.agents[second.agent].crash();
    let third = council.leader_after(second.token);
    assert_ne!(second.agent, third.agent);
    council.check_claims();
}

/// The pause is longer than the lease, so the lease is over when the leader resumes.
#[test]
fn paused_leader_does_not_claim_to_lead_when_it_resumes() {
    let council = Council::found(3, DURABLE);
    let first = council.leader_after(0);
    let paused = &council.agents[first.agent];
    paused.signal(Signal::SIGSTOP);
    let second = council.leader_after(first.token);
    assert_ne!(first.agent, second.agent);
    paused.signal(Signal::SIGCONT);
    // The agent logs this when it no longer claims to lead.
    paused.wait_for_log(&["claim=0 "]);
    paused.wait_for_log(&["event=leader ", "self=false"]);
    council.check_claims();
}

/// `--on-term=leave` makes the agent leave for good. Another member takes its place as a voter.
#[test]
fn leader_that_leaves_is_replaced() {
    let mut council = Council::found(4, &["--state-dir=STATE", "--on-term=leave"]);
    let first = council.leader_after(0);
    council.agents[first.agent].signal(Signal::SIGTERM);
    assert!(council.agents[first.agent].wait_for_end().success());
    let second = council.leader_after(first.token);
    assert_ne!(first.agent, second.agent);
    // The council survives the next crash only if the three remaining members are voters by then.
    eventually("the new voter votes", || {
        let answer = council.agents[second.agent].get("/v1/voters")?;
        let voters = answer["voters"].as_array().ok_or("no voters")?;
        let is_settled = voters.len() == 3 && voters.iter().all(|it| it["there"] == true);
        if is_settled { Ok(()) } else { Err(answer.to_string()) }
    });
    council.agents[second.agent].crash();
    council.leader_after(second.token);
    council.check_claims();
}

/// The leader tells a client that it will lead for 3 s. Then all agents restart. They still have the option
/// `--bootstrap-members`, but do not found a second council.
#[test]
fn restarted_founders_wait_for_the_end_of_a_client_lease() {
    let mut council = Council::listed(3, LONG_LEASE);
    let (first, until_us) = council.client_lease(3_000);
    council.restart(&[0, 1, 2]);
    let next = council.leader_after(first.token);
    assert!(next.from_us >= until_us, "{until_us}: {next}");
    council.check_claims();
}

/// Every agent runs the command of `--on-leader`. Only the leader runs that of `--publish-cmd`.
#[test]
fn commands_get_the_leader_and_the_seeds() {
    let directory = Directory::new();
    // In an option, `#` stands for the number of the agent.
    let (heard, seeds) = (directory.path("heard#"), directory.path("seeds"));
    let hear = format!("--on-leader=sh -c 'cat >> {}'", heard.display());
    let publish = format!("--publish-cmd=sh -c 'sort > {}'", seeds.display());
    let mut council = Council::found(3, &["--state-dir=STATE", &hear, &publish]);
    let published = |agents: &[&Agent]| {
        let mut expected: Vec<_> = agents.iter().map(|agent| agent.addr()).collect();
        expected.sort_unstable();
        eventually("the seeds are published", || {
            let text = fs::read_to_string(&seeds).unwrap_or_default();
            if text.lines().eq(expected.iter().copied()) { Ok(()) } else { Err(text) }
        });
    };
    published(&council.agents.iter().collect::<Vec<_>>());
    let first = council.leader_after(0);
    council.agents[first.agent].crash();
    let second = council.leader_after(first.token);
    let rest = council.agents.iter().enumerate().filter(|(at, _)| *at != first.agent);
    published(&rest.map(|(_, agent)| agent).collect::<Vec<_>>());
    for at in (0..3).filter(|at| *at != first.agent) {
        eventually("the hook has heard of the second leader", || {
            let text =
                fs::read_to_string(directory.path(&format!("heard{at}"))).unwrap_or_default();
            let is_leader = |line: &str| {
                let event: Value = serde_json::from_str(line).expect("JSON");
                event["event"] == "leader" && event["detail"]["token"] == second.token
            };
            if text.lines().any(is_leader) { Ok(()) } else { Err(text) }
        });
    }
}

/// The old leader gets SIGTERM, and runs its hook for the event `lost_leader`. The hook takes 3 s. Meanwhile, another
/// node is elected. The old leader does not run its hook for this election.
#[test]
fn old_leader_waits_for_its_hook_although_there_is_a_new_leader() {
    let directory = Directory::new();
    // In an option, `#` stands for the number of the agent.
    let heard = directory.path("heard#");
    let hook = format!(
        "--on-leader=sh -c '[ $MIDGE_EVENT_KIND = leader ] || sleep 3; echo $MIDGE_EVENT_KIND >> {}'",
        heard.display()
    );
    let mut council = Council::found(3, &["--state-dir=STATE", &hook]);
    let first = council.leader_after(0);
    let heard = directory.path(&format!("heard{}", first.agent));
    let heard = || fs::read_to_string(&heard).unwrap_or_default();
    eventually("the hook has run", || if heard().is_empty() { Err(heard()) } else { Ok(()) });
    council.agents[first.agent].signal(Signal::SIGTERM);
    council.leader_after(first.token);
    assert!(council.agents[first.agent].wait_for_end().success());
    assert!(heard().ends_with("lost_leader\n"), "{}", heard());
}

#[test]
fn deleted_seeds_are_published_again() {
    let directory = Directory::new();
    let seeds = directory.path("seeds");
    let publish = format!("--publish-cmd=sh -c 'cat > {}'", seeds.display());
    let council = Council::found(1, &["--state-dir=STATE", &publish, "--publish-every=1"]);
    for _ in 0..2 {
        eventually("the seeds are published", || {
            let text = fs::read_to_string(&seeds).unwrap_or_default();
            if text.trim_end() == council.agents[0].addr() { Ok(()) } else { Err(text) }
        });
        fs::remove_file(&seeds).unwrap();
    }
}

/// The members have never voted, so they only remember the council after their restart.
#[test]
fn check_fails_on_members_that_return_without_the_voter() {
    let mut council = Council::found(1, DURABLE);
    let seed = council.agents[0].addr().to_string();
    let member = || voter(&["--state-dir=STATE", "--voter=never"]);
    council.join(vec![member(), member()]);
    for agent in &council.agents[1..] {
        let wait_for_syncs = |count| {
            eventually("the record is stored", || {
                let stats = agent.get("/v1/stats")?;
                if stats["syncs"].as_u64() >= Some(count) { Ok(()) } else { Err(stats.to_string()) }
            });
        };
        // The first record has no council.
        wait_for_syncs(1);
        assert!(agent.client(&["join", &seed]).status.success());
        wait_for_syncs(2);
    }
    council.agents[0].crash();
    for agent in &mut council.agents[1..] {
        agent.signal(Signal::SIGTERM);
        assert!(agent.wait_for_end().success());
    }
    council.restart(&[1, 2]);
    let other = council.agents[2].addr().to_string();
    assert!(council.agents[1].client(&["join", &other]).status.success());
    let check = council.agents[1].client(&["status", "--check"]);
    assert_eq!(check.status.code(), Some(3), "{check:?}");
}
