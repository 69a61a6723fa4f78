//! `/v1/keys`: the list of the members' keys, and the error if members object to a change of the keys.

use midge::message::{Failure, Kind};

use super::cluster::{id, world};
use super::*;
use crate::api::keys::Advice;
use crate::services::keys::orders::{Objection, Objections};

/// Node 2 answers at once. Then it fails, while the agent still waits for node 1.
#[test]
fn member_that_fails_after_its_answer_is_listed_once() {
    let nodes = [0, 1, 2].map(|at| {
        let mut node = Box::new(Node::EMPTY);
        let name = format!("node-{at}");
        let config = Config { id: id(at), period_ms: 50, ..Config::new(&name, address(at)) };
        node.init(&config, [at as u8; 32], at as u64, START).unwrap();
        if at > 0 {
            node.join(START, address(0)).unwrap();
        }
        node
    });
    let mut cluster = Cluster { now: START, ..Cluster::of(nodes.into()) };
    cluster.run(Duration::from_secs(2));
    cluster.keys = KeyOrders::new(true, helper::fork, Token(0));
    // Node 1 accepts the request, but never answers.
    cluster.nodes[1].start_messages(&mut cluster.messages[1].core);
    cluster.messages[1].core.accept(Kind::Driver, true);
    let mut world = world(cluster);
    for without in [",", "node-1,", "node-1,,node-2"] {
        let answer = world.post(&format!("/v1/keys?use=0123456789abcdef&without={without}"));
        assert!(answer.status == 400 && answer.text().contains("without="), "{}", answer.text());
    }
    let mut client = world.send_request("GET /v1/keys");
    assert!(world.answer_within(&mut client, 200).is_none());
    world.app.nodes.pop();
    let answer = world.answer_within(&mut client, 10_000).expect("an answer");
    assert_eq!(world.app.nodes[0].member(address(2)).unwrap().state, State::Failed);
    let lines = answer.text().lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let words = |line: Value| ["name", "sealing"].map(|key| line[key].as_str().unwrap().to_owned());
    let mut members: Vec<_> = lines.map(words).collect();
    members.sort_unstable();
    assert_eq!(members, [["node-0", "plain"], ["node-1", "unknown"], ["node-2", "plain"]]);
}

/// `midge` cuts an error after 1,023 bytes, so the long list of members comes last.
#[test]
fn refusal_of_a_change_says_first_what_to_do() {
    let member = |at| (Address::v6([at; 16], 6434), Objection::Silent(Failure::TooOld));
    let objections = Objections { first: (0..8).map(member).collect(), count: 17 };
    let text = Advice { api: &Cluster::new(1).api(), objections: &objections }.to_string();
    let (advice, members) = text.split_once(" Members that object: ").expect(&text);
    assert!(advice.contains("--without ADDR") && advice.contains("--without locks=no"), "{text}");
    assert!(members.ends_with("; and 9 more"), "{text}");
}
