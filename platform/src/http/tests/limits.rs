//! The limits of the server: how many connections it serves, and how long a request may take.

use super::*;

/// Idle connections that the server can evict, because each has had an answer.
fn idle(world: &mut World, count: usize) -> Vec<Client> {
    (0..count)
        .map(|_| {
            let mut client = world.ask(&get("/hello"));
            client.take_only_answer();
            client
        })
        .collect()
}

/// Connections on which only the first part of a request for `/hello` has arrived.
fn half_sent(world: &mut World, count: usize) -> Vec<Client> {
    (0..count).map(|_| world.ask(b"GET /hel")).collect()
}

#[test]
fn stalled_clients_make_room_for_a_new_one_and_learn_the_limit() {
    let mut world = World::new();
    let mut waiting: Vec<Client> = (0..WAITING).map(|_| world.ask(&get("/wait"))).collect();
    let mut oldest = half_sent(&mut world, 1).remove(0);
    world.advance_clock(Duration::from_millis(1));
    let _stalled = half_sent(&mut world, SERVED - WAITING - 1);
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
    oldest.wait_for_end();
    let answer = oldest.take_only_answer();
    assert_eq!((answer.status, answer.header("Retry-After")), (503, Some("1")));
    assert!(answer.text().contains(&format!("limit of {SERVED} connections")));
    world.app.open = true;
    world.server.wake();
    for client in &mut waiting {
        world.exchange(client);
        assert_eq!(client.take_only_answer().text(), "opened\n");
    }
}

#[test]
fn client_that_keeps_most_bytes_is_closed_if_memory_is_short() {
    let mut world = World::new();
    let mut small = half_sent(&mut world, 1).remove(0);
    let padding = "x".repeat(4_000);
    let head =
        format!("POST /echo HTTP/1.1\r\nHost: x\r\nX: {padding}\r\nContent-Length: 16384\r\n\r\n");
    let request = head + &"x".repeat(BODY_BYTES - 1);
    let mut large: Vec<Client> = (1..SERVED).map(|_| world.ask(request.as_bytes())).collect();
    let mut refused = 0;
    for client in &mut large {
        let _ = client.try_send(b"x");
        world.exchange(client);
        let answer = client.take_only_answer();
        refused += u64::from(answer.status == 503);
        assert!(answer.text().starts_with("16384 xx") || answer.text().contains("limit of 1 MiB"));
    }
    assert!(refused > 0 && refused == world.server.stats().evicted);
    small.send(b"lo HTTP/1.1\r\nHost: x\r\n\r\n");
    world.exchange(&mut small);
    assert_eq!(small.take_only_answer().text(), "hello\n");
}

#[test]
fn only_answers_that_are_concerned_are_woken() {
    let mut world = World::new();
    let mut clients = [(); 2].map(|()| world.ask(&get("/wait")));
    world.app.open = true;
    world.server.wake_topic(Topic::Feed);
    world.server.wake_slot(1);
    clients.iter_mut().for_each(|client| world.exchange(client));
    assert_eq!(clients.each_mut().map(|client| client.take().is_some()), [false, true]);
    world.server.wake_topic(Topic::Changes);
    world.exchange(&mut clients[0]);
    assert_eq!(clients[0].take_only_answer().text(), "opened\n");
}

#[test]
fn new_connection_replaces_the_longest_idle_one() {
    let mut world = World::new();
    let mut old = Vec::new();
    for _ in 0..SERVED {
        old.append(&mut idle(&mut world, 1));
        world.advance_clock(Duration::from_secs(1));
    }
    // The server has not read this request yet, but must not evict its connection.
    old[0].send(&get("/hello"));
    let mut client = world.ask(&get("/hello"));
    assert_eq!(client.take_only_answer().text(), "hello\n");
    world.exchange(&mut old[0]);
    assert_eq!(old[0].take_only_answer().text(), "hello\n");
    assert_eq!(world.server.stats().evicted, 1);
    for (at, client) in old.iter_mut().enumerate() {
        client.read(1);
        assert_eq!(client.ended, at == 1, "connection {at}");
    }
}

/// A pool of connections must not keep `midge lead` from its renewals.
#[test]
fn new_connection_replaces_one_that_has_never_been_used() {
    let mut world = World::new();
    let _pool: Vec<Client> = (0..SERVED).map(|_| world.connect()).collect();
    world.settle();
    world.advance_clock(FIRST_BYTE_TIME);
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
    assert_eq!(world.server.stats().evicted, 1);
}

