//! What a node knows of the generation that its council has reached.

use super::*;
use crate::council::{Past, Relation};

/// The former voter keeps a version from before the recovery, but knows that its council has gone on.
#[test]
fn former_voter_does_not_take_an_overtaken_council_for_a_successor() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start(4, None);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(40_000);
    assert!(!cluster.voters(0).contains(&3));
    let (now, own) = (cluster.now, cluster.cluster_id());
    let term = cluster.hosts[0].node.council().record().term.next_generation().unwrap();
    let lost = Announcement {
        cluster: own ^ 5,
        id: Version { term, seq: 1 },
        promise_ms: 3_000,
        addresses: [address(4)].into_iter().collect(),
        ..Announcement::NONE
    };
    cluster.hosts[2].node.handle_announcement(now, address(4), lost, None);
    cluster.run(60_000);
    assert!(cluster.token(cluster.leader().unwrap()) > term.token());
    for Host { node, .. } in &cluster.hosts {
        assert_eq!(node.council().record().cluster, own);
        assert_eq!(node.announcements.told_of_successor(node.council()), None);
    }
    // After a power cut, it may be the only one that can tell the overtaken council.
    cluster.hosts.retain(|it| it.address == address(3));
    cluster.restart_host(3);
    let told = announcements::own_memory(&cluster.hosts[0].node.protocols).id;
    assert!(told.term.generation() > term.generation() && told.seq == 0, "{told:x?}");
    let other = cluster.start(9, None);
    cluster.hosts[other].node.join(cluster.now, address(3)).unwrap();
    cluster.run(3_000);
    let told = cluster.hosts[other].node.council().record().term;
    assert!(told.generation() > term.generation(), "{told:x?}");
}

/// A voter or another member, and whether it is off or only cut off.
const ABSENCES: [(u8, bool); 4] = [(3, true), (4, true), (3, false), (4, false)];

/// This host is away while its council goes on by two generations. After a power cut, a member tells it of them.
/// Returns the cluster with this host alone, and the last term.
fn told_of_later_generation(host: u8, is_off: bool) -> (Cluster, Term) {
    let mut cluster = Cluster::with_voters_in_2027();
    for member in [4, 5] {
        let at = cluster.start(member, None);
        cluster.hosts[at].node.set_tags(cluster.now, "voter=never").unwrap();
    }
    cluster.run(10_000);
    let absent = cluster.remove(cluster.position(host));
    let protocols = &mut cluster.hosts[0].node.protocols;
    let overtaken = protocols.council.record().term.next_generation().unwrap();
    protocols.council.overtake(&protocols.clocks(cluster.now), overtaken);
    cluster.run(10_000);
    let last = cluster.hosts[0].node.council().record().term;
    cluster.hosts.retain(|it| it.address == address(5));
    cluster.restart_host(5);
    if is_off {
        cluster.start_with_disk_of(&absent, host);
    } else {
        cluster.hosts.push(absent);
        cluster.hosts[0].node.join(cluster.now, address(host)).unwrap();
    }
    cluster.run(8_000);
    cluster.remove(0);
    (cluster, last)
}

#[test]
fn node_announces_a_generation_that_it_has_learned_without_a_leader() {
    for (host, is_off) in ABSENCES {
        let (mut cluster, last) = told_of_later_generation(host, is_off);
        let other = cluster.start(9, None);
        cluster.run(3_000);
        let told = cluster.hosts[other].node.council().record().term;
        assert_eq!(told.generation(), last.generation(), "host {host}, {is_off}");
    }
}

#[test]
fn node_compares_the_generation_that_it_has_learned_without_a_leader() {
    for (host, is_off) in ABSENCES {
        let (mut cluster, _) = told_of_later_generation(host, is_off);
        let (own, node) = (cluster.cluster_id(), &mut cluster.hosts[0].node);
        let term = Term::at_unix_secs(IN_2027.as_micros() / 1_000_000).next_generation().unwrap();
        assert_eq!(node.council().relation_to(own ^ 5, term), Relation::Predecessor);
        let overtaken = Announcement { leader_id: 9, ..memory_of_host_9(own ^ 5, term) };
        node.handle_announcement(cluster.now, address(9), overtaken, None);
        assert_eq!(cluster.cluster_id(), own, "host {host}, {is_off}");
    }
}

