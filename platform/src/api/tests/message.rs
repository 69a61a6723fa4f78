//! `/v1/send`, `/v1/broadcast` and `/v1/inbox`.

use midge::council::Now;
use midge::limits::MESSAGE_BYTES;
use midge::message::{Failure, Fault, Kind};

use super::cluster::founded;
use super::*;
use crate::http::tests::harness::Client;
use crate::services::messages::{CALLS, Kinds, Outcome, Progress, ROOM, Reaction};

impl World<Cluster> {
    /// Sends a request, and does not wait for the answer.
    fn put_message(&mut self, request: &str, body: &[u8]) -> Client {
        let mut client = self.connect();
        let bytes = body.len();
        let head = format!("{request} HTTP/1.1\r\nHost: x\r\nContent-Length: {bytes}\r\n\r\n");
        client.send(head.as_bytes());
        client.send(body);
        self.exchange(&mut client);
        client
    }

    /// Sends a request, and returns the answer.
    fn message(&mut self, request: &str, body: &[u8]) -> Answer {
        let mut client = self.put_message(request, body);
        self.answer_within(&mut client, 15_000).expect("an answer")
    }

    /// Lets a program of a node wait for messages.
    fn listen(&mut self, at: usize) {
        let Cluster { nodes, messages, now, .. } = &mut self.app;
        messages[at].start_waiting(&mut nodes[at], &Now { mono: *now, window: None }, Kinds::ALL);
    }

    /// Sends a broadcast from one node to another. The receiver gets it `times` times. Returns the number of the
    /// request.
    fn call(&mut self, from: usize, to: usize, times: usize, text: &[u8]) -> u32 {
        let Cluster { nodes, messages, now, .. } = &mut self.app;
        nodes[from].start_messages(&mut messages[from].core);
        let receivers = &mut core::iter::repeat_n(address(to), times);
        messages[from]
            .call_each(*now, Kind::Broadcast, receivers, text, Duration::from_secs(60))
            .unwrap()
    }

    /// Lets a program react to the next message. The program's answer is `text`, followed by the message. Returns
    /// `false` if there is no message.
    fn react(&mut self, at: usize, reaction: Reaction, text: &[u8]) -> bool {
        let now = Now { mono: self.app.now, window: None };
        let messages = &mut self.app.messages[at];
        // The last argument, `comes_back`, is `false`: this program counts as waiting even while it works on a message.
        let Some(number) = messages.next_request(&self.app.nodes[at], &now, Kinds::ALL, false)
        else {
            return false;
        };
        let answer = [text, messages.received(number).unwrap().body].concat();
        while self.app.messages[at].answer(self.now, number, reaction, &answer).is_err() {
            self.run_ms(20);
        }
        true
    }
}

fn code(answer: &Answer) -> (u16, String) {
    (answer.status, json(answer)["code"].as_str().unwrap().into())
}

#[test]
fn leader_answers_a_message() {
    for leader in [0, 1] {
        let mut world = founded(2, leader);
        world.listen(leader);
        let long: Vec<u8> = (0..MESSAGE_BYTES).map(|at| (at * 7 / 256) as u8).collect();
        for (text, message) in [(&b"got "[..], &b"hi"[..]), (b"", b""), (b"", &long)] {
            let mut client = world.put_message("POST /v1/send", message);
            assert!(client.take().is_none());
            world.run_ms(200);
            assert!(world.react(leader, Reaction::Answered, text));
            let answer = world.answer_within(&mut client, 1_000).unwrap();
            assert_eq!(answer.status, 200, "{}", answer.headers);
            assert_eq!(answer.body, [text, message].concat());
            assert_eq!(answer.header("Content-Type"), Some("application/octet-stream"));
            assert_eq!(answer.header("Midge-From"), Some(&*address(leader).to_string()));
            assert_eq!(answer.header("Midge-Token"), Some("2"));
        }
        assert_eq!(world.app.messages[0].stats.answers, 3);
    }
}

