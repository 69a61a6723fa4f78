//! Rules 4, 5 and 8 to 11 of `docs/council.md`: versions of the replicated state, promises and leases.

use super::*;

#[test]
fn rule_4_leader_neither_claims_nor_proposes_before_its_first_version_is_committed() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.push(1);
    while cluster.node(2).role() != Role::Leader && cluster.node(3).role() != Role::Leader {
        cluster.run(1);
        if cluster.nodes.iter().any(|n| n.role() == Role::Candidate && n.settings.me.id != 1) {
            cluster.deliver_all();
        }
    }
    let leader = if cluster.node(2).role() == Role::Leader { 2 } else { 3 };
    let now = cluster.now();
    let node = cluster.node(leader);
    // Messages take no time here, so the version may be committed already. The test undoes the commit.
    node.committed = Version::ZERO;
    assert_eq!(node.claim(&now), Err(NoClaim::NotCommitted));
    assert_eq!(node.change_constants(&now, Constants::DEFAULT), Err(ChangeError::Busy));
}

#[test]
fn leader_commits_the_same_state_again_under_another_version() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    let before = cluster.node(1).record().state.clone();
    assert_eq!(cluster.node(2).renew_version(&now), Err(ChangeError::NotLeader));
    assert_eq!(cluster.node(1).renew_version(&now), Ok(()));
    assert_eq!(cluster.node(1).renew_version(&now), Err(ChangeError::Busy));
    cluster.run(1_000);
    let id = Version { seq: before.id.seq + 1, ..before.id };
    assert_eq!(cluster.node(1).committed(), id);
    assert_eq!(cluster.node(3).record().state, State { id, ..before });
}

#[test]
fn rule_5_older_version_is_not_accepted() {
    let mut cluster = Cluster::with_three_voters(3);
    let newest = cluster.node(1).record().state.clone();
    let older = State { id: Version { seq: newest.id.seq - 1, ..newest.id }, ..newest.clone() };
    let append = Append {
        number: 1,
        id: older.id,
        committed: Version::ZERO,
        promise: RemainingPromise::NONE,
        floor: RemainingPromise::NONE,
        stand: false,
        state: Some(older),
    };
    let message = cluster.message(1, 3, 0, Body::Append(append));
    let sent = cluster.deliver(3, &message).unwrap();
    assert_eq!(cluster.node(3).record().state, newest);
    let Body::Ack(ack) = &sent[0].body else { panic!("node 3 does not acknowledge") };
    assert_eq!((ack.number, ack.id), (1, newest.id), "node 3 acknowledges the version that it has");
}

#[test]
fn rule_8_heartbeats_carry_the_promise_and_the_earlier_leases() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(2_000_000);
    cluster.run(3_000);
    cluster.cut.push(1);
    cluster.sent.clear();
    cluster.run(2_100);
    let appended = cluster.sent.iter().find_map(|m| match &m.body {
        Body::Append(append) if m.from.id != 1 => Some(append.clone()),
        _ => None,
    });
    let append = appended.expect("there is a leader");
    assert!(append.promise.hold > Duration::ZERO && append.promise.true_ns > promise::NO_TRUE_TIME);
    assert!(
        append.floor.true_ns > promise::NO_TRUE_TIME,
        "the earlier leases include the promises to node 1, the former leader"
    );
}

#[test]
fn rule_9_restarted_voters_wait_for_the_longest_promise() {
    for width_ns in [None, Some(2_000_000)] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.clock_window_ns = width_ns;
        cluster.run(1_000);
        let now = cluster.now();
        for id in 1..=3 {
            let record = cluster.node(id).record().clone();
            *cluster.node(id) = Council::restore(settings(id), record, id, &now);
        }
        let after = cluster.run_until_led_by(&[1, 2, 3]);
        assert!((3_000..6_000).contains(&after), "{after} ms");
    }
}

/// Nodes 2 and 3 have restarted 500 ms ago, and have heard node 1 since. `is_paused` = a disruption has followed.
fn with_restarted_followers(width_ns: Option<i64>, is_paused: bool) -> Cluster {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = width_ns;
    cluster.run(4_000);
    let now = cluster.now();
    for id in 2..=3 {
        let record = cluster.node(id).record().clone();
        *cluster.node(id) = Council::restore(settings(id), record, id, &now);
        if is_paused {
            cluster.node(id).handle_disruption(&now);
        }
    }
    cluster.run(500);
    cluster
}

