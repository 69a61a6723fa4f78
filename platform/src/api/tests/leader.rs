//! `GET /v1/leader`.

use serde_json::json;

use super::cluster::founded;
use super::*;
use crate::sys::os;

#[test]
fn leader_with_a_valid_lease_says_that_it_leads() {
    let mut world = founded(3, 0);
    let before = os::unix_ms();
    let (status, answer) = world.request_json("GET /v1/leader");
    let until = answer["valid_until"].as_u64().unwrap();
    assert!((before..=os::unix_ms()).contains(&until), "the time of the answer: {answer}");
    let expected = json!({"leader": "10.0.0.1:6434", "name": "node-0", "tags": {"port": "5432"},
        "term": 2, "token": 2, "valid": "yes", "valid_until": until, "disruptions": 0, "self": true,
        "trouble": null});
    assert_eq!((status, answer), (200, expected));
    let text = world.text("/v1/leader");
    assert_eq!(
        text,
        "leader       10.0.0.1:6434\nname         node-0\nvalid        yes\ntoken        2\n\
         trouble      -\n"
    );
}

#[test]
fn leader_grants_no_client_lease_that_outlasts_its_own_lease() {
    let mut world = founded(3, 0);
    let (_, answer) = world.request_json("GET /v1/leader?for=500");
    assert!(answer["valid"] == "yes" && answer["valid_until"].as_u64() > Some(os::unix_ms()));
    let (_, answer) = world.request_json("GET /v1/leader?for=2000");
    assert_eq!(answer["valid"], "no");
    assert_eq!((&answer["valid_until"], &answer["self"]), (&Value::Null, &true.into()));
    assert_eq!(answer["trouble"], "this node leads, but not certainly for so long");
}

#[test]
fn successor_waits_until_a_client_lease_has_ended() {
    for (query, least, most) in [("", 0, 200), ("?for=600", 540, 800)] {
        let mut world = founded(3, 0);
        assert_eq!(world.request_json(&format!("GET /v1/leader{query}")).1["valid"], "yes");
        let (status, answer) = world.request_json("POST /v1/transfer");
        assert_eq!(status, 202, "{answer}");
        assert_eq!(answer, json!({"transferring": true, "from": "10.0.0.1:6434"}));
        assert_eq!(world.request_json("GET /v1/leader").1["valid"], "no");
        let mut ms = 0;
        while !world.leads(1) && !world.leads(2) {
            world.run_ms(20);
            ms += 20;
        }
        assert!((least..=most).contains(&ms), "{query}: {ms} ms");
    }
}

#[test]
fn node_that_does_not_lead_knows_the_leader_from_gossip_and_can_ask_it() {
    let mut world = founded(4, 1);
    let text = world.text("/v1/status");
    assert!(
        text.contains("\ncouncil      node-1 leads according to gossip; voters: 3\nlocks "),
        "{text}"
    );
    let (_, answer) = world.request_json("GET /v1/leader");
    let hint = json!({"leader": "10.0.0.2:6434", "name": "node-1", "tags": {}, "term": 2, "token": 2,
        "valid": "unknown", "valid_until": null, "disruptions": 0, "self": false, "trouble": null});
    assert_eq!(answer, hint);
    for (query, most_ms) in [("confirm=1", 100), ("confirm=1&for=500", 500)] {
        let before = os::unix_ms();
        let (_, answer) = world.request_json(&format!("GET /v1/leader?{query}"));
        assert_eq!((&answer["valid"], &answer["leader"]), (&"yes".into(), &"10.0.0.2:6434".into()));
        let until = answer["valid_until"].as_u64().unwrap();
        assert!((before + 1..os::unix_ms() + most_ms).contains(&until), "{answer}");
    }
    // The lease is shorter than 5 s, so the leader cannot confirm that it will lead for so long.
    assert_eq!(world.request_json("GET /v1/leader?confirm=1&for=5000").1["valid"], "unknown");
    // Only node 0 is left. It still regards the leader as live, and waits 3 s for its answer.
    world.keep_first(1);
    let (answer, ms) = world.request_with_time("GET /v1/leader?confirm=1");
    let answer = json(&answer);
    assert!(answer["valid"] == "unknown" && (3_000..3_100).contains(&ms), "{ms} ms: {answer}");
}

