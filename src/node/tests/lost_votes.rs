//! Voters that have lost their records or their votes, and new nodes at their addresses.

use super::*;
use crate::council::Configuration;

/// All voters restart without their records, so there is no leader until another member recovers the council.
#[test]
fn voter_without_its_record_is_a_new_node() {
    let mut cluster = Cluster::founded(4);
    cluster.run(10_000);
    let voters = cluster.voters(0);
    cluster.hosts.retain(|host| !voters.contains(&host.number()));
    for host in &voters {
        cluster.start(*host, None);
    }
    cluster.run(20_000);
    let now = cluster.now;
    assert_eq!(cluster.hosts[0].node.leader(now, None).leader, None);
    cluster.hosts[0].node.recover(now).unwrap();
    cluster.run_until("it leads", |cluster| cluster.leader() == Some(0));
}

/// The only voter is lost, but another member still announces its council. New nodes can recover this council. But they
/// must not found another council, which could have lower fencing tokens.
#[test]
fn new_node_recovers_the_council_of_a_lost_voter_and_founds_none() {
    let mut cluster = Cluster::founded(1);
    let now = cluster.now;
    cluster.hosts[1].node.set_tags(now, "voter=never").unwrap();
    cluster.run(10_000);
    cluster.remove(0);
    cluster.start(1, None);
    cluster.run(30_000);
    assert_eq!(cluster.hosts[1].node.check_recovery(cluster.now), Ok(()));
    // The other member is lost, too. A second new node learns of the council from the first one.
    cluster.remove(0);
    let other = cluster.start(2, None);
    cluster.run(10_000);
    let now = cluster.now;
    let founded = cluster.hosts[other].node.found(now, Constants::DEFAULT);
    assert_eq!(founded, Err(FoundError::Known));
    cluster.hosts[other].node.recover(now).unwrap();
    cluster.run_until("it leads", |cluster| cluster.leader() == Some(other));
}

/// A voter restarts with the new id 77, so it counts as a new node without a vote.
#[test]
fn new_node_at_the_address_of_a_voter_names_the_leader() {
    let mut cluster = Cluster::founded(2);
    cluster.run(20_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
    let record = cluster.remove(2).disk.unwrap().without_vote(77).unwrap();
    cluster.run(1_000);
    let new = cluster.start(3, Some(&record));
    cluster.run(2_000);
    let Leadership { leader, .. } = cluster.hosts[new].node.leader(cluster.now, None);
    assert_eq!(leader, Some(address(1)));
}

/// The member remembers the cluster id of its council, but not the replicated state. This happens after a forced
/// recovery: members know only the new cluster id until the new leader sends them the replicated state.
#[test]
fn member_that_waits_for_a_lost_council_recovers_it_and_founds_none() {
    let mut cluster = Cluster::founded(0);
    cluster.run(100);
    let mut record = cluster.remove(0).disk.unwrap();
    record.state = State { constants: Constants::DEFAULT, ..State::EMPTY };
    let at = cluster.start(1, Some(&record));
    cluster.run(5_000);
    let now = cluster.now;
    let node = &mut cluster.hosts[at].node;
    assert_eq!(node.found(now, Constants::DEFAULT), Err(FoundError::Known));
    node.recover(now).unwrap();
    cluster.run_until("it leads", |cluster| cluster.leader() == Some(at));
    // Only the lower half of the cluster id changes with a forced recovery.
    let cluster_id = cluster.hosts[at].node.announcement().cluster;
    assert_eq!((cluster_id >> 32, cluster_id == record.cluster), (record.cluster >> 32, false));
}

/// All voters are lost. Only a member without a vote remains, and it restarts.
#[test]
fn last_member_recovers_its_council_although_no_seed_answers() {
    let mut cluster = Cluster::founded(3);
    let now = cluster.now;
    cluster.hosts[3].node.set_tags(now, "voter=never").unwrap();
    cluster.run(10_000);
    let disk = cluster.remove(3).disk;
    cluster.hosts.clear();
    let last = cluster.start(4, disk.as_ref());
    let now = cluster.now;
    cluster.hosts[last].node.join(now, address(1)).unwrap();
    assert!(cluster.hosts[last].node.recover(now).is_err(), "voters may still be there");
    cluster.run(60_000);
    let now = cluster.now;
    cluster.hosts[last].node.recover(now).unwrap();
    cluster.run_until("it leads", |cluster| cluster.leader() == Some(last));
}

/// All voters restart with their records, but at other addresses. So they get new ids, and have no votes.
#[test]
fn voters_without_their_votes_recover_their_council_and_found_none() {
    for others in [0, 2] {
        let mut cluster = Cluster::founded(others);
        cluster.run(10_000);
        let last = cluster.hosts[0].node.leader(cluster.now, None).term;
        let old_hosts = core::mem::take(&mut cluster.hosts);
        for (host, old) in (11..).zip(old_hosts) {
            let record = old.disk.unwrap().without_vote(host.into()).unwrap();
            let at = cluster.start(host, Some(&record));
            let founded = cluster.hosts[at].node.found(cluster.now, Constants::DEFAULT);
            assert_eq!(founded, Err(FoundError::Known));
        }
        cluster.run(20_000);
        assert!(
            cluster.hosts[0].node.status().joined,
            "the node waits for an answer from its former address"
        );
        assert_eq!(cluster.leader(), None);
        let now = cluster.now;
        cluster.hosts[0].node.recover(now).unwrap();
        let ms = cluster.run_until("it leads", |cluster| cluster.leader() == Some(0));
        assert!(ms >= 3_000, "earlier leases have not ended: {ms} ms");
        let next = cluster.hosts[0].node.leader(cluster.now, None).term;
        assert_eq!(next.generation(), last.generation() + 1);
        cluster.run(40_000);
        assert_eq!(cluster.voters(0).len(), 1 + usize::from(others));
    }
}

/// All voters restart at other addresses. So they get new ids, and have no votes. One of them has missed the change to
/// longer leases. The recovery runs on a node that knows of this change.
#[test]
fn recovery_on_the_node_with_the_newest_version_waits_for_all_leases() {
    let mut cluster = Cluster::founded(2);
    cluster.run(20_000);
    assert_eq!((cluster.leader(), cluster.voters(0).len()), (Some(0), 3));
    cluster.hosts[2].cut = true;
    let longer = Constants { promise_ms: 60_000, ..Constants::DEFAULT };
    for to in [longer, Constants { lease_ms: 60_000, heartbeat_ms: 2_000, ..longer }] {
        let reply = cluster.ask(0, LeaderRequest::Change(to));
        assert!(matches!(reply, Reply::Answered(a, _) if a.outcome == Outcome::Done), "{reply:?}");
        cluster.run(5_000);
    }
    assert!(cluster.hosts[0].node.grant_client_lease(cluster.now, None, 50_000).is_some());
    let client_lease_end = cluster.now + Duration::from_millis(50_000);
    let old_hosts = core::mem::take(&mut cluster.hosts);
    for (host, old) in (11..).zip(old_hosts) {
        cluster.start(host, old.disk.unwrap().without_vote(host.into()).as_ref());
    }
    cluster.run(10_000);
    let version = |at: &usize| cluster.hosts[*at].node.council().record().state.id;
    let newest = (0..3).max_by_key(version).unwrap();
    assert!(version(&newest) > version(&2));
    let now = cluster.now;
    cluster.hosts[newest].node.recover(now).unwrap();
    while cluster.leader().is_none() {
        cluster.run(100);
    }
    assert!(cluster.now >= client_lease_end);
}

#[test]
fn founder_that_loses_its_vote_before_its_council_exists_keeps_no_record() {
    let mut cluster = Cluster::new();
    cluster.start(1, None);
    cluster.run(1);
    let mut record = cluster.remove(0).disk.unwrap();
    assert_eq!(record.clone().without_vote(2), None);
    // A founder has a record like this before it has committed the first replicated state of its council.
    record.cluster = 7 << 32;
    record.term = record.term.next();
    let me = Voter { id: record.node, address: address(1) };
    record.state.configuration = Configuration::of([me].into_iter().collect());
    assert_eq!(record.without_vote(2), None);
}

/// The node has the state of the council, but sends nothing to the voters. So it must not expect answers.
#[test]
fn node_without_its_vote_does_not_say_that_alive_voters_are_silent() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    let record = cluster.remove(2).disk.unwrap().without_vote(9_009);
    let at = cluster.start(9, record.as_ref());
    cluster.run(5_000);
    let voters = cluster.hosts[at].node.voters(cluster.now);
    let answering = voters.iter().filter(|voter| voter.answers).map(|voter| voter.address);
    assert!(answering.eq([address(1), address(2)]), "{voters:?}");
}

