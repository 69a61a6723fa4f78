//! The followers reach the leader, but not each other.

use super::*;

/// The first hosts vote, and host 1 leads.
fn fleet(voters: u8, hosts: u8) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, voters - 1);
    cluster.run(35_000);
    (voters + 1..=hosts).for_each(|host| _ = cluster.start(host, None));
    cluster.run(35_000);
    assert_eq!(cluster.voters(0), (1..=voters).collect::<List<_>>());
    cluster
}

/// These hosts reach only host 1.
fn isolate(cluster: &mut Cluster, hosts: &[u8]) {
    for &host in hosts {
        cluster.walls.extend((2..16).filter(|it| *it != host).map(|it| [host, it]));
    }
}

fn is_tolerant(cluster: &Cluster) -> bool {
    cluster.hosts[0].node.is_fault_tolerant(cluster.now)
}

#[track_caller]
fn assert_survives_leader(mut cluster: Cluster) {
    cluster.remove(0);
    cluster.run(10_000);
    assert!(cluster.leader().is_some(), "{:?}", cluster.voters(0));
}

/// The number of voters, the number of hosts, and the fault.
type Split = (u8, u8, fn(&mut Cluster));

const SPLITS: [Split; 7] = [
    (3, 4, |it| it.walls.push([2, 3])),
    (3, 4, |it| it.broken_ways.push([2, 3])),
    (3, 4, |it| isolate(it, &[2])),
    (3, 6, |it| isolate(it, &[3, 4, 6])),
    (3, 5, |it| isolate(it, &[2, 3])),
    (5, 6, |it| isolate(it, &[2, 5])),
    (7, 8, |it| isolate(it, &[2, 4, 6])),
];

#[test]
fn leader_replaces_followers_that_could_not_elect_its_successor() {
    for (voters, hosts, split) in SPLITS {
        let mut cluster = fleet(voters, hosts);
        let token = cluster.token(0);
        split(&mut cluster);
        cluster.run(45_000);
        assert!(is_tolerant(&cluster));
        assert_eq!(cluster.token(0), token);
        assert_survives_leader(cluster);
    }
}

#[test]
fn leader_that_stops_right_after_the_split_replaces_them_first() {
    for (voters, hosts, split) in SPLITS {
        let mut cluster = fleet(voters, hosts);
        split(&mut cluster);
        cluster.hosts[0].node.stop(cluster.now);
        assert!(cluster.run_until("the stop", |it| it.hosts[0].node.may_stop()) < 30_000);
        assert_survives_leader(cluster);
    }
}

#[test]
fn leader_that_leaves_hands_over_although_no_follower_can_win_an_election() {
    for voters in [3, 5, 7] {
        let mut cluster = fleet(voters, voters);
        isolate(&mut cluster, &[2, 3, 4, 5, 6, 7]);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run(30_000);
        assert_survives_leader(cluster);
    }
}

#[test]
fn mutant_that_ignores_the_links_is_found() {
    assert_needed(
        Rule::KeepFollowersLinked,
        leader_replaces_followers_that_could_not_elect_its_successor,
    );
    assert_needed(
        Rule::KeepFollowersLinked,
        leader_that_stops_right_after_the_split_replaces_them_first,
    );
}

#[test]
fn replacement_that_reaches_only_the_leader_is_replaced_again() {
    for isolated in [4, 5] {
        let mut cluster = fleet(3, 5);
        isolate(&mut cluster, &[isolated]);
        cluster.hosts[1].node.leave(cluster.now);
        cluster.run(15_000);
        assert_eq!(cluster.voters(0), [1, 3, 9 - isolated]);
    }
}

#[test]
fn voters_stay_and_are_not_fault_tolerant_if_no_member_is_better() {
    for hosts in [3, 6] {
        let mut cluster = fleet(3, hosts);
        let version = cluster.hosts[0].node.council().committed();
        isolate(&mut cluster, &[2, 3, 4, 5, 6]);
        cluster.run(25_000);
        assert!(!is_tolerant(&cluster));
        cluster.run(100_000);
        assert_eq!(cluster.hosts[0].node.council().committed(), version);
        cluster.walls.clear();
        cluster.run(3_000);
        assert!(is_tolerant(&cluster));
    }
}

#[test]
fn one_isolated_follower_of_four_gives_its_vote_to_an_equal_member() {
    let mut cluster = fleet(5, 6);
    isolate(&mut cluster, &[3]);
    cluster.run(40_000);
    assert_eq!(cluster.voters(0), [1, 2, 4, 5, 6]);
}

#[test]
fn leader_transfers_to_a_follower_that_reaches_the_others() {
    for isolated in 2..=5 {
        let mut cluster = fleet(5, 5);
        isolate(&mut cluster, &[isolated]);
        cluster.run(20_000);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run(200);
        assert!(cluster.leader().is_some_and(|at| at != 0));
    }
}

/// A helper sends its nack before a distant target can answer.
#[test]
fn distant_followers_are_not_split() {
    let mut cluster = fleet(3, 4);
    cluster.distant = (1..=4).map(|host| (host, Duration::from_millis(50))).collect();
    for _ in 0..180 {
        cluster.run(1_000);
        assert!(is_tolerant(&cluster));
    }
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

#[test]
fn follower_that_is_away_for_seconds_keeps_its_vote() {
    let mut cluster = fleet(3, 4);
    for at in [1, 2].repeat(5) {
        for (is_cut, ms) in [(true, 8_000), (false, 3_000)] {
            cluster.hosts[at].cut = is_cut;
            cluster.run(ms);
            assert_eq!(cluster.voters(0), [1, 2, 3]);
        }
    }
}

#[test]
fn split_does_not_cost_the_majority_with_disks() {
    let mut cluster = fleet(3, 3);
    cluster.diskless = [4, 5].into();
    (4..=5).for_each(|host| _ = cluster.start(host, None));
    isolate(&mut cluster, &[2, 3]);
    for _ in 0..6 {
        cluster.run(15_000);
        assert!(cluster.voters(0)[1] <= 3);
    }
}

#[test]
fn leader_that_stops_does_not_wait_for_one_failed_disk_after_another() {
    for healthy in 3..7 {
        let mut cluster = fleet(3, 7);
        (3..7).for_each(|at| cluster.hosts[at].disk_hangs = at != healthy);
        cluster.walls.push([2, 3]);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run(15_000);
        assert_survives_leader(cluster);
    }
}

#[test]
fn changes_come_to_an_end_if_no_group_of_members_is_large_enough() {
    let mut cluster = fleet(7, 10);
    let group = |host: u8| (host - 1).max(2) / 2;
    let pairs = (2..=10).flat_map(|a| (2..a).map(move |b| [a, b]));
    cluster.walls = pairs.filter(|[a, b]| group(*a) != group(*b)).collect();
    cluster.run(150_000);
    let version = cluster.hosts[0].node.council().committed();
    cluster.run(100_000);
    assert_eq!(cluster.hosts[0].node.council().committed(), version);
}

#[test]
fn leader_that_finds_no_better_follower_stops_before_it_is_killed() {
    let mut cluster = fleet(3, 4);
    isolate(&mut cluster, &[2, 3]);
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run(25_000);
    assert!(cluster.hosts[0].node.may_stop());
}
