//! Lists that do not fit: which entries a node keeps, and which ones a search gets.

use super::*;

/// The old machines of a fleet may be anywhere in the list, and some of the new ones have to ask them.
#[test]
fn nodes_keep_different_parts_of_a_list_that_does_not_fit() {
    let hosts: std::vec::Vec<u8> = (2..=151).collect();
    for kind in ["addresses", "names", "addresses of a name"] {
        let mut counts = std::collections::BTreeMap::new();
        for random in 0..200 {
            let mut agent = Agent::new();
            agent.seeds.set_random(random);
            agent.add(Source::Options, "10.0.1.0").unwrap();
            let mut read = || -> BTreeSet<_> {
                if kind == "addresses of a name" {
                    agent.seeds.set_lines(Source::File, b"fleet.example\n");
                    look_up(&mut agent, Instant::ZERO, &hosts, Outcome::Whole);
                    return agent.sync()[1..].iter().map(ToString::to_string).collect();
                }
                let domain = if kind == "names" { ".example" } else { "" };
                agent.seeds.set_lines(Source::File, lines(2..=151, domain).as_bytes());
                agent.seeds.targets().map(|target| target.to_string()).collect()
            };
            let kept = read();
            assert_eq!(read(), kept, "{kind}");
            kept.into_iter().for_each(|seed| *counts.entry(seed).or_insert(0) += 1);
        }
        counts.remove("10.0.1.0:6434");
        let always = counts.values().filter(|count| **count == 200).count();
        assert_eq!(always, 8, "{kind}");
        // On average, more than 30 nodes keep each entry.
        assert!(counts.len() == 150 && counts.values().all(|count| *count >= 15), "{counts:?}");
    }
}

#[test]
fn remembered_voters_keep_their_places_beside_any_list() {
    for source in [Source::Options, Source::File] {
        let mut agent = Agent::new();
        agent.seeds.set_lines(source, lines(11..=60, "").as_bytes());
        (2..=3).for_each(|host| agent.seeds.add_voter(address(host)));
        agent.seeds.set_lines(source, lines(61..=160, "").as_bytes());
        agent.seeds.set_addresses(Source::Peers, &[address(200)]);
        let seeds = agent.sync();
        assert_eq!((seeds.len(), &seeds[..2]), (32, &[2, 3][..]), "{source}");
        agent.seeds.release_voters();
        agent.seeds.set_addresses(Source::Peers, &[]);
        assert!(agent.sync()[0] > 3, "{source}");
    }
}

#[test]
fn each_name_keeps_its_address_of_the_own_family() {
    for is_v6 in [false, true] {
        let mut agent = Agent::new();
        agent.seeds.set_family(is_v6);
        agent.seeds.set_lines(Source::File, lines(1..=20, ".example").as_bytes());
        for number in 1..=20 {
            let both = [std::format!("10.0.0.{number}"), std::format!("[2001:db8::{number}]")];
            let mut both = both.map(|text| parse_address(&text, 6434).unwrap());
            both.rotate_left(usize::from(!is_v6));
            agent.seeds.handle_lookup(Instant::ZERO, number, &both, Outcome::Whole);
        }
        let usable = agent.seeds.found.iter().filter(|found| found.address.is_v4() != is_v6);
        assert_eq!(usable.count(), 20);
    }
}

/// The agent chooses its own address by the routes to its seeds.
#[test]
fn both_families_stay_until_the_node_has_an_address() {
    let mut agent = Agent::new();
    let both = |host| std::format!("10.0.0.{host}\n[2001:db8::{host}]\n");
    let list: std::string::String = (2..=41).map(both).collect();
    agent.seeds.set_lines(Source::File, list.as_bytes());
    let count_v4 = |seeds: &Seeds| seeds.found.iter().filter(|it| it.address.is_v4()).count();
    assert!((4..=28).contains(&count_v4(&agent.seeds)));
    assert!(agent.seeds.set_family(true));
    agent.seeds.set_lines(Source::File, list.as_bytes());
    assert_eq!(count_v4(&agent.seeds), 0);
}

#[test]
fn first_addresses_of_several_names_leave_room_for_the_last_ones() {
    let keeps_last = |random: &u64| {
        let mut agent = Agent::new();
        agent.seeds.set_random(*random);
        agent.seeds.set_lines(Source::File, lines(1..=4, ".example").as_bytes());
        for number in 1..=4 {
            let hosts: std::vec::Vec<_> = (0..9).map(|at| address(10 * number + at)).collect();
            agent.seeds.handle_lookup(Instant::ZERO, number.into(), &hosts, Outcome::Whole);
        }
        agent.sync().contains(&48)
    };
    assert!((0..20).filter(keeps_last).count() >= 10);
}

#[test]
fn choice_from_a_list_does_not_depend_on_the_earlier_list() {
    for domain in ["", ".example"] {
        let list = lines(2..=100, domain) + &lines(2..=5, domain);
        let choice = |earlier: &str| -> BTreeSet<_> {
            let mut agent = Agent::new();
            agent.seeds.set_lines(Source::File, earlier.as_bytes());
            agent.seeds.set_lines(Source::File, list.as_bytes());
            agent.seeds.targets().map(|target| target.to_string()).collect()
        };
        assert_eq!(choice(&lines(90..=100, domain)), choice(""));
        assert_eq!(choice(&list), choice(""));
    }
}

#[test]
fn founder_waits_for_the_end_of_a_search() {
    let mut agent = Agent::new();
    agent.node.found(Instant::ZERO, Constants::DEFAULT).unwrap();
    for is_searching in [true, false] {
        agent.seeds.set_searching(is_searching);
        agent.sync();
        assert_eq!(agent.node.status().joined, !is_searching);
    }
}
