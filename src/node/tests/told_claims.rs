//! A member reads the founding claim in an inquiry, and tells voters that cannot read it.

use super::last_node::CLAIMANT;
use super::old_elections::is_elected;
use super::*;
use crate::council::{ClaimMark, EndedCouncil, Inquiry, Reading, ToldClaim, Version};

/// A new machine tells the host at this position of the mark of a recovery.
pub(super) fn tell_of_a_recovery(cluster: &mut Cluster, at: usize) {
    tell_of_an_earlier_reading(cluster, at, 0);
}

fn tell_of_an_earlier_reading(cluster: &mut Cluster, at: usize, age_ms: u64) {
    let council = &mut cluster.hosts[at].node.protocols.council;
    let Record { cluster: id, term, .. } = *council.record();
    let founder = ClaimMark::of(id | 5, term.next_generation().unwrap()).written_into(id);
    let read_at = cluster.now - Duration::from_millis(age_ms);
    council.note_told_claim(cluster.now, ToldClaim { founder, read_at, span_ms: 0 });
}

/// The only voter has restarted, and its command fails. The member is a new machine, and has just been asked to read
/// the claim.
pub(super) fn returning_beside_a_new_machine() -> Cluster {
    let mut cluster = Cluster { id: Some(CLAIMANT), ..Cluster::new() };
    cluster.start(1, None);
    cluster.hosts[0].node.handle_unix_time(cluster.now, 1_800_000_000_000);
    cluster.found_at_once(0);
    cluster.id = None;
    cluster.run(20_000);
    cluster.restart_host(1);
    cluster.hosts[0].node.set_checks_end(true);
    cluster.start(2, None);
    cluster.hosts[1].node.set_checks_end(true);
    cluster.run_until("a check", |it| it.hosts[1].node.end_check_since().is_some());
    assert!(!cluster.hosts[1].node.knows_council());
    cluster
}

/// The new machine reads a claim of this kind.
pub(super) fn read_on_the_new_machine(cluster: &mut Cluster, case: &str) {
    let council = cluster.hosts[0].node.council();
    let Record { cluster: id, term, .. } = *council.record();
    let later = term.next_generation().unwrap();
    let founder = match case {
        "confirms" => council.mark().written_into(id),
        "removal" => council.mark().written_after_removal(id),
        "recovery" => ClaimMark::of(id | 5, later).written_into(id),
        "later generation" => ClaimMark::of(id, later).written_into(id),
        _ => council.mark().written_into(id ^ 1 << 32),
    };
    let node = &mut cluster.hosts[1].node;
    node.note_founder_in_claim(founder);
    node.pass_end_check(cluster.now);
}

#[test]
fn reading_of_a_new_machine_allows_a_handover_only_if_it_confirms_the_council() {
    for case in ["confirms", "removal", "recovery", "later generation", "other founder"] {
        let mut cluster = returning_beside_a_new_machine();
        cluster.hosts[0].node.leave(cluster.now);
        read_on_the_new_machine(&mut cluster, case);
        cluster.run(3_000);
        assert_eq!(cluster.hosts[1].node.council().has_vote(), case == "confirms", "{case}");
    }
}

/// The new machine may be gone before it learns of the council.
#[test]
fn elected_node_gives_way_to_the_claim_that_a_new_machine_has_read() {
    for case in ["recovery", "later generation", "other founder"] {
        let mut cluster = returning_beside_a_new_machine();
        read_on_the_new_machine(&mut cluster, case);
        cluster.run(1_500);
        cluster.remove(1);
        run_until_the_end(&mut cluster);
    }
}

/// The store is from a backup.
#[test]
fn elected_node_ignores_the_claim_of_its_predecessor_that_a_new_machine_has_read() {
    let mut cluster = returning_beside_a_new_machine();
    let node = &mut cluster.hosts[0].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    node.note_predecessor(EndedCouncil { cluster: id ^ 1 << 32, term });
    read_on_the_new_machine(&mut cluster, "other founder");
    cluster.run_until("a leader", |it| it.leader() == Some(0));
}

/// The voters of such a council know of no end. They may have returned after a removal of the claim.
#[test]
fn claim_of_a_council_that_was_lost_does_not_count_as_a_backup() {
    for case in ["inferred end", "end after a recovery"] {
        let mut cluster = returning_beside_a_new_machine();
        let node = &mut cluster.hosts[0].node;
        let Record { cluster: id, term, .. } = *node.council().record();
        node.note_predecessor(if case == "inferred end" {
            EndedCouncil { cluster: id ^ 1 << 32, term }.inferred()
        } else {
            EndedCouncil { cluster: id ^ 1 << 32 | 5, term: term.next_generation().unwrap().next() }
        });
        read_on_the_new_machine(&mut cluster, "other founder");
        run_until_the_end(&mut cluster);
    }
}

