//! Tests with voters that are far apart. In the name of a test, `rule_9` means rule 9 of `docs/council.md`.

use super::*;
use crate::council::promise::NO_TRUE_TIME;
use crate::limits::HEARTBEATS;

const fn lease(lease_ms: u32) -> Constants {
    Constants { lease_ms, heartbeat_ms: lease_ms / 4, ..Constants::DEFAULT }
}

impl Cluster {
    /// Three voters, led by node 1, with this round trip between them.
    fn with_round_trip(ms: u64) -> Self {
        let mut cluster = Self::with_three_voters(3);
        cluster.travel_us = ms * MS / 2;
        cluster.run(5_000);
        cluster
    }

    fn change_lease(&mut self, lease_ms: u32) -> Result<(), ChangeError> {
        let now = self.now();
        self.node(1).change_constants(&now, lease(lease_ms))
    }
}

#[test]
fn rule_9_lease_of_less_than_four_round_trips_is_refused() {
    let mut cluster = Cluster::with_round_trip(220);
    for lease_ms in [200, 879] {
        assert_eq!(cluster.change_lease(lease_ms), Err(ChangeError::Constants));
    }
    let now = cluster.now();
    assert_eq!(cluster.node(1).shortest_lease(&now), Some(Duration::from_millis(880)));
    assert_eq!(cluster.node(2).shortest_lease(&now), None, "it does not lead");
    assert_eq!(cluster.change_lease(880), Ok(()));
}

#[test]
fn rule_9_lease_of_less_than_four_clock_windows_is_refused_if_the_leader_needs_a_clock() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(150_000_000);
    cluster.node(1).settings.require_clock = true;
    cluster.run(5_000);
    let now = cluster.now();
    assert_eq!(cluster.node(1).shortest_lease(&now), Some(Duration::from_millis(600)));
    assert_eq!(cluster.change_lease(599), Err(ChangeError::Constants));
    assert_eq!(cluster.change_lease(600), Ok(()));
}

#[test]
fn late_copies_of_acknowledgements_do_not_lengthen_the_round_trip() {
    let mut cluster = Cluster::with_round_trip(220);
    let is_ack = |m: &&Message| matches!(m.body, Body::Ack(_)) && m.from.id == 2;
    let copies: List<Message> = cluster.sent.iter().rev().filter(is_ack).take(2).cloned().collect();
    cluster.run(100);
    for copy in &copies {
        cluster.deliver(1, copy).unwrap();
        let now = cluster.now();
        assert_eq!(cluster.node(1).shortest_lease(&now), Some(Duration::from_millis(880)));
    }
}

#[test]
fn voters_can_elect_a_leader_if_the_lease_is_the_shortest_accepted_one() {
    for seed in 0..20 {
        let mut cluster = Cluster::with_round_trip(220);
        cluster.change_lease(880).unwrap();
        cluster.run(5_000 + seed * 37);
        assert_eq!(cluster.leaders(), [1]);
        cluster.cut.push(1);
        let after = cluster.run_until_led_by(&[2, 3]);
        assert!(after < 5 * 880, "{after} ms");
    }
}

#[test]
fn rule_9_lease_of_less_than_four_round_trips_to_the_farthest_voter_is_refused() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.near.extend([1, 2]);
    cluster.travel_us = 140 * MS;
    cluster.run(5_000);
    let result = cluster.change_lease(200);
    cluster.run(1_000);
    // Node 3 is far away. With a lease of 200 ms, nodes 1 and 3 could not elect a leader without node 2.
    cluster.cut.push(2);
    cluster.run(60_000);
    cluster.run_until_led_by(&[1, 3]);
    assert_eq!(result, Err(ChangeError::Constants));
}

#[test]
fn shorter_lease_is_accepted_although_a_voter_does_not_answer() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.push(3);
    cluster.run(5_000);
    assert_eq!(cluster.change_lease(200), Ok(()));
}

/// The round trip to a new voter may take up to 3/8 of a lease, which is 75 ms here.
#[test]
fn rule_7_node_that_is_too_far_away_for_the_lease_does_not_become_a_voter() {
    for round_trip_ms in [90, 190, 280] {
        let mut cluster = Cluster::founded(3);
        cluster.change_lease(200).unwrap();
        cluster.run(1_000);
        cluster.travel_us = round_trip_ms * MS / 2;
        let now = cluster.now();
        cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
        cluster.run(11_000);
        assert_eq!(cluster.leaders(), [1]);
        assert_eq!(cluster.node(1).record().state.configuration, Configuration::of(voters(&[1])));
        let now = cluster.now().mono;
        assert!(cluster.node(1).has_failed_to_join(now, 2), "{round_trip_ms} ms");
    }
}

