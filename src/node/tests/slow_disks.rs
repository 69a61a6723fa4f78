//! Disks that work, but take seconds or minutes for a write: see "Slow disks" in `docs/council.md`.

use super::*;

/// All are longer than the time `S` for a step.
const WRITE_TIMES: [Duration; 3] =
    [Duration::from_secs(11), Duration::from_secs(25), Duration::from_secs(110)];

/// Five nodes, of which the hosts 1 to 3 vote.
fn five_nodes() -> Cluster {
    Cluster::of_five_with(Constants::of_lease(1_000))
}

#[test]
fn lost_leader_has_a_successor_although_needed_disks_are_very_slow() {
    for write_time in WRITE_TIMES {
        for slow in [1..2, 0..5] {
            let mut cluster = five_nodes();
            cluster.hosts[slow.clone()].iter_mut().for_each(|host| host.write_time = write_time);
            cluster.remove(0);
            cluster.run(write_time.times(8).as_millis());
            assert!(cluster.leader().is_some(), "{write_time:?}, {slow:?}");
        }
    }
}

#[test]
fn only_voter_leads_after_a_restart_on_a_very_slow_disk() {
    for write_time in WRITE_TIMES {
        let mut cluster = Cluster::founded(1);
        cluster.run(10_000);
        let disk = cluster.remove(0).disk;
        let voter = cluster.start(1, disk.as_ref());
        cluster.hosts[voter].write_time = write_time;
        cluster.run(write_time.times(4).as_millis());
        assert_eq!(cluster.leader(), Some(voter), "{write_time:?}");
    }
}

#[test]
fn lost_voter_is_replaced_although_another_one_has_a_very_slow_disk() {
    for write_time in WRITE_TIMES {
        let mut cluster = five_nodes();
        cluster.hosts[1].write_time = write_time;
        cluster.remove(2);
        cluster.run(20_000 + write_time.times(4).as_millis());
        assert!(!cluster.voters(0).contains(&3), "{write_time:?}");
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// The new leader reaches one voter only, and its own disk fails after the election. The other two voters can do
/// without it, but not while one of them hears its heartbeats.
#[test]
fn new_leader_with_a_failed_disk_steps_down_although_a_quorum_answers() {
    let mut cluster = five_nodes();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(10));
    cluster.hosts[0].cut = true;
    let is_elected = |host: &Host| !host.cut && host.node.council().role() == Role::Leader;
    cluster.run_until("an election", |cluster| cluster.hosts.iter().any(is_elected));
    let elected = cluster.hosts.iter().position(is_elected).unwrap();
    (cluster.hosts[elected].disk_hangs, cluster.hosts[elected].write) = (true, None);
    cluster.walls.push([1, elected as u8 + 1]);
    cluster.hosts[0].cut = false;
    cluster.run(130_000);
    assert!(cluster.leader().is_some_and(|leader| leader != elected));
}

#[test]
fn lost_voter_is_replaced_although_all_disks_are_very_slow() {
    for write_time in &WRITE_TIMES[..2] {
        let mut cluster = five_nodes();
        cluster.hosts.iter_mut().for_each(|host| host.write_time = *write_time);
        cluster.remove(2);
        cluster.run(400_000);
        assert!(!cluster.voters(0).contains(&3), "{write_time:?}");
    }
}

/// The distant voter commits the first version, but only the slow one can give the leader a lease.
#[test]
fn new_leader_waits_for_a_slow_disk_if_the_other_voter_is_too_distant() {
    for write_time in [Duration::from_secs(5), WRITE_TIMES[0]] {
        let mut cluster = five_nodes();
        cluster.distant = [(1, Duration::from_millis(700))].to_vec();
        cluster.hosts[2].write_time = write_time;
        cluster.run(2_000);
        assert_eq!(cluster.leader(), None);
        cluster.run(write_time.times(6).as_millis());
        assert!(cluster.leader().is_some(), "{write_time:?}");
    }
}

/// The leader has the fastest disk, so it would win each election after its transfer.
#[test]
fn leader_that_is_not_to_vote_is_replaced_although_the_other_disks_are_slower() {
    for write_ms in [[700, 2_000], [2_000, 700], [1_000, 3_000], [3_000, 1_000]] {
        let mut cluster = five_nodes();
        for (host, ms) in cluster.hosts[1..].iter_mut().zip(write_ms) {
            host.write_time = Duration::from_millis(ms);
        }
        cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run(40_000);
        let leader = cluster.leader().expect("a leader");
        assert!(!cluster.voters(leader).contains(&1), "{write_ms:?}");
    }
}

/// The other disks are so slow that the leader is elected again after its transfer.
#[test]
fn leader_that_has_given_way_in_vain_does_not_try_again_at_once() {
    let mut cluster = five_nodes();
    for (host, seconds) in cluster.hosts[1..].iter_mut().zip([15, 20]) {
        host.write_time = Duration::from_secs(seconds);
    }
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(100_000);
    assert_eq!(cluster.leader(), Some(0));
    for _ in 0..100 {
        cluster.run(1_000);
        assert!(cluster.leader().is_some());
    }
}

#[test]
fn voters_with_very_slow_disks_are_replaced_before_they_leave() {
    for (others, leaving) in [(1, 0..1), (2, 1..3)] {
        let mut cluster = Cluster::founded(others);
        cluster.run(10_000);
        for host in &mut cluster.hosts[leaving] {
            host.write_time = WRITE_TIMES[0];
            host.node.leave(cluster.now);
        }
        cluster.run_and_exit(60_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{others}");
    }
}

/// Host 1 has just proposed to add the hosts 2 and 3 as voters.
fn growing_council(lease_ms: u32) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants::of_lease(lease_ms), 2);
    cluster.distant = [(1, Duration::from_millis(2))].to_vec();
    cluster.run_until_joint();
    cluster
}

