//! The voters of an ended council return, and cannot read the founding claim. Members of the next council tell them.

use super::*;
use crate::council::{EndedCouncil, Exit, FormerCouncil, ToldEnd};

impl Cluster {
    /// The three voters are lost, and host 7 founds the next council. Host 1 returns, reads the claim with a mark, and
    /// joins host 7. Also returns the disks of hosts 2 and 3, which cannot read the claim.
    pub(super) fn with_a_former_voter() -> (Self, [Option<Record>; 2]) {
        let mut cluster = Self { now: IN_2027, ..Self::new() }.found_with_the_claim(1_000);
        let ended = cluster.end_of_another_council();
        let (disks, mut reader) = ([1, 1].map(|at| cluster.remove(at).disk), cluster.remove(0));
        cluster.run(10_000);
        cluster.id = Some(crate::node_id(0x4321_5678_9abc_def0, false));
        cluster.start(7, None);
        cluster.hosts[0].node.found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
        let founder = cluster.hosts[0].node.council().me().id;
        reader.node.note_claim_read_at(cluster.now);
        assert!(reader.node.note_ended_council(cluster.now, ended, founder));
        reader.node.join(cluster.now, address(7)).unwrap();
        cluster.hosts.push(reader);
        (cluster, disks)
    }

    pub(super) fn start_lost_voters(&mut self, disks: &[Option<Record>; 2]) {
        for (host, disk) in [2, 3].into_iter().zip(disks) {
            self.start(host, disk.as_ref());
        }
    }
}

/// Host 1 does not read the claim again. `Cluster::leader` panics if two nodes lead.
#[test]
fn former_voter_tells_lost_voters_that_return_later() {
    for (away_ms, restarts) in [(5_000, false), (100_000, false), (100_000, true)] {
        let (mut cluster, disks) = Cluster::with_a_former_voter();
        cluster.run(away_ms);
        if restarts {
            cluster.restart_host(1);
            cluster.run(5_000);
        }
        cluster.start_lost_voters(&disks);
        for _ in 0..200 {
            cluster.run(100);
            assert_eq!(cluster.leader(), Some(0), "{away_ms} ms");
        }
        let id = cluster.hosts[0].node.council().record().cluster;
        assert!(cluster.hosts.iter().all(|it| it.node.council().record().cluster == id));
    }
}

/// The next council is lost meanwhile. So an operator may have removed its claim, and the first one may have it again.
#[test]
fn former_voter_does_not_end_its_council_after_a_pause() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.run(5_000);
    cluster.remove(0);
    let mut paused = cluster.remove(0);
    cluster.run(10_000);
    cluster.start_lost_voters(&disks);
    cluster.run_until("a leader", |it| it.leader().is_some());
    let leader = &cluster.hosts[cluster.leader().unwrap()];
    let (from, told) = (leader.address, leader.node.announcement().clone());
    let node = &mut paused.node;
    node.end_news.note_announcement(&node.protocols.council, cluster.now, from, &told, false);
    cluster.hosts.push(paused);
    cluster.run(20_000);
    let leader = &cluster.hosts[cluster.leader().unwrap()].node;
    assert_eq!(leader.council().record().cluster, disks[0].as_ref().unwrap().cluster);
}

/// The next council is lost while host 1 is cut off. An operator removes the claim, and a lost voter makes it again.
#[test]
fn voters_that_cannot_read_the_claim_ignore_a_final_end_from_before_a_removal() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.run(5_000);
    cluster.remove(0);
    cluster.hosts[0].cut = true;
    cluster.run(2_000);
    cluster.start_lost_voters(&disks);
    cluster.run_until("a leader", |it| it.leader().is_some());
    let leader = cluster.leader().unwrap();
    let node = &mut cluster.hosts[leader].node;
    node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
    cluster.run(5_000);
    cluster.hosts[0].cut = false;
    cluster.hosts[0].node.join(cluster.now, address(2)).unwrap();
    cluster.run(20_000);
    let first = disks[0].as_ref().unwrap().cluster;
    assert!(cluster.hosts[1..].iter().all(|it| it.node.council().record().cluster == first));
    assert!(cluster.leader().is_some());
}

