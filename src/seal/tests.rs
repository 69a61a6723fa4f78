use std::io::Write;
use std::vec::Vec;

use chacha20poly1305::aead::inout::InOutBuf;
use chacha20poly1305::{AeadInOut, ChaCha20Poly1305, KeyInit};

use super::sealer::OVERHEAD_BYTES;
use super::session::Session;
use super::*;
use crate::address::Address;
use crate::limits::MTU_BYTES;

const RECEIVER: Address = Address::v4([10, 0, 0, 2], 6_434);
const OTHER: Address = Address::v4([10, 0, 0, 3], 6_434);
const CIPHER: &XChaCha20Poly1305 = &XChaCha20Poly1305;

/// A plain datagram: version, checksum and text.
const PLAIN: &[u8] = b"\x01....flags and sections";

fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<_> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect();
    let byte = |pair: &[u8]| u8::from_str_radix(core::str::from_utf8(pair).unwrap(), 16).unwrap();
    digits.chunks(2).map(byte).collect()
}

fn sealer(key: u8, session: u8) -> Sealer {
    let keyring = Keyring::new(CIPHER, Key::new([key; 32]));
    Sealer::new(keyring, Sealing::Require, [session; SESSION_BYTES])
}

fn seal(sealer: &mut Sealer, to: Option<&Address>) -> Vec<u8> {
    let mut buffer = [0; MTU_BYTES];
    buffer[..PLAIN.len()].copy_from_slice(PLAIN);
    let len = sealer.seal("default", to, 0, &mut buffer, PLAIN.len());
    buffer[..len].to_vec()
}

fn open(sealer: &Sealer, cluster: &str, own: &Address, bytes: &[u8]) -> Option<(Vec<u8>, Seal)> {
    let mut text = [0; MTU_BYTES];
    let (len, seal) = sealer.open(cluster, own, bytes, &mut text)?;
    Some((text[5..len].to_vec(), seal))
}

/// The official test vectors of XChaCha20-Poly1305 and ChaCha20-Poly1305 have the same text, associated data and key.
const SUNSCREEN: &[u8] =
    b"Ladies and Gentlemen of the class of '99: If I could offer you only one tip \
    for the future, sunscreen would be it.";
const ASSOCIATED: &str = "50515253c0c1c2c3c4c5c6c7";
const KEY: &str = "808182838485868788898a8b8c8d8e8f909192939495969798999a9b9c9d9e9f";

/// Prints a line for `docs/numbers.md`. The test writes to stderr directly, because the test harness hides the output
/// of `eprintln!` if a test passes.
#[test]
fn official_vectors() {
    xchacha20_poly1305_gives_the_bytes_of_its_specification();
    chacha20_poly1305_gives_the_bytes_of_its_specification();
    let line = concat!("numbers: ", file!(), "::official_vectors 2 of 2\n");
    std::io::stderr().write_all(line.as_bytes()).unwrap();
}

/// The test vector of draft-irtf-cfrg-xchacha-03, appendix A.3.1.
fn xchacha20_poly1305_gives_the_bytes_of_its_specification() {
    let key = unhex(KEY).try_into().unwrap();
    let nonce = unhex("404142434445464748494a4b4c4d4e4f5051525354555657").try_into().unwrap();
    let sealed = unhex(
        "bd6d179d3e83d43b9576579493c0e939572a1700252bfaccbed2902c21396cbb
         731c7f1b0b4aa6440bf3a82f4eda7e39ae64c6708c54c216cb96b72e1213b452
         2f8c9ba40db5d945b11b69b982c1bb9e3f3fac2bc369488f76b2383565d3fff9
         21f9664c97637da9768812f615c68b13b52e",
    );
    let mut text = SUNSCREEN.to_vec();
    let mut tag = CIPHER.encrypt(&key, &nonce, &unhex(ASSOCIATED), &mut text);
    assert_eq!(text, sealed);
    assert_eq!(tag.to_vec(), unhex("c0875924c1c7987947deafd8780acf49"));
    assert!(CIPHER.decrypt(&key, &nonce, &unhex(ASSOCIATED), &mut text, &tag));
    assert_eq!(text, SUNSCREEN);
    tag[15] ^= 1;
    text.copy_from_slice(&sealed);
    assert!(!CIPHER.decrypt(&key, &nonce, &unhex(ASSOCIATED), &mut text, &tag));
    assert_eq!(text, sealed, "a text that is not authentic stays encrypted");
}

/// The test vector of RFC 8439, section 2.8.2. XChaCha20-Poly1305 uses ChaCha20-Poly1305 with a derived key.
fn chacha20_poly1305_gives_the_bytes_of_its_specification() {
    let (key, nonce) = (unhex(KEY), unhex("070000004041424344454647"));
    let cipher = ChaCha20Poly1305::new(key.as_slice().try_into().unwrap());
    let mut text = SUNSCREEN.to_vec();
    let nonce = nonce.as_slice().try_into().unwrap();
    let buffer = InOutBuf::from(text.as_mut_slice());
    let tag = cipher.encrypt_inout_detached(nonce, &unhex(ASSOCIATED), buffer).unwrap();
    let sealed = unhex(
        "d31a8d34648e60db7b86afbc53ef7ec2a4aded51296e08fea9e2b5a736ee62d6
         3dbea45e8ca9671282fafb69da92728b1a71de0a9e060b2905d6a5b67ecd3b36
         92ddbd7f2d778b8c9803aee328091b58fab324e4fad675945585808b4831d7bc
         3ff4def08e4b7a9de576d26586cec64b6116",
    );
    assert_eq!(text, sealed);
    assert_eq!(tag.to_vec(), unhex("1ae10b594f09e26a7e902ecbd0600691"));
}

