//! The memory of an agent: its tables and buffers.

use midge::Node;

use super::CAPACITY;
use super::children::Outputs;
use super::join_file::Answer;
use super::name_lookup::Resolvers;
use crate::api::events::Events;
use crate::files::FILE_BYTES;
use crate::http::Buffers;
use crate::locks::Locks;
use crate::messages::Messages;
use crate::seeds::{Seeds, Spares};

/// The size is several megabytes, but memory pages that the agent never uses take no RAM.
pub(crate) struct Memory {
    pub(crate) seeds: Seeds,
    pub(super) spares: Spares,
    pub(super) node: Node<CAPACITY>,
    pub(super) locks: Locks,
    pub(super) messages: Messages,
    pub(super) events: Events,
    /// The buffers of the API's connections.
    pub(super) buffers: Buffers,
    pub(super) resolvers: Resolvers,
    /// Scratch space for files.
    pub(super) file: [u8; FILE_BYTES],
    /// What the agent has last read from `--join-file`.
    pub(super) answer: Answer,
    /// What the programs of options such as `--join-cmd` have printed.
    pub(super) outputs: Outputs,
}

impl Memory {
    /// All bytes of this value have to be zero, because `embedded/thread.rs` uses new, zeroed pages in its place.
    pub(crate) const EMPTY: Self = Self {
        seeds: Seeds::EMPTY,
        spares: Spares::NONE,
        node: Node::EMPTY,
        locks: Locks::EMPTY,
        messages: Messages::EMPTY,
        events: Events::EMPTY,
        buffers: Buffers::EMPTY,
        resolvers: Resolvers::IDLE,
        file: [0; _],
        answer: [0; _],
        outputs: Outputs::EMPTY,
    };
}
