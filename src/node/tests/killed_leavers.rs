//! A cloud kills the voters that leave 30 s after the signal. The council has to outlast that.

use super::*;

/// What a node does when the voters begin to leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Leaves,
    Crashes,
    /// It stays, and its writes take this many milliseconds; [`FAILED`] = they do not end.
    Later(u64),
    /// The same for a node of the first release.
    Old(u64),
}

use Part::{Crashes, Later, Leaves, Old};

const FAILED: u64 = u64::MAX;

/// Whether a node leads when the disks are good again. The first voter is the leader.
fn outlasts_kill(voters: &[Part], members: &[Part]) -> bool {
    let parts = || (1..).zip(voters.iter().chain(members).copied());
    let count = voters.len() as u8;
    let mut cluster = Cluster::founded_with(Constants { voters: count, ..Constants::DEFAULT }, 0);
    cluster.first_release = parts().filter(|it| matches!(it.1, Old(_))).map(|it| it.0).collect();
    for (host, _) in parts().skip(1) {
        cluster.start(host, None);
        if host == count {
            cluster.run_until("the voters", |it| it.voters(0).len() == voters.len());
        }
    }
    cluster.run(10_000);
    for (host, (_, part)) in cluster.hosts.iter_mut().zip(parts()) {
        match part {
            Leaves => host.node.leave(cluster.now),
            Crashes => host.cut = true,
            Later(FAILED) | Old(FAILED) => host.disk_hangs = true,
            Later(ms) | Old(ms) => host.write_time = Duration::from_millis(ms),
        }
    }
    cluster.run(30_000);
    for (host, (_, part)) in cluster.hosts.iter_mut().zip(parts()) {
        host.cut |= part == Leaves;
        (host.disk_hangs, host.write_time) = (false, Duration::ZERO);
    }
    (0..40).any(|_| {
        cluster.run(1_000);
        cluster.leader().is_some()
    })
}

/// The disks of the nodes that stay.
const STAYING: [Part; 8] = [
    Later(0),
    Later(6_500),
    Later(9_000),
    Later(FAILED),
    Old(0),
    Old(2_500),
    Old(6_500),
    Old(FAILED),
];

fn can_store(part: &Part) -> bool {
    matches!(part, Later(ms) | Old(ms) if *ms != FAILED)
}

fn assert_outlasts_kill(voters: &[Part], members: &[Part]) {
    if voters.iter().chain(members).any(can_store) {
        assert!(outlasts_kill(voters, members), "voters {voters:?}, members {members:?}");
    }
}

#[test]
fn member_takes_over_in_time_when_all_voters_leave() {
    for voters in [&[Leaves][..], &[Leaves; 3]] {
        for member in STAYING.into_iter().chain([Old(9_000)]) {
            assert_outlasts_kill(voters, &[member]);
            assert_outlasts_kill(voters, &[Later(FAILED), member]);
        }
    }
}

#[test]
fn council_outlasts_the_kill_of_two_voters_that_leave() {
    for voter in STAYING {
        assert_outlasts_kill(&[Leaves, Leaves, voter], &[]);
        STAYING.into_iter().for_each(|it| assert_outlasts_kill(&[Leaves, Leaves, voter], &[it]));
    }
}

#[test]
fn council_outlasts_the_kill_of_a_leader_that_leaves_beside_a_crashed_voter() {
    for voter in STAYING.into_iter().filter(can_store) {
        assert_outlasts_kill(&[Leaves, Crashes, voter], &[]);
        STAYING.into_iter().for_each(|it| assert_outlasts_kill(&[Leaves, Crashes, voter], &[it]));
    }
}

#[test]
fn only_node_that_stays_takes_over_in_time_with_writes_of_10_s() {
    for node in [Later(10_000), Old(10_000)] {
        assert_outlasts_kill(&[Leaves], &[node]);
        assert_outlasts_kill(&[Leaves; 3], &[node]);
        assert_outlasts_kill(&[Leaves, Leaves, node], &[]);
    }
}

#[test]
fn mutant_that_hands_over_in_several_steps_is_found() {
    assert_needed(Rule::HandOverInOneStep, member_takes_over_in_time_when_all_voters_leave);
}

