//! Nodes that leave or stop.
//!
//! A node that waits in vain for a successor leaves after 5 s at the earliest. So a test with a limit of 4,500 ms shows
//! that no node has waited in vain.

use super::*;
use crate::member::State as MemberState;

#[test]
fn leader_transfers_its_leadership_before_it_leaves() {
    let mut cluster = Cluster::founded(3);
    cluster.run(40_000);
    let now = cluster.now;
    cluster.hosts[0].node.leave(now);
    let ms = cluster.run_until("the next leader", |cluster| {
        cluster.leader().is_some_and(|leader| cluster.hosts[leader].address != address(1))
    });
    assert!(ms <= 100, "{ms} ms");
    let ms = cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    assert!(ms <= 4_500, "{ms} ms");
    let leader = cluster.leader().unwrap();
    assert_eq!(cluster.voters(leader), [2, 3, 4]);
}

/// The other nodes are so far away that the leader has failed to make them voters. When the leader leaves, it tries
/// again.
#[test]
fn only_voter_that_leaves_is_replaced_by_nodes_far_away() {
    for seconds in (60..130).step_by(10) {
        let mut cluster = Cluster::new();
        let first = cluster.start(1, None);
        let now = cluster.now;
        cluster.hosts[first].node.found_by_claim(now, Constants::of_lease(400)).unwrap();
        cluster.distant = [(1, Duration::from_millis(140))].to_vec();
        cluster.start(2, None);
        cluster.start(3, None);
        cluster.run(seconds * 1_000);
        assert_eq!((cluster.leader(), cluster.voters(first)), (Some(first), [1].to_vec()));
        let now = cluster.now;
        cluster.hosts[first].node.leave(now);
        cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
        cluster.remove(first);
        cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    }
}

/// The other nodes are further from each other than a lease lasts. So three of them could never elect a leader, but one
/// can lead alone.
#[test]
fn only_voter_that_leaves_is_replaced_by_nodes_far_from_each_other() {
    for others in 2..=5 {
        let mut cluster = Cluster::new();
        let first = cluster.start(1, None);
        let now = cluster.now;
        cluster.hosts[first].node.found_by_claim(now, Constants::of_lease(200)).unwrap();
        cluster.distant = (2..2 + others).map(|host| (host, Duration::from_millis(60))).collect();
        for host in 2..2 + others {
            cluster.start(host, None);
        }
        cluster.run(5_000);
        assert_eq!(cluster.voters(first), [1]);
        let now = cluster.now;
        cluster.hosts[first].node.leave(now);
        cluster.run_until("it has left", |cluster| cluster.hosts[first].node.has_left());
        cluster.remove(first);
        cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    }
}

