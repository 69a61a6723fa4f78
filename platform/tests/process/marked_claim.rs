//! A forced recovery marks the founding claim with its generation. So the lost voters learn of it from the store.

use std::fs;

use nix::sys::signal::Signal;

use crate::electing::{Council, hosts};
use crate::harness::run;
use crate::removed_claim::new_node;
use crate::scaled_to_zero::{
    REPLACING_COMMAND, Store, join_next_cluster, leave, marked_claim, voter_and_member,
};

/// The only voter fails, and an operator recovers the cluster on the other node. Also returns the marked claim.
fn recover_on_the_member(store: &Store) -> (Council, String) {
    let mut council = voter_and_member(store);
    let (token, claim) = (council.leader_after(0).token, store.claim());
    council.agents[0].crash();
    council.wait_for_possible_recovery(1);
    run(&council.agents[1], &["recover", "--force"]);
    let marked = marked_claim(&claim, council.leader_after(token).token);
    assert_eq!(store.claim(), marked);
    (council, marked)
}

/// The lost voter does not reach the recovered cluster at first.
#[test]
fn lost_voter_neither_leads_nor_takes_the_claim_of_a_recovered_cluster() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, marked) = recover_on_the_member(&store);
    council.agents[1].signal(Signal::SIGSTOP);
    council.restart(&[0]);
    council.agents[0].wait_for_log(&["former_cluster=ended"]);
    leave(&mut council, &[0]);
    assert_eq!(store.claim(), marked);
    council.agents[1].signal(Signal::SIGCONT);
    council.restart(&[0]);
    join_next_cluster(&council, &[0]);
}

/// A later council has taken over the claim, so this one must not rise above it.
#[test]
fn recovered_node_that_returns_gives_way_to_a_later_mark() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, marked) = recover_on_the_member(&store);
    let later = marked_claim(&marked, council.leader_after(0).token + (1 << 40));
    council.agents[1].crash();
    store.put_claim(&later);
    council.restart(&[1]);
    council.agents[1].wait_for_log(&["former_cluster=ended"]);
    assert_eq!(store.claim(), later);
}

/// The lost voter still counts as failed.
#[test]
fn last_node_of_a_recovered_cluster_gives_the_claim_back() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, _) = recover_on_the_member(&store);
    leave(&mut council, &[1]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[1].log());
}

/// The operator recovers the cluster on a node that has missed an earlier recovery, which is lost, too.
#[test]
fn second_recovery_rises_above_the_mark_of_the_first_one() {
    for later in [1, 2] {
        let store = Store::new(REPLACING_COMMAND);
        let mut council = voter_and_member(&store);
        let (token, claim) = (council.leader_after(0).token + (later << 40), store.claim());
        council.agents[0].crash();
        council.wait_for_possible_recovery(1);
        store.put_claim(&marked_claim(&claim, token));
        run(&council.agents[1], &["recover", "--force"]);
        let next = council.leader_after(token).token;
        assert_eq!((next >> 40, store.claim()), ((token >> 40) + 1, marked_claim(&claim, next)));
    }
}

/// The recovered node cannot reach the store, and another one takes over from it.
#[test]
fn new_voter_writes_the_mark_that_is_missing() {
    let fails = r#"[ "$MIDGE_EVENT_ADDR" != "$(cat "$0.fails" 2>/dev/null)" ] || exit 1"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = voter_and_member(&store);
    let (token, claim) = (council.leader_after(0).token, store.claim());
    let recovered = council.agents[1].addr().to_string();
    council.agents[0].crash();
    council.wait_for_possible_recovery(1);
    fs::write(store.program().with_extension("fails"), &recovered).unwrap();
    run(&council.agents[1], &["recover", "--force"]);
    let token = council.leader_after(token).token;
    council.join(new_node(&store, &recovered));
    council.agents[2].wait_for_log(&["bootstrap_claim="]);
    leave(&mut council, &[1]);
    store.wait_for_claim(&marked_claim(&claim, token));
}

/// An operator has recovered the cluster where the last node does not reach it.
#[test]
fn last_node_keeps_a_claim_with_the_mark_of_a_later_recovery() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = Council::start(store.options(&hosts(1)));
    let token = council.leader_after(0).token;
    let marked = marked_claim(&store.claim(), token + (1 << 40));
    store.put_claim(&marked);
    leave(&mut council, &[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=kept", "other nodes may still run"]);
    assert_eq!(store.claim(), marked);
}
