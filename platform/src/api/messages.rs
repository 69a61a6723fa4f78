//! Clients send messages, and programs of this node get and answer them.

use core::fmt::{self, Display};

use base64ct::{Base64Unpadded, Encoding as _};
use midge::message::{Fault, Kind};
use midge::{Address, Duration, Instant};

use super::call::{Call, Outcome};
use super::members::read_tags;
use super::{Api, types};
use crate::http::{ContentType, Cursor, Reply, StatusCode, Topic};
use crate::services::messages::{self, AnswerError, Kinds, Progress, Reaction, Receivers};
use crate::services::refusal::{Refusal, check_running};
use crate::sys::json::Text;
use crate::sys::text::parse_number;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);

/// In [`Cursor::kind`]: the program is getting the message with the number `at`. Before that, it waits for the kinds in
/// `mask` until the instant `at`.
const GETS: u8 = 1;

/// In [`Cursor::kind`]: the program works on the message with the number `at`, while this request is open.
const HOLDS: u8 = 2;

const NO_MESSAGE: &str =
    "no such message waits for an answer: it was answered, or its time is over";

fn read_timeout(call: &mut Call<'_, '_>) -> Outcome<Duration> {
    call.need_place()?;
    Ok(call.seconds("timeout", 1..=3_600_000, "from 0.001 to 3600")?.unwrap_or(DEFAULT_TIMEOUT))
}

fn name_receiver<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    receivers: &mut Receivers<'_>,
    node: &str,
) -> Outcome {
    receivers
        .name(api.node, node)
        .map_err(|why| call.refuse_text(why.cause.into(), "to", node, &why.text()))
}

pub(super) fn send<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        let (timeout, body) = (read_timeout(call)?, call.request.body);
        let sent = if let Some(node) = call.get("to") {
            let mut receivers = Receivers::default();
            name_receiver(api, call, &mut receivers, node)?;
            api.messages.broadcast(api.node, api.now, &receivers, body, timeout)
        } else {
            api.messages.send(api.node, api.now, api.about.started, body, timeout)
        };
        call.cursor.number = sent.map_err(|why| api.refuse(call, &why))?;
    }
    let (from, result) = match api.messages.progress(call.cursor.number) {
        Progress::Waits => return call.wait(Instant::FAR_FUTURE),
        Progress::Next(outcome) => (outcome.from, outcome.explained(api.node, &api.clocks())),
        Progress::Over | Progress::Cut(_) => (Address::NONE, Err(messages::ANSWER_LOST)),
    };
    match result {
        Ok((body, token)) => {
            call.reply.begin(StatusCode::Ok, ContentType::Bytes).push(body);
            call.reply.add_headers(format_args!("Midge-From: {from}\r\n"));
            add_token(call.reply, token);
        }
        Err(why) => _ = api.refuse(call, &why),
    }
    api.messages.end_call(api.now, call.cursor.number);
    Ok(())
}

/// Only a message to the leader has a token.
fn add_token(reply: &mut Reply<'_>, token: u64) {
    if token > 0 {
        reply.add_headers(format_args!("Midge-Token: {token}\r\n"));
    }
}

/// In the cursor, `at` says how much of the present answer is written as text.
pub(super) fn broadcast<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.is_new {
        let timeout = read_timeout(call)?;
        let mut receivers = Receivers::new(read_tags(call)?, call.switch("skip_self")?);
        if let Some(nodes) = call.get("to") {
            nodes.split(',').try_for_each(|node| name_receiver(api, call, &mut receivers, node))?;
        }
        let sent =
            api.messages.broadcast(api.node, api.now, &receivers, call.request.body, timeout);
        call.cursor.number = sent.map_err(|why| api.refuse(call, &why))?;
        call.begin_lines();
        return call.wait(Instant::FAR_FUTURE);
    }
    follow_answers(api, call, &|api, call, outcome| {
        let address = outcome.from;
        let member = Who(address, api.name_of(address));
        match outcome.explained(api.node, &api.clocks()) {
            Err(why) => write_error(api, call, Some(&member), &why),
            Ok((body, _)) if call.is_text => return write_next_line(call, &member, body),
            Ok((body, _)) => {
                let (text, base64) = (str::from_utf8(body).ok(), in_base64(body));
                let answer = types::MemberAnswer {
                    addr: Text::Of(&address),
                    name: Text::Of(&member.1),
                    answer: Text::maybe(text.as_ref()),
                    answer_base64: Text::maybe(text.is_none().then_some(&base64)),
                };
                call.line(&answer, &"");
            }
        }
        true
    })
}

