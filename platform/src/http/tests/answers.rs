//! Tests of answers: their format, their order, and whether the connection stays open after them.

use super::*;

#[test]
fn connection_stays_open_after_an_answer() {
    let mut world = World::new();
    let mut client = world.ask(&get("/hello"));
    let answer = client.take_only_answer();
    assert_eq!(
        answer.headers,
        "HTTP/1.1 200 OK\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: 6\r\n\
         Cache-Control: no-store\r\nX-Content-Type-Options: nosniff\r\n\r\n"
    );
    assert_eq!(answer.text(), "hello\n");
    assert!(!client.ended);
}

#[test]
fn one_connection_serves_a_thousand_requests() {
    let mut world = World::new();
    let mut client = world.connect();
    for _ in 0..1000 {
        client.send(&get("/hello"));
        world.exchange(&mut client);
        assert_eq!(client.take_only_answer().text(), "hello\n");
    }
    assert_eq!(world.server.stats().connections, 1);
    assert_eq!(world.server.stats().requests, 1000);
}

#[test]
fn pipelined_requests_are_answered_in_order_however_they_arrive() {
    let post = b"POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 5\r\n\r\nabcde";
    let mut bytes = get("/hello");
    bytes.extend_from_slice(post);
    bytes.extend_from_slice(b"\r\n");
    bytes.extend_from_slice(&get("/nowhere"));
    bytes.extend_from_slice(&get("/list"));
    bytes.extend_from_slice(&get("/hello"));
    for split in 0..=bytes.len() {
        let mut world = World::new();
        let mut client = world.connect();
        client.send(&bytes[..split]);
        world.exchange(&mut client);
        client.send(&bytes[split..]);
        world.exchange(&mut client);
        assert_eq!(client.take().unwrap().text(), "hello\n", "split at {split}");
        assert_eq!(client.take().unwrap().text(), "5 abcde");
        assert_eq!(client.take().unwrap().status, 404);
        assert_eq!(client.take().unwrap().text().lines().count(), ROWS as usize);
        assert_eq!(client.take_only_answer().text(), "hello\n");
    }
}

#[test]
fn pipelined_requests_may_exceed_all_buffers() {
    let mut world = World::new();
    let mut client = world.connect();
    let one = get("/hello");
    let (mut sent, mut answered) = (0, 0);
    let requests = 5_000;
    let all = one.repeat(requests);
    while answered < requests {
        match client.try_send(&all[sent..]) {
            Ok(bytes) => sent += bytes,
            Err(error) => assert_eq!(error.kind(), ErrorKind::WouldBlock),
        }
        world.settle();
        client.read(usize::MAX);
        while let Some(answer) = client.take() {
            assert_eq!(answer.text(), "hello\n");
            answered += 1;
        }
    }
    assert_eq!(sent, all.len());
    assert_eq!(client.text(), "");
}

#[test]
fn request_may_arrive_byte_by_byte() {
    let mut world = World::new();
    let mut client = world.connect();
    for byte in get("/hello") {
        assert!(client.received.is_empty());
        client.send(&[byte]);
        world.exchange(&mut client);
    }
    assert_eq!(client.take_only_answer().text(), "hello\n");
}

#[test]
fn head_request_gets_only_the_head() {
    let mut world = World::new();
    let mut client = world.ask(b"HEAD /hello HTTP/1.1\r\nHost: x\r\n\r\n");
    assert!(client.text().starts_with("HTTP/1.1 200 OK\r\n"));
    assert!(client.text().contains("\r\nContent-Length: 6\r\n"));
    assert!(client.text().ends_with("\r\n\r\n"));

    client.received.clear();
    client.send(b"HEAD /list HTTP/1.1\r\nHost: x\r\n\r\n");
    world.exchange(&mut client);
    assert!(client.text().contains("\r\nTransfer-Encoding: chunked\r\n"));
    assert!(client.text().ends_with("\r\n\r\n"));

    client.received.clear();
    client.send(&get("/hello"));
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n", "the next answer is complete");
}

