//! All nodes of a cluster leave, and the same or other nodes start later. A *founding claim*, which is stored outside
//! the cluster, names the one node that may found the cluster. The last node that leaves *gives the claim back*: it
//! replaces the claim by a note that the cluster has ended.

use std::fs;

use nix::sys::signal::Signal;

use crate::claim_store::{KEEPING_COMMAND, REPLACING_COMMAND, Store};
use crate::electing::{Council, hosts};
use crate::harness::{Agent, Options, eventually, replace_file, run};
use crate::marked_claim::own_claim;

pub(crate) fn leave_all(council: &mut Council) {
    leave(council, &[0, 1, 2]);
}

pub(crate) fn leave(council: &mut Council, agents: &[usize]) {
    for &at in agents {
        council.agents[at].signal(Signal::SIGTERM);
    }
    for &at in agents {
        let agent = &mut council.agents[at];
        assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
    }
}

/// Tells agent 0, the last node, to leave. Waits until the command of [`Store::that_hangs_at_the_end`] hangs.
fn begin_to_give_back(store: &Store, council: &Council) {
    council.agents[0].signal(Signal::SIGTERM);
    eventually("the last node begins to give the claim back", || {
        store.hanging_marker().exists().then_some(()).ok_or(council.agents[0].log())
    });
}

/// Waits until the cluster of this agent has three voters. Other agents of the test may have belonged to a former one.
pub(crate) fn wait_for_three_voters(agent: &Agent) {
    eventually("three vote", || {
        let answer = agent.get("/v1/voters")?;
        let count = answer["voters"].as_array().map_or(0, Vec::len);
        if count == 3 { Ok(()) } else { Err(answer.to_string()) }
    });
}

#[test]
fn new_nodes_found_the_next_cluster_after_all_have_left() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    for _ in 0..2 {
        let token = council.leader_after(0).token;
        let first = council.agents.len() - 3;
        for agent in &council.agents[first..] {
            agent.signal(Signal::SIGTERM);
        }
        for agent in &mut council.agents[first..] {
            assert_eq!(agent.wait_for_end().code(), Some(0), "{}", agent.log());
        }
        assert!(store.claim().starts_with("ended-"), "{}", store.claim());
        council.join(store.options(&hosts(3)));
        council.leader_after(token);
        wait_for_three_voters(&council.agents[first + 3]);
    }
    council.check_claims();
}

/// Machines that are off at night: all nodes return with their state directories.
#[test]
fn returning_nodes_form_one_cluster_with_either_claim_command() {
    for program in [REPLACING_COMMAND, KEEPING_COMMAND] {
        let store = Store::new(program);
        let mut council = store.found();
        let (token, claim) = (council.leader_after(0).token, store.claim());
        leave_all(&mut council);
        // Only a command that can replace the claim lets the last node give it back.
        assert_eq!(store.claim() == claim, program == KEEPING_COMMAND, "{}", store.claim());
        council.restart(&[0, 1, 2]);
        council.leader_after(token);
        council.wait_for_voters(3);
        council.wait_for_three_live_voters();
        council.check_claims();
    }
}

/// The voters are replaced all at once, while a worker without `--bootstrap-cmd` goes on running.
#[test]
fn last_voter_gives_the_claim_back_beside_a_member_that_never_votes() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = Council::start(store.options(&hosts(1)));
    let token = council.leader_after(0).token;
    let join = vec![council.agents[0].addr().to_string()];
    let more = vec!["--voter=never".into()];
    let member = Agent::start(&Options { join, more, ..Options::default() });
    member.wait_for_log(&["event=leader"]);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
    member.wait_until_cluster_is_forgotten();
    fs::remove_dir_all(council.state(0)).unwrap();
    council.restart(&[0]);
    let next = council.leader_after(token).token;
    member.wait_for_log(&["event=leader", &format!("token={next}")]);
}

