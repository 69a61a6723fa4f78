//! Tests of sealed clusters, and of attacks with recorded datagrams.

use std::io::Write;
use std::vec::Vec;

use super::world::{World, address};
use crate::limits::MTU_BYTES;
use crate::member::State;
use crate::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};
use crate::wire::{self, Section};
use crate::{Address, Event, Reject};

fn keyring(key: u8) -> Keyring {
    Keyring::new(&XChaCha20Poly1305, Key::new([key; 32]))
}

fn session(number: usize) -> [u8; SESSION_BYTES] {
    [number as u8 + 1; SESSION_BYTES]
}

impl World {
    /// Starts a node that seals with this key, and joins through host 1.
    fn start_sealed(&mut self, host: u8, key: u8, sealing: Sealing) -> usize {
        let epoch = 1_000 * (self.peers.len() as u64 + 1);
        self.start_sealed_at(epoch, host, key, sealing)
    }

    /// `epoch` is the time that the node's clock shows, in Unix milliseconds.
    fn start_sealed_at(&mut self, epoch: u64, host: u8, key: u8, sealing: Sealing) -> usize {
        let peer = self.start(host, epoch);
        self.peers[peer].node.set_keys(keyring(key), sealing, session(peer));
        self.peers[peer].node.join(self.now, address(1)).unwrap();
        peer
    }

    fn sealed_cluster(size: u8) -> Self {
        let mut world = Self::new();
        for host in 1..=size {
            world.start_sealed(host, 1, Sealing::Require);
        }
        world.run_ms(8_000);
        assert!(world.is_one_view(usize::from(size)), "{:?}", world.view(0));
        world
    }
}

#[test]
fn nodes_with_one_key_form_a_cluster_without_a_plain_datagram() {
    let mut world = World::new();
    world.recorded = Some(std::vec![]);
    for host in 1..=5 {
        world.start_sealed(host, 1, Sealing::Require);
    }
    world.run_ms(8_000);
    assert!(world.is_one_view(5));
    assert_eq!(world.peers[4].node.member(address(2)).unwrap().name, "node-2");
    let recorded = world.recorded.take().unwrap();
    assert!(recorded.len() > 100);
    for (_, to, bytes) in &recorded {
        // A sealed datagram begins with 0x81, and shows no names of nodes.
        assert_eq!(bytes[0], 0x81);
        assert!(!bytes.windows(5).any(|part| part == b"node-"));
        let mut text = [0; MTU_BYTES];
        let len = keyring(1).open("default", to, bytes, &mut text).expect("the key opens it");
        assert!(wire::open("default", &text[..len]).is_ok());
    }
    world.run_ms(30_000);
    let refutations = world.peers.iter().map(|peer| peer.node.stats().refutations).sum::<u32>();
    assert_eq!(refutations, 0);
}

/// A machine with a second address may send from that one, and still receive at the first.
#[test]
fn members_stay_alive_when_all_source_addresses_change_at_once() {
    for (size, has_firewall) in [2, 3, 9].into_iter().flat_map(|size| [(size, false), (size, true)])
    {
        for (is_sealed, mut world) in
            [(false, World::cluster(size)), (true, World::sealed_cluster(size))]
        {
            world.run_ms(30_000);
            world.has_firewall = has_firewall;
            for first in [100, 200] {
                world
                    .peers
                    .iter_mut()
                    .zip(first..)
                    .for_each(|(it, host)| it.source = Some(address(host)));
                let has_failure =
                    |it: &World| (0..size.into()).any(|at| it.view(at).len() < size.into());
                assert_eq!(
                    world.run_until(60_000, has_failure),
                    None,
                    "{size} {has_firewall} {is_sealed} {first}"
                );
                assert!(world.is_one_view(size.into()));
            }
        }
    }
}

