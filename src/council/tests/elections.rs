//! Rules 1 to 3 of `docs/council.md`: who is elected.
//!
//! `cluster.us += 5_000 * MS` lets 5 s pass without messages, so the voters no longer hear a leader.
//! `cluster.message(2, 3, 1, body)` is a message from node 2 to node 3. Its term is one above the term of node 3.

use super::*;

#[test]
fn successor_waits_until_the_promise_ends_and_leads_within_2600_ms() {
    // Without bounded clocks, and with them.
    for width_ns in [None, Some(1_000_000)] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.clock_window_ns = width_ns;
        cluster.run(2_000);
        cluster.cut.push(1);
        let now = cluster.now();
        let promise = cluster.node(2).promises.report(now.mono).value.hold;
        let after = cluster.run_until_led_by(&[2, 3]);
        assert!(after >= promise.as_millis(), "{after} ms");
        assert!(after <= 2_600, "{after} ms");
        let now = cluster.now();
        assert_eq!(cluster.node(1).claim(&now), Err(NoClaim::NotElected), "node 1 stepped down");
    }
}

#[test]
fn rule_1_voter_votes_for_one_candidate_in_a_term_and_repeats_that_vote() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.run(10_000);
    cluster.cut.extend([1, 2, 3]);
    cluster.us += 5_000 * MS;
    let id = cluster.version_of(3);
    let vote = Body::Vote { id, transfer: false };
    let first = cluster.message(2, 3, 1, vote.clone());
    assert_eq!(votes(&cluster.deliver(3, &first).unwrap()), [true]);
    assert_eq!(votes(&cluster.deliver(3, &first).unwrap()), [true]);
    let other = cluster.message(1, 3, 0, vote);
    assert_eq!(votes(&cluster.deliver(3, &other).unwrap()), [false]);
}

#[test]
fn rule_1_candidate_with_an_older_replicated_state_gets_no_vote() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.us += 5_000 * MS;
    let id = cluster.version_of(3);
    let older = Version { seq: id.seq - 1, ..id };
    let vote = cluster.message(2, 3, 1, Body::Vote { id: older, transfer: false });
    assert_eq!(votes(&cluster.deliver(3, &vote).unwrap()), [false]);
    assert_eq!(cluster.node(3).record().term, vote.term, "the voter enters the new term");
}

#[test]
fn rule_1_voter_that_hears_a_leader_votes_only_if_the_leader_asked_for_the_election() {
    let mut cluster = Cluster::with_three_voters(3);
    let id = cluster.version_of(3);
    let before = cluster.node(3).record().clone();
    let vote = cluster.message(2, 3, 1, Body::Vote { id, transfer: false });
    assert_eq!(votes(&cluster.deliver(3, &vote).unwrap()), [false]);
    assert_eq!(*cluster.node(3).record(), before, "the voter does not enter the new term either");
    let asked = cluster.message(2, 3, 1, Body::Vote { id, transfer: true });
    assert_eq!(votes(&cluster.deliver(3, &asked).unwrap()), [true]);
}

#[test]
fn rule_1_new_voter_votes_before_it_knows_that_it_is_a_voter() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.us += 5_000 * MS;
    let id = cluster.version_of(3);
    let vote = cluster.message(3, 4, 5, Body::Vote { id, transfer: false });
    assert_eq!(votes(&cluster.deliver(4, &vote).unwrap()), [true]);
    assert_eq!(cluster.node(4).record().cluster, 77 << 32, "the cluster id of the candidate");
}

#[test]
fn rule_2_pre_vote_changes_nothing() {
    let mut cluster = Cluster::with_three_voters(3);
    let id = cluster.version_of(3);
    for (silence_ms, granted) in [(0, false), (5_000, true)] {
        cluster.us += silence_ms * MS;
        let before = (cluster.node(3).record().clone(), cluster.node(3).election.timeout_at());
        let request = cluster.message(2, 3, 1, Body::PreVote { id });
        assert_eq!(votes(&cluster.deliver(3, &request).unwrap()), [granted]);
        assert_eq!(
            (cluster.node(3).record().clone(), cluster.node(3).election.timeout_at()),
            before
        );
    }
}

