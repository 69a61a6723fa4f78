//! `/v1/locks`: clients take, renew, release, watch, revoke and list locks.

use core::ops::RangeInclusive;

use midge::limits::{LOCK_NAME_BYTES, LOCK_SHOWN, LOCK_SLOTS};
use midge::lock::{LockOverview, Overview};
use midge::wire::Token;
use midge::{Duration, Instant, Validity};
use serde::{Serialize, Serializer};

use super::call::{Call, Outcome};
use super::{Api, UNIX, types};
use crate::http::{Cursor, SLOTS, StatusCode, Topic, Verb};
use crate::services::locks::{
    Holding, Progress, REQUEST_BYTES, REVOKED, Reading, Step, Ticket, Unlocking, WAITERS,
    WRONG_NAME, Wanted,
};
use crate::services::refusal::{Refusal, check_leader, check_running};
use crate::sys::json::{Text, Texts};
use crate::sys::text::parse_id;

const _: () = assert!(SLOTS <= WAITERS, "each slot of the server may wait for a lock");

const NUMBERS: RangeInclusive<u64> = 0..=(1 << 53) - 1;

const DEFAULT_TTL: Duration = Duration::from_secs(10);

/// In [`Cursor::kind`]: the answer has begun. A client with `hold=1` has its lock.
const BEGUN: u8 = 1;

/// This node has room for one page of the leader's list. While another client uses it, the node looks at this interval
/// whether it is free.
const LIST_INTERVAL: Duration = Duration::from_millis(10);

/// In the cursor, `at` is the ticket.
pub(super) fn take<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let name = call.required("name")?;
    if call.is_new {
        let ttl = call.seconds("ttl", 100..=3_600_000, "from 0.1 to 3600")?.unwrap_or(DEFAULT_TTL);
        let at_least =
            call.seconds("at_least", 0..=u64::MAX, "such as 30 or 0.5, at most a year")?;
        let resume = match (call.number("resume", NUMBERS)?, call.number("until", NUMBERS)?) {
            (Some(token), Some(until)) => Some((token, Instant::from_micros(until))),
            (None, None) => None,
            _ => {
                return Err(call.invalid(
                    "resume",
                    &"give the token with until, both from the last answer about the lock",
                ));
            }
        };
        let wanted = Wanted {
            note: call.get("note").unwrap_or_default(),
            at_least: at_least.unwrap_or(Duration::ZERO),
            resume,
            name,
            slots: call.number("slots", 1..=LOCK_SLOTS.into())?.unwrap_or(1) as u16,
            request: call.get("request").unwrap_or_default(),
            wait: call.time_to_wait()?.unwrap_or(Duration::ZERO),
            ttl: (!call.switch("hold")?).then_some(ttl),
            waiter: Some(call.reply.slot().0),
        };
        if wanted.request.len() > REQUEST_BYTES {
            return Err(call.invalid("request", &"give a text of at most 64 bytes"));
        }
        // Any other request needs its connection only until the leader has answered.
        if wanted.wait > Duration::ZERO || wanted.ttl.is_none() {
            call.need_place()?;
        }
        let taken = api.locks.take(api.node, api.now, &wanted);
        call.cursor.at = taken.map_err(|why| api.refuse(call, &why))?.0;
    }
    let (ticket, now) = (Ticket(call.cursor.at), api.clocks());
    call.reply.wait_for(Topic::Own);
    if call.cursor.kind == BEGUN {
        let why = match api.locks.held(&now, ticket) {
            Ok(held) if held.is_revoked => REVOKED,
            Ok(_) => return call.wait(Instant::FAR_FUTURE),
            Err(why) => why,
        };
        let text = why.text();
        let error = types::Error::new(why.cause.into(), &text);
        call.line(&error, &error);
        return Ok(());
    }
    match api.locks.follow(api.node, &now, ticket).map_err(|why| api.refuse(call, &why))? {
        Progress::Waits { until, tries_once } => {
            if tries_once {
                call.reply.wait_for(Topic::Changes);
            }
            call.wait(until)
        }
        Progress::Held(held) => {
            // A client that goes away before it has the token could not release the lock.
            call.reply.set_cursor_if_unsent(call.cursor);
            write_held(call, name, &held)?;
            call.cursor.kind = BEGUN;
            let next = if held.is_revoked { api.now } else { Instant::FAR_FUTURE };
            if held.has_ttl { Ok(()) } else { call.wait(next) }
        }
    }
}

pub(super) fn abandon<const N: usize>(api: &mut Api<'_, N>, cursor: Cursor) {
    api.locks.abandon(api.now, Ticket(cursor.at));
}

fn write_held(call: &mut Call<'_, '_>, name: &str, held: &Holding) -> Outcome {
    let answer = types::HeldLock {
        name: Text::Of(&name),
        slots: held.slots.into(),
        token: held.token,
        left_ms: held.left.as_millis(),
        until: held.until.as_micros(),
        revoked: held.is_revoked,
    };
    call.answer(&answer, &answer)
}

