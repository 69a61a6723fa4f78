//! Tests of the seeds that a node gets from several sources.

mod long_lists;
mod spares;

use core::ops::RangeInclusive;
use std::boxed::Box;
use std::collections::BTreeSet;
use std::string::ToString;

use midge::council::Constants;
use midge::{Address, Config, Instant, Node};

use super::*;
use crate::discovery::address::{parse_address, parse_target};

struct Agent {
    node: Box<Node<4>>,
    seeds: Box<Seeds>,
}

fn address(host: u8) -> Address {
    Address::v4([10, 0, 0, host], 6434)
}

impl Agent {
    fn new() -> Self {
        let mut node = Box::new(Node::EMPTY);
        node.init(&Config::new("a", address(1)), [1; 32], 1, Instant::ZERO).unwrap();
        Self { node, seeds: Box::new(Seeds::EMPTY) }
    }

    fn add(&mut self, source: Source, text: &str) -> Result<(), JoinError> {
        self.seeds.add(source, parse_target(text, 6434).unwrap())
    }

    /// Passes the seeds on to the node. Returns the last octets of the node's seeds, sorted.
    fn sync(&mut self) -> std::vec::Vec<u8> {
        self.seeds.sync(&mut self.node, Instant::ZERO, &|seed, _| seed == address(1));
        let seeds = self.node.status().seeds;
        let mut hosts: std::vec::Vec<_> = seeds.iter().map(|seed| seed.octets()[15]).collect();
        hosts.sort_unstable();
        hosts
    }
}

#[test]
fn source_replaces_only_its_own_list() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "10.0.0.2").unwrap();
    agent.add(Source::Options, "10.0.0.2").unwrap();
    agent.seeds.set_lines(Source::File, b"10.0.0.3\n10.0.0.4:6434\n");
    agent.seeds.set_lines(Source::Command, b"10.0.0.2\n10.0.0.5");
    assert_eq!(agent.sync(), [2, 3, 4, 5]);
    agent.seeds.set_lines(Source::File, b"10.0.0.4\r\n10.0.0.6\n");
    assert_eq!(agent.sync(), [2, 4, 5, 6]);
    agent.seeds.set_lines(Source::Command, b"");
    assert_eq!(agent.sync(), [2, 4, 6]);
    agent.seeds.set_lines(Source::File, b"");
    assert_eq!(agent.sync(), [2]);
}

#[test]
fn empty_and_wrong_lines_are_skipped() {
    let mut agent = Agent::new();
    let text =
        b"# seeds\n\n  10.0.0.2  # the first\n\xff\xfe\n10.0.0\n\x00\n224.0.0.1\n10.0.0.3:0\n\
        fe80::1%eth0\n10.0.0.4 web-5\n\t10.0.0.6";
    agent.seeds.set_lines(Source::File, text);
    assert_eq!(agent.sync(), [2, 6]);
    agent.seeds.set_lines(Source::File, b"\xef\xbb\xbf10.0.0.3\r\n10.0.0.4\r\n");
    assert_eq!(agent.sync(), [3, 4]);
}

/// The text may contain an error message, such as `no access, sorry`. The agent ignores this whole line, although
/// `sorry` could be the name of a host. If all lines are wrong, the earlier seeds stay.
#[test]
fn line_with_several_seeds_is_read_and_error_message_is_ignored() {
    let mut agent = Agent::new();
    agent.seeds.set_lines(Source::File, b"10.0.0.2, 10.0.0.3,\n10.0.0.4,\nno access, sorry\n");
    assert_eq!(agent.sync(), [2, 3, 4]);
    assert!(!agent.seeds.has_names());
    agent.seeds.set_lines(Source::File, b"no access, sorry\n");
    assert_eq!(agent.sync(), [2, 3, 4]);
    agent.seeds.set_lines(Source::File, b"10.0.0.4\t10.0.0.5 \nsee 10.0.0.6\n");
    assert_eq!(agent.sync(), [4, 5]);
}

#[test]
fn addresses_of_the_least_important_source_are_dropped_if_there_are_too_many() {
    let mut agent = Agent::new();
    agent.seeds.set_lines(Source::Peers, lines(101..=120, "").as_bytes());
    agent.seeds.set_lines(Source::File, lines(11..=60, "").as_bytes());
    let kept = agent.sync();
    assert!(kept.len() == 32 && kept.iter().all(|host| (11..=60).contains(host)), "{kept:?}");
    agent.add(Source::Options, "10.0.0.2").unwrap();
    assert_eq!(agent.add(Source::Command, "10.0.0.3"), Err(JoinError::Full));
    assert_eq!(agent.sync().len(), 32);
    assert_eq!(agent.sync()[0], 2);
    for host in 3..=33 {
        agent.add(Source::Options, &std::format!("10.0.0.{host}")).unwrap();
    }
    assert_eq!(agent.add(Source::Options, "10.0.0.34"), Err(JoinError::Full));
    assert!(agent.sync().into_iter().eq(2..=33));
}

