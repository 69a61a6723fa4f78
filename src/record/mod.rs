//! What the voters agree on, and what a node keeps on its disk.

pub(crate) mod configuration;
pub(crate) mod constants;
pub(crate) mod term;

use configuration::Configuration;
use constants::Constants;
use serde::{Deserialize, Serialize};
use term::{CouncilId, NOBODY, Term, Version};

use crate::wire::{Builder, decode};

/// One version of the replicated state. Each change replaces all of it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    /// The version.
    pub version: Version,
    /// The voters.
    pub configuration: Configuration,
    /// The settings that are the same on all nodes.
    pub constants: Constants,
}

impl State {
    /// The state of a node that has never known a council.
    pub const EMPTY: Self = Self {
        version: Version::ZERO,
        configuration: Configuration::EMPTY,
        constants: Constants::NONE,
    };

    /// Whether a council can have this state.
    pub(crate) fn is_valid(&self) -> bool {
        self.version.is_valid()
            && !self.configuration.old.is_empty()
            && self.configuration.is_valid()
            && self.constants.are_valid()
    }
}

/// What a node must not forget. Its encoding is part of format 2 of the file `council`: a change of these types, or of
/// those in them, needs a new format.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Record {
    /// The node's council. Without one, the node has no voters, and keeps the term and the constants of its last one.
    pub council: CouncilId,
    /// The node's id.
    #[serde(with = "crate::wire::fixed")]
    pub node: u64,
    /// The greatest term that the node knows.
    pub term: Term,
    /// The candidate that this node has voted for in `term`; [`NOBODY`] = none yet.
    #[serde(with = "crate::wire::fixed")]
    pub voted_for: u64,
    /// The newest replicated state that the node has.
    pub state: State,
}

impl Record {
    /// The most bytes of an [encoded](Self::encode) record.
    pub const BYTES_MAX: usize = 512;

    /// The record of a node without an id.
    pub const EMPTY: Self = Self {
        council: CouncilId::NONE,
        node: NOBODY,
        term: Term::ZERO,
        voted_for: NOBODY,
        state: State::EMPTY,
    };

    /// Writes the record to the front of the buffer, and returns these bytes.
    pub fn encode<'a>(&self, buffer: &'a mut [u8; Self::BYTES_MAX]) -> &'a [u8] {
        let mut builder = Builder::new(buffer);
        builder.push(self);
        let len = builder.len();
        &buffer[..len]
    }

    /// The record with exactly these bytes; `None` if there is no such [valid](Self::is_valid) one.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        decode(bytes).filter(Self::is_valid)
    }

    /// Whether a node can have this record.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        let State { version, configuration, constants } = &self.state;
        let is_state_valid = if *version == Version::ZERO {
            // Version 0.1 has stored no state on a member without a vote, only its council.
            configuration.is_empty()
                && (constants.are_valid()
                    || *constants == Constants::NONE && !self.council.is_some())
        } else {
            self.council.is_some() && self.state.is_valid() && version.term <= self.term
        };
        self.node != NOBODY && self.term.is_valid() && is_state_valid
    }

    /// Whether the node is a voter of its newest state.
    #[must_use]
    pub fn has_vote(&self) -> bool {
        self.state.configuration.contains(self.node)
    }

    /// A term for another council, whose leader and locks then have greater tokens than all that this node knows.
    #[must_use]
    pub fn term_above(&self) -> Term {
        if self.council.is_some() {
            self.term.at_least(self.state.version.term_above())
        } else {
            self.term
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::Address;
    use crate::record::configuration::{Voter, Voters};

    #[test]
    fn record_keeps_the_bytes_of_format_2() {
        let voter = Voter { id: 0x0a0b, address: Address::v4([10, 0, 0, 1], 6434) };
        let term = Term::from_token(300).unwrap();
        let record = Record {
            council: CouncilId { recoveries: 2, id: 0x0102 },
            node: 0x0a0b,
            term,
            voted_for: 0x0c,
            state: State {
                version: Version { term, seq: 3 },
                configuration: Configuration::of([voter].into()),
                constants: Constants { claim_lease_ms: Some(0), ..Constants::of_lease(400) },
            },
        };
        let bytes: [&[u8]; 7] = [
            &[2, 2, 1, 0, 0, 0, 0, 0, 0],
            &[0x0b, 0x0a, 0, 0, 0, 0, 0, 0],
            &[0xac, 2],
            &[0x0c, 0, 0, 0, 0, 0, 0, 0],
            &[0xac, 2, 3],
            &[1, 0x0b, 0x0a, 0, 0, 0, 0, 0, 0, 0, 10, 0, 0, 1, 0xa2, 0x32, 0],
            &[0x90, 3, 0xd8, 4, 0xf4, 3, 100, 0, 1, 0],
        ];
        let bytes = bytes.concat();
        assert_eq!(record.encode(&mut [0; _]), bytes);
        assert_eq!(Record::decode(&bytes), Some(record));
        assert_eq!(Record::decode(&bytes[..bytes.len() - 1]), None);
    }

    #[test]
    fn largest_record_fits_its_buffer() {
        let set = |first: u64| -> Voters {
            (first..first + 7).map(|id| Voter { id, address: Address::v6([1; 16], !0) }).collect()
        };
        let term = Term::at_unix_secs(3_000_000_000);
        let record = Record {
            council: CouncilId { recoveries: !0, id: !0 },
            node: !0,
            term,
            voted_for: !0,
            state: State {
                version: Version { term, seq: 1 << 38 },
                configuration: Configuration { old: set(1), new: set(8) },
                constants: Constants {
                    drift_ppm: 100_000,
                    claim_lease_ms: Some(3_600_000),
                    ..Constants::of_lease(400_000)
                },
            },
        };
        assert_eq!(Record::decode(record.encode(&mut [0; _])), Some(record));
    }
}
