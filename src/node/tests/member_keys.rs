//! Tests of nodes that seal with different keys, but have one in common.

use super::sealed::keyring;
use super::*;
use crate::seal::{SESSION_BYTES, Sealing};

impl Cluster {
    /// Each host starts with its list of keys, and seals with the first one. Host 1 founds a council.
    fn with_keys(period_ms: u32, lists: &[&[u8]]) -> Self {
        Self::with_keys_and_constants(period_ms, lists, Constants::DEFAULT)
    }

    fn with_keys_and_constants(period_ms: u32, lists: &[&[u8]], constants: Constants) -> Self {
        let mut cluster = Self { period_ms, now: IN_2027, ..Self::new() };
        for (at, keys) in lists.iter().enumerate() {
            cluster.start(at as u8 + 1, None);
            cluster.give_keys(at, keys);
        }
        cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
        cluster.run(60_000);
        assert_eq!(cluster.voters(0).len(), 3, "{lists:?}");
        cluster
    }

    fn give_keys(&mut self, at: usize, keys: &[u8]) {
        let session = [self.nodes_started as u8 + 16 * at as u8; SESSION_BYTES];
        self.hosts[at].node.set_keys(keyring(keys), Sealing::Require, session);
    }

    /// Runs for this time, and checks every 10 ms that this node leads.
    #[track_caller]
    fn run_with_leader(&mut self, at: usize, ms: u64) {
        for _ in 0..ms / 10 {
            self.run(10);
            assert_eq!(self.leader(), Some(at));
        }
    }

    /// Runs for 10 s, and checks that all datagrams are sealed with this key.
    #[track_caller]
    fn assert_all_use(&mut self, key: u8) {
        let id = keyring(&[key]).in_use().id();
        self.distant = (1..=5).map(|host| (host, Duration::from_millis(1))).collect();
        let mut count = 0;
        for _ in 0..10_000 {
            self.run(1);
            count += self.travelling.len();
            assert!(self.travelling.iter().all(|(.., bytes)| bytes[1] & 0x7f == id));
        }
        assert!(count > 0);
    }
}

#[test]
fn voters_with_any_key_in_common_keep_a_leader() {
    let lists: [&[u8]; 5] = [&[1], &[1, 2], &[2, 1], &[3, 1], &[4, 3, 2, 1]];
    for period_ms in [1_000, 20_000] {
        for [second, third] in lists.iter().flat_map(|second| lists.map(|third| [*second, third])) {
            let mut cluster = Cluster::with_keys(period_ms, &[&[2, 1], second, third]);
            cluster.remove(0);
            cluster.run(6_000);
            let leader = cluster.leader().unwrap_or_else(|| panic!("{second:?} {third:?}"));
            cluster.run_with_leader(leader, 30_000);
        }
    }
}

/// The period is so long that no probe helps.
#[test]
fn leader_stays_when_it_changes_to_a_key_that_its_followers_lack() {
    let mut cluster = Cluster::with_keys(20_000, &[&[1, 2], &[1], &[1]]);
    cluster.hosts.iter_mut().for_each(|host| host.events.clear());
    cluster.give_keys(0, &[2, 1]);
    cluster.run_with_leader(0, 30_000);
    assert!(!cluster.has_event(|event| matches!(event, Event::ForeignCluster { .. })));
    // A new key moves the others to other places in the keyring.
    cluster.give_keys(0, &[2, 3, 1]);
    let refused = |cluster: &Cluster| cluster.hosts[1].node.stats().rejects;
    let before = refused(&cluster);
    cluster.run_with_leader(0, 1_000);
    assert_eq!(refused(&cluster), before);
}

/// A `midge-mini` hears of no change, and goes on sealing with the former key. The others change to the new key, and soon
/// drop the former one. The lease is the shortest default one.
#[test]
fn leader_stays_when_some_voters_drop_the_key_that_the_others_use() {
    for changing in [&[0][..], &[1, 2]] {
        let mut cluster =
            Cluster::with_keys_and_constants(1_000, &[&[1_u8, 2][..]; 3], Constants::UNCHOSEN);
        let token = cluster.token(0);
        // The changes come at many different instants between two heartbeats.
        for pause_ms in [0, 20, 300, 1_500].repeat(8) {
            changing.iter().for_each(|at| cluster.give_keys(*at, &[2, 1]));
            cluster.run_with_leader(0, pause_ms);
            changing.iter().for_each(|at| cluster.give_keys(*at, &[2]));
            cluster.run_with_leader(0, 2_000);
            changing.iter().for_each(|at| cluster.give_keys(*at, &[1, 2]));
            cluster.run_with_leader(0, 3_010);
        }
        assert_eq!(cluster.token(0), token, "{changing:?}");
    }
}