fn lines(hosts: RangeInclusive<u8>, domain: &str) -> std::string::String {
    hosts.map(|host| std::format!("10.0.0.{host}{domain}\n")).collect()
}

#[test]
fn new_list_fits_because_the_old_one_is_removed_first() {
    for source in [Source::File, Source::Peers] {
        let mut agent = Agent::new();
        (2..=9)
            .for_each(|host| agent.add(Source::Options, &std::format!("10.0.0.{host}")).unwrap());
        for (from, to) in [(11, 34), (41, 64), (53, 76), (60, 70), (80, 103)] {
            if source == Source::Peers {
                let peers: std::vec::Vec<_> = (from..=to).map(address).collect();
                agent.seeds.set_addresses(source, &peers);
            } else {
                agent.seeds.set_lines(source, lines(from..=to, "").as_bytes());
            }
            assert!(agent.sync().into_iter().eq((2..=9).chain(from..=to)), "{source} {from}");
        }
    }
}

#[test]
fn new_names_fit_because_the_old_ones_are_removed_first() {
    let mut agent = Agent::new();
    for (from, to) in [(1, 32), (41, 72), (61, 92)] {
        agent.seeds.set_lines(Source::File, lines(from..=to, ".example").as_bytes());
        let names = agent.seeds.targets().map(|target| target.to_string());
        let names: BTreeSet<_> = names.collect();
        let expected = (from..=to).map(|host| std::format!("10.0.0.{host}.example:6434"));
        assert_eq!(names, expected.collect());
    }
}

#[test]
fn new_addresses_fit_because_those_of_an_old_name_are_removed_first() {
    let mut agent = Agent::new();
    agent.seeds.set_lines(Source::File, b"seeds.example\n");
    let hosts: std::vec::Vec<u8> = (101..=132).collect();
    look_up(&mut agent, Instant::ZERO, &hosts, Outcome::Whole);
    agent.seeds.set_lines(Source::File, lines(2..=33, "").as_bytes());
    assert!(agent.sync().into_iter().eq(2..=33));
}

#[test]
fn name_of_a_more_important_source_replaces_one_of_the_least_important_source() {
    let mut agent = Agent::new();
    agent.seeds.set_lines(Source::File, lines(1..=32, ".example").as_bytes());
    look_up(&mut agent, Instant::ZERO, &[2], Outcome::Whole);
    assert_eq!(agent.add(Source::Command, "other.example"), Err(JoinError::Full));
    for at in 1..=32 {
        agent.add(Source::Request, &std::format!("seed-{at}.example")).unwrap();
    }
    assert!(agent.sync().is_empty(), "the address of the name is removed with it");
    assert_eq!(agent.add(Source::Request, "other.example"), Err(JoinError::Full));
}

/// If `has_space_again` returns `true`, the agent reads the file again, although the file has not changed.
#[test]
fn list_that_did_not_fit_is_wanted_again_when_there_is_space() {
    for domain in ["", ".example"] {
        let mut agent = Agent::new();
        let list = lines(11..=20, domain);
        agent.seeds.set_lines(Source::File, list.as_bytes());
        agent.seeds.set_lines(Source::Request, lines(101..=130, domain).as_bytes());
        assert_eq!(agent.seeds.targets().count(), 32);
        assert!(!agent.seeds.has_space_again(Source::File));
        agent.seeds.set_lines(Source::Request, lines(101..=125, domain).as_bytes());
        assert!(agent.seeds.has_space_again(Source::File));
        agent.seeds.set_lines(Source::File, list.as_bytes());
        assert_eq!(agent.seeds.targets().count(), 32);
        assert!(!agent.seeds.has_space_again(Source::File), "three do not fit");
        agent.seeds.set_lines(Source::Request, b"");
        agent.seeds.set_lines(Source::File, list.as_bytes());
        assert!(!agent.seeds.has_space_again(Source::File), "all fit");
        assert!(!agent.seeds.has_space_again(Source::Request));
    }
}

