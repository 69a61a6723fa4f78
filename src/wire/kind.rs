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
/// Council: a candidate asks whether the receiver would vote for it.
pub const PRE_VOTE: u8 = 32;
/// Council: the answer to [`PRE_VOTE`].
pub const PRE_VOTED: u8 = 33;
/// Council: a candidate's request for a vote.
pub const VOTE: u8 = 34;
/// Council: the answer to [`VOTE`].
pub const VOTED: u8 = 35;
/// Council: the heartbeat of the leader, which may contain the replicated state.
pub const APPEND: u8 = 36;
/// Council: the answer to [`APPEND`].
pub const APPEND_ACK: u8 = 37;
/// The council announcement, which gossip spreads.
pub const BEACON: u8 = 38;
/// Council: a member's request to the leader.
pub const ASK: u8 = 39;
/// Council: the answer to [`ASK`].
pub const ANSWER: u8 = 40;
/// Council: sent with an [`ASK`] or an [`ANSWER`]. Contains the version from which a change of the constants starts. If
/// that version is outdated, the leader changes nothing.
pub const CHANGE_FROM: u8 = 41;
/// Council: the sender takes part in an inquiry, because a node was elected after an absence.
pub const INQUIRY: u8 = 42;
/// Council: the founding claim says that the council of the receiver has ended.
pub const ENDED: u8 = 43;
/// A node asks whether the founding claim names its council, or a member answers.
pub const CLAIM_CHECK: u8 = 44;
/// Council: sent after a [`PRE_VOTED`], an [`APPEND`] or an [`APPEND_ACK`]. Contains the shortest lease and the least
/// term that the sender needs.
pub const VOTER_LIMITS: u8 = 45;
/// Council: sent after an [`APPEND`] with a replicated state, or after an [`INQUIRY`]. Names the last council that has
/// given the founding claim back.
pub const PREDECESSOR: u8 = 46;
/// Council: sent after a [`BEACON`]. Contains the newest constants of that council that the sender knows.
pub const CONSTANTS: u8 = 47;

/// Locks: requests of a node to the leader.
pub const LOCK_REQUEST: u8 = 48;
/// Locks: the leader's answers to [`LOCK_REQUEST`], except grants.
pub const LOCK_ANSWER: u8 = 49;
/// Locks: the leader grants a lock, with a lease and a fencing token.
pub const LOCK_GRANT: u8 = 50;
/// Locks: a new leader asks the previous one for all leases.
pub const LOCK_PAGE_REQUEST: u8 = 51;
/// Locks: the answer to [`LOCK_PAGE_REQUEST`], with some of the leases.
pub const LOCK_PAGE: u8 = 52;
/// Locks: asks the leader who holds which lock, and who waits.
pub const LOCK_OVERVIEW_REQUEST: u8 = 53;
/// Locks: the answer to [`LOCK_OVERVIEW_REQUEST`], with some of the locks.
pub const LOCK_OVERVIEW: u8 = 54;

/// Messages: asks a receiver for a connection.
pub const MESSAGE_CONNECT: u8 = 56;
/// Messages: the answer to [`MESSAGE_CONNECT`].
pub const MESSAGE_ACCEPT: u8 = 57;
/// Messages: a part of a request or of an answer.
pub const MESSAGE_CHUNK: u8 = 58;
/// Messages: says which chunks have arrived, or refuses a request.
pub const MESSAGE_ACK: u8 = 59;

/// The section types of membership.
pub const MEMBERSHIP: RangeInclusive<u8> = PING..=REFUSED;
/// The section types of the council.
pub const COUNCIL: RangeInclusive<u8> = PRE_VOTE..=CONSTANTS;
/// The section types of locks.
pub const LOCKS: RangeInclusive<u8> = LOCK_REQUEST..=LOCK_OVERVIEW;
/// The section types of messages.
pub const MESSAGES: RangeInclusive<u8> = MESSAGE_CONNECT..=MESSAGE_ACK;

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

/// Returns the bit of `kind` in a set of section types. Such a set is a `u64` with one bit for each type from 0 to 63.
/// For a greater type, returns 0.
pub(super) const fn bit_of(kind: u8) -> u64 {
    if kind < 64 { 1 << kind } else { 0 }
}
