//! Tests of founding, of forced recovery, of voters that join or leave, and of nodes that learn of another council.
//!
//! `Cluster::founded` founds a council with the cluster id `77 << 32`. Its terms belong to generation 0, so they are
//! below `1 << 40`. A forced recovery changes the lower 32 bits of the id, and begins generation 1. The terms of
//! generation 1 are at least `1 << 40`.

use super::*;

#[test]
fn single_voter_leads_at_once() {
    let mut cluster = Cluster::founded(1);
    assert_eq!(cluster.leaders(), [1]);
    cluster.run(60_000);
    assert_eq!(cluster.leaders(), [1]);
    let now = cluster.now();
    assert!(
        !cluster.node(1).found(&now, 78 << 32, Constants::DEFAULT),
        "node 1 already belongs to a council"
    );
}

#[test]
fn leader_keeps_its_lease_while_two_voters_join() {
    let mut cluster = Cluster::founded(3);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
    for _ in 0..2_000 {
        cluster.run(1);
        assert_eq!(cluster.leaders(), [1]);
    }
    for id in 1..=3 {
        assert_eq!(cluster.node(id).record().state.configuration.old_set().len(), 3);
        assert_eq!(cluster.node(id).record().cluster, 77 << 32);
    }
}

/// The tests use this number as the hash of the list of founders.
const LIST: u32 = 5;

/// A cluster id for a new council. Each `number` gives a different one. Real founders draw theirs at random.
fn cluster_id(number: u64) -> u64 {
    (100 + number) << 32
}

/// Nodes 1 to 3, which found a council together.
fn founders() -> Cluster {
    let mut cluster = Cluster::of(3);
    let now = cluster.now();
    for id in 1..=3 {
        let all = voters(&[1, 2, 3]);
        assert!(cluster.node(id).found_with(&now, cluster_id(id), &all, LIST, Constants::DEFAULT));
    }
    cluster
}

#[test]
fn founders_elect_a_leader_only_if_all_of_them_vote() {
    let mut cluster = founders();
    cluster.cut.push(3);
    cluster.run(20_000);
    assert_eq!(cluster.leaders(), List::<u64>::new(), "founder 3 has not voted");
    assert!(cluster.nodes.iter().all(|node| node.is_founding() && !node.has_council()));
    cluster.cut.clear();
    cluster.run_until_led_by(&[1, 2, 3]);
    cluster.run(1_000);
    let first = cluster.node(1).record().clone();
    assert_eq!(
        first.state.id,
        Version { term: first.term, seq: 1 },
        "the first version must have `seq` 1, not the hash of the list"
    );
    assert_eq!(first.state.configuration, Configuration::of(voters(&[1, 2, 3])));
    for id in 2..=3 {
        let record = &cluster.node(id).record();
        assert_eq!((record.cluster, &record.state), (first.cluster, &first.state));
    }
}

#[test]
fn founder_with_another_list_is_refused() {
    let mut cluster = founders();
    let now = cluster.now();
    let all = voters(&[1, 2, 3]);
    assert!(cluster.node(3).found_with(&now, cluster_id(3), &all, LIST + 1, Constants::DEFAULT));
    cluster.run(20_000);
    assert_eq!(cluster.leaders(), List::<u64>::new());
    let id = cluster.version_of(3);
    // Node 3 asks node 1 for a pre-vote, then for a vote.
    for body in [Body::PreVote { id }, Body::Vote { id, transfer: false }] {
        let message = cluster.message(3, 1, 1, body);
        assert_eq!(cluster.deliver(1, &message), Err(Refused::OtherFounders));
    }
    // Node 1 starts again without its record, and founds no council. It refuses its vote to every founder.
    *cluster.node(1) = Council::new(settings(1), 1, &now);
    let message = cluster.message(3, 1, 1, Body::Vote { id, transfer: false });
    assert_eq!(votes(&cluster.deliver(1, &message).unwrap()), [false]);
}

