//! Tests of founders and recoveries beside a cluster from which a filter for source addresses keeps them apart.

use super::key_notices::{OF_LEADER, encoded};
use super::*;
use crate::wire::key_notice::KeyNotice;

impl Cluster {
    /// The drivers of the first hosts drop the datagrams of the second ones.
    pub(super) fn filter(&mut self, hosts: &[u8], dropped: &[u8]) {
        let pairs = hosts.iter().flat_map(|host| dropped.iter().map(|other| [*host, *other]));
        self.filters.extend(pairs);
    }

    /// The first node drops this datagram of a host. Returns the answers to that host.
    fn answers_to_dropped(&mut self, host: u8, bytes: &[u8]) -> List<KeyNotice> {
        let (node, mut buffer) = (&mut self.hosts[0].node, [0; MTU_BYTES]);
        node.handle_not_allowed(self.now, address(host), bytes);
        let mut answers = List::new();
        while let Some(Transmit { to, len }) = node.poll_transmit(self.now, &mut buffer) {
            if let Some(notice) = KeyNotice::read(&buffer[..len]).filter(|_| to == address(host)) {
                assert!(len <= bytes.len());
                answers.push(notice);
            }
        }
        answers
    }
}

/// Hosts 8 and 9 are in a new network. Only host 8 has a seed in the cluster.
#[test]
fn founders_found_no_second_council_whichever_side_has_the_wrong_filter() {
    let (old, new) = (&[1, 2, 3, 4][..], &[8, 9][..]);
    for keys in [&[][..], &[2]] {
        for filters in [&[(old, new)][..], &[(new, old)], &[(old, new), (new, old)]] {
            let mut cluster =
                if keys.is_empty() { Cluster::founded(3) } else { Cluster::sealed(2) };
            cluster.run(10_000);
            filters.iter().for_each(|(hosts, dropped)| cluster.filter(hosts, dropped));
            cluster.start_founder_with_keys(8, keys, &[3, 9]);
            cluster.start_founder_with_keys(9, keys, &[8]);
            cluster.run(200_000);
            assert!(!cluster.has_council_from(4), "{keys:?} {filters:?}");
            for host in &cluster.hosts[4..] {
                let outsider = Outsider { source: address(3), barrier: Barrier::Filter };
                assert_eq!(host.node.awaited_outsider(), Some(outsider));
            }
            let is_about_key = |event: &Event| matches!(event, Event::NoKey { .. });
            assert!(!cluster.hosts.iter().flat_map(|host| &host.events).any(is_about_key));

            cluster.filters.clear();
            cluster.run(60_000);
            assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 6));
            assert!(cluster.leader().is_some_and(|leader| leader < 4));
        }
    }
}

#[test]
fn mutant_that_sends_no_notice_about_a_filter_is_found() {
    assert_needed(
        Rule::SendFilterNotice,
        founders_found_no_second_council_whichever_side_has_the_wrong_filter,
    );
}

#[test]
fn node_is_kept_from_a_seed_while_any_filtered_one_knows_a_council() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.filter(&[8], &[1, 2, 3]);
    let new = cluster.start_with_keys(8, &[], &[1, 2, 3]);
    for seed in 1..=3 {
        cluster.run(10_000);
        assert!(cluster.hosts[new].node.is_kept_from_seed(), "seeds from {seed} on");
        cluster.hosts[new].node.drop_seed(address(seed));
    }
    assert!(!cluster.hosts[new].node.is_kept_from_seed());
}

/// Another cluster may have got the address of a former member. The other seed is silent.
#[test]
fn node_without_a_council_is_not_kept_from_a_remembered_seed() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    cluster.filter(&[8], &[1]);
    let new = cluster.start_with_keys(8, &[], &[1, 9]);
    cluster.run(10_000);
    let node = &mut cluster.hosts[new].node;
    assert!(node.is_kept_from_seed());
    node.describe_seeds(&|seed| *seed == address(1), false);
    assert!(!node.is_kept_from_seed());
    node.drop_seed(address(1));
    assert!(!node.is_kept_from_seed(), "an outsider that is no seed");
}

#[test]
fn two_groups_of_founders_that_filter_each_other_wait() {
    let mut cluster = Cluster::new();
    cluster.filter(&[1, 2], &[3, 4]);
    cluster.filter(&[3, 4], &[1, 2]);
    (1..=4).for_each(|host| _ = cluster.start_founder_with_keys(host, &[], &[1, 2, 3, 4]));
    cluster.run(200_000);
    assert!(!cluster.has_council_from(0));
}

/// The name of each seed has two addresses, and the filter allows only the first ones.
fn founders_with_second_addresses() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.second_addresses = (1..=3).map(|host| (host, 100)).collect();
    cluster.filter(&[1, 2, 3], &[101, 102, 103]);
    for host in 1..=3 {
        cluster.start_founder_with_keys(host, &[], &[101, 102, 103, 1, 2, 3]);
    }
    cluster
}

#[test]
fn second_addresses_of_members_stop_neither_a_founding_nor_a_recovery() {
    let mut cluster = founders_with_second_addresses();
    cluster.run(70_000);
    assert!(cluster.leader().is_some());
    assert!(cluster.hosts[0].node.stats().rejects[Reject::NotAllowed.index()] > 0);
    assert!(cluster.hosts.iter().all(|host| host.node.outsider_with_leader().is_none()));
    assert!(!cluster.hosts.iter().any(|host| host.node.is_kept_from_seed()));
    cluster.hosts.truncate(1);
    cluster.run(30_000);
    assert_eq!(cluster.hosts[0].node.check_recovery(cluster.now), Ok(()));
}

