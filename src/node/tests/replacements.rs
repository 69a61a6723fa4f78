//! An operator stops one voter after the other, and starts a new node for each.

use super::*;
use crate::council::Rule;
use crate::rules::mutation::assert_needed;

impl Cluster {
    /// Stops this host, and removes it. Returns how many milliseconds the stop has taken.
    fn stop(&mut self, host: u8) -> u64 {
        let at = self.position(host);
        self.hosts[at].node.stop(self.now);
        let ms = self.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
        self.deliver_datagrams();
        self.remove(at);
        ms
    }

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

    /// Starts a node with an empty disk, and waits until it knows the leader.
    fn add(&mut self, host: u8) {
        let at = self.start(host, None);
        self.run_until("it knows the leader", |cluster| {
            cluster.hosts[at].node.leader(cluster.now, None).leader.is_some()
        });
    }
}

/// The new node starts before the old one stops, or after that, at another address or at the same one.
#[test]
fn council_survives_the_replacement_of_all_voters() {
    for (is_surge, offset) in [(true, 10), (false, 10), (false, 0)] {
        for (order, pause_ms) in [([1, 2, 3], 0), ([3, 2, 1], 0), ([2, 1, 3], 5_000)] {
            let mut cluster = Cluster::founded(2);
            cluster.run(10_000);
            for host in order {
                if is_surge {
                    cluster.add(host + offset);
                }
                let ms = cluster.stop(host);
                assert!(ms <= 13_000, "{ms} ms");
                if !is_surge {
                    cluster.add(host + offset);
                }
                cluster.run(pause_ms);
            }
            cluster.run(15_000);
            let leader = cluster.leader().expect("a leader");
            assert_eq!(cluster.voters(leader), [1, 2, 3].map(|host| host + offset));
        }
    }
}

#[test]
fn staying_for_the_quorum_is_needed() {
    assert_needed(Rule::StayForQuorum, council_survives_the_replacement_of_all_voters);
}

/// The new nodes do not say that they keep their records, as with the first release. The leader stops last.
#[test]
fn council_survives_the_replacement_of_all_voters_by_members_without_a_record() {
    for pause_ms in [1_000, 6_000] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        cluster.diskless = std::vec![11, 12, 13];
        for host in [3, 2, 1] {
            // The leader may have asked for details at any time.
            cluster.hosts[0].node.protocols.swim.request_details(address(host));
            cluster.run(100);
            cluster.stop(host);
            cluster.add(host + 10);
            cluster.run(pause_ms);
        }
        cluster.run(15_000);
        assert!(cluster.leader().is_some(), "{pause_ms}");
    }
}

#[test]
fn counting_only_new_answers_is_needed() {
    assert_needed(
        Rule::CountOnlyNewAnswers,
        council_survives_the_replacement_of_all_voters_by_members_without_a_record,
    );
}

/// The only spare member can get a vote after 50 s.
#[test]
fn voter_that_stops_waits_for_a_slow_leader_of_the_first_release() {
    let mut cluster = Cluster { first_release: [1].into(), ..Cluster::new() };
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.found_at_once(0);
    cluster.run(40_000);
    cluster.add(4);
    cluster.stop(3);
    let spare = cluster.position(4);
    cluster.hosts[spare].cut = true;
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run(50_000);
    assert!(!cluster.hosts[1].node.may_stop());
    cluster.hosts[spare].cut = false;
    cluster.run_until("it may stop", |it| it.hosts[1].node.may_stop());
    cluster.remove(1);
    cluster.run(15_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn staying_for_an_old_leader_is_needed() {
    assert_needed(
        Rule::StayForOldLeader,
        voter_that_stops_waits_for_a_slow_leader_of_the_first_release,
    );
}

#[test]
fn only_voter_stops_when_two_new_members_vote() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.add(3);
    cluster.stop(1);
    cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
}

/// The hosts in `gone` have just stopped, so gossip still says that they are alive.
#[test]
fn voter_does_not_stay_if_the_quorum_does_not_need_it_or_nobody_can_take_its_place() {
    for (gone, longest_ms) in [(&[][..], 50), (&[3], 2_000), (&[1, 3], 2_000)] {
        for had_spare in [false, true] {
            let mut cluster = Cluster::founded(2);
            cluster.run(10_000);
            if had_spare {
                cluster.add(4);
                cluster.stop(4);
                cluster.run(5_000);
            }
            gone.iter().for_each(|host| _ = cluster.remove(cluster.position(*host)));
            let ms = cluster.stop(2);
            assert!(ms <= longest_ms + 1, "{gone:?} {had_spare}: {ms} ms");
        }
    }
}

/// The disk of the only spare member hangs.
#[test]
fn voter_stops_after_150_seconds_although_the_quorum_needs_it() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.add(4);
    cluster.hosts[3].disk_hangs = true;
    cluster.stop(3);
    let at = cluster.position(2);
    cluster.hosts[at].node.stop(cluster.now);
    cluster.run(149_900);
    let ms = cluster.run_until("it may stop", |cluster| cluster.hosts[at].node.may_stop());
    assert!((100..=200).contains(&ms), "{ms} ms");
}

/// The second voter that stops may be elected meanwhile. Five voters are wanted, but only three nodes may vote.
#[test]
fn council_survives_replacements_with_slow_disks_or_too_few_members() {
    for (write_ms, voters) in [(1_000, 0), (2_000, 0), (4_000, 0), (0, 5)] {
        for order in [[1, 2, 3], [1, 3, 2]] {
            let mut cluster = Cluster::founded_with(Constants { voters, ..Constants::DEFAULT }, 2);
            cluster.run(10_000);
            let write_time = Duration::from_millis(write_ms);
            cluster.hosts.iter_mut().for_each(|host| host.write_time = write_time);
            for host in order {
                cluster.stop(host);
                cluster.add(host + 10);
                cluster.hosts.last_mut().unwrap().write_time = write_time;
            }
            cluster.run_until("a leader", |cluster| cluster.leader().is_some());
        }
    }
}

#[test]
fn leader_leads_until_a_voter_with_a_failed_disk_is_replaced() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.add(4);
    cluster.hosts[2].disk_hangs = true;
    cluster.transfer_to(1);
    cluster.run(5_000);
    let token = cluster.token(1);
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run_until("the voter is replaced", |cluster| {
        assert_eq!((cluster.leader(), cluster.token(1)), (Some(1), token));
        cluster.voters(1) == [1, 2, 4]
    });
    cluster.stop(2);
    cluster.run_until("the next leader", |cluster| cluster.leader().is_some());
}

/// The number of a term must not outrun the clock, from which the next founding takes its own.
#[test]
fn voters_that_all_stop_do_not_pass_the_leadership_around() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let token = cluster.token(0);
    cluster.hosts.iter_mut().for_each(|host| host.node.stop(cluster.now));
    let mut last = token;
    for _ in 0..10_000 {
        let terms = cluster.hosts.iter().map(|host| host.node.council().record().term.token());
        last = terms.fold(last, u64::max);
        cluster.hosts.retain(|host| !host.node.may_stop());
        cluster.run(1);
    }
    assert!(cluster.hosts.is_empty() && last <= token + 3, "{last} {token}");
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

impl Cluster {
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
