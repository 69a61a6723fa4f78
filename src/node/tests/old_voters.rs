//! Voters of the first release beside a long lease.

use super::*;
use crate::council::{Now, Rule};
use crate::rules::mutation::assert_needed;

/// Three voters, of which host 1 leads. The longest promise equals the lease.
fn with_long_lease(first_release: &[u8]) -> Cluster {
    let mut cluster = Cluster { first_release: first_release.into(), ..Cluster::new() };
    cluster.start(1, None);
    let constants = Constants { promise_ms: 40_000, ..Constants::of_lease(40_000) };
    cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
    cluster.start(2, None);
    cluster.start(3, None);
    cluster.run(200_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
    cluster
}

/// The same with a lease of 1 s.
fn with_short_lease(first_release: &[u8]) -> Cluster {
    Cluster { first_release: first_release.into(), ..Cluster::new() }.found_with_the_claim(1_000)
}

/// Such a voter says only in an acknowledgement that it leaves, and waits for 5 s.
#[test]
fn old_voter_gets_a_heartbeat_each_second() {
    for (first_release, longest_pause_ms) in [(&[3][..], 1_000), (&[], 10_000)] {
        let mut cluster = with_long_lease(first_release);
        let heard_at = |it: &Cluster| it.hosts[0].node.council().peers().next().unwrap().heard_at;
        let mut times = List::new();
        for _ in 0..250 {
            cluster.run(100);
            times.push(heard_at(&cluster));
        }
        let longest = times.windows(2).map(|it| it[1].since(it[0])).max().unwrap();
        assert_eq!(longest, Duration::from_millis(longest_pause_ms));
    }
}

/// The old leader goes on running without its address, and its clock may be 10% slow. The other voters restart, and
/// have not stored its release.
#[test]
fn new_machine_at_the_address_of_a_voter_does_not_show_the_release_of_that_voter() {
    let mut cluster = with_long_lease(&[1]);
    cluster.remove(0);
    cluster.first_release.clear();
    cluster.start(1, None);
    for host in 2..=3 {
        let old = cluster.remove(cluster.position(host));
        cluster.start(host, old.disk.as_ref());
    }
    cluster.run_without_leader(40_000 * 10 / 9);
    cluster.run_until("a leader", |it| it.leader().is_some());
}

/// The leader does not return after a power cut, and the power fails again after each election.
#[test]
fn restarted_voters_add_a_margin_only_if_they_have_known_an_old_voter() {
    for first_release in [&[1][..], &[]] {
        let mut cluster = with_long_lease(first_release);
        cluster.remove(0);
        for _ in 0..4 {
            (2..=3).for_each(|host| cluster.restart_host(host));
            cluster.run(40_000 * 10 / 9);
            assert_eq!(cluster.leader().is_some(), first_release.is_empty());
        }
    }
}

impl Cluster {
    /// Runs for 1 ms. Hosts 2 and 3 give each of their elections up, as old voters do with slow disks.
    fn run_while_old_voters_give_up(&mut self) {
        for host in &mut self.hosts[1..=2] {
            let council = &mut host.node.protocols.council;
            if matches!(council.role(), Role::PreCandidate | Role::Candidate) {
                council.postpone_election(&Now { mono: self.now, window: None });
            }
        }
        self.run(1);
    }
}

#[test]
fn leader_that_leaves_chooses_an_only_voter_when_old_voters_fail_to_take_over() {
    let mut cluster = with_short_lease(&[2, 3]);
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_millis(50));
    cluster.hosts[0].node.leave(cluster.now);
    let has_one_voter = |it: &Cluster| it.voters(0).len() == 1;
    for _ in 0..25_000 {
        if has_one_voter(&cluster) {
            break;
        }
        cluster.run_while_old_voters_give_up();
    }
    assert!(has_one_voter(&cluster));
}

/// The leader leaves while the other voters take 2 s for a write. Host 8 has a fast disk, and no vote.
fn assert_spare_takes_over_from_slow_voters(first_release: &[u8]) {
    let mut cluster = with_short_lease(first_release);
    let spare = cluster.start(8, None);
    cluster.run(10_000);
    cluster.hosts[1..spare].iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until("a successor", |it| it.leader().is_some_and(|at| at != 0));
    assert_eq!(cluster.leader(), Some(spare));
}

