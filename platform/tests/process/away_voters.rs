//! A voter runs at another address for a while, where it has no vote, and the constants of its council change.

use std::fs;

use crate::electing::{Council, hosts};
use crate::harness::{eventually, run};

/// Returns the council, its leader, the voter that is away, and the address at which that one has its vote.
fn change_while_away(setting: &str, stored: u32) -> (Council, usize, usize, String) {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    let leader = council.leader_after(0).agent;
    let away = (leader + 1) % 3;
    let home = council.agents[away].addr().to_string();
    council.move_to(away, &hosts(1)[0]);
    council.agents[away].wait_for_log(&["event=leader "]);
    run(&council.agents[leader], &["config", "set", setting]);
    eventually("the file has the new value", || {
        let file = fs::read(council.state(away).join("council")).unwrap();
        let has_it = file.windows(4).any(|bytes| bytes == stored.to_le_bytes());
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
