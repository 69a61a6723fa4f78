//! Rule 12 of `docs/council.md`: a leader transfers its leadership.

use super::*;

#[test]
fn rule_12_successor_leads_as_soon_as_the_messages_of_a_transfer_arrive() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    cluster.node(1).transfer(&now, 3).unwrap();
    assert_eq!(cluster.node(1).claim(&now), Err(NoClaim::Released));
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [3]);
}

#[test]
fn rule_12_leader_prefers_a_successor_that_can_grant_locks() {
    for (without_locks, successor) in [(2, 3), (3, 2)] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.node(1).note_gossip(|voter| Gossip {
            failing_links: 0,
            is_stopping: false,
            seems_dead: false,
            lacks_locks: voter.id == without_locks,
        });
        let now = cluster.now();
        cluster.node(1).transfer(&now, NOBODY).unwrap();
        cluster.deliver_all();
        assert_eq!(cluster.leaders(), [successor]);
        let now = cluster.now();
        cluster.node(successor).transfer(&now, without_locks).unwrap();
        cluster.deliver_all();
        assert_eq!(cluster.leaders(), [without_locks], "an operator may choose any voter");
    }
}

#[test]
fn rule_12_successor_waits_for_client_leases() {
    // Without and with bounded clocks.
    for width_ns in [None, Some(2_000_000)] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.clock_window_ns = width_ns;
        cluster.run(2_000);
        let now = cluster.now();
        assert!(
            cluster.node(1).grant_client_lease(&now, 5_000).is_none(),
            "the leader's own lease ends earlier"
        );
        assert!(cluster.node(1).grant_client_lease(&now, 1_000).is_some());
        cluster.node(1).transfer(&now, NOBODY).unwrap();
        let after = cluster.run_until_led_by(&[2, 3]);
        assert!((1_000..1_050).contains(&after), "{after} ms");
    }
}

/// The clock of a client may run 10% slow. On this clock, a client lease of 900 ms ends only after 1,000 ms, so a
/// successor has to wait for at least 1,000 ms.
#[test]
fn rule_12_client_lease_in_true_time_allows_for_a_slow_clock_of_the_client() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(2_000_000);
    let now = cluster.now();
    let drifting = Constants { drift_ppm: 100_000, ..Constants::DEFAULT };
    cluster.node(1).change_constants(&now, drifting).unwrap();
    cluster.run(2_000);
    let now = cluster.now();
    assert!(cluster.node(1).grant_client_lease(&now, 900).is_some());
    let promised_ns = cluster.node(1).promises.client_lease().true_ns;
    let client_counts_until_ns = now.window.unwrap().latest_ns() + 900_000_000 * 10 / 9;
    assert!(promised_ns >= client_counts_until_ns, "{promised_ns} {client_counts_until_ns}");
}

#[test]
fn rule_12_leader_that_released_its_leadership_does_not_lead_again_in_that_term() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.extend([2, 3]);
    let now = cluster.now();
    cluster.node(1).transfer(&now, 2).unwrap();
    let term = cluster.node(1).record().term;
    for _ in 0..3_000 {
        cluster.run(1);
        assert_eq!(cluster.leaders(), List::<u64>::new());
    }
    cluster.cut.clear();
    cluster.run_until_led_by(&[1, 2, 3]);
    assert!(cluster.nodes.iter().all(|n| n.record().term > term));
}

/// With `stand`, the leader asks the voter to start an election. But the voter has not stored that the leader has
/// released its leadership.
#[test]
fn rule_12_voter_that_has_not_stored_the_release_starts_no_election() {
    let mut cluster = Cluster::with_three_voters(3);
    let id = cluster.version_of(3);
    let append = Append {
        number: 50,
        id,
        committed: id,
        promise: RemainingPromise::NONE,
        floor: RemainingPromise::NONE,
        stand: true,
        state: None,
    };
    let message = cluster.message(1, 3, 0, Body::Append(append));
    cluster.deliver(3, &message).unwrap();
    assert_eq!(cluster.node(3).role(), Role::Follower);
}

#[test]
fn rule_12_transfer_by_a_follower_or_without_a_ready_successor_is_refused() {
    let mut cluster = Cluster::with_three_voters(4);
    let now = cluster.now();
    assert_eq!(cluster.node(2).transfer(&now, 1), Err(ChangeError::NotLeader));
    assert_eq!(cluster.node(1).transfer(&now, 4), Err(ChangeError::NotReady));
    assert_eq!(cluster.node(1).transfer(&now, 1), Err(ChangeError::NotReady));
    cluster.cut.extend([2, 3]);
    cluster.run(1_200);
    let now = cluster.now();
    assert_eq!(cluster.node(1).transfer(&now, NOBODY), Err(ChangeError::NotReady));
    assert_eq!(cluster.leaders(), [1], "a refused transfer does not end the leadership");
}

/// Node 3 has heard no leader for longer than the longest promise of 10 s, and has just returned. Returns how many
/// milliseconds a transfer to it takes. `is_checked` = it first stores another version, as in a check of the disks.
fn transfer_after_absence(is_checked: bool) -> u64 {
    let mut cluster = Cluster::with_three_voters(3);
    let (now, raised) = (cluster.now(), Constants { promise_ms: 10_000, ..Constants::DEFAULT });
    cluster.node(1).change_constants(&now, raised).unwrap();
    cluster.run(100);
    cluster.cut.push(3);
    cluster.run(15_000);
    cluster.cut.clear();
    cluster.run(600);
    let now = cluster.now();
    if is_checked {
        cluster.node(1).renew_version(&now).unwrap();
        cluster.deliver_all();
    }
    cluster.node(1).transfer(&now, 3).unwrap();
    cluster.run_until_led_by(&[3])
}

#[test]
fn successor_that_was_away_waits_only_for_news() {
    let after = transfer_after_absence(true);
    assert!(after <= 1_500, "{after} ms");
}

#[test]
fn mutant_whose_successor_stays_absent_is_found() {
    mutation::assert_needed(Rule::HandoverShowsLeader, successor_that_was_away_waits_only_for_news);
}

#[test]
fn successor_waits_for_the_longest_promise_if_the_transfer_may_be_old() {
    let after = transfer_after_absence(false);
    assert!(after >= 10_000, "{after} ms");
}
