//! Voters that were away leave time for the news of a forced recovery: see "Forced recovery" in `docs/council.md`.

use super::*;
use recovered_councils::recovered_without_two_voters;

/// Two of three voters are cut off, or their processes are stopped, for long enough for a recovery. They return without
/// a restart. They reach each other at once, and the recovered council a little later.
#[test]
fn voters_that_were_away_leave_time_for_the_news_of_a_recovery() {
    for (run, is_stopped) in (0..6).flat_map(|run| [(run, false), (run, true)]) {
        let constants = Constants::of_lease(if run < 3 { 1_000 } else { 200 });
        let mut cluster = Cluster::founded_after(10 * run, constants, 2);
        cluster.run(10_000);
        let mut stopped = List::new();
        if is_stopped {
            // The last heartbeat waits in the socket of the stopped follower.
            cluster.distant = [(2, constants.heartbeat())].to_vec();
            cluster.run(1_000);
            stopped.extend(cluster.hosts.drain(..2));
        } else {
            cluster.hosts[..2].iter_mut().for_each(|host| host.cut = true);
        }
        let waiting = core::mem::take(&mut cluster.travelling);
        cluster.distant.clear();
        cluster.run(30_000);
        let (recovered, now) = (cluster.position(3), cluster.now);
        cluster.hosts[recovered].node.recover(now).unwrap();
        cluster.run(30_000);
        cluster.hosts.extend(stopped);
        cluster.travelling.extend(waiting);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.walls = [[1, 3], [2, 3]].to_vec();
        for ms in (0..5_000).step_by(10) {
            if ms == 900 {
                cluster.walls.clear();
            }
            cluster.run(10);
            assert_eq!(cluster.leader(), Some(recovered), "run {run}, {is_stopped}");
        }
    }
}

