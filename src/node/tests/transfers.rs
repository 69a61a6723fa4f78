//! Transfers of the leadership after which the successor could not be elected.

use super::*;
use crate::council::{NOBODY, Outcome, Rule};
use crate::rules::mutation::assert_needed;

fn with_voters(voters: u8) -> Cluster {
    let constants = Constants { voters, ..Constants::of_lease(1_000) };
    let mut cluster = Cluster::founded_with(constants, voters - 1);
    cluster.run(40_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), voters.into()));
    cluster
}

fn ask_for_transfer(cluster: &mut Cluster, at: usize) -> Outcome {
    match cluster.ask(at, LeaderRequest::Transfer { to: NOBODY }) {
        Reply::Answered(answer, _) => answer.outcome,
        reply => panic!("{reply:?}"),
    }
}

/// The other two voters have committed a change, which the named one is still writing.
#[test]
fn transfer_waits_for_a_named_voter_that_stores_the_last_version() {
    let mut cluster = with_voters(3);
    cluster.hosts[2].write_time = Duration::from_millis(500);
    let clocks = cluster.hosts[0].node.protocols.clocks(cluster.now);
    cluster.hosts[0].node.protocols.council.renew_version(&clocks).unwrap();
    cluster.run(100);
    let to = cluster.hosts[2].node.council().me().id;
    let reply = cluster.ask(0, LeaderRequest::Transfer { to });
    assert!(matches!(reply, Reply::Answered(it, _) if it.outcome == Outcome::Done), "{reply:?}");
    cluster.run(5_000);
    assert_eq!(cluster.leader(), Some(2));
}

/// An operator asks the leader or another node for a transfer, or gives the leader the tag `voter=never`.
#[test]
fn leader_that_could_stay_leads_until_the_disks_can_store_an_election() {
    for asked in [Some(0), Some(1), None] {
        let mut cluster = with_voters(3);
        cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
        match asked {
            Some(at) => assert_eq!(ask_for_transfer(&mut cluster, at), Outcome::Busy),
            None => cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap(),
        }
        for _ in 0..200 {
            cluster.run(100);
            assert_eq!(cluster.leader(), Some(0), "{asked:?}");
        }
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run(5_000);
        assert_eq!(cluster.leader() == Some(0), asked.is_some(), "a refusal is final");
    }
}

#[test]
fn request_for_a_transfer_waits_for_slow_disks() {
    for at in [0, 1] {
        let mut cluster = with_voters(3);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(10));
        assert_eq!(ask_for_transfer(&mut cluster, at), Outcome::Done);
        cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    }
}

#[test]
fn check_for_a_refused_transfer_permits_no_later_one() {
    let mut cluster = with_voters(3);
    for _ in 0..2 {
        cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
        assert_eq!(ask_for_transfer(&mut cluster, 0), Outcome::Busy);
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run(5_000);
    }
}

/// Only a new version shows that the disk has failed.
#[test]
fn leader_with_a_failed_disk_gives_way_only_if_the_others_reach_each_other() {
    let mut cluster = with_voters(3);
    cluster.walls = [[2, 3]].into();
    cluster.hosts[0].disk_hangs = true;
    assert_eq!(ask_for_transfer(&mut cluster, 0), Outcome::Busy);
    cluster.run(120_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.walls.clear();
    cluster.run(10_000);
    assert!(cluster.leader().is_some_and(|at| at != 0));
}

/// One follower leaves, or its disk fails before the link between the followers works again. In the first case, the
/// other follower becomes the only voter.
#[test]
fn leader_with_a_failed_disk_does_not_leave_an_election_to_voters_that_cannot_hold_it() {
    for leaves in [true, false] {
        let mut cluster = with_voters(3);
        cluster.walls = [[2, 3]].into();
        cluster.hosts[0].disk_hangs = true;
        assert_eq!(ask_for_transfer(&mut cluster, 0), Outcome::Busy);
        cluster.run(40_000);
        if leaves {
            cluster.hosts[1].node.leave(cluster.now);
        } else {
            cluster.hosts[1].disk_hangs = true;
            cluster.run(10_000);
            cluster.walls.clear();
        }
        cluster.run_and_exit(20_000);
        for _ in 0..180 {
            cluster.run_and_exit(1_000);
            let leader = cluster.leader().map(|at| cluster.hosts[at].address);
            assert_eq!(leader, Some(address(if leaves { 3 } else { 1 })));
        }
    }
}

#[test]
fn leader_that_leaves_goes_on_leading_while_the_disks_of_the_others_stall() {
    for stall_ms in [20_000, 150_000] {
        let mut cluster = with_voters(3);
        cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_and_exit(stall_ms);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (3, Some(0)));
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run_and_exit(10_000);
        assert!(cluster.hosts.len() == 2 && cluster.leader().is_some(), "{stall_ms}");
    }
}

