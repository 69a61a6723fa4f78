//! Encodes queries and decodes answers (RFC 1035 section 4, RFC 3596).
//!
//! Names in answers are skipped, not compared: a recursive nameserver returns the whole chain of aliases, and one that
//! lies could do so under any name. So no compression pointer is followed.

use heapless::Vec;
use midge::Address;

/// Over TCP, each message begins with its length.
pub(super) const LENGTH_BYTES: usize = 2;
const HEADER_BYTES: usize = 12;
/// The longest name, with its type and class.
const QUESTION_BYTES: usize = 255 + 4;

/// The types of records with addresses, A and AAAA. Each needs its own query.
pub const TYPES: [u8; 2] = [1, 28];

/// What a nameserver says, the best answer first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Answer {
    /// These are all addresses of the type. There are none if the name does not exist.
    Complete,
    /// The answer was too long, so addresses may be missing.
    Truncated,
    /// It has failed, refuses to answer, or only refers to others.
    Failure,
}

/// The queries for one name.
#[derive(Debug)]
pub struct Query(Vec<u8, { LENGTH_BYTES + HEADER_BYTES + QUESTION_BYTES }>);

impl Query {
    /// `None` if `host.domain` is no valid name. The domain may be empty.
    pub fn new(host: &str, domain: &str) -> Option<Self> {
        let mut bytes = Vec::new();
        // One question, and the wish for recursion.
        bytes.extend_from_slice(&[0, 0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0]).ok()?;
        for name in [host, domain] {
            for label in
                name.as_bytes().split(|byte| *byte == b'.').filter(|label| !label.is_empty())
            {
                bytes.push((label.len() < 64).then_some(label.len() as u8)?).ok()?;
                bytes.extend_from_slice(label).ok()?;
            }
        }
        // The end of the name, the type, and the class IN.
        bytes.extend_from_slice(&[0, 0, 0, 0, 1]).ok()?;
        Some(Self(bytes))
    }

    /// The query for one of the [`TYPES`]. Each type gets another id.
    pub fn bytes(&mut self, id: u16, kind: u8, is_tcp: bool) -> &[u8] {
        let (len, bytes) = (self.0.len(), &mut self.0[..]);
        bytes[..2].copy_from_slice(&((len - LENGTH_BYTES) as u16).to_be_bytes());
        bytes[2..4].copy_from_slice(&(id ^ u16::from(kind)).to_be_bytes());
        bytes[len - 3] = kind;
        &bytes[if is_tcp { 0 } else { LENGTH_BYTES }..]
    }

    /// Passes the addresses of an answer to `found`. `None`: the message is malformed, or answers another query.
    pub fn read_answer(
        &mut self,
        id: u16,
        kind: u8,
        message: &[u8],
        found: &mut dyn FnMut(Address),
    ) -> Option<Answer> {
        let (asked, question) = self.bytes(id, kind, false).split_at(HEADER_BYTES);
        let (head, rest) = message.split_first_chunk::<HEADER_BYTES>()?;
        // It has to be a response to a standard query.
        if head[..2] != asked[..2] || head[2] & 0xf8 != 0x80 {
            return None;
        }
        // Code 3 says that the name does not exist. Some nameservers report other errors without the question.
        let code = head[3] & 0xf;
        if !matches!(code, 0 | 3) {
            return Some(Answer::Failure);
        }
        let (repeated, records) = rest.split_at_checked(question.len())?;
        if head[4..6] != [0, 1] || !repeated.eq_ignore_ascii_case(question) {
            return None;
        }
        let count = u16::from_be_bytes([head[6], head[7]]);
        let is_truncated = head[2] & 2 != 0;
        // A truncated answer may end within a record. Of any other malformed one, no address counts.
        if !is_truncated {
            read_records(records, count, kind, &mut |_| {})?;
        }
        read_records(records, count, kind, found);
        // A referral has no records, and comes from a nameserver that neither owns the name (AA) nor asks others (RA).
        let is_referral = code == 0 && count == 0 && head[2] & 4 == 0 && head[3] & 0x80 == 0;
        Some(if is_truncated {
            Answer::Truncated
        } else if is_referral {
            Answer::Failure
        } else {
            Answer::Complete
        })
    }
}