#[test]
fn sealed_datagram_opens_only_for_its_receiver_cluster_and_key() {
    let mut sender = sealer(1, 7);
    let bytes = seal(&mut sender, Some(&RECEIVER));
    assert_eq!(bytes.len(), PLAIN.len() + OVERHEAD_BYTES);
    let (text, seal) = open(&sealer(1, 8), "default", &RECEIVER, &bytes).unwrap();
    assert_eq!(text, PLAIN[5..]);
    assert_eq!((seal.counter, seal.is_introduction), (1, false));
    assert!(open(&sealer(1, 8), "default", &OTHER, &bytes).is_none());
    assert!(open(&sealer(1, 8), "other", &RECEIVER, &bytes).is_none());
    assert!(open(&sealer(2, 8), "default", &RECEIVER, &bytes).is_none());
    for at in 0..bytes.len() {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        assert!(open(&sealer(1, 8), "default", &RECEIVER, &damaged).is_none(), "byte {at}");
        assert!(open(&sealer(1, 8), "default", &RECEIVER, &bytes[..at]).is_none(), "{at} bytes");
    }
}

/// An introduction, such as a hello, is sealed without the receiver's address, because the receiver may advertise
/// an address that the sender does not know.
#[test]
fn introduction_opens_at_every_address() {
    let bytes = seal(&mut sealer(1, 7), None);
    let (_, seal) = open(&sealer(1, 8), "default", &OTHER, &bytes).unwrap();
    assert!(seal.is_introduction);
    // The highest bit of the second byte marks an introduction. The authenticator covers this bit.
    let mut changed = bytes;
    changed[1] ^= 0x80;
    assert!(open(&sealer(1, 8), "default", &OTHER, &changed).is_none());
}

#[test]
fn sealer_starts_a_new_session_after_the_greatest_counter() {
    let mut sender = sealer(1, 7);
    sender.skip_to(u32::MAX - 1);
    let mut seen = std::collections::BTreeSet::new();
    for _ in 0..4 {
        let bytes = seal(&mut sender, Some(&RECEIVER));
        assert!(open(&sealer(1, 8), "default", &RECEIVER, &bytes).is_some());
        assert!(seen.insert(bytes[2..17].to_vec()), "a nonce is repeated");
    }
    // The first datagram has the greatest counter of the old session. The other three belong to a new session.
    assert_eq!(seen.iter().filter(|nonce| nonce.starts_with(&[7; SESSION_BYTES])).count(), 1);
}

#[test]
fn keyring_opens_with_all_keys_and_seals_with_one() {
    let keys = [1, 2, 3, 4].map(|byte| Key::new([byte; 32]));
    let names = keys.each_ref().map(|key| key.fingerprint(CIPHER));
    let mut keyring = Keyring::new(CIPHER, keys[0].clone());
    for key in keys.clone() {
        assert_eq!(keyring.add(key), Ok(()), "a key that is there already takes no room");
    }
    assert_eq!(keyring.add(Key::new([5; 32])), Err(KeyringError::Full));
    assert!(keyring.fingerprints().eq(names));
    assert_eq!(keyring.in_use(), names[0]);
    assert!(keyring.seal_with(names[2]));
    assert!(!keyring.remove(names[2]), "the key that seals cannot be removed");
    assert!(keyring.remove(names[0]) && !keyring.remove(names[0]));
    assert!(!keyring.seal_with(names[0]));
    assert_eq!(keyring.in_use(), names[2], "the same key still seals");

    let receiver = Sealer::new(keyring, Sealing::Require, [8; SESSION_BYTES]);
    for (byte, opens) in [(1, false), (2, true), (3, true), (4, true)] {
        let bytes = seal(&mut sealer(byte, 7), Some(&RECEIVER));
        assert_eq!(open(&receiver, "default", &RECEIVER, &bytes).is_some(), opens, "key {byte}");
    }
}

#[test]
fn debug_output_does_not_contain_a_key() {
    // A byte of 0xAB would appear as 171.
    let sender = sealer(0xAB, 7);
    assert!(!std::format!("{sender:?}").contains("171"));
}

#[test]
fn session_accepts_each_datagram_once_and_in_almost_any_order() {
    let seal = |session, counter| {
        let session = core::num::NonZeroU64::new(session).unwrap();
        Seal { session, counter, is_introduction: false, key_offset: 0 }
    };
    let mut session = Session::NONE;
    assert!(!session.has(&seal(1, 1)));
    session.record(&seal(1, 10));
    // The first datagram that arrives has counter 10. Datagrams with lower counters may be recordings that an attacker
    // sends again, so they count as repeated.
    for (counter, is_repeated) in
        [(10, true), (9, true), (14, false), (12, false), (12, true), (11, false), (13, false)]
    {
        assert_eq!(session.is_repeated(&seal(1, counter)), is_repeated, "{counter}");
        session.record(&seal(1, counter));
    }
    assert!(session.is_repeated(&seal(1, 11)) && !session.is_repeated(&seal(1, 15)));
    assert!(!session.is_repeated(&seal(2, 1)) && !session.has(&seal(2, 1)));
    session.record(&seal(2, 1));
    assert!(session.has(&seal(2, 2)) && !session.has(&seal(1, 20)));
}
