//! Keys and their fingerprints.

use core::fmt;

use zeroize::Zeroize;

use serde::{Deserialize, Serialize};

use super::cipher::{Cipher, KEY_BYTES, NONCE_BYTES};

/// The secret key of a cluster: 32 bytes from the operating system's random generator.
///
/// `Debug` does not print these bytes, and a dropped key is wiped.
#[derive(Clone)]
pub struct Key([u8; KEY_BYTES]);

impl Drop for Key {
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl Key {
    /// A key with these bytes.
    #[must_use]
    pub const fn new(bytes: [u8; KEY_BYTES]) -> Self {
        Self(bytes)
    }

    pub(super) const fn bytes(&self) -> &[u8; KEY_BYTES] {
        &self.0
    }

    /// The fingerprint of this key.
    #[must_use]
    pub fn fingerprint(&self, cipher: &dyn Cipher) -> Fingerprint {
        Fingerprint(u64::from_le_bytes(derive(cipher, self, &[], Purpose::Fingerprint)))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(secret)")
    }
}

/// What derived bytes are for. The number of the purpose is the last byte of the nonce in [`derive()`]. The nonce of a
/// datagram ends with 0. So derived bytes and datagrams never have the same nonce.
#[derive(Clone, Copy, Debug)]
pub(super) enum Purpose {
    Fingerprint = 1,
    Session = 2,
}

/// Derives bytes that only somebody with the key can compute. `input` has fewer than 24 bytes.
pub(super) fn derive<const BYTES: usize>(
    cipher: &dyn Cipher,
    key: &Key,
    input: &[u8],
    purpose: Purpose,
) -> [u8; BYTES] {
    let mut nonce = [0; NONCE_BYTES];
    for (place, byte) in nonce.iter_mut().zip(input) {
        *place = *byte;
    }
    nonce[NONCE_BYTES - 1] = purpose as u8;
    let mut text = [0; BYTES];
    cipher.encrypt(key.bytes(), &nonce, &[], &mut text);
    text
}

/// Identifies a key without revealing it. `Display` writes 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint(#[serde(with = "crate::wire::fixed")] pub u64);

impl Fingerprint {
    /// The id of the key in sealed datagrams, below 128. Different keys can have the same id.
    #[must_use]
    pub const fn id(self) -> u8 {
        (self.0 & 0x7F) as u8
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}