/// Host 7 has never belonged to the first council. Its own lease does not show that this council has ended.
#[test]
fn node_tells_voters_of_an_unknown_council_when_it_has_read_its_own_claim() {
    for reads in [false, true] {
        let (mut cluster, disks) = Cluster::with_a_former_voter();
        cluster.remove(1);
        cluster.run(10_000);
        cluster.start_lost_voters(&disks);
        for _ in 0..100 {
            cluster.run(100);
            let node = &mut cluster.hosts[0].node;
            if reads && node.hears_former_council(cluster.now) {
                node.handle_own_claim(cluster.now, node.council().me().id);
            }
        }
        let first = disks[0].as_ref().unwrap().cluster;
        assert_eq!(cluster.hosts[1].node.council().record().cluster != first, reads);
    }
}

/// The store is from a backup, and names the council of host 2, which has no leader.
#[test]
fn voter_without_a_leader_does_not_end_an_unknown_council() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.remove(1);
    cluster.run(10_000);
    let at = cluster.start(2, disks[0].as_ref());
    cluster.hosts[at].node.set_checks_end(true);
    for _ in 0..100 {
        cluster.run(100);
        cluster.hosts[at].node.handle_own_claim(cluster.now, disks[0].as_ref().unwrap().cluster);
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// Host 7 restarts while the store fails. So it leads without the claim, which may name the first council again.
#[test]
fn lease_of_a_leader_that_still_needs_the_claim_ends_no_council() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.run(100_000);
    cluster.restart_host(7);
    let leader = cluster.position(7);
    cluster.hosts[leader].node.set_checks_end(true);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(leader));
    let voter = cluster.start(2, disks[0].as_ref());
    let remembers = |it: &Cluster| {
        it.hosts[voter].node.council().record().cluster == disks[0].as_ref().unwrap().cluster
    };
    cluster.run(20_000);
    assert!(remembers(&cluster));
    cluster.hosts[leader].node.pass_end_check(cluster.now);
    cluster.run(20_000);
    assert!(!remembers(&cluster));
}

/// The first council has no cluster id from a claim, as after an upgrade. Host 4 has no vote, and joins the next
/// council before it reads the claim.
#[test]
fn member_tells_the_voters_of_the_council_that_it_has_changed_over_from() {
    for restarts in [false, true] {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        cluster.run(10_000);
        let mut disks = [1, 2, 3].map(|at| cluster.hosts[at].disk.clone());
        disks.iter_mut().flatten().for_each(|it| it.cluster &= !crate::council::OF_CLAIMANT);
        cluster.hosts.clear();
        cluster.run(10_000);
        cluster.id = Some(crate::node_id(0x4321_5678_9abc_def0, false));
        cluster.start(7, None);
        cluster.hosts[0].node.found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
        cluster.start(4, disks[2].as_ref());
        let node = &mut cluster.hosts[1].node;
        node.set_checks_end(true);
        node.join(cluster.now, address(7)).unwrap();
        cluster.run(20_000);
        if restarts {
            cluster.restart_host(4);
            cluster.hosts[1].node.set_checks_end(true);
            cluster.hosts[1].node.join(cluster.now, address(7)).unwrap();
            cluster.run(5_000);
        }
        let next = cluster.hosts[0].node.council().record().cluster;
        let voter = cluster.start(2, disks[0].as_ref());
        cluster.hosts[voter].node.join(cluster.now, address(4)).unwrap();
        cluster.run_until("the voter", |it| it.hosts[1].node.hears_former_council(it.now));
        let node = &mut cluster.hosts[1].node;
        node.pass_end_check(cluster.now);
        node.handle_own_claim(cluster.now, next);
        cluster.run(5_000);
        assert!(cluster.hosts.iter().all(|it| it.node.council().record().cluster == next));
    }
}

/// A fleet may scale to zero each night.
#[test]
fn councils_that_have_ended_in_order_displace_no_lost_one() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    let council = &mut cluster.hosts[1].node.protocols.council;
    let exits =
        [Exit::ChangedOver, Exit::Named, Exit::Inferred].into_iter().chain([Exit::Named; 5]);
    for (exit, cluster) in exits.zip(1..) {
        let ended = EndedCouncil { cluster, term: Term::ZERO };
        council.note_former(FormerCouncil { ended, exit }, false);
    }
    let first = disks[0].as_ref().unwrap().cluster;
    assert_eq!(
        council
            .past([crate::council::ToldClaim::NONE; 2], None)
            .councils
            .map(|it| it.ended.cluster),
        [first, 8, 3, 1]
    );
    // A member that leaves before the last node does not learn of the end.
    let term = council.as_inferred_end().term;
    let nights = [1, 2, 3].map(|night| crate::council::OF_CLAIMANT | night << 32);
    for cluster in nights {
        council.note_former(
            FormerCouncil { ended: EndedCouncil { cluster, term }, exit: Exit::ChangedOver },
            false,
        );
    }
    assert_eq!(
        council
            .past([crate::council::ToldClaim::NONE; 2], None)
            .councils
            .map(|it| it.ended.cluster),
        [first, nights[2], 3, 1]
    );
}

