//! `GET /v1/events`: a stream of events.

use midge::Duration;

use super::Api;
use super::call::{Call, Outcome};
use crate::http::{ContentType, StatusCode, Topic};
use crate::services::events::{EventRecord, Events};
use crate::sys::logger::write_time;

/// How often a stream without events sends an empty message.
const KEEP_ALIVE_MS: u32 = 5_000;

/// In the cursor, `at` is the number of the next event, and `number` the time of the last message.
pub(super) fn stream<const N: usize>(api: &mut Api<'_, N>, call: &mut Call<'_, '_>) -> Outcome {
    let events = api.events;
    let is_server_sent =
        call.accepts("text/event-stream") || !(call.is_text || call.accepts_json());
    if call.is_new {
        // A browser that reconnects repeats its old `since`. Only the header has the last event that it got.
        let header = call.request.header("last-event-id").next().filter(|id| !id.is_empty());
        let since = header.map(|id| str::from_utf8(id).unwrap_or_default()).or(call.get("since"));
        let next = since.map_or(Some(events.last() + 1), |id| events.after(id));
        call.cursor.at = next.ok_or_else(|| {
            let why = "give the id of an event, or 0 for all events that the agent still has";
            call.refuse_text(StatusCode::BadRequest, "since", since.unwrap_or_default(), &why)
        })?;
        if !call.request.head_only {
            call.need_place()?;
        }
        if is_server_sent {
            call.reply.begin(StatusCode::Ok, ContentType::Events);
        } else {
            call.begin_lines();
        }
        call.cursor.number = api.now_ms();
    }
    call.reply.wait_for(Topic::Feed);
    let (at, first) = (call.cursor.at, events.first());
    if at < first {
        write_event(events, call, &events.lost((at > 0).then_some(first - at)), is_server_sent);
        call.cursor.at = first;
    }
    while let Some(record) = events.get(call.cursor.at) {
        if call.is_full() {
            // Unlike `more`, this takes a place to wait, which the stream needs later.
            return call.wait(api.now);
        }
        write_event(events, call, record, is_server_sent);
        call.cursor.at += 1;
    }
    if api.node.has_left() {
        return Ok(());
    }
    let (page, mut silent_ms) = (call.reply.page(), api.now_ms().wrapping_sub(call.cursor.number));
    if page.is_empty() && silent_ms >= KEEP_ALIVE_MS {
        page.push(if is_server_sent { b":\n\n" } else { b"\n" });
    }
    if !page.is_empty() {
        (call.cursor.number, silent_ms) = (api.now_ms(), 0);
    }
    call.wait(api.now + Duration::from_millis((KEEP_ALIVE_MS - silent_ms).into()))
}

fn write_event(
    events: &Events,
    call: &mut Call<'_, '_>,
    event: &EventRecord,
    is_server_sent: bool,
) {
    let (page, id) = (call.reply.page(), events.id(event));
    if is_server_sent {
        page.display(&format_args!("id: {id}\ndata: "));
        events.json(event, page);
        page.push(b"\n");
    } else if call.is_text {
        write_time(page, event.time_ms / 1_000);
        page.display(&format_args!("{event} id={id}"));
    } else {
        events.json(event, page);
    }
    page.push(b"\n");
}
