//! A voter runs at another address, where it has no vote.

use std::fs;
use std::path::Path;

use crate::clock_faults::preload_clocks;
use crate::electing::{Council, hosts, voter};
use crate::harness::{Agent, Directory, Options, eventually, request, run};

/// Whether a slot of the file `council` has this value among its newest constants, and these are of this version or a
/// later one. With an earlier version, the value is not committed, and the node may drop it again.
fn has_constant(slot: &[u8], version: [u64; 2], value: u32) -> bool {
    // `council_file/slot.rs` has the offsets.
    let stored = [651, 659].map(|at| u64::from_le_bytes(*slot[at..].first_chunk().unwrap()));
    stored >= version && slot[667..683].chunks(4).any(|bytes| bytes == value.to_le_bytes())
}

/// Returns the council, its leader, the voter that is away, and the address at which that one has its vote.
fn change_while_away(setting: &str, stored: u32) -> (Council, usize, usize, String) {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    let leader = council.leader_after(0).agent;
    let away = (leader + 1) % 3;
    let home = council.agents[away].addr().to_string();
    council.move_to(away, &hosts(1)[0]);
    council.agents[away].wait_for_log(&["event=leader "]);
    run(&council.agents[leader], &["config", "set", setting]);
    let voters = council.agents[leader].get("/v1/voters").unwrap();
    let (term, seq) = voters["accepted"].as_str().and_then(|it| it.split_once('.')).unwrap();
    let version = [term, seq].map(|it| it.parse().unwrap());
    eventually("the file has the new value", || {
        let file = fs::read(council.state(away).join("council")).unwrap();
        let has_it = [0, 4_096].into_iter().any(|at| has_constant(&file[at..], version, stored));
        if has_it { Ok(()) } else { Err(council.agents[away].log()) }
    });
    (council, leader, away, home)
}

#[test]
fn voter_returns_with_its_vote_after_the_promise_has_risen() {
    let (mut council, leader, away, home) = change_while_away("promise_ms=12345", 12_345);
    let token = council.leader_after(0).token;
    council.agents[leader].crash();
    council.move_to(away, &home);
    council.leader_after(token);
    council.check_claims();
}

#[test]
fn recovery_after_a_restart_has_the_drift_limit_that_rose_meanwhile() {
    let (mut council, _, away, _) = change_while_away("drift_ppm=54321", 54_321);
    council.agents.iter_mut().for_each(|agent| agent.crash());
    council.restart(&[away]);
    council.wait_for_possible_recovery(away);
    let plan = run(&council.agents[away], &["recover", "--plan"]);
    assert!(plan.contains("drift_ppm=54321"), "{plan}");
}

/// Waits until the agent is not ready because of its lost vote, and then until it is ready.
fn wait_for_replacement(agent: &Agent) {
    eventually("the agent waits for the replacement", || {
        let (_, why) = request(agent.api(), "GET", "/readyz")?;
        if why.contains("has lost its vote") { Ok(()) } else { Err(why) }
    });
    assert!(!agent.client(&["status", "--check"]).status.success());
    assert!(run(agent, &["status"]).contains("not ready until the leader has replaced"));
    wait_until_ready(agent);
}

fn wait_until_ready(agent: &Agent) {
    eventually("the agent is ready", || {
        let (code, why) = request(agent.api(), "GET", "/readyz")?;
        if code == 200 { Ok(()) } else { Err(why) }
    });
}

/// Kills a leader that is not this `agent`, and waits for the next one.
fn assert_survives_loss_of_another_voter(council: &mut Council, agent: usize) {
    let leader = council.leader_other_than(agent);
    council.agents[leader.agent].crash();
    council.leader_after(leader.token);
}

/// Kubernetes stops the next pod as soon as the last one is ready.
#[test]
fn voter_that_has_lost_its_vote_is_ready_when_the_next_one_may_stop() {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    council.remove_founding_options(0);
    let leader = council.leader_after(0);
    let moved = (leader.agent + 1) % 3;
    council.move_to(moved, &hosts(1)[0]);
    wait_for_replacement(&council.agents[moved]);
    assert_survives_loss_of_another_voter(&mut council, moved);
}

