//! Nodes that leave or stop beside restarts, crashes, lost datagrams and slow disks. The scenario `council_scaling` of
//! the simulator combines such faults at random.

use super::shutdown::with_lease;
use super::*;
use crate::council::Council;

impl Cluster {
    /// Lets host 1 leave, and runs the cluster until its council has reached a step. Datagrams get a delay, because
    /// otherwise all steps would happen at the same instant.
    fn leave_until(&mut self, what: &str, has_reached: impl Fn(&Council) -> bool) {
        self.distant = [(1, Duration::from_millis(5))].to_vec();
        self.hosts[0].node.leave(self.now);
        self.run_until(what, |cluster| has_reached(cluster.hosts[0].node.council()));
    }

    /// Runs the cluster, and removes each node as soon as it has left.
    pub(super) fn run_and_exit(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.run(10);
            self.hosts.retain(|host| !host.node.has_left());
        }
    }
}

/// The node has no seeds. It learns of the other member only when that one sends it a datagram.
#[test]
fn only_voter_that_leaves_right_after_its_restart_is_replaced() {
    for lease_ms in [1_000, 200_000] {
        let mut cluster = Cluster::founded_with(Constants::of_lease(lease_ms), 1);
        cluster.run(10_000);
        let (voter, member) = (cluster.remove(0), cluster.remove(0));
        cluster.start(1, voter.disk.as_ref());
        cluster.hosts.push(member);
        cluster.hosts[0].node.leave(cluster.now);
        let ms = cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
        assert!(ms <= 10_000, "{ms} ms");
        cluster.remove(0);
        cluster.run(2 * u64::from(lease_ms));
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// The leader and another voter leave, or all three voters. One node stays. The machine of the leader may be switched
/// off at any time, so the leader must never be the only voter.
#[test]
fn leader_that_leaves_with_other_voters_makes_the_remaining_node_the_only_voter() {
    for others in [2, 3] {
        let mut cluster = Cluster::founded(others);
        cluster.run(40_000);
        let mut leaving = cluster.voters(0);
        leaving.truncate(others.into());
        // Without a delay, all steps would happen at the same instant.
        cluster.distant = [(1, Duration::from_millis(5))].to_vec();
        for host in &leaving {
            let (at, now) = (cluster.position(*host), cluster.now);
            cluster.hosts[at].node.leave(now);
        }
        let ms = cluster.run_until("they have left", |cluster| {
            let is_only_voter = |host: &Host| host.node.council().is_only_voter();
            let mut nodes = leaving.iter().map(|host| &cluster.hosts[cluster.position(*host)]);
            assert!(!nodes.clone().any(is_only_voter));
            nodes.all(|host| host.node.has_left())
        });
        assert!(ms <= 4_500, "{ms} ms");
        cluster.hosts.retain(|host| !host.node.has_left());
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
    }
}

/// Both followers restart between two heartbeats, so each of them would vote for the other.
#[test]
fn restarted_voter_that_leaves_does_not_depose_the_leader() {
    let mut cluster = with_lease(60_000, 2);
    cluster.run_until("a heartbeat", |cluster| {
        let heard = cluster.hosts[1].node.council().last_leader();
        heard.is_some_and(|(.., at)| cluster.now.since(at) < Duration::from_millis(10))
    });
    for host in [2, 3] {
        let disk = cluster.remove(1).disk;
        cluster.start(host, disk.as_ref());
    }
    cluster.hosts[1].node.leave(cluster.now);
    cluster.run_until("it has left", |cluster| {
        assert_eq!(cluster.leader(), Some(0));
        cluster.hosts[1].node.has_left()
    });
}

/// With this lease, the leader would miss the answers of the failed voter only after 30 s.
#[test]
fn leader_does_not_transfer_its_leadership_to_a_voter_that_has_failed() {
    for failed in [1, 2] {
        let mut cluster = with_lease(60_000, 2);
        cluster.remove(failed);
        cluster.run(12_000);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run(2_000);
        assert_eq!(cluster.leader(), Some(1));
    }
}

#[test]
fn leader_repeats_a_lost_transfer_within_a_second() {
    for cut_off in [2, 3] {
        let mut cluster = with_lease(60_000, 2);
        cluster.walls = [[1, cut_off]].to_vec();
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run(1);
        cluster.walls.clear();
        cluster.run(1_100);
        assert!(cluster.leader().is_some_and(|leader| leader != 0));
    }
}

/// The oldest members lack the clock that they need. If the leader waited 10 s for each of them, it would have to leave
/// before it tried the last member.
#[test]
fn only_voter_that_leaves_passes_over_members_that_cannot_vote() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 0);
    cluster.need_clocks = (2..=9).collect();
    for host in 2..=10 {
        cluster.start(host, None);
        cluster.run(1_000);
    }
    cluster.hosts[0].node.leave(cluster.now);
    let ms = cluster.run_until("it has left", |cluster| cluster.hosts[0].node.has_left());
    assert!(ms <= 4_500, "{ms} ms");
    assert_eq!(cluster.leader(), Some(9));
}