/// Whether the first host has given its council up, or doubts it.
pub(super) fn has_given_way(cluster: &Cluster) -> bool {
    let council = cluster.hosts[0].node.council();
    council.ended().is_some() || council.doubts_until().is_some()
}

/// The first host forgets its council, at the latest after a second reading. No node leads before that.
pub(super) fn run_until_the_end(cluster: &mut Cluster) {
    cluster.run_without_leader(45_000);
    assert!(has_given_way(cluster));
    if cluster.hosts[0].node.council().ended().is_none() {
        tell_of_a_recovery(cluster, 0);
    }
    cluster.run_until("the end", |it| {
        assert_eq!(it.leader(), None);
        it.hosts[0].node.council().ended().is_some()
    });
}

/// The voter's reading has begun at this instant, and has found its own claim.
pub(super) fn read_on_the_voter(cluster: &mut Cluster, began_at: Instant) {
    let node = &mut cluster.hosts[0].node;
    let founder = node.council().mark().written_into(node.council().record().cluster);
    node.note_claim_read_at(began_at);
    node.handle_own_claim(cluster.now, founder);
    if node.end_check_since().is_some_and(|since| began_at >= since) {
        node.dismiss_told_end(cluster.now);
        node.pass_end_check(cluster.now);
    }
}

/// An operator has removed the claim right after the reading of the new machine, and the voter's command is slow.
#[test]
fn later_reading_refutes_the_claim_that_a_new_machine_has_read() {
    for case in ["recovery", "other founder"] {
        let mut cluster = returning_beside_a_new_machine();
        read_on_the_new_machine(&mut cluster, case);
        cluster.run(10);
        let began_at = cluster.now;
        cluster.run(5_000);
        assert!(cluster.hosts[0].node.past().doubts_end, "{case}: it outlasts a restart");
        read_on_the_voter(&mut cluster, began_at);
        cluster.run_until("a leader", |it| it.leader() == Some(0));
    }
}

/// The claim has changed between the two readings. The voter has its answer before or after the news.
#[test]
fn earlier_reading_does_not_refute_the_claim_that_a_new_machine_has_read() {
    for is_answer_late in [false, true] {
        let mut cluster = returning_beside_a_new_machine();
        let began_at = cluster.now;
        cluster.run(100);
        if !is_answer_late {
            read_on_the_voter(&mut cluster, began_at);
        }
        read_on_the_new_machine(&mut cluster, "recovery");
        cluster.run(1_000);
        if is_answer_late {
            let term = cluster.hosts[0].node.council().record().term;
            read_on_the_voter(&mut cluster, began_at);
            assert_eq!(cluster.hosts[0].node.council().record().term, term, "it overtakes no mark");
        }
        run_until_the_end(&mut cluster);
    }
}

/// The voter has made a missing claim again, and the answer is slow. Meanwhile a recovery has replaced that claim.
#[test]
fn slow_answer_with_a_removal_does_not_refute_a_later_reading() {
    let mut cluster = returning_beside_a_new_machine();
    let began_at = cluster.now;
    cluster.run(3_000);
    let node = &mut cluster.hosts[0].node;
    let founder = node.council().mark().written_after_removal(node.council().record().cluster);
    node.note_claim_read_at(began_at);
    node.handle_own_claim(cluster.now, founder);
    node.dismiss_told_end(cluster.now);
    node.pass_end_check(cluster.now);
    tell_of_an_earlier_reading(&mut cluster, 0, 1_000);
    run_until_the_end(&mut cluster);
}

/// The voter's command fails. One member has made the claim again, and another one has read a mark 1 s ago.
#[test]
fn told_removal_refutes_only_a_reading_from_before_it() {
    for (removal_age_ms, ends) in [(500, false), (2_000, true)] {
        let mut cluster = returning_beside_a_new_machine();
        cluster.remove(1);
        let council = &mut cluster.hosts[0].node.protocols.council;
        let told = Inquiry { from: 9, removal_age_ms, ..council.removal_news(cluster.now) };
        council.handle_removal(cluster.now, &told);
        tell_of_an_earlier_reading(&mut cluster, 0, 1_000);
        cluster.run(45_000);
        assert_eq!(has_given_way(&cluster), ends, "{removal_age_ms}");
    }
}

