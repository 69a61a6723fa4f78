//! `GET /v1/events`: a stream of events.

use midge::Duration;

use super::{EventRecord, Place};
use crate::api::Api;
use crate::api::arguments::{accepts, accepts_json, refuse_query, refuse_with};
use crate::api::messages::TOO_MANY;
use crate::http::{ContentType, Cursor, Next, Reply, Request, StatusCode, TextBuffer, Topic};
use crate::sys::logger::write_time;

/// How often a stream without events sends an empty message.
const KEEP_ALIVE: Duration = Duration::from_secs(KEEP_ALIVE_SECS as u64);
const KEEP_ALIVE_SECS: u8 = 5;

/// Space for the id of an event. The longest id has 29 bytes.
const ID_BYTES: usize = 40;

/// The forms of the answer, in [`Cursor::kind`].
const SERVER_SENT: u8 = 0;
const LINES: u8 = 1;
const TEXT: u8 = 2;

impl<const N: usize> Api<'_, N> {
    pub(in crate::api) fn events(
        &mut self,
        request: &Request<'_>,
        content: ContentType,
        reply: &mut Reply<'_>,
    ) -> Next {
        let Ok(at) = self.first_event(request) else {
            let why = "since is the id of an event, or 0 for all events that the agent still has";
            refuse_query(request, reply, content, why);
            return Next::Done;
        };
        if !reply.may_wait() && !request.head_only {
            return refuse_with(reply, content, TOO_MANY);
        }
        reply.wait_for(Topic::Feed);
        let (kind, content) = if accepts(request, b"text/event-stream") {
            (SERVER_SENT, ContentType::Events)
        } else if content == ContentType::Text {
            (TEXT, content)
        } else if accepts_json(request) {
            (LINES, ContentType::JsonLines)
        } else {
            (SERVER_SENT, ContentType::Events)
        };
        let page = reply.begin(StatusCode::Ok, content);
        self.write_events(Cursor { kind, mask: 0, at }, page)
    }

    /// Returns the number of the first event for this client. Returns 0 if the agent does not know the id that the
    /// client has sent, and so cannot tell how many events the client has missed.
    fn first_event(&self, request: &Request<'_>) -> Result<u64, ()> {
        // A browser that reconnects repeats its old `since`. Only the header `Last-Event-ID` has the id of the last
        // event that the browser got.
        let header = request.header("last-event-id").next().filter(|id| !id.is_empty());
        let mut space = [0; ID_BYTES];
        let since = match header {
            Some(id) => Some(core::str::from_utf8(id).map_err(drop)?),
            None => request.argument("since", &mut space).map_err(drop)?,
        };
        let Some(since) = since else { return Ok(self.events.last() + 1) };
        Ok(match self.events.after(since).ok_or(())? {
            Place::At(seq) => seq,
            Place::Unknown => 0,
        })
    }

    /// Sends further events, or an empty message if there are none.
    pub(in crate::api) fn resume_events(
        &mut self,
        _: &Request<'_>,
        cursor: Cursor,
        reply: &mut Reply<'_>,
    ) -> Next {
        reply.wait_for(Topic::Feed);
        let page = reply.page();
        let next = self.write_events(cursor, page);
        if page.is_empty() {
            // `cursor.mask` says when the next empty message is due. The server may call this function earlier.
            let left = cursor.mask.wrapping_sub(self.seconds());
            if matches!(next, Next::Wait(..)) && (1..=KEEP_ALIVE_SECS).contains(&left) {
                return Next::Wait(cursor, self.now + Duration::from_secs(left.into()));
            }
            page.push(if cursor.kind == SERVER_SENT { b":\n\n" } else { b"\n" });
        }
        next
    }

    /// Writes events until the page is full. Each event fits into an empty page.
    fn write_events(&self, mut cursor: Cursor, page: &mut TextBuffer<'_>) -> Next {
        let first = self.events.first();
        if cursor.at < first {
            let missed = (cursor.at > 0).then_some(first - cursor.at);
            self.write_event(&self.events.lost(missed), cursor.kind, page);
            cursor.at = first;
        }
        while let Some(record) = self.events.get(cursor.at) {
            let mark = page.mark();
            self.write_event(record, cursor.kind, page);
            if !page.keep(mark) {
                // `self.now` makes the server ask for the next page at once. `Next::More` would do the same, but would
                // reserve no place among the waiting answers. The stream needs this place when all events are sent.
                return Next::Wait(cursor, self.now);
            }
            cursor.at += 1;
        }
        // `mask` is the value that `seconds` will have when the next empty message is due.
        cursor.mask = self.seconds().wrapping_add(KEEP_ALIVE_SECS);
        if self.node.has_left() { Next::Done } else { Next::Wait(cursor, self.now + KEEP_ALIVE) }
    }

    /// The present time in seconds, modulo 256.
    fn seconds(&self) -> u8 {
        (self.now.as_micros() / 1_000_000) as u8
    }

    fn write_event(&self, record: &EventRecord, kind: u8, page: &mut TextBuffer<'_>) {
        match kind {
            SERVER_SENT => {
                page.push(b"id: ");
                self.events.id(record, page);
                page.push(b"\ndata: ");
                self.events.json(record, page);
                page.push(b"\n\n");
            }
            LINES => {
                self.events.json(record, page);
                page.push(b"\n");
            }
            _ => {
                write_time(page, record.time_ms / 1_000);
                page.display(record);
                page.push(b" id=");
                self.events.id(record, page);
                page.push(b"\n");
            }
        }
    }
}
