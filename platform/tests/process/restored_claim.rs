//! The store of the founding claim, or a state directory, is restored from a backup. So the claim does not fit the
//! cluster that runs.

use std::fs;

use crate::claim_store::{REPLACING_COMMAND, Store, marked_claim};
use crate::electing::{Council, hosts, wait_for_probes};
use crate::harness::{Agent, eventually, midge, replace_file, run};
use crate::scaled_to_zero::{leave, leave_all};

/// A claim from long ago, whose founder no node knows.
const UNKNOWN_FOUNDER: &str = "8000000200000007 ended-8000000100000000-0000010000000001";

#[test]
fn claim_from_the_last_night_does_not_end_the_cluster() {
    restore_the_store(|_, night| night);
}

#[test]
fn claim_from_the_last_day_does_not_end_the_cluster() {
    restore_the_store(|day, _| day);
}

/// The store is restored during a power cut. `choose` gets the claims from before and after the last cluster ended.
fn restore_the_store(choose: fn(String, String) -> String) {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, day, night) = second_cluster(&store);
    let token = council.leader_after(0).token;
    let repaired = format!("{} {night}", marked_claim(&store.claim(), token));
    let backup = choose(day, night);
    council.agents.iter_mut().for_each(Agent::crash);
    store.put_claim(&backup);
    council.restart(&[0, 1, 2]);
    council.leader_after(token);
    store.wait_for_claim(&repaired);
    council.check_claims();
}

/// Starts a cluster, ends it, and starts the next one. Also returns the claims from before and after that end.
fn second_cluster(store: &Store) -> (Council, String, String) {
    let mut council = store.found();
    let (token, day) = (council.leader_after(0).token, store.claim());
    leave_all(&mut council);
    let night = store.claim();
    council.restart(&[0, 1, 2]);
    council.leader_after(token);
    council.wait_for_voters(3);
    council.wait_for_three_live_voters();
    // A node knows the last end only when it has read the claim.
    store.wait_until_read(&council.agents);
    (council, day, night)
}

/// Without that end, lost voters of the first cluster could lead when they return.
#[test]
fn removed_claim_is_written_again_with_the_last_end() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, _, night) = second_cluster(&store);
    council.agents.iter_mut().for_each(Agent::crash);
    store.remove_claim();
    council.restart(&[0, 1, 2]);
    eventually("a node has made the claim again", || {
        if store.claim().ends_with(&format!(" {night}")) { Ok(()) } else { Err(store.claim()) }
    });
}

#[test]
fn last_node_gives_back_a_claim_from_a_backup() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, day, night) = second_cluster(&store);
    store.put_claim(&day);
    leave_all(&mut council);
    assert!(store.claim().starts_with("ended-") && store.claim() != night, "{}", store.claim());
}

/// The machine of the last node is backed up at night, and restored after it has founded the next cluster. It
/// must not take the claim of that cluster for its own.
#[test]
fn backup_of_the_last_node_founds_no_second_cluster() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let token = council.leader_after(0).token;
    for at in [2, 1, 0] {
        leave(&mut council, &[at]);
    }
    let file = council.state(0).join("council");
    let backup = fs::read(&file).unwrap();
    council.restart(&[0]);
    council.leader_after(token);
    let origin = store.claim()[..8].to_string();
    council.agents[0].crash();
    fs::write(&file, backup).unwrap();
    council.restart(&[0]);
    let id = eventually("the node runs", || Ok(council.agents[0].get("/v1/status")?["id"].clone()));
    assert!(id.as_str().is_some_and(|id| id.len() == 16 && id[..8] != origin), "{id}");
}

/// The claim says that a later cluster has ended. But the store fails until the voters have led in later terms than
/// that cluster, and have restarted again.
#[test]
fn voters_remember_the_age_of_their_cluster_when_they_restart() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let mut token = council.leader_after(0).token;
    let claim = format!("ended-8000000100000000-{token:016x}");
    replace_file(store.program(), "exit 1");
    for _ in 0..2 {
        // Each restart raises the term.
        council.agents.iter_mut().for_each(Agent::crash);
        council.restart(&[0, 1, 2]);
        token = council.leader_after(token).token;
    }
    store.put_claim(&claim);
    replace_file(store.program(), REPLACING_COMMAND);
    eventually("a node has founded the next cluster", || {
        if store.claim().contains(" ended-") { Ok(()) } else { Err(store.claim()) }
    });
    council.leader_after(token);
}

/// No inquiry asks this node for the claim, because the cluster has a leader all the time.
#[test]
fn node_reads_the_claim_after_its_restart() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let (leader, claim) = (council.leader_after(0), store.claim());
    let follower = (leader.agent + 1) % 3;
    council.agents[follower].crash();
    store.remove_claim();
    council.restart(&[follower]);
    store.wait_for_claim(&marked_claim(&claim, leader.token));
}

/// The new node cannot tell the founder of the first cluster from that of a later one, so it could end the cluster.
#[test]
fn voters_repair_the_claim_when_a_node_joins() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, _, _) = second_cluster(&store);
    let (token, day) = (council.leader_after(0).token, store.claim());
    leave_all(&mut council);
    let night = store.claim();
    council.restart(&[0, 1, 2]);
    let token = council.leader_after(token).token;
    council.wait_for_voters(3);
    council.wait_for_three_live_voters();
    let repaired = format!("{} {night}", marked_claim(&store.claim(), token));
    council.agents.iter().for_each(|agent| wait_for_probes(agent, 5));
    store.put_claim(&day);
    council.join(store.options(&hosts(1)));
    run(&council.agents[3], &["join", council.agents[0].addr()]);
    store.wait_for_claim(&repaired);
    // The new node has learned the last end, so it recognizes that founder when the others are gone.
    council.agents[3].wait_for_log(&[&format!("bootstrap_claim={}", &repaired[..16])]);
    leave_all(&mut council);
    council.agents[3].crash();
    store.put_claim(&day);
    council.restart(&[3]);
    store.wait_for_claim(&repaired);
    council.leader_after(token);
    council.check_claims();
}

/// The voters cannot tell that this claim is from a backup. But a new member is no reason to end their cluster.
#[test]
fn claim_of_an_unknown_founder_does_not_end_the_cluster_when_a_node_joins() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, _, _) = second_cluster(&store);
    council.agents.iter().for_each(|agent| wait_for_probes(agent, 5));
    store.put_claim(UNKNOWN_FOUNDER);
    council.join(store.options(&hosts(1)));
    run(&council.agents[3], &["join", council.agents[0].addr()]);
    for agent in &council.agents[..3] {
        agent.wait_for_log(&["bootstrap_claim=other"]);
        assert_ne!(agent.get("/v1/status").unwrap()["council"]["voters"], 0, "{}", agent.log());
    }
    council.leader_after(0);
}

/// Operators continue a rolling restart when this check succeeds.
#[test]
fn check_fails_on_nodes_that_wait_for_the_founder_of_the_next_cluster() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    leave_all(&mut council);
    store.put_claim(&format!("{} {}", &UNKNOWN_FOUNDER[..16], store.claim()));
    council.restart(&[0, 1, 2]);
    for agent in &council.agents {
        eventually("the node has joined, and has forgotten its cluster", || {
            let status = agent.get("/v1/status")?;
            let waits = status["joined"] == true && status["council"]["voters"] == 0;
            if waits { Ok(()) } else { Err(status.to_string()) }
        });
        let check = midge(&["status", "--check", "--api", agent.api().to_str().unwrap()]);
        assert_eq!(check.status.code(), Some(3));
    }
}
