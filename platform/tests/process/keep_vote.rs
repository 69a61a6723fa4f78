//! `--keep-vote`: agents that restart at other addresses with their state directories are still voters.

use std::fs;

use crate::electing::Council;
use crate::harness::{midge, stderr};

const KEEP: &[&str] = &["--state-dir=STATE", "--keep-vote"];

/// Without `--keep-vote`, an operator would have to run `midge recover --force`.
#[test]
fn agents_that_all_restart_at_other_addresses_elect_a_leader() {
    let mut council = Council::found(3, KEEP);
    let restarts: [fn(&mut Council); 2] = [Council::move_all, Council::swap_addresses];
    for restart_at_other_addresses in restarts {
        let last = council.leader_after(0);
        restart_at_other_addresses(&mut council);
        council.leader_after(last.token);
        council.wait_for_three_live_voters();
    }
    council.check_claims();
}

#[test]
fn agent_with_the_state_directory_of_another_machine_keeps_its_vote() {
    let mut council = Council::found(1, KEEP);
    let last = council.leader_after(0);
    council.agents[0].crash();
    // The test makes the file `council` look as if it came from another machine. In a slot, a checksum of the machine's
    // id begins at byte 12.
    council.edit_slots(0, |slot| slot[12] ^= 1);
    council.restart(&[0]);
    council.leader_after(last.token);
    council.check_claims();
}

/// The line `machine` is in the files of 0.1.
#[test]
fn agent_on_a_cloned_disk_joins_as_a_new_node() {
    let mut council = Council::found(3, &["--state-dir=STATE"]);
    let id = |council: &Council| council.agents[2].get("/v1/status").unwrap()["id"].clone();
    let before = id(&council);
    council.agents[2].crash();
    council.edit_slots(2, |slot| slot[12] ^= 1);
    let peers = format!("cluster test\nmachine 1234\n{}\n", council.agents[0].addr());
    fs::write(council.state(2).join("peers"), peers).unwrap();
    council.restart(&[2]);
    council.agents[2].wait_for_log(&["from another machine", "--keep-vote"]);
    council.agents[2].wait_for_state(council.agents[0].addr(), "alive");
    assert_ne!(id(&council), before);
    council.check_claims();
}

#[test]
fn keep_vote_needs_a_state_directory() {
    let output = midge(&["agent", "--api=/proc/none", "--keep-vote"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(stderr(&output).contains("--keep-vote: add --state-dir DIR"), "{}", stderr(&output));
}