#[test]
fn founding_that_is_refused_changes_nothing() {
    let mut cluster = founders();
    let now = cluster.now();
    let before = cluster.node(1).record().clone();
    let (all, others) = (voters(&[1, 2, 3]), voters(&[2, 3, 4]));
    let bad = Constants { lease_ms: 1, ..Constants::DEFAULT };
    let node = cluster.node(1);
    assert!(
        !node.found_with(&now, cluster_id(1), &others, LIST, Constants::DEFAULT),
        "node 1 is not in this list of founders"
    );
    assert!(!node.found_with(&now, cluster_id(1), &all, LIST + 1, bad));
    assert!(
        !node.found_with(&now, 7, &all, LIST + 1, Constants::DEFAULT),
        "the upper half of a cluster id must not be 0"
    );
    assert!(
        node.found_with(&now, cluster_id(9), &all, LIST, Constants::DEFAULT),
        "node 1 already founds a council with this list, so the call succeeds"
    );
    assert_eq!(*node.record(), before);
    cluster.run_until_led_by(&[1, 2, 3]);
    let node = cluster.node(1);
    assert!(!node.found_with(&now, cluster_id(1), &all, LIST + 1, Constants::DEFAULT));
}

/// Founder 1 is elected. Only founder 2 receives the first version of the council before founder 1 fails.
#[test]
fn founder_that_missed_the_first_version_votes_for_the_next_leader() {
    for begins_again in [false, true] {
        let mut cluster = founders();
        cluster.deaf.push(3);
        let now = cluster.now().mono;
        cluster.node(1).election.set_timeout(now);
        cluster.run(10);
        assert_eq!(cluster.leaders(), [1]);
        assert!(cluster.node(2).has_council() && !cluster.node(3).has_council());
        cluster.cut.push(1);
        cluster.deaf.clear();
        let now = cluster.now();
        if begins_again {
            // Founder 1 has restarted with the new id 9. So founder 3 begins the founding again, with this id among the
            // founders. Node 9 does not answer.
            let new_founders = voters(&[9, 2, 3]);
            cluster.cut.push(9);
            let id = cluster_id(4);
            assert!(cluster.node(3).found_with(&now, id, &new_founders, LIST, Constants::DEFAULT));
        } else {
            // Founder 3 has learned that there is a council, so it stops founding.
            cluster.node(3).leave_council(&now);
        }
        let after = cluster.run_until_led_by(&[2, 3]);
        assert!(after < 5_000, "{after} ms");
        assert_eq!(
            cluster.node(3).record().cluster,
            cluster_id(1),
            "this is the council of founder 1"
        );
    }
}

#[test]
fn learner_from_a_higher_term_becomes_a_voter() {
    let mut cluster = Cluster::founded(3);
    // Node 3 is in a higher term than the leader, for example because it has tried to found a council itself.
    cluster.node(3).record.change(|record| record.term = Term::from_token(40).unwrap());
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
    cluster.run(100);
    // Node 3 has answered with its term, so the leader has started an election in a higher one. The election has ended
    // the change of voters, so the leader has to begin the change again.
    assert_eq!(cluster.leaders(), [1]);
    assert!(cluster.node(1).record().term > Term::from_token(40).unwrap());
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
    cluster.run(100);
    assert_eq!(cluster.node(3).record().state.configuration, Configuration::of(voters(&[1, 2, 3])));
}

/// Returns what a forced recovery needs to know about the council of the node `id`.
fn lost_council(cluster: &mut Cluster, id: u64) -> LostCouncil {
    let record = &cluster.node(id).record();
    let promise_ms = record.state.constants.promise_ms;
    LostCouncil { cluster: record.cluster, id: record.state.id, promise_ms }
}

#[test]
fn recovered_council_waits_for_the_longest_promise_and_can_add_the_old_voters() {
    for promise_ms in [3_000, 10_000] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.cut.extend([1, 2]);
        cluster.run(20_000);
        let now = cluster.now();
        let known = LostCouncil { promise_ms, ..lost_council(&mut cluster, 3) };
        assert!(cluster.node(3).recover(&now, &known, 9));
        let after = cluster.run_until_led_by(&[3]);
        let expected = u64::from(promise_ms) + 500;
        assert!((expected..=expected + 1).contains(&after), "{after} ms");
        let record = cluster.node(3).record().clone();
        assert_eq!((record.term.generation(), record.cluster), (1, 77 << 32 | 9));
        assert_eq!(record.state.id.seq, 1);
        // The old voters come back, elect a leader of their own, and then join the recovered council.
        cluster.cut = [3].to_vec();
        cluster.run_until_led_by(&[1, 2]);
        cluster.cut.clear();
        let now = cluster.now();
        cluster.node(3).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
        cluster.run(1_000);
        assert_eq!(cluster.leaders(), [3]);
        for id in 1..=2 {
            assert_eq!(cluster.node(id).record().cluster, record.cluster);
        }
    }
}