#[test]
fn leader_that_leaves_prefers_a_later_member_to_old_voters_with_slow_disks() {
    assert_spare_takes_over_from_slow_voters(&[2, 3]);
}

#[test]
fn leader_that_leaves_transfers_to_the_old_voter_with_the_fast_disk() {
    for (slow, fast) in [(1, 2), (2, 1)] {
        let mut cluster = with_short_lease(&[2, 3]);
        cluster.hosts[slow].write_time = Duration::from_secs(2);
        let now = Now { mono: cluster.now, window: None };
        cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
        cluster.run(5_000);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_until("a successor", |it| it.leader().is_some_and(|at| at != 0));
        assert_eq!(cluster.leader(), Some(fast));
    }
}

/// The wall stands for a slow write, during which an old voter acknowledges nothing.
#[test]
fn leader_with_a_failed_disk_outlasts_the_writes_of_old_voters() {
    for (write_ms, leads_afterwards) in [(4_000, true), (12_000, false)] {
        let mut cluster = with_short_lease(&[2, 3]);
        let now = Now { mono: cluster.now, window: None };
        cluster.hosts[0].disk_hangs = true;
        cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
        cluster.walls = [[1, 2], [1, 3], [2, 3]].into();
        cluster.run(2_000);
        cluster.run_without_leader(write_ms - 2_000);
        assert_eq!(cluster.hosts[0].node.council().role() == Role::Leader, leads_afterwards);
        cluster.walls.clear();
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

#[test]
fn leader_that_leaves_outlasts_the_writes_of_old_voters() {
    let mut cluster = with_short_lease(&[2, 3]);
    let now = Now { mono: cluster.now, window: None };
    cluster.walls = [[1, 2], [1, 3], [2, 3]].into();
    cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(2_000);
    cluster.run_without_leader(2_000);
    assert_eq!(cluster.hosts[0].node.council().role(), Role::Leader);
}

#[test]
fn mutant_that_does_not_outlast_old_writes_is_found() {
    assert_needed(
        Rule::OutlastOldWrites,
        leader_with_a_failed_disk_outlasts_the_writes_of_old_voters,
    );
}

/// The leader stops while the other voter of a later release leaves.
#[test]
fn leader_that_stops_gives_the_only_vote_to_an_old_voter_only_if_that_can_elect_itself() {
    for (write_ms, is_writing, only_voter) in [
        (0, false, 2),
        (600, false, 2),
        (600, true, 2),
        (950, false, 1),
        (3_000, false, 1),
        (3_000, true, 1),
    ] {
        let mut cluster = with_short_lease(&[2]);
        cluster.hosts[1].write_time = Duration::from_millis(write_ms);
        let now = Now { mono: cluster.now, window: None };
        if is_writing {
            cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
            cluster.run(10);
        }
        cluster.hosts[2].node.leave(cluster.now);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run_until("one voter", |it| it.voters(0).len() == 1);
        assert_eq!(cluster.voters(0), [only_voter], "{write_ms} ms");
    }
}

/// Host 1 has founded a council with these constants, and the other hosts run the first release.
fn beside_old_members(constants: Constants, others: u8) -> Cluster {
    let mut cluster = Cluster { first_release: (2..=others + 1).collect(), ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
    cluster.run(100);
    (2..=others + 1).for_each(|host| _ = cluster.start(host, None));
    cluster.run(60_000);
    cluster
}

/// An old voter without a successor does not wait, and tells only the members that it leaves. The next one may follow.
#[test]
fn leader_removes_a_voter_as_soon_as_gossip_says_that_it_has_left() {
    for pause_ms in [0, 250, 500, 750] {
        let mut cluster = beside_old_members(Constants::DEFAULT, 2);
        cluster.run(pause_ms);
        cluster.hosts[1].node.protocols.swim.leave(cluster.now);
        cluster.run(200);
        assert_eq!(cluster.voters(0), [1], "after {pause_ms} ms");
    }
}

#[test]
fn leader_that_leaves_prefers_an_old_member_to_old_voters_that_are_too_slow() {
    assert_spare_takes_over_from_slow_voters(&[2, 3, 8]);
}

/// The leader waits for a member whose disk has failed, and has to be elected again halfway.
#[test]
fn time_of_a_leave_counts_across_terms() {
    let mut cluster = with_short_lease(&[2, 3, 9]);
    let [failed, healthy] = [8, 9].map(|host| cluster.start(host, None));
    cluster.run(10_000);
    cluster.hosts[failed].disk_hangs = true;
    cluster.hosts[1..failed].iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
    cluster.hosts[0].node.leave(cluster.now);
    for ms in 1..=170_000 {
        if ms == 90_000 {
            cluster.hosts[0].node.handle_disruption(cluster.now, None);
        }
        cluster.run_while_old_voters_give_up();
    }
    assert_eq!(cluster.leader(), Some(healthy));
}

#[test]
fn leader_that_leaves_prefers_a_slow_old_voter_to_a_very_slow_one() {
    for (slow, very_slow) in [(1, 2), (2, 1)] {
        let mut cluster = with_short_lease(&[2, 3]);
        cluster.hosts[slow].write_time = Duration::from_millis(600);
        cluster.hosts[very_slow].write_time = Duration::from_millis(950);
        let now = Now { mono: cluster.now, window: None };
        cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
        cluster.run(5_000);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_until("one voter", |it| it.voters(0).len() == 1);
        assert_eq!(cluster.voters(0), [slow as u8 + 1]);
    }
}

/// The leader leaves beside two old voters with these writes, and old members with those; `None` = a failed disk.
/// Returns the write time of the node that gets the only vote.
fn pace_of_successor(voter_ms: u64, members_ms: &[Option<u64>]) -> Option<u64> {
    let mut cluster = with_short_lease(&[2, 3, 8, 9]);
    (8..).zip(members_ms).for_each(|(host, _)| _ = cluster.start(host, None));
    cluster.run(10_000);
    let voters_ms = [Some(voter_ms); 2];
    leave_beside(cluster, &[&voters_ms, members_ms].concat())
}

/// The other hosts get these disks, and the leader measures its voters.
fn with_disks(mut cluster: Cluster, disks_ms: &[Option<u64>]) -> Cluster {
    for (host, ms) in cluster.hosts[1..].iter_mut().zip(disks_ms) {
        host.write_time = Duration::from_millis(ms.unwrap_or(0));
        host.disk_hangs = ms.is_none();
    }
    let now = Now { mono: cluster.now, window: None };
    cluster.hosts[0].node.protocols.council.renew_version(&now).unwrap();
    cluster.run(5_000);
    cluster
}

/// Host 1 leaves beside hosts with these disks. Returns the disk of the next only voter.
fn leave_beside(cluster: Cluster, disks_ms: &[Option<u64>]) -> Option<u64> {
    let mut cluster = with_disks(cluster, disks_ms);
    cluster.hosts[0].node.leave(cluster.now);
    for _ in 0..100_000 {
        if let [host @ 2..=9] = cluster.voters(0)[..] {
            return disks_ms[cluster.position(host) - 1];
        }
        cluster.run(1);
    }
    panic!("the voters are {:?}", cluster.voters(0));
}

#[test]
fn leader_that_leaves_measures_old_members_and_takes_one_that_can_lead() {
    assert_eq!(pace_of_successor(950, &[Some(0)]), Some(0));
    assert_eq!(pace_of_successor(600, &[Some(0)]), Some(600));
    assert_eq!(pace_of_successor(950, &[Some(1_500)]), Some(950));
    assert_eq!(pace_of_successor(950, &[None]), Some(950));
    for (worse, better) in [(Some(1_500), 0), (None, 0), (Some(950), 600), (Some(1_500), 950)] {
        assert_eq!(pace_of_successor(1_300, &[worse, Some(better)]), Some(better));
        assert_eq!(pace_of_successor(1_300, &[Some(better), worse]), Some(better));
    }
}

/// The only voter leaves beside this many old `members`. One of them has the `better` disk, in each place in turn.
fn assert_better_member_takes_over(lease_ms: u32, members: u8, worse: Option<u64>, better: u64) {
    for place in 0..usize::from(members) {
        let mut disks_ms = std::vec![worse; members.into()];
        disks_ms[place] = Some(better);
        let constants = Constants { voters: 1, ..Constants::of_lease(lease_ms) };
        assert_eq!(leave_beside(beside_old_members(constants, members), &disks_ms), Some(better));
    }
}

#[test]
fn only_voter_that_leaves_takes_the_old_member_that_can_lead() {
    for (worse, better) in [(Some(1_500), 0), (None, 0), (Some(950), 600)] {
        assert_better_member_takes_over(1_000, 3, worse, better);
    }
}

#[test]
fn longer_lease_needs_a_successor_that_fails_less_often() {
    for (worse, better) in [(Some(3_400), 0), (Some(3_700), 3_200)] {
        assert_better_member_takes_over(4_000, 2, worse, better);
    }
}

/// A cloud may kill the leader 30 s after the signal.
#[test]
fn only_voter_that_leaves_does_not_try_all_old_members_if_one_can_lead() {
    let cluster = beside_old_members(Constants { voters: 1, ..Constants::DEFAULT }, 20);
    let mut cluster = with_disks(cluster, &[Some(1_900); 20]);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(22_000);
    assert!(!cluster.voters(0).contains(&1));
}

#[test]
fn only_voter_that_leaves_waits_for_a_successor_with_very_long_writes() {
    for (members, ms) in [(1, 17_000), (2, 11_000)] {
        let mut cluster =
            Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, members);
        cluster.run(10_000);
        assert_eq!(leave_beside(cluster, &[Some(ms); 2]), Some(ms));
    }
}

#[test]
fn only_voter_that_leaves_takes_back_a_late_change_whose_successor_is_cut_off() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 2);
    cluster.run(10_000);
    cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(30_000);
    cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = false);
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_millis(50));
    cluster.run_until("a joint configuration", |it| it.voters(0).len() == 2);
    let successor = cluster.voters(0)[1];
    cluster.walls = [[1, successor]].into();
    let other = cluster.position(5 - successor);
    cluster.run_until("the other member leads", |it| it.leader() == Some(other));
}

