//! Some nodes stand for voters of the first release. All clocks are right here, so the tests compute what a slewed one
//! would make of each span.

use super::*;
use crate::council::promise::NO_TRUE_TIME;

const LEASE: Duration = Constants::DEFAULT.lease();

/// How long a span lasts if the clock that counts it is 10% fast.
fn on_fast_clock(span: Duration) -> Duration {
    span.scale(10, 11)
}

/// How long a span lasts if the clock that counts it is 10% slow.
fn on_slow_clock(span: Duration) -> Duration {
    span.scale(10, 9)
}

/// Node 1 proposes this lease.
fn change_lease(cluster: &mut Cluster, lease_ms: u32) {
    let constants = Constants { lease_ms, heartbeat_ms: lease_ms / 4, ..Constants::DEFAULT };
    let now = cluster.now();
    cluster.node(1).change_constants(&now, constants).unwrap();
}

#[test]
fn promise_of_a_voter_with_a_fast_clock_outlasts_the_lease() {
    for promise_ms in [3_000, 2_000] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.run(4_000);
        let now = cluster.now();
        let constants = Constants { promise_ms, ..Constants::DEFAULT };
        cluster.node(1).change_constants(&now, constants).unwrap();
        cluster.node(1).note_slewed_clocks(|voter| voter.id == 2);
        cluster.run(3_000);
        let now = cluster.now();
        cluster.node(1).start_round(&now).unwrap();
        cluster.run(1);
        let lease = cluster.node(1).claim(&now).unwrap().mono.since(now.mono);
        let hold = cluster.node(2).promises.report(now.mono).value.hold;
        assert!(on_fast_clock(hold) > lease, "{promise_ms}: {hold:?}, {lease:?}");
        // With room for the margin, clients get as much time as ever.
        assert_eq!(lease == constants.shortened(LEASE), promise_ms == 3_000);
    }
}

/// Node 1 leads with a slow clock, may lower the lease, and is cut off. Node 2 follows it. The `informed` node runs a
/// later release, and the other one counts the promise on a fast clock.
#[test]
fn successor_waits_for_a_leader_with_a_slow_clock() {
    for (informed, lease_ms) in [(2, 2_000), (3, 2_000), (2, 200), (3, 200)] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.node(informed).note_slewed_clocks(|_| true);
        let now = cluster.now();
        cluster.node(1).start_round(&now).unwrap();
        cluster.run(1);
        change_lease(&mut cluster, lease_ms);
        cluster.run(1);
        cluster.cut = List::from([1]);
        cluster.lost = |it| it.from.id == 3 && matches!(it.body, Body::PreVote { .. });
        let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
        assert!(on_fast_clock(waited) > on_slow_clock(LEASE), "{informed}: {waited:?}");
    }
}

#[test]
fn successor_waits_for_a_client_lease_whichever_clock_is_slewed() {
    for informed in [1, 2, 3] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.node(informed).note_slewed_clocks(|_| true);
        cluster.lost = |it| it.from.id == 1 && matches!(it.body, Body::Voted { .. });
        let now = cluster.now();
        cluster.node(1).grant_client_lease(&now, 1_000).unwrap();
        cluster.node(1).transfer(&now, 2).unwrap();
        let waited = cluster.run_until_led_by(&[2]);
        let needed = on_slow_clock(Duration::from_secs(1));
        assert!(Duration::from_millis(waited) > needed, "{informed}: {waited}");
        assert!(waited < 2_000, "{informed}: the release still shortens the wait");
    }
}

/// Node 2 asks for the vote of node 3 in the next term. Returns for how long node 3 withholds it, and its report.
fn get_vote(cluster: &mut Cluster, id: Version, transfer: bool) -> (Duration, Report) {
    let began_at = cluster.now().mono;
    let term = cluster.node(3).record().term.next();
    let request = Message { term, ..cluster.message(2, 3, 0, Body::Vote { id, transfer }) };
    loop {
        let withheld = cluster.now().mono.since(began_at);
        assert!(withheld < Duration::from_secs(60));
        for answer in cluster.deliver(3, &request).unwrap() {
            if let Body::Voted { report: Some(report) } = answer.body {
                return (withheld, report);
            }
        }
        cluster.run(10);
    }
}