/// As the only voter of the next cluster, the worker would keep the claim when it stops.
#[test]
fn worker_with_the_command_founds_the_next_cluster_only_beside_a_node_that_may_vote() {
    let store = Store::new(REPLACING_COMMAND);
    let hosts = hosts(2);
    let mut options = store.options(&hosts);
    options[1].more.push("--voter=never".into());
    let mut council = Council::start(options);
    council.wait_for_voters(1);
    eventually("the first node leads", || {
        let leader = council.leader_after(0).agent;
        if leader == 0 { Ok(()) } else { Err(format!("agent {leader} leads")) }
    });
    leave(&mut council, &[0]);
    let (worker, claim) = (&council.agents[1], store.claim());
    assert!(claim.starts_with("ended-"), "{claim}");
    worker.wait_for_log(&["bootstrap_claim=ended-"]);
    worker.wait_for_uptime(worker.uptime_ms().unwrap() + 6_000);
    assert_eq!(store.claim(), claim);
    let status = run(worker, &["status"]);
    assert!(status.contains("founded when a node without --voter never starts"), "{status}");
    let join = vec![worker.addr().to_string()];
    Agent::start(&Options { join, ..Options::default() })
        .wait_for_log(&["event=leader", "self=true"]);
}

#[test]
fn voter_without_the_command_warns_that_it_cannot_give_the_claim_back() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = Council::start(store.options(&hosts(1)));
    council.leader_after(0);
    let join = vec![council.agents[0].addr().to_string()];
    let mut member = Agent::start(&Options { join, ..Options::default() });
    member.wait_for_log(&["event=leader"]);
    leave(&mut council, &[0]);
    member.wait_for_log(&["warn bootstrap_claim=unreadable", "--voter never"]);
    // A node that has looked for other members for 5 s leaves at once, within the request.
    member.wait_for_uptime(8_000);
    assert!(run(&member, &["leave"]).contains("has not given the founding claim back"));
    member.wait_for_end();
    member.wait_for_log(&["bootstrap_claim=kept", "this node has no --bootstrap-cmd"]);
}

/// One of the machines stays off for a day, and a whole cluster begins and ends in that time.
#[test]
fn node_that_was_off_while_a_cluster_began_and_ended_joins_the_next_one() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = store.found();
    let mut token = council.leader_after(0).token;
    leave_all(&mut council);
    // The node that left last has given the claim back, so it knows that the first cluster has ended. It returns with
    // one other node. The third node stays off, and does not know that the first cluster has ended.
    let gave_back = |at: &usize| council.agents[*at].log().contains("bootstrap_claim=ended-");
    let last = (0..3).find(gave_back).expect("a last node");
    let returning = [last, (last + 1) % 3];
    council.restart(&returning);
    token = council.leader_after(token).token;
    leave(&mut council, &returning);
    assert!(store.claim().starts_with("ended-"), "{}", store.claim());
    council.restart(&[0, 1, 2]);
    council.leader_after(token);
    council.wait_for_voters(3);
    council.wait_for_three_live_voters();
    council.check_claims();
}

/// The agents that [`recover_and_end`] loses.
const LOST: [usize; 2] = [0, 1];

/// Two of three nodes fail, and an operator recovers the cluster by force on the third one. Later, that node leaves as
/// the last one. Returns the last fencing token, too.
fn recover_and_end(store: &Store, lose: fn(&mut Agent)) -> (Council, u64) {
    let mut council = store.found();
    let mut token = council.leader_after(0).token;
    for at in LOST {
        lose(&mut council.agents[at]);
    }
    council.wait_for_possible_recovery(2);
    run(&council.agents[2], &["recover", "--force"]);
    token = council.leader_after(token).token;
    for at in LOST {
        run(&council.agents[2], &["forget", council.agents[at].addr()]);
    }
    leave(&mut council, &[2]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[2].log());
    (council, token)
}

/// After [`recover_and_end`], a new node founds the next cluster. Then `return_lost` brings the two nodes back. Their
/// former cluster has ended, although they were a majority of its voters.
fn return_after_the_recovered_cluster_has_ended(
    lose: fn(&mut Agent),
    return_lost: fn(&mut Council, &[usize]),
) {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, token) = recover_and_end(&store, lose);
    council.join(store.options(&hosts(1)));
    council.leader_after(token);
    return_lost(&mut council, &LOST);
    join_next_cluster(&council, &LOST);
}

/// Tells these agents the address of the last one, and waits until they follow the leader there.
pub(crate) fn join_next_cluster(council: &Council, agents: &[usize]) {
    let seed = council.agents.last().expect("an agent").addr();
    let leader = |agent: &Agent| agent.get("/v1/leader").map(|answer| answer["leader"].clone());
    for &at in agents {
        run(&council.agents[at], &["join", seed]);
    }
    for &at in agents {
        eventually("the node follows the new leader", || {
            let known = leader(&council.agents[at])?;
            let follows = !known.is_null() && known == leader(council.agents.last().unwrap())?;
            if follows { Ok(()) } else { Err(known.to_string()) }
        });
    }
    council.check_claims();
}

