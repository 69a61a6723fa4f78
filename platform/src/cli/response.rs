//! Reads HTTP/1.1 responses (RFC 9112) of the local agent, piece by piece.
//!
//! This code supports only the parts of HTTP that the agent uses.

use nix::errno::Errno;

use super::Failure;
use crate::sys::text::{cut, parse_hex, parse_number, parts, same_word, trim};

/// The size of the read buffer. A response with a longer line in its head is an error.
pub(super) const BUFFER_BYTES: usize = 4096;

/// Reads the next bytes of the response into a buffer. Returns their number; 0 = the response has ended.
pub(super) type Source<'a> = dyn FnMut(&mut [u8]) -> Result<usize, Broken> + 'a;

/// Receives the body piece by piece.
pub(super) type BodySink<'a> = dyn FnMut(&[u8]) -> Result<(), Failure> + 'a;

/// Why a response could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Broken {
    /// The agent did not answer for this many seconds.
    Silent(u16),
    /// The agent is leaving, but has not stopped within this many seconds.
    Leaving(u16),
    /// The response ended too early.
    Ended,
    /// The bytes are no response of a midge agent.
    Nonsense,
    System(Errno),
    /// The function that receives the body has failed, or the agent has refused the request. The command ends with
    /// this exit status.
    Reported(Failure),
}

/// How the end of the body is found.
enum Framing {
    Length(u64),
    Chunked,
    UntilEnd,
}

/// A response whose head has been read.
pub(super) struct Response<'a> {
    pub(super) status: u64,
    framing: Framing,
    input: Input<'a>,
}

impl<'a> Response<'a> {
    pub(super) fn read(
        source: &'a mut Source<'a>,
        buffer: &'a mut [u8; BUFFER_BYTES],
    ) -> Result<Self, Broken> {
        Self::read_head(source, buffer, &mut |_, _| {})
    }

    /// Like [`read`](Self::read), but also passes the name and the value of each header to `on_header`.
    pub(super) fn read_head(
        source: &'a mut Source<'a>,
        buffer: &'a mut [u8; BUFFER_BYTES],
        on_header: &mut dyn FnMut(&str, &str),
    ) -> Result<Self, Broken> {
        let mut input = Input { source, buffer, start: 0, end: 0 };
        let status = parse_status(input.line()?).ok_or(Broken::Nonsense)?;
        let mut framing = Framing::UntilEnd;
        loop {
            let line = input.line()?;
            if line.is_empty() {
                return Ok(Self { status, framing, input });
            }
            let (name, value) = cut(line, b':').ok_or(Broken::Nonsense)?;
            on_header(name, value.trim_start_matches(' '));
            if same_word(name.as_bytes(), b"content-length") {
                let length = parse_number(trim(value.as_bytes())).ok_or(Broken::Nonsense)?;
                framing = Framing::Length(length);
            } else if same_word(name.as_bytes(), b"transfer-encoding") {
                framing = Framing::Chunked;
            }
        }
    }

    pub(super) fn body(mut self, sink: &mut BodySink<'_>) -> Result<(), Broken> {
        match self.framing {
            Framing::Length(length) => self.input.pass(length, sink),
            Framing::Chunked => self.input.pass_chunks(sink),
            Framing::UntilEnd => match self.input.pass(u64::MAX, sink) {
                Err(Broken::Ended) => Ok(()),
                result => result,
            },
        }
    }

    /// Reads the whole body, and returns as much of its beginning as fits into `space`.
    pub(super) fn beginning(self, space: &mut [u8]) -> Result<&mut [u8], Broken> {
        let mut len = 0;
        self.body(&mut |piece| {
            let n = piece.len().min(space.len() - len);
            space[len..len + n].copy_from_slice(&piece[..n]);
            len += n;
            Ok(())
        })?;
        Ok(&mut space[..len])
    }
}

fn parse_status(line: &str) -> Option<u64> {
    parse_number(line.as_bytes().strip_prefix(b"HTTP/1.1 ")?.get(..3)?)
}

