//! False statements about members, forged or caused by wrong clocks. The cluster has to recover from them. In tests
//! with [`Lone`], host 1 is the node under test.

use super::lone::{FIRST, Lone, craft, details, rumour, rumours, sections};
use super::world::{Peer, World, address};
use crate::limits::{ACCUSATIONS_PER_PERIOD, EPOCH_END, EPOCH_RUMOUR_END, REFUTATION_END};
use crate::member::{Incarnation, State};
use crate::rng::Rng;
use crate::wire::{Header, Rumour, Section};
use crate::{Change, Duration, Instant};
use std::vec::Vec;

/// Unix milliseconds of the year 2025.
const CLOCK: u64 = 1_750_000_000_000;
const DAY_MS: u64 = 24 * 3_600_000;
/// Unix milliseconds of the year 2050.
const CLOCK_2050: u64 = 2_540_000_000_000;

/// The most datagrams that five nodes may send in a second. For each node, these are 15 datagrams of gossip, 5 for its
/// probe, 5 answers and 5 corrections.
pub(super) const DATAGRAMS_OF_FIVE: u64 = 5 * (15 + 5 + 5 + 5);

#[test]
fn nodes_that_disagree_about_an_incarnation_do_not_correct_each_other_without_end() {
    let mut world = World::cluster(5);
    world.run_ms(15_000);
    for jump in [1_000, 5_000] {
        let Incarnation { epoch, refutation } = world.own_incarnation(1);
        let ahead = Incarnation { epoch, refutation: refutation + jump };
        world.inject_rumours(0, 2, &[rumour(2, ahead, State::Alive)]);
        let busiest = world.busiest_second(10);
        assert!(busiest <= DATAGRAMS_OF_FIVE, "{busiest} in a second");
    }
    world.run_ms(30_000);
    assert!(world.is_one_view(5), "finally all nodes agree");
}

#[test]
fn member_with_an_outdated_incarnation_is_corrected_five_times_a_period() {
    let mut lone = Lone::<4>::among([2, 3]);
    let newer = Incarnation { refutation: 7, ..FIRST };
    lone.receive_sections(3, rumours(&[rumour(2, newer, State::Alive)]));
    lone.send();
    // The member's own datagrams still have the older incarnation.
    let mut corrections = 0;
    for _ in 0..1_000 {
        lone.receive_sections(2, |_| {});
        corrections += lone.send().iter().filter(|(to, _)| *to == address(2)).count();
        lone.now += Duration::from_millis(1);
    }
    assert_eq!(corrections, 5);
}

/// The sender suspects a member that has already refuted the suspicion. Without a correction, the sender may declare
/// this member failed.
#[test]
fn sender_of_outdated_rumours_is_corrected_five_times_a_period() {
    let mut lone = Lone::<4>::among([2, 3, 4]);
    let refuted = rumour(2, Incarnation { refutation: 7, ..FIRST }, State::Alive);
    lone.receive_sections(3, rumours(&[refuted]));
    // Gossip soon stops sending the refutation, but the corrections go on.
    let mut corrections = 0;
    for _ in 0..3_000 {
        lone.receive_sections(4, rumours(&[rumour(2, FIRST, State::Suspect)]));
        for (to, bytes) in lone.send() {
            let tells = |section| match section {
                Section::Rumours(mut rumours) => rumours.any(|rumour| rumour == refuted),
                _ => false,
            };
            let is_correction = to == address(4) && sections(&bytes).into_iter().any(tells);
            corrections += usize::from(is_correction);
        }
        lone.now += Duration::from_millis(1);
    }
    assert_eq!(corrections, 3 * 5);
}