#[test]
fn leader_with_a_failed_disk_does_not_stop_beside_old_voters_that_cannot_elect_each_other() {
    let mut cluster = with_disks(with_short_lease(&[2, 3]), &[Some(1_100), Some(0)]);
    cluster.diskless.push(4);
    cluster.start(4, None);
    cluster.run(5_000);
    cluster.hosts[0].disk_hangs = true;
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run_until("the stop", |it| it.hosts[0].node.may_stop());
    assert_eq!(cluster.voters(2), [3]);
}

/// The other nodes may stop next, and the council would be lost with the memory of that member.
#[test]
fn member_without_a_record_does_not_get_the_only_vote_at_a_stop() {
    let mut cluster = with_disks(with_short_lease(&[2, 3]), &[Some(1_100); 2]);
    cluster.diskless.push(4);
    cluster.start(4, None);
    cluster.run(5_000);
    cluster.hosts[0].disk_hangs = true;
    cluster.hosts[0].node.stop(cluster.now);
    while !cluster.hosts[0].node.may_stop() {
        cluster.run(100);
        assert_ne!(cluster.voters(0), [4]);
    }
}

/// The `leaving` voters go beside a slow old member, and a member of a later release whose disk stalls for a while.
/// Returns the next only voter, and the seconds until it is that.
fn leave_beside_a_stall(leaving: u8, stall_s: u64) -> (u8, u64) {
    let constants = Constants { voters: leaving, ..Constants::of_lease(1_000) };
    let mut cluster = Cluster::founded_with(constants, leaving - 1);
    cluster.run(30_000);
    cluster.first_release.push(8);
    let (old, later) = (cluster.start(8, None), cluster.start(9, None));
    cluster.run(30_000);
    cluster.hosts[old].write_time = Duration::from_millis(1_500);
    cluster.hosts[..old].iter_mut().for_each(|host| host.node.leave(cluster.now));
    for second in 0..60 {
        cluster.hosts[later].disk_hangs = second < stall_s;
        cluster.run(1_000);
        if let Some(at) =
            [old, later].into_iter().find(|at| cluster.hosts[*at].node.council().is_only_voter())
        {
            return (cluster.voters(at)[0], second);
        }
    }
    panic!("no member has become the only voter");
}