/// Only one voter has the command. Its first reading has begun too early, and each takes 9 s.
#[test]
fn voters_without_the_command_doubt_a_told_claim_for_as_long_as_the_reader() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.restart_for_the_first_host();
    cluster.hosts[0].node.set_checks_end(true);
    cluster.run_until("an election", is_elected);
    let mut began_at = cluster.now;
    cluster.run(500);
    let elected = cluster.hosts.iter().position(|it| it.node.council().role() == Role::Leader);
    tell_of_a_recovery(&mut cluster, elected.unwrap());
    for _ in 0..2 {
        cluster.run_without_leader(9_000);
        assert!(cluster.hosts.iter().all(|it| it.node.past().doubts_end));
        read_on_the_voter(&mut cluster, began_at);
        began_at = cluster.now;
    }
    cluster.run_until("a leader", |it| it.leader().is_some());
}

/// The elected node has no command, so only its doubt keeps it from leading. The reading takes about 8 s, and shows a
/// removal.
#[test]
fn slow_reading_of_a_follower_refutes_the_doubt_of_the_elected_node() {
    for reading_ms in (8_000..8_250).step_by(50) {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        for host in 1..=3 {
            cluster.restart_host(host);
            cluster.hosts[2].node.handle_unix_time(cluster.now, 1_800_000_000_000);
        }
        cluster.run_until("an election", is_elected);
        let elected = cluster.hosts.iter().position(|it| it.node.council().role() == Role::Leader);
        cluster.hosts.swap(1, elected.unwrap());
        cluster.hosts[0].node.set_checks_end(true);
        tell_of_a_recovery(&mut cluster, 1);
        cluster.run_without_leader(20_000);
        let began_at = cluster.now;
        cluster.run_without_leader(reading_ms);
        let (id, node) = (cluster.cluster_id(), &mut cluster.hosts[0].node);
        assert!(node.end_check_since().is_none_or(|since| since <= began_at));
        node.note_claim_read_at(began_at);
        node.handle_own_claim(cluster.now, node.council().mark().written_after_removal(id));
        node.dismiss_told_end(cluster.now);
        node.pass_end_check(cluster.now);
        cluster.run_until("a leader", |it| it.leader().is_some());
        let term = cluster.hosts[cluster.leader().unwrap()].node.council().record().term;
        assert!(term >= Term::at_unix_secs(1_800_000_000), "{reading_ms}");
    }
}

/// The first reading has begun too early, and each takes 9 s.
#[test]
fn doubt_lasts_until_the_next_reading_if_the_first_one_has_named_the_council() {
    let mut cluster = returning_beside_a_new_machine();
    let mut began_at = cluster.now;
    cluster.run(100);
    read_on_the_new_machine(&mut cluster, "other founder");
    for _ in 0..2 {
        cluster.run_without_leader(9_000);
        read_on_the_voter(&mut cluster, began_at);
        began_at = cluster.now;
    }
    cluster.run_until("a leader", |it| it.leader() == Some(0));
}

/// All voters have read their own claim, or have made it again. Then a member tells the elected node of a newer one.
#[test]
fn all_voters_doubt_the_newer_claim_of_which_the_elected_node_is_told() {
    for is_removed in [false, true] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        cluster.restart_for_the_first_host();
        cluster.hosts.iter_mut().for_each(|host| host.node.set_checks_end(true));
        cluster.run_until("an election", is_elected);
        cluster.run(500);
        for host in &mut cluster.hosts {
            let (mark, id) = (host.node.council().mark(), host.node.council().record().cluster);
            let founder =
                if is_removed { mark.written_after_removal(id) } else { mark.written_into(id) };
            host.node.note_claim_read_at(cluster.now);
            host.node.handle_own_claim(cluster.now, founder);
            host.node.dismiss_told_end(cluster.now);
            host.node.pass_end_check(cluster.now);
        }
        let mut told_at = None;
        for step in 0..300 {
            cluster.hosts.iter_mut().for_each(|host| host.node.wait_for_seeds(cluster.now));
            cluster.run(10);
            let elected =
                cluster.hosts.iter().position(|it| it.node.council().role() == Role::Leader);
            if let Some(at) = elected.filter(|_| step >= 200 && told_at.is_none()) {
                // The member's reading has ended a second ago.
                tell_of_an_earlier_reading(&mut cluster, at, 1_000);
                told_at = Some(step);
            }
        }
        assert!(cluster.hosts.iter().all(|it| it.node.past().doubts_end), "{is_removed}");
        cluster.run_without_leader(20_000);
    }
}

