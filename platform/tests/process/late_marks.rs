//! A recovered cluster cannot mark the founding claim at first, so lost voters that return find no mark.

use std::fs;

use nix::sys::signal::Signal;

use crate::claim_store::{REPLACING_COMMAND, Store, claim_of_recovery, marked_claim};
use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Agent, eventually, run};
use crate::marked_claim::{cluster_id, own_claim};
use crate::scaled_to_zero::{leave, voter_and_member};

/// Three voters return, and find their claim. Also returns a token of the next generation.
fn return_to(store: &Store) -> (Council, u64) {
    let mut council = store.found();
    let token = council.leader_after(0).token;
    council.agents.iter_mut().for_each(Agent::crash);
    council.restart(&[0, 1, 2]);
    let token = council.leader_after(token).token;
    (council, token + (1 << 40))
}

#[test]
fn lost_voters_give_way_to_a_mark_that_comes_after_their_reading() {
    let store = Store::new(REPLACING_COMMAND);
    let (council, token) = return_to(&store);
    store.put_claim(&claim_of_recovery(&store.claim(), 5, token));
    council.agents.iter().for_each(Agent::wait_until_cluster_is_forgotten);
}

/// The recovered cluster ends between two readings, and the next one begins.
#[test]
fn lost_voters_give_way_to_the_cluster_after_the_recovered_one() {
    let store = Store::new(REPLACING_COMMAND);
    let (council, token) = return_to(&store);
    let (founder, origin) = (marked_claim("81234567", token), cluster_id(&council.agents[0]));
    store.put_claim(&format!("{founder} ended-{}00000005-{token:016x}", &origin[..8]));
    council.agents.iter().for_each(Agent::wait_until_cluster_is_forgotten);
}

/// The only voter is lost, and an operator recovers the cluster on the member, whose command succeeds without replacing
/// the claim. Also returns the store, and the end with which the lost voter would give the claim back. The command
/// does not end while the file with the extension `holds` exists.
fn recover_without_the_right_to_mark() -> (Store, Council, String) {
    let holds = r#"while [ -e "$0.holds" ]; do : >"$0.held"; sleep 0.1; done"#;
    let store = Store::that_may_lack_a_right(holds);
    let mut council = voter_and_member(&store);
    let token = council.leader_after(0).token;
    let end = format!("ended-{}-{:016x}", cluster_id(&council.agents[0]), token + 9);
    fs::write(store.refusal_marker(), "").unwrap();
    council.agents[0].crash();
    council.wait_for_possible_recovery(1);
    run(&council.agents[1], &["recover", "--force"]);
    council.leader_after(token);
    council.agents[1].wait_for_log(&["bootstrap_claim=outdated"]);
    (store, council, end)
}

#[test]
fn recovered_cluster_without_a_mark_gives_way_to_the_next_founder() {
    let (store, council, end) = recover_without_the_right_to_mark();
    let founder = marked_claim("81234567", council.leader_after(0).token - (1 << 40));
    store.put_claim(&format!("{founder} {end}"));
    council.agents[1].wait_until_cluster_is_forgotten();
}

/// Otherwise the next node that reaches nobody would found a cluster beside it.
#[test]
fn recovered_cluster_takes_the_claim_that_was_given_back_when_it_gets_the_right() {
    let (store, council, end) = recover_without_the_right_to_mark();
    let token = council.leader_after(0).token;
    let marked = own_claim(&council.agents[1], &store.claim(), token);
    store.put_claim(&end);
    fs::remove_file(store.refusal_marker()).unwrap();
    eventually("the claim has the mark", || {
        if store.claim().starts_with(&marked) { Ok(()) } else { Err(store.claim()) }
    });
    council.agents[1].wait_for_log(&[&format!("bootstrap_claim={marked}")]);
    assert_eq!(council.leader_after(0).token, token);
}

/// The next leader has read the claim only as a member without a vote.
#[test]
fn next_leader_of_a_recovered_cluster_without_a_mark_gives_way_too() {
    let (store, mut council, end) = recover_without_the_right_to_mark();
    let token = council.leader_after(0).token;
    let join = format!("--join={}", council.agents[1].addr());
    council.join(voters_at(&hosts(1), &[&store.option(), &join, "--state-dir=STATE"]));
    council.agents[2].wait_for_log(&["bootstrap_claim="]);
    council.agents[1].signal(Signal::SIGINT);
    council.leader_after(token);
    store.put_claim(&format!("{} {end}", marked_claim("81234567", token - (1 << 40))));
    council.agents[2].wait_until_cluster_is_forgotten();
}