#[test]
fn leader_that_leaves_waits_for_stalled_disks_for_3_minutes_at_most() {
    let mut cluster = with_voters(3);
    cluster.hosts[1..].iter_mut().for_each(|host| host.disk_hangs = true);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_and_exit(185_000);
    assert_eq!(cluster.hosts.len(), 2);
}

/// The disks of these hosts stall while both followers leave, or the only voter does.
#[test]
fn voters_that_leave_wait_for_stalled_disks() {
    for (others, leaving, stalled) in
        [(2, 1..3, 0..3), (2, 1..3, 1..3), (2, 0..2, 0..3), (1, 0..1, 1..2)]
    {
        let mut cluster = Cluster::founded(others);
        cluster.run(40_000);
        cluster.hosts[stalled.clone()].iter_mut().for_each(|host| host.disk_hangs = true);
        cluster.hosts[leaving].iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run_and_exit(60_000);
        cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
        cluster.run_and_exit(30_000);
        assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)), "{others} {stalled:?}");
    }
}

impl Cluster {
    /// Runs the cluster, and removes each host as soon as it may stop.
    fn run_and_stop(&mut self, ms: u64) {
        for _ in 0..ms / 100 {
            self.run(100);
            self.hosts.retain(|host| !host.node.may_stop());
        }
    }

    /// The disk of the leader, host 1, fails, and the other voters commit a change without it.
    fn fail_disk_of_leader(&mut self) {
        self.hosts[0].disk_hangs = true;
        let change = LeaderRequest::Change(Constants {
            promise_ms: 10_000,
            ..self.hosts[0].node.council().record().state.constants
        });
        assert!(
            matches!(self.ask(0, change), Reply::Answered(it, _) if it.outcome == Outcome::Done)
        );
    }
}

/// The only follower that stays does not reach those that leave.
#[test]
fn leader_with_a_failed_disk_checks_other_successors_while_voters_leave() {
    for (voters, known_ms) in [(5, 8_000), (5, 0), (3, 8_000)] {
        let mut cluster = with_voters(voters);
        (6..=7).for_each(|host| _ = cluster.start(host, None));
        cluster.run(40_000);
        cluster.walls = (3..=voters).map(|host| [2, host]).collect();
        cluster.fail_disk_of_leader();
        cluster.run(known_ms);
        cluster.hosts[2..voters.into()].iter_mut().for_each(|host| host.node.leave(cluster.now));
        cluster.run_and_exit(60_000);
        assert!(cluster.hosts.len() == 4 && cluster.leader().is_some(), "{voters} {known_ms}");
    }
}

