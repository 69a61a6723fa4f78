//! How nodes get, keep and lose locks.

use super::*;

#[test]
fn released_lock_passes_to_the_request_that_has_waited_longest() {
    let mut cluster = Cluster::led(4);
    let first = cluster.acquire(1, "a", 1);
    cluster.run(1);
    let second = cluster.acquire(2, "a", 1);
    cluster.run(1);
    let third = cluster.acquire(3, "a", 1);
    cluster.run(10_000);
    let token = cluster.token(1, first).expect("node 1 renews its lease");
    assert_eq!((cluster.token(2, second), cluster.token(3, third)), (None, None));
    cluster.release(1, first);
    cluster.run(1);
    assert!(cluster.token(2, second).is_some_and(|next| next > token));
    assert_eq!(cluster.token(3, third), None);
}

#[test]
fn semaphore_has_as_many_holders_as_slots() {
    let mut cluster = Cluster::led(4);
    let ids = [1, 2, 3].map(|node| cluster.acquire(node, "a", 2));
    cluster.run(10);
    let holders = |cluster: &mut Cluster| {
        [1, 2, 3].into_iter().filter(|node| cluster.token(*node, ids[node - 1]).is_some()).count()
    };
    assert_eq!(holders(&mut cluster), 2);
    cluster.run(20_000);
    assert_eq!(holders(&mut cluster), 2);
}

#[test]
fn lock_of_a_dead_holder_passes_to_the_next_node_when_the_lease_ends() {
    let mut cluster = Cluster::led(3);
    let dead = cluster.acquire(1, "a", 1);
    cluster.run(10);
    let next = cluster.acquire(2, "a", 1);
    cluster.disconnected.push(1);
    cluster.run(LEASE_MS - 100);
    assert_eq!(cluster.token(2, next), None);
    cluster.run(200);
    assert!(cluster.token(2, next).is_some());
    assert_eq!(cluster.token(1, dead), None);
    assert!(cluster.events.contains(&(1, dead, LockEvent::Lost)));
}

#[test]
fn restarted_node_waits_until_the_lease_of_its_old_request_ends() {
    let mut cluster = Cluster::led(3);
    let id = cluster.acquire(1, "a", 1);
    cluster.run(10);
    // Node 1 restarts. 99 is the random number of its new life.
    cluster.nodes[1].1.init(99, Rules::ALL);
    let again = cluster.acquire(1, "a", 1);
    assert_eq!(id, again, "request ids start again after a restart");
    cluster.run(LEASE_MS - 100);
    assert_eq!(cluster.token(1, again), None);
    cluster.run(200);
    assert!(cluster.token(1, again).is_some());
}

#[test]
fn restarted_node_does_not_wait_behind_its_old_request() {
    let mut cluster = Cluster::led(3);
    let first = cluster.acquire(1, "a", 1);
    cluster.acquire(2, "a", 1);
    cluster.run(10);
    cluster.nodes[2].1.init(99, Rules::ALL);
    let again = cluster.acquire(2, "a", 1);
    cluster.run(10);
    cluster.release(1, first);
    cluster.run(10);
    assert!(cluster.token(2, again).is_some());
}

#[test]
fn holder_paused_for_a_whole_lease_has_lost_its_lock_for_good() {
    let mut cluster = Cluster::led(2);
    let id = cluster.acquire(1, "a", 1);
    cluster.run(10);
    // All nodes are paused for one lease.
    cluster.now += LEASE;
    assert_eq!(cluster.token(1, id), None);
    cluster.run(100);
    assert_eq!(cluster.token(1, id), None);
    assert!(cluster.events.contains(&(1, id, LockEvent::Lost)));
}

#[test]
fn nodes_restored_from_one_snapshot_send_different_requests() {
    let (mut first, mut second) = (Holder::<1>::EMPTY, Holder::<1>::EMPTY);
    let request = |holder: &mut Holder<1>, entropy| {
        holder.init(7, Rules::ALL);
        holder.handle_disruption(entropy);
        holder.handle_leader(Instant::from_micros(1), Some(address(0)));
        holder.acquire(Instant::from_micros(1), "a", 1).unwrap();
        let mut buffer = [0; MTU_BYTES];
        let mut builder = Builder::new(&mut buffer);
        holder.write_section(&Now { mono: Instant::from_micros(2), window: None }, &mut builder);
        builder.bytes().to_vec()
    };
    assert_ne!(request(&mut first, 1), request(&mut second, 2));
    assert_eq!(
        request(&mut first, 3),
        request(&mut second, 3),
        "the same entropy gives the same request"
    );
}

/// A client may work until the end of the lease that it was told, although its node has forgotten that lease.
#[test]
fn repeated_grant_to_an_earlier_life_is_not_given_back() {
    let mut cluster = Cluster::led(3);
    let first = cluster.acquire(1, "x", 1);
    cluster.step();
    assert!(cluster.token(1, first).is_some());
    let (grant, now) = (cluster.sent[0].clone(), cluster.now());
    let second = cluster.acquire(2, "x", 1);
    cluster.nodes[1].1.handle_disruption(7);
    let section = decode(&grant);
    cluster.nodes[1].1.handle_section(&now, &section);
    cluster.run(LEASE_MS - 100);
    assert_eq!(cluster.token(2, second), None);
    cluster.run(200);
    assert!(cluster.token(2, second).is_some());
}

/// A step of the node's clock ends the lease there, but not for its client.
#[test]
fn repeated_grant_of_a_lost_lock_is_not_given_back() {
    for is_polled in [false, true] {
        let mut cluster = Cluster::led(2);
        let id = cluster.acquire(1, "x", 1);
        cluster.step();
        let later = Now { mono: cluster.now + LEASE, window: None };
        let holder = &mut cluster.nodes[1].1;
        holder.handle_timeout(&later);
        if is_polled {
            assert_eq!(holder.poll_event(), Some((id, LockEvent::Lost)));
        }
        let grant = decode(&cluster.sent[0]);
        holder.handle_section(&later, &grant);
        assert_eq!(holder.destination(later.mono), None);
    }
}

#[test]
fn mutant_that_gives_back_repeated_grants_is_found() {
    assert_needed(Rule::LetGrantExpire, repeated_grant_to_an_earlier_life_is_not_given_back);
    assert_needed(Rule::LetGrantExpire, repeated_grant_of_a_lost_lock_is_not_given_back);
}
