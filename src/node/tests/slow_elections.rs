//! How many writes an election takes on slow disks: see "Slow disks" in `docs/council.md`.

use super::*;
use crate::council::{NOBODY, Rules};

/// The time for election timeouts, and for the waits after an absence.
const WAITS_MS: u64 = 3_500;

impl Cluster {
    /// All hosts vote. Their disks take from half of `write_ms` to all of it. Each `run` has other random numbers.
    fn with_unequal_disks(run: u64, voters: u8, write_ms: u64) -> Self {
        let constants = Constants { voters, ..Constants::of_lease(1_000) };
        let mut cluster = Self::founded_after(10 * run, constants, voters - 1);
        cluster.run(12_000 + 37 * run);
        assert_eq!(cluster.voters(0).len(), usize::from(voters));
        for (at, host) in (0..).zip(&mut cluster.hosts) {
            let tenths = 5 + (run + at * (1 + run % 5)) % 6;
            host.write_time = Duration::from_millis(write_ms * tenths / 10);
        }
        cluster
    }

    /// Restarts this host with its disk.
    pub(super) fn restart_host(&mut self, host: u8) {
        let old = self.remove(self.position(host));
        self.start_with_disk_of(&old, host);
    }

    /// Starts this host with all that the `old` one has stored. Returns its position.
    pub(super) fn start_with_disk_of(&mut self, old: &Host, host: u8) -> usize {
        let at = self.start(host, old.disk.as_ref());
        self.hosts[at].write_time = old.write_time;
        self.hosts[at].node.restore_first_term(old.node.first_term());
        self.hosts[at].node.restore_past(self.now, &old.node.past());
        at
    }

    /// Runs until a host leads, and for half a lease more. Only then may a host stop waiting for a lease.
    fn assert_all_await_the_first_lease(&mut self) {
        let waiting = |it: &Self| {
            it.hosts.iter().filter(|host| host.node.council().awaits_lease(it.now)).count()
        };
        while self.leader().is_none() {
            assert_eq!(waiting(self), self.hosts.len());
            self.run(100);
        }
        self.run(5_000);
        assert_eq!(waiting(self), 0);
    }

    /// Runs until a host leads, which has to happen within `limit_ms`. `drive` gets the time so far, every 50 ms.
    #[track_caller]
    fn assert_leader_within(&mut self, limit_ms: u64, mut drive: impl FnMut(&mut Self, u64)) {
        for ms in (0..limit_ms).step_by(50) {
            drive(self, ms);
            self.run(50);
            if self.leader().is_some() {
                return;
            }
        }
        let write_times: List<_> = self.hosts.iter().map(|host| host.write_time).collect();
        panic!("nobody leads after {limit_ms} ms; the writes take {write_times:?}");
    }
}

/// The two writes are the votes and the first version.
#[test]
fn lost_leader_has_a_successor_after_two_writes() {
    for voters in [3, 5, 7] {
        for (run, write_ms) in (0..6).zip([2_000, 5_000, 10_000].into_iter().cycle()) {
            let mut cluster = Cluster::with_unequal_disks(run, voters, write_ms);
            cluster.remove(cluster.leader().unwrap());
            cluster.assert_leader_within(2 * write_ms + WAITS_MS, |_, _| {});
        }
    }
}

/// The first write is that of the restored records.
#[test]
fn election_after_a_power_cut_takes_three_writes_even_if_store_and_seeds_hang() {
    for voters in [3, 5] {
        for (run, write_ms) in (0..3).zip([5_000, 7_000, 10_000]) {
            let mut cluster = Cluster::with_unequal_disks(run, voters, write_ms);
            (1..=voters).for_each(|host| cluster.restart_host(host));
            let limit_ms = write_ms + (2 * write_ms).max(15_000) + WAITS_MS;
            cluster.assert_leader_within(limit_ms, |cluster, _| {
                for host in &mut cluster.hosts {
                    host.node.set_checks_end(true);
                    host.node.wait_for_seeds(cluster.now);
                }
            });
        }
    }
}

