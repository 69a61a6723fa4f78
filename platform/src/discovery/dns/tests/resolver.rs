//! Lookups: which names the resolver tries, and which nameservers it asks.

use super::*;

#[test]
fn outcome_does_not_depend_on_the_previous_lookup() {
    let mut world = World::new("");
    world.start("seed.example");
    world.run_ms(10_000);
    assert_eq!(world.done(), Some((Outcome::Silence, vec![])));
    world.resolver.clear();
    hosts::find(b"10.0.0.9 seed", "seed", &mut world.resolver.found);
    world.resolver.end(false);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![9])));
    // There is no space for all these addresses, so some are missing.
    let text: String =
        (0..1_030).map(|host| format!("10.0.{}.{} seed\n", host / 256, host % 256)).collect();
    hosts::find(text.as_bytes(), "seed", &mut world.resolver.found);
    world.resolver.end(false);
    assert_eq!(world.resolver.outcome(), Some(Outcome::Failure));
}

#[test]
fn nameserver_that_is_listed_twice_counts_once() {
    // Both lines name the nameserver that `World::new` has already listed. Its failure ends the lookup, because there
    // is no other nameserver.
    let mut world = World::new("nameserver 10.0.0.53\nnameserver ::ffff:10.0.0.53");
    world.start("seed.example");
    for query in world.queries() {
        world.answer(&query, 2, &[]);
    }
    assert_eq!(world.done(), Some((Outcome::Failure, vec![])));
    // `--dns` may name a nameserver twice, too.
    let mut config = Config::NONE;
    config.read(b"", &[SERVER, SERVER]);
    assert_eq!(config.servers[..], [SERVER]);
}

struct World {
    resolver: Box<Resolver>,
    now: Instant,
}

/// The id, name and type of a query, and whether it has an EDNS record.
type Asked = (u16, String, u16, bool);

impl World {
    /// The first nameserver is 10.0.0.53. `config` has further lines of `resolv.conf`.
    fn new(config: &str) -> Self {
        let config = format!("nameserver 10.0.0.53\n{config}\n");
        let mut resolver = Box::new(Resolver::IDLE);
        resolver.config.read(config.as_bytes(), &[]);
        assert!(resolver.poll_transmit().is_none() && resolver.poll_timeout().is_none());
        Self { resolver, now: Instant::ZERO }
    }

    fn start(&mut self, host: &str) {
        self.resolver.start(self.now, host, [[0x20, 0x21], [0x22, 0x23]]);
    }

    fn queries(&mut self) -> Vec<(Address, Vec<u8>)> {
        let mut sent = Vec::new();
        while let Some((to, bytes)) = self.resolver.poll_transmit() {
            sent.push((to, bytes.to_vec()));
            assert!(sent.len() < 100, "the resolver sends queries without end");
        }
        sent
    }

    fn asked(&mut self) -> Vec<Asked> {
        self.queries().iter().map(|(_, bytes)| parse(bytes)).collect()
    }

    /// `code` is an RCODE (RFC 1035 section 4.1.1): 0 is success, 2 is a failure of the nameserver, and 3 says that the
    /// name does not exist. `addresses` has the last octet of each address.
    fn answer(&mut self, query: &(Address, Vec<u8>), code: u16, addresses: &[u8]) {
        let message = Self::message(&query.1, code, addresses);
        self.resolver.handle_datagram(self.now, query.0, &message);
    }

    /// The next query over TCP.
    fn stream(&mut self) -> Option<(Address, Vec<u8>)> {
        self.resolver.poll_stream(self.now).map(|(to, bytes)| (to, bytes.to_vec()))
    }

    /// Encodes an answer without an EDNS record. In a query, this record is the last 11 bytes, and byte 11 of the
    /// header is the number of such records.
    fn message(query: &[u8], code: u16, addresses: &[u8]) -> Vec<u8> {
        let (_, _, kind, edns) = parse(query);
        let question = &query[..query.len() - if edns { 11 } else { 0 }];
        let body: Vec<u8> = addresses
            .iter()
            .flat_map(|host| match kind {
                1 => record(&QUESTION, 1, &[10, 0, 0, *host]),
                _ => {
                    record(&QUESTION, 28, &[0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, *host])
                }
            })
            .collect();
        let mut message = answer(question, OK | code, addresses.len() as u16, &body);
        message[11] = 0;
        message
    }

