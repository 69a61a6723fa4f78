//! The council in the status and in the metrics.

use midge::council::Constants;
use serde_json::json;

use super::cluster::{founded, started, world};
use super::voters::restart;
use super::*;

#[test]
fn node_without_a_council_says_so_everywhere() {
    let mut world = world(started(2));
    world.run_ms(5_000);
    let no_council = "no council: none is founded yet; see: midge help council";
    let (_, answer) = world.request_json("GET /v1/leader?confirm=1");
    assert_eq!((&answer["valid"], &answer["trouble"]), (&"no".into(), &no_council.into()));
    assert_eq!((&answer["leader"], &answer["token"]), (&Value::Null, &Value::Null));
    assert_eq!(world.request_json("GET /v1/status").1["council"], Value::Null);
    assert!(world.text("/v1/status").contains(&format!("\ncouncil      {no_council}\n")));
    assert_eq!(world.request_json("GET /v1/voters").1["voters"], json!([]));
    for request in ["GET /v1/config", "POST /v1/config?voters=3", "POST /v1/transfer"] {
        let (status, answer) = world.request_json(request);
        assert_eq!((status, &answer["code"]), (409, &"no_leader".into()), "{request}");
        assert_eq!(answer["error"], no_council);
    }
    let (_, answer) = world.request_json("GET /v1/recover");
    assert_eq!((&answer["possible"], &answer["voters"]), (&false.into(), &json!([])));
    assert_eq!(world.request_json("POST /v1/recover?force=1").0, 409);
}

#[test]
fn status_names_the_leader_or_the_missing_voters() {
    let mut world = founded(3, 0);
    let mut council = world.request_json("GET /v1/status").1["council"].take();
    let left_ms = council["lease_left_ms"].take();
    assert!((1..1_000).contains(&left_ms.as_u64().unwrap()), "{left_ms} ms of the lease left");
    let expected = json!({"leader": "10.0.0.1:6434", "valid": "yes", "token": 2, "voters": 3,
        "leases": "monotonic", "lease_left_ms": null, "known_ms": world.now.as_micros() / 1_000,
        "awaits_disk": false, "awaits_clock": false, "awaits_replacement": false, "other_council": null});
    assert_eq!(council, expected);
    let line = |text: String| {
        let line = text.lines().find_map(|line| line.strip_prefix("council      "));
        line.expect("a line about the council").to_string()
    };
    assert_eq!(line(world.text("/v1/status")), "node-0 leads for certain; voters: 3");
    let guarantee = "\nguarantee    by the drift of clocks alone\n";
    assert!(world.text("/v1/status").contains(guarantee));
    assert_eq!(world.text_with_status("/readyz?leader=1", 200), "ok\n");
    assert_eq!(world.text_with_status("/readyz?leads=1", 200), "ok\n");
    // Node 1 leads here, and the requests go to node 0.
    let mut follower = founded(3, 1);
    assert_eq!(follower.text_with_status("/readyz?leader=1", 200), "ok\n");
    assert!(follower.text_with_status("/readyz?leads=1", 503).starts_with("node-1 leads"));

    world.keep_first(1);
    world.run_ms(60_000);
    let said = line(world.text("/v1/status"));
    for part in
        ["no leader: voters: 3, live: 1", "node-1 failed ", "node-2 failed ", "recover --plan"]
    {
        assert!(said.contains(part), "{said}");
    }
    assert_eq!(world.request_json("GET /v1/leader").1["trouble"], said);
    assert_eq!(world.text_with_status("/readyz?leader=1", 503), format!("{said}\n"));
    assert_eq!(world.text_with_status("/readyz?leader=0", 200), "ok\n");
    assert_eq!(world.request_json("GET /v1/status").1["council"]["valid"], "no");
}

/// Two nodes have founded a council each before they meet.
#[test]
fn member_of_another_council_is_named_until_it_has_joined_this_one() {
    let mut cluster = started(2);
    for node in &mut cluster.nodes {
        node.drop_seed(address(0));
        node.found(START, Constants::DEFAULT).unwrap();
    }
    // The older council comes first.
    cluster.nodes[1].handle_unix_time(START, 1_800_000_000_000);
    let mut world = world(cluster);
    world.run_ms_without_network(12_000);
    assert!(world.leads(0) && world.leads(1));
    world.app.nodes[1].join(world.now, address(0)).unwrap();
    assert!((0..500).any(|_| {
        world.run_ms(20);
        world.app.nodes[0].other_council(world.now).is_some()
    }));
    let text = world.text("/v1/status");
    assert!(text.contains("node-1 follows the leader of another council"), "{text}");
    assert_eq!(world.request_json("GET /v1/status").1["council"]["other_council"], "10.0.0.2:6434");
    assert!(world.text_with_status("/metrics", 200).contains("\nmidge_other_council 1\n"));
    world.run_ms(5_000);
    assert!(world.leads(0) && !world.leads(1));
    assert_eq!(world.request_json("GET /v1/status").1["council"]["other_council"], Value::Null);
    assert!(world.text_with_status("/metrics", 200).contains("\nmidge_other_council 0\n"));
}

#[test]
fn status_says_that_the_disk_prevents_voting() {
    let mut world = founded(1, 0);
    world.app.voting.disk = Some(crate::state::council_file::Trouble::Stalled);
    let end = "; this node has no vote: the disk does not answer\n";
    assert!(world.text("/v1/status").contains(end));
}