#[test]
fn stranger_without_the_key_stays_outside_and_is_reported() {
    for (key, event) in [
        (None, Event::NotSealed { from: address(9) }),
        (Some((2, Sealing::Require)), Event::ForeignCluster { from: address(9) }),
        // This stranger also sends plain datagrams, but is not reported as a node without a key.
        (Some((2, Sealing::Accept)), Event::ForeignCluster { from: address(9) }),
    ] {
        let mut world = World::sealed_cluster(3);
        let stranger = match key {
            None => {
                let peer = world.start(9, 50_000);
                world.peers[peer].node.join(world.now, address(1)).unwrap();
                peer
            }
            Some((key, sealing)) => world.start_sealed(9, key, sealing),
        };
        world.run_ms(5_000);
        assert_eq!(world.strangers_of(0), [event]);
        world.run_ms(10_000);
        assert!(world.peers[stranger].events.contains(&Event::NoAnswer));
        assert_eq!((world.state(0, 9), world.state(stranger, 1)), (None, None));
    }
}

impl World {
    /// The events in which a node reports that another node seems to lack the key.
    fn strangers_of(&self, at: usize) -> Vec<Event> {
        let is_report =
            |it: &&Event| matches!(it, Event::NotSealed { .. } | Event::ForeignCluster { .. });
        self.peers[at].events.iter().filter(is_report).copied().collect()
    }

    fn strangers(&self) -> Vec<Event> {
        (0..self.peers.len()).flat_map(|at| self.strangers_of(at)).collect()
    }
}

/// The nodes restart one after the other. Until its restart, a node also sends some plain datagrams.
#[test]
fn nodes_with_the_key_are_not_reported_while_they_restart_to_require_sealing() {
    let mut world = World::new();
    for host in 1..=10 {
        world.start_sealed(host, 1, Sealing::Accept);
    }
    world.run_ms(10_000);
    assert!(world.is_one_view(10));
    for host in (1..=10).rev() {
        world.peers[usize::from(host) - 1].up = false;
        world.start_sealed(host, 1, Sealing::Require);
        world.run_ms(8_000);
        assert_eq!(world.strangers(), [], "host {host} has restarted");
    }
    assert!(world.is_one_view(10));
}

/// The new node also sends a plain hello, because a seed may have no key.
#[test]
fn node_that_also_accepts_plain_datagrams_joins_a_sealed_cluster_without_a_report() {
    let mut world = World::sealed_cluster(3);
    world.start_sealed(4, 1, Sealing::Accept);
    world.run_ms(30_000);
    assert!(world.is_one_view(4));
    assert_eq!(world.strangers(), []);
}

/// The node moves from address 3 to address 4 of the same machine, so it still receives datagrams to address 3. It can
/// open only the introductions among them (hellos, challenges and refusals), because all other datagrams are sealed for
/// address 3.
#[test]
fn no_stranger_is_reported_after_a_node_moves_to_another_address_of_its_machine() {
    let mut world = World::sealed_cluster(3);
    world.peers[2].up = false;
    let moved = world.start_sealed(4, 1, Sealing::Require);
    let mut arrived = 0;
    for _ in 0..30_000 {
        world.recorded = Some(std::vec![]);
        world.run_ms(1);
        for (from, _, bytes) in
            world.recorded.take().unwrap().iter().filter(|(_, to, _)| *to == address(3))
        {
            arrived += 1;
            let _ = world.inject(moved, *from, bytes);
        }
    }
    assert!(arrived > 10 && world.is_one_view(3), "{arrived}");
    assert_eq!(world.strangers(), []);
}

#[test]
fn node_without_a_key_reports_that_the_cluster_is_sealed() {
    let mut world = World::sealed_cluster(3);
    let plain = world.start(9, 50_000);
    world.peers[1].node.join(world.now, address(9)).unwrap();
    world.run_ms(1_000);
    let events = &world.peers[plain].events;
    assert!(events.contains(&Event::NoKey { from: address(2) }), "{events:?}");
}

