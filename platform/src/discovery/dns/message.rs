//! Encodes queries and decodes answers (RFC 1035 section 4, RFC 3596, RFC 6891).
//!
//! The decoder skips the names in answers. `docs/decisions/agent.md` says why.

use midge::Address;

use super::Addresses;
use crate::sys::text::{parts, same_word};

/// The length of the longest query. After the name come the type and the class, 2 bytes each.
pub(crate) const QUERY_BYTES: usize = HEADER_BYTES + NAME_BYTES + 4 + EDNS.len();

/// The longest answer over UDP. A nameserver truncates longer ones. Every network path carries a datagram of this
/// length (DNS flag day 2020).
pub(crate) const ANSWER_BYTES: usize = 1232;

const HEADER_BYTES: usize = 12;
const NAME_BYTES: usize = 255;
/// The EDNS record of a query (type OPT). It tells the nameserver that an answer may have up to `ANSWER_BYTES`.
const EDNS: [u8; 11] = [0, 0, 41, (ANSWER_BYTES >> 8) as u8, ANSWER_BYTES as u8, 0, 0, 0, 0, 0, 0];

/// The types of records with addresses, A and AAAA. Each needs its own query.
pub(crate) const TYPES: [u8; 2] = [1, 28];

/// A name to look up, encoded as a query.
#[derive(Debug)]
pub(crate) struct Question {
    bytes: [u8; QUERY_BYTES],
    len: usize,
}

impl Question {
    pub(crate) const NONE: Self = Self { bytes: [0; QUERY_BYTES], len: 0 };

    /// Sets the name to `host.domain`, or to `host` alone if `domain` is empty. Neither may end with a dot. Returns
    /// `false` if the name is not valid.
    pub(crate) fn set(&mut self, host: &str, domain: &str) -> bool {
        let mut end = HEADER_BYTES;
        for name in [host, domain] {
            if name.is_empty() {
                continue;
            }
            for label in parts(name, b'.') {
                let (start, len) = (end + 1, label.len());
                if len == 0 || len > 63 || start + len >= HEADER_BYTES + NAME_BYTES {
                    return false;
                }
                self.bytes[end] = len as u8;
                end = start + len;
                self.bytes[start..end].copy_from_slice(label.as_bytes());
            }
        }
        // The end of the name, the type in two bytes, and the class IN in two bytes.
        let rest = [0, 0, 0, 0, 1];
        self.len = end + rest.len();
        self.bytes[end..self.len].copy_from_slice(&rest);
        self.bytes[self.len..][..EDNS.len()].copy_from_slice(&EDNS);
        true
    }

    /// Returns the query for one type of record. The query asks for recursion.
    pub(crate) fn query(&mut self, id: [u8; 2], kind: u8, edns: bool) -> &[u8] {
        let head = [id[0], id[1], 1, 0, 0, 1, 0, 0, 0, 0, 0, u8::from(edns)];
        self.bytes[..HEADER_BYTES].copy_from_slice(&head);
        // The question ends with the type and the class, two bytes each.
        self.bytes[self.len - 3] = kind;
        &self.bytes[..self.len + if edns { EDNS.len() } else { 0 }]
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The answer has all addresses of the type that the query asks for. There are none if the name does not exist.
    Complete,
    /// The nameserver has cut the answer, because it is too long. Addresses may be missing.
    Truncated,
    /// The nameserver has found no answer because of an error, refuses to answer, or only refers to others.
    Failure,
    /// The nameserver cannot read the query, perhaps because of its EDNS record.
    QueryNotUnderstood,
    /// The message is malformed, or answers another query.
    Invalid,
}

/// Decodes the answer to a query, and adds its addresses to `found`.
pub(crate) fn read_answer(message: &[u8], asked: &Question, found: &mut Addresses) -> Answer {
    let asked_bytes = &asked.bytes[..asked.len];
    let halves = [asked_bytes, message].map(|bytes| bytes.split_at_checked(HEADER_BYTES));
    let [Some((query, question)), Some((head, rest))] = halves else { return Answer::Invalid };
    // The message must be a response (bit 0x80) to a standard query (bits 0x78 are 0), and repeat the question.
    // `same_word` ignores the case of letters in the name. The other bytes of the question are not letters, so they
    // have to be equal.
    let is_response = head[..2] == query[..2] && head[2] & 0xf8 == 0x80;
    let has_question = head[4..6] == [0, 1]
        && rest.get(..question.len()).is_some_and(|name| same_word(name, question));
    let code = head[3] & 0xf;
    // Some nameservers report an error by a header alone.
    let is_bare_error = rest.is_empty() && head[4..6] == [0, 0] && !matches!(code, 0 | 3);
    if !is_response || !has_question && !is_bare_error {
        return Answer::Invalid;
    }
    match code {
        0 => {}
        // The name does not exist.
        3 => return Answer::Complete,
        // Nameservers without EDNS answer with code 1 (RFC 6891 section 7) or 4 (RFC 2671 section 5.3).
        1 | 4 => return Answer::QueryNotUnderstood,
        _ => return Answer::Failure,
    }
    let is_truncated = head[2] & 2 != 0;
    // A referral: no records, from a nameserver that neither owns the name (AA) nor asks others (RA). glibc also wants
    // no additional record, but EDNS adds one.
    if head[6..8] == [0, 0] && head[2] & 4 == 0 && head[3] & 0x80 == 0 && !is_truncated {
        return Answer::Failure;
    }
    let known = found.len();
    let mut at = asked.len;
    for _ in 0..read_u16(message, 6).unwrap_or(0) {
        match read_record(message, at, asked.bytes[asked.len - 3], found) {
            Some(end) => at = end,
            // A truncated answer may end within a record. The records before it are valid.
            None if is_truncated => break,
            None => {
                found.truncate(known);
                return Answer::Invalid;
            }
        }
    }
    if is_truncated { Answer::Truncated } else { Answer::Complete }
}

/// Reads a record, and adds its address if the record has the type `kind`. Returns where the record ends, or `None` if
/// the record is malformed or cut off.
fn read_record(message: &[u8], mut at: usize, kind: u8, found: &mut Addresses) -> Option<usize> {
    // A name ends with an empty label, or with a pointer of two bytes.
    while let length @ 1..=63 = *message.get(at)? {
        at += usize::from(length) + 1;
    }
    at += if message[at] == 0 { 1 } else { 2 };
    // Between the name and the data are 10 bytes: type, class, time to live, and at byte 8 the length of the data.
    let start = at + 10;
    let end = start + read_u16(message, at + 8)?;
    let data = message.get(start..end)?;
    if message[at..at + 4] == [0, kind, 0, 1] {
        let address = match *data {
            [a, b, c, d] if kind == TYPES[0] => Address::v4([a, b, c, d], 0),
            _ => Address::v6(data.try_into().ok().filter(|_| kind == TYPES[1])?, 0),
        };
        if !found.contains(&address) {
            let _ = found.push(address);
        }
    }
    Some(end)
}

fn read_u16(message: &[u8], at: usize) -> Option<usize> {
    let bytes = message.get(at..at + 2)?;
    Some(usize::from(bytes[0]) << 8 | usize::from(bytes[1]))
}
