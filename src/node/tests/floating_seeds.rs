//! Tests of new nodes whose seed sends from another address than the listed one, and is kept out by a key or a filter.

use super::*;
use crate::wire::source_probe::SourceProbe;
use crate::wire::{Builder, header};

/// The floating address of host 3.
const FLOATING: u8 = 50;
const OLD: &[u8] = &[1, 2, 3, 4];
const NEW: &[u8] = &[8, 9];

/// Four hosts with a leader, and with the key 2 if they are `sealed`.
fn cluster_with_a_floating_address(sealed: bool) -> Cluster {
    let mut cluster = if sealed { Cluster::sealed(2) } else { Cluster::founded(3) };
    cluster.floating.push((FLOATING, 3));
    cluster.run(10_000);
    cluster
}

fn encoded(cluster: &str, probe: SourceProbe) -> List<u8> {
    let mut buffer = [0; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    probe.encode(&mut builder);
    header::write_checksum(cluster, &mut builder);
    builder.bytes().to_vec()
}

/// The source probes among the datagrams that the first node sends now.
fn sent_probes(cluster: &mut Cluster) -> List<(Address, SourceProbe)> {
    let (node, mut buffer) = (&mut cluster.hosts[0].node, [0; MTU_BYTES]);
    let mut probes = List::new();
    while let Some(Transmit { to, len }) = node.poll_transmit(cluster.now, &mut buffer) {
        probes.extend(SourceProbe::read(&buffer[..len]).map(|probe| (to, probe)));
    }
    probes
}

#[test]
fn founders_with_a_wrong_filter_found_no_second_council_beside_a_floating_seed() {
    for keys in [&[][..], &[2]] {
        for filters in [&[(OLD, NEW)][..], &[(NEW, OLD)], &[(OLD, NEW), (NEW, OLD)]] {
            let mut cluster = cluster_with_a_floating_address(!keys.is_empty());
            filters.iter().for_each(|(hosts, dropped)| cluster.filter(hosts, dropped));
            cluster.start_founder_with_keys(8, keys, &[FLOATING, 9]);
            cluster.start_founder_with_keys(9, keys, &[8]);
            cluster.run(200_000);
            assert!(!cluster.has_council_from(4), "{keys:?} {filters:?}");
            let outsider = Outsider { source: address(3), barrier: Barrier::Filter };
            assert_eq!(cluster.hosts[4].node.awaited_outsider(), Some(outsider));
            assert!(cluster.hosts[4].node.is_kept_from_seed(), "{keys:?} {filters:?}");

            cluster.filters.clear();
            cluster.run(60_000);
            assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 6));
            assert!(cluster.leader().is_some_and(|leader| leader < 4));
            assert!(!cluster.hosts[4].node.is_kept_from_seed());
        }
    }
}

#[test]
fn mutant_that_sends_no_source_probe_is_found() {
    assert_needed(
        Rule::SendSourceProbe,
        founders_with_a_wrong_filter_found_no_second_council_beside_a_floating_seed,
    );
}

/// The seed answers hellos, but neither probes nor notices.
#[test]
fn founders_with_a_wrong_filter_wait_for_a_floating_seed_of_the_first_release() {
    let mut cluster = cluster_with_a_floating_address(false);
    cluster.first_release.push(3);
    cluster.filter(NEW, OLD);
    cluster.start_founder_with_keys(8, &[], &[FLOATING, 9]);
    cluster.start_founder_with_keys(9, &[], &[FLOATING, 8]);
    cluster.run(200_000);
    assert!(!cluster.has_council_from(4));
    assert!(cluster.hosts[4..].iter().all(|host| host.node.is_kept_from_seed()));
}

