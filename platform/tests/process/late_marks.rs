//! A recovered cluster cannot mark the founding claim at first, so lost voters that return find no mark.

use crate::claim_store::{REPLACING_COMMAND, Store, claim_of_recovery, marked_claim};
use crate::electing::Council;
use crate::harness::Agent;
use crate::marked_claim::cluster_id;

/// Three voters return, and find their claim. Also returns a token of the next generation.
fn return_to(store: &Store) -> (Council, u64) {
    let mut council = store.found();
    let token = council.leader_after(0).token;
    council.agents.iter_mut().for_each(Agent::crash);
    council.restart(&[0, 1, 2]);
    let token = council.leader_after(token).token;
    (council, token + (1 << 40))
}

fn wait_until_forgotten(council: &Council) {
    council.agents.iter().for_each(|agent| _ = agent.wait_for_log(&["former_cluster=ended"]));
}

#[test]
fn lost_voters_give_way_to_a_mark_that_comes_after_their_reading() {
    let store = Store::new(REPLACING_COMMAND);
    let (council, token) = return_to(&store);
    store.put_claim(&claim_of_recovery(&store.claim(), 5, token));
    wait_until_forgotten(&council);
}

/// The recovered cluster ends between two readings, and the next one begins.
#[test]
fn lost_voters_give_way_to_the_cluster_after_the_recovered_one() {
    let store = Store::new(REPLACING_COMMAND);
    let (council, token) = return_to(&store);
    let (founder, origin) = (marked_claim("81234567", token), cluster_id(&council.agents[0]));
    store.put_claim(&format!("{founder} ended-{}00000005-{token:016x}", &origin[..8]));
    wait_until_forgotten(&council);
}