/// `None` if a record is malformed or cut off.
fn read_records(
    mut bytes: &[u8],
    count: u16,
    kind: u8,
    found: &mut dyn FnMut(Address),
) -> Option<()> {
    for _ in 0..count {
        // A name ends with an empty label, or with a pointer of two bytes.
        while let length @ 1..=63 = *bytes.first()? {
            bytes = bytes.get(usize::from(length) + 1..)?;
        }
        // Then come the type, the class, the time to live, and the length of the data.
        let (head, rest) =
            bytes.get(if bytes[0] == 0 { 1 } else { 2 }..)?.split_first_chunk::<10>()?;
        let data;
        (data, bytes) = rest.split_at_checked(u16::from_be_bytes([head[8], head[9]]).into())?;
        if head[..4] == [0, kind, 0, 1] {
            found(if kind == TYPES[0] {
                Address::v4(data.try_into().ok()?, 0)
            } else {
                Address::v6(data.try_into().ok()?, 0)
            });
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use std::vec::Vec;

    use super::*;

    const ID: u16 = 0x1234;
    const A: u8 = TYPES[0];
    /// The flags of an answer without an error.
    const OK: u16 = 0x8180;
    /// A pointer to the name in the question.
    const SAME: &[u8] = &[0xc0, 12];

    fn query() -> Query {
        Query::new("seed", "example.").unwrap()
    }

    fn record(owner: &[u8], kind: u8, data: &[u8]) -> Vec<u8> {
        [owner, &[0, kind, 0, 1, 0, 0, 0, 60, 0, data.len() as u8], data].concat()
    }

    fn answer(flags: u16, records: &[Vec<u8>]) -> Vec<u8> {
        let mut bytes = query().bytes(ID, A, false).to_vec();
        bytes[2..4].copy_from_slice(&flags.to_be_bytes());
        bytes[7] = records.len() as u8;
        [bytes, records.concat()].concat()
    }

    /// The answer, and the last byte of each address.
    fn read(message: &[u8]) -> (Option<Answer>, Vec<u8>) {
        let mut found = Vec::new();
        (query().read_answer(ID, A, message, &mut |it| found.push(it.octets()[15])), found)
    }

    #[test]
    fn query_is_encoded_as_the_rfcs_say() {
        let bytes =
            b"\x00\x1e\x12\x28\x01\x00\x00\x01\0\0\0\0\0\0\x04seed\x07example\x00\x00\x1c\x00\x01";
        assert_eq!(query().bytes(ID, TYPES[1], true), bytes);
        assert_eq!(query().bytes(ID, TYPES[1], false), &bytes[2..]);
    }

    #[test]
    fn name_that_is_too_long_has_no_query() {
        let label = "a".repeat(63);
        let host = [&label[..], &label, &label, &label[4..]].join(".");
        assert!(Query::new(&host, "b").is_some());
        assert!(Query::new(&host, "bc").is_none());
        assert!(Query::new("a", &format!("{label}a")).is_none());
    }

    #[test]
    fn addresses_are_read_whatever_form_their_names_have() {
        let records = [
            record(SAME, 5, b"\x05alias\xc0\x11"),
            record(SAME, A, &[10, 0, 0, 1]),
            record(b"\x04SEED\x07example\0", A, &[10, 0, 0, 2]),
            record(b"\x05alias\xc0\x11", A, &[10, 0, 0, 3]),
            record(&[0xff, 0xff], A, &[10, 0, 0, 4]),
        ];
        let mut message = answer(OK, &records);
        message[13] = b'S';
        assert_eq!(read(&message), (Some(Answer::Complete), vec![1, 2, 3, 4]));
    }

    #[test]
    fn malformed_answer_or_answer_to_another_query_gives_no_address() {
        let first = record(SAME, A, &[10, 0, 0, 1]);
        let good = answer(OK, std::slice::from_ref(&first));
        // The id, a query, the opcode, the number of questions and of records, the name, the type and the class.
        for (at, byte) in
            [(0, 0), (1, 0), (2, 1), (2, 0x89), (5, 2), (7, 2), (13, b'x'), (27, 28), (29, 3)]
        {
            let mut message = good.clone();
            message[at] = byte;
            assert_eq!(read(&message), (None, vec![]), "byte {at}");
        }
        (0..good.len())
            .for_each(|len| assert_eq!(read(&good[..len]), (None, vec![]), "{len} bytes"));
        assert_eq!(read(&answer(OK, &[first, record(SAME, A, &[0; 16])])), (None, vec![]));
    }

    #[test]
    fn complete_records_of_a_truncated_answer_count() {
        let message = answer(OK | 0x200, &[1, 2].map(|last| record(SAME, A, &[10, 0, 0, last])));
        assert_eq!(read(&message[..message.len() - 3]), (Some(Answer::Truncated), vec![1]));
    }

    #[test]
    fn errors_and_referrals_say_nothing_about_the_name() {
        for (flags, expected) in [
            (OK, Answer::Complete),
            (OK | 3, Answer::Complete),
            (OK | 2, Answer::Failure),
            (0x8100, Answer::Failure),
        ] {
            assert_eq!(read(&answer(flags, &[])).0, Some(expected), "{flags:x}");
        }
        assert_eq!(read(&answer(OK | 5, &[])[..HEADER_BYTES]).0, Some(Answer::Failure));
    }
}
