use std::os::fd::AsFd;

use midge::Config;
use midge::council::Now;
use midge::limits::MTU_BYTES;
use midge::seal::{Key, Sealing, XChaCha20Poly1305};

use super::*;
use crate::services::messages::Kinds;

const NOW: Instant = Instant::from_micros(1);

/// A node answers `Question::Adopt` only after it has stored the new choice of keys. While the state directory hangs,
/// these questions wait. They must not use up the room for messages.
#[test]
fn messages_arrive_while_the_state_directory_hangs() {
    // A helper that never answers: its end of the socket stays open.
    let hang: helper::Start = |_, socket| {
        core::mem::forget(socket);
        Ok(())
    };
    let (poll, directory) = (Poll::new().unwrap(), std::fs::File::open("/proc/self").unwrap());
    let directory = Some(directory.as_fd());
    let (own, mut now) = (Address::v4([10, 0, 0, 1], 6434), NOW);
    let mut node = Box::new(Node::EMPTY);
    let keyring = Keyring::new(&XChaCha20Poly1305, Key::new([1; 32]));
    node.set_keys(keyring, Sealing::Require, [1; SESSION_BYTES]);
    let config = Config { epoch: 1_700_000_000_000, id: 7, ..Config::new("n", own) };
    node.init(&config, [1; 32], 1, now).expect("a valid configuration");
    let mut messages = Box::new(Messages::EMPTY);
    let mut orders = KeyOrders::new(true, hang, Token(0));
    orders.start(None, directory, &mut node, &mut messages);
    node.start_messages(&mut messages.core);
    let mut run = |now, node: &mut Node<4>, messages: &mut Messages| {
        let mut both = node.with_messages(&mut messages.core);
        both.handle_timeout(now);
        while both.poll_transmit(now, &mut [0; MTU_BYTES]).is_some() {}
        messages.run(node, &Now { mono: now, window: None });
        let _ = orders.run(now, &poll, directory, node, messages);
    };
    let question = Question::Adopt(Choice { version: Version::NONE.next(1), ..Choice::NONE });
    for _ in 0..QUESTIONS + 4 {
        let asked = ask(now, &mut node, &mut messages, &question, &|_| true);
        run(now, &mut node, &mut messages);
        now += Duration::from_secs(60);
        run(now, &mut node, &mut messages);
        messages.end_call(now, asked.unwrap());
    }
    let clocks = Now { mono: now, window: None };
    messages.start_waiting(&mut node, &clocks, Kinds::ALL);
    messages
        .broadcast(&mut node, now, &Default::default(), b"hi", Duration::from_secs(10))
        .unwrap();
    run(now, &mut node, &mut messages);
    assert!(messages.next_request(&node, &clocks, Kinds::ALL, false).is_some());
}
