//! Tests of guests: clients that connect to any listener except the first one. Clients of the first one are local.

use super::*;

/// Connects this many guests. Each of them sends the request.
fn guests(world: &mut World, count: usize, request: &[u8]) -> Vec<Client> {
    let one = |world: &mut World| {
        let mut client = world.connect_to(1);
        client.send(request);
        world.exchange(&mut client);
        client
    };
    (0..count).map(|_| one(world)).collect()
}

#[test]
fn guests_get_the_same_answers_as_local_clients() {
    let mut world = World::new();
    for mut client in guests(&mut world, 3, &get("/list")) {
        assert_eq!(client.take_only_answer().text().lines().count(), ROWS as usize);
    }
}

#[test]
fn guests_leave_places_for_local_clients() {
    let mut world = World::new();
    let mut local: Vec<Client> = (0..SERVED).map(|_| world.ask(b"GET /hel")).collect();
    let _crowd = guests(&mut world, 3 * GUESTS, b"GET /hel");
    assert_eq!(world.server.stats().evicted, 2 * GUESTS as u64);
    for client in &mut local {
        client.send(b"lo HTTP/1.1\r\nHost: x\r\n\r\n");
        world.exchange(client);
        assert_eq!(client.take_only_answer().text(), "hello\n");
    }
}

#[test]
fn waiting_answers_and_guests_leave_a_place_for_local_clients() {
    let mut world = World::new();
    let _waiting: Vec<Client> = (0..WAITING).map(|_| world.ask(&get("/wait"))).collect();
    let _crowd = guests(&mut world, SERVED, b"");
    for _ in 0..3 {
        assert_eq!(world.ask(&get("/hello")).take_only_answer().text(), "hello\n");
    }
}

#[test]
fn guest_beyond_the_limit_replaces_an_idle_guest() {
    let mut world = World::new();
    let mut local = world.ask(&get("/hello"));
    world.advance_clock(Duration::from_secs(1));
    let mut idle = guests(&mut world, GUESTS, &get("/hello"));
    let mut late = guests(&mut world, 1, &get("/hello"));
    assert_eq!(late[0].take_only_answer().text(), "hello\n");
    assert_eq!(world.server.stats().evicted, 1);
    local.read(usize::MAX);
    assert!(!local.ended, "the local client has been idle for longest, but is no guest");
    idle[0].read(usize::MAX);
    idle[0].wait_for_end();
}

#[test]
fn waiting_guests_leave_places_for_waiting_local_clients() {
    let mut world = World::new();
    let mut waiting = guests(&mut world, GUESTS_WAITING, &get("/wait"));
    let mut refused = guests(&mut world, 1, &get("/wait"));
    assert_eq!(refused[0].take_only_answer().status, 503);
    waiting.extend((0..WAITING).map(|_| world.ask(&get("/wait"))));
    assert_eq!(world.ask(&get("/wait")).take_only_answer().status, 503);
    world.app.open = true;
    world.server.wake();
    for client in &mut waiting {
        world.exchange(client);
        assert_eq!(client.take_only_answer().text(), "opened\n");
    }
}
