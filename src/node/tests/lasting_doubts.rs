//! The store fails while voters doubt an end. So no node may lead, but voters may still have to be replaced.

use super::late_readings::{doubting_beside_a_spare, founded_with_a_member};
use super::told_claims::{read_on_the_voter, returning_beside_a_new_machine};
use super::*;
use crate::council::{Council, Now, Past, ToldClaim};

/// The founder in the marked claim of a council with another origin.
fn other_founder(council: &Council) -> u64 {
    council.mark().written_into(council.record().cluster ^ 1 << 32)
}

/// The host at this position begins to doubt the claim of another founder.
fn begin_doubt(cluster: &mut Cluster, at: usize) {
    let council = &mut cluster.hosts[at].node.protocols.council;
    let founder = other_founder(council);
    council.doubt_told_claim(cluster.now, ToldClaim { founder, read_at: cluster.now, span_ms: 0 });
}

/// Restarts a host with a stored doubt. Returns its position.
fn restart_in_doubt(cluster: &mut Cluster, host: u8) -> usize {
    let old = cluster.remove(cluster.position(host));
    let at = cluster.start(host, old.disk.as_ref());
    let past = Past { doubts_end: true, news: host.into(), ..Past::NONE };
    cluster.hosts[at].node.restore_past(cluster.now, &past);
    at
}

#[test]
fn voter_that_leaves_hands_a_lasting_doubt_on_with_its_vote() {
    for restarts in [false, true] {
        let mut cluster = doubting_beside_a_spare();
        if restarts {
            cluster.restart_host(1);
            cluster.hosts.swap(0, 1);
            cluster.run_without_leader(15_000);
        }
        cluster.hosts[0].node.leave(cluster.now);
        cluster.run_without_leader(25_000);
        assert!(!cluster.remove(0).node.council().has_vote(), "{restarts}");
        cluster.run_without_leader(60_000);
        let now = cluster.now;
        read_on_the_voter(&mut cluster, now);
        cluster.run_until("a leader", |it| it.leader() == Some(0));
    }
}

#[test]
fn voter_that_leaves_does_not_wait_for_the_whole_time_of_a_doubt() {
    let mut cluster = returning_beside_a_new_machine();
    cluster.run_until("a leader", |it| it.leader().is_some());
    begin_doubt(&mut cluster, 0);
    cluster.hosts[0].node.leave(cluster.now);
    cluster.run_without_leader(2_500);
    assert!(!cluster.hosts[1].node.council().has_vote());
    cluster.run_without_leader(4_000);
    assert!(!cluster.remove(0).node.council().has_vote());
    cluster.run_without_leader(60_000);
}

/// Any other datagram may be lost, or arrive after the write of the record.
#[test]
fn doubt_arrives_in_the_datagram_that_brings_the_state() {
    let mut cluster = doubting_beside_a_spare();
    let (now, spare) = (cluster.now, cluster.hosts[1].node.council().me());
    let council = &mut cluster.hosts[0].node.protocols.council;
    let clocks = Now { mono: now, window: None };
    council.change_voters(&clocks, &[spare].into_iter().collect()).unwrap();
    let mut buffer = [0; MTU_BYTES];
    for from in [0, 1].repeat(20) {
        let sender = &mut cluster.hosts[from];
        sender.run_disk(now);
        let Some(Transmit { len, .. }) = sender.node.poll_transmit(now, &mut buffer) else {
            continue;
        };
        let (address, receiver) = (sender.address, &mut cluster.hosts[1 - from].node);
        receiver.handle_datagram(now, address, &buffer[..len]).unwrap();
        assert_eq!(receiver.past().doubts_end, from == 1 || receiver.council().has_council());
    }
    assert!(cluster.hosts[1].node.council().has_vote());
}