#[test]
fn replaced_address_counts_as_removed_by_the_user_unless_it_was_a_remembered_peer() {
    for (source, is_of_user) in [(Source::File, true), (Source::Peers, false)] {
        let mut agent = Agent::new();
        agent.seeds.set_lines(source, lines(11..=42, "").as_bytes());
        agent.sync();
        agent.add(Source::Options, "10.0.0.2").unwrap();
        assert_eq!(agent.seeds.user_removed_some, is_of_user, "{source}");
    }
}

#[test]
fn node_whose_only_seed_is_itself_is_the_first_node() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "10.0.0.1").unwrap();
    assert!(agent.sync().is_empty());
    assert!(agent.node.status().joined);
}

#[test]
fn node_that_waits_for_a_source_or_a_name_is_not_the_first_node() {
    let mut agent = Agent::new();
    agent.seeds.wait_for(Source::File);
    agent.sync();
    assert!(!agent.node.status().joined);
    agent.seeds.set_lines(Source::File, b"seed.example.com\n");
    agent.sync();
    assert!(!agent.node.status().joined);
    assert_eq!(agent.seeds.targets().count(), 1);
    agent.seeds.set_lines(Source::File, b"# nobody\n");
    agent.sync();
    assert_eq!(agent.seeds.targets().count(), 0);
    assert!(agent.node.status().joined);
}

#[test]
fn unusable_address_and_port_0_are_refused() {
    let mut agent = Agent::new();
    for text in ["0.0.0.0", "224.0.0.1", "10.0.0.2:0", "seed.example.com:0"] {
        assert_eq!(agent.add(Source::Request, text), Err(JoinError::Unusable), "{text}");
    }
    assert_eq!(agent.seeds.targets().count(), 0);
}

/// Simulates a lookup of the first name. Returns the [`News`] as text.
fn look_up(agent: &mut Agent, now: Instant, hosts: &[u8], outcome: Outcome) -> std::string::String {
    agent.seeds.want_all();
    let number = agent.seeds.begin_lookup().expect("a name").number;
    let addresses: std::vec::Vec<_> = hosts.iter().map(|host| address(*host)).collect();
    std::format!("{:?}", agent.seeds.handle_lookup(now, number, &addresses, outcome))
}

/// A link-local address is unusable without a scope, and DNS returns no scope.
#[test]
fn unusable_addresses_of_a_name_are_left_out() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "seeds.example").unwrap();
    let number = agent.seeds.names[0].number;
    let found = ["fe80::1", "ff02::1", "::", "224.0.0.1", "0.0.0.0", "10.0.0.2"]
        .map(|text| parse_address(text, 0).unwrap());
    let news = agent.seeds.handle_lookup(Instant::ZERO, number, &found, Outcome::Whole);
    assert_eq!(news, News::Resolved("seeds.example", 1));
    assert_eq!(agent.seeds.addresses(&|_| false)[..], [(Reliability::Given, address(2))]);
}

/// The order matters: by default, a node advertises the address from which it reaches the first seed.
#[test]
fn given_addresses_are_listed_first_and_those_of_this_machine_last() {
    let mut agent = Agent::new();
    agent.seeds.set_addresses(Source::Peers, &[5, 6].map(address));
    agent.seeds.set_lines(Source::File, b"10.0.0.4\n");
    for text in ["first.example", "own.example", "last.example", "10.0.0.6"] {
        agent.add(Source::Options, text).unwrap();
    }
    let numbers: std::vec::Vec<_> = agent.seeds.names.iter().map(|name| name.number).collect();
    // The lookup of the last name ends first.
    for (at, found) in
        [(2, &["10.0.0.3"][..]), (1, &["10.0.0.5", "10.0.0.6"]), (0, &["fd00::2", "10.0.0.2"])]
    {
        let found: std::vec::Vec<_> =
            found.iter().map(|text| parse_address(text, 0).unwrap()).collect();
        agent.seeds.handle_lookup(Instant::ZERO, numbers[at], &found, Outcome::Whole);
    }
    let is_here = |seed: Address| seed == address(6);
    let listed = agent.seeds.addresses(&is_here);
    let listed: std::vec::Vec<_> =
        listed.iter().map(|(lead, seed)| std::format!("{lead:?} {}", seed.with_port(0))).collect();
    let expected = [
        // 10.0.0.6 is an address of this machine. It still counts as `Given`, because the user gives the address
        // itself, not a name. A name could lead to another address on other nodes.
        "Given 10.0.0.6:0",
        "Given 10.0.0.2:0",
        "Given [fd00::2]:0",
        "Given 10.0.0.5:0",
        "Given 10.0.0.3:0",
        "Given 10.0.0.4:0",
        "Remembered 10.0.0.5:0",
        "ThisMachine 10.0.0.6:0",
        "ThisMachine 10.0.0.6:0",
    ];
    assert_eq!(listed, expected);
}

