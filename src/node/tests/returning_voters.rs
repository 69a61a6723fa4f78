//! Voters return without a restart, while another council has replaced theirs, or theirs has replaced another one.

use super::*;
use crate::council::EndedCouncil;

fn walls_between(some: &[u8], others: &[u8]) -> List<[u8; 2]> {
    some.iter().flat_map(|one| others.iter().map(|other| [*one, *other])).collect()
}

impl Cluster {
    /// Hosts 3 to 5 are the voters of a recovered council. Also returns the lost voters, which are suspended.
    fn recovered_with_three_voters(run: u64, lease_ms: u32) -> (Self, List<Host>) {
        let constants = Constants { voters: 3, ..Constants::of_lease(lease_ms) };
        let mut cluster = Self::founded_after(10 * run, constants, 2);
        cluster.run(30_000);
        (4..=5).for_each(|host| _ = cluster.start(host, None));
        cluster.run(10_000);
        let lost = cluster.hosts.drain(..2).collect();
        cluster.run(40_000);
        cluster.recover_as_soon_as_possible(&[3]);
        cluster.run(100_000 + 437 * run);
        assert_eq!(cluster.voters(0), [3, 4, 5]);
        (cluster, lost)
    }

    /// Answers for drivers that need this time to read the founding claim.
    fn read_claim(&mut self, ms: u64, ended: Option<EndedCouncil>) {
        let now = self.now;
        let has_read = |since| now.since(since) >= Duration::from_millis(ms);
        for host in
            self.hosts.iter_mut().filter(|it| it.node.end_check_since().is_some_and(has_read))
        {
            if let Some(ended) = ended {
                host.node.note_ended_council(now, ended, 0);
            }
            host.node.pass_end_check(now);
        }
    }
}

#[test]
fn recovered_council_exceeds_the_lock_tokens_of_an_old_leader_without_an_election() {
    let (mut cluster, lost) = Cluster::recovered_with_three_voters(0, 2_000);
    let token = cluster.token(0);
    cluster.walls = walls_between(&[1, 2], &[3, 4, 5]);
    // After a restart, the old voters take their term from the clock.
    for (host, old) in (1..).zip(&lost) {
        let at = cluster.start(host, old.disk.as_ref());
        cluster.hosts[at].node.handle_unix_time(cluster.now, IN_2027.as_micros() / 1_000);
    }
    cluster.hosts[4].node.join(cluster.now, address(1)).unwrap();
    cluster.run(40_000);
    let block =
        |it: &Cluster, at: usize| it.hosts[at].node.council().record().state.id.lock_block();
    let old = block(&cluster, 3);
    assert!(old > block(&cluster, 0));
    cluster.walls.clear();
    cluster.run(30_000);
    assert!(block(&cluster, 0) > old);
    assert_eq!(cluster.token(0), token);
}

/// The old voters have a leader behind a wall. The leader of the recovered council is killed, and the wall falls.
#[test]
fn old_leader_has_time_to_hear_of_a_node_that_has_read_the_claim() {
    for run in 0..4 {
        let (mut cluster, lost) = Cluster::recovered_with_three_voters(run, 20_000);
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.walls = walls_between(&[1, 2], &[3, 4, 5]);
        cluster.hosts.extend(lost);
        cluster.run(30_000);
        cluster.remove(0);
        cluster.distant = [4, 5].map(|host| (host, Duration::from_millis(20))).to_vec();
        cluster.run(1_000);
        cluster.walls.clear();
        // The election, the check and the wait for the clients of the old leader take up to 20 s, 10 s and 31 s.
        for _ in 0..6_100 {
            cluster.run(10);
            // This fails if two hosts lead.
            let _ = cluster.leader();
        }
        assert!(cluster.leader().is_some(), "run {run}");
    }
}

