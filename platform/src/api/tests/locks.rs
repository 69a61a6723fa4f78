//! `/v1/locks/NAME`, and the overview `/v1/locks`.

use super::cluster::{founded, founded_by, id, started};
use super::*;
use crate::http::tests::harness::Client;
use crate::services::locks::LockChange;

impl World<Cluster> {
    /// Sends a request. The answer may come later.
    pub(super) fn send_request(&mut self, request: &str) -> Client {
        let mut client = self.connect();
        client.send(format!("{request} HTTP/1.1\r\nHost: x\r\n\r\n").as_bytes());
        self.exchange(&mut client);
        client
    }

    /// Runs the nodes until the client has an answer, for `ms` milliseconds at most.
    pub(super) fn answer_within(&mut self, client: &mut Client, ms: u64) -> Option<Answer> {
        for _ in 0..=ms / 20 {
            self.server.wake();
            self.exchange(client);
            if let Some(answer) = client.take() {
                return Some(answer);
            }
            self.run_ms(20);
        }
        None
    }

    /// Returns the status and the JSON of the answer.
    pub(super) fn request(&mut self, request: &str) -> (u16, Value) {
        let mut client = self.send_request(request);
        let answer = self.answer_within(&mut client, 5_000).expect("an answer");
        (answer.status, json(&answer))
    }

    /// Takes a lock, and returns its token.
    pub(super) fn take(&mut self, path: &str) -> u64 {
        let (status, answer) = self.request(&format!("PUT /v1/locks/{path}"));
        assert_eq!(status, 200, "{answer}");
        answer["token"].as_u64().unwrap()
    }

    /// The second node asks for a lock, and waits if no slot is free.
    pub(super) fn acquire_on_second_node(&mut self, name: &str, slots: u16) {
        self.app.locks[1].core.acquire(self.now, name, slots).unwrap();
        self.run_ms(100);
    }
}

/// Two clusters. The tests send their requests to node 0, which leads only the first cluster.
pub(super) fn clusters() -> [World<Cluster>; 2] {
    [founded(2, 0), founded(2, 1)]
}

#[test]
fn lock_is_taken_renewed_and_released() {
    for mut world in clusters() {
        let (status, lock) = world.request("PUT /v1/locks/a%20b?ttl=60");
        assert_eq!((status, &lock["name"], &lock["slots"]), (200, &"a b".into(), &1.into()));
        // A lease lasts 5 s. The agent renews it until the client has been silent for its `ttl`.
        assert!((4_900..5_000).contains(&lock["left_ms"].as_u64().unwrap()), "{lock}");
        let token = lock["token"].as_u64().unwrap();
        world.run_ms(20_000);
        for request in ["GET /v1/locks/a%20b", "POST /v1/locks/a%20b/renew"] {
            let (status, held) = world.request(&format!("{request}?token={token}"));
            assert_eq!((status, &held["token"]), (200, &token.into()));
            assert!((3_000..5_000).contains(&held["left_ms"].as_u64().unwrap()), "{held}");
        }
        for released in [true, false] {
            let (status, answer) = world.request(&format!("DELETE /v1/locks/a%20b?token={token}"));
            assert_eq!((status, &answer["released"]), (200, &released.into()));
        }
        let (status, lost) = world.request(&format!("GET /v1/locks/a%20b?token={token}"));
        assert_eq!((status, &lost["code"]), (409, &"lost".into()));
        assert!(world.take("a%20b") > token);
    }
}

/// In a query, a plus stands for a space. In a path, it is a plus.
#[test]
fn name_of_a_lock_may_have_a_plus() {
    let mut world = founded(1, 0);
    let (status, lock) = world.request("PUT /v1/locks/a+b%2Bc");
    assert_eq!((status, &lock["name"]), (200, &"a+b+c".into()));
}

#[test]
fn silent_client_loses_its_lock() {
    let mut world = founded(1, 0);
    let token = world.take("a?ttl=1.5");
    world.run_ms(1_000);
    assert_eq!(world.request(&format!("POST /v1/locks/a/renew?token={token}")).0, 200);
    world.run_ms(1_000);
    let (_, held) = world.request(&format!("GET /v1/locks/a?token={token}"));
    assert!((1..=500).contains(&held["left_ms"].as_u64().unwrap()), "{held}");
    world.run_ms(500);
    assert_eq!(world.request(&format!("POST /v1/locks/a/renew?token={token}")).0, 409);
    world.take("a");
}

