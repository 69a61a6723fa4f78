//! A voter holds the inquiry for a candidate of the first release that has a newer version.

use super::*;
use crate::council::ClaimMark;

/// Host 2 runs the first release. Host 1 can read the claim, and has missed a version. Both return, and host 3 is lost.
/// Afterwards, host 2 has the position 0, and host 1 has begun its inquiry.
fn returning_with_an_old_candidate() -> Cluster {
    let mut cluster =
        Cluster { first_release: [2].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    let off = cluster.remove(0);
    cluster.run(5_000);
    cluster.remove(cluster.position(3));
    cluster.hosts.push(off);
    [2, 1].into_iter().for_each(|host| cluster.restart_host(host));
    cluster.hosts[1].node.set_checks_end(true);
    cluster.run_until("an inquiry", |it| it.hosts[1].node.end_check_since().is_some());
    cluster
}

fn is_elected(cluster: &Cluster) -> bool {
    cluster.hosts[0].node.council().role() == Role::Leader
}

#[test]
fn voter_elects_the_old_candidate_only_after_its_reading_or_the_time_for_that() {
    for store_answers in [true, false] {
        let mut cluster = returning_with_an_old_candidate();
        cluster.run(8_000);
        assert!(!is_elected(&cluster));
        if store_answers {
            cluster.hosts[1].node.pass_end_check(cluster.now);
        }
        let ms = cluster.run_until("an election", is_elected);
        assert!(ms < if store_answers { 2_000 } else { 10_000 }, "{ms}");
    }
}

#[test]
fn voter_forgets_a_recovered_council_before_it_elects_the_old_candidate() {
    let mut cluster = returning_with_an_old_candidate();
    let node = &mut cluster.hosts[1].node;
    let Record { cluster: id, term, .. } = *node.council().record();
    let later = Term::from_token(term.token() + (1 << 40)).unwrap();
    node.handle_own_claim(cluster.now, ClaimMark::of(id | 5, later).written_into(id));
    assert!(node.council().ended().is_some());
}

#[test]
fn old_candidate_is_elected_in_a_term_of_the_present_time_after_a_removal() {
    let mut cluster = returning_with_an_old_candidate();
    let node = &mut cluster.hosts[1].node;
    let unix_secs = cluster.now.as_micros() / 1_000_000 + 86_400;
    node.handle_unix_time(cluster.now, unix_secs * 1_000);
    let present = Term::at_unix_secs(unix_secs);
    let council = node.council();
    assert!(council.record().term < present);
    let claim = council.mark().written_after_removal(council.record().cluster);
    node.handle_own_claim(cluster.now, claim);
    node.pass_end_check(cluster.now);
    cluster.run_until("an election", is_elected);
    assert!(cluster.hosts[0].node.council().record().term > present);
}
