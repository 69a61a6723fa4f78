//! What operators do to a fleet: restart it node by node or all at once, move voters, and recover it.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::electing::{Council, hosts, voter};
use crate::harness::{Agent, Options, run};

const DURABLE: &[&str] = &["--state-dir=STATE"];

/// The addresses of the voters, as this agent knows them.
fn voters(agent: &Agent) -> Result<Vec<String>, String> {
    let answer = agent.get("/v1/voters")?;
    let voters = answer["voters"].as_array().ok_or("no voters")?;
    Ok(voters.iter().map(|it| it["addr"].as_str().unwrap_or_default().into()).collect())
}

/// Kills another voter than this `agent`, and waits for the next leader.
fn assert_survives_loss_of_another_voter(council: &mut Council, agent: usize) {
    let leader = council.leader_other_than(agent);
    council.agents[leader.agent].crash();
    council.leader_after(leader.token);
}

/// The next node stops as soon as the last one is ready. In the second round, each node loses its disk.
#[test]
fn rolling_restart_that_waits_for_readyz_keeps_the_council() {
    let mut council = Council::found(3, DURABLE);
    council.remove_founding_options(0);
    let ids = |council: &Council| {
        let answer = council.agents[0].get("/v1/voters").unwrap();
        let voters = answer["voters"].as_array().unwrap().iter().map(|it| it["id"].to_string());
        (answer["cluster"].clone(), voters.collect::<BTreeSet<_>>())
    };
    let before = ids(&council);
    for loses_disk in [false, true] {
        for at in 0..3 {
            council.terminate(&[at]);
            if loses_disk {
                fs::remove_dir_all(council.state(at)).unwrap();
            }
            council.restart(&[at]);
            council.agents[at].wait_until_ready();
        }
        let (cluster, voters) = ids(&council);
        assert_eq!((&cluster, voters == before.1), (&before.0, !loses_disk));
    }
    assert_survives_loss_of_another_voter(&mut council, 2);
    council.check_claims();
}

#[test]
fn fleet_that_stops_at_once_leads_again_and_its_nodes_without_disks_never_vote() {
    let mut council = Council::found(3, DURABLE);
    let join = vec![council.agents[0].addr().to_string()];
    let diskless = || Options { join: join.clone(), ..voter(&["--tag=voter=auto"]) };
    council.join(vec![diskless(), diskless()]);
    let with_disks: Vec<_> = council.agents[..3].iter().map(|it| it.addr().to_string()).collect();
    // First all nodes stop. Then those without disks stay, and could take the votes.
    for stopping in [&[0, 1, 2, 3, 4][..], &[0, 1, 2]] {
        let (last, lock) = (council.wait_for_one_leader(), council.lock_token(3));
        council.terminate(stopping);
        council.restart(stopping);
        council.leader_after(last);
        assert!(council.lock_token(3) > lock);
        assert!(voters(&council.agents[0]).unwrap().iter().all(|it| with_disks.contains(it)));
    }
    assert!(!council.agents[3].client(&["tag", "rm", "voter"]).status.success());
    let never = council.agents[3].get("/v1/members?tag=voter=never").unwrap().to_string();
    assert!(never.contains(council.agents[3].addr()), "{never}");
    council.check_claims();
}

#[test]
fn forced_recovery_needs_most_voters_gone_and_they_join_it_when_they_return() {
    let mut council = Council::found(3, DURABLE);
    let (last, lock) = (council.leader_after(0), council.lock_token(2));
    assert!(!council.agents[2].client(&["recover", "--force"]).status.success());
    council.agents[..2].iter_mut().for_each(Agent::crash);
    council.wait_for_possible_recovery(2);
    run(&council.agents[2], &["recover", "--force"]);
    assert_eq!(council.leader_after(last.token).agent, 2);
    assert!(council.lock_token(2) > lock);
    council.check_claims();
    council.restart(&[0, 1]);
    council.wait_for_one_leader();
    council.wait_for_three_live_voters();
}

#[test]
fn voter_at_another_address_has_no_vote_and_gets_it_back_when_it_returns() {
    let mut council = Council::found(1, DURABLE);
    let (last, home) = (council.leader_after(0), council.agents[0].addr().to_string());
    council.agents[0].crash();
    let stored = fs::read(council.state(0).join("council")).unwrap();
    council.move_to(0, &hosts(1)[0]);
    council.agents[0].wait_for_log(&["from another address", "--keep-vote"]);
    council.agents[0].wait_for_uptime(3_000);
    assert_eq!(council.claims().last().unwrap().token, last.token);
    assert_eq!(fs::read(council.state(0).join("council")).unwrap(), stored);
    council.move_to(0, &home);
    council.leader_after(last.token);
}

/// Kubernetes stops the next pod as soon as the last one is ready.
#[test]
fn voter_that_has_moved_is_ready_when_the_next_one_may_stop() {
    let mut council = Council::found(3, DURABLE);
    let moved = (council.leader_after(0).agent + 1) % 3;
    council.move_to(moved, &hosts(1)[0]);
    council.agents[moved].wait_until_ready();
    assert_survives_loss_of_another_voter(&mut council, moved);
}

/// A rolling replacement would end with nodes that cannot vote. So a node that starts with these options is unready,
/// unless it is not meant to vote.
fn assert_new_node_is_unready(cause: &str, break_it: impl Fn(&Path) -> Vec<String>) -> Council {
    let mut council = Council::found(1, DURABLE);
    let seed = council.agents[0].addr().to_string();
    for (number, voter_option) in [(1, "--voter=auto"), (2, "--voter=never")] {
        let mut options = voter(&["--state-dir=STATE", voter_option]);
        options.more.extend(break_it(&council.state(number)));
        council.join(vec![Options { join: vec![seed.clone()], ..options }]);
    }
    council.wait_for_one_leader();
    council.agents[1].wait_until_unready(cause);
    council.agents[2].wait_until_ready();
    council
}

#[test]
fn new_node_without_its_clock_does_not_become_ready() {
    assert_new_node_is_unready("clock", |state| {
        let missing = format!("--clockbound={}", state.join("missing").display());
        vec!["--require-clockbound".into(), missing]
    });
}

#[test]
fn new_node_is_ready_only_when_it_can_write() {
    let council = assert_new_node_is_unready("disk", |state| {
        fs::create_dir_all(state.join("council.new")).unwrap();
        Vec::new()
    });
    fs::remove_dir(council.state(1).join("council.new")).unwrap();
    council.agents[1].wait_until_ready();
}

#[test]
fn restarted_voter_is_not_ready_while_its_earlier_promise_may_last() {
    let mut council = Council::found(3, DURABLE);
    let leader = council.leader_after(0).agent;
    run(&council.agents[leader], &["config", "set", "promise_ms=3000"]);
    let follower = (leader + 1) % 3;
    council.terminate(&[follower]);
    council.restart(&[follower]);
    council.agents[follower].wait_until_ready();
    assert!(council.agents[follower].uptime_ms().unwrap() >= 2_900);
}
