//! Which entries a search asks.

use super::*;

/// Runs the present search. Returns the last octets of the addresses that it asks, sorted. If `resolves`, each spare
/// name has the address with which it begins.
fn search(seeds: &Seeds, spares: &mut Spares, resolves: bool) -> std::vec::Vec<u8> {
    while let Some(name) = spares.begin_lookup() {
        let found = [parse_address(name.host.trim_end_matches(".example"), 6434).unwrap()];
        let (found, outcome) =
            if resolves { (&found[..], Outcome::Whole) } else { (&[][..], Outcome::Failure) };
        let number = name.number;
        spares.handle_lookup(seeds, number, found, outcome);
    }
    let mut hosts = std::vec::Vec::new();
    while spares.has_work() {
        spares.ask_next(&mut |address| {
            hosts.push(address.octets()[15]);
            true
        });
    }
    hosts.sort_unstable();
    hosts
}

#[test]
fn search_asks_each_address_of_the_present_list_once() {
    let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
    for (listed, asked) in [(2..=100, 2..=100), (50..=150, 101..=150)] {
        spares.take_lines(&mut seeds, Source::File, lines(listed, "").as_bytes());
        assert!(search(&seeds, &mut spares, true).into_iter().eq(asked));
    }
    spares.take_lines(&mut seeds, Source::File, b"no such bucket");
    spares.begin_search(&seeds, &[address(151)]);
    assert!(search(&seeds, &mut spares, true).into_iter().eq(50..=151));
}

#[test]
fn list_that_fits_has_no_spares() {
    for domain in ["", ".example"] {
        let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
        spares.take_lines(&mut seeds, Source::File, lines(2..=100, domain).as_bytes());
        search(&seeds, &mut spares, true);
        spares.take_lines(&mut seeds, Source::File, lines(2..=32, domain).as_bytes());
        spares.begin_search(&seeds, &[address(101)]);
        assert!(!spares.has_work());
    }
}

#[test]
fn spare_names_keep_their_last_addresses() {
    let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
    spares.take_lines(&mut seeds, Source::File, lines(2..=100, ".example").as_bytes());
    assert!(search(&seeds, &mut spares, false).is_empty());
    spares.begin_search(&seeds, &[]);
    let asked = search(&seeds, &mut spares, true);
    assert_eq!(asked.len(), 99 - 32);
    assert!(!spares.has_work());
    spares.begin_search(&seeds, &[]);
    assert_eq!(search(&seeds, &mut spares, false), asked);
    assert!(!seeds.has_addresses(), "spares are no seeds");
}

/// The second list has no entry of the first one.
#[test]
fn spares_have_a_limit_and_a_new_list_gets_all_their_space() {
    let (mut seeds, mut spares) = (Box::new(Seeds::EMPTY), Spares::boxed());
    for network in [1, 2] {
        let line = |host: u32| std::format!("10.{network}.{}.{}\n", host / 200, 1 + host % 200);
        let list: std::string::String = (0..10_000).map(line).collect();
        spares.take_lines(&mut seeds, Source::Command, list.as_bytes());
        assert_eq!(search(&seeds, &mut spares, true).len(), 8_192);
    }
}
