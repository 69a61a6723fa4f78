//! Nodes join, fail, return and leave. Operators forget members and change tags.

use std::collections::BTreeSet;
use std::vec::Vec;

use super::lone::{FIRST, LARGE, Lone, details, rumour, rumours};
use super::world::{N, World, address};
use crate::limits::MTU_BYTES;
use crate::member::table::Flags;
use crate::member::{Incarnation, State};
use crate::wire::open;
use crate::{Address, Change, ConfigError, Duration, Event, ForgetError, Instant, Reject};

#[test]
fn two_nodes_join_and_know_each_other() {
    let mut world = World::new();
    let a = world.start(1, 1_000);
    let b = world.start(2, 2_000);
    world.peers[b].node.join(world.now, address(1)).unwrap();
    world.run_ms(2_500);
    assert!(world.is_one_view(2));
    let member = world.peers[a].node.member(address(2)).unwrap();
    assert_eq!((member.name, member.incarnation.epoch), ("node-2", 2_000));
    assert!(world.peers[a].node.member(address(2)).unwrap().rtt_us > 0);
    assert_eq!(world.peers[b].node.member(address(1)).unwrap().name, "node-1");
    assert!(world.peers[b].events.contains(&Event::Joined));
    assert_eq!(world.changes(a, 2), [Change::Joined]);
    assert_eq!(world.changes(b, 1), [Change::Joined]);
}

#[test]
fn nodes_that_join_through_one_seed_know_all_details() {
    let world = World::cluster(12);
    for (at, peer) in world.peers.iter().enumerate() {
        for host in 1..=12 {
            let member = peer.node.member(address(host)).unwrap();
            assert_eq!(member.name, std::format!("node-{host}"), "details at {at}");
        }
    }
}

/// A node needs several steps to search a large table for members without details. Here, a new member joins between two
/// of these steps.
#[test]
fn member_that_joins_during_a_search_for_missing_details_is_asked_in_this_search_or_the_next() {
    // The place of the new member in the order of the search depends on the number of members.
    for host in 180..=200 {
        let mut lone = Lone::<LARGE>::among(2..host);
        lone.run_ms(250);
        assert!(lone.swim.gossip.details_at > 0, "a search has begun");
        lone.receive_sections(2, rumours(&[rumour(host, FIRST, State::Alive)]));
        let mut sent = Vec::new();
        while lone.swim.gossip.details_at > 0 {
            sent.append(&mut lone.run_ms(50));
        }
        let asks = |bytes: &[u8]| open("default", bytes).unwrap().header.wants_details;
        let is_asked = sent.iter().any(|(to, bytes)| *to == address(host) && asks(bytes));
        let is_next_search_planned = lone.swim.gossip.details_after < Instant::FAR_FUTURE;
        assert!(is_asked || is_next_search_planned, "host {host}");
    }
}

/// Host 3 never sends its details. After each change of the table, the node searches again for members without details.
#[test]
fn member_without_details_is_asked_once_a_period_while_other_rows_change() {
    let mut lone = Lone::<LARGE>::among([2]);
    lone.receive_sections(2, rumours(&[rumour(3, FIRST, State::Alive)]));
    let slot = lone.swim.find(&address(3)).unwrap();
    let mut periods = Vec::new();
    for host in 4..53 {
        lone.introduce(host, FIRST, &details(host)).unwrap();
        let end = lone.now + Duration::from_millis(100);
        while lone.swim.poll_timeout().is_some_and(|due| due <= end) {
            lone.wake(Duration::ZERO);
            if lone.swim.row(slot).flags.has(Flags::REQUEST_DETAILS) {
                periods.push(lone.swim.setup.period_number(lone.now));
            }
            lone.send();
        }
        lone.now = end;
    }
    assert_eq!(periods, [0, 1, 2, 3, 4]);
}

/// In a cluster of two, a node may have news about the other node, but no third node to send it to. Such news must not
/// keep the gossip timer running.
#[test]
fn node_wakes_up_no_more_often_in_a_cluster_of_two_than_in_one_of_three() {
    let count_timeouts = |size| {
        let mut world = World::cluster(size);
        world.run_ms(30_000);
        let mut timeouts = BTreeSet::new();
        for _ in 0..10_000 {
            world.run_ms(1);
            timeouts.insert(world.peers[0].node.poll_timeout());
        }
        timeouts.len()
    };
    let [two, three] = [2, 3].map(count_timeouts);
    assert!(two <= three, "{two} timeouts with two nodes, {three} with three");
}