/// Writes what a member has answered, or a part of it. Returns whether it is complete.
type WriteAnswer<const N: usize> =
    dyn Fn(&Api<'_, N>, &mut Call<'_, '_>, &messages::Outcome<'_>) -> bool;

/// Writes the answers to the request in [`Cursor::number`] as they come.
pub(super) fn follow_answers<const N: usize>(
    api: &mut Api<'_, N>,
    call: &mut Call<'_, '_>,
    write: &WriteAnswer<N>,
) -> Outcome {
    let number = call.cursor.number;
    while !call.is_full() {
        match api.messages.progress(number) {
            Progress::Waits => return call.wait(Instant::FAR_FUTURE),
            Progress::Next(outcome) => {
                if write(api, call, &outcome) {
                    api.messages.finish_outcome(number);
                    call.cursor.at = 0;
                }
            }
            end => {
                if let Progress::Cut(why) = end {
                    write_error(api, call, None, why);
                }
                api.messages.end_call(api.now, number);
                return Ok(());
            }
        }
    }
    // Unlike `more`, this takes a place to wait, which later pages need.
    call.wait(api.now)
}

/// The address and the name of a member, at the beginning of a line.
struct Who<'a>(Address, &'a str);

impl Display for Who<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}: ", self.0, if self.1.is_empty() { "" } else { " " }, Text::Of(&self.1))
    }
}

/// Writes why a member has not answered, or without one, why no more answers follow.
fn write_error<const N: usize>(
    api: &Api<'_, N>,
    call: &mut Call<'_, '_>,
    member: Option<&Who<'_>>,
    why: &Refusal,
) {
    let summary = api.summary();
    let text = why.explain(api.node, &summary);
    let mut error = types::Error::new(why.cause.into(), &text);
    let mut who: &dyn Display = &"";
    if let Some(member) = member {
        (error.addr, error.name, who) = (Text::Of(&member.0), Text::Of(&member.1), member);
    }
    // `midge broadcast` recognises errors by the `!`.
    call.line(&error, &format_args!("! {who}{text}"));
}

/// Returns whether this was the last line.
fn write_next_line(call: &mut Call<'_, '_>, member: &Who<'_>, body: &[u8]) -> bool {
    let rest = body.get(call.cursor.at as usize..).unwrap_or_default();
    let len = rest.iter().position(|byte| *byte == b'\n').unwrap_or(rest.len());
    let page = call.reply.page();
    page.display(member);
    for chunk in rest[..len].utf8_chunks() {
        page.display(&Text::Of(&chunk.valid()));
        page.push(if chunk.invalid().is_empty() { b"" } else { b"?" });
    }
    page.push(b"\n");
    call.cursor.at += len as u64 + 1;
    len + 1 >= rest.len()
}

fn in_base64(bytes: &[u8]) -> impl Display {
    fmt::from_fn(move |f| {
        // Each 3 bytes are 4 digits, so the pieces fit together.
        for piece in bytes.chunks(48) {
            f.write_str(Base64Unpadded::encode(piece, &mut [0; 64]).unwrap_or_default())?;
        }
        f.write_str(["", "==", "="][bytes.len() % 3])
    })
}

