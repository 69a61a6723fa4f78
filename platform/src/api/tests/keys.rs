//! `/v1/keys`: the list of the members' keys.

use midge::message::Kind;

use super::cluster::{id, world};
use super::*;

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
        assert!(answer.status == 400 && answer.text().contains("without: "), "{}", answer.text());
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