#[test]
fn crashed_member_is_suspected_and_then_failed_on_all_nodes() {
    let mut world = World::cluster(5);
    world.peers[4].up = false;
    world.run_ms(20_000);
    for at in 0..4 {
        assert_eq!(world.state(at, 5), Some(State::Failed));
        let changes = world.changes(at, 5);
        assert_eq!(
            changes[changes.len() - 2..],
            [Change::Suspected, Change::Failed],
            "{changes:?}"
        );
    }
    assert!(world.is_one_view(4));
}

#[test]
fn restarted_node_replaces_its_earlier_life() {
    let mut world = World::cluster(4);
    world.peers[3].up = false;
    world.run_ms(20_000);
    let again = world.start(4, 9_000);
    world.peers[again].node.join(world.now, address(1)).unwrap();
    world.run_ms(3_000);
    assert!(world.is_one_view(4));
    assert_eq!(world.peers[0].node.member(address(4)).unwrap().incarnation.epoch, 9_000);
}

/// Host 4 first runs with the epoch 1,004, and then restarts with a lower one.
#[test]
fn node_whose_clock_went_backwards_refutes_its_earlier_life() {
    for epoch in [0, 7] {
        let mut world = World::cluster(4);
        world.peers[3].up = false;
        world.run_ms(20_000);
        let again = world.start(4, epoch);
        world.peers[again].node.join(world.now, address(1)).unwrap();
        world.run_ms(3_000);
        assert!(world.is_one_view(4), "epoch {epoch}");
        let incarnation = world.peers[0].node.member(address(4)).unwrap().incarnation;
        assert!(incarnation > Incarnation { epoch: 1_004, refutation: 0 });
    }
}

/// Without a clock, the epoch is always 0. So host 4 has the same incarnation before and after its restart.
#[test]
fn node_without_a_clock_is_known_by_its_new_details_after_a_quick_restart() {
    let mut world = World::new();
    for host in 1..=4 {
        let peer = world.start(host, 0);
        world.peers[peer].node.join(world.now, address(1)).unwrap();
    }
    world.run_ms(20_000);
    world.peers[3].up = false;
    world.run_ms(100);
    let again = world.start_with(4, 0, |config| config.tags = "firmware=2");
    world.peers[again].node.join(world.now, address(1)).unwrap();
    world.run_ms(3_000);
    assert!(world.is_one_view(4));
    for at in 0..3 {
        let member = world.peers[at].node.member(address(4)).unwrap();
        assert_eq!((member.tags, member.state), ("firmware=2", State::Alive), "at {at}");
        assert!(!world.changes(at, 4).contains(&Change::Failed));
    }
}

/// Host 4 has no seeds after its restarts, so it sends no hello: the members find it by their probes.
#[test]
fn node_without_a_clock_is_known_by_its_new_details_even_if_no_member_gets_its_hello() {
    let mut world = World::new();
    for host in 1..=4 {
        let peer = world.start(host, 0);
        world.peers[peer].node.join(world.now, address(1)).unwrap();
    }
    world.run_ms(20_000);
    for tags in ["firmware=2", "firmware=3", "firmware=4"] {
        world.peers.last_mut().unwrap().up = false;
        world.start_with(4, 0, |config| config.tags = tags);
        world.run_ms(10_000);
        assert!(world.is_one_view(4));
        for (at, peer) in world.peers[..3].iter().enumerate() {
            let member = peer.node.member(address(4)).unwrap();
            assert_eq!((member.tags, member.state), (tags, State::Alive), "at {at}");
        }
    }
}

#[test]
fn member_that_has_left_is_not_declared_failed_when_it_stops() {
    let mut world = World::cluster(5);
    let now = world.now;
    world.peers[2].node.leave(now);
    world.run_ms(3_500);
    assert!(world.peers[2].node.has_left());
    assert!(world.peers[2].events.contains(&Event::Left));
    world.peers[2].up = false;
    for at in [0, 1, 3, 4] {
        assert_eq!(world.state(at, 3), Some(State::Left));
        assert_eq!(world.changes(at, 3).last(), Some(&Change::Left));
    }
    world.run_ms(20_000);
    for at in [0, 1, 3, 4] {
        assert_eq!(world.changes(at, 3).last(), Some(&Change::Left));
    }
}

#[test]
fn nodes_that_pause_until_others_declare_them_failed_become_alive_again() {
    let mut world = World::cluster(6);
    world.peers[3..].iter_mut().for_each(|peer| peer.up = false);
    world.run_ms(60_000);
    assert!((0..3).all(|at| world.view(at).len() == 3));
    world.peers[3..].iter_mut().for_each(|peer| peer.up = true);
    world.run_ms(10_000);
    assert!(world.is_one_view(6));
    assert_eq!(world.peers[0].node.status().suspect, 0);
    for at in 0..3 {
        for host in 4..=6 {
            let changes = world.changes(at, host);
            let failed = changes.iter().rposition(|change| *change == Change::Failed).unwrap();
            assert!(changes[failed..].contains(&Change::Joined), "{host} at {at}: {changes:?}");
        }
    }
}

