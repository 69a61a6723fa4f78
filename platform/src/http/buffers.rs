//! The memory of all connections.
//!
//! Only the connection that has its turn uses the one large [`Buffer`]. Between its turns, a connection keeps its
//! unanswered input and its unsent output in small blocks. An idle connection has none, and one that waits usually one.

use heapless::Vec;

use super::connection::Connection;
use super::reply::Output;
use super::slots::{Deadlines, Slots};
use super::{BODY_BYTES, HEAD_BYTES, SLOTS, chunks};

pub(super) const INPUT_BYTES: usize = HEAD_BYTES + BODY_BYTES + chunks::LINE_BYTES;

/// A request uses only this many bytes of the input buffer, unless it has a long body.
pub(super) const USUAL_INPUT_BYTES: usize = 2 * HEAD_BYTES;

const BLOCK_BYTES: usize = 256;

/// There are this many blocks for each slot. A connection that keeps no more is never closed for lack of blocks.
pub(super) const SHARE: usize = 2;

/// The most blocks that one connection can keep.
const MOST: usize = INPUT_BYTES.div_ceil(BLOCK_BYTES) + size_of::<Output>().div_ceil(BLOCK_BYTES);

/// Tests have few slots, and nearly as many blocks as an agent.
const SHARED: usize = if cfg!(test) { 4_096 } else { SHARE * SLOTS };

/// All connections with their bytes, 1.9 MiB. [`EMPTY`](Self::EMPTY) has only zero bytes, and Linux uses RAM for a
/// memory page of zeros only after the server has written to it. In this order, a few connections touch few pages.
#[derive(Debug)]
#[repr(C, align(4096))]
pub struct Buffers {
    pub(super) buffer: Buffer,
    pub(super) free: Slots,
    /// The connections with an event, a deadline that has passed, or news for them alone.
    pub(super) ready: Slots,
    /// The connections that have used up a turn, or were woken together with others. There may be thousands, so they
    /// have a queue of their own.
    pub(super) crowd: Slots,
    /// The application may be able to continue the answers of these connections.
    pub(super) woken: Slots,
    /// The connections that wait, for each [`Topic`](super::Topic).
    pub(super) topics: [Slots; 3],
    pub(super) deadlines: Deadlines,
    pub(super) blocks: Blocks,
    /// The connection of each slot; `None` = the slot is free. The list grows only when all its slots are in use.
    pub(super) connections: Vec<Option<Connection>, SLOTS>,
}

#[derive(Debug)]
#[repr(C)]
pub(super) struct Buffer {
    pub(super) input: [u8; INPUT_BYTES],
    pub(super) output: Output,
}

impl Buffers {
    /// All bytes are zero.
    pub const EMPTY: Self = Self {
        buffer: Buffer { output: [0; _], input: [0; _] },
        blocks: Blocks { all: Vec::new(), free: Chain::EMPTY },
        connections: Vec::new(),
        free: Slots::NONE,
        ready: Slots::NONE,
        crowd: Slots::NONE,
        woken: Slots::NONE,
        topics: [Slots::NONE; _],
        deadlines: Deadlines::NONE,
    };
}

/// A list of blocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Chain {
    first: u16,
    len: u16,
}

impl Chain {
    pub(super) const EMPTY: Self = Self { first: 0, len: 0 };

    pub(super) fn len(self) -> usize {
        self.len.into()
    }

    fn push(&mut self, at: u16, all: &mut [Block]) {
        all[usize::from(at)].next = self.first;
        (self.first, self.len) = (at, self.len + 1);
    }

    fn pop(&mut self, all: &[Block]) -> Option<u16> {
        self.len = self.len.checked_sub(1)?;
        let next = all[usize::from(self.first)].next;
        Some(core::mem::replace(&mut self.first, next))
    }
}

#[derive(Debug)]
struct Block {
    next: u16,
    bytes: [u8; BLOCK_BYTES],
}

#[derive(Debug)]
#[repr(C)]
pub(super) struct Blocks {
    free: Chain,
    /// The list grows only when no block is free.
    all: Vec<Block, { SHARED + MOST }>,
}

impl Blocks {
    /// Whether there may be no room for the bytes of one more connection.
    pub(super) fn are_short(&self) -> bool {
        self.all.len() - self.free.len() > SHARED
    }

    /// Stores bytes. There is room for those of one connection, unless the blocks [are short](Self::are_short).
    pub(super) fn keep(&mut self, bytes: &[u8]) -> Chain {
        let mut chain = Chain::EMPTY;
        for part in bytes.chunks(BLOCK_BYTES).rev() {
            let at = self.free.pop(&self.all).unwrap_or_else(|| {
                let is_added = self.all.push(Block { next: 0, bytes: [0; _] }).is_ok();
                assert!(is_added, "the server frees blocks after each turn");
                self.all.len() as u16 - 1
            });
            self.all[usize::from(at)].bytes[..part.len()].copy_from_slice(part);
            chain.push(at, &mut self.all);
        }
        chain
    }

    /// Moves stored bytes into `space`, which has their length.
    pub(super) fn take(&mut self, chain: &mut Chain, space: &mut [u8]) {
        for part in space.chunks_mut(BLOCK_BYTES) {
            let Some(at) = chain.pop(&self.all) else { return };
            part.copy_from_slice(&self.all[usize::from(at)].bytes[..part.len()]);
            self.free.push(at, &mut self.all);
        }
    }
}