/// The disk of host 2 fails while the check waits for that of host 3.
#[test]
fn leader_with_a_failed_disk_repeats_a_check_that_has_passed_late() {
    let mut cluster = with_voters(3);
    cluster.fail_disk_of_leader();
    cluster.hosts[2].disk_hangs = true;
    let version = cluster.hosts[0].node.council().record().state.id;
    cluster.run_until("a check", |it| it.hosts[1].disk.as_ref().unwrap().state.id > version);
    cluster.hosts[1].disk_hangs = true;
    cluster.run(10_000);
    cluster.hosts[2].disk_hangs = false;
    cluster.run(60_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Host 2 runs the first release, and takes part in no election if its disk is slow. Host 3 may leave.
#[test]
fn leader_with_a_failed_disk_gives_way_to_voters_of_the_first_release_only_if_they_are_fast() {
    for (write_ms, leaves, stays) in [(600, false, true), (600, true, true), (0, false, false)] {
        let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded(0) };
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(40_000);
        cluster.hosts[1].write_time = Duration::from_millis(write_ms);
        cluster.fail_disk_of_leader();
        if leaves {
            cluster.hosts[2].node.leave(cluster.now);
        }
        cluster.run_and_exit(60_000);
        assert_eq!(cluster.leader().map(|at| at == 0), Some(stays), "{write_ms} {leaves}");
    }
}

/// Host 2 reaches no other follower, hosts 3 and 4 leave, and host 5 is dead.
#[test]
fn leader_with_a_failed_disk_does_not_wait_for_a_dead_voter_to_succeed_it() {
    let mut cluster = with_voters(5);
    cluster.walls = (3..=5).map(|host| [2, host]).collect();
    cluster.fail_disk_of_leader();
    cluster.remove(4);
    cluster.run(8_000);
    cluster.hosts[2..].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run_and_exit(60_000);
    assert!(cluster.hosts.len() == 2 && cluster.leader().is_some());
}

#[test]
fn leader_with_a_failed_disk_does_not_give_way_to_very_slow_voters() {
    let mut cluster = with_voters(3);
    cluster.fail_disk_of_leader();
    cluster.hosts[1..].iter_mut().for_each(|host| host.write_time = Duration::from_secs(12));
    let token = cluster.token(0);
    cluster.run(120_000);
    assert_eq!((cluster.leader(), cluster.token(0)), (Some(0), token));
}

/// Host 5 is dead, or has a new disk. The disk of host 2 is very slow.
#[test]
fn leader_with_a_failed_disk_replaces_a_lost_voter_instead_of_betting_on_very_slow_ones() {
    for (has_spare, is_wiped) in [(false, false), (true, false), (false, true)] {
        let mut cluster = with_voters(5);
        if has_spare {
            cluster.start(6, None);
            cluster.run(40_000);
        }
        cluster.fail_disk_of_leader();
        cluster.hosts[1].write_time = Duration::from_secs(12);
        let lost = cluster.remove(4).node.council().me().id;
        if is_wiped {
            cluster.start(5, None);
        }
        let mut leaderless_ms = 0;
        for _ in 0..1_500 {
            cluster.run(100);
            leaderless_ms += if cluster.leader().is_none() { 100 } else { 0 };
        }
        assert!(leaderless_ms < 3_000, "{has_spare} {is_wiped}: {leaderless_ms}");
        let is_replaced =
            !cluster.hosts[2].node.council().record().state.configuration.contains(lost);
        assert_eq!([is_replaced, cluster.leader() != Some(0)], [has_spare || is_wiped; 2]);
    }
}

/// Both followers stop. They do not reach each other, or one has a slow disk, or one runs the first release and had a
/// single slow write.
#[test]
fn leader_with_a_failed_disk_saves_the_council_when_the_other_voters_stop() {
    for (is_cut, write_ms, is_old) in [(true, 0, false), (false, 6_000, false), (false, 0, true)] {
        let first_release = if is_old { [2].into() } else { List::new() };
        let mut cluster = Cluster { first_release, ..Cluster::founded(0) };
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(10_000);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(40_000);
        cluster.walls.extend(is_cut.then_some([2, 3]));
        cluster.hosts[1].write_time = Duration::from_millis(600);
        cluster.fail_disk_of_leader();
        cluster.hosts[1].write_time = Duration::from_millis(write_ms);
        cluster.run(40_000);
        cluster.hosts[1..3].iter_mut().for_each(|host| host.node.stop(cluster.now));
        cluster.run_and_stop(140_000);
        assert!(
            cluster.hosts.len() == 3 && cluster.leader().is_some(),
            "{is_cut} {write_ms} {is_old}"
        );
    }
}

#[test]
fn leader_with_a_failed_disk_makes_no_member_without_a_disk_the_only_voter_at_a_stop() {
    let mut cluster = with_voters(3);
    cluster.diskless.push(4);
    cluster.start(4, None);
    cluster.run(40_000);
    cluster.walls = [[2, 3]].into();
    cluster.fail_disk_of_leader();
    cluster.run(40_000);
    cluster.hosts[1..3].iter_mut().for_each(|host| host.node.stop(cluster.now));
    cluster.run(60_000);
    assert_eq!(cluster.voters(0), [1, 2, 3]);
}

/// The third voter is dead, and only the leader can replace it.
#[test]
fn follower_that_stops_waits_for_the_stalled_disk_of_the_leader() {
    let mut cluster = with_voters(3);
    (4..=5).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    cluster.hosts[0].disk_hangs = true;
    cluster.remove(2);
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run_and_stop(40_000);
    cluster.hosts[0].disk_hangs = false;
    cluster.run_and_stop(30_000);
    assert!(cluster.hosts.len() == 3 && cluster.leader().is_some());
}

/// Only host 2 says that it keeps its record. Its disk stalls for a while. A cloud may stop the machine of the only
/// voter after 30 s.
#[test]
fn only_voter_that_stops_adds_voters_only_if_no_member_with_a_record_can_take_over() {
    for (stalls_ms, voters) in [(18_000, [2].as_slice()), (25_000, &[1, 3, 4])] {
        let mut cluster = Cluster { first_release: [3, 4].into(), ..Cluster::founded(0) };
        cluster.diskless = [3, 4].into();
        for host in 2..=4 {
            let at = cluster.start(host, None);
            cluster.hosts[at].disk_hangs = true;
        }
        cluster.run(3_000);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run(100);
        cluster.hosts[2..].iter_mut().for_each(|host| host.disk_hangs = false);
        let recovers_at = cluster.now + Duration::from_millis(stalls_ms);
        while !cluster.hosts[0].node.may_stop() {
            cluster.hosts[1].disk_hangs = cluster.now < recovers_at;
            cluster.run(10);
        }
        assert_eq!(cluster.voters_at_stop(), voters);
        cluster.remove(0);
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

impl Cluster {
    /// Host 1 is the only voter, and stops. It is cut off from host 2, which alone says that it keeps its record.
    fn stopping_beside_a_silent_successor() -> Self {
        let mut cluster = Self { first_release: [3, 4].into(), ..Self::founded(1) };
        cluster.diskless = [3, 4].into();
        cluster.run(10_000);
        cluster.walls = [[1, 2]].into();
        (3..=4).for_each(|host| _ = cluster.start(host, None));
        cluster.run(100);
        cluster.hosts[0].node.stop(cluster.now);
        cluster
    }

    /// The voters in the last version of host 1. Its successor may have added others since.
    fn voters_at_stop(&self) -> List<u8> {
        let configuration = &self.hosts[0].node.council().record().state.configuration;
        Self::numbers_of(configuration.voters().map(|it| it.address))
    }

    /// The stop of host 1 ends within `ms`, and leaves these `voters`.
    #[track_caller]
    fn assert_stop_within(&mut self, ms: u64, voters: &[u8]) {
        let deadline = self.now + Duration::from_millis(ms);
        self.run_until("the end of the stop", |it| it.hosts[0].node.may_stop());
        assert!(self.now <= deadline, "{:?} too late", self.now.since(deadline));
        assert_eq!(self.voters_at_stop(), voters);
        self.remove(0);
        self.run_until("a leader", |it| it.leader().is_some());
    }
}

/// A cloud may stop the machine after 30 s.
#[test]
fn only_voter_that_stops_adds_voters_in_time_if_its_successor_stays_silent() {
    Cluster::stopping_beside_a_silent_successor().assert_stop_within(25_000, &[1, 3, 4]);
}

#[test]
fn only_voter_that_stops_prefers_a_successor_that_returns() {
    for cut_s in (16..44).step_by(3) {
        let mut cluster = Cluster::stopping_beside_a_silent_successor();
        cluster.hosts[2..].iter_mut().for_each(|host| host.disk_hangs = cut_s > 19);
        cluster.run(cut_s * 1_000);
        cluster.walls.clear();
        cluster.assert_stop_within(5_000, &[2]);
    }
}

/// The disks of hosts 1 and 4 have failed, and those of hosts 2 and 3 are slow.
#[test]
fn leader_with_a_failed_disk_gives_way_to_slow_voters_if_the_quorum_needs_one_that_stops() {
    let mut cluster = with_voters(5);
    (6..=8).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    cluster.fail_disk_of_leader();
    cluster.hosts[1..3].iter_mut().for_each(|host| host.write_time = Duration::from_secs(6));
    cluster.run(35_000);
    cluster.hosts[3].disk_hangs = true;
    cluster.hosts[4].node.stop(cluster.now);
    cluster.run_and_stop(140_000);
    assert!(cluster.hosts.len() == 7 && cluster.leader().is_some_and(|at| at != 0));
}

/// The round trip is longer than the lease, and the first datagram with the last version is lost.
#[test]
fn only_voter_that_stops_waits_until_a_distant_successor_has_the_last_version() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 1);
    cluster.run(10_000);
    cluster.distant = [(2, Duration::from_millis(550))].into();
    cluster.hosts[0].node.stop(cluster.now);
    cluster.run_until("the last version", |it| it.voters(0) == [2] || it.hosts[0].node.may_stop());
    cluster.travelling.retain(|(_, from, ..)| *from != address(1));
    cluster.mute.push(1);
    cluster.run_and_stop(1_500);
    cluster.mute.clear();
    cluster.run_and_stop(40_000);
    assert!(cluster.hosts.len() == 1 && cluster.leader().is_some());
}

/// The first release does not say that its disk is writing.
#[test]
fn only_voter_that_leaves_waits_for_a_stalled_successor_of_the_first_release() {
    let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded(0) };
    cluster.start(2, None);
    cluster.run(40_000);
    cluster.hosts[1].disk_hangs = true;
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_and_exit(60_000);
    cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
    cluster.run_and_exit(30_000);
    assert_eq!((cluster.hosts.len(), cluster.leader()), (1, Some(0)));
}

