//! What a driver may do with a node. The simulator tests the rules.

use std::boxed::Box;

use super::*;
use crate::council::LeaderRequest;
use crate::time::Duration;

const OWN: Address = Address::v4([10, 0, 0, 1], 1);
const OTHER: Address = Address::v4([10, 0, 0, 2], 1);
const START: Instant = Instant::from_micros(1);

fn started() -> Box<Node<4>> {
    let mut node = Box::new(Node::EMPTY);
    node.init(&Config::new("node", OWN), [1; 32], 1, START).unwrap();
    node
}

#[test]
fn founder_leads_beside_a_device_that_knows_only_membership() {
    let (mut node, mut device) = (started(), Box::new(Swim::<4>::EMPTY));
    let config = Config { tags: "voter=never", ..Config::new("device", OTHER) };
    device.init(&config, [2; 32], 2, START).unwrap();
    device.join(START, OWN).unwrap();
    node.found(START, Constants::DEFAULT).unwrap();
    let (mut now, mut buffer) = (START, [0; MTU_BYTES]);
    while now < START + Duration::from_secs(8) {
        now += Duration::from_millis(20);
        node.handle_timeout(now);
        device.handle_timeout(now);
        while let Some((change, _)) = node.poll_persist() {
            node.handle_persisted(now, change);
        }
        while let Some(sent) = node.poll_transmit(now, &mut buffer) {
            let _ = device.handle_datagram(now, OWN, &buffer[..sent.len]);
        }
        while let Some(sent) = device.poll_transmit(now, &mut buffer) {
            let _ = node.handle_datagram(now, OTHER, &buffer[..sent.len]);
        }
    }
    assert_eq!(node.status().alive, 2);
    assert!(node.leader(now, None).own_token().is_some());
}

#[test]
fn list_of_founders_may_change_at_any_time() {
    let mut node = started();
    node.found_with(START, &[OWN, OTHER], Constants::DEFAULT).unwrap();
    node.found_with(START, &[OWN], Constants::DEFAULT).unwrap();
    assert_eq!(node.poll_transmit(START, &mut [0; MTU_BYTES]), None);
}

#[test]
fn no_timeout_stays_due_while_the_driver_cannot_send() {
    let mut node = started();
    node.ask(START, LeaderRequest::Confirm { for_ms: 0 }).unwrap();
    for _ in 0..100 {
        let due = node.poll_timeout().unwrap();
        node.handle_timeout(due);
        assert!(node.poll_timeout().unwrap() > due);
    }
}
