//! `/v1/locks/NAME`: clients take, renew and release locks.

use core::fmt;

use midge::limits::{LOCK_NAME_BYTES, LOCK_SLOTS};
use midge::lock::{self, AcquireError};
use midge::{Address, Duration, Instant};

use super::Api;
use super::arguments::{Refusal, content_type, read_seconds, read_switch, refuse_with};
use super::messages::TOO_MANY;
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, StatusCode, Topic, Values, fill_form,
};
use crate::services::locks::{ConnectionId, REQUEST_BYTES, State, Wanted};
use crate::sys::text::{parse_number, parts};

/// A lock that a client holds, as text and as JSON. [`Values`] explains the placeholders.
const HELD: &str = "\
name         $a
slots        #a
token        #b
left         #c ms
|{\"name\":$a,\"slots\":#a,\"token\":#b,\"left_ms\":#c}\n";

const RELEASED: &str = "$b\n|{\"name\":$a,\"token\":#a,\"released\":?b}\n";

/// The last line of the answer to a request with `hold=1`. It says why the connection no longer holds the lock.
const END: &str = "$a\n|{\"error\":$a,\"code\":$b}\n";

const LOST: Refusal = (StatusCode::Lost, "this node has lost the lock");
pub(super) const LEAVING: Refusal = (StatusCode::NotReady, "leaving");
const REPEATED: Refusal = (StatusCode::Conflict, "another connection has repeated this request");
const DELAYED: Refusal =
    (StatusCode::Leaderless, "the leader is new, and grants no locks for up to 5 s");

pub(crate) const WRONG_NAME: &str =
    "the name of a lock has 1 to 64 bytes, and no control characters";
const WRONG_TOKEN: &str = "give the token of the lock: ?token=N";

/// A [`Cursor::kind`]: the client waits for the lock.
const WAITS: u8 = 0;
/// A [`Cursor::kind`]: the client holds the lock until its connection closes.
const HOLDS: u8 = 1;

/// The default of the argument `ttl`, and its limits.
const TTL: Duration = Duration::from_secs(10);
const SHORTEST_TTL: Duration = Duration::from_millis(100);
const LONGEST_TTL: Duration = Duration::from_secs(3_600);

/// How far a request for a lock has come.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Progress {
    Held,
    /// The request waits until this instant at most.
    Waits(Instant),
    /// The address of the holder; [`Address::NONE`] if it is not known.
    HeldBy(Address),
    /// No leader can grant the lock.
    NoLeader,
    Refused(Refusal),
}

pub(super) const NO_ANSWER: &str = "the leader has not answered";

/// Receives the reason why a request fails.
pub(crate) type ReportReason<'a> = dyn FnMut(StatusCode, &dyn fmt::Display) + 'a;

/// Space to decode the name of a lock and an argument.
type Space = ([u8; LOCK_NAME_BYTES], [u8; REQUEST_BYTES]);
const SPACE: Space = ([0; _], [0; _]);

