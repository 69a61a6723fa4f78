//! An operator removes the founding claim, because the founder or all nodes are gone. Some of them may return later.

use std::fs;

use midge::council::ClaimMark;
use nix::sys::signal::Signal;

use crate::claim_store::{KEEPING_COMMAND, REPLACING_COMMAND, Store, marked_claim};
use crate::electing::{Council, hosts, now_us};
use crate::harness::{Agent, Options, eventually, replace_file, run, stdout};
use crate::marked_claim::cluster_id;
use crate::scaled_to_zero::{join_next_cluster, leave_all, wait_for_three_voters};

/// All nodes fail. The operator waits until the last lease has ended, and removes the claim.
pub(crate) fn lose_all(store: &Store, council: &mut Council) {
    council.agents.iter_mut().for_each(Agent::crash);
    let lease_end_us = council.claims().iter().map(|claim| claim.until_us).max();
    eventually("the last lease has ended", || {
        let has_ended = Some(now_us()) > lease_end_us;
        has_ended.then_some(()).ok_or(format!("{lease_end_us:?}"))
    });
    store.remove_claim();
}

/// All nodes fail. An operator removes the founding claim, and new nodes found another cluster. Then the others return
/// with their disks, and are a majority of their former voters.
#[test]
fn nodes_that_return_after_their_claim_was_removed_join_the_next_cluster() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let token = council.leader_after(0).token;
    lose_all(&store, &mut council);
    council.join(store.options(&hosts(3)));
    council.leader_after(token);
    wait_for_three_voters(&council.agents[3]);
    council.restart(&[0, 1, 2]);
    join_next_cluster(&council, &[0, 1, 2]);
}

/// As above, but the former voters do not reach the new nodes. Only the claim tells them of the next cluster.
#[test]
fn nodes_that_return_do_not_lead_beside_the_founder_of_a_new_claim() {
    for program in [REPLACING_COMMAND, &only_writing_an_id()] {
        let store = Store::new(program);
        let mut council = store.found();
        let token = council.leader_after(0).token;
        lose_all(&store, &mut council);
        council.join(store.options(&hosts(1)));
        let token = council.leader_after(token).token;
        council.restart_apart(3);
        for agent in &council.agents[..3] {
            agent.wait_until_cluster_is_forgotten();
        }
        // The next cluster is lost, too. A command of the first release would refuse a claim of two words.
        lose_all(&store, &mut council);
        council.restart(&[0, 1, 2]);
        council.leader_after(token);
        assert_eq!(store.claim().len(), 16, "{}", store.claim());
        council.check_claims();
    }
}

/// The store refuses the first two attempts.
#[test]
fn founder_marks_its_claim_although_the_store_fails_for_a_while() {
    let fails = r#"if [ "$MIDGE_EVENT_KIND" = bootstrap_restore ] && [ -n "$MIDGE_EVENT_REPLACES" ]; then
        echo >>"$0.tries"; [ "$(wc -l <"$0.tries")" -gt 2 ] || exit 1
    fi"#;
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    store.wait_until_read(&Council::start(store.options(&hosts(1))).agents);
}

/// A new node has made a claim, but has then heard of the cluster, and has joined it instead of founding one.
#[test]
fn node_that_joins_instead_of_founding_replaces_its_claim() {
    let store = store_that_delays_answers();
    let mut council = store.found();
    let own = marked_claim(&store.claim(), council.leader_after(0).token);
    join_with_an_unused_claim(&store, &mut council);
    fs::remove_file(store.hanging_marker()).unwrap();
    store.wait_for_claim(&own);
}

/// As above, but the cluster is lost by then. Its members take the new node for a real founder.
#[test]
fn node_that_has_joined_a_lost_cluster_founds_the_next_one_with_its_claim() {
    let store = store_that_delays_answers();
    let mut council = store.found();
    let token = council.leader_after(0).token;
    join_with_an_unused_claim(&store, &mut council);
    council.agents[..3].iter_mut().for_each(Agent::crash);
    council.agents[3].wait_for_log(&["event=lost_leader"]);
    fs::remove_file(store.hanging_marker()).unwrap();
    assert_eq!(council.leader_after(token).agent, 3);
}

/// As above, but the cluster lives, and the new node restarts before the command has answered.
#[test]
fn node_that_joins_instead_of_founding_replaces_its_claim_after_a_restart() {
    let store = store_that_delays_answers();
    let mut council = store.found();
    let own = marked_claim(&store.claim(), council.leader_after(0).token);
    join_with_an_unused_claim(&store, &mut council);
    council.agents[3].signal(Signal::SIGTERM);
    council.agents[3].wait_for_end();
    fs::remove_file(store.hanging_marker()).unwrap();
    council.restart(&[3]);
    store.wait_for_claim(&own);
}

