//! The probe cycle, helpers, suspicions, and hellos to failed members.

use std::collections::BTreeSet;
use std::vec::Vec;

use super::lone::{FIRST, LARGE, Lone, craft, rumour, rumours, sections};
use super::world::address;
use crate::limits::{ACCUSATIONS_PER_PERIOD, HELPERS};
use crate::member::State;
use crate::member::probe::Stage;
use crate::member::timers::Timer;
use crate::wire::{Challenge, Header, Rumour, Section, Token, kind};
use crate::{Address, Duration};

/// Returns the receiver and the number of each ping in these datagrams.
fn pings(sent: &[(Address, Vec<u8>)]) -> Vec<(Address, Token)> {
    let pings = sent.iter().flat_map(|(to, bytes)| {
        sections(bytes).into_iter().filter_map(|section| match section {
            Section::Ping(number) => Some((*to, number)),
            _ => None,
        })
    });
    pings.collect()
}

/// Runs the node until its next ping.
fn next_ping<const M: usize>(lone: &mut Lone<M>) -> (Address, Token) {
    for _ in 0..100 {
        lone.wake(Duration::ZERO);
        if let Some(ping) = pings(&lone.send()).first() {
            return *ping;
        }
    }
    panic!("the node sends no ping");
}

fn answer<const M: usize>(lone: &mut Lone<M>, from: Address, kind: u8, number: Token) {
    let header = Header { incarnation: FIRST, ..Header::default() };
    let bytes = craft(&header, |b| assert!(b.push_section(kind, &number)));
    lone.swim.handle_datagram(lone.now, from, &bytes).unwrap();
}

fn ack<const M: usize>(lone: &mut Lone<M>, from: Address, number: Token) {
    answer(lone, from, kind::ACK, number);
}

/// Lets a helper answer the current `ping-req` with an ack or a nack.
fn answer_request<const M: usize>(lone: &mut Lone<M>, helper: Address, kind: u8) {
    let number = lone.swim.probing.probe.request_number();
    answer(lone, helper, kind, number);
}

/// Runs the node until the direct ping times out. Returns the helpers that the node asks.
fn wait_for_helpers<const M: usize>(lone: &mut Lone<M>) -> Vec<Address> {
    while lone.swim.probing.probe.stage == Stage::Direct {
        lone.wake(Duration::ZERO);
    }
    let asked = |(to, bytes): &(Address, Vec<u8>)| {
        let mut sections = sections(bytes).into_iter();
        sections.any(|section| matches!(section, Section::PingReq(_))).then_some(*to)
    };
    let helpers: BTreeSet<Address> = lone.send().iter().filter_map(asked).collect();
    helpers.into_iter().collect()
}

/// Runs the node until the probe fails.
fn fail_probe<const M: usize>(lone: &mut Lone<M>) {
    let failed = lone.swim.stats().probes_failed;
    while lone.swim.stats().probes_failed == failed {
        lone.wake(Duration::ZERO);
    }
}

fn suspects<const M: usize>(lone: &Lone<M>) -> Vec<Address> {
    let rows = lone.swim.members(0).filter(|(_, member)| member.state == State::Suspect);
    let mut suspects: Vec<Address> = rows.map(|(_, member)| member.address).collect();
    suspects.sort();
    suspects
}

#[test]
fn direct_ping_accepts_only_the_ack_of_its_target() {
    let mut lone = Lone::<8>::among(2..=7);
    let (target, number) = next_ping(&mut lone);
    for other in (2..=7).map(address).filter(|other| *other != target) {
        ack(&mut lone, other, number);
        assert_eq!(
            lone.swim.probing.probe.stage,
            Stage::Direct,
            "an ack of {other}, which was not asked"
        );
    }
    ack(&mut lone, target, Token([0xAA; 4]));
    assert_eq!(lone.swim.probing.probe.stage, Stage::Direct, "an ack of another ping");
    ack(&mut lone, target, number);
    assert_eq!(lone.swim.probing.probe.stage, Stage::Idle);
}

