//! Encodes and decodes the council's messages (`docs/wire.md` 1.9), and the record that a voter has on disk. An encoded
//! message has no addresses of its sender and receiver, because its datagram has them.

pub mod requests;
#[cfg(test)]
mod tests;

use core::ops::RangeInclusive;

use super::promise::NO_TRUE_TIME;
use super::{
    Ack, Append, Body, Configuration, Constants, Message, Record, Release, RemainingPromise,
    Report, State, Term, Version, Voter, Voters,
};
use crate::address::Address;
use crate::limits::{MTU_BYTES, VOTERS};
use crate::time::Duration;
use crate::wire::codec::{Builder, Flaw, Reader};
use crate::wire::{PartSection, header, kind};

pub(crate) const SECTION_TYPES: RangeInclusive<u8> = kind::COUNCIL;

/// The longest hold that a message or record may have: an hour, in microseconds. A hold is the time that is left of a
/// promise. Valid [`Constants`] allow only shorter promises.
pub const HOLD_US_MAX: u64 = 3_600_000_000;

/// The largest record, in bytes.
pub const RECORD_BYTES_MAX: usize = 3 * 8 + TERM_BYTES + VERSION_BYTES + STATE_BYTES;

/// The largest section, in bytes: an append with a replicated state.
pub const SECTION_BYTES_MAX: usize =
    3 + 3 * 8 + TERM_BYTES + 1 + 10 + 2 * VERSION_BYTES + 2 * PROMISE_BYTES + STATE_BYTES;

/// The longest term: a varint below 2^53.
const TERM_BYTES: usize = 8;
const VERSION_BYTES: usize = TERM_BYTES + 10;
/// The longest promise: a varint below 2^33, and an instant of true time.
const PROMISE_BYTES: usize = 5 + 8;
const VOTERS_BYTES: usize = 1 + VOTERS * (8 + 1 + 18);
const CONSTANTS_BYTES: usize = 4 * 3 + 1;
/// A replicated state without its version.
const STATE_BYTES: usize = 2 * VOTERS_BYTES + CONSTANTS_BYTES + 1 + TERM_BYTES + 8 + PROMISE_BYTES;

const _: () = assert!(VERSION_BYTES + STATE_BYTES <= 600, "the replicated state is too long");
/// The section that may follow an append: its type and length, a cluster id, and a term.
const PREDECESSOR_BYTES: usize = 2 + 8 + TERM_BYTES;

const _: () = assert!(header::BYTES_MAX + SECTION_BYTES_MAX + PREDECESSOR_BYTES <= MTU_BYTES);

/// Bits of an append's flags; the others are 0.
mod flag {
    /// The leader asks the receiver to start an election now.
    pub(super) const STAND: u8 = 1;
    /// The leader's newest version is committed, so the message does not repeat it as the committed version.
    pub(super) const COMMITTED: u8 = 2;
    /// The replicated state follows.
    pub(super) const STATE: u8 = 4;
    pub(super) const ALL: u8 = 7;
}

/// Bits of an acknowledgement's flags; the others are 0.
mod ack_flag {
    /// The voter has recorded the promise in true time, and not only in monotonic time: see `Ack::bounded`.
    pub(super) const BOUNDED: u8 = 1;
    /// The voter asks to be replaced.
    pub(super) const RESIGNS: u8 = 2;
    pub(super) const ALL: u8 = 3;
}

impl PartSection<'_> {
    /// Returns the message in this section, which was sent from the address `from` to the address `to`. `None` if the
    /// section has no valid message.
    #[must_use]
    pub fn decode(&self, from: Address, to: Address) -> Option<Message> {
        if self.kind() > kind::APPEND_ACK {
            return None;
        }
        let mut reader = self.reader();
        let mut message = read_message(self.kind(), &mut reader);
        (message.from.address, message.to.address) = (from, to);
        reader.is_whole().then_some(message)
    }
}

/// If a section of the council cannot be decoded, returns how many of its bytes are unread, and the reason.
pub(crate) fn failure(section: &PartSection<'_>) -> Option<(usize, Flaw)> {
    let mut reader = section.reader();
    if section.kind() > kind::APPEND_ACK {
        requests::read_any(section.kind(), &mut reader);
    } else {
        read_message(section.kind(), &mut reader);
    }
    let surplus = (!reader.is_empty()).then_some((reader.len(), Flaw::Surplus));
    reader.failure().or(surplus)
}

/// Appends a message as a section. If there is no room, appends nothing and returns `false`.
pub fn encode(message: &Message, builder: &mut Builder<'_>) -> bool {
    let kind = match &message.body {
        Body::PreVote { .. } => kind::PRE_VOTE,
        Body::PreVoted { .. } => kind::PRE_VOTED,
        Body::Vote { .. } => kind::VOTE,
        Body::Voted { .. } => kind::VOTED,
        Body::Append(_) => kind::APPEND,
        Body::Ack(_) => kind::APPEND_ACK,
    };
    builder.section(kind, |b| {
        put_ids(b, [message.cluster, message.from.id, message.to.id]);
        put_term(b, message.term);
        put_body(b, &message.body);
        true
    })
}