#[test]
fn node_refuses_a_recovery_whichever_side_has_the_wrong_filter() {
    for (hosts, dropped) in [(&[3][..], &[1, 2][..]), (&[1, 2], &[3])] {
        let mut cluster = Cluster::founded(2);
        cluster.run(60_000);
        cluster.filter(hosts, dropped);
        for _ in 0..200 {
            cluster.run(1_000);
            assert!(cluster.hosts[2].node.check_recovery(cluster.now).is_err());
        }
        let all = [address(1), address(2)];
        let refusal = cluster.hosts[2].node.check_recovery_without(cluster.now, &all);
        assert!(matches!(refusal, Err(RecoveryRefusal::Voter(it)) if all.contains(&it.source)));
        // Now the others are lost.
        cluster.hosts.drain(..2);
        cluster.run(61_000);
        assert_eq!(cluster.hosts[0].node.recover(cluster.now), Ok(()));
    }
}

/// Host 9 answers each hello, but no notice.
#[test]
fn founder_waits_for_a_filtered_seed_of_the_first_release_that_may_be_an_outsider() {
    for (name, has_old_member, founds) in
        [("default", false, false), ("default", true, true), ("other", false, true)]
    {
        // The checksum does not cover the first byte.
        let mut plain = encoded(name, OF_LEADER);
        plain[0] = wire::VERSION;
        let mut cluster = Cluster::new();
        cluster.first_release.extend(has_old_member.then_some(2));
        cluster.start_founder_with_keys(1, &[], &[2, 9]);
        cluster.start_with_keys(2, &[], &[1]);
        for _ in 0..100 {
            cluster.answers_to_dropped(9, &plain);
            cluster.run(1_000);
        }
        assert_eq!(cluster.has_council_from(0), founds, "{name} {has_old_member}");
    }
}

/// A filter is meant to keep another cluster with the same name out, so that cluster delays nothing.
#[test]
fn filtered_stranger_gets_an_answer_only_with_the_cluster_name_and_delays_nothing() {
    let mut cluster = Cluster::new();
    cluster.start_founder_with_keys(1, &[], &[]);
    let answer = encoded("default", KeyNotice { is_answer: true, ..OF_LEADER });
    for bytes in [&[0x81; 60][..], &[wire::VERSION; 60], &[], &encoded("other", OF_LEADER), &answer]
    {
        assert_eq!(cluster.answers_to_dropped(77, bytes), []);
    }
    let answers = cluster.answers_to_dropped(77, &encoded("default", OF_LEADER));
    assert!(matches!(answers[..], [KeyNotice { is_answer: true, filtered: Some(_), .. }]));
    cluster.run(6_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Host 1 is the only seed of the others, and has left.
#[test]
fn node_refuses_a_recovery_while_a_filter_keeps_it_from_voters_that_are_not_its_seeds() {
    let clusters = || [Cluster::founded(4), Cluster::sealed(2), Cluster::founded(4).with_key(2)];
    let cases = [true, false].into_iter().flat_map(|is_own| clusters().map(|it| (it, is_own)));
    for (mut cluster, is_own_filter) in cases {
        cluster.run(60_000);
        let (now, seed) = (cluster.now, &mut cluster.hosts[0].node);
        seed.leave(now);
        cluster.run(30_000);
        cluster.remove(0);
        cluster.run(60_000);
        let others: List<u8> = cluster.hosts.iter().map(Host::number).collect();
        let (own, others) = others.split_at(1);
        if is_own_filter {
            cluster.filter(own, others);
        } else {
            cluster.filter(others, own);
        }
        for _ in 0..200 {
            cluster.run(1_000);
            assert!(cluster.hosts[0].node.check_recovery(cluster.now).is_err());
        }
    }
}

/// The notices of the voters arrive while these still seem live.
#[test]
fn node_with_a_wrong_filter_refuses_a_recovery_at_the_moment_when_the_voters_seem_to_fail() {
    for (others, seed) in [2, 3, 5].into_iter().flat_map(|it| (0..4).map(move |seed| (it, seed))) {
        let mut cluster = Cluster::founded_after(seed * 20, Constants::DEFAULT, others);
        cluster.run(60_000 + 173 * seed);
        let at = 1 + seed as usize % usize::from(others);
        let mut hosts: List<u8> = cluster.hosts.iter().map(Host::number).collect();
        let own = hosts.remove(at);
        cluster.filter(&[own], &hosts);
        for _ in 0..3_000 {
            cluster.run(20);
            assert!(cluster.hosts[at].node.check_recovery(cluster.now).is_err(), "{others} {seed}");
        }
    }
}

/// The notices of the other cluster's nodes must not push that of the voters out of the table.
#[test]
fn operator_cannot_name_so_many_outsiders_that_a_further_one_is_forgotten() {
    let mut cluster = Cluster::founded(2);
    cluster.run(60_000);
    cluster.hosts.truncate(1);
    cluster.run(30_000);
    let (now, node) = (cluster.now, &mut cluster.hosts[0].node);
    let named: List<_> = (50..).take(2 * NAMED_OUTSIDERS).map(address).collect();
    let _ = node.handle_datagram(now, address(2), &encoded("default", OF_LEADER));
    for (count, source) in (1..).zip(&named) {
        let later = now + Duration::from_millis(count);
        let _ = node.handle_datagram(later, *source, &encoded("default", OF_LEADER));
        assert!(node.check_recovery_without(later, &named).is_err(), "{count}");
    }
    let later = now + Duration::from_secs(1);
    for source in (100..).take(2 * NAMED_OUTSIDERS).map(address) {
        let _ = node.handle_datagram(later, source, &encoded("other", OF_LEADER));
        assert!(node.check_recovery_without(later, &named).is_err());
    }
}