#[test]
fn sender_hears_why_there_is_no_answer() {
    let mut world = founded(2, 1);
    let answer = world.message("POST /v1/send", b"hi");
    assert_eq!(code(&answer), (503, "no_handler".into()));
    assert!(answer.text().contains("start one with midge inbox"), "{}", answer.text());
    world.listen(1);
    let mut client = world.put_message("POST /v1/send", b"hi");
    world.run_ms(200);
    assert!(world.react(1, Reaction::Failed(Fault::Unknown), b""));
    let answer = world.answer_within(&mut client, 1_000).unwrap();
    assert_eq!(code(&answer), (502, "program_failed".into()));
    let answer = world.message("POST /v1/send?timeout=0.5", b"hi");
    assert_eq!(code(&answer), (504, "no_answer".into()));
    let answer = world.message("POST /v1/send?timeout=x", b"hi");
    assert_eq!(code(&answer), (400, "bad_request".into()));
    let too_long = world.message("POST /v1/send", &[0; MESSAGE_BYTES + 1]);
    assert_eq!(code(&too_long), (413, "too_large".into()));
    let answer = Cluster::world(1).message("POST /v1/send", b"hi");
    assert_eq!(code(&answer), (409, "no_leader".into()));
    assert_eq!(world.app.messages[0].stats.failures, 3);
}

#[test]
fn broadcast_returns_a_line_of_json_for_each_member() {
    let mut world = founded(4, 0);
    for at in [0, 2, 3] {
        world.listen(at);
    }
    let long = "\u{1}ü\n".repeat(4_000);
    let mut client = world.put_message("POST /v1/broadcast", long.as_bytes());
    world.run_ms(1_000);
    assert!(world.react(0, Reaction::Answered, b""));
    assert!(world.react(2, Reaction::Answered, b"\xff"));
    assert!(world.react(3, Reaction::Failed(Fault::Unknown), b""));
    let answer = world.answer_within(&mut client, 5_000).unwrap();
    assert_eq!(answer.header("Content-Type"), Some("application/x-ndjson"));
    let mut lines: Vec<Value> =
        answer.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    lines.sort_by_key(|line| line["name"].as_str().unwrap().to_string());
    assert_eq!(lines.len(), 4);
    assert_eq!((&lines[0]["addr"], &lines[0]["answer"]), (&"10.0.0.1:6434".into(), &long.into()));
    assert_eq!(lines[1]["code"], "no_handler");
    // This answer is not UTF-8, so it comes as Base64.
    let base64 = lines[2]["answer_base64"].as_str().unwrap();
    assert!(base64.starts_with("/wHDvAoB") && base64.len() == 16_001_usize.div_ceil(3) * 4);
    assert_eq!(lines[3]["code"], "program_failed");
}

#[test]
fn program_can_look_for_a_message_without_waiting() {
    let mut world = founded(2, 0);
    assert_eq!(world.message("GET /v1/inbox?wait=0", b"").status, 204);
    // For a moment after that request, the node still accepts messages for the program.
    world.call(1, 0, 1, b"hi");
    world.run_ms(200);
    let head = world.put_message("HEAD /v1/inbox?wait=0", b"");
    assert!(head.text().starts_with("HTTP/1.1 405 "), "{}", head.text());
    let post = world.put_message("POST /v1/inbox?wait=0", b"");
    for answer in [&head, &post] {
        assert!(answer.text().contains("\r\nAllow: GET\r\n"), "{}", answer.text());
    }
    assert_eq!(world.message("GET /v1/inbox?wait=0", b"").text(), "hi");
    assert_eq!(world.message("GET /v1/inbox?wait=0", b"").status, 204);
}

/// The agent starts its node again when the machine's address changes. The clients of the API stay connected.
#[test]
fn clients_of_a_node_that_starts_again_hear_that_their_messages_are_lost() {
    let mut world = founded(1, 0);
    world.listen(0);
    let mut client = world.put_message("POST /v1/broadcast", b"hi");
    world.run_ms(200);
    assert!(client.take().is_none());
    let now = world.now;
    world.app.messages[0].lose_calls(now);
    let answer = world.answer_within(&mut client, 1_000).unwrap();
    let line: Value = serde_json::from_str(answer.text()).expect("a single line");
    // A line without an address stands for all missing answers.
    assert_eq!((&line["code"], &line["addr"]), (&"no_answer".into(), &Value::Null));
}

