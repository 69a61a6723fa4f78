//! `/v1/locks/NAME`: clients take, renew and release locks.

use midge::limits::{LOCK_NAME_BYTES, LOCK_SLOTS};
use midge::{Duration, Instant};

use super::Api;
use super::arguments::{content_type, read_seconds, read_switch, refuse_with};
use super::messages::TOO_MANY;
use crate::http::{
    ContentType, Cursor, Next, Reply, Request, SLOTS, StatusCode, Topic, Values, fill_form,
};
use crate::services::locks::{
    Holding, Progress, REQUEST_BYTES, Ticket, WAITERS, WRONG_NAME, WRONG_SLOTS, Wanted,
};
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

const _: () = assert!(SLOTS <= WAITERS, "each slot of the server may wait for a lock");

const WRONG_TOKEN: &str = "give the token of the lock: ?token=N";

/// A [`Cursor::kind`]: the client waits for the lock.
const WAITS: u8 = 0;
/// A [`Cursor::kind`]: the client holds the lock until its connection closes.
const HOLDS: u8 = 1;

/// The default of the argument `ttl`, and its limits.
const TTL: Duration = Duration::from_secs(10);
const SHORTEST_TTL: Duration = Duration::from_millis(100);
const LONGEST_TTL: Duration = Duration::from_secs(3_600);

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
        let wanted = match read_wanted(request, &mut space) {
            Ok(wanted) => Wanted { waiter: Some(reply.slot().0), ..wanted },
            Err(why) => return refuse_with(reply, content, (StatusCode::BadRequest, why)),
        };
        // A short request needs its connection only until the leader has answered.
        let is_short = wanted.wait == Duration::ZERO && wanted.ttl.is_some();
        if !reply.may_wait() && !is_short {
            return refuse_with(reply, content, TOO_MANY);
        }
        match self.locks.take(self.node, self.now, &wanted) {
            Ok(ticket) => self.follow_lock(ticket, request, reply),
            Err(why) => self.refuse(reply, content, &why),
        }
    }

    pub(super) fn resume_take_lock(
        &mut self,
        request: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        reply.wait_for(Topic::Own);
        if cursor.kind == WAITS {
            // A client without the token cannot release the lock. If the client goes away before it has the token,
            // `abandon_answer` gets this cursor, and releases the lock.
            reply.set_cursor_if_unsent(cursor);
            return self.follow_lock(Ticket(cursor.at), request, reply);
        }
        let Err(why) = self.locks.held(&self.clocks(), Ticket(cursor.at)) else {
            return Next::Wait(cursor, Instant::FAR_FUTURE);
        };
        let texts = &[why.text(), StatusCode::from(why.cause).code()];
        let in_json = content_type(request) != ContentType::Text;
        fill_form(reply.page(), in_json, END, &Values { texts, ..Values::NONE });
        Next::Done
    }

    /// Answers as soon as the request no longer waits.
    fn follow_lock(
        &mut self,
        ticket: Ticket,
        request: &Request<'_>,
        reply: &mut Reply<'_>,
    ) -> Next {
        let (content, cursor) =
            (content_type(request), |kind| Cursor { kind, mask: 0, at: ticket.0 });
        match self.locks.follow(self.node, &self.clocks(), ticket) {
            Ok(Progress::Waits { until, tries_once }) => {
                reply.wait_for(if tries_once { Topic::Changes } else { Topic::Own });
                Next::Wait(cursor(WAITS), until)
            }
            Ok(Progress::Held(held)) => {
                let mut space = [0; LOCK_NAME_BYTES];
                write_lock(
                    read_name(request, &mut space).unwrap_or_default(),
                    &held,
                    content,
                    reply,
                );
                if held.has_ttl {
                    return Next::Done;
                }
                reply.wait_for(Topic::Own);
                Next::Wait(cursor(HOLDS), Instant::FAR_FUTURE)
            }
            Err(why) => self.refuse(reply, content, &why),
        }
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
        match self.locks.check(&self.clocks(), name, token, renews) {
            Ok(held) => write_lock(name, &held, content, reply),
            Err(why) => _ = self.refuse(reply, content, &why),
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

fn write_lock(name: &str, held: &Holding, content: ContentType, reply: &mut Reply<'_>) {
    let numbers = &[held.slots.into(), held.token, held.left.as_millis()];
    reply.answer(
        StatusCode::Ok,
        content,
        HELD,
        &Values { numbers, texts: &[name], ..Values::NONE },
    );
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
        slots: slots.ok_or(WRONG_SLOTS)? as u16,
        wait: wait.ok_or("wait is a number of seconds such as 30 or 0.5, at most a year")?,
        waiter: None,
        ttl: (!holds).then_some(ttl),
        name: read_name(request, &mut space.0)?,
        request: request
            .argument("request", &mut space.1)
            .map_err(|_| "request is a text of at most 64 bytes")?
            .unwrap_or_default(),
    })
}
