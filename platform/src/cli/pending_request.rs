//! Sends requests to the agent, and receives the answers. Only [`Requests::send_and_wait`] blocks the caller.

use std::os::fd::{AsFd, BorrowedFd};

use midge::{Duration, Instant};
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::response::{BUFFER_BYTES, Broken, Response};
use super::{client, connection};
use crate::clock::monotonic::now_and_slept;
use crate::http::{PAGE_BYTES, TextBuffer};
use crate::programs::job::{Answer, Moment, Silence};
use crate::sys::os;
use crate::sys::socket::{Socket, SocketPath};

/// The greatest length of an answer with its head, in bytes.
const ANSWER_BYTES: usize = PAGE_BYTES + 512;

/// The agent has this long to answer, plus the time for which it may wait for other nodes.
pub(super) const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The pause before a busy agent gets a request again.
const BUSY_PAUSE_MS: u8 = 50;

/// Requests to the agent, one at a time.
#[derive(Debug)]
pub(super) struct Requests {
    path: SocketPath,
    pending: Option<PendingRequest>,
    /// When the next request is due, if none is pending.
    pub(super) next: Instant,
    give_up_at: Instant,
    /// Why the last request has no answer; `None` if it has one.
    pub(super) silence: Option<Silence>,
}

/// An answer of the agent.
#[derive(Debug)]
pub(super) struct Received<'b> {
    pub(super) status: u64,
    pub(super) body: &'b mut [u8],
    /// The time just before the request was sent.
    pub(super) sent_at: Moment,
}

impl Requests {
    /// The first request is due at once.
    pub(super) fn new(path: SocketPath) -> Self {
        Self { path, pending: None, next: Instant::ZERO, give_up_at: Instant::ZERO, silence: None }
    }

    /// Returns the answer to the pending request if it has arrived. If the answer is late or malformed, gives up the
    /// request.
    pub(super) fn receive<'b>(
        &mut self,
        now: Instant,
        space: &'b mut [u8; PAGE_BYTES],
    ) -> Option<Received<'b>> {
        let request = self.pending.as_mut()?;
        let sent_at = request.sent_at;
        let answer = request.read(space);
        if matches!(answer, Ok(None)) && now < self.give_up_at {
            return None;
        }
        self.pending = None;
        self.silence = match answer {
            Ok(Some(_)) => None,
            Err(Broken::Nonsense) => Some(Silence::OtherProgram),
            _ => Some(Silence::NoAnswer),
        };
        let (status, body) = answer.ok()??;
        Some(Received { status, body, sent_at })
    }

    /// Gives up the pending request. The next one is due at once.
    pub(super) fn abandon(&mut self) {
        (self.pending, self.next) = (None, Instant::ZERO);
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.pending.is_none() && self.next <= now
    }

    /// Sends a request. `start` is its beginning, such as `GET /v1/leader`. Returns [`Answer::NoAgent`] if there is no
    /// agent.
    pub(super) fn send(
        &mut self,
        now: Instant,
        start: &TextBuffer<'_>,
        timeout: Duration,
    ) -> Option<Answer> {
        self.give_up_at = now + timeout;
        match PendingRequest::send(&self.path, start) {
            Ok(request) => self.pending = Some(request),
            Err(Errno::ENOENT | Errno::ECONNREFUSED) => {
                self.silence = Some(Silence::NoAgent);
                return Some(Answer::NoAgent);
            }
            Err(Errno::EACCES) => self.silence = Some(Silence::NoAccess),
            Err(_) => self.silence = Some(Silence::NoConnection),
        }
        None
    }

    /// Sends a request, and waits for the answer. If the agent is busy, sends the request again, until
    /// [`ANSWER_TIMEOUT`] has passed.
    pub(super) fn send_and_wait(&mut self, start: &TextBuffer<'_>) {
        let until = os::now() + ANSWER_TIMEOUT;
        while self.send(os::now(), start, ANSWER_TIMEOUT).is_none() {
            let mut is_done = false;
            while let Some(source) = self.source() {
                let left_ms = self.give_up_at.since(os::now()).as_millis() + 1;
                let mut fds = [PollFd::new(source, PollFlags::POLLIN)];
                let _ =
                    poll(&mut fds, PollTimeout::from(u16::try_from(left_ms).unwrap_or(u16::MAX)));
                is_done = self
                    .receive(os::now(), &mut [0; PAGE_BYTES])
                    .is_some_and(|received| received.status < 500);
            }
            if is_done || os::now() >= until {
                return;
            }
            let _ = poll(&mut [], BUSY_PAUSE_MS);
        }
    }

    /// When to call `receive` or `send` again, unless `source` is readable earlier.
    pub(super) fn poll_timeout(&self) -> Instant {
        if self.pending.is_some() { self.give_up_at } else { self.next }
    }

    /// Becomes readable when the answer comes.
    pub(super) fn source(&self) -> Option<BorrowedFd<'_>> {
        self.pending.as_ref().map(|request| request.socket.as_fd())
    }
}

#[derive(Debug)]
struct PendingRequest {
    sent_at: Moment,
    socket: Socket,
    answer: [u8; ANSWER_BYTES],
    len: usize,
}

impl PendingRequest {
    /// Sends a request to the agent at this path.
    ///
    /// # Errors
    /// Those of connect(2) and send(2). `ECONNREFUSED` and `ENOENT` mean that there is no agent.
    fn send(path: &SocketPath, start: &TextBuffer<'_>) -> Result<Self, Errno> {
        let sent_at = now_and_slept();
        let socket = connection::connect(path)?;
        let mut space = [0; client::REQUEST_BYTES];
        let mut request = TextBuffer::new(&mut space);
        request.push(start.written());
        request.push(b" HTTP/1.1\r\nHost: midge\r\nConnection: close\r\n\r\n");
        socket.send(request.written())?;
        Ok(Self { sent_at, socket, answer: [0; _], len: 0 })
    }

    /// Reads the status and the body of the answer. Returns `None` while the answer is incomplete.
    ///
    /// # Errors
    /// The agent has ended, or the answer is malformed.
    fn read<'b>(&mut self, body: &'b mut [u8]) -> Result<Option<(u64, &'b mut [u8])>, Broken> {
        loop {
            match self.socket.receive(&mut self.answer[self.len..]) {
                Ok(0) => break,
                Ok(len) => self.len += len,
                Err(Errno::EAGAIN) => return Ok(None),
                Err(Errno::EINTR) => {}
                // A program that answers without reading the request resets the connection.
                Err(Errno::ECONNRESET) if self.len > 0 => break,
                Err(error) => return Err(Broken::System(error)),
            }
        }
        let mut rest = &self.answer[..self.len];
        let mut source = |space: &mut [u8]| {
            let len = rest.len().min(space.len());
            space[..len].copy_from_slice(&rest[..len]);
            rest = &rest[len..];
            Ok(len)
        };
        let mut buffer = [0; BUFFER_BYTES];
        let response = Response::read(&mut source, &mut buffer)?;
        Ok(Some((response.status, response.beginning(body)?)))
    }
}
