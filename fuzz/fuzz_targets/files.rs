//! Fuzzes two parsers: that of seed lists, which come from a file or a command, and that of `/etc/hosts`. Both parsers
//! read each input.
//!
//! - **Seed list.** The seeds must be the same when the agent reads the list again, and when it reads a list of
//!   only these seeds. When the list becomes empty, seeds from other sources must stay.
//! - **`/etc/hosts`.** The addresses of a host must be those that a simple parser in this file finds.
#![no_main]

use libfuzzer_sys::fuzz_target;
use midge::Address;
use midge_agent::discovery::address::{Target, parse_ip};
use midge_agent::discovery::dns::config::find_host;
use midge_agent::discovery::seeds::{Seeds, Source};

const SEED: Address = Address::v4([192, 0, 2, 1], 6434);
const HOST: &str = "seed.example";

fuzz_target!(|text: &[u8]| {
    read_list(text);
    read_hosts(text);
});

fn read_list(text: &[u8]) {
    let mut seeds = Box::new(Seeds::EMPTY);
    seeds.set_lines(Source::File, text);
    let found = sorted(&seeds);
    seeds.set_lines(Source::File, found.join("\n").as_bytes());
    assert_eq!(sorted(&seeds), found);
    seeds.set_lines(Source::File, text);
    assert_eq!(sorted(&seeds), found);
    seeds.add(Source::Options, Target::Address(SEED)).expect("a seed from an option fits");
    seeds.set_lines(Source::File, b"");
    assert_eq!(sorted(&seeds), [SEED.to_string()]);
}

fn sorted(seeds: &Seeds) -> Vec<String> {
    let mut sorted: Vec<_> = seeds.targets().map(|target| target.to_string()).collect();
    sorted.sort_unstable();
    sorted
}

fn read_hosts(text: &[u8]) {
    let mut found = Vec::new();
    find_host(text, HOST, &mut |address| found.push(address));
    let mut expected = Vec::new();
    for line in lines(text) {
        let mut words = line.split(is_blank).filter(|word| !word.is_empty());
        let address = parse_ip(words.next().unwrap_or_default());
        if words.any(|word| word.eq_ignore_ascii_case(HOST)) {
            expected.extend(address);
        }
    }
    assert_eq!(found[..], expected[..]);
}

fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == '\u{200b}' || c == '\u{feff}'
}

/// Splits a text in UTF-8 or UTF-16 into lines, and removes their comments. A line of invalid UTF-8 becomes empty.
fn lines(text: &[u8]) -> Vec<String> {
    let (text, order) = match text {
        [0xef, 0xbb, 0xbf, rest @ ..] => (rest, None),
        [0xff, 0xfe, rest @ ..] => (rest, Some(u16::from_le_bytes as fn([u8; 2]) -> u16)),
        [0xfe, 0xff, rest @ ..] => (rest, Some(u16::from_be_bytes as _)),
        _ => (text, None),
    };
    let Some(order) = order else {
        let lines = text.split(|byte| b"\r\n".contains(byte));
        let lines = lines.map(|line| line.split(|byte| *byte == b'#').next().unwrap_or_default());
        return lines.map(|line| String::from_utf8(line.to_vec()).unwrap_or_default()).collect();
    };
    let units: Vec<u16> = text.as_chunks().0.iter().copied().map(order).collect();
    // A surrogate without its partner becomes `?`.
    let to_text = |line: &[u16]| -> String {
        char::decode_utf16(line.iter().copied()).map(|c| c.unwrap_or('?')).collect()
    };
    let lines = units.split(|unit| [10, 13].contains(unit)).map(to_text);
    lines.map(|line| line.split('#').next().unwrap_or_default().to_string()).collect()
}
