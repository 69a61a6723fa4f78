//! Lists of seeds that do not fit, and in which most machines are off.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::path::PathBuf;

use crate::electing::{Council, voter};
use crate::harness::{Agent, Directory, Options, eventually, replace_file, wait_for_one_view};
use crate::nameserver::{Manner, Nameserver};

/// A join file, and a port at which no machine answers.
struct List {
    silent: UdpSocket,
    directory: Directory,
}

impl List {
    fn empty() -> Self {
        let list =
            Self { silent: UdpSocket::bind("0.0.0.0:0").unwrap(), directory: Directory::new() };
        list.write("");
        list
    }

    fn path(&self) -> PathBuf {
        self.directory.path("list")
    }

    fn option(&self) -> String {
        format!("--join-file={}", self.path().display())
    }

    fn write(&self, text: &str) {
        replace_file(self.path(), text);
    }

    /// Lists 600 machines that are off, with this entry in the middle. `host` names the machine at an address.
    fn hide(&self, entry: &str, host: fn(IpAddr) -> String) {
        let port = self.silent.local_addr().unwrap().port();
        let mut lines: Vec<_> = machines(600).map(|ip| format!("{}:{port}", host(ip))).collect();
        lines.insert(300, entry.into());
        self.write(&lines.join("\n"));
    }
}

fn machines(count: u32) -> impl Iterator<Item = IpAddr> {
    (0..count).map(|at| Ipv4Addr::from_bits(0x7f09_0001 + at).into())
}

/// Starts a node that has to find the `other` agent in a list that these options name.
fn assert_finds(other: &Agent, options: &[&str]) {
    wait_for_one_view(&[other, &Agent::start(&voter(options))]);
}

/// Some names get no answer.
#[test]
fn lone_node_asks_each_name() {
    let (list, other) = (List::empty(), Agent::start(&Options::default()));
    let nameserver = Nameserver::start(Manner::SilentAboutSome, &[Ipv4Addr::LOCALHOST.into()]);
    let name = format!("other.test.:{}", other.port());
    let host = |ip: IpAddr| {
        let label = ip.to_string().replace('.', "-");
        format!("{}{label}.test.", if label.ends_with("50") { "silent" } else { "" })
    };
    list.hide(&name, host);
    assert_finds(&other, &[&list.option(), &nameserver.option()]);
}

#[test]
fn lone_node_asks_each_address_of_a_name() {
    let (list, other) = (List::empty(), Agent::start(&Options::default()));
    let mut addresses: Vec<_> = machines(600).collect();
    addresses.insert(300, Ipv4Addr::LOCALHOST.into());
    let nameserver = Nameserver::start(Manner::Honest, &addresses);
    list.write(&format!("fleet.test.:{}", other.port()));
    assert_finds(&other, &[&list.option(), &nameserver.option()]);
}

#[test]
fn founder_finds_the_only_machine_of_the_cluster() {
    let (list, council) = (List::empty(), Council::found(1, &["--state-dir=STATE"]));
    council.leader_after(0);
    let leader = &council.agents[0];
    list.hide(leader.addr(), |ip| ip.to_string());
    let state = format!("--state-dir={}", list.directory.path("state").display());
    let founder = Agent::start(&voter(&["--bootstrap", &state, &list.option()]));
    wait_for_one_view(&[leader, &founder]);
    founder.wait_for_log(&["event=leader ", "self=false"]);
}

/// Only one voter has the list. It follows a leader at once, long before its search reaches the other agent.
#[test]
fn restarted_voter_finishes_its_search_although_it_follows_a_leader() {
    let (directory, other) = (Directory::new(), Agent::start(&Options::default()));
    let files = format!("--join-file={}", directory.path("list#").display());
    let path = |at: usize| directory.path(&format!("list{at}"));
    (0..3).for_each(|at| fs::write(path(at), "").unwrap());
    let mut council = Council::found(3, &["--state-dir=STATE", &files]);
    let follower = (council.leader_after(0).agent + 1) % 3;
    council.agents[follower].crash();
    let list = List::empty();
    list.hide(other.addr(), |ip| ip.to_string());
    fs::copy(list.path(), path(follower)).unwrap();
    council.restart(&[follower]);
    other.wait_for_log(&["event=member_joined"]);
}

#[test]
fn node_that_stays_alone_searches_again() {
    let (list, late) = (List::empty(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let port = list.silent.local_addr().unwrap().port();
    // `--join` fills all places, so the address in the file is no seed.
    let join: Vec<_> = machines(32).map(|ip| format!("{ip}:{port}")).collect();
    list.write(&late.local_addr().unwrap().to_string());
    let _agent = Agent::start(&Options { join, more: vec![list.option()], ..Options::default() });
    late.set_nonblocking(true).unwrap();
    for what in ["the first hello comes", "the second hello comes"] {
        eventually(what, || late.recv(&mut [0; 1_500]).map_err(|error| error.to_string()));
    }
}

#[test]
fn restarted_voters_find_each_other_although_a_long_list_has_only_machines_that_are_gone() {
    let list = List::empty();
    let mut council = Council::found(3, &["--state-dir=STATE", &list.option()]);
    let first = council.leader_after(0);
    council.agents.iter_mut().for_each(Agent::crash);
    list.hide("", |ip| ip.to_string());
    council.restart(&[0, 1, 2]);
    council.leader_after(first.token);
}
