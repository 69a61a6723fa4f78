//! Protects outgoing datagrams with a checksum, or seals them with a key. Checks the received ones.

use heapless::String;

use super::keyring::Sealing;
use super::sealer::{OVERHEAD_BYTES, Seal, Sealer, VERSION_SEALED};
use crate::address::Address;
use crate::limits::{CLUSTER_NAME_BYTES, MTU_BYTES};
use crate::reject::Reject;
use crate::wire::{Builder, Datagram, Form, Outgoing, check, check_length, header, read};

/// The cluster name and the keys of a node, which protect its datagrams.
#[derive(Debug)]
pub(crate) struct Envelope {
    cluster: String<CLUSTER_NAME_BYTES, u8>,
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
    pub(crate) const NONE: Self = Self { cluster: String::new(), protection: Protection::Checksum };

    /// The name must be valid.
    pub(crate) fn set_cluster(&mut self, cluster: &str) {
        self.cluster.clear();
        let _ = self.cluster.push_str(cluster);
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
            check(&self.cluster, received.bytes)?;
        }
        read(received.bytes).map_err(|_| Reject::Malformed)
    }

    /// Whether a datagram that is not sealed has the checksum of this cluster.
    pub(crate) fn has_checksum(&self, bytes: &[u8]) -> bool {
        header::has_checksum(&self.cluster, bytes)
    }

    /// Creates an empty datagram in this buffer, with room for its seal.
    pub(crate) fn start<'a>(&self, buffer: &'a mut [u8; MTU_BYTES]) -> Outgoing<'a> {
        let seal_bytes = if self.sealer().is_some() { OVERHEAD_BYTES } else { 0 };
        let builder = Builder::with_reserve(buffer, seal_bytes);
        Outgoing { to: Address::NONE, builder, form: None }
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
                header::write_checksum(&self.cluster, builder);
                builder.len()
            }
        }
    }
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
