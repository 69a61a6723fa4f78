//! The store of the founding claim refuses some writes or all, and still answers readings.

use std::fs;

use nix::sys::signal::Signal;

use crate::claim_store::{REPLACING_COMMAND, Store, claim_of_recovery, marked_claim};
use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Agent, Options, eventually};
use crate::removed_claim::lose_all;
use crate::scaled_to_zero::leave;

/// While the [marker](Store::refusal_marker) exists, the command fails unless it only has to check the claim. For nodes
/// whose addresses are in that file, it always fails.
fn store_that_refuses_writes() -> Store {
    let refuses = r#"
if [ -e "$0.refuses" ] && [ "$MIDGE_EVENT_KIND" != bootstrap_check ]; then exit 1; fi
if grep -qsxF "$MIDGE_EVENT_ADDR" "$0.refuses"; then exit 1; fi"#;
    Store::new(&format!("{refuses}{REPLACING_COMMAND}"))
}

#[test]
fn nodes_that_return_read_the_new_claim_although_the_store_refuses_writes() {
    let store = store_that_refuses_writes();
    let mut council = store.found();
    let token = council.leader_after(0).token;
    lose_all(&store, &mut council);
    council.join(store.options(&hosts(1)));
    council.leader_after(token);
    store.wait_until_read(&council.agents[3..]);
    fs::write(store.refusal_marker(), "").unwrap();
    council.restart_apart(3);
    council.agents[..3].iter().for_each(Agent::wait_until_cluster_is_forgotten);
    council.check_claims();
}

