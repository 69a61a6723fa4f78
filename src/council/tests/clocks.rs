//! How a council behaves when bounded clocks fail and return, and after a machine was paused.

use super::*;

#[test]
fn node_that_needs_a_clock_neither_votes_nor_leads_without_one() {
    let mut cluster = Cluster::with_three_voters(3);
    for node in &mut cluster.nodes {
        node.settings.require_clock = true;
    }
    cluster.run(10_000);
    assert_eq!(cluster.leaders(), List::<u64>::new());
    // The lease is 2 s. A window that is wider than half a lease counts as no clock.
    cluster.clock_window_ns = Some(1_000_000_002);
    cluster.run(10_000);
    assert_eq!(cluster.leaders(), List::<u64>::new());
    cluster.clock_window_ns = Some(50_000_000);
    cluster.run_until_led_by(&[1, 2, 3]);
    let leader = cluster.leaders()[0];
    let now = Now { window: None, ..cluster.now() };
    assert_eq!(cluster.node(leader).claim(&now), Err(NoClaim::NoClock));
    cluster.node(leader).handle_timeout(&now);
    assert_eq!(cluster.node(leader).role(), Role::Follower, "another node can lead");
}

#[test]
fn clocks_that_fail_and_come_back_do_not_end_the_leadership() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run(3_000);
    let now = cluster.now();
    assert!(cluster.node(1).is_safe_on_either(&now), "all voters report bounded clocks");
    for width_ns in [None, Some(1_000_000)] {
        cluster.clock_window_ns = width_ns;
        for _ in 0..3_000 {
            cluster.run(1);
            assert_eq!(cluster.leaders(), [1]);
        }
    }
}

#[test]
fn restarted_voter_reports_no_clock_until_its_old_promises_are_over() {
    let mut cluster = Cluster::with_three_voters(3);
    let (record, now) = (cluster.node(3).record().clone(), cluster.now());
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    cluster.clock_window_ns = Some(1_000_000);
    // The restart has erased the promises of node 3. The longest of them could last for 3 s.
    cluster.run(2_900);
    let now = cluster.now();
    assert!(!cluster.node(1).is_safe_on_either(&now), "node 3 reports no clock yet");
    cluster.run(1_000);
    let now = cluster.now();
    assert!(cluster.node(1).is_safe_on_either(&now));
}

/// When node 3 restarts, the window of its clock is two hours wide, and ends an hour after the true time. So the node
/// assumes an old promise that lasts for an hour and 3 s. Then the window becomes narrow, and the node knows that no
/// promise lasts for more than 3 s.
#[test]
fn promise_assumed_with_a_wide_window_is_shortened_with_a_narrow_one() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(7_200_000_000_000);
    let (record, now) = (cluster.node(3).record().clone(), cluster.now());
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run(1_000);
    cluster.cut.push(1);
    assert!(cluster.run_until_led_by(&[2, 3]) < 6_000);
}

#[test]
fn leader_on_a_machine_that_was_paused_steps_down() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    cluster.node(1).handle_disruption(&now);
    assert_eq!(cluster.leaders(), List::<u64>::new());
    let earlier = cluster.node(1).promises.report(now.mono).floor;
    assert!(earlier.hold >= Duration::from_secs(3), "node 1 assumes the longest promise");
    let after = cluster.run_until_led_by(&[1, 2, 3]);
    assert!(after < 6_000, "{after} ms");
}

/// After its restart, node 3 reports no bounded clock until its old promises are over. Even so, its acknowledgements
/// extend the lease of the leader.
#[test]
fn leader_goes_on_if_one_follower_has_restarted_and_the_other_stops() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run(10_000);
    let (record, now) = (cluster.node(3).record().clone(), cluster.now());
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    cluster.run(500);
    cluster.cut.push(2);
    for _ in 0..5_000 {
        cluster.run(1);
        assert_eq!(cluster.leaders(), [1]);
    }
}

