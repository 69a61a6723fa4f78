//! The key that all nodes of a sealed cluster share. The simulator also decrypts datagrams with it, to check
//! and to print them.

use std::borrow::Cow;
use std::sync::LazyLock;

use midge::Address;
use midge::limits::MTU_BYTES;
use midge::seal::{Key, Keyring, SESSION_BYTES, Sealing, XChaCha20Poly1305};

use super::process::ProcessId;
use super::world::{CLUSTERS, World};

/// Whether the nodes of a scenario have the key.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keys {
    /// In every third run, all nodes have the key. So scenarios run with and without it.
    BySeed,
    /// No node has the key until the scenario calls [`World::set_keys`]. Some tests need plain datagrams: for example,
    /// one measures how many bytes idle nodes send.
    Never,
    /// All nodes have the key. The value says whether they also accept plain datagrams.
    Always(Sealing),
}

impl Keys {
    /// Which datagrams the nodes accept in the run with this seed; `None` = they have no key.
    pub(crate) fn of(self, seed: u64) -> Option<Sealing> {
        match self {
            Self::BySeed if seed.is_multiple_of(6) => Some(Sealing::Accept),
            Self::BySeed if seed.is_multiple_of(3) => Some(Sealing::Require),
            Self::BySeed | Self::Never => None,
            Self::Always(sealing) => Some(sealing),
        }
    }
}

/// The keyring of each node. It contains only the shared key.
pub(crate) fn keyring() -> Keyring {
    keyring_of(KEY)
}

/// Each byte of the shared key.
pub(crate) const KEY: u8 = 0x5E;

pub(crate) fn keyring_of(key: u8) -> Keyring {
    Keyring::new(&XChaCha20Poly1305, Key::new([key; 32]))
}

/// Decrypts a sealed datagram that was sent to this address. Returns a plain datagram unchanged.
pub(crate) fn decrypt(to: Address, bytes: &[u8]) -> Cow<'_, [u8]> {
    // A new keyring costs an encryption, for the fingerprint of its key.
    static KEYRING: LazyLock<Keyring> = LazyLock::new(keyring);
    let mut text = [0; MTU_BYTES];
    let open = |cluster: &&str| KEYRING.open(cluster, &to, bytes, &mut text);
    match CLUSTERS.iter().find_map(open) {
        Some(len) => Cow::Owned(text[..len].to_vec()),
        None => Cow::Borrowed(bytes),
    }
}

impl World {
    /// Gives a running node the key, as an operator does.
    pub(crate) fn set_keys(&mut self, process: ProcessId, sealing: Sealing) {
        let mut session = [0; SESSION_BYTES];
        session[..8].copy_from_slice(&self.rng.next().to_le_bytes());
        if let Some(node) = &mut self.processes[process].node {
            node.set_keys(keyring(), sealing, session);
        }
    }
}
