//! Nodes without ids, nodes with the same id, and mistakes of drivers.

use super::*;
use crate::config::ConfigError;
use crate::limits::SHARED_IDS;
use crate::member::JoinError;

/// An id that several nodes share.
const COPIED: u64 = 7;

impl Cluster {
    fn has_reported_conflict(&self, at: usize, hosts: [u8; 2]) -> bool {
        let [a, b] = hosts.map(address);
        self.hosts[at].events.iter().any(|event| match event {
            Event::IdConflict { first, second } => {
                [*first, *second] == [a, b] || [*first, *second] == [b, a]
            }
            _ => false,
        })
    }

    fn id(&self, at: usize) -> u64 {
        self.hosts[at].node.id().unwrap().get()
    }
}

#[test]
fn node_without_an_id_draws_one() {
    let mut cluster = Cluster::new();
    cluster.id = Some(0);
    for host in 1..=4 {
        let at = cluster.start(host, None);
        assert!((0..at).all(|other| cluster.id(other) != cluster.id(at)));
    }
    // Two nodes are told to found a council. They compare the ids that they drew, and only the node with the lesser id
    // founds the council.
    for at in [0, 3] {
        cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT).unwrap();
    }
    cluster.run(20_000);
    let leader = cluster.leader().expect("one of the two leads");
    for host in &cluster.hosts {
        let leadership = host.node.leader(cluster.now, None);
        assert_eq!(leadership.leader, Some(cluster.hosts[leader].address));
    }
}

#[test]
fn node_without_an_id_takes_the_one_in_its_record() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let record = cluster.remove(0).disk.unwrap();
    let mut node = Box::new(Node::<16>::EMPTY);
    let config = Config { record: Some(&record), ..Config::new("n1", address(1)) };
    node.init(&config, [9; 32], 9, cluster.now).unwrap();
    assert_eq!(node.id().unwrap().get(), record.node);
    assert!(node.council().has_vote());
}