/// As above, but the new node leaves.
#[test]
fn node_that_joins_instead_of_founding_replaces_its_claim_before_it_leaves() {
    let store = store_that_delays_answers();
    let mut council = store.found();
    let own = marked_claim(&store.claim(), council.leader_after(0).token);
    join_with_an_unused_claim(&store, &mut council);
    council.agents[3].signal(Signal::SIGTERM);
    council.agents[3].wait_for_log(&["signal=SIGTERM"]);
    fs::remove_file(store.hanging_marker()).unwrap();
    council.agents[3].wait_for_end();
    store.wait_for_claim(&own);
}

/// The store answers the holder of the claim only when an operator has removed it, and another node has a new one.
#[test]
fn node_reads_its_claim_again_after_a_late_answer() {
    let is_late = format!(
        "[ -e \"$0.hangs\" ] || {{ : >\"$0.hangs\"; sleep 6; echo {OTHER_FOUNDER} >\"$0.claim\"; }}"
    );
    let store = Store::new(&format!("{REPLACING_COMMAND}{is_late}"));
    let council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&[&format!("bootstrap_claim={OTHER_FOUNDER}")]);
    assert!(!council.agents[0].log().contains("event=leader "), "{}", council.agents[0].log());
}

/// The only voter has joined while the store did not answer.
#[test]
fn nodes_that_have_never_read_their_claim_do_not_lead_beside_the_founder_of_a_new_one() {
    let fails = "[ \"$MIDGE_EVENT_KIND\" = bootstrap ] || [ -e \"$0.hangs\" ] || exit 1";
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    council.leader_after(0);
    council.join(new_node(&store, council.agents[0].addr()));
    council.agents[1].wait_for_log(&["event=leader "]);
    crate::scaled_to_zero::leave(&mut council, &[0]);
    council.agents[1].crash();
    store.put_claim(OTHER_FOUNDER);
    fs::write(store.hanging_marker(), "").unwrap();
    council.restart(&[1]);
    council.agents[1].wait_until_cluster_is_forgotten();
}

/// All voters fail, return to the claim of another founder, and forget their cluster.
fn forget_for_another_founder(store: &Store, council: &mut Council) {
    lose_all(store, council);
    store.put_claim(OTHER_FOUNDER);
    council.restart(&[0, 1, 2]);
    council.agents.iter().for_each(Agent::wait_until_cluster_is_forgotten);
}

/// The holder of an unused claim gives it to a cluster whose voters have just read it. The test plays that node. Then
/// all voters restart, or none.
#[test]
fn former_voter_takes_a_claim_that_was_given_to_its_forgotten_cluster() {
    for restarts in [false, true] {
        let store = Store::new(REPLACING_COMMAND);
        let mut council = store.found();
        let (token, claim) = (council.leader_after(0).token, store.claim());
        forget_for_another_founder(&store, &mut council);
        if restarts {
            council.agents.iter().for_each(|agent| agent.signal(Signal::SIGTERM));
            council.agents.iter_mut().for_each(|agent| _ = agent.wait_for_end());
        }
        store.put_claim(&format!("{}00000000", &claim[..8]));
        if restarts {
            council.restart(&[0, 1, 2]);
        }
        council.leader_after(token);
        assert_ne!(store.claim()[..8], claim[..8]);
        council.check_claims();
    }
}

/// As above, but no voter reaches the store any more.
#[test]
fn new_node_takes_a_claim_that_was_given_to_a_forgotten_cluster() {
    let fails = "[ -e \"$0.hangs\" ] && ! grep -qxF \"$MIDGE_EVENT_ADDR\" \"$0.hangs\" && exit 1\n";
    let store = Store::new(&format!("{fails}{REPLACING_COMMAND}"));
    let mut council = store.found();
    let (token, claim) = (council.leader_after(0).token, store.claim());
    forget_for_another_founder(&store, &mut council);
    fs::write(store.hanging_marker(), "").unwrap();
    store.put_claim(&format!("{}00000000", &claim[..8]));
    council.join(new_node(&store, council.agents[0].addr()));
    replace_file(store.hanging_marker(), council.agents[3].addr());
    council.leader_after(token);
    assert_ne!(store.claim()[..8], claim[..8]);
    council.check_claims();
}

/// One voter has read the claim of another node, which has then given it to the cluster.
#[test]
fn cluster_survives_a_voter_that_has_read_an_unused_claim() {
    let store = store_with_an_earlier_claim_for_one_node();
    let mut council = store.found();
    let (token, id) = (council.leader_after(0).token, cluster_id(&council.agents[0]));
    council.agents.iter_mut().for_each(Agent::crash);
    replace_file(store.hanging_marker(), council.agents[0].addr());
    council.restart(&[0, 1, 2]);
    council.agents[0].wait_until_cluster_is_forgotten();
    fs::remove_file(store.hanging_marker()).unwrap();
    council.leader_after(token);
    council.wait_for_three_live_voters();
    council.agents.iter().for_each(|agent| assert_eq!(cluster_id(agent), id));
    council.check_claims();
}

