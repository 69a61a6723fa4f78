//! How a node limits the requests of each member, and handles repeated sections and council sections.

use std::vec::Vec;

use super::lone::{FIRST, Lone, craft, details, rumour, rumours, sections};
use super::world::address;
use crate::limits::{RELAYS, REQUESTS_PER_PERIOD};
use crate::member::State;
use crate::wire::{Builder, Header, PageRequest, PingReq, Section, Token, kind};
use crate::{Address, Reject, Stats};

/// The cost of a request for a ping or for details. A request for a page costs 1. In each period, all requests of a
/// member together may cost at most [`REQUESTS_PER_PERIOD`].
const COST_OF_PING: usize = 16;
const PINGS_PER_PERIOD: usize = REQUESTS_PER_PERIOD as usize / COST_OF_PING;

fn ping_request(number: u8, target: u8) -> impl FnOnce(&mut Builder<'_>) {
    let request = PingReq { number: Token([number; 4]), target: address(target) };
    move |b| assert!(request.encode(b))
}

fn pinged(sent: &[(Address, Vec<u8>)]) -> Vec<Address> {
    let is_ping = |bytes: &[u8]| sections(bytes).iter().any(|s| matches!(s, Section::Ping(_)));
    sent.iter().filter(|(_, bytes)| is_ping(bytes)).map(|(to, _)| *to).collect()
}

/// A node has [`RELAYS`] relays. Each ping that it sends for another member takes up one of them.
#[test]
fn one_member_cannot_use_up_all_relays() {
    let mut lone = Lone::<8>::among(2..=5);
    for number in 0..20 {
        lone.receive_sections(3, ping_request(number, 5));
    }
    assert_eq!(lone.swim.stats().requests_ignored as usize, 20 - PINGS_PER_PERIOD);
    assert_eq!(pinged(&lone.send()), [address(5); PINGS_PER_PERIOD]);
    lone.receive_sections(2, ping_request(99, 4));
    assert_eq!(pinged(&lone.send()), [address(4)]);
    assert_eq!(lone.swim.stats().overflows, 0);
}

#[test]
fn ping_requests_without_a_free_relay_are_dropped_and_counted() {
    let mut lone = Lone::<8>::among(2..=5);
    for requester in [2, 3, 4] {
        for number in 0..PINGS_PER_PERIOD as u8 {
            lone.receive_sections(requester, ping_request(number, 5));
        }
    }
    assert_eq!(pinged(&lone.send()).len(), RELAYS);
    assert_eq!(lone.swim.stats().overflows as usize, 3 * PINGS_PER_PERIOD - RELAYS);
    // The target does not answer, so each accepted request gets a nack. After that, all relays are free again.
    let sent = lone.run_ms(1_010);
    let nacks = sent.iter().flat_map(|(_, bytes)| sections(bytes));
    assert_eq!(nacks.filter(|section| matches!(section, Section::Nack(_))).count(), RELAYS);
    lone.receive_sections(4, ping_request(77, 5));
    assert_eq!(pinged(&lone.send()), [address(5)]);
    assert_eq!(lone.swim.stats().overflows as usize, 3 * PINGS_PER_PERIOD - RELAYS);
}

#[test]
fn ping_request_for_an_unknown_target_gets_a_nack() {
    let mut lone = Lone::<8>::among(2..=5);
    // Host 1 is this node, and host 2 is the requester. A request to ping one of them gets no answer. This node does
    // not know host 77.
    for target in [1, 2, 77] {
        lone.receive_sections(2, ping_request(1, target));
    }
    let sent = lone.send();
    assert!(pinged(&sent).is_empty());
    let nacks = sent.iter().flat_map(|(_, bytes)| sections(bytes));
    let nacks = nacks.filter(|section| matches!(section, Section::Nack(_))).count();
    assert_eq!(nacks, 1, "only the request for the unknown host 77 gets a nack");
}

