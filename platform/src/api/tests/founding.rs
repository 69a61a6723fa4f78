//! What the status says about a council that is not founded yet.

use std::collections::BTreeSet;

use midge::council::{Constants, EndedCouncil, Term};
use midge::node::FoundError;
use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

use super::cluster::{founded, id, started, world};
use super::*;

#[test]
fn missing_founders_are_named() {
    let mut cluster = started(2);
    let list = [0, 1, 2].map(address);
    cluster.nodes[0].found_with(START, &list, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(5_000);
    let (_, answer) = world.request_json("GET /v1/leader");
    assert_eq!(answer["trouble"], "no council: its founders wait for 10.0.0.3:6434");
    let council = &world.request_json("GET /v1/status").1["council"];
    assert_eq!((&council["valid"], &council["leader"]), (&"no".into(), &Value::Null));
    assert_eq!(world.text_with_status("/readyz", 200), "ok\n");
    assert_eq!(
        world.text_with_status("/readyz?leader=1", 503),
        format!("{}\n", answer["trouble"].as_str().unwrap())
    );
}

#[test]
fn founder_names_the_seeds_that_it_waits_for() {
    let mut cluster = started(1);
    for at in 5..9 {
        cluster.nodes[0].join(START, address(at)).unwrap();
    }
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(20_000);
    let why = "no council: it is founded when a seed answers: 10.0.0.6:6434, 10.0.0.7:6434, 10.0.0.8:6434, .... If \
               the cluster runs at other addresses, join it: midge join HOST. If all its nodes are gone for good, \
               give each remaining node the others as its seeds instead: nodes that do not know each other found \
               separate clusters. Only a node that is alone needs no seeds, and then no file `peers` in its state \
               directory";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
}

#[test]
fn founder_that_knows_a_member_names_the_seeds_that_it_waits_for() {
    let mut cluster = started(2);
    cluster.nodes[0].join(START, address(5)).unwrap();
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(20_000);
    let why = "no council: this node waits for up to a minute until more seeds answer, such as 10.0.0.6:6434";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
}

/// The addresses through which a node joins come from host names, a file or a command. Only the log says which of these
/// sources has failed.
#[test]
fn founder_without_an_address_to_join_through_refers_to_the_log() {
    let mut cluster = started(1);
    cluster.nodes[0].set_seeking(START, true);
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(20_000);
    let why = "no council: this node has no address to join through yet; the log says why";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
}

#[test]
fn status_advises_to_join_the_cluster_of_the_founding_claim() {
    let mut world = world(started(2));
    world.run_ms(5_000);
    // No member has this id: the founder is gone, but its cluster may still run. If an operator removed the claim, this
    // node would found a second cluster.
    world.app.voting.founding_claim = id(9);
    let why = "no council: the founding claim names the node with the id 0123457089abcd09, which is no live member. If \
               its cluster runs, join it: midge join HOST. Remove the claim only if that cluster is gone for good";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
    world.app.voting.founding_claim = id(9) >> 32 << 32;
    let why = "no council: the founding claim is that of a cluster that this node has not found. If that cluster runs, \
               join it: midge join HOST. Remove the claim only if that cluster is gone for good";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
    world.app.voting.founding_claim = id(1);
    let why = "no council: node-1 holds the founding claim, but has not founded the council yet; midge status there \
               says why";
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], why);
}

/// The node knew a council when it started, so it founded none. Later, that council has ended.
#[test]
fn status_says_that_a_council_has_ended_although_it_has_prevented_a_founding() {
    let mut cluster = started(1);
    let ended =
        EndedCouncil { cluster: 1 << 63 | 7 << 32, term: Term::at_unix_secs(1_800_000_000) };
    assert!(cluster.nodes[0].note_ended_council(START, ended, 0));
    let mut world = world(cluster);
    world.run_ms(20_000);
    world.app.voting.not_founding = Some(FoundError::Known);
    let trouble = world.request_json("GET /v1/leader").1["trouble"].take();
    assert!(
        trouble.as_str().unwrap().starts_with("no council: the last one has ended"),
        "{trouble}"
    );
}

/// A node with the founding claim does not wait until a seed answers. The node in this test waits only for a clock.
#[test]
fn holder_of_the_founding_claim_reports_its_missing_clock_and_no_seeds() {
    let mut node = Box::new(Node::EMPTY);
    let config = Config { id: id(0), require_clock: true, ..Config::new("a", address(0)) };
    node.init(&config, [0; 32], 0, START).unwrap();
    node.join(START, address(5)).unwrap();
    node.found_by_claim(START, Constants::DEFAULT).unwrap();
    let mut world = world(Cluster { now: START, ..Cluster::of(vec![node]) });
    world.run_ms(5_000);
    let trouble = world.request_json("GET /v1/leader").1["trouble"].take();
    let why =
        "no council: it is being founded; this node has no vote: it needs a clock with a bound";
    assert!(trouble.as_str().is_some_and(|it| it.starts_with(why)), "{trouble}");
}

