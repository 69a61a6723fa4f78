//! Several voters stop at about the same time, and members without a vote may take their places.

use super::*;

impl Cluster {
    /// Begins to stop these hosts, `gap_ms` apart, and removes each as soon as it may stop. Returns how many
    /// milliseconds the last one has taken.
    fn stop_together(&mut self, hosts: &[u8], gap_ms: u64) -> u64 {
        let (mut waiting, mut ms) = (hosts.iter(), 0);
        while self.hosts.iter().any(|it| hosts.iter().any(|host| it.address == address(*host))) {
            if ms % gap_ms.max(1) == 0 {
                for host in waiting.by_ref().take(if gap_ms == 0 { hosts.len() } else { 1 }) {
                    let at = self.position(*host);
                    self.hosts[at].node.stop(self.now);
                }
            }
            self.run(10);
            self.hosts.retain(|host| !host.node.may_stop());
            ms += 10;
        }
        ms - gap_ms * (hosts.len() as u64 - 1)
    }

    fn restart_without_its_clock(&mut self, host: u8) {
        self.need_clocks.push(host);
        let disk = self.remove(self.position(host)).disk;
        self.start(host, disk.as_ref());
    }

    /// Runs for this time, and removes the nodes that may exit. Returns the last disk of a node that has stopped.
    fn run_with_exits(&mut self, ms: u64) -> Option<Record> {
        let mut disk = None;
        for _ in 0..ms / 10 {
            self.run(10);
            self.hosts.retain(|host| !host.node.has_left());
            disk = self
                .hosts
                .extract_if(.., |host| host.node.may_stop())
                .fold(disk, |_, host| host.disk);
        }
        disk
    }
}

/// A cluster of `nodes` nodes. The first `voters` hosts vote, and host 1 leads.
fn with_spares(voters: u8, nodes: u8, diskless: &[u8]) -> Cluster {
    let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, voters - 1);
    cluster.run(40_000);
    cluster.diskless = diskless.to_vec();
    (voters + 1..=nodes).for_each(|host| cluster.add(host));
    cluster.run(2_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), voters.into()));
    cluster
}

#[test]
fn council_survives_voters_that_stop_together() {
    for (voters, nodes, stopping) in [
        (1, 2, &[1][..]),
        (1, 4, &[1]),
        (3, 4, &[2, 3]),
        (3, 4, &[1, 2]),
        (3, 5, &[2, 3, 1]),
        (3, 5, &[1, 2, 3]),
        (5, 6, &[2, 3, 4]),
        (5, 8, &[1, 2, 3, 4, 5]),
    ] {
        for (gap_ms, write_ms) in
            [(0, 0), (10, 0), (2_000, 0), (5_000, 0), (0, 2_000), (1_000, 4_000)]
        {
            let mut cluster = with_spares(voters, nodes, &[]);
            let write_time = Duration::from_millis(write_ms);
            cluster.hosts.iter_mut().for_each(|host| host.write_time = write_time);
            let ms = cluster.stop_together(stopping, gap_ms);
            let case = (voters, stopping, gap_ms, write_ms);
            assert!(ms <= 13_000 + 25 * write_ms, "{case:?}: {ms} ms");
            cluster.run(30_000);
            let leader = cluster.leader().unwrap_or_else(|| panic!("{case:?}"));
            assert_eq!(cluster.voters(leader).len(), voters.into(), "{case:?}");
        }
    }
}

#[test]
fn replacing_stopping_voters_is_needed() {
    assert_needed(Rule::ReplaceStoppingVoters, council_survives_voters_that_stop_together);
}

/// The oldest members are gone first. Gossip still shows them as alive, whether they have stopped or were killed.
#[test]
fn voters_find_the_members_that_stay_among_many_that_are_gone() {
    for are_killed in [false, true] {
        let mut cluster = with_spares(3, 15, &[]);
        if are_killed {
            cluster.hosts.drain(3..12);
        } else {
            cluster.stop_together(&List::from_iter(4..=12), 10);
        }
        let ms = cluster.stop_together(&[3, 2, 1], 10);
        assert!(are_killed || ms <= 1_000, "{ms} ms");
        cluster.run(5_000);
        assert!(cluster.leader().is_some(), "{are_killed}");
    }
}

