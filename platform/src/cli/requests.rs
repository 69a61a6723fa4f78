//! The commands that send a request to the agent, such as `midge members`. The agent formats the answers.

use core::fmt::{self, Write as _};

use midge::config::validate_tags;
use midge::limits::MESSAGE_BYTES;
use midge::{ConfigError, Duration, JoinError};
use nix::unistd::read;

use super::call::{Broken, Encoded};
use super::client::{Client, check_reader, explain, report};
use super::options::{Options, Value};
use super::{Failure, write};
use crate::api::types::{Error, Leader, Standing, Valid};
use crate::discovery::address::{DEFAULT_PORT, parse_target};
use crate::sys::json;
use crate::sys::lines::{items, trim};
use crate::sys::os::{self, Reason};
use crate::sys::text::{Excerpt, parse_id};
use midge::council::PROMISE_MS_MAX;

/// A voter may need 25 s and the longest promise to leave, and hooks take their time.
const LEAVE_TIMEOUT: Duration = Duration::from_millis(60_000 + PROMISE_MS_MAX as u64);

/// For keys, the agent asks all members up to six times, and waits up to 46 s each time in the largest cluster.
const KEYS_TIMEOUT: Duration = Duration::from_secs(300);

/// The default of `--timeout`.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// The command waits this much longer for a message than the agent, so that the agent can report the time-out.
const SPARE_TIME: Duration = Duration::from_secs(5);

fn show(options: &Options, start: fmt::Arguments<'_>) -> Result<(), Failure> {
    Client::new(options).show(start)
}

/// Sends a request that changes something, and prints the answer. `value` ends the target.
fn change(options: &Options, start: &str, value: &str) -> Result<(), Failure> {
    report(Client::new(options).ask(format_args!("POST /v1/{start}{}", Encoded(trim(value))))?)
}

/// The end of a query, which grows by arguments.
#[derive(Default)]
struct Query(String);

impl Query {
    fn push(&mut self, before: &str, value: &str) {
        // Writing to a string cannot fail.
        let _ = write!(self.0, "{before}{}", Encoded(value));
    }

