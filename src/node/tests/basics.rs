//! Tests of the ordinary course: nodes start, found a council, get their votes and elect a leader.

use super::*;

#[test]
fn clock_returns_the_latest_reading_until_the_node_starts_again() {
    let mut node = Node::<16>::EMPTY;
    let config = Config::new("a", Address::v4([10, 0, 0, 1], 6434));
    let start = Instant::from_micros(1);
    let window = |earliest_ns| TimeWindow::new(earliest_ns, earliest_ns + 1);
    for is_second_init in [false, true] {
        node.init(&config, [1; 32], 1, start).expect("the configuration is valid");
        assert_eq!(node.clock(), None);
        let due = node.poll_timeout();
        for micros in 2..4 {
            let now = Instant::from_micros(micros);
            node.handle_clock(now, window(micros as i64));
            assert_eq!(node.clock(), Some(now).zip(window(micros as i64)));
        }
        if !is_second_init {
            node.handle_clock(start, None);
            assert_eq!(node.clock(), None);
            // The next `init` has to forget this reading.
            node.handle_clock(start, window(1));
        }
        assert_eq!(node.poll_timeout(), due);
    }
}

#[test]
fn member_states_begin_with_the_node_itself_and_agree_with_members() {
    let mut cluster = Cluster::founded(3);
    cluster.run(5_000);
    cluster.remove(3);
    cluster.run(20_000);
    let node = &cluster.hosts[1].node;
    let states: List<_> = node.member_states().collect();
    let members = node.members(0).map(|(_, it)| (it.address, it.state, it.incarnation));
    assert_eq!(states, members.collect::<List<_>>());
    assert_eq!((states.len(), states[0].0), (4, address(2)));
    assert_eq!(states.iter().filter(|(_, state, _)| !state.is_live()).count(), 1);
}

#[test]
fn single_node_leads_at_once() {
    let mut cluster = Cluster::founded(0);
    cluster.run(100);
    assert_eq!(cluster.leader(), Some(0));
    let term = cluster.hosts[0].node.leader(cluster.now, None).term;
    let leader = Event::Leader { address: Some(address(1)), term };
    assert!(cluster.hosts[0].events.contains(&leader));
    assert_eq!(cluster.voters(0), [1]);
}

/// The founder may have the address of a failed member of an existing cluster. Within 5 s, that cluster sends a hello
/// to this address, and the founder joins the cluster instead of founding a council.
#[test]
fn founder_without_seeds_waits_5_seconds() {
    let mut cluster = Cluster::new();
    let founder = cluster.start(1, None);
    let now = cluster.now;
    cluster.hosts[founder].node.found(now, Constants::DEFAULT).unwrap();
    cluster.run(4_900);
    assert_eq!(cluster.leader(), None);
    cluster.run(200);
    assert_eq!(cluster.leader(), Some(founder));
}

#[test]
fn all_members_know_the_three_voters_and_the_leader() {
    let mut cluster = Cluster::founded(4);
    cluster.run_until("three voters", |cluster| cluster.voters(0).len() == 3);
    cluster.run(1_000);
    assert_eq!(cluster.leader(), Some(0));
    for at in 1..5 {
        let Leadership { leader, valid, .. } = cluster.hosts[at].node.leader(cluster.now, None);
        assert_eq!((leader, valid), (Some(address(1)), Validity::Unknown));
        assert_eq!(cluster.voters(at), cluster.voters(0));
        assert!(cluster.hosts[at].events.contains(&Event::Voters));
    }
}

#[test]
fn leader_tries_other_members_if_the_first_ones_cannot_vote() {
    let mut cluster = Cluster::founded(0);
    // Hosts 2 and 3 lack the clock that they need to vote. The leader tries them first, because they are the oldest
    // members.
    cluster.need_clocks = [2, 3].to_vec();
    for host in 2..=5 {
        cluster.start(host, None);
        cluster.run(100);
    }
    cluster.run(30_000);
    assert_eq!(cluster.voters(0), [1, 4, 5]);
}

#[test]
fn leader_tries_other_members_even_if_many_cannot_vote() {
    let mut cluster = Cluster::founded(0);
    // Hosts 2 to 10 lack the clock that they need to vote. The leader tries them first, because they are the oldest
    // members.
    cluster.need_clocks = (2..=10).collect();
    for host in 2..=12 {
        cluster.start(host, None);
        cluster.run(100);
    }
    cluster.run(90_000);
    assert_eq!(cluster.voters(0), [1, 11, 12]);
}

#[test]
fn lost_leader_has_a_successor_within_3200_ms() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    cluster.hosts[0].cut = true;
    let ms = cluster.run_until("another leader", |cluster| cluster.leader().is_some());
    assert!((1_500..=3_200).contains(&ms), "{ms} ms");
    // The member without a vote replaces the lost voter.
    cluster.run(35_000);
    let leader = cluster.leader().unwrap();
    assert_eq!(cluster.voters(leader), [2, 3, 4]);
    assert_eq!(cluster.hosts[0].node.leader(cluster.now, None).leader, None);
}

#[test]
fn listed_founders_found_one_council_together() {
    let mut cluster = Cluster::new();
    let list = [1, 2, 3].map(address);
    for host in 1..=4 {
        let at = cluster.start(host, None);
        let now = cluster.now;
        let found = cluster.hosts[at].node.found_with(now, &list, Constants::DEFAULT);
        let expected = if host < 4 { Ok(()) } else { Err(FoundError::NotListed) };
        assert_eq!(found, expected);
        // The founders wait until all three of them are live.
        if host < 3 {
            cluster.run(5_000);
            assert_eq!(cluster.leader(), None);
        }
    }
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.run(1_000);
    let cluster_id = |host: &Host| host.node.announcement().cluster;
    assert!(cluster_id(&cluster.hosts[0]) != 0);
    assert!(cluster.hosts.iter().all(|host| cluster_id(host) == cluster_id(&cluster.hosts[0])));
    assert_eq!(cluster.voters(3), [1, 2, 3]);
}

#[test]
fn founders_with_different_lists_elect_no_leader_and_report_why() {
    let mut cluster = Cluster::new();
    for (host, third) in [(1, 3), (2, 4), (3, 3), (4, 4)] {
        let at = cluster.start(host, None);
        let list = [address(1), address(2), address(third)];
        cluster.hosts[at].node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), None);
    let has_reported =
        |host: &Host| host.events.iter().any(|e| matches!(e, Event::OtherFounders { .. }));
    assert!(cluster.hosts.iter().any(has_reported));
}