#[test]
fn one_of_many_slow_members_takes_over_in_time() {
    assert_outlasts_kill(&[Leaves, Leaves, Later(8_000)], &[Later(8_000); 17]);
}

/// The other voter that leaves still reaches the one that stays.
#[test]
fn leader_that_loses_its_link_to_a_writing_voter_lets_another_one_lead() {
    for cut_after_ms in [1_200, 3_200, 5_500] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        cluster.hosts[2].write_time = Duration::from_secs(6);
        cluster.hosts[..2].iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run(cut_after_ms);
        cluster.walls = [[1, 3]].into();
        cluster
            .run_until("the voter leads alone", |it| it.leader() == Some(2) && it.voters(2) == [3]);
    }
}

/// The first hosts vote, and host 1 leads. Then the `leaving` ones begin to leave, and all writes take this long.
fn with_leavers(voters: u8, spares: u8, leaving: &[u8], write_ms: u64) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, voters - 1);
    cluster.run(5_000);
    (1..=spares).for_each(|it| _ = cluster.start(voters + it, None));
    cluster.run(20_000);
    for (number, host) in (1..).zip(&mut cluster.hosts) {
        host.write_time = Duration::from_millis(write_ms);
        if leaving.contains(&number) {
            host.node.leave(cluster.now);
        }
    }
    cluster
}

fn assert_leader_after_kill(mut cluster: Cluster, leaving: &[u8], after_ms: u64) {
    cluster.run(after_ms);
    cluster.hosts.retain(|host| leaving.iter().all(|it| address(*it) != host.address));
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::ZERO);
    cluster.run(30_000);
    assert!(cluster.leader().is_some(), "{leaving:?} have left");
}

#[test]
fn council_outlasts_the_kill_although_all_disks_are_slow() {
    for (voters, spares, leaving) in
        [(3, 1, &[1, 2, 3][..]), (3, 4, &[1, 2, 3]), (5, 4, &[2, 3, 4, 5])]
    {
        for write_ms in [4_000, 7_000, 9_900] {
            assert_leader_after_kill(
                with_leavers(voters, spares, leaving, write_ms),
                leaving,
                30_000,
            );
        }
    }
}

#[test]
fn mutant_whose_successor_waits_for_the_check_of_the_disks_is_found() {
    assert_needed(Rule::LearnBeforeCommit, council_outlasts_the_kill_although_all_disks_are_slow);
}

#[test]
fn another_member_takes_over_if_the_link_to_the_successor_breaks_during_the_change() {
    for leaving in [&[1][..], &[1, 2, 3]] {
        let mut cluster = with_leavers(leaving.len() as u8, 2, leaving, 4_000);
        let successor = |it: &Cluster| {
            let voters = it.hosts[0].node.council().record().state.configuration.new_set();
            voters.iter().map(|it| it.address.octets()[15]).max()
        };
        let ms = cluster.run_until("a joint configuration", |it| successor(it).is_some());
        cluster.walls = [[1, successor(&cluster).unwrap()]].into();
        assert_leader_after_kill(cluster, leaving, 30_000 - ms);
    }
}

#[test]
fn mutant_that_waits_for_a_silent_successor_is_found() {
    assert_needed(
        Rule::GiveUpSilentSuccessor,
        another_member_takes_over_if_the_link_to_the_successor_breaks_during_the_change,
    );
}

/// The leader reaches one of 13 members without a vote, or none.
#[test]
fn council_outlasts_the_kill_although_the_leader_reaches_few_members() {
    for leaving in [&[1, 2, 3][..], &[2, 3]] {
        for reached in [0, 4, 16] {
            let mut cluster = with_leavers(3, 13, leaving, 0);
            cluster.walls = (4..=16).filter(|it| *it != reached).map(|it| [1, it]).collect();
            assert_leader_after_kill(cluster, leaving, 15_000);
        }
    }
}

#[test]
fn mutant_that_tries_one_member_after_another_is_found() {
    assert_needed(
        Rule::SearchReachableMembers,
        council_outlasts_the_kill_although_the_leader_reaches_few_members,
    );
}