/// The restarted voters know only each other, until their drivers have found the present members after 5.5 s.
#[test]
fn restarted_voters_leave_their_drivers_time_to_find_a_recovered_council() {
    let (mut cluster, lost) = recovered_without_two_voters(2);
    cluster.walls = [[1, 3], [2, 3]].to_vec();
    for (host, lost) in (1..).zip(lost) {
        cluster.start(host, lost.disk.as_ref());
    }
    for ms in (0..12_000).step_by(100) {
        if ms == 5_500 {
            cluster.walls.clear();
        }
        cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn waiting_for_the_news_of_a_recovery_is_needed() {
    assert_needed(Rule::AwaitNews, voters_that_were_away_leave_time_for_the_news_of_a_recovery);
    let test = restarted_voters_leave_their_drivers_time_to_find_a_recovered_council;
    assert_needed(Rule::AwaitNews, test);
}

/// The first seeds of all nodes are gone for good. The voters are cut off, each alone, until after a recovery.
#[test]
fn voters_that_were_away_ask_all_seeds_for_news_of_a_recovery() {
    for run in 0..12 {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(1_000), 4);
        for host in &mut cluster.hosts {
            host.node.drop_seed(address(1));
            for seed in [21, 22, 23, 1, 2, 3, 4, 5] {
                host.node.join(cluster.now, address(seed)).unwrap();
            }
        }
        cluster.run(10_000);
        cluster.lose_voters();
        cluster.run(40_000);
        let recovered = cluster.hosts.iter().position(|host| !host.cut).unwrap();
        cluster.hosts[recovered].node.recover(cluster.now).unwrap();
        cluster.run(30_000 + 150 * run);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        for _ in 0..500 {
            cluster.run(10);
            assert_eq!(cluster.leader(), Some(recovered), "run {run}");
        }
    }
}

/// With a lease of 5 s, the elected node has 25 s for its first commit. Meanwhile, both voters are cut off or
/// suspended.
#[test]
fn leader_that_was_away_before_its_first_commit_leaves_time_for_news_of_a_recovery() {
    for is_suspended in [false, true] {
        let mut cluster = Cluster::founded_with(Constants::of_lease(5_000), 2);
        cluster.run(10_000);
        cluster.start(4, None);
        cluster.start(5, None);
        cluster.run(5_000);
        cluster.remove(0);
        cluster.distant = [(2, Duration::from_millis(1))].to_vec();
        let is_elected = |host: &Host| host.node.council().role() == Role::Leader;
        cluster.run_until("an election", |cluster| cluster.hosts.iter().any(is_elected));
        cluster.travelling.clear();
        cluster.hosts.rotate_left(2);
        let suspended = cluster.hosts.split_off(if is_suspended { 2 } else { 4 });
        cluster.hosts[2..].iter_mut().for_each(|host| host.cut = true);
        let ms = cluster.run_until("host 4 may recover the council", |cluster| {
            cluster.hosts[0].node.check_recovery(cluster.now).is_ok()
        });
        cluster.hosts[0].node.recover(cluster.now).unwrap();
        cluster.run(23_000 - ms);
        cluster.distant = [4, 5].map(|host| (host, Duration::from_millis(100))).to_vec();
        cluster.hosts.extend(suspended);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        for _ in 0..500 {
            assert_eq!(cluster.leader(), Some(0), "{is_suspended}");
            cluster.run(10);
        }
    }
}

/// An operator sees the lost voters boot, and stops the one that they have elected.
#[test]
fn second_elected_voter_waits_for_its_seeds_like_the_first_one() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(6_000);
    cluster.start(4, None);
    cluster.run(5_000);
    let lost: List<_> = cluster.hosts.drain(..3).collect();
    cluster.run(40_000);
    cluster.hosts[0].node.recover(cluster.now).unwrap();
    cluster.run(30_000);
    cluster.walls = [[1, 4], [2, 4], [3, 4]].to_vec();
    (1..).zip(lost).for_each(|(host, lost)| _ = cluster.start(host, lost.disk.as_ref()));
    for ms in (0..5_000).step_by(100) {
        for host in &mut cluster.hosts[1..] {
            host.node.wait_for_seeds(cluster.now);
            if ms == 3_000 && host.node.council().role() == Role::Leader {
                host.node.stop(cluster.now);
            }
        }
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// The request waits in the socket of the suspended voter, which handles it before its timers.
#[test]
fn only_voter_that_was_suspended_gets_no_lease_by_a_request() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 1);
    cluster.run(10_000);
    cluster.distant = [(2, Duration::from_millis(100))].to_vec();
    let longer = Constants { promise_ms: 1_600, ..Constants::of_lease(1_000) };
    cluster.hosts[1].node.ask(cluster.now, LeaderRequest::Change(longer)).unwrap();
    cluster.deliver_datagrams();
    let (waiting, suspended) = (core::mem::take(&mut cluster.travelling), cluster.remove(0));
    cluster.run(40_000);
    cluster.hosts[0].node.recover(cluster.now).unwrap();
    cluster.run(30_000);
    cluster.hosts.push(suspended);
    cluster.travelling.extend(waiting);
    for _ in 0..400 {
        cluster.run(10);
        assert_eq!(cluster.leader(), Some(0));
    }
}

#[test]
fn changes_of_constants_do_not_prolong_the_wait_for_news() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 1);
    cluster.run(10_000);
    let disk = cluster.remove(0).disk;
    let voter = cluster.start(1, disk.as_ref());
    for round in 0..22 {
        cluster.hosts[voter].node.wait_for_seeds(cluster.now);
        let constants = Constants { heartbeat_ms: 200 + round, ..Constants::of_lease(1_000) };
        let protocols = &mut cluster.hosts[voter].node.protocols;
        // The node refuses this until it is elected.
        let _ = protocols.council.change_constants(&protocols.clocks(cluster.now), constants);
        cluster.run(1_000);
    }
    assert_eq!(cluster.leader(), Some(voter));
}