#[test]
fn status_does_not_say_that_a_slow_disk_prevents_voting() {
    let mut world = founded(1, 0);
    world.app.voting.disk = Some(crate::state::council_file::Trouble::Slow);
    let status = world.text("/v1/status");
    assert!(status.contains("; the disk is slow: ") && !status.contains("has no vote"), "{status}");
}

#[test]
fn status_advises_no_recovery_while_disks_prevent_an_election() {
    let mut world = founded(3, 0);
    world.run_ms_without_network(3_000);
    world.app.hanging_disks = vec![0, 1];
    world.run_ms(20_000);
    world.app.voting.disk = Some(crate::state::council_file::Trouble::Stalled);
    let status = world.text("/v1/status");
    let text = "see midge status on each voter";
    assert!(status.contains(text) && !status.contains("recover"), "{status}");
}

#[test]
fn node_that_cannot_store_its_vote_refuses_a_recovery() {
    let mut world = founded(3, 0);
    world.keep_first(1);
    world.run_ms(60_000);
    world.app.voting.disk = Some(crate::state::council_file::Trouble::Stalled);
    let why = "this node cannot store its vote: the disk does not answer";
    assert!(world.text("/v1/recover").contains(why));
    let (status, answer) = world.request_json("POST /v1/recover?force=1");
    assert!(status == 409 && answer.to_string().contains(why), "{answer}");
    world.app.voting.disk = Some(crate::state::council_file::Trouble::Slow);
    assert_eq!(world.request_json("POST /v1/recover?force=1").0, 202);
}

#[test]
fn lease_with_a_bounded_clock_has_two_guarantees() {
    let source = clock::Source::new("council");
    source.write(&source.fresh());
    let mut world = founded(1, 0);
    world.app.time = source.time();
    world.request_json("GET /v1/clock");
    // The next heartbeat gives the lease an end in true time.
    world.app.nodes[0].handle_clock(world.now, world.app.time.window());
    world.run_ms(300);
    let text = world.text("/v1/status");
    let lines = "\ncouncil      node-0 leads for certain; voters: 1, not fault tolerant\n\
                 guarantee    by true time, and by the drift of clocks: one is enough\n";
    assert!(text.contains(lines), "{text}");
    assert_eq!(world.request_json("GET /v1/status").1["council"]["leases"], "true_time");
}

#[test]
fn guest_cannot_change_anything_or_make_a_node_ask_the_leader() {
    let mut world = founded(4, 1);
    for (method, path, status) in [
        ("GET", "leader", 200),
        ("GET", "voters", 200),
        ("GET", "config", 200),
        ("GET", "recover", 200),
        ("GET", "leader?confirm=1", 403),
        ("GET", "transfer", 403),
        ("POST", "transfer", 403),
        ("POST", "config?voters=1", 403),
        ("POST", "recover?force=1", 403),
    ] {
        let request = format!("{method} /v1/{path} HTTP/1.1\r\nHost: 127.0.0.1");
        assert_eq!(world.guest(HTTP, &request).status, status, "{method} {path}");
        assert_eq!(world.guest(METRICS, &request).status, if method == "GET" { 404 } else { 403 });
    }
}

#[test]
fn refusal_of_a_method_names_the_allowed_ones() {
    let mut world = founded(1, 0);
    for path in ["config", "recover"] {
        let answer = world
            .ask(format!("PUT /v1/{path} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes())
            .take_only_answer();
        assert_eq!(
            (answer.status, answer.header("Allow")),
            (405, Some("GET, HEAD, POST")),
            "{path}"
        );
    }
}

#[test]
fn metrics_show_the_leader_and_the_voters() {
    let mut world = founded(3, 0);
    let metrics = |world: &mut World<Cluster>| {
        world.ask(&get("/metrics")).take_only_answer().text().to_string()
    };
    let text = metrics(&mut world);
    for line in [
        "midge_leads 1",
        "midge_leader_known 1",
        "midge_term 2",
        "midge_voters 3",
        "midge_live_voters 3",
    ] {
        assert!(text.lines().any(|given| given == line), "{line}");
    }
    world.keep_first(1);
    world.run_ms(60_000);
    let text = metrics(&mut world);
    for line in ["midge_leads 0", "midge_leader_known 0", "midge_voters 3", "midge_live_voters 1"] {
        assert!(text.lines().any(|given| given == line), "{line}");
    }
}

/// The alert for a missing leader in `deploy/prometheus-rules.yml` relies on `midge_term` and `midge_leader_known`.
#[test]
fn restarted_member_without_a_vote_remembers_that_there_was_a_leader() {
    let mut cluster = started(2);
    let voters = |cluster: &Cluster| cluster.nodes[0].voters(cluster.now).len();
    cluster.nodes[1].found(START, Constants { voters: 1, ..Constants::DEFAULT }).unwrap();
    cluster.run(Duration::from_secs(12));
    assert_eq!(voters(&cluster), 1);
    let record = cluster.nodes[0].record().clone();
    restart(&mut cluster, 0, &record, 1);
    cluster.nodes.truncate(1);
    cluster.run(Duration::from_secs(12));
    assert_eq!(voters(&cluster), 1);
    let text = world(cluster).text_with_status("/metrics", 200);
    assert!(
        text.contains("\nmidge_term 2\n") && text.contains("\nmidge_leader_known 0\n"),
        "{text}"
    );
}
