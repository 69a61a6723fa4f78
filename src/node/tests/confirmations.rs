//! A node without heartbeats asks whether the announced leader still leads.

use super::*;
use crate::council::Rules;

/// Host 2 does not reach the leader. Host 3 still hears the leader, so it refuses to elect host 2. This tells host 2
/// that the leader still leads.
#[test]
fn voter_without_heartbeats_still_names_the_leader_of_the_others() {
    let mut cluster = Cluster::with_a_listener();
    cluster.walls.push([1, 2]);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
    for _ in 0..100 {
        cluster.run(100);
        assert_eq!(cluster.named_by(1), Some(address(1)));
    }
    cluster.hosts[0].cut = true;
    cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    cluster.run(1_000);
    assert_ne!(cluster.named_by(1), Some(address(1)));
}

/// All voters stay live. The member gets no announcement without a leader, but only the one that names it.
#[test]
fn member_asks_a_leader_of_the_first_release_whether_it_still_leads() {
    let mut cluster =
        Cluster { first_release: [1].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.add_listener();
    cluster.hosts[0].node.protocols.council.set_rules(Rules::without(Rule::RetractLeadership));
    let announcement = cluster.hosts[0].node.announcement().clone();
    cluster.run(30_000);
    assert_eq!(cluster.named_by(3), Some(address(1)));
    cluster.walls = [[1, 2], [1, 3], [2, 3]].into();
    cluster.run(15_000);
    cluster.hosts[3].node.handle_announcement(cluster.now, address(1), announcement, None);
    assert_eq!(cluster.named_by(3), None);
}

/// The listener reaches the leader only through host 5, so that the leader stays a live member.
#[test]
fn member_names_a_leader_only_while_that_or_a_voter_confirms_it() {
    let mut cluster = Cluster::with_a_listener();
    cluster.add_listener_at(5);
    cluster.walls = [[1, 4], [2, 4]].into();
    let events = cluster.hosts[3].events.len();
    cluster.run(60_000);
    assert!(!cluster.hosts[3].events[events..].iter().any(|it| matches!(it, Event::Leader { .. })));
    cluster.walls.push([3, 4]);
    cluster.run(25_000);
    assert_eq!((cluster.named_by(3), cluster.last_event(3).0), (None, None));
    assert!(cluster.hosts[3].node.may_have_leader(cluster.now), "silence shows no end");
    cluster.walls.pop();
    cluster.run(8_000);
    assert_eq!(cluster.named_by(3), Some(address(1)));
}

#[test]
fn rule_of_the_confirmation_is_needed() {
    assert_needed(
        Rule::ConfirmLeader,
        member_names_a_leader_only_while_that_or_a_voter_confirms_it,
    );
}

/// The request asks for more than the lease that the leader has left.
#[test]
fn leader_that_refuses_a_client_lease_is_still_named() {
    let mut cluster = Cluster::with_a_listener();
    let lease_ms = Constants::DEFAULT.lease_ms;
    let delay = Duration::from_millis((lease_ms * 3 / 10).into());
    cluster.distant = [(2, delay), (3, delay)].to_vec();
    cluster.run(2_000);
    let request = LeaderRequest::Confirm { for_ms: lease_ms / 2 };
    cluster.hosts[3].node.ask(cluster.now, request).unwrap();
    for _ in 0..2_000 {
        cluster.run(1);
        assert_eq!(cluster.named_by(3), Some(address(1)));
    }
}

/// Only leaders and nodes that found or leave a council run periodic tasks.
#[test]
fn followers_and_other_members_notice_their_pause() {
    for host in [2, 4] {
        let mut cluster = Cluster::with_a_listener();
        let mut paused = cluster.remove(cluster.position(host));
        cluster.run(3_000);
        paused.node.handle_timeout(cluster.now);
        assert_eq!(paused.node.protocols.clock.awake_since, cluster.now);
    }
}

/// Host 2 has missed a version, so the other follower refuses it although no node leads.
#[test]
fn voter_that_is_refused_for_its_version_does_not_name_a_former_leader() {
    let mut cluster = Cluster::founded_with(Constants { voters: 5, ..Constants::DEFAULT }, 4);
    cluster.run(20_000);
    cluster.add_listener_at(6);
    cluster.walls = [[1, 2]].into();
    cluster.change_constants(Constants { voters: 5, drift_ppm: 600, ..Constants::DEFAULT });
    cluster.run(3_000);
    assert_eq!(cluster.named_by(1), Some(address(1)));
    cluster.walls.push([1, 3]);
    cluster.hosts.drain(3..5);
    cluster.run(30_000);
    assert_eq!((cluster.named_by(1), cluster.named_by(2)), (None, None));
}

/// The new nodes reach each other, but not the former leader.
#[test]
fn replaced_voters_do_not_confirm_a_former_leader_to_each_other() {
    let mut cluster = Cluster::with_a_listener();
    cluster.hosts.drain(1..3);
    cluster.walls = [[1, 2], [1, 3]].into();
    cluster.hosts.swap(0, 1);
    let new = [2, 3].map(|host| cluster.start(host, None));
    cluster.run(40_000);
    assert!(new.iter().all(|at| cluster.hosts[*at].node.announcement().is_some()));
    assert_eq!(new.map(|at| cluster.named_by(at)), [None; 2]);
}

/// The announcements of such a leader are no confirmations.
#[test]
fn late_answers_confirm_a_leader_of_the_first_release() {
    let mut cluster =
        Cluster { first_release: [1].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.add_listener();
    cluster.distant = [(4, Duration::from_millis(600))].into();
    for _ in 0..600 {
        cluster.run(100);
        assert_eq!(cluster.named_by(3), Some(address(1)));
    }
}

/// Host 3 refuses host 2 only because it cannot store a vote. Both reach the former leader only through the listener.
#[test]
fn voter_that_is_refused_by_one_without_a_disk_does_not_name_a_former_leader() {
    let mut cluster = Cluster::with_a_listener();
    cluster.hosts[2].write_time = Duration::from_secs(600);
    cluster.hosts[2].node.protocols.council.store_again();
    cluster.run(6_000);
    cluster.walls = [[1, 2], [1, 3]].into();
    cluster.run(25_000);
    for _ in 0..100 {
        cluster.run(100);
        assert_eq!((cluster.leader(), cluster.named_by(1)), (None, None));
    }
}

/// Hosts 1 and 3 run the first release, so only the refusals of host 3 show that host 1 leads.
#[test]
fn voter_without_heartbeats_names_the_leader_of_voters_of_the_first_release() {
    let mut cluster =
        Cluster { first_release: [1, 3].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.walls.push([1, 2]);
    cluster.run(5_000);
    for _ in 0..400 {
        cluster.run(100);
        assert_eq!(cluster.named_by(1), Some(address(1)));
    }
}

/// Host 3 runs the first release, and refuses host 2 only because it lacks its clock. Only host 12 reaches all. Its
/// record has the term of an earlier leader.
#[test]
fn word_of_a_member_counts_more_than_the_refusals_of_a_voter_of_the_first_release() {
    for first_release in [&[3][..], &[1, 3]] {
        let mut cluster = Cluster { first_release: first_release.into(), ..Cluster::new() }
            .found_with_the_claim(1_000);
        (4..=12).for_each(|host| _ = cluster.add_listener_at(host));
        cluster.run(10_000);
        for successor in [1, 0] {
            let to = cluster.hosts[successor].node.council().me().id;
            let _ = cluster.ask(1 - successor, LeaderRequest::Transfer { to });
            cluster.run_until("the transfer", |it| it.leader() == Some(successor));
        }
        cluster.run(5_000);
        cluster.need_clocks.push(3);
        cluster.walls = (2..12).map(|host| [1, host]).collect();
        cluster.restart_host(3);
        cluster.run(35_000);
        for _ in 0..1_200 {
            cluster.run(100);
            assert_eq!((cluster.leader(), cluster.named_by(1)), (None, None), "{first_release:?}");
        }
    }
}

/// The listener announces no leader right after its restart.
#[test]
fn restart_of_a_member_does_not_refute_the_refusals_of_a_voter_of_the_first_release() {
    let mut cluster =
        Cluster { first_release: [1, 3].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.add_listener();
    cluster.walls = [[1, 2], [1, 4]].into();
    cluster.run(5_000);
    for step in 0..600 {
        if step % 200 == 0 {
            cluster.restart_host(4);
        }
        cluster.run(100);
        assert_eq!(cluster.named_by(1), Some(address(1)), "step {step}");
    }
}

/// The listener reaches no voter. Host 6 runs the first release, and keeps all members alive.
#[test]
fn member_confirms_a_leader_only_while_that_answers_it() {
    let mut cluster =
        Cluster { first_release: [1, 6].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    (4..=6).for_each(|host| _ = cluster.add_listener_at(host));
    cluster.run(10_000);
    cluster.walls = [[1, 4], [2, 4], [3, 4]].into();
    for _ in 0..600 {
        cluster.run(100);
        assert_eq!(cluster.named_by(3), Some(address(1)));
    }
    cluster.walls.extend([[1, 5], [2, 5], [3, 5]]);
    cluster.run(40_000);
    assert_eq!([3, 4].map(|at| cluster.named_by(at)), [None; 2]);
    assert!(cluster.hosts[3].node.may_have_leader(cluster.now));
}

/// Host 3 runs the first release, and lacks its clock. No other member knows that host 1 leads no more.
#[test]
fn voter_of_the_first_release_that_refuses_all_candidates_confirms_no_leader() {
    let mut cluster =
        Cluster { first_release: [3].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.need_clocks.push(3);
    cluster.walls = [[1, 2]].into();
    cluster.restart_host(3);
    cluster.run(25_000);
    for _ in 0..600 {
        cluster.run(100);
        assert_eq!((cluster.leader(), cluster.named_by(1)), (None, None));
    }
}
