//! The commands that send a request to the agent on this host, such as `midge members`.
//!
//! The agent formats its answers, so a command only prints them.

use core::fmt;

use midge::config::validate_tags;
use midge::{ConfigError, JoinError};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::unistd::isatty;

use super::connection::{
    LEAVE_TIMEOUT_SECS, TIMEOUT_SECS, connect_to_agent, explain, receive, receive_from_leaving,
    send_all,
};
use super::options::{Options, Value};
use super::response::{BUFFER_BYTES, BodySink, Broken, Response, Source, error_text};
use super::{Failure, write};
use crate::discovery::address::{DEFAULT_PORT, parse_target};
use crate::http::{PAGE_BYTES, TextBuffer};
use crate::sys::lines::{items, trim};
use crate::sys::logger::complain;
use crate::sys::os;
use crate::sys::socket::Socket;
use crate::sys::text::{Excerpt, cut, parts};

const WATCH_INTERVAL_MS: u16 = 1_000;

/// Room for the method and the target of a request, such as `GET /v1/stats`, in bytes.
pub(super) const REQUEST_BYTES: usize = 1_792;
/// Room for the rest of the request's head, in bytes.
const REST_BYTES: usize = 128;

const CLEAR_SCREEN: &[u8] = b"\x1b[H\x1b[2J";

pub(super) fn members(options: &Options) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let mut request = start_request(&mut space, "GET /v1/members?");
    // On the command line, `--json` overrides `MIDGE_QUIET`, and `--quiet` overrides `MIDGE_JSON`.
    match (options.has_unless("quiet", "json"), options.has_unless("json", "quiet")) {
        (true, true) => {
            return Err(Failure::usage(format_args!(
                "--quiet prints no JSON: give only one of --quiet and --json"
            )));
        }
        // With `quiet=1`, the agent answers in text, even if the request asks for JSON because of `MIDGE_JSON`.
        (true, false) => request.push(b"quiet=1"),
        (false, _) => {}
    }
    list_argument(options, "state", "&state=", &mut request)?;
    list_argument(options, "tag", "&tag=", &mut request)?;
    show(options, &request)
}

pub(super) fn stats(options: &Options) -> Result<(), Failure> {
    show(options, &start_request(&mut [0; REQUEST_BYTES], "GET /v1/stats"))
}

/// `status --check` prints nothing: the exit status is the answer.
pub(super) fn status(options: &Options) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let request = start_request(&mut space, "GET /v1/status");
    if !options.has("check") {
        return show(options, &request);
    }
    let mut space = [0; PAGE_BYTES];
    let status = get(options, &request, &mut space)?;
    // `contains` cannot find these texts in a name or a tag, because quotes are escaped there. Without a council, the
    // answer has no `valid`, and the cluster needs no leader.
    let is_led = !contains(status, b"\"valid\":\"no\"");
    // A leader with a valid lease passes the check even if `joined` is false: it may be the only live member.
    let has_joined = contains(status, b"\"joined\":true") || contains(status, b"\"valid\":\"yes\"");
    // An operator who restarts one voter after the other has to wait until this one can vote again.
    let waits =
        [&b"\"awaits_disk\":true"[..], b"\"awaits_clock\":true", b"\"awaits_replacement\":true"]
            .iter()
            .any(|it| contains(status, it));
    if has_joined && is_led && !waits { Ok(()) } else { Err(Failure::No) }
}

/// Gets a short answer in JSON.
pub(super) fn get<'s>(
    options: &Options,
    request: &TextBuffer<'_>,
    space: &'s mut [u8; PAGE_BYTES],
) -> Result<&'s [u8], Failure> {
    let mut len = 0;
    ask(options, request, JSON, &mut |piece| {
        // The answers of the agent fit.
        if let Some(place) = space.get_mut(len..len + piece.len()) {
            place.copy_from_slice(piece);
            len += piece.len();
        }
        Ok(())
    })?;
    Ok(&space[..len])
}