impl Cluster {
    fn run_until_joint(&mut self) {
        self.run_until("a joint configuration", |cluster| {
            cluster.hosts[0].node.council().record().state.configuration.is_joint()
        });
    }
}

#[test]
fn leader_that_stops_during_a_slow_change_still_transfers_its_leadership() {
    let mut cluster = growing_council(60_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(6));
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run_until("it may stop", |cluster| cluster.hosts[0].node.may_stop());
    cluster.remove(0);
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

/// The disk of the first successor fails, and that of the leaving voter stalls for a little longer than a step.
#[test]
fn only_voter_that_leaves_tries_another_successor_after_its_own_disk_has_stalled() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 2);
    cluster.run(10_000);
    cluster.distant = [(1, Duration::from_millis(2))].to_vec();
    cluster.hosts[0].write_time = Duration::from_millis(5);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until_joint();
    let chosen = cluster.hosts[0].node.council().record().state.configuration.new_set()[0];
    let chosen = cluster.position(chosen.address.octets()[15]);
    cluster.hosts[chosen].disk_hangs = true;
    (cluster.hosts[0].disk_hangs, cluster.hosts[0].write) = (true, None);
    cluster.run(10_500);
    cluster.hosts[0].disk_hangs = false;
    cluster.run_and_exit(60_000);
    assert!(cluster.hosts.len() == 2 && cluster.leader().is_some());
}

/// The disks of two new voters fail just when they have to store the joint configuration.
#[test]
fn only_voter_takes_its_change_back_before_it_stops_and_soon_enough_for_a_crash() {
    for (is_stopped, lease_ms) in [(true, 2_000), (true, 10_000), (false, 2_000)] {
        let mut cluster = growing_council(lease_ms);
        cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
        if is_stopped {
            let stopped_at = cluster.now;
            cluster.hosts[0].node.stop(cluster.now);
            while !cluster.hosts[0].node.may_stop() {
                cluster.run(10);
                assert!(cluster.now.since(stopped_at) < Duration::from_secs(180));
            }
        } else {
            cluster.run(11_000);
        }
        let disk = cluster.remove(0).disk;
        let voter = cluster.start(1, disk.as_ref());
        cluster.run(20_000);
        assert_eq!(cluster.leader(), Some(voter), "{is_stopped}, {lease_ms} ms");
    }
}

/// The third voter was away, and lacks the release. So only the former leader can be elected.
#[test]
fn leader_that_has_given_way_leads_again_soon_if_its_successor_is_lost() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(10_000);
    cluster.distant = [(1, Duration::from_millis(2))].to_vec();
    cluster.hosts[2].cut = true;
    cluster.run(1_000);
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run_until("a transfer", |cluster| cluster.leader().is_none());
    cluster.remove(1);
    cluster.hosts[1].cut = false;
    let ms = cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert!(ms < 4_000, "{ms} ms");
}

/// One voter leaves, and no member can replace it. So only one of the other two can keep its vote.
#[test]
fn leader_that_stops_does_not_make_itself_the_only_voter() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(8_000);
    let spare = cluster.start(4, None);
    cluster.hosts[spare].disk_hangs = true;
    cluster.run(3_000);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run(500);
    cluster.hosts[0].node.stop(cluster.now);
    while !cluster.hosts[0].node.may_stop() {
        cluster.run_and_exit(100);
    }
    cluster.remove(0);
    cluster.run_and_exit(10_000);
    assert_eq!(cluster.leader(), Some(cluster.position(3)));
}

/// Host 2 is elected, and does not reach host 3. So it can commit its first version only with its own disk.
#[test]
fn new_leader_whose_disk_hangs_does_not_keep_the_other_voters_from_leading() {
    for run in 0..4 {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(1_000), 2);
        cluster.run(6_000);
        cluster.walls.push([2, 3]);
        cluster.hosts[1].write_time = Duration::from_millis(5);
        cluster.transfer_to(1);
        cluster.run_until("host 2 is elected", |cluster| {
            cluster.hosts[1].node.council().role() == Role::Leader
        });
        (cluster.hosts[1].disk_hangs, cluster.hosts[1].write) = (true, None);
        let ms = cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        assert!((10_000..13_000).contains(&ms), "run {run}: {ms} ms");
    }
}

