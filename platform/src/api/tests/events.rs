//! `GET /v1/events` and `GET /readyz`.

use midge::Event;

use super::cluster::founded;
use super::*;
use crate::http::WAITING;
use crate::http::tests::harness::Client;
use crate::services::events::KEPT;

impl World<Cluster> {
    fn add(&mut self, count: u64) {
        for _ in 0..count {
            self.app.events.add(&*self.app.nodes[0], &Event::Isolated, 1_800_000_000_000);
        }
        self.server.wake();
    }

    fn follow(&mut self, path: &str, headers: &str) -> Client {
        self.ask(format!("GET {path} HTTP/1.1\r\nHost: x\r\n{headers}\r\n").as_bytes())
    }
}

/// The body that has arrived so far. It must end with a complete chunk.
fn body_so_far(client: &Client) -> String {
    let (head, mut rest) = client.text().split_once("\r\n\r\n").unwrap();
    assert!(head.contains("Transfer-Encoding: chunked"), "{head}");
    let mut body = String::new();
    while let Some((digits, after)) = rest.split_once("\r\n") {
        let length = usize::from_str_radix(digits, 16).unwrap();
        body.push_str(&after[..length]);
        rest = &after[length + 2..];
    }
    body
}

/// The ids and the data of all server-sent events that have arrived. Empty messages, which are `:`, are left out.
fn received_events(client: &Client) -> Vec<(String, Value)> {
    let body = body_so_far(client);
    let blocks = body.split("\n\n").filter(|block| !block.is_empty() && *block != ":");
    let parse = |block: &str| {
        let (id, data) = block.split_once('\n').unwrap();
        let data = serde_json::from_str(data.strip_prefix("data: ").unwrap()).unwrap();
        (id.strip_prefix("id: ").unwrap().to_string(), data)
    };
    let events: Vec<(String, Value)> = blocks.map(parse).collect();
    assert!(events.iter().all(|(id, data)| data["id"] == *id));
    events
}

#[test]
fn stream_sends_each_event_at_once() {
    let mut world = Cluster::world(1);
    world.add(3);
    let mut client = world.follow("/v1/events", "Accept: text/event-stream\r\n");
    assert!(client.text().contains("\r\nContent-Type: text/event-stream\r\n"));
    assert_eq!(body_so_far(&client), "", "events from before the request are not sent");
    for count in 1..=3 {
        world.add(1);
        world.exchange(&mut client);
        let events = received_events(&client);
        assert_eq!(events.len(), count);
        assert_eq!(events[count - 1].0, format!("1234abcd-{}", count + 3));
        assert_eq!(events[count - 1].1["event"], "isolated");
    }
}

#[test]
fn events_have_three_forms() {
    let mut world = Cluster::world(2);
    world.app.record_events();
    world.server.wake();
    let since = "/v1/events?since=0";
    let events = received_events(&world.follow(since, ""));
    let names: Vec<&str> = events.iter().filter_map(|(_, data)| data["event"].as_str()).collect();
    assert_eq!(names, ["member_joined", "joined"]);
    assert_eq!(events[0].1["member"]["name"], "node-1");
    assert_eq!(events[0].1["member"]["tags"]["zone"], "a");
    let both = "Accept: text/event-stream, application/json;q=0.1\r\n";
    assert_eq!(received_events(&world.follow(since, both)).len(), 2);
    for accepted in ["application/x-ndjson, text/plain", "application/json"] {
        let client = world.follow(since, &format!("Accept: {accepted}\r\n"));
        assert!(client.text().contains("\r\nContent-Type: application/x-ndjson\r\n"));
    }
    let client = world.follow(since, "Accept: application/json\r\n");
    let lines: Vec<Value> =
        body_so_far(&client).lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert!(lines.iter().eq(events.iter().map(|(_, data)| data)));
    let client = world.follow(since, "Accept: text/plain\r\n");
    let text = body_so_far(&client);
    assert!(
        text.starts_with(
            "2027-01-15T08:00:05Z event=member_joined addr=10.0.0.2:6434 \
             incarnation=1700000000000.0 name=node-1 id=1234abcd-1\n"
        ),
        "{text}"
    );
}

