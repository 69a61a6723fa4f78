//! Protects outgoing datagrams with a checksum, or seals them with a key. Checks the received ones.
//!
//! [`Envelope::open`] checks the header and the sections of membership. The council, the locks and the messages check
//! their own sections.

use heapless::String;

use super::codec::{Builder, Flaw, Reader};
use super::header::{self, ClusterCrc, Condition, Header};
use super::kind::{
    CHALLENGE, COUNCIL_NOTE, COUNCIL_REQUEST, HELLO, LOCK_REQUEST, MESSAGE_CONNECT, PING, REFUSED,
    bit_of,
};
use super::section::{PartSection, Section, Sections};
use crate::address::Address;
use crate::limits::{CLUSTER_NAME_BYTES, MTU_BYTES};
use crate::reject::Reject;
use crate::seal::{OVERHEAD_BYTES, Seal, Sealer, Sealing, VERSION_SEALED};

/// Section types from this one on belong to parts such as the council, not to membership.
const OTHER_PARTS: u32 = 32;

/// The section types that ask for an answer, and are no answer themselves, as bits.
const REQUESTS: u64 =
    bit_of(PING) | bit_of(COUNCIL_REQUEST) | bit_of(LOCK_REQUEST) | bit_of(MESSAGE_CONNECT);

/// The cluster name and the keys of a node, which protect its datagrams.
#[derive(Debug)]
pub(crate) struct Envelope {
    cluster: String<CLUSTER_NAME_BYTES, u8>,
    crc: ClusterCrc,
    protection: Protection,
}

/// `repr(u8)` gives [`Checksum`](Self::Checksum) the discriminant 0: [`Swim::EMPTY`](crate::Swim::EMPTY), which
/// contains this variant, must have only zero bytes.
#[derive(Debug)]
#[repr(u8)]
#[allow(clippy::large_enum_variant, reason = "a node has only one such value, and no heap")]
enum Protection {
    /// Datagrams are not sealed. Everybody can read and forge them.
    Checksum,
    Key(Sealer),
}

impl Envelope {
    /// The envelope of a node before its start.
    pub(crate) const NONE: Self =
        Self { cluster: String::new(), crc: ClusterCrc::NONE, protection: Protection::Checksum };

    /// The name must be valid.
    pub(crate) fn set_cluster(&mut self, cluster: &str) {
        self.cluster.clear();
        let _ = self.cluster.push_str(cluster);
        self.crc = ClusterCrc::of(cluster);
    }

    pub(crate) fn cluster(&self) -> &str {
        &self.cluster
    }

    pub(crate) fn set_sealer(&mut self, sealer: Sealer) {
        self.protection = Protection::Key(sealer);
    }

    /// The keys of this node, and its session; `None` without keys.
    pub(crate) fn sealer(&self) -> Option<&Sealer> {
        match &self.protection {
            Protection::Checksum => None,
            Protection::Key(sealer) => Some(sealer),
        }
    }

    pub(crate) fn sealer_mut(&mut self) -> Option<&mut Sealer> {
        match &mut self.protection {
            Protection::Checksum => None,
            Protection::Key(sealer) => Some(sealer),
        }
    }

    /// Whether this node also accepts plain datagrams; `None` if it has no keys.
    pub(crate) fn sealing(&self) -> Option<Sealing> {
        self.sealer().map(|sealer| sealer.sealing)
    }