/// The source of a response, and a buffer. The bytes from `start` to `end` have been read, but not used yet.
struct Input<'a> {
    source: &'a mut Source<'a>,
    buffer: &'a mut [u8; BUFFER_BYTES],
    start: usize,
    end: usize,
}

impl Input<'_> {
    /// Reads more bytes into the buffer. Returns `false` at the end of the response.
    fn fill(&mut self) -> Result<bool, Broken> {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        }
        if self.end == BUFFER_BYTES {
            return Err(Broken::Nonsense);
        }
        let n = (self.source)(&mut self.buffer[self.end..])?;
        self.end += n;
        Ok(n > 0)
    }

    /// Reads a line, and returns it without CR LF.
    fn line(&mut self) -> Result<&str, Broken> {
        let mut searched = 0;
        loop {
            let unread = &self.buffer[self.start..self.end];
            if let Some(at) = unread[searched..].iter().position(|b| *b == b'\n') {
                let (start, end) = (self.start, self.start + searched + at);
                self.start = end + 1;
                let line = core::str::from_utf8(&self.buffer[start..end]);
                let line = line.map_err(|_| Broken::Nonsense)?;
                return Ok(line.trim_suffix('\r'));
            }
            searched = unread.len();
            if !self.fill()? {
                return Err(Broken::Ended);
            }
        }
    }

    /// Passes the next `length` bytes to the sink.
    fn pass(&mut self, mut length: u64, sink: &mut BodySink<'_>) -> Result<(), Broken> {
        while length > 0 {
            if self.start == self.end && !self.fill()? {
                return Err(Broken::Ended);
            }
            let available = self.end - self.start;
            let n = length.min(available as u64) as usize;
            sink(&self.buffer[self.start..self.start + n]).map_err(Broken::Reported)?;
            self.start += n;
            length -= n as u64;
        }
        Ok(())
    }

    fn pass_chunks(&mut self, sink: &mut BodySink<'_>) -> Result<(), Broken> {
        loop {
            let length = parse_hex(self.line()?).ok_or(Broken::Nonsense)?;
            self.pass(length, sink)?;
            // An empty line follows each chunk, even the last one, whose length is 0.
            if !self.line()?.is_empty() {
                return Err(Broken::Nonsense);
            }
            if length == 0 {
                return Ok(());
            }
        }
    }
}

/// Returns the message in the body of an error response. In JSON, `{"error":"TEXT",...}`, this is TEXT. In plain text,
/// it is the first line. `None` if the JSON string is truncated, the line is empty, or the text is not UTF-8.
pub(super) fn error_text(body: &mut [u8]) -> Option<&str> {
    const START: &[u8] = b"{\"error\":\"";
    if !body.starts_with(START) {
        let first = parts(core::str::from_utf8(body).ok()?, b'\n').next();
        return first.filter(|line| !line.is_empty());
    }
    text_at(body, START.len())
}

/// Decodes a JSON string in `body`. `from` is the position after its opening quote. The decoded text overwrites the
/// beginning of `body`. `None` if the string is truncated or not UTF-8.
pub(super) fn text_at(body: &mut [u8], mut from: usize) -> Option<&str> {
    // A decoded string is never longer than its JSON, so each byte is read before it is overwritten.
    let mut to = 0;
    loop {
        let mut byte = *body.get(from)?;
        from += 1;
        if byte == b'"' {
            return core::str::from_utf8(&body[..to]).ok();
        }
        if byte == b'\\' {
            byte = match *body.get(from)? {
                // Only control characters are escaped as in `\u0007`. The user sees `?` instead.
                b'u' => {
                    from += 4;
                    b'?'
                }
                b'n' | b'r' | b't' => b' ',
                byte => byte,
            };
            from += 1;
        }
        body[to] = byte;
        to += 1;
    }
}

/// Returns the position of a value in JSON. `key` includes the quotes and the colon, as in `"token":`. The last
/// occurrence of the key counts. An earlier one may be a tag of a member, as in `"tags":{"token":"9"},"token":7`.
pub(super) fn find_after(body: &[u8], key: &[u8]) -> Option<usize> {
    body.windows(key.len()).rposition(|window| window == key).map(|at| at + key.len())
}