/// With a delay in the network, two voters may become candidates at once. That costs a write, and a wait for as long.
#[test]
fn voters_with_faster_disks_leave_the_others_time_to_vote() {
    for run in 0..12 {
        let mut cluster = Cluster::with_unequal_disks(run, 7, 8_000);
        cluster.remove(cluster.leader().unwrap());
        cluster.distant = (1..=7).map(|host| (host, Duration::from_millis(20))).collect();
        cluster.assert_leader_within(4 * 8_000 + WAITS_MS, |_, _| {});
    }
}

#[test]
fn waiting_for_the_votes_of_others_is_needed() {
    assert_needed(Rule::AwaitVotes, voters_with_faster_disks_leave_the_others_time_to_vote);
}

/// The candidate restarts during the pause, so the vote cannot elect it any more.
#[test]
fn voter_does_not_take_its_pause_for_a_slow_write() {
    for wakes_by_disk in [false, true] {
        let mut cluster = Cluster::with_unequal_disks(0, 3, 0);
        cluster.remove(cluster.leader().unwrap());
        let term = cluster.hosts[0].node.council().record().term;
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_millis(20));
        let has_voted = |host: &Host| {
            let council = host.node.council();
            let Record { term: own_term, voted_for, .. } = *council.record();
            own_term > term && voted_for != NOBODY && voted_for != council.me().id
        };
        let voter = (0..3_000).find_map(|_| {
            cluster.run(1);
            cluster.hosts.iter().position(has_voted)
        });
        let mut paused = cluster.remove(voter.unwrap());
        cluster.run(1_000);
        cluster.restart_host(cluster.hosts[0].number());
        cluster.run(14_000);
        if !wakes_by_disk {
            paused.node.handle_timeout(cluster.now);
        }
        paused.run_disk(cluster.now);
        cluster.hosts.push(paused);
        cluster.assert_leader_within(WAITS_MS, |_, _| {});
    }
}

/// The voters that restart have fast disks, so they are the first ones to ask. None runs for a whole election, so
/// each of them costs two writes.
#[test]
fn minority_in_restart_loops_does_not_keep_slower_voters_from_leading() {
    let cases = [(3, 5_000, 2_000), (3, 5_000, 7_000), (5, 1_000, 2_000), (5, 2_000, 3_000)];
    for (voters, write_ms, uptime_ms) in cases {
        let minority = 1..=voters / 2;
        for run in 0..3 {
            let mut cluster = Cluster::with_unequal_disks(run, voters, write_ms);
            for host in &mut cluster.hosts {
                let is_fast = minority.contains(&host.number());
                host.write_time = Duration::from_millis(if is_fast { 0 } else { write_ms });
            }
            (1..=voters).for_each(|host| cluster.restart_host(host));
            let writes = 3 + 2 * u64::from(voters / 2);
            cluster.assert_leader_within(writes * write_ms + WAITS_MS, |cluster, ms| {
                for host in minority.clone() {
                    if ms > 0 && (ms + 700 * u64::from(host - 1)) % uptime_ms == 0 {
                        cluster.restart_host(host);
                    }
                }
            });
        }
    }
}

/// One slow voter restarts, too. So the voters count different turns for the same candidate.
#[test]
fn restart_loops_end_although_the_voters_count_different_turns() {
    for (forgetful, forgets_at_ms) in [(3, 4_000), (4, 4_500)] {
        let mut cluster = Cluster::with_unequal_disks(0, 5, 0);
        cluster.hosts[2..].iter_mut().for_each(|host| host.write_time = Duration::from_secs(2));
        (1..=5).for_each(|host| cluster.restart_host(host));
        cluster.assert_leader_within(12 * 2_000 + WAITS_MS, |cluster, ms| {
            let loops = |host: u8| ms > 0 && (ms + 700 * u64::from(host - 1)) % 4_000 == 0;
            for host in (1..=2).filter(|host| loops(*host)) {
                cluster.restart_host(host);
            }
            if ms == forgets_at_ms {
                cluster.restart_host(forgetful);
            }
        });
    }
}

