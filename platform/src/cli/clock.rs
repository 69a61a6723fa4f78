//! `midge clock` prints true time, as the agent knows it. With `--segment`, it needs no agent, and reads a *segment*:
//! the file in which the ClockBound daemon gives the time.

use core::mem;

use super::Failure;
use super::client::{Client, repeat};
use super::options::Options;
use crate::api::types::Clock;
use crate::api::write_clock;
use crate::clock::{TrueTime, VM_CLOCK_PATH};
use crate::http::PAGE_BYTES;
use crate::sys::buffer::TextBuffer;
use crate::sys::json;

/// The longest path of a segment, in bytes. The path has to fit into an event, and into one buffer of an HTTP answer.
const PATH_BYTES: usize = 255;

/// Whether a text can be the path of a segment. The path is also the label of a metric, so it must not have characters
/// that need an escape there.
pub(super) fn is_segment_path(text: &str) -> bool {
    let needs_no_escape = |byte: u8| byte >= b' ' && byte != b'"' && byte != b'\\';
    (1..=PATH_BYTES).contains(&text.len()) && text.bytes().all(needs_no_escape)
}

/// Prints a reading of the clock. Fails if time is unbounded, which means that the reading has no earliest and latest
/// time. This failure does not end `--watch`, because the next reading may have both.
pub(super) fn clock(options: &Options) -> Result<(), Failure> {
    let segment = options.last("segment");
    if let Some(segment) = segment.filter(|segment| !is_segment_path(segment.text)) {
        return Err(Failure::usage(format_args!("{segment} is no path of a segment")));
    }
    let paths = [segment.map_or("", |segment| segment.text)];
    // With the drift limit 0, the text says nothing about leases, which only an agent has.
    let mut time = TrueTime::new(&paths, VM_CLOCK_PATH, 0);
    let mut client = Client::new(options);
    repeat(options, &mut |sink| {
        let in_json = options.has("json");
        let is_bounded = if segment.is_none() {
            client.wants_json = in_json;
            sink(client.ask(format_args!("GET /v1/clock"))?)?;
            // Text is only for people.
            if !mem::replace(&mut client.wants_json, true) {
                client.begin(format_args!("GET /v1/clock"))?;
            }
            json::read::<Clock<'_>>(client.rest()?).is_some_and(|clock| !clock.bound_ns.is_null())
        } else if time.read() {
            let mut space = [0; PAGE_BYTES];
            let mut text = TextBuffer::new(&mut space);
            write_clock(&time, &mut text, in_json);
            sink(text.written())?;
            time.window().is_some()
        } else {
            return Err(Failure::failed(format_args!("{time}")));
        };
        is_bounded.ok_or_else(|| {
            Failure::failed(format_args!(
                "time is unbounded: see the status above, and the log of the ClockBound daemon"
            ))
        })
    })
}