#[test]
fn lost_voters_that_restart_after_the_recovered_cluster_has_ended_join_the_next_one() {
    return_after_the_recovered_cluster_has_ended(Agent::crash, Council::restart);
}

#[test]
fn lost_voters_that_were_paused_until_the_recovered_cluster_had_ended_join_the_next_one() {
    return_after_the_recovered_cluster_has_ended(
        |agent| agent.signal(Signal::SIGSTOP),
        |council, lost| lost.iter().for_each(|at| council.agents[*at].signal(Signal::SIGCONT)),
    );
}

/// The store fails for longer than the inquiry lasts, so the lost voters lead without the claim.
#[test]
fn lost_voters_end_their_cluster_when_the_store_answers_late() {
    let store = Store::new(REPLACING_COMMAND);
    let (mut council, token) = recover_and_end(&store, Agent::crash);
    replace_file(store.program(), "exit 1");
    council.restart(&LOST);
    eventually("a lost voter leads without the claim", || {
        let logs = LOST.map(|at| council.agents[at].log()).concat();
        if logs.contains("bootstrap_claim=unknown") { Ok(()) } else { Err(logs) }
    });
    replace_file(store.program(), REPLACING_COMMAND);
    // Only the next cluster has greater tokens than the recovered one.
    council.leader_after(token);
    assert!(store.claim().contains(" ended-"), "{}", store.claim());
    for at in LOST {
        assert!(council.agents[at].log().contains("former_cluster=ended"), "agent {at}");
    }
}

/// The last node ends its council, and is killed before it has given the claim back. This happens twice, because the
/// claim of the second cluster has another form: `FOUNDER ended-CLUSTER-TOKEN`.
#[test]
fn last_node_killed_while_it_gives_the_claim_back_founds_the_next_cluster() {
    let store = Store::that_hangs_at_the_end();
    let mut council = Council::start(store.options(&hosts(1)));
    let mut token = council.leader_after(0).token;
    for _ in 0..2 {
        let claim = store.claim();
        begin_to_give_back(&store, &council);
        council.restart(&[0]);
        fs::remove_file(store.hanging_marker()).unwrap();
        token = council.leader_after(token).token;
        assert!(store.claim() != claim && store.claim().contains(" ended-"), "{}", store.claim());
    }
    council.check_claims();
}

/// After its restart, the last node waits for the longest promise, which is 90 s here.
#[test]
fn last_node_that_restarts_after_the_end_of_its_council_says_what_it_waits_for() {
    let store = Store::that_hangs_at_the_end();
    let mut options = store.options(&hosts(1));
    options[0].more.push("--lease=60000".into());
    let mut council = Council::start(options);
    council.leader_after(0);
    begin_to_give_back(&store, &council);
    council.restart(&[0]);
    let trouble = council.agents[0].get("/v1/leader").unwrap()["trouble"].to_string();
    assert!(trouble.contains("the last one has ended; this node waits"), "{trouble}");
}

