//! How `--bootstrap` and `--bootstrap-members` found a council.

use std::fs;
use std::net::{IpAddr, SocketAddr};

use crate::electing::{Council, hosts, voter, voters_at, wait_for_probes};
use crate::harness::{Directory, eventually, midge, request, stderr, write_program};
use crate::nameserver::{Manner, Nameserver};

#[test]
fn restarted_founder_founds_no_second_council() {
    let mut council = Council::found(1, &["--state-dir=STATE"]);
    let first = council.leader_after(0);
    let id = council.agents[0].get("/v1/voters").unwrap()["cluster"].take();
    // The restarted agent has the same options, including `--bootstrap`, as under a service manager.
    council.restart(&[0]);
    council.leader_after(first.token);
    assert_eq!(council.agents[0].get("/v1/voters").unwrap()["cluster"], id);
    council.check_claims();
}

/// Before its restart, the leader knew another member, which is gone for good.
#[test]
fn restarted_leader_is_ready_although_no_other_node_answers() {
    let mut council = Council::found(1, &["--state-dir=STATE"]);
    let first = council.leader_after(0);
    council.agents[0].crash();
    let peers = council.state(0).join("peers");
    fs::write(&peers, format!("cluster test\n{}\n", hosts(1)[0])).unwrap();
    council.restart(&[0]);
    council.leader_after(first.token);
    let agent = &council.agents[0];
    assert_eq!(agent.get("/v1/status").unwrap()["joined"], false);
    for path in ["/readyz", "/readyz?leads=1"] {
        let (status, answer) = request(agent.api(), "GET", path).unwrap();
        assert_eq!(status, 200, "{path}: {answer}");
    }
    assert!(agent.client(&["status", "--check"]).status.success());
}

/// All hosts run the same command with `--bootstrap`.
#[test]
fn only_one_of_three_founders_founds() {
    let hosts = hosts(3);
    let join = format!("--join={}", hosts.join(","));
    let council = Council::start(voters_at(&hosts, &["--bootstrap", &join, "--state-dir=STATE"]));
    council.wait_for_voters(3);
    council.check_claims();
    for agent in &council.agents {
        assert!(!agent.log().contains("other_council"), "{}", agent.log());
    }
}

/// The agent stores the new member in the file `peers`, and then uses it as a seed.
#[test]
fn founder_does_not_take_new_members_for_its_silent_seeds() {
    let hosts = hosts(4);
    let join = format!("--join={}", hosts[..3].join(","));
    let mut options = voters_at(&hosts[..1], &["--bootstrap", &join, "--state-dir=STATE"]);
    options.extend(voters_at(&hosts[3..], &[&join, "--state-dir=STATE"]));
    let council = Council::start(options);
    let founder = &council.agents[0];
    eventually("the new member is a seed", || {
        let seeds = founder.get("/v1/status")?["seeds"].to_string();
        if seeds.contains(&hosts[3]) { Ok(()) } else { Err(seeds) }
    });
    wait_for_probes(founder, 15);
    let trouble = founder.get("/v1/leader").unwrap()["trouble"].to_string();
    assert!(trouble.contains("seeds") && council.claims().is_empty(), "{trouble}");
}

/// The first run of the command fails, and a new node finds the founder before the second one.
#[test]
fn founder_runs_its_join_cmd_although_it_knows_a_member() {
    let old = Council::found(1, &["--state-dir=STATE"]);
    old.leader_after(0);
    let (directory, hosts, seed) = (Directory::new(), hosts(2), old.agents[0].addr().to_string());
    let program = directory.path("seeds");
    write_program(&program, format!("#!/bin/sh\n! mkdir \"$0.ran\" 2>/dev/null && echo {seed}\n"));
    let command = format!("--join-cmd={}", program.display());
    let mut options = voters_at(&hosts[..1], &["--bootstrap", &command, "--state-dir=STATE"]);
    options.extend(voters_at(&hosts[1..], &[&format!("--join={}", hosts[0]), "--state-dir=STATE"]));
    let new = Council::start(options);
    new.agents[0].wait_for_log(&["event=leader ", &seed, "self=false"]);
}

#[test]
fn node_without_a_council_runs_its_join_cmd_although_it_knows_a_member() {
    let old = Council::found(1, &["--state-dir=STATE"]);
    let (hosts, seed) = (hosts(2), old.agents[0].addr().to_string());
    let (join, command) = (format!("--join={}", hosts[0]), format!("--join-cmd=echo {seed}"));
    let mut options = voters_at(&hosts[..1], &[]);
    options.extend(voters_at(&hosts[1..], &[&join, &command]));
    Council::start(options).agents[1].wait_for_log(&["event=leader ", &seed]);
}