    /// The outcome of the lookup, and the last octet of each address that was found. `None` while the lookup runs.
    fn done(&self) -> Option<(Outcome, Vec<u8>)> {
        let found = self.resolver.found.iter().map(|address| address.octets()[15]);
        Some((self.resolver.outcome()?, found.collect()))
    }

    fn run_ms(&mut self, ms: u64) {
        let end = self.now + Duration::from_millis(ms);
        while let Some(due) = self.resolver.poll_timeout().filter(|due| *due <= end) {
            self.now = due;
            self.resolver.handle_timeout(due);
        }
        self.now = end;
    }
}

fn parse(query: &[u8]) -> Asked {
    let id = u16::from_be_bytes([query[0], query[1]]);
    let (mut at, mut labels) = (12, Vec::new());
    while query[at] != 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8(query[at + 1..end].to_vec()).unwrap());
        at = end;
    }
    (id, labels.join("."), u16::from(query[at + 2]), query[11] == 1)
}

#[test]
fn first_server_gets_a_query_for_each_type() {
    let mut world = World::new("nameserver 10.0.0.54");
    world.start("seed.example");
    let sent = world.queries();
    let to: Vec<_> = sent.iter().map(|(to, _)| to.to_string()).collect();
    assert_eq!(to, ["10.0.0.53:53", "10.0.0.53:53"]);
    let asked: Vec<_> = sent.iter().map(|(_, bytes)| parse(bytes)).collect();
    assert_eq!(asked[0], (0x2021, "seed.example".into(), 1, true));
    assert_eq!(asked[1], (0x2223, "seed.example".into(), 28, true));
    assert!(world.queries().is_empty());
    world.answer(&sent[0], 0, &[1, 2]);
    assert_eq!(world.done(), None);
    world.answer(&sent[1], 0, &[3]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2, 3])));
    assert!(world.resolver.poll_timeout().is_none());
    // A second answer comes too late.
    world.answer(&sent[1], 0, &[9]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2, 3])));
    // The next lookup ignores that answer, too.
    world.start("other.example");
    world.answer(&sent[1], 0, &[9]);
    assert_eq!(world.done(), None);
    assert!(world.resolver.found.is_empty());
}

/// The nameservers that get these queries, each as the last octet of its address.
fn asked_servers(sent: &[(Address, Vec<u8>)]) -> Vec<u8> {
    sent.iter().map(|(to, _)| to.octets()[15]).collect()
}

#[test]
fn next_server_is_asked_after_an_answer_that_says_nothing_about_the_name() {
    let (authoritative, recursive, truncated) = (0x400, 0x80, 0x200);
    for (what, flags, additional, asks_next) in [
        ("a referral", 0, false, true),
        ("a referral with an additional record", 0, true, true),
        ("SERVFAIL", recursive | 2, false, true),
        ("NOTIMP", recursive | 4, false, true),
        ("REFUSED", 5, false, true),
        ("no address, says the owner", authoritative, false, false),
        ("no address, says a resolver", recursive, false, false),
        ("no such name", 3, false, false),
        ("ask again over TCP", truncated, false, false),
    ] {
        let mut world = World::new("nameserver 10.0.0.54");
        world.start("seed.example");
        let mut asked_next = false;
        // NOTIMP takes three rounds: the first server gets the queries again without EDNS.
        for _ in 0..3 {
            for query in world.queries() {
                if query.0 != SERVER {
                    asked_next = true;
                    world.answer(&query, 0, &[7]);
                    continue;
                }
                let mut message = World::message(&query.1, 0, &[]);
                message[2..4].copy_from_slice(&u16::to_be_bytes(0x8100 | flags));
                if additional {
                    message[11] = 1;
                    message.extend(record(b"\0", 41, &[]));
                }
                world.resolver.handle_datagram(world.now, SERVER, &message);
            }
        }
        assert_eq!(asked_next, asks_next, "{what}");
        assert_eq!(world.done() == Some((Outcome::Whole, vec![7, 7])), asks_next, "{what}");
    }
}

/// The first nameserver may be the only one that knows a company's names.
#[test]
fn name_exists_if_the_first_server_knows_it() {
    let mut world = World::new("nameserver 10.0.0.54\nnameserver 10.0.0.55");
    world.start("seed.example");
    let first = world.queries();
    world.run_ms(999);
    assert!(world.queries().is_empty());
    world.run_ms(1);
    let second = world.queries();
    assert_eq!(asked_servers(&second), [54, 54]);
    second.iter().for_each(|query| world.answer(query, 3, &[]));
    assert_eq!(world.done(), None);
    world.answer(&first[0], 0, &[1]);
    world.answer(&first[1], 0, &[]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1])));
}