/// The three founders have the same id. A vote counts for every voter that has the sender's id. So if one of these
/// founders voted, its vote would count three times.
#[test]
fn listed_founders_with_the_same_id_never_lead_and_report_the_conflict() {
    let mut cluster = Cluster::new();
    let list = [1, 2, 3].map(address);
    cluster.id = Some(COPIED);
    for host in 1..=3 {
        let at = cluster.start(host, None);
        cluster.hosts[at].node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run_without_leader(10_000);
    for (number, host) in (1..).zip(&cluster.hosts[..3]) {
        let [own, _] = host.node.id_conflict().unwrap();
        assert_eq!(own, address(number));
    }
    cluster.hosts[0].cut = true;
    cluster.run_without_leader(20_000);
    cluster.hosts[0].cut = false;
    // Two of them restart with ids of their own.
    cluster.id = None;
    for host in [2, 3] {
        cluster.remove(1);
        let at = cluster.start(host, None);
        cluster.hosts[at].node.found_with(cluster.now, &list, Constants::DEFAULT).unwrap();
    }
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert!(cluster.hosts.iter().all(|host| host.node.id_conflict().is_none()));
}

#[test]
fn voter_does_not_vote_while_another_member_has_its_id() {
    let mut cluster = Cluster::founded(4);
    cluster.run(20_000);
    let voter = cluster.voters(0).into_iter().find(|host| *host != 1).unwrap();
    let id = cluster.id(usize::from(voter) - 1);
    cluster.id = Some(id);
    let copy = cluster.start(9, None);
    cluster.run(2_000);
    for at in [0, usize::from(voter) - 1, copy] {
        assert!(cluster.has_reported_conflict(at, [voter, 9]), "{at}");
    }
    for at in [usize::from(voter) - 1, copy] {
        assert!(cluster.hosts[at].node.council().shares_id());
    }
    // A member with another id replaces the voter.
    cluster.run(40_000);
    assert_eq!(cluster.leader(), Some(0));
    let voters = cluster.voters(0);
    assert!(voters.len() == 3 && !voters.contains(&voter) && !voters.contains(&9), "{voters:?}");
    cluster.remove(copy);
    cluster.run(20_000);
    assert!(!cluster.hosts[usize::from(voter) - 1].node.council().shares_id());
}

#[test]
fn all_members_report_each_of_two_id_conflicts() {
    let mut cluster = Cluster::founded(2);
    for (id, pair) in [(COPIED, [11, 12]), (COPIED + 1, [13, 14])] {
        cluster.id = Some(id);
        for host in pair {
            cluster.start(host, None);
        }
        cluster.run(1_000);
    }
    cluster.run(2_000);
    for at in 0..cluster.hosts.len() {
        for pair in [[11, 12], [13, 14]] {
            assert!(cluster.has_reported_conflict(at, pair), "{at}: {pair:?}");
        }
    }
    let is_conflict = |event: &&Event| matches!(event, Event::IdConflict { .. });
    cluster.run(50_000);
    let reported = cluster.hosts[0].events.iter().filter(is_conflict).count();
    assert_eq!(reported, 2, "each conflict once a minute");
    cluster.run(10_000);
    assert_eq!(cluster.hosts[0].events.iter().filter(is_conflict).count(), 4);
}

/// A node remembers only `SHARED_IDS` conflicts. It never forgets the conflict of its own id.
#[test]
fn nodes_with_a_shared_id_never_vote_however_many_conflicts_there_are() {
    let mut cluster = Cluster::founded(0);
    for pair in 0..=SHARED_IDS as u8 + 1 {
        cluster.id = Some(COPIED + u64::from(pair));
        for host in [10 + 2 * pair, 11 + 2 * pair] {
            cluster.start(host, None);
        }
        cluster.run(2_000);
        for host in &cluster.hosts[1..] {
            assert!(host.node.council().shares_id(), "{pair}: {:?}", host.address);
        }
    }
}

/// The machine of the only voter is off. A copy of this machine starts at another address, and leads there. Then the
/// original starts again, and the copy is stopped.
#[test]
fn only_voter_leads_again_after_its_copy_has_stopped() {
    let mut cluster = Cluster::founded(0);
    cluster.run(1_000);
    let other = cluster.start(2, None);
    cluster.hosts[other].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(10_000);
    let original = cluster.remove(0);
    cluster.run(20_000);
    let copy = cluster.start(7, original.disk.as_ref());
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(copy));
    let last = cluster.hosts[copy].node.leader(cluster.now, None).term;
    cluster.start(1, original.disk.as_ref());
    cluster.run(5_000);
    cluster.remove(copy);
    cluster.run(60_000);
    let back = cluster.position(1);
    assert_eq!(cluster.leader(), Some(back));
    let term = cluster.hosts[back].node.leader(cluster.now, None).term;
    assert!(term > last, "{term:?} after {last:?}");
}

