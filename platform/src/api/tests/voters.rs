//! `/v1/voters`, `/v1/transfer`, `/v1/config` and `/v1/recover`.

use midge::council::{Configuration, Constants, Record, Voter};
use serde_json::json;

use super::cluster::{founded, founded_by, id, started, world};
use super::*;

#[test]
fn voters_are_listed_with_their_state() {
    let mut world = founded(4, 0);
    let (_, mut answer) = world.request_json("GET /v1/voters");
    let voters = answer["voters"].take();
    assert_eq!(answer["cluster"].as_str().map(str::len), Some(16));
    assert_eq!((&answer["generation"], &answer["term"]), (&0.into(), &2.into()));
    assert_eq!(answer["fault_tolerant"], true);
    let voters = voters.as_array().unwrap();
    assert_eq!(voters.len(), 3);
    for voter in voters {
        let at: usize = voter["name"].as_str().unwrap()["node-".len()..].parse().unwrap();
        assert_eq!(voter["addr"], address(at).to_string());
        assert_eq!(voter["id"], format!("{:016x}", id(at)));
        assert_eq!((&voter["state"], &voter["there"]), (&"alive".into(), &true.into()));
        assert_eq!((&voter["leader"], &voter["self"]), (&(at == 0).into(), &(at == 0).into()));
        let answered = voter["answered_ms_ago"].as_u64();
        assert!(if at == 0 { answered.is_none() } else { answered < Some(600) }, "{voter}");
        assert_eq!(voter["accepted"], answer["accepted"]);
    }
    let members = world.request_json("GET /v1/members").1["members"].take();
    let members = members.as_array().unwrap();
    let count = |field| members.iter().filter(|member| member[field] == true).count();
    assert_eq!((members.len(), count("voter"), count("leader")), (4, 3, 1));
    let text = world.text("/v1/voters");
    let lines: Vec<&str> = text.lines().collect();
    assert_eq!(lines.len(), 6, "{text}");
    let own = "node-0              10.0.0.1:6434         alive   leader  self        2.";
    assert!(lines[1..4].iter().any(|line| line.starts_with(own)), "{text}");
    assert_eq!(lines[4], "node-0 leads for certain; voters: 3");
    assert!(lines[5].starts_with("term 2, generation 0, cluster "), "{text}");
    assert!(lines[5].contains(", accepted here 2."), "{text}");
}

fn assert_tolerance(world: &mut World<Cluster>, voters: &str, is_tolerant: bool) {
    let line = format!("node-0 leads for certain; voters: {voters}");
    assert!(world.text("/v1/status").contains(&format!("\ncouncil      {line}\n")), "{line}");
    assert!(world.text("/v1/voters").contains(&format!("\n{line}\n")), "{line}");
    assert_eq!(world.request_json("GET /v1/voters").1["fault_tolerant"], is_tolerant, "{line}");
}

#[test]
fn council_is_fault_tolerant_while_the_live_voters_can_lose_one_more() {
    let mut world = founded_by(started(5), 0);
    assert_eq!(world.request_json("POST /v1/config?voters=5").0, 200);
    world.run_ms(60_000);
    assert_tolerance(&mut world, "5", true);
    // The leader replaces no voter in the first seconds.
    world.keep_first(4);
    world.run_ms(2_000);
    assert_eq!(world.request_json("GET /v1/voters").1["fault_tolerant"], true);
    world.keep_first(3);
    world.run_ms(2_000);
    assert_eq!(world.request_json("GET /v1/voters").1["fault_tolerant"], false);
    world.run_ms(60_000);
    assert_tolerance(&mut world, "3", true);
}

#[test]
fn leader_names_a_follower_whose_disk_has_failed() {
    let mut world = founded(3, 0);
    world.app.hanging_disks = vec![2];
    assert_eq!(world.request_json("POST /v1/config?voters=3").0, 200);
    world.run_ms(5_000);
    assert_tolerance(&mut world, "3, not fault tolerant; node-2 is not ready", false);
}

