//! Tests of founders and recoveries beside a cluster with which they have no key in common.

use super::sealed::keyring;
use super::*;
use crate::seal::{SESSION_BYTES, Sealing};
use crate::wire::key_notice::{IdHash, KeyNotice, Standing};
use crate::wire::{Builder, header};

impl Cluster {
    /// Starts a node with these seeds, and without a record. With `keys`, it requires sealing.
    pub(super) fn start_with_keys(&mut self, host: u8, keys: &[u8], seeds: &[u8]) -> usize {
        // `start` uses the first host in the list as a seed. So the list is empty while `start` runs.
        let others = core::mem::take(&mut self.hosts);
        self.start(host, None);
        self.hosts.splice(..0, others);
        let at = self.hosts.len() - 1;
        if !keys.is_empty() {
            self.require_keys(at, keys);
        }
        for seed in seeds.iter().filter(|seed| **seed != host) {
            self.hosts[at].node.join(self.now, address(*seed)).unwrap();
        }
        at
    }

    /// The same for a founder.
    pub(super) fn start_founder_with_keys(&mut self, host: u8, keys: &[u8], seeds: &[u8]) -> usize {
        let at = self.start_with_keys(host, keys, seeds);
        self.hosts[at].node.found(self.now, Constants::DEFAULT).unwrap();
        at
    }

    pub(super) fn require_keys(&mut self, at: usize, keys: &[u8]) {
        let session = [100 + self.hosts[at].number(); SESSION_BYTES];
        self.hosts[at].node.set_keys(keyring(keys), Sealing::Require, session);
    }

    /// Whether a node from this index on knows a council.
    pub(super) fn has_council_from(&self, first: usize) -> bool {
        self.hosts[first..].iter().any(|host| host.node.knows_council())
    }

    /// The answers of the first node to these datagrams, which arrive at once from a stranger.
    fn answers(&mut self, datagrams: &[&[u8]]) -> List<List<u8>> {
        let (node, mut buffer) = (&mut self.hosts[0].node, [0; MTU_BYTES]);
        for bytes in datagrams {
            assert!(node.handle_datagram(self.now, address(77), bytes).is_err());
        }
        let next = || {
            node.poll_transmit(self.now, &mut buffer).map(|it| (it.to, buffer[..it.len].to_vec()))
        };
        core::iter::from_fn(next)
            .filter(|(to, _)| *to == address(77))
            .map(|(_, bytes)| bytes)
            .collect()
    }
}

pub(super) fn encoded(cluster: &str, notice: KeyNotice) -> List<u8> {
    let mut buffer = [0; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    notice.encode(&mut builder);
    header::write_checksum(cluster, &mut builder);
    builder.bytes().to_vec()
}

pub(super) const OF_LEADER: KeyNotice =
    KeyNotice { standing: Standing::Leader, is_answer: false, filtered: None, relayed: None };

/// No member has a row for the founders, which have each other and host 3 as seeds.
#[test]
fn founders_at_new_addresses_without_the_right_key_found_no_second_council() {
    let cases: [(Option<u8>, &[u8]); 4] =
        [(Some(2), &[]), (Some(2), &[1]), (Some(2), &[1, 3, 4, 5]), (None, &[1])];
    for ((cluster_key, keys), has_other_source) in
        cases.into_iter().flat_map(|case| [(case, false), (case, true)])
    {
        let mut cluster = cluster_key.map_or_else(|| Cluster::founded(3), Cluster::sealed);
        cluster.run(10_000);
        if has_other_source {
            cluster.other_sources = std::vec![(3, 100)];
        }
        for host in [8, 9] {
            cluster.start_founder_with_keys(host, keys, &[3, 8, 9]);
        }
        cluster.run(200_000);
        assert!(!cluster.has_council_from(4), "{cluster_key:?} {keys:?}");

        // The operator corrects the keys.
        for host in &mut cluster.hosts[4..] {
            let sealing = if cluster_key.is_some() { Sealing::Require } else { Sealing::Accept };
            let session = [100 + host.number(); SESSION_BYTES];
            host.node.set_keys(keyring(&[2]), sealing, session);
        }
        cluster.run(30_000);
        assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 6));
        assert!(cluster.leader().is_some_and(|leader| leader < 4));
    }
}