/// The only voter leaves, and hands the council over to another node. That node is further away than the lease lasts.
/// It does not receive the first datagram that makes it the only voter. This happens at once, or later than the 5 s for
/// which a node waits that nobody needs.
#[test]
fn only_voter_stays_until_its_successor_is_the_only_voter() {
    for disk_hangs_ms in [0, 7_000] {
        let mut cluster = Cluster::new();
        let first = cluster.start(1, None);
        let now = cluster.now;
        cluster.hosts[first].node.found_by_claim(now, Constants::of_lease(200)).unwrap();
        cluster.distant = [(1, Duration::from_millis(140))].to_vec();
        let successor = cluster.start(2, None);
        cluster.run(10_000);
        let now = cluster.now;
        cluster.hosts[first].node.leave(now);
        cluster.hosts[successor].disk_hangs = true;
        cluster.run(disk_hangs_ms);
        cluster.hosts[successor].disk_hangs = false;
        cluster.run_until("the last step is proposed", |cluster| {
            let council = cluster.hosts[first].node.council();
            !council.record().state.configuration.contains(council.me().id)
        });
        cluster.travelling.clear();
        cluster.hosts[first].cut = true;
        cluster.run(250);
        cluster.hosts[first].cut = false;
        cluster.run_until("it has left", |cluster| cluster.hosts[first].node.has_left());
        cluster.remove(first);
        cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn two_of_three_voters_that_leave_together_are_replaced() {
    let mut cluster = Cluster::founded(5);
    cluster.run(40_000);
    let leader = cluster.leader().unwrap();
    let leaving = cluster.voters(leader);
    let now = cluster.now;
    for host in &mut cluster.hosts {
        if leaving.contains(&host.number()) && host.address != address(1) {
            host.node.leave(now);
        }
    }
    let ms = cluster.run_until("both have left", |cluster| {
        cluster.hosts.iter().filter(|host| host.node.has_left()).count() == 2
    });
    assert!(ms <= 4_500, "{ms} ms");
    cluster.hosts.retain(|host| !host.node.has_left());
    let now = cluster.now;
    cluster.hosts[0].node.leave(now);
    let ms = cluster.run_until("the leader has left", |cluster| cluster.hosts[0].node.has_left());
    assert!(ms <= 4_500, "{ms} ms");
    cluster.remove(0);
    assert!(cluster.leader().is_some());
}

/// No other member can vote, because each lacks the clock that it needs. The leader cannot try all of them before the
/// leaving voters give up. So after the first failure, the third voter becomes the only one.
#[test]
fn third_voter_leads_alone_if_no_other_member_can_replace_the_two_that_leave_together() {
    for leaving in [[1, 2], [0, 1], [0, 2]] {
        let mut cluster = Cluster::founded(0);
        cluster.need_clocks = (4..=9).collect();
        for host in 4..=9 {
            cluster.start(host, None);
        }
        cluster.run(5_000);
        for host in 2..=3 {
            cluster.start(host, None);
        }
        cluster.run_until("three voters", |cluster| cluster.voters(0) == [1, 2, 3]);
        cluster.run(5_000);
        let voters = [1, 2, 3].map(|host| cluster.position(host));
        let now = cluster.now;
        for voter in leaving {
            cluster.hosts[voters[voter]].node.leave(now);
        }
        cluster.run_until("both have left", |cluster| {
            leaving.iter().all(|voter| cluster.hosts[voters[*voter]].node.has_left())
        });
        cluster.hosts.retain(|host| !host.node.has_left());
        cluster.run(20_000);
        let leader = cluster.leader().expect("a leader");
        assert_eq!(cluster.voters(leader).len(), 1);
    }
}

/// The same, but with a lease of 10 s. The leader would normally wait for a new voter for 50 s, but the leaving voters
/// give up after 30 s.
#[test]
fn third_voter_leads_alone_even_with_a_long_lease_if_no_other_member_can_replace_the_others() {
    let mut cluster = with_lease(10_000, 2);
    cluster.need_clocks = (4..=9).collect();
    for host in 4..=9 {
        cluster.start(host, None);
    }
    cluster.run(5_000);
    let now = cluster.now;
    cluster.hosts[1].node.leave(now);
    cluster.hosts[2].node.leave(now);
    cluster.run_until("both have left", |cluster| {
        cluster.hosts[1].node.has_left() && cluster.hosts[2].node.has_left()
    });
    cluster.hosts.retain(|host| !host.node.has_left());
    cluster.run(30_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1].into()));
}

/// A member has failed to become a voter before two voters leave. That is no reason to leave the third one alone: other
/// members can vote.
#[test]
fn leaving_voters_are_replaced_at_once_after_an_earlier_failure() {
    let mut cluster = Cluster::founded(0);
    cluster.need_clocks = [2].to_vec();
    for host in 2..=6 {
        cluster.start(host, None);
    }
    cluster.run_until("three voters", |cluster| cluster.voters(0).len() == 3);
    cluster.run(5_000);
    let voters = cluster.voters(0);
    let now = cluster.now;
    for host in &voters[1..] {
        let at = cluster.position(*host);
        cluster.hosts[at].node.leave(now);
    }
    for _ in 0..5_000 {
        cluster.run(1);
        assert_eq!(cluster.voters(0).len(), 3);
    }
    assert!(!voters[1..].iter().any(|host| cluster.voters(0).contains(host)));
}

/// When a leader hears that a voter leaves, it runs its periodic tasks sooner. This leader is new, and its tasks have
/// never run. Their first run must not be scheduled for a time in the past, because the node would take the delay for a
/// pause.
#[test]
fn new_leader_whose_voter_leaves_does_not_believe_that_it_was_paused() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
    let now = cluster.now;
    cluster.hosts[2].node.leave(now);
    let to = cluster.hosts[1].node.id().unwrap().get();
    cluster.transfer_at_once(to);
    cluster.run_until("the next leader", |cluster| cluster.leader() == Some(1));
    let awake_since = |host: &Host| host.node.protocols.clock.awake_since;
    assert!(cluster.hosts.iter().all(|host| awake_since(host) == START));
}

pub(super) fn with_lease(lease_ms: u32, others: u8) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants::of_lease(lease_ms), others);
    cluster.run(60_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
    cluster
}