/// The operator follows "One voter is lost for good" in `docs/operations.md`.
#[test]
fn lost_voter_without_a_replacement_is_removed_by_an_operator() {
    for is_lost_voter_known in [true, false] {
        let mut world = founded(3, 0);
        world.keep_first(2);
        world.run_ms(60_000);
        assert_tolerance(&mut world, "3, live: 2, not fault tolerant", false);
        if is_lost_voter_known {
            assert_eq!(world.request_json("POST /v1/forget?node=node-2").0, 200);
        } else {
            // The other two members restart with empty member tables. So `forget` does not find the lost member.
            for at in [0, 1] {
                let record = world.app.nodes[at].record().clone();
                restart(&mut world.app, at, &record, 1 - at);
            }
            world.run_ms(60_000);
            if !world.leads(0) {
                assert_eq!(world.request_json("POST /v1/transfer?to=node-0").0, 202);
                world.run_ms(10_000);
            }
            assert_tolerance(&mut world, "3, live: 2, not fault tolerant", false);
            assert_eq!(world.request_json("POST /v1/forget?node=node-2").0, 404);
            assert_eq!(world.request_json("POST /v1/config?voters=1").0, 200);
        }
        world.run_ms(10_000);
        assert_tolerance(&mut world, "1, not fault tolerant", false);
        // With `voters=0`, the size of the cluster determines the number of voters: two members have one voter.
        assert_eq!(world.request_json("POST /v1/config?voters=0").0, 200);
        world.run_ms(60_000);
        assert_tolerance(&mut world, "1, not fault tolerant", false);
    }
}

#[test]
fn leader_transfers_to_the_named_voter() {
    let mut world = founded(4, 0);
    let voters = world.app.nodes[0].voters(world.now);
    let votes = |at: usize| voters.iter().any(|voter| voter.address == address(at));
    let successor = (1..4).find(|at| votes(*at)).unwrap();
    let non_voter = (1..4).find(|at| !votes(*at)).unwrap();
    for (to, status, code) in [
        ("node-9", 404, "not_found"),
        ("10.9.9.9", 404, "not_found"),
        (&format!("node-{non_voter}"), 409, "conflict"),
        (&"x".repeat(65), 400, "bad_request"),
        ("a&to=b", 400, "bad_request"),
    ] {
        let (answer, ms) = world.request_with_time(&format!("POST /v1/transfer?to={to}"));
        assert_eq!((answer.status, &json(&answer)["code"]), (status, &code.into()), "{to}");
        assert!(ms <= 20, "{to}: the refusal takes {ms} ms");
    }
    assert!(world.leads(0), "nothing has changed");
    let stays = json!({"transferring": false, "from": "10.0.0.1:6434"});
    assert_eq!(world.request_json("POST /v1/transfer?to=node-0"), (200, stays), "it leads already");
    assert!(world.leads(0));
    let text = "POST /v1/transfer?to=node-0 HTTP/1.1\r\nHost: x\r\nAccept: text/plain\r\n\r\n";
    let mut client = world.connect();
    client.send(text.as_bytes());
    world.exchange(&mut client);
    world.run_ms(20);
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "10.0.0.1:6434 leads already\n");
    assert_eq!(world.request_json(&format!("POST /v1/transfer?to={:016x}", id(successor))).0, 202);
    world.run_ms(500);
    assert!(world.leads(successor));
    // Node 0, the former leader, passes this request on to the new leader.
    let (status, answer) = world.request_json("POST /v1/transfer?to=10.0.0.1");
    assert_eq!((status, &answer["from"]), (202, &address(successor).to_string().into()));
    world.run_ms(500);
    assert!(world.leads(0));
}

#[test]
fn answered_ms_ago_is_null_on_a_former_leader() {
    let mut world = founded(3, 0);
    let answered = |world: &mut World<Cluster>| {
        let voters = world.request_json("GET /v1/voters").1["voters"].take();
        let answers = voters.as_array().unwrap().iter();
        answers.filter(|voter| !voter["answered_ms_ago"].is_null()).count()
    };
    assert_eq!(answered(&mut world), 2);
    assert_eq!(world.request_json("POST /v1/transfer?to=node-1").0, 202);
    world.run_ms(10_000);
    assert!(world.leads(1));
    assert_eq!(answered(&mut world), 0);
    let (_, answer) = world.request_json("GET /v1/voters");
    let accepted = answer["voters"].as_array().unwrap().iter().filter(|v| !v["accepted"].is_null());
    assert_eq!(accepted.count(), 1, "the former leader shows only its own version");
}