/// After a power cut, one of three voters has its replicated state, but a new id. With writes of 8 s, the voters need
/// longer for an election than that node waits.
#[test]
fn former_voter_does_not_keep_voters_with_slow_disks_from_leading() {
    for (writes_ms, most_ms) in
        [([2_000, 100], 10_000), ([100, 2_000], 10_000), ([8_000, 100], 59_000)]
    {
        for run in 0..4 {
            let mut cluster = Cluster::founded_after(10 * run, Constants::of_lease(1_000), 2);
            cluster.run(6_000);
            let mut disks: List<_> = cluster.hosts.drain(..).map(|it| it.disk.unwrap()).collect();
            (disks[0].node, disks[0].voted_for) = (u64::MAX - run, 0);
            for (host, (disk, ms)) in (1..).zip(disks.iter().zip([0, writes_ms[0], writes_ms[1]])) {
                let at = cluster.start(host, Some(disk));
                cluster.hosts[at].write_time = Duration::from_millis(ms);
            }
            let ms = cluster.run_until("a voter leads", |it| it.leader().is_some_and(|at| at != 0));
            assert!(ms <= most_ms, "{writes_ms:?}, run {run}: {ms} ms");
        }
    }
}

#[test]
fn former_voters_that_have_votes_again_elect_a_leader_at_once() {
    let mut cluster = Cluster::founded_with(Constants::of_lease(1_000), 2);
    cluster.run(6_000);
    for host in [2, 3] {
        let at = cluster.position(host);
        let mut disk = cluster.remove(at).disk.unwrap();
        (disk.node, disk.voted_for) = (u64::MAX - u64::from(host), 0);
        let at = cluster.start(host, Some(&disk));
        cluster.run_until("it has a vote again", |it| it.hosts[at].node.council().has_vote());
        cluster.run(1_000);
    }
    cluster.remove(0);
    let ms = cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    assert!(ms < 3_000, "{ms} ms");
}