#[test]
fn leader_that_drops_a_key_stays_although_its_first_hellos_are_lost() {
    for phase_ms in (0..1_000).step_by(250) {
        let mut cluster =
            Cluster::with_keys_and_constants(1_000, &[&[1_u8, 2][..]; 3], Constants::UNCHOSEN);
        cluster.distant = std::vec![(1, Duration::from_millis(5))];
        cluster.run(phase_ms);
        cluster.give_keys(0, &[2]);
        let refused = |cluster: &Cluster| cluster.hosts[0].node.stats().rejects;
        let before = refused(&cluster);
        cluster.run_until("the leader refuses an answer", |cluster| refused(cluster) != before);
        cluster.travelling.clear();
        cluster.run_with_leader(0, 3_000);
    }
}

#[test]
fn greeting_after_each_answer_is_needed() {
    assert_needed(
        crate::member::rules::Rule::GreetAfterEachAnswer,
        leader_that_drops_a_key_stays_although_its_first_hellos_are_lost,
    );
}

/// The followers cannot tell who sends the datagrams that they cannot open.
#[test]
fn leader_with_another_source_address_stays_when_it_changes_to_a_key_that_its_followers_lack() {
    let mut cluster = Cluster::with_keys(20_000, &[&[1, 2], &[1], &[1]]);
    cluster.other_sources = std::vec![(1, 100)];
    cluster.run_with_leader(0, 1_000);
    cluster.give_keys(0, &[2, 1]);
    cluster.run_with_leader(0, 30_000);
}

/// The first answer to a hello begins a session, and so makes the token of that hello invalid.
#[test]
fn nodes_with_other_source_addresses_report_no_conflict() {
    for keys in [&[1_u8][..], &[1, 2]] {
        let mut cluster = Cluster::new();
        cluster.other_sources = (1..=5).map(|host| (host, 100)).collect();
        for at in 0..5 {
            cluster.start(at as u8 + 1, None);
            cluster.give_keys(at, keys);
        }
        cluster.run(30_000);
        assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 5));
        assert!(!cluster.has_event(|event| matches!(event, Event::AddressConflict { .. })));
    }
}

#[test]
fn members_return_to_the_key_in_use_when_they_all_accept_it() {
    let mut cluster = Cluster::with_keys(1_000, &[&[2, 1], &[1], &[3, 1], &[4, 1], &[1, 2]]);
    for at in 0..5 {
        cluster.give_keys(at, &[2, 1]);
    }
    cluster.run(10_000);
    cluster.assert_all_use(2);
}

#[test]
fn change_of_the_key_in_use_causes_no_further_datagram_under_the_former_one() {
    let mut cluster = Cluster::with_keys(1_000, &[&[1_u8, 2][..]; 5]);
    for at in 0..5 {
        cluster.run(700);
        cluster.give_keys(at, &[2, 1]);
    }
    cluster.assert_all_use(2);
}

/// Two voters are paused. The others recover the council, change the key, and remove the former one. They may also
/// forget the two voters, so that they neither greet nor answer them. The two voters then reach only one member.
#[test]
fn paused_voters_do_not_lead_beside_a_recovered_council_that_has_removed_their_key() {
    for (reached, forgets) in [(0, false), (0, true), (1, true), (2, true)] {
        let mut cluster = Cluster::with_keys(5_000, &[&[1_u8, 2][..]; 5]);
        let voters = cluster.voters(0);
        let paused = [voters[0], voters[1]].map(|host| cluster.remove(cluster.position(host)));
        cluster.run(150_000);
        let last = cluster.position(voters[2]);
        cluster.hosts[last].node.recover(cluster.now).unwrap();
        cluster.run(20_000);
        for at in 0..3 {
            cluster.give_keys(at, &[2]);
            for host in paused.iter().filter(|_| forgets) {
                cluster.hosts[at].node.forget(cluster.now, host.address).unwrap();
                cluster.hosts[at].node.drop_seed(host.address);
            }
        }
        // The row of a forgotten member stays for ten minutes.
        cluster.run(if forgets { 700_000 } else { 3_000 });
        assert_eq!(cluster.hosts[0].node.member(paused[0].address).is_none(), forgets);
        let leader = cluster.leader().unwrap();
        for at in (0..3).filter(|at| *at != reached) {
            let host = cluster.hosts[at].number();
            cluster.walls.extend([[voters[0], host], [voters[1], host]]);
        }
        cluster.hosts.extend(paused);
        cluster.run_with_leader(leader, 10_000);
        cluster.walls.clear();
        cluster.run_with_leader(leader, 60_000);
        assert!(cluster.hosts.iter().all(|host| host.node.status().alive == 5));
    }
}

#[test]
fn mutant_that_does_not_greet_a_silent_member_is_found() {
    assert_needed(
        crate::member::rules::Rule::GreetSilentMember,
        paused_voters_do_not_lead_beside_a_recovered_council_that_has_removed_their_key,
    );
}