/// Starts agents on the first three of six hosts. Their list of founders has the names `n0`, `n1` and `n2`. `numbers`
/// says which hosts the nameserver returns for these names. For example, with `[3, 1, 5, 0, 4, 2]`, it returns hosts 3
/// and 0 for `n0`, hosts 1 and 4 for `n1`, and hosts 5 and 2 for `n2`.
fn founders_by_name(numbers: &[usize]) -> (Council, Nameserver, Vec<IpAddr>) {
    let hosts = hosts(6);
    let ips: Vec<_> = hosts.iter().map(|host| host.parse::<SocketAddr>().unwrap().ip()).collect();
    let first: Vec<_> = numbers.iter().map(|number| ips[*number]).collect();
    let nameserver = Nameserver::start(Manner::EveryThird, &first);
    let list = "--bootstrap-members=n0.midge.test.,n1.midge.test.,n2.midge.test.";
    let options = voters_at(&hosts[..3], &[list, &nameserver.option(), "--state-dir=STATE"]);
    (Council::start(options), nameserver, ips)
}

/// A new pod of a StatefulSet has another address than the pod that it replaces. For a while, DNS still returns the
/// former address: here that of `n2`.
#[test]
fn council_is_founded_after_dns_has_the_new_address_of_a_founder() {
    let (council, nameserver, ips) = founders_by_name(&[0, 1, 5]);
    for agent in &council.agents {
        agent.wait_for_log(&["name=n2.midge.test. addresses=1"]);
    }
    wait_for_probes(&council.agents[0], 5);
    nameserver.set(Manner::EveryThird, &ips[..3]);
    council.wait_for_voters(3);
    council.check_claims();
}

/// The nameserver returns two addresses for each name, in any order. An agent runs at only one of them.
#[test]
fn founders_choose_the_address_that_a_member_has() {
    let (council, _nameserver, _) = founders_by_name(&[3, 1, 5, 0, 4, 2]);
    council.wait_for_voters(3);
    council.check_claims();
}

#[test]
fn founder_names_that_do_not_resolve_are_reported() {
    let list = "--bootstrap-members=a.invalid,b.invalid,c.invalid";
    // No nameserver listens at port 9.
    let options = voter(&[list, "--dns=127.0.0.1:9", "--state-dir=STATE"]);
    let council = Council::start(vec![options]);
    council.agents[0].wait_for_log(&["name=a.invalid", "does not resolve"]);
    let answer = council.agents[0].get("/v1/leader").unwrap();
    let why = "no council: names of --bootstrap-members do not resolve";
    assert!(answer["trouble"].as_str().unwrap().starts_with(why), "{answer}");
}

#[test]
fn wrong_council_options_are_refused() {
    let eight: Vec<_> = (1..9).map(|host| format!("--bootstrap-members=127.0.0.{host}")).collect();
    let eight: Vec<_> = eight.iter().map(String::as_str).collect();
    let members = "--bootstrap-members=127.0.0.1";
    let cases: &[(&[&str], &str)] = &[
        (&["--bootstrap"], "--state-dir"),
        (&["--bootstrap-cmd=true"], "--state-dir"),
        (&[members], "--state-dir"),
        (&["--bootstrap", members], "`127.0.0.1` is a second way to found a cluster"),
        (&["--bootstrap", "--bootstrap-cmd=true"], "`true` is a second way to found a cluster"),
        (&[members, "--bootstrap-members=127.0.0.2"], "name 1, 3, 5 or 7 nodes"),
        (&[members, members, "--bootstrap-members=127.0.0.2"], "each once, this node included"),
        (&["--bootstrap-members=a b"], "--bootstrap-members: `a b`"),
        (&eight, "--bootstrap-members: `127.0.0.8` is one too many: 7 is the most"),
        (&["--voters=2"], "--voters: `2` is none of auto, 1, 3, 5 or 7"),
        (&["--voters="], "`` is none of auto"),
        (&["--voter=always"], "--voter: `always` is neither auto nor never"),
        (&["--lease=199"], "--lease: `199` is not a number of milliseconds from 200 to 400000"),
        (&["--lease=400001"], "`400001` is not"),
        (&["--lease=4294969296"], "`4294969296` is not"),
        (&["--lease=2s"], "`2s` is not"),
        (
            &["--claim-lease=2999"],
            "--claim-lease: `2999` is not a number of milliseconds from 3000",
        ),
        (&["--claim-lease=3600001"], "`3600001` is not"),
        (&["--claim-lease=0"], "--claim-lease: add --bootstrap-cmd"),
        (&["--eligible-after=86400001"], "--eligible-after: `86400001` is not a number of"),
        (&["--on-term=restart"], "--on-term: `restart` is neither leave nor stop"),
        (&["--on-leader="], "--on-leader: ``"),
        (&["--publish-cmd='a"], "--publish-cmd: `'a`"),
    ];
    for (options, piece) in cases {
        let output =
            midge(&[&["agent", "--bind=127.0.0.1:0", "--api=/proc/none"], *options].concat());
        let error = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{options:?}: {error}");
        assert!(error.contains(piece), "{options:?}: {error}");
        assert!(error.contains("midge agent --help"), "{error}");
    }
}

#[test]
fn shortest_and_longest_lease_are_accepted() {
    for lease in ["--lease=200", "--lease=400000"] {
        let council = Council::found(1, &["--state-dir=STATE", lease]);
        council.leader_after(0);
    }
}