/// Host 3 is an old voter. The new voter at host 8 stores nothing after it has learned the state.
#[test]
fn new_voter_that_misses_its_change_has_the_doubt_and_does_not_delay_that_change() {
    let mut cluster =
        Cluster { first_release: [3].into(), ..Cluster::new() }.found_with_the_claim(1_000);
    begin_doubt(&mut cluster, 0);
    let spare = cluster.start(8, None);
    cluster.run(20_000);
    cluster.hosts[spare].write_time = Duration::from_millis(200);
    cluster.hosts[1].node.leave(cluster.now);
    let is_joint =
        |it: &Cluster| it.hosts[0].node.council().record().state.configuration.is_joint();
    cluster.hosts[0].write_time = Duration::from_millis(50);
    cluster.run_until("a joint configuration", is_joint);
    let learner = cluster.remove(spare);
    cluster.run(1_000);
    assert_eq!(cluster.voters(0), [1, 3, 8]);
    let spare = cluster.start(8, learner.disk.as_ref());
    let node = &mut cluster.hosts[spare].node;
    node.restore_past(cluster.now, &learner.node.past());
    assert!(!node.council().has_vote() && node.council().has_resumed_doubt());
}

#[test]
fn learner_drops_its_doubt_when_a_node_leads() {
    let mut cluster = doubting_beside_a_spare();
    let (now, spare) = (cluster.now, cluster.hosts[1].node.council().me());
    cluster.hosts[1].disk_hangs = true;
    cluster.hosts[1].node.set_checks_end(false);
    let council = &mut cluster.hosts[0].node.protocols.council;
    let target = [spare].into_iter().collect();
    council.change_voters(&Now { mono: now, window: None }, &target).unwrap();
    cluster.run(12_000);
    assert!(cluster.hosts[1].node.past().doubts_end);
    // No node knows of this reading afterwards.
    cluster.hosts[0].node.protocols.council.refute_doubt(cluster.now);
    cluster.run(5_000);
    assert!(!cluster.hosts[1].node.past().doubts_end);
}

/// The voters that do not restart have missed the doubt. With `is_one_lost`, one of these is gone.
#[test]
fn voters_that_have_restarted_during_a_doubt_leave_one_by_one_without_losing_it() {
    for (doubters, is_one_lost) in [(3, false), (2, false), (1, true)] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        if is_one_lost {
            cluster.remove(cluster.position(1));
        }
        for host in 4 - doubters..=3 {
            // A lease of the others would refute the doubt.
            let at = restart_in_doubt(&mut cluster, host);
            cluster.hosts[at].cut = true;
            cluster.run(1_500);
        }
        cluster.run(2_000);
        cluster.hosts.iter_mut().for_each(|host| host.cut = false);
        (7..=9).for_each(|host| _ = cluster.start(host, None));
        cluster.run(3_000);
        for host in (1..=3).rev().filter(|host| *host > 1 || !is_one_lost) {
            let at = cluster.position(host);
            cluster.hosts[at].node.leave(cluster.now);
            cluster.run_without_leader(25_000);
            assert!(!cluster.remove(at).node.council().has_vote(), "{doubters}: host {host}");
        }
        cluster.run_without_leader(60_000);
        let now = cluster.now;
        cluster.hosts[0].node.note_claim_read_at(now);
        cluster.hosts[0].node.dismiss_told_end(now);
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

/// The others have seen that doubt refuted.
#[test]
fn voter_that_leaves_does_not_spread_a_resumed_doubt_while_the_others_are_a_quorum() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    let at = restart_in_doubt(&mut cluster, 3);
    cluster.hosts[at].cut = true;
    cluster.run(12_000);
    cluster.hosts[at].node.leave(cluster.now);
    cluster.run(3_000);
    cluster.hosts[at].cut = false;
    cluster.run(29_000);
    assert!(cluster.leader().is_some());
}

