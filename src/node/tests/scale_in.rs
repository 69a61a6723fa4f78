//! A fleet shrinks while its leader grants client leases. The oldest nodes leave first, so each successor leaves while
//! it waits for these leases, and the voters that it adds have heard no leader.

use super::*;

/// With this promise, a node that has known no leader waits for a minute.
const LONG_PROMISE: Constants = Constants { promise_ms: 60_000, ..Constants::of_lease(2_000) };

fn fleet(constants: Constants, nodes: u8) -> Cluster {
    let mut cluster = Cluster::founded_with(constants, 0);
    for host in 2..=nodes {
        cluster.run(300);
        cluster.start(host, None);
    }
    cluster.run(110_000);
    cluster.distant = (1..=nodes).map(|host| (host, Duration::from_micros(500))).collect();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(5));
    cluster
}

/// The first node grants this client lease right after its next heartbeat.
fn grant_client_lease(cluster: &mut Cluster, for_ms: u32) {
    while cluster.hosts[0].node.grant_client_lease(cluster.now, None, for_ms).is_none() {
        cluster.run(1);
    }
}

/// All but `kept` of the nodes leave, `gap_ms` apart. Returns the longest time without a leader, in milliseconds.
fn longest_outage_ms(cluster: &mut Cluster, kept: u8, gap_ms: u64) -> u64 {
    let nodes = cluster.hosts.len() as u8;
    let constants = cluster.hosts[0].node.council().record().state.constants;
    let (mut longest_ms, mut led_at_ms) = (0, 0);
    for ms in (0..20_000).step_by(10) {
        for host in &mut cluster.hosts {
            if host.number() <= nodes - kept && ms == 1_000 + u64::from(host.number()) * gap_ms {
                host.node.leave(cluster.now);
            }
            if ms % 50 == 0 {
                let _ = host.node.grant_client_lease(cluster.now, None, constants.lease_ms * 5 / 8);
            }
        }
        cluster.run(10);
        cluster.hosts.retain(|host| !host.node.has_left());
        if cluster.leader().is_some() {
            led_at_ms = ms;
        }
        longest_ms = longest_ms.max(ms - led_at_ms);
    }
    assert_eq!(cluster.hosts.len(), kept.into());
    longest_ms
}

#[test]
fn shrinking_fleet_waits_only_for_client_leases() {
    let with_one_voter = Constants { voters: 1, ..LONG_PROMISE };
    for constants in
        [Constants::UNCHOSEN, LONG_PROMISE, with_one_voter, Constants::of_lease(10_000)]
    {
        for (nodes, kept) in [(15, 2), (4, 1)] {
            for gap_ms in [50, 200, 300, 500] {
                let outage_ms = longest_outage_ms(&mut fleet(constants, nodes), kept, gap_ms);
                assert!(
                    outage_ms < constants.lease_ms.into(),
                    "{outage_ms} ms with {constants:?}, {nodes} nodes, {gap_ms} ms apart"
                );
            }
        }
    }
}

/// With a long lease, the election after a kill takes so long that the voters open an inquiry.
#[test]
fn fleet_that_shrinks_after_a_kill_does_not_wait_for_the_longest_promise() {
    let constants = Constants { promise_ms: 60_000, ..Constants::of_lease(10_000) };
    for gap_ms in [100, 300, 1_000] {
        let mut cluster = fleet(constants, 5);
        let voters = cluster.voters(0);
        cluster.remove(0);
        for &number in voters.iter().filter(|number| **number != 1) {
            cluster.run(gap_ms);
            let at = cluster.position(number);
            cluster.hosts[at].node.leave(cluster.now);
        }
        cluster.run(20_000);
        assert_eq!(cluster.hosts.iter().filter(|host| host.node.has_left()).count(), 2);
        assert!(cluster.leader().is_some(), "{gap_ms} ms apart");
    }
}

