//! A voter that forgets its council leaves a trace in its new id. So other nodes see when most voters have done that.

use super::*;
use crate::council::{EndedCouncil, NOBODY, Trace};

/// Host 1 has forgotten the council. Host 3 is off, or has its vote. The decision is that of host 2.
#[test]
fn voter_forgets_a_council_that_lacks_a_majority_only_because_others_have_forgotten_it() {
    for (has_forgotten, is_third_off, forgets) in
        [(true, true, true), (true, false, false), (false, true, false)]
    {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        cluster.hosts[2].cut = is_third_off;
        cluster.walls = [[2, 3]].into();
        if has_forgotten {
            cluster.forget_alone(0);
        } else {
            cluster.remove(0);
            cluster.start(1, None);
        }
        cluster.run(30_000);
        assert_eq!(cluster.leader(), None);
        let at = cluster.position(2);
        let node = &mut cluster.hosts[at].node;
        node.give_up_half_forgotten_council(cluster.now);
        let is_seen = node.last_lease_of_forgotten_council().is_some();
        assert_eq!(is_seen, forgets, "{has_forgotten} {is_third_off}");
    }
}

/// The reading of host 2 has taken so long that the leader has replaced that host meanwhile.
#[test]
fn replaced_voter_sees_that_the_present_voters_have_forgotten_the_council() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.start(4, None);
    cluster.run(60_000);
    cluster.hosts[1].cut = true;
    cluster.run(24_000);
    assert_eq!(cluster.voters(0), [1, 3, 4]);
    cluster.hosts[1].cut = false;
    let node = &mut cluster.hosts[1].node;
    assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), 7));
    assert_eq!(node.last_lease_of_forgotten_council(), None);
    cluster.run(10_000);
    assert_eq!(cluster.leader(), None);
    let lease = cluster.hosts[1].node.last_lease_of_forgotten_council();
    assert_eq!(lease, Some(Duration::from_secs(2)));
}

/// The voters have forgotten the council because of an earlier claim, and cannot read the present one.
#[test]
fn other_nodes_give_up_a_council_only_if_most_voters_have_forgotten_it() {
    for forgetting in [1, 2] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        let member = cluster.start(4, None);
        cluster.run(10_000);
        let council = cluster.hosts[0].node.council();
        let founder = council.mark().written_into(council.record().cluster);
        let ended = cluster.end_of_another_council();
        cluster.hosts.iter_mut().for_each(|host| host.cut = true);
        for host in &mut cluster.hosts[..forgetting] {
            assert!(host.node.note_ended_council(cluster.now, ended, NOBODY));
        }
        cluster.run(100);
        (1..=forgetting as u8).for_each(|host| cluster.restart_host(host));
        cluster.hosts.iter_mut().for_each(|host| host.cut = host.node.council().has_vote());
        let (member, new) = (cluster.position(member as u8 + 1), cluster.start(5, None));
        cluster.hosts[new].node.join(cluster.now, address(1)).unwrap();
        cluster.hosts[member].node.join(cluster.now, address(1)).unwrap();
        cluster.run(30_000);
        for at in [member, new, cluster.position(1)] {
            let node = &mut cluster.hosts[at].node;
            if !node.knows_council() {
                node.give_up_forgotten_council(cluster.now, founder ^ 1 << 41);
                assert_eq!(
                    node.last_lease_of_forgotten_council(),
                    None,
                    "the claim is another one"
                );
            }
            node.give_up_forgotten_council(cluster.now, founder);
            let lease = (forgetting == 2).then_some(Duration::from_secs(2));
            assert_eq!(node.last_lease_of_forgotten_council(), lease, "{forgetting} {at}");
        }
    }
}

#[test]
fn told_voters_keep_their_traces_when_they_read_the_claim_themselves() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let (id, ended) = (cluster.cluster_id(), cluster.end_of_another_council());
    for at in 0..3 {
        assert!(cluster.hosts[at].node.note_ended_council(cluster.now, ended, NOBODY));
        cluster.run(5_000);
    }
    for host in &mut cluster.hosts {
        host.node.give_up_forgotten_council(cluster.now, id);
        assert!(host.node.last_lease_of_forgotten_council().is_some());
    }
}

/// The claim still names the council of host 7, which that host has left for one with greater tokens.
#[test]
fn founder_that_changes_over_leaves_a_trace() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.remove(1);
    cluster.run(5_000);
    let founder = cluster.remove(0).disk;
    cluster.run(10_000);
    cluster.start_lost_voters(&disks);
    cluster.run(20_000);
    let at = cluster.start(7, founder.as_ref());
    cluster.hosts[at].node.set_checks_end(true);
    cluster.run(5_000);
    let council = cluster.hosts[at].node.council();
    assert_eq!(council.record().cluster, disks[0].as_ref().unwrap().cluster);
    let claimed = founder.unwrap().cluster;
    assert!(Trace::in_id(council.me().id, claimed).is_some());
    cluster.run_until("a vote", |it| it.hosts[at].node.council().has_vote());
    let node = &mut cluster.hosts[at].node;
    node.note_next_founder(cluster.now, claimed, false);
    assert!(node.note_ended_council(cluster.now, node.council().as_inferred_end(), NOBODY));
    assert!(Trace::in_id(node.council().me().id, claimed).is_some());
}

#[test]
fn trace_survives_further_ends() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let first = cluster.hosts[0].node.council().record().cluster;
    let mut ended = cluster.end_of_another_council();
    for _ in 0..4 {
        let node = &mut cluster.hosts[0].node;
        assert!(node.note_ended_council(cluster.now, ended, NOBODY));
        assert!(Trace::in_id(node.council().me().id, first).is_some());
        ended = EndedCouncil { cluster: ended.cluster ^ 5 << 32, term: ended.term.next() };
        cluster.restart_host(1);
        cluster.hosts.rotate_right(1);
    }
}

/// Host 3 is gone, and the leader replaces it by host 4. Host 2 forgets the council during that change.
#[test]
fn voter_forgets_a_council_that_another_one_has_forgotten_during_a_change() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.remove(2);
    cluster.hosts[1].write_time = Duration::from_millis(500);
    cluster.start(4, None);
    let is_joint =
        |it: &Cluster| it.hosts[1].node.council().record().state.configuration.is_joint();
    cluster.run_until("the change", is_joint);
    cluster.forget_alone(1);
    cluster.run(30_000);
    assert_eq!(cluster.leader(), None);
    let node = &mut cluster.hosts[0].node;
    node.give_up_half_forgotten_council(cluster.now);
    assert!(node.last_lease_of_forgotten_council().is_some());
}

/// The terms of this council are above the end in the claim, so only the trace shows that the news is old.
#[test]
fn former_voter_believes_no_old_announcement_of_its_council() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let mut ended = cluster.end_of_another_council();
    ended.term = cluster.hosts[0].node.first_term();
    let node = &mut cluster.hosts[0].node;
    let announcement = node.announcement().clone();
    assert!(node.note_ended_council(cluster.now, ended, NOBODY));
    node.handle_announcement(cluster.now, address(2), announcement, None);
    assert!(!node.knows_council());
}
