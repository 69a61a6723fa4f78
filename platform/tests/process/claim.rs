//! `--bootstrap-cmd`: a fleet that heals itself, and the contract of the command.

use crate::claim_store::Store;
use crate::electing::{Council, hosts, voter};
use crate::harness::{Agent, Options, eventually, run, stderr};
use crate::lead_status::lead;

/// New machines, and then those of the first fleet, with their state directories.
#[test]
fn fleet_scales_to_zero_and_back_with_rising_tokens() {
    let store = Store::new();
    let mut council = store.found(3, &[]);
    let first = council.leader_after(0);
    let first_lock = council.lock_token(0);
    council.terminate(&[0, 1, 2]);
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());

    council.join(store.options(&hosts(3), &[]));
    let second = council.leader_after(first.token);
    let second_lock = council.lock_token(3);
    council.terminate(&[3, 4, 5]);

    council.restart_apart(3);
    council.leader_after(second.token);
    let third_lock = council.lock_token(0);
    assert!(first_lock < second_lock && second_lock < third_lock);
    council.check_claims();
}

#[test]
fn survivor_leads_after_most_voters_were_killed_and_they_join_it_when_they_return() {
    let store = Store::new();
    let mut council = store.found(3, &[]);
    let (last, lock) = (council.leader_after(0), council.lock_token(0));
    let [killed, survivor] = [1, 2].map(|next| (last.agent + next) % 3);
    for at in [last.agent, killed] {
        council.agents[at].crash();
    }
    council.agents[survivor].wait_for_state(council.agents[killed].addr(), "failed");
    let refused = council.agents[survivor].client(&["recover", "--force"]);
    assert!(stderr(&refused).contains("heals itself"), "{refused:?}");

    assert_eq!(council.leader_after(last.token).agent, survivor);
    assert!(council.lock_token(survivor) > lock);
    council.restart(&[last.agent, killed]);
    council.wait_for_one_leader();
    council.check_claims();
}

#[test]
fn job_fails_on_a_node_without_the_command_and_the_status_says_why() {
    let store = Store::new();
    let mut council = store.found(1, &[]);
    let join = vec![council.agents[0].addr().into()];
    council.join(vec![Options { join, ..voter(&["--state-dir=STATE"]) }]);
    let output = lead(&council.agents[1], &["--wait=60", "--", "true"]).output().unwrap();
    assert_eq!(output.status.code(), Some(125), "{output:?}");
    assert!(stderr(&output).contains("--bootstrap-cmd"), "{output:?}");
    assert!(run(&council.agents[1], &["status"]).contains("has no --bootstrap-cmd"));
}

#[test]
fn without_a_claim_lease_a_forced_recovery_replaces_the_entry() {
    let store = Store::new();
    let mut council = store.found(3, &["--claim-lease=0"]);
    let (last, entry) = (council.leader_after(0), store.claim());
    council.agents[..2].iter_mut().for_each(Agent::crash);
    council.wait_for_possible_recovery(2);
    run(&council.agents[2], &["recover", "--force"]);
    assert_eq!(council.leader_after(last.token).agent, 2);
    assert_ne!(store.claim()[..16], entry[..16]);
    council.check_claims();
}

#[test]
fn command_reads_without_an_id_and_always_learns_what_a_write_replaces() {
    let store = Store::new();
    // A hook that hangs delays no call.
    let mut council = store.found(1, &["--on-event=sleep 100"]);
    let entry = store.claim();
    council.terminate(&[0]);
    let (ended, calls) = (store.claim(), store.calls());
    let read = "bootstrap_check,unset,unset";
    assert_eq!(calls[0], read);
    let writes: Vec<_> = calls.into_iter().filter(|call| call != read).collect();
    assert_eq!(writes, [format!("bootstrap,{entry},"), format!("bootstrap,{ended},{entry}")]);
}

#[test]
fn leader_removes_a_challenge_and_writes_a_missing_entry_again() {
    let store = Store::new();
    let council = store.found(1, &[]);
    let entry = store.claim();
    let is_held = |it: &str| it.starts_with(&entry[..16]) && !it.ends_with("challenged");
    store.put_claim(&format!("{entry} challenged"));
    assert_ne!(store.wait_for_claim(is_held), entry);
    store.remove_claim();
    store.wait_for_claim(is_held);
    council.leader_after(0);
}

#[test]
fn each_fault_of_the_command_is_named_once_and_stops_the_leader_until_the_repair() {
    let store = Store::new();
    let council = store.found(1, &[]);
    let (agent, entry) = (&council.agents[0], store.claim());
    for (fault, cause) in [
        ("exit 3", "exit status 3"),
        ("echo None; exit", "`None`: this is no entry"),
        ("yes", "it wrote too much"),
        ("sleep 100", "it took too long"),
    ] {
        store.set_fault(fault);
        agent.wait_for_log(&["warn event=command_failed option=bootstrap-cmd", cause]);
        store.wait_for_calls(2);
        assert_eq!(agent.log().matches(cause).count(), 1, "{}", agent.log());
    }
    let answer = agent.get("/v1/leader").unwrap();
    assert_eq!(answer["valid"], "no", "{answer}");
    assert!(answer["trouble"].to_string().contains("claim store"), "{answer}");
    store.set_fault("");
    council.leader_after(0);
    assert_eq!(store.claim(), entry);
}

#[test]
fn nobody_founds_beside_an_entry_that_is_nonsense_or_if_a_write_prints_nothing() {
    let store = Store::new();
    store.put_claim("not from midge");
    let council = Council::start(store.options(&hosts(1), &[]));
    council.agents[0].wait_for_log(&["event=command_failed", "`not from midge`"]);
    store.wait_for_calls(3);
    assert!(store.calls().iter().all(|call| call.starts_with("bootstrap_check,")));
    store.set_fault("exit 0");
    council.agents[0].wait_for_log(&["event=command_failed", "printed no entry"]);
    assert_eq!(council.claims(), []);
}

/// Otherwise a rolling update with wrong seeds would end the cluster.
#[test]
fn node_with_a_claim_command_is_ready_only_when_it_has_found_the_council() {
    let store = Store::new();
    let mut council = store.found(1, &[]);
    let more = ["--state-dir=STATE", &store.option(), "--voter=never"];
    council.join(vec![voter(&more[..2]), voter(&more)]);
    council.agents[1].wait_until_unready("has not found the council");
    council.agents[2].wait_until_ready();
    run(&council.agents[1], &["join", council.agents[0].addr()]);
    council.agents[1].wait_until_ready();
}

#[test]
fn node_that_cannot_write_its_record_leaves_the_claim_to_another_one() {
    let store = Store::new();
    let mut council = Council::start(Vec::new());
    // The agent writes its record to the file `council.new`. This fails while a directory has that name.
    std::fs::create_dir_all(council.state(0).join("council.new")).unwrap();
    council.join(store.options(&hosts(1), &[]));
    store.wait_for_calls(2);
    assert_eq!(store.claim(), "");
    let join = vec![council.agents[0].addr().into()];
    council.join(vec![Options { join, ..voter(&["--state-dir=STATE", &store.option()]) }]);
    assert_eq!(council.leader_after(0).agent, 1);
    eventually("the first node follows", || {
        let answer = council.agents[0].get("/v1/leader")?;
        if answer["valid"] == "unknown" { Ok(()) } else { Err(answer.to_string()) }
    });
}
