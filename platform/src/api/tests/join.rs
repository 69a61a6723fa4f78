//! Tests of `POST /v1/join` and `POST /v1/leave`.

use super::*;

#[test]
fn joined_address_becomes_a_seed_once() {
    let mut world = Cluster::world(1);
    for (given, taken) in [
        ("10.0.0.7", "10.0.0.7:6434"),
        ("10.0.0.7", "10.0.0.7:6434"),
        ("10.0.0.7:7000", "10.0.0.7:7000"),
        ("2001:db8::7", "[2001:db8::7]:6434"),
        ("[2001:db8::7]", "[2001:db8::7]:6434"),
        ("[2001:db8::7]:7000", "[2001:db8::7]:7000"),
        ("%5B2001%3adb8%3A%3A8%5D%3A7000", "[2001:db8::8]:7000"),
        ("::ffff:10.0.0.9", "10.0.0.9:6434"),
    ] {
        let answer = world.post(&format!("/v1/join?addr={given}"));
        assert_eq!(answer.status, 200, "{given}");
        assert_eq!(json(&answer)["seed"], taken);
    }
    let status = json(&world.ask(&get("/v1/status")).take_only_answer());
    assert_eq!(status["seeds"].as_array().unwrap().len(), 6, "each address is listed once");
}

#[test]
fn wrong_address_to_join_is_refused() {
    let mut world = Cluster::world(1);
    for (query, part) in [
        ("", "addr: this argument is missing"),
        ("?addr=ho..st", "addr 'ho..st'"),
        ("?addr=host:0", "not the address and port of one host"),
        ("?addr=b%C3%BCcher", "xn--"),
        ("?addr=10.0.0", "addr '10.0.0'"),
        ("?addr=10.0.0.7:99999", "addr '10.0.0.7:99999'"),
        ("?addr=10.0.0.7:", "addr '10.0.0.7:'"),
        ("?addr=%22%0a", "addr '\"\n'"),
        ("?addr=%zz", "'addr': not percent-encoded UTF-8"),
        ("?addr=%f", "'addr': not percent-encoded UTF-8"),
        ("?addr=%ff", "'addr': not percent-encoded UTF-8"),
        ("?addr=10.0.0.1&addr=10.0.0.2", "'addr': given more than once"),
        ("?addr=0.0.0.0", "addr '0.0.0.0': not the address and port of one host"),
        ("?addr=10.0.0.7:0", "not the address and port of one host"),
        ("?addr=224.0.0.1", "not the address and port of one host"),
        ("?addr=fe80::1%25eth0", "addr 'fe80::1%eth0'"),
    ] {
        let answer = world.post(&format!("/v1/join{query}"));
        assert_eq!(answer.status, 400, "{query}");
        let answer = json(&answer);
        assert_eq!(answer["code"], "bad_request");
        assert!(answer["error"].as_str().unwrap().contains(part), "{query}: {answer}");
    }
    let long = world.post(&format!("/v1/join?addr={}", "1".repeat(261)));
    assert_eq!(long.status, 400);
    assert!(world.app.nodes[0].status().seeds.is_empty(), "no seed was added");
}

#[test]
fn host_name_to_join_is_accepted_before_it_resolves() {
    let mut world = Cluster::world(1);
    let longest =
        [&"a".repeat(63)[..], &"b".repeat(63), &"c".repeat(63), &"d".repeat(61)].join(".");
    for (name, shown) in [
        ("seed.example.com".into(), "seed.example.com:6434".into()),
        ("seed.:7000".into(), "seed.:7000".into()),
        (format!("{longest}.:65535"), format!("{longest}.:65535")),
    ] {
        for _ in 0..2 {
            let answer = world.post(&format!("/v1/join?addr={name}"));
            assert_eq!(answer.status, 200, "{}", answer.text());
            let answer: Value = json(&answer);
            let shown: &String = &shown;
            assert_eq!((&answer["seed"], &answer["joined"]), (&(**shown).into(), &false.into()));
        }
    }
    assert_eq!(world.app.seeds.targets().count(), 3, "each name is listed once");
    assert!(world.app.nodes[0].status().seeds.is_empty(), "the name has to resolve first");
    let status = json(&world.ask(&get("/v1/status")).take_only_answer());
    assert_eq!(status["joined"], false, "no seed has answered");
    assert_eq!(status["seeds"][0], "seed.example.com:6434");
    let text = world.text("/v1/status");
    assert!(text.contains("\nseeds        seed.example.com:6434, seed.:7000, aaaa"), "{text}");
    let ready = world.ask(&get("/readyz")).take_only_answer();
    assert_eq!((ready.status, &json(&ready)["code"]), (503, &"not_ready".into()));
    assert!(ready.text().contains("names do not resolve"), "{}", ready.text());
    world.post("/v1/leave");
    assert_eq!(world.post("/v1/join?addr=seed.example.com").status, 409);
}

#[test]
fn node_that_waits_for_a_list_of_seeds_says_so() {
    let mut world = Cluster::world(1);
    world.app.seeds.wait_for(Source::Command);
    let why = "not joined yet: waiting for --join-file or --join-cmd\n";
    assert_eq!(world.text_with_status("/readyz", 503), why);
}

#[test]
fn join_fails_if_the_node_leaves() {
    let mut world = Cluster::world(1);
    for _ in 0..2 {
        let answer = world.post("/v1/leave");
        assert_eq!((answer.status, answer.text()), (202, "{\"leaving\":true}\n"));
    }
    let answer = world.post("/v1/join?addr=10.1.0.1");
    assert_eq!(answer.status, 409);
    assert_eq!(json(&answer)["error"], "addr '10.1.0.1': the node is leaving");
    assert_eq!(json(&world.ask(&get("/v1/status")).take_only_answer())["leaving"], true);
}

/// When a node has stopped, its agent still answers requests until the program of `--on-leader` has ended.
#[test]
fn request_to_leave_is_refused_if_the_node_has_stopped() {
    let mut world = Cluster::world(1);
    let now = world.now;
    world.app.nodes[0].stop(now);
    let answer = world.post("/v1/leave");
    assert_eq!((answer.status, &json(&answer)["code"]), (409, &"conflict".into()));
}
