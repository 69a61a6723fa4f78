//! Fuzzes the HTTP server of the local API over real socket pairs, with the small application `Echo`.
//!
//! A client sends the input in one to four pieces, and the server runs after each piece. After any input, the server
//! must answer the next client, and the slots of both connections must be free again.
#![no_main]

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

use libfuzzer_sys::fuzz_target;
use midge::{Duration, Instant};
use midge_agent::http::{
    App, Basis, Buffers, ContentType, Cursor, Listener, Next, Reply, Request, Server, StatusCode,
    Verb, percent_decode,
};
use midge_agent::sys::poll::{Events, Poll, Token};
use midge_agent::sys::socket::Socket;
use midge_fuzz::Input;
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socketpair};

/// A listener that accepts the sockets in a queue. Each of them is the server's end of a socket pair. When a byte
/// arrives on the `UnixStream`, the server wakes up and accepts them.
struct SocketQueue(Rc<RefCell<VecDeque<Socket>>>, UnixStream);

impl Listener for SocketQueue {
    fn accept(&self) -> Result<Socket, Errno> {
        let next = self.0.borrow_mut().pop_front();
        next.ok_or_else(|| {
            let _ = (&self.1).read(&mut [0; 64]);
            Errno::EAGAIN
        })
    }
}

impl AsFd for SocketQueue {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.1.as_fd()
    }
}

/// The application. It answers with the path, the body, and the number of `Accept` headers. Its field counts the calls
/// of `holds`. Every fourth call says that a page of the answer is outdated, so that the server asks for this page
/// again.
struct Echo<'w>(&'w mut u32);

/// A cursor with the lengths of the path and the body. Each page must get the same request.
fn cursor(request: &Request<'_>) -> Cursor {
    Cursor { at: (request.path.len() << 16 | request.body.len()) as u64, ..Cursor::default() }
}

impl App for Echo<'_> {
    fn body_limit(&self, request: &Request<'_>) -> Option<usize> {
        (request.verb == Verb::Post).then_some(64)
    }

    fn respond(
        &mut self,
        request: &Request<'_>,
        from: Option<Cursor>,
        reply: &mut Reply<'_>,
    ) -> Next {
        if let Some(from) = from {
            assert_eq!(cursor(request), from, "the request is the same");
            reply.page().push(request.body);
            reply.page().push(b"!");
            return Next::Done;
        }
        let mut space = [0; 32];
        let argument = percent_decode(request.query, b' ', &mut &mut space[..]);
        if argument.is_err() {
            reply.error(StatusCode::BadRequest, ContentType::Json, &"argument");
            return Next::Done;
        }
        let fields = request.header("accept").count();
        reply.set_basis(Basis { kind: 0, until: Instant::FAR_FUTURE });
        let page = reply.begin(StatusCode::Ok, ContentType::Text);
        page.push(request.path.as_bytes());
        page.push(request.body);
        page.push(&[b'0' + (fields % 10) as u8]);
        if request.path.len().is_multiple_of(2) { Next::More(cursor(request)) } else { Next::Done }
    }

    fn holds(&mut self, _: Basis) -> bool {
        *self.0 = self.0.wrapping_add(1);
        !self.0.is_multiple_of(4)
    }
}

struct World {
    poll: Poll,
    events: Events,
    server: Server<'static, SocketQueue>,
    queue: Rc<RefCell<VecDeque<Socket>>>,
    /// A byte here wakes the server.
    waker: UnixStream,
    /// The server's clock. It advances only between the two clients of an input.
    now: Instant,
    /// How often the server has called [`Echo::holds`] since the last client connected.
    holds_calls: u32,
    /// The bytes that a client has read.
    answer: Box<[u8; ANSWER_BYTES]>,
}

/// Larger than all answers to an input.
const ANSWER_BYTES: usize = 65_536;

impl World {
    fn new() -> Self {
        let poll = Poll::new().expect("a poll");
        let queue = Rc::default();
        let (wake_ups, waker) = pair();
        let buffers = Box::leak(Box::new(Buffers::EMPTY));
        let listener = SocketQueue(Rc::clone(&queue), wake_ups);
        let server = Server::new([Some(listener), None, None], buffers, &poll, Token(1))
            .expect("the poll watches the listener");
        let (events, answer) = (Events::new(), Box::new([0; ANSWER_BYTES]));
        Self { poll, events, server, queue, waker, now: Instant::ZERO, holds_calls: 0, answer }
    }

    /// Connects a client. The server accepts it at the next call of `run_server`.
    fn connect(&mut self) -> UnixStream {
        self.holds_calls = 0;
        let (ours, theirs) = pair();
        self.queue.borrow_mut().push_back(OwnedFd::from(theirs).into());
        self.waker.write_all(b"!").expect("there is room");
        ours
    }

    /// Reads all bytes that have arrived.
    fn read(&mut self, client: &mut UnixStream) -> &[u8] {
        let mut len = 0;
        while let Ok(count @ 1..) = client.read(&mut self.answer[len..]) {
            len += count;
        }
        &self.answer[..len]
    }

    fn run_server(&mut self) {
        self.wait_and_run_server(Duration::ZERO);
    }

    /// Waits for an event, at most for the time `wait`. Then runs the server until it has nothing more to do.
    fn wait_and_run_server(&mut self, mut wait: Duration) {
        for _ in 0..10_000 {
            self.poll.wait(&mut self.events, Some(wait)).expect("events");
            wait = Duration::ZERO;
            let mut busy = false;
            for event in self.events.iter() {
                self.server.handle_event(event);
                busy = true;
            }
            if !self.server.run(self.now, &self.poll, &mut Echo(&mut self.holds_calls)) && !busy {
                return;
            }
        }
        panic!("the server is never done");
    }
}

/// The server must notice within this time that a client has closed its socket. It cannot always notice at once: while
/// another process looks at the fuzzer's open files in /proc, the socket stays open.
const CLOSING_MS: u64 = 2_000;

/// A pair of non-blocking sockets.
fn pair() -> (UnixStream, UnixStream) {
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let (one, other) =
        socketpair(AddressFamily::Unix, SockType::Stream, None, flags).expect("a pair");
    (one.into(), other.into())
}

thread_local! {
    /// All inputs share one server, so a later input can show damage that the checks after an earlier one have missed.
    static WORLD: RefCell<World> = RefCell::new(World::new());
}

fuzz_target!(|input: &[u8]| {
    WORLD.with_borrow_mut(|world| {
        let mut client = world.connect();
        let mut input = Input(input);
        let pieces = input.byte() % 4 + 1;
        for piece in (0..pieces).rev() {
            let len = if piece == 0 { usize::MAX } else { usize::from(input.byte()) };
            let _ = client.write(input.bytes(len));
            world.run_server();
            world.read(&mut client);
        }
        drop(client);
        world.now += Duration::from_millis(500);
        let mut other = world.connect();
        other
            .write_all(b"GET /anew HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            .expect("room");
        world.run_server();
        // `Echo` answers with the path, the empty body, and 0 as the number of `Accept` headers.
        let answer = world.read(&mut other);
        assert!(answer.starts_with(b"HTTP/1.1 200 OK\r\n"), "{}", String::from_utf8_lossy(answer));
        assert!(answer.ends_with(b"/anew0"), "{}", String::from_utf8_lossy(answer));
        drop(other);
        world.run_server();
        for _ in 0..CLOSING_MS {
            if world.server.poll_timeout().is_none() {
                return;
            }
            world.wait_and_run_server(Duration::from_millis(1));
        }
        panic!("the slot is not free again");
    });
});