/// Some clients release their locks after the node has lost them, but before the agent has told the clients.
#[test]
fn lost_lock_is_reported_even_if_its_client_releases_it() {
    let mut world = founded(1, 0);
    // The most locks that an agent can hold.
    let count = OWN;
    let tokens = Vec::from_iter((0..count).map(|number| world.take(&format!("{number}?ttl=60"))));
    let (now, locks) = (world.now, &mut world.app.locks[0]);
    // The node loses all its locks. The 7 stands for a random number.
    locks.core.handle_disruption(7);
    for (number, token) in tokens.iter().enumerate().skip(count / 4) {
        assert!(!locks.release(now, &number.to_string(), *token, true), "it is lost");
    }
    let mut losses = 0;
    while locks.run(now) {
        while let Some(report) = locks.poll_report() {
            losses += usize::from(report.change == LockChange::Lost);
        }
    }
    assert_eq!(losses, count);
}

#[test]
fn lock_without_a_free_slot_is_refused() {
    for mut world in clusters() {
        world.acquire_on_second_node("a", 2);
        world.take("a?slots=2");
        for wait in ["0", "0.5"] {
            let (status, held) = world.request(&format!("PUT /v1/locks/a?slots=2&wait={wait}"));
            assert_eq!((status, &held["code"]), (409, &"held".into()));
        }
        // A request must give the same number of slots as the present holders.
        let (status, other) = world.request("PUT /v1/locks/a?slots=3&wait=9");
        assert_eq!((status, &other["code"]), (409, &"conflict".into()));
    }
}

#[test]
fn repeated_request_gets_the_same_lock_or_goes_on_waiting() {
    let mut world = founded(2, 1);
    let token = world.take("a?request=mine");
    assert_eq!(world.take("a?request=mine"), token);
    assert_eq!(world.request("PUT /v1/locks/a?request=other").0, 409);
    let mut first = world.send_request("PUT /v1/locks/a?request=other&wait=9");
    let mut again = world.send_request("PUT /v1/locks/a?request=other&wait=9");
    // The second connection waits in place of the first one, which gets an error.
    assert_eq!(world.answer_within(&mut first, 1_000).unwrap().status, 409);
    world.request(&format!("DELETE /v1/locks/a?token={token}"));
    assert_eq!(world.answer_within(&mut again, 1_000).unwrap().status, 200);
}

/// The first answer says how long the client still holds the lock. A repeated request with a shorter `ttl` must not
/// shorten this time.
#[test]
fn repeated_request_does_not_end_the_lock_earlier() {
    for first in ["ttl=10", "hold=1"] {
        let mut world = founded(1, 0);
        let mut client = world.send_request(&format!("PUT /v1/locks/a?request=mine&{first}"));
        world.run_ms(100);
        world.server.wake();
        world.exchange(&mut client);
        // The 49 stands for 4,900 to 4,999 ms.
        assert!(String::from_utf8_lossy(&client.received).contains("\"left_ms\":49"));
        let token = world.take("a?request=mine&ttl=0.1");
        assert_eq!(world.request(&format!("POST /v1/locks/a/renew?token={token}")).0, 200);
        world.run_ms(4_500);
        assert_eq!(world.request(&format!("GET /v1/locks/a?token={token}")).0, 200, "{first}");
        world.run_ms(1_000);
        world.take("a");
    }
}

/// The client gets the error `not_ready`. It does not get `lost`, because it never had the lock.
#[test]
fn request_that_waits_ends_with_503_when_the_agent_leaves() {
    let mut world = founded(2, 1);
    world.acquire_on_second_node("a", 1);
    let mut waiting = world.send_request("PUT /v1/locks/a?wait=60");
    assert_eq!(world.post("/v1/leave").status, 202);
    let answer = world.answer_within(&mut waiting, 1_000).expect("an answer");
    assert_eq!((answer.status, &json(&answer)["code"]), (503, &"not_ready".into()));
}

#[test]
fn each_of_many_waiting_clients_learns_that_the_lock_is_held() {
    let mut world = founded(2, 1);
    world.acquire_on_second_node("a", 1);
    let clients: Vec<_> = (0..20).map(|_| world.send_request("PUT /v1/locks/a?wait=3")).collect();
    for mut client in clients {
        let answer = json(&world.answer_within(&mut client, 4_000).expect("an answer"));
        let error = answer["error"].as_str().unwrap();
        assert!(error.starts_with("the lock is held by ") && answer["code"] == "held", "{answer}");
    }
}

