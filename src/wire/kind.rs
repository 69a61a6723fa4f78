//! The types of the sections in a datagram.

use core::ops::RangeInclusive;

/// A ping.
pub const PING: u8 = 1;
/// The answer to a ping.
pub const ACK: u8 = 2;
/// Asks a helper to ping a member.
pub const PING_REQ: u8 = 3;
/// A helper's answer to [`PING_REQ`] if the member has not sent an ack.
pub const NACK: u8 = 4;
/// Rumours about members.
pub const RUMOURS: u8 = 5;
/// The details of the sender, such as its name and tags.
pub const DETAILS: u8 = 6;
/// The sender introduces itself, with its details.
pub const HELLO: u8 = 7;
/// Contains a token, and asks for a hello that returns it. The hello proves that its sender receives datagrams at its
/// address.
pub const CHALLENGE: u8 = 8;
/// Asks for a page: rows of the receiver's member table.
pub const PAGE_REQUEST: u8 = 9;
/// A page: rows of the sender's member table.
pub const PAGE: u8 = 10;
/// The digests of all buckets. A bucket is a group of rows of the member table.
pub const BUCKETS: u8 = 11;
/// The answer to a refused [`HELLO`].
pub const REFUSED: u8 = 12;
// The types 32 to 53 are taken: version 0.1 uses them for its council and its locks.

/// Locks: the requests of a node to the leader, a section that it has to answer.
pub const LOCK_REQUEST: u8 = 54;
/// Locks: any other section.
pub const LOCK_NOTE: u8 = 55;

/// Messages: asks a receiver for a connection.
pub const MESSAGE_CONNECT: u8 = 56;
/// Messages: the answer to [`MESSAGE_CONNECT`].
pub const MESSAGE_ACCEPT: u8 = 57;
/// Messages: a part of a request or of an answer.
pub const MESSAGE_CHUNK: u8 = 58;
/// Messages: says which chunks have arrived, or refuses a request.
pub const MESSAGE_ACK: u8 = 59;

/// Council: a section that the receiver has to answer.
pub const COUNCIL_REQUEST: u8 = 60;
/// Council: any other section.
pub const COUNCIL_NOTE: u8 = 61;

/// The section types of membership.
pub const MEMBERSHIP: RangeInclusive<u8> = PING..=REFUSED;
/// The section types of the council.
pub const COUNCIL: RangeInclusive<u8> = COUNCIL_REQUEST..=COUNCIL_NOTE;
/// The section types of locks.
pub const LOCKS: RangeInclusive<u8> = LOCK_REQUEST..=LOCK_NOTE;
/// The section types of messages.
pub const MESSAGES: RangeInclusive<u8> = MESSAGE_CONNECT..=MESSAGE_ACK;

/// Section types from this one on belong to other parts than membership.
pub(super) const OTHER_PARTS: u8 = 32;

/// The section types that ask for an answer, and are no answer themselves, as bits.
pub(super) const REQUESTS: u64 =
    bit_of(PING) | bit_of(COUNCIL_REQUEST) | bit_of(LOCK_REQUEST) | bit_of(MESSAGE_CONNECT);

/// Whether this version of midge knows the section type.
#[must_use]
pub const fn is_assigned(kind: u8) -> bool {
    let parts = [MEMBERSHIP, COUNCIL, LOCKS, MESSAGES];
    let mut at = 0;
    while at < parts.len() {
        if *parts[at].start() <= kind && kind <= *parts[at].end() {
            return true;
        }
        at += 1;
    }
    false
}

/// The name of a section type in `docs/wire.md`.
#[must_use]
pub fn name(kind: u8) -> Option<&'static str> {
    const NAMES: &str = "ping ack ping-req nack rumours details hello challenge page-request page buckets refused \
        lock-request lock-note message-connect message-accept message-chunk message-ack council-request council-note";
    let assigned = (0..=u8::MAX).filter(|it| is_assigned(*it));
    assigned.zip(NAMES.split(' ')).find(|(it, _)| *it == kind).map(|(_, name)| name)
}

/// Returns the bit of `kind` in a set of section types. Such a set is a `u64` with one bit for each type from 0 to 63.
/// For a greater type, returns 0.
pub(super) const fn bit_of(kind: u8) -> u64 {
    if kind < 64 { 1 << kind } else { 0 }
}
