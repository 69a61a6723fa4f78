//! How a node joins: hellos to seeds, challenges and refusals.

use std::vec::Vec;

use super::lone::{FIRST, LARGE, Lone, craft, details, hello, rumour, rumours, sections};
use super::world::{N, World, address};
use crate::wire::{Challenge, Header, Refusal, Refused, Section, Token, kind, open};
use crate::{Address, Duration, Event, Reject, State};

#[test]
fn two_clusters_merge_after_a_member_of_one_joins_the_other() {
    let mut world = World::new();
    for host in 1..=16 {
        let peer = world.start(host, 1_000 + u64::from(host));
        let seed = if host <= 8 { 1 } else { 9 };
        world.peers[peer].node.join(world.now, address(seed)).unwrap();
    }
    world.run_ms(10_000);
    assert!((0..16).all(|at| world.view(at).len() == 8));
    let now = world.now;
    world.peers[0].node.join(now, address(9)).unwrap();
    assert!(world.run_until(2_000, |world| world.is_one_view(16)).is_some());
}

#[test]
fn refusal_without_the_token_of_a_hello_is_ignored() {
    let mut lone = Lone::<4>::new();
    lone.swim.join(lone.now, address(9)).unwrap();
    let asked = lone.run_ms(500);
    assert!(asked.iter().all(|(to, _)| *to == address(9)) && !asked.is_empty());
    let refusal = |echo| {
        let refused = Refused { echo, reason: Refusal::Full };
        craft(&Header::default(), |b| assert!(refused.encode(b)))
    };
    assert_eq!(lone.receive(9, &refusal(Token([3; 4]))), Err(Reject::Unproven));
    assert!(lone.send().is_empty(), "no answer");
    let sent = lone.run_ms(20_000);
    assert!(sent.len() >= 2, "it sends more hellos");
    let events = lone.events();
    assert!(events.contains(&Event::NoAnswer), "the forged refusal is no answer: {events:?}");
    // With the token of the hello, the node accepts the refusal. `receive` still returns an error, because the seed is
    // not verified.
    let mut hellos = sent.iter().flat_map(|(_, bytes)| sections(bytes));
    let Some(Section::Hello(hello)) = hellos.next_back() else { panic!("no hello") };
    assert!(lone.receive(9, &refusal(hello.token)).is_err());
    assert_eq!(lone.events(), [Event::Refused { by: address(9), reason: Refusal::Full }]);
}

#[test]
fn refusal_ends_the_retries_of_a_node_that_knows_a_member() {
    for refuses in [false, true] {
        let mut lone = Lone::<4>::among([2]);
        lone.swim.join(lone.now, address(9)).unwrap();
        let hellos = lone.run_ms(1);
        let [Section::Hello(hello)] = sections(&hellos[0].1)[..] else { panic!("no hello") };
        if refuses {
            let refused = Refused { echo: hello.token, reason: Refusal::Conflict };
            let bytes = craft(&Header::default(), |b| assert!(refused.encode(b)));
            assert!(lone.receive(9, &bytes).is_err());
        }
        // `reconnect` may send a hello even to a seed that has refused. So this run ends before the first call of
        // `reconnect`, which comes after 1 s.
        let sent = lone.run_ms(900);
        assert_eq!(sent.iter().any(|(to, _)| *to == address(9)), !refuses);
    }
}

#[test]
fn refused_node_has_not_joined_until_there_is_room() {
    let mut world = World::cluster(N as u8);
    let late = world.start(77, 1_000);
    world.peers[late].node.join(world.now, address(1)).unwrap();
    world.run_ms(15_000);
    let status = world.peers[late].node.status();
    assert!(!status.joined);
    assert_eq!((status.alive, status.suspect), (1, 0));
    let refused = Event::Refused { by: address(1), reason: Refusal::Full };
    let events = &world.peers[late].events;
    assert!(events.contains(&refused), "{events:?}");
    assert!(!events.contains(&Event::Joined), "{events:?}");
    assert!(!events.contains(&Event::NoAnswer), "{events:?}");
    let now = world.now;
    world.peers[4].node.leave(now);
    world.run_ms(15_000);
    assert!(world.peers[late].events.contains(&Event::Joined));
}

