//! Nodes return, and their council may have ended while they were away.

use super::last_node::{CLAIMANT, three_voters};
use super::*;
use crate::council::EndedCouncil;

/// Nodes of the ended council return with their disks, and a new node joins them. The node that ended the council
/// founds the next one. The other old nodes read the founding claim only later.
#[test]
fn nodes_of_an_ended_council_join_the_next_one() {
    let mut cluster = three_voters();
    // This record is from before the nodes left, so it still has a vote in the ended council.
    let voter = cluster.hosts[1].disk.clone().unwrap();
    let (last, ended) = cluster.leave_all();
    cluster.end_council(last);
    cluster.deliver_datagrams();
    let founder = cluster.remove(last).disk;
    let left = cluster.remove(0).disk;
    let mut next = Cluster::new();
    (next.now, next.nodes_started) = (cluster.now, 50);
    for (host, record) in (11..).zip([founder.as_ref(), left.as_ref(), Some(&voter), None]) {
        next.start(host, record);
    }
    next.run(3_500);
    assert_eq!(next.leader(), None);
    next.found_after(0, ended);
    next.run(10_000);
    for at in 1..3 {
        let now = next.now;
        next.hosts[at].node.note_ended_council(now, ended, 0);
    }
    next.run(40_000);
    let leader = next.leader().expect("a leader");
    let leader = Some(next.hosts[leader].address);
    for host in &next.hosts {
        assert_eq!(host.node.leader(next.now, None).leader, leader);
    }
    let now = next.now;
    assert!(!next.hosts[0].node.note_ended_council(now, ended, 0), "node 0 is in the next council");
}

/// The voters were away, and their council may have ended meanwhile. The driver of the elected node finds out that it
/// has not, or gets no answer.
#[test]
fn elected_node_waits_for_its_driver_before_it_leads() {
    for gets_answer in [true, false] {
        let mut cluster = three_voters();
        for host in core::mem::take(&mut cluster.hosts) {
            let at = cluster.start(host.number(), host.disk.as_ref());
            cluster.hosts[at].node.set_checks_end(true);
        }
        let elected = |cluster: &Cluster| {
            let waits = |host: &Host| host.node.end_check_since().is_some();
            cluster.hosts.iter().position(waits)
        };
        cluster.run_until("a node is elected", |cluster| elected(cluster).is_some());
        let (at, start) = (elected(&cluster).unwrap(), cluster.now);
        cluster.run(9_000);
        assert_eq!((cluster.leader(), elected(&cluster)), (None, Some(at)));
        if gets_answer {
            let now = cluster.now;
            cluster.hosts[at].node.pass_end_check(now);
        }
        // Only now, other nodes hear of the leader. So it still waits for the longest promise, which is 3 s.
        cluster.run_until("the node leads", |cluster| cluster.leader() == Some(at));
        let waited = cluster.now.since(start).as_millis();
        let expected = if gets_answer { 12_000 } else { 13_000 };
        assert!((expected..=expected + 10).contains(&waited), "{waited} ms");
    }
}

/// Two voters return. The third one is gone for good, so the leader would replace it by the new node at once. But if
/// the council has ended, that node may be about to found the next one.
#[test]
fn elected_node_makes_nobody_a_voter_before_it_leads() {
    let mut cluster = three_voters();
    cluster.remove(2);
    for host in core::mem::take(&mut cluster.hosts) {
        let at = cluster.start(host.number(), host.disk.as_ref());
        cluster.hosts[at].node.set_checks_end(true);
    }
    cluster.start_with_claim(9);
    let elected = |cluster: &Cluster| {
        cluster.hosts[..2].iter().position(|host| host.node.end_check_since().is_some())
    };
    cluster.run_until("a node is elected", |cluster| elected(cluster).is_some());
    cluster.run(9_000);
    assert!(elected(&cluster).is_some());
    assert_eq!(cluster.hosts[2].node.council().record().cluster, 0, "the new node has no council");
    cluster.run_until("a leader", |cluster| cluster.leader().is_some());
    cluster.run(20_000);
    assert!(cluster.voters(0).contains(&9));
}