impl<const N: usize> Api<'_, N> {
    pub(super) fn take_lock(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let mut space = SPACE;
        let taken = match read_wanted(request, &mut space) {
            Err(why) => Err((StatusCode::BadRequest, why)),
            Ok(_) if self.node.is_shutting_down() => Err(LEAVING),
            Ok(wanted) if !reply.may_wait() && !wanted.is_short() => Err(TOO_MANY),
            Ok(wanted) => self.ask_for_lock(&wanted),
        };
        match taken {
            Ok(connection) => {
                self.locks.set_slot(connection, reply.slot());
                self.follow_lock(connection, content, reply)
            }
            Err(refusal) => refuse_with(reply, content, refusal),
        }
    }

    /// Requests a lock. After that, [`lock_progress`](Self::lock_progress) says what has become of the request.
    pub(crate) fn ask_for_lock(&mut self, wanted: &Wanted<'_>) -> Result<ConnectionId, Refusal> {
        self.locks.take(self.now, wanted).map_err(|error| match error {
            AcquireError::Name => (StatusCode::BadRequest, WRONG_NAME),
            AcquireError::Slots => (StatusCode::BadRequest, "slots is a number from 1 to 1024"),
            AcquireError::Full => (
                StatusCode::Full,
                "the clients of this agent are at their limit of 1024 locks and waiters",
            ),
        })
    }

    pub(super) fn resume_take_lock(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        let (content, connection) = (content_type(request), ConnectionId::from_number(cursor.at));
        reply.wait_for(Topic::Own);
        if cursor.kind == WAITS {
            // A client without the token cannot release the lock. If the client goes away before it has the token,
            // `abandon_answer` gets this cursor, and releases the lock.
            reply.set_cursor_if_unsent(cursor);
            return self.follow_lock(connection, content, reply);
        }
        let (status, why) = match self.locks.time_left(&self.clocks(), connection) {
            Some(_) if self.locks.is_repeated(connection) => REPEATED,
            Some(_) => return Next::Wait(cursor, Instant::FAR_FUTURE),
            None => LOST,
        };
        self.locks.abandon(self.now, connection);
        let values = Values { texts: &[why, status.code()], ..Values::NONE };
        fill_form(reply.page(), content != ContentType::Text, END, &values);
        Next::Done
    }

    /// Answers as soon as the request no longer waits.
    fn follow_lock(
        &mut self,
        connection: ConnectionId,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        match self.lock_progress(connection) {
            Progress::Held => self.write_new_lock(connection, content, reply),
            Progress::Waits(until) => {
                // A request that does not wait for the lock also ends when the node loses its leader.
                let tries_once = self.locks.client(connection).is_some_and(|it| it.tries_once);
                reply.wait_for(if tries_once { Topic::Changes } else { Topic::Own });
                let cursor = Cursor { kind: WAITS, mask: 0, at: connection.to_number() };
                Next::Wait(cursor, until)
            }
            progress => {
                self.locks.abandon(self.now, connection);
                self.explain_progress(progress, &mut |status, why| {
                    reply.error(status, content, why);
                });
                Next::Done
            }
        }
    }

    pub(crate) fn lock_progress(&self, connection: ConnectionId) -> Progress {
        let client = self.locks.client(connection);
        let is_late = client.is_none_or(|client| self.now >= client.until);
        let tries_once = client.is_some_and(|client| client.tries_once);
        Progress::Refused(match client.map(|client| client.state) {
            // When an agent shuts down, it drops the requests that wait.
            None if self.node.is_shutting_down() => LEAVING,
            None => LOST,
            Some(_) if self.locks.is_repeated(connection) => REPEATED,
            Some(State::Held) => return Progress::Held,
            Some(State::Refused(lock::Refusal::Full)) => {
                (StatusCode::Full, "the leader has no room for another lock or another request")
            }
            Some(State::Refused(lock::Refusal::OtherSlots)) => {
                (StatusCode::Conflict, "the present holders use another number of slots")
            }
            Some(State::Refused(lock::Refusal::Delayed)) => DELAYED,
            Some(State::Delayed) if tries_once || is_late => DELAYED,
            Some(State::Refused(lock::Refusal::Held(holder))) => return Progress::HeldBy(holder),
            Some(State::Queued(holder)) if tries_once || is_late => {
                return Progress::HeldBy(holder);
            }
            Some(State::Asking)
                if (tries_once || is_late) && self.explain_no_leader("locks", &mut |_, _| {}) =>
            {
                return Progress::NoLeader;
            }
            Some(State::Asking) if is_late => (StatusCode::Leaderless, NO_ANSWER),
            Some(State::Asking | State::Delayed | State::Queued(_)) => {
                return Progress::Waits(client.map_or(self.now, |client| client.until));
            }
        })
    }

    /// Hands `report` the reason why a client does not get its lock.
    pub(crate) fn explain_progress(&self, progress: Progress, report: &mut ReportReason<'_>) {
        match progress {
            Progress::Held | Progress::Waits(_) => {}
            Progress::HeldBy(holder) if holder == Address::NONE => {
                report(StatusCode::Held, &"the lock is held");
            }
            Progress::HeldBy(holder) => {
                let name = self.node.member(holder).map_or("", |member| member.name);
                let comma = if name.is_empty() { "" } else { ", " };
                let why = format_args!("the lock is held by {name}{comma}{holder}");
                report(StatusCode::Held, &why);
            }
            Progress::NoLeader => {
                self.explain_no_leader("locks", report);
            }
            Progress::Refused((status, why)) => report(status, &why),
        }
    }

    fn write_new_lock(
        &mut self,
        connection: ConnectionId,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let ends_with_connection =
            self.locks.client(connection).is_some_and(|client| client.ttl.is_none());
        let is_held = self.write_lock(connection, content, reply);
        if !is_held {
            self.locks.abandon(self.now, connection);
        }
        if is_held && ends_with_connection {
            reply.wait_for(Topic::Own);
            let cursor = Cursor { kind: HOLDS, mask: 0, at: connection.to_number() };
            return Next::Wait(cursor, Instant::FAR_FUTURE);
        }
        Next::Done
    }

    /// Writes the lock, and for how long the client certainly still holds it. If the lock is lost, writes an error and
    /// returns `false`.
    fn write_lock(
        &mut self,
        connection: ConnectionId,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> bool {
        let left = self.locks.time_left(&self.clocks(), connection);
        let (Some(left), Some(client)) = (left, self.locks.client(connection)) else {
            let (status, why) = LOST;
            reply.error(status, content, &why);
            return false;
        };
        let numbers = &[client.slots.into(), client.token, left.as_millis()];
        let values = Values { numbers, texts: &[&client.name], ..Values::NONE };
        reply.answer(StatusCode::Ok, content, HELD, &values);
        true
    }

    /// Answers whether a client of this agent still holds the lock with the given token.
    pub(super) fn show_lock(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        self.answer_holder(request, false, content, reply);
    }

    /// Renews a lock: its `ttl` begins again.
    pub(super) fn renew_lock(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        self.answer_holder(request, true, content, reply);
    }

    fn answer_holder(
        &mut self,
        request: &Request<'_>,
        renews: bool,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let mut space = SPACE;
        let (name, token) = match read_name_and_token(request, &mut space) {
            Ok(given) => given,
            Err(why) => return reply.error(StatusCode::BadRequest, content, &why),
        };
        match self.locks.holder(self.now, name, token, renews) {
            Some(connection) => {
                self.write_lock(connection, content, reply);
            }
            None => reply.error(
                StatusCode::Lost,
                content,
                &"no client of this agent holds the lock with this token: it was lost or released",
            ),
        }
    }

    /// Releases a lock. If a client repeats this request, that does no harm.
    pub(super) fn release_lock(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) {
        let mut space = SPACE;
        let (name, token) = match read_name_and_token(request, &mut space) {
            Ok(given) => given,
            Err(why) => return reply.error(StatusCode::BadRequest, content, &why),
        };
        let was_held = self.locks.release(self.now, name, token);
        let words = if was_held {
            "released"
        } else {
            "this agent does not hold the lock: released or lost before, or held by another agent"
        };
        let (numbers, texts) = (&[token, was_held.into()], &[name, words]);
        reply.answer(StatusCode::Ok, content, RELEASED, &Values { numbers, texts, ..Values::NONE });
    }
}