/// In true time, a lease is shorter by the width of the window.
#[test]
fn rule_7_node_has_to_be_nearer_if_required_clocks_have_wide_windows() {
    for (window_ms, is_required, is_near) in
        [(0, true, true), (900, true, false), (900, false, true)]
    {
        let mut cluster = Cluster::founded(3);
        cluster.node(1).settings.require_clock = is_required;
        cluster.clock_window_ns = Some(window_ms * 1_000_000);
        cluster.travel_us = 350 * MS;
        cluster.run(1_000);
        let now = cluster.now();
        cluster.node(1).change_voters(&now, &voters(&[1, 2, 3])).unwrap();
        cluster.run(11_000);
        assert_eq!(cluster.leaders(), [1]);
        let count = cluster.node(1).record().state.configuration.voters().count();
        assert_eq!(count == 3, is_near, "{window_ms} ms");
    }
}

/// Whether node 1 can grant a quarter of a lease all the time, while its window grows until it counts as none.
fn serves_clients_at_all_widths(round_trip_ms: u64, rules: Rules) -> bool {
    let mut cluster = Cluster::with_round_trip(round_trip_ms);
    cluster.node(1).set_rules(rules);
    (0..2_400).all(|step| {
        cluster.clock_window_ns = Some(step * 500_000);
        cluster.run(7);
        let now = cluster.now();
        cluster.node(1).grant_client_lease(&now, 490).is_some()
    })
}

#[test]
fn wide_window_does_not_shorten_the_lease_of_a_distant_leader() {
    for round_trip_ms in [0, 300, 480, 700, 840] {
        assert!(serves_clients_at_all_widths(round_trip_ms, Rules::ALL), "{round_trip_ms} ms");
    }
}

#[test]
fn mutant_that_uses_a_costly_window_is_found() {
    assert!(!serves_clients_at_all_widths(480, Rules::without(Rule::IgnoreCostlyWindow)));
}

#[test]
fn distant_leader_keeps_true_time_if_its_window_is_narrow_or_required() {
    for (round_trip_ms, window_ms, is_required, keeps) in [
        (400, 700, false, false),
        (400, 700, true, true),
        (400, 500, false, true),
        (1_100, 100, false, true),
    ] {
        let mut cluster = Cluster::with_round_trip(round_trip_ms);
        cluster.clock_window_ns = Some(window_ms * 1_000_000);
        cluster.node(1).settings.require_clock = is_required;
        cluster.run(10_000);
        let now = cluster.now();
        assert_eq!(cluster.node(1).claim(&now).unwrap().true_ns != NO_TRUE_TIME, keeps);
        assert_eq!(cluster.node(1).is_safe_on_either(&now), keeps);
        assert_eq!(cluster.node(1).ignores_window(), !keeps);
        // The machine is paused for a lease, and only true time passes.
        let paused = Now { mono: now.mono, ..now.after_client_lease(2_000, &Constants::DEFAULT) };
        assert!(cluster.node(1).claim(&paused).is_err());
    }
}

/// Only true time passes during the pause. The second window is too wide for leases.
#[test]
fn window_that_has_grown_during_a_pause_still_ends_the_lease() {
    let mut cluster = Cluster::with_round_trip(240);
    cluster.clock_window_ns = Some(40_000_000);
    cluster.run(10_000);
    let now = cluster.now();
    let end_ns = cluster.node(1).claim(&now).unwrap().true_ns;
    for (before_ns, after_ns) in [(480_000_000, 480_000_000), (0, 1_200_000_000)] {
        let resumed = Now { window: TimeWindow::new(end_ns - before_ns, end_ns + after_ns), ..now };
        assert_eq!(cluster.node(1).claim(&resumed), Err(NoClaim::NotAcknowledged));
        assert!(cluster.node(1).is_lease_lost(&resumed));
    }
}

/// A new leader stays in its term without a lease. Its monotonic clock stands still during the pause, and
/// acknowledgements from before the pause may still arrive.
#[test]
fn heartbeat_without_true_time_does_not_revive_a_lease_that_a_pause_has_ended() {
    let mut cluster = Cluster::with_round_trip(20);
    cluster.clock_window_ns = Some(2_000_000);
    cluster.run(10_000);
    let now = cluster.now();
    cluster.node(1).transfer(&now, 2).unwrap();
    cluster.run_until_led_by(&[2]);
    let now = cluster.now();
    cluster.node(2).send_heartbeat(&now);
    cluster.run(15);
    let now = cluster.now();
    let later_ns = cluster.node(2).claim(&now).unwrap().true_ns + 2_000_000_000;
    let window = TimeWindow::new(later_ns, later_ns + 600_000_000);
    cluster.node(2).send_heartbeat(&Now { window, ..now });
    for _ in 0..15 {
        let resumed = Now { window: None, ..cluster.now() };
        assert_eq!(cluster.node(2).claim(&resumed), Err(NoClaim::NotAcknowledged));
        cluster.run(1);
    }
    cluster.run(100);
    assert_eq!(cluster.leaders(), [2], "new acknowledgements count");
}

#[test]
fn mutant_that_forgets_expired_heartbeats_is_found() {
    let test = heartbeat_without_true_time_does_not_revive_a_lease_that_a_pause_has_ended;
    mutation::assert_needed(Rule::ExpireHeartbeats, test);
}

