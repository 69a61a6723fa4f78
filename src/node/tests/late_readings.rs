//! A member has read the founding claim long before an inquiry, or reaches the voters only after it.

use super::last_node::CLAIMANT;
use super::told_claims::{
    has_given_way, read_on_the_new_machine, read_on_the_voter, returning_beside_a_new_machine,
    run_until_the_end, tell_of_a_recovery,
};
use super::*;
use crate::council::{ClaimCheck, ClaimMark, ClaimStep, Inquiry, ToldClaim, ToldEnd};

/// The voter leads, and the member knows that. The store has failed for the voter, unless it `has_read` the claim.
fn leading_beside_a_member(has_read: bool) -> Cluster {
    let mut cluster = returning_beside_a_new_machine();
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_800_000_030_000);
    if has_read {
        let now = cluster.now;
        read_on_the_voter(&mut cluster, now);
    }
    cluster.run_until("a leader", |it| it.leader() == Some(0));
    cluster.run_until("no inquiry", |it| it.hosts[1].node.inquires_since().is_none());
    cluster
}

/// The store has failed for all nodes since that reading.
#[test]
fn leader_without_a_reading_gives_way_to_the_claim_that_a_late_member_has_read() {
    for case in ["recovery", "later generation", "other founder"] {
        let mut cluster = leading_beside_a_member(false);
        cluster.hosts[1].node.note_claim_read_at(cluster.now);
        read_on_the_new_machine(&mut cluster, case);
        cluster.run(1_500);
        run_until_the_end(&mut cluster);
    }
}

/// An operator has removed that claim since the member's reading.
#[test]
fn later_reading_of_the_leader_refutes_a_late_member_for_good() {
    let mut cluster = leading_beside_a_member(false);
    read_on_the_new_machine(&mut cluster, "recovery");
    cluster.run(10);
    let began_at = cluster.now;
    cluster.run(1_500);
    cluster.run_without_leader(10_000);
    read_on_the_voter(&mut cluster, began_at);
    cluster.run_until("a leader", |it| it.leader() == Some(0));
    assert_leads_on(&mut cluster);
}

/// The recovery has happened beside a running council, and may have been abandoned.
#[test]
fn leader_that_has_read_the_claim_in_its_inquiry_ignores_a_late_member() {
    let mut cluster = leading_beside_a_member(true);
    read_on_the_new_machine(&mut cluster, "recovery");
    assert_leads_on(&mut cluster);
}

/// The last host has read the mark of a recovery at this instant.
fn read_on_the_last_host(cluster: &mut Cluster, read_at: Instant) {
    let Record { cluster: id, term, .. } = *cluster.hosts[0].node.council().record();
    let founder = ClaimMark::of(id | 5, term.next_generation().unwrap()).written_into(id);
    let at = cluster.hosts.len() - 1;
    let node = &mut cluster.hosts[at].node;
    node.claim_checks.readings.note_start(read_at);
    node.claim_checks.note_founder(&node.protocols.council, read_at, founder, false);
}

fn has_ended(cluster: &Cluster) -> bool {
    cluster.hosts[..3].iter().all(|host| host.node.council().ended().is_some())
}

/// After a reading, the store may have been restored from a backup, and an operator has time to repair that.
#[test]
fn leader_without_the_command_gives_way_until_a_member_has_found_its_claim() {
    for has_read in [true, false] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        (1..=3).for_each(|host| cluster.restart_host(host));
        cluster.start(9, None);
        cluster.run(30_000);
        if has_read {
            cluster.hosts[3].node.dismiss_told_end(cluster.now);
        }
        cluster.run(5_000);
        let now = cluster.now;
        read_on_the_last_host(&mut cluster, now);
        cluster.run(20_000);
        assert_eq!((has_given_way(&cluster), cluster.leader().is_some()), (!has_read, has_read));
    }
}