/// Forges a suspicion. Its epoch is near the highest one that the other nodes believe. The suspected member has to
/// refute it. Then the member restarts with a lower epoch, and the others have to accept the member again.
fn forge_and_recover(first_epoch: u64, forged_epoch: u64) {
    let mut world = World::cluster_of_epoch(5, first_epoch);
    let forged = Incarnation { epoch: forged_epoch, refutation: REFUTATION_END - 1 };
    world.inject_rumours(0, 2, &[rumour(2, forged, State::Suspect)]);
    assert_eq!(world.peers[0].node.stats().epochs_ignored, 0, "the forged epoch is believed");
    let alive = |world: &World| world.all_hold(2, State::Alive);
    assert!(world.run_until(3_000, alive).is_some(), "refuted");
    assert!(world.own_incarnation(1) > forged);
    world.peers[1].up = false;
    world.run_ms(30_000);
    let again = world.start(2, first_epoch + 60_000);
    world.peers[again].node.join(world.now, address(1)).unwrap();
    assert!(world.run_until(10_000, alive).is_some(), "the restarted member is accepted");
    for _ in 0..60 {
        world.run_ms(1_000);
        assert!(alive(&world), "and stays alive");
    }
    assert!(world.is_one_view(5));
}

#[test]
fn cluster_without_clocks_recovers_from_a_forged_epoch() {
    forge_and_recover(1_000, EPOCH_RUMOUR_END - 1);
}

#[test]
fn cluster_with_clocks_recovers_from_a_forged_epoch() {
    forge_and_recover(CLOCK, CLOCK + DAY_MS);
}

/// A node believes any epoch that a member states about itself.
#[test]
fn cluster_recovers_from_a_forged_header_with_the_greatest_epoch() {
    for first_epoch in [1_000, CLOCK] {
        let mut world = World::cluster_of_epoch(5, first_epoch);
        let last = Incarnation { epoch: EPOCH_END - 1, refutation: REFUTATION_END - 1 };
        let header = Header { incarnation: last, ..world.header_of(1) };
        world.inject(0, address(2), &craft(&header, |_| {})).unwrap();
        assert_eq!(world.peers[0].node.member(address(2)).unwrap().incarnation, last);
        world.run_ms(5_000);
        assert!(world.all_hold(2, State::Alive));
        world.peers[1].up = false;
        world.run_ms(30_000);
        assert!(world.all_hold(2, State::Failed));
        let again = world.start(2, first_epoch + 60_000);
        world.peers[again].node.join(world.now, address(1)).unwrap();
        let repaired = |world: &World| world.is_one_view(5);
        assert!(world.run_until(10_000, repaired).is_some(), "the restarted member is accepted");
        assert!(world.peers[0].node.member(address(2)).unwrap().incarnation < last);
    }
}

/// In its first life, the member has an epoch in the future. When it returns, its epoch is earlier, and the others have
/// to accept it.
#[test]
fn member_whose_clock_was_days_ahead_joins_again_with_the_right_time() {
    for (size, ahead_days) in [(3, 2), (3, 400), (12, 2)] {
        let mut world = World::cluster_of_epoch(size - 1, CLOCK);
        let ahead = world.start(size, CLOCK + ahead_days * DAY_MS);
        world.peers[ahead].node.join(world.now, address(1)).unwrap();
        let has_all = |world: &World| world.is_one_view(usize::from(size));
        assert!(world.run_until(20_000, has_all).is_some(), "{:?}", world.view(0));
        world.peers[ahead].up = false;
        world.run_ms(30_000);
        assert!(world.all_hold(size, State::Failed));
        let again = world.start(size, CLOCK + 60_000);
        world.peers[again].node.join(world.now, address(1)).unwrap();
        assert!(world.run_until(20_000, has_all).is_some(), "{size} nodes: {:?}", world.view(0));
        for _ in 0..60 {
            world.run_ms(1_000);
            assert!(world.all_hold(size, State::Alive), "and stays alive");
        }
    }
}

/// Two members have clocks that are days ahead, and one of them restarts with the right time. While the other one is
/// live, the nodes still believe epochs in the future. So the restarted member has to refute rumours about its earlier
/// life.
#[test]
fn member_restarts_with_the_right_time_while_the_clock_of_another_is_days_ahead() {
    for (size, ahead_days) in [(3, 2), (4, 2), (5, 400), (12, 2)] {
        let mut world = World::cluster_of_epoch(size - 2, CLOCK);
        for host in [size - 1, size] {
            let ahead = world.start(host, CLOCK + ahead_days * DAY_MS + u64::from(host));
            world.peers[ahead].node.join(world.now, address(1)).unwrap();
        }
        let has_all = |world: &World| world.is_one_view(usize::from(size));
        assert!(world.run_until(30_000, has_all).is_some(), "{:?}", world.view(0));
        world.peers[usize::from(size) - 1].up = false;
        world.run_ms(30_000);
        assert!(world.all_hold(size, State::Failed));
        let again = world.start(size, CLOCK + 60_000);
        world.peers[again].node.join(world.now, address(1)).unwrap();
        assert!(world.run_until(30_000, has_all).is_some(), "{size} nodes: {:?}", world.view(0));
        for _ in 0..60 {
            world.run_ms(1_000);
            assert!(world.all_hold(size, State::Alive), "and stays alive");
        }
    }
}

