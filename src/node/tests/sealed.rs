//! Tests of a founder that has a key, while the other members have no key or use another one.

use super::*;
use crate::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

/// A keyring with these keys. A node with this keyring seals with the first key.
pub(super) fn keyring(keys: &[u8]) -> Keyring {
    let mut keys = keys.iter().map(|key| Key::new([*key; 32]));
    let mut keyring = Keyring::new(&XChaCha20Poly1305, keys.next().unwrap());
    keys.for_each(|key| keyring.add(key).unwrap());
    keyring
}

impl Cluster {
    /// Host 1 founds a council, and three more hosts start. All four nodes have this key, and require sealing.
    pub(super) fn sealed(key: u8) -> Self {
        Self::founded(3).with_key(key)
    }

    /// All nodes get this key, and require sealing.
    pub(super) fn with_key(mut self, key: u8) -> Self {
        for host in &mut self.hosts {
            let session = [host.number(); SESSION_BYTES];
            host.node.set_keys(keyring(&[key]), Sealing::Require, session);
        }
        self
    }
}

/// Host 4 fails, and a founder starts at its address. The other members still send datagrams to this address. The
/// founder cannot join these members, because their datagrams are not sealed. But while the datagrams announce a
/// council, the founder founds no second one. It founds its own council a minute after the last announcement.
#[test]
fn sealed_founder_waits_while_plain_members_announce_a_council() {
    let mut cluster = Cluster::founded(3);
    cluster.run(10_000);
    cluster.remove(3);
    cluster.run(20_000);
    let founder = cluster.start_founder_with_keys(4, &[1], &[]);
    cluster.run(120_000);
    // `leader` panics if two nodes lead.
    assert_eq!(cluster.leader(), Some(0));
    assert!(cluster.hosts[founder].node.has_plain_council());
    let source = cluster.hosts[founder].node.plain_council_source();
    assert!((1..=3).any(|host| source == Some(address(host))), "{source:?}");
    for host in &mut cluster.hosts[..3] {
        host.cut = true;
    }
    cluster.run(70_000);
    assert_eq!(cluster.leader(), Some(founder));
}

#[test]
fn founder_does_not_wait_for_a_plain_node_without_a_council() {
    let mut cluster = Cluster::new();
    let founder = cluster.start_founder_with_keys(1, &[1], &[]);
    let plain = cluster.start(2, None);
    cluster.run(6_000);
    assert_eq!(cluster.leader(), Some(founder));
    assert!(cluster.hosts[founder].events.contains(&Event::NotSealed { from: address(2) }));
    assert_eq!(cluster.hosts[plain].node.status().alive, 1);
}

/// Host 4 fails, and a founder starts at its address. The founder seals with key 1, which the other members do not
/// have. They use key 2, which the founder has, too.
#[test]
fn founder_that_uses_another_key_than_the_members_founds_no_second_council() {
    let mut cluster = Cluster::sealed(2);
    cluster.run(10_000);
    cluster.remove(3);
    cluster.run(20_000);
    let founder = cluster.start_founder_with_keys(4, &[1, 2], &[]);
    cluster.run(120_000);
    // `leader` panics if two nodes lead.
    assert_eq!(cluster.leader(), Some(0));
    assert_eq!(cluster.hosts[founder].node.status().alive, 4);
}

/// Hosts 4 and 5 have no vote. Founders with empty disks take their addresses, with each other and host 3 as seeds. They
/// start after `off_ms`, and have these `keys`. The other members use key 2.
fn with_replaced_seeds(period_ms: u32, off_ms: u64, sealing: Sealing, keys: &[u8]) -> Cluster {
    let mut cluster = Cluster { period_ms, ..Cluster::new() };
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    cluster.run(40_000);
    (4..=5).for_each(|host| _ = cluster.start(host, None));
    for host in &mut cluster.hosts {
        host.node.set_keys(keyring(&[2]), sealing, [host.number(); SESSION_BYTES]);
    }
    cluster.run(20 * u64::from(period_ms));
    cluster.hosts.truncate(3);
    cluster.run(off_ms);
    let mut others = core::mem::take(&mut cluster.hosts);
    for host in [4, 5] {
        let at = cluster.start(host, None);
        let founder = &mut cluster.hosts[at].node;
        if !keys.is_empty() {
            founder.set_keys(keyring(keys), sealing, [100 + host; SESSION_BYTES]);
        }
        for seed in [3, 9 - host] {
            founder.join(cluster.now, address(seed)).unwrap();
        }
        founder.found(cluster.now, Constants::DEFAULT).unwrap();
    }
    others.append(&mut cluster.hosts);
    cluster.hosts = others;
    cluster
}