fn time_until_vote(cluster: &mut Cluster) -> Duration {
    let id = cluster.version_of(2);
    get_vote(cluster, id, false).0
}

/// Node 3 has heard no leader for a while, so it has neither the newest promise nor a release.
#[test]
fn voter_that_was_cut_off_makes_an_old_candidate_wait_for_each_possible_lease() {
    for transfer in [false, true] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.node(3).note_slewed_clocks(|_| true);
        cluster.cut = List::from([3]);
        cluster.run(10_000);
        // A release is a new version.
        let known = cluster.version_of(2);
        let id = Version { seq: known.seq + if transfer { 1 } else { 0 }, ..known };
        let (_, report) = get_vote(&mut cluster, id, transfer);
        let passed = if transfer { Duration::ZERO } else { Constants::DEFAULT.election_timeout() };
        assert!(on_fast_clock(passed + report.floor.hold) > on_slow_clock(LEASE), "{transfer}");
    }
}

/// The former leader may have had either lease, and node 3 knows only one of them.
#[test]
fn voter_that_has_missed_a_change_of_the_lease_makes_an_old_candidate_wait_for_both() {
    for lease_ms in [200, 3_000] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.run(4_000);
        cluster.node(3).note_slewed_clocks(|_| true);
        cluster.cut = List::from([3]);
        change_lease(&mut cluster, lease_ms);
        cluster.run(5_000);
        let id = cluster.version_of(2);
        let (_, report) = get_vote(&mut cluster, id, false);
        let changed = Duration::from_millis(lease_ms.into());
        assert!(on_fast_clock(report.floor.hold) > on_slow_clock(LEASE.max(changed)));
    }
}

/// Whether node 3 answers a request of node 2 for its vote, in a term that is this much above its own.
fn sends_vote(cluster: &mut Cluster, terms: u8) -> bool {
    let id = cluster.version_of(2);
    let request = cluster.message(2, 3, terms.into(), Body::Vote { id, transfer: false });
    let answers = cluster.deliver(3, &request).unwrap();
    answers.iter().any(|it| matches!(it.body, Body::Voted { report: Some(_) }))
}

/// The longest promise equals the lease, so the old candidate would not wait long enough.
#[test]
fn voter_that_has_missed_a_version_withholds_its_vote_once() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    let longer = Constants { lease_ms: 3_000, ..Constants::DEFAULT };
    for constants in [longer, Constants { lease_ms: 1_000, heartbeat_ms: 250, ..longer }] {
        let now = cluster.now();
        cluster.node(1).change_constants(&now, constants).unwrap();
        cluster.run(5_000);
        cluster.cut = List::from([3]);
    }
    cluster.node(3).note_slewed_clocks(|_| true);
    assert!(!sends_vote(&mut cluster, 1));
    cluster.run(1_100);
    assert!(sends_vote(&mut cluster, 2));
}

/// Node 3 is cut off, and misses a version with this lease.
fn miss_lease(cluster: &mut Cluster, lease_ms: u32) {
    cluster.cut = List::from([3]);
    change_lease(cluster, lease_ms);
    cluster.run(5_000);
    cluster.node(3).note_slewed_clocks(|_| true);
}

/// The lease may have been as long as the longest promise. An earlier vote says nothing about the present leader.
#[test]
fn voter_that_has_missed_a_version_withholds_its_vote_for_each_former_leader() {
    let longest = Constants::DEFAULT.promise();
    for case in ["newer version", "later request"] {
        let mut cluster = Cluster::with_three_voters(3);
        cluster.run(4_000);
        miss_lease(&mut cluster, 3_000);
        for _ in 0..2 {
            let withheld = time_until_vote(&mut cluster);
            assert!(withheld + on_fast_clock(longest) > on_slow_clock(longest), "{case}");
            assert!(withheld < longest.scale(1, 4), "{case}");
            if case == "newer version" {
                change_lease(&mut cluster, 2_500);
            }
            cluster.run(if case == "newer version" { 1_000 } else { 34_000 });
        }
    }
}