#[test]
fn every_node_can_show_and_change_the_constants() {
    // The requests go to node 0, which leads only if it is the founder.
    for founder in [0, 1] {
        let mut world = founded(4, founder);
        let constants = json!({"lease_ms": 1_000, "promise_ms": 1_500, "drift_ppm": 500,
            "heartbeat_ms": 250, "voters": 0, "claim_lease_ms": null});
        assert_eq!(world.request_json("GET /v1/config"), (200, constants.clone()));
        for (query, status, part) in [
            ("", 400, "say what to change"),
            ("lese_ms=1", 400, "argument 'lese_ms': unknown"),
            ("lease_ms=2s", 400, "lease_ms '2s': give a number"),
            ("lease_ms=1&lease_ms=1", 400, "argument 'lease_ms': given more than once"),
            ("lease_ms=99999999999", 400, "lease_ms '99999999999': give a number from"),
            ("lease_ms=100", 400, "out of range"),
            ("voters=2", 400, "out of range"),
            ("voters=259", 400, "voters '259': give a number from 0 to 7"),
            ("lease_ms=4000&promise_ms=4000", 409, "to raise both, raise the longest promise"),
        ] {
            let (given, answer) = world.request_json(&format!("POST /v1/config?{query}"));
            assert_eq!(given, status, "{query}: {answer}");
            assert!(answer["error"].as_str().unwrap().starts_with(part), "{query}: {answer}");
        }
        let (_, answer) = world.request_json("POST /v1/config?lease_ms=500");
        let misfit = "give lease_ms=500 promise_ms=1500 drift_ppm=500 heartbeat_ms=250 voters=0";
        assert!(answer["error"].as_str().unwrap().ends_with(misfit), "{answer}");
        let (status, answer) = world.request_json("POST /v1/config?lease_ms=1200&voters=3");
        let mut changed = constants;
        (changed["lease_ms"], changed["voters"]) = (1_200.into(), 3.into());
        assert_eq!((status, &answer), (200, &changed));
        world.run_ms(1_000);
        assert_eq!(world.request_json("GET /v1/config"), (200, changed));
    }
    let text = founded(1, 0).text("/v1/config");
    assert!(text.starts_with("lease_ms        1000\npromise_ms      1500\n"), "{text}");
}

/// The operator may set the right value next. A request that went on would undo that.
#[test]
fn change_ends_when_its_client_has_gone() {
    let mut world = founded(3, 1);
    let client = world.ask(b"POST /v1/config?drift_ppm=100 HTTP/1.1\r\nHost: x\r\n\r\n");
    drop(client);
    world.settle();
    world.run_ms(2_000);
    assert_eq!(world.request_json("GET /v1/config").1["drift_ppm"], 500);
}

#[test]
fn member_without_a_vote_knows_the_constants_also_without_a_leader() {
    let mut cluster = started(4);
    cluster.nodes[1].found(START, Constants { voters: 1, ..Constants::DEFAULT }).unwrap();
    cluster.run(Duration::from_secs(12));
    let mut world = world(cluster);
    assert!(!world.app.nodes[0].record().has_vote());
    assert_eq!(world.request_json("GET /v1/config").1["voters"], 1);
    assert_eq!(
        world.request_json("POST /v1/config?drift_ppm=400").1["voters"],
        1,
        "other constants stay"
    );
    world.run_ms(2_000);
    let constants = world.app.nodes[1].record().state.constants;
    assert_eq!(constants, Constants { voters: 1, drift_ppm: 400, ..Constants::DEFAULT });
    world.keep_first(1);
    let (answer, ms) = world.request_with_time("POST /v1/config?voters=3");
    assert_eq!((answer.status, &json(&answer)["code"]), (409, &"no_leader".into()));
    assert!(answer.text().contains("the leader did not answer"), "{}", answer.text());
    assert!((9_000..9_100).contains(&ms), "{ms} ms");
    assert_eq!(world.request_json("GET /v1/config").1["drift_ppm"], 400);
}

#[test]
fn last_voter_recovers_the_council_by_force() {
    let mut world = founded(3, 0);
    let (_, plan) = world.request_json("GET /v1/recover");
    assert_eq!((&plan["possible"], plan["voters"].as_array().unwrap().len()), (&false.into(), 3));
    let why = "the cluster has a leader, so it needs no recovery";
    assert!(plan["trouble"].as_str().is_some_and(|it| it.starts_with(why)), "{plan}");
    let text = world.text("/v1/recover");
    assert!(text.contains(&format!("\nNo recovery here: {why}")), "{text}");
    for (query, status, part) in [
        ("", 400, "GET /v1/recover shows which voters remain"),
        ("?force=0", 400, "GET /v1/recover"),
        ("?force=yes", 400, "force 'yes'"),
        ("?force=1", 409, why),
    ] {
        let (given, answer) = world.request_json(&format!("POST /v1/recover{query}"));
        assert_eq!(given, status, "{query}");
        assert!(answer["error"].as_str().unwrap().starts_with(part), "{query}: {answer}");
    }
    // Only the first node is left.
    world.keep_first(1);
    world.run_ms(60_000);
    let (_, plan) = world.request_json("GET /v1/recover");
    assert_eq!((&plan["possible"], &plan["trouble"]), (&true.into(), &Value::Null));
    let there = plan["voters"].as_array().unwrap().iter().filter(|voter| voter["there"] == true);
    assert_eq!(there.count(), 1);
    let text = world.text("/v1/recover");
    assert!(text.ends_with("midge recover --force\n"), "{text}");
    let (status, answer) = world.request_json("POST /v1/recover?force=1");
    assert_eq!((status, answer), (202, json!({"recovering": true})));
    world.run_ms(1_400);
    assert!(!world.leads(0), "earlier leases may last");
    assert!(!world.trouble().contains("see midge status"), "{}", world.trouble());
    world.run_ms(600);
    let (_, answer) = world.request_json("GET /v1/leader");
    assert!(answer["valid"] == "yes" && answer["token"].as_u64() > Some(2), "{answer}");
    assert_eq!(world.request_json("GET /v1/voters").1["generation"], 1);
}

