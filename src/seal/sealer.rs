//! Encrypts and decrypts datagrams. `docs/wire.md` has the format.

use core::num::NonZeroU64;

use heapless::Vec;

use super::cipher::{KEY_BYTES, NONCE_BYTES, TAG_BYTES};
use super::key::{Purpose, derive};
use super::keyring::{Keyring, Sealing};
use crate::address::Address;
use crate::limits::{CLUSTER_NAME_BYTES, MTU_BYTES};
use crate::wire::header::{FRONT_BYTES, VERSION};

/// The first byte of a sealed datagram.
pub const VERSION_SEALED: u8 = VERSION | 0x80;

/// The length of a session's random number, in bytes.
pub const SESSION_BYTES: usize = 11;

const COUNTER_BYTES: usize = 4;
const NONCE_AT: usize = 2;
const TEXT_AT: usize = NONCE_AT + SESSION_BYTES + COUNTER_BYTES;

/// How much longer a sealed datagram is than a plain one, in bytes.
pub(crate) const OVERHEAD_BYTES: usize = TEXT_AT + TAG_BYTES - FRONT_BYTES;

/// This bit of the second byte, the key byte, marks an introduction: a datagram with a hello, a challenge or a refusal.
/// The receiver may advertise another address than the one to which the sender sends the introduction. So the
/// authenticator does not cover the receiver's address. Instead, the receiver checks that the introduction returns a
/// token which the receiver has sent before. A first hello returns no token, so the receiver only answers with a
/// challenge.
const INTRODUCTION: u8 = 0x80;

/// Whether a sealed datagram says that it is an introduction.
pub(crate) fn is_introduction(bytes: &[u8]) -> bool {
    bytes.get(1).is_some_and(|key_byte| key_byte & INTRODUCTION != 0)
}

/// What a sealed datagram says about its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Seal {
    /// The first 8 bytes of the session's random number.
    pub(crate) session: NonZeroU64,
    pub(crate) counter: u32,
    pub(crate) is_introduction: bool,
    /// The [offset](Keyring::key_at) of the key that has opened the datagram.
    pub(crate) key_offset: u8,
}

/// Seals the datagrams of a node, and opens those of others.
#[derive(Debug)]
pub(crate) struct Sealer {
    pub(crate) keyring: Keyring,
    pub(crate) sealing: Sealing,
    session: [u8; SESSION_BYTES],
    counter: u32,
    functions: Functions,
}

/// Only [`Sealer::new`] refers to these functions. So the linker leaves them out of programs that create no [`Sealer`].
#[derive(Clone, Copy, Debug)]
struct Functions {
    seal: Close,
    open: Open,
}

type Close = fn(&mut Sealer, &str, Option<&Address>, u8, &mut [u8], usize) -> usize;
type Open = fn(&Keyring, &str, &Address, &[u8], &mut [u8; MTU_BYTES]) -> Option<(usize, Seal)>;

impl Sealer {
    pub(crate) fn new(keyring: Keyring, sealing: Sealing, session: [u8; SESSION_BYTES]) -> Self {
        let functions = Functions { seal: Self::seal_buffer, open: open_with };
        Self { keyring, sealing, session, counter: 0, functions }
    }

    /// Starts a new session with this random number. No earlier session may have had it, because a nonce must never
    /// repeat.
    pub(crate) fn renew_session(&mut self, session: [u8; SESSION_BYTES]) {
        self.session = session;
        self.counter = 0;
    }

    #[cfg(test)]
    pub(super) fn skip_to(&mut self, counter: u32) {
        self.counter = counter;
    }

    /// Seals the plain datagram in the first `len` bytes of the buffer, and returns its new length. `to` is the
    /// receiver's address, or `None` for an introduction. The key comes `key_offset` keys after the one in use. The
    /// buffer must have room for [`OVERHEAD_BYTES`] more bytes.
    pub(crate) fn seal(
        &mut self,
        cluster: &str,
        to: Option<&Address>,
        key_offset: u8,
        buffer: &mut [u8],
        len: usize,
    ) -> usize {
        (self.functions.seal)(self, cluster, to, key_offset, buffer, len)
    }

    fn seal_buffer(
        &mut self,
        cluster: &str,
        to: Option<&Address>,
        key_offset: u8,
        buffer: &mut [u8],
        len: usize,
    ) -> usize {
        let nonce = self.next_nonce();
        let (fingerprint, key) = self.keyring.key_at(key_offset);
        let marker = if to.is_none() { INTRODUCTION } else { 0 };
        let key_byte = fingerprint.id() | marker;
        let end = TEXT_AT + len - FRONT_BYTES;
        debug_assert!(end + TAG_BYTES <= buffer.len(), "the builder has reserved the room");
        // `copy_within` would add 1.5 kB to firmware.
        for at in (FRONT_BYTES..len).rev() {
            buffer[TEXT_AT - FRONT_BYTES + at] = buffer[at];
        }
        buffer[0] = VERSION_SEALED;
        buffer[1] = key_byte;
        buffer[NONCE_AT..TEXT_AT].copy_from_slice(&nonce[..TEXT_AT - NONCE_AT]);
        let associated = associated(key_byte, cluster, to);
        let text = &mut buffer[TEXT_AT..end];
        let tag = self.keyring.cipher().encrypt(key.bytes(), &nonce, &associated, text);
        buffer[end..end + TAG_BYTES].copy_from_slice(&tag);
        end + TAG_BYTES
    }