#[test]
fn taking_turns_is_needed() {
    assert_needed(
        Rule::TakeTurns,
        minority_in_restart_loops_does_not_keep_slower_voters_from_leading,
    );
}

/// One voter is away most of the time. It elects the voter with the fast disk, and is gone before that one leads.
#[test]
fn flapping_voter_does_not_keep_a_slow_one_from_catching_up() {
    for (write_ms, up_ms, down_ms) in
        [(2_000, 500, 1_500), (3_000, 700, 3_000), (5_000, 700, 5_000), (10_000, 700, 5_000)]
    {
        for restarts in [false, true] {
            let mut cluster = Cluster::with_unequal_disks(2, 3, 0);
            cluster.hosts[2].write_time = Duration::from_millis(write_ms);
            cluster.assert_leader_within(3 * write_ms + WAITS_MS, |cluster, ms| {
                let phase = ms % (down_ms + up_ms);
                if phase == down_ms && restarts {
                    cluster.restart_host(1);
                }
                let at = cluster.position(1);
                cluster.hosts[at].cut = phase < down_ms;
            });
        }
    }
}

/// The flapping voter stays for long enough that a node leads for a moment.
#[test]
fn flapping_voter_does_not_keep_a_slow_one_from_catching_up_with_a_leader() {
    flap_beside_a_slow_voter(Constants::of_lease(1_000));
}

/// A council that has overtaken another one has such a promise, too.
#[test]
fn flapping_voter_does_not_keep_a_slow_one_from_catching_up_with_a_raised_promise() {
    flap_beside_a_slow_voter(Constants { promise_ms: 2_500, ..Constants::of_lease(1_000) });
}

fn flap_beside_a_slow_voter(constants: Constants) {
    for (run, up_ms, down_ms) in [(0, 1_200, 4_000), (1, 900, 3_000), (2, 1_500, 4_000)] {
        let mut cluster = Cluster::founded_after(10 * run, constants, 2);
        cluster.run(12_000 + 37 * run);
        cluster.hosts[2].write_time = Duration::from_secs(5);
        for ms in (0..40_000).step_by(50) {
            cluster.hosts[0].cut = ms % (down_ms + up_ms) < down_ms;
            cluster.run(50);
            assert!(ms < 30_000 || cluster.leader().is_some(), "run {run}, after {ms} ms");
        }
    }
}

/// All voters of the minority come and go together.
#[test]
fn flapping_minority_does_not_keep_a_very_slow_voter_from_catching_up() {
    for (voters, write_ms, down_ms) in [(5, 10_000, 5_000), (5, 8_000, 5_000), (7, 7_000, 3_000)] {
        let mut cluster = Cluster::with_unequal_disks(2, voters, 0);
        cluster.hosts.last_mut().unwrap().write_time = Duration::from_millis(write_ms);
        for ms in (0..60_000).step_by(50) {
            let minority = &mut cluster.hosts[..usize::from(voters / 2)];
            minority.iter_mut().for_each(|host| host.cut = ms % (down_ms + 700) < down_ms);
            cluster.run(50);
            assert!(ms < 45_000 || cluster.leader().is_some(), "{voters} voters, after {ms} ms");
        }
    }
}

#[test]
fn waiting_for_slow_voters_is_needed() {
    assert_needed(Rule::AwaitSlowVoters, flapping_voter_does_not_keep_a_slow_one_from_catching_up);
}

