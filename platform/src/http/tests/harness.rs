//! A server, its clients and a clock in one thread. The test decides what runs next.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::rc::Rc;

use midge::{Duration, Instant};
use nix::errno::Errno;

use super::super::*;
use crate::sys::poll::{Events, Poll, Token};
use crate::sys::socket::Socket;

/// An application with a clock. [`World`] sets this clock before each run of the server.
pub(crate) trait Timed: App {
    fn set_now(&mut self, now: Instant);
}

/// A listener for socket pairs: the server gets one end of each pair, and a [`Client`] has the other end.
pub(crate) struct PairListener {
    queue: Rc<RefCell<Queue>>,
    /// A byte in this stream makes the listener readable.
    wake_receiver: UnixStream,
}

type Queue = VecDeque<Result<Socket, Errno>>;

impl Listener for PairListener {
    fn accept(&self) -> Result<Socket, Errno> {
        let next = self.queue.borrow_mut().pop_front();
        next.unwrap_or_else(|| {
            let _ = (&self.wake_receiver).read(&mut [0; 64]);
            Err(Errno::EAGAIN)
        })
    }
}

impl AsFd for PairListener {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.wake_receiver.as_fd()
    }
}

/// Hands connections and errors to a [`PairListener`].
struct Connector {
    queue: Rc<RefCell<Queue>>,
    wake_sender: UnixStream,
}

impl Connector {
    fn new() -> (PairListener, Self) {
        let queue = Rc::default();
        let (wake_receiver, wake_sender) = UnixStream::pair().unwrap();
        wake_receiver.set_nonblocking(true).unwrap();
        (PairListener { queue: Rc::clone(&queue), wake_receiver }, Self { queue, wake_sender })
    }

    fn offer(&mut self, stream: Result<Socket, Errno>) {
        self.queue.borrow_mut().push_back(stream);
        assert_eq!(self.wake_sender.write(b"!").unwrap(), 1);
    }
}

pub(crate) struct World<A> {
    poll: Poll,
    events: Events,
    pub(crate) server: Server<'static, PairListener>,
    connectors: [Connector; LISTENERS],
    pub(crate) app: A,
    pub(crate) now: Instant,
}

impl<A: Timed> World<A> {
    pub(crate) fn with(app: A) -> Self {
        let poll = Poll::new().unwrap();
        let (listeners, connectors): (Vec<_>, Vec<_>) =
            (0..LISTENERS).map(|_| Connector::new()).unzip();
        let listeners = listeners.into_iter().map(Some).collect::<Vec<_>>().try_into();
        let listeners: [Option<PairListener>; LISTENERS] = listeners.ok().unwrap();
        let connectors = connectors.try_into().ok().unwrap();
        let buffers = Box::leak(Box::new(Buffers::EMPTY));
        let server = Server::new(listeners, buffers, &poll, Token(5)).unwrap();
        let events = Events::new();
        Self { poll, events, server, connectors, app, now: Instant::ZERO }
    }

    /// Opens a connection. The server accepts it in the next [`round`](Self::round).
    pub(crate) fn connect(&mut self) -> Client {
        self.connect_to(0)
    }

    pub(crate) fn connect_to(&mut self, listener: usize) -> Client {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        theirs.set_nonblocking(true).unwrap();
        self.connectors[listener].offer(Ok(OwnedFd::from(theirs).into()));
        Client { stream: ours, received: Vec::new(), ended: false }
    }

    /// Makes the first listener return this connection or error to the server.
    pub(crate) fn offer(&mut self, stream: Result<Socket, Errno>) {
        self.connectors[0].offer(stream);
    }

    /// Passes events to the server, then runs it once. Returns whether anything may be left to do.
    pub(crate) fn round(&mut self) -> bool {
        self.poll.wait(&mut self.events, Some(Duration::ZERO)).unwrap();
        let mut busy = false;
        for event in self.events.iter() {
            assert!(self.server.owns(event.token()));
            self.server.handle_event(event);
            busy = true;
        }
        self.round_without_events() || busy
    }

    /// Runs the server once, but does not pass it the events that have come from its clients.
    pub(crate) fn round_without_events(&mut self) -> bool {
        self.app.set_now(self.now);
        self.server.run(self.now, &self.poll, &mut self.app)
    }

    /// Runs the server until it waits for a client or for a deadline.
    pub(crate) fn settle(&mut self) {
        for _ in 0..100_000 {
            if !self.round() {
                return;
            }
        }
        panic!("the server never waits");
    }

    /// Runs the server and reads its answers until no more arrive.
    pub(crate) fn exchange(&mut self, client: &mut Client) {
        loop {
            self.settle();
            if client.read(usize::MAX) == 0 {
                return;
            }
        }
    }

    pub(crate) fn advance_clock(&mut self, time: Duration) {
        self.now += time;
        self.settle();
    }