/// The voter that stays and the spare members have become too distant for a transfer, and for a second vote.
#[test]
fn leader_that_leaves_makes_another_voter_the_only_one_if_transfers_fail() {
    let mut cluster = with_voters(3);
    (4..=9).for_each(|host| _ = cluster.start(host, None));
    cluster.run(40_000);
    cluster.distant = [1, 2].map(|host| (host, Duration::from_millis(700))).into();
    cluster.near = [[1, 2]].into();
    cluster.hosts[..2].iter_mut().for_each(|host| host.node.leave(cluster.now));
    cluster.run_and_exit(200_000);
    assert!(cluster.hosts.len() == 7 && cluster.leader().is_some());
}

/// The follower with the only fast disk reaches no other follower. Or no follower does, so none can be elected.
#[test]
fn leader_that_leaves_does_not_repeat_a_failed_transfer_again_and_again() {
    for (cut_off, write_s) in [(2..=2, 6), (2..=5, 0)] {
        let mut cluster = with_voters(5);
        cluster.walls =
            cut_off.flat_map(|a| (2..=5).filter(move |b| a != *b).map(move |b| [a, b])).collect();
        cluster.hosts[0].write_time = Duration::from_secs(write_s / 6);
        for host in &mut cluster.hosts[2..] {
            host.write_time = Duration::from_secs(write_s);
        }
        cluster.hosts[0].node.leave(cluster.now);
        let (mut led_at, mut lacked_at, mut longest) = (cluster.now, Instant::ZERO, Duration::ZERO);
        while !cluster.hosts[0].node.has_left() {
            cluster.run(100);
            longest = longest.max(cluster.now.since(led_at));
            // A leadership counts only if it lasts for 1 s.
            if cluster.leader().is_none() {
                lacked_at = cluster.now;
            } else if cluster.now.since(lacked_at) >= Duration::from_secs(1) {
                led_at = cluster.now;
            }
        }
        assert!(longest < Duration::from_secs(30), "{write_s} s a write: {longest:?}");
    }
}