fn name_and_token<'c>(call: &mut Call<'c, '_>) -> Outcome<(&'c str, u64)> {
    let name = call.required("name")?;
    if name.len() > LOCK_NAME_BYTES {
        return Err(call.invalid("name", &WRONG_NAME));
    }
    call.required("token")?;
    Ok((name, call.number("token", NUMBERS)?.unwrap_or(0)))
}

/// Answers whether a client of this agent still holds the lock. `POST` also renews it.
pub(super) fn check<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (name, token) = name_and_token(call)?;
    let held = api.locks.check(&api.clocks(), name, token, call.request.verb == Verb::Post);
    // An agent that leaves drops its leases, but the next one can resume them.
    let held = held.or_else(|why| check_running(api.node).and(Err(why)));
    let held = held.map_err(|why| api.refuse(call, &why))?;
    write_held(call, name, &held)
}

pub(super) fn release<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let (name, token) = name_and_token(call)?;
    let released = api.locks.release(api.now, name, token, !call.switch("unused")?);
    let text = if released {
        "released"
    } else {
        "this agent does not hold the lock: released or lost before, or held by another agent"
    };
    call.answer(&types::ReleasedLock { name: Text::Of(&name), token, released }, &text)
}

/// Clients over TCP must not make this node ask another one.
fn check_asker<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    if call.request.listener != UNIX && !matches!(api.leadership().valid, Validity::Yes(_)) {
        let why = "over TCP, only the leader lists locks; ask it, or use the Unix socket";
        return Err(call.refuse(StatusCode::Forbidden, &why));
    }
    Ok(())
}

/// In the cursor, `at` is when the client asked.
pub(super) fn holders<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let name = call.required("name")?;
    let after = match call.get("after").map(parse_id) {
        Some(None) => return Err(call.invalid("after", &"give the version of an earlier answer")),
        after => after.flatten(),
    };
    let wait = call.time_to_wait()?;
    if call.is_new {
        check_asker(api, call)?;
        if wait.is_some() {
            call.required("after")?;
            call.need_place()?;
        }
        call.cursor.at = api.now.as_micros();
    }
    let since = Instant::from_micros(call.cursor.at);
    let reading = Reading { after, wait: wait.unwrap_or(Duration::ZERO), since };
    let (now, waiter) = (api.clocks(), Some(call.reply.slot().0));
    let watch = match api.locks.holders(api.node, &now, name, &reading, waiter) {
        Ok(Step::Done(watch)) => watch,
        Ok(Step::Waits(until)) => {
            call.reply.wait_for(Topic::Own);
            return call.wait(until);
        }
        Err(why) => return Err(api.refuse(call, &why)),
    };
    let version = format_args!("{:016x}", watch.version());
    let head = types::Holders {
        name: Text::Of(&name),
        version: Text::Of(&version),
        held: watch.held.into(),
        holders: Texts::default(),
    };
    if call.is_text {
        call.begin(StatusCode::Ok);
    } else {
        call.begin_list(&head, &"");
    }
    call.reply.add_headers(format_args!("Midge-Version: {version}\r\n"));
    let mut more = watch.held;
    for holder in watch.holders() {
        let node = api.node.member(holder.address).map_or("", |member| member.name);
        let (node, addr, note) =
            (Text::unless_empty(&node), Text::Of(&holder.address), Text::Of(&holder.note));
        let token = holder.token;
        call.item(
            &types::Holder { token, node, addr, note },
            &format_args!("{node:21} {addr:21} {token} {note}"),
        );
        more = more.saturating_sub(1);
    }
    match (watch.held, more) {
        (0, _) => call.end_list(format_args!("(nobody holds the lock)\n")),
        (_, 0) => call.end_list(format_args!("")),
        _ => call.end_list(format_args!("({more} more hold it)\n")),
    }
}

/// In the cursor, `number` and `at` are the fields of the [`Unlocking`].
pub(super) fn unlock<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let name = call.required("name")?;
    if call.is_new {
        call.need_place()?;
        call.cursor.at = api.now.as_micros();
    }
    let mut unlocking = match call.cursor {
        Cursor { number: 0, at, .. } => Unlocking::Asks(Instant::from_micros(at)),
        Cursor { number, at, .. } => Unlocking::Revokes { count: number as u16, newest: at },
    };
    let step =
        api.locks.unlock(api.node, &api.clocks(), name, &mut unlocking, Some(call.reply.slot().0));
    if let Unlocking::Revokes { count, newest } = unlocking {
        (call.cursor.number, call.cursor.at) = (count.into(), newest);
    }
    call.reply.wait_for(Topic::Own);
    match step.map_err(|why| api.refuse(call, &why))? {
        Step::Waits(until) => call.wait(until),
        Step::Done(count) => call.answer(
            &types::Unlocked { name: Text::Of(&name), revoked: count.into() },
            &format_args!(
                "took the lock from {count} {}",
                if count == 1 { "holder" } else { "holders" }
            ),
        ),
    }
}