/// The name of the lock in the path.
fn read_name<'s>(request: &Request<'_>, space: &'s mut [u8]) -> Result<&'s str, &'static str> {
    let name = parts(request.path, b'/').nth(3).unwrap_or_default();
    Request::decode(name, space).map_err(|_| WRONG_NAME)
}

fn read_name_and_token<'s>(
    request: &Request<'_>,
    space: &'s mut Space,
) -> Result<(&'s str, u64), &'static str> {
    let name = read_name(request, &mut space.0)?;
    let token = request.argument("token", &mut space.1).ok().flatten();
    let token = token.and_then(|token| parse_number(token.as_bytes()));
    // Tokens are below 2^53, because many JSON parsers round greater numbers.
    Ok((name, token.filter(|token| *token < 1 << 53).ok_or(WRONG_TOKEN)?))
}

fn read_wanted<'s>(
    request: &Request<'_>,
    space: &'s mut Space,
) -> Result<Wanted<'s>, &'static str> {
    let slots = request.argument("slots", &mut space.1).ok();
    let slots =
        slots.and_then(|given| given.map_or(Some(1), |slots| parse_number(slots.as_bytes())));
    let slots = slots.filter(|slots| (1..=LOCK_SLOTS.into()).contains(slots));
    let wait = read_seconds(request, "wait", Duration::ZERO);
    let holds = read_switch(request, "hold").ok_or("hold is 0 or 1")?;
    let ttl =
        read_seconds(request, "ttl", TTL).filter(|t| (SHORTEST_TTL..=LONGEST_TTL).contains(t));
    let ttl = ttl.ok_or("ttl is a number of seconds from 0.1 to 3600")?;
    Ok(Wanted {
        slots: slots.ok_or("slots is a number from 1 to 1024")? as u16,
        wait: wait.ok_or("wait is a number of seconds such as 30 or 0.5, at most a year")?,
        ttl: (!holds).then_some(ttl),
        name: read_name(request, &mut space.0)?,
        request: request
            .argument("request", &mut space.1)
            .map_err(|_| "request is a text of at most 64 bytes")?
            .unwrap_or_default(),
    })
}