#[test]
fn missing_answers_of_all_seeds_are_reported_after_10_s_and_then_each_minute() {
    let mut lone = Lone::<4>::new();
    lone.swim.join(lone.now, address(9)).unwrap();
    lone.run_ms(9_990);
    assert_eq!(lone.events(), []);
    lone.run_ms(20);
    assert_eq!(lone.events(), [Event::NoAnswer]);
    lone.run_ms(59_970);
    assert_eq!(lone.events(), []);
    lone.run_ms(20);
    assert_eq!(lone.events(), [Event::NoAnswer]);
}

/// An attacker could advertise the address of a victim, which must not get the challenge.
#[test]
fn unverified_ping_is_challenged_at_its_source_address() {
    let mut lone = Lone::<4>::among([2]);
    let victim = Address::v4([10, 99, 0, 1], 53);
    let header = Header { advertised: Some(victim), ..Header::default() };
    let bytes = craft(&header, |b| {
        assert!(b.push_section(kind::PING, &Token([9; 4])));
    });
    assert_eq!(lone.receive(66, &bytes), Err(Reject::Unproven));
    let sent = lone.send();
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].0, address(66), "its source");
    assert!(sent[0].1.len() <= bytes.len());
}

#[test]
fn reply_of_an_unverified_sender_gets_no_challenge() {
    let mut lone = Lone::<4>::among([2]);
    for kind in [kind::ACK, kind::CHALLENGE] {
        let bytes = craft(&Header::default(), |b| {
            assert!(b.section(kind, |b| b.put_bytes(&[9; 4])));
        });
        assert_eq!(lone.receive(66, &bytes), Err(Reject::Unproven));
    }
    assert!(lone.send().is_empty());
}

#[test]
fn hello_without_a_valid_echo_adds_no_member() {
    let mut lone = Lone::<4>::new();
    for echo in [None, Some(Token([5; 4]))] {
        let bytes = hello(0, FIRST, echo, &details(2));
        assert_eq!(lone.receive(2, &bytes), Ok(()));
        let sent = lone.send();
        assert!(
            sent.len() == 1 && sent[0].1.len() <= bytes.len(),
            "a challenge that is not longer than the hello"
        );
    }
    assert_eq!(lone.state(2), None);
}

/// After a restart, a voter has the other voters as seeds. It soon needs their node ids, which are in their details.
#[test]
fn seed_that_is_known_only_from_rumours_is_asked_for_its_details_at_once() {
    let mut lone = Lone::<LARGE>::among([2]);
    for host in 3..=60 {
        lone.receive_sections(2, rumours(&[rumour(host, FIRST, State::Alive)]));
    }
    lone.swim.join(lone.now, address(60)).unwrap();
    let sent = lone.run_ms(50);
    let asks = |bytes: &[u8]| open("default", bytes).unwrap().header.wants_details;
    assert!(sent.iter().any(|(to, bytes)| *to == address(60) && asks(bytes)), "{sent:?}");
}

/// Only the last of the seven seeds runs. The node finds it only if each seed has its turn.
#[test]
fn each_seed_gets_a_hello_in_turn() {
    let mut world = World::new();
    world.start(9, 1_009);
    let joiner = world.start(1, 1_001);
    for host in [21, 22, 23, 24, 25, 26, 9] {
        world.peers[joiner].node.join(world.now, address(host)).unwrap();
    }
    // Three seeds get a hello at once, the next three within 150 ms, and the last one within another 300 ms.
    world.run_ms(600);
    assert_eq!(world.state(joiner, 9), Some(State::Alive));
}

