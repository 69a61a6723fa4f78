//! Voters whose disks fail while there is nothing new to store.

use super::*;

/// The only voter stores its record again every ten minutes, even if the record has not changed. Otherwise, nobody
/// would notice a failed disk before the voter restarts. The restarted voter could not store its vote, so no node could
/// lead.
#[test]
fn failed_disk_of_the_only_voter_is_reported_and_this_voter_still_leads() {
    let mut cluster = Cluster::founded(1);
    cluster.run(60_000);
    assert_eq!((cluster.leader(), cluster.voters(0)), (Some(0), [1].to_vec()));
    cluster.hosts[0].disk_hangs = true;
    cluster.run(620_000);
    assert!(cluster.has_event(|event| matches!(event, Event::NotPersisted)));
    assert_eq!(cluster.leader(), Some(0));
    assert_eq!(cluster.hosts[1].node.leader(cluster.now, None).leader, Some(address(1)));
    cluster.hosts[0].disk_hangs = false;
    cluster.run(1_000);
    assert!(cluster.hosts[0].node.poll_persist().is_none());
}

/// Without a new version, the record is stored only every ten minutes. More frequent writes would wear out the flash
/// memory of a small device.
#[test]
fn record_of_the_only_voter_is_stored_every_ten_minutes_even_without_a_new_version() {
    let mut cluster = Cluster::founded(0);
    cluster.run(10_000);
    let version = |cluster: &Cluster| cluster.hosts[0].disk.as_ref().unwrap().state.id;
    let first = version(&cluster);
    for _ in 0..3 {
        // If the disk worked, `Cluster::run` would store the record that is due, and this loop would never see it.
        cluster.hosts[0].disk_hangs = true;
        let mut seconds = 0;
        while cluster.hosts[0].node.poll_persist().is_none() {
            assert!(seconds <= 601, "no write after {seconds} s");
            cluster.run(1_000);
            seconds += 1;
        }
        assert!(seconds > 580, "a write after {seconds} s");
        cluster.hosts[0].disk_hangs = false;
        cluster.run(1);
    }
    assert_eq!(version(&cluster), first);
}

/// The node cannot store the term of its successor, so it acknowledges no heartbeat.
#[test]
fn leader_with_a_failed_disk_tells_its_successor_that_it_leaves() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.hosts[0].disk_hangs = true;
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run(20_000);
    assert_eq!(cluster.voters(cluster.leader().unwrap()).len(), 1);
    assert!(!cluster.hosts[0].node.council().has_vote());
}

#[test]
fn council_with_a_failed_disk_and_no_spare_member_is_not_fault_tolerant() {
    let mut cluster = Cluster::founded(2);
    cluster.run(10_000);
    cluster.hosts[2].node.protocols.council.store_again();
    for (hangs, ms, is_tolerant) in
        [(true, 9_000, true), (true, 25_000, false), (false, 3_000, true)]
    {
        cluster.hosts[2].disk_hangs = hangs;
        cluster.run(ms);
        let answers = [0, 2].map(|at| cluster.hosts[at].node.is_fault_tolerant(cluster.now));
        assert_eq!(answers, [is_tolerant; 2], "after {ms} ms");
    }
}

/// Voter 3 gives up its vote, and no member can take it. So only one of the others keeps its own.
#[test]
fn leader_with_a_failed_disk_does_not_make_the_council_depend_on_itself() {
    let causes: [fn(&mut Node<16>, Instant); 2] =
        [|node, now| node.leave(now), |node, now| node.set_tags(now, "voter=never").unwrap()];
    for give_up_vote in causes {
        for crashes_after_ms in [Some(3_000), None] {
            let mut cluster = Cluster::founded(2);
            cluster.run(5_000);
            cluster.hosts[0].disk_hangs = true;
            give_up_vote(&mut cluster.hosts[2].node, cluster.now);
            if let Some(ms) = crashes_after_ms {
                cluster.run(ms);
                cluster.hosts[0].cut = true;
            }
            cluster.run(45_000);
            assert_eq!((cluster.leader(), cluster.voters(1)), (Some(1), [2].into()));
        }
    }
}

#[test]
fn mutant_that_trusts_an_old_write_of_the_last_voter_is_found() {
    assert_needed(
        Rule::CheckDiskOfLastVoter,
        leader_with_a_failed_disk_does_not_make_the_council_depend_on_itself,
    );
}
