//! Simulates nodes of a later version of midge. Such a node runs the code of this version, and
//! [`dialect`](super::dialect) converts its datagrams to a later protocol and back.

use std::cell::Cell;
use std::rc::Rc;

use midge::limits::MTU_BYTES;
use midge::wire::{self, Section};
use midge::{Address, Config, ConfigError, Instant, Reject, Transmit};

use super::dialect::{ACK_2, LATER, PING_2, Received, from_later, to_later};
use super::machine::AnyNode;

/// The version of a node's program.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Build {
    /// This version.
    #[default]
    This,
    /// A later version, which also understands a later protocol.
    Later,
    /// A later version with a fault: it uses the later protocol at once, even if other members do not
    /// understand it.
    Impatient,
}

/// A node of a later version.
pub(crate) struct Later {
    node: Box<dyn AnyNode>,
    cluster: String,
    impatient: bool,
    /// How many sections and fields of the later protocol have arrived, at all nodes of later versions together.
    heard: Rc<Cell<Received>>,
}

impl Later {
    pub(crate) fn new(node: Box<dyn AnyNode>, build: Build, heard: Rc<Cell<Received>>) -> Self {
        let impatient = build == Build::Impatient;
        Self { node, cluster: String::new(), impatient, heard }
    }
}

impl AnyNode for Later {
    fn inner(&self) -> &dyn AnyNode {
        &*self.node
    }

    fn inner_mut(&mut self) -> &mut dyn AnyNode {
        &mut *self.node
    }

    fn init(
        &mut self,
        config: &Config<'_>,
        entropy: [u8; 32],
        seed: u64,
        now: Instant,
    ) -> Result<(), ConfigError> {
        config.cluster.clone_into(&mut self.cluster);
        let config = Config { protocol_high: LATER, ..*config };
        self.node.init(&config, entropy, seed, now)
    }

    fn handle_datagram(&mut self, now: Instant, from: Address, bytes: &[u8]) -> Result<(), Reject> {
        let mut heard = self.heard.get();
        let bytes = from_later(&self.cluster, bytes, &mut heard);
        self.heard.set(heard);
        self.node.handle_datagram(now, from, &bytes)
    }

    fn poll_transmit(&mut self, now: Instant, buffer: &mut [u8; MTU_BYTES]) -> Option<Transmit> {
        let transmit = self.node.poll_transmit(now, buffer)?;
        let in_use = if self.impatient { LATER } else { self.node.status().protocol };
        let bytes = to_later(&self.cluster, &buffer[..transmit.len], in_use);
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Some(Transmit { len: bytes.len(), ..transmit })
    }
}

/// Whether a datagram has a ping or an ack that only later versions understand.
pub(crate) fn needs_later(cluster: &str, bytes: &[u8]) -> bool {
    wire::open(cluster, bytes).is_ok_and(|datagram| {
        let mut sections = datagram.sections();
        sections.any(|section| matches!(section, Section::Unknown(PING_2 | ACK_2)))
    })
}