/// The founders of a council need an address for each name in `--bootstrap-members`.
#[test]
fn name_with_many_addresses_leaves_space_for_other_names() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "all.example").unwrap();
    agent.add(Source::Options, "n1.example").unwrap();
    let (all, n1) = (agent.seeds.names[0].number, agent.seeds.names[1].number);
    let many: std::vec::Vec<_> = (101..=140).map(address).collect();
    for _ in 0..2 {
        agent.seeds.handle_lookup(Instant::ZERO, all, &many, Outcome::Whole);
        agent.seeds.handle_lookup(Instant::ZERO, n1, &[2, 3].map(address), Outcome::Whole);
        assert_eq!(agent.seeds.addresses_of("n1.example", 6434).count(), 2);
        assert_eq!(agent.seeds.addresses_of("all.example", 6434).count(), 30);
    }
}

#[test]
fn full_list_makes_room_for_only_one_address_of_a_name() {
    let mut agent = Agent::new();
    for host in 101..=132 {
        agent.add(Source::Options, &std::format!("10.0.0.{host}")).unwrap();
    }
    agent.add(Source::Options, "n1.example").unwrap();
    look_up(&mut agent, Instant::ZERO, &[2, 3, 4], Outcome::Whole);
    assert!(agent.seeds.addresses_of("n1.example", 6434).eq([address(2)]));
    assert_eq!(agent.sync().len(), 32);
}

/// A nameserver may return the addresses in a new order each time.
#[test]
fn too_many_addresses_in_another_order_change_nothing() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "seeds.example").unwrap();
    let mut hosts: std::vec::Vec<u8> = (101..=160).collect();
    let all = "Resolved(\"seeds.example\", 60)";
    assert_eq!(look_up(&mut agent, Instant::ZERO, &hosts, Outcome::Whole), all);
    let seeds = agent.sync();
    assert!(seeds.len() == 32 && seeds[..8].iter().copied().eq(101..=108), "{seeds:?}");
    for by in [20, 35, 7] {
        hosts.rotate_left(by);
        assert_eq!(look_up(&mut agent, Instant::ZERO, &hosts, Outcome::Whole), "Nothing");
        assert_eq!(agent.sync(), seeds);
    }
    // A removed address makes space for another one.
    hosts.retain(|host| *host != 101);
    assert_eq!(
        look_up(&mut agent, Instant::ZERO, &hosts, Outcome::Whole),
        "Resolved(\"seeds.example\", 59)"
    );
    let new_seeds = agent.sync();
    assert_eq!(new_seeds.len(), 32);
    assert_eq!(seeds.iter().filter(|host| !new_seeds.contains(host)).count(), 1);
}

#[test]
fn name_is_logged_only_when_its_addresses_change() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "seeds.example").unwrap();
    let whole =
        |agent: &mut Agent, hosts: &[u8]| look_up(agent, Instant::ZERO, hosts, Outcome::Whole);
    let news = |count| std::format!("Resolved(\"seeds.example\", {count})");
    assert_eq!(whole(&mut agent, &[2, 3]), news(2));
    // The same addresses are not logged again, even if the node does not have them yet.
    assert_eq!(whole(&mut agent, &[3, 2]), "Nothing");
    agent.add(Source::Options, "10.0.0.9").unwrap();
    assert_eq!(whole(&mut agent, &[3, 2]), "Nothing");
    assert_eq!(agent.sync(), [2, 3, 9]);
    assert_eq!(whole(&mut agent, &[3]), news(1));
    assert_eq!(whole(&mut agent, &[3, 4]), news(2));
    assert_eq!(agent.sync(), [3, 4, 9]);
}

#[test]
fn unresolved_name_is_logged_once_a_minute() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "first.example").unwrap();
    let unresolved = |name| std::format!("Unresolved(\"{name}.example\")");
    let soon = Instant::ZERO + Duration::from_secs(59);
    let later = Instant::ZERO + Duration::from_secs(60);
    assert_eq!(look_up(&mut agent, Instant::ZERO, &[], Outcome::Silence), unresolved("first"));
    assert_eq!(look_up(&mut agent, soon, &[], Outcome::Silence), "Nothing");
    agent.add(Source::Request, "second.example").unwrap();
    let number = agent.seeds.names[1].number;
    let second = agent.seeds.handle_lookup(soon, number, &[], Outcome::Whole);
    assert_eq!(second, News::Unresolved("second.example"));
    assert_eq!(look_up(&mut agent, later, &[], Outcome::Whole), unresolved("first"));
}

