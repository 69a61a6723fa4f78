//! A forced recovery marks the founding claim as its own. So the lost voters learn of it from the store.

use std::fs;
use std::thread::sleep;
use std::time::{Duration, UNIX_EPOCH};

use nix::sys::signal::Signal;

use crate::claim_store::{REPLACING_COMMAND, Store, claim_of_recovery};
use crate::electing::{Council, hosts, voters_at};
use crate::harness::{Agent, eventually, replace_file, request, run};
use crate::removed_claim::new_node;
use crate::scaled_to_zero::{join_next_cluster, leave, voter_and_member};

pub(crate) fn cluster_id(agent: &Agent) -> String {
    agent.get("/v1/voters").unwrap()["cluster"].as_str().unwrap().into()
}

/// The number of the recovery in the mark of this agent's cluster; 0 = it was not recovered.
fn recovery(agent: &Agent) -> u64 {
    match u64::from_str_radix(&cluster_id(agent)[8..], 16).unwrap() {
        0 => 0,
        half => 1 + half % 2_047,
    }
}

/// The `claim` with the mark of this agent's cluster, in the generation of this token.
pub(crate) fn own_claim(agent: &Agent, claim: &str, token: u64) -> String {
    claim_of_recovery(claim, recovery(agent), token)
}

/// The same with the mark of another recovery.
fn other_claim(agent: &Agent, claim: &str, token: u64) -> String {
    claim_of_recovery(claim, recovery(agent) % 2_047 + 1, token)
}

/// This line of a command fails on the node whose address is in the file with the extension `fails`.
const MAY_FAIL: &str = r#"[ "$MIDGE_EVENT_ADDR" != "$(cat "$0.fails" 2>/dev/null)" ] || exit 1"#;

fn store_that_can_fail() -> Store {
    Store::new(&format!("{MAY_FAIL}{REPLACING_COMMAND}"))
}

/// The only voter fails, and an operator recovers the cluster on the other node. Also returns the marked claim.
fn recover_on_the_member(store: &Store) -> (Council, String) {
    let mut council = voter_and_member(store);
    let (token, claim) = (council.leader_after(0).token, store.claim());
    council.agents[0].crash();
    council.wait_for_possible_recovery(1);
    run(&council.agents[1], &["recover", "--force"]);
    let marked = own_claim(&council.agents[1], &claim, council.leader_after(token).token);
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
    council.agents[0].wait_until_cluster_is_forgotten();
    leave(&mut council, &[0]);
    assert_eq!(store.claim(), marked);
    council.agents[1].signal(Signal::SIGCONT);
    council.restart(&[0]);
    join_next_cluster(&council, &[0]);
}

/// The command of the lost voter fails. The new machine learns of the council while its own command runs.
#[test]
fn lost_voter_gives_way_to_the_mark_that_a_new_machine_reads() {
    let store = Store::new(&format!("{MAY_FAIL}; sleep 0.3{REPLACING_COMMAND}"));
    let (mut council, marked) = recover_on_the_member(&store);
    let lost = council.agents[0].addr().to_string();
    replace_file(store.program().with_extension("fails"), &lost);
    council.agents[1].crash();
    council.restart_apart(1);
    council.join(new_node(&store, &lost));
    council.agents[0].wait_until_cluster_is_forgotten();
    assert_eq!(store.claim(), marked);
    council.check_claims();
}

/// Another council has taken over the claim, so this one must not rise above it. In the same generation, this node has
/// restarted before it could mark the claim.
#[test]
fn recovered_node_that_returns_gives_way_to_the_mark_of_another_recovery() {
    for later in [0, 1] {
        let store = Store::new(REPLACING_COMMAND);
        let (mut council, marked) = recover_on_the_member(&store);
        let token = council.leader_after(0).token + (later << 40);
        let other = other_claim(&council.agents[1], &marked, token);
        council.agents[1].crash();
        store.put_claim(&other);
        council.restart(&[1]);
        council.agents[1].wait_until_cluster_is_forgotten();
        assert_eq!(store.claim(), other);
        assert!(run(&council.agents[1], &["status"]).contains("this node has forgotten its own"));
    }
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
        store.put_claim(&claim_of_recovery(&claim, 5, token));
        run(&council.agents[1], &["recover", "--force"]);
        let next = council.leader_after(token).token;
        assert_eq!(next >> 40, (token >> 40) + 1);
        assert_eq!(store.claim(), own_claim(&council.agents[1], &claim, next));
    }
}