/// As above, but the third voter is off. So the other two can only found the next cluster.
#[test]
fn two_voters_lead_again_although_one_has_read_an_unused_claim() {
    let store = store_with_an_earlier_claim_for_one_node();
    let mut council = store.found();
    let token = council.leader_after(0).token;
    council.agents.iter_mut().for_each(Agent::crash);
    replace_file(store.hanging_marker(), council.agents[0].addr());
    council.restart(&[0, 1]);
    council.agents[0].wait_until_cluster_is_forgotten();
    fs::remove_file(store.hanging_marker()).unwrap();
    council.agents[1].wait_until_cluster_is_forgotten();
    council.leader_after(token);
    council.check_claims();
}

/// The node whose address is in the [marker](Store::hanging_marker) reads the claim of another founder.
fn store_with_an_earlier_claim_for_one_node() -> Store {
    let reads_earlier = format!(
        "if grep -qxF \"$MIDGE_EVENT_ADDR\" \"$0.hangs\"; then echo {OTHER_FOUNDER}; exit; fi 2>/dev/null"
    );
    Store::new(&format!("{reads_earlier}{REPLACING_COMMAND}"))
}

/// The id of a node that has made a claim.
const OTHER_FOUNDER: &str = "8123456789abcdef";

/// The command does its work, but answers only when the [marker](Store::hanging_marker) is gone.
fn store_that_delays_answers() -> Store {
    Store::new(&format!("{REPLACING_COMMAND}while [ -e \"$0.hangs\" ]; do sleep 0.1; done"))
}

/// A fourth node makes a claim, and joins the cluster while the command hangs.
fn join_with_an_unused_claim(store: &Store, council: &mut Council) {
    let seed = council.agents[0].addr().to_string();
    fs::write(store.hanging_marker(), "").unwrap();
    store.remove_claim();
    council.join(store.options(&hosts(1)));
    eventually("the new node has made a claim", || {
        if store.claim().is_empty() { Err(council.agents[3].log()) } else { Ok(()) }
    });
    run(&council.agents[3], &["join", &seed]);
    council.agents[3].wait_for_log(&["event=leader "]);
}

/// A command that never replaces a claim, and writes nothing without `MIDGE_EVENT_ID`.
fn only_writing_an_id() -> String {
    format!("[ -n \"$MIDGE_EVENT_ID\" ] || exec cat \"$0.claim\"\n{KEEPING_COMMAND}")
}

/// The nodes return before a new node has founded another cluster. So their cluster goes on, and needs a claim again:
/// without one, a new node that reaches nobody would found a second cluster.
#[test]
fn cluster_that_returns_after_its_claim_was_removed_makes_the_claim_again() {
    for program in [REPLACING_COMMAND, &only_writing_an_id()] {
        let store = Store::new(program);
        let mut council = store.found();
        let (token, claim) = (council.leader_after(0).token, store.claim());
        lose_all(&store, &mut council);
        council.restart(&[0, 1, 2]);
        let token = council.leader_after(token).token;
        if program == REPLACING_COMMAND {
            store.wait_for_claim(&marked_claim(&claim, token));
        } else {
            // The claim goes on showing the removal.
            let founder = u64::from_str_radix(&store.claim(), 16).unwrap();
            assert!(
                store.claim()[..8] == claim[..8] && ClaimMark::shows_removal(founder),
                "{founder:x}"
            );
        }
        council.wait_for_three_live_voters();
        leave_all(&mut council);
        // Only a command that can replace the claim lets the last node give it back.
        let is_given_back = store.claim().starts_with("ended-");
        assert_eq!(is_given_back, program == REPLACING_COMMAND, "{}", store.claim());
        council.check_claims();
    }
}

/// Changes the file `council` as if the agent had lost power while it doubted an end.
fn store_doubt(council: &Council, agent: usize) {
    council.edit_slots(agent, |slot| slot[713] = 1);
}

/// All nodes fail, two of them while they doubt an end. These two return, and cannot read the claim. They abstain, so
/// no node is elected, and no inquiry opens.
fn restart_two_voters_in_a_doubt(store: &Store, council: &mut Council) {
    lose_all(store, council);
    for agent in [1, 2] {
        store_doubt(council, agent);
        council.remove_founding_options(agent);
    }
    council.restart(&[1, 2]);
    let status = stdout(&council.agents[1].client(&["status"]));
    assert!(status.contains("a member has said that this cluster has ended"), "{status}");
}