#[test]
fn each_seed_gets_a_hello_in_turn_although_failed_members_get_some_too() {
    let mut lone = Lone::<4>::among([2, 3]);
    for state in [State::Suspect, State::Failed] {
        // The node believes that a member has failed only after it has suspected the member for a period.
        lone.now += Duration::from_millis(1_001);
        lone.receive_sections(2, rumours(&[rumour(3, FIRST, state)]));
    }
    assert_eq!(lone.state(3), Some(State::Failed));
    for host in 21..=26 {
        lone.swim.join(lone.now, address(host)).unwrap();
    }
    let mut receivers = Vec::new();
    for _ in 0..100 {
        lone.swim.reconnect();
        let sent = lone.send().into_iter();
        let hellos = sent.filter(|(_, bytes)| {
            sections(bytes).iter().any(|section| matches!(section, Section::Hello(_)))
        });
        receivers.extend(hellos.map(|(to, _)| to));
    }
    let all = receivers.len();
    receivers.retain(|to| *to != address(3));
    assert!(receivers.len() > 6 && receivers.len() < all, "{receivers:?} of {all}");
    let turns: Vec<_> = (21..=26).cycle().map(address).take(receivers.len()).collect();
    assert_eq!(receivers, turns);
}

/// Host 1 is the node under test. It sends a hello to a failed member, host 3. That member has moved to the address of
/// host 2, but still receives datagrams at its old address. So it gets the hello, and answers from its new address. The
/// answer says that the hello came from `address(99)`. This is no conflict, because host 1 may have several addresses.
#[test]
fn answer_of_a_failed_member_from_its_new_address_is_no_conflict() {
    let mut lone = Lone::<8>::among([2, 3, 5]);
    let fail = |lone: &mut Lone<8>, host| {
        for state in [State::Suspect, State::Failed] {
            // The node believes that a member has failed only after it has suspected the member for a period.
            lone.now += Duration::from_millis(1_001);
            lone.receive_sections(2, rumours(&[rumour(host, FIRST, state)]));
        }
        assert_eq!(lone.state(host), Some(State::Failed));
        lone.events();
    };
    fail(&mut lone, 3);
    lone.send();
    // With three live members (hosts 1, 2 and 5), one call of `reconnect` in three sends a hello. A random number
    // decides which call does: here, it is one of the first two.
    lone.swim.reconnect();
    lone.swim.reconnect();
    let sent = lone.send();
    assert_eq!(sent[0].0, address(3));
    let [Section::Hello(hello)] = sections(&sent[0].1)[..] else { panic!("no hello") };
    // Host 1 recognises the answer to this hello even after another member has failed.
    fail(&mut lone, 5);
    // Lets a host answer the hello. Returns whether host 1 replies with a hello, and the events of host 1.
    let mut answer = |host, echo| {
        let observed = Some(address(99));
        let challenge = Challenge { token: Token([8; 4]), echo: Some(echo), observed };
        lone.receive_sections(host, |b| assert!(challenge.encode(b)));
        let is_hello = |section: &Section<'_>| matches!(section, Section::Hello(_));
        let gets_hello = |(to, bytes): &(Address, Vec<u8>)| {
            *to == address(host) && sections(bytes).iter().any(is_hello)
        };
        (lone.send().iter().any(gets_hello), lone.events())
    };
    assert_eq!(answer(2, hello.token), (true, Vec::new()));
    // The failed member may also have moved to an address that host 1 does not know yet, such as that of host 4.
    assert_eq!(answer(4, hello.token), (true, Vec::new()));
    // Host 1 has sent no hello with this token. So another node has sent one, and advertised the address of host 1.
    let conflict = Event::AddressConflict { address: address(1) };
    assert_eq!(answer(2, Token([3; 4])), (false, std::vec![conflict]));
}

#[test]
fn seed_that_advertises_another_address_is_silent_until_a_member_answers_for_it() {
    let mut lone = Lone::<4>::among(2..=2);
    lone.swim.join(lone.now, address(99)).unwrap();
    let (_, bytes) = lone.run_ms(200).into_iter().find(|(to, _)| *to == address(99)).unwrap();
    let echo = sections(&bytes).into_iter().find_map(|section| match section {
        Section::Hello(hello) => Some(hello.token),
        _ => None,
    });
    let challenge = Challenge { token: Token([8; 4]), echo, observed: None };
    for (host, is_reached) in [(3, false), (2, true)] {
        lone.receive_sections(host, |b| assert!(challenge.encode(b)));
        assert_eq!(lone.swim.reaches_most_seeds(), is_reached, "{host}");
    }
}