/// Each election takes a write of 10 s on both nodes, and the candidate waits for less time than the voter withholds.
#[test]
fn voter_does_not_withhold_its_vote_in_each_slow_election() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    miss_lease(&mut cluster, 500);
    assert!(!sends_vote(&mut cluster, 1));
    cluster.run(22_000);
    assert!(sends_vote(&mut cluster, 2));
}

#[test]
fn voter_that_has_missed_a_raised_promise_takes_it_from_the_announcement() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    cluster.cut = List::from([3]);
    let (now, long) = (cluster.now(), Constants { promise_ms: 60_000, ..Constants::DEFAULT });
    cluster.node(1).change_constants(&now, long).unwrap();
    cluster.run(4_000);
    tell_of_the_promise(&mut cluster);
    let withheld = time_until_vote(&mut cluster);
    assert!(withheld + on_fast_clock(long.promise()) > on_slow_clock(long.promise()));
}

/// Node 3 gets the announcement of node 2, and takes that node for one of the first release.
fn tell_of_the_promise(cluster: &mut Cluster) {
    let (now, record) = (cluster.now(), cluster.node(2).record().clone());
    let voter = cluster.node(3);
    voter.note_slewed_clocks(|_| true);
    voter.note_announced_promise(now.mono, &Announcement::of_record(&record, voter.me().address));
}

/// A node was elected meanwhile, and has failed while it waited for its predecessor.
#[test]
fn voter_withholds_its_vote_for_a_lease_that_only_the_floor_shows() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    cluster.node(3).note_slewed_clocks(|voter| voter.id == 2);
    cluster.cut = List::from([3]);
    let (id, longest) = (cluster.version_of(3), Constants::DEFAULT.promise());
    send_floor(&mut cluster, 0, longest);
    let (withheld, _) = get_vote(&mut cluster, id, true);
    assert!(withheld + on_fast_clock(longest) > on_slow_clock(longest), "{withheld:?}");
}

/// Node 1 sends node 3 a heartbeat with this floor, and a version that is this much `newer`.
fn send_floor(cluster: &mut Cluster, newer: u64, floor: Duration) {
    let mut state = cluster.node(3).record().state.clone();
    let committed = state.id;
    state.id.seq += newer;
    let promise = RemainingPromise { true_ns: NO_TRUE_TIME, hold: Duration::from_millis(100) };
    let floor = RemainingPromise { hold: floor, ..promise };
    let (id, state) = (state.id, Some(state));
    let append = Append { number: 999, id, committed, promise, floor, stand: false, state };
    let heartbeat = cluster.message(1, 3, 0, Body::Append(append));
    cluster.deliver(3, &heartbeat).unwrap();
}

/// The lease is short now. The floor has a margin that the voter cuts off, or comes from an old node, and has none.
#[test]
fn elected_node_waits_for_a_lease_that_only_the_floor_shows() {
    let longest = Constants::DEFAULT.promise();
    for (newer, floor) in [(1, on_slow_clock(longest)), (3, LEASE)] {
        let mut cluster = Cluster::with_three_voters(3);
        change_lease(&mut cluster, 200);
        cluster.run(8_000);
        cluster.node(3).note_slewed_clocks(|voter| voter.id == 1);
        send_floor(&mut cluster, newer, floor);
        cluster.cut = List::from([1]);
        let waited = Duration::from_millis(cluster.run_until_led_by(&[3]));
        assert!(waited > on_slow_clock(longest), "{newer}: {waited:?}");
    }
}

/// The leader is cut off. Node 2 has restarted, and is about to be elected. The longest promise is 80 s.
fn waiting_beside_old_voters() -> Cluster {
    let mut cluster = Cluster::with_three_voters(4);
    cluster.run(4_000);
    let (now, long) = (cluster.now(), Constants { promise_ms: 80_000, ..Constants::DEFAULT });
    cluster.node(1).change_constants(&now, long).unwrap();
    cluster.run(4_000);
    cluster.cut = List::from([1]);
    cluster.lost = |it| it.from.id == 3 && matches!(it.body, Body::PreVote { .. });
    let now = cluster.now();
    cluster.node(2).note_slewed_clocks(|_| true);
    cluster.node(2).handle_disruption(&now);
    cluster
}

