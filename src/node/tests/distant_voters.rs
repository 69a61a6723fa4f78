//! Voters whose network has become slow.

use super::*;

impl Cluster {
    /// Creates a cluster with three voters and `others` further members. Then one voter becomes distant: a round trip
    /// to it takes `round_trip_ms`. Returns the cluster a minute later, and the host of the distant voter.
    fn with_distant_voter(others: u8, round_trip_ms: u64) -> (Self, u8) {
        let mut cluster = Self::founded(2 + others);
        cluster.run(40_000);
        assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
        let distant = cluster.voters(0)[1];
        cluster.distant = [(distant, Duration::from_millis(round_trip_ms / 2))].to_vec();
        cluster.run(60_000);
        (cluster, distant)
    }
}

/// The acknowledgements of the distant voter arrive too late to extend a lease. If it stayed a voter, the cluster would
/// have no leader after another voter failed.
#[test]
fn voter_whose_round_trip_is_longer_than_seven_eighths_of_a_lease_is_replaced() {
    for round_trip_ms in [1_900, 2_200] {
        let (mut cluster, distant) = Cluster::with_distant_voter(2, round_trip_ms);
        let voters = cluster.voters(0);
        assert_eq!((voters.len(), voters.contains(&distant)), (3, false), "{round_trip_ms} ms");
        cluster.hosts[0].cut = true;
        cluster.run_until("another node leads", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn distant_voter_stays_if_its_answers_are_in_time() {
    let (cluster, distant) = Cluster::with_distant_voter(2, 1_700);
    assert!(cluster.voters(0).contains(&distant));
}

#[test]
fn distant_voter_stays_if_no_other_member_can_replace_it() {
    let (cluster, distant) = Cluster::with_distant_voter(0, 2_200);
    assert_eq!((cluster.voters(0).len(), cluster.voters(0).contains(&distant)), (3, true));
}

/// The leader is between the two other voters, so these are twice as far from each other as from the leader.
#[test]
fn voters_that_are_far_from_each_other_elect_a_leader_that_stays() {
    let mut cluster = Cluster::founded(0);
    let lease_ms = u64::from(Constants::DEFAULT.lease_ms);
    let one_way = Duration::from_millis(lease_ms * 3 / 8 / 2 - 1);
    cluster.distant = [(2, one_way), (3, one_way)].to_vec();
    for host in 2..4 {
        cluster.start(host, None);
    }
    cluster.run_until("three voters", |cluster| cluster.voters(0).len() == 3);
    cluster.run(5_000);
    cluster.hosts[0].cut = true;
    cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    let leader = cluster.leader();
    for _ in 0..60_000 {
        cluster.run(1);
        assert_eq!(cluster.leader(), leader);
    }
}

/// The same, but the leader is further away. So the other two do not become voters: they could not lead without it.
#[test]
fn members_that_are_too_far_from_each_other_do_not_become_voters() {
    let mut cluster = Cluster::founded(0);
    let lease_ms = u64::from(Constants::DEFAULT.lease_ms);
    let one_way = Duration::from_millis(lease_ms * 3 / 8 / 2 + 10);
    cluster.distant = [(2, one_way), (3, one_way)].to_vec();
    for host in 2..4 {
        cluster.start(host, None);
    }
    cluster.run(60_000);
    assert_eq!(cluster.voters(0), [1]);
}

/// One of five voters is lost, and the leader transfers its leadership to one that has just become distant.
#[test]
fn distant_new_leader_without_a_lease_soon_lets_the_near_voters_elect_another() {
    let mut longest_ms = 0;
    for run in 0..8 {
        let constants = Constants { voters: 5, ..Constants::of_lease(1_000) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 4);
        cluster.run(4_000 + 37 * run);
        assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 5));
        cluster.distant = [(2, Duration::from_millis(510))].to_vec();
        cluster.run(3_000);
        cluster.remove(2);
        cluster.transfer_at_once(cluster.hosts[1].node.council().me().id);
        for _ in 0..100 {
            cluster.run(100);
            let ms = cluster.run_until("a leader", |cluster| cluster.leader().is_some());
            longest_ms = longest_ms.max(ms);
        }
    }
    assert!((1_000..6_000).contains(&longest_ms), "{longest_ms} ms without a leader");
}

/// A minority of the voters is distant, and a near one has a slow disk. Only that one can give a new leader a lease
/// without gaps, although the distant ones store its first version sooner.
#[test]
fn near_majority_with_a_slow_disk_elects_a_leader_that_stays() {
    for (voters, one_way_ms) in
        [3, 5].into_iter().flat_map(|it| [450, 480, 520, 700].map(|ms| (it, ms)))
    {
        for (run, write_ms) in [(0, 2_000), (1, 3_000), (2, 8_000)] {
            let constants = Constants { voters, ..Constants::of_lease(1_000) };
            let mut cluster = Cluster::founded_after(10 * run, constants, voters - 1);
            cluster.run(4_000 + 37 * run);
            assert_eq!(cluster.voters(0).len(), voters.into());
            let distant =
                (voters / 2 + 2..=voters).map(|it| (it, Duration::from_millis(one_way_ms)));
            cluster.distant = distant.collect();
            cluster.hosts[1].write_time = Duration::from_millis(write_ms);
            let disk = cluster.remove(0).disk;
            cluster.start(1, disk.as_ref());
            cluster.run(15_000 + 6 * write_ms);
            for _ in 0..100 {
                cluster.run(50);
                let leader = cluster.leader();
                assert!(
                    leader.is_some(),
                    "{voters} voters, {one_way_ms} ms, {write_ms} ms a write"
                );
            }
        }
    }
}

/// The near members declare the distant voter failed again and again, because it misses their probes. After a restore,
/// its acknowledgements have a further section.
#[test]
fn distant_voter_keeps_the_lease_alive_although_gossip_takes_it_for_failed() {
    for (lease_ms, round_trip_ms, is_restored) in
        [(2_000, 1_200, false), (5_000, 3_000, false), (2_000, 1_200, true)]
    {
        let mut cluster = Cluster::founded_with(Constants::of_lease(lease_ms), 2);
        cluster.run(20_000);
        if is_restored {
            cluster.hosts[1].node.handle_unix_time(cluster.now, 1_800_000_000_000);
            cluster.hosts[1].node.handle_restore(cluster.now, true);
        }
        for host in 4..=6 {
            let at = cluster.start(host, None);
            cluster.hosts[at].node.set_tags(cluster.now, "voter=never").unwrap();
        }
        cluster.run(5_000);
        cluster.distant.push((2, Duration::from_millis(round_trip_ms / 2)));
        cluster.run(10_000);
        cluster.remove(2);
        let mut has_failed = false;
        for _ in 0..600 {
            cluster.run(100);
            has_failed |= !cluster.hosts[0].node.member(address(2)).unwrap().is_live();
            assert_eq!(cluster.leader(), Some(0), "{round_trip_ms} ms");
        }
        assert!(has_failed, "{round_trip_ms} ms");
    }
}

#[test]
fn near_majority_with_a_very_slow_disk_gets_a_leader_when_the_old_one_becomes_distant() {
    for (run, write_secs) in [(0, 8), (1, 12), (2, 25), (3, 25)] {
        let mut cluster = Cluster::founded_after(13 * run, Constants::of_lease(1_000), 2);
        cluster.run(8_000);
        cluster.hosts[1].write_time = Duration::from_secs(write_secs);
        cluster.hosts[2].write_time = Duration::from_millis(300);
        cluster.distant.push((1, Duration::from_millis(700)));
        cluster.run(20_000 + 6_000 * write_secs);
        assert!(cluster.leader().is_some(), "run {run}");
    }
}

/// Host 2 cannot tell from gossip that host 3 is out of its reach, because host 1 reaches both.
#[test]
fn distant_new_leader_does_not_wait_for_a_voter_that_it_cannot_reach() {
    for (run, one_way_ms) in [(0, 445), (1, 480), (2, 520), (3, 520), (4, 480), (5, 520)] {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(1_000), 2);
        cluster.run(8_000);
        cluster.hosts[2].write_time = Duration::from_millis(300);
        cluster.distant.push((2, Duration::from_millis(one_way_ms)));
        // In the last runs, host 2 still receives the datagrams of host 3.
        if run < 4 { &mut cluster.walls } else { &mut cluster.broken_ways }.push([2, 3]);
        cluster.run(3_000);
        cluster.transfer_to(1);
        cluster.run(15_000);
        assert!(cluster.leader().is_some_and(|at| at != 1), "run {run}");
    }
}