/// Reads a message, but leaves the addresses of its sender and receiver empty.
#[inline(never)]
fn read_message(kind: u8, r: &mut Reader<'_>) -> Message {
    let cluster = r.u64();
    let [from, to] = [r.u64(), r.u64()].map(|id| Voter { id, address: Address::NONE });
    let body = Body::PreVoted { granted: false, id: Version::ZERO };
    let mut message = Message { cluster, from, to, term: read_term(r), body };
    read_body(kind, r, &mut message.body);
    message
}

/// Stores the result in `body`. Returning it would take more machine code, because a [`Body`] is large.
#[inline(never)]
fn read_body(kind: u8, r: &mut Reader<'_>, body: &mut Body) {
    match kind {
        kind::PRE_VOTE => *body = Body::PreVote { id: read_version(r) },
        kind::PRE_VOTED => *body = Body::PreVoted { granted: read_bool(r), id: read_version(r) },
        kind::VOTE => *body = Body::Vote { transfer: read_bool(r), id: read_version(r) },
        kind::VOTED => *body = Body::Voted { report: read_bool(r).then(|| read_report(r)) },
        kind::APPEND => read_append(r, body),
        _ => {
            let (flags, number) = (r.byte(), r.varint_u64());
            r.check(flags <= ack_flag::ALL);
            let (bounded, resigns) =
                (flags & ack_flag::BOUNDED != 0, flags & ack_flag::RESIGNS != 0);
            *body = Body::Ack(Ack { number, id: read_version(r), bounded, resigns });
        }
    }
}

fn put_body(b: &mut Builder<'_>, body: &Body) {
    match body {
        Body::PreVote { id } => put_version(b, *id),
        Body::PreVoted { granted, id } => {
            put_bool(b, *granted);
            put_version(b, *id);
        }
        Body::Vote { id, transfer } => {
            put_bool(b, *transfer);
            put_version(b, *id);
        }
        Body::Voted { report } => {
            put_bool(b, report.is_some());
            if let Some(report) = report {
                put_report(b, report);
            }
        }
        Body::Append(append) => put_append(b, append),
        Body::Ack(ack) => {
            let bounded = if ack.bounded { ack_flag::BOUNDED } else { 0 };
            b.put(&[bounded | if ack.resigns { ack_flag::RESIGNS } else { 0 }]);
            b.put_varint(ack.number);
            put_version(b, ack.id);
        }
    }
}

#[inline(never)]
fn read_append(r: &mut Reader<'_>, body: &mut Body) {
    let flags = r.byte();
    r.check(flags <= flag::ALL);
    let number = r.varint_u64();
    let id = read_version(r);
    let is_committed = flags & flag::COMMITTED != 0;
    let committed = if is_committed { id } else { read_version(r) };
    r.check(is_committed == (committed == id));
    let (promise, floor) = (read_promise(r), read_promise(r));
    let stand = flags & flag::STAND != 0;
    let state = (flags & flag::STATE != 0).then(|| empty_state(id));
    *body = Body::Append(Append { number, id, committed, promise, floor, stand, state });
    if let Body::Append(Append { state: Some(state), .. }) = body {
        read_state(r, state);
    }
}

fn put_append(b: &mut Builder<'_>, append: &Append) {
    let is_committed = append.committed == append.id;
    let mut flags = if append.stand { flag::STAND } else { 0 };
    flags |= if is_committed { flag::COMMITTED } else { 0 };
    flags |= if append.state.is_some() { flag::STATE } else { 0 };
    b.put(&[flags]);
    b.put_varint(append.number);
    put_version(b, append.id);
    if !is_committed {
        put_version(b, append.committed);
    }
    put_promise(b, append.promise);
    put_promise(b, append.floor);
    if let Some(state) = &append.state {
        debug_assert!(state.id == append.id, "the state has another version");
        put_state(b, state);
    }
}

/// Returns [`State::EMPTY`] with the version `id`. Copying the constant would make the program larger.
fn empty_state(id: Version) -> State {
    let (configuration, constants) = (Configuration::default(), Constants::NONE);
    State { id, configuration, constants, release: None }
}

/// Fills in a replicated state, except for its version.
#[inline(never)]
fn read_state(r: &mut Reader<'_>, state: &mut State) {
    for set in state.configuration.sets_mut() {
        read_voters(r, set);
    }
    r.check(state.configuration.is_sound());
    state.constants = read_constants(r);
    if read_bool(r) {
        let (term, holder) = (read_term(r), r.u64());
        state.release = Some(Release { term, holder, told: read_promise(r) });
    }
}

fn put_state(b: &mut Builder<'_>, state: &State) {
    put_voters(b, state.configuration.old_set());
    put_voters(b, state.configuration.new_set());
    debug_assert!(state.constants.are_valid(), "these constants are invalid");
    put_constants(b, &state.constants);
    put_bool(b, state.release.is_some());
    if let Some(release) = &state.release {
        put_term(b, release.term);
        put_ids(b, [release.holder]);
        put_promise(b, release.told);
    }
}

