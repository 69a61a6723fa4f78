//! The operators' choice of keys for the whole cluster: which key seals datagrams, and which keys no node accepts.

use heapless::Vec;
use midge::limits::KEYS;
use midge::seal::{Fingerprint, Keyring};

use crate::sys::files::checksum;

/// How many removed keys a choice remembers.
const REMOVED: usize = 16;

/// The greatest length of an encoded choice: version, key, number of removed keys, and the removed keys.
const CHOICE_BYTES: usize = 8 + 8 + 1 + 8 * REMOVED;

/// The beginning of the file that stores a choice. The last byte is the number of the format.
const MAGIC: [u8; 8] = *b"midgkey\x01";

/// The greatest length of the file: [`MAGIC`], a choice, and a checksum.
pub(super) const FILE_BYTES: usize = MAGIC.len() + CHOICE_BYTES + 8;

/// The greatest length of a question or answer about keys.
pub(super) const MESSAGE_BYTES: usize = 256;
const _: () = assert!(CHOICE_BYTES + 8 * (KEYS + 2) <= MESSAGE_BYTES, "the longest answer fits");

pub(super) type Bytes = Vec<u8, MESSAGE_BYTES>;

/// How many of the lower bits of a [`Version`] are random.
const RANDOM_BITS: u32 = 24;

/// A node that reserves a version accepts no earlier one for a while. The [number](Version::number) of a reserved
/// version is at most this much greater than that of the node's newest choice. Otherwise, one message could reserve the
/// greatest number, and leave none for later choices.
const FURTHEST_RESERVED: u64 = 1 << 16;

/// A node adopts a choice only if the choice's number is at most this much greater than that of the node's newest
/// choice. This limit is greater than [`FURTHEST_RESERVED`], because the next choice has to be later than the greatest
/// reserved version.
const FURTHEST_ADOPTED: u64 = 2 * FURTHEST_RESERVED;

/// The version of a [`Choice`]. A later choice has a greater one. The upper bits are a number that rises with each
/// choice. The lower bits are random, so that two operators who choose at the same time get different versions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub(super) u64);

impl Version {
    /// The version before the first choice.
    pub(super) const NONE: Self = Self(0);

    pub(super) const fn next(self, random: u32) -> Self {
        let next = (self.0 >> RANDOM_BITS) + 1;
        let last = u64::MAX >> RANDOM_BITS;
        let number = if next < last { next } else { last };
        Self(number << RANDOM_BITS | random as u64 & ((1 << RANDOM_BITS) - 1))
    }

    /// `newest` is the version of the node's newest choice.
    pub(super) const fn can_be_reserved(self, newest: Self) -> bool {
        self.number() <= newest.number() + FURTHEST_RESERVED
    }

    pub(super) const fn can_be_adopted(self, newest: Self) -> bool {
        self.number() <= newest.number() + FURTHEST_ADOPTED
    }

    /// The version without its random bits, as people see it.
    pub(crate) const fn number(self) -> u64 {
        self.0 >> RANDOM_BITS
    }
}

/// The keys that operators have chosen. All nodes obey the choice with the latest version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choice {
    pub(crate) version: Version,
    /// The key with which all nodes seal. `None` = each node seals with the first key in its key file.
    pub(crate) in_use: Option<Fingerprint>,
    /// Keys that no node accepts, although key files may still have them.
    pub(super) removed: Vec<Fingerprint, REMOVED>,
}

impl Choice {
    pub(super) const NONE: Self =
        Self { version: Version::NONE, in_use: None, removed: Vec::new() };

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
        let has_key = self.in_use.is_none_or(|key| keyring.seal_with(key));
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

    pub(super) fn encode(&self, out: &mut Bytes) {
        put(out, self.version.0);
        put(out, self.in_use.map_or(0, |key| key.0));
        // There is room.
        let _ = out.push(self.removed.len() as u8);
        self.removed.iter().for_each(|key| put(out, key.0));
    }

    pub(super) fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let version = Version(take(bytes)?);
        let in_use = Some(take(bytes)?).filter(|key| *key != 0).map(Fingerprint);
        let count = take_byte(bytes)?;
        let mut removed = Vec::new();
        for _ in 0..count {
            removed.push(Fingerprint(take(bytes)?)).ok()?;
        }
        Some(Self { version, in_use, removed })
    }

    /// The content of the file that stores this choice.
    #[must_use]
    pub fn to_file(&self) -> Bytes {
        let mut file = Bytes::new();
        // There is room, because the longest file is shorter than the longest message.
        let _ = file.extend_from_slice(&MAGIC);
        self.encode(&mut file);
        let sum = checksum(&file);
        put(&mut file, sum);
        file
    }

    /// Reads a choice from the content of its file. Returns `None` if the file is damaged, or has the format of a later
    /// release.
    #[must_use]
    pub fn from_file(file: &[u8]) -> Option<Self> {
        let (content, sum) = file.split_last_chunk()?;
        let mut rest = content.strip_prefix(&MAGIC)?;
        let choice = Self::decode(&mut rest)?;
        (rest.is_empty() && checksum(content) == u64::from_le_bytes(*sum)).then_some(choice)
    }
}

pub(super) fn put(out: &mut Bytes, number: u64) {
    let _ = out.extend_from_slice(&number.to_le_bytes());
}

pub(super) fn take(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u64::from_le_bytes(*number))
}

pub(super) fn take_byte(bytes: &mut &[u8]) -> Option<u8> {
    let (byte, rest) = bytes.split_first()?;
    *bytes = rest;
    Some(*byte)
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
        Choice { version: Version(7 << RANDOM_BITS | 9), in_use: in_use.map(fingerprint), removed }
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
    fn stored_choice_is_read_unchanged_and_a_damaged_file_is_refused() {
        let mut full = choice(Some(1), &[]);
        (0..20).for_each(|key| full.remove(fingerprint(key)));
        assert!(
            !full.has_removed(fingerprint(3)) && full.has_removed(fingerprint(4)),
            "the choice remembers the last 16 removed keys"
        );
        for choice in [Choice::NONE, choice(Some(1), &[2, 3]), full] {
            let file = choice.to_file();
            assert!(file.len() <= FILE_BYTES);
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