/// The node's earlier life has a greater epoch than its new life.
#[test]
fn node_whose_clock_was_days_ahead_refutes_rumours_about_its_earlier_life() {
    for state in [State::Alive, State::Suspect, State::Failed, State::Left] {
        let mut lone = Lone::<4>::with(|config| config.epoch = CLOCK);
        lone.introduce(2, FIRST, &details(2)).unwrap();
        let earlier = Incarnation { epoch: CLOCK + 2 * DAY_MS, refutation: 3 };
        lone.receive_sections(2, rumours(&[rumour(1, earlier, state)]));
        assert_eq!(lone.swim.status().own.incarnation, earlier.next(), "{state}");
    }
}

/// The member restarts before the others declare it failed. So their row for it is still live, and has an epoch in the
/// future.
#[test]
fn member_whose_clock_was_days_ahead_restarts_quickly_with_the_right_time() {
    check_quick_restart_after(CLOCK + 2 * DAY_MS);
}

#[test]
fn member_whose_clock_was_decades_ahead_restarts_quickly_with_the_right_time() {
    [EPOCH_RUMOUR_END - 1, EPOCH_RUMOUR_END, EPOCH_END - 1]
        .into_iter()
        .for_each(check_quick_restart_after);
}

fn check_quick_restart_after(wrong_epoch: u64) {
    for (size, down_ms) in [(2, 0), (2, 300), (3, 0), (3, 1_000), (5, 300), (12, 0), (12, 2_500)] {
        let mut world = World::cluster_of_epoch(size - 1, CLOCK);
        let ahead = world.start(size, wrong_epoch);
        world.peers[ahead].node.join(world.now, address(1)).unwrap();
        let has_all = |world: &World| world.is_one_view(usize::from(size));
        assert!(world.run_until(20_000, has_all).is_some(), "{:?}", world.view(0));
        world.peers[ahead].up = false;
        world.run_ms(down_ms);
        let again = world.start_with(size, CLOCK + 60_000, |config| config.name = "new");
        world.peers[again].node.join(world.now, address(1)).unwrap();
        let is_known = |world: &World| {
            let mut others = world.peers[..usize::from(size) - 1].iter();
            let row = |peer: &Peer| {
                peer.node.member(address(size)).map(|m| (m.incarnation, m.name == "new"))
            };
            others.all(|peer| row(peer) == Some((world.own_incarnation(again), true)))
                && has_all(world)
        };
        assert!(world.run_until(20_000, is_known).is_some(), "{size} nodes, {down_ms} ms");
        if size > 2 {
            let own = world.own_incarnation(again);
            world.inject_rumours(0, 1, &[rumour(size, own, State::Suspect)]);
            let refuted = |world: &World| world.own_incarnation(again) > own && is_known(world);
            assert!(world.run_until(5_000, refuted).is_some(), "{size} nodes, {down_ms} ms");
        }
    }
}

/// A node that was cut off for a while may report a suspicion, and the failure right after it. The suspected member
/// must still have one period to refute.
#[test]
fn rumour_of_failure_does_not_end_a_new_suspicion() {
    let mut lone = Lone::<8>::among(2..=6);
    for state in [State::Suspect, State::Failed] {
        lone.receive_sections(2, rumours(&[rumour(3, FIRST, state)]));
        assert_eq!(lone.state(3), Some(State::Suspect));
    }
    lone.now += Duration::from_millis(999);
    lone.receive_sections(2, rumours(&[rumour(3, FIRST, State::Failed)]));
    assert_eq!(lone.state(3), Some(State::Suspect), "the member has a period to refute");
    lone.now += Duration::from_millis(1);
    lone.receive_sections(2, rumours(&[rumour(3, FIRST, State::Failed)]));
    assert_eq!(lone.state(3), Some(State::Failed));
}