/// Node 2 replaces the old leader at once, and fails. The new voter has never known the old leader.
#[test]
fn new_voter_inherits_a_wait_of_more_than_the_longest_promise() {
    let mut cluster = waiting_beside_old_voters();
    let target = [2, 3, 4].map(|id| cluster.node(id).me()).into_iter().collect();
    cluster.run(3_000);
    let now = cluster.now();
    cluster.node(2).change_voters(&now, &target).unwrap();
    cluster.run(1_000);
    assert_eq!(cluster.node(4).past([ToldClaim::NONE; 2], None).releases, Releases::First);
    cluster.cut = List::from([1, 2]);
    let longest = Duration::from_secs(80);
    cluster.run(longest.as_millis());
    let waited = Duration::from_millis(84_000 + cluster.run_until_led_by(&[4]));
    assert!(waited > on_slow_clock(longest), "{waited:?}");
}

/// The old leader is upgraded before its successor is elected.
#[test]
fn release_of_an_old_leader_needs_a_margin_after_its_upgrade() {
    let mut cluster = Cluster::with_three_voters(3);
    for is_old in [true, false] {
        cluster.node(2).note_first_release(|voter| is_old && voter.id == 1);
        cluster.node(2).note_slewed_clocks(|voter| is_old && voter.id == 1);
        cluster.run(if is_old { 4_000 } else { 0 });
    }
    let now = cluster.now();
    cluster.node(1).transfer(&now, 2).unwrap();
    let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
    assert!(on_fast_clock(LEASE) + waited > LEASE, "{waited:?}");
}

/// Gossip shows a later release at the address of the leader: it has restarted, or another machine has the address.
#[test]
fn margin_outlasts_the_last_old_voter_for_the_longest_promise() {
    for (pause_ms, has_margin) in [(0, true), (5_000, false)] {
        let mut cluster = Cluster::with_three_voters(3);
        for is_old in [true, false] {
            cluster.node(2).note_first_release(|voter| is_old && voter.id == 1);
            cluster.node(2).note_slewed_clocks(|voter| is_old && voter.id == 1);
            cluster.run(if is_old { 4_000 } else { pause_ms });
        }
        let now = cluster.now();
        cluster.node(1).start_round(&now).unwrap();
        cluster.run(1);
        cluster.cut = List::from([1]);
        cluster.lost = |it| it.from.id == 3 && matches!(it.body, Body::PreVote { .. });
        let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
        assert_eq!(waited > on_slow_clock(LEASE), has_margin, "{waited:?}");
    }
}

/// The voter has restarted, and has missed that the longest promise was lowered.
#[test]
fn voter_takes_the_longest_promise_from_a_newer_announcement() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    let now = cluster.now();
    let long = Constants { promise_ms: 60_000, ..Constants::DEFAULT };
    cluster.node(1).change_constants(&now, long).unwrap();
    cluster.run(4_000);
    cluster.cut = List::from([3]);
    cluster.run(60_000);
    change_lease(&mut cluster, 2_000);
    cluster.run(1_000);
    let now = cluster.now();
    cluster.node(3).handle_disruption(&now);
    tell_of_the_promise(&mut cluster);
    assert!(time_until_vote(&mut cluster) < Duration::from_secs(1));
}

#[test]
fn margin_after_a_restart_is_only_that_for_a_slow_leader() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    let (now, long) = (cluster.now(), Constants { promise_ms: 8_000, ..Constants::DEFAULT });
    cluster.node(1).change_constants(&now, long).unwrap();
    cluster.run(4_000);
    cluster.cut = List::from([1]);
    cluster.lost = |it| it.from.id == 3 && matches!(it.body, Body::PreVote { .. });
    let now = cluster.now();
    cluster.node(2).note_slewed_clocks(|_| true);
    cluster.node(2).handle_disruption(&now);
    let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
    assert!(waited > on_slow_clock(long.promise()), "{waited:?}");
    assert!(waited < long.promise().scale(6, 5), "{waited:?}");
}

#[test]
fn long_promise_ends_when_the_longest_promise_is_lowered() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    let now = cluster.now();
    cluster.node(3).note_slewed_clocks(|_| true);
    cluster.node(3).note_long_promise(now.mono, Duration::from_secs(60));
    cluster.run(1_000);
    cluster.cut = List::from([3]);
    cluster.run(1_100);
    assert!(sends_vote(&mut cluster, 1));
}

