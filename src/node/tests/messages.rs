//! Whole nodes with locks and messages.

use super::*;
use crate::lock::Locks;
use crate::message::{Failure, Kind, Messages, Outcome as MessageOutcome};
use crate::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

type FewLocks = Locks<8, 2>;
type FewMessages = Messages<8, 8, 2>;

struct Member {
    node: Box<Node<16>>,
    locks: Box<FewLocks>,
    messages: Box<FewMessages>,
}

fn start(host: u8, tags: &str, now: Instant) -> Member {
    let mut member = Member {
        node: Box::new(Node::EMPTY),
        locks: Box::new(Locks::EMPTY),
        messages: Box::new(Messages::EMPTY),
    };
    let mut config = Config::new("node", address(host));
    config.tags = tags;
    config.epoch = now.as_micros() / 1_000;
    member.node.init(&config, [host; 32], host.into(), now).unwrap();
    member.locks.init(address(host), [host.into(), 2, 3]);
    // A node also calls `start_messages` itself when a message arrives. Node 1 relies on that.
    if host > 1 {
        member.node.start_messages(&mut member.messages);
    }
    member.messages.accept(Kind::Send, true);
    member.messages.accept(Kind::Broadcast, true);
    member
}

/// Runs the members for `ms` milliseconds. Each member answers a request with the text of that request.
fn run(members: &mut [Member], now: &mut Instant, ms: u64) {
    for _ in 0..ms {
        *now += Duration::from_millis(1);
        for from in 0..members.len() {
            let Member { node, locks, messages } = &mut members[from];
            let mut whole = node.with_locks(locks).with_messages(messages);
            whole.handle_timeout(*now);
            let mut buffer = [0; MTU_BYTES];
            let mut sent = List::new();
            while let Some(Transmit { to, len }) = whole.poll_transmit(*now, &mut buffer) {
                sent.push((to, buffer[..len].to_vec()));
            }
            while let Some(request) = messages.poll_request() {
                let (id, body) = (request.id, request.body.to_vec());
                messages.answer(*now, &id, &body).unwrap();
            }
            while let Some((change, _)) = node.poll_persist() {
                node.handle_persisted(*now, change);
            }
            for (to, bytes) in sent {
                let to = usize::from(to.octets()[15]) - 1;
                if let Some(Member { node, locks, messages }) = members.get_mut(to) {
                    let mut whole = node.with_locks(locks).with_messages(messages);
                    let _ = whole.handle_datagram(*now, address(from as u8 + 1), &bytes);
                }
            }
        }
    }
}

#[test]
fn members_use_locks_and_messages_together() {
    let mut now = START;
    let mut members = [start(1, "", now), start(2, "", now), start(3, "locks=no", now)];
    members[0].node.found_by_claim(now, Constants::DEFAULT).unwrap();
    members[1].node.join(now, address(1)).unwrap();
    members[2].node.join(now, address(1)).unwrap();
    run(&mut members, &mut now, 8_000);

    let lock = members[1].locks.acquire(now, "a", 1).unwrap();
    let timeout = Duration::from_secs(5);
    members[1].messages.send(now, b"to the leader", timeout).unwrap();
    // The third node has no messages. The fourth node does not exist.
    let all = [1, 2, 3, 4].map(address);
    members[1].messages.broadcast(now, all, b"to all", timeout).unwrap();
    run(&mut members, &mut now, 500);

    let token = members[0].node.leader(now, None).term.token();
    let mut results = List::new();
    while let Some(MessageOutcome { from, result, .. }) = members[1].messages.poll_outcome() {
        let result = result.map(|answer| (answer.token, answer.body.to_vec()));
        results.push((from.octets()[15], result));
    }
    results.sort_by_key(|(from, result)| (*from, result.as_ref().map_or(0, |it| it.0)));
    let to_all = Ok((0, b"to all".to_vec()));
    assert_eq!(
        results,
        [
            (1, to_all.clone()),
            (1, Ok((token, b"to the leader".to_vec()))),
            (2, to_all),
            (3, Err(Failure::TooOld)),
            (4, Err(Failure::Unreachable)),
        ]
    );
    let clocks = Now { mono: now, window: None };
    assert!(members[1].locks.held(&clocks, lock).is_some());
}

#[test]
fn late_datagram_of_an_earlier_run_does_not_replace_the_connection() {
    let (mut now, timeout) = (START, Duration::from_secs(5));
    let mut members = [start(1, "", now), start(2, "", now)];
    members[0].node.found_by_claim(now, Constants::DEFAULT).unwrap();
    members[1].node.join(now, address(1)).unwrap();
    run(&mut members, &mut now, 8_000);
    let Member { node, messages, .. } = &mut members[1];
    messages.send(now, b"late", timeout).unwrap();
    let (mut whole, mut late) = (node.with_messages(messages), [0; MTU_BYTES]);
    whole.handle_timeout(now);
    let len = whole.poll_transmit(now, &mut late).unwrap().len;

    members[1] = start(2, "", now);
    // Each run has other random numbers.
    members[1].messages.handle_disruption(now, 7);
    members[1].node.join(now, address(1)).unwrap();
    run(&mut members, &mut now, 8_000);
    for _ in 0..2 {
        members[1].messages.send(now, b"present", timeout).unwrap();
        run(&mut members, &mut now, 100);
        assert_eq!(members[1].messages.poll_outcome().map(|it| it.result.err()), Some(None));
        let Member { node, messages, .. } = &mut members[0];
        node.with_messages(messages).handle_datagram(now, address(2), &late[..len]).unwrap();
    }
}

#[test]
fn driver_of_a_node_with_a_key_gets_only_sealed_requests_and_answers() {
    for is_sealed in [false, true] {
        let mut now = START;
        let mut members = [start(1, "", now), start(2, "", now)];
        // If the second node has no key, it sends plain datagrams. The first node accepts them, but ignores their
        // messages for its driver.
        let with_key = if is_sealed { 2 } else { 1 };
        for member in &mut members[..with_key] {
            let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
            let session = [member.node.status().own.address.octets()[15]; SESSION_BYTES];
            member.node.set_keys(keyring, Sealing::Accept, session);
        }
        members[1].node.join(now, address(1)).unwrap();
        run(&mut members, &mut now, 5_000);
        members[0].messages.accept(Kind::Driver, true);
        let timeout = Duration::from_secs(2);
        members[1].messages.ask_drivers(now, [address(1)], b"change", timeout).unwrap();
        members[1].messages.broadcast(now, [address(1)], b"hello", timeout).unwrap();
        run(&mut members, &mut now, 500);
        assert_eq!(members[0].messages.poll_driver_request().is_some(), is_sealed);
        let outcome = members[1].messages.poll_outcome().expect("programs get plain messages, too");
        assert_eq!(outcome.result.unwrap().body, b"hello");

        members[1].messages.accept(Kind::Driver, true);
        members[0].messages.ask_drivers(now, [address(2)], b"which keys?", timeout).unwrap();
        run(&mut members, &mut now, 500);
        let id = members[1].messages.poll_driver_request().expect("the request").id;
        members[1].messages.answer(now, &id, b"these").unwrap();
        run(&mut members, &mut now, 500);
        assert_eq!(members[0].messages.poll_outcome().is_some(), is_sealed);
    }
}
