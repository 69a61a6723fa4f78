//! Many clients of one agent.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::{Agent, DEADLINE};

/// Opens `count` connections, and sends the same bytes on each.
pub(crate) fn crowd(agent: &Agent, count: usize, bytes: &str) -> Vec<UnixStream> {
    let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
    setrlimit(Resource::RLIMIT_NOFILE, hard.min(65_536), hard).unwrap();
    let one = |_| {
        let mut stream = UnixStream::connect(agent.api()).unwrap();
        stream.set_read_timeout(Some(DEADLINE)).unwrap();
        // The agent may close a connection to make room.
        let _ = stream.write_all(bytes.as_bytes());
        stream
    };
    (0..count).map(one).collect()
}

/// The head of a request that begins with `start`, such as `GET /v1/leader`.
pub(crate) fn head(start: &str) -> String {
    format!("{start} HTTP/1.1\r\nHost: x\r\nAccept: application/json\r\n\r\n")
}

/// The next page of an answer. The agent sends a page at once.
pub(crate) fn next_page(mut stream: &UnixStream) -> String {
    let mut space = [0; 4_096];
    // With a time-out, a read is not restarted after a signal, such as the SIGCHLD of another test.
    let len = loop {
        match stream.read(&mut space) {
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => {}
            read => break read.unwrap(),
        }
    };
    String::from_utf8_lossy(&space[..len]).into()
}

/// The token in an answer that grants a lock.
pub(crate) fn token_in(page: &str) -> u64 {
    let (_, rest) = page.split_once("\"token\":").unwrap_or_else(|| panic!("{page}"));
    rest.split(',').next().unwrap().parse().unwrap()
}