/// A backup of the store may have that claim, and its founder may be long gone.
#[test]
fn recovered_cluster_without_a_mark_only_warns_of_a_founder_without_that_end() {
    let (store, council, _) = recover_without_the_right_to_mark();
    let token = council.leader_after(0).token;
    store.put_claim(&marked_claim("81234567", token - (1 << 40)));
    council.agents[1].wait_for_log(&["bootstrap_claim=other"]);
    assert_eq!(council.agents[1].get("/v1/leader").unwrap()["token"], token);
}

/// So the next cluster has greater tokens. The lost voter has failed, so this node may be cut off.
#[test]
fn last_node_of_a_recovered_cluster_replaces_the_end_of_the_lost_one() {
    let (store, mut council, end) = recover_without_the_right_to_mark();
    let own_end = format!("ended-{}", cluster_id(&council.agents[1]));
    store.put_claim(&end);
    fs::remove_file(store.refusal_marker()).unwrap();
    leave(&mut council, &[1]);
    assert!(store.claim().starts_with(&own_end), "{}", store.claim());
}

/// The operator has removed the claim of the next founder, and the store is later restored from a backup that has it.
#[test]
fn recovered_cluster_with_a_mark_only_warns_of_the_founder_after_the_lost_one() {
    let (store, mut council, end) = recover_without_the_right_to_mark();
    let token = council.leader_after(0).token;
    let marked = own_claim(&council.agents[1], &store.claim(), token);
    store.put_claim(&end);
    fs::remove_file(store.refusal_marker()).unwrap();
    council.agents[1].wait_for_log(&[&format!("bootstrap_claim={marked}")]);
    store.put_claim(&format!("{} {end}", marked_claim("81234567", token - (1 << 40))));
    // A voter reads the claim when a member has joined.
    council.join(voters_at(&hosts(1), &[&format!("--join={}", council.agents[1].addr())]));
    council.agents[1].wait_for_log(&["bootstrap_claim=other"]);
    assert_eq!(council.agents[1].get("/v1/leader").unwrap()["token"], token);
}

#[test]
fn follower_sets_the_mark_of_a_recovery_if_the_leader_has_no_command() {
    let (store, mut council, _) = recover_without_the_right_to_mark();
    let marked = own_claim(&council.agents[1], &store.claim(), council.leader_after(0).token);
    let join = format!("--join={}", council.agents[1].addr());
    council.join(voters_at(&hosts(2), &[&join, "--state-dir=STATE"]));
    council.leader_other_than(1);
    fs::remove_file(store.refusal_marker()).unwrap();
    store.wait_for_claim(&marked);
}

#[test]
fn repeated_reading_of_the_end_of_the_lost_cluster_does_not_end_the_recovered_one() {
    follower_reads_end_of_lost_cluster(|_| {});
}

#[test]
fn first_reading_of_the_end_of_the_lost_cluster_does_not_end_the_recovered_one() {
    follower_reads_end_of_lost_cluster(|council| {
        council.agents[1].crash();
        council.restart(&[1]);
    });
}

/// The leader has fallen silent just before the answer. Nothing else suggests that the cluster has ended.
fn follower_reads_end_of_lost_cluster(before_reading: impl Fn(&mut Council)) {
    let (store, mut council, end) = recover_without_the_right_to_mark();
    let (id, join) =
        (cluster_id(&council.agents[1]), format!("--join={}", council.agents[1].addr()));
    council.join(voters_at(&hosts(2), &[&join, "--state-dir=STATE"]));
    let token = council.leader_other_than(1).token;
    let [holds, held] = ["holds", "held"].map(|it| store.program().with_extension(it));
    fs::write(&holds, "").unwrap();
    before_reading(&mut council);
    eventually("the follower reads the claim", || fs::metadata(&held).map_err(|e| e.to_string()));
    store.put_claim(&end);
    council.agents[2..].iter_mut().for_each(Agent::crash);
    council.agents[1].wait_for_log(&["event=lost_leader", &format!("token={token}")]);
    fs::remove_file(holds).unwrap();
    council.agents[1].wait_for_log(&["bootstrap_claim=ended-"]);
    assert_eq!(cluster_id(&council.agents[1]), id);
}
