//! Rule 7 of `docs/council.md`: how voters change.

use super::*;

/// Node 1 is the only voter. Nodes 2 and 3 are cut off as soon as node 1 has proposed them as voters.
fn cluster_with_unreachable_new_voters() -> Cluster {
    let mut cluster = Cluster::founded(3);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
    // Delivers one message at a time, to stop as soon as node 1 proposes the joint configuration.
    while !cluster.node(1).record().state.configuration.is_joint() {
        let now = cluster.now();
        let Some(message) = cluster.nodes.iter_mut().find_map(|n| n.poll_message(&now)) else {
            cluster.run(1);
            continue;
        };
        let _ = cluster.deliver(message.to.id, &message).map(|answers| {
            for answer in answers {
                let _ = cluster.node(answer.to.id).handle_message(&now, &answer);
            }
        });
    }
    cluster.cut.extend([2, 3]);
    cluster
}

/// The leader abandons the change after 10 s.
#[test]
fn rule_7_change_that_cannot_be_committed_is_abandoned() {
    let mut cluster = cluster_with_unreachable_new_voters();
    cluster.run(9_000);
    assert_eq!(cluster.leaders(), List::<u64>::new(), "a valid lease also needs the new voters");
    cluster.run(2_500);
    assert_eq!(cluster.node(1).record().state.configuration, Configuration::of(voters(&[1])));
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn rule_7_change_is_abandoned_at_once_if_a_new_voter_is_gone() {
    let mut cluster = cluster_with_unreachable_new_voters();
    let now = cluster.now();
    cluster.node(1).abandon_change_if(&now, &|voter| voter.id == 1);
    assert!(cluster.node(1).record().state.configuration.is_joint(), "no new voter is gone");
    cluster.node(1).abandon_change_if(&now, &|voter| voter.id == 3);
    cluster.run(1);
    assert_eq!(cluster.node(1).record().state.configuration, Configuration::of(voters(&[1])));
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn rule_7_learners_receive_the_replicated_state_before_the_voters_change() {
    let mut cluster = Cluster::with_three_voters(5);
    cluster.cut.push(4);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    cluster.run(5_000);
    assert_eq!(cluster.node(1).record().state.configuration, Configuration::of(voters(&[1, 2, 3])));
    // Node 4 does not answer, so the leader has not proposed the change, and can still choose other voters.
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 5])).unwrap();
    cluster.run(1_000);
    assert_eq!(cluster.node(5).record().state.configuration, Configuration::of(voters(&[1, 2, 5])));
    let departed = cluster.node(3).record().state.clone();
    assert_eq!(departed, cluster.node(5).record().state);
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn rule_7_impossible_voters_are_refused() {
    let mut cluster = Cluster::with_three_voters(4);
    let now = cluster.now();
    let mut moved = voters(&[1, 2, 3]);
    moved[1].address = voter(9).address;
    // An even number of voters, voters without the leader, none, one of them twice, and one at another address.
    for wrong in [voters(&[1, 2]), voters(&[2, 3, 4]), voters(&[]), voters(&[1, 2, 2]), moved] {
        assert_eq!(cluster.node(1).change_voters(&now, &wrong), Err(ChangeError::Voters));
    }
    let now = cluster.now();
    assert_eq!(cluster.node(2).change_voters(&now, &voters(&[2])), Err(ChangeError::NotLeader));
    assert_eq!(cluster.node(1).change_voters(&now, &voters(&[3, 2, 1])), Ok(()));
    assert_eq!(cluster.node(1).change, VoterChange::NONE, "these are the voters already");
}

/// Whether a message carries the new configuration alone, as in step 3 of rule 7. In these tests, node 4 is a new
/// voter.
fn has_new_configuration(message: &Message) -> bool {
    let Body::Append(Append { state: Some(state), .. }) = &message.body else { return false };
    !state.configuration.is_joint() && state.configuration.contains(4)
}

/// Node 4 replaces node 3 as a voter. The leader, node 1, is cut off before any other node has the new configuration.
/// The other nodes still have the joint configuration, so the next leader also needs a majority of the old voters:
/// nodes 2 and 3.
#[test]
fn rule_7_departing_voter_helps_to_elect_a_leader_before_the_new_configuration_is_committed() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.lost = |message| has_new_configuration(message) && message.to.id != 3;
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    cluster.run(100);
    let new = Configuration::of(voters(&[1, 2, 4]));
    assert_eq!(cluster.node(1).record().state.configuration, new);
    cluster.cut.push(1);
    cluster.lost = |_| false;
    cluster.run_until_led_by(&[2, 3, 4]);
}