/// The reader tells them at the very start of the inquiry, and is gone before they have stored their votes.
#[test]
fn voters_with_slow_disks_remember_the_mark_until_one_is_elected() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.restart_for_the_first_host();
    cluster.hosts.iter_mut().for_each(|host| host.write_time = Duration::from_secs(4));
    cluster.run_until("an inquiry", |it| it.hosts[0].node.inquires_since().is_some());
    assert!(!is_elected(&cluster));
    tell_of_a_recovery(&mut cluster, 0);
    run_until_the_end(&mut cluster);
}

/// A member has been in the later generation, and tells of it before the first election.
#[test]
fn founder_from_a_snapshot_does_not_rise_into_the_generation_of_the_mark() {
    let mut cluster = returning_beside_a_new_machine();
    cluster.restart_host(1);
    let node = &mut cluster.hosts[1].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    let later = Version { term: term.next_generation().unwrap().next(), seq: 0 };
    let addresses = [address(2)].into_iter().collect();
    let told = Announcement { cluster: id, leader_id: 0, id: later, promise_ms: 1_500, addresses };
    node.handle_announcement(cluster.now, address(2), told, None);
    cluster.run_until("an election", |it| it.hosts[1].node.council().role() == Role::Leader);
    assert_eq!(cluster.hosts[1].node.council().record().term.generation(), term.generation());
}

/// The trace would let a new machine replace the claim, although the council may live with other voters.
#[test]
fn voter_from_a_snapshot_leaves_no_trace_if_its_council_has_a_later_generation() {
    for (case, leaves_trace) in [("recovery", true), ("later generation", false)] {
        let mut cluster = returning_beside_a_new_machine();
        read_on_the_new_machine(&mut cluster, case);
        run_until_the_end(&mut cluster);
        let lease = cluster.hosts[0].node.last_lease_of_forgotten_council();
        assert_eq!(lease.is_some(), leaves_trace, "{case}");
    }
}

#[test]
fn rules_for_a_claim_that_replaces_the_council_are_needed() {
    assert_needed(
        Rule::JudgeToldClaim,
        elected_node_gives_way_to_the_claim_that_a_new_machine_has_read,
    );
    assert_needed(
        Rule::DoubtToldClaim,
        later_reading_refutes_the_claim_that_a_new_machine_has_read,
    );
    assert_needed(
        Rule::NoTraceWhenOutrun,
        voter_from_a_snapshot_leaves_no_trace_if_its_council_has_a_later_generation,
    );
}

/// Its first reading may have shown that this council is replaced.
#[test]
fn new_machine_reads_the_claim_again_when_it_learns_of_the_council() {
    let mut cluster = returning_beside_a_new_machine();
    cluster.hosts.iter_mut().for_each(|host| host.node.pass_end_check(cluster.now));
    cluster.run_until("the council", |it| it.hosts[1].node.knows_council());
    cluster.run(300);
    let told = cluster.hosts[1].node.council().inquiry(cluster.now).unwrap();
    assert_eq!(told.reading, Reading::UnderWay);
}

/// The clocks of the voter stand still after its reading has begun. So a member's later reading seems to be earlier.
#[test]
fn reading_from_before_a_disruption_outdates_no_told_one() {
    let mut cluster = returning_beside_a_new_machine();
    let began_at = cluster.now;
    read_on_the_voter(&mut cluster, began_at);
    cluster.run(100);
    cluster.hosts[0].node.handle_disruption(cluster.now, None);
    cluster.run_until("a new inquiry", |it| it.hosts[0].node.inquires_since().is_some());
    let age_ms = cluster.now.since(began_at).as_millis() + 1_000;
    tell_of_an_earlier_reading(&mut cluster, 0, age_ms);
    run_until_the_end(&mut cluster);
}

#[test]
fn replaced_council_leads_if_a_reading_keeps_its_age_over_a_disruption() {
    assert_needed(Rule::DisruptionIsPause, reading_from_before_a_disruption_outdates_no_told_one);
}

/// An operator has repaired the claim, and the store fails before the machines are paused.
#[test]
fn outdated_reading_stays_outdated_after_a_disruption() {
    let mut cluster = returning_beside_a_new_machine();
    read_on_the_new_machine(&mut cluster, "other founder");
    cluster.run(1_500);
    let began_at = cluster.now;
    read_on_the_voter(&mut cluster, began_at);
    cluster.run(15_000);
    assert_eq!(cluster.leader(), Some(0));
    let now = cluster.now;
    cluster.hosts.iter_mut().for_each(|host| host.node.handle_disruption(now, None));
    cluster.run(30_000);
    assert_eq!(cluster.leader(), Some(0));
}
