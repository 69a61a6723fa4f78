//! The process is paused after it has written a page of an answer, and before it sends the page. During the pause, the
//! fact that the page relies on (its [`Basis`]) may change. In these tests, this fact is the number of the present
//! term.

use std::os::fd::OwnedFd;

use nix::sys::socket::{setsockopt, sockopt};

use super::*;

/// Returns what a client receives. Each attempt to send a page takes the next entry of `pauses`. If the entry is
/// `true`, the term ends right before this attempt.
fn received(pauses: &[bool]) -> String {
    let mut world = World::new();
    world.app.pauses = pauses.iter().rev().copied().collect();
    world.ask(&get("/terms")).take_only_answer().text().into()
}

#[test]
fn page_whose_basis_holds_is_sent_unchanged() {
    assert_eq!(received(&[]), "page 0 in term 0\npage 1 in term 0\npage 2 in term 0\n");
}

#[test]
fn page_whose_basis_changed_is_written_again() {
    let first = "page 0 in term 1\npage 1 in term 1\npage 2 in term 1\n";
    assert_eq!(received(&[true]), first);
    let second = "page 0 in term 0\npage 1 in term 2\npage 2 in term 2\n";
    assert_eq!(received(&[false, true, true]), second);
}

#[test]
fn request_with_a_rewritten_page_is_counted_once() {
    let mut world = World::new();
    world.app.pauses = vec![true];
    let mut client = world.ask(&get("/terms"));
    client.take_only_answer();
    assert_eq!(world.server.stats().requests, 1);
    client.send(&get("/hello"));
    world.exchange(&mut client);
    assert_eq!(client.take_only_answer().text(), "hello\n", "the connection is kept");
}

/// Sends four long answers through a socket buffer of `room` bytes. The term ends before the client reads. Returns what
/// the client receives, and whether the connection has ended.
fn read_late(room: usize) -> (String, bool) {
    let mut world = World::new();
    let (mut client, server) = UnixStream::pair().unwrap();
    setsockopt(&server, sockopt::SndBuf, &room).unwrap();
    server.set_nonblocking(true).unwrap();
    world.offer(Ok(OwnedFd::from(server).into()));
    client.set_nonblocking(true).unwrap();
    client.write_all(&get("/long-term").repeat(4)).unwrap();
    world.settle();
    world.app.term += 1;
    let (mut received, mut space) = (Vec::new(), [0; 16_384]);
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    loop {
        match client.read(&mut space) {
            Ok(0) => return (String::from_utf8(received).unwrap(), true),
            Ok(bytes) => received.extend_from_slice(&space[..bytes]),
            Err(_) => {
                // While an answer is incomplete, the client reads again: the kernel may take a moment to tell the
                // server that the socket buffer has room.
                let text = str::from_utf8(&received).unwrap();
                let is_partial = count_answers(text) != count_ends(text);
                if !is_partial || std::time::Instant::now() > deadline {
                    return (String::from_utf8(received).unwrap(), false);
                }
            }
        }
        world.settle();
    }
}

fn count_answers(text: &str) -> usize {
    text.matches("HTTP/1.1 200").count()
}

fn count_ends(text: &str) -> usize {
    text.matches("the end").count()
}

#[test]
fn connection_ends_if_the_basis_of_a_partly_sent_page_changes() {
    let mut cut = 0;
    for room in (2_000..4_000).step_by(100) {
        let (text, ended) = read_late(room);
        // Only the last answer may be incomplete, and then the connection ends.
        assert_eq!(count_answers(&text) - count_ends(&text), usize::from(ended), "{text}");
        cut += usize::from(ended);
    }
    assert!(cut > 0, "no page was partly sent");
}