/// `token` belongs to the leadership that has ended, and `self` tells whether this node was the leader.
#[test]
fn lost_leader_event_names_the_token_that_has_ended_and_whether_this_node_led() {
    for (leader, is_own) in [(0, true), (1, false)] {
        let mut world = founded(3, leader);
        let token = world.request_json("GET /v1/leader").1["token"].clone();
        assert!(token.is_u64(), "{token}");
        world.app.record_events();
        world.keep_first(1);
        world.run_ms(30_000);
        world.app.record_events();
        world.server.wake();
        let events = received_events(&world.follow("/v1/events?since=0", ""));
        let (_, lost) = events.iter().find(|(_, data)| data["event"] == "lost_leader").unwrap();
        assert_eq!(lost["detail"], serde_json::json!({"token": token, "self": is_own}));
    }
}

#[test]
fn client_that_names_its_last_event_gets_only_later_ones() {
    let mut world = Cluster::world(1);
    world.add(5);
    let ids =
        |client: &Client| received_events(client).into_iter().map(|(id, _)| id).collect::<Vec<_>>();
    let rest = ["1234abcd-4", "1234abcd-5"];
    assert_eq!(ids(&world.follow("/v1/events?since=1234abcd-3", "")), rest);
    assert_eq!(ids(&world.follow("/v1/events", "last-event-id: 1234abcd-3\r\n")), rest);
    let both = world.follow("/v1/events?since=1234abcd-1", "Last-Event-ID: 1234abcd-3\r\n");
    assert_eq!(ids(&both), rest, "the header wins: a reconnecting client repeats its old `since`");
    assert!(ids(&world.follow("/v1/events?since=1234abcd-5", "")).is_empty());
    let mut late = world.follow("/v1/events?since=1234abcd-5", "");
    world.add(1);
    world.exchange(&mut late);
    assert_eq!(ids(&late), ["1234abcd-6"]);
}

#[test]
fn client_learns_how_many_events_it_missed() {
    let mut world = Cluster::world(1);
    let kept = KEPT as u64;
    world.add(kept + 10);
    for (since, count) in [
        ("1234abcd-3", Value::from(7)),
        ("1234abcd-0", Value::from(10)),
        // This id is from before a restart, so the count is unknown.
        ("99999999-3", Value::Null),
        // No event has had this id yet, so the count is unknown.
        ("1234abcd-99999", Value::Null),
    ] {
        let events = received_events(&world.follow(&format!("/v1/events?since={since}"), ""));
        assert_eq!(events.len(), 1 + KEPT, "{since}");
        assert_eq!((events[0].0.as_str(), &events[0].1["event"]), ("1234abcd-10", &"lost".into()));
        assert_eq!(events[0].1["detail"]["count"], count, "{since}");
        assert_eq!(events[1].0, "1234abcd-11");
        assert_eq!(events[KEPT].0, format!("1234abcd-{}", kept + 10));
    }
    for since in ["1234abcd-10", "0"] {
        let events = received_events(&world.follow(&format!("/v1/events?since={since}"), ""));
        assert_eq!(events.len(), KEPT);
    }
}

#[test]
fn client_can_continue_while_a_restarted_agent_has_no_events() {
    let mut world = Cluster::world(1);
    let mut client = world.follow("/v1/events?since=99999999-3", "");
    let lost = &received_events(&client)[0];
    assert_eq!(lost.0, "1234abcd-0");
    assert!(
        lost.1["time_ms"].as_u64() > Some(1_700_000_000_000),
        "`lost` has the present time: {lost:?}"
    );
    world.add(1);
    world.exchange(&mut client);
    assert_eq!(received_events(&client)[1].0, "1234abcd-1");
}

#[test]
fn invalid_event_id_is_refused() {
    let mut world = Cluster::world(1);
    for since in ["", "5", "x-1", "1234abcd-", "1234abcd-1&since=0", "%zz", &"1".repeat(99)] {
        let answer = world.ask(&get(&format!("/v1/events?since={since}"))).take_only_answer();
        assert_eq!(
            (answer.status, &json(&answer)["code"]),
            (400, &"bad_request".into()),
            "{since}"
        );
    }
    let mut refused = world.follow("/v1/events", "Last-Event-ID: nonsense\r\n");
    assert_eq!(refused.take_only_answer().status, 400);
    let client = world.follow("/v1/events", "Last-Event-ID:\r\n");
    assert_eq!(body_so_far(&client), "", "an empty header counts as none");
}