#[test]
fn leader_confirms_that_it_leads_only_after_a_quorum_answers() {
    let mut world = founded(3, 0);
    let (answer, ms) = world.request_with_time("GET /v1/leader?confirm=1&for=500");
    let answer = json(&answer);
    assert_eq!((&answer["valid"], &answer["self"]), (&"yes".into(), &true.into()), "{answer}");
    assert!(ms <= 40, "{ms} ms");
    let until = answer["valid_until"].as_u64().unwrap();
    assert!((1..=500).contains(&(until - os::unix_ms())), "{answer}");

    // Only the leader is left. Without `confirm`, it answers `yes` until its lease ends.
    world.keep_first(1);
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "yes");
    let (answer, ms) = world.request_with_time("GET /v1/leader?confirm=1");
    assert_eq!(json(&answer)["valid"], "no", "{ms} ms");
    assert!(ms <= 2_000, "{ms} ms");
}

#[test]
fn confirmation_without_a_quorum_times_out_before_a_long_lease_ends() {
    let mut world = founded(3, 0);
    assert_eq!(world.request_json("POST /v1/config?promise_ms=60000").0, 200);
    world.run_ms(100);
    assert_eq!(world.request_json("POST /v1/config?lease_ms=16000").0, 200);
    world.run_ms(2_000);
    world.keep_first(1);
    let (answer, ms) = world.request_with_time("GET /v1/leader?confirm=1");
    let answer = json(&answer);
    assert_eq!((&answer["valid"], &answer["trouble"]), (&"unknown".into(), &Value::Null));
    assert!((3_000..3_100).contains(&ms), "{ms} ms");
}

#[test]
fn expired_answer_of_a_leader_is_not_passed_on() {
    for query in ["", "&for=500"] {
        let mut world = founded(4, 1);
        let mut client = world.connect();
        client.send(&get(&format!("/v1/leader?confirm=1{query}")));
        world.exchange(&mut client);
        assert!(client.take().is_none(), "the leader has not answered yet");
        world.run_ms(40);
        // The leader's answer has arrived at node 0, but the API reads it only in the next `exchange`. Before that, a
        // disruption ends the leader's lease, and the voters elect a leader again.
        let now = world.now;
        world.app.nodes[1].handle_disruption(now);
        let term = world.app.nodes[1].record().term;
        let is_later = |world: &World<Cluster>, at: usize| world.app.nodes[at].record().term > term;
        let successor =
            |world: &World<Cluster>| (0..4).find(|at| world.leads(*at) && is_later(world, *at));
        while successor(&world).is_none() {
            world.run_ms(20);
        }
        let next = address(successor(&world).unwrap()).to_string();
        let answer = loop {
            world.exchange(&mut client);
            match client.take() {
                Some(answer) => break json(&answer),
                None => world.run_ms(20),
            }
        };
        assert_eq!((&answer["valid"], &answer["leader"]), (&"yes".into(), &next.into()), "{query}");
        assert!(answer["token"].as_u64() > Some(term.token()), "{answer}");
    }
}

/// The node first asks the leader to confirm that it will lead for 100 ms. If the answer takes longer than that, the
/// node asks again, for 500 ms.
#[test]
fn distant_leader_is_asked_a_second_time() {
    for (takes_ms, valid) in [(20, "yes"), (200, "yes"), (600, "unknown")] {
        let mut world = founded(4, 1);
        let mut client = world.connect();
        client.send(&get("/v1/leader?confirm=1"));
        let answer = loop {
            world.exchange(&mut client);
            match client.take() {
                Some(answer) => break json(&answer),
                None => world.run_ms(takes_ms),
            }
        };
        assert_eq!(answer["valid"], valid, "{takes_ms} ms");
        assert_eq!(answer["valid_until"].as_u64() > Some(os::unix_ms()), valid == "yes");
    }
}