#[test]
fn no_member_names_an_elected_node_that_doubts() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    cluster.start(8, None);
    cluster.run(10_000);
    let leader = cluster.leader().unwrap();
    let count_naming = |it: &Cluster| {
        let others = it.hosts.iter().enumerate().filter(|(at, _)| *at != leader);
        others.filter(|(_, host)| host.node.leader(it.now, None).leader.is_some()).count()
    };
    begin_doubt(&mut cluster, leader);
    for _ in 0..60 {
        cluster.run(1_000);
        assert_eq!(count_naming(&cluster), 0);
        assert!(cluster.hosts.iter().all(|host| host.node.doubts_end(cluster.now)));
    }
    cluster.hosts[leader].node.dismiss_told_end(cluster.now);
    cluster.run(3_000);
    assert_eq!(count_naming(&cluster), 3);
}

/// A reading of this host names its council.
fn read_own_claim(cluster: &mut Cluster, host: u8) {
    let at = cluster.position(host);
    cluster.hosts[at].node.note_claim_read_at(cluster.now);
    cluster.hosts[at].node.dismiss_told_end(cluster.now);
}

/// Only one other voter is left when host 3 returns. With `is_replaced`, that one has got its vote after the
/// refutation.
#[test]
fn voter_that_was_off_learns_that_its_doubt_was_refuted() {
    for is_replaced in [false, true] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        begin_doubt(&mut cluster, 0);
        cluster.run(2_000);
        let off = cluster.remove(cluster.position(3));
        read_own_claim(&mut cluster, 1);
        cluster.run(2_000);
        if is_replaced {
            let spare = cluster.start(8, None);
            let voters = cluster.hosts[0].node.council().record().state.configuration.old_set();
            let kept = voters.iter().filter(|it| it.address != address(2)).copied();
            let target = kept.chain([cluster.hosts[spare].node.council().me()]).collect();
            cluster.run(1_000);
            let (clocks, leader) = (Now { mono: cluster.now, window: None }, &mut cluster.hosts[0]);
            leader.node.protocols.council.change_voters(&clocks, &target).unwrap();
            cluster.run(1_000);
            assert!(cluster.hosts[spare].node.council().has_refuted(off.node.past().news));
        } else {
            cluster.remove(0);
            cluster.start_with_disk_of(&off, 3);
            cluster.run_until("a leader", |it| it.leader().is_some());
        }
    }
}

/// The claim has been repaired, and has been replaced again. Only host 3 has been told of the second change.
#[test]
fn refutation_of_a_first_reading_does_not_end_the_doubt_of_a_later_one() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    begin_doubt(&mut cluster, 0);
    cluster.run(1_000);
    let at = cluster.position(3);
    cluster.hosts[at].cut = true;
    read_own_claim(&mut cluster, 1);
    cluster.run(3_000);
    begin_doubt(&mut cluster, at);
    let off = cluster.remove(at);
    cluster.remove(0);
    cluster.run(5_000);
    cluster.start_with_disk_of(&off, 3);
    cluster.run_without_leader(60_000);
}

#[test]
fn reading_that_has_refuted_a_doubt_outlasts_a_rolling_restart() {
    let mut cluster = founded_with_a_member();
    cluster.remove(cluster.position(8));
    begin_doubt(&mut cluster, 0);
    cluster.run(2_000);
    let at = cluster.position(3);
    cluster.hosts[at].cut = true;
    read_own_claim(&mut cluster, 1);
    for host in [1, 2] {
        cluster.run(8_000);
        let old = cluster.remove(cluster.position(host));
        cluster.start_with_disk_of(&old, host);
    }
    cluster.run_until("a leader", |it| it.leader().is_some());
    cluster.run(8_000);
    cluster.hosts.iter_mut().for_each(|host| host.cut = false);
    cluster.run(5_000);
    assert!(cluster.leader().is_some());
    assert!(cluster.hosts.iter().all(|host| !host.node.past().doubts_end));
}

