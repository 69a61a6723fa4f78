//! Sealing: only nodes with the key can read and write datagrams.
//!
//! - [`cipher`]: the encryption, XChaCha20-Poly1305
//! - `key`, `keyring`: the keys of a node, and their fingerprints
//! - `envelope`: seals a datagram, or gives it a checksum
//! - `sealer`: encrypts and decrypts datagrams
//! - `session`: detects datagrams that an attacker has recorded and sends again
//!
//! [`Node::set_keys`](crate::Node::set_keys) turns sealing on. The binary of a program contains the encryption only if
//! the program uses [`XChaCha20Poly1305`].

pub mod cipher;
mod envelope;
mod key;
mod keyring;
mod sealer;
mod session;
mod stamp;
#[cfg(test)]
mod tests;

pub use cipher::{Cipher, XChaCha20Poly1305};
pub(crate) use envelope::{Envelope, Received, is_sealed};
pub use key::{Fingerprint, Key};
pub use keyring::{Keyring, KeyringError, Sealing};
pub use sealer::{SESSION_BYTES, VERSION_SEALED};
pub(crate) use sealer::{Seal, Sealer, is_introduction};
pub(crate) use session::Session;
pub(crate) use stamp::Stamp;