#[test]
fn answers_of_later_servers_are_used_if_the_first_one_is_silent() {
    let servers = "nameserver 10.0.0.54\nnameserver 10.0.0.55\nsearch a.example b.example";
    let mut world = World::new(servers);
    // The resolver uses an address from a later server at once.
    world.start("seed");
    world.queries();
    world.run_ms(2_000);
    let others = world.queries();
    assert_eq!(asked_servers(&others), [54, 55, 54, 55]);
    world.answer(&others[1], 0, &[1]);
    world.answer(&others[2], 0, &[2]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2])));
    // If later servers know no address, the resolver waits for the first server until the timeout. For the next names,
    // it does not wait for this silent server again.
    world.start("seed");
    world.queries();
    world.run_ms(2_000);
    for query in world.queries() {
        world.answer(&query, 3, &[]);
    }
    world.run_ms(2_999);
    assert!(world.queries().is_empty());
    world.run_ms(1);
    for name in ["seed.b.example", "seed"] {
        let sent = world.queries();
        assert_eq!(asked_servers(&sent), [54, 54]);
        assert_eq!(parse(&sent[0].1).1, name);
        sent.iter().for_each(|query| world.answer(query, 3, &[]));
    }
    assert_eq!(world.done(), Some((Outcome::Whole, vec![])));
}

#[test]
fn next_server_is_asked_at_once_if_one_is_unreachable() {
    let mut world = World::new("nameserver 10.0.0.54");
    world.start("seed.example");
    world.queries();
    world.resolver.handle_unreachable(SERVER);
    world.run_ms(0);
    let sent = world.queries();
    assert_eq!(asked_servers(&sent), [54, 54]);
    world.resolver.handle_unreachable(SERVER);
    assert_eq!(world.resolver.poll_timeout(), Some(Instant::ZERO + Duration::from_secs(5)));
    sent.iter().for_each(|query| world.answer(query, 3, &[]));
    assert_eq!(world.done(), Some((Outcome::Whole, vec![])));
}

#[test]
fn unexpected_answers_change_nothing() {
    let mut world = World::new("");
    world.start("seed.example");
    let sent = world.queries();
    let question = sent[0].1[..sent[0].1.len() - 11].to_vec();
    let good = answer(&question, OK, 1, &record(&QUESTION, 1, &[10, 0, 0, 66]));
    let mut good = good;
    good[11] = 0;
    for from in ["10.0.0.54:53", "10.0.0.53:54"] {
        let from = from.parse::<std::net::SocketAddr>().unwrap().into();
        world.resolver.handle_datagram(world.now, from, &good);
    }
    for at in 0..2 {
        let mut other = good.clone();
        other[at] ^= 1;
        world.resolver.handle_datagram(world.now, SERVER, &other);
    }
    world.resolver.handle_datagram(world.now, SERVER, &[]);
    world.answer(&sent[0], 0, &[1]);
    world.answer(&sent[0], 0, &[2]);
    world.answer(&sent[1], 0, &[]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1])));
}

#[test]
fn search_domains_are_tried_in_order() {
    let search = "search a.example b.example";
    for (host, ndots, names) in [
        ("seed", 1, &["seed.a.example", "seed.b.example", "seed"][..]),
        ("seed.x", 1, &["seed.x", "seed.x.a.example", "seed.x.b.example"]),
        ("seed.x", 5, &["seed.x.a.example", "seed.x.b.example", "seed.x"]),
        ("seed.x.", 5, &["seed.x"]),
        ("seed", 0, &["seed", "seed.a.example", "seed.b.example"]),
    ] {
        let mut world = World::new(&format!("{search}\noptions ndots:{ndots}"));
        world.start(host);
        for name in names {
            let sent = world.queries();
            assert_eq!(sent.len(), 2, "{host}");
            for query in &sent {
                let (id, asked, ..) = parse(&query.1);
                assert_eq!(asked, **name, "{host}");
                world.answer(query, if id == 0x2021 { 3 } else { 0 }, &[]);
            }
        }
        assert_eq!(world.done(), Some((Outcome::Whole, vec![])), "{host}");
    }
    // The lookup ends at the first name with an address.
    let mut world = World::new(search);
    world.start("seed");
    for query in world.queries() {
        world.answer(&query, 3, &[]);
    }
    for query in world.queries() {
        world.answer(&query, 0, &[7]);
    }
    assert_eq!(world.done(), Some((Outcome::Whole, vec![7, 7])));
}