/// One of five voters is never going to store the first version. While the elected node waits for seeds, it loses the
/// link to a second voter, and becomes too distant for the other two.
#[test]
fn elected_node_that_gets_no_lease_any_more_leaves_the_others_an_election() {
    for (has_lost_disk, is_cut_off) in [(true, true), (false, true), (true, false)] {
        let mut cluster = Cluster::with_unequal_disks(0, 5, 0);
        if has_lost_disk {
            cluster.hosts[4].disk = None;
        }
        (1..=5).for_each(|host| cluster.restart_host(host));
        cluster.run(200);
        cluster.hosts[4].disk_hangs = !has_lost_disk;
        let winner = |it: &Cluster| {
            let has_won = |host: &&Host| {
                let council = host.node.council();
                council.role() == Role::Leader && council.committed().term == council.record().term
            };
            it.hosts.iter().find(has_won).map(Host::number)
        };
        cluster.run_until("a commit", |it| winner(it).is_some());
        let winner = winner(&cluster).unwrap();
        cluster.assert_leader_within(11_000 + 2 * WAITS_MS, |cluster, ms| {
            if is_cut_off && ms == 300 {
                cluster.walls.push([winner, if winner == 1 { 2 } else { 1 }]);
            }
            let delay = Duration::from_millis((ms.saturating_sub(300) / 2).min(600));
            cluster.distant = [(winner, delay)].into();
            if ms < 4_000 {
                cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
            }
        });
    }
}

/// Both voters ask for pre-votes at about the same time, and the requests cross.
#[test]
fn distant_voters_do_not_split_their_votes() {
    for (run, delay_ms) in (0..30).zip([20, 50].into_iter().cycle()) {
        let mut cluster = Cluster::with_unequal_disks(run, 3, 0);
        cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(4));
        cluster.distant = (1..=3).map(|host| (host, Duration::from_millis(delay_ms))).collect();
        cluster.remove(cluster.leader().unwrap());
        cluster.assert_leader_within(2 * 4_000 + WAITS_MS, |_, _| {});
    }
}

/// The candidate hears no answer, so it would repeat its request for as long as its disk hangs.
#[test]
fn deaf_candidate_whose_disk_hangs_does_not_keep_the_others_from_leading() {
    let mut cluster = Cluster::with_unequal_disks(0, 5, 100);
    cluster.remove(cluster.leader().unwrap());
    let candidate = |it: &Cluster| {
        it.hosts.iter().position(|host| host.node.council().role() == Role::Candidate)
    };
    while candidate(&cluster).is_none() {
        cluster.run(10);
    }
    let at = candidate(&cluster).unwrap();
    cluster.hosts[at].write.as_mut().unwrap().0 += Duration::from_secs(1_000);
    cluster.deaf.push(cluster.hosts[at].number());
    cluster.assert_leader_within(WAITS_MS, |_, _| {});
}

/// The slow voter is still writing its vote for the leader that fails. Its second write stores the next vote, too.
#[test]
fn slow_voter_does_not_finish_its_writes_for_a_leader_that_has_failed() {
    for write_ms in [7_000, 10_000] {
        let mut cluster = Cluster::with_unequal_disks(1, 3, 0);
        cluster.hosts[2].write_time = Duration::from_millis(write_ms);
        cluster.transfer_to(1);
        cluster.run_until("the transfer", |it| it.leader() == Some(1));
        cluster.run(600);
        cluster.remove(1);
        cluster.assert_leader_within(3 * write_ms + WAITS_MS, |_, _| {});
    }
}

/// Host 3 is elected. Then its disk hangs, and it loses its link to host 1. Host 2 runs the first release, so it never
/// doubts a leader.
#[test]
fn elected_node_without_a_commit_frees_a_voter_of_the_first_release_only_for_a_quorum() {
    for is_third_dead in [false, true] {
        let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded(0) };
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(40_000);
        cluster.hosts[1].node.protocols.council.set_rules(Rules::without(Rule::DoubtLeader));
        cluster.hosts[2].write_time = Duration::from_millis(100);
        cluster.transfer_at_once(cluster.hosts[2].node.council().me().id);
        cluster.run_until("an election", |it| it.hosts[2].node.council().role() == Role::Candidate);
        cluster.walls = [[1, 3]].into();
        cluster.run_until("a winner", |it| it.hosts[2].node.council().role() == Role::Leader);
        cluster.hosts[2].disk_hangs = true;
        cluster.hosts[0].cut = is_third_dead;
        cluster.run(29_000);
        assert_eq!(cluster.hosts[2].node.council().role() == Role::Leader, is_third_dead);
        let is_elected = |host: &Host| host.node.council().role() == Role::Leader;
        assert_eq!(is_elected(&cluster.hosts[1]), !is_third_dead);
        // Host 1 has missed a version, so host 2 has to wait for the longest promise.
        cluster.run(Constants::DEFAULT.promise_ms.into());
        assert_eq!(cluster.leader().is_some(), !is_third_dead);
    }
}

