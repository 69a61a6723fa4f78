//! Readings of the founding claim that are older than they seem, because of a reboot or a disruption.

use super::last_node::CLAIMANT;
use super::late_readings::doubting_beside_a_spare;
use super::told_claims::{has_given_way, returning_beside_a_new_machine, tell_of_a_recovery};
use super::*;
use crate::council::{EndedCouncil, Inquiry, ToldClaim};

/// The position of the voter, and of the new machine, which has no council.
const VOTER: usize = 0;
const NEW_MACHINE: usize = 1;

/// The founder in the claim of the voter's council, and that in the claim of the next one.
fn founders(cluster: &Cluster) -> [u64; 2] {
    let council = cluster.hosts[VOTER].node.council();
    [0, 1 << 32].map(|bit| council.mark().written_into(council.record().cluster ^ bit))
}

/// The host at this position reads the `founder`, and 100 ms pass.
fn read(cluster: &mut Cluster, at: usize, founder: u64) {
    let node = &mut cluster.hosts[at].node;
    node.note_claim_read_at(cluster.now);
    node.note_founder_in_claim(founder);
    cluster.run(100);
}

/// A member tells the host at this position of a reading. Returns the founder that the host keeps.
fn hand_over(cluster: &mut Cluster, at: usize, told: ToldClaim) -> u64 {
    let node = &mut cluster.hosts[at].node;
    node.claim_checks.readings.inherit(&node.protocols.council, told);
    node.past().other_founder
}

#[test]
fn reading_that_runs_during_a_disruption_counts_unless_it_only_confirms() {
    for at in [VOTER, NEW_MACHINE] {
        let mut cluster = returning_beside_a_new_machine();
        let (began_at, [own, next]) = (cluster.now, founders(&cluster));
        cluster.run(100);
        let (now, node, found) =
            (cluster.now, &mut cluster.hosts[at].node, [own, CLAIMANT, 0, next]);
        assert_eq!(found.map(|it| node.needs_to_read_again(began_at, it)), [false; 4]);
        node.handle_disruption(now, None);
        let repeated = found.map(|it| node.needs_to_read_again(began_at, it));
        assert_eq!(repeated, [at == VOTER, at == VOTER, false, false]);
        assert_eq!(found.map(|it| node.needs_to_read_again(now, it)), [false; 4]);
    }
}

/// The member that has read the next claim may be gone when the voters return.
#[test]
fn reading_from_before_a_disruption_does_not_keep_a_node_from_inheriting_one() {
    for is_store_empty in [false, true] {
        let mut cluster = returning_beside_a_new_machine();
        let [own, next] = founders(&cluster);
        let told = ToldClaim::inherited(next, cluster.now - Duration::from_secs(5));
        read(&mut cluster, VOTER, if is_store_empty { 0 } else { own });
        assert_eq!(hand_over(&mut cluster, VOTER, told), 0);
        cluster.hosts[VOTER].node.handle_disruption(cluster.now, None);
        assert_eq!(hand_over(&mut cluster, VOTER, told), next);
    }
}

/// The founders that the new machine stores.
fn kept_founders(cluster: &Cluster) -> [u64; 2] {
    let past = cluster.hosts[NEW_MACHINE].node.past();
    [past.other_founder, past.second_founder]
}

/// After a reboot, the reading of another machine counts as made at the restart.
#[test]
fn new_machine_keeps_two_founders_unless_one_reading_is_later_for_certain() {
    for (span_ms, keeps_both) in [(u32::MAX, true), (1_000, true), (10, false)] {
        let mut cluster = returning_beside_a_new_machine();
        let [own, next] = founders(&cluster);
        read(&mut cluster, NEW_MACHINE, next);
        let told = ToldClaim { founder: own, read_at: cluster.now, span_ms };
        hand_over(&mut cluster, NEW_MACHINE, told);
        assert_eq!(kept_founders(&cluster), [own, if keeps_both { next } else { 0 }]);
        cluster.run(100);
        read(&mut cluster, NEW_MACHINE, own);
        assert_eq!(kept_founders(&cluster), [own, 0], "a new reading decides");
    }
}

/// How the new machine comes to have the mark of the voter's council beside the next one.
#[derive(Clone, Copy, Debug)]
enum Order {
    /// It reads the next mark, and then hears of the earlier one from a machine that has rebooted.
    ReadsFirst,
    /// It hears of the earlier one while its own reading runs.
    HearsFirst,
    /// It has read the earlier one before a disruption, and then hears of the next one.
    IsDisrupted,
}

