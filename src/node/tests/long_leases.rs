//! With a long lease, heartbeats are far apart. Requests, restarts and leaves must not have to wait for the next one.

use super::*;
use crate::limits::HEARTBEATS;

const LONG: Constants = Constants {
    lease_ms: 600_000,
    promise_ms: 600_000,
    heartbeat_ms: 150_000,
    ..Constants::DEFAULT
};
const CONFIRM: LeaderRequest = LeaderRequest::Confirm { for_ms: 0 };

/// Host 1 leads three voters, and has just sent a heartbeat.
fn with_long_lease() -> Cluster {
    let mut cluster = Cluster::founded_with(LONG, 2);
    cluster.run(400_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].to_vec()));
    cluster.ask(0, CONFIRM);
    cluster
}

#[test]
fn leader_with_a_long_lease_confirms_many_requests_in_time() {
    let mut cluster = with_long_lease();
    for count in 0..3 * HEARTBEATS {
        let reply = cluster.ask(count % 3, CONFIRM);
        assert!(matches!(reply, Reply::Answered(it, _) if it.outcome == Outcome::Done), "{count}");
    }
}

/// The leader has to remember the last heartbeat that a quorum has acknowledged.
#[test]
fn requests_to_a_leader_without_a_quorum_start_fewer_heartbeats_than_it_remembers() {
    let mut cluster = with_long_lease();
    (0..20).for_each(|_| _ = cluster.ask(0, CONFIRM));
    let next_number = |cluster: &mut Cluster| {
        let protocols = &mut cluster.hosts[0].node.protocols;
        let clocks = protocols.clocks(cluster.now);
        protocols.council.start_round(&clocks).unwrap().number
    };
    let first = next_number(&mut cluster);
    cluster.hosts[0].cut = true;
    for _ in 0..400 {
        let number = next_number(&mut cluster);
        assert!(number - first < HEARTBEATS as u64, "{number} after {first}");
        cluster.run(250);
    }
}

/// The leader forgets the last heartbeat that the voter has acknowledged, but must not forget the round trip.
#[test]
fn lease_still_has_to_fit_a_voter_that_has_missed_many_confirmations() {
    let mut cluster = with_long_lease();
    cluster.distant = [(3, Duration::from_millis(120))].to_vec();
    cluster.ask(0, CONFIRM);
    cluster.run(500);
    cluster.remove(2);
    (0..2 * HEARTBEATS).for_each(|_| _ = cluster.ask(0, CONFIRM));
    for (lease_ms, outcome) in [(200, Outcome::Constants), (2_000, Outcome::Done)] {
        let lower = Constants { lease_ms, heartbeat_ms: lease_ms / 4, ..LONG };
        let reply = cluster.ask(0, LeaderRequest::Change(lower));
        assert!(matches!(reply, Reply::Answered(it, _) if it.outcome == outcome), "{reply:?}");
    }
}

#[test]
fn restarted_voter_names_the_leader_before_the_next_regular_heartbeat() {
    let mut cluster = with_long_lease();
    let disk = cluster.remove(2).disk;
    let voter = cluster.start(3, disk.as_ref());
    cluster.run(2_000);
    assert_eq!(cluster.named_by(voter), Some(address(1)));
}

#[test]
fn follower_leaves_before_the_next_regular_heartbeat() {
    let mut cluster = with_long_lease();
    cluster.hosts[2].node.leave(cluster.now);
    cluster.run(5_000);
    assert!(cluster.hosts[2].node.has_left());
    assert!(!cluster.voters(0).contains(&3));
}

/// Like [`with_long_lease`], with a fourth member that has no vote.
fn with_spare_member() -> Cluster {
    let mut cluster = with_long_lease();
    cluster.start(4, None);
    cluster.run(5_000);
    cluster.ask(0, CONFIRM);
    cluster
}

#[test]
fn member_without_a_vote_knows_the_lease() {
    assert_eq!(with_spare_member().hosts[3].node.known_lease(), LONG.lease());
}

#[test]
fn voter_stops_beside_a_failed_one_before_the_next_regular_heartbeat() {
    for stopping in [0, 1] {
        let mut cluster = with_spare_member();
        cluster.remove(2);
        cluster.hosts[stopping].node.stop(cluster.now);
        cluster.run(30_000);
        assert!(cluster.hosts[stopping].node.may_stop(), "{stopping}");
        assert_eq!(cluster.voters(2), [1, 2, 4]);
    }
}

#[test]
fn voter_that_stops_after_a_crash_of_the_leader_leaves_a_majority_behind() {
    let mut cluster = with_spare_member();
    cluster.remove(0);
    cluster.run(1_000);
    cluster.hosts[0].node.stop(cluster.now);
    while !cluster.hosts[0].node.may_stop() {
        cluster.run(1_000);
    }
    cluster.remove(0);
    cluster.run(2 * u64::from(LONG.lease_ms));
    assert!(cluster.leader().is_some());
}

#[test]
fn leader_that_was_cut_off_with_a_spare_member_keeps_its_voters() {
    let mut cluster = with_spare_member();
    (cluster.hosts[1].cut, cluster.hosts[2].cut) = (true, true);
    cluster.run(60_000);
    (cluster.hosts[1].cut, cluster.hosts[2].cut) = (false, false);
    cluster.run(200_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1, 2, 3].to_vec()));
}

/// With a joint configuration, the next election would need the spare member, or the follower that is to stay.
#[test]
fn leader_changes_no_voters_after_both_followers_have_failed() {
    for (heartbeat_ms, stops) in [(LONG.heartbeat_ms, true), (20_000, false)] {
        let mut cluster = with_spare_member();
        cluster.ask(0, LeaderRequest::Change(Constants { heartbeat_ms, ..LONG }));
        cluster.run(1_000);
        cluster.remove(2);
        cluster.remove(1);
        let before = cluster.hosts[0].node.council().record().state.clone();
        assert_eq!(before.constants.heartbeat_ms, heartbeat_ms);
        if stops {
            cluster.hosts[0].node.stop(cluster.now);
        }
        cluster.run(100_000);
        assert_eq!(cluster.hosts[0].node.council().record().state, before, "{stops}");
    }
}