/// Node 3 is cut off while the lease is raised and lowered again. Only the heartbeats show the long promise.
#[test]
fn voter_allows_for_a_longer_lease_that_it_has_never_had() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    for lease_ms in [200, 2_000, 200] {
        change_lease(&mut cluster, lease_ms);
        cluster.run(if cluster.cut.is_empty() { 5_000 } else { 10 });
        cluster.cut = List::from([3]);
    }
    cluster.cut.clear();
    cluster.run(100);
    cluster.node(3).note_slewed_clocks(|voter| voter.id == 1);
    cluster.cut = List::from([1]);
    cluster.lost = |it| it.from.id == 2 && matches!(it.body, Body::PreVote { .. });
    let waited = Duration::from_millis(100 + cluster.run_until_led_by(&[3]));
    assert!(waited > on_slow_clock(LEASE), "{waited:?}");
}

/// The successor waits for the longest promise at most, which is no longer than the lease here.
#[test]
fn voter_delays_its_vote_if_an_old_successor_would_not_wait_for_a_client_lease() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    let constants = Constants { promise_ms: Constants::DEFAULT.lease_ms, ..Constants::DEFAULT };
    let now = cluster.now();
    cluster.node(1).change_constants(&now, constants).unwrap();
    cluster.run(4_000);
    cluster.node(3).note_slewed_clocks(|_| true);
    cluster.lost = |it| it.from.id == 1 && matches!(it.body, Body::Voted { .. });
    let now = cluster.now();
    cluster.node(1).start_round(&now).unwrap();
    cluster.run(1);
    let now = cluster.now();
    cluster.node(1).grant_client_lease(&now, 1_750).unwrap();
    cluster.node(1).transfer(&now, 2).unwrap();
    let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
    let (start, wait) = (Instant::ZERO, waited.min(constants.promise()));
    let delay = (start + waited).since(start + wait);
    assert!(
        delay + on_fast_clock(wait) > on_slow_clock(Duration::from_millis(1_750)),
        "{waited:?}"
    );
    assert!(waited < LEASE.scale(3, 2), "the transfer does not fail: {waited:?}");
}

/// The longest promise is no longer than the former lease.
#[test]
fn longest_promise_does_not_cut_the_margin_off() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.run(4_000);
    cluster.node(2).note_slewed_clocks(|voter| voter.id == 1);
    for lease_ms in [3_000, 200] {
        cluster.run(1_000);
        let now = cluster.now();
        cluster.node(1).start_round(&now).unwrap();
        cluster.run(1);
        change_lease(&mut cluster, lease_ms);
        cluster.run(1);
    }
    cluster.cut = List::from([1]);
    cluster.lost = |it| it.from.id == 3 && matches!(it.body, Body::PreVote { .. });
    let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
    assert!(waited > on_slow_clock(Duration::from_secs(3)), "{waited:?}");
}

/// The clock of the leader is fast, so it takes the client lease for over.
#[test]
fn successor_waits_even_if_a_release_names_no_client_lease() {
    let mut cluster = Cluster::with_three_voters(3);
    cluster.node(2).note_slewed_clocks(|voter| voter.id == 1);
    let now = cluster.now();
    cluster.node(1).transfer(&now, 2).unwrap();
    let waited = Duration::from_millis(cluster.run_until_led_by(&[2]));
    assert!(on_fast_clock(LEASE) + waited > LEASE, "{waited:?}");
}

#[test]
fn margins_are_needed() {
    for test in [
        promise_of_a_voter_with_a_fast_clock_outlasts_the_lease,
        successor_waits_for_a_leader_with_a_slow_clock,
        voter_that_was_cut_off_makes_an_old_candidate_wait_for_each_possible_lease,
        voter_that_has_missed_a_change_of_the_lease_makes_an_old_candidate_wait_for_both,
        voter_delays_its_vote_if_an_old_successor_would_not_wait_for_a_client_lease,
        longest_promise_does_not_cut_the_margin_off,
        successor_waits_for_a_client_lease_whichever_clock_is_slewed,
        successor_waits_even_if_a_release_names_no_client_lease,
    ] {
        mutation::assert_needed(Rule::AllowForSlewing, test);
    }
}
