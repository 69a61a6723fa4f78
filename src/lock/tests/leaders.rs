//! The leader changes. Node 0 leads first, in term 7. `elect(2, 8, address(0))` begins term 8, in which node 2 leads.
//! Node 2 then asks node 0 for its table of locks.
//!
//! The new leader inherits no table if `disconnected` contains the previous leader, or if the last argument of
//! `elect` is `Address::NONE`.

use super::*;

#[test]
fn new_leader_accepts_leases_and_waits_before_it_grants() {
    let mut cluster = Cluster::led(4);
    let held = cluster.acquire(1, "a", 1);
    cluster.run(10);
    let token = cluster.token(1, held);
    cluster.disconnected.push(0);
    cluster.elect(2, 8, address(0));
    cluster.run(1);
    let [other, same] = ["b", "a"].map(|name| cluster.acquire(3, name, 1));
    cluster.run(LEASE_MS - 100);
    assert_eq!(cluster.token(3, other), None);
    cluster.run(200);
    assert!(cluster.token(3, other) > token);
    assert_eq!(cluster.token(3, same), None);
    assert_eq!(cluster.token(1, held), token, "no holder notices the change");
}

/// The new leader hears from node 1 first, but node 3 has held the lock for longer.
#[test]
fn new_leader_knows_who_has_held_a_lock_for_longest() {
    let mut cluster = Cluster::led(5);
    for node in [3, 1] {
        cluster.acquire(node, "a", 2);
        cluster.run(1_000);
    }
    cluster.disconnected.push(0);
    cluster.elect(2, 8, address(0));
    cluster.run(10);
    let waits = cluster.acquire(4, "a", 2);
    cluster.run(1);
    assert_eq!(cluster.events.last(), Some(&(4, waits, LockEvent::Queued(address(3)))));
}

/// `Delayed` means that the lock has a free slot, but the new leader grants nothing yet.
#[test]
fn new_leader_tells_which_locks_have_a_free_slot() {
    let mut cluster = Cluster::led(4);
    let held = [("a", 1), ("b", 2)].map(|(name, slots)| cluster.acquire(1, name, slots));
    cluster.run(10);
    cluster.disconnected.push(0);
    cluster.elect(2, 8, address(0));
    cluster.run(10);
    assert!(held.into_iter().all(|id| cluster.token(1, id).is_some()));
    for (name, slots, reason) in [
        ("a", 1, LockEvent::Queued(address(1))),
        ("b", 2, LockEvent::Delayed),
        ("c", 1, LockEvent::Delayed),
    ] {
        let id = cluster.acquire(3, name, slots);
        cluster.run(1);
        assert_eq!(cluster.events.last(), Some(&(3, id, reason)));
    }
}

#[test]
fn next_leader_inherits_the_table_and_grants_at_once() {
    let mut cluster = Cluster::led(4);
    // Seven locks fit on one page of the table, even with the longest names.
    let names = [0, 1, 2, 3, 4, 5, 6].map(|at| std::format!("{at}{}", "x".repeat(63)));
    let held = names.each_ref().map(|name| cluster.acquire(1, name, 1));
    cluster.run(10);
    cluster.elect(2, 8, address(0));
    let [same, other] = [&names[6], "b"].map(|name| cluster.acquire(3, name, 1));
    cluster.run(2);
    assert!(cluster.token(3, other).is_some());
    assert_eq!(cluster.token(3, same), None);
    cluster.run(20_000);
    assert!(held.into_iter().all(|id| cluster.token(1, id).is_some()));
}

#[test]
fn request_that_came_before_the_claim_of_a_new_leader_is_repeated_soon() {
    let mut cluster = Cluster::led(4);
    cluster.elect(2, 8, address(0));
    cluster.claim_start = cluster.now + Duration::from_millis(20);
    let id = cluster.acquire(3, "a", 1);
    cluster.run(45);
    assert!(cluster.token(3, id).is_some());
}

/// A former leader must not exit while `is_needed` is true, because the next leader may still ask for its table of
/// locks.
#[test]
fn former_leader_is_needed_while_the_next_one_may_ask_for_its_table() {
    for is_asked in [true, false] {
        let mut cluster = Cluster::led(4);
        let is_needed = |cluster: &Cluster| cluster.nodes[0].0.is_needed(cluster.now);
        let held = cluster.acquire(1, "a", 1);
        cluster.run(1_000);
        assert!(!is_needed(&cluster), "it still leads");
        cluster.disconnected.push(2);
        cluster.elect(2, 8, address(0));
        cluster.run(20);
        assert!(is_needed(&cluster));
        if !is_asked {
            cluster.run(500);
            assert!(!is_needed(&cluster), "nobody asks");
            continue;
        }
        // Until here, node 2 was cut off, so its requests for the table were lost.
        cluster.disconnected.clear();
        cluster.run(100);
        assert!(!is_needed(&cluster));
        cluster.disconnected.push(0);
        let id = cluster.acquire(3, "b", 1);
        cluster.run(100);
        assert!(cluster.token(3, id).is_some() && cluster.token(1, held).is_some());
        cluster.run(LEASE_MS);
        assert_eq!(cluster.nodes[0].0.poll_timeout(), Instant::FAR_FUTURE, "nothing is due");
    }
}

