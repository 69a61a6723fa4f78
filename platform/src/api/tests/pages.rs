//! `GET /v1/members` with a full member table that changes between two pages.

use std::collections::BTreeMap;

use midge::wire::{Builder, Details, Header, Rumour, header, kind};

use super::*;
use crate::sys::os::Slot;

const FULL: usize = 8_192;
const EPOCH: u64 = 1_700_000_000_000;

/// A node with a full member table. The test simulates the datagrams of the other members.
struct Crowd {
    node: &'static mut Node<FULL>,
    seeds: Box<Seeds>,
    locks: Box<Locks>,
    messages: Box<Messages>,
    holds: Holds,
    keys: KeyOrders,
    events: Box<Events>,
    time: TrueTime<'static>,
    counters: Counters,
    voting: VotingStatus,
    /// The number of pages so far, without the first page of each answer.
    pages: u32,
    now: Instant,
}

/// The numbers of the members that have a name and tags.
fn detailed_members() -> impl Iterator<Item = usize> {
    (3..FULL).step_by(10)
}

fn address_of(at: usize) -> Address {
    Address::v4([10, 1, (at >> 8) as u8, at as u8], 6434)
}

/// A datagram of a member.
fn craft(refutation: u32, body: impl FnOnce(&mut Builder<'_>) -> bool) -> Vec<u8> {
    let incarnation = Incarnation { epoch: EPOCH, refutation };
    let mut buffer = [0; MTU_BYTES];
    let mut builder = Builder::new(&mut buffer);
    assert!(Header { incarnation, ..Header::default() }.encode(&mut builder));
    assert!(body(&mut builder));
    header::write_checksum("default", &mut builder);
    builder.bytes().to_vec()
}

impl Crowd {
    /// The node is static, because it is too large for the stack of a test.
    fn new(node: &'static Slot<Node<FULL>>) -> Self {
        let node = node.take().expect("each test has a node of its own");
        let now = START;
        let config = |name, at| Config { epoch: EPOCH, ..Config::new(name, address_of(at)) };
        node.init(&config("m0", 0), [1; 32], 1, now).unwrap();
        // The node accepts rumours only from members. So a second node really joins, and `fill` sends rumours in its
        // name.
        let mut second: Box<Node<2>> = Box::new(Node::EMPTY);
        second.init(&config("m1", 1), [2; 32], 2, now).unwrap();
        second.join(now, address_of(0)).unwrap();
        let mut buffer = [0; MTU_BYTES];
        let mut soon = now;
        for _ in 0..50 {
            soon += Duration::from_millis(10);
            second.handle_timeout(soon);
            while let Some(sent) = second.poll_transmit(soon, &mut buffer) {
                let _ = node.handle_datagram(soon, address_of(1), &buffer[..sent.len]);
            }
            while let Some(sent) = node.poll_transmit(soon, &mut buffer) {
                let _ = second.handle_datagram(soon, address_of(0), &buffer[..sent.len]);
            }
        }
        let (seeds, mut events) = (Box::new(Seeds::EMPTY), Box::new(Events::EMPTY));
        let (locks, messages) = (Box::new(Locks::EMPTY), Box::new(Messages::EMPTY));
        events.begin(1);
        let (time, counters) = (TrueTime::new(&[], "", 500), Counters::default());
        let voting = VotingStatus::default();
        let mut crowd = Self {
            node,
            seeds,
            locks,
            messages,
            holds: Holds::new(true),
            keys: KeyOrders::new(false, helper::fork, Token(0)),
            events,
            time,
            counters,
            voting,
            pages: 0,
            now: soon,
        };
        crowd.fill();
        crowd
    }

    fn fill(&mut self) {
        let others: Vec<usize> = (2..FULL).collect();
        for some in others.chunks(80) {
            self.receive(1, 0, |b| {
                let rumour = |at: &usize| Rumour {
                    address: address_of(*at),
                    incarnation: Incarnation { epoch: EPOCH, refutation: 0 },
                    state: State::Alive,
                    accuser: None,
                };
                b.section(kind::RUMOURS, |b| some.iter().all(|at| rumour(at).encode(b)))
            });
        }
        for at in detailed_members() {
            self.receive_details(at, 0);
        }
        for at in (103..FULL).step_by(1_000) {
            // Each suspicion comes from a different member: the node accepts only a few from one member in a period.
            self.receive(at - 1, 0, |b| {
                let incarnation = Incarnation { epoch: EPOCH, refutation: 0 };
                let (address, state) = (address_of(at), State::Suspect);
                let rumour =
                    Rumour { address, incarnation, state, accuser: Some(address_of(at - 1)) };
                b.section(kind::RUMOURS, |b| rumour.encode(b))
            });
        }
        let status = self.node.status();
        assert_eq!((status.alive, status.suspect), (FULL as u32 - 9, 9));
    }

    fn receive(&mut self, at: usize, refutation: u32, body: impl FnOnce(&mut Builder<'_>) -> bool) {
        let bytes = craft(refutation, body);
        self.node.handle_datagram(self.now, address_of(at), &bytes).unwrap();
    }

    fn receive_details(&mut self, at: usize, refutation: u32) {
        let zone = at / 10 % 10;
        let (name, tags) = (format!("m{at}"), format!("zone=z{zone},turn={refutation}"));
        let details = Details {
            life: midge::wire::Token((at as u32).to_le_bytes()),
            id: at as u64,
            protocol_low: 1,
            protocol_high: 1,
            period_ms: 1_000,
            name: &name,
            tags: &tags,
            long: None,
            later: &[],
        };
        self.receive(at, refutation, |b| details.encode(b));
    }

    fn api(&mut self) -> Api<'_, FULL> {
        let Self { node, seeds, locks, messages, holds, keys, events, time, .. } = self;
        let Self { counters, voting, now, .. } = self;
        let (about, true_time, now) = (&ABOUT, time, *now);
        Api {
            node,
            seeds,
            locks,
            messages,
            holds,
            keys,
            about,
            events,
            true_time,
            counters,
            voting,
            ready: true,
            now,
        }
    }
}

impl App for Crowd {
    fn body_limit(&self, _: &Request<'_>) -> Option<usize> {
        None
    }

    /// Between two pages, one of the 819 [`detailed_members`] changes its tags. Steps of 37 spread the changes over the
    /// table.
    fn respond(
        &mut self,
        request: &Request<'_>,
        cursor: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next {
        self.pages += u32::from(cursor.is_some());
        let at = detailed_members().nth(self.pages as usize * 37 % 819).unwrap_or(3);
        // Members 103, 1103, 2103 and so on are suspect. A datagram from one of them would make it alive again.
        if cursor.is_some() && at % 1_000 != 103 {
            self.receive_details(at, self.pages);
        }
        self.api().respond(request, cursor, reply)
    }

    fn holds(&mut self, basis: Basis) -> bool {
        self.api().holds(basis)
    }
}

impl Timed for Crowd {
    fn set_now(&mut self, _: Instant) {}
}

fn tally<'a>(items: impl Iterator<Item = &'a str>) -> BTreeMap<&'a str, usize> {
    items.fold(BTreeMap::new(), |mut tally, item| {
        *tally.entry(item).or_default() += 1;
        tally
    })
}

