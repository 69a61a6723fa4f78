//! Fuzzes what the resolver reads: `/etc/resolv.conf`, and the answers of a hostile nameserver.
//!
//! The list of search domains has to end. Each address that the resolver finds has to be in the answer, and a message
//! that it refuses must give none.
#![no_main]

use libfuzzer_sys::fuzz_target;
use midge_agent::discovery::dns::config::{Config, Servers};
use midge_agent::discovery::dns::message::{Query, TYPES};

const ID: u16 = 0x1234;

fuzz_target!(|input: &[u8]| {
    let mut config = Config::NONE;
    config.read("web.example", input, &Servers::new());
    let domains = (0..).map_while(|index| config.domain("seed", index));
    assert!(domains.inspect(|domain| _ = Query::new("seed", domain)).count() <= input.len() + 2);

    let [flags, code, count, records @ ..] = input else { return };
    let mut query = Query::new("seed", "example").expect("a valid name");
    for kind in TYPES {
        let mut answer = [query.bytes(ID, kind, false), records].concat();
        (answer[2], answer[3], answer[7]) = (*flags, *code, *count);
        for message in [&answer, input] {
            let mut found = Vec::new();
            let read = query.read_answer(ID, kind, message, &mut |address| found.push(address));
            assert!(read.is_some() || found.is_empty());
            for address in found {
                let octets = &address.octets()[if kind == TYPES[0] { 12 } else { 0 }..];
                assert!(message.windows(octets.len()).any(|it| it == octets), "{address}");
            }
        }
    }
});