#[test]
fn recovery_exceeds_a_generation_that_was_learned_before_the_restart() {
    for (host, is_off) in ABSENCES {
        let (mut cluster, last) = told_of_later_generation(host, is_off);
        cluster.restart_host(host);
        cluster.run(6_000);
        cluster.hosts[0].node.recover(cluster.now).unwrap();
        cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(cluster.token(0) > last.token(), "host {host}, {is_off}");
    }
}

fn memory_of_host_9(cluster: u64, term: Term) -> Announcement {
    let (id, addresses) = (Version { term, seq: 1 }, [address(9)].into_iter().collect());
    Announcement { cluster, id, promise_ms: 3_000, addresses, ..Announcement::NONE }
}

/// A node of the first release sends no constants with its announcement.
#[test]
fn generation_without_constants_outlasts_restarts_and_the_node_that_was_told() {
    for (host, heir) in [(3, 3), (4, 4), (3, 4), (4, 3)] {
        let mut cluster = Cluster::with_voters_in_2027();
        cluster.start(4, None);
        cluster.run(5_000);
        let absent = cluster.remove(cluster.position(if host == 3 { 4 } else { 3 }));
        cluster.hosts.retain(|it| it.address == address(host));
        let overtaken = cluster.hosts[0].node.council().record().term.next_generation().unwrap();
        let (own, last) = (cluster.cluster_id(), overtaken.next_generation().unwrap());
        let told = memory_of_host_9(own, last);
        cluster.hosts[0].node.handle_announcement(cluster.now, address(9), told, None);
        cluster.restart_host(host);
        if heir != host {
            cluster.start_with_disk_of(&absent, heir);
            cluster.run(8_000);
            cluster.remove(0);
            cluster.restart_host(heir);
        }
        cluster.run(6_000);
        let node = &mut cluster.hosts[0].node;
        assert_eq!(node.council().relation_to(own ^ 5, overtaken), Relation::Predecessor);
        node.recover(cluster.now).unwrap();
        cluster.run_until("a leader", |it| it.leader().is_some());
        assert!(cluster.token(0) > last.next_generation().unwrap().token(), "{host}, {heir}");
    }
}

#[test]
fn mutant_that_forgets_an_announced_generation_is_found() {
    assert_needed(
        Rule::RememberGeneration,
        generation_without_constants_outlasts_restarts_and_the_node_that_was_told,
    );
}

/// A founder that has given up keeps its term, whose generation the council has never had.
#[test]
fn generation_in_the_record_of_a_member_does_not_spread() {
    let mut cluster = Cluster::with_voters_in_2027();
    let [founder, other] = [4, 5].map(|host| cluster.start(host, None));
    cluster.run(3_000);
    let (own, protocols) = (cluster.cluster_id(), &mut cluster.hosts[founder].node.protocols);
    let term = protocols.council.record().term.next_generation().unwrap();
    protocols.council.note_term_of_copy(&protocols.clocks(cluster.now), term);
    let told = Announcement { id: Version { term, seq: 0 }, ..memory_of_host_9(own, term) };
    cluster.hosts[other].node.handle_announcement(cluster.now, address(9), told, None);
    cluster.transfer_to(1);
    cluster.run(30_000);
    assert!(cluster.hosts[other].node.council().record().term < term);
    assert!(cluster.hosts[..3].iter().all(|it| it.node.announcements.told_of(own).0 < term));
    // While nobody leads, each member announces what it remembers.
    let voter = cluster.remove(0);
    cluster.remove(0);
    (3..=5).for_each(|host| cluster.restart_host(host));
    cluster.start(9, None);
    cluster.run(10_000);
    for Host { node, address: at, .. } in &cluster.hosts {
        assert_eq!(node.council().record().term >= term, *at == address(4));
        assert!(node.announcements.told_of(own).0 < term, "{at}");
        assert_eq!(node.council().relation_to(own ^ 5, term), Relation::Successor, "{at}");
    }
    // The first release keeps only the record, so the founder has to guess after a downgrade and an upgrade.
    let record = cluster.remove(cluster.position(4)).disk;
    let founder = cluster.start(4, record.as_ref());
    assert_eq!(cluster.hosts[founder].node.past().reached, Term::ZERO);
    cluster.run(10_000);
    let guessers = |cluster: &Cluster| -> std::vec::Vec<Address> {
        let guesses =
            |it: &&Host| it.node.council().relation_to(own ^ 5, term) != Relation::Successor;
        cluster.hosts.iter().filter(guesses).map(|it| it.address).collect()
    };
    // The guess may be right, and the others may be behind. Only a leader refutes it.
    assert_eq!(guessers(&cluster), [address(4)]);
    assert_eq!(cluster.hosts[0].node.announcements.told_of(own).0.generation(), term.generation());
    cluster.start_with_disk_of(&voter, 1);
    cluster.run(10_000);
    assert_eq!(guessers(&cluster), []);
}