#[test]
fn new_connection_replaces_the_slowest_one_if_none_is_idle() {
    let mut world = World::new();
    let mut slow = half_sent(&mut world, SERVED);
    for _ in 0..3 {
        for client in &mut slow {
            // Each client completes a request and begins the next one at once, so its connection is never idle.
            client.send(b"lo HTTP/1.1\r\nHost: x\r\n\r\nGET /hel");
            world.exchange(client);
            assert_eq!(client.take_only_answer().text(), "hello\n");
            // One round through all clients takes a little less than `REQUEST_TIME`, so no request times out.
            world.advance_clock(REQUEST_TIME.scale(1, SERVED as u32 + 4));
        }
    }
    // The first two clients complete their requests and begin no others, so their connections become idle.
    for client in &mut slow[..2] {
        client.send(b"lo HTTP/1.1\r\nHost: x\r\n\r\n");
        world.exchange(client);
        assert_eq!(client.take_only_answer().text(), "hello\n");
    }
    assert_eq!(world.server.stats().timeouts, 0);
    // New connections replace the two idle ones, then the one that has been sending its request for the longest time.
    let mut new = Vec::new();
    for (at, client) in slow[..3].iter_mut().enumerate() {
        new.append(&mut half_sent(&mut world, 1));
        assert_eq!(new[at].text(), "", "the new connection is not refused");
        assert_eq!(world.server.stats().evicted, at as u64 + 1);
        client.read(1);
        client.wait_for_end();
    }
    assert_eq!(world.server.stats().busy, 1, "only the third one had sent a request");
    for client in &mut slow[3..] {
        client.read(1);
        assert!(!client.ended);
    }
}

#[test]
fn connection_that_is_idle_after_an_answer_has_no_timeout() {
    let mut world = World::new();
    let mut client = idle(&mut world, 1).remove(0);
    assert_eq!(world.server.poll_timeout(), None);
    world.advance_clock(Duration::from_secs(1_000_000));
    client.send(&get("/hello"));
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n");
}

#[test]
fn connection_that_never_sends_anything_is_closed_after_ten_seconds() {
    let mut world = World::new();
    let mut client = world.connect();
    world.settle();
    assert_eq!(world.server.poll_timeout(), Some(Instant::ZERO + REQUEST_TIME));
    world.advance_clock(Duration::from_millis(9_999));
    client.read(1);
    assert!(!client.ended);
    world.advance_clock(Duration::from_millis(1));
    client.read(1);
    client.wait_for_end();
    assert_eq!(world.server.stats().timeouts, 1);
    assert_eq!(world.server.poll_timeout(), None);
}

#[test]
fn slow_request_gets_a_timeout_after_ten_seconds() {
    for is_second_request in [false, true] {
        let mut world = World::new();
        let mut client = world.connect();
        if is_second_request {
            client.send(&get("/hello"));
            world.exchange(&mut client);
            client.take_only_answer();
            world.advance_clock(Duration::from_secs(100));
        }
        let start = world.now;
        while world.now.since(start) < REQUEST_TIME {
            client.send(b"G");
            world.exchange(&mut client);
            assert_eq!(client.text(), "");
            world.advance_clock(Duration::from_millis(500));
        }
        world.exchange(&mut client);
        let answer = client.take_only_answer();
        assert_eq!(answer.status, 408);
        assert_eq!(
            answer.text(),
            "{\"error\":\"the request took longer than 10 s\",\"code\":\"bad_request\"}\n"
        );
        client.wait_for_end();
        assert_eq!(world.server.stats().timeouts, 1);
    }
}

#[test]
fn request_with_an_incomplete_body_gets_a_timeout() {
    let mut world = World::new();
    let mut client = world.ask(b"POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nabc");
    world.advance_clock(REQUEST_TIME);
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().status, 408);
    assert!(world.app.seen.is_empty());
}

#[test]
fn unread_answer_is_cut_after_ten_seconds() {
    let mut world = World::new();
    let mut client = world.connect();
    client.send(&get("/list"));
    world.settle();
    let mut reader = world.ask(&get("/hello"));
    assert_eq!(reader.take_only_answer().text(), "hello\n", "another client is served");
    world.advance_clock(REQUEST_TIME);
    assert_eq!(world.server.stats().timeouts, 1);
    world.exchange(&mut client);
    client.wait_for_end();
    assert!(client.take().is_none(), "the client sees that the list is cut");
}

#[test]
fn client_that_sent_a_bad_request_is_disconnected_after_two_seconds() {
    let mut world = World::new();
    let mut client = world.ask(b"nonsense\r\n\r\n");
    assert_eq!(client.take_only_answer().status, 400);
    assert!(client.try_send(b"more").is_ok(), "the server discards it");
    world.advance_clock(CLOSING_TIME);
    assert!(client.try_send(b"more").is_err());
    assert_eq!(world.server.poll_timeout(), None);
}

#[test]
fn busy_answer_of_the_application_is_counted() {
    let mut world = World::new();
    assert_eq!(world.ask(&get("/busy")).take_only_answer().status, 503);
    assert_eq!(world.server.stats().busy, 1);
}

