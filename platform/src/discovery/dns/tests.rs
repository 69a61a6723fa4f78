//! Tests of the resolver, and the functions and constants that these tests share.

use midge::{Address, Duration, Instant};

use super::config::Config;
use super::message::{Answer, QUERY_BYTES, Question, TYPES, read_answer};
use super::resolver::{Outcome, Resolver};
use super::{Addresses, hosts};

mod files;
mod message;
mod resolver;

const ID: [u8; 2] = [0x12, 0x34];
const A: u8 = TYPES[0];
const AAAA: u8 = TYPES[1];
const SERVER: Address = Address::v4([10, 0, 0, 53], 53);

/// A question for a name, and the query for its records of type `kind`.
fn query(name: &str, kind: u8) -> (Question, Vec<u8>) {
    let mut question = Question::NONE;
    assert!(question.set(name, ""));
    let bytes = question.query(ID, kind, false).to_vec();
    (question, bytes)
}

/// Returns a response to a query, with `body` after the question. The header says that `body` has this many `records`.
fn answer(query: &[u8], flags: u16, records: u16, body: &[u8]) -> Vec<u8> {
    let mut bytes = query.to_vec();
    bytes[2..4].copy_from_slice(&flags.to_be_bytes());
    bytes[6..8].copy_from_slice(&records.to_be_bytes());
    bytes.extend(body);
    bytes
}

/// Returns an encoded record with a time to live of 60 s. `owner` is an encoded name.
fn record(owner: &[u8], kind: u16, data: &[u8]) -> Vec<u8> {
    let mut bytes = owner.to_vec();
    bytes.extend(kind.to_be_bytes());
    bytes.extend([0, 1, 0, 0, 0, 60]);
    bytes.extend((data.len() as u16).to_be_bytes());
    bytes.extend(data);
    bytes
}

fn wire_name(name: &str) -> Vec<u8> {
    let labels = name.split('.').flat_map(|l| [&[l.len() as u8][..], l.as_bytes()].concat());
    labels.chain([0]).collect()
}

/// A pointer to the name in the question.
const QUESTION: [u8; 2] = [0xc0, 12];
/// The flags of an answer without an error.
const OK: u16 = 0x8180;
