//! Events about equal names, different protocol periods, restarts, full tables and isolated nodes.
//!
//! `World::cluster` starts host 1 as `peers[0]`, host 2 as `peers[1]`, and so on.

use std::vec::Vec;

use super::lone::{FIRST, Lone, details};
use super::world::{N, World, address};
use crate::wire::Details;
use crate::{Change, Event, State};

#[test]
fn members_with_the_same_name_are_kept_and_reported() {
    let mut lone = Lone::<4>::new();
    for host in [2, 3] {
        let details = Details { name: "twin", ..details(host) };
        lone.introduce(host, FIRST, &details).unwrap();
    }
    let conflict = Event::NameConflict { first: address(2), second: address(3) };
    assert!(lone.events().contains(&conflict));
    assert_eq!(lone.swim.status().alive, 3);
    // The node itself has the name `node-1`.
    let details = Details { name: "node-1", ..details(4) };
    // A node reports at most one name conflict in a minute.
    lone.run_ms(61_000);
    lone.introduce(4, FIRST, &details).unwrap();
    let conflict = Event::NameConflict { first: address(1), second: address(4) };
    assert!(lone.events().contains(&conflict), "host 4 has the name of the node itself");
}

#[test]
fn node_that_moves_to_another_address_has_no_name_conflict_with_itself() {
    let mut lone = Lone::<4>::new();
    for host in [2, 3] {
        let details = Details { name: "pod-0", id: 7, ..details(host) };
        lone.introduce(host, FIRST, &details).unwrap();
    }
    assert!(!lone.events().iter().any(|event| matches!(event, Event::NameConflict { .. })));
}

#[test]
fn member_with_another_protocol_period_is_kept_and_reported() {
    let mut world = World::cluster(3);
    let other = world.start_with(4, 1_000, |config| config.period_ms = 500);
    world.peers[other].node.join(world.now, address(1)).unwrap();
    world.run_ms(10_000);
    assert!(world.is_one_view(4));
    let expected = Event::ParameterMismatch { address: address(4), period_ms: 500 };
    for (at, peer) in world.peers[..3].iter().enumerate() {
        assert!(peer.events.contains(&expected), "{at}");
    }
    let mismatch =
        |event: &&Event| matches!(event, Event::ParameterMismatch { period_ms: 1_000, .. });
    assert_eq!(
        world.peers[other].events.iter().filter(mismatch).count(),
        1,
        "reported at most once a minute"
    );
}

#[test]
fn member_that_restarts_while_it_is_suspect_is_reported_as_recovered_and_updated() {
    let mut world = World::cluster(4);
    world.peers[3].up = false;
    let is_suspect = |world: &World| world.state(0, 4) == Some(State::Suspect);
    assert!(world.run_until(10_000, is_suspect).is_some());
    let again = world.start_with(4, 9_000, |config| config.tags = "role=web");
    world.peers[again].node.join(world.now, address(1)).unwrap();
    world.run_ms(3_000);
    let changes = world.changes(0, 4);
    assert!(changes.ends_with(&[Change::Recovered, Change::Updated]), "{changes:?}");
}

fn partial_events(world: &World, at: usize) -> Vec<bool> {
    let partial = world.peers[at].events.iter().filter_map(|event| match event {
        Event::Partial(partial) => Some(*partial),
        _ => None,
    });
    partial.collect()
}

#[test]
fn node_whose_table_is_too_small_is_partial_until_a_member_leaves() {
    let mut world = World::cluster(N as u8);
    assert_eq!(partial_events(&world, 0), []);
    let late = world.start(77, 1_000);
    world.peers[late].node.join(world.now, address(1)).unwrap();
    world.run_ms(20_000);
    assert!(world.peers[0].node.status().partial);
    assert_eq!(partial_events(&world, 0), [true]);
    world.peers[late].up = false;
    world.run_ms(120_000);
    assert!(world.peers[0].node.status().partial, "the table is still full");
    assert_eq!(partial_events(&world, 0), [true]);
    let now = world.now;
    world.peers[7].node.leave(now);
    world.run_ms(5_000);
    assert!(!world.peers[0].node.status().partial);
    assert_eq!(partial_events(&world, 0), [true, false]);
    assert_eq!(world.state(0, 8), Some(State::Left), "another member can take its row");
}

#[test]
fn node_that_receives_nothing_is_isolated_until_a_datagram_arrives() {
    let mut world = World::cluster(3);
    world.peers[1].up = false;
    world.peers[2].up = false;
    world.run_ms(9_000);
    assert!(!world.peers[0].events.contains(&Event::Isolated));
    world.run_ms(5_000);
    let isolated = |world: &World| {
        world.peers[0].events.iter().filter(|event| **event == Event::Isolated).count()
    };
    assert_eq!(isolated(&world), 1);
    assert!(world.peers[0].node.status().isolated);
    world.run_ms(60_000);
    assert_eq!(isolated(&world), 1, "reported once");
    world.peers[1].up = true;
    assert!(world.run_until(5_000, |w| !w.peers[0].node.status().isolated).is_some());
}

#[test]
fn node_is_no_longer_isolated_when_it_has_forgotten_all_others() {
    let mut world = World::cluster(3);
    world.peers[1].up = false;
    world.peers[2].up = false;
    world.run_ms(60_000);
    for (host, is_isolated) in [(2, true), (3, false)] {
        let now = world.now;
        world.peers[0].node.forget(now, address(host)).unwrap();
        world.run_ms(2_000);
        assert_eq!(world.peers[0].node.status().isolated, is_isolated);
    }
}

/// Host 3 sends from a new address, but still advertises its old one. The other hosts answer its datagrams only with
/// challenges.
#[test]
fn node_that_receives_only_challenges_is_isolated_and_declares_its_peers_failed() {
    let mut world = World::cluster(3);
    world.run_ms(15_000);
    world.peers[2].address = address(9);
    let is_isolated = |world: &World| world.peers[2].node.status().isolated;
    assert!(world.run_until(15_000, is_isolated).is_some());
    let has_failed =
        |world: &World| [1, 2].map(|host| world.state(2, host)) == [Some(State::Failed); 2];
    assert!(world.run_until(60_000, has_failed).is_some(), "{:?}", world.view(2));
    assert!(is_isolated(&world));
    world.peers[2].address = address(3);
    let is_back = |world: &World| world.is_one_view(3) && !is_isolated(world);
    assert!(world.run_until(60_000, is_back).is_some(), "{:?}", world.view(2));
}
