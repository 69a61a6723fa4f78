//! Parses requests (RFC 9112). Beyond what `httparse` checks, this refuses what another parser could read differently,
//! because attackers use such differences to smuggle requests.

use httparse::{Error, Header};

use super::reply::StatusCode;
use super::{HEAD_BYTES, HEADERS};
use crate::sys::text::parse_number;

/// Space for the headers of a request.
pub(super) type Headers<'a> = [Header<'a>; HEADERS];

pub(super) const NO_HEADERS: Headers<'static> = [httparse::EMPTY_HEADER; _];

/// The method of a request. `HEAD` counts as `GET`; only [`Request::head_only`] tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verb {
    /// `GET` or `HEAD`: reads.
    Get,
    /// `POST`: changes something.
    Post,
    /// `PUT`: takes something, such as a lock.
    Put,
    /// `DELETE`: gives back what `PUT` took.
    Delete,
    /// Any other method.
    Other,
}

/// A request, borrowed from the connection's buffer.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The method.
    pub verb: Verb,
    /// The client wants only the head of the answer (`HEAD`).
    pub head_only: bool,
    /// The path up to the `?`, as the client sent it.
    pub path: &'a str,
    /// The text after the `?`, as the client sent it.
    pub query: &'a str,
    /// The body; empty if there is none.
    pub body: &'a [u8],
    /// The number of the listener that accepted the connection.
    pub listener: usize,
    headers: &'a [Header<'a>],
}

impl<'a> Request<'a> {
    /// The values of all headers with this name. The name may be in upper or lower case.
    pub fn header(&self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        self.headers.iter().filter(|it| it.name.eq_ignore_ascii_case(name)).map(|it| it.value)
    }
}

/// Decodes a part of a URL into the beginning of `space`, and leaves the rest there. `%XX` is a byte, and `+` stands for
/// `plus`.
///
/// # Errors
/// What is wrong with the text.
#[inline(never)]
pub fn percent_decode<'s>(
    text: &str,
    plus: u8,
    space: &mut &'s mut [u8],
) -> Result<&'s str, &'static str> {
    const MALFORMED: &str = "not percent-encoded UTF-8";
    let (mut rest, mut len) = (text.bytes(), 0);
    while let Some(byte) = rest.next() {
        let mut digit = || rest.next().and_then(|it| char::from(it).to_digit(16)).ok_or(MALFORMED);
        *space.get_mut(len).ok_or("too long")? = match byte {
            b'%' => (digit()? << 4 | digit()?) as u8,
            b'+' => plus,
            _ => byte,
        };
        len += 1;
    }
    str::from_utf8(space.split_off_mut(..len).unwrap_or_default()).map_err(|_| MALFORMED)
}

/// Searches for the end of a request's head. When more input comes, the search continues where it stopped.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scan {
    /// The input before this byte has been searched.
    searched: usize,
    line_start: usize,
    /// The head has a line that is not empty.
    has_text: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    /// The end has not arrived yet.
    Nothing,
    /// The head ends before this byte.
    End(usize),
    Wrong(Wrong),
}

/// The status and the text of the answer that refuses a request.
pub(super) type Wrong = (StatusCode, &'static str);

impl Scan {
    pub(super) const START: Self = Self { searched: 0, line_start: 0, has_text: false };

    /// Continues the search. `bytes` is all input since the beginning of the request.
    ///
    /// Empty lines before the request line do not end the head (RFC 9112 section 2.2). A line feed without a carriage
    /// return is refused, because only some parsers end a line there.
    pub(super) fn find_end(&mut self, bytes: &[u8]) -> Found {
        let head = &bytes[..bytes.len().min(HEAD_BYTES)];
        while let Some(step) = head[self.searched..].iter().position(|&byte| byte == b'\n') {
            let end = self.searched + step;
            if end == self.line_start || head[end - 1] != b'\r' {
                return Found::Wrong((StatusCode::BadRequest, "a line must end with CR LF"));
            }
            let is_empty = end - 1 == self.line_start;
            self.searched = end + 1;
            self.line_start = end + 1;
            if is_empty && self.has_text {
                return Found::End(end + 1);
            }
            self.has_text |= !is_empty;
        }
        self.searched = head.len();
        if head.len() == HEAD_BYTES {
            return Found::Wrong((StatusCode::HeadTooLarge, "the request head exceeds 4096 bytes"));
        }
        Found::Nothing
    }
}

#[derive(Debug)]
pub(super) struct Head<'a> {
    /// The request, without its body.
    pub(super) request: Request<'a>,
    /// The client speaks HTTP/1.0, so it does not understand chunked answers.
    pub(super) speaks_http_1_0: bool,
    /// The connection ends after the answer.
    pub(super) close: bool,
    /// The client waits for `100 Continue` before it sends the body.
    pub(super) expects_continue: bool,
    /// The value of `Content-Length`.
    pub(super) body_bytes: usize,
    pub(super) is_chunked: bool,
}

