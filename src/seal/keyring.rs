//! The keys with which a node seals its datagrams (encrypts and authenticates them), and opens those of other nodes.
//! A datagram that is not sealed is called plain.

use core::fmt;

use heapless::Vec;

use super::cipher::Cipher;
use super::key::{Fingerprint, Key};
use super::sealer::open_with;
use crate::address::Address;
use crate::limits::{KEYS, MTU_BYTES};
use crate::wire::header::set_checksum;

/// Which datagrams a node with keys accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Sealing {
    /// Sealed and plain datagrams. The node ignores a plain datagram only if it comes from a live member that seals all
    /// its datagrams. A running cluster needs this setting while its nodes get their first key, one after the other. It
    /// does not protect the cluster: only [`Sealing::Require`] on all nodes does.
    Accept,
    /// Only sealed datagrams.
    #[default]
    Require,
}

/// Up to four keys. A node seals with one of them, and opens datagrams with any of them.
#[derive(Clone, Debug)]
pub struct Keyring {
    cipher: &'static dyn Cipher,
    keys: Vec<(Fingerprint, Key), KEYS, u8>,
    /// The index in `keys` of the key that seals.
    in_use: u8,
}

/// Why a key does not fit into a [`Keyring`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyringError {
    /// The keyring has four keys already.
    Full,
}

impl fmt::Display for KeyringError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a keyring has at most {KEYS} keys")
    }
}

impl core::error::Error for KeyringError {}

impl Keyring {
    /// Creates a keyring with one key, which seals and opens datagrams.
    #[must_use]
    pub fn new(cipher: &'static dyn Cipher, key: Key) -> Self {
        let mut keys = Vec::new();
        // The first key always fits.
        let _ = keys.push((key.fingerprint(cipher), key));
        Self { cipher, keys, in_use: 0 }
    }

    /// Adds a key, unless the keyring has it already. The new key opens datagrams. It seals them only after a call of
    /// [`seal_with`](Self::seal_with).
    ///
    /// # Errors
    /// [`KeyringError::Full`]
    pub fn add(&mut self, key: Key) -> Result<(), KeyringError> {
        let fingerprint = key.fingerprint(self.cipher);
        if self.has(fingerprint) {
            return Ok(());
        }
        self.keys.push((fingerprint, key)).map_err(|_| KeyringError::Full)
    }

    /// Chooses the key that seals. Returns `false`, and changes nothing, if the keyring does not have this key.
    pub fn seal_with(&mut self, fingerprint: Fingerprint) -> bool {
        let at = self.keys.iter().position(|(own, _)| *own == fingerprint);
        self.in_use = at.map_or(self.in_use, |at| at as u8);
        at.is_some()
    }

    /// Removes a key, but never the one that seals. Returns whether a key was removed.
    pub fn remove(&mut self, fingerprint: Fingerprint) -> bool {
        let in_use = self.in_use();
        let count = self.keys.len();
        self.keys.retain(|(own, _)| *own != fingerprint || *own == in_use);
        // The key that seals may have moved to another index.
        self.seal_with(in_use);
        self.keys.len() < count
    }

    /// Whether the keyring has this key.
    #[must_use]
    pub fn has(&self, fingerprint: Fingerprint) -> bool {
        self.fingerprints().any(|own| own == fingerprint)
    }

    /// The fingerprints of all keys, in the order in which they were added.
    pub fn fingerprints(&self) -> impl Iterator<Item = Fingerprint> {
        self.keys.iter().map(|(fingerprint, _)| *fingerprint)
    }

    /// The fingerprint of the key that seals.
    #[must_use]
    pub fn in_use(&self) -> Fingerprint {
        self.key_at(0).0
    }

    /// Decrypts a recorded datagram, for tools such as `midge decode`. `to` is the address of the datagram's receiver.
    /// Writes the plain datagram into `text`, and returns its length. Returns `None` if no key opens the datagram.
    ///
    /// A node accepts each sealed datagram only once. This function opens it any number of times.
    pub fn open(
        &self,
        cluster: &str,
        to: &Address,
        bytes: &[u8],
        text: &mut [u8; MTU_BYTES],
    ) -> Option<usize> {
        let (len, _) = open_with(self, cluster, to, bytes, text)?;
        set_checksum(cluster, &mut text[..len]);
        Some(len)
    }

    /// The key that comes `offset` keys after the one that seals. The first key follows the last one.
    pub(crate) fn key_at(&self, offset: u8) -> &(Fingerprint, Key) {
        // A keyring is never empty.
        &self.keys[(usize::from(self.in_use) + usize::from(offset)) % self.keys.len()]
    }

    /// The argument of [`key_at`](Self::key_at) for this key; `None` if the keyring does not have it.
    pub(crate) fn offset_of(&self, key: Fingerprint) -> Option<u8> {
        (0..self.count()).find(|offset| self.key_at(*offset).0 == key)
    }

    pub(crate) fn count(&self) -> u8 {
        self.keys.len() as u8
    }

    pub(super) fn cipher(&self) -> &'static dyn Cipher {
        self.cipher
    }
}