/// The number that belongs to a key. [`find_after`] says which occurrence of the key counts.
pub(super) fn number_after(body: &[u8], key: &[u8]) -> Option<u64> {
    let rest = body.get(find_after(body, key)?..)?;
    let end = rest.iter().position(|byte| !byte.is_ascii_digit())?;
    parse_number(&rest[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a response from a source that returns at most `most` bytes at a time.
    fn read_in_pieces(bytes: &str, most: usize) -> Result<(u64, String), Broken> {
        let mut rest = bytes.as_bytes();
        let mut source = |space: &mut [u8]| {
            let n = rest.len().min(space.len()).min(most);
            space[..n].copy_from_slice(&rest[..n]);
            rest = &rest[n..];
            Ok(n)
        };
        let mut buffer = [0; BUFFER_BYTES];
        let response = Response::read(&mut source, &mut buffer)?;
        let status = response.status;
        let mut body = Vec::new();
        response.body(&mut |piece| {
            body.extend_from_slice(piece);
            Ok(())
        })?;
        Ok((status, String::from_utf8(body).unwrap()))
    }

    fn read(bytes: &str) -> Result<(u64, String), Broken> {
        let whole = read_in_pieces(bytes, usize::MAX);
        assert_eq!(read_in_pieces(bytes, 1), whole, "{bytes:?}");
        whole
    }

    #[test]
    fn body_is_read_with_every_framing() {
        let answers = [
            "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello",
            "HTTP/1.1 200 OK\r\ncontent-length:5\r\n\r\nhello and more",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n",
            "HTTP/1.1 200 OK\r\n\r\nhello",
        ];
        for answer in answers {
            assert_eq!(read(answer), Ok((200, "hello".into())), "{answer}");
        }
        let long = "x".repeat(3 * BUFFER_BYTES);
        let answer = format!("HTTP/1.1 503 Busy\r\nContent-Length: {}\r\n\r\n{long}", long.len());
        assert_eq!(read(&answer), Ok((503, long)));
    }

    #[test]
    fn incomplete_or_malformed_answer_is_an_error() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nhel\r\n0\r\n\r\n";
        let sized = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello";
        for answer in [chunked, sized] {
            for end in 0..answer.len() {
                assert!(read(&answer[..end]).is_err(), "{:?}", &answer[..end]);
            }
        }
        for answer in [
            "SSH-2.0-OpenSSH\r\n\r\n",
            "HTTP/1.1 OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nno colon\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nab\r\n0\r\n\r\n",
        ] {
            assert!(read(answer).is_err(), "{answer:?}");
        }
        let endless = format!("HTTP/1.1 200 OK\r\nX: {}\r\n\r\n", "x".repeat(BUFFER_BYTES));
        assert!(read(&endless).is_err());
    }

    #[test]
    fn body_that_is_longer_than_the_space_for_it_is_cut() {
        let mut rest = &b"HTTP/1.1 404 Not Found\r\n\r\nhello"[..];
        let mut source = |space: &mut [u8]| {
            let bytes = core::mem::take(&mut rest);
            space[..bytes.len()].copy_from_slice(bytes);
            Ok(bytes.len())
        };
        let mut space = [0; 3];
        let mut buffer = [0; BUFFER_BYTES];
        let response = Response::read(&mut source, &mut buffer).unwrap();
        assert_eq!(response.beginning(&mut space), Ok(&mut b"hel"[..].to_vec()[..]));
    }

    #[test]
    fn text_of_an_error_is_found() {
        let text = |object: &str| error_text(&mut object.as_bytes().to_vec()).map(String::from);
        let object = r#"{"error":"no \"such\" ü\\ \u0007thing\n","code":"not_found"}"#;
        assert_eq!(text(object).as_deref(), Some(r#"no "such" ü\ ?thing "#));
        assert_eq!(text("busy, try again\n\n").as_deref(), Some("busy, try again"));
        for cut in ["", "\n", r#"{"error":"x"#, r#"{"error":"x\"#, r#"{"error":"\u00"#] {
            assert_eq!(text(cut), None, "{cut}");
        }
    }
}
