//! Clients that ask all the time do not keep a leader from its own work.

use super::own_elections::find_removal;
use super::*;
use crate::council::{SentRequest, Work};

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
    let work = Work::begin(&mut protocols.council, &clocks, &SentRequest { kind, expected: None });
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

#[test]
fn leader_replaces_a_failed_voter_beside_a_loop_of_changes() {
    let mut cluster = with_slow_disks(Cluster::founded(2));
    cluster.start(4, None);
    cluster.remove(2);
    for _ in 0..30_000 {
        request(&mut cluster, 0, CHANGE);
        cluster.run(1);
    }
    assert_eq!(cluster.voters(0), [1, 2, 4]);
}

#[test]
fn leader_takes_32_changes_at_once_and_then_one_in_2_s() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    for (ms, expected) in [(1_000, 32), (20_000, 10)] {
        let changes = (0..ms / 10).filter(|_| {
            cluster.run(10);
            request(&mut cluster, 0, CHANGE)
        });
        assert_eq!(changes.count(), expected);
    }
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