/// Parses a complete head, which [`Scan`] has found.
pub(super) fn parse<'i, 'h>(head: &'i [u8], space: &'h mut Headers<'i>) -> Result<Head<'h>, Wrong> {
    let mut parsed = httparse::Request::new(space);
    parsed.parse(head).map_err(|error| match error {
        Error::TooManyHeaders => (StatusCode::HeadTooLarge, "more than 24 headers"),
        Error::Version => (
            StatusCode::Version,
            "the request line must end with HTTP/1.1 or HTTP/1.0; a space in the target is %20",
        ),
        Error::HeaderName | Error::HeaderValue => bad("a header is malformed"),
        _ => bad("the request line is malformed"),
    })?;
    let (method, target) = (parsed.method.unwrap_or_default(), parsed.path.unwrap_or_default());
    let (speaks_http_1_0, headers) = (parsed.version == Some(0), &*parsed.headers);
    let fields = Fields::read(headers, speaks_http_1_0)?;
    let (path, query) = split_target(target)?;
    let verb = verb_of(method);
    Ok(Head {
        request: Request {
            verb,
            head_only: method == "HEAD",
            path,
            query,
            body: &[],
            listener: 0,
            headers,
        },
        speaks_http_1_0,
        close: fields.close || (speaks_http_1_0 && !fields.keep),
        expects_continue: fields.expects && !speaks_http_1_0,
        body_bytes: fields.body_bytes.unwrap_or(0),
        is_chunked: fields.is_chunked,
    })
}

/// The headers that the server itself obeys.
#[derive(Default)]
struct Fields {
    hosts: u8,
    close: bool,
    keep: bool,
    expects: bool,
    body_bytes: Option<usize>,
    is_chunked: bool,
}

impl Fields {
    fn read(headers: &[Header<'_>], speaks_http_1_0: bool) -> Result<Self, Wrong> {
        let mut fields = Self::default();
        headers.iter().try_for_each(|header| fields.take(header))?;
        // RFC 9112 section 6.1.
        if fields.is_chunked && (fields.body_bytes.is_some() || speaks_http_1_0) {
            return Err(bad("a chunked request needs HTTP/1.1, and no Content-Length"));
        }
        // RFC 9112 section 3.2: a request has one `Host`. HTTP/1.0 may omit it.
        match fields.hosts {
            1 => Ok(fields),
            0 if speaks_http_1_0 => Ok(fields),
            _ => Err(bad("a request needs one Host header")),
        }
    }

    fn take(&mut self, header: &Header<'_>) -> Result<(), Wrong> {
        let is = |name: &str| header.name.eq_ignore_ascii_case(name);
        if is("host") {
            self.hosts += 1;
        } else if is("connection") {
            for token in header.value.split(|&byte| byte == b',') {
                self.close |= token.trim_ascii().eq_ignore_ascii_case(b"close");
                self.keep |= token.trim_ascii().eq_ignore_ascii_case(b"keep-alive");
            }
        } else if is("content-length") {
            // RFC 9112 section 6.3. A second header is refused even if it has the same value.
            if self.body_bytes.is_some() {
                return Err(bad("Content-Length is given more than once"));
            }
            let length = parse_number(header.value).ok_or(bad("Content-Length is not a number"))?;
            self.body_bytes = Some(usize::try_from(length).unwrap_or(usize::MAX));
        } else if is("transfer-encoding") {
            if !header.value.eq_ignore_ascii_case(b"chunked") {
                return Err((StatusCode::NotImplemented, "the only Transfer-Encoding is chunked"));
            }
            if core::mem::replace(&mut self.is_chunked, true) {
                return Err(bad("Transfer-Encoding is given more than once"));
            }
        } else if is("expect") {
            if !header.value.eq_ignore_ascii_case(b"100-continue") {
                return Err((StatusCode::Expectation, "only Expect: 100-continue is understood"));
            }
            self.expects = true;
        }
        Ok(())
    }
}

const fn bad(why: &'static str) -> Wrong {
    (StatusCode::BadRequest, why)
}

fn verb_of(method: &str) -> Verb {
    match method {
        "GET" | "HEAD" => Verb::Get,
        "POST" => Verb::Post,
        "PUT" => Verb::Put,
        "DELETE" => Verb::Delete,
        _ => Verb::Other,
    }
}

/// Splits the target into path and query.
///
/// If the target is a complete URL, its host should replace the header `Host` (RFC 9112 section 3.2.2), but this
/// function ignores it. This is safe: the API needs `Host` only to refuse requests of foreign web pages, and browsers
/// send complete URLs only to proxies.
fn split_target(target: &str) -> Result<(&str, &str), Wrong> {
    let path = match target.strip_prefix("http://") {
        Some(rest) => {
            let at = rest.bytes().position(|byte| byte == b'/' || byte == b'?');
            at.map_or("/", |at| &rest[at..])
        }
        None => target,
    };
    if !path.starts_with('/') && path != "*" {
        return Err(bad("the request target must begin with a slash"));
    }
    Ok(path.split_once('?').unwrap_or((path, "")))
}
