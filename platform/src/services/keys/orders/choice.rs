//! The operators' choice of keys for the whole cluster: which key seals datagrams, and which keys no node accepts.

use heapless::Vec;
use midge::seal::{Fingerprint, Keyring};
use midge::wire::{Builder, decode};
use serde::{Deserialize, Serialize};

use crate::sys::files::checksum;

/// How many removed keys a choice remembers.
const REMOVED: usize = 16;

/// The beginning of the file that stores a choice. The last byte is the number of the format.
const MAGIC: [u8; 8] = *b"midgkey\x01";

/// More than the bytes of the file, of a question, or of a report.
pub(super) const BYTES: usize = 256;

pub(super) type Bytes = Vec<u8, BYTES>;

/// How many of the lower bits of a [`Version`] are random.
const RANDOM_BITS: u32 = 24;

/// The version of a [`Choice`]. A later choice has a greater one. The upper bits are a number that rises with each
/// choice. The lower bits are random, so that two operators who choose at the same time get different versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(#[serde(with = "midge::wire::fixed")] pub(super) u64);

impl Version {
    /// The version before the first choice.
    pub(super) const NONE: Self = Self(0);

    pub(super) const fn next(self, random: u32) -> Self {
        let last = self.0 | ((1 << RANDOM_BITS) - 1);
        Self(last.saturating_add(1 + (random >> (u32::BITS - RANDOM_BITS)) as u64))
    }

    /// The version without its random bits, as people see it.
    pub(crate) const fn number(self) -> u64 {
        self.0 >> RANDOM_BITS
    }
}

/// The keys that operators have chosen. All nodes obey the choice with the latest version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Choice {
    pub(crate) version: Version,
    /// The key with which all nodes seal. See [`FIRST_KEY`](Self::FIRST_KEY).
    pub(super) in_use: Fingerprint,
    /// Keys that no node accepts, although key files may still have them.
    pub(super) removed: Vec<Fingerprint, REMOVED>,
}

impl Choice {
    /// Each node seals with the first key in its key file.
    pub(super) const FIRST_KEY: Fingerprint = Fingerprint(0);

    pub(super) const NONE: Self =
        Self { version: Version::NONE, in_use: Self::FIRST_KEY, removed: Vec::new() };

    pub(super) fn has_removed(&self, key: Fingerprint) -> bool {
        self.removed.contains(&key)
    }

    pub(super) fn remove(&mut self, key: Fingerprint) {
        if !self.has_removed(key) {
            if self.removed.is_full() {
                self.removed.remove(0);
            }
            // There is room.
            let _ = self.removed.push(key);
        }
    }

    /// Applies the choice to `keyring`, the keys from a key file: the chosen key seals, and the removed keys leave the
    /// keyring. If the keyring does not have the chosen key, another key seals, and the result is `false`.
    pub fn apply(&self, keyring: &mut Keyring) -> bool {
        let has_key = self.in_use == Self::FIRST_KEY || keyring.seal_with(self.in_use);
        if self.has_removed(keyring.in_use()) {
            let other = keyring.fingerprints().find(|key| !self.has_removed(*key));
            // A node needs keys. Other nodes with the same keys may have them in another order, so all of them stay.
            let Some(other) = other else { return has_key };
            keyring.seal_with(other);
        }
        for key in &self.removed {
            keyring.remove(*key);
        }
        has_key
    }

    /// The content of the file that stores this choice: [`MAGIC`], the choice, and a checksum.
    #[must_use]
    pub fn to_file(&self) -> Bytes {
        let mut file = encode(&MAGIC, self);
        // There is room.
        let _ = file.extend_from_slice(&checksum(&file).to_le_bytes());
        file
    }

    /// `None` if the file is damaged, or has the format of a later release.
    #[must_use]
    pub fn from_file(file: &[u8]) -> Option<Self> {
        let (content, sum) = file.split_last_chunk()?;
        decode(
            content
                .strip_prefix(&MAGIC)
                .filter(|_| checksum(content) == u64::from_le_bytes(*sum))?,
        )
    }
}

