//! The HTTP client: one request to the agent, and its answer. Nothing here blocks.

use core::fmt::{self, Display as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd};

use httparse::Status::{Complete, Partial};
use nix::errno::Errno;
use serde::Deserialize;

use crate::api::types::Error;
use crate::sys::json;
use crate::sys::lines::trim;
use crate::sys::os::Reason;
use crate::sys::socket::Socket;
use crate::sys::text::parse_number;

/// Room for the head of a request. The agent accepts no longer one.
const HEAD_BYTES: usize = 2_048;

/// No answer of the agent has more headers.
const HEADERS: usize = 16;

const READ_BYTES: usize = 4_096;

/// Why a request has no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Broken {
    TooLong,
    Silent,
    Ended,
    /// Another program listens at the socket, such as a `midge-mini`.
    Nonsense,
    System(Errno),
}

impl Broken {
    pub(super) const fn is_no_agent(self) -> bool {
        matches!(self, Self::System(Errno::ENOENT | Errno::ECONNREFUSED))
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooLong => "an argument is too long",
            Self::Silent => "the agent does not answer; it may be stopped or overloaded",
            Self::Ended => "the connection to the agent broke",
            Self::Nonsense => "this is no answer of a midge agent; check the path of --api",
            Self::System(error) => {
                return write!(f, "no connection to the agent: {}", Reason(*error));
            }
        })
    }
}

/// Percent-encodes a text for the target of a request (RFC 3986 section 2.1).
pub(super) struct Encoded<'a>(pub(super) &'a str);

impl fmt::Display for Encoded<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.bytes().try_for_each(|byte| {
            if byte.is_ascii_alphanumeric() || b"-._~=,:[]".contains(&byte) {
                f.write_char(byte.into())
            } else {
                write!(f, "%{:02x}", u64::from(byte))
            }
        })
    }
}

/// What follows in the answer, after the bytes of the body that are announced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Expected {
    #[default]
    Head,
    ChunkSize,
    EndOfChunk,
    Nothing,
}

/// Use one `Call` for all requests of a loop: the heap of this program frees only its last allocation.
#[derive(Debug, Default)]
pub(super) struct Call {
    socket: Option<Socket>,
    /// The head up to `head_end`, the body up to `body_end`, and then bytes that are not decoded yet.
    bytes: Vec<u8>,
    head_end: usize,
    body_end: usize,
    announced: u64,
    expected: Expected,
    /// 0 until the head has come.
    pub(super) status: u16,
}

impl Call {
    /// Sends a request on a new connection. `start` is its method and target.
    pub(super) fn send(
        &mut self,
        socket: Socket,
        start: fmt::Arguments<'_>,
        wants_json: bool,
        body: &[u8],
    ) -> Result<(), Broken> {
        self.bytes.clear();
        (self.head_end, self.body_end, self.announced) = (0, 0, 0);
        (self.expected, self.status) = (Expected::Head, 0);
        let mut head = heapless::String::<HEAD_BYTES>::new();
        let (accept, len) =
            (if wants_json { "application/json" } else { "text/plain" }, body.len());
        write!(
            head,
            "{start} HTTP/1.1\r\nHost: midge\r\nAccept: {accept}\r\nContent-Length: {len}\r\n\r\n"
        )
        .map_err(|_| Broken::TooLong)?;
        // A request fits into the buffer of a new socket. If the agent has closed the connection, its answer says why.
        let _ = socket.send(head.as_bytes()).and_then(|_| socket.send(body));
        self.socket = Some(socket);
        Ok(())
    }

    pub(super) fn close(&mut self) {
        self.socket = None;
    }