/// A forced recovery has created a successor of the council. When node 3 switches to the successor, it forgets the
/// version that the old council has committed. If node 3 still voted in the old council, a candidate without that
/// version could win there.
#[test]
fn node_that_switched_to_the_successor_does_not_vote_in_the_old_council() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(10_000);
    // Node 3 hears no leader for 10 s, so it would be free to vote.
    cluster.us += 10_000 * MS;
    let id = Version { seq: 1, ..cluster.version_of(3) };
    let vote = cluster.message(2, 3, 1, Body::Vote { id, transfer: false });
    let now = cluster.now();
    let successor = Term::from_token(1 << 40 | 4).unwrap();
    assert_eq!(
        cluster.node(3).handle_announced_council(&now, 77 << 32 | 9, successor),
        Relation::Successor
    );
    assert!(!cluster.node(3).has_council());
    assert_eq!(cluster.deliver(3, &vote), Err(Refused::OtherCluster));
    let record = cluster.node(3).record().clone();
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    assert_eq!(cluster.deliver(3, &vote), Err(Refused::OtherCluster));
}

/// The node `id` learns of the council of the node `other`. Returns how that council is related to its own.
fn learn_of_council(cluster: &mut Cluster, id: u64, other: u64) -> Relation {
    let Record { cluster: cluster_id, term, .. } = *cluster.node(other).record();
    let now = cluster.now();
    cluster.node(id).handle_announced_council(&now, cluster_id, term)
}

#[test]
fn council_with_the_greater_cluster_id_replaces_its_rival() {
    let mut cluster = Cluster::founded(2);
    let now = cluster.now();
    let known = lost_council(&mut cluster, 1);
    for id in [1, 2] {
        assert!(cluster.node(id).recover(&now, &known, id as u32));
    }
    cluster.run(4_000);
    assert_eq!(cluster.leaders(), [1, 2], "the two councils do not know of each other");
    let rival_term = cluster.node(1).record().term;
    assert_eq!(learn_of_council(&mut cluster, 1, 2), Relation::Rival);
    assert_eq!(cluster.leaders(), [2]);
    assert_eq!(learn_of_council(&mut cluster, 2, 1), Relation::Rival);
    assert_eq!(
        cluster.leaders(),
        List::<u64>::new(),
        "node 2 waits, because clients may still rely on node 1"
    );
    // Node 2 has begun an election in a later generation. It has no version of that generation yet, so it still regards
    // the council of node 1 as a rival.
    assert_eq!(learn_of_council(&mut cluster, 2, 1), Relation::Rival);
    assert!(!cluster.node(2).can_give_up_recovery());
    // Node 1 learns of the later generation, so it gives up its own council.
    assert_eq!(learn_of_council(&mut cluster, 1, 2), Relation::Successor);
    assert!(!cluster.node(1).has_council());
    cluster.run_until_led_by(&[2]);
    assert!(cluster.node(2).record().term.generation() > rival_term.generation());
}

#[test]
fn unrelated_council_changes_nothing() {
    let mut cluster = Cluster::with_three_voters(3);
    let before = cluster.node(1).record().clone();
    let now = cluster.now();
    let later = Term::from_token(3 << 40 | 9).unwrap();
    assert_eq!(
        cluster.node(1).handle_announced_council(&now, 78 << 32, later),
        Relation::Unrelated
    );
    assert_eq!(*cluster.node(1).record(), before);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn replaced_voter_starts_no_election_until_it_is_a_voter_again() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.cut.push(3);
    cluster.run(1_200);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    cluster.run(15_000);
    cluster.cut = [1, 2, 4].to_vec();
    let newest = cluster.version_of(1);
    let now = cluster.now();
    cluster.node(3).handle_announced_voters(&now, newest, true);
    assert!(cluster.node(3).poll_timeout().is_some(), "node 3 is told that it is a voter");
    let own = cluster.version_of(3);
    cluster.node(3).handle_announced_voters(&now, own, false);
    assert!(cluster.node(3).poll_timeout().is_some(), "its own version lists it as a voter");
    cluster.node(3).handle_announced_voters(&now, newest, false);
    assert_eq!(cluster.node(3).poll_timeout(), None);
    cluster.cut.clear();
    cluster.run_until_led_by(&[1, 2, 4]);
    let leader = cluster.leaders()[0];
    let now = cluster.now();
    let wanted = voters(&[leader, 3, if leader == 1 { 2 } else { 1 }]);
    cluster.node(leader).change_voters(&now, &wanted).unwrap();
    cluster.run(1_000);
    // Without the old leader, the others have a quorum only if node 3 votes.
    cluster.cut.push(leader);
    cluster.run_until_led_by(
        &wanted.iter().map(|v| v.id).filter(|id| *id != leader).collect::<List<_>>(),
    );
}

