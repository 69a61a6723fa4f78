//! The constants with which a member recovers its council.

use super::*;
use crate::council::{Changes, KnownConstants, NOBODY, Past};
use crate::node::recovery::planned_constants;

/// Hosts 1 to 3 have had votes, and hosts 4 and 5 never had one. Host 1 changes the constants as the only voter.
fn with_changed_constants() -> (Cluster, Constants) {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let change = |cluster: &mut Cluster, changes: Changes| {
        let constants = cluster.hosts[0].node.council().record().state.constants;
        cluster.ask(0, LeaderRequest::Change(changes.apply_to(&constants)));
        cluster.run(30_000);
    };
    change(&mut cluster, Changes { voters: Some(1), ..Changes::default() });
    cluster.start(4, None);
    let raised = Changes { lease_ms: Some(2_800), drift_ppm: Some(5_000), ..Changes::default() };
    change(&mut cluster, raised);
    cluster.start(5, None);
    cluster.run(30_000);
    let constants = cluster.hosts[0].node.council().record().state.constants;
    assert_eq!((constants.lease_ms, constants.drift_ppm), (2_800, 5_000));
    (cluster, constants)
}

/// Only this host returns after a power cut, and recovers the council. Returns the constants afterwards.
fn recover_alone(mut cluster: Cluster, host: u8, given: Constants) -> Constants {
    cluster.hosts.iter_mut().for_each(|it| it.cut = true);
    cluster.restart_host(host);
    cluster.run(60_000);
    let survivor = cluster.position(host);
    cluster.hosts[survivor].node.recover_with(cluster.now, given).unwrap();
    cluster.run_until("the node leads", |cluster| cluster.leader() == Some(survivor));
    cluster.hosts[survivor].node.council().record().state.constants
}

/// Other constants may allow for too little clock drift, and two nodes could then lead at the same time. The longest
/// promise rises by 500 ms.
#[test]
fn recovery_on_any_member_keeps_the_constants_of_the_council() {
    for host in 3..=5 {
        let (cluster, before) = with_changed_constants();
        let expected = Constants { promise_ms: before.promise_ms + 500, ..before };
        assert_eq!(recover_alone(cluster, host, Constants::UNCHOSEN), expected, "host {host}");
    }
}

#[test]
fn mutant_whose_members_forget_the_constants_is_found() {
    assert_needed(
        Rule::RememberConstants,
        recovery_on_any_member_keeps_the_constants_of_the_council,
    );
}

/// Host 4 misses a change of the drift limit. Then the voter is lost.
#[test]
fn member_with_older_constants_learns_the_newer_ones_before_a_recovery() {
    for (host, restarts) in [(4, false), (4, true), (5, true)] {
        let (mut cluster, before) = with_changed_constants();
        let missing = cluster.position(4);
        cluster.hosts[missing].cut = true;
        cluster.ask(0, LeaderRequest::Change(Constants { drift_ppm: 9_000, ..before }));
        cluster.run(10_000);
        (0..3).for_each(|_| _ = cluster.remove(0));
        cluster.hosts[0].cut = false;
        [4, 5].into_iter().filter(|_| restarts).for_each(|host| cluster.restart_host(host));
        cluster.run(60_000);
        let node = &cluster.hosts[cluster.position(host)].node;
        assert_eq!(node.constants_for_recovery(Constants::DEFAULT).drift_ppm, 9_000);
    }
}

/// Host 4 is down while the leader lowers the lease and the drift limit. A member judges its clock by these constants.
#[test]
fn leader_does_not_pass_on_the_older_constants_of_a_returning_member() {
    let (mut cluster, before) = with_changed_constants();
    let missing = cluster.position(4);
    cluster.hosts[missing].cut = true;
    let lowered = Constants { lease_ms: 2_000, drift_ppm: 1_000, ..before };
    cluster.ask(0, LeaderRequest::Change(lowered));
    cluster.run(30_000);
    cluster.hosts[missing].cut = false;
    cluster.restart_host(4);
    cluster.run(30_000);
    cluster.start(6, None);
    cluster.run(30_000);
    for host in [1, 4, 6] {
        let node = &cluster.hosts[cluster.position(host)].node;
        assert_eq!(node.past().constants.constants, lowered, "host {host}");
    }
}

/// A member that returns hears of the present version before it knows that the leader is alive. So it raises these
/// constants by its own, and may tell that result to others. A recovery needs a raised drift limit all the same.
#[test]
fn member_beside_a_leader_takes_no_longer_lease_from_another_member() {
    let (mut cluster, present) = with_changed_constants();
    let (now, at) = (cluster.now, cluster.position(4));
    let Node { announcements, protocols, .. } = &mut *cluster.hosts[at].node;
    let known = protocols.council.known_constants();
    let sender = (address(5), protocols.council.record().cluster);
    let drifting = Constants { drift_ppm: 9_000, ..present };
    let shorter = Constants { lease_ms: 2_000, ..present };
    for (constants, expected) in [
        (Constants { lease_ms: 2_900, ..present }, present),
        (Constants { lease_ms: 2_900, ..drifting }, drifting),
        (shorter, shorter),
    ] {
        let told = KnownConstants { constants, ..known };
        announcements.handle_constants(protocols, now, sender, told);
        assert_eq!(protocols.council.known_constants().constants, expected);
    }
}