#[test]
fn indirect_probe_accepts_only_acks_of_its_target_and_helpers() {
    let mut lone = Lone::<8>::among(2..=7);
    let (target, number) = next_ping(&mut lone);
    let helpers = wait_for_helpers(&mut lone);
    assert_eq!(helpers.len(), HELPERS);
    assert!(!helpers.contains(&target));
    let was_not_asked = |host: &Address| *host != target && !helpers.contains(host);
    for other in (2..=7).map(address).filter(was_not_asked) {
        ack(&mut lone, other, number);
        assert_eq!(
            lone.swim.probing.probe.stage,
            Stage::Indirect,
            "an ack of {other}, which was not asked"
        );
    }
    ack(&mut lone, helpers[0], number);
    assert_eq!(lone.swim.probing.probe.stage, Stage::Indirect, "a helper acks the direct ping");
    answer_request(&mut lone, helpers[0], kind::ACK);
    assert_eq!(lone.swim.probing.probe.stage, Stage::Idle);
}

#[test]
fn all_helpers_are_suspected_with_the_target_if_none_answers() {
    let mut lone = Lone::<8>::among(2..=7);
    let (target, _) = next_ping(&mut lone);
    let mut suspected = wait_for_helpers(&mut lone);
    fail_probe(&mut lone);
    suspected.push(target);
    suspected.sort();
    assert_eq!(suspects(&lone), suspected);
}

/// A single silent helper is not suspected: perhaps only the datagram to this helper was lost.
#[test]
fn two_silent_helpers_are_suspected_if_the_previous_probe_also_failed() {
    for (answering, previous_failed) in (1..=HELPERS).flat_map(|n| [(n, false), (n, true)]) {
        let mut lone = Lone::<8>::among(2..=7);
        lone.swim.probing.has_last_probe_failed = previous_failed;
        let (target, _) = next_ping(&mut lone);
        let mut suspected = wait_for_helpers(&mut lone);
        for helper in suspected.drain(..answering) {
            answer_request(&mut lone, helper, kind::NACK);
        }
        fail_probe(&mut lone);
        if suspected.len() == 1 || !previous_failed {
            suspected.clear();
        }
        suspected.push(target);
        suspected.sort();
        assert_eq!(suspects(&lone), suspected, "{answering} helpers answer");
        assert_eq!(lone.swim.status().health, 0, "{answering} helpers answer");
        assert!(lone.swim.probing.has_last_probe_failed);
        let (target, number) = next_ping(&mut lone);
        ack(&mut lone, target, number);
        assert!(!lone.swim.probing.has_last_probe_failed);
    }
}

/// The sender of the last datagram is most likely alive.
#[test]
fn sender_of_the_last_datagram_is_a_helper_unless_it_is_the_target() {
    for host in 2..=30 {
        let mut lone = Lone::<LARGE>::among(2..=30);
        lone.receive_sections(host, |_| {});
        let (target, _) = next_ping(&mut lone);
        let helpers = wait_for_helpers(&mut lone);
        assert_eq!(helpers.len(), HELPERS);
        assert_eq!(helpers.contains(&address(host)), target != address(host));
        answer_request(&mut lone, helpers[0], kind::NACK);
    }
}

/// All other members except one have crashed. The nack of this survivor shows that the node itself is not slow.
#[test]
fn nack_in_time_improves_health_although_other_helpers_are_silent() {
    let mut lone = Lone::<LARGE>::among(2..=30);
    next_ping(&mut lone);
    assert_eq!(wait_for_helpers(&mut lone).len(), HELPERS);
    fail_probe(&mut lone);
    assert_eq!(lone.swim.status().health, 2);
    let survivor =
        (2..=30).rev().map(address).find(|host| !suspects(&lone).contains(host)).unwrap();
    lone.receive_sections(survivor.octets()[15], |_| {});
    for health in [1, 0, 0] {
        let (target, _) = next_ping(&mut lone);
        assert_ne!(
            target, survivor,
            "the node probes the survivor itself: choose a different host as the survivor"
        );
        assert!(wait_for_helpers(&mut lone).contains(&survivor));
        answer_request(&mut lone, survivor, kind::NACK);
        fail_probe(&mut lone);
        assert_eq!(lone.swim.status().health, health);
    }
}

