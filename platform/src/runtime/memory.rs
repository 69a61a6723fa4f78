//! The memory of an agent: its tables and buffers.

use midge::Node;
use nix::sys::mman::MapFlags;

use crate::api::events::Events;
use crate::discovery::join_file::Answer;
use crate::discovery::name_lookup::Resolvers;
use crate::discovery::seeds::{Seeds, Spares};
use crate::http::Buffers;
use crate::programs::children::Outputs;
use crate::runtime::CAPACITY;
use crate::services::locks::Locks;
use crate::services::messages::Messages;
use crate::sys::files::FILE_BYTES;
use crate::sys::os;

/// The size is several megabytes, but memory pages that the agent never uses take no RAM.
pub(crate) struct Memory {
    pub(crate) seeds: Seeds,
    pub(crate) spares: Spares,
    pub(crate) node: Node<CAPACITY>,
    pub(crate) locks: Locks,
    pub(crate) messages: Messages,
    pub(crate) events: Events,
    /// The buffers of the API's connections.
    pub(crate) buffers: Buffers,
    pub(crate) resolvers: Resolvers,
    /// Scratch space for files.
    pub(crate) file: [u8; FILE_BYTES],
    /// What the agent has last read from `--join-file`.
    pub(crate) answer: Answer,
    /// What the programs of options such as `--join-cmd` have printed.
    pub(crate) outputs: Outputs,
}

impl Memory {
    /// The memory of a new agent. All bytes of this value have to be zero, because agents use zeroed pages instead.
    /// A constant of this size would add seconds to each build.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test compares it with zeroed pages"))]
    pub(crate) const fn empty() -> Self {
        Self {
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
        }
    }

    /// Maps memory that lasts as long as the process. It is no `static`, because `midge lead` locks all its memory.
    pub(crate) fn take_static() -> Option<&'static mut Self> {
        // SAFETY: all bytes of `Memory::empty()` are zero, as a test checks.
        os::map_zeroed(MapFlags::MAP_PRIVATE).ok().map(|memory| unsafe { memory.assume_init_mut() })
    }
}
