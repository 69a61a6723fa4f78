//! Key notices: what two nodes tell each other if they have no key in common, or if a filter keeps them apart.
//! Section 1.13 of `docs/wire.md` has the format.

use super::codec::{Builder, Reader, Token};
use super::header::{self, ClusterCrc, FRONT_BYTES, Header};
use super::{kind, probe};
use crate::address::Address;

/// The first byte of a key notice. Other datagrams have their version there.
pub const FIRST_BYTE: u8 = 0x7f;

/// The bits of the flags byte.
mod flag {
    pub(super) const FOUNDER: u8 = 1;
    pub(super) const COUNCIL: u8 = 2;
    pub(super) const ANSWER: u8 = 4;
    pub(super) const RELAYED: u8 = 8;
    pub(super) const LEADER: u8 = 16;
    pub(super) const FILTERED: u8 = 32;
}

/// What a node has to do with a council.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// The node knows no council, and cannot found one now.
    Nothing,
    /// The node knows no council, but may found one.
    Founder,
    /// The node knows or remembers a council.
    Council,
    /// It also knows a leader of that council.
    Leader,
}

/// A short form of a node id. By it, a node recognises a member that sends from a second address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IdHash(pub u32);

impl IdHash {
    /// Stands for a node that has not told its id.
    pub(crate) const UNKNOWN: Self = Self(0);

    /// The upper half of the id XOR the lower half, but never 0.
    #[must_use]
    pub fn of(id: u64) -> Self {
        Self((((id >> 32) ^ id) as u32).max(1))
    }
}

/// A key notice is a datagram that needs no key. It has 17 bytes, or up to 31 if it is relayed. Anybody who knows the
/// name of the cluster can forge one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyNotice {
    /// The standing of the sender, or of the node in `relayed`.
    pub standing: Standing,
    /// Whether this notice answers another one. Then it gets no answer.
    pub is_answer: bool,
    /// A filter keeps the nodes apart, not a key. The value names the node that has the `standing`.
    pub filtered: Option<IdHash>,
    /// The sender only passes on what it knows of this node, and that is valid for so many seconds.
    pub relayed: Option<(Address, u16)>,
}

impl KeyNotice {
    /// Decodes a notice of any cluster; `None` if the datagram is no notice. The checksum is not checked.
    #[must_use]
    pub fn read(bytes: &[u8]) -> Option<Self> {
        if bytes.first() != Some(&FIRST_BYTE) || bytes.len() < header::BYTES_MIN {
            return None;
        }
        let mut reader = Reader::new(bytes.get(FRONT_BYTES..)?);
        let flags = reader.byte();
        let has = |flag| flags & flag != 0;
        let standing = match (has(flag::COUNCIL), has(flag::FOUNDER)) {
            (true, _) if has(flag::LEADER) => Standing::Leader,
            (true, _) => Standing::Council,
            (false, true) => Standing::Founder,
            (false, false) => Standing::Nothing,
        };
        let filtered = has(flag::FILTERED)
            .then(|| IdHash(u32::from_le_bytes(core::array::from_fn(|_| reader.byte()))));
        let relayed = has(flag::RELAYED).then(|| {
            let seconds = u16::from_le_bytes([reader.byte(), reader.byte()]);
            (reader.address_with_family(), seconds)
        });
        let notice = Self { standing, is_answer: has(flag::ANSWER), filtered, relayed };
        reader.failure().is_none().then_some(notice)
    }

    /// Writes the notice into an empty builder, with zeros in place of the checksum.
    pub(crate) fn encode(&self, builder: &mut Builder<'_>) {
        let mut flags = match self.standing {
            Standing::Nothing => 0,
            Standing::Founder => flag::FOUNDER,
            Standing::Council => flag::COUNCIL,
            Standing::Leader => flag::COUNCIL | flag::LEADER,
        };
        flags |= if self.is_answer { flag::ANSWER } else { 0 };
        flags |= if self.relayed.is_some() { flag::RELAYED } else { 0 };
        flags |= if self.filtered.is_some() { flag::FILTERED } else { 0 };
        builder.put_array([FIRST_BYTE, 0, 0, 0, 0, flags]);
        if let Some(IdHash(hash)) = self.filtered {
            builder.put_array(hash.to_le_bytes());
        }
        if let Some((address, seconds)) = &self.relayed {
            builder.put_array(seconds.to_le_bytes());
            builder.put_address_with_family(address);
        }
        // No datagram that gets a notice is shorter than this, so nobody can amplify traffic.
        for _ in builder.len()..header::BYTES_MIN {
            builder.put_array([0]);
        }
    }
}

/// Whether a notice or a [source probe](super::source_probe) has the right checksum for the cluster with this name.
#[must_use]
pub fn is_of(cluster: &str, bytes: &[u8]) -> bool {
    header::has_checksum(ClusterCrc::of(cluster), bytes)
}

/// The number of the ping in a *key probe*: a plain ping with an empty header. An agent of the first release sends no
/// notices, but answers this ping with a challenge.
const PROBE_NUMBER: Token = Token(*b"key?");

/// Writes a key probe into an empty builder, with zeros in place of the checksum.
pub(crate) fn encode_probe(builder: &mut Builder<'_>) {
    Header::default().encode(builder);
    probe::encode_number(builder, kind::PING, PROBE_NUMBER);
}

/// Whether the datagram is a key probe of this cluster.
pub(super) fn is_probe(cluster: ClusterCrc, bytes: &[u8]) -> bool {
    if !bytes.ends_with(&PROBE_NUMBER.0) {
        return false;
    }
    let mut buffer = [0; header::BYTES_MAX];
    let mut probe = Builder::new(&mut buffer);
    encode_probe(&mut probe);
    header::write_checksum_in(cluster, &mut probe);
    probe.bytes() == bytes
}