/// Missing answers make the health score worse only up to 2, because the other members may have crashed. Late answers
/// make it still worse, because they prove that this node is slow.
#[test]
fn missing_answers_worsen_health_up_to_2_and_late_answers_beyond() {
    let mut lone = Lone::<8>::among(2..=7);
    let mut late = Vec::new();
    for _ in 0..2 {
        late.push(next_ping(&mut lone));
        assert_eq!(wait_for_helpers(&mut lone).len(), HELPERS.min(6 - suspects(&lone).len()));
        fail_probe(&mut lone);
        assert_eq!(lone.swim.status().health, 2);
    }
    for (health, (target, number)) in (3..).zip(late) {
        ack(&mut lone, target, number);
        assert_eq!(lone.swim.status().health, health);
        ack(&mut lone, target, number);
        assert_eq!(lone.swim.status().health, health, "each late answer counts once");
    }
}

#[test]
fn health_of_a_node_without_other_members_recovers_after_a_pause() {
    let mut lone = Lone::<4>::new();
    lone.wake(Duration::from_secs(2));
    assert!(lone.swim.status().health > 2);
    lone.run_ms(60_000);
    assert_eq!(lone.swim.status().health, 0);
}

/// When a node asks helpers, it also pings the target a second time.
#[test]
fn probe_fails_after_nacks_of_all_helpers_and_the_time_out_of_the_second_ping() {
    let mut lone = Lone::<8>::among(2..=7);
    let (target, _) = next_ping(&mut lone);
    let (helpers, asked_at) = (wait_for_helpers(&mut lone), lone.now);
    for helper in helpers {
        answer_request(&mut lone, helper, kind::NACK);
    }
    assert_eq!(suspects(&lone), [], "the second ping may still be answered");
    fail_probe(&mut lone);
    assert_eq!(suspects(&lone), [target]);
    let took_ms = lone.now.since(asked_at).as_millis();
    assert_eq!(took_ms, 200, "the time-out of the second ping, and not the whole period");
    assert_eq!(lone.swim.status().health, 0, "nacks show that this node is well");
}

/// The driver may call the node late at both time-outs of a probe. The test allows these two delays in addition to the
/// period.
#[test]
fn probe_without_helpers_ends_within_its_period() {
    for period_ms in [100, 200, 400, 1_000] {
        for late_us in [0, 300, 2_000] {
            let mut lone = Lone::<2>::with(|config| config.period_ms = period_ms);
            lone.introduce(2, FIRST, &super::lone::details(2)).unwrap();
            let late = Duration::from_micros(late_us);
            while lone.swim.stats().probes == 0 {
                lone.wake(late);
                lone.send();
            }
            let (begun, mut wakes) = (lone.now, 0);
            while lone.swim.stats().probes_failed == 0 {
                lone.wake(late);
                lone.send();
                wakes += 1;
                assert!(wakes < 50, "{period_ms} ms, {late_us} us late: the probe never ends");
            }
            let took = lone.now.since(begun);
            let period = Duration::from_millis(u64::from(period_ms));
            let bound = period + late.times(2);
            assert!(took <= bound, "{period_ms} ms, {late_us} us late: {took:?}");
            assert_eq!(lone.state(2), Some(State::Suspect));
        }
    }
}