    /// Becomes readable when more of the answer comes. `None` without a connection.
    pub(super) fn source(&self) -> Option<BorrowedFd<'_>> {
        self.socket.as_ref().map(AsFd::as_fd)
    }

    /// Reads some of what has arrived. Returns whether the answer is complete.
    pub(super) fn receive(&mut self) -> Result<bool, Broken> {
        let mut space = [0; READ_BYTES];
        match self.socket.as_ref().ok_or(Broken::Ended)?.receive(&mut space) {
            Err(Errno::EAGAIN | Errno::EINTR) => {}
            Ok(0) | Err(_) => return Err(Broken::Ended),
            Ok(len) => self.bytes.extend_from_slice(&space[..len]),
        }
        self.decode()
    }

    pub(super) fn is_complete(&self) -> bool {
        self.expected == Expected::Nothing && self.announced == 0
    }

    fn decode(&mut self) -> Result<bool, Broken> {
        loop {
            let arrived = self.announced.min((self.bytes.len() - self.body_end) as u64);
            self.body_end += arrived as usize;
            self.announced -= arrived;
            let rest = &self.bytes[self.body_end..];
            let framing_bytes = match (self.expected, rest) {
                _ if self.announced > 0 => return Ok(false),
                (Expected::Nothing, _) => return Ok(true),
                (Expected::Head, _) => match self.read_head()? {
                    true => continue,
                    false => return Ok(false),
                },
                (Expected::ChunkSize, _) => match httparse::parse_chunk_size(rest) {
                    Ok(Complete((len, size))) => {
                        self.announced = size;
                        self.expected =
                            if size > 0 { Expected::EndOfChunk } else { Expected::Nothing };
                        len
                    }
                    Ok(Partial) => return Ok(false),
                    Err(_) => return Err(Broken::Nonsense),
                },
                (Expected::EndOfChunk, [b'\r', b'\n', ..]) => {
                    self.expected = Expected::ChunkSize;
                    2
                }
                (Expected::EndOfChunk, [] | [b'\r']) => return Ok(false),
                (Expected::EndOfChunk, _) => return Err(Broken::Nonsense),
            };
            self.remove(self.body_end, framing_bytes);
        }
    }

    /// Returns whether the head is complete.
    fn read_head(&mut self) -> Result<bool, Broken> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        let Complete(len) = head.parse(&self.bytes).map_err(|_| Broken::Nonsense)? else {
            return Ok(false);
        };
        (self.head_end, self.body_end, self.status) = (len, len, head.code.unwrap_or_default());
        if let Some(length) = self.header("content-length") {
            self.announced = parse_number(length.as_bytes()).ok_or(Broken::Nonsense)?;
        }
        let is_chunked = self.header("transfer-encoding").is_some();
        self.expected = if is_chunked { Expected::ChunkSize } else { Expected::Nothing };
        Ok(true)
    }

    pub(super) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS];
        let mut head = httparse::Response::new(&mut headers);
        head.parse(&self.bytes).ok()?;
        let header = head.headers.iter().find(|it| it.name.eq_ignore_ascii_case(name))?;
        str::from_utf8(header.value).ok()
    }

    /// The body so far.
    pub(super) fn body(&self) -> &[u8] {
        &self.bytes[self.head_end..self.body_end]
    }

    pub(super) fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, Broken> {
        json::read(self.body()).ok_or(Broken::Nonsense)
    }

    /// The message of an answer that is an error, in JSON or in text.
    pub(super) fn error(&self) -> impl fmt::Display {
        fmt::from_fn(|f| match self.json::<Error<'_>>() {
            Ok(error) => error.fmt(f),
            Err(_) => f.write_str(trim(str::from_utf8(self.body()).unwrap_or_default())),
        })
    }

    /// Removes the first bytes of the body, so that an endless one needs no endless memory.
    pub(super) fn consume(&mut self, len: usize) {
        self.remove(self.head_end, len);
        self.body_end -= len;
    }

    fn remove(&mut self, at: usize, len: usize) {
        self.bytes.copy_within(at + len.., at);
        self.bytes.truncate(self.bytes.len() - len);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Call {
        pub(in crate::cli) fn answered(status: u16, body: &str) -> Self {
            Self { status, bytes: body.into(), body_end: body.len(), ..Self::default() }
        }
    }

    /// The status and the body; `None` if the answer is incomplete. The result is the same byte by byte.
    fn read(answer: &str) -> Result<Option<(u16, String)>, Broken> {
        let [whole, by_bytes] = [usize::MAX, 1].map(|most| {
            let mut call = Call::default();
            for piece in answer.as_bytes().chunks(most) {
                call.bytes.extend_from_slice(piece);
                if call.decode()? {
                    return Ok(Some((call.status, str::from_utf8(call.body()).unwrap().into())));
                }
            }
            Ok(None)
        });
        assert_eq!(whole, by_bytes, "{answer:?}");
        whole
    }

    const CHUNKED: &str = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n";

    #[test]
    fn answer_is_complete_only_with_its_last_byte() {
        for (answer, status, body) in [
            ("HTTP/1.1 503 Busy\r\ncontent-length:5\r\n\r\nhello", 503, "hello"),
            (&format!("{CHUNKED}003\r\nhel\r\n2\r\nlo\r\n0\r\n"), 200, "hello"),
            ("HTTP/1.1 204 No Content\r\n\r\n", 204, ""),
        ] {
            assert_eq!(read(answer), Ok(Some((status, body.into()))));
            assert_eq!(read(&answer[..answer.len() - 1]), Ok(None));
        }
    }

    #[test]
    fn malformed_answer_is_an_error() {
        for answer in [
            "SSH-2.0-OpenSSH\r\n",
            "HTTP/1.1 200 OK\r\nno colon\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
            &format!("{CHUNKED}x\r\n"),
            &format!("{CHUNKED}1\r\nab\r\n0\r\n\r\n"),
        ] {
            assert_eq!(read(answer), Err(Broken::Nonsense), "{answer:?}");
        }
    }
}