#[inline(never)]
pub(super) fn contains(answer: &[u8], what: &[u8]) -> bool {
    answer.windows(what.len()).any(|window| window == what)
}

/// Prints events until the agent has left.
pub(super) fn events(options: &Options) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let mut request = start_request(&mut space, "GET /v1/events?");
    if let Some(since) = options.last("since") {
        push_argument(&mut request, "since=", since.text);
    }
    // An empty line only shows that the agent is alive, so it is not printed. Instead, `check_reader` finds out whether
    // the reader of the output has gone.
    let mut at_start = true;
    ask(options, &request, content_type(options), &mut |piece| {
        let is_empty_line = at_start && piece == b"\n";
        at_start = piece.ends_with(b"\n");
        if is_empty_line { check_reader(0) } else { write(piece) }
    })
}

pub(super) fn forget(options: &Options) -> Result<(), Failure> {
    options.operands().try_for_each(|member| send_change(options, "POST /v1/forget?node=", member))
}

pub(super) fn log(options: &Options) -> Result<(), Failure> {
    options.operands().try_for_each(|level| send_change(options, "POST /v1/log?level=", level))
}

/// Returns only when the agent has stopped. Then another agent can use its port.
pub(super) fn leave(options: &Options) -> Result<(), Failure> {
    let stream = send_request(options, b"POST /v1/leave?wait=1", TEXT, &[])?;
    receive_until_exit(&stream, &mut report).map_err(explain)
}

/// `tag set KEY=VALUE ...`, `tag rm KEY ...`, and `tag`, which shows the tags.
pub(super) fn tag(options: &Options) -> Result<(), Failure> {
    let mut operands = options.operands();
    let start = match (operands.next(), operands.next()) {
        (Some("set"), Some(_)) => "POST /v1/tags?set=",
        (Some("rm"), Some(_)) => "POST /v1/tags?remove=",
        (None, _) => {
            let mut space = [0; REQUEST_BYTES];
            return ask(options, &start_request(&mut space, "GET /v1/tags"), TEXT, &mut write);
        }
        _ => return Err(Failure::usage(format_args!("say `tag set KEY=VALUE` or `tag rm KEY`"))),
    };
    // All tags to set are checked before the first one is sent.
    for sends in [false, true] {
        let mut operands = options.operands();
        let sets = operands.next() == Some("set");
        for tag in operands.map(trim) {
            if sends {
                send_change(options, start, tag)?;
            } else if sets && !is_tag(tag) {
                let why: &dyn fmt::Display = if cut(tag, b',').is_some() {
                    &"it has a comma; put spaces between several tags"
                } else {
                    &ConfigError::Tags
                };
                let tag = Excerpt(tag);
                return Err(Failure::usage(format_args!("`{tag}` is no tag: {why}")));
            }
        }
    }
    Ok(())
}

/// Whether a text is exactly one valid tag.
fn is_tag(text: &str) -> bool {
    !text.is_empty() && cut(text, b',').is_none() && validate_tags(text).is_ok()
}

/// All addresses are checked before the first is sent.
pub(super) fn join(options: &Options) -> Result<(), Failure> {
    for sends in [false, true] {
        for operand in options.operands() {
            for host in items(operand) {
                if sends {
                    send_change(options, "POST /v1/join?addr=", host)?;
                    continue;
                }
                let error: &dyn fmt::Display = match parse_target(host, DEFAULT_PORT) {
                    Ok(target) if target.is_usable() => continue,
                    Ok(_) => &JoinError::Unusable,
                    Err(error) => &{ error },
                };
                return Err(Failure::usage(format_args!("`{}`: {error}", Excerpt(host))));
            }
        }
    }
    Ok(())
}

pub(super) const TEXT: &str = "text/plain";
const JSON: &str = "application/json";

pub(super) fn content_type(options: &Options) -> &'static str {
    if options.has("json") { JSON } else { TEXT }
}

