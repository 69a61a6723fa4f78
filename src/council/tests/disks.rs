//! Elections and leases while disks are slow.

use super::*;

impl Cluster {
    /// Three voters. Their leader, node 1, is cut off, so nodes 2 and 3 have to elect a new one.
    fn without_leader() -> Self {
        let mut cluster = Self::with_three_voters(3);
        cluster.cut = List::from([1]);
        cluster
    }

    fn role(&mut self, id: u64) -> Role {
        self.node(id).role()
    }
}

#[test]
fn candidate_begins_to_wait_for_votes_when_its_own_vote_is_durable() {
    let mut cluster = Cluster::without_leader();
    // Node 3 cannot become a candidate: node 2 grants no pre-vote while it writes its own vote.
    cluster.slow_disks = List::from([2]);
    cluster.run(100);
    let now = cluster.now();
    cluster.node(2).start_election(&now);
    let term = cluster.node(2).record().term;
    cluster.run(9_000);
    assert_eq!((cluster.role(2), cluster.node(2).record().term), (Role::Candidate, term));
    cluster.slow_disks.clear();
    cluster.run(9);
    assert_eq!((cluster.role(2), cluster.node(2).committed().term), (Role::Leader, term));
    // After so long a time without a leader, the node leaves 1.5 s for the news of a forced recovery.
    assert!(cluster.run_until_led_by(&[2]) <= 1_500);
    assert_eq!(cluster.node(2).record().term, term);
}

#[test]
fn candidate_gives_up_if_its_timeout_runs_during_the_write() {
    mutation::assert_needed(
        Rule::TimeoutFromDurable,
        candidate_begins_to_wait_for_votes_when_its_own_vote_is_durable,
    );
}

#[test]
fn late_vote_counts_after_the_candidate_has_asked_for_pre_votes_again() {
    let mut cluster = Cluster::without_leader();
    cluster.slow_disks = List::from([3]);
    let now = cluster.now();
    cluster.node(2).start_election(&now);
    let term = cluster.node(2).record().term;
    cluster.run(2_500);
    assert_eq!((cluster.role(2), cluster.node(2).record().term), (Role::PreCandidate, term));
    cluster.slow_disks.clear();
    cluster.run(1);
    assert_eq!((cluster.role(2), cluster.node(2).record().term), (Role::Leader, term));
}

/// Each time a node is elected, it numbers its heartbeats from 1 again. If it led twice in one term, late
/// acknowledgements of its old heartbeats could extend its new lease.
#[test]
fn late_vote_does_not_count_after_the_node_has_led_in_that_term() {
    let mut cluster = Cluster::without_leader();
    cluster.run_until_led_by(&[2, 3]);
    let leader = cluster.leaders()[0];
    let vote =
        |m: &&Message| m.to.id == leader && matches!(m.body, Body::Voted { report: Some(_) });
    let vote = cluster.sent.iter().rev().find(vote).cloned().unwrap();
    assert_eq!(vote.term, cluster.node(leader).record().term);
    let now = cluster.now();
    cluster.node(leader).step_down(&now);
    cluster.node(leader).start_pre_vote(&now);
    cluster.deliver(leader, &vote).unwrap();
    assert_eq!(cluster.role(leader), Role::PreCandidate);
}