/// RFC 9110 section 9.3.2 allows no body after `HEAD`.
#[test]
fn error_after_a_head_request_has_no_body() {
    let mut world = World::new();
    let _waiting: Vec<Client> = (0..WAITING).map(|_| world.ask(&get("/wait"))).collect();
    for (request, status) in [
        ("HEAD /wait HTTP/1.1\r\nHost: x\r\n\r\n", "503"),
        ("HEAD /hello HTTP/1.1\r\nHost: x\r\nContent-Length: 1\r\n\r\n", "413"),
        ("\r\nHEAD /hello HTTP/1.1\r\n\r\n", "400"),
        ("HEAD /hello HTTP/1.1\r\n", "408"),
    ] {
        let mut client = world.ask(request.as_bytes());
        if status == "408" {
            world.advance_clock(REQUEST_TIME);
            world.exchange(&mut client);
        }
        assert_eq!(client.text().get(9..12), Some(status));
        assert!(client.text().contains("\r\nContent-Length: "), "{}", client.text());
        assert!(client.text().ends_with("\r\n\r\n"), "{}", client.text());
    }
}

#[test]
fn http_1_0_connection_closes_without_keep_alive_or_after_a_list() {
    let mut world = World::new();
    let mut client = world.ask(b"GET /hello HTTP/1.0\r\n\r\n");
    let answer = client.take_only_answer();
    assert_eq!(answer.text(), "hello\n");
    assert_eq!(answer.header("Connection"), Some("close"));
    client.wait_for_end();

    let mut client = world.ask(b"GET /list HTTP/1.0\r\nConnection: keep-alive\r\n\r\n");
    // HTTP/1.0 has no chunks, so the connection ends after the list.
    client.wait_for_end();
    let answer = client.take_only_answer();
    assert_eq!(answer.header("Transfer-Encoding"), None);
    assert_eq!(answer.header("Connection"), Some("close"));
    assert_eq!(answer.text().lines().count(), ROWS as usize);
}

#[test]
fn http_1_0_connection_stays_open_with_keep_alive() {
    let mut world = World::new();
    let request = b"GET /hello HTTP/1.0\r\nConnection: Keep-Alive\r\n\r\n";
    let mut client = world.ask(request);
    assert_eq!(client.take_only_answer().header("Connection"), Some("keep-alive"));
    client.send(request);
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n");
    assert!(!client.ended);
}

#[test]
fn connection_closes_if_the_request_says_close() {
    let mut world = World::new();
    let mut client = world.ask(
        b"GET /hello HTTP/1.1\r\nHost: x\r\nConnection: foo, Close\r\n\r\nGET /hello HTTP/1.1",
    );
    assert_eq!(client.take_only_answer().header("Connection"), Some("close"));
    client.wait_for_end();
}

#[test]
fn client_that_closed_its_side_still_gets_answers() {
    // The server may accept the connection before the client sends, and read the requests before the client closes its
    // side.
    for (accepts_first, reads_first) in [(false, false), (true, false), (true, true)] {
        let mut world = World::new();
        let mut client = world.connect();
        if accepts_first {
            world.settle();
        }
        client.send(&get("/hello"));
        client.send(&get("/list"));
        if reads_first {
            world.settle();
        }
        client.half_close();
        world.exchange(&mut client);
        assert_eq!(client.take().unwrap().text(), "hello\n");
        assert_eq!(client.take_only_answer().text().lines().count(), ROWS as usize);
        client.wait_for_end();
    }
}

#[test]
fn client_that_expects_100_continue_gets_it_once() {
    let mut world = World::new();
    let mut client = world.ask(
        b"POST /echo HTTP/1.1\r\nHost: x\r\nExpect: 100-Continue\r\nContent-Length: 4\r\n\r\n",
    );
    assert_eq!(client.take_only_answer().status, 100);
    client.send(b"ab");
    world.exchange(&mut client);
    assert_eq!(client.text(), "");
    client.send(b"cd");
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "4 abcd");
    assert_eq!(world.app.seen, ["/echo"]);
}

#[test]
fn client_gets_no_100_continue_over_http_1_0_or_after_sending_the_body() {
    let mut world = World::new();
    let mut client = world.ask(
        b"POST /echo HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\nab",
    );
    assert_eq!(client.take_only_answer().text(), "2 ab");
    let mut client =
        world.ask(b"POST /echo HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    assert_eq!(client.text(), "");
    client.send(b"ab");
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "2 ab");
}