/// The recovered cluster could not mark the claim before the lost voter returned.
#[test]
fn voter_gives_way_to_a_mark_that_the_store_has_refused_at_first() {
    let store = store_that_refuses_writes();
    let mut council = store.found_alone();
    let token = council.leader_after(0).token;
    council.agents[0].crash();
    fs::write(store.refusal_marker(), "").unwrap();
    council.restart(&[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=unknown"]);
    store.put_claim(&claim_of_recovery(&store.claim(), 5, token + (1 << 40)));
    council.agents[0].wait_until_cluster_is_forgotten();
}

#[test]
fn last_node_stops_for_another_claim_although_the_store_refuses_writes() {
    let store = store_that_refuses_writes();
    let mut council = store.found_alone();
    fs::write(store.refusal_marker(), "").unwrap();
    council.agents[0].signal(Signal::SIGTERM);
    council.agents[0].wait_for_log(&["event=command_failed", "for=bootstrap_read"]);
    let other = marked_claim("8123456789abcdef", council.leader_after(0).token);
    store.put_claim(&other);
    council.agents[0].wait_for_end();
    assert_eq!(store.claim(), other);
}

/// The first node reads the claim of an earlier cluster, and stops. After a removal of that claim, the second one
/// founds the cluster. Also returns its token.
fn found_after_another_claim(store: &Store, mut options: Vec<Options>) -> (Council, u64) {
    store.put_claim("81234567ff000d68");
    let founder = options.split_off(1);
    let mut council = Council::start(options);
    council.agents[0].wait_for_log(&["bootstrap_claim=81234567"]);
    leave(&mut council, &[0]);
    store.remove_claim();
    council.join(founder);
    let token = council.leader_after(0).token;
    store.wait_until_read(&council.agents[1..]);
    (council, token)
}

/// The member tells the voter of the earlier claim after a power cut. Only the voter reaches the store.
#[test]
fn reading_refutes_a_doubt_although_the_store_refuses_writes() {
    let store = store_that_refuses_writes();
    let (mut council, token) = found_after_another_claim(&store, store.options(&hosts(2)));
    council.agents[1].crash();
    fs::write(store.refusal_marker(), council.agents[0].addr()).unwrap();
    council.restart(&[0, 1]);
    council.agents[1].wait_for_log(&["former_cluster=doubted"]);
    council.leader_after(token);
}

/// As above, but the voter restarts during its doubt, and only another member reaches the store.
#[test]
fn reading_of_a_member_refutes_the_doubt_of_a_restarted_voter() {
    let store = store_that_refuses_writes();
    let mut options = store.options(&hosts(3));
    let mut member = options.split_off(2);
    member[0].more.push("--voter=never".into());
    let (mut council, token) = found_after_another_claim(&store, options);
    // A member without a vote reads the claim only once, so it joins when the mark is there.
    council.join(member);
    store.wait_until_read(&council.agents[2..]);
    council.agents[1..].iter_mut().for_each(Agent::crash);
    let cut_off = format!("{}\n{}", council.agents[0].addr(), council.agents[1].addr());
    fs::write(store.refusal_marker(), cut_off).unwrap();
    council.restart(&[0, 1]);
    council.agents[1].wait_for_log(&["former_cluster=doubted"]);
    council.agents[1].wait_for_uptime(5_000);
    council.restart(&[1, 2]);
    council.leader_after(token);
}

/// A reading that has found no claim does not count as its restoration.
#[test]
fn removed_claim_is_made_again_when_the_store_accepts_writes_again() {
    let store = store_that_refuses_writes();
    let mut council = store.found_alone();
    let claim = store.claim();
    lose_all(&store, &mut council);
    fs::write(store.refusal_marker(), "").unwrap();
    council.restart(&[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=unknown"]);
    fs::remove_file(store.refusal_marker()).unwrap();
    eventually("the claim names this cluster again", || {
        if store.claim().starts_with(&claim[..8]) { Ok(()) } else { Err(store.claim()) }
    });
}

/// The store has the claim of the previous cluster from a backup.
#[test]
fn last_node_gives_an_outdated_claim_back_after_one_failure() {
    let fails_once = r#"if rm "$0.down" 2>/dev/null; then exit 1; fi"#;
    let store = Store::new(&format!("{fails_once}{REPLACING_COMMAND}"));
    let mut first = store.found_alone();
    let backup = store.claim();
    leave(&mut first, &[0]);
    let mut next = store.found_alone();
    store.put_claim(&backup);
    fs::write(store.program().with_extension("down"), "").unwrap();
    leave(&mut next, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());
}

/// The claim is from a backup, and names no founder. The command lacks the right to replace it, and does not fail.
#[test]
fn leader_repairs_the_claim_when_it_gets_the_right() {
    let store = Store::that_may_lack_a_right("");
    leave(&mut store.found_alone(), &[0]);
    let backup = store.claim();
    let mut council = store.found_alone();
    let (claim, token) = (store.claim(), council.leader_after(0).token);
    fs::write(store.refusal_marker(), "").unwrap();
    store.put_claim(&backup);
    council.join(voters_at(&hosts(1), &[&format!("--join={}", council.agents[0].addr())]));
    council.agents[0].wait_for_log(&["bootstrap_claim=outdated"]);
    fs::remove_file(store.refusal_marker()).unwrap();
    store.wait_for_claim(&claim);
    assert_eq!(council.leader_after(0).token, token, "nobody has removed the claim");
}

/// A load balancer has one failed server of two.
#[test]
fn last_node_gives_the_claim_back_although_every_second_run_fails() {
    let alternates = r#"
if [ -e "$0.runs" ]; then
    echo >>"$0.runs"
    [ $(($(wc -l <"$0.runs") % 2)) = 0 ] || exit 1
fi"#;
    let store = Store::new(&format!("{alternates}{REPLACING_COMMAND}"));
    let mut council = store.found_alone();
    fs::write(store.program().with_extension("runs"), "").unwrap();
    council.agents[0].signal(Signal::SIGTERM);
    council.agents[0].wait_for_end();
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());
}

/// The only voter returns to a removed claim. Its command first runs this `script`, in which `$run` counts the runs.
fn restores_the_claim_before_it_leads(script: &str) {
    let counts = r#"
if [ -e "$0.runs" ]; then
    run=$(flock "$0.runs" sh -c 'echo >>"$0"; wc -l <"$0"' "$0.runs")"#;
    let store = Store::new(&format!("{counts}\n{script}\nfi{REPLACING_COMMAND}"));
    let mut council = store.found_alone();
    lose_all(&store, &mut council);
    fs::write(store.program().with_extension("runs"), "").unwrap();
    council.restart(&[0]);
    council.agents[0].wait_for_log(&["event=leader ", "self=true"]);
    let log = council.agents[0].log();
    let (before_leading, _) = log.split_once("self=true").expect("the node leads");
    assert!(before_leading.contains("info bootstrap_claim="), "{log}");
}

/// One run after the other would take longer than the 10 s for which the elected node waits.
#[test]
fn reading_after_a_failure_does_not_delay_the_next_write() {
    restores_the_claim_before_it_leads("[ $run != 1 ] || exit 1; sleep 6");
}

/// The second attempt has to get the connection that works.
#[test]
fn claim_is_restored_in_time_although_every_second_run_hangs() {
    restores_the_claim_before_it_leads("[ $((run % 2)) = 0 ] || { sleep 7; exit 1; }");
}

/// Two writes fail, and the third one ends after more than 10 s.
#[test]
fn elected_node_waits_longer_for_a_write_if_the_claim_is_missing() {
    let script =
        r#"[ "$MIDGE_EVENT_KIND" = bootstrap_check ] || { [ $run -gt 2 ] || exit 1; sleep 12; }"#;
    restores_the_claim_before_it_leads(script);
}

/// Each write fails at once, so none is under way when the 10 s end. The node would lead 1.5 s later.
#[test]
fn elected_node_goes_on_writing_if_a_reading_finds_no_claim() {
    restores_the_claim_before_it_leads(
        r#"
    [ $run != 1 ] || date +%s%3N >"$0.first"
    age=$(($(date +%s%3N) - $(cat "$0.first")))
    [ "$MIDGE_EVENT_KIND" = bootstrap_check ] || [ $age -gt 12500 ] || exit 1"#,
    );
}

/// The repeated write is still under way when the 10 s end. The reading beside it fails at once.
#[test]
fn elected_node_waits_longer_for_a_repeated_write_that_is_slow() {
    restores_the_claim_before_it_leads(
        "[ $run != 3 ] || exit 1; [ $run != 1 ] || { sleep 5; exit 1; }; sleep 8",
    );
}

/// Each reading takes longer than the pause between two writes.
#[test]
fn unchecked_leader_gives_way_to_a_slow_reading() {
    let is_slow = r#"
if [ -e "$0.refuses" ]; then
    [ "$MIDGE_EVENT_KIND" = bootstrap_check ] && [ -e "$0.answers" ] || exit 1
    sleep 8
fi"#;
    let store = Store::new(&format!("{is_slow}{REPLACING_COMMAND}"));
    let mut council = store.found_alone();
    let token = council.leader_after(0).token;
    council.agents[0].crash();
    store.put_claim(&claim_of_recovery(&store.claim(), 5, token + (1 << 40)));
    fs::write(store.refusal_marker(), "").unwrap();
    council.restart(&[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=unknown"]);
    fs::write(store.program().with_extension("answers"), "").unwrap();
    council.agents[0].wait_until_cluster_is_forgotten();
}