/// With a short lease, the leader replaces a voter that has been silent for 10 s. With this long lease, heartbeats are
/// 15 s apart, and so are the answers of healthy voters. The leader must keep these voters.
#[test]
fn voters_with_a_long_lease_stay_the_same() {
    let mut cluster = with_lease(60_000, 3);
    let voters = cluster.voters(0);
    for _ in 0..120 {
        cluster.run(1_000);
        assert_eq!(cluster.voters(0), voters);
    }
}

/// Heartbeats are 50 s apart, and only the answer to a heartbeat tells the leader that a voter leaves. If both
/// followers left before the next heartbeat, the leader would have no majority.
#[test]
fn leaving_voters_wait_for_the_next_heartbeat() {
    let mut cluster = with_lease(200_000, 4);
    let voter = usize::from(cluster.voters(0)[1]) - 1;
    cluster.run_until("a heartbeat", |cluster| {
        let heard = cluster.hosts[voter].node.council().last_leader();
        heard.is_some_and(|(.., at)| cluster.now.since(at) < Duration::from_secs(1))
    });
    cluster.run(2_000);
    let now = cluster.now;
    for host in cluster.voters(0).split_off(1) {
        let is_leaving = |it: &&mut Host| it.address == address(host);
        cluster.hosts.iter_mut().find(is_leaving).unwrap().node.leave(now);
    }
    cluster.run(180_000);
    cluster.hosts.retain(|host| !host.node.has_left());
    assert_eq!(cluster.hosts.len(), 3);
    cluster.run(300_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
}

/// Starts five nodes, of which the first one is the only voter. If it leaves, it first chooses the second one as its
/// successor, because that is the oldest other member.
fn with_one_voter() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    let alone = Constants { voters: 1, ..Constants::DEFAULT };
    cluster.hosts[0].node.found(cluster.now, alone).unwrap();
    for host in 2..6 {
        cluster.start(host, None);
        cluster.run(2_000);
    }
    cluster
}

#[test]
fn only_voter_finds_another_successor_if_the_first_one_leaves() {
    let mut cluster = with_one_voter();
    cluster.hosts[1].cut = true;
    let now = cluster.now;
    cluster.hosts[0].node.leave(now);
    cluster.run(100);
    cluster.hosts[1].cut = false;
    let now = cluster.now;
    cluster.hosts[1].node.leave(now);
    cluster.deliver_datagrams();
    cluster.remove(1);
    cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    cluster.remove(0);
    assert!(cluster.leader().is_some());
}

/// A learner that leaves waits for the leader only if it has heard from the leader in the last second. This learner has
/// not, because heartbeats are 15 s apart. So it leaves at once. The leader is still waiting for the other learner,
/// whose disk hangs.
#[test]
fn another_member_takes_the_place_of_a_learner_that_leaves_between_two_heartbeats() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.hosts[0].node.found(cluster.now, Constants::of_lease(60_000)).unwrap();
    for host in 2..5 {
        cluster.start(host, None);
        cluster.run(100);
    }
    cluster.hosts[2].disk_hangs = true;
    let is_learner =
        |cluster: &Cluster, at: usize| cluster.hosts[at].node.council().last_leader().is_some();
    cluster.run_until("two learners", |cluster| is_learner(cluster, 1) && is_learner(cluster, 2));
    cluster.run(2_000);
    assert_eq!(cluster.voters(0), [1]);
    let now = cluster.now;
    cluster.hosts[1].node.leave(now);
    let ms = cluster.run_until("it has left", |cluster| cluster.hosts[1].node.has_left());
    assert!(ms <= 1_500, "{ms} ms");
    cluster.hosts[2].disk_hangs = false;
    let ms = cluster.run_until("three voters", |cluster| {
        assert_eq!(cluster.leader(), Some(0));
        cluster.voters(0) == [1, 3, 4]
    });
    assert!(ms <= 1_500, "{ms} ms");
}

/// The leader waits 10 s for the disk of the first successor before it chooses another one. So the leader must not give
/// up after the usual 5 s.
#[test]
fn only_voter_finds_another_successor_if_the_disk_of_the_first_one_hangs() {
    let mut cluster = with_one_voter();
    cluster.hosts[1].disk_hangs = true;
    let now = cluster.now;
    cluster.hosts[0].node.leave(now);
    cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    cluster.remove(0);
    assert!(cluster.leader().is_some());
}

#[test]
fn last_node_leads_after_the_others_have_left_one_by_one() {
    let mut cluster = Cluster::founded(3);
    cluster.run(40_000);
    while cluster.hosts.len() > 1 {
        let leader = cluster.leader().expect("a leader");
        let now = cluster.now;
        cluster.hosts[leader].node.leave(now);
        cluster.run_until("it has left", |cluster| cluster.hosts[leader].node.has_left());
        cluster.remove(leader);
        cluster.run(3_000);
    }
    assert_eq!(cluster.leader(), Some(0));
    assert_eq!(cluster.voters(0).len(), 1);
}