/// The leader is lost before it has announced the change, so the other voters tell of it with the earlier version.
#[test]
fn member_learns_a_raised_lease_from_the_voters_of_a_lost_leader() {
    let mut cluster = Cluster::founded(4);
    cluster.run(60_000);
    let before = cluster.hosts[0].node.council().record().state.constants;
    let raised = Changes { lease_ms: Some(2_800), drift_ppm: Some(5_000), ..Changes::default() };
    cluster.ask(0, LeaderRequest::Change(raised.apply_to(&before)));
    let voters = cluster.voters(0);
    cluster.hosts[0].cut = true;
    let heard = |cluster: &Cluster| {
        let members = cluster.hosts.iter().filter(|host| !voters.contains(&host.number()));
        let mut planned = members.map(|host| host.node.constants_for_recovery(Constants::DEFAULT));
        planned.find(|constants| constants.drift_ppm == 5_000)
    };
    cluster.run_until("a member hears of the change", |cluster| heard(cluster).is_some());
    assert_eq!(heard(&cluster).unwrap().lease_ms, 2_800);
}

#[test]
fn recovery_does_not_wait_for_a_promise_that_was_lowered() {
    for host in [1, 3, 5] {
        let (mut cluster, before) = with_changed_constants();
        for promise_ms in [20_000, before.promise_ms] {
            cluster.ask(0, LeaderRequest::Change(Constants { promise_ms, ..before }));
            cluster.run(30_000);
        }
        let survivor = cluster.position(host);
        (0..5).for_each(|at| cluster.hosts[at].cut = at != survivor);
        cluster.run(60_000);
        let node = &mut cluster.hosts[survivor].node;
        crate::node::recovery::recover(
            &mut node.protocols,
            &node.announcements,
            cluster.now,
            before,
        );
        assert_eq!(node.council().record().state.constants.promise_ms, before.promise_ms + 500);
    }
}

/// Host 1 leads, and lowers the promise while the voter 2 or the member 4 is cut off. That node then meets host 5
/// again, which has restarted.
#[test]
fn node_that_has_missed_a_lowered_promise_does_not_bring_it_back() {
    for (missing, restarts) in [(2, false), (2, true), (4, false), (4, true)] {
        let mut cluster = Cluster::founded_with(
            Constants { promise_ms: 20_000, voters: 3, ..Constants::DEFAULT },
            2,
        );
        cluster.run(30_000);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(30_000);
        cluster.hosts[usize::from(missing) - 1].cut = true;
        cluster.ask(0, LeaderRequest::Change(Constants { voters: 3, ..Constants::DEFAULT }));
        cluster.run(5_000);
        cluster.hosts.retain(|it| [address(missing), address(5)].contains(&it.address));
        cluster.restart_host(5);
        if restarts {
            cluster.restart_host(missing);
        }
        cluster.hosts[0].cut = false;
        cluster.run(60_000);
        for host in &cluster.hosts {
            assert_eq!(host.node.constants_for_recovery(Constants::DEFAULT).promise_ms, 3_000);
        }
    }
}

/// The other voters may have gone on with the longer promise.
#[test]
fn recovery_does_not_rely_on_lower_values_that_were_never_committed() {
    let before =
        Constants { promise_ms: 20_000, drift_ppm: 5_000, voters: 3, ..Constants::DEFAULT };
    let mut cluster = Cluster::founded_with(before, 2);
    cluster.run(30_000);
    cluster.start(4, None);
    cluster.run(30_000);
    cluster.hosts[1..=2].iter_mut().for_each(|host| host.cut = true);
    let now = Now { mono: cluster.now, window: None };
    cluster.hosts[0].node.protocols.council.change_constants(&now, Constants::DEFAULT).unwrap();
    cluster.run(60_000);
    for at in [0, 3] {
        let planned = cluster.hosts[at].node.constants_for_recovery(Constants::DEFAULT);
        assert_eq!((planned.promise_ms, planned.drift_ppm), (20_000, 5_000));
    }
}

/// The first release keeps the record, but not the past.
#[test]
fn member_keeps_its_constants_through_a_return_to_the_first_release() {
    let (mut cluster, before) = with_changed_constants();
    let disk = cluster.remove(cluster.position(5)).disk;
    cluster.hosts.clear();
    cluster.start(5, disk.as_ref());
    assert_eq!(cluster.hosts[0].node.constants_for_recovery(Constants::DEFAULT), before);
}