#[test]
fn founders_without_the_right_key_found_no_second_council() {
    for (period_ms, off_ms) in [(1_000, 0), (60_000, 0), (10_000, 200_000)] {
        for keys in [&[][..], &[1]] {
            let mut cluster = with_replaced_seeds(period_ms, off_ms, Sealing::Require, keys);
            cluster.run(10_000);
            assert!(cluster.hosts[3..].iter().all(|host| host.node.awaited_outsider().is_some()));
            cluster.run(300_000);
            assert!(cluster.hosts[3..].iter().all(|host| !host.node.council().has_council()));
        }
    }
}

#[test]
fn founders_without_the_right_key_wait_for_a_seed_that_sends_from_another_address() {
    for keys in [&[][..], &[1]] {
        let mut cluster = with_replaced_seeds(1_000, 20_000, Sealing::Require, keys);
        cluster.other_sources = (1..=5).map(|host| (host, 100)).collect();
        cluster.run(300_000);
        assert!(cluster.hosts[3..].iter().all(|host| !host.node.council().has_council()));
    }
}

/// Each hello under key 3 is unreadable for the founder, but comes from a member. The seed at host 9 is off.
#[test]
fn founder_does_not_wait_for_a_member_with_a_further_key_and_another_source_address() {
    let mut cluster = Cluster::new();
    cluster.other_sources = std::vec![(2, 100)];
    let (founder, member) = (cluster.start_founder_with_keys(1, &[1], &[]), cluster.start(2, None));
    cluster.hosts[member].node.set_keys(keyring(&[3, 1]), Sealing::Require, [2; SESSION_BYTES]);
    for seed in [2, 9] {
        cluster.hosts[founder].node.join(cluster.now, address(seed)).unwrap();
    }
    cluster.run(45_000);
    assert_eq!(cluster.leader(), Some(founder));
}

#[test]
fn mutant_that_ignores_sealed_datagrams_is_found() {
    assert_needed(Rule::AwaitOutsider, founders_without_the_right_key_found_no_second_council);
}

/// Host 3 ignores the plain hellos of the founders until a probe has failed, which takes minutes.
#[test]
fn founders_without_a_key_join_members_that_accept_plain_datagrams() {
    let mut cluster = with_replaced_seeds(60_000, 0, Sealing::Accept, &[]);
    for _ in 0..900 {
        cluster.run(1_000);
        assert!(cluster.hosts[3..].iter().all(|host| !host.node.council().has_founded_alone()));
    }
    cluster.assert_all_in_council_of(1);
}

/// The members have not noticed that host 4 has failed, so they send it no hellos. Only a few probes have an announcement.
#[test]
fn sealed_founder_waits_after_the_first_probe_of_a_plain_member() {
    for delay_ms in (0..3_000).step_by(500) {
        let mut cluster = Cluster::founded(3);
        cluster.run(10_000 + delay_ms);
        cluster.remove(3);
        let founder = cluster.start_founder_with_keys(4, &[1], &[]);
        let probes = |cluster: &Cluster| {
            cluster.hosts[..3].iter().map(|host| host.node.stats().probes_failed).sum::<u32>()
        };
        let before = probes(&cluster);
        while probes(&cluster) == before {
            cluster.run(10);
        }
        assert!(cluster.hosts[founder].node.has_plain_council());
    }
}

/// The voters get their key while the network loses all datagrams, so their first hellos are lost.
#[test]
fn lost_hellos_do_not_delay_an_election_for_a_long_period() {
    let mut cluster = Cluster { period_ms: 60_000, ..Cluster::new() };
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    cluster.run(125_000);
    for host in &mut cluster.hosts {
        let session = [host.number(); SESSION_BYTES];
        host.node.set_keys(keyring(&[1]), Sealing::Require, session);
        host.cut = true;
    }
    cluster.run(5_000);
    assert_eq!(cluster.leader(), None);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run(10_000);
    assert!(cluster.leader().is_some());
}