#[test]
fn voter_refuses_pre_votes_while_it_writes_its_vote() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut = List::from([1, 2]);
    cluster.run(1_000);
    let id = cluster.version_of(2);
    // Node 2 asks for a vote, and then for a pre-vote for the next term.
    let pre_vote = cluster.message(2, 3, 2, Body::PreVote { id });
    let vote = cluster.message(2, 3, 1, Body::Vote { id, transfer: false });
    let now = cluster.now();
    cluster.node(3).handle_message(&now, &vote).unwrap();
    cluster.node(3).handle_message(&now, &pre_vote).unwrap();
    // Node 3 keeps only one answer for node 2: its vote, which waits for the disk. The pre-vote gets no answer.
    assert!(cluster.node(3).poll_message(&now).is_none());
    let other = Message { from: voter(1), ..pre_vote.clone() };
    cluster.node(3).handle_message(&now, &other).unwrap();
    let refused = cluster.node(3).poll_message(&now).unwrap();
    assert_eq!(votes(&[refused]), [false]);
    let (change, _) = cluster.node(3).poll_persist().unwrap();
    cluster.node(3).handle_persisted(&now, change);
    let voted = cluster.node(3).poll_message(&now).unwrap();
    assert!(matches!(voted.body, Body::Voted { report: Some(_) }));
    // The vote may have been lost, so node 3 repeats it before it grants the pre-vote.
    let [again, granted] = &cluster.deliver(3, &pre_vote).unwrap()[..] else {
        panic!("two answers")
    };
    assert!(matches!(again.body, Body::Voted { report: Some(_) }));
    assert!(matches!(granted.body, Body::PreVoted { granted: true, .. }));
    assert_eq!((again.term, granted.term), (vote.term, pre_vote.term));
}

#[test]
fn leader_keeps_its_lease_while_its_voters_write_a_version() {
    let mut cluster = Cluster::with_three_voters(3);
    let before = cluster.version_of(1);
    cluster.slow_disks = List::from([2, 3]);
    let now = cluster.now();
    let changed = Constants { voters: 3, ..Constants::DEFAULT };
    cluster.node(1).change_constants(&now, changed).unwrap();
    for _ in 0..200 {
        cluster.run(100);
        assert_eq!(cluster.leaders(), [1]);
    }
    assert_eq!(cluster.node(1).committed(), before);
    cluster.slow_disks.clear();
    cluster.run(1);
    assert_eq!(cluster.node(1).committed(), cluster.version_of(1));
}

/// The voters acknowledge heartbeats, but their disks are too slow to store the first version that the leader proposes.
/// Until a quorum has stored this version, the leader cannot claim to lead. It steps down, because another node may be
/// able to commit a version.
#[test]
fn leader_without_a_committed_version_steps_down_after_five_leases_or_two_minutes_of_answers() {
    for (has_answers, tenths) in [(false, 100), (true, 1_200)] {
        let mut cluster = Cluster::without_leader();
        // The disks have to be fast during the election. Until they are slow, no voter may receive the first version.
        cluster.lost = |message| matches!(message.body, Body::Append(_));
        while cluster.nodes[1..].iter().all(|node| node.role() != Role::Leader) {
            cluster.run(1);
        }
        let leader = if cluster.role(2) == Role::Leader { 2 } else { 3 };
        cluster.slow_disks = List::from([2, 3]);
        if has_answers {
            cluster.lost = |_| false;
        }
        for _ in 1..tenths {
            cluster.run(100);
            assert_eq!(cluster.role(leader), Role::Leader);
            assert!(!cluster.leaders().contains(&leader));
        }
        cluster.run(200);
        assert_eq!(cluster.role(leader), Role::Follower);
        cluster.lost = |_| false;
        cluster.slow_disks.clear();
        assert!(cluster.run_until_led_by(&[2, 3]) < 4_000);
    }
}

/// Node 3 needs a bounded clock, and loses it while its disk is slow. It still stores the next version, but not the
/// promise that came with it. So it must not acknowledge that version.
#[test]
fn voter_acknowledges_no_version_without_its_promise() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(2_000_000);
    cluster.run(10_000);
    cluster.node(3).settings.require_clock = true;
    cluster.slow_disks.push(3);
    for window_ns in [Some(2_000_000), None] {
        cluster.clock_window_ns = window_ns;
        let now = cluster.now();
        cluster.node(1).renew_version(&now).unwrap();
        cluster.run(10);
    }
    let newest = cluster.version_of(1);
    assert_eq!(cluster.version_of(3), newest);
    cluster.sent.clear();
    cluster.slow_disks.clear();
    cluster.run(10);
    let is_acknowledged = |message: &Message| {
        message.from.id == 3 && matches!(&message.body, Body::Ack(ack) if ack.id == newest)
    };
    assert!(!cluster.sent.iter().any(is_acknowledged));
}