#[inline(never)]
pub(super) fn start_request<'s>(space: &'s mut [u8; REQUEST_BYTES], start: &str) -> TextBuffer<'s> {
    let mut request = TextBuffer::new(space);
    request.push(start.as_bytes());
    request
}

/// Appends a percent-encoded argument to the query (RFC 3986 section 3.4).
pub(super) fn push_argument(request: &mut TextBuffer<'_>, name: &str, value: &str) {
    request.push(name.as_bytes());
    for &byte in value.as_bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~=,:[]".contains(&byte) {
            request.push(&[byte]);
        } else {
            request.push(b"%");
            request.hex(u64::from(byte), 2);
        }
    }
}

/// Appends the values of an option that chooses members. An empty item is an error, also the last one. Otherwise,
/// `--tag "$ROLE"` or `--tag "zone=a,$ROLE"` would choose too many members if `ROLE` is not set.
pub(super) fn list_argument(
    options: &Options,
    option: &'static str,
    mut name: &str,
    request: &mut TextBuffer<'_>,
) -> Result<(), Failure> {
    options.for_each_value(option, &mut |value| {
        // The variable `MIDGE_TAG` sets the tags of an agent. It does not choose members.
        if option == "tag" && value.from_environment {
            return Ok(());
        }
        for text in parts(value.text, b',').map(trim) {
            if text.is_empty() {
                let item = Value { text, ..value };
                return Err(Failure::usage(format_args!(
                    "{item} is empty; give a value, also after each comma, or leave out the option"
                )));
            }
            // The name comes before the first value, and a comma before each later one.
            push_argument(request, core::mem::replace(&mut name, ","), text);
        }
        Ok(())
    })
}

/// Sends a request that changes something, and prints the answer.
pub(super) fn send_change(options: &Options, start: &str, value: &str) -> Result<(), Failure> {
    let mut space = [0; REQUEST_BYTES];
    let mut request = start_request(&mut space, "");
    push_argument(&mut request, start, trim(value));
    ask(options, &request, TEXT, &mut report)
}

/// Prints what a command has changed. The command goes on even if nobody reads the output.
pub(super) fn report(bytes: &[u8]) -> Result<(), Failure> {
    match write(bytes) {
        Err(Failure::OutputClosed) => Ok(()),
        result => result,
    }
}

/// Prints the answer to a request; with `--watch`, again and again.
pub(super) fn show(options: &Options, request: &TextBuffer<'_>) -> Result<(), Failure> {
    show_within(TIMEOUT_SECS, options, request)
}

/// Like [`show`], but waits for each piece of the answer for `timeout_secs` at most.
pub(super) fn show_within(
    timeout_secs: u16,
    options: &Options,
    request: &TextBuffer<'_>,
) -> Result<(), Failure> {
    repeat(options, &mut |sink| {
        // The whole answer is read before any of it is printed. A person who reads in a pager is slow, and the agent
        // ends the connection of a slow reader.
        let mut answer = Vec::new();
        ask_with_body(options, request, content_type(options), &[], timeout_secs, &mut |piece| {
            answer.extend_from_slice(piece);
            Ok(())
        })?;
        sink(&answer)
    })
}