/// A founder that lacks a required clock cannot vote, so it does not consent to the founding.
#[test]
fn status_names_the_founder_that_cannot_vote() {
    let list = [0, 1, 2].map(address);
    // The test reads the status of node 0.
    for (without_clock, why) in [
        (
            2,
            "no council: its founders wait for the consent of node-2; midge status there may say why. If not, give all \
             the same --bootstrap-members",
        ),
        (
            0,
            "no council: it is being founded; this node has no vote: it needs a clock with a bound; see: midge clock",
        ),
    ] {
        let mut cluster = started(3);
        let name = format!("node-{without_clock}");
        let config = Config {
            id: id(without_clock),
            epoch: 0,
            require_clock: true,
            ..Config::new(&name, list[without_clock])
        };
        let node = &mut cluster.nodes[without_clock];
        node.init(&config, [without_clock as u8; 32], without_clock as u64, START).unwrap();
        for node in &mut cluster.nodes {
            // The node without a clock needs a seed again, because `init` removes the seeds.
            let _ = node.join(START, address(1));
            node.found_with(START, &list, Constants::DEFAULT).unwrap();
        }
        let mut world = world(cluster);
        let mut trouble = Value::Null;
        let is_reported = (0..200).any(|_| {
            world.run_ms(100);
            trouble = world.request_json("GET /v1/leader").1["trouble"].take();
            trouble == why
        });
        assert!(is_reported, "{trouble}");
    }
}

#[test]
fn status_says_that_a_missing_or_inexact_clock_prevents_voting() {
    let mut node = Box::new(Node::EMPTY);
    let config = Config { id: id(0), require_clock: true, ..Config::new("a", address(0)) };
    node.init(&config, [0; 32], 0, START).unwrap();
    node.found_by_claim(START, Constants::DEFAULT).unwrap();
    let mut world = world(Cluster { now: START, ..Cluster::of(vec![node]) });
    world.run_ms(5_000);
    let trouble =
        |world: &mut World<Cluster>| world.request_json("GET /v1/leader").1["trouble"].take();
    let why = "no council: it is being founded; this node has no vote: it needs a clock with a bound; \
               see: midge clock";
    assert_eq!(trouble(&mut world), why);
    world.app.time.is_required = true;
    let clock = "\nclock        no ClockBound; without it, this node neither votes nor leads\n";
    let status = world.text("/v1/status");
    assert!(status.contains(clock), "{status}");
    let source = clock::Source::new("wide-vote");
    let mut segment = source.fresh();
    segment.bound_ns = 900_000_000;
    source.write(&segment);
    world.app.time = source.time();
    world.app.time.is_required = true;
    world.request_json("GET /v1/clock");
    let why = "no council: it is being founded; this node has no vote: its clock may be off by 900 ms, and a \
               lease of 2000 ms allows 500 ms; see: midge clock";
    assert_eq!(trouble(&mut world), why);
    let clock = world.text("/v1/clock");
    let leases =
        "leases       none: this node neither votes nor leads without a bound of 500 ms or less\n";
    assert!(clock.contains(leases), "{clock}");
}

/// Both members send plain datagrams, but only the leader receives key notices, and answers them.
#[test]
fn founder_with_a_key_gives_one_advice_whichever_plain_member_has_sent_last() {
    let mut world = founded(3, 1);
    let (cluster, now) = (&mut world.app, world.now);
    *cluster.nodes[0] = Node::EMPTY;
    cluster.broken_way = Some((0, 2));
    let founder = &mut cluster.nodes[0];
    founder
        .init(&Config { id: id(3), ..Config::new("founder", address(0)) }, [3; 32], 3, now)
        .unwrap();
    let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
    founder.set_keys(keyring, Sealing::Require, [1; SESSION_BYTES]);
    founder.found(now, Constants::DEFAULT).unwrap();
    world.run_ms(2_000);
    let mut sources = BTreeSet::new();
    for _ in 0..100 {
        world.run_ms(100);
        let source = world.app.nodes[0].plain_council_source().expect("a plain member").to_string();
        let (_, answer) = world.request_json("GET /v1/leader");
        let trouble = answer["trouble"].as_str().unwrap();
        assert!(trouble.contains(&source) && trouble.contains("--seal accept"), "{trouble}");
        sources.insert(source);
    }
    assert_eq!(sources.len(), 2);
}