/// A voter returns with an empty disk, and `break_it` keeps it from voting. A rolling restart must not go on, however
/// long it waits: the next voter would get the same fault. Returns the council, and that agent.
fn assert_stays_unready(
    cause: &str,
    break_it: impl FnOnce(&mut Council, usize),
) -> (Council, usize) {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    council.remove_founding_options(0);
    let broken = (council.leader_after(0).agent + 1) % 3;
    council.agents[broken].crash();
    fs::remove_dir_all(council.state(broken)).unwrap();
    let directory = Directory::new();
    let options = council.options_of(broken);
    options.program = env!("CARGO_BIN_EXE_midge").into();
    options.environment.extend([preload_clocks(&directory), ("SLEEP_MS", "200000".into())]);
    break_it(&mut council, broken);
    council.restart(&[broken]);
    let agent = &council.agents[broken];
    agent.get("/v1/status?sleep").unwrap();
    eventually("the agent waits for the replacement", || {
        let (_, why) = request(agent.api(), "GET", "/readyz")?;
        let status = run(agent, &["status"]);
        let waits = why.contains("has lost its vote") && status.contains(cause);
        if waits { Ok(()) } else { Err(why + &status) }
    });
    assert!(!agent.client(&["status", "--check"]).status.success());
    (council, broken)
}

#[test]
fn former_voter_without_its_clock_does_not_become_ready() {
    assert_stays_unready("without a bound", |council, agent| {
        let missing = format!("--clockbound={}", council.state(agent).join("missing").display());
        council.options_of(agent).more.extend(["--require-clockbound".into(), missing]);
    });
}

#[test]
fn former_voter_that_cannot_write_does_not_become_ready() {
    let obstacle = |council: &Council, agent| council.state(agent).join("council.new");
    let (mut council, broken) = assert_stays_unready("Is a directory", |council, agent| {
        fs::create_dir_all(obstacle(council, agent)).unwrap();
    });
    // After the repair, the node is ready only when the cluster survives the next failure.
    fs::remove_dir(obstacle(&council, broken)).unwrap();
    wait_until_ready(&council.agents[broken]);
    assert_survives_loss_of_another_voter(&mut council, broken);
}

/// In a rolling replacement, new nodes start, and old ones leave. If no new node can vote, the last old one takes the
/// only vote with it. So a node that starts with these options is unready, unless it is not meant to vote.
fn assert_new_node_is_unready(cause: &str, break_it: impl Fn(&Path) -> Vec<String>) -> Council {
    let mut council = Council::found(1, &["--state-dir=STATE"]);
    let seed = council.agents[0].addr().to_string();
    for (number, voter_option) in [(1, "--voter=auto"), (2, "--voter=never")] {
        let mut options = voter(&["--state-dir=STATE", voter_option]);
        options.more.extend(break_it(&council.state(number)));
        council.join(vec![Options { join: vec![seed.clone()], ..options }]);
    }
    let agent = &council.agents[1];
    eventually("the new node says why it is not ready", || {
        let (_, why) = request(agent.api(), "GET", "/readyz")?;
        let status = run(agent, &["status"]);
        let waits = why.contains("may have to replace a voter") && status.contains(cause);
        if waits { Ok(()) } else { Err(why + &status) }
    });
    assert!(!agent.client(&["status", "--check"]).status.success());
    council.agents[2].wait_for_log(&["event=leader "]);
    wait_until_ready(&council.agents[2]);
    council
}

#[test]
fn new_node_without_its_clock_does_not_become_ready() {
    assert_new_node_is_unready("needs a clock with a bound", |state| {
        let missing = format!("--clockbound={}", state.join("missing").display());
        vec!["--require-clockbound".into(), missing]
    });
}

#[test]
fn new_node_is_ready_only_when_it_can_write() {
    let council = assert_new_node_is_unready("Is a directory", |state| {
        fs::create_dir_all(state.join("council.new")).unwrap();
        Vec::new()
    });
    fs::remove_dir(council.state(1).join("council.new")).unwrap();
    wait_until_ready(&council.agents[1]);
}