#[test]
fn program_gets_a_message_and_answers_it() {
    let mut world = founded(2, 0);
    let mut program = world.send_request("GET /v1/inbox?kind=broadcast");
    assert!(program.take().is_none());
    let long = "x".repeat(MESSAGE_BYTES);
    for text in ["", "hi", &long] {
        let call = world.call(1, 0, 1, text.as_bytes());
        let message = world.answer_within(&mut program, 1_000).expect("the message");
        assert_eq!((message.status, message.text()), (200, text), "{}", message.headers);
        assert_eq!(message.header("Midge-Kind"), Some("broadcast"));
        assert_eq!(message.header("Midge-From"), Some("10.0.0.2:6434"));
        let id = message.header("Midge-Id").unwrap();
        let path = format!("POST /v1/inbox/{id}");
        assert_eq!(json(&world.message(&path, text.as_bytes()))["result"], "answered");
        assert_eq!(code(&world.message(&path, b"again")), (404, "not_found".into()));
        program = world.send_request("GET /v1/inbox?kind=broadcast");
        world.run_ms(200);
        let Progress::Next(outcome) = world.app.messages[1].progress(call) else {
            panic!("there is an answer");
        };
        assert_eq!(outcome.result.unwrap().0, text.as_bytes());
        let now = world.now;
        world.app.messages[1].end_call(now, call);
    }
}

/// The program takes messages of both kinds: broadcasts, and messages to the leader. While it works on a broadcast, the
/// node still accepts both kinds, because the program will soon ask for its next message.
#[test]
fn program_that_works_on_one_kind_of_message_counts_as_present_for_both() {
    let mut world = founded(2, 0);
    let mut program = world.send_request("GET /v1/inbox");
    world.call(1, 0, 1, b"hi");
    assert_eq!(world.answer_within(&mut program, 1_000).expect("the message").text(), "hi");
    world.run_ms(3_000);
    let answer = world.message("POST /v1/send?timeout=1", b"hi");
    assert_eq!(code(&answer), (504, "no_answer".into()));
}

#[test]
fn server_does_not_count_the_busy_answer_of_another_node() {
    let mut world = founded(2, 1);
    world.listen(1);
    let clients = [(); ROOM].map(|()| world.put_message("POST /v1/send?timeout=30", b"hi"));
    world.run_ms(500);
    let answer = world.message("POST /v1/send?timeout=1", b"hi");
    assert_eq!(code(&answer), (503, "busy".into()));
    assert_eq!(answer.header("Retry-After"), Some("1"));
    assert_eq!((world.server.stats().busy, clients.len()), (0, ROOM));
}

#[test]
fn next_leader_gets_the_messages_that_wait_behind_a_busy_program() {
    let mut world = founded(3, 0);
    let mut program = world.send_request("GET /v1/inbox");
    let mut clients = ["first", "second"].map(|text| {
        let client = world.put_message("POST /v1/send?timeout=30", text.as_bytes());
        world.run_ms(200);
        client
    });
    assert_eq!(world.answer_within(&mut program, 1_000).expect("the message").text(), "first");
    (1..3).for_each(|at| world.listen(at));
    assert_eq!(world.request_json("POST /v1/transfer").0, 202);
    world.run_ms(2_000);
    assert!((1..3).any(|at| world.react(at, Reaction::Answered, b"got ")));
    let answer = world.answer_within(&mut clients[1], 1_000).expect("an answer");
    assert_eq!(answer.text(), "got second");
}