/// A leader without a quorum repeats an uncommitted version each second, and each repetition is a heartbeat.
#[test]
fn lease_that_a_pause_has_ended_stays_over_if_the_leader_has_forgotten_its_heartbeat() {
    let mut cluster = Cluster::with_round_trip(20);
    cluster.clock_window_ns = Some(2_000_000);
    let long = Constants { promise_ms: 600_000, ..lease(600_000) };
    for constants in [Constants { promise_ms: 600_000, ..lease(2_000) }, long] {
        let now = cluster.now();
        cluster.node(1).change_constants(&now, constants).unwrap();
        cluster.run(4_000);
    }
    cluster.cut.push(1);
    let now = cluster.now();
    cluster.node(1).change_constants(&now, Constants { heartbeat_ms: 100_000, ..long }).unwrap();
    cluster.run(2_000 * HEARTBEATS as u64);
    let now = cluster.now();
    let later_ns = cluster.node(1).claim(&now).unwrap().true_ns + 1;
    cluster.node(1).note_window(&Now { window: TimeWindow::new(later_ns, later_ns), ..now });
    assert_eq!(cluster.node(1).claim(&Now { window: None, ..now }), Err(NoClaim::NotAcknowledged));
}

#[test]
fn end_of_a_long_lease_in_true_time_does_not_end_a_later_one_without_true_time() {
    let mut cluster = Cluster::with_round_trip(20);
    cluster.clock_window_ns = Some(2_000_000);
    for lease_ms in [2_000, 30_000, 1_000] {
        let (now, constants) = (cluster.now(), Constants { promise_ms: 45_000, ..lease(lease_ms) });
        cluster.node(1).change_constants(&now, constants).unwrap();
        cluster.run(4_000);
    }
    let later_ns = cluster.now().window.unwrap().latest_ns() + 60_000_000_000;
    cluster.clock_window_ns = None;
    cluster.run(2_000);
    let stepped =
        Now { window: TimeWindow::new(later_ns, later_ns + 1_200_000_000), ..cluster.now() };
    cluster.node(1).send_heartbeat(&stepped);
    assert!(cluster.node(1).claim(&stepped).is_ok());
}

#[test]
fn leader_keeps_true_time_until_it_depends_on_the_distant_voter() {
    for (cut, keeps) in [(1, true), (2, false), (3, true)] {
        let mut cluster = Cluster::with_round_trip(480);
        cluster.near.extend([1, 2]);
        cluster.clock_window_ns = Some(540_000_000);
        cluster.run(10_000);
        cluster.cut.push(cut);
        let mut ends = List::new();
        for _ in 0..400 {
            let now = cluster.now();
            ends.extend(cluster.node(1).claim(&now));
            cluster.run(10);
        }
        assert_eq!(ends.iter().all(|it| it.true_ns != NO_TRUE_TIME), keeps, "node {cut}");
        assert_eq!(ends.len() == 400, cut != 1, "node {cut}");
    }
}

#[test]
fn rule_9_drift_limit_that_leaves_distant_voters_too_little_of_a_lease_is_refused() {
    for (round_trip_ms, lease_ms, result) in
        [(500, 2_000, Ok(())), (524, 2_000, Err(ChangeError::Constants)), (1_440, 2_500, Ok(()))]
    {
        let mut cluster = Cluster::with_round_trip(round_trip_ms);
        let (now, to) =
            (cluster.now(), Constants { drift_ppm: 100_000, lease_ms, ..Constants::DEFAULT });
        assert_eq!(cluster.node(1).change_constants(&now, to), result);
        cluster.run(20_000);
        assert_eq!(cluster.leaders(), [1]);
    }
}

/// The new voter is the only one, so its distance does not matter.
#[test]
fn single_voter_is_replaced_by_a_node_that_is_far_away() {
    let mut cluster = Cluster::founded(2);
    cluster.change_lease(200).unwrap();
    cluster.run(1_000);
    cluster.travel_us = 140 * MS;
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[2])).unwrap();
    cluster.run_until_led_by(&[2]);
}

/// Each confirmation needs a heartbeat, and a leader remembers only its last heartbeats. If it sent too many, it would
/// forget a heartbeat before the distant voters acknowledge it, and this acknowledgement would not extend the lease.
#[test]
fn rule_13_confirmations_do_not_end_the_lease_of_a_leader_that_is_far_away() {
    for has_new_versions in [false, true] {
        let mut cluster = Cluster::with_three_voters(3);
        let now = cluster.now();
        // About the shortest heartbeat interval that a lease of 2 s allows.
        let often = Constants { heartbeat_ms: 63, ..Constants::DEFAULT };
        cluster.node(1).change_constants(&now, often).unwrap();
        cluster.run(1_000);
        cluster.travel_us = 900 * MS;
        for _ in 0..6_000 {
            cluster.run(1);
            let now = cluster.now();
            if has_new_versions {
                let _ = cluster.node(1).renew_version(&now);
            }
            assert!(cluster.node(1).start_round(&now).is_ok(), "{has_new_versions}");
        }
    }
}