#[test]
fn name_too_long_for_a_search_domain_is_tried_without_it() {
    let mut world = World::new("search a.example\noptions ndots:9");
    let longest =
        [&"a".repeat(63)[..], &"b".repeat(63), &"c".repeat(63), &"d".repeat(61)].join(".");
    world.start(&longest);
    assert_eq!(world.asked()[0].1, longest);
}

#[test]
fn silent_server_gets_queries_without_edns_until_the_attempts_end() {
    let mut world = World::new("options timeout:2 attempts:3");
    world.start("seed.example");
    assert!(world.asked().iter().all(|asked| asked.3));
    world.run_ms(1_999);
    assert!(world.queries().is_empty());
    world.run_ms(1);
    assert!(world.asked().iter().all(|asked| !asked.3));
    world.run_ms(2_000);
    assert_eq!(world.asked().len(), 2);
    world.run_ms(1_999);
    assert_eq!(world.done(), None);
    world.run_ms(1);
    assert_eq!(world.done(), Some((Outcome::Silence, vec![])));
    assert!(world.queries().is_empty() && world.resolver.poll_timeout().is_none());
}

#[test]
fn addresses_of_one_type_are_used_if_the_other_type_fails() {
    for at in 0..2 {
        let mut world = World::new("");
        world.start("seed.example");
        let sent = world.queries();
        world.answer(&sent[at], 0, &[1]);
        world.run_ms(4_999);
        assert_eq!(world.done(), None);
        world.run_ms(1);
        assert_eq!(world.done(), Some((Outcome::Silence, vec![1])));
    }
    // The server reports a failure for the other type.
    let mut world = World::new("");
    world.start("seed.example");
    let sent = world.queries();
    world.answer(&sent[0], 0, &[1]);
    world.answer(&sent[1], 2, &[]);
    assert_eq!(world.done(), Some((Outcome::Failure, vec![1])));
}

#[test]
fn after_a_failure_the_answer_of_another_server_is_used() {
    let mut world = World::new("nameserver 10.0.0.54");
    world.start("seed.example");
    let sent = world.queries();
    // Repeated failures of the first server do not end the lookup.
    for _ in 0..2 {
        world.answer(&sent[0], 2, &[]);
        world.answer(&sent[1], 5, &[]);
    }
    assert_eq!(world.done(), None);
    let sent = world.queries();
    assert_eq!(asked_servers(&sent), [54, 54]);
    world.answer(&sent[0], 0, &[1]);
    world.answer(&sent[1], 0, &[]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1])));

    let mut world = World::new("nameserver 10.0.0.54");
    world.start("seed.example");
    for _ in 0..2 {
        for query in world.queries() {
            assert_eq!(world.done(), None);
            world.answer(&query, 2, &[]);
        }
    }
    assert_eq!(world.done(), Some((Outcome::Failure, vec![])));
}

/// Nameservers without EDNS answer with FORMERR (RFC 6891 section 7) or NOTIMP (RFC 2671 section 5.3).
#[test]
fn server_that_refuses_edns_gets_the_query_without_it_at_once() {
    for code in [1, 4] {
        let mut world = World::new("nameserver 10.0.0.54");
        world.start("seed.example");
        let sent = world.queries();
        // Only the server that refuses the queries gets them again.
        world.answer(&sent[0], code, &[]);
        world.answer(&sent[1], code, &[]);
        assert_eq!(world.done(), None);
        let again = world.queries();
        let asked: Vec<_> = again.iter().map(|(to, bytes)| (*to, parse(bytes))).collect();
        assert_eq!(asked.len(), 2, "{asked:?}");
        assert!(asked.iter().all(|(to, asked)| *to == SERVER && !asked.3), "{asked:?}");
        world.answer(&again[0], 0, &[1]);
        world.answer(&again[1], 0, &[2]);
        assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2])));
    }
    // A server counts as failed if it also refuses the query without EDNS.
    let mut world = World::new("");
    world.start("seed.example");
    for asked_before in [0, 2] {
        for query in world.queries() {
            assert_eq!(world.done(), None, "{asked_before}");
            world.answer(&query, 1, &[]);
        }
    }
    assert_eq!(world.done(), Some((Outcome::Failure, vec![])));
}

fn truncated(query: &[u8], addresses: &[u8]) -> Vec<u8> {
    let mut message = World::message(query, 0, addresses);
    message[2] |= 2;
    message
}