#[test]
fn request_gets_the_error_busy_if_too_many_answers_already_wait() {
    let mut world = World::new();
    let mut waiting: Vec<Client> = (0..WAITING).map(|_| world.ask(&get("/wait"))).collect();
    let mut refused = world.ask(&get("/wait"));
    let answer = refused.take_only_answer();
    assert_eq!(answer.status, 503);
    assert!(answer.text().contains("\"code\":\"busy\""));
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n", "others are served");
    assert_eq!((world.server.stats().busy, world.app.abandoned.len()), (1, 1));
    let head = world.ask(b"HEAD /feed HTTP/1.1\r\nHost: x\r\n\r\n");
    assert!(head.text().starts_with("HTTP/1.1 200 OK\r\n"), "a HEAD request does not wait");

    drop(waiting.pop());
    world.settle();
    let next = world.ask(&get("/wait"));
    assert_eq!(next.text(), "", "it waits in the place of the client that went away");
    world.app.open = true;
    world.server.wake();
    for client in &mut waiting {
        world.exchange(client);
        assert_eq!(client.take_only_answer().text(), "opened\n");
    }
}

#[test]
fn flood_of_requests_does_not_delay_another_connection() {
    let mut world = World::new();
    let mut flood = world.connect();
    let mut polite = world.connect();
    world.settle();
    flood.send(&get("/hello").repeat(1_000));
    polite.send(&get("/hello"));
    world.round();
    world.round();
    polite.read(usize::MAX);
    assert_eq!(polite.take_only_answer().text(), "hello\n");
    assert!(world.server.stats().requests < 20, "a round answers only a few requests");
}

#[test]
fn accept_is_repeated_after_a_failure() {
    let mut world = World::new();
    world.offer(Err(Errno::EMFILE));
    let mut client = world.connect();
    client.send(&get("/hello"));
    // No further event reports this connection, so the server has to try again by itself.
    world.settle();
    assert_eq!(world.server.stats().accept_errors, 1);
    let retry = world.server.poll_timeout().expect("a time to try again");
    world.now = retry;
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n");
}

#[test]
fn interrupted_accept_is_not_counted_as_an_error() {
    let mut world = World::new();
    world.offer(Err(Errno::EINTR));
    world.offer(Err(Errno::ECONNABORTED));
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
    assert_eq!(world.server.stats().accept_errors, 0);
}

#[test]
fn client_that_connects_again_at_once_gets_the_same_slot() {
    let mut world = World::new();
    for _ in 0..3 {
        let mut client = world.connect();
        client.send(b"GET /hello HTTP/1.0\r\n\r\n");
        world.settle();
        assert_eq!(world.server.memory.connections.len(), 1);
    }
}

#[test]
fn closed_connection_frees_its_slot() {
    let mut world = World::new();
    for request in [&get("/list")[..], b"GET /hel", b"", &get("/wait"), &get("/feed")] {
        for _ in 0..3 * SERVED {
            let mut client = world.connect();
            client.send(request);
            world.settle();
            drop(client);
            world.settle();
        }
    }
    assert_eq!(world.server.poll_timeout(), None);
    assert_eq!(world.server.stats().busy, 0);
}

#[test]
fn client_that_has_gone_makes_room_for_one_that_comes_in_the_same_round() {
    let mut world = World::new();
    let mut clients: Vec<Client> = (0..SERVED).map(|_| world.connect()).collect();
    for (at, client) in clients.iter_mut().enumerate() {
        client.send(if at < WAITING { b"GET /wait HTTP/1.1\r\nHost: x\r\n\r\n" } else { b"GET /" });
    }
    world.settle();
    clients.remove(0);
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
}

/// A client may leave before it gets an answer that grants it a lock. The application then has to release the lock.
#[test]
fn application_hears_of_a_client_that_leaves_before_its_last_page_is_sent() {
    let mut world = World::new();
    let mut client = world.connect();
    client.send(&get("/wait"));
    world.settle();
    world.app.open = true;
    drop(client);
    // The answer is ready before the server hears that the client has gone.
    world.server.wake();
    world.round_without_events();
    assert_eq!(world.app.abandoned, [cursor(WAIT, 0)]);
    world.settle();
    assert_eq!(world.app.abandoned.len(), 1);
}

/// If an answer has granted a lock to a client, the client must not lose the lock because of a later bad request.
#[test]
fn application_is_not_told_to_abandon_a_sent_answer_after_a_bad_request() {
    let mut world = World::new();
    let mut client = world.connect();
    client.send(&get("/wait"));
    world.settle();
    world.app.open = true;
    world.server.wake();
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "opened\n");
    client.send(b"this is no request\r\n\r\n");
    drop(client);
    world.settle();
    assert!(world.app.abandoned.is_empty());
}

#[test]
fn answered_client_that_closed_its_side_holds_no_slot() {
    let mut world = World::new();
    let mut clients: Vec<Client> = (0..SERVED).map(|_| world.connect()).collect();
    world.settle();
    for client in &mut clients {
        client.send(&get("/hello"));
        client.half_close();
    }
    world.settle();
    assert_eq!(world.server.poll_timeout(), None);
    assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
    assert_eq!(world.server.stats().evicted, 0, "there was a free slot");
    for client in &mut clients {
        client.read(usize::MAX);
        assert_eq!(
            client.take_only_answer().text(),
            "hello\n",
            "the answer arrives although the slot is free"
        );
    }
}
