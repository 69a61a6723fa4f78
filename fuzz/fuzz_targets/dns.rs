//! Fuzzes the resolver with hostile nameservers.
//!
//! The input has the text of a `resolv.conf` and a list of steps. Each step does one of these:
//!
//! - It answers a query over UDP or TCP. The answer has the id and the question of the query. The flags and the
//!   records come from the input.
//! - It sends a datagram with any bytes, from a nameserver or from another host.
//! - It lets time pass.
//!
//! The target checks that the resolver sends only well-formed queries, and only to nameservers. Each address that the
//! resolver finds has to be in an answer of a nameserver. After the last step, nobody answers any more, and the lookup
//! has to end.
#![no_main]

use libfuzzer_sys::fuzz_target;
use midge::{Address, Duration, Instant};
use midge_agent::discovery::dns::resolver::Resolver;
use midge_fuzz::Input;

/// The input chooses how many of these nameservers the resolver gets. If it gets none, it asks those in `resolv.conf`.
const GIVEN: [Address; 3] = [
    Address::v4([10, 0, 0, 53], 53),
    Address::v4([10, 0, 0, 54], 5353),
    Address::v6([0x20, 1, 0xd, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 53], 53),
];

/// A host that is no nameserver.
const STRANGER: Address = Address::v4([10, 0, 0, 99], 53);

/// Names with and without dots, a name that ends with a dot, and invalid names.
const HOSTS: [&str; 6] = ["a", "seed.example", "Seed.Example.", "a..b", "", "."];

/// The ids of the queries for IPv4 and for IPv6 addresses.
const IDS: [[u8; 2]; 2] = [[0x12, 0x34], [0x56, 0x78]];

/// A longer input is cut off after this many steps.
const STEPS_MAX: usize = 64;

/// If nobody answers, the lookup ends after this many timeouts at the latest. There are up to 5 attempts (see
/// resolv.conf(5)). In each attempt, the resolver may ask 3 nameservers for 2 types of address, over UDP and over TCP.
/// Each of these queries can time out once.
const TIMEOUTS_MAX: usize = 5 * 3 * 2 * 2;

const HEADER_BYTES: usize = 12;
const EDNS_BYTES: usize = 11;
/// The longest name with its type and class.
const QUESTION_BYTES: usize = 255 + 4;

struct World {
    resolver: Box<Resolver>,
    now: Instant,
    /// The last query for each type of address, without EDNS.
    queries: [Vec<u8>; 2],
    /// The nameserver that still has to answer a query over TCP.
    stream: Option<Address>,
}

impl World {
    /// Takes all queries that the resolver wants to send, and checks them.
    fn take_queries(&mut self) {
        loop {
            let (to, query) = if let Some(sent) = self.resolver.poll_transmit() {
                sent
            } else if let Some(sent) = self.resolver.poll_stream(self.now) {
                self.stream = Some(sent.0);
                sent
            } else {
                return;
            };
            let edns = match query[..HEADER_BYTES] {
                [_, _, 1, 0, 0, 1, 0, 0, 0, 0, 0, edns @ 0..=1] => usize::from(edns),
                _ => panic!("{query:02x?} is no query"),
            };
            let query = &query[..query.len() - edns * EDNS_BYTES];
            assert!(query.len() <= HEADER_BYTES + QUESTION_BYTES, "{query:02x?} is too long");
            let at = IDS.iter().position(|id| query.starts_with(id)).expect("a known id");
            self.queries[at].clear();
            self.queries[at].extend_from_slice(query);
            assert!(self.resolver.config.servers.contains(&to), "{to} is no nameserver");
        }
    }

    /// Delivers `bytes` as a datagram, or as an answer over TCP. Checks that all newly found addresses are in `bytes`,
    /// and come from a nameserver.
    fn deliver(&mut self, from: Address, bytes: &[u8], is_stream: bool) {
        let before = self.resolver.found.len();
        if is_stream {
            self.resolver.handle_stream(self.now, bytes);
        } else {
            self.resolver.handle_datagram(self.now, from, bytes);
        }
        for address in self.resolver.found.get(before..).unwrap_or_default() {
            let octets = address.octets_v4();
            let octets = octets.as_ref().map_or(&address.octets()[..], |octets| &octets[..]);
            let is_in = bytes.windows(octets.len()).any(|window| window == octets);
            assert!(is_in, "{address} is not in the answer");
            assert!(self.resolver.config.servers.contains(&from), "{from} is no nameserver");
        }
    }

    fn step(&mut self, input: &mut Input<'_>) {
        let kind = input.byte();
        let servers = &self.resolver.config.servers;
        let server = servers[usize::from(kind / 4) % servers.len()];
        match kind % 4 {
            // Answers the last query for one type of address. The flags, the number of records and the records come
            // from the input.
            0 | 1 => {
                let mut answer = self.queries[usize::from(kind % 2)].clone();
                if let Some([_, _, flags, code, _, _, _, records]) = answer.first_chunk_mut() {
                    (*flags, *code, *records) = (input.byte(), input.byte(), input.byte());
                }
                let len = usize::from(input.number());
                answer.extend_from_slice(input.bytes(len));
                // If a query over TCP is open, the highest bit of `kind` chooses between TCP and UDP.
                match self.stream.take_if(|_| kind & 0x80 != 0) {
                    Some(server) => self.deliver(server, &answer, true),
                    None => self.deliver(server, &answer, false),
                }
            }
            // Any bytes from a nameserver or a stranger.
            2 => {
                let len = usize::from(input.number());
                let from = if kind & 0x80 == 0 { server } else { STRANGER };
                self.deliver(from, input.bytes(len), false);
            }
            _ => {
                self.now += Duration::from_millis(u64::from(input.byte()) * 100);
                self.resolver.handle_timeout(self.now);
            }
        }
        self.take_queries();
    }
}

fuzz_target!(|input: &[u8]| {
    let mut input = Input(input);
    let choice = input.byte();
    let given = &GIVEN[..usize::from(choice) % 4];
    let len = usize::from(input.byte());
    let mut resolver = Box::new(Resolver::IDLE);
    resolver.config.read(input.bytes(len), given);
    assert!((1..=3).contains(&resolver.config.servers.len()));
    let queries = [Vec::new(), Vec::new()];
    let mut world = World { resolver, now: Instant::ZERO, queries, stream: None };
    world.resolver.start(world.now, HOSTS[usize::from(choice / 4) % HOSTS.len()], IDS);
    world.take_queries();
    for _ in 0..STEPS_MAX {
        if input.is_empty() {
            break;
        }
        world.step(&mut input);
    }
    // From here on, nobody answers. The lookup must still end.
    for _ in 0..TIMEOUTS_MAX {
        let Some(due) = world.resolver.poll_timeout() else { break };
        world.now = world.now.max(due);
        world.resolver.handle_timeout(world.now);
        world.take_queries();
    }
    assert!(world.resolver.outcome().is_some(), "the lookup never ends");
    assert_eq!(world.resolver.poll_timeout(), None);
});