#[test]
fn client_that_disconnects_leaves_the_queue() {
    let mut world = founded(2, 1);
    let token = world.take("a");
    let first = world.send_request("PUT /v1/locks/a?wait=60");
    world.run_ms(100);
    let mut second = world.send_request("PUT /v1/locks/a?wait=60");
    world.run_ms(100);
    drop(first);
    world.settle();
    world.request(&format!("DELETE /v1/locks/a?token={token}"));
    assert_eq!(world.answer_within(&mut second, 100).unwrap().status, 200);
}

#[test]
fn lock_is_held_as_long_as_the_connection_is_open() {
    let mut world = founded(2, 1);
    let mut client = world.send_request("PUT /v1/locks/a?hold=1");
    world.run_ms(100);
    world.server.wake();
    world.exchange(&mut client);
    let text = String::from_utf8(client.received.clone()).unwrap();
    assert!(text.contains("200 OK") && text.contains("\"left_ms\":"), "{text}");
    world.run_ms(20_000);
    assert_eq!(world.request("PUT /v1/locks/a").0, 409);
    drop(client);
    world.settle();
    world.take("a");
    // After a disruption, the client gets the error `lost`. The 7 stands for a random number.
    let mut client = world.send_request("PUT /v1/locks/b?hold=1");
    world.run_ms(100);
    world.server.wake();
    world.exchange(&mut client);
    world.app.locks[0].core.handle_disruption(7);
    let lost = world.answer_within(&mut client, 100).unwrap();
    assert!(
        lost.text().ends_with("{\"error\":\"this node has lost the lock\",\"code\":\"lost\"}\n")
    );
}

#[test]
fn wrong_request_is_refused() {
    let mut world = founded(1, 0);
    let long = "x".repeat(65);
    for request in [
        "PUT /v1/locks/",
        &format!("PUT /v1/locks/{long}"),
        "PUT /v1/locks/a%0a",
        "PUT /v1/locks/%ff",
        "PUT /v1/locks/a?slots=0",
        "PUT /v1/locks/a?slots=1025",
        "PUT /v1/locks/a?slots=x",
        "PUT /v1/locks/a?slots=1&slots=1",
        "PUT /v1/locks/a?wait=-1",
        "PUT /v1/locks/a?wait=99999999",
        "PUT /v1/locks/a?ttl=0",
        "PUT /v1/locks/a?ttl=3601",
        "PUT /v1/locks/a?hold=yes",
        &format!("PUT /v1/locks/a?request={long}"),
        "GET /v1/locks/a",
        "DELETE /v1/locks/a",
        "DELETE /v1/locks/a?token=x",
        "POST /v1/locks/a/renew?token=9007199254740992",
    ] {
        let (status, answer) = world.request(request);
        assert_eq!((status, &answer["code"]), (400, &"bad_request".into()), "{request}: {answer}");
    }
    for (request, status) in [
        ("POST /v1/locks/a", 405),
        ("PUT /v1/locks/a/renew", 405),
        ("PUT /v1/locks/a/b", 404),
        ("GET /v1/locks/a?token=1", 409),
        ("POST /v1/locks/a/renew?token=1", 409),
    ] {
        assert_eq!(world.request(request).0, status, "{request}");
    }
}

#[test]
fn refusal_of_a_lock_says_why_there_is_no_leader() {
    let mut world = Cluster::world(1);
    for wait in ["0", "1"] {
        let (status, answer) = world.request(&format!("PUT /v1/locks/a?wait={wait}"));
        assert_eq!((status, &answer["code"]), (503, &"no_leader".into()));
        assert!(answer["error"].as_str().unwrap().starts_with("no council: "), "{answer}");
    }
}

#[test]
fn lock_above_the_limit_of_an_agent_is_refused() {
    let mut world = founded(1, 0);
    for number in 0..OWN {
        world.take(&number.to_string());
    }
    let (status, answer) = world.request("PUT /v1/locks/one-more");
    assert_eq!((status, &answer["code"]), (503, &"full".into()));
}