/// While host 1 is cut off, it declares the last host failed. Then the last host leaves. Host 1 cannot learn this by
/// comparing digests, because they cover only live members.
#[test]
fn node_that_was_cut_off_learns_which_members_have_left_since() {
    for size in [3, 5, 12] {
        let mut world = World::cluster(size);
        let others = usize::from(size) - 1;
        let (last_peer, last) = (others, size);
        world.cut_off = Some(address(1));
        world.run_ms(40_000);
        assert_eq!(world.state(0, last), Some(State::Failed));
        if size == 3 {
            // In a cluster of three, only host 2 can tell host 1 that the last host has left. Here, host 2 also
            // restarts while host 1 is cut off.
            world.peers[1].up = false;
            let again = world.start(2, 9_000);
            world.peers[again].node.join(world.now, address(last)).unwrap();
            world.run_ms(5_000);
        }
        let now = world.now;
        world.peers[last_peer].node.leave(now);
        world.run_ms(20_000);
        world.peers[last_peer].up = false;
        world.cut_off = None;
        let knows =
            |world: &World| world.is_one_view(others) && world.state(0, last) == Some(State::Left);
        assert!(world.run_until(30_000, knows).is_some(), "{size}: {:?}", world.state(0, last));
    }
}

/// The other nodes forget a member 10 minutes after it has left. The paused node still has this member in its table, as
/// alive.
#[test]
fn node_that_was_paused_for_long_does_not_bring_back_members_that_have_left() {
    let mut world = World::cluster(4);
    world.peers[0].up = false;
    world.run_ms(30_000);
    let now = world.now;
    world.peers[3].node.leave(now);
    world.run_ms(11 * 60_000);
    world.peers[3].up = false;
    world.peers[0].up = true;
    world.run_ms(60_000);
    assert!(world.is_one_view(3), "{:?}", world.view(0));
    for at in [1, 2] {
        let changes = world.changes(at, 4);
        assert_eq!(changes.last(), Some(&Change::Left), "{changes:?}");
    }
}

/// Only one side runs at a time, so the two sides cannot reach each other.
#[test]
fn both_sides_of_a_partition_merge_after_each_has_forgotten_the_other() {
    let mut world = World::cluster(6);
    for (running, silent) in [(0..3, 3..6), (3..6, 0..3)] {
        for (at, peer) in world.peers.iter_mut().enumerate() {
            peer.up = running.contains(&at);
        }
        world.run_ms(60_000);
        let now = world.now;
        for at in silent {
            let gone = world.peers[at].address;
            assert_eq!(world.peers[running.start].node.forget(now, gone), Ok(()));
        }
        world.run_ms(20_000);
        assert!(running.clone().all(|at| world.peers[at].node.status().left == 3));
    }
    for peer in &mut world.peers {
        peer.up = true;
    }
    world.run_ms(15_000);
    assert!(world.is_one_view(6), "{:?}", world.view(0));
    assert_eq!(world.peers[0].node.status().suspect, 0);
}

#[test]
fn full_table_refuses_new_members_and_reports_it() {
    let mut world = World::new();
    for host in 1..=20 {
        let peer = world.start(host, 1_000);
        world.peers[peer].node.join(world.now, address(1)).unwrap();
    }
    world.run_ms(15_000);
    let status = world.peers[0].node.status();
    assert_eq!(status.alive as usize, N);
    assert!(status.partial);
    let events = &world.peers[0].events;
    assert!(events.contains(&Event::Partial(true)));
    assert!(events.iter().any(|event| matches!(event, Event::TableFull { .. })));
}

#[test]
fn datagrams_with_bad_sources_sizes_versions_or_checksums_are_rejected() {
    let mut world = World::cluster(2);
    let now = world.now;
    let node = &mut world.peers[0].node;
    let usable = Address::v4([10, 9, 9, 9], 1);
    for (from, bytes, reject) in [
        (Address::v4([10, 0, 0, 2], 0), &[0_u8; 30][..], Reject::Source),
        (Address::v4([224, 0, 0, 1], 9), &[0; 30], Reject::Source),
        (Address::v4([255; 4], 9), &[0; 30], Reject::Source),
        (address(1), &[0; 30], Reject::Own),
        (usable, &[0; 16], Reject::Short),
        (usable, &[0; 1_201], Reject::Long),
        (usable, &[0; 30], Reject::Version),
        (usable, &[1; 30], Reject::Checksum),
    ] {
        let before = node.stats().rejects[reject.index()];
        assert_eq!(node.handle_datagram(now, from, bytes), Err(reject));
        assert_eq!(node.stats().rejects[reject.index()], before + 1);
    }
    assert!(node.poll_transmit(now, &mut [0; MTU_BYTES]).is_none(), "no answer");
}

