//! Frequent elections, and clients that ask all the time, do not keep a leader from its own work.

use super::own_elections::find_removal;
use super::*;
use crate::council::{NOBODY, SentRequest, Work};

/// Makes a request from the present constants.
type Client = fn(Constants) -> LeaderRequest;

const CONFIRM: Client = |_| LeaderRequest::Confirm { for_ms: 100 };
const CHANGE: Client =
    |from| LeaderRequest::Change(Constants { drift_ppm: from.drift_ppm + 1, ..from });

/// Hands a request to the leader. Returns whether it has proposed a change.
fn request(cluster: &mut Cluster, leader: usize, client: Client) -> bool {
    let protocols = &mut cluster.hosts[leader].node.protocols;
    let kind = client(protocols.council.record().state.constants);
    let clocks = protocols.clocks(cluster.now);
    let work = Work::begin(&mut protocols.council, &clocks, &SentRequest { kind, read: None });
    matches!(work, Work::Committing { .. })
}

fn with_slow_disks(mut cluster: Cluster) -> Cluster {
    cluster.run(10_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(300));
    cluster
}

#[test]
fn requests_do_not_postpone_the_rise_after_a_removal() {
    for client in [CONFIRM, CHANGE] {
        for pause_ms in [7, 110, 200] {
            let cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
            let mut cluster = with_slow_disks(cluster);
            let (leader, lost) = (cluster.leader().unwrap(), cluster.term_of_the_clock());
            find_removal(&mut cluster, leader);
            for _ in 0..3_000 / pause_ms {
                request(&mut cluster, leader, client);
                cluster.run(pause_ms);
            }
            assert!(cluster.hosts[leader].node.council().record().term >= lost, "{pause_ms} ms");
        }
    }
}

/// The leader, host 1, gets a request for a change each millisecond, until the condition holds.
fn change_until(cluster: &mut Cluster, write_ms: u64, holds: fn(&Cluster) -> bool) {
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(write_ms));
    for _ in 0..25_000 + 10 * write_ms {
        if holds(cluster) {
            return;
        }
        request(cluster, 0, CHANGE);
        cluster.run(1);
    }
    panic!("the changes never pause, with writes of {write_ms} ms");
}

#[test]
fn leader_replaces_a_failed_voter_beside_a_loop_of_changes() {
    for write_ms in [0, 300, 2_000, 3_500, 8_000] {
        let mut cluster = Cluster::founded(3);
        cluster.run(10_000);
        cluster.remove(2);
        change_until(&mut cluster, write_ms, |cluster| cluster.voters(0) == [1, 2, 4]);
    }
}

#[test]
fn loop_of_changes_keeps_a_failed_voter_without_the_rule() {
    let test = leader_replaces_a_failed_voter_beside_a_loop_of_changes;
    assert_needed(Rule::OwnWorkFirst, test);
}

#[test]
fn leader_passes_over_a_useless_learner_beside_a_loop_of_changes() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.need_clocks = [4].to_vec();
    for host in [4, 5] {
        cluster.start(host, None);
        cluster.run(1_000);
    }
    cluster.remove(2);
    change_until(&mut cluster, 2_000, |cluster| cluster.voters(0) == [1, 2, 5]);
}

#[test]
fn leader_without_work_of_its_own_takes_every_change() {
    for has_failed_voter in [false, true] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        // No member could replace this voter.
        cluster.hosts[2].cut = has_failed_voter;
        for _ in 0..2_000 {
            cluster.run(10);
            assert!(request(&mut cluster, 0, CHANGE));
        }
    }
}

#[test]
fn leader_that_tries_learners_in_vain_still_takes_changes() {
    let mut cluster = Cluster::founded(0);
    cluster.need_clocks = (2..=14).collect();
    (2..=14).for_each(|host| _ = cluster.start(host, None));
    cluster.run(5_000);
    let changes = (0..5_000).filter(|_| {
        cluster.run(10);
        request(&mut cluster, 0, CHANGE)
    });
    assert_eq!(changes.count(), 6, "two changes in each 20 s");
}