/// The store fails after that reading, and the reader restarts twice. Only a real second reading may end the council.
#[test]
fn reading_of_another_claim_outlasts_a_restart_of_its_reader() {
    for is_new in [false, true] {
        let mut cluster = Cluster::founded_with_the_claim(1_000);
        cluster.start(8, None);
        cluster.run(10_000);
        let founder = other_founder(cluster.hosts[0].node.council());
        let voters = [1, 2, 3].map(|host| (cluster.remove(cluster.position(host)), host));
        if is_new {
            cluster.remove(0);
            cluster.start(8, None);
        }
        cluster.hosts[0].node.note_founder_in_claim(founder);
        let reader = cluster.remove(0);
        voters.iter().for_each(|(old, host)| _ = cluster.start_with_disk_of(old, *host));
        for _ in 0..2 {
            let at = cluster.start_with_disk_of(&reader, 8);
            cluster.run_without_leader(60_000);
            cluster.remove(at);
        }
        read_own_claim(&mut cluster, 1);
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

#[test]
fn only_voter_does_not_lead_after_a_restart_if_it_has_read_another_claim_before() {
    let mut cluster = returning_beside_a_new_machine();
    cluster.remove(1);
    let node = &mut cluster.hosts[0].node;
    node.note_founder_in_claim(other_founder(node.council()));
    let old = cluster.remove(0);
    cluster.start_with_disk_of(&old, 1);
    cluster.run_without_leader(60_000);
    read_own_claim(&mut cluster, 1);
    cluster.run_until("a leader", |it| it.leader().is_some());
}

/// One voter and the member are back before the others. The member reads a claim, and is gone when they return.
#[test]
fn reading_of_another_claim_outlasts_its_reader_whether_it_has_a_mark_or_not() {
    for (is_marked, is_new) in [(true, false), (false, false), (true, true), (false, true)] {
        let mut cluster = founded_with_a_member();
        let council = cluster.hosts[0].node.council();
        let other = council.record().cluster ^ 1 << 32 | 77;
        let founder = if is_marked { council.mark().written_into(other) } else { other };
        let voters = [1, 2, 3].map(|host| cluster.remove(cluster.position(host)));
        let member = cluster.remove(0);
        cluster.start_with_disk_of(&voters[0], 1);
        cluster.start(8, member.disk.as_ref().filter(|_| !is_new));
        cluster.run(5_000);
        cluster.hosts[1].node.note_founder_in_claim(founder);
        cluster.run(3_000);
        cluster.remove(1);
        (2..).zip(&voters[1..]).for_each(|(host, old)| _ = cluster.start_with_disk_of(old, host));
        cluster.run_without_leader(60_000);
        read_own_claim(&mut cluster, 2);
        cluster.run_until("a leader", |it| it.leader().is_some());
    }
}

/// All voters are away. The reader later finds that an operator has removed the claim.
#[test]
fn members_learn_at_once_of_a_reading_and_do_not_take_an_outdated_one_back() {
    let mut cluster = Cluster::founded_with_the_claim(1_000);
    (4..=9).for_each(|host| _ = cluster.start(host, None));
    cluster.run(10_000);
    (1..=3).for_each(|host| _ = cluster.remove(cluster.position(host)));
    cluster.run(60_000);
    let count_holders =
        |it: &Cluster| it.hosts.iter().filter(|host| host.node.past().other_founder != 0).count();
    let node = &mut cluster.hosts[0].node;
    node.note_founder_in_claim(node.council().record().cluster ^ 1 << 32 | 77);
    assert_eq!(node.past().other_founder, 0, "the cluster id does not show a claim");
    node.set_first_founder(node.council().record().cluster);
    cluster.run(50);
    assert_eq!(count_holders(&cluster), 6);
    cluster.run(5_000);
    cluster.hosts[0].node.note_founder_in_claim(0);
    cluster.run(20_000);
    assert_eq!(count_holders(&cluster), 5);
}

/// The answer of the store comes before the news of the other member, or after it.
#[test]
fn own_reading_outdates_that_of_another_member_only_if_it_has_begun_later() {
    for is_answer_first in [true, false] {
        let mut cluster = founded_with_a_member();
        let (now, node) = (cluster.now, &mut cluster.hosts[3].node);
        let other = other_founder(node.council());
        node.note_claim_read_at(now - Duration::from_secs(2));
        if is_answer_first {
            node.note_founder_in_claim(0);
        }
        let told = ToldClaim::inherited(other, now - Duration::from_secs(1));
        node.claim_checks.readings.inherit(&node.protocols.council, told);
        if !is_answer_first {
            node.note_founder_in_claim(0);
        }
        assert_eq!(node.past().other_founder, other);
    }
}

/// An operator has repaired the claim while the reader was off. The store fails afterwards.
#[test]
fn stored_reading_keeps_its_age() {
    let mut cluster = founded_with_a_member();
    let node = &mut cluster.hosts[3].node;
    node.note_founder_in_claim(other_founder(node.council()));
    let reader = cluster.remove(3);
    cluster.run(5_000);
    read_own_claim(&mut cluster, 1);
    cluster.run(5_000);
    let at = cluster.start_with_disk_of(&reader, 8);
    assert_ne!(cluster.hosts[at].node.past().other_founder, 0);
    cluster.run(10_000);
    assert_eq!(cluster.hosts[at].node.past().other_founder, 0);
}

/// The reader has joined the inquiry while its command ran.
#[test]
fn reading_from_before_a_check_refutes_only_earlier_news() {
    for (age_ms, is_refuted) in [(10_000, true), (25_000, false)] {
        let mut cluster = doubting_beside_a_spare();
        let (now, node) = (cluster.now, &mut cluster.hosts[0].node);
        node.protocols.council.begin_end_check(now);
        node.note_claim_read_at(now - Duration::from_millis(age_ms));
        node.dismiss_told_end(now);
        assert_eq!(node.past().doubts_end, !is_refuted);
    }
}

#[test]
fn rules_for_lasting_doubts_are_needed() {
    assert_needed(Rule::HandDoubtOn, doubt_arrives_in_the_datagram_that_brings_the_state);
    assert_needed(
        Rule::VoteInDoubt,
        voters_that_have_restarted_during_a_doubt_leave_one_by_one_without_losing_it,
    );
}

/// The cluster id shows no claim, and the store may fail before a new voter has read it.
#[test]
fn leader_tells_new_voters_of_the_first_founder() {
    let mut cluster = Cluster::founded(0);
    cluster.hosts[0].node.set_first_founder(77);
    (2..=3).for_each(|host| _ = cluster.start(host, None));
    cluster.run_until("three voters", |it| it.voters(2).len() == 3);
    for host in &mut cluster.hosts[1..] {
        assert_eq!([(); 2].map(|()| host.node.poll_first_founder()), [Some(77), None]);
    }
}

/// Only the voters know that the claim of their council had another founder.
#[test]
fn new_member_tells_the_voters_of_a_founder_that_it_cannot_judge() {
    for (first_founder, is_doubted) in [(77 << 32 | 5, false), (78 << 32 | 5, true)] {
        let mut cluster = Cluster::founded(2);
        cluster.run(60_000);
        assert!(!cluster.hosts[0].node.has_origin_of_claim());
        cluster.hosts.iter_mut().for_each(|host| host.node.set_first_founder(first_founder));
        let member = cluster.start(4, None);
        cluster.run(10_000);
        for host in &mut cluster.hosts[..member] {
            let council = &mut host.node.protocols.council;
            council.handle_held_claim(&Now { mono: cluster.now, window: None }, None, 0, true);
        }
        cluster.hosts[member].node.note_founder_in_claim(77 << 32 | 5);
        cluster.run(3_000);
        assert_eq!(cluster.leader().is_none(), is_doubted);
    }
}

#[test]
fn member_asks_the_voters_for_the_first_founder_until_it_has_one() {
    let mut cluster = Cluster::founded(2);
    cluster.run(60_000);
    let member = cluster.start_with_claim(4);
    cluster.run(60_000);
    cluster.hosts[..member].iter_mut().for_each(|host| host.node.set_first_founder(77));
    cluster.run(7_000);
    assert_eq!(cluster.hosts[member].node.poll_first_founder(), Some(77));
}
