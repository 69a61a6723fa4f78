//! Fuzzes the code that reads key files, stored choices, and messages of other agents about keys. A choice says which
//! key the operator wants to seal with, and which keys are removed.
//!
//! - The parser of key files finds the same keys as the simple parser in this file.
//! - A choice or a message stays the same when it is encoded and decoded again.
//! - A node always keeps a key to seal with, even if the operator has removed all its keys.
#![no_main]

use libfuzzer_sys::fuzz_target;
use midge::seal::{Fingerprint, Key, Keyring, XChaCha20Poly1305};
use midge_agent::services::keys::file;
use midge_agent::services::keys::orders::{Choice, Question, Report};
use midge_fuzz::Input;

fuzz_target!(|input: &[u8]| {
    read_key_file(input);
    read_choice(input);
    read_messages(input);
    apply_choice(&mut Input(input));
});

fn fingerprint(key: [u8; 32]) -> Fingerprint {
    Key::new(key).fingerprint(&XChaCha20Poly1305)
}

fn read_key_file(text: &[u8]) {
    let keyring = file::parse(text);
    // A key file may also be UTF-16, but `keys_in` reads only ASCII.
    let may_be_utf16 = text.iter().take(2).any(|byte| *byte == 0);
    if let (Ok(text), true, false) = (str::from_utf8(text), text.is_ascii(), may_be_utf16) {
        let found: Option<Vec<_>> = keyring.ok().map(|keyring| keyring.fingerprints().collect());
        assert_eq!(found, keys_in(text));
    }
}

/// Reads a key file. Returns `None` if a line is no key, or if there are no keys or more than four.
fn keys_in(text: &str) -> Option<Vec<Fingerprint>> {
    let mut keys = Vec::new();
    for line in text.split(['\n', '\r']) {
        let line = line.split('#').next().unwrap_or_default().trim();
        for word in line.split(',').filter(|_| !line.is_empty()) {
            let key = fingerprint(key_in(word.trim())?);
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
    }
    (1..=4).contains(&keys.len()).then_some(keys)
}

/// Reads a key in hexadecimal, with 4 bits a digit, or in base64, with 6 bits a digit.
fn key_in(line: &str) -> Option<[u8; 32]> {
    let (digits, width) = match line.strip_suffix('=') {
        Some(digits) => (digits, 6),
        None => (line, if line.len() == 64 { 4 } else { 6 }),
    };
    let mut bits = Vec::new();
    for digit in digits.chars() {
        let value = match digit {
            _ if width == 4 => digit.to_digit(16)?,
            'A'..='Z' => digit as u32 - 'A' as u32,
            'a'..='z' => digit as u32 - 'a' as u32 + 26,
            '0'..='9' => digit as u32 - '0' as u32 + 52,
            '+' => 62,
            '/' => 63,
            _ => return None,
        };
        bits.extend((0..width).rev().map(|bit| value >> bit & 1 == 1));
    }
    let (key, rest) = bits.split_at_checked(256)?;
    // The last digit of base64 has spare bits, which must be 0.
    if rest.len() >= width || rest.contains(&true) {
        return None;
    }
    let byte =
        |at: usize| key[8 * at..][..8].iter().fold(0, |byte, bit| byte << 1 | u8::from(*bit));
    Some(core::array::from_fn(byte))
}

/// The checksum at the end of a choice file: FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    let add = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, add)
}

/// Adds the fixed first bytes and the right checksum to `content`. Without them, the parser would reject the file
/// before it reads the content.
fn choice_file(content: &[u8]) -> Vec<u8> {
    let mut file = [b"midgkey\x01", content].concat();
    file.extend(checksum(&file).to_le_bytes());
    file
}

fn read_choice(content: &[u8]) {
    for file in [content, &choice_file(content)] {
        if let Some(choice) = Choice::from_file(file) {
            assert_eq!(&choice.to_file()[..], file);
        }
    }
}

fn read_messages(bytes: &[u8]) {
    if let Some(question) = Question::decode(bytes) {
        assert_eq!(&question.encode()[..], bytes);
    }
    if let Some(report) = Report::decode(bytes) {
        assert_eq!(Report::decode(&report.encode()), Some(report));
    }
}

/// Applies a choice to a keyring. The choice may also name keys that the keyring does not have.
fn apply_choice(input: &mut Input<'_>) {
    let fingerprints: Vec<Fingerprint> = (0..6).map(|key| fingerprint([key; 32])).collect();
    let pick = |number: u8| fingerprints[usize::from(number) % fingerprints.len()];
    let count = input.byte() % 4 + 1;
    let mut keyring = Keyring::new(&XChaCha20Poly1305, Key::new([0; 32]));
    for key in 1..count {
        keyring.add(Key::new([key; 32])).expect("a keyring has room for four keys");
    }
    let chosen = Some(input.byte()).filter(|number| *number > 0).map(pick);
    let removed: Vec<_> = (0..input.byte() % 17).map(|_| pick(input.byte())).collect();
    // The content: a version (here 7), the chosen key or 0, the number of removed keys, and these keys.
    let mut content = 7_u64.to_le_bytes().to_vec();
    content.extend(chosen.map_or(0, |key| key.0).to_le_bytes());
    content.push(removed.len() as u8);
    removed.iter().for_each(|key| content.extend(key.0.to_le_bytes()));
    let choice = Choice::from_file(&choice_file(&content)).expect("it is well formed");

    let has_chosen_key = chosen.is_none_or(|key| keyring.has(key));
    assert_eq!(choice.apply(&mut keyring), has_chosen_key);
    let left: Vec<_> = keyring.fingerprints().collect();
    assert!(left.contains(&keyring.in_use()));
    // If all keys are removed, the keyring keeps all of them.
    let own = &fingerprints[..usize::from(count)];
    let kept: Vec<_> = own.iter().copied().filter(|key| !removed.contains(key)).collect();
    assert_eq!(left, if kept.is_empty() { own } else { &kept }, "removed keys: {removed:?}");
    if let Some(key) = chosen.filter(|key| has_chosen_key && !removed.contains(key)) {
        assert_eq!(keyring.in_use(), key);
    }
}