    /// Decrypts a sealed datagram into `text`.
    ///
    /// # Errors
    /// - [`Reject::Short`] or [`Reject::Long`]
    /// - [`Reject::Version`]: this node has no keys.
    /// - [`Reject::Checksum`]: no key fits.
    pub(crate) fn unseal<'a>(
        &self,
        own: &Address,
        bytes: &[u8],
        text: &'a mut [u8; MTU_BYTES],
    ) -> Result<Received<'a>, Reject> {
        check_length(bytes)?;
        let sealer = self.sealer().ok_or(Reject::Version)?;
        let (len, seal) = sealer.open(&self.cluster, own, bytes, text).ok_or(Reject::Checksum)?;
        let opened = text.get(..len).unwrap_or_default();
        Ok(Received { bytes: opened, sent_bytes: bytes.len(), seal: Some(seal) })
    }

    /// Checks a datagram and its sections of membership, and decodes the header.
    ///
    /// # Errors
    /// [`Reject::Short`], [`Reject::Long`], [`Reject::Version`], [`Reject::Checksum`] or
    /// [`Reject::Malformed`].
    pub(crate) fn open<'a>(&self, received: &Received<'a>) -> Result<Datagram<'a>, Reject> {
        if received.seal.is_none() {
            check(self.crc, received.bytes)?;
        }
        Datagram::read(received.bytes).map_err(|_| Reject::Malformed)
    }

    /// Whether a datagram that is not sealed has the checksum of this cluster.
    pub(crate) fn has_checksum(&self, bytes: &[u8]) -> bool {
        header::has_checksum(self.crc, bytes)
    }

    /// Creates an empty datagram in this buffer, with room for its seal.
    pub(crate) fn start<'a>(&self, buffer: &'a mut [u8; MTU_BYTES]) -> Outgoing<'a> {
        let seal_bytes = if self.sealer().is_some() { OVERHEAD_BYTES } else { 0 };
        Outgoing::new(buffer, seal_bytes)
    }

    /// Seals the datagram, or writes its checksum. Returns its length in bytes. A node without keys never seals,
    /// whatever `form` says.
    pub(crate) fn close(&mut self, datagram: &mut Outgoing<'_>, form: Form) -> usize {
        let is_introduction = datagram.is_introduction();
        let Outgoing { to, builder, .. } = datagram;
        match (&mut self.protection, form) {
            (Protection::Key(sealer), Form::Sealed { key_offset }) => {
                let (buffer, len) = builder.buffer_and_len();
                sealer.seal(
                    &self.cluster,
                    (!is_introduction).then_some(&*to),
                    key_offset,
                    buffer,
                    len,
                )
            }
            _ => {
                header::write_checksum_in(self.crc, builder);
                builder.len()
            }
        }
    }
}

/// Checks the length, the version and the checksum of a plain datagram.
pub(super) fn check(cluster: ClusterCrc, bytes: &[u8]) -> Result<(), Reject> {
    check_length(bytes)?;
    header::check(cluster, bytes)
}

fn check_length(bytes: &[u8]) -> Result<(), Reject> {
    if bytes.len() < header::BYTES_MIN {
        return Err(Reject::Short);
    }
    if bytes.len() > MTU_BYTES {
        return Err(Reject::Long);
    }
    Ok(())
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Plain,
    /// Sealed with the key at this [offset](crate::seal::Keyring::key_at).
    Sealed {
        key_offset: u8,
    },
    /// Plain, even if the node requires sealing. Only key notices have this form.
    NeverSealed,
}

/// A received datagram, after decryption.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Received<'a> {
    pub(crate) bytes: &'a [u8],
    /// The length before decryption.
    pub(crate) sent_bytes: usize,
    /// `None` if the datagram is plain, or if this node has no keys.
    pub(crate) seal: Option<Seal>,
}

impl<'a> Received<'a> {
    /// A datagram that this node does not decrypt: a plain one, or any datagram if this node has no keys.
    pub(crate) fn plain(bytes: &'a [u8]) -> Self {
        Self { bytes, sent_bytes: bytes.len(), seal: None }
    }
}

/// Whether a datagram says that it is sealed.
pub(crate) fn is_sealed(bytes: &[u8]) -> bool {
    bytes.first() == Some(&VERSION_SEALED)
}

/// An outgoing datagram: a header, and the sections of all parts.
#[derive(Debug)]
pub struct Outgoing<'a> {
    pub(crate) to: Address,
    pub(crate) builder: Builder<'a>,
    /// `None` = the usual form for the receiver. A node ignores a form that it does not accept itself.
    pub(crate) form: Option<Form>,
}

