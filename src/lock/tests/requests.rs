//! Requests that do not wait for the lock, and requests that fail.

use super::*;

/// The leader must not queue a request of `try_acquire`. Rule 3 of `docs/locks.md` says why.
#[test]
fn request_of_try_acquire_is_granted_at_once_or_refused() {
    let mut cluster = Cluster::led(4);
    // Node 2 becomes the leader, but cannot get the lock table of the previous leader, node 0. So node 2 grants nothing
    // for `LEASE_MS`.
    cluster.disconnected.push(0);
    cluster.elect(2, 8, address(0));
    cluster.run(10);
    let early = cluster.try_acquire(1, "a");
    cluster.run(1);
    let refused = |why| LockEvent::Refused(why);
    assert_eq!(cluster.events.last(), Some(&(1, early, refused(Refusal::Delayed))));
    cluster.run(LEASE_MS);
    assert_eq!(cluster.nodes[2].0.entries().count(), 0, "nobody holds a lock or waits for one");
    let first = cluster.try_acquire(3, "a");
    cluster.run(1);
    assert!(cluster.token(3, first).is_some());
    let second = cluster.try_acquire(1, "a");
    cluster.run(1);
    assert_eq!(cluster.events.last(), Some(&(1, second, refused(Refusal::Held(address(3))))));
    cluster.release(3, first);
    cluster.run(1);
    assert_eq!(cluster.nodes[2].0.entries().count(), 0, "nobody holds a lock or waits for one");
}

#[test]
fn request_for_another_number_of_slots_is_refused_while_the_lock_is_held() {
    let mut cluster = Cluster::led(3);
    let held = cluster.acquire(1, "a", 1);
    cluster.run(1);
    let other = cluster.acquire(2, "a", 2);
    cluster.run(1);
    let refused = LockEvent::Refused(Refusal::OtherSlots);
    assert_eq!(cluster.events.last(), Some(&(2, other, refused)));
    cluster.release(1, held);
    cluster.run(1);
    let again = cluster.acquire(2, "a", 2);
    cluster.run(1);
    assert!(cluster.token(2, again).is_some());
}

#[test]
fn request_is_refused_when_the_table_is_full() {
    let mut cluster = Cluster::led(4);
    for at in 0..16 {
        cluster.acquire(1 + at / 8, &std::format!("{at}"), 1);
    }
    cluster.run(1);
    let one_more = cluster.acquire(3, "b", 1);
    cluster.run(1);
    let refused = LockEvent::Refused(Refusal::Full);
    assert_eq!(cluster.events.last(), Some(&(3, one_more, refused)));
}

/// The node has room for 8 requests. If it kept released ones, the ninth would fail.
#[test]
fn request_that_reaches_no_leader_is_forgotten_when_released() {
    let mut cluster = Cluster::led(2);
    cluster.leadership = None;
    cluster.run(1);
    for _ in 0..20 {
        let id = cluster.acquire(1, "a", 1);
        cluster.run(1);
        cluster.release(1, id);
    }
}

#[test]
fn damaged_sections_cause_no_panic() {
    let mut cluster = Cluster::led(3);
    let mut rng = Rng::new(7);
    let mut accepted = 0;
    for round in 0..20_000 / crate::MIRI_DIVISOR {
        if round % 100 == 0 {
            cluster.elect(
                rng.below(3) as usize,
                8 + u64::from(round / 100),
                address(rng.below(3) as usize),
            );
            cluster.acquire_if_room(rng.below(3) as usize, "a");
            cluster.run(u64::from(rng.below(3_000)));
        }
        let Some(mut bytes) = cluster.sent.get(rng.below(64) as usize).cloned() else { continue };
        for _ in 0..1 + rng.below(3) {
            let at = 2 + rng.below(bytes.len() as u32 - 2) as usize;
            bytes[at] = rng.next() as u8;
        }
        let at = rng.below(3) as usize;
        let (now, claim) = (cluster.now(), cluster.claim(at));
        let Some(section) = try_decode(&bytes) else { continue };
        let (leader, holder) = &mut cluster.nodes[at];
        let from = address(rng.below(3) as usize);
        leader.handle_section(&now, claim.as_ref(), from, &section);
        holder.handle_section(&now, &section);
        accepted += 1;
    }
    assert!(accepted > 1_000 / crate::MIRI_DIVISOR, "{accepted}");
}

#[test]
fn node_that_starts_anew_drops_its_overview_request() {
    let (mut locks, now) = (Locks::<1, 1>::EMPTY, Instant::from_micros(1));
    locks.init(address(0), [1, 2, 3]);
    let before = locks.ask_overview(now, 0);
    assert!(before.is_some() && locks.ask_overview(now, 0).is_none());
    locks.init(address(0), [4, 5, 6]);
    assert!(matches!(locks.overview(now, before.unwrap()), Overview::Dropped));
    let next = locks.ask_overview(now, 0);
    assert!(next.is_some() && next != before);
}

#[test]
fn request_that_is_invalid_or_has_no_room_is_an_error() {
    let mut holder = Holder::<1>::EMPTY;
    let mut acquire = |name: &str, slots| holder.acquire(Instant::ZERO, name, slots);
    assert_eq!(acquire("", 1), Err(AcquireError::Name));
    assert_eq!(acquire(&"a".repeat(65), 1), Err(AcquireError::Name));
    assert_eq!(acquire("a\n", 1), Err(AcquireError::Name));
    assert_eq!(acquire("a", 0), Err(AcquireError::Slots));
    assert_eq!(acquire("a", 1_025), Err(AcquireError::Slots));
    assert!(acquire(&"a".repeat(64), 1_024).is_ok());
    assert_eq!(acquire("a", 1), Err(AcquireError::Full));
}

#[test]
fn requests_of_one_node_keep_their_order_however_long_their_datagrams_take() {
    for arrivals in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        let mut cluster = Cluster::led(2);
        let first = cluster.acquire(0, "a", 1);
        cluster.run(10);
        let requests = [(); 3].map(|()| {
            let id = cluster.acquire(1, "a", 1);
            let (mut buffer, now) = ([0; MTU_BYTES], cluster.now());
            let mut builder = Builder::new(&mut buffer);
            cluster.nodes[1].1.write_section(&now, &mut builder);
            (id, builder.bytes().to_vec())
        });
        for at in arrivals {
            cluster.now += Duration::from_millis(5);
            let (now, claim, section) = (cluster.now(), cluster.claim(0), decode(&requests[at].1));
            cluster.nodes[0].0.handle_section(&now, claim.as_ref(), address(1), &section);
        }
        cluster.release(0, first);
        for (id, _) in requests {
            cluster.run(10);
            assert!(cluster.token(1, id).is_some(), "{arrivals:?}");
            cluster.release(1, id);
        }
    }
}
