//! When a leader gives up its term: for greater tokens, but not for an election that nobody can win.

use super::*;
use crate::council::{ClaimMark, Inquiry};

/// The only voter has proposed two more voters, and these are lost.
fn with_lost_new_voters() -> Cluster {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() };
    cluster.start(1, None);
    cluster.found_at_once(0);
    cluster.run(20_000);
    for host in [2, 3] {
        cluster.start(host, None);
        cluster.hosts.last_mut().unwrap().write_time = Duration::from_secs(1);
    }
    cluster.run_until("a change", |it| it.hosts[0].node.council().may_abandon_change());
    cluster.hosts.truncate(1);
    cluster
}

pub(super) fn find_removal(cluster: &mut Cluster, at: usize) {
    let node = &mut cluster.hosts[at].node;
    node.note_claim_read_at(cluster.now);
    node.handle_own_claim(cluster.now, node.council().claimant().unwrap());
    node.dismiss_told_end(cluster.now);
}

fn find_no_removal(cluster: &mut Cluster, at: usize) {
    let node = &mut cluster.hosts[at].node;
    let marked = node.council().mark().written_into(node.council().record().cluster);
    node.note_claim_read_at(cluster.now);
    node.handle_own_claim(cluster.now, marked);
    node.pass_end_check(cluster.now);
}

/// The member has another store, in which nobody clears the removal.
#[test]
fn leader_rises_only_once_for_a_member_with_a_wrong_store_unless_its_own_store_fails() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    let member = cluster.start(4, None);
    cluster.run(30_000);
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].node.set_checks_end(true);
    let mut round = |has_store: bool| {
        let before = cluster.token(leader);
        find_removal(&mut cluster, member);
        cluster.run(5_000);
        assert!(cluster.hosts[leader].node.end_check_since().is_some());
        if has_store {
            find_no_removal(&mut cluster, leader);
        }
        cluster.run(8_000);
        cluster.token(leader) > before
    };
    let has_risen = [true, true, true, true, false, false].map(&mut round);
    assert_eq!(has_risen, [true, false, false, false, false, true]);
}

#[test]
fn mutant_that_rises_again_and_again_for_one_member_is_found() {
    assert_needed(
        Rule::ReadBeforeFurtherRise,
        leader_rises_only_once_for_a_member_with_a_wrong_store_unless_its_own_store_fails,
    );
}

#[test]
fn leader_rises_after_each_removal() {
    for reader in 0..4 {
        let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
        cluster.start(4, None);
        for _ in 0..2 {
            cluster.run(30_000);
            let (leader, lost) = (cluster.leader().unwrap(), cluster.term_of_the_clock());
            cluster.hosts[leader].node.set_checks_end(true);
            find_removal(&mut cluster, reader);
            cluster.run(500);
            if cluster.hosts[leader].node.end_check_since().is_some() {
                find_removal(&mut cluster, leader);
            }
            cluster.run(4_500);
            assert!(cluster.token(leader) > lost.token(), "{reader}");
            find_no_removal(&mut cluster, leader);
            let node = &mut cluster.hosts[leader].node;
            let late = node.council().removal_news(cluster.now);
            node.protocols
                .council
                .handle_removal(cluster.now, &Inquiry { removal_age_ms: 100, ..late });
            assert_eq!(node.end_check_since(), None, "late news causes no reading");
        }
    }
}

#[test]
fn leader_reads_the_claim_after_its_rise_although_no_news_has_asked_for_that() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    let leader = cluster.leader().unwrap();
    let node = &mut cluster.hosts[leader].node;
    node.set_checks_end(true);
    node.protocols.council.note_removed_claim(cluster.now, cluster.now);
    cluster.run(5_000);
    assert!(cluster.hosts[leader].node.end_check_since().is_some());
}

/// The council has returned while the store was down, so its token is probably too low.
#[test]
fn unchecked_leader_gives_up_its_token_after_a_removal_although_its_disk_hangs() {
    let mut cluster = told_claims::returning_beside_a_new_machine();
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_900_000_000_000);
    cluster.hosts[0].disk_hangs = true;
    find_removal(&mut cluster, 0);
    cluster.run(1_000);
    assert_eq!(cluster.leader(), None);
}

#[test]
fn leader_rises_after_a_removal_only_when_a_quorum_can_write() {
    let mut cluster = Cluster { now: IN_2027, ..Cluster::new() }.found_with_the_claim(1_000);
    cluster.run(10_000);
    let (leader, lost) = (cluster.leader().unwrap(), cluster.term_of_the_clock());
    (0..3).for_each(|at| cluster.hosts[at].disk_hangs = at != leader);
    find_removal(&mut cluster, leader);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(leader));
    assert!(!cluster.hosts[leader].node.council().may_clear_removal());
    cluster.hosts.iter_mut().for_each(|host| host.disk_hangs = false);
    cluster.run(5_000);
    assert!(cluster.token(leader) > lost.token());
}

#[test]
fn leader_abandons_its_change_before_it_rises_after_a_removal() {
    let mut cluster = with_lost_new_voters();
    let lost = cluster.term_of_the_clock();
    find_removal(&mut cluster, 0);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
    assert!(cluster.token(0) > lost.token());
}

#[test]
fn leader_abandons_its_change_before_it_rises_above_a_mark_that_is_gone() {
    let mut cluster = with_lost_new_voters();
    let node = &mut cluster.hosts[0].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    let later = term.next_generation().unwrap();
    for marked in [later, term] {
        node.handle_own_claim(cluster.now, ClaimMark::of(id, marked).written_into(id));
    }
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
    assert!(cluster.hosts[0].node.council().mark().generation() > later.generation());
}

#[test]
fn only_voter_abandons_its_change_after_a_pause_but_not_after_a_restore() {
    for (case, leader) in [("pause", Some(0)), ("sleep", Some(0)), ("restore", None)] {
        let mut cluster = with_lost_new_voters();
        match case {
            "pause" => cluster.now += Duration::from_secs(4),
            _ => cluster.hosts[0].node.handle_restore(cluster.now, case == "restore"),
        }
        cluster.run(30_000);
        assert_eq!(cluster.leader(), leader, "{case}");
    }
}

#[test]
fn mutants_that_give_up_a_term_too_early_are_found() {
    assert_needed(
        Rule::CheckDisksForRise,
        leader_rises_after_a_removal_only_when_a_quorum_can_write,
    );
    assert_needed(
        Rule::AbandonBeforeStepDown,
        only_voter_abandons_its_change_after_a_pause_but_not_after_a_restore,
    );
}

#[test]
fn mutant_that_rises_only_after_the_first_removal_is_found() {
    assert_needed(Rule::RiseAfterEachRemoval, leader_rises_after_each_removal);
}
