//! Seals and opens datagrams with the one key that all fuzzed nodes share. [`seal`] does not call the sealing code of
//! midge, but only its cipher. So it can also seal datagrams that no node would send. `docs/wire.md`
//! has the format.

use midge::Address;
use midge::limits::MTU_BYTES;
use midge::seal::{Cipher, Key, Keyring, SESSION_BYTES, XChaCha20Poly1305};
use midge::wire::{Section, VERSION, open};

use crate::CLUSTER;

const KEY: [u8; 32] = [0x5E; 32];

/// The size of the fields before the ciphertext of a sealed datagram: version, key id, session and counter.
const FRONT_BYTES: usize = 2 + SESSION_BYTES + 4;
/// The size of the fields before the header of a plain datagram: version and checksum.
const PLAIN_FRONT_BYTES: usize = 5;

/// The highest bit of the version. It marks a sealed datagram.
const SEALED: u8 = 0x80;
/// The highest bit of the key id. It marks an introduction: a datagram with a hello, a challenge or a refusal.
const INTRODUCTION: u8 = 0x80;

/// The keyring of each node. Its only key is `KEY`.
pub fn keyring() -> Keyring {
    Keyring::new(&XChaCha20Poly1305, Key::new(KEY))
}

/// The plain form of a sealed datagram to this address.
pub fn unseal(to: Address, bytes: &[u8]) -> Option<Vec<u8>> {
    let mut text = [0; MTU_BYTES];
    let len = keyring().open(CLUSTER, &to, bytes, &mut text)?;
    Some(text[..len].to_vec())
}

/// Seals a plain datagram to this address. The new datagram has the session of the sealed datagram `last`, and the next
/// counter. If `plain` is too short or too long to be sealed, returns it as it is.
pub fn seal(to: Address, plain: &[u8], last: &[u8]) -> Vec<u8> {
    let len = (plain.len() + FRONT_BYTES + 16).saturating_sub(PLAIN_FRONT_BYTES);
    let (Some(text), true) = (plain.get(PLAIN_FRONT_BYTES..), len <= MTU_BYTES) else {
        return plain.to_vec();
    };
    let introduces = |section: Section<'_>| {
        matches!(section, Section::Hello(_) | Section::Challenge(_) | Section::Refused(_))
    };
    let is_introduction = open(CLUSTER, plain).is_ok_and(|it| it.sections().any(introduces));
    let mut bytes = vec![VERSION | SEALED, keyring().in_use().id()];
    if is_introduction {
        bytes[1] |= INTRODUCTION;
    }
    let session_and_counter = last.get(2..FRONT_BYTES).unwrap_or(&[1; FRONT_BYTES - 2]);
    bytes.extend(session_and_counter);
    let counter = u32::from_le_bytes(*bytes.last_chunk().expect("it has a counter"));
    *bytes.last_chunk_mut().expect("it has a counter") = counter.wrapping_add(1).to_le_bytes();

    let mut associated = [&bytes[..2], CLUSTER.as_bytes(), &[0]].concat();
    if !is_introduction {
        associated.extend(to.octets());
        associated.extend(to.port().to_le_bytes());
    }
    let mut nonce = [0; 24];
    nonce[..FRONT_BYTES - 2].copy_from_slice(&bytes[2..]);
    let mut text = text.to_vec();
    let tag = XChaCha20Poly1305.encrypt(&KEY, &nonce, &associated, &mut text);
    bytes.extend(text);
    bytes.extend(tag);
    bytes
}