/// The disks of all voters are from a backup, but that of a member is not.
#[test]
fn leader_rises_into_a_later_generation_of_its_own_council() {
    let mut cluster = Cluster::with_voters_in_2027();
    let member = cluster.start(4, None);
    cluster.run(3_000);
    let last = cluster.hosts[0].node.council().record().term.next_generation().unwrap();
    let told = memory_of_host_9(cluster.cluster_id(), last);
    cluster.hosts[member].node.handle_announcement(cluster.now, address(9), told, None);
    cluster.restart_host(4);
    cluster.run(15_000);
    let token = cluster.token(cluster.leader().unwrap());
    assert!(token > last.token());
    cluster.run(30_000);
    assert!(cluster.hosts.iter().all(|it| it.node.announcement().id.term.token() == token));
}

#[test]
fn elected_node_does_not_lead_below_a_generation_that_it_knows() {
    let mut cluster = Cluster::with_voters_in_2027();
    let last = cluster.hosts[0].node.council().record().term.next_generation().unwrap();
    let told = memory_of_host_9(cluster.cluster_id(), last);
    (1..=3).for_each(|host| cluster.restart_host(host));
    for host in &mut cluster.hosts {
        host.write_time = Duration::from_secs(1);
        host.node.handle_announcement(cluster.now, address(9), told.clone(), None);
    }
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(cluster.token(cluster.leader().unwrap()) > last.token());
}

/// Otherwise the mark would not replace these voters, and they could lead beside the later ones for good.
#[test]
fn council_with_a_claim_does_not_rise_into_its_own_later_generation() {
    let mut cluster = Cluster::with_voters_in_2027();
    let last = cluster.hosts[0].node.council().record().term.next_generation().unwrap();
    let told = memory_of_host_9(cluster.cluster_id(), last);
    cluster.hosts[0].node.protocols.council.note_bound_voter();
    cluster.hosts[0].node.handle_announcement(cluster.now, address(9), told, None);
    cluster.run(15_000);
    assert!(cluster.hosts.iter().all(|it| it.node.council().record().term < last));
}

/// The first release erases all but the record, in which a former voter still has its last version.
#[test]
fn former_voter_takes_the_generation_of_its_term_after_a_downgrade() {
    let mut cluster = Cluster::with_voters_in_2027();
    cluster.start(4, None);
    cluster.hosts[2].node.set_tags(cluster.now, "voter=never").unwrap();
    cluster.run(40_000);
    let (own, protocols) = (cluster.cluster_id(), &mut cluster.hosts[0].node.protocols);
    let overtaken = protocols.council.record().term.next_generation().unwrap();
    protocols.council.overtake(&protocols.clocks(cluster.now), overtaken);
    cluster.run(10_000);
    let record = cluster.remove(2).disk.unwrap();
    assert!(record.state.id.term < overtaken);
    cluster.hosts.clear();
    cluster.start(3, Some(&record));
    cluster.hosts[0].node.restore_past(cluster.now, &Past::NONE);
    for _ in 0..2 {
        let node = &cluster.hosts[0].node;
        assert_eq!(node.council().relation_to(own ^ 5, overtaken), Relation::Predecessor);
        let told = announcements::own_memory(&node.protocols).id;
        assert_eq!(told, Version { term: record.term, seq: 0 });
        cluster.restart_host(3);
    }
}