#[test]
fn rumours_with_an_epoch_too_far_ahead_are_ignored() {
    for (first_epoch, too_late) in
        [(1_000, EPOCH_RUMOUR_END), (1_000, EPOCH_END - 1), (CLOCK, CLOCK + DAY_MS + 10_000)]
    {
        let mut world = World::cluster_of_epoch(3, first_epoch);
        let before = world.peers[0].node.member(address(2)).unwrap().incarnation;
        let forged = Incarnation { epoch: too_late, refutation: 0 };
        for state in [State::Alive, State::Suspect, State::Failed, State::Left] {
            world.inject_rumours(0, 2, &[rumour(2, forged, state), rumour(1, forged, state)]);
        }
        let node = &world.peers[0].node;
        // If the epoch is below `EPOCH_RUMOUR_END`, the node does not ignore rumours about itself, but refutes them.
        let about_itself = if too_late < EPOCH_RUMOUR_END { 0 } else { 4 };
        assert_eq!(node.stats().epochs_ignored, 4 + about_itself);
        let member = node.member(address(2)).unwrap();
        assert_eq!((member.incarnation, member.state), (before, State::Alive));
    }
}

#[test]
fn epoch_far_in_the_future_is_believed_if_a_live_member_has_a_similar_epoch() {
    for epoch in [5, CLOCK] {
        let mut lone = Lone::<4>::with(|config| config.epoch = epoch);
        let [sender, newer] =
            [CLOCK_2050, CLOCK_2050 + 60_000].map(|epoch| Incarnation { epoch, refutation: 0 });
        lone.introduce(2, sender, &details(2)).unwrap();
        let header = Header { incarnation: sender, ..Header::default() };
        for state in [State::Alive, State::Left] {
            lone.receive(2, &craft(&header, rumours(&[rumour(3, newer, state)]))).unwrap();
            assert_eq!(lone.state(3), Some(state), "epoch {epoch}");
        }
    }
}

/// The member returns without a clock, and with a lower epoch.
#[test]
fn member_whose_clock_was_decades_ahead_joins_again_without_a_clock() {
    for (first_epoch, down_ms) in [(5, 0), (5, 30_000), (CLOCK, 0), (CLOCK, 30_000)] {
        let mut world = World::cluster_of_epoch(2, first_epoch);
        for (epoch, name) in [(CLOCK_2050, "ahead"), (FIRST.epoch, "new")] {
            let at = world.start_with(3, epoch, |config| config.name = name);
            world.peers[at].node.join(world.now, address(1)).unwrap();
            let knows = |peer: &Peer| peer.node.member(address(3)).is_some_and(|m| m.name == name);
            let is_known =
                |world: &World| world.is_one_view(3) && world.peers[..2].iter().all(knows);
            assert!(
                world.run_until(20_000, is_known).is_some(),
                "{first_epoch}, {down_ms} ms, {name}"
            );
            world.peers[at].up = false;
            world.run_ms(down_ms);
        }
    }
}

/// To refute a rumour, a node needs a greater incarnation than that in the rumour. So a node must not believe a rumour
/// with the greatest possible incarnation.
#[test]
fn each_believed_incarnation_can_be_refuted() {
    let mut rng = Rng::new(1);
    for first_epoch in [0, 1_000, CLOCK] {
        let mut lone = Lone::<4>::with(|config| config.epoch = first_epoch);
        lone.introduce(2, FIRST, &details(2)).unwrap();
        for _ in 0..2_000 {
            let spread = rng.below(43);
            let forged = Incarnation {
                epoch: rng.next() & ((1 << spread) - 1),
                refutation: if rng.below(2) == 0 { REFUTATION_END - 1 } else { rng.below(9) },
            };
            lone.now += Duration::from_secs(1);
            let before = lone.swim.status().own.incarnation;
            lone.receive_sections(2, rumours(&[rumour(1, forged, State::Suspect)]));
            let own = lone.swim.status().own.incarnation;
            let ignored = forged < before || lone.swim.stats().epochs_ignored > 0;
            assert!(own > forged || ignored, "no incarnation refutes {forged}: {own}");
            lone.swim.stats.epochs_ignored = 0;
        }
    }
}

