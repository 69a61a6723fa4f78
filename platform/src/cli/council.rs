//! The commands about the leader and its voters: `leader`, `voters`, `transfer`, `config`, `recover`.

use super::client::{ask, content_type, get, push_argument, show, start_request};
use super::leadership::says_yes;
use super::options::{Options, Value};
use super::{Failure, client, write};
use crate::http::PAGE_BYTES;
use crate::sys::lines::trim;
use crate::sys::text::{Excerpt, cut, parse_number};

/// `leader --check` prints nothing: the exit status is the answer.
pub(super) fn leader(options: &Options) -> Result<(), Failure> {
    let mut space = [0; client::REQUEST_BYTES];
    let mut request = start_request(&mut space, "GET /v1/leader?for=");
    request.number(options.last("for").map_or(Ok(0), |value| milliseconds(&value))?);
    request.push(if options.has("confirm") { b"&confirm=1" } else { b"" });
    if !options.has("check") {
        return show(options, &request);
    }
    let mut space = [0; PAGE_BYTES];
    let answer = get(options, &request, &mut space)?;
    says_yes(answer).ok_or(Failure::No)
}

/// A time such as `2s` or `500ms`.
fn milliseconds(value: &Value) -> Result<u64, Failure> {
    let text = value.text;
    let (number, factor) = match (text.strip_suffix("ms"), text.strip_suffix('s')) {
        (Some(number), _) => (number, 1),
        (None, Some(number)) => (number, 1_000),
        (None, None) => ("", 0),
    };
    let number = parse_number(number.as_bytes());
    let ms = number.map(|number| number.saturating_mul(factor)).filter(|ms| *ms <= 600_000);
    ms.ok_or_else(|| {
        Failure::usage(format_args!("{value} is no time like 2s or 500ms, up to 10 minutes"))
    })
}

pub(super) fn voters(options: &Options) -> Result<(), Failure> {
    show(options, &start_request(&mut [0; client::REQUEST_BYTES], "GET /v1/voters"))
}

pub(super) fn transfer(options: &Options) -> Result<(), Failure> {
    let node = options.operands().next();
    // `midge transfer "$NODE"` gives an empty name if `NODE` is not set.
    if node.is_some_and(|node| trim(node).is_empty()) {
        return Err(Failure::usage(format_args!(
            "NODE: `` is empty; name a voter, or leave out NODE to let the leader choose"
        )));
    }
    let start = if node.is_some() { "POST /v1/transfer?to=" } else { "POST /v1/transfer" };
    client::send_change(options, start, node.unwrap_or_default())
}

/// Runs `config get` and `config set`. If one of the given values is invalid, `config set` changes nothing.
pub(super) fn config(options: &Options) -> Result<(), Failure> {
    let mut space = [0; client::REQUEST_BYTES];
    let mut operands = options.operands();
    let verb = operands.next();
    let mut changes = operands.peekable();
    match (verb, changes.peek()) {
        (None | Some("get"), None) => {
            return show(options, &start_request(&mut space, "GET /v1/config"));
        }
        (Some("set"), Some(_)) => {}
        _ => {
            return Err(Failure::usage(format_args!("say `config get` or `config set KEY=VALUE`")));
        }
    }
    let mut request = start_request(&mut space, "POST /v1/config");
    let mut separator = "?";
    for change in changes.map(trim) {
        if cut(change, b'=').is_none() {
            return Err(Failure::usage(format_args!("`{}` is not KEY=VALUE", Excerpt(change))));
        }
        push_argument(&mut request, core::mem::replace(&mut separator, "&"), change);
    }
    ask(options, &request, content_type(options), &mut write)
}

/// No environment variable can set `--force`.
pub(super) fn recover(options: &Options) -> Result<(), Failure> {
    let is_forced = options.last("force").is_some_and(|value| !value.from_environment);
    let mut space = [0; client::REQUEST_BYTES];
    match (options.has_unless("plan", "force"), is_forced) {
        (true, false) => show(options, &start_request(&mut space, "GET /v1/recover")),
        (false, true) => {
            let request = start_request(&mut space, "POST /v1/recover?force=1");
            ask(options, &request, content_type(options), &mut write)
        }
        _ => Err(Failure::usage(format_args!(
            "give --plan first, then --force if the plan is right"
        ))),
    }
}