/// Host 3 takes 24 s for a write, perhaps except for its votes. Host 1 has a new disk, or it is cut off from host 3 and
/// has a failed disk.
#[test]
fn elected_node_waits_for_its_slow_disk_if_the_others_can_elect_nobody() {
    for (is_wiped, has_fast_votes) in [(true, false), (false, false), (false, true)] {
        let mut cluster = Cluster { first_release: [2].into(), ..Cluster::founded(0) };
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(40_000);
        cluster.hosts[1].node.protocols.council.set_rules(Rules::without(Rule::DoubtLeader));
        cluster.hosts[2].write_time = Duration::from_secs(24);
        let clocks = cluster.hosts[1].node.protocols.clocks(cluster.now);
        // The first release takes no late votes, so it never wins.
        cluster.hosts[1].node.protocols.council.stop_leading(&clocks);
        if is_wiped {
            cluster.remove(0);
            cluster.start(1, None);
        } else {
            cluster.hosts[0].node.protocols.council.stop_leading(&clocks);
            (cluster.hosts[0].disk_hangs, cluster.walls) = (true, [[1, 3]].into());
        }
        cluster.assert_leader_within(55_000, |cluster, _| {
            let at = cluster.position(3);
            let role = cluster.hosts[at].node.council().role();
            let is_fast = has_fast_votes && matches!(role, Role::Follower | Role::PreCandidate);
            cluster.hosts[at].write_time =
                Duration::from_millis(if is_fast { 100 } else { 24_000 });
        });
    }
}

/// Host 2 runs the first release, and is back first. As a leader, it would not ask whether the council has ended.
#[test]
fn voter_of_the_first_release_is_not_elected_after_an_absence_if_another_one_can_be() {
    for (lease_ms, head_start_ms) in [(1_000, 300), (1_000, 900), (1_000, 60_000), (20_000, 15_000)]
    {
        let founded = Cluster::founded_with(Constants::of_lease(lease_ms), 0);
        let mut cluster = Cluster { first_release: [2].into(), ..founded };
        (2..=3).for_each(|host| _ = cluster.start(host, None));
        cluster.run(120_000);
        assert_eq!(cluster.voters(0), [1, 2, 3]);
        cluster.remove(2);
        let disk = cluster.remove(0).disk;
        cluster.restart_host(2);
        cluster.run(head_start_ms);
        let at = cluster.start(1, disk.as_ref());
        cluster.assert_leader_within(u64::from(lease_ms) * 5 + 5_000, |_, _| {});
        assert_eq!(cluster.leader(), Some(at), "{lease_ms} {head_start_ms}");
    }
}

/// The operator restarts the next voter a second after the last one has started.
#[test]
fn elections_of_a_rolling_restart_do_not_add_up() {
    restart_in_turn(Cluster::founded(2), Duration::from_secs(5), 2);
}

/// Each restarted voter assumes that it has made the longest promise.
#[test]
fn waits_for_earlier_leases_in_a_rolling_restart_do_not_add_up() {
    restart_in_turn(Cluster::founded_with_the_claim(10_000), Duration::ZERO, 20);
}