/// If the driver starts a probe 999 ms late, the next probe is due 1 ms later. But the ping times out only after
/// 200 ms, and only then does the node ask helpers. So the node must delay the next probe.
#[test]
fn probe_that_starts_late_still_asks_helpers() {
    for late_ms in [0, 500, 799, 800, 999] {
        let mut lone = Lone::<8>::among(2..=7);
        let due = lone.swim.timers.get(Timer::Period).expect("the first period is due");
        lone.run_ms(due.since(lone.now).as_millis() - 1);
        lone.now = due + Duration::from_millis(late_ms);
        lone.swim.handle_timeout(lone.now);
        assert_eq!(wait_for_helpers(&mut lone).len(), HELPERS);
        assert_eq!(lone.swim.stats().probes, 1, "{late_ms} ms late: another probe has begun");
    }
}

#[test]
fn probe_with_silent_helpers_ends_within_its_period() {
    for late_us in [0, 300, 2_000] {
        let mut lone = Lone::<8>::among(2..=5);
        let late = Duration::from_micros(late_us);
        while lone.swim.stats().probes == 0 {
            lone.wake(late);
            lone.send();
        }
        let begun = lone.now;
        while lone.swim.stats().probes == 1 {
            lone.wake(late);
            lone.send();
        }
        assert_eq!(lone.swim.stats().probes_failed, 1, "{late_us} us late");
        assert!(lone.now.since(begun) <= Duration::from_secs(1) + late.times(2));
    }
}

/// This node suspects a member. Members that only pass this suspicion on name this node as the accuser, so they confirm
/// nothing. If a rumour names no accuser, its sender counts as the accuser.
#[test]
fn echo_of_a_suspicion_does_not_confirm_it() {
    let own = Some(address(1));
    for echoes in [true, false] {
        let mut lone = Lone::<8>::among(2..=7);
        let (target, _) = next_ping(&mut lone);
        wait_for_helpers(&mut lone);
        fail_probe(&mut lone);
        let host = target.octets()[15];
        for other in (2..=7).filter(|other| *other != host) {
            let accuser = if echoes { own } else { None };
            let said = Rumour { accuser, ..rumour(host, FIRST, State::Suspect) };
            lone.receive_sections(other, rumours(&[said]));
        }
        let slot = lone.swim.find(&target).unwrap();
        let confirmed = lone.swim.row(slot).accuser_count() > 1;
        assert_eq!(confirmed, !echoes, "echoes: {echoes}");
    }
}

/// A slow node may suspect many members, and then be declared failed. Members that only pass its suspicions on do not
/// count as accusers.
#[test]
fn passing_on_a_suspicion_confirms_nothing_even_if_its_accuser_has_failed() {
    let mut lone = Lone::<8>::among(2..=7);
    let said = Rumour { accuser: Some(address(3)), ..rumour(7, FIRST, State::Suspect) };
    lone.receive_sections(2, rumours(&[said]));
    for state in [State::Suspect, State::Failed] {
        lone.now += Duration::from_millis(1);
        lone.receive_sections(2, rumours(&[rumour(3, FIRST, state)]));
        assert_eq!(lone.state(3), Some(state));
        for other in [4, 5, 6] {
            lone.receive_sections(other, rumours(&[said]));
        }
        let slot = lone.swim.find(&address(7)).unwrap();
        assert_eq!(lone.swim.row(slot).accuser_count(), 1, "the accuser is {state}");
        // This node passes the suspicion on, with host 3 as the accuser.
        let sent = lone.run_ms(1_100);
        let all = sent.iter().flat_map(|(_, bytes)| sections(bytes));
        let told = all.filter_map(|section| match section {
            Section::Rumours(rumours) => rumours.into_iter().find(|r| r.address == address(7)),
            _ => None,
        });
        let accusers: Vec<_> = told.map(|rumour| rumour.accuser).collect();
        assert!(!accusers.is_empty());
        assert!(accusers.iter().all(|by| *by == said.accuser), "{state}: {accusers:?}");
    }
}