#[test]
fn leader_that_leaves_waits_for_a_stalled_disk_rather_than_take_a_slow_old_member() {
    for (leaving, stall_s) in [(1, 7), (1, 16), (3, 7), (3, 16)] {
        assert_eq!(leave_beside_a_stall(leaving, stall_s).0, 9, "{leaving} leave, {stall_s} s");
    }
}

#[test]
fn mutant_that_does_not_wait_for_a_stalled_disk_is_found() {
    assert_needed(
        Rule::WaitForLaterSuccessor,
        leader_that_leaves_waits_for_a_stalled_disk_rather_than_take_a_slow_old_member,
    );
}

#[test]
fn leader_that_leaves_takes_a_slow_old_member_before_a_cloud_kills_it() {
    for leaving in [1, 3] {
        let (successor, seconds) = leave_beside_a_stall(leaving, u64::MAX);
        assert!(successor == 8 && seconds < 30, "{leaving} leave: {successor} after {seconds} s");
    }
}

#[test]
fn leader_that_must_not_vote_keeps_its_vote_until_an_old_member_is_fast_enough() {
    let mut cluster = with_disks(beside_old_members(Constants::of_lease(1_000), 1), &[Some(1_500)]);
    cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(60_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.hosts[1].write_time = Duration::ZERO;
    cluster.run(25_000);
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn only_voter_that_leaves_takes_a_slow_old_member_if_there_is_no_other() {
    let cluster = beside_old_members(Constants::of_lease(1_000), 1);
    assert_eq!(leave_beside(cluster, &[Some(1_500)]), Some(1_500));
}

#[test]
fn mutant_that_does_not_measure_its_successor_is_found() {
    assert_needed(
        Rule::MeasureSuccessor,
        only_voter_that_leaves_takes_the_old_member_that_can_lead,
    );
}

#[test]
fn founder_that_knows_an_old_member_begins_with_its_lease() {
    let mut cluster = Cluster { first_release: [2].into(), ..Cluster::new() };
    (1..=2).for_each(|host| _ = cluster.start(host, None));
    cluster.run(3_000);
    cluster.hosts[0].node.found_by_claim(cluster.now, Constants::UNCHOSEN).unwrap();
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert_eq!(times(&cluster.hosts[0]), (2_000, 3_000));
}

#[test]
fn founder_raises_the_lease_before_old_members_get_votes() {
    let mut cluster = beside_old_members(Constants::UNCHOSEN, 1);
    cluster.first_release.push(3);
    cluster.start(3, None);
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_millis(800));
    cluster.run_until("more voters", |it| it.voters(0).len() > 1);
    assert_eq!(times(&cluster.hosts[0]), (2_000, 3_000));
}

#[test]
fn leader_that_leaves_does_not_wait_for_a_failed_disk_if_an_old_voter_can_lead_alone() {
    let mut cluster = with_short_lease(&[2, 3]);
    let spare = cluster.start(8, None);
    cluster.run(10_000);
    cluster.hosts[spare].disk_hangs = true;
    cluster.hosts[1..spare]
        .iter_mut()
        .for_each(|host| host.write_time = Duration::from_millis(900));
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(30_000);
    assert!(cluster.leader().is_some_and(|at| at != 0));
}

fn times(host: &Host) -> (u32, u32) {
    let constants = host.node.council().record().state.constants;
    (constants.lease_ms, constants.promise_ms)
}

#[test]
fn leader_raises_only_a_lease_that_nobody_has_chosen_beside_old_members() {
    for (constants, expected) in [
        (Constants::UNCHOSEN, (2_000, 3_000)),
        (Constants { promise_ms: 2_001, ..Constants::UNCHOSEN }, (2_000, 3_001)),
        (Constants::of_lease(1_000), (1_000, 1_500)),
        (Constants { heartbeat_ms: 40, ..Constants::UNCHOSEN }, (2_000, 3_000)),
    ] {
        assert_eq!(times(&beside_old_members(constants, 2).hosts[0]), expected);
    }
    assert_eq!(times(&beside_old_members(Constants::UNCHOSEN, 0).hosts[0]), (1_001, 1_501));
}

#[test]
fn only_voter_raises_the_lease_before_it_leaves_its_vote_to_an_old_member() {
    let mut cluster = beside_old_members(Constants::UNCHOSEN, 1);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_until("a successor", |it| it.leader() == Some(1));
    assert_eq!(times(&cluster.hosts[1]), (2_000, 3_000));
}