/// The new leader has no bounded clock, so it waits in monotonic time until the earlier leases are over. Then it gets a
/// bounded clock with a wide window. At the earliest instant of this window, the earlier leases may still last. But the
/// leader does not wait again.
#[test]
fn leader_elected_without_a_clock_goes_on_leading_when_it_gets_one() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run(2_000);
    cluster.cut.push(1);
    cluster.clock_window_ns = None;
    cluster.run_until_led_by(&[2, 3]);
    let (leaders, now) = (cluster.leaders(), cluster.now());
    // This call notes that the earlier leases are over.
    cluster.node(leaders[0]).handle_timeout(&now);
    cluster.clock_window_ns = Some(900_000_000);
    cluster.cut.clear();
    for _ in 0..3_000 {
        assert_eq!(cluster.leaders(), leaders);
        cluster.run(1);
    }
    let now = cluster.now();
    assert!(cluster.node(leaders[0]).is_safe_on_either(&now));
}

#[test]
fn pre_candidate_that_loses_its_clock_does_not_vote_for_itself() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run(1_000);
    cluster.cut.extend([1, 2]);
    cluster.node(3).settings.require_clock = true;
    while cluster.node(3).role() != Role::PreCandidate {
        cluster.run(1);
    }
    let before = cluster.node(3).record().clone();
    let answer = cluster.message(2, 3, 1, Body::PreVoted { granted: true, id: before.state.id });
    cluster.clock_window_ns = None;
    cluster.deliver(3, &answer).unwrap();
    assert_eq!((cluster.node(3).role(), cluster.node(3).record()), (Role::Follower, &before));
    cluster.clock_window_ns = Some(1_000_000);
    cluster.cut = List::from([1]);
    cluster.run_until_led_by(&[2, 3]);
}

/// Node 4, a learner, answers the leader with a higher term. By rule 11 of `docs/council.md`, the leader would start an
/// election. But it has lost its bounded clock, and may not vote without one.
#[test]
fn leader_that_loses_its_clock_does_not_vote_for_itself() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.node(1).settings.require_clock = true;
    cluster.run(1_000);
    cluster.cut.push(4);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    let refusal = Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns: false });
    let message = cluster.message(4, 1, 1, refusal);
    cluster.clock_window_ns = None;
    cluster.deliver(1, &message).unwrap();
    let record = cluster.node(1).record();
    assert_eq!((record.term, record.voted_for), (message.term, NOBODY));
}

#[test]
fn forced_recovery_waits_for_the_clock_that_the_node_needs() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.extend([1, 2]);
    cluster.node(3).settings.require_clock = true;
    let record = cluster.node(3).record();
    let lost = LostCouncil { cluster: record.cluster, id: record.state.id, promise_ms: 3_000 };
    let now = cluster.now();
    assert!(cluster.node(3).recover(&now, &lost, 5));
    cluster.run(10_000);
    assert_eq!(
        (cluster.node(3).role(), cluster.node(3).record().voted_for),
        (Role::Follower, NOBODY)
    );
    cluster.clock_window_ns = Some(1_000_000);
    cluster.run_until_led_by(&[3]);
}

#[test]
fn leader_that_needs_a_clock_keeps_the_lease_until_it_has_heard_each_voter() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(1_000_000);
    cluster.nodes.iter_mut().for_each(|node| node.settings.require_clock = true);
    cluster.cut = List::from([1]);
    cluster.run_until_led_by(&[2, 3]);
    let leader = cluster.leaders()[0];
    let shorter = Constants { lease_ms: 400, heartbeat_ms: 100, ..Constants::DEFAULT };
    let now = cluster.now();
    assert_eq!(cluster.node(leader).change_constants(&now, shorter), Err(ChangeError::Constants));
    cluster.cut.clear();
    cluster.run(2_000);
    let now = cluster.now();
    assert_eq!(cluster.node(leader).change_constants(&now, shorter), Ok(()));
}