#[test]
fn senders_hear_at_once_that_a_program_has_gone() {
    let mut world = founded(2, 0);
    let failure = |world: &mut World<Cluster>, ms| {
        let call = world.call(1, 0, 1, b"hi");
        world.run_ms(ms);
        let Cluster { messages, now, .. } = &mut world.app;
        let failure = match messages[1].progress(call) {
            Progress::Next(outcome) => outcome.result.err(),
            _ => None,
        };
        messages[1].end_call(*now, call);
        failure
    };
    let program = world.send_request("GET /v1/inbox");
    drop(program);
    world.settle();
    assert_eq!(failure(&mut world, 200), Some(Failure::NoHandler));
    // For a moment after a program's wait has ended, the node still accepts messages for the program.
    let mut program = world.send_request("GET /v1/inbox?wait=0.1");
    assert_eq!(world.answer_within(&mut program, 1_000).unwrap().status, 204);
    assert_eq!(failure(&mut world, 200), None);
    assert_eq!(failure(&mut world, 3_000), Some(Failure::NoHandler));
    // A handler in a Rust program counts as waiting until the program removes the handler.
    world.listen(0);
    assert_eq!(failure(&mut world, 200), None);
    assert!(world.react(0, Reaction::Answered, b""));
    world.app.messages[0].stop_waiting(world.app.now, Kinds::ALL, false);
    assert_eq!(failure(&mut world, 200), Some(Failure::NoHandler));
}

/// The first program sends a request to `/v1/inbox`. A message arrives, but the program disconnects before it gets the
/// message. If `has_waited` is true, the server has read the request before the message arrives.
#[test]
fn message_that_a_program_did_not_get_goes_to_the_next_one() {
    let mut world = founded(2, 0);
    world.listen(0);
    for (received, has_waited) in [(1, true), (2, false)] {
        let mut first = world.connect();
        first.send(b"GET /v1/inbox HTTP/1.1\r\nHost: x\r\n\r\n");
        if has_waited {
            world.settle();
        }
        world.call(1, 0, 1, b"hi");
        world.run_ms(200);
        drop(first);
        world.server.wake();
        world.round_without_events();
        let mut next = world.send_request("GET /v1/inbox");
        let message = world.answer_within(&mut next, 1_000).expect("the message");
        assert_eq!(message.text(), "hi");
        assert_eq!(world.app.messages[0].stats.received, received, "each message counts once");
    }
}

#[test]
fn program_has_the_time_that_the_sender_allows() {
    let mut world = founded(1, 0);
    let mut program = world.send_request("GET /v1/inbox");
    let mut sender = world.put_message("POST /v1/send?timeout=120", b"deploy");
    let message = world.answer_within(&mut program, 1_000).expect("the message");
    let left_ms: u64 = message.header("Midge-Left-Ms").unwrap().parse().unwrap();
    assert!((119_000..=120_000).contains(&left_ms), "{left_ms}");
    world.run_ms(118_000);
    let path = format!("POST /v1/inbox/{}", message.header("Midge-Id").unwrap());
    assert_eq!(world.message(&path, b"done").status, 200);
    assert_eq!(world.answer_within(&mut sender, 1_000).expect("an answer").text(), "done");
}

#[test]
fn message_without_an_answer_is_forgotten_30_s_after_its_sender_has_given_up() {
    let mut world = founded(2, 0);
    let mut program = world.send_request("GET /v1/inbox");
    // The node has no room for so many requests, and refuses some of them. The sender repeats these requests.
    world.call(1, 0, ROOM + 5, b"hi");
    let first = world.answer_within(&mut program, 1_000).expect("the message");
    let id = first.header("Midge-Id").unwrap();
    world.run_ms(89_000);
    assert_eq!(world.app.messages[0].stats.program_failures, 0);
    world.run_ms(4_000);
    assert_eq!(world.app.messages[0].stats.program_failures, 1);
    let (status, _) = code(&world.message(&format!("POST /v1/inbox/{id}"), b"late"));
    assert_eq!(status, 404);
    assert_eq!(world.app.messages[1].stats.failures as usize, ROOM + 5, "each request has failed");
}