#[test]
fn leader_endpoint_refuses_a_wrong_argument() {
    let mut world = founded(1, 0);
    for (query, part) in [
        ("leader?for=-1", "for"),
        ("leader?for=1s", "for"),
        ("leader?for=600001", "for"),
        ("leader?for=99999999999999999999999", "for"),
        ("leader?for=1&for=1", "for"),
        ("leader?confirm=yes", "confirm"),
        ("leader?confirm=%zz", "confirm"),
    ] {
        let (status, answer) = world.request_json(&format!("GET /v1/{query}"));
        assert_eq!((status, &answer["code"]), (400, &"bad_request".into()), "{query}");
        let name = |error: &str| {
            error.starts_with(part) || error.starts_with(&format!("argument '{part}'"))
        };
        assert!(answer["error"].as_str().is_some_and(name), "{answer}");
    }
    assert_eq!(world.request_json("GET /v1/leader?for=600000").0, 200);
}

/// It does not matter which endpoint notices the disruption.
#[test]
fn leader_on_a_disrupted_machine_loses_its_lease() {
    for endpoint in ["leader", "clock"] {
        check_disruption(endpoint);
    }
}

fn check_disruption(endpoint: &str) {
    let source = clock::Source::new(&format!("paused-{endpoint}"));
    let mut segment = source.fresh();
    let writer = source.write(&segment);
    let mut world = founded(1, 0);
    world.app.time = source.time();
    // This request makes the node look for the segment. A running agent does so regularly.
    world.request_json("GET /v1/clock");
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "yes");
    segment.status = midge::clockbound::ClockStatus::Disrupted;
    writer.update(&segment);
    world.request_json(&format!("GET /v1/{endpoint}"));
    assert_eq!(world.request_json("GET /v1/leader").1["valid"], "no", "{endpoint}");
    assert_eq!(
        world.request_json("GET /v1/leader").1["valid"],
        "no",
        "the next request does not restore the lease"
    );
    world.run_ms(4_500);
    let (_, answer) = world.request_json("GET /v1/leader");
    assert_eq!(answer["valid"], "yes");
    assert!(answer["token"].as_u64() > Some(2), "a new term: {answer}");
}

#[test]
fn client_that_gives_up_frees_its_request_to_the_leader() {
    let mut world = founded(4, 1);
    for _ in 0..midge::limits::OWN_REQUESTS {
        drop(world.ask(&get("/v1/leader?confirm=1")));
        world.settle();
    }
    assert_eq!(world.request_json("GET /v1/leader?confirm=1").1["valid"], "yes");
}

#[test]
fn request_to_the_leader_is_refused_as_busy_if_too_many_are_open() {
    let mut world = founded(4, 1);
    let mut clients: Vec<_> = (0..midge::limits::OWN_REQUESTS + 1)
        .map(|_| {
            let mut client = world.connect();
            client.send(&get("/v1/leader?confirm=1"));
            world.exchange(&mut client);
            client
        })
        .collect();
    let refused = clients.pop().unwrap().take_only_answer();
    assert_eq!((refused.status, &json(&refused)["code"]), (503, &"busy".into()));
    // 40 ms are enough for the request, a round of heartbeats, and the answer.
    world.run_ms(40);
    for mut client in clients {
        world.exchange(&mut client);
        assert_eq!(json(&client.take_only_answer())["valid"], "yes");
    }
    assert_eq!(
        world.request_json("GET /v1/leader?confirm=1").1["valid"],
        "yes",
        "there is space again"
    );
}

#[test]
fn guest_can_ask_a_leader_for_confirmation() {
    let mut world = founded(1, 0);
    let answer = world.guest(HTTP, "GET /v1/leader?confirm=1 HTTP/1.1\r\nHost: 127.0.0.1");
    assert_eq!((answer.status, &json(&answer)["valid"]), (200, &"yes".into()));
}
