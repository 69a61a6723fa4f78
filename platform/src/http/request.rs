//! Parses requests (RFC 9112). This parser refuses what another parser could read differently, because attackers use
//! such differences to smuggle requests. `docs/decisions/agent.md` says why midge has its own parser.

use core::fmt;

use super::reply::StatusCode;
use super::{HEAD_BYTES, HEADERS};
use crate::sys::text::{cut, parse_number, parts, same_word, trim};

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
    headers: Headers<'a>,
}

/// Why an argument of the query, or a part of the path, cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArgumentError {
    /// The query has the argument more than once.
    Repeated,
    /// The decoded text does not fit into the caller's buffer.
    Long,
    /// A `%` is not followed by two hexadecimal digits, or the decoded bytes are not UTF-8.
    Encoding,
}

impl fmt::Display for ArgumentError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Repeated => "given more than once",
            Self::Long => "too long",
            Self::Encoding => "not percent-encoded UTF-8",
        })
    }
}

impl core::error::Error for ArgumentError {}

impl<'a> Request<'a> {
    /// The values of all headers with this name. The name may be in upper or lower case.
    pub fn header(&self, name: &'a str) -> impl Iterator<Item = &'a [u8]> {
        Named { headers: self.headers, name }
    }

    /// Decodes the argument with this name into `space`. Returns `None` if the query does not have it. `%XX` is a byte,
    /// and `+` is a space, as in HTML forms.
    ///
    /// # Errors
    /// The query has the argument twice, or its value cannot be decoded or is too long.
    pub fn argument<'s>(
        &self,
        name: &str,
        space: &'s mut [u8],
    ) -> Result<Option<&'s str>, ArgumentError> {
        let mut given = None;
        for pair in parts(self.query, b'&') {
            let (key, value) = cut(pair, b'=').unwrap_or((pair, ""));
            if key == name && given.replace(value).is_some() {
                return Err(ArgumentError::Repeated);
            }
        }
        given.map(|value| decode(value, b' ', space)).transpose()
    }

    /// Decodes a part of the path into `space`. `%XX` is a byte, and `+` is a plus.
    ///
    /// # Errors
    /// The text cannot be decoded or is too long.
    pub fn decode<'s>(text: &str, space: &'s mut [u8]) -> Result<&'s str, ArgumentError> {
        decode(text, b'+', space)
    }
}

struct Named<'a> {
    headers: Headers<'a>,
    name: &'a str,
}

impl<'a> Iterator for Named<'a> {
    type Item = &'a [u8];

    #[inline(never)]
    fn next(&mut self) -> Option<&'a [u8]> {
        loop {
            let header = self.headers.next()?;
            if same_word(header.name, self.name.as_bytes()) {
                return Some(header.value);
            }
        }
    }
}

/// Decodes a text into `space`. `plus` is the byte that `+` stands for.
#[inline(never)]
fn decode<'s>(text: &str, plus: u8, space: &'s mut [u8]) -> Result<&'s str, ArgumentError> {
    let mut len = 0;
    let mut rest = text.as_bytes().iter();
    while let Some(&byte) = rest.next() {
        let decoded = match byte {
            b'%' => match (hex(rest.next()), hex(rest.next())) {
                (Some(high), Some(low)) => high << 4 | low,
                _ => return Err(ArgumentError::Encoding),
            },
            b'+' => plus,
            _ => byte,
        };
        *space.get_mut(len).ok_or(ArgumentError::Long)? = decoded;
        len += 1;
    }
    core::str::from_utf8(&space[..len]).map_err(|_| ArgumentError::Encoding)
}

fn hex(digit: Option<&u8>) -> Option<u8> {
    (*digit? as char).to_digit(16).map(|value| value as u8)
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

#[derive(Clone, Copy, Debug)]
struct Header<'a> {
    /// Empty if the line has no colon.
    name: &'a [u8],
    /// Without the spaces and tabs around it.
    value: &'a [u8],
}

/// The header lines of a head, which ends with an empty line.
#[derive(Clone, Copy, Debug)]
struct Headers<'a>(&'a [u8]);

impl<'a> Iterator for Headers<'a> {
    type Item = Header<'a>;

    #[inline(never)]
    fn next(&mut self) -> Option<Header<'a>> {
        let line = take_line(&mut self.0);
        if line.is_empty() {
            return None;
        }
        let colon = line.iter().position(|&byte| byte == b':');
        let (name, value) = line.split_at(colon.unwrap_or(0));
        Some(Header { name, value: trim(value.get(1..).unwrap_or_default()) })
    }
}