#[test]
fn only_voter_with_a_slow_disk_hands_over_beside_a_loop_of_changes() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(3));
    assert!(request(&mut cluster, 0, CHANGE));
    cluster.run(25);
    cluster.hosts[0].node.leave(cluster.now);
    for _ in 0..30_000 {
        request(&mut cluster, 0, CHANGE);
        cluster.run(1);
    }
    assert_eq!(cluster.leader(), Some(1));
}

/// Hosts 1 to 3 vote, and hosts 4 to 6 could. After the `fault`, host 6 asks for one transfer after another, until the
/// condition holds. Returns how many milliseconds that has taken.
fn transfer_until(
    write_ms: u64,
    pause_ms: u64,
    fault: fn(&mut Cluster),
    holds: fn(&[u8]) -> bool,
) -> u64 {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    (4..=6).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(write_ms));
    let start = cluster.now;
    fault(&mut cluster);
    let (mut pending, mut next_at) = (None, start);
    while !holds(&cluster.voters(5)) {
        let (now, client) = (cluster.now, &mut cluster.hosts[5].node);
        assert!(now.since(start) < Duration::from_secs(90), "{write_ms} ms, {pause_ms} ms");
        if pending.take_if(|it| !matches!(client.reply(now, *it), Reply::Pending(_))).is_some() {
            next_at = now + Duration::from_millis(pause_ms);
        }
        if pending.is_none() && now >= next_at {
            pending = client.ask(now, LeaderRequest::Transfer { to: NOBODY });
        }
        cluster.run(10);
    }
    cluster.now.since(start).as_millis()
}

#[test]
fn voters_that_go_are_replaced_beside_a_loop_of_transfers() {
    let faults: [fn(&mut Cluster); 2] = [
        |cluster| cluster.hosts[1..3].iter_mut().for_each(|host| host.node.leave(cluster.now)),
        |cluster| cluster.hosts[1..3].iter_mut().for_each(|host| host.node.stop(cluster.now)),
    ];
    for (fault, write_ms) in faults.into_iter().flat_map(|it| [100, 500, 2_000].map(|ms| (it, ms)))
    {
        let has_quorum = |voters: &[u8]| !(voters.contains(&2) && voters.contains(&3));
        let ms = transfer_until(write_ms, 0, fault, has_quorum);
        assert!(ms < 30_000, "{ms} ms with writes of {write_ms} ms");
    }
}

#[test]
fn useless_voter_is_replaced_beside_a_loop_of_transfers() {
    let faults: [fn(&mut Cluster); 3] = [
        |cluster| cluster.hosts[2].cut = true,
        |cluster| cluster.hosts[2].disk_hangs = true,
        // Gossip shows this voter as alive.
        |cluster| cluster.walls = [[1, 3], [2, 3]].to_vec(),
    ];
    for fault in faults {
        for (write_ms, pause_ms) in [(5, 0), (5, 1_000), (5, 7_000), (2_000, 0)] {
            transfer_until(write_ms, pause_ms, fault, |voters| !voters.contains(&3));
        }
    }
}

#[test]
fn loop_of_transfers_keeps_the_voters_without_the_rules() {
    assert_needed(Rule::OwnWorkFirst, voters_that_go_are_replaced_beside_a_loop_of_transfers);
    assert_needed(Rule::AddUpSilence, useless_voter_is_replaced_beside_a_loop_of_transfers);
}

#[test]
fn failed_voter_is_replaced_although_no_leader_lasts_for_10_s() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.start(4, None);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
    cluster.remove(2);
    for _ in 0..4 {
        cluster.hosts[1].cut = true;
        cluster.run(2_500);
        cluster.hosts[1].cut = false;
        cluster.run(6_500);
    }
    assert_eq!(cluster.voters(0), [1, 2, 4]);
}

#[test]
fn failed_voter_stays_beside_frequent_elections_unless_its_silence_adds_up() {
    assert_needed(Rule::AddUpSilence, failed_voter_is_replaced_although_no_leader_lasts_for_10_s);
}