#[test]
fn voters_that_are_not_killed_wait_for_the_end_of_an_outage() {
    for leaving in [&[1, 2][..], &[2, 3], &[1, 2, 3]] {
        let mut cluster = with_leavers(3, 1, leaving, 0);
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        cluster.run(120_000);
        cluster.hosts.iter_mut().for_each(|host| host.cut = host.node.has_left());
        assert_leader_after_kill(cluster, leaving, 30_000);
    }
}

/// A member that must not vote reaches all others, so gossip shows them as alive.
#[test]
fn voters_that_are_not_killed_wait_until_their_links_work_again() {
    for (voters, spares, leaving) in [(1, 1, &[1][..]), (3, 0, &[2, 3]), (3, 0, &[1, 2])] {
        let mut cluster = with_leavers(voters, spares, &[], 0);
        let relay = cluster.start(9, None);
        cluster.hosts[relay].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run(5_000);
        cluster.walls = [[1, 2], [1, 3], [2, 3]].into();
        leaving.iter().for_each(|it| cluster.hosts[usize::from(*it) - 1].node.leave(cluster.now));
        cluster.run(120_000);
        cluster.walls.clear();
        cluster.hosts.retain(|host| !host.node.has_left());
        assert_leader_after_kill(cluster, leaving, 30_000);
    }
}

#[test]
fn voters_that_are_paused_during_their_leave_go_on_with_it() {
    let mut cluster = with_leavers(3, 2, &[2, 3], 0);
    let paused: List<Host> = cluster.hosts.drain(1..3).collect();
    cluster.run(40_000);
    cluster.hosts.extend(paused);
    for _ in 0..200 {
        cluster.run(100);
        cluster.hosts.retain(|host| !host.node.has_left());
    }
    assert_leader_after_kill(cluster, &[2, 3], 0);
}

/// The successor has the joint configuration, and misses the last version.
#[test]
fn only_voter_waits_for_a_successor_that_is_cut_off_before_the_last_step() {
    let mut cluster = with_leavers(1, 1, &[1], 500);
    cluster.hosts[1].write_time = Duration::ZERO;
    let is_joint = |disk: &Record| disk.state.configuration.is_joint();
    cluster
        .run_until("the joint configuration", |it| it.hosts[1].disk.as_ref().is_some_and(is_joint));
    cluster.hosts[1].cut = true;
    cluster.run(60_000);
    assert!(!cluster.hosts[0].node.council().has_vote() && !cluster.hosts[0].node.has_left());
    cluster.hosts[1].cut = false;
    assert_leader_after_kill(cluster, &[1], 30_000);
}

#[test]
fn mutant_that_gives_up_during_an_outage_is_found() {
    assert_needed(Rule::OutlastOutage, voters_that_are_not_killed_wait_for_the_end_of_an_outage);
}

#[test]
fn last_voter_tells_the_others_of_their_removal_before_it_exits() {
    let mut cluster = with_leavers(3, 0, &[1, 2, 3], 2_000);
    for _ in 0..150 {
        cluster.run(100);
        cluster.hosts.retain(|host| !host.node.has_left());
    }
    assert_eq!(cluster.hosts.len(), 0);
}

#[test]
fn last_voters_wait_for_a_member_that_reboots() {
    for hosts in [2, 3] {
        let mut cluster = Cluster::founded(hosts - 1);
        cluster.run(30_000);
        cluster.hosts[1].node.stop(cluster.now);
        cluster.run(3_000);
        let rebooting = cluster.remove(1);
        cluster.run(20_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run(100_000);
        let at = cluster.start_with_disk_of(&rebooting, 2);
        cluster.run_until("the member leads", |it| it.leader() == Some(at));
    }
}

#[test]
fn only_voter_waits_for_a_successor_that_is_cut_off_during_the_handover() {
    let mut cluster = with_leavers(1, 1, &[1], 1_000);
    for (is_cut, ms) in [(false, 500), (true, 100_000)] {
        cluster.hosts[1].cut = is_cut;
        cluster.run(ms);
    }
    cluster.hosts[1].cut = false;
    cluster.run_until("the member leads", |it| it.leader() == Some(1));
}

#[test]
fn followers_that_leave_wait_for_no_check_of_the_only_disk_that_stays() {
    assert_leader_after_kill(with_leavers(3, 0, &[2, 3], 16_000), &[2, 3], 30_000);
}