    /// Adds the values of an option that chooses members. An empty item is an error, also the last one. Otherwise,
    /// `--tag "zone=a,$ROLE"` would choose too many members if `ROLE` is not set.
    fn push_list(&mut self, options: &Options, name: &str) -> Result<(), Failure> {
        let mut is_first = true;
        // The variable `MIDGE_TAG` sets the tags of an agent. It does not choose members.
        for value in options.all(name).filter(|value| name != "tag" || !value.from_environment) {
            for text in value.text.split(',').map(trim) {
                if text.is_empty() {
                    return Err(Failure::usage(format_args!(
                        "{} is empty; give a value, also after each comma, or leave out the option",
                        Value { text, ..*value }
                    )));
                }
                if is_first {
                    self.push("&", name);
                }
                self.push(if is_first { "=" } else { "," }, text);
                is_first = false;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

pub(super) fn members(options: &Options) -> Result<(), Failure> {
    let is_on = |name, other| options.last_unless(name, other).is_some_and(Value::is_on);
    let is_quiet = is_on("quiet", "json");
    if is_quiet && is_on("json", "quiet") {
        return Err(Failure::usage(format_args!("give only one of --quiet and --json")));
    }
    let mut query = Query::default();
    query.push_list(options, "state")?;
    query.push_list(options, "tag")?;
    // With `quiet=1`, the agent answers in text, even if the request asks for JSON because of `MIDGE_JSON`.
    show(options, format_args!("GET /v1/members?quiet={}{query}", u64::from(is_quiet)))
}

pub(super) fn owner(options: &Options) -> Result<(), Failure> {
    let mut query = Query::default();
    query.push_list(options, "tag")?;
    let mut client = Client::new(options);
    options.operands.iter().try_for_each(|key| {
        write(client.ask(format_args!("GET /v1/owner?key={}{query}", Encoded(key)))?)
    })
}

pub(super) fn stats(options: &Options) -> Result<(), Failure> {
    show(options, format_args!("GET /v1/stats"))
}

pub(super) fn voters(options: &Options) -> Result<(), Failure> {
    show(options, format_args!("GET /v1/voters"))
}

pub(super) fn locks(options: &Options) -> Result<(), Failure> {
    show(options, format_args!("GET /v1/locks"))
}

/// Shows the answer. With `--check`, prints nothing: the exit status says whether the answer `passes`.
fn show_or_check(
    options: &Options,
    start: fmt::Arguments<'_>,
    passes: fn(&[u8]) -> Option<bool>,
) -> Result<(), Failure> {
    let mut client = Client::new(options);
    if !options.has("check") {
        return client.show(start);
    }
    client.wants_json = true;
    passes(client.ask(start)?).ok_or_else(|| explain(Broken::Nonsense))?.ok_or(Failure::No)
}

pub(super) fn status(options: &Options) -> Result<(), Failure> {
    show_or_check(options, format_args!("GET /v1/status"), |answer| {
        let Standing { joined, council } = json::read(answer)?;
        // Without a council, the cluster needs no leader.
        let Some(council) = council else { return Some(joined) };
        // An operator who restarts one voter after the other has to wait until this one can vote again.
        let waits = council.awaits_disk || council.awaits_clock || council.awaits_replacement;
        // A leader passes even if it has not joined: it may be the only live member.
        Some(!waits && (council.valid == Valid::Yes || council.valid == Valid::Unknown && joined))
    })
}

pub(super) fn leader(options: &Options) -> Result<(), Failure> {
    // The API counts this in milliseconds, and other options in seconds.
    if let Some(time) = options.last("for").filter(|it| !it.text.ends_with(char::is_alphabetic)) {
        return Err(Failure::usage(format_args!("{time} needs a unit, as in 500ms or 2s")));
    }
    let ms = options.time("for")?.map_or(0, |time| time.as_micros().div_ceil(1_000));
    let confirm = u64::from(options.has("confirm"));
    show_or_check(options, format_args!("GET /v1/leader?for={ms}&confirm={confirm}"), |answer| {
        json::read::<Leader<'_>>(answer).map(|leader| leader.valid == Valid::Yes && leader.is_self)
    })
}

pub(super) fn transfer(options: &Options) -> Result<(), Failure> {
    match options.operands[..] {
        // The agent refuses an empty name, as from `midge transfer "$UNSET"`.
        [node] => change(options, "transfer?to=", node),
        _ => change(options, "transfer", ""),
    }
}

pub(super) fn config(options: &Options) -> Result<(), Failure> {
    let changes = match &options.operands[..] {
        [] | ["get"] => return show(options, format_args!("GET /v1/config")),
        ["set", changes @ ..] if !changes.is_empty() => changes,
        _ => {
            return Err(Failure::usage(format_args!("say `config get` or `config set KEY=VALUE`")));
        }
    };
    // In one request, so that nothing changes if one value is wrong.
    let mut query = Query::default();
    for change in changes {
        if !change.contains('=') {
            return Err(Failure::usage(format_args!("`{}` is not KEY=VALUE", Excerpt(change))));
        }
        query.push(if query.0.is_empty() { "?" } else { "&" }, trim(change));
    }
    write(Client::new(options).ask(format_args!("POST /v1/config{query}"))?)
}

/// No environment variable can set `--force`.
pub(super) fn recover(options: &Options) -> Result<(), Failure> {
    match (options.last_unless("plan", "force").is_some_and(Value::is_on), options.given("force")) {
        (true, None) => show(options, format_args!("GET /v1/recover")),
        (false, Some(_)) => change(options, "recover?force=", "1"),
        _ => Err(Failure::usage(format_args!(
            "give --plan first, then --force if the plan is right"
        ))),
    }
}

/// Prints events until the agent has left.
pub(super) fn events(options: &Options) -> Result<(), Failure> {
    let (name, since) = options.last("since").map_or(("", ""), |value| ("?since=", value.text));
    let mut client = Client::new(options);
    client.begin(format_args!("GET /v1/events{name}{}", Encoded(since)))?;
    // An empty line only shows that the agent is alive. The next event may come long after the reader has gone.
    client.lines(&mut |line| if line == b"\n" { check_reader(Duration::ZERO) } else { write(line) })
}

pub(super) fn forget(options: &Options) -> Result<(), Failure> {
    options.operands.iter().try_for_each(|member| change(options, "forget?node=", member))
}

pub(super) fn log(options: &Options) -> Result<(), Failure> {
    options.operands.iter().try_for_each(|level| change(options, "log?level=", level))
}

/// Returns only when the agent has stopped. Then another agent can use its port, and a script may end the machine.
pub(super) fn leave(options: &Options) -> Result<(), Failure> {
    let mut client = Client::new(options);
    client.begin(format_args!("POST /v1/leave?wait=1"))?;
    client.timeout = LEAVE_TIMEOUT;
    client.lines(&mut report)?;
    client.wait_for_end()
}

/// All tags to set are checked before the first one is sent.
pub(super) fn tag(options: &Options) -> Result<(), Failure> {
    let (start, tags) = match &options.operands[..] {
        [] => return show(options, format_args!("GET /v1/tags")),
        ["rm", keys @ ..] if !keys.is_empty() => ("tags?remove=", keys),
        ["set", tags @ ..] if !tags.is_empty() => {
            tags.iter().try_for_each(|tag| check_tag(trim(tag)))?;
            ("tags?set=", tags)
        }
        _ => return Err(Failure::usage(format_args!("say `tag set KEY=VALUE` or `tag rm KEY`"))),
    };
    tags.iter().try_for_each(|tag| change(options, start, tag))
}

fn check_tag(tag: &str) -> Result<(), Failure> {
    let why: &dyn fmt::Display = if tag.contains(',') {
        &"it has a comma; put spaces between several tags"
    } else if tag.is_empty() || validate_tags(tag).is_err() {
        &ConfigError::Tags
    } else {
        return Ok(());
    };
    Err(Failure::usage(format_args!("`{}` is no tag: {why}", Excerpt(tag))))
}

/// All addresses are checked before the first one is sent.
pub(super) fn join(options: &Options) -> Result<(), Failure> {
    for sends in [false, true] {
        for operand in &options.operands {
            for host in items(operand) {
                if sends { change(options, "join?addr=", host) } else { check_host(host) }?;
            }
        }
    }
    Ok(())
}

fn check_host(host: &str) -> Result<(), Failure> {
    let error: &dyn fmt::Display = match parse_target(host, DEFAULT_PORT) {
        Ok(target) if target.is_usable() => return Ok(()),
        Ok(_) => &JoinError::Unusable,
        Err(error) => &{ error },
    };
    Err(Failure::usage(format_args!("`{}`: {error}", Excerpt(host))))
}

pub(super) fn key(options: &Options) -> Result<(), Failure> {
    let mut client = Client::new(options);
    client.timeout = KEYS_TIMEOUT;
    let (verb, key) = match options.operands[..] {
        [] | ["list"] => return client.show(format_args!("GET /v1/keys")),
        [verb @ ("use" | "remove"), key] => (verb, key),
        _ => {
            return Err(Failure::usage(format_args!(
                "say `key list`, `key use KEY` or `key remove KEY`"
            )));
        }
    };
    // A user could give the key itself by mistake. The key must be neither sent nor printed.
    if parse_id(key).is_none() {
        return Err(Failure::usage(format_args!(
            "KEY is not the key itself, but its fingerprint: the 16 digits in midge key list"
        )));
    }
    let mut query = Query::default();
    query.push_list(options, "without")?;
    write(client.ask(format_args!("POST /v1/keys?{verb}={key}{query}"))?)
}

pub(super) fn send(options: &Options) -> Result<(), Failure> {
    let mut query = Query::default();
    if let Some(node) = options.last("to") {
        query.push("&to=", node.text);
    }
    send_message(options, "send", &query, &mut |client| write(client.rest()?))
}

/// Prints the answers of members to stdout, and their errors to stderr. With `--json`, both go to stdout.
pub(super) fn broadcast(options: &Options) -> Result<(), Failure> {
    let mut query = Query::default();
    query.push_list(options, "tag")?;
    query.push_list(options, "to")?;
    query.push("&skip_self=", if options.has("skip-self") { "1" } else { "0" });
    let mut result = Ok(());
    send_message(options, "broadcast", &query, &mut |client| {
        client.lines(&mut |line| {
            // An answer begins with an address, so it cannot look like an error.
            let error = line.strip_prefix(b"! ");
            if error.is_some() || json::read::<Error<'_>>(line).is_some() {
                result = Err(Failure::Failed);
            }
            let Some(error) = error else { return report(line) };
            // There is no other place to report a failure of this write.
            let _ = os::write_all(os::stderr(), error);
            Ok(())
        })
    })?;
    result
}

/// Sends the operand, or stdin if the operand is `-`, and lets `read_answer` read the answer.
fn send_message(
    options: &Options,
    route: &str,
    query: &Query,
    read_answer: &mut dyn FnMut(&mut Client<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let timeout = options.time("timeout")?.unwrap_or(MESSAGE_TIMEOUT);
    // One byte more shows that the message is too long.
    let mut space = [0; MESSAGE_BYTES + 1];
    let mut client = Client::new(options);
    client.timeout = timeout + SPARE_TIME;
    client.body = match options.operands[..] {
        ["-"] => read_stdin(&mut space)?,
        [text] => text.as_bytes(),
        _ => &[],
    };
    if client.body.len() > MESSAGE_BYTES {
        return Err(Failure::usage(format_args!("a message has at most {MESSAGE_BYTES} bytes")));
    }
    let ms = timeout.as_millis();
    client.begin(format_args!(
        "POST /v1/{route}?timeout={}.{:03}{query}",
        ms / 1_000,
        ms % 1_000
    ))?;
    read_answer(&mut client)
}

/// Reads until the input ends, or the space is full.
fn read_stdin(space: &mut [u8]) -> Result<&[u8], Failure> {
    let mut len = 0;
    loop {
        match read(os::stdin(), &mut space[len..]) {
            Ok(0) => return Ok(&space[..len]),
            Ok(more) => len += more,
            Err(error) => {
                return Err(Failure::failed(format_args!("cannot read stdin: {}", Reason(error))));
            }
        }
    }
}