#[test]
fn telling_of_the_last_leader_is_needed() {
    assert_needed(Rule::TellOfLastLeader, shrinking_fleet_waits_only_for_client_leases);
}

/// The news keeps its age. Otherwise a council could miss a forced recovery while its elected nodes wait.
#[test]
fn new_voter_learns_when_the_last_leader_has_led() {
    let mut cluster = fleet(LONG_PROMISE, 4);
    let member = cluster.position((1..=4).find(|it| !cluster.voters(0).contains(it)).unwrap());
    grant_client_lease(&mut cluster, 1_900);
    let left_at = cluster.now;
    cluster.hosts[0].node.leave(left_at);
    cluster.run(1_500);
    assert_eq!(cluster.leader(), None);
    let council = cluster.hosts[member].node.council();
    assert!(council.has_vote());
    assert!(council.has_had_leader_since(left_at - Duration::from_secs(1)));
    assert!(!council.has_had_leader_since(left_at + Duration::from_millis(100)));
}

#[test]
fn recovered_node_does_not_tell_of_the_leader_of_the_lost_council() {
    let mut cluster = fleet(LONG_PROMISE, 6);
    let before = cluster.now - Duration::from_secs(10);
    let voters = cluster.voters(0);
    for &number in &voters[..2] {
        cluster.remove(cluster.position(number));
    }
    cluster.run(20_000);
    let survivor = cluster.position(voters[2]);
    cluster.hosts[survivor].node.recover(cluster.now).unwrap();
    cluster.run_until("three voters", |cluster| cluster.voters(survivor).len() == 3);
    cluster.run(2_000);
    assert_eq!(cluster.leader(), None);
    for host in cluster.hosts.iter().filter(|host| host.number() != voters[2]) {
        assert!(!host.node.council().has_had_leader_since(before), "{}", host.number());
    }
}

#[test]
fn node_that_has_just_started_learns_of_the_last_leader() {
    let mut cluster = fleet(LONG_PROMISE, 2);
    grant_client_lease(&mut cluster, 1_900);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until("the second node is elected", |cluster| cluster.hosts[1].is_elected());
    cluster.remove(0);
    let new = cluster.start(3, None);
    cluster.run(100);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(new));
}

/// The council may have been recovered while the news travelled, so the voters need an inquiry.
#[test]
fn delayed_news_of_the_last_leader_hides_no_absence() {
    let mut cluster = fleet(Constants::UNCHOSEN, 3);
    grant_client_lease(&mut cluster, 900);
    cluster.transfer_at_once(cluster.hosts[1].node.council().me().id);
    cluster.run(100);
    assert!(cluster.hosts[1].is_elected());
    cluster.distant = [(2, Duration::from_secs(20))].into();
    cluster.run(300);
    cluster.remove(1);
    cluster.walls.push([1, 3]);
    cluster.run(20_000);
    assert!(cluster.hosts.iter().all(|it| !it.node.council().has_had_leader_lately(cluster.now)));
    cluster.walls.clear();
    cluster.run_until("an inquiry", |cluster| cluster.hosts[0].node.inquires_since().is_some());
}

/// The council is unchecked afterwards, which the leader tells in the same section as the last leader.
#[test]
fn fleet_that_has_lost_its_power_once_waits_only_for_client_leases() {
    for gap_ms in [50, 200, 300, 500] {
        let mut cluster = fleet(LONG_PROMISE, 15);
        for host in core::mem::take(&mut cluster.hosts) {
            let at = cluster.start(host.number(), host.disk.as_ref());
            cluster.hosts[at].write_time = host.write_time;
        }
        cluster.run(130_000);
        let outage_ms = longest_outage_ms(&mut cluster, 2, gap_ms);
        assert!(outage_ms < 2_000, "{outage_ms} ms, {gap_ms} ms apart");
        let leader = cluster.leader().unwrap();
        assert!(cluster.hosts[leader].node.council().unchecked_news().is_some());
    }
}
