//! A *stranger* is a node that seals with another key than this node, and may refuse the key of this node. Gossip may
//! still list it as a live member.

use midge::seal::Fingerprint;
use midge::{Address, Duration, Instant, Node};

#[derive(Debug, Default)]
pub(super) struct Stranger {
    /// The last stranger and its key, until a search deals with it.
    last: Option<(Address, Fingerprint)>,
    /// This node has tried the key of `last` while it was alone.
    is_tried_alone: bool,
    /// Before this instant, a stranger does not make a group search early.
    next_early_search: Instant,
}

impl Stranger {
    pub(super) fn update<const N: usize>(&mut self, node: &mut Node<N>) {
        if let Some(new) = node.poll_other_key() {
            (self.last, self.is_tried_alone) = (Some(new), false);
        }
    }

    /// The stranger and its key; `None` while this node seals with that key, or no longer has it.
    pub(super) fn get<const N: usize>(&self, node: &Node<N>) -> Option<(Address, Fingerprint)> {
        let (keyring, _) = node.keyring()?;
        self.last.filter(|(_, key)| keyring.has(*key) && keyring.in_use() != *key)
    }

    /// The stranger, unless this node has already tried its key while it was alone.
    pub(super) fn try_alone<const N: usize>(
        &mut self,
        node: &Node<N>,
    ) -> Option<(Address, Fingerprint)> {
        self.get(node).filter(|_| !core::mem::replace(&mut self.is_tried_alone, true))
    }

    /// Forgets the stranger if it has this address.
    pub(super) fn forget(&mut self, address: Address) {
        self.last.take_if(|(known, _)| *known == address);
    }

    /// Whether a search may begin early. If so, the next one has to wait for this `pause`.
    pub(super) fn may_hurry(&mut self, now: Instant, pause: Duration) -> bool {
        let may_hurry = now >= self.next_early_search;
        if may_hurry {
            self.next_early_search = now + pause;
        }
        may_hurry
    }
}