#[test]
fn spare_member_gets_a_vote_although_its_disk_takes_10_seconds() {
    for stopping in [[2, 3], [1, 2]] {
        let mut cluster = with_spares(3, 4, &[]);
        cluster.hosts[3].write_time = Duration::from_millis(10_100);
        cluster.stop_together(&stopping, 0);
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn leader_finds_a_spare_member_with_a_working_disk() {
    for (voters, stopping) in [(3, &[2, 3][..]), (3, &[1, 2]), (1, &[1])] {
        let mut cluster = with_spares(voters, 9, &[]);
        cluster.hosts[voters.into()..8].iter_mut().for_each(|host| host.disk_hangs = true);
        let ms = cluster.stop_together(stopping, 0);
        assert!(ms <= 6_000, "the leader tries one member a second: {stopping:?}, {ms} ms");
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn member_that_has_failed_as_a_learner_gets_the_vote_of_a_voter_that_stops() {
    let mut cluster = with_spares(3, 4, &[]);
    (cluster.hosts[2].cut, cluster.hosts[3].disk_hangs) = (true, true);
    let spare = cluster.hosts[3].node.council().me().id;
    cluster.run_until("the learner fails", |cluster| {
        cluster.hosts[0].node.council().has_failed_to_join(cluster.now, spare)
    });
    (cluster.hosts[2].cut, cluster.hosts[3].disk_hangs) = (false, false);
    cluster.run(12_000);
    let ms = cluster.stop_together(&[2, 3], 0);
    assert!(ms <= 1_000, "{ms} ms");
    cluster.run(5_000);
    assert!(cluster.leader().is_some());
}

/// The successor gets its signal at any step of the change.
#[test]
fn only_voter_finds_another_successor_if_the_first_one_stops() {
    for gap_ms in (10..8_000).step_by(330) {
        let mut cluster = with_spares(1, 2, &[]);
        cluster.add(3);
        cluster.run(1_000);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
        cluster.stop_together(&[1, 2], gap_ms);
        cluster.run(30_000);
        assert!(cluster.leader().is_some(), "{gap_ms} ms");
    }
}

#[test]
fn last_voters_that_leave_wait_for_a_member_that_has_stopped() {
    for (voters, nodes) in [(3, 3), (1, 2)] {
        let mut cluster = with_spares(voters, nodes, &[]);
        cluster.hosts[1].node.stop(cluster.now);
        let disk = cluster.run_with_exits(1_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run_with_exits(12_000);
        cluster.start(2, disk.as_ref());
        cluster.run_with_exits(20_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{voters}");
    }
}

#[test]
fn voter_that_stops_takes_over_from_voters_that_are_leaving() {
    for (gap_ms, write_ms) in [(10, 100), (100, 500), (1_000, 500), (2_000, 1_000), (3_000, 2_000)]
    {
        for host in [1, 2] {
            let mut cluster = with_spares(3, 3, &[]);
            cluster.hosts.iter_mut().for_each(|it| it.write_time = Duration::from_millis(write_ms));
            let others = cluster.hosts.iter_mut().filter(|it| it.address != address(host));
            others.for_each(|it| it.node.leave(cluster.now));
            cluster.run_with_exits(gap_ms);
            let at = cluster.position(host);
            cluster.hosts[at].node.stop(cluster.now);
            let disk = cluster.run_with_exits(60_000);
            let at = cluster.start(host, disk.as_ref());
            cluster.run(10_000);
            assert_eq!(
                (cluster.leader(), cluster.voters(at)),
                (Some(at), [host].to_vec()),
                "{gap_ms}"
            );
        }
    }
}

/// The other members may be the next to stop. Then the council has to be on the disks of a majority of its voters.
#[test]
fn voters_that_stop_keep_their_votes_unless_enough_members_with_disks_stay() {
    for (voters, nodes, diskless, stopping) in [
        (1, 2, &[2][..], &[1][..]),
        (1, 2, &[], &[1, 2]),
        (3, 3, &[], &[2, 3]),
        (3, 4, &[], &[1, 2, 3]),
        (3, 5, &[4, 5], &[1, 2, 3]),
        (3, 5, &[], &[1, 2, 3, 4, 5]),
        (3, 5, &[], &[2]),
    ] {
        let mut cluster = with_spares(voters, nodes, diskless);
        let before = cluster.voters(0);
        for host in stopping {
            cluster.hosts[usize::from(host - 1)].node.stop(cluster.now);
        }
        cluster.run(10);
        // The members without a vote have exited.
        cluster.hosts[voters.into()..].iter_mut().for_each(|host| host.cut = host.node.may_stop());
        cluster.run(2_090);
        assert_eq!(cluster.voters(0), before, "{stopping:?}");
        cluster.run(5_000);
        let may_stop = |host: &u8| cluster.hosts[usize::from(host - 1)].node.may_stop();
        assert!(stopping.iter().all(may_stop), "{stopping:?}");
    }
}

/// Nothing has been written since the disk has failed, so no node knows of the failure.
#[test]
fn council_survives_a_stop_beside_a_failed_disk() {
    for (failed, stopping) in [(2, 1), (2, 3), (1, 3)] {
        let mut cluster = with_spares(3, 4, &[]);
        cluster.hosts[failed - 1].disk_hangs = true;
        let ms = cluster.stop(stopping);
        assert!(ms <= 35_000, "{failed} {stopping}: {ms} ms");
        cluster.remove(cluster.position(failed as u8));
        cluster.run(5_000);
        assert!(cluster.leader().is_some(), "{failed} {stopping}");
    }
}

#[test]
fn checking_the_disks_at_a_stop_is_needed() {
    assert_needed(Rule::CheckDisksAtStop, council_survives_a_stop_beside_a_failed_disk);
}

#[test]
fn stop_beside_slow_disks_takes_one_write_and_changes_no_voter() {
    let mut cluster = with_spares(3, 4, &[]);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(10));
    let ms = cluster.stop(2);
    assert!((10_000..=10_100).contains(&ms), "{ms} ms");
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

/// The quorum needs the voter that stops. The leader, the spare member or the voter itself is cut off at that moment.
#[test]
fn voter_that_stops_waits_for_members_that_are_away_for_a_moment() {
    for (voters, away) in [(3, 1), (3, 3), (3, 4), (1, 1), (1, 2)] {
        for (before_ms, after_ms) in [(0, 3_000), (0, 12_000), (20_000, 3_000)] {
            let mut cluster = with_spares(voters, voters + 1, &[]);
            let away = cluster.position(away);
            cluster.hosts[away].cut = true;
            if voters == 3 {
                cluster.hosts[1].cut = true;
            }
            cluster.run(before_ms);
            let stopping = cluster.position(voters);
            cluster.hosts[stopping].node.stop(cluster.now);
            cluster.run(after_ms);
            let case = (voters, away, before_ms, after_ms);
            assert!(!cluster.hosts[stopping].node.may_stop(), "{case:?}");
            cluster.hosts[away].cut = false;
            cluster.stop(voters);
            cluster.run(10_000);
            assert!(cluster.leader().is_some(), "{case:?}");
        }
    }
}

#[test]
fn waiting_for_silent_members_is_needed() {
    assert_needed(
        Rule::AwaitSilentMembers,
        voter_that_stops_waits_for_members_that_are_away_for_a_moment,
    );
}

/// Members that had no vote when the others stopped must know of those stops, too.
#[test]
fn no_node_waits_for_members_that_have_stopped() {
    for order in [[4, 1, 2, 3, 5, 6], [1, 6, 2, 3, 4, 5], [6, 5, 4, 3, 2, 1], [1, 2, 3, 4, 5, 6]] {
        for pause_ms in [0, 1_000, 20_000] {
            let mut cluster = with_spares(3, 6, &[]);
            for host in order {
                let ms = cluster.stop(host);
                assert!(ms <= 13_000, "{order:?} {pause_ms}: host {host}, {ms} ms");
                cluster.run(pause_ms);
            }
        }
    }
}

#[test]
fn voter_waits_30_seconds_for_members_that_have_failed_in_the_last_5_minutes() {
    for (failed_ms, expected_ms) in [(60_000, 30_000), (400_000, 0)] {
        let mut cluster = with_spares(3, 4, &[]);
        cluster.hosts.drain(..2);
        cluster.run(failed_ms);
        let ms = cluster.stop(3);
        assert!((expected_ms..=expected_ms + 100).contains(&ms), "{failed_ms}: {ms} ms");
    }
}

/// Each voter has said that it stops, but is still waiting for its replacement.
#[test]
fn voters_that_stop_together_wait_for_each_other_when_the_network_is_away() {
    for away_ms in [4_000, 15_000] {
        let mut cluster = with_spares(3, 6, &[]);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(500));
        cluster.hosts[..3].iter_mut().for_each(|host| host.node.stop(cluster.now));
        cluster.run(300);
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        cluster.run_with_exits(away_ms);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.run_with_exits(40_000);
        assert!(cluster.hosts.len() == 3 && cluster.leader().is_some(), "{away_ms}");
    }
}

#[test]
fn voters_that_stop_wait_for_a_spare_member_whose_agent_restarts() {
    for (voters, stopping) in [(3, 1..3), (1, 0..1)] {
        let mut cluster = with_spares(voters, voters + 1, &[]);
        cluster.hosts[usize::from(voters)].node.stop(cluster.now);
        let disk = cluster.run_with_exits(100);
        cluster.hosts[stopping].iter_mut().for_each(|host| host.node.stop(cluster.now));
        cluster.run_with_exits(3_000);
        cluster.start(voters + 1, disk.as_ref());
        cluster.run_with_exits(20_000);
        assert!(cluster.hosts.len() < 3 && cluster.leader().is_some(), "{voters}");
    }
}

#[test]
fn restarted_voter_that_stops_waits_for_members_that_it_has_not_found() {
    let mut cluster = with_spares(3, 4, &[]);
    cluster.stop(2);
    let disk = cluster.remove(cluster.position(3)).disk;
    let at = cluster.start(3, disk.as_ref());
    cluster.hosts[at].cut = true;
    cluster.hosts[at].node.join(cluster.now, address(4)).unwrap();
    cluster.run(1_000);
    cluster.hosts[at].node.stop(cluster.now);
    cluster.run_with_exits(8_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run_with_exits(30_000);
    assert!(cluster.hosts.len() == 2 && cluster.leader().is_some());
}

/// Host 2 answers all other members. But it lacks its clock, or the leader does not hear it, or hears it too late.
#[test]
fn voter_that_stops_does_not_count_a_voter_that_cannot_help_the_leader() {
    let faults: [fn(&mut Cluster); 4] = [
        |cluster| cluster.restart_without_its_clock(2),
        |cluster| cluster.walls.push([1, 2]),
        |cluster| cluster.broken_ways.push([2, 1]),
        |cluster| cluster.distant.push((2, Duration::from_millis(950))),
    ];
    for (number, fault) in faults.iter().enumerate() {
        let mut cluster = with_spares(3, 4, &[]);
        fault(&mut cluster);
        cluster.run(3_000);
        cluster.stop(3);
        for _ in 0..100 {
            cluster.run(100);
            assert!(cluster.leader().is_some(), "fault {number}");
        }
    }
}

#[test]
fn counting_only_useful_voters_is_needed() {
    assert_needed(
        Rule::CountUsefulVoters,
        voter_that_stops_does_not_count_a_voter_that_cannot_help_the_leader,
    );
}

#[test]
fn leader_finds_a_spare_member_that_has_its_clock() {
    let mut cluster = with_spares(3, 3, &[]);
    cluster.need_clocks.extend(4..=7);
    (4..=8).for_each(|host| cluster.add(host));
    cluster.run(2_000);
    let ms = cluster.stop_together(&[2, 3], 0);
    assert!(ms <= 6_000, "{ms} ms");
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
}

/// The leader wants as many new voters as there are spare members, but one of these can never vote.
#[test]
fn member_with_a_failed_disk_does_not_block_the_spare_member_beside_it() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    cluster.add(2);
    cluster.hosts[1].disk_hangs = true;
    cluster.add(3);
    cluster.stop(1);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());

    let mut cluster = with_spares(5, 7, &[]);
    cluster.hosts[5].disk_hangs = true;
    cluster.stop_together(&[2, 3], 0);
    cluster.run(12_000);
    cluster.stop(4);
    cluster.run(5_000);
    assert!(cluster.leader().is_some());
}

/// The four oldest spare members are too distant, or cut off from the leader.
#[test]
fn leader_finds_the_spare_member_that_it_reaches_in_time() {
    for is_distant in [true, false] {
        let mut cluster = with_spares(3, 8, &[]);
        for host in 4..=7 {
            if is_distant {
                cluster.distant.push((host, Duration::from_millis(400)));
            } else {
                cluster.walls.push([1, host]);
            }
        }
        let ms = cluster.stop_together(&[2, 3], 0);
        assert!(ms <= 20_000, "{is_distant}: {ms} ms");
        assert!(cluster.voters(0).contains(&8), "{is_distant}");
    }
}