/// An operator recovers the council on one voter, which is switched off before it is elected. The two other voters
/// return and lead, and later the council ends.
#[test]
fn council_has_ended_for_a_voter_whose_recovery_had_no_effect() {
    let mut cluster = three_voters();
    let others = [cluster.remove(0), cluster.remove(0)];
    cluster.run(20_000);
    let now = cluster.now;
    let node = &mut cluster.hosts[0].node;
    node.recover(now).unwrap();
    let record = node.poll_persist().unwrap().1.clone();
    cluster.hosts.clear();
    for host in others {
        cluster.start(host.number(), host.disk.as_ref());
    }
    cluster.start(8, None);
    cluster.run(30_000);
    let (_, ended) = cluster.leave_all();
    cluster.hosts.clear();
    cluster.start(9, Some(&record));
    assert!(cluster.hosts[0].node.council().has_vote());
    let now = cluster.now;
    assert!(cluster.hosts[0].node.note_ended_council(now, ended, 0));
    assert!(!cluster.hosts[0].node.council().has_vote());
}

/// A node is cut off while its council ends, and so does the next one. It still knows the leader of its council when it
/// reads the founding claim.
#[test]
fn node_that_was_cut_off_while_two_councils_ended_forgets_their_leaders() {
    let mut cluster = Cluster::founded_by_claimant();
    cluster.start(2, None);
    cluster.run(10_000);
    let (founded, now) = (cluster.hosts[1].node.announcement().clone(), cluster.now);
    let later = EndedCouncil {
        cluster: crate::node_id(5 << 32, false),
        term: Term::from_token(founded.id.term.token() + 100).unwrap(),
    };
    cluster.remove(0);
    cluster.run(20_000);
    let node = &mut cluster.hosts[0].node;
    node.set_checks_end(true);
    assert!(node.note_ended_council(cluster.now, later, 0));
    assert!(!node.announcement().is_some());
    // A member that has missed both ends repeats the old announcement.
    node.handle_announcement(now, address(7), founded, None);
    assert!(!node.announcement().is_some());
}

/// A founder that holds the founding claim gives its council a cluster id with the same upper half as its own node id.
#[test]
fn ended_council_recognizes_the_claim_of_its_founder() {
    let mut cluster = Cluster::founded_by_claimant();
    cluster.run(1_000);
    let (_, ended) = cluster.leave_all();
    assert!(ended.is_founded_by(CLAIMANT));
    assert!(!ended.is_founded_by(CLAIMANT + (1 << 32)) && !ended.is_founded_by(0));
}

/// While a node is away, its council ends, and so does the next one. The founding claim names only the second ended
/// council, which the node does not know. In some runs, an operator had recovered the first council by force.
#[test]
fn node_that_was_away_while_two_councils_ended_joins_the_third() {
    for (has_vote, is_recovered) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut cluster = Cluster::founded_by_claimant();
        cluster.start(2, None);
        cluster.start(3, None);
        cluster.run(10_000);
        if is_recovered {
            cluster.hosts.truncate(1);
            cluster.run(20_000);
            let now = cluster.now;
            let node = &mut cluster.hosts[0].node;
            node.recover(now).unwrap();
            for lost in [2, 3] {
                node.forget(now, address(lost)).unwrap();
            }
            cluster.start(2, None);
            cluster.start(3, None);
            cluster.run(30_000);
        }
        let mut away = cluster.hosts[1].disk.clone();
        let (last, ended) = cluster.leave_all();
        cluster.end_council(last);
        cluster.deliver_datagrams();
        if !has_vote {
            let left = (0..3).find(|at| *at != last).unwrap();
            away = cluster.remove(left).disk;
        }
        let mut next = Cluster::new();
        (next.now, next.nodes_started) = (cluster.now, 50);
        next.start(11, None);
        next.found_after(0, ended);
        let before = ended;
        let (last, ended) = next.leave_all();
        next.end_council(last);
        next.deliver_datagrams();
        let now = next.now;
        assert!(
            !next.hosts[last].node.note_ended_council(now, before, 0),
            "the node knows that a later council has ended"
        );
        let mut third = Cluster::new();
        (third.now, third.nodes_started) = (next.now, 100);
        third.start(12, None);
        third.start(2, away.as_ref());
        assert_eq!(third.hosts[1].node.council().has_vote(), has_vote);
        third.run(2_000);
        third.found_after(0, ended);
        // The driver reads the founding claim after 10 s without a leader.
        third.run(10_000);
        let now = third.now;
        third.hosts[1].node.note_ended_council(now, ended, 0);
        third.run(30_000);
        assert_eq!(third.leader(), Some(0));
        assert_eq!(third.hosts[1].node.leader(third.now, None).leader, Some(address(12)));
    }
}