/// The recovered node cannot reach the store, and another one takes over from it.
#[test]
fn new_voter_writes_the_mark_that_is_missing() {
    let store = store_that_can_fail();
    let mut council = voter_and_member(&store);
    let (token, claim) = (council.leader_after(0).token, store.claim());
    let recovered = council.agents[1].addr().to_string();
    council.agents[0].crash();
    council.wait_for_possible_recovery(1);
    replace_file(store.program().with_extension("fails"), &recovered);
    run(&council.agents[1], &["recover", "--force"]);
    let token = council.leader_after(token).token;
    council.join(new_node(&store, &recovered));
    council.agents[2].wait_for_log(&["bootstrap_claim="]);
    leave(&mut council, &[1]);
    store.wait_for_claim(&own_claim(&council.agents[2], &claim, token));
}

/// An operator has recovered the cluster where the last node does not reach it.
#[test]
fn last_node_keeps_a_claim_with_the_mark_of_a_later_recovery() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = Council::start(store.options(&hosts(1)));
    let token = council.leader_after(0).token;
    store.wait_until_read(&council.agents);
    let marked = claim_of_recovery(&store.claim(), 5, token + (1 << 40));
    store.put_claim(&marked);
    leave(&mut council, &[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=kept", "other nodes may still run"]);
    assert_eq!(store.claim(), marked);
}

#[test]
fn last_node_gives_the_claim_back_although_its_write_of_the_mark_hangs() {
    let hangs = r#"[ -z "$MIDGE_EVENT_REPLACES" ] || [ "$MIDGE_EVENT_KIND" != bootstrap_restore ] ||
    { : >"$0.hangs"; sleep 60; }"#;
    let store = Store::new(&format!("{hangs}{REPLACING_COMMAND}"));
    let mut council = Council::start(store.options(&hosts(1)));
    eventually("the write hangs", || {
        store.hanging_marker().metadata().map_err(|it| it.to_string())
    });
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
    assert!(council.agents[0].log().contains("SIGTERM"));
}

/// The claim is from a backup. The other member fails, so the last node has to repair the claim before the end.
#[test]
fn last_node_waits_for_a_slow_repair_of_the_claim() {
    const BACKUP: &str = "ended-8000000100000000-0000000000000005";
    let slow = format!(
        r#"if [ "$MIDGE_EVENT_KIND $MIDGE_EVENT_REPLACES" = "bootstrap_restore {BACKUP}" ]; then
    : >"$0.hangs"
    while [ -e "$0.hangs" ]; do sleep 0.2; done
fi"#
    );
    let store = Store::new(&format!("{slow}{REPLACING_COMMAND}"));
    store.put_claim(BACKUP);
    let hosts = hosts(2);
    let mut council = Council::start(store.options(&hosts[..1]));
    store.wait_until_read(&council.agents);
    store.put_claim(BACKUP);
    council.join(voters_at(&hosts[1..], &[&format!("--join={}", hosts[0])]));
    eventually("the repair", || store.hanging_marker().metadata().map_err(|it| it.to_string()));
    council.agents[1].crash();
    council.agents[0].wait_for_state(council.agents[1].addr(), "failed");
    council.agents[0].signal(Signal::SIGTERM);
    // The agent would end a needless run after 5 s.
    sleep(Duration::from_secs(7));
    fs::remove_file(store.hanging_marker()).unwrap();
    council.agents[0].wait_for_end();
    let log = council.agents[0].log();
    assert!(store.claim().starts_with("ended-") && store.claim() != BACKUP, "{log}");
}

/// Waits until the status and the metrics of this agent say whether another cluster has the claim.
fn wait_for_lost_claim(agent: &Agent, is_lost: bool) {
    eventually("the agent says who has the claim", || {
        let status = run(agent, &["status"]);
        let is_named =
            status.contains("a cluster that was recovered by force has the founding claim");
        if is_named == is_lost { Ok(()) } else { Err(status) }
    });
    let (_, metrics) = request(agent.api(), "GET", "/metrics").unwrap();
    assert!(metrics.contains(&format!("\nmidge_lost_claim {}\n", u8::from(is_lost))));
}

/// An operator has recovered the cluster by mistake, and has stopped the recovered node. Only a member without a vote
/// has read the claim since then. Afterwards, the tokens are above those of the recovery.
#[test]
fn member_warns_of_an_abandoned_recovery_until_the_claim_is_removed() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = voter_and_member(&store);
    let (token, claim) = (council.leader_after(0).token, store.claim());
    council.agents[1].crash();
    store.put_claim(&claim_of_recovery(&claim, 5, token + (1 << 40)));
    council.restart(&[1]);
    council.agents[1].wait_for_log(&["bootstrap_claim=recovered"]);
    wait_for_lost_claim(&council.agents[1], true);
    store.remove_claim();
    let next = council.leader_after(token + (2 << 40)).token;
    store.wait_for_claim(&own_claim(&council.agents[0], &claim, next));
    wait_for_lost_claim(&council.agents[1], false);
}