#[test]
fn rule_9_release_cancels_the_promise_after_a_restart() {
    // ClockBound may start later than the agent.
    let bounded = Some(2_000_000);
    for (width_ns, later_ns) in [(None, None), (bounded, bounded), (None, bounded)] {
        let mut cluster = with_restarted_followers(width_ns, false);
        cluster.clock_window_ns = later_ns;
        cluster.run(500);
        for (from, to) in [(1, 3), (3, 2)] {
            let now = cluster.now();
            cluster.node(from).transfer(&now, to).unwrap();
            let after = cluster.run_until_led_by(&[to]);
            assert!(after < 50, "{after} ms for node {to}");
        }
    }
}

#[test]
fn mutant_that_keeps_the_promise_after_a_release_is_found() {
    mutation::assert_needed(
        Rule::ReleaseAfterRestart,
        rule_9_release_cancels_the_promise_after_a_restart,
    );
}

#[test]
fn rule_9_promise_after_a_restart_passes_to_each_leader_that_no_longer_waits() {
    for (floor_ms, expected) in [(0, 0..1), (100, 2_500..2_600)] {
        let mut cluster = with_restarted_followers(None, false);
        let mut state = cluster.node(3).record().state.clone();
        state.id.term = state.id.term.next();
        let (id, promise) = (state.id, RemainingPromise::NONE);
        let floor = RemainingPromise { hold: Duration::from_millis(floor_ms), ..promise };
        let append = Append {
            number: 1,
            id,
            committed: id,
            promise,
            floor,
            stand: false,
            state: Some(state),
        };
        let message = Message { term: id.term, ..cluster.message(2, 3, 0, Body::Append(append)) };
        cluster.deliver(3, &message).unwrap();
        let now = cluster.now();
        let report = cluster.node(3).promises.report(now.mono);
        assert!(
            report.holder == 2 && expected.contains(&report.floor.hold.as_millis()),
            "{report:?}"
        );
    }
}

#[test]
fn rule_9_promise_after_a_disruption_stays_among_the_earlier_leases() {
    let mut cluster = with_restarted_followers(None, true);
    let now = cluster.now();
    let report = cluster.node(3).promises.report(now.mono);
    assert!(report.floor.hold >= Duration::from_millis(2_500), "{report:?}");
}

#[test]
fn rule_9_promise_after_a_restart_lasts_without_a_release() {
    for width_ns in [None, Some(2_000_000)] {
        let mut cluster = with_restarted_followers(width_ns, false);
        cluster.cut.push(1);
        let after = cluster.run_until_led_by(&[2, 3]);
        assert!(after >= 2_500, "{after} ms");
    }
}

#[test]
fn rule_9_leader_that_is_elected_again_still_waits_after_its_first_commit() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(1_000);
    let now = cluster.now();
    for id in 1..=3 {
        let mut record = cluster.node(id).record().clone();
        // A forced recovery begins the next generation. The leader then waits after its first commit, because the
        // council before the recovery may still have a leader.
        record.term = record.term.next_generation().unwrap();
        record.state.id.term = record.term;
        *cluster.node(id) = Council::restore(settings(id), record, id, &now);
    }
    // Restarted voters assume that they made promises to an earlier leader. These promises end while no message
    // arrives. So only the wait after the first commit is left.
    cluster.cut = [1, 2, 3].to_vec();
    cluster.run(10_000);
    cluster.cut.clear();
    let has_committed = |node: &Council| node.committed() != Version::ZERO;
    for ms in 0.. {
        assert!(ms < 10_000, "nobody commits a version");
        cluster.run(1);
        if cluster.nodes.iter().any(has_committed) {
            break;
        }
    }
    let leader = cluster.nodes.iter().find(|node| has_committed(node)).unwrap().me().id;
    let now = cluster.now();
    // The other voters do not know of this wait yet, so the leader itself has to remember it.
    cluster.node(leader).step_down(&now);
    cluster.node(leader).start_election(&now);
    let after = cluster.run_until_led_by(&[leader]);
    assert!(after >= 2_990, "{after} ms");
}