/// Removes the next line from `rest`, and returns it without its line break. Returns an empty line at the end of
/// `rest`. [`Scan`] has checked the line breaks.
#[inline(never)]
fn take_line<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let Some(end) = rest.iter().position(|&byte| byte == b'\n') else { return &[] };
    let (line, after) = rest.split_at(end);
    *rest = &after[1..];
    line.trim_suffix(b"\r")
}

impl Header<'_> {
    /// Checks the characters, by RFC 9110 sections 5.1 and 5.5.
    fn check(&self) -> Result<(), Wrong> {
        if !is_token(self.name) || self.name.is_empty() {
            return Err(bad("a header name has an invalid character, or no colon follows it"));
        }
        if self.value.iter().any(|&byte| byte != b'\t' && byte.is_ascii_control()) {
            return Err(bad("a header value has an invalid character"));
        }
        Ok(())
    }
}

/// Parses a complete head, which [`Scan`] has found.
pub(super) fn parse(mut rest: &[u8]) -> Result<Head<'_>, Wrong> {
    let mut line = take_line(&mut rest);
    while line.is_empty() && !rest.is_empty() {
        line = take_line(&mut rest);
    }
    let (method, target, speaks_http_1_0) = split_line(line)?;
    let headers = Headers(rest);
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

/// Returns the method, the target, and whether the version is HTTP/1.0 (RFC 9112 section 3).
fn split_line(line: &[u8]) -> Result<(&str, &str, bool), Wrong> {
    const MALFORMED: Wrong = bad("the request line is malformed");
    let line = core::str::from_utf8(line).map_err(|_| MALFORMED)?;
    let (method, rest) = cut(line, b' ').ok_or(MALFORMED)?;
    let (target, version) = cut(rest, b' ').ok_or(MALFORMED)?;
    let visible = target.bytes().all(|byte| byte.is_ascii_graphic());
    if method.is_empty() || target.is_empty() || !is_token(method.as_bytes()) || !visible {
        return Err(MALFORMED);
    }
    match version {
        "HTTP/1.1" => Ok((method, target, false)),
        "HTTP/1.0" => Ok((method, target, true)),
        // If `version` is too long, the target probably contains a space: in `GET /a b HTTP/1.1`, `version` is
        // `b HTTP/1.1`.
        _ if version.len() > "HTTP/1.1".len() => Err(MALFORMED),
        _ => Err((StatusCode::Version, "the version must be HTTP/1.1 or HTTP/1.0")),
    }
}

/// Whether all characters may be in a token (RFC 9110 section 5.6.2).
fn is_token(text: &[u8]) -> bool {
    text.iter().all(|byte| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(byte))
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
    fn read(headers: Headers<'_>, speaks_http_1_0: bool) -> Result<Self, Wrong> {
        let mut fields = Self::default();
        for (at, header) in headers.enumerate() {
            if at == HEADERS {
                return Err((StatusCode::HeadTooLarge, "more than 24 headers"));
            }
            header.check()?;
            fields.take(&header)?;
        }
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
        let is = |name: &str| same_word(header.name, name.as_bytes());
        if is("host") {
            self.hosts += 1;
        } else if is("connection") {
            for token in header.value.split(|&byte| byte == b',') {
                self.close |= same_word(trim(token), b"close");
                self.keep |= same_word(trim(token), b"keep-alive");
            }
        } else if is("content-length") {
            // RFC 9112 section 6.3. A second header is refused even if it has the same value.
            if self.body_bytes.is_some() {
                return Err(bad("Content-Length is given more than once"));
            }
            let length = parse_number(header.value).ok_or(bad("Content-Length is not a number"))?;
            self.body_bytes = Some(usize::try_from(length).unwrap_or(usize::MAX));
        } else if is("transfer-encoding") {
            if !same_word(header.value, b"chunked") {
                return Err((StatusCode::NotImplemented, "the only Transfer-Encoding is chunked"));
            }
            if core::mem::replace(&mut self.is_chunked, true) {
                return Err(bad("Transfer-Encoding is given more than once"));
            }
        } else if is("expect") {
            if !same_word(header.value, b"100-continue") {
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
    Ok(cut(path, b'?').unwrap_or((path, "")))
}