/// The recovered cluster is lost with all its members. A recovery may be in a later generation than the clock.
#[test]
fn founder_does_not_begin_below_a_mark_that_it_has_read() {
    let store = Store::new(REPLACING_COMMAND);
    let token = ((UNIX_EPOCH.elapsed().unwrap().as_secs() >> 19) + 3) << 40;
    store.put_claim(&claim_of_recovery("81234567", 5, token));
    let council = Council::start(store.options(&hosts(1)));
    council.agents[0].wait_for_log(&["bootstrap_claim=81234567"]);
    store.remove_claim();
    assert!(council.leader_after(0).token > token);
}

/// The founder cannot read the claim, and hears of the mark from a member.
#[test]
fn founder_that_hears_of_the_end_founds_the_next_cluster() {
    let store = store_that_can_fail();
    let mut council = voter_and_member(&store);
    let token = council.leader_after(0).token;
    council.agents[1].wait_for_log(&["bootstrap_claim="]);
    let marker = store.program().with_extension("fails");
    replace_file(&marker, council.agents[0].addr());
    let marked = claim_of_recovery(&store.claim(), 5, token + (1 << 40));
    store.put_claim(&marked);
    council.agents[0].signal(Signal::SIGSTOP);
    council.agents[1].wait_for_log(&["bootstrap_claim=", &marked]);
    council.agents[0].signal(Signal::SIGCONT);
    council.agents[0].wait_until_cluster_is_forgotten();
    council.agents[1].crash();
    fs::remove_file(marker).unwrap();
    store.remove_claim();
    council.leader_after(token);
}

/// The member cannot read the claim, and remembers a lost cluster whose generation is ahead of the clock.
#[test]
fn member_of_a_lost_cluster_does_not_prevent_the_founding_after_an_end() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = voter_and_member(&store);
    let token = council.leader_after(0).token;
    council.agents.iter_mut().for_each(Agent::crash);
    store.put_claim(&format!("ended-8123456700000000-{:016x}", token - (1 << 40) + 1_000));
    council.remove_founding_options(1);
    council.restart(&[1]);
    council.join(new_node(&store, council.agents[1].addr()));
    assert_eq!(council.leader_after(token).agent, 2);
}

/// The leader may miss the news of a reading, so the member has to repeat it.
#[test]
fn member_reads_a_claim_again_that_still_shows_a_removal() {
    let store = store_that_can_fail();
    let mut council = voter_and_member(&store);
    replace_file(store.program().with_extension("fails"), council.agents[0].addr());
    council.agents[1].crash();
    store.remove_claim();
    let trace = store.trace_of("bootstrap_restore", &council.agents[1]);
    let _ = fs::remove_file(&trace);
    council.restart(&[1]);
    for _ in 0..3 {
        eventually("the member reads the claim", || {
            fs::remove_file(&trace).map_err(|e| e.to_string())
        });
    }
}