#[test]
fn rule_2_node_that_was_cut_off_does_not_disturb_the_leader() {
    let mut cluster = Cluster::with_three_voters(3);
    let term = cluster.node(1).record().term;
    cluster.cut.push(3);
    cluster.run(30_000);
    cluster.cut.clear();
    for _ in 0..5_000 {
        cluster.run(1);
        assert_eq!(cluster.leaders(), [1]);
    }
    assert_eq!(cluster.node(3).record().term, term);
}

#[test]
fn rule_3_council_that_grew_from_three_to_five_voters_needs_three_of_them() {
    let mut cluster = Cluster::with_three_voters(5);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3, 4, 5])).unwrap();
    cluster.deliver_all();
    assert!(!cluster.node(1).record().state.configuration.is_joint());
    assert_eq!(cluster.node(1).record().state.configuration.old_set().len(), 5);
    cluster.cut.extend([3, 4, 5]);
    cluster.run(10_000);
    assert_eq!(cluster.leaders(), List::<u64>::new());
    cluster.cut.pop();
    cluster.run_until_led_by(&[1, 2, 5]);
}

/// Nodes 2 and 3 are candidates in the same term. Each votes for itself, so neither wins. The candidate with the
/// greater id, node 3, starts the next election after a quarter of a heartbeat interval (125 ms).
#[test]
fn split_vote_ends_soon() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.push(1);
    cluster.run(3_000);
    let now = cluster.now();
    for id in [2, 3] {
        cluster.node(id).step_down(&now);
        cluster.node(id).record.change(|record| record.term = record.term.next());
    }
    let term = cluster.node(2).record().term.max(cluster.node(3).record().term);
    for id in [2, 3] {
        cluster.node(id).record.change(|record| record.term = term);
        cluster.node(id).start_election(&now);
    }
    cluster.deliver_all();
    assert!([2, 3].iter().all(|id| cluster.node(*id).role() == Role::Candidate));
    cluster.run(130);
    assert_eq!(cluster.node(3).role(), Role::Leader);
}

#[test]
fn voters_that_ask_for_pre_votes_at_the_same_time_need_only_one_term() {
    let mut cluster = Cluster::with_three_voters(3);
    let term = cluster.node(2).record().term;
    cluster.cut.extend([1, 2, 3]);
    cluster.run(3_000);
    cluster.cut.truncate(1);
    let now = cluster.now();
    for id in [2, 3] {
        cluster.node(id).step_down(&now);
        cluster.node(id).start_pre_vote(&now);
    }
    cluster.deliver_all();
    assert_eq!(
        (cluster.node(3).role(), cluster.node(3).record().term),
        (Role::Leader, term.next())
    );
}

#[test]
fn voter_that_is_cut_off_repeats_its_requests_less_often_after_a_while() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.push(3);
    cluster.run(2_000);
    let mut requests_in_4_s = || {
        cluster.sent.clear();
        cluster.run(4_000);
        cluster.sent.iter().filter(|it| (it.from.id, it.to.id) == (3, 2)).count()
    };
    let [first, _, later] = [(); 3].map(|()| requests_in_4_s());
    assert!(first >= 32 && (8..=12).contains(&later), "{first}, then {later}");
}

/// Another election could split the votes, and the next one would begin only after half of the long lease.
#[test]
fn voter_in_a_hurry_gives_time_to_the_candidate_for_which_it_has_voted() {
    let mut cluster = Cluster::with_three_voters(3);
    let mut record = cluster.node(3).record().clone();
    record.state.constants = Constants::of_lease(60_000);
    let now = cluster.now();
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    let id = cluster.version_of(3);
    let request = cluster.message(2, 3, 1, Body::Vote { id, transfer: true });
    assert_eq!(votes(&cluster.deliver(3, &request).unwrap()), [true]);
    for (later_ms, hurries) in [(4_000, false), (1_000, true)] {
        cluster.us += later_ms * MS;
        let (now, node) = (cluster.now().mono, cluster.node(3));
        node.hurry_election(now);
        let waits = node.election.timeout_at().since(now);
        assert_eq!(waits <= Duration::from_secs(1), hurries, "{waits:?}");
    }
}