#[test]
fn recorded_datagrams_change_no_member_and_cause_no_suspicion() {
    let mut world = World::new();
    world.recorded = Some(std::vec![]);
    for host in 1..=4 {
        world.start_sealed(host, 1, Sealing::Require);
    }
    world.run_ms(8_000);
    // The recordings include an earlier life of host 4, and a member that leaves.
    world.peers[3].up = false;
    world.run_ms(2_000);
    let again = world.start_sealed(4, 1, Sealing::Require);
    let leaver = world.start_sealed(5, 1, Sealing::Require);
    world.run_ms(10_000);
    let now = world.now;
    world.peers[leaver].node.leave(now);
    world.run_ms(10_000);
    assert!(world.all_hold(5, State::Left));
    let recorded = world.recorded.take().unwrap();
    let running = [0, 1, 2, again];
    let state = |world: &World| {
        running.map(|at| (world.view(at), world.own_incarnation(at), world.peers[at].events.len()))
    };
    let before = state(&world);
    for (from, to, bytes) in &recorded {
        for at in running {
            for source in [*from, *to, address(77)] {
                let outcome = world.inject(at, source, bytes);
                // Bit 7 of the second byte marks an introduction, which the node may answer.
                let is_introduction = bytes[1] & 0x80 != 0;
                assert!(outcome.is_err() || is_introduction, "{from} -> {to} as {source} at {at}");
            }
        }
        world.run_ms(1);
    }
    assert_eq!(state(&world), before);
    world.run_ms(30_000);
    assert!(world.is_one_view(4) && world.all_hold(5, State::Left));
    assert_eq!(
        running.map(|at| world.own_incarnation(at)),
        before.map(|(_, own, _)| own),
        "no refutation"
    );
}

/// A node may know the restarted member only by gossip, and not know its new session yet. A recording from the member's
/// earlier life must not bring the earlier session back.
#[test]
fn recorded_datagrams_do_not_bring_back_the_earlier_life_of_a_restarted_member() {
    let mut world = World::sealed_cluster(3);
    world.recorded = Some(std::vec![]);
    let first = world.start_sealed(4, 1, Sealing::Require);
    world.run_ms(3_000);
    assert!(world.is_one_view(4));
    world.peers[first].up = false;
    let recorded = world.recorded.take().unwrap();
    world.start_sealed(4, 1, Sealing::Require);
    for _ in 0..1_000 {
        world.run_ms(1);
        for (from, to, bytes) in recorded.iter().filter(|(from, ..)| *from == address(4)) {
            let at = usize::from(to.octets()[15]) - 1;
            let outcome = world.inject(at, *from, bytes);
            // Bit 7 of the second byte marks an introduction, which the node may answer.
            assert!(outcome.is_err() || bytes[1] & 0x80 != 0, "{from} -> {to}");
        }
    }
    world.run_ms(3_000);
    assert!(world.is_one_view(4));
}

