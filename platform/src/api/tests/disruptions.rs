//! Tests of what a node does when its `VMClock` shows a pause, a live migration or a restored snapshot.

use std::fs;

use midge::clockbound::{ClockStatus, Layout};
use midge::council::Role;
use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};
use serde_json::json;

use super::clock::Source;
use super::cluster::founded;
use super::*;
use crate::clock::disruptions::Disruption;
use crate::clock::tests::writer::{self, Now, fresh};

#[test]
fn missing_vm_clock_is_an_error_and_a_changed_marker_means_disrupted() {
    let source = Source::new("marker");
    let mut segment = fresh(Layout::V3, Now::read(), 60_000_000_000);
    segment.disruption_support = true;
    segment.disruption_marker = u64::MAX;
    source.write(&segment);
    let mut world = source.world();
    let answer = world.ask(&get("/v1/clock")).take_only_answer();
    assert_eq!(answer.status, 503);
    let error = json(&answer)["error"].as_str().unwrap().to_string();
    assert!(error.contains(&format!("{}: No such file", source.device)), "{error}");
    assert!(error.contains("mount it") && error.contains("PrivateDevices=no"), "{error}");
    for (marker, status) in [(u64::MAX, "synchronized"), (5, "disrupted")] {
        fs::write(source.device, writer::vm_clock(marker)).unwrap();
        source.write(&segment);
        let mut world = source.world();
        let answer = json(&world.ask(&get("/v1/clock")).take_only_answer());
        assert_eq!((&answer["status"], &answer["layout"]), (&json!(status), &json!(3)));
        assert_eq!(answer["disruption_marker"], u64::MAX.to_string());
    }
}

/// The marker of the `VMClock` changes between two good readings. In the second run, the files of the clock are also
/// missing for a while between these readings.
#[test]
fn disruption_between_two_readings_ends_the_leadership_once() {
    for files_vanish in [false, true] {
        let source = Source::new("disrupted");
        let write = |marker: u64| {
            let mut segment = fresh(Layout::V3, Now::read(), 60_000_000_000);
            segment.disruption_support = true;
            segment.disruption_marker = marker;
            fs::write(source.device, writer::vm_clock(marker)).unwrap();
            source.write(&segment)
        };
        let mut world = founded(1, 0);
        world.app.time = source.time();
        let daemon = write(5);
        let valid =
            |world: &mut World<Cluster>| world.request_json("GET /v1/leader").1["valid"].take();
        assert_eq!(world.request_json("GET /v1/clock").1["status"], "synchronized");
        assert_eq!(valid(&mut world), "yes");
        if files_vanish {
            daemon.begin();
            fs::remove_file(&source.path).unwrap();
            // The reader would keep the mapping of a file that is only removed.
            writer::resize(source.device.as_ref(), 0);
            fs::remove_file(source.device).unwrap();
            assert_eq!(world.ask(&get("/v1/clock")).take_only_answer().status, 503);
            assert_eq!(valid(&mut world), "yes");
        }
        write(6);
        assert_eq!(world.request_json("GET /v1/clock").1["status"], "synchronized");
        assert_eq!(valid(&mut world), "no");
        // The node is elected again. The next reading finds the same marker, so it must not end the new leadership.
        world.run_ms(10_000);
        let role = |world: &World<Cluster>| world.app.nodes[0].kernel().role();
        assert_eq!(role(&world), Role::Leader);
        assert_eq!(world.request_json("GET /v1/clock").1["status"], "synchronized");
        assert_eq!(
            (valid(&mut world), role(&world)),
            ("yes".into(), Role::Leader),
            "one disruption ends only one leadership"
        );
    }
}

/// A leader without a key and without ClockBound, on a machine whose `VMClock` has the marker 5.
fn leader_beside_a_vm_clock(source: &Source) -> World<Cluster> {
    fs::write(source.device, writer::vm_clock(5)).unwrap();
    let mut world = founded(1, 0);
    world.app.time = TrueTime::new(&[], source.device, 500);
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "yes");
    world
}

#[test]
fn new_marker_ends_the_leadership_without_clockbound() {
    let source = Source::new("marker-alone");
    let mut world = leader_beside_a_vm_clock(&source);
    fs::write(source.device, writer::vm_clock(6)).unwrap();
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "no");
    assert_eq!(world.app.time.take_disruption(), Some(Disruption::Paused));
}

fn new_node(has_key: bool) -> Box<Node<4>> {
    let mut node = Box::new(Node::EMPTY);
    if has_key {
        let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
        node.set_keys(keyring, Sealing::Require, [1; SESSION_BYTES]);
    }
    node
}

#[test]
fn node_warns_of_a_vm_clock_that_exists_but_cannot_be_read() {
    let source = Source::new("unreadable");
    let warns = |has_key| {
        let mut time = source.time();
        time.refresh(&mut new_node(has_key));
        time.has_warned
    };
    assert!(!warns(false) && !warns(true));
    fs::create_dir(source.device).unwrap();
    assert!(warns(false) && warns(true));
}

/// The sequence number at byte 12 is odd while the hypervisor writes.
#[test]
fn unfinished_write_of_the_hypervisor_ends_one_leadership_and_hides_no_marker() {
    let source = Source::new("marker-stuck");
    let mut world = leader_beside_a_vm_clock(&source);
    writer::patch(source.device.as_ref(), 12, &1_u32.to_le_bytes());
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "no");
    assert_eq!(world.app.time.take_disruption(), Some(Disruption::Suspected));
    assert!(!world.app.time.has_warned, "the operator has nothing to mend");
    world.run_ms(10_000);
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "yes");
    fs::write(source.device, writer::vm_clock(6)).unwrap();
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "no");
    // A lesser disruption must not hide that this process may be a copy.
    writer::patch(source.device.as_ref(), 12, &3_u32.to_le_bytes());
    world.request_json("GET /v1/leader");
    assert_eq!(world.app.time.take_disruption(), Some(Disruption::Paused));
}

/// The machine is disrupted while the node waits for the leader's answer. The node cannot know whether this answer is
/// still valid, so it asks again.
#[test]
fn leader_is_asked_again_after_a_disruption() {
    let source = Source::new("asked");
    let mut segment = source.fresh();
    let daemon = source.write(&segment);
    let mut world = founded(4, 1);
    world.app.time = source.time();
    assert_eq!(world.request_json("GET /v1/clock").1["status"], "synchronized");
    let mut client = world.connect();
    client.send(&get("/v1/leader?confirm=1"));
    world.exchange(&mut client);
    world.run_ms(40);
    segment.status = ClockStatus::Disrupted;
    daemon.update(&segment);
    world.exchange(&mut client);
    assert!(client.take().is_none(), "the node does not pass on the first answer");
    world.run_ms(40);
    world.exchange(&mut client);
    assert_eq!(json(&client.take_only_answer())["valid"], "yes");
}