/// A suspect that sends this node a challenge has ignored this node's datagrams. So the suspect may not know that it is
/// suspected, and its time to refute starts again.
#[test]
fn challenge_from_a_suspect_restarts_its_time_to_refute() {
    let challenge = Challenge { token: Token([3; 4]), echo: None, observed: None };
    let seconds_until_failure = |challenges| {
        let mut lone = Lone::<8>::among(2..=7);
        lone.receive_sections(2, rumours(&[rumour(7, FIRST, State::Suspect)]));
        for second in 0..60 {
            if second == 5 && challenges {
                lone.receive_sections(7, |b| assert!(challenge.encode(b)));
            }
            if lone.state(7) == Some(State::Failed) {
                return second;
            }
            lone.run_ms(1_000);
        }
        panic!("the suspect never fails");
    };
    let (plain_s, challenged_s) = (seconds_until_failure(false), seconds_until_failure(true));
    assert!(
        plain_s > 5 && challenged_s >= plain_s + 4,
        "{plain_s} s, after a challenge {challenged_s} s"
    );
}

/// A confirmation shortens a suspicion, whose end may then lie in the past. The node must not conclude from this
/// that it was paused, because a pause raises its health score to 7.
#[test]
fn late_confirmation_does_not_count_as_a_pause() {
    let mut lone = Lone::<8>::among(2..=7);
    lone.receive_sections(2, rumours(&[rumour(7, FIRST, State::Suspect)]));
    lone.run_ms(5_500);
    assert_eq!(lone.state(7), Some(State::Suspect));
    let before = lone.swim.status().health;
    for host in 3..=5 {
        lone.receive_sections(host, rumours(&[rumour(7, FIRST, State::Suspect)]));
    }
    lone.wake(Duration::ZERO);
    assert_eq!(lone.state(7), Some(State::Failed));
    assert!(lone.swim.status().health <= before.max(2), "{}", lone.swim.status().health);
}

#[test]
fn members_that_failed_at_the_same_instant_all_get_hellos() {
    let mut lone = Lone::<8>::among(2..=6);
    let all = |state| -> Vec<Rumour> { (3..=6).map(|host| rumour(host, FIRST, state)).collect() };
    lone.receive_sections(2, rumours(&all(State::Suspect)));
    // In the first period of a suspicion, the node ignores rumours that the suspect has failed.
    lone.now += Duration::from_millis(1_001);
    lone.receive_sections(2, rumours(&all(State::Failed)));
    assert_eq!(lone.swim.status().failed, 4);
    let mut receivers = Vec::new();
    // Host 2 does not answer, and fails, too. From then on, the node sends one hello a period.
    for (to, bytes) in lone.run_ms(40_000) {
        let hello = sections(&bytes).into_iter().any(|s| matches!(s, Section::Hello(_)));
        if hello {
            receivers.push(to);
        }
    }
    assert_eq!(lone.swim.status().failed, 5);
    let last_rounds = &receivers[receivers.len() - 10..];
    for host in 2..=6 {
        let hellos = last_rounds.iter().filter(|to| **to == address(host)).count();
        assert_eq!(hellos, 2, "hellos to host {host} in the last two rounds: {receivers:?}");
    }
}

/// The first seed may have been replaced by a new machine that knows no member of this cluster. If the new machine gets
/// no hello in time, it may found a second council.
#[test]
fn lost_first_seed_gets_hellos_while_the_node_also_joins_through_another_address() {
    let mut lone = Lone::<LARGE>::among(2..=5);
    lone.swim.join(lone.now, address(3)).unwrap();
    lone.run_ms(500);
    for state in [State::Suspect, State::Failed] {
        lone.now += Duration::from_millis(1_001);
        lone.receive_sections(2, rumours(&[rumour(3, FIRST, state)]));
    }
    assert_eq!(lone.swim.status().failed, 1);
    lone.swim.join(lone.now, address(99)).unwrap();
    let mut hellos = 0;
    for _ in 0..5 {
        let now = lone.now;
        lone.swim.contact_first_seeds(now);
        let sent = lone.run_ms(1_000);
        let is_hello =
            |bytes: &[u8]| sections(bytes).iter().any(|s| matches!(s, Section::Hello(_)));
        hellos += sent.iter().filter(|(to, bytes)| *to == address(3) && is_hello(bytes)).count();
    }
    assert!(hellos >= 5, "{hellos}");
}