#[test]
fn overview_lists_holders_and_waiting_nodes() {
    for (mut world, leader) in clusters().into_iter().zip(["10.0.0.1:6434", "10.0.0.2:6434"]) {
        let none = serde_json::json!({"leader": leader, "locks": [], "complete": true});
        assert_eq!(world.request("GET /v1/locks"), (200, none));
        let token = world.take("a?ttl=60");
        world.acquire_on_second_node("a", 1);
        world.run_ms(1_000);
        let (_, answer) = world.request("GET /v1/locks");
        let lock = &answer["locks"][0];
        assert_eq!((&lock["name"], &lock["slots"]), (&"a".into(), &1.into()));
        assert_eq!((&lock["held"], &lock["queued"]), (&1.into(), &1.into()));
        let (holder, waiting) = (&lock["holders"][0], &lock["waiting"][0]);
        assert_eq!((&holder["name"], &holder["token"]), (&"node-0".into(), &token.into()));
        assert_eq!(
            (&waiting["name"], &waiting["address"]),
            (&"node-1".into(), &"10.0.0.2:6434".into())
        );
        assert!(holder["held_ms"].as_u64() >= waiting["waited_ms"].as_u64(), "{answer}");
        let (status, held) = world.request("PUT /v1/locks/a");
        assert_eq!(
            (status, &held["error"]),
            (409, &"the lock is held by node-0, 10.0.0.1:6434".into())
        );
    }
}

/// The list is too long for one datagram of the leader, and for one page of the HTTP answer.
#[test]
fn long_overview_comes_in_pages() {
    let mut world = founded(2, 1);
    for number in 0..90 {
        let name = format!("{number:02}{}", "\"".repeat(62));
        world.app.locks[1].core.acquire(world.now, &name, 1).unwrap_or_else(|_| panic!("{number}"));
        world.run_ms(20);
    }
    let (status, answer) = world.request("GET /v1/locks");
    let locks = answer["locks"].as_array().unwrap();
    let mut names: Vec<_> = locks.iter().map(|lock| lock["name"].as_str().unwrap()).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(
        (status, locks.len(), names.len(), &answer["complete"]),
        (200, 90, 90, &true.into())
    );
}

/// The names of the lock and of the second node consist of quotes, which take twice the space in JSON.
#[test]
fn lock_that_is_longer_than_a_page_is_listed_whole() {
    let quotes = "\"".repeat(64);
    let mut cluster = started(2);
    let config = Config { id: id(1), epoch: 0, ..Config::new(&quotes[1..], address(1)) };
    cluster.nodes[1].init(&config, [1; 32], 1, START).unwrap();
    cluster.nodes[1].join(START, address(0)).unwrap();
    let mut world = founded_by(cluster, 0);
    for _ in 0..20 {
        world.acquire_on_second_node(&quotes, 10);
    }
    world.take("last");
    let (_, answer) = world.request("GET /v1/locks");
    let lock = &answer["locks"][0];
    assert_eq!((&lock["name"], &lock["held"]), (&quotes.as_str().into(), &10.into()));
    for list in ["holders", "waiting"] {
        let nodes = lock[list].as_array().unwrap();
        assert_eq!(nodes.len(), 10, "{lock}");
        assert!(
            nodes.iter().all(|it| it["address"] == "10.0.0.2:6434" && it["name"] == quotes[1..])
        );
    }
    assert_eq!(answer["locks"][1]["holders"][0]["name"], "node-0");
}

#[test]
fn status_and_stats_count_locks() {
    let mut world = founded(2, 1);
    let token = world.take("a");
    let mut client = world.send_request("PUT /v1/locks/a?wait=9");
    world.run_ms(1_000);
    let (_, status) = world.request("GET /v1/status");
    assert_eq!(status["locks"], serde_json::json!({"held": 1, "waiting": 1}));
    world.request(&format!("DELETE /v1/locks/a?token={token}"));
    assert_eq!(world.answer_within(&mut client, 100).unwrap().status, 200);
    let (_, stats) = world.request("GET /v1/stats");
    let counted =
        ["locks_held", "locks_waiting", "lock_grants", "lock_losses"].map(|name| &stats[name]);
    assert_eq!(counted, [1, 0, 2, 0].map(Value::from).each_ref());
    assert!(stats["lock_wait_us"].as_u64() >= Some(1_000_000), "{stats}");
}
