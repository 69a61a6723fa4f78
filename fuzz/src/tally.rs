//! Counts sections by type.

use midge::wire::{Datagram, kind};
use midge::{council, lock, message};

/// All types of sections, with their names.
pub const SECTIONS: [(u8, &str); 20] = [
    (kind::PING, "ping"),
    (kind::ACK, "ack"),
    (kind::PING_REQ, "ping-req"),
    (kind::NACK, "nack"),
    (kind::RUMOURS, "rumours"),
    (kind::DETAILS, "details"),
    (kind::HELLO, "hello"),
    (kind::CHALLENGE, "challenge"),
    (kind::PAGE_REQUEST, "page request"),
    (kind::PAGE, "page"),
    (kind::BUCKETS, "buckets"),
    (kind::REFUSED, "refused"),
    (kind::LOCK_REQUEST, "lock-request"),
    (kind::LOCK_NOTE, "lock-note"),
    (kind::MESSAGE_CONNECT, "message-connect"),
    (kind::MESSAGE_ACCEPT, "message-accept"),
    (kind::MESSAGE_CHUNK, "message-chunk"),
    (kind::MESSAGE_ACK, "message-ack"),
    (kind::COUNCIL_REQUEST, "council-request"),
    (kind::COUNCIL_NOTE, "council-note"),
];

// The build fails if a section type has no row in `SECTIONS`.
const _: () = {
    let mut kind = 0;
    while kind < u8::MAX {
        assert!(kind::is_assigned(kind) == row(kind).is_some());
        kind += 1;
    }
};

/// The row of a type in [`SECTIONS`].
const fn row(kind: u8) -> Option<usize> {
    let mut at = 0;
    while at < SECTIONS.len() {
        if SECTIONS[at].0 == kind {
            return Some(at);
        }
        at += 1;
    }
    None
}

/// How many sections of each type were counted, in the order of [`SECTIONS`].
#[derive(Clone, Copy, Debug)]
pub struct Tally([u64; SECTIONS.len()]);

impl Default for Tally {
    fn default() -> Self {
        Self([0; SECTIONS.len()])
    }
}

impl Tally {
    /// Counts the well-formed sections of a datagram. Sections of membership are not checked here, because a
    /// [`Datagram`] has no malformed ones.
    pub fn add(&mut self, datagram: &Datagram<'_>) {
        for section in datagram.sections().of_part(0..=u8::MAX) {
            let is_valid = kind::MEMBERSHIP.contains(&section.kind())
                || council::Section::decode(&section).is_some()
                || lock::Section::decode(&section).is_some()
                || message::Section::decode(&section).is_some();
            if is_valid {
                self.add_one(section.kind());
            }
        }
    }

    /// Counts a section of this type.
    pub fn add_one(&mut self, kind: u8) {
        self.0[row(kind).expect("the type has a row")] += 1;
    }

    /// The numbers, in the order of [`SECTIONS`].
    pub fn counts(&self) -> impl Iterator<Item = u64> {
        self.0.into_iter()
    }
}