/// The bytes of `format`, and then those of the value.
pub(super) fn encode(format: &[u8], value: &impl Serialize) -> Bytes {
    let mut buffer = [0; BYTES];
    let mut builder = Builder::new(&mut buffer);
    builder.put_bytes(format);
    builder.push(value);
    Bytes::from_slice(builder.bytes()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use midge::seal::{Key, XChaCha20Poly1305};

    use super::*;

    fn keyring(keys: &[u8]) -> Keyring {
        let mut keys = keys.iter().map(|key| Key::new([*key; 32]));
        let mut keyring = Keyring::new(&XChaCha20Poly1305, keys.next().expect("a key"));
        keys.for_each(|key| keyring.add(key).expect("room"));
        keyring
    }

    fn fingerprint(key: u8) -> Fingerprint {
        Key::new([key; 32]).fingerprint(&XChaCha20Poly1305)
    }

    fn choice(in_use: Option<u8>, removed: &[u8]) -> Choice {
        let removed = removed.iter().map(|key| fingerprint(*key)).collect();
        Choice {
            version: Version(7 << RANDOM_BITS | 9),
            in_use: in_use.map_or(Choice::FIRST_KEY, fingerprint),
            removed,
        }
    }

    #[test]
    fn versions_rise_whatever_their_random_bits_are() {
        let first = Version::NONE.next(u32::MAX);
        assert!(Version::NONE < first && first < first.next(0));
        assert_eq!((first.number(), first.next(0).number()), (1, 2));
        assert!(Version(u64::MAX).next(0) <= Version(u64::MAX), "no overflow");
    }

    #[test]
    fn chosen_key_seals_and_removed_keys_leave_the_keyring() {
        for (chosen, removed, has_key, in_use, left) in [
            (None, &[][..], true, 1, &[1, 2, 3][..]),
            (Some(2), &[], true, 2, &[1, 2, 3]),
            (Some(2), &[1], true, 2, &[2, 3]),
            (None, &[1], true, 2, &[2, 3]),
            (Some(9), &[], false, 1, &[1, 2, 3]),
            (Some(9), &[1, 2], false, 3, &[3]),
            // The choice removes all keys. They stay anyway.
            (Some(9), &[1, 2, 3], false, 1, &[1, 2, 3]),
        ] {
            let mut keyring = keyring(&[1, 2, 3]);
            assert_eq!(choice(chosen, removed).apply(&mut keyring), has_key);
            assert_eq!(keyring.in_use(), fingerprint(in_use), "{chosen:?} {removed:?}");
            assert!(
                keyring.fingerprints().eq(left.iter().map(|key| fingerprint(*key))),
                "{removed:?}"
            );
        }
    }

    #[test]
    fn file_of_format_1_keeps_its_bytes() {
        let file = include_bytes!("../../../../tests/fixtures/format-1/with-keys/keys");
        let choice = Choice::from_file(file).expect("a choice");
        assert!(choice.version.number() > 0 && choice.in_use != Choice::FIRST_KEY);
        assert_eq!(choice.to_file(), file);
    }

    #[test]
    fn stored_choice_is_read_unchanged_and_a_damaged_file_is_refused() {
        let mut full = choice(Some(1), &[]);
        (0..20).for_each(|key| full.remove(fingerprint(key)));
        assert!(
            !full.has_removed(fingerprint(3)) && full.has_removed(fingerprint(4)),
            "the choice remembers the last 16 removed keys"
        );
        for choice in [Choice::NONE, choice(Some(1), &[2, 3]), full] {
            let file = choice.to_file();
            assert_eq!(Choice::from_file(&file), Some(choice));
            for at in 0..file.len() {
                assert_eq!(Choice::from_file(&file[..at]), None, "cut at {at}");
                let mut damaged = file.clone();
                damaged[at] ^= 4;
                assert_eq!(Choice::from_file(&damaged), None, "damaged at {at}");
            }
        }
    }
}
