//! Reads the arguments of requests, and refuses wrong ones.

use core::fmt;

use midge::{Address, Duration, Member};

use super::Api;
use crate::discovery::address::{DEFAULT_PORT, parse_address};
use crate::http::{ContentType, Next, Reply, Request, StatusCode};
use crate::sys::text::{cut, parse_decimal, parse_id, parts, same_word};

/// The greatest length of an argument that names a member, in bytes.
pub(super) const NODE_BYTES: usize = 64;

pub(super) type Refusal = (StatusCode, &'static str);

pub(super) const UNKNOWN_MEMBER: Refusal = (StatusCode::NotFound, "there is no such member");

impl<const N: usize> Api<'_, N> {
    /// Finds a member by its address, name or id. An address is returned even if no member has it. If several members
    /// have the name, `is_meant` chooses one of them. If it chooses none or several, the name is refused.
    pub(super) fn find_member(
        &self,
        node: &str,
        is_meant: &dyn Fn(&Member<'_>) -> bool,
    ) -> Result<Address, Refusal> {
        if let Ok(address) = parse_address(node, DEFAULT_PORT) {
            return Ok(address);
        }
        let id = parse_id(node).unwrap_or(0);
        let has_name_or_id = |member: &Member<'_>| {
            member.name == node && !node.is_empty() || member.id == id && id != 0
        };
        let found = || self.node.members(0).map(|(_, member)| member).filter(has_name_or_id);
        match only(&mut found()).or_else(|| only(&mut found().filter(is_meant))) {
            Some(address) => Ok(address),
            None if found().next().is_none() => Err(UNKNOWN_MEMBER),
            None => Err((StatusCode::Conflict, "several members have this name; give an address")),
        }
    }
}

/// The address of the only member; `None` if there are none or several.
fn only<'m>(members: &mut dyn Iterator<Item = Member<'m>>) -> Option<Address> {
    let first = members.next()?.address;
    members.next().is_none().then_some(first)
}

/// The content type of the answer.
pub(super) fn content_type(request: &Request<'_>) -> ContentType {
    if accepts(request, b"text/plain") && !accepts_json(request) {
        ContentType::Text
    } else {
        ContentType::Json
    }
}

pub(super) fn accepts_json(request: &Request<'_>) -> bool {
    accepts(request, b"application/json") || accepts(request, b"application/x-ndjson")
}

pub(super) fn accepts(request: &Request<'_>, name: &[u8]) -> bool {
    let contains = |value: &[u8]| value.windows(name.len()).any(|part| same_word(part, name));
    request.header("accept").any(contains)
}

/// Checks that each argument has one of the `known` names, and a value. If not, writes the error and returns `false`.
/// Otherwise a misspelt name, or an unset variable in a script, would choose the default: for `tag`, everybody.
pub(super) fn accept_arguments(
    request: &Request<'_>,
    known: &str,
    content: ContentType,
    reply: &mut Reply<'_>,
) -> bool {
    // Libraries that build URLs may leave a `?` or `&` with nothing after it. That is no argument.
    for pair in parts(request.query, b'&').filter(|pair| !pair.is_empty()) {
        let (name, value) = cut(pair, b'=').unwrap_or((pair, ""));
        let why: &dyn fmt::Display = if known.is_empty() {
            &"unknown; this request takes no arguments"
        } else if !parts(known, b' ').any(|it| it == name) {
            &format_args!("unknown; this request takes: {known}")
        } else if value.is_empty() {
            &"empty; give a value"
        } else {
            continue;
        };
        refuse(reply, content, StatusCode::BadRequest, ("argument", name), why);
        return false;
    }
    true
}

/// Whether an argument is on (`NAME=1`) or off (`NAME=0` or missing). `None` if it has another value.
#[inline(never)]
pub(super) fn read_switch(request: &Request<'_>, name: &str) -> Option<bool> {
    match request.argument(name, &mut [0; 4]) {
        Ok(None | Some("0")) => Some(false),
        Ok(Some("1")) => Some(true),
        _ => None,
    }
}

/// Reads a number of seconds, such as `30` or `0.5`. `None` if it is malformed, or more than 366 days.
pub(super) fn read_seconds(
    request: &Request<'_>,
    name: &str,
    default: Duration,
) -> Option<Duration> {
    let mut space = [0; 32];
    let given = request.argument(name, &mut space).ok()?;
    // A second has 1,000,000 microseconds.
    given.map_or(Some(default), |seconds| parse_decimal(seconds, 1_000_000))
}

/// Reads a required argument. If it is missing, the answer is the error `missing`. If it is malformed, the answer says
/// why.
#[inline(never)]
pub(super) fn read_required<'s>(
    request: &Request<'_>,
    name: &str,
    space: &'s mut [u8],
    content: ContentType,
    reply: &mut Reply<'_>,
    missing: &str,
) -> Option<&'s str> {
    match request.argument(name, space) {
        Ok(Some(value)) => return Some(value),
        Ok(None) => reply.error(StatusCode::BadRequest, content, &missing),
        Err(error) => {
            let why = format_args!("{name}: {error}");
            reply.error(StatusCode::BadRequest, content, &why);
        }
    }
    None
}

#[inline(never)]
pub(super) fn refuse(
    reply: &mut Reply<'_>,
    content: ContentType,
    status: StatusCode,
    (name, value): (&str, &str),
    why: &dyn fmt::Display,
) {
    reply.error(status, content, &format_args!("{name} '{}': {why}", beginning_of(value)));
}

pub(super) fn refuse_with(
    reply: &mut Reply<'_>,
    content: ContentType,
    (status, why): Refusal,
) -> Next {
    reply.error(status, content, &why);
    Next::Done
}

#[inline(never)]
pub(super) fn refuse_query(
    request: &Request<'_>,
    reply: &mut Reply<'_>,
    content: ContentType,
    why: &'static str,
) {
    let query = beginning_of(request.query);
    reply.error(StatusCode::BadRequest, content, &format_args!("'{query}': {why}"));
}

/// An error repeats at most 64 characters of a client's text.
fn beginning_of(text: &str) -> &str {
    match text.char_indices().nth(64) {
        Some((end, _)) => &text[..end],
        None => text,
    }
}