#[test]
fn elected_node_that_stops_transfers_at_once_if_its_lease_would_begin_too_late() {
    let mut cluster = Cluster::founded_with_the_claim(60_000);
    (1..=3).for_each(|host| cluster.restart_host(host));
    let waits = |host: &Host, now| {
        host.node.council().claim_starts_at(&host.node.protocols.clocks(now)).is_some()
    };
    let elected = loop {
        cluster.run(100);
        assert_eq!(cluster.leader(), None);
        if let Some(at) = cluster.hosts.iter().position(|host| waits(host, cluster.now)) {
            break at;
        }
    };
    cluster.hosts[elected].node.stop(cluster.now);
    cluster.run(3_000);
    assert!(cluster.hosts[elected].node.may_stop());
    assert!(cluster.hosts.iter().any(|host| waits(host, cluster.now)), "a successor is elected");
}

#[test]
fn restarted_voter_sees_no_lease_while_the_elected_node_waits() {
    let mut cluster = Cluster::founded_with_the_claim(10_000);
    (1..=3).for_each(|host| cluster.restart_host(host));
    cluster.assert_all_await_the_first_lease();
}

/// The other voters restart after they have replaced host 3.
#[test]
fn former_voter_sees_no_lease_while_the_elected_node_waits() {
    let mut cluster = Cluster::founded_with_the_claim(10_000);
    cluster.start(4, None);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(120_000);
    (1..=4).for_each(|host| cluster.restart_host(host));
    assert!(!cluster.hosts[cluster.position(3)].node.council().has_vote());
    cluster.assert_all_await_the_first_lease();
}

/// Restarts three voters one after the other, and fails if no node leads for 30 s.
fn restart_in_turn(mut cluster: Cluster, write_time: Duration, rounds: usize) {
    cluster.run(20_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = write_time);
    let mut led_at = cluster.now;
    let mut step = |cluster: &mut Cluster| {
        cluster.run(100);
        if cluster.leader().is_some() {
            led_at = cluster.now;
        }
        assert!(cluster.now.since(led_at) < Duration::from_secs(30));
    };
    for host in [1, 2, 3].repeat(rounds) {
        let at = cluster.position(host);
        cluster.hosts[at].node.stop(cluster.now);
        while !cluster.hosts[at].node.may_stop() {
            step(&mut cluster);
        }
        cluster.restart_host(host);
        (0..10).for_each(|_| step(&mut cluster));
    }
}

/// Host 2 gets its signal while it stores its vote for host 3.
#[test]
fn voter_that_stops_stays_until_a_slow_election_is_over() {
    let mut cluster = Cluster::founded(2);
    cluster.run(20_000);
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(5));
    let term = cluster.hosts[0].node.council().record().term;
    let to = cluster.hosts[2].node.council().me().id;
    cluster.transfer_at_once(to);
    cluster.run_until("a vote", |it| it.hosts[1].node.council().record().term > term);
    cluster.hosts[1].node.stop(cluster.now);
    cluster.run_until("the stop", |it| it.hosts[1].node.may_stop());
    assert!(cluster.hosts[2].node.council().committed().term > term);
}

/// One disk has stalled for a single write. The third voter is gone, so no further vote can decide that term.
#[test]
fn voter_does_not_wait_for_a_term_that_nobody_can_win() {
    for is_split in [true, false] {
        let mut cluster = Cluster::with_voters_in_2027();
        cluster.hosts[1].disk_hangs = true;
        cluster.walls.push([1, 3]);
        if is_split {
            cluster.remove(0);
        }
        // Either both remaining voters are candidates, or host 1 is one, and fails.
        for host in &mut cluster.hosts[..1 + usize::from(is_split)] {
            let protocols = &mut host.node.protocols;
            protocols.council.start_election(&protocols.clocks(cluster.now));
        }
        cluster.run(100);
        cluster.hosts.retain(|it| it.address != address(1));
        cluster.run(9_000);
        cluster.hosts[0].disk_hangs = false;
        cluster.assert_leader_within(5_000, |_, _| {});
    }
}

#[test]
fn mutant_that_waits_for_a_term_that_nobody_can_win_is_found() {
    assert_needed(Rule::EndFutileWait, voter_does_not_wait_for_a_term_that_nobody_can_win);
}