/// The leader has the list, and sends it in pages. In the cursor, `at` is where its next page begins, and `number` the
/// token of the request for that page; 0 before the request.
pub(super) fn list<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let leadership = api.leadership();
    if call.is_new {
        check_asker(api, call)?;
        check_leader(api.node, &api.clocks()).map_err(|why| api.refuse(call, &why))?;
    }
    let token = Token(call.cursor.number.to_le_bytes());
    let next = match api.locks.core.overview(api.now, token) {
        Overview::Pending(until) => return call.wait(until),
        Overview::Dropped => None,
        Overview::Unanswered if call.cursor.kind == BEGUN => return end_list(call, false),
        Overview::Unanswered => return Err(api.refuse(call, &Refusal::SILENT_LEADER)),
        Overview::Page(locks, next) => {
            if call.cursor.kind != BEGUN {
                let leader = Text::maybe(leadership.leader.as_ref());
                let titles =
                    "NAME                    SLOTS  NODE                  SINCE          TOKEN";
                call.begin_list(&types::Locks { leader, locks: Texts::default() }, &titles);
            }
            locks.for_each(|lock| write_lock(api, call, &lock));
            Some(next)
        }
    };
    let Some(next) = next else {
        let token = api.locks.core.ask_overview(api.now, call.cursor.at as u16);
        call.cursor.number = token.map_or(0, |token| u32::from_le_bytes(token.0));
        // The arrival of the page wakes the answer.
        let pause = if token.is_some() { Duration::from_secs(3) } else { LIST_INTERVAL };
        return call.wait(api.now + pause);
    };
    api.locks.core.finish_overview(token);
    call.cursor = Cursor { kind: BEGUN, number: 0, at: next.into(), ..call.cursor };
    if next == 0 { end_list(call, true) } else { call.wait(api.now) }
}

fn end_list(call: &mut Call<'_, '_>, complete: bool) -> Outcome {
    if !call.is_text {
        let page = call.reply.page();
        page.push(b"]");
        page.json_fields(&types::LocksEnd { complete });
        page.push(b"\n");
    } else if !complete {
        call.text_line(&"(incomplete: the leader does not answer any more)");
    } else if !call.cursor.has_items {
        call.text_line(&"(nobody holds a lock)");
    }
    Ok(())
}

fn write_lock<const N: usize>(api: &Api<'_, N>, call: &mut Call<'_, '_>, lock: &LockOverview<'_>) {
    if !call.is_text {
        let users = |hold| Users { api, lock, hold };
        let entry = types::Lock {
            name: Text::Of(&lock.name),
            slots: lock.slots.into(),
            held: lock.held.into(),
            queued: lock.queued.into(),
            note: Text::Of(&lock.note),
            holders: users(true),
            waiting: users(false),
        };
        return call.item(&entry, &"");
    }
    call.cursor.has_items = true;
    let blank = Text::Of(&"");
    let (mut name, mut slots) = (Text::Of(&lock.name), Text::Of(&lock.slots));
    for user in lock.users.iter() {
        let node = api.name_of(user.address);
        call.text_line(&format_args!(
            "{name:23} {slots:6} {:21} {:14} {}",
            if node.is_empty() { Text::Of(&user.address) } else { Text::Of(&node) },
            Text::Of(&format_args!("{}.{} s", user.ms / 1_000, user.ms / 100 % 10)),
            if user.token == 0 { Text::Of(&"waits") } else { Text::Of(&user.token) },
        ));
        (name, slots) = (blank, blank);
    }
    for (count, what) in [(lock.held, "hold it"), (lock.queued, "wait")] {
        if let Some(more @ 1..) = usize::from(count).checked_sub(LOCK_SHOWN) {
            call.text_line(&format_args!("{blank:31}{more} more {what}"));
        }
    }
}

/// The nodes that hold a lock, or those that wait for it.
struct Users<'a, 'n, const N: usize> {
    api: &'a Api<'n, N>,
    lock: &'a LockOverview<'a>,
    hold: bool,
}

impl<const N: usize> Serialize for Users<'_, '_, N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let users = self.lock.users.iter().filter(|user| (user.token != 0) == self.hold);
        serializer.collect_seq(users.map(|user| types::LockUser {
            address: Text::Of(&user.address),
            name: self.api.name_of(user.address),
            token: self.hold.then_some(user.token),
            held_ms: self.hold.then_some(user.ms),
            waited_ms: (!self.hold).then_some(user.ms),
        }))
    }
}