#[test]
fn rule_9_restarted_voter_waits_in_true_time_from_its_first_reading_of_a_bounded_clock() {
    let mut cluster = Cluster::with_three_voters(3);
    let record = cluster.node(3).record().clone();
    let now = cluster.now();
    *cluster.node(3) = Council::restore(settings(3), record, 3, &now);
    assert_eq!(cluster.node(3).promises.report(now.mono).floor.true_ns, promise::NO_TRUE_TIME);
    cluster.clock_window_ns = Some(2_000_000);
    let now = cluster.now();
    cluster.node(3).handle_timeout(&now);
    let floor = cluster.node(3).promises.report(now.mono).floor.true_ns;
    assert_eq!(floor, now.window.unwrap().latest_ns() + 3_000_000_000);
}

/// Sends node 3 a heartbeat with this promise. Returns `None` if node 3 does not acknowledge it. Otherwise, returns
/// whether node 3 has recorded the promise in true time, and not only in monotonic time.
fn records_true_time(cluster: &mut Cluster, promise: RemainingPromise) -> Option<bool> {
    let id = cluster.version_of(3);
    let floor = RemainingPromise::NONE;
    let append =
        Append { number: 99, id, committed: id, promise, floor, stand: false, state: None };
    let message = cluster.message(1, 3, 0, Body::Append(append));
    let answers = cluster.deliver(3, &message).unwrap();
    answers.first().map(|answer| matches!(&answer.body, Body::Ack(ack) if ack.bounded))
}

#[test]
fn rule_9_voter_neither_records_nor_acknowledges_a_promise_that_is_too_long() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(2_000_000);
    cluster.run(10_000);
    let before = cluster.node(3).promises.clone();
    let promise =
        |us| RemainingPromise { true_ns: promise::NO_TRUE_TIME, hold: Duration::from_micros(us) };
    // The longest promise is 3 s. Rounding may add up to 100 us.
    assert_eq!(records_true_time(&mut cluster, promise(3_000_200)), None);
    assert!(cluster.node(3).promises == before);
    assert_eq!(records_true_time(&mut cluster, promise(3_000_001)), Some(false));
    assert!(cluster.node(3).promises != before);
}

/// No voter refuses a promise because its clock and that of the leader disagree. Otherwise one wrong clock could leave
/// the council without a leader.
#[test]
fn rule_9_voter_stores_a_promise_in_monotonic_time_alone_if_the_clocks_disagree() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.clock_window_ns = Some(2_000_000);
    cluster.run(10_000);
    // The longest promise ends 3 s after the latest instant of the window.
    let furthest = cluster.now().window.unwrap().latest_ns() + 3_000_000_000;
    let hold = Duration::from_micros(3_000_001);
    let (longest, too_long) = (
        RemainingPromise { true_ns: furthest, hold },
        RemainingPromise { true_ns: furthest + 1, hold },
    );
    let until_ns = |cluster: &mut Cluster| {
        let now = cluster.now();
        cluster.node(3).promises.report(now.mono).value.true_ns
    };
    assert_eq!(records_true_time(&mut cluster, too_long), Some(false));
    assert!(until_ns(&mut cluster) < furthest);
    assert_eq!(records_true_time(&mut cluster, longest), Some(true));
    assert_eq!(until_ns(&mut cluster), furthest);
    cluster.node(3).settings.require_clock = true;
    assert_eq!(records_true_time(&mut cluster, too_long), Some(false));
}