/// Prints what `get` writes to its sink; with `--watch`, again and again.
pub(super) fn repeat(
    options: &Options,
    get: &mut dyn FnMut(&mut BodySink<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let watch = options.has("watch");
    // A terminal is cleared before each answer. Files, pipes and dumb terminals get an empty line between the answers.
    let is_dumb = options.environment.variable("TERM") == Some("dumb");
    let clear = watch && !is_dumb && isatty(os::stdout()) == Ok(true);
    let mut before: &[u8] = if clear { CLEAR_SCREEN } else { b"" };
    loop {
        let mut written = Ok(());
        // The terminal is cleared only when the next answer is there.
        let result = get(&mut |piece| {
            written = write(core::mem::take(&mut before)).and_then(|()| write(piece));
            written
        });
        written?;
        if !watch {
            return result;
        }
        // If the agent answers with an error, `--watch` goes on, because the next request may succeed.
        if result != Err(Failure::Failed) {
            result?;
        }
        check_reader(WATCH_INTERVAL_MS)?;
        before = if clear { CLEAR_SCREEN } else { b"\n" };
    }
}

/// Waits for `ms` milliseconds. Returns an error as soon as the program that reads the output has gone.
fn check_reader(ms: u16) -> Result<(), Failure> {
    let mut fds = [PollFd::new(os::stdout(), PollFlags::empty())];
    let has_gone = poll(&mut fds, PollTimeout::from(ms)).is_ok_and(|ended| ended > 0);
    if has_gone { Err(Failure::OutputClosed) } else { Ok(()) }
}

/// Sends a request, and hands the body of the answer to `sink`. If the answer is an error, its text is printed instead.
/// `start` has the method and the target of the request.
#[inline(never)]
pub(super) fn ask(
    options: &Options,
    start: &TextBuffer<'_>,
    accept: &str,
    sink: &mut BodySink<'_>,
) -> Result<(), Failure> {
    ask_with_body(options, start, accept, &[], TIMEOUT_SECS, sink)
}

/// Like [`ask`], but with a body, and with a time limit for each piece of the answer.
pub(super) fn ask_with_body(
    options: &Options,
    start: &TextBuffer<'_>,
    accept: &str,
    body: &[u8],
    timeout_secs: u16,
    sink: &mut BodySink<'_>,
) -> Result<(), Failure> {
    if start.is_overfull() {
        return Err(Failure::usage(format_args!("an argument is too long")));
    }
    let stream = send_request(options, start.written(), accept, body)?;
    receive_response(&mut |space| receive(&stream, space, timeout_secs), sink).map_err(explain)
}

/// Returns the connection on which the answer arrives. `start` has at most [`REQUEST_BYTES`].
fn send_request(
    options: &Options,
    start: &[u8],
    accept: &str,
    body: &[u8],
) -> Result<Socket, Failure> {
    let (stream, _) = connect_to_agent(options)?;
    let mut space = [0; REQUEST_BYTES + REST_BYTES];
    let mut request = TextBuffer::new(&mut space);
    request.push(start);
    request.push(b" HTTP/1.1\r\nHost: midge\r\nContent-Length: ");
    request.number(body.len() as u64);
    request.push(b"\r\nAccept: ");
    request.push(accept.as_bytes());
    request.push(b"\r\n\r\n");
    for part in [request.written(), body] {
        send_all(&stream, part, TIMEOUT_SECS).map_err(explain)?;
    }
    Ok(stream)
}

/// Receives the answer to a leave, and waits until the agent closes the connection. By then, the agent has closed its
/// UDP port, so another agent can use the port.
fn receive_until_exit(stream: &Socket, sink: &mut BodySink<'_>) -> Result<(), Broken> {
    let mut has_answered = false;
    let mut read = |space: &mut [u8]| {
        if core::mem::replace(&mut has_answered, true) {
            receive_from_leaving(stream, space, LEAVE_TIMEOUT_SECS)
        } else {
            receive(stream, space, TIMEOUT_SECS)
        }
    };
    receive_response(&mut read, sink)?;
    read(&mut [0]).map(drop)
}

fn receive_response(source: &mut Source<'_>, sink: &mut BodySink<'_>) -> Result<(), Broken> {
    let mut buffer = [0; BUFFER_BYTES];
    let response = Response::read(source, &mut buffer)?;
    if response.status < 300 {
        return response.body(sink);
    }
    let mut space = [0; PAGE_BYTES];
    let is_usage = response.status == 400;
    let verb = if response.status < 500 { "refuses" } else { "says" };
    print_error(verb, error_text(response.beginning(&mut space)?).unwrap_or_default());
    Err(Broken::Reported(if is_usage { Failure::Usage } else { Failure::Failed }))
}

pub(super) fn print_error(verb: &str, text: &str) {
    let text = if text.is_empty() { "it gives no reason" } else { text };
    complain(format_args!("the agent {verb}: {text}"));
}