#[test]
fn rules_of_transfers_are_needed() {
    assert_needed(
        Rule::CheckDisksBeforeTransfer,
        leader_that_could_stay_leads_until_the_disks_can_store_an_election,
    );
    assert_needed(
        Rule::CheckLinksBeforeTransfer,
        leader_with_a_failed_disk_gives_way_only_if_the_others_reach_each_other,
    );
    assert_needed(
        Rule::TryOtherSuccessors,
        leader_that_leaves_does_not_repeat_a_failed_transfer_again_and_again,
    );
}

#[test]
fn only_voter_passes_its_vote_to_a_member_whose_writes_take_over_10_s() {
    for leaves in [false, true] {
        let mut cluster = Cluster::founded(1);
        cluster.run(10_000);
        cluster.hosts[1].write_time = Duration::from_millis(10_100);
        let node = &mut cluster.hosts[0].node;
        if leaves {
            node.leave(cluster.now)
        } else {
            node.stop(cluster.now)
        }
        cluster.run(100_000);
        assert_eq!(cluster.voters(1), [2], "{leaves}");
    }
}

/// A cloud may stop the machine 30 s after the signal. Each of the first two successors stores one record only.
#[test]
fn only_voter_soon_gives_up_a_successor_whose_disk_stalls_during_the_change() {
    for first_delay_ms in [20, 260] {
        let mut cluster = Cluster::founded(3);
        cluster.change_constants(Constants { voters: 1, ..Constants::DEFAULT });
        cluster.run(30_000);
        let voter = cluster.leader().unwrap();
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(100));
        cluster.hosts[voter].node.stop(cluster.now);
        let mut stalled = List::new();
        for step in 0..2_900 {
            let delay_ms = if step < 200 { first_delay_ms } else { 20 };
            cluster.distant = [(voter as u8 + 1, Duration::from_millis(delay_ms))].into();
            cluster.run(10);
            let configuration = &cluster.hosts[voter].node.council().record().state.configuration;
            let successor = configuration.new_set().first().map(|it| it.address.octets()[15]);
            if let Some(host) = successor.filter(|it| stalled.len() < 2 && !stalled.contains(it)) {
                stalled.push(host);
                let at = cluster.position(host);
                cluster.hosts[at].write_time = Duration::from_secs(600);
            }
        }
        assert!(
            stalled.len() == 2 && cluster.leader().is_some_and(|it| it != voter),
            "{stalled:?}"
        );
    }
}