#[test]
fn rule_9_constants_change_in_steps() {
    let mut cluster = Cluster::with_three_voters(3);
    let base = Constants::DEFAULT;
    let change = |cluster: &mut Cluster, lease_ms, promise_ms| {
        let now = cluster.now();
        let to = Constants { lease_ms, promise_ms, ..base };
        let done = cluster.node(1).change_constants(&now, to);
        cluster.deliver_all();
        done
    };
    assert_eq!(change(&mut cluster, 5_000, 5_000), Err(ChangeError::TooSoon));
    assert_eq!(change(&mut cluster, 2_000, 5_000), Ok(()));
    assert_eq!(change(&mut cluster, 5_000, 5_000), Ok(()));
    cluster.run(20_000);
    assert_eq!(change(&mut cluster, 2_000, 3_000), Err(ChangeError::TooSoon));
    assert_eq!(change(&mut cluster, 2_000, 5_000), Ok(()));
    assert_eq!(change(&mut cluster, 2_000, 3_000), Err(ChangeError::TooSoon));
    cluster.run(5_100);
    assert_eq!(change(&mut cluster, 2_000, 3_000), Ok(()));
    assert_eq!(change(&mut cluster, 9_000, 3_000), Err(ChangeError::Constants));
    assert_eq!(cluster.leaders(), [1]);
}

#[test]
fn rule_10_acknowledgement_of_an_old_heartbeat_or_term_does_not_extend_the_lease() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    let until = cluster.node(1).claim(&now).unwrap();
    let id = cluster.version_of(1);
    cluster.cut.extend([2, 3]);
    cluster.run(700);
    // The numbers of the first heartbeat, of a heartbeat that was never sent, and of a refusal.
    for number in [1, 99_999, 0] {
        let ack = Body::Ack(Ack { number, id, bounded: false, resigns: false });
        let message = cluster.message(2, 1, 0, ack);
        cluster.deliver(1, &message).unwrap();
        let now = cluster.now();
        assert_eq!(cluster.node(1).claim(&now), Ok(until), "{number}");
    }
    let newest = cluster.node(1).leadership.lease.last_heartbeat();
    let mut message = cluster.message(
        2,
        1,
        0,
        Body::Ack(Ack { number: newest, id, bounded: false, resigns: false }),
    );
    message.term = Term::ZERO;
    cluster.deliver(1, &message).unwrap();
    let now = cluster.now();
    assert_eq!(cluster.node(1).claim(&now), Ok(until));
    message.term = cluster.node(1).record().term;
    cluster.deliver(1, &message).unwrap();
    assert!(cluster.node(1).claim(&now).unwrap() > until);
}

#[test]
fn rule_10_leader_without_a_quorum_steps_down_when_its_lease_ends() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.cut.extend([2, 3]);
    let now = cluster.now();
    let until = cluster.node(1).claim(&now).unwrap();
    cluster.run(1_999);
    let now = cluster.now();
    assert!(until.mono <= now.mono);
    assert_ne!(cluster.node(1).role(), Role::Leader);
}

#[test]
fn rule_11_leader_still_leads_after_a_higher_term_of_a_learner_but_not_of_a_voter() {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.cut.push(4);
    let now = cluster.now();
    cluster.node(1).change_voters(&now, &voters(&[1, 2, 4])).unwrap();
    let refusal = Body::Ack(Ack { number: 0, id: Version::ZERO, bounded: false, resigns: false });
    let message = cluster.message(4, 1, 9, refusal.clone());
    let now = cluster.now();
    cluster.node(1).handle_message(&now, &message).unwrap();
    cluster.deliver_all();
    assert_eq!(cluster.leaders(), [1]);
    // Node 1 was elected again, in a term above that of the learner.
    assert!(cluster.node(1).record().term > message.term);
    let message = cluster.message(2, 1, 9, refusal);
    let now = cluster.now();
    cluster.node(1).handle_message(&now, &message).unwrap();
    assert_eq!(
        cluster.node(1).role(),
        Role::Follower,
        "a voter in a higher term ends the leadership"
    );
}