/// The member has read the claim before the voters returned, or afterwards while its link was down.
#[test]
fn voters_ask_for_a_reading_whose_news_they_have_missed() {
    for is_later in [true, false] {
        let mut cluster = founded_with_a_member();
        cluster.hosts[3].node.dismiss_told_end(cluster.now);
        cluster.run(10_000);
        (1..=3).for_each(|host| cluster.restart_host(host));
        cluster.start(9, None);
        cluster.run(30_000);
        let reader = cluster.position(8);
        if is_later {
            cluster.hosts[reader].cut = true;
            cluster.hosts[reader].node.dismiss_told_end(cluster.now);
            cluster.run(8_000);
            cluster.hosts[reader].cut = false;
        }
        cluster.run(20_000);
        let now = cluster.now;
        read_on_the_last_host(&mut cluster, now);
        cluster.run(20_000);
        let voters = [1, 2, 3].map(|host| cluster.hosts[cluster.position(host)].node.council());
        assert_eq!(voters.map(|it| it.doubts_until().is_some()), [!is_later; 3]);
        assert!(!is_later || voters.iter().all(|it| it.held_question(cluster.now).is_none()));
    }
}

#[test]
fn voters_of_a_council_without_a_claim_ask_for_no_reading() {
    let mut cluster = Cluster::new();
    (1..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    cluster.hosts[0].node.found(cluster.now, Constants::DEFAULT).unwrap();
    cluster.run(60_000);
    (1..=3).for_each(|host| cluster.restart_host(host));
    cluster.run(30_000);
    assert!(cluster.leader().is_some());
    assert!(cluster.hosts.iter().all(|it| it.node.council().held_question(cluster.now).is_none()));
}

#[test]
fn voter_passes_a_warning_on_to_its_leader() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let before = cluster.now;
    (1..=3).for_each(|host| cluster.restart_host(host));
    cluster.run(30_000);
    let follower = (cluster.leader().unwrap() + 1) % 3;
    let council = &mut cluster.hosts[follower].node.protocols.council;
    let Record { cluster: id, term, .. } = *council.record();
    let founder = ClaimMark::of(id | 5, term.next_generation().unwrap()).written_into(id);
    council.note_told_claim(cluster.now, ToldClaim { founder, read_at: before, span_ms: 0 });
    cluster.run(1_000);
    cluster.run_without_leader(20_000);
}