/// Before the commit, a candidate without the new configuration may need the vote of the departing voter. If that voter
/// had the new configuration, it would not vote for that candidate.
#[test]
fn rule_7_departing_voter_is_not_sent_the_new_configuration_before_it_is_committed() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.lost = has_new_configuration;
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    cluster.run(1_000);
    let is_sent_to = |cluster: &Cluster, id| {
        cluster.sent.iter().any(|m| has_new_configuration(m) && m.to.id == id)
    };
    assert!(is_sent_to(&cluster, 2) && !is_sent_to(&cluster, 3));
    cluster.lost = |_| false;
    cluster.run(1_000);
    assert_eq!(cluster.version_of(3), cluster.version_of(1));
}

/// Node 1 makes node 4 the only voter, and restarts before node 4 has the new configuration. Node 4 still has the joint
/// configuration, so it needs the vote of node 1. Node 1 refuses, because its own version is newer. So node 1 has to
/// lead once more, and to send the new configuration to node 4.
#[test]
fn rule_7_departing_voter_can_become_a_candidate_until_it_knows_of_the_commit() {
    let mut cluster = Cluster::founded(4);
    cluster.lost = has_new_configuration;
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[4])).unwrap();
    cluster.run(100);
    let record = cluster.node(1).record().clone();
    assert_eq!(record.state.configuration, Configuration::of(voters(&[4])));
    let now = cluster.now();
    *cluster.node(1) = Council::restore(settings(1), record, 1, &now);
    cluster.lost = |_| false;
    cluster.run_until_led_by(&[4]);
}

#[test]
fn rule_7_departed_voters_start_no_election() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1])).unwrap();
    cluster.run(1_000);
    cluster.sent.clear();
    cluster.run(30_000);
    assert_eq!(cluster.leaders(), [1]);
    assert!(cluster.sent.is_empty(), "{:?}", cluster.sent.first());
}

/// Usually, a leader steps down when a voter in a higher term refuses its heartbeat. Here, node 1 must go on leading:
/// only the leader that proposed a change of voters may abandon it.
#[test]
fn rule_11_leader_that_can_abandon_a_change_ignores_new_voters_in_a_higher_term() {
    let mut cluster = cluster_with_unreachable_new_voters();
    // An acknowledgement with the number 0 refuses a heartbeat.
    let refusal = Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns: false });
    let message = cluster.message(2, 1, 1, refusal);
    cluster.deliver(1, &message).unwrap();
    assert_eq!(cluster.node(1).role(), Role::Leader);
    cluster.run(11_500);
    assert_eq!(cluster.node(1).record().state.configuration, Configuration::of(voters(&[1])));
    assert_eq!(cluster.leaders(), [1]);
}

/// Nodes 2 and 4 need 12 s to store the new configuration. The leader waits until it is committed, however long that
/// takes. Only the earlier steps of a change have a limit of 10 s.
#[test]
fn rule_7_departing_voter_receives_the_new_configuration_although_it_is_committed_late() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.travel_us = 10 * MS;
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    while cluster.node(1).record().state.configuration.contains(3) {
        cluster.run(1);
    }
    cluster.slow_disks = List::from([2, 4]);
    cluster.run(12_000);
    assert_eq!(cluster.leaders(), [1]);
    assert!(cluster.version_of(3) < cluster.version_of(1));
    cluster.slow_disks.clear();
    cluster.run(1_000);
    assert_eq!(cluster.version_of(3), cluster.version_of(1));
}

/// Members that share its hash are passed over, too, and the council may have a single voter without them.
#[test]
fn rule_7_learner_that_leaves_is_passed_over_for_10_seconds() {
    let mut cluster = Cluster::founded(3);
    cluster.node(3).request_replacement();
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
    for (ms, is_passed_over) in [(9_000, true), (2_000, false)] {
        cluster.run(ms);
        let now = cluster.now().mono;
        assert_eq!(cluster.node(1).has_failed_to_join(now, 3), is_passed_over);
    }
}
