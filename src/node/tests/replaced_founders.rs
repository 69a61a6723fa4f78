//! A new machine with an empty disk and without seeds takes the address of the founder, and is told to found a council.

use super::*;
use crate::lock::{LockEvent, Locks};

/// Hosts 2 to 4 vote. The new host 1 is the last one in the list.
fn with_replaced_founder(mut cluster: Cluster) -> Cluster {
    cluster.start_without_vote(1);
    cluster.found_at_once(0);
    (2..=4).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    cluster.remove(0);
    assert_eq!(cluster.voters(0), [2, 3, 4]);
    let members = core::mem::take(&mut cluster.hosts);
    cluster.start(1, None);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.hosts.splice(..0, members);
    cluster
}

/// Host 1 is cut off, and leads a second council.
fn with_lone_founder() -> Cluster {
    let mut cluster = with_replaced_founder(Cluster { now: IN_2027, ..Cluster::new() });
    cluster.hosts[3].cut = true;
    cluster.run(10_000);
    cluster
}

#[test]
fn founder_that_leads_alone_joins_the_cluster_when_its_network_works() {
    let mut cluster = with_lone_founder();
    let token = cluster.hosts[3].node.leader(cluster.now, None).own_token().unwrap();
    assert!(token > cluster.token(0));
    cluster.hosts[3].cut = false;
    cluster.run(5_000);
    assert!(cluster.token(cluster.leader().unwrap()) > token);
    cluster.run(60_000);
    cluster.assert_all_in_council_of(2);
}

#[test]
fn mutant_that_keeps_the_second_council_is_found() {
    assert_needed(
        Rule::MergeCouncils,
        founder_that_leads_alone_joins_the_cluster_when_its_network_works,
    );
}

#[test]
fn founder_does_not_disturb_a_slow_election() {
    for write_s in [7, 40] {
        let mut cluster = with_lone_founder();
        cluster.hosts[..3].iter_mut().for_each(|it| it.write_time = Duration::from_secs(write_s));
        cluster.hosts[3].cut = false;
        // The check of the disks, two votes and the first version take one write each.
        cluster.run(4 * write_s * 1_000 + 10_000);
        assert!(cluster.leader().is_some_and(|it| it != 3), "{write_s} s");
        cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::ZERO);
        cluster.run(100_000);
        cluster.assert_all_in_council_of(2);
    }
}

#[test]
fn leader_starts_no_election_for_the_founder_while_most_disks_hang() {
    let mut cluster = with_lone_founder();
    let leader = cluster.leader();
    (0..3).for_each(|at| cluster.hosts[at].disk_hangs = Some(at) != leader);
    cluster.hosts[3].cut = false;
    cluster.run(60_000);
    cluster.hosts[3].node.stop(cluster.now);
    cluster.run(6_000);
    assert!(cluster.remove(3).node.may_stop());
    assert_eq!(cluster.leader(), leader);
}

#[test]
fn mutant_that_risks_the_leadership_for_the_founder_is_found() {
    assert_needed(
        Rule::CheckDisksForRise,
        leader_starts_no_election_for_the_founder_while_most_disks_hang,
    );
}

#[test]
fn founder_loses_its_lock_when_it_changes_over() {
    let mut cluster = with_lone_founder();
    let mut locks = Locks::<4, 4>::EMPTY;
    locks.init(address(1), [1, 2, 3]);
    locks.acquire(cluster.now, "job", 1).unwrap();
    let mut step = |cluster: &mut Cluster| {
        cluster.run(50);
        cluster.deliver_datagrams();
        let mut node = cluster.hosts[3].node.with_locks(&mut locks);
        while node.poll_transmit(cluster.now, &mut [0; MTU_BYTES]).is_some() {}
        locks.poll_event().map(|(_, event)| event)
    };
    assert!((0..200).any(|_| matches!(step(&mut cluster), Some(LockEvent::Granted(_)))));
    cluster.hosts[3].cut = false;
    let joined = cluster.hosts[0].node.council().record().cluster;
    let at_change = (0..200).find_map(|_| {
        let event = step(&mut cluster);
        (cluster.hosts[3].node.council().record().cluster == joined).then_some(event)
    });
    assert_eq!(at_change, Some(Some(LockEvent::Lost)));
}

#[test]
fn mutant_that_keeps_the_lock_is_found() {
    assert_needed(Rule::LoseLocksOfFormerCouncil, founder_loses_its_lock_when_it_changes_over);
}

