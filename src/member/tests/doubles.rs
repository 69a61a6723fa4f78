//! Two nodes at one address, and restarts, which must not be reported as two nodes.

use super::forged::DATAGRAMS_OF_FIVE;
use super::lone::{FIRST, Lone, craft, details, rumour, rumours};
use super::world::{World, address};
use crate::member::{Incarnation, State};
use crate::wire::Header;
use crate::{Duration, Event, Reject};

/// The most datagrams that all nodes may send in a second. This is twice the limit of five nodes, because both nodes at
/// the shared address answer each datagram.
const DATAGRAMS_IN_A_SECOND: u64 = 2 * DATAGRAMS_OF_FIVE;

fn is_conflict(event: &Event) -> bool {
    *event == Event::AddressConflict { address: address(2) }
}

/// Adds a second node at the address of host 2, and checks that the cluster stays stable.
fn add_double(world: &mut World, epoch: u64) {
    let double = world.start_with(2, epoch, |config| config.name = "double");
    world.peers[double].node.join(world.now, address(1)).unwrap();
    let busiest = world.busiest_second(180);
    assert!(busiest <= DATAGRAMS_IN_A_SECOND, "{busiest} in a second");
    for at in [0, 2, 3, 4] {
        let state = world.state(at, 2);
        assert!(state.is_some_and(State::is_live), "the address stays one live member");
        assert_eq!(world.view(at).len(), 5);
        assert_eq!(world.peers[at].node.stats().refutations, 0, "no other member is suspected");
    }
}

fn conflicts(world: &World) -> usize {
    let events = world.peers.iter().flat_map(|peer| &peer.events);
    events.filter(|event| is_conflict(event)).count()
}

#[test]
fn two_nodes_at_one_address_cause_little_traffic_and_are_reported() {
    let mut world = World::cluster(5);
    world.run_ms(15_000);
    add_double(&mut world, 50_000);
    let reported = conflicts(&world);
    // In 180 s, each of the six nodes reports at most four conflicts: one at the start, and then one a minute.
    assert!((1..=6 * 4).contains(&reported), "{reported}");
}

/// A node without a clock has the epoch 0. So the two nodes at one address send the same incarnation until one of them
/// raises its own, here by a change of its tags.
#[test]
fn two_nodes_without_clocks_at_one_address_cause_little_traffic_and_are_reported() {
    let mut world = World::new();
    for host in 1..=5 {
        let peer = world.start(host, 0);
        world.peers[peer].node.join(world.now, address(1)).unwrap();
    }
    world.run_ms(20_000);
    assert!(world.is_one_view(5));
    add_double(&mut world, 0);
    let now = world.now;
    world.peers[1].node.set_tags(now, "role=web").unwrap();
    let busiest = world.busiest_second(180);
    assert!(busiest <= DATAGRAMS_IN_A_SECOND, "{busiest} in a second");
    assert!(conflicts(&world) > 0, "a node reports the conflict");
}

/// Two nodes at one address refute each other again and again. Without a limit, they would do so as fast as datagrams
/// travel.
#[test]
fn node_refutes_another_node_at_its_address_only_once_in_ten_periods() {
    let mut lone = Lone::<4>::among([2]);
    lone.swim.reconciliation.is_synced = true;
    let mut refutes = |after_ms| {
        lone.now += Duration::from_millis(after_ms);
        let Incarnation { epoch, refutation } = lone.swim.status().own.incarnation;
        let newer = Incarnation { epoch, refutation: refutation + 1 };
        lone.receive_sections(2, rumours(&[rumour(1, newer, State::Alive)]));
        lone.swim.status().own.incarnation > newer
    };
    // In its first ten periods, the node always refutes: the rumour may be about its own earlier life.
    assert!(refutes(1_000) && refutes(1_000));
    // After eleven periods, the node refutes once, and then not again for ten periods.
    assert!(refutes(9_000));
    assert!(!refutes(1) && !refutes(9_998));
    assert!(refutes(1));
}

#[test]
fn node_that_starts_while_another_one_uses_its_address_is_refused() {
    let mut lone = Lone::<4>::among([2]);
    lone.events();
    lone.now += Duration::from_millis(10);
    lone.receive_sections(2, |_| {});
    lone.now += Duration::from_secs(1);
    // The new node (life 77) started 2 s ago. The other node sent a datagram 1 s ago, so both ran at the same time.
    assert_eq!(lone.introduce_with_uptime(2, 2, FIRST, &details(77)), Err(Reject::Refused));
    assert_eq!(lone.events(), [Event::AddressConflict { address: address(2) }]);
}

/// The earlier life sent its last datagram 3 s ago. The new life (77) began 2 s ago, so the two lives do not overlap.
#[test]
fn restart_with_the_same_epoch_is_not_a_conflict() {
    let mut lone = Lone::<4>::among([2]);
    lone.now += Duration::from_secs(3);
    lone.events();
    assert_eq!(lone.introduce_with_uptime(2, 2, FIRST, &details(77)), Ok(()));
    assert!(!lone.events().iter().any(is_conflict));
}

/// Datagrams of the new life may arrive before its hello.
#[test]
fn quick_restart_is_not_a_conflict() {
    let mut lone = Lone::<4>::among([2]);
    let newer = Incarnation { epoch: FIRST.epoch + 1_000, refutation: 0 };
    lone.now += Duration::from_millis(1_500);
    lone.receive(2, &craft(&Header { incarnation: newer, ..Header::default() }, |_| {})).unwrap();
    lone.now += Duration::from_millis(10);
    lone.events();
    assert_eq!(lone.introduce_with_uptime(1, 2, newer, &details(77)), Ok(()));
    assert!(!lone.events().iter().any(is_conflict));
    assert_eq!(lone.swim.member(address(2)).unwrap().incarnation, newer);
}