/// Host 3 still writes when its link to the new leader breaks.
#[test]
fn distant_new_leader_stops_waiting_for_a_voter_that_has_answered_once() {
    let delays = (1_100..2_400).step_by(200);
    for (write_secs, after_ms) in delays.flat_map(|ms| [(1, ms), (2, ms)]) {
        let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
        cluster.run(8_000);
        cluster.hosts[2].write_time = Duration::from_secs(write_secs);
        cluster.distant.push((2, Duration::from_millis(520)));
        cluster.run(3_000);
        cluster.transfer_to(1);
        cluster.run_until("host 2 is elected", |cluster| {
            cluster.hosts[1].node.council().role() == Role::Leader
        });
        cluster.run(after_ms);
        cluster.walls.push([2, 3]);
        cluster.run(25_000);
        assert!(cluster.leader().is_some(), "{write_secs} s, {after_ms} ms");
    }
}

/// The members that stay are too distant to vote together with the present voters.
#[test]
fn voters_that_leave_hand_their_votes_to_a_distant_member_in_time() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(6_000);
    for host in 4..=6 {
        cluster.distant.push((host, Duration::from_millis(200)));
        cluster.start(host, None);
    }
    cluster.run(5_000);
    cluster.hosts[..3].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run_and_exit(25_000);
    assert_eq!((cluster.hosts.len(), cluster.leader().is_some()), (3, true));
}
