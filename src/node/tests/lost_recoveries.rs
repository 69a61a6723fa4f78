//! A council is recovered by force, and then loses its leader for good. Its members still tell of it, so later leaders
//! must have greater fencing tokens.

use super::*;

/// Recovers the council on this host, and lets the host fail for good after 10 s. Returns the term of its leadership.
fn recover_and_lose(cluster: &mut Cluster, host: u8) -> Term {
    let (at, now) = (cluster.position(host), cluster.now);
    cluster.hosts[at].node.recover(now).unwrap();
    cluster.run(10_000);
    assert_eq!(cluster.leader(), Some(at));
    let term = cluster.remove(at).node.council().record().term;
    cluster.run(30_000);
    term
}

/// Voters 1, 2 and 3 are cut off. Member 5 remains of the council that was recovered meanwhile. Also returns the last
/// term of that council.
fn with_member_of_lost_recovery() -> (Cluster, Term) {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start(4, None);
    cluster.start(5, None);
    cluster.run(10_000);
    cluster.lose_voters();
    let last = recover_and_lose(&mut cluster, 4);
    (cluster, last)
}

/// The voters were cut off, and have not restarted. So they had a leader before, but its token was not too low.
#[test]
fn tokens_do_not_fall_when_voters_that_were_cut_off_meet_a_member_of_the_recovered_council() {
    let (mut cluster, last) = with_member_of_lost_recovery();
    cluster.hosts[0].cut = false;
    cluster.run(60_000);
    cluster.hosts[1].cut = false;
    cluster.hosts[2].cut = false;
    assert!(first_token(&mut cluster) > last.token());
}

/// Only host 1 meets that member, which does not return after a power cut.
#[test]
fn voter_remembers_the_recovered_council_after_a_restart() {
    let (mut cluster, last) = with_member_of_lost_recovery();
    cluster.hosts[0].cut = false;
    cluster.run_until("news of the recovery", |it| has_heard_of_successor(&it.hosts[0]));
    cluster.hosts.truncate(2);
    [1, 2].into_iter().for_each(|host| cluster.restart_host(host));
    cluster.run_without_leader(60_000);
    assert!(recover_and_lose(&mut cluster, 1) > last);
}

/// Host 6 has no vote, and has missed the recovery. It meets the member of the recovered council, and later a voter.
#[test]
fn member_tells_a_returning_voter_of_the_recovered_council() {
    let mut cluster = Cluster::with_voters_in_2027();
    (4..=6).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    let member = cluster.remove(5);
    cluster.lose_voters();
    let last = recover_and_lose(&mut cluster, 4);
    let voter = cluster.hosts.drain(..3).next().unwrap();
    cluster.start_with_disk_of(&member, 6);
    cluster.run(20_000);
    cluster.remove(0);
    cluster.restart_host(6);
    cluster.start_with_disk_of(&voter, 1);
    cluster.run(20_000);
    assert!(cluster.hosts[1].node.council().record().term >= last);
}

/// What host 9 announces if it remembers a recovery of this council.
fn lost_successor(cluster: &Cluster) -> Announcement {
    let mut lost = cluster.hosts[0].node.announcement().clone();
    (lost.cluster, lost.leader_id) = (lost.cluster + 1, crate::council::NOBODY);
    lost.id.term = Term::from_token(lost.id.term.token() + (1 << 40)).unwrap();
    lost.addresses = [address(9)].into_iter().collect();
    lost
}

/// The last heartbeats of the lost leader wait in the socket of the paused voter.
#[test]
fn voter_that_was_paused_stores_the_news_despite_old_heartbeats() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.run(20_000);
    let lost = lost_successor(&cluster);
    let mut voter = cluster.remove(2).node;
    cluster.distant = [(3, Duration::from_secs(60))].into();
    cluster.run(1_000);
    let now = cluster.now + Duration::from_secs(60);
    for (_, from, _, bytes) in &cluster.travelling {
        voter.handle_datagram(now, *from, bytes).unwrap();
    }
    assert!(voter.council().last_leader().is_some_and(|(.., at)| at == now));
    voter.handle_timeout(now);
    voter.handle_announcement(now, address(9), lost, None);
    assert!(voter.past().successor.is_some());
}

/// An operator has recovered a member that was only cut off. The power fails before the leader has overtaken that.
#[test]
fn council_that_has_gone_on_leading_survives_a_power_cut_after_the_news() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start(4, None);
    cluster.run(20_000);
    let lost = lost_successor(&cluster);
    for host in &mut cluster.hosts {
        host.node.handle_announcement(cluster.now, address(9), lost.clone(), None);
        assert!(has_heard_of_successor(host));
        // The member without a vote cannot know yet whether its leader is still there.
        assert_eq!(host.node.past().successor.is_none(), host.node.council().has_vote());
    }
    cluster.run(1_500);
    (1..=4).for_each(|host| cluster.restart_host(host));
    cluster.run_until("a leader", |it| it.leader().is_some());
}