/// Host 1 is paused while its driver reads the claim. Meanwhile its council is lost, and the first one leads again,
/// with its own claim.
#[test]
fn reading_from_before_a_pause_ends_no_council() {
    let (mut cluster, disks) = Cluster::with_a_former_voter();
    cluster.run(100_000);
    let (mut paused, began_at) = (cluster.remove(1), cluster.now);
    cluster.remove(0);
    cluster.start_lost_voters(&disks);
    cluster.run(20_000);
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].node.dismiss_told_end(cluster.now);
    let (from, told) = (cluster.hosts[leader].address, cluster.hosts[leader].node.announcement());
    let node = &mut paused.node;
    node.handle_timeout(cluster.now);
    node.end_news.note_announcement(&node.protocols.council, cluster.now, from, told, false);
    node.note_claim_read_at(began_at);
    node.handle_own_claim(cluster.now, node.council().record().cluster);
    cluster.hosts.push(paused);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(leader));
}

/// Host 4 is paused while its council ends. Then the store gets that claim from a backup.
#[test]
fn member_that_was_paused_ends_no_unknown_council_before_its_leader_answers() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.start(4, None);
    cluster.run(10_000);
    let mut paused = cluster.remove(3);
    cluster.hosts.clear();
    cluster.id = Some(crate::node_id(0x4321_5678_9abc_def0, false));
    cluster.start(7, None);
    cluster.hosts[0].node.found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(20_000);
    let (node, told) = (&mut paused.node, cluster.hosts[0].node.announcement());
    node.set_checks_end(true);
    node.join(cluster.now, address(7)).unwrap();
    node.handle_timeout(cluster.now);
    node.end_news.note_announcement(&node.protocols.council, cluster.now, address(7), told, false);
    node.note_claim_read_at(cluster.now);
    node.handle_own_claim(cluster.now, node.council().record().cluster);
    cluster.hosts.push(paused);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Host 4 has forgotten the council for a wrong reason, and has joined it again. Then it learns of another one's
/// tokens.
#[test]
fn news_of_greater_tokens_does_not_end_the_council_of_its_receiver() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let (id, member) = (cluster.cluster_id(), cluster.start(4, None));
    cluster.run(10_000);
    let node = &mut cluster.hosts[member].node;
    let own = node.council().as_inferred_end();
    node.end_news.confirm(cluster.now, own);
    node.end_news.stop_telling();
    let other = cluster.end_of_another_council();
    let ended = EndedCouncil { term: other.term.next().next(), ..other };
    let told = ToldEnd { ended, leases_ms: 0, age_ms: 0, is_final: true, id: 0 };
    cluster.hosts[member].node.handle_ended(cluster.now, told);
    cluster.run(10_000);
    let record = cluster.hosts[cluster.leader().unwrap()].node.council().record();
    assert!(record.cluster == id && record.term > ended.term);
}

/// Host 1 knows an earlier generation of the lost council, whose cluster id shows no claim.
#[test]
fn member_tells_the_voters_of_another_generation_of_a_former_council() {
    for recovery in [0, 5] {
        let (mut cluster, mut disks) = Cluster::with_a_former_voter();
        cluster.run(100_000);
        let lost = disks[0].as_mut().unwrap();
        lost.cluster = 3 << 32;
        let ended = EndedCouncil { cluster: lost.cluster | recovery, term: Term::ZERO };
        let council = &mut cluster.hosts[1].node.protocols.council;
        council.note_former(FormerCouncil { ended, exit: Exit::Inferred }, false);
        let voter = cluster.start(2, Some(lost));
        cluster.run(10_000);
        assert_eq!(
            cluster.hosts[voter].node.council().record().cluster,
            3 << 32,
            "a lease is no sign"
        );
        let node = &mut cluster.hosts[1].node;
        node.note_claim_read_at(cluster.now);
        node.handle_own_claim(cluster.now, node.council().record().cluster);
        cluster.run(DOUBT_MS);
        assert_ne!(cluster.hosts[voter].node.council().record().cluster, 3 << 32);
    }
}