#[test]
fn replaced_voter_that_recovers_the_council_can_start_elections() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.extend([1, 2]);
    let known = lost_council(&mut cluster, 1);
    // Node 3 was replaced in a later version, which it does not have.
    let known = LostCouncil { id: Version { seq: known.id.seq + 5, ..known.id }, ..known };
    let now = cluster.now();
    cluster.node(3).handle_announced_voters(&now, known.id, false);
    assert!(cluster.node(3).recover(&now, &known, 9));
    cluster.run_until_led_by(&[3]);
    // A disruption, such as a sleep of the machine, ends the leadership of node 3. Node 3 is the only voter, so it has
    // to start the next election itself.
    let now = cluster.now();
    cluster.node(3).handle_disruption(&now);
    cluster.run_until_led_by(&[3]);
}

#[test]
fn leader_transfers_to_a_leaving_voter_only_if_no_other_voter_is_ready() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.node(2).request_replacement();
    cluster.run(1_000);
    let resigning: List<u64> =
        cluster.node(1).peers().filter(|o| o.resigns).map(|o| o.voter.id).collect();
    assert_eq!(resigning, [2]);
    let now = cluster.now();
    cluster.node(1).transfer(&now, NOBODY).unwrap();
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [3]);
    // Node 1 does not answer for more than a second. So only node 2 is ready, the voter that wants to leave.
    cluster.cut.push(1);
    cluster.run(1_100);
    let now = cluster.now();
    cluster.node(3).transfer(&now, NOBODY).unwrap();
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [2]);
}

#[test]
fn single_voter_transfers_the_council_to_others() {
    for successors in [&[2][..], &[2, 3, 4]] {
        let mut cluster = Cluster::founded(4);
        let term = cluster.node(1).record().term;
        let now = cluster.now();
        cluster.node(1).change_voters(&now, &voters(successors)).unwrap();
        cluster.run(100);
        let leads = cluster.leaders();
        assert!(leads.len() == 1 && successors.contains(&leads[0]), "{leads:?}");
        assert!(cluster.node(leads[0]).record().term > term);
        cluster.cut.push(1);
        cluster.run(10_000);
        assert_eq!(cluster.leaders(), leads, "the new voters do not need the old one");
    }
}

/// Node 3 has switched to a successor of its council, which a forced recovery has created. If node 3 voted in the old
/// council again, it could help a candidate without the committed version to win. A node that founds a council may also
/// vote in other councils, so node 3 must not found one.
#[test]
fn node_that_has_switched_to_the_successor_cannot_found_a_council() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(10_000);
    let now = cluster.now();
    let successor = Term::from_token(1 << 40 | 4).unwrap();
    cluster.node(3).handle_announced_council(&now, 77 << 32 | 9, successor);
    let record = cluster.node(3).record().clone();
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    let all = voters(&[1, 2, 3]);
    let founds = cluster.node(3).found_with(&now, cluster_id(3), &all, LIST, Constants::DEFAULT);
    // Node 2 does not have the committed version. It would be elected if node 3 voted for it.
    cluster.cut.push(1);
    cluster.node(2).record.change(|record| record.state.id.seq -= 1);
    cluster.run(20_000);
    assert_eq!(
        cluster.leaders(),
        List::<u64>::new(),
        "in term {:?}",
        cluster.node(2).record().term
    );
    assert!(!founds && !cluster.node(3).found(&now, cluster_id(3), Constants::DEFAULT));
}

#[test]
fn node_with_a_new_id_does_not_raise_the_generation_of_its_next_council() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.push(3);
    let now = cluster.now();
    let successor = Term::from_token(1 << 40 | 4).unwrap();
    cluster.node(3).handle_announced_council(&now, 77 << 32 | 9, successor);
    cluster.node(3).replace_id(&now, 4);
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    cluster.run(1_000);
    assert_eq!(cluster.leaders(), [1]);
    assert_eq!(cluster.node(1).record().term.generation(), 0);
    assert!(cluster.node(4).has_council());
}