impl Cluster {
    /// Runs until midge accepts a recovery on one of these hosts, and that host leads. Returns the host.
    pub(super) fn recover_as_soon_as_possible(&mut self, hosts: &[u8]) -> u8 {
        let may_recover = |cluster: &Self, host: &u8| {
            cluster.hosts[cluster.position(*host)].node.check_recovery(cluster.now).is_ok()
        };
        self.run_until("a recovery is possible", |it| hosts.iter().any(|h| may_recover(it, h)));
        let host = *hosts.iter().find(|host| may_recover(self, host)).unwrap();
        let at = self.position(host);
        self.hosts[at].node.recover(self.now).unwrap();
        self.run_until("the recovered node leads", |it| it.leader() == Some(at));
        host
    }

    /// Runs with drivers that find at once that the council has not ended.
    fn run_with_claim(&mut self, ms: u64) {
        for _ in 0..ms / 10 {
            self.run(10);
            self.hosts.iter_mut().for_each(|host| host.node.pass_end_check(self.now));
        }
    }

    /// Checks that only `host` leads while the walls stand for 900 ms, and afterwards.
    pub(super) fn assert_only_leader_until_the_news(&mut self, host: u8, walls: &[[u8; 2]]) {
        self.walls = walls.to_vec();
        for ms in (0..3_000).step_by(10) {
            if ms == 900 {
                self.walls.clear();
            }
            self.run(10);
            assert_eq!(self.leader(), Some(self.position(host)), "after {ms} ms");
        }
    }
}

/// The leader is suspended while the configuration is joint. Then it finishes a write, or reads an answer that has
/// waited in its socket. Either makes it the only voter.
#[test]
fn leader_that_was_suspended_gets_no_lease_by_a_change_of_voters() {
    for (from, to, slow) in [(3, 1, 0..1), (1, 3, 1..3)] {
        for delay in (0..2_000).step_by(210) {
            let constants = Constants { voters: from, ..Constants::of_lease(1_000) };
            let mut cluster = Cluster::founded_with(constants, 2);
            cluster.run(10_000);
            cluster.distant = [2, 3].map(|host| (host, Duration::from_millis(10))).to_vec();
            for host in &mut cluster.hosts[slow.clone()] {
                host.write_time = Duration::from_secs(2);
            }
            let change = LeaderRequest::Change(Constants { voters: to, ..constants });
            cluster.hosts[0].node.ask(cluster.now, change).unwrap();
            cluster.run_until("a joint configuration", |cluster| {
                cluster.hosts[0].node.council().record().state.configuration.is_joint()
            });
            cluster.run(delay);
            let (suspended, mut waiting) = (cluster.remove(0), List::new());
            for _ in 0..20 {
                waiting.extend(cluster.travelling.extract_if(.., |it| it.2 == address(1)));
                cluster.run(1);
            }
            cluster.run(40_000);
            let recovered = cluster.recover_as_soon_as_possible(&[2, 3]);
            cluster.hosts.push(suspended);
            cluster.travelling.extend(waiting);
            cluster.deliver_datagrams();
            cluster.assert_only_leader_until_the_news(recovered, &[[1, 2], [1, 3]]);
        }
    }
}

/// The leader and one follower of five voters are cut off together, and a third voter alone. So the follower hears the
/// leader for another lease. The three reach each other again when the recovered node has just begun to lead.
#[test]
fn voters_with_a_long_lease_notice_an_absence_that_allows_a_recovery() {
    for run in 0..8 {
        let constants = Constants { voters: 5, ..Constants::of_lease(10_000) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 8);
        cluster.run(25_000 + 437 * run);
        let [leader, near, far, _, last] = cluster.voters(0)[..] else { panic!("not five voters") };
        let others = (1..=9).filter(|host| ![leader, near, far].contains(host));
        let apart: List<_> = others.flat_map(|it| [[leader, it], [near, it], [far, it]]).collect();
        cluster.walls = [&apart[..], &[[leader, far], [near, far]]].concat();
        cluster.recover_as_soon_as_possible(&[last]);
        cluster.assert_only_leader_until_the_news(last, &apart);
    }
}