#[test]
fn forged_leave_is_refuted() {
    let mut world = World::cluster(8);
    world.run_ms(5_000);
    let victim = 4;
    let bytes = craft(&Header { leaving: true, ..world.header_of(victim) }, |_| {});
    world.inject(0, address(5), &bytes).unwrap();
    assert_eq!(world.state(0, 5), Some(State::Left));
    let repaired = |world: &World| world.all_hold(5, State::Alive) && world.is_one_view(8);
    assert!(world.run_until(2_000, repaired).is_some());
    world.run_ms(20_000);
    for host in 1..=8 {
        assert!(
            !world.changes(victim, host).contains(&Change::Failed),
            "the victim declares no other member failed"
        );
    }
}

#[test]
fn member_is_told_at_once_when_a_rumour_says_that_it_has_left() {
    let mut lone = Lone::<4>::among([2, 3]);
    let left = rumour(3, FIRST, State::Left);
    lone.receive_sections(2, rumours(&[left]));
    let told = lone.send().into_iter().any(|(to, bytes)| {
        let mut sections = sections(&bytes).into_iter();
        to == address(3)
            && sections.any(|section| match section {
                Section::Rumours(mut rumours) => rumours.any(|rumour| rumour == left),
                _ => false,
            })
    });
    assert!(told);
}

#[test]
fn suspicions_about_this_node_worsen_its_health_once_a_period() {
    let mut lone = Lone::<4>::among([2, 3]);
    let suspicions = |own: Incarnation| -> Vec<Rumour> {
        let later = |more| Incarnation { refutation: own.refutation + more, ..own };
        (0..60).map(|more| rumour(1, later(more), State::Suspect)).collect()
    };
    let start = Instant::from_micros(5_000_000);
    let mut refutations = 0;
    for period in 1..=3 {
        // Both datagrams arrive in the middle of the same period.
        lone.now = start + Duration::from_millis(1_000 * u64::from(period) + 500);
        for accuser in [2, 3] {
            let list = suspicions(lone.swim.status().own.incarnation);
            lone.receive_sections(accuser, rumours(&list));
            refutations += u32::from(ACCUSATIONS_PER_PERIOD);
        }
        assert_eq!(lone.swim.status().health, period);
        assert_eq!(lone.swim.stats().refutations, refutations);
    }
}

#[test]
fn only_suspicions_that_change_a_row_count_against_the_limit_of_their_sender() {
    let mut lone = Lone::<16>::among(2..=14);
    let suspects = |hosts: core::ops::Range<u8>| -> Vec<Rumour> {
        hosts.map(|host| rumour(host, FIRST, State::Suspect)).collect()
    };
    let last = 4 + ACCUSATIONS_PER_PERIOD;
    for _ in 0..4 {
        lone.receive_sections(2, rumours(&suspects(4..7)));
    }
    lone.receive_sections(2, rumours(&suspects(7..last)));
    assert_eq!(lone.swim.stats().accusations_ignored, 0, "repeated suspicions do not count");
    assert_eq!(lone.state(last - 1), Some(State::Suspect));
    lone.receive_sections(2, rumours(&suspects(last..last + 1)));
    assert_eq!(lone.state(last), Some(State::Alive), "the sender has reached its limit");
    assert_eq!(lone.swim.stats().accusations_ignored, 1);
    lone.receive_sections(3, rumours(&suspects(last..last + 1)));
    assert_eq!(lone.state(last), Some(State::Suspect), "each sender has its own limit");
}

#[test]
fn rumour_of_failure_about_an_alive_member_only_makes_it_suspect() {
    let mut lone = Lone::<4>::among([2, 3]);
    lone.receive_sections(2, rumours(&[rumour(3, FIRST, State::Failed)]));
    assert_eq!(lone.state(3), Some(State::Suspect), "suspect, not failed");
    let told = lone.send().into_iter().any(|(to, _)| to == address(3));
    assert!(told, "the member is told, so that it can refute");
}