/// The last node is killed before it has given the claim back. It leaves again before it has founded the next cluster.
#[test]
fn last_node_killed_while_it_gives_the_claim_back_does_so_when_it_leaves_again() {
    let store = Store::that_hangs_at_the_end();
    let mut council = Council::start(store.options(&hosts(1)));
    council.leader_after(0);
    begin_to_give_back(&store, &council);
    council.restart(&[0]);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

/// The last node is killed before it has given the claim back. The others return without it, and an operator recovers
/// their cluster by force. Later, all nodes restart, and the leader is late. The last node must not replace the claim,
/// because the recovered cluster still needs it.
#[test]
fn last_node_leaves_the_claim_to_the_cluster_that_was_recovered_without_it() {
    let store = Store::that_hangs_at_the_end();
    let mut council = store.found();
    let (mut token, claim) = (council.leader_after(0).token, store.claim());
    // Agent 2 leaves later than agent 1, so it has the newer version of the council's state.
    leave(&mut council, &[1]);
    leave(&mut council, &[2]);
    begin_to_give_back(&store, &council);
    council.agents[0].crash();
    council.restart(&[1, 2]);
    council.wait_for_possible_recovery(2);
    run(&council.agents[2], &["recover", "--force"]);
    token = council.leader_after(token).token;
    eventually("the other node has joined the recovered cluster", || {
        let answer = council.agents[1].get("/v1/leader")?;
        if answer["token"] == token { Ok(()) } else { Err(answer.to_string()) }
    });
    let marked = own_claim(&council.agents[2], &claim, token);
    for at in [1, 2] {
        council.agents[at].crash();
    }
    council.restart(&[0, 1]);
    eventually("the last node has had time to replace the claim", || {
        let status = council.agents[0].get("/v1/status")?;
        let is_late = status["uptime_ms"].as_u64() > Some(8_000) && status["joined"] == true;
        if is_late { Ok(()) } else { Err(status.to_string()) }
    });
    assert_eq!(store.claim(), marked);
    // It does not begin to give the claim back either.
    fs::remove_file(store.hanging_marker()).unwrap();
    council.restart(&[0]);
    leave(&mut council, &[0]);
    council.agents[0].wait_for_log(&["bootstrap_claim=kept", "other nodes may still run"]);
    assert!(!store.hanging_marker().exists());
    council.restart(&[2]);
    council.leader_after(token);
    council.check_claims();
}

/// Starts two nodes, of which only the first one votes.
pub(crate) fn voter_and_member(store: &Store) -> Council {
    let mut options = store.options(&hosts(2));
    let member = options.split_off(1);
    let mut council = Council::start(options);
    store.wait_until_read(&council.agents);
    council.join(member);
    council.agents[0].wait_for_state(council.agents[1].addr(), "alive");
    council.agents[1].wait_for_log(&["event=leader "]);
    council
}

/// The cloud has taken a machine away without a warning, and later the group is scaled to zero.
#[test]
fn last_node_gives_the_claim_back_although_a_member_has_failed() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = voter_and_member(&store);
    let token = council.leader_after(0).token;
    council.agents[1].crash();
    council.agents[0].wait_for_state(council.agents[1].addr(), "failed");
    leave(&mut council, &[0]);
    council.join(store.options(&hosts(1)));
    council.leader_after(token);
    council.check_claims();
}

#[test]
fn last_node_gives_the_claim_back_although_no_seed_has_answered_since_its_restart() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = Council::start(store.options(&hosts(2)).split_off(1));
    let token = council.leader_after(0).token;
    council.restart(&[0]);
    council.leader_after(token);
    leave(&mut council, &[0]);
    assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
}

/// The first node cannot know that its removal was committed, and no member is left that could tell it.
#[test]
fn former_voter_that_leaves_after_its_restart_reads_that_its_cluster_has_ended() {
    let store = Store::new(REPLACING_COMMAND);
    let mut council = voter_and_member(&store);
    leave(&mut council, &[0]);
    leave(&mut council, &[1]);
    council.restart(&[0]);
    leave(&mut council, &[0]);
    let log = council.agents[0].log();
    assert!(log.contains("former_cluster=ended") && !log.contains("vote=kept"), "{log}");
}

/// A founder leaves right after its command has written the claim, while the command still runs, or after a restart.
/// The others would wait for it.
#[test]
fn founder_that_leaves_at_once_gives_the_claim_back() {
    // The first run hangs when it has written the claim.
    let begin = r#"[ -e "$0.again" ] || { : >"$0.again"; hangs=yes; }"#;
    let hangs_once = format!("{begin}{REPLACING_COMMAND}[ -z \"$hangs\" ] || sleep 60");
    let slow = format!("{REPLACING_COMMAND}sleep 1");
    for (program, restarts) in [(REPLACING_COMMAND, false), (&slow, false), (&hangs_once, true)] {
        let store = Store::new(program);
        // The other address is that of a machine that does not run yet.
        let founder = store.options(&hosts(2)).split_off(1);
        let mut council = Council::start(founder);
        eventually("the claim names the founder", || {
            if store.claim().is_empty() { Err(council.agents[0].log()) } else { Ok(()) }
        });
        if restarts {
            council.restart(&[0]);
        }
        leave(&mut council, &[0]);
        assert!(store.claim().starts_with("ended-"), "{}", council.agents[0].log());
        council.join(store.options(&hosts(1)));
        council.leader_after(0);
        council.check_claims();
    }
}