#[test]
fn leader_elected_again_in_the_next_term_keeps_its_table_and_does_not_wait_anew() {
    let mut cluster = Cluster::led(3);
    cluster.elect(2, 8, Address::NONE);
    cluster.run(LEASE_MS / 2);
    let id = cluster.acquire(1, "a", 1);
    cluster.leadership = None;
    cluster.run(500);
    cluster.elect(2, 9, Address::NONE);
    cluster.run(LEASE_MS / 2 - 600);
    assert_eq!(cluster.token(1, id), None, "the wait is not over");
    cluster.run(200);
    assert!(cluster.token(1, id).is_some(), "it did not begin anew");
}

/// The table of the new leader has 16 rows. Three waiting requests are in it when the holders renew 16 leases. The
/// leader removes these requests to make room, but node 0 repeats them.
#[test]
fn request_removed_to_make_room_for_leases_goes_on_waiting() {
    let mut cluster = Cluster::led(4);
    let names = ["a", "b", "c", "d", "e", "f", "g", "h"];
    let held = [1, 3].map(|node| {
        let name = |name| std::format!("{name}{node}");
        names.map(|it| (node, cluster.acquire(node, &name(it), 1)))
    });
    cluster.run(10);
    assert!(held.iter().flatten().all(|(node, id)| cluster.token(*node, *id).is_some()));
    cluster.elect(2, 9, Address::NONE);
    let waiting = ["w", "x", "y"].map(|name| cluster.acquire(0, name, 1));
    cluster.run(LEASE_MS + 1_000);
    let is_refused = |event: &LockEvent| matches!(event, LockEvent::Refused(_));
    assert!(!cluster.events.iter().any(|(_, _, event)| is_refused(event)), "{:?}", cluster.events);
    assert!(held.iter().flatten().all(|(node, id)| cluster.token(*node, *id).is_some()));
    let late = cluster.acquire(0, "z", 1);
    cluster.run(10);
    assert_eq!(cluster.events.last(), Some(&(0, late, LockEvent::Refused(Refusal::Full))));
    held[0].iter().for_each(|(node, id)| cluster.release(*node, *id));
    cluster.run(LEASE_MS / 3 + 10);
    assert!(waiting.iter().all(|id| cluster.token(0, *id).is_some()));
}

#[test]
fn all_slots_go_to_the_requests_that_have_waited_longest() {
    let mut cluster = Cluster::led(4);
    cluster.leadership = None;
    let ids = [3, 1, 3, 1, 0].map(|node| {
        cluster.run(100);
        (node, cluster.acquire(node, "a", 3))
    });
    cluster.elect(2, 9, Address::NONE);
    cluster.run(LEASE_MS + 100);
    let granted = ids.map(|(node, id)| cluster.token(node, id).is_some());
    assert_eq!(granted, [true, true, true, false, false]);
}

#[test]
fn leader_that_booted_after_requests_began_to_wait_keeps_their_order() {
    let mut leader = Box::new(Leader::<16>::EMPTY);
    leader.init((1, 2), Rules::ALL);
    let version = Version { term: Term::from_token(7).unwrap(), seq: 7 };
    let (constants, previous_leader) = (Constants::DEFAULT, Address::NONE);
    let claim = Claim { version, constants, previous_leader };
    let mut now = Now { mono: Instant::from_micros(1_000_000), window: None };
    leader.handle_timeout(&now, Some(&claim));
    now.mono += LEASE + Duration::from_millis(10);
    // Sends a request of the node `from` to the leader. Returns the address of the lock's holder after this request.
    let mut ask = |from, (operation, ms)| {
        let mut buffer = [0; MTU_BYTES];
        let mut items = Builder::new(&mut buffer);
        items.push(&section::Item {
            note: "",
            operation,
            number: 1,
            name: "a",
            slots: 1,
            token: 0,
            ms,
        });
        let stamp = lease::Stamp::new(from as u32, &now);
        let section = Section::Requests { stamp, items: Items::new(items.bytes()) };
        leader.handle_section(&now, Some(&claim), address(from), &section);
        leader.entries().find(|(_, token)| *token != 0).map(|(holder, _)| holder)
    };
    let acquire = |waited_ms| (section::Operation::Acquire, waited_ms);
    let release = (section::Operation::Release, 0);
    assert_eq!(ask(0, acquire(0)), Some(address(0)));
    let day_ms = 24 * 3_600_000;
    let waits = [30_000, 40_000, 20_000, 1_000, 99 * day_ms, 100 * day_ms];
    for (node, waited_ms) in (1..).zip(waits) {
        assert_eq!(ask(node, acquire(waited_ms)), Some(address(0)));
    }
    let order = [0, 6, 5, 2, 1, 3].map(|holder| ask(holder, release));
    assert_eq!(order, [6, 5, 2, 1, 3, 4].map(|next| Some(address(next))));
}

