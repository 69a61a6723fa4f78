//! Decides which entries of a list a node keeps if not all of them fit.
//!
//! All nodes have the same list. If all kept its beginning, new machines there would never ask the old ones at its end,
//! and would found a second cluster. So each node makes another choice. Its choice stays the same until it draws
//! another random number.

use crate::address::Target;
use crate::files::checksum;

/// Of two entries of one list, the one with the lower rank stays.
pub(super) type Rank = u32;

/// An entry with this rank never gives way to another one of its list.
pub(super) const FIRST: Rank = 0;

/// This many entries at the beginning of a list have the rank [`FIRST`], because an operator may put the best seeds
/// there.
const LEADING: usize = 8;

/// A random number that decides the ranks on this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ranking(pub(super) u64);

impl Ranking {
    /// The rank of the entry at this position of a list. Positions begin at 0.
    pub(super) fn of_entry(self, position: usize, target: Target<'_>) -> Rank {
        if position < LEADING { FIRST } else { self.of(target) }
    }

    /// A random rank.
    pub(super) fn of(self, target: Target<'_>) -> Rank {
        let (host, port) = match target {
            Target::Address(address) => (checksum(address.octets()), address.port()),
            Target::Name(host, port) => (checksum(host.as_bytes()), port),
        };
        // Hosts of one network have similar checksums. Two rounds spread each bit over the upper half.
        let mix = |sum: u64| (sum ^ sum >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (mix(mix(host ^ self.0) ^ u64::from(port)) >> 32) as Rank
    }
}
