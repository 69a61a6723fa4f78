//! Reads the record in a slot of format 1, which version 0.1 has written. The next write has format 2.

use midge::council::{
    Configuration, Constants, CouncilId, NOBODY, Record, State, Term, Version, Voter, Voters,
};
use midge::{Address, NodeId};

use super::slot::Slot;
use crate::sys::os;

/// Where a slot has the id and the term of a council that has replaced the one in the record; zeroes = none.
const SUCCESSOR_AT: usize = 615;

/// The upper part of a term was its *generation*, which rose with each forced recovery.
const GENERATION_SHIFT: u32 = 40;

/// `bytes` is the record in the `slot`. `None` if it is damaged.
pub(super) fn decode(slot: &Slot, bytes: &[u8]) -> Option<Record> {
    let mut reader = Reader(bytes);
    let (id, node, voted_for) = (reader.id()?, reader.id()?, reader.id()?);
    let term = reader.term()?;
    let version = Version { term: reader.term()?, seq: reader.varint()? };
    let configuration = Configuration { old: reader.voters()?, new: reader.voters()? };
    // What follows the constants has no meaning any more.
    let mut state = State { version, configuration, constants: reader.constants()? };
    // A member without a vote has no version, only the term of its last leader.
    let is_member = version == Version::ZERO && state.configuration.is_empty();
    let generation = if is_member { term } else { version.term }.token() >> GENERATION_SHIFT;
    let recoveries = generation as u32;
    if is_member && id != 0 && state.constants == Constants::NONE {
        state.constants = Constants::DEFAULT;
    }
    let record = Record { council: CouncilId { recoveries, id }, node, term, voted_for, state };

    let without_council = |node, term| {
        let state = State { constants: record.state.constants, ..State::EMPTY };
        Record { node, term, state, ..Record::EMPTY }
    };
    let mut successor = Reader(&slot[SUCCESSOR_AT..]);
    // The record of an ended council has no id. That of an unfinished founding has voters, but no term of a leader.
    let record = if id == 0 || term == Term::ZERO || version.term == Term::ZERO && !is_member {
        without_council(node, term)
    } else if !record.is_valid() {
        return None;
    } else if successor.id()? != NOBODY {
        // As always when a node forgets a council: with the old id, it might still have a vote there.
        let node = NodeId::from_random(os::random_or_time()).get();
        without_council(node, record.term_above().at_least(Term::from_token(successor.id()?)?))
    } else {
        record
    };
    record.is_valid().then_some(record)
}

struct Reader<'a>(&'a [u8]);

impl Reader<'_> {
    fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (bytes, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(*bytes)
    }

    fn id(&mut self) -> Option<u64> {
        self.take().map(u64::from_le_bytes)
    }

    fn varint(&mut self) -> Option<u64> {
        midge::wire::take(&mut self.0)
    }

    fn term(&mut self) -> Option<Term> {
        Term::from_token(self.varint()?)
    }

    fn voters(&mut self) -> Option<Voters> {
        let mut voters = Voters::new();
        let [count] = self.take()?;
        for _ in 0..count {
            let id = self.id()?;
            let address = match self.take()? {
                [4] => Address::v4(self.take()?, u16::from_le_bytes(self.take()?)),
                [6] => Address::v6(self.take()?, u16::from_le_bytes(self.take()?)),
                _ => return None,
            };
            voters.push(Voter { id, address }).ok()?;
        }
        Some(voters)
    }

    fn constants(&mut self) -> Option<Constants> {
        let mut number = || self.varint()?.try_into().ok();
        let (lease_ms, promise_ms) = (number()?, number()?);
        let (drift_ppm, heartbeat_ms) = (number()?, number()?);
        let [voters] = self.take()?;
        Some(Constants { lease_ms, promise_ms, drift_ppm, heartbeat_ms, voters, ..Constants::NONE })
    }
}