#[test]
fn mutant_that_forgets_the_recovered_council_is_found() {
    assert_needed(Rule::RememberSuccessor, voter_remembers_the_recovered_council_after_a_restart);
}

/// Host 2 runs the first release, and does not reach the member of the recovered council. Host 1 does, and has missed a
/// version, so only host 2 can win.
#[test]
fn voter_elects_an_old_candidate_only_in_a_generation_after_the_recovered_council() {
    let mut cluster = Cluster { first_release: [2].into(), ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    (2..=5).for_each(|host| _ = cluster.start(host, None));
    cluster.hosts[3..]
        .iter_mut()
        .for_each(|it| it.node.set_tags(cluster.now, "voter=never").unwrap());
    cluster.run(20_000);
    cluster.hosts[0].cut = true;
    cluster.run(5_000);
    cluster.lose_voters();
    cluster.hosts[3].node.set_tags(cluster.now, "").unwrap();
    let last = recover_and_lose(&mut cluster, 4);
    cluster.walls = [[2, 5]].into();
    cluster.hosts[0].cut = false;
    cluster.run_until("news of the recovery", |it| has_heard_of_successor(&it.hosts[0]));
    // The first release would not hear of the recovery from host 1 before its election, and leads when it is elected.
    cluster.hosts[1].cut = false;
    cluster.run_until("an election", |it| it.hosts[1].node.council().role() == Role::Leader);
    assert!(cluster.hosts[1].node.council().record().term > last);
}

#[test]
fn rule_for_the_old_candidate_is_needed() {
    assert_needed(
        Rule::OvertakeBeforeOldLeader,
        voter_elects_an_old_candidate_only_in_a_generation_after_the_recovered_council,
    );
}

/// The only voter is elected at once when it continues, and hears of the recovery only after that.
#[test]
fn paused_only_voter_stops_leading_when_it_hears_of_the_recovered_council() {
    let mut cluster = Cluster::founded(2);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(10_000);
    let paused = cluster.remove(0);
    cluster.run(30_000);
    let last = recover_and_lose(&mut cluster, 2);
    cluster.hosts.push(paused);
    cluster.run_until("it has heard of the recovery", |cluster| {
        has_heard_of_successor(&cluster.hosts[1])
    });
    assert!(first_token(&mut cluster) > last.token());
}

#[test]
fn recovery_on_a_voter_that_missed_two_recoveries_replaces_both() {
    let mut cluster = Cluster::with_voters_in_2027();
    for host in [4, 5, 6] {
        let at = cluster.start(host, None);
        cluster.hosts[at].node.set_tags(cluster.now, "voter=never").unwrap();
    }
    cluster.run(10_000);
    cluster.hosts.drain(..2);
    cluster.hosts[0].cut = true;
    cluster.run(30_000);
    recover_and_lose(&mut cluster, 4);
    let last = recover_and_lose(&mut cluster, 5);
    cluster.hosts[0].cut = false;
    cluster.run(15_000);
    assert!(recover_and_lose(&mut cluster, 3) > last);
}

/// One voter returns, and hears of the lost recovered council. The other two restart soon after that. They wait only
/// briefly for a leader of their own council, so the first one must not delay its election.
#[test]
fn voters_keep_their_council_if_some_restart_beside_a_member_of_the_lost_recovered_one() {
    let (mut cluster, last) = with_member_of_lost_recovery();
    cluster.hosts[0].cut = false;
    cluster.run_until("the voter has heard of the recovery", |cluster| {
        has_heard_of_successor(&cluster.hosts[0])
    });
    cluster.run(5_000);
    for host in [2, 3] {
        let disk = cluster.remove(1).disk;
        cluster.start(host, disk.as_ref());
    }
    assert!(first_token(&mut cluster) > last.token());
}

/// Only voter 1 reaches the member, which has restarted, and knows no leader of the recovered council.
#[test]
fn voter_tells_its_leader_of_a_recovered_council_that_a_member_remembers() {
    let (mut cluster, last) = with_member_of_lost_recovery();
    let disk = cluster.remove(3).disk;
    cluster.start(5, disk.as_ref());
    cluster.walls = [[5, 2], [5, 3]].to_vec();
    cluster.hosts[0].cut = false;
    cluster.run(60_000);
    assert!(has_heard_of_successor(&cluster.hosts[0]));
    cluster.hosts[1].cut = false;
    cluster.hosts[2].cut = false;
    cluster.run(60_000);
    assert!(cluster.token(cluster.leader().unwrap()) > last.token());
}

/// With a long lease, the new leader still waits for earlier leases when it hears of the recovery.
#[test]
fn leader_that_has_not_claimed_yet_overtakes_a_recovered_council_first() {
    let mut cluster = shutdown::with_lease(20_000, 2);
    cluster.start(4, None);
    cluster.start(5, None);
    cluster.run(30_000);
    cluster.lose_voters();
    cluster.run(60_000);
    cluster.hosts[3].node.recover(cluster.now).unwrap();
    cluster.run(60_000);
    let last = cluster.token(3);
    cluster.remove(3);
    cluster.run(30_000);
    cluster.hosts[3].cut = true;
    cluster.hosts[0].cut = false;
    cluster.remove(2);
    let disk = cluster.remove(1).disk;
    cluster.start(2, disk.as_ref());
    let is_elected = |host: &Host| host.node.council().role() == Role::Leader;
    cluster.run_until("a voter is elected", |cluster| cluster.hosts.iter().any(is_elected));
    cluster.run(10_100);
    cluster.hosts[1].cut = false;
    cluster.hosts[1].node.join(cluster.now, address(1)).unwrap();
    for _ in 0..1_200 {
        cluster.run(100);
        assert!(cluster.leader().is_none_or(|at| cluster.token(at) > last));
    }
    assert!(cluster.leader().is_some());
}

/// Runs the cluster until a node leads, and returns its fencing token.
fn first_token(cluster: &mut Cluster) -> u64 {
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.token(cluster.leader().unwrap())
}

fn has_heard_of_successor(host: &Host) -> bool {
    host.node.announcements.told_of_successor(host.node.council()).is_some()
}

/// Returns a cluster without nodes, the disk of member 5 of a council that was recovered and lost, and the last term
/// there. That term is a generation ahead of the clock.
fn after_lost_recovery() -> (Cluster, Option<Record>, Term) {
    let mut lost = Cluster::founded_by_claimant();
    for host in 2..=5 {
        lost.start(host, None);
        lost.run(10_000);
    }
    lost.lose_voters();
    let last = recover_and_lose(&mut lost, 4);
    (Cluster { now: lost.now, nodes_started: 50, ..Cluster::new() }, lost.remove(3).disk, last)
}

/// Somebody has removed the founding claim. The next holder hears of the lost council before it founds, or while it
/// writes its first record.
#[test]
fn holder_of_a_new_claim_exceeds_the_tokens_that_a_member_remembers() {
    for founds_after_ms in [15_000, 0] {
        let (mut cluster, disk, last) = after_lost_recovery();
        cluster.id = Some(u64::MAX);
        cluster.start(5, disk.as_ref());
        let founder = cluster.start_with_claim(11);
        if founds_after_ms > 0 {
            cluster.run(founds_after_ms);
        }
        cluster.hosts[founder].disk_hangs = true;
        cluster.found_at_once(founder);
        cluster.run(500);
        cluster.hosts[founder].disk_hangs = false;
        cluster.run_until("it leads", |cluster| cluster.leader() == Some(founder));
        assert!(cluster.token(founder) > last.token(), "{founds_after_ms}");
    }
}

/// The founder has stored its first version, and restarts before it has met the member.
#[test]
fn restarted_founder_exceeds_the_tokens_that_a_member_remembers() {
    let (mut cluster, disk, last) = after_lost_recovery();
    cluster.id = Some(u64::MAX);
    cluster.start(11, None);
    cluster.found_at_once(0);
    cluster.run(1);
    let own = cluster.remove(0).disk;
    cluster.start(5, disk.as_ref());
    let founder = cluster.start(11, own.as_ref());
    cluster.run_until("it leads", |cluster| cluster.leader() == Some(founder));
    assert!(cluster.token(founder) > last.token());
}

/// Only founder 11 has met the member, and another founder is elected, because it has a lesser id.
#[test]
fn listed_founders_exceed_the_tokens_that_one_of_them_has_heard_of() {
    let (mut cluster, disk, last) = after_lost_recovery();
    cluster.id = Some(1 << 40);
    cluster.start_with_claim(11);
    cluster.id = None;
    cluster.start(5, disk.as_ref());
    cluster.run(5_000);
    cluster.remove(1);
    cluster.run(60_000);
    cluster.start(12, None);
    cluster.start(13, None);
    for host in &mut cluster.hosts {
        host.node.found_with(cluster.now, &[11, 12, 13].map(address), Constants::DEFAULT).unwrap();
    }
    assert!(first_token(&mut cluster) > last.token());
}

/// The clock of the recovered leader is an hour ahead, and its council has had several versions.
#[test]
fn tokens_of_locks_rise_when_the_old_council_overtakes_a_lost_recovered_one() {
    let mut cluster = Cluster::with_voters_in_2027();
    for host in [4, 5, 6] {
        cluster.start(host, None);
    }
    cluster.start_without_vote(7);
    cluster.run(10_000);
    cluster.lose_voters();
    cluster.hosts[3]
        .node
        .handle_unix_time(cluster.now, cluster.now.as_micros() / 1_000 + 3_600_000);
    cluster.hosts[3].node.recover(cluster.now).unwrap();
    for tags in ["", "voter=never", "", "voter=never"] {
        cluster.hosts[5].node.set_tags(cluster.now, tags).unwrap();
        cluster.run(40_000);
    }
    let block = cluster.lock_block();
    cluster.hosts.drain(3..6);
    cluster.run(30_000);
    cluster.hosts[0].cut = false;
    cluster.run(60_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert!(cluster.lock_block() > block, "{} after {block}", cluster.lock_block());
}
