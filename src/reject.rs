//! The reasons why a node rejects a datagram.

use core::fmt;

use crate::words::line;

/// Why a node has rejected a datagram. A rejected datagram does not change what the node knows about members.
///
/// The node may answer if the reason is `Version`, `Unproven` or `Refused`. Otherwise it never answers (`docs/wire.md`
/// 1.7).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reject {
    /// The source has port 0, or an unspecified, multicast or broadcast address.
    Source,
    /// The source address or the advertised address is this node's own.
    Own,
    /// The datagram is shorter than the smallest header.
    Short,
    /// The datagram is longer than [`MTU_BYTES`](crate::limits::MTU_BYTES).
    Long,
    /// The datagram has a version or a form that this node does not accept:
    ///
    /// - the version is unknown;
    /// - the datagram is sealed, and this node has no key; or
    /// - the datagram is plain, and this node accepts only sealed ones from the sender.
    Version,
    /// The datagram is from another cluster, sealed with another key, or damaged. Statistics call this `bad_tag`.
    Checksum,
    /// The header or a section is malformed.
    Malformed,
    /// Nothing proves that the sender has just sent this datagram:
    ///
    /// - the sender is not verified, and the datagram does not introduce it; or
    /// - the datagram is sealed, but it has arrived before, or arrives after newer ones. An attacker may have recorded
    ///   it, and sent it again.
    Unproven,
    /// This node has refused the sender's introduction: the member table is full, the two nodes have no protocol in
    /// common, or another live node uses the sender's address.
    Refused,
    /// The driver does not allow this source.
    NotAllowed,
}

/// The names in statistics, in the order of the variants.
const NAMES: &str = "\
bad_source
own_address
short
long
bad_version
bad_tag
malformed
unproven
refused
not_allowed
";

impl Reject {
    /// The number of reasons.
    pub const COUNT: usize = 10;

    /// All reasons, by their index.
    pub const ALL: [Self; Self::COUNT] = [
        Self::Source,
        Self::Own,
        Self::Short,
        Self::Long,
        Self::Version,
        Self::Checksum,
        Self::Malformed,
        Self::Unproven,
        Self::Refused,
        Self::NotAllowed,
    ];

    /// The index in [`Reject::ALL`] and in the counters.
    pub const fn index(self) -> usize {
        self as usize
    }

    /// The name in statistics.
    pub fn name(self) -> &'static str {
        line(NAMES, self as usize)
    }
}

impl fmt::Display for Reject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl core::error::Error for Reject {}
