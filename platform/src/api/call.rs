//! One call of an endpoint: its arguments, and its answer as JSON or as text.

use core::fmt::{self, Display};
use core::ops::RangeInclusive;

use midge::{Duration, Instant};
use serde::Serialize;

use crate::http::{
    ContentType, Cursor, NO_PLACE, Next, PAGE_BYTES, Reply, Request, StatusCode, percent_decode,
};
use crate::sys::buffer::TextBuffer;
use crate::sys::text::{parse_decimal, parse_number};

/// Space for the decoded arguments of a request. The longest ones are 16 members in `without`.
pub(super) type Space = [u8; 1_280];

/// An error repeats what the client has sent only up to this length. A key is longer in each of its forms, so no error
/// shows one that was sent by mistake.
const REPEATED_BYTES: usize = 32;

/// The client has got an error.
pub(super) struct Refused;

pub(super) type Outcome<T = ()> = Result<T, Refused>;

/// The decoded arguments of a request.
#[derive(Default)]
pub(super) struct Arguments<'a>(heapless::Vec<(&'a str, &'a str), 10>);

impl<'a> Arguments<'a> {
    /// Reads the query. `known` has the names that it may have, with spaces between them. `in_path` is the part of the
    /// path that names a lock or a message; it becomes the argument `name`.
    ///
    /// Unknown and empty arguments are errors. Otherwise a misspelt name, or an unset variable in a script, would choose
    /// the default: for `tag`, everybody.
    ///
    /// # Errors
    /// The name of an argument, and what is wrong with it.
    pub(super) fn read(
        query: &'a str,
        known: &str,
        in_path: &str,
        space: &'a mut Space,
    ) -> Result<Self, (&'a str, &'static str)> {
        let (mut arguments, mut space) = (Self::default(), &mut space[..]);
        let name = percent_decode(in_path, b'+', &mut space).map_err(|why| ("name", why))?;
        // No endpoint has as many arguments as there is room for.
        let _ = arguments.0.push(("name", name));
        // Libraries that build URLs may leave a `?` or `&` with nothing after it.
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let value = if name.is_empty() || !known.split(' ').any(|it| it == name) {
                Err("unknown")
            } else if value.is_empty() {
                Err("empty")
            } else if arguments.get(name).is_some() {
                Err("given more than once")
            } else {
                percent_decode(value, b' ', &mut space)
            };
            let _ = arguments.0.push((name, value.map_err(|why| (name, why))?));
        }
        Ok(arguments)
    }

    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.0.iter().find(|(known, _)| *known == name).map(|(_, value)| *value)
    }
}

/// What a handler gets for each page of its answer.
pub(super) struct Call<'c, 'r> {
    pub(super) request: &'c Request<'c>,
    pub(super) arguments: Arguments<'c>,
    pub(super) reply: &'c mut Reply<'r>,
    /// The client wants text for people, not JSON.
    pub(super) is_text: bool,
    /// This is the first call for the request.
    pub(super) is_new: bool,
    /// What the handler keeps between its calls. All zero at first.
    pub(super) cursor: Cursor,
    pub(super) next: Next,
}

impl<'c, 'r> Call<'c, 'r> {
    pub(super) fn new(
        request: &'c Request<'c>,
        cursor: Option<Cursor>,
        reply: &'c mut Reply<'r>,
    ) -> Self {
        let mut call = Self {
            request,
            arguments: Arguments::default(),
            reply,
            is_text: false,
            is_new: cursor.is_none(),
            cursor: cursor.unwrap_or_default(),
            next: Next::Done,
        };
        call.is_text = call.accepts("text/plain") && !call.accepts_json();
        call
    }

    pub(super) fn accepts(&self, name: &str) -> bool {
        let name = name.as_bytes();
        let has = |value: &[u8]| value.windows(name.len()).any(|it| it.eq_ignore_ascii_case(name));
        self.request.header("accept").any(has)
    }

    pub(super) fn accepts_json(&self) -> bool {
        self.accepts("application/json") || self.accepts("application/x-ndjson")
    }