#[test]
fn doubt_about_a_leader_without_a_commit_is_needed() {
    let test = new_leader_whose_disk_hangs_does_not_keep_the_other_voters_from_leading;
    assert_needed(Rule::DoubtLeader, test);
}

/// The candidate asks for pre-votes again, because it has missed the votes. Another term would cost another write.
#[test]
fn voter_with_a_slow_disk_repeats_a_vote_that_was_lost() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(6_000);
    cluster.remove(0);
    cluster.hosts[1].write_time = Duration::from_secs(2);
    let candidate = cluster.hosts[0].node.council().me().id;
    cluster.run_until("host 3 is about to send its vote to host 2", |cluster| {
        let host = &cluster.hosts[1];
        let ends_soon = |(end, _, record): &(Instant, u64, Record)| {
            record.voted_for == candidate && end.since(cluster.now) < Duration::from_millis(5)
        };
        host.write.as_ref().is_some_and(ends_soon)
    });
    let term = cluster.hosts[0].node.council().record().term;
    cluster.deaf.push(2);
    cluster.run(200);
    cluster.deaf.clear();
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert_eq!(cluster.hosts[0].node.council().record().term, term);
}

#[test]
fn leader_keeps_its_lease_while_slow_disks_store_a_longer_promise() {
    let mut cluster = five_nodes();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    let longer = Constants { promise_ms: 7_500, ..Constants::of_lease(1_000) };
    cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Change(longer)).unwrap();
    for _ in 0..1_000 {
        cluster.run(10);
        assert_eq!(cluster.leader(), Some(0));
    }
    for host in &cluster.hosts[..3] {
        assert_eq!(host.disk.as_ref().unwrap().state.constants.promise_ms, 7_500);
    }
}

/// The new lease has longer intervals than the old one lasts.
#[test]
fn leader_keeps_its_lease_while_slow_disks_store_a_much_longer_one() {
    let mut cluster = five_nodes();
    let longer = Constants::of_lease(60_000);
    let promise = Constants { promise_ms: longer.promise_ms, ..Constants::of_lease(1_000) };
    cluster.ask(0, LeaderRequest::Change(promise));
    cluster.run(70_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    cluster.hosts[0].node.ask(cluster.now, LeaderRequest::Change(longer)).unwrap();
    for _ in 0..500 {
        cluster.run(10);
        assert_eq!(cluster.leader(), Some(0));
    }
    assert_eq!(cluster.hosts[0].disk.as_ref().unwrap().state.constants, longer);
}

#[test]
fn voters_that_leave_wait_as_long_as_slow_disks_make_progress() {
    for write_secs in [4, 7, 9] {
        let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 5);
        cluster.run(10_000);
        let voters = cluster.voters(0);
        for host in &mut cluster.hosts {
            host.write_time = Duration::from_secs(write_secs);
            if voters.contains(&host.number()) {
                host.node.leave(cluster.now);
            }
        }
        cluster.run_and_exit(240_000);
        assert_eq!(cluster.hosts.len(), 3);
        assert!(cluster.leader().is_some(), "{write_secs} s");
    }
}

/// Host 3 commits the first version, but its round trip is longer than a lease and the longest promise together.
#[test]
fn leader_waits_for_a_slow_disk_although_a_very_distant_voter_has_answered() {
    for run in 0..4 {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(1_000), 2);
        cluster.run(10_000 + 37 * run);
        cluster.distant = [(3, Duration::from_millis(1_300))].to_vec();
        let disk = cluster.remove(0).disk;
        cluster.start(1, disk.as_ref());
        cluster.hosts[0].write_time = Duration::from_secs(9);
        cluster.run(30_000);
        assert!(cluster.leader().is_some(), "run {run}");
    }
}

/// Only host 1 stores the release of the second leader, so no other voter can be elected.
#[test]
fn voter_that_has_given_way_stops_waiting_after_a_second_transfer() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(15_000), 2);
    cluster.run(60_000);
    cluster.hosts[0].disk_hangs = true;
    while cluster.leader().is_none_or(|at| at == 0) {
        cluster.run(100);
    }
    cluster.hosts[0].disk_hangs = false;
    cluster.run(4_000);
    let leader = cluster.leader().unwrap();
    cluster.walls = [[2, 3]].to_vec();
    let to = cluster.hosts[3 - leader].node.council().me().id;
    cluster.hosts[leader].node.ask(cluster.now, LeaderRequest::Transfer { to }).unwrap();
    cluster.run(100);
    cluster.remove(leader);
    cluster.walls.clear();
    cluster.run(30_000);
    assert!(cluster.leader().is_some());
}