/// The follower and the leader are suspended while the first heartbeat after the follower's restart is under way.
#[test]
fn restarted_voter_does_not_take_a_heartbeat_that_has_waited_for_a_sign_of_a_leader() {
    for run in 0..8 {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(200), 2);
        cluster.run(10_013);
        let disk = cluster.remove(1).disk;
        cluster.start(2, disk.as_ref());
        cluster.deliver_datagrams();
        cluster.hosts.swap(1, 2);
        cluster.distant = [(2, Duration::from_millis(5))].to_vec();
        let is_heartbeat = |(.., to, bytes): &(Instant, Address, Address, List<u8>)| {
            *to == address(2) && wire::read(bytes).unwrap().has(kind::APPEND)
        };
        while !cluster.travelling.iter().any(is_heartbeat) {
            cluster.run(1);
        }
        let suspended: List<_> = cluster.hosts.drain(..2).collect();
        let waiting = core::mem::take(&mut cluster.travelling);
        cluster.distant.clear();
        cluster.run(30_000);
        cluster.recover_as_soon_as_possible(&[3]);
        cluster.hosts.extend(suspended);
        cluster.travelling.extend(waiting);
        cluster.assert_only_leader_until_the_news(3, &[[1, 3], [2, 3]]);
    }
}

/// The recovered node does not know the lease of the lost council.
#[test]
fn voters_with_a_long_lease_notice_a_recovery_on_a_member_without_a_vote() {
    for run in 0..8 {
        let constants = Constants { voters: 3, ..Constants::of_lease(15_000) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 5);
        cluster.run(25_000 + 437 * run);
        let voters = cluster.voters(0);
        let others: List<u8> = (1..=6).filter(|host| !voters.contains(host)).collect();
        voters.iter().for_each(|host| cluster.hosts[usize::from(*host) - 1].cut = true);
        let recovered = cluster.recover_as_soon_as_possible(&others[..1]);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        let walls: List<_> = voters.iter().flat_map(|a| others.iter().map(|b| [*a, *b])).collect();
        cluster.assert_only_leader_until_the_news(recovered, &walls);
    }
}

/// Hosts 1 and 2 are cut off, each alone. Their link works for just long enough for an election.
#[test]
fn voter_that_is_elected_between_two_absences_waits_for_news_after_its_commit() {
    for run in 0..4 {
        let constants = Constants { voters: 3, ..Constants::of_lease(10_000) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 2);
        cluster.run(10_000);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(5_000 + 437 * run);
        let apart = [[1, 3], [2, 3], [1, 4], [2, 4], [1, 5], [2, 5]];
        cluster.walls = [&apart[..], &[[1, 2]]].concat();
        cluster.distant = [(2, Duration::from_millis(2))].to_vec();
        cluster.run(14_000);
        cluster.hosts[2].node.recover(cluster.now).unwrap();
        cluster.walls.pop();
        while cluster.hosts[..2].iter().all(|host| host.node.council().role() != Role::Leader) {
            cluster.run(1);
        }
        cluster.walls.push([1, 2]);
        cluster.run(10_000);
        cluster.run_until("host 3 leads", |cluster| cluster.leader() == Some(2));
        cluster.assert_only_leader_until_the_news(3, &apart);
    }
}

/// The leader is cut off before the request, so the recovered node does not know the longer promise.
#[test]
fn voter_with_an_uncommitted_promise_waits_for_news() {
    for run in 0..8 {
        let constants = Constants { voters: 3, ..Constants::of_lease(1_000) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 2);
        cluster.run(10_000 + 37 * run);
        cluster.hosts[..2].iter_mut().for_each(|host| host.cut = true);
        cluster.run(300);
        let longer = LeaderRequest::Change(Constants { promise_ms: 45_000, ..constants });
        cluster.hosts[0].node.ask(cluster.now, longer).unwrap();
        cluster.run(20_000);
        cluster.recover_as_soon_as_possible(&[3]);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        cluster.assert_only_leader_until_the_news(3, &[[1, 3], [2, 3]]);
    }
}