/// A program waits for the next message to this node.
pub(super) fn receive<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let now = api.clocks();
    if call.is_new {
        let kinds = match call.get("kind") {
            None => Kinds::ALL,
            Some("send") => Kinds::SEND,
            Some("broadcast") => Kinds::BROADCAST,
            Some(_) => return Err(call.invalid("kind", &"give send or broadcast")),
        };
        let until = call.time_to_wait()?.map_or(Instant::FAR_FUTURE, |wait| api.now + wait);
        check_running(api.node).map_err(|why| api.refuse(call, &why))?;
        call.need_place()?;
        api.messages.start_waiting(api.node, &now, kinds);
        (call.cursor.mask, call.cursor.at) = (kinds.0, until.as_micros());
    }
    let (kinds, until) = (Kinds(call.cursor.mask), Instant::from_micros(call.cursor.at));
    let next = api.messages.next_request(api.node, &now, kinds, true);
    let running = check_running(api.node);
    if next.is_none() && api.now < until && running.is_ok() {
        return call.wait(until);
    }
    // The program will probably wait again soon, so the node takes messages for a short time.
    api.messages.stop_waiting(api.now, kinds, running.is_ok());
    let Some((id, message)) = next.and_then(|id| Some((id, api.messages.received(id)?))) else {
        running.map_err(|why| api.refuse(call, &why))?;
        call.reply.begin(StatusCode::NoContent, ContentType::Text);
        return Ok(());
    };
    let (reply, from) = (&mut *call.reply, message.from);
    reply.set_cursor_if_unsent(Cursor { kind: GETS, at: id, ..Cursor::default() });
    reply.begin(StatusCode::Ok, ContentType::Bytes).push(message.body);
    let kind = if message.kind == Kind::Send { "send" } else { "broadcast" };
    let left_ms = message.deadline.since(api.now).as_millis();
    reply.add_headers(format_args!(
        "Midge-Id: {id}\r\nMidge-Kind: {kind}\r\nMidge-From: {from}\r\nMidge-Left-Ms: {left_ms}\r\n"
    ));
    add_token(reply, message.token);
    Ok(())
}

/// If the program has not got its whole message, another program may get it.
pub(super) fn abandon_receiving<const N: usize>(api: &mut Api<'_, N>, cursor: Cursor) {
    if cursor.kind == GETS {
        api.messages.put_back(cursor.at);
    } else {
        api.messages.stop_waiting(api.now, Kinds(cursor.mask), false);
    }
}

fn read_fault(call: &mut Call<'_, '_>, has_failed: bool) -> Outcome<Fault> {
    let (status, signal) = (call.number("status", 1..=255)?, call.number("signal", 1..=255)?);
    match (has_failed, status, signal, call.get("exceeded")) {
        (_, None, None, None) => Ok(Fault::Unknown),
        (true, Some(status), None, None) => Ok(Fault::Status(status as u8)),
        (true, None, Some(signal), None) => Ok(Fault::Signal(signal as u8)),
        (true, None, None, Some("time")) => Ok(Fault::Time),
        (true, None, None, Some("output")) => Ok(Fault::Output),
        _ => {
            let why =
                "give failed=1 with one of status=N, signal=N, exceeded=time, exceeded=output";
            Err(call.refuse(StatusCode::BadRequest, &why))
        }
    }
}

/// A program answers a message, or holds it.
pub(super) fn answer<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let has_failed = call.switch("failed")?;
    let fault = read_fault(call, has_failed)?;
    // No message has the greatest number.
    let id = parse_number(call.required("name")?.as_bytes()).unwrap_or(u64::MAX);
    let (reaction, result) = match (has_failed, call.switch("declined")?, call.switch("hold")?) {
        (false, false, false) => (Reaction::Answered, "answered"),
        (true, false, false) => (Reaction::Failed(fault), "failed"),
        (false, true, false) => (Reaction::Declined, "declined"),
        (false, false, true) => return hold(api, call, id),
        _ => {
            let why = "give only one of failed=1, declined=1 and hold=1";
            return Err(call.refuse(StatusCode::BadRequest, &why));
        }
    };
    match api.messages.answer(api.now, id, reaction, call.request.body) {
        Ok(()) => call.answer(&types::Answered { id, result }, &result),
        Err(AnswerError::Busy(pause)) => {
            call.need_place()?;
            call.wait(api.now + pause)
        }
        // The server refuses a body that is too long.
        Err(AnswerError::Unknown | AnswerError::TooLong) => {
            Err(call.refuse(StatusCode::NotFound, &NO_MESSAGE))
        }
    }
}

/// The answer to this request never ends.
fn hold<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>, id: u64) -> Outcome {
    if call.is_new {
        if api.messages.received(id).is_none() {
            return Err(call.refuse(StatusCode::NotFound, &NO_MESSAGE));
        }
        call.need_place()?;
        call.answer(&types::Answered { id, result: "held" }, &"held")?;
        (call.cursor.kind, call.cursor.at) = (HOLDS, id);
    }
    call.reply.wait_for(Topic::Own);
    call.wait(Instant::FAR_FUTURE)
}

pub(super) fn abandon_answering<const N: usize>(api: &mut Api<'_, N>, cursor: Cursor) {
    if cursor.kind == HOLDS {
        api.messages.give_up(api.now, cursor.at);
    }
}