/// The member may have been off while they rose.
#[test]
fn recovery_takes_a_longer_lease_and_a_greater_drift_limit_from_the_given_constants() {
    for (lease_ms, drift_ppm, expected) in
        [(5_000, 100, (5_000, 8_000, 5_000)), (2_500, 100_000, (2_800, 3_500, 100_000))]
    {
        let given = Constants { drift_ppm, ..Constants::of_lease(lease_ms) };
        let after = recover_alone(with_changed_constants().0, 2, given);
        assert_eq!((after.lease_ms, after.promise_ms, after.drift_ppm), expected);
    }
}

/// A changed past would cost the first election another write.
#[test]
fn voter_has_no_new_constants_to_store_after_an_upgrade() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    let disk = cluster.remove(0).disk;
    cluster.start(1, disk.as_ref());
    cluster.hosts[0].node.restore_past(cluster.now, &Past::NONE);
    assert_eq!(cluster.hosts[0].node.past().constants, KnownConstants::NONE);
}

/// A client may rely on the longer promise, and this node may have to recover the council once more.
#[test]
fn late_announcement_of_a_successor_does_not_shorten_its_promise() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let node = &mut cluster.hosts[1].node;
    let mut successor = node.announcement().clone();
    successor.cluster += 1;
    successor.id.term = Term::from_token(successor.id.term.token() + (1 << 40)).unwrap();
    for promise_ms in [3_500, 20_000, 3_500] {
        let announcement = Announcement { promise_ms, ..successor.clone() };
        node.handle_announcement(cluster.now, address(9), announcement, None);
    }
    let told = node.announcements.told_of_successor(node.council());
    assert_eq!(told, Some((successor.id.term, 20_000)));
    assert_eq!(node.past().promise.promise_ms, 20_000);
}

/// The voter 2 has missed a rise of the promise, and hears only an announcement of it. Then it restarts.
#[test]
fn voter_keeps_an_announced_promise_until_it_learns_of_newer_constants() {
    for (names_leader, later_versions, expected_ms) in [
        (true, 0, 20_000),
        (true, 1, 20_000),
        (true, 2, 3_000),
        (false, 0, 20_000),
        (false, 1, 20_000),
        (false, 2, 3_000),
    ] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        let node = &mut cluster.hosts[1].node;
        let mut known = node.past().constants;
        let mut announcement = Announcement { promise_ms: 20_000, ..node.announcement().clone() };
        announcement.id.seq += 2;
        if !names_leader {
            announcement.leader_id = NOBODY;
        }
        node.handle_announcement(cluster.now, address(1), announcement, None);
        let past = node.past();
        let disk = cluster.remove(1).disk;
        let at = cluster.start(2, disk.as_ref());
        let node = &mut cluster.hosts[at].node;
        node.restore_past(cluster.now, &past);
        known.id.seq += later_versions;
        node.protocols.council.handle_constants(known, false);
        let planned = node.constants_for_recovery(Constants::DEFAULT);
        assert_eq!(planned.promise_ms, expected_ms, "{names_leader} {later_versions}");
    }
}

#[test]
fn mutant_that_forgets_an_announced_promise_is_found() {
    assert_needed(
        Rule::RememberPromise,
        voter_keeps_an_announced_promise_until_it_learns_of_newer_constants,
    );
}

/// A voter returns that has missed a lowered promise.
#[test]
fn leader_ignores_the_promise_of_a_member_that_knows_no_leader() {
    for seq in [0, 2] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        let node = &mut cluster.hosts[0].node;
        let mut outdated =
            Announcement { leader_id: NOBODY, promise_ms: 45_000, ..node.announcement().clone() };
        (outdated.id.seq, outdated.addresses) = (seq, [address(2)].into_iter().collect());
        node.handle_announcement(cluster.now, address(2), outdated, None);
        let planned = planned_constants(&node.protocols, &node.announcements, Constants::DEFAULT);
        assert_eq!(planned.promise_ms, 3_000, "{seq}");
    }
}

/// A voter hears of a promise without a version while nobody leads, and is then elected.
#[test]
fn leader_forgets_a_promise_that_it_has_heard_of_before_its_election() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let mut outdated = cluster.hosts[0].node.announcement().clone();
    (outdated.leader_id, outdated.promise_ms, outdated.id.seq) = (NOBODY, 45_000, 0);
    cluster.remove(0);
    cluster.walls.push([2, 3]);
    cluster.run(30_000);
    for (at, other) in [(0, address(3)), (1, address(2))] {
        let told = Announcement { addresses: [other].into_iter().collect(), ..outdated.clone() };
        cluster.hosts[at].node.handle_announcement(cluster.now, other, told, None);
    }
    cluster.walls.clear();
    cluster.run(60_000);
    let node = &cluster.hosts[cluster.leader().unwrap()].node;
    assert_eq!(node.constants_for_recovery(Constants::DEFAULT).promise_ms, 3_000);
}