    pub(super) fn get(&self, name: &str) -> Option<&'c str> {
        self.arguments.get(name)
    }

    pub(super) fn required(&mut self, name: &str) -> Outcome<&'c str> {
        self.get(name).ok_or_else(|| self.invalid(name, &"this argument is missing"))
    }

    /// `1` is on; `0` and a missing argument are off.
    pub(super) fn switch(&mut self, name: &str) -> Outcome<bool> {
        match self.get(name) {
            None | Some("0") => Ok(false),
            Some("1") => Ok(true),
            Some(_) => Err(self.invalid(name, &"give 0 or 1")),
        }
    }

    pub(super) fn number(
        &mut self,
        name: &str,
        range: RangeInclusive<u64>,
    ) -> Outcome<Option<u64>> {
        let Some(text) = self.get(name) else { return Ok(None) };
        let why = format_args!("give a number from {} to {}", range.start(), range.end());
        let number = parse_number(text.as_bytes()).filter(|number| range.contains(number));
        number.map(Some).ok_or_else(|| self.invalid(name, &why))
    }

    /// Reads seconds, such as `30` or `0.5`. `limits` says the range in words.
    pub(super) fn seconds(
        &mut self,
        name: &str,
        range_ms: RangeInclusive<u64>,
        limits: &str,
    ) -> Outcome<Option<Duration>> {
        let Some(text) = self.get(name) else { return Ok(None) };
        let time = parse_decimal(text, 1_000_000).filter(|it| range_ms.contains(&it.as_millis()));
        let why = format_args!("give a number of seconds, {limits}");
        time.map(Some).ok_or_else(|| self.invalid(name, &why))
    }

    /// The argument `wait` of locks and of the inbox.
    pub(super) fn time_to_wait(&mut self) -> Outcome<Option<Duration>> {
        self.seconds("wait", 0..=u64::MAX, "such as 30 or 0.5, at most a year")
    }

    pub(super) fn refuse(&mut self, status: StatusCode, why: &dyn Display) -> Refused {
        self.reply.error(status, self.content(ContentType::Json), why);
        Refused
    }

    /// Refuses the value of an argument.
    pub(super) fn refuse_value(
        &mut self,
        status: StatusCode,
        name: &str,
        why: &dyn Display,
    ) -> Refused {
        self.refuse_text(status, name, self.get(name).unwrap_or_default(), why)
    }

    pub(super) fn invalid(&mut self, name: &str, why: &dyn Display) -> Refused {
        self.refuse_value(StatusCode::BadRequest, name, why)
    }

    /// The only place where an error repeats a text of the client.
    pub(super) fn refuse_text(
        &mut self,
        status: StatusCode,
        what: &str,
        text: &str,
        why: &dyn Display,
    ) -> Refused {
        if (1..=REPEATED_BYTES).contains(&text.len()) {
            return self.refuse(status, &format_args!("{what} '{text}': {why}"));
        }
        self.refuse(status, &format_args!("{what}: {why}"))
    }

    /// Refuses the request unless the server has a place for it to wait for long.
    pub(super) fn need_place(&mut self) -> Outcome {
        if self.reply.may_wait() { Ok(()) } else { Err(self.refuse(StatusCode::Busy, &NO_PLACE)) }
    }

    fn content(&self, of_json: ContentType) -> ContentType {
        if self.is_text { ContentType::Text } else { of_json }
    }

    pub(super) fn begin(&mut self, status: StatusCode) {
        self.reply.begin(status, self.content(ContentType::Json));
    }

    /// Begins an answer with one object a line.
    pub(super) fn begin_lines(&mut self) {
        self.reply.begin(StatusCode::Ok, self.content(ContentType::JsonLines));
    }

    /// Answers with 200.
    pub(super) fn answer(&mut self, json: &impl Serialize, text: &dyn Display) -> Outcome {
        self.begin(StatusCode::Ok);
        self.line(json, text);
        Ok(())
    }

    /// Writes one of the two forms, and ends the line.
    pub(super) fn line(&mut self, json: &impl Serialize, text: &dyn Display) {
        if let Some(page) = self.unless_text(text) {
            page.json(json);
            page.push(b"\n");
        }
    }

    /// Writes the line for a client that wants text. For any other client, returns the page.
    #[inline(never)]
    fn unless_text(&mut self, text: &dyn Display) -> Option<&mut TextBuffer<'r>> {
        if self.is_text {
            self.text_line(text);
            return None;
        }
        Some(self.reply.page())
    }

    /// Writes a line without the spaces that empty columns leave at its end.
    pub(super) fn text_line(&mut self, text: &dyn Display) {
        let page = self.reply.page();
        page.display(text);
        while page.written().ends_with(b" ") {
            page.take_back(1);
        }
        page.push(b"\n");
    }

    /// Begins an answer whose items follow one by one. The last field of `head` is their array, still empty.
    pub(super) fn begin_list(&mut self, head: &impl Serialize, titles: &dyn Display) {
        self.begin(StatusCode::Ok);
        if let Some(page) = self.unless_text(titles) {
            page.json(head);
            page.take_back("]}".len());
        }
    }

    pub(super) fn item(&mut self, json: &impl Serialize, text: &dyn Display) {
        let had_items = core::mem::replace(&mut self.cursor.has_items, true);
        if let Some(page) = self.unless_text(text) {
            page.push(if had_items { b",\n" } else { b"\n" });
            page.json(json);
        }
    }

    /// Ends the array and the answer. `text` has its own line break.
    pub(super) fn end_list(&mut self, text: fmt::Arguments<'_>) -> Outcome {
        self.reply.page().display(if self.is_text { &text } else { &"]}\n" });
        Ok(())
    }

    /// Whether the next item belongs on another page. The item before may be longer than a page.
    pub(super) fn is_full(&mut self) -> bool {
        self.reply.page().len() >= PAGE_BYTES
    }

    /// The handler is called again when this page is sent.
    pub(super) fn more(&mut self) -> Outcome {
        self.next = Next::More(self.cursor);
        Ok(())
    }

    /// The handler is called again after a change, and at this instant at the latest.
    pub(super) fn wait(&mut self, until: Instant) -> Outcome {
        self.next = Next::Wait(self.cursor, until);
        Ok(())
    }
}