#[test]
fn stream_without_events_sends_empty_messages() {
    let mut world = Cluster::world(1);
    for (accept, empty) in
        [("text/event-stream", ":\n\n"), ("application/json", "\n"), ("text/plain", "\n")]
    {
        let mut client = world.follow("/v1/events", &format!("Accept: {accept}\r\n"));
        for count in 0..5 {
            world.exchange(&mut client);
            assert_eq!(body_so_far(&client), empty.repeat(count), "{accept}");
            world.advance_clock(Duration::from_secs(5));
        }
    }
    assert_eq!(world.server.stats().timeouts, 0);
}

#[test]
fn slow_client_loses_events_and_does_not_delay_others() {
    let mut world = Cluster::world(1);
    let mut slow = world.follow("/v1/events", "");
    let mut quick = world.follow("/v1/events", "");
    let mut total = 0;
    for _ in 0..200 {
        world.add(KEPT as u64);
        total += KEPT;
        world.exchange(&mut quick);
    }
    assert_eq!(received_events(&quick).len(), total);
    world.exchange(&mut slow);
    let events = received_events(&slow);
    assert!(events.len() < total, "the socket has no room for all events");
    let lost: u64 = events.iter().filter_map(|(_, data)| data["detail"]["count"].as_u64()).sum();
    let received = events.iter().filter(|(_, data)| data["event"] != "lost").count() as u64;
    assert_eq!(received + lost, total as u64, "each event is sent, or counted as lost");
    let last = format!("1234abcd-{total}");
    assert_eq!(events.last().unwrap().0, last);

    drop(slow);
    // A client that stops reading is disconnected.
    let mut stuck = world.follow("/v1/events", "");
    for _ in 0..200 {
        world.add(KEPT as u64);
        world.exchange(&mut quick);
    }
    world.advance_clock(Duration::from_secs(11));
    assert_eq!(world.server.stats().timeouts, 1);
    stuck.read(usize::MAX);
    stuck.wait_for_end();
}

#[test]
fn stream_is_refused_as_busy_if_all_places_are_taken() {
    let mut world = Cluster::world(1);
    let follow = |_| world.follow("/v1/events", "");
    let mut followers: Vec<Client> = (0..WAITING).map(follow).collect();
    for path in ["/v1/events", "/v1/events?since=0", "/v1/events?since=1-1"] {
        let answer = world.follow(path, "").take_only_answer();
        assert_eq!((answer.status, &json(&answer)["code"]), (503, &"busy".into()));
    }
    assert_eq!(world.ask(&get("/healthz")).take_only_answer().status, 200);
    // A closed stream frees its place at once.
    drop(followers.pop());
    world.settle();
    world.add(2 * KEPT as u64);
    for client in &mut followers {
        world.exchange(client);
        assert_eq!(received_events(client).len(), 1 + KEPT);
    }
    followers.push(world.follow("/v1/events?since=0", ""));
    assert_eq!(received_events(&followers[WAITING - 1]).len(), KEPT);
}

#[test]
fn stream_ends_after_the_node_has_left() {
    let mut world = Cluster::world(1);
    let mut client = world.follow("/v1/events", "");
    world.app.nodes[0].leave(world.now);
    world.app.record_events();
    world.server.wake();
    world.exchange(&mut client);
    let answer = client.take_only_answer();
    assert!(answer.text().contains("\"event\":\"left\""), "{}", answer.text());
}

#[test]
fn head_request_for_events_gets_only_the_head() {
    let mut world = Cluster::world(1);
    let client = world.ask(b"HEAD /v1/events HTTP/1.1\r\nHost: x\r\n\r\n");
    assert!(client.text().starts_with("HTTP/1.1 200 OK\r\n"));
    assert!(client.text().ends_with("\r\n\r\n"));
}

#[test]
fn node_is_ready_from_joining_until_leaving() {
    let mut world = Cluster::world(1);
    let answer = world.ask(&get("/readyz")).take_only_answer();
    assert_eq!((answer.status, &json(&answer)["code"]), (503, &"not_ready".into()));
    assert_eq!(
        world.text_with_status("/readyz", 503),
        "not joined yet: no seed has accepted this node; see the log\n"
    );
    world.app.ready = true;
    assert_eq!(world.text_with_status("/readyz", 200), "ok\n");
    world.app.nodes[0].leave(world.now);
    assert_eq!(world.text_with_status("/readyz", 503), "leaving\n");
    assert_eq!(world.text_with_status("/healthz", 200), "ok\n");
}
