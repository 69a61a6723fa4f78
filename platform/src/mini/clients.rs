//! Sends the text of `midge-mini status` to the clients of the local socket, one client at a time. `docs/mini.md`
//! describes the text.

use std::os::fd::AsFd;

use midge::{Address, Duration, Instant, Leadership, Node, Validity};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::fail;
use super::options::Options;
use crate::clock::TrueTime;
use crate::runtime::{API, CAPACITY};
use crate::sys::bind::UnixSocket;
use crate::sys::buffer::TextBuffer;
use crate::sys::os::{self, Reason, Slot};
use crate::sys::poll::{Interest, Poll};
use crate::sys::socket::Socket;
use crate::sys::text::printable;

/// The longest line, bytes.
const LINE_BYTES: usize = 133;

/// The text is sent in pages of at most this many bytes.
const PAGE_BYTES: usize = 1_024;

/// `midge-mini status` reads until it finds these bytes: the last line, and the newline before it. The newline is
/// needed, because the line of a member with the name `end` also ends with `end`.
const END: &[u8] = b"\nend\n";

/// The buffer into which `midge-mini status` reads the whole text. Besides a line for each member, the text has five
/// other lines.
static TEXT: Slot<[u8; (CAPACITY + 5) * LINE_BYTES]> = Slot::new([0; _]);

/// If a client takes longer than this to read a page, the node closes the connection.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long `midge-mini status` waits for more text, ms.
const TIMEOUT_MS: u16 = 10_000;

pub(super) struct Clients {
    listener: UnixSocket,
    client: Option<Client>,
    due: Instant,
}

struct Client {
    socket: Socket,
    page: [u8; PAGE_BYTES],
    len: usize,
    sent: usize,
    /// The place in the member table where the next page begins; `None` once the last line is written.
    next: Option<usize>,
    /// The client has to read the page before this instant.
    until: Instant,
}

impl Clients {
    pub(super) fn new(listener: UnixSocket, poll: &Poll) -> Self {
        // `add` fails only for lack of memory. Then new clients wait until another event wakes the loop.
        let _ = poll.add(&listener, API, Interest::Read);
        Self { listener, client: None, due: Instant::ZERO }
    }

    /// When [`run`](Self::run) is due, even if [`Poll`] reports nothing.
    pub(super) fn poll_timeout(&self) -> Instant {
        self.due
    }

    /// Call this after an event of a socket.
    pub(super) fn wake(&mut self) {
        self.due = Instant::ZERO;
    }

    /// Sends the next page, or accepts the next client.
    pub(super) fn run<const N: usize>(
        &mut self,
        now: Instant,
        poll: &Poll,
        node: &mut Node<N>,
        time: &mut TrueTime<'_>,
    ) {
        if now < self.due {
            return;
        }
        self.due = Instant::ZERO;
        let Some(client) = &mut self.client else {
            let Ok(socket) = self.listener.accept() else {
                self.due = Instant::FAR_FUTURE;
                return;
            };
            let _ = poll.add(&socket, API, Interest::ReadWrite);
            self.client = Some(Client::new(socket, now, node, time));
            return;
        };
        if client.sent == client.len {
            client.write_page(now, node);
        }
        match client.socket.send(&client.page[client.sent..client.len]) {
            Ok(sent) if sent > 0 => client.sent += sent,
            Err(Errno::EAGAIN) if now < client.until => self.due = client.until,
            // The client has the whole text, has closed the connection, or reads too slowly.
            _ => self.client = None,
        }
    }
}

impl Client {
    /// Sends the lines about the leader at once, because they may soon be outdated.
    fn new<const N: usize>(
        socket: Socket,
        now: Instant,
        node: &mut Node<N>,
        time: &mut TrueTime<'_>,
    ) -> Self {
        let mut client =
            Self { socket, page: [0; _], len: 0, sent: 0, next: Some(0), until: now + PATIENCE };
        let mut page = TextBuffer::new(&mut client.page);
        time.refresh(node);
        let (now, window) = (os::now(), time.window());
        let Leadership { leader, term, valid } = node.leader(now, window);
        // With the answer `yes`, the client gets a client lease: the next leader waits until this lease is over. `yes`
        // says only that this node leads right now, so a lease of 0 ms is enough.
        let valid = match valid {
            Validity::Unknown => "unknown",
            Validity::Yes(_) if node.grant_client_lease(now, window, 0).is_some() => "yes",
            _ => "no",
        };
        write_leader(&mut page, node, leader, valid, term.token());
        client.len = page.len();
        client.sent = client.socket.send(page.written()).unwrap_or(0);
        client
    }

    /// Writes the next members, or the last line. After the last line, the page stays empty.
    fn write_page<const N: usize>(&mut self, now: Instant, node: &Node<N>) {
        let mut page = TextBuffer::new(&mut self.page);
        if let Some(first) = self.next {
            for (slot, member) in node.members(first) {
                let mark = page.len();
                page.display(&format_args!("member       {} {} ", member.address, member.state));
                write_name(&mut page, member.name);
                if !page.keep(mark) {
                    break;
                }
                self.next = Some(slot + 1);
            }
            if page.is_empty() {
                page.push(&END[1..]);
                self.next = None;
            }
        }
        (self.len, self.sent, self.until) = (page.len(), 0, now + PATIENCE);
    }
}

fn write_name(page: &mut TextBuffer<'_>, name: &str) {
    // The name of a new member may not be known yet.
    let name = if name.is_empty() { "-" } else { name };
    printable(name, &mut |piece| page.push(piece.as_bytes()));
    page.push(b"\n");
}

/// Writes four lines about the leader, like the text of `GET /v1/leader` in `midge agent`.
pub(super) fn write_leader<const N: usize>(
    page: &mut TextBuffer<'_>,
    node: &Node<N>,
    leader: Option<Address>,
    valid: &str,
    token: u64,
) {
    match leader {
        Some(leader) => page.display(&format_args!("leader       {leader}\nname         ")),
        None => page.push(b"leader       -\nname         "),
    }
    let member = leader.and_then(|leader| node.member(leader));
    write_name(page, member.map_or("", |member| member.name));
    page.display(&format_args!("valid        {valid}\ntoken        "));
    match token {
        0 => page.push(b"-"),
        _ => page.display(&token),
    }
    page.push(b"\n");
}

/// Reads the whole text from the running `midge-mini`, before the caller prints any of it. Otherwise, a user with a
/// pager could delay the next page for longer than [`PATIENCE`], and the connection would end.
pub(super) fn ask(options: &Options) -> &'static [u8] {
    let unreachable = |error| -> ! {
        fail(4, format_args!("no midge-mini answers at {}: {}", options.api, Reason(error)))
    };
    let socket =
        Socket::connect_unix(&options.socket_path()).unwrap_or_else(|error| unreachable(error));
    let text = TEXT.take().expect("the program asks once");
    let mut len = 0;
    while !text[..len].ends_with(END) {
        let mut ready = [PollFd::new(socket.as_fd(), PollFlags::POLLIN)];
        // After a time-out, `receive` returns an error.
        let _ = poll(&mut ready, PollTimeout::from(TIMEOUT_MS));
        match socket.receive(&mut text[len..]) {
            Ok(0) => {
                fail(4, format_args!("the answer at {} is incomplete; try again", options.api))
            }
            Ok(more) => len += more,
            Err(error) => unreachable(error),
        }
    }
    &text[..len]
}