pub(super) fn read_constants(r: &mut Reader<'_>) -> Constants {
    let constants = Constants {
        lease_ms: r.varint(),
        promise_ms: r.varint(),
        drift_ppm: r.varint(),
        heartbeat_ms: r.varint(),
        voters: r.byte(),
    };
    r.check(constants.are_valid());
    constants
}

pub(super) fn put_constants(b: &mut Builder<'_>, constants: &Constants) {
    for value in
        [constants.lease_ms, constants.promise_ms, constants.drift_ppm, constants.heartbeat_ms]
    {
        b.put_varint(value);
    }
    b.put(&[constants.voters]);
}

/// Reads the number of voters, then the id and the address of each voter.
fn read_voters(r: &mut Reader<'_>, voters: &mut Voters) {
    let count = r.byte();
    r.check(usize::from(count) <= VOTERS);
    for _ in 0..count {
        let voter = Voter { id: r.u64(), address: r.address_with_family() };
        if voters.push(voter).is_err() {
            break;
        }
    }
}

fn put_voters(b: &mut Builder<'_>, voters: &Voters) {
    b.put(&[voters.len() as u8]);
    for voter in voters {
        put_ids(b, [voter.id]);
        b.put_address_with_family(&voter.address);
    }
}

fn read_report(r: &mut Reader<'_>) -> Report {
    Report { holder: r.u64(), term: read_term(r), value: read_promise(r), floor: read_promise(r) }
}

fn put_report(b: &mut Builder<'_>, report: &Report) {
    put_ids(b, [report.holder]);
    put_term(b, report.term);
    put_promise(b, report.value);
    put_promise(b, report.floor);
}

/// Reads a varint, and an instant of true time if the varint is odd. Half of the varint, rounded down, is the hold in
/// microseconds.
fn read_promise(r: &mut Reader<'_>) -> RemainingPromise {
    let packed = r.varint_u64();
    let hold_us = packed >> 1;
    let bounded = packed & 1 != 0;
    let true_ns = if bounded { r.u64() as i64 } else { NO_TRUE_TIME };
    r.check(hold_us <= HOLD_US_MAX && bounded == (true_ns > NO_TRUE_TIME));
    RemainingPromise { true_ns, hold: Duration::from_micros(hold_us) }
}

fn put_promise(b: &mut Builder<'_>, promise: RemainingPromise) {
    let hold_us = promise.hold.as_micros();
    let bounded = promise.true_ns > NO_TRUE_TIME;
    debug_assert!(hold_us <= HOLD_US_MAX, "this hold is too long");
    b.put_varint(hold_us << 1 | u64::from(bounded));
    if bounded {
        b.put_number(promise.true_ns as u64, 8);
    }
}

pub(super) fn read_version(r: &mut Reader<'_>) -> Version {
    Version { term: read_term(r), seq: r.varint_u64() }
}

pub(super) fn put_version(b: &mut Builder<'_>, id: Version) {
    put_term(b, id.term);
    b.put_varint(id.seq);
}

pub(super) fn read_term(r: &mut Reader<'_>) -> Term {
    let term = Term::from_token(r.varint_u64());
    r.check(term.is_some());
    term.unwrap_or_default()
}

pub(super) fn put_term(b: &mut Builder<'_>, term: Term) {
    b.put_varint(term.token());
}

pub(super) fn put_ids<const COUNT: usize>(b: &mut Builder<'_>, ids: [u64; COUNT]) {
    for id in ids {
        b.put_number(id, 8);
    }
}

fn read_bool(r: &mut Reader<'_>) -> bool {
    let byte = r.byte();
    r.check(byte <= 1);
    byte == 1
}

fn put_bool(b: &mut Builder<'_>, value: bool) {
    b.put(&[u8::from(value)]);
}

/// Writes a record for the disk, and returns its length; `None` if the buffer is too small. [`RECORD_BYTES_MAX`] bytes
/// are always enough. The record has no checksum, so the driver has to add one.
pub fn encode_record(record: &Record, buffer: &mut [u8]) -> Option<usize> {
    let mut builder = Builder::new(buffer);
    let fits = builder.put_all(|b| {
        put_ids(b, [record.cluster, record.node, record.voted_for]);
        put_term(b, record.term);
        put_version(b, record.state.id);
        put_state(b, &record.state);
    });
    fits.then_some(builder.len())
}

/// Decodes a record; `None` if the bytes are invalid.
pub fn decode_record(bytes: &[u8]) -> Option<Record> {
    let mut reader = Reader::new(bytes);
    let r = &mut reader;
    let mut record = Record {
        cluster: r.u64(),
        node: r.u64(),
        voted_for: r.u64(),
        term: read_term(r),
        state: empty_state(read_version(r)),
    };
    read_state(r, &mut record.state);
    reader.is_whole().then_some(record)
}