#[test]
fn mutant_that_sends_no_key_notice_is_found() {
    assert_needed(
        Rule::SendKeyNotice,
        founders_at_new_addresses_without_the_right_key_found_no_second_council,
    );
}

/// All seeds are replaced one by one at their addresses. So the founders hear of the cluster only from other members.
#[test]
fn founders_wait_for_members_that_are_not_their_seeds() {
    for keys in [&[][..], &[1]] {
        let mut cluster = Cluster::founded(5);
        for at in 0..6 {
            cluster.require_keys(at, &[2]);
        }
        cluster.run(60_000);
        for host in 1..=3 {
            cluster.remove(0);
            cluster.start_founder_with_keys(host, keys, &[1, 2, 3]);
            cluster.run(60_000);
        }
        cluster.run(200_000);
        assert!(!cluster.has_council_from(3), "{keys:?}");
    }
}

/// Only host 8 has a seed in the cluster, and it is no founder.
#[test]
fn founder_waits_if_one_of_its_members_has_a_notice() {
    let mut cluster = Cluster::sealed(2);
    cluster.run(10_000);
    cluster.start_with_keys(8, &[1], &[3]);
    cluster.run(5_000);
    cluster.start_with_keys(9, &[1], &[8]);
    cluster.run(5_000);
    let founder = cluster.start_founder_with_keys(10, &[1], &[9]);
    cluster.run(200_000);
    assert!(!cluster.has_council_from(4));
    assert_eq!(
        cluster.hosts[founder].node.awaited_outsider().map(|it| it.source),
        Some(address(3))
    );
    // The other two do not keep the notice alive for each other.
    cluster.remove(4);
    cluster.run(70_000);
    assert!(cluster.hosts[founder - 1].node.council().has_council());
}

#[test]
fn mutant_that_relays_no_key_notice_is_found() {
    assert_needed(Rule::RelayKeyNotice, founder_waits_if_one_of_its_members_has_a_notice);
}

/// The council lives on without host 4, the only seed that the founder has there.
#[test]
fn notice_of_a_seed_with_a_council_stays_while_it_is_a_seed() {
    for other_sources in [List::new(), std::vec![(4, 100)]] {
        let mut cluster = Cluster::sealed(2);
        cluster.run(10_000);
        cluster.other_sources = other_sources;
        cluster.start_founder_with_keys(8, &[1], &[4, 9]);
        cluster.start_founder_with_keys(9, &[1], &[8]);
        cluster.run(10_000);
        cluster.remove(3);
        cluster.run(300_000);
        assert!(!cluster.has_council_from(3));
        cluster.hosts[3].node.drop_seed(address(4));
        cluster.run(75_000);
        assert!(cluster.has_council_from(3));
    }
}