    pub(crate) fn ask(&mut self, request: &[u8]) -> Client {
        let mut client = self.connect();
        client.send(request);
        self.exchange(&mut client);
        client
    }
}

pub(crate) struct Client {
    stream: UnixStream,
    pub(crate) received: Vec<u8>,
    pub(crate) ended: bool,
}

impl Client {
    /// The bytes must fit into the socket buffer.
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stream.write_all(bytes).unwrap();
    }

    /// Sends what the socket takes. Fails if the socket is full, or closed by the server.
    pub(crate) fn try_send(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.stream.write(bytes)
    }

    /// Reads up to `limit` bytes of what has arrived.
    pub(crate) fn read(&mut self, limit: usize) -> usize {
        let mut space = [0; 16_384];
        let mut sum = 0;
        while sum < limit {
            let want = space.len().min(limit - sum);
            match self.stream.read(&mut space[..want]) {
                Ok(0) => {
                    self.ended = true;
                    break;
                }
                Ok(bytes) => {
                    self.received.extend_from_slice(&space[..bytes]);
                    sum += bytes;
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                // The server has closed the socket without reading all input. This error comes only after the client
                // has read all answers.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {
                    self.ended = true;
                    break;
                }
                Err(error) => panic!("{error}"),
            }
        }
        sum
    }

    /// Reads until the server has closed the connection. Another test may just have forked a process, which has a copy
    /// of the server's socket until it ends. So the end may arrive a moment later than the last byte.
    pub(crate) fn wait_for_end(&mut self) {
        self.stream.set_nonblocking(false).unwrap();
        self.stream.set_read_timeout(Some(std::time::Duration::from_secs(60))).unwrap();
        self.read(usize::MAX);
        assert!(self.ended, "the server keeps the connection open");
    }

    pub(crate) fn half_close(&mut self) {
        self.stream.shutdown(Shutdown::Write).unwrap();
    }

    pub(crate) fn text(&self) -> &str {
        core::str::from_utf8(&self.received).unwrap()
    }

    /// Takes the next complete answer.
    pub(crate) fn take(&mut self) -> Option<Answer> {
        let (answer, len) = Answer::parse(&self.received, self.ended)?;
        self.received.drain(..len);
        Some(answer)
    }

    #[track_caller]
    pub(crate) fn take_only_answer(&mut self) -> Answer {
        let answer = self.take().expect("an answer");
        assert_eq!(self.text(), "", "more bytes follow the answer");
        answer
    }
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) headers: String,
    pub(crate) body: Vec<u8>,
    pub(crate) chunks: usize,
}

impl Answer {
    fn parse(bytes: &[u8], ended: bool) -> Option<(Self, usize)> {
        let head = bytes.windows(4).position(|four| four == b"\r\n\r\n")? + 4;
        let headers = String::from_utf8(bytes[..head].into()).unwrap();
        assert!(headers.starts_with("HTTP/1.1 "), "{headers}");
        let status = headers[9..12].parse().unwrap();
        let rest = &bytes[head..];
        let (body, chunks, len) = if let Some(length) = field(&headers, "Content-Length") {
            let length = length.parse().unwrap();
            (rest.get(..length)?.to_vec(), 0, length)
        } else if field(&headers, "Transfer-Encoding").is_some() {
            unchunk(rest)?
        } else if status == 100 || status == 204 {
            (Vec::new(), 0, 0)
        } else if ended {
            (rest.to_vec(), 0, rest.len())
        } else {
            return None;
        };
        Some((Self { status, headers, body, chunks }, head + len))
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        field(&self.headers, name)
    }

    pub(crate) fn text(&self) -> &str {
        core::str::from_utf8(&self.body).unwrap()
    }
}

fn field<'h>(headers: &'h str, name: &str) -> Option<&'h str> {
    headers.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}

/// Decodes a chunked body. Returns the body, the number of its chunks, and its encoded length in bytes; `None` if the
/// end is missing.
fn unchunk(bytes: &[u8]) -> Option<(Vec<u8>, usize, usize)> {
    let (mut body, mut chunks, mut at) = (Vec::new(), 0, 0);
    loop {
        let line = bytes[at..].windows(2).position(|two| two == b"\r\n")?;
        let digits = core::str::from_utf8(&bytes[at..at + line]).unwrap();
        let length = usize::from_str_radix(digits, 16).unwrap();
        at += line + 2;
        body.extend_from_slice(bytes.get(at..at + length)?);
        at += length;
        assert_eq!(bytes.get(at..at + 2)?, b"\r\n");
        at += 2;
        if length == 0 {
            return Some((body, chunks, at));
        }
        chunks += 1;
    }
}

pub(crate) fn get(path: &str) -> Vec<u8> {
    format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n").into_bytes()
}