/// The first seed may have been replaced by a new machine that knows no member of this cluster. If the new machine gets
/// no hello in time, it may found a second council.
#[test]
fn first_seed_gets_a_hello_at_each_reconnect_even_if_many_seeds_are_dead() {
    let mut lone = Lone::<LARGE>::among(2..=16);
    lone.swim.join(lone.now, address(99)).unwrap();
    for host in 3..=16 {
        lone.swim.join(lone.now, address(host)).unwrap();
    }
    let all = |state| -> Vec<Rumour> { (3..=16).map(|host| rumour(host, FIRST, state)).collect() };
    for state in [State::Suspect, State::Failed] {
        for list in all(state).chunks(ACCUSATIONS_PER_PERIOD.into()) {
            lone.now += Duration::from_millis(1_001);
            lone.receive_sections(2, rumours(list));
        }
    }
    assert_eq!(lone.swim.status().failed, 14);
    lone.swim.joining.mark_remembered(&|seed| *seed != address(99));
    // After a minute, the calls of `join` cause no more hellos.
    lone.run_ms(60_000);
    // All other members have failed, so the node reconnects once a second. Each time, it sends at most 4 hellos: to the
    // first 3 seeds, and to one more address.
    let mut hellos = std::collections::BTreeMap::<_, u32>::new();
    for (to, bytes) in lone.run_ms(20_000) {
        if sections(&bytes).into_iter().any(|s| matches!(s, Section::Hello(_))) {
            *hellos.entry(to).or_default() += 1;
        }
    }
    assert!(hellos[&address(99)] >= 19, "{hellos:?}");
    assert!(hellos.values().sum::<u32>() <= 80, "{hellos:?}");
}

/// Founders that meet each other wait for only 2 s.
#[test]
fn each_of_a_few_seeds_gets_a_hello_each_second_if_it_is_listed_or_nobody_leads() {
    for (is_listed, lacks_leader) in [(true, false), (false, true), (false, false)] {
        let mut lone = Lone::<LARGE>::among(2..=2);
        (100..115).for_each(|host| lone.swim.join(lone.now, address(host)).unwrap());
        lone.swim.joining.mark_remembered(&|_| !is_listed);
        lone.swim.set_lacks_leader(lacks_leader);
        lone.run_ms(60_000);
        let hellos = lone.run_ms(20_000).iter().filter(|(to, _)| *to == address(114)).count();
        assert_eq!(hellos >= 19, is_listed || lacks_leader, "{hellos}");
    }
}

/// A founder without seeds waits for 5 s, and may have the address of any seed on the operator's list.
#[test]
fn each_listed_seed_gets_a_hello_within_4_s() {
    let mut lone = Lone::<LARGE>::among(2..=2);
    (100..132).for_each(|host| lone.swim.join(lone.now, address(host)).unwrap());
    lone.run_ms(5_000);
    for _ in 0..30 {
        let sent = lone.run_ms(4_000);
        let missed = (100..132).find(|host| sent.iter().all(|(to, _)| *to != address(*host)));
        assert_eq!(missed, None);
        assert!(sent.len() <= 100, "{}", sent.len());
    }
}

/// The first seed may have been replaced by a new machine that knows no member of this cluster. If the new machine gets
/// no hello within 5 s, it may found a second council.
#[test]
fn first_seed_of_a_node_that_knows_nobody_gets_a_hello_each_second() {
    let mut lone = Lone::<LARGE>::new();
    for host in 2..=18 {
        lone.swim.join(lone.now, address(host)).unwrap();
    }
    for round in 0..30 {
        let is_hello = |sent: &(Address, Vec<u8>)| {
            sent.0 == address(2)
                && sections(&sent.1).into_iter().any(|s| matches!(s, Section::Hello(_)))
        };
        assert!(lone.run_ms(1_500).iter().any(is_hello), "after {} ms", round * 1_500);
    }
}