#[test]
fn recovery_is_not_possible_until_silent_voters_have_failed() {
    let mut world = founded(3, 0);
    world.keep_first(1);
    world.run_ms(3_000);
    let (_, plan) = world.request_json("GET /v1/recover");
    assert!(plan["trouble"].as_str().unwrap().starts_with("most voters are alive"), "{plan}");
    world.run_ms(30_000);
    assert_eq!(world.request_json("GET /v1/recover").1["possible"], true);
}

/// The only voter, node 2, is lost. Nodes 0 and 1 both recover the council.
#[test]
fn two_recovered_councils_become_one() {
    let mut cluster = started(3);
    cluster.nodes[2].found(START, Constants { voters: 1, ..Constants::DEFAULT }).unwrap();
    cluster.run(Duration::from_secs(12));
    let mut world = world(cluster);
    world.keep_first(2);
    world.run_ms(60_000);
    for node in &mut world.app.nodes {
        node.recover(world.now).unwrap();
    }
    world.run_ms_without_network(4_000);
    assert!(world.leads(0) && world.leads(1), "each leads the council that it recovered");
    world.run_ms(15_000);
    assert!(world.leads(0) != world.leads(1));
    let (_, answer) = world.request_json("GET /v1/leader");
    assert_eq!(answer["trouble"], Value::Null);
    let followed = [0, 1].map(|at| world.app.nodes[at].leader(world.now, None).leader);
    assert_eq!(followed[0], followed[1]);
}

/// The joint configuration has one old voter, node 2, and three new ones: nodes 0, 1 and 2. Node 2 is lost.
#[test]
fn recovery_is_advised_without_a_majority_of_the_old_voters() {
    let mut cluster = started(3);
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    cluster.run(Duration::from_secs(12));
    let voter = |at| Voter { id: id(at), address: address(at) };
    let joint = Configuration { old: [voter(2)].into(), new: [0, 1, 2].map(voter).into() };
    let mut record = cluster.nodes[1].record().clone();
    record.state.configuration = joint;
    let restarted = [0, 1].map(|at| {
        record.node = id(at);
        let mut node = Box::new(Node::EMPTY);
        let name = format!("node-{at}");
        let config =
            Config { id: id(at), record: Some(&record), ..Config::new(&name, address(at)) };
        node.init(&config, [at as u8; 32], at as u64, cluster.now).unwrap();
        node.join(cluster.now, address(1 - at)).unwrap();
        node
    });
    cluster.nodes = restarted.into();
    cluster.run(Duration::from_secs(20));
    let mut world = world(cluster);
    let why = world.trouble();
    assert!(
        why.contains("10.0.0.3:6434 is unreachable") && why.contains("recover --plan"),
        "{why}"
    );
    assert_eq!(world.request_json("GET /v1/recover").1["possible"], true);
    assert_eq!(world.request_json("GET /v1/voters").1["fault_tolerant"], false);
}

/// Restarts node `at` with this record on its disk. The node joins through node `seed`.
pub(super) fn restart(cluster: &mut Cluster, at: usize, record: &Record, seed: usize) {
    let name = format!("node-{at}");
    let config =
        Config { id: record.node, record: Some(record), ..Config::new(&name, address(at)) };
    let mut node = Box::new(Node::EMPTY);
    node.init(&config, [at as u8 + 9; 32], at as u64 + 9, cluster.now).unwrap();
    node.join(cluster.now, address(seed)).unwrap();
    cluster.nodes[at] = node;
}

#[test]
fn node_that_has_lost_its_vote_is_listed_without_one() {
    let mut cluster = started(2);
    cluster.nodes[0].found(START, Constants::DEFAULT).unwrap();
    cluster.run(Duration::from_secs(12));
    let record = Record { node: id(7), ..cluster.nodes[0].record().clone() };
    restart(&mut cluster, 0, &record, 1);
    cluster.run(Duration::from_secs(20));
    let text = world(cluster).text("/v1/recover");
    let row = "\nnode-0              10.0.0.1:6434         alive   no vote ";
    assert!(text.contains(row), "{text}");
}