    /// A nonce that this node has not used before.
    fn next_nonce(&mut self) -> [u8; NONCE_BYTES] {
        if self.counter == u32::MAX {
            let (_, key) = self.keyring.key_at(0);
            let next = derive(self.keyring.cipher(), key, &self.session, Purpose::Session);
            self.renew_session(next);
        }
        self.counter += 1;
        let mut nonce = [0; NONCE_BYTES];
        nonce[..SESSION_BYTES].copy_from_slice(&self.session);
        nonce[SESSION_BYTES..][..COUNTER_BYTES].copy_from_slice(&self.counter.to_le_bytes());
        nonce
    }

    /// Decrypts a sealed datagram into `text`. The result has the layout of a plain datagram, but no checksum. Returns
    /// its length and its [`Seal`], or `None` if no key fits.
    pub(crate) fn open(
        &self,
        cluster: &str,
        own: &Address,
        bytes: &[u8],
        text: &mut [u8; MTU_BYTES],
    ) -> Option<(usize, Seal)> {
        (self.functions.open)(&self.keyring, cluster, own, bytes, text)
    }
}

pub(super) fn open_with(
    keyring: &Keyring,
    cluster: &str,
    own: &Address,
    bytes: &[u8],
    text: &mut [u8; MTU_BYTES],
) -> Option<(usize, Seal)> {
    let id = bytes.get(1)? & !INTRODUCTION;
    // Different keys can have the same id.
    let mut offsets = (0..keyring.count()).filter(|offset| keyring.key_at(*offset).0.id() == id);
    offsets.find_map(|offset| open(keyring, offset, cluster, own, bytes, text))
}

fn open(
    keyring: &Keyring,
    key_offset: u8,
    cluster: &str,
    own: &Address,
    bytes: &[u8],
    text: &mut [u8; MTU_BYTES],
) -> Option<(usize, Seal)> {
    let (front, rest) = bytes.split_first_chunk::<TEXT_AT>()?;
    let (sealed, tag) = rest.split_last_chunk::<TAG_BYTES>()?;
    let [version, key_byte, sent_nonce @ ..] = front;
    if *version != VERSION_SEALED {
        return None;
    }
    let is_introduction = key_byte & INTRODUCTION != 0;
    let associated = associated(*key_byte, cluster, (!is_introduction).then_some(own));
    let mut nonce = [0; NONCE_BYTES];
    nonce[..sent_nonce.len()].copy_from_slice(sent_nonce);
    let len = FRONT_BYTES + sealed.len();
    let opened = text.get_mut(FRONT_BYTES..len)?;
    opened.copy_from_slice(sealed);
    let (_, key) = keyring.key_at(key_offset);
    if !keyring.cipher().decrypt(key.bytes(), &nonce, &associated, opened, tag) {
        return None;
    }
    text[0] = VERSION;
    let [s0, s1, s2, s3, s4, s5, s6, s7, _, _, _, c0, c1, c2, c3] = *sent_nonce;
    let session = u64::from_le_bytes([s0, s1, s2, s3, s4, s5, s6, s7]);
    let seal = Seal {
        session: NonZeroU64::new(session).unwrap_or(NonZeroU64::MIN),
        counter: u32::from_le_bytes([c0, c1, c2, c3]),
        is_introduction,
        key_offset,
    };
    Some((len, seal))
}

/// The associated data of the cipher: what the authenticator covers besides the encrypted bytes.
fn associated(
    key_byte: u8,
    cluster: &str,
    to: Option<&Address>,
) -> Vec<u8, { 2 + CLUSTER_NAME_BYTES + 1 + 16 + 2 }> {
    let mut all = Vec::new();
    let port = to.map_or(0, Address::port).to_le_bytes();
    let parts: [&[u8]; 5] = [
        &[VERSION_SEALED, key_byte],
        cluster.as_bytes(),
        &[0],
        to.map_or(&[], |to| to.octets()),
        if to.is_some() { &port } else { &[] },
    ];
    for part in parts {
        // All parts fit, because a cluster name has at most `CLUSTER_NAME_BYTES`.
        let _ = all.extend_from_slice(part);
    }
    all
}

const _: () = assert!(KEY_BYTES == 32 && OVERHEAD_BYTES == 28);
