//! What the status says about a council that is not founded yet, and about the claim.

use midge::council::{Constants, FoundError};
use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

use super::cluster::{founded, id, started, world};
use super::*;

#[test]
fn missing_founder_is_named() {
    let mut cluster = started(2);
    for node in &mut cluster.nodes {
        node.found_with(START, &[0, 1, 2].map(address), Constants::DEFAULT).unwrap();
    }
    let mut world = world(cluster);
    world.run_ms(5_000);
    let why = world.trouble();
    assert!(why.starts_with("no council: ") && why.contains("10.0.0.3:6434"), "{why}");
    let council = &world.request_json("GET /v1/status").1["council"];
    assert_eq!((&council["valid"], &council["leader"]), (&"no".into(), &Value::Null));
    assert_eq!(world.text_with_status("/readyz", 200), "ok\n");
    assert_eq!(world.text_with_status("/readyz?leader=1", 503), format!("{why}\n"));
}

#[test]
fn founder_says_that_it_waits_for_its_seeds() {
    let mut cluster = started(2);
    for at in 5..9 {
        cluster.nodes[0].join(START, address(at)).unwrap();
    }
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(20_000);
    assert!(world.trouble().contains("half of its seeds"), "{}", world.trouble());
}

#[test]
fn status_has_the_reasons_that_only_the_agent_knows() {
    let plain = VotingStatus::default();
    for (voting, why) in [
        (VotingStatus { awaits_founders: true, ..plain }, "do not resolve"),
        (VotingStatus { not_founding: Some(FoundError::NotListed), ..plain }, "among the founders"),
        (VotingStatus { claim_fails: true, ..plain }, "the claim store fails"),
    ] {
        let mut world = world(Cluster { voting, ..started(1) });
        assert!(world.trouble().contains(why), "{}", world.trouble());
    }
}

#[test]
fn status_says_that_a_missing_or_inexact_clock_prevents_voting() {
    let mut node = Box::new(Node::EMPTY);
    let config = Config { id: id(0), require_clock: true, ..Config::new("a", address(0)) };
    node.init(&config, [0; 32], 0, START).unwrap();
    node.found(START, Constants::DEFAULT).unwrap();
    let mut world = world(Cluster { now: START, ..Cluster::of(vec![node]) });
    world.run_ms(10_000);
    assert_eq!(world.trouble().matches("it needs a clock with a bound").count(), 1);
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
    let why = "its clock may be off by 900 ms, and a lease of 1000 ms allows 250 ms";
    assert!(world.trouble().contains(why), "{}", world.trouble());
    let clock = world.text("/v1/clock");
    let leases =
        "leases       none: this node neither votes nor leads without a bound of 250 ms or less\n";
    assert!(clock.contains(leases), "{clock}");
}

#[test]
fn wrong_key_is_named_as_the_cause_of_silence() {
    let mut cluster = started(2);
    for (at, node) in cluster.nodes.iter_mut().enumerate() {
        let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([at as u8 + 1; 32]));
        node.set_keys(keyring, Sealing::Require, [at as u8; SESSION_BYTES]);
    }
    cluster.nodes[0].join(START, address(1)).unwrap();
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(10_000);
    assert!(world.trouble().contains("10.0.0.2:6434 has no key in common"), "{}", world.trouble());
}

/// Three voters with a claim. The first one leads.
fn with_claim() -> World<Cluster> {
    let mut cluster = started(3);
    for at in 0..3 {
        cluster.nodes[at].found_by_claim(cluster.now, Constants::DEFAULT).unwrap();
        cluster.run(Duration::from_secs(5));
    }
    let world = world(cluster);
    assert!(world.leads(0));
    world
}

#[test]
fn claim_lease_is_shown_and_cannot_be_set() {
    assert_eq!(founded(1, 0).request_json("GET /v1/config").1["claim_lease_ms"], Value::Null);
    let mut world = with_claim();
    let (status, answer) = world.request_json("POST /v1/config?voters=1&claim_lease_ms=5000");
    assert!(status == 400 && answer.to_string().contains("claim_lease_ms"), "{answer}");
    let config = world.request_json("GET /v1/config").1;
    assert_eq!((&config["claim_lease_ms"], &config["voters"]), (&60_000.into(), &0.into()));
}

#[test]
fn recovery_with_a_claim_is_refused_with_the_time_until_the_takeover() {
    let mut world = with_claim();
    world.keep_first(1);
    world.run_ms(30_000);
    let seconds_in = |text: &str| -> u64 {
        let rest = text.split_once("in about ").expect(text).1;
        rest.split(' ').next().and_then(|it| it.parse().ok()).expect(text)
    };
    let (status, answer) = world.request_json("POST /v1/recover?force=1");
    let seconds = seconds_in(answer["error"].as_str().unwrap());
    assert_eq!((status, seconds), (409, seconds_in(&world.trouble())));
    world.run_ms((seconds - 2) * 1_000);
    assert!(!world.leads(0));
    world.run_ms(3_000);
    assert!(world.leads(0));
}

#[test]
fn new_node_says_when_it_takes_over_the_claim_of_a_lost_cluster() {
    let mut cluster = Cluster { claim: with_claim().app.claim.clone(), ..started(1) };
    cluster.nodes[0].found_by_claim(START, Constants::DEFAULT).unwrap();
    let mut world = world(cluster);
    world.run_ms(20_000);
    let why = world.trouble();
    assert!(why.contains("the claim names one") && why.contains("over in about 5"), "{why}");
}