/// With a long lease, an ordinary successor may count as away. It leads as soon as it has read the founding claim.
#[test]
fn successor_of_a_killed_leader_waits_no_longer_than_for_the_founding_claim() {
    for run in 0..6 {
        let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(20_000), 2);
        cluster.run(60_000 + 437 * run);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.remove(0);
        cluster.run_with_claim(21_600);
        assert!(cluster.leader().is_some(), "run {run}");
    }
}

/// Five of seven voters are cut off. Within two and a half leases, the others are recovered, they end their council,
/// and a new node founds the next one. A read of the claim takes 4 s, and tells only the elected voter of the end.
/// The other four then elect another one.
#[test]
fn voters_with_a_long_lease_read_the_claim_after_a_short_absence() {
    for run in 0..4 {
        let constants = Constants { voters: 7, heartbeat_ms: 500, ..Constants::of_lease(10_000) };
        let id = Some(crate::node_id(0x1234_5678_9abc_def0, false));
        let mut cluster = Cluster { id, nodes_started: 10 * run, ..Cluster::new() };
        cluster.start(1, None);
        cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
        cluster.id = None;
        (2..=7).for_each(|host| _ = cluster.start(host, None));
        cluster.run(60_000 + 437 * run);
        cluster.hosts[..5].iter_mut().for_each(|host| host.node.set_checks_end(true));
        let apart = [6, 7, 20].map(|other| [1, 2, 3, 4, 5].map(|lost| [lost, other])).concat();
        cluster.walls = [&apart[..], &[[1, 4], [2, 4], [3, 4], [1, 5], [2, 5], [3, 5]]].concat();
        cluster.recover_as_soon_as_possible(&[7]);
        for host in &mut cluster.hosts[5..] {
            (1..=5).for_each(|lost| _ = host.node.forget(cluster.now, address(lost)));
            host.node.set_ends_council(true);
            host.node.leave(cluster.now);
        }
        let last =
            |it: &Cluster| (5..7).find(|at| it.hosts[*at].node.last_of_council(it.now).is_some());
        cluster.run_until("one node is the last", |it| last(it).is_some());
        let at = last(&cluster).unwrap();
        assert!(cluster.hosts[at].node.end_council(cluster.now));
        cluster.run_until("the end", |it| it.hosts[at].node.ended_council(it.now).is_some());
        let ended = cluster.hosts[at].node.ended_council(cluster.now).unwrap();
        cluster.hosts.truncate(5);
        let new = cluster.start(20, None);
        cluster.hosts[new].node.note_ended_council(cluster.now, ended, 0);
        cluster.hosts[new].node.found_by_claim(cluster.now, constants).unwrap();
        cluster.run_until("the next council has a leader", |it| it.leader() == Some(new));
        cluster.walls = apart;
        for ms in (0..40_000).step_by(50) {
            cluster.run(50);
            let has_read = |at| cluster.now.since(at) >= Duration::from_secs(4);
            for host in cluster
                .hosts
                .iter_mut()
                .filter(|it| it.node.end_check_since().is_some_and(has_read))
            {
                host.node.note_ended_council(cluster.now, ended, 0);
            }
            assert_eq!(cluster.leader(), Some(new), "run {run}, after {ms} ms");
        }
    }
}

#[test]
fn short_outage_does_not_cost_a_long_promise() {
    let constants = Constants { promise_ms: 45_000, ..Constants::of_lease(1_000) };
    let mut cluster = Cluster::founded_with(constants, 2);
    cluster.run(60_000);
    for host in &mut cluster.hosts {
        host.node.set_checks_end(true);
        host.cut = true;
    }
    cluster.run(3_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run_with_claim(3_000);
    assert!(cluster.leader().is_some());
}
