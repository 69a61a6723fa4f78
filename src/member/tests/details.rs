//! Names and tags that are too long for their short forms, or for the member table.

use std::format;
use std::string::String;
use std::vec::Vec;

use super::world::{World, address};
use crate::config::short_name;
use crate::limits::{SHORT_NAME_BYTES, SHORT_TAGS_BYTES, TAGS_BYTES};
use crate::wire::{Section, open};
use crate::{Config, ConfigError, Event, Instant, Node};

const LONG_NAME: &str = "prometheus-alertmanager-59b955578d-9sgmv";

/// Two tags, which have `length` bytes together: `zone=a`, and a long one.
fn tags(length: usize) -> String {
    format!("zone=a,note={}", "v".repeat(length - 12))
}

impl World {
    /// Whether all running nodes know that this host has this name and these tags.
    fn all_know(&self, host: u8, name: &str, tags: &str) -> bool {
        self.peers.iter().filter(|peer| peer.up).all(|peer| {
            let member = peer.node.member(address(host));
            member.is_some_and(|member| member.name == name && member.tags == tags)
        })
    }
}

#[test]
fn long_name_and_tags_reach_all_members() {
    let mut world = World::cluster(3);
    world.recorded = Some(Vec::new());
    let late = world.start_with(4, 9_000, |config| config.name = LONG_NAME);
    let now = world.now;
    world.peers[late].node.join(now, address(1)).unwrap();
    assert!(world.run_until(5_000, |world| world.all_know(4, LONG_NAME, "")).is_some());
    for tags in [tags(TAGS_BYTES), tags(SHORT_TAGS_BYTES), String::new(), tags(300)] {
        let now = world.now;
        world.peers[late].node.set_tags(now, &tags).unwrap();
        assert!(world.run_until(5_000, |world| world.all_know(4, LONG_NAME, &tags)).is_some());
    }
    // The fields `name` and `tags` have only short texts. The whole name and the rest of the tags are in later fields.
    let mut short_names = 0;
    for (_, _, bytes) in world.recorded.take().unwrap() {
        for section in open("default", &bytes).unwrap().sections() {
            let details = match section {
                Section::Details(details) => details,
                Section::Hello(hello) => hello.details,
                _ => continue,
            };
            assert!(details.name.len() <= SHORT_NAME_BYTES);
            assert!(details.tags.len() <= SHORT_TAGS_BYTES);
            short_names += u32::from(details.name == short_name(LONG_NAME));
        }
    }
    assert!(short_names > 0);
}

#[test]
fn table_without_room_for_all_tags_keeps_the_first_tag_of_each_member_and_reports_the_cut() {
    let mut world = World::cluster(8);
    for at in 0..8 {
        let now = world.now;
        world.peers[at].node.set_tags(now, &tags(TAGS_BYTES)).unwrap();
    }
    world.run_ms(5_000);
    for (at, peer) in world.peers.iter().enumerate() {
        let cut = |event: &Event| matches!(event, Event::TagsCut { .. });
        assert_eq!(peer.events.iter().filter(|event| cut(event)).count(), 1, "once a minute");
        for (_, member) in peer.node.members(0) {
            assert!(member.name.starts_with("node-"));
            assert!(member.tags == "zone=a" || member.tags == tags(TAGS_BYTES));
            assert!(!member.own || member.tags.len() == TAGS_BYTES, "node {at} keeps its own tags");
        }
    }
    // Shorter tags make room again.
    for at in 0..8 {
        let now = world.now;
        world.peers[at].node.set_tags(now, "zone=b").unwrap();
    }
    let all =
        |world: &World| (1..=8).all(|host| world.all_know(host, &format!("node-{host}"), "zone=b"));
    assert!(world.run_until(5_000, all).is_some());
}

/// While its member table has room, a node stores all tags of a member, even if they are long. When the node itself or
/// other members need the room, the node drops the last of these tags.
#[test]
fn report_of_cut_tags_names_a_member_whose_tags_are_cut() {
    let many = [(1, TAGS_BYTES), (2, TAGS_BYTES), (3, TAGS_BYTES)];
    for last in [&[(0, 300)][..], &[(4, 105), (5, 105)]] {
        let mut world = World::cluster(6);
        for (at, length) in [&many, last].concat() {
            let now = world.now;
            world.peers[at].node.set_tags(now, &tags(length)).unwrap();
            world.run_ms(3_000);
        }
        let peer = &world.peers[0];
        let cut = peer.events.iter().filter_map(|event| match event {
            Event::TagsCut { address } => Some(peer.node.member(*address).unwrap().tags),
            _ => None,
        });
        assert_eq!(cut.collect::<Vec<_>>(), ["zone=a"], "{last:?}");
    }
}

#[test]
fn small_table_refuses_tags_for_which_it_has_no_room() {
    // With 5 rows, a member table has 288 bytes for the name and the tags of its own node. The name `a` leaves 287
    // bytes for the tags.
    let (long, short) = (tags(288), tags(287));
    let config = |tags| Config { tags, ..Config::new("a", address(1)) };
    let longest = tags(TAGS_BYTES);
    for (rows, tags, expected) in [
        (5, &long, Err(ConfigError::Tags)),
        (5, &short, Ok(())),
        (6, &long, Ok(())),
        (12, &longest, Ok(())),
    ] {
        assert_eq!(config(tags).validate(rows), expected, "{rows} rows");
    }
    let mut node = Node::<5>::EMPTY;
    node.init(&config(&short), [1; 32], 1, Instant::ZERO).unwrap();
    assert_eq!(node.set_tags(Instant::ZERO, &long), Err(ConfigError::Tags));
    assert_eq!(node.status().own.tags, short);
}