#[test]
fn sender_hears_how_the_program_has_failed() {
    let mut world = founded(1, 0);
    for (how, text) in [
        ("status=3", "exit status 3"),
        ("signal=9", "signal 9"),
        ("exceeded=time", "time limit"),
        ("exceeded=output", "too much output"),
    ] {
        let mut program = world.send_request("GET /v1/inbox");
        let mut sender = world.put_message("POST /v1/broadcast", b"hi");
        let message = world.answer_within(&mut program, 1_000).expect("the message");
        let path = format!("POST /v1/inbox/{}", message.header("Midge-Id").unwrap());
        for wrong in [how, "failed=1&status=256", "failed=1&status=1&signal=1"] {
            assert_eq!(world.message(&format!("{path}?{wrong}"), b"").status, 400, "{wrong}");
        }
        assert_eq!(world.message(&format!("{path}?failed=1&{how}"), b"").status, 200);
        let answer = world.answer_within(&mut sender, 1_000).expect("an answer");
        let line: Value = serde_json::from_str(answer.text()).expect("a single line");
        assert_eq!(line["code"], "program_failed");
        assert!(line["error"].as_str().unwrap().contains(text), "{line}");
    }
}

#[test]
fn arguments_choose_the_receivers() {
    let mut world = founded(4, 0);
    for (query, expected) in [
        ("skip_self=1", "123"),
        ("to=node-2", "2"),
        ("to=node-0,10.0.0.4,node-0", "03"),
        ("to=node-0,node-1&skip_self=1", "1"),
        ("tag=port=1,port=5432", "0"),
    ] {
        let answer = world.message(&format!("POST /v1/broadcast?{query}"), b"hi");
        let name = |line| {
            serde_json::from_str::<Value>(line).unwrap()["name"]
                .as_str()
                .unwrap()
                .replace("node-", "")
        };
        let mut names: Vec<_> = answer.text().lines().map(name).collect();
        names.sort();
        assert_eq!(names.concat(), expected, "{query}");
    }
    for (request, status, part) in [
        ("send?to=nobody", 404, "'nobody': there is no such member"),
        ("send?to=10.9.9.9", 404, "no such member"),
        ("broadcast?to=node-1,nobody", 404, "'nobody'"),
        ("broadcast?to=node-1,", 404, "no such member"),
        ("broadcast?to=node-0&skip_self=1", 404, "no member is left"),
        (&format!("broadcast?to={}", ["node-1"; 33].join(",")), 400, "32 members"),
    ] {
        let answer = world.message(&format!("POST /v1/{request}"), b"hi");
        assert!(answer.status == status && answer.text().contains(part), "{}", answer.text());
    }
}

#[test]
fn message_to_a_member_needs_no_leader_and_fails_when_the_member_has_gone() {
    let mut world = Cluster::world(3);
    world.listen(2);
    let mut client = world.put_message("POST /v1/send?to=node-2", b"hi");
    world.run_ms(200);
    assert!(world.react(2, Reaction::Answered, b"got "));
    let answer = world.answer_within(&mut client, 1_000).expect("an answer");
    assert_eq!((answer.text(), answer.header("Midge-Token")), ("got hi", None));
    let now = world.now;
    world.app.nodes[2].leave(now);
    world.run_ms(3_000);
    assert_eq!(code(&world.message("POST /v1/send?to=node-2", b"hi")).1, "unreachable");
}