#[test]
fn only_voter_waits_for_a_successor_whose_disk_stalls_during_the_change() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.leave_until("the joint configuration", |it| it.record().state.configuration.is_joint());
    cluster.hosts[1].disk_hangs = true;
    cluster.run_and_exit(7_000);
    cluster.hosts.last_mut().unwrap().disk_hangs = false;
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// Each write takes so long that the leader takes all disks for stalled.
#[test]
fn voters_are_replaced_although_all_disks_are_very_slow() {
    const WRITE: Duration = Duration::from_millis(5_500);
    for (others, leaving) in [(1, 0..1), (2, 1..3)] {
        let mut cluster = Cluster::founded(others);
        cluster.run(10_000);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = WRITE);
        let now = cluster.now;
        cluster.hosts[leaving].iter_mut().for_each(|host| host.node.leave(now));
        cluster.run_and_exit(60_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{others}");
    }
}

/// The restart takes so long that the other two see the third voter fail.
#[test]
fn two_voters_that_leave_wait_for_the_third_one_while_it_restarts() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let disk = cluster.remove(2).disk;
    let now = cluster.now;
    cluster.hosts.iter_mut().for_each(|host| host.node.leave(now));
    cluster.run_and_exit(12_000);
    cluster.start(3, disk.as_ref());
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

#[test]
fn only_voter_stays_when_its_successor_returns_without_the_last_version() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.leave_until("the last step", Council::may_still_have_vote);
    let disk = cluster.remove(1).disk;
    cluster.run_and_exit(14_000);
    cluster.start(2, disk.as_ref());
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// Both members have failed to become voters before the only voter leaves.
#[test]
fn only_voter_tries_members_with_stalled_disks_until_its_time_is_over() {
    for stalls_ms in [12_000, 26_000] {
        let mut cluster = Cluster::founded(0);
        for host in [2, 3] {
            let at = cluster.start(host, None);
            cluster.hosts[at].disk_hangs = true;
        }
        cluster.run(15_000);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_and_exit(stalls_ms);
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run_and_exit(30_000);
        assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "{stalls_ms}");
    }
}