/// The copy is a node at another address that starts with a copy of the leader's disk.
#[test]
fn leader_and_its_copy_never_lead_at_the_same_time() {
    for others in [0, 3] {
        let mut cluster = Cluster::founded(others);
        cluster.run(20_000);
        let disk = cluster.hosts[0].disk.clone();
        // Without a delay, each of the two would step down at the instant at which the other one is elected.
        cluster.distant = [(9, Duration::from_millis(30))].to_vec();
        let copy = cluster.start(9, disk.as_ref());
        for _ in 0..1_000 {
            // `leader` panics if there are two leaders.
            let _ = cluster.leader();
            cluster.run(20);
        }
        assert!(
            cluster.has_reported_conflict(0, [1, 9]) && cluster.has_reported_conflict(copy, [1, 9])
        );
        cluster.remove(copy);
        cluster.run_until("a leader without the copy", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn leader_and_its_copy_both_lead_if_nodes_with_a_shared_id_vote() {
    assert_needed(Rule::SharedIdAbstains, leader_and_its_copy_never_lead_at_the_same_time);
}

impl Cluster {
    /// The first host has the only vote, the second one has none, and the third one is a copy of the first one.
    fn with_copy_of_only_voter() -> Self {
        let mut cluster = Self::founded(1);
        cluster.run(40_000);
        let disk = cluster.hosts[0].disk.clone();
        cluster.start(9, disk.as_ref());
        cluster.run(5_000);
        cluster
    }
}

/// The original votes again as soon as it hears that the copy leaves.
#[test]
fn copy_does_not_vote_while_it_tells_the_members_that_it_leaves() {
    let mut cluster = Cluster::with_copy_of_only_voter();
    cluster.hosts[2].node.leave(cluster.now);
    while !cluster.hosts[2].node.has_left() {
        cluster.run(10);
        assert!(cluster.hosts[2].node.council().shares_id());
    }
    cluster.run_until("the original leads", |it| it.leader() == Some(0));
}

/// The copy may be too old to vote, so the original must not count on it.
#[test]
fn only_voter_that_leaves_beside_its_copy_stays_until_it_can_hand_its_vote_over() {
    let mut cluster = Cluster::with_copy_of_only_voter();
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_and_exit(20_000);
    cluster.hosts.pop();
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

#[test]
fn member_that_takes_its_id_to_a_new_address_causes_no_conflict() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    cluster.id = Some(cluster.id(3));
    cluster.remove(3);
    cluster.start(9, None);
    cluster.run(30_000);
    for host in &cluster.hosts {
        assert!(!host.events.iter().any(|event| matches!(event, Event::IdConflict { .. })));
    }
}

#[test]
fn requests_before_init_are_refused() {
    let mut node = Node::<16>::EMPTY;
    let now = START;
    assert_eq!(node.id(), None);
    assert_eq!(node.set_tags(now, "a=b"), Err(ConfigError::NotStarted));
    assert_eq!(node.join(now, address(1)), Err(JoinError::Leaving));
    assert_eq!(node.ask(now, LeaderRequest::Confirm { for_ms: 0 }), None);
    assert_eq!(node.change(now, crate::council::Changes::default()), None);
    assert_eq!(node.poll_event(), None);
    assert_eq!(node.poll_timeout(), None);
}

#[test]
#[cfg_attr(debug_assertions, should_panic = "call Node::init first")]
fn founding_before_init_panics_in_a_debug_build() {
    let mut node = Node::<16>::EMPTY;
    assert_eq!(node.found(START, Constants::DEFAULT), Err(FoundError::NotListed));
}

#[test]
#[cfg_attr(debug_assertions, should_panic = "call Node::init first")]
fn recovery_before_init_panics_in_a_debug_build() {
    let mut node = Node::<16>::EMPTY;
    assert_eq!(node.recover(START), Err(RecoverError::Unknown));
}

#[test]
fn driver_that_does_not_store_the_record_gets_an_event() {
    let mut node = Box::new(Node::<16>::EMPTY);
    let mut now = START;
    node.init(&Config::new("a", address(1)), [1; 32], 1, now).unwrap();
    node.found(now, Constants::DEFAULT).unwrap();
    let mut reported_secs = List::new();
    while now < START + Duration::from_secs(100) {
        now = now.max(node.poll_timeout().unwrap());
        node.handle_timeout(now);
        while node.poll_transmit(now, &mut [0; MTU_BYTES]).is_some() {}
        while let Some(event) = node.poll_event() {
            if event == Event::NotPersisted {
                reported_secs.push(now.since(START).as_millis() / 1_000);
            }
        }
        assert_eq!(node.leader(now, None).valid, Validity::No);
    }
    assert!(matches!(reported_secs[..], [10..=11, 70..=72]), "{reported_secs:?}");
}

/// The machine of the node has two addresses. The node uses the first one, and the second one is its seed. This happens
/// if the name of a seed resolves to both.
#[test]
fn node_that_joins_through_itself_keeps_its_vote() {
    let mut node = Box::new(Node::<16>::EMPTY);
    let (mut now, seed) = (START, address(2));
    node.init(&Config::new("a", address(1)), [1; 32], 1, now).unwrap();
    node.join(now, seed).unwrap();
    node.found_by_claim(now, Constants::DEFAULT).unwrap();
    while now < START + Duration::from_secs(60) {
        now = now.max(node.poll_timeout().unwrap());
        node.handle_timeout(now);
        let mut buffer = [0; MTU_BYTES];
        while let Some(Transmit { to, len }) = node.poll_transmit(now, &mut buffer) {
            // If a machine sends a datagram to one of its own addresses, that address is also the source address.
            let _ = node.handle_datagram(now, to, &buffer[..len]);
        }
        while let Some((change, _)) = node.poll_persist() {
            node.handle_persisted(now, change);
        }
    }
    assert_eq!(node.id_conflict(), None);
    assert!(matches!(node.leader(now, None).valid, Validity::Yes(_)));
}
