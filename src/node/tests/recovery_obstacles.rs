//! A forced recovery is refused if it could make a leader beside that of a separately founded council.

use super::*;

/// Returns a cluster without nodes, this many seconds after a council was lost. Also returns the disk of voter 3 of
/// that council.
fn after_lost_council(seconds: u64) -> (Cluster, Option<Record>) {
    let mut old = Cluster::with_voters_in_2027();
    let now = old.now + Duration::from_secs(seconds);
    (Cluster { now, nodes_started: 50, ..Cluster::new() }, old.remove(2).disk)
}

/// An operator has started over with a new cluster, but one of the old voters was off, and has kept its record. In a
/// cluster of this size, that voter hears of the other leader less than once a minute.
#[test]
fn recovery_is_refused_while_a_member_leads_another_council() {
    let (mut cluster, disk) = after_lost_council(600);
    cluster.start(11, None);
    cluster.found_at_once(0);
    for host in 12..=24 {
        cluster.start(host, None);
    }
    cluster.run(20_000);
    let returned = cluster.start(3, disk.as_ref());
    cluster.keep_councils_apart();
    for _ in 0..80 {
        cluster.run(5_000);
        let node = &mut cluster.hosts[returned].node;
        assert_eq!(
            node.recovery_obstacle(cluster.now),
            Some(RecoveryObstacle::Leader(address(11)))
        );
        assert_eq!(node.recover(cluster.now), Err(RecoverError::Majority));
    }
    // The other leader loses its quorum, but stays alive.
    for host in cluster.voters(0).split_off(1) {
        let at = cluster.position(host);
        cluster.hosts[at].cut = true;
    }
    cluster.run(20_000);
    let node = &cluster.hosts[returned].node;
    assert_eq!(
        node.recovery_obstacle(cluster.now),
        Some(RecoveryObstacle::GreaterTokens(address(11)))
    );
    assert_eq!(node.check_recovery(cluster.now), Err(RecoverError::Newer(address(11))));
}

#[test]
fn recovery_is_refused_while_another_council_elects_its_next_leader() {
    let (mut cluster, disk) = after_lost_council(600);
    cluster.found([11, 12, 13], &[]);
    cluster.start(3, disk.as_ref());
    cluster.run(30_000);
    let disk = cluster.remove(0).disk;
    cluster.start(11, disk.as_ref());
    for _ in 0..2_000 {
        cluster.run(10);
        assert!(cluster.hosts[2].node.check_recovery(cluster.now).is_err());
    }
}

/// An old voter has missed that an operator started over. Then all machines lose power, and one voter of the new
/// council returns long before the others.
#[test]
fn recovery_is_refused_while_a_member_remembers_a_later_council() {
    let (mut cluster, old_disk) = after_lost_council(600);
    cluster.found([11, 12, 13], &[]);
    let disk = cluster.remove(0).disk;
    cluster.hosts.clear();
    cluster.start(11, disk.as_ref());
    cluster.start(3, old_disk.as_ref());
    cluster.run(7_000);
    let check = |cluster: &Cluster, at: usize| cluster.hosts[at].node.check_recovery(cluster.now);
    assert_eq!([check(&cluster, 0), check(&cluster, 1)], [Err(RecoverError::Suspected); 2]);
    cluster.run(60_000);
    assert_eq!(
        [check(&cluster, 0), check(&cluster, 1)],
        [Ok(()), Err(RecoverError::Newer(address(11)))]
    );
}

/// The later council loses two voters, and has no leader. Its third voter goes on running, and is then lost, too.
#[test]
fn recovery_waits_for_the_last_voter_of_a_later_council_and_exceeds_its_tokens() {
    let (mut cluster, old_disk) = after_lost_council(30 * 86_400);
    cluster.found([11, 12, 13], &[]);
    let last = cluster.token(0);
    cluster.start(3, old_disk.as_ref());
    cluster.run(30_000);
    cluster.hosts.drain(..2);
    cluster.run(60_000);
    assert_eq!(cluster.hosts[1].node.recover(cluster.now), Err(RecoverError::Newer(address(13))));
    cluster.remove(0);
    cluster.run(60_000);
    // The clock of this node is far behind, so only the term that it has heard can raise its token.
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.hosts[0].node.recover(cluster.now).unwrap();
    cluster.run_until("it leads", |cluster| cluster.leader().is_some());
    assert!(cluster.token(0) > last);
}

/// Council 5 is lost, but its last voter still announces its leader. Council 11 leads. Council 1 has the greatest
/// tokens.
#[test]
fn old_announcement_of_a_third_council_does_not_hide_a_live_leader() {
    let (mut cluster, _) = after_lost_council(0);
    cluster.found([5, 6, 7], &[]);
    let last_voter = cluster.remove(2);
    cluster.hosts.clear();
    cluster.found([11, 12, 13], &[]);
    let now = cluster.now + Duration::from_secs(10);
    let mut latest = Cluster { now, nodes_started: 80, ..Cluster::new() };
    latest.found([1, 2, 3], &[]);
    cluster.run(60_000);
    cluster.hosts.push(last_voter);
    cluster.hosts[3].node.join(cluster.now, address(11)).unwrap();
    let at = cluster.start(3, latest.hosts[2].disk.as_ref());
    cluster.keep_councils_apart();
    cluster.run(60_000);
    for _ in 0..600 {
        cluster.run(100);
        let obstacle = cluster.hosts[at].node.recovery_obstacle(cluster.now);
        assert_eq!(obstacle, Some(RecoveryObstacle::Leader(address(11))));
    }
}