impl<'a> Outgoing<'a> {
    /// The last `seal_bytes` of the buffer stay free for the seal.
    fn new(buffer: &'a mut [u8; MTU_BYTES], seal_bytes: usize) -> Self {
        let builder = Builder::with_reserve(buffer, seal_bytes);
        Self { to: Address::NONE, builder, form: None }
    }

    /// Whether this datagram is an introduction. The seal of an introduction does not cover the address `to`, because
    /// the receiver may advertise another one.
    pub(crate) fn is_introduction(&self) -> bool {
        self.builder.has_any(bit_of(HELLO) | bit_of(CHALLENGE) | bit_of(REFUSED))
    }

    /// Whether the receiver has to answer.
    pub(crate) fn expects_answer(&self) -> bool {
        self.builder.has_any(REQUESTS)
    }

    /// Starts the datagram anew: removes all content, and writes this header.
    pub(crate) fn start(&mut self, to: &Address, header: &Header, condition: Condition) {
        self.to = *to;
        self.builder.clear();
        header.encode_with(condition, &mut self.builder);
    }
}

/// A datagram to send. It is in the first `len` bytes of the buffer of
/// [`Node::poll_transmit`](crate::Node::poll_transmit).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transmit {
    /// The receiver.
    pub to: Address,
    /// The length in bytes.
    pub len: usize,
}

/// A datagram whose header and sections of membership are checked.
#[derive(Clone, Copy, Debug)]
pub struct Datagram<'a> {
    /// The description of the sender.
    pub header: Header,
    pub(crate) condition: Condition,
    sections: Sections<'a>,
    /// The types of its sections, as bits; only types below 64.
    kinds: u64,
}

impl<'a> Datagram<'a> {
    /// Decodes a datagram of any cluster. The checksum, which includes the cluster name, is not checked here.
    pub(super) fn read(bytes: &'a [u8]) -> Result<Self, Malformed> {
        let mut reader = Reader::new(bytes.get(header::FRONT_BYTES..).unwrap_or_default());
        let condition = Condition::in_flags(reader.peek().unwrap_or(0));
        let header = Header::read(&mut reader);
        let sections = Sections::new(reader);
        // A datagram has at most one section of each type below 64. This limits the work that a datagram can cause.
        let mut kinds = 0_u64;
        let mut section = None;
        while let Some(kind) = reader.peek() {
            section = Some(kind);
            if kinds & bit_of(kind) != 0 {
                reader.fail(Flaw::Twice);
            }
            kinds |= bit_of(kind);
            let checked = false;
            Section::read(&mut reader, checked);
        }
        match reader.failure() {
            None => Ok(Datagram { header, condition, sections, kinds }),
            Some((left, flaw)) => Err(Malformed { offset: bytes.len() - left, section, flaw }),
        }
    }

    /// `kind` must be below 64.
    pub(crate) const fn has(&self, kind: u8) -> bool {
        self.kinds & bit_of(kind) != 0
    }

    /// Whether the sender asks for an answer. Such a datagram does not show that the sender hears this node.
    pub(crate) const fn is_request(&self) -> bool {
        self.kinds & REQUESTS != 0
    }

    /// Whether the datagram has sections of the council, and no others.
    pub(crate) const fn is_for_council(&self) -> bool {
        self.kinds != 0 && self.kinds & !(bit_of(COUNCIL_REQUEST) | bit_of(COUNCIL_NOTE)) == 0
    }

    pub(crate) const fn has_sections_for_other_parts(&self) -> bool {
        self.kinds >> OTHER_PARTS != 0
    }

    /// The sections, in order.
    pub fn sections(&self) -> Sections<'a> {
        self.sections
    }

    /// The section of this type, still encoded.
    pub fn part_section(&self, kind: u8) -> Option<PartSection<'a>> {
        self.sections.of_part(kind..=kind).next()
    }
}

/// The position and the reason of a decoding failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed {
    /// The number of bytes before the failure.
    pub offset: usize,
    /// The type of the section with the failure. `None` if the failure is in the header.
    pub section: Option<u8>,
    /// The reason.
    pub flaw: Flaw,
}