/// The new machine keeps both founders, and the earlier one seems to be the later one.
fn with_two_founders(order: Order) -> Cluster {
    let mut cluster = returning_beside_a_new_machine();
    let ([own, next], began_at) = (founders(&cluster), cluster.now);
    match order {
        Order::ReadsFirst => {
            cluster.hosts[NEW_MACHINE].node.note_founder_in_claim(next);
            let told = ToldClaim::inherited(own, began_at + Duration::from_micros(1));
            hand_over(&mut cluster, NEW_MACHINE, told);
        }
        Order::HearsFirst => {
            hand_over(&mut cluster, NEW_MACHINE, ToldClaim::inherited(own, began_at));
            let node = &mut cluster.hosts[NEW_MACHINE].node;
            node.note_claim_read_at(began_at - Duration::from_secs(1));
            node.note_founder_in_claim(next);
        }
        Order::IsDisrupted => {
            read(&mut cluster, NEW_MACHINE, own);
            cluster.hosts[NEW_MACHINE].node.handle_disruption(cluster.now, None);
            let read_at = began_at - Duration::from_secs(1);
            hand_over(&mut cluster, NEW_MACHINE, ToldClaim { founder: next, read_at, span_ms: 0 });
        }
    }
    cluster
}

#[test]
fn voter_gives_way_to_the_second_founder_of_a_new_machine() {
    for order in [Order::ReadsFirst, Order::HearsFirst, Order::IsDisrupted] {
        let mut cluster = with_two_founders(order);
        assert_eq!(kept_founders(&cluster), founders(&cluster), "{order:?}");
        cluster.run_until("the voter gives way", has_given_way);
        cluster.run_without_leader(20_000);
    }
}

#[test]
fn reboot_erases_the_next_founder_if_the_latest_date_decides() {
    assert_needed(Rule::KeepSecondFounder, voter_gives_way_to_the_second_founder_of_a_new_machine);
}

#[test]
fn second_founder_outlasts_a_restart_and_reaches_other_new_machines() {
    let mut cluster = with_two_founders(Order::ReadsFirst);
    let both = founders(&cluster);
    let reader = cluster.remove(NEW_MACHINE);
    cluster.remove(VOTER);
    cluster.start(1, None);
    cluster.start_with_disk_of(&reader, 2);
    cluster.run(10_000);
    for host in &cluster.hosts {
        let past = host.node.past();
        assert!(both.iter().all(|it| [past.other_founder, past.second_founder].contains(it)));
    }
}

#[test]
fn node_tells_of_a_reading_from_before_a_disruption_as_of_an_inherited_one() {
    let mut cluster = returning_beside_a_new_machine();
    let [own, _] = founders(&cluster);
    read(&mut cluster, NEW_MACHINE, own);
    let node = &mut cluster.hosts[NEW_MACHINE].node;
    node.handle_disruption(cluster.now, None);
    let kept = node.claim_checks.readings.to_keep(node.council()).unwrap();
    assert_eq!(kept, ToldClaim::inherited(own, kept.read_at));
}

/// Otherwise the members would pass the earlier founder back and forth, and store it each time.
#[test]
fn founder_that_is_earlier_for_certain_does_not_return() {
    let mut cluster = returning_beside_a_new_machine();
    let [own, next] = founders(&cluster);
    let earlier = ToldClaim::inherited(own, cluster.now - Duration::from_secs(10));
    let later = ToldClaim { founder: next, read_at: cluster.now, span_ms: 10 };
    let passed_on = ToldClaim::inherited(next, cluster.now);
    for (told, second) in [(passed_on, 0), (earlier, own), (later, 0), (passed_on, 0), (earlier, 0)]
    {
        hand_over(&mut cluster, NEW_MACHINE, told);
        assert_eq!(kept_founders(&cluster), [next, second], "{told:?}");
    }
}

#[test]
fn own_reading_outdates_the_one_before_it_even_during_a_disruption() {
    let mut cluster = returning_beside_a_new_machine();
    let [own, next] = founders(&cluster);
    read(&mut cluster, NEW_MACHINE, own);
    let began_at = cluster.now;
    cluster.run(100);
    let node = &mut cluster.hosts[NEW_MACHINE].node;
    node.handle_disruption(cluster.now, None);
    node.note_claim_read_at(began_at);
    node.note_founder_in_claim(next);
    assert_eq!(kept_founders(&cluster), [next, 0]);
}