/// According to the record on its disk, the node is still a voter. Only the leader's announcement tells the node that
/// it was replaced.
#[test]
fn voter_that_was_replaced_while_it_was_down_leaves_at_once() {
    let mut cluster = Cluster::founded(3);
    cluster.run(20_000);
    let replaced = cluster.voters(0)[2];
    let at = cluster.position(replaced);
    let disk = cluster.remove(at).disk;
    cluster.run(60_000);
    let at = cluster.start(replaced, disk.as_ref());
    cluster.run(2_000);
    let council = cluster.hosts[at].node.council();
    assert!(council.record().state.configuration.contains(council.me().id));
    let now = cluster.now;
    cluster.hosts[at].node.leave(now);
    let ms = cluster.run_until("it has left", |cluster| cluster.hosts[at].node.has_left());
    assert!(ms <= 1_500, "{ms} ms");
}

#[test]
fn other_members_replace_all_voters_that_leave_together() {
    let mut cluster = Cluster::founded(5);
    cluster.run(40_000);
    let leader = cluster.leader().expect("a leader");
    let voters = cluster.voters(leader);
    let now = cluster.now;
    for host in cluster.hosts.iter_mut().filter(|host| voters.contains(&host.number())) {
        host.node.leave(now);
    }
    cluster.run(6_000);
    let leader = cluster.leader().expect("another leader");
    assert_eq!(cluster.voters(leader).len(), 3);
    assert!(cluster.voters(leader).iter().all(|host| !voters.contains(host)));
}

#[test]
fn stopped_voter_is_a_voter_again_after_its_restart() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let before = cluster.voters(0);
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    cluster.run_until("it may stop", |cluster| cluster.hosts[0].node.may_stop());
    assert!(cluster.leader().is_some_and(|leader| leader != 0));
    let stopped = cluster.remove(0);
    cluster.run(1_000);
    let record = stopped.disk.expect("it has a disk");
    let again = cluster.start(1, Some(&record));
    cluster.run(5_000);
    assert_eq!(cluster.voters(again), before);
    assert!(cluster.hosts[again].node.council().last_leader().is_some());
}

#[test]
fn node_that_is_told_to_leave_while_it_stops_leaves() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    // The leader does not know yet that the other nodes are cut off. So it waits for one of them to take over.
    cluster.hosts[1].cut = true;
    cluster.hosts[2].cut = true;
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    assert!(!cluster.hosts[0].node.may_stop());
    cluster.hosts[0].node.leave(now);
    // They may return.
    cluster.run(179_000);
    assert!(!cluster.hosts[0].node.has_left());
    cluster.run(5_000);
    assert!(cluster.hosts[0].node.has_left());
}

#[test]
fn only_voter_stops_at_once_if_no_other_member_keeps_its_record() {
    let mut cluster = Cluster::founded(1);
    cluster.hosts[1].node.set_keeps_record(false);
    cluster.run(10_000);
    // The second node does not vote, because two voters tolerate no more failures than one voter.
    assert_eq!(cluster.voters(0), [1]);
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    assert!(cluster.hosts[0].node.may_stop());
}

#[test]
fn restarted_voters_elect_a_leader_with_a_greater_token() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let token = cluster.hosts[0].node.leader(cluster.now, None).term;
    let disks: List<Record> = cluster.hosts.drain(..).map(|host| host.disk.unwrap()).collect();
    for (host, record) in (1..).zip(&disks) {
        cluster.start(host, Some(record));
    }
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    let leader = cluster.leader().unwrap();
    assert!(cluster.hosts[leader].node.leader(cluster.now, None).term > token);
}

