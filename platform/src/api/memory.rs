//! The memory of an agent, with the buffers of its API.

use midge::Node;
use nix::sys::mman::MapFlags;

use crate::http::Buffers;
use crate::programs::children::Outputs;
use crate::runtime::{CAPACITY, Tables};
use crate::sys::os;

/// The size is several megabytes, but pages that the agent never uses take no memory.
///
/// So each struct in here that has a large array is `#[repr(C)]`, with its small fields first, and then the array that
/// is used most. In the compiler's order, each small field between two arrays would take a page of its own.
#[repr(C)]
pub(crate) struct Memory {
    pub(crate) buffers: Buffers,
    pub(crate) node: Node<CAPACITY>,
    pub(crate) tables: Tables,
    /// What the programs of options such as `--join-cmd` have printed.
    pub(crate) outputs: Outputs,
}

impl Memory {
    /// The memory of a new agent. All bytes of this value have to be zero, because agents use zeroed pages instead.
    /// A constant of this size would add seconds to each build.
    #[cfg_attr(not(test), expect(dead_code, reason = "a test compares it with zeroed pages"))]
    pub(crate) const fn empty() -> Self {
        Self {
            node: Node::EMPTY,
            tables: Tables::empty(),
            buffers: Buffers::EMPTY,
            outputs: Outputs::EMPTY,
        }
    }

    /// Maps memory that lasts as long as the process. It is no `static`, because `midge lead` locks all its memory.
    pub(crate) fn take_static() -> Option<&'static mut Self> {
        // SAFETY: all bytes of `Memory::empty()` are zero, as a test checks.
        os::map_zeroed(MapFlags::MAP_PRIVATE).ok().map(|memory| unsafe { memory.assume_init_mut() })
    }
}
