//! The last events of the agent, for the log, the API and the programs of `--on-event`.
//!
//! The id of an event is `LIFE-SEQ`. `LIFE` is a random number that the agent draws when it starts. `SEQ` counts the
//! events since then. A client sends the last id that it has, and gets the later events. After a restart of the agent,
//! the client first gets the event `lost`.

mod record;

use core::fmt::{self, Display};

use midge::limits::TAGS_BYTES;
use midge::wire::LongDetails;
use midge::{Event, Node};

use crate::clock::TrueTime;
use crate::services::locks::LockReport;
use crate::state::council_file::Trouble;
use crate::sys::buffer::TextBuffer;
use crate::sys::os;
use crate::sys::text::{parse_digits, parse_number};

use record::Value;
pub(crate) use record::{EventRecord, Kind, MemberFields, Snapshot};

/// The number of events that are kept.
pub(crate) const KEPT: usize = 256;

/// The last [`KEPT`] events.
#[derive(Debug)]
#[repr(C, align(4096))]
pub(crate) struct Events {
    life: u32,
    last: u64,
    /// The newest event about the leader, for `--on-leader`. Its `seq` is 0 if there was none.
    leader: EventRecord,
    records: [EventRecord; KEPT],
    /// For each event, the tags that do not fit into [`Snapshot::tags`]. Most of this array is never written, so the
    /// system provides no memory for that part.
    more_tags: [heapless::String<TAGS_BYTES>; KEPT],
}

impl Events {
    /// No events; all bytes are zero.
    pub(crate) const EMPTY: Self = Self {
        life: 0,
        last: 0,
        records: [EventRecord::EMPTY; KEPT],
        leader: EventRecord::EMPTY,
        more_tags: [const { heapless::String::new() }; KEPT],
    };

    /// Begins a new life of the agent: the ids contain this random number, and events are counted from 1.
    pub(crate) fn begin(&mut self, life: u32) {
        self.life = life;
        self.last = 0;
        self.leader.seq = 0;
    }

    /// The number of the newest event; 0 before the first.
    pub(crate) fn last(&self) -> u64 {
        self.last
    }

    /// The number of the oldest event that is kept; 1 before the first.
    pub(crate) fn first(&self) -> u64 {
        self.last.saturating_sub(KEPT as u64) + 1
    }

    /// The event with this number, if it is kept.
    pub(crate) fn get(&self, seq: u64) -> Option<&EventRecord> {
        (self.first()..=self.last).contains(&seq).then(|| &self.records[index(seq)])
    }

    /// The newest event about the leader. If it is no longer among the last [`KEPT`] events, some tags may be missing.
    pub(crate) fn last_of_leader(&self) -> Option<&EventRecord> {
        let kept = Some(&self.leader).filter(|record| record.seq > 0);
        self.get(self.leader.seq).or(kept)
    }

    /// Adds an event of the node, with its Unix time in milliseconds.
    pub(crate) fn add<const N: usize>(
        &mut self,
        node: &Node<N>,
        event: &Event,
        time_ms: u64,
    ) -> &EventRecord {
        let record = self.next(time_ms);
        record.set(node, event);
        let at = index(self.last);
        let record = &mut self.records[at];
        let more_tags = more_tags(node, &record.member);
        if !more_tags.is_empty() {
            record.has_more_tags = true;
            self.more_tags[at].clear();
            // The tags fit, because the node has the same limit.
            let _ = self.more_tags[at].push_str(more_tags);
        }
        if record.kind.is_about_leader() {
            self.leader.clone_from(record);
        }
        record
    }

    /// All tags of the event's member, or only the first ones if the event is no longer kept. `space` is a buffer for
    /// them.
    pub(crate) fn tags<'t>(
        &self,
        record: &'t EventRecord,
        space: &'t mut [u8; TAGS_BYTES],
    ) -> &'t str {
        let first = &record.member.tags;
        if !record.has_more_tags || self.get(record.seq).is_none() {
            return first;
        }
        let mut tags = TextBuffer::new(space);
        tags.push(first.as_bytes());
        tags.push(if first.is_empty() { b"" } else { b"," });
        tags.push(self.more_tags[index(record.seq)].as_bytes());
        let len = tags.len();
        core::str::from_utf8(&space[..len]).unwrap_or_default()
    }

    /// Adds an event about the state of the clock.
    pub(crate) fn add_clock(&mut self, time: &TrueTime<'static>, time_ms: u64) -> &EventRecord {
        let record = self.next(time_ms);
        record.set_clock(time);
        record
    }

    /// Adds an event that says whether this node can vote. While its disk has `trouble`, the node cannot vote.
    pub(crate) fn add_disk(&mut self, trouble: Option<Trouble>, time_ms: u64) -> &EventRecord {
        let record = self.next(time_ms);
        record.set_disk(trouble);
        record
    }

    /// Adds an event about the lock of a client.
    pub(crate) fn add_lock(&mut self, report: &LockReport, time_ms: u64) -> &EventRecord {
        let record = self.next(time_ms);
        record.set_lock(report);
        record
    }

    fn next(&mut self, time_ms: u64) -> &mut EventRecord {
        self.last += 1;
        let record = &mut self.records[index(self.last)];
        record.seq = self.last;
        record.time_ms = time_ms;
        record.clear();
        record
    }

    /// The number of the event after the one with this id; for the id `0`, that of the oldest one. It is 0 for an id of
    /// another life, and `None` if the text is no id.
    pub(crate) fn after(&self, id: &str) -> Option<u64> {
        if id == "0" {
            return Some(self.first());
        }
        let (life, seq) = id.split_once('-')?;
        let life = u32::try_from(parse_digits(life, 16)?).ok()?;
        let seq = parse_number(seq.as_bytes())?;
        let is_known = life == self.life && seq <= self.last;
        Some(if is_known { seq + 1 } else { 0 })
    }

    /// Makes the event `lost`, which tells a client that it has missed events. `count` is their number, if it is known.
    /// A client that sends the id of this event continues at the oldest event that is kept.
    pub(crate) fn lost(&self, count: Option<u64>) -> EventRecord {
        let first = self.first();
        let mut record = EventRecord::EMPTY;
        record.seq = first - 1;
        record.kind = Kind::Lost;
        record.time_ms = self.get(first).map_or_else(os::unix_ms, |next| next.time_ms);
        record.detail("count", count.map_or(Value::Unknown, Value::Number));
        record
    }

    pub(crate) fn id(&self, record: &EventRecord) -> impl Display {
        let (life, seq) = (self.life, record.seq);
        fmt::from_fn(move |f| write!(f, "{life:08x}-{seq}"))
    }

    /// Writes an event as a JSON object, without a line break.
    pub(crate) fn json(&self, record: &EventRecord, page: &mut TextBuffer<'_>) {
        record.write_json(&self.id(record), self.tags(record, &mut [0; TAGS_BYTES]), page);
    }
}

/// The tags that do not fit into the event.
fn more_tags<'n, const N: usize>(node: &'n Node<N>, member: &Snapshot) -> &'n str {
    // If the member has changed since the event, the tags in its row may be newer than the event. In this case,
    // `EventRecord::set` has left `member.name` empty, so the names differ, and this function returns no tags.
    let row = node.member(member.address).filter(|row| row.name == member.name.as_str());
    row.map_or("", |row| LongDetails::split(row.name, row.tags).1.tags)
}

fn index(seq: u64) -> usize {
    (seq % KEPT as u64) as usize
}

#[cfg(test)]
mod tests;