/// Three voters with a clock, and a member at host 8.
pub(super) fn founded_with_a_member() -> Cluster {
    let mut cluster = Cluster { id: Some(CLAIMANT), ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.found_at_once(0);
    cluster.id = None;
    (2..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.run(60_000);
    cluster.start(8, None);
    cluster.run(10_000);
    cluster
}

/// The store was restored from a backup, and an operator may have repaired it. It fails when the voters restart.
#[test]
fn member_no_longer_tells_of_a_reading_when_a_later_one_has_named_the_council() {
    for is_repaired in [true, false] {
        let mut cluster = founded_with_a_member();
        cluster.start(9, None);
        cluster.run(10_000);
        let now = cluster.now;
        read_on_the_last_host(&mut cluster, now);
        cluster.run(5_000);
        if is_repaired {
            cluster.hosts[3].node.dismiss_told_end(cluster.now);
        }
        cluster.run(3_000);
        (1..=3).for_each(|host| cluster.restart_host(host));
        cluster.run(45_000);
        assert_eq!(cluster.leader().is_some(), is_repaired);
    }
}

/// The news may have waited in the socket, and the claim may have changed meanwhile.
#[test]
fn reading_of_which_a_voter_hears_right_after_a_pause_refutes_no_doubt() {
    for step in [ClaimStep::Answer, ClaimStep::Held { is_unchecked: false, generation: 0 }] {
        for (pause_ms, is_refuted) in [(0, true), (20_000, false)] {
            let mut cluster = doubting_beside_a_spare();
            let (id, now) = (cluster.cluster_id(), cluster.now + Duration::from_millis(pause_ms));
            let node = &mut cluster.hosts[0].node;
            node.handle_claim_check(now, address(2), ClaimCheck { cluster: id, age_ms: 0, step });
            assert_eq!(node.past().doubts_end, !is_refuted, "{step:?}");
        }
    }
}

/// The only voter has doubted a told claim for 20 s, and the store fails.
pub(super) fn doubting_beside_a_spare() -> Cluster {
    let mut cluster = returning_beside_a_new_machine();
    tell_of_a_recovery(&mut cluster, 0);
    cluster.run_without_leader(20_000);
    cluster
}

/// The member has warned during the pause of the voter, and another voter has passed that on. A reading has refuted the
/// warning 10 s before the pause ends. One from just before the pause would not refute it.
#[test]
fn warning_that_has_waited_during_a_pause_does_not_seem_later_than_its_refutation() {
    for is_passed_on in [false, true] {
        let mut cluster = returning_beside_a_new_machine();
        let now = cluster.now + Duration::from_secs(20);
        let node = &mut cluster.hosts[0].node;
        node.protocols.notice_pause(now);
        let council = node.council();
        let (id, ended) = (council.record().cluster, council.as_inferred_end());
        if is_passed_on {
            node.handle_ended(
                now,
                ToldEnd { ended, leases_ms: 0, age_ms: 5_000, is_final: true, id: 1 },
            );
        } else {
            let founder = council.mark().written_into(id ^ 1 << 32);
            node.handle_told_claim(
                now,
                address(2),
                &Inquiry { founder, founder_age_ms: 5_000, ..Inquiry::without_news(id, 9) },
            );
        }
        let (council, refuted_at) = (node.council(), now - Duration::from_secs(10));
        assert!(council.has_news_of_end_since(cluster.now - Duration::from_secs(1)));
        assert!(!council.has_news_of_end_since(refuted_at), "{is_passed_on}");
    }
}

/// The reader was paused, so its reading may be from long before the doubt.
#[test]
fn second_reading_counts_only_if_it_has_begun_during_the_doubt() {
    for (span_ms, ends) in [(10_000, true), (30_000, false)] {
        let mut cluster = doubting_beside_a_spare();
        let council = &mut cluster.hosts[0].node.protocols.council;
        let founder = council.mark().written_into(council.record().cluster ^ 1 << 32);
        council.note_told_claim(cluster.now, ToldClaim { founder, read_at: cluster.now, span_ms });
        cluster.run_without_leader(45_000);
        assert_eq!(cluster.hosts[0].node.council().ended().is_some(), ends);
    }
}

/// The member has no command, and has only heard of the later reading.
#[test]
fn member_that_knows_of_a_later_reading_refutes_a_doubt() {
    let mut cluster = doubting_beside_a_spare();
    cluster.hosts[1].node.set_checks_end(false);
    cluster.hosts[1].node.protocols.council.note_held_claim(cluster.now, 0);
    cluster.run(20_000);
    assert_eq!(cluster.leader(), Some(0));
}

/// Two members have read the claim long ago. Their datagrams have waited in the socket of the paused voter, so the
/// readings seem new.
#[test]
fn readings_that_arrive_after_a_pause_do_not_end_the_council() {
    let mut cluster = returning_beside_a_new_machine();
    for pause_ms in [0, 18_000, 18_000] {
        cluster.now += Duration::from_millis(pause_ms);
        let (now, protocols) = (cluster.now, &mut cluster.hosts[0].node.protocols);
        protocols.notice_pause(now);
        let council = &mut protocols.council;
        let founder = council.mark().written_into(council.record().cluster ^ 1 << 32);
        for age_ms in [2_000, 0] {
            let read_at = now - Duration::from_millis(age_ms);
            council.note_told_claim(now, ToldClaim { founder, read_at, span_ms: 0 });
        }
        cluster.run_without_leader(30_000);
    }
    assert!(cluster.hosts[0].node.council().ended().is_none());
}

#[test]
fn voters_learn_of_a_reading_although_the_first_datagrams_are_lost() {
    let mut cluster = founded_with_a_member();
    let before = cluster.now;
    cluster.run(100);
    cluster.hosts[3].cut = true;
    cluster.hosts[3].node.dismiss_told_end(cluster.now);
    cluster.run(1_200);
    cluster.hosts[3].cut = false;
    cluster.run(3_000);
    assert!(
        cluster.hosts.iter().all(|it| it.node.council().held_since(cluster.now, before).is_some())
    );
}

#[test]
fn reading_that_names_the_council_counts_from_its_start() {
    let mut cluster = founded_with_a_member();
    cluster.hosts[3].node.note_claim_read_at(cluster.now);
    cluster.run(5_000);
    cluster.hosts[3].node.dismiss_told_end(cluster.now);
    cluster.run(100);
    for host in &cluster.hosts {
        let held = host.node.council().held_since(cluster.now, Instant::ZERO);
        assert_eq!(held.map(|it| it.age_ms), Some(5_100));
    }
}

/// The voter has led without a reading, or has had one, and then leaves its vote to the new machine.
#[test]
fn new_voter_inherits_whether_its_council_leads_without_a_reading() {
    for has_read in [false, true] {
        let mut cluster = leading_beside_a_member(has_read);
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_until("a successor", |it| it.leader() == Some(1));
        cluster.remove(0);
        cluster.start(9, None);
        cluster.run(10_000);
        let now = cluster.now;
        read_on_the_last_host(&mut cluster, now);
        cluster.run(20_000);
        assert_eq!(has_given_way(&cluster), !has_read);
    }
}

#[test]
fn founder_counts_its_claim_as_held() {
    let mut cluster = Cluster { id: Some(CLAIMANT), ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.note_claim_read_at(cluster.now);
    cluster.hosts[0].node.note_founder_in_claim(CLAIMANT);
    cluster.found_at_once(0);
    cluster.run_until("a leader", |it| it.leader().is_some());
    assert!(cluster.hosts[0].node.council().held_since(cluster.now, Instant::ZERO).is_some());
}

fn assert_leads_on(cluster: &mut Cluster) {
    for _ in 0..300 {
        cluster.run(100);
        assert_eq!(cluster.leader(), Some(0));
    }
}

/// The store has failed for all nodes since that reading. It may have either claim when it returns.
#[test]
fn old_reading_of_a_new_machine_keeps_the_voter_from_leading_until_the_next_one() {
    for is_repaired in [true, false] {
        let mut cluster = returning_beside_a_new_machine();
        let read_at = cluster.now - Duration::from_secs(15);
        read_on_the_last_host(&mut cluster, read_at);
        cluster.hosts[1].node.pass_end_check(cluster.now);
        cluster.run_without_leader(100_000);
        assert!(cluster.hosts[0].node.council().ended().is_none());
        let now = cluster.now;
        if is_repaired {
            read_on_the_voter(&mut cluster, now);
            cluster.run_until("a leader", |it| it.leader() == Some(0));
        } else {
            read_on_the_last_host(&mut cluster, now);
            run_until_the_end(&mut cluster);
        }
    }
}

/// Only a member can read the claim, and does so again after a while.
#[test]
fn all_voters_forget_their_council_when_a_new_reading_confirms_an_old_one() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let before = cluster.now;
    (1..=3).for_each(|host| cluster.restart_host(host));
    cluster.start(9, None);
    cluster.run(30_000);
    read_on_the_last_host(&mut cluster, before);
    cluster.run(3_000);
    cluster.run_without_leader(60_000);
    let now = cluster.now;
    read_on_the_last_host(&mut cluster, now);
    cluster.run_without_leader(45_000);
    assert!(has_ended(&cluster));
}

/// The store has failed since that reading.
#[test]
fn member_tells_of_an_old_reading_whose_mark_replaces_the_council_that_it_knows() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let node = &mut cluster.hosts[1].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    let own = node.council().mark().written_into(id);
    let later = ClaimMark::of(id | 5, term.next_generation().unwrap()).written_into(id);
    for (founder, told) in [(own, 0), (later, later)] {
        node.note_claim_read_at(cluster.now);
        node.note_founder_in_claim(founder);
        let then = cluster.now + Duration::from_secs(60);
        assert_eq!(node.claim_checks.readings.to_tell(then, node.council(), false).founder, told);
    }
}

#[test]
fn rules_for_late_readings_are_needed() {
    assert_needed(
        Rule::WarnLeader,
        leader_without_a_reading_gives_way_to_the_claim_that_a_late_member_has_read,
    );
    assert_needed(
        Rule::ShareHeldClaim,
        new_voter_inherits_whether_its_council_leads_without_a_reading,
    );
    assert_needed(
        Rule::AwaitSecondReading,
        old_reading_of_a_new_machine_keeps_the_voter_from_leading_until_the_next_one,
    );
}