#[test]
fn dropped_seed_gets_no_more_hellos() {
    for gone in 21..=26 {
        let mut lone = Lone::<4>::new();
        for host in 21..=26 {
            lone.swim.join(lone.now, address(host)).unwrap();
        }
        let asked = lone.run_ms(1);
        assert_eq!(asked.len(), 3);
        lone.swim.drop_seed(address(gone));
        // Host 77 is not a seed, so this changes nothing.
        lone.swim.drop_seed(address(77));
        assert!(!lone.swim.status().seeds.contains(&address(gone)));
        assert_eq!(lone.swim.status().seeds.len(), 5);
        let mut turn: Vec<_> = lone.run_ms(400).iter().map(|(to, _)| *to).collect();
        assert!(!turn.contains(&address(gone)));
        // The other seeds keep their turns: 24 to 26 come first, because 21 to 23 have already had a hello.
        let rest: Vec<_> = (24..=26).chain(21..=23).filter(|host| *host != gone).collect();
        turn.truncate(3);
        assert_eq!(turn, [address(rest[0]), address(rest[1]), address(rest[2])], "{gone}");
    }
}

/// A node that knows a live member does not try again to join through a seed that has refused. After another seed is
/// dropped, the node still knows which seed has refused.
#[test]
fn dropped_seed_does_not_change_which_others_get_hellos() {
    for (gone, refused) in [(21, 22), (22, 21), (23, 22), (22, 23)] {
        let mut lone = Lone::<8>::among([2]);
        for host in [21, 22, 23] {
            lone.swim.join(lone.now, address(host)).unwrap();
        }
        let hellos = lone.run_ms(1);
        let (_, bytes) = hellos.iter().find(|(to, _)| *to == address(refused)).expect("a hello");
        let [Section::Hello(hello)] = sections(bytes)[..] else { panic!("no hello") };
        let refusal = Refused { echo: hello.token, reason: Refusal::Conflict };
        let bytes = craft(&Header::default(), |b| assert!(refusal.encode(b)));
        assert!(lone.receive(refused, &bytes).is_err());
        lone.swim.drop_seed(address(gone));
        // After a refusal, the node stops its fast retries. A new call of `join` starts them again.
        lone.swim.join(lone.now, address(24)).unwrap();
        let mut asked: Vec<_> = lone.run_ms(150).iter().map(|(to, _)| *to).collect();
        asked.retain(|to| *to != address(2));
        asked.sort();
        asked.dedup();
        let mut wanted = std::vec![21, 22, 23, 24];
        wanted.retain(|host| *host != gone && *host != refused);
        let wanted: Vec<_> = wanted.into_iter().map(address).collect();
        assert_eq!(asked, wanted, "{gone} {refused}");
    }
}

/// A node is seeking while its application looks for seeds, for example in the DNS.
#[test]
fn seeking_node_without_seeds_has_not_joined() {
    let mut lone = Lone::<4>::new();
    lone.swim.set_seeking(lone.now, true);
    assert!(!lone.swim.status().joined);
    lone.run_ms(9_990);
    assert_eq!(lone.events(), []);
    lone.run_ms(20);
    assert_eq!(lone.events(), [Event::NoAnswer], "no address was found");
    lone.swim.join(lone.now, address(9)).unwrap();
    lone.swim.drop_seed(address(9));
    lone.run_ms(59_970);
    assert_eq!(lone.events(), []);
    lone.run_ms(20);
    assert_eq!(lone.events(), [Event::NoAnswer]);
    lone.swim.set_seeking(lone.now, false);
    assert!(lone.swim.status().joined);
    assert_eq!(lone.events(), [Event::Joined]);
    // 32 seeds fill the list. `Joining` has one bit of a `u32` for each, so the last and the first seed are edge cases.
    for host in 100..132 {
        lone.swim.join(lone.now, address(host)).unwrap();
    }
    lone.swim.drop_seed(address(131));
    lone.swim.drop_seed(address(100));
    assert_eq!(lone.swim.status().seeds.len(), 30);
}