#[test]
fn member_makes_the_claim_again_for_voters_that_abstain() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let (token, claim) = (council.leader_after(0).token, store.claim());
    restart_two_voters_in_a_doubt(&store, &mut council);
    council.restart(&[0]);
    council.leader_after(token);
    assert_eq!(store.claim()[..8], claim[..8]);
    council.check_claims();
}

/// The voter finds the other two while its first run of the command only reads the claim.
#[test]
fn voter_that_returns_in_a_doubt_does_not_take_a_missing_claim_for_the_end() {
    let store = store_that_delays_answers();
    let mut council = store.found();
    let (token, claim) = (council.leader_after(0).token, store.claim());
    restart_two_voters_in_a_doubt(&store, &mut council);
    store_doubt(&council, 0);
    fs::write(store.hanging_marker(), "").unwrap();
    council.restart(&[0]);
    council.wait_for_three_live_voters();
    fs::remove_file(store.hanging_marker()).unwrap();
    council.leader_after(token);
    assert_eq!(store.claim()[..8], claim[..8]);
}

/// Otherwise the member would take the claim as soon as an operator removes it for the other cluster.
#[test]
fn voters_that_abstain_forget_their_cluster_when_a_member_reads_another_claim() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    restart_two_voters_in_a_doubt(&store, &mut council);
    store.put_claim(OTHER_FOUNDER);
    council.restart(&[0]);
    council.agents.iter().for_each(Agent::wait_until_cluster_is_forgotten);
}

#[test]
fn single_voter_that_returns_in_a_doubt_leaves_the_removed_claim_to_a_new_node() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let token = council.leader_after(0).token;
    lose_all(&store, &mut council);
    store_doubt(&council, 0);
    let has_checked = store.trace_of("bootstrap_check", &council.agents[0]);
    let _ = fs::remove_file(&has_checked);
    council.restart(&[0]);
    eventually("the voter reads the claim", || {
        fs::metadata(&has_checked).map_err(|e| e.to_string())
    });
    assert_eq!(store.claim(), "");
    council.join(new_node(&store, council.agents[0].addr()));
    council.leader_after(token);
    join_next_cluster(&council, &[0]);
}

/// Only one of three voters returns, so its cluster cannot go on. It joins the cluster of a new node.
#[test]
fn lost_cluster_is_replaced_although_one_of_its_voters_returns() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let token = council.leader_after(0).token;
    lose_all(&store, &mut council);
    council.restart(&[0]);
    council.join(new_node(&store, council.agents[0].addr()));
    council.leader_after(token);
    join_next_cluster(&council, &[0]);
}

/// As above, but the lost cluster was the second one, and the new node has read its claim. So the new node also knows
/// that the first cluster has ended.
#[test]
fn second_lost_cluster_is_replaced_although_one_of_its_voters_returns() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    leave_all(&mut council);
    council.restart(&[0, 1, 2]);
    wait_for_three_voters(&council.agents[0]);
    let token = council.leader_after(0).token;
    council.agents.iter_mut().for_each(Agent::crash);
    council.join(new_node(&store, council.agents[0].addr()));
    council.agents[3].wait_for_log(&["bootstrap_claim="]);
    lose_all(&store, &mut council);
    council.restart(&[0, 3]);
    council.leader_after(token);
    join_next_cluster(&council, &[0]);
}

/// The options of a new node that joins through `seed`.
pub(crate) fn new_node(store: &Store, seed: &str) -> Vec<Options> {
    let mut options = store.options(&[hosts(1), vec![seed.into()]].concat());
    options.truncate(1);
    options
}

/// For some repairs in `docs/operations.md`, an operator removes the records of all nodes, and the claim. Here, the
/// operator first forgets to remove the claim, so the nodes wait for the cluster that it names. Then the operator
/// removes both.
#[test]
fn nodes_without_records_found_a_cluster_only_after_the_claim_is_removed() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let token = council.leader_after(0).token;
    let restart_without_records = |council: &mut Council| {
        for at in 0..3 {
            council.agents[at].crash();
            fs::remove_file(council.state(at).join("council")).unwrap();
        }
        council.restart(&[0, 1, 2]);
    };
    restart_without_records(&mut council);
    for agent in &council.agents {
        eventually("the node waits for the former cluster", || {
            let trouble = agent.get("/v1/leader")?["trouble"].to_string();
            if trouble
                .contains("the founding claim is that of a cluster that this node has not found")
            {
                Ok(())
            } else {
                Err(trouble)
            }
        });
    }
    lose_all(&store, &mut council);
    restart_without_records(&mut council);
    council.leader_after(token);
    council.check_claims();
}