/// The voters of the first council restart after the second one was founded, so the first one has the greater tokens.
/// Member 4 has no vote, and has only heard of these tokens.
#[test]
fn member_compares_another_council_with_the_last_term_that_it_has_heard() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start_without_vote(4);
    let mut second = Cluster { now: cluster.now, nodes_started: 50, ..Cluster::new() };
    second.found([11, 12, 13], &[]);
    cluster.run(70_000);
    let voters: List<Host> = cluster.hosts.drain(..3).collect();
    for (host, voter) in (1..).zip(&voters) {
        cluster.start(host, voter.disk.as_ref());
    }
    cluster.run(30_000);
    assert!(cluster.token(cluster.leader().unwrap()) > second.token(0));
    cluster.hosts.truncate(1);
    cluster.start(13, second.hosts[2].disk.as_ref());
    cluster.run(60_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()));
}

/// The disk of the second voter hangs, so the election takes a while.
#[test]
fn recovery_is_refused_again_when_another_voter_of_the_other_council_returns() {
    let mut other = Cluster::with_voters_in_2027();
    let now = other.now + Duration::from_secs(600);
    let mut cluster = Cluster { now, nodes_started: 50, ..Cluster::new() };
    cluster.found([11, 12, 13], &[]);
    cluster.hosts.drain(..2);
    cluster.start(1, other.remove(0).disk.as_ref());
    cluster.run(60_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()));
    let at = cluster.start(2, other.remove(0).disk.as_ref());
    cluster.hosts[at].disk_hangs = true;
    cluster.run(5_000);
    assert_eq!(
        cluster.hosts[0].node.recovery_obstacle(cluster.now),
        Some(RecoveryObstacle::Election)
    );
}

/// The node hears of the leader only from other members, so it does not know the leader's id. In the second run, it
/// first hears of a lost third council.
#[test]
fn recovery_is_refused_beside_a_leader_that_the_node_does_not_reach() {
    for has_third in [false, true] {
        let (mut cluster, _) = after_lost_council(0);
        cluster.found([11, 12, 13], &[]);
        let [mut third, mut own] = [(10, 80), (60, 90)].map(|(seconds, nodes_started)| Cluster {
            now: cluster.now + Duration::from_secs(seconds),
            nodes_started,
            ..Cluster::new()
        });
        third.found([5, 6, 7], &[]);
        own.found([1, 2, 3], &[]);
        cluster.run(120_000);
        cluster.walls = [[3, 11]].to_vec();
        let at = cluster.start(3, own.hosts[2].disk.as_ref());
        if has_third {
            cluster.hosts.push(third.remove(2));
            cluster.hosts[at].node.join(cluster.now, address(7)).unwrap();
            cluster.run(60_000);
        }
        cluster.hosts[at].node.join(cluster.now, address(12)).unwrap();
        cluster.run(120_000);
        let obstacle = cluster.hosts[at].node.recovery_obstacle(cluster.now);
        assert_eq!(obstacle, Some(RecoveryObstacle::Leader(address(11))), "{has_third}");
    }
}

#[test]
fn new_node_at_the_address_of_a_lost_voter_of_another_council_is_no_obstacle() {
    let (mut cluster, old_disk) = after_lost_council(600);
    cluster.found([11, 12, 13], &[14]);
    cluster.hosts.drain(..3);
    cluster.run(30_000);
    cluster.start(3, old_disk.as_ref());
    cluster.run(30_000);
    cluster.remove(0);
    cluster.run(30_000);
    cluster.start(12, None);
    cluster.run(30_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()));
}

/// A second council was founded by mistake, and its voters are gone. A new member of the first council has the address
/// of one of them. Then the last member of the second council returns, and repeats its old announcement.
#[test]
fn member_at_the_address_of_a_voter_of_a_lost_council_is_no_obstacle() {
    for run in 0..8 {
        let mut cluster = Cluster::with_voters_in_2027();
        let now = cluster.now + Duration::from_secs(60);
        let mut second = Cluster { now, nodes_started: 50 + 10 * run, ..Cluster::new() };
        second.found([11, 12, 13], &[14]);
        second.hosts.drain(..3);
        second.run(60_000);
        cluster.start(12, None);
        cluster.run(second.now.since(cluster.now).as_millis());
        cluster.hosts.push(second.remove(0));
        cluster.run(60_000);
        cluster.hosts.drain(1..3);
        cluster.run(60_000);
        for host in &cluster.hosts {
            assert_eq!(host.node.recovery_obstacle(cluster.now), None, "run {run}");
        }
        assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()), "run {run}");
    }
}
