//! An open connection to the socket of an agent, for one request after another.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

pub(crate) struct Connection(BufReader<UnixStream>);

/// The answer to a request that has succeeded.
pub(crate) struct Answer {
    head: String,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

impl Connection {
    /// `timeout` is the longest wait for an answer.
    pub(crate) fn open(socket: &Path, timeout: Option<Duration>) -> io::Result<Self> {
        let stream = UnixStream::connect(socket)?;
        stream.set_read_timeout(timeout)?;
        Ok(Self(BufReader::new(stream)))
    }

    /// `start` is the method and the path. An answer with a status other than 2xx is an error.
    pub(crate) fn ask(&mut self, start: &str, body: &str) -> io::Result<Answer> {
        let length = body.len();
        let request =
            format!("{start} HTTP/1.1\r\nHost: x\r\nContent-Length: {length}\r\n\r\n{body}");
        self.0.get_mut().write_all(request.as_bytes())?;
        let mut answer = Answer { head: String::new(), body: String::new() };
        while !answer.head.ends_with("\r\n\r\n") {
            answer.head += &self.read_line()?;
        }
        let body = match answer.header("Content-Length") {
            Some(length) => self.read(length.parse().map_err(io::Error::other)?)?,
            None if answer.header("Transfer-Encoding").is_some() => self.read_chunks()?,
            None => Vec::new(),
        };
        answer.body = String::from_utf8(body).map_err(io::Error::other)?;
        if answer.head.starts_with("HTTP/1.1 2") {
            return Ok(answer);
        }
        Err(io::Error::other(format!("{start}: {}", answer.body)))
    }

    fn read_chunks(&mut self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let line = self.read_line()?;
            let length = usize::from_str_radix(line.trim_end(), 16).map_err(io::Error::other)?;
            body.extend(self.read(length)?);
            self.read_line()?;
            if length == 0 {
                return Ok(body);
            }
        }
    }

    fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        match self.0.read_line(&mut line)? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(line),
        }
    }

    fn read(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.0.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}