/// The store has failed before the next council could mark its claim.
#[test]
fn node_keeps_a_founder_without_a_mark_when_it_learns_of_its_council() {
    for hears_of_own in [false, true] {
        let mut cluster = Cluster { id: Some(CLAIMANT), now: IN_2027, ..Cluster::new() };
        cluster.start_with_claim(1);
        cluster.found_at_once(VOTER);
        cluster.run(10_000);
        cluster.id = None;
        cluster.start_with_claim(2);
        let ([own, _], unmarked) = (founders(&cluster), CLAIMANT ^ 1 << 40);
        cluster.hosts[NEW_MACHINE].cut = true;
        read(&mut cluster, NEW_MACHINE, unmarked);
        if hears_of_own {
            let told = ToldClaim::inherited(own, cluster.now);
            assert_eq!(hand_over(&mut cluster, NEW_MACHINE, told), own);
        }
        cluster.hosts[NEW_MACHINE].cut = false;
        cluster
            .run_until("a council", |it| it.hosts[NEW_MACHINE].node.council().claimant().is_some());
        assert_eq!(kept_founders(&cluster).map(|it| it >> 32), [unmarked >> 32, 0]);
    }
}

/// The clocks have stood still, so the own reading seems to be later than the told one.
#[test]
fn reading_of_an_empty_store_during_a_disruption_erases_no_told_founder() {
    let mut cluster = returning_beside_a_new_machine();
    let (began_at, [_, next]) = (cluster.now, founders(&cluster));
    cluster.run(100);
    cluster.hosts[VOTER].node.handle_disruption(cluster.now, None);
    hand_over(&mut cluster, VOTER, ToldClaim::inherited(next, began_at - Duration::from_secs(1)));
    let node = &mut cluster.hosts[VOTER].node;
    node.note_claim_read_at(began_at);
    node.note_founder_in_claim(0);
    assert_eq!(node.past().other_founder, next);
}

#[test]
fn member_keeps_two_founders_until_one_turns_out_to_be_that_of_the_predecessor() {
    let mut cluster = returning_beside_a_new_machine();
    let [_, next] = founders(&cluster);
    let (now, earlier) = (cluster.now, next ^ 1 << 33);
    hand_over(&mut cluster, VOTER, ToldClaim::inherited(next, now - Duration::from_secs(1)));
    assert_eq!(hand_over(&mut cluster, VOTER, ToldClaim::inherited(earlier, now)), earlier);
    let node = &mut cluster.hosts[VOTER].node;
    node.judge_kept_readings();
    assert_eq!(node.past().second_founder, next);
    let Record { cluster: id, term, .. } = *node.council().record();
    node.note_predecessor(EndedCouncil { cluster: id ^ 3 << 32, term });
    node.judge_kept_readings();
    assert_eq!([node.past().other_founder, node.past().second_founder], [next, 0]);
}

/// The clocks have stood still, so the reading in that datagram seems to be later than it was.
#[test]
fn datagram_that_has_waited_during_a_disruption_outdates_no_other_founder() {
    let mut cluster = returning_beside_a_new_machine();
    let [own, next] = founders(&cluster);
    cluster.remove(VOTER);
    let at = cluster.start(3, None);
    cluster.run(2_000);
    let (now, node) = (cluster.now, &mut cluster.hosts[at].node);
    node.handle_disruption(now, None);
    for (founder, age_s) in [(own, 0), (next, 5)] {
        let told = ToldClaim { founder, read_at: now - Duration::from_secs(age_s), span_ms: 0 };
        node.handle_told_claim(now, address(2), &told.told_in(now, Inquiry::without_news(0, 1)));
    }
    assert_eq!([node.past().other_founder, node.past().second_founder], [own, next]);
}

/// The driver has just written the claim of this council again, which then shows a removal.
#[test]
fn reading_that_runs_during_a_disruption_does_not_end_a_doubted_council() {
    let mut cluster = returning_beside_a_new_machine();
    tell_of_a_recovery(&mut cluster, VOTER);
    cluster.run_until("a doubt", has_given_way);
    cluster.run(100);
    for is_disrupted in [true, false] {
        let began_at = cluster.now;
        cluster.run(100);
        let (now, node) = (cluster.now, &mut cluster.hosts[VOTER].node);
        if is_disrupted {
            node.handle_disruption(now, None);
        }
        let council = node.council();
        let founder = council.mark().written_after_removal(council.record().cluster);
        assert!(!node.needs_to_read_again(began_at, founder));
        node.note_claim_read_at(began_at);
        node.note_founder_in_claim(founder);
        node.dismiss_told_end(now);
        node.pass_end_check(now);
        assert_eq!(node.council().ended(), None);
        assert_eq!(node.doubts_end(now), is_disrupted);
    }
}

#[test]
fn doubt_lasts_for_a_whole_reading_after_a_disruption() {
    let mut cluster = doubting_beside_a_spare();
    let node = &mut cluster.hosts[VOTER].node;
    node.set_checks_end(true);
    let resumed_at = node.council().doubts_until().unwrap();
    node.handle_disruption(resumed_at, None);
    let until = node.council().doubts_until().unwrap();
    assert!(until >= resumed_at + Duration::from_secs(10), "{:?}", until.since(resumed_at));
}