#[test]
fn founder_with_a_long_period_waits_until_it_is_probed() {
    for nodes_started in 0..12 {
        let mut cluster =
            with_replaced_founder(Cluster { nodes_started, period_ms: 5_000, ..Cluster::new() });
        for _ in 0..300 {
            cluster.run(100);
            assert!(!cluster.hosts[3].node.council().has_founded_alone());
        }
        cluster.assert_all_in_council_of(2);
    }
}

#[test]
fn mutant_that_ignores_the_period_is_found() {
    assert_needed(Rule::AwaitProbes, founder_with_a_long_period_waits_until_it_is_probed);
}

#[test]
fn founder_waits_for_a_member_whose_introduction_is_not_complete() {
    // At first, the members take the founder for the one before it, and send probes instead of hellos.
    for (lost_for_ms, founds) in [(3_000, false), (25_000, false), (35_000, true)] {
        let mut cluster = with_replaced_founder(Cluster::new());
        cluster.mute.push(1);
        cluster.run(lost_for_ms);
        assert_eq!(cluster.hosts[3].node.knows_council(), founds);
        assert_eq!(cluster.hosts[3].node.awaited_introduction(cluster.now).is_none(), founds);
    }
}

#[test]
fn founder_waits_for_the_other_members_if_the_first_one_falls_silent() {
    let mut cluster = with_replaced_founder(Cluster::new());
    cluster.mute.push(1);
    cluster.run(3_000);
    let first = cluster.hosts[3].node.awaited_introduction(cluster.now).unwrap();
    cluster.mute.push(first.octets()[15]);
    cluster.run(22_000);
    assert!(!cluster.hosts[3].node.knows_council());
}

#[test]
fn founder_beside_new_nodes_waits_for_5_s_if_a_seed_is_silent() {
    let mut cluster = Cluster::new();
    (1..=2).for_each(|host| _ = cluster.start(host, None));
    let founder = &mut cluster.hosts[0].node;
    [2, 9].into_iter().for_each(|seed| founder.join(cluster.now, address(seed)).unwrap());
    founder.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run_without_leader(5_000);
    cluster.run(3_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Host 1 is a founder with these seeds, and host 2 is a new node. Host 9 has neither seeds nor members.
fn founder_with_seeds(seeds: &[u8]) -> Cluster {
    let mut cluster = Cluster::new();
    cluster.start(9, None);
    let other = cluster.hosts.remove(0);
    (1..=2).for_each(|host| _ = cluster.start(host, None));
    cluster.hosts.push(other);
    let founder = &mut cluster.hosts[0].node;
    seeds.iter().for_each(|seed| founder.join(cluster.now, address(*seed)).unwrap());
    founder.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster
}

#[test]
fn founder_waits_for_a_seed_that_has_only_sent_a_challenge() {
    // A founder that knows half of its seeds waits only for the introduction.
    for (seeds, wait_ms) in [(&[9][..], 60_000), (&[9, 2], 10_000)] {
        let mut cluster = founder_with_seeds(seeds);
        cluster.distant.push((9, Duration::from_millis(20)));
        while !cluster.travelling.iter().any(|(_, from, ..)| *from == address(9)) {
            cluster.run(5);
        }
        cluster.deaf.push(9);
        cluster.run_without_leader(wait_ms);
        cluster.run(5_000);
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn waits_for_hellos_do_not_run_out_while_the_founder_has_no_network() {
    for (seeds, sends_hellos, wait_ms) in [(&[2][..], true, 30_000), (&[2, 9], false, 4_900)] {
        let mut cluster = founder_with_seeds(seeds);
        cluster.deaf.push(9);
        cluster.walls.push([1, 2]);
        let run = |cluster: &mut Cluster, ms| {
            for _ in 0..ms / 100 {
                assert!(!sends_hellos || cluster.hosts[2].node.contact(cluster.now, address(1)));
                cluster.run(100);
            }
        };
        run(&mut cluster, 40_000);
        cluster.walls.clear();
        assert!(cluster.hosts[1].node.contact(cluster.now, address(1)));
        run(&mut cluster, wait_ms);
        assert_eq!(cluster.leader(), None, "{seeds:?}");
        run(&mut cluster, 5_000);
        assert_eq!(cluster.leader(), Some(0), "{seeds:?}");
    }
}

#[test]
fn mutant_that_does_not_wait_for_hellos_is_found() {
    assert_needed(Rule::AwaitHellos, founder_waits_for_a_member_whose_introduction_is_not_complete);
    assert_needed(Rule::AwaitHellos, founder_beside_new_nodes_waits_for_5_s_if_a_seed_is_silent);
}