/// Host 4 has failed, and a founder with another key and without seeds gets its address.
#[test]
fn founder_goes_on_a_minute_after_the_last_notice_of_another_node_than_a_seed() {
    let mut cluster = Cluster::sealed(2);
    cluster.run(10_000);
    cluster.remove(3);
    cluster.run(20_000);
    cluster.start_founder_with_keys(4, &[1], &[]);
    cluster.run(90_000);
    cluster.start_with_keys(5, &[1], &[4]);
    cluster.run(90_000);
    cluster.hosts.drain(..3);
    cluster.run(50_000);
    assert!(!cluster.has_council_from(0));
    cluster.run(20_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn founders_with_different_keys_found_one_council_at_most() {
    let mut cluster = Cluster::new();
    cluster.start_with_keys(1, &[1], &[]);
    cluster.start_founder_with_keys(2, &[1], &[1]);
    cluster.start_founder_with_keys(3, &[2], &[1]);
    cluster.run(200_000);
    let clusters = cluster.hosts[1..].iter().filter(|host| host.node.council().has_council());
    assert!(clusters.count() <= 1);
    cluster.require_keys(2, &[1]);
    cluster.run(30_000);
    cluster.assert_all_in_council_of(cluster.hosts[cluster.leader().unwrap()].number());
}

/// Host 1 has another key or none, knows no council, and is no founder.
#[test]
fn founders_do_not_wait_for_a_seed_that_has_nothing_to_do_with_a_council() {
    for keys in [&[][..], &[2]] {
        let mut cluster = Cluster::new();
        cluster.start_with_keys(1, keys, &[2, 3]);
        for host in 2..=4 {
            cluster.start_founder_with_keys(host, &[1], &[1, 2, 3, 4]);
        }
        cluster.run(10_000);
        assert!(cluster.leader().is_some(), "{keys:?}");
    }
}

/// The seed at host 9 is silent, so the founder waits for any sender of a sealed datagram until that one has answered.
#[test]
fn founder_does_not_wait_for_a_cluster_with_another_name() {
    let mut cluster = Cluster::new();
    cluster.start_founder_with_keys(1, &[1], &[9]);
    let sealed = [0x81; 60];
    let mut awaits_after = |bytes: &[u8]| {
        assert_eq!(cluster.answers(&[bytes]).len(), 1);
        cluster.hosts[0].node.awaited_outsider().map(|it| it.source) == Some(address(77))
    };
    assert!(awaits_after(&sealed));
    assert!(!awaits_after(&encoded("other", OF_LEADER)));
    assert!(!awaits_after(&sealed));
    assert!(awaits_after(&encoded("default", OF_LEADER)));
    assert!(awaits_after(&encoded("other", OF_LEADER)));
}

/// The seed refuses the first key of the founder, or any key, and sends notices. That must not delay the founding.
#[test]
fn founder_does_not_wait_for_a_founder_that_accepts_one_form_of_its_hello() {
    for seed_keys in [&[][..], &[2]] {
        let mut cluster = Cluster::new();
        cluster.start_founder_with_keys(1, seed_keys, &[]);
        let at = cluster.start_founder_with_keys(2, &[1], &[1]);
        cluster.hosts[at].node.set_keys(keyring(&[1, 2]), Sealing::Accept, [2; SESSION_BYTES]);
        cluster.run(6_000);
        assert!(cluster.leader().is_some(), "{seed_keys:?}");
    }
}

#[test]
fn answers_to_a_stranger_are_no_longer_than_its_datagrams_and_come_to_an_end() {
    let sealed = [0x81; 17];
    for mut cluster in [Cluster::founded(2), Cluster::sealed(1)] {
        cluster.run(10_000);
        let notice = encoded("default", OF_LEADER);
        let answer = encoded("default", KeyNotice { is_answer: true, ..OF_LEADER });
        assert_eq!(notice.len(), sealed.len());
        assert_eq!(cluster.answers(&[&sealed[..]; 100]), [&notice[..]]);
        assert_eq!(cluster.answers(&[&notice]), [&answer[..]]);
        assert!(cluster.answers(&[&answer, &sealed[1..], &notice[..16], &[0x55; 60]]).is_empty());
    }
}

#[test]
fn notices_have_the_format_of_the_specification() {
    let relayed = Some((address(2), 59));
    let notice =
        KeyNotice { standing: Standing::Founder, is_answer: true, filtered: None, relayed };
    let bytes = encoded("default", notice);
    assert_eq!((bytes[0], &bytes[5..8], bytes.len()), (0x7f, &[0x0d, 59, 0][..], 17));
    assert_eq!(KeyNotice::read(&bytes), Some(notice));
    let notice = KeyNotice { relayed: Some((Address::v6([0xfd; 16], 6434), 59)), ..notice };
    let bytes = encoded("default", notice);
    assert_eq!((KeyNotice::read(&bytes), bytes.len()), (Some(notice), 27));
    assert_eq!(KeyNotice::read(&bytes[..26]), None);
    let notice = KeyNotice { filtered: Some(IdHash::of(0x0f00_0000_0403_0201)), ..notice };
    let bytes = encoded("default", notice);
    assert_eq!((&bytes[5..12], bytes.len()), (&[0x2d, 1, 2, 3, 0x0b, 59, 0][..], 31));
    assert_eq!(KeyNotice::read(&bytes), Some(notice));
}

/// A member that accepts both forms sends a sealed hello with each ping to a member without a key.
#[test]
fn members_send_no_notices_to_each_other_while_the_cluster_moves_to_sealing() {
    let mut cluster = Cluster::founded(3);
    cluster.hosts[3].node.set_keys(keyring(&[1]), Sealing::Accept, [4; SESSION_BYTES]);
    cluster.run(30_000);
    let unproven =
        |cluster: &Cluster| cluster.hosts[3].node.stats().rejects[Reject::Unproven.index()];
    let before = unproven(&cluster);
    cluster.run(60_000);
    assert_eq!(unproven(&cluster), before);
}

/// Runs the first node for 100 s beside host 1, which has membership alone. So that host sends no notices, like the first
/// release. `check` gets the node after each step but those of the first 3 s.
fn run_beside_first_release(cluster: &mut Cluster, check: impl Fn(&Host, Instant)) {
    let mut seed = crate::Swim::<4>::EMPTY;
    seed.init(&Config::new("seed", address(1)), [1; 32], 1, cluster.now).unwrap();
    let (host, mut buffer) = (&mut cluster.hosts[0], [0; MTU_BYTES]);
    for step in 0..2_000 {
        let now = cluster.now + Duration::from_millis(50 * step);
        host.node.handle_timeout(now);
        while let Some(sent) = host.node.poll_transmit(now, &mut buffer) {
            if sent.to == address(1) {
                let _ = seed.handle_datagram(now, host.address, &buffer[..sent.len]);
            }
        }
        while let Some(sent) = seed.poll_transmit(now, &mut buffer) {
            let _ = host.node.handle_datagram(now, address(1), &buffer[..sent.len]);
        }
        if step >= 60 {
            check(host, now);
        }
    }
}

#[test]
fn founder_that_requires_sealing_waits_for_a_seed_of_the_first_release() {
    let mut cluster = Cluster::new();
    cluster.start_founder_with_keys(2, &[1], &[1]);
    run_beside_first_release(&mut cluster, |host, _| {
        assert_eq!(host.node.plain_council_source(), Some(address(1)));
    });
}

#[test]
fn mutant_that_sends_no_key_probe_is_found() {
    assert_needed(
        Rule::SendKeyProbe,
        founder_that_requires_sealing_waits_for_a_seed_of_the_first_release,
    );
}

#[test]
fn node_that_is_no_founder_does_not_forget_a_seed_of_the_first_release() {
    let mut cluster = Cluster::new();
    cluster.start_with_keys(2, &[1], &[1]);
    run_beside_first_release(&mut cluster, |_, _| {});
    // The seed is gone.
    cluster.now += Duration::from_secs(100);
    cluster.start_founder_with_keys(3, &[1], &[2]);
    cluster.run(300_000);
    assert!(!cluster.has_council_from(0));
}

/// Hosts 4 and 5 have no vote, and miss a change of the key. Host 5 reaches only host 4.
#[test]
fn node_refuses_a_recovery_if_one_of_its_members_has_a_notice() {
    let mut cluster = Cluster::founded(2);
    cluster.run(60_000);
    (4..=5).for_each(|host| _ = cluster.start(host, None));
    (0..5).for_each(|at| cluster.require_keys(at, &[1]));
    cluster.run(30_000);
    cluster.walls.extend((1..=3).map(|host| [host, 5]));
    (0..3).for_each(|at| cluster.require_keys(at, &[2]));
    for _ in 0..200 {
        cluster.run(1_000);
        assert!(
            cluster.hosts[3..].iter().all(|host| host.node.check_recovery(cluster.now).is_err())
        );
    }
}

/// The node returns at another address, so the seed has no row for it, and sends it nothing unasked.
#[test]
fn node_that_requires_sealing_refuses_a_recovery_beside_a_seed_of_the_first_release() {
    let mut cluster = Cluster::founded(3);
    cluster.run(60_000);
    let record = cluster.remove(3).disk;
    cluster.hosts.truncate(1);
    cluster.start(8, record.as_ref());
    cluster.remove(0);
    cluster.require_keys(0, &[1]);
    run_beside_first_release(&mut cluster, |host, now| {
        assert!(host.node.check_recovery(now).is_err());
    });
}

/// The founder replaces host 4, and has no seeds. A firewall drops all that it sends.
#[test]
fn founder_without_seeds_waits_for_members_that_do_not_receive_its_notices() {
    let mut cluster = Cluster::sealed(2);
    cluster.run(10_000);
    cluster.remove(3);
    cluster.run(20_000);
    cluster.start_founder_with_keys(4, &[1], &[]);
    cluster.other_sources = (1..=4).map(|host| (host, 100)).collect();
    cluster.run(120_000);
    assert!(!cluster.has_council_from(3));
}

#[test]
fn founder_with_a_slow_disk_gives_up_what_it_has_begun() {
    let mut cluster = Cluster::new();
    cluster.start_founder_with_keys(1, &[1], &[]);
    cluster.hosts[0].write_time = Duration::from_secs(4);
    while !cluster.hosts[0].node.council().is_founding() {
        cluster.run(100);
    }
    cluster.answers(&[&encoded("default", OF_LEADER)]);
    cluster.run(50_000);
    assert!(!cluster.has_council_from(0));
}

/// Host 5 founds nothing until one of its seeds answers.
#[test]
fn one_founder_with_a_wrong_key_does_not_stop_the_others() {
    let mut cluster = Cluster::new();
    for host in 1..=5 {
        cluster.start_founder_with_keys(host, &[1 + host / 5], &[1, 2, 3, 4, 5]);
    }
    cluster.run(10_000);
    assert!(cluster.leader().is_some());
    cluster.run(200_000);
    assert!(!cluster.has_council_from(4));
}

/// The store has lost the claim, or an operator has removed it because the voters are lost.
#[test]
fn holder_of_the_claim_waits_only_for_a_node_that_knows_a_leader() {
    for has_leader in [true, false] {
        let mut cluster = Cluster::sealed(2);
        cluster.run(60_000);
        if !has_leader {
            cluster.hosts.drain(..3);
            cluster.run(60_000);
        }
        let holder = cluster.start_with_keys(8, &[1], &[4]);
        cluster.run(1_000);
        cluster.found_at_once(holder);
        cluster.run(10_000);
        assert_eq!(cluster.has_council_from(holder), !has_leader);
    }
}

/// A voter gets a wrong key while it runs, or a member without a vote restarts with one.
#[test]
fn node_with_a_wrong_key_refuses_a_recovery_while_the_voters_answer() {
    for restarts in [false, true] {
        let mut cluster = Cluster::sealed(2);
        cluster.run(60_000);
        let voters = cluster.voters(0);
        let host = (2..=4).find(|host| voters.contains(host) != restarts).unwrap();
        if restarts {
            let record = cluster.remove(cluster.position(host)).disk;
            cluster.start(host, record.as_ref());
        }
        let stray = cluster.position(host);
        cluster.require_keys(stray, &[1]);
        for _ in 0..2_000 {
            cluster.run(100);
            assert!(cluster.hosts[stray].node.check_recovery(cluster.now).is_err());
        }
        let refusal = cluster.hosts[stray].node.check_recovery_without(cluster.now, &[]);
        assert!(
            matches!(refusal, Err(RecoveryRefusal::Outsider(it)) if it.barrier == Barrier::Key)
        );
        // Now the others are lost.
        cluster.hosts = std::vec![cluster.remove(stray)];
        cluster.run(61_000);
        assert_eq!(cluster.hosts[0].node.recover(cluster.now), Ok(()));
    }
}

#[test]
fn mutant_that_recovers_beside_voters_with_another_key_is_found() {
    assert_needed(
        Rule::RecoveryAwaitsOutsider,
        node_with_a_wrong_key_refuses_a_recovery_while_the_voters_answer,
    );
}

/// Hosts 2 and 3 are lost. Another cluster with the same name gets their addresses.
#[test]
fn operator_recovers_a_council_without_the_nodes_of_an_unrelated_cluster() {
    let mut cluster = Cluster::founded(2);
    cluster.run(60_000);
    cluster.hosts.truncate(1);
    let founder = cluster.start_with_keys(2, &[2], &[]);
    cluster.found_at_once(founder);
    cluster.walls = std::vec![[1, 2], [1, 3]];
    cluster.start_with_keys(3, &[2], &[2]);
    cluster.run(30_000);
    cluster.walls.clear();
    cluster.run(30_000);
    let (now, node) = (cluster.now, &mut cluster.hosts[0].node);
    for (known, other) in [(2, 3), (3, 2)] {
        let outsider = Outsider { source: address(other), barrier: Barrier::Key };
        assert_eq!(
            node.recover_without(now, Constants::DEFAULT, &[address(known)]),
            Err(RecoveryRefusal::Outsider(outsider))
        );
    }
    assert!(node.check_recovery(now).is_err());
    assert_eq!(node.recover_without(now, Constants::DEFAULT, &[address(2), address(3)]), Ok(()));
    cluster.run(30_000);
    let node = &cluster.hosts[0].node;
    assert!(matches!(node.leader(cluster.now, None).valid, Validity::Yes(_)));
    assert!(node.outsider_with_leader().is_some());
}