#[test]
fn running_lookup_is_not_repeated() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "seeds.example").unwrap();
    look_up(&mut agent, Instant::ZERO, &[2], Outcome::Whole);
    for begins in [true, false] {
        agent.seeds.want_all();
        assert_eq!(agent.seeds.begin_lookup().is_some(), begins);
    }
}

#[test]
fn forgotten_peer_does_not_count_as_removed_by_the_user() {
    let mut agent = Agent::new();
    agent.seeds.set_lines(Source::File, b"10.0.0.2\n");
    agent.seeds.set_addresses(Source::Peers, &[address(3), address(4)]);
    assert_eq!(agent.sync(), [2, 3, 4]);
    agent.seeds.set_addresses(Source::Peers, &[address(4)]);
    assert!(
        agent.seeds.changed && !agent.seeds.user_removed_some,
        "the node has to drop the peer, but the user has removed nothing"
    );
    assert_eq!(agent.sync(), [2, 4]);
    agent.seeds.set_lines(Source::File, b"");
    assert!(agent.seeds.user_removed_some);
    assert_eq!(agent.sync(), [4]);
    assert!(!agent.seeds.user_removed_some, "the flag is reset");
}

#[test]
fn node_gets_the_seeds_of_the_user_before_remembered_peers() {
    let mut agent = Agent::new();
    agent.seeds.set_addresses(Source::Peers, &[7, 3, 8].map(address));
    agent.add(Source::Options, "node.example").unwrap();
    assert_eq!(agent.sync(), [3, 7, 8]);
    look_up(&mut agent, Instant::ZERO, &[2, 3], Outcome::Whole);
    assert_eq!(agent.sync(), [2, 3, 7, 8]);
    // The addresses of the name come first: 10.0.0.3, which the node already had as a remembered peer, then 10.0.0.2.
    assert_eq!(agent.node.seeds(), [3, 2, 7, 8].map(address));
    agent.add(Source::Request, "10.0.0.9").unwrap();
    agent.sync();
    assert_eq!(agent.node.seeds(), [3, 2, 9, 7, 8].map(address));
}

/// A name counts as live if it leads to a member that answers, or to this node itself. While no name is live, a leader
/// looks up all names every second.
#[test]
fn name_with_an_address_of_this_node_counts_as_live() {
    let mut agent = Agent::new();
    agent.add(Source::Options, "10.0.0.1").unwrap();
    agent.add(Source::Options, "seeds.example").unwrap();
    // The machine also has the address 10.0.0.3.
    let is_own = |seed, _| [1, 3].map(address).contains(&seed);
    for (hosts, is_live) in
        [(&[][..], false), (&[2], false), (&[2, 3], true), (&[1, 2], true), (&[], false)]
    {
        look_up(&mut agent, Instant::ZERO, hosts, Outcome::Whole);
        agent.seeds.sync(&mut agent.node, Instant::ZERO, &is_own);
        assert_eq!(agent.seeds.has_live_name(&agent.node), is_live, "{hosts:?}");
    }
}

#[test]
fn name_that_leads_to_a_member_makes_room_for_another_one() {
    let mut agent = Agent::new();
    for at in 0..SEEDS {
        agent.add(Source::Request, &std::format!("host-{at}.example")).unwrap();
    }
    let number = agent.seeds.names[3].number;
    let _ = agent.seeds.handle_lookup(Instant::ZERO, number, &[address(3)], Outcome::Whole);
    let another = Target::Name("another.example", 6434);
    agent.seeds.make_room(another, &|_| false);
    assert_eq!(agent.add(Source::Request, "another.example"), Err(JoinError::Full));
    agent.seeds.make_room(another, &|seed| seed == address(3));
    assert_eq!(agent.add(Source::Request, "another.example"), Ok(()));
    assert!(agent.sync().is_empty());
}

#[test]
fn founder_waits_for_a_list_that_has_not_come_and_for_a_name_that_does_not_resolve() {
    let mut agent = Agent::new();
    agent.node.found(Instant::ZERO, Constants::DEFAULT).unwrap();
    let (change, _) = agent.node.poll_persist().unwrap();
    agent.node.handle_persisted(Instant::ZERO, change);
    agent.seeds.wait_for(Source::File);
    for (list, waits) in [(None, true), (Some("seed.example.com"), true), (Some(""), false)] {
        list.into_iter().for_each(|it| agent.seeds.set_lines(Source::File, it.as_bytes()));
        agent.sync();
        assert_eq!(agent.node.obstacle(Instant::ZERO).is_some(), waits, "{list:?}");
    }
}