/// The new member is the only possible successor, but the leaving node does not know its id yet.
#[test]
fn leaving_voter_waits_for_a_member_that_has_just_joined() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    let alone = Constants { voters: 1, ..Constants::DEFAULT };
    cluster.hosts[0].node.found(cluster.now, alone).unwrap();
    cluster.start(2, None);
    cluster.run(2_000);
    let now = cluster.now;
    cluster.hosts[1].node.set_tags(now, "voter=never").unwrap();
    cluster.run(2_000);
    // The new member joins through the other node while the leader is away. So the leader hears of it only by gossip,
    // which does not contain its id.
    let leader = cluster.remove(0);
    let newcomer = cluster.start(3, None);
    cluster.run(20);
    cluster.hosts[newcomer].cut = true;
    // From now on, the leader is `hosts[2]`.
    cluster.hosts.push(leader);
    cluster.run_until("it is known", |cluster| cluster.hosts[2].node.member(address(3)).is_some());
    assert_eq!(cluster.hosts[2].node.member(address(3)).unwrap().id, 0);
    let now = cluster.now;
    cluster.hosts[2].node.leave(now);
    cluster.run(100);
    cluster.hosts[newcomer].cut = false;
    cluster.run_until("it has left", |cluster| cluster.hosts[2].node.has_left());
    cluster.remove(2);
    cluster.run(4_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn leader_that_stops_transfers_its_leadership_to_a_voter_that_can_grant_locks() {
    for without_locks in [0, 1, 2] {
        let mut cluster = Cluster::founded(2);
        cluster.run(40_000);
        let now = cluster.now;
        cluster.hosts[without_locks].node.set_tags(now, "locks=no").unwrap();
        cluster.run(5_000);
        let leader = cluster.leader().unwrap();
        let now = cluster.now;
        cluster.hosts[leader].node.stop(now);
        cluster.run(5_000);
        let next = cluster.leader().unwrap();
        assert!(next != leader && next != without_locks, "{next} leads after {leader}");
    }
}

#[test]
fn only_voter_that_leaves_waits_until_a_suspect_can_take_over() {
    let mut cluster = Cluster::founded(1);
    cluster.run(5_000);
    assert_eq!(cluster.voters(0), [1]);
    cluster.hosts[1].cut = true;
    cluster.run_until("a suspect", |cluster| {
        cluster.hosts[0].node.member(address(2)).is_some_and(|it| it.state == MemberState::Suspect)
    });
    let now = cluster.now;
    cluster.hosts[0].node.leave(now);
    cluster.run(100);
    cluster.hosts[1].cut = false;
    cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    cluster.remove(0);
    cluster.run(4_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// All three nodes are voters, so no other member can replace the two that leave. The third one has to become the only
/// voter. This change needs a quorum, so the two nodes stay until it is done.
#[test]
fn third_voter_leads_alone_after_the_other_two_leave_together() {
    let mut cluster = Cluster::founded(2);
    cluster.run(40_000);
    for (round, leaving) in (1..).zip([[1, 2], [0, 1], [0, 2]]) {
        let now = cluster.now;
        for at in leaving {
            cluster.hosts[at].node.leave(now);
        }
        let ms = cluster.run_until("both have left", |cluster| {
            leaving.iter().all(|at| cluster.hosts[*at].node.has_left())
        });
        assert!(ms <= 4_500, "{ms} ms");
        cluster.hosts.retain(|host| !host.node.has_left());
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(0));
        assert_eq!(cluster.voters(0).len(), 1);
        cluster.start(10 * round, None);
        cluster.start(10 * round + 1, None);
        cluster.run(40_000);
        assert_eq!(cluster.voters(0).len(), 3);
    }
    let now = cluster.now;
    for host in &mut cluster.hosts {
        host.node.leave(now);
    }
    let ms = cluster.run_until("all have left", |cluster| {
        cluster.hosts.iter().all(|host| host.node.has_left())
    });
    assert!(ms <= 4_500, "{ms} ms");
}

/// No other voter can take over, so the leader still leads after `stop`. Then `stop_leading` ends its leadership.
#[test]
fn leader_that_stops_leading_says_so_and_is_not_elected_again() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    let now = cluster.now;
    cluster.hosts[0].node.stop(now);
    assert_eq!(cluster.leader(), Some(0));
    cluster.hosts[0].events.clear();
    cluster.hosts[0].node.stop_leading(now);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), None);
    let of_leader = |event: &&Event| matches!(event, Event::Leader { .. });
    let events: List<_> = cluster.hosts[0].events.iter().filter(of_leader).collect();
    assert!(matches!(events[..], [Event::Leader { address: None, .. }]), "{events:?}");
    assert_eq!(cluster.hosts[0].node.former_leader(), Some(address(1)));
}

/// `stop_leading` also keeps a follower from leading later.
#[test]
fn voter_that_is_about_to_exit_does_not_take_over() {
    let mut cluster = Cluster::founded(2);
    cluster.run(40_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].into()));
    let now = cluster.now;
    cluster.hosts[1].node.stop(now);
    cluster.hosts[1].node.stop_leading(now);
    cluster.hosts[0].cut = true;
    let ms = cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
    assert_eq!(cluster.leader(), Some(2), "after {ms} ms");
}