/// Node 0 leads in the terms 7 and 9. Another node may have granted locks in term 8.
#[test]
fn leader_that_missed_a_term_waits_anew() {
    let mut cluster = Cluster::led(3);
    let held = cluster.acquire(1, "a", 1);
    cluster.run(10);
    cluster.elect(0, 9, Address::NONE);
    let other = cluster.acquire(2, "b", 1);
    cluster.run(LEASE_MS - 100);
    assert_eq!(cluster.token(2, other), None);
    cluster.run(200);
    assert!(cluster.token(2, other).is_some() && cluster.token(1, held).is_some());
}

/// The clocks of node 1 stand still while its lock passes on. It resumes while a new leader accepts all leases.
#[test]
fn new_leader_ends_the_lease_of_a_paused_holder_beside_later_ones() {
    for (own_slots, slots, limit_ms) in
        [(1, 1, LEASE_MS / 2), (2, 1, LEASE_MS / 2), (2, 2, LEASE_MS * 3 / 2)]
    {
        let mut cluster = Cluster::led(4);
        let paused = cluster.acquire(1, "x", own_slots);
        cluster.run(10);
        let paused_at = cluster.now;
        let holder = core::mem::replace(&mut cluster.nodes[1].1, Holder::EMPTY);
        cluster.run(LEASE_MS + 100);
        let later: Vec<_> = (0..slots).map(|_| cluster.acquire(2, "x", slots)).collect();
        cluster.step();
        // The nodes share one clock, so the test winds it back. Node 2 renews at once, because the leader is new.
        (cluster.now, cluster.nodes[1].1) = (paused_at, holder);
        assert!(cluster.token(1, paused).is_some());
        cluster.elect(3, 9, Address::NONE);
        cluster.run(limit_ms);
        assert_eq!(cluster.token(1, paused), None, "{own_slots} and {slots} slots");
        cluster.run(2 * LEASE_MS);
        assert!(later.iter().all(|id| cluster.token(2, *id).is_some()));
    }
}

#[test]
fn mutant_that_renews_surplus_leases_is_found() {
    assert_needed(
        Rule::RefuseSurplus,
        new_leader_ends_the_lease_of_a_paused_holder_beside_later_ones,
    );
}

#[test]
fn new_leader_that_knows_the_later_holder_refuses_the_first_renewal() {
    let mut cluster = Cluster::led(4);
    let paused = cluster.acquire(2, "x", 1);
    cluster.run(10);
    let before = (cluster.now, core::mem::replace(&mut cluster.nodes[2].1, Holder::EMPTY));
    cluster.run(LEASE_MS + 100);
    let later = cluster.acquire(1, "x", 1);
    cluster.step();
    (cluster.now, cluster.nodes[2].1) = before;
    cluster.elect(3, 9, Address::NONE);
    cluster.step();
    assert!(cluster.token(2, paused).is_none() && cluster.token(1, later).is_some());
}

/// Its leases end, because their holders renew them at the next leader.
#[test]
fn former_leader_tells_no_watcher_that_a_lock_is_free() {
    let (mut cluster, mut watches) = (Cluster::led(3), Watches::<1>::EMPTY);
    let interest = Interest { since: cluster.now, stays: true, revoke: 0 };
    cluster.acquire(1, "a", 1);
    cluster.run(10);
    cluster.disconnected.push(1);
    for round in 0..70 {
        if round == 30 {
            cluster.leadership = None;
        }
        cluster.run(100);
        let holder = &mut cluster.nodes[2].1;
        for bytes in cluster.sent.drain(..).rev() {
            watches.handle_section(holder, cluster.now, &decode(&bytes));
        }
        let watch = watches.watch(holder, cluster.now, "a", interest).expect("there is room");
        assert_eq!(watch.held, u16::from(round > 0), "round {round}");
    }
}
