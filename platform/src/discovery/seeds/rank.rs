//! Decides which entries of a list a node keeps if not all of them fit.
//!
//! All nodes have the same list. If all kept its beginning, new machines there would never ask the old ones at its end,
//! and would found a second cluster. So each node makes its own choice, which stays the same while it runs.

use midge::rng::mix;

use crate::discovery::address::Target;
use crate::sys::files::checksum;

/// Of two entries of one list, the one with the lower rank stays.
pub(super) type Rank = u32;

/// An entry with this rank never gives way to another one of its list.
pub(super) const FIRST: Rank = 0;

/// This many entries at the beginning of a list have the rank [`FIRST`], because an operator may put the best seeds
/// there. All names share this number for their addresses.
pub(super) const LEADING: usize = 8;

/// Addresses of the other IP family have this bit in their ranks, because the node may be unable to reach them.
const OTHER_FAMILY: Rank = 1 << (Rank::BITS - 1);

/// The IP family of the node's address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum Family {
    /// The node has not chosen its address yet. This is 0, because all bytes of `Seeds::EMPTY` have to be.
    Unknown = 0,
    V4,
    V6,
}

/// What decides the ranks on this node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ranking {
    pub(super) random: u64,
    pub(super) family: Family,
}

impl Ranking {
    pub(super) fn is_of_other_family(self, target: Target<'_>) -> bool {
        match (target, self.family) {
            (Target::Address(address), Family::V4) => !address.is_v4(),
            (Target::Address(address), Family::V6) => address.is_v4(),
            _ => false,
        }
    }

    /// The rank of the next entry of a list. `leading` is how many more entries get the rank [`FIRST`].
    pub(super) fn of_entry(self, leading: &mut usize, target: Target<'_>) -> Rank {
        if *leading == 0 || self.is_of_other_family(target) {
            return self.of(target);
        }
        *leading -= 1;
        FIRST
    }

    /// A random rank.
    pub(super) fn of(self, target: Target<'_>) -> Rank {
        let (host, port) = match target {
            Target::Address(address) => (checksum(address.octets()), address.port()),
            Target::Name(host, port) => (checksum(host.as_bytes()), port),
        };
        let random = (mix(mix(host ^ self.random) ^ u64::from(port)) >> 33) as Rank;
        if self.is_of_other_family(target) { OTHER_FAMILY | random } else { random }
    }
}