/// The council has raised its longest promise to 20 s, but the disk of the leader still says 3 s. So the leader refuses
/// a lease of 20 s. Otherwise, it could restart, wait for only 3 s, and then vote for another leader before the lease
/// has ended.
#[test]
fn rule_9_longer_lease_waits_for_the_disk_of_the_leader() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(10_000);
    cluster.slow_disks.push(1);
    let disk = cluster.node(1).record().clone();
    let promise = Constants { promise_ms: 20_000, ..Constants::DEFAULT };
    let lease = Constants { lease_ms: 20_000, heartbeat_ms: 1_000, ..promise };
    let now = cluster.now();
    cluster.node(1).change_constants(&now, promise).unwrap();
    cluster.run(100);
    let now = cluster.now();
    let raised = cluster.node(1).change_constants(&now, lease);
    // If the leader accepted the longer lease by mistake, node 3 must not learn of it. Otherwise, node 3 would wait for
    // the end of that lease, and hide the mistake.
    cluster.cut.push(3);
    cluster.run(1_500);
    let now = cluster.now();
    let client_lease_ms =
        if cluster.node(1).grant_client_lease(&now, 15_000).is_some() { 15_000 } else { 0 };
    *cluster.node(1) = Council::restore(settings(1), disk, 1, &now);
    cluster.slow_disks.clear();
    cluster.cut = [2].to_vec();
    let after = cluster.run_until_led_by(&[3]);
    assert!(
        after >= client_lease_ms,
        "claimed after {after} ms, client lease of {client_lease_ms} ms"
    );
    assert_eq!(raised, Err(ChangeError::Busy));
}

/// A client relies on the only voter for 15 s. Then the lease becomes shorter, the voter is elected again, and the
/// voters become three. The new voters were not there when the client got its lease.
#[test]
fn rule_8_new_voters_learn_of_promises_to_the_leader_in_earlier_terms() {
    let mut cluster = Cluster::founded(3);
    let promise = Constants { promise_ms: 20_000, ..Constants::DEFAULT };
    let longest = Constants { lease_ms: 20_000, heartbeat_ms: 1_000, ..promise };
    for constants in [promise, longest] {
        let now = cluster.now();
        cluster.node(1).change_constants(&now, constants).unwrap();
        cluster.run(100);
    }
    let now = cluster.now();
    assert!(cluster.node(1).grant_client_lease(&now, 15_000).is_some());
    cluster.node(1).change_constants(&now, promise).unwrap();
    cluster.run(100);
    let term = cluster.node(1).record().term;
    // The leader is paused for longer than its lease.
    cluster.us += 2_500 * MS;
    cluster.run_until_led_by(&[1]);
    assert!(cluster.node(1).record().term > term);
    let start = cluster.now();
    cluster.node(1).change_voters(&start, &voters(&[1, 2, 3])).unwrap();
    cluster.run(1_000);
    cluster.cut.push(1);
    cluster.run_until_led_by(&[2, 3]);
    assert!(cluster.now().mono >= now.mono + Duration::from_millis(15_000), "two leaders");
}

/// Rule 10. The repeated heartbeat extends the lease earlier than the next one would.
#[test]
fn heartbeat_that_no_quorum_acknowledged_is_repeated_once() {
    let mut cluster = Cluster::with_three_voters(3);
    let appends = |cluster: &Cluster| {
        cluster.sent.iter().filter(|message| matches!(message.body, Body::Append(_))).count()
    };
    cluster.sent.clear();
    while appends(&cluster) == 0 {
        cluster.run(1);
    }
    cluster.run(240);
    assert_eq!(appends(&cluster), 2, "both voters have acknowledged the heartbeat");
    cluster.run(250);
    cluster.cut.push(1);
    cluster.run(20);
    assert_eq!(appends(&cluster), 4, "the next heartbeat is lost");
    cluster.cut.clear();
    cluster.run(220);
    assert_eq!(appends(&cluster), 4);
    cluster.run(230);
    assert_eq!(
        appends(&cluster),
        6,
        "the lost heartbeat was repeated once, after half of the interval"
    );
}

/// All voters restart. The new leader waits for leases in other councils from its first commit on. Further commits do
/// not make this wait longer.
#[test]
fn later_commits_do_not_restart_the_wait_of_a_new_leader() {
    let mut cluster = Cluster::with_three_voters(3);
    let now = cluster.now();
    for id in 1..=3 {
        let record = cluster.node(id).record().clone();
        *cluster.node(id) = Council::restore(settings(id), record, id, &now);
    }
    let leader = loop {
        cluster.run(1);
        if let Some(at) = cluster.nodes.iter().position(Council::has_committed_in_term) {
            break at;
        }
    };
    for _ in 0..7 {
        cluster.run(450);
        let now = cluster.now();
        cluster.nodes[leader].renew_version(&now).unwrap();
    }
    assert_eq!(cluster.leaders(), [leader as u64 + 1]);
}
