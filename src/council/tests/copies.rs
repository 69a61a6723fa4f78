//! Nodes that share an id, and voters that have moved.

use super::*;

#[test]
fn node_that_shares_its_id_neither_votes_nor_acknowledges() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(1_000);
    let version = cluster.version_of(3);
    let is_heartbeat = |m: &&Message| m.to.id == 3 && matches!(m.body, Body::Append(_));
    let heartbeat = cluster.sent.iter().rev().find(is_heartbeat).cloned().unwrap();
    for is_shared in [true, false] {
        let now = cluster.now();
        cluster.node(3).set_id_shared(&now, is_shared);
        assert_eq!(cluster.deliver(3, &heartbeat).unwrap().is_empty(), is_shared);
    }
    // Node 3 has heard no leader for 5 s, so it may vote for another node.
    cluster.us += 5_000 * MS;
    for is_shared in [true, false] {
        let now = cluster.now();
        cluster.node(3).set_id_shared(&now, is_shared);
        let pre_vote = cluster.message(2, 3, 1, Body::PreVote { id: version });
        assert_eq!(votes(&cluster.deliver(3, &pre_vote).unwrap()), [!is_shared]);
        let vote = cluster.message(2, 3, 1, Body::Vote { id: version, transfer: false });
        assert_eq!(votes(&cluster.deliver(3, &vote).unwrap()), [!is_shared]);
    }
}

#[test]
fn message_with_the_id_of_a_voter_but_another_address_is_refused() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.us += 5_000 * MS;
    let version = cluster.version_of(3);
    let vote = cluster.message(2, 3, 1, Body::Vote { id: version, transfer: false });
    let vote_of_copy = Message { from: Voter { id: 2, ..voter(4) }, ..vote.clone() };
    let before = cluster.node(3).record().clone();
    assert_eq!(cluster.deliver(3, &vote_of_copy), Err(Refused::NotForMe));
    assert_eq!(*cluster.node(3).record(), before);
    assert_eq!(votes(&cluster.deliver(3, &vote).unwrap()), [true]);
}

#[test]
fn voter_that_has_moved_is_answered_at_its_new_address_only() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.us += 5_000 * MS;
    let version = cluster.version_of(3);
    let moved = Voter { id: 2, ..voter(9) };
    let from_old_address = cluster.message(2, 3, 1, Body::PreVote { id: version });
    let from_new_address = Message { from: moved, ..from_old_address.clone() };
    assert_eq!(cluster.deliver(3, &from_new_address), Err(Refused::NotForMe));
    cluster.node(3).move_voter(&moved);
    let answers = cluster.deliver(3, &from_new_address).unwrap();
    assert_eq!((votes(&answers), answers[0].to), ([true].into(), moved));
    assert_eq!(cluster.deliver(3, &from_old_address), Err(Refused::NotForMe));
}

/// Three voters restart, each at the former address of another one.
#[test]
fn leader_proposes_the_present_addresses_of_voters_that_have_moved() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    let moved = |id: u64| Voter { id, ..voter(id % 3 + 1) };
    for id in 1..=3 {
        let node = cluster.node(id);
        let (record, settings) =
            (node.record().clone(), Settings { me: moved(id), ..settings(id) });
        *node = Council::restore(settings, record, id, &now);
        (1..=3).for_each(|other| node.move_voter(&moved(other)));
    }
    cluster.run_until_led_by(&[1, 2, 3]);
    cluster.run(1_000);
    for id in 1..=3 {
        let voters = cluster.node(id).record().state.configuration.old_set().clone();
        assert_eq!(voters, (1..=3).map(moved).collect::<Voters>());
    }
    // One follower moves again, and only the leader is told. The other follower learns the new address from the
    // replicated state.
    let leader = cluster.leaders()[0];
    let (now, follower) = (cluster.now(), leader % 3 + 1);
    let moved_again = Voter { id: follower, ..voter(8) };
    cluster.node(leader).move_voter(&moved_again);
    assert!(cluster.node(leader).update_addresses(&now));
    cluster.run(1_000);
    assert!(!cluster.node(leader).update_addresses(&now));
    let other = cluster.node(follower % 3 + 1);
    assert!(!other.is_voter_elsewhere(&moved_again) && other.is_voter_elsewhere(&moved(follower)));
}

#[test]
fn rule_of_the_address_is_needed() {
    mutation::assert_needed(
        Rule::VoterAtItsAddress,
        message_with_the_id_of_a_voter_but_another_address_is_refused,
    );
}