#[test]
fn query_is_repeated_over_tcp_if_its_answer_is_truncated() {
    for addresses in [&[][..], &[1]] {
        let mut world = World::new("");
        world.start("seed.example");
        let sent = world.queries();
        assert_eq!(world.stream(), None);
        // Both answers are truncated, and one comes twice.
        for query in [&sent[0], &sent[1], &sent[0]] {
            let addresses = if *query == sent[1] { &[] } else { addresses };
            world.resolver.handle_datagram(world.now, SERVER, &truncated(&query.1, addresses));
        }
        assert!(world.queries().is_empty());
        let (to, query) = world.stream().unwrap();
        assert_eq!((to, parse(&query)), (SERVER, (0x2021, "seed.example".into(), 1, false)));
        assert_eq!(world.stream(), None, "one at a time");
        world.resolver.handle_stream(world.now, &World::message(&query, 0, &[1, 2, 3]));
        let (_, query) = world.stream().unwrap();
        assert_eq!(parse(&query).2, 28);
        assert_eq!(world.done(), None);
        world.resolver.handle_stream(world.now, &World::message(&query, 0, &[]));
        assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2, 3])));
    }
}

/// A truncated answer may lack some addresses, so the outcome is `Failure`.
#[test]
fn addresses_of_a_truncated_answer_are_used_if_tcp_fails() {
    let start = |servers: &str| {
        let mut world = World::new(servers);
        world.start("seed.example");
        let sent = world.queries();
        world.resolver.handle_datagram(world.now, SERVER, &truncated(&sent[0].1, &[1]));
        world.answer(&sent[1], 0, &[]);
        let query = world.stream().unwrap().1;
        (world, query)
    };
    let (mut world, _) = start("");
    world.resolver.handle_stream(world.now, &[]);
    assert_eq!(world.done(), Some((Outcome::Failure, vec![1])));
    // The answer over TCP is truncated, too.
    let (mut world, query) = start("");
    world.resolver.handle_stream(world.now, &truncated(&query, &[1, 2]));
    assert_eq!(world.done(), Some((Outcome::Failure, vec![1, 2])));
    let (mut world, _) = start("");
    world.run_ms(1_999);
    assert_eq!(world.done(), None);
    world.run_ms(1);
    assert_eq!(world.done(), Some((Outcome::Failure, vec![1])));
    // After a failure over TCP, the resolver asks the next nameserver.
    let (mut world, _) = start("nameserver 10.0.0.54");
    world.resolver.handle_stream(world.now, b"nonsense");
    let sent = world.queries();
    assert_eq!(asked_servers(&sent), [54]);
    world.answer(&sent[0], 0, &[1, 2]);
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 2])));
}

#[test]
fn outcome_tells_that_no_server_answers_over_tcp() {
    let mut world = World::new("options timeout:3");
    world.start("seed.example");
    for _ in 0..2 {
        for query in world.queries() {
            let message = truncated(&query.1, &[]);
            world.resolver.handle_datagram(world.now, SERVER, &message);
        }
        // The nameserver refuses the first connection, and never answers on the second one.
        world.stream().unwrap();
        world.resolver.handle_stream(world.now, &[]);
        world.stream().unwrap();
        assert_eq!(world.done(), None);
        world.run_ms(3_000);
    }
    assert_eq!(world.done(), Some((Outcome::NoTcp, vec![])));
    // The nameserver answers one query over TCP, and the other one not at all.
    world.start("seed.example");
    let message = truncated(&world.queries()[0].1, &[]);
    world.resolver.handle_datagram(world.now, SERVER, &message);
    let (_, query) = world.stream().unwrap();
    world.resolver.handle_stream(world.now, &World::message(&query, 0, &[]));
    world.run_ms(6_000);
    assert_eq!(world.done(), Some((Outcome::Silence, vec![])));
    // The next lookup gets no answer at all, not even a truncated one. So its outcome is not `NoTcp`.
    world.start("seed.example");
    world.run_ms(6_000);
    assert_eq!(world.done(), Some((Outcome::Silence, vec![])));
}

#[test]
fn option_use_vc_sends_all_queries_over_tcp() {
    let mut world = World::new("options use-vc");
    world.start("seed.example");
    for kind in [1, 28] {
        assert!(world.queries().is_empty());
        let query = world.stream().unwrap().1;
        assert_eq!(parse(&query).2, kind);
        world.resolver.handle_stream(world.now, &World::message(&query, 0, &[kind as u8]));
    }
    assert_eq!(world.done(), Some((Outcome::Whole, vec![1, 28])));
}
