//! Code that the fuzz targets share. The code of the targets `datagram` and `node` is here, too, because
//! `examples/replay.rs` also runs it.

mod council;
pub mod datagram;
pub mod node;
pub mod sealed;
pub mod tally;

use midge::wire::header;

/// The name of the cluster that all datagrams of the fuzz targets belong to.
pub const CLUSTER: &str = "fuzz";

/// The size of the version and the checksum, at the start of a datagram.
const FRONT_BYTES: usize = 5;

/// Writes the right version and checksum into a datagram. Otherwise, the decoder would reject the datagram before it
/// parses the rest. A datagram that is too short or too long stays as it is.
pub fn repair(bytes: &mut [u8]) {
    if bytes.len() < FRONT_BYTES || bytes.len() > midge::limits::MTU_BYTES {
        return;
    }
    bytes[0] = midge::wire::VERSION;
    header::set_checksum(CLUSTER, bytes);
}

/// Reads numbers from the input of a fuzz target. After the end of the input, each number is 0.
pub struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn byte(&mut self) -> u8 {
        let Some((&first, rest)) = self.0.split_first() else { return 0 };
        self.0 = rest;
        first
    }

    pub fn number(&mut self) -> u16 {
        u16::from_le_bytes([self.byte(), self.byte()])
    }

    pub fn bytes(&mut self, len: usize) -> &'a [u8] {
        let (taken, rest) = self.0.split_at(len.min(self.0.len()));
        self.0 = rest;
        taken
    }
}