/// A voter is elected, reads the claim, and is suspended before its first commit. Meanwhile, its council is recovered
/// and ends.
#[test]
fn voter_that_was_away_since_its_election_reads_the_claim_again() {
    let constants = Constants { voters: 3, heartbeat_ms: 500, ..Constants::of_lease(10_000) };
    let id = Some(crate::node_id(0x1234_5678_9abc_def0, false));
    let mut cluster = Cluster { id, ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
    cluster.id = None;
    (2..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.run(30_000);
    cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
    cluster.start(4, None);
    cluster.run(5_000);
    cluster.remove(0);
    cluster.distant = [(2, Duration::from_millis(1))].to_vec();
    while !cluster.hosts.iter().any(|host| host.node.council().role() == Role::Leader) {
        cluster.run(1);
    }
    cluster.read_claim(0, None);
    cluster.travelling.clear();
    let away: List<_> = cluster.hosts.drain(..2).collect();
    cluster
        .run_until("a recovery is possible", |it| it.hosts[0].node.check_recovery(it.now).is_ok());
    let (node, now) = (&mut cluster.hosts[0].node, cluster.now);
    node.recover_with(now, constants).unwrap();
    (1..=3).for_each(|lost| _ = node.forget(now, address(lost)));
    node.set_ends_council(true);
    node.leave(now);
    cluster
        .run_until("the node is the last", |it| it.hosts[0].node.last_of_council(it.now).is_some());
    assert!(cluster.hosts[0].node.end_council(cluster.now));
    cluster.run_until("the end", |it| it.hosts[0].node.ended_council(it.now).is_some());
    let ended = cluster.remove(0).node.ended_council(cluster.now).unwrap();
    cluster.start(20, None);
    cluster.hosts[0].node.note_ended_council(cluster.now, ended, 0);
    cluster.hosts[0].node.found_by_claim(cluster.now, constants).unwrap();
    cluster.run_until("the next council has a leader", |it| it.leader().is_some());
    cluster.walls = walls_between(&[2, 3], &[20]);
    cluster.hosts.extend(away);
    for _ in 0..3_000 {
        cluster.run(10);
        cluster.read_claim(0, Some(ended));
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// The voters have waited for news 8 s earlier. A version with a long promise waits in the socket of the follower.
#[test]
fn old_heartbeat_with_a_raised_promise_is_no_sign_of_a_leader() {
    for run in 0..6 {
        let constants = Constants { voters: 3, ..Constants::of_lease(200) };
        let mut cluster = Cluster::founded_after(10 * run, constants, 2);
        cluster.run(10_000);
        for (cut, ms) in [(true, 3_000), (false, 8_000)] {
            cluster.hosts.iter_mut().for_each(|host| host.cut = cut);
            cluster.run(ms);
        }
        let at = cluster.leader().unwrap();
        cluster.hosts.swap(0, at);
        let [leader, follower, third] = [0, 1, 2].map(|at| cluster.hosts[at].number());
        cluster.distant = [(leader, Duration::from_millis(5))].to_vec();
        let raise = LeaderRequest::Change(Constants { promise_ms: 45_000, ..constants });
        cluster.hosts[0].node.ask(cluster.now, raise).unwrap();
        cluster.deliver_datagrams();
        let mut waiting = core::mem::take(&mut cluster.travelling);
        waiting.retain(|datagram| datagram.2 == address(follower));
        let away: List<_> = cluster.hosts.drain(..2).rev().collect();
        cluster.distant.clear();
        cluster.run(10_000);
        cluster.recover_as_soon_as_possible(&[third]);
        cluster.hosts.extend(away);
        cluster.travelling.extend(waiting);
        cluster.assert_only_leader_until_the_news(third, &[[leader, third], [follower, third]]);
    }
}

/// The voters of the recovered council are suspended for this time, while the old voters lead and grant a client lease.
/// `meanwhile` acts right before the voters resume.
fn assert_wait_for_old_clients(lease_ms: u32, absent_ms: u64, meanwhile: fn(&mut Cluster)) {
    let (mut cluster, lost) = Cluster::recovered_with_three_voters(0, lease_ms);
    let away = core::mem::replace(&mut cluster.hosts, lost);
    cluster.run(absent_ms);
    let old = cluster.leader().unwrap();
    let for_ms = lease_ms * 7 / 10;
    cluster.run_until("a client lease", |it| {
        let valid = it.hosts[old].node.leader(it.now, None).valid;
        matches!(valid, Validity::Yes(end) if end.mono > it.now + Duration::from_millis(for_ms.into()))
    });
    cluster.hosts[old].node.grant_client_lease(cluster.now, None, for_ms).unwrap();
    meanwhile(&mut cluster);
    let first = cluster.hosts.len();
    cluster.hosts.extend(away);
    let ms = cluster.run_until("the recovered council leads", |it| it.leader() >= Some(first));
    assert!(ms >= for_ms.into(), "{ms} ms with a lease of {lease_ms} ms, after {absent_ms} ms");
}

/// Some absences are shorter than the longest promise.
#[test]
fn suspended_voters_of_a_recovered_council_wait_for_the_clients_of_the_old_voters() {
    let cases =
        [(1_000, 1_700), (3_000, 4_000), (3_000, 40_000), (10_000, 11_000), (10_000, 40_000)];
    for (lease_ms, absent_ms) in cases {
        assert_wait_for_old_clients(lease_ms, absent_ms, |_| {});
        assert_wait_for_old_clients(lease_ms, absent_ms, |cluster| cluster.hosts.clear());
    }
}

/// The old voters have overtaken the recovered council, and their longest promise is the usual one again. So nothing
/// shows them that they are a successor. They are suspended, and the voters of the recovered council return.
#[test]
fn successor_waits_for_the_clients_of_a_leader_of_which_it_hears() {
    let (mut cluster, mut lost) = Cluster::recovered_with_three_voters(0, 10_000);
    cluster.start(6, None);
    cluster.run(10_000);
    let overtaken: List<_> = cluster.hosts.drain(..3).collect();
    cluster.run(30_000);
    lost.iter_mut().for_each(|host| _ = host.node.join(cluster.now, address(6)));
    cluster.hosts.extend(lost);
    cluster.run(150_000);
    let usual = Constants { voters: 3, ..Constants::of_lease(10_000) };
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].node.ask(cluster.now, LeaderRequest::Change(usual)).unwrap();
    cluster.run(30_000);
    assert_eq!(cluster.hosts[leader].node.council().record().state.constants, usual);
    let away = core::mem::replace(&mut cluster.hosts, overtaken);
    cluster.run(60_000);
    let old = cluster.leader().unwrap();
    cluster.hosts[old].node.grant_client_lease(cluster.now, None, 7_000).unwrap();
    cluster.hosts.extend(away);
    let ms = cluster.run_until("the successor leads", |it| it.leader() > Some(2));
    assert!(ms >= 7_000, "{ms} ms");
}

#[test]
fn waiting_for_a_predecessor_is_needed() {
    assert_needed(
        Rule::AwaitPredecessor,
        successor_waits_for_the_clients_of_a_leader_of_which_it_hears,
    );
}

/// All voters of the recovered council are lost. The old voters meet a member that remembers it. `has_store` = their
/// drivers never get an answer from the store of the claim. The other drivers never find their seeds.
#[test]
fn old_voters_overtake_a_lost_council_within_the_time_of_one_check() {
    let without_store =
        [0, 1_000, 3_000, 5_000, 12_000, 15_000].map(|apart_ms| (apart_ms, false, 0));
    let with_store = [0, 1_000, 2_000].map(|write_ms| (9_000, true, write_ms));
    for (apart_ms, has_store, write_ms) in without_store.into_iter().chain(with_store) {
        let (mut cluster, mut lost) = Cluster::recovered_with_three_voters(0, 1_000);
        cluster.start(6, None);
        cluster.run(10_000);
        let last_term = cluster.hosts[0].node.council().record().term;
        cluster.hosts.drain(..3);
        cluster.run(30_000);
        cluster.hosts[0].node.join(cluster.now, address(1)).unwrap();
        for host in &mut lost {
            host.node.set_checks_end(has_store);
            host.write_time = Duration::from_millis(write_ms);
            host.node.join(cluster.now, address(6)).unwrap();
        }
        cluster.hosts.extend(lost);
        cluster.walls = walls_between(&[1, 2], &[6]);
        let mut ms = 0;
        let leader = loop {
            if ms == apart_ms {
                cluster.walls.clear();
            }
            if !has_store {
                cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
            }
            cluster.run(10);
            ms += 10;
            let case = (apart_ms, write_ms);
            assert!(ms < (apart_ms + 22_000).min(30_000) + 4 * write_ms, "no leader: {case:?}");
            if let Some(leader) = cluster.leader() {
                break &cluster.hosts[leader].node;
            }
        };
        assert!(leader.leader(cluster.now, None).term > last_term, "{apart_ms}, {write_ms}");
    }
}