/// The program needs 5 s for each message. Every 4 s, one of three nodes sends a message, and waits up to 10 s for the
/// answer.
#[test]
fn program_with_too_many_messages_answers_most_of_them_in_time() {
    const TIMEOUT: Duration = Duration::from_secs(10);
    let mut world = Cluster::world(4);
    world.listen(0);
    let (mut calls, mut answered) = (vec![], 0);
    let mut work = None;
    for second in 0..600 {
        let Cluster { nodes, messages, now, .. } = &mut world.app;
        if second % 4 == 0 {
            let from = 1 + second / 4 % 3;
            nodes[from].start_messages(&mut messages[from].core);
            let body = [calls.len() as u8];
            let to = &mut [address(0)].into_iter();
            calls.push((
                from,
                messages[from].call_each(*now, Kind::Broadcast, to, &body, TIMEOUT).unwrap(),
                *now,
            ));
        }
        if let Some((number, begun_at)) = work
            && *now >= begun_at + Duration::from_secs(5)
        {
            messages[0].answer(*now, number, Reaction::Answered, b"").unwrap();
            work = None;
        }
        if work.is_none()
            && let Some(number) = messages[0].next_request(
                &nodes[0],
                &Now { mono: *now, window: None },
                Kinds::ALL,
                false,
            )
        {
            let (_, _, sent_at) = calls[usize::from(messages[0].received(number).unwrap().body[0])];
            assert!(*now < sent_at + TIMEOUT, "nobody waits for the answer");
            work = Some((number, *now));
        }
        world.app.run(Duration::from_secs(1));
        for (from, call, _) in &calls {
            if let Progress::Next(outcome) = world.app.messages[*from].progress(*call) {
                answered += usize::from(outcome.result.is_ok());
                world.app.messages[*from].end_call(world.app.now, *call);
            }
        }
    }
    assert!(answered > calls.len() / 2, "{answered} of {}", calls.len());
}

#[test]
fn only_the_client_with_the_most_unread_answers_loses_some() {
    let mut world = founded(2, 0);
    world.listen(1);
    let (few, many) = (world.call(0, 1, 1, b"hi"), world.call(0, 1, 20, b"hi"));
    for _ in 0..400 {
        world.run_ms(20);
        while world.react(1, Reaction::Answered, b"") {}
    }
    let (messages, now) = (&mut world.app.messages[0], world.app.now);
    assert!(matches!(messages.progress(few), Progress::Next(_)));
    // The first answer is kept, because the client may have a part of it already. The others are dropped.
    assert!(matches!(messages.progress(many), Progress::Next(_)));
    messages.finish_outcome(many);
    assert!(matches!(messages.progress(many), Progress::Cut(_)));
    // Requests that have ended cause no more work.
    for call in [few, many] {
        messages.end_call(now, call);
    }
    messages.run(&world.app.nodes[0], &Now { mono: now, window: None });
    assert!(messages.poll_timeout() > now);
    assert_eq!(world.message("POST /v1/broadcast?tag=port=5432", b"hi").status, 200);
}

/// The clients have as many open requests as the agent allows, and do not read their answers.
#[test]
fn no_answer_is_lost_if_one_request_has_two_answers_and_the_others_have_one() {
    let mut world = founded(3, 0);
    world.listen(1);
    world.listen(2);
    let Cluster { nodes, messages, now, .. } = &mut world.app;
    nodes[0].start_messages(&mut messages[0].core);
    let receivers = &mut [address(1), address(2)].into_iter();
    let first = messages[0]
        .call_each(*now, Kind::Broadcast, receivers, b"hi", Duration::from_secs(60))
        .unwrap();
    let others = [(); CALLS - 1].map(|()| world.call(0, 1, 1, b"hi"));
    for (at, answers) in [(1, CALLS), (2, 1)] {
        let mut answered = 0;
        for _ in 0..200 {
            world.run_ms(20);
            answered += usize::from(world.react(at, Reaction::Answered, b""));
        }
        assert_eq!(answered, answers);
    }
    let messages = &mut world.app.messages[0];
    for call in [&[first, first], &others[..]].concat() {
        let progress = messages.progress(call);
        assert!(matches!(progress, Progress::Next(Outcome { result: Ok(_), .. })), "{progress:?}");
        messages.finish_outcome(call);
    }
}

#[test]
fn clients_over_tcp_neither_send_nor_get_messages() {
    let mut world = founded(1, 0);
    for request in ["POST /v1/send", "POST /v1/broadcast", "GET /v1/inbox", "POST /v1/inbox/1"] {
        let mut client = world.connect_to(HTTP);
        client.send(format!("{request} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes());
        world.exchange(&mut client);
        assert_eq!(client.take_only_answer().status, 403, "{request}");
    }
}