#[test]
fn pages_and_details_for_one_member_are_limited() {
    let mut lone = Lone::<4>::among([2]);
    let (mut pages, mut answers) = (0, 0);
    for _ in 0..2 * usize::from(REQUESTS_PER_PERIOD) {
        lone.receive_sections(2, |b| {
            assert!(PageRequest { buckets: u64::MAX, first: 0 }.encode(b));
        });
        pages += lone.send().len();
    }
    assert_eq!(pages, usize::from(REQUESTS_PER_PERIOD));
    lone.run_ms(1_000);
    let header = Header { incarnation: FIRST, wants_details: true, ..Header::default() };
    for _ in 0..20 {
        lone.receive(2, &craft(&header, |_| {})).unwrap();
        let sent = lone.send();
        let details = sent.iter().flat_map(|(_, bytes)| sections(bytes));
        answers += details.filter(|section| matches!(section, Section::Details(_))).count();
    }
    assert_eq!(answers, PINGS_PER_PERIOD);
}

/// In a full table, a new member replaces one that has left. Here, one datagram of member 3 says that member 3 leaves,
/// and that there is a new member. But member 3 must keep its row until this datagram is handled.
#[test]
fn sender_is_not_evicted_while_its_datagram_is_handled() {
    let mut lone = Lone::<3>::among([2, 3]);
    let header = Header { incarnation: FIRST, leaving: true, ..Header::default() };
    let bytes = craft(&header, |b| {
        rumours(&[rumour(66, FIRST, State::Alive)])(b);
        assert!(b.push_section(kind::PING, &Token([9; 4])));
    });
    lone.receive(3, &bytes).unwrap();
    assert_eq!((lone.state(3), lone.state(66)), (Some(State::Left), None));
    let sent = lone.send();
    let acks = sent.iter().filter(|(_, bytes)| {
        sections(bytes).iter().any(|section| matches!(section, Section::Ack(_)))
    });
    let acked: Vec<Address> = acks.map(|(to, _)| *to).collect();
    assert_eq!(acked, [address(3)], "the sender gets the ack");
    // After that datagram, the new member can replace member 3.
    lone.receive_sections(2, rumours(&[rumour(66, FIRST, State::Alive)]));
    assert_eq!((lone.state(3), lone.state(66)), (None, Some(State::Alive)));
}

#[test]
fn datagram_with_a_repeated_section_is_malformed() {
    let mut lone = Lone::<4>::among([2]);
    let header = Header { incarnation: FIRST, ..Header::default() };
    let twice = craft(&header, |b| {
        ping_request(1, 2)(b);
        ping_request(2, 2)(b);
    });
    assert_eq!(lone.receive(2, &twice), Err(Reject::Malformed));
    let again = craft(&header, |b| {
        assert!(details(2).encode(b));
        assert!(details(3).encode(b));
    });
    assert_eq!(lone.receive(2, &again), Err(Reject::Malformed));
}

fn council_section(b: &mut Builder<'_>) {
    assert!(b.section(kind::COUNCIL_REQUEST, |it| it.put_bytes(&[1; 20])));
}

#[test]
fn council_sections_do_not_affect_membership() {
    let ping = |b: &mut Builder<'_>| assert!(b.push_section(kind::PING, &Token([7; 4])));
    let (mut without, mut with) = (Lone::<8>::among(2..=4), Lone::<8>::among(2..=4));
    without.receive_sections(2, ping);
    with.receive_sections(2, |b| {
        council_section(b);
        ping(b);
    });
    assert_eq!(with.send(), without.send());
    let bytes_in = without.swim.stats().bytes_in;
    assert_eq!(Stats { bytes_in, ..with.swim.stats() }, without.swim.stats());

    // An unknown sender gets only a challenge.
    let stranger = craft(&Header::default(), council_section);
    assert_eq!(with.receive(9, &stranger), Err(Reject::Unproven));
    let sent = with.send();
    assert!(matches!(sections(&sent[0].1)[..], [Section::Challenge(_)]));
    assert_eq!(sent.len(), 1);
}
