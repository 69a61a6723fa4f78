//! The protocol in use while a cluster is upgraded.

use super::world::{World, address};
use crate::member::State;
use crate::wire::{PROTOCOL, Refusal};
use crate::{Config, ConfigError, Event};

impl World {
    /// Starts a node that understands these protocols, and lets it join through host 1.
    fn start_with_protocols(&mut self, host: u8, epoch: u64, (low, high): (u8, u8)) -> usize {
        let peer = self.start_with(host, epoch, |config| {
            (config.protocol_low, config.protocol_high) = (low, high);
        });
        self.peers[peer].node.join(self.now, address(1)).unwrap();
        peer
    }

    fn protocol(&self, at: usize) -> u8 {
        self.peers[at].node.status().protocol
    }

    fn all_use(&self, protocol: u8) -> bool {
        let mut up = (0..self.peers.len()).filter(|at| self.peers[*at].up);
        up.all(|at| self.protocol(at) == protocol)
    }
}

#[test]
fn default_cluster_uses_the_protocol_of_this_version() {
    let world = World::cluster(3);
    assert!(world.all_use(PROTOCOL));
}

#[test]
fn protocol_in_use_is_the_highest_that_all_live_members_understand() {
    let mut world = World::new();
    for (host, protocols) in [(1, (1, 3)), (2, (1, 2)), (3, (2, 4))] {
        world.start_with_protocols(host, 1_000 + u64::from(host), protocols);
    }
    // The nodes have not met yet, so each one uses its own highest protocol.
    assert_eq!((world.protocol(0), world.protocol(1), world.protocol(2)), (3, 2, 4));
    assert!(world.run_until(5_000, |world| world.is_one_view(3) && world.all_use(2)).is_some());
    // A suspect member is still live, a failed one is not.
    world.peers[1].up = false;
    while world.state(0, 2) != Some(State::Failed) {
        assert_eq!(world.protocol(0), 2);
        world.run_ms(10);
    }
    assert!(world.run_until(5_000, |world| world.all_use(3)).is_some());
}

#[test]
fn protocol_in_use_is_1_before_the_details_of_a_new_member_are_known() {
    let mut world = World::new();
    for host in 1..=5 {
        world.start_with_protocols(host, 1_000 + u64::from(host), (1, 2));
    }
    assert!(world.run_until(5_000, |world| world.is_one_view(5) && world.all_use(2)).is_some());
    world.start_with_protocols(6, 2_000, (1, 1));
    for _ in 0..5_000 {
        world.run_ms(1);
        for at in 0..5 {
            // The new member understands only protocol 1. The others use protocol 1 as soon as they know the member's
            // address, even before they know which protocols it understands.
            let known = world.state(at, 6).is_some();
            assert_eq!(world.protocol(at), if known { 1 } else { 2 });
        }
    }
    assert!(world.is_one_view(6) && world.all_use(1));
    let now = world.now;
    world.peers[5].node.leave(now);
    let rest_use_2 = |world: &World| (0..5).all(|at| world.protocol(at) == 2);
    assert!(world.run_until(5_000, rest_use_2).is_some(), "a member that has left does not count");
}

#[test]
fn restarted_member_may_change_its_protocols_but_a_refutation_keeps_them() {
    let mut world = World::new();
    for host in 1..=3 {
        world.start_with_protocols(host, 1_000 + u64::from(host), (1, 2));
    }
    assert!(world.run_until(5_000, |world| world.is_one_view(3) && world.all_use(2)).is_some());
    let now = world.now;
    // When a node changes its tags, its refutation number rises, as when it refutes a suspicion.
    world.peers[2].node.set_tags(now, "role=web").unwrap();
    for _ in 0..3_000 {
        world.run_ms(1);
        assert!(world.all_use(2));
    }
    assert_eq!(world.peers[0].node.member(address(3)).unwrap().incarnation.refutation, 1);
    world.peers[2].up = false;
    world.start_with_protocols(3, 9_000, (1, 1));
    let back = |world: &World| world.all_hold(3, State::Alive) && world.all_use(1);
    assert!(world.run_until(5_000, back).is_some());
}

#[test]
fn node_without_a_common_protocol_is_refused() {
    for (resident, newcomer) in [((1, 1), (2, 3)), ((2, 3), (1, 1))] {
        let mut world = World::new();
        world.start_with_protocols(1, 1_000, resident);
        let late = world.start_with_protocols(2, 2_000, newcomer);
        world.run_ms(2_000);
        let (by, reason) = (address(1), Refusal::Protocol);
        assert!(world.peers[late].events.contains(&Event::Refused { by, reason }));
        assert_eq!(world.state(0, 2), None);
        assert_eq!(world.protocol(0), resident.1);
    }
}

#[test]
fn configuration_accepts_only_valid_protocol_ranges() {
    let with = |protocol_low, protocol_high| {
        let config = Config { protocol_low, protocol_high, ..Config::new("a", address(1)) };
        let capacity = 3;
        config.validate(capacity)
    };
    // Protocol 5 is valid, although this version of midge knows only protocols 1 to 4: a driver may add the sections of
    // protocol 5 itself.
    for (low, high) in [(1, 1), (1, 5), (5, 5)] {
        assert_eq!(with(low, high), Ok(()));
    }
    for (low, high) in [(0, 1), (0, 0), (2, 1), (1, 6), (6, 6)] {
        assert_eq!(with(low, high), Err(ConfigError::Protocol));
    }
}