fn has_section(to: &Address, bytes: &[u8], is_wanted: impl Fn(Section<'_>) -> bool) -> bool {
    let mut text = [0; MTU_BYTES];
    let len = keyring(1).open("default", to, bytes, &mut text).expect("the key opens it");
    wire::open("default", &text[..len]).expect("it is well formed").sections().any(is_wanted)
}

/// An attacker holds back the ack of a member until this member has restarted. When the prober learns of the restart,
/// it ends the probe, so the late ack proves no session.
#[test]
fn ack_that_was_held_back_does_not_bring_an_earlier_session_back() {
    let mut world = World::sealed_cluster(3);
    let (prober, member) = (address(1), address(3));
    world.recorded = Some(std::vec![]);
    let sent = |world: &World, [from, to]: [Address; 2], is_wanted: fn(Section<'_>) -> bool| {
        let mut recorded = world.recorded.as_ref().unwrap().iter();
        let found =
            recorded.find(|it| [it.0, it.1] == [from, to] && has_section(&it.1, &it.2, is_wanted));
        found.map(|(.., bytes)| bytes.clone())
    };
    while sent(&world, [prober, member], |it| matches!(it, Section::Ping(_))).is_none() {
        world.run_ms(1);
    }
    world.cut_off = Some(prober);
    world.run_ms(3);
    let held_back = sent(&world, [member, prober], |it| matches!(it, Section::Ack(_)));
    world.cut_off = None;
    world.peers[2].up = false;
    let again = world.start_sealed(3, 1, Sealing::Require);
    world.run_ms(20);
    assert_eq!(
        world.peers[0].node.member(member).unwrap().incarnation,
        world.own_incarnation(again)
    );
    let outcome = world.inject(0, member, &held_back.expect("the member answers at once"));
    assert_eq!(outcome, Err(Reject::Unproven));
    world.run_ms(10_000);
    assert!(world.is_one_view(3));
    let refuted = [0, 1, again].map(|at| world.peers[at].node.stats().refutations);
    assert_eq!(refuted, [0; 3]);
}

/// The second node starts 5 s before host 2 stops. In these 5 s, host 1 still receives datagrams of host 2, so the
/// second node cannot be a restart of host 2.
#[test]
fn second_node_at_the_address_of_a_sealed_member_is_reported() {
    let mut world = World::sealed_cluster(3);
    let second = world.start(2, 50_000);
    world.peers[second].node.set_keys(keyring(1), Sealing::Require, session(second));
    world.peers[second].up = false;
    world.run_ms(5_000);
    world.peers[1].up = false;
    world.peers[second].up = true;
    let now = world.now;
    world.peers[second].node.join(now, address(1)).unwrap();
    world.run_ms(100);
    let conflict = Event::AddressConflict { address: address(2) };
    assert!(world.peers[0].events.contains(&conflict), "{:?}", world.peers[0].events);
}

/// Sealing does not depend on clocks.
#[test]
fn member_joins_with_a_clock_that_is_years_off_and_returns_with_the_right_time() {
    const NOW: u64 = 1_750_000_000_000;
    const YEAR_2100: u64 = 4_102_444_800_000;
    for epoch in [0, 7, YEAR_2100] {
        let mut world = World::new();
        for host in 1..=4 {
            world.start_sealed_at(NOW + u64::from(host), host, 1, Sealing::Require);
        }
        world.run_ms(8_000);
        assert!(world.is_one_view(4));
        let wrong = world.start_sealed_at(epoch, 5, 1, Sealing::Require);
        let is_whole = |world: &World| world.is_one_view(5);
        assert!(world.run_until(20_000, is_whole).is_some(), "{epoch}: {:?}", world.view(0));
        world.run_ms(20_000);
        assert!(is_whole(&world));
        assert!(world.peers.iter().all(|peer| peer.node.stats().refutations == 0), "{epoch}");
        world.peers[wrong].up = false;
        world.run_ms(30_000);
        assert!(world.all_hold(5, State::Failed));
        world.start_sealed_at(NOW + 60_000, 5, 1, Sealing::Require);
        assert!(world.run_until(20_000, is_whole).is_some(), "{epoch}: {:?}", world.view(0));
    }
}

/// Host 1 probes host 2, with host 3 as a helper. An attacker takes the ack of host 3, and sends it to host 1 with the
/// source address of host 2.
#[test]
fn datagrams_of_one_member_do_not_count_as_those_of_another() {
    let mut world = World::sealed_cluster(3);
    let before = world.own_incarnation(1);
    for _ in 0..20 {
        // Host 1 receives nothing for 900 ms. In this time, it probes with helpers, but marks no member as failed.
        world.cut_off = Some(address(1));
        for _ in 0..90 {
            world.recorded = Some(std::vec![]);
            world.run_ms(10);
            for (from, to, bytes) in world.recorded.take().unwrap() {
                // Bit 7 of the second byte marks an introduction.
                if (from, to) == (address(3), address(1)) && bytes[1] & 0x80 == 0 {
                    assert_eq!(world.inject(0, address(2), &bytes), Err(Reject::Unproven));
                }
            }
        }
        world.cut_off = None;
        // A round takes 4.07 s, so each one begins at a different point of the protocol period.
        world.run_ms(3_170);
    }
    // If host 1 had taken a datagram of host 3 for one of host 2, its row for host 2 would have the epoch of host 3.
    assert_eq!(world.peers[0].node.member(address(2)).unwrap().incarnation.epoch, before.epoch);
}

#[test]
fn new_session_of_a_member_causes_no_suspicion() {
    let mut world = World::sealed_cluster(5);
    for round in 0..20 {
        let at = round % 5;
        world.peers[at].node.renew_session(session(100 + round));
        world.run_ms(1_700);
    }
    world.run_ms(10_000);
    assert!(world.is_one_view(5));
    let refuted: u32 = world.peers.iter().map(|peer| peer.node.stats().refutations).sum();
    assert_eq!(refuted, 0);
}

/// A node that is restored from a snapshot gives its datagrams numbers that it has used before. The other nodes take
/// these datagrams for recordings, and ignore them.
#[test]
fn restored_node_is_alone_until_it_begins_a_new_session() {
    let mut world = World::sealed_cluster(3);
    world.run_ms(300_000);
    // The node numbers the datagrams of its present session from 1 again, as if it had been restored.
    world.peers[2].node.renew_session(session(2));
    let is_alone = |world: &World| world.view(2) == [address(3)];
    assert!(world.run_until(30_000, is_alone).is_some());
    world.run_ms(60_000);
    assert!(is_alone(&world) && world.all_hold(3, State::Failed));
    world.peers[2].node.renew_session(session(100));
    assert!(world.run_until(30_000, |world| world.is_one_view(3)).is_some());
}

#[test]
fn running_cluster_moves_to_sealing_and_to_another_key_without_a_suspicion() {
    let mut world = World::cluster(6);
    world.recorded = Some(std::vec![]);
    // Each step has the key that seals, a second key that only opens datagrams, and whether plain ones are accepted.
    let steps = [
        (1, None, Sealing::Accept),
        (1, None, Sealing::Require),
        (1, Some(2), Sealing::Require),
        (2, Some(1), Sealing::Require),
        (2, None, Sealing::Require),
    ];
    for (key, other, sealing) in steps {
        for at in 0..6 {
            let mut keyring = keyring(key);
            other.map(|key| keyring.add(Key::new([key; 32])));
            world.peers[at].node.set_keys(keyring, sealing, session(at));
            world.run_ms(300);
        }
        world.run_ms(12_000);
        let has_sealed = |at: usize, host: u8| world.peers[at].node.has_sealed(address(host));
        let pairs = (0..6).flat_map(|at| (1..=6).map(move |host| (at, host)));
        let mut others = pairs.filter(|(at, host)| at + 1 != usize::from(*host));
        assert!(others.all(|(at, host)| has_sealed(at, host)), "{key} {sealing:?}");
    }
    assert!(world.is_one_view(6));
    let refuted: u32 = world.peers.iter().map(|peer| peer.node.stats().refutations).sum();
    assert_eq!(refuted, 0);
    let last = world.recorded.take().unwrap().pop().unwrap();
    assert!(keyring(1).open("default", &last.1, &last.2, &mut [0; MTU_BYTES]).is_none());
}

/// With [`Sealing::Accept`], a node ignores plain datagrams of a member that has already sent it sealed ones.
#[test]
fn plain_datagram_of_a_member_that_seals_is_ignored() {
    let mut world = World::new();
    for host in 1..=3 {
        world.start_sealed(host, 1, Sealing::Accept);
    }
    let plain = world.start(4, 9_000);
    world.peers[plain].node.join(world.now, address(1)).unwrap();
    world.run_ms(10_000);
    assert!(world.is_one_view(4), "{:?}", world.view(0));
    let header = world.header_of(1);
    let bytes = super::lone::craft(&header, |_| {});
    assert_eq!(world.inject(0, address(2), &bytes), Err(Reject::Version));
    let bytes = super::lone::craft(&world.header_of(plain), |_| {});
    assert_eq!(world.inject(0, address(4), &bytes), Ok(()));
}

#[test]
fn sealed_ping_has_51_bytes() {
    let mut world = World::sealed_cluster(2);
    world.recorded = Some(std::vec![]);
    world.run_ms(3_000);
    let recorded = world.recorded.take().unwrap();
    let is_ping = |bytes: &[u8], to| {
        let mut text = [0; MTU_BYTES];
        let len = keyring(1).open("default", to, bytes, &mut text).unwrap();
        let datagram = wire::open("default", &text[..len]).unwrap();
        datagram.sections().all(|section| matches!(section, Section::Ping(_)))
    };
    let ping = recorded.iter().find(|(_, to, bytes)| is_ping(bytes, to));
    let bytes = ping.expect("a ping").2.len();
    assert_eq!(bytes, 51);
    let test = concat!(file!(), "::sealed_ping_has_51_bytes");
    let line = std::format!("numbers: {test} {bytes} B\n");
    // Writes to stderr directly, because the test harness hides the output of a test that passes.
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}

#[test]
fn sealed_datagram_is_checked_like_a_plain_one_before_it_is_opened() {
    let mut world = World::sealed_cluster(2);
    // The first byte of a sealed datagram is 0x81.
    let noise = [0x81; 60];
    let mut outcome = |from, bytes: &[u8]| world.inject(0, from, bytes);
    assert_eq!(outcome(Address::v4([10, 0, 0, 9], 0), &noise), Err(Reject::Source));
    assert_eq!(outcome(address(1), &noise), Err(Reject::Own));
    assert_eq!(outcome(address(9), &noise[..16]), Err(Reject::Short));
    assert_eq!(outcome(address(9), &noise), Err(Reject::Checksum));
    let now = world.now;
    world.peers[0].node.leave(now);
    world.run_ms(5_000);
    assert!(world.peers[0].node.has_left());
    assert_eq!(world.inject(0, address(9), &noise), Ok(()), "a node that left ignores all input");
}

/// The clock of the member may show a later time than at its last start, the same one, or an earlier one.
#[test]
fn member_that_comes_back_without_its_key_joins_while_plain_datagrams_are_accepted() {
    for epoch in [90_000, 3_000, 2_000] {
        for (down_ms, has_seed, limit_ms) in
            [(15_000, true, 3_000), (15_000, false, 30_000), (0, true, 10_000)]
        {
            let mut world = World::new();
            for host in 1..=3 {
                world.start_sealed(host, 1, Sealing::Accept);
            }
            world.run_ms(8_000);
            world.peers[2].up = false;
            world.run_ms(down_ms);
            assert_eq!(world.all_hold(3, State::Failed), down_ms > 0);
            let (back, now) = (world.start(3, epoch), world.now);
            if has_seed {
                world.peers[back].node.join(now, address(1)).unwrap();
            }
            world.run_ms(limit_ms);
            for _ in 0..20 {
                assert!(
                    world.is_one_view(3),
                    "{epoch}, {down_ms} ms, {has_seed}: {:?}",
                    world.view(0)
                );
                world.run_ms(1_000);
            }
            // A member that only hears of it through the other one would take it for alive, too.
            let is_sealed_to = |at: usize| world.peers[at].node.has_sealed(address(3));
            assert!(!is_sealed_to(0) && !is_sealed_to(1), "{epoch}, {down_ms} ms, {has_seed}");
        }
    }
}