#[test]
fn every_format_lists_each_member_of_a_full_table_once() {
    static NODE: Slot<Node<FULL>> = Slot::new(Node::EMPTY);
    let mut world = World::with(Crowd::new(&NODE));
    let answer = world.ask(&get("/v1/members")).take_only_answer();
    assert!(answer.chunks > 100, "the answer has many pages");
    assert!(world.app.pages > 100, "the table changes between pages");
    let listing = json(&answer);
    let rows = listing["members"].as_array().unwrap();
    let addresses = tally(rows.iter().map(|row| row["addr"].as_str().unwrap()));
    assert_eq!((rows.len(), addresses.len()), (FULL, FULL), "each member once");
    let turns = tally(rows.iter().filter_map(|row| row["tags"]["turn"].as_str()));
    assert!(turns.len() > 10, "later pages have newer tags");

    let text = b"GET /v1/members HTTP/1.1\r\nHost: x\r\nAccept: text/plain\r\n\r\n";
    let answer = world.ask(text).take_only_answer();
    let address = |line| str::split_ascii_whitespace(line).nth(1).unwrap();
    assert_eq!(answer.text().lines().count(), FULL + 1, "a heading and all members");
    assert_eq!(tally(answer.text().lines().map(address)).len(), FULL + 1);

    let answer = world.ask(&get("/v1/members?quiet=1")).take_only_answer();
    assert_eq!((answer.text().lines().count(), tally(answer.text().lines()).len()), (FULL, FULL));

    let mut old_client = world.ask(b"GET /v1/members HTTP/1.0\r\n\r\n");
    let listing: Value = serde_json::from_slice(&old_client.take_only_answer().body).unwrap();
    assert_eq!(listing["members"].as_array().unwrap().len(), FULL);
}

#[test]
fn full_table_can_be_filtered() {
    static NODE: Slot<Node<FULL>> = Slot::new(Node::EMPTY);
    let mut world = World::with(Crowd::new(&NODE));
    for (query, count) in [
        ("state=suspect", 9),
        ("state=alive", FULL - 9),
        ("state=alive,suspect", FULL),
        ("state=failed", 0),
        ("tag=zone=z3", 82),
        ("tag=zone%3Dz9", 81),
        ("tag=zone=z3,zone=z9", 82 + 81),
        ("tag=zone=z0&state=suspect", 9),
        ("tag=zone=z0,turn=0&state=suspect", 9),
        ("tag=zone=z0,turn=1&state=suspect", 0),
        ("tag=zone=z33", 0),
        ("tag=zone=z", 0),
        ("tag=one=z3", 0),
        ("", FULL),
    ] {
        let answer = world.ask(&get(&format!("/v1/members?{query}"))).take_only_answer();
        let listing = json(&answer);
        let rows = listing["members"].as_array().unwrap();
        let addresses = tally(rows.iter().map(|row| row["addr"].as_str().unwrap()));
        assert_eq!((rows.len(), addresses.len()), (count, count), "{query}");
        let quiet = world.ask(&get(&format!("/v1/members?quiet=1&{query}"))).take_only_answer();
        assert_eq!(quiet.text().lines().count(), count, "{query}");
    }
    for query in ["tag=zone", "tag==x", "tag=zone=a,", "tag=a=b&tag=c=d"] {
        let answer = world.ask(&get(&format!("/v1/members?{query}"))).take_only_answer();
        assert_eq!(
            (answer.status, &json(&answer)["code"]),
            (400, &"bad_request".into()),
            "{query}"
        );
    }
}