#[test]
fn forgotten_member_is_marked_as_left_on_all_nodes() {
    let mut world = World::cluster(4);
    let now = world.now;
    let node = &mut world.peers[0].node;
    assert_eq!(node.forget(now, address(9)), Err(ForgetError::Unknown));
    assert_eq!(node.forget(now, address(4)), Err(ForgetError::Live));
    world.peers[3].up = false;
    assert!(world.run_until(30_000, |world| world.all_hold(4, State::Failed)).is_some());
    // Wait until gossip has stopped spreading the failure.
    world.run_ms(10_000);
    let now = world.now;
    assert_eq!(world.peers[0].node.forget(now, address(4)), Ok(()));
    assert!(world.run_until(2_000, |world| world.all_hold(4, State::Left)).is_some());
    for at in 0..3 {
        assert_eq!(world.changes(at, 4).last(), Some(&Change::Left));
    }
    let now = world.now;
    assert_eq!(world.peers[1].node.forget(now, address(4)), Ok(()), "a second time");
}

#[test]
fn second_forget_marks_the_member_as_left_on_a_node_that_missed_the_first() {
    let mut world = World::cluster(4);
    world.peers[3].up = false;
    world.run_ms(40_000);
    for at in [0, 1] {
        assert_eq!(world.state(2, 4), Some(State::Failed));
        world.cut_off = (at == 0).then(|| address(3));
        let now = world.now;
        assert_eq!(world.peers[at].node.forget(now, address(4)), Ok(()));
        world.run_ms(900);
        world.cut_off = None;
        world.run_ms(10_000);
    }
    assert!(world.all_hold(4, State::Left), "{:?}", world.state(2, 4));
}

#[test]
fn new_tags_raise_the_incarnation_and_reach_all_members() {
    let mut world = World::cluster(5);
    let (now, before) = (world.now, world.own_incarnation(2));
    let node = &mut world.peers[2].node;
    assert_eq!(node.set_tags(now, "role"), Err(ConfigError::Tags));
    assert_eq!(node.set_tags(now, ""), Ok(()), "the same tags");
    assert_eq!(world.own_incarnation(2), before);
    assert_eq!(world.peers[2].node.set_tags(now, "role=web"), Ok(()));
    let after = Incarnation { refutation: before.refutation + 1, ..before };
    assert_eq!(world.own_incarnation(2), after);
    let seen = |world: &World| {
        let mut members = world.peers.iter().map(|peer| peer.node.member(address(3)).unwrap());
        members.all(|member| member.tags == "role=web" && member.incarnation == after)
    };
    assert!(world.run_until(2_000, seen).is_some());
    for at in [0, 1, 3, 4] {
        assert_eq!(world.changes(at, 3).last(), Some(&Change::Updated));
    }
    let now = world.now;
    world.peers[2].node.leave(now);
    assert_eq!(world.peers[2].node.set_tags(now, "role=db"), Err(ConfigError::Leaving));
}

/// With a linger time of 3 s, the node stops earlier, because it has told the other members often enough that it
/// leaves.
#[test]
fn leaving_node_stops_after_its_linger_time_at_the_latest() {
    for (linger_ms, gone_after_ms) in [(300, 300), (3_000, 600)] {
        let mut lone = Lone::<4>::with(|config| config.linger_ms = linger_ms);
        for host in [2, 3] {
            lone.introduce(host, FIRST, &details(host)).unwrap();
        }
        lone.events();
        lone.swim.leave(lone.now);
        let sent = lone.run_ms(gone_after_ms - 1);
        assert!(sent.len() >= 4 && !lone.swim.has_left(), "the node is still leaving");
        lone.run_ms(2);
        assert!(lone.swim.has_left(), "{linger_ms}");
        assert_eq!(lone.swim.poll_timeout(), None);
        assert_eq!(lone.events(), [Event::Left]);
    }
}

#[test]
fn node_without_other_members_leaves_at_once() {
    let mut world = World::new();
    let alone = world.start(1, 1_000);
    let now = world.now;
    world.peers[alone].node.leave(now);
    assert!(world.peers[alone].node.has_left());
    world.run_ms(1);
    assert!(world.peers[alone].events.contains(&Event::Left));
    assert_eq!(world.datagrams_sent(), 0);
}

#[test]
fn node_that_has_left_ignores_all_input() {
    let mut world = World::cluster(3);
    let now = world.now;
    world.peers[0].node.leave(now);
    world.run_ms(3_500);
    let before = world.peers[0].node.stats();
    world.run_ms(5_000);
    assert_eq!(world.peers[0].node.stats(), before);
    let now = world.now;
    assert!(world.peers[0].node.join(now, address(2)).is_err());
}