#[test]
fn node_with_a_wrong_key_is_kept_from_a_floating_seed() {
    for (sealed, keys) in [(true, &[][..]), (true, &[1]), (false, &[1])] {
        let mut cluster = cluster_with_a_floating_address(sealed);
        let new = cluster.start_with_keys(8, keys, &[FLOATING, 9]);
        cluster.start_with_keys(9, keys, &[8]);
        for _ in 0..200 {
            cluster.run(1_000);
            assert!(cluster.hosts[new].node.is_kept_from_seed(), "{sealed} {keys:?}");
        }
        cluster.hosts[new].node.drop_seed(address(FLOATING));
        assert!(!cluster.hosts[new].node.is_kept_from_seed());
    }
}

/// The old cluster still runs, but no new node sends to it any more.
#[test]
fn founders_go_on_waiting_wherever_the_floating_address_moves() {
    for (keys, dropped) in [(&[1][..], &[][..]), (&[], OLD)] {
        let mut cluster = cluster_with_a_floating_address(false);
        cluster.filter(NEW, dropped);
        cluster.start_founder_with_keys(8, keys, &[FLOATING, 9]);
        cluster.start_founder_with_keys(9, keys, &[FLOATING, 8]);
        cluster.run(30_000);
        // Host 77 is off.
        for holder in [77, 8, 9] {
            cluster.floating = std::vec![(FLOATING, holder)];
            cluster.run(150_000);
            assert!(!cluster.has_council_from(4), "{keys:?} {dropped:?} {holder}");
            assert!(cluster.hosts[4..].iter().all(|host| host.node.is_kept_from_seed()));
        }
        cluster.hosts.drain(..4);
        cluster.hosts.iter_mut().for_each(|host| host.node.drop_seed(address(FLOATING)));
        cluster.run(130_000);
        assert!(cluster.leader().is_some(), "{keys:?} {dropped:?}");
    }
}

/// The other cluster has the same name, and host 8 as a seed. The seed of host 8 is off.
#[test]
fn filtered_stranger_is_not_taken_for_a_silent_seed() {
    let mut cluster = cluster_with_a_floating_address(false);
    cluster.filter(NEW, OLD);
    let new = cluster.start_founder_with_keys(8, &[], &[77, 9]);
    cluster.start_with_keys(9, &[], &[8]);
    cluster.hosts[0].node.join(cluster.now, address(8)).unwrap();
    cluster.run(10_000);
    let node = &cluster.hosts[new].node;
    assert!(node.stats().rejects[Reject::NotAllowed.index()] > 0);
    assert!(node.council().has_council() && !node.is_kept_from_seed());
}

#[test]
fn only_a_probe_with_the_cluster_name_gets_an_answer() {
    let probe = SourceProbe { is_answer: false, token: Token([1, 2, 3, 4]) };
    let answer = SourceProbe { is_answer: true, ..probe };
    let bytes = encoded("default", answer);
    assert_eq!((bytes[0], &bytes[5..]), (0x7e, &[1, 1, 2, 3, 4, 0, 0, 0, 0, 0, 0, 0][..]));
    for is_dropped in [false, true] {
        let mut cluster = Cluster::new();
        cluster.start(1, None);
        let right = encoded("default", probe);
        for bytes in [&encoded("other", probe), &bytes, &right[..16], &right] {
            let node = &mut cluster.hosts[0].node;
            if is_dropped {
                node.handle_not_allowed(cluster.now, address(77), bytes);
            } else {
                assert!(node.handle_datagram(cluster.now, address(77), bytes).is_err());
            }
        }
        assert_eq!(sent_probes(&mut cluster), [(address(77), answer)]);
    }
}

#[test]
fn flood_of_a_stranger_causes_one_probe_a_second() {
    let mut cluster = Cluster::new();
    cluster.start_with_keys(1, &[], &[70, 71, 72]);
    let mut count = 0;
    for _ in 0..3_000 {
        cluster.run(10);
        cluster.hosts[0].node.handle_not_allowed(cluster.now, address(77), &[0x81; 60]);
        count += sent_probes(&mut cluster).len();
    }
    assert_eq!(count, 30);
}