/// A cloud may stop the machine 30 s after the signal.
#[test]
fn only_voter_waits_for_a_successor_whose_disk_slows_down_after_the_first_write() {
    for (delay_ms, cut_ms) in [(0, 0), (600, 0), (0, 1_500)] {
        let mut cluster = Cluster::founded(1);
        cluster.distant = [(2, Duration::from_millis(delay_ms))].into();
        cluster.run(20_000);
        cluster.hosts[1].write_time = Duration::from_millis(700);
        cluster.hosts[0].node.stop(cluster.now);
        cluster.run_until("the first write", |it| it.hosts[1].node.council().has_council());
        cluster.run(100);
        cluster.hosts[1].write_time = Duration::from_millis(10_100);
        cluster.run(10_000);
        cluster.walls = [[1, 2]].into();
        cluster.run(cut_ms);
        cluster.walls.clear();
        cluster.run(17_000 - cut_ms);
        assert_eq!(cluster.voters(1), [2], "{delay_ms} ms, {cut_ms} ms");
    }
}

#[test]
fn leader_gives_way_again_at_once_if_it_has_lost_its_vote_since_the_last_time() {
    let mut cluster = Cluster::founded(2);
    for round in 0..3 {
        cluster.run(40_000);
        let to = cluster.hosts[0].node.council().me().id;
        cluster.ask(0, LeaderRequest::Transfer { to });
        cluster.run(2_000);
        assert_eq!(cluster.leader(), Some(0));
        cluster.hosts[0].node.set_tags(cluster.now, "voter=never").unwrap();
        cluster.run(10_000);
        assert!(!cluster.voters(cluster.leader().unwrap()).contains(&1), "round {round}");
        cluster.hosts[0].node.set_tags(cluster.now, "").unwrap();
    }
}