#[test]
fn largest_body_may_arrive_in_pieces() {
    let mut world = World::new();
    let mut client = world.connect();
    let padding = "p".repeat(3_900);
    let head = format!(
        "POST /echo HTTP/1.1\r\nHost: x\r\nPadding: {padding}\r\nContent-Length: {BODY_BYTES}\r\n\r\n"
    );
    for round in 0..3 {
        // These requests fill the beginning of the input buffer, so the large request does not fit behind them.
        client.send(&get("/hello").repeat(10));
        client.send(head.as_bytes());
        for piece in 0..BODY_BYTES / 512 {
            client.send(&[b'a' + piece as u8; 512]);
            world.exchange(&mut client);
        }
        for _ in 0..10 {
            assert_eq!(client.take().unwrap().text(), "hello\n");
        }
        let answer = client.take_only_answer();
        assert!(answer.text().starts_with("16384 aaaa"), "round {round}: {}", answer.text());
    }
}

#[test]
fn target_may_be_a_complete_url() {
    let mut world = World::new();
    for target in ["http://midge/hello", "http://midge/hello?x=1", "/hello?a=/b"] {
        assert_eq!(world.ask(&get(target)).take_only_answer().text(), "hello\n", "{target}");
    }
    assert_eq!(world.ask(&get("http://midge")).take_only_answer().status, 404);
    assert_eq!(world.ask(&get("http://midge?/hello")).take_only_answer().status, 400);
}

#[test]
fn body_of_an_answer_may_fill_a_whole_page() {
    let mut world = World::new();
    let answer = world.ask(&get("/full")).take_only_answer();
    assert_eq!(answer.body, [b'x'; reply::BODY_ROOM]);
}

#[test]
fn slow_reader_gets_each_row_of_a_long_list_once() {
    for bytes_per_read in [1_000, 4_096, 100_000] {
        let mut world = World::new();
        let mut client = world.connect();
        client.send(&get("/list"));
        let mut idle_rounds = 0;
        while idle_rounds < 2 {
            world.settle();
            idle_rounds = if client.read(bytes_per_read) == 0 { idle_rounds + 1 } else { 0 };
        }
        let answer = client.take_only_answer();
        assert!(answer.chunks > 100, "{} pages", answer.chunks);
        let rows =
            answer.text().lines().map(|row| row.split(' ').next().unwrap().parse::<u64>().unwrap());
        assert!(rows.eq(0..ROWS), "every row once, in order");
        assert!(!client.ended);
    }
}

#[test]
fn waiting_answer_goes_on_after_wake() {
    let mut world = World::new();
    let mut client = world.ask(&get("/wait"));
    world.advance_clock(Duration::from_secs(20));
    assert_eq!(client.text(), "", "a request does not time out while its answer waits");
    world.server.wake();
    world.exchange(&mut client);
    assert_eq!(client.text(), "", "the application has no answer yet");
    world.app.open = true;
    world.server.wake();
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "opened\n");
    client.send(&get("/hello"));
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n", "the connection stays open");
}

#[test]
fn waiting_answer_goes_on_at_its_deadline() {
    let mut world = World::new();
    let mut client = world.ask(&get("/wait"));
    assert_eq!(world.server.poll_timeout(), Some(Instant::ZERO + TIMEOUT));
    world.advance_clock(TIMEOUT);
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "still shut\n");
    assert_eq!(world.server.stats().timeouts, 0);
}

#[test]
fn stream_goes_on_after_each_wake() {
    let mut world = World::new();
    let mut client = world.ask(&get("/feed"));
    assert!(client.text().ends_with("\r\n\r\n6\r\nbegin\n\r\n"), "sent at once");
    world.server.wake();
    world.advance_clock(Duration::from_secs(3600));
    world.app.open = true;
    world.server.wake();
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "begin\nmore\nmore\n");
}

#[test]
fn error_as_text_has_only_printable_characters() {
    let mut world = World::new();
    assert_eq!(world.ask(&get("/escape")).take_only_answer().text(), "no `?[2J??ü?`\n");
}