/// The two voters are told to leave when they have seen all other nodes fail.
#[test]
fn voters_that_leave_wait_for_the_end_of_a_short_outage_of_the_network() {
    let mut cluster = Cluster::founded(4);
    cluster.run(35_000);
    let voters = cluster.voters(0);
    cluster.hosts.iter_mut().for_each(|host| host.cut = true);
    cluster.run(14_000);
    for host in &voters[1..] {
        let (at, now) = (cluster.position(*host), cluster.now);
        cluster.hosts[at].node.leave(now);
    }
    cluster.run_and_exit(10_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run_and_exit(30_000);
    assert!(cluster.hosts.len() == 3 && cluster.leader().is_some());
}

#[test]
fn only_voter_waits_for_its_whole_time_for_a_member_that_failed_shortly_before() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.hosts[1].cut = true;
    cluster.run(240_000);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_and_exit(20_000);
    cluster.hosts.last_mut().unwrap().cut = false;
    cluster.run_and_exit(20_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// The voters have restarted, and have never had the node that stays in their member tables.
#[test]
fn voters_that_leave_after_a_restart_wait_for_a_node_that_they_have_not_found() {
    for others in [1, 2] {
        let mut cluster = Cluster::founded(others);
        cluster.run(10_000);
        let mut disks: List<_> = cluster.hosts.drain(..).map(|host| host.disk).collect();
        let (staying, disk) = (others + 1, disks.pop().unwrap());
        for (host, disk) in (1..).zip(&disks) {
            let at = cluster.start(host, disk.as_ref());
            cluster.hosts[at].node.join(cluster.now, address(staying)).unwrap();
            cluster.hosts[at].node.leave(cluster.now);
        }
        cluster.run_and_exit(15_000);
        cluster.start(staying, disk.as_ref());
        cluster.run_and_exit(30_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{others}");
    }
}

/// The chosen successor leaves, too, and misses the joint configuration. Its network returns just before it exits.
#[test]
fn learner_that_has_begun_to_exit_takes_no_vote() {
    for cut_ms in (950..1_200).step_by(50) {
        let mut cluster =
            Cluster::founded_with(Constants { voters: 1, ..Constants::of_lease(1_500) }, 0);
        for host in [2, 3] {
            cluster.start(host, None);
            cluster.run(20_000);
        }
        cluster.leave_until("the joint configuration", |it| {
            it.record().state.configuration.is_joint()
        });
        cluster.hosts[1].node.leave(cluster.now);
        cluster.hosts[1].cut = true;
        cluster.run(cut_ms);
        cluster.hosts[1].cut = false;
        cluster.run_and_exit(40_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{cut_ms}");
    }
}

/// Between its restarts, the former voter enters a later term. Its successor lacks the last version.
#[test]
fn only_voter_that_restarts_twice_in_its_last_step_waits_for_its_successor() {
    let mut cluster = Cluster::founded(1);
    cluster.run(10_000);
    cluster.leave_until("the last step", Council::may_still_have_vote);
    cluster.travelling.clear();
    let disk = cluster.remove(0).disk;
    let former = cluster.start(1, disk.as_ref());
    cluster
        .run_until("a candidate", |it| it.hosts[former].node.council().role() == Role::Candidate);
    cluster.hosts[0].cut = true;
    cluster.run(20);
    let disk = cluster.remove(former).disk;
    cluster.start(1, disk.as_ref());
    cluster.hosts[former].node.leave(cluster.now);
    cluster.run_and_exit(10_000);
    cluster.hosts[0].cut = false;
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// The leader tries member 2 twice while that member is leaving. It goes on waiting, because member 3 has failed.
#[test]
fn only_voter_that_leaves_takes_a_member_that_has_left_and_returned() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 2);
    cluster.run(10_000);
    cluster.remove(2);
    cluster.run(20_000);
    cluster.hosts[1].disk_hangs = true;
    cluster.leave_until("it has a learner", Council::awaits_learners);
    cluster.run(20);
    cluster.hosts[1].node.leave(cluster.now);
    cluster.hosts[1].disk_hangs = false;
    cluster.run_until("the member has left", |it| it.hosts[1].node.has_left());
    let disk = cluster.remove(1).disk;
    cluster.start(2, disk.as_ref());
    cluster.run_and_exit(40_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// The node that stays reaches only one of the two voters that leave.
#[test]
fn voters_that_leave_hand_over_to_a_node_that_only_one_of_them_reaches() {
    for (staying, cut_off_from) in [(3, 1), (2, 1), (2, 3), (3, 2), (1, 2), (1, 3)] {
        let mut cluster = Cluster::founded(2);
        cluster.run(10_000);
        cluster.walls = [[staying, cut_off_from]].to_vec();
        cluster.run(100);
        let now = cluster.now;
        let leaving = cluster.hosts.iter_mut().filter(|host| host.address != address(staying));
        leaving.for_each(|host| host.node.leave(now));
        cluster.run_and_exit(40_000);
        assert_eq!(
            (cluster.hosts.len(), cluster.leader()),
            (1, Some(0)),
            "{staying} {cut_off_from}"
        );
    }
}

/// While the leader waits for its successor, it cannot replace a voter that leaves.
#[test]
fn leader_gives_up_a_transfer_to_a_lost_voter_after_10_s_however_long_the_lease_is() {
    let mut cluster = with_lease(200_000, 2);
    let to = cluster.remove(2).node.council().me().id;
    cluster.transfer_at_once(to);
    let ms =
        cluster.run_until("it steps down", |it| it.hosts[0].node.council().role() != Role::Leader);
    assert!((9_000..=10_100).contains(&ms), "{ms} ms");
}

/// The hosts 1 to 3 vote. The hosts 4 and 5 have joined later.
fn three_voters_and_two_members(run: u64) -> Cluster {
    let mut cluster = Cluster::founded_after(37 * run, Constants::of_lease(1_000), 2);
    cluster.distant = (1..=5).map(|host| (host, Duration::from_micros(500))).collect();
    cluster.run(6_000);
    for host in 4..=5 {
        cluster.start(host, None);
        cluster.run(1_000);
    }
    cluster.run(5_000);
    cluster
}

impl Cluster {
    fn let_leave(&mut self, hosts: &[u8]) {
        for host in hosts {
            let at = self.position(*host);
            self.hosts[at].node.leave(self.now);
        }
    }
}

/// Host 5 becomes a voter, but host 2 does not reach it. Host 4 answers host 2 as a learner, and then leaves, too.
#[test]
fn leader_that_leaves_lets_another_voter_try_if_it_does_not_reach_the_voter_that_stays() {
    for run in 0..3 {
        let mut cluster = three_voters_and_two_members(run);
        cluster.distant[3].1 = Duration::from_millis(200);
        cluster.walls.push([2, 5]);
        cluster.run(2_000);
        for (hosts, ms) in [(&[1][..], 100), (&[2, 3], 1_000), (&[4], 60_000)] {
            cluster.let_leave(hosts);
            cluster.run_and_exit(ms);
        }
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "run {run}");
    }
}

/// The leader suspects the distant host 4 now and then, and chooses other voters each time. Host 5 is always among
/// them.
#[test]
fn learner_that_is_out_of_reach_times_out_although_the_chosen_voters_change() {
    for run in 0..3 {
        let mut cluster = three_voters_and_two_members(run);
        cluster.distant[3].1 = Duration::from_millis(100);
        cluster.walls.push([3, 5]);
        cluster.run(60_000);
        cluster.let_leave(&[1, 2, 3]);
        cluster.run_and_exit(60_000);
        assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "run {run}");
    }
}

/// Both members decline, but only the disk of host 5 hangs for good.
#[test]
fn only_voter_that_leaves_does_not_wait_for_a_learner_that_has_declined() {
    for run in 0..3 {
        let mut cluster = three_voters_and_two_members(run);
        cluster.hosts[3].write_time = Duration::from_secs(6);
        cluster.hosts[4].disk_hangs = true;
        cluster.let_leave(&[1, 2, 3]);
        cluster.run_and_exit(100_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (2, Some(0)), "run {run}");
    }
}

/// The cloud may kill the voter after 10 s, and a learner declines only when its disk has stalled for 5 s.
#[test]
fn only_voter_that_leaves_tries_another_member_while_its_learner_writes() {
    for stalled in [1, 2] {
        let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 2);
        cluster.run(10_000);
        cluster.hosts[stalled].disk_hangs = true;
        cluster.let_leave(&[1]);
        cluster.run(3_000);
        assert_eq!(cluster.leader(), Some(3 - stalled));
    }
}

/// Without a learner, the leader can remove the voters that leave.
#[test]
fn leader_does_not_wait_for_learners_whose_writes_have_failed() {
    let mut cluster = three_voters_and_two_members(0);
    cluster.hosts[3..].iter_mut().for_each(|host| host.disk_hangs = true);
    cluster.let_leave(&[2, 3]);
    for _ in 0..400 {
        cluster.hosts[3..].iter_mut().for_each(|host| host.node.handle_persist_error());
        cluster.run(10);
    }
    assert!(cluster.hosts[0].node.council().is_only_voter());
}

/// An old learner does not decline. An old voter would not wait if the leader could not store the removal.
#[test]
fn leader_soon_removes_voters_that_leave_if_an_old_learner_is_late() {
    for (first_release, removes) in [(&[4, 5][..], true), (&[2, 3, 4, 5], false)] {
        let mut cluster = Cluster { first_release: first_release.into(), ..Cluster::new() }
            .found_with_the_claim(1_000);
        [4, 5].into_iter().for_each(|host| _ = cluster.start(host, None));
        cluster.run(10_000);
        cluster.hosts[3..].iter_mut().for_each(|host| host.disk_hangs = true);
        cluster.let_leave(&[2, 3]);
        cluster.run(4_000);
        assert_eq!(cluster.hosts[0].node.council().is_only_voter(), removes);
    }
}

#[test]
fn only_voter_that_leaves_prefers_a_learner_that_writes_to_an_old_member() {
    let mut cluster = Cluster::founded_with(Constants { voters: 1, ..Constants::DEFAULT }, 1);
    cluster.first_release.push(3);
    cluster.start(3, None);
    cluster.run(10_000);
    cluster.hosts[1].write_time = Duration::from_secs(2);
    cluster.let_leave(&[1]);
    cluster.run_until("a successor", |it| it.leader().is_some_and(|at| at != 0));
    assert_eq!(cluster.leader(), Some(1));
}

/// The old voters wait for only 5 s.
#[test]
fn old_voters_that_leave_get_old_successors_if_the_other_member_has_a_stalled_disk() {
    let mut cluster = Cluster { first_release: [2, 3, 5, 6].into(), ..Cluster::new() }
        .found_with_the_claim(1_000);
    [4, 5, 6].into_iter().for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.hosts[3].disk_hangs = true;
    cluster.let_leave(&[2, 3]);
    cluster.run(3_500);
    assert_eq!(cluster.voters(0), [1, 5, 6]);
}

#[test]
fn rules_for_stalled_learners_are_needed() {
    assert_needed(
        Rule::PreferReadyLearner,
        only_voter_that_leaves_tries_another_member_while_its_learner_writes,
    );
    assert_needed(
        Rule::RemoveBesideLateOldLearner,
        leader_soon_removes_voters_that_leave_if_an_old_learner_is_late,
    );
}

/// Gossip declares host 4 failed again and again. Host 5 cannot vote.
#[test]
fn voters_that_leave_are_replaced_by_a_member_that_answers_later_than_gossip_allows() {
    for run in 0..8 {
        let mut cluster = Cluster::founded_after(37 * run, Constants::of_lease(5_000), 2);
        cluster.run(10_000);
        cluster.need_clocks.push(5);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(5_000);
        cluster.distant = [(4, Duration::from_secs(1))].to_vec();
        cluster.run(2_000);
        cluster.let_leave(&[1, 2, 3]);
        cluster.run_and_exit(200_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (2, Some(0)), "run {run}");
    }
}

/// Gossip declares the distant member failed before its first answer to the last voter arrives.
#[test]
fn only_voter_that_leaves_waits_for_the_first_answer_of_a_distant_member() {
    for (run, [distant, hung]) in (24..36).flat_map(|run| [(run, [4, 5]), (run, [5, 4])]) {
        let mut cluster = Cluster::founded_after(37 * run, Constants::of_lease(5_000), 2);
        cluster.run(10_000);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(5_000);
        cluster.distant = [(distant, Duration::from_secs(1))].to_vec();
        cluster.hosts[usize::from(hung) - 1].disk_hangs = true;
        for host in 1..=3 {
            cluster.let_leave(&[host]);
            cluster.run_and_exit(1_000);
        }
        cluster.run_and_exit(60_000);
        assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "run {run}");
    }
}

/// Only host 4 can become a voter beside the ones that leave. Their disks are much faster.
#[test]
fn voters_that_leave_let_a_successor_with_a_slow_disk_win_the_election() {
    for run in 0..3 {
        let mut cluster = three_voters_and_two_members(run);
        cluster.hosts[3].write_time = Duration::from_secs(2);
        cluster.distant[4].1 = Duration::from_millis(200);
        cluster.let_leave(&[1, 2, 3]);
        cluster.run_and_exit(60_000);
        assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "run {run}");
    }
}
